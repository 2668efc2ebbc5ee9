//! Observation of running servers: several samples per second, and their events.

use std::fs::File;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use raftlab_api::event::Event;
use raftlab_client::client::ServerHandle;
use raftlab_common::os;
use raftlab_core::ServerId;
use raftlab_runner::monitoring::EventLine;
use raftlab_scenario::{Fault, Target};

use futures_util::future::join_all;
use raftlab_runner::backend::{Lifecycle, Monitor};
use raftlab_runner::monitoring::SAMPLES_EVERY_US;
use raftlab_runner::record::{Change, ChangeKind, Fact, ServerFailure};

use super::Processes;
use super::incarnation::{self, Incarnation};
use super::system::System;
use crate::live::clock::Moment;

/// Interval at which logs are read.
const READS_EVERY: Duration = Duration::from_millis(50);

/// Starts to record a server's samples and events. This continues in the background until the run ends.
pub fn follow<S: System>(processes: &Processes<S>, server: ServerId) {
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
    name: ServerId,
    mut event_in: impl FnMut(&[u8]) -> Option<Event>,
) {
    let run = &processes.run;
    let Ok(mut file) = File::open(processes.dir.join(format!("{name}.log"))) else {
        return;
    };
    // Log lines have wall-clock times. Convert all of them with one reading of the clocks, so that they stay in order.
    let clock = Moment::now();

    let mut unread = Vec::new();
    let mut offset = 0;
    loop {
        // A read error is ignored, because the next round reads on from the same place.
        let _ = file.read_to_end(&mut unread);

        // The server may still be writing the last line, so take only the lines that end with a line break.
        let last_break = unread.iter().rposition(|byte| *byte == b'\n');
        let complete = last_break.map_or(0, |index| index + 1);
        let starts = processes.server(name).map(|server| server.log_starts);
        let starts = starts.unwrap_or_default();
        for line in unread[..complete].split_inclusive(|byte| *byte == b'\n') {
            if let Some(event) = event_in(line) {
                run.add(Fact::Event(EventLine {
                    at_us: clock.at(event.unix_us),
                    process: Some(starts.partition_point(|start| *start <= offset) as u64),
                    event,
                }));
            }
            offset += line.len() as u64;
        }
        unread.drain(..complete);

        tokio::time::sleep(READS_EVERY).await;
    }
}

/// Waits until a server's process ends. If the lab did not end it, records one of three causes: the server has left the
/// cluster, a person has ended it from outside, or it has failed. The process is not restarted.
pub async fn report_end<S: System>(
    processes: Processes<S>,
    name: ServerId,
    process: Arc<Incarnation>,
) {
    let Some(status) = process.ended().await else {
        return;
    };
    if process.is_asked_to_end() {
        return;
    }
    let run = &processes.run;
    let at_us = run.now();

    // An etcd server exits successfully by itself when it is removed from the cluster. `ADDS_BEFORE_START` holds only
    // for etcd.
    if S::ADDS_BEFORE_START && status.success() && is_removed(&processes, name).await {
        run.add_change(at_us, name, ChangeKind::Left);
        return;
    }

    // Without a scenario, a person may end a server from outside, which is recorded as an injected fault. raftlab's own
    // servers exit with 0 only when they are asked to, so that status means that the server was stopped.
    let is_killed = os::was_killed(status);
    let is_stopped = status.success() && !processes.is_foreign();
    if run.setup.scenario.is_none() && (is_killed || is_stopped) {
        let fault = if is_killed {
            // The report checks that each expected fault took effect. This kill already has, so count it at once.
            let kill = Fault::Kill(Target::Server(name));
            run.fault_counts()
                .expect(&kill.to_string(), vec![name], "kill");
            run.fault_counts().count(name, "kill");
            kill
        } else {
            Fault::Stop(Target::Server(name))
        };

        // `raftlab demo` also counts as a run without a scenario. If it is playing its script, that script now ends.
        run.take_over();
        run.add(Fact::Change(Change {
            crashed: is_killed.then_some(process.number()),
            ..Change::injected(at_us, fault, Some("from outside".into()))
        }));
        // As after any kill, end what was acting on the process, such as a stalled disk.
        S::release(&processes, name).await;
        return;
    }

    // Any other exit is a failure of the server.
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
async fn is_removed<S: System>(processes: &Processes<S>, name: ServerId) -> bool {
    let servers = processes.run.servers().into_iter();
    let statuses = join_all(servers.map(|server| processes.status(server, Duration::MAX))).await;
    if processes.run.server(name).is_err() {
        return true;
    }

    let name = name.to_string();
    let mut lists = statuses
        .iter()
        .flatten()
        .map(|status| &status.members.members);
    lists.any(|members| members.iter().all(|member| member.server != name))
}

async fn until_the_end<S: System>(processes: Processes<S>, work: impl Future<Output = ()>) {
    let mut ending = processes.stops_monitoring.subscribe();
    tokio::select! {
        _ = ending.wait_for(|is_ending| *is_ending) => {}
        () = work => {}
    }
}

async fn sample<S: System>(processes: Processes<S>, server: ServerId) {
    let mut interval = tokio::time::interval(Duration::from_micros(SAMPLES_EVERY_US));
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
        take_sample(&processes, server, &mut connection).await;
    }
}

/// Records the status and the metrics of a server.
pub async fn take_sample<S: System>(
    processes: &Processes<S>,
    server: ServerId,
    connection: &mut ServerHandle,
) {
    let Ok(managed) = processes.server(server) else {
        return;
    };
    let _turn = managed.sampling.lock().await;

    let process = processes.running_number(server);
    let mut answer = None;
    if process.is_some() {
        let status = processes.observe(server, connection).await;
        let page = connection.metrics().await.ok();
        // After a restart in between, nobody knows which process has answered.
        let is_same_process = processes.latest_number(server) == process;
        answer = status.zip(page).filter(|_| is_same_process);
    }

    let page = answer.as_ref().map(|(_, page)| page.as_str());
    S::count_faults(processes, server, page);
    processes.run.add_sample(server, process, answer);
}
