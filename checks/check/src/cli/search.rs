//! Flags that control a search.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use raftlab_checker::memory;
use raftlab_checker::search::{Engine, Plan};
use raftlab_explorer::Mode;
use raftlab_units::Failure;

use super::{ClusterArgs, bytes, flag, one_of};

/// On or off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Switch {
    /// On.
    On,
    /// Off.
    Off,
}

const ENGINES: &[(&str, Engine, &str)] = &[
    ("explorer", Engine::Explorer, "Breadth first, on all cores. Always finds the shortest counterexample"),
    (
        "stateright-bfs",
        Engine::StaterightBfs,
        "Breadth first. Finds the shortest counterexample with one thread",
    ),
    ("stateright-dfs", Engine::StaterightDfs, "Depth first"),
    ("stateright-simulation", Engine::StaterightSimulation, "Random walks; prefer `check random`"),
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
    /// Processes that share the search.
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Options of every search.
    #[command(flatten)]
    pub common: EngineArgs,
}

/// Options of every search, in all commands.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Search")]
pub struct EngineArgs {
    /// Search only one of several states that differ only in the names of the servers [default: on; always off with
    /// more than six servers]
    #[arg(long, value_enum, value_name = "WHEN")]
    pub symmetry: Option<Switch>,
    /// Compare whole states, or 108-bit fingerprints of them with symmetry reduction (default)
    #[arg(long, conflicts_with = "fingerprints")]
    pub exact: bool,
    /// Compare 64-bit fingerprints of states. Takes less memory, and prints the probability of a missed state
    #[arg(long)]
    pub fingerprints: bool,
    /// Seed of the fingerprints: searches with different seeds miss different states
    #[arg(long, value_name = "N", requires = "fingerprints")]
    pub fingerprint_seed: Option<u64>,
    /// Stop after this time, such as 90s or 10m
    #[arg(long, value_name = "TIME", value_parser = raftlab_units::duration_or_seconds)]
    pub timeout: Option<Duration>,
    /// Memory limit, such as 8GiB. There the search stops, or continues on disk with --spill [default: three quarters
    /// of the free memory]
    #[arg(long, value_name = "SIZE", value_parser = bytes)]
    pub max_memory: Option<u64>,
}

impl SearchArgs {
    /// Returns the plan of this search. `seed` is used by engines that search at random.
    ///
    /// # Errors
    ///
    /// Fails if the engine does not support a flag. Ignoring the flag would make the result misleading.
    pub fn plan(&self, seed: u64) -> Result<Plan, Failure> {
        if let Some(flag) = self.unsupported() {
            return Err(Failure::usage(format!(
                "--engine {} does not support {flag}: remove one of them",
                self.engine.name()
            )));
        }
        let cluster = self.cluster.cluster()?;
        let fingerprints = cluster.is_some() || self.spill.is_some() || self.common.fingerprints;
        // Divide the default memory limit among the processes, because they may all run on one machine.
        let share = cluster.as_ref().map_or(1, |cluster| cluster.hosts.len() as u64);
        let common = EngineArgs {
            fingerprints,
            max_memory: self
                .common
                .max_memory
                .or_else(|| memory::sensible_limit().map(|bytes| bytes / share)),
            ..self.common.clone()
        };
        let cores = || std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let by_default = || if self.engine == Engine::Explorer { cores() } else { 1 };
        Ok(Plan {
            engine: self.engine,
            threads: self.threads.map_or_else(by_default, usize::from),
            max_depth: self.max_depth,
            max_states: self.max_states,
            checkpoint: self.checkpoint.clone(),
            resume: self.resume.clone(),
            spill: self.spill.clone(),
            cluster,
            seed,
            ..common.plan()
        })
    }

    /// Returns the first given flag that only the explorer supports, if another engine is selected.
    fn unsupported(&self) -> Option<&'static str> {
        let given = [
            ("--symmetry", self.common.symmetry.is_some()),
            ("--exact", self.common.exact),
            ("--fingerprints", self.common.fingerprints),
            ("--max-depth", self.max_depth.is_some()),
            ("--checkpoint", self.checkpoint.is_some()),
            ("--resume", self.resume.is_some()),
            ("--spill", self.spill.is_some()),
            ("--hosts", self.cluster.hosts.is_some()),
        ];
        let is_unsupported = self.engine != Engine::Explorer;
        given.iter().find(|(_, is_given)| *is_given && is_unsupported).map(|(flag, _)| *flag)
    }

    /// Returns the given flags that can affect the result, as they are typed, each after a space.
    pub fn flags(&self) -> String {
        let engine = Some(self.engine.name()).filter(|_| self.engine != Engine::default());
        let directory = |given: &Option<PathBuf>| given.as_ref().map(|dir| dir.display().to_string());
        let allow = if self.allow_incomplete { " --allow-incomplete" } else { "" };
        [
            flag("engine", engine),
            flag("threads", self.threads),
            self.common.flags(),
            flag("max-depth", self.max_depth),
            flag("max-states", self.max_states),
            flag("checkpoint", directory(&self.checkpoint)),
            flag("resume", directory(&self.resume)),
            flag("spill", directory(&self.spill)),
            self.cluster.flags(),
        ]
        .concat()
            + allow
    }
}

impl EngineArgs {
    /// Returns a plan for the explorer on one thread.
    pub fn plan(&self) -> Plan {
        let prints = Mode::Fingerprints { seed: self.fingerprint_seed.unwrap_or(0) };
        Plan {
            symmetry: self.symmetry != Some(Switch::Off),
            mode: if self.fingerprints { prints } else { Mode::Exact },
            timeout: self.timeout,
            max_memory: self.max_memory.or_else(memory::sensible_limit),
            ..Plan::default()
        }
    }

    /// Returns the given flags that can affect the result, as they are typed, each after a space.
    pub fn flags(&self) -> String {
        let symmetry = self.symmetry.map(|symmetry| if symmetry == Switch::On { "on" } else { "off" });
        let prints = if self.fingerprints { " --fingerprints" } else { "" };
        let mode = if self.exact { " --exact" } else { prints };
        [
            flag("symmetry", symmetry),
            mode.to_string(),
            flag("fingerprint-seed", self.fingerprint_seed),
            flag("timeout", self.timeout.map(|time| format!("{}s", time.as_secs()))),
            flag("max-memory", self.max_memory),
        ]
        .concat()
    }
}
