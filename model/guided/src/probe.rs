//! Checks progress from some of the states that a visit reaches, under lasting faults that it draws.
//!
//! One such run costs as much as hundreds of steps. So the runs get a share of the work, and a random number generator of
//! their own: the steps of a visit are the same with and without them.

use std::collections::HashSet;

use foldhash::fast::FixedState;
use raftlab_actors::{CLAIMS, LEADER_STAYS, Property, SERVES_DESPITE_FAULTS, draw_faults, stuck};
use raftlab_common::faults::Faults;
use raftlab_common::random::Rng;

use crate::Work;
use crate::cluster::{Cluster, EventId, LocalId};

/// Work of a run until the cluster has served, and until its leader has stayed, for each server.
const SERVING_WORK: Work = 30;
pub(crate) const STAYING_WORK: Work = 150;

/// The way in which a search checks progress. By default, it does not.
#[derive(Clone, Debug, Default)]
pub struct Probing {
    /// Those of the [`CLAIMS`] that are checked. The first one always is, unless there are none.
    pub claims: Vec<&'static Property>,
    /// True if the search is for a stuck cluster, and spends most of its budget on that. Otherwise progress is checked
    /// on top of the budget.
    pub is_goal: bool,
    /// True to draw lasting faults even without pre-vote or check-quorum, where correct Raft does not withstand them.
    pub always_draws_faults: bool,
}

impl Probing {
    /// Returns the way that checks all claims on top of the budget.
    pub fn of_all_claims() -> Probing {
        Probing {
            claims: CLAIMS.to_vec(),
            ..Probing::default()
        }
    }
}

/// The checks of progress in one visit.
pub(crate) struct Prober {
    draws_faults: bool,
    must_stay: bool,
    /// Work that the runs may do, as a percentage of that of the steps.
    percent: Work,
    /// Hashes of the kinds of cluster from which a run has started.
    tried: HashSet<u64, FixedState>,
    rng: Rng,
    pub work: Work,
    /// The first path after which the cluster is stuck, with the claim that fails there.
    pub stuck: Option<(Vec<EventId>, &'static Property)>,
}

impl Prober {
    pub fn new(probing: &Probing, cluster: &Cluster, rng: Rng) -> Prober {
        let checks = |claim: &Property| probing.claims.iter().any(|own| own.name == claim.name);
        let features = cluster.bounds().features;
        let withstands_faults = features.pre_vote && features.check_quorum;
        let has_faults = withstands_faults || probing.always_draws_faults;
        Prober {
            draws_faults: checks(&SERVES_DESPITE_FAULTS) && has_faults,
            must_stay: checks(&LEADER_STAYS) && has_faults,
            // Few worlds withstand faults, and those have many more cases to try.
            percent: match (probing.is_goal, withstands_faults) {
                _ if probing.claims.is_empty() => 0,
                (true, _) => 200,
                (false, true) => 100,
                (false, false) => 25,
            },
            tried: HashSet::default(),
            rng,
            work: 0,
            stuck: None,
        }
    }

    /// Checks progress from one state along a `path`, unless the runs have had their share of the work.
    pub fn probe(&mut self, path: &[EventId], cluster: &Cluster) {
        if self.stuck.is_some() || 100 * self.work >= self.percent * cluster.work() {
            return;
        }

        // Many traps close when a message is lost in the middle of an exchange, so any state of a new kind comes first.
        let along = cluster.servers_along(path);
        let kind = |ids: &[LocalId]| {
            let shapes = ids.iter().map(|id| cluster.local(*id).traits.shape.fine);
            shapes.fold(0, u64::wrapping_add)
        };
        let of_new_kind = along.iter().rposition(|ids| self.tried.insert(kind(ids)));
        let steps = of_new_kind.unwrap_or(path.len());

        let servers = cluster.servers(&along[steps]);
        let faults = if self.draws_faults && !self.rng.one_in(4) {
            draw_faults(&servers, &mut self.rng)
        } else {
            Faults::NONE
        };
        let must_stay = self.must_stay && self.rng.one_in(3);
        let work = if must_stay {
            STAYING_WORK
        } else {
            SERVING_WORK
        };
        self.work += work * servers.len() as Work;
        self.stuck =
            stuck(&servers, faults, must_stay).map(|claim| (path[..steps].to_vec(), claim));
    }
}
