//! Explorations that do not fit into memory give the same result as in memory.

use std::fs;
use std::path::PathBuf;

use crate::support::bag;
use crate::support::counter::Counter;
use crate::support::lottery::{FEW_VOTES, lottery};
use crate::support::symmetric::Symmetric;
use raftlab_engine::{Error, Exploration, Limit, Mode, Report, Spill, Spilled, System, explore};
use stateright::actor::ActorModel;

/// Returns an empty directory for one test.
fn directory(name: &str) -> PathBuf {
    let directory = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("spill-{name}"));
    let _ = fs::remove_dir_all(&directory);
    fs::create_dir_all(&directory).expect("a scratch directory");
    directory
}

fn run<S: System>(exploration: &Exploration<S>) -> Report<S> {
    exploration.run().expect("an exploration")
}

/// Returns everything that must be equal: counts, levels, coverage, and verdicts with the lengths of their paths.
fn results<S: System>(report: &Report<S>) -> impl PartialEq + std::fmt::Debug {
    let discoveries = report.discoveries.iter();
    let mut discoveries: Vec<_> = discoveries
        .map(|discovery| {
            (
                discovery.property,
                discovery.is_violation,
                discovery.path.len(),
            )
        })
        .collect();
    discoveries.sort_unstable();
    (
        (
            report.progress.states,
            report.progress.generated,
            report.full_states,
            report.depth,
            report.limit,
        ),
        report.levels.clone(),
        report.coverage.clone(),
        discoveries,
    )
}

/// Asserts that an exploration has the same results in memory as with spilling to disk, with one thread and with three.
/// `table_sizes` are the limits to try for the table in memory, in slots. Returns the statistics of the last spill.
fn compare<'a, S: System + 'a>(
    name: &str,
    table_sizes: [usize; 2],
    new_exploration: impl Fn() -> Exploration<'a, S>,
) -> Spilled {
    let directory = directory(name);
    let mut spilled = Spilled::default();
    for threads in [1, 3] {
        let configure = || {
            new_exploration()
                .keep_going()
                .threads(threads)
                .mode(Mode::Fingerprints { seed: 3 })
        };
        let expected = run(&configure());
        assert_eq!(expected.spilled, None);

        for slots in table_sizes {
            let report = run(&configure().spill(Spill::new(&directory).slots_max(slots)));
            assert_eq!(
                results(&report),
                results(&expected),
                "{name}, {threads} threads, {slots} slots"
            );

            // The comparison means something only if the search has written sorted files (runs), and read them back.
            spilled = report.spilled.expect("spill statistics");
            assert!(
                spilled.runs > 0 && spilled.read > 0,
                "{name}, {slots} slots: {spilled:?}"
            );
        }
    }

    let left = fs::read_dir(&directory).expect("the directory").count();
    assert_eq!(left, 0, "files were left behind");
    spilled
}

#[test]
fn the_result_is_the_same_with_and_without_symmetry() {
    let model = lottery(3, false, bag());
    let system = Symmetric(&model, 0..3);
    for (symmetry, depth) in [(false, 6), (true, 8)] {
        let spilled = compare("lottery", [8 * 1024, 0], || {
            explore(&system).symmetry(symmetry).max_depth(depth)
        });
        assert!(spilled.runs > 2, "{spilled:?}");
    }
}

/// Reconstructs a path whose states are on disk, except for the last levels.
#[test]
fn counterexamples_can_use_links_on_disk() {
    let model = lottery(3, false, bag());
    let report = run(&explore(&model).spill(Spill::new(directory("links")).slots_max(0)));
    let found = report.discovery(FEW_VOTES).expect("two votes");
    assert_eq!(found.path.len(), 6);
    assert!(found.is_violation && report.spilled.is_some_and(|spilled| spilled.runs > 3));
}

/// A memory limit that ends the exploration is sufficient with spilling.
#[test]
fn spilling_stays_within_the_memory_limit() {
    // The levels of this model are small compared to all states. A level must fit into memory.
    let model = ActorModel::new((), ()).actors((0..4).map(|_| Counter));
    let fingerprints = Mode::Fingerprints { seed: 0 };
    let configure = || {
        explore(&model)
            .keep_going()
            .threads(2)
            .mode(fingerprints)
            .max_depth(65)
    };
    let full = run(&configure());

    let budget = full.peak_bytes / 3 * 2;
    let configure = || configure().max_memory(budget);
    assert_eq!(run(&configure()).limit, Some(Limit::Memory));

    let report = run(&configure().spill(Spill::new(directory("budget"))));
    assert_eq!(results(&report), results(&full));
    let spilled = report.spilled.expect("spill statistics");
    assert!(spilled.runs > 0, "{spilled:?}");
    // The limit is only checked twenty times a second, and tables grow in chunks.
    assert!(
        report.peak_bytes < full.peak_bytes / 16 * 15,
        "{} bytes of {budget}",
        report.peak_bytes
    );
}

/// Limits work as in memory, and leave correct counts for finished levels.
#[test]
fn limits_apply_while_spilling() {
    let model = lottery(4, false, bag());
    let directory = directory("limits");
    let configure = || explore(&model).symmetry(false).keep_going().threads(2);
    let full = run(&configure().max_depth(5));
    let configure = || configure().spill(Spill::new(&directory).slots_max(8 * 1024));

    let limited = run(&configure().max_states(100_000));
    assert_eq!(limited.limit, Some(Limit::States));
    assert!(
        limited.progress.states >= 100_000,
        "the search stopped early"
    );

    let interrupted = std::sync::atomic::AtomicBool::new(true);
    assert_eq!(
        run(&configure().interrupt(&interrupted)).limit,
        Some(Limit::Interrupt)
    );

    let timed = run(&configure().timeout(std::time::Duration::from_millis(300)));
    assert_eq!(timed.limit, Some(Limit::Time));

    for report in [limited, timed] {
        let finished = report.levels.len().min(full.levels.len());
        assert_eq!(report.levels[..finished], full.levels[..finished]);
    }
}

#[test]
fn unsupported_combinations_are_rejected() {
    let model = lottery(2, false, bag());
    let spill = || Spill::new(directory("refused"));
    let refused = |exploration: Exploration<_>| matches!(exploration.run(), Err(Error::Spill(..)));
    assert!(refused(explore(&model).spill(spill()).mode(Mode::Exact)));
    assert!(refused(explore(&model).spill(spill()).resume("nowhere")));
    assert!(refused(
        explore(&model)
            .spill(spill())
            .checkpoint("nowhere", std::time::Duration::MAX)
    ));
    #[cfg(feature = "distributed")]
    {
        let cluster = raftlab_engine::Cluster::new(0, vec!["127.0.0.1:1".into()]);
        assert!(refused(explore(&model).spill(spill()).distributed(cluster)));
    }
    let file = directory("refused").join("file");
    fs::write(&file, "no directory").expect("a file");
    assert!(refused(explore(&model).spill(Spill::new(file))));
}
