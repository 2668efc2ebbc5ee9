//! Every small execution, without a list: a world for each mix of a few events.
//!
//! A listed world finds the bugs that its author has thought of. A bug in new code may need something as plain as one
//! write and two reads, and no list has every such mix. So these worlds are generated from the
//! [table of features](raftlab_actors::features). Their events happen in any order, and any of them may stay away.
//!
//! From each state, the cluster must serve once all faults stop. The quick tier checks that only in mixes without an election.
//!
//! To fit, they start from a stable leader. `model/actors/src/stable.rs` says what that leaves out.

use raftlab_actors::features::{MixEvent, mix_events};
use raftlab_actors::{Bounds, Witness};

use super::liveness::SERVES;
use super::{Place, Scope, Suite, Tier};

/// Name of the check.
pub const NAME: &str = "mixes";

/// A number of servers, and of the events that happen to them.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// Number of servers.
    pub servers: usize,
    /// Number of events.
    pub events: usize,
    /// Maximum number of those that start a term: elections and transfers. Each of them multiplies the states.
    pub new_terms_max: usize,
}

/// Returns the sizes of which a tier has every mix.
#[rustfmt::skip]
pub fn sizes(tier: Tier) -> &'static [Size] {
    const THREE: Size = Size { servers: 3, events: 3, new_terms_max: 3 };
    const FOUR: Size = Size { servers: 3, events: 4, new_terms_max: 1 };
    const FIVE_SERVERS: Size = Size { servers: 5, events: 2, new_terms_max: 2 };
    match tier {
        Tier::Quick => &[THREE],
        Tier::Deep => &[THREE, FOUR, FIVE_SERVERS],
    }
}

/// Returns the check with all its worlds. A mix that one of the `other` suites lists gets the witnesses that it has there.
pub(super) fn suite(others: &[Suite]) -> Suite {
    let events: Vec<_> = mix_events().collect();
    let worlds = |tier| {
        let listed: Vec<_> = others.iter().flat_map(|suite| suite.scopes(tier)).collect();
        let of_size = |size: &Size| {
            mixes(&events, size.events)
                .into_iter()
                .filter_map(|mix| world(tier, *size, &mix, &listed))
                .collect::<Vec<_>>()
        };
        let scopes: Vec<_> = sizes(tier).iter().flat_map(of_size).collect();
        &*scopes.leak()
    };

    Suite {
        name: NAME,
        explores: "every mix of a few events, such as writes, reads, crashes and elections",
        why: "a bug needs a mix of events that nobody has thought of",
        quick: worlds(Tier::Quick),
        deep: worlds(Tier::Deep),
    }
}

/// Returns the cheapest mixes of the deep tier that the quick one lacks. They have four events, and in all of them the
/// leader and the members stay.
pub fn cheapest_of_deep_tier() -> impl Iterator<Item = Place> {
    let is_cheap = |place: &Place| {
        let bounds = place.scope().bounds();
        let is_new = place.number > place.suite.quick.len() && bounds.servers == 3;
        is_new && bounds.max_term == 1 && bounds.max_config_changes == 0
    };
    let mixes = Place::all(Tier::Deep).filter(|place| place.suite.name == NAME);
    mixes.filter(is_cheap)
}

/// Returns every way to choose this `count` of `events`, with repetitions and without regard to their order.
fn mixes(events: &[&'static MixEvent], count: usize) -> Vec<Vec<&'static MixEvent>> {
    if count == 0 {
        return vec![Vec::new()];
    }

    let mut all = Vec::new();
    for (position, first) in events.iter().enumerate() {
        for rest in mixes(&events[position..], count - 1) {
            all.push([&[*first], &rest[..]].concat());
        }
    }
    all
}

/// Returns the world of a `mix`, or `None` if it starts more terms than its `size` allows.
fn world(tier: Tier, size: Size, mix: &[&MixEvent], listed: &[&Scope]) -> Option<Scope> {
    let mut bounds = Bounds {
        servers: size.servers,
        has_stable_leader: true,
        max_timeouts: Some(0),
        ..Bounds::default()
    };
    for event in mix {
        (event.add)(&mut bounds);
    }
    if bounds.max_term > 1 + size.new_terms_max as u64 {
        return None;
    }

    let checks_progress = bounds.max_term == 1 || tier == Tier::Deep;
    let liveness: &[_] = if checks_progress { &[SERVES] } else { &[] };
    let bounds = bounds.to_string();
    let same = listed.iter().filter(|scope| scope.bounds == bounds);
    let of_events = mix.iter().flat_map(|event| event.witnesses);
    let mut witnesses: Vec<&Witness> = of_events
        .chain(same.flat_map(|scope| scope.witnesses))
        .copied()
        .collect();
    witnesses.sort_by_key(|witness| witness.name);
    witnesses.dedup_by_key(|witness| witness.name);
    Some(super::live_world(bounds.leak(), witnesses.leak(), liveness))
}
