//! Counters of datagrams, by kind of message, reason for dropping, and peer.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use raftlab_core::{Body, ServerId};
use strum::VariantArray;

use crate::network::wire::{Arrival, Arrivals, Content, Dropped, Header, Received, RoundTrip};
use crate::storage::amnesia::Claims;

/// Maximum time by which a datagram may arrive after a newer one from the same peer, in microseconds. Later ones are
/// dropped.
///
/// Without this limit, an attacker could hold back datagrams of a leader that then fails, and delay the next election
/// by sending them one by one.
const LATE_MAX: u64 = 2_000_000;

/// Minimum time between two log lines about dropped datagrams of one peer, in microseconds.
const EXPLANATION_INTERVAL: u64 = 60_000_000;

macro_rules! kinds {
    ($($kind:ident $pattern:pat, $name:literal)*) => {
        /// Kind of message. Positive and negative replies count separately.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[expect(missing_docs, reason = "the names match the core's messages")]
        pub enum Kind { $($kind,)* }

        impl Kind {
            /// All kinds.
            pub const ALL: &'static [Kind] = &[$(Kind::$kind),*];

            /// Returns the name in metrics.
            pub const fn name(self) -> &'static str {
                match self { $(Kind::$kind => $name,)* }
            }

            /// Returns the kind of a message.
            pub const fn of(body: &Body) -> Kind {
                match body { $($pattern => Kind::$kind,)* }
            }
        }
    };
}

kinds! {
    RequestVote Body::RequestVote { .. }, "request_vote"
    VoteGranted Body::VoteReply { granted: true, .. }, "vote_granted"
    VoteRefused Body::VoteReply { granted: false, .. }, "vote_refused"
    PreVote Body::PreVote { .. }, "pre_vote"
    PreVoteGranted Body::PreVoteReply { granted: true, .. }, "pre_vote_granted"
    PreVoteRefused Body::PreVoteReply { granted: false, .. }, "pre_vote_refused"
    AppendEntries Body::AppendEntries { .. }, "append_entries"
    AppendAccepted Body::AppendReply { answer: raftlab_core::AppendResult::Accepted { .. }, .. }, "append_accepted"
    AppendRejected Body::AppendReply { answer: raftlab_core::AppendResult::Rejected { .. }, .. }, "append_rejected"
    InstallSnapshot Body::InstallSnapshot(_), "install_snapshot"
    SnapshotReply Body::SnapshotReply { .. }, "snapshot_reply"
    TimeoutNow Body::TimeoutNow, "timeout_now"
    NewerTerm Body::NewerTerm, "newer_term"
    Removed Body::Removed { .. }, "removed"
}

/// Counters of datagrams, shared by all threads.
#[derive(Debug, Default)]
pub struct Traffic {
    pub(crate) sent: [AtomicU64; Kind::ALL.len()],
    pub(crate) received: [AtomicU64; Kind::ALL.len()],
    pub(crate) sent_bytes: AtomicU64,
    pub(crate) received_bytes: AtomicU64,
    pub(crate) dropped: [AtomicU64; Dropped::VARIANTS.len()],
    /// Datagrams dropped because too many were waiting for the core.
    pub(crate) overflowed: AtomicU64,
    /// Messages not sent, because the address is unknown or the operating system reported an error.
    pub(crate) unsent: AtomicU64,
    peers: Mutex<BTreeMap<ServerId, Peer>>,
}

/// Connection state and counters of one peer.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    sequence: u64,
    arrivals: Arrivals,
    /// Time when the datagram with the highest sequence number arrived, in microseconds.
    newest_at: u64,
    /// Time of the last log line about dropped datagrams of this peer.
    explained_at: Option<u64>,
    /// Round-trip time.
    pub round_trip: RoundTrip,
    /// Datagrams that are missing: their sequence numbers were skipped, and they have not arrived since.
    pub missing: u64,
    /// Datagrams that arrived more than once.
    pub duplicates: u64,
    /// Number of restarts of the peer that this server has seen.
    pub restarts: u64,
}

impl Traffic {
    /// Returns the header of the next datagram to `peer`.
    pub fn next(&self, peer: ServerId, claims: Claims, now: u64) -> Header {
        let mut peers = self.peers.lock();
        let peer = peers.entry(peer).or_default();
        peer.sequence += 1;
        Header {
            receiver_incarnation: peer.arrivals.incarnation(),
            sequence: peer.sequence,
            stamps: peer.round_trip.stamps(now),
            claims,
        }
    }

    /// Counts a sent datagram. `kind` is `None` if it carries no message.
    pub fn sent(&self, kind: Option<Kind>, bytes: usize) {
        if let Some(kind) = kind {
            self.sent[kind as usize].fetch_add(1, Ordering::Relaxed);
        }
        self.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Counts a message that could not be sent.
    pub fn unsent(&self) {
        self.unsent.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a datagram with a valid authentication tag. Returns whether to accept the datagram, which is the case if
    /// it arrives for the first time and is not too late.
    pub fn received(&self, received: &Received, bytes: usize, now: u64) -> bool {
        self.received_bytes
            .fetch_add(bytes as u64, Ordering::Relaxed);

        let mut peers = self.peers.lock();
        let peer = peers.entry(received.from).or_default();
        let arrival = peer
            .arrivals
            .note(received.incarnation, received.header.sequence);
        match arrival {
            Arrival::New { skipped } => peer.missing += skipped,
            // This datagram was counted as missing when a later one overtook it.
            Arrival::Late => peer.missing = peer.missing.saturating_sub(1),
            Arrival::Duplicate => peer.duplicates += 1,
            Arrival::Restarted => peer.restarts += 1,
            Arrival::Old | Arrival::Outdated => {}
        }

        let is_too_late = arrival == Arrival::Late && now.saturating_sub(peer.newest_at) > LATE_MAX;
        if is_too_late || !arrival.is_first() {
            return false;
        }

        if arrival != Arrival::Late {
            peer.newest_at = now;
        }
        // Only messages count here, not greetings: a server that only greets is silent as far as Raft is concerned.
        if matches!(received.content, Content::Message(_) | Content::Part(_)) {
            peer.round_trip.receive(now, received.header.stamps);
        }
        true
    }

    /// Counts a message that has arrived completely.
    pub fn delivered(&self, kind: Kind) {
        self.received[kind as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Returns what is known of the round trip to `peer`.
    pub fn round_trip(&self, peer: ServerId) -> RoundTrip {
        let peers = self.peers.lock();
        peers.get(&peer).map_or_default(|peer| peer.round_trip)
    }

    /// Returns whether to log now why a datagram of `peer` was dropped: at most once a minute for each peer.
    pub fn explain(&self, peer: ServerId, now: u64) -> bool {
        let mut peers = self.peers.lock();
        let explained_at = &mut peers.entry(peer).or_default().explained_at;
        let is_time =
            explained_at.is_none_or(|last| now.saturating_sub(last) >= EXPLANATION_INTERVAL);
        if is_time {
            *explained_at = Some(now);
        }
        is_time
    }

    /// Counts a dropped datagram.
    pub fn dropped(&self, why: Dropped) {
        self.dropped[why as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a datagram dropped because too many were waiting for the core.
    pub fn overflowed(&self) {
        self.overflowed.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of messages sent, by kind.
    pub fn sent_by_kind(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        Kind::ALL.iter().map(|kind| {
            let count = self.sent[*kind as usize].load(Ordering::Relaxed);
            (kind.name(), count)
        })
    }

    /// Returns the state of each peer.
    pub(crate) fn by_peer(&self) -> BTreeMap<ServerId, Peer> {
        self.peers.lock().clone()
    }
}
