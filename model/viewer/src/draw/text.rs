//! Text with one line per event and one column per server.
//!
//! A column shows the whole state of a server where it changed, and `·` where it did not. If the columns are too wide,
//! the changed servers are listed below the event instead. A single server has room for its variables by their names.

use std::fmt::Write as _;

use raftlab_common::format::counted;

use super::{Frame, frames, has_log, initial, log, named_ending, survived, wrap};
use crate::stream::{EntryKind, LogEntry, Meaning, Progress, Role, ServerState, Stream};

/// Width of the column with step numbers.
const STEP: usize = 7;
/// Minimum width to which the column with events is wrapped.
const EVENT_MIN: usize = 32;

/// Maximum number of servers, and of runs of entries, that the variables of a single server list.
const LISTED_MAX: usize = 5;

/// The key to the notation of a cluster's states.
const KEY: &str = "  key  L 3: leader in term 3 · 2@1: index 2, term 1 · ..2: snapshot up to 2";

/// A function that returns a text in red, if the output has colors.
type Red<'a> = &'a dyn Fn(&str) -> String;

/// A function that describes the state of a server, as a list of items. A line may end between two of them.
type Describe = fn(&ServerState) -> Vec<String>;

/// An event and the servers after it.
struct EventRow<'a> {
    /// Number of the step. 0 is the initial state.
    step: u64,
    event: &'a str,
    /// State of each server, or `None` if it did not change.
    cells: Vec<Option<Vec<String>>>,
    because: &'a [String],
    readings: &'a [String],
    mistake: Option<&'a str>,
}

/// Widths of the columns, in characters.
struct Columns {
    /// Width of the whole text.
    total: usize,
    event: usize,
    /// Width of each server's column.
    servers: Vec<usize>,
    /// True if the servers' columns fit next to that of the events.
    servers_fit: bool,
}

/// Returns the stream as text with at most `width` columns, unless a single state is wider.
pub fn text(stream: &Stream, width: usize) -> String {
    colored_text(stream, width, &str::to_string)
}

/// Does the same as [`text`], and passes each line of a mistake or a violation through `red`.
pub fn colored_text(stream: &Stream, width: usize, red: Red) -> String {
    let frames = frames(stream);
    let is_alone = stream.servers.len() == 1;
    let describe: Describe = if is_alone {
        variables
    } else {
        |server| vec![cell(server)]
    };
    let mut rows = vec![EventRow::start(stream, describe)];
    rows.extend(frames.iter().map(|frame| EventRow::new(frame, describe)));
    let columns = Columns::new(&rows, stream.servers.len(), width);

    let mut lines = Vec::new();
    if !stream.title.is_empty() {
        lines.extend(wrap(&stream.title, width));
        lines.push(String::new());
    }

    if !is_alone {
        lines.extend(wrap(KEY, width));
    }
    let after_key = lines.len();
    let names = stream.servers.iter().map(String::as_str);
    lines.push(format!(" step  {}", columns.line("event", names)));
    for row in &rows {
        lines.extend(row.lines(&columns, &stream.servers, red));
    }

    // The logs are those after the last step, so they come before the events that follow it and may change them.
    if let Some(last) = frames.last()
        && !is_alone
        && last.after.iter().any(|server| has_log(server))
    {
        lines.push(String::new());
        lines.extend(hanging(
            " logs  ",
            &final_logs(&stream.servers, &last.after, width.saturating_sub(STEP)),
        ));
    }
    for event in &stream.sequel {
        lines.extend(hanging(" then  ", &wrap(event, width.saturating_sub(STEP))));
    }
    if let Some(ending) = named_ending(stream) {
        lines.push(String::new());
        let head = "     ✗  ";
        let ending_width = width.saturating_sub(head.chars().count());
        let violation = hanging(head, &wrap(&ending, ending_width));
        lines.extend(violation.iter().map(|line| red(line)));
    }
    if let Some(key) = further_key(&lines).filter(|_| !is_alone) {
        lines.splice(after_key..after_key, wrap(&key, width));
    }
    lines
        .iter()
        .flat_map(|line| [line.trim_end(), "\n"])
        .collect()
}

impl Columns {
    /// Makes each server's column as wide as its longest state, and gives the rest to the events.
    fn new(rows: &[EventRow], server_count: usize, total: usize) -> Columns {
        let mut servers = vec![0; server_count];
        let mut longest_event = 0;
        for row in rows {
            longest_event = longest_event.max(row.event.chars().count());
            for (width, cell) in servers.iter_mut().zip(&row.cells) {
                if let Some(cell) = cell {
                    *width = cell.concat().chars().count().max(*width);
                }
            }
        }

        // Two spaces come before each server's column.
        let other_columns = STEP + servers.iter().map(|width| width + 2).sum::<usize>();
        let available = total.saturating_sub(other_columns).max(EVENT_MIN);
        let event = longest_event.min(available);
        Columns {
            total,
            event,
            servers,
            servers_fit: server_count > 1 && other_columns + event <= total,
        }
    }

    /// Returns an event, followed by a cell for each server if those fit.
    fn line<'a>(&self, event: &str, cells: impl Iterator<Item = &'a str>) -> String {
        let mut line = format!("{event:width$}", width = self.event);
        if self.servers_fit {
            for (cell, width) in cells.zip(&self.servers) {
                let _ = write!(line, "  {cell:width$}");
            }
        }
        line
    }
}

impl<'a> EventRow<'a> {
    /// Returns the row with the initial states.
    fn start(stream: &Stream, describe: Describe) -> EventRow<'a> {
        let cells = initial(stream)
            .into_iter()
            .map(describe)
            .map(Some)
            .collect();
        EventRow {
            step: 0,
            event: "start",
            cells,
            because: &[],
            readings: &[],
            mistake: None,
        }
    }

    fn new(frame: &'a Frame, describe: Describe) -> EventRow<'a> {
        let changed_cell = |lane: usize| {
            if frame.crashes(lane) && frame.after.len() > 1 {
                return Some(vec![format!("✗ {}", survived(frame.after[lane]))]);
            }
            let after = describe(frame.after[lane]);
            (after != describe(frame.before[lane])).then_some(after)
        };
        EventRow {
            step: frame.event.at,
            event: frame.label(),
            cells: (0..frame.after.len()).map(changed_cell).collect(),
            because: &frame.event.because,
            readings: &frame.event.readings,
            mistake: frame.event.mistake.as_deref(),
        }
    }

    /// Returns the lines of this row: the event, the servers that it changes, and its reasons.
    fn lines(&self, columns: &Columns, servers: &[String], red: Red) -> Vec<String> {
        let event_width = if columns.servers_fit {
            columns.event
        } else {
            columns.total.saturating_sub(STEP)
        };
        let mut event = wrap(self.event, event_width);
        let cells = self
            .cells
            .iter()
            .map(|cell| cell.as_ref().map_or("·", |items| &items[0]));
        event[0] = columns.line(&event[0], cells);
        let mut lines = hanging(&format!("{:>4}   ", self.step), &event);

        if !columns.servers_fit {
            for (name, cell) in servers.iter().zip(&self.cells) {
                if let Some(cell) = cell {
                    let head = format!("         {name}  ");
                    let width = columns.total.saturating_sub(head.len());
                    lines.extend(hanging(&head, &wrap_list(cell, width)));
                }
            }
        }

        let reason_head = "         ";
        let reason_width = columns.total.saturating_sub(reason_head.len());
        for reason in self.because {
            lines.extend(hanging(reason_head, &wrap(reason, reason_width)));
        }
        if let Some(mistake) = self.mistake {
            let mistake = hanging(reason_head, &wrap(mistake, reason_width));
            lines.extend(mistake.iter().map(|line| red(line)));
        }
        for reading in self.readings {
            lines.extend(hanging("       | ", &wrap(reading, reason_width)));
        }
        lines
    }
}

/// Returns a line for the log and the commitIndex of each server.
fn final_logs(names: &[String], servers: &[&ServerState], width: usize) -> Vec<String> {
    let logs: Vec<_> = servers.iter().map(|server| log(server)).collect();
    let longest = logs
        .iter()
        .map(|log| log.chars().count())
        .max()
        .unwrap_or(0);

    let mut lines = Vec::new();
    for ((name, server), log) in names.iter().zip(servers).zip(logs) {
        let line = format!("{name}  {log:longest$}  commit={}", server.commit);
        lines.extend(wrap(&line, width));
        if let Some(contents) = &server.snapshot_contents {
            let line = format!("its snapshot {contents}");
            lines.extend(hanging("    ", &wrap(&line, width.saturating_sub(4))));
        }
    }
    lines
}

/// Returns the key to the notation that only some executions need, as far as these `lines` use it.
fn further_key(lines: &[String]) -> Option<String> {
    let mut items = Vec::new();
    for (sign, item) in [
        (" | n", "{n1 | n2}: voters | learners"),
        (":?", "2@1:?: damaged in a snapshot"),
    ] {
        items.extend(lines.iter().any(|line| line.contains(sign)).then_some(item));
    }
    (!items.is_empty()).then(|| format!("       {}", items.join(" · ")))
}

/// Describes a server, without empty parts: `F 1 vote=n2 [1@1] commit=1`.
fn cell(server: &ServerState) -> String {
    let role_letter = server.role.name()[..1].to_uppercase();
    let mut parts = vec![role_letter, server.term.to_string()];
    if let Some(vote) = &server.vote
        && server.role != Role::Leader
    {
        parts.push(format!("vote={vote}"));
    }
    if has_log(server) {
        parts.push(log(server));
    }
    if server.commit > 0 {
        parts.push(format!("commit={}", server.commit));
    }
    if !server.unsynced.is_empty() {
        parts.push(format!("unsynced={}", server.unsynced.len()));
    }
    parts.join(" ")
}

/// Describes a server in the words of the paper's Figure 2: `follower · currentTerm 1 · votedFor n2 · …`.
fn variables(server: &ServerState) -> Vec<String> {
    let mut parts = vec![
        server.role.name().to_string(),
        format!("currentTerm {}", server.term),
        format!("votedFor {}", server.vote.as_deref().unwrap_or("nobody")),
        format!("commitIndex {}", server.commit),
    ];
    parts.extend(
        server
            .snapshot
            .map(|index| format!("snapshot up to index {index}")),
    );
    parts.push(log_in_words(server));
    if !server.voters.is_empty() {
        parts.push(format!("voters {}", shortened(server.voters.clone())));
    }
    if !server.learners.is_empty() {
        parts.push(format!("learners {}", shortened(server.learners.clone())));
    }

    // The parts that depend on the role: the known leader, the votes received, and the progress of each follower.
    if let Some(leader) = server
        .leader
        .as_ref()
        .filter(|_| server.role != Role::Leader)
    {
        parts.push(format!("follows {leader}"));
    }
    if !server.votes.is_empty() {
        parts.push(format!("votes from {}", shortened(server.votes.clone())));
    }
    if !server.progress.is_empty() {
        let by_follower = |value: fn(&Progress) -> u64| {
            let followers = server.progress.iter();
            shortened(
                followers
                    .map(|(name, progress)| format!("{name} {}", value(progress)))
                    .collect(),
            )
        };
        parts.push(format!(
            "matchIndex {}",
            by_follower(|progress| progress.matched)
        ));
        parts.push(format!(
            "nextIndex {}",
            by_follower(|progress| progress.next)
        ));
    }
    if !server.unsynced.is_empty() {
        parts.push(format!(
            "{} not yet on disk",
            counted(server.unsynced.len(), "write")
        ));
    }
    parts
}

/// Describes a log by its runs of entries of one term: `log: entries 1 to 2 of term 1, entry 3 of term 2 (x=1)`.
fn log_in_words(server: &ServerState) -> String {
    // A configuration is always named, so it forms a run of its own.
    let is_plain = |entry: &LogEntry| entry.kind != EntryKind::Configuration;
    let is_same_run = |entry: &LogEntry, next: &LogEntry| {
        entry.term == next.term && is_plain(entry) && is_plain(next)
    };
    let describe = |run: &[LogEntry]| match run {
        [only] if is_plain(only) => format!(
            "entry {} of term {} ({})",
            only.index, only.term, only.value
        ),
        [only] => {
            let members = match &only.meaning {
                Meaning::Members(members) => members.in_words(),
                _ => only.value.clone(),
            };
            format!(
                "entry {} of term {} (members {members})",
                only.index, only.term
            )
        }
        _ => format!(
            "entries {} to {} of term {}",
            run[0].index,
            run[run.len() - 1].index,
            run[0].term
        ),
    };

    let runs: Vec<_> = server.log.chunk_by(is_same_run).map(describe).collect();
    if runs.is_empty() {
        "empty log".into()
    } else {
        format!("log: {}", shortened(runs))
    }
}

/// Joins items with commas. Of a long list, only the last ones are shown.
fn shortened(mut items: Vec<String>) -> String {
    if items.len() > LISTED_MAX {
        items.splice(..items.len() - LISTED_MAX, ["…".to_string()]);
    }
    items.join(", ")
}

/// Wraps a list at its separators, and an item that is too long for a line at its spaces.
fn wrap_list(items: &[String], width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for item in items {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 3 + item.chars().count() <= width => {
                let _ = write!(line, " · {item}");
            }
            _ => lines.extend(wrap(item, width)),
        }
    }
    lines
}

/// Puts `head` before the first line, and indents the others as far.
fn hanging(head: &str, lines: &[String]) -> Vec<String> {
    let indent = " ".repeat(head.chars().count());
    let prefixes = std::iter::once(head).chain(std::iter::repeat(indent.as_str()));
    prefixes
        .zip(lines)
        .map(|(prefix, line)| format!("{prefix}{line}"))
        .collect()
}
