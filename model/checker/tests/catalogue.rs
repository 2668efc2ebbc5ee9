//! The catalogue: its bounds are valid, its witnesses exist, and it covers all kinds of worlds.

use std::collections::BTreeSet;

use raftlab_checker::catalogue::{CHECKS, Check, Tier};
use raftlab_model::{Disk, NetworkKind, WITNESSES};

#[test]
fn bounds_are_valid_and_in_standard_form() {
    for check in CHECKS {
        for scope in check.worlds() {
            assert_eq!(scope.bounds().to_string(), scope.bounds, "{}", check.name);
            assert!(scope.bounds().trivial().is_none(), "{}: {}", check.name, scope.bounds);
            assert_eq!(scope.setup().liveness.len(), scope.liveness.len());
            assert!(!scope.witnesses.is_empty(), "{}: {} has no witness", check.name, scope.bounds);
        }
    }
}

#[test]
fn every_check_has_both_tiers_and_all_kinds_of_worlds_are_covered() {
    let scopes = || CHECKS.iter().flat_map(|check| check.scopes(Tier::Quick));
    assert!(CHECKS.iter().all(|check| !check.quick.is_empty() && !check.deep.is_empty()));
    for network in NetworkKind::ALL {
        assert!(scopes().any(|scope| scope.bounds().network == network), "{network}");
    }
    assert!(scopes().any(|scope| scope.bounds().max_entries == 1));
    assert!(scopes().any(|scope| scope.bounds().max_entries >= 2));
    assert!(scopes().any(|scope| scope.bounds().servers == 5));
    assert!(scopes().any(|scope| scope.bounds().disk == Disk::Buffered));
}

#[test]
fn the_checks_use_exactly_the_listed_witnesses() {
    let used = CHECKS.iter().flat_map(Check::worlds).flat_map(|scope| scope.witnesses);
    let used: BTreeSet<_> = used.map(|witness| witness.name).collect();
    assert_eq!(used, WITNESSES.iter().map(|witness| witness.name).collect());
    assert_eq!(used.len(), WITNESSES.len(), "names are unique");
}
