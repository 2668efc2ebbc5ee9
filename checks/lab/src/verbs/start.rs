//! Everything that the commands with a cluster of their own have in common: `raftlab up`, `run`, `demo`, `random --on`.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use raftlab_cli::console::{Console, fit};
use raftlab_cli::rundir::{self, RunDir};
use raftlab_cli::{Common, WriteOut};
use raftlab_node::journal;
use raftlab_node::peers::server_name;
use raftlab_units::{Failure, exit};
use rayon::prelude::*;

use super::clean::size;
use super::cli::{On, RunOptions};
use super::supervise::{self, Plan};
use crate::cluster::Cluster;
use crate::cluster::recording::{JOURNALS, Samples, Settings};
use crate::play::end::Ended;
use crate::run::files::DELETED;
use crate::run::narrator::Where;
use crate::run::seed::{draw_seed, with_seed};
use crate::scenario::Scenario;

/// Total size of a run's journals in bytes above which they are compressed. A report has every event only if the journals
/// are small, so those stay as they are.
const JOURNAL_BYTES_MAX: u64 = 4_000_000;

/// Size in bytes above which the recordings of a successful run are deleted.
const RUN_BYTES_MAX: u64 = 20_000_000;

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
        self.on.launcher().why_unsupported(self.scenario.as_ref()?, &self.flags)
    }

    /// Checks that this machine has everything that the run needs.
    pub(super) fn check(&self) -> Result<(), Failure> {
        if let Some(message) = self.why_unsupported() {
            return Err(Failure { exit: exit::INCOMPLETE, message });
        }
        self.on.launcher().check_machine(self.scenario.as_ref(), &self.flags)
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
        let has_document = common.write_out == WriteOut::Json && self.scenario.is_some();
        let (ended, rerun) = self.run_to(options, common, Where::of(common))?;
        if has_document {
            let path = ended.report.with_file_name("scenario.json");
            console.print(&fs::read_to_string(&path).map_err(|error| Failure::at(&path, &error))?);
        } else {
            let (report, verdict) = (ended.report.display(), ended.line());
            console.print(&fit(&format!("report  {report}\nVERDICT {verdict}\nrerun   {rerun}\n")));
        }
        Ok(ended.exit)
    }

    /// Carries out the run from start to end. Returns the result, and the command that repeats the run.
    ///
    /// # Errors
    ///
    /// If the cluster does not start, or a file cannot be written.
    pub fn run_to(
        self,
        options: &RunOptions,
        common: &Common,
        to: Where,
    ) -> Result<(Ended, String), Failure> {
        self.check()?;
        let Start { on, command, name, initial_voters, mut flags, scenario, is_repeated } = self;
        let dir = directory_of(options, common, &name)?;
        // The scenarios were written for seed 1. Runs that cannot be repeated exactly get a random seed.
        let seed =
            common.seed.unwrap_or_else(|| if on.launcher().is_deterministic() { 1 } else { draw_seed() });
        let command = command + &typed(options);
        let rerun = with_seed(&command, seed);
        flags.extend(options.flags.iter().cloned());
        let greeting = if scenario.is_some() { where_it_is } else { first_steps };
        let shows_violation = scenario.as_ref().is_some_and(|scenario| !scenario.violations().is_empty());
        let is_recorded = !options.no_record;
        let samples = if options.is_scraped { Samples::Scrapes } else { Samples::All };
        let settings = Settings { command, seed, initial_voters, flags, is_recorded, samples, scenario };
        let plan = Plan { on, dir: dir.clone(), settings, greeting };
        let ended = if is_repeated { supervise::run_twice(plan, to) } else { supervise::run(plan, to) };
        compress_journals(&dir.join(JOURNALS));
        let is_good = ended.as_ref().is_ok_and(|ended| ended.exit == exit::OK);
        let is_kept = options.keep_data || !(is_good || options.is_scraped);
        tidy(&dir, is_kept);
        if !is_kept && !options.is_scraped && !shows_violation && size(&dir) > RUN_BYTES_MAX {
            // Ignore errors: the files then only take more disk space.
            let _ = delete_recordings(&dir);
        }
        Ok((ended?, rerun))
    }
}

/// Compresses the journals of a long run. Files of other systems stay as they are.
fn compress_journals(dir: &Path) {
    let files = fs::read_dir(dir).into_iter().flatten().flatten();
    let files = files.filter(|file| file.file_name().to_string_lossy().ends_with(journal::SUFFIX));
    let files: Vec<_> = files.filter_map(|file| Some((file.path(), file.metadata().ok()?.len()))).collect();
    if files.iter().map(|(_, bytes)| bytes).sum::<u64>() > JOURNAL_BYTES_MAX {
        // Ignore errors: the files then only take more disk space.
        files.par_iter().for_each(|(path, _)| _ = journal::compress(path));
    }
}

/// Deletes the journals of a run that was checked. While it is still too large, also deletes its other long recordings.
fn delete_recordings(run: &Path) -> io::Result<()> {
    let why = "the run took more than 20 MB, so its recordings were deleted after the check. Its report is index.html. \
               To keep them, start a run with --keep-data";
    fs::write(run.join(DELETED), why)?;
    for journal in fs::read_dir(run.join(JOURNALS)).into_iter().flatten() {
        fs::remove_file(journal?.path())?;
    }
    for name in ["history.jsonl", "samples.jsonl"] {
        if size(run) > RUN_BYTES_MAX {
            fs::remove_file(run.join(name))?;
        }
    }
    Ok(())
}

/// Deletes the data directories of the servers, or frees the space that their logs have only reserved.
fn tidy(run: &Path, is_kept: bool) {
    let entries = fs::read_dir(run).into_iter().flatten().flatten();
    let servers =
        entries.filter(|entry| entry.file_name().to_str().is_some_and(|name| server_name(name).is_ok()));
    for server in servers {
        // Ignore errors: the files then only take more disk space.
        let _ = if is_kept { free_zeros(&server.path()) } else { fs::remove_dir_all(server.path()) };
    }
}

/// Turns the zeros at the end of each file into a hole, which needs no space, and deletes spare segments. The logs
/// stay the same.
fn free_zeros(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| free_zeros(&entry?.path()));
    }
    if path.extension().is_some_and(|extension| extension == "tmp") {
        return fs::remove_file(path);
    }
    let bytes = fs::read(path)?;
    // etcd reserves 128 MB, which is too much to look at byte by byte.
    let zeros = [0; 4096];
    let end = bytes.chunks(zeros.len()).rposition(|block| block != &zeros[..block.len()]);
    let end = end.map_or(0, |last| (last + 1) * zeros.len());
    let file = File::options().write(true).open(path)?;
    file.set_len(end as u64)?;
    file.set_len(bytes.len() as u64)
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
    let has_run = |dir: &Path| dir.join("run.json").exists();
    let has_part =
        |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten().any(|entry| has_run(&entry.path()));
    if let Some(dir) = given
        && (has_run(dir) || has_part(dir))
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

fn where_it_is(cluster: &Cluster) -> String {
    let marks = "» line of the scenario · ✔ as expected · ✗ fault · + other change";
    format!("run     {}\nmarks   {marks}", cluster.run.dir().display())
}

fn first_steps(cluster: &Cluster) -> String {
    let run = &cluster.run;
    let endpoints: Vec<_> =
        run.servers().into_iter().map(|server| cluster.backend.describe(server).http.to_string()).collect();
    let page = endpoints.first().map_or("", String::as_str);
    format!(
        "run     {}\nlook    http://{page}/status\nclients {}\ntry     raftlab put greeting hello\n        \
         raftlab status\n        raftlab load 8 clients for 10s\n        raftlab kill leader\n        \
         raftlab start all\n        raftlab add {}\n        raftlab do --help\n\
         end     raftlab down, or Ctrl-C: then the run is checked",
        run.dir().display(),
        endpoints.join(","),
        run.next_name(),
    )
}
