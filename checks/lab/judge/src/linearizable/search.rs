//! Searches for a valid order of the operations on one key: the algorithm of Wing and Gong, with Lowe's memory of
//! visited states.
//!
//! The search builds the order from the front, one operation at a time. The next operation must have started before the
//! end of all remaining required operations, and must observe the current value. If there is none, the search goes back
//! to the last choice. A *state* is the set of remaining operations and the current value. A state that was a dead end
//! once is skipped.
//!
//! # Choices that are skipped
//!
//! Each rule skips a choice only if that cannot change the result:
//!
//! - A read that can come next is taken at once. Everything else is still possible after it.
//! - Of several operations with the same effect, the one that ends first comes first. They could change places.
//! - An optional operation is tried only if another operation is waiting for the value that it writes.
//! - A value that no remaining operation writes cannot come back. So it is not replaced while an operation must still
//!   observe it, and it is not written if other operations must come before its last observer and could no longer do
//!   so.
//! - The *block* of a write is the write and all operations that observe its value. If one of them replaces the value,
//!   its own block belongs to it too. A block is complete if nothing else writes its values, and all its observers are
//!   required. A complete block can move to the front as a whole, if no other operation must come before part of it,
//!   and if no cas that can come next expects the current value. Then it is the only choice. So if every value is
//!   written only once, the search never makes a wrong choice.
//!
//! # Memory
//!
//! A state is stored as a 128-bit Zobrist hash: the exclusive or of a random number for each required operation that
//! was taken, and one for the current value. Among 10⁹ states, two have the same hash with a probability below 10⁻²⁰.
//! An order that was found is checked without hashes ([`is_valid_order`]). If there is none, the search is repeated
//! with other random numbers while the [evidence](super::evidence) is being shrunk. For optional operations, one bit
//! each is stored instead.

use std::collections::HashMap;
use std::time::Instant;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::links::Links;
use super::memory::{DeadEnds, Used};
use super::register::{ABSENT, NEVER, Op, Value, values};
use super::sources::resolve;

/// Number of states that the search visits between two checks of its deadline.
const STATES_PER_CLOCK_CHECK: usize = 256;

/// Limits for one search.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// Time at which the search must stop. `None` means that the time is not limited.
    pub deadline: Option<Instant>,
    /// Maximum number of states that the search may remember.
    pub states_max: usize,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The `id` values of the operations in a valid order. Those with an unknown outcome may be missing.
    Order(Vec<usize>),
    /// There is no valid order.
    NoOrder,
    /// The time limit was reached.
    OutOfTime,
    /// The limit for states was reached.
    OutOfStates,
}

/// Looks for a valid order of operations on one key.
///
/// # Panics
///
/// Panics if the order that was found is invalid, which would be a bug in the search.
pub fn decide(ops: &[Op], budget: Budget) -> Decision {
    let mut resolved = ops.to_vec();
    if resolve(&mut resolved).is_err() {
        return Decision::NoOrder;
    }
    let decision = Search::new(&resolved).run(budget);
    if let Decision::Order(order) = &decision {
        assert!(
            is_valid_order(ops, order),
            "the search found an invalid order"
        );
    }
    decision
}

/// Returns whether this is a valid order: it contains all required operations, each observes the current value, and
/// none comes after an operation that started after its end.
fn is_valid_order(ops: &[Op], order: &[usize]) -> bool {
    let mut remaining: HashMap<usize, &Op> = ops.iter().map(|op| (op.id, op)).collect();
    let mut value = ABSENT;
    let mut latest_start = 0;
    for id in order {
        let Some(op) = remaining.remove(id) else {
            return false;
        };
        latest_start = op.start.max(latest_start);
        if op.end < latest_start || op.observes.is_some_and(|observed| observed != value) {
            return false;
        }
        value = op.writes.unwrap_or(value);
    }
    remaining.values().all(|op| !op.is_required)
}

/// Counts of the remaining operations that use a value.
#[derive(Clone, Copy, Debug, Default)]
struct Remaining {
    writers: usize,
    /// Number of operations that read the value and are known to have taken effect.
    observers: usize,
    /// Number of cas operations that replace the value and are known to have taken effect.
    swaps: usize,
    /// Number of cas operations that would replace the value, but whose outcome is unknown.
    optional_swaps: usize,
}

/// The direction in which an operation changes the [`Remaining`] counts.
#[derive(Clone, Copy)]
enum CountUpdate {
    Add,
    Remove,
}

struct Search<'a> {
    ops: &'a [Op],
    /// Operations that are not yet taken, sorted by start time.
    by_start: Links,
    /// Required operations that are not yet taken, sorted by end time.
    by_end: Links,
    /// Counts for each value.
    remaining: Vec<Remaining>,
    required_remaining: usize,
    is_taken: Vec<bool>,
    /// Operations that observe each value, sorted by start time.
    observers: Vec<Vec<usize>>,
    /// Value of the register after the operations that are taken.
    value: Value,
    /// Zobrist hash of the required operations that are taken.
    taken_hash: u128,
    /// Random numbers for the hash: one for each operation, and one for each value.
    op_hashes: Vec<u128>,
    value_hashes: Vec<u128>,
    /// Operations with an unknown outcome, as indexes into `ops`. The n-th one has bit n of `used_optional`.
    optional: Vec<usize>,
    used_optional: Used,
    dead_ends: DeadEnds,
    /// Operations taken so far, in order.
    taken: Vec<usize>,
    /// Visited marks of `examine_block`: for each value, the `call_number` of the last call that visited it.
    visited_in: Vec<u64>,
    call_number: u64,
}

/// A state to which the search can go back.
struct State {
    /// Number of operations that were taken in this state.
    taken: usize,
    value: Value,
    /// Zobrist hash of the required operations that were taken, and of the value.
    hash: u128,
    used_optional: Used,
    /// Operations to try next. The last one comes first.
    choices: Vec<usize>,
}

/// The result of examining a block: a write and all operations that observe its value, continued through any cas among
/// them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Block {
    /// The block certainly cannot come next.
    Impossible,
    /// The block can come next. Nothing else writes its values, and all operations that observe them took effect.
    Complete,
    /// The block may be able to come next, but it is not certain which operations belong to it.
    Incomplete,
}

impl<'a> Search<'a> {
    /// Creates a search in which no operation is taken yet. `ops` are sorted by start.
    fn new(ops: &'a [Op]) -> Search<'a> {
        // An operation with an unknown outcome is optional, and has no end. Only the required ones are listed by end.
        let (mut by_end, optional): (Vec<usize>, Vec<usize>) =
            (0..ops.len()).partition(|&index| ops[index].is_required);
        by_end.sort_by_key(|&index| ops[index].end);

        let mut observers = vec![Vec::new(); values(ops)];
        for (index, op) in ops.iter().enumerate() {
            if let Some(value) = op.observes {
                observers[value.index()].push(index);
            }
        }

        // The hash of a state is the exclusive or of random numbers for its operations and its value. The seed depends
        // on the number of operations, so that a hash collision does not repeat when a failing history is shrunk.
        let mut rng = ChaCha8Rng::seed_from_u64(ops.len() as u64);
        let mut random_hash = || u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64());

        let mut search = Search {
            ops,
            by_start: Links::new(ops.len(), 0..ops.len()),
            by_end: Links::new(ops.len(), by_end),
            remaining: vec![Remaining::default(); values(ops)],
            required_remaining: 0,
            is_taken: vec![false; ops.len()],
            observers,
            value: ABSENT,
            taken_hash: 0,
            op_hashes: ops.iter().map(|_| random_hash()).collect(),
            value_hashes: (0..values(ops)).map(|_| random_hash()).collect(),
            used_optional: vec![0; optional.len().div_ceil(64)].into(),
            optional,
            dead_ends: DeadEnds::default(),
            taken: Vec::new(),
            visited_in: vec![0; values(ops)],
            call_number: 0,
        };
        for op in ops {
            search.count(op, CountUpdate::Add);
        }
        search
    }

    /// Searches depth first, until all required operations are in the order, no choice is left, or the budget is used.
    ///
    /// Each round stores the present state on `path` with its choices, and then *takes* one choice: it appends that
    /// operation to the order. A state whose choices have all failed is a *dead end*, and is not explored again.
    fn run(mut self, budget: Budget) -> Decision {
        let mut path: Vec<State> = Vec::new();
        let mut step = 0;
        loop {
            // Reads need no choice. Optional operations that remain at the end count as never having taken effect.
            self.take_reads();
            if self.required_remaining == 0 {
                return Decision::Order(
                    self.taken.iter().map(|index| self.ops[*index].id).collect(),
                );
            }

            // The clock is read only now and then. The limit for states covers both the current path and the dead ends.
            if step % STATES_PER_CLOCK_CHECK == 0
                && budget.deadline.is_some_and(|end| Instant::now() >= end)
            {
                return Decision::OutOfTime;
            }
            if path.len() + self.dead_ends.len() >= budget.states_max {
                return Decision::OutOfStates;
            }

            // A known dead end gets no choices, so the search goes back at once.
            let hash = self.taken_hash ^ self.value_hashes[self.value.index()];
            let choices = if self.dead_ends.contains(hash, &self.used_optional) {
                Vec::new()
            } else {
                self.choices()
            };
            path.push(State {
                taken: self.taken.len(),
                value: self.value,
                hash,
                used_optional: self.used_optional.clone(),
                choices,
            });

            if !self.take_next_choice(&mut path) {
                return Decision::NoOrder;
            }
            step += 1;
        }
    }

    /// Tries the next choice of the latest state that has one left. Returns whether there was one.
    fn take_next_choice(&mut self, path: &mut Vec<State>) -> bool {
        while let Some(mut state) = path.pop() {
            self.go_back_to(&state);
            if let Some(choice) = state.choices.pop() {
                path.push(state);
                self.take(choice);
                return true;
            }
            self.dead_ends.insert(state.hash, state.used_optional);
        }
        false
    }

    /// Returns the first end among the remaining required operations. Operations that start later cannot come next.
    fn first_end(&self) -> u64 {
        self.by_end
            .first()
            .map_or(NEVER, |index| self.ops[index].end)
    }

    /// Returns the operations that can come next, judged by their times alone.
    fn candidates(&self) -> impl Iterator<Item = (usize, &'a Op)> + '_ {
        let first_end = self.first_end();
        let all = self.by_start.iter().map(|index| (index, &self.ops[index]));
        all.take_while(move |(_, op)| op.start <= first_end)
    }

    /// Takes all reads of the current value that can come next.
    fn take_reads(&mut self) {
        let mut next = self.by_start.first();
        // One pass suffices: taking a read can only increase `first_end`, which admits more of the later reads.
        while let Some(index) = next.filter(|index| self.ops[*index].start <= self.first_end()) {
            let op = &self.ops[index];
            next = self.by_start.after(index);
            if op.is_read() && op.observes == Some(self.value) {
                self.take(index);
            }
        }
    }

    /// Appends an operation to the order.
    fn take(&mut self, index: usize) {
        let op = &self.ops[index];
        self.by_start.remove(index);
        if op.is_required {
            self.by_end.remove(index);
        }
        self.count(op, CountUpdate::Remove);
        self.toggle(index);
        self.value = op.writes.unwrap_or(self.value);
        self.taken.push(index);
    }

    /// Undoes all operations that were taken after the state `to`.
    fn go_back_to(&mut self, to: &State) {
        for index in self.taken.split_off(to.taken).into_iter().rev() {
            let op = &self.ops[index];
            self.by_start.put_back(index);
            if op.is_required {
                self.by_end.put_back(index);
            }
            self.count(op, CountUpdate::Add);
            self.toggle(index);
        }
        self.value = to.value;
    }

    /// Marks an operation as taken if it was remaining, and as remaining if it was taken.
    fn toggle(&mut self, index: usize) {
        self.is_taken[index] = !self.is_taken[index];
        if self.ops[index].is_required {
            self.taken_hash ^= self.op_hashes[index];
        } else if let Ok(bit) = self.optional.binary_search(&index) {
            self.used_optional[bit / 64] ^= 1 << (bit % 64);
        }
    }

    /// Adds an operation to the counts of the remaining operations, or removes it from them.
    fn count(&mut self, op: &Op, update: CountUpdate) {
        let change = |number: &mut usize| match update {
            CountUpdate::Add => *number += 1,
            CountUpdate::Remove => *number -= 1,
        };

        if op.is_required {
            change(&mut self.required_remaining);
        }
        if let Some(value) = op.writes {
            change(&mut self.remaining[value.index()].writers);
        }
        if let Some(value) = op.observes {
            let remaining = &mut self.remaining[value.index()];
            match (op.is_required, op.is_read()) {
                (true, true) => change(&mut remaining.observers),
                (true, false) => {
                    change(&mut remaining.observers);
                    change(&mut remaining.swaps);
                }
                (false, _) => change(&mut remaining.optional_swaps),
            }
        }
    }

    /// Returns the operations to try next. The last one is tried first. All possible reads of the current value are
    /// already taken, so only writes are left to choose from.
    ///
    /// The *candidates* are the operations whose times allow them to come next. A candidate is left out if that cannot
    /// change the result of the search.
    fn choices(&mut self) -> Vec<usize> {
        let current = self.value;
        let replaces_current = |op: &Op| op.replaced_value() == Some(current);
        let candidates: Vec<(usize, &Op)> = self.candidates().collect();
        let is_cas_possible = candidates.iter().any(|(_, op)| replaces_current(op));

        // If the current value cannot come back, only the last operation that must observe it may replace it.
        let remaining = self.remaining[current.index()];
        let is_still_needed = remaining.writers == 0 && remaining.observers > 0;
        let is_last_observer =
            |op: &Op| remaining.observers == 1 && op.is_required && replaces_current(op);

        let mut choices: Vec<Choice> = Vec::new();
        for &(index, op) in &candidates {
            // A candidate must be an unconditional write, or a cas that expects the current value.
            let can_write = !op.is_read() && (op.observes.is_none() || replaces_current(op));
            let destroys_needed_value = is_still_needed && !is_last_observer(op);
            if !can_write || destroys_needed_value {
                continue;
            }

            // An optional write is of use only if another candidate waits for its value.
            let waiting = candidates
                .iter()
                .filter(|(_, other)| other.observes == op.writes);
            if !op.is_required && waiting.clone().next().is_none() {
                continue;
            }

            // Look ahead at the write's block: the operations that must follow it because they observe its value.
            let block = self.examine_block(index);
            if block == Block::Impossible {
                continue;
            }
            // In any valid order, a complete block can move to the front as a whole, so no other choice is needed. The
            // exception is a cas that could come next: the block would replace the value that it expects.
            if block == Block::Complete && op.is_required && !is_cas_possible {
                return vec![index];
            }

            let choice = Choice {
                is_optional: !op.is_required,
                deadline: waiting.map(|(_, other)| other.end).fold(op.end, u64::min),
                index,
            };
            add(&mut choices, self.ops, choice);
        }

        // Try required operations first, and among them the one with the earliest deadline. The search takes choices
        // from the end, so sort in descending order.
        choices.sort_unstable_by(|a, b| b.cmp(a));
        choices.into_iter().map(|choice| choice.index).collect()
    }

    /// Returns the counts of the remaining operations that use `value`, without the operation `first` among its
    /// observers. If `first` writes the value, it still counts as a writer.
    fn remaining_without(&self, first: usize, value: Value) -> Remaining {
        let op = &self.ops[first];
        let mut remaining = self.remaining[value.index()];
        if op.observes == Some(value) && op.is_required {
            remaining.observers -= 1;
            remaining.swaps -= usize::from(!op.is_read());
        } else if op.observes == Some(value) {
            remaining.optional_swaps -= 1;
        }
        remaining
    }

    /// Checks whether the write `first` and the operations that observe its value (its block) can come next.
    ///
    /// For example, the block of `put 1` has all reads of 1. If there is a cas from 1 to 2, it also has that cas and
    /// all reads of 2, and so on.
    fn examine_block(&mut self, first: usize) -> Block {
        // A new number invalidates the visited marks of earlier calls, so `visited_in` never has to be cleared.
        self.call_number += 1;

        // Follow the values of the block, from one cas to the next. The block is complete if the chain ends in a value
        // that no operation replaces. It is incomplete if a value has another writer, comes up twice, or may be
        // replaced by an optional cas.
        let mut writer = first;
        let mut latest_start = self.ops[first].start;
        let block = loop {
            let Some(value) = self.ops[writer].writes else {
                break Block::Complete;
            };
            let remaining = self.remaining_without(first, value);
            if remaining.observers == 0 && remaining.optional_swaps == 0 {
                break Block::Complete;
            }
            if remaining.writers > 1 || self.visited_in[value.index()] == self.call_number {
                break Block::Incomplete;
            }
            // Two operations cannot both replace a value that is written only once.
            if remaining.swaps > 1 {
                return Block::Impossible;
            }
            self.visited_in[value.index()] = self.call_number;

            // Track the latest start in the block. The observers are sorted by start, so in reverse order the first one
            // starts last.
            let observers = self.observers[value.index()].iter().rev().copied();
            let mut required = observers.filter(|&index| {
                !self.is_taken[index] && index != first && self.ops[index].is_required
            });
            if let Some(index) = required.clone().next() {
                latest_start = latest_start.max(self.ops[index].start);
            }

            if remaining.optional_swaps > 0 {
                break Block::Incomplete;
            }
            // If one of the observers replaces the value, the block continues with the value that this cas writes.
            match required.find(|&index| !self.ops[index].is_read()) {
                Some(swap) => writer = swap,
                None => break Block::Complete,
            }
        };

        // The block cannot come next if an operation outside it ends before one inside it starts.
        let is_visited = |value: Value| self.visited_in[value.index()] == self.call_number;
        let belongs =
            |index: usize| index == first || self.ops[index].observes.is_some_and(is_visited);
        let first_outside = self.by_end.iter().find(|&index| !belongs(index));
        if first_outside.is_some_and(|index| self.ops[index].end < latest_start) {
            return Block::Impossible;
        }
        block
    }
}

/// An operation to try. The smallest choice is tried first: required operations before optional ones, and among them
/// the most urgent.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Choice {
    is_optional: bool,
    /// Earliest end time of the operation and of those that wait for its value.
    deadline: u64,
    index: usize,
}

/// Adds a choice. Of two operations with the same effect, only the one that ends first is kept.
fn add(choices: &mut Vec<Choice>, ops: &[Op], choice: Choice) {
    let op = &ops[choice.index];
    let same = choices
        .iter_mut()
        .find(|known| ops[known.index].effect() == op.effect());
    match same {
        Some(known) if ops[known.index].end <= op.end => {}
        Some(known) => *known = choice,
        None => choices.push(choice),
    }
}
