//! The traits of `raftlab-explorer` for [`Server`].

use raft::StateRole;
use raft::eraftpb::{Message, MessageType::*};
use raftlab_explorer::raft::{Entry, Progress, Raft, RaftState, Role};
use raftlab_explorer::{Node, own_methods};

use crate::{Input, Server, View};

impl Node for Server {
    type Message = Message;
    type Input = Input;
    type View = View;

    own_methods!(deliver, input, inputs, take_messages, view, restart);

    fn show(message: &Message) -> String {
        let (kind, mut rest) = (message.get_msg_type(), message.clone());
        (rest.msg_type, rest.from, rest.to) = Default::default();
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
        message.term <= lowest_term && (message.term, reader) != (view.state.term, view.role)
    }
}

impl Raft for Server {
    fn raft(view: &View) -> RaftState {
        let known = |id: u64| (id > 0).then_some(id);
        let log = view
            .log
            .iter()
            .map(|of| Entry::new(of.term, String::from_utf8_lossy(&of.context)));
        let progress = |(id, peer): (&u64, &Option<(u64, u64, String)>)| {
            peer.as_ref()
                .map(|(matched, next, _)| (*id, Progress::new(*matched, *next)))
        };
        RaftState {
            role: Role::named(&format!("{:?}", view.role)),
            term: view.state.term,
            vote: known(view.state.vote),
            leader: known(view.leader),
            snapshot: view.snapshot.0,
            log: log.collect(),
            commit: view.state.commit,
            progress: view.peers.iter().filter_map(progress).collect(),
        }
    }
}
