//! Worlds in which features are used while a leader is replaced.
//!
//! Raft's hard bugs need a leader that is cut off while another one takes over. Each world here has three servers, two
//! terms, a client command and two features. It is VACUOUS unless it reaches a state with two leaders in which both
//! features are at work. The deep tier has every pair of features.
//!
//! To fit, these worlds start from a stable leader. `model/actors/src/stable.rs` says what that leaves out.

use raftlab_actors::features::{VARIANTS, Variant};
use raftlab_actors::witness::PRE_VOTE_WON;
use raftlab_actors::{Bounds, Seen, Witness};

use super::{Scope, Suite};

/// Name of the check.
pub const NAME: &str = "replaced";

/// The pairs of the quick tier.
const QUICK: [[&str; 2]; 2] = [["restarts", "slow disk"], ["restarts", "index reads"]];

/// Returns the check with all its worlds.
pub(super) fn suite() -> Suite {
    let quick: Vec<_> = QUICK.iter().map(|names| world(&named(names))).collect();
    let deep: Vec<_> = pairs().iter().map(|pair| world(pair)).collect();

    Suite {
        name: NAME,
        explores: "reads, restarts and other features meet a leader change",
        why: "a leader that does not know of its successor violates safety",
        quick: quick.leak(),
        deep: deep.leak(),
    }
}

fn named(names: &[&str]) -> Vec<&'static Variant> {
    let is_named = |feature: &&Variant| names.contains(&feature.name);
    VARIANTS.iter().copied().filter(is_named).collect()
}

fn can_meet(first: &Variant, second: &Variant) -> bool {
    !(first.is_read_mode && second.is_read_mode)
}

/// Returns every two features that can be in one world.
fn pairs() -> Vec<[&'static Variant; 2]> {
    let mut pairs = Vec::new();
    for (position, first) in VARIANTS.iter().enumerate() {
        let partners = VARIANTS[position + 1..]
            .iter()
            .filter(|second| can_meet(first, second));
        pairs.extend(partners.map(|second| [*first, *second]));
    }
    pairs
}

/// Returns the bounds in which the second term has one election.
fn bounds(features: &[&Variant]) -> Bounds {
    let mut bounds = Bounds {
        has_stable_leader: true,
        max_term: 2,
        max_timeouts: Some(1),
        max_proposals: 1,
        ..Bounds::default()
    };
    for feature in features {
        (feature.add)(&mut bounds);
    }
    bounds
}

/// Returns a world whose witness is a state with two leaders, in which all these features are at work.
fn world(features: &[&Variant]) -> Scope {
    let bounds = bounds(features);

    // Once two servers have moved on to the last term, none is left to ask for pre-votes. So that has its own witness.
    let lasting = || features.iter().filter(|feature| feature.name != "pre-vote");
    let names: Vec<_> = lasting().map(|feature| feature.name).collect();
    let conditions: Vec<_> = lasting().map(|feature| feature.is_at_work).collect();
    let witness = Witness {
        name: format!(
            "tests these while a replaced leader still leads: {}",
            names.join(", ")
        )
        .leak(),
        seen: Seen::WithTwoLeaders(conditions.leak()),
    };

    let mut witnesses = vec![&*Box::leak(Box::new(witness))];
    if bounds.features.pre_vote {
        witnesses.push(PRE_VOTE_WON);
    }
    Scope {
        bounds: bounds.to_string().leak(),
        witnesses: witnesses.leak(),
        liveness: &[],
        unreduced: false,
    }
}
