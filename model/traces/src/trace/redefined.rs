//! The properties whose meaning has changed since a release. A trace of that release may not violate them any more,
//! although nothing was fixed.

use raftlab_actors::{CLAIMS, Check, Length, Phase, Property};

/// Says in a sentence without its full stop how a `property` was redefined. Returns `None` if it never was.
pub fn redefinition(property: &Property) -> Option<&'static str> {
    let Check::Liveness(schedule) = property.check else {
        return None;
    };

    // The claims are as old as the phases that wait.
    let is_claim = CLAIMS.iter().any(|claim| claim.name == property.name);
    let waits = |phase: &Phase| !matches!(phase.length, Length::Exactly(_));
    (!is_claim && schedule.phases.iter().any(waits)).then_some(
        "Version 0.8.0 has redefined this property: it used to give the cluster about eight election timeouts, and now \
         gives it up to 200 to serve a client",
    )
}
