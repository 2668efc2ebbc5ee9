//! Flags that control a search.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use raftlab_checker::memory;
use raftlab_checker::search::{Engine, Plan};
use raftlab_explorer::{Cluster, Mode, Reductions};
use raftlab_units::Failure;

use super::{Choices, SWITCH, one_of};
use crate::commands::{invalid, read};

const ENGINES: Choices<Engine> = &[
    (
        "explorer",
        Engine::Explorer,
        "Breadth first, on all cores. Always finds the shortest counterexample",
    ),
    (
        "stateright-bfs",
        Engine::StaterightBfs,
        "Breadth first. Finds the shortest counterexample with one thread",
    ),
    ("stateright-dfs", Engine::StaterightDfs, "Depth first"),
    (
        "stateright-simulation",
        Engine::StaterightSimulation,
        "Random walks; prefer `check random`",
    ),
];

const REDUCTIONS: Choices<Reductions> = &[
    (
        "dead",
        Reductions::NONE,
        "Drop the messages that the core ignores from now on, as stateright's engines do",
    ),
    (
        "replies",
        Reductions::REPLIES,
        "Also send at once the replies that change no server",
    ),
    (
        "all",
        Reductions::ALL,
        "Also search one term after another, in worlds where that is sound",
    ),
    (
        "audited",
        Reductions {
            all_premises: true,
            ..Reductions::ALL
        },
        "As `all`, but check the premises of term order in every case, not in a sample",
    ),
];

/// Options of a search.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Search")]
pub struct SearchArgs {
    /// Search engine
    #[arg(long, value_parser = one_of(ENGINES), default_value = "explorer")]
    pub engine: Engine,
    /// Number of threads [default: all cores, or 1 for stateright's engines, which may miss the shortest counterexample
    /// with more]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub threads: Option<u16>,
    /// Reductions that visit fewer states; for none at all, use --unreduced [default: all; dead with --max-depth]
    #[arg(long, value_parser = one_of(REDUCTIONS), value_name = "WHICH", conflicts_with_all = ["unreduced"])]
    pub reduce: Option<Reductions>,
    /// Stop at this many steps from the initial state
    #[arg(long, value_name = "N")]
    pub max_depth: Option<u32>,
    /// Stop after this many distinct states
    #[arg(long, value_name = "N")]
    pub max_states: Option<u64>,
    /// Save the search in this directory, every five minutes and when a limit stops it
    #[arg(long, value_name = "DIR")]
    pub checkpoint: Option<PathBuf>,
    /// Continue the search that was saved in this directory
    #[arg(long, value_name = "DIR")]
    pub resume: Option<PathBuf>,
    /// Continue on disk, in this directory, when --max-memory is reached. Implies --fingerprints
    #[arg(long, value_name = "DIR", conflicts_with_all = ["exact", "hosts", "checkpoint", "resume"])]
    pub spill: Option<PathBuf>,
    /// Exit with 0 instead of 3 if the search is incomplete and finds no violation
    #[arg(long)]
    pub allow_incomplete: bool,
    /// Divide the search among several processes. FILE has one `host:port` per line. Start each process with the same
    /// check, bounds and file. Implies --fingerprints
    #[arg(
        long,
        value_name = "FILE",
        requires = "process",
        conflicts_with = "exact"
    )]
    pub hosts: Option<PathBuf>,
    /// Position of this process in the list of --hosts, counted from 0
    #[arg(long, value_name = "I", requires = "hosts")]
    pub process: Option<usize>,
    /// Options of every search.
    #[command(flatten)]
    pub common: EngineArgs,
}

/// Options of every search, in all commands.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Search")]
pub struct EngineArgs {
    /// Search only one of several states that differ only in the names of the servers [default: on; always off with
    /// more than six servers, and in unreduced worlds]
    #[arg(long, value_parser = one_of(SWITCH), value_name = "WHEN")]
    pub symmetry: Option<bool>,
    /// Compare whole states, or 108-bit fingerprints of them with symmetry reduction (default in the quick tier)
    #[arg(long, conflicts_with = "fingerprints")]
    pub exact: bool,
    /// Compare 64-bit fingerprints of states. Takes less memory, and prints the probability of a missed state (default
    /// in the deep and long tiers)
    #[arg(long)]
    pub fingerprints: bool,
    /// Seed of the fingerprints: searches with different seeds miss different states. Implies --fingerprints
    #[arg(long, value_name = "N", conflicts_with = "exact")]
    pub fingerprint_seed: Option<u64>,
    /// Stop after this time, such as 90s or 10m
    #[arg(long, value_name = "TIME", value_parser = raftlab_units::duration_or_seconds)]
    pub timeout: Option<Duration>,
    /// Memory limit, such as 8GiB. There the search stops, or continues on disk with --spill [default: three quarters
    /// of the free memory]
    #[arg(long, value_name = "SIZE", value_parser = raftlab_units::size)]
    pub max_memory: Option<u64>,
}

/// Returns the name of an engine on the command line and in reports.
pub fn engine_name(engine: Engine) -> &'static str {
    ENGINES
        .iter()
        .find(|(_, named, _)| *named == engine)
        .map_or("", |(name, ..)| name)
}

impl SearchArgs {
    /// Returns the plan for searching a number of worlds. `seed` is used by engines that search at random.
    pub fn plan(&self, seed: u64, worlds: usize) -> Result<Plan, Failure> {
        self.check_flags(worlds)?;
        let cluster = self
            .hosts
            .as_ref()
            .zip(self.process)
            .map(|(file, process)| cluster(file, process))
            .transpose()?;
        let fingerprints = cluster.is_some() || self.spill.is_some() || self.common.fingerprints;
        // Divide the default memory limit among the processes, because they may all run on one machine.
        let share = cluster
            .as_ref()
            .map_or(1, |cluster| cluster.hosts.len() as u64);
        let max_memory = self
            .common
            .max_memory
            .or(memory::sensible_limit().map(|bytes| bytes / share));
        let cores = std::thread::available_parallelism()
            .ok()
            .filter(|_| self.engine == Engine::Explorer);
        Ok(Plan {
            engine: self.engine,
            threads: self
                .threads
                .map_or(cores.map_or(1, usize::from), usize::from),
            // A step of a reduced search stands for several real ones.
            reductions: self
                .reduce
                .or(self.max_depth.map(|_| Reductions::default()))
                .unwrap_or(Reductions::ALL),
            max_depth: self.max_depth,
            max_states: self.max_states,
            checkpoint: self.checkpoint.clone(),
            resume: self.resume.clone(),
            spill: self.spill.clone(),
            cluster,
            seed,
            ..EngineArgs {
                fingerprints,
                max_memory,
                ..self.common
            }
            .plan()
        })
    }

    /// Fails if a flag needs the explorer, a single world or a directory, and that is not given. Ignoring the flag would
    /// make the result misleading.
    fn check_flags(&self, worlds: usize) -> Result<(), Failure> {
        let first = |flags: &[(&'static str, bool)]| {
            flags
                .iter()
                .find(|(_, is_given)| *is_given)
                .map(|(flag, _)| *flag)
        };
        let of_one_world = first(&[
            ("--checkpoint", self.checkpoint.is_some()),
            ("--resume", self.resume.is_some()),
            ("--hosts", self.hosts.is_some()),
        ]);
        let of_explorer = first(&[
            ("--symmetry", self.common.symmetry.is_some()),
            ("--reduce", self.reduce.is_some()),
            ("--exact", self.common.exact),
            ("--fingerprints", self.common.fingerprints),
            ("--fingerprint-seed", self.common.fingerprint_seed.is_some()),
            ("--max-depth", self.max_depth.is_some()),
            ("--spill", self.spill.is_some()),
        ]);
        if let Some(flag) = of_explorer
            .or(of_one_world)
            .filter(|_| self.engine != Engine::Explorer)
        {
            let engine = engine_name(self.engine);
            Err(Failure::usage(format!(
                "--engine {engine} does not support {flag}: remove one of them"
            )))
        } else if let Some(flag) = of_one_world.filter(|_| worlds > 1) {
            Err(Failure::usage(format!(
                "{flag} works with one world, but this run has {worlds}: choose one, as with --world 1"
            )))
        } else if let Some(dir) = self.resume.as_ref().filter(|dir| !dir.is_dir()) {
            let advice = "--resume needs a directory that --checkpoint has written";
            Err(Failure::io(format!(
                "{}: directory not found; {advice}",
                dir.display()
            )))
        } else {
            Ok(())
        }
    }
}

impl EngineArgs {
    /// Returns a plan for the explorer on one thread.
    pub fn plan(&self) -> Plan {
        let prints = Mode::Fingerprints {
            seed: self.fingerprint_seed.unwrap_or(0),
        };
        Plan {
            without_symmetry: self.symmetry == Some(false),
            mode: if self.fingerprints || self.fingerprint_seed.is_some() {
                prints
            } else {
                Mode::Exact
            },
            timeout: self.timeout,
            max_memory: self.max_memory.or_else(memory::sensible_limit),
            ..Plan::default()
        }
    }
}

/// Reads the addresses of the processes that share a search. Empty lines and everything after `#` are ignored.
fn cluster(file: &Path, process: usize) -> Result<Cluster, Failure> {
    if cfg!(not(feature = "distributed")) {
        return Err(Failure::usage(
            "--hosts is not part of this build: build it with `--features distributed`",
        ));
    }
    let (text, mut hosts) = (read(file)?, Vec::new());
    let lines = text.lines().map(|line| {
        line.split('#')
            .next()
            .unwrap_or_default()
            .trim()
            .to_string()
    });
    for (at, host) in (1..).zip(lines).filter(|(_, host)| !host.is_empty()) {
        let wrong = |why: &str| Failure::data(format!("{}:{at}: `{host}` {why}", file.display()));
        let (name, port) = host.rsplit_once(':').unwrap_or_default();
        if name.is_empty()
            || name.contains(char::is_whitespace)
            || !port.parse().is_ok_and(|port: u16| port > 0)
        {
            return Err(wrong("is not an address such as 10.0.0.1:7101"));
        } else if hosts.contains(&host) {
            return Err(wrong(
                "is listed twice, but each process needs its own address",
            ));
        }
        hosts.push(host);
    }
    match hosts.len().checked_sub(1) {
        None => Err(invalid(
            file,
            "no process is listed; write one address per line, such as 10.0.0.1:7101",
        )),
        Some(last) if process > last => Err(Failure::usage(format!(
            "--process {process}: {} lists the processes from 0 to {last}",
            file.display()
        ))),
        Some(_) => Ok(Cluster::new(process, hosts)),
    }
}
