//! Leases and clock skew: a lease that is shorter than the promise by twice the skew is safe, and one tick more leads
//! to a stale read.

use std::collections::BTreeSet;

use raftlab_actors::{Bounds, Setup};
use raftlab_core::ReadMode;
use raftlab_guided::drawn_worlds;
use raftlab_search::{Method, search};

/// A lease and the clocks that it depends on. All values are in ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Lease {
    /// Largest difference between two clocks.
    skew: u32,
    /// Time for which a follower elects no other leader.
    promise: u64,
    /// Time by which the lease is shorter than the promise.
    drift: u64,
}

const SAFE: Lease = Lease {
    skew: 1,
    promise: 3,
    drift: 2,
};

/// Returns the first property that is violated in this world, if any. Panics if the search is incomplete.
fn violated_property(lease: Lease) -> Option<&'static str> {
    let Lease {
        skew,
        promise,
        drift,
    } = lease;
    let ticks = promise;
    let bounds = format!(
        "3 servers · terms <= 2 · timeouts <= 2 · reads <= 1 · clock ticks <= {ticks} · skew <= {skew} · \
         lease reads (promise {promise}, drift {drift})"
    );
    let setup = Setup::new(bounds.parse::<Bounds>().expect("bounds"));
    let outcome = search(&bounds, setup, &Method::default(), &|_| ()).expect("a search");
    let violation = outcome.violation.as_ref();
    assert!(
        violation.is_some() || outcome.is_complete(),
        "{bounds}: the search is incomplete"
    );
    violation.map(|violation| violation.property.name)
}

#[test]
fn every_lease_that_is_drawn_tolerates_the_skew_of_its_world() {
    let mut leases = BTreeSet::from([SAFE]);
    for bounds in drawn_worlds(1)
        .take(2000)
        .filter(|bounds| bounds.max_skew > 0)
    {
        for mode in bounds
            .restart_reads
            .into_iter()
            .chain([bounds.features.reads])
        {
            if let ReadMode::Lease(lease) = mode {
                leases.insert(Lease {
                    skew: bounds.max_skew,
                    promise: lease.promise.0,
                    drift: lease.drift.0,
                });
            }
        }
    }

    assert!(leases.len() > 1);
    for lease in leases {
        assert_eq!(violated_property(lease), None, "{lease:?}");
    }
}

#[test]
fn a_lease_does_not_tolerate_one_more_tick() {
    assert_eq!(
        violated_property(Lease { skew: 2, ..SAFE }),
        Some("Linearizability of reads"),
        "the clocks are a tick further apart"
    );
    assert_eq!(
        violated_property(Lease { drift: 1, ..SAFE }),
        Some("Linearizability of reads"),
        "the lease is a tick longer"
    );
}
