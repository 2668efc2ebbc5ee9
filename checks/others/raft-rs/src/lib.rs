//! TiKV's Raft library, `raft` 0.7.0, as servers that can be explored.
//!
//! This file needs nothing but the library. `engine.rs` implements the traits of `raftlab-engine`.

#[cfg(feature = "engine")]
mod engine;

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use protobuf::Message as _;
use raft::StateRole;
use raft::prelude::*;
use raft::storage::{MemStorage, MemStorageCore};

/// An event at a server, other than a message or a crash.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Input {
    /// The election timer fires.
    Campaign,
    /// The leader sends heartbeats.
    Heartbeat,
    /// A client sends a command to the leader.
    Propose,
    /// An operator adds this server to the cluster, or removes it.
    Change(u64),
    /// The server compacts its log.
    Compact,
    /// The leader's lease ends. It steps down unless it has heard from a majority, and followers may elect another.
    LeaseEnds,
    /// The oldest write reaches the disk.
    Sync,
}

/// The part of a server's state that can influence its future.
#[derive(Clone, Debug, PartialEq)]
pub struct View {
    pub role: StateRole,
    pub leader: u64,
    /// Term, vote and commitIndex.
    pub state: HardState,
    pub votes: BTreeMap<u64, bool>,
    /// Index and term of the last entry before the log.
    pub snapshot: (u64, u64),
    pub log: Vec<Entry>,
    /// All members, and the leader's progress for each: matchIndex, nextIndex, and the state of replication.
    pub peers: BTreeMap<u64, Option<(u64, u64, String)>>,
    pub lease_ended: bool,
    /// Writes that are not on disk yet. Always empty if writes take no time.
    pub unsynced: Vec<String>,
    /// The server as it would be after a crash, if writes take time.
    pub after_crash: Option<Box<View>>,
}

/// A change of the storage.
type Write = Rc<dyn Fn(&mut MemStorageCore)>;

/// The write of one `Ready`, while it is not on disk.
struct PendingWrite {
    /// Number of the `Ready`.
    number: u64,
    write: Write,
    /// Messages that must wait for the write.
    messages: Vec<Message>,
    /// Description of the write and the messages, for [`View`].
    text: String,
}

/// A server that runs the library.
pub struct Server {
    raw: RawNode<MemStorage>,
    config: Config,
    /// True if writes take time, until [`Input::Sync`].
    is_slow: bool,
    /// Writes that survive a crash. The library reads a storage in memory, which has all of them.
    disk: Vec<Write>,
    /// Writes that a crash would lose, oldest first.
    unsynced: VecDeque<PendingWrite>,
    outbox: Vec<Message>,
}

impl PendingWrite {
    /// Takes from `ready` what must be written, and the messages that must wait for that.
    fn of(ready: &mut Ready) -> PendingWrite {
        let state = ready.hs().cloned();
        let messages = ready.take_persisted_messages();
        let snapshot = ready.snapshot().clone();
        let entries = ready.take_entries();
        let text = format!("{state:?} {snapshot:?} {entries:?} {messages:?}");

        let write: Write = Rc::new(move |core| {
            if !snapshot.is_empty() {
                core.apply_snapshot(snapshot.clone())
                    .expect("a newer snapshot");
            }
            core.append(&entries).expect("the next entries");
            if let Some(state) = &state {
                core.set_hardstate(state.clone());
            }
        });
        PendingWrite {
            number: ready.number(),
            write,
            messages,
            text,
        }
    }
}

impl Server {
    /// Starts server `id` in a cluster of these voters.
    pub fn start(id: u64, voters: &'static [u64], config: &Config, is_slow: bool) -> Server {
        let first: Write =
            Rc::new(|core| core.set_conf_state((voters.to_vec(), Vec::new()).into()));
        // The engine decides when timers fire. A range of one value keeps election timeouts from being random.
        let config = Config {
            id,
            max_election_tick: config.election_tick + 1,
            ..config.clone()
        };
        Server::run(config, vec![first], is_slow)
    }

    /// Starts a process from the writes on its disk.
    fn run(config: Config, disk: Vec<Write>, is_slow: bool) -> Server {
        let storage = MemStorage::new();
        for write in &disk {
            write(&mut storage.wl());
        }
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raw = RawNode::new(&config, storage, &logger).expect("a valid configuration");
        Server {
            raw,
            config,
            is_slow,
            disk,
            unsynced: VecDeque::new(),
            outbox: Vec::new(),
        }
    }

    /// Crashes and restarts.
    pub fn restart(self) -> Server {
        Server::run(self.config, self.disk, self.is_slow)
    }

    /// Handles a message. The library refuses those from servers that it does not know.
    pub fn deliver(&mut self, _from: u64, message: Message) {
        self.raw.step(message).unwrap_or_default();
    }

    /// Returns all inputs. Those that are impossible now have no effect.
    pub fn inputs(&self) -> Vec<Input> {
        use Input::{Campaign, Change, Compact, Heartbeat, LeaseEnds, Propose, Sync};
        (1..=3)
            .map(Change)
            .chain([Campaign, Heartbeat, Propose, Compact, LeaseEnds, Sync])
            .collect()
    }

    /// Handles an input. The library may refuse it.
    pub fn input(&mut self, input: &Input) {
        let is_leader = self.raw.raft.state == StateRole::Leader;

        match *input {
            Input::Campaign if self.raw.raft.promotable() => {
                self.raw.campaign().unwrap_or_default()
            }
            Input::Heartbeat => self.raw.ping(),
            Input::Propose if is_leader => self
                .raw
                .propose(b"x".to_vec(), Vec::new())
                .unwrap_or_default(),
            Input::Change(id) if is_leader => self.change(id),
            Input::LeaseEnds if is_leader => {
                let check_quorum = Message {
                    msg_type: MessageType::MsgCheckQuorum,
                    ..Message::default()
                };
                self.raw.raft.step(check_quorum).unwrap_or_default();
            }
            Input::LeaseEnds => self.raw.raft.election_elapsed = self.config.election_tick,
            // commitIndex must be on disk before the log is compacted.
            Input::Compact if self.unsynced.is_empty() => {
                let applied = self.raw.raft.raft_log.applied;
                self.save(move |log| log.compact(applied).unwrap());
            }
            Input::Sync => self.sync(),
            // These inputs are impossible now.
            Input::Campaign | Input::Propose | Input::Change(_) | Input::Compact => {}
        }
    }

    /// Proposes to remove a server if it is a member, and to add it otherwise.
    fn change(&mut self, node_id: u64) {
        let is_member = self.raw.raft.prs().get(node_id).is_some();
        let change_type = if is_member {
            ConfChangeType::RemoveNode
        } else {
            ConfChangeType::AddNode
        };
        let change = ConfChange {
            change_type,
            node_id,
            ..ConfChange::default()
        };
        self.raw
            .propose_conf_change(format!("{change:?}").into(), change)
            .unwrap_or_default();
    }

    /// Does what the library asks for, in the order that its documentation prescribes. Returns the messages that the
    /// server has sent since the last call.
    pub fn take_messages(&mut self) -> Vec<(u64, Message)> {
        while self.raw.has_ready() {
            let mut ready = self.raw.ready();
            self.outbox.extend(ready.take_messages());
            for entry in &ready.take_committed_entries() {
                self.apply(entry);
            }

            // The library sees the write at once, but a crash loses it until it is synced.
            let pending = PendingWrite::of(&mut ready);
            (pending.write)(&mut self.raw.store().wl());
            self.unsynced.push_back(pending);
            self.raw.advance_append_async(ready);
            if !self.is_slow {
                self.sync();
            }
        }

        std::mem::take(&mut self.outbox)
            .into_iter()
            .map(|message| (message.to, message))
            .collect()
    }

    /// Moves the oldest write to the disk.
    fn sync(&mut self) {
        let Some(pending) = self.unsynced.pop_front() else {
            return;
        };
        self.disk.push(pending.write);
        self.outbox.extend(pending.messages);
        self.raw.on_persist_ready(pending.number);
        // The entries that a snapshot replaces are never applied one by one. Count them as applied once it is on disk.
        let log = &self.raw.raft.raft_log;
        let applied = log.applied.max((log.first_index() - 1).min(log.persisted));
        self.raw.advance_apply_to(applied);
    }

    /// Writes to the storage and to the disk at once.
    fn save(&mut self, write: impl Fn(&mut MemStorageCore) + 'static) {
        write(&mut self.raw.store().wl());
        self.disk.push(Rc::new(write));
    }

    /// Applies an entry. After a crash, the library returns all committed entries again.
    fn apply(&mut self, entry: &Entry) {
        if entry.get_entry_type() == EntryType::EntryConfChange {
            let change = ConfChange::parse_from_bytes(&entry.data).expect("a change");
            // The library refuses to remove the last voter. Such a change is skipped.
            if let Ok(mut state) = self.raw.apply_conf_change(&change) {
                // The library returns the voters in an order that depends on earlier changes.
                state.voters.sort_unstable();
                self.save(move |core| core.set_conf_state(state.clone()));
            }
        }
        self.raw.advance_apply_to(entry.index);
    }

    /// Returns the part of the state that can influence the future.
    pub fn view(&self) -> View {
        let raft = &self.raw.raft;
        let snapshot = raft.raft_log.first_index() - 1;
        let after_crash = || {
            // The restarted copy gets a fast disk. Otherwise its view would need a view after a crash too, without end.
            let is_slow = false;
            Server::run(self.config.clone(), self.disk.clone(), is_slow).view()
        };

        let mut peers = BTreeMap::new();
        for (id, peer) in raft.prs().iter() {
            let replication = (
                peer.state,
                peer.paused,
                peer.recent_active,
                peer.pending_snapshot,
            );
            let is_leader = raft.state == StateRole::Leader;
            let progress =
                is_leader.then(|| (peer.matched, peer.next_idx, format!("{replication:?}")));
            peers.insert(*id, progress);
        }
        View {
            role: raft.state,
            leader: raft.leader_id,
            state: raft.hard_state(),
            votes: raft.prs().votes().clone().into_iter().collect(),
            snapshot: (snapshot, raft.raft_log.term(snapshot).unwrap_or(0)),
            log: raft.raft_log.all_entries(),
            peers,
            lease_ended: raft.leader_id > 0 && raft.election_elapsed > 0,
            unsynced: self
                .unsynced
                .iter()
                .map(|pending| pending.text.clone())
                .collect(),
            after_crash: self.is_slow.then(|| Box::new(after_crash())),
        }
    }
}
