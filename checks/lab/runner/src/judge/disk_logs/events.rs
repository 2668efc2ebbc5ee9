//! The events of a run on another system, for the viewer, and the states of its servers after each.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use raftlab_api::event::EventKind;
use raftlab_api::role::Role;
use raftlab_judge::journals::{Events, Figures};
use raftlab_traces::explain::Reason;
use raftlab_traces::stream::explained;
use raftlab_viewer::stream::{
    self, Disk, EntryKind, Event, Kind, LogEntry, Mark, Meaning, MemberChange, Progress,
    ServerState,
};

use super::log::{Entry, EntryId, Log};
use crate::monitoring::{EventLine, Sample};
use crate::record::Record;
use crate::record::disk_log::{DiskWrite, Logs};

/// Number of log entries that a state shows.
const ENTRIES_MAX: usize = 5;

/// Returns the events of the run, each with the states of the servers after it.
pub fn events(record: &Record, logs: &Logs, figures: &Figures) -> Events {
    // Merge three sources by time: the events that the servers reported, their starts, and the commits that the samples
    // show.
    let reported = record.monitoring.events.iter();
    let mut list: Vec<Event> = reported
        .filter_map(|line| reported_event(line, logs))
        .collect();
    list.extend(starts(record, logs));
    for commit in &figures.commits {
        let label = format!("{} commits index {}", commit.server, commit.to);
        let because = [Reason::of_unseen_commit(&commit.server)];
        let mut event = event(commit.at_us, Kind::Commit, &commit.server, label, &because);
        event.mark = Some(Mark::Commit);
        list.push(event);
    }
    list.sort_by_key(|event| event.at);

    // Put the end of the run into the list for now, so that `add_states` gives it the final states. It is taken out
    // again below.
    list.push(Event {
        at: record.end_us,
        label: "the run ends".into(),
        ..Event::default()
    });
    let first_seen = FirstSeen::of(record);
    for (server, writes) in logs {
        let cursor = Cursor {
            record,
            first_seen: &first_seen,
            server,
            writes,
            applied: 0,
            log: Log::default(),
        };
        cursor.add_states(&mut list);
    }

    // `is_brief` tells the page that the list has only the main steps, such as elections, and not every message. The
    // times of the faults only select the steps that a replay of journals keeps, so none are needed here.
    let is_brief = true;
    let fault_times = BTreeSet::new();
    let mut events = Events::new(is_brief, fault_times);
    events.end = list.pop();
    events.list = list;
    events
}

/// Returns an event for each start of a server.
fn starts(record: &Record, logs: &Logs) -> Vec<Event> {
    let recorded = || record.changes.iter().filter(|change| change.is_start());
    let start = |at_us, server: &str| {
        let label = format!("{server} starts");
        event(at_us, Kind::Restart, server, label, &[Reason::of_start()])
    };

    // The first starts of the initial servers are not recorded, so add them here. An initial server is one that answers
    // before any recorded start of its own.
    let mut events = Vec::new();
    for server in logs.keys() {
        let Some(first_answer) = record.samples_of(server).find(|sample| sample.reachable) else {
            continue;
        };
        if !recorded().any(|change| change.is_at(server) && change.at_us <= first_answer.at_us) {
            events.push(start(record.start_us, server));
        }
    }

    for change in recorded() {
        if let Some(server) = change.server {
            events.push(start(change.at_us, &server.to_string()));
        }
    }
    events
}

fn event(at_us: u64, kind: Kind, server: &str, label: String, because: &[Reason]) -> Event {
    Event {
        at: at_us,
        kind,
        server: Some(server.to_string()),
        label,
        ..explained(because)
    }
}

/// Returns the event for a line in a server's log, if the viewer shows it.
fn reported_event(line: &EventLine, logs: &Logs) -> Option<Event> {
    let kind = match line.event.kind {
        EventKind::Role { .. } => Kind::Role,
        EventKind::Truncated { .. } => Kind::Truncate,
        EventKind::Restored { .. } | EventKind::Members { .. } => Kind::Other,
        _ => return None,
    };
    let server = &line.event.server;
    let label = describe_truncation(line, logs)
        .unwrap_or_else(|| format!("{server}: {}", line.event.summary()));
    let reason = explain(line);

    Some(Event {
        mark: (line.event.role() == Some(Role::Leader)).then_some(Mark::Election),
        ..event(line.at_us, kind, server, label, reason.as_slice())
    })
}

/// Returns the reason for a new role or a truncation, as far as the line in the server's log gives one.
fn explain(line: &EventLine) -> Option<Reason> {
    let server = &line.event.server;
    let term = line.event.term;
    match &line.event.kind {
        EventKind::Role { to, .. } => {
            let cause = line.event.because()?;
            Some(Reason::plain(
                format_args!("{server} is a {to} in term {term}"),
                cause,
            ))
        }
        EventKind::Truncated { .. } => Some(Reason::citing(
            "§5.3",
            format_args!("{server} deletes entries"),
            "they conflict with the leader's log",
        )),
        _ => None,
    }
}

/// Describes the entries that a server has removed, if the line reports a truncation that its disk shows.
fn describe_truncation(line: &EventLine, logs: &Logs) -> Option<String> {
    let EventKind::Truncated {
        from: Some(from), ..
    } = line.event.kind
    else {
        return None;
    };
    let server = &line.event.server;
    let log = Log::replay(logs.get(server)?);
    let mut truncations = log.truncations.iter();
    let removed = truncations.find(|entries| entries[0].id.index == from)?;

    let first = removed[0];
    let EntryId { index, term } = first.id;
    let value = if first.kind == EntryKind::NoOp {
        String::new()
    } else {
        format!(": {}", first.value)
    };
    Some(match removed.len() - 1 {
        0 => format!("{server} deletes an uncommitted entry{value} (index {index}, term {term})"),
        others => format!(
            "{server} deletes uncommitted entries{value} (index {index}, term {term}), and {others} more"
        ),
    })
}

/// The time at which a leader was first seen with each last index, by term and index.
struct FirstSeen(BTreeMap<(u64, u64), u64>);

impl FirstSeen {
    fn of(record: &Record) -> FirstSeen {
        let mut times = BTreeMap::new();
        for sample in &record.monitoring.samples {
            if sample.is_leader()
                && let (Some(term), Some(last)) = (sample.term, sample.last)
            {
                times.entry((term, last)).or_insert(sample.at_us);
            }
        }
        FirstSeen(times)
    }

    /// Returns whether the leader of `term` was first seen with the entry at `index` only after this moment.
    fn is_after(&self, at_us: u64, term: u64, index: u64) -> bool {
        let first = self.0.range((term, index)..=(term, u64::MAX)).next();
        first.is_some_and(|(_, seen_us)| *seen_us > at_us)
    }
}

/// A position in the disk writes of one server. It moves forward from event to event.
struct Cursor<'a> {
    record: &'a Record,
    first_seen: &'a FirstSeen,
    server: &'a String,
    writes: &'a [DiskWrite],
    /// Number of the writes that are in `log`.
    applied: usize,
    log: Log<'a>,
}

impl Cursor<'_> {
    /// Adds the server's state to each event after which it is different.
    fn add_states(mut self, events: &mut [Event]) {
        let known_counts = self.known_write_counts(events);
        let mut shown = None;
        for (position, event) in events.iter_mut().enumerate() {
            let at_least = known_counts.get(&position).copied().unwrap_or(0);
            let next_known = known_counts.range(position..).next();
            let at_most = next_known.map_or(self.writes.len(), |(_, count)| *count);

            let state = self.state(event.at, &(at_least..=at_most));
            if let Some(new) = &state
                && state != shown
            {
                event.after.insert(self.server.clone(), new.clone());
            }
            shown = state;
        }
    }

    /// Maps positions in `events` to the number of disk writes that the server had made by then, where that is known
    /// exactly: just before a truncation, at it, and at the end. Samples are too far apart to show that.
    fn known_write_counts(&self, events: &[Event]) -> BTreeMap<usize, usize> {
        let mut counts = BTreeMap::from([(events.len() - 1, self.writes.len())]);

        // The truncations on disk: the first index that each one removed, and the number of writes before it.
        let mut on_disk = Vec::new();
        let mut log = Log::default();
        for (count, write) in self.writes.iter().enumerate() {
            log.apply(write);
            if let Some(removed) = log.truncations.pop() {
                on_disk.push((removed[0].id.index, count));
            }
        }

        // Each truncation that the server has reported has one event, in the same order. So the two lists can be
        // zipped, to pair the position of each event with the first index that was removed.
        let reported =
            self.record
                .events_of(self.server)
                .filter_map(|line| match line.event.kind {
                    EventKind::Truncated { from, .. } => Some(from),
                    _ => None,
                });
        let positions = (0..events.len()).filter(|position| {
            let event = &events[*position];
            event.kind == Kind::Truncate && event.server.as_ref() == Some(self.server)
        });
        for (from, position) in reported.zip(positions) {
            if let Some(found) = on_disk.iter().position(|(index, _)| Some(*index) == from) {
                let (_, count) = on_disk.remove(found);
                counts.insert(position.saturating_sub(1), count);
                counts.insert(position, count + 1);
            }
        }
        counts
    }

    /// Reconstructs the server's state at the time `at_us` for the viewer. Returns `None` if it has not answered yet.
    ///
    /// Role, term and leader come from the server's samples and events. Log and vote come from its disk writes, which
    /// have no times: `write_counts` is the least and the greatest number of them that it can have made by then. The
    /// cursor only moves forward through these writes, so `at_us` must not decrease from call to call.
    fn state(&mut self, at_us: u64, write_counts: &RangeInclusive<usize>) -> Option<ServerState> {
        // Start from the server's last answer up to that time.
        let samples = &self.record.monitoring.samples;
        let samples = &samples[..samples.partition_point(|sample| sample.at_us <= at_us)];
        let sample = samples
            .iter()
            .rfind(|sample| sample.server == *self.server && sample.reachable)?;

        // If the server has reported a new role since that sample, the sample's role, term and leader are out of date.
        let lines = &self.record.monitoring.events;
        let lines = &lines[..lines.partition_point(|line| line.at_us <= at_us)];
        let role_change = lines
            .iter()
            .rfind(|line| line.event.server == *self.server && line.event.role().is_some());
        let (role, term, leader) = match role_change {
            Some(line) if line.at_us > sample.at_us => (line.event.role()?, line.event.term, None),
            _ => (sample.role?, sample.term?, sample.leader.clone()),
        };

        // Bring the log up to that time. The disk may then show a higher commitIndex than the sample does.
        self.advance(at_us, term, sample.commit?, write_counts);
        let log = &self.log;
        let commit = sample.commit?.max(log.commit);
        let newest = &log.entries[log.entries.len().saturating_sub(ENTRIES_MAX)..];
        let voters = sample.voters.as_ref();

        Some(ServerState {
            role: shown_role(role),
            term,
            // A vote on disk that belongs to another term is not the server's current vote.
            vote: log.vote.filter(|_| log.term == term).cloned(),
            leader,
            progress: if role == Role::Leader {
                progress(sample)
            } else {
                BTreeMap::new()
            },
            log: newest.iter().map(shown_entry).collect(),
            commit,
            applied: sample.applied.unwrap_or(commit),
            disk: Disk {
                term: log.term,
                vote: log.vote.cloned(),
                log: String::new(),
            },
            snapshot: Some(log.snapshot.index).filter(|index| *index > 0),
            members: voters.map(|voters| format!("{{{}}}", voters.join(" "))),
            voters: voters.cloned().unwrap_or_default(),
            ..ServerState::default()
        })
    }

    /// Applies the disk writes that the server had made by the time `at_us`. Writes have no times, so this stops at the
    /// first one that does not fit the server's term and commitIndex then, or whose entry the leader did not have yet.
    /// The known bounds in `write_counts` take precedence over that estimate.
    fn advance(
        &mut self,
        at_us: u64,
        present_term: u64,
        present_commit: u64,
        write_counts: &RangeInclusive<usize>,
    ) {
        while self.applied < *write_counts.end() {
            let write = &self.writes[self.applied];
            let is_in_future = match *write {
                DiskWrite::State { term, commit, .. } => {
                    (term, commit) > (present_term, present_commit)
                }
                DiskWrite::Entry { index, term, .. } => {
                    term > present_term || self.first_seen.is_after(at_us, term, index)
                }
                DiskWrite::Snapshot { .. } | DiskWrite::Key(_) => false,
            };
            if is_in_future && self.applied >= *write_counts.start() {
                return;
            }

            self.log.apply(write);
            self.applied += 1;
        }
    }
}

/// Returns the progress of each follower in a leader's sample.
fn progress(sample: &Sample) -> BTreeMap<String, Progress> {
    let mut progress = BTreeMap::new();
    for peer in sample.peers.iter().flatten() {
        if let Some(last) = sample.last {
            let matched = last.saturating_sub(peer.lag);
            progress.insert(peer.server.clone(), Progress::new(matched, matched + 1));
        }
    }
    progress
}

fn shown_role(role: Role) -> stream::Role {
    match role {
        Role::Follower => stream::Role::Follower,
        Role::PreCandidate => stream::Role::PreCandidate,
        Role::Candidate => stream::Role::Candidate,
        Role::Leader => stream::Role::Leader,
    }
}

/// Converts an entry of a stored run, which has it as text: `x=1`, `delete x`, or a change such as `add learner n4`.
fn shown_entry(entry: &Entry<'_>) -> LogEntry {
    let meaning = match (
        entry.value.split_once('='),
        entry.value.strip_prefix("delete "),
    ) {
        (Some((key, _)), _) => Meaning::Put(key.into()),
        (None, Some(key)) => Meaning::Delete(key.into()),
        (None, None) => Meaning::Other,
    };
    let is_change = entry.kind == EntryKind::Configuration;
    LogEntry {
        index: entry.id.index,
        term: entry.id.term,
        kind: entry.kind,
        value: entry.value.to_string(),
        durable: true,
        change: is_change.then(|| named_change(entry.value).into()),
        meaning,
    }
}

fn named_change(text: &str) -> MemberChange {
    let (verb, rest) = text.split_once(' ').unwrap_or((text, ""));
    let (detail, server) = rest.rsplit_once(' ').unwrap_or(("", rest));
    let server_if = |wanted| Vec::from_iter((verb == wanted).then(|| server.to_string()));
    MemberChange {
        text: format!("{verb} {server}"),
        detail: detail.into(),
        added: server_if("add"),
        removed: server_if("remove"),
        voters: None,
    }
}
