//! Guided random walks, on clusters of several sizes, until the time is up.

use std::sync::mpsc::Sender;

use raftlab_common::format::grouped;
use serde::Serialize;

use super::findings::Findings;
use super::properties::HARMS;
use super::{CLUSTERS, Identity, Run};
use crate::node::raft::{READ_IS_TESTED, Raft, Walks};
use crate::node::situations;
use crate::panics::{catch_panic, panic_message};
use crate::walk::Rng;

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

/// Takes walks until the time is up.
/// `enough` gets a message when the walks suffice for a verdict: after [`WALKS_REQUIRED`] of them, or after harm.
pub(super) fn take<N: Raft>(run: &Run<N>, findings: &Findings<N>, enough: Sender<()>) -> Walked {
    let Run {
        options,
        subject,
        listener,
        ..
    } = *run;
    let seed = options.seed;
    let (sizes, shares): (Vec<_>, Vec<_>) = match options.servers {
        Some(servers) => (vec![servers], vec![1]),
        None => CLUSTERS.into_iter().unzip(),
    };
    let clusters: Vec<_> = sizes
        .iter()
        .map(|size| run.unlimited_cluster(*size, Identity::View))
        .collect();

    let start = || -> Vec<_> {
        clusters
            .iter()
            .map(|cluster| Walks::new(cluster, seed))
            .collect()
    };
    let mut walkers = catch_panic(start).unwrap_or_else(|panic| {
        findings.fail(format!(
            "a larger cluster cannot start: {}",
            panic_message(&*panic)
        ));
        Vec::new()
    });

    let mut rng = Rng::for_walk(seed, 1);
    let mut count = 0;
    while !findings.is_over() && subject.failure().is_none() {
        let chosen = rng
            .weighted_index(shares.iter().copied())
            .expect("a cluster");
        let found = walkers[chosen].walk();
        count += 1;
        if subject.failure().is_some() {
            break;
        }

        let has_harm = found
            .iter()
            .any(|finding| HARMS.contains(&finding.property));
        for finding in found {
            findings.add(finding, sizes[chosen], listener);
        }
        if has_harm || count == WALKS_REQUIRED {
            let _ = enough.send(());
        }
        listener.progress(&|| {
            let seconds = findings.remaining().as_secs();
            let walks = grouped(count);
            format!("searching in stages · {walks} random walks · {seconds} s left")
        });
    }

    if let Some(why) = subject.failure() {
        findings.fail(why);
    }
    drop(enough);
    Walked {
        servers: sizes,
        ..add_up(&walkers)
    }
}

fn add_up<N: Raft>(walkers: &[Walks<N>]) -> Walked {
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
