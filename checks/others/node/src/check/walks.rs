//! Guided random walks, on clusters of several sizes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::Sender;

use raftlab_common::format::grouped;
use raftlab_engine::walk::Rng;
use raftlab_engine::{catch_panic, panic_message};
use serde::Serialize;

use super::findings::Findings;
use super::properties::HARMS;
use super::{Identity, Run};
use crate::raft::{self, READ_IS_TESTED, Raft, Walks};
use crate::situations;

/// Default of [`Check::walks`](super::Check::walks).
pub const WALKS_BY_DEFAULT: u64 = 240_000;
/// Number of walks without which a check that goes by time is not `VERIFIED`.
pub const WALKS_REQUIRED: u64 = 12_000;
/// One of this many required walks has one of the [`OTHER_SIZES`].
const OTHER_SHARE: u64 = 6;
/// Sizes of the other clusters, and their shares. Three servers hide some mistakes in counting: their number is odd, and a
/// single answer makes a majority. With two, a long exchange of a leader and a follower is more likely, and so is a sole voter.
const OTHER_SIZES: [(u64, usize); 3] = [(2, 4), (4, 1), (5, 3)];

/// Statistics of all walks.
#[derive(Default, Serialize)]
pub struct Walked {
    pub walks: u64,
    pub steps: u64,
    /// True if the walks suffice for `VERIFIED`.
    pub are_enough: bool,
    /// Number of walks after which a majority has made progress.
    pub recoveries: u64,
    /// True if a walk has checked the answer to a read against a committed command.
    pub has_tested_read: bool,
    /// Sizes of the clusters.
    pub servers: BTreeSet<u64>,
    pub highest_term: u64,
    pub longest_log: u64,
    /// Situations that no walk has reached.
    pub unreached: Vec<&'static str>,
}

/// The walks of one thread.
struct Walker<'a, N: Raft> {
    run: &'a Run<'a, N>,
    findings: &'a Findings<N>,
    /// Number of walks of all threads.
    total: &'a AtomicU64,
    /// Sizes of the clusters, and their shares.
    sizes: &'a [(u64, usize)],
    required: u64,
    seed: u64,
}

/// Takes walks on two threads. `enough` is dropped after the required walks, and gets a message after
/// harm, which suffices for a verdict, too.
pub(super) fn take<N: Raft>(run: &Run<N>, findings: &Findings<N>, enough: Sender<()>) -> Walked {
    let required = run.options.walks.unwrap_or(WALKS_REQUIRED);
    let main = Walker {
        run,
        findings,
        total: &AtomicU64::new(0),
        sizes: &[(run.servers, 1)],
        required: required - required / OTHER_SHARE,
        seed: run.options.seed,
    };
    let other = Walker {
        sizes: run.options.servers.map_or(&OTHER_SIZES, |_| main.sizes),
        required: required / OTHER_SHARE,
        seed: !main.seed,
        ..main
    };

    let mut total = Walked {
        are_enough: true,
        unreached: situations::all().map(|situation| situation.name).collect(),
        ..Walked::default()
    };
    std::thread::scope(|scope| {
        let threads = [(&main, enough.clone()), (&other, enough)]
            .map(|(walker, enough)| (walker, scope.spawn(|| walker.walk(enough))));
        for (walker, thread) in threads {
            let walks_before = total.walks;
            for walked in thread.join().expect("walks do not panic") {
                total.add(&walked);
            }
            total.are_enough &= total.walks - walks_before >= walker.required;
            total
                .servers
                .extend(walker.sizes.iter().map(|(size, _)| size));
        }
    });
    total
}

impl<N: Raft> Walker<'_, N> {
    /// Takes walks until their number is reached or the time is up, and returns their statistics for each size.
    fn walk(&self, enough: Sender<()>) -> Vec<raft::Walked> {
        let Walker {
            run,
            findings,
            sizes,
            seed,
            ..
        } = *self;
        run.watchdog.add_thread();
        let cluster_of = |(size, _): &(u64, usize)| run.unlimited_cluster(*size, Identity::View);
        let clusters: Vec<_> = sizes.iter().map(cluster_of).collect();

        let mut by_size = Vec::new();
        for (cluster, (size, _)) in clusters.iter().zip(sizes) {
            match catch_panic(|| Walks::new(cluster, seed)) {
                Ok(walks) => by_size.push(walks),
                Err(panic) => findings.fail(format!(
                    "a cluster of {size} cannot start: {}\nIf that is intended, set {}",
                    panic_message(&*panic),
                    run.subject.names().servers
                )),
            }
        }

        let mut enough = Some(enough);
        let mut rng = Rng::for_walk(seed, 1);
        let mut count = 0;
        let count_max = run.options.walks.map_or(u64::MAX, |_| self.required);
        while count < count_max && !findings.is_over() {
            let shares = sizes.iter().map(|(_, share)| *share);
            let chosen = rng.weighted_index(shares).expect("a cluster");
            let (size, _) = sizes[chosen];
            let found = by_size[chosen].walk();
            if let Some(why) = run.subject.failure() {
                findings.fail(why);
                break;
            }

            for finding in found {
                let is_harm = HARMS.contains(&finding.property);
                findings.add(finding, size, run.listener);
                if let Some(enough) = enough.take_if(|_| is_harm) {
                    let _ = enough.send(());
                }
            }
            count += 1;
            if count == self.required {
                enough = None;
            }

            let walks = self.total.fetch_add(1, Relaxed);
            run.listener.progress(&|| {
                let seconds = findings.remaining().as_secs();
                let walks = grouped(walks);
                format!("searching in stages · {walks} random walks · {seconds} s left")
            });
        }
        by_size.iter().map(Walks::walked).cloned().collect()
    }
}

impl Walked {
    fn add(&mut self, walked: &raft::Walked) {
        self.walks += walked.walks;
        self.steps += walked.steps;
        self.recoveries += walked.recoveries;
        self.has_tested_read |= walked.reached.contains(READ_IS_TESTED);
        self.highest_term = self.highest_term.max(walked.highest_term);
        self.longest_log = self.longest_log.max(walked.longest_log);
        self.unreached.retain(|name| !walked.reached.contains(name));
    }
}
