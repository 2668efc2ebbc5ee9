//! The engine's guided random walks, on clusters of several sizes, until the time is up.

use std::sync::Arc;
use std::sync::mpsc::Sender;

use raftlab_common::format::grouped;
use raftlab_engine::catch_panic;
use raftlab_engine::raft::{READ_IS_TESTED, Walks, situations};
use raftlab_engine::walk::Rng;
use serde::Serialize;

use crate::Listener;
use crate::findings::Findings;
use crate::program::Program;
use crate::remote::{Remote, Setup};

/// Number of walks without which a check is not `VERIFIED`. The hardest bugs that we have planted take a few thousand.
pub const WALKS_REQUIRED: u64 = 10_000;

/// Statistics of all walks.
#[derive(Default, Serialize)]
pub struct Walked {
    pub walks: u64,
    pub steps: u64,
    /// Number of walks after which a majority has made progress.
    pub recoveries: u64,
    /// True if a walk has checked the answer to a read against a committed command.
    pub has_tested_read: bool,
    /// Sizes of the clusters.
    pub servers: Vec<u64>,
    pub highest_term: u64,
    pub longest_log: u64,
    /// Situations that no walk has reached.
    pub unreached: Vec<&'static str>,
}

/// Takes walks until the time is up. `programs` has the program for each size of cluster, and its share of the walks.
/// `enough` gets a message when the walks suffice for a verdict: after [`WALKS_REQUIRED`] of them, or after a violation.
pub fn run(
    programs: &[(Arc<Program>, usize)],
    seed: u64,
    enough: Sender<()>,
    findings: &Findings,
    listener: &dyn Listener,
) -> Walked {
    let cluster_of = |(program, _): &(Arc<Program>, usize)| Setup::new(program).unlimited_cluster();
    let clusters: Vec<_> = programs.iter().map(cluster_of).collect();
    let failure = || {
        programs
            .iter()
            .find_map(|(program, _)| program.failure.get())
    };

    // A server that cannot start makes this panic. That fault is fatal, so its program has recorded it.
    let start = || -> Vec<_> {
        clusters
            .iter()
            .map(|cluster| Walks::new(cluster, seed))
            .collect()
    };
    let mut walkers = catch_panic(start).unwrap_or_default();

    let mut rng = Rng::for_walk(seed, 1);
    let mut count = 0;
    while !findings.is_over() && failure().is_none() {
        let shares = programs.iter().map(|(_, share)| *share);
        let chosen = rng.weighted_index(shares).expect("a cluster");
        let found = walkers[chosen].walk();
        count += 1;
        if failure().is_some() {
            break;
        }

        let is_enough = count == WALKS_REQUIRED || !found.is_empty();
        for finding in found {
            findings.add(finding, programs[chosen].0.servers, listener);
        }
        if is_enough {
            let _ = enough.send(());
        }
        listener.progress(&|| {
            let seconds = findings.remaining().as_secs();
            let walks = grouped(count);
            format!("searching in stages · {walks} random walks · {seconds} s left")
        });
    }

    if let Some(why) = failure() {
        findings.fail(why.clone());
    }
    drop(enough);
    Walked {
        servers: programs
            .iter()
            .map(|(program, _)| program.servers)
            .collect(),
        ..add_up(&walkers)
    }
}

fn add_up(walkers: &[Walks<Remote>]) -> Walked {
    let mut total = Walked {
        unreached: situations::all().map(|situation| situation.name).collect(),
        ..Walked::default()
    };
    for walked in walkers.iter().map(Walks::walked) {
        total.walks += walked.walks;
        total.steps += walked.steps;
        total.recoveries += walked.recoveries;
        total.has_tested_read |= walked.reached.contains(READ_IS_TESTED);
        total.highest_term = total.highest_term.max(walked.highest_term);
        total.longest_log = total.longest_log.max(walked.longest_log);
        total
            .unreached
            .retain(|name| !walked.reached.contains(name));
    }
    total
}
