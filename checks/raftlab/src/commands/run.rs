//! `raftlab run`: runs one scenario or all of them, in the simulator or on processes.

use std::fmt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::Args;
use raftlab_common::os::quoted;
use raftlab_common::{Failure, exit};
use raftlab_runner::spec::WITHOUT;
use raftlab_runner::{Setup, Verdict};
use raftlab_scenario::{Command, Scenario};
use raftlab_terminal::console::{Console, fit, wrap_words};
use raftlab_terminal::{Common, written};
use raftlab_viewer::overview::{self, Part};
use rayon::prelude::*;

use super::settings::Settings;
use super::start::{self, BackendKind, RunOptions, Start};
use crate::live::directory::PAGE;
use crate::live::processes::Launcher;
use crate::live::supervise;
use crate::scenario::library::{self, SCENARIOS};
use crate::scenario::of_trace;

/// Scenarios that measure latencies. No other scenario runs at the same time.
const MEASURING: [&str; 2] = ["failover", "reads"];

/// Arguments of `raftlab run`.
#[derive(Clone, Debug, Args)]
#[command(after_long_help = super::help::lines())]
pub struct RunArgs {
    /// A scenario file, a trace of `check`, the name of a built-in scenario, or `all` to run every built-in one. Leave it out to list them
    pub(super) scenario: Option<String>,
    #[command(flatten)]
    variant: Variant,
    /// With `all`, the number of scenarios to run at the same time [default: one per processor in the simulator, 4 on
    /// udp, 1 on etcd and hashicorp]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=16), hide_short_help = true)]
    jobs: Option<u8>,
    #[command(flatten)]
    options: RunOptions,
}

/// Options that choose where a scenario runs, and with which settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct Variant {
    /// Where the servers run
    #[arg(long, value_enum, default_value_t, value_name = "WHERE")]
    pub on: BackendKind,
    /// Changes to the scenario's cluster.
    #[command(flatten)]
    pub settings: Settings,
    /// Disable a rule of Raft in the servers, to see what fails without it. `check list rules` lists the rules. With
    /// `none`, a trace is played on the correct core
    #[arg(long, value_name = "RULE")]
    pub without: Option<String>,
}

/// Runs a scenario or all built-in ones, or lists them.
pub fn run(args: &RunArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    match args.scenario.as_deref() {
        Some("all") => all(args, common, console),
        _ if args.jobs.is_some() => Err(Failure::usage(
            "--jobs has an effect only in `raftlab run all`: remove it",
        )),
        Some(name) => {
            let start = args.variant.named(name, common.seed)?;
            start.with(&args.options).run(common, console)
        }
        None if args.variant != Variant::default() || args.options != RunOptions::default() => {
            Err(Failure::usage(
                "these options need a scenario: name one, or remove them to list the scenarios",
            ))
        }
        None => {
            for (name, _) in SCENARIOS {
                let scenario = library::find(name)?;
                console.print(&fit(&format!("{}  {}\n", padded(name), scenario.title())));
            }
            console.note("\nRun one: raftlab run truncated");
            Ok(exit::OK)
        }
    }
}

/// Runs all scenarios, and prints a line for each when it ends. The exit code is that of the worst verdict.
fn all(args: &RunArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    // Prepare all runs first, so that a mistake in the arguments is reported before a directory is created.
    let mut together = Vec::new();
    let mut alone = Vec::new();
    for (name, _) in SCENARIOS.iter().copied() {
        let start = args.variant.named(name, common.seed)?.with(&args.options);
        if MEASURING.contains(&name) {
            alone.push((name, start));
        } else {
            together.push((name, start));
        }
    }
    let parent = start::directory(common, "run-all")?;
    let interrupted = supervise::interrupted();

    let default_jobs = args.variant.on.launcher().map(Launcher::jobs);
    let jobs = args.jobs.map(usize::from).or(default_jobs);
    // For rayon, 0 means a thread for each processor.
    let pool = rayon::ThreadPoolBuilder::new()
        .num_threads(jobs.unwrap_or(0))
        .build()
        .map_err(|error| Failure::io(error.to_string()))?;

    let run =
        |(name, start): &(&str, Start)| run_one_of_all(name, start, &parent, interrupted, console);
    // `with_max_len(1)` makes each scenario a job of its own, which any idle thread can take.
    let mut parts: Vec<_> = pool.install(|| {
        together
            .par_iter()
            .with_max_len(1)
            .filter_map(run)
            .collect()
    });

    // Scenarios that measure latencies run last and one at a time, so that other runs do not distort the results.
    parts.extend(alone.iter().filter_map(run));

    let intro = "Each scenario breaks a cluster in one way. Open its story to see every step with its reason.";
    let overview = overview::page("All scenarios", &[intro.into()], &parts);
    let page = written::write(&parent, PAGE, &overview)?;
    console.print(&format!("page    {}\n", page.display()));

    let verdicts = parts.iter().filter_map(|part| part.verdict);
    let worst = verdicts.reduce(Verdict::worse);
    Ok(worst.unwrap_or(Verdict::Incomplete).exit())
}

/// Runs one scenario of `run all` in a directory below `parent`, and prints its line. Returns its part of the page, or
/// `None` if the servers do not support the scenario.
fn run_one_of_all(
    name: &str,
    start: &Start,
    parent: &Path,
    interrupted: &AtomicBool,
    console: &Console,
) -> Option<Part> {
    let padded = padded(name);
    let print = |mark, text: &str| {
        // The text starts after the mark, a space, the name and two more spaces.
        let text = wrap_words(text, padded.len() + 4);
        console.print(&format!("{mark} {padded}  {text}\n"));
    };
    if let Some(why) = start.why_unsupported() {
        print('·', &why);
        return None;
    }

    // An interruption or an error becomes this scenario's verdict, so that every scenario still gets its line.
    let (verdict, summary) = if interrupted.load(Ordering::Relaxed) {
        (Verdict::Incomplete, "not run: interrupted".into())
    } else {
        match start.run_in(parent, name) {
            Ok(report) => (report.verdict.verdict, report.verdict.summary()),
            Err(failure) => (Verdict::Error, failure.message),
        }
    };

    // A violation that the scenario expects passes too, but its line names the verdict, as that of a failure does.
    let mark = if verdict.exit() == exit::OK {
        '✔'
    } else {
        '✗'
    };
    if verdict == Verdict::Passed {
        print(mark, &summary);
    } else {
        print(mark, &format!("{verdict}: {summary}"));
    }

    let title = start.setup.scenario.as_ref().map_or("", Scenario::title);
    let heading = format!("`{name}` {title}");
    Some(Part::of_run(name, &heading, verdict, &summary))
}

/// Pads a name with spaces to the length of the longest name of a scenario.
fn padded(name: &str) -> String {
    let lengths = SCENARIOS.iter().map(|(name, _)| name.len());
    let width = lengths.max().unwrap_or(0);
    format!("{name:width$}")
}

impl Variant {
    /// Prepares the run of a built-in scenario, of a scenario's file, or of a trace.
    pub fn named(&self, name: &str, seed: Option<u64>) -> Result<Start, Failure> {
        let command = format!("raftlab run {}{self}", quoted(name));
        if name.ends_with(of_trace::EXTENSION) {
            return self.of_trace(name, command, seed);
        }
        let start = self.start(library::find(name)?, command, seed)?;
        if library::built_in(name).is_none() && start.why_unsupported().is_none() {
            self.check_flags(name, &start)?;
        }
        Ok(start)
    }

    /// Prepares the run of the trace in a `file`.
    fn of_trace(&self, file: &str, command: String, seed: Option<u64>) -> Result<Start, Failure> {
        if !self.on.has_our_core() || self.settings != Settings::default() {
            return Err(Failure::usage(
                "a trace sets its own servers and their flags: give it only --on sim or --on udp, and --without",
            ));
        }
        let setup = Setup {
            command,
            ..Setup::new(of_trace::read(file, self.without.as_deref())?)
        };
        Ok(Start::new(self.on, setup, seed).saving_scenario())
    }

    /// Fails at the first line of a scenario's `file` whose flags the servers would refuse.
    fn check_flags(&self, file: &str, start: &Start) -> Result<(), Failure> {
        let mut flags = Vec::new();
        for statement in start
            .setup
            .scenario
            .iter()
            .flat_map(|scenario| &scenario.statements)
        {
            let (Command::Up { flags: more, .. } | Command::Restart { flags: more }) =
                &statement.command
            else {
                continue;
            };
            flags.extend_from_slice(more);
            if let Err(failure) = self.on.check(None, &flags) {
                // The first line has also got the flags of the command line, which may be to blame.
                self.on.check(None, &self.flags())?;
                return Err(Failure::data(format!(
                    "{file}:{}: {failure}",
                    statement.line
                )));
            }
        }
        Ok(())
    }

    /// Returns the flags that this variant adds for each server.
    fn flags(&self) -> Vec<String> {
        let without = self
            .without
            .iter()
            .flat_map(|rule| [WITHOUT.to_string(), rule.clone()]);
        self.settings.flags().into_iter().chain(without).collect()
    }

    /// Prepares the run of a scenario with this variant's settings. `command` is the command line that repeats the run.
    pub fn start(
        &self,
        mut scenario: Scenario,
        command: String,
        seed: Option<u64>,
    ) -> Result<Start, Failure> {
        self.on.check_system()?;
        if self.without.is_some() && !self.on.has_our_core() {
            return Err(Failure::usage(format!(
                "only raftlab's own servers can run without a rule: leave out --on {}, or --without",
                self.on
            )));
        }

        if let Some(first) = scenario.statements.first_mut()
            && let Command::Up { servers, flags } = &mut first.command
        {
            *servers = self.settings.servers.unwrap_or(*servers);
            if self.without.is_some() && flags.iter().any(|flag| flag == WITHOUT) {
                return Err(Failure::usage(
                    "the scenario already disables a rule, and a run can disable only one: leave out --without",
                ));
            }
            flags.extend(self.flags());
        }

        let setup = Setup {
            command,
            ..Setup::new(scenario)
        };
        Ok(Start::new(self.on, setup, seed))
    }
}

impl fmt::Display for Variant {
    /// Formats the options as a part of a command line, with a space before each.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.on.option(), self.settings)?;
        match &self.without {
            Some(rule) => write!(f, " {WITHOUT} {rule}"),
            None => Ok(()),
        }
    }
}
