//! On real processes, which are also stopped and killed from outside, a report says only what its run has shown.

#[path = "../../../lab/runner/tests/truth/oracle.rs"]
mod oracle;

use std::fs;
use std::ops::Range;
use std::thread::sleep;
use std::time::Duration;

use raftlab::live::directory;
use raftlab_common::os::{self, Signal};
use raftlab_common::random::Rng;

use crate::support::{Lab, fresh_dir, in_parallel};

/// Plays a generated scenario, and sends signals to one of its servers meanwhile.
fn falsehoods(seed: u64) -> Vec<String> {
    let scenarios = fresh_dir(&format!("truth-scenario-{seed}"));
    fs::create_dir_all(&scenarios).expect("a directory");
    let file = scenarios.join("generated.scenario");
    // A failed write needs `strace`.
    fs::write(
        &file,
        oracle::scenario(seed, 2).replace("fail-write", "kill"),
    )
    .expect("a file");

    let command = [
        "run",
        file.to_str().expect("a path in UTF-8"),
        "--on",
        "udp",
        "--keep-data",
    ];
    let mut lab = Lab::start(&format!("truth-{seed}"), &command);
    lab.read_until("» wait");
    let mut random = Rng::for_walk(seed, 1);
    sleep(Duration::from_millis(random.one_of(&[1800, 2500, 4000])));
    let pids = lab.pids();
    let victim = pids.get(random.below(pids.len().max(1))).copied();
    let signal = random.one_of(&[Signal::Kill, Signal::Stop, Signal::Stop]);
    if let Some(victim) = victim
        && os::send(signal, victim)
        && matches!(signal, Signal::Stop)
    {
        sleep(Duration::from_millis(random.one_of(&[1500, 6000])));
        os::send(Signal::Continue, victim);
    }

    lab.read_until("VERDICT");
    let found = oracle::falsehoods(&directory::judge(&lab.dir).expect("a run")).into_iter();
    found.map(|what| format!("seed {seed}: {what}")).collect()
}

fn assert_truth(seeds: Range<u64>) {
    let found = in_parallel(seeds, falsehoods).concat();
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
#[ignore = "slow"]
fn reports_agree_with_their_records() {
    assert_truth(0..3);
}

#[test]
#[ignore = "takes five minutes"]
fn reports_agree_with_their_records_in_100_runs() {
    assert_truth(100..200);
}
