//! Positions of everything in a picture, in whole pixels from the top left. The step labels are on the left, the lanes
//! of the servers next to them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Frame, disk, frames, initial, messages, wrap};
use crate::stream::{Event, LogEntry, Message, ServerState, Stream};

/// Margin around the picture.
pub const MARGIN: i32 = 16;
/// Horizontal position at which a step's label starts, after its number.
pub const LABEL: i32 = 52;
/// Width and height of an entry's box.
pub const SLOT: (i32, i32) = (50, 18);
/// Distance between the left edges of two boxes.
pub const SLOT_PITCH: i32 = 54;
/// Maximum number of entries that are drawn for one log. Older ones become an ellipsis.
pub const SLOTS_MAX: usize = 6;
/// Distance between a lane's center and the text next to it.
pub const BESIDE: i32 = 14;
/// Distance between two lines of text.
pub const LEADING: i32 = 14;
/// Width of the column with labels and reasons, in characters. Longer lines are wrapped.
const LABEL_CHARS: usize = 54;
/// Width of one character in the monospaced font at 11 pixels, in tenths of a pixel.
const CHAR_TENTHS: usize = 67;

/// Positions of everything in a picture.
pub struct Layout<'a> {
    pub stream: &'a Stream,
    /// Messages by their ids, each with the event that sent it.
    pub messages: BTreeMap<u64, (Option<&'a Event>, &'a Message)>,
    pub width: i32,
    pub title: Vec<String>,
    /// Baseline of the legend.
    pub legend: i32,
    /// Top of the lanes, below the names of the servers.
    pub top: i32,
    /// Horizontal center of each server's lane.
    pub lanes: Vec<i32>,
    pub rows: Vec<Row<'a>>,
    /// Notes about the initial states, and about each change.
    pub notes: Vec<Note<'a>>,
    /// Bottom of the last row.
    pub bottom: i32,
}

/// Row of a step.
pub struct Row<'a> {
    pub frame: Frame<'a>,
    pub top: i32,
    /// Vertical position of the event.
    pub y: i32,
    pub bottom: i32,
    pub label: Vec<String>,
    pub reasons: Vec<String>,
    /// Messages that are sent here but never delivered: those to the right, and those to the left.
    pub lost: [Vec<&'a Message>; 2],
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
    pub fn new(stream: &'a Stream) -> Layout<'a> {
        let (frames, count) = (frames(stream), stream.servers.len());
        let changes: Vec<_> = frames.iter().map(Note::of_change).collect();
        // Room for the widest note on either side of a lane.
        let widest = changes.iter().flatten().map(Note::width).max().unwrap_or(0);
        let side = widest.max(text_width("follower @0")) + 2 * BESIDE;
        let first =
            LABEL + px(LABEL_CHARS * CHAR_TENTHS / 10) + MARGIN + if count > 1 { side } else { 20 };
        // With two lanes, notes are on the outside, and the space between the lanes only needs room for arrow labels.
        let pitch = if count == 2 { 180 } else { side.max(170) };
        let lanes: Vec<_> = (0..count).map(|lane| first + px(lane) * pitch).collect();
        let width = (lanes.last().unwrap_or(&first) + side + MARGIN).max(760);
        let title = wrap(&stream.title, chars_in(width - 2 * MARGIN, 15));
        let legend = MARGIN + 12 + px(title.len()) * 22;
        let top = legend + 48;
        let notes = initial(stream)
            .into_iter()
            .enumerate()
            .map(|(lane, server)| {
                let (is_left, log) = (
                    lane == 0 && count > 1,
                    Some(server).filter(|_| !server.log.is_empty()),
                );
                Note {
                    lane,
                    is_left,
                    y: top + 12,
                    lines: vec![standing(server, &stream.servers[lane])],
                    dropped: None,
                    log,
                }
            });
        let notes: Vec<_> = notes.collect();
        let bottom = notes.iter().map(Note::bottom).fold(top + 16, i32::max) + 8;
        let (messages, rows) = (messages(stream), Vec::new());
        let mut layout = Layout {
            stream,
            messages,
            width,
            title,
            legend,
            top,
            lanes,
            rows,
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
    pub fn x_of(&self, server: &str) -> i32 {
        self.stream
            .servers
            .iter()
            .position(|name| name == server)
            .map_or(0, |lane| self.lanes[lane])
    }

    /// Adds a row below the others. `delivered` has the ids of all messages that ever arrive.
    fn add_row(&mut self, frame: Frame<'a>, note: Option<Note<'a>>, delivered: &BTreeSet<u64>) {
        let (event, top, y) = (frame.event, self.bottom, self.bottom + 16);
        let label = wrap(frame.label(), LABEL_CHARS);
        let reasons: Vec<_> = event
            .decisions
            .iter()
            .flat_map(|reason| wrap(reason, LABEL_CHARS - 2))
            .collect();
        let side = |server: &str| {
            usize::from(self.x_of(server) < frame.lane.map_or(0, |lane| self.lanes[lane]))
        };
        let (mut leaving, mut lost) = ([0; 2], [Vec::new(), Vec::new()]);
        for message in &event.sent {
            if delivered.contains(&message.id) {
                leaving[side(&message.to)] += 1;
            } else {
                lost[side(&message.to)].push(message);
            }
        }
        let arrival = event
            .delivered
            .and_then(|id| self.messages.get(&id))
            .map(|(_, message)| side(&message.from));
        let text_height = LEADING * px(label.len() - 1 + reasons.len()) + 10;
        self.bottom = y + text_height.max(stub_depth(lost[0].len().max(lost[1].len())) + 6);
        if let Some(mut note) = note {
            // The note goes on the side with fewer arrows, which is the outer side for the first and the last server.
            let arrows = |side: usize| (leaving[side], lost[side].len(), arrival == Some(side));
            note.is_left =
                note.lane + 1 < self.lanes.len() && (note.lane == 0 || arrows(1) < arrows(0));
            note.y = match arrows(usize::from(note.is_left)) {
                (_, 0, false) => y + 4,
                (_, 0, true) => y + 16,
                (_, stubs, _) => y + stub_depth(stubs) + 18,
            };
            self.bottom = self.bottom.max(note.bottom() + 6);
            self.notes.push(note);
        }
        self.rows.push(Row {
            frame,
            top,
            y,
            bottom: self.bottom,
            label,
            reasons,
            lost,
        });
    }
}

impl<'a> Note<'a> {
    /// Returns the note about what a step changed at its server, without a position.
    fn of_change(frame: &Frame<'a>) -> Option<Note<'a>> {
        let (lane, name) = frame.lane.zip(frame.event.server.as_ref())?;
        let (was, is, crashes) = (frame.before[lane], frame.after[lane], frame.crashes(lane));
        let waiting = is.unsynced.len();
        let lines = [
            crashes.then(|| disk(is)),
            Some(standing(is, name)).filter(|now| !crashes && *now != standing(was, name)),
            (!crashes && was.commit != is.commit).then(|| format!("commit {}", is.commit)),
            (waiting > 0 && waiting != was.unsynced.len()).then(|| format!("{waiting} not synced")),
        ];
        let is_kept = |entry: &LogEntry| {
            is.log
                .iter()
                .any(|kept| kept.to_string() == entry.to_string())
        };
        let dropped = match was
            .log
            .iter()
            .filter(|entry| !is_kept(entry))
            .collect::<Vec<_>>()[..]
        {
            [] => None,
            [only] => Some(format!("dropped {only}")),
            [first, .., last] => Some(format!(
                "dropped {}@{} to {}@{}",
                first.index, first.term, last.index, last.term
            )),
        };
        let has_changed = crashes || (&was.log, was.commit) != (&is.log, is.commit);
        let log = (has_changed && !is.log.is_empty()).then_some(is);
        let note = Note {
            lane,
            lines: lines.into_iter().flatten().collect(),
            dropped,
            log,
            ..Note::default()
        };
        (note.width() > 0).then_some(note)
    }

    /// Returns the top of the log's boxes.
    pub fn log_top(&self) -> i32 {
        self.y + LEADING * px(self.lines.len() + self.dropped.iter().len()) - 8
    }

    fn bottom(&self) -> i32 {
        self.log_top() + self.log.map_or(0, |_| SLOT.1)
    }

    fn width(&self) -> i32 {
        let log = self.log.map_or(0, |server| {
            px(server.log.len().min(SLOTS_MAX)) * SLOT_PITCH + 16
        });
        self.lines
            .iter()
            .chain(&self.dropped)
            .map(|line| text_width(line))
            .fold(log, i32::max)
    }
}

/// Describes role, term and vote of the server `name`: `candidate @1`, `follower @1 vote=n2`.
fn standing(server: &ServerState, name: &str) -> String {
    let vote = server.vote.as_ref().filter(|vote| *vote != name);
    format!(
        "{} @{}{}",
        server.role.name(),
        server.term,
        vote.map_or(String::new(), |vote| format!(" vote={vote}"))
    )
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
