//! The searches by which `check` shows that each main property holds, and that it fails without its rule.

use raftlab_actors::main_properties::{
    CURRENT_TERM_COMMIT_RULE, ELECTION_SAFETY, LEADER_COMPLETENESS, SINGLE_STEP_MEMBERSHIP,
};
use raftlab_actors::{Bounds, Property, RaftModel, Setup};
use raftlab_common::Failure;
use raftlab_engine::Reductions;
use raftlab_traces::gallery::{self, Counterexample};

use crate::catalogue::Tier;
use raftlab_guided::without_needless_steps;
use raftlab_search::{Engine, Method, SearchResult, confirm, search};

/// A main property, with the rule that it needs.
#[derive(Debug)]
pub struct MainCheck {
    /// The property.
    pub property: &'static Property,
    /// Name of the entry in the gallery that disables its rule.
    pub rule: &'static str,
    /// Bounds of the catalogue's world in which the property is shown to hold, in the quick tier.
    quick: &'static str,
    /// Bounds of that world in the deep tier.
    deep: &'static str,
    /// Bounds of a world that is small enough for stateright's own checker, in every run of `check`.
    pub small: &'static str,
    /// Number of steps of the gallery's trace from which stateright starts, because a whole search would take too long.
    prefix: usize,
}

/// All four.
pub static MAIN_CHECKS: [MainCheck; 4] = [
    MainCheck {
        property: &ELECTION_SAFETY,
        rule: "one-vote-per-term",
        quick: "5 servers · terms <= 2 · timeouts <= 2 · crashes <= 1",
        deep: "5 servers · terms <= 2 · crashes <= 2",
        small: "3 servers · terms <= 2 · timeouts <= 2",
        prefix: 0,
    },
    MainCheck {
        property: &LEADER_COMPLETENESS,
        rule: "up-to-date-log",
        quick: "3 servers · terms <= 2 · commands <= 2 · crashes <= 1",
        deep: "3 servers · terms <= 4 · timeouts <= 4 · commands <= 1 · crashes <= 1",
        small: "3 servers · from a stable leader · terms <= 2 · timeouts <= 1 · commands <= 1 · crashes <= 1",
        prefix: 0,
    },
    MainCheck {
        property: &CURRENT_TERM_COMMIT_RULE,
        rule: "commit-own-term",
        quick: "3 servers · terms <= 4 · crashes <= 1",
        deep: "3 servers · terms <= 5 · crashes <= 1",
        small: "3 servers · terms <= 2 · timeouts <= 2",
        // After these steps, three terms have had a leader, and the one of term 3 has an entry from term 1.
        prefix: 11,
    },
    MainCheck {
        property: &SINGLE_STEP_MEMBERSHIP,
        rule: "one-server-at-a-time",
        quick: "3 servers · terms <= 2 · timeouts <= 2 · crashes <= 1 · changes <= 2 · entries per message <= 2",
        deep: "4 servers · 3 initial voters · from a stable leader · terms <= 2 · timeouts <= 1 · crashes <= 1 · changes <= 2 · entries per message <= 8",
        small: "3 servers · from a stable leader · terms <= 2 · timeouts <= 1 · changes <= 1",
        prefix: 0,
    },
];

impl MainCheck {
    /// Returns the check of `property`, if that is a main one.
    pub fn of(property: &Property) -> Option<&'static MainCheck> {
        MAIN_CHECKS
            .iter()
            .find(|main| main.property.name == property.name)
    }

    /// Returns the bounds of the world in which the property is shown to hold, as the catalogue writes them.
    pub fn world(&self, tier: Tier) -> &'static str {
        match tier {
            Tier::Quick => self.quick,
            Tier::Deep => self.deep,
        }
    }

    /// Returns the number of steps that an engine is given before it searches.
    pub fn given_steps(&self, engine: Engine) -> usize {
        if engine == Engine::Raftlab {
            0
        } else {
            self.prefix
        }
    }

    /// Disables the rule, and searches for an execution of `world` in which a guarantee fails. stateright's engines use no
    /// reduction and no result of ours, so they search the smaller world of the gallery. The result has the bounds.
    ///
    /// # Errors
    ///
    /// Fails if the search has a bug, or if the core no longer follows the gallery's trace.
    pub fn refute(&self, world: &Bounds, method: &Method) -> Result<SearchResult, Failure> {
        let entry = gallery::find(self.rule)?;
        let mut setup = entry.setup();

        if method.engine != Engine::Raftlab {
            setup.unreduced = true;
            return self.search_after_prefix(entry, setup, method);
        }

        // None of the four violations needs a crash, so the executions without one are searched.
        setup.bounds = Bounds {
            max_crashes: 0,
            ..world.clone()
        };

        // Where the search for a shortest execution takes long, take any, and remove the steps that it does not need.
        let method = Method {
            reductions: Reductions::ALL,
            takes_any_violation: self.prefix > 0,
            ..method.clone()
        };
        let mut result = search(self.rule, setup, &method, &|_| ())?;
        result.setup.bounds = world.clone();
        if let Some(violation) = &mut result.violation
            && let Some(shorter) = without_needless_steps(result.setup.clone(), violation)?
        {
            *violation = shorter;
        }
        Ok(result)
    }

    /// Returns whether the property's own function finds a violation in the execution that [`refute`](MainCheck::refute) found.
    ///
    /// That search goes on to the damage: without the commit rule, for example, until a committed entry is lost.
    pub fn is_violated_in(&self, refutation: &SearchResult) -> bool {
        let Some(violation) = &refutation.violation else {
            return false;
        };
        let model = RaftModel::new(Setup {
            focus: vec![self.property],
            ..refutation.setup.clone()
        });
        let mut state = model.initial();
        let mut actions = violation.actions.iter();
        while self.property.holds(&state.servers()).is_ok() {
            match actions
                .next()
                .and_then(|action| model.next(&state, action.clone()))
            {
                Some(next) => state = next,
                None => return false,
            }
        }
        true
    }

    /// Searches from the end of the prefix. The execution in the result includes the prefix.
    fn search_after_prefix(
        &self,
        entry: &Counterexample,
        setup: Setup,
        method: &Method,
    ) -> Result<SearchResult, Failure> {
        let model = RaftModel::new(setup.clone());
        let execution = gallery::opening(entry.trace, &model, self.prefix)?;
        let resumed = Setup {
            position: Some(execution.last().clone()),
            ..setup.clone()
        };
        let mut result = search(self.rule, resumed, method, &|_| ())?;

        if let Some(violation) = &mut result.violation {
            let actions = [execution.actions(), violation.actions.clone()].concat();
            let is_shortest = violation.shortest && self.prefix == 0;
            *violation = confirm(&model, violation.property, actions, is_shortest)?;
        }
        Ok(SearchResult { setup, ..result })
    }
}
