//! Text with one line per event and one column per server.
//!
//! A column shows the whole state of a server where it changed, and `·` where it did not. If the columns are too wide,
//! the changed servers are listed below the event instead.

use super::{Frame, frames, initial, log, survived, wrap};
use crate::stream::{Role, ServerState, Stream};

/// Width of the column with step numbers.
const STEP: usize = 7;
/// Minimum width to which the column with events is wrapped.
const EVENT_MIN: usize = 32;

/// An event and the servers after it.
struct Row<'a> {
    /// Number of the step. 0 is the initial state.
    step: u64,
    event: &'a str,
    /// State of each server, or `None` if it did not change.
    cells: Vec<Option<String>>,
    because: &'a [String],
}

/// Returns the stream as text with at most `width` columns, unless a single state is wider.
pub fn text(stream: &Stream, width: usize) -> String {
    let frames = frames(stream);
    let cells = initial(stream)
        .into_iter()
        .map(|server| Some(cell(server)))
        .collect();
    let start = Row {
        step: 0,
        event: "start",
        cells,
        because: &[],
    };
    let rows: Vec<_> = [start]
        .into_iter()
        .chain(frames.iter().map(Row::new))
        .collect();

    let longest_cell = |lane: usize| {
        rows.iter()
            .filter_map(|row| Some(row.cells[lane].as_ref()?.chars().count()))
            .max()
    };
    let widths: Vec<_> = (0..stream.servers.len())
        .map(|lane| longest_cell(lane).unwrap_or(0))
        .collect();
    let rest = STEP + widths.iter().map(|width| width + 2).sum::<usize>();
    let longest = rows
        .iter()
        .map(|row| row.event.chars().count())
        .max()
        .unwrap_or(0);
    let event_width = longest.min(width.saturating_sub(rest).max(EVENT_MIN));
    let has_columns = rest + event_width <= width;
    let columns = |event: &str, cells: Vec<&str>| -> String {
        let cells = cells
            .iter()
            .zip(&widths)
            .map(|(cell, width)| format!("  {cell:width$}"));
        [format!("{event:event_width$}")]
            .into_iter()
            .chain(cells.filter(|_| has_columns))
            .collect()
    };

    let mut lines = Vec::new();
    if !stream.title.is_empty() {
        lines.extend(
            wrap(&stream.title, width)
                .into_iter()
                .chain([String::new()]),
        );
    }
    lines.push(format!(
        " step  {}",
        columns("event", stream.servers.iter().map(String::as_str).collect())
    ));
    for Row {
        step,
        event,
        cells,
        because,
    } in &rows
    {
        let mut event = wrap(
            event,
            if has_columns {
                event_width
            } else {
                width.saturating_sub(STEP)
            },
        );
        event[0] = columns(
            &event[0],
            cells
                .iter()
                .map(|cell| cell.as_deref().unwrap_or("·"))
                .collect(),
        );
        lines.extend(hanging(&format!("{step:>4}   "), event));
        if !has_columns {
            let changed = stream.servers.iter().zip(cells);
            lines.extend(
                changed.filter_map(|(name, cell)| {
                    Some(format!("         {name}  {}", cell.as_ref()?))
                }),
            );
        }
        for reason in *because {
            lines.extend(hanging(
                "         because ",
                wrap(reason, width.saturating_sub(STEP + 10)),
            ));
        }
    }
    if let Some(ending) = &stream.ending {
        lines.push(String::new());
        lines.extend(hanging("     ✗  ", wrap(ending, width.saturating_sub(8))));
    }
    lines
        .iter()
        .flat_map(|line| [line.trim_end(), "\n"])
        .collect()
}

impl<'a> Row<'a> {
    fn new(frame: &'a Frame) -> Row<'a> {
        let cells =
            frame
                .before
                .iter()
                .zip(&frame.after)
                .enumerate()
                .map(|(lane, (before, after))| {
                    let crashed = frame
                        .crashes(lane)
                        .then(|| format!("✗ {}", survived(after)));
                    crashed.or(Some(cell(after)).filter(|now| *now != cell(before)))
                });
        Row {
            step: frame.event.at,
            event: frame.label(),
            cells: cells.collect(),
            because: &frame.event.because,
        }
    }
}

/// Describes a server, without empty parts: `F 1 vote=n2 [1@1] commit=1`.
fn cell(server: &ServerState) -> String {
    let ServerState {
        role,
        term,
        vote,
        commit,
        unsynced,
        ..
    } = server;
    let parts = [
        Some(format!("{} {term}", role.name()[..1].to_uppercase())),
        vote.as_ref()
            .filter(|_| *role != Role::Leader)
            .map(|vote| format!("vote={vote}")),
        (!server.log.is_empty()).then(|| log(server)),
        (*commit > 0).then(|| format!("commit={commit}")),
        (!unsynced.is_empty()).then(|| format!("unsynced={}", unsynced.len())),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Puts `head` before the first line, and indents the others as far.
fn hanging(head: &str, lines: Vec<String>) -> impl Iterator<Item = String> {
    let width = head.chars().count();
    lines
        .into_iter()
        .enumerate()
        .map(move |(at, line)| format!("{:width$}{line}", if at == 0 { head } else { "" }))
}
