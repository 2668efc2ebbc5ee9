//! The steps of a held server: one at which no timer fires and no message arrives unless it is told so.

use std::collections::BTreeMap;

use raftlab_core::{Change, ServerId, Timer};
use serde::{Deserialize, Serialize};

/// An input that a held server is told to pass to its driver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// A message that has arrived. It stays held, and so can be delivered again.
    Deliver {
        /// Sender.
        from: ServerId,
        /// The message in words, such as `@2 RequestVote last=1@1`.
        message: String,
    },
    /// A timer that is running fires.
    Timeout(Timer),
    /// A change of membership, without the checks that a server makes for an operator.
    Change(Change),
    /// A transfer of leadership to this server.
    Transfer(ServerId),
}

/// A held server, after it was told to take a [`Step`] or was only looked at.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldDocument {
    /// Reason why the step was not taken, if it was not.
    pub refusal: Option<String>,
    /// True if nothing waits for the disk.
    pub is_settled: bool,
    /// Number of clients' writes and reads that have reached the replica since its start.
    pub requests: u64,
    /// Term, vote, commit index and log, such as `term 2 vote n2 commit 1 log [1@1 2@1:x=1]`.
    pub state: String,
    /// The incarnation of this server, and the latest one that it knows of each other. Datagrams for another are dropped.
    pub incarnations: BTreeMap<ServerId, u64>,
}
