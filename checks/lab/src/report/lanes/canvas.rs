//! Writes SVG elements. It uses no library, so that the same run always gives the same bytes.

use std::fmt::Write as _;

use raftlab_check::viewer::escape;

/// An SVG image under construction.
#[derive(Debug, Default)]
pub(super) struct Canvas {
    /// The elements so far.
    pub svg: String,
}

/// Part of a text that its x coordinate refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Anchor {
    Start,
    Middle,
    End,
}

/// A rectangle. `x` and `y` are its top left corner.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Area {
    pub x: f64,
    pub y: f64,
    pub width: f64,
    pub height: f64,
}

impl Canvas {
    /// Draws a rectangle, with a tooltip unless `title` is empty.
    pub fn rect(&mut self, area: Area, class: &str, title: &str) {
        let Area { x, y, width, height } = area;
        let (x, y, width, height) = (num(x), num(y), num(width), num(height));
        let place = format!(r#"class="{class}" x="{x}" y="{y}" width="{width}" height="{height}""#);
        self.element("rect", &place, title);
    }

    /// Draws a path, with a tooltip unless `title` is empty. Draws nothing if the path is empty.
    pub fn path(&mut self, class: &str, d: &str, title: &str) {
        if !d.is_empty() {
            self.element("path", &format!(r#"class="{class}" d="{d}""#), title);
        }
    }

    /// Draws a line.
    pub fn line(&mut self, from: (f64, f64), to: (f64, f64), class: &str) {
        let d = format!("M{} {}L{} {}", num(from.0), num(from.1), num(to.0), num(to.1));
        self.path(class, &d, "");
    }

    /// Writes a text with its baseline at `y`.
    pub fn text(&mut self, (x, y): (f64, f64), anchor: Anchor, class: &str, text: &str) {
        let anchor = match anchor {
            Anchor::Start => "",
            Anchor::Middle => r#" text-anchor="middle""#,
            Anchor::End => r#" text-anchor="end""#,
        };
        let (x, y, text) = (num(x), num(y), escape(text));
        let _ = writeln!(self.svg, r#"<text class="{class}" x="{x}" y="{y}"{anchor}>{text}</text>"#);
    }

    /// Opens a group.
    pub fn open(&mut self, class: &str) {
        let _ = writeln!(self.svg, r#"<g class="{class}">"#);
    }

    /// Closes the group that was opened last.
    pub fn close(&mut self) {
        self.svg.push_str("</g>\n");
    }

    fn element(&mut self, name: &str, attributes: &str, title: &str) {
        let _ = if title.is_empty() {
            writeln!(self.svg, "<{name} {attributes}/>")
        } else {
            writeln!(self.svg, "<{name} {attributes}><title>{}</title></{name}>", escape(title))
        };
    }
}

/// Formats a coordinate with at most one decimal.
pub(super) fn num(value: f64) -> String {
    let text = format!("{value:.1}");
    text.strip_suffix(".0").map_or(text.clone(), str::to_string)
}

/// Appends a rectangle to a path. Many rectangles of the same style can share one path.
pub(super) fn box_path(d: &mut String, area: Area) {
    let Area { x, y, width, height } = area;
    let (x, y, width, height) = (num(x), num(y), num(width), num(height));
    let _ = write!(d, "M{x} {y}h{width}v{height}h-{width}z");
}

/// Estimates the width of a text in pixels, for a font size.
pub(super) fn width(text: &str, size: f64) -> f64 {
    raftlab_units::format::float(text.chars().count() as u64) * size * 0.61
}
