//! The violation that a test of one server has found.

use raftlab_one_server::{Ending, ServerCheck, ServerResult};
use raftlab_viewer::stream::Stream;

use super::note::noun;

/// A violation by one server. Its steps fit no cluster, so it has no trace.
pub(crate) struct Story {
    /// What is broken, and the situation at the start.
    pub paragraphs: [String; 2],
    /// The steps of the core, unless the `events` tell what happens.
    pub picture: Option<Stream>,
    pub events: Vec<String>,
    pub ending: String,
}

impl Story {
    /// Returns the violation of a `result`, if it has one.
    pub fn of(result: &ServerResult) -> Option<Story> {
        let (setting, picture, events) = match &result.ending {
            Ending::Steps(violation) => {
                let setting = format!(
                    "{} It is tested alone, so its peers may send anything, even what no correct server would.",
                    violation.setting()
                );
                (setting, Some(violation.stream()), Vec::new())
            }
            Ending::Case(violation) => (violation.setting.clone(), None, violation.events.clone()),
            Ending::Passed | Ending::Stopped | Ending::Missed(_) => return None,
        };
        Some(Story {
            paragraphs: [sentence(&headline(result)?), setting],
            picture,
            events,
            ending: sentence(&result.worst()?.why),
        })
    }
}

/// Says in a few words what is wrong, if anything is.
pub(super) fn headline(result: &ServerResult) -> Option<String> {
    if let Ending::Missed(situation) = result.ending {
        return Some(format!("never reached: {situation}"));
    }

    let broken = result.worst()?;
    let subject = match result.check {
        ServerCheck::LongLogs => "a cluster of three",
        ServerCheck::Sample(_) => "a single server",
        ServerCheck::Sessions => "the session table",
    };
    Some(format!(
        "{subject} breaks the {} “{}”",
        noun(broken.class()),
        broken.name
    ))
}

/// Adds a full stop, and a capital unless the text begins with the name of a server.
fn sentence(text: &str) -> String {
    let begins_with_name = text
        .chars()
        .nth(1)
        .is_some_and(|second| second.is_ascii_digit());
    match text.split_at_checked(1) {
        Some((first, rest)) if !begins_with_name => format!("{}{rest}.", first.to_uppercase()),
        _ => format!("{text}."),
    }
}
