//! Saves and restores the tables of a [`Machine`].
//!
//! Actor states are never serialized. The file contains how each was created, and restoring it runs the actors' code
//! again. A content hash detects whether the result is still the same. So user types need not be serializable, and a
//! changed model is noticed.

use std::io;

use serde::{Deserialize, Serialize};

use crate::compile::global::Effect;
use crate::compile::local::Origin;
use crate::compile::machine::Machine;
use crate::search::binary::{Reader, Writer};

/// A saved actor state, message or global state: its number, and the step that produced it. Restoring repeats that step.
#[derive(Serialize, Deserialize)]
pub(super) enum Creation {
    Local(u32, u128, Origin),
    Envelope(u32, u128, Origin),
    Global(u32, Option<(u32, Effect)>),
}

impl Machine<'_> {
    /// Writes everything that is needed to restore the tables.
    pub(crate) fn save_tables(&self, to: &mut Writer) -> io::Result<()> {
        to.put_all(self.creations().into_iter())?;

        let cells = (0..self.cells.len()).map(|number| {
            let cell = self.cells.get(number);
            (number, cell.local, self.messages(cell).into_vec())
        });
        to.put_all(cells)?;

        // The test of dropped messages needs to know which messages were dropped in each actor state, and which actor
        // state leads to which.
        to.put_all((0..self.locals.len()).map(|local| (local, self.dropped_at(local))))?;
        to.put_all(self.local_steps.lock().iter().copied())?;

        to.put(&[
            self.locals.len(),
            self.envelopes.len(),
            self.globals.len(),
            self.cells.len(),
        ])
    }

    /// Returns how each actor state, message and global state was created, sorted so that each comes after the entries
    /// that it was made from.
    pub(super) fn creations(&self) -> Vec<Creation> {
        let mut creations = Vec::new();
        for number in 0..self.locals.len() {
            let known = self.locals.get(number);
            let creation = Creation::Local(number, self.locals.key(number), known.origin);
            creations.push((known.sequence, creation));
        }
        for number in 0..self.envelopes.len() {
            let known = self.envelopes.get(number);
            let creation = Creation::Envelope(number, self.envelopes.key(number), known.origin);
            creations.push((known.sequence, creation));
        }
        for number in 0..self.globals.len() {
            let known = self.globals.get(number);
            let origin = known
                .origin
                .map(|(global, effect)| (global, self.effects.get(effect).clone()));
            creations.push((known.sequence, Creation::Global(number, origin)));
        }

        creations.sort_unstable_by_key(|(sequence, _)| *sequence);
        creations
            .into_iter()
            .map(|(_, creation)| creation)
            .collect()
    }

    /// Recreates all tables, in a machine that has only its initial state.
    pub(crate) fn restore_tables(&self, from: &mut Reader) -> io::Result<()> {
        let require_same = |is_same: bool| {
            if is_same {
                Ok(())
            } else {
                Err(io::Error::other(
                    "the model has changed: an actor behaves differently",
                ))
            }
        };
        from.get_all(|creation| require_same(self.recreate(creation)))?;
        from.get_all(|(number, local, inbox): (u32, u32, Vec<u32>)| {
            self.cells.number_from(number);
            require_same(self.cell(local, &inbox) == number)
        })?;

        // The test of dropped messages must also cover the part of the search before the checkpoint.
        from.get_each(|(local, dropped): (u32, Vec<u32>)| {
            for envelope in dropped {
                self.record_dropped(local, envelope);
            }
        })?;
        from.get_each(|(before, after): (u32, u32)| self.record_step(before, after))?;

        // New entries must get numbers after all restored ones.
        let [locals, envelopes, globals, cells] = from.get()?;
        self.locals.number_from(locals);
        self.envelopes.number_from(envelopes);
        self.globals.number_from(globals);
        self.cells.number_from(cells);
        Ok(())
    }

    /// Recreates one table entry under its old number. Returns whether it is the same as before.
    fn recreate(&self, creation: Creation) -> bool {
        match creation {
            Creation::Local(number, key, Origin::Start) => self.locals.key(number) == key,
            Creation::Local(number, key, Origin::Reaction(local, event)) => {
                self.locals.number_from(number);
                self.code.recreate_local(local, event) == Some(number)
                    && self.locals.key(number) == key
            }
            Creation::Envelope(number, key, Origin::Start) => self.envelopes.key(number) == key,
            Creation::Envelope(number, key, Origin::Reaction(local, event)) => {
                self.envelopes.number_from(number);
                self.code.recreate_envelope(local, event, key) == Some(number)
            }
            Creation::Global(_, None) => true,
            Creation::Global(number, Some((global, effect))) => {
                self.globals.number_from(number);
                self.code.apply_effect(global, self.effect_number(effect)) == number
            }
        }
    }
}
