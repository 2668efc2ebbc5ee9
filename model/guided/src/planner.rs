//! Chooses the world of each visit, from what the earlier visits have seen.

use std::collections::HashSet;

use foldhash::fast::FixedState;
use raftlab_actors::{Bounds, FeatureSet, Property, Weakening};
use raftlab_common::Failure;
use raftlab_common::random::Rng;
use raftlab_core::{Map, Set};

use crate::judge::{Mistakes, hash};
use crate::lead::{Lead, LeadKey};
use crate::one_world::STATE_WORK;
use crate::question::late_stage;
use crate::story::Story;
use crate::visit::{RandomSteps, Strategy, Visit, Visited};
use crate::{Aim, Covered, Guided, Probing, Work, worlds};

/// Factor by which a clue makes a visit longer. The mere use of a wanted feature earns less.
const CLUE_EXTENSION: Work = 8;
const FEATURE_EXTENSION: Work = 4;

/// Work during which every visit checks all internal invariants.
const SCOUTING_WORK: Work = 200_000;

/// Number of visits at the start that go to plain worlds, so that an easy search ends with a plain example.
const PLAIN_VISITS: u64 = 8;

/// Work of the shortest visit, and of the longest.
pub(crate) const VISIT_WORK_MIN: Work = 6_000;
const VISIT_WORK_MAX: Work = 1_000_000;

/// Work from which a visit is long enough for a [deep](worlds::deep) world.
const DEEP_VISIT_WORK: Work = 40_000;

/// Maximum number of states in a short exhaustive search, and in a long one.
const FEW_STATES: u64 = 100_000;
const MANY_STATES: u64 = 1_000_000;

/// Exhaustive searches get one part in this many of the work.
const EXHAUSTIVE_SHARE: Work = 8;

/// Work after which they begin. Random steps find most violations sooner.
const EXHAUSTIVE_START: Work = 12_000_000;

/// Number of evaluations of a question at which they are forgotten, so that a long search does not fill the memory.
const EVALUATED_MAX: usize = 1 << 21;

/// Number of worlds that are drawn in vain before the given bounds count as impossible.
const DRAWS_MAX: usize = 100_000;

/// The knowledge that the search has gathered about worlds.
pub(crate) struct Planner<'a> {
    guided: &'a Guided,
    pub covered: Covered,
    /// The way in which progress is checked from now on.
    probing: Probing,
    /// The simplest lead for each clue and each number of servers.
    leads: Vec<Lead>,
    /// The lead of [`Guided::precedent`].
    precedent: Option<Lead>,
    /// Work that the visits to its worlds may take.
    precedent_work: Work,
    /// Position in `leads` by the key of the lead.
    lead_of_clue: Map<LeadKey, usize>,
    /// All mistakes that were seen so far.
    mistakes: Mistakes,
    /// Worlds for which an exhaustive search was planned, in their text form.
    searched: Set<String>,
    /// Work that those searches may take.
    exhaustive_work: Work,
    /// Hashes of the worlds in which random steps were taken.
    visited_worlds: HashSet<u64, FixedState>,
    /// Keys of the evaluations of a question that have been paid for.
    evaluated: HashSet<u64, FixedState>,
}

impl<'a> Planner<'a> {
    pub fn new(guided: &'a Guided) -> Planner<'a> {
        let precedent = guided.precedent.as_ref();
        let precedent = precedent.map(|precedent| Lead::of_precedent(precedent, guided));
        Planner {
            guided,
            covered: Covered {
                unreached: guided.situations.clone(),
                ..Covered::default()
            },
            probing: guided.probing.clone(),
            leads: Vec::new(),
            lead_of_clue: Map::new(),
            mistakes: precedent.as_ref().map_or_default(|lead| lead.clue.mistakes),
            precedent,
            precedent_work: 0,
            searched: Set::new(),
            exhaustive_work: 0,
            visited_worlds: HashSet::default(),
            evaluated: HashSet::default(),
        }
    }

    /// Plans the visit with this `number`.
    pub fn plan(&mut self, number: u64) -> Result<Visit, Failure> {
        let mut rng = Rng::for_walk(self.guided.method.seed, number);
        let (bounds, strategy) = match self.exhaustive_search(number, &mut rng) {
            Some((bounds, max_states)) => (bounds, Strategy::Exhaustive { max_states }),
            None => match self.search_beside_precedent(&mut rng) {
                Some(planned) => planned,
                None => self.random_search(number, &mut rng)?,
            },
        };
        Ok(Visit {
            number,
            bounds,
            strategy,
            situations: self.covered.unreached.clone(),
            rng,
        })
    }

    /// Takes in the result of the next visit.
    pub fn learn(&mut self, visited: Visited) {
        let covered = &mut self.covered;
        covered.work += visited.work;
        if self.evaluated.len() > EVALUATED_MAX {
            self.evaluated.clear();
        }
        for (key, work) in visited.evaluations {
            if self.evaluated.insert(key) {
                covered.work += work;
            }
        }

        if let Some(world) = visited.world {
            covered.extent.include(&world);
            if visited.steps > 0 {
                self.visited_worlds.insert(hash(world.to_string()));
            }
        }
        covered.worlds = self.visited_worlds.len() as u64;
        covered.steps += visited.steps;
        covered.stages_met = covered.stages_met.max(visited.stages_met);
        covered.complete.extend(
            visited
                .complete
                .filter(|world| !covered.complete.contains(world)),
        );
        covered.pairs.extend(&visited.pairs);
        covered.delivered.extend(visited.delivered);
        covered
            .unreached
            .retain(|situation| !visited.reached.contains(&situation.name));

        for lead in visited.leads {
            self.mistakes |= lead.clue.mistakes;
            let position = *self
                .lead_of_clue
                .get_or_insert(lead.key(), self.leads.len());
            match self.leads.get_mut(position) {
                None => self.leads.push(lead),
                Some(known) if lead.complexity() <= known.complexity() => {
                    *known = lead;
                }
                Some(_) => {}
            }
        }
    }

    /// Takes in that a `claim` about progress fails. If it is allowed to, the others are still checked.
    pub fn note_stuck(&mut self, claim: &Property) {
        if self.guided.allowed.excuses(claim.name) {
            self.probing.claims.retain(|other| other.name != claim.name);
        } else {
            self.probing.claims.clear();
            self.covered.is_stuck = true;
        }
    }

    /// Returns a world for an exhaustive search and its limit on states, if such a search is due.
    ///
    /// It finds what is only a dozen steps deep but needs exactly the right ones, such as many double votes.
    fn exhaustive_search(&mut self, number: u64, rng: &mut Rng) -> Option<(Bounds, u64)> {
        if number == 0 {
            let bounds = self.guided.first_world.clone()?;
            let max_states = MANY_STATES.min(self.guided.budget / 2 / STATE_WORK);
            return Some((bounds, max_states));
        }
        let due_at = EXHAUSTIVE_START + EXHAUSTIVE_SHARE * self.exhaustive_work;
        let has_other_goal = matches!(self.guided.aim, Aim::Pairs) || self.guided.probing.is_goal;
        if has_other_goal || self.covered.work < due_at {
            return None;
        }

        // The first search is a long one, in the simplest world with a clue.
        let (drawn, max_states) = match self.simplest_lead(|_| true) {
            Some(lead) if self.searched.is_empty() => (worlds::deeper(&lead.bounds), MANY_STATES),
            _ => {
                let lead = self.strong_lead(rng).map(|lead| lead.bounds.clone());
                let is_long = lead.is_some() && rng.one_in(4);
                let max_states = if is_long { MANY_STATES } else { FEW_STATES };
                (worlds::small(&lead.unwrap_or_default(), rng), max_states)
            }
        };

        let is_new = self.searched.insert(drawn.to_string());
        let bounds = self.completed(drawn).filter(|_| is_new)?;
        self.exhaustive_work += max_states * STATE_WORK;
        Some((bounds, max_states))
    }

    /// Returns the lead that `counts` and has the fewest features, and if possible three servers.
    pub fn simplest_lead(&self, counts: impl Fn(&Lead) -> bool) -> Option<&Lead> {
        self.leads
            .iter()
            .filter(|lead| counts(lead))
            .min_by_key(|lead| {
                (
                    lead.bounds.servers != 3,
                    lead.complexity(),
                    lead.bounds.max_term,
                )
            })
    }

    /// Draws a world for a random search, and says how to search it.
    fn random_search(&self, number: u64, rng: &mut Rng) -> Result<(Bounds, Strategy), Failure> {
        let mut steps = self.random_steps(rng);
        let may_be_deep = steps.work_without_clue >= DEEP_VISIT_WORK;
        for attempt in 0..DRAWS_MAX {
            // A deep world owes nothing to the leads: the mistakes that are easy to make may all be harmless.
            let is_deep = may_be_deep && rng.one_in(2);
            let lead = self.strong_lead(rng).filter(|_| !is_deep && !rng.one_in(3));
            let mut drawn = match lead {
                _ if number < PLAIN_VISITS && attempt == 0 => {
                    worlds::plain(usize::from(number > 0), rng)
                }
                Some(lead) => worlds::around(&lead.bounds, rng),
                None if is_deep => worlds::deep(rng),
                None => worlds::fresh(rng),
            };

            if self.guided.probing.is_goal {
                worlds::aim_at_progress(&mut drawn, rng);
            }
            if self.guided.looks_for_stale_reads() {
                worlds::aim_at_stale_reads(&mut drawn, rng);
            }

            let first_world = self.unfinished_first_world().filter(|_| rng.one_in(2));
            if let Some(bounds) = first_world.cloned().or_else(|| self.completed(drawn))
                && bounds.allowed_features().contains(steps.wanted)
            {
                // Going on from the lead's execution saves finding it again. A fresh start may find a better one,
                // but would seldom get as far in a sequence.
                if let Some(lead) = lead.filter(|lead| lead.clue.stage() > 0 || !rng.one_in(4)) {
                    steps.opening = lead.opening_in(&bounds);
                }
                if is_deep && steps.suspected != Mistakes::ALL {
                    steps.suspected = Mistakes::default();
                }
                return Ok((bounds, Strategy::Random(steps)));
            }
        }
        Err(Failure::usage(
            "the random search draws no world with these bounds: give fewer of them",
        ))
    }

    /// Returns a short search of a small world with the features of the precedent or of a later mistake, if such a search is due.
    ///
    /// Damage that needs a second feature is soon found in the right world, so these visits try many. They get half of
    /// the work until half of the budget is spent: the precedent may be harmless.
    fn search_beside_precedent(&mut self, rng: &mut Rng) -> Option<(Bounds, Strategy)> {
        let work = self.covered.work;
        let is_due = 2 * self.precedent_work <= work && 2 * work < self.guided.budget;
        // Without a precedent, the mistakes may still be those of a new design. A disabled rule is the only mistake.
        let is_of_edit = self.guided.weakening.is_none() && !self.mistakes.is_empty();
        if !is_due || !(self.precedent.is_some() || is_of_edit) {
            return None;
        }
        let is_later = self.precedent.is_none() || rng.one_in(2);
        let suspect = self.suspect(rng).filter(|_| is_later);
        let lead = suspect.map(|(_, lead)| lead).or(self.precedent.as_ref())?;

        let mut drawn = worlds::beside(&lead.bounds, rng);
        worlds::aim_at_stale_reads(&mut drawn, rng);
        let bounds = self.completed(drawn)?;
        let mut steps = self.random_steps(rng);

        // A clue earns nothing here: with an intended deviation, every visit has one. For the same reason, some
        // visits do not look for clues.
        steps.work = 2 * steps.work_without_clue;
        steps.work_without_clue = steps.work;
        if let Some((mistake, _)) = suspect {
            steps.suspected = mistake.as_suspected();
            steps.opening = lead.opening_in(&bounds);
        } else if rng.one_in(2) {
            steps.opening = lead.opening_in(&bounds);
        } else {
            steps.suspected = Mistakes::default();
        }
        self.precedent_work += steps.work;
        Some((bounds, Strategy::Random(steps)))
    }

    /// Draws one of the mistakes so far, with a lead that has it. Each is equally likely, so that the many deviations
    /// of a new design do not crowd out its one bug.
    fn suspect(&self, rng: &mut Rng) -> Option<(Mistakes, &Lead)> {
        let singles = self.mistakes.singles();
        let mistake = *singles.get(rng.below(singles.len().max(1)))?;
        let has_it = |lead: &&Lead| lead.clue.mistakes.contains(mistake);
        let leads: Vec<_> = self.leads.iter().filter(has_it).collect();
        Some((mistake, leads.get(rng.below(leads.len().max(1)))?))
    }

    /// Returns the world that the user has described, until it is searched completely, or half of the budget is spent.
    fn unfinished_first_world(&self) -> Option<&Bounds> {
        let first = self.guided.first_world.as_ref()?;
        let is_complete = self
            .covered
            .complete
            .iter()
            .any(|(bounds, _)| bounds == first);
        (!is_complete && self.covered.work < self.guided.budget / 2).then_some(first)
    }

    /// Draws the length of a visit, and the invariants that it checks.
    fn random_steps(&self, rng: &mut Rng) -> RandomSteps {
        // It is not known how long a visit must be. So each length gets about the same share of the work: twice as
        // long is about half as likely. The longer ones begin only when the shorter ones have had their chance.
        let longest = (self.covered.work / 16).clamp(VISIT_WORK_MIN, VISIT_WORK_MAX);
        let mut work = VISIT_WORK_MIN;
        while 2 * work <= longest && rng.below(100) < 55 {
            work *= 2;
        }

        // Once the search has settled on certain invariants, it checks the others only now and then.
        let is_early = self.covered.work < SCOUTING_WORK;
        let checks_all = is_early || rng.one_in(if self.leads.is_empty() { 2 } else { 4 });

        // A clue earns a longer visit if it is as strong as a typical lead.
        let typical_lead = self.leads.get(rng.below(self.leads.len().max(1)));
        let extension = if matches!(self.guided.aim, Aim::Pairs) {
            FEATURE_EXTENSION
        } else {
            CLUE_EXTENSION
        };
        RandomSteps {
            work_without_clue: work,
            strength_needed: typical_lead.map_or(1, |lead| lead.clue.strength()),
            work: (extension * work).min(VISIT_WORK_MAX),
            suspected: if checks_all {
                Mistakes::ALL
            } else {
                self.mistakes.with_all_obligations()
            },
            wanted: self.missing_pair(rng),
            opening: Story::default(),
            known_leads: self.lead_of_clue.keys().copied().collect(),
            probing: self.probing.clone(),
        }
    }

    /// Returns two features that no execution has used together yet, if the search aims at that, and otherwise none.
    fn missing_pair(&self, rng: &mut Rng) -> FeatureSet {
        if !matches!(self.guided.aim, Aim::Pairs) {
            return FeatureSet::default();
        }
        let missing: Vec<_> = self.covered.pairs.missing().collect();
        if missing.is_empty() {
            return FeatureSet::default();
        }
        rng.one_of(&missing)
    }

    /// Returns a random lead. Those with a strong clue are more likely.
    fn strong_lead(&self, rng: &mut Rng) -> Option<&Lead> {
        if self.leads.is_empty() {
            return None;
        }
        let mut leads: Vec<_> = self.leads.iter().collect();
        let stages: Set<_> = leads.iter().map(|lead| lead.clue.stage()).collect();
        let stage = late_stage(&stages, rng);
        leads.retain(|lead| lead.clue.stage() == stage);

        let candidates = (0..2).map(|_| rng.one_of(&leads));
        candidates.max_by_key(|lead| lead.clue.strength())
    }

    /// Returns a `drawn` world with the user's bounds, or `None` if the result makes no sense.
    fn completed(&self, mut drawn: Bounds) -> Option<Bounds> {
        if self.guided.looks_for_stale_reads() && drawn.lease().is_some() {
            drawn.max_reads = drawn.max_reads.max(1);
        }
        // A host bug may show only after a fault of its own, such as a failed write.
        if let Some(Weakening::HostBug(_)) = self.guided.weakening {
            drawn.max_faults = 1;
        }
        let bounds = self.guided.given.applied_to(&drawn)?;
        bounds.trivial().is_none().then_some(bounds)
    }
}
