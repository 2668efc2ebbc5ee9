//! The search within one world.

use std::cmp::Reverse;

use raftlab_actors::{Bounds, FeaturePairs, FeatureSet, MessageKinds, Witness};
use raftlab_common::Failure;
use raftlab_common::random::Rng;
use raftlab_core::Set;

use crate::cluster::{EventId, Position};
use crate::judge::Mistakes;
use crate::lead::{Lead, LeadKey};
use crate::planner::VISIT_WORK_MIN;
use crate::probe::{Prober, Probing};
use crate::rounds::Rounds;
use crate::story::{Story, take_similar};
use crate::{Aim, Found, Guided, Work};
use raftlab_search::Method;

/// Maximum number of new leads from one visit.
const NEW_LEADS_MAX: usize = 2;

/// A planned search of one world.
pub(crate) struct Visit {
    pub number: u64,
    pub bounds: Bounds,
    pub strategy: Strategy,
    /// Situations to watch for.
    pub situations: Vec<&'static Witness>,
    pub rng: Rng,
}

/// The way in which a world is searched.
pub(crate) enum Strategy {
    Random(RandomSteps),
    Exhaustive { max_states: u64 },
}

/// The settings of a visit that takes random steps.
pub(crate) struct RandomSteps {
    /// Work after which the visit ends, unless it has a clue.
    pub work_without_clue: Work,
    /// Strength that such a clue must have.
    pub strength_needed: u32,
    /// Work after which it ends in any case.
    pub work: Work,
    /// Internal invariants to check. All of them together double the cost of a step.
    pub suspected: Mistakes,
    /// Features that one execution should use together.
    pub wanted: FeatureSet,
    /// Execution to repeat first, as far as this world allows. It may be empty.
    pub opening: Story,
    /// Leads that the search has already.
    pub known_leads: Set<LeadKey>,
    /// The way in which progress is checked.
    pub probing: Probing,
}

/// The result of a visit.
#[derive(Default)]
pub(crate) struct Visited {
    pub found: Option<Found>,
    /// An execution after which the cluster is stuck.
    pub stuck: Option<Found>,
    /// Work without the evaluations of a question.
    pub work: Work,
    /// Those evaluations, each with a key and its work. The question caches them, so only the first with a key costs any.
    pub evaluations: Vec<(u64, Work)>,
    /// The world, unless no execution is possible in it.
    pub world: Option<Bounds>,
    /// Number of random steps.
    pub steps: u64,
    /// The world and its number of states, if it was searched completely.
    pub complete: Option<(Bounds, u64)>,
    pub leads: Vec<Lead>,
    pub pairs: FeaturePairs,
    pub delivered: MessageKinds,
    /// Names of the situations that were reached.
    pub reached: Vec<&'static str>,
    /// Highest number of stages of a sequence that an execution has met.
    pub stages_met: usize,
}

impl Visit {
    pub fn run(&self, guided: &Guided) -> Result<Visited, Failure> {
        match &self.strategy {
            Strategy::Random(steps) => self.take_random_steps(guided, steps),
            Strategy::Exhaustive { max_states } => self.search_all_states(guided, *max_states),
        }
    }

    fn take_random_steps(&self, guided: &Guided, steps: &RandomSteps) -> Result<Visited, Failure> {
        let mut cluster = guided.cluster(self.bounds.clone(), steps.suspected);
        cluster.judge.wanted = steps.wanted;
        cluster.judge.unreached.clone_from(&self.situations);
        let rng = Rng::for_walk(!guided.method.seed, self.number);
        let mut prober = Prober::new(&steps.probing, &cluster, rng);
        let mut rounds = Rounds::new(cluster, self.rng.clone());

        let mut visited = Visited::default();
        let opening = steps.opening.path_in(&mut rounds.cluster);
        let violating = explore(&mut rounds, &opening, |rounds, position| {
            visited.pairs.insert_all(position.used);
            prober.probe(&position.path, &rounds.cluster);
            if prober.stuck.is_some() && guided.ends_when_stuck() {
                return false;
            }
            let has_clue = rounds.archive.strongest_clue >= steps.strength_needed;
            let limit = if has_clue {
                steps.work
            } else {
                steps.work_without_clue
            };
            rounds.cluster.estimated_work() < limit && !guided.method.is_interrupted()
        });

        let cluster = &rounds.cluster;
        let confirmed = |(path, property): (Vec<EventId>, _)| {
            cluster.confirm(&path, property).map(|violation| Found {
                bounds: self.bounds.clone(),
                violation,
            })
        };
        let violating = violating.and_then(|end| Some((end.path, end.violated?)));
        visited.found = violating.map(confirmed).transpose()?;
        visited.stuck = prober.stuck.map(confirmed).transpose()?;
        if steps.probing.is_goal {
            visited.work += prober.work;
        }

        visited.reached = cluster.judge.reached(&self.situations);
        visited.stages_met = cluster.judge.stages_met();
        visited.steps = cluster.steps;
        visited.delivered = cluster.delivered();
        visited.world = (cluster.steps > 0).then(|| self.bounds.clone());

        // The use of features is no reason to come back to a world.
        if visited.found.is_none() && !matches!(guided.aim, Aim::Pairs) {
            for position in worth_a_lead(&mut rounds, steps) {
                let (lead, work) =
                    Lead::new(&position, &mut rounds.cluster, guided, steps.suspected);
                visited.leads.push(lead);
                visited.work += work;
            }
        }
        // A world in which the prefix is not possible must cost something, too.
        visited.work += rounds.cluster.work().max(VISIT_WORK_MIN / 6);
        let question = rounds.cluster.judge.question;
        visited.evaluations = question.map_or_default(|question| question.evaluations);
        Ok(visited)
    }

    fn search_all_states(&self, guided: &Guided, max_states: u64) -> Result<Visited, Failure> {
        let guided = Guided {
            situations: self.situations.clone(),
            ..guided.clone()
        };
        // One thread always stops at the same state.
        let method = Method {
            max_states: Some(max_states),
            cancellation: guided.method.cancellation.clone(),
            ..Method::default()
        };
        let unreduced = false;
        let result = guided.search_one_world(self.bounds.clone(), unreduced, &method)?;

        let is_complete = result.limit.is_none() && result.violation.is_none() && result.states > 0;
        Ok(Visited {
            work: result.work,
            world: (result.states > 0).then(|| self.bounds.clone()),
            complete: is_complete.then(|| (self.bounds.clone(), result.states)),
            reached: result.reached,
            delivered: result.delivered,
            stages_met: result.stages_met,
            found: result.violation.map(|violation| Found {
                bounds: self.bounds.clone(),
                violation,
            }),
            ..Visited::default()
        })
    }
}

/// Returns the positions that become leads: those with the strongest new clues. A visit that has gone on for a clue also
/// renews a known one, because this execution may be simpler, or lead further.
fn worth_a_lead(rounds: &mut Rounds, steps: &RandomSteps) -> Vec<Position> {
    let servers = rounds.cluster.bounds().servers;
    let is_known =
        |position: &&Position| steps.known_leads.contains(&(position.clue.key(), servers));
    let (known, mut chosen): (Vec<_>, Vec<_>) = rounds.archive.clues().partition(is_known);

    chosen.sort_by_key(|position| Reverse(position.clue.strength()));
    chosen.dedup_by_key(|position| position.clue);
    chosen.truncate(NEW_LEADS_MAX);

    if !known.is_empty() && rounds.archive.strongest_clue >= steps.strength_needed {
        chosen.push(rounds.rng.one_of(&known));
    }
    chosen.into_iter().cloned().collect()
}

/// Plays a few rounds at a time, and returns the first position with a violation.
///
/// The archive begins with the positions along the `opening`. `goes_on` gets the position at which each attempt has
/// ended, and returns whether to make another one.
pub(crate) fn explore(
    rounds: &mut Rounds,
    opening: &[EventId],
    mut goes_on: impl FnMut(&Rounds, &Position) -> bool,
) -> Option<Position> {
    let mut position = rounds.cluster.start()?;
    rounds.offer(&position);
    let mut along_opening = Vec::new();
    for id in opening {
        along_opening.push(position.clone());
        take_similar(&mut rounds.cluster, &mut position, *id);
        if position.violated.is_some() {
            break;
        }
        rounds.offer(&position);
    }

    while position.violated.is_none() {
        if !goes_on(rounds, &position) || !rounds.archive.keep_fresh(&mut rounds.rng) {
            return None;
        }
        if opening.is_empty() || rounds.rng.one_in(2) {
            position = rounds.archive.choose(&mut rounds.rng);
        } else {
            let cut = rounds.rng.below(opening.len());
            position = with_detour(rounds, along_opening[cut].clone(), &opening[cut..]);
        }
        for _ in 0..=rounds.rng.below(3) {
            rounds.play(&mut position);
        }
    }
    Some(position)
}

/// Plays a round or two from a `position`, and then the `rest` of an opening. That makes the opening's mistake in
/// another situation, where it may do harm.
fn with_detour(rounds: &mut Rounds, mut position: Position, rest: &[EventId]) -> Position {
    for _ in 0..=rounds.rng.below(2) {
        rounds.play(&mut position);
    }
    for id in rest {
        if position.violated.is_none() {
            take_similar(&mut rounds.cluster, &mut position, *id);
        }
    }
    rounds.offer(&position);
    position
}
