//! Plain models, and searches that go wrong.

use std::collections::HashSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use raftlab_engine::{Error, Limit, PANIC, explore, explore_model};
use stateright::{Checker, Model, Property};

use crate::support::complete::Complete;
use crate::support::random_system::for_each_system;

#[derive(Clone, Debug, Default, PartialEq, Hash)]
struct Counters {
    values: [u32; 5],
    notes: Vec<bool>,
}

/// Counters, of which each action changes one.
#[derive(Clone)]
struct Grid {
    max: u32,
    actions: fn() -> Vec<usize>,
    change: fn(&mut Counters, usize),
    property: Property<Grid>,
}

impl Model for Grid {
    type State = Counters;
    type Action = usize;

    fn init_states(&self) -> Vec<Counters> {
        vec![Counters::default()]
    }

    fn actions(&self, state: &Counters, actions: &mut Vec<usize>) {
        actions.extend(
            (self.actions)()
                .into_iter()
                .filter(|index| state.values[index % 5] < self.max),
        );
    }

    fn next_state(&self, state: &Counters, index: usize) -> Option<Counters> {
        let mut next = state.clone();
        (self.change)(&mut next, index);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![self.property.clone()]
    }
}

fn grid() -> Grid {
    let property = Property::<Grid>::always("not full", |_, state| state.values != [8; 5]);
    Grid {
        max: 8,
        actions: || (0..5).collect(),
        change: |state, index| state.values[index] += 1,
        property,
    }
}

#[test]
fn random_systems_have_the_same_results_as_plain_models() {
    for_each_system(30, |system| {
        let model = Complete(system.model());
        let actors = explore(&model.0).keep_going().run().unwrap();
        let plain = explore_model(&model).keep_going().run().unwrap();
        assert_eq!(plain.levels, actors.levels);

        for Property { name, .. } in model.properties() {
            let shortest = actors.discovery(name).map(|found| found.path.len());
            assert_eq!(
                plain.discovery(name).map(|found| found.path.len()),
                shortest
            );
        }
        Ok(())
    });
}

#[test]
fn threads_do_not_change_the_counts_of_stateright() {
    let expected = grid().checker().spawn_bfs().join();

    // The order of the actions is another in each call.
    let model = Grid {
        actions: || (0..5).collect::<HashSet<_>>().into_iter().collect(),
        ..grid()
    };
    for exploration in [
        explore_model(&model).threads(1),
        explore_model(&model).threads(3),
    ] {
        let report = exploration.run().unwrap();
        assert_eq!(report.progress.states, expected.unique_state_count() as u64);
        assert_eq!(report.progress.generated, expected.state_count() as u64);
        assert_eq!(report.discoveries[0].path.len(), 40);
    }
}

#[test]
fn a_state_may_have_more_successors_than_the_table_has_room() {
    let change =
        |state: &mut Counters, index| state.values = [u32::try_from(index).unwrap() + 9; 5];
    let model = Grid {
        actions: || (0..50_000).collect(),
        change,
        ..grid()
    };
    let progress = explore_model(&model).max_depth(1).run().unwrap().progress;
    assert_eq!((progress.states, progress.generated), (50_001, 50_001));
}

#[test]
fn states_with_the_same_representative_count_as_one() {
    let sorted = |state: &Counters| {
        let mut state = state.clone();
        state.values.sort_unstable();
        state
    };
    let model = grid();
    let report = explore_model(&model).representative(sorted).run().unwrap();
    // This is the number of multisets of five values from 0 to 8.
    assert_eq!(report.progress.states, 1287);
}

#[test]
fn a_search_without_end_names_the_field_that_grows() {
    let model = Grid {
        change: |state, index| state.notes.push(index == 0),
        ..grid()
    };
    let report = explore_model(&model).max_memory(4 << 20).run().unwrap();
    let growing: Vec<_> = report
        .growing
        .iter()
        .map(|growth| (&growth.field[..], growth.is_length))
        .collect();
    assert_eq!(
        (report.limit, growing),
        (Some(Limit::Memory), vec![("state.notes", true)])
    );
}

#[test]
fn a_panic_has_a_path_and_chance_has_both_results() {
    static CALLS: AtomicU32 = AtomicU32::new(0);
    let model = Grid {
        change: |state, index| {
            state.values[index] += 1 / u32::from(index + state.values[index] as usize != 6);
        },
        max: 3,
        ..grid()
    };
    let report = explore_model(&model).run().unwrap();
    assert_eq!(report.discovery(PANIC).unwrap().path, [4, 4, 4]);

    let model = Grid {
        change: |state, index| state.values[index] = CALLS.fetch_add(1, Ordering::Relaxed) % 2,
        ..grid()
    };
    let Err(Error::NotDeterministic { results, .. }) = explore_model(&model).run() else {
        panic!("no error")
    };
    assert!(results[0].contains("[0, 0, 0") && results[1].contains("[1, 0, 0"));
}

/// The watchdog ends the process, so this test runs itself in another one.
#[test]
fn a_property_that_never_returns_is_named() {
    if std::env::var_os("HANG").is_some() {
        let property = Property::always("stuck", |_, _| {
            loop {
                std::thread::park();
            }
        });
        let _ = explore_model(&Grid { property, ..grid() })
            .timeout(Duration::ZERO)
            .run();
        return;
    }

    let mut itself = std::process::Command::new(std::env::args_os().next().unwrap());
    let output = itself
        .env("HANG", "1")
        .arg("a_property_that_never_returns_is_named")
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(70));
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("the property `stuck` does not return")
    );
}
