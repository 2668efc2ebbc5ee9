//! The frame around the lanes: title, legend, rows of faults, and the time axis.

use std::fmt::Write as _;

use raftlab_units::format::float;

use super::super::Sources;
use super::canvas::{Anchor, Area, Canvas, box_path, num, width};
use crate::run::fault_windows::{FaultKind, FaultWindow};
use crate::run::read::Run;

/// Title of the chart.
const TITLE: &str = "Servers: roles, terms, faults";

/// Explanation for people who cannot see the chart.
const CAPTION: &str =
    "A number is the term that begins there. Below each lane are the faults of that server.";

/// Width of a chart, in pixels.
pub(super) const WIDTH: f64 = 1000.0;
/// Left end of the time axis: its x coordinate, in pixels.
pub(super) const LEFT: f64 = 74.0;
/// Right end of the time axis: its x coordinate, in pixels.
pub(super) const RIGHT: f64 = WIDTH - 66.0;
/// Height of a row of faults.
const STRIP: f64 = 13.0;
/// Maximum number of rows of faults for one server. If more faults overlap, they cover each other.
const DEPTH_MAX: usize = 3;
/// Label of faults that belong to no single server: those of links.
pub(super) const EVERYWHERE: &str = "links";
/// Maximum number of faults that are drawn one by one, with a tooltip and a label. If a run has more, they have
/// neither.
const TITLES_MAX: usize = 200;

/// A chart under construction, from top to bottom.
#[derive(Debug)]
pub(super) struct Frame<'a> {
    pub canvas: Canvas,
    pub run: &'a Run,
    pub bands: &'a [FaultWindow],
    /// Top of the next element: its y coordinate, in pixels.
    pub y: f64,
}

/// Symbol in a legend.
#[derive(Clone, Debug)]
pub(super) enum Swatch {
    /// Box with this CSS class.
    Box(String),
    /// Character, with its CSS class.
    Sign(&'static str, &'static str),
}

impl<'a> Frame<'a> {
    /// Creates a chart that contains only its title.
    pub fn new(sources: &'a Sources) -> Frame<'a> {
        let mut canvas = Canvas::default();
        canvas.text((12.0, 22.0), Anchor::Start, "lv-title", TITLE);
        let bands = &sources.findings.fault_windows;
        Frame { canvas, run: sources.run, bands, y: 34.0 }
    }

    /// Returns the x coordinate of a moment.
    pub fn x(&self, at_us: u64) -> f64 {
        let at = at_us.clamp(self.run.start_us, self.run.end_us);
        LEFT + self.run.seconds(at) / self.run.duration() * (RIGHT - LEFT)
    }

    /// Draws the legend: these entries, and the kinds of faults that occurred.
    pub fn legend(&mut self, entries: &[(Swatch, String)]) {
        let kinds =
            FaultKind::ALL.into_iter().filter(|kind| self.bands.iter().any(|band| band.kind == *kind));
        let faults =
            kinds.map(|kind| (Swatch::Box(format!("lv-{}", kind.name())), kind_says(kind).to_string()));
        let faults: Vec<_> = faults.collect();
        let (mut x, mut y) = (12.0, self.y + 10.0);
        self.canvas.open("lv-legend");
        for (at, (swatch, word)) in entries.iter().chain(&faults).enumerate() {
            // The colors of servers and faults may look alike, so the faults get a heading.
            let head = if at == entries.len() && at > 0 { width("faults: ", 11.0) } else { 0.0 };
            let wide = 22.0 + width(word, 11.0);
            if x + head + wide > WIDTH - 12.0 {
                (x, y) = (12.0, y + 17.0);
            }
            if head > 0.0 {
                self.canvas.text((x, y), Anchor::Start, "lv-faint", "faults:");
                x += head;
            }
            self.swatch((x, y), swatch);
            self.canvas.text((x + 22.0, y), Anchor::Start, "lv-faint", word);
            x += wide + 18.0;
        }
        self.canvas.close();
        self.y = y + 14.0;
    }

    fn swatch(&mut self, (x, y): (f64, f64), swatch: &Swatch) {
        match swatch {
            Swatch::Box(class) => {
                let area = Area { x, y: y - 9.0, width: 16.0, height: 10.0 };
                self.canvas.rect(area, class, "");
            }
            Swatch::Sign(sign, class) => self.canvas.text((x + 8.0, y), Anchor::Middle, class, sign),
        }
    }

    /// Draws the faults of one server from `y` downward. Returns the number of rows.
    pub fn faults(&mut self, bands: &[&FaultWindow], y: f64) -> f64 {
        let rows = pack(bands);
        // If there are very many faults, those of one kind share an SVG element, to keep the page small.
        let is_titled = self.bands.len() <= TITLES_MAX;
        let mut paths = FaultKind::ALL.map(|kind| (kind, String::new()));
        for (band, row) in bands.iter().zip(&rows) {
            let (from, to) = (self.x(band.span.from_us), self.x(band.span.until_us));
            let (y, width) = (y + float(*row as u64) * STRIP, (to - from).max(2.0));
            let area = Area { x: from, y, width, height: STRIP - 2.0 };
            if is_titled {
                let title = self.title(band);
                self.canvas.rect(area, &format!("lv-band lv-{}", band.kind.name()), &title);
                self.word(area, band.kind.name());
            } else if let Some((_, d)) = paths.iter_mut().find(|(kind, _)| *kind == band.kind) {
                box_path(d, area);
            }
        }
        for (kind, d) in paths {
            self.canvas.path(&format!("lv-band lv-{}", kind.name()), &d, "");
        }
        float(rows.iter().max().map_or(1, |row| row + 1) as u64)
    }

    /// Writes the label of a fault if there is room.
    fn word(&mut self, area: Area, word: &str) {
        if width(word, 9.0) + 6.0 < area.width {
            let middle = (area.x + area.width / 2.0, area.y + 8.5);
            self.canvas.text(middle, Anchor::Middle, "lv-word", word);
        }
    }

    fn title(&self, band: &FaultWindow) -> String {
        let (from, to) = (self.run.seconds(band.span.from_us), self.run.seconds(band.span.until_us));
        let server = band.server.as_deref().unwrap_or(EVERYWHERE);
        format!("{server}, {from:.2} s to {to:.2} s: {}", band.text)
    }

    /// Returns the x coordinates and labels of the time axis.
    fn moments(&self) -> Vec<(f64, String)> {
        let (seconds, step) = (self.run.duration(), time_step(self.run.duration()));
        let at = (0..=13_u32).map(|at| f64::from(at) * step).take_while(|at| *at <= seconds * 1.0001);
        at.map(|at| (LEFT + at / seconds * (RIGHT - LEFT), time_name(at, step))).collect()
    }

    /// Draws the time axis below everything else.
    pub fn axis(&mut self) {
        let y = self.y + 2.0;
        for (x, name) in self.moments() {
            self.canvas.line((x, self.y - 14.0), (x, self.y - 9.0), "lv-tick");
            self.canvas.text((x, y), Anchor::Middle, "lv-faint", &name);
        }
        self.y += 14.0;
    }

    /// Returns the complete SVG element.
    pub fn finish(self) -> String {
        let (wide, high) = (num(WIDTH), num(self.y.ceil()));
        let mut svg = String::new();
        let _ = writeln!(
            svg,
            r#"<svg xmlns="http://www.w3.org/2000/svg" class="lv" role="img" aria-label="{}" viewBox="0 0 {wide} {high}" width="{wide}" height="{high}">"#,
            raftlab_check::viewer::escape(&format!("{TITLE}. {CAPTION}")),
        );
        let _ = writeln!(svg, r#"<rect class="lv-ground" x="0" y="0" width="{wide}" height="{high}"/>"#);
        svg + &self.canvas.svg + "</svg>\n"
    }
}

/// Returns the description of a kind of fault in the legend.
fn kind_says(kind: FaultKind) -> &'static str {
    match kind {
        FaultKind::Down => "process down",
        FaultKind::Pause => "paused",
        FaultKind::Link => "link cut or bad",
        FaultKind::Disk => "disk slow or stalled",
        FaultKind::Clock => "clock wrong",
        FaultKind::Unknown => "unknown fault",
    }
}

/// Returns the row of each fault. Faults in one row do not overlap, unless there are too few rows.
pub fn pack(bands: &[&FaultWindow]) -> Vec<usize> {
    let mut until = [0_u64; DEPTH_MAX];
    let row = |band: &&FaultWindow| {
        let row = until.iter().position(|until| *until <= band.span.from_us).unwrap_or(DEPTH_MAX - 1);
        until[row] = band.span.until_us;
        row
    };
    bands.iter().map(row).collect()
}

/// Formats a number with at most two decimals, without trailing zeros.
fn short(value: f64) -> String {
    let text = format!("{value:.2}");
    text.trim_end_matches('0').trim_end_matches('.').to_string()
}

/// Returns the seconds between two labels of the time axis, so that the axis has at most twelve steps.
pub fn time_step(seconds: f64) -> f64 {
    const STEPS: [f64; 17] = [
        0.001, 0.01, 0.1, 0.5, 1.0, 2.0, 5.0, 10.0, 15.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1800.0, 3600.0,
        10800.0,
    ];
    STEPS.into_iter().find(|step| seconds / step <= 12.0).unwrap_or(seconds / 12.0)
}

/// Formats a label of the time axis.
fn time_name(seconds: f64, step: f64) -> String {
    if step < 1.0 {
        return format!("{} s", short(seconds));
    }
    if step < 30.0 {
        return format!("{seconds:.0} s");
    }
    let minutes = (seconds / 60.0).floor();
    format!("{minutes:.0}:{:02.0}", seconds - minutes * 60.0)
}
