//! Explores TiKV's Raft library: `cargo run -- NAME`.

use std::env;

use explore_raft_rs::{Edit, Input, Server, Settings};
use raft::Config;
use raftlab_engine::raft::{ELECTION_SAFETY, LOG_MATCHING, MATCH_IS_TRUE, NEXT_ABOVE_MATCH};
use raftlab_engine::{Network, Nodes, Verdict, explore};

/// Seed of all random walks. Of the seeds 1 to 25, it gives `duplicated-read` the shortest trace.
const SEED: u64 = 3;
/// A limit that no execution reaches.
const ANY: u32 = u32::MAX;

/// A cluster, and how often each event can happen in one execution.
#[derive(Clone, Default)]
struct Check {
    name: &'static str,
    settings: Settings,
    network: Network,
    /// Number of random walks. Without them, the search is exhaustive.
    walks: Option<u64>,
    /// Properties that are known to be violated.
    skipped: &'static [&'static str],
    /// If given, the search ends at this depth, and not at the first violation.
    depth: Option<u32>,
    elections: u32,
    commands: u32,
    heartbeats: u32,
    restarts: u32,
    reads: u32,
    simple_changes: u32,
    joint_changes: u32,
    transfers: u32,
    compactions: u32,
    reports: u32,
    expiries: u32,
}

/// Returns the settings of a cluster of three servers, which has these voters and learners at the start.
fn cluster(voters: &[u64], learners: &[u64]) -> Settings {
    Settings {
        servers: 3,
        voters: voters.to_vec(),
        learners: learners.to_vec(),
        ..Settings::default()
    }
}

fn careful(settings: Settings) -> Settings {
    Settings {
        is_careful: true,
        ..settings
    }
}

fn with_slow_disk(settings: Settings) -> Settings {
    Settings {
        has_slow_disk: true,
        ..settings
    }
}

fn with_config(pre_vote: bool, check_quorum: bool) -> Settings {
    let config = Config {
        pre_vote,
        check_quorum,
        ..Config::default()
    };
    Settings {
        config,
        ..cluster(&[1, 2, 3], &[])
    }
}

/// Returns the checks that find the defects in `README.md`.
#[rustfmt::skip]
fn findings() -> Vec<Check> {
    let three = Check { settings: cluster(&[1, 2, 3], &[]), elections: 2, ..Check::default() };
    let two = Check { settings: cluster(&[1, 2], &[]), ..three.clone() };
    vec![
        Check {
            name: "batched-append", settings: Settings { is_busy: true, ..cluster(&[1, 2], &[]) }, network: Network::Ordered,
            skipped: &[NEXT_ABOVE_MATCH], elections: 1, commands: 1, heartbeats: 2, reports: 1, ..two.clone()
        },
        Check { name: "late-snapshot", elections: 1, commands: 1, reports: 2, skipped: &[NEXT_ABOVE_MATCH], ..two.clone() },
        Check {
            name: "same-term-twice", settings: with_slow_disk(cluster(&[1], &[2])), commands: 2, restarts: 1,
            skipped: &[ELECTION_SAFETY, LOG_MATCHING, MATCH_IS_TRUE, NEXT_ABOVE_MATCH], ..three.clone()
        },
        Check {
            name: "removed-leader-reads", settings: Settings { servers: 2, ..cluster(&[1, 2], &[]) }, depth: Some(12),
            commands: 1, reads: 1, simple_changes: 1, ..two.clone()
        },
        Check {
            name: "duplicated-read", network: Network::Duplicating, walks: Some(100_000), skipped: &[NEXT_ABOVE_MATCH],
            elections: ANY, commands: ANY, heartbeats: ANY, reads: ANY, ..three.clone()
        },
        Check { name: "removed-leader-panics", elections: 1, commands: 1, simple_changes: 1, ..two.clone() },
        Check {
            name: "sole-voter-panics", settings: with_slow_disk(cluster(&[1, 2], &[])), elections: 3, simple_changes: 1, ..two
        },
        Check {
            name: "snapshot-panics", settings: with_slow_disk(cluster(&[1, 2, 3], &[])), heartbeats: 1, compactions: 1,
            ..three.clone()
        },
        Check { name: "next-index", commands: 1, ..three },
    ]
}

/// Returns the checks that exhaust one feature each.
#[rustfmt::skip]
fn features() -> Vec<Check> {
    let one = Check { settings: cluster(&[1, 2, 3], &[]), elections: 1, skipped: &[NEXT_ABOVE_MATCH], ..Check::default() };
    let two = Check { elections: 2, ..one.clone() };
    vec![
        Check { name: "elections", restarts: 1, ..two.clone() },
        Check { name: "pre-vote", settings: with_config(true, false), ..two.clone() },
        Check { name: "check-quorum", settings: with_config(false, true), heartbeats: 1, expiries: 2, ..one.clone() },
        Check { name: "reads", commands: 1, reads: 1, ..one.clone() },
        Check { name: "learners", settings: careful(cluster(&[1, 2], &[3])), simple_changes: 1, ..two.clone() },
        Check { name: "joint", settings: careful(cluster(&[1, 2], &[])), joint_changes: 1, ..two.clone() },
        Check { name: "transfers", transfers: 2, ..one.clone() },
        Check { name: "snapshots", commands: 1, compactions: 1, reports: 1, ..one.clone() },
        Check { name: "slow-disks", settings: with_slow_disk(cluster(&[1, 2, 3], &[])), restarts: 1, ..one },
    ]
}

/// Returns the checks that sample all features together.
#[rustfmt::skip]
fn samples() -> Vec<Check> {
    let all = Check {
        walks: Some(30_000), skipped: &[NEXT_ABOVE_MATCH], elections: ANY, commands: ANY, heartbeats: ANY, restarts: ANY,
        reads: ANY, simple_changes: ANY, joint_changes: ANY, transfers: ANY, compactions: ANY, reports: ANY, expiries: ANY,
        ..Check::default()
    };
    let slow = Settings { has_slow_machine: true, is_busy: true, ..with_slow_disk(with_config(false, false)) };
    vec![
        Check { name: "together", settings: careful(with_config(false, false)), ..all.clone() },
        Check { name: "together-with-pre-vote", settings: careful(with_config(true, true)), ..all.clone() },
        Check { name: "together-with-a-spare", settings: careful(Settings { servers: 4, ..with_config(false, false) }), ..all.clone() },
        Check { name: "together-and-slow", settings: careful(slow), ..all },
    ]
}

fn run(check: Check) -> Verdict {
    let settings = check.settings;
    let is_joint = |edit| matches!(edit, Edit::Replace(..) | Edit::Swap(..) | Edit::Leave);
    let mut nodes = Nodes::new(settings.servers, move |id| Server::start(id, &settings))
        .raft()
        .network(check.network)
        .restarts(check.restarts)
        .reads(check.reads)
        .limit(check.elections, |input| matches!(input, Input::Timeout))
        .limit(check.commands, |input| matches!(input, Input::Propose))
        .limit(check.heartbeats, |input| matches!(input, Input::Heartbeat))
        .limit(
            check.joint_changes,
            move |input| matches!(input, Input::Change(edit) if is_joint(*edit)),
        )
        .limit(check.simple_changes, |input| {
            matches!(input, Input::Change(_))
        })
        .limit(check.transfers, |input| matches!(input, Input::Transfer(_)))
        .limit(check.compactions, |input| matches!(input, Input::Compact))
        .limit(check.reports, |input| matches!(input, Input::Report(_)))
        .limit(check.expiries, |input| matches!(input, Input::Expire));
    for name in check.skipped {
        nodes = nodes.skip(name);
    }

    let mut exploration = explore(&nodes);
    if let Some(count) = check.walks {
        exploration = exploration.random_walks(count, SEED);
    }
    if let Some(depth) = check.depth {
        exploration = exploration.keep_going().max_depth(depth);
    }
    exploration.check(format!("target/explorations/{}", check.name))
}

fn main() -> Verdict {
    let wanted = env::args().nth(1);
    let checks = [findings(), features(), samples()].concat();
    let names: Vec<_> = checks.iter().map(|check| check.name).collect();

    let mut verdicts = Vec::new();
    for check in checks {
        if wanted.as_deref().is_none_or(|name| name == check.name) {
            println!("\n== {}", check.name);
            verdicts.push(run(check));
        }
    }

    let Some(worst) = verdicts.into_iter().reduce(Verdict::worse) else {
        println!(
            "There is no check with this name. There are: {}",
            names.join(", ")
        );
        return Verdict::Error;
    };
    worst
}
