//! Snapshots and log compaction (§7; dissertation 5).
//!
//! **Problem.** The log grows without limit, and a server that restarts would have to replay all of it.
//!
//! **Idea.** A snapshot of the state machine replaces the entries that led to it. Each server takes its own. Only a
//! follower that needs entries which the leader has already deleted gets the leader's snapshot, in chunks.
//!
//! **Rule.** A snapshot covers only committed entries, so nothing in it can ever change. With the state it stores the
//! index and term of the last entry that it covers, for `prev` and for elections, and the configuration as of that
//! entry.
//!
//! **Example.** n1 has compacted its log up to entry 100. n3 returns with 80 entries, so it needs entries that n1 no
//! longer has. n1 sends its snapshot in chunks, and n3 answers each with the number of bytes that it has. After the last
//! chunk, n3 replaces its log and its state machine, and continues with entry 101.
//!
//! A lost message does not end a transfer. As long as the snapshot covers a follower's nextIndex, the retry timer sends
//! the next missing chunk. A restarted follower replies that it has 0 bytes, and gets the first chunk again.
//!
//! **Caveats.** An incomplete snapshot is only in memory. It must come from one leader, because two servers may write
//! the same state as different bytes. A leader that compacts its log again during a transfer starts over with the new
//! snapshot, so its host should wait while a follower's nextIndex is compacted, up to a limit. A transfer also starts
//! over if the follower compacts its own log, or receives a delayed first chunk of an older snapshot. Clients' sessions
//! (dissertation 6.3) must be part of the state machine's own bytes.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::durable::{Snapshot, Write};
use crate::effects::{Answer, Effects, Ignored};
use crate::membership::Membership;
use crate::message::{AppendResult, Body};
use crate::raft::{Incoming, Raft, Role};
use crate::types::{Index, LogId, NodeId, Round, Span, Term};
use crate::{guard, rule};

/// Compaction of a server's own log.
impl Raft {
    /// Replaces the log up to `through` by `state`, the state machine after that entry.
    pub(crate) fn compact(&mut self, through: Index, state: Arc<[u8]>, effects: &mut Effects) {
        if !self.can_compact(through) {
            effects.answer = Some(Answer::NotCompacted { base: self.log.base().index, commit: self.commit });
            return;
        }
        let membership = Arc::new(self.membership_at(through).clone());
        let last = self.log.id_at(through);
        self.replace_log_start(Snapshot { last, membership, state }, effects);
        // Restart all snapshot transfers at byte 0: no follower has any part of the new snapshot.
        if let Role::Leader { peers, .. } = &mut self.role {
            for progress in peers.values_mut() {
                progress.snapshot_bytes = 0;
            }
        }
        effects.answer = Some(Answer::Compacted(last));
    }

    /// Returns whether the log can be compacted through this entry. It must be committed and not compacted yet.
    ///
    /// A server that has just joined cannot compact before it has received a configuration.
    pub fn can_compact(&self, through: Index) -> bool {
        let is_in_log = through > self.log.base().index && through <= self.commit;
        is_in_log && !self.membership_at(through).voters().is_empty()
    }

    /// Replaces entries by a snapshot that covers them, in memory and on disk.
    fn replace_log_start(&mut self, snapshot: Snapshot, effects: &mut Effects) -> Arc<Snapshot> {
        let snapshot = Arc::new(snapshot);
        self.log.compact(snapshot.last);
        effects.writes.push(Write::Snapshot(Arc::clone(&snapshot)));
        self.snapshot = Some(Arc::clone(&snapshot));
        self.incoming = None;
        snapshot
    }

    /// Returns the snapshot that covers all compacted entries, if there is one.
    pub fn snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.snapshot.as_ref()
    }

    /// Returns the part of the leader's snapshot that this follower has received, or `None` if none is being
    /// transferred.
    pub fn incoming(&self) -> Option<&Incoming> {
        self.incoming.as_deref()
    }
}

/// Methods of a leader.
impl Raft {
    /// Returns whether the entry at nextIndex is compacted, so that the follower needs the snapshot.
    ///
    /// If only the entry before it is compacted, `AppendEntries` still works: the log knows the term of its base.
    pub(crate) fn is_compacted(&self, next: Index) -> bool {
        next <= rule!(self, SnapshotUpToItsEnd, self.log.base().index)
    }

    /// Sends the follower `to` the next chunk of the snapshot that it lacks.
    pub(crate) fn send_chunk(&self, to: NodeId, effects: &mut Effects) {
        let (Some(snapshot), Some(progress)) = (&self.snapshot, self.progress(to)) else { return };
        let start = usize::try_from(progress.snapshot_bytes).unwrap_or(usize::MAX).min(snapshot.state.len());
        let end = start.saturating_add(self.config.max_chunk()).min(snapshot.state.len());
        let body = Body::InstallSnapshot {
            last: snapshot.last,
            membership: Arc::clone(&snapshot.membership),
            offset: start as u64,
            length: snapshot.state.len() as u64,
            data: snapshot.state[start..end].into(),
        };
        self.send_at_once(to, body, effects);
    }

    /// Sends the next snapshot chunk after a follower has reported how many bytes it has: fewer if it has restarted.
    pub(crate) fn handle_snapshot_reply(
        &mut self,
        from: NodeId,
        term: Term,
        (last, held): (LogId, u64),
        effects: &mut Effects,
    ) {
        if term != self.term {
            return;
        }
        let Some(mut progress) = self.progress(from) else { return };
        self.heard_from_follower(from);
        if last == self.log.base()
            && self.is_compacted(progress.next_index)
            && held != progress.snapshot_bytes
        {
            progress.snapshot_bytes = held;
            self.set_progress(from, progress);
            self.send_chunk(from, effects);
        }
    }
}

/// Methods of a follower.
impl Raft {
    /// Handles `InstallSnapshot` in the current term (Figure 13, whose steps are cited below).
    pub(crate) fn handle_install_snapshot(
        &mut self,
        leader: NodeId,
        (last, membership): (LogId, Arc<Membership>),
        (offset, length, data): (u64, u64, &[u8]),
        effects: &mut Effects,
    ) {
        let end = offset.checked_add(data.len() as u64);
        let fits = end.is_some_and(|end| end <= length) && (length == 0 || !data.is_empty());
        if self.is_leader() || !fits || !self.is_plausible_snapshot(last, &membership) {
            effects.ignored = Some(Ignored::Corrupt(last));
            return;
        }
        self.heard_from_leader(leader, effects);
        let is_committed = last.index <= self.commit;
        if rule!(self, StaleSnapshotIgnored, is_committed) {
            effects.ignored = Some(Ignored::Stale { last, commit: self.commit });
        } else if rule!(self, MatchingSuffixKept, !is_committed && self.log.contains(last)) {
            // The log has every entry that the snapshot covers: keep the log (Figure 13, step 6), and commit these
            // entries. The test `!is_committed` above matters only if the model checker has disabled
            // `StaleSnapshotIgnored`.
            self.commit_to(last.index, effects);
        } else if let Some(state) = self.add_chunk(last, (offset, length, data), effects) {
            self.install(Snapshot { last, membership, state }, effects);
        } else {
            let held = self.received_bytes(last);
            self.send_after_writes(leader, Body::SnapshotReply { last, held }, effects);
            return;
        }
        let answer = AppendResult::Accepted { matched: last.index };
        let reply = Body::AppendReply { answer, round: Round::default(), promise: Span(0) };
        self.send_after_writes(leader, reply, effects);
    }

    /// Returns whether a correct leader of the current term can have such a snapshot.
    ///
    /// It must cover something, must not come from a later term, must contain a voter, must not contradict committed
    /// entries, and must leave room for further indexes.
    fn is_plausible_snapshot(&self, last: LogId, membership: &Membership) -> bool {
        let agrees = last.index > self.commit || self.matches(last);
        let has_room = last.index.0 <= u64::MAX / 2;
        last > LogId::ZERO && last.term <= self.term && !membership.voters().is_empty() && agrees && has_room
    }

    /// Returns how many bytes of the snapshot up to `last` this follower has.
    fn received_bytes(&self, last: LogId) -> u64 {
        let incoming = self.incoming().filter(|incoming| incoming.last == last);
        incoming.map_or(0, |incoming| incoming.data.len() as u64)
    }

    /// Adds a chunk if it is the next one. After the last chunk, returns the whole state; before that, `None`.
    fn add_chunk(
        &mut self,
        last: LogId,
        (offset, length, data): (u64, u64, &[u8]),
        effects: &mut Effects,
    ) -> Option<Arc<[u8]>> {
        let held = self.received_bytes(last);
        if !guard!(self, ChunksInOrder, offset == held) {
            effects.ignored = Some(Ignored::OutOfPlace { offset, held });
            return None;
        }
        let mut all = match self.incoming.take() {
            Some(incoming) if incoming.last == last => Arc::unwrap_or_clone(incoming).data,
            _ => Vec::new(),
        };
        all.extend_from_slice(data);
        if all.len() as u64 >= length {
            return Some(all.into());
        }
        self.incoming = Some(Arc::new(Incoming { last, data: all }));
        None
    }

    /// Replaces the whole log and the state machine by the leader's snapshot (Figure 13, steps 5, 7 and 8). The current
    /// term stays.
    fn install(&mut self, snapshot: Snapshot, effects: &mut Effects) {
        let snapshot = self.replace_log_start(snapshot, effects);
        rule!(self, TermNotOfSnapshot);
        self.commit = snapshot.last.index;
        effects.restore(snapshot);
        rule!(self, StaleSnapshotIgnored(effects));
        rule!(self, MatchingSuffixKept(effects));
    }
}
