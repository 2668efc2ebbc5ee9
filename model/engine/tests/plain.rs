//! Plain models, random walks, and searches that go wrong.

use std::collections::HashSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use raftlab_engine::{Ending, Error, Limit, PANIC, Spill, Verdict, explore, explore_model};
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

fn live_grid() -> Grid {
    Grid {
        property: Property::<Grid>::eventually("full", |_, state| state.values == [8; 5]),
        ..grid()
    }
}

#[test]
fn random_systems_have_the_same_results_as_plain_models() {
    for_each_system(30, |system| {
        let model = Complete(system.model());
        let actors = explore(&model.0)
            .keep_going()
            .take_ignored_deliveries(false)
            .run()
            .unwrap();
        let plain = explore_model(&model).keep_going().run().unwrap();
        assert_eq!(
            (&plain.levels, plain.verdict()),
            (&actors.levels, actors.verdict())
        );

        let walks = explore(&model.0)
            .keep_going()
            .max_depth(20)
            .random_walks(20, 1)
            .run()
            .unwrap();
        for (name, _) in &actors.properties {
            let shortest = actors.discovery(name).map(|found| found.path.len());
            assert_eq!(
                plain.discovery(name).map(|found| found.path.len()),
                shortest
            );
            assert!(
                walks
                    .discovery(name)
                    .is_none_or(|found| found.path.len() >= shortest.unwrap())
            );
        }
        Ok(())
    });
}

#[test]
fn threads_and_the_disk_do_not_change_the_counts_of_stateright() {
    let directory = tempfile::tempdir().unwrap();
    let expected = grid().checker().spawn_bfs().join();

    // The order of the actions is another in each call.
    let model = Grid {
        actions: || (0..5).collect::<HashSet<_>>().into_iter().collect(),
        ..grid()
    };
    let on_disk = explore_model(&model).spill(Spill::new(directory.path()).slots_max(1 << 14));
    for exploration in [
        explore_model(&model).threads(1),
        explore_model(&model).threads(3),
        on_disk.threads(2),
    ] {
        let report = exploration.run().unwrap();
        assert_eq!(report.progress.states, expected.unique_state_count() as u64);
        assert_eq!(report.progress.generated, expected.state_count() as u64);
        assert_eq!(report.discoveries[0].path.len(), 40);
        assert!(report.spilled.is_none_or(|spilled| spilled.runs > 1));
    }
}

#[test]
fn a_checkpoint_continues_safety_and_liveness_but_not_a_changed_model() {
    for (model, verdict) in [
        (grid(), Verdict::Violated),
        (live_grid(), Verdict::Verified),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let first = explore_model(&model)
            .max_states(20_000)
            .checkpoint(directory.path(), Duration::MAX);
        assert_eq!(first.run().unwrap().verdict(), Verdict::Incomplete);

        let report = explore_model(&model)
            .resume(directory.path())
            .run()
            .unwrap();
        assert_eq!(
            (report.progress.states, report.verdict()),
            (59_049, verdict)
        );

        let changed = Grid {
            change: |state, index| state.values[index] += 2,
            ..model.clone()
        };
        assert_eq!(
            explore_model(&changed).resume(directory.path()).run().err(),
            Some(Error::Changed)
        );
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
fn symmetry_is_off_for_liveness() {
    let sorted = |state: &Counters| {
        let mut state = state.clone();
        state.values.sort_unstable();
        state
    };
    let model = live_grid();
    let exploration = explore_model(&model).representative(sorted);
    assert_eq!(exploration.run().unwrap().progress.states, 59_049);
    assert_eq!(
        exploration.safety_only().run().unwrap().progress.states,
        1287
    );
    assert_eq!(
        explore_model(&model).random_walks(1, 1).run().err(),
        Some(Error::NeedsGraph("full"))
    );
}

#[test]
fn a_livelock_is_found_in_a_model_without_end() {
    let change = |state: &mut Counters, index| {
        state.values[index] = if index == 0 {
            1 - state.values[0]
        } else {
            state.values[index] + 1
        }
    };
    let model = Grid {
        max: u32::MAX,
        change,
        ..live_grid()
    };

    let lasso = explore_model(&model).max_states(1_000_000).run().unwrap();
    assert_eq!(
        (lasso.limit, lasso.discoveries[0].ending),
        (Some(Limit::Violation), Ending::Loop { start: 0 })
    );
    assert_eq!(lasso.discoveries[0].stream(&model).loop_start, Some(0));

    let fair = explore_model(&model)
        .fairness(|index| Some(*index))
        .max_depth(1)
        .run()
        .unwrap();
    assert_eq!(
        (fair.verdict(), fair.cut_off),
        (Verdict::Incomplete, vec![("full", 5)])
    );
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
fn a_random_walk_is_shrunk() {
    let property = Property::<Grid>::always("low", |_, state| {
        state.values[1] < 20 || state.values[3] < 10
    });
    let report = explore_model(&Grid {
        max: 1000,
        property,
        ..grid()
    })
    .random_walks(100, 1)
    .run()
    .unwrap();
    assert_eq!(report.discoveries[0].path.len(), 30);
    let none = explore_model(&Grid { max: 2, ..grid() })
        .random_walks(100, 1)
        .run()
        .unwrap();
    assert_eq!(none.verdict(), Verdict::Incomplete);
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
    for exploration in [
        explore_model(&model),
        explore_model(&model).random_walks(10, 1),
    ] {
        assert_eq!(
            exploration.run().unwrap().discovery(PANIC).unwrap().path,
            [4, 4, 4]
        );
    }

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
