//! The report of a run: what happened, which checks passed, and the verdict. It depends only on the record and the
//! journals, so two reports of one run are identical.
//!
//! | file | subject |
//! |---|---|
//! | `replay.rs` | replays the journals, and checks the clients' history |
//! | `observed.rs`, `observed/` | the same for another system, whose servers write no journals |
//! | `analysis.rs` | derived figures: memory, clients, leaders |
//! | `phases.rs` | the phases of a scenario, with the requests of the load in each |
//! | `conditions.rs` | which servers can work together at each moment, and which faults prevent it |
//! | `outages.rs`, `causes.rs` | the periods without a working leader, and the faults behind them |
//! | `failovers.rs`, `configurations.rs` | changes of leader, each with its cause; the configurations of the cluster |
//! | `followed.rs` | consequences of each fault, and results of the run |
//! | `verdict.rs`, `checks.rs`, `counters.rs` | the verdict, and the checks behind it |
//! | `by_hand.rs` | the checks and the closing summary of a run that a person has controlled or watched |
//! | `expected_failures.rs` | failures of servers, and the injected faults that explain them |
//! | `events.rs` | the list of events: faults, requests, and the steps of the servers |
//! | `page.rs`, `charts.rs` | the page, which shows that list |
//! | `live.rs`, `news.rs` | the same list piece by piece, while real servers are running, and its main events in a few words |
//! | `text.rs` | the report as text |

pub mod analysis;
mod by_hand;
pub mod causes;
mod charts;
mod checks;
mod conditions;
pub mod configurations;
mod counters;
mod events;
mod expected_failures;
pub mod failovers;
mod followed;
pub mod live;
mod news;
mod observed;
pub mod outages;
mod page;
pub mod phases;
pub mod replay;
pub mod text;
mod verdict;

use raftlab_judge::history::HistoryReport;
use raftlab_judge::journals::Options;
use serde_json::json;

pub use self::analysis::Analysis;
pub use self::replay::Replay;
pub use self::verdict::{Check, CheckResult, RunVerdict};
use crate::record::{Journals, Record};

/// Schema of `report.json`.
pub const SCHEMA: &str = "raftlab-run/2";

/// A judged run.
#[derive(Debug)]
pub struct Report {
    /// Record of the run.
    pub record: Record,
    /// Figures that follow from the record.
    pub analysis: Analysis,
    /// Result of checking the journals. `None` if the run has none.
    pub replay: Option<Replay>,
    /// Result of checking the clients' history. `None` if it was not checked.
    pub history: Option<HistoryReport>,
    /// The verdict, with the result of each check.
    pub verdict: RunVerdict,
}

impl Report {
    /// Judges a run: replays its journals, checks its history, and runs all checks on its record.
    pub fn new(record: Record, journals: &Journals) -> Report {
        let options = replay::options(&record);
        Report::with(record, journals, &options)
    }

    /// Does the same as [`Report::new`], with other [options](replay::options) for the replay.
    pub fn with(record: Record, journals: &Journals, options: &Options) -> Report {
        let replay = Replay::new(&record, journals, options);
        let history = replay::history(&record, replay.as_ref());
        Report::of(record, replay, Some(history))
    }

    /// Judges a run whose journals and history were checked before. If a result is missing, the run is `INCOMPLETE`.
    pub fn of(record: Record, replay: Option<Replay>, history: Option<HistoryReport>) -> Report {
        let analysis = Analysis::of(&record);
        let verdict = RunVerdict::of(&record, &analysis, replay.as_ref(), history.as_ref());
        Report {
            record,
            analysis,
            replay,
            history,
            verdict,
        }
    }

    /// Returns the report for programs: the text of `report.json`. Times are microseconds on the clock of the run.
    pub fn json(&self) -> String {
        let Report {
            record,
            analysis,
            verdict,
            ..
        } = self;
        let setup = &record.setup;

        let document = json!({
            "schema": SCHEMA,
            "version": env!("CARGO_PKG_VERSION"),
            "scenario": setup.scenario.as_ref().map(|scenario| &scenario.name),
            "on": setup.backend,
            "seed": setup.seed,
            "rerun": setup.rerun(),
            "verdict": verdict.verdict,
            "exit": verdict.verdict.exit(),
            "summary": verdict.summary(),
            "checks": verdict.checks,
            "expectations": record.expectations,
            "faults": record.fired,
            "start_us": record.start_us,
            "end_us": record.end_us,
            "outages": analysis.outages,
            "election_timeout_us": analysis.election_timeout_us,
            "servers": analysis.servers,
            "failovers": analysis.failovers,
            "clients": analysis.clients,
            "loads": record.loads,
            "phases": analysis.phases,
            "configurations": analysis.configurations,
            "measurements": record.measured.rows,
            "figures": self.replay.as_ref().map(|replay| &replay.figures),
        });
        format!("{document:#}\n")
    }
}
