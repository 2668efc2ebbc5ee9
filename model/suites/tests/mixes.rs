//! The mixes: which worlds they are, and that no list repeats them.

use std::collections::BTreeSet;

use raftlab_actors::witness::TRANSFER_ABANDONED;
use raftlab_actors::{Bounds, Kind};
use raftlab_suites::catalogue::{Place, Scope, Tier, mixes, named};

/// Returns how many events the bounds of a mix allow.
fn events(mut bounds: Bounds) -> u32 {
    let timeouts = bounds.max_timeouts.unwrap();
    let limits = Kind::ALL.map(|kind| bounds.limit_mut(kind).map_or(0, |limit| *limit));
    timeouts + limits.iter().sum::<u32>()
}

/// Returns whether a `mix` has every execution of a `world`.
fn contains(mix: &Bounds, world: &Bounds) -> bool {
    let (mut larger, mut raised) = (mix.clone(), world.clone());
    for kind in Kind::ALL {
        if let Some((limit, of_mix)) = raised.limit_mut(kind).zip(larger.limit_mut(kind)) {
            *limit = (*limit).max(*of_mix);
        }
    }
    raised.max_term = raised.max_term.max(mix.max_term);
    raised.max_timeouts = raised
        .max_timeouts
        .and(raised.max_timeouts.max(mix.max_timeouts));
    raised == *mix
}

#[test]
fn each_tier_has_every_mix_of_its_sizes_once() {
    let count = |tier, servers, count| {
        let worlds = named(mixes::NAME).unwrap().scopes(tier).iter();
        let worlds = worlds.map(Scope::bounds).filter(|bounds| {
            assert!(bounds.has_stable_leader);
            bounds.servers == servers && events(bounds.clone()) == count
        });
        let distinct: BTreeSet<_> = worlds.map(|bounds| bounds.to_string()).collect();
        distinct.len()
    };

    // Of nine kinds, there are 11 choose 3 mixes of three. Seven kinds start no term: 10 choose 4, plus twice 9 choose 3.
    assert_eq!(count(Tier::Quick, 3, 3), 165);
    assert_eq!(count(Tier::Deep, 3, 4), 210 + 2 * 84);
    assert_eq!(count(Tier::Deep, 5, 2), 45);
    let suite = named(mixes::NAME).unwrap();
    assert_eq!((suite.quick.len(), suite.deep.len()), (165, 165 + 378 + 45));
}

#[test]
fn a_run_of_all_suites_has_no_world_that_a_mix_contains() {
    for tier in [Tier::Quick, Tier::Deep] {
        let (mixes, listed): (Vec<_>, Vec<_>) =
            Place::all(tier).partition(|place| place.suite.name == mixes::NAME);
        let mixes: Vec<_> = mixes.iter().map(|place| place.scope().bounds()).collect();
        for world in listed.iter().map(|place| place.scope().bounds()) {
            assert!(!mixes.iter().any(|mix| contains(mix, &world)), "{world}");
        }
    }
}

#[test]
fn a_mix_gets_the_witnesses_that_another_suite_lists_for_it() {
    let listed = named("membership").unwrap().quick.last().unwrap();
    let mut mixes = named(mixes::NAME).unwrap().quick.iter();
    let mix = mixes.find(|mix| mix.bounds == listed.bounds).unwrap();
    assert!(mix.setup().requires(TRANSFER_ABANDONED.name));
}
