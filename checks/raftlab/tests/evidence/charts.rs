//! The charts of the evidence: which values they show, and which faults and elections they mark.

use std::collections::BTreeMap;

use raftlab_common::format::float;
use raftlab_monitoring::{Sample, Span};
use raftlab_runner::Report;
use raftlab_runner::record::Change;
use raftlab_scenario::Fault;
use raftlab_viewer::stream::{Role, ServerState, Status};

use super::svg::{Chart, Line, Mark, MarkKind, Panel};

/// Time within which several changes get one mark, as a share of the chart's width.
const TOGETHER: f64 = 0.005;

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
    let has_slow_disks = recording.starts_with("slow-disk") || recording.starts_with("flapping");
    if has_slow_disks && !recording.contains("-without-") {
        return vec![(recording.into(), disk_chart(report))];
    }
    Vec::new()
}

/// Returns the chart of fsync time, term and throughput during the phases of a run.
fn disk_chart(report: &Report) -> String {
    let record = &report.record;
    let line_per_server = |value: fn(&Sample) -> Option<f64>| {
        let mut lines: BTreeMap<String, Line> = BTreeMap::new();
        for sample in &record.monitoring.samples {
            let line = lines.entry(sample.server.clone()).or_default();
            line.add(record.seconds(sample.at_us), value(sample));
        }
        lines
    };
    let fsyncs = line_per_server(|sample| Some(float(sample.fsync_slowest_us?) / 1e6));
    let terms = line_per_server(|sample| sample.term.map(float));

    let phases = &report.analysis.phases;
    let span = Span::new(
        phases[0].span.from_us,
        phases[phases.len() - 1].span.until_us,
    );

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
        Panel::new("slowest fsync of the last second, in seconds", fsyncs),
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
    let mut leaderships = report.analysis.leaderships.iter();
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
        let at = raftlab_monitoring::seconds(at_us);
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
    for led in &analysis.leaderships {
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
        .filter(|change| span.covers(change.at_us) && !change.is_reconfiguration())
        .collect();
    let are_together = |first: &&Change, second: &&Change| {
        float(second.at_us - first.at_us) <= TOGETHER * float(span.us())
    };

    let mut marks = Vec::new();
    for group in changes.chunk_by(are_together) {
        let is_fault = |change: &&Change| !change.is_start() && !change.is_repair();
        let is_stop = |change: &&Change| matches!(change.fault(), Some(Fault::Stop(_)));
        let is_throttle = |change: &&Change| matches!(change.fault(), Some(Fault::Disk { .. }));

        let (kind, label) = if group.iter().any(is_stop) {
            (MarkKind::Repair, "restart".into())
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

/// Names changes briefly, as in `slow n1 n2 n3`.
fn label<'a>(changes: impl Iterator<Item = &'a Change>) -> String {
    let mut words: Vec<String> = Vec::new();
    for change in changes {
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
