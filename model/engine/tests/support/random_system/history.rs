//! Histories of limited length.

use stateright::actor::{Envelope, Id};

use super::LOG_MAX;

/// Rules for recording messages.
#[derive(Clone, Debug)]
pub struct Recorder {
    /// Message to record, or `None` for all.
    pub only: Option<u8>,
    /// Method of recording.
    pub how: Recording,
}

/// Method of recording a message.
#[derive(Clone, Copy, Debug)]
pub enum Recording {
    /// Appends to the log until it is full.
    Append,
    /// Replaces the log.
    Replace,
    /// Counts messages, modulo 3.
    Count,
    /// Returns the history unchanged, as `Some`.
    Again,
}

/// Recorded messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct History {
    /// Codes of messages, or a count.
    pub log: Vec<u8>,
}

impl Recorder {
    /// Returns the next history, if the message is recorded. `direction` distinguishes sent from delivered messages.
    pub fn record(
        &self,
        history: &History,
        envelope: Envelope<&u8>,
        direction: u8,
    ) -> Option<History> {
        if self.only.is_some_and(|only| only != *envelope.msg) {
            return None;
        }
        let id = |id: Id| u8::try_from(usize::from(id)).expect("an id is small");
        let code = direction + 25 * id(envelope.src) + 5 * id(envelope.dst) + envelope.msg;
        let log = match self.how {
            Recording::Append if history.log.len() == LOG_MAX => return None,
            Recording::Append => history.log.iter().copied().chain([code]).collect(),
            Recording::Replace => vec![code],
            Recording::Count => vec![(history.log.first().unwrap_or(&0) + 1) % 3],
            Recording::Again => history.log.clone(),
        };
        Some(History { log })
    }
}
