//! The writes in the logs of another system's servers. The logs have no times, so the samples limit them.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_judge::history::LoggedWrite;
use raftlab_workload::operation::abridged;

use crate::monitoring::SAMPLES_EVERY_US;
use crate::record::Record;
use crate::record::disk_log::{DiskWrite, KeyWrite, Logs};

/// Returns the writes to `keys` that are or may be committed, in the order of the log.
///
/// The check of linearizability needs to know when each write took effect, but the logs have no times. So each write
/// gets the earliest and the latest time that the samples of the servers' status allow.
pub fn writes(record: &Record, logs: &Logs, keys: &BTreeSet<String>) -> Vec<LoggedWrite> {
    // `log_end_times` maps (term, index) to a time at which the leader of that term had no entry after that index.
    // `apply_times` maps an index to the first time at which a server had applied it.
    let log_end_times = last_indexes_of_leaders(record);
    let apply_times = applied(record);

    let mut list = Vec::new();
    let mut earliest_us = record.start_us;
    for write in surviving_writes(logs) {
        // The write came after the previous one, and after any moment at which its leader still had a shorter log.
        let mut shorter_logs = log_end_times.range((write.term, 0)..(write.term, write.index));
        if let Some((_, at_us)) = shorter_logs.next_back() {
            earliest_us = earliest_us.max(*at_us);
        }

        // The write had taken effect when a server first reported it as applied. Allow one more sampling interval,
        // because a server may report that while its state machine is still working on the entry.
        let first_applied = apply_times.range(write.index..).next();
        let applied_us = first_applied.map(|(_, at_us)| at_us + SAMPLES_EVERY_US);
        let latest_us = applied_us.unwrap_or(record.end_us).max(earliest_us);

        // `None` stands for an unknown effect. A write that no server was seen to apply may never have been committed.
        let has_effect = match write.has_effect {
            Some(true) if applied_us.is_none() => None,
            has_effect => has_effect,
        };

        // A write may cover a range of keys, as a deletion in etcd can. List it once for each of `keys` in that range.
        let candidates = keys.range::<String, _>(&write.key..);
        for key in candidates.take_while(|key| covers(write, key)) {
            list.push(LoggedWrite {
                key: key.clone(),
                value: write.value.clone().map(abridged),
                is_conditional: write.is_conditional,
                has_effect,
                between_us: (earliest_us, latest_us),
            });
        }
    }
    list
}

/// Returns the writes in all logs, without those whose entries were replaced.
fn surviving_writes(logs: &Logs) -> BTreeSet<&KeyWrite> {
    let mut writes = BTreeSet::new();
    let mut highest_terms = BTreeMap::new();
    for write in logs.values().flatten() {
        match write {
            DiskWrite::Key(write) => _ = writes.insert(write),
            DiskWrite::Entry { index, term, .. } => {
                let highest = highest_terms.entry(*index).or_insert(*term);
                *highest = (*highest).max(*term);
            }
            DiskWrite::State { .. } | DiskWrite::Snapshot { .. } => {}
        }
    }

    // No leader of a later term replaces a committed entry (§5.4). So only the highest term at an index can be committed.
    writes.retain(|write| {
        highest_terms
            .get(&write.index)
            .is_none_or(|term| *term == write.term)
    });
    writes
}

/// Returns whether a write is to this key, or to a range of keys that contains it.
fn covers(write: &KeyWrite, key: &str) -> bool {
    match write.until.as_deref() {
        None => key == write.key,
        Some(until) => key >= write.key.as_str() && (until == "\0" || key < until),
    }
}

/// Maps the term and last index of a leader to a time at which it had no later entry.
fn last_indexes_of_leaders(record: &Record) -> BTreeMap<(u64, u64), u64> {
    let mut times = BTreeMap::new();
    let mut previous_samples = BTreeMap::new();
    for sample in &record.monitoring.samples {
        // A sample carries the time at which it was complete, but its status was read earlier. Use the time of the
        // server's previous sample, which is certainly not later than that reading.
        let asked_us = previous_samples.insert(&sample.server, sample.at_us);
        if sample.is_leader()
            && let (Some(term), Some(last), Some(asked_us)) = (sample.term, sample.last, asked_us)
        {
            times.insert((term, last), asked_us);
        }
    }
    times
}

/// Maps an index to the first time at which a server had applied everything up to it.
fn applied(record: &Record) -> BTreeMap<u64, u64> {
    let mut applied = BTreeMap::new();
    let mut highest = None;
    for sample in &record.monitoring.samples {
        if let Some(index) = sample.applied
            && sample.applied > highest
        {
            applied.insert(index, sample.at_us);
            highest = sample.applied;
        }
    }
    applied
}
