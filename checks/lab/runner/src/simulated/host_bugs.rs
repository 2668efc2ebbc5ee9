//! Injects the model's host bugs (bugs in the program around the Raft core) into simulated servers.

use std::sync::Arc;

use raftlab_actors::{HostBug, Weakening};
use raftlab_core::{Body, Message, Raft, Role, ServerId, Write};
use raftlab_replica::replica::Request;
use raftlab_replica::store::Command;
use raftlab_sim::{Flaw, HostBugs, Simulation};

/// The program around a simulated Raft core, with this bug injected.
#[derive(Clone, Copy, Debug)]
struct BuggyHost(HostBug);

/// Gives all servers of a simulation a defect.
pub fn weaken(simulation: Simulation, weakening: Option<Weakening>) -> Simulation {
    match weakening {
        Some(Weakening::Rule(rule)) => {
            simulation.with_shape(Box::new(move |config| config.without(rule)))
        }
        Some(Weakening::HostBug(bug)) => simulation.with_host_bugs(Arc::new(BuggyHost(bug))),
        None => simulation,
    }
}

impl HostBugs for BuggyHost {
    fn has(&self, flaw: Flaw) -> bool {
        match flaw {
            Flaw::IgnoresWriteErrors => self.0 == HostBug::WriteErrorSwallowed,
            Flaw::ReplacesEntriesInTwoWrites => self.0 == HostBug::TruncateAppendTorn,
            Flaw::TruncatesAtCorruption => self.0 == HostBug::CorruptTailTruncated,
            Flaw::ErasesRejectedLog => self.0 == HostBug::WipedServerReturns,
            // The model's hosts have no guard against lost data. With one, a server would exit before its bug shows.
            Flaw::TrustsDisks => true,
            Flaw::ReadsClockTooEarly => self.0 == HostBug::NowSampledBeforeReceive,
            Flaw::StopsClockInPause => self.0 == HostBug::ClockStopsInPause,
            _ => false,
        }
    }

    fn skips_sync(&self, raft: &Raft, writes: &[Write]) -> bool {
        syncs_later(self.0, raft, writes)
    }

    fn writes_kept(&self, writes: &[Write]) -> Option<Vec<Write>> {
        if !matches!(
            self.0,
            HostBug::VoteNotPersisted | HostBug::TermNotPersisted
        ) {
            return None;
        }
        let kept = writes.iter().filter_map(|write| self.0.disk_write(write));
        Some(kept.collect())
    }

    fn corrupt_request(&self, request: &mut Request) {
        if self.0 == HostBug::NoSessions
            && let Request::Execute(Command::Execute {
                request: in_session,
                ..
            }) = request
        {
            *in_session = None;
        }
    }

    fn corrupt_message(&self, raft: &Raft, message: &mut Message) {
        self.0.corrupt_message(raft, message);
    }

    fn postpones(&self, raft: &Raft, from: ServerId, message: &Message) -> bool {
        self.0.postpones(from, raft, message)
    }

    fn skip_check(&self, raft: &Raft, message: &mut Message) {
        grants_unchecked(raft, message);
    }

    fn inject_messages(
        &self,
        before: &Raft,
        after: &Raft,
        sender: ServerId,
        message: &Message,
    ) -> Vec<(ServerId, Message)> {
        invented_replies(self.0, before, after, sender, message)
    }

    fn injects_messages(&self) -> bool {
        matches!(
            self.0,
            HostBug::MatchSeeded | HostBug::RejectionTakenForMatch
        )
    }

    fn forge_message(&self, raft: &Raft, message: &mut Message) {
        self.0.forge_message(raft, message);
    }
}

/// Returns whether the disk of this server confirms these writes before they are durable.
///
/// A real replica gets a single confirmation for a batch. So all effects that wait for this batch are released, not only
/// those that the model releases.
fn syncs_later(bug: HostBug, raft: &Raft, writes: &[Write]) -> bool {
    let appends = writes
        .iter()
        .any(|write| matches!(write, Write::Log { .. }));
    match bug {
        HostBug::RequestVoteBeforeSync => matches!(raft.role(), Role::Candidate { .. }) && !appends,
        HostBug::AckBeforeSync => !raft.is_leader() && appends,
        _ => raft.is_leader() && bug.confirms_early(writes),
    }
}

/// Returns the replies that a host bug invents after a step. A new leader gets one from every server, any other leader
/// only from the server whose message it has just received.
fn invented_replies(
    bug: HostBug,
    before: &Raft,
    after: &Raft,
    sender: ServerId,
    message: &Message,
) -> Vec<(ServerId, Message)> {
    let Some(answer) = bug.injected_reply(before, after, Some(message)) else {
        return Vec::new();
    };
    let reply = Message {
        term: after.term(),
        body: Body::append_reply(answer),
    };

    let is_new_leader = !before.is_leader();
    let senders = after
        .peers()
        .filter(|peer| is_new_leader || *peer == sender);
    senders.map(|peer| (peer, reply.clone())).collect()
}

/// Raises the last log entry in a vote request to at least the voter's, so that it passes the up-to-date check.
fn grants_unchecked(raft: &Raft, message: &mut Message) {
    if let Body::RequestVote { last, .. } = &mut message.body {
        *last = raft.log().last().max(*last);
    }
}
