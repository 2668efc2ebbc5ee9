//! The breadth-first search of one world.
//!
//! Our engine does this wherever it can. But it stores only states, drops dead messages, and skips the steps that change
//! nothing. So a question that needs more gets a plain search without any reduction, which is much slower.

use std::collections::{HashSet, VecDeque};
use std::time::Instant;

use raftlab_actors::{Bounds, MessageKinds, NetworkKind, Setup, Violation, Witness};
use raftlab_common::Failure;
use raftlab_engine::Limit;

use crate::cluster::{Cluster, Position};
use crate::judge::Judge;
use crate::{Guided, Work};
use raftlab_search::{Method, search};

/// Work of one state in our engine.
pub(crate) const STATE_WORK: Work = 16;

/// Work that a plain search may do for each state of its limit. It gets only a few steps deep in a large world, so
/// random steps should soon take over.
const PLAIN_STATE_WORK: Work = STATE_WORK / 8;

/// The result of a search of one world.
#[derive(Debug, Default)]
pub struct OneWorld {
    /// The first violation.
    pub violation: Option<Violation>,
    /// Number of states that were visited.
    pub states: u64,
    /// The limit that has stopped the search, if one has.
    pub limit: Option<Limit>,
    /// Names of those of [`Guided::situations`] that were reached.
    pub reached: Vec<&'static str>,
    /// Highest number of stages of a sequence that an execution has met.
    pub stages_met: usize,
    pub(crate) delivered: MessageKinds,
    pub(crate) work: Work,
}

impl Guided {
    /// Searches all states of one world, within the limits of `method`. Unless it is `unreduced`, it uses symmetry and drops
    /// dead messages where it can. A plain search counts its work, and not its states, against the limit on states.
    ///
    /// # Errors
    ///
    /// Fails if the model or a search has a bug.
    pub fn search_one_world(
        &self,
        bounds: Bounds,
        unreduced: bool,
        method: &Method,
    ) -> Result<OneWorld, Failure> {
        let setup = self.setup(bounds);
        if setup.needs_history() {
            let mut judge = Judge::new(&setup);
            judge.unreached.clone_from(&self.situations);
            let mut cluster = Cluster::new(setup, judge, &self.prefix());

            let mut result = search_plainly(&mut cluster, method)?;
            result.reached = cluster.judge.reached(&self.situations);
            result.stages_met = cluster.judge.stages_met();
            result.delivered = cluster.delivered();
            result.work = cluster.estimated_work();
            return Ok(result);
        }

        let setup = Setup {
            unreduced,
            situations: self.situations.clone(),
            ..setup
        };
        let result = search("one world", setup, method, &|_| ())?;
        let states = result.report.progress.states;
        let is_reached = |situation: &&&Witness| result.has_reached(situation);
        Ok(OneWorld {
            states,
            limit: result.limit(),
            reached: self
                .situations
                .iter()
                .filter(is_reached)
                .map(|situation| situation.name)
                .collect(),
            stages_met: 0,
            work: states * STATE_WORK,
            delivered: result.delivered,
            violation: result.violation,
        })
    }
}

fn search_plainly(cluster: &mut Cluster, method: &Method) -> Result<OneWorld, Failure> {
    let began = Instant::now();
    let mut result = OneWorld::default();
    let mut known = HashSet::new();
    let mut queue = VecDeque::new();
    let mut arrivals = Vec::from_iter(cluster.start());

    loop {
        for position in arrivals {
            if let Some(property) = position.violated {
                // In an ordered network, a position's path lacks the losses of messages.
                let mut violation = cluster.confirm(&position.path, property)?;
                violation.shortest = cluster.bounds().network != NetworkKind::Ordered;
                result.violation = Some(violation);
                result.limit = Some(Limit::Violation);
                return Ok(result);
            }
            if known.insert(cluster.fingerprint(&position)) {
                result.states += 1;
                queue.push_back(position);
            }
        }

        let Some(position) = queue.pop_front() else {
            return Ok(result);
        };
        result.limit = reached_limit(&position, cluster, method, began);
        if result.limit.is_some() {
            return Ok(result);
        }
        arrivals = successors(&position, cluster);
    }
}

/// Returns the limit that forbids going on from a `position`, if there is one.
fn reached_limit(
    position: &Position,
    cluster: &Cluster,
    method: &Method,
    began: Instant,
) -> Option<Limit> {
    if method.is_interrupted() {
        Some(method.cancellation.limit())
    } else if method.must_stop(began) {
        Some(Limit::Time)
    } else if method
        .max_depth
        .is_some_and(|depth| position.path.len() >= depth as usize)
    {
        Some(Limit::Depth)
    } else if method
        .max_states
        .is_some_and(|states| cluster.estimated_work() >= states * PLAIN_STATE_WORK)
    {
        Some(Limit::States)
    } else {
        None
    }
}

/// Returns the positions to which one step leads.
fn successors(position: &Position, cluster: &mut Cluster) -> Vec<Position> {
    let mut events: Vec<_> = position
        .network
        .iter()
        .map(|message| message.delivery)
        .collect();
    for at in 0..position.servers.len() {
        events.extend(cluster.causes(position, at).iter());
    }

    // Most events change nothing, so one copy serves until a step is taken.
    let mut successors = Vec::new();
    let mut next = position.clone();
    for id in events {
        cluster.take(&mut next, id);
        if next.path.len() > position.path.len() {
            cluster.charge(2);
            successors.push(std::mem::replace(&mut next, position.clone()));
        }
    }
    successors
}
