//! `raftlab-others test`: tests a solution of MIT's Raft lab.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use raftlab_common::os::{self, quoted};
use raftlab_common::{Failure, duration_or_seconds};
use raftlab_mit_lab::{Checkout, Finding, Limit, Listener, Options, Results, Solution, report};
use raftlab_terminal::console::{Console, fit, rerun};
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::{Common, WriteOut};

use crate::INTERRUPTED;

pub const EXAMPLES: &str = "\
Examples:
  raftlab-others test ~/6.5840                       Run all tests for a minute
  raftlab-others test . --run TestFigure83C          One test with many seeds
  raftlab-others test . --run TestBackup3B --seed 7  Repeat one run exactly
  raftlab-others test . --run random --for 10m       Only inject random faults";

#[derive(Debug, Args)]
pub struct TestArgs {
    /// Your checkout of the lab's repository. No file in it is changed
    #[arg(value_name = "CHECKOUT")]
    checkout: PathBuf,
    /// Tests to run: `course` (MIT's tests), `scenarios` (scripted faults), `random` (random faults), a test's name or
    /// a part of it, a scenario's name, or a scenario file. With --seed, the selection runs once
    #[arg(long, value_name = "NAME")]
    run: Option<String>,
    /// Stop testing after this time. Failing runs are then minimized, unless you press Ctrl-C
    #[arg(long = "for", value_name = "TIME", default_value = "60s", value_parser = duration_or_seconds)]
    duration: Duration,
    /// Run everything with this many seeds, however long that takes
    #[arg(long, value_name = "N", conflicts_with = "duration", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Limit random faults to the kinds that MIT's own tester injects
    #[arg(long)]
    course_faults: bool,
    /// Path of the `go` program [default: go or go1.26.3, from the PATH]
    #[arg(long, value_name = "PATH", env = "RAFTLAB_GO")]
    go: Option<PathBuf>,
}

/// Builds a solution of the lab, runs it, and prints the report. Returns the exit code of the verdict.
pub fn test(args: &TestArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    os::require(&["Linux", "macOS"], "raftlab-others test")?;
    let checkout = Checkout::find(&args.checkout)?;
    console.note("building your solution; the first time, this takes half a minute");
    let solution = Solution::build(checkout, args.go.as_deref())?;

    let is_repetition = args.run.is_some() && common.seed.is_some();
    let options = Options {
        selection: args.run.clone(),
        first_seed: common.seed,
        limit: match args.seeds {
            Some(seeds) => Limit::Seeds(seeds),
            None if is_repetition => Limit::Seeds(1),
            None => Limit::Time(args.duration),
        },
        has_only_course_faults: args.course_faults,
        interrupted: &INTERRUPTED,
    };
    let printer = Printer {
        checkout: solution.checkout(),
        write_out: common.write_out,
        console,
    };
    let results = raftlab_mit_lab::search(&solution, &options, &printer)?;

    let mut text = String::new();
    if let Some(output) = report::output_of_only_run(&results).filter(|output| !output.is_empty()) {
        let file = create_dir(args, common)?.write("output.txt", &output)?;
        text = format!("{text}\noutput  {}\n", file.display());
    }
    if !results.findings.is_empty() {
        let dir = create_dir(args, common)?;
        for (number, finding) in (1..).zip(&results.findings) {
            text += &fit(&report::finding(finding));
            text += &save(finding, number, &dir, args)?;
        }
    }
    text += &fit(&report::ending(&results));

    if common.write_out == WriteOut::Json {
        text = format!("{:#}\n", report::json(&results));
    }
    console.print(&text);
    Ok(results.verdict().exit())
}

/// Shows a search while it runs.
struct Printer<'a> {
    checkout: &'a Checkout,
    write_out: WriteOut,
    console: &'a Console,
}

impl Listener for Printer<'_> {
    fn progress(&self, text: &str) {
        self.console.progress(|| text.to_string());
    }

    fn ended(&self, results: &Results) {
        if self.write_out != WriteOut::Json {
            self.console
                .print(&fit(&report::overview(self.checkout, results)));
        }
    }

    fn note(&self, text: &str) {
        self.console.note(text);
    }
}

/// Creates the directory for our files. By default, that is in `runs/`, which must not appear in the checkout.
fn create_dir(args: &TestArgs, common: &Common) -> Result<RunDir, Failure> {
    let is_in_checkout = std::env::current_dir()?.starts_with(args.checkout.canonicalize()?);
    let elsewhere = std::env::temp_dir().join(format!("raftlab-test-{}", std::process::id()));
    let out = common.dir.clone().or(is_in_checkout.then_some(elsewhere));
    RunDir::create(out.as_deref(), "test")
}

/// Writes the files of a finding. Returns the lines that name them, and the command that repeats the run.
fn save(finding: &Finding, number: u32, dir: &RunDir, args: &TestArgs) -> Result<String, Failure> {
    let write = |extension, text: &str| dir.write(&format!("failure-{number}.{extension}"), text);
    let output = write("txt", &report::output(finding))?;
    let mut lines = format!("\noutput  {}\n", output.display());

    if let Some(page) = report::page(finding) {
        lines = format!("{lines}page    {}\n", write("html", &page)?.display());
    }

    let mut command = format!(
        "raftlab-others test {}",
        quoted(&args.checkout.to_string_lossy())
    );
    if let Some(go) = &args.go {
        command = format!("{command} --go {}", quoted(&go.to_string_lossy()));
    }
    if let Some(scenario) = &finding.scenario {
        let scenario = write("scenario", &scenario.to_string())?;
        command = format!("{command} --run {}", quoted(&scenario.to_string_lossy()));
    } else {
        command = format!("{command} --run {} --seed {}", finding.name, finding.seed);
    }
    Ok(lines + &rerun(&command))
}
