//! Statistics of disk syncs.

use std::time::Duration;

use raftlab_replica::telemetry::syncs::{SYNC_BUCKETS_US, SyncCounts, SyncDurations};

#[test]
fn syncs_are_counted_in_buckets_and_percentiles() {
    let syncs = SyncDurations::default();
    assert_eq!(syncs.percentiles(), (0, 0));
    for micros in (1..=99).map(|_| 80).chain([5_000_000]) {
        syncs.note(Duration::from_micros(micros));
    }
    assert_eq!(syncs.percentiles(), (80, 5_000_000));
    let SyncCounts { buckets, sum_us } = syncs.counts();
    assert_eq!(
        (buckets[1], buckets[SYNC_BUCKETS_US.len()], sum_us),
        (99, 1, 99 * 80 + 5_000_000)
    );
}
