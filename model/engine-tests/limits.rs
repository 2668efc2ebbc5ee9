//! Limits: each one ends the exploration, is reported, and leaves correct counts.

use std::fs;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::protocols::raft::{Annotated, RaftActor, raft};
use crate::support::explored::WithoutProperties;
use raftlab_engine::{Exploration, Limit, Mode, PANIC, Progress, Report, System, explore};
use stateright::Expectation;
use stateright::actor::{ActorModel, Network};

type Raft = ActorModel<RaftActor>;

/// Creates Raft with three servers. It has 73,408 states within 7 steps, and 1,062,112 within 9.
fn raft_with_three_servers() -> Raft {
    raft(3, Network::new_unordered_nonduplicating([]))
}

fn run<S: System>(exploration: &Exploration<S>) -> Report<S> {
    exploration.run().expect("an exploration")
}

fn without_properties() -> WithoutProperties<Raft> {
    WithoutProperties(raft_with_three_servers())
}

/// Compares the finished levels with known counts.
fn assert_levels<S: System>(report: &Report<S>) {
    let mut sums = Vec::new();
    let mut total = 0;
    for level in &report.levels {
        total += level.states;
        sums.push(total);
    }

    for (steps, states) in [(5, 5_332), (7, 73_408), (8, 277_096), (9, 1_062_112)] {
        assert!(sums.get(steps).is_none_or(|&sum| sum == states), "{sums:?}");
    }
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
    let model = raft_with_three_servers();
    let within = |steps| run(&explore(&model).max_depth(steps));

    let seven = within(7);
    assert_eq!(
        (seven.limit, seven.depth, seven.progress.states),
        (Some(Limit::Depth), 7, 73_408)
    );
    assert!(seven.discovery("Election Safety").is_none());

    // Two leaders are elected after eight steps, in the last level here.
    let eight = within(8);
    assert_eq!(eight.limit, Some(Limit::Violation));
    assert_eq!(
        eight
            .discovery("Election Safety")
            .expect("two leaders")
            .path
            .len(),
        8
    );
    assert_eq!(
        run(&explore(&model).keep_going().max_depth(8)).limit,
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
    let model = raft_with_three_servers();
    let report = run(&explore(&model));
    assert_eq!(report.limit, Some(Limit::Violation));
    let violation = report.violations().next().expect("a violation");
    assert_eq!(
        (violation.property, violation.path.len()),
        ("Election Safety", 8)
    );
    // The level with the violation was completed, so the report does not depend on the number of threads.
    assert_eq!(report.levels.last().expect("levels").depth, 8);
    assert_eq!(report.progress.states, 277_096);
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
    // A single server with its own message and two timers has a finite state space.
    let single_server = raft(1, Network::new_unordered_nonduplicating([])).max_crashes(0);
    let all = run(&explore(&single_server));
    assert!(all.is_complete());
    let assert_complete = |exploration: Exploration<Raft>| {
        let report = run(&exploration);
        assert_eq!(
            (report.limit, report.progress.states),
            (None, all.progress.states)
        );
    };

    // The limit on the depth.
    assert_complete(explore(&single_server).max_depth(all.depth + 1));
    // Whether the last level has successors is only known after expanding it.
    assert_eq!(
        run(&explore(&single_server).max_depth(all.depth)).limit,
        Some(Limit::Depth)
    );

    // The limit on the number of states.
    assert_complete(explore(&single_server).max_states(all.progress.states + 1));
    // Likewise, a search that stops at the last state has not expanded that state.
    assert_eq!(
        run(&explore(&single_server).max_states(all.progress.states)).limit,
        Some(Limit::States)
    );

    // An interrupt and a timeout, both due from the start. A model without actors has only one state, so nothing is
    // left when the search notices them.
    let empty = raft(0, Network::new_unordered_nonduplicating([]));
    let interrupted = AtomicBool::new(true);
    assert_eq!(
        run(&explore(&empty)
            .interrupt(&interrupted)
            .timeout(Duration::ZERO))
        .limit,
        None
    );

    // A violation in the last state, which has neither a message nor a timer. A violation counts as a limit unless
    // `keep_going` is set.
    let fails_at_end = raft(1, Network::new_unordered_nonduplicating([]))
        .max_crashes(0)
        .property(Expectation::Always, "has successors", |_, state| {
            state.network.len() > 0 || state.timers_set[0].iter().next().is_some()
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
    let exploration = explore(&model).keep_going().max_depth(9);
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
/// `cargo test -p raftlab-engine-tests --test slow reported_memory -- --ignored`.
#[test]
#[ignore = "must run alone"]
#[expect(clippy::cast_precision_loss, reason = "a ratio to print")]
fn reported_memory_matches_used_memory() {
    let model = without_properties();
    let before = peak().expect("peak memory");
    let report = run(&explore(&model).keep_going().max_depth(9));
    let used = peak().expect("peak memory") - before;
    println!(
        "{} B reported, {used} B used: {:.2}",
        report.peak_bytes,
        used as f64 / report.peak_bytes as f64
    );
    assert!(used < report.peak_bytes * 3 / 2 + (32 << 20));
}

#[test]
#[ignore = "ten million states, 1 GB"]
fn raft_panics_after_twelve_steps() {
    let model = Annotated(raft_with_three_servers());
    let exploration = explore(&model)
        .keep_going()
        .mode(Mode::Fingerprints { seed: 1 })
        .max_depth(12);
    let report = exploration.run().expect("an exploration");
    let panic = report.discovery(PANIC).expect("a panic of the leader");
    println!(
        "{} steps: {}",
        panic.path.len(),
        panic.message.as_deref().unwrap_or("")
    );
    assert_eq!(panic.path.len(), 12);
}
