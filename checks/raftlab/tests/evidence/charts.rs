//! The charts of the evidence: which values they show, and which faults and elections they mark.

use std::collections::BTreeMap;

use raftlab_common::format::float;
use raftlab_runner::Report;
use raftlab_runner::monitoring::{Sample, Span};
use raftlab_runner::record::{Change, Record};
use raftlab_scenario::{Command, Fault, Target};
use raftlab_viewer::stream::{Role, ServerState, Status};

use super::svg::{Chart, Line, Mark, MarkKind, Panel};

/// Time within which several changes get one mark, as a share of the chart's width.
const TOGETHER: f64 = 0.005;

/// Duration from which a growing fsync time is taken for one fsync in progress, in microseconds.
const IN_PROGRESS_US: u64 = 50_000;

/// Returns the charts of the recording with this name, each with the name of its file.
pub fn of(recording: &str, report: &Report) -> Vec<(String, String)> {
    if recording == "invariants" {
        let terms = server_chart(report, "currentTerm", |state| state.term);
        let applied = server_chart(report, "last applied index", |state| state.applied);
        return vec![
            ("terms".into(), terms),
            ("commits".into(), commit_chart(report, "n1")),
            ("applied".into(), applied),
        ];
    }
    if recording == "growth" || recording == "growth-udp" {
        return vec![(recording.into(), growth_chart(report))];
    }
    let has_slow_disks = recording.starts_with("slow-disk") || recording.starts_with("flapping");
    if has_slow_disks && !recording.contains("-without-") {
        return vec![(recording.into(), disk_chart(report))];
    }
    Vec::new()
}

/// Returns a line for each server, with one `value` of its samples. The function also gets the server's later samples.
fn sampled(record: &Record, value: fn(&[&Sample]) -> Option<f64>) -> BTreeMap<String, Line> {
    let mut lines = BTreeMap::new();
    for server in record.server_names() {
        let all = record.monitoring.samples.iter();
        let samples: Vec<_> = all.filter(|sample| sample.server == server).collect();
        let mut line = Line::default();
        for (position, sample) in samples.iter().enumerate() {
            line.add(record.seconds(sample.at_us), value(&samples[position..]));
        }
        lines.insert(server, line);
    }
    lines
}

/// Returns the duration of the slowest fsync in the first of these samples, in seconds. A sample counts one that is still
/// in progress with its time so far, so the later samples tell how long it has taken in the end.
fn fsync_seconds(samples: &[&Sample]) -> Option<f64> {
    let mut longest_us = samples[0].fsync_slowest_us?;
    for pair in samples.windows(2) {
        match pair[1].fsync_slowest_us {
            Some(next_us) if next_us > longest_us && longest_us >= IN_PROGRESS_US => {
                longest_us = next_us;
            }
            _ => break,
        }
    }
    Some(float(longest_us) / 1e6)
}

fn span_of_phases(report: &Report) -> Span {
    let phases = &report.analysis.phases;
    Span::new(
        phases[0].span.from_us,
        phases[phases.len() - 1].span.until_us,
    )
}

/// Returns the chart of each server's commitIndex, and of the number of voters that it knows.
fn growth_chart(report: &Report) -> String {
    let record = &report.record;
    let commits = sampled(record, |samples| samples[0].commit.map(float));
    let voters = sampled(record, |samples| {
        Some(float(samples[0].voters.as_ref()?.len() as u64))
    });
    let panels = vec![
        Panel::new("commitIndex", commits).tall(),
        Panel::new("voters in the server's configuration", voters).tall(),
    ];
    chart(report, span_of_phases(report), panels)
}

/// Returns the chart of fsync time, term and throughput during the phases of a run.
fn disk_chart(report: &Report) -> String {
    let record = &report.record;
    let span = span_of_phases(report);
    let fsyncs = sampled(record, fsync_seconds);
    let terms = sampled(record, |samples| samples[0].term.map(float));

    let mut timeout = Line::default();
    for change in &record.changes {
        let timeout_us = record.timing(change.at_us).election_us;
        timeout.add(record.seconds(change.at_us), Some(float(timeout_us) / 1e6));
    }

    // Each count is recorded at the end of its second, so draw it from one second earlier. Leave out the count after
    // the phases, which covers less than a second.
    let mut done = Line::default();
    for second in record
        .monitoring
        .load
        .iter()
        .filter(|second| span.covers(second.at_us))
    {
        done.add(record.seconds(second.at_us) - 1.0, Some(float(second.done)));
    }

    let panels = vec![
        Panel::new("duration of an fsync, in seconds", fsyncs)
            .with_main_line("election timeout", timeout),
        Panel::new("currentTerm", terms),
        Panel::new("completed requests per second", BTreeMap::new()).with_main_line("", done),
    ];
    chart(report, span, panels)
}

/// Returns the chart of one `value` of each server. Its line is interrupted while the server is down.
fn server_chart(report: &Report, title: &str, value: fn(&ServerState) -> u64) -> String {
    let mut lines: BTreeMap<String, Line> = BTreeMap::new();
    for (at, server, state) in states(report) {
        let value = (state.status != Status::Down).then(|| float(value(&state)));
        lines.entry(server).or_default().add(at, value);
    }
    let span = Span::new(report.record.start_us, report.record.end_us);
    chart(report, span, vec![Panel::new(title, lines).tall()])
}

/// Returns the chart of one leader's commitIndex, and of its matchIndex for each server.
fn commit_chart(report: &Report, leader: &str) -> String {
    let mut leaderships = report.analysis.timeline.leaderships.iter();
    let leadership = leaderships.find(|led| led.server == leader).unwrap();

    let mut commit = Line::default();
    let mut matched: BTreeMap<String, Line> = BTreeMap::new();
    for (at, server, state) in states(report) {
        if server != leader || state.role != Role::Leader || state.term != leadership.term {
            continue;
        }
        commit.add(at, Some(float(state.commit)));
        for (follower, progress) in &state.progress {
            let line = matched.entry(follower.clone()).or_default();
            line.add(at, Some(float(progress.matched)));
        }

        // For itself, a leader counts the entries on its disk.
        let last_on_disk = state.log.iter().rfind(|entry| entry.durable);
        let own_index = last_on_disk.map_or(0, |entry| entry.index);
        matched
            .entry(server)
            .or_default()
            .add(at, Some(float(own_index)));
    }

    let title = format!(
        "matchIndex at the leader {leader} in term {}",
        leadership.term
    );
    let panel = Panel::new(&title, matched).with_main_line("commitIndex", commit);
    chart(report, leadership.span, vec![panel.tall()])
}

/// Returns each new state of a server, with its time in seconds and the name of the server.
fn states(report: &Report) -> Vec<(f64, String, ServerState)> {
    let stream = report.stream();
    let changes = stream
        .events
        .into_iter()
        .map(|event| (event.at, event.after));

    let mut states = Vec::new();
    for (at_us, after) in [(0, stream.initial)].into_iter().chain(changes) {
        let at = raftlab_runner::monitoring::seconds(at_us);
        states.extend(after.into_iter().map(|(server, state)| (at, server, state)));
    }
    states
}

/// Draws panels for an interval of a run, with its phases, faults and elections.
fn chart(report: &Report, span: Span, panels: Vec<Panel>) -> String {
    let Report {
        record, analysis, ..
    } = report;
    let mut marks = change_marks(report, span);
    for led in &analysis.timeline.leaderships {
        if span.covers(led.span.from_us) {
            marks.push(Mark {
                at: record.seconds(led.span.from_us),
                kind: MarkKind::Election,
                label: format!("{}@{}", led.server, led.term),
            });
        }
    }

    let seconds = |span: Span| record.seconds(span.from_us)..record.seconds(span.until_us);
    let chart = Chart {
        time: seconds(span),
        phases: analysis
            .phases
            .iter()
            .map(|phase| seconds(phase.span))
            .collect(),
        marks,
        panels,
    };
    chart.svg()
}

/// Returns the marks of the faults and repairs in an interval. Changes at the same moment share a mark.
fn change_marks(report: &Report, span: Span) -> Vec<Mark> {
    let record = &report.record;
    let changes: Vec<_> = record
        .changes
        .iter()
        .filter(|change| {
            span.covers(change.at_us) && !change.is_reconfiguration() && !change.is_refusal()
        })
        .collect();
    let are_together = |first: &&Change, second: &&Change| {
        float(second.at_us - first.at_us) <= TOGETHER * float(span.us())
    };

    let mut marks = Vec::new();
    let mut last_remedy = None;
    for group in changes.chunk_by(are_together) {
        let is_fault = |change: &&Change| !change.is_start() && !change.is_repair();
        let is_throttle = |change: &&Change| matches!(change.fault(), Some(Fault::Disk { .. }));

        let mut remedies: Vec<_> = group
            .iter()
            .filter_map(|change| remedy(record, change))
            .collect();
        remedies.sort();
        remedies.dedup();

        let (kind, label) = if !remedies.is_empty() {
            // On real processes, the changes of one remedy are seconds apart.
            remedies.retain(|remedy| last_remedy.replace(remedy.clone()).as_ref() != Some(remedy));
            if remedies.is_empty() {
                continue;
            }
            (MarkKind::Repair, remedies.join(", "))
        } else if group.iter().any(is_throttle) {
            // A `heal` just before it only moves the throttle.
            (
                MarkKind::Fault,
                label(group.iter().copied().filter(is_throttle)),
            )
        } else if group.iter().any(is_fault) {
            (MarkKind::Fault, label(group.iter().copied()))
        } else {
            (MarkKind::Repair, label(group.iter().copied()))
        };
        let at = record.seconds(group[0].at_us);
        marks.push(Mark { at, kind, label });
    }
    marks
}

/// Names the remedy that a change is a part of, if any.
fn remedy(record: &Record, change: &Change) -> Option<String> {
    match record.command_of(change)? {
        Command::Restart { flags } => Some(format!("timeout {}", flags.last()?)),
        Command::Fault(Fault::MoveLog { .. }) => Some("fast disk".into()),
        _ => None,
    }
}

/// Names changes briefly, as in `slow n1 n2 n3`.
fn label<'a>(changes: impl Iterator<Item = &'a Change>) -> String {
    let mut words: Vec<String> = Vec::new();
    for change in changes {
        if let Some(Fault::Partition { from, to, .. }) = change.fault() {
            let side = |servers: &[Target]| {
                servers
                    .iter()
                    .map(ToString::to_string)
                    .collect::<Vec<_>>()
                    .join(" ")
            };
            return format!("{} | {}", side(from), side(to));
        }
        let text = change.to_string().replace("slow-disk", "slow");
        if words.last().is_some_and(|word| word == "heal") {
            words.push("+".into());
        }
        for word in text.split(' ').take(2) {
            if !words.iter().any(|known| known == word) {
                words.push(word.into());
            }
        }
    }
    words.join(" ")
}
