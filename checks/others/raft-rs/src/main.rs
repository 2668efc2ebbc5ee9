//! Explores TiKV's Raft library: `cargo run -- NAME`.

use std::env;
use std::time::Duration;

use explore_raft_rs::{Edit, Input, Server, Settings};
use raft::Config;
use raftlab_node::raft::Check;
use raftlab_node::{Network, Verdict};

/// Returns the settings of a cluster of three servers, which has these voters and learners at the start.
fn cluster(voters: &[u64], learners: &[u64]) -> Settings {
    Settings {
        servers: 3,
        voters: voters.to_vec(),
        learners: learners.to_vec(),
        ..Settings::default()
    }
}

/// Returns the check that chooses its own bounds. The defect `next-index` would show in most, and only wastes bandwidth.
fn automatic() -> Check {
    Check {
        network: Network::Unordered,
        walks: None,
        timeout: Duration::from_secs(120),
        skip: vec!["nextIndex".into()],
        ..Check::default()
    }
}

/// Returns a search within bounds such as `timeout=2 read=1`, which ends at the first violation.
fn within(bounds: &str) -> Check {
    let mut max = vec![("propose".to_string(), 0)];
    for bound in bounds.split(' ') {
        let (name, count) = bound.split_once('=').expect("a name and a count");
        max.push((name.to_string(), count.parse().expect("a count")));
    }
    Check {
        max,
        timeout: Duration::MAX,
        keep_going: Some(Duration::ZERO),
        ..automatic()
    }
}

fn is_joint_change(input: &Input) -> bool {
    matches!(
        input,
        Input::Change(Edit::Replace(..) | Edit::Swap(..) | Edit::Leave)
    )
}

fn is_simple_change(input: &Input) -> bool {
    matches!(input, Input::Change(_)) && !is_joint_change(input)
}

fn is_maintenance(input: &Input) -> bool {
    matches!(
        input,
        Input::Change(_) | Input::Transfer(_) | Input::Compact | Input::Report(_)
    )
}

/// Returns the checks of `README.md`.
#[rustfmt::skip]
fn checks() -> Vec<(&'static str, Settings, Check)> {
    let two = || cluster(&[1, 2], &[]);
    let three = || cluster(&[1, 2, 3], &[]);
    let careful = |settings| Settings { is_careful: true, ..settings };
    let slow = |settings| Settings { has_slow_disk: true, ..settings };
    let busy = |settings| Settings { is_busy: true, ..settings };
    let simple = |settings| Settings { omits: Some(is_joint_change), ..settings };
    let with = |pre_vote, check_quorum| Settings { config: Config { pre_vote, check_quorum, ..Config::default() }, ..three() };
    let until_harm = |bounds| Check { keep_going: None, ..within(bounds) };
    // Without `check_quorum`, a server with a later term can stay cut off: see `README.md`.
    let only_safety = || Check { skip: vec!["nextIndex".into(), "progress".into()], ..automatic() };

    vec![
        // The defects.
        ("batched-append", busy(two()), Check { network: Network::Ordered, ..within("timeout=1 propose=1 heartbeat=2 report=1") }),
        ("late-snapshot", two(), within("timeout=1 propose=1 report=2")),
        (
            "same-term-twice", slow(cluster(&[1], &[2])),
            Check { skip: vec!["Election Safety".into(), "match".into()], ..within("timeout=2 propose=2 restart=1") },
        ),
        ("removed-leader-reads", Settings { servers: 2, ..simple(two()) }, until_harm("timeout=2 propose=1 read=1 change=1")),
        (
            "duplicated-read", Settings { omits: Some(is_maintenance), ..three() },
            Check { network: Network::Duplicating, timeout: Duration::from_secs(1800), ..automatic() },
        ),
        ("removed-leader-panics", simple(two()), within("timeout=1 propose=1 change=1")),
        ("sole-voter-panics", slow(simple(two())), within("timeout=3 change=1")),
        ("snapshot-panics", slow(three()), within("timeout=2 heartbeat=1 compact=1")),
        ("next-index", three(), Check { skip: Vec::new(), ..within("timeout=2 propose=1") }),
        // One feature each.
        ("elections", three(), within("timeout=2 restart=1")),
        ("pre-vote", with(true, false), within("timeout=2")),
        ("check-quorum", with(false, true), within("timeout=1 heartbeat=1 expire=2")),
        ("reads", three(), within("timeout=1 propose=1 read=1")),
        ("learners", careful(simple(cluster(&[1, 2], &[3]))), within("timeout=2 change=1")),
        ("joint", Settings { omits: Some(is_simple_change), ..careful(two()) }, within("timeout=2 change=1")),
        ("transfers", three(), within("timeout=1 transfer=2")),
        ("snapshots", three(), within("timeout=1 propose=1 compact=1 report=1")),
        ("slow-disks", slow(three()), within("timeout=1 restart=1")),
        // All features together.
        ("together", careful(three()), only_safety()),
        ("together-with-pre-vote", careful(with(true, true)), automatic()),
        ("together-with-a-spare", Settings { servers: 4, ..careful(three()) }, only_safety()),
        ("together-and-slow", Settings { has_slow_machine: true, ..careful(busy(slow(three()))) }, only_safety()),
    ]
}

fn main() -> Verdict {
    let wanted = env::args().nth(1);
    let mut verdicts = Vec::new();
    for (name, settings, mut check) in checks() {
        if wanted.as_deref().is_none_or(|wanted| wanted == name) {
            println!("\n== {name}");
            check.servers = Some(settings.servers);
            let directory = format!("target/explorations/{name}");
            verdicts.push(check.run(move |id, _| Server::start(id, &settings), directory));
        }
    }

    let Some(worst) = verdicts.into_iter().reduce(Verdict::worse) else {
        let names: Vec<_> = checks().iter().map(|(name, ..)| *name).collect();
        println!(
            "There is no check with this name. There are: {}",
            names.join(", ")
        );
        return Verdict::Error;
    };
    worst
}
