//! Replays all servers of a run together, in the order of real time.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftlab_core::{
    Config, Driver, Durable, Entry, Index, Input, LogId, Membership, NodeId, Payload, Raft, Span,
    Voters,
};
use raftlab_model::{self as model, Ghosts};
use raftlab_node::journal::{CoreStart, Record, Step};
use raftlab_viewer::Verdict;

use super::applied_log::AppliedLog;
use super::events::{Cause, Events};
use super::figures::Figures;
use super::properties::{PropertyChecks, Violated, When};
use super::read::{self, Position, ServerJournals, missing};
use super::report::{FindingKind, ReplayFinding, Report, Totals, refused};
use super::sent_messages::SentMessages;
use super::server::{Divergence, RecordedOutcome, Server, StepResult};
use super::state_machine::TakenSnapshots;
use super::writes::Writes;
use super::{Journals, Options};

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
    recorded: Vec<NodeId>,
    /// Servers after the last step.
    pub servers: BTreeMap<NodeId, Server>,
    pub(super) applied_log: AppliedLog,
    pub(super) sent: SentMessages,
    pub(super) writes: Writes,
    /// Real time of the record that is being replayed, in microseconds.
    pub(super) now_us: u64,
    /// Results of the checks.
    pub checks: PropertyChecks,
    pub(super) totals: Totals,
    /// Numbers for reports, and events for the viewer. `None` if only the verdict is needed.
    shown: Option<(Figures, Events)>,
    /// Highest commitIndex that any server has had.
    pub(super) highest_commit: Index,
    pub(super) snapshots_taken: TakenSnapshots,
    findings: Vec<ReplayFinding>,
    /// Initial voters of the first server that is one of them.
    initial_voters: Option<Voters>,
    /// Largest initial configuration of any server. Servers that joined later do not know it.
    pub(super) initial: Membership,
    /// Records of incarnations that started from a replaced disk. They are replayed only if the server takes part.
    held_back: BTreeMap<NodeId, Vec<(Position, Record, bool)>>,
    scratch: Vec<u8>,
}

/// The result of replaying some records. An error ends the replay: the journals are missing, damaged or contradictory,
/// or a server's output differs from that of the replayed core, so that its later steps cannot be checked.
type Replayed = Result<(), ReplayFinding>;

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
        let Options {
            faults,
            all_events_from,
            is_verdict_only,
            ..
        } = &self.options;
        let mut events = Events::new(
            steps > STEPS_WITH_ALL_EVENTS || all_events_from.is_some(),
            faults.clone(),
        );
        events.all_from = *all_events_from;
        events.outages = self.options.outages.clone();
        events.keeps_changes = self.options.keeps_changes;
        self.shown = (!is_verdict_only).then(|| (Figures::new(faults.clone()), events));
        let mut next_full_check = FULL_CHECK_INTERVAL;
        while let Some(journal) = self.earliest(&mut journals) {
            self.take(journal)?;
            while let Some(Record::Output | Record::End { .. }) = journal.next {
                self.take(journal)?;
            }
            if self.totals.steps >= next_full_check {
                next_full_check = self.totals.steps + FULL_CHECK_INTERVAL;
                self.run_full_check(journal.position);
            }
        }
        if let Some(journal) = journals
            .iter()
            .find(|journal| self.servers.contains_key(&journal.position.id))
        {
            self.run_full_check(journal.position);
        }
        let why = "this server is an initial voter, and may have been part of a majority";
        let mut initial_voters = self.initial_voters.iter().flat_map(Voters::iter);
        let is_missing =
            |id: &NodeId| !self.recorded.contains(id) && !self.options.never_started.contains(id);
        initial_voters
            .find(is_missing)
            .map_or(Ok(()), |id| Err(missing((id, 1), why)))
    }

    /// Returns the current state of each server in the form of the model. Unsynced writes count as written. A server
    /// that is not in `running` is returned as it is after a restart.
    pub fn model_servers(&self, running: &[NodeId]) -> Vec<model::Server> {
        let end = self.applied_log.end();
        let term = self
            .servers
            .values()
            .map(|server| server.raft().term())
            .max()
            .unwrap_or_default();
        self.servers
            .iter()
            .map(|(id, server)| {
                let applied = (1..=end.0.min(server.highest_applied.0)).map(Index);
                let applied: Vec<_> = applied
                    .filter_map(|index| self.applied_log.entry(index))
                    .collect();
                let ghosts = Ghosts {
                    committed_in: vec![term; applied.len()],
                    applied,
                    ..server.ghosts.clone()
                };
                let (mut raft, mut disk, mut applied) =
                    (server.raft().clone(), server.disk.clone(), server.applied);
                server
                    .unsynced()
                    .writes()
                    .iter()
                    .for_each(|write| disk.apply(write));
                if !running.contains(id) {
                    (raft, _) = Raft::recover(raft.config().clone(), disk.clone());
                    applied = raft.log().base().index;
                }
                model::Server {
                    applied,
                    ghosts,
                    ..model::Server::new(Driver::resume(raft), disk)
                }
            })
            .collect()
    }

    /// Returns the report. `stopped` is the reason if the replay stopped early.
    pub fn report(mut self, stopped: Option<ReplayFinding>) -> Report {
        let writes = stopped.is_none().then_some(self.writes.list);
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
        if let Some((figures, events)) = &mut self.shown {
            figures.keep_last_advance();
            for (id, server) in &self.servers {
                figures.set_applied(*id, server.applied, server.state_machine.digest);
            }
            events.finish(&self.servers);
        }
        let verdict = match self.findings.iter().map(|finding| finding.kind).max() {
            Some(worst) => worst.verdict(),
            None if leaders == 0 || totals.applied == 0 => Verdict::Vacuous,
            None => Verdict::Verified,
        };
        let (figures, events) = self.shown.unwrap_or_default();
        Report {
            verdict,
            totals,
            findings: self.findings,
            properties: self.checks.all,
            figures,
            events,
            writes,
        }
    }

    /// Returns the journals whose next record is the earliest.
    ///
    /// Several records can have the same time. Causes must come before their effects: a finished write first, then
    /// other local events, then messages whose sending was already replayed.
    fn earliest<'a, 'b>(
        &self,
        journals: &'a mut [ServerJournals<'b>],
    ) -> Option<&'a mut ServerJournals<'b>> {
        let rank = |journal: &ServerJournals| match &journal.next {
            Some(Record::Step(
                Step {
                    input: Input::Persisted(_),
                    ..
                },
                _,
            )) => 0,
            Some(Record::Step(
                Step {
                    input: Input::Receive { from, message },
                    ..
                },
                _,
            )) => 2 + u8::from(!self.sent.has(*from, journal.position.id, message)),
            _ => 1,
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
            if let Some((_, events)) = &mut self.shown {
                events.violate(at.id, &violated, &self.servers);
            }
            let Violated { property, why, .. } = violated;
            let finding = at.finding(FindingKind::Violated, why);
            self.findings.push(ReplayFinding {
                property: Some(property),
                ..finding.during(&event())
            });
        }
    }

    /// Takes the next record of a server, and replays it unless it is held back.
    fn take(&mut self, journal: &mut ServerJournals) -> Replayed {
        let (at, id) = (journal.position, journal.position.id);
        self.now_us = journal.real;
        let Some(record) = journal.advance()? else {
            return Ok(());
        };
        match &record {
            Record::CoreStart(start) if self.has_lost_data_on_purpose(id, start) => {
                self.held_back.insert(id, Vec::new());
            }
            Record::CoreStart(_) => _ = self.held_back.remove(&id),
            Record::Step(
                Step {
                    input: Input::Receive { from, message },
                    ..
                },
                _,
            ) if !self.held_back.is_empty() => {
                if !self.sent.has(*from, id, message) {
                    self.replay_held_back(*from)?;
                }
                self.replay_held_back(id)?;
            }
            _ => {}
        }
        let has_output = matches!(record, Record::Step(..) | Record::CoreStart(_))
            && journal.next == Some(Record::Output);
        if has_output {
            journal.advance()?;
        }
        let Some(held_back) = self.held_back.get_mut(&id) else {
            return self.replay_record(at, record, has_output);
        };
        held_back.push((at, record, has_output));
        Ok(())
    }

    /// Returns whether a server starts from a disk that was replaced, and needs others to commit anything.
    fn has_lost_data_on_purpose(&self, id: NodeId, start: &CoreStart) -> bool {
        let Some(server) = self
            .servers
            .get(&id)
            .filter(|_| self.options.replaced_disks.contains(&id))
        else {
            return false;
        };
        let (raft, _) = Raft::recover(server.raft().config().clone(), start.durable.clone());
        !server.can_contain_after_crash(&start.durable)
            && !raft
                .membership()
                .voters()
                .majority_satisfies(|voter| voter == id)
    }

    fn replay_held_back(&mut self, id: NodeId) -> Replayed {
        let mut records = self.held_back.remove(&id).into_iter().flatten();
        records.try_for_each(|(at, record, has_output)| self.replay_record(at, record, has_output))
    }

    /// Replays a record. If it `has_output`, the host took an output right after it, which is shown as the result of its step.
    fn replay_record(&mut self, at: Position, record: Record, has_output: bool) -> Replayed {
        let id = at.id;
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
                self.take_output(id, &mut result);
                if let Some((_, events)) = &mut self.shown {
                    events.release(id, &result);
                }
                Ok(())
            }
            Record::End { .. } => Ok(()),
        }
    }

    /// Replays the start of a process.
    fn start(&mut self, at: Position, start: &CoreStart, has_output: bool) -> Replayed {
        let (id, config) = (at.id, self.config(at, start)?);
        let is_first = !self.servers.contains_key(&id);
        if is_first && start.durable != Durable::default() && !self.accept_backup(&start.durable) {
            return Err(refused(format!(
                "{} is the first journal of its server, but the disk was not empty: record from the first start on",
                at.file()
            )));
        }
        let lost = if self.options.has_host_bugs {
            None
        } else {
            self.check_disk(at, start)
        };
        let confirmed = self
            .servers
            .get(&id)
            .map(|server| server.disk.log.last().index);
        let found = start.durable.log.last().index;
        let truncated_after = confirmed
            .filter(|confirmed| found < *confirmed)
            .map(|_| found);
        let diverged =
            |Divergence { why, .. }| at.finding(FindingKind::Diverged, format!("on start: {why}"));
        // The rules assume that a server keeps its first configuration.
        let crashed = self.servers.get(&id).filter(|server| {
            self.has_no_planted_bug()
                && server.raft().config().initial_membership() == config.initial_membership()
        });
        let crashed = crashed.map(|server| server.at_crash(&start.durable));
        let mut result = self.recover(id, config, start).map_err(diverged)?;
        if has_output {
            self.take_output(id, &mut result);
        }
        self.record_event(id, start.real_time, Cause::Start, &result);
        if let (Some((_, events)), Some(why)) = (&mut self.shown, lost) {
            let violated = Violated {
                property: "confirmed writes survive a restart",
                why,
                pair: None,
            };
            events.violate(id, &violated, &self.servers);
        }
        if !is_first {
            self.checks
                .check_step(&self.servers[&id], None, true, &self.applied_log);
        }
        if let Some(crashed) = crashed {
            self.checks
                .check_restart(&crashed, self.servers[&id].raft());
        }
        if let Some(after) = truncated_after {
            self.check_committed(after);
        }
        self.check_cluster(Some(id));
        self.report_violations(at, || "on start".into());
        self.servers
            .entry(id)
            .and_modify(|server| server.before = server.raft().clone());
        Ok(())
    }

    /// Returns whether a disk holds only the backup from which the cluster was restored. The first such disk defines it.
    fn accept_backup(&mut self, durable: &Durable) -> bool {
        let Some(snapshot) = durable.snapshot.as_deref() else {
            return false;
        };
        if !self.options.is_restored || !durable.log.entries().is_empty() {
            return false;
        }

        if self.servers.is_empty() {
            // The entries behind the backup belong to another cluster. No-ops stand in for them.
            let LogId { term, index: last } = snapshot.last;
            for index in 1..=last.0 {
                let entry = Entry {
                    id: LogId::new(term, Index(index)),
                    payload: Payload::Noop,
                };
                self.applied_log.push(&entry, term, NodeId(0));
            }
            self.snapshots_taken.add_backup(snapshot);
        }
        self.snapshots_taken.contains(snapshot)
    }

    fn has_no_planted_bug(&self) -> bool {
        self.options.without.is_none() && !self.options.has_host_bugs
    }

    /// Returns the settings with which a process started. All initial voters must agree on who they are.
    fn config(&mut self, at: Position, start: &CoreStart) -> Result<Arc<Config>, ReplayFinding> {
        let (file, voters) = (at.file(), &start.config.initial_voters);
        let invalid = |error| {
            refused(format!(
                "{file} records that its server started with invalid settings: {error}"
            ))
        };
        let config = start.config.config(at.id).map_err(invalid)?;
        if voters.contains(at.id)
            && self.initial_voters.get_or_insert_with(|| voters.clone()) != voters
            && !self.options.edited.contains(&at.id)
        {
            return Err(refused(format!(
                "{file} has other initial voters than the journals of other servers"
            )));
        }
        if voters.len() >= self.initial.voters().len() {
            self.initial = config.initial_membership().clone();
        }
        Ok(Arc::new(
            self.options
                .without
                .into_iter()
                .fold(config, Config::without),
        ))
    }

    fn recover(
        &mut self,
        id: NodeId,
        config: Arc<Config>,
        start: &CoreStart,
    ) -> Result<StepResult, Divergence> {
        if let Some(server) = self.servers.get_mut(&id) {
            return server.restart(config, start, self.options.empty_store());
        }
        let (server, result) = Server::start(&config, start, self.options.empty_store())?;
        self.servers.insert(id, server);
        Ok(result)
    }

    /// Checks that a restarted server found a disk that its previous process can have left behind. If not, returns what
    /// is wrong, in a sentence.
    fn check_disk(&mut self, at: Position, start: &CoreStart) -> Option<String> {
        let found = &start.durable;
        let server = self.servers.get(&at.id)?;
        if server.can_contain_after_crash(found) {
            return None;
        }
        let short = |durable: &Durable| {
            let vote = durable
                .voted_for
                .map_or("no vote".to_string(), |vote| format!("vote {vote}"));
            let snapshot = durable
                .snapshot
                .as_ref()
                .map_or(String::new(), |snapshot| format!(", a snapshot {snapshot}"));
            let promise = match durable.promise {
                Span(0) => String::new(),
                promise => format!(", promise {promise} µs"),
            };
            format!(
                "term {}, {vote}, a log up to {}{snapshot}{promise}",
                durable.term,
                durable.log.last()
            )
        };
        let disk = if *found == Durable::default() {
            "an empty disk"
        } else {
            "a changed disk"
        };
        let (found, confirmed) = (short(found), short(&server.disk));
        let lost = format!(
            "{} restarted with {disk}: it had confirmed {confirmed}",
            at.id
        );
        let message = format!(
            "on start: the disk holds {found}, but in the previous incarnation it had confirmed {confirmed}"
        );
        self.findings
            .push(at.finding(FindingKind::Diverged, message));
        Some(lost)
    }

    /// Replays a step of one server, compares it with the journal, and checks the properties.
    fn step(
        &mut self,
        at: Position,
        taken: Step,
        recorded: RecordedOutcome<'_>,
        has_output: bool,
    ) -> Replayed {
        let id = at.id;
        self.totals.steps += 1;
        if let Input::Receive { from, message } = &taken.input
            && !self.options.has_host_bugs
            && !self.sent.has(*from, id, message)
        {
            if !self.recorded.contains(from) {
                return Err(missing(
                    (*from, 1),
                    "another server received messages from it",
                ));
            }
            let Position {
                incarnation, step, ..
            } = at;
            return Err(refused(format!(
                "{id}, incarnation {incarnation}, step {step}: received {message:?} from {from}, but the journals of \
                 {from} do not contain it"
            )));
        }
        let is_correct = self.has_no_planted_bug();
        let Some(server) = self.servers.get_mut(&id) else {
            return Ok(());
        };
        let mut result = server
            .step(
                &taken,
                recorded,
                &mut self.scratch,
                is_correct.then_some(&mut self.checks),
            )
            .map_err(|divergence| self.diverged(at, &taken, recorded, &divergence))?;
        if has_output {
            self.take_output(id, &mut result);
        }
        self.record_event(id, taken.real_time, Cause::Input(&taken.input), &result);
        self.check_step(id, &taken.input, &result);
        self.report_violations(at, || format!("on {:?}", taken.input));
        self.servers
            .entry(id)
            .and_modify(|server| server.catch_up(taken));
        Ok(())
    }

    fn record_event(&mut self, id: NodeId, real: u64, cause: Cause<'_>, result: &StepResult) {
        if let Some((figures, events)) = &mut self.shown {
            events.record(real, id, cause, &self.servers, result);
            figures.update(real, &self.servers[&id]);
        }
    }

    /// Returns the finding for a step that does not match the journal. If both core and process panicked, the core is
    /// at fault.
    fn diverged(
        &mut self,
        at: Position,
        taken: &Step,
        recorded: RecordedOutcome<'_>,
        divergence: &Divergence,
    ) -> ReplayFinding {
        let Divergence { why, core_panicked } = divergence;
        let event = format!("on {:?}", taken.input);
        let finding = |kind| at.finding(kind, why.clone()).during(&event);
        if matches!(recorded, RecordedOutcome::Panic) && *core_panicked {
            self.checks.record(When::Replay, &Err(why.clone()));
            let property = self
                .checks
                .new_violations()
                .first()
                .map(|violated| violated.property);
            return ReplayFinding {
                property,
                ..finding(FindingKind::Violated)
            };
        }
        finding(FindingKind::Diverged)
    }
}
