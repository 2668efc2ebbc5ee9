//! A small cache for each thread.
//!
//! It holds copies of what expanding a state needs: the rows of cells, cells after receiving messages, and global
//! states after an effect. Each slot holds one entry, and a new entry replaces the old one.

use crate::compile::machine::{Machine, Sending, Successor};
use crate::store::lanes::Lanes;

/// Initial and maximum number of cache slots for cells. A cell is an actor's state with its incoming messages.
const CELLS_MIN: usize = 1 << 10;
const CELLS_MAX: usize = 1 << 18;
/// Initial and maximum number of cache slots for the results of adding messages to an actor's inbox.
const ADDED_MIN: usize = 1 << 12;
const ADDED_MAX: usize = 1 << 20;
/// Number of cache slots for the results of applying a step's effect to the global state (history, used budgets).
const EFFECTS: usize = 1 << 12;

/// Cached data of a cell (an actor's state with its incoming messages): what is needed to compute successor states.
#[derive(Clone, Copy)]
#[repr(align(64))]
pub(crate) struct CachedCell<'m> {
    /// Contribution of the cell to the fingerprint of a state, which is a sum.
    pub fingerprint: u64,
    pub steps: &'m [Successor],
    pub inbox: &'m [u32],
    /// Messages that are known to be dead in the actor's state.
    dead: &'m Lanes,
    /// Number of the cell, and id of the affordable causes.
    key: u64,
    /// Id of the row's [`Summary`](crate::compile::machine::Summary), which counts its actions for the statistics.
    pub summary: u32,
    /// True if the actor's code panics at one of the events.
    pub panics: bool,
    pub is_crashed: bool,
    /// True if the actor waits for a later term to begin.
    pub waits: bool,
}

/// The part of a state that follows another one: a cell after it has received messages, or a global state after an effect.
#[derive(Clone, Copy)]
pub(crate) struct NextPart {
    /// Number of the previous part, and of the bundle or the effect.
    key: u64,
    pub number: u32,
    /// Change of the state's fingerprint.
    pub delta: u64,
}

/// The cache of one thread.
pub(crate) struct ThreadCache<'m> {
    machine: Machine<'m>,
    cells: Box<[Option<CachedCell<'m>>]>,
    added: Box<[NextPart]>,
    after_effect: Box<[NextPart]>,
}

impl CachedCell<'_> {
    /// Returns true if `sending` changes nothing in this cell, because each message is in its inbox already, or is dead.
    /// False means that it may change something.
    #[inline]
    pub fn absorbs(&self, sending: &Sending) -> bool {
        sending.bits.is_some_and(|(word, bits)| {
            let missing = bits & !self.inbox.get(word as usize).copied().unwrap_or(0);
            missing == 0 || missing & !self.dead.bits(word) == 0
        })
    }
}

impl NextPart {
    const NONE: NextPart = NextPart {
        key: u64::MAX,
        number: 0,
        delta: 0,
    };
}

impl<'m> ThreadCache<'m> {
    pub fn new(machine: Machine<'m>) -> Self {
        ThreadCache {
            machine,
            cells: vec![None; CELLS_MIN].into(),
            added: vec![NextPart::NONE; ADDED_MIN].into(),
            after_effect: vec![NextPart::NONE; EFFECTS].into(),
        }
    }

    /// Grows the cache with the number of cells in the model's tables, up to its maximum. Growing empties it.
    pub fn make_room(&mut self) {
        let cells = (self.machine.cells.len() as usize).next_power_of_two();
        let cell_slots = cells.clamp(CELLS_MIN, CELLS_MAX);
        if self.cells.len() < cell_slots {
            self.cells = vec![None; cell_slots].into();
        }

        let added_slots = (2 * cells).clamp(ADDED_MIN, ADDED_MAX);
        if self.added.len() < added_slots {
            self.added = vec![NextPart::NONE; added_slots].into();
        }
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&*self.cells) + size_of_val(&*self.added) + size_of_val(&*self.after_effect)
    }

    /// Reads the slot that [`cell`](ThreadCache::cell) needs, to bring it into the processor's cache.
    #[inline]
    pub fn touch_cell(&self, number: u32, affordable: u32) -> u64 {
        let slot = &self.cells[slot(key(number, affordable), self.cells.len())];
        slot.as_ref().map_or(0, |cell| cell.key)
    }

    /// Returns the cell with this number, with its steps for the causes that are `affordable`. Computes these if no
    /// thread has done so yet.
    #[inline]
    pub fn cell(&mut self, number: u32, affordable: u32) -> CachedCell<'m> {
        let key = key(number, affordable);
        let slot = slot(key, self.cells.len());
        match self.cells[slot] {
            Some(cell) if cell.key == key => cell,
            _ => *self.cells[slot].insert(fetch(self.machine, number, affordable)),
        }
    }

    /// Reads the slot that [`add`](ThreadCache::add) needs, to bring it into the processor's cache.
    #[inline]
    pub fn touch_added(&self, cell: u32, bundle: u32) -> u64 {
        self.added[slot(key(cell, bundle), self.added.len())].key
    }

    /// Returns the cell that `cell` becomes when it receives a bundle of messages.
    #[inline]
    pub fn add(&mut self, cell: u32, bundle: u32) -> NextPart {
        let key = key(cell, bundle);
        let slot = slot(key, self.added.len());
        if self.added[slot].key != key {
            self.added[slot] = fetch_added(self.machine, cell, bundle);
        }
        self.added[slot]
    }

    /// Returns the global state after `effect`.
    #[inline]
    pub fn apply_effect(&mut self, global: u32, effect: u32) -> NextPart {
        let key = key(global, effect);
        let slot = slot(key, EFFECTS);
        if self.after_effect[slot].key != key {
            self.after_effect[slot] = fetch_after_effect(self.machine, global, effect);
        }
        self.after_effect[slot]
    }
}

#[inline(never)]
fn fetch(machine: Machine<'_>, number: u32, affordable: u32) -> CachedCell<'_> {
    let cell = machine.tables.cells.get(number);
    let local = machine.tables.locals.get(cell.local);
    let row = machine.row(number, affordable);

    CachedCell {
        fingerprint: cell.fingerprint,
        steps: &row.steps,
        inbox: &cell.inbox,
        dead: &local.dead,
        key: key(number, affordable),
        summary: row.summary,
        panics: machine.summaries.get(row.summary).panic.is_some(),
        is_crashed: cell.crashed,
        waits: local.waits_for.is_some(),
    }
}

#[inline(never)]
fn fetch_added(machine: Machine, cell: u32, bundle: u32) -> NextPart {
    let number = machine.add(cell, bundle);
    let [before, after] = [cell, number].map(|cell| machine.cells.get(cell).fingerprint);
    NextPart {
        key: key(cell, bundle),
        number,
        delta: after.wrapping_sub(before),
    }
}

#[cold]
fn fetch_after_effect(machine: Machine, global: u32, effect: u32) -> NextPart {
    let number = machine.apply_effect(global, effect);
    let [before, after] = [global, number].map(|global| machine.global_fingerprint(global));
    NextPart {
        key: key(global, effect),
        number,
        delta: after.wrapping_sub(before),
    }
}

/// Returns two numbers as one.
#[inline]
fn key(first: u32, second: u32) -> u64 {
    u64::from(first) << 32 | u64::from(second)
}

/// Returns the slot of a `key`. The number of `slots` is a power of two.
#[inline]
fn slot(key: u64, slots: usize) -> usize {
    (key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as usize & (slots - 1)
}
