//! The context of every command: its options, the console, and the way from a request to its results.

use std::path::Path;

use parking_lot::Mutex;
use raftlab_common::{Failure, Verdict, os};
use raftlab_terminal::console::Console;
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::REPORT;
use raftlab_terminal::{Common, WriteOut};
use serde_json::Value;

use super::interrupts::Interrupts;
use crate::plan::Plan;
use crate::render::main_table::MainTable;
use crate::render::text;
use crate::report::main_properties::MainRow;
use crate::report::progress;
use crate::report::trial::{Attempt, TrialReport};
use crate::request::{Environment, Request};
use crate::run::{Event, Results, run};

/// Options, console and seed that all commands share.
pub(super) struct Context {
    pub common: Common,
    pub console: Console,
    /// Seed from the command line, or a random one.
    pub seed: u64,
    /// Source of the signal that Ctrl-C and `--for` give.
    pub interrupts: Interrupts,
}

impl Context {
    /// Returns the plan of a request on this machine, and starts the clock of `--for`.
    pub fn plan(&self, request: &Request) -> Result<Plan, Failure> {
        let plan = Plan::new(request, &Environment::read(request)?)?;

        // `--for` limits the whole command, whereas the timeout of a method limits only one search.
        if let Some(time) = request.time {
            self.interrupts.cancel_after(time);
        }
        Ok(plan)
    }

    /// Runs a plan, and shows its progress.
    pub fn run<'p>(&self, plan: &'p Plan) -> Result<Results<'p>, Failure> {
        self.run_showing(plan, true)
    }

    /// Carries out a plan, but prints no rows for the main properties.
    pub fn run_without_rows<'p>(&self, plan: &'p Plan) -> Result<Results<'p>, Failure> {
        self.run_showing(plan, false)
    }

    fn run_showing<'p>(&self, plan: &'p Plan, has_rows: bool) -> Result<Results<'p>, Failure> {
        let console = &self.console;
        let has_details = self.shows_details_of_trial(plan);
        let rows = Mutex::new(MainTable::default());
        run(plan, self.interrupts.obey(), &|event| match event {
            Event::Working(done, activity) => {
                console.progress(|| progress::line(activity, done, plan));
            }
            Event::Main(result) if has_rows => {
                // The lock keeps the rows in their order.
                let mut rows = rows.lock();
                self.print(WriteOut::Table, &rows.add(MainRow::of(result), console));
            }
            Event::WithoutRule(trial, result) if has_details => {
                console.print(&text::attempt(&Attempt::of(trial, result), console));
            }
            Event::Tried(result) if !has_details && self.common.write_out != WriteOut::Json => {
                console.print(&text::trial_line(&TrialReport::of(plan, result), console));
            }
            Event::Main(_) | Event::WithoutRule(..) | Event::Tried(_) => {}
        })
    }

    /// Returns whether the trial of a rule gets a drawing of its counterexample. Several rules get one line each.
    pub fn shows_details_of_trial(&self, plan: &Plan) -> bool {
        plan.jobs.len() == 1 && self.common.write_out == WriteOut::Table
    }

    /// Prints text if the output has this format.
    pub fn print(&self, format: WriteOut, text: &str) {
        if self.common.write_out == format {
            self.console.print(text);
        }
    }

    /// Adds verdict and exit code to a report, saves it, and prints it if JSON is asked for. Returns the exit code.
    pub fn finish(&self, dir: &RunDir, mut report: Value, verdict: Verdict) -> Result<u8, Failure> {
        report["verdict"] = verdict.to_string().into();
        report["exit"] = verdict.exit().into();
        self.save(dir, &report)?;
        Ok(verdict.exit())
    }

    /// Saves a report, and prints it if JSON is asked for.
    pub fn save(&self, dir: &RunDir, report: &Value) -> Result<(), Failure> {
        let json = format!("{report:#}\n");
        dir.write(REPORT, &json)?;
        self.print(WriteOut::Json, &json);
        Ok(())
    }
}

/// Fails if writing the file `output` would replace the command's own `input`.
pub(super) fn keep_input(input: &Path, output: &Path, remedy: &str) -> Result<(), Failure> {
    if os::is_same_file(input, output) {
        let input = input.display();
        return Err(Failure::usage(format!(
            "this would replace {input}, which the command reads: {remedy}"
        )));
    }
    Ok(())
}

/// Writes a file, and names it in a failure.
pub(super) fn write(path: &Path, text: &str) -> Result<(), Failure> {
    std::fs::write(path, text).map_err(|error| Failure::at(path, &error))
}
