//! The transcript: what happened in a run, a line for each fact that a reader needs.

use std::collections::BTreeMap;
use std::fmt;

use raftlab_core::NodeId;
use raftlab_node::event::{Event, EventKind};
use raftlab_scenario::{Command, Expected, ExpectedOutcome};

use crate::record::{Checked, Entry, Fact, Record};
use crate::report::configurations::Members;

/// Column at which the text of a line starts.
pub const INDENT: usize = 21;

/// A line of a transcript.
#[derive(Clone, Debug, PartialEq)]
pub struct Line {
    /// Time since the start of the run, in seconds.
    pub seconds: f64,
    /// A server, `clients`, `all`, or empty for the scenario.
    pub subject: String,
    /// What happened.
    pub text: String,
}

/// Puts the entries of a run into words, one after another. It leaves out what it has told before.
#[derive(Debug, Default)]
pub struct Narrator {
    start_us: u64,
    commands: Vec<Command>,
    /// Number of seconds of the current load.
    seconds: u64,
    /// Configurations that were told so far, in order.
    configurations: Vec<Members>,
    /// Position of the configuration that each server reported last.
    reported: BTreeMap<String, usize>,
}

/// Returns the transcript of a run.
pub fn transcript(record: &Record) -> Vec<Line> {
    let (mut narrator, start) = (Narrator::default(), record.entries().next());
    start
        .iter()
        .chain(&record.log)
        .flat_map(|entry| narrator.tell(entry))
        .collect()
}

impl Narrator {
    /// Returns the lines for the next entry: often none.
    pub fn tell(&mut self, entry: &Entry) -> Vec<Line> {
        let told = self.words(entry);
        let seconds = raftlab_observe::seconds(entry.at_us.saturating_sub(self.start_us));
        let line = |(subject, text): (String, String)| Line {
            seconds,
            subject,
            text,
        };
        let state = match &entry.fact {
            Fact::Checked(Checked {
                holds: false,
                differs: None,
                details,
                ..
            }) => &details[..],
            _ => &[],
        };
        told.into_iter()
            .chain(
                state
                    .iter()
                    .map(|text| (String::new(), format!("  {text}"))),
            )
            .map(line)
            .collect()
    }

    /// Returns the subject and the text for an entry.
    fn words(&mut self, entry: &Entry) -> Option<(String, String)> {
        let (subject, text) = match &entry.fact {
            Fact::Start(setup) => {
                (self.start_us, self.commands) = (entry.at_us, setup.commands().cloned().collect());
                (
                    "all",
                    self.configuration(
                        "all",
                        Members::initial((1..=setup.initial_voters).map(NodeId)),
                    )?,
                )
            }
            Fact::Step(step) if *step > 0 => ("", format!("» {}", self.commands.get(*step)?)),
            Fact::Checked(checked) => ("", checked.to_string()),
            Fact::Change(change) => {
                if change.begins_cluster() {
                    self.configurations.clear();
                    self.reported.clear();
                }
                let mark = if change.is_harmful() { '✗' } else { '+' };
                let subject = change
                    .server
                    .map_or("all".into(), |server| server.to_string());
                return Some((subject, format!("{mark} {change}")));
            }
            Fact::Event(line) => (line.event.server.as_str(), self.event(&line.event)?),
            Fact::Load => {
                self.seconds = 0;
                return None;
            }
            Fact::Second(second) => {
                self.seconds += 1;
                (
                    "clients",
                    (self.seconds % 5 == 1).then(|| second.to_string())?,
                )
            }
            Fact::Measured(_, sample) => ("clients", sample.to_string()),
            Fact::Note(note) => ("", note.clone()),
            Fact::ImpossibleReply(message) | Fact::DamagedSnapshot(message) => {
                ("", format!("✗ {message}"))
            }
            Fact::Stopping => ("", "stopping the cluster".into()),
            _ => return None,
        };
        Some((subject.to_string(), text))
    }

    /// Describes an event. The run itself tells faults and ends, and news of who leads is left out.
    fn event(&mut self, event: &Event) -> Option<String> {
        match (&event.kind, Members::of(event)) {
            (_, Some(members)) => self.configuration(&event.server, members),
            (EventKind::Fault { .. } | EventKind::Leader { .. } | EventKind::Ended { .. }, _) => {
                None
            }
            _ => Some(event.to_string()),
        }
    }

    /// Describes a configuration: only for the first server that adopts it, and again for the first that returns to it.
    fn configuration(&mut self, server: &str, members: Members) -> Option<String> {
        let known = self
            .configurations
            .iter()
            .rposition(|known| *known == members);
        let before = self.reported.get(server).copied();
        if let Some(at) = known.filter(|at| before.is_none_or(|before| *at > before)) {
            self.reported.insert(server.to_string(), at);
            return None;
        }
        let since = members
            .since
            .map_or(String::new(), |index| format!(" since {index}"));
        let text = format!(
            "{members}{since}: {}",
            members.quorums(self.configurations.last())
        );
        self.reported
            .insert(server.to_string(), self.configurations.len());
        self.configurations.push(members);
        Some(text)
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:7.2} s  {:9} {}",
            self.seconds, self.subject, self.text
        )
    }
}

impl fmt::Display for Checked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Checked {
            expect,
            holds,
            after_ms,
            differs,
            details,
        } = self;
        match differs {
            _ if *holds => write!(f, "✔ after {after_ms} ms")?,
            Some(why) => return write!(f, "≠ not within {after_ms} ms: {why}"),
            None => return write!(f, "✗ NOT within {after_ms} ms"),
        }
        let Expected::Outcome { outcome, .. } = &expect.what else {
            return Ok(());
        };
        match (outcome, details.first()) {
            (ExpectedOutcome::Done, _) => f.write_str(": the client was told that it succeeded"),
            (ExpectedOutcome::Unknown, _) => {
                f.write_str(": the client got no answer, and cannot know the outcome")
            }
            (ExpectedOutcome::Failed, Some(reason)) => write!(f, ": it failed: {reason}"),
            _ => Ok(()),
        }
    }
}
