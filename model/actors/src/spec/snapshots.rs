//! Specification of snapshots (§7). The code is in the core's `snapshot.rs` and `chunk.rs`.

use std::cell::LazyCell;

use raftlab_core::{
    Answer, Body, Chunk, Entry, Flow, Index, Input, LogId, Membership, Progress, Raft, ServerId,
    Snapshot, Stored,
};

use super::core_step::{CoreStep, Omitted, require};
use super::election::is_pre_candidate;
use super::flow::{is_pipelined, size_between};
use super::generator::{InputGenerator, receive};
use super::is_as_up_to_date;
use super::membership::initial_voters;
use super::replication::{learned_a_commit, lost_entries, progressed};
use super::storage::restarted;
use crate::property::CheckResult;
use crate::server::{Observed, Server};
use crate::snapshot::{decode, encode, memberships};
use crate::witness::{Witness, one, step};

// Invariants.

/// Checks that every snapshot, in memory or on disk, equals the state of a state machine that applied the entries up
/// to its last index, and contains the configuration in force there.
pub(crate) fn snapshots_match(servers: &[Observed]) -> CheckResult {
    // All servers apply the same entries (State Machine Safety), so the longest list has them all.
    let ahead = servers
        .iter()
        .max_by_key(|server| server.ghosts.applied.len());
    let Some(ahead) = ahead else { return Ok(()) };
    let initial = LazyCell::new(|| Membership::of(initial_voters(servers).clone()));

    for server in servers {
        let in_memory = server.raft.snapshot();
        let on_disk = server.disk.snapshot.as_ref();
        let snapshots = [in_memory, on_disk.filter(|_| on_disk != in_memory)];
        for snapshot in snapshots.into_iter().flatten() {
            if let Some(defect) = defect(snapshot, ahead, &initial) {
                let index = snapshot.last.index;
                return Err(format!(
                    "the snapshot of {} up to index {index} {defect}",
                    server.id()
                ));
            }
        }
    }
    Ok(())
}

/// Says what is wrong with a snapshot, if anything is. It must have what the server that is furthest `ahead` has applied up to
/// its last index, and the configuration in force there.
fn defect(snapshot: &Snapshot, ahead: &Observed, initial: &Membership) -> Option<String> {
    let applied = &ahead.ghosts.applied;
    let end = usize::try_from(snapshot.last.index.0).unwrap_or(usize::MAX);
    let Some(covered @ [.., last]) = applied.get(..end) else {
        return Some(format!(
            "covers too much. Only {} entries have been applied",
            applied.len()
        ));
    };
    if last.id != snapshot.last {
        return Some(format!(
            "ends in entry {}. It should end in {}",
            snapshot.last, last.id
        ));
    }

    let state = encode(covered);
    if state != *snapshot.reference {
        let listed = |entries: &[Entry]| {
            let entries: Vec<_> = entries.iter().map(Entry::to_string).collect();
            entries.join(", ")
        };
        return Some(format!(
            "has the entries [{}], but {} has applied [{}]",
            listed(&decode(&snapshot.reference)),
            ahead.id(),
            listed(covered)
        ));
    }
    if snapshot.length != state.len() as u64 {
        return Some(format!(
            "claims a length of {} bytes. It has {}",
            snapshot.length,
            state.len()
        ));
    }

    let changes = memberships(&snapshot.reference);
    let in_force = changes.last().map_or(initial, |members| &**members);
    (*snapshot.membership != *in_force).then(|| {
        format!(
            "has the configuration {}. It should have {in_force}",
            snapshot.membership
        )
    })
}

/// Checks that the host can compact neither an uncommitted entry, nor one that is compacted already.
pub(super) fn compacts_only_committed(raft: &Raft) -> CheckResult {
    for index in [raft.log().base().index, raft.commit().next()] {
        if raft.can_compact(index) {
            return Err(format!(
                "{} allows a snapshot up to index {index}. It should allow one only for committed entries that are still in its log",
                raft.id()
            ));
        }
    }
    Ok(())
}

// What a step may do.

/// Checks the entries that a leader keeps behind its snapshot for lagging followers.
///
/// If the entries that a follower lacks fit within the limit, a compaction must keep them, so that the follower needs
/// no snapshot. The leader must not exceed that limit, and must free the entries once every follower has them.
pub(crate) fn needed_entries_are_kept(step: &CoreStep) -> CheckResult {
    let Some(before) = step.before else {
        return Ok(());
    };
    let raft = step.raft;

    // The reply with which the last follower catches up must free the kept entries.
    if let Some(kept) = raft.kept()
        && matches!(step.input, Some(Input::Receive { .. }))
    {
        let needs_kept = |raft: &Raft| {
            raft.all_progress()
                .any(|(_, peer)| peer.match_index < kept.last().index)
        };
        if needs_kept(before) && !needs_kept(raft) {
            return Err(format!(
                "{} still keeps entries that its snapshot covers. It should drop them, because every follower has them",
                raft.id()
            ));
        }
    }

    // A compaction must keep no more than the limit. The kept entries are those that the leader still has up to the
    // base of its log.
    let Some(Input::Compact { through, .. }) = step.input else {
        return Ok(());
    };
    let limit = raft.config().limits().kept_bytes;
    if size_between(raft, Index(0), raft.log().base().index) > limit {
        return Err(format!(
            "{} keeps too many entries that its snapshot covers. It should keep at most {limit} bytes of them",
            raft.id()
        ));
    }

    // If the entries that a follower lacks fit within that limit, the leader must not fall back to a snapshot.
    for (peer, progress) in raft.all_progress() {
        let matched = progress.match_index;
        let is_near = matched >= before.log().base().index
            && size_between(before, matched, *through) <= limit;
        if is_near && matches!(progress.flow, Flow::Snapshot { .. }) {
            return Err(format!(
                "{} now needs a whole snapshot for {peer}, which lacks only the entries after index {matched}. It should have kept these entries",
                raft.id()
            ));
        }
    }
    Ok(())
}

/// Returns whether the `answer` to a compaction `through` an index is true.
pub(super) fn answers_truly(raft: &Raft, through: Index, answer: Option<Answer>) -> bool {
    if let Some(Answer::Compacted(last)) = answer {
        return last.index == through && last == raft.log().base();
    }
    matches!(answer, Some(Answer::NotCompacted { .. }))
}

/// Returns what a follower should have done, if it has not `held` so many bytes of the snapshot that ends in `last`.
pub(super) fn replies_truly(raft: &Raft, last: LogId, held: u64) -> Option<String> {
    // A follower holds no bytes of a snapshot other than the one that it is receiving.
    let incoming = raft.incoming().filter(|incoming| incoming.last == last);
    let received = incoming.map_or(0, |incoming| incoming.received);
    (held > received).then(|| {
        format!("report the {received} bytes of the snapshot that it has received, and not {held}")
    })
}

/// Returns whether a reply about the leader's current snapshot says something that its `progress` does not say yet.
pub(super) fn is_news(held: u64, refused: Option<u64>, progress: Progress) -> bool {
    let Flow::Snapshot { held: known, sent } = progress.flow else {
        return false;
    };
    match refused {
        Some(offset) => (known..=sent).contains(&offset),
        None => held > known,
    }
}

// What a step must do.

/// Returns what a follower has omitted after it got a chunk of a snapshot which ends beyond its log.
pub(super) fn follows_snapshot(
    before: &Raft,
    leader: ServerId,
    chunk: &Chunk,
    step: &CoreStep,
) -> Omitted {
    let is_needed = chunk.last.index > before.log().last().index
        && chunk.last.term <= step.raft.term()
        && chunk.end() <= chunk.length;
    if !is_needed {
        return None;
    }

    let incoming = before
        .incoming()
        .filter(|_| before.term() == step.raft.term());
    let is_next = match incoming {
        Some(incoming) if !is_as_up_to_date(chunk.last, incoming.last) => false,
        Some(incoming) if incoming.last == chunk.last => {
            chunk.offset == incoming.received && !chunk.data.is_empty()
        }
        _ => chunk.offset == 0 && (!chunk.data.is_empty() || chunk.length == 0),
    };

    let stores = !step.effects.chunks_to_store.is_empty();
    if is_next {
        require(
            stores,
            "store the chunk, because it is the next one of a snapshot that it needs",
        )
    } else {
        require(
            stores || step.sends(leader, |_| true),
            "answer the chunk, so that the leader learns where to go on",
        )
    }
}

/// Checks that a follower records each report of its host about storing the snapshot that it is receiving. The host
/// reports only once, and the leader waits for the result.
pub(super) fn records_stored_chunks(step: &CoreStep) -> CheckResult {
    let Some(Input::Stored(stored)) = step.input else {
        return Ok(());
    };
    let raft = step.raft;
    let Some(incoming) = raft.incoming() else {
        return Ok(());
    };

    // A report is lost if the state after the step still waits for it.
    let is_lost = match stored {
        Stored::Part(last, held) => {
            *last == incoming.last && *held == incoming.received && incoming.stored < *held
        }
        Stored::Whole(snapshot) => {
            snapshot.last == incoming.last && snapshot.length == incoming.received
        }
        Stored::Failed(last) => *last == incoming.last,
    };
    if is_lost {
        Err(format!(
            "{} ignores the report of its disk about the snapshot that it is receiving. It should act on it, because the leader waits for the result",
            raft.id()
        ))
    } else {
        Ok(())
    }
}

// Dead messages.

/// Returns whether replies about the snapshot that ends in `last` are of no more use to a leader.
///
/// The number of bytes that the follower holds can fall as well as rise, so even a low one may become news. That ends
/// only when the leader has a newer snapshot, or the follower has the whole one.
pub(super) fn is_outdated(leader: &Raft, progress: Progress, last: LogId) -> bool {
    last.index < leader.log().base().index || progress.match_index >= last.index
}

// Witnesses.

pub const LOG_COMPACTED: &Witness = &step("a log was compacted", compacted);
pub const SNAPSHOT_PART_RECEIVED: &Witness =
    &step("a follower received part of a snapshot", |before, after| {
        before.raft().incoming() != after.raft().incoming() && after.raft().incoming().is_some()
    });
pub const SNAPSHOT_INSTALLED: &Witness = &step("a snapshot was installed", installed);
pub const SNAPSHOT_REPLACED_LOG: &Witness =
    &step("a snapshot replaced a conflicting log", |before, after| {
        installed(before, after) && lost_entries(before, after)
    });
pub const RESTARTED_FROM_SNAPSHOT: &Witness =
    &step("a server restarted from a snapshot", |before, after| {
        restarted(before, after) && after.raft().snapshot().is_some()
    });
pub const COMPACTED_SERVER_ELECTED: &Witness = &step(
    "a server with a compacted log was elected",
    |before, after| {
        !before.raft().is_leader() && after.raft().is_leader() && before.raft().snapshot().is_some()
    },
);
pub const COMMITTED_AFTER_SNAPSHOT: &Witness = &step(
    "a follower with a snapshot learned of a commit",
    |before, after| {
        let keeps_snapshot = before.raft().snapshot().is_some()
            && after.raft().snapshot() == before.raft().snapshot();
        keeps_snapshot && learned_a_commit(before, after)
    },
);
pub const CHANGE_COMPACTED: &Witness =
    &step("a configuration change was compacted", |before, after| {
        compacted(before, after)
            && before.raft().log().changes().count() > after.raft().log().changes().count()
    });
pub const CONFIGURATION_IN_SNAPSHOT: &Witness =
    &step("a snapshot brought a new configuration", |before, after| {
        installed(before, after) && before.raft().membership() != after.raft().membership()
    });
pub const TWO_CHUNKS_IN_FLIGHT: &Witness = &one("two chunks were on their way at once", |server| {
    let chunk = server.raft().config().limits().chunk_bytes;
    server
        .raft()
        .all_progress()
        .any(|(_, progress)| match progress.flow {
            Flow::Snapshot { held, sent } => sent > held + chunk,
            Flow::Probe | Flow::Replicate { .. } => false,
        })
});
pub const CHUNK_REFUSED: &Witness =
    &step("a leader went back to an earlier chunk", |before, after| {
        let went_back = |old: Progress, new: Progress| match (old.flow, new.flow) {
            (Flow::Snapshot { sent: old_sent, .. }, Flow::Snapshot { sent, .. }) => sent < old_sent,
            _ => false,
        };
        before.raft().snapshot() == after.raft().snapshot() && progressed(before, after, went_back)
    });
pub const KEPT_ENTRY_SENT: &Witness = &step(
    "a leader sent an entry that its snapshot covers",
    |before, after| {
        let base = before.raft().log().base().index;
        progressed(before, after, |old, new| {
            is_pipelined(new)
                && old.next_index <= base
                && new.next_index > new.match_index.next()
                && new.match_index < base
        })
    },
);
pub const APPLIED_WHILE_SAVING: &Witness = &one(
    "an entry was applied while a snapshot was taken",
    |server| {
        server
            .saving
            .is_some_and(|through| through < server.applied)
    },
);
pub const COMPACTION_WAITED: &Witness = &step(
    "a snapshot waited until a follower had caught up",
    |before, after| {
        before.saving.is_none()
            && after.saving.is_some()
            && after.applied == before.applied
            && after.raft().is_leader()
    },
);
pub const SNAPSHOT_TRIED_AGAIN: &Witness = &step(
    "a snapshot was begun again after a failure",
    |before, after| {
        // The first attempt begins with the first applied entry.
        before.applied.0 > 0
            && before.saving.is_none()
            && after.saving.is_some()
            && after.raft().snapshot().is_none()
    },
);
pub const STORED_SNAPSHOT_UNUSED: &Witness = &one(
    "a follower got the entries of a snapshot while it stored it",
    |server| {
        let raft = server.raft();
        let Some(incoming) = raft.incoming() else {
            return false;
        };
        let mut waiting = server.received.waiting().iter();
        waiting.any(raftlab_core::Chunk::is_last) && raft.log().contains(incoming.last)
    },
);
pub const STORED_WITHOUT_LEADER: &Witness = &step(
    "a pre-candidate finished storing a snapshot",
    |before, after| is_pre_candidate(after) && installed(before, after),
);

/// Returns whether the server compacted its own log. Installing a snapshot would also advance commitIndex.
fn compacted(before: &Server, after: &Server) -> bool {
    after.raft().log().base().index > before.raft().log().base().index
        && after.raft().commit() == before.raft().commit()
}

fn installed(before: &Server, after: &Server) -> bool {
    after.raft().log().base().index > before.raft().commit()
}

/// Random inputs for the sampler.
#[expect(clippy::unnecessary_wraps, reason = "all kinds have one signature")]
impl InputGenerator {
    /// Returns a chunk of the snapshot that is arriving, or of another one.
    pub(super) fn chunk(&mut self, raft: &Raft) -> Option<Input> {
        let term = self.term_of_request(raft, 6);

        let (last, expected) = match raft.incoming() {
            Some(incoming) if !self.one_in(4) => (incoming.last, incoming.received),
            _ => {
                let index = raft.log().last().index.0 + self.below(4);
                (self.entry_at(index.saturating_sub(1).max(1), raft, term), 0)
            }
        };

        // A snapshot can be empty, and the leader's chunks can be larger than this server's own.
        let length = match last.index.0 % 6 {
            0 => 0,
            1 | 3 => 1,
            2 | 4 => 2,
            _ => 4,
        };
        let offset = self.near(expected).min(length.max(1) - 1);
        let size = self.random.one_of(&[0, 1, 1, 1, 1, 1, 3, 3]);
        let chunk = Chunk {
            last,
            membership: self.membership(raft).into(),
            offset,
            length,
            data: (offset..length).take(size).map(|_| 0).collect(),
        };
        Some(receive(
            self.leader(raft),
            term,
            Body::InstallSnapshot(chunk),
        ))
    }

    pub(super) fn chunk_reply(&mut self, raft: &Raft) -> Option<Input> {
        let mut transfers = Vec::new();
        for (peer, progress) in raft.all_progress() {
            if let Flow::Snapshot { held, sent } = progress.flow {
                transfers.push((peer, held, sent));
            }
        }
        let (from, held, sent) = match self.any(&transfers) {
            Some(transfer) => transfer,
            None if self.one_in(8) => (self.peer(raft), 0, 0),
            None => return None,
        };

        let term = self.term_of_reply(raft);
        let index = self.near(raft.log().base().index.0);
        let body = Body::SnapshotReply {
            last: self.entry_at(index, raft, term),
            held: self.random.one_of(&[0, held, held + 1, held + 1, sent]),
            refused: self.one_in(4).then(|| self.near(sent)),
        };
        Some(receive(from, self.term_of_reply(raft), body))
    }
}
