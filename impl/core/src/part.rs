//! Parts of [`Effects`]. A replay uses them to compare what a server did with what the core does for the same inputs.

use core::fmt;

use serde::{Serialize, Serializer};

use crate::effects::Effects;

/// Part of the effects of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Part {
    /// Writes to disk.
    Writes,
    /// Messages that may be sent before the writes are on disk.
    AtOnce,
    /// Messages that may be sent only after the writes are on disk.
    AfterWrites,
    /// Everything for the state machine: snapshot, committed entries, reads, and chunks to store.
    Machine,
    /// Everything else for the host: answer, refused reads, timers, ignored chunk.
    Host,
}

/// View of one `Part` of `Effects`, only to print or serialize it: a host cannot use it to send messages too early.
pub struct Shown<'a>(&'a Effects, Part);

impl Part {
    /// All parts, in the order of their discriminants.
    pub const ALL: [Part; 5] = [
        Part::Writes,
        Part::AtOnce,
        Part::AfterWrites,
        Part::Machine,
        Part::Host,
    ];

    /// Returns the name of this part, for people.
    pub const fn name(self) -> &'static str {
        match self {
            Part::Writes => "writes",
            Part::AtOnce => "messages sent at once",
            Part::AfterWrites => "messages after the writes",
            Part::Machine => "committed entries and reads",
            Part::Host => "answer and timers",
        }
    }
}

impl Effects {
    /// Returns one part of these effects.
    pub fn part(&self, part: Part) -> Shown<'_> {
        Shown(self, part)
    }
}

impl Serialize for Shown<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Shown(effects, part) = self;
        match part {
            Part::Writes => effects.writes.serialize(serializer),
            Part::AtOnce => (&effects.at_once, &effects.chunks_to_send).serialize(serializer),
            Part::AfterWrites => effects.after_writes.serialize(serializer),
            Part::Machine => (
                &effects.restored,
                &effects.committed,
                &effects.reads,
                &effects.chunks_to_store,
            )
                .serialize(serializer),
            Part::Host => (
                effects.answer,
                &effects.refused,
                &effects.restart,
                effects.ignored,
            )
                .serialize(serializer),
        }
    }
}

impl fmt::Debug for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Shown(effects, part) = self;
        match part {
            Part::Writes => write!(f, "{:?}", effects.writes),
            Part::AtOnce => write!(
                f,
                "{:?} chunks {:?}",
                effects.at_once, effects.chunks_to_send
            ),
            Part::AfterWrites => write!(f, "{:?}", effects.after_writes),
            Part::Machine => {
                let Effects {
                    restored,
                    committed,
                    reads,
                    chunks_to_store: chunks,
                    ..
                } = effects;
                write!(
                    f,
                    "restored {restored:?} committed {committed:?} reads {reads:?} chunks {chunks:?}"
                )
            }
            Part::Host => {
                let Effects {
                    answer,
                    refused,
                    restart,
                    ignored,
                    ..
                } = effects;
                write!(
                    f,
                    "answer {answer:?} refused {refused:?} timers {restart:?} ignored {ignored:?}"
                )
            }
        }
    }
}
