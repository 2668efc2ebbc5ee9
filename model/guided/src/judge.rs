//! Checks the properties after each step, and looks for clues that a violation is near.
//!
//! The result of a property is cached by the states of the servers that it reads.

use std::hash::{BuildHasher, Hash};
use std::ops::BitOrAssign;

use foldhash::quality::FixedState;
use raftlab_actors::{
    Advance, Allowed, Check, Class, Closeness, Condition, Event, FeatureSet, PROOF_OBLIGATIONS,
    Property, Server, ServerActor, Setup, StepOutput, Witness,
};
use raftlab_proof::OBLIGATIONS;

use crate::Work;
use crate::cluster::{Few, Local, LocalId, Map, Position};
use crate::probe::STAYING_WORK;
use crate::question::{Moved, Questioner};

/// Work of checking one property for one server.
const PROPERTY_WORK: Work = 1;

/// A set of broken internal invariants and proof obligations, with one bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Mistakes {
    invariants: u128,
    obligations: u128,
}

/// Evidence that a position is more promising than others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Clue {
    /// Invariants that were broken on the way there.
    pub mistakes: Mistakes,
    /// Parts of the question that are true there.
    closeness: Closeness,
    /// Those of the wanted features that were used on the way there.
    features: FeatureSet,
    /// Number of waypoints that were passed on the way there.
    waypoints: u32,
}

/// The result of checking some properties.
#[derive(Clone, Copy, Default)]
struct Finding {
    violated: Option<&'static Property>,
    mistakes: Mistakes,
}

/// A property about states. A broken one either ends the search, or is only a clue.
#[derive(Clone, Copy)]
struct Watched {
    property: &'static Property,
    is_goal: bool,
}

/// The servers that a property reads at once.
#[derive(Clone, Copy, Hash)]
enum Scope {
    One,
    Pair,
    All,
}

/// The properties of one world, and their results so far.
#[derive(Default)]
pub(crate) struct Judge {
    /// Actors that also check the internal invariants. There are none if the search needs no such clues.
    pub strict_actors: Vec<ServerActor>,
    /// Work of checking one step against these invariants.
    invariants_work: Work,
    /// The mistakes that count as clues.
    suspected: Mistakes,
    allowed: Allowed,
    of_one: Vec<Watched>,
    of_pair: Vec<Watched>,
    of_all: Vec<Watched>,
    pub question: Option<Questioner>,
    /// Findings by the hash of the servers' states. That is one server, a pair, or all of them. Nearly all are empty, and
    /// take no room.
    findings: Map<u64, Option<Box<Finding>>>,
    /// Features whose use counts as a clue.
    pub wanted: FeatureSet,
    /// Situations that count as a clue if they are passed in this order.
    pub waypoints: &'static [&'static Witness],
    /// Situations that have not been reached yet.
    pub unreached: Vec<&'static Witness>,
    /// Work so far, without that of the question.
    pub work: Work,
}

impl Judge {
    /// Returns the judge that checks the properties of `setup`, and looks for no mistakes.
    pub fn new(setup: &Setup) -> Judge {
        let mut judge = Judge {
            allowed: setup.allowed.clone(),
            ..Judge::default()
        };
        for property in setup.judged() {
            judge.watch(property, true);
        }
        judge
    }

    /// Returns the judge that also checks the internal invariants among the `suspected` mistakes, as clues.
    pub fn with_clues(setup: &Setup, suspected: Mistakes) -> Judge {
        let mut judge = Judge::new(setup);
        judge.suspected = suspected;

        // A question is about a core that is taken to be correct, unless a rule is disabled.
        if judge.question.is_some() && setup.weakening.is_none() {
            return judge;
        }

        let is_goal = |property: &Property| setup.judged().any(|goal| goal.name == property.name);
        let invariants: Vec<_> = Setup::new(setup.bounds.clone())
            .judged()
            .filter(|property| property.class == Class::Invariant && !is_goal(property))
            .filter(|invariant| suspected.has(invariant))
            .collect();
        for invariant in invariants
            .iter()
            .filter(|invariant| !invariant.is_of_a_step())
        {
            judge.watch(invariant, false);
        }
        if !invariants.iter().any(|invariant| invariant.is_of_a_step()) {
            return judge;
        }

        let strict = Setup {
            focus: setup.judged().chain(invariants).collect(),
            allowed: setup.allowed.nothing(),
            ..setup.clone()
        };
        judge.invariants_work = PROPERTY_WORK
            * strict
                .judged()
                .filter(|property| property.is_of_a_step())
                .count() as Work;
        let ids = setup.bounds.ids();
        judge.strict_actors = ids.map(|id| ServerActor::new(id, &strict)).collect();
        judge
    }

    fn watch(&mut self, property: &'static Property, is_goal: bool) {
        let watched = Watched { property, is_goal };
        match property.check {
            // The result of a property about steps is stored in the server.
            Check::One(_)
            | Check::Step(_)
            | Check::Recovery(_)
            | Check::Core(_)
            | Check::NoPanic => self.of_one.push(watched),
            Check::Pair(_) => self.of_pair.push(watched),
            Check::All(_) | Check::Liveness(_) => self.of_all.push(watched),
            Check::Never(condition) => self.question = Some(Questioner::new(property, condition)),
        }
    }

    /// Lets the `actor` of the server `at` handle an event. Returns the server afterwards if it has changed, its output,
    /// and the invariant that the step breaks.
    pub fn react(
        &mut self,
        actor: &ServerActor,
        at: usize,
        server: &Server,
        event: &Event,
    ) -> (Option<Box<Server>>, StepOutput, Mistakes) {
        let react = |actor: &ServerActor| {
            let mut after = Box::new(server.clone());
            let (is_changed, output) = actor.react_in_place(server, &mut after, event);
            (is_changed.then_some(after), output)
        };
        let mut mistakes = Mistakes::default();

        // A server that breaks an invariant halts. So only such a step must be taken again, without the invariants.
        if let Some(strict) = self.strict_actors.get(at) {
            self.work += self.invariants_work;
            let (after, output) = react(strict);
            let Some(broken) = &after.as_deref().unwrap_or(server).violation else {
                return (after, output, mistakes);
            };
            let made = Mistakes::of(broken.property, broken.obligation);
            if self.suspected.contains(made) {
                mistakes = made;
            }
        }

        let (after, output) = react(actor);
        (after, output, mistakes)
    }

    /// Returns the names of those of the `watched` situations that were reached.
    pub fn reached(&self, watched: &[&'static Witness]) -> Vec<&'static str> {
        let is_reached = |name: &&str| {
            self.unreached
                .iter()
                .all(|situation| situation.name != *name)
        };
        watched
            .iter()
            .map(|situation| situation.name)
            .filter(is_reached)
            .collect()
    }

    /// Returns the highest number of stages of a sequence that an execution has met.
    pub fn stages_met(&self) -> usize {
        self.question
            .as_ref()
            .map_or(0, |question| question.stages_met)
    }

    /// Checks the initial position.
    pub fn check_start(&mut self, position: &mut Position, locals: &[Local]) {
        for at in 0..position.servers.len() {
            self.check_state(position, locals, at);
        }
        self.ask(position, locals, None);
    }

    /// Checks a position after the step that has led there.
    pub fn check_step(&mut self, position: &mut Position, locals: &[Local], moved: Moved) {
        if position.servers[moved.at] != moved.before {
            self.check_state(position, locals, moved.at);
        }
        self.ask(position, locals, Some(moved));
        position.clue.features = position.used.common(self.wanted);

        let next_waypoint = self.waypoints.get(position.clue.waypoints as usize);
        if next_waypoint.is_some() || !self.unreached.is_empty() {
            let servers = servers(&position.servers, locals);
            let is_met = |situation: &Witness| situation.is_met(&servers, Some(moved.step));
            self.unreached.retain(|situation| !is_met(situation));
            position.clue.waypoints +=
                u32::from(next_waypoint.is_some_and(|waypoint| is_met(waypoint)));
        }
    }

    /// Checks the properties that read the server `at`.
    fn check_state(&mut self, position: &mut Position, locals: &[Local], at: usize) {
        let ids = &position.servers;
        let mut all = Finding::default();
        let mut check = |scope: Scope, properties: &[Watched], ids: &[LocalId]| {
            if properties.is_empty() {
                return;
            }
            let finding = self.findings.entry(hash((scope, ids))).or_insert_with(|| {
                let of_each_server: Work = properties.iter().map(Watched::work).sum();
                self.work += of_each_server * ids.len() as Work;
                Finding::of(properties, &servers(ids, locals), &self.allowed).map(Box::new)
            });
            if let Some(finding) = finding {
                all.violated = all.violated.or(finding.violated);
                all.mistakes |= finding.mistakes;
            }
        };

        let moved = ids[at];
        check(Scope::One, &self.of_one, &[moved]);
        for other in ids.iter().filter(|other| **other != moved) {
            check(
                Scope::Pair,
                &self.of_pair,
                &[moved.min(*other), moved.max(*other)],
            );
        }
        // The only server of a cluster is paired with itself.
        if ids.len() == 1 {
            check(Scope::Pair, &self.of_pair, ids);
        }
        check(Scope::All, &self.of_all, ids);

        position.violated = position.violated.or(all.violated);
        position.note(all.mistakes);
    }

    /// Evaluates the question, if there is one, after the step that has led to a position.
    fn ask(&mut self, position: &mut Position, locals: &[Local], moved: Option<Moved>) {
        let Some(question) = &mut self.question else {
            return;
        };

        let Advance { closeness, next } =
            question.ask(&position.progress, &position.servers, locals, moved);
        position.has_advanced = !next.is_empty();
        position.progress.extend(next);
        position.clue.closeness = closeness;
        if closeness.is_met {
            position.violated = Some(question.property);
        }
    }

    /// Returns whether a step that changes nothing in a position would still meet a stage of the question.
    pub fn notices(&mut self, position: &Position, locals: &[Local], moved: Moved) -> bool {
        let Some(question) = self
            .question
            .as_mut()
            .filter(|question| question.needs_history)
        else {
            return false;
        };
        // Otherwise the last step has already evaluated every open stage in this state.
        if !question.reads_steps && !position.has_advanced {
            return false;
        }

        let Advance { closeness, next } =
            question.ask(&position.progress, &position.servers, locals, Some(moved));
        closeness.is_met || !next.is_empty()
    }
}

impl Watched {
    /// Returns the work of checking the property, for each server that it reads.
    fn work(&self) -> Work {
        if self.property.is_liveness() {
            STAYING_WORK
        } else {
            PROPERTY_WORK
        }
    }
}

impl Finding {
    /// Returns what is wrong with these `servers`, if anything is.
    fn of(properties: &[Watched], servers: &[&Server], allowed: &Allowed) -> Option<Finding> {
        let mut finding = Finding::default();
        for Watched { property, is_goal } in properties {
            if property.holds(servers).is_ok() {
                continue;
            }
            let is_allowed = allowed.excuses(property.name);
            if !is_goal {
                finding.mistakes |= Mistakes::of(property.name, None);
            } else if !is_allowed {
                finding.violated = finding.violated.or(Some(property));
            }
        }
        (finding.violated.is_some() || !finding.mistakes.is_empty()).then_some(finding)
    }
}

impl Mistakes {
    pub const ALL: Mistakes = Mistakes {
        invariants: u128::MAX,
        obligations: u128::MAX,
    };

    fn of(invariant: &str, obligation: Option<&str>) -> Mistakes {
        let bit = |position: Option<usize>| position.map_or(0, |position| 1 << (position % 128));
        Mistakes {
            invariants: bit(Property::all().position(|known| known.name == invariant)),
            obligations: bit(OBLIGATIONS
                .iter()
                .position(|known| Some(known.name) == obligation)),
        }
    }

    pub fn is_empty(self) -> bool {
        self == Mistakes::default()
    }

    /// Returns the same invariants, with all obligations. One invariant stands for these, and checks them at once.
    pub fn with_all_obligations(self) -> Mistakes {
        Mistakes {
            obligations: u128::MAX,
            ..self
        }
    }

    /// Returns each invariant and each obligation of the set on its own.
    pub fn singles(self) -> Vec<Mistakes> {
        let invariants = Property::all().filter(|invariant| invariant.name != PROOF_OBLIGATIONS);
        let invariants = invariants.map(|invariant| Mistakes::of(invariant.name, None));
        let obligations = OBLIGATIONS
            .iter()
            .map(|obligation| Mistakes::of("", Some(obligation.name)));
        invariants
            .chain(obligations)
            .filter(|single| self.contains(*single))
            .collect()
    }

    /// Returns what a judge must suspect in order to notice this single mistake, and few others.
    pub fn as_suspected(mut self) -> Mistakes {
        if self.obligations == 0 {
            return self.with_all_obligations();
        }
        self |= Mistakes::of(PROOF_OBLIGATIONS, None);
        self
    }

    pub fn contains(self, other: Mistakes) -> bool {
        other.invariants & !self.invariants == 0 && other.obligations & !self.obligations == 0
    }

    fn has(self, invariant: &Property) -> bool {
        self.invariants & Mistakes::of(invariant.name, None).invariants != 0
    }

    /// Returns whether one of the mistakes is not `allowed`.
    pub fn go_beyond(self, allowed: &Allowed) -> bool {
        let invariants = Property::all().filter(|invariant| self.has(invariant));
        let obligations = OBLIGATIONS.iter().map(|obligation| obligation.name);
        let is_broken =
            |name: &&str| self.obligations & Mistakes::of("", Some(name)).obligations != 0;
        invariants
            .map(|invariant| invariant.name)
            .filter(|name| *name != PROOF_OBLIGATIONS)
            .chain(obligations.filter(is_broken))
            .any(|name| !allowed.has(name))
    }

    fn count(self) -> u32 {
        self.invariants.count_ones() + self.obligations.count_ones()
    }
}

impl BitOrAssign for Mistakes {
    fn bitor_assign(&mut self, other: Mistakes) {
        self.invariants |= other.invariants;
        self.obligations |= other.obligations;
    }
}

impl Clue {
    /// Returns how promising the clue is, or 0 if it says nothing. A whole stage of a question counts as much as four
    /// mistakes.
    pub fn strength(&self) -> u32 {
        let stages = u32::try_from(self.stage()).unwrap_or(0);
        25 * (self.mistakes.count() + self.features.count() + self.waypoints)
            + 100 * stages
            + self.closeness.percent
    }

    /// Returns the number of stages of a sequence that were met.
    pub fn stage(&self) -> usize {
        self.closeness.stage
    }

    pub fn key(&self) -> u64 {
        hash(self)
    }
}

pub(crate) fn servers<'a>(ids: &[LocalId], locals: &'a [Local]) -> Few<&'a Server> {
    ids.iter().map(|id| &*locals[id.index()].server).collect()
}

/// Returns a hash that stands for a value. It may differ between machines, so only its equality may be used.
pub(crate) fn hash(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}
