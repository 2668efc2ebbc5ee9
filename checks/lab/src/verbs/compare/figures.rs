//! Measurements of a run, and a summary of how those of two runs differ.

use std::fmt;
use std::path::Path;

use raftlab_judge::history::{History, Operation, Outcome};
use raftlab_node::event::EventKind;
use raftlab_observe::EventLine;
use raftlab_units::format::{float, grouped};

use crate::report::document::Document;
use crate::report::micros;

/// Minimum difference between two numbers of operations that can matter.
const OPERATIONS_MIN: u64 = 5;
/// Minimum difference between two durations that can matter, in microseconds.
const TIME_MIN_US: f64 = 1000.0;
/// Minimum difference between two percentages that matters.
const SHARE_MIN: f64 = 5.0;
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
    /// Text. Every difference matters.
    Fact(String),
    /// Small number. Every difference matters.
    Few(u64),
    /// Number of operations.
    Operations(u64),
    /// Duration in microseconds.
    Time(f64),
    /// Percentage.
    Share(f64),
}

impl Amount {
    /// Returns whether two values differ by more than noise.
    pub fn differs(&self, other: &Amount) -> bool {
        let is_far = |one: f64, other: f64, least: f64| {
            let distance = (one - other).abs();
            distance >= least && distance > one.max(other) / 10.0
        };
        match (self, other) {
            (Amount::Operations(one), Amount::Operations(other)) => {
                is_far(float(*one), float(*other), float(OPERATIONS_MIN))
            }
            (Amount::Time(one), Amount::Time(other)) => is_far(*one, *other, TIME_MIN_US),
            (Amount::Share(one), Amount::Share(other)) => (one - other).abs() >= SHARE_MIN,
            (one, other) => one != other,
        }
    }

    /// Returns whether the value is missing, 0 or `none`.
    pub fn is_nothing(&self) -> bool {
        matches!(self, Amount::Missing | Amount::Few(0) | Amount::Operations(0))
            || *self == Amount::Fact("none".into())
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Amount::Missing => f.write_str("–"),
            Amount::Fact(text) => f.write_str(text),
            Amount::Few(number) | Amount::Operations(number) => f.write_str(&grouped(*number)),
            Amount::Time(us) => f.write_str(&micros(*us)),
            Amount::Share(percent) => write!(f, "{percent:.1} %"),
        }
    }
}

/// Returns the figures of a run, the most important ones first. `violated` names its expected violations.
pub fn figures(report: &Document, violated: &str, dir: &Path) -> Vec<Figure> {
    let Document { clients, leadership, servers, .. } = report;
    let time = |us: Option<f64>| us.map_or(Amount::Missing, Amount::Time);
    // Without a load, a pause between operations is no outage: the scenario itself pauses.
    let has_load = clients.done + clients.failed + clients.unknown > 0;
    let load = |value: Amount| if has_load { value } else { Amount::Missing };
    let operations = |count: u64| load(Amount::Operations(count));
    let text = std::fs::read_to_string(dir.join("events.jsonl")).unwrap_or_default();
    let events: Vec<EventLine> = text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    // Many scenarios begin by moving the leader to n1. Such a change is not a result.
    let is_planned = |term: u64| events.iter().any(|line| line.is_transfer() && line.event.term == term);
    let leaderships =
        servers.iter().flat_map(|server| &server.terms_led).filter(|term| !is_planned(**term)).count();
    let led =
        leadership.first_at_seconds.map(|first| 100.0 * leadership.led_seconds / (report.seconds - first));
    let terms = report.figures.as_ref().map(|figures| {
        figures.servers.values().filter_map(|server| server.terms.last().copied()).max().unwrap_or(0)
    });
    let fsync = servers.iter().filter_map(|server| server.fsync_p50_us).max();
    let figure = |name, clause, value| Figure { name, clause, value };
    vec![
        figure("violated", "there are violations: {}", Amount::Fact(violated.into())),
        figure("entries truncated", "uncommitted entries are truncated ({})", truncated(&events)),
        figure(
            "unplanned leader changes",
            "the number of unplanned leader changes is {}",
            Amount::Few(leaderships.saturating_sub(1) as u64),
        ),
        figure(
            "longest outage",
            "the longest outage is {}",
            load(time(clients.longest_without_ms.map(|ms| ms * 1e3))),
        ),
        figure("operations done", "clients finish {} operations", operations(clients.done)),
        figure("failed", "", operations(clients.failed)),
        figure("unknown", "", operations(clients.unknown)),
        figure("p99", "the p99 latency is {}", time(clients.p99_us.map(float))),
        figure("p50", "", time(clients.p50_us.map(float))),
        figure("last term", "", terms.map_or(Amount::Missing, Amount::Few)),
        figure("had a leader", "", led.map_or(Amount::Missing, Amount::Share)),
        figure("longest without a leader", "", Amount::Time(leadership.longest_without_seconds * 1e6)),
        figure("slowest fsync p50", "", time(fsync.map(float))),
        figure("responses", "", responses(dir)),
    ]
}

/// Describes how many uncommitted entries were truncated, and at which servers.
fn truncated(events: &[EventLine]) -> Amount {
    let describe = |line: &EventLine| match line.event.kind {
        EventKind::Truncated { count: Some(count), .. } => Some(format!("{count} at {}", line.event.server)),
        EventKind::Truncated { .. } => Some(format!("entries at {}", line.event.server)),
        _ => None,
    };
    let all: Vec<_> = events.iter().filter_map(describe).collect();
    Amount::Fact(if all.is_empty() { "none".into() } else { all.join(", ") })
}

/// Describes the clients' operations and their responses, if there are few.
fn responses(dir: &Path) -> Amount {
    let Ok((_, history)) = History::open(&dir.join("history.jsonl")) else { return Amount::Missing };
    let one = |own: &Operation| match own.outcome {
        Outcome::Done => format!("{own}: done"),
        Outcome::Unknown => format!("{}: unknown", own.to_string().trim_end_matches(" ?")),
        _ => own.to_string(),
    };
    match history.operations() {
        all @ [_, ..] if all.len() <= 6 => Amount::Fact(all.iter().map(one).collect::<Vec<_>>().join("; ")),
        _ => Amount::Missing,
    }
}

/// Returns the differences that matter, in at most three sentences. `places` are the two runs in words, such as
/// `with pre-vote=on`.
pub fn conclusion(runs: [&[Figure]; 2], places: [&str; 2]) -> Vec<String> {
    let (mut sentences, mut clauses, mut is_complete) = (Vec::new(), Vec::new(), true);
    let different = runs[0].iter().zip(runs[1]).filter(|(one, two)| one.value.differs(&two.value));
    for (one, two) in different {
        let clause = |own: &Figure| own.clause.replace("{}", &own.value.to_string());
        let is_named = !one.clause.is_empty() && ![&one.value, &two.value].contains(&&Amount::Missing);
        match (&one.value, one.value.is_nothing(), two.value.is_nothing()) {
            (Amount::Fact(_), false, true) if is_named => {
                sentences.push(format!("Only {}, {}.", places[0], clause(one)));
            }
            (Amount::Fact(_), true, false) if is_named => {
                sentences.push(format!("Only {}, {}.", places[1], clause(two)));
            }
            (Amount::Fact(_), ..) => is_complete = false,
            _ if is_named && clauses.len() < NAMED_MAX => {
                clauses.push(format!("{} instead of {}", clause(two), one.value));
            }
            _ => is_complete = false,
        }
    }
    if let Some((last, others)) = clauses.split_last() {
        let list =
            if others.is_empty() { last.clone() } else { format!("{}, and {last}", others.join(", ")) };
        sentences.push(format!("{}, {list}.", capitalized(places[1])));
    }
    sentences.push(match (sentences.is_empty(), is_complete) {
        (true, true) => "The runs are alike.".into(),
        (false, true) => "The rest is alike.".into(),
        (_, false) => "The table marks other differences.".into(),
    });
    sentences
}

/// Returns the text with a capital first letter.
pub fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or(String::new(), |first| first.to_uppercase().chain(letters).collect())
}
