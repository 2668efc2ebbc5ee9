//! The web lab, in which a person breaks a simulated cluster by hand: its page, and the functions that answer it.
//!
//! A session is the text of a scenario, and nothing else: each click adds a line. The simulator plays the whole text
//! again, and is deterministic, so the events before the new line stay the same. To act in the past, the page cuts the
//! text there. `raftlab run` repeats a saved session.
//!
//! This crate keeps no state, and opens no file or socket. A host, such as `raftlab serve`, hands out the page with
//! [`file()`], and passes each [`Call`] of the page to [`answer`]. A scenario may be hostile, so every call has limits.
//!
//! | module | subject |
//! |---|---|
//! | [`catalogue`] | the stories and rules with which a session can start |
//! | [`session`] | plays a session in the simulator |
//! | [`search`] | continues a session in the model checker |
//! | `page/` | HTML, CSS and JavaScript, around `raftlab-viewer` |

pub mod catalogue;
mod code;
pub mod search;
pub mod session;
mod snapshots;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use raftlab_units::Failure;
use raftlab_viewer as viewer;
use serde::{Deserialize, Serialize};

/// Maximum length of a [`Question`] in bytes, as JSON. The host enforces it.
pub const QUESTION_BYTES_MAX: usize = 64 << 10;

const SCRIPTS: [(&str, &str); 5] = [
    ("api.js", include_str!("page/api.js")),
    ("home.js", include_str!("page/home.js")),
    ("lab.js", include_str!("page/lab.js")),
    ("menus.js", include_str!("page/menus.js")),
    ("scenario.js", include_str!("page/scenario.js")),
];

/// A flag that the host sets to end a call early, for example because the page was closed.
pub type Cancel = Arc<AtomicBool>;

/// A function that the page can call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Call {
    /// [`catalogue::catalogue`]
    Catalogue,
    /// [`session::play`]
    Play,
    /// [`session::report`], as the text of an HTML file.
    Page,
    /// [`search::counterexample`]
    Counterexample,
    /// [`search::violation`]
    Break,
    /// [`search::follow`]
    Follow,
}

/// Arguments of a [`Call`]. Those that it does not need are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Question {
    /// Text of the session.
    pub scenario: String,
    /// Name of the disabled rule.
    pub rule: String,
    /// Steps of the model, as a [path](raftlab_checker::browse::path).
    pub path: String,
}

/// Reason why a call has no result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Refused {
    /// Message for people.
    pub error: String,
    /// Number of the scenario's line that is wrong, from 1.
    pub line: Option<usize>,
    /// True if the call needs more time or memory than it may use, or was cancelled.
    pub is_too_large: bool,
}

/// Returns media type and text of the page's file with this path, such as `/` or `/lab/menus.js`.
pub fn file(path: &str) -> Option<(&'static str, &'static str)> {
    let script = |all: &[(&str, &'static str)], name| {
        all.iter().find(|(known, _)| *known == name).map(|(_, text)| ("text/javascript", *text))
    };
    match path.rsplit_once('/')? {
        ("", "") => Some(("text/html", include_str!("page/index.html"))),
        ("", "lab.css") => Some(("text/css", include_str!("page/lab.css"))),
        ("", "viewer.css") => Some(("text/css", viewer::STYLE)),
        ("/lab", name) => script(&SCRIPTS, name),
        ("/viewer", name) => script(&viewer::MODULES, name),
        _ => None,
    }
}

/// Carries out a call, and returns its result as JSON.
///
/// # Errors
///
/// Those of the function that is called.
pub fn answer(call: Call, question: &Question, cancel: &Cancel) -> Result<String, Refused> {
    let Question { scenario, rule, path } = question;
    // `to_string` reuses the viewer's code, which is optimized even in debug builds.
    let json = match call {
        Call::Catalogue => serde_json::to_string(&catalogue::catalogue()),
        Call::Play => serde_json::to_string(&session::play(scenario, cancel)?),
        Call::Page => serde_json::to_string(&viewer::page(&session::report(scenario, cancel)?)),
        Call::Counterexample => serde_json::to_string(&search::counterexample(rule)?),
        Call::Break => serde_json::to_string(&search::violation(scenario, rule, cancel)?),
        Call::Follow => serde_json::to_string(&search::follow(scenario, rule, path, cancel)?),
    };
    json.map_err(Refused::new)
}

impl Refused {
    /// Creates a refusal with this message.
    #[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
    pub fn new(error: impl ToString) -> Refused {
        Refused { error: error.to_string(), ..Refused::default() }
    }

    /// Creates the refusal of a call that has reached a limit.
    pub fn too_large() -> Refused {
        let error =
            "this session is too large for the web lab: go back in time, or save it and use `raftlab run`";
        Refused { is_too_large: true, ..Refused::new(error) }
    }
}

impl From<Failure> for Refused {
    fn from(failure: Failure) -> Refused {
        Refused::new(failure.message)
    }
}
