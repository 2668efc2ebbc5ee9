//! Specification of reads and leases (§8, dissertation 6.4). The code is in the core's `read.rs` and `lease.rs`.
//!
//! A read needs an id that is not in use, so the sampler's host draws it.

use raftlab_core::{
    Answer, Index, Input, LeaseState, Payload, Raft, ReadAt, ReadId, Reads, Role, Round, ServerId,
    Span, Timer,
};

use super::core_step::CoreStep;
use super::election::in_contact;
use crate::property::CheckResult;
use crate::server::{Observed, Server, StaleRead};
use crate::witness::{Witness, all, leaders, one, step};

/// Returns the reads that a core has accepted and not answered yet.
pub(crate) fn unanswered(raft: &Raft) -> Vec<ReadId> {
    let Some(reads) = raft.reads() else {
        return Vec::new();
    };
    let open = reads.open.iter().flat_map(|open| &open.reads);
    open.chain(&reads.waiting)
        .copied()
        .chain(reads.logged.iter().map(|read| read.id))
        .collect()
}

// Invariants.

/// Checks that the server has answered no read with data older than what was acknowledged before that read.
pub(crate) fn linearizable_reads(server: Observed) -> CheckResult {
    let Some(StaleRead { known, shown }) = server.ghosts.stale else {
        return Ok(());
    };
    Err(format!(
        "{} answered a read at index {shown}, after index {known} had been applied. The read is stale",
        server.id()
    ))
}

// What a step may do.

/// Checks that a promise from before a restart can run out. It is longer than the configured one, so the server must not
/// start its timer again for that long.
pub(super) fn lets_old_promise_end(step: &CoreStep) -> CheckResult {
    let raft = step.raft;
    let configured = raft.config().lease().map_or(Span(0), |lease| lease.promise);
    let was_waiting = step
        .before
        .is_some_and(|before| before.runs(Timer::LeaderContact));
    let restarts_timer = step.effects.restart.contains(&Timer::LeaderContact);

    if was_waiting && restarts_timer && raft.promise() > configured {
        return Err(format!(
            "{} renews a promise not to vote that it made before its restart, under other settings. It should let that promise run out",
            raft.id()
        ));
    }
    Ok(())
}

// What a step must do.

/// Checks that every accepted read is still open, or is now either answered or refused.
pub(super) fn keeps_reads(step: &CoreStep) -> CheckResult {
    let mut before = step.before.map_or_default(unanswered);
    if let (Some(Input::Read(id)), Some(Answer::Reading)) = (step.input, step.effects.answer) {
        before.push(*id);
    }

    let answered = step.effects.reads().iter().map(|ReadAt { id, .. }| *id);
    let mut after: Vec<_> = unanswered(step.raft).into_iter().chain(answered).collect();
    after.extend(&step.effects.refused);

    before.sort_unstable();
    after.sort_unstable();
    if before == after {
        return Ok(());
    }
    Err(format!(
        "{} has accepted {} reads, but keeps, answers or refuses {}. It should answer or refuse each of them exactly once",
        step.raft.id(),
        before.len(),
        after.len()
    ))
}

// Dead messages.

/// Returns whether a leader still waits for an answer of `peer` to this round of heartbeats. No round starts twice,
/// so once the round has stopped waiting, it never needs that answer again.
pub(super) fn awaits(leader: &Raft, peer: ServerId, answered: Round) -> bool {
    let Some(Reads {
        round,
        open: Some(open),
        ..
    }) = leader.reads()
    else {
        return false;
    };
    answered == *round && !open.confirmed.contains_key(&peer)
}

// Witnesses.

pub(crate) const READ_ANSWERED: &Witness = &step("a read was answered", answered);
pub const READ_AFTER_WRITE: &Witness =
    &step("a read was answered after a write", |before, after| {
        let mut applied = after.ghosts.applied.iter();
        answered(before, after) && applied.any(|entry| matches!(entry.payload, Payload::Command(_)))
    });
pub const READ_AFTER_ROUND: &Witness = &step(
    "a read was answered after a heartbeat round",
    |before, after| {
        answered(before, after)
            && before
                .raft()
                .reads()
                .is_some_and(|reads| reads.open.is_some())
    },
);
pub const TWO_READS_AT_ONCE: &Witness = &one("two reads waited at once", |server| {
    unanswered(server.raft()).len() > 1
});
pub const READ_WAITED_FOR_NOOP: &Witness = &one("a read waited for the no-op", |server| {
    let raft = server.raft();
    !unanswered(raft).is_empty() && raft.log().term_at(raft.commit()) != Some(raft.term())
});
pub const READ_THROUGH_LOG: &Witness =
    &step("a read was answered through the log", |before, after| {
        answered(before, after)
            && before
                .raft()
                .reads()
                .is_some_and(|reads| !reads.logged.is_empty())
    });
pub const READ_AT_REPLACED_LEADER: &Witness =
    &all("a replaced leader received a read", |servers| {
        let Some(newest_term) = leaders(servers).map(Raft::term).max() else {
            return false;
        };
        leaders(servers).any(|leader| leader.term() < newest_term && !unanswered(leader).is_empty())
    });
pub const READ_WITHOUT_ROUND: &Witness = &step(
    "a read was answered without a heartbeat round",
    |before, after| {
        answered(before, after)
            && before
                .raft()
                .reads()
                .is_some_and(|reads| reads.open.is_none())
    },
);
pub const LEASE_EXPIRED: &Witness = &step("a lease expired", |before, after| {
    holds_lease(before)
        && !holds_lease(after)
        && after.raft().is_leader()
        && after.clock.now > before.clock.now
});
pub const LEASE_RENEWED: &Witness = &step("a lease was renewed", |before, after| {
    let end = |server: &Server| match server.raft().reads()?.lease {
        LeaseState::Until(end) => Some(end),
        LeaseState::None | LeaseState::GivenUp => None,
    };
    end(before).is_some() && end(after) > end(before)
});
pub const LEASE_GIVEN_UP: &Witness = &step("a leader gave up its lease early", |before, after| {
    holds_lease(before)
        && !holds_lease(after)
        && after.raft().term() == before.raft().term()
        && after.clock == before.clock
});
pub const PROMISE_KEPT_AFTER_RESTART: &Witness =
    &one("a restarted server kept its lease promise", |server| {
        matches!(
            server.raft().role(),
            Role::Follower {
                leader: None,
                in_contact: true
            }
        ) && server.raft().commit() == Index(0)
    });
pub const LONGER_PROMISE_KEPT: &Witness = &one(
    "a server restarted with other settings and kept its longer lease promise",
    |server| {
        let promise = server
            .raft()
            .config()
            .lease()
            .map_or(Span(0), |lease| lease.promise);
        in_contact(server) && server.raft().promise() > promise
    },
);
pub const OLD_PROMISE_EXPIRED: &Witness = &step(
    "a lease promise from before a restart expired",
    |before, after| after.raft().promise() < before.raft().promise(),
);

fn answered(before: &Server, after: &Server) -> bool {
    after.ghosts.reads_answered > before.ghosts.reads_answered
}

fn holds_lease(server: &Server) -> bool {
    let now = u64::from(server.clock.now);
    server
        .raft()
        .reads()
        .is_some_and(|reads| matches!(reads.lease, LeaseState::Until(end) if now < end.0))
}
