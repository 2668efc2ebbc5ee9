//! Bugs that a server's host can have. By default there are none.
//!
//! Core, replica and log stay as they are. The bugs act between them and the simulation, as those of real hosts do. They are
//! not counted when they act, so a test must detect the effect itself.

use std::fmt;

use raftlab_core::{Message, Raft, ServerId, Write};
use raftlab_replica::replica::Request;

/// A bug that a host either has or does not have, whatever its server is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A failed write counts as durable. The log takes no further writes after a failure, and the
    /// server does not notice.
    IgnoresWriteErrors,
    /// The disk replaces entries in two writes, so that a crash can leave only the first.
    ReplacesEntriesInTwoWrites,
    /// Recovery treats a corrupt entry as the end of the log.
    TruncatesAtCorruption,
    /// A server whose log is rejected starts with an empty one, under its old name.
    ErasesRejectedLog,
    /// The host never checks that it and its peers still have their data
    /// ([`amnesia`](raftlab_replica::storage::amnesia)).
    TrustsDisks,
    /// Servers accept members with whatever data they have, once a majority has lost its disks.
    ForgetsPeersAfterLostMajority,
    /// The host never shows its guard a peer's founding id.
    HidesFoundingId,
    /// The host tells its guard that the sender of each datagram is a member.
    TakesSendersForMembers,
    /// A server that has lost data exits without saving the proof.
    ForgetsRefusal,
    /// Addresses in the log count more than those in flags and greetings.
    PrefersLoggedAddresses,
    /// The host reads the clock before it waits for the next event, instead of after.
    ReadsClockTooEarly,
    /// The clock stops while the server is paused.
    StopsClockInPause,
    /// A paused server goes on reporting the leader and the readiness of its last turn.
    KeepsStatusInPause,
}

/// The bugs of all hosts in a simulation. Every default method behaves correctly.
pub trait HostBugs: fmt::Debug + Send + Sync {
    /// Returns whether the hosts have this flaw.
    fn has(&self, _flaw: Flaw) -> bool {
        false
    }

    /// Returns whether the disk reports these writes as durable before it has synced them.
    fn skips_sync(&self, _raft: &Raft, _writes: &[Write]) -> bool {
        false
    }

    /// Returns the writes that reach the disk, or `None` if all do.
    fn writes_kept(&self, _writes: &[Write]) -> Option<Vec<Write>> {
        None
    }

    /// Changes a client's request into what the server mistakes it for.
    fn corrupt_request(&self, _request: &mut Request) {}

    /// Changes an incoming message into what the server mistakes it for.
    fn corrupt_message(&self, _raft: &Raft, _message: &mut Message) {}

    /// Returns whether the server checks this request now but acts on it later, when the check may be out of date.
    fn postpones(&self, _raft: &Raft, _from: ServerId, _message: &Message) -> bool {
        false
    }

    /// Changes a postponed message so that the core accepts it, like a server that does not check it a second time.
    fn skip_check(&self, _raft: &Raft, _message: &mut Message) {}

    /// Returns additional messages that the core receives, although no server sent them.
    ///
    /// The arguments are the core before and after the last message, and that message with its sender. (A server that becomes leader
    /// by its own vote alone has received no message, and there is no other server that could have sent one.)
    fn inject_messages(
        &self,
        _before: &Raft,
        _after: &Raft,
        _sender: ServerId,
        _message: &Message,
    ) -> Vec<(ServerId, Message)> {
        Vec::new()
    }

    /// Returns whether [`inject_messages`](HostBugs::inject_messages) ever returns a message.
    fn injects_messages(&self) -> bool {
        false
    }

    /// Changes an outgoing message.
    fn forge_message(&self, _raft: &Raft, _message: &mut Message) {}
}

/// A host without bugs.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoBugs;

impl HostBugs for NoBugs {}
