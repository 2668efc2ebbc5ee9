//! The course introduces symbols and actions one at a time. The page hides those that the learner has not met yet.

use raftlab_common::suggest::unknown;
use raftlab_scenario::lesson::Line;

use super::{COURSE, Slide};

/// Names of the symbols on the stage. Servers, the commands in their logs, the client and messages are always shown.
#[rustfmt::skip]
pub const SYMBOLS: [&str; 12] = [
    "role", "term", "timer", "vote", "heartbeat", "commit", "apply", "disk", "progress", "quorum", "no-op", "reasons",
];

/// Names of the learner's actions.
#[rustfmt::skip]
pub const ACTIONS: [&str; 15] = [
    "write", "read", "crash", "isolate", "partition", "through", "timeout", "pause", "members", "slow-disk", "clock",
    "settings", "links", "messages", "tools",
];

/// The subjects of a slide, and the aids that it can add.
const FOCUSES: [&str; 8] = [
    "decision", "logs", "time", "progress", "commit", "vote", "quorum", "overlap",
];

/// Parses names of symbols and actions that are separated by commas.
pub fn parse(text: &str) -> Result<Vec<&'static str>, String> {
    parse_names(text, "symbol or action", &[&SYMBOLS[..], &ACTIONS].concat())
}

/// Parses names of subjects and aids that are separated by commas.
pub fn parse_focus(text: &str) -> Result<Vec<&'static str>, String> {
    parse_names(text, "subject or aid", &FOCUSES)
}

fn parse_names(text: &str, noun: &str, all: &[&'static str]) -> Result<Vec<&'static str>, String> {
    let known = || all.iter().copied();
    let find = |name| {
        known()
            .find(|known| *known == name)
            .ok_or_else(|| unknown(noun, name, known()))
    };
    text.split(',').map(str::trim).map(find).collect()
}

/// Tells each slide what the course has introduced by then. Does nothing unless `source` is a name in the [`COURSE`].
pub fn accumulate(source: &str, slides: &mut [Slide]) {
    let Some(position) = COURSE.iter().position(|(name, _)| *name == source) else {
        return;
    };

    let mut introduced = Vec::new();
    for line in COURSE[..position].iter().flat_map(|(_, text)| text.lines()) {
        if let Some((Line::Introduce, names)) = Line::parse(line) {
            introduced.extend(parse(names).unwrap_or_default());
        }
    }

    for slide in slides {
        introduced.extend(&slide.introduces);
        slide.introduced = Some(introduced.clone());
    }
}
