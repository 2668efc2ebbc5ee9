//! Starts a run on any backend, and prints it as it happens. All commands with a cluster of their own share this.

use std::io::{Write, stdout};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use raftlab_common::{Failure, os};
use raftlab_core::ReadMode;
use raftlab_runner::record::Entry;
use raftlab_runner::recording::Listener;
use raftlab_runner::spec;
use raftlab_runner::transcript::{INDENT, Narrator};
use raftlab_runner::{Report, Setup, Verdict};
use raftlab_scenario::Scenario;
use raftlab_terminal::console::{
    Console, fit, for_terminal, known_width, rerun, text_width, wrap_paragraphs, wrap_words,
};
use raftlab_terminal::rundir::{self, RunDir};
use raftlab_terminal::{Common, WriteOut, written};

use crate::live::directory::{self, PAGE};
use crate::live::processes::etcd::{Etcd, flags};
use crate::live::processes::{Launcher, Live, hashicorp::Hashicorp, udp::Udp};
use crate::live::supervise::{self, Drive};
use crate::live::tidy;

/// Size in bytes above which the recordings of a passed run are deleted.
const RUN_BYTES_MAX: u64 = 20_000_000;

/// Environment of the servers: the simulator, or processes on this machine, raftlab's own or those of another system.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, ValueEnum, strum::Display,
)]
#[strum(serialize_all = "lowercase")]
pub enum BackendKind {
    /// In the simulator, in virtual time
    #[default]
    Sim,
    /// As processes on this machine that talk over UDP
    Udp,
    /// As etcd processes on this machine
    Etcd,
    /// As processes on this machine that use hashicorp/raft, the library of Consul
    Hashicorp,
}

/// Options that `up`, `run` and `random` share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct RunOptions {
    /// Do not record the servers' inputs in journals. This saves disk space, but the run cannot be replayed and checked
    #[arg(long, hide_short_help = true)]
    pub no_record: bool,
    /// Keep the servers' data, even if nothing went wrong
    ///
    /// This also keeps recordings of the servers' inputs that are larger than 20 MB.
    #[arg(long)]
    pub keep_data: bool,
}

/// A run that a command has prepared, but not yet started.
#[derive(Clone, Debug)]
pub struct Start {
    /// Environment of the servers.
    pub on: BackendKind,
    /// Settings of the run.
    pub setup: Setup,
    keeps_data: bool,
    /// True if the scenario was generated, and so is saved in the directory of the run.
    saves_scenario: bool,
}

impl BackendKind {
    /// Returns the launcher of the processes. `None` for the simulator.
    pub fn launcher(self) -> Option<&'static dyn Launcher> {
        match self {
            BackendKind::Sim => None,
            BackendKind::Udp => Some(&Live::<Udp>(PhantomData)),
            BackendKind::Etcd => Some(&Live::<Etcd>(PhantomData)),
            BackendKind::Hashicorp => Some(&Live::<Hashicorp>(PhantomData)),
        }
    }

    /// Returns whether these servers run raftlab's own core.
    pub(super) fn has_our_core(self) -> bool {
        matches!(self, BackendKind::Sim | BackendKind::Udp)
    }

    /// Checks that these servers can be run on this operating system.
    pub(super) fn check_system(self) -> Result<(), Failure> {
        match self {
            BackendKind::Sim | BackendKind::Udp => Ok(()),
            // Their faults need `strace` and the proc file system.
            BackendKind::Etcd | BackendKind::Hashicorp => {
                os::require(&["Linux"], &format!("--on {self}"))
            }
        }
    }

    /// Checks that this machine can run a `scenario` on these servers, and that they accept these `flags`.
    pub(super) fn check(
        self,
        scenario: Option<&Scenario>,
        flags: &[String],
    ) -> Result<(), Failure> {
        if let Some(launcher) = self.launcher() {
            return launcher.check_machine(scenario, flags);
        }
        let (_, flags) = spec::without(flags)?;
        spec::settings(&flags).map(drop)
    }

    /// Returns the option `--on` for a command line, after a space. Empty for the simulator, which is the default.
    pub fn option(self) -> String {
        if self == BackendKind::Sim {
            String::new()
        } else {
            format!(" --on {self}")
        }
    }
}

impl Start {
    /// Prepares a run. Without a seed here or in the scenario, the simulator uses the one for which the scenario was written,
    /// and processes get a random one.
    pub fn new(on: BackendKind, setup: Setup, seed: Option<u64>) -> Start {
        let seed = seed.or_else(|| setup.scenario.as_ref()?.seed());
        let seed = seed.unwrap_or_else(|| {
            if on == BackendKind::Sim {
                setup.seed
            } else {
                super::random_seed()
            }
        });
        Start {
            on,
            setup: Setup { seed, ..setup },
            keeps_data: false,
            saves_scenario: false,
        }
    }

    /// Lets the run save its scenario.
    #[must_use]
    pub fn saving_scenario(self) -> Start {
        Start {
            saves_scenario: true,
            ..self
        }
    }

    /// Applies the options of the command line.
    #[must_use]
    pub fn with(mut self, options: &RunOptions) -> Start {
        let setup = &mut self.setup;
        if options.no_record {
            setup.is_recorded = false;
            setup.command += " --no-record";
        }
        Start {
            keeps_data: options.keep_data,
            ..self
        }
    }

    /// Returns why the servers cannot run the scenario, such as a fault that cannot be injected. `None` if they can.
    pub fn why_unsupported(&self) -> Option<String> {
        let launcher = self.on.launcher()?;
        let scenario = self.setup.scenario.as_ref()?;

        let mut flags = self.setup.flags.clone();
        for command in self.setup.commands() {
            if let raftlab_scenario::Command::Restart { flags: more } = command {
                flags.extend_from_slice(more);
            }
        }
        launcher.why_unsupported(scenario, &flags)
    }

    /// Checks that this machine has everything that the run needs, or that the simulator knows all its flags.
    pub(super) fn check(&self) -> Result<(), Failure> {
        if let Some(message) = self.why_unsupported() {
            return Err(Failure {
                exit: Verdict::Incomplete.exit(),
                message,
            });
        }

        self.on
            .check(self.setup.scenario.as_ref(), &self.setup.flags)
    }

    /// Describes the extensions of the paper's Raft that are enabled at the start of the run. With these extensions,
    /// servers behave differently from what the paper alone predicts.
    ///
    /// For example: "Figure 2, extended by a no-op in each term, pre-vote". Figure 2 is the paper's summary of Raft.
    fn extensions(&self) -> Result<String, Failure> {
        if !self.on.has_our_core() {
            return Ok(format!(
                "the paper's, with the extensions of {}, which depend on its version",
                self.on
            ));
        }

        // Parse only the flags that choose extensions. The parser supplies the defaults of the flags that are absent.
        let relevant = [
            "--pre-vote",
            "--check-quorum",
            "--disregard-votes",
            "--read-mode",
        ];
        let feature_flags: Vec<_> = flags::pairs(&self.setup.flags)
            .into_iter()
            .filter(|(flag, _)| relevant.contains(flag))
            .map(|(flag, value)| format!("{flag}={value}"))
            .collect();
        let features = spec::settings(&feature_flags)?.spec.features;

        let extensions = [
            ("a no-op in each term", true),
            ("pre-vote", features.pre_vote),
            ("check-quorum", features.check_quorum),
            ("disregard-votes", features.disregard_votes),
            ("ReadIndex", features.reads == ReadMode::Index),
            ("leases", features.lease().is_some()),
        ];
        let enabled: Vec<_> = extensions
            .iter()
            .filter(|(_, is_on)| *is_on)
            .map(|(name, _)| *name)
            .collect();
        let extended = format!("Figure 2, extended by {}", enabled.join(", "));

        // `--without` disables one of Raft's rules, to show what breaks.
        let disabled_rule = flags::last_value(&self.setup.flags, spec::WITHOUT);
        Ok(match disabled_rule {
            Some(rule) => format!("{extended}, but WITHOUT the rule {rule}"),
            None => extended,
        })
    }

    /// Carries out the run, and prints its transcript, which has a line for each thing that happens, and its verdict.
    /// Returns the exit code.
    pub(crate) fn run(self, common: &Common, console: &Console) -> Result<u8, Failure> {
        // An unsupported scenario gets a verdict. Test for it first, because `self.check()` would return an error.
        if let Some(why) = self.why_unsupported() {
            return Ok(print_verdict(Verdict::Incomplete, &why, console));
        }
        self.check()?;

        let scenario = self.setup.scenario.as_ref();
        let dir = directory(common, scenario.map_or("run", |scenario| &scenario.name))?;

        // `--quiet` hides the details, and JSON output moves them to stderr. The result goes to `console` instead.
        let print_detail = printer(common);
        let marks = "» line of the scenario · ✔ as expected · ✗ fault · + other change";
        let about = scenario.map_or("", |scenario| &scenario.about);
        // Below the title of a generated scenario are remarks that belong beside its verdict.
        let parts = about.split_once('\n').filter(|_| self.saves_scenario);
        let (about, remarks) = parts.unwrap_or((about, ""));
        let about = wrap_paragraphs(about, 0);
        let heading = format!(
            "{about}\n\nrun     {}\nraft    {}\nmarks   {marks}",
            dir.display(),
            self.extensions()?
        );
        print_detail(fit(&heading).trim_start());
        if let Some(scenario) = scenario.filter(|_| self.saves_scenario) {
            let name = format!("{}.scenario", scenario.name);
            let saved = written::write(&dir, &name, &scenario.to_string())?;
            print_detail(&format!("saved   {}", saved.display()));
        }

        let report =
            self.carry_out(&dir, transcript_printer(print_detail), supervise::playing())?;

        if common.write_out == WriteOut::Json {
            console.print(&report.json());
            return Ok(report.verdict.verdict.exit());
        }

        // After the transcript, print the results of the clients' load, the other measurements, the checks that did
        // not pass, and then the verdict.
        for line in report.load(text_width()) {
            print_detail(&line);
        }
        if let Some(outage) = report.analysis.longest_past_outage(&report.record) {
            let sentence = outage.describe(&report.record);
            if !report.verdict.headline.contains(&sentence) {
                print_detail(&fit(&format!("{sentence}.")));
            }
        }
        for line in report.record.measured.table(text_width()) {
            print_detail(&line);
        }
        for check in &report.verdict.checks {
            if !check.is_good() {
                print_detail(&fit(&format!("  {check}")));
            }
        }
        for remark in remarks.lines() {
            console.print(&format!("{}\n", wrap_words(remark, 0)));
        }
        console.print(&format!("report  {}\n", dir.join(PAGE).display()));
        let exit = print_verdict(report.verdict.verdict, &report.verdict.summary(), console);
        console.print(&rerun(&self.setup.rerun()));
        Ok(exit)
    }

    /// Carries out the run without output, as a part of a larger command. Its files go to a new directory with this
    /// `name`, in the `parent` directory of that command.
    pub(super) fn run_in(&self, parent: &Path, name: &str) -> Result<Report, Failure> {
        self.check()?;
        let dir = parent.join(name);
        fs_err::create_dir(&dir)?;
        written::add(parent, &[name.into()])?;
        self.carry_out(&dir, Box::new(|_| {}), supervise::playing())
    }

    /// Carries out the run in `dir`, and tidies the directory afterwards. `listener` gets each entry of the record as
    /// it happens. On real processes, `drive` gets the cluster as soon as it is working.
    pub(super) fn carry_out(
        &self,
        dir: &Path,
        listener: Listener,
        drive: Drive<'_>,
    ) -> Result<Report, Failure> {
        let result = match self.on.launcher() {
            None => supervise::simulate(dir, self.setup.clone(), listener),
            Some(launcher) => supervise::run(launcher, dir, self.setup.clone(), listener, drive),
        };

        // The servers' data is evidence if anything went wrong.
        let went_well = result.as_ref().is_ok_and(is_good);
        tidy::save_space(dir, self.keeps_data || !went_well);
        if let Ok(report) = &result {
            self.trim(dir, report);
        }
        // An error is ignored, because its only consequence is that `raftlab clean` keeps the run.
        let _ = tidy::list_files(dir);
        result
    }

    /// Deletes the long recordings of a run that has passed and is large.
    fn trim(&self, dir: &Path, report: &Report) {
        if !self.keeps_data
            && report.verdict.verdict == Verdict::Passed
            && directory::size(dir) > RUN_BYTES_MAX
        {
            // An error is ignored, because its only consequence is that the files take more disk space.
            let _ = tidy::trim(dir, &report.record);
        }
    }
}

/// Returns whether a run went as its scenario says.
pub fn is_good(report: &Report) -> bool {
    report.verdict.verdict.exit() == raftlab_common::exit::OK
}

/// Prints a verdict with its explanation, and returns its exit code.
pub(crate) fn print_verdict(verdict: Verdict, explanation: &str, console: &Console) -> u8 {
    console.print(&fit(&format!(
        "VERDICT {}\n",
        verdict.line(explanation, verdict.exit())
    )));
    verdict.exit()
}

/// Returns a listener that prints the transcript of a run as it happens.
pub(super) fn transcript_printer(print: fn(&str)) -> Listener {
    let mut narrator = Narrator::default();
    Box::new(move |entry: &Entry| {
        for mut line in narrator.tell(entry) {
            // In a pipe, each fact stays on one line.
            if known_width().is_some() {
                line.text = wrap_words(&line.text, INDENT);
            }
            print(&line.to_string());
        }
    })
}

/// Returns the function that prints a line of a run in progress. With JSON, stdout is for the report alone.
pub(super) fn printer(common: &Common) -> fn(&str) {
    match common.write_out {
        _ if common.quiet => |_| {},
        WriteOut::Json => |text| eprintln!("{}", for_terminal(text)),
        // `println!` would panic if stdout is a closed pipe, and end the program while its servers are running.
        _ => |text| {
            let line = format!("{text}\n");
            let _ = stdout().write_all(for_terminal(&line).as_bytes());
        },
    }
}

/// Creates the directory of a command, and lets `runs/latest` point to it. Returns an absolute path.
///
/// # Errors
///
/// If the directory is not empty, or cannot be created.
pub fn directory(common: &Common, name: &str) -> Result<PathBuf, Failure> {
    let given = common.dir.as_deref();
    if let Some(dir) = given {
        // A run deletes files in its directory, so all of them must be its own. The path may lead through directories
        // that do not exist yet.
        fs_err::create_dir_all(dir)?;
        if fs_err::read_dir(dir)?.next().is_some() {
            return Err(Failure::data(format!(
                "{} is not empty: a run needs a directory of its own, so choose a new one",
                dir.display()
            )));
        }
    }

    let dir = dunce::canonicalize(RunDir::create(given, name, &[])?.path())?;
    if given.is_some() {
        rundir::link_latest(&dir);
    }
    Ok(dir)
}
