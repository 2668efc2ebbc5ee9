//! Holds a server between its transport and its driver, so that it takes only the steps that it is told to take.
//!
//! A host with a [`Hold`] gives it every message that arrives, and fires no timer. Datagrams, disk and clients work as ever.

use std::collections::BTreeMap;

use raftlab_api::hold::{HeldDocument, Step};
use raftlab_core::{Body, Entry, Input, Message, Payload, Raft, ServerId};

use crate::network::endpoint::Endpoint;
use crate::replica::{Replica, Request};
use crate::store::{Command, Operation};

/// Maximum number of messages that a refusal lists.
const LISTED_MAX: usize = 5;

/// The messages that have arrived at a held server.
#[derive(Debug, Default)]
pub struct Hold {
    /// Each message by its sender and its [words](describe_message).
    messages: BTreeMap<(ServerId, String), Message>,
    requests: u64,
}

impl Hold {
    /// Keeps a message that has arrived.
    pub fn keep(&mut self, from: ServerId, message: Message) {
        self.messages
            .insert((from, describe_message(&message)), message);
    }

    /// Notes that the request of a client reaches the replica.
    pub fn note_request(&mut self, request: &Request) {
        if matches!(request, Request::Execute(_) | Request::Get(_)) {
            self.requests += 1;
        }
    }

    /// Returns the input with which the core `raft` takes a step.
    ///
    /// # Errors
    ///
    /// Says why the step is not possible now.
    pub fn input(&self, step: &Step, raft: &Raft) -> Result<Input, String> {
        match step {
            Step::Deliver { from, message } => match self.messages.get(&(*from, message.clone())) {
                Some(message) => Ok(Input::Receive {
                    from: *from,
                    message: message.clone(),
                }),
                None => Err(self.missing(*from)),
            },
            Step::Timeout(timer) if raft.runs(*timer) => Ok(Input::Timeout(*timer)),
            Step::Timeout(_) => Err("this timer is not running".into()),
            Step::Change(change) => Ok(Input::Reconfigure(change.clone())),
            Step::Transfer(to) => Ok(Input::Transfer(*to)),
        }
    }

    /// Says that a message is not among those that have arrived from a server.
    fn missing(&self, from: ServerId) -> String {
        let of_sender = self.messages.keys().filter(|(sender, _)| *sender == from);
        let others: Vec<_> = of_sender
            .rev()
            .take(LISTED_MAX)
            .map(|(_, words)| format!("`{words}`"))
            .collect();
        if others.is_empty() {
            format!("no message has arrived from {from}")
        } else {
            let others = others.join(", ");
            format!("this message has not arrived from {from}; others have, such as {others}")
        }
    }

    /// Describes the server. The host must have carried out the replica's output.
    pub fn document(&self, replica: &Replica, endpoint: &Endpoint) -> HeldDocument {
        HeldDocument {
            refusal: None,
            is_settled: replica.driver().unsynced().next().is_none(),
            requests: self.requests,
            state: describe_state(replica.raft()),
            incarnations: endpoint.incarnations(),
        }
    }
}

/// Returns a message in words, which are the same in the model and in a real server.
pub fn describe_message(message: &Message) -> String {
    let mut message = message.clone();
    if let Body::AppendEntries { entries, .. } = &mut message.body {
        *entries = entries.iter().map(as_in_model).collect();
    }
    message.to_string()
}

/// Returns the term, the vote, the commit index and the log of a core in words, which are the same in the model and in a
/// real server.
pub fn describe_state(raft: &Raft) -> String {
    let entries = raft.log().entries().iter();
    let log: Vec<_> = entries
        .map(|entry| as_in_model(entry).to_string())
        .collect();
    let vote = raft.voted_for();
    format!(
        "term {} vote {} commit {} log [{}]",
        raft.term(),
        vote.map_or("none".into(), |vote| vote.to_string()),
        raft.commit(),
        log.join(" ")
    )
}

/// Returns an entry as the model has it, in which a write is the text `key=value`.
fn as_in_model(entry: &Entry) -> Entry {
    if let Payload::Command(command) = &entry.payload
        && let Ok(Command::Execute { operation, .. }) = Command::decode(command)
        && let Operation::Put { key, value } = operation
    {
        let text = [&key.0[..], &value.0[..]].join(&b'=');
        return Entry {
            id: entry.id,
            payload: Payload::Command(raftlab_core::Command::new(&text[..])),
        };
    }
    entry.clone()
}
