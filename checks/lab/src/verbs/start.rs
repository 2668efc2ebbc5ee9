//! Everything that the commands with a cluster of their own have in common: `raftlab up`, `run`, `demo`, `random --on`.

use std::fs;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io::Write;
use std::path::{Path, PathBuf};

use raftlab_cli::console::{Console, fit, known_width, wrap_paragraphs, wrap_words};
use raftlab_cli::rundir::{self, RunDir};
use raftlab_cli::{Common, WriteOut};
use raftlab_live::control::Ended;
use raftlab_live::{directory, supervise};
use raftlab_runner::cluster::Cluster;
use raftlab_runner::record::Samples;
use raftlab_runner::recording::Listener;
use raftlab_runner::report::text::Section;
use raftlab_runner::transcript::{INDENT, Line, Narrator};
use raftlab_runner::{Report, Setup, Verdict, simulate};
use raftlab_scenario::Scenario;
use raftlab_units::untrusted::printable;
use raftlab_units::{Failure, exit};

use super::clean::size;
use super::cli::{On, RunOptions};

/// Size in bytes above which the recordings of a successful run are deleted.
const RUN_BYTES_MAX: u64 = 20_000_000;

/// Destination of the transcript of a run, while it is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// Standard output: the transcript is the result of the command.
    Stdout,
    /// Standard error: standard output is used for a document.
    Stderr,
    /// Nothing is printed.
    Nowhere,
}

impl Output {
    /// Returns the destination that the flags select.
    fn of(common: &Common) -> Output {
        match (common.quiet, common.write_out == WriteOut::Json) {
            (true, _) => Output::Nowhere,
            (false, true) => Output::Stderr,
            (false, false) => Output::Stdout,
        }
    }

    fn print(self, text: &str) {
        let text = if known_width().is_some() { fit(&printable(text)) } else { printable(text) };
        // A closed pipe must not stop the run.
        let _ = match self {
            Output::Stdout => writeln!(std::io::stdout().lock(), "{text}"),
            Output::Stderr => writeln!(std::io::stderr().lock(), "{text}"),
            Output::Nowhere => Ok(()),
        };
    }

    /// Returns a listener that prints the transcript.
    fn listener(self) -> Listener {
        let mut narrator = Narrator::default();
        Box::new(move |entry| {
            for line in narrator.tell(entry) {
                let text = if known_width().is_some() { wrap_words(&line.text, INDENT) } else { line.text };
                self.print(&Line { text, ..line }.to_string());
            }
        })
    }
}

/// Returns a random seed that is short enough to type.
pub fn draw_seed() -> u64 {
    RandomState::new().build_hasher().finish() >> 32
}

/// A run that a command has prepared, but not yet started.
#[derive(Clone, Debug)]
pub struct Start {
    /// Environment of the servers.
    pub on: On,
    /// Command that repeats the run, without the seed and the options that all runs share.
    pub command: String,
    /// Name of the run. It becomes part of the directory's name.
    pub name: String,
    /// Initial number of servers.
    pub initial_voters: u64,
    /// Additional flags for each server.
    pub flags: Vec<String>,
    /// Scenario that the run follows. `None` if the cluster runs until `raftlab down`.
    pub scenario: Option<Scenario>,
    /// Whether the run is repeated to make sure that the result is the same.
    pub is_repeated: bool,
}

impl Start {
    /// Returns the run of a scenario.
    ///
    /// # Errors
    ///
    /// If the scenario does not start with `up`.
    pub fn scenario(on: On, command: String, scenario: Scenario) -> Result<Start, Failure> {
        let (initial_voters, flags) = scenario.founding();
        let name = scenario.name.clone();
        Ok(Start { on, command, name, initial_voters, flags, scenario: Some(scenario), is_repeated: false })
    }

    /// Returns why the servers cannot run the scenario, such as a fault that cannot be injected. `None` if they can.
    pub fn why_unsupported(&self) -> Option<String> {
        self.on.launcher()?.why_unsupported(self.scenario.as_ref()?, &self.flags)
    }

    /// Checks that this machine has everything that the run needs.
    pub(super) fn check(&self) -> Result<(), Failure> {
        if let Some(message) = self.why_unsupported() {
            return Err(Failure { exit: exit::INCOMPLETE, message });
        }
        self.on
            .launcher()
            .map_or(Ok(()), |launcher| launcher.check_machine(self.scenario.as_ref(), &self.flags))
    }

    /// Carries out the run from start to end, and prints the result.
    ///
    /// # Errors
    ///
    /// If the cluster does not start, or a file cannot be written.
    pub fn run(self, options: &RunOptions, common: &Common, console: &Console) -> Result<u8, Failure> {
        if let Some(why) = self.why_unsupported() {
            let exit = exit::INCOMPLETE;
            console.print(&fit(&format!("VERDICT INCOMPLETE  {why}   exit {exit}\n")));
            return Ok(exit);
        }
        let output = Output::of(common);
        let (ended, report) = self.run_to(options, common, output)?;
        let failed = report
            .verdict
            .checks
            .iter()
            .filter(|result| !result.is_good())
            .map(|result| format!("  {result}"));
        report.section(Section::Measurements).into_iter().chain(failed).for_each(|line| output.print(&line));
        if common.write_out == WriteOut::Json {
            console.print(&report.json());
        } else {
            let (page, verdict, rerun) = (ended.report.display(), ended.line(), report.record.setup.rerun());
            console.print(&fit(&format!("report  {page}\nVERDICT {verdict}\nrerun   {rerun}\n")));
        }
        Ok(ended.exit)
    }

    /// Carries out the run from start to end. Returns its result in short, and its report.
    ///
    /// # Errors
    ///
    /// If the cluster does not start, or a file cannot be written.
    pub fn run_to(
        self,
        options: &RunOptions,
        common: &Common,
        output: Output,
    ) -> Result<(Ended, Report), Failure> {
        self.check()?;
        let Start { on, command, name, initial_voters, mut flags, scenario, is_repeated } = self;
        let dir = directory_of(options, common, &name)?;
        // The scenarios were written for seed 1. Runs that cannot be repeated exactly get a random seed.
        let seed = common.seed.unwrap_or_else(|| if on == On::Sim { 1 } else { draw_seed() });
        flags.extend(options.flags.iter().cloned());
        let (command, is_recorded) = (command + &typed(options), !options.no_record);
        let samples = if options.is_scraped { Samples::Scrapes } else { Samples::All };
        let setup =
            Setup { command, seed, flags, is_recorded, samples, scenario, ..Setup::by_hand(initial_voters) };
        if let Some(Scenario { about, .. }) = &setup.scenario {
            let about = if about.is_empty() { String::new() } else { wrap_paragraphs(about, 0) + "\n\n" };
            let marks = "» line of the scenario · ✔ as expected · ✗ fault · + other change";
            output.print(&format!("{about}run     {}\nmarks   {marks}", dir.display()));
        }
        let greet = |cluster: &Cluster| {
            if cluster.run.setup.scenario.is_none() {
                output.print(&first_steps(cluster, &dir));
            }
        };
        let report = match on.launcher() {
            Some(launcher) => supervise::run(launcher, &dir, setup, output.listener(), &greet),
            None => supervise::simulate(&dir, setup, output.listener()),
        };
        let is_verified = report.as_ref().is_ok_and(|report| report.verdict.verdict == Verdict::Verified);
        let is_good = report.as_ref().is_ok_and(|report| report.verdict.verdict.exit() == exit::OK);
        directory::tidy(&dir, options.keep_data || !(is_good || options.is_scraped));
        let report = report?;
        if is_repeated && simulate(report.record.setup.clone())?.record != report.record {
            return Err(Failure::internal(format!(
                "two runs of seed {seed} differ: the first is in {}",
                dir.display()
            )));
        }
        if is_verified && !options.keep_data && !options.is_scraped && size(&dir) > RUN_BYTES_MAX {
            directory::trim(&dir, &report.record)?;
        }
        Ok((Ended::new(Ok(&report), &dir), report))
    }
}

fn directory_of(options: &RunOptions, common: &Common, name: &str) -> Result<PathBuf, Failure> {
    match options.dir.as_deref().or(common.out.as_deref()) {
        Some(given) if options.is_part => {
            let run = RunDir::create(Some(given), name)?;
            fs::canonicalize(run.path()).map_err(|error| Failure::at(run.path(), &error))
        }
        given => directory(given, name),
    }
}

/// Creates the directory of a run, and lets `runs/latest` point to it. Returns an absolute path.
///
/// # Errors
///
/// If the directory contains a run already, or cannot be created.
pub fn directory(given: Option<&Path>, name: &str) -> Result<PathBuf, Failure> {
    let has_part = |dir: &Path| {
        fs::read_dir(dir).into_iter().flatten().flatten().any(|entry| directory::is_run(&entry.path()))
    };
    if let Some(dir) = given
        && (directory::is_run(dir) || has_part(dir))
    {
        let message = format!("{} already contains a run: choose another directory", dir.display());
        return Err(Failure::data(message));
    }
    let run = RunDir::create(given, name)?;
    let dir = fs::canonicalize(run.path()).map_err(|error| Failure::at(run.path(), &error))?;
    if given.is_some() {
        rundir::link_latest(&dir);
    }
    Ok(dir)
}

/// Returns these options for a command line, each after a space.
fn typed(options: &RunOptions) -> String {
    let record = if options.no_record { " --no-record" } else { "" };
    let separator = if options.flags.is_empty() { "" } else { " --" };
    let flags: String = options.flags.iter().flat_map(|flag| [" ", flag]).collect();
    format!("{record}{separator}{flags}")
}

fn first_steps(cluster: &Cluster, dir: &Path) -> String {
    let run = &cluster.run;
    let endpoints: Vec<_> = run.record().servers.values().flatten().map(ToString::to_string).collect();
    let page = endpoints.first().map_or("", String::as_str);
    format!(
        "run     {}\nlook    http://{page}/status\nclients {}\ntry     raftlab put greeting hello\n        \
         raftlab status\n        raftlab load 8 clients for 10s\n        raftlab kill leader\n        \
         raftlab start all\n        raftlab add {}\n        raftlab do --help\n\
         end     raftlab down, or Ctrl-C: then the run is checked",
        dir.display(),
        endpoints.join(","),
        run.next_name(),
    )
}
