//! The checks of what may only grow: a server's term, its commitIndex, and the CPU time of its process.
//!
//! Two readings are compared only if one process has made both. Their times cannot tell that: a process may answer
//! after the lab has begun to stop it, and an answer may be recorded after the next process has started.

use std::collections::BTreeMap;

use raftlab_api::event::EventKind;
use raftlab_common::Verdict;
use raftlab_common::format::grouped;

use super::check::{Check, CheckResult, time, unseen};
use crate::monitoring::{Monitoring, Sample};
use crate::record::{Change, Record};

/// A value that a server has shown.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a, T> {
    pub server: &'a str,
    /// Number of the process that has shown it, from 1.
    pub process: u64,
    pub at_us: u64,
    pub value: T,
}

/// The times at which the processes of each server were started. Those that found the cluster have the time 0.
struct Starts(BTreeMap<String, Vec<u64>>);

impl Starts {
    fn of(record: &Record) -> Starts {
        let mut times: BTreeMap<String, Vec<u64>> = BTreeMap::new();
        for server in record.servers.keys() {
            let is_initial = server.0 <= record.setup.initial_voters;
            times.insert(server.to_string(), Vec::from_iter(is_initial.then_some(0)));
        }
        for change in record.changes.iter().filter(|change| change.is_start()) {
            if let Some(server) = change.server {
                times
                    .entry(server.to_string())
                    .or_default()
                    .push(change.at_us);
            }
        }
        Starts(times)
    }

    /// Attributes a value to its process. If that was not `recorded`, the time tells it, except at the very moment of a
    /// start.
    fn reading<'a, T>(
        &self,
        server: &'a str,
        recorded: Option<u64>,
        at_us: u64,
        value: T,
    ) -> Option<Reading<'a, T>> {
        let by_time = || self.0.get(server)?.binary_search(&at_us).err();
        let process = recorded.or_else(|| Some(by_time()? as u64))?;
        Some(Reading {
            server,
            process,
            at_us,
            value,
        })
    }

    /// Returns when the process behind a reading was started.
    fn before<T>(&self, reading: &Reading<'_, T>) -> Option<u64> {
        let position = usize::try_from(reading.process.checked_sub(1)?).ok()?;
        self.0.get(reading.server)?.get(position).copied()
    }
}

/// Returns one value of each sample that has it.
pub(super) fn sampled<T>(record: &Record, read: fn(&Sample) -> Option<T>) -> Vec<Reading<'_, T>> {
    let starts = Starts::of(record);
    let samples = record.monitoring.samples.iter();
    samples
        .filter_map(|sample| {
            starts.reading(&sample.server, sample.process, sample.at_us, read(sample)?)
        })
        .collect()
}

/// Returns the first reading that is lower than the previous one of its process, with that previous value.
pub(super) fn first_fall<'a, T: Copy + PartialOrd>(
    readings: &[Reading<'a, T>],
) -> Option<(T, Reading<'a, T>)> {
    let mut previous = BTreeMap::new();
    readings.iter().find_map(|reading| {
        let before = previous.insert((reading.server, reading.process), reading.value)?;
        (reading.value < before).then_some((before, *reading))
    })
}

/// Checks that a term never decreases within a process, and that no restart loses a term that had to be durable.
pub(super) fn terms(record: &Record) -> CheckResult {
    let check = Check::Property("terms never decrease");
    let Monitoring {
        events, samples, ..
    } = &record.monitoring;
    if events.is_empty() && samples.is_empty() {
        return unseen(check);
    }

    // Events and samples arrive on different connections, and may overtake each other. So each list is checked by
    // itself. The members of another system may be asked for on a third.
    let starts = Starts::of(record);
    let is_foreign = record.setup.system.is_some();
    let in_events: Vec<_> = events
        .iter()
        .filter(|line| !(is_foreign && matches!(line.event.kind, EventKind::Members { .. })))
        .filter_map(|line| {
            starts.reading(
                &line.event.server,
                line.process,
                line.at_us,
                line.event.term,
            )
        })
        .collect();
    let in_samples = sampled(record, |sample| sample.term);

    // For our own servers, the replay of the journals knows exactly which term was durable.
    let forgotten = || forgotten_term(record, &starts, &in_samples).filter(|_| is_foreign);
    let fall = first_fall(&in_events)
        .or_else(|| first_fall(&in_samples))
        .or_else(forgotten);
    if let Some((
        before,
        Reading {
            server,
            at_us,
            value,
            ..
        },
    )) = fall
    {
        let time = time(record, at_us);
        let message = format!("{server} went from term {before} to term {value} at {time}");
        return check.result(Verdict::Violated, message);
    }

    let events = grouped(events.len() as u64);
    let samples = grouped(samples.len() as u64);
    check.passed(format!("in {events} events and {samples} samples"))
}

/// Returns the first reading that is below a term which its server had to store before the process started, with that term.
fn forgotten_term<'a>(
    record: &Record,
    starts: &Starts,
    terms: &[Reading<'a, u64>],
) -> Option<(u64, Reading<'a, u64>)> {
    // Within a process, terms are known not to fall, so its first reading decides.
    let mut firsts = BTreeMap::new();
    for reading in terms {
        firsts
            .entry((reading.server, reading.process))
            .or_insert(*reading);
    }

    firsts.into_values().find_map(|reading| {
        let started_us = starts.before(&reading)?;
        let is_new_disk = |change: &Change| {
            change.replaces_disk() && change.is_at(reading.server) && change.at_us <= started_us
        };
        // A leader may go on reporting what a server has acknowledged with its old disk.
        if record.changes.iter().any(is_new_disk) {
            return None;
        }
        let earlier = record
            .monitoring
            .samples
            .iter()
            .take_while(|sample| sample.at_us < started_us);
        let durable = earlier
            .filter_map(|sample| stored_term(sample, reading.server))
            .max()?;
        (reading.value < durable).then_some((durable, reading))
    })
}

/// Returns the term of a leader's sample, if it proves that `server` has stored that term. A server must store a term
/// before it sends anything in it. So the proof is an acknowledged entry, and it holds for both sender and receiver.
fn stored_term(sample: &Sample, server: &str) -> Option<u64> {
    let last = sample.last.filter(|_| sample.is_leader())?;
    let mut acknowledging = sample.peers.iter().flatten().filter(|peer| peer.lag < last);
    let is_involved = acknowledging.any(|peer| peer.server == server || sample.server == server);
    sample.term.filter(|_| is_involved)
}

/// Checks that commitIndex never decreases while a process runs. After a restart it starts from the snapshot.
pub(super) fn commits(record: &Record) -> CheckResult {
    let check = Check::Property("commitIndex never decreases");
    let commits = sampled(record, |sample| sample.commit);
    if commits.is_empty() {
        return unseen(check);
    }

    // A process that the run knows nothing of is an error of its own.
    match first_fall(&commits).filter(|_| unknown_restart(record).is_none()) {
        Some((
            before,
            Reading {
                server,
                at_us,
                value,
                ..
            },
        )) => {
            let time = time(record, at_us);
            let message = format!("{server} went from {before} to {value} at {time}");
            check.result(Verdict::Violated, message)
        }
        None => check.passed("in the samples of every incarnation"),
    }
}

/// Describes a restart that the run knows nothing of, if there is one. It shows only in the CPU time of the process.
pub(super) fn unknown_restart(record: &Record) -> Option<String> {
    let (_, Reading { server, at_us, .. }) =
        first_fall(&sampled(record, |sample| sample.cpu_seconds))?;
    let time = time(record, at_us);
    Some(format!(
        "{server} restarted before {time} without a command"
    ))
}
