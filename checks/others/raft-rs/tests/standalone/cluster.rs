//! Servers with the library's `MemStorage`, and a network that delivers what a test tells it to.

use std::collections::BTreeMap;

use protobuf::Message as _;
use raft::StateRole;
use raft::prelude::*;
use raft::storage::MemStorage;

pub struct Cluster {
    members: ConfState,
    servers: BTreeMap<u64, Server>,
    in_flight: Vec<Message>,
    /// Every message that was ever sent.
    sent: Vec<Message>,
}

struct Server {
    node: RawNode<MemStorage>,
    /// True if the disk finishes no more writes.
    is_stalled: bool,
    applied: Vec<String>,
    /// The commands that each answered read has seen.
    answers: Vec<Vec<String>>,
}

impl Cluster {
    pub fn new(voters: &[u64], learners: &[u64]) -> Cluster {
        let mut cluster = Cluster {
            members: (voters.to_vec(), learners.to_vec()).into(),
            servers: BTreeMap::new(),
            in_flight: Vec::new(),
            sent: Vec::new(),
        };
        for &id in voters.iter().chain(learners) {
            cluster.restart(id);
        }
        cluster
    }

    /// Starts a server with an empty disk. That is a restart if its disk has stalled from the beginning.
    pub fn restart(&mut self, id: u64) {
        let storage = MemStorage::new_with_conf_state(self.members.clone());
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let server = Server {
            node: RawNode::new(&Config::new(id), storage, &logger).unwrap(),
            is_stalled: false,
            applied: Vec::new(),
            answers: Vec::new(),
        };
        self.servers.insert(id, server);
    }

    pub fn stall_disk(&mut self, id: u64) {
        self.servers.get_mut(&id).unwrap().is_stalled = true;
    }

    /// Calls the library at a server, and then handles its `Ready`s.
    pub fn input<T>(&mut self, id: u64, call: impl FnOnce(&mut RawNode<MemStorage>) -> T) {
        let server = self.servers.get_mut(&id).unwrap();
        call(&mut server.node);
        while server.node.has_ready() {
            let messages = server.handle_ready();
            self.sent.extend_from_slice(&messages);
            self.in_flight.extend(messages);
        }
    }

    pub fn elect(&mut self, id: u64, connected: &[u64]) {
        self.input(id, |node| node.campaign());
        self.deliver_among(connected);
        assert_eq!(self.role(id), StateRole::Leader);
    }

    /// Proposes a command, and delivers all messages between these servers.
    pub fn write(&mut self, leader: u64, command: &str, connected: &[u64]) {
        self.input(leader, |node| node.propose(vec![], command.into()));
        self.deliver_among(connected);
    }

    /// Advances the clocks of these servers, and delivers all messages between them.
    pub fn tick(&mut self, connected: &[u64]) {
        for &id in connected {
            self.input(id, RawNode::tick);
        }
        self.deliver_among(connected);
    }

    pub fn change(&mut self, leader: u64, change_type: ConfChangeType, node_id: u64) {
        let change = ConfChange {
            change_type,
            node_id,
            ..ConfChange::default()
        };
        self.input(leader, |node| node.propose_conf_change(vec![], change));
    }

    /// Delivers all messages between these servers in order, until there are no more. All others are lost.
    pub fn deliver_among(&mut self, connected: &[u64]) {
        while !self.in_flight.is_empty() {
            let message = self.in_flight.remove(0);
            if connected.contains(&message.from) && connected.contains(&message.to) {
                self.input(message.to, |node| node.step(message));
            }
        }
    }

    /// Delivers the oldest message of this type to this server.
    pub fn deliver(&mut self, kind: MessageType, to: u64) {
        let message = self.take(kind, to);
        self.input(to, |node| node.step(message));
    }

    /// Takes the oldest message of this type to this server out of the network.
    pub fn take(&mut self, kind: MessageType, to: u64) -> Message {
        let is_wanted = |message: &Message| message.msg_type == kind && message.to == to;
        let position = self.in_flight.iter().position(is_wanted).unwrap();
        self.in_flight.remove(position)
    }

    pub fn take_all(&mut self) -> Vec<Message> {
        std::mem::take(&mut self.in_flight)
    }

    pub fn lose_all(&mut self) {
        self.in_flight.clear();
    }

    /// Returns the last message of this type that this server has sent.
    pub fn copy_of(&self, kind: MessageType, from: u64) -> Message {
        let is_wanted = |message: &&Message| message.msg_type == kind && message.from == from;
        self.sent.iter().rfind(is_wanted).unwrap().clone()
    }

    pub fn role(&self, id: u64) -> StateRole {
        self.servers[&id].node.raft.state
    }

    pub fn applied(&self, id: u64) -> &[String] {
        &self.servers[&id].applied
    }

    pub fn answers(&self, id: u64) -> &[Vec<String>] {
        &self.servers[&id].answers
    }
}

impl Server {
    /// Handles a `Ready` as the library's documentation describes for asynchronous writes. Returns the messages to send.
    fn handle_ready(&mut self) -> Vec<Message> {
        let mut ready = self.node.ready();
        let mut messages = ready.take_messages();
        for read in ready.take_read_states() {
            assert!(read.index <= self.node.raft.raft_log.applied);
            self.answers.push(self.applied.clone());
        }

        let store = self.node.store().clone();
        if !ready.snapshot().is_empty() {
            store.wl().apply_snapshot(ready.snapshot().clone()).unwrap();
        }
        store.wl().append(ready.entries()).unwrap();
        if let Some(state) = ready.hs() {
            store.wl().set_hardstate(state.clone());
        }

        let committed = ready.take_committed_entries();
        let persisted_messages = ready.take_persisted_messages();
        let number = ready.number();
        self.node.advance_append_async(ready);
        if !self.is_stalled {
            self.node.on_persist_ready(number);
            messages.extend(persisted_messages);
        }

        for entry in committed {
            if entry.entry_type == EntryType::EntryConfChange {
                let change = ConfChange::parse_from_bytes(&entry.data).unwrap();
                self.node.apply_conf_change(&change).unwrap();
            } else if !entry.data.is_empty() {
                self.applied.push(entry.data.escape_ascii().to_string());
            }
            self.node.advance_apply_to(entry.index);
        }
        messages
    }
}
