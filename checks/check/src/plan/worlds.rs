//! The worlds of an exhaustive search. Each flag changes only what it names:
//!
//! 1. Only a name chooses the starting worlds: that of a suite, of a property or, in `weaken`, of a rule. Without one,
//!    there is the default world.
//! 2. Each bound that is given replaces that bound of the starting worlds.

use raftlab_actors::{Bounds, NO_PANIC, Property, Setup};
use raftlab_common::Failure;
use raftlab_search::{Engine, SYMMETRIC_SERVERS_MAX};
use raftlab_suites::catalogue::{DEFAULT, Place, mixes};
use raftlab_traces::gallery::Counterexample;

use super::bounds::Refusal;
use super::jobs::World;
use crate::cli::Name;
use crate::request::Request;

/// Returns the worlds of a request, `without` a rule. There is at least one.
pub fn of(request: &Request, without: Option<&Counterexample>) -> Result<Vec<World>, Refusal> {
    let mut starts: Vec<_> = places(request)?.into_iter().map(World::at).collect();
    if starts.is_empty() {
        starts.push(World {
            place: None,
            setup: Setup::new(DEFAULT.bounds()),
        });
    }

    let mut worlds: Vec<World> = Vec::new();
    for start in &starts {
        // Several properties can have the same world, and several worlds can get the same bounds. Skip such a
        // duplicate, unless it has witnesses of its own to reach.
        let world = changed(start, request, without)?;
        let is_same = |other: &World| is_same_search(&other.setup, &world.setup);
        if !world.setup.witnesses.is_empty() || !worlds.iter().any(is_same) {
            worlds.push(world);
        }
    }
    Ok(worlds)
}

/// Returns the places in the catalogue that the name of a request stands for.
fn places(request: &Request) -> Result<Vec<Place>, Failure> {
    let (start, tier) = (&request.start, request.tier());
    let refuse = |reason: &str| Err(Failure::usage(reason));

    let places = match (&start.name, start.world) {
        (Some(Name::Suite(suite)), wanted) => {
            let all = 1..=suite.scopes(tier).len().max(1);
            let numbers = wanted.map_or(all, |number| number..=number);
            let listed = numbers.map(|number| suite.place(tier, number));
            let mixes = Place::all(tier).filter(|place| {
                let is_mix = place.suite.name == mixes::NAME;
                is_mix && !place.scope().liveness.is_empty() && is_all_of_liveness(request)
            });
            return listed.chain(mixes.map(Ok)).collect();
        }
        (Some(Name::All), None) => Place::all(tier).collect(),
        (Some(Name::All), Some(_)) => {
            return refuse(
                "--world chooses among the worlds of one suite: name one in place of `all`",
            );
        }
        (Some(Name::OneServer), _) => {
            return refuse("`one-server` has no worlds: run it with `check run one-server`");
        }
        (Some(Name::Properties(name)), _) => {
            let place = |property: &&Property| Place::of_property(property, tier);
            name.properties.iter().filter_map(place).collect()
        }
        (None, _) => Vec::new(),
    };

    // `--world` needs a suite, and `--tier` needs worlds from the catalogue. Otherwise they would have no effect.
    let option = match (start.tier, start.world) {
        (Some(_), _) if places.is_empty() => "--tier",
        (_, Some(_)) => "--world",
        _ => return Ok(places),
    };
    refuse(&format!(
        "{option} chooses among the worlds of a suite: name one (see `check list`), or remove {option}"
    ))
}

/// Returns whether a request is for all that checks progress: the worlds of that suite, the mixes, and a guided search.
/// The latter two would not honor the user's bounds, properties or engine.
pub fn is_all_of_liveness(request: &Request) -> bool {
    let is_changed = request.has_own_bounds() || !request.properties().is_empty();
    request.names_liveness() && !is_changed && request.exhaustive.engine == Engine::Raftlab
}

/// Applies the bounds and the properties of a request to a `start`ing world, and disables the rule `without`.
pub fn changed(
    start: &World,
    request: &Request,
    without: Option<&Counterexample>,
) -> Result<World, Refusal> {
    let given = &request.subject.bounds;
    let mut setup = start.setup.clone();
    setup.unreduced |= request.exhaustive.unreduced;
    setup.bounds = given.over(&start.setup.bounds)?;
    if let Some(ineffective) = given.ineffective(&setup.bounds) {
        return Err(Refusal::Ineffective(ineffective));
    }
    if request.exhaustive.symmetry == Some(true) && setup.bounds.servers > SYMMETRIC_SERVERS_MAX {
        let reason = format!(
            "--symmetry on works with at most {SYMMETRIC_SERVERS_MAX} servers: remove it, or lower --servers"
        );
        return Err(Failure::usage(reason).into());
    }
    setup.focus = focus(request);

    // Witnesses are situations that a search must reach to count. Those of a suite's world were chosen for exactly
    // that search, so a changed search need not reach them.
    if setup.bounds != start.setup.bounds || without.is_some() || !setup.focus.is_empty() {
        setup.witnesses.clear();
    }
    if let Some(rule) = without {
        disable(rule, &mut setup);
    }

    // `with_situations` makes the search also report other situations that it reaches, without requiring them.
    Ok(World {
        setup: setup.with_situations(),
        ..*start
    })
}

/// Returns the only properties to check. The list is empty if the user has named none, so that each world checks its
/// usual ones.
pub fn focus(request: &Request) -> Vec<&'static Property> {
    let mut focus = request.properties();

    // A server that panics takes no further step, so the named properties would hold there.
    if !focus.is_empty() && focus.iter().all(|property| property.name != NO_PANIC) {
        focus.extend(Property::named(NO_PANIC));
    }
    focus
}

/// Returns whether two setups have the same bounds, and check the same properties.
pub fn is_same_search(first: &Setup, second: &Setup) -> bool {
    let name = |property: &Property| property.name;
    first.bounds == second.bounds && first.judged().map(name).eq(second.judged().map(name))
}

/// Disables a `rule` of Raft in all servers of a world.
pub fn disable(rule: &Counterexample, setup: &mut Setup) {
    setup.weakening = Some(rule.weakening);

    // The absence of some rules shows only after a fault such as a failed write, which the bounds must then allow.
    setup.bounds = rule.within(setup.bounds.clone()).bounds;

    // No safety property would notice a rule that only progress needs, so check the rule's liveness property, too.
    let is_listed = setup
        .added
        .iter()
        .any(|property| property.name == rule.property);
    if rule.property().is_liveness() && !is_listed && can_show(rule, &setup.bounds) {
        setup.added.push(rule.property());
    }
}

/// Returns whether a violation of the property that a `rule` protects can be blamed on that rule, within these `bounds`.
/// Many liveness properties need a feature such as pre-vote, and fail without it even if all rules are on.
pub fn can_show(rule: &Counterexample, bounds: &Bounds) -> bool {
    let settings = |bounds: &Bounds| (bounds.features, bounds.automatic_compaction);
    !rule.property().is_liveness() || settings(bounds) == settings(&rule.bounds)
}
