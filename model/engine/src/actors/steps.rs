//! Shares the steps of single actors among the processes of a distributed search.
//!
//! **Problem.** After a search, the engine tests what its reductions have assumed. For example, it delivers each
//! dropped message to all later states of its receiver. But one process may have dropped the message, and another one
//! may have found the later state. Neither of them would try that pair.
//!
//! **Idea.** When the search is over, each process tells the others all its actor states and messages, the steps
//! between these states, and where it has dropped which message. Every process then knows as much as a single one
//! would. There are far fewer actor states than states of the whole system, so this is little data.
//!
//! As in a checkpoint, values are not serialized. A process sends the event that has created each of them, and the
//! receiver repeats that event, unless it has a value with the same hash.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use super::checkpoint::Creation;
use crate::api::error::Error;
use crate::compile::local::{Event, Origin};
use crate::compile::machine::Machine;

/// What one process knows about single actors. All numbers are those of its own tables.
#[derive(Default, Serialize, Deserialize)]
struct Description {
    creations: Vec<Creation>,
    /// Actor states before and after each step.
    steps: Vec<(u32, u32)>,
    /// Each actor state, with the messages that were dropped in it.
    dropped: Vec<(u32, Vec<u32>)>,
}

/// Numbers of actor states and messages in this process, by their numbers in another one.
#[derive(Default)]
struct Translation {
    locals: HashMap<u32, u32>,
    envelopes: HashMap<u32, u32>,
}

impl Machine<'_> {
    /// Returns what [`Machine::learn_steps`] needs in another process. It is nearly empty if no message can be dropped,
    /// because nothing is tested then.
    pub fn describe_steps(self) -> Result<Vec<u8>, Error> {
        let mut described = Description::default();
        if self.removes_dead {
            let locals = 0..self.locals.len();
            described = Description {
                creations: self.creations(),
                steps: self.local_steps.lock().clone(),
                dropped: locals
                    .map(|local| (local, self.dropped_at(local)))
                    .collect(),
            };
        }
        postcard::to_vec(&described).map_err(|error| Error::Cluster(error.to_string()))
    }

    /// Adds the actor states, messages and steps of another process to the tables.
    pub fn learn_steps(self, description: &[u8]) -> Result<(), Error> {
        let described =
            postcard::from_bytes(description).map_err(|error| Error::Cluster(error.to_string()))?;
        self.add_steps(described).ok_or_else(|| {
            Error::Cluster(
                "an actor behaves differently in another process: do all run the same program?"
                    .into(),
            )
        })
    }

    /// Returns `None` if an actor state or a message of the other process cannot be created here.
    fn add_steps(self, described: Description) -> Option<()> {
        let mut here = Translation::default();
        for creation in described.creations {
            match creation {
                Creation::Local(number, key, origin) => {
                    let local = self.find_or_create_local(key, origin, &here)?;
                    here.locals.insert(number, local);
                }
                Creation::Envelope(number, key, origin) => {
                    let envelope = self.find_or_create_envelope(key, origin, &here)?;
                    here.envelopes.insert(number, envelope);
                }
                Creation::Global(..) => {}
            }
        }

        for (before, after) in described.steps {
            self.record_step(here.local(before)?, here.local(after)?);
        }
        // Most steps were known already.
        let mut steps = self.local_steps.lock();
        steps.sort_unstable();
        steps.dedup();

        for (local, envelopes) in described.dropped {
            let local = here.local(local)?;
            for envelope in envelopes {
                self.record_dropped(local, here.envelope(envelope)?);
            }
        }
        Some(())
    }

    fn find_or_create_local(self, key: u128, origin: Origin, here: &Translation) -> Option<u32> {
        self.locals.find(key).or_else(|| {
            let (before, event) = here.origin(origin)?;
            let created = self.code.recreate_local(before, event)?;
            (self.locals.key(created) == key).then_some(created)
        })
    }

    fn find_or_create_envelope(self, key: u128, origin: Origin, here: &Translation) -> Option<u32> {
        self.envelopes.find(key).or_else(|| {
            let (sender, event) = here.origin(origin)?;
            self.code.recreate_envelope(sender, event, key)
        })
    }
}

impl Translation {
    fn local(&self, number: u32) -> Option<u32> {
        self.locals.get(&number).copied()
    }

    fn envelope(&self, number: u32) -> Option<u32> {
        self.envelopes.get(&number).copied()
    }

    /// Returns the actor state and the event that have created a value. `None` for a part of the initial state.
    fn origin(&self, origin: Origin) -> Option<(u32, Event)> {
        let Origin::Reaction(local, event) = origin else {
            return None;
        };
        let event = match event {
            Event::Deliver(envelope) => Event::Deliver(self.envelope(envelope)?),
            Event::Drop(envelope) => Event::Drop(self.envelope(envelope)?),
            without_message => without_message,
        };
        Some((self.local(local)?, event))
    }
}
