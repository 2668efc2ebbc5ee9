//! Replays all servers of a run together, in the order of real time.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftlab_actors::{self as model, Ghosts};
use raftlab_common::Verdict;
use raftlab_core::{
    Config, Driver, Durable, Index, Input, Membership, Message, Raft, ServerId, Span, Voters,
};
use raftlab_replica::telemetry::journal::{CoreStart, Record, RecordedInput};
use raftlab_viewer::stream::Event;

use super::applied_log::AppliedLog;
use super::events::Events;
use super::figures::Figures;
use super::input::{Journals, Options};
use super::properties::{PropertyChecks, Violated, When};
use super::read::{self, ServerJournals, missing};
use super::report::{FindingKind, Position, ReplayFinding, Report, Totals, refused};
use super::sent_messages::SentMessages;
use super::server::{Cause, Divergence, RecordedOutcome, ReplayedServer, StepResult};
use super::state_machine::TakenSnapshots;
use super::writes::{SurvivingLog, Writes};

/// Number of steps between two checks of the whole cluster.
const FULL_CHECK_INTERVAL: u64 = 10_000;

/// Maximum number of steps up to which every event is kept. Of a longer run, only key events are kept: a page has no room
/// for more.
const STEPS_WITH_ALL_EVENTS: u64 = 2_000;

/// A run that is being replayed.
#[derive(Debug, Default)]
pub struct Run {
    options: Options,
    /// Servers that have journals.
    recorded: Vec<ServerId>,
    /// Servers after the last step.
    pub servers: BTreeMap<ServerId, ReplayedServer>,
    pub(super) applied_log: AppliedLog,
    pub(super) sent: SentMessages,
    pub(super) writes: Writes,
    /// The applied entries that no later leader has replaced. `None` if only the verdict is wanted.
    pub(super) surviving: Option<SurvivingLog>,
    /// Real time of the record that is being replayed, in microseconds.
    pub(super) now_us: u64,
    /// Results of the checks.
    pub checks: PropertyChecks,
    pub(super) totals: Totals,
    /// Number of steps at which the whole cluster was last checked.
    steps_at_full_check: u64,
    /// Numbers for reports, and events for the viewer. `None` if only the verdict is needed.
    shown: Option<Shown>,
    /// Highest commitIndex that any server has had.
    pub(super) highest_commit: Index,
    pub(super) snapshots_taken: TakenSnapshots,
    findings: Vec<ReplayFinding>,
    /// Initial voters of the first server that is one of them.
    initial_voters: Option<Voters>,
    /// Largest initial configuration of any server. Servers that joined later do not know it.
    pub(super) initial: Membership,
    /// Records of incarnations that started from a replaced disk. They are replayed only if the server takes part.
    held_back: BTreeMap<ServerId, Vec<Pending>>,
    /// Buffer for computing the digest of a step.
    scratch: Vec<u8>,
}

/// The parts of a report that the verdict does not depend on.
#[derive(Debug, Default)]
struct Shown {
    figures: Figures,
    events: Events,
}

/// A record that was read, but not yet replayed.
#[derive(Debug)]
struct Pending {
    position: Position,
    record: Record,
    /// True if the host took an output right after the record. That output is shown as the result of its step.
    has_output: bool,
}

impl Shown {
    /// Prepares for a run whose journals have `steps` steps in all.
    fn new(options: &Options, steps: u64) -> Shown {
        let is_brief = steps > STEPS_WITH_ALL_EVENTS || options.all_events_from.is_some();
        let mut events = Events::new(is_brief, options.faults.clone());
        events.all_from = options.all_events_from;
        events.outages = options.outages.clone();
        events.keeps_changes = options.keeps_changes;

        let figures = Figures::new(options.faults.clone());
        Shown { figures, events }
    }
}

/// The result of replaying some records. An error ends the replay: the journals are missing, damaged or contradictory,
/// or a server's output differs from that of the replayed core, so that its later steps cannot be checked.
type Replayed = Result<(), ReplayFinding>;

/// The order in which records with the same time are replayed, so that causes come before their effects.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    FinishedWrite,
    Local,
    /// The arrival of a message whose sending was already replayed.
    SentMessage,
    UnsentMessage,
}

impl Position {
    fn finding(self, kind: FindingKind, message: String) -> ReplayFinding {
        ReplayFinding::new(kind, Some(self), message)
    }
}

impl Run {
    /// Creates a run before its first step.
    pub fn new(options: &Options) -> Run {
        Run {
            options: options.clone(),
            writes: Writes::new(options.keys.clone(), options.empty_store()),
            surviving: (!options.is_verdict_only).then(SurvivingLog::default),
            ..Run::default()
        }
    }

    /// Replays all journals.
    ///
    /// # Errors
    ///
    /// Returns why the replay stopped early.
    pub fn replay(&mut self, journals: &Journals) -> Replayed {
        let (mut journals, steps) = read::open(journals, &self.options)?;
        for journal in &mut journals {
            self.totals.servers += 1;
            self.totals.incarnations += journal.sources.len() as u64;
            self.recorded.push(journal.position.id);
            journal.advance()?;
        }
        if !self.options.is_verdict_only {
            self.shown = Some(Shown::new(&self.options, steps));
        }

        self.replay_until(&mut journals, u64::MAX)?;

        // The last check reports at the final position of the first server that has started.
        let mut ends = journals.iter().map(|journal| journal.position);
        if let Some(end) = ends.find(|end| self.servers.contains_key(&end.id)) {
            self.run_full_check(end);
        }
        self.check_initial_voters_are_recorded()
    }

    /// Replays the records up to a time in microseconds.
    pub(super) fn replay_until(
        &mut self,
        journals: &mut [ServerJournals<'_>],
        until_us: u64,
    ) -> Replayed {
        while let Some(journal) = self.earliest(journals)
            && journal.real <= until_us
        {
            self.take(journal)?;
            // These records have no time of their own: they belong to the step before them.
            while let Some(Record::Output | Record::End { .. }) = journal.next {
                self.take(journal)?;
            }

            if self.totals.steps >= self.steps_at_full_check + FULL_CHECK_INTERVAL {
                self.steps_at_full_check = self.totals.steps;
                self.run_full_check(journal.position);
            }
        }
        Ok(())
    }

    /// Replays the records up to `until_us` of servers that are still running, and returns the events since the last
    /// call. `options` replace the earlier ones, because more faults may have happened.
    pub(super) fn follow(
        &mut self,
        journals: &mut [ServerJournals<'_>],
        options: Options,
        until_us: u64,
    ) -> Result<Vec<Event>, ReplayFinding> {
        let events = &mut self.shown.get_or_insert_default().events;
        events.outages = options.outages.clone();
        events.be_brief_until(options.all_events_from.unwrap_or(0));
        self.options = options;

        self.replay_until(journals, until_us)?;
        let events = &mut self.shown.get_or_insert_default().events;
        Ok(events.take(&self.servers))
    }

    fn check_initial_voters_are_recorded(&self) -> Replayed {
        for id in self.initial_voters.iter().flat_map(Voters::iter) {
            if !self.recorded.contains(&id) {
                let why = "this server is an initial voter, and may have been part of a majority";
                return Err(missing((id, 1), why));
            }
        }
        Ok(())
    }

    /// Returns the current state of each server in the form of the model. Unsynced writes count as written. A server
    /// that is not in `running` is returned as it is after a restart.
    pub(crate) fn model_servers(&self, running: &[ServerId]) -> Vec<model::Server> {
        let terms = self.servers.values().map(|server| server.raft().term());
        let highest_term = terms.max().unwrap_or_default();

        let mut model_servers = Vec::new();
        for (id, server) in &self.servers {
            // The model keeps the applied entries in each server, but a replay keeps one list for all servers. Copy the
            // part of the list that this server has applied. Each entry counts as committed in the highest term so far,
            // so Leader Completeness never demands the entry of a leader that was elected before the real commit.
            let last_applied = self.applied_log.end().min(server.highest_applied);
            let entries: Vec<_> = (1..=last_applied.0)
                .filter_map(|index| self.applied_log.entry(Index(index)))
                .collect();
            let ghosts = Ghosts {
                committed_in: vec![highest_term; entries.len()],
                applied: entries,
                ..server.ghosts.clone()
            };

            let mut disk = server.disk.clone();
            for write in server.unsynced().writes() {
                disk.apply(write);
            }

            // A server that is down has lost its volatile state, and its state machine starts again from its snapshot.
            let mut raft = server.raft().clone();
            let mut applied = server.applied;
            if !running.contains(id) {
                (raft, _) = Raft::recover(raft.config().clone(), disk.clone());
                applied = raft.log().base().index;
            }

            model_servers.push(model::Server {
                applied,
                ghosts: ghosts.into(),
                ..model::Server::new(Driver::resume(raft), disk)
            });
        }
        model_servers
    }

    /// Returns the report. `stopped` is the reason if the replay stopped early.
    pub fn report(mut self, stopped: Option<ReplayFinding>) -> Report {
        // The report has two lists of writes: those to the keys in the options, and all that no later leader has
        // replaced. Both are left out if the replay stopped early, because they are incomplete then.
        let is_complete = stopped.is_none();
        let writes = is_complete.then_some(self.writes.list);
        let surviving = self.surviving.filter(|_| is_complete);
        self.findings.extend(stopped);

        let leaders = self
            .servers
            .values()
            .map(|server| server.ghosts.led_terms.len() as u64)
            .sum();
        let totals = Totals {
            applied: self.applied_log.end().0,
            leaders,
            ..self.totals
        };

        // Bring the figures and the events up to the final state of the servers.
        if let Some(Shown { figures, events }) = &mut self.shown {
            figures.keep_last_advance();
            for (id, server) in &self.servers {
                figures.set_applied(*id, server.applied, server.state_machine.digest);
            }
            events.finish(&self.servers);
        }

        // The worst finding decides. Without findings, the run has passed only if a leader was elected and an
        // entry was applied.
        let verdict = match self.findings.iter().map(|finding| finding.kind).max() {
            Some(worst) => worst.verdict(),
            None if leaders == 0 || totals.applied == 0 => Verdict::Vacuous,
            None => Verdict::Passed,
        };
        let Shown { figures, events } = self.shown.unwrap_or_default();
        Report {
            verdict,
            totals,
            findings: self.findings,
            properties: self.checks.all,
            figures,
            events,
            writes,
            surviving_writes: surviving.map(|log| log.writes()),
        }
    }

    /// Returns the journals of the server whose next record is the earliest. Among records with the same time, the
    /// [`Rank`] decides.
    fn earliest<'a, 'b>(
        &self,
        journals: &'a mut [ServerJournals<'b>],
    ) -> Option<&'a mut ServerJournals<'b>> {
        let rank = |journal: &ServerJournals| {
            let Some(Record::Step(step, _)) = &journal.next else {
                return Rank::Local;
            };
            match &step.input {
                Input::Persisted(_) => Rank::FinishedWrite,
                Input::Receive { from, message } => {
                    if self.sent.has(*from, journal.position.id, message) {
                        Rank::SentMessage
                    } else {
                        Rank::UnsentMessage
                    }
                }
                _ => Rank::Local,
            }
        };

        let unfinished = journals.iter_mut().filter(|journal| journal.next.is_some());
        unfinished.min_by(|a, b| a.real.cmp(&b.real).then_with(|| rank(a).cmp(&rank(b))))
    }

    /// Checks the whole cluster, and reports violations at this position.
    fn run_full_check(&mut self, at: Position) {
        self.check_all();
        self.report_violations(at, || "at or before this step".into());
    }

    /// Adds a finding for each new violation. `event` describes what happened.
    fn report_violations(&mut self, at: Position, event: impl Fn() -> String) {
        for violated in self.checks.new_violations() {
            if let Some(shown) = &mut self.shown {
                shown.events.violate(at.id, &violated, &self.servers);
            }
            let Violated { property, why, .. } = violated;
            let finding = at.finding(FindingKind::Violated, why);
            self.findings.push(ReplayFinding {
                property: Some(property),
                ..finding.during(&event())
            });
        }
    }

    /// Takes the next record of a server, and replays it, unless the server's records are held back for now.
    fn take(&mut self, journal: &mut ServerJournals) -> Replayed {
        let position = journal.position;
        let id = position.id;
        self.now_us = journal.real;
        let Some(record) = journal.advance()? else {
            return Ok(());
        };
        self.update_held_back(id, &record)?;

        // An output record that directly follows a step or a start is replayed together with it.
        let has_output = matches!(record, Record::Step(..) | Record::CoreStart(_))
            && journal.next == Some(Record::Output);
        if has_output {
            journal.advance()?;
        }

        let pending = Pending {
            position,
            record,
            has_output,
        };
        let Some(held_back) = self.held_back.get_mut(&id) else {
            return self.replay_record(pending);
        };
        held_back.push(pending);
        Ok(())
    }

    /// Begins or ends the holding back of records, given the next `record` of server `id`.
    ///
    /// A start from a deliberately replaced disk looks like a loss of confirmed writes, but is harmless as long as the
    /// server exchanges no message with the others. So its records are replayed only once it receives a message, or
    /// another server receives one from it. If it restarts before that, they are dropped.
    fn update_held_back(&mut self, id: ServerId, record: &Record) -> Replayed {
        if let Record::CoreStart(start) = record {
            if self.has_lost_data_on_purpose(id, start) {
                self.held_back.insert(id, Vec::new());
            } else {
                self.held_back.remove(&id);
            }
        } else if let Record::Step(step, _) = record
            && let Input::Receive { from, message } = &step.input
            && !self.held_back.is_empty()
        {
            // If the message is not known as sent, it may be among the sender's records that are held back.
            if !self.sent.has(*from, id, message) {
                self.replay_held_back(*from)?;
            }
            self.replay_held_back(id)?;
        }
        Ok(())
    }

    /// Returns whether a server starts from a disk that was replaced, and needs others to commit anything.
    fn has_lost_data_on_purpose(&self, id: ServerId, start: &CoreStart) -> bool {
        if !self.options.replaced_disks.contains(&id) {
            return false;
        }
        let Some(server) = self.servers.get(&id) else {
            return false;
        };

        let (raft, _) = Raft::recover(server.raft().config().clone(), start.durable.clone());
        let voters = raft.membership().voters();
        let commits_alone = voters.majority_satisfies(|voter| voter == id);
        !server.can_contain_after_crash(&start.durable) && !commits_alone
    }

    fn replay_held_back(&mut self, id: ServerId) -> Replayed {
        for pending in self.held_back.remove(&id).unwrap_or_default() {
            self.replay_record(pending)?;
        }
        Ok(())
    }

    fn replay_record(&mut self, pending: Pending) -> Replayed {
        let Pending {
            position: at,
            record,
            has_output,
        } = pending;

        match record {
            Record::CoreStart(start) => self.start(at, &start, has_output),
            Record::Step(taken, Some(outcome)) => {
                self.step(at, taken, RecordedOutcome::Digest(&outcome), has_output)
            }
            Record::Step(taken, None) => {
                self.step(at, taken, RecordedOutcome::Unrecorded, has_output)
            }
            Record::Unfinished(taken) => self.step(at, taken, RecordedOutcome::Panic, false),
            Record::Output => {
                let mut result = StepResult::default();
                self.take_output(at.id, &mut result);
                if let Some(shown) = &mut self.shown {
                    shown.events.release(at.id, &result);
                }
                Ok(())
            }
            Record::End { .. } => Ok(()),
        }
    }

    /// Replays the start of a process, and checks it. With `has_output`, the host took an output right after the start.
    fn start(&mut self, at: Position, start: &CoreStart, has_output: bool) -> Replayed {
        let id = at.id;
        let config = self.config(at, start)?;
        let is_first = !self.servers.contains_key(&id);
        if is_first && start.durable != Durable::default() {
            return Err(refused(format!(
                "{} is the first journal of its server, but the disk was not empty: record from the first start on",
                at.file()
            )));
        }

        // The recovery replaces the state of the previous incarnation, so first compare that state with the disk. A
        // deliberate host bug may change the disk, and then the run is meant to show the consequences instead.
        let lost_writes = if self.options.has_host_bugs {
            None
        } else {
            self.check_disk(at, start)
        };
        let previous = self.servers.get(&id);
        let last_on_disk = start.durable.log.last().index;
        let is_log_shorter =
            previous.is_some_and(|server| last_on_disk < server.disk.log.last().index);
        let core_at_crash = self.core_at_crash(id, &config, &start.durable);

        // Repeat the recovery, which must have the recorded outcome.
        let diverged =
            |Divergence { why, .. }| at.finding(FindingKind::Diverged, format!("on start: {why}"));
        let mut result = self.recover(id, config, start).map_err(diverged)?;
        if has_output {
            self.take_output(id, &mut result);
        }

        // Record the start first, so that the viewer shows a loss of writes as a violation at this event.
        self.record_event(id, start.real_time, Cause::Start, &result);
        if let Some(why) = lost_writes {
            self.show_lost_writes(id, why);
        }

        // Check the properties that a start can violate.
        if !is_first {
            let unchanged_to = None;
            let restarted = true;
            self.servers[&id].check_step(
                &mut self.checks,
                unchanged_to,
                restarted,
                &self.applied_log,
            );
        }
        if let Some(crashed) = core_at_crash {
            self.checks
                .check_restart(&crashed, self.servers[&id].raft());
        }
        if is_log_shorter {
            // The entries that this disk has lost may have been committed.
            self.check_committed(last_on_disk);
        }
        self.check_cluster(Some(id));
        self.report_violations(at, || "on start".into());

        // The checks are done, so the recovered core becomes the state before the next step.
        if let Some(server) = self.servers.get_mut(&id) {
            server.before = server.raft().clone();
        }
        Ok(())
    }

    /// Returns the core of server `id` at its crash, which the proof obligations for a restart compare with the
    /// recovered core. Returns `None` if they do not apply: at the first start, with a planted bug, or if the server
    /// restarts with another initial configuration.
    fn core_at_crash(&self, id: ServerId, config: &Config, found: &Durable) -> Option<Raft> {
        let server = self.servers.get(&id)?;
        let is_same_cluster =
            server.raft().config().initial_membership() == config.initial_membership();
        (self.has_no_planted_bug() && is_same_cluster).then(|| server.at_crash(found))
    }

    /// Marks the last event, the start of server `id`, as a violation: its disk has lost confirmed writes.
    fn show_lost_writes(&mut self, id: ServerId, why: String) {
        if let Some(shown) = &mut self.shown {
            let violated = Violated {
                property: "confirmed writes survive a restart",
                why,
                pair: None,
            };
            shown.events.violate(id, &violated, &self.servers);
        }
    }

    fn has_no_planted_bug(&self) -> bool {
        self.options.without.is_none() && !self.options.has_host_bugs
    }

    /// Returns the settings with which a process started. All initial voters must agree on who they are.
    fn config(&mut self, at: Position, start: &CoreStart) -> Result<Arc<Config>, ReplayFinding> {
        let file = at.file();
        let invalid = |error| {
            refused(format!(
                "{file} records that its server started with invalid settings: {error}"
            ))
        };
        let mut config = start.config.config(at.id).map_err(invalid)?;

        let voters = &start.config.initial_voters;
        if voters.contains(at.id) {
            let agreed = self.initial_voters.get_or_insert_with(|| voters.clone());
            if agreed != voters && !self.options.edited.contains(&at.id) {
                return Err(refused(format!(
                    "{file} has other initial voters than the journals of other servers"
                )));
            }
        }
        if voters.len() >= self.initial.voters().len() {
            self.initial = config.initial_membership().clone();
        }

        if let Some(rule) = self.options.without {
            config = config.without(rule);
        }
        Ok(Arc::new(config))
    }

    /// Starts or restarts server `id` from the disk that its journal records.
    fn recover(
        &mut self,
        id: ServerId,
        config: Arc<Config>,
        start: &CoreStart,
    ) -> Result<StepResult, Divergence> {
        if let Some(server) = self.servers.get_mut(&id) {
            return server.restart(config, start, self.options.empty_store());
        }
        let (server, result) = ReplayedServer::start(&config, start, self.options.empty_store())?;
        self.servers.insert(id, server);
        Ok(result)
    }

    /// Checks that a restarted server found a disk that its previous process can have left behind. If not, adds a
    /// finding, and returns a sentence about it for the viewer.
    fn check_disk(&mut self, at: Position, start: &CoreStart) -> Option<String> {
        let found = &start.durable;
        let server = self.servers.get(&at.id)?;
        if server.can_contain_after_crash(found) {
            return None;
        }

        let disk = if *found == Durable::default() {
            "an empty disk"
        } else {
            "a changed disk"
        };
        let contents = describe_disk(found);
        let confirmed = describe_disk(&server.disk);

        let message = format!(
            "on start: the disk holds {contents}, but in the previous incarnation it had confirmed {confirmed}"
        );
        self.findings
            .push(at.finding(FindingKind::Diverged, message));
        Some(format!(
            "{} restarted with {disk}: it had confirmed {confirmed}",
            at.id
        ))
    }

    /// Replays a step of one server, compares it with the journal, and checks the properties.
    fn step(
        &mut self,
        at: Position,
        taken: RecordedInput,
        recorded: RecordedOutcome<'_>,
        has_output: bool,
    ) -> Replayed {
        let id = at.id;
        self.totals.steps += 1;

        // Some server must have sent the message, unless the hosts have injected bugs.
        if let Input::Receive { from, message } = &taken.input
            && !self.options.has_host_bugs
        {
            self.check_was_sent(at, *from, message)?;
        }

        // A planted bug (a disabled rule or a host bug) breaks the core's contract on purpose, so skip that check then.
        let checks = self.has_no_planted_bug().then_some(&mut self.checks);
        let Some(server) = self.servers.get_mut(&id) else {
            return Ok(());
        };
        let mut result = match server.step(&taken, recorded, &mut self.scratch, checks) {
            Ok(result) => result,
            Err(divergence) => return Err(self.diverged(at, &taken, recorded, &divergence)),
        };
        if has_output {
            self.take_output(id, &mut result);
        }

        self.record_event(id, taken.real_time, Cause::Input(&taken.input), &result);
        self.check_step(id, &taken.input, &result);
        self.report_violations(at, || format!("on {:?}", taken.input));

        // This comes last, because the event and the checks above need `server.before` as it was before the step.
        if let Some(server) = self.servers.get_mut(&id) {
            server.catch_up(taken);
        }
        Ok(())
    }

    /// Checks that a message that arrives at this position is in the journal of its sender.
    fn check_was_sent(&self, at: Position, from: ServerId, message: &Message) -> Replayed {
        if self.sent.has(from, at.id, message) {
            return Ok(());
        }
        if !self.recorded.contains(&from) {
            let why = "another server received messages from it";
            return Err(missing((from, 1), why));
        }

        let Position {
            id,
            incarnation,
            step,
        } = at;
        Err(refused(format!(
            "{id}, incarnation {incarnation}, step {step}: received {message:?} from {from}, but the journals of \
             {from} do not contain it"
        )))
    }

    fn record_event(&mut self, id: ServerId, real: u64, cause: Cause<'_>, result: &StepResult) {
        if let Some(Shown { figures, events }) = &mut self.shown {
            events.record(real, id, cause, &self.servers, result);
            figures.update(real, &self.servers[&id]);
        }
    }

    /// Returns the finding for a step that does not match the journal. If both the replayed core and the process
    /// panicked, the core is at fault, so the finding is a violation and not a divergence.
    fn diverged(
        &mut self,
        at: Position,
        taken: &RecordedInput,
        recorded: RecordedOutcome<'_>,
        divergence: &Divergence,
    ) -> ReplayFinding {
        let Divergence { why, core_panicked } = divergence;
        let event = format!("on {:?}", taken.input);
        let finding = |kind| at.finding(kind, why.clone()).during(&event);
        let both_panicked = matches!(recorded, RecordedOutcome::Panic) && *core_panicked;
        if !both_panicked {
            return finding(FindingKind::Diverged);
        }

        self.checks.record(When::Replay, &Err(why.clone()));
        let violations = self.checks.new_violations();
        ReplayFinding {
            property: violations.first().map(|violated| violated.property),
            ..finding(FindingKind::Violated)
        }
    }
}

/// Describes the contents of a disk, such as `term 2, vote n1, a log up to 5@2`.
fn describe_disk(durable: &Durable) -> String {
    let vote = match durable.voted_for {
        Some(vote) => format!("vote {vote}"),
        None => "no vote".to_string(),
    };
    let snapshot = match &durable.snapshot {
        Some(snapshot) => format!(", a snapshot {snapshot}"),
        None => String::new(),
    };
    let promise = match durable.promise {
        Span(0) => String::new(),
        promise => format!(", promise {promise} µs"),
    };

    let term = durable.term;
    let last = durable.log.last();
    format!("term {term}, {vote}, a log up to {last}{snapshot}{promise}")
}
