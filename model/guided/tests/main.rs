//! The guided random search: which worlds it draws, that it is repeatable, and that its examples are short.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::Arc;

use raftlab_actors::{Bounds, Check, Class, NetworkKind, Property, RaftModel, Setup};
use raftlab_core::ReadMode;
use raftlab_engine::Limit;
use raftlab_guided::{
    Aim, Covered, DEFAULT_BUDGET, Found, GivenBounds, Guided, Probing, drawn_worlds,
};
use raftlab_search::Method;
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery;
use raftlab_traces::trace::Trace;

/// Bounds that the search never draws, because they only leave out executions, or because they belong to a host bug.
const NEVER_DRAWN: [&str; 3] = ["has_stable_leader", "max_faults", "max_timeouts"];

/// Given bounds that leave a single world, and lower ones for an example.
struct Only(Bounds);

impl GivenBounds for Only {
    fn applied_to(&self, _: &Bounds) -> Option<Bounds> {
        Some(self.0.clone())
    }

    fn allows(&self, lower: &Bounds) -> bool {
        lower.network == self.0.network
    }
}

fn without(rule: &str) -> Guided {
    Guided {
        weakening: Some(gallery::find(rule).unwrap().weakening),
        ..Guided::new(Property::guarantees().collect(), Method::default())
    }
}

fn shrunk(guided: &Guided) -> Found {
    let (found, _) = guided.search(&|_| ()).unwrap();
    let found = found.expect("a violation");
    guided.shrink(found, &|_| true).unwrap()
}

/// Adds the value of each field in `json` to the `values` of that field.
fn collect_values(
    name: &str,
    json: &serde_json::Value,
    values: &mut BTreeMap<String, BTreeSet<String>>,
) {
    values
        .entry(name.into())
        .or_default()
        .insert(json.to_string());
    for (field, value) in json.as_object().into_iter().flatten() {
        collect_values(field, value, values);
    }
}

/// A new field of `Bounds`, or of the core's `Features`, fails this test until the table of features draws it.
#[test]
fn every_feature_of_the_model_is_drawn() {
    let worlds: Vec<_> = drawn_worlds(0).take(2000).collect();
    let mut values = BTreeMap::new();
    for bounds in &worlds {
        assert_eq!(bounds.trivial(), None, "{bounds}");
        collect_values("bounds", &serde_json::json!(bounds), &mut values);
    }

    // A lease's drift is twice the skew, which one tick is enough for.
    values.remove("drift");
    let constant = values.iter().filter(|(_, values)| values.len() == 1);
    let constant: Vec<_> = constant.map(|(name, _)| name.as_str()).collect();
    assert_eq!(constant, NEVER_DRAWN);

    assert_eq!(values["servers"].len(), 5);
    assert_eq!(values["network"].len(), NetworkKind::ALL.len());
    assert!(
        worlds
            .iter()
            .any(|bounds| bounds.features.reads == ReadMode::Log)
    );
    let of_three = worlds.iter().filter(|bounds| bounds.servers == 3);
    assert!(of_three.count() > worlds.len() / 2);
}

#[test]
fn the_result_does_not_depend_on_the_threads() {
    let results = [1, 2, 5].map(|threads| {
        // This mistake is easy to see, and its damage is hard to find. So later visits are planned from many leads.
        let mut guided = without("acks-of-this-term");
        guided.budget = DEFAULT_BUDGET / 100;
        guided.method.threads = threads;
        let (_, covered) = guided.search(&|_| ()).unwrap();
        (covered.worlds, covered.steps, covered.work)
    });
    assert_eq!(results, [results[0]; 3]);
}

#[test]
fn an_example_has_few_steps_and_only_the_bounds_that_it_needs() {
    let crowded = "5 servers · terms <= 6 · commands <= 3 · heartbeats <= 4 · crashes <= 3 · compactions <= 2 · \
                   entries per message <= 4 · buffered disk · durable state machine · check-quorum";
    let given = Only(crowded.parse().unwrap());
    let found = shrunk(&Guided {
        given: Arc::new(given),
        ..without("up-to-date-log")
    });
    assert_eq!(found.bounds.to_string(), "3 servers · terms <= 2");
    assert_eq!(
        (found.violation.steps(), found.violation.shortest),
        (8, true)
    );
}

/// The search keeps its own copy of the network. A replay on the model fails if that copy allows too much.
#[test]
fn the_model_confirms_violations_on_every_network() {
    for network in NetworkKind::ALL {
        let given = Arc::new(Only(Bounds {
            network,
            max_term: 4,
            max_retries: 4,
            ..Bounds::default()
        }));
        for seed in 0..3 {
            let mut guided = Guided {
                given: given.clone(),
                ..without("prev-entry-matches")
            };
            guided.method.seed = seed;
            let (found, _) = guided.search(&|_| ()).unwrap();
            assert_eq!(found.expect("a violation").bounds.network, network);
        }
    }
}

#[test]
fn a_property_that_needs_two_features_finds_its_own_world() {
    static OWN: Property = Property::new(
        "no learner has a snapshot",
        "a test",
        "no learner has a snapshot",
        Check::One(|server| {
            let mut learners = server.raft.membership().learners();
            if server.raft.snapshot().is_some() && learners.any(|id| id == server.id()) {
                return Err("a learner has one".into());
            }
            Ok(())
        }),
    );
    let found = shrunk(&Guided::new(vec![&OWN], Method::default()));
    assert_eq!(
        (
            found.bounds.max_config_changes,
            found.bounds.max_compactions
        ),
        (1, 1)
    );
}

#[test]
fn a_harmless_mistake_is_reported_only_on_request_and_after_the_whole_budget() {
    for (aim, expected) in [
        (Aim::Violation, None),
        (Aim::ViolationOrMistake, Some(Class::Invariant)),
    ] {
        let guided = Guided {
            aim,
            budget: DEFAULT_BUDGET / 400,
            ..without("match-never-falls")
        };
        let (found, covered) = guided.search(&|_| ()).unwrap();
        assert_eq!(found.map(|found| found.violation.property.class), expected);
        assert!(covered.work >= guided.budget);
    }
}

#[test]
fn only_messages_that_were_sent_count_as_delivered() {
    let guided = Guided {
        given: Arc::new(Only("3 servers · terms <= 1".parse().unwrap())),
        budget: 100_000,
        ..Guided::new(Property::guarantees().collect(), Method::default())
    };
    let (_, covered) = guided.search(&|_| ()).unwrap();
    assert_eq!(
        Vec::from_iter(covered.delivered),
        ["AppendEntries", "AppendReply", "RequestVote", "VoteReply"]
    );
}

#[test]
fn a_property_that_panics_is_an_error() {
    static OWN: Property = Property::new(
        "faulty",
        "a test",
        "faulty",
        Check::One(|_| panic!("a mistake")),
    );
    let failure = Guided::new(vec![&OWN], Method::default())
        .search(&|_| ())
        .unwrap_err();
    assert!(failure.message.contains("a mistake"), "{failure}");
}

#[test]
fn only_a_search_that_is_stopped_before_its_budget_is_undecided() {
    for (budget, expected) in [(DEFAULT_BUDGET, Some(Limit::Interrupt)), (1, None)] {
        let guided = Guided {
            budget,
            aim: Aim::OpenEnded,
            ..Guided::new(Vec::new(), Method::default())
        };
        let cancel_soon = |covered: &Covered| {
            if covered.worlds > 3 {
                guided.method.cancellation.cancel();
            }
        };
        let (found, covered) = guided.search(&cancel_soon).unwrap();
        assert!(found.is_none() && covered.worlds > 3);
        assert_eq!(covered.stopped_by, expected);
    }
}

#[test]
fn a_feature_counts_only_if_a_step_uses_it() {
    // This world has pre-vote, but no term is left for an election.
    let world =
        "3 servers · from a stable leader · terms <= 1 · heartbeats <= 1 · crashes <= 1 · pre-vote";
    let given = Only(world.parse().unwrap());
    let guided = Guided {
        given: Arc::new(given),
        budget: 100_000,
        ..Guided::new(Vec::new(), Method::default())
    };
    let (_, covered) = guided.search(&|_| ()).unwrap();
    let is_missing = |pair: [&str; 2]| {
        covered
            .pairs
            .missing()
            .any(|missing| missing.names().eq(pair))
    };
    assert!(!is_missing(["heartbeats", "crashes"]));
    assert!(is_missing(["crashes", "pre-vote"]));
}

#[test]
#[ignore = "checks/bench/real-bugs/search.py runs it on the counterexamples that it has found"]
fn saved_steps_are_harmless() {
    let dir = std::env::var("RAFTLAB_TRACES").expect("a directory with traces");
    let files: Vec<_> = fs::read_dir(&dir).unwrap().collect();
    assert!(!files.is_empty(), "{dir} has no trace");
    for file in files {
        let path = file.unwrap().path();
        let trace = Trace::parse(&fs::read_to_string(&path).unwrap()).unwrap();
        let model = RaftModel::new(Setup {
            weakening: None,
            focus: Property::guarantees().collect(),
            ..trace.setup().unwrap()
        });

        // A step that only a faulty core makes possible is left out.
        let mut execution = Execution::at(&model, model.initial());
        for step in &trace.steps {
            execution.take(&model, &step.label);
            let why = Property::guarantees().find_map(|guarantee| execution.violation(guarantee));
            assert_eq!(why, None, "{}", path.display());
        }
        // A cluster that is stuck from the start has a trace without steps.
        assert!(
            trace.steps.is_empty() || !execution.steps.is_empty(),
            "no step of {} is possible",
            path.display()
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_stuck_cluster_is_found_for_nine_in_ten_of_the_rules_that_stop_progress() {
    // These two stop it only under a steady load, or with a fast clock. Neither is among the lasting faults.
    let needs_more = ["compaction-waits-for-transfer", "refusal-keeps-timer"];
    let mut rules: Vec<_> = gallery::all().collect();
    rules.retain(|rule| {
        rule.header.name("effect") == "stops progress" && !needs_more.contains(&rule.name)
    });

    let is_missed = |name: &&str| {
        let mut guided = without(name);
        guided.budget = DEFAULT_BUDGET / 8;
        guided.probing = Probing {
            is_goal: true,
            ..Probing::of_all_claims()
        };
        let (found, _) = guided.search(&|_| ()).unwrap();
        found.is_none_or(|found| !found.violation.property.is_about_stuck_cluster())
    };
    let missed: Vec<_> = rules
        .iter()
        .map(|rule| rule.name)
        .filter(is_missed)
        .collect();
    assert!(
        10 * missed.len() <= rules.len(),
        "{missed:?} of {}",
        rules.len()
    );
}

#[test]
fn checking_progress_changes_no_step_of_the_search_for_the_guarantees() {
    let steps = |probing| {
        let guided = Guided {
            probing,
            ..without("commit-own-term")
        };
        guided.search(&|_| ()).unwrap().1.steps
    };
    assert_eq!(steps(Probing::default()), steps(Probing::of_all_claims()));
}
