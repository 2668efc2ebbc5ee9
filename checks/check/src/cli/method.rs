//! Flags that choose the method of a search, and its limits.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Arg, Args};
use raftlab_common::os::memory;
use raftlab_common::{Failure, text};
use raftlab_engine::{Cluster, Mode, Reductions};
use raftlab_suites::search::{Engine, Plan};

use super::{Choices, CommandLine, SWITCH, one_of};
use crate::commands::invalid;

const ENGINES: Choices<Engine> = &[
    (
        "raftlab",
        Engine::Raftlab,
        "Breadth first, on all cores. The result says whether its counterexample is the shortest",
    ),
    (
        "stateright-bfs",
        Engine::StaterightBfs,
        "Breadth first. On several threads, its counterexample may be longer",
    ),
    ("stateright-dfs", Engine::StaterightDfs, "Depth first"),
    (
        "stateright-simulation",
        Engine::StaterightSimulation,
        "Random walks in one world; --random finds far more",
    ),
];

const REDUCTIONS: Choices<Reductions> = &[
    (
        "dead",
        Reductions::NONE,
        "Drop the messages that their receiver would ignore from now on. Stateright's engines do this too",
    ),
    (
        "replies",
        Reductions::REPLIES,
        "As `dead`, and also send a reply at once if that changes no server's state",
    ),
    (
        "all",
        Reductions::ALL,
        "As `replies`, and also search one term after another, where the bounds make that sound",
    ),
    (
        "audited",
        Reductions {
            all_premises: true,
            ..Reductions::ALL
        },
        "As `all`, but check the assumptions of the term-by-term search on every skipped step, not only on a sample",
    ),
];

/// Options that only our own engine supports.
const OWN_ENGINE_ONLY: [&str; 12] = [
    "symmetry",
    "reduce",
    "exact",
    "fingerprints",
    "fingerprint-seed",
    "max-depth",
    "spill",
    "checkpoint",
    "checkpoint-every",
    "resume",
    "hosts",
    "process",
];

/// Options that belong to the search of a single world.
const SINGLE_SEARCH_ONLY: [&str; 3] = ["checkpoint", "resume", "hosts"];

/// Options of the guided random search.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Method")]
pub struct RandomArgs {
    /// Search many random worlds, instead of all states of one
    ///
    /// The search draws its own worlds, with the bounds that you give, and goes on from situations that it has rarely seen. It can
    /// find a violation, but never verify a world. It does a fixed amount of work, about a minute on two cores, or runs as long as
    /// --for says. The same --seed (0 by default) gives the same result with any number of threads.
    #[arg(long)]
    pub random: bool,
    /// Work of --random, or of the search for the damage, in percent of the default
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u32).range(1..), hide_short_help = true)]
    pub budget: Option<u32>,
}

/// The method of a search.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Method")]
pub struct MethodArgs {
    /// Stop after this time, such as 90s
    #[arg(long = "for", value_name = "TIME", value_parser = raftlab_common::duration_or_seconds)]
    pub timeout: Option<Duration>,
    /// Number of threads [default: all cores, or 1 for stateright's engines, which may miss the shortest counterexample on several threads]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024), hide_short_help = true)]
    pub threads: Option<u16>,
    /// Options of an exhaustive search.
    #[command(flatten)]
    pub exhaustive: ExhaustiveArgs,
}

/// Options that the guided random search does not have.
#[derive(Clone, Debug, Default, Args)]
pub struct ExhaustiveArgs {
    /// Use no reduction at all, not even symmetry. The world stays the same, but the search visits many more states
    #[arg(long, hide_short_help = true)]
    pub unreduced: bool,
    /// Search engine
    #[arg(long, value_parser = one_of(ENGINES), default_value = "raftlab", hide_short_help = true)]
    pub engine: Engine,
    /// Reductions that let the search visit fewer states. To use none at all, pass --unreduced [default: all, or dead with
    /// --max-depth]
    #[arg(long, value_parser = one_of(REDUCTIONS), value_name = "WHICH", conflicts_with_all = ["unreduced"], hide_short_help = true)]
    pub reduce: Option<Reductions>,
    /// Stop at this many steps from the initial state
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_depth: Option<u32>,
    /// Stop after this many distinct states
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_states: Option<u64>,
    /// Save the search in this directory, at intervals and when a limit stops it
    #[arg(long, value_name = "DIR", hide_short_help = true)]
    pub checkpoint: Option<PathBuf>,
    /// Time between two checkpoints, such as 90s or 1h [default: 5m]
    #[arg(long, value_name = "TIME", requires = "checkpoint", value_parser = raftlab_common::duration_or_seconds, hide_short_help = true)]
    pub checkpoint_every: Option<Duration>,
    /// Continue the search that was saved in this directory
    #[arg(long, value_name = "DIR", hide_short_help = true)]
    pub resume: Option<PathBuf>,
    /// Continue on disk, in this directory, when --max-memory is reached. Implies --fingerprints
    #[arg(long, value_name = "DIR", conflicts_with_all = ["exact", "hosts", "checkpoint", "resume"], hide_short_help = true)]
    pub spill: Option<PathBuf>,
    /// Divide the search among several processes. FILE has one `host:port` per line. Start each process with the same bounds and
    /// the same file. Implies --fingerprints
    #[arg(
        long,
        value_name = "FILE",
        requires = "process",
        conflicts_with = "exact",
        hide_short_help = true
    )]
    pub hosts: Option<PathBuf>,
    /// Position of this process in the list of --hosts, counted from 0
    #[arg(long, value_name = "I", requires = "hosts", hide_short_help = true)]
    pub process: Option<usize>,
    /// Search only one of several states that differ only in the names of the servers [default: on; always off with
    /// more than six servers, and whenever reductions are off, as with --unreduced]
    #[arg(long, value_parser = one_of(SWITCH), value_name = "WHEN", hide_short_help = true)]
    pub symmetry: Option<bool>,
    /// Recognize visited states by comparing whole states, or 108-bit fingerprints if symmetry is on. This is the default with --tier quick
    #[arg(long, conflicts_with = "fingerprints", hide_short_help = true)]
    pub exact: bool,
    /// Recognize visited states by 64-bit fingerprints. This takes less memory, but can miss a state, so the report gives
    /// the probability of that. This is the default with --tier deep
    #[arg(long, hide_short_help = true)]
    pub fingerprints: bool,
    /// Seed of the fingerprints: searches with different seeds miss different states. Implies --fingerprints
    #[arg(
        long,
        value_name = "N",
        conflicts_with = "exact",
        hide_short_help = true
    )]
    pub fingerprint_seed: Option<u64>,
    /// Stop at this much memory, such as 8GiB
    ///
    /// The default is three quarters of the free memory. With --spill, the search continues on disk.
    #[arg(long, value_name = "SIZE", value_parser = raftlab_common::size, hide_short_help = true)]
    pub max_memory: Option<u64>,
}

/// Returns the name of an engine on the command line and in reports.
pub fn engine_name(engine: Engine) -> &'static str {
    ENGINES
        .iter()
        .find(|(_, named, _)| *named == engine)
        .map_or("", |(name, ..)| name)
}

impl MethodArgs {
    /// Returns whether the option with this long name has a meaning only in an exhaustive search.
    pub fn is_exhaustive_only(option: &str) -> bool {
        let exhaustive = ExhaustiveArgs::augment_args(clap::Command::new("search"));
        let mut names = exhaustive.get_arguments().filter_map(Arg::get_long);
        names.any(|name| name == option)
    }

    /// Returns the plan of a search: these flags, with a default for each one that is missing. `seed` is used by the
    /// methods that search at random. It does not affect fingerprints, which have a seed of their own.
    pub fn plan(&self, seed: u64) -> Result<Plan, Failure> {
        let args = &self.exhaustive;

        // This cluster consists of the processes that share the search, not of Raft servers.
        let cluster = match (&args.hosts, args.process) {
            (Some(file), Some(process)) => Some(cluster(file, process)?),
            _ => None,
        };

        // Divide the default memory limit among the processes, because they may all run on one machine.
        let processes = cluster
            .as_ref()
            .map_or(1, |cluster| cluster.hosts.len() as u64);
        let default_memory = memory::sensible_limit().map(|bytes| bytes / processes);

        // Processes exchange only fingerprints of states, and only fingerprints can spill to disk.
        let implies_fingerprints =
            cluster.is_some() || args.spill.is_some() || args.fingerprint_seed.is_some();
        let mode = if args.fingerprints || implies_fingerprints {
            Mode::Fingerprints {
                seed: args.fingerprint_seed.unwrap_or(0),
            }
        } else {
            Mode::Exact
        };

        // stateright's engines get one thread by default, because on several they may miss the shortest counterexample.
        let threads = match self.threads {
            Some(threads) => usize::from(threads),
            None if args.engine == Engine::Raftlab => {
                std::thread::available_parallelism().map_or(1, usize::from)
            }
            None => 1,
        };
        let reductions = match args.reduce {
            Some(reductions) => reductions,
            // A step of a reduced search stands for several real ones, so its depth would mislead.
            None if args.max_depth.is_some() => Reductions::NONE,
            None => Reductions::ALL,
        };

        Ok(Plan {
            engine: args.engine,
            threads,
            without_symmetry: args.symmetry == Some(false),
            reductions,
            mode,
            max_depth: args.max_depth,
            max_states: args.max_states,
            timeout: self.timeout,
            max_memory: args.max_memory.or(default_memory),
            checkpoint: args.checkpoint.clone(),
            checkpoint_every: args.checkpoint_every,
            resume: args.resume.clone(),
            spill: args.spill.clone(),
            cluster,
            seed,
            ..Plan::default()
        })
    }

    /// Fails at the first option of the `line` that cannot take effect in a command that makes this many `searches`.
    /// Ignoring the option would make the result misleading.
    pub fn check(&self, line: &CommandLine, searches: usize) -> Result<(), Failure> {
        let args = &self.exhaustive;
        let given_among = |options: &[&str]| line.options().find(|option| options.contains(option));
        let refuse = |reason: String| Err(Failure::usage(reason));

        if line.has("random")
            && let Some(option) = line
                .options()
                .find(|option| MethodArgs::is_exhaustive_only(option))
        {
            return refuse(format!(
                "--{option} has no effect with --random: remove one of them"
            ));
        }
        if args.engine != Engine::Raftlab
            && let Some(option) = given_among(&OWN_ENGINE_ONLY)
        {
            let engine = engine_name(args.engine);
            return refuse(format!(
                "--engine {engine} does not support --{option}: remove one of them"
            ));
        }

        let has_limit = line.has("for") || line.has("max-states");
        if args.engine == Engine::StaterightSimulation && !has_limit {
            return refuse(
                "--engine stateright-simulation never ends by itself: add --for 10s".into(),
            );
        }
        if args.unreduced && args.symmetry == Some(true) {
            return refuse(
                "--unreduced turns off symmetry reduction: remove it, or --symmetry on".into(),
            );
        }

        // A checkpoint or a group of processes belongs to one search.
        if searches > 1
            && let Some(option) = given_among(&SINGLE_SEARCH_ONLY)
        {
            return refuse(format!(
                "--{option} works with one search, but this command makes {searches}: use `check run`, and choose one world of a suite with --world"
            ));
        }
        if let Some(dir) = args.resume.as_ref().filter(|dir| !dir.is_dir()) {
            let advice = "--resume needs a directory that --checkpoint has written";
            return Err(Failure::io(format!(
                "{}: directory not found; {advice}",
                dir.display()
            )));
        }
        Ok(())
    }
}

/// Reads the addresses of the processes that share a search. Empty lines and everything after `#` are ignored.
fn cluster(file: &Path, process: usize) -> Result<Cluster, Failure> {
    if cfg!(not(feature = "distributed")) {
        return Err(Failure::usage(
            "--hosts is not part of this build: build it with `--features distributed`",
        ));
    }

    let mut hosts = Vec::new();
    for (number, line) in (1..).zip(text::read_input(file)?.lines()) {
        let before_comment = line.split('#').next().unwrap_or_default();
        let host = before_comment.trim().to_string();
        if host.is_empty() {
            continue;
        }

        let wrong =
            |why: &str| Failure::data(format!("{}:{number}: `{host}` {why}", file.display()));
        if !is_address(&host) {
            return Err(wrong("is not an address such as 10.0.0.1:7101"));
        }
        if hosts.contains(&host) {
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

/// Returns whether `text` has the form `host:port`.
fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else {
        return false;
    };
    let is_port = port.parse::<u16>().is_ok_and(|port| port > 0);
    is_port && !host.is_empty() && !host.contains(char::is_whitespace)
}
