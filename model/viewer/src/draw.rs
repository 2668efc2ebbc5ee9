//! A stream as [`text`], as a picture ([`svg`]), as [`panels`] of logs, or as a sequence diagram ([`mermaid`]).
//! [`select`] hides parts of it.
//!
//! These formats show one step after the other, and suit short executions. Each is a pure function of the stream, so
//! that two runs give the same bytes.

mod layout;
mod look;
mod mermaid;
mod panels;
mod svg;
mod text;

use std::collections::{BTreeMap, BTreeSet};

pub use self::mermaid::mermaid;
pub use self::panels::panels;
pub use self::svg::svg;
pub use self::text::{colored_text, text};
use crate::stream::{Event, Kind, Message, ServerState, Stream};

/// The part of a stream to show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// Number of steps to show, from the start. `None` means all.
    pub to: Option<usize>,
    /// Servers to hide, with their events and messages.
    pub hide: Vec<String>,
    /// Kinds of message to show, such as `RequestVote`. If empty, all are shown. The delivery of a hidden message keeps
    /// its step if it changes a visible server.
    pub only: Vec<String>,
}

impl Selection {
    fn shows_server(&self, server: &String) -> bool {
        !self.hide.contains(server)
    }

    fn shows_kind(&self, message: &Message) -> bool {
        self.only.is_empty() || self.only.contains(&message.kind)
    }

    fn shows_message(&self, message: &Message) -> bool {
        self.shows_kind(message)
            && self.shows_server(&message.from)
            && self.shows_server(&message.to)
    }
}

/// Removes from a stream what is not selected, and adds notes that say so.
pub fn select(stream: &mut Stream, selection: &Selection) {
    let total = stream.events.len();
    if let Some(to) = selection.to
        && to < total
    {
        stream
            .notes
            .push(format!("This page ends at step {to} of {total}."));
        stream.events.truncate(to);
        stream.ending = None;
    }

    let steps = stream.events.len();
    let last = stream.events.last().cloned().unwrap_or_default();
    hide_unselected(stream, selection);

    // The violation must stay visible even if its step is hidden, so attach it to the last step that is shown.
    if last.violation.is_some()
        && let Some(last_shown) = stream.events.last_mut()
    {
        last_shown.mark = last.mark;
        last_shown.violation = last.violation;
    }

    let hidden = steps - stream.events.len();
    if hidden > 0 {
        stream.notes.push(format!("{hidden} steps are hidden."));
    }
}

/// Removes the servers and messages that are not selected, and the events that concern nothing else.
fn hide_unselected(stream: &mut Stream, selection: &Selection) {
    // Events name the messages that they deliver or drop only by their ids, so first collect two sets of ids. A message
    // is `shown` if its kind is selected, and its sender and receiver are both visible. To be in `of_shown_kind`, only
    // its kind must be selected.
    let mut of_shown_kind = BTreeSet::new();
    let mut shown = BTreeSet::new();
    for (id, sent) in messages(stream) {
        if selection.shows_kind(sent.message) {
            of_shown_kind.insert(id);
        }
        if selection.shows_message(sent.message) {
            shown.insert(id);
        }
    }

    stream
        .servers
        .retain(|server| selection.shows_server(server));
    stream
        .initial
        .retain(|server, _| selection.shows_server(server));
    stream
        .in_flight
        .retain(|message| selection.shows_message(message));

    stream.events.retain_mut(|event| {
        event
            .sent
            .retain(|message| selection.shows_message(message));
        event
            .after
            .retain(|server, _| selection.shows_server(server));

        // The delivery of a hidden kind of message keeps its step if it changes a visible server. The delivery of a
        // selected kind keeps its step even if the sender is hidden.
        let delivers_hidden_kind = event
            .delivered
            .is_some_and(|id| !of_shown_kind.contains(&id));
        let drops_hidden_message = event.dropped.is_some_and(|id| !shown.contains(&id));
        let is_at_hidden_server = event
            .server
            .as_ref()
            .is_some_and(|server| !selection.shows_server(server));
        let is_hidden = is_at_hidden_server
            || drops_hidden_message
            || (delivers_hidden_kind && event.after.is_empty());

        // An event that stays must not refer to a message that is hidden.
        event.delivered.take_if(|id| !shown.contains(id));
        !is_hidden
    });
}

/// A message, and the event that sent it.
#[derive(Clone, Copy)]
struct Sent<'a> {
    message: &'a Message,
    /// `None` if the message was already on its way at the start.
    by: Option<&'a Event>,
}

/// Returns all messages by their ids.
fn messages(stream: &Stream) -> BTreeMap<u64, Sent<'_>> {
    let mut messages = BTreeMap::new();
    for message in &stream.in_flight {
        messages.insert(message.id, Sent { message, by: None });
    }
    for event in &stream.events {
        let by = Some(event);
        for message in &event.sent {
            messages.insert(message.id, Sent { message, by });
        }
    }
    messages
}

/// An event, and the states of the servers around it, in the order of [`Stream::servers`].
struct Frame<'a> {
    event: &'a Event,
    /// Position of the server at which the event happens.
    lane: Option<usize>,
    before: Vec<&'a ServerState>,
    after: Vec<&'a ServerState>,
}

/// Returns the states of the servers before the first event.
fn initial(stream: &Stream) -> Vec<&ServerState> {
    stream
        .servers
        .iter()
        .map(|server| &stream.initial[server])
        .collect()
}

/// Returns a frame for each event.
fn frames(stream: &Stream) -> Vec<Frame<'_>> {
    let mut frames = Vec::new();
    let mut states = initial(stream);
    for event in &stream.events {
        let before = states.clone();
        for (state, server) in states.iter_mut().zip(&stream.servers) {
            if let Some(changed) = event.after.get(server) {
                *state = changed;
            }
        }

        let lane = stream
            .servers
            .iter()
            .position(|server| event.server.as_ref() == Some(server));
        frames.push(Frame {
            event,
            lane,
            before,
            after: states.clone(),
        });
    }
    frames
}

impl Frame<'_> {
    /// Returns the event in the notation of traces, or else in words.
    fn label(&self) -> &str {
        self.event.notation.as_ref().unwrap_or(&self.event.label)
    }

    /// Returns whether the server at this position crashes.
    fn crashes(&self, lane: usize) -> bool {
        self.event.kind == Kind::Crash && self.lane == Some(lane)
    }
}

/// Returns the violation with which a stream ends, after the name of its property.
fn named_ending(stream: &Stream) -> Option<String> {
    let ending = stream.ending.as_ref()?;
    Some(match &stream.verdict {
        Some(verdict) => format!("“{}” is violated: {ending}", verdict.text),
        None => ending.clone(),
    })
}

/// Returns whether a server has entries, even if all of them are compacted.
fn has_log(server: &ServerState) -> bool {
    !server.log.is_empty() || server.snapshot.is_some()
}

/// Describes a log: `[1@1 2@1:x=1]`, or `..2 [3@1]` after a snapshot up to index 2. `…` stands for entries that the
/// stream has left out.
fn log(server: &ServerState) -> String {
    let mut entries = Vec::new();
    let mut previous = server.snapshot.unwrap_or(0);
    for entry in &server.log {
        if entry.index > previous + 1 {
            entries.push("…".to_string());
        }
        entries.push(entry.to_string());
        previous = entry.index;
    }
    let entries = entries.join(" ");
    match server.snapshot {
        Some(index) => format!("..{index} [{entries}]"),
        None => format!("[{entries}]"),
    }
}

/// Describes term and vote on disk: `disk: term 1 vote=n2`.
fn disk(server: &ServerState) -> String {
    let term = server.disk.term;
    match &server.disk.vote {
        Some(vote) => format!("disk: term {term} vote={vote}"),
        None => format!("disk: term {term}"),
    }
}

/// Describes all that survived a crash: `disk: term 1 vote=n2 [1@1]`.
fn survived(server: &ServerState) -> String {
    if has_log(server) {
        format!("{} {}", disk(server), log(server))
    } else {
        disk(server)
    }
}

/// Wraps text at spaces, to lines of at most `width` characters.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let options =
        textwrap::Options::new(width.max(1)).word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::wrap(text, options)
        .into_iter()
        .map(String::from)
        .collect()
}
