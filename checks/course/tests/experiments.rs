//! The tasks with knobs.

use raftlab_course::Cancel;
use raftlab_course::experiment::{Experiment, Setting};

#[test]
#[ignore = "slow"]
fn learners_find_each_behaviour_in_all_rows_but_one() {
    for (lesson, exception) in [
        ("flapping", "5 s timeout: flapping not even at 4 s"),
        ("pre-vote", "Pre-vote on: disruption not even at 8 s"),
        ("reads", "Log: high throughput not even at 100%"),
        ("lease", "ReadIndex: stale reads not even at 95%"),
    ] {
        let experiment = Experiment::of(lesson).expect(lesson);
        let settings: Vec<_> = experiment.settings().collect();
        for seed in 0..5 {
            let results = experiment.run(&settings, &[], seed, &Cancel::default());
            let mut findings = results.expect(lesson).findings;
            findings.retain(|row| row.as_ref().expect(lesson).contains("not even"));
            assert_eq!(findings, [Some(exception.into())], "seed {seed}");
        }
    }
}

#[test]
fn only_two_neighbouring_settings_show_where_a_behaviour_begins() {
    let experiment = Experiment::of("flapping").expect("an experiment");
    for (columns, finding) in [
        ([2, 3], Some("1 s timeout: flapping at 1.5 s, not at 1 s")),
        ([1, 3], None),
        ([3, 6], None),
        ([0, usize::MAX], None),
    ] {
        let settings = columns.map(|column| Setting { column, row: 0 });
        let results = experiment.run(&settings, &[], 1, &Cancel::default());
        assert_eq!(results.expect("results").findings[0].as_deref(), finding);
    }
}
