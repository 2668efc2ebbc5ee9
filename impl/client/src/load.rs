//! The load generator: many clients, each of which sends its next request when it has the response to the last one.
//!
//! A [`Worker`] decides what one client sends and when. [`start`] connects workers to real servers: to
//! any [`Target`], so that other systems can be compared with this one.
//!
//! **Closed loop.** A waiting client sends nothing. So a slow cluster gets fewer requests, and long latencies count
//! less than they would for users who arrive independently of each other (coordinated omission).
//!
//! **Histories.** Every value is written only once, because it contains the number of its client and a counter. So
//! the history of all operations shows which write each read has seen.

mod target;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftlab_common::micros;
use raftlab_common::os::monotonic_micros;
use raftlab_workload::load::{Plan, Report, STOP_TIMEOUT, Worker};
use raftlab_workload::operation::{Operation, Outcome};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

pub use self::target::{Target, outcome};

/// Resolution of tokio's timers, in microseconds.
const TIMER_TICK_US: u64 = 1000;

/// Duration and warm-up of a load on real servers. By default, a load ends only when it is stopped.
#[derive(Clone, Copy, Debug, Default)]
pub struct Limits {
    /// Duration of the warm-up. Operations that end during it are not in the report.
    pub warm_up: Duration,
    /// Time after the warm-up during which operations start. The last ones may take until their own timeout.
    pub duration: Option<Duration>,
    /// Maximum number of operations of each client, including the warm-up.
    pub operations: Option<u64>,
}

/// A load in progress. If it is dropped, its clients end at once, and their requests in progress are not recorded.
#[derive(Debug)]
pub struct Running {
    clients: JoinSet<()>,
    report: Arc<Mutex<Report>>,
    stop: watch::Sender<bool>,
}

/// Starts the clients of `plan`. `connect` creates the client with the given number. `record` receives every operation
/// when it has ended, with times of the machine's monotonic clock. It must not block for long.
///
/// Must be called in a tokio runtime. One with a single thread has the least overhead.
///
/// # Errors
///
/// Returns the first error of `connect`. No client has started then.
pub fn start<T: Target, E>(
    plan: &Plan,
    limits: Limits,
    connect: impl FnMut(u64) -> Result<T, E>,
    record: impl Fn(&Operation) + Send + Sync + 'static,
) -> Result<Running, E> {
    // Create all clients before starting any of them, so that an error leaves nothing running.
    let targets = plan
        .clients
        .clone()
        .map(connect)
        .collect::<Result<Vec<T>, E>>()?;

    // The duration of the load begins after the warm-up.
    let now_us = monotonic_micros();
    let counts_from_us = now_us + micros(limits.warm_up);
    let ends_at_us = match limits.duration {
        Some(duration) => counts_from_us + micros(duration),
        None => u64::MAX,
    };

    let record = Arc::new(record);
    let report = Arc::new(Mutex::new(Report::new(counts_from_us)));
    let stop = watch::Sender::new(false);
    let mut clients = JoinSet::new();

    for (worker, target) in plan.workers(now_us).zip(targets) {
        let mut client = Connected {
            worker,
            target,
            stop: stop.subscribe(),
        };
        let report = Arc::clone(&report);
        let record = Arc::clone(&record);
        clients.spawn(async move {
            for _ in 0..limits.operations.unwrap_or(u64::MAX) {
                let Some(ended) = client.next(ends_at_us).await else {
                    break;
                };
                record(&ended.operation);
                report.lock().count(&ended.operation, ended.error);
            }
        });
    }
    Ok(Running {
        clients,
        report,
        stop,
    })
}

impl Running {
    /// Stops the clients. Requests in progress have [`STOP_TIMEOUT`] to finish.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Waits until all clients have ended, and returns the results. If this is cancelled, the clients keep working.
    pub async fn wait(&mut self) -> Report {
        while let Some(ended) = self.clients.join_next().await {
            if let Err(error) = ended
                && let Ok(panic) = error.try_into_panic()
            {
                // Let the other clients record their requests first.
                self.stop();
                while self.clients.join_next().await.is_some() {}
                std::panic::resume_unwind(panic);
            }
        }
        self.report.lock().clone()
    }
}

/// A worker and its connection to real servers.
struct Connected<T> {
    worker: Worker,
    target: T,
    stop: watch::Receiver<bool>,
}

struct Ended {
    operation: Operation,
    /// Short name of its error, if it had one.
    error: Option<&'static str>,
}

impl<T: Target> Connected<T> {
    /// Carries out the next operation when it is due. Returns `None` if the load is over.
    async fn next(&mut self, ends_at_us: u64) -> Option<Ended> {
        let Connected {
            worker,
            target,
            stop,
        } = self;

        // Each call ends the operation that it begins, so neither `due_at_us` nor `end` returns `None` here.
        let due_at_us = worker.due_at_us()?;
        let wait_us = due_at_us.min(ends_at_us).saturating_sub(monotonic_micros());
        // A timer fires up to one tick late. That would lower high rates, so requests are sent a tick early.
        if wait_us > TIMER_TICK_US {
            let wait = Duration::from_micros(wait_us - TIMER_TICK_US);
            let _ = tokio::time::timeout(wait, stop.wait_for(|stop| *stop)).await;
        }

        // The wait may have ended early, so also check that the operation was due before the end of the load.
        let now_us = monotonic_micros();
        if *stop.borrow() || now_us.max(due_at_us) >= ends_at_us {
            return None;
        }

        let (key, action) = worker.begin(now_us);
        // Once the load is stopped, the operation has `STOP_TIMEOUT` to finish. After that its outcome is unknown.
        let give_up = async {
            let _ = stop.wait_for(|stop| *stop).await;
            sleep(STOP_TIMEOUT).await;
        };
        // With `biased`, a response wins if it is ready at the same time as the timeout.
        let result = tokio::select! {
            biased;
            result = target.operate(key, action) => Some(result),
            () = give_up => None,
        };

        // The report counts errors by their short names, and the history gets the reason in words.
        let error = match &result {
            Some(Err(failure)) => Some(failure.reason().kind()),
            Some(Ok(_)) | None => None,
        };
        let (outcome, reason) = match result {
            Some(result) => outcome(result),
            None => (Outcome::Unknown, None),
        };
        let operation = worker.end(monotonic_micros(), outcome, reason)?;
        Some(Ended { operation, error })
    }
}
