//! Majority quorums, compared with a simple model that tries every subset of the voters instead of sorting.

use proptest::prelude::*;
use raftlab_core::{Index, ServerId, Voters};

const SERVERS_MAX: u32 = 7;

fn voters(servers: u32) -> Voters {
    Voters::new((1..=servers).map(|id| ServerId(id.into())))
}

/// Returns all sets with more than half of `servers`, each as a bit mask.
fn majorities(servers: u32) -> impl Iterator<Item = u32> {
    (0..1_u32 << servers).filter(move |set| 2 * set.count_ones() > servers)
}

/// Simple model of [`Voters::quorum_value`]: the highest index that all members of some majority have stored.
fn model_quorum_index(indexes: &[u64]) -> u64 {
    let servers = u32::try_from(indexes.len()).unwrap();
    let all_of = |set: u32| (0..indexes.len()).filter(move |at| set >> at & 1 == 1);
    majorities(servers)
        .map(|set| all_of(set).map(|at| indexes[at]).min().unwrap_or(0))
        .max()
        .unwrap_or(0)
}

fn quorum_index(indexes: &[u64]) -> u64 {
    let servers = u32::try_from(indexes.len()).unwrap();
    voters(servers)
        .quorum_value(|id| Index(indexes[usize::try_from(id.0).unwrap() - 1]))
        .0
}

#[test]
fn a_majority_is_the_smallest_set_with_more_than_half() {
    for servers in 1..=SERVERS_MAX {
        let smallest = majorities(servers).map(u32::count_ones).min();
        assert_eq!(
            smallest.map(|size| size as usize),
            Some(voters(servers).majority()),
            "{servers} servers"
        );
    }
}

/// Two sets with one server fewer than a majority may be disjoint.
#[test]
fn two_sets_below_a_majority_may_be_disjoint() {
    for servers in 2..=SERVERS_MAX {
        let fewer = u32::try_from(voters(servers).majority()).unwrap() - 1;
        let sets = || (0..1_u32 << servers).filter(move |set| set.count_ones() == fewer);
        assert!(
            sets().any(|one| sets().any(|other| one & other == 0)),
            "{servers} servers"
        );
    }
}

/// Tries all values from 0 to 3 on up to five servers, and from 0 to 2 on six and seven.
#[test]
fn quorum_index_agrees_with_the_model_on_all_small_values() {
    for servers in 1..=SERVERS_MAX {
        let values: u64 = if servers <= 5 { 4 } else { 3 };
        for code in 0..values.pow(servers) {
            let indexes: Vec<u64> = (0..servers)
                .map(|at| code / values.pow(at) % values)
                .collect();
            assert_eq!(
                quorum_index(&indexes),
                model_quorum_index(&indexes),
                "{indexes:?}"
            );
        }
    }
}

#[test]
fn without_voters_the_quorum_index_is_0() {
    assert_eq!(voters(0).quorum_value(|_| Index(7)), Index(0));
}

#[test]
fn a_duplicate_voter_counts_once() {
    let voters = Voters::new([
        ServerId(1),
        ServerId(2),
        ServerId(1),
        ServerId(3),
        ServerId(1),
    ]);
    assert_eq!((voters.len(), voters.majority()), (3, 2));
}

proptest! {
    #[test]
    fn quorum_index_agrees_with_the_model(
        indexes in prop::collection::vec(prop_oneof![any::<u64>(), 0_u64..4], 1..=SERVERS_MAX as usize),
    ) {
        prop_assert_eq!(quorum_index(&indexes), model_quorum_index(&indexes));
    }

    /// commitIndex never goes back when one server makes progress.
    #[test]
    fn quorum_index_never_decreases(
        indexes in prop::collection::vec(0_u64..100, 1..=SERVERS_MAX as usize),
        at in any::<prop::sample::Index>(),
        more in 1_u64..100,
    ) {
        let mut grown = indexes.clone();
        grown[at.index(indexes.len())] += more;
        prop_assert!(quorum_index(&grown) >= quorum_index(&indexes));
    }
}
