//! The text form of bounds: it is complete, and invalid text is rejected.

use proptest::prelude::*;
use raftlab_actors::{Bounds, Disk, NetworkKind};
use raftlab_core::{DiskIo, Features, Lease, ReadMode, Span};

fn any_reads() -> impl Strategy<Value = ReadMode> {
    let lease = (any::<u64>(), any::<u64>());
    let lease = lease.prop_map(|(promise, drift)| Lease {
        promise: Span(promise),
        drift: Span(drift),
    });
    prop_oneof![
        Just(ReadMode::Index),
        Just(ReadMode::Log),
        lease.prop_map(ReadMode::Lease)
    ]
}

/// Returns a strategy for bounds with random values, whether or not a search could use them.
fn any_bounds() -> impl Strategy<Value = Bounds> {
    // A tuple of strategies has at most twelve parts, so the fields are drawn in groups, and unpacked below.
    let servers = (1_usize..=9, prop::option::of(1_usize..=9));
    let message_sizes = (1_usize..=u32::MAX as usize, 1_usize..=99);
    let max_timeouts = prop::option::of(any::<u32>());
    let size = (servers, any::<u64>(), max_timeouts, message_sizes);
    let limits = prop::array::uniform12(any::<u32>());
    let disk = prop_oneof![Just(Disk::Atomic), Just(Disk::Buffered)];
    let network = prop::sample::select(NetworkKind::ALL.to_vec());
    let restart_reads = prop::option::of(any_reads());
    let features = any::<[bool; 3]>();
    let protocol = (features, any_reads(), restart_reads, any::<bool>());
    // The first window must not exceed the maximum.
    let window = (1_usize..=16).prop_flat_map(|max| (Just(max), prop::option::of(1..=max)));
    let driver = (any::<[u32; 4]>(), any::<[bool; 3]>(), window);

    (size, limits, disk, network, protocol, driver).prop_map(
        |(size, limits, disk, network, protocol, driver)| {
            let ((servers, initial_voters), max_term, max_timeouts, message_sizes) = size;
            let (max_entries, max_chunk) = message_sizes;
            let (features, reads, restart_reads, returning_servers) = protocol;
            let [pre_vote, check_quorum, disregard_votes] = features;
            let (driver_limits, switches, (max_window, min_window)) = driver;
            let [automatic_compaction, is_inline, durable_state_machine] = switches;

            Bounds {
                // These two switches are always on, so the text form always has to name them.
                has_stable_leader: true,
                only_adds: true,
                servers,
                initial_voters,
                max_term,
                max_timeouts,
                max_proposals: limits[0],
                max_resends: limits[6],
                max_heartbeats: limits[1],
                max_retries: limits[2],
                max_crashes: limits[3],
                max_faults: limits[4],
                max_transfers: limits[7],
                max_config_changes: limits[8],
                max_compactions: limits[5],
                max_reads: limits[9],
                max_ticks: limits[10],
                max_skew: limits[11],
                max_entries,
                max_chunk,
                max_announcements: driver_limits[0],
                max_groups: driver_limits[1],
                max_failed_snapshots: driver_limits[2],
                max_kept: driver_limits[3],
                max_window,
                min_window,
                automatic_compaction,
                durable_state_machine,
                disk_io: if is_inline {
                    DiskIo::Inline
                } else {
                    DiskIo::Parallel
                },
                disk,
                returning_servers,
                // This only reuses a random value. The two settings are unrelated.
                single_retries: !returning_servers,
                network,
                features: Features {
                    pre_vote,
                    check_quorum,
                    disregard_votes,
                    reads,
                },
                restart_reads,
            }
        },
    )
}

proptest! {
    #[test]
    fn bounds_survive_a_round_trip(bounds in any_bounds()) {
        let line = bounds.to_string();
        prop_assert_eq!(line.parse(), Ok(bounds), "{}", line);
    }

    /// A line with one invalid part is rejected, wherever that part is.
    #[test]
    fn an_error_quotes_the_invalid_part(bounds in any_bounds(), garbage in "[a-z<=0-9 ]{0,20}", at in any::<prop::sample::Index>()) {
        prop_assume!(garbage.parse::<Bounds>().is_err());
        let line = bounds.to_string();
        let mut parts: Vec<&str> = line.split(" · ").collect();
        parts.insert(at.index(parts.len() + 1), &garbage);
        let error = parts.join(" · ").parse::<Bounds>().unwrap_err().to_string();
        // Spaces mean nothing in bounds, so the quotation may have others.
        let quoted = format!("`{garbage}`").replace(' ', "");
        prop_assert!(error.replace(' ', "").contains(&quoted), "{error}");
    }
}

#[test]
fn limits_of_zero_are_omitted() {
    assert_eq!(Bounds::default().to_string(), "3 servers · terms <= 1");
    assert_eq!("3 servers".parse(), Ok(Bounds::default()));
}

#[test]
fn every_kind_of_invalid_part_is_quoted() {
    for (line, named) in [
        ("", "``"),
        ("three servers", "`three servers`"),
        ("0 servers", "`0 servers`"),
        ("10 servers", "`10 servers`"),
        ("3 servers · terms <= -1", "`terms <= -1`"),
        ("3 servers · messages <= 6", "`messages <= 6`"),
        (
            "3 servers · entries per message <= 0",
            "`entries per message <= 0`",
        ),
        (
            "3 servers · crashes <= 4294967296",
            "`crashes <= 4294967296`",
        ),
        (
            "3 servers · carrier pigeon network",
            "`carrier pigeon network`",
        ),
        ("3 servers · buffered disks", "`buffered disks`"),
        ("3 servers · lease reads", "`lease reads`"),
        (
            "3 servers · lease reads (promise 3, drift -1)",
            "`lease reads (promise 3, drift -1)`",
        ),
        (
            "3 servers · restarts with duplicating network",
            "`restarts with duplicating network`",
        ),
    ] {
        let error = line.parse::<Bounds>().unwrap_err().to_string();
        assert!(error.contains(named), "{line:?} gave {error:?}");
    }
}

#[test]
fn an_unknown_network_lists_the_valid_ones() {
    let error = "pigeon".parse::<NetworkKind>().unwrap_err();
    assert_eq!(
        error.to_string(),
        "bounds: unknown network `pigeon`: expected duplicating, nonduplicating or ordered"
    );
}

/// Bounds in which nothing can happen are reported as trivial.
#[test]
fn trivial_bounds_are_detected() {
    let real = Bounds::default();
    assert_eq!(real.trivial(), None);
    for empty in [
        Bounds {
            servers: 0,
            ..real.clone()
        },
        Bounds {
            max_term: 0,
            ..real.clone()
        },
        Bounds {
            max_timeouts: Some(0),
            ..real.clone()
        },
        Bounds {
            max_entries: 0,
            ..real.clone()
        },
    ] {
        assert!(empty.trivial().is_some(), "{empty}");
    }
}
