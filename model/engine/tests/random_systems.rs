//! The random systems are suitable to compare engines: they are neither too small nor too large, and every feature
//! of stateright's actor models occurs in reachable steps.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use crate::support::features::{features, occurring_features};
use crate::support::random_system::{
    PROPERTIES, STATES_MAX, STATES_MIN, TableModel, TableModelState, for_each_system,
};
use crate::support::step::TableAction;
use crate::support::walk::{Counts, walk_by};
use stateright::{Checker, Expectation, Model, Property};

const SYSTEMS: u32 = 1_000;

/// Minimum number of systems in which a feature must occur.
const SYSTEMS_MIN: usize = 20;

/// Number of systems by name.
type Tally = BTreeMap<&'static str, usize>;

#[test]
#[ignore = "tests the generator, with a thousand systems"]
fn every_feature_occurs_in_reachable_steps_in_all_cases() {
    let tally = RefCell::new(Tally::new());
    for_each_system(SYSTEMS, |system| {
        for name in occurring_features(system) {
            *tally.borrow_mut().entry(name).or_default() += 1;
        }
        Ok(())
    });
    let tally = tally.into_inner();
    let systems = |name| tally.get(name).copied().unwrap_or(0);
    for name in features() {
        println!("{:5} systems: {name}", systems(name));
    }
    let rare: Vec<_> = features()
        .filter(|name| systems(name) < SYSTEMS_MIN)
        .collect();
    assert!(rare.is_empty(), "too rare: {rare:?}");
}

/// Returns the names of the properties with a discovery, and of those without one.
fn verdicts(model: &TableModel) -> (Vec<&'static str>, Vec<&'static str>) {
    let mut silent = model.properties();
    let mut reported = Vec::new();
    let mut check = |state: &TableModelState| {
        if Model::within_boundary(model, state) {
            let reports = |property: &Property<TableModel>| {
                let holds = (property.condition)(model, state);
                (property.expectation == Expectation::Sometimes) == holds
            };
            reported.extend(
                silent
                    .extract_if(.., |property| reports(property))
                    .map(|property| property.name),
            );
        }
    };

    for state in model.init_states() {
        check(&state);
    }
    let searched = walk_by(model, STATES_MAX, |state, action| {
        let next = model.next_state(state, action);
        if let Some(next) = &next {
            check(next);
        }
        next
    });
    searched.expect("the systems are small");
    (
        reported,
        silent.iter().map(|property| property.name).collect(),
    )
}

/// A property tests an engine only if it has a discovery (a counterexample or an example) in some systems, and none in
/// others. Otherwise an engine that always gives the same verdict would pass.
#[test]
#[ignore = "tests the generator, with a thousand systems"]
fn properties_have_both_results_across_systems_in_all_cases() {
    // For each system, list the names of its properties with a discovery, and of those without one.
    let results = RefCell::new(Vec::new());
    for_each_system(SYSTEMS, |system| {
        results.borrow_mut().push(verdicts(&system.model()));
        Ok(())
    });
    let (discovered, undiscovered): (Vec<_>, Vec<_>) = results.into_inner().into_iter().unzip();

    let has_violation = |names: &[&'static str]| {
        PROPERTIES.iter().any(|(expectation, name, _)| {
            *expectation == Expectation::Always && names.contains(name)
        })
    };
    let violating = discovered
        .iter()
        .filter(|names| has_violation(names))
        .count();
    println!("{violating:5} systems violate an always property");

    for (_, name, _) in PROPERTIES {
        let count = |lists: &[Vec<&'static str>]| {
            lists.iter().filter(|names| names.contains(&name)).count()
        };
        let with = count(&discovered);
        let without = count(&undiscovered);
        println!("{with:5} systems with a discovery, {without:5} without: {name}");

        assert!(without >= SYSTEMS_MIN, "{name}");
        // These two can have no discovery: the first is never violated, and the second is never reached.
        if ["always true", "always false"].contains(&name) {
            assert_eq!(with, 0, "{name}");
        } else {
            assert!(with >= SYSTEMS_MIN, "{name}");
        }
    }
    assert!(violating >= SYSTEMS as usize / 4);
}

#[test]
#[ignore = "tests the generator, with a thousand systems"]
fn state_spaces_are_neither_trivial_nor_large_in_all_cases() {
    let sizes = RefCell::new(Vec::new());
    for_each_system(SYSTEMS, |system| {
        sizes
            .borrow_mut()
            .push(system.counts(STATES_MAX).expect("the systems are small"));
        Ok(())
    });
    let sizes = sizes.into_inner();

    // The distribution of the sizes is only printed, for those who tune the generator.
    let print_percentiles = |name: &str, of: fn(&Counts) -> usize| {
        let mut numbers: Vec<_> = sizes.iter().map(of).collect();
        numbers.sort_unstable();
        let percentile = |percent: usize| numbers[percent * (numbers.len() - 1) / 100];
        let total: usize = numbers.iter().sum();
        let [p0, p5, p25, p50, p75, p95, p100] = [0, 5, 25, 50, 75, 95, 100].map(percentile);
        println!(
            "{name}: min {p0}, 5 % {p5}, 25 % {p25}, median {p50}, 75 % {p75}, 95 % {p95}, max {p100}, all {total}"
        );
    };
    print_percentiles("unique", |counts| counts.unique);
    print_percentiles("generated", |counts| counts.generated);
    print_percentiles("depth", |counts| counts.depth);

    // At least nine of ten systems must be large enough to be interesting. The extremes must occur too: a tiny system,
    // one near the maximum size, and one without any state.
    let not_trivial = sizes
        .iter()
        .filter(|counts| counts.unique > STATES_MIN)
        .count();
    assert!(
        not_trivial >= sizes.len() * 9 / 10 && not_trivial < sizes.len(),
        "{not_trivial}"
    );
    assert!(sizes.iter().any(|counts| counts.unique > STATES_MAX / 2));
    assert!(
        sizes.iter().any(|counts| counts.unique == 0),
        "some initial state must be outside the boundary"
    );
}

/// A model whose state hash includes the lengths of sets, which stateright's own hash omits.
struct WithLengths(TableModel);

#[derive(Clone, Debug, PartialEq)]
struct WithLengthsState(TableModelState);

impl Hash for WithLengthsState {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        for timers in &self.0.timers_set {
            timers.iter().count().hash(hasher);
        }
        for choices in &self.0.random_choices {
            choices.map.len().hash(hasher);
        }
        self.0.network.iter_deliverable().count().hash(hasher);
        self.0.hash(hasher);
    }
}

impl Model for WithLengths {
    type State = WithLengthsState;
    type Action = TableAction;

    fn init_states(&self) -> Vec<WithLengthsState> {
        self.0
            .init_states()
            .into_iter()
            .map(WithLengthsState)
            .collect()
    }

    fn actions(&self, state: &WithLengthsState, actions: &mut Vec<TableAction>) {
        self.0.actions(&state.0, actions);
    }

    fn next_state(
        &self,
        state: &WithLengthsState,
        action: TableAction,
    ) -> Option<WithLengthsState> {
        self.0.next_state(&state.0, action).map(WithLengthsState)
    }

    fn within_boundary(&self, state: &WithLengthsState) -> bool {
        Model::within_boundary(&self.0, &state.0)
    }

    fn properties(&self) -> Vec<Property<WithLengths>> {
        vec![Property::always("always true", |_, _| true)]
    }
}

#[test]
#[ignore = "tests the generator, with a thousand systems"]
fn naive_search_counts_as_many_states_as_stateright_in_all_cases() {
    for_each_system(SYSTEMS, |system| {
        let searched = system.counts(STATES_MAX).expect("the systems are small");
        let checker = WithLengths(system.model()).checker().spawn_bfs().join();
        let counts = Counts {
            unique: checker.unique_state_count(),
            generated: checker.state_count(),
            depth: checker.max_depth(),
        };
        proptest::prop_assert_eq!(searched, counts);
        Ok(())
    });
}
