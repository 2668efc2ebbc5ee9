//! One driver with a slow disk, and the checks of each of its events.
//!
//! In the rules, a step and its writes are one. On a slow disk, a crash can lose the writes of several steps. The
//! [`PREMISES`] say that nobody has seen these steps, so they can be struck from the execution. A leader's steps are seen
//! at once, and the rule `crash-keeps-log` says what it may lose. `checks/PROPERTIES.md` has the whole argument.

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;

use raftlab_core::{
    Apply, Batch, Body, Chunk, Config, Driver, Durable, Effects, Entry, Index, Input, Message, Names, NodeId,
    Options, Output, Payload, Raft, Time, Timer, Write,
};

use crate::step::Step;

/// The name and the statement of a rule or premise.
pub type Broken = (&'static str, &'static str);

/// What the driver must do for the rules to apply to a server with a slow disk.
pub const PREMISES: [Broken; 6] = [
    (
        "writes-match-state",
        "With its pending writes, the disk has the server's term, vote, log and snapshot.",
    ),
    ("effects-wait-for-disk", "Only a leader's effects leave before all earlier writes are on disk."),
    ("apply-in-order", "The state machine gets each entry once, and in order."),
    ("leader-can-crash", "If a leader crashed now and lost its pending writes, that would obey the rules."),
    ("writes-cannot-tear", "A step writes its term and vote first, and then at most one record of its log."),
    ("configurations-are-listed", "The log's list of configurations has exactly those among its entries."),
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
}

/// A server, its disk and its state machine.
#[derive(Clone, Debug, PartialEq, Hash)]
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
    /// Rules and premises that the last event has broken.
    pub broken: Vec<Broken>,
}

/// An effect that others can see.
#[derive(PartialEq)]
enum Visible<'a> {
    Message(&'a (NodeId, Message)),
    Entry(&'a Entry),
}

impl Host {
    pub(super) fn new(config: &Arc<Config>) -> Host {
        Host::start(config, Durable::default(), Index(0))
    }

    fn start(config: &Arc<Config>, disk: Durable, applied: Index) -> Host {
        let driver =
            Driver::start(config.clone(), disk.clone(), Options { applied, ..Options::default() }, Time(0));
        let (config, disk, chunks, broken) = (config.clone(), disk.into(), Vec::new(), Vec::new());
        let mut host = Host { config, driver, disk, writing: None, chunks, applied, queued: 0, broken };
        let output = host.driver.output();
        host.broken.extend((!output.messages.is_empty()).then_some(PREMISES[1]));
        host.carry_out(output, true);
        host
    }

    /// Returns the core.
    pub fn raft(&self) -> &Raft {
        self.driver.raft()
    }

    pub(super) fn is_writing(&self) -> bool {
        self.writing.is_some()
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
            chunks: self.chunks.iter().map(|chunk| chunk.renamed(names)).collect(),
            broken: self.broken.clone(),
            ..*self
        }
    }

    /// Returns the server after an event, or `None` if the event is impossible or leaves it as it is.
    pub(super) fn after(&self, event: &Event) -> Option<Host> {
        let (mut next, mut finished) = (self.clone(), 0);
        let input = match event {
            Event::Crash { written, keeps_applied } => return self.crash(*written, *keeps_applied),
            Event::Input(input) => input,
            Event::Sync => &next
                .writing
                .take()?
                .write(|writes| {
                    (next.disk, next.queued, finished) =
                        (with_writes(&self.disk, writes).into(), 0, writes.len());
                    Ok::<(), Infallible>(())
                })
                .ok()?,
            Event::FailToStore => &std::mem::take(&mut next.chunks).first()?.failed(),
            Event::Store => {
                let chunk = self.chunks.first().map(|_| next.chunks.remove(0))?;
                &if chunk.is_last() { chunk.completed([].into()) } else { chunk.stored() }
            }
        };
        let mut effects = Effects::default();
        next.driver.step_observed(Time(0), input.clone(), |_, of_step| effects = of_step.clone());
        let output = next.driver.output();
        // The driver can join messages with entries, so the rules judge these as they leave.
        let step = Step::new(self.raft(), input, next.raft(), &effects)
            .sending(output.messages.iter().filter(|sent| has_entries(sent)));
        next.broken = broken(&step);
        let leads =
            next.raft().is_leader() || self.raft().is_leader() && self.raft().term() == next.raft().term();
        if !self.effects_wait(finished, (&effects, leads), &next, &output) {
            next.broken.push(PREMISES[1]);
        }
        next.broken.extend(can_tear(effects.writes()).then_some(PREMISES[4]));
        let only_writes = leads && !effects.writes().is_empty();
        next.queued += usize::from(next.is_writing() && effects.waits_for_disk() && !only_writes);
        let is_changed = next.driver != self.driver;
        next.carry_out(output, is_changed);
        if leads && is_changed {
            next.broken.extend(next.crash_of(if next.raft().is_leader() {
                next.raft()
            } else {
                self.raft()
            }));
        }
        (is_changed || next.chunks != self.chunks || !next.broken.is_empty()).then_some(next)
    }

    /// Passes the driver's output to the disk and the state machine.
    fn carry_out(&mut self, output: Output, is_changed: bool) {
        self.writing = output.batch.or(self.writing.take());
        self.chunks.extend(output.chunks_to_store);
        for apply in output.apply {
            match apply {
                Apply::Entry(entry) if entry.id.index == self.applied.next() => self.applied = entry.id.index,
                Apply::Restore(snapshot) if snapshot.last.index > self.disk.log.base().index => {
                    self.broken.push(PREMISES[1]);
                }
                Apply::Restore(snapshot) if snapshot.last.index > self.applied => {
                    self.applied = snapshot.last.index;
                }
                _ => self.broken.push(PREMISES[2]),
            }
        }
        if is_changed {
            // The rules read that list, because a long log is too slow to scan.
            let log = self.driver.raft().log();
            let configs =
                log.entries().iter().filter(|entry| matches!(entry.payload, Payload::Membership(_)));
            let is_listed = configs.map(|entry| entry.id.index).eq(log.changes().map(|(at, _)| at));
            self.broken.extend((!is_listed).then_some(PREMISES[5]));
            let (Durable { term, voted_for, snapshot, log, .. }, raft) =
                (with_writes(&self.disk, self.pending()), self.raft());
            if (term, voted_for, snapshot.as_ref(), &log)
                != (raft.term(), raft.voted_for(), raft.snapshot(), raft.log())
            {
                self.broken.push(PREMISES[0]);
            }
        }
    }

    /// Returns the writes that are not on disk yet, in order.
    fn pending(&self) -> impl Iterator<Item = &Write> {
        self.writing
            .iter()
            .flat_map(Batch::writes)
            .chain(self.driver.unsynced().skip(1).flat_map(Effects::writes))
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
    fn effects_wait(
        &self,
        finished: usize,
        (new, leads): (&Effects, bool),
        next: &Host,
        output: &Output,
    ) -> bool {
        let all = self.pending().count() + new.writes().len();
        let applied = output.apply.iter().filter_map(|apply| {
            if let Apply::Entry(entry) = apply { Some(Visible::Entry(entry)) } else { None }
        });
        let leaving =
            output.messages.iter().filter(|sent| !has_entries(sent)).map(Visible::Message).chain(applied);
        leaving.map(|effect| (effect, 0)).chain(next.held()).all(|(effect, writes)| {
            let mut sources =
                visible(new).map(|effect| (effect, if leads { 0 } else { all })).chain(self.held());
            sources.any(|(source, needs)| source == effect && needs <= writes + finished)
        })
    }

    fn crash(&self, written: usize, keeps_applied: bool) -> Option<Host> {
        let disk =
            with_writes(&self.disk, self.writing.as_ref().map_or(&[][..], Batch::writes).get(..written)?);
        let mut next = Host::start(&self.config, disk, if keeps_applied { self.applied } else { Index(0) });
        // With pending writes, the last step that counts is an earlier one, and its state is on the disk.
        let before = if self.is_writing() {
            &Raft::recover(self.config.clone(), (*next.disk).clone()).0
        } else {
            self.raft()
        };
        next.broken.extend(broken(&Step::crash(before, before.log(), next.raft())));
        next.broken.extend((next.raft().commit() > next.disk.log.base().index).then_some(PREMISES[0]));
        Some(next)
    }

    /// Returns a premise if a rule is broken when `leader`, whose effects have left, now loses all pending writes.
    fn crash_of(&self, leader: &Raft) -> Option<Broken> {
        let whole =
            with_writes(&self.disk, self.pending().filter(|write| !matches!(write, Write::Snapshot(_))));
        let (restarted, _) = Raft::recover(self.config.clone(), (*self.disk).clone());
        Step::crash(leader, &whole.log, &restarted).broken().next().map(|_| PREMISES[3])
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Input(Input::Receive { from, message }) => write!(f, "receives from {from}{message}"),
            Event::Input(Input::Compact { through, .. }) => write!(f, "compacts its log up to {through}"),
            Event::Input(Input::Timeout(Timer::Retry(peer))) => write!(f, "its retry timer for {peer} fires"),
            Event::Input(Input::Timeout(Timer::LeaderContact)) => {
                f.write_str("loses contact with its leader")
            }
            Event::Input(Input::Timeout(timer)) => {
                write!(f, "its {} timer fires", format!("{timer:?}").to_lowercase())
            }
            Event::Input(Input::Propose(_)) => f.write_str("receives a command from a client"),
            Event::Input(Input::Reconfigure(change)) => write!(f, "is asked to {change}"),
            Event::Input(Input::Transfer(to)) => write!(f, "is asked to transfer leadership to {to}"),
            Event::Input(input) => write!(f, "{input:?}"),
            Event::Sync => f.write_str("its disk finishes a write"),
            Event::Store => f.write_str("its disk stores a chunk"),
            Event::FailToStore => f.write_str("its disk fails to store a chunk"),
            Event::Crash { written, .. } => {
                write!(f, "crashes and restarts, with {written} more records on disk")
            }
        }
    }
}

fn broken(step: &Step) -> Vec<Broken> {
    step.broken().map(|rule| (rule.name, rule.statement)).collect()
}

/// Returns whether a crash between the records of one step can leave more than a new term and vote.
fn can_tear(writes: &[Write]) -> bool {
    !matches!(writes, [] | [_] | [Write::Vote { .. }, Write::Log { .. } | Write::Snapshot(_)])
}

fn with_writes<'a>(disk: &Durable, writes: impl IntoIterator<Item = &'a Write>) -> Durable {
    let mut disk = disk.clone();
    writes.into_iter().for_each(|write| disk.apply(write));
    disk
}

fn has_entries((_, message): &(NodeId, Message)) -> bool {
    matches!(message.body, Body::AppendEntries { .. })
}

fn visible(effects: &Effects) -> impl Iterator<Item = Visible<'_>> {
    effects.messages().map(Visible::Message).chain(effects.committed().iter().map(Visible::Entry))
}
