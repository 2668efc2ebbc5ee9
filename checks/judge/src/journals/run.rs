//! Replays all servers of a run together, in the order of real time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raftlab_core::{Config, DiskQueue, Durable, Index, Input, LogId, NodeId, Raft, Rule, Span, Voters};
use raftlab_model::{self as model, Ghosts};
use raftlab_node::journal::{self, CoreStart, Record, Step};

use super::Options;
use super::applied_log::AppliedLog;
use super::events::{Cause, Events};
use super::figures::Figures;
use super::properties::{PropertyChecks, When};
use super::read::{self, InputError, Position, ServerJournals};
use super::report::{Finding, Kind, Report, Totals};
use super::sent_messages::SentMessages;
use super::server::{Divergence, RecordedOutcome, Server, StepResult};
use super::state_machine::StateMachine;
use super::writes::Writes;

/// Number of steps between two checks of the whole cluster.
const FULL_CHECK_INTERVAL: u64 = 10_000;

/// Maximum number of steps up to which every event is kept. Of a longer run, only key events are kept: a page has no room
/// for more.
const STEPS_WITH_ALL_EVENTS: u64 = 2_000;

/// A run that is being replayed.
#[derive(Debug)]
pub struct Run {
    journals: BTreeMap<NodeId, ServerJournals>,
    /// Servers after the last step.
    pub servers: BTreeMap<NodeId, Server>,
    pub(super) state_machines: BTreeMap<NodeId, StateMachine>,
    pub(super) applied_log: AppliedLog,
    pub(super) sent: SentMessages,
    pub(super) writes: Writes,
    /// Real time of the record that is being replayed, in microseconds.
    pub(super) now_us: u64,
    /// Results of the checks.
    pub checks: PropertyChecks,
    pub(super) totals: Totals,
    /// Numbers for reports. `None` if the journals were kept in memory.
    figures: Option<Figures>,
    /// Events for the viewer. `None` if the journals were kept in memory.
    events: Option<Events>,
    /// Highest commitIndex that any server has had.
    pub(super) highest_commit: Index,
    /// Fingerprints of the snapshots that servers took themselves, by the last entry of the snapshot.
    pub(super) snapshots_taken: BTreeMap<LogId, u64>,
    findings: Vec<Finding>,
    /// Initial voters of the cluster.
    initial_voters: Option<Voters>,
    /// Servers that were started with other initial voters on purpose.
    edited: BTreeSet<NodeId>,
    has_host_bugs: bool,
    without: Option<Rule>,
    /// Number of replayed steps at which the whole cluster is checked next.
    next_full_check: u64,
    scratch: Vec<u8>,
}

impl Position {
    fn finding(self, kind: Kind, message: String) -> Finding {
        Finding { kind, position: Some(self), property: None, message }
    }
}

/// The reason why a replay stops before the journals end.
#[derive(Debug)]
pub enum Stop {
    /// The journals cannot be checked: one is missing, damaged or contradictory.
    Input(InputError),
    /// A server's recorded output differs from that of the replayed core, so its later steps cannot be checked.
    Diverged(Finding),
}

impl From<InputError> for Stop {
    fn from(error: InputError) -> Stop {
        Stop::Input(error)
    }
}

impl Run {
    /// Finds the journals in a directory and checks that they are complete.
    ///
    /// # Errors
    ///
    /// Fails if a journal is missing or incomplete.
    pub fn open(dir: &Path, options: &Options) -> Result<Run, InputError> {
        let (found, steps) = read::find(dir, &options.killed)?;
        for (id, starts) in &options.starts {
            if found.get(id).map_or(0, |incarnations| incarnations.len() as u64) < *starts {
                return Err(InputError::Missing(
                    journal::name(*id, *starts),
                    "the run started this incarnation",
                ));
            }
        }
        let incarnations = found.values().map(|incarnations| incarnations.len() as u64).sum();
        let totals = Totals { servers: found.len() as u64, incarnations, ..Totals::default() };
        let journals =
            found.into_iter().map(|(id, incarnations)| Ok((id, ServerJournals::new(incarnations)?)));
        let run = Run::new(journals.collect::<Result<_, InputError>>()?, totals, options);
        let is_brief = steps > STEPS_WITH_ALL_EVENTS || options.all_events_from.is_some();
        let mut events = Events::new(is_brief, options.faults.clone());
        events.all_from = options.all_events_from;
        Ok(Run { figures: Some(Figures::new(options.faults.clone())), events: Some(events), ..run })
    }

    /// Opens journals that were kept in memory.
    ///
    /// # Errors
    ///
    /// Fails if their first records are invalid.
    pub fn from_records(
        recorded: BTreeMap<NodeId, Vec<Vec<Record>>>,
        options: &Options,
    ) -> Result<Run, InputError> {
        let incarnations = recorded.values().map(|incarnations| incarnations.len() as u64).sum();
        let totals = Totals { servers: recorded.len() as u64, incarnations, ..Totals::default() };
        let journals = recorded
            .into_iter()
            .map(|(id, incarnations)| Ok((id, ServerJournals::new(read::from_records(id, incarnations)?)?)));
        Ok(Run::new(journals.collect::<Result<_, InputError>>()?, totals, options))
    }

    /// Creates a run before its first step.
    pub(super) fn new(journals: BTreeMap<NodeId, ServerJournals>, totals: Totals, options: &Options) -> Run {
        Run {
            journals,
            servers: BTreeMap::new(),
            state_machines: BTreeMap::new(),
            applied_log: AppliedLog::default(),
            sent: SentMessages::default(),
            writes: Writes::new(options.keys.clone()),
            now_us: 0,
            checks: PropertyChecks::default(),
            findings: Vec::new(),
            totals,
            figures: None,
            events: None,
            initial_voters: None,
            edited: options.edited.clone(),
            has_host_bugs: options.has_host_bugs,
            without: options.without,
            highest_commit: Index(0),
            snapshots_taken: BTreeMap::new(),
            next_full_check: FULL_CHECK_INTERVAL,
            scratch: Vec::new(),
        }
    }

    /// Replays all journals.
    ///
    /// # Errors
    ///
    /// Returns why the replay stopped early.
    pub fn replay(&mut self) -> Result<(), Stop> {
        while let Some(id) = self.next() {
            self.take(id)?;
            while let Some(Record::Batch | Record::End { .. }) = self.journals[&id].peek() {
                self.take(id)?;
            }
            if self.totals.steps >= self.next_full_check {
                self.next_full_check = self.totals.steps + FULL_CHECK_INTERVAL;
                self.run_full_check(id);
            }
        }
        if let Some(id) = self.servers.keys().next() {
            self.run_full_check(*id);
        }
        let mut initial_voters = self.initial_voters.iter().flat_map(Voters::iter);
        match initial_voters.find(|voter| !self.journals.contains_key(voter)) {
            Some(id) => {
                let why = "this server is an initial voter, and may have been part of a majority";
                Err(InputError::Missing(journal::name(id, 1), why).into())
            }
            None => Ok(()),
        }
    }

    /// Returns the current state of each server in the form of the model. Unsynced writes count as written. A server
    /// that is not in `running` is returned as it is after a restart.
    pub fn model_servers(&self, running: &[NodeId]) -> Vec<model::Server> {
        let end = self.applied_log.end();
        let term = self.servers.values().map(|server| server.raft.term()).max().unwrap_or_default();
        self.servers
            .iter()
            .map(|(id, server)| {
                let applied = (1..=end.0.min(server.highest_applied.0)).map(Index);
                let applied: Vec<_> = applied.filter_map(|index| self.applied_log.entry(index)).collect();
                let ghosts = Ghosts { committed_in: vec![term; applied.len()], applied, ..server.ghosts() };
                let mut own = server.in_model(&server.raft);
                server.unsynced().writes().iter().for_each(|write| own.disk.apply(write));
                (own.writing, own.queue) = (None, DiskQueue::default());
                if !running.contains(id) {
                    (own.raft, _) = Raft::recover(Arc::new(server.raft.config().clone()), own.disk.clone());
                    own.applied = own.raft.log().base().index;
                }
                model::Server { ghosts, ..own }
            })
            .collect()
    }

    /// Returns the report. `stopped` is the reason if the replay stopped early.
    pub fn report(mut self, stopped: Option<Stop>, took: Duration) -> Report {
        let writes = stopped.is_none().then_some(self.writes.list);
        match stopped {
            Some(Stop::Input(error)) => self.findings.push(Finding::of_input(&error)),
            Some(Stop::Diverged(finding)) => self.findings.push(finding),
            None => {}
        }
        self.totals.applied = self.applied_log.end().0;
        self.totals.leaders = self.servers.values().map(|server| server.led_terms.len() as u64).sum();
        if let Some(figures) = &mut self.figures {
            figures.keep_last_advance();
            for (id, server) in &self.servers {
                let digest =
                    self.state_machines.get(id).map(|state_machine| state_machine.digest).unwrap_or_default();
                figures.set_applied(*id, server.applied, digest);
            }
        }
        if let Some(events) = &mut self.events {
            events.finish(&self.servers);
        }
        let figures = self.figures.take().unwrap_or_default();
        let events = self.events.take().unwrap_or_default();
        Report { figures, events, writes, ..Report::new(self.findings, &self.checks, self.totals, took) }
    }

    /// Returns the server whose next record is the earliest.
    ///
    /// Several records can have the same time. Causes must come before their effects: a finished write first, then
    /// other local events, then messages whose sending was already replayed.
    fn next(&self) -> Option<NodeId> {
        let real = self
            .journals
            .values()
            .filter(|journal| journal.peek().is_some())
            .map(ServerJournals::real)
            .min()?;
        let rank = |id: NodeId, journal: &ServerJournals| match journal.peek() {
            Some(Record::Step(Step { input: Input::Persisted(_), .. }, _)) => 0,
            Some(Record::Step(Step { input: Input::Receive { from, message }, .. }, _)) => {
                2 + u8::from(!self.sent.has(*from, id, message))
            }
            _ => 1,
        };
        let now: Vec<_> = self
            .journals
            .iter()
            .filter(|(_, journal)| journal.peek().is_some() && journal.real() == real)
            .collect();
        match now.as_slice() {
            [(id, _)] => Some(**id),
            several => several.iter().min_by_key(|(id, journal)| rank(**id, journal)).map(|(id, _)| **id),
        }
    }

    /// Checks the whole cluster. Violations are reported at the current position of server `id`.
    fn run_full_check(&mut self, id: NodeId) {
        self.check_all();
        let start = Position { id, incarnation: 0, step: 0 };
        let at = self.journals.get(&id).map_or(start, |journal| journal.position(id));
        self.report_violations(at, || "at or before this step".into());
    }

    /// Adds a finding for each new violation. `event` describes what happened.
    fn report_violations(&mut self, at: Position, event: impl Fn() -> String) {
        for (property, why) in self.checks.new_violations() {
            if let Some(events) = &mut self.events {
                events.violate(at.id, property, &why, &self.servers);
            }
            let finding = at.finding(Kind::Violated, format!("{}: {why}", event()));
            self.findings.push(Finding { property: Some(property), ..finding });
        }
    }

    fn take(&mut self, id: NodeId) -> Result<(), Stop> {
        let Some(journal) = self.journals.get_mut(&id) else { return Ok(()) };
        let at = journal.position(id);
        self.now_us = journal.real();
        match journal.pop()? {
            Some(Record::CoreStart(began)) => self.start(at, &began),
            Some(Record::Step(taken, Some(outcome))) => {
                self.step(at, taken, RecordedOutcome::Outcome(&outcome))
            }
            Some(Record::Step(taken, None)) => self.step(at, taken, RecordedOutcome::Unrecorded),
            Some(Record::Unfinished(taken)) => self.step(at, taken, RecordedOutcome::Panic),
            Some(Record::Batch) => {
                let batch = self.servers.get_mut(&id).map(Server::start_write);
                match batch.unwrap_or(Err("a disk write starts before the server has started")) {
                    Ok(result) => {
                        self.process_output(at, &result);
                        if let Some(events) = &mut self.events {
                            events.release(id, &result);
                        }
                    }
                    Err(what) => {
                        let file = journal::name(id, at.incarnation);
                        return Err(InputError::Contradiction { file, step: at.step, what }.into());
                    }
                }
                Ok(())
            }
            Some(Record::End { .. }) | None => Ok(()),
        }
    }

    /// Replays the start of a process.
    fn start(&mut self, at: Position, began: &CoreStart) -> Result<(), Stop> {
        let id = at.id;
        let file = || journal::name(id, at.incarnation);
        let config = began.config.config(id);
        let config = config.map_err(|error| InputError::InvalidConfig { file: file(), error })?;
        if config.initial_membership().voters().contains(id) {
            let initial_voters =
                self.initial_voters.get_or_insert_with(|| began.config.initial_voters.clone());
            if *initial_voters != began.config.initial_voters && !self.edited.contains(&id) {
                return Err(InputError::OtherInitialVoters(file()).into());
            }
        }
        let config = Arc::new(self.without.iter().fold(config, |config, rule| config.without(*rule)));
        let is_first = !self.servers.contains_key(&id);
        if is_first && began.durable != Durable::default() {
            return Err(InputError::NotFromStart(file()).into());
        }
        let lost = if self.has_host_bugs { None } else { self.check_disk(at, began) };
        let confirmed = self.servers.get(&id).map(|server| server.disk.log.last().index);
        let found = began.durable.log.last().index;
        let truncated_after = confirmed.filter(|confirmed| found < *confirmed).map(|_| found);
        let stop = |divergence: Divergence| {
            Stop::Diverged(at.finding(Kind::Diverged, format!("on start: {}", divergence.why)))
        };
        let result = self.recover(id, config, began).map_err(stop)?;
        self.state_machines.insert(id, StateMachine::default());
        self.process_output(at, &result);
        self.record_event(id, began.real_time, Cause::Start, &result);
        if let (Some(events), Some(lost)) = (&mut self.events, lost) {
            events.violate(id, "confirmed writes survive a restart", &lost, &self.servers);
        }
        let server = &self.servers[&id];
        if !is_first {
            self.checks.check_step(server, None, true, &self.applied_log);
        }
        if let Some(after) = truncated_after {
            self.checks.check_committed(&self.servers, after, &self.applied_log);
        }
        self.checks.check_cluster(&self.servers, Some(id), &self.applied_log);
        self.report_violations(at, || "on start".into());
        self.servers.entry(id).and_modify(|server| server.before = server.raft.clone());
        self.update_figures(id, began.real_time);
        Ok(())
    }

    fn recover(
        &mut self,
        id: NodeId,
        config: Arc<Config>,
        began: &CoreStart,
    ) -> Result<StepResult, Divergence> {
        if let Some(server) = self.servers.get_mut(&id) {
            return server.restart(config, began);
        }
        let (server, result) = Server::start(&config, began)?;
        self.servers.insert(id, server);
        Ok(result)
    }

    /// Checks that a restarted server found a disk that its previous process can have left behind. If not, returns what
    /// is wrong, in a sentence.
    fn check_disk(&mut self, at: Position, began: &CoreStart) -> Option<String> {
        let found = &began.durable;
        let server = self.servers.get(&at.id)?;
        // The disk may have gained a lease promise (how long the server refuses to vote). A server with leases writes
        // it before its core starts, because an older version may have promised without writing it down.
        let is_added = began.config.features.lease().is_some_and(|lease| lease.promise == found.promise);
        let before = Durable { promise: Span(0), ..found.clone() };
        if server.can_contain_after_crash(found) || is_added && server.can_contain_after_crash(&before) {
            return None;
        }
        let short = |durable: &Durable| {
            let vote = durable.voted_for.map_or("no vote".to_string(), |vote| format!("vote {vote}"));
            let snapshot = durable
                .snapshot
                .as_ref()
                .map_or(String::new(), |snapshot| format!(", a snapshot {snapshot}"));
            let promise = match durable.promise {
                Span(0) => String::new(),
                promise => format!(", promise {promise} µs"),
            };
            format!("term {}, {vote}, a log up to {}{snapshot}{promise}", durable.term, durable.log.last())
        };
        let disk = if *found == Durable::default() { "an empty disk" } else { "a changed disk" };
        let (found, confirmed) = (short(found), short(&server.disk));
        let lost = format!("{} restarted with {disk}: it had confirmed {confirmed}", at.id);
        let message = format!(
            "on start: the disk holds {found}, but in the previous incarnation it had confirmed {confirmed}"
        );
        self.findings.push(at.finding(Kind::Diverged, message));
        Some(lost)
    }

    /// Replays a step of one server, compares it with the journal, and checks the properties.
    fn step(&mut self, at: Position, taken: Step, recorded: RecordedOutcome<'_>) -> Result<(), Stop> {
        let id = at.id;
        self.totals.steps += 1;
        if let Input::Receive { from, message } = &taken.input
            && !self.has_host_bugs
            && !self.sent.has(*from, id, message)
        {
            return Err(self.never_sent(at, *from, format!("{message:?}")).into());
        }
        let Some(server) = self.servers.get_mut(&id) else { return Ok(()) };
        let result = server
            .step(&taken, recorded, &mut self.scratch)
            .map_err(|divergence| self.diverged(at, &taken, recorded, &divergence))?;
        self.process_output(at, &result);
        self.record_event(id, taken.real_time, Cause::Input(&taken.input), &result);
        self.check_step(id, &taken.input, &result);
        self.report_violations(at, || format!("on {:?}", taken.input));
        self.update_figures(id, taken.real_time);
        self.servers.entry(id).and_modify(|server| server.catch_up(taken));
        Ok(())
    }

    fn record_event(&mut self, id: NodeId, real: u64, cause: Cause<'_>, result: &StepResult) {
        if let Some(events) = &mut self.events {
            events.record(real, id, cause, &self.servers, result);
        }
    }

    fn update_figures(&mut self, id: NodeId, real: u64) {
        if let (Some(figures), Some(server)) = (&mut self.figures, self.servers.get(&id)) {
            figures.update(real, server);
        }
    }

    fn never_sent(&self, at: Position, from: NodeId, message: String) -> InputError {
        if !self.journals.contains_key(&from) {
            let file = journal::name(from, 1);
            return InputError::Missing(file, "another server received messages from it");
        }
        let Position { id: server, incarnation, step } = at;
        InputError::NeverSent { server, incarnation, step, from, message }
    }

    /// Returns the finding for a step that does not match the journal. If both core and process panicked, the core is
    /// at fault.
    fn diverged(
        &mut self,
        at: Position,
        taken: &Step,
        recorded: RecordedOutcome<'_>,
        divergence: &Divergence,
    ) -> Stop {
        let Divergence { why, core_panicked } = divergence;
        let message = format!("on {:?}: {why}", taken.input);
        if matches!(recorded, RecordedOutcome::Panic) && *core_panicked {
            self.checks.record(When::Replay, &Err(why.clone()));
            let property = self.checks.new_violations().first().map(|(name, _)| *name);
            return Stop::Diverged(Finding { property, ..at.finding(Kind::Violated, message) });
        }
        Stop::Diverged(at.finding(Kind::Diverged, message))
    }
}
