//! Flags of `raftlab-others node`.

use std::time::Duration;

use clap::Args;
use raftlab_any_language::Options;
use raftlab_common::duration_or_seconds;
use raftlab_node::Network;
use raftlab_node::raft::Check;
use raftlab_terminal::{Choices, SWITCH, one_of};

use crate::INTERRUPTED;

const NETWORKS: Choices<Network> = &[
    (
        "duplicating",
        Network::Duplicating,
        "Messages can be lost, delayed, reordered and duplicated",
    ),
    (
        "nonduplicating",
        Network::Unordered,
        "Messages can be lost, delayed and reordered",
    ),
    (
        "ordered",
        Network::OrderedLossy,
        "Messages can be lost and delayed, as with TCP connections that can break",
    ),
];

/// Arguments of `raftlab-others node`.
#[derive(Clone, Debug, Args)]
#[command(
    after_help = "checks/others/any-language/README.md specifies what the program reads and writes."
)]
pub struct NodeArgs {
    /// Program that runs a node, and its arguments
    #[arg(last = true, required = true)]
    pub program: Vec<String>,
    /// Number of servers [default: 3, and also 2, 4 and 5 in random walks]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=15))]
    pub servers: Option<u64>,
    /// Search exactly these bounds, such as restart=1,heartbeat=2, and take no random walks
    ///
    /// NAME is `restart`, or the first word of an input to a node, such as `timeout`. N limits how often that event happens in
    /// the whole cluster. Bounds that you leave out are timeout=3, propose=1, and 0 for all others. Without this option, the
    /// bounds grow in stages.
    #[arg(long, value_name = "NAME=N", value_delimiter = ',', value_parser = limit)]
    pub max: Vec<(String, u32)>,
    /// What the network can do to messages
    #[arg(long, value_name = "KIND", value_parser = one_of(NETWORKS), default_value = "duplicating")]
    pub network: Network,
    /// Visit fewer states by searching one term after another, if the program allows it [default: on with --max and --network duplicating]
    #[arg(long, value_name = "WHEN", value_parser = one_of(SWITCH), hide_short_help = true)]
    pub term_order: Option<bool>,
    /// Number of random executions that test, before the search, whether the state that your program reports to the checker is
    /// its whole state
    #[arg(long, value_name = "N", default_value_t = 200, hide_short_help = true)]
    pub audit: u64,
    /// Stop after this time, such as 90s or 10m
    ///
    /// The limit does not include the random executions of --audit. With --max, it also excludes the tests that follow the search.
    #[arg(long = "for", value_name = "TIME", value_parser = duration_or_seconds, default_value = "2m")]
    pub timeout: Duration,
    /// After a violation, keep searching until this much time passes without a violation of another property [default: 15s, once
    /// safety is violated]
    #[arg(long, value_name = "TIME", value_parser = duration_or_seconds, hide_short_help = true)]
    pub keep_going: Option<Duration>,
    /// Do not check the properties whose names contain this text, such as a rule that your Raft changes on purpose
    #[arg(long, value_name = "TEXT")]
    pub skip: Vec<String>,
    /// Time within which the program must answer each request
    #[arg(long, value_name = "TIME", value_parser = duration_or_seconds, default_value = "10s", hide_short_help = true)]
    pub answer_timeout: Duration,
    /// Do not open a counterexample in the browser
    #[arg(long)]
    pub no_open: bool,
}

impl NodeArgs {
    /// Returns the program to check.
    pub fn options(&self) -> Options {
        Options {
            program: self.program.clone(),
            answer_timeout: self.answer_timeout,
        }
    }

    /// Returns the check, whose random walks have this seed.
    pub fn check(&self, seed: u64) -> Check {
        Check {
            servers: self.servers,
            max: self.max.clone(),
            network: self.network,
            term_order: self.term_order,
            audit: self.audit,
            timeout: self.timeout,
            walks: None,
            keep_going: self.keep_going,
            skip: self.skip.clone(),
            seed,
            interrupted: &INTERRUPTED,
        }
    }
}

fn limit(text: &str) -> Result<(String, u32), &'static str> {
    let parsed = text
        .split_once('=')
        .and_then(|(name, max)| Some((name.to_string(), max.parse().ok()?)));
    parsed.ok_or("write a name and a number, such as timeout=3")
}
