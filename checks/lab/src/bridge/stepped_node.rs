//! A real node, with its log and disk, that takes a step only when a trace says so.
//!
//! It also shows itself as a server of the model, so that the model's properties can judge it: its core, what its disk
//! would contain after a crash now, and the ghost variables.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftlab_core::{Config, Durable, Index, Message, NodeId, Raft, ReadAt, ReadId, Span, Time, Timer, Write};
use raftlab_model::{Bounds, Disk, HostBug, Server, ServerActor, StepOutput, Weakening};
use raftlab_node::disk::MemoryDisk;
use raftlab_node::node::{Output, Reply, RequestId, Settings};
use raftlab_node::replica::DiskIo;
use raftlab_node::timers::Timing;
use raftlab_node::wal::{Identity, Wal};
use raftlab_sim::Host;

use super::host_bugs;
use super::translation::Translation;

/// Size of a log segment. It is small, because the disk is copied after every event.
const SEGMENT_BYTES: u64 = 4096;

/// Identifier of the cluster.
const CLUSTER: u128 = 1;

/// The reason why an event cannot happen to a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Impossible(pub String);

/// A real node, stepped by the events of a trace.
#[derive(Debug)]
pub struct SteppedNode {
    pub id: NodeId,
    /// The node as a server of the model.
    pub view: Server,
    /// Deliberate bug in the program around the Raft core, if any.
    pub(super) bug: Option<HostBug>,
    bounds: Bounds,
    config: Config,
    model_config: Arc<Config>,
    /// Running process, or `None` after a disk error has stopped it.
    pub(super) host: Option<Host>,
    /// Writes that the disk has confirmed but not made durable.
    pub(super) unsynced: Vec<Write>,
    /// Message that a host bug keeps for later: a vote request between check and reply, or entries that are still being
    /// written.
    pub(super) postponed: Option<(NodeId, Message)>,
    /// True once the trace has paused the server; never reset. The trace has no clock ticks for such a server, so the
    /// replay advances its clock.
    pub(super) was_paused: bool,
    /// Reads in progress, with the last index that the client had seen.
    reads: BTreeMap<RequestId, Index>,
    pub(super) request_id: u64,
}

/// The effects of one event.
#[derive(Debug, Default)]
pub struct Effects {
    /// Messages sent by the real node.
    pub sent: Vec<(NodeId, Message)>,
    /// Writes that reached the disk.
    pub written: Vec<Write>,
    /// Completed reads: the last index that the client had seen before, and the index that the response reflects.
    pub answered: Vec<(Index, Index)>,
    /// Replies to clients.
    pub replies: Vec<(RequestId, Reply)>,
    /// True if a crash interrupted a write.
    pub interrupted: bool,
    /// Reason why the process stopped, if it did.
    pub stopped: Option<String>,
}

impl SteppedNode {
    /// Starts server `id` of a world with these `bounds`, possibly with a weakening.
    ///
    /// # Errors
    ///
    /// Fails if the node does not start.
    pub fn new(
        id: NodeId,
        bounds: &Bounds,
        way: Option<Weakening>,
        translation: &Translation,
    ) -> Result<SteppedNode, Impossible> {
        let (without, bug) = match way {
            Some(Weakening::Rule(rule)) => (Some(rule), None),
            Some(Weakening::HostBug(bug)) => (None, Some(bug)),
            None => (None, None),
        };
        let model_config = bounds.config(id, without);
        let config = model_config.clone().with_max_chunk(translation.chunk_bytes());
        let mut node = SteppedNode {
            id,
            view: ServerActor::new(id, bounds, way, None).start(),
            bug,
            bounds: bounds.clone(),
            config: config.map_err(|error| Impossible(error.to_string()))?,
            model_config: model_config.into(),
            host: None,
            unsynced: Vec::new(),
            postponed: None,
            was_paused: false,
            reads: BTreeMap::new(),
            request_id: 0,
        };
        let mut effects = Effects::default();
        node.start(MemoryDisk::default(), &mut effects)?;
        node.update_view(translation);
        Ok(node)
    }

    /// Returns the time that the node sees: the model's clock, or an older reading if a host bug causes that.
    pub(super) fn now(&self) -> Time {
        let is_early = self.bug == Some(HostBug::NowSampledBeforeReceive);
        let clock = self.view.clock;
        Time(u64::from(if is_early { clock.sampled } else { clock.now }))
    }

    /// Returns the running process.
    ///
    /// # Errors
    ///
    /// Fails if the process has stopped.
    pub(super) fn running(&mut self) -> Result<&mut Host, Impossible> {
        let id = self.id;
        self.host.as_mut().ok_or_else(|| Impossible(format!("{id} has stopped")))
    }

    /// Returns the core. If the process has stopped, this is its last known state.
    pub(super) fn raft(&self) -> &Raft {
        self.host.as_ref().map_or(&self.view.raft, |host| host.node.replica().raft())
    }

    /// Starts a process on this disk.
    pub(super) fn start(&mut self, disk: MemoryDisk, effects: &mut Effects) -> Result<(), Impossible> {
        let identity = Identity { cluster: CLUSTER, server: self.id };
        // As in the model, the lease promise is the election timeout.
        let lease = self.config.lease().or(self.bounds.lease());
        let election = lease.map_or(Span(10), |lease| lease.promise);
        let timing = Timing::new(Span(1), election).map_err(|error| Impossible(error.to_string()))?;
        let settings = Settings { timing, seed: self.id.0, disk_io: DiskIo::Parallel, snapshot_entries: 0 };
        let (log, now) = ((identity, SEGMENT_BYTES), self.now());
        let started = Host::start(disk, log, 1, self.config.clone(), settings, now, || None);
        let (host, output) =
            started.map_err(|error| Impossible(format!("{} does not start: {error}", self.id)))?;
        self.host = Some(host);
        (self.unsynced, self.postponed, self.reads) = (Vec::new(), None, BTreeMap::new());
        self.collect(output, effects);
        self.finish_automatic_writes(effects)
    }

    /// Collects the output of the node, changed by the host bug.
    pub(super) fn collect(&mut self, output: Output, effects: &mut Effects) {
        for (to, mut message) in output.messages {
            if let Some(bug) = self.bug {
                bug.forge_message(self.raft(), &mut message);
            }
            effects.sent.push((to, message));
        }
        let applied = self.host.as_ref().map_or(Index(0), |host| host.node.store().applied().index);
        for (request_id, reply) in output.replies {
            if let (Some(known), Reply::Value(_)) = (self.reads.remove(&request_id), &reply) {
                effects.answered.push((known, applied));
            }
            effects.replies.push((request_id, reply));
        }
    }

    /// Registers a read of a client that has already seen index `known`.
    pub(super) fn await_read(&mut self, request_id: RequestId, known: Index) {
        self.reads.insert(request_id, known);
    }

    /// Returns the writes of the batch that the disk has started and not finished.
    pub(super) fn writing(&self) -> &[Write] {
        self.host.as_ref().map(Host::writing).unwrap_or_default()
    }

    /// Starts the next batch if the disk is free, and finishes the writes that need no event in the trace: all of them if
    /// disks are atomic in this world, and otherwise empty batches and those that a host bug confirms too early.
    pub(super) fn finish_automatic_writes(&mut self, effects: &mut Effects) -> Result<(), Impossible> {
        while effects.stopped.is_none() && self.running()?.begin().is_some() {
            let writes = self.writing();
            if self.bounds.disk == Disk::Atomic || writes.is_empty() {
                self.finish_write(DiskWrite::Done, effects)?;
            } else if self.bug.is_some_and(|bug| host_bugs::syncs_later(bug, self.raft(), writes)) {
                let later = writes.to_vec();
                self.unsynced.extend(later);
                self.finish_write(DiskWrite::Skipped, effects)?;
            } else {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Finishes the batch that the disk is writing, and confirms it.
    pub(super) fn finish_write(&mut self, how: DiskWrite, effects: &mut Effects) -> Result<(), Impossible> {
        let (now, bug) = (self.now(), self.bug);
        let mut written = Vec::new();
        let host = self.running()?;
        host.begin();
        let batch = host.writing().to_vec();
        let finished = host.finish_by(now, |wal, writes| {
            if how == DiskWrite::Skipped {
                return Ok(());
            }
            let parts = writes.iter().filter_map(|write| written_part(bug, write));
            written.extend(parts);
            wal.write(&written)
        });
        match finished {
            Ok(output) => {
                effects.written.append(&mut written);
                self.collect(output, effects);
            }
            Err(error) => {
                self.unsynced = batch;
                effects.stopped = Some(format!("{} stops: {error}", self.id));
            }
        }
        Ok(())
    }

    /// Returns what the disk would contain after a crash now.
    fn durable(&self, host: &Host) -> Option<Durable> {
        let identity = Identity { cluster: CLUSTER, server: self.id };
        let opened = Wal::open(host.disk().crash(|| false), identity, SEGMENT_BYTES);
        opened.ok().map(|opened| opened.durable)
    }

    /// Updates the model's view of the node and its disk.
    pub(super) fn update_view(&mut self, translation: &Translation) {
        let Some(host) = &self.host else { return };
        let before = self.view.raft.commit();
        let raft = host.node.replica().raft().renamed(Arc::clone(&self.model_config), translation);
        let applied = host.node.store().applied().index;
        let durable = self.durable(host);
        self.view.raft = raft;
        if let Some(durable) = durable {
            self.view.disk = durable.renamed(translation);
        }
        let base = self.view.raft.log().base().index;
        let snapshot = self.view.raft.snapshot().map(Arc::clone);
        if let Some(snapshot) = snapshot.filter(|_| self.view.applied < base || applied < self.view.applied) {
            self.view.restore(&snapshot, None, None);
        }
        let applied_now = self.view.raft.log().between(self.view.applied, applied).to_vec();
        self.view.apply(&applied_now, None);
        self.view.note_committed();
        // The properties only need to know whether any write is unsynced, not which.
        let is_synced = self.writing().is_empty() && self.unsynced.is_empty();
        self.view.writing = (!is_synced).then(raftlab_core::Effects::default);
        // A single voter is elected and commits in one step.
        self.view.note_leadership();
        if self.bounds.max_config_changes > 0 {
            self.view.note_commit(before, &self.bounds.voters());
        }
        if let Some(Time(due)) = host.node.due(Timer::LeaderContact).filter(|_| self.bounds.lease().is_some())
        {
            self.view.clock.due = u32::try_from(due).unwrap_or(u32::MAX);
        }
    }

    /// Converts the effects of an event to those of the model.
    pub(super) fn translate(&mut self, effects: &Effects, translation: &Translation) -> StepOutput {
        for (known, read_at) in &effects.answered {
            // The model identifies a read by the index that its client has seen.
            let applied = std::mem::replace(&mut self.view.applied, *read_at);
            self.view.answer(ReadAt { id: ReadId(known.0), index: *known });
            self.view.applied = applied;
        }
        StepOutput {
            sent: effects.sent.iter().map(|(to, message)| (*to, translation.message(message))).collect(),
            written: effects.written.iter().map(|write| write.renamed(translation)).collect(),
        }
    }

    /// Applies the settings that the trace's world uses after a restart.
    pub(super) fn change_settings(&mut self) {
        let features = self.bounds.restart_features();
        self.config = self.config.clone().with(features);
        self.model_config = Arc::new(Config::clone(&self.model_config).with(features));
    }

    /// Returns the configuration of the core in the model.
    pub(super) fn model_config(&self) -> Arc<Config> {
        Arc::clone(&self.model_config)
    }
}

/// Whether a write that the disk confirms is really written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskWrite {
    /// The data is written.
    Done,
    /// The data is not written: a host bug.
    Skipped,
}

/// Returns the part of a write that reaches the disk: all of it, unless a host bug loses some.
pub(super) fn written_part(bug: Option<HostBug>, write: &Write) -> Option<Write> {
    bug.map_or(Some(write.clone()), |bug| bug.disk_write(write))
}
