//! The page of a run's report: its [events](super::events), with a heading, charts, and the results of the checks.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_common::Verdict;
use raftlab_viewer::stream::{self, Badge, Detail, Event, Kind, Mark, Stream, Unit};
use raftlab_workload::operation::Outcome;

use super::charts::curves;
use super::events::{Timeline, events, fault};
use super::text::Section;
use super::{Report, repetition};
use crate::judge::Replay;
use crate::judge::verdict::results;

/// Maximum number of events. In a longer list, only elections, faults, truncations and requests stay.
const EVENTS_MAX: usize = 2000;

/// Maximum number of lines of evidence in the page. `raftlab report` prints all of them.
const LINES_MAX: usize = 1000;

impl Report {
    /// Returns the events of the run as the viewer shows them. The run need not be finished.
    pub fn stream(&self) -> Stream {
        let mut timeline = Timeline::default();
        for event in events(self) {
            timeline.push(event);
        }

        // A server that was proposed, but never started, is not part of the story.
        let mut servers = self.record.server_names();
        servers.retain(|server| timeline.states.contains_key(server));
        let initial = timeline.initial_states(&servers);
        let events = Vec::from(timeline.events);

        let heading = Heading::of(self);
        let windows = self.analysis.fault_windows.iter();
        let mut stream = Stream {
            schema: stream::SCHEMA.to_string(),
            title: heading.title,
            verdict: Some(Badge {
                name: self.verdict.verdict,
                text: heading.badge,
            }),
            summary: heading.summary,
            about: heading.about,
            unit: Unit::Us,
            focus: focus(self, &events),
            initial,
            servers,
            in_flight: Vec::new(),
            events,
            faults: windows.map(|window| fault(&self.record, window)).collect(),
            quorums: self.analysis.quorums(&self.record),
            curves: curves(&self.record),
            notes: notes(self),
            details: details(self),
            ending: None,
            sequel: Vec::new(),
        };

        // Keep the page small, unless the replay was asked for all events.
        let wants_all = self
            .replay
            .as_ref()
            .is_some_and(|replay| replay.events.all_from.is_some());
        if stream.events.len() > EVENTS_MAX && !wants_all {
            shorten(&mut stream.events);
            let note = "Only elections, faults, the commits around them, deleted entries and single requests of \
                        clients are shown.";
            stream.notes.push(note.to_string());
        }
        stream
    }

    /// Returns the command that repeats a run, or a scenario with the actions of a person.
    pub fn repetition(&self) -> Vec<String> {
        if self.record.setup.scenario.is_some() {
            return vec![self.record.setup.rerun()];
        }
        let mut lines = repetition::repetition(&self.record, &self.analysis);
        lines.insert(
            0,
            "# Save this as a file, and give it to `raftlab run`.".into(),
        );
        lines
    }
}

/// The texts at the top of the page.
struct Heading {
    title: String,
    /// Text beside the verdict.
    badge: String,
    /// The headline, and the results of the run.
    summary: Vec<String>,
    /// Description of the scenario, after its first paragraph.
    about: String,
}

impl Heading {
    /// Chooses the texts for a report, so that the summary and the badge do not repeat each other.
    fn of(report: &Report) -> Heading {
        let Report {
            record, verdict, ..
        } = report;
        let scenario = record.setup.scenario.as_ref();
        let title = scenario.map_or("a live cluster", |scenario| &scenario.name);

        // A scenario describes itself in a comment. The first paragraph of that comment says what the scenario shows.
        let description = scenario.map_or("", |scenario| &scenario.about);
        let (purpose, rest) = description.split_once("\n\n").unwrap_or((description, ""));

        // The headline is the purpose, or else a violation, or else the title. The badge sums up the verdict, but
        // lists only the other failed checks if the headline already names the violation.
        let (headline, mut badge) = if !purpose.is_empty() {
            (purpose.replace('\n', " "), verdict.summary())
        } else if verdict.verdict == Verdict::Violated {
            (verdict.headline.clone(), verdict.also_failed.join(", "))
        } else {
            (title.to_string(), verdict.summary())
        };
        let mut summary = vec![headline];
        summary.extend(report.closing_summary());

        // Results are sentences such as "n2 leads 1.2 s later", and normally go into the summary. For a passed
        // scenario, `verdict.summary()` has put them into the badge already, so add only that the checks have passed.
        let results = results(record, &report.analysis, report.replay.as_ref());
        if verdict.verdict != Verdict::Passed {
            summary.extend(results.into_iter().map(|result| result + "."));
        } else if scenario.is_some() && !results.is_empty() {
            badge = format!("Every check passed. {badge}");
        }

        Heading {
            title: title.to_string(),
            badge,
            summary,
            about: rest.replace("\n\n", " ").replace('\n', " "),
        }
    }
}

/// Returns remarks on what the story leaves out, and on where it comes from.
fn notes(report: &Report) -> Vec<String> {
    let Report { record, replay, .. } = report;
    let mut notes = Vec::new();
    if replay.as_ref().is_some_and(|replay| replay.events.is_brief) {
        let note = if record.loads.is_empty() {
            "Heartbeats and other routine messages are left out."
        } else {
            "Heartbeats and most writes of the load are left out."
        };
        notes.push(note.to_string());
    }
    if let Some(system) = &record.setup.system {
        notes.push(format!(
            "The servers are {system}. The entries come from their disks, and the times from their logs."
        ));
    }
    if replay.as_ref().is_some_and(Replay::is_cut_short) {
        notes.push(
            "The journals could not be replayed to their end, so the story ends early.".to_string(),
        );
    }
    notes
}

/// Keeps the most important events, and the last one. Each one also shows the changes of the events that were removed
/// before it.
fn shorten(events: &mut Vec<Event>) {
    // Some events matter because of their position: the commits just before and after a fault, and the last event.
    let is_commit = |event: &Event| event.mark == Some(Mark::Commit);
    let mut kept_positions = BTreeSet::new();
    for (position, event) in events.iter().enumerate() {
        if event.mark == Some(Mark::Fault) {
            let (before, after) = events.split_at(position);
            kept_positions.extend(before.iter().rposition(is_commit));
            if let Some(distance) = after.iter().position(is_commit) {
                kept_positions.insert(position + distance);
            }
        }
    }
    kept_positions.extend(events.len().checked_sub(1));

    let mut changed_states = BTreeMap::new();
    let mut periods = Vec::new();
    for (position, mut event) in std::mem::take(events).into_iter().enumerate() {
        changed_states.append(&mut event.after);
        periods.extend(event.periods.drain(..).map(|period| (event.at, period)));
        if kept_positions.contains(&position) || is_important(&event) {
            for (reported_at, mut period) in periods.drain(..) {
                period.ago += event.at.saturating_sub(reported_at);
                event.periods.push(period);
            }
            event.after = std::mem::take(&mut changed_states);
            event.sent.clear();
            events.push(event);
        }
    }
}

fn is_important(event: &Event) -> bool {
    let by_mark = matches!(
        event.mark,
        Some(Mark::Election | Mark::Fault | Mark::Violation)
    );
    let by_kind = matches!(
        event.kind,
        Kind::Truncate | Kind::Role | Kind::Crash | Kind::Restart | Kind::Fault
    );
    by_mark || by_kind || event.request.is_some()
}

/// Returns the time that the viewer shows first: the first violation, the first truncation, the first election after a
/// fault, the first fault, or the first confirmed write. If the run has measurements, its faults only prepare them.
fn focus(report: &Report, events: &[Event]) -> Option<u64> {
    let violation = events.iter().find(|event| event.violation.is_some());
    let truncation = events.iter().find(|event| event.kind == Kind::Truncate);
    if let Some(event) = violation.or(truncation) {
        return Some(event.at);
    }

    let first_fault = events
        .iter()
        .position(|event| event.mark == Some(Mark::Fault));
    if let Some(position) = first_fault
        && report.record.measured.rows.is_empty()
    {
        let mut later = events[position..].iter();
        let election = later.find(|event| event.mark == Some(Mark::Election));
        return Some(election.unwrap_or(&events[position]).at);
    }

    let requests = report.analysis.requests.iter().map(|(_, request)| request);
    let writes = requests.filter(|request| request.outcome == Outcome::Done);
    let confirmed_us = writes.filter_map(|write| write.end_us).min()?;
    Some(report.record.since_start(confirmed_us))
}

/// Returns the sections that the reader can unfold below the story.
fn details(report: &Report) -> Vec<Detail> {
    let mut evidence: Vec<_> = report.text().lines().map(String::from).collect();
    if evidence.len() > LINES_MAX {
        evidence.truncate(LINES_MAX);
        evidence.push("… `raftlab report` prints the rest".into());
    }
    let replay = match &report.replay {
        Some(replay) => replay.details.clone(),
        None => Vec::new(),
    };

    // A run that has measurements or phases is about them.
    let mut measurements = Detail::new("Measurements", report.section(Section::Measurements));
    measurements.is_open = true;
    let mut load = Detail::new("Results of the load", report.section(Section::Load));
    load.is_open = !report.analysis.phases.is_empty();

    let mut details = vec![
        measurements,
        load,
        Detail::new("Outages", report.section(Section::Outages)),
        Detail::new("Checks of this run", report.section(Section::Checks)),
        Detail::new("Replay of the servers' journals", replay),
        Detail::new("Evidence", evidence),
        Detail::new("Repeat it", report.repetition()),
    ];
    details.retain(|detail| !detail.lines.is_empty());
    details
}
