//! `raftlab run`: runs one scenario or all of them, in the simulator or on processes.

use std::sync::atomic::Ordering;

use clap::{Args, CommandFactory};
use raftlab_cli::Common;
use raftlab_cli::console::{Console, fit, wrap_words};
use raftlab_live::directory::PAGE;
use raftlab_live::processes::{etcd, hashicorp};
use raftlab_live::supervise;
use raftlab_runner::{Setup, Verdict};
use raftlab_scenario::{Command, Scenario};
use raftlab_server::program::Flags;
use raftlab_units::suggest::unknown;
use raftlab_units::{Failure, exit};
use raftlab_viewer::overview::{self, Part};
use rayon::prelude::*;

use super::start::{self, BackendKind, RunOptions, Start};
use crate::scenario::library::{self, SCENARIOS};

/// Highest number of servers that `--set servers=N` accepts.
const SERVERS_MAX: u64 = 9;

/// Scenarios that measure latencies. No other scenario runs at the same time.
const MEASURING: [&str; 2] = ["failover", "reads"];

/// Arguments of `raftlab run`.
#[derive(Clone, Debug, Args)]
#[command(after_long_help = super::help::lines())]
pub struct RunArgs {
    /// File, name of a built-in scenario, or `all` of them; without it, they are listed
    scenario: Option<String>,
    #[command(flatten)]
    variant: Variant,
    /// With `all`: number of scenarios at the same time [default: one per processor; 4 with --on udp, 1 with --on etcd or hashicorp]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=16))]
    jobs: Option<u8>,
    #[command(flatten)]
    options: RunOptions,
}

/// Options that choose where a scenario runs, and with which settings.
#[derive(Clone, Debug, Default, Args)]
pub struct Variant {
    /// Where the servers run
    #[arg(long, value_enum, default_value_t, value_name = "WHERE")]
    pub on: BackendKind,
    /// Change the scenario: servers=5, etcd=PATH, or a flag of `raftlab server`, such as pre-vote=off
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<String>,
}

/// Runs a scenario or all built-in ones, or lists them.
pub fn run(args: &RunArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    match args.scenario.as_deref() {
        Some("all") => all(args, common, console),
        Some(name) => args
            .variant
            .named(name, common.seed)?
            .with(&args.options)
            .run(common, console),
        None => {
            for (name, _) in SCENARIOS {
                console.print(&fit(&format!(
                    "{}  {}\n",
                    padded(name),
                    library::find(name)?.title()
                )));
            }
            console.note("\nRun one: raftlab run truncated");
            Ok(exit::OK)
        }
    }
}

/// Runs all scenarios, and prints a line for each when it ends. The exit code is that of the worst verdict.
fn all(args: &RunArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let prepare = |(name, _): &(&'static str, _)| {
        Ok((
            *name,
            args.variant.named(name, common.seed)?.with(&args.options),
        ))
    };
    let starts = SCENARIOS
        .iter()
        .map(prepare)
        .collect::<Result<Vec<_>, Failure>>()?;
    let (parent, interrupted) = (
        start::directory(common, "run-all")?,
        supervise::interrupted()?,
    );
    let run = |(name, start): &(&str, Start)| {
        let padded = padded(name);
        let print = |mark, text: &str| {
            console.print(&format!(
                "{mark} {padded}  {}\n",
                wrap_words(text, padded.len() + 4)
            ));
        };
        if let Some(why) = start.why_unsupported() {
            print('·', &why);
            return None;
        }
        let dir = parent.join(name);
        let result = (!interrupted.load(Ordering::Relaxed)).then(|| start.run_in(&dir));
        let (verdict, summary) = match result {
            Some(Ok(report)) => {
                start.trim(&dir, &report);
                (report.verdict.verdict, report.verdict.summary())
            }
            Some(Err(failure)) => (Verdict::Error, failure.message),
            None => (Verdict::Incomplete, "not run: interrupted".into()),
        };
        let prefix = if verdict == Verdict::Verified {
            String::new()
        } else {
            format!("{verdict}: ")
        };
        print(
            if verdict.exit() == exit::OK {
                '✔'
            } else {
                '✗'
            },
            &(prefix + &summary),
        );
        let title = start.setup.scenario.as_ref().map_or("", Scenario::title);
        Some(Part::of_run(
            name,
            &format!("`{name}` {title}"),
            verdict,
            &summary,
        ))
    };
    // For rayon, 0 is a thread for each processor.
    let jobs = args.jobs.map(usize::from).or(args
        .variant
        .on
        .launcher()
        .map(raftlab_live::processes::Launcher::jobs));
    let pool = rayon::ThreadPoolBuilder::new()
        .num_threads(jobs.unwrap_or(0))
        .build();
    let pool = pool.map_err(|error| Failure::io(error.to_string()))?;
    let (alone, together): (Vec<_>, Vec<_>) = starts
        .into_iter()
        .partition(|(name, _)| MEASURING.contains(name));
    let mut parts: Vec<_> = pool.install(|| {
        together
            .par_iter()
            .with_max_len(1)
            .filter_map(run)
            .collect()
    });
    parts.extend(alone.iter().filter_map(run));
    let intro = "Each scenario breaks a cluster in one way. Open its story to see every step with its reason.";
    fs_err::write(
        parent.join(PAGE),
        overview::page("All scenarios", &[intro.into()], &parts),
    )?;
    console.print(&format!("page    {}\n", parent.join(PAGE).display()));
    Ok(parts
        .iter()
        .filter_map(|part| part.verdict)
        .fold(Verdict::Verified, Verdict::worse)
        .exit())
}

/// Returns a name with spaces up to the length of the longest name of a scenario.
fn padded(name: &str) -> String {
    format!(
        "{name:0$}",
        SCENARIOS
            .iter()
            .map(|(name, _)| name.len())
            .max()
            .unwrap_or(0)
    )
}

impl Variant {
    /// Prepares the run of a built-in scenario, or of a file.
    pub fn named(&self, name: &str, seed: Option<u64>) -> Result<Start, Failure> {
        let command = format!(
            "raftlab run {name}{}{}",
            self.on.option(),
            options("--set", &self.set)
        );
        self.start(library::find(name)?, command, seed)
    }

    /// Prepares the run of a scenario. `command` repeats it.
    pub fn start(
        &self,
        mut scenario: Scenario,
        command: String,
        seed: Option<u64>,
    ) -> Result<Start, Failure> {
        if let Some(Command::Up { servers, flags }) =
            scenario.steps.first_mut().map(|step| &mut step.command)
        {
            self.set
                .iter()
                .try_for_each(|setting| apply(setting, servers, flags))?;
        }
        Ok(Start::new(
            self.on,
            Setup {
                command,
                ..Setup::new(scenario)
            },
            seed,
        ))
    }
}

/// Returns an option once for each of its values, for a command line.
pub fn options(option: &str, values: &[String]) -> String {
    values
        .iter()
        .flat_map(|value| [" ", option, " ", value])
        .collect()
}

/// Applies a value of `--set` to the line `up` of a scenario.
fn apply(setting: &str, servers: &mut u64, flags: &mut Vec<String>) -> Result<(), Failure> {
    let no_value = || Failure::usage(format!("`--set {setting}` has no value: write KEY=VALUE"));
    let (key, value) = setting.split_once('=').ok_or_else(no_value)?;
    if key == "servers" {
        let number = value
            .parse()
            .ok()
            .filter(|number| (1..=SERVERS_MAX).contains(number));
        let invalid = || {
            Failure::usage(format!(
                "`{value}` is not a number of servers from 1 to {SERVERS_MAX}"
            ))
        };
        *servers = number.ok_or_else(invalid)?;
        return Ok(());
    }
    let (key, server) = (key.replace('_', "-"), Flags::command());
    let mut known: Vec<_> = server
        .get_arguments()
        .filter_map(clap::Arg::get_long)
        .collect();
    known.extend(
        ["servers", etcd::PROGRAM, hashicorp::PROGRAM].map(|flag| flag.trim_start_matches('-')),
    );
    if !known.contains(&key.as_str()) {
        return Err(Failure::usage(unknown("key of --set", &key, known)));
    }
    let value = match value {
        "on" => "true",
        "off" => "false",
        other => other,
    };
    flags.extend([format!("--{key}"), value.to_string()]);
    Ok(())
}
