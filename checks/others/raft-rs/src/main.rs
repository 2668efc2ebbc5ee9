//! Explores TiKV's Raft library: `cargo run -- NAME`.

use std::env;

use explore_raft_rs::{Input, Server};
use raft::Config;
use raftlab_engine::{Nodes, Verdict, explore};

/// Settings of three servers, and how often each event can happen.
#[derive(Clone, Default)]
struct Check {
    name: &'static str,
    elections: u32,
    commands: u32,
    heartbeats: u32,
    restarts: u32,
    compactions: u32,
    /// Maximum number of membership changes in one execution.
    changes: u32,
    /// Maximum number of times that the leader's lease expires, counted over all servers.
    lease_ends: u32,
    /// Voters at the start.
    voters: &'static [u64],
    pre_vote: bool,
    /// True if writes take time, so that a crash can lose them.
    is_slow: bool,
}

fn checks() -> Vec<Check> {
    let three = Check {
        elections: 2,
        voters: &[1, 2, 3],
        ..Check::default()
    };
    let two = Check {
        voters: &[1, 2],
        ..three.clone()
    };

    vec![
        Check {
            name: "elections",
            restarts: 1,
            ..three.clone()
        },
        Check {
            name: "replication",
            commands: 1,
            ..three.clone()
        },
        Check {
            name: "snapshots",
            elections: 1,
            commands: 1,
            compactions: 1,
            ..three.clone()
        },
        Check {
            name: "pre-vote",
            pre_vote: true,
            ..three.clone()
        },
        Check {
            name: "check-quorum",
            elections: 1,
            heartbeats: 1,
            lease_ends: 2,
            ..three.clone()
        },
        Check {
            name: "membership",
            elections: 1,
            commands: 1,
            changes: 1,
            ..two.clone()
        },
        Check {
            name: "slow-disks",
            elections: 1,
            restarts: 1,
            is_slow: true,
            ..three
        },
        Check {
            name: "slow-disks-and-membership",
            elections: 3,
            changes: 1,
            is_slow: true,
            ..two
        },
    ]
}

fn run(check: Check) -> Verdict {
    let config = Config {
        pre_vote: check.pre_vote,
        check_quorum: check.lease_ends > 0,
        ..Config::default()
    };
    let voters = check.voters;
    let is_slow = check.is_slow;
    // Settings as source code, for the generated regression tests.
    let flags = format!(
        "pre_vote: {}, check_quorum: {}",
        config.pre_vote, config.check_quorum
    );
    let imports = format!(
        "use explore_raft_rs::{{Input::*, Server}};\nuse raft::Config;\n\n\
         fn start(id: u64) -> Server {{\n    \
         Server::start(id, &{voters:?}, &Config {{ {flags}, ..Config::default() }}, {is_slow})\n}}"
    );

    let syncs = if is_slow { u32::MAX } else { 0 };
    let nodes = Nodes::new(3, move |id| Server::start(id, voters, &config, is_slow))
        .restarts(check.restarts)
        .limit(check.elections, |input| matches!(input, Input::Campaign))
        .limit(check.commands, |input| matches!(input, Input::Propose))
        .limit(check.heartbeats, |input| matches!(input, Input::Heartbeat))
        .limit(check.compactions, |input| matches!(input, Input::Compact))
        .limit(check.changes, |input| matches!(input, Input::Change(_)))
        .limit(check.lease_ends, |input| matches!(input, Input::LeaseEnds))
        .limit(syncs, |input| matches!(input, Input::Sync))
        .raft()
        .regression_tests(&imports, "start");
    explore(&nodes).check(format!("target/explorations/{}", check.name))
}

fn main() -> Verdict {
    let wanted = env::args().nth(1);

    let mut verdicts = Vec::new();
    for check in checks() {
        if wanted.as_deref().is_none_or(|name| name == check.name) {
            println!("\n== {}", check.name);
            verdicts.push(run(check));
        }
    }

    let Some(worst) = verdicts.into_iter().reduce(Verdict::worse) else {
        println!("There is no check with this name. Without a name, all checks run.");
        return Verdict::Error;
    };
    worst
}
