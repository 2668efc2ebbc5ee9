//! The catalogue: its bounds are valid, its witnesses exist, and it covers all kinds of worlds.

use std::collections::{BTreeSet, HashSet};

use raftlab_actors::witness::LEADER_CRASHED;
use raftlab_actors::{Disk, NetworkKind, Property, RaftModel, Seen, Setup, WITNESSES};
use raftlab_common::Verdict;
use raftlab_core::Index;
use raftlab_one_server::SHIPPED_FEATURES;
use raftlab_search::{Method, search};
use raftlab_suites::catalogue::{
    DEFAULT, Place, SERVER_DEFAULTS, SUITES, Scope, Suite, Tier, mixes, named, replaced, series,
};
use raftlab_suites::main_checks::MAIN_CHECKS;
use raftlab_suites::samples::SAMPLES;

#[test]
fn bounds_are_valid_and_in_standard_form() {
    for suite in SUITES.iter() {
        for scope in suite.worlds() {
            assert_eq!(scope.bounds().to_string(), scope.bounds, "{}", suite.name);
            assert!(
                scope.bounds().trivial().is_none(),
                "{}: {}",
                suite.name,
                scope.bounds
            );
            assert_eq!(scope.setup().added.len(), scope.liveness.len());
            // Heartbeats and retries change nothing that a witness could see.
            assert!(
                !scope.witnesses.is_empty() || [mixes::NAME, series::NAME].contains(&suite.name),
                "{}: {} has no witness",
                suite.name,
                scope.bounds
            );
        }
    }
}

#[test]
fn every_check_has_both_tiers_and_all_kinds_of_worlds_are_covered() {
    let scopes = || SUITES.iter().flat_map(|suite| suite.scopes(Tier::Quick));
    assert!(
        SUITES
            .iter()
            .all(|check| !check.quick.is_empty() && !check.deep.is_empty())
    );
    for network in NetworkKind::ALL {
        assert!(
            scopes().any(|scope| scope.bounds().network == network),
            "{network}"
        );
    }
    assert!(scopes().any(|scope| scope.bounds().max_entries == 1));
    assert!(scopes().any(|scope| scope.bounds().max_entries >= 2));
    assert!(scopes().any(|scope| scope.bounds().servers == 5));
    assert!(scopes().any(|scope| scope.bounds().disk == Disk::Buffered));
}

#[test]
fn the_checks_use_exactly_the_listed_witnesses() {
    let used = SUITES
        .iter()
        .flat_map(Suite::worlds)
        .flat_map(|scope| [scope.witnesses, &scope.bounds().situations()].concat())
        .filter(|witness| !matches!(witness.seen, Seen::WithTwoLeaders(_)));
    let of_samples = SAMPLES.iter().flat_map(|sample| sample.witnesses).copied();
    let mut used: BTreeSet<_> = used.chain(of_samples).map(|witness| witness.name).collect();

    // No suite has a world for these. Only a user's own search looks for them.
    used.insert(raftlab_actors::witness::VOTER_RETURNED.name);
    used.insert(raftlab_actors::witness::THREE_TERMS_COMMITTED.name);
    assert_eq!(used, WITNESSES.iter().map(|witness| witness.name).collect());
    assert_eq!(used.len(), WITNESSES.len(), "names are unique");
}

/// Otherwise the highest term is never reached.
#[test]
fn every_world_allows_as_many_elections_as_terms() {
    for bounds in SUITES.iter().flat_map(Suite::worlds).map(Scope::bounds) {
        let elections = bounds.max_term - u64::from(bounds.has_stable_leader);
        assert!(
            bounds
                .max_timeouts
                .is_none_or(|timeouts| u64::from(timeouts + bounds.max_transfers) >= elections),
            "{bounds}"
        );
    }
}

#[test]
fn a_stable_start_is_a_state_of_the_world_that_starts_from_nothing() {
    for features in ["", " · buffered disk · pre-vote"] {
        let model = |start| {
            RaftModel::new(Setup::new(
                format!("3 servers · terms <= 1{start}{features}")
                    .parse()
                    .unwrap(),
            ))
        };
        let stable = model(" · from a stable leader").initial();
        let leader = stable.servers()[0].raft();
        assert!(leader.is_leader() && leader.commit() == Index(1));
        assert!(stable.messages().is_empty());

        let whole = model(" · timeouts <= 1");
        let mut pending = vec![whole.initial()];
        let mut visited = HashSet::new();
        loop {
            let state = pending.pop().expect("the stable start is reached");
            if state.servers() == stable.servers() {
                break;
            }
            let successors = whole.successors(&state).into_iter().map(|(_, next)| next);
            pending.extend(successors.filter(|next| visited.insert(next.clone())));
        }
    }
}

#[test]
fn a_world_without_a_second_election_lacks_its_replaced_leader() {
    let scope = named(replaced::NAME).unwrap().quick[0];
    let verdict = |max_timeouts| {
        let mut setup = scope.setup();
        setup.bounds.max_timeouts = Some(max_timeouts);
        search("", setup, &Method::default(), &|_| ())
            .unwrap()
            .verdict()
    };
    assert_eq!(verdict(1), Verdict::Verified);
    assert_eq!(verdict(0), Verdict::Vacuous);
}

#[test]
fn the_deep_tier_has_the_worlds_of_figure_8_and_of_the_membership_bug_of_2015() {
    let deep: Vec<_> = SUITES.iter().flat_map(|suite| suite.deep).collect();
    for bounds in [
        "3 servers · terms <= 4 · timeouts <= 4 · commands <= 1 · crashes <= 1",
        "4 servers · terms <= 2 · timeouts <= 2 · changes <= 2",
    ] {
        assert!(deep.iter().any(|scope| scope.bounds == bounds), "{bounds}");
    }
}

/// `check` prints these worlds in its rows, and says below them which faults they have.
#[test]
fn the_world_of_each_main_property_puts_it_to_the_test() {
    for main in &MAIN_CHECKS {
        for tier in [Tier::Quick, Tier::Deep] {
            let mut scopes = SUITES.iter().flat_map(|suite| suite.scopes(tier));
            let scope = scopes.find(|scope| scope.bounds == main.world(tier));
            let setup = scope.expect("the catalogue has the world").setup();

            let name = main.property.name;
            assert!(setup.judged().any(|judged| judged.name == name), "{name}");
            assert!(
                setup.requires(main.property.witness.unwrap().name),
                "{name}"
            );

            assert_eq!(setup.bounds.to_string(), main.world(tier));
            assert_eq!(setup.bounds.network, NetworkKind::Set, "{name}");
            assert!(setup.requires(LEADER_CRASHED.name), "{name}");
        }
    }
}

/// Otherwise `check run --property NAME` would be VACUOUS, or would check liveness in a world that lacks its features.
#[test]
fn every_property_that_needs_a_world_has_one() {
    let by_default = DEFAULT.bounds().situations();
    for property in Property::all() {
        let needs_world = property
            .witness
            .is_some_and(|witness| by_default.iter().all(|other| other.name != witness.name));
        let place = Place::of_property(property, Tier::Quick);
        assert!(place.is_some() || !needs_world, "{}", property.name);
    }
}

/// A test in `raftlab-judge` compares these features with the defaults of the server.
#[test]
fn each_main_property_is_exercised_with_the_default_features_of_the_server() {
    let suite = named(SERVER_DEFAULTS).unwrap();
    for bounds in suite.worlds().map(Scope::bounds) {
        assert_eq!(bounds.features, SHIPPED_FEATURES, "{bounds}");
        assert!(bounds.max_crashes > 0 && bounds.max_term > 1, "{bounds}");
    }
    for main in &MAIN_CHECKS {
        let witness = main.property.witness.unwrap().name;
        let mut setups = suite.quick.iter().map(Scope::setup);
        assert!(setups.any(|setup| setup.requires(witness)), "{witness}");
    }
}

#[test]
fn stateright_searches_a_world_with_a_command_and_a_crash() {
    let mut worlds = MAIN_CHECKS
        .iter()
        .map(|main| main.small.parse::<raftlab_actors::Bounds>().unwrap());
    assert!(worlds.any(|bounds| bounds.max_proposals > 0 && bounds.max_crashes > 0));
}
