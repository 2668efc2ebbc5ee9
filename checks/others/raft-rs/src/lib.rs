//! TiKV's Raft library, `raft` 0.7.0, as servers that can be explored.
//!
//! A server does what the library's documentation asks of an application. In particular, it applies an entry only after a
//! commitIndex that covers it is on disk.

mod storage;
mod view;

use std::collections::VecDeque;

use protobuf::Message as _;
use raft::prelude::*;
use raft::{ProgressState, StateRole};
use raftlab_node::Node;

use self::storage::{Log, Store};
pub use self::view::View;

/// The settings of a cluster.
#[derive(Clone, Default)]
pub struct Settings {
    /// Number of servers.
    pub servers: u64,
    /// Voters at the start.
    pub voters: Vec<u64>,
    /// Learners at the start.
    pub learners: Vec<u64>,
    /// Returns true for the inputs that the server leaves out, so that a check can focus on the others.
    pub omits: Option<fn(&Input) -> bool>,
    /// The library's own settings.
    pub config: Config,
    /// True if a write reaches the disk only with [`Input::Sync`].
    pub has_slow_disk: bool,
    /// True if a committed entry is applied only with [`Input::Apply`], and if the cache of entries is cold at first.
    pub has_slow_machine: bool,
    /// True if a leader takes its `Ready` only with [`Input::Sync`], so that several events share one.
    pub is_busy: bool,
    /// True if the server does more than the documentation asks, to avoid the defects that `README.md` lists. They would hide
    /// others.
    pub is_careful: bool,
}

/// An event at a server, other than a message or a crash. The engine knows [their names](raftlab_node::raft::Purpose).
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Input {
    Timeout,
    Heartbeat,
    Propose,
    Read,
    Change(Edit),
    Transfer(u64),
    Compact,
    Expire,
    Report(News),
    Sync,
    Apply,
}

/// A change of the configuration.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Edit {
    AddVoter(u64),
    AddLearner(u64),
    Remove(u64),
    /// Replaces the first server by the second, through a joint configuration that the library leaves by itself.
    Replace(u64, u64),
    /// Makes the first server a learner and the second a voter, in a joint configuration that lasts until [`Edit::Leave`].
    Swap(u64, u64),
    Leave,
}

/// A report about a follower.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum News {
    SnapshotSent(u64),
    SnapshotFailed(u64),
    Unreachable(u64),
    /// The follower itself asks for a snapshot.
    SnapshotWanted,
    /// The entries that it needs have been read from the disk.
    Fetched,
}

/// A client's read.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Read {
    Asked,
    /// The library has said that the state machine must reach this index.
    Awaits(u64),
    /// The state machine has answered at this index.
    Answered(u64),
}

/// The clients of one server, who outlive its crash.
#[derive(Debug, Default)]
struct Clients {
    /// Number of their commands, which are all different.
    commands: u8,
    reads: Vec<Read>,
}

/// A write that is not on disk yet.
struct Write {
    /// Number of its `Ready`.
    number: u64,
    /// The log after the write.
    log: Log,
    /// Messages that must wait for the write.
    messages: Vec<Message>,
}

/// A server that runs the library.
pub struct Server {
    raw: RawNode<Store>,
    settings: Settings,
    /// The log on disk, which survives a crash.
    disk: Log,
    unsynced: VecDeque<Write>,
    /// Committed entries that are not applied yet.
    unapplied: VecDeque<Entry>,
    clients: Clients,
    outbox: Vec<Message>,
}

impl Server {
    /// Starts the server with this id.
    pub fn start(id: u64, settings: &Settings) -> Server {
        let mut disk = Log::default();
        let members = (settings.voters.clone(), settings.learners.clone());
        disk.snapshot.set_conf_state(members.into());

        // The engine decides when timers fire. A range of one value keeps election timeouts from being random.
        let mut settings = settings.clone();
        settings.config.id = id;
        settings.config.heartbeat_tick = 1;
        settings.config.max_election_tick = settings.config.election_tick + 1;

        // By default, a message has one entry, and no search fills the window. Two servers differ, so that every run has all cases.
        match id {
            2 => settings.config.max_size_per_msg = raft::NO_LIMIT,
            3 => settings.config.max_inflight_msgs = 1,
            _ => {}
        }
        settings.config.batch_append = settings.is_busy && !settings.is_careful;
        Server::run(settings, disk, Clients::default())
    }

    /// Starts a process. Its state machine begins at the snapshot, and the library returns all later entries again.
    fn run(settings: Settings, disk: Log, clients: Clients) -> Server {
        let store = Store {
            log: disk.clone(),
            machine: disk.snapshot.clone(),
            is_slow: settings.has_slow_machine,
            fetches: Default::default(),
        };
        let config = Config {
            applied: disk.snapshot.index,
            ..settings.config.clone()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        Server {
            raw: RawNode::new(&config, store, &logger).expect("a valid configuration"),
            settings,
            disk,
            unsynced: VecDeque::new(),
            unapplied: VecDeque::new(),
            clients,
            outbox: Vec::new(),
        }
    }

    fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    /// A careful server does not campaign while it writes a snapshot, nor as a sole voter while it writes anything.
    fn may_campaign(&self) -> bool {
        let raft = &self.raw.raft;
        let store = self.raw.store();
        let is_risky = store.machine.index < store.log.snapshot.index
            || raft.prs().is_singleton() && !self.unsynced.is_empty();
        !(is_risky && self.settings.is_careful)
    }

    /// Returns the configuration that the library uses. It lists the ids in an order that depends on earlier changes.
    fn configuration(&self) -> ConfState {
        let mut state = self.raw.raft.prs().conf().to_conf_state();
        state.voters.sort_unstable();
        state.voters_outgoing.sort_unstable();
        state.learners.sort_unstable();
        state.learners_next.sort_unstable();
        state
    }

    /// Returns the inputs that only a leader has.
    fn inputs_of_leader(&self) -> Vec<Input> {
        let mut inputs = vec![Input::Heartbeat];
        inputs.extend(self.edits().into_iter().map(Input::Change));

        let followers = self.raw.raft.prs().iter();
        for (&id, progress) in followers.filter(|(id, _)| **id != self.raw.raft.id) {
            inputs.push(Input::Transfer(id));
            let news = match progress.state {
                ProgressState::Snapshot => vec![News::SnapshotSent(id), News::SnapshotFailed(id)],
                ProgressState::Replicate => vec![News::Unreachable(id)],
                ProgressState::Probe => Vec::new(),
            };
            inputs.extend(news.into_iter().map(Input::Report));
        }
        inputs
    }

    /// Returns the changes that make sense in the present configuration.
    fn edits(&self) -> Vec<Edit> {
        let members = self.configuration();
        if !members.voters_outgoing.is_empty() {
            return vec![Edit::Leave];
        }

        let mut edits = Vec::new();
        for id in 1..=self.settings.servers {
            if !members.voters.contains(&id) {
                let is_learner = members.learners.contains(&id);
                edits.push(Edit::AddVoter(id));
                edits.push(if is_learner {
                    Edit::Remove(id)
                } else {
                    Edit::AddLearner(id)
                });
                for &voter in &members.voters {
                    edits.extend([Edit::Replace(voter, id), Edit::Swap(voter, id)]);
                }
            } else if members.voters.len() > 1 {
                edits.extend([Edit::Remove(id), Edit::AddLearner(id)]);
            }
        }
        edits
    }

    /// Hands the next `Ready` to the disk, the state machine and the network.
    fn handle_ready(&mut self) {
        let mut ready = self.raw.ready();
        self.outbox.extend(ready.take_messages());
        for state in ready.take_read_states() {
            let read = &mut self.clients.reads[usize::from(state.request_ctx[1])];
            if *read == Read::Asked {
                *read = Read::Awaits(state.index);
            }
        }

        // A snapshot contains all that was still to be applied.
        if !ready.snapshot().is_empty() {
            self.unapplied.clear();
        }
        self.unapplied.extend(ready.take_committed_entries());

        // The library sees the write at once, but a crash loses it until it is synced.
        let writes = ready.must_sync() || ready.hs().is_some();
        self.raw.mut_store().log.write(&ready);
        let earlier = self.unsynced.back().map_or(&self.disk, |write| &write.log);
        let durable = if writes {
            &self.raw.store().log
        } else {
            earlier
        };
        self.unsynced.push_back(Write {
            number: ready.number(),
            log: durable.clone(),
            messages: ready.take_persisted_messages(),
        });
        self.raw.advance_append_async(ready);

        let has_nothing_to_await = !writes && self.unsynced.len() == 1;
        if has_nothing_to_await || !self.settings.has_slow_disk {
            self.sync();
        }

        // A careful leader waits for its disk until that has its term.
        let must_wait = self.settings.is_careful && self.is_leader();
        while must_wait && self.disk.state.term < self.raw.raft.term {
            self.sync();
        }
    }

    /// Moves the oldest write to the disk.
    fn sync(&mut self) {
        let write = self.unsynced.pop_front().expect("a write");
        self.disk = write.log;
        self.outbox.extend(write.messages);
        self.raw.on_persist_ready(write.number);

        if self.disk.snapshot.index > self.raw.store().machine.index {
            self.raw.mut_store().machine = self.disk.snapshot.clone();
            self.raw.advance_apply_to(self.disk.snapshot.index);
        }
    }

    fn can_apply(&self) -> bool {
        let next = self.unapplied.front();
        next.is_some_and(|entry| entry.index <= self.disk.state.commit)
    }

    /// Applies the next committed entry.
    fn apply(&mut self) {
        let entry = self.unapplied.pop_front().expect("an entry");
        if entry.get_entry_type() == EntryType::EntryConfChangeV2 {
            // The library refuses a change that does not fit its configuration, which is then skipped.
            let change = ConfChangeV2::parse_from_bytes(&entry.data).expect("a change");
            let _ = self.raw.apply_conf_change(&change);

            let configuration = self.configuration();
            self.raw.mut_store().machine.set_conf_state(configuration);
            let must_leave = !self.raw.raft.promotable() && self.settings.is_careful;
            if self.is_leader() && must_leave {
                let term = self.raw.raft.term;
                self.raw.raft.become_follower(term, raft::INVALID_ID);
            }
        }

        let machine = &mut self.raw.mut_store().machine;
        machine.index = entry.index;
        machine.term = entry.term;
        self.raw.advance_apply_to(entry.index);
    }
}

impl Node for Server {
    type Message = Message;
    type Input = Input;
    type View = View;

    /// The library refuses some messages, such as replies from servers that it does not know.
    fn deliver(&mut self, _from: u64, message: Message) {
        let campaigns = message.get_msg_type() == MessageType::MsgTimeoutNow;
        if !campaigns || self.may_campaign() {
            let _ = self.raw.step(message);
        }
    }

    fn inputs(&self) -> Vec<Input> {
        let raft = &self.raw.raft;
        let can_compact = self.raw.store().machine.index > self.disk.snapshot.index;
        // One follower that forwards commands is enough, and each multiplies the states.
        let forwards = raft.id == 3 && raft.leader_id > 0;
        let possible = [
            (Input::Propose, self.is_leader() || forwards),
            (Input::Read, raft.leader_id > 0),
            (
                Input::Report(News::SnapshotWanted),
                raft.leader_id > 0 && !self.is_leader() && !self.settings.is_careful,
            ),
            (
                Input::Timeout,
                !self.is_leader() && raft.promotable() && self.may_campaign(),
            ),
            (
                Input::Expire,
                raft.check_quorum || raft.lead_transferee.is_some(),
            ),
            (Input::Compact, can_compact && self.unsynced.is_empty()),
            (
                Input::Sync,
                !self.unsynced.is_empty() || self.raw.has_ready(),
            ),
            (Input::Apply, self.can_apply()),
            (
                Input::Report(News::Fetched),
                !self.raw.store().fetches.borrow().is_empty(),
            ),
        ];

        let mut inputs = Vec::new();
        for (input, is_possible) in possible {
            inputs.extend(is_possible.then_some(input));
        }
        if self.is_leader() {
            inputs.extend(self.inputs_of_leader());
        }
        if let Some(omits) = self.settings.omits {
            inputs.retain(|input| !omits(input));
        }
        inputs
    }

    /// The library may refuse an input, which then has no effect.
    fn input(&mut self, input: &Input) {
        let raw = &mut self.raw;
        match *input {
            Input::Timeout => _ = raw.campaign(),
            Input::Heartbeat => raw.ping(),
            Input::Propose => {
                let command = format!("x{}.{}", raw.raft.id, self.clients.commands);
                let is_accepted = raw.propose(Vec::new(), command.into()).is_ok();
                self.clients.commands += u8::from(is_accepted);
            }
            Input::Read => {
                // No two reads have the same context.
                raw.read_index(vec![raw.raft.id as u8, self.clients.reads.len() as u8]);
                self.clients.reads.push(Read::Asked);
            }
            Input::Change(edit) => {
                _ = raw.propose_conf_change(format!("{edit:?}").into(), edit.change())
            }
            Input::Transfer(id) => raw.transfer_leader(id),
            Input::Compact => {
                let store = raw.mut_store();
                store.log.compact(&store.machine);
                self.disk.compact(&store.machine);
            }
            Input::Expire => {
                raw.raft.election_elapsed = self.settings.config.election_tick;
                if raw.raft.state == StateRole::Leader {
                    raw.tick();
                }
            }
            Input::Report(News::SnapshotSent(id)) => {
                raw.report_snapshot(id, SnapshotStatus::Finish)
            }
            Input::Report(News::SnapshotFailed(id)) => {
                raw.report_snapshot(id, SnapshotStatus::Failure)
            }
            Input::Report(News::Unreachable(id)) => raw.report_unreachable(id),
            Input::Report(News::SnapshotWanted) => _ = raw.request_snapshot(),
            Input::Report(News::Fetched) => {
                raw.mut_store().is_slow = false;
                for context in raw.store().fetches.take() {
                    raw.on_entries_fetched(context);
                }
            }
            Input::Sync if raw.has_ready() => self.handle_ready(),
            Input::Sync => self.sync(),
            Input::Apply => self.apply(),
        }
    }

    /// Handles every `Ready` unless the leader is busy, and applies committed entries unless the state machine is slow.
    fn take_messages(&mut self) -> Vec<(u64, Message)> {
        loop {
            let is_in_office = self.is_leader() && self.disk.state.term == self.raw.raft.term;
            if self.raw.has_ready() && !(is_in_office && self.settings.is_busy) {
                self.handle_ready();
            } else if self.can_apply() && !self.settings.has_slow_machine {
                self.apply();
            } else {
                break;
            }
        }

        let applied = self.raw.store().machine.index;
        for read in &mut self.clients.reads {
            if matches!(*read, Read::Awaits(index) if index <= applied) {
                *read = Read::Answered(applied);
            }
        }
        let messages = self.outbox.drain(..);
        messages.map(|message| (message.to, message)).collect()
    }

    fn restart(self) -> Server {
        Server::run(self.settings, self.disk, self.clients)
    }

    fn view(&self) -> View {
        View::of(self)
    }

    fn show(message: &Message) -> String {
        view::message_text(message)
    }
}

impl Edit {
    fn change(self) -> ConfChangeV2 {
        use ConfChangeTransition::{Auto, Explicit};
        use ConfChangeType::{AddLearnerNode, AddNode, RemoveNode};
        let (steps, transition) = match self {
            Edit::AddVoter(id) => (vec![(AddNode, id)], Auto),
            Edit::AddLearner(id) => (vec![(AddLearnerNode, id)], Auto),
            Edit::Remove(id) => (vec![(RemoveNode, id)], Auto),
            Edit::Replace(old, new) => (vec![(RemoveNode, old), (AddNode, new)], Auto),
            Edit::Swap(old, new) => (vec![(AddLearnerNode, old), (AddNode, new)], Explicit),
            Edit::Leave => (Vec::new(), Auto),
        };

        let single = |(change_type, node_id)| ConfChangeSingle {
            change_type,
            node_id,
            ..ConfChangeSingle::default()
        };
        ConfChangeV2 {
            transition,
            changes: steps.into_iter().map(single).collect(),
            ..ConfChangeV2::default()
        }
    }
}
