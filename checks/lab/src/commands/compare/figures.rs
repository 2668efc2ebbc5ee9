//! Measurements of a run, and a summary of how those of two runs differ.

use std::fmt;

use raftlab_node::event::EventKind;
use raftlab_node::operation::{Operation, Outcome};
use raftlab_observe::EventLine;
use raftlab_runner::{Report, Verdict};
use raftlab_units::format::{duration, float, grouped};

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
        let is_far = |one: u64, other: u64, least| {
            one.abs_diff(other) >= least && one.abs_diff(other) * 10 > one.max(other)
        };
        match (self, other) {
            (Amount::Operations(one), Amount::Operations(other)) => {
                is_far(*one, *other, OPERATIONS_MIN)
            }
            (Amount::Time(one), Amount::Time(other)) => is_far(*one, *other, TIME_MIN_US),
            (Amount::Share(one), Amount::Share(other)) => (one - other).abs() >= SHARE_MIN,
            (one, other) => one != other,
        }
    }

    /// Returns whether the value is missing, 0 or empty.
    pub fn is_nothing(&self) -> bool {
        matches!(
            self,
            Amount::Missing | Amount::Few(0) | Amount::Operations(0)
        ) || *self == Amount::Facts(Vec::new())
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

/// Returns the figures of a run, the most important ones first.
pub fn figures(
    Report {
        record,
        analysis,
        replay,
        verdict,
        ..
    }: &Report,
) -> Vec<Figure> {
    let (clients, events) = (&analysis.clients, &record.monitoring.events);
    let time = |us: Option<u64>| us.map_or(Amount::Missing, Amount::Time);
    // Without a load, a pause between operations is no outage: the scenario itself pauses.
    let has_load = clients.done + clients.failed + clients.unknown > 0;
    let operations = |count| {
        if has_load {
            Amount::Operations(count)
        } else {
            Amount::Missing
        }
    };
    let outage = clients.longest_pause_us.filter(|_| has_load);
    let violated = (verdict.verdict == Verdict::ViolatedAsExpected).then(|| verdict.summary());
    let truncated = Amount::Facts(events.iter().filter_map(truncation).collect());
    // Many scenarios begin by moving the leader to n1. Such a change is not a result.
    let is_planned = |term| {
        events
            .iter()
            .any(|line| line.is_transfer() && line.event.term == term)
    };
    let changes = analysis
        .leaderships
        .iter()
        .filter(|led| !is_planned(led.term))
        .skip(1)
        .count();
    let since_first = analysis
        .leaderships
        .first()
        .map(|first| record.end_us.saturating_sub(first.span.from_us));
    let led = since_first.map_or(Amount::Missing, |us| {
        Amount::Share(100.0 * float(analysis.led_us) / float(us))
    });
    let servers = replay
        .iter()
        .flat_map(|replay| replay.figures.servers.values());
    let term = servers
        .filter_map(|server| server.terms.last().copied())
        .max();
    let fsync = analysis
        .servers
        .iter()
        .filter_map(|server| server.fsync_p50_us)
        .max();
    let few = if record.history.len() <= RESPONSES_MAX {
        &record.history[..]
    } else {
        &[]
    };
    let figure = |name, clause, value| Figure {
        name,
        clause,
        value,
    };
    vec![
        figure(
            "violated",
            "there are violations: {}",
            Amount::Facts(violated.into_iter().collect()),
        ),
        figure(
            "entries truncated",
            "uncommitted entries are truncated ({})",
            truncated,
        ),
        figure(
            "unplanned leader changes",
            "the number of unplanned leader changes is {}",
            Amount::Few(changes as u64),
        ),
        figure("longest outage", "the longest outage is {}", time(outage)),
        figure(
            "operations done",
            "clients finish {} operations",
            operations(clients.done),
        ),
        figure("failed", "", operations(clients.failed)),
        figure("unknown", "", operations(clients.unknown)),
        figure("p99", "the p99 latency is {}", time(clients.p99_us)),
        figure("p50", "", time(clients.p50_us)),
        figure("last term", "", term.map_or(Amount::Missing, Amount::Few)),
        figure("had a leader", "", led),
        figure(
            "longest without a leader",
            "",
            Amount::Time(analysis.longest_leaderless_us),
        ),
        figure("slowest fsync p50", "", time(fsync)),
        figure(
            "responses",
            "",
            if few.is_empty() {
                Amount::Missing
            } else {
                Amount::Facts(few.iter().map(response).collect())
            },
        ),
    ]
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

/// Returns the differences that matter, in at most three sentences. `places` are the two runs in words, such as
/// `with pre-vote=on`.
pub fn conclusion(runs: &[Vec<Figure>; 2], places: [&str; 2]) -> String {
    let (mut sentences, mut clauses, mut is_complete) = (Vec::new(), Vec::new(), true);
    let different = runs[0]
        .iter()
        .zip(&runs[1])
        .filter(|(one, two)| one.value.differs(&two.value));
    for (one, two) in different {
        let clause = |figure: &Figure| figure.clause.replace("{}", &figure.value.to_string());
        let is_named =
            !one.clause.is_empty() && ![&one.value, &two.value].contains(&&Amount::Missing);
        match (&one.value, one.value.is_nothing(), two.value.is_nothing()) {
            (Amount::Facts(_), only_second, only_first)
                if is_named && only_first != only_second =>
            {
                let (place, figure) = if only_first {
                    (places[0], one)
                } else {
                    (places[1], two)
                };
                sentences.push(format!("Only {place}, {}.", clause(figure)));
            }
            (Amount::Facts(_), ..) => is_complete = false,
            _ if is_named && clauses.len() < NAMED_MAX => {
                clauses.push(format!("{} instead of {}", clause(two), one.value));
            }
            _ => is_complete = false,
        }
    }
    if let Some((last, others)) = clauses.split_last() {
        let list = if others.is_empty() {
            last.clone()
        } else {
            format!("{}, and {last}", others.join(", "))
        };
        sentences.push(format!("{}, {list}.", capitalized(places[1])));
    }
    sentences.push(match (sentences.is_empty(), is_complete) {
        (true, true) => "The runs are alike.".into(),
        (false, true) => "The rest is alike.".into(),
        (_, false) => "The table marks other differences.".into(),
    });
    sentences.join(" ")
}

/// Returns the text with a capital first letter.
pub fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or(String::new(), |first| {
        first.to_uppercase().chain(letters).collect()
    })
}
