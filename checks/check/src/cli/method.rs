//! Flags that choose the method of a search, and its limits.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use raftlab_engine::Reductions;
use raftlab_search::Engine;
use raftlab_terminal::{Choices, SWITCH, one_of};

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

/// The values of `--reduce`.
pub const REDUCTIONS: Choices<Reductions> = &[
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
        "As `all`, but test determinism, symmetry and the order of terms on every step, not only on a sample",
    ),
];

/// The number of threads of a command that has no other choice of method.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct Threads {
    /// Number of threads [default: all cores]
    #[arg(long = "threads", value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024), hide_short_help = true)]
    pub count: Option<u16>,
}

/// Options of the guided random search.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Method")]
pub struct RandomArgs {
    /// Search many random worlds, instead of all states of one
    ///
    /// The search draws its own worlds, with the bounds that you give, and goes on from states that it has rarely seen. It can
    /// find a violation, but never verify a world. It does a fixed amount of work, about a minute on two cores, or runs as long as
    /// --for says. The same --seed (0 by default) gives the same result with any number of threads.
    #[arg(long)]
    pub random: bool,
    /// Let --random draw lasting faults even without pre-vote or check-quorum, and search for those that stop the cluster
    #[arg(long, requires = "random", hide_short_help = true)]
    pub lasting_faults: bool,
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
    /// Reductions that let the search visit fewer states. To use none at all, pass --unreduced [default: all; dead with
    /// --max-depth, and in `weaken` without bounds]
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
    name_among(ENGINES, &engine)
}

/// Returns the name that a `value` has among the `choices` of an option.
pub fn name_among<T: PartialEq>(choices: Choices<T>, value: &T) -> &'static str {
    let choice = choices.iter().find(|(_, named, _)| named == value);
    choice.map_or("", |(name, ..)| name)
}
