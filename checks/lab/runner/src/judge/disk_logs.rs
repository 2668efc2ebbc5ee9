//! Checks and events of a run on another system, from its servers' logs and status. Nothing is replayed.
//!
//! The servers' own logs on disk ([`DiskWrite`]) have every entry, term and vote in order, but no times. Times come from
//! the events and samples. A server's log at a moment is the part that goes with its term and commitIndex then.

mod events;
mod log;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};

use raftlab_common::Verdict;
use raftlab_common::format::grouped;
use raftlab_judge::history::LoggedWrite;
use raftlab_judge::journals::{Commit, Figures, ServerFigures, write_fingerprint};

use self::log::{Entry, EntryId, Log};
use super::check::{Check, CheckResult};
use super::replayed::Replay;
use crate::monitoring::Sample;
use crate::record::Record;
use crate::record::disk_log::{DiskWrite, Logs};

/// The log of each server at the end of the run.
type FinalLogs<'a> = BTreeMap<&'a String, Log<'a>>;

/// Checks a run of another system, such as etcd. Its servers record no journals that could be replayed, so the result
/// is built from `logs`: the writes of each server to its disk, in order.
///
/// `shared_keys` are the keys that clients outside the recorded history may have written. The result lists the writes
/// to these keys, so that the check of the history can account for values that no recorded client wrote.
pub fn check(record: &Record, logs: &Logs, shared_keys: &BTreeSet<String>) -> Replay {
    let final_logs: FinalLogs<'_> = logs
        .iter()
        .map(|(server, writes)| (server, Log::replay(writes)))
        .collect();
    let figures = figures(record, logs, &final_logs);
    let properties = properties(logs, &figures);

    // A `Key` only says what an entry means for the key-value store, so it is not counted as a write.
    let is_on_disk = |write: &&DiskWrite| !matches!(write, DiskWrite::Key(_));
    let write_count = logs.values().flatten().filter(is_on_disk).count() as u64;
    let system = record.setup.system.as_deref().unwrap_or_default();
    let summary = format!("{system} wrote {} entries and votes", grouped(write_count));

    // One result sums up all properties, and repeats the message of the first violated one.
    let overall = match properties.iter().find(|property| !property.is_good()) {
        Some(violated) => Check::DiskLogs.result(Verdict::Violated, &violated.message),
        None => Check::DiskLogs.passed(&summary),
    };
    let mut checks = vec![overall];

    // List the committed writes to the keys, unless a log is incomplete: the list would then mislead the checks.
    let mut key_writes = None;
    match incomplete_log(record, &final_logs) {
        Some(why) => checks.push(Check::Journals.result(Verdict::Error, why)),
        None => key_writes = Some(writes::writes(record, logs, shared_keys)),
    }
    checks.extend(properties);

    // The check that no confirmed write was lost needs the same list, but only as fingerprints. The list is complete
    // enough for that: on real servers, every key of the history is among `shared_keys`.
    let fingerprint = |write: &LoggedWrite| write_fingerprint(&write.key, write.value.as_deref());
    let surviving_writes = key_writes
        .as_ref()
        .map(|writes| writes.iter().map(fingerprint).collect());

    Replay {
        checks,
        details: vec![summary],
        events: events::events(record, logs, &figures),
        figures,
        writes: key_writes,
        surviving_writes,
    }
}

/// Checks the properties of Raft that the logs can show.
fn properties(logs: &Logs, figures: &Figures) -> Vec<CheckResult> {
    let result = |name, violation: Option<String>, scope: &str| match violation {
        Some(how) => Check::Property(name).result(Verdict::Violated, how),
        None => Check::Property(name).passed(scope),
    };

    let mut properties = vec![
        result(
            "one vote per term",
            double_vote(logs),
            "in the votes on every disk",
        ),
        result(
            "Log Matching",
            mismatch(logs),
            "in every entry on every disk",
        ),
        result(
            "State Machine Safety",
            conflicting_commits(logs),
            "in every committed entry on every disk",
        ),
    ];
    if figures.advances > 0 {
        properties.push(result(
            "committed on a quorum",
            unfounded_commit(figures),
            "in every sample of a leader",
        ));
    }
    properties
}

/// Describes a log that is missing, or ends before the entries that its server had applied, if there is one.
fn incomplete_log(record: &Record, final_logs: &FinalLogs<'_>) -> Option<String> {
    let mut last_applied = BTreeMap::new();
    for sample in &record.monitoring.samples {
        if sample.reachable {
            last_applied.insert(&sample.server, sample.applied.unwrap_or(0));
        }
    }

    for (server, applied) in last_applied {
        let file = format!("journals/{server}.jsonl");
        let Some(log) = final_logs.get(server) else {
            return Some(format!("{file} is missing"));
        };
        let end = log.last_index();
        if end < applied {
            return Some(format!(
                "{file} ends at index {end}, but {server} had applied index {applied}"
            ));
        }
    }
    None
}

/// Describes how a server voted twice in one term, if one did.
fn double_vote(logs: &Logs) -> Option<String> {
    for (server, writes) in logs {
        let mut votes = BTreeMap::new();
        for write in writes {
            if let DiskWrite::State {
                term,
                vote: Some(vote),
                ..
            } = write
            {
                let first = *votes.entry(term).or_insert(vote);
                if first != vote {
                    return Some(format!(
                        "{server} voted for {first} and for {vote} in term {term}"
                    ));
                }
            }
        }
    }
    None
}

/// Checks Log Matching on every entry that a server ever wrote. Returns a message if two servers have entries with the
/// same index and term, but with different contents or different predecessors.
fn mismatch(logs: &Logs) -> Option<String> {
    // This is the induction step of §5.3: index and term determine an entry, and the term of the previous one.
    let mut known = BTreeMap::new();
    for (server, writes) in logs {
        let mut log = Log::default();
        for write in writes {
            log.apply(write);
            let DiskWrite::Entry {
                index,
                term,
                digest,
                ..
            } = *write
            else {
                continue;
            };

            let previous = log.term_at(index.saturating_sub(1));
            let (first, first_digest, first_previous) = known
                .entry((index, term))
                .or_insert((server, digest, previous));
            // A snapshot may have replaced the previous entry of the first copy.
            *first_previous = first_previous.or(previous);
            if *first_digest != digest || (previous.is_some() && previous != *first_previous) {
                return Some(format!(
                    "{first} and {server} disagree about entry {index} of term {term}"
                ));
            }
        }
    }
    None
}

/// Names two servers that committed different entries with the same index, if there are any. Entries with the same index
/// and term are compared by [`mismatch`].
fn conflicting_commits(logs: &Logs) -> Option<String> {
    let mut known = BTreeMap::new();
    for (server, writes) in logs {
        for EntryId { index, term } in ever_committed(writes) {
            let (first, first_term) = *known.entry(index).or_insert((server, term));
            if first_term != term {
                return Some(format!(
                    "{first} and {server} committed different entries with index {index}"
                ));
            }
        }
    }
    None
}

/// Returns all entries that a server has ever known to be committed.
fn ever_committed(writes: &[DiskWrite]) -> Vec<EntryId> {
    let mut log = Log::default();
    let mut ids = Vec::new();
    for write in writes {
        if let DiskWrite::Snapshot { index, term } = *write {
            ids.push(EntryId { index, term });
            if log.term_at(index) != Some(term) {
                // The snapshot replaces these entries, so they will not be there at the end.
                ids.extend(log.committed().map(|entry| entry.id));
            }
        }
        log.apply(write);
    }
    ids.extend(log.committed().map(|entry| entry.id));
    ids
}

/// Describes the first advance of commitIndex that breaks the commit rule, if there is one.
fn unfounded_commit(figures: &Figures) -> Option<String> {
    let mut commits = figures.commits.iter();
    let commit = commits.find(|commit| !commit.follows_commit_rule())?;
    let problem = if commit.entry_term == commit.term {
        "without a majority"
    } else {
        "but its disk has lost the entry"
    };
    Some(format!(
        "{} committed index {} in term {}, {problem}",
        commit.server, commit.to, commit.term
    ))
}

/// Returns the terms and committed entries of each server, and the advances of commitIndex that the samples show.
/// `logs` has every write of each server to its disk, and `final_logs` the log that these writes leave at the end.
fn figures(record: &Record, logs: &Logs, final_logs: &FinalLogs<'_>) -> Figures {
    // A run has too many advances to list them all. Those around each fault or other change are among the listed ones.
    let change_times = record.changes.iter().map(|change| change.at_us).collect();
    let mut figures = Figures::new(change_times);

    // The figures of each server come from its disk. Its digest is a hash of all its committed entries, for comparison
    // with other servers. Entries that it got only as a snapshot are taken from the logs of the other servers.
    let committed_anywhere = final_logs.values().flat_map(Log::committed);
    let committed_by_index: BTreeMap<_, _> = committed_anywhere
        .map(|entry| (entry.id.index, entry))
        .collect();
    for (server, log) in final_logs {
        let terms = terms(&logs[*server]);
        let term_decreases = terms.windows(2).filter(|pair| pair[0] > pair[1]).count();
        let server_figures = ServerFigures {
            applied: log.commit,
            falls: term_decreases as u64,
            terms,
            digest: digest(log, &committed_by_index),
        };
        figures.servers.insert((*server).clone(), server_figures);
    }

    // The disks record no times, so the advances of commitIndex come from consecutive samples of each server.
    let mut previous_samples: BTreeMap<&str, &Sample> = BTreeMap::new();
    for sample in &record.monitoring.samples {
        if !sample.reachable {
            continue;
        }
        let previous = previous_samples.insert(&sample.server, sample);
        if let Some(log) = final_logs.get(&sample.server)
            && let Some(commit) = advance(previous, sample, log)
        {
            figures.add(commit);
        }
    }
    // `add` counts every advance, but lists only some of them. The last one is always to be listed.
    figures.keep_last_advance();
    figures
}

/// Returns the terms that a server has saved, in order and without repeats.
fn terms(writes: &[DiskWrite]) -> Vec<u64> {
    let mut terms = Vec::new();
    for write in writes {
        if let DiskWrite::State { term, .. } = write {
            terms.push(*term);
        }
    }
    terms.dedup();
    terms
}

/// Returns a hash of a server's committed entries. For those that it got as a snapshot, it takes the entries that any
/// server has `committed`.
fn digest(log: &Log<'_>, committed: &BTreeMap<u64, &Entry<'_>>) -> String {
    let mut hasher = DefaultHasher::new();
    let mut hash = |entry: &Entry<'_>| {
        hasher.write_u64(entry.id.index);
        hasher.write_u64(entry.id.term);
        hasher.write_u64(entry.digest);
    };
    for (_, entry) in committed.range(..log.first_index()) {
        hash(entry);
    }
    for entry in log.committed() {
        hash(entry);
    }
    format!("{:016x}", hasher.finish())
}

/// Returns the advance of commitIndex between two samples of a server, if the server made it as leader and the samples
/// show the quorum behind it. `log` is the server's log at the end of the run.
fn advance(previous: Option<&Sample>, sample: &Sample, log: &Log<'_>) -> Option<Commit> {
    let term = sample.term?;
    let last = sample.last?;
    let from = previous.and_then(|previous| previous.commit).unwrap_or(0);
    let to = sample.commit?;
    if !sample.is_leader() || to <= from {
        return None;
    }

    // A sample reads commitIndex first and the voters later. If the voters have just changed, they may not be the ones
    // that committed the entry, so the advance cannot be checked.
    if previous.is_some_and(|previous| previous.voters != sample.voters) {
        return None;
    }
    // A new leader may have learned its commitIndex from its predecessor. The advance is certainly its own only if it
    // reaches an entry of its own term.
    let is_new_leader =
        previous.is_none_or(|previous| !previous.is_leader() || previous.term != sample.term);
    if is_new_leader && log.term_at(to) < Some(term) {
        return None;
    }

    // A sample has no matchIndex, so derive each voter's from its lag behind the leader's last entry.
    let mut matched = BTreeMap::new();
    for voter in sample.voters.iter().flatten() {
        let lag = if *voter == sample.server {
            0
        } else {
            sample.peer(voter)?.lag
        };
        matched.insert(voter.clone(), last.saturating_sub(lag));
    }
    Some(Commit {
        at_us: sample.at_us,
        server: sample.server.clone(),
        term,
        from,
        to,
        entry_term: log.term_at(to).unwrap_or(term),
        quorum: matched.len() as u64 / 2 + 1,
        matched,
    })
}
