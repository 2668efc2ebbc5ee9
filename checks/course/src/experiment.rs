//! Tasks that are experiments: the learner turns two knobs, and the simulator measures each setting.
//!
//! The first knob chooses a column of the charts, and the second one a row. In each row, the learner must find where a
//! behaviour begins, or show that it is absent even in the last column.

mod course;

use std::fmt::Write as _;

use raftlab_runner::Record;
use raftlab_runner::record::Samples;
use serde::{Deserialize, Serialize};

use crate::{Cancel, Refused, session};

/// The prediction that a row shows the behaviour in no column.
const NEVER: &str = "never";

/// A scenario with two knobs, and what is measured in it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Experiment {
    /// Description of the scenario.
    about: &'static str,
    hint: &'static str,
    columns: Knob,
    rows: Knob,
    /// For each row, the reason why the behaviour begins where it does, or never.
    reasons: &'static [&'static str],
    /// For each row, a sentence about the drawback of its setting.
    prices: &'static [&'static str],
    /// For each row, the number of columns in which the behaviour is ruled out by design.
    guaranteed: &'static [usize],
    /// True if a run opens in the view of the logs instead of the timeline.
    shows_logs: bool,
    /// Name of the behaviour, which a run shows if its first quantity reaches `threshold`.
    behaviour: &'static str,
    threshold: u64,
    #[serde(skip)]
    quantities: &'static [Quantity],
    /// Returns the scenario for the values of a column and a row.
    #[serde(skip)]
    script: fn(&str, &str) -> String,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
struct Knob {
    name: &'static str,
    /// Each position's label, and its value in the scenario.
    positions: &'static [(&'static str, &'static str)],
}

/// The title of a chart, and the function that measures its values.
type Quantity = (&'static str, fn(&Record) -> u64);

/// Positions of the two knobs, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setting {
    /// Position of the first knob.
    pub column: usize,
    /// Position of the second knob.
    pub row: usize,
}

/// A setting that has been measured.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    setting: Setting,
    scenario: String,
    /// A value for each quantity.
    values: Vec<u64>,
    /// The values with their titles, as sentences for the learner.
    summary: String,
}

/// The measurements of an experiment so far, with their findings and charts.
#[derive(Debug, Serialize)]
pub struct Results {
    /// The trials, row by row.
    pub trials: Vec<Trial>,
    /// For each row, a sentence about where the behaviour begins, if the trials show that.
    pub findings: Vec<Option<String>>,
    /// For each such row, the right prediction: the label of a column, or `never`.
    pub answers: Vec<Option<&'static str>>,
    /// The charts, as HTML.
    pub charts: String,
}

impl Experiment {
    /// Returns all settings, row by row.
    pub fn settings(&self) -> impl Iterator<Item = Setting> {
        let columns = 0..self.columns.positions.len();
        let rows = 0..self.rows.positions.len();
        rows.flat_map(move |row| columns.clone().map(move |column| Setting { column, row }))
    }

    /// Measures the settings `chosen`, except those that are `known` from an earlier call. Repeated and impossible
    /// settings are ignored, so a hostile list cannot take long.
    ///
    /// # Errors
    ///
    /// If the call is cancelled.
    pub fn run(
        &self,
        chosen: &[Setting],
        known: &[Trial],
        seed: u64,
        cancel: &Cancel,
    ) -> Result<Results, Refused> {
        let mut trials = Vec::new();
        for setting in self.settings().filter(|setting| chosen.contains(setting)) {
            trials.push(match trial_at(known, setting) {
                Some(trial) if trial.values.len() == self.quantities.len() => trial.clone(),
                _ => self.measure(setting, seed, cancel)?,
            });
        }

        let rows = 0..self.rows.positions.len();
        let answers: Vec<_> = rows.map(|row| self.answer(&trials, row)).collect();
        let findings = answers.iter().enumerate();
        Ok(Results {
            findings: findings
                .map(|(row, answer)| self.finding(row, (*answer)?))
                .collect(),
            answers,
            charts: self.charts(&trials),
            trials,
        })
    }

    /// Simulates the scenario for one setting (a column and a row), and measures each quantity in that run.
    fn measure(&self, setting: Setting, seed: u64, cancel: &Cancel) -> Result<Trial, Refused> {
        let (_label, column) = self.columns.positions[setting.column];
        let (_label, row) = self.rows.positions[setting.row];

        // The seed becomes the second line, because a scenario must begin with `up`.
        let scenario = (self.script)(column, row).replacen('\n', &format!("\nseed {seed}\n"), 1);

        let parsed = session::parse(&scenario)?;
        let run = session::simulate(&parsed, Samples::None, cancel, async |cluster| {
            cluster.shut_down().await
        })?;

        // A run that did not go as planned must not lead to a conclusion.
        if let Some(unmet) = run
            .record
            .expectations
            .iter()
            .find(|checked| !checked.holds)
        {
            return Err(Refused::bug(format!(
                "the experiment's expectation `{}` was not met",
                unmet.expect.what
            )));
        }

        let values: Vec<_> = self
            .quantities
            .iter()
            .map(|(_, value)| value(&run.record))
            .collect();
        let sentences: Vec<_> = self
            .quantities
            .iter()
            .zip(&values)
            .map(|((title, _), value)| format!("{title}: {value}."))
            .collect();
        Ok(Trial {
            setting,
            scenario,
            values,
            summary: sentences.join(" "),
        })
    }

    fn is_shown_by(&self, trial: &Trial) -> bool {
        trial.values[0] >= self.threshold
    }

    /// Returns the label of the first column of a row that shows the behaviour, or [`NEVER`]. Returns `None` unless every
    /// column up to that one has been measured.
    fn answer(&self, trials: &[Trial], row: usize) -> Option<&'static str> {
        for (column, (label, _)) in self.columns.positions.iter().enumerate() {
            if self.is_shown_by(trial_at(trials, Setting { column, row })?) {
                return Some(label);
            }
        }
        Some(NEVER)
    }

    /// Puts the answer for a row into words. A single run can be lucky, so they report only what was seen.
    fn finding(&self, row: usize, answer: &str) -> Option<String> {
        let (label, _) = self.rows.positions[row];
        let (last, _) = self.columns.positions.last()?;
        let behaviour = self.behaviour;
        Some(match answer {
            NEVER => format!("{label}: no {behaviour} seen up to {last}"),
            first => format!("{label}: {behaviour} first seen at {first}"),
        })
    }

    fn charts(&self, trials: &[Trial]) -> String {
        let quantities = 0..self.quantities.len();
        let charts: String = quantities.map(|index| self.chart(trials, index)).collect();
        format!(
            "<p>{} ★ marks {} ({} or more).</p>\n<div class=\"bars\">\n{charts}</div>\n",
            self.about, self.behaviour, self.threshold
        )
    }

    /// Returns the bar chart of one quantity. It is a table, so screen readers can read its numbers.
    fn chart(&self, trials: &[Trial], quantity: usize) -> String {
        let (title, _) = self.quantities[quantity];
        let values = trials.iter().map(|trial| trial.values[quantity]);
        let highest = values.fold(1, u64::max);

        let mut html = format!("<table style=\"--highest: {highest}\"><caption>{title}</caption>");
        for setting in self.settings() {
            if setting.column == 0 {
                let (label, _) = self.rows.positions[setting.row];
                let _ = write!(html, "\n<tr><th scope=\"row\">{label}");
            }
            let is_guaranteed = Some(&setting.column) < self.guaranteed.get(setting.row);
            let promise = if is_guaranteed {
                "<small>safe by design</small>"
            } else {
                ""
            };
            let Some(trial) = trial_at(trials, setting) else {
                html += "<td>";
                continue;
            };

            let value = trial.values[quantity];
            let is_marked = quantity == 0 && self.is_shown_by(trial);
            let mark = if is_marked { "<b>★</b>" } else { promise };
            let _ = write!(html, "<td style=\"--value: {value}\">{mark}{value}");
        }

        let _ = write!(html, "\n<tr><th>{}", self.columns.name);
        for (label, _) in self.columns.positions {
            let _ = write!(html, "<th scope=\"col\">{label}");
        }
        html + "\n</table>\n"
    }
}

fn trial_at(trials: &[Trial], setting: Setting) -> Option<&Trial> {
    trials.iter().find(|trial| trial.setting == setting)
}
