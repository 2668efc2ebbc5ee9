//! The charts of the evidence: values of the servers over time, as SVG files.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use raftlab_common::format::float;
use raftlab_viewer::escape;
use raftlab_viewer::stream::{Role, ServerState, Status, Stream};

/// Colours of the servers' lines in a chart.
const LINE_COLOURS: [&str; 7] = [
    "#0072b2", "#d55e00", "#009e73", "#cc79a7", "#1b1f24", "#e69f00", "#56b4e9",
];

/// Style and background of a chart.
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

/// The values of one line in a chart: each holds from its time until the next. `None` interrupts the line.
type Series = Vec<(u64, Option<u64>)>;

/// Returns the chart of one `value` of each server, with a gap while that server is down.
pub fn server_chart(stream: &Stream, quantity: &str, value: fn(&ServerState) -> u64) -> String {
    let mut lines = BTreeMap::<_, Series>::new();
    let changes = stream.events.iter().map(|event| (event.at, &event.after));
    for (at, states) in std::iter::once((0, &stream.initial)).chain(changes) {
        for (name, state) in states {
            let value = (state.status != Status::Down).then(|| value(state));
            add(lines.entry(name.clone()).or_default(), at, value);
        }
    }
    chart(stream, quantity, &lines, None)
}

/// Returns the chart of the newest leader's commitIndex, and of its matchIndex for each follower.
pub fn commit_chart(stream: &Stream) -> String {
    let mut commits = Series::new();
    let mut matched = BTreeMap::<_, Series>::new();
    let mut states = BTreeMap::from_iter(&stream.initial);
    for event in &stream.events {
        let at = event.at;
        states.extend(&event.after);
        let leaders = states.values().filter(|state| state.role == Role::Leader);
        let leader = leaders
            .filter(|state| state.status != Status::Down)
            .max_by_key(|state| state.term);

        add(&mut commits, at, leader.map(|leader| leader.commit));
        for name in states.keys() {
            let progress = leader.and_then(|leader| leader.progress.get(*name));
            let series = matched.entry((*name).clone()).or_default();
            add(series, at, progress.map(|progress| progress.matched));
        }
    }
    chart(
        stream,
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
    stream: &Stream,
    quantity: &str,
    servers: &BTreeMap<String, Series>,
    background: Option<&Series>,
) -> String {
    let points = servers.values().chain(background).flatten();
    let last_event_us = stream.events.last().map_or(0, |event| event.at);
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
