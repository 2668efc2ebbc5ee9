//! Saves and restores the tables of a [`Machine`].
//!
//! Actor states are never serialized. The file contains how each was created, and restoring it runs the actors' code
//! again. A content hash detects whether the result is still the same. So user types need not be serializable, and a
//! changed model is noticed.

use std::io;

use crate::binary::{Reader, Writer};
use crate::global::{Effect, GlobalOrigin};
use crate::local::{Event, Origin};
use crate::machine::Machine;

/// A saved actor state, message or global state: its number, and the step that produced it. Restoring repeats that step.
enum Creation {
    Local(u32, u128, Origin),
    Envelope(u32, u128, Origin),
    Global(u32, GlobalOrigin, Effect),
}

impl Machine<'_> {
    /// Writes everything that is needed to restore the tables.
    pub fn save(&self, to: &mut Writer) -> io::Result<()> {
        let mut creations = self.creations();
        creations.sort_unstable_by_key(|(sequence, _)| *sequence);
        let counts = [self.locals.len(), self.envelopes.len(), self.globals.len(), self.cells.len()];
        counts.into_iter().try_for_each(|count| to.u32(count))?;
        to.list(&creations, |to, (_, creation)| write_creation(to, creation))?;
        (0..self.cells.len()).try_for_each(|cell| {
            let cell = self.cells.get(cell);
            to.u32(cell.local)?;
            to.list(&self.messages(cell), |to, &at| to.u32(at))
        })
    }

    fn creations(&self) -> Vec<(u32, Creation)> {
        let mut creations = Vec::new();
        for at in 0..self.locals.len() {
            let known = self.locals.get(at);
            creations.push((known.sequence, Creation::Local(at, self.locals.key(at), known.origin)));
        }
        for at in 0..self.envelopes.len() {
            let known = self.envelopes.get(at);
            creations.push((known.sequence, Creation::Envelope(at, self.envelopes.key(at), known.origin)));
        }
        for at in 0..self.globals.len() {
            let known = self.globals.get(at);
            let effect = match known.origin {
                GlobalOrigin::Effect(_, effect) => self.effects.get(effect).clone(),
                GlobalOrigin::Start => Effect::default(),
            };
            creations.push((known.sequence, Creation::Global(at, known.origin, effect)));
        }
        creations
    }

    /// Recreates all tables, in a machine that has only its initial state.
    pub fn restore(&self, from: &mut Reader) -> io::Result<()> {
        let counts = [from.u32()?, from.u32()?, from.u32()?, from.u32()?];
        for _ in 0..from.length()? {
            let creation = read_creation(from)?;
            self.recreate(creation).map_err(io::Error::other)?;
        }
        self.locals.number_from(counts[0]);
        self.envelopes.number_from(counts[1]);
        self.globals.number_from(counts[2]);
        for number in 0..counts[3] {
            let local = from.u32()?;
            let inbox = from.list(Reader::u32)?;
            self.cells.number_from(number);
            if self.cell(local, &inbox) != number {
                return Err(io::Error::other("an actor state and inbox was restored under another id"));
            }
        }
        self.cells.number_from(counts[3]);
        Ok(())
    }

    /// Recreates one table entry from a checkpoint, under its old number.
    fn recreate(&self, creation: Creation) -> Result<(), String> {
        match creation {
            Creation::Local(at, key, origin) => {
                self.locals.number_from(at);
                let number = match origin {
                    Origin::Start => return self.ensure_same(self.locals.key(at) == key),
                    Origin::Reaction(local, event) => self.code.recreate_local(local, event),
                };
                self.ensure_same(number == Some(at) && self.locals.key(at) == key)
            }
            Creation::Envelope(at, key, origin) => {
                self.envelopes.number_from(at);
                let number = match origin {
                    Origin::Start => return self.ensure_same(self.envelopes.key(at) == key),
                    Origin::Reaction(local, event) => self.code.recreate_envelope(local, event, key),
                };
                self.ensure_same(number == Some(at))
            }
            Creation::Global(at, origin, effect) => {
                self.globals.number_from(at);
                let number = match origin {
                    GlobalOrigin::Start => at,
                    GlobalOrigin::Effect(of, _) => self.code.apply_effect(of, self.effect_number(effect)),
                };
                self.ensure_same(number == at)
            }
        }
    }

    #[expect(clippy::unused_self, reason = "reads like the other methods")]
    fn ensure_same(&self, is: bool) -> Result<(), String> {
        is.then_some(()).ok_or_else(|| "the model has changed: an actor behaves differently".into())
    }
}

fn write_creation(to: &mut Writer, creation: &Creation) -> io::Result<()> {
    match creation {
        Creation::Local(at, key, origin) | Creation::Envelope(at, key, origin) => {
            to.u32(u32::from(matches!(creation, Creation::Envelope(..))))?;
            to.u32(*at)?;
            to.u128(*key)?;
            write_origin(to, *origin)
        }
        Creation::Global(at, origin, effect) => {
            to.u32(2)?;
            to.u32(*at)?;
            let words = match *origin {
                GlobalOrigin::Start => [0; 3],
                GlobalOrigin::Effect(of, effect) => [1, of, effect],
            };
            words.into_iter().try_for_each(|word| to.u32(word))?;
            to.option(effect.cause, |to, cause| to.u64(cause as u64))?;
            to.option(effect.news, Writer::u32)?;
            to.option(effect.received, Writer::u32)?;
            to.list(&effect.sent, |to, &at| to.u32(at))?;
            to.option(effect.last, Writer::u32)?;
            to.list(&effect.undeliverable, |to, &at| to.u32(at))?;
            to.option(effect.lost, Writer::u32)
        }
    }
}

fn read_creation(from: &mut Reader) -> io::Result<Creation> {
    let (tag, at) = (from.u32()?, from.u32()?);
    match tag {
        0 => Ok(Creation::Local(at, from.u128()?, read_origin(from)?)),
        1 => Ok(Creation::Envelope(at, from.u128()?, read_origin(from)?)),
        2 => {
            let origin = match (from.u32()?, from.u32()?, from.u32()?) {
                (0, ..) => GlobalOrigin::Start,
                (_, of, effect) => GlobalOrigin::Effect(of, effect),
            };
            let cause = from.option(Reader::length)?;
            let news = from.option(Reader::u32)?;
            let (received, sent) = (from.option(Reader::u32)?, from.list(Reader::u32)?);
            let (last, undeliverable) = (from.option(Reader::u32)?, from.list(Reader::u32)?);
            let effect =
                Effect { cause, news, received, sent, last, undeliverable, lost: from.option(Reader::u32)? };
            Ok(Creation::Global(at, origin, effect))
        }
        _ => Err(io::Error::other("unknown kind of record")),
    }
}

fn write_origin(to: &mut Writer, origin: Origin) -> io::Result<()> {
    let words = match origin {
        Origin::Start => [0; 4],
        Origin::Reaction(local, event) => {
            let (tag, a, b) = match event {
                Event::Deliver(at) => (2, at, 0),
                Event::Drop(at) => (3, at, 0),
                Event::Timeout(at) => (4, at, 0),
                Event::Crash => (5, 0, 0),
                Event::Recover => (6, 0, 0),
                Event::Choose(key, at) => (7, key, at),
            };
            [tag, local, a, b]
        }
    };
    words.into_iter().try_for_each(|word| to.u32(word))
}

fn read_origin(from: &mut Reader) -> io::Result<Origin> {
    let [tag, local, a, b] = [from.u32()?, from.u32()?, from.u32()?, from.u32()?];
    let event = match tag {
        0 => return Ok(Origin::Start),
        2 => Event::Deliver(a),
        3 => Event::Drop(a),
        4 => Event::Timeout(a),
        5 => Event::Crash,
        6 => Event::Recover,
        7 => Event::Choose(a, b),
        _ => return Err(io::Error::other("unknown kind of event")),
    };
    Ok(Origin::Reaction(local, event))
}
