//! One driver with a slow disk, and the checks of each of its events.
//!
//! In the obligations, a step and its writes are one. On a slow disk, a crash can lose the writes of several steps. The
//! [`PREMISES`] say that no other server has seen these steps, so they can be struck from the execution. A leader's steps
//! are seen at once, and the obligation `crash-keeps-log` says what it may lose. `checks/PROPERTIES.md` has the whole
//! argument.

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;

use raftlab_core::{
    Apply, Batch, Body, Chunk, Config, Driver, Durable, Effects, Entry, Features, Index, Input,
    Membership, Message, Names, NodeId, Options, Output, Payload, Raft, ReadAt, ReadMode, Role,
    Snapshot, Stored, Time, Timer, Write,
};

use super::FAR;
use super::lease::{LeaseHistory, LeaseTransition};
use crate::step::Transition;

/// Time after [`Event::Wait`]. A lease that was earned at time 0 has just ended then.
const LATER: Time = Time(3);

/// The name and the statement of an obligation or premise.
pub type Broken = (&'static str, &'static str);

const WRITES_MATCH_STATE: Broken = (
    "writes-match-state",
    "With its pending writes, the disk has the server's term, vote, log and snapshot.",
);
const EFFECTS_WAIT_FOR_DISK: Broken = (
    "effects-wait-for-disk",
    "Each effect comes from the core, and only a leader's leave before all earlier writes are on disk.",
);
const APPLY_IN_ORDER: Broken = (
    "apply-in-order",
    "The state machine gets each entry once and in order, and a read only after its readIndex.",
);
const LEADER_CAN_CRASH: Broken = (
    "leader-can-crash",
    "If a leader crashed now and lost its pending writes, that would meet the obligations.",
);
const WRITES_CANNOT_TEAR: Broken = (
    "writes-cannot-tear",
    "A step writes its term and vote first, and then at most one record of its log.",
);
const CHUNKS_ARE_PASSED_ON: Broken = (
    "chunks-are-passed-on",
    "The host gets chunks as the core has produced them, and reports a whole snapshot as its last chunk describes it.",
);

/// The guarantees that the driver must give for the obligations to apply to a server with a slow disk.
pub const PREMISES: [Broken; 6] = [
    WRITES_MATCH_STATE,
    EFFECTS_WAIT_FOR_DISK,
    APPLY_IN_ORDER,
    LEADER_CAN_CRASH,
    WRITES_CANNOT_TEAR,
    CHUNKS_ARE_PASSED_ON,
];

/// Something that happens to the server.
#[derive(Clone, Debug)]
pub enum Event {
    /// A message, a timeout or a request.
    Input(Input),
    /// The disk finishes its batch.
    Sync,
    /// The disk stores the oldest chunk that waits.
    Store,
    /// The disk fails to store that chunk.
    FailToStore,
    /// The server crashes and restarts.
    Crash {
        /// Number of records of the unfinished batch that have reached the disk.
        written: usize,
        /// True if the state machine is durable by itself.
        keeps_applied: bool,
    },
    /// The server crashes, loses its unfinished batch, and restarts with another way to read.
    RestartWith(ReadMode),
    /// A leader's clock moves on.
    Wait,
    /// A leader finishes 2^32 rounds of heartbeats.
    SkipRounds,
}

/// A server, its disk and its state machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Host {
    config: Arc<Config>,
    driver: Driver,
    disk: Arc<Durable>,
    writing: Option<Batch>,
    /// Chunks of a snapshot that wait for the disk.
    chunks: Vec<Chunk>,
    applied: Index,
    /// Number of steps whose effects wait behind the batch, without those of a leader that only write.
    queued: usize,
    now: Time,
    leases: LeaseHistory,
    /// Obligations and premises that the last event has broken.
    pub broken: Vec<Broken>,
}

/// An effect that other servers or clients can see.
#[derive(PartialEq)]
enum Visible<'a> {
    Message(&'a (NodeId, Message)),
    Restore(&'a Snapshot),
    Entry(&'a Entry),
    Read(&'a ReadAt),
}

/// The reaction of the core and the driver to one input.
struct Reaction<'a> {
    effects: &'a Effects,
    output: &'a Output,
    /// True if this is a step of a leader, which may be the step that ends its leadership.
    leads: bool,
    /// Number of records whose write the input confirms.
    confirmed_records: usize,
}

/// Returns the host's name for the bytes of the snapshot that ends at `index`.
pub(super) fn reference(index: Index) -> Arc<[u8]> {
    index.0.to_le_bytes().into()
}

impl Host {
    pub(super) fn new(config: &Arc<Config>) -> Host {
        Host::start(config, Durable::default(), Index(0))
    }

    /// Starts a server from `disk`, and checks its first effects. Its state machine has the entries up to `applied`.
    fn start(config: &Arc<Config>, disk: Durable, applied: Index) -> Host {
        let options = Options {
            applied,
            ..Options::default()
        };
        let mut host = Host {
            config: config.clone(),
            driver: Driver::start(config.clone(), disk.clone(), options, Time(0)),
            disk: disk.into(),
            writing: None,
            chunks: Vec::new(),
            applied,
            queued: 0,
            now: Time(0),
            leases: LeaseHistory::default(),
            broken: Vec::new(),
        };

        // The only visible effect that a start may have is to restore the snapshot from the disk.
        let output = host.driver.output();
        let saved = host.disk.snapshot.as_deref().map(Visible::Restore);
        let only_restores = leaving(&output).all(|effect| Some(effect) == saved);
        host.require(
            only_restores && output.messages.is_empty(),
            EFFECTS_WAIT_FOR_DISK,
        );

        host.carry_out(output);
        host.require(host.applied >= host.disk.log.base().index, APPLY_IN_ORDER);
        host.require(host.writes_match_state(), WRITES_MATCH_STATE);
        host
    }

    /// Returns the core.
    pub fn raft(&self) -> &Raft {
        self.driver.raft()
    }

    pub(super) fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    /// Returns the index of the last entry that the state machine has applied.
    pub(super) fn applied(&self) -> Index {
        self.applied
    }

    pub(super) fn has_chunks(&self) -> bool {
        !self.chunks.is_empty()
    }

    /// Returns the vote on the disk, and then those that wait for it.
    pub(super) fn votes(&self) -> impl Iterator<Item = Option<NodeId>> {
        let pending = self.pending().filter_map(|write| match write {
            Write::Vote { voted_for, .. } => Some(*voted_for),
            _ => None,
        });
        [self.disk.voted_for].into_iter().chain(pending)
    }

    /// Returns each configuration that is on the disk or waits for it.
    pub(super) fn configurations(&self) -> Vec<&Membership> {
        let mut entries = vec![self.disk.log.entries()];
        let mut configs: Vec<&Membership> = self
            .disk
            .snapshot
            .iter()
            .map(|snapshot| &*snapshot.membership)
            .collect();
        configs.extend(self.chunks.iter().map(|chunk| &*chunk.membership));
        for write in self.pending() {
            match write {
                Write::Log {
                    entries: written, ..
                } => entries.push(written),
                Write::Snapshot(snapshot) => configs.push(&snapshot.membership),
                Write::Vote { .. } | Write::Promise(_) => {}
            }
        }

        for entry in entries.into_iter().flatten() {
            if let Payload::Membership(config) = &entry.payload {
                configs.push(config);
            }
        }
        configs
    }

    /// Returns the messages for `peer` that wait for the disk, each with the number of its batch.
    pub(super) fn messages_for(&self, peer: NodeId) -> Vec<(usize, &Message)> {
        let mut messages = Vec::new();
        for (batch, effects) in self.driver.unsynced().enumerate() {
            for (to, message) in effects.messages() {
                if *to == peer {
                    messages.push((batch, message));
                }
            }
        }
        messages
    }

    pub(super) fn is_queue_within(&self, max: usize) -> bool {
        self.queued <= max && self.chunks.len() <= max.min(1) + 1
    }

    pub(super) fn renamed(&self, names: &impl Names) -> Host {
        Host {
            config: self.config.clone(),
            driver: self.driver.renamed(self.config.clone(), names),
            disk: self.disk.renamed(names).into(),
            writing: self.writing.as_ref().map(|batch| batch.renamed(names)),
            chunks: self
                .chunks
                .iter()
                .map(|chunk| chunk.renamed(names))
                .collect(),
            broken: self.broken.clone(),
            ..*self
        }
    }

    /// Returns the server after an event, or `None` if the event is impossible or leaves it as it is.
    pub(super) fn after(&self, event: &Event) -> Option<Host> {
        let mut next = Host {
            broken: Vec::new(),
            ..self.clone()
        };

        // Only `Sync` confirms that records have reached the disk.
        let no_records = 0;
        match event {
            // These events bypass the driver.
            Event::Crash {
                written,
                keeps_applied,
            } => self.crash(&self.config, *written, *keeps_applied),
            Event::RestartWith(reads) => {
                let features = Features {
                    reads: *reads,
                    ..self.config.features()
                };
                let config = (*self.config).clone().with(features);
                let keeps_applied = false;
                self.crash(&config.into(), no_records, keeps_applied)
            }
            Event::Wait => is_leader(self.raft()).then_some(Host { now: LATER, ..next }),
            Event::SkipRounds => {
                next.driver.raft_mut().skip_rounds(FAR);
                Some(next)
            }

            // Each of the other events becomes an input for the driver.
            Event::Input(input) => self.step(next, input, no_records),
            Event::Sync => {
                let confirmed_records = self.writing.as_ref()?.writes().len();
                let confirmation = next.finish_write()?;
                self.step(next, &confirmation, confirmed_records)
            }
            Event::Store => {
                let report = next.store_chunk()?;
                self.step(next, &report, no_records)
            }
            Event::FailToStore => {
                // The chunks behind the one that fails are dropped, too.
                let chunks = std::mem::take(&mut next.chunks);
                let report = chunks.first()?.failed();
                self.step(next, &report, no_records)
            }
        }
    }

    /// Takes an input or finishes a write, without the copies that the obligations need. Other events are ignored.
    pub(super) fn take_unchecked(&mut self, event: &Event) {
        let input = match event {
            Event::Input(input) => Some(input.clone()),
            Event::Sync => self.finish_write(),
            Event::Store
            | Event::FailToStore
            | Event::Crash { .. }
            | Event::RestartWith(_)
            | Event::Wait
            | Event::SkipRounds => None,
        };
        let Some(input) = input else { return };

        self.driver.step(self.now, input);
        let output = self.driver.output();
        self.carry_out(output);
    }

    /// Passes an input to the driver, and checks the step against the obligations and the premises. Returns the server
    /// afterwards, or `None` if nothing has changed.
    ///
    /// `next` is the copy of this server that takes the step. If the input is a report of the disk, that copy's disk
    /// has already done the work. `confirmed_records` is the number of records whose write the input confirms.
    fn step(&self, mut next: Host, input: &Input, confirmed_records: usize) -> Option<Host> {
        let mut effects = Effects::default();
        next.driver
            .step_observed(self.now, input.clone(), |_, observed| {
                effects = observed.clone();
            });
        let output = next.driver.output();

        // Many inputs are ignored. That is no step, so there is nothing to check.
        if output == Output::default() && next == *self {
            return None;
        }

        // Check the obligations. The driver can join several AppendEntries into one, so check those that it releases as
        // well as those that the core has produced.
        let mut step = Transition::new(self.raft(), input, next.raft(), &effects);
        step.add_messages(output.messages.iter().filter(|sent| has_entries(sent)));
        let broken_obligations = broken(&step);
        next.broken.extend(broken_obligations);

        // Check the premises about what the driver does with the effects.
        let keeps_term = self.raft().term() == next.raft().term();
        let leads = is_leader(next.raft()) || (is_leader(self.raft()) && keeps_term);
        let reaction = Reaction {
            effects: &effects,
            output: &output,
            leads,
            confirmed_records,
        };
        next.require(self.effects_wait(&reaction, &next), EFFECTS_WAIT_FOR_DISK);
        next.require(!can_tear(effects.writes()), WRITES_CANNOT_TEAR);
        let has_same_chunks = output.chunks_to_send == effects.chunks_to_send
            && output.chunks_to_store == effects.chunks_to_store;
        next.require(has_same_chunks, CHUNKS_ARE_PASSED_ON);

        // Check the leases.
        let lease_step = LeaseTransition {
            before: self.raft(),
            after: next.driver.raft(),
            now: self.now,
            input,
            effects: &effects,
            output: &output,
        };
        next.broken.extend(next.leases.record(&lease_step));
        next.check_promise();
        // Only a leader reads its clock. Reset that of any other server, so that equal states do not differ by it.
        if !is_leader(next.raft()) {
            next.now = Time(0);
        }

        // Count the steps that wait behind the current write: the row limits their number.
        let only_writes = leads && !effects.writes().is_empty();
        if next.is_writing() && effects.waits_for_disk() && !only_writes {
            next.queued += 1;
        }
        next.carry_out(output);

        // These two checks copy the disk, so they are skipped if the driver has not changed.
        let is_changed = next.driver != self.driver;
        if is_changed {
            next.require(next.writes_match_state(), WRITES_MATCH_STATE);
        }
        if is_changed && leads {
            let leader = if is_leader(next.raft()) {
                next.raft()
            } else {
                self.raft()
            };
            next.require(next.can_crash_as(leader), LEADER_CAN_CRASH);
        }
        (is_changed || next != *self).then_some(next)
    }

    /// Records a violation if the server or its disk has forgotten a promise.
    fn check_promise(&mut self) {
        let forgotten = self
            .leases
            .check_memory(self.driver.raft(), self.disk.promise);
        self.broken.extend(forgotten);
    }

    /// Records a premise as broken, unless it `holds`.
    fn require(&mut self, holds: bool, premise: Broken) {
        if !holds && !self.broken.contains(&premise) {
            self.broken.push(premise);
        }
    }

    /// Puts the current batch on the disk, and returns its confirmation.
    fn finish_write(&mut self) -> Option<Input> {
        let Ok(confirmation) = self.writing.take()?.write(|writes| {
            let disk = Arc::make_mut(&mut self.disk);
            for write in writes {
                disk.apply(write);
            }
            Ok::<(), Infallible>(())
        });
        self.queued = 0;
        Some(confirmation)
    }

    /// Stores the oldest chunk that waits, and returns the input that reports this to the core.
    fn store_chunk(&mut self) -> Option<Input> {
        if self.chunks.is_empty() {
            return None;
        }
        let chunk = self.chunks.remove(0);
        let reference = reference(chunk.last.index);
        let report = if chunk.is_last() {
            chunk.completed(reference.clone())
        } else {
            chunk.stored()
        };

        // The core's own helpers have built the report, so check that it describes the snapshot as the chunk does.
        if let Input::Stored(Stored::Whole(reported)) = &report {
            let Chunk {
                last,
                membership,
                offset,
                length,
                data,
            } = chunk;
            let is_whole = offset + data.len() as u64 == length;
            let described = Snapshot {
                last,
                membership,
                length,
                reference,
            };
            self.require(is_whole && **reported == described, CHUNKS_ARE_PASSED_ON);
        }
        Some(report)
    }

    /// Passes the driver's output to the disk and the state machine.
    fn carry_out(&mut self, output: Output) {
        self.writing = output.batch.or(self.writing.take());
        self.chunks.extend(output.chunks_to_store);

        for apply in output.apply {
            match apply {
                Apply::Entry(entry) => {
                    self.require(entry.id.index.0 == self.applied.0 + 1, APPLY_IN_ORDER);
                    self.applied = entry.id.index;
                }
                Apply::Restore(snapshot) => {
                    self.require(
                        snapshot.last.index <= self.disk.log.base().index,
                        EFFECTS_WAIT_FOR_DISK,
                    );
                    self.require(snapshot.last.index > self.applied, APPLY_IN_ORDER);
                    self.applied = snapshot.last.index;
                }
                Apply::Read(read) => self.require(read.index <= self.applied, APPLY_IN_ORDER),
                // This host has not asked the driver to decide about snapshots, so such a request is always an error.
                Apply::TakeSnapshot(_) => self.require(false, APPLY_IN_ORDER),
            }
        }
    }

    fn writes_match_state(&self) -> bool {
        let disk = with_writes(&self.disk, self.pending());
        let raft = self.raft();
        disk.term == raft.term()
            && disk.voted_for == raft.voted_for()
            && disk.snapshot.as_ref() == raft.snapshot()
            && disk.log == *raft.log()
    }

    /// Returns the writes that are not on disk yet, in order.
    fn pending(&self) -> impl Iterator<Item = &Write> {
        let in_progress = self.writing.iter().flat_map(Batch::writes);
        let next_batch = self.driver.unsynced().skip(1).flat_map(Effects::writes);
        in_progress.chain(next_batch)
    }

    /// Returns the effects that the driver holds back, each with the number of writes that it waits for.
    fn held(&self) -> impl Iterator<Item = (Visible<'_>, usize)> {
        let mut writes = 0;
        self.driver.unsynced().flat_map(move |effects| {
            writes += effects.writes().len();
            visible(effects).map(move |effect| (effect, writes))
        })
    }

    /// Returns whether each effect that leaves or waits after a step comes from the core, and has overtaken no write.
    fn effects_wait(&self, reaction: &Reaction, next: &Host) -> bool {
        // List each effect of the core with the number of writes that it must wait for. A leader's need not wait.
        let all_writes = self.pending().count() + reaction.effects.writes().len();
        let new_effects_need = if reaction.leads { 0 } else { all_writes };
        let new_effects = visible(reaction.effects).map(|source| (source, new_effects_need));
        let sources: Vec<(Visible, usize)> = self.held().chain(new_effects).collect();

        // Effects mostly keep their order, so each search starts where the last one has ended.
        let mut start = 0;
        let mut has_source = |effect: &Visible, waits_for: usize| {
            let found = (start..sources.len()).chain(0..start).find(|&position| {
                let (source, needs) = &sources[position];
                source == effect && *needs <= waits_for + reaction.confirmed_records
            });
            start = found.unwrap_or(0);
            found.is_some()
        };

        leaving(reaction.output).all(|effect| has_source(&effect, 0))
            && next
                .held()
                .all(|(effect, waits_for)| has_source(&effect, waits_for))
    }

    /// Returns the server after a crash and a restart with `config`. The first `written` records of the unfinished
    /// batch survive, and so does the state machine if `keeps_applied`. Returns `None` if the batch has fewer records.
    fn crash(&self, config: &Arc<Config>, written: usize, keeps_applied: bool) -> Option<Host> {
        let in_progress = self.writing.as_ref().map_or(&[][..], Batch::writes);
        let disk = with_writes(&self.disk, in_progress.get(..written)?);
        let applied = if keeps_applied {
            self.applied
        } else {
            Index(0)
        };

        let mut next = Host::start(config, disk, applied);
        next.leases = self.leases.after_crash();
        next.check_promise();

        // If writes were pending, the steps behind them are struck from the execution. The state before the crash is
        // then that of an earlier step, which is what the restart has recovered from the disk.
        let before = if self.is_writing() {
            next.raft()
        } else {
            self.raft()
        };
        let broken_obligations = broken(&Transition::crash(before, next.raft()));
        next.broken.extend(broken_obligations);
        next.require(
            next.raft().commit() <= next.disk.log.base().index,
            WRITES_MATCH_STATE,
        );
        Some(next)
    }

    /// Returns whether the obligations allow that `leader`, whose effects have left, now loses all pending writes.
    fn can_crash_as(&self, leader: &Raft) -> bool {
        let is_no_compaction = |write: &&Write| !matches!(write, Write::Snapshot(_));
        let uncompacted = with_writes(&self.disk, self.pending().filter(is_no_compaction));
        let (restarted, _) = Raft::recover(self.config.clone(), (*self.disk).clone());
        let crash = Transition::crash_before_compaction(leader, &uncompacted, &restarted);
        crash.broken().next().is_none()
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Input(Input::Receive { from, message }) => {
                write!(f, "receives from {from}{message}")
            }
            Event::Input(Input::Compact { through, .. }) => {
                write!(f, "compacts its log up to {through}")
            }
            Event::Input(Input::Timeout(Timer::Retry(peer))) => {
                write!(f, "its retry timer for {peer} fires")
            }
            Event::Input(Input::Timeout(Timer::LeaderContact)) => {
                f.write_str("loses contact with its leader")
            }
            Event::Input(Input::Timeout(timer)) => {
                write!(f, "its {} timer fires", format!("{timer:?}").to_lowercase())
            }
            Event::Input(Input::Propose(_)) => f.write_str("receives a command from a client"),
            Event::Input(Input::Read(id)) => write!(f, "receives the read {id} from a client"),
            Event::Input(Input::Reconfigure(change)) => write!(f, "is asked to {change}"),
            Event::Input(Input::Transfer(to)) => {
                write!(f, "is asked to transfer leadership to {to}")
            }
            Event::Input(input) => write!(f, "{input:?}"),
            Event::RestartWith(ReadMode::Lease(lease)) => {
                write!(f, "restarts with promises of {}", lease.promise)
            }
            Event::RestartWith(_) => f.write_str("restarts without leases"),
            Event::Wait => write!(f, "its clock moves on to {}", LATER.0),
            Event::SkipRounds => write!(f, "finishes {FAR} rounds of heartbeats"),
            Event::Sync => f.write_str("its disk finishes a write"),
            Event::Store => f.write_str("its disk stores a chunk"),
            Event::FailToStore => f.write_str("its disk fails to store a chunk"),
            Event::Crash { written, .. } => {
                write!(
                    f,
                    "crashes and restarts, with {written} more records on disk"
                )
            }
        }
    }
}

fn broken(step: &Transition) -> Vec<Broken> {
    step.broken()
        .map(|obligation| (obligation.name, obligation.statement))
        .collect()
}

fn is_leader(raft: &Raft) -> bool {
    matches!(raft.role(), Role::Leader { .. })
}

/// Returns whether a crash between the records of one step can leave more than a new term and vote.
fn can_tear(writes: &[Write]) -> bool {
    // A promise is no part of the state that the obligations speak of.
    let mut records = writes
        .iter()
        .filter(|write| !matches!(write, Write::Promise(_)));

    let first = records.next();
    let Some(second) = records.next() else {
        return false;
    };

    let is_vote_then_log = matches!(first, Some(Write::Vote { .. }))
        && matches!(second, Write::Log { .. } | Write::Snapshot(_));
    !is_vote_then_log || records.next().is_some()
}

fn with_writes<'a>(disk: &Durable, writes: impl IntoIterator<Item = &'a Write>) -> Durable {
    let mut disk = disk.clone();
    for write in writes {
        disk.apply(write);
    }
    disk
}

fn has_entries((_, message): &(NodeId, Message)) -> bool {
    matches!(message.body, Body::AppendEntries { .. })
}

/// Returns the visible effects that the core has produced in a step.
fn visible(effects: &Effects) -> impl Iterator<Item = Visible<'_>> {
    let messages = effects.messages().map(Visible::Message);
    let entries = effects.committed().iter().map(Visible::Entry);
    let reads = effects.reads().iter().map(Visible::Read);
    messages
        .chain(effects.restored().map(Visible::Restore))
        .chain(entries)
        .chain(reads)
}

/// Returns the visible effects that the driver releases. Messages with entries are left to the obligations.
fn leaving(output: &Output) -> impl Iterator<Item = Visible<'_>> {
    let messages = output
        .messages
        .iter()
        .filter(|sent| !has_entries(sent))
        .map(Visible::Message);
    let for_state_machine = output.apply.iter().filter_map(|apply| match apply {
        Apply::Restore(snapshot) => Some(Visible::Restore(snapshot)),
        Apply::Entry(entry) => Some(Visible::Entry(entry)),
        Apply::Read(read) => Some(Visible::Read(read)),
        Apply::TakeSnapshot(_) => None,
    });
    messages.chain(for_state_machine)
}
