//! The writes in the logs of another system's servers. The logs have no times, so the samples limit them.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_judge::history::LoggedWrite;
use raftlab_node::role::Role;

use crate::record::Record;
use crate::record::disk_log::{DiskWrite, KeyWrite, Logs};
use crate::recording::SAMPLES_EVERY_US;

/// Returns the writes to `keys` that are or may be committed, in the order of the log.
pub fn writes(record: &Record, logs: &Logs, keys: &BTreeSet<String>) -> Vec<LoggedWrite> {
    let (mut all, mut terms) = (BTreeSet::new(), BTreeMap::new());
    for write in logs.values().flatten() {
        match write {
            DiskWrite::Key(write) => _ = all.insert(write),
            // No leader of a later term replaces a committed entry (§5.4).
            DiskWrite::Entry { index, term, .. } => {
                terms
                    .entry(*index)
                    .and_modify(|highest: &mut u64| *highest = *term.max(highest))
                    .or_insert(*term);
            }
            DiskWrite::State { .. } | DiskWrite::Snapshot { .. } => {}
        }
    }
    all.retain(|write| {
        terms
            .get(&write.index)
            .is_none_or(|term| *term == write.term)
    });
    let (missing, applied) = (missing(record), applied(record));
    let (mut list, mut from_us) = (Vec::new(), record.start_us);
    for KeyWrite {
        index,
        term,
        key,
        until,
        value,
        is_conditional,
        has_effect,
    } in all
    {
        let before = missing.range((*term, 0)..(*term, *index)).next_back();
        from_us = before.map_or(from_us, |(_, at_us)| from_us.max(*at_us));
        // A server may report an entry as applied while its state machine is still working on it.
        let until_us = applied
            .range(index..)
            .next()
            .map(|(_, at_us)| at_us + SAMPLES_EVERY_US);
        let is_written = |other: &&String| match until.as_deref() {
            None => *other == key,
            Some(until) => *other >= key && (until == "\0" || other.as_str() < until),
        };
        list.extend(
            keys.range::<String, _>(key..)
                .take_while(is_written)
                .map(|key| LoggedWrite {
                    key: key.clone(),
                    value: value.clone(),
                    is_conditional: *is_conditional,
                    has_effect: has_effect.filter(|has_effect| !has_effect || until_us.is_some()),
                    between_us: (from_us, until_us.unwrap_or(record.end_us).max(from_us)),
                }),
        );
    }
    list
}

/// Maps the term and last index of a leader to a time at which it had no later entry.
fn missing(record: &Record) -> BTreeMap<(u64, u64), u64> {
    let (mut missing, mut previous) = (BTreeMap::new(), BTreeMap::new());
    for sample in &record.monitoring.samples {
        // A sample has the time at which it was complete, but the status was read earlier: after the previous sample.
        let asked_us = previous.insert(&sample.server, sample.at_us);
        if sample.role == Some(Role::Leader) {
            missing.extend(sample.term.zip(sample.last).zip(asked_us));
        }
    }
    missing
}

/// Maps an index to the first time at which a server had applied everything up to it.
fn applied(record: &Record) -> BTreeMap<u64, u64> {
    let mut applied = BTreeMap::new();
    for (index, at_us) in record
        .monitoring
        .samples
        .iter()
        .filter_map(|sample| Some((sample.applied?, sample.at_us)))
    {
        if applied
            .last_key_value()
            .is_none_or(|(highest, _)| index > *highest)
        {
            applied.insert(index, at_us);
        }
    }
    applied
}
