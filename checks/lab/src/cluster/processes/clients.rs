//! Clients of real servers, which work in this process.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftlab_check::failure::Failure;
use raftlab_client::client::{Failure as RequestFailure, Options};
use raftlab_core::NodeId;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Processes;
use super::system::{Answer, Operate, System};
use crate::cluster::backend::Request;
use crate::cluster::load::chooser::Chooser;
use crate::cluster::load::{REQUEST_TIMEOUT, STOP_TIMEOUT, Tally};
use crate::cluster::lock::lock;
use crate::scenario::Load;
use raftlab_judge::history::{Action, Operation, Outcome};

/// Time that a client waits for one server's response before it tries the next server.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(700);

/// Timeout of a membership change.
pub const CHANGE_TIMEOUT: Duration = Duration::from_secs(2);

/// One of the clients of a load.
struct Worker<S: System> {
    chooser: Chooser,
    client: S::Client,
    processes: Arc<Processes<S>>,
    tally: Arc<Mutex<Tally>>,
    stops: watch::Receiver<bool>,
}

/// Returns the options of clients.
pub fn options(in_session: bool, seed: u64) -> Options {
    let (timeout, attempt_timeout) = (REQUEST_TIMEOUT, ATTEMPT_TIMEOUT);
    Options { timeout, attempt_timeout, in_session, seed, ..Options::default() }
}

/// Creates a client that sends its requests to the leader, or only to the server `to`.
pub fn client<S: System>(
    processes: &Processes<S>,
    to: Option<NodeId>,
    in_session: bool,
    is_write: bool,
) -> Result<S::Client, Failure> {
    let endpoints = match to {
        Some(server) => vec![processes.server(server)?.http],
        None => processes.endpoints(),
    };
    // A write without a session cannot be repeated, so giving up early would only make its outcome unknown.
    let is_final = processes.is_foreign() && is_write && !(in_session && S::HAS_SESSIONS);
    let waits = is_final || processes.endpoints().len() == 1;
    let attempt_timeout = if waits { REQUEST_TIMEOUT } else { ATTEMPT_TIMEOUT };
    S::client(&endpoints, Options { attempt_timeout, ..options(in_session, 0) })
}

/// Sends a request from a new client, and records the outcome when it is known.
pub fn submit<S: System>(processes: &Arc<Processes<S>>, name: &str, request: Request) -> Result<(), Failure> {
    let to = match &request {
        Request::Operation { to, .. } => *to,
        Request::Change(_) => None,
    };
    let is_write = !matches!(request, Request::Operation { action: Action::Get, .. });
    // A request to one server is not repeated: it may have been executed.
    let mut client = client(processes, to, to.is_none(), is_write)?;
    let number = processes.run.workload.begin_request(name, &request, processes.run.now().at_us);
    let processes = Arc::clone(processes);
    tokio::spawn(async move {
        let (outcome, reason) = match &request {
            Request::Operation { key, action, .. } => client.operate(key, action).await,
            Request::Change(proposal) => S::change(&processes, *proposal).await,
        };
        processes.run.workload.end_request(number, processes.run.now().at_us, outcome, reason);
    });
    Ok(())
}

/// Starts the clients of a load.
pub fn start<S: System>(processes: &Arc<Processes<S>>, load: &Load) -> Result<(), Failure> {
    let workload = &processes.run.workload;
    processes.stops_clients.send_replace(false);
    let (first, tally) = (workload.number(u64::from(load.clients)), Arc::<Mutex<Tally>>::default());
    let worker = |client: u64| {
        let mut chooser = Chooser::new(first + client, workload.seed(), load.clone());
        let client = S::client(&processes.endpoints(), options(true, chooser.draw()))?;
        let (processes, tally) = (Arc::clone(processes), Arc::clone(&tally));
        let stops = processes.stops_clients.subscribe();
        Ok(Worker { chooser, client, processes, tally, stops })
    };
    let workers = (0..u64::from(load.clients)).map(worker).collect::<Result<Vec<_>, Failure>>()?;
    tokio::spawn(supervise(Arc::clone(processes), workers, tally, load.lasts));
    Ok(())
}

/// Runs clients until they stop, and records their counts once a second.
async fn supervise<S: System>(
    processes: Arc<Processes<S>>,
    workers: Vec<Worker<S>>,
    tally: Arc<Mutex<Tally>>,
    lasts: Option<Duration>,
) {
    let mut clients: JoinSet<()> = workers.into_iter().map(Worker::work).collect();
    let mut seconds = tokio::time::interval(Duration::from_secs(1));
    seconds.tick().await;
    let end = async {
        match lasts {
            Some(lasts) => tokio::time::sleep(lasts).await,
            None => std::future::pending().await,
        }
    };
    tokio::pin!(end);
    let run = &processes.run;
    let second = || std::mem::take(&mut *lock(&tally)).second(run.now().at_us);
    let mut has_ended = false;
    loop {
        tokio::select! {
            _ = seconds.tick() => run.add_second(&second()),
            () = &mut end, if !has_ended => {
                has_ended = true;
                processes.stops_clients.send_replace(true);
            }
            stopped = clients.join_next() => if stopped.is_none() { break },
        }
    }
    let last = second();
    if !last.is_empty() {
        run.add_second(&last);
    }
    run.workload.end_load();
}

impl<S: System> Worker<S> {
    async fn work(mut self) {
        let mut interval = self.interval();
        loop {
            if let Some(interval) = &mut interval {
                tokio::select! {
                    _ = interval.tick() => {}
                    _ = self.stops.wait_for(|stops| *stops) => {}
                }
            }
            if *self.stops.borrow() {
                return;
            }
            let (key, action) = self.chooser.choose();
            let start_us = self.processes.run.now().at_us;
            let outcome = tokio::select! {
                outcome = self.client.operate(&key, &action) => Some(outcome),
                () = stop_timeout(&mut self.stops) => None,
            };
            let is_over = outcome.is_none();
            self.record(key, action, start_us, outcome.unwrap_or((Outcome::Unknown, None)));
            if is_over {
                return;
            }
        }
    }

    /// Returns the times at which operations start, if the rate is limited.
    fn interval(&mut self) -> Option<tokio::time::Interval> {
        let (each, first) = self.chooser.pace()?;
        let mut interval = tokio::time::interval_at(tokio::time::Instant::now() + first, each);
        interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        Some(interval)
    }

    fn record(&mut self, key: String, action: Action, start_us: u64, (outcome, reason): Answer) {
        self.chooser.learn(&key, &action, &outcome);
        let times = (start_us, self.processes.run.now().at_us);
        let operation = Operation::new(self.chooser.id, key, action, times, outcome);
        let operation = Operation { reason, ..operation };
        lock(&self.tally).count(&operation);
        self.processes.run.workload.record(&operation);
    }
}

/// Returns the outcome of a write.
pub fn written(written: &Result<(), RequestFailure>) -> Answer {
    match written {
        Ok(()) => (Outcome::Done, None),
        Err(RequestFailure::NotDone(reason)) => (Outcome::Failed, Some(reason.to_string())),
        Err(RequestFailure::Unknown(reason)) => (Outcome::Unknown, Some(reason.to_string())),
    }
}

/// Waits until clients must stop, and then for the time that requests in progress may still take.
async fn stop_timeout(stops: &mut watch::Receiver<bool>) {
    let _ = stops.wait_for(|stops| *stops).await;
    tokio::time::sleep(STOP_TIMEOUT).await;
}
