//! Random settings of simulated servers, links and clients.

use std::time::Duration;

use super::INPUTS_MAX;
use super::ending::LARGE_FLAGS;
use super::random::Random;
use crate::{Load, Time};

/// The settings of one run.
#[expect(clippy::struct_excessive_bools, reason = "each stands for a flag")]
pub struct Settings {
    pub servers: u32,
    pub pre_vote: bool,
    pub check_quorum: bool,
    pub disregard_votes: bool,
    /// Value of `--read-mode`.
    read_mode: &'static str,
    /// Value of `--max-clock-drift`.
    pub drift_percent: u64,
    pub election_ms: u64,
    heartbeats_per_election: u64,
    link_min_us: u64,
    link_max_us: u64,
    sync_max_us: u64,
    /// Flags for the sizes and limits of messages, snapshots and queues.
    size_flags: String,
    segment_bytes: u64,
    pub load: Load,
    pins_clients: bool,
}

impl Settings {
    /// Draws the settings of a run whose faults last for `duration`. A run that `is_large` ends under a heavy load.
    pub fn draw(random: &mut Random, is_large: bool, duration: Duration) -> Settings {
        // Here and below, a value that is listed several times is drawn that much more often.
        let server_counts: &[u32] = if is_large {
            &[3, 3, 5]
        } else {
            &[1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5]
        };
        // The fields are drawn in this order. The last four are set below.
        let mut settings = Settings {
            servers: random.choose(server_counts),
            pre_vote: !random.one_in(3),
            check_quorum: !random.one_in(4),
            disregard_votes: random.one_in(3),
            read_mode: random.choose(&["log", "lease", "index", "index"]),
            election_ms: random.between(300, 1200),
            heartbeats_per_election: random.between(4, 12),
            link_min_us: random.between(50, 500),
            link_max_us: random.between(500, 8000),
            sync_max_us: random.between(500, 6000),
            load: Load {
                keys: 12,
                // In some runs the rate is so low that whole elections pass without a write.
                rate: Some(random.choose(&[5, 100, 100, 100])),
                ..Load::default()
            },
            pins_clients: false,
            size_flags: String::new(),
            drift_percent: 0,
            segment_bytes: 0,
        };

        // There are three kinds of run. A large one has low latencies and limited bandwidth. The second is tuned to
        // expose a wrong lease. All others get small sizes (of messages and snapshot chunks, for example) and small
        // limits (at which a server refuses or defers requests), so that a short run reaches both.
        if is_large {
            settings.link_max_us = 500;
            settings.sync_max_us = 500;
            settings.size_flags = LARGE_FLAGS.to_string();
        } else if settings.servers >= 3 && settings.reads_by_lease() && random.one_in(2) {
            settings.stress_leases(random);
            // Do not draw small limits here. A leader at its limit refuses reads, which would hide a wrong lease.
            settings.size_flags = small_sizes(random, duration);
        } else {
            let limits = small_limits(random);
            settings.size_flags = small_sizes(random, duration) + &limits;
        }

        settings.drift_percent = random.choose(&[10, 15, 50, 50]);
        settings.segment_bytes = random.choose(&[4 << 10, 64 << 10]);
        settings
    }

    /// Makes it likely that a wrong lease shows.
    ///
    /// A wrong lease seems valid only for a moment. In this time another leader must be elected and write, and the old one
    /// must receive a read. So elections are slow, everything else is fast, and each server has its own clients.
    fn stress_leases(&mut self, random: &mut Random) {
        self.election_ms = random.between(1000, 2000);
        self.heartbeats_per_election = 10;
        self.link_min_us = 50;
        self.link_max_us = 500;
        self.sync_max_us = 500;

        self.pins_clients = true;
        self.load = Load {
            clients: 4 * self.servers + 1,
            keys: 2,
            reads: (3, 1),
            rate: Some(100 * self.servers),
            ..Load::default()
        };
    }

    pub(crate) fn reads_by_lease(&self) -> bool {
        self.read_mode == "lease"
    }

    pub(crate) fn heartbeat_ms(&self) -> u64 {
        self.election_ms / self.heartbeats_per_election
    }

    /// Returns the flags for `up`.
    pub fn flags(&self) -> String {
        [
            format!("--election-timeout {}ms", self.election_ms),
            format!("--heartbeat-interval {}ms", self.heartbeat_ms()),
            format!("--pre-vote {}", self.pre_vote),
            format!("--check-quorum {}", self.check_quorum),
            format!("--disregard-votes {}", self.disregard_votes),
            format!("--read-mode {}", self.read_mode),
            format!("--max-clock-drift {}%", self.drift_percent),
            self.size_flags.clone(),
            format!("--segment-bytes {}", self.segment_bytes),
            format!(
                "--link-latency {}us..{}us",
                self.link_min_us, self.link_max_us
            ),
            format!("--sync-latency 100us..{}us", self.sync_max_us),
            format!("--pin-clients {}", self.pins_clients),
            format!("--max-inputs {INPUTS_MAX}"),
        ]
        .join(" ")
    }
}

/// Draws the flags for the sizes of messages and snapshots, for disk I/O and for rare events (`--buggify`).
///
/// Most sizes are tiny, so that even a short run with small values compacts its log, sends snapshots in several chunks,
/// and fills its windows. `duration` is the time for which the run injects faults.
fn small_sizes(random: &mut Random, duration: Duration) -> String {
    // This completes the flag `--snapshot-count` or `--snapshot-bytes`, which says when a server takes a snapshot.
    let compaction = random.choose(&[
        "count 0",
        "count 20",
        "count 20",
        "count 100",
        "count 500",
        "bytes 4KB",
    ]);
    let message_entries = random.choose(&[1, 4, 1024]);

    // The window is the number of bytes that may be in flight to one follower. It adapts between a minimum and a
    // maximum, and is fixed if the two are equal. Keep it small if messages have few entries: if a thousand messages
    // were in flight and overtook each other, a fixed window would be sent again and again.
    let large_window = 64_000.min(2000 * message_entries);
    let (window_min, window_max) = random.choose(&[
        (1, 1),
        (400, 400),
        (large_window, large_window),
        (200, large_window),
    ]);

    let disk_io = if random.one_in(4) {
        "inline"
    } else {
        "parallel"
    };
    let message_bytes = random.choose(&[300, 1200, 1200, 64_000]);
    let chunk_bytes = random.choose(&[64, 1000]);
    let kept_bytes = random.choose(&[0, 1000, 64_000]);
    let reorders = !random.one_in(3);

    // In three of four runs, the simulator injects rare events for as long as the faults last.
    let buggify = if random.one_in(4) {
        Duration::ZERO
    } else {
        duration
    };

    [
        format!("--snapshot-{compaction}"),
        format!("--disk-io {disk_io}"),
        format!("--message-entries {message_entries}"),
        format!("--message-bytes {message_bytes}"),
        format!("--chunk-bytes {chunk_bytes}"),
        format!("--window-bytes {window_min}..{window_max}"),
        format!("--kept-bytes {kept_bytes}"),
        format!("--reorder {reorders}"),
        format!("--buggify {}", Time(buggify)),
    ]
    .join(" ")
}

/// Draws the limits that a real server reaches only after a long time or under a heavy load, so that a short run
/// reaches them. Returns their flags, each after a space.
///
/// Each limit keeps its real value in some runs, because a server that refuses requests can hide other bugs.
fn small_limits(random: &mut Random) -> String {
    let choices = [
        ("max-uncommitted", ["3", "8"]),
        ("max-wait", ["1s", "3s"]),
        ("max-sessions", ["4", "6"]),
        ("applied-at-once", ["1", "5"]),
    ];

    let mut flags = String::new();
    for (name, values) in choices {
        if random.one_in(3) {
            flags.extend([" --", name, " ", random.choose(&values)]);
        }
    }
    flags
}
