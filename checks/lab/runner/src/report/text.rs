//! The scenario and the results of its run, as text for a reviewer. For a simulated run it depends only on the seed.

use raftlab_api::event::EventKind;
use raftlab_common::format::{duration, grouped};
use raftlab_judge::journals::{Commit, Events, Figures};
use raftlab_scenario::Time;
use raftlab_viewer::decision::Subject;
use raftlab_viewer::stream::{Event, Kind, ServerState};
use raftlab_workload::operation::{Operation, Outcome};

use super::Report;
use crate::judge::{Check, Failover, phases};
use crate::monitoring::EventLine;
use crate::record::Record;
use crate::table::{NONE, Table};
use crate::transcript::transcript;

/// Number of the first operations that are listed, besides the single requests.
const OPERATIONS_MAX: usize = 24;

/// Number of the newest entries that are listed of a log.
const ENTRIES_MAX: usize = 5;

/// Number of terms that are listed for a server.
const TERMS_MAX: usize = 24;

/// A section of the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::VariantArray)]
#[strum(serialize_all = "lowercase")]
pub enum Section {
    /// The transcript.
    #[strum(to_string = "what happened")]
    Transcript,
    /// Every configuration, with its quorum.
    Configurations,
    /// Each answer to a request for a vote or a pre-vote.
    Votes,
    /// The terms of each server, and what it has applied.
    #[strum(to_string = "terms and applied entries")]
    Servers,
    /// The newest entries of each server before the first truncation or fault, and at the end.
    #[strum(to_string = "logs before and after")]
    Logs,
    /// Advances of commitIndex, with the matchIndex behind each.
    #[strum(to_string = "advances of commitIndex")]
    Commits,
    /// Injected faults, and how often each fired.
    Faults,
    /// Changes of leader, each with its cause.
    #[strum(to_string = "leader changes")]
    LeaderChanges,
    /// Periods without a working leader, each with its cause.
    Outages,
    /// The clients' operations, and whether they are linearizable.
    Clients,
    /// The requests of the load: in each phase, and in all.
    Load,
    /// Results of `measure`.
    Measurements,
    /// The result of each check.
    Checks,
}

impl Report {
    /// Returns the scenario, the command that repeats it, and all sections that have lines.
    pub fn text(&self) -> String {
        let setup = &self.record.setup;
        let script = setup
            .scenario
            .as_ref()
            .map_or(String::new(), ToString::to_string);
        let mut lines = vec![format!("{script}\n>> {}", setup.rerun())];

        for section in <Section as strum::VariantArray>::VARIANTS {
            let body = self.section(*section);
            if body.is_empty() {
                continue;
            }
            lines.push(format!("\n-- {section}"));
            let is_indented = !matches!(section, Section::Transcript | Section::Measurements);
            let indent = if is_indented { "  " } else { "" };
            for line in body {
                lines.push(format!("{indent}{line}").trim_end().to_string());
            }
        }
        lines.join("\n") + "\n"
    }

    /// Returns the lines of a section. There may be none.
    pub fn section(&self, section: Section) -> Vec<String> {
        fn strings(all: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
            all.into_iter().map(|item| item.to_string()).collect()
        }
        match (section, &self.replay) {
            (Section::Transcript, _) => strings(transcript(&self.record)),
            (Section::Configurations, _) => self.configurations(),
            (Section::Votes, Some(replay)) => self.votes(&replay.events),
            (Section::Servers, Some(replay)) => servers(&replay.figures),
            (Section::Logs, Some(replay)) => self.logs(&replay.events),
            (Section::Commits, Some(replay)) => self.commits(&replay.figures),
            (Section::Votes | Section::Servers | Section::Logs | Section::Commits, None) => {
                Vec::new()
            }
            (Section::Faults, _) => self.faults(),
            (Section::LeaderChanges, _) => self.leader_changes(),
            (Section::Outages, _) => self.outages(),
            (Section::Clients, _) => self.clients(),
            (Section::Load, _) => self.load(usize::MAX),
            (Section::Measurements, _) => self.record.measured.table(usize::MAX),
            (Section::Checks, _) => strings(&self.verdict.checks),
        }
    }

    /// Formats a moment as the time since the start of the run.
    fn time(&self, at_us: u64) -> String {
        format!("{:.3} s", self.record.seconds(at_us))
    }

    fn configurations(&self) -> Vec<String> {
        let all = &self.analysis.configurations;
        let members = || all.iter().map(|configuration| &configuration.members);
        let first_overlap = members().take(1).map(|_| NONE.to_string());
        let later_overlaps = members()
            .zip(members().skip(1))
            .map(|(old, new)| old.min_overlap(new).to_string());

        let mut table = Table::default();
        table.figures(
            "time",
            all.iter()
                .map(|configuration| self.time(configuration.at_us)),
        );
        table.figures("index", members().map(|members| cell(members.since)));
        table.words("voters | learners", members().map(ToString::to_string));
        table.figures(
            "quorum",
            members().map(|members| format!("{} of {}", members.quorum(), members.voters.len())),
        );
        table.figures(
            "tolerated\nfailures",
            members().map(|members| members.tolerates().to_string()),
        );
        table.figures(
            "old and new majorities\nshare at least",
            first_overlap.chain(later_overlaps),
        );
        table.lines()
    }

    fn votes(&self, events: &Events) -> Vec<String> {
        let mut lines = Vec::new();
        for event in &events.list {
            let seconds = self.record.seconds(event.at);

            // The reason of a refusal comes first. The answer may leave in a later step, after it has waited for the disk.
            let is_refusal = event.decision.as_ref().is_some_and(|decision| {
                !decision.is_yes && matches!(decision.subject, Subject::Vote | Subject::PreVote)
            });
            if is_refusal && let Some(reason) = &event.main_reason {
                lines.push(format!("{seconds:8.3} s  {reason}"));
            }
            for message in &event.sent {
                if message.field("voteGranted").is_some() {
                    lines.push(format!("{seconds:8.3} s  {message}"));
                }
            }
        }
        lines
    }

    /// Returns the log of each server before the turning point of the run, and at its end.
    fn logs(&self, events: &Events) -> Vec<String> {
        let all: Vec<_> = events.list.iter().chain(&events.end).collect();

        let mut reported = self.record.monitoring.events.iter();
        let installation =
            reported.rfind(|line| matches!(line.event.kind, EventKind::Restored { .. }));

        // The turning point is the first truncation, the last installed snapshot, or else the first fault.
        let mut lines = Vec::new();
        if let Some(position) = all.iter().position(|event| event.kind == Kind::Truncate) {
            let moment = format!("before {}", all[position].label);
            lines.extend(self.logs_after(&all[..position], &moment));
        } else if let Some(EventLine { at_us, event, .. }) = installation {
            // The event is reported a moment after the step, so go back to the start or the repair before it.
            let changes = self.record.changes.iter();
            let mut earlier = changes.filter(|change| change.at_us <= *at_us);
            let start = earlier.rfind(|change| change.is_start() || change.is_repair());
            let position =
                all.partition_point(|step| step.at <= start.map_or(*at_us, |start| start.at_us));
            let moment = format!("before {} installs a snapshot", event.server);
            lines.extend(self.logs_after(&all[..position], &moment));
        } else if let Some(fault) = self.analysis.fault_windows.first() {
            let position = all.partition_point(|event| event.at < fault.span.from_us);
            let moment = format!("before `{}`", fault.change);
            lines.extend(self.logs_after(&all[..position], &moment));
        }
        lines.extend(self.logs_after(&all, "at the end"));
        lines
    }

    /// Returns a heading that names a moment, and a line with the log of each server after these events.
    fn logs_after(&self, events: &[&Event], moment: &str) -> Vec<String> {
        let mut lines = vec![format!("{moment}:")];
        for server in self.record.server_names() {
            let mut newest_first = events.iter().rev();
            if let Some(state) = newest_first.find_map(|event| event.after.get(&server)) {
                let entries = notable_entries(state);
                let start = match state.snapshot {
                    Some(index) => format!("  first index {}", index + 1),
                    None => String::new(),
                };
                lines.push(format!(
                    "  {server}  commitIndex {}{start}  {entries}",
                    state.commit
                ));
            }
        }
        lines
    }

    /// Returns a table of the moments at which a leader advanced its commitIndex or held it back, and a summary line.
    fn commits(&self, figures: &Figures) -> Vec<String> {
        // Each row pairs what the leader knew with what became of its commitIndex.
        let mut rows = Vec::new();
        for commit in &figures.commits {
            let mark = mark(commit.follows_commit_rule());
            rows.push((commit, format!("{} ⇨ {} {mark}", commit.from, commit.to)));
        }
        for commit in &figures.held_back {
            rows.push((commit, format!("stays {}: old term", commit.from)));
        }
        rows.sort_by_key(|(commit, _)| commit.at_us);

        let commits: Vec<_> = rows.iter().map(|(commit, _)| *commit).collect();
        let column = |cell: fn(&Commit) -> String| commits.iter().copied().map(cell);

        let mut table = Table::default();
        table.figures("time", commits.iter().map(|commit| self.time(commit.at_us)));
        table.words(
            "leader",
            column(|commit| format!("{}@{}", commit.server, commit.term)),
        );
        table.figures(
            "entry",
            column(|commit| format!("{}@{}", commit.to, commit.entry_term)),
        );
        for server in self.record.server_names() {
            let matched = commits
                .iter()
                .map(|commit| cell(commit.matched.get(&server)));
            table.figures(&format!("match\n{server}"), matched);
        }
        table.figures("quorum", column(|commit| commit.quorum.to_string()));
        table.words("commitIndex", rows.iter().map(|(_, result)| result.clone()));

        let mut lines = table.lines();
        if figures.advances > figures.commits.len() as u64 {
            lines.push(
                "Listed are the first advances, those around each fault, and the last one.".into(),
            );
        }
        let advances = grouped(figures.advances);
        let unfounded = figures.unfounded;
        lines.push(format!(
            "{advances} advances in total, {unfounded} violate the commit rule (§5.3, §5.4.2)"
        ));
        lines
    }

    fn faults(&self) -> Vec<String> {
        let lines = self.record.fired.iter().flatten().map(|count| {
            let mark = mark(count.fired > 0);
            let times = if count.fired == 1 {
                "once".into()
            } else {
                format!("{} times", grouped(count.fired))
            };
            format!("{mark} {}: fired {times}", count.fault)
        });
        lines.collect()
    }

    fn leader_changes(&self) -> Vec<String> {
        let failovers = &self.analysis.failovers;
        let column = |cell: fn(&Failover) -> String| failovers.iter().map(cell);

        let mut table = Table::default();
        table.figures(
            "time",
            failovers.iter().map(|failover| self.time(failover.at_us)),
        );
        table.words(
            "leader",
            column(|failover| format!("{}@{}", failover.server, failover.term)),
        );
        table.words(
            "next",
            column(|failover| format!("{}@{}", failover.next.server, failover.next.term)),
        );
        table.figures(
            "after",
            column(|failover| cell(Some(failover.took_us()).filter(|us| *us > 0).map(duration))),
        );
        table.words("cause", column(|failover| failover.cause.clone()));
        table.lines()
    }

    fn outages(&self) -> Vec<String> {
        let all = self.analysis.outages.iter();
        let outages = all.filter(|outage| outage.is_notable(&self.record));

        let mut table = Table::default();
        table.figures(
            "time",
            outages.clone().map(|outage| self.time(outage.span.from_us)),
        );
        table.figures(
            "length",
            outages.clone().map(|outage| duration(outage.span.us())),
        );
        table.words("cause", outages.map(|outage| outage.why.clone()));
        table.lines()
    }

    fn clients(&self) -> Vec<String> {
        // List the first operations, and all that the scenario has given a name.
        let Record {
            history,
            request_names,
            setup,
            ..
        } = &self.record;
        let mut lines = Vec::new();
        for (position, operation) in history.iter().enumerate() {
            let name = request_names
                .get(&operation.client)
                .filter(|_| setup.scenario.is_some());
            if position < OPERATIONS_MAX || name.is_some() {
                lines.push(self.operation(operation, name));
            }
        }
        let unlisted = (history.len() - lines.len()) as u64;
        if unlisted > 0 {
            lines.push(format!("… and {} more operations", grouped(unlisted)));
        }

        if let Some(judged) = &self.history {
            lines.push(format!("linearizability: {}", judged.summary));
            if let Some(evidence) = &judged.evidence {
                lines.extend(evidence.to_string().lines().map(String::from));
            }
        }
        lines
    }

    /// Returns the results of the run's loads, and the timeouts that they depend on. If the table of the phases is wider
    /// than `width`, it has fewer columns.
    pub fn load(&self, width: usize) -> Vec<String> {
        let mut lines = phases::table(&self.analysis.phases, width);
        let load = &self.analysis.clients;
        if load.done + load.failed + load.unknown == 0 {
            return lines;
        }

        let [done, failed, unknown] = [load.done, load.failed, load.unknown].map(grouped);
        lines.push(format!(
            "In {} s of load: {done} done, {failed} failed, {unknown} unknown.",
            load.seconds
        ));
        if let Some(pause_us) = load.longest_pause_us {
            lines.push(format!(
                "The longest wait for any success: {}.",
                duration(pause_us)
            ));
        }
        if let Some(writes) = self.verdict.of_check(&Check::ConfirmedWrites) {
            lines.push(format!("Writes in the whole run: {}.", writes.message));
        }
        for load in &self.record.loads {
            let [attempt, request] = [load.attempt_timeout(), load.request_timeout()].map(Time);
            let line = format!(
                "A client tries another server after {attempt}, and gives up after {request}."
            );
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
        lines
    }

    fn operation(&self, operation: &Operation, name: Option<&String>) -> String {
        let name = name.map_or(String::new(), |name| format!(" (`{name}`)"));
        let text = match operation.outcome {
            Outcome::Done => format!("{operation}: done"),
            Outcome::Unknown => format!("{}: unknown", operation.action),
            _ => operation.to_string(),
        };
        let Operation { client, key, .. } = operation;
        let seconds = self.record.seconds(operation.start_us);
        format!("{seconds:8.3} s  client {client}{name}, key {key}: {text}")
    }
}

fn servers(figures: &Figures) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, server) in &figures.servers {
        // Leave out the middle of a long list.
        let mut terms: Vec<_> = server.terms.iter().map(u64::to_string).collect();
        if terms.len() > TERMS_MAX {
            let middle = TERMS_MAX / 2..terms.len() - TERMS_MAX / 2;
            terms.splice(middle, ["…".to_string()]);
        }

        lines.push(format!(
            "{name}  terms {}; decreased {} times; applied up to index {}, digest {}",
            terms.join(" "),
            server.falls,
            server.applied,
            server.digest
        ));
    }
    lines
}

/// Lists the newest entries of a server, and the first that is not committed.
fn notable_entries(state: &ServerState) -> String {
    let newest_from = state.log.len().saturating_sub(ENTRIES_MAX);
    let mut entries = Vec::new();
    for (position, entry) in state.log.iter().enumerate() {
        let is_first_uncommitted = state.commit > 0 && entry.index == state.commit + 1;
        if position >= newest_from || is_first_uncommitted {
            entries.push(format!("{}@{} {}", entry.index, entry.term, entry.value));
        }
    }
    entries.join(", ")
}

/// Formats a value that a row may lack.
fn cell(value: Option<impl ToString>) -> String {
    value.map_or(NONE.into(), |value| value.to_string())
}

fn mark(is_good: bool) -> char {
    if is_good { '✔' } else { '✗' }
}
