//! Command-line flags for reads and clocks.

use clap::{Args, ValueEnum};
use raftlab_core::{Lease, ReadMode, Span};
use raftlab_model::Bounds;

use super::flag;

/// Flags for reads and clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
#[command(next_help_heading = "Reads")]
pub struct ReadArgs {
    /// Method that leaders use to avoid stale reads (dissertation 6.4)
    #[arg(long, value_enum, value_name = "HOW")]
    pub reads: Option<ReadModeArg>,
    /// Maximum number of reads
    #[arg(long, value_name = "N")]
    pub max_reads: Option<u32>,
    /// Maximum number of ticks of each clock; clocks run only with --reads=lease
    #[arg(long, value_name = "N")]
    pub max_ticks: Option<u32>,
    /// Maximum difference between two clocks, in ticks
    #[arg(long, value_name = "N")]
    pub max_skew: Option<u32>,
    /// Minimum election timeout, in ticks: after a heartbeat, a server votes for no other candidate for this long
    #[arg(long, value_name = "N")]
    pub lease_promise: Option<u64>,
    /// Safety margin for clock drift: a lease lasts --lease-promise minus this many ticks; use 2 * --max-skew
    #[arg(long, value_name = "N")]
    pub lease_drift: Option<u64>,
}

/// Method that leaders use to avoid stale reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReadModeArg {
    /// The leader commits an entry for each read.
    Log,
    /// A majority answers a round of heartbeats.
    Index,
    /// A majority has promised not to vote for another leader for a while.
    Lease,
}

impl ReadArgs {
    /// Returns `bounds` with the given flags applied. The default lease is just safe for the maximum clock skew.
    pub fn over(self, bounds: &Bounds) -> Bounds {
        let mut bounds = Bounds {
            max_reads: self.max_reads.unwrap_or(bounds.max_reads),
            max_ticks: self.max_ticks.unwrap_or(bounds.max_ticks),
            max_skew: self.max_skew.unwrap_or(bounds.max_skew),
            ..bounds.clone()
        };
        let drift = 2 * u64::from(bounds.max_skew);
        let lease = bounds.lease().unwrap_or(Lease { promise: Span(drift + 1), drift: Span(drift) });
        let lease = Lease {
            promise: self.lease_promise.map_or(lease.promise, Span),
            drift: self.lease_drift.map_or(lease.drift, Span),
        };
        bounds.features.reads = match (self.reads, bounds.features.reads) {
            (Some(ReadModeArg::Log), _) => ReadMode::Log,
            (Some(ReadModeArg::Index), _) => ReadMode::Index,
            (Some(ReadModeArg::Lease), _) | (None, ReadMode::Lease(_)) => ReadMode::Lease(lease),
            (None, other) => other,
        };
        bounds
    }

    /// Returns the given flags as they are typed, each after a space.
    pub fn flags(self) -> String {
        let mode = self.reads.map(|reads| format!("{reads:?}").to_lowercase());
        let counts =
            [("max-reads", self.max_reads), ("max-ticks", self.max_ticks), ("max-skew", self.max_skew)];
        let spans = [("lease-promise", self.lease_promise), ("lease-drift", self.lease_drift)];
        let counts = counts.map(|(name, given)| flag(name, given)).concat();
        flag("reads", mode) + &counts + &spans.map(|(name, given)| flag(name, given)).concat()
    }
}
