//! A small cache for each thread.
//!
//! It holds copies of what expanding a state needs: the rows of cells, cells after receiving messages, and global
//! states after an effect. Each slot holds one entry, and a new entry replaces the old one.

use crate::compile::machine::{Machine, NOT_AFFORDABLE, Successor};

/// Initial and maximum number of cache slots for cells. A cell is an actor's state with its incoming messages.
const CELLS_MIN: usize = 1 << 10;
const CELLS_MAX: usize = 1 << 18;
/// Initial and maximum number of cache slots for the results of adding messages to an actor's inbox.
const ADDED_MIN: usize = 1 << 12;
const ADDED_MAX: usize = 1 << 19;
/// Number of cache slots for the results of applying a step's effect to the global state (history, used budgets).
const EFFECTS: usize = 1 << 12;

/// Cached data of a cell (an actor's state with its incoming messages): what is needed to compute successor states.
#[derive(Clone, Copy)]
pub(crate) struct CachedCell<'m> {
    /// Contribution of the cell to the fingerprint of a state, which is a sum.
    pub fingerprint: u64,
    pub steps: &'m [Successor],
    /// Number of the cell, which identifies the entry.
    number: u32,
    /// Number of the row's [`Summary`](crate::compile::machine::Summary). The three upper bits are flags.
    summary: u32,
    /// Index of the first step that only sends messages: [`Row::send_only_from`](crate::compile::machine::Row::send_only_from).
    pub send_only_from: u32,
    /// Id of the messages of all steps that only send: [`Row::send_only`](crate::compile::machine::Row::send_only).
    pub send_only: u32,
}

/// Cached result of applying a step's effect to the global state: the part of a state that belongs to no actor.
#[derive(Clone, Copy)]
pub(crate) struct CachedGlobal {
    /// Number of the previous global state (upper half) and of the effect (lower half).
    key: u64,
    /// Number of the next global state, or [`NOT_AFFORDABLE`] if a budget is used up.
    pub global: u32,
    /// Contribution of the next global state to the fingerprint of a state, which is a sum.
    pub fingerprint: u64,
}

/// Cached result of adding a bundle of messages to the inbox of a cell.
#[derive(Clone, Copy)]
struct CachedAddition {
    /// Number of the old cell (upper half) and of the bundle (lower half).
    key: u64,
    /// Number of the new cell.
    cell: u32,
    /// Contribution of the new cell to the fingerprint of a state.
    fingerprint: u64,
}

/// The cache of one thread.
pub(crate) struct ThreadCache<'m> {
    machine: Machine<'m>,
    cells: Box<[CachedCell<'m>]>,
    added: Box<[CachedAddition]>,
    /// Results of [`Machine::is_redundant`]. An entry contains the row's `send_only` id (upper half), the receiver's
    /// cell (lower half), and the result in the highest bit. The cell also tells which actor the receiver is.
    redundant: Box<[u64]>,
    after_effect: Box<[CachedGlobal]>,
}

impl CachedCell<'_> {
    const SPECIAL: u32 = 1 << 31;
    const CRASHED: u32 = 1 << 30;
    const WAITS: u32 = 1 << 29;
    const NONE: CachedCell<'static> = CachedCell {
        fingerprint: 0,
        steps: &[],
        number: u32::MAX,
        summary: 0,
        send_only_from: 0,
        send_only: 0,
    };

    /// Returns whether the actor can take steps that only send messages.
    #[inline]
    pub fn has_send_only(&self) -> bool {
        (self.send_only_from as usize) < self.steps.len()
    }

    /// Returns the id of the cell's `Summary`, which counts its actions for the statistics.
    #[inline]
    pub fn summary(&self) -> u32 {
        self.summary & (CachedCell::WAITS - 1)
    }

    /// Returns whether the cell's actions are counted for each global state: some depend on a budget, or panic.
    #[inline]
    pub fn is_special(&self) -> bool {
        self.summary & CachedCell::SPECIAL != 0
    }

    #[inline]
    pub fn is_crashed(&self) -> bool {
        self.summary & CachedCell::CRASHED != 0
    }

    /// Returns whether the actor waits for a later term to begin.
    #[inline]
    pub fn waits(&self) -> bool {
        self.summary & CachedCell::WAITS != 0
    }
}

impl CachedAddition {
    const NONE: CachedAddition = CachedAddition {
        key: u64::MAX,
        cell: 0,
        fingerprint: 0,
    };
}

impl CachedGlobal {
    const NONE: CachedGlobal = CachedGlobal {
        key: u64::MAX,
        global: NOT_AFFORDABLE,
        fingerprint: 0,
    };
}

impl<'m> ThreadCache<'m> {
    pub fn new(machine: Machine<'m>) -> Self {
        ThreadCache {
            machine,
            cells: vec![CachedCell::NONE; CELLS_MIN].into(),
            added: vec![CachedAddition::NONE; ADDED_MIN].into(),
            redundant: vec![u64::MAX; ADDED_MIN].into(),
            after_effect: vec![CachedGlobal::NONE; EFFECTS].into(),
        }
    }

    /// Grows the cache with the number of cells in the model's tables, up to its maximum. Growing empties it.
    pub fn make_room(&mut self) {
        let cells = self.machine.cells.len() as usize;
        let cell_slots = cells.next_power_of_two().clamp(CELLS_MIN, CELLS_MAX);
        if self.cells.len() < cell_slots {
            self.cells = vec![CachedCell::NONE; cell_slots].into();
        }

        let added_slots = (2 * cell_slots).clamp(ADDED_MIN, ADDED_MAX);
        if self.added.len() < added_slots {
            self.added = vec![CachedAddition::NONE; added_slots].into();
            self.redundant = vec![u64::MAX; added_slots].into();
        }
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&*self.cells)
            + size_of_val(&*self.added)
            + size_of_val(&*self.redundant)
            + size_of_val(&*self.after_effect)
    }

    /// Returns the cell (actor state and inbox) with this number. Computes its steps if no thread has done so yet.
    #[inline]
    pub fn cell(&mut self, number: u32) -> CachedCell<'m> {
        let slot = number as usize & (self.cells.len() - 1);
        if self.cells[slot].number != number {
            self.cells[slot] = self.fetch(number);
        }
        self.cells[slot]
    }

    #[cold]
    fn fetch(&self, number: u32) -> CachedCell<'m> {
        let cell = self.machine.tables.cells.get(number);
        let row = self.machine.row_of(number, cell);
        let waits = self.machine.locals.get(cell.local).waits_for.is_some();

        let flag = |is_set: bool, bit: u32| if is_set { bit } else { 0 };
        let flags = flag(row.is_special, CachedCell::SPECIAL)
            | flag(cell.crashed, CachedCell::CRASHED)
            | flag(waits, CachedCell::WAITS);
        assert!(row.summary < CachedCell::WAITS, "too many summaries");

        CachedCell {
            fingerprint: cell.fingerprint,
            steps: &row.steps,
            number,
            summary: row.summary | flags,
            send_only_from: row.send_only_from,
            send_only: row.send_only,
        }
    }

    /// Returns the number of the cell that `cell` becomes when it receives a bundle of messages, and the new cell's
    /// contribution to the fingerprint of a state.
    #[inline]
    pub fn add(&mut self, cell: u32, bundle: u32) -> (u32, u64) {
        let key = u64::from(cell) << 32 | u64::from(bundle);
        let slot = slot_hash(key) & (self.added.len() - 1);
        if self.added[slot].key != key {
            self.added[slot] = self.fetch_added(key, cell, bundle);
        }
        (self.added[slot].cell, self.added[slot].fingerprint)
    }

    #[cold]
    fn fetch_added(&self, key: u64, cell: u32, bundle: u32) -> CachedAddition {
        let cell = self.machine.add(cell, bundle);
        CachedAddition {
            key,
            cell,
            fingerprint: self.machine.cells.get(cell).fingerprint,
        }
    }

    /// Returns whether the send-only steps of a cell change nothing in `state`, because all their messages are already
    /// in flight. `send_only` identifies these messages: see [`CachedCell::send_only`].
    #[inline]
    pub fn is_send_only_redundant(&mut self, state: &[u32], send_only: u32) -> bool {
        const IS_REDUNDANT: u64 = 1 << 63;
        let machine = self.machine;

        machine.tables.send_only.get(send_only).iter().all(|send| {
            let cell = state[send.to as usize];
            let key = u64::from(send_only) << 32 | u64::from(cell);
            let slot = slot_hash(key) & (self.redundant.len() - 1);

            let known = &mut self.redundant[slot];
            if *known & !IS_REDUNDANT != key {
                *known = if machine.is_redundant(machine.cells.get(cell), &send.mask) {
                    key | IS_REDUNDANT
                } else {
                    key
                };
            }
            *known & IS_REDUNDANT != 0
        })
    }

    /// Returns the global state after `effect`, or `None` if a budget is used up.
    #[inline]
    pub fn apply_effect(&mut self, global: u32, effect: u32) -> Option<CachedGlobal> {
        let key = u64::from(global) << 32 | u64::from(effect);
        let slot = slot_hash(key) % EFFECTS;
        if self.after_effect[slot].key != key {
            self.after_effect[slot] = self.fetch_after_effect(key, global, effect);
        }
        Some(self.after_effect[slot]).filter(|after| after.global != NOT_AFFORDABLE)
    }

    #[cold]
    fn fetch_after_effect(&self, key: u64, global: u32, effect: u32) -> CachedGlobal {
        let global = self.machine.apply_effect(global, effect);
        if global == NOT_AFFORDABLE {
            return CachedGlobal {
                key,
                ..CachedGlobal::NONE
            };
        }
        CachedGlobal {
            key,
            global,
            fingerprint: self.machine.global_fingerprint(global),
        }
    }
}

#[inline]
fn slot_hash(key: u64) -> usize {
    (key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as usize
}
