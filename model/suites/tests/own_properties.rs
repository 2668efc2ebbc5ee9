//! A false invariant that a user adds is found, also if a reduction would hide it.

use raftlab_actors::{Bounds, Check, CheckResult, Observed, Property, RaftModel, Setup, Tolerates};
use raftlab_common::Verdict;
use raftlab_core::{Body, Input, ServerId};
use raftlab_engine::Reductions;
use raftlab_search::{Method, SearchResult, catching_panics, search};
use stateright::{Checker, HasDiscoveries, Model, UniformChooser};

const TWO_TERMS: &str = "3 servers · terms <= 2 · timeouts <= 2";

/// Each false invariant, with a world that violates it.
#[rustfmt::skip]
static FALSE: [(Property, &str); 7] = [
    (own("a server leads only once", Check::One(|server| forbid(server.ghosts.led_terms.len() > 1))),
        "1 server · terms <= 2 · crashes <= 1"),
    (own("a follower appends only after its vote is on disk", Check::One(appends_after_vote)),
        "3 servers · terms <= 2 · timeouts <= 2 · buffered disk"),
    (own("one leader at a time", Check::Pair(|a, b| forbid(a.raft.is_leader() && b.raft.is_leader()))),
        TWO_TERMS),
    (own("n3 never votes for n2", Check::Pair(|a, b| forbid(a.id() == ServerId(3) && b.id() == ServerId(2) && a.raft.voted_for() == Some(b.id())))),
        TWO_TERMS),
    (own("a leader is in the highest term", Check::All(leaders_are_current)),
        TWO_TERMS),
    (own("terms rise one at a time", Check::Step(|before, after| forbid(after.raft.term().0 > before.raft.term().0 + 1))),
        TWO_TERMS),
    (own("a leader receives no vote", Check::Core(|step| {
        let is_vote = matches!(step.input, Some(Input::Receive { message, .. }) if matches!(message.body, Body::VoteReply { .. }));
        forbid(is_vote && step.before.is_some_and(raftlab_core::Raft::is_leader))
    })), TWO_TERMS),
];

const fn own(name: &'static str, check: Check) -> Property {
    Property::new(name, "a test", name, check)
}

fn forbid(is_forbidden: bool) -> CheckResult {
    if is_forbidden {
        Err("it has happened".into())
    } else {
        Ok(())
    }
}

fn appends_after_vote(server: Observed) -> CheckResult {
    let has_voted = server
        .raft
        .voted_for()
        .is_some_and(|vote| vote != server.id());
    let has_appended = server.raft.log().last().index.0 > 0;
    forbid(has_voted && has_appended && server.disk.term.0 == 0)
}

fn leaders_are_current(servers: &[Observed]) -> CheckResult {
    let is_stale = |leader: &Observed| {
        servers
            .iter()
            .any(|other| other.raft.is_leader() && other.raft.term() > leader.raft.term())
    };
    forbid(
        servers
            .iter()
            .any(|server| server.raft.is_leader() && is_stale(server)),
    )
}

/// Searches a world for the built-in properties and one more, with the reductions of `check`.
fn search_with(
    property: &'static Property,
    bounds: &str,
    separate_states_max: Option<u64>,
) -> SearchResult {
    let mut setup = Setup::new(bounds.parse().unwrap());
    setup.focus = setup.judged().chain([property]).collect();
    let method = Method {
        reductions: Reductions::ALL,
        separate_states_max,
        ..Method::default()
    };
    search("", setup, &method, &|_| ()).unwrap()
}

#[test]
fn a_false_invariant_of_any_kind_is_found_with_the_default_reductions() {
    for (property, bounds) in &FALSE {
        let violation = search_with(property, bounds, None).violation;
        assert_eq!(
            violation.map(|violation| violation.property.name),
            Some(property.name)
        );
    }
}

#[test]
fn a_false_invariant_of_any_kind_is_found_by_each_of_staterights_checkers() {
    for (property, bounds) in &FALSE {
        let checker = || {
            let setup = Setup::new(bounds.parse().unwrap()).checking(Property { ..*property });
            let checker = RaftModel::new(setup).checker();
            checker.finish_when(HasDiscoveries::AnyFailures)
        };
        let on_demand = checker().spawn_on_demand();
        on_demand.run_to_completion();
        // This checker waits for further requests, and so cannot be joined.
        while !on_demand.is_done() && on_demand.discovery(property.name).is_none() {
            std::thread::yield_now();
        }
        let discoveries = [
            checker().spawn_bfs().join().discoveries(),
            checker().spawn_dfs().join().discoveries(),
            checker()
                .spawn_simulation(0, UniformChooser)
                .join()
                .discoveries(),
            on_demand.discoveries(),
        ];
        for found in discoveries {
            assert!(found.contains_key(property.name), "{}", property.name);
        }
    }
}

#[test]
fn bounds_can_be_typed_on_any_keyboard() {
    let parse = |text: &str| text.parse::<Bounds>().unwrap();
    assert_eq!(
        parse("3 servers,terms<=2, lease reads (promise 3, drift 2),  pre-vote"),
        parse("3 servers · terms <= 2 · lease reads (promise 3, drift 2) · pre-vote")
    );
}

/// So the first test would fail if the reductions were used for every property.
#[test]
fn the_reductions_would_hide_most_of_these_invariants() {
    let is_hidden = |(property, bounds): &&(Property, &str)| {
        let careless = Property {
            tolerates: Tolerates::ALL,
            ..*property
        };
        search_with(Box::leak(Box::new(careless)), bounds, None)
            .violation
            .is_none()
    };
    let hidden: Vec<_> = FALSE
        .iter()
        .filter(is_hidden)
        .map(|(property, _)| property.name)
        .collect();
    assert!(hidden.len() >= 4, "{hidden:?}");
}

#[test]
fn a_separate_search_that_gives_up_makes_the_result_incomplete() {
    static TRUE: Property = own("true", Check::One(|_| Ok(())));

    let limited = search_with(&TRUE, TWO_TERMS, Some(100));
    assert_eq!(limited.verdict(), Verdict::Incomplete);
    assert_eq!(limited.undecided()[0].name, TRUE.name);
    assert!(limited.has_verified(&raftlab_actors::PROPERTIES[0]));
    assert!(limited.report.reductions.term_order && !limited.has_verified(&TRUE));
    assert!(search_with(&TRUE, TWO_TERMS, None).has_verified(&TRUE));
}

/// This is the last step of the recipe in `CONTRIBUTING.md`.
#[test]
fn a_property_that_tolerates_all_reductions_needs_no_separate_search() {
    static TRUE: Property = Property {
        tolerates: Tolerates::ALL,
        ..Property::new("true", "a test", "true", Check::One(|_| Ok(())))
    };
    let result = search_with(&TRUE, TWO_TERMS, Some(100));
    assert_eq!(result.verdict(), Verdict::Verified);
}

#[test]
fn a_property_that_panics_is_not_taken_for_a_panic_of_the_core() {
    static OF_CORE: Property = own("faulty", Check::Core(|_| panic!("a mistake")));
    let violation = search_with(&OF_CORE, TWO_TERMS, None).violation.unwrap();
    assert_eq!(violation.property.name, "faulty");
    assert!(violation.why.contains("a mistake"), "{}", violation.why);
}

/// The steps that lead to a stable leader are taken before the engine starts, which would catch the panic itself.
#[test]
fn a_property_that_panics_outside_the_engine_is_an_error_with_its_place() {
    static OF_STEP: Property = own("faulty", Check::Step(|_, _| panic!("a mistake")));
    let world = "3 servers · from a stable leader · terms <= 1";
    let result = catching_panics(|| Ok(search_with(&OF_STEP, world, None).verdict()));

    let failure = result.unwrap_err();
    assert_eq!(failure.exit, Verdict::Error.exit());
    assert!(failure.message.contains("own_properties.rs"), "{failure}");
}
