//! Replays one server.
//!
//! Its driver takes the recorded inputs, and its core must produce the recorded effects. Around it are the parts that a
//! process has: a disk, the write in progress, and a state machine.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;

use raftlab_actors::{
    self as model, AppliedHistory, Check, ConfigScan, CoreStep, Ghosts, Observed,
};
use raftlab_common::panics::panic_message;
use raftlab_core::{
    Answer, Apply, Batch, Body, Config, Driver, Durable, Effects, Index, Input, Message, Options,
    Part, Raft, ServerId, Snapshot, Time, Timer, Voters, Write,
};
use raftlab_replica::store::Store;
use raftlab_replica::telemetry::journal::{CoreStart, RecordedInput, StepDigest};

use super::applied_log::AppliedLog;
use super::properties::{PropertyChecks, When};
use super::state_machine::StateMachine;

/// Name of the property that the driver only delays or drops messages. It also joins `AppendEntries`, which are not compared.
const DRIVER_IS_FAITHFUL: &str = "messages leave as the core has produced them";

/// A replayed server.
#[derive(Debug)]
pub struct ReplayedServer {
    /// Driver and core after the last step.
    pub driver: Driver,
    /// Core before the last step.
    pub before: Raft,
    /// Contents of the disk, counting only the writes that it has confirmed as synced.
    pub disk: Durable,
    /// Batch that the disk is writing.
    writing: Option<Batch>,
    /// Last index that the state machine applied in this incarnation.
    pub applied: Index,
    /// Last index that the state machine applied in any incarnation.
    pub highest_applied: Index,
    /// History that properties read, such as the terms led. The applied entries are not part of it.
    pub ghosts: Ghosts,
    pub(super) state_machine: StateMachine,
    config_scan: ConfigScan,
    /// Messages that the core has produced since the driver last held nothing back. `None` if steps are not checked.
    produced: Option<BTreeSet<(ServerId, Message)>>,
}

/// A difference between what a process did and what the core does.
#[derive(Debug)]
pub struct Divergence {
    /// Explanation.
    pub why: String,
    /// True if the core panicked in the replay.
    pub core_panicked: bool,
}

/// The recorded outcome of a step.
#[derive(Clone, Copy, Debug)]
pub enum RecordedOutcome<'a> {
    /// Fingerprint of the output.
    Digest(&'a StepDigest),
    /// No output was recorded: a simulated server runs the same build of the core as the replay.
    Unrecorded,
    /// Panic of the process.
    Panic,
}

/// The reason for a replayed step.
#[derive(Clone, Copy, Debug)]
pub enum Cause<'a> {
    /// The process started.
    Start,
    /// Input of the core.
    Input(&'a Input),
}

/// The effects of a replayed step.
#[derive(Debug, Default)]
pub struct StepResult {
    /// Messages sent. The bytes of a snapshot are replaced by zeros.
    pub sent: Vec<(ServerId, Message)>,
    /// Output for the state machine, in order.
    pub apply: Vec<Apply>,
    /// Last index that stayed in the log, if the log changed.
    pub unchanged_to: Option<Index>,
    /// Last index that stayed on disk, if the disk lost entries.
    pub truncated_after: Option<Index>,
    /// Snapshots that replaced entries.
    pub snapshots: Vec<Arc<Snapshot>>,
    /// Answer to the input, if that was a request.
    pub answer: Option<Answer>,
    /// True if the election timer starts again.
    pub restarts_timer: bool,
    /// True if the time since the last contact with a leader starts again.
    pub hears_leader: bool,
    /// Time of the step, by the server's own clock.
    pub now: Time,
}

impl<S: Into<String>> From<S> for Divergence {
    fn from(why: S) -> Divergence {
        Divergence {
            why: why.into(),
            core_panicked: false,
        }
    }
}

impl ReplayedServer {
    /// Starts the first incarnation of a server, with an empty `store`.
    ///
    /// # Errors
    ///
    /// Fails if its core does not do what was recorded.
    pub fn start(
        config: &Arc<Config>,
        start: &CoreStart,
        store: Store,
    ) -> Result<(ReplayedServer, StepResult), Divergence> {
        let (driver, result) = recover(config, start)?;
        let mut server = ReplayedServer {
            before: driver.raft().clone(),
            driver,
            disk: start.durable.clone(),
            writing: None,
            applied: Index(0),
            highest_applied: Index(0),
            ghosts: Ghosts::default(),
            config_scan: ConfigScan::default(),
            state_machine: StateMachine::new(store),
            produced: None,
        };
        server.note_step();
        Ok((server, result))
    }

    /// Starts the next incarnation. `before` becomes what the core would recover from the confirmed contents of the
    /// disk.
    ///
    /// # Errors
    ///
    /// Fails if its core does not do what was recorded.
    pub fn restart(
        &mut self,
        config: Arc<Config>,
        start: &CoreStart,
        store: Store,
    ) -> Result<StepResult, Divergence> {
        let (driver, result) = recover(&config, start)?;
        (self.before, _) = Raft::recover(config, self.disk.clone());

        self.driver = driver;
        self.disk = start.durable.clone();
        self.writing = None;
        self.applied = Index(0);
        self.state_machine = StateMachine::new(store);
        self.note_step();
        Ok(result)
    }

    /// Returns the core after the last step.
    pub fn raft(&self) -> &Raft {
        self.driver.raft()
    }

    /// Returns the core with which a restart is compared, if the crash before it leaves `found` on the disk.
    pub(super) fn at_crash(&self, found: &Durable) -> Raft {
        model::core_at_crash(&self.driver, found)
    }

    /// Returns whether the disk can contain `found` after a crash.
    ///
    /// Confirmed writes survive. Of the batch in progress, a first part may survive. All writes between two snapshots
    /// are one record of the log, which survives completely or not at all (`wal.rs`).
    pub(crate) fn can_contain_after_crash(&self, found: &Durable) -> bool {
        if self.disk == *found {
            return true;
        }

        let is_snapshot = |write: &Write| matches!(write, Write::Snapshot(_));
        let unconfirmed = self.writing.as_ref().map_or(&[][..], Batch::writes);
        let mut disk = self.disk.clone();
        for record in unconfirmed.chunk_by(|a, b| !is_snapshot(a) && !is_snapshot(b)) {
            for write in record {
                disk.apply(write);
            }
            if disk == *found {
                return true;
            }
        }
        false
    }

    /// Returns this server in the form of the model, with `raft` as its core and without ghost variables.
    pub(crate) fn in_model(&self, raft: &Raft) -> model::Server {
        let mut driver = self.driver.clone();
        driver.raft_mut().clone_from(raft);
        model::Server {
            writing: self.writing.clone(),
            // `raft` can be the core before the last step, which had not yet committed all that is applied now.
            applied: self.applied.min(raft.commit()),
            ..model::Server::new(driver, self.disk.clone())
        }
    }

    /// Returns the writes that are not synced yet, and what waits for them, such as messages.
    pub fn unsynced(&self) -> Effects {
        let mut all = Effects::default();
        for effects in self.driver.unsynced() {
            all.merge(effects.clone());
        }
        all
    }

    /// Takes the output of the driver, and adds it to `result`. Its batch goes to the disk.
    pub fn take_output(&mut self, result: &mut StepResult, checks: &mut PropertyChecks) {
        let output = self.driver.output();
        self.check_not_forged(&output.messages, checks);

        if output.batch.is_some() {
            self.writing = output.batch;
        }

        result.sent.extend(output.messages);
        for chunk in &output.chunks_to_send {
            // Journals do not have the bytes of a snapshot, so zeros stand in for them.
            let zeros = (0..chunk.length).map(|_| 0).collect();
            result.sent.push((chunk.to, chunk.message(zeros)));
        }
        result.apply.extend(output.apply);
    }

    /// Checks that the core has produced the messages that the driver sends.
    fn check_not_forged(&mut self, messages: &[(ServerId, Message)], checks: &mut PropertyChecks) {
        let Some(produced) = &mut self.produced else {
            return;
        };

        let is_forged =
            |sent: &&(ServerId, Message)| is_never_joined(sent) && !produced.contains(*sent);
        if let Some((to, message)) = messages.iter().find(is_forged) {
            let id = self.driver.raft().id();
            let why = format!("{id} sends {message} to {to}, which its core has not produced");
            checks.report(DRIVER_IS_FAITHFUL, why);
        }

        if self.driver.unsynced().next().is_none() {
            produced.clear();
        }
    }

    /// Replays one step, and compares its outcome with the `recorded` one. With `checks`, it also checks the contract
    /// between the core and its host. `scratch` is a buffer for computing the digest of the step.
    ///
    /// # Errors
    ///
    /// Fails if the core does something else than was recorded, or panics.
    pub fn step(
        &mut self,
        step: &RecordedInput,
        recorded: RecordedOutcome<'_>,
        scratch: &mut Vec<u8>,
        checks: Option<&mut PropertyChecks>,
    ) -> Result<StepResult, Divergence> {
        let mut result = StepResult {
            now: step.now,
            ..StepResult::default()
        };

        // The replayed disk carries out a batch only now, when the journal confirms that the real disk has finished.
        if let Input::Persisted(_) = step.input {
            self.finish_write(&step.input, &mut result)?;
        }

        // The journal records the effects as the core produced them, but the driver holds some of them back until the
        // disk has synced. So they are checked in a callback, which the driver calls before it does that.
        let mut compared = Ok(());
        let observer = |raft: &Raft, effects: &Effects| {
            result.record(effects);
            if let Some(checks) = checks {
                let core_step = CoreStep {
                    scan: Some(&self.config_scan),
                    ..CoreStep::new(Some((&self.before, &step.input)), step.now, raft, effects)
                };
                checks.check_core_step(&core_step);

                // Remember these messages, so that `take_output` can check that the driver sends no others. Leave out
                // `AppendEntries`, because the driver may join several of them into one.
                self.produced
                    .get_or_insert_default()
                    .extend(core_step.sent.into_iter().filter(is_never_joined));
            }
            compared = match recorded {
                RecordedOutcome::Panic => Err("the process panicked, but the core does not".into()),
                RecordedOutcome::Digest(recorded) => compare(recorded, raft, effects, scratch),
                RecordedOutcome::Unrecorded => Ok(()),
            };
        };

        // A panic of the core becomes a finding, instead of ending the program that replays the run.
        let take_step = || {
            self.driver
                .step_observed(step.now, step.input.clone(), observer)
        };
        raftlab_common::panics::catch_panic(take_step).map_err(|panic| Divergence {
            why: format!("the core panics: {}", panic_message(&*panic)),
            core_panicked: true,
        })?;

        self.note_step();
        compared?;
        Ok(result)
    }

    /// Checks a step or a restart of this server. `unchanged_to` is the last index that stayed in its log, if the log
    /// changed.
    pub fn check_step(
        &self,
        checks: &mut PropertyChecks,
        unchanged_to: Option<Index>,
        restarted: bool,
        applied_log: &AppliedLog,
    ) {
        // Look only at the entries that the step has changed, and that the log has both before and after it.
        let was = self.before.log();
        let is = self.raft().log();
        let unchanged_to = unchanged_to
            .unwrap_or(Index(u64::MAX))
            .min(was.last().index);
        let from = unchanged_to.max(was.base().index).max(is.base().index);

        let after = self.observed(from, applied_log);
        let before = Observed {
            raft: &self.before,
            ..after
        };
        checks.check(When::Step, |property| match property.check {
            Check::One(judge) => judge(after),
            _ => property.holds_of_step(before, after, restarted),
        });
    }

    /// Puts the batch in progress on the disk. `recorded` is the confirmation that the journal has for it.
    fn finish_write(
        &mut self,
        recorded: &Input,
        result: &mut StepResult,
    ) -> Result<(), Divergence> {
        let Some(batch) = self.writing.take() else {
            return Err("the disk finished a write that never started".into());
        };

        let Ok(confirmation) = batch.write(|writes| {
            for write in writes {
                result.record_truncation(write, &self.disk);
                self.disk.apply(write);
            }
            Ok::<(), Infallible>(())
        });
        if confirmation != *recorded {
            return Err("the disk finished another write than the one in progress".into());
        }
        Ok(())
    }

    /// Repeats the last step on the core in `before`, to prepare for the next step.
    pub fn catch_up(&mut self, step: RecordedInput) {
        drop(self.before.step(step.now, step.input));
    }

    /// Records the configuration under which the last step has committed entries, unless it is the `initial` one.
    pub fn note_commit(&mut self, initial: &Voters) {
        self.ghosts
            .note_commit(self.driver.raft(), self.before.commit(), initial);
    }

    /// Updates the ghost variables after a step or a start.
    fn note_step(&mut self) {
        self.ghosts.note_leadership(self.driver.raft());
        self.ghosts.highest_commit = self.ghosts.highest_commit.max(self.raft().commit());
    }

    /// Returns the server as the properties see it, with the log after `after`. `after` must not be before the start of
    /// the log.
    pub fn observed<'a>(&'a self, after: Index, history: &'a dyn AppliedHistory) -> Observed<'a> {
        Observed {
            raft: self.raft(),
            disk: &self.disk,
            ghosts: &self.ghosts,
            applied: self.applied,
            machine: None,
            after,
            is_synced: self.driver.unsynced().next().is_none(),
            history: Some(history),
        }
    }
}

impl StepResult {
    /// Records what the core asks for in a step.
    fn record(&mut self, effects: &Effects) {
        self.answer = effects.answer;
        self.restarts_timer = effects.restart.contains(&Timer::Election);
        self.hears_leader = effects.restart.contains(&Timer::LeaderContact);
        for write in effects.writes() {
            match write {
                Write::Log { after, .. } => lower_to(&mut self.unchanged_to, *after),
                Write::Snapshot(snapshot) => self.snapshots.push(Arc::clone(snapshot)),
                Write::Vote { .. } | Write::Promise(_) => {}
            }
        }
    }

    /// Records which entries a write removes from the disk.
    fn record_truncation(&mut self, write: &Write, disk: &Durable) {
        let last_kept = match write {
            Write::Log { after, .. } => *after,
            Write::Snapshot(snapshot) if disk.log.contains(snapshot.last) => return,
            Write::Snapshot(snapshot) => snapshot.last.index,
            Write::Vote { .. } | Write::Promise(_) => return,
        };
        if last_kept < disk.log.last().index {
            lower_to(&mut self.truncated_after, last_kept);
        }
    }
}

/// Sets `lowest` to `index`, unless it is lower already.
fn lower_to(lowest: &mut Option<Index>, index: Index) {
    *lowest = Some(lowest.map_or(index, |lowest| lowest.min(index)));
}

/// Returns whether the driver must send a message as it is, if at all.
fn is_never_joined((_, message): &(ServerId, Message)) -> bool {
    !matches!(message.body, Body::AppendEntries { .. })
}

/// Recovers a core from its disk, and compares the outcome with the recorded one.
fn recover(config: &Arc<Config>, start: &CoreStart) -> Result<(Driver, StepResult), Divergence> {
    let options = Options {
        disk_io: start.config.disk_io,
        ..Options::default()
    };

    let mut result = StepResult::default();
    let mut compared = Ok(());
    let driver = Driver::start_observed(
        Arc::clone(config),
        start.durable.clone(),
        options,
        Time(0),
        |raft, effects| {
            result.record(effects);
            if let Some(recorded) = &start.outcome {
                compared = compare(recorded, raft, effects, &mut Vec::new());
            }
        },
    );

    compared?;
    Ok((driver, result))
}

/// Compares the outcome of a step with the recorded one.
fn compare(
    recorded: &StepDigest,
    raft: &Raft,
    effects: &Effects,
    scratch: &mut Vec<u8>,
) -> Result<(), Divergence> {
    let found = StepDigest::of(raft, effects, scratch);
    if found == *recorded {
        Ok(())
    } else {
        Err(difference(&found, recorded, raft, effects).into())
    }
}

/// Describes how two outcomes differ, and what the core did instead.
fn difference(found: &StepDigest, recorded: &StepDigest, raft: &Raft, effects: &Effects) -> String {
    let mut differing: Vec<String> = Vec::new();
    for (index, part) in Part::ALL.into_iter().enumerate() {
        if found.parts[index] != recorded.parts[index] {
            differing.push(format!(
                "the {} differ: the core produced {:?}",
                part.name(),
                effects.part(part)
            ));
        }
    }

    let describe_state = |digest: &StepDigest| {
        let StepDigest {
            term, commit, last, ..
        } = digest;
        format!("term {term}, commitIndex {commit}, a log up to {last}")
    };
    let core = describe_state(found);
    let process = describe_state(recorded);
    if core != process {
        differing.push(format!(
            "the states differ: the process had {process}, but the core has {core}"
        ));
    }
    format!("{}; state of the core: {raft}", differing.join("; "))
}
