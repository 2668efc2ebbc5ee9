//! Makes an example short: few steps, few servers and few features.
//!
//! Removing steps is not enough, because a random execution often takes a detour on which all later steps depend. So
//! the example's world is lowered to what it needs, and searched again: at random, and at last exhaustively.

use raftlab_actors::{Bounds, LEADER_STAYS, Property, RaftModel, Setup, Violation, stuck};
use raftlab_common::Failure;
use raftlab_common::random::Rng;
use raftlab_engine::Reductions;

use crate::cluster::{Cluster, EventId};
use crate::judge::{Judge, Mistakes};
use crate::rounds::Rounds;
use crate::story::{Story, shortened};
use crate::visit::explore;
use crate::{Aim, Found, Guided, Work};
use raftlab_search::{Method, with_servers_in_order};

/// Number of servers that an example should have. A smaller cluster tolerates no failure, and so shows little.
const SERVERS: usize = 3;

/// Number of steps that an example may gain in return for a simpler world.
const STEPS_FOR_SIMPLICITY: usize = 2;

/// Work of one random search for another example.
const SEARCH_WORK: Work = 300_000;

/// Number of such searches in the final world, if that is too large for an exhaustive search.
const FINAL_SEARCHES: u64 = 16;

/// Maximum number of states of the exhaustive search for a shortest example.
const STATES_MAX: u64 = 200_000;

/// The same for an example about progress, which runs the cluster from each state.
const PROGRESS_STATES_MAX: u64 = 10_000;

/// A function that returns whether a violation may replace the one that was found first.
type IsAcceptable<'a> = &'a dyn Fn(&Violation) -> bool;

/// The simplest example so far.
struct Shrinker<'a> {
    /// The search that has found the example, but only for its property.
    guided: Guided,
    is_acceptable: IsAcceptable<'a>,
    best: Found,
    /// Number of random searches so far.
    searches: u64,
}

impl Guided {
    /// Returns a violation of the same property with as few steps, servers and features as a few seconds of work can
    /// find. Only a violation that `is_acceptable` replaces the one that was `found`. After a cancellation, steps and
    /// features are still removed, but nothing is searched.
    ///
    /// # Errors
    ///
    /// Fails if a replay does not confirm a violation, which is a bug.
    pub fn shrink(&self, found: Found, is_acceptable: IsAcceptable) -> Result<Found, Failure> {
        let mut shrinker = Shrinker {
            guided: Guided {
                focus: vec![found.violation.property],
                situations: Vec::new(),
                aim: Aim::Violation,
                ..self.clone()
            },
            is_acceptable,
            best: found,
            searches: 0,
        };
        shrinker.lower_by_replay()?;
        shrinker.add_servers()?;
        shrinker.lower_by_search()?;

        shrinker.try_command()?;
        if !shrinker.find_shortest()? {
            for _ in 0..FINAL_SEARCHES {
                shrinker.try_search(shrinker.best.bounds.clone(), 0)?;
            }
            shrinker.lower_by_search()?;
        }
        Ok(with_fewest_faults(shrinker.renamed()))
    }
}

impl Shrinker<'_> {
    fn steps(&self) -> usize {
        self.best.violation.steps()
    }

    /// Returns the steps of the example that follow the prefix.
    fn story(&self) -> Story {
        Story::of_actions(&self.best.violation.actions).after(&self.guided.prefix())
    }

    /// Returns the worlds that differ from the example's by one lower bound.
    fn lower_worlds(&self) -> Vec<Bounds> {
        let servers_min = self.best.bounds.servers.min(SERVERS);
        // Without these two, even correct Raft does not withstand lasting faults.
        let defences = |bounds: &Bounds| (bounds.features.pre_vote, bounds.features.check_quorum);
        let needs_defences = self.best.violation.property.drawn_faults().is_some();

        let mut worlds = self.best.bounds.lowered();
        worlds.retain(|bounds| {
            bounds.servers >= servers_min
                && (!needs_defences || defences(bounds) == defences(&self.best.bounds))
                && bounds.trivial().is_none()
                && self.guided.given.allows(bounds)
        });
        worlds
    }

    /// Removes the steps that the example does not need, and lowers each bound as long as its steps remain a violation.
    fn lower_by_replay(&mut self) -> Result<(), Failure> {
        let mut worlds = vec![self.best.bounds.clone()];
        let mut is_first = true;
        while let Some(bounds) = worlds.pop() {
            let setup = self.guided.setup(bounds.clone());
            let judge = Judge::new(&setup);
            let mut cluster = Cluster::new(setup, judge, &self.guided.prefix());
            let path = self.story().path_in(&mut cluster);

            let shorter = short_violation(&mut cluster, &path, self.best.violation.property)?;
            if self.accept(bounds, shorter, 0) || is_first {
                worlds = self.lower_worlds();
                worlds.reverse();
            }
            is_first = false;
        }
        Ok(())
    }

    /// Searches each lower world, until none has an example.
    fn lower_by_search(&mut self) -> Result<(), Failure> {
        let mut worlds = self.lower_worlds();
        while let Some(bounds) = worlds.pop() {
            if self.try_search(bounds, STEPS_FOR_SIMPLICITY)? {
                worlds = self.lower_worlds();
            }
        }
        Ok(())
    }

    /// Replaces an example with one or two servers by one with three, if there is such an example.
    fn add_servers(&mut self) -> Result<(), Failure> {
        let Some(missing) = SERVERS.checked_sub(self.best.bounds.servers) else {
            return Ok(());
        };
        let bounds = Bounds {
            servers: SERVERS,
            initial_voters: self
                .best
                .bounds
                .initial_voters
                .map(|voters| voters + missing),
            ..self.best.bounds.clone()
        };
        if missing > 0 && self.guided.given.allows(&bounds) {
            self.try_search(bounds, usize::MAX)?;
        }
        Ok(())
    }

    /// Searches a world at random. Returns whether that gives an example with at most `extra_steps` more steps.
    fn try_search(&mut self, bounds: Bounds, extra_steps: usize) -> Result<bool, Failure> {
        self.searches += 1;
        let rng = Rng::for_walk(!self.guided.method.seed, self.searches);
        let mut rounds = Rounds::new(self.guided.cluster(bounds.clone(), Mistakes::ALL), rng);

        // The first steps of the example are a good place to start.
        let mut opening = self.story().path_in(&mut rounds.cluster);
        opening.truncate(rounds.rng.below(opening.len().max(1)));

        let violating = explore(&mut rounds, &opening, |rounds, _| {
            rounds.cluster.estimated_work() < SEARCH_WORK && !self.guided.method.is_interrupted()
        });
        let Some(position) = violating else {
            return Ok(false);
        };

        let property = self.best.violation.property;
        let violation = short_violation(&mut rounds.cluster, &position.path, property)?;
        let is_accepted = self.accept(bounds, violation, extra_steps);
        if is_accepted {
            self.lower_by_replay()?;
        }
        Ok(is_accepted)
    }

    /// Looks for a shorter example that has a client's command. One command can often do what took a whole election.
    fn try_command(&mut self) -> Result<(), Failure> {
        let bounds = Bounds {
            max_proposals: 1,
            ..self.best.bounds.clone()
        };
        let given = self.guided.given.applied_to(&bounds);
        if self.best.bounds.max_proposals > 0 || given.is_none_or(|given| given.max_proposals == 0)
        {
            return Ok(());
        }

        let shorter = self.breadth_first(&bounds, self.steps().saturating_sub(1))?;
        let shorter = shorter.filter(|violation| violation.steps() < self.steps());
        if self.accept(bounds, shorter, 0) {
            self.lower_by_replay()?;
        }
        Ok(())
    }

    /// Returns a shortest violation in a world, if it has at most so many `steps`, and the search is small.
    fn breadth_first(&self, bounds: &Bounds, steps: usize) -> Result<Option<Violation>, Failure> {
        let method = Method {
            reductions: Reductions::NONE,
            max_depth: steps
                .saturating_sub(self.guided.prefix().len())
                .try_into()
                .ok(),
            max_states: Some(if self.best.violation.property.is_liveness() {
                PROGRESS_STATES_MAX
            } else {
                STATES_MAX
            }),
            cancellation: self.guided.method.cancellation.clone(),
            ..Method::default()
        };
        let unreduced = false;
        let result = self
            .guided
            .search_one_world(bounds.clone(), unreduced, &method)?;
        Ok(result.violation)
    }

    /// Searches the example's world breadth first. Returns whether the example is now known to be a shortest one.
    fn find_shortest(&mut self) -> Result<bool, Failure> {
        loop {
            let bounds = self.best.bounds.clone();
            let shortest = self.breadth_first(&bounds, self.steps())?;
            if !self.accept(bounds.clone(), shortest, 0) {
                return Ok(false);
            }

            // The new example may need less. A world with lower bounds has other executions, so it is searched again.
            let shortest_steps = self.steps();
            let is_shortest = self.best.violation.shortest;
            self.lower_by_replay()?;
            if self.best.bounds == bounds {
                self.best.violation.shortest = is_shortest && self.steps() == shortest_steps;
                return Ok(true);
            }
        }
    }

    /// Makes a `violation` the example, unless it has over `extra_steps` more steps. Returns whether it did.
    fn accept(&mut self, bounds: Bounds, violation: Option<Violation>, extra_steps: usize) -> bool {
        let steps_max = self.steps().saturating_add(extra_steps);
        let Some(violation) = violation else {
            return false;
        };
        let is_better = violation.steps() <= steps_max && (self.is_acceptable)(&violation);
        if is_better {
            self.best = Found { bounds, violation };
        }
        is_better
    }

    /// Returns the example with its servers renamed so that n1 acts first. A prefix keeps its names.
    fn renamed(self) -> Found {
        if self.guided.prefix.is_some() {
            return self.best;
        }

        // An unreduced model has no symmetries. If the reduced one lacks a step of the example, the names stay.
        let model = RaftModel::new(Setup {
            unreduced: false,
            remove_dead: false,
            ..self.guided.setup(self.best.bounds.clone())
        });
        let Found { bounds, violation } = self.best;
        let renamed = with_servers_in_order(
            &model,
            violation.property,
            &violation.actions,
            violation.shortest,
        );
        Found {
            bounds,
            violation: renamed.unwrap_or(violation),
        }
    }
}

/// Returns an example without those of its lasting faults that it no longer needs.
fn with_fewest_faults(mut found: Found) -> Found {
    let violation = &mut found.violation;
    let must_stay = violation.property.name == LEADER_STAYS.name;
    if let Some(faults) = violation.property.drawn_faults()
        && let Some(claim) = stuck(&violation.last().servers(), faults, must_stay)
        && let Some(why) = violation.violates(claim)
    {
        violation.property = claim;
        violation.why = why;
    }
    found
}

/// Replays a `violation` in the world of `setup`, and removes all steps that it does not need. Returns `None` if the
/// steps do not violate the property there.
///
/// # Errors
///
/// Fails if a replay does not confirm a violation, which is a bug.
pub fn without_needless_steps(
    setup: Setup,
    violation: &Violation,
) -> Result<Option<Violation>, Failure> {
    let setup = Setup {
        focus: vec![violation.property],
        unreduced: true,
        ..setup
    };
    let judge = Judge::new(&setup);
    let mut cluster = Cluster::new(setup, judge, &Story::default());
    let path = Story::of_actions(&violation.actions).path_in(&mut cluster);
    short_violation(&mut cluster, &path, violation.property)
}

/// Removes steps from `path` as long as the rest violates the `property`, and confirms the result.
fn short_violation(
    cluster: &mut Cluster,
    path: &[EventId],
    property: &'static Property,
) -> Result<Option<Violation>, Failure> {
    let end = shortened(cluster, path, &|position| position.violated.is_some());
    end.map(|end| cluster.confirm(&end.path, property))
        .transpose()
}
