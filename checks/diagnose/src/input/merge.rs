//! Merges the logs of all servers: one name for each member, and which messages later lines have made obsolete.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use super::logs::log::{Log, LogLine, Moment, Transition};
use super::{Input, RoleChange};

/// Time in which a server still complains after its leader has reached it, in microseconds.
const LATE_US: u64 = 1_000_000;

/// Time after a signal to stop, a defragmentation or autopilot's decision in which lines belong to it, in microseconds.
const AFTERMATH_US: u64 = 10_000_000;

/// Time in microseconds, and number of lines, after which a message that is not repeated counts as over. Both must pass.
const SILENT_US: u64 = 3_600_000_000;
const SILENT_LINES: u64 = 1000;

impl Input {
    /// Matches logs with samples by the members' IDs, and replaces each ID and address by the name of its server.
    pub(super) fn merge_logs(&mut self) {
        let mut logs: Vec<Log> = mem::take(&mut self.files)
            .into_iter()
            .flat_map(|file| file.logs)
            .collect();
        self.find_names(&mut logs);
        let name = |alias: &String| self.names.get(alias).unwrap_or(alias).clone();
        let peers = self
            .samples
            .iter_mut()
            .flat_map(|sample| sample.peers.iter_mut().flatten());
        peers.for_each(|peer| peer.server = name(&peer.server));
        let named = |log: &mut Log| -> Vec<LogLine> {
            let lines = without_autopilot(log.take_lines()).into_iter();
            let server = || log.server.clone();
            lines
                .map(|line| LogLine {
                    server: server(),
                    peer: line.peer.as_ref().map(name),
                    ..line
                })
                .collect()
        };
        let all: Vec<Vec<LogLine>> = logs.iter_mut().map(named).collect();
        let [led, removed, started] =
            ["replicating", "member-left", "started"].map(|topic| latest(&all, topic));
        // Errors by or about a removed server are no evidence, unless it was started again.
        let is_gone =
            |server: &String| removed.get(server) > started.get(server).max(led.get(server));
        for (log, mut lines) in logs.iter_mut().zip(all) {
            // The followers of hashicorp/raft do not log that they have a leader. Their leader does.
            let led = led.get(&log.server).map(|at_us| Moment {
                at_us: at_us + LATE_US,
                number: 0,
            });
            mark_over(&mut lines, led, log);
            for line in lines
                .iter_mut()
                .filter(|line| !line.rule.over.is_empty() && !line.is("member-removed"))
            {
                line.is_over |= is_gone(&line.server) || line.at().is_some_and(is_gone);
            }
            let works = lines
                .iter()
                .filter(|line| line.is("has-leader") || line.is("ready"));
            let recovered = works.map(|line| line.quote.moment).max().max(led);
            log.recovered = if is_gone(&log.server) {
                Some(log.last)
            } else {
                recovered
            };
            // A recording has another clock than its logs, so these only tell how a process ended.
            self.lines.extend(
                lines
                    .into_iter()
                    .filter(|line| !self.is_recorded || line.is("shutdown")),
            );
        }
        if !self.is_recorded {
            // The leader's own log may be missing. If it is there, its time of the election counts.
            let own = logs
                .iter()
                .flat_map(|log| &log.role_changes)
                .map(|change| (change, true));
            let seen = logs
                .iter()
                .flat_map(|log| &log.leaders)
                .map(|change| (change, false));
            let mut known = BTreeSet::new();
            for (change, is_own) in own.chain(seen) {
                let is_new = known.insert((name(&change.server), change.role, change.term));
                let change = RoleChange {
                    server: name(&change.server),
                    ..change.clone()
                };
                self.role_changes
                    .extend((is_new || is_own).then_some(change));
            }
        }
        self.logs = logs;
    }

    fn find_names(&mut self, logs: &mut [Log]) {
        let names = &mut self.names;
        for sample in &mut self.samples {
            if let Some(id) = &sample.member_id {
                sample
                    .server
                    .clone_from(names.entry(id.clone()).or_insert(sample.server.clone()));
            }
        }
        // A log calls its own server by its address, and a sample by its ID.
        let addresses: Vec<(String, String)> =
            logs.iter().flat_map(|log| log.addresses.clone()).collect();
        for (id, address) in &addresses {
            names.extend(names.get(id).map(|name| (address.clone(), name.clone())));
        }
        for log in logs {
            let ids = || log.role_changes.iter().rev().map(|change| &change.server);
            let name = ids()
                .chain([&log.server])
                .find_map(|id| names.get(id))
                .unwrap_or(&log.server)
                .clone();
            // Earlier IDs in the same file may be those of other servers.
            names.extend(ids().next().map(|id| (id.clone(), name.clone())));
            log.server = name;
        }
        for (id, address) in addresses {
            let name = names.get(&address).cloned().unwrap_or(address);
            names.entry(id).or_insert(name);
        }
    }
}

/// Leaves out the removals of dead servers by autopilot: they are neither planned, nor do they repair anything.
fn without_autopilot(mut lines: Vec<LogLine>) -> Vec<LogLine> {
    let mut until_us = None;
    lines.retain(|line| {
        until_us = line
            .is("member-dropped")
            .then(|| line.at_us() + AFTERMATH_US)
            .or(until_us);
        !line.is("member-left") || Some(line.at_us()) > until_us
    });
    lines
}

/// Returns the time of the latest line of a kind about each server, in any log.
fn latest(logs: &[Vec<LogLine>], topic: &str) -> BTreeMap<String, u64> {
    let lines = logs.iter().flatten().filter(|line| line.is(topic));
    let times: BTreeSet<_> = lines
        .filter_map(|line| Some((line.at()?.clone(), line.at_us())))
        .collect();
    times.into_iter().collect()
}

/// Marks the lines of one log whose cause has ended: an event says so, they belong to planned work, or they stopped long ago.
/// `led` is the last time at which a leader says that it reached this server.
fn mark_over(lines: &mut [LogLine], led: Option<Moment>, log: &Log) {
    let end = log.last;
    // The latest line of each topic: about any server, about a certain one, and about none.
    let mut latest = BTreeMap::from_iter(led.map(|moment| (("has-leader", Some(None)), moment)));
    for line in &*lines {
        for peer in [None, Some(line.peer.clone())] {
            let moment = latest
                .entry((line.rule.topic, peer))
                .or_insert(line.quote.moment);
            *moment = line.quote.moment.max(*moment);
        }
    }
    // A new process repeats what still keeps it from its leader, once it has run for a while.
    let restart = log
        .moments_of(Transition::Start)
        .filter(|start| start.at_us + AFTERMATH_US < end.at_us)
        .last();
    let (mut stopping_us, mut busy_us) = (None, None);
    for line in lines {
        if line.is("shutdown") || line.is("started") {
            // The line itself may have no time.
            let stop = log
                .moments_of(Transition::Stop)
                .find(|stop| stop.number == line.quote.moment.number);
            let at_us = stop.map_or(line.at_us(), |stop| stop.at_us);
            stopping_us = line.is("shutdown").then_some(at_us + AFTERMATH_US);
        }
        // Requests wait for a defragmentation, and are logged as slow when it ends.
        busy_us = line
            .is("defragmentation")
            .then(|| line.at_us() + AFTERMATH_US)
            .or(busy_us);
        let has_waited = line.is("slow-disk") && Some(line.at_us()) < busy_us;
        let peers = [Some(None), line.peer.clone().map(Some)];
        let keys = line
            .rule
            .over
            .iter()
            .flat_map(|event| peers.clone().map(|peer| (event.as_str(), peer)));
        let at_us = line
            .at_us()
            .saturating_sub(line.rule.message.late_s * 1_000_000);
        let has_ended = keys.filter_map(|key| latest.get(&key)).any(|it| {
            *it > Moment {
                at_us,
                ..line.quote.moment
            }
        });
        let is_stopping = !line.rule.over.is_empty() && Some(line.at_us()) < stopping_us;
        let last = latest[&(line.rule.topic, None)];
        let has_stopped =
            last.at_us + SILENT_US < end.at_us && last.number + SILENT_LINES < end.number;
        let is_of_earlier_run = line.rule.over.iter().any(|event| event == "has-leader")
            && restart.is_some_and(|start| line.quote.moment.number < start.number);
        line.is_over = has_ended || is_of_earlier_run || is_stopping || has_waited || has_stopped;
    }
}
