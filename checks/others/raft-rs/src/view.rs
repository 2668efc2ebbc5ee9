//! A server and its messages as the engine sees them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use raft::prelude::{ConfState, Entry, EntryType, Message, MessageType};
use raftlab_node::raft::{self as checked, Applied, Configuration, Raft, RaftState, Role};

use crate::storage::Log;
use crate::{Read, Server};

/// The part of a server's state that can influence its future.
#[derive(Clone, Debug, PartialEq)]
pub struct View {
    /// The variables that the properties read.
    raft: RaftState,
    /// The other variables of the library.
    library: String,
    /// The disk, the unfinished writes, the state machine and the reads.
    application: String,
}

impl Raft for Server {
    fn raft(view: &View) -> RaftState {
        view.raft.clone()
    }

    /// Requests that a follower forwards have no term.
    fn term(message: &Message) -> Option<u64> {
        known(message.term)
    }
}

impl View {
    pub(crate) fn of(server: &Server) -> View {
        View {
            raft: raft_state(server),
            library: library_text(server),
            application: application_text(server),
        }
    }
}

fn raft_state(server: &Server) -> RaftState {
    let raft = &server.raw.raft;
    let store = server.raw.store();
    let members = server.configuration();
    let followers = raft.prs().iter().filter(|_| server.is_leader());
    let answer = |read: &Read| match read {
        Read::Answered(index) => Some(*index),
        Read::Asked | Read::Awaits(_) => None,
    };

    // The library uses the configuration of a snapshot before the state machine has it.
    let applied = (store.machine.index >= store.log.snapshot.index).then(|| Applied {
        index: store.machine.index,
        state: members_text(&members),
    });
    RaftState {
        role: Role::named(&format!("{:?}", raft.state)),
        term: raft.term,
        vote: known(raft.vote),
        leader: known(raft.leader_id),
        snapshot: store.log.snapshot.index,
        log: raft
            .raft_log
            .all_entries()
            .iter()
            .map(checked_entry)
            .collect(),
        commit: raft.raft_log.committed,
        progress: followers
            .map(|(id, peer)| (*id, checked::Progress::new(peer.matched, peer.next_idx)))
            .collect(),
        configuration: Some(Configuration {
            voters: BTreeSet::from_iter(members.voters),
            outgoing: BTreeSet::from_iter(members.voters_outgoing),
            learners: BTreeSet::from_iter(members.learners),
        }),
        transfer: raft.lead_transferee,
        applied,
        reads: server.clients.reads.iter().map(answer).collect(),
    }
}

fn library_text(server: &Server) -> String {
    let raft = &server.raw.raft;
    let votes = BTreeMap::from_iter(raft.prs().votes());
    let lease_has_ended = raft.leader_id > 0 && raft.election_elapsed > 0;
    let mut text = format!("{votes:?} {lease_has_ended} {}", raft.raft_log.persisted);
    let _ = write!(text, " {}", raft.pending_request_snapshot);
    if !server.is_leader() {
        return text;
    }

    let _ = write!(text, " {} {:?}", raft.pending_conf_index, raft.read_states);
    let _ = write!(text, " {}", server.raw.has_ready());
    for message in &raft.msgs {
        let _ = write!(text, " {}:{}", message.to, message_text(message));
    }
    for (id, peer) in BTreeMap::from_iter(raft.prs().iter()) {
        let replication = (
            peer.state,
            peer.paused,
            peer.recent_active,
            peer.pending_snapshot,
            peer.pending_request_snapshot,
            peer.ins.full(),
        );
        let _ = write!(text, " {id}:{replication:?}");
    }
    for context in &raft.read_only.read_index_queue {
        let read = &raft.read_only.pending_read_index[context];
        let confirmed = BTreeSet::from_iter(&read.acks);
        let _ = write!(text, " {context:?}:{}:{confirmed:?}", read.index);
    }
    text
}

fn application_text(server: &Server) -> String {
    let mut text = format!(
        "{:?} {} {} {}",
        server.clients,
        server.raw.store().machine.index,
        server.unapplied.len(),
        log_text(&server.disk)
    );
    let store = server.raw.store();
    let _ = write!(text, " {} {:?}", store.is_slow, store.fetches);
    for write in &server.unsynced {
        let _ = write!(text, "; {}", log_text(&write.log));
        for message in &write.messages {
            let _ = write!(text, " {}:{}", message.to, message_text(message));
        }
    }
    text
}

/// Returns the type of a message, and those of its fields that are set.
pub(crate) fn message_text(message: &Message) -> String {
    let kind = message.get_msg_type();
    let is_forwarded = matches!(
        kind,
        MessageType::MsgPropose | MessageType::MsgReadIndex | MessageType::MsgTransferLeader
    );
    let numbers = [
        ("from", if is_forwarded { message.from } else { 0 }),
        ("term", message.term),
        ("log_term", message.log_term),
        ("index", message.index),
        ("commit", message.commit),
        ("commit_term", message.commit_term),
        ("reject", message.reject.into()),
        ("reject_hint", message.reject_hint),
        ("request_snapshot", message.request_snapshot),
    ];

    let mut text = format!("{kind:?}");
    for (name, number) in numbers.into_iter().filter(|(_, number)| *number > 0) {
        let _ = write!(text, " {name}={number}");
    }
    if !message.context.is_empty() {
        let _ = write!(text, " context={}", message.context.escape_ascii());
    }
    if !message.entries.is_empty() {
        let _ = write!(text, " entries=[{}]", entries_text(&message.entries));
    }
    if message.has_snapshot() {
        let snapshot = message.get_snapshot().get_metadata();
        let members = members_text(snapshot.get_conf_state());
        let _ = write!(
            text,
            " snapshot={}@{} {members}",
            snapshot.index, snapshot.term
        );
    }
    text
}

fn log_text(log: &Log) -> String {
    let state = (log.state.term, log.state.vote, log.state.commit);
    let snapshot = (log.snapshot.index, log.snapshot.term);
    let members = members_text(log.snapshot.get_conf_state());
    format!(
        "{state:?} {snapshot:?} {members} [{}]",
        entries_text(&log.entries)
    )
}

fn entries_text(entries: &[Entry]) -> String {
    let text = |entry: &Entry| {
        format!(
            "{}@{} {}",
            entry.index,
            entry.term,
            checked_entry(entry).value
        )
    };
    Vec::from_iter(entries.iter().map(text)).join(", ")
}

fn members_text(state: &ConfState) -> String {
    let lists = [
        &state.voters,
        &state.voters_outgoing,
        &state.learners,
        &state.learners_next,
    ];
    format!("{lists:?}{}", if state.auto_leave { " auto" } else { "" })
}

fn checked_entry(entry: &Entry) -> checked::Entry {
    let value = match entry.get_entry_type() {
        EntryType::EntryNormal => entry.data.escape_ascii().to_string(),
        _ => format!("change {}", entry.context.escape_ascii()),
    };
    checked::Entry::new(entry.term, value)
}

/// The library uses 0 for no server and for no term.
fn known(number: u64) -> Option<u64> {
    (number > 0).then_some(number)
}
