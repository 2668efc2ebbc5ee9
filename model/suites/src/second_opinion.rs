//! stateright's own checker checks each main property in every run of `check`, and our engine must agree with it.
//!
//! stateright is far slower than our engine, so each property has a small world for this. That world still has a leader
//! change, and exercises the property: it holds there with its rule, and fails without it. One of the worlds also has a
//! client's command and a crash.

use raftlab_actors::witness::{COMMAND_COMMITTED, LEADER_CRASHED, SECOND_LEADER};
use raftlab_actors::{Allowed, Bounds, Setup};
use raftlab_common::{Failure, Verdict};
use raftlab_engine::Reductions;
use raftlab_traces::gallery;

use crate::allowances::need_of;
use crate::main_checks::MainCheck;
use raftlab_search::{Engine, Method, SearchResult, search};

/// The results of both checkers for one main property.
#[derive(Clone, Copy, Debug)]
pub struct SecondOpinion {
    /// The property, its rule and its world.
    pub check: &'static MainCheck,
    /// Results with all rules enabled.
    pub with_rule: Answers,
    /// Results with the property's rule disabled.
    pub without_rule: Answers,
    /// True if the user has allowed the outcome, although the property does not hold only with its rule.
    pub is_excused: bool,
}

/// The results of four searches of the same world.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answers {
    /// Result of stateright's breadth-first search, which drops only redundant messages.
    pub stateright: Answer,
    /// Result of our engine with the same states as stateright.
    pub same_states: Answer,
    /// Result of our engine without any reduction.
    pub unreduced: Answer,
    /// Result of our engine with all reductions.
    pub reduced: Answer,
}

/// The result of one search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The property holds in all states, of which there are this many, and the search has exercised it.
    Holds(u64),
    /// The property holds, but the search has not exercised it, or has seen no leader change.
    Vacuous,
    /// The shortest execution that violates the property has this many steps.
    Fails(usize),
    /// A limit has stopped the search.
    Unknown,
}

impl SecondOpinion {
    /// Searches the small world of a main property with both checkers, within the limits of `method`.
    ///
    /// # Errors
    ///
    /// Fails if a search has a bug.
    pub fn run(
        check: &'static MainCheck,
        allowed: &Allowed,
        method: &Method,
    ) -> Result<SecondOpinion, Failure> {
        let bounds = check.small.parse::<Bounds>();
        let bounds =
            bounds.map_err(|error| Failure::internal(format!("{}: {error}", check.small)))?;

        let mut witnesses = vec![SECOND_LEADER];
        witnesses.extend((bounds.max_proposals > 0).then_some(COMMAND_COMMITTED));
        witnesses.extend((bounds.max_crashes > 0).then_some(LEADER_CRASHED));
        witnesses.extend(
            check
                .property
                .witness
                .filter(|own| own.name != SECOND_LEADER.name),
        );
        let with_rule = Setup {
            focus: vec![check.property],
            witnesses,
            ..Setup::new(bounds)
        };
        let without_rule = Setup {
            weakening: Some(gallery::find(check.rule)?.weakening),
            ..with_rule.clone()
        };

        let mut opinion = SecondOpinion {
            check,
            with_rule: Answers::of(&with_rule, method)?,
            without_rule: Answers::of(&without_rule, method)?,
            is_excused: false,
        };
        opinion.is_excused = match (opinion.with_rule.stateright, opinion.verdict()) {
            (Answer::Fails(_), _) => allowed.excuses(check.property.name),
            (_, Verdict::Vacuous) => allowed.excuses(need_of(check.rule)),
            _ => false,
        };
        Ok(opinion)
    }

    /// Returns the number of states in which stateright has found the property to hold.
    pub fn states(&self) -> u64 {
        match self.with_rule.stateright {
            Answer::Holds(states) => states,
            Answer::Vacuous | Answer::Fails(_) | Answer::Unknown => 0,
        }
    }

    /// Returns VERIFIED if both checkers find that the property holds with its rule, and fails without it. Returns ERROR
    /// if they disagree.
    pub fn verdict(&self) -> Verdict {
        let both = [self.with_rule, self.without_rule];
        if both
            .iter()
            .any(|answers| answers.all().contains(&Answer::Unknown))
        {
            return Verdict::Incomplete;
        }
        if !both.iter().all(Answers::agree) {
            return Verdict::Error;
        }

        match (self.with_rule.stateright, self.without_rule.stateright) {
            (Answer::Holds(_), Answer::Fails(_)) => Verdict::Verified,
            _ if self.is_excused => Verdict::Verified,
            // The suites contain this world. They report the violation, and draw it.
            (Answer::Fails(_), _) => Verdict::Incomplete,
            _ => Verdict::Vacuous,
        }
    }
}

impl Answers {
    /// Searches the world of `setup` four times: once with stateright, and three times with our engine.
    fn of(setup: &Setup, method: &Method) -> Result<Answers, Failure> {
        let answer = |setup: &Setup, method: &Method| {
            search("second opinion", setup.clone(), method, &|_| ())
                .map(|result| Answer::of(&result))
        };

        // The method chooses the reductions of the engine. Without them, our engine visits the same states as stateright.
        let plain_plan = Method {
            without_symmetry: true,
            reductions: Reductions::NONE,
            ..method.clone()
        };
        let stateright_plan = Method {
            engine: Engine::StaterightBfs,
            ..plain_plan.clone()
        };
        let reducing_plan = Method {
            reductions: Reductions::ALL,
            ..method.clone()
        };
        // The setup chooses the reductions of the model itself, such as dropping messages that can have no effect.
        let unreduced_setup = Setup {
            unreduced: true,
            ..setup.clone()
        };

        // A broken core may make the world endless, which only our engine would notice. So our engine runs first, and
        // stateright is skipped if that search does not finish.
        let same_states = answer(setup, &plain_plan)?;
        let stateright = match same_states {
            Answer::Unknown => Answer::Unknown,
            _ => answer(setup, &stateright_plan)?,
        };

        Ok(Answers {
            stateright,
            same_states,
            unreduced: answer(&unreduced_setup, &plain_plan)?,
            reduced: answer(setup, &reducing_plan)?,
        })
    }

    fn all(&self) -> [Answer; 4] {
        [
            self.stateright,
            self.same_states,
            self.unreduced,
            self.reduced,
        ]
    }

    /// Returns whether all searches have the same answer. Reductions may change only the number of states.
    fn agree(&self) -> bool {
        let is_same = |answer: Answer| match (answer, self.stateright) {
            (Answer::Holds(_), Answer::Holds(_)) => true,
            _ => answer == self.stateright,
        };
        self.same_states == self.stateright && is_same(self.unreduced) && is_same(self.reduced)
    }
}

impl Answer {
    fn of(result: &SearchResult) -> Answer {
        match (&result.violation, result.verdict()) {
            (Some(violation), _) => Answer::Fails(violation.steps()),
            (None, Verdict::Verified) => Answer::Holds(result.report.progress.states),
            (None, Verdict::Vacuous) => Answer::Vacuous,
            (None, _) => Answer::Unknown,
        }
    }
}
