//! The adapter that the tutorial shows.

use super::library::{Body, Config, Disk, Message, Peer};

use raftlab_node::Node;
use raftlab_node::raft::{Check, Entry, Progress, Raft, RaftState, Role};

pub struct Server {
    pub peer: Peer,
    /// The index at which each read was answered. Clients outlive a restart.
    reads: Vec<Option<u64>>,
}

pub fn start(id: u64, ids: &[u64]) -> Server {
    let config = Config {
        id,
        voters: ids.to_vec(),
        // The servers differ, so that one check sees both small and large batches.
        batch: if id == 1 { 2 } else { 1 },
    };
    Server {
        peer: Peer::new(config, Disk::default()),
        reads: Vec::new(),
    }
}

impl Node for Server {
    type Message = Message;
    type Input = &'static str;
    type View = (RaftState, String);

    fn deliver(&mut self, from: u64, message: Message) {
        self.peer.step(from, message);
    }

    fn inputs(&self) -> Vec<&'static str> {
        if self.peer.is_leader() {
            vec!["heartbeat", "propose", "read"]
        } else {
            vec!["timeout"]
        }
    }

    fn input(&mut self, input: &&'static str) {
        let peer = &mut self.peer;
        match *input {
            "propose" => peer.propose(format!("x{}", peer.disk.log.len())),
            "read" => {
                peer.read(self.reads.len());
                self.reads.push(None);
            }
            // A timeout or a heartbeat: time passes until the timer fires.
            _ => {
                for _ in 0..1000 {
                    peer.tick();
                    if !peer.outbox.is_empty() {
                        break;
                    }
                }
            }
        }
    }

    /// Runs after every event. This is the place to write, to apply, and to answer.
    fn take_messages(&mut self) -> Vec<(u64, Message)> {
        for read in self.peer.ready_reads.drain(..) {
            self.reads[read] = Some(self.peer.commit as u64);
        }
        std::mem::take(&mut self.peer.outbox)
    }

    fn restart(self) -> Server {
        Server {
            peer: Peer::new(self.peer.config, self.peer.disk),
            reads: self.reads,
        }
    }

    fn view(&self) -> (RaftState, String) {
        let peer = &self.peer;
        let log = peer.disk.log.iter();
        let mut raft = RaftState {
            role: Role::named(&format!("{:?}", peer.state)),
            term: peer.disk.term,
            vote: peer.disk.vote,
            log: log.map(|(term, text)| Entry::new(*term, text)).collect(),
            commit: peer.commit as u64,
            reads: self.reads.clone(),
            ..RaftState::default()
        };
        for (&id, &matched) in &peer.matched {
            let progress = Progress::new(matched as u64, matched as u64 + 1);
            raft.progress.insert(id, progress);
        }

        // Everything else that matters later, but not the timer.
        (raft, format!("{:?} {:?}", peer.votes, peer.confirmations))
    }

    /// The text must begin with the type of the message, and have all its fields.
    fn show(message: &Message) -> String {
        format!("{:?} term={}", message.body, message.term)
    }
}

impl Raft for Server {
    fn raft(view: &(RaftState, String)) -> RaftState {
        view.0.clone()
    }

    fn term(message: &Message) -> Option<u64> {
        match message.body {
            Body::PreVote { .. } | Body::PreVoted => None,
            _ => Some(message.term),
        }
    }
}

#[test]
#[ignore = "takes two minutes"]
fn raft_is_safe() {
    Check::default().verify(start);
}
