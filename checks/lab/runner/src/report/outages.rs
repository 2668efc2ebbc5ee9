//! Outages: the periods in which a client could not have written, whether or not one tried.
//!
//! A frozen server still calls itself leader. So a cluster counts as working only while there is evidence for it: a
//! leader answers, hears from a majority, and commits what it has appended. Samples and confirmed writes give that
//! evidence only now and then. Elections and injected faults add the outages that are too short for them, or that an
//! idle cluster hides.
//! A [gap](Record::gaps) in the observation is never part of an outage.

use std::collections::BTreeMap;

use raftlab_common::format::duration;
use raftlab_workload::operation::Action;
use serde::Serialize;

use super::Analysis;
use super::causes::{Cause, UnusedMajority};
use super::conditions::Conditions;
use crate::monitoring::roles::{Leadership, leaderless};
use crate::monitoring::{Sample, Span};
use crate::record::{Record, Samples};
use crate::recording::SAMPLES_EVERY_US;

/// A period without a working leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Outage {
    /// The period.
    #[serde(flatten)]
    pub span: Span,
    /// Its cause, if that is known.
    pub cause: Option<Cause>,
    /// A majority that could have worked for much of it, or of the series of outages that it is in.
    pub unused_majority: Option<UnusedMajority>,
}

impl Outage {
    /// Describes the cause, as in "`kill n1` took away the leader". An unused majority gets a second sentence.
    pub fn why(&self, record: &Record) -> String {
        let (cause, named) = match &self.cause {
            Some(cause) => (cause.describe(record), cause.faults.as_slice()),
            None => ("its cause is not known".into(), [].as_slice()),
        };
        match &self.unused_majority {
            Some(unused) => format!("{cause}. {}", unused.describe(record, named)),
            None => cause,
        }
    }

    /// Describes the outage without a full stop at the end.
    pub fn describe(&self, record: &Record) -> String {
        let length = duration(self.span.us());
        let why = self.why(record);
        if self.is_final(record) {
            format!("The run ends in an outage of {length}: {why}")
        } else {
            format!("An outage of {length}: {why}")
        }
    }

    /// Returns whether the outage lasts until the run stops its servers, or until now if it is still going on.
    pub fn is_final(&self, record: &Record) -> bool {
        self.span.until_us == record.stopping_us()
    }

    /// Returns whether the outage is worth telling. A hand-over, for example, takes only milliseconds.
    pub fn is_notable(&self, record: &Record) -> bool {
        self.span.us() > SAMPLES_EVERY_US || self.is_final(record)
    }
}

/// Returns the outages between the first election and the moment at which the run stops its servers. They are in order,
/// and do not overlap.
pub fn outages(record: &Record, analysis: &Analysis) -> Vec<Outage> {
    let Some(first) = analysis.leaderships.first() else {
        return Vec::new();
    };
    let observed = Span::new(first.span.from_us, record.stopping_us());

    let mut spans = leaderless(&analysis.leaderships, observed.until_us);
    for failover in &analysis.failovers {
        if let Some(next) = &failover.next {
            spans.push(Span::new(failover.at_us, next.span.from_us));
        }
    }
    let conditions = analysis.conditions(record);
    spans.extend(conditions.certain_outages(observed));
    let commits = commit_moments(record);
    if record.setup.samples == Samples::All {
        spans.extend(without_evidence(record, analysis, observed, &commits));
    }
    // A commit ends an outage even if the next one begins at once.
    let spans = union_within(spans, observed, &commits).into_iter();
    let mut outages: Vec<_> = spans
        .flat_map(|outage| record.observed_parts(outage))
        .map(|mut span| {
            // What has begun the outage is not what holds a healthy majority back later.
            let mut unused_majority = conditions.unused_majority(span);
            let beginning = unused_majority
                .as_ref()
                .filter(|unused| unused.hindrance.is_some());
            let beginning = beginning.map(|unused| Span::new(span.from_us, unused.span.from_us));
            let cause_of = |span| conditions.cause_of(span, &analysis.failovers);
            let (cause, began_us) = beginning
                .and_then(cause_of)
                .or_else(|| cause_of(span))
                .unzip();
            // The last sample of a working leader is a little older than the fault.
            let mut windows = analysis.fault_windows.iter();
            let is_estimate = windows.all(|window| window.span.from_us != span.from_us);
            let is_near = |at_us: &u64| *at_us <= span.from_us + 2 * SAMPLES_EVERY_US;
            if let Some(began_us) = began_us.filter(|at_us| is_estimate && is_near(at_us)) {
                span.from_us = span.from_us.max(began_us);
            }
            if let Some(unused) = &mut unused_majority {
                unused.span.from_us = unused.span.from_us.max(span.from_us);
            }
            Outage {
                span,
                cause,
                unused_majority,
            }
        })
        .collect();

    let follows_at_once = |earlier: &Outage, later: &Outage| {
        later.span.from_us <= earlier.span.until_us + SAMPLES_EVERY_US
    };
    for series in outages.chunk_by_mut(follows_at_once) {
        add_unused_majority(series, &conditions);
    }
    outages
}

/// Looks for a majority that stays unused during a `series` of outages, each of which is too short to show that. A slow
/// leader causes such a series. The majority is added to the longest outage in its period.
fn add_unused_majority(series: &mut [Outage], conditions: &Conditions<'_>) {
    let [first, .., last] = &*series else {
        return;
    };
    if series.iter().any(|outage| outage.unused_majority.is_some()) {
        return;
    }
    let Some(unused) =
        conditions.unused_majority(Span::new(first.span.from_us, last.span.until_us))
    else {
        return;
    };

    let within = series
        .iter_mut()
        .filter(|outage| outage.span.overlaps(unused.span));
    if let Some(longest) = within.max_by_key(|outage| outage.span.us()) {
        longest.unused_majority = Some(unused);
    }
}

/// Returns the length up to which an outage may go unnoticed, in microseconds. Heartbeats and samples leave shorter
/// periods without evidence even if the cluster is healthy.
pub(crate) fn resolution_us(analysis: &Analysis) -> u64 {
    analysis.election_timeout_us.max(5 * SAMPLES_EVERY_US)
}

/// Returns the periods longer than the [resolution](resolution_us) in which no sample shows a working leader, and
/// that contain none of the `commits`.
fn without_evidence(
    record: &Record,
    analysis: &Analysis,
    observed: Span,
    commits: &[u64],
) -> Vec<Span> {
    let mut moments = vec![observed.from_us, observed.until_us];
    moments.extend(working_moments(&record.monitoring.samples));
    moments.extend(commits);

    // No sample can show a leader that is elected just before the end.
    let elections = analysis.leaderships.iter().map(|led| led.span.from_us);
    moments.extend(elections.filter(|at_us| at_us + 2 * SAMPLES_EVERY_US > observed.until_us));

    // Nor can one show a leader that is gone again at once. But its followers may show that it has committed.
    for Leadership { span, .. } in &analysis.leaderships {
        if span.us() < 2 * SAMPLES_EVERY_US && has_committed(&record.monitoring.samples, *span) {
            moments.extend([span.from_us, span.until_us]);
        }
    }

    moments.sort_unstable();
    let between = moments.windows(2).map(|pair| Span::new(pair[0], pair[1]));
    between
        .flat_map(|period| record.observed_parts(period))
        .filter(|period| period.us() > resolution_us(analysis))
        .collect()
}

/// Returns the times at which entries were committed, in order.
fn commit_moments(record: &Record) -> Vec<u64> {
    // Clients show this best, but there may be none. Samples can miss it: the status of a leader that waits for its disk
    // is out of date.
    let confirmed_writes = record
        .history
        .iter()
        .filter(|operation| operation.is_done() && operation.action != Action::Get);
    let mut moments: Vec<_> = confirmed_writes.filter_map(|write| write.end_us).collect();
    moments.extend(sampled_commits(&record.monitoring.samples));
    moments.sort_unstable();
    moments
}

/// Returns about when a leader has committed entries that no server knew to be committed at its previous answer.
fn sampled_commits(samples: &[Sample]) -> Vec<u64> {
    let mut highest = None;
    // For each server: its previous answer, and the highest commitIndex of all servers at that time.
    let mut previous = BTreeMap::new();
    let mut moments = Vec::new();
    for sample in samples.iter().filter(|sample| sample.reachable) {
        highest = highest.max(sample.commit);
        let Some((before, highest_before)) = previous.insert(&sample.server, (sample, highest))
        else {
            continue;
        };
        // A leader can commit and step down between two samples. After a longer silence, it may only have learnt what
        // its successor has committed.
        let has_just_led =
            before.is_leader() && sample.at_us <= before.at_us + 2 * SAMPLES_EVERY_US;
        if (sample.is_leader() || has_just_led) && sample.commit > highest_before {
            // The commit came after the previous answer, even if the leader has heard from nobody since: it may have
            // waited for its own disk.
            let heard_us = sample.majority_heard_us().unwrap_or(before.at_us);
            moments.push(heard_us.max(before.at_us));
        }
    }
    moments
}

/// Returns whether the first samples after a `span` have a higher commitIndex than all before it.
fn has_committed(samples: &[Sample], span: Span) -> bool {
    let commit_at = |at_us: u64| {
        let so_far = samples.iter().filter(|sample| sample.at_us <= at_us);
        so_far.filter_map(|sample| sample.commit).max()
    };
    commit_at(span.until_us + 2 * SAMPLES_EVERY_US) > commit_at(span.from_us)
}

/// Returns the last time at which the samples show a working leader, in microseconds.
pub fn last_worked_us(record: &Record) -> Option<u64> {
    // A deposed leader may have answered after the present one.
    let newest = working_moments(&record.monitoring.samples).rev();
    newest.take(record.servers.len()).max()
}

/// Returns the times at which a leader has heard from a majority, and was not stuck with uncommitted entries.
fn working_moments(samples: &[Sample]) -> impl DoubleEndedIterator<Item = u64> {
    samples.iter().enumerate().filter_map(|(position, sample)| {
        let heard_us = sample.majority_heard_us()?;
        let mut earlier = samples[..position].iter();
        let before = earlier.rfind(|other| other.server == sample.server);
        let is_stuck = before
            .is_some_and(|before| sample.commit == before.commit && sample.commit < before.last);
        (!is_stuck).then_some(heard_us)
    })
}

/// Cuts the spans to the `observed` period, and joins those that overlap or touch. Spans that touch at one of the
/// sorted `breaks` stay apart.
pub(super) fn union_within(mut spans: Vec<Span>, observed: Span, breaks: &[u64]) -> Vec<Span> {
    spans.sort_by_key(|span| span.from_us);

    let mut union: Vec<Span> = Vec::new();
    for span in spans {
        let from_us = span.from_us.max(observed.from_us);
        let until_us = span.until_us.min(observed.until_us);
        match union.last_mut() {
            _ if from_us >= until_us => {}
            Some(last) if from_us == last.until_us && breaks.binary_search(&from_us).is_ok() => {
                union.push(Span::new(from_us, until_us));
            }
            Some(last) if from_us <= last.until_us => last.until_us = last.until_us.max(until_us),
            _ => union.push(Span::new(from_us, until_us)),
        }
    }
    union
}
