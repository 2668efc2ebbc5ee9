//! Positions of everything in a picture, in whole pixels from the top left. The step labels are on the left, the lanes
//! of the servers next to them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Frame, Sent, frames, has_log, initial, messages, wrap};
use crate::stream::{LogEntry, Message, ServerState, Stream};

/// Margin around the picture.
pub const MARGIN: i32 = 16;
/// Horizontal position at which a step's label starts, after its number.
pub const LABEL: i32 = 38;
/// Height of an entry's box.
pub const SLOT_HEIGHT: i32 = 18;
/// Distance between two boxes.
pub const SLOT_GAP: i32 = 4;
/// Maximum number of characters of a command in a box.
const COMMAND_CHARS_MAX: usize = 8;
/// Maximum number of entries that are drawn for one log. Older ones share one box.
const SLOTS_MAX: usize = 6;
/// Distance between a lane's center and the text next to it.
pub const BESIDE: i32 = 14;
/// Distance between two lines of text.
pub const LEADING: i32 = 14;
/// Minimum width of the picture.
const WIDTH_MIN: i32 = 760;
/// Font size of the title.
const TITLE_FONT_SIZE: usize = 15;
/// Width of the column with labels and reasons, in characters. Longer lines are wrapped.
const LABEL_CHARS: usize = 40;
/// Width of one character in the monospaced font at 11 pixels, in tenths of a pixel.
const CHAR_TENTHS: usize = 67;

/// Positions of everything in a picture.
pub struct Layout<'a> {
    pub stream: &'a Stream,
    /// Messages by their ids.
    pub messages: BTreeMap<u64, Sent<'a>>,
    pub width: i32,
    pub title: Vec<String>,
    /// Baseline of the legend.
    pub legend: i32,
    /// Top of the lanes, below the names of the servers.
    pub top: i32,
    /// Horizontal center of each server's lane.
    pub lanes: Vec<i32>,
    pub rows: Vec<StepRow<'a>>,
    /// Notes about the initial states, and about each change.
    pub notes: Vec<Note<'a>>,
    /// Bottom of the last row.
    pub bottom: i32,
}

/// Row of a step.
pub struct StepRow<'a> {
    pub frame: Frame<'a>,
    pub top: i32,
    /// Vertical position of the event.
    pub y: i32,
    pub bottom: i32,
    pub label: Vec<String>,
    pub reasons: Vec<String>,
    /// Lines that mark a faulty step.
    pub mistake: Vec<String>,
    /// Messages that are sent here but never delivered: those to the right, and those to the left.
    pub lost: [Vec<&'a Message>; 2],
}

/// The arrows of one step on one side of its lane.
#[derive(Default)]
struct Arrows<'a> {
    /// Number of messages that are sent to this side, and delivered later.
    leaving: usize,
    /// Messages that are sent to this side, but never delivered.
    lost: Vec<&'a Message>,
    /// True if the step delivers a message from this side.
    has_arrival: bool,
}

impl Arrows<'_> {
    /// Returns a key by which the side with more room for a note is the smaller one.
    fn crowding(&self) -> (usize, usize, bool) {
        (self.leaving, self.lost.len(), self.has_arrival)
    }

    /// Returns the distance from the event down to the first baseline that is clear of these arrows.
    fn clearance(&self) -> i32 {
        if !self.lost.is_empty() {
            stub_depth(self.lost.len()) + 18
        } else if self.has_arrival {
            16
        } else {
            4
        }
    }
}

/// Text and log next to a lane, where a server changed.
#[derive(Default)]
pub struct Note<'a> {
    pub lane: usize,
    pub is_left: bool,
    /// Baseline of the first line.
    pub y: i32,
    pub lines: Vec<String>,
    /// Line about entries that the server no longer has.
    pub dropped: Option<String>,
    /// The server, if its log is drawn below the text.
    pub log: Option<&'a ServerState>,
}

impl<'a> Layout<'a> {
    /// Returns the states of all servers at the step of a note.
    pub fn servers_at(&self, note: &Note) -> Vec<&'a ServerState> {
        let row = self.rows[..self.rows.partition_point(|row| row.top <= note.y)].last();
        row.map_or_else(|| initial(self.stream), |row| row.frame.after.clone())
    }

    /// Computes the positions for a sequence diagram of the whole stream. Each server has a vertical line (its *lane*),
    /// and each step has a row. A *note* beside a lane says what a step has changed at that server.
    pub fn new(stream: &'a Stream) -> Layout<'a> {
        let frames = frames(stream);
        let changes: Vec<_> = frames.iter().map(Note::of_change).collect();
        let (lanes, width) = place_lanes(stream.servers.len(), &changes);

        // From top to bottom: the title, the legend, the initial states, and then a row for each step.
        let mut title = wrap(&stream.title, chars_in(width - 2 * MARGIN, TITLE_FONT_SIZE));
        title.retain(|line| !line.is_empty());
        let legend = MARGIN + 4 + px(title.len()) * 24;
        let top = legend + 36;
        let notes = Note::of_initial_states(stream, top + 12);
        let bottom = notes.iter().map(Note::bottom).fold(top + 16, i32::max) + 8;

        let mut layout = Layout {
            stream,
            messages: messages(stream),
            width,
            title,
            legend,
            top,
            lanes,
            rows: Vec::new(),
            notes,
            bottom,
        };
        let delivered = stream
            .events
            .iter()
            .filter_map(|event| event.delivered)
            .collect();
        for (frame, note) in frames.into_iter().zip(changes) {
            layout.add_row(frame, note, &delivered);
        }
        layout
    }

    /// Returns the horizontal center of a server's lane.
    pub(crate) fn x_of(&self, server: &str) -> i32 {
        let lane = self.stream.servers.iter().position(|name| name == server);
        lane.map_or(0, |lane| self.lanes[lane])
    }

    /// Adds the row of one step below the others, and places the step's `note` beside its server's lane.
    ///
    /// `delivered` has the ids of all messages that ever arrive. Any other message is lost, and is drawn as a short
    /// arrow (a stub) that ends within this row.
    fn add_row(&mut self, frame: Frame<'a>, note: Option<Note<'a>>, delivered: &BTreeSet<u64>) {
        let top = self.bottom;
        let y = top + 16;

        // Reasons and mistakes are indented below the label, so their lines are two characters shorter.
        let label = wrap(frame.label(), LABEL_CHARS);
        let reasons: Vec<_> = frame
            .event
            .highlights
            .iter()
            .flat_map(|reason| wrap(reason, LABEL_CHARS - 2))
            .collect();
        let mistakes = frame.event.mistake.iter();
        let mistake: Vec<_> = mistakes
            .flat_map(|text| wrap(text, LABEL_CHARS - 2))
            .collect();

        // The arrows that leave or arrive in this step, on each side of the lane.
        let [left, right] = self.arrows(&frame, delivered);

        // The row must be high enough for its text, for the stubs of lost messages, and for its note.
        let text_height = LEADING * px(label.len() - 1 + reasons.len() + mistake.len()) + 10;
        let stubs_height = stub_depth(left.lost.len().max(right.lost.len())) + 6;
        self.bottom = y + text_height.max(stubs_height);

        if let Some(mut note) = note {
            // The first and the last lane have their notes on the outside. In between, a note goes on the side with
            // fewer arrows. It starts below the arrows of its side.
            let is_last_lane = note.lane + 1 == self.lanes.len();
            note.is_left = !is_last_lane && (note.lane == 0 || left.crowding() < right.crowding());
            let arrows = if note.is_left { &left } else { &right };
            note.y = y + arrows.clearance();
            self.bottom = self.bottom.max(note.bottom() + 6);
            self.notes.push(note);
        }

        self.rows.push(StepRow {
            frame,
            top,
            y,
            bottom: self.bottom,
            label,
            reasons,
            mistake,
            // This order only decides which side is drawn first.
            lost: [right.lost, left.lost],
        });
    }

    /// Returns the arrows of a step on the left of its lane, and those on the right.
    fn arrows(&self, frame: &Frame<'a>, delivered: &BTreeSet<u64>) -> [Arrows<'a>; 2] {
        let x = frame.lane.map_or(0, |lane| self.lanes[lane]);
        let is_left = |server: &str| self.x_of(server) < x;
        let mut left = Arrows::default();
        let mut right = Arrows::default();

        for message in &frame.event.sent {
            let side = if is_left(&message.to) {
                &mut left
            } else {
                &mut right
            };
            if delivered.contains(&message.id) {
                side.leaving += 1;
            } else {
                side.lost.push(message);
            }
        }

        if let Some(id) = frame.event.delivered
            && let Some(arrived) = self.messages.get(&id)
        {
            left.has_arrival = is_left(&arrived.message.from);
            right.has_arrival = !left.has_arrival;
        }
        [left, right]
    }
}

impl<'a> Note<'a> {
    /// Returns a note about the initial state of each server, with its first baseline at `y`.
    fn of_initial_states(stream: &'a Stream, y: i32) -> Vec<Note<'a>> {
        let note = |(lane, server): (usize, &'a ServerState)| Note {
            lane,
            is_left: lane == 0 && stream.servers.len() > 1,
            y,
            lines: role_and_vote(server, &stream.servers[lane]),
            dropped: None,
            log: has_log(server).then_some(server),
        };
        initial(stream).into_iter().enumerate().map(note).collect()
    }

    /// Returns the note about what a step changed at its server, or `None` if there is nothing to show. `add_row` gives
    /// the note its position later.
    fn of_change(frame: &Frame<'a>) -> Option<Note<'a>> {
        let lane = frame.lane?;
        let name = frame.event.server.as_ref()?;
        let before = frame.before[lane];
        let after = frame.after[lane];

        // After a crash, show the term and the vote that have survived on disk. Otherwise show only what has changed.
        let mut lines = Vec::new();
        if frame.crashes(lane) {
            lines.push(format!("disk: term {}", after.disk.term));
            lines.extend(after.disk.vote.iter().map(|vote| format!("vote={vote}")));
        } else {
            // In a new term, all lines are shown, because even a vote for the same server is a new vote.
            lines = role_and_vote(after, name);
            if before.term == after.term {
                let old_lines = role_and_vote(before, name);
                lines.retain(|line| !old_lines.contains(line));
            }
            if before.commit != after.commit {
                lines.push(format!("commit {}", after.commit));
            }
        }
        let unsynced = after.unsynced.len();
        if unsynced > 0 && unsynced != before.unsynced.len() {
            lines.push(format!("{unsynced} not synced"));
        }

        // The log is also drawn when only commitIndex has changed, because the borders of its entries show that.
        let has_changed =
            frame.crashes(lane) || before.log != after.log || before.commit != after.commit;
        let shows_log = has_changed && has_log(after);
        let note = Note {
            lane,
            lines,
            dropped: dropped_entries(before, after),
            log: shows_log.then_some(after),
            ..Note::default()
        };
        (note.width() > 0).then_some(note)
    }

    /// Returns the top of the log's boxes.
    pub(crate) fn log_top(&self) -> i32 {
        self.y + LEADING * px(self.lines.len() + self.dropped.iter().len()) - 8
    }

    fn bottom(&self) -> i32 {
        let log_height = if self.log.is_some() { SLOT_HEIGHT } else { 0 };
        self.log_top() + log_height
    }

    fn width(&self) -> i32 {
        let log_width = self.log.map_or(0, log_width);
        let lines = self.lines.iter().chain(&self.dropped);
        lines.map(|line| text_width(line)).fold(log_width, i32::max)
    }
}

/// Describes the entries that a server had `before` and no longer has `after`, if there are any.
fn dropped_entries(before: &ServerState, after: &ServerState) -> Option<String> {
    // Entries are compared as text, because it does not matter whether they are on disk.
    let kept: Vec<_> = after.log.iter().map(LogEntry::to_string).collect();
    let dropped: Vec<_> = before
        .log
        .iter()
        .filter(|entry| !kept.contains(&entry.to_string()))
        .collect();

    match dropped[..] {
        [] => None,
        [only] => Some(format!("dropped {only}")),
        [first, .., last] => Some(format!(
            "dropped {}@{} to {}@{}",
            first.index, first.term, last.index, last.term
        )),
    }
}

/// Returns the horizontal position of each lane, and the width of the picture. From left to right, the picture has the
/// labels of the steps, and then the lanes, each with room for the widest of its `notes`.
fn place_lanes(lane_count: usize, notes: &[Option<Note>]) -> (Vec<i32>, i32) {
    let note_room = |lane: usize| {
        let of_lane = notes.iter().flatten().filter(|note| note.lane == lane);
        let widest = of_lane
            .map(Note::width)
            .fold(text_width("follower @0"), i32::max);
        widest + 2 * BESIDE
    };

    // The first lane has its notes on the left, unless it is the only lane.
    let labels_end = LABEL + px(LABEL_CHARS * CHAR_TENTHS / 10);
    let mut lanes = vec![labels_end + if lane_count > 1 { note_room(0) } else { 20 }];

    // The gap between two lanes must fit an arrow, and the notes of both. Only the first and the last lane need no room
    // there, because their notes are on the outside.
    let arrow_room = if lane_count > 3 { 110 } else { 150 };
    for lane in 1..lane_count {
        let neighbours = [lane - 1, lane].into_iter();
        let inner = neighbours.filter(|&lane| 0 < lane && lane + 1 < lane_count);
        lanes.push(lanes[lane - 1] + inner.map(note_room).fold(arrow_room, i32::max));
    }

    // `lanes` has a first position even if there is no server. That position is dropped once the width is known.
    let last_lane = lanes.len() - 1;
    let width = (lanes[last_lane] + note_room(last_lane)).max(WIDTH_MIN);
    lanes.truncate(lane_count);
    (lanes, width)
}

/// Describes role and term of the server `name`, such as `follower @1`. A vote for another server gets a second line.
fn role_and_vote(server: &ServerState, name: &str) -> Vec<String> {
    let mut lines = vec![format!("{} @{}", server.role.name(), server.term)];
    let vote = server.vote.iter().filter(|vote| *vote != name);
    lines.extend(vote.map(|vote| format!("vote={vote}")));
    lines
}

/// Returns the label of the box for a log's snapshot and its older entries, if it needs one, and the entries after it.
pub fn drawn_entries(server: &ServerState) -> (Option<String>, &[LogEntry]) {
    let (older, entries) = server
        .log
        .split_at(server.log.len().saturating_sub(SLOTS_MAX));
    let label = match older.last() {
        Some(last) => Some(format!("… {}", last.index)),
        None => server.snapshot.map(|index| format!("snapshot 1–{index}")),
    };
    (label, entries)
}

/// Returns the width of a server's log.
pub fn log_width(server: &ServerState) -> i32 {
    let (older, entries) = drawn_entries(server);
    let boxes: i32 = entries
        .iter()
        .map(|entry| slot_width(entry) + SLOT_GAP)
        .sum();
    let first_box = older.map_or(0, |label| text_width(&label) + 3 * SLOT_GAP);
    first_box + boxes - SLOT_GAP
}

/// Returns the text in an entry's box, after its term. A long command is cut off.
pub fn slot_label(entry: &LogEntry) -> String {
    if let Some(change) = &entry.change {
        return change.text.clone();
    }
    if entry.value.chars().count() <= COMMAND_CHARS_MAX {
        return entry.value.clone();
    }
    let start: String = entry.value.chars().take(COMMAND_CHARS_MAX - 1).collect();
    start + "…"
}

/// Returns the width of the part of an entry's box that has its term.
pub fn term_width(entry: &LogEntry) -> i32 {
    text_width(&entry.term.to_string()) * 4 / 3 + 6
}

/// Returns the width of an entry's box, with room for a tick.
pub fn slot_width(entry: &LogEntry) -> i32 {
    term_width(entry) + text_width(&slot_label(entry)) + 13
}

/// Returns the vertical distance from an event to the tip of an undelivered message's short arrow. `place` is 1 for the
/// top one.
pub fn stub_depth(place: usize) -> i32 {
    8 + 12 * px(place)
}

/// Returns the width of a text with a font size of 11 pixels.
pub fn text_width(text: &str) -> i32 {
    px((text.chars().count() * CHAR_TENTHS).div_ceil(10))
}

/// Returns the number of characters of a font size that fit into a width.
pub fn chars_in(width: i32, font_size: usize) -> usize {
    usize::try_from(width).unwrap_or(0) * 110 / CHAR_TENTHS / font_size
}

/// Converts a count to the type of coordinates.
pub fn px(count: usize) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX / 4)
}
