//! The scenario and the results of its run, as text for a reviewer. For a simulated run it depends only on the seed.

use raftlab_judge::journals::{Commit, Events, Figures};
use raftlab_node::operation::{Operation, Outcome};
use raftlab_units::format::{float, grouped};
use raftlab_viewer::stream::{Event, Kind, LogEntry};

use super::Report;
use super::failovers::Failover;
use crate::transcript::transcript;

/// Number of the first operations that are listed, besides the single requests.
const OPERATIONS_MAX: usize = 24;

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
    /// The clients' operations, and whether they are linearizable.
    Clients,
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
            lines.extend((!body.is_empty()).then(|| format!("\n-- {section}")));
            let indent = if matches!(section, Section::Transcript | Section::Measurements) {
                ""
            } else {
                "  "
            };
            lines.extend(
                body.iter()
                    .map(|line| format!("{indent}{line}").trim_end().to_string()),
            );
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
            (Section::Servers, Some(replay)) => servers(&replay.figures),
            (Section::Logs, Some(replay)) => self.logs(&replay.events),
            (Section::Commits, Some(replay)) => self.commits(&replay.figures),
            (Section::Servers | Section::Logs | Section::Commits, None) => Vec::new(),
            (Section::Faults, _) => self.faults(),
            (Section::LeaderChanges, _) => self
                .analysis
                .failovers
                .iter()
                .map(|one| self.failover(one))
                .collect(),
            (Section::Clients, _) => self.clients(),
            (Section::Measurements, _) => self.record.measured.table(usize::MAX),
            (Section::Checks, _) => strings(&self.verdict.checks),
        }
    }

    fn configurations(&self) -> Vec<String> {
        let (mut lines, mut previous) = (Vec::new(), None);
        for configuration in &self.analysis.configurations {
            let (members, at) = (
                &configuration.members,
                self.record.seconds(configuration.at_us),
            );
            let index = members
                .since
                .map_or(String::new(), |since| format!("index {since:>5}  "));
            lines.push(format!(
                "{index}{at:7.2} s  {members}: {}",
                members.quorums(previous.replace(members))
            ));
        }
        lines
    }

    fn logs(
        &self,
        Events {
            list: events, end, ..
        }: &Events,
    ) -> Vec<String> {
        let truncated = events.iter().position(|event| event.kind == Kind::Truncate);
        let fault = self
            .analysis
            .fault_windows
            .first()
            .filter(|_| truncated.is_none());
        let is_later = |event: &Event| fault.is_some_and(|fault| event.at >= fault.span.from_us);
        let until = truncated
            .or_else(|| events.iter().position(is_later))
            .unwrap_or(0);
        let what = fault
            .map(|fault| fault.change.to_string())
            .or(truncated.map(|at| events[at].label.clone()));
        let (before, after) = (
            events[..until].iter().collect(),
            events.iter().chain(end).collect(),
        );
        let parts: [(&str, Vec<&Event>); 2] = [("before", before), ("after", after)];
        let row = |server: &String, (when, events): &(&str, Vec<&Event>)| {
            let state = events
                .iter()
                .rev()
                .find_map(|event| event.after.get(server))?;
            let entry =
                |entry: &LogEntry| format!("{}@{} {}", entry.index, entry.term, entry.value);
            // The newest five entries, and the first that is not committed.
            let older = state.log.len().saturating_sub(5);
            let shown = state.log.iter().enumerate().filter(|(at, entry)| {
                *at >= older || (state.commit > 0 && entry.index == state.commit + 1)
            });
            let log = shown
                .map(|(_, shown)| entry(shown))
                .collect::<Vec<_>>()
                .join(", ");
            let at = self.record.seconds(events.last()?.at);
            Some(format!(
                "{server} {when:6} {at:8.3} s  {log}; commitIndex {}",
                state.commit
            ))
        };
        let servers = self.record.server_names();
        let rows = servers
            .iter()
            .flat_map(|server| parts.iter().filter_map(move |part| row(server, part)));
        what.into_iter().chain(rows).collect()
    }

    fn commits(&self, figures: &Figures) -> Vec<String> {
        let row = |commit: &Commit| {
            let Commit {
                server,
                term,
                from,
                to,
                entry_term,
                quorum,
                ..
            } = commit;
            let matched: Vec<_> = commit
                .matched
                .iter()
                .map(|(server, index)| format!("{server} {index}"))
                .collect();
            let (at, matched) = (self.record.seconds(commit.at_us), matched.join(", "));
            let mark = if commit.follows_commit_rule() {
                '✔'
            } else {
                '✗'
            };
            format!(
                "{at:8.3} s  {server} in term {term}: {from} ⇨ {to} (entry of term {entry_term}); matchIndex {matched}; \
                 quorum {quorum} {mark}"
            )
        };
        let is_short = figures.advances > figures.commits.len() as u64;
        let listed = if is_short {
            " (above: the first ones, those around each fault, and the last one)"
        } else {
            ""
        };
        let (advances, unfounded) = (grouped(figures.advances), figures.unfounded);
        let total = format!(
            "{advances} advances in total{listed}, {unfounded} violate the commit rule (§5.3, §5.4.2)"
        );
        figures.commits.iter().map(row).chain([total]).collect()
    }

    fn faults(&self) -> Vec<String> {
        let lines = self.record.fired.iter().flatten().map(|count| {
            let mark = if count.fired > 0 { '✔' } else { '✗' };
            let times = if count.fired == 1 {
                "once".into()
            } else {
                format!("{} times", grouped(count.fired))
            };
            format!("{mark} {}: fired {times}", count.fault)
        });
        lines.collect()
    }

    fn failover(&self, failover: &Failover) -> String {
        let next = failover.next.as_ref().zip(failover.took_us()).map_or(
            "no new leader".into(),
            |(next, took)| {
                let after = match float(took) / float(self.analysis.election_timeout_us.max(1)) {
                    ..0.01 => "at once".to_string(),
                    timeouts => format!("after {timeouts:.2} election timeouts"),
                };
                format!("{} leads term {} {after}", next.server, next.term)
            },
        );
        let (
            at,
            Failover {
                server,
                term,
                cause,
                ..
            },
        ) = (self.record.seconds(failover.at_us), failover);
        format!("{at:8.3} s  {server} loses leadership of term {term}: {cause}; {next}")
    }

    fn clients(&self) -> Vec<String> {
        let (history, load) = (&self.record.history, &self.analysis.clients);
        let name = |operation: &Operation| {
            self.record
                .request_names
                .get(&operation.client)
                .filter(|_| self.record.setup.scenario.is_some())
        };
        let shown = history
            .iter()
            .enumerate()
            .filter(|(at, operation)| *at < OPERATIONS_MAX || name(operation).is_some());
        let line = |(_, operation): (usize, &Operation)| {
            let name = name(operation).map_or(String::new(), |name| format!(" (`{name}`)"));
            let text = match operation.outcome {
                Outcome::Done => format!("{operation}: done"),
                Outcome::Unknown => format!("{}: unknown", operation.action),
                _ => operation.to_string(),
            };
            let at = self.record.seconds(operation.start_us);
            format!(
                "{at:8.3} s  client {}{name}, key {}: {text}",
                operation.client, operation.key
            )
        };
        let mut lines: Vec<_> = shown.map(line).collect();
        let more = (history.len() - lines.len()) as u64;
        lines.extend((more > 0).then(|| format!("… and {} more operations", grouped(more))));
        if load.done + load.failed + load.unknown > 0 {
            let [done, failed, unknown] = [load.done, load.failed, load.unknown].map(grouped);
            lines.push(format!(
                "under load: done {done}, failed {failed}, unknown {unknown}; no successful operation in {} of {} seconds",
                load.idle, load.seconds
            ));
        }
        if let Some(judged) = &self.history {
            lines.push(format!("linearizability: {}", judged.summary));
            let picture = judged
                .evidence
                .as_ref()
                .map_or(String::new(), ToString::to_string);
            lines.extend(picture.lines().map(String::from));
        }
        lines
    }
}

fn servers(figures: &Figures) -> Vec<String> {
    let lines = figures.servers.iter().map(|(name, server)| {
        let mut terms: Vec<_> = server.terms.iter().map(u64::to_string).collect();
        if terms.len() > TERMS_MAX {
            terms.splice(TERMS_MAX / 2..terms.len() - TERMS_MAX / 2, ["…".to_string()]);
        }
        let (terms, falls, applied, digest) = (terms.join(" "), server.falls, server.applied, &server.digest);
        format!(
            "{name}  terms {terms}; decreased {falls} times; applied up to index {applied}, digest {digest}"
        )
    });
    lines.collect()
}
