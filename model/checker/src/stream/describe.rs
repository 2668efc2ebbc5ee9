//! Events and messages of the Raft core in plain words, for the stream.

use raftlab_core::{self as core, AppendResult, Body, NodeId};
use raftlab_model::{Event, Fault, Tick};

use super::{Kind, Message};

/// Returns kind and description of an event at server `id`.
pub fn describe(id: NodeId, event: &Event) -> (Kind, String) {
    match event {
        Event::Deliver { from, message } => {
            (Kind::Deliver, format!("{id} receives {} from {from}", message.body.name()))
        }
        Event::Tick(tick) => describe_tick(id, *tick),
        Event::Fault(fault) => {
            let kind = if fault.is_restart() { Kind::Crash } else { Kind::Fault };
            (kind, describe_fault(id, *fault))
        }
    }
}

fn describe_tick(id: NodeId, tick: Tick) -> (Kind, String) {
    match tick {
        Tick::Election => (Kind::Timeout, format!("the election timer of {id} fires")),
        Tick::Heartbeat => (Kind::Timeout, format!("{id} sends heartbeats")),
        Tick::Retry | Tick::RetryUnsent => (Kind::Timeout, format!("{id} sends again")),
        Tick::Contact => (Kind::Timeout, format!("{id} loses contact with the leader")),
        Tick::Quorum => (Kind::Timeout, format!("{id} checks whether it hears from a majority")),
        Tick::Abandon => (Kind::Timeout, format!("{id} abandons the leadership transfer")),
        Tick::Transfer(to) => (Kind::Client, format!("an operator transfers leadership from {id} to {to}")),
        Tick::Change(change) => (Kind::Client, format!("an operator asks {id} to {}", change.change())),
        Tick::Propose => (Kind::Client, format!("a client sends a command to {id}")),
        Tick::Resend(index) => {
            (Kind::Client, format!("a client sends the command at index {index} to {id} again"))
        }
        Tick::Read(_) => (Kind::Client, format!("a client reads from {id}")),
        Tick::Compact => (Kind::Disk, format!("{id} compacts its log")),
        Tick::Sync => (Kind::Disk, format!("the disk of {id} finishes its writes")),
        Tick::Clock => (Kind::Other, format!("the clock of {id} advances")),
        Tick::Grant => (Kind::Other, format!("{id} grants a vote that it checked earlier")),
    }
}

fn describe_fault(id: NodeId, fault: Fault) -> String {
    match fault {
        Fault::Crash { keep, of } if keep < of => {
            format!("{id} crashes, loses {} of {of} unsynced writes, and restarts", of - keep)
        }
        Fault::Crash { .. } => format!("{id} crashes and restarts"),
        Fault::Tear => format!("{id} crashes in the middle of a disk operation, and restarts"),
        Fault::Corrupt => format!("{id} crashes, its last entry on disk is damaged, and it restarts"),
        Fault::Wipe => format!("{id} crashes and restarts with an empty disk"),
        Fault::FailWrite => format!("a write of {id} fails"),
        Fault::FailApply => format!("the state machine of {id} fails"),
        Fault::Pause => format!("{id} is paused, and its clock stops"),
    }
}

/// Describes a message between two servers.
pub fn message(id: u64, from: NodeId, to: NodeId, message: &core::Message) -> Message {
    Message {
        id,
        from: from.to_string(),
        to: to.to_string(),
        kind: message.body.name().to_string(),
        term: message.term.0,
        label: label(&message.body),
        text: message.body.to_string(),
    }
}

/// Returns the content of a message in at most 12 characters, unless the indexes are long.
fn label(body: &Body) -> String {
    match body {
        Body::RequestVote { .. } => "vote?".to_string(),
        Body::PreVote { .. } => "pre-vote?".to_string(),
        Body::VoteReply { granted } | Body::PreVoteReply { granted, .. } => {
            if *granted { "yes" } else { "no" }.to_string()
        }
        Body::AppendEntries { entries, .. } => match &entries[..] {
            [] => "heartbeat".to_string(),
            [only] => format!("append {}", only.id.index),
            [first, .., last] => format!("append {}–{}", first.id.index, last.id.index),
        },
        Body::AppendReply { answer: AppendResult::Accepted { matched }, .. } => format!("has {matched}"),
        Body::AppendReply { answer: AppendResult::Rejected { .. }, .. } => "rejected".to_string(),
        Body::InstallSnapshot { last, .. } => format!("snapshot {}", last.index),
        Body::SnapshotReply { .. } => "next chunk".to_string(),
        Body::TimeoutNow => "take over".to_string(),
        Body::NewerTerm => "newer term".to_string(),
    }
}
