//! Random runs: their verdicts, how they are shrunk, and the files that repeat them.

use std::path::Path;
use std::time::Duration;

use raftlab::random::one_replica::WITNESSES;
use raftlab::random::trial::{Problem, Trial, shrink};
use raftlab::random::{Tally, store};
use raftlab_runner::judge::Check;
use raftlab_runner::{Report, Setup, Verdict, simulate};
use raftlab_scenario::Scenario;
use raftlab_scenario::plan::{LOSSES, Plan};
use serde_json::Value;

fn plan(seed: u64) -> Plan {
    Plan::simulated(seed, Duration::from_secs(20))
}

fn without(rule: &str, plan: Plan) -> Plan {
    Plan {
        flags: format!("{} --without {rule}", plan.flags),
        ..plan
    }
}

/// Returns the first plan that has a problem without the rule.
fn failing(rule: &str) -> Plan {
    let mut plans = (1..100).map(|seed| without(rule, plan(seed)));
    plans
        .find(|plan| Trial::of(plan, false).problem.is_some())
        .expect("a seed violates a property")
}

#[test]
#[ignore = "slow"]
fn the_store_matches_its_model() {
    for seed in 1..=300 {
        assert_eq!(store::check(seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn a_store_that_skips_long_commands_is_a_violation() {
    let skip_long = |store: &mut raftlab_replica::store::Store, entry: &raftlab_core::Entry| {
        let mut entry = entry.clone();
        if matches!(&entry.payload, raftlab_core::Payload::Command(command) if command.0.len() > 32_000)
        {
            entry.payload = raftlab_core::Payload::Noop;
        }
        store.apply(&entry)
    };
    let mismatch = (1..=50)
        .find_map(|seed| store::check_with(seed, skip_long).err())
        .unwrap();

    let problem = Problem::of_store(mismatch);
    assert_eq!(problem.verdict, Verdict::Violated);
    assert_eq!(problem.message, "wrong response");
}

/// Each kind of loss, in a cluster that gets that far.
#[test]
fn a_server_that_has_lost_data_is_noticed_unless_the_hosts_check_for_it() {
    for loss in LOSSES {
        let plan = Plan {
            faults: Vec::new(),
            loss: Some(loss),
            ..Plan::simulated(1, Duration::from_secs(1))
        };
        let Trial {
            problem, faults, ..
        } = Trial::of(&plan, true);
        let losses: u64 = ["disk_rot", "disk_replaced"]
            .iter()
            .filter_map(|name| faults.get(*name))
            .sum();
        assert_eq!(problem, None, "{loss:?}");
        assert_eq!(losses, 1, "{loss:?}");
        assert!(
            Trial::of(&without("new-disk-new-name", plan), false)
                .problem
                .is_some(),
            "{loss:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_shrunk_run_violates_the_same_property() {
    let large = failing("commit-own-term");
    let problem = Trial::of(&large, false).problem.unwrap();
    let (small, same) = shrink(large.clone(), problem.clone());
    assert!(
        small.faults.len() < large.faults.len().max(1),
        "{} faults are left",
        small.faults.len()
    );
    assert_eq!(same.property, problem.property);
    assert_eq!(
        Trial::of(&small, true).problem,
        Some(same),
        "the smaller run is deterministic"
    );

    let correct = Plan {
        flags: plan(small.seed).flags,
        ..small
    };
    assert_eq!(
        Trial::of(&correct, false).problem,
        None,
        "the smaller run violates nothing with the rule"
    );
}

/// `raftlab run` takes all samples and the course fewer, but looking at servers does not change what they do.
#[test]
#[ignore = "slow"]
fn the_text_of_a_failure_repeats_it_exactly_whatever_is_sampled() {
    use raftlab_runner::record::{Fact, Samples};
    for rule in ["commit-own-term", "persist-vote", "only-leader-appends"] {
        let plan = failing(rule);
        let run = |scenario, samples| {
            let record = simulate(Setup {
                samples,
                ..Setup::new(scenario)
            })
            .unwrap()
            .record;
            let fingerprint = record
                .log
                .into_iter()
                .find(|entry| matches!(entry.fact, Fact::Fingerprint(_)));
            (fingerprint.expect("a fingerprint"), record.history)
        };

        let original = run(plan.scenario(), Samples::None);
        for samples in [Samples::Status, Samples::All] {
            assert!(
                run(Scenario::parse("file", &plan.text()).unwrap(), samples) == original,
                "{rule}"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_failure_is_a_file_that_run_repeats() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("random-failure");
    let _ = std::fs::remove_dir_all(&dir);
    let found = crate::lab()
        .args(["random", "--without", "commit-own-term", "--dir"])
        .arg(&dir)
        .output()
        .unwrap();
    assert!(found.status.success(), "{found:?}");
    let file = dir.join(format!("seed-{}.scenario", failing("commit-own-term").seed));
    let scenario = Scenario::parse("file", &std::fs::read_to_string(&file).unwrap()).unwrap();
    let run = simulate(Setup::new(scenario)).unwrap();
    let verdict = Report::new(run.record, &run.journals).verdict;
    let violated = verdict
        .of_check(&Check::Property("current-term commit rule"))
        .unwrap();
    assert_eq!(violated.verdict, Verdict::Violated);

    let again = crate::lab()
        .arg("run")
        .arg(&file)
        .arg("--dir")
        .arg(dir.join("run"))
        .output()
        .unwrap();
    assert_eq!(
        again.status.code(),
        Some(Verdict::Violated.exit().into()),
        "{again:?}"
    );
    let report: Value =
        serde_json::from_slice(&std::fs::read(dir.join("run/report.json")).unwrap()).unwrap();
    assert_eq!(report["summary"], verdict.summary());
}

#[test]
fn a_shard_without_a_seed_is_refused() {
    let arguments = ["random", "--seeds", "1", "--shard", "2/2"];
    let output = crate::lab().args(arguments).output().unwrap();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
}

#[test]
fn seeds_are_passed_only_with_writes_faults_and_all_witnesses() {
    let verdict_after = |change: fn(&mut Tally)| {
        let mut tally = Tally::default();
        tally.seeds = 100;
        tally.writes = 1;
        tally.faults = [("kill".into(), 1)].into();
        tally.witnesses = WITNESSES.map(|witness| (witness.name.into(), 1)).into();
        change(&mut tally);
        let (verdict, _) = tally.verdict();
        verdict
    };
    assert_eq!(verdict_after(|_| {}), Verdict::Passed);

    let gaps: [fn(&mut Tally); 4] = [
        |tally| *tally = Tally::default(),
        |tally| tally.writes = 0,
        |tally| tally.faults = [("kill".into(), 0)].into(),
        |tally| _ = tally.witnesses.pop_last(),
    ];
    assert_eq!(gaps.map(verdict_after), [Verdict::Vacuous; 4]);
}
