//! The short random searches in every run of all suites.

use raftlab_common::Verdict;
use raftlab_guided::{GivenBounds, drawn_worlds};
use raftlab_search::Method;
use raftlab_suites::samples::{SAMPLES, Subject};

#[test]
#[ignore = "slow"]
fn the_sample_of_check_uses_every_two_features_together() {
    let sample = SAMPLES.iter().find(|sample| sample.name == "pairs");
    let guided = sample.unwrap().guided(Method::default());
    let (found, covered) = guided.search(&|_| ()).unwrap();
    assert_eq!(found.map(|found| found.violation.why), None);

    let missing = covered
        .pairs
        .missing()
        .map(|pair| pair.names().collect::<Vec<_>>());
    assert_eq!(missing.collect::<Vec<_>>(), Vec::<Vec<&str>>::new());
}

#[test]
#[ignore = "slow"]
fn each_sample_reaches_its_witnesses_and_fails_without_its_rule() {
    let seeds = std::env::var("RAFTLAB_SEEDS").map_or(1, |count| count.parse().unwrap());
    for sample in SAMPLES.iter().filter(|sample| sample.rule.is_some()) {
        for seed in 0..seeds {
            let method = Method {
                seed,
                ..Method::default()
            };
            let (found, covered) = sample.guided(method.clone()).search(&|_| ()).unwrap();
            let name = sample.name;
            assert!(
                found.is_none() && covered.unreached.is_empty(),
                "{name}, seed {seed}"
            );
            assert_eq!(
                sample.refute(method).unwrap(),
                Verdict::Verified,
                "{name}, seed {seed}"
            );
        }
    }
}

#[test]
fn the_sample_of_the_default_features_has_those_and_no_others() {
    for drawn in drawn_worlds(0).take(200) {
        let bounds = Subject::ServerDefaults.applied_to(&drawn).unwrap();
        let names: Vec<_> = bounds.allowed_features().names().collect();
        let is_allowed = [
            "pre-vote",
            "check-quorum",
            "leader changes",
            "leases",
            "clock skew",
        ]
        .map(|name| names.contains(&name));
        assert_eq!(is_allowed, [true, true, true, false, false], "{bounds}");
        assert_eq!(bounds.to_string().parse().ok(), Some(bounds.clone()));
    }
}
