//! Integration tests of the web lab's functions. The tests of `raftlab` try its server, and its page in a browser.

mod lessons;
mod limits;
mod searches;
mod sessions;

use raftlab_web::Cancel;
use raftlab_web::session::{self, Session};

/// Plays a session that has no mistake.
fn play(text: &str) -> Session {
    session::play(text, &Cancel::default()).unwrap_or_else(|refused| panic!("{text}\n{refused:?}"))
}
