//! Durations of disk syncs.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use raftlab_common::micros;

/// Number of recent syncs in the percentiles.
const RECENT_SYNCS: usize = 1024;

/// Upper limits of the histogram's buckets in microseconds, from a write cache to a stalled disk.
pub const SYNC_BUCKETS_US: [u64; 17] = [
    50, 100, 200, 400, 800, 1_600, 3_200, 6_400, 12_500, 25_000, 50_000, 100_000, 200_000, 400_000,
    800_000, 1_600_000, 3_200_000,
];

/// Histogram and recent durations of disk syncs.
#[derive(Debug, Default)]
pub struct SyncDurations {
    buckets: [AtomicU64; SYNC_BUCKETS_US.len() + 1],
    sum_us: AtomicU64,
    recent: Mutex<VecDeque<u64>>,
}

/// Counters of the histogram.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncCounts {
    /// Number of syncs in each bucket of [`SYNC_BUCKETS_US`]. One more bucket at the end is for all longer syncs.
    pub buckets: Vec<u64>,
    /// Total duration of all syncs, in microseconds.
    pub sum_us: u64,
}

impl SyncDurations {
    /// Records the duration of one sync.
    pub fn note(&self, took: Duration) {
        let micros = micros(took);
        let bucket = SYNC_BUCKETS_US.partition_point(|bound| *bound < micros);
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum_us.fetch_add(micros, Ordering::Relaxed);

        let mut recent = self.recent.lock();
        if recent.len() == RECENT_SYNCS {
            recent.pop_front();
        }
        recent.push_back(micros);
    }

    /// Returns the histogram since the start.
    pub fn counts(&self) -> SyncCounts {
        SyncCounts {
            buckets: self
                .buckets
                .iter()
                .map(|bucket| bucket.load(Ordering::Relaxed))
                .collect(),
            sum_us: self.sum_us.load(Ordering::Relaxed),
        }
    }

    /// Returns the median and the 99th percentile of recent syncs in microseconds, or 0 before the first one.
    pub fn percentiles(&self) -> (u64, u64) {
        let mut recent = Vec::from(self.recent.lock().clone());
        if recent.is_empty() {
            return (0, 0);
        }

        // Selecting two values is much faster than sorting all, and a simulated run asks for them all the time.
        let count = recent.len();
        let (_, &mut median, _) = recent.select_nth_unstable(count / 2);
        let upper_half = &mut recent[count / 2..];
        let (_, &mut p99, _) = upper_half.select_nth_unstable(count * 99 / 100 - count / 2);
        (median, p99)
    }
}

/// Returns a percentile of sorted values, or 0 if there are none.
pub fn percentile(sorted: &[u64], percent: usize) -> u64 {
    let last = sorted.len().saturating_sub(1);
    let rank = (sorted.len() * percent / 100).min(last);
    sorted.get(rank).copied().unwrap_or(0)
}
