//! Measurements of a run, and a summary of how those of two runs differ.

use std::fmt;

use raftlab_api::event::EventKind;
use raftlab_common::format::{duration, float, grouped, joined};
use raftlab_runner::monitoring::EventLine;
use raftlab_runner::{Record, Report, Verdict};
use raftlab_workload::operation::{Operation, Outcome};

/// Minimum difference between two numbers of operations that can matter.
const OPERATIONS_MIN: u64 = 5;
/// Minimum difference between two durations that can matter, in microseconds.
const TIME_MIN_US: u64 = 1000;
/// Minimum difference between two percentages that matters.
const SHARE_MIN: f64 = 5.0;
/// Maximum number of operations whose responses are listed.
const RESPONSES_MAX: usize = 6;
/// Maximum number of differences that the summary above the table names.
const NAMED_MAX: usize = 3;

/// A measurement of a run, such as its p99 latency.
#[derive(Clone, Debug)]
pub struct Figure {
    /// Name of its row.
    pub name: &'static str,
    /// Phrase for the summary above the table, with `{}` for the value. Empty to leave it out of the summary.
    clause: &'static str,
    /// The value.
    pub value: Amount,
}

/// Value of a figure.
#[derive(Clone, Debug, PartialEq)]
pub enum Amount {
    /// The run has no such figure.
    Missing,
    /// Things that happened. Every difference matters.
    Facts(Vec<String>),
    /// Small number. Every difference matters.
    Few(u64),
    /// Number of operations.
    Operations(u64),
    /// Duration in microseconds.
    Time(u64),
    /// Percentage.
    Share(f64),
}

impl Amount {
    /// Returns whether two values differ by more than noise.
    pub fn differs(&self, other: &Amount) -> bool {
        let is_far = |a: u64, b: u64, minimum| {
            let difference = a.abs_diff(b);
            let exceeds_ten_percent = difference * 10 > a.max(b);
            difference >= minimum && exceeds_ten_percent
        };
        match (self, other) {
            (Amount::Operations(a), Amount::Operations(b)) => is_far(*a, *b, OPERATIONS_MIN),
            (Amount::Time(a), Amount::Time(b)) => is_far(*a, *b, TIME_MIN_US),
            (Amount::Share(a), Amount::Share(b)) => (a - b).abs() >= SHARE_MIN,
            _ => self != other,
        }
    }

    /// Returns whether the value is missing, 0 or empty.
    pub(crate) fn is_nothing(&self) -> bool {
        match self {
            Amount::Missing => true,
            Amount::Facts(facts) => facts.is_empty(),
            Amount::Few(number) | Amount::Operations(number) => *number == 0,
            Amount::Time(_) | Amount::Share(_) => false,
        }
    }
}

impl Figure {
    /// Returns the figure as a part of a sentence, such as "the p99 latency is 4 ms".
    fn phrase(&self) -> String {
        self.clause.replace("{}", &self.value.to_string())
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Amount::Missing => f.write_str("–"),
            Amount::Facts(facts) if facts.is_empty() => f.write_str("none"),
            Amount::Facts(facts) => f.write_str(&facts.join("; ")),
            Amount::Few(number) | Amount::Operations(number) => f.write_str(&grouped(*number)),
            Amount::Time(us) => f.write_str(&duration(*us)),
            Amount::Share(percent) => write!(f, "{percent:.1} %"),
        }
    }
}

/// Returns the figures of a run, the most important ones first. Every run has the same figures in the same order, so
/// that two runs can be compared row by row. A figure that does not apply to a run is `Missing`.
pub fn figures(report: &Report) -> Vec<Figure> {
    let Report {
        record, analysis, ..
    } = report;
    let clients = &analysis.clients;
    let time = |us: Option<u64>| us.map_or(Amount::Missing, Amount::Time);

    // Counts of operations and outages mean something only under load. Without a load, a pause between two operations
    // is a wait in the scenario, and not an outage.
    let has_load = clients.done + clients.failed + clients.unknown > 0;
    let operations = |count| {
        if has_load {
            Amount::Operations(count)
        } else {
            Amount::Missing
        }
    };

    // Here, an outage is a time in which no operation of any client succeeds, even if the cluster has a leader. What
    // `analysis` calls an outage is a time without a working leader, which is a figure of its own.
    let outage = clients.longest_pause_us.filter(|_| has_load);
    let leaderless = Amount::Time(analysis.longest_outage_us());

    let truncations = record.monitoring.events.iter().filter_map(truncation);
    let samples = record.monitoring.samples.iter();
    let fsyncs = samples.filter_map(|sample| sample.fsync_slowest_us);

    // The clause is the figure's wording in the summary, where the value replaces `{}`. A figure with an empty clause
    // appears only in the table.
    let figure = |name, clause, value| Figure {
        name,
        clause,
        value,
    };
    vec![
        figure(
            "violated",
            "there are violations: {}",
            expected_violations(report),
        ),
        figure(
            "entries truncated",
            "uncommitted entries are truncated ({})",
            Amount::Facts(truncations.collect()),
        ),
        figure(
            "unplanned leader changes",
            "the number of unplanned leader changes is {}",
            unplanned_leader_changes(report),
        ),
        figure("longest outage", "the longest outage is {}", time(outage)),
        figure(
            "operations done",
            "clients finish {} operations",
            operations(clients.done),
        ),
        figure(
            "duration of the load",
            "",
            time(has_load.then_some(clients.seconds as u64 * 1_000_000)),
        ),
        figure("failed", "", operations(clients.failed)),
        figure("unknown", "", operations(clients.unknown)),
        figure("p99", "the p99 latency is {}", time(clients.p99_us)),
        figure("p50", "", time(clients.p50_us)),
        figure("last term", "", last_term(report)),
        figure("had a leader", "", share_with_leader(report)),
        figure("longest without a leader", "", leaderless),
        figure("slowest fsync", "", time(fsyncs.max())),
        figure("responses", "", responses(record)),
    ]
}

fn expected_violations(report: &Report) -> Amount {
    if report.verdict.verdict == Verdict::ViolatedAsExpected {
        Amount::Facts(vec![report.verdict.summary()])
    } else {
        Amount::Facts(Vec::new())
    }
}

/// Counts the leaders after the first. Transfers do not count, because many scenarios begin by moving the leader to n1.
fn unplanned_leader_changes(report: &Report) -> Amount {
    let events = &report.record.monitoring.events;
    let is_transfer = |term| {
        events
            .iter()
            .any(|line| line.event.is_transfer() && line.event.term == term)
    };
    let leaderships = report.analysis.timeline.leaderships.iter();
    let elected = leaderships.filter(|leadership| !is_transfer(leadership.term));
    Amount::Few(elected.skip(1).count() as u64)
}

/// Returns the highest term that any server reached.
fn last_term(report: &Report) -> Amount {
    let Some(replay) = &report.replay else {
        return Amount::Missing;
    };
    let servers = replay.figures.servers.values();
    let terms = servers.filter_map(|server| server.terms.last().copied());
    terms.max().map_or(Amount::Missing, Amount::Few)
}

/// Returns the share of the time since the first election in which the cluster had a working leader.
fn share_with_leader(report: &Report) -> Amount {
    let Some(first) = report.analysis.timeline.leaderships.first() else {
        return Amount::Missing;
    };
    let since_first_us = report
        .record
        .stopping_us()
        .saturating_sub(first.span.from_us);
    let outages_us = report
        .analysis
        .outages
        .iter()
        .map(|outage| outage.span.us())
        .sum();
    Amount::Share(100.0 - 100.0 * float(outages_us) / float(since_first_us))
}

/// Lists the responses to the clients' operations, if there are only a few.
fn responses(record: &Record) -> Amount {
    if (1..=RESPONSES_MAX).contains(&record.history.len()) {
        Amount::Facts(record.history.iter().map(response).collect())
    } else {
        Amount::Missing
    }
}

/// Describes how many uncommitted entries a server truncated, if that is the event.
fn truncation(EventLine { event, .. }: &EventLine) -> Option<String> {
    let EventKind::Truncated { count, .. } = event.kind else {
        return None;
    };
    Some(format!(
        "{} at {}",
        count.map_or("some".into(), grouped),
        event.server
    ))
}

fn response(operation: &Operation) -> String {
    match operation.outcome {
        Outcome::Done => format!("{operation}: done"),
        Outcome::Unknown => format!("{}: unknown", operation.action),
        _ => operation.to_string(),
    }
}

/// Summarizes how the figures of two runs differ, in a few sentences. `places` has a phrase that refers to each run,
/// such as `with pre-vote=on`.
///
/// For example: "Only with pre-vote=off, uncommitted entries are truncated (1 at n1). With pre-vote=on, the p99 latency
/// is 4 ms instead of 9 ms. The rest is alike."
pub fn conclusion(runs: &[Vec<Figure>; 2], places: [&str; 2]) -> String {
    let mut sentences = Vec::new();
    let mut clauses = Vec::new();
    let mut has_unmentioned = false;
    for (first, second) in runs[0].iter().zip(&runs[1]) {
        if !first.value.differs(&second.value) {
            continue;
        }

        let is_missing = first.value == Amount::Missing || second.value == Amount::Missing;
        if is_missing || first.clause.is_empty() {
            // The summary needs two values and a wording for them.
            has_unmentioned = true;
        } else if matches!(first.value, Amount::Facts(_)) {
            // A list of facts gets a sentence of its own, but only if the other run has no such facts.
            if second.value.is_nothing() {
                sentences.push(format!("Only {}, {}.", places[0], first.phrase()));
            } else if first.value.is_nothing() {
                sentences.push(format!("Only {}, {}.", places[1], second.phrase()));
            } else {
                has_unmentioned = true;
            }
        } else if clauses.len() < NAMED_MAX {
            // The first few numbers become clauses of one shared sentence.
            clauses.push(format!("{} instead of {}", second.phrase(), first.value));
        } else {
            has_unmentioned = true;
        }
    }

    // The clauses describe the second run, compared with the first.
    if !clauses.is_empty() {
        let list = joined(clauses, ", and ");
        sentences.push(format!("{}, {list}.", capitalized(places[1])));
    }

    // The last sentence says whether the table has differences that were not mentioned.
    let closing = if has_unmentioned {
        "The table marks other differences."
    } else if sentences.is_empty() {
        "The runs are alike."
    } else {
        "The rest is alike."
    };
    sentences.push(closing.into());
    sentences.join(" ")
}

/// Returns the text with a capital first letter.
pub fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    match letters.next() {
        Some(first) => first.to_uppercase().chain(letters).collect(),
        None => String::new(),
    }
}
