//! Merges the logs of all servers: one name for each member, and which messages later lines have made obsolete.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use super::logs::log::{Log, LogLine, Moment, Transition};
use super::{Input, RoleChange};
use crate::names::{CauseName, LogEvent, Topic};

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
        for sample in &mut self.samples {
            for peer in sample.peers.iter_mut().flatten() {
                peer.server = name_of(&peer.server, &self.names);
            }
        }

        let lines_by_log = logs
            .iter_mut()
            .map(|log| named_lines(log, &self.names))
            .collect();
        self.add_lines(&mut logs, lines_by_log);
        if !self.is_recorded {
            self.add_role_changes(&logs);
        }
        self.logs = logs;
    }

    /// Adds the lines of each log. Marks those whose cause has ended, and notes when each server last worked.
    fn add_lines(&mut self, logs: &mut [Log], lines_by_log: Vec<Vec<LogLine>>) {
        let reached = latest(&lines_by_log, LogEvent::Replicating);
        let removed = latest(&lines_by_log, LogEvent::MemberLeft);
        let started = latest(&lines_by_log, LogEvent::Started);
        // A server is gone if its removal is later than its last start, and than the last time that a leader reached
        // it.
        let is_gone =
            |server: &String| removed.get(server) > started.get(server).max(reached.get(server));

        for (log, mut lines) in logs.iter_mut().zip(lines_by_log) {
            // The followers of hashicorp/raft do not log that they have a leader. Use the leader's line about reaching
            // them instead.
            let reached_by_leader = reached.get(&log.server).map(|at_us| Moment {
                at_us: at_us + LATE_US,
                number: 0,
            });
            mark_over(&mut lines, reached_by_leader, log);

            // Errors by or about a removed server are no evidence, unless it was started again.
            for line in &mut lines {
                if !line.matcher.over.is_empty() && !line.is(CauseName::MemberRemoved) {
                    line.is_over |= is_gone(&line.server) || line.at().is_some_and(is_gone);
                }
            }

            let last_success = lines
                .iter()
                .filter(|line| line.is(LogEvent::HasLeader) || line.is(LogEvent::Ready))
                .map(|line| line.quote.moment)
                .max();
            log.recovered = if is_gone(&log.server) {
                Some(log.last)
            } else {
                last_success.max(reached_by_leader)
            };

            // The times of a recording cannot be compared with those of its logs, so keep only the lines that tell how
            // a process ended.
            if self.is_recorded {
                lines.retain(|line| line.is(LogEvent::Shutdown));
            }
            self.lines.extend(lines);
        }
    }

    /// Adds each server's own changes of role, and the elections that only other servers have logged.
    fn add_role_changes(&mut self, logs: &[Log]) {
        let named = |change: &RoleChange| RoleChange {
            server: name_of(&change.server, &self.names),
            ..change.clone()
        };

        let mut known = BTreeSet::new();
        for change in logs.iter().flat_map(|log| &log.role_changes).map(named) {
            known.insert((change.server.clone(), change.role, change.term));
            self.role_changes.push(change);
        }

        // Add the elections that other servers have seen, because the leader's own log may be missing. If it is there,
        // the election is already known, and keeps the time from that log.
        for election in logs.iter().flat_map(|log| &log.leaders).map(named) {
            if known.insert((election.server.clone(), election.role, election.term)) {
                self.role_changes.push(election);
            }
        }
    }

    /// Chooses one name for each server, and notes the IDs and addresses that stand for it.
    fn find_names(&mut self, logs: &mut [Log]) {
        // The first sample with an ID decides on the name of that member.
        let names = &mut self.names;
        for sample in &mut self.samples {
            if let Some(id) = &sample.member_id {
                let name = names.entry(id.clone()).or_insert(sample.server.clone());
                sample.server.clone_from(name);
            }
        }

        // A log calls its own server by its address, while a sample calls it by its ID. So give each address the name
        // of its ID.
        let addresses: Vec<(String, String)> =
            logs.iter().flat_map(|log| log.addresses.clone()).collect();
        for (id, address) in &addresses {
            if let Some(name) = names.get(id).cloned() {
                names.insert(address.clone(), name);
            }
        }

        for log in logs {
            let ids = log.role_changes.iter().rev().map(|change| &change.server);
            let known_name = ids.chain([&log.server]).find_map(|id| names.get(id));
            if let Some(name) = known_name {
                log.server.clone_from(name);
            }
            // Only the last ID becomes an alias of this server, because earlier IDs in the same file may be those of
            // other servers.
            if let Some(last) = log.role_changes.back() {
                names.insert(last.server.clone(), log.server.clone());
            }
        }

        // A server that only its peers mention is called by its address.
        for (id, address) in addresses {
            let name = name_of(&address, names);
            names.entry(id).or_insert(name);
        }
    }
}

/// Returns the name of the server with this ID or address, or the alias itself if the name is not known.
fn name_of(alias: &String, names: &BTreeMap<String, String>) -> String {
    names.get(alias).unwrap_or(alias).clone()
}

/// Takes the lines of a log, with the names of its server and of the peers that they mention.
fn named_lines(log: &mut Log, names: &BTreeMap<String, String>) -> Vec<LogLine> {
    let mut lines = without_autopilot(log.take_lines());
    for line in &mut lines {
        line.server.clone_from(&log.server);
        line.peer = line.peer.as_ref().map(|peer| name_of(peer, names));
    }
    lines
}

/// Leaves out the removals of dead servers by autopilot: they are neither planned, nor do they repair anything.
fn without_autopilot(mut lines: Vec<LogLine>) -> Vec<LogLine> {
    let mut autopilot_until_us = None;
    lines.retain(|line| {
        if line.is(LogEvent::MemberDropped) {
            autopilot_until_us = Some(line.at_us() + AFTERMATH_US);
        }
        !line.is(LogEvent::MemberLeft) || Some(line.at_us()) > autopilot_until_us
    });
    lines
}

/// Returns the time of the latest line of a kind about each server, in any log.
fn latest(logs: &[Vec<LogLine>], event: LogEvent) -> BTreeMap<String, u64> {
    let mut latest = BTreeMap::new();
    for line in logs.iter().flatten().filter(|line| line.is(event)) {
        if let Some(server) = line.at() {
            let latest_us = latest.entry(server.clone()).or_insert(0);
            *latest_us = line.at_us().max(*latest_us);
        }
    }
    latest
}

/// The latest line of each topic in one log.
#[derive(Default)]
struct LatestLines {
    by_topic: BTreeMap<Topic, Moment>,
    /// Time of the latest line for each topic and peer. The peer is `None` for lines that mention no peer.
    by_peer: BTreeMap<(Topic, Option<String>), Moment>,
}

impl LatestLines {
    fn of(lines: &[LogLine], reached_by_leader: Option<Moment>) -> LatestLines {
        let mut latest = LatestLines::default();
        if let Some(moment) = reached_by_leader {
            latest
                .by_peer
                .insert((LogEvent::HasLeader.into(), None), moment);
        }

        for line in lines {
            let topic = line.matcher.topic;
            let of_topic = latest.by_topic.entry(topic).or_default();
            *of_topic = line.quote.moment.max(*of_topic);
            let of_peer = latest
                .by_peer
                .entry((topic, line.peer.clone()))
                .or_default();
            *of_peer = line.quote.moment.max(*of_peer);
        }
        latest
    }

    /// Returns whether a later event ends the cause of a line. That event must be about the same peer, or about none.
    fn has_ended(&self, line: &LogLine) -> bool {
        // Some messages come seconds after what they report.
        let late_us = line.matcher.message.late_s * 1_000_000;
        let reported = Moment {
            at_us: line.at_us().saturating_sub(late_us),
            ..line.quote.moment
        };

        let follows =
            |event: LogEvent, peer| self.by_peer.get(&(event.into(), peer)) > Some(&reported);
        line.matcher
            .over
            .iter()
            .any(|event| follows(*event, None) || follows(*event, line.peer.clone()))
    }

    /// Returns whether the messages on the topic of a line stopped long before the end of the log.
    fn has_stopped(&self, line: &LogLine, end: Moment) -> bool {
        let last = self.by_topic[&line.matcher.topic];
        last.at_us + SILENT_US < end.at_us && last.number + SILENT_LINES < end.number
    }
}

/// Marks the lines of one log whose cause has ended: an event says so, they belong to planned work, or they stopped long ago.
/// `reached_by_leader` is the last time at which a leader says that it reached this server.
fn mark_over(lines: &mut [LogLine], reached_by_leader: Option<Moment>, log: &Log) {
    let latest = LatestLines::of(lines, reached_by_leader);
    // Find the last start after which the server has run for a while. Its earlier complaints about a missing leader are
    // over, because the new process would have repeated them if they still applied.
    let restart = log
        .moments_of(Transition::Start)
        .filter(|start| start.at_us + AFTERMATH_US < log.last.at_us)
        .last();

    let mut stopping_until_us = None;
    let mut defragmenting_until_us = None;
    for line in lines {
        let number = line.quote.moment.number;
        if line.is(LogEvent::Shutdown) {
            // The line itself may have no time, so prefer the time of the stop that was recorded for it.
            let stop = log
                .moments_of(Transition::Stop)
                .find(|stop| stop.number == number);
            let stop_us = stop.map_or(line.at_us(), |stop| stop.at_us);
            stopping_until_us = Some(stop_us + AFTERMATH_US);
        } else if line.is(LogEvent::Started) {
            stopping_until_us = None;
        } else if line.is(LogEvent::Defragmentation) {
            defragmenting_until_us = Some(line.at_us() + AFTERMATH_US);
        }

        let ending_events = line.matcher.over;
        let is_stopping = !ending_events.is_empty() && Some(line.at_us()) < stopping_until_us;
        // Requests wait for a defragmentation, and are logged as slow when it ends.
        let has_waited =
            line.is(CauseName::SlowDisk) && Some(line.at_us()) < defragmenting_until_us;
        let is_of_earlier_run = ending_events.contains(&LogEvent::HasLeader)
            && restart.is_some_and(|start| number < start.number);

        line.is_over = is_stopping
            || has_waited
            || is_of_earlier_run
            || latest.has_ended(line)
            || latest.has_stopped(line, log.last);
    }
}
