//! The search of one server notices each guard that the obligations name.

use raftlab_core::Rule;
use raftlab_spec::OBLIGATIONS;
use raftlab_spec::one_server::{Extra, OneServer, QUICK, Row, bursts};

/// The core's guards for leases, each with the obligation that needs it.
const LEASE_GUARDS: [(&str, &str); 9] = [
    ("lease-within-drift", "lease-within-promises"),
    ("lease-as-promised", "lease-within-promises"),
    ("lease-from-sending", "lease-within-promises"),
    ("lease-of-confirmed-round", "lease-within-promises"),
    ("promise-binds-votes", "promise-is-kept"),
    ("promise-outlives-term", "promise-is-kept"),
    ("promise-outlives-restart", "promise-is-kept"),
    ("promise-outlives-settings", "promise-is-kept"),
    ("transfer-ends-lease", "transfer-ends-lease"),
];

/// Returns what the default rows find broken without a guard. Rows that lack its feature are skipped, to save time.
fn broken_without(guard: Rule) -> Option<Vec<&'static str>> {
    let needs = match guard {
        Rule::AppliedEntriesSkipped => &[Extra::Queue][..],
        Rule::RoundAfterRead
        | Rule::NewRoundForEachRead
        | Rule::ReadAfterOwnCommit
        | Rule::ReadConfirmsLeadership => &[Extra::Reads],
        _ if LEASE_GUARDS.iter().any(|(name, _)| *name == guard.name()) => {
            &[Extra::Reads, Extra::Leases]
        }
        Rule::PreVotesAreNoVotes => &[Extra::PreVote],
        Rule::SnapshotHoldsConfig => &[Extra::Changes, Extra::Snapshots],
        _ if guard >= Rule::SnapshotUpToItsEnd => &[Extra::Snapshots],
        _ if guard >= Rule::ConfigAtAppend => &[Extra::Changes],
        _ => &[],
    };

    for row in QUICK.iter().filter(|row| row.with == needs) {
        let model = OneServer::new(*row, Some(guard));
        let report = model.explorer().threads(1).run().unwrap();
        if let Some(violation) = report.violations().next()
            && let Some((_, host)) = model.replay(&violation.path).pop()
        {
            return Some(host.broken.iter().map(|(name, _)| *name).collect());
        }
    }
    None
}

#[test]
fn without_a_guard_its_obligation_is_broken() {
    let guarded = OBLIGATIONS.iter().flat_map(|obligation| {
        obligation
            .guards
            .iter()
            .map(|guard| (*guard, obligation.name))
    });
    let guarded = guarded
        .chain([("applied-entries-skipped", "apply-in-order")])
        .chain(LEASE_GUARDS);

    // Without these guards, another obligation can break, or the core can panic, in as few steps.
    let may_break_others = [
        "config-at-append",
        "last-term-of-snapshot",
        "majority-elects",
        "only-leader-appends",
        "prev-entry-matches",
        "stale-snapshot-ignored",
    ];
    for (guard, obligation) in guarded {
        let broken = broken_without(Rule::named(guard).expect(guard));
        let broken = broken.unwrap_or_else(|| panic!("nothing breaks without {guard}"));
        assert!(
            broken.contains(&obligation) || may_break_others.contains(&guard),
            "{guard} breaks {broken:?}"
        );
    }
}

#[test]
fn long_bursts_notice_a_missing_guard() {
    let guards = [
        (Rule::MajorityCommits, "majority-commits"),
        (Rule::RoundAfterRead, "round-after-read"),
        (Rule::LeaseAsPromised, "lease-within-promises"),
    ];
    for (guard, obligation) in guards {
        let violation = (0..12)
            .find_map(|seed| bursts::walk(seed, Some(guard)).err())
            .expect(obligation);
        assert!(
            violation.broken.iter().any(|(name, _)| *name == obligation),
            "{violation:?}"
        );
    }
}

/// Threads find the states in any order, so the count is the same only if each state has exactly one representative.
#[test]
fn a_row_has_the_same_states_on_any_number_of_threads() {
    for with in [&[Extra::Queue][..], &[Extra::Changes]] {
        let row = Row {
            voters: 3,
            terms: 2,
            entries: 1,
            with,
        };
        let model = OneServer::new(row, None);

        let counts = [1, 4].map(|threads| {
            let report = model.explorer().threads(threads).run().unwrap();
            report.progress.states
        });
        assert_eq!(counts[0], counts[1], "{with:?}");
    }
}
