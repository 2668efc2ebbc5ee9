//! Checks and events of a run on another system, from its servers' logs and status. Nothing is replayed.
//!
//! The servers' own logs on disk ([`DiskWrite`]) have every entry, term and vote in order, but no times. Times come from
//! the events and samples. A server's log at a moment is the part that goes with its term and commitIndex then.

mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};

use raftlab_checker::explain::Reason;
use raftlab_checker::stream::explained;
use raftlab_explorer::raft::{self, Placed};
use raftlab_judge::journals::{Commit, Events, Figures, ServerFigures};
use raftlab_node::event::EventKind;
use raftlab_node::role::Role;
use raftlab_observe::{EventLine, Sample};
use raftlab_units::format::grouped;
use raftlab_viewer::Verdict;
use raftlab_viewer::stream::{self, EntryKind, Event, Kind, LogEntry, Mark, Progress, ServerState};

use super::{Check, Replay};
use crate::record::Record;
use crate::record::disk_log::{DiskWrite, Logs};

/// Number of log entries that a state shows.
const ENTRIES_MAX: usize = 5;

/// An entry by its index and term. Its content, and its predecessor, must be the same on all servers.
type Id = (u64, u64);

/// Checks the logs of all servers, and derives the figures and events of the report. Lists the writes to `keys`.
pub fn check(record: &Record, logs: &Logs, keys: &BTreeSet<String>) -> Replay {
    let writes = logs
        .values()
        .flatten()
        .filter(|write| !matches!(write, DiskWrite::Key(_)))
        .count();
    let finals: BTreeMap<_, _> = logs
        .iter()
        .map(|(server, writes)| (server, Log::replay(writes)))
        .collect();
    let figures = figures(record, logs, &finals);
    let judged = |name, violated: Option<String>, scope: &str| match violated {
        Some(how) => Check::Property(name).result(Verdict::Violated, how),
        None => Check::Property(name).passed(scope),
    };
    let unfounded = figures
        .commits
        .iter()
        .find(|commit| !commit.follows_commit_rule())
        .map(|commit| {
            let Commit {
                server,
                term,
                to,
                entry_term,
                ..
            } = commit;
            let problem = if entry_term == term {
                "without a majority"
            } else {
                "but its disk has lost the entry"
            };
            format!("{server} committed index {to} in term {term}, {problem}")
        });
    let mut properties = vec![
        judged(
            "one vote per term",
            votes(logs),
            "in the votes on every disk",
        ),
        judged(
            "Log Matching",
            matching(logs),
            "in every entry on every disk",
        ),
        judged(
            "State Machine Safety",
            committed(logs),
            "in every committed entry on every disk",
        ),
    ];
    if figures.advances > 0 {
        properties.push(judged(
            "committed on a quorum",
            unfounded,
            "in every sample of a leader",
        ));
    }
    let system = record.setup.system.as_deref().unwrap_or_default();
    let summary = format!(
        "{system} wrote {} entries and votes",
        grouped(writes as u64)
    );
    let all = match properties.iter().find(|property| !property.is_good()) {
        Some(violated) => Check::DiskLogs.result(Verdict::Violated, &violated.message),
        None => Check::DiskLogs.passed(&summary),
    };
    let defect = incomplete(record, &finals).map(|why| Check::Journals.result(Verdict::Error, why));
    Replay {
        details: vec![summary],
        events: events(record, logs, &figures),
        writes: defect.is_none().then(|| writes::writes(record, logs, keys)),
        checks: [all].into_iter().chain(defect).chain(properties).collect(),
        figures,
    }
}

/// Returns a server whose log is missing, or ends before the entries that the server had applied, if there is one.
fn incomplete(record: &Record, finals: &BTreeMap<&String, Log<'_>>) -> Option<String> {
    let answers = record
        .monitoring
        .samples
        .iter()
        .filter(|sample| sample.reachable);
    let last: BTreeMap<_, _> = answers
        .map(|sample| (&sample.server, sample.applied.unwrap_or(0)))
        .collect();
    last.into_iter().find_map(|(server, applied)| {
        let file = format!("journals/{server}.jsonl");
        let Some(log) = finals.get(server) else {
            return Some(format!("{file} is missing"));
        };
        let end = log
            .entries
            .last()
            .map_or(0, |((index, _), ..)| *index)
            .max(log.snapshot.0);
        (end < applied).then(|| {
            format!("{file} ends at index {end}, but {server} had applied index {applied}")
        })
    })
}

/// The log of a server at one moment, with its term, vote and commitIndex.
#[derive(Clone, Debug, Default)]
struct Log<'a> {
    term: u64,
    vote: Option<&'a String>,
    commit: u64,
    /// Last entry that the latest snapshot covers.
    snapshot: Id,
    entries: Vec<Entry<'a>>,
    /// Entries of each truncation.
    truncated: Vec<Vec<Entry<'a>>>,
}

/// An entry with its content, and the digest of the content.
type Entry<'a> = (Id, (EntryKind, &'a str), u64);

impl<'a> Log<'a> {
    fn replay(writes: &'a [DiskWrite]) -> Log<'a> {
        let mut log = Log::default();
        for write in writes {
            log.apply(write);
        }
        log
    }

    fn apply(&mut self, write: &'a DiskWrite) {
        match write {
            DiskWrite::State { term, vote, commit } => {
                (self.term, self.vote, self.commit) = (*term, vote.as_ref(), *commit);
            }
            DiskWrite::Entry { index, .. } | DiskWrite::Snapshot { index, .. }
                if *index <= self.snapshot.0 => {}
            DiskWrite::Key(_) => {}
            DiskWrite::Entry {
                index,
                term,
                kind,
                value,
                digest,
            } => {
                let keep = self
                    .entries
                    .partition_point(|((other, _), ..)| other < index);
                let removed = self.entries.split_off(keep);
                if !removed.is_empty() {
                    self.truncated.push(removed);
                }
                self.entries
                    .push(((*index, *term), (*kind, value), *digest));
            }
            DiskWrite::Snapshot { index, term } => {
                // The log stays only if it has the snapshot's last entry (§7).
                if self.term_at(*index) != Some(*term) {
                    self.entries.clear();
                }
                self.snapshot = (*index, *term);
            }
        }
    }

    /// Returns the term of the entry with this index, if the log or its snapshot shows it.
    fn term_at(&self, index: u64) -> Option<u64> {
        let at = self
            .entries
            .binary_search_by_key(&index, |((other, _), ..)| *other)
            .ok();
        at.map(|at| self.entries[at].0.1)
            .or((self.snapshot.0 == index).then_some(self.snapshot.1))
    }

    fn committed(&self) -> impl Iterator<Item = &Entry<'a>> {
        self.entries
            .iter()
            .filter(|((index, _), ..)| *index <= self.commit)
    }
}

/// Returns how a server voted twice in one term, if one did.
fn votes(logs: &Logs) -> Option<String> {
    logs.iter().find_map(|(server, writes)| {
        let mut votes = BTreeMap::new();
        writes.iter().find_map(|write| {
            let DiskWrite::State {
                term,
                vote: Some(vote),
                ..
            } = write
            else {
                return None;
            };
            let first = votes.entry(term).or_insert(vote);
            (*first != vote)
                .then(|| format!("{server} voted for {first} and for {vote} in term {term}"))
        })
    })
}

/// Returns two servers whose logs have the same entry with another content or after another entry, if there are any.
fn matching(logs: &Logs) -> Option<String> {
    let held = logs.iter().flat_map(|(server, writes)| {
        let mut log = Log::default();
        writes.iter().filter_map(move |write| {
            log.apply(write);
            let &DiskWrite::Entry {
                index,
                term,
                digest,
                ..
            } = write
            else {
                return None;
            };
            let previous_term = log.term_at(index.saturating_sub(1));
            Some((
                server,
                Placed {
                    index,
                    term,
                    previous_term,
                    value: digest,
                },
            ))
        })
    });
    let ([first, second], Placed { index, term, .. }) = raft::log_matching(held).err()?;
    Some(format!(
        "{first} and {second} disagree about entry {index} of term {term}"
    ))
}

/// Returns two servers that committed different entries with the same index, if there are any.
/// Entries with the same index and term are compared by [`matching`].
fn committed(logs: &Logs) -> Option<String> {
    let committed = logs.iter().flat_map(|(server, writes)| {
        let (mut log, mut ids) = (Log::default(), Vec::new());
        for write in writes {
            if let DiskWrite::Snapshot { index, term } = write {
                ids.push((*index, *term));
                if log.term_at(*index) != Some(*term) {
                    // The snapshot replaces these entries.
                    ids.extend(log.committed().map(|(id, ..)| *id));
                }
            }
            log.apply(write);
        }
        ids.extend(log.committed().map(|(id, ..)| *id));
        ids.into_iter()
            .map(move |(index, term)| (server, index, term))
    });
    let ([first, second], index) = raft::state_machine_safety(committed).err()?;
    Some(format!(
        "{first} and {second} committed different entries with index {index}"
    ))
}

/// Returns the terms and committed entries of each server, and the advances of commitIndex that the samples show.
fn figures(record: &Record, logs: &Logs, finals: &BTreeMap<&String, Log<'_>>) -> Figures {
    let faults = record.changes.iter().map(|change| change.at_us).collect();
    let mut figures = Figures::new(faults);
    let all: BTreeMap<u64, _> = finals
        .values()
        .flat_map(Log::committed)
        .map(|entry| (entry.0.0, entry))
        .collect();
    for (server, log) in finals {
        let mut server_figures = ServerFigures {
            applied: log.commit,
            ..ServerFigures::default()
        };
        for write in &logs[*server] {
            let DiskWrite::State { term, .. } = write else {
                continue;
            };
            if server_figures.terms.last() != Some(term) {
                server_figures.falls +=
                    u64::from(server_figures.terms.last().is_some_and(|last| last > term));
                server_figures.terms.push(*term);
            }
        }
        let mut hasher = DefaultHasher::new();
        // An installed snapshot stands for the entries that the other servers committed.
        let first = log
            .entries
            .first()
            .map_or(log.snapshot.0 + 1, |((index, _), ..)| *index);
        for ((index, term), _, digest) in all
            .range(..first)
            .map(|(_, entry)| *entry)
            .chain(log.committed())
        {
            for number in [*index, *term, *digest] {
                hasher.write_u64(number);
            }
        }
        server_figures.digest = format!("{:016x}", hasher.finish());
        figures.servers.insert((*server).clone(), server_figures);
    }
    let mut latest: BTreeMap<&str, &Sample> = BTreeMap::new();
    for sample in record
        .monitoring
        .samples
        .iter()
        .filter(|sample| sample.reachable)
    {
        let before = latest.insert(&sample.server, sample);
        if let Some(commit) = finals
            .get(&sample.server)
            .and_then(|log| advance(before, sample, log))
        {
            figures.add(commit);
        }
    }
    figures.keep_last_advance();
    figures
}

/// Returns how a leader advanced commitIndex since the server's previous sample, in which it may have had any role.
fn advance(before: Option<&Sample>, sample: &Sample, log: &Log<'_>) -> Option<Commit> {
    let (term, to, last) = (sample.term?, sample.commit?, sample.last?);
    let from = before.and_then(|before| before.commit).unwrap_or(0);
    // A sample reads the voters after commitIndex. If the voters have changed, the two may not match.
    let has_changed = before.is_some_and(|before| before.voters != sample.voters);
    // A new leader may have learned its commitIndex from its predecessor.
    let is_new =
        before.is_none_or(|before| (before.role, before.term) != (sample.role, sample.term));
    let is_inherited = is_new && log.term_at(to) < Some(term);
    if sample.role != Some(Role::Leader) || to <= from || has_changed || is_inherited {
        return None;
    }
    let held = |voter: &String| {
        let lag = if *voter == sample.server {
            0
        } else {
            sample.peer(voter)?.lag?
        };
        Some((voter.clone(), last.saturating_sub(lag)))
    };
    let matched: BTreeMap<_, _> = sample
        .voters
        .iter()
        .flatten()
        .map(held)
        .collect::<Option<_>>()?;
    let (entry_term, quorum) = (
        log.term_at(to).unwrap_or(term),
        matched.len() as u64 / 2 + 1,
    );
    Some(Commit {
        at_us: sample.at_us,
        server: sample.server.clone(),
        term,
        from,
        to,
        entry_term,
        quorum,
        matched,
    })
}

/// Returns the events of the run, each with the states of the servers after it.
fn events(record: &Record, logs: &Logs, figures: &Figures) -> Events {
    let mut list: Vec<Event> = record
        .monitoring
        .events
        .iter()
        .filter_map(|line| event(line, logs))
        .collect();
    let starts = record.changes.iter().filter(|change| change.is_start());
    let starts: Vec<_> = starts
        .filter_map(|change| Some((change.at_us, change.server?.to_string())))
        .collect();
    for server in logs.keys() {
        let first = record
            .monitoring
            .samples
            .iter()
            .find(|sample| sample.server == *server && sample.reachable);
        let is_initial = first.is_some_and(|first| {
            !starts
                .iter()
                .any(|(at, other)| other == server && *at <= first.at_us)
        });
        list.extend(is_initial.then(|| start(record.start_us, server)));
    }
    list.extend(starts.iter().map(|(at, server)| start(*at, server)));
    list.extend(figures.commits.iter().map(
        |Commit {
             at_us, server, to, ..
         }| Event {
            mark: Some(Mark::Commit),
            ..new(
                *at_us,
                Kind::Commit,
                server,
                format!("{server} commits index {to}"),
                &[Reason::of_unseen_commit()],
            )
        },
    ));
    list.sort_by_key(|event| event.at);
    list.push(Event {
        at: record.end_us,
        label: "the run ends".into(),
        ..Event::default()
    });
    let since = first_seen(record);
    for (server, writes) in logs {
        let (mut walk, mut shown) = (
            Shown {
                server,
                writes,
                done: 0,
                log: Log::default(),
            },
            None,
        );
        let pins = pins(record, &list, server, writes);
        for (place, event) in list.iter_mut().enumerate() {
            let at_least = pins.get(&place).copied().unwrap_or(0);
            let at_most = pins
                .range(place..)
                .next()
                .map_or(writes.len(), |(_, count)| *count);
            let state = walk.state(record, &since, event.at, (at_least, at_most));
            if state != shown {
                event
                    .after
                    .extend(state.clone().map(|state| (server.clone(), state)));
                shown = state;
            }
        }
    }
    let mut events = Events::new(true, BTreeSet::new());
    events.end = list.pop();
    events.list = list;
    events
}

/// Maps positions in `list` to the number of disk writes that the server had made by then, where that is known exactly:
/// just before a truncation, at it, and at the end. Samples are too far apart to show that.
fn pins(
    record: &Record,
    list: &[Event],
    server: &String,
    writes: &[DiskWrite],
) -> BTreeMap<usize, usize> {
    let mut pins = BTreeMap::from([(list.len() - 1, writes.len())]);
    let lines = record.monitoring.events.iter().filter(|line| {
        line.event.server == *server && matches!(line.event.kind, EventKind::Truncated { .. })
    });
    let is_own =
        |event: &Event| event.kind == Kind::Truncate && event.server.as_ref() == Some(server);
    let (mut log, mut truncations) = (Log::default(), Vec::new());
    for (count, write) in writes.iter().enumerate() {
        log.apply(write);
        truncations.extend(log.truncated.pop().map(|removed| (removed[0].0.0, count)));
    }
    for (line, place) in lines.zip((0..list.len()).filter(|place| is_own(&list[*place]))) {
        if let Some(at) = truncations
            .iter()
            .position(|(index, _)| Some(*index) == truncated_from(line))
        {
            let (_, count) = truncations.remove(at);
            pins.extend([(place.saturating_sub(1), count), (place, count + 1)]);
        }
    }
    pins
}

/// Returns the index of the first entry that was truncated.
fn truncated_from(line: &EventLine) -> Option<u64> {
    if let EventKind::Truncated { from, .. } = line.event.kind {
        from
    } else {
        None
    }
}

fn new(at: u64, kind: Kind, server: &str, label: String, because: &[Reason]) -> Event {
    Event {
        at,
        kind,
        server: Some(server.to_string()),
        label,
        ..explained(because)
    }
}

fn start(at: u64, server: &str) -> Event {
    new(
        at,
        Kind::Restart,
        server,
        format!("{server} starts"),
        &[Reason::of_start()],
    )
}

fn event(line: &EventLine, logs: &Logs) -> Option<Event> {
    let (server, what) = (&line.event.server, line.event.summary());
    let kind = match line.event.kind {
        EventKind::Role { .. } => Kind::Role,
        EventKind::Truncated { .. } => Kind::Truncate,
        EventKind::Restored { .. } | EventKind::Members { .. } => Kind::Other,
        _ => return None,
    };
    let label = match kind {
        Kind::Truncate => removed(line, logs).unwrap_or_else(|| format!("{server}: {what}")),
        _ => format!("{server}: {what}"),
    };
    let because = line.event.because().into_iter().collect();
    let mark = (line.role() == Some(Role::Leader)).then_some(Mark::Election);
    Some(Event {
        because,
        mark,
        ..new(line.at_us, kind, server, label, &[])
    })
}

/// Describes the entries that a server truncated, if its disk shows them.
fn removed(line: &EventLine, logs: &Logs) -> Option<String> {
    let server = &line.event.server;
    let index = truncated_from(line)?;
    let log = Log::replay(logs.get(server)?);
    let removed = log
        .truncated
        .into_iter()
        .find(|entries| entries[0].0.0 == index)?;
    let ((index, term), (kind, value), _) = removed[0];
    let value = if kind == EntryKind::NoOp {
        String::new()
    } else {
        format!(": {value}")
    };
    Some(match removed.len() {
        1 => format!("{server} deletes an uncommitted entry{value} (index {index}, term {term})"),
        all => format!(
            "{server} deletes uncommitted entries{value} (index {index}, term {term}), and {} more",
            all - 1
        ),
    })
}

/// Returns when a leader first showed each index in its term, by term and index. The entry exists since then.
fn first_seen(record: &Record) -> BTreeMap<(u64, u64), u64> {
    let mut seen = BTreeMap::new();
    for sample in record
        .monitoring
        .samples
        .iter()
        .filter(|sample| sample.role == Some(Role::Leader))
    {
        if let (Some(term), Some(last)) = (sample.term, sample.last) {
            seen.entry((term, last)).or_insert(sample.at_us);
        }
    }
    seen
}

/// A server whose states are derived one after another.
struct Shown<'a> {
    server: &'a String,
    writes: &'a [DiskWrite],
    /// Number of the writes that are in `log`.
    done: usize,
    log: Log<'a>,
}

impl Shown<'_> {
    /// Returns the state at a moment, which must not be earlier than the last one. `None` if the server was not seen yet.
    fn state(
        &mut self,
        record: &Record,
        since: &BTreeMap<(u64, u64), u64>,
        at: u64,
        writes: (usize, usize),
    ) -> Option<ServerState> {
        let samples = record.monitoring.samples[..record
            .monitoring
            .samples
            .partition_point(|sample| sample.at_us <= at)]
            .iter();
        let sample: &Sample = samples
            .rev()
            .find(|sample| sample.server == *self.server && sample.reachable)?;
        let events = record.monitoring.events[..record
            .monitoring
            .events
            .partition_point(|line| line.at_us <= at)]
            .iter();
        let event = events
            .rev()
            .find(|line| line.event.server == *self.server && line.role().is_some());
        let event = event.filter(|line| line.at_us > sample.at_us);
        let (role, term) = match event {
            Some(event) => (event.role()?, event.event.term),
            None => (sample.role?, sample.term?),
        };
        self.advance((term, sample.commit?), since, at, writes);
        let commit = sample.commit?.max(self.log.commit);
        let entry = |((index, term), (kind, value), _): &Entry<'_>| LogEntry {
            index: *index,
            term: *term,
            kind: *kind,
            value: (*value).to_string(),
            durable: true,
        };
        let entries = &self.log.entries[self.log.entries.len().saturating_sub(ENTRIES_MAX)..];
        let peers = sample
            .peers
            .iter()
            .flatten()
            .filter(|_| role == Role::Leader);
        let progress = peers.filter_map(|peer| {
            let matched = sample.last?.saturating_sub(peer.lag?);
            Some((peer.server.clone(), Progress::new(matched, matched + 1)))
        });
        Some(ServerState {
            role: match role {
                Role::Follower => stream::Role::Follower,
                Role::PreCandidate => stream::Role::PreCandidate,
                Role::Candidate => stream::Role::Candidate,
                Role::Leader => stream::Role::Leader,
            },
            term,
            vote: self.log.vote.filter(|_| self.log.term == term).cloned(),
            leader: sample.leader.clone().filter(|_| event.is_none()),
            progress: progress.collect(),
            log: entries.iter().map(entry).collect(),
            commit,
            applied: sample.applied.unwrap_or(commit),
            snapshot: Some(self.log.snapshot.0).filter(|index| *index > 0),
            members: sample
                .voters
                .as_ref()
                .map(|voters| format!("{{{}}}", voters.join(" "))),
            voters: sample.voters.clone().unwrap_or_default(),
            ..ServerState::default()
        })
    }

    /// Applies disk writes up to this term and commitIndex, but `at_least` and `at_most` bound their total number.
    fn advance(
        &mut self,
        (term, commit): (u64, u64),
        since: &BTreeMap<(u64, u64), u64>,
        at: u64,
        (at_least, at_most): (usize, usize),
    ) {
        let exists = |index: u64, term: u64| {
            let seen = since.range((term, index)..=(term, u64::MAX)).next();
            seen.is_none_or(|(_, seen)| *seen <= at)
        };
        while let Some(write) = self.writes[..at_most].get(self.done) {
            match write {
                _ if self.done < at_least => self.log.apply(write),
                DiskWrite::State {
                    term: other,
                    commit: index,
                    ..
                } if (*other, *index) > (term, commit) => {
                    return;
                }
                DiskWrite::Entry {
                    index, term: other, ..
                } if *other > term || !exists(*index, *other) => {
                    return;
                }
                _ => self.log.apply(write),
            }
            self.done += 1;
        }
    }
}
