//! States of servers that run the Raft core, for the stream.

use raftlab_core::{self as core, Entry, NodeId, Payload};
use raftlab_model::Server;

use super::{Disk, LogEntry, Role, ServerState, Status};

/// Returns the state of a running server.
pub fn state(server: &Server) -> ServerState {
    let state = recent_state(server, usize::MAX, Payload::to_string);
    ServerState { disk: Disk { log: server.disk.log.to_string(), ..state.disk }, ..state }
}

/// Returns the state of a running server with a shortened log: the newest `entries_max` entries, plus the first
/// uncommitted one, which may still be truncated. Of the log on disk, only the last entry is included. `value`
/// describes the content of an entry.
pub fn recent_state(server: &Server, entries_max: usize, value: impl Fn(&Payload) -> String) -> ServerState {
    let raft = &server.raft;
    let name = |id: NodeId| id.to_string();
    let votes = match raft.role() {
        core::Role::PreCandidate { votes } | core::Role::Candidate { votes } => {
            votes.iter().copied().map(name).collect()
        }
        _ => Vec::new(),
    };
    let peers = raft.peers();
    let progress = peers.filter_map(|peer| Some((name(peer), raft.progress(peer)?.to_string())));
    let entries = raft.log().entries();
    let shown = &entries[entries.len().saturating_sub(entries_max)..];
    let is_older = |entry: &&Entry| shown.first().is_some_and(|first| entry.id.index < first.id.index);
    // After a restart, a server does not know which entries are committed.
    let knows_commit = raft.commit() > raft.log().base().index;
    let uncommitted = raft.log().after(raft.commit(), usize::from(knows_commit)).iter().filter(is_older);
    ServerState {
        role: role(raft.role()),
        term: raft.term().0,
        vote: raft.voted_for().map(name),
        leader: raft.leader().map(name),
        votes,
        progress: progress.collect(),
        log: uncommitted.chain(shown).map(|entry| log_entry(server, entry, &value)).collect(),
        commit: raft.commit().0,
        applied: server.applied.0,
        executed: executed(server),
        disk: Disk {
            term: server.disk.term.0,
            vote: server.disk.voted_for.map(name),
            log: match server.disk.log.entries() {
                [_, .., last] => format!("[… {last}]"),
                _ => server.disk.log.to_string(),
            },
        },
        unsynced: server.unsynced().map(ToString::to_string).collect(),
        broken: server.violation.as_ref().map(|broken| format!("{}: {}", broken.property, broken.why)),
        snapshot: raft.snapshot().map(|snapshot| snapshot.last.index.0),
        members: Some(raft.membership().to_string()),
        status: Status::Running,
        disk_stalled: false,
        fields: Vec::new(),
    }
}

fn role(role: &core::Role) -> Role {
    match role {
        core::Role::Follower { .. } => Role::Follower,
        core::Role::PreCandidate { .. } => Role::PreCandidate,
        core::Role::Candidate { .. } => Role::Candidate,
        core::Role::Leader { .. } => Role::Leader,
    }
}

fn log_entry(server: &Server, entry: &Entry, value: impl Fn(&Payload) -> String) -> LogEntry {
    LogEntry {
        index: entry.id.index.0,
        term: entry.id.term.0,
        value: value(&entry.payload),
        durable: server.observed().has_durable(entry),
    }
}

fn executed(server: &Server) -> Vec<String> {
    let executed = server.machine.iter().flat_map(|machine| &machine.executed);
    executed.map(|(command, at)| format!("{command} at {at}")).collect()
}
