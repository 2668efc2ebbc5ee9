//! The catalogue: its bounds are valid, its witnesses exist, and it covers all kinds of worlds.

use raftlab_checker::catalogue::{CHECKS, Check, Tier};
use raftlab_model::{Disk, NetworkKind, WITNESSES};

#[test]
fn bounds_are_valid_and_in_standard_form() {
    for check in CHECKS {
        for scope in check.worlds() {
            assert_eq!(scope.bounds().to_string(), scope.bounds, "{}", check.name);
            assert!(scope.bounds().trivial().is_none(), "{}: {}", check.name, scope.bounds);
            assert_eq!(scope.witnesses().len(), scope.witnesses.len());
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
fn every_witness_is_used_by_a_check() {
    let scopes = || CHECKS.iter().flat_map(Check::worlds);
    let is_used = |name| scopes().any(|scope| scope.witnesses.contains(&name));
    for witness in WITNESSES {
        assert!(is_used(witness.name), "{}", witness.name);
    }
}
