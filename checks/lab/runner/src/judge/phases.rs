//! The phases of a scenario, and what the clients of its load have experienced in each.

use raftlab_common::format::{duration, float, grouped};
use raftlab_replica::telemetry::syncs::percentile;
use raftlab_scenario::Command;
use serde::Serialize;

use crate::monitoring::roles::Leadership;
use crate::monitoring::{Span, seconds};
use crate::record::Record;
use crate::table::{NONE, Table};

/// Columns to drop if the table is too wide, the least important first.
const DISPENSABLE: [&str; 4] = ["latency\np50", "not\ndone", "done", "seconds"];

/// A part of a run that the scenario has named.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Phase {
    /// Name.
    pub name: String,
    /// Start and end.
    pub span: Span,
    /// Length of the phase without gaps in the observation, in microseconds.
    pub observed_us: u64,
    /// Number of leaders that were elected in the phase. A leader that is elected again counts, too.
    pub leader_changes: u64,
    /// The requests that ended in the phase.
    pub requests: Requests,
}

/// The requests of loads that ended in some interval.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Requests {
    /// Number of those that succeeded.
    pub done: u64,
    /// Number of those that failed, or whose outcome is unknown.
    pub not_done: u64,
    /// Median latency of those that succeeded, in microseconds.
    pub p50_us: Option<u64>,
    /// 99th percentile of that latency, in microseconds.
    pub p99_us: Option<u64>,
}

impl Requests {
    /// Counts the requests that ended after the start of `span`, and not after its end.
    pub fn of(record: &Record, span: Span) -> Requests {
        let mut latencies_us = Vec::new();
        let mut not_done = 0;
        for operation in &record.history {
            let Some(end_us) = operation.end_us.or(operation.gave_up_us) else {
                continue;
            };
            let is_of_load = !record.request_names.contains_key(&operation.client);
            let ends_within = span.from_us < end_us && end_us <= span.until_us;
            if !is_of_load || !ends_within || record.is_held_up(operation) {
                continue;
            }

            if operation.is_done() {
                latencies_us.push(end_us.saturating_sub(operation.start_us));
            } else {
                not_done += 1;
            }
        }

        latencies_us.sort_unstable();
        let latency =
            |percent| (!latencies_us.is_empty()).then(|| percentile(&latencies_us, percent));
        Requests {
            done: latencies_us.len() as u64,
            not_done,
            p50_us: latency(50),
            p99_us: latency(99),
        }
    }
}

/// Returns the phases that a run has reached. There are none if its history was deleted.
pub fn phases(record: &Record, leaderships: &[Leadership]) -> Vec<Phase> {
    if record.is_trimmed() {
        return Vec::new();
    }
    let steps: Vec<_> = record.setup.commands().zip(&record.steps).collect();

    let mut phases = Vec::new();
    for (position, (command, step)) in steps.iter().enumerate() {
        let Command::Phase(name) = command else {
            continue;
        };
        let mut later_steps = steps[position + 1..].iter();
        let end = later_steps
            .find(|(command, _)| matches!(command, Command::Phase(_) | Command::StopLoad));
        let until_us = end.map_or(record.stopping_us(), |(_, step)| step.from_us);
        let span = Span::new(step.from_us, until_us);

        let elections = leaderships.iter().map(|led| led.span.from_us);
        let leader_changes = elections.filter(|at_us| span.from_us < *at_us && *at_us <= until_us);
        phases.push(Phase {
            name: name.clone(),
            span,
            observed_us: span
                .without(&record.gaps)
                .iter()
                .map(|part| part.us())
                .sum(),
            leader_changes: leader_changes.count() as u64,
            requests: Requests::of(record, span),
        });
    }
    phases
}

/// Returns the lines of a table with a row for each phase. If it is wider than `width`, it has fewer columns.
pub fn table(phases: &[Phase], width: usize) -> Vec<String> {
    let column = |cell: fn(&Phase) -> String| phases.iter().map(cell);
    let names = (1..)
        .zip(phases)
        .map(|(number, phase)| format!("{number} {}", phase.name));
    let rate = |phase: &Phase| match phase.observed_us {
        0 => NONE.into(),
        length_us => format!("{:.1}", float(phase.requests.done) / seconds(length_us)),
    };

    let mut table = Table::default();
    table.words("phase", names);
    table.figures(
        "seconds",
        column(|phase| format!("{:.1}", seconds(phase.observed_us))),
    );
    table.figures(
        "leader\nchanges",
        column(|phase| phase.leader_changes.to_string()),
    );
    table.figures("done", column(|phase| grouped(phase.requests.done)));
    table.figures("done\nper s", column(rate));
    table.figures(
        "not\ndone",
        column(|phase| grouped(phase.requests.not_done)),
    );
    table.figures(
        "latency\np50",
        column(|phase| latency(phase.requests.p50_us)),
    );
    table.figures(
        "latency\np99",
        column(|phase| latency(phase.requests.p99_us)),
    );

    table.fit(width, &DISPENSABLE);
    table.lines()
}

fn latency(us: Option<u64>) -> String {
    us.map_or(NONE.into(), duration)
}
