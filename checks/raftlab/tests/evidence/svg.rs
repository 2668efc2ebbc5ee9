//! Draws panels with a common time axis as an SVG file. At GitHub's width, one unit of the drawing is one pixel.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;

use raftlab_common::format::float;
use raftlab_viewer::escape;

/// Colours of the servers' lines.
const COLOURS: [&str; 5] = ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00"];

/// Colour of a panel's main line.
const MAIN_COLOUR: &str = "#1b1f24";

const STYLE: &str = "<style>
svg { font: 12px sans-serif; fill: #57606a; }
svg path { fill: none; stroke-width: 1.5; }
svg .grid { stroke: #d8dde3; stroke-width: 0.6; }
svg .mark { stroke-width: 0.7; stroke-dasharray: 3 3; }
svg .label { paint-order: stroke; stroke: white; stroke-width: 4; }
svg .title { font-weight: bold; fill: #1b1f24; }
</style>
<rect width='100%' height='100%' fill='white'/>";

/// Width of the drawing, and the horizontal extent of its plots.
const WIDTH: f64 = 830.0;
const LEFT: f64 = 36.0;
const RIGHT: f64 = 770.0;

/// Height of a line of text, and a generous width of one of its characters.
const ROW: f64 = 16.0;
const CHARACTER: f64 = 7.0;

/// Distance between the lines of two servers that have the same value.
const LINE_DISTANCE: f64 = 2.5;

/// Minimum distance between two horizontal grid lines.
const GRID_DISTANCE_MIN: f64 = 22.0;

/// A chart. All times are in seconds.
pub struct Chart {
    pub time: Range<f64>,
    pub phases: Vec<Range<f64>>,
    pub marks: Vec<Mark>,
    pub panels: Vec<Panel>,
}

/// A vertical line through all panels, with a label above them.
pub struct Mark {
    pub at: f64,
    pub kind: MarkKind,
    pub label: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum MarkKind {
    Fault,
    Repair,
    Election,
}

/// A plot with a vertical axis of its own, which begins at zero.
pub struct Panel {
    title: String,
    height: f64,
    /// Name, colour and values of each line.
    lines: Vec<(String, &'static str, Line)>,
}

/// Values over time. Each holds from its time until the next, and `None` interrupts the line.
#[derive(Default)]
pub struct Line(Vec<(f64, Option<f64>)>);

impl Line {
    /// Adds a value, unless it is the same as the last one.
    pub fn add(&mut self, at: f64, value: Option<f64>) {
        if self.0.last().is_none_or(|(_, last)| *last != value) {
            self.0.push((at, value));
        }
    }
}

impl Panel {
    /// Creates a panel with a line for each server.
    pub fn new(title: &str, servers: BTreeMap<String, Line>) -> Panel {
        let coloured = servers.into_iter().zip(COLOURS);
        Panel {
            title: title.into(),
            height: 80.0,
            lines: coloured
                .map(|((name, line), colour)| (name, colour, line))
                .collect(),
        }
    }

    /// Adds a black line.
    pub fn with_main_line(mut self, name: &str, line: Line) -> Panel {
        self.lines.push((name.into(), MAIN_COLOUR, line));
        self
    }

    /// Makes room for values that must be told apart exactly.
    pub fn tall(self) -> Panel {
        Panel {
            height: 170.0,
            ..self
        }
    }

    fn highest(&self) -> f64 {
        let points = self.lines.iter().flat_map(|(_, _, line)| &line.0);
        points.filter_map(|(_, value)| *value).fold(1.0, f64::max)
    }
}

impl MarkKind {
    fn colour(self) -> &'static str {
        match self {
            MarkKind::Fault => "#cf222e",
            MarkKind::Repair => "#1a7f37",
            MarkKind::Election => "#6639ba",
        }
    }
}

impl Chart {
    /// Returns the text of the SVG file.
    pub fn svg(&self) -> String {
        // From the top: the key, the labels of the marks, the panels, the time axis, and the numbers of the phases.
        let label_rows = self.label_rows();
        let rows = label_rows.iter().max().map_or(0, |row| row + 1);
        let top = ROW * (float(rows) + 1.6);

        let mut panels = String::new();
        let mut bottom = top;
        for panel in &self.panels {
            let plot_top = bottom + 2.0 * ROW;
            panels += &self.panel(panel, plot_top);
            bottom = plot_top + panel.height + ROW / 2.0;
        }
        let height = bottom + ROW * if self.phases.is_empty() { 1.5 } else { 2.6 };

        let parts = [
            format!(
                "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {WIDTH} {height:.0}' role='img'>\n{STYLE}\n"
            ),
            self.phase_bands(top..height),
            self.mark_lines(&label_rows, bottom),
            panels,
            self.time_axis(bottom + ROW),
            "</svg>\n".into(),
        ];
        parts.concat()
    }

    fn x(&self, at: f64) -> f64 {
        let share = (at - self.time.start) / (self.time.end - self.time.start);
        LEFT + (RIGHT - LEFT) * share.clamp(0.0, 1.0)
    }

    /// Returns the row of each mark's label: the first in which it covers no other. Elections come below the faults.
    fn label_rows(&self) -> Vec<u64> {
        let mut row_ends: Vec<f64> = Vec::new();
        let mut first_row = 0;
        let mut rows = Vec::new();
        for mark in &self.marks {
            if mark.kind == MarkKind::Election && first_row == 0 {
                first_row = row_ends.len();
            }
            let x = self.x(mark.at);
            let free = (first_row..row_ends.len()).find(|row| row_ends[*row] <= x);
            let row = free.unwrap_or(row_ends.len());

            row_ends.resize(row_ends.len().max(row + 1), 0.0);
            row_ends[row] = x + CHARACTER * float(mark.label.len() as u64 + 1);
            rows.push(row as u64);
        }
        rows
    }

    fn mark_lines(&self, label_rows: &[u64], bottom: f64) -> String {
        let mut lines = String::new();
        let mut labels = String::new();
        for (mark, row) in self.marks.iter().zip(label_rows) {
            let x = self.x(mark.at);
            let y = ROW * (float(*row) + 2.3);
            let colour = mark.kind.colour();
            let _ = writeln!(
                lines,
                "<path class='mark' stroke='{colour}' d='M{x:.1} {:.0}V{bottom:.0}'/>",
                y - 10.0
            );
            let _ = writeln!(
                labels,
                "<text class='label' fill='{colour}' x='{:.1}' y='{y:.0}'>{}</text>",
                x + 3.0,
                escape(&mark.label)
            );
        }

        let key = [
            (MarkKind::Fault, "fault"),
            (MarkKind::Repair, "repair"),
            (MarkKind::Election, "election (leader@term)"),
        ];
        let key =
            key.map(|(kind, name)| format!("<tspan fill='{}'>┆ {name}  </tspan>", kind.colour()));
        format!(
            "{lines}{labels}<text x='{LEFT}' y='13'>{}</text>\n",
            key.concat()
        )
    }

    /// Shades every second phase, and numbers all of them as their table does.
    fn phase_bands(&self, extent: Range<f64>) -> String {
        let mut svg = String::new();
        for (number, phase) in (1..).zip(&self.phases) {
            let left = self.x(phase.start);
            let width = self.x(phase.end) - left;
            if number % 2 == 0 {
                let height = extent.end - extent.start;
                let _ = writeln!(
                    svg,
                    "<rect fill='#f0f2f5' x='{left:.1}' y='{:.0}' width='{width:.1}' height='{height:.0}'/>",
                    extent.start
                );
            }
            let word = if width > 8.0 * CHARACTER {
                "phase "
            } else {
                ""
            };
            let _ = writeln!(
                svg,
                "<text class='title' text-anchor='middle' x='{:.1}' y='{:.0}'>{word}{number}</text>",
                left + width / 2.0,
                extent.end - 6.0
            );
        }
        svg
    }

    /// Draws a panel whose plot begins at the vertical position `top`: its grid, its lines, and above them its title
    /// with a legend.
    fn panel(&self, panel: &Panel, top: f64) -> String {
        // In SVG, y grows downwards: the highest value is at `top`, and zero at the bottom of the plot.
        let highest = panel.highest();
        let y = |value: f64| top + panel.height * (1.0 - value / highest);

        let mut svg = String::new();
        // Draw a grid line at round, whole values, with the value to its left.
        for value in ticks(0.0..highest, panel.height / GRID_DISTANCE_MIN, 1.0) {
            let _ = writeln!(
                svg,
                "<path class='grid' d='M{LEFT} {:.1}H{RIGHT}'/><text text-anchor='end' x='{}' y='{:.0}'>{value}</text>",
                y(value),
                LEFT - 6.0,
                y(value) + 4.0
            );
        }

        // Servers mostly agree, so shift their lines a little, to keep all of them visible.
        let middle = float(panel.lines.len() as u64 - 1) / 2.0;
        let mut legend = String::new();
        for (number, (name, colour, line)) in (0..).zip(&panel.lines) {
            let shift = LINE_DISTANCE * (float(number) - middle);
            let path = self.path(line, |value| y(value) + shift);
            // The main line is drawn last. Dash it if it could hide the servers' lines.
            let is_dashed = *colour == MAIN_COLOUR && panel.lines.len() > 1;
            let dashes = if is_dashed { "5 4" } else { "none" };
            let _ = writeln!(
                svg,
                "<path stroke='{colour}' stroke-dasharray='{dashes}' d='{path}'/>"
            );
            if !name.is_empty() {
                let _ = write!(
                    legend,
                    "<tspan fill='{colour}' dx='12'>━ {}</tspan>",
                    escape(name)
                );
            }
        }

        let title = format!("<tspan class='title'>{}</tspan>", escape(&panel.title));
        svg + &format!(
            "<text class='label' x='{LEFT}' y='{:.0}'>{title}{legend}</text>\n",
            top - 12.0
        )
    }

    /// Returns the commands that draw a line as steps.
    fn path(&self, line: &Line, y: impl Fn(f64) -> f64) -> String {
        let mut path = String::new();
        let mut is_drawing = false;
        for (position, (at, value)) in line.0.iter().enumerate() {
            let until = line
                .0
                .get(position + 1)
                .map_or(self.time.end, |(next, _)| *next);
            let is_visible = until >= self.time.start && *at <= self.time.end;
            let Some(value) = value.filter(|_| is_visible) else {
                is_drawing = false;
                continue;
            };

            if !is_drawing {
                let _ = write!(path, "M{:.1} {:.1}", self.x(*at), y(value));
            }
            let _ = write!(path, "V{:.1}H{:.1}", y(value), self.x(until));
            is_drawing = true;
        }
        path
    }

    fn time_axis(&self, y: f64) -> String {
        let mut svg = String::new();
        for at in ticks(self.time.clone(), 10.0, 0.1) {
            let _ = writeln!(
                svg,
                "<text text-anchor='middle' x='{:.1}' y='{y:.0}'>{at} s</text>",
                self.x(at)
            );
        }
        svg
    }
}

/// Returns round values in a range, with at most `intervals` steps between them. A step is a multiple of `unit`.
fn ticks(range: Range<f64>, intervals: f64, unit: f64) -> Vec<f64> {
    let steps = (0..6)
        .flat_map(|exponent| [1.0, 2.0, 5.0].map(|digit| digit * unit * 10_f64.powi(exponent)));
    let mut fitting = steps.filter(|step| (range.end - range.start) / step <= intervals);
    let step = fitting.next().unwrap();

    // Rounding removes the errors of floating-point arithmetic from the labels.
    let multiples = (0..).map(|number| (float(number) * step * 10.0).round() / 10.0);
    multiples
        .skip_while(|value| *value < range.start)
        .take_while(|value| *value <= range.end)
        .collect()
}
