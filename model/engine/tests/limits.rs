//! Limits: each one ends the exploration, is reported, and leaves correct counts.

use std::fs;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::support::bag;
use crate::support::lottery::{FEW_VOTES, Lottery, lottery};
use crate::support::survey::survey;
use raftlab_engine::{Exploration, Limit, Mode, Progress, Property, Report, System, explore};
use stateright::Expectation;
use stateright::actor::ActorModel;

/// Number of states of [`four_players`] within 0 steps, 1 step and so on, as a naive search counts them.
const STATES_WITHIN: [u64; 7] = [1, 29, 393, 3_413, 21_821, 111_189, 474_931];

/// A model without its properties and its boundary, so that no whole states are built.
struct WithoutProperties<S>(S);

impl<S: System> System for WithoutProperties<S> {
    type Actor = S::Actor;
    type Config = S::Config;
    type History = S::History;

    fn model(&self) -> &ActorModel<S::Actor, S::Config, S::History> {
        self.0.model()
    }

    fn has_boundary(&self) -> bool {
        false
    }

    fn properties(&self) -> Vec<Property<Self>> {
        Vec::new()
    }
}

/// Creates a model with more states than any test can visit.
fn four_players() -> Lottery {
    lottery(4, false, bag())
}

fn run<S: System>(exploration: &Exploration<S>) -> Report<S> {
    exploration.run().expect("an exploration")
}

fn without_properties() -> WithoutProperties<Lottery> {
    WithoutProperties(four_players())
}

/// Compares the finished levels with known counts.
fn assert_levels<S: System>(report: &Report<S>) {
    let mut sums = Vec::new();
    let mut total = 0;
    for level in &report.levels {
        total += level.states;
        sums.push(total);
    }

    let known = sums.len().min(STATES_WITHIN.len());
    assert_eq!(sums[..known], STATES_WITHIN[..known]);
}

#[test]
#[ignore = "takes a minute and a gigabyte"]
fn the_known_counts_are_those_of_a_naive_search_in_all_cases() {
    let naive = survey(&four_players(), Some(6));
    let mut total = 0;
    let sums = naive.levels.iter().map(|(states, _)| {
        total += states;
        total
    });
    assert_eq!(sums.collect::<Vec<_>>(), STATES_WITHIN);
}

#[test]
fn max_states() {
    let model = without_properties();
    for mode in [Mode::Exact, Mode::Fingerprints { seed: 1 }] {
        let report = run(&explore(&model).keep_going().mode(mode).max_states(100_000));
        assert_eq!(report.limit, Some(Limit::States));
        assert!(
            report.progress.states >= 100_000,
            "the search stopped early"
        );
        assert_levels(&report);
    }
}

#[test]
fn max_depth_checks_the_last_level() {
    let model = four_players();
    let within = |steps| run(&explore(&model).max_depth(steps));

    let five = within(5);
    assert_eq!(
        (five.limit, five.depth, five.progress.states),
        (Some(Limit::Depth), 5, STATES_WITHIN[5])
    );
    assert!(five.discovery(FEW_VOTES).is_none());

    // The violation is in the last level here.
    let six = within(6);
    assert_eq!(six.limit, Some(Limit::Violation));
    assert_eq!(six.discovery(FEW_VOTES).expect("two votes").path.len(), 6);
    assert_eq!(
        run(&explore(&model).keep_going().max_depth(6)).limit,
        Some(Limit::Depth)
    );

    assert_eq!(within(0).progress.states, 1);
}

#[test]
fn timeout() {
    let report = run(&explore(&without_properties())
        .keep_going()
        .timeout(Duration::from_millis(150)));
    assert_eq!(report.limit, Some(Limit::Time));
    assert!(
        report.progress.elapsed < Duration::from_secs(20),
        "{:?}",
        report.progress.elapsed
    );
    assert_levels(&report);
}

#[test]
fn interrupt() {
    let model = without_properties();
    let flag = AtomicBool::new(false);
    let exploration =
        explore(&model)
            .keep_going()
            .interrupt(&flag)
            .on_progress(|progress: &Progress| {
                flag.store(progress.states > 10_000, Ordering::Relaxed);
            });
    let report = run(&exploration);
    assert_eq!(report.limit, Some(Limit::Interrupt));
    assert_levels(&report);
}

#[test]
fn violation_ends_the_search_unless_keep_going() {
    let model = four_players();
    let report = run(&explore(&model));
    assert_eq!(report.limit, Some(Limit::Violation));
    let violation = report.violations().next().expect("a violation");
    assert_eq!((violation.property, violation.path.len()), (FEW_VOTES, 6));
    // The level with the violation was completed, so the report does not depend on the number of threads.
    assert_eq!(report.levels.last().expect("levels").depth, 6);
    assert_eq!(report.progress.states, STATES_WITHIN[6]);
}

#[test]
fn max_memory() {
    let model = without_properties();
    for mode in [Mode::Exact, Mode::Fingerprints { seed: 1 }] {
        for budget in [1 << 20, 20_000_000, 60_000_000] {
            let report = run(&explore(&model).keep_going().mode(mode).max_memory(budget));
            assert_eq!(report.limit, Some(Limit::Memory), "{mode:?}");
            assert_levels(&report);
            // Tables grow in chunks, and threads finish their current batch.
            let over = report.peak_bytes.saturating_sub(budget);
            println!(
                "{mode:?}: {budget} B given, {} B used, {} states",
                report.peak_bytes, report.progress.states
            );
            assert!(
                over <= budget / 4 + (16 << 20),
                "{over} B more than {budget} B"
            );
        }
    }
}

/// A search that has expanded every state is complete, even if it reaches a limit at the same moment. For each kind of
/// limit, this test puts the limit right at the end of a small state space.
#[test]
fn limit_reached_after_the_last_state_is_not_reported() {
    // Without crashes, and if only one of two players heeds a greeting, each execution ends soon.
    let small = lottery(2, true, bag()).max_crashes(0);
    let all = run(&explore(&small));
    assert!(all.is_complete());
    let assert_complete = |exploration: Exploration<Lottery>| {
        let report = run(&exploration);
        assert_eq!(
            (report.limit, report.progress.states),
            (None, all.progress.states)
        );
    };

    // The limit on the depth.
    assert_complete(explore(&small).max_depth(all.depth + 1));
    // Whether the last level has successors is only known after expanding it.
    assert_eq!(
        run(&explore(&small).max_depth(all.depth)).limit,
        Some(Limit::Depth)
    );

    // The limit on the number of states.
    assert_complete(explore(&small).max_states(all.progress.states + 1));
    // Likewise, a search that stops at the last state has not expanded that state.
    assert_eq!(
        run(&explore(&small).max_states(all.progress.states)).limit,
        Some(Limit::States)
    );

    // An interrupt and a timeout, both due from the start. A model without actors has only one state, so nothing is
    // left when the search notices them.
    let empty = lottery(0, false, bag());
    let interrupted = AtomicBool::new(true);
    assert_eq!(
        run(&explore(&empty)
            .interrupt(&interrupted)
            .timeout(Duration::ZERO))
        .limit,
        None
    );

    // A violation in the last state, in which a vote has come and gone. A violation counts as a limit unless `keep_going`
    // is set.
    let fails_at_end = small
        .clone()
        .property(Expectation::Always, "has successors", |_, state| {
            state.history.is_empty()
                || state
                    .actor_states
                    .iter()
                    .any(|player| !player.votes.is_empty())
        });
    let violated = run(&explore(&fails_at_end));
    assert_eq!(
        (violated.limit, violated.violations().count()),
        (Some(Limit::Violation), 1)
    );
    let report = run(&explore(&fails_at_end).keep_going());
    assert_eq!((report.limit, report.violations().count()), (None, 1));
}

#[test]
fn progress_is_monotonic() {
    let model = without_properties();
    let seen = Mutex::new(Vec::<Progress>::new());
    let exploration = explore(&model).keep_going().max_depth(7);
    let report =
        run(&exploration.on_progress(|progress| seen.lock().expect("seen").push(progress.clone())));

    let mut seen = seen.into_inner().expect("seen");
    assert!(seen.len() >= 5, "only {} progress reports", seen.len());
    seen.push(report.progress);
    for pair in seen.windows(2) {
        let numbers = |progress: &Progress| {
            [
                progress.states,
                progress.generated,
                u64::from(progress.depth),
            ]
        };
        assert!(
            numbers(&pair[0])
                .iter()
                .zip(numbers(&pair[1]))
                .all(|(before, after)| *before <= after)
        );
        assert!(pair[0].elapsed <= pair[1].elapsed);
        assert!(pair[1].frontier <= pair[1].states && pair[1].states <= pair[1].generated);
    }
}

/// Returns the peak memory of this process in bytes, if the operating system reports it.
fn peak() -> Option<usize> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find(|line| line.starts_with("VmHWM:"))?;
    line.split_whitespace()
        .nth(1)?
        .parse::<usize>()
        .ok()
        .map(|kilobytes| kilobytes * 1024)
}

/// This test must run alone, because it measures the whole process:
/// `cargo test -p raftlab-tests --test slow reported_memory -- --ignored`.
#[test]
#[ignore = "must run alone"]
#[expect(clippy::cast_precision_loss, reason = "a ratio to print")]
fn reported_memory_matches_used_memory() {
    let model = without_properties();
    let before = peak().expect("peak memory");
    let report = run(&explore(&model).keep_going().max_depth(7));
    let used = peak().expect("peak memory") - before;
    println!(
        "{} B reported, {used} B used: {:.2}",
        report.peak_bytes,
        used as f64 / report.peak_bytes as f64
    );
    assert!(used < report.peak_bytes * 3 / 2 + (32 << 20));
}
