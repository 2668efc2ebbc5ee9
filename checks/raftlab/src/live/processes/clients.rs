//! Clients of real servers, which work in this process.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftlab_api::Code;
use raftlab_client::client::{FailureObserver, Options, Reason, RequestError};
use raftlab_client::load::{self, Limits, Running, Target};
use raftlab_common::Failure;
use raftlab_core::ServerId;
use tokio::time::MissedTickBehavior;

use super::Processes;
use super::system::System;
use raftlab_judge::history::{Action, Operation, Outcome};
use raftlab_runner::backend::{Answer, Request};
use raftlab_runner::record::Fact;
use raftlab_runner::recording::Tally;
use raftlab_scenario::{ATTEMPT_TIMEOUT, HELD_TIMEOUT, Load, REQUEST_TIMEOUT};

/// Seed of a client that is not part of a load.
pub const DEFAULT_SEED: u64 = 0;

/// Timeout of a membership change.
pub const CHANGE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns an observer that records a violation for each response which raftlab's server cannot give to a correct client.
pub fn reply_check<S: System>(processes: &Processes<S>) -> Option<FailureObserver> {
    if processes.is_foreign() {
        return None;
    }

    let run = Arc::clone(&processes.run);
    let check = move |reason: &Reason| {
        let is_impossible = matches!(reason, Reason::InvalidResponse { .. })
            || matches!(
                reason.code(),
                Some(Code::Malformed | Code::Discarded | Code::NotFound)
            );
        if is_impossible {
            run.add_first(Fact::ImpossibleReply(format!(
                "a valid request failed: {reason}"
            )));
        }
    };
    Some(FailureObserver(Arc::new(check)))
}

/// Returns the options of clients.
pub fn options(in_session: bool, seed: u64) -> Options {
    Options {
        timeout: REQUEST_TIMEOUT,
        attempt_timeout: ATTEMPT_TIMEOUT,
        in_session,
        seed,
        ..Options::default()
    }
}

/// Creates a client that sends its requests to the leader, or only to the server `to`.
///
/// With `in_session`, the client may retry a write, if the system has sessions. `is_write` says whether its request may
/// change anything, which matters for how long it waits for each server.
pub fn client<S: System>(
    processes: &Processes<S>,
    to: Option<ServerId>,
    in_session: bool,
    is_write: bool,
) -> Result<S::Client, Failure> {
    let endpoints = match to {
        Some(server) => vec![processes.server(server)?.http],
        None => processes.endpoints(),
    };

    // Normally a client soon gives up on a silent server, and tries the next. But a write without a session cannot be
    // retried, so giving up early would only make its outcome unknown.
    let has_session = in_session && S::HAS_SESSIONS;
    let is_only_attempt = processes.is_foreign() && is_write && !has_session;
    let has_single_server = processes.endpoints().len() == 1;
    // A scenario wants to see soon that a server is silent, but a person's request should outlast a slow machine.
    let is_aimed_by_person = to.is_some() && processes.run.setup.scenario.is_none();
    let attempt_timeout = if is_only_attempt || has_single_server || is_aimed_by_person {
        REQUEST_TIMEOUT
    } else {
        ATTEMPT_TIMEOUT
    };

    let mut options = Options {
        attempt_timeout,
        follows_redirects: to.is_none(),
        on_failure: reply_check(processes),
        ..options(in_session, DEFAULT_SEED)
    };
    // Each attempt at a held server is one of its steps.
    if processes.run.record().is_held() {
        options.retries = false;
        options.timeout = HELD_TIMEOUT;
        options.attempt_timeout = HELD_TIMEOUT;
    }
    S::client(&endpoints, options)
}

/// Sends a request from a new client, and records the outcome under `name` when it is known. A scenario refers to the
/// request by that name, as in `put x 1 as first` and `expect first done`.
pub fn submit<S: System>(
    processes: &Processes<S>,
    name: &str,
    request: Request,
) -> Result<(), Failure> {
    // `to` is the only server to ask. Without one, the client looks for the leader.
    let (to, is_write) = match &request {
        Request::Operation { to, action, .. } => (*to, !matches!(action, Action::Get)),
        Request::Change(_) => (None, true),
    };
    // A session lets the client retry a write that may already have been executed. A request that is addressed to one
    // particular server is not to be retried, so it gets no session.
    let in_session = to.is_none();
    let mut client = client(processes, to, in_session, is_write)?;

    // Record the request at once, and wait for its answer in the background, so that the caller can go on.
    let number = processes.run.begin_request(name, &request);
    let processes = processes.clone();
    tokio::spawn(async move {
        let answer = match &request {
            Request::Operation {
                key,
                action,
                consistency,
                ..
            } => {
                let result = match action {
                    Action::Get => S::get(&mut client, key, *consistency).await,
                    write => client.operate(key, write).await,
                };
                load::outcome(result)
            }
            // Each system sends a membership change in its own way, without `client`.
            Request::Change(proposal) => S::change(&processes, *proposal).await,
        };
        let run = &processes.run;
        run.end_request(number, run.now(), answer);
    });
    Ok(())
}

/// Starts a load: clients that send requests in the background until its duration is over or they are stopped. Each
/// operation goes into the run's history, and into the counts of the second in which it ends.
pub fn start<S: System>(processes: &Processes<S>, load: &Load) -> Result<(), Failure> {
    // The flag is still set if an earlier load was stopped, and would stop the new clients at once.
    processes.stops_clients.send_replace(false);
    let plan = processes.run.plan(load);
    let tally = Arc::<Mutex<Tally>>::default();

    let in_session = true;
    let new_client = |id| {
        let options = Options {
            timeout: load.request_timeout(),
            attempt_timeout: load.attempt_timeout(),
            on_failure: reply_check(processes),
            ..options(in_session, plan.seed.wrapping_add(id))
        };
        S::client(&processes.endpoints(), options)
    };

    // The clients add to the tally, and `supervise` empties it once a second.
    let run = Arc::clone(&processes.run);
    let clients_tally = Arc::clone(&tally);
    let on_operation = move |operation: &Operation| {
        // If the lab's own process stalled during the operation, a long latency or a timeout says nothing about the
        // cluster. Such an operation is left out of the counts, but still belongs to the history.
        if run.gap_since(operation.start_us).is_none() {
            clients_tally.lock().count(operation);
        }
        run.add_operation(operation.clone());
    };
    let limits = Limits {
        duration: load.duration,
        ..Limits::default()
    };
    let running = load::start(&plan, limits, new_client, on_operation)?;

    let supervised = tokio::spawn(supervise(processes.clone(), running, tally));
    let run = Arc::clone(&processes.run);
    tokio::spawn(async move {
        // End the load even after a panic of a client: otherwise the run would wait for it forever.
        let _ = supervised.await;
        run.end_load();
    });
    Ok(())
}

/// Records the counts of a load once a second until its clients have ended, and stops them on request.
async fn supervise<S: System>(
    processes: Processes<S>,
    mut running: Running,
    tally: Arc<Mutex<Tally>>,
) {
    let run = &processes.run;
    let mut stops = processes.stops_clients.subscribe();
    let take_second = || std::mem::take(&mut *tally.lock()).second(run.now());

    let mut seconds = tokio::time::interval(Duration::from_secs(1));
    seconds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The first tick comes at once.
    seconds.tick().await;
    let mut ticked_us = run.now();
    loop {
        if *stops.borrow_and_update() {
            running.stop();
        }
        tokio::select! {
            _ = seconds.tick() => {
                // If the lab's own process stalled during this second, the second would look like an outage. So it is
                // not recorded, and its counts carry over to the next second.
                if run.gap_since(ticked_us).is_none() {
                    run.add_second(take_second());
                }
                ticked_us = run.now();
            }
            _ = stops.changed() => {}
            _ = running.wait() => break,
        }
    }

    // Record the operations that have ended since the last recorded second.
    let last = take_second();
    if !last.is_empty() {
        run.add_second(last);
    }
}

/// Returns the outcome of a write.
pub fn written(written: Result<(), RequestError>) -> Answer {
    load::outcome(written.map(|()| Outcome::Done))
}
