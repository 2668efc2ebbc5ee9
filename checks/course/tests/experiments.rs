//! The tasks with knobs.

use raftlab_course::experiment::{Experiment, Setting};
use raftlab_course::{Cancel, seed};

/// For each row, the findings that agree with the lesson.
const FINDINGS: [(&str, &[&[&str]]); 4] = [
    (
        "flapping",
        &[
            &["at 1 s", "at 1.5 s", "at 2 s"],
            &["at 2 s", "at 3 s", "at 4 s", "at 5 s"],
            &["at 5 s", "up to 5 s"],
        ],
    ),
    (
        "pre-vote",
        &[&["at 1 s", "at 1.5 s", "at 2 s"], &["up to 8 s"]],
    ),
    (
        "reads",
        &[
            &["up to 100%"],
            &["at 75%", "at 90%", "at 95%", "at 100%"],
            &["at 60%", "at 75%"],
        ],
    ),
    // Stale reads begin just beyond the guarantee.
    (
        "lease",
        &[&["at 30%"], &["at 60%", "at 70%"], &["up to 95%"]],
    ),
];

fn check_findings(seeds: &[u64]) {
    let mut wrong = Vec::new();
    for (lesson, rows) in FINDINGS {
        let experiment = Experiment::of(lesson).expect(lesson);
        let settings: Vec<_> = experiment.settings().collect();
        for &seed in seeds {
            let results = experiment.run(&settings, &[], seed, &Cancel::default());
            for (finding, endings) in results.expect(lesson).findings.into_iter().zip(rows) {
                let finding = finding.expect("all settings were tried");
                if !endings.iter().any(|ending| finding.ends_with(ending)) {
                    wrong.push(format!("seed {seed}: {finding}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
#[ignore = "slow"]
fn the_findings_agree_with_the_lessons() {
    check_findings(&[9_736_866, 250_758_149]);
}

#[test]
#[ignore = "takes minutes"]
fn the_findings_of_a_hundred_learners_agree_with_the_lessons() {
    let seeds: Vec<_> = (1..=100)
        .map(|number| seed::from_text(&format!("learner{number}")))
        .collect();
    check_findings(&seeds);
}

#[test]
fn a_finding_needs_all_settings_up_to_the_first_hit() {
    let experiment = Experiment::of("flapping").expect("an experiment");
    for (columns, finding) in [
        (
            [0, 1, 2, 3],
            Some("1 s timeout: flapping first seen at 1.5 s"),
        ),
        ([0, 2, 3, 6], None),
        ([0, 1, 2, usize::MAX], None),
    ] {
        let settings = columns.map(|column| Setting { column, row: 0 });
        let results = experiment.run(&settings, &[], 1, &Cancel::default());
        assert_eq!(results.expect("results").findings[0].as_deref(), finding);
    }
}
