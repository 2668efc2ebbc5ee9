//! The pictures of a hand-in, as HTML and SVG that need no script: the logs at one moment, and charts over time.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use raftlab_common::format::float;
use raftlab_viewer::escape;
use raftlab_viewer::stream::{EntryKind, LogEntry, Role, ServerState, Status};

use super::growth::Growth;
use crate::observed::{Observed, States};

/// Number of indexes that a picture of the logs shows.
const COLUMNS_MAX: u64 = 6;

/// Number of colours that the style sheet has for terms.
const COLOURS: u64 = 8;

/// Colours of the servers' lines in a chart.
const LINE_COLOURS: [&str; 7] = [
    "#0072b2", "#d55e00", "#009e73", "#cc79a7", "#1b1f24", "#e69f00", "#56b4e9",
];

/// Style of a chart. Each chart contains it, so that it also works as a file of its own.
const CHART_STYLE: &str = "<style>
svg { font: 9px sans-serif; fill: #57606a; text-anchor: middle; }
svg path { fill: none; stroke-width: 1.2; }
svg .commit { stroke: #cfd5dc; stroke-width: 15; }
svg .grid { stroke: #e3e7eb; stroke-width: 0.6; }
svg .title { text-anchor: start; }
svg .value { text-anchor: end; }
</style>
<rect width='100%' height='100%' fill='white'/>";

/// Size of a chart's plot, and of the margins that hold its labels, in the units of its SVG.
const PLOT_WIDTH: u64 = 560;
const PLOT_HEIGHT: u64 = 110;
const LEFT: u64 = 34;
const TOP: u64 = 24;
const BOTTOM: u64 = 24;

/// Distance between the lines of two servers that have the same value.
const LINE_DISTANCE: f64 = 2.6;

/// The labels of entries that need an explanation, each with that explanation.
const GLOSSARY: [(&str, &str); 2] = [
    ("setup", "is bookkeeping before a membership change"),
    ("other", "stands for the traffic of other clients"),
];

/// For each term, the highest index at which an entry of that term is committed.
type Committed = BTreeMap<u64, u64>;

/// Returns the logs of all servers after the event at `position`, with the faults that are in effect.
pub(super) fn logs(observed: &Observed, position: usize) -> String {
    let mut states = observed.states_after(position);
    // A server that has not been started yet is not part of the picture.
    states.retain(|_, state| state.status != Status::Down || state.term > 0);

    let last_indexes = states
        .values()
        .map(|state| state.log.last().map(|entry| entry.index).or(state.snapshot));
    let last = last_indexes.flatten().max().unwrap_or(1);
    let indexes = last.saturating_sub(COLUMNS_MAX - 1).max(1)..=last;

    let committed = committed_after(observed, position);
    let mut html = String::from("<table class=\"logs\">\n<tr><th><th>");
    for index in indexes.clone() {
        let _ = write!(html, "<th>{index}");
    }
    for (name, state) in &states {
        let _ = write!(html, "\n<tr><th>{}<td>{}", escape(name), standing(state));
        match state.log.last() {
            Some(last) if last.index < *indexes.start() => {
                let _ = write!(html, "<td colspan=\"3\">ends at index {}", last.index);
            }
            _ => html.extend(
                indexes
                    .clone()
                    .map(|index| cell(observed, &committed, state, index)),
            ),
        }
    }
    html += "\n</table>\n";
    html + &faults(observed, position, &states)
}

/// Returns what any server has committed up to the event at `position`, even if it has forgotten that in a crash.
fn committed_after(observed: &Observed, position: usize) -> Committed {
    let events = &observed.stream.events[..=position];
    let mut committed = Committed::new();
    for state in events.iter().flat_map(|event| event.after.values()) {
        for entry in state.log.iter().filter(|entry| entry.index <= state.commit) {
            let highest = committed.entry(entry.term).or_default();
            *highest = entry.index.max(*highest);
        }
    }
    committed
}

/// Explains those labels of the [`GLOSSARY`] that occur in pictures of the [`logs`].
pub(super) fn glossary(pictures: &str) -> String {
    let mut html = String::new();
    for (label, meaning) in GLOSSARY {
        if pictures.contains(&format!("</b> {label}")) {
            let _ = writeln!(html, "<p class=\"origin\">“{label}” {meaning}.</p>");
        }
    }
    html
}

/// Describes the role and term of a server.
fn standing(state: &ServerState) -> String {
    let role = match (state.status, state.role) {
        (Status::Down, _) => "<i>down</i>",
        (_, Role::Leader) => "<b>leader</b>",
        (_, role) => role.name(),
    };
    format!("{role}, term {}", state.term)
}

fn cell(observed: &Observed, committed: &Committed, state: &ServerState, index: u64) -> String {
    let Some(entry) = state.log.iter().find(|entry| entry.index == index) else {
        let first_shown = state.log.first().map(|entry| entry.index);
        return match state.snapshot {
            Some(snapshot) if index <= snapshot => "<td class=\"snapshot\">snapshot".into(),
            _ if Some(index) < first_shown => "<td class=\"snapshot\">…".into(),
            _ => "<td>".into(),
        };
    };

    let is_committed_elsewhere = committed
        .get(&entry.term)
        .is_some_and(|highest| index <= *highest);
    let commitment = if index <= state.commit || is_committed_elsewhere {
        "committed"
    } else {
        "open"
    };
    format!(
        "<td class=\"{commitment} term-{}\"><b>term {}</b> {}",
        entry.term.saturating_sub(1) % COLOURS,
        entry.term,
        escape(&content(observed, entry))
    )
}

/// Describes an entry in a word or two.
pub(super) fn content(observed: &Observed, entry: &LogEntry) -> String {
    match entry.kind {
        EntryKind::NoOp => "no-op".into(),
        EntryKind::Command => entry.value.clone(),
        EntryKind::Bookkeeping => "setup".into(),
        EntryKind::Session | EntryKind::Routine => "other".into(),
        EntryKind::Configuration => {
            let mut steps = Growth::of(observed).steps.into_iter();
            let step = steps.find(|step| step.configuration.members.since == Some(entry.index));
            step.map_or("members".into(), |step| step.change)
        }
    }
}

/// Returns a line about the faults that the rows of the servers do not show, if there are any.
fn faults(observed: &Observed, position: usize, states: &States<'_>) -> String {
    let at = observed.stream.events[position].at;
    let mut texts = Vec::new();
    for fault in &observed.stream.faults {
        let is_in_effect = fault.from <= at && fault.to.is_none_or(|to| to > at);
        let is_down = |name| {
            states
                .get(name)
                .is_some_and(|state| state.status == Status::Down)
        };
        let is_crash = fault.cut.is_empty() && fault.servers.iter().all(is_down);
        if is_in_effect && !is_crash {
            texts.push(escape(&fault.text));
        }
    }

    if texts.is_empty() {
        return String::new();
    }
    format!("<p class=\"faults\">Faults: {}</p>\n", texts.join("; "))
}

/// The values of one line in a chart: each holds from its time until the next. `None` interrupts the line.
type Series = Vec<(u64, Option<u64>)>;

/// Returns the chart of the term that each server has on its disk.
pub fn term_chart(observed: &Observed) -> String {
    server_chart(observed, "term of each server", |state| state.disk.term)
}

/// Returns the chart of one `value` of each server, with a gap while that server is down.
pub fn server_chart(observed: &Observed, quantity: &str, value: fn(&ServerState) -> u64) -> String {
    let mut lines = BTreeMap::<_, Series>::new();
    let stream = &observed.stream;
    let changes = stream.events.iter().map(|event| (event.at, &event.after));
    for (at, states) in std::iter::once((0, &stream.initial)).chain(changes) {
        for (name, state) in states {
            let value = (state.status != Status::Down).then(|| value(state));
            add(lines.entry(name.clone()).or_default(), at, value);
        }
    }
    chart(observed, quantity, &lines, None)
}

/// Returns the chart of the newest leader's commitIndex, and of its matchIndex for each follower.
pub fn commit_chart(observed: &Observed) -> String {
    let mut commits = Series::new();
    let mut matched = BTreeMap::<_, Series>::new();
    observed.for_each_transition(|transition| {
        let at = transition.event.at;
        let leaders = transition
            .after
            .values()
            .filter(|state| state.role == Role::Leader);
        let leader = leaders
            .filter(|state| state.status != Status::Down)
            .max_by_key(|state| state.term);

        add(&mut commits, at, leader.map(|leader| leader.commit));
        for name in transition.after.keys() {
            let progress = leader.and_then(|leader| leader.progress.get(*name));
            let series = matched.entry((*name).clone()).or_default();
            add(series, at, progress.map(|progress| progress.matched));
        }
    });
    chart(
        observed,
        "commitIndex (wide) and matchIndex",
        &matched,
        Some(&commits),
    )
}

/// Adds a value to a series, unless it is the same as the last one.
fn add(series: &mut Series, at: u64, value: Option<u64>) {
    if series.last().is_none_or(|(_, last)| *last != value) {
        series.push((at, value));
    }
}

/// Returns a chart with a thin line for each server, over a wide line for `background`.
fn chart(
    observed: &Observed,
    quantity: &str,
    servers: &BTreeMap<String, Series>,
    background: Option<&Series>,
) -> String {
    let points = servers.values().chain(background).flatten();
    let last_event_us = observed.stream.events.last().map_or(0, |event| event.at);
    let scale = Scale {
        end_us: last_event_us.max(1),
        highest: points
            .filter_map(|(_, value)| *value)
            .max()
            .unwrap_or(0)
            .max(1),
    };

    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {} {}\" role=\"img\" aria-label=\"{quantity} over time\">\n{CHART_STYLE}\n",
        LEFT + PLOT_WIDTH + 16,
        TOP + PLOT_HEIGHT + BOTTOM
    );
    let _ = writeln!(
        svg,
        "<text class=\"title\" x=\"{LEFT}\" y=\"10\">{quantity}</text>"
    );
    svg += &scale.axes();
    if let Some(series) = background {
        let _ = writeln!(svg, "<path class=\"commit\" d=\"{}\"/>", scale.path(series));
    }

    // Servers mostly agree, so shift their lines a little, to keep all of them visible.
    let middle = (float(servers.len() as u64) - 1.0) / 2.0;
    let colours = LINE_COLOURS.iter().cycle();
    for (number, ((name, series), colour)) in (0..).zip(servers.iter().zip(colours)) {
        let shift = LINE_DISTANCE * (float(number) - middle);
        let legend_x = LEFT + PLOT_WIDTH / 2 + 32 * number;
        let _ = writeln!(
            svg,
            "<path stroke=\"{colour}\" transform=\"translate(0 {shift:.2})\" d=\"{}\"/>\
             <text fill=\"{colour}\" x=\"{legend_x}\" y=\"10\">━ {}</text>",
            scale.path(series),
            escape(name)
        );
    }
    svg + "</svg>\n"
}

/// The ranges of a chart. Both begin at zero.
struct Scale {
    end_us: u64,
    highest: u64,
}

impl Scale {
    fn x(&self, at_us: u64) -> u64 {
        LEFT + share(at_us, self.end_us, PLOT_WIDTH)
    }

    fn y(&self, value: u64) -> u64 {
        TOP + PLOT_HEIGHT - share(value, self.highest, PLOT_HEIGHT)
    }

    fn axes(&self) -> String {
        let mut svg = String::new();
        for value in ticks(self.highest, 4) {
            let y = self.y(value);
            let _ = writeln!(
                svg,
                "<path class=\"grid\" d=\"M{LEFT} {y}h{PLOT_WIDTH}\"/><text class=\"value\" x=\"{}\" y=\"{}\">{value}</text>",
                LEFT - 5,
                y + 3
            );
        }
        for second in ticks(self.end_us / 1_000_000, 6) {
            let x = self.x(second * 1_000_000);
            let y = TOP + PLOT_HEIGHT + BOTTOM - 6;
            let _ = writeln!(svg, "<text x=\"{x}\" y=\"{y}\">{second} s</text>");
        }
        svg
    }

    /// Returns the commands that draw a series as steps.
    fn path(&self, series: &Series) -> String {
        let mut path = String::new();
        let mut is_drawing = false;
        for (position, (at_us, value)) in series.iter().enumerate() {
            let Some(value) = value else {
                is_drawing = false;
                continue;
            };

            let until_us = series
                .get(position + 1)
                .map_or(self.end_us, |(next_us, _)| *next_us);
            let y = self.y(*value);
            let _ = if is_drawing {
                write!(path, "V{y}")
            } else {
                write!(path, "M{} {y}", self.x(*at_us))
            };
            let _ = write!(path, "H{}", self.x(until_us));
            is_drawing = true;
        }
        path
    }
}

/// Returns the part of `length` that `value` is of `whole`, but at most all of it.
fn share(value: u64, whole: u64, length: u64) -> u64 {
    let part = u128::from(value.min(whole)) * u128::from(length) / u128::from(whole);
    u64::try_from(part).unwrap_or(length)
}

/// Returns round values from zero up to `highest`, with at most `intervals` steps between them.
fn ticks(highest: u64, intervals: u64) -> impl Iterator<Item = u64> {
    let mut round_steps =
        (0..19).flat_map(|exponent| [1, 2, 5].map(|digit| digit * 10_u64.pow(exponent)));
    let step = round_steps
        .find(|step| highest / step <= intervals)
        .unwrap_or(u64::MAX);
    (0..=highest / step).map(move |number| number * step)
}
