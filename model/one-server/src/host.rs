//! One driver with a slow disk, and the checks of each of its events.
//!
//! In the obligations, a step and its writes are one. On a slow disk, a crash can lose the writes of several steps. The
//! premises below say that no other server has seen these steps, so they can be struck from the execution. A leader's steps
//! are seen at once, and the obligation `crash-keeps-log` says what it may lose. `checks/PROPERTIES.md` has the whole
//! argument.

use std::borrow::Cow;
use std::convert::Infallible;
use std::sync::Arc;

use raftlab_actors::{
    Allowed, CheckResult, Class, CoreStep, DERIVED_STATE, NO_PANIC, Observed, Property, Server,
};
use raftlab_common::panics::{catch_panic, located_panic_message};
use raftlab_core::{
    Answer, Apply, Batch, Body, Chunk, Config, DiskIo, Driver, Durable, Effects, Entry, Index,
    Input, Message, Options, Output, Raft, ReadAt, ReadId, ServerId, Snapshot, Stored, Term, Time,
    Write,
};
use raftlab_proof::Transition;

use super::driver_checks::DriverChecks;
use super::properties::{self, History};
use super::{Event, FAR, group, leader_progress, survives_saving};

/// A property, obligation or premise that does not hold.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Broken {
    /// Its name.
    pub name: &'static str,
    /// What the server did, and what it should have done. The text has no full stop at its end.
    pub why: String,
}

impl Broken {
    /// Returns what this means for clients. All obligations and premises are internal invariants.
    pub fn class(&self) -> Class {
        match Property::named(self.name) {
            Some(property) => property.class,
            None if self.name == leader_progress::NAME => Class::Progress,
            None => Class::Invariant,
        }
    }

    pub(super) fn panic(message: &str) -> Broken {
        Broken {
            name: NO_PANIC,
            why: format!("the core panics, which no input should cause: {message}"),
        }
    }
}

/// Something that the driver must ensure for the obligations to apply with a slow disk: its name, and what it means if
/// the server fails at it.
type Premise = (&'static str, &'static str);

pub(super) const WRITES_MATCH_STATE: &str = "writes-match-state";
pub(super) const EFFECTS_WAIT_FOR_DISK: &str = "effects-wait-for-disk";
pub(super) const APPLY_IN_ORDER: &str = "apply-in-order";
pub(super) const LEADER_CAN_CRASH: &str = "leader-can-crash";

pub(super) const DISK_SURVIVES_SAVING: Premise = (
    "disk-survives-saving",
    "what the server has stored differs after it is serialized and read back. It should be the same",
);
pub(super) const FEATURES_KEEP_SETTINGS: Premise = (
    "settings-are-kept",
    "`Config::with` changes more than the features of the server. It should keep the limits and the members",
);
const LIMITS_KEEP_SETTINGS: Premise = (
    "settings-are-kept",
    "`Config::with_limits` changes more than the limits of the server. It should keep the features and the members",
);
pub(super) const WRITES_CANNOT_TEAR: Premise = (
    "writes-cannot-tear",
    "the server writes several records, between which a crash could leave an invalid log. It should write its term and \
     vote first, and then at most one record of its log",
);
pub(super) const CHUNKS_ARE_PASSED_ON: Premise = (
    "chunks-are-passed-on",
    "a chunk of a snapshot, or the report of its end, is changed between the core and its host. It should arrive as it was",
);
const RESTART_FORGETS_COMMIT: Premise = (
    WRITES_MATCH_STATE,
    "the server restarts with a commitIndex beyond its snapshot. It should not, because its disk has no commitIndex",
);
const START_IS_SILENT: Premise = (
    EFFECTS_WAIT_FOR_DISK,
    "the server sends or applies something as it starts. It should only restore its snapshot",
);
const RESTORE_WAITS_FOR_DISK: Premise = (
    EFFECTS_WAIT_FOR_DISK,
    "the state machine is restored from a snapshot that is not on disk yet. It should wait, because a crash can still lose it",
);
const START_RESTORES: Premise = (
    APPLY_IN_ORDER,
    "the server starts with a state machine that is behind its snapshot. It should restore that snapshot",
);

/// A server, its disk and its state machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Host {
    config: Arc<Config>,
    options: Options,
    driver: Driver,
    disk: Arc<Durable>,
    writing: Option<Batch>,
    /// Chunks of a snapshot that wait for the disk.
    chunks: Vec<Chunk>,
    applied: Index,
    now: Time,
    /// `None` if only the obligations and the fields are checked.
    records: Option<Records>,
    /// It has a reference count of its own, because other threads share those within it.
    allowed: Arc<Allowed>,
    /// Everything that the last event has broken, and is not allowed to.
    pub broken: Vec<Broken>,
}

/// The part of the past that the checks of the sample read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Records {
    history: History,
    driver_checks: DriverChecks,
}

/// An effect that other servers or clients can see.
#[derive(PartialEq)]
enum Visible<'a> {
    Message(&'a (ServerId, Message)),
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
    /// Number of writes that the input confirms to be on disk.
    confirmed_writes: usize,
}

/// Returns the host's name for the bytes of the snapshot that ends at `index`.
pub(super) fn reference(index: Index) -> Arc<[u8]> {
    index.0.to_le_bytes().into()
}

/// Returns the event in which a message arrives.
pub(super) fn receive(from: ServerId, term: Term, body: Body) -> Event {
    Event::Input(Input::Receive {
        from,
        message: Message { term, body },
    })
}

impl Host {
    /// Creates a new server, whose steps are checked against the obligations and their premises.
    pub(super) fn new(config: &Arc<Config>) -> Host {
        Host::start(
            config,
            Options::default(),
            Durable::default(),
            Time(0),
            None,
        )
    }

    /// Creates a new server, whose steps are also checked against every property of one server, and against the
    /// [checks of its driver](DriverChecks). That is slower.
    pub(super) fn with_all_properties(config: &Arc<Config>, options: Options) -> Host {
        let history = Some(History::new());
        let mut host = Host::start(config, options, Durable::default(), Time(0), history);

        let unchanged = Config::clone(config);
        let with_same_features = unchanged.clone().with(config.features());
        let with_same_limits = unchanged.clone().with_limits(*config.limits());
        host.require(with_same_features == unchanged, FEATURES_KEEP_SETTINGS);
        host.require(with_same_limits == Ok(unchanged), LIMITS_KEEP_SETTINGS);
        host
    }

    /// Starts a server from `disk` at the time `now`, and checks its first effects. Failed checks end up in `broken`.
    ///
    /// Every server is checked against the proof obligations. Passing a `history` of what its state machine has applied
    /// also turns on the slower checks, for this and all later steps: the properties, and those of the driver.
    fn start(
        config: &Arc<Config>,
        options: Options,
        disk: Durable,
        now: Time,
        history: Option<History>,
    ) -> Host {
        let mut broken = Vec::new();
        let check_recovery = |raft: &Raft, effects: &Effects| {
            if history.is_some() {
                let step = CoreStep::new(None, now, raft, effects);
                broken.extend(properties::broken_by_core(&step));
            }
        };
        let driver =
            Driver::start_observed(config.clone(), disk.clone(), options, now, check_recovery);

        let records = history.map(|history| Records {
            history,
            driver_checks: DriverChecks::new(options, now, driver.raft()),
        });
        let mut host = Host {
            config: config.clone(),
            options,
            driver,
            disk: disk.into(),
            writing: None,
            chunks: Vec::new(),
            applied: options.applied,
            now,
            records,
            allowed: Arc::default(),
            broken,
        };

        // The only visible effect that a start may have is to restore the snapshot from the disk. Messages are tested
        // separately, because `leaving` omits AppendEntries.
        let output = host.driver.output();
        let saved = host.disk.snapshot.as_deref().map(Visible::Restore);
        let only_restores = leaving(&output).all(|effect| Some(effect) == saved);
        host.require(only_restores && output.messages.is_empty(), START_IS_SILENT);

        host.carry_out(&output);
        host.require(host.applied >= host.disk.log.base().index, START_RESTORES);
        host.check_fields();
        host
    }

    /// Returns the core.
    pub fn raft(&self) -> &Raft {
        self.driver.raft()
    }

    pub(super) fn driver(&self) -> &Driver {
        &self.driver
    }

    /// Returns whether the host was asked for a snapshot, and has not reported back.
    pub(super) fn is_saving(&self) -> bool {
        let records = self.records.as_ref();
        records.is_some_and(|records| records.driver_checks.is_saving())
    }

    pub(super) fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    /// Returns the index of the last entry that the state machine has applied.
    pub(super) fn applied(&self) -> Index {
        self.applied
    }

    /// Returns the chunks that wait for the disk, oldest first.
    pub(super) fn chunks(&self) -> &[Chunk] {
        &self.chunks
    }

    pub(super) fn now(&self) -> Time {
        self.now
    }

    /// Returns whether a read with this id waits for its answer.
    pub(super) fn has_read(&self, id: ReadId) -> bool {
        let Some(reads) = self.raft().reads() else {
            return false;
        };
        let is_in_round = reads.open.iter().any(|open| open.reads.contains(&id));
        is_in_round || reads.waiting.contains(&id) || reads.logged.iter().any(|read| read.id == id)
    }

    /// Returns the number of batches that are being written or wait for the disk.
    pub(super) fn batches(&self) -> usize {
        self.driver.unsynced().count()
    }

    /// Returns this server as the model would have it, for describing it.
    pub(super) fn as_server(&self) -> Server {
        Server {
            applied: self.applied,
            ..Server::new(self.driver.clone(), Durable::clone(&self.disk))
        }
    }

    /// Returns a new server that is checked as this one is, but has other settings.
    pub(super) fn with_config(&self, config: Config) -> Host {
        let host = match self.records {
            Some(_) => Host::with_all_properties(&config.into(), self.options),
            None => Host::new(&config.into()),
        };
        host.allowing(&self.allowed)
    }

    /// Returns this server without what it is `allowed` to break, now and from now on.
    pub(super) fn allowing(mut self, allowed: &Allowed) -> Host {
        self.allowed = allowed.clone().into();
        self.excuse();
        self
    }

    /// Removes what is allowed from that which is broken.
    fn excuse(&mut self) {
        self.broken
            .retain(|broken| !self.allowed.excuses(broken.name));
    }

    /// Returns the server after an event, as [`Host::after`] does. A panic leaves it as it was, and counts as broken.
    pub(super) fn after_or_panic(&self, event: &Event) -> Option<Box<Host>> {
        catch_panic(|| self.after(event)).unwrap_or_else(|panic| {
            let mut host = self.copy();
            host.broken = vec![Broken::panic(&located_panic_message(&*panic))];
            Some(host)
        })
    }

    /// Returns the server after an event, with the checks that the event has failed in its field `broken`. Returns
    /// `None` if the event is impossible or leaves the server as it is.
    pub(super) fn after(&self, event: &Event) -> Option<Box<Host>> {
        let mut next = self.checked_after(event)?;
        next.excuse();
        Some(next)
    }

    fn checked_after(&self, event: &Event) -> Option<Box<Host>> {
        match event {
            // These events are not a single input for the driver, so each is handled in its own way.
            Event::Crash {
                written,
                keeps_applied,
            } => self.crash(&self.config, *written, *keeps_applied),
            Event::RestartWith(features) => {
                let config = (*self.config).clone().with(*features);
                let written = 0;
                let keeps_applied = false;
                self.crash(&config.into(), written, keeps_applied)
            }
            // `WaitUntil` and `Settle` are events of a leader only.
            Event::WaitUntil(now) => {
                let mut next = (self.raft().is_leader() && self.now < *now).then(|| self.copy())?;
                next.now = *now;
                Some(next)
            }
            Event::Settle => {
                // Let the leader work with a perfect disk and perfect followers, and see what it leaves undone.
                let mut next = self.raft().is_leader().then(|| self.copy())?;
                let undone = leader_progress::settle(&mut next);
                next.broken.extend(undone);
                next.check_fields();
                Some(next)
            }
            // A burst is a long series of similar inputs.
            Event::Burst(burst) => Some(burst.play(self.copy())).filter(|next| **next != *self),
            Event::SkipRounds => {
                // Advance a leader's heartbeat round by 2^32. If cut to 32 bits, the old and new rounds look equal.
                let mut next = self.copy();
                next.driver.raft_mut().skip_rounds(FAR);
                Some(next)
            }
            Event::Group(events) => {
                // A group passes several inputs to the driver before it takes the output. It runs on a copy of the
                // server, and only its violations are kept. The copy has no `records`, which turns off the slower
                // checks: they are about single steps.
                let mut bare = self.copy();
                bare.records = None;
                let broken = group::check(&mut bare, events);

                let mut next = (!broken.is_empty()).then(|| self.copy())?;
                next.broken = broken;
                Some(next)
            }
            Event::FailToSave => {
                // The host fails to take a snapshot. Only a host with `records` keeps track of that work.
                let mut next = self.copy();
                next.records.as_mut()?.driver_checks.end_snapshot();
                next.driver.snapshot_failed();
                Some(next)
            }

            // Each of the other events becomes an input for the driver.
            Event::Input(input) => self.step(self.copy(), input),
            Event::Sync | Event::Store | Event::FailToStore => {
                let mut next = self.copy();
                let input = next.input_of(event)?;
                self.step(next, &input)
            }
        }
    }

    /// Returns a copy that has broken nothing. It is in a box, because a server is too large to move in each step.
    fn copy(&self) -> Box<Host> {
        let mut copy = Box::new(self.clone());
        copy.broken.clear();
        copy
    }

    /// Returns the input that an event causes, if it causes one. If that is a report of the disk, the disk does the work.
    pub(super) fn input_of(&mut self, event: &Event) -> Option<Input> {
        match event {
            Event::Input(input) => Some(input.clone()),
            Event::Sync => self.finish_write(),
            Event::Store => self.store_chunk(),
            Event::FailToStore => {
                // The chunks behind the one that fails are dropped, too.
                let chunks = std::mem::take(&mut self.chunks);
                chunks.first().map(Chunk::failed)
            }
            Event::Group(_)
            | Event::FailToSave
            | Event::Crash { .. }
            | Event::RestartWith(_)
            | Event::WaitUntil(_)
            | Event::SkipRounds
            | Event::Settle
            | Event::Burst(_) => None,
        }
    }

    /// Takes the input that an event causes, without the copies that the obligations need. Returns the driver's output,
    /// which is already carried out.
    pub(super) fn take_unchecked(&mut self, event: &Event) -> Output {
        let Some(input) = self.input_of(event) else {
            return Output::default();
        };

        self.feed(&input, |_, _| {});
        self.take_output()
    }

    /// Passes an input to the driver, and shows `observer` the core after it, with its effects. Returns the answer.
    pub(super) fn feed(
        &mut self,
        input: &Input,
        observer: impl FnOnce(&Raft, &Effects),
    ) -> Option<Answer> {
        let now = self.now;
        let records = &mut self.records;
        self.driver
            .step_observed(now, input.clone(), |raft, effects| {
                if let Some(records) = records {
                    records.driver_checks.note_step(now, input, raft, effects);
                }
                observer(raft, effects);
            })
    }

    /// Takes the driver's output, carries it out, and returns it.
    pub(super) fn take_output(&mut self) -> Output {
        let output = self.driver.output();
        self.carry_out(&output);
        output
    }

    /// Passes an input to the driver, and checks the step against the obligations and the premises. Returns the server
    /// afterwards, or `None` if nothing has changed.
    ///
    /// The obligations are the rules for one step from which the safety proof follows. They assume that a step's writes
    /// are on disk at once. The premises are what the driver must do so that the proof also holds with a slow disk.
    ///
    /// `next` is the copy of this server that takes the step. If the input is a report of the disk, that copy's disk
    /// has already done the work.
    fn step(&self, mut next: Box<Host>, input: &Input) -> Option<Box<Host>> {
        let confirmed_writes = match (input, &self.writing) {
            (Input::Persisted(_), Some(batch)) => batch.writes().len(),
            _ => 0,
        };
        // With inline writes (`DiskIo::Inline`), the driver blocks while the disk writes, and accepts nothing but the
        // confirmation of its batch.
        if !self.driver.accepts_input() && confirmed_writes == 0 {
            return None;
        }

        // `effects` is what the core asks for. `output` is what the driver releases to the host now.
        let mut effects = Effects::default();
        next.feed(input, |_, observed| effects = observed.clone());
        let output = next.driver.output();

        // Check these properties before the early return below, because ignoring an input can violate them too.
        let checks_all_properties = self.records.is_some();
        if checks_all_properties {
            let step = CoreStep::new(Some((self.raft(), input)), self.now, next.raft(), &effects);
            let broken_properties = properties::broken_by_core(&step);
            next.broken.extend(broken_properties);
        }

        // Many inputs are ignored. That is no step, so there is nothing more to check.
        if output == Output::default() && *next == *self {
            return None;
        }

        // Check the obligations. The driver can join several AppendEntries into one, so check the messages that the
        // driver releases as well as those of the core. With inline writes, the released messages belong to an earlier
        // step, and are left out.
        let mut step = Transition::new(self.raft(), self.now, input, next.raft(), &effects);
        if self.options.disk_io == DiskIo::Parallel {
            step.add_messages(
                output
                    .messages
                    .iter()
                    .filter(|sent| is_append_entries(sent)),
            );
        }
        let broken_obligations = broken(&step);
        next.broken.extend(broken_obligations);

        // Check the premises about what the driver does with the effects. A step in which a leader steps down within
        // its term still counts as a leader's step.
        let keeps_term = self.raft().term() == next.raft().term();
        let leads = next.raft().is_leader() || (self.raft().is_leader() && keeps_term);
        let reaction = Reaction {
            effects: &effects,
            output: &output,
            leads,
            confirmed_writes,
        };
        next.record(EFFECTS_WAIT_FOR_DISK, self.check_waiting(&reaction, &next));
        next.require(!can_tear(effects.writes()), WRITES_CANNOT_TEAR);
        let has_same_chunks = output.chunks_to_send == effects.chunks_to_send
            && output.chunks_to_store == effects.chunks_to_store;
        next.require(has_same_chunks, CHUNKS_ARE_PASSED_ON);

        next.carry_out(&output);

        // These two checks copy the disk, so they are skipped if the driver has not changed.
        let is_changed = next.driver != self.driver;
        if is_changed {
            next.check_fields();
        }
        if is_changed && leads {
            // A leader's effects leave before its writes are on disk, so losing these writes now must be safe. If the
            // leader has just stepped down, use its state before the step.
            let leader = if next.raft().is_leader() {
                next.raft()
            } else {
                self.raft()
            };
            next.record(LEADER_CAN_CRASH, next.check_crash_of(leader));
        }

        // If all properties are checked, finish with those that compare the server before and after the step.
        if let (Some(before), Some(after)) = (self.observed(), next.observed()) {
            let broken_properties = properties::broken_by_step(before, input, after);
            next.broken.extend(broken_properties);
        }
        (is_changed || *next != *self).then_some(next)
    }

    /// Returns the view that properties read, if they are checked.
    fn observed(&self) -> Option<Observed<'_>> {
        let history = &self.records.as_ref()?.history;
        Some(Observed {
            raft: self.raft(),
            disk: &self.disk,
            ghosts: history.ghosts(),
            applied: self.applied,
            machine: Some(history.machine()),
            after: Index(0),
            is_synced: self.pending().next().is_none(),
            history: None,
        })
    }

    /// Records a premise as broken, unless it `holds`.
    fn require(&mut self, holds: bool, premise: Premise) {
        let (name, why) = premise;
        if !holds {
            self.record(name, Err(why.into()));
        }
    }

    /// Records the result of the check with this name. Only its first failure counts.
    fn record(&mut self, name: &'static str, result: CheckResult) {
        if let Err(why) = result
            && self.broken.iter().all(|broken| broken.name != name)
        {
            self.broken.push(Broken { name, why });
        }
    }

    /// Compares each stored field with the disk and its pending writes, and each derived one with its definition.
    fn check_fields(&mut self) {
        let audit = self
            .driver
            .audit(Some(&with_writes(&self.disk, self.pending())));

        let id = self.raft().id();

        if let Some(difference) = audit.differs_from_disk {
            let why = format!("even if {id} finishes its pending writes, {difference}");
            self.record(WRITES_MATCH_STATE, Err(why));
        }
        if let Some(definition) = audit.differs_from_definition {
            let why = format!("the state of {id} contradicts itself: {definition}");
            self.record(DERIVED_STATE, Err(why));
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
    fn carry_out(&mut self, output: &Output) {
        if let Some(Records {
            history,
            driver_checks,
        }) = &mut self.records
        {
            for apply in &output.apply {
                history.record(apply);
            }
            for neglected in driver_checks.check(&self.driver, self.now, output) {
                if !self.broken.contains(&neglected) {
                    self.broken.push(neglected);
                }
            }
        }

        if output.batch.is_some() {
            self.writing.clone_from(&output.batch);
        }
        self.chunks.extend_from_slice(&output.chunks_to_store);

        for apply in &output.apply {
            let order = self.check_order(apply);
            self.record(APPLY_IN_ORDER, order);
            match apply {
                Apply::Entry(entry) => self.applied = entry.id.index,
                Apply::Restore(snapshot) => {
                    let is_on_disk = snapshot.last.index <= self.disk.log.base().index;
                    self.require(is_on_disk, RESTORE_WAITS_FOR_DISK);
                    self.applied = snapshot.last.index;
                }
                Apply::Read(_) | Apply::TakeSnapshot(_) => {}
            }
        }
    }

    /// Checks that a piece of `work` fits what the state machine has applied so far.
    fn check_order(&self, work: &Apply) -> CheckResult {
        let mistake = match work {
            Apply::Entry(entry) if entry.id.index != self.applied.next() => {
                format!(
                    "gets entry {}. It should get each entry once, and in order",
                    entry.id.index
                )
            }
            Apply::Restore(snapshot) if snapshot.last.index <= self.applied => {
                format!(
                    "is restored to index {}. It should never go back",
                    snapshot.last.index
                )
            }
            Apply::Read(read) if read.index > self.applied => {
                format!(
                    "gets a read. It should first get the entries up to index {}",
                    read.index
                )
            }
            Apply::TakeSnapshot(through) if *through != self.applied => {
                format!(
                    "is asked for a snapshot up to index {through}. It can only save what it has applied"
                )
            }
            _ => return Ok(()),
        };
        Err(format!(
            "the state machine has applied index {}, and now {mistake}",
            self.applied
        ))
    }

    /// Returns the writes that are not on disk yet, in order.
    pub(super) fn pending(&self) -> impl Iterator<Item = &Write> {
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

    /// Checks that each effect that leaves or waits after a step comes from the core, and has overtaken no write.
    ///
    /// For example, a vote must not be sent before it is on disk. So the driver holds an effect back until all writes
    /// up to its own step have finished. `self` is the server before the step, and `next` the server after it.
    fn check_waiting(&self, reaction: &Reaction, next: &Host) -> CheckResult {
        // The sources are the effects that the core has produced: those held back from earlier steps, and the new ones.
        // Each comes with the number of writes that it needs on disk. The new effects of a leader need none.
        let all_writes = self.pending().count() + reaction.effects.writes().len();
        let new_effects_need = if reaction.leads { 0 } else { all_writes };
        let new_effects = visible(reaction.effects).map(|source| (source, new_effects_need));
        let sources: Vec<(Visible, usize)> = self.held().chain(new_effects).collect();

        // An effect is in order if it has an equal source whose needed writes are all accounted for: the effect still
        // waits for them, or this step has confirmed them. Effects mostly keep their order, so each search starts where
        // the last one has ended.
        let mut start = 0;
        let mut has_source = |effect: &Visible, waits_for: usize| {
            let found = (start..sources.len()).chain(0..start).find(|&position| {
                let (source, needs) = &sources[position];
                source == effect && *needs <= waits_for + reaction.confirmed_writes
            });
            start = found.unwrap_or(0);
            found.is_some()
        };

        // Test the effects that leave now, and so wait for no write, and those that the driver still holds back.
        let released = leaving(reaction.output).map(|effect| (effect, 0));
        let mut effects = released.chain(next.held());
        let Some((early, _)) = effects.find(|(effect, waits_for)| !has_source(effect, *waits_for))
        else {
            return Ok(());
        };

        // Either the core has never produced this effect, or the effect does not wait for enough writes.
        let id = self.raft().id();
        let action = match early {
            Visible::Message((to, message)) => format!("sends {} to {to}", message.body.name()),
            Visible::Restore(_) => "restores its state machine".into(),
            Visible::Entry(entry) => format!("applies entry {}", entry.id.index),
            Visible::Read(_) => "answers a read".into(),
        };
        if sources.iter().all(|(source, _)| *source != early) {
            return Err(format!(
                "the driver of {id} {action}, although the core has not asked for that"
            ));
        }
        Err(format!(
            "{id} {action} without waiting for all its writes, which a crash can still lose. It should wait until they are on disk"
        ))
    }

    /// Returns the server after a crash and a restart with `config`. The first `written` records of the unfinished
    /// batch survive, and so does the state machine if `keeps_applied`. Returns `None` if the batch has fewer records.
    fn crash(
        &self,
        config: &Arc<Config>,
        written: usize,
        keeps_applied: bool,
    ) -> Option<Box<Host>> {
        let in_progress = self.writing.as_ref().map_or(&[][..], Batch::writes);
        let disk = with_writes(&self.disk, in_progress.get(..written)?).into_owned();
        let applied = if keeps_applied {
            self.applied
        } else {
            Index(0)
        };
        let options = Options {
            applied,
            ..self.options
        };

        // The history belongs to the state machine, and survives only if the state machine does.
        let history = match &self.records {
            Some(records) if keeps_applied => Some(records.history.clone()),
            Some(_) => Some(History::new()),
            None => None,
        };

        // Serializing the disk is slow, so it is tested only if all properties are checked.
        let checks_all_properties = history.is_some();
        let is_intact = !checks_all_properties || survives_saving(&disk);

        let mut next = Box::new(Host::start(config, options, disk, self.now, history));
        next.allowed = Arc::clone(&self.allowed);
        next.require(is_intact, DISK_SURVIVES_SAVING);

        // Check the crash against the proof obligations, which assume that writes are on disk at once. A step whose
        // writes are lost counts as never taken, because the driver still held back its effects. So if writes were
        // pending, the recovered state also stands for the state before the crash. A leader's effects are not held
        // back, so `step` checks separately that a leader can lose its pending writes.
        let before = if self.is_writing() {
            next.raft()
        } else {
            self.raft()
        };
        let broken_obligations = broken(&Transition::crash(before, next.raft()));
        next.broken.extend(broken_obligations);
        next.require(
            next.raft().commit() <= next.disk.log.base().index,
            RESTART_FORGETS_COMMIT,
        );
        Some(next)
    }

    /// Checks that the obligations allow that `leader`, whose effects have left, now loses all pending writes.
    fn check_crash_of(&self, leader: &Raft) -> CheckResult {
        let is_no_compaction = |write: &&Write| !matches!(write, Write::Snapshot(_));
        let uncompacted = with_writes(&self.disk, self.pending().filter(is_no_compaction));
        let (restarted, _) = Raft::recover(self.config.clone(), (*self.disk).clone());
        let crash = Transition::crash_before_compaction(leader, &uncompacted, &restarted);
        let mut broken = crash.broken();
        match broken.find(|obligation| !self.allowed.excuses(obligation.name)) {
            Some(obligation) => Err(format!(
                "{} acts as leader on writes that are not on its disk yet. If it crashed now and lost them, it would break this rule: {}",
                leader.id(),
                obligation.statement.trim_end_matches('.')
            )),
            None => Ok(()),
        }
    }
}

fn broken(step: &Transition) -> Vec<Broken> {
    let mut broken = Vec::new();
    for obligation in step.broken() {
        let rule = obligation.statement.trim_end_matches('.');
        broken.push(Broken {
            name: obligation.name,
            why: format!("{}. It should obey this rule: {rule}", step.describe()),
        });
    }
    broken
}

/// Returns whether a crash between the records of one step can leave more than a new term and vote.
fn can_tear(writes: &[Write]) -> bool {
    let is_read_by_obligations = |write: &&Write| match write {
        Write::Vote { .. } | Write::Log { .. } | Write::Snapshot(_) => true,
        Write::Promise(_) => false,
    };
    let mut records = writes.iter().filter(is_read_by_obligations);

    let first = records.next();
    let Some(second) = records.next() else {
        return false;
    };

    let is_vote_then_log = matches!(first, Some(Write::Vote { .. }))
        && matches!(second, Write::Log { .. } | Write::Snapshot(_));
    !is_vote_then_log || records.next().is_some()
}

fn with_writes<'a, 'w>(
    disk: &'a Durable,
    writes: impl IntoIterator<Item = &'w Write>,
) -> Cow<'a, Durable> {
    let mut disk = Cow::Borrowed(disk);
    for write in writes {
        disk.to_mut().apply(write);
    }
    disk
}

fn is_append_entries((_, message): &(ServerId, Message)) -> bool {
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

/// Returns the visible effects that the driver releases. AppendEntries are left to the obligations.
fn leaving(output: &Output) -> impl Iterator<Item = Visible<'_>> {
    let messages = output
        .messages
        .iter()
        .filter(|sent| !is_append_entries(sent))
        .map(Visible::Message);
    let for_state_machine = output.apply.iter().filter_map(|apply| match apply {
        Apply::Restore(snapshot) => Some(Visible::Restore(snapshot)),
        Apply::Entry(entry) => Some(Visible::Entry(entry)),
        Apply::Read(read) => Some(Visible::Read(read)),
        Apply::TakeSnapshot(_) => None,
    });
    messages.chain(for_state_machine)
}
