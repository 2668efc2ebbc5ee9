//! The demo in the terminal: one screen that is updated in place, or plain lines if the output is no terminal.

use std::io::{IsTerminal, stdout};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use raftlab_runner::monitoring::seconds;
use raftlab_terminal::console::{for_terminal, text_width, wrap_words};
use raftlab_viewer::stream::{EntryKind, LogEntry, Role, ServerState, Status};

use super::Show;

/// Interval between two updates.
const UPDATES_EVERY: Duration = Duration::from_millis(200);

/// Number of lines of the screen. A terminal of 24 lines then still shows the command.
const LINES: usize = 22;

/// Number of lines that are kept free for a caption, so that the rest stands still.
const CAPTION_LINES: usize = 3;

/// Width of a server's row before its log.
const STATE_WIDTH: usize = 28;

/// Mark for the entries that a row leaves out.
const OLDER_ENTRIES: &str = "(older entries) ";

/// What the terminal has shown so far.
#[derive(Debug, Default)]
struct Screen {
    events_read: usize,
    captions_read: usize,
    caption: String,
    /// Number of entries at the start of the log that are known to be no writes.
    before_writes: u64,
    /// The events that are worth a line, oldest first.
    news: Vec<String>,
}

/// Shows the cluster until its run ends, below a `heading`. `print` gets the plain lines.
///
/// # Panics
///
/// Never: its template is valid.
pub fn run(show: &Show, heading: &str, print: fn(&str), may_redraw: bool) {
    let bar = (may_redraw && stdout().is_terminal()).then(|| {
        let style = ProgressStyle::with_template("{msg}").expect("the template is valid");
        ProgressBar::with_draw_target(None, ProgressDrawTarget::stdout()).with_style(style)
    });
    if bar.is_none() {
        print(heading);
    }

    let mut screen = Screen::default();
    while !show.context.cluster.run.is_ending() {
        let new_lines = screen.update(show);
        match &bar {
            Some(bar) => bar.set_message(screen.text(show, heading)),
            None => new_lines.iter().for_each(|line| print(line)),
        }
        std::thread::sleep(UPDATES_EVERY);
    }
    if let Some(bar) = bar {
        bar.finish_and_clear();
    }
}

impl Screen {
    /// Reads the new captions and events, and returns their lines in order.
    fn update(&mut self, show: &Show) -> Vec<String> {
        let story = match show.story() {
            Ok(story) => story,
            Err(why) if why == self.caption => return Vec::new(),
            Err(why) => {
                self.caption.clone_from(&why);
                return vec![why];
            }
        };

        let captions = show.captions.lock();
        let mut lines = Vec::new();
        let mut events = story.lines_after(self.events_read).iter().peekable();
        for event in story.events_after(self.events_read) {
            // The story is a moment behind the cluster, so a caption waits for the events before it.
            while let Some((at_us, caption)) = captions.get(self.captions_read)
                && *at_us <= event.at
            {
                self.captions_read += 1;
                self.caption = wrap_words(caption, 0);
                lines.push(format!("\n{}", self.caption));
            }
            for state in event.after.values() {
                self.before_writes = entries_before_writes(state).max(self.before_writes);
            }
            while let Some(told) = events.next_if(|told| told.at_us <= event.at) {
                let line = format!("{:5.1} s  {}", seconds(told.at_us), told.text);
                self.news.push(line.clone());
                lines.push(line);
            }
        }
        self.events_read = story.told();
        lines
    }

    fn text(&self, show: &Show, heading: &str) -> String {
        let mut lines: Vec<_> = heading.lines().map(String::from).collect();
        let heading_lines = lines.len();
        lines.push(String::new());

        let mut caption = self.caption.lines().map(String::from);
        lines.extend((0..CAPTION_LINES).map(|_| caption.next().unwrap_or_default()));

        lines.push(String::new());
        lines.push(
            "    role       term commit  writes in its log (?: not known to be committed)".into(),
        );
        let story = show.story.lock();
        lines.extend(
            story
                .states()
                .iter()
                .map(|(name, state)| row(name, state, self.before_writes, text_width())),
        );
        lines.push(String::new());

        let room = LINES.saturating_sub(lines.len());
        lines.extend_from_slice(&self.news[self.news.len().saturating_sub(room)..]);

        // The heading has the address of the page, which is of no use if it is cut off.
        for line in &mut lines[heading_lines..] {
            *line = line.chars().take(text_width()).collect();
        }
        for_terminal(&lines.join("\n"))
    }
}

/// Counts the committed entries before the first write. Returns 0 if the state lacks the start of the log.
fn entries_before_writes(state: &ServerState) -> u64 {
    let from_start = (1..=state.commit).zip(&state.log);
    let others = from_start
        .take_while(|(index, entry)| entry.index == *index && entry.kind != EntryKind::Command);
    others.count() as u64
}

/// Returns the line of a server: its name, role, term and commit index, and as many of its newest writes as fit into
/// `width` columns.
///
/// If older writes may be missing from the line, the mark "(older entries)" stands for them. The first `before_writes`
/// entries of the log are known to be no writes (a leader's no-op, for example), so leaving them out needs no mark.
pub fn row(name: &str, state: &ServerState, before_writes: u64, width: usize) -> String {
    let role = match (state.status, state.role) {
        (Status::Down, _) => "down",
        _ if state.learners.iter().any(|learner| learner == name) => "learner",
        (_, Role::Leader) => "LEADER",
        (_, Role::PreCandidate) => "pre-vote",
        (_, role) => role.name(),
    };

    // Only writes are shown. A question mark means that the server does not know the write to be committed.
    let label = |entry: &LogEntry| {
        let mark = if entry.index > state.commit { "?" } else { "" };
        let is_write = entry.kind == EntryKind::Command;
        is_write.then(|| format!("{}{mark}", entry.value))
    };
    let mut writes: Vec<_> = state.log.iter().filter_map(label).collect();

    // Writes can be missing even if there is room: `state.log` may have only the newest entries, or none after a
    // snapshot. An empty log continues after the commit index.
    let first_index = state
        .log
        .first()
        .map_or(state.commit + 1, |entry| entry.index);
    let mut older_mark = if first_index > before_writes + 1 {
        OLDER_ENTRIES
    } else {
        ""
    };

    // Drop the oldest writes until the rest fits, together with the mark.
    let room = width.saturating_sub(STATE_WIDTH);
    while !writes.is_empty() && older_mark.len() + writes.join(" ").len() > room {
        writes.remove(0);
        older_mark = OLDER_ENTRIES;
    }

    let ServerState { term, commit, .. } = state;
    format!(
        "{name:3} {role:10} {term:4} {commit:6}  {older_mark}{}",
        writes.join(" ")
    )
}
