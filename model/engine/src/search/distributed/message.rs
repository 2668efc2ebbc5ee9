//! Messages between the processes.

use serde::{Deserialize, Serialize};

use crate::api::error::Error;
use crate::api::report::Limit;
use crate::search::candidate::StepId;
use crate::search::facts::PropertySet;
use crate::search::tally::{Counts, Tally};

/// A message from one process to another.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Packet {
    pub from: u32,
    pub to: u32,
    pub payload: Payload,
}

/// Content of a [`Packet`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Payload {
    /// Asks the owner of these fingerprints which of them are new. The number identifies the query.
    Query(u64, Vec<u64>),
    /// Answers the query with this number: one bit for each fingerprint, set if it is new.
    Answer(u64, Vec<u64>),
    /// Tells the receiver to end the round with this number early.
    EndRound(u64),
    /// Status of the sender, for the exchange after each round.
    Status(Box<Status>),
    /// The sender is about to end, because it has lost the process with this index.
    Lost(usize),
}

/// Status of a process, exchanged after each round. Counts cover only its own work, from the start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Status {
    /// Number of the status exchange to which this status belongs.
    pub number: u64,
    /// Index of the sender.
    pub from: u32,
    /// Hash of the model and options, which must be equal in all processes.
    pub identity: u128,
    pub counts: Counts,
    pub tally: Tally,
    /// Depth of the first state that each kind of action led to.
    pub first_depths: Vec<Option<u32>>,
    /// Number of states of the current level that are not yet expanded.
    pub remaining: u64,
    /// Number of new states that were found in the current level.
    pub frontier: u64,
    /// Properties that were already violated or reached in an earlier level.
    pub reported: PropertySet,
    /// Properties that were violated or reached in the current level.
    pub found: PropertySet,
    /// Limit that this process reached, if any.
    pub limit: Option<Limit>,
    /// Error that prevents this process from continuing.
    pub failure: Option<Failure>,
    /// True if all processes must write a checkpoint now. Only the first process decides this.
    pub saves: bool,
    /// Numbers of the complete checkpoints that this process has. Only sent before a search is resumed.
    pub saved: Vec<u64>,
    /// Time of the sender in nanoseconds since 1970. Only sent before the search.
    pub now_ns: u64,
    /// Number of fingerprints that were sent to other processes since the last exchange.
    pub queries: u64,
    /// Number of bytes that this process has sent since it was started.
    pub bytes: u64,
    /// Discoveries of this process. Only sent after the search.
    pub witnesses: Vec<Witness>,
    /// Result of [`describe_steps`](super::Distributable::describe_steps). Only sent after the search.
    pub steps: Vec<u8>,
}

/// An error of one process, as the others learn of it.
///
/// If a reduction turns out to be wrong, the caller may want to search again without it. That only works if it does so
/// in all processes, so these errors keep their kind. If there are several failures, the lowest one counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Failure {
    Other(String),
    NotSymmetric(String),
    NotOrdered(String),
}

impl Failure {
    pub fn of(error: &Error) -> Failure {
        match error {
            Error::NotSymmetric(why) => Failure::NotSymmetric(why.clone()),
            Error::NotOrdered(why) => Failure::NotOrdered(why.clone()),
            other => Failure::Other(other.to_string()),
        }
    }

    /// Returns the error that a failure in `process` causes in all processes.
    pub fn into_error(self, process: u32) -> Error {
        match self {
            Failure::Other(why) => Error::Cluster(format!("process {process} failed: {why}")),
            Failure::NotSymmetric(why) => Error::NotSymmetric(why),
            Failure::NotOrdered(why) => Error::NotOrdered(why),
        }
    }
}

/// Path to a discovery, as fingerprints of states. State numbers differ between processes, fingerprints do not.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Witness {
    /// Index of the property. That of a panic is after the last property.
    pub property: usize,
    /// Fingerprints of all states on the path, except the initial one.
    pub fingerprints: Vec<u64>,
    /// Step in which an actor's code panics at the end of the path. `None` if the path ends with a normal step.
    pub panics: Option<StepId>,
    /// Message of the panic. `None` for the discovery of a property.
    pub message: Option<String>,
}
