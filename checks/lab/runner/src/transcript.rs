//! The transcript: what happened in a run, a line for each fact that a reader needs.

use std::collections::BTreeMap;
use std::fmt;

use raftlab_api::event::{Event, EventKind};
use raftlab_common::format::duration;
use raftlab_core::ServerId;
use raftlab_scenario::{Command, Expected, ExpectedOutcome, Time};

use crate::judge::configurations::Members;
use crate::monitoring::Second;
use crate::record::{Checked, Entry, Fact, Record, describe_gap};

/// Column at which the text of a line starts.
pub const INDENT: usize = 21;

/// Number of seconds of a load that one line sums up.
const SECONDS_PER_LINE: usize = 5;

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
    /// Seconds of the current load that no line has told yet.
    untold: Vec<Second>,
    /// Start of the first of them, in microseconds.
    untold_since_us: u64,
    /// Configurations that were told so far, in order.
    configurations: Vec<Members>,
    /// Position of the configuration that each server reported last.
    reported: BTreeMap<String, usize>,
}

/// Returns the transcript of a run.
pub fn transcript(record: &Record) -> Vec<Line> {
    let start = record.entries().next();
    let mut narrator = Narrator::default();
    let mut lines = Vec::new();
    for entry in start.iter().chain(&record.log) {
        lines.extend(narrator.tell(entry));
    }
    lines
}

impl Narrator {
    /// Returns the lines for the next entry: often none.
    pub fn tell(&mut self, entry: &Entry) -> Vec<Line> {
        let told = self.words(entry);
        // The lab may learn of an event much later than it has happened.
        let at_us = match &entry.fact {
            Fact::Event(line) => line.at_us,
            Fact::Gap(gap) => gap.from_us,
            _ => entry.at_us,
        };
        let seconds = crate::monitoring::seconds(at_us.saturating_sub(self.start_us));
        let mut lines = Vec::new();
        if let Some((subject, text)) = told {
            lines.push(Line {
                seconds,
                subject,
                text,
            });
        }

        // After an expectation that has failed, show the state of the cluster.
        if let Fact::Checked(checked) = &entry.fact
            && !checked.holds
            && checked.differs.is_none()
        {
            for detail in &checked.details {
                lines.push(Line {
                    seconds,
                    subject: String::new(),
                    text: format!("  {detail}"),
                });
            }
        }
        lines
    }

    /// Returns the subject and the text of the line for an entry, or `None` if the transcript leaves the entry out.
    /// Also notes what later lines depend on, such as the start of the run.
    fn words(&mut self, entry: &Entry) -> Option<(String, String)> {
        let (subject, text) = match &entry.fact {
            Fact::Start(setup) => {
                self.start_us = entry.at_us;
                self.commands = setup.commands().cloned().collect();
                let members = Members::initial((1..=setup.initial_voters).map(ServerId));
                ("all", self.configuration("all", members)?)
            }
            // Step 0 is `up`, for which the line of `Start` stands.
            Fact::Step(step) if *step > 0 => match self.commands.get(*step)? {
                // A state is compared at once, so its result is enough.
                Command::Expect(expect) if matches!(expect.what, Expected::State(..)) => {
                    return None;
                }
                command => ("", format!("» {command}")),
            },
            Fact::Checked(checked) => match &checked.expect.what {
                Expected::State(server, state) if checked.holds => {
                    return Some((server.to_string(), format!("✔ {state}")));
                }
                Expected::State(..) => ("", "✗ the servers differ from what is expected:".into()),
                _ => ("", checked.to_string()),
            },

            Fact::Change(change) => {
                let mark = if change.is_harmful() {
                    '✗'
                } else if change.is_refusal() {
                    '!'
                } else {
                    '+'
                };
                let subject = match change.server {
                    Some(server) => server.to_string(),
                    None if change.is_refusal() => "leader".into(),
                    None => "all".into(),
                };
                return Some((subject, format!("{mark} {change}")));
            }
            Fact::Event(line) => (line.event.server.as_str(), self.event(&line.event)?),

            // A load reports its figures every second. `untold` collects them, so that one line sums up several.
            Fact::Load(_) => {
                self.untold_since_us = entry.at_us;
                return None;
            }
            Fact::Second(second) => {
                self.untold.push(second.clone());
                if self.untold.len() < SECONDS_PER_LINE {
                    return None;
                }
                ("clients", self.untold_seconds()?)
            }
            Fact::LoadEnded => ("clients", self.untold_seconds()?),
            Fact::Measured(measure, sample) => {
                let window = Time(measure.load.duration.unwrap_or_default());
                ("clients", format!("in {window}: {sample}"))
            }

            Fact::Gap(gap) => {
                // The clients did not run either, so their next line does not count this time.
                self.untold_since_us += gap.us();
                ("", format!("? {}, and saw nothing", describe_gap(*gap)))
            }
            Fact::Note(note) | Fact::Limit(note) => ("", note.clone()),
            Fact::ImpossibleReply(message)
            | Fact::FalseStatus(message)
            | Fact::FailedAudit(message)
            | Fact::DamagedSnapshot(message)
            | Fact::FailedRecovery(message) => ("", format!("✗ {message}")),
            Fact::Stopping => ("", "stopping the cluster".into()),
            _ => return None,
        };
        Some((subject.to_string(), text))
    }

    /// Sums up the seconds of the load since its last line. Returns `None` if there are none.
    fn untold_seconds(&mut self) -> Option<String> {
        let seconds = std::mem::take(&mut self.untold);
        let until_us = seconds.last()?.at_us;
        let since_us = std::mem::replace(&mut self.untold_since_us, until_us);
        let length = crate::monitoring::seconds(until_us.saturating_sub(since_us));

        let total = Second::total(&seconds);
        let mut text = format!("last {length:.1} s: {total}");
        // Percentiles cannot be added up, but that of the whole interval is at most the highest one of its seconds.
        let p99_us = seconds.iter().map(|second| second.p99_us).max()?;
        if p99_us > 0 {
            text = format!("{text} · p99 ≤ {}", duration(p99_us));
        }
        Some(text)
    }

    /// Describes an event. Faults and ends are left out, because the run records them itself. So is news of who leads.
    fn event(&mut self, event: &Event) -> Option<String> {
        if let Some(members) = Members::of(event) {
            return self.configuration(&event.server, members);
        }
        let is_left_out = matches!(
            event.kind,
            EventKind::Fault { .. } | EventKind::Leader { .. } | EventKind::Ended { .. }
        );
        (!is_left_out).then(|| event.to_string())
    }

    /// Describes a configuration that a server reports, if it is news: the server is the first to adopt it, or the
    /// first to return to it from a later one. Returns `None` otherwise.
    fn configuration(&mut self, server: &str, members: Members) -> Option<String> {
        // A server that only catches up with a configuration that was told before is no news.
        let known = self
            .configurations
            .iter()
            .rposition(|known| *known == members);
        let last_reported = self.reported.get(server).copied();
        if let Some(position) = known
            && last_reported.is_none_or(|last| position > last)
        {
            self.reported.insert(server.to_string(), position);
            return None;
        }

        let since = members
            .since
            .map_or(String::new(), |index| format!(" since {index}"));
        let previous = self.configurations.get(last_reported.unwrap_or(0));
        let quorums = members.quorums(previous);
        let text = format!("{members}{since}: {quorums}");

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
        let after_ms = self.after_ms;
        if !self.holds {
            return match &self.differs {
                Some(why) => write!(f, "? not observed within {after_ms} ms: {why}"),
                None => write!(f, "✗ NOT within {after_ms} ms"),
            };
        }
        write!(f, "✔ after {after_ms} ms")?;

        // For the outcome of a request, add what it means to the client.
        let Expected::Outcome { outcome, .. } = &self.expect.what else {
            return Ok(());
        };
        match (outcome, self.details.first()) {
            (ExpectedOutcome::Done, _) => f.write_str(": the client's request succeeded"),
            (ExpectedOutcome::Unknown, _) => {
                f.write_str(": the client got no answer, and cannot know the outcome")
            }
            (ExpectedOutcome::Failed, Some(reason)) => write!(f, ": it failed: {reason}"),
            _ => Ok(()),
        }
    }
}
