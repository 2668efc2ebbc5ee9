//! The built-in scenarios.

use crate::Scenario;

/// Names and texts of the built-in scenarios.
pub const SCENARIOS: &[(&str, &str)] = &[
    (
        "replication",
        include_str!("../scenarios/replication.scenario"),
    ),
    ("election", include_str!("../scenarios/election.scenario")),
    ("failover", include_str!("../scenarios/failover.scenario")),
    ("truncated", include_str!("../scenarios/truncated.scenario")),
    ("survives", include_str!("../scenarios/survives.scenario")),
    ("minority", include_str!("../scenarios/minority.scenario")),
    (
        "membership",
        include_str!("../scenarios/membership.scenario"),
    ),
    ("slow-disk", include_str!("../scenarios/slow-disk.scenario")),
    (
        "slow-disk-parallel",
        include_str!("../scenarios/slow-disk-parallel.scenario"),
    ),
    (
        "stalled-disk",
        include_str!("../scenarios/stalled-disk.scenario"),
    ),
    ("flapping", include_str!("../scenarios/flapping.scenario")),
    (
        "flapping-follows",
        include_str!("../scenarios/flapping-follows.scenario"),
    ),
    (
        "flapping-fast-log",
        include_str!("../scenarios/flapping-fast-log.scenario"),
    ),
    (
        "flapping-long-timeout",
        include_str!("../scenarios/flapping-long-timeout.scenario"),
    ),
    (
        "lost-write",
        include_str!("../scenarios/lost-write.scenario"),
    ),
    ("snapshot", include_str!("../scenarios/snapshot.scenario")),
    ("rejoin", include_str!("../scenarios/rejoin.scenario")),
    (
        "rejoin-quiet",
        include_str!("../scenarios/rejoin-quiet.scenario"),
    ),
    (
        "rejoin-disruptive",
        include_str!("../scenarios/rejoin-disruptive.scenario"),
    ),
    ("lease", include_str!("../scenarios/lease.scenario")),
    (
        "lease-pause",
        include_str!("../scenarios/lease-pause.scenario"),
    ),
    (
        "lease-index",
        include_str!("../scenarios/lease-index.scenario"),
    ),
    ("reads", include_str!("../scenarios/reads.scenario")),
    ("bypassed", include_str!("../scenarios/bypassed.scenario")),
    ("added", include_str!("../scenarios/added.scenario")),
    ("demo", include_str!("../scenarios/demo.scenario")),
];

/// Returns the built-in scenario with this name.
pub fn built_in(name: &str) -> Option<Scenario> {
    let (_, text) = SCENARIOS.iter().find(|(known, _)| *known == name)?;
    // A test parses them all.
    Scenario::parse(name, text).ok()
}
