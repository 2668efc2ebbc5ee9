//! Journals in memory give the same report as files, even without the outcome of each step.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use raftlab_core::{Config, Durable, Input, Rule, ServerId, Time, Timer, Voters};
use raftlab_judge::journals::{self, Options, Recorder, Report, judge};
use raftlab_replica::telemetry::journal::{Reader, Record, named};
use raftlab_testing::cluster::ManualCluster;
use raftlab_testing::wording;

use super::helpers::{DIVERGED, PASSED, REFUSED, VACUOUS, VIOLATED, findings, grade, put, scratch};
use super::recorded_cluster::{Validate, recorded};

type Journals = BTreeMap<ServerId, Vec<Vec<Record>>>;

fn replay(records: Journals, options: &Options) -> Report {
    judge(&journals::Journals::Records(records), options)
}

/// Returns the records of all journals in a directory.
fn read(dir: &Path) -> Journals {
    let files = std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut found: Vec<_> = files
        .filter_map(|name| Some((named(&name)?, name)))
        .collect();
    found.sort();
    let mut journals = Journals::new();
    for ((server, _), name) in found {
        let mut reader = Reader::open(&dir.join(name)).unwrap();
        let records = std::iter::from_fn(|| reader.next_record().unwrap()).collect();
        journals.entry(server).or_default().push(records);
    }
    journals
}

/// Removes the outcomes, which a [`Recorder`] does not keep.
fn without_outcomes(mut journals: Journals) -> Journals {
    for record in journals.values_mut().flatten().flatten() {
        match record {
            Record::CoreStart(start) => start.outcome = None,
            Record::Step(_, outcome) => *outcome = None,
            _ => {}
        }
    }
    journals
}

fn comparable(report: &Report) -> String {
    format!("{report:?}")
}

/// Elects n1, commits an entry, restarts n1 and elects it again. n3 also votes for n2 if its rule is disabled.
fn run(name: &str, without: Option<Rule>) -> ManualCluster {
    let mut cluster = recorded(&scratch(name), 3, without);
    cluster.election_timeout(1);
    cluster.deliver_all(1, 2);
    cluster.request(1, put("a", 1));
    cluster.deliver_all(1, 2);
    cluster.kill(1);
    cluster.start(1);
    cluster.messages.clear();
    cluster.election_timeout(1);
    cluster.election_timeout(2);
    cluster.deliver(1, 3);
    cluster.deliver(3, 1);
    cluster.deliver(2, 3);
    if without.is_some() {
        cluster.deliver(3, 2);
    }
    cluster
}

#[test]
fn journals_in_memory_give_the_same_report_as_files() {
    for (name, rule) in [
        ("memory-whole", None),
        ("memory-broken", Some(Rule::OneVotePerTerm)),
    ] {
        let mut cluster = run(name, rule);
        cluster.stop();
        let files = cluster.validate(rule);
        let journals = read(cluster.dir());
        let options = Options {
            without: rule,
            ..Options::default()
        };

        assert_eq!(
            comparable(&replay(journals.clone(), &options)),
            comparable(&files),
            "{name}"
        );
        assert_eq!(
            comparable(&replay(without_outcomes(journals), &options)),
            comparable(&files),
            "{name}"
        );
        assert_eq!(
            grade(&files),
            if rule.is_some() { VIOLATED } else { PASSED },
            "{}",
            findings(&files)
        );
    }
}

#[test]
fn outcomes_reveal_a_different_core_one_step_earlier_than_its_disk() {
    let mut cluster = run("memory-other", Some(Rule::OneVotePerTerm));
    cluster.stop();
    let journals = read(cluster.dir());
    let report = replay(journals.clone(), &Options::default());
    assert_eq!(
        (
            grade(&report),
            findings(&report).contains("DIVERGED: n3, incarnation 1, step 3")
        ),
        (DIVERGED, true),
        "{}",
        findings(&report)
    );

    let report = replay(without_outcomes(journals), &Options::default());
    assert_eq!(
        (
            grade(&report),
            findings(&report).contains("DIVERGED: n3, incarnation 1, step 4")
        ),
        (DIVERGED, true),
        "{}",
        findings(&report)
    );
}

#[test]
fn an_incomplete_journal_in_memory_is_refused() {
    let mut cluster = run("memory-cut", None);
    cluster.stop();
    let mut journals = read(cluster.dir());
    journals.get_mut(&ServerId(1)).unwrap()[1].remove(0);
    let report = replay(journals.clone(), &Options::default());
    assert_eq!(grade(&report), REFUSED);
    wording(findings(&report));
    journals.remove(&ServerId(1));
    assert_eq!(grade(&replay(journals, &Options::default())), REFUSED);
    assert_eq!(
        grade(&replay(Journals::new(), &Options::default())),
        VACUOUS,
        "without journals, the result is vacuous"
    );
}

#[test]
fn a_recorder_keeps_the_input_on_which_the_core_panicked() {
    let recorder = Recorder::default();
    let mut observer = recorder.start(ServerId(1), &Arc::default());
    let config = Config::new(ServerId(1), Voters::new([ServerId(1)])).unwrap();
    let (mut raft, effects) = {
        observer.before_recovery(&config, raftlab_core::DiskIo::Parallel, &Durable::default());
        raftlab_core::Raft::recover(config, Durable::default())
    };
    observer.after_step(&raft, &effects);

    let mut step = |input: Input| {
        observer.before_step(Time(0), &input);
        let effects = raft.step(Time(0), input);
        observer.after_step(&raft, &effects);
        effects
    };
    drop(step(Input::Timeout(Timer::Election)));
    observer.before_step(Time(0), &Input::Timeout(Timer::Heartbeat));

    let journals::Journals::Records(kept) = recorder.take() else {
        panic!("the records are in memory")
    };
    let kept = &kept[&ServerId(1)][0];
    let kinds = kept.iter().map(|record| match record {
        Record::CoreStart(start) => start.outcome.is_none().into(),
        Record::Step(_, outcome) => 10 + u8::from(outcome.is_none()),
        Record::Unfinished(step) if step.input == Input::Timeout(Timer::Heartbeat) => 2,
        _ => 99,
    });
    assert_eq!(kinds.collect::<Vec<u8>>(), [1, 11, 2]);
    assert_eq!(
        recorder.take(),
        journals::Journals::Records(Journals::new())
    );
}
