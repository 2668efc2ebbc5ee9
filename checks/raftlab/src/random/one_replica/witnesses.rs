//! Rare situations that the walks of one replica must reach.

use raftlab_api::role::Role;
use raftlab_core::{AppendResult, Body, Effects, Index, Payload, Write};
use raftlab_one_server::sample::{PROMISE_WITNESS, is_promise_witness};
use raftlab_replica::replica::Replica;
use raftlab_replica::storage::snapshots::SnapshotInput;
use raftlab_sim::single_replica::{Event, SingleReplica};

/// A rare situation.
#[derive(Clone, Copy, Debug)]
pub struct Witness {
    /// Its description.
    pub name: &'static str,
    is_reached: fn(&Before, &Replica) -> bool,
}

/// Situations of which a sample of some size must reach each. Otherwise it proves too little.
pub const WITNESSES: [Witness; 9] = [
    Witness {
        name: "a plain entry replaces the latest configuration",
        is_reached: |before, replica| {
            let entry = before
                .changed_at
                .and_then(|index| replica.raft().log().get(index));
            let is_plain =
                entry.is_some_and(|entry| !matches!(entry.payload, Payload::Membership(_)));
            is_plain && replica.counters().truncated > before.truncated
        },
    },
    Witness {
        name: "an acknowledgement waits for entries that replace unwritten ones",
        is_reached: |_, replica| awaits_replacement(replica),
    },
    Witness {
        name: "an installation finishes on a pre-candidate",
        is_reached: |before, replica| {
            let is_installed = replica.raft().log().base().index > before.base;
            before.ends_transfer && is_installed && before.role == Role::PreCandidate
        },
    },
    Witness {
        name: "the core calls off an installation",
        is_reached: |before, replica| {
            before.ends_transfer && replica.raft().log().base().index == before.base
        },
    },
    Witness {
        name: PROMISE_WITNESS,
        is_reached: |_, replica| is_promise_witness(replica.raft()),
    },
    Witness {
        name: "the quota refuses a request",
        is_reached: |_, replica| replica.counters().over_quota > 0,
    },
    Witness {
        name: "a client's entry is replaced",
        is_reached: |_, replica| replica.counters().replaced > 0,
    },
    Witness {
        name: "a read follows an installation",
        is_reached: |before, replica| {
            replica.counters().reads > before.reads && replica.counters().snapshots_installed > 0
        },
    },
    Witness {
        name: "a damaged snapshot is noticed",
        is_reached: |_, replica| replica.counters().snapshots_damaged > 0,
    },
];

/// Facts about a replica just before an event.
pub(super) struct Before {
    role: Role,
    base: Index,
    /// Index of the latest configuration in the log.
    changed_at: Option<Index>,
    truncated: u64,
    reads: u64,
    /// True if the event hands the replica the store of a leader's snapshot.
    ends_transfer: bool,
}

impl Before {
    pub fn new(single: &SingleReplica, event: &Event) -> Before {
        let replica = single.replica();
        let log = replica.raft().log();
        let result = match event {
            Event::Report(thread) if replica.driver().accepts_input() => {
                single.next_result(*thread)
            }
            _ => None,
        };
        Before {
            role: Role::of(replica.raft()),
            base: log.base().index,
            changed_at: log.changes().next_back().map(|(index, _)| index),
            truncated: replica.counters().truncated,
            reads: replica.counters().reads,
            ends_transfer: matches!(result, Some(SnapshotInput::Finished(_, Some(_)))),
        }
    }

    /// Returns the names of the witnesses that `replica` shows after the event.
    pub fn witnesses(&self, replica: &Replica) -> impl Iterator<Item = &'static str> {
        let reached = WITNESSES
            .iter()
            .filter(move |witness| (witness.is_reached)(self, replica));
        reached.map(|witness| witness.name)
    }
}

/// Returns whether the next batch replaces entries that the disk is still writing, and an acknowledgement waits for it.
fn awaits_replacement(replica: &Replica) -> bool {
    let mut batches = replica.driver().unsynced();
    let (Some(current), Some(next)) = (batches.next(), batches.next()) else {
        return false;
    };

    let written_through = written_ranges(current).last().map(|(_, last)| last);
    let replaces = written_ranges(next).any(|(first, _)| Some(first) <= written_through);
    let is_acknowledgement = |body: &Body| {
        matches!(
            body,
            Body::AppendReply {
                answer: AppendResult::Accepted { .. },
                ..
            }
        )
    };
    replaces
        && next
            .messages()
            .any(|(_, message)| is_acknowledgement(&message.body))
}

/// Returns the first and the last index of each write of entries in a batch.
fn written_ranges(batch: &Effects) -> impl Iterator<Item = (Index, Index)> {
    batch.writes().iter().filter_map(|write| match write {
        Write::Log { after, entries } => Some((after.next(), entries.last()?.id.index)),
        _ => None,
    })
}
