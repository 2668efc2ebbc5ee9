//! Observation of running servers: several samples per second, and their events.

use std::fs::{self, File};
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use raftlab_client::client::Server as Connection;
use raftlab_core::NodeId;
use raftlab_node::event::Event;

use futures_util::future::join_all;
use raftlab_observe::EventLine;
use raftlab_runner::backend::Backend;
use raftlab_runner::record::{ChangeKind, Fact, Samples, ServerFailure};
use raftlab_runner::recording::SAMPLES_EVERY_US;

use super::Processes;
use super::incarnation::{self, Incarnation};
use super::system::System;
use crate::clock::Moment;
use crate::directory::SCRAPES;

/// Interval at which logs are read.
const READS_EVERY: Duration = Duration::from_millis(50);

/// Interval at which pages of metrics are saved.
const SCRAPES_EVERY: Duration = Duration::from_secs(1);

/// Starts to record a server's samples and events. This continues in the background until the run ends.
pub fn follow<S: System>(processes: &Processes<S>, server: NodeId) {
    tokio::spawn(until_the_end(
        processes.clone(),
        sample(processes.clone(), server),
    ));
    tokio::spawn(until_the_end(
        processes.clone(),
        S::follow(processes.clone(), server),
    ));
}

/// Reads the log of a server that reports no events itself, and records the event in each line that has one.
pub async fn read_log<S: System>(
    processes: &Processes<S>,
    name: NodeId,
    mut event: impl FnMut(&[u8]) -> Option<Event>,
) {
    let run = &processes.run;
    let Ok(mut file) = File::open(processes.dir.join(format!("{name}.log"))) else {
        return;
    };
    // All times are converted in the same way, so that events stay in order.
    let (clock, mut text) = (Moment::now(), Vec::new());
    loop {
        // What cannot be read now is read the next time.
        let _ = file.read_to_end(&mut text);
        let end = text
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |at| at + 1);
        for line in text
            .drain(..end)
            .collect::<Vec<_>>()
            .split(|byte| *byte == b'\n')
        {
            if let Some(event) = event(line) {
                run.add(Fact::Event(EventLine {
                    at_us: clock.at(event.unix_us),
                    event,
                }));
            }
        }
        tokio::time::sleep(READS_EVERY).await;
    }
}

/// Waits until a process ends. If the supervisor did not end it, records that as a crash. The process is not restarted.
pub async fn report_end<S: System>(
    processes: Processes<S>,
    name: NodeId,
    process: Arc<Incarnation>,
) {
    let Some(status) = process.ended().await else {
        return;
    };
    if process.is_asked_to_end() {
        return;
    }
    let (run, at_us) = (&processes.run, processes.run.now());
    // An etcd server exits successfully by itself when it is removed from the cluster.
    if S::ADDS_BEFORE_START && status.success() && is_removed(&processes, name).await {
        return run.add_change(at_us, name, ChangeKind::Left);
    }
    let how = incarnation::describe(status);
    let text = format!(
        "{name} ended by itself, {how}: {}",
        processes.last_words(name)
    );
    run.add_failure(
        at_us,
        name,
        ServerFailure::Ended,
        text,
        processes.incarnation(name),
    );
}

/// Returns whether the run has removed a server, or another server no longer lists it as a member.
async fn is_removed<S: System>(processes: &Processes<S>, name: NodeId) -> bool {
    let statuses = join_all(
        processes
            .run
            .servers()
            .into_iter()
            .map(|server| processes.status(server, Duration::MAX)),
    )
    .await;
    let mut lists = statuses
        .into_iter()
        .flatten()
        .map(|status| status.members.members);
    processes.run.server(name).is_err()
        || lists.any(|members| {
            members
                .iter()
                .all(|member| member.server != name.to_string())
        })
}

async fn until_the_end<S: System>(processes: Processes<S>, work: impl Future<Output = ()>) {
    let mut ending = processes.stops_monitoring.subscribe();
    tokio::select! {
        _ = ending.wait_for(|is_ending| *is_ending) => {}
        () = work => {}
    }
}

async fn sample<S: System>(processes: Processes<S>, server: NodeId) {
    let is_scraped = processes.run.setup.samples == Samples::Scrapes;
    let every = if is_scraped {
        SCRAPES_EVERY
    } else {
        Duration::from_micros(SAMPLES_EVERY_US)
    };
    let mut interval = tokio::time::interval(every);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let Ok(mut connection) = processes.connect(server) else {
        return;
    };
    let run = &processes.run;
    loop {
        interval.tick().await;
        if run.server(server).is_err() {
            // The server was removed.
            return;
        }
        if !is_scraped {
            take_sample(&processes, server, &mut connection).await;
        } else if run.has_load() {
            // If a file cannot be written, the diagnosis says what is missing.
            let _ = scrape(&processes, server, &mut connection).await;
        }
    }
}

/// Saves a server's metrics, and its log so far. If the server does not answer, the page is `up 0`, as in Prometheus.
async fn scrape<S: System>(
    processes: &Processes<S>,
    server: NodeId,
    connection: &mut Connection,
) -> std::io::Result<u64> {
    let log = format!("{server}.log");
    let page = connection
        .metrics()
        .await
        .unwrap_or_else(|_| "up 0\n".into());
    let dir = processes.dir.join(SCRAPES);
    fs::create_dir_all(&dir)?;
    fs::write(
        dir.join(format!("{server}-{}.prom", Moment::now().unix_us / 1000)),
        page,
    )?;
    fs::copy(processes.dir.join(&log), dir.join(log))
}

/// Records the status and the metrics of a server.
pub async fn take_sample<S: System>(
    processes: &Processes<S>,
    server: NodeId,
    connection: &mut Connection,
) {
    let Ok(process) = processes.server(server) else {
        return;
    };
    let _turn = process.sampling.lock().await;
    let answer = if processes.is_up(server) {
        processes
            .observe(server, connection)
            .await
            .zip(connection.metrics().await.ok())
    } else {
        None
    };
    S::count_faults(
        processes,
        server,
        answer.as_ref().map(|(_, page)| page.as_str()),
    );
    processes.run.add_sample(server, answer);
}
