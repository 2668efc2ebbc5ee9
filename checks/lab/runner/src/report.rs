//! The report of a run: what happened, which checks passed, and the verdict. It depends only on the record and the
//! journals, so two reports of one run are identical.
//!
//! | file | subject |
//! |---|---|
//! | `closing.rs`, `repetition.rs` | the summary of a run that a person has controlled, and a scenario that repeats it |
//! | `events.rs` | the list of events: faults, requests, and the steps of the servers |
//! | `page.rs`, `charts.rs` | the page, which shows that list |
//! | `live.rs`, `news.rs` | the same list piece by piece, while real servers are running, and its main events in a few words |
//! | `text.rs` | the report as text |

mod charts;
mod closing;
mod events;
pub mod live;
mod news;
mod page;
mod repetition;
pub mod text;

use raftlab_judge::clients::HistoryReport;
use raftlab_judge::journals::Options;
use serde_json::json;

use crate::judge::{Analysis, Replay, RunVerdict, replay};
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
            "election_timeout_us": record.timing(record.start_us).election_us,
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
