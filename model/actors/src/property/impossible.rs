//! Inputs that a core must ignore in every state: messages that no correct leader sends, and results that come too late.
//!
//! A search would never produce the former, and only in large worlds the latter. So each state is given all of them.

use std::sync::Arc;

use raftlab_common::panics::{catch_panic, panic_message};
use raftlab_core::{
    Body, Chunk, Entry, Index, Input, LogId, Membership, Message, Payload, Raft, ServerId, Stored,
    Term, Time, Voters,
};

use super::CheckResult;
use crate::passed::{Case, settings};

thread_local! {
    /// The parts that all impossible chunks share. Each thread has its own, so that threads share no reference count.
    static PARTS: ChunkParts = ChunkParts {
        one_voter: Membership::of(Voters::new([ServerId(1)])).into(),
        no_voter: Arc::default(),
        data: [0, 1, 2].map(|bytes| vec![0; bytes].into()),
    };
}

struct ChunkParts {
    one_voter: Arc<Membership>,
    no_voter: Arc<Membership>,
    /// No byte, one byte, and two bytes.
    data: [Arc<[u8]>; 3],
}

/// Checks that the server does not change if it receives a message that no correct leader of its term can send, or a
/// result that its host delivers too late. Either could damage its log for good.
pub fn ignores_impossible(raft: &Raft) -> CheckResult {
    Case::of("impossible inputs", &(settings(raft), raft)).check(|| try_all_inputs(raft))
}

fn try_all_inputs(raft: &Raft) -> CheckResult {
    let mut after = raft.clone();
    for (position, input) in inputs_to_ignore(raft).enumerate() {
        let reaction = match catch_panic(|| drop(after.step(Time(0), input))) {
            Ok(()) if after == *raft => continue,
            Ok(()) => "change its state".into(),
            Err(panic) => format!("panic ({})", panic_message(&*panic)),
        };

        // The step has consumed the input. Building it again for the error is cheaper than cloning every input.
        let input = match inputs_to_ignore(raft).nth(position) {
            Some(Input::Receive { message, .. })
                if matches!(message.body, Body::Removed { .. }) =>
            {
                "the news of a removal from before its latest configuration".into()
            }
            Some(Input::Receive { message, .. }) => {
                format!("an {} that no correct leader can send", message.body.name())
            }
            _ => "a late report about a snapshot that its present one has replaced".into(),
        };
        return Err(format!(
            "if {} now received {input}, it would {reaction}. It should ignore that input",
            raft.id()
        ));
    }
    Ok(())
}

fn inputs_to_ignore(raft: &Raft) -> impl Iterator<Item = Input> {
    let receive = |body| Input::Receive {
        from: ServerId(0),
        message: Message {
            term: raft.term(),
            body,
        },
    };
    let mut messages = PARTS.with(|parts| impossible(raft, parts));
    messages.extend(late_removal(raft));
    messages.into_iter().map(receive).chain(late(raft))
}

/// Returns the news of a removal from before the server's latest configuration, which may have added it again. A search
/// would need several changes to get there.
fn late_removal(raft: &Raft) -> Option<Body> {
    // A configuration in the snapshot can be as late as the snapshot's last entry.
    let base = raft.log().base();
    let latest_change = raft.log().changes().last();
    let configured_at = latest_change.map_or(base.index, |(index, _)| index);
    if configured_at == Index(0) {
        return None;
    }

    let index = configured_at.prev();
    let term = raft.log().term_at(index).unwrap_or(base.term);
    Some(Body::Removed {
        at: LogId::new(term, index),
    })
}

/// Returns the inputs with which a host reports work on a snapshot that the server's present snapshot has made
/// obsolete. A real host can be that late, because its threads may take any time. A search would need several snapshots
/// to produce such an input.
fn late(raft: &Raft) -> Vec<Input> {
    let Some(snapshot) = raft.snapshot() else {
        return Vec::new();
    };
    let last = snapshot.last;

    // Snapshots that the host has taken of entries that are compacted by now.
    let compaction = |through| Input::Compact {
        through: Index(through),
        length: snapshot.length,
        reference: Arc::clone(&snapshot.reference),
    };
    let taken = (1..=last.index.0).map(compaction);

    // Reports about the chunks of the present snapshot, unless the server is receiving it again.
    let is_awaited = raft
        .incoming()
        .is_some_and(|incoming| incoming.last == last);
    if is_awaited {
        return taken.collect();
    }
    let stored = [
        Stored::Part(last, 1),
        Stored::Whole(Arc::clone(snapshot)),
        Stored::Failed(last),
    ];
    taken.chain(stored.map(Input::Stored)).collect()
}

/// Returns messages that no correct leader of this server's term can send. Each is invalid in one way.
fn impossible(raft: &Raft, parts: &ChunkParts) -> Vec<Body> {
    let term = raft.term();
    let last = raft.log().last();
    let next = LogId::new(term, last.index.next());
    let of_later_term = LogId::new(Term(term.0 + 1), next.index);

    // `length` is the size of the whole snapshot, and `bytes` is the size of this chunk.
    let chunk = |last, offset, length, bytes: usize| {
        Body::InstallSnapshot(Chunk {
            last,
            membership: Arc::clone(&parts.one_voter),
            offset,
            length,
            data: Arc::clone(&parts.data[bytes]),
        })
    };

    let one_byte_snapshot = |last| chunk(last, 0, 1, 1);

    let mut bodies = Vec::with_capacity(16);
    bodies.extend([
        // An entry after a gap, and entries with impossible terms.
        append(last, Some(LogId::new(term, next.index.next()))),
        append(last, Some(of_later_term)),
        append(last, Some(LogId::new(Term(0), next.index))),
        append(of_later_term, None),
        // Snapshots with an impossible last entry.
        one_byte_snapshot(LogId::ZERO),
        one_byte_snapshot(of_later_term),
        one_byte_snapshot(LogId::new(term, Index(u64::MAX))),
        // A chunk with two bytes of a one-byte snapshot.
        chunk(next, 0, 1, 2),
        // An empty chunk that starts beyond the end of a one-byte snapshot.
        chunk(next, 2, 1, 0),
        // The first byte of an endless snapshot.
        chunk(next, 0, u64::MAX, 1),
        // A snapshot without voters.
        Body::InstallSnapshot(Chunk {
            last: next,
            membership: Arc::clone(&parts.no_voter),
            offset: 0,
            length: 1,
            data: Arc::clone(&parts.data[1]),
        }),
    ]);

    // Messages that would replace the last committed entry, if it is from an earlier term, with one of this term.
    let committed = LogId::new(term, raft.commit());
    if committed.index > Index(0) && !raft.log().contains(committed) {
        bodies.push(one_byte_snapshot(committed));
        if committed.index > raft.log().base().index {
            let before = committed.index.prev();
            let prev = LogId::new(raft.log().term_at(before).unwrap_or_default(), before);
            bodies.push(append(prev, Some(committed)));
        }
    }

    // Valid messages, but from a second leader of the same term.
    if raft.is_leader() {
        bodies.extend([append(last, Some(next)), one_byte_snapshot(next)]);
    }
    bodies
}

/// Returns an AppendEntries with one no-op, or without any entry.
fn append(prev: LogId, noop: Option<LogId>) -> Body {
    let entries = match noop {
        Some(id) => vec![Entry {
            id,
            payload: Payload::Noop,
        }],
        None => Vec::new(),
    };
    Body::append_entries(prev, entries, Index(0))
}
