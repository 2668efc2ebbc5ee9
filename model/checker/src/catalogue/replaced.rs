//! Worlds in which features are at work while a leader is replaced.
//!
//! Raft's hard bugs need a leader that is cut off while another one takes over. That takes three servers and two terms,
//! which most worlds of the [`matrix`](super::matrix) do not have. Each world here has them, and a client command. It is
//! VACUOUS unless it reaches a state with two leaders in which all its features are at work.
//!
//! To fit, these worlds start from a stable leader. `model/raft/src/stable.rs` says what that leaves out.

use std::sync::LazyLock;

use raftlab_model::witness::PRE_VOTE_WON;
use raftlab_model::{Bounds, Seen, Witness};

use super::matrix::{FEATURES, Feature};
use super::{Check, Scope, Tier};

/// Name of the check.
pub const NAME: &str = "replaced";

/// The features whose pairs the default check searches.
const MAIN_FEATURES: [&str; 5] = [
    "restarts",
    "slow disk",
    "membership",
    "snapshots",
    "index reads",
];

/// A group of worlds that a report can name in a few words.
#[derive(Debug)]
pub struct Goal {
    /// What the worlds have, besides three servers, a command and a replaced leader.
    pub words: &'static str,
    /// The tier that searches them.
    pub tier: Tier,
    /// The worlds.
    pub scopes: Vec<Scope>,
}

/// All groups, in the order of their worlds.
pub static GOALS: LazyLock<Vec<Goal>> = LazyLock::new(goals);

fn goals() -> Vec<Goal> {
    let is_main = |feature: &&Feature| MAIN_FEATURES.contains(&feature.name);
    let (main_pairs, other_pairs): (Vec<_>, Vec<_>) = pairs()
        .into_iter()
        .partition(|pair| pair.iter().all(is_main));
    let with_two_terms =
        |pairs: &[[&Feature; 2]]| pairs.iter().map(|pair| world(pair, 2)).collect();
    let with_three_terms = named(&MAIN_FEATURES)
        .into_iter()
        .map(|feature| world(&[feature], 3));

    vec![
        Goal {
            words: "each pair of the five main features (restarts, a slow disk, membership changes, snapshots, reads)",
            tier: Tier::Quick,
            scopes: with_two_terms(&main_pairs),
        },
        Goal {
            words: "the server's default settings with a crash",
            tier: Tier::Quick,
            scopes: vec![default_settings()],
        },
        Goal {
            words: "all other pairs of features",
            tier: Tier::Deep,
            scopes: with_two_terms(&other_pairs),
        },
        Goal {
            words: "each main feature with a third term",
            tier: Tier::Deep,
            scopes: with_three_terms.collect(),
        },
        Goal {
            words: "a membership change, a snapshot and a restart together",
            tier: Tier::Deep,
            scopes: vec![world(&named(&["restarts", "membership", "snapshots"]), 2)],
        },
    ]
}

/// Returns the check with the worlds of all goals.
pub(super) fn check() -> Check {
    let scopes = |tier| {
        let goals = GOALS.iter().filter(|goal| goal.tier == tier);
        let scopes: Vec<_> = goals.flat_map(|goal| goal.scopes.clone()).collect();
        &*scopes.leak()
    };
    Check {
        name: NAME,
        explores: "features are at work while a leader is replaced",
        why: "a leader that does not know of its successor does harm",
        quick: scopes(Tier::Quick),
        deep: scopes(Tier::Deep),
        long: scopes(Tier::Long),
    }
}

fn named(names: &[&str]) -> Vec<&'static Feature> {
    let is_named = |feature: &&Feature| names.contains(&feature.name);
    FEATURES.iter().filter(is_named).collect()
}

/// Returns the features that are paired. Commands are not among them, because every world has one.
pub fn features() -> Vec<&'static Feature> {
    FEATURES
        .iter()
        .filter(|feature| feature.name != "commands")
        .collect()
}

/// Returns the bounds of the world in which two features meet, or `None` if they cannot be in one world. `first` must
/// come before `second` in [`features`].
pub fn bounds_of_pair(first: &Feature, second: &Feature) -> Option<Bounds> {
    let can_meet = first.why_not_with(second).is_none();
    can_meet.then(|| bounds(&[first, second], 2))
}

/// Returns every two features that can be in one world.
fn pairs() -> Vec<[&'static Feature; 2]> {
    let features = features();

    let mut pairs = Vec::new();
    for (position, first) in features.iter().enumerate() {
        let partners = features[position + 1..]
            .iter()
            .filter(|second| first.why_not_with(second).is_none());
        pairs.extend(partners.map(|second| [*first, *second]));
    }
    pairs
}

/// Returns the bounds in which each term after the first has one election.
fn bounds(features: &[&Feature], terms: u32) -> Bounds {
    let mut bounds = Bounds {
        has_stable_leader: true,
        max_term: terms.into(),
        max_timeouts: Some(terms - 1),
        max_proposals: 1,
        ..Bounds::default()
    };
    for feature in features {
        (feature.add)(&mut bounds);
    }

    // Nobody votes for another leader before its promise to the old one has ended.
    if let Some(lease) = bounds.lease() {
        bounds.max_ticks = u32::try_from(lease.promise.0).expect("a promise of a few ticks");
        bounds.max_skew = 1;
    }
    bounds
}

fn world(features: &[&Feature], terms: u32) -> Scope {
    scope(&bounds(features, terms), features)
}

/// Returns the world with the features that `raftlab-server` uses unless it is told otherwise.
fn default_settings() -> Scope {
    let features = named(&["restarts", "slow disk"]);
    let mut bounds = bounds(&features, 2);
    bounds.features.pre_vote = true;
    bounds.features.check_quorum = true;
    scope(&bounds, &features)
}

/// Returns a world whose witness is a state with two leaders, in which all these features are at work.
fn scope(bounds: &Bounds, features: &[&Feature]) -> Scope {
    // Once two servers have moved on to the last term, none is left to ask for pre-votes. So that has its own witness.
    let lasting = || features.iter().filter(|feature| feature.name != "pre-vote");
    let names: Vec<_> = lasting().map(|feature| feature.name).collect();
    let conditions: Vec<_> = lasting().map(|feature| feature.is_at_work).collect();
    let witness = Witness {
        name: format!(
            "at work while a replaced leader still leads: {}",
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
    }
}
