//! The traits of `raftlab-engine` for [`Server`].

use std::collections::BTreeMap;

use raft::StateRole;
use raft::eraftpb::{Message, MessageType::*};
use raftlab_engine::raft::{Entry, Progress, Raft, RaftState, Role};
use raftlab_engine::{Node, own_methods};

use crate::{Input, Server, View};

impl Node for Server {
    type Message = Message;
    type Input = Input;
    type View = View;

    own_methods!(deliver, input, inputs, take_messages, view, restart);

    fn show(message: &Message) -> String {
        // Fields with default values are not printed. The engine shows the sender and the receiver itself.
        let kind = message.get_msg_type();
        let rest = Message {
            msg_type: Default::default(),
            from: 0,
            to: 0,
            ..message.clone()
        };
        format!("{kind:?} {{ {rest:?} }}")
    }

    /// Returns whether the message is a reply that comes too late. Terms only grow, and a server is candidate and
    /// leader at most once in a term.
    fn is_dead(view: &View, _from: u64, message: &Message) -> bool {
        let reader = match message.get_msg_type() {
            MsgRequestVoteResponse => StateRole::Candidate,
            MsgAppendResponse | MsgHeartbeatResponse => StateRole::Leader,
            _ => return false,
        };

        // A crash can lose a term that is not on disk.
        let lowest_term = view.after_crash.as_deref().unwrap_or(view).state.term;
        let is_awaited = message.term == view.state.term && view.role == reader;
        message.term <= lowest_term && !is_awaited
    }
}

impl Raft for Server {
    fn raft(view: &View) -> RaftState {
        // The library uses the id 0 for no server.
        let known = |id: u64| (id > 0).then_some(id);
        let log = view
            .log
            .iter()
            .map(|entry| Entry::new(entry.term, String::from_utf8_lossy(&entry.context)));

        let mut progress = BTreeMap::new();
        for (id, peer) in &view.peers {
            if let Some((matched, next, _)) = peer {
                progress.insert(*id, Progress::new(*matched, *next));
            }
        }

        RaftState {
            role: Role::named(&format!("{:?}", view.role)),
            term: view.state.term,
            vote: known(view.state.vote),
            leader: known(view.leader),
            snapshot: view.snapshot.0,
            log: log.collect(),
            commit: view.state.commit,
            progress,
        }
    }
}
