//! `lanes.svg`: a lane for each server with its roles and terms, when it ended and started, and its faults. It is a
//! picture for documents; the viewer in `index.html` shows more.
//!
//! SVG elements have CSS classes, and `lanes.css` defines colors for light and dark mode.

mod canvas;
mod frame;

use self::canvas::{Anchor, Area, width};
use self::frame::{EVERYWHERE, Frame, LEFT, RIGHT, Swatch};
pub use self::frame::{pack, time_step};
use super::Sources;
use crate::run::roles::{RoleInterval, State, Timeline};
use crate::run::sample::Role;

const STYLE: &str = include_str!("lanes/lanes.css");

/// Height of the bar in a lane, in pixels.
const BAR: f64 = 18.0;

/// Draws the chart as a standalone file.
pub fn draw(sources: &Sources) -> String {
    let svg = lanes(sources);
    let at = svg.find('>').map_or(0, |at| at + 1);
    format!("{}\n<style>\n{STYLE}</style>{}", &svg[..at], &svg[at..])
}

fn lanes(sources: &Sources) -> String {
    let mut frame = Frame::new(sources);
    let role = |class: &str, word: &str| (Swatch::Box(format!("lv-role {class}")), word.to_string());
    let mut entries = vec![
        role("lv-leader", "leader"),
        role("lv-candidate", "candidate, pre-candidate"),
        role("lv-follower", "follower"),
        (Swatch::Sign("✗", "lv-cross"), "ends".into()),
    ];
    if sources.findings.timelines.iter().any(|lane| !is_dense(lane) && !lane.starts.is_empty()) {
        entries.push((Swatch::Sign("▲", "lv-start"), "starts".into()));
    }
    frame.legend(&entries);
    for lane in &sources.findings.timelines {
        let top = frame.y;
        terms(&mut frame, lane, top);
        bars(&mut frame, lane, top + 14.0);
        let bands =
            sources.findings.fault_windows.iter().filter(|band| band.server.as_ref() == Some(&lane.server));
        let bands: Vec<_> = bands.collect();
        let rows = if bands.is_empty() { 0.0 } else { frame.faults(&bands, top + 14.0 + BAR + 4.0) };
        frame.y = top + 14.0 + BAR + 4.0 + rows * 13.0 + 12.0;
    }
    let everywhere: Vec<_> =
        sources.findings.fault_windows.iter().filter(|band| band.server.is_none()).collect();
    if !everywhere.is_empty() {
        frame.canvas.text((LEFT - 8.0, frame.y + 10.0), Anchor::End, "lv-faint", EVERYWHERE);
        let rows = frame.faults(&everywhere, frame.y);
        frame.y += rows * 13.0 + 8.0;
    }
    frame.y += 6.0;
    frame.axis();
    frame.finish()
}

/// Writes the number of each new term, if there is room before the next number. So a term that lasts is always named.
fn terms(frame: &mut Frame, lane: &Timeline, top: f64) {
    let starts = lane.intervals.iter().filter_map(|interval| match interval.state {
        State::Up { term, .. } => Some((frame.x(interval.span.from_us), term)),
        _ => None,
    });
    let mut starts: Vec<_> = starts.collect();
    starts.dedup_by_key(|(_, term)| *term);
    let mut shown: Vec<(f64, String)> = Vec::new();
    for (x, term) in starts.into_iter().rev() {
        let (text, limit) = (term.to_string(), shown.last().map_or(RIGHT + 12.0, |(next, _)| *next));
        // Phones show these numbers larger.
        if x + width(&text, 25.0) + 6.0 <= limit {
            shown.push((x, text));
        }
    }
    for (x, text) in shown.into_iter().rev() {
        frame.canvas.line((x, top + 3.0), (x, top + 14.0), "lv-tick");
        frame.canvas.text((x + 3.0, top + 10.0), Anchor::Start, "lv-term", &text);
    }
}

fn bars(frame: &mut Frame, lane: &Timeline, y: f64) {
    frame.canvas.open("lv-lane");
    frame.canvas.text((LEFT - 10.0, y + 13.0), Anchor::End, "lv-server", &lane.server);
    frame.canvas.line((LEFT, y + BAR / 2.0), (RIGHT, y + BAR / 2.0), "lv-base");
    for interval in &lane.intervals {
        bar(frame, lane, interval, y);
    }
    for silence in &lane.silences {
        let (from, to) = (frame.x(silence.from_us), frame.x(silence.until_us));
        let area = Area { x: from, y: y + BAR - 3.0, width: (to - from).max(1.0), height: 3.0 };
        frame.canvas.rect(area, "lv-silent", "it does not answer");
    }
    signs(frame, lane, y);
    frame.canvas.close();
}

/// Marks where the process ended and started. If there are many marks, draws only the ends, and smaller: the faults
/// below the lane show how long the server was down.
fn signs(frame: &mut Frame, lane: &Timeline, y: f64) {
    let is_dense = is_dense(lane);
    for at in lane.starts.iter().filter(|_| !is_dense) {
        // If a server restarts immediately, the marks must not overlap.
        let ends = lane.ends.iter().filter(|end| *end <= at).map(|end| frame.x(*end));
        let x = ends.fold(frame.x(*at), |x, end| if x < end + 14.0 { end + 14.0 } else { x });
        if x < RIGHT + 8.0 {
            frame.canvas.text((x, y + BAR - 4.0), Anchor::Middle, "lv-start", "▲");
        }
    }
    let class = if is_dense { "lv-cross lv-small" } else { "lv-cross" };
    for at in &lane.ends {
        frame.canvas.text((frame.x(*at), y + BAR - 3.0), Anchor::Middle, class, "✗");
    }
}

fn is_dense(lane: &Timeline) -> bool {
    lane.ends.len() > 8
}

fn bar(frame: &mut Frame, lane: &Timeline, interval: &RoleInterval, y: f64) {
    let State::Up { role, term } = interval.state else { return };
    let (from, to) = (frame.x(interval.span.from_us), frame.x(interval.span.until_us));
    let area = Area { x: from, y, width: (to - from).max(1.0), height: BAR };
    let class = match role {
        Role::Leader => "lv-role lv-leader",
        Role::Candidate | Role::PreCandidate => "lv-role lv-candidate",
        Role::Follower => "lv-role lv-follower",
    };
    let (since, until) =
        (frame.run.seconds(interval.span.from_us), frame.run.seconds(interval.span.until_us));
    let title = format!("{}: {} in term {term}, {since:.2} s to {until:.2} s", lane.server, role.name());
    frame.canvas.rect(area, class, &title);
    if role != Role::Leader {
        return;
    }
    // The role must be readable without colors: as words if there is room, otherwise as a letter.
    let words = [format!("leader of term {term}"), "leader".to_string(), "L".to_string()];
    let room = area.width - 8.0;
    if let Some(word) = words.iter().find(|word| width(word, 11.0) <= room) {
        frame.canvas.text((area.x + 5.0, y + 13.0), Anchor::Start, "lv-on-leader", word);
    }
}
