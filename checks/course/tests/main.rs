//! Integration tests of the course's functions. The tests of `raftlab` try its server, and its page in a browser.
//! The tests in `page/` are JavaScript, and `.ci/page` runs them.

mod example;
mod exercises;
mod experiments;
mod incidents;
mod lessons;
mod levels;
mod limits;
mod notices;
mod reasons;
mod searches;
mod sessions;
mod stored;
mod tasks;

// For its allocator.
use raftlab_testing as _;

use raftlab_course::Cancel;
use raftlab_course::observed::States;
use raftlab_course::session::{self, Session};
use raftlab_runner::Verdict;
use raftlab_viewer::stream::Event;

/// Plays a session that has no mistake.
fn play(text: &str) -> Session {
    session::play(text, &Cancel::default()).unwrap_or_else(|refused| panic!("{text}\n{refused:?}"))
}

/// Plays a session, and returns its events.
fn events(text: &str) -> Vec<Event> {
    play(text).observed.stream.events
}

/// Returns the states of all servers after the first `count` events of a session.
fn states_after(session: &Session, count: usize) -> States<'_> {
    let stream = &session.observed.stream;
    let later = stream.events[..count].iter().flat_map(|event| &event.after);
    let mut states = States::from_iter(&stream.initial);
    states.extend(later);
    states
}

fn verdict(session: &Session) -> Option<Verdict> {
    session
        .observed
        .stream
        .verdict
        .as_ref()
        .map(|badge| badge.name)
}
