//! The events that can happen to a single replica.

use std::fmt;

use raftlab_api::chaos::Damage;
use raftlab_core::{Chunk, Features, Input, ServerId, Span, Term};
use raftlab_replica::replica::Request;
use raftlab_replica::storage::disk::Fault;

/// Something that happens to a single replica. An event that is impossible at its time has no effect, so any list of events
/// can be played, and a failing one can be shrunk.
#[derive(Clone, Debug)]
pub enum Event {
    /// A timer fires, or a message other than a chunk arrives.
    Input(Input),
    /// A chunk of a leader's snapshot arrives.
    Chunk(ArrivingChunk),
    /// A client sends a request.
    Request(Request),
    /// The host fires the due timers, and takes an output for which at most this many entries are applied.
    Turn(usize),
    /// Time passes.
    Wait(Span),
    /// The disk finishes its batch.
    Sync,
    /// The log prepares its next segment.
    Prepare,
    /// The host asks for a snapshot.
    TakeSnapshot,
    /// A thread takes one step of its oldest job.
    Work(Thread),
    /// A thread takes such a step while the disk is full.
    WorkOnFullDisk(Thread),
    /// The oldest result of a thread reaches the replica.
    Report(Thread),
    /// The disk operation with this number will fail. The next one has the number 1.
    Fault(u64, Fault),
    /// A bit flips in the file of the snapshot. The number selects it.
    Rot(usize),
    /// The files are read back: as they are, after a power cut, and from a damaged copy. The number selects the places.
    Inspect(Damage, usize),
    /// Monitoring reads the status and the metrics.
    Scrape,
    /// The process is killed, and starts again.
    Restart {
        /// Number of disk operations of the unfinished batch that still take effect.
        operations: u64,
        /// Set if the machine loses power, too. The bits say which unsynced changes survive.
        power_cut: Option<usize>,
        /// Features with which the server starts.
        features: Features,
    },
    /// No more input comes until the replica has had the time to finish all of its work.
    Settle,
}

/// A chunk whose bytes are cut from a real snapshot when it arrives.
#[derive(Clone, Debug)]
pub struct ArrivingChunk {
    /// Sender.
    pub from: ServerId,
    /// Term of the message.
    pub term: Term,
    /// The chunk, without its data and the length of its snapshot.
    pub header: Chunk,
    /// Maximum number of bytes.
    pub bytes_max: usize,
    /// True if a bit of the data has flipped.
    pub is_damaged: bool,
}

/// One of the two threads on which a real server runs its jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Thread {
    /// The thread that writes the server's own snapshots.
    Files,
    /// The thread that sends, receives, checks and removes snapshots.
    Chunks,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Input(Input::Receive { from, message }) => {
                write!(f, "receives from {from}{message}")
            }
            Event::Input(input) => write!(f, "gets {input:?}"),
            Event::Chunk(chunk) => write!(f, "receives {chunk}"),
            Event::Request(Request::Execute(command)) => write!(f, "a client asks: {command}"),
            Event::Request(request) => write!(f, "a client asks: {request:?}"),
            Event::Turn(usize::MAX) => f.write_str("its host takes the output"),
            Event::Turn(max) => write!(f, "its host takes the output, and applies at most {max}"),
            Event::Wait(span) => write!(f, "{} ms pass", span.0 / 1000),
            Event::Sync => f.write_str("its disk finishes a write"),
            Event::Prepare => f.write_str("its log prepares a segment"),
            Event::TakeSnapshot => f.write_str("its host asks for a snapshot"),
            Event::Work(thread) => write!(f, "{thread} works"),
            Event::WorkOnFullDisk(thread) => write!(f, "{thread} works while the disk is full"),
            Event::Report(thread) => write!(f, "{thread} reports a result"),
            Event::Fault(number, fault) => {
                write!(f, "disk operation {number} from now will fail: {fault:?}")
            }
            Event::Rot(_) => f.write_str("a bit flips in its snapshot"),
            Event::Inspect(..) => f.write_str("its files are read back"),
            Event::Scrape => f.write_str("its metrics are read"),
            Event::Restart {
                operations,
                power_cut,
                ..
            } => {
                let ends = if power_cut.is_some() {
                    "loses power"
                } else {
                    "is killed"
                };
                write!(
                    f,
                    "{ends} after up to {operations} disk operations, and restarts"
                )
            }
            Event::Settle => f.write_str("gets the time to finish all of its work"),
        }
    }
}

impl fmt::Display for ArrivingChunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Chunk { last, offset, .. } = self.header;
        let damaged = if self.is_damaged { " damaged" } else { "" };
        write!(f, "from {}@{} ", self.from, self.term)?;
        write!(
            f,
            "up to {}{damaged} bytes of the snapshot to {last}, from byte {offset}",
            self.bytes_max
        )
    }
}

impl fmt::Display for Thread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Thread::Files => "the thread for its own snapshots",
            Thread::Chunks => "the thread for chunks",
        })
    }
}
