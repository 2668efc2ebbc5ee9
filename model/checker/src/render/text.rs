//! Text with one line per event and one column per server.
//!
//! A column shows the whole state of a server where it changed, and `·` where it did not. If the columns are too wide,
//! the changed servers are listed below the event instead.

use std::fmt::Write as _;

use raftlab_core::Role;
use raftlab_model::Server;

use super::Options;
use super::view::{View, because, crashed, disk, event, wrap};
use crate::story::Story;

/// One line: an event and the servers after it.
struct Line {
    /// Number of the step, counted from 1. 0 is the initial state.
    step: usize,
    event: String,
    /// State of each server, or `None` if it did not change.
    cells: Vec<Option<String>>,
    because: Vec<String>,
}

/// Returns the execution as text with at most [`Options::width`] columns, unless a single word or state is wider.
pub fn draw(story: &Story, options: &Options) -> String {
    let view = View::new(story, options);
    let lines = lines(&view);
    let mut out = String::new();
    for line in wrap(&options.title, options.width) {
        push(&mut out, &line);
    }
    if options.title.is_empty() {
        out.clear();
    } else {
        out.push('\n');
    }
    let widths = Widths::of(&view, &lines);
    if widths.total() <= options.width {
        columns(&mut out, &view, &lines, &widths);
    } else {
        list(&mut out, &view, &lines);
    }
    if let Some(why) = view.why() {
        out.push('\n');
        for (at, line) in wrap(why, options.width.saturating_sub(8)).iter().enumerate() {
            push(&mut out, &format!("  {:4}  {line}", if at == 0 { "   ✗" } else { "" }));
        }
    }
    out
}

fn lines(view: &View) -> Vec<Line> {
    let start = view.servers(view.initial());
    let start = Line {
        step: view.range.start,
        event: "start".into(),
        cells: start.into_iter().map(|server| Some(cell(server))).collect(),
        because: Vec::new(),
    };
    let line = |at: &usize| {
        let step = &view.story.steps[*at];
        let cells = view.around(*at).into_iter().map(|(before, after)| {
            let (was, is) = (cell(before), cell(after));
            if crashed(step) == Some(after.raft.id()) {
                Some(format!("✗ {}", disk(after)))
            } else {
                (was != is).then_some(is)
            }
        });
        Line {
            step: at + 1,
            event: event(step).to_string(),
            cells: cells.collect(),
            because: because(view.story, *at),
        }
    };
    std::iter::once(start).chain(view.rows.iter().map(line)).collect()
}

/// Describes a server, without empty parts: `F 1 vote=n2 [1@1] commit=1`.
fn cell(server: &Server) -> String {
    let raft = &server.raft;
    let role = match raft.role() {
        Role::Follower { .. } => 'F',
        Role::PreCandidate { .. } => 'P',
        Role::Candidate { .. } => 'C',
        Role::Leader { .. } => 'L',
    };
    let mut text = format!("{role} {}", raft.term());
    if let Some(vote) = raft.voted_for().filter(|_| !raft.is_leader()) {
        let _ = write!(text, " vote={vote}");
    }
    if !raft.log().entries().is_empty() {
        let _ = write!(text, " {}", raft.log());
    }
    if raft.commit().0 > 0 {
        let _ = write!(text, " commit={}", raft.commit());
    }
    if !server.is_synced() {
        let _ = write!(text, " unsynced={}", server.unsynced().count());
    }
    text
}

/// Widths of the columns, in characters.
struct Widths {
    event: usize,
    lanes: Vec<usize>,
}

impl Widths {
    fn of(view: &View, lines: &[Line]) -> Widths {
        let chars = |text: &str| text.chars().count();
        let lane = |at: usize| {
            let cells = lines.iter().filter_map(|line| line.cells[at].as_deref());
            cells.map(chars).max().unwrap_or(0).max(2)
        };
        let cells: Vec<_> = (0..view.lanes.len()).map(lane).collect();
        let event = lines.iter().map(|line| chars(&line.event)).max().unwrap_or(0).max(5);
        let rest = STEP + cells.iter().map(|width| width + GAP.len()).sum::<usize>();
        // A long event is wrapped, if there is enough room for that.
        let event = event.min(view.options.width.saturating_sub(rest).max(EVENT_MIN));
        Widths { event, lanes: cells }
    }

    fn total(&self) -> usize {
        STEP + self.event + self.lanes.iter().map(|width| width + GAP.len()).sum::<usize>()
    }
}

/// Width of the column with step numbers.
const STEP: usize = 7;
/// Minimum width of the column with events.
const EVENT_MIN: usize = 32;
/// Space between two columns.
const GAP: &str = "  ";

fn columns(out: &mut String, view: &View, lines: &[Line], widths: &Widths) {
    let mut head = format!(" step  {:<1$}", "event", widths.event);
    for (lane, width) in view.lanes.iter().zip(&widths.lanes) {
        let _ = write!(head, "{GAP}{:<width$}", lane.to_string());
    }
    push(out, &head);
    for line in lines {
        let event = wrap(&line.event, widths.event);
        let mut row = format!("{:>4}   {:<2$}", line.step, event[0], widths.event);
        for (cell, width) in line.cells.iter().zip(&widths.lanes) {
            let _ = write!(row, "{GAP}{:<width$}", cell.as_deref().unwrap_or("·"));
        }
        push(out, &row);
        for rest in &event[1..] {
            push(out, &format!("{:STEP$}{rest}", ""));
        }
        push_reasons(out, view, line);
    }
}

fn list(out: &mut String, view: &View, lines: &[Line]) {
    push(out, " step  event");
    for line in lines {
        push(out, &format!("{:>4}   {}", line.step, line.event));
        for (lane, cell) in view.lanes.iter().zip(&line.cells) {
            if let Some(cell) = cell {
                push(out, &format!("{:STEP$}  {lane}  {cell}", ""));
            }
        }
        push_reasons(out, view, line);
    }
}

fn push_reasons(out: &mut String, view: &View, line: &Line) {
    for reason in &line.because {
        let width = view.options.width.saturating_sub(STEP + 10);
        for (at, text) in wrap(reason, width).iter().enumerate() {
            let head = if at == 0 { "because" } else { "" };
            push(out, &format!("{:STEP$}  {head:7} {text}", ""));
        }
    }
}

/// Adds a line without trailing spaces.
fn push(out: &mut String, line: &str) {
    out.push_str(line.trim_end());
    out.push('\n');
}
