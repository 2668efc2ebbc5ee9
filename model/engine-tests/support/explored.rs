//! Compares the engine with known results for a protocol model: exact counts in total and for each level, verdicts,
//! and lengths of paths. This is done with any number of threads, in both modes, in one run and in parts.
//!
//! # Depth
//!
//! Depth `n` in stateright means paths of `n` states. `max_depth(k)` in the engine means paths of `k` steps, so `k`
//! is `n - 1`. Both count the states at the limit, but only the engine checks them. So discoveries with exactly `k`
//! steps are only reported by the engine.
//!
//! # Paths
//!
//! stateright 0.31 replaces a discovery by later ones, so its paths are not the shortest. The shortest length comes
//! from a naive search.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::survey::{Survey, reported, survey};
use crate::support::complete::Complete;
use raftlab_engine::{Exploration, Limit, Mode, Property, Report, System, explore};
use stateright::actor::{Actor, ActorModel};
use stateright::{Checker, Model};

/// Largest state space that is also searched naively.
const NAIVE_MAX: usize = 20_000;
/// Largest state space that is explored in every configuration. Larger ones are explored in three.
const EVERY_MAX: usize = 100_000;

/// Number of distinct states, number of generated states, and depth. The initial state is generated once and has
/// depth 1.
pub type Count = (usize, usize, usize);

/// Part of a state space, and its size.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// Maximum number of states on a path, or `None` for the whole state space.
    pub within: Option<usize>,
    /// Expected size.
    pub count: Count,
}

/// Describes a whole state space.
pub fn whole(count: Count) -> Case {
    Case {
        within: None,
        count,
    }
}

/// Describes the paths up to the depth in `count`.
pub fn within(count: Count) -> Case {
    Case {
        within: Some(count.2),
        count,
    }
}

/// A model without its properties and its boundary, so that no whole states are built.
pub struct WithoutProperties<S>(pub S);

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

/// Configuration of an exploration.
#[derive(Clone, Copy, Debug)]
struct Setting {
    mode: Mode,
    threads: usize,
}

fn fingerprints(seed: u64) -> Mode {
    Mode::Fingerprints { seed }
}

/// Returns all configurations, or for large state spaces three that cover each mode and each number of threads.
fn settings(states: usize) -> Vec<Setting> {
    if states > EVERY_MAX {
        let few = [(Mode::Exact, 2), (fingerprints(1), 3), (fingerprints(2), 1)];
        return few
            .into_iter()
            .map(|(mode, threads)| Setting { mode, threads })
            .collect();
    }
    let modes = [Mode::Exact, fingerprints(1), fingerprints(2)].into_iter();
    modes
        .flat_map(|mode| (1..=3).map(move |threads| Setting { mode, threads }))
        .collect()
}

fn configure<S: System>(system: &S, case: Case, setting: Setting) -> Exploration<'_, S> {
    let exploration = explore(system)
        .keep_going()
        .mode(setting.mode)
        .threads(setting.threads);
    match steps(case) {
        None => exploration,
        Some(steps) => exploration.max_depth(steps),
    }
}

/// Returns the depth limit in steps.
fn steps(case: Case) -> Option<u32> {
    case.within
        .map(|states| u32::try_from(states - 1).expect("a small depth"))
}

fn assert_counts<S: System>(report: &Report<S>, case: Case, setting: Setting) {
    let (states, generated, depth) = case.count;
    assert_eq!(report.progress.states, states as u64, "{setting:?}");
    assert_eq!(report.progress.generated, generated as u64, "{setting:?}");
    assert_eq!(report.depth as usize + 1, depth, "{setting:?}");

    // All models with a limit here have more states beyond it.
    assert_eq!(
        report.limit,
        case.within.map(|_| Limit::Depth),
        "{setting:?}"
    );

    let states_by_level: u64 = report.levels.iter().map(|level| level.states).sum();
    let generated_by_level: u64 = report.levels.iter().map(|level| level.generated).sum();
    assert_eq!(states_by_level, states as u64, "{setting:?}");
    assert_eq!(generated_by_level, generated as u64, "{setting:?}");
}

/// Returns stateright's discoveries, with the lengths of their paths.
fn found_by_stateright<M>(model: M, within: Option<usize>) -> BTreeMap<&'static str, usize>
where
    M: Model<State: Clone + PartialEq + Hash + Send + Sync, Action: Clone + PartialEq>
        + Send
        + Sync
        + 'static,
{
    let builder = model.checker();
    let builder = match within {
        None => builder,
        Some(depth) => builder.target_max_depth(depth),
    };
    let found = builder.spawn_bfs().join().discoveries();
    found
        .into_iter()
        .map(|(name, path)| (name, path.into_actions().len()))
        .collect()
}

/// Explores in up to four parts, and returns the report of the last one. Each part stops after a third of the states
/// and writes a checkpoint, which the next part resumes with another number of threads.
fn in_parts<S: System>(system: &S, case: Case, mode: Mode) -> Report<S> {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    let name = format!(
        "raftlab-engine-equal-{}-{}",
        std::process::id(),
        NEXT.fetch_add(1, Ordering::Relaxed)
    );
    let directory: PathBuf = std::env::temp_dir().join(name);
    let (states, ..) = case.count;
    let states_per_part = (states as u64 / 3).max(2);

    let mut report = None;
    for part in 0..4 {
        let setting = Setting {
            mode,
            threads: 1 + part % 3,
        };
        let mut exploration =
            configure(system, case, setting).checkpoint(&directory, Duration::from_secs(60));
        if part > 0 {
            exploration = exploration.resume(&directory);
        }
        // The limit includes the states of the earlier parts. The last part has no limit.
        if part < 3 {
            exploration = exploration.max_states(states_per_part * (part as u64 + 1));
        }

        let run = exploration.run().expect("a part");
        let is_complete = run.limit != Some(Limit::States);
        report = Some(run);
        if is_complete {
            break;
        }
    }

    let _ = std::fs::remove_dir_all(&directory);
    report.expect("a part")
}

/// Explores a model in all configurations. Each must find the counts of `case`, and all must agree on levels, coverage
/// and discoveries. A small model is also compared with a naive search, and with stateright.
pub fn compare_in_all_settings<A, C, H>(case: Case, model: ActorModel<A, C, H>)
where
    ActorModel<A, C, H>: System<History = H> + Send + 'static,
    A: Actor<Msg: Ord + Send + Sync, Timer: Ord + Send + Sync, State: Send + Sync>,
    A: Actor<Storage: Send + Sync, Random: Send + Sync>,
    H: Clone + Debug + Hash + PartialEq + Send + Sync,
{
    // The reference is the naive search. If the model is too large for that, the first report becomes the reference.
    let (states, ..) = case.count;
    let naive = (states <= NAIVE_MAX).then(|| survey(&model, steps(case)));
    let mut reference: Option<Survey> = naive.clone();
    let mut compare = |report: &Report<_>, setting: Setting| {
        assert_counts(report, case, setting);
        let survey = reported(report);
        assert_eq!(
            reference.get_or_insert_with(|| survey.clone()),
            &survey,
            "{case:?}: {setting:?}"
        );
    };

    for setting in settings(states) {
        let report = configure(&model, case, setting).run();
        compare(&report.expect("an exploration"), setting);
    }
    if states <= EVERY_MAX {
        for mode in [Mode::Exact, fingerprints(3)] {
            // Also stop and resume the search. `in_parts` chooses the threads, so the 0 only appears in a failure.
            compare(&in_parts(&model, case, mode), Setting { mode, threads: 0 });
        }
    }

    if let Some(mut naive) = naive {
        // stateright must discover the same properties. It does not check the states at the depth limit, `steps(case)`,
        // so the discoveries at that depth are left out. `Complete` replaces its hash, which merges different states.
        naive
            .found
            .retain(|_, &mut length| steps(case).is_none_or(|bound| length < bound as usize));
        let found = found_by_stateright(Complete(model), case.within);
        assert!(found.keys().eq(naive.found.keys()), "{case:?}: {found:?}");

        // stateright reports the last path that it finds, which may be longer.
        let is_never_shorter = found
            .values()
            .zip(naive.found.values())
            .all(|(last, shortest)| last >= shortest);
        assert!(is_never_shorter, "{case:?}: {found:?}");
    }
}

/// Explores a model with two threads, and prints the time and memory. Only counts are compared, and the model must
/// have no boundary.
pub fn compare_counts<S: System>(case: Case, model: S, mode: Mode) {
    let model = WithoutProperties(model);
    let setting = Setting { mode, threads: 2 };
    let report = configure(&model, case, setting)
        .run()
        .expect("an exploration");
    assert_counts(&report, case, setting);

    let progress = &report.progress;
    println!(
        "{case:?}, {setting:?}: {:.1} s, {} states/s, {} MB in tables",
        progress.elapsed.as_secs_f64(),
        progress.rate(),
        report.peak_bytes / 1_000_000
    );
}
