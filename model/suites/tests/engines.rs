//! The engine and stateright have the same results in all small worlds: verdict, states, steps, depth, witnesses and
//! actions.

use raftlab_actors::{Bounds, Setup, WITNESSES, Witness};
use raftlab_common::Verdict;
use raftlab_engine::{Mode, PROPERTIES_MAX};
use raftlab_search::{Engine, Method, SearchResult, search};
use raftlab_suites::catalogue::{SUITES, Scope};
use raftlab_suites::main_checks::MAIN_CHECKS;
use raftlab_suites::second_opinion::{Answer, Answers, SecondOpinion};
use raftlab_testing::{Share, long_test};
use raftlab_traces::gallery;

fn searched(scope: &Scope, method: &Method) -> SearchResult {
    let setup = Setup {
        added: Vec::new(),
        ..scope.setup()
    };
    search(scope.bounds, setup, method, &|_| ())
        .unwrap_or_else(|error| panic!("{}: {error}", scope.bounds))
}

/// Returns the small worlds with stateright's results. The engine, which is faster, finds out which worlds are small.
fn worlds(share: Share) -> Vec<(&'static Scope, SearchResult)> {
    let states_max = if share == Share::All { 100_000 } else { 15_000 };
    let quick = Method {
        max_states: Some(states_max),
        without_symmetry: true,
        ..Method::default()
    };
    let method = Method {
        engine: Engine::StaterightBfs,
        ..Method::default()
    };
    let scopes = share.of(SUITES.iter().flat_map(|suite| suite.quick));
    let small: Vec<_> = scopes
        .filter(|scope| searched(scope, &quick).report.limit.is_none())
        .collect();
    assert!(
        small.len() >= if share == Share::All { 8 } else { 1 },
        "only {} worlds are small",
        small.len()
    );
    small
        .into_iter()
        .map(|scope| (scope, searched(scope, &method)))
        .collect()
}

/// Returns the results that do not depend on symmetry reduction.
fn found(outcome: &SearchResult) -> impl PartialEq + std::fmt::Debug {
    (
        outcome.verdict(),
        outcome.report.full_states,
        outcome.report.depth,
        outcome.witnesses.clone(),
    )
}

/// Returns whether two servers begin in the same state. A leader, a follower and a server that has yet to join all differ.
fn has_twins(bounds: &Bounds) -> bool {
    let voters = bounds.voters().len();
    let followers = voters - usize::from(bounds.has_stable_leader);
    let newcomers = bounds.servers - voters;
    followers >= 2 || newcomers >= 2
}

/// Searches each small world with our engine in three ways, and compares each result with that of stateright.
fn both_engines_agree(share: Share) {
    let generated = |outcome: &SearchResult| outcome.report.progress.generated;
    let action_counts = |outcome: &SearchResult| -> Vec<_> {
        outcome
            .actions()
            .map(|(kind, counts)| (kind, counts.enabled, counts.taken, counts.idle))
            .collect()
    };

    for (scope, expected) in &worlds(share) {
        let bounds = scope.bounds;
        for threads in [1, 2] {
            let method = Method {
                threads,
                ..Method::default()
            };

            // Without symmetry reduction, the engine takes the very same steps as stateright.
            let without_symmetry = Method {
                without_symmetry: true,
                ..method.clone()
            };
            let full = searched(scope, &without_symmetry);
            assert_eq!(found(&full), found(expected), "{bounds}");
            assert_eq!(generated(&full), generated(expected), "{bounds}");
            assert_eq!(action_counts(&full), action_counts(expected), "{bounds}");

            // With symmetry reduction, it finds the same, and needs fewer states if two servers are interchangeable.
            let reduced = searched(scope, &method);
            assert_eq!(found(&reduced), found(expected), "{bounds}");
            let is_symmetric = has_twins(&scope.setup().bounds) && !scope.unreduced;
            let has_fewer_states = reduced.report.progress.states < expected.report.progress.states;
            // In some mixes, only the leader can take a step. A step of either twin would make at least three states.
            let can_twins_act = expected.report.progress.states >= 3;
            assert_eq!(has_fewer_states, is_symmetric && can_twins_act, "{bounds}");

            // It also finds the same if it stores only a hash of each state.
            let with_fingerprints = Method {
                mode: Mode::Fingerprints { seed: 1 },
                ..method
            };
            let hashed = searched(scope, &with_fingerprints);
            assert_eq!(found(&hashed), found(expected), "{bounds}");
        }
    }
}
long_test!(
    #[ignore = "slow"]
    both_engines_agree
);

/// The engine takes only 32 properties, so the model merges some. A violation must still have its own name.
#[test]
fn a_world_can_have_more_properties_than_the_engine_takes() {
    let entry = gallery::all()
        .find(|entry| entry.property == "matchIndex monotone")
        .expect("the gallery has one");
    let violated = |witnesses: &[&'static Witness]| {
        let setup = Setup {
            focus: Vec::new(),
            witnesses: witnesses.to_vec(),
            ..entry.setup()
        };
        let violation = search("", setup, &Method::default(), &|_| ())
            .expect("a search")
            .violation;
        violation.map(|violation| (violation.property.name, violation.steps()))
    };
    let few = violated(&[]);
    assert!(
        few.is_some() && Setup::new(entry.bounds.clone()).judged().count() + 15 > PROPERTIES_MAX
    );
    assert_eq!(violated(&WITNESSES[..15]), few);
}

/// A second opinion searches one world in four ways, both with and without the rule that its property needs. The test
/// takes a real one that passes, and falsifies one part of it at a time.
#[test]
fn a_second_opinion_passes_only_if_all_searches_agree() {
    let real = SecondOpinion::run(
        &MAIN_CHECKS[3],
        &raftlab_actors::Allowed::default(),
        &Method::default(),
    )
    .expect("eight searches");
    assert_eq!(real.verdict(), Verdict::Verified, "{real:?}");

    // It is an error if one search has another number of states, finds a violation, or never exercises the property.
    let verdict_with = |with_rule| SecondOpinion { with_rule, ..real }.verdict();
    let answers = real.with_rule;
    for disagreeing in [
        Answers {
            stateright: Answer::Holds(1),
            ..answers
        },
        Answers {
            unreduced: Answer::Fails(9),
            ..answers
        },
        Answers {
            reduced: Answer::Vacuous,
            ..answers
        },
    ] {
        assert_eq!(verdict_with(disagreeing), Verdict::Error);
    }

    // A search that a limit has stopped neither agrees nor disagrees.
    let unfinished = Answers {
        stateright: Answer::Unknown,
        ..answers
    };
    assert_eq!(verdict_with(unfinished), Verdict::Incomplete);

    // If the property also holds without its rule, the world has not put it to the test.
    let rule_is_not_needed = SecondOpinion {
        without_rule: answers,
        ..real
    };
    assert_eq!(rule_is_not_needed.verdict(), Verdict::Vacuous);
}
