//! The real bug of the tutorial: `cargo run` explores `noraft` 0.4.0, and `cargo run --features fixed` 0.7.1.

#[cfg(feature = "fixed")]
use fixed as noraft;
use noraft::{Action, Message, NodeId};
use raftlab_node::raft::{Check, Entry, Raft, RaftState, Role};
use raftlab_node::{Node, Verdict};

struct Server(noraft::Node);

fn start(id: u64, ids: &[u64]) -> Server {
    let mut node = noraft::Node::start(NodeId::new(id));
    if id == 1 {
        let voters: Vec<_> = ids.iter().copied().map(NodeId::new).collect();
        node.create_cluster(&voters);
    }
    Server(node)
}

impl Node for Server {
    type Message = Message;
    type Input = &'static str;
    type View = (RaftState, String);

    #[allow(
        unused_must_use,
        reason = "0.7.1 returns an error if it refuses a message"
    )]
    fn deliver(&mut self, _from: u64, message: Message) {
        self.0.handle_message(&message);
    }

    fn inputs(&self) -> Vec<&'static str> {
        if self.0.role().is_leader() {
            vec!["propose", "heartbeat"]
        } else {
            vec!["timeout"]
        }
    }

    fn input(&mut self, input: &&'static str) {
        match *input {
            "propose" => _ = self.0.propose_command(),
            _ => self.0.handle_election_timeout(),
        }
    }

    fn take_messages(&mut self) -> Vec<(u64, Message)> {
        let peers: Vec<_> = self.0.peers().collect();
        let messages = |action| match action {
            Action::SendMessage(to, message) => vec![(to.get(), message)],
            Action::BroadcastMessage(message) => {
                peers.iter().map(|to| (to.get(), message.clone())).collect()
            }
            _ => vec![],
        };
        self.0.actions_mut().flat_map(messages).collect()
    }

    fn view(&self) -> (RaftState, String) {
        let entries = self.0.log().entries().iter_with_positions();
        let raft = RaftState {
            role: Role::named(&format!("{:?}", self.0.role())),
            term: self.0.current_term().get(),
            vote: self.0.voted_for().map(NodeId::get),
            log: entries
                .map(|(at, entry)| Entry::new(at.term.get(), format!("{entry:?}")))
                .collect(),
            commit: self.0.commit_index().get(),
            ..RaftState::default()
        };
        // Only the `Debug` text has the private fields. The counters at its end do not matter.
        let text = format!("{:?}", self.0);
        (raft, text.split("metrics").take(1).collect())
    }
}

impl Raft for Server {
    fn raft(view: &(RaftState, String)) -> RaftState {
        view.0.clone()
    }

    fn term(message: &Message) -> Option<u64> {
        Some(message.term().get())
    }
}

fn main() -> Verdict {
    Check::default().run(start, "target/explorations")
}
