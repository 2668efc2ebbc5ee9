//! Inputs that a core must ignore in every state: messages that no correct leader sends, and results that come too late.
//!
//! A search would never produce the former, and only in large worlds the latter. So each state is given all of them.

use std::cell::RefCell;
use std::collections::HashSet;
use std::sync::Arc;

use raftlab_core::{
    Body, Chunk, Entry, Index, Input, LogId, Membership, Message, NodeId, Payload, Raft, Round,
    Stored, Term, Time, Voters,
};
use raftlab_explorer::{catch_panic, panic_message};

use super::CheckResult;

/// Runs [`ignores_impossible`] unless this thread has already done so for the same state. That check takes longer than
/// the rest of a step, and many steps lead to the same state.
pub(super) fn ignores_impossible_cached(raft: &Raft) -> CheckResult {
    const STATES_MAX: usize = 1 << 13;
    thread_local!(static PASSED: RefCell<HashSet<Raft>> = RefCell::default());
    PASSED.with_borrow_mut(|passed| {
        if !passed.contains(raft) {
            ignores_impossible(raft)?;
            if passed.len() == STATES_MAX {
                passed.clear();
            }
            passed.insert(raft.clone());
        }
        Ok(())
    })
}

/// Checks that the server does not change if it receives a message that no correct leader of its term can send, or a
/// result that its host delivers too late. Either could damage its log for good.
fn ignores_impossible(raft: &Raft) -> CheckResult {
    let received = |body| Input::Receive {
        from: NodeId(0),
        message: Message {
            term: raft.term(),
            body,
        },
    };
    let inputs = || {
        impossible(raft)
            .into_iter()
            .chain(late_removal(raft))
            .map(received)
            .chain(late(raft))
    };
    let mut after = raft.clone();
    for (at, input) in inputs().enumerate() {
        let why = match catch_panic(|| drop(after.step(Time(0), input))) {
            Ok(()) if after == *raft => continue,
            Ok(()) => format!("and becomes {after}"),
            Err(panic) => format!("but panics: {}", panic_message(&*panic)),
        };
        let input = inputs().nth(at).map(|input| match input {
            Input::Receive { message, .. } => message.to_string(),
            other => format!("{other:?}"),
        });
        return Err(format!(
            "{raft} does not ignore {}, {why}",
            input.unwrap_or_default()
        ));
    }
    Ok(())
}

/// Returns the news of a removal from before the server's latest configuration, which may have added it again. A search
/// would need several changes to get there.
fn late_removal(raft: &Raft) -> Option<Body> {
    let before = raft.log().changes().last()?.0.prev();
    Some(Body::Removed {
        at: LogId::new(raft.log().term_at(before)?, before),
    })
}

/// Returns the results of work on snapshots that the server's present one has overtaken. The host's threads may take any
/// time, but a search would need several snapshots to get there.
fn late(raft: &Raft) -> Vec<Input> {
    let Some(snapshot) = raft.snapshot() else {
        return Vec::new();
    };
    let (last, length) = (snapshot.last, snapshot.length);
    let taken = |through| Input::Compact {
        through,
        length,
        reference: Arc::clone(&snapshot.reference),
    };
    let stored = [
        Stored::Part(last, 1),
        Stored::Whole(Arc::clone(snapshot)),
        Stored::Failed(last),
    ];
    let is_awaited = raft
        .incoming()
        .is_some_and(|incoming| incoming.last == last);
    let stored = stored
        .into_iter()
        .filter(|_| !is_awaited)
        .map(Input::Stored);
    (1..=last.index.0)
        .map(Index)
        .map(taken)
        .chain(stored)
        .collect()
}

/// Returns messages that no correct leader of this server's term can send. Each is invalid in one way.
fn impossible(raft: &Raft) -> Vec<Body> {
    let (term, last, base) = (raft.term(), raft.log().last(), raft.log().base().index);
    let (later, end) = (Term(term.0 + 1), last.index.next());
    let append = |prev, id: Option<LogId>| {
        let entries = id
            .into_iter()
            .map(|id| Entry {
                id,
                payload: Payload::Noop,
            })
            .collect();
        Body::AppendEntries {
            prev,
            entries,
            commit: Index(0),
            round: Round::default(),
        }
    };
    let voters = Arc::new(Membership::of(Voters::new([NodeId(1)])));
    let chunk = |last, offset, length, bytes| {
        Body::InstallSnapshot(Chunk {
            last,
            membership: Arc::clone(&voters),
            offset,
            length,
            data: vec![0; bytes].into(),
        })
    };
    let next = LogId::new(term, end);
    let mut all = vec![
        append(last, Some(LogId::new(term, end.next()))),
        append(last, Some(LogId::new(later, end))),
        append(last, Some(LogId::new(Term(0), end))),
        append(LogId::new(later, end), None),
        chunk(LogId::ZERO, 0, 1, 1),
        chunk(LogId::new(later, end), 0, 1, 1),
        chunk(LogId::new(term, Index(u64::MAX)), 0, 1, 1),
        chunk(next, 0, 1, 2),
        chunk(next, 2, 1, 0),
        chunk(next, 0, u64::MAX, 1),
        Body::InstallSnapshot(Chunk {
            last: next,
            membership: Membership::default().into(),
            offset: 0,
            length: 1,
            data: [0].into(),
        }),
    ];
    // The last committed entry, but with the current term in place of an earlier one.
    let committed = LogId::new(term, raft.commit());
    if committed.index > Index(0) && !raft.log().contains(committed) {
        all.push(chunk(committed, 0, 1, 1));
        if committed.index > base {
            let before = committed.index.prev();
            let prev = LogId::new(raft.log().term_at(before).unwrap_or_default(), before);
            all.push(append(prev, Some(committed)));
        }
    }
    if raft.is_leader() {
        all.extend([append(last, Some(next)), chunk(next, 0, 1, 1)]);
    }
    all
}
