//! A stream as [`text`], as a picture ([`svg`]), or as a sequence diagram ([`mermaid`]). [`select`] hides parts of it.
//!
//! These formats show one step after the other, and suit short executions. Each is a pure function of the stream, so
//! that two runs give the same bytes.

mod layout;
mod mermaid;
mod svg;
mod text;

use std::collections::{BTreeMap, BTreeSet};

pub use self::mermaid::mermaid;
pub use self::svg::svg;
pub use self::text::text;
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

/// Removes from a stream what is not selected, and adds notes that say so.
pub fn select(stream: &mut Stream, Selection { to, hide, only }: &Selection) {
    if let Some(to) = to.filter(|to| *to < stream.events.len()) {
        stream.notes.push(format!(
            "This page ends at step {to} of {}.",
            stream.events.len()
        ));
        stream.events.truncate(to);
        stream.ending = None;
    }
    let is_visible = |server: &String| !hide.contains(server);
    let has_kind = |message: &Message| only.is_empty() || only.contains(&message.kind);
    let is_shown = |message: &Message| {
        has_kind(message) && is_visible(&message.from) && is_visible(&message.to)
    };
    let ids = |keep: &dyn Fn(&Message) -> bool| -> BTreeSet<u64> {
        messages(stream)
            .into_iter()
            .filter(|(_, (_, message))| keep(message))
            .map(|(id, _)| id)
            .collect()
    };
    let (of_kind, shown) = (ids(&has_kind), ids(&is_shown));
    stream.servers.retain(is_visible);
    stream.initial.retain(|server, _| is_visible(server));
    stream.in_flight.retain(is_shown);
    let (count, last) = (
        stream.events.len(),
        stream.events.last().cloned().unwrap_or_default(),
    );
    stream.events.retain_mut(|event| {
        event.sent.retain(is_shown);
        event.after.retain(|server, _| is_visible(server));
        let is_hidden = event
            .delivered
            .is_some_and(|id| !of_kind.contains(&id) && event.after.is_empty())
            || event.dropped.is_some_and(|id| !shown.contains(&id));
        event.delivered.take_if(|id| !shown.contains(id));
        !is_hidden && event.server.iter().all(is_visible)
    });
    // The violation stays, even if its step is hidden.
    if let Some(shown) = stream
        .events
        .last_mut()
        .filter(|_| last.violation.is_some())
    {
        (shown.mark, shown.violation) = (last.mark, last.violation);
    }
    if stream.events.len() < count {
        stream
            .notes
            .push(format!("{} steps are hidden.", count - stream.events.len()));
    }
}

/// Returns all messages by their ids, each with the event that sent it, unless it was on its way at the start.
fn messages(stream: &Stream) -> BTreeMap<u64, (Option<&Event>, &Message)> {
    let sent = stream
        .events
        .iter()
        .flat_map(|event| event.sent.iter().map(move |sent| (Some(event), sent)));
    let all = stream
        .in_flight
        .iter()
        .map(|message| (None, message))
        .chain(sent);
    all.map(|(sender, message)| (message.id, (sender, message)))
        .collect()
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

fn frames(stream: &Stream) -> Vec<Frame<'_>> {
    let mut states = initial(stream);
    let frames = stream.events.iter().map(|event| {
        let before = states.clone();
        for (state, server) in states.iter_mut().zip(&stream.servers) {
            *state = event.after.get(server).unwrap_or(state);
        }
        let lane = stream
            .servers
            .iter()
            .position(|server| event.server.as_ref() == Some(server));
        Frame {
            event,
            lane,
            before,
            after: states.clone(),
        }
    });
    frames.collect()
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

/// Describes a log: `[1@1 2@1=a1]`, or `..2 [3@1]` after a snapshot up to index 2.
fn log(server: &ServerState) -> String {
    let entries: Vec<_> = server.log.iter().map(ToString::to_string).collect();
    let base = server
        .snapshot
        .map_or(String::new(), |index| format!("..{index} "));
    format!("{base}[{}]", entries.join(" "))
}

/// Describes term and vote on disk: `disk: term 1 vote=n2`.
fn disk(ServerState { disk, .. }: &ServerState) -> String {
    let vote = disk
        .vote
        .as_ref()
        .map_or(String::new(), |vote| format!(" vote={vote}"));
    format!("disk: term {}{vote}", disk.term)
}

/// Describes all that survived a crash: `disk: term 1 vote=n2 [1@1]`.
fn survived(server: &ServerState) -> String {
    if server.log.is_empty() {
        disk(server)
    } else {
        format!("{} {}", disk(server), log(server))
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
