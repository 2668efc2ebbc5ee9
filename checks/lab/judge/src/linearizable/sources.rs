//! Finds out which writes an operation can have observed, from the times alone.
//!
//! The *source* of an observed value is the write that it comes from. A write cannot be the source if it started after
//! the observation ended, or if another required write is completely between the two. This leaves few possible
//! sources for each operation, mostly one. Then the times of each of the two limit the times of the other.

use super::register::{ABSENT, NEVER, Op, Value, values};

/// Maximum number of rounds in [`resolve`]. What they do not find out is left to the search.
const ROUNDS_MAX: usize = 16;

/// Times of the writes that are known to have taken effect. They show by when a value is certainly overwritten.
#[derive(Debug)]
pub struct Overwrites {
    /// Start times of the writes that are known to have taken effect (the required writes), in ascending order.
    starts: Vec<u64>,
    /// Earliest end of the required writes from each position in `starts` on.
    ends: Vec<u64>,
}

/// Writes grouped by value, to look up which of them a read can have seen.
#[derive(Debug)]
pub struct Sources {
    overwrites: Overwrites,
    writes: Vec<Writes>,
}

/// The writes of one value, sorted by end time.
#[derive(Clone, Debug, Default)]
struct Writes {
    ops: Vec<usize>,
    ends: Vec<u64>,
    /// Earliest start of the writes from each position in `ops` on.
    starts: Vec<u64>,
}

/// A possible source of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// Initial state: nothing was written before.
    Initial,
    /// Write by the operation at this position.
    Op(usize),
}

impl Overwrites {
    pub fn new(ops: &[Op]) -> Overwrites {
        let is_required_write = |op: &&Op| op.is_required && !op.is_read();
        let mut required: Vec<(u64, u64)> = ops
            .iter()
            .filter(is_required_write)
            .map(|op| (op.start, op.end))
            .collect();
        required.sort_unstable();

        let starts = required.iter().map(|(start, _)| *start).collect();
        let mut ends: Vec<u64> = required.iter().map(|(_, end)| *end).collect();
        suffix_min(&mut ends);
        Overwrites { starts, ends }
    }

    /// Returns the last moment at which an observation can start and still see something that took effect before `end`.
    /// This is the earliest end among the required writes that start after `end`.
    pub(crate) fn visible_until(&self, end: u64) -> u64 {
        let first_later = self.starts.partition_point(|start| *start <= end);
        self.ends.get(first_later).copied().unwrap_or(NEVER)
    }

    /// Returns the last moment at which an observation can start and still see the initial state of the key.
    pub(crate) fn initial_visible_until(&self) -> u64 {
        self.ends.first().copied().unwrap_or(NEVER)
    }

    /// Returns whether `observer` can have seen `write`, if the values match.
    pub(crate) fn can_be_seen(&self, write: &Op, observer: &Op) -> bool {
        write.start <= observer.end && observer.start <= self.visible_until(write.end)
    }
}

impl Sources {
    pub fn new(ops: &[Op]) -> Sources {
        let mut by_value = vec![Writes::default(); values(ops)];
        let mut order: Vec<usize> = (0..ops.len()).collect();
        order.sort_unstable_by_key(|index| (ops[*index].end, *index));
        for index in order {
            if let Some(value) = ops[index].writes {
                let writes = &mut by_value[value.index()];
                writes.ops.push(index);
                writes.ends.push(ops[index].end);
                writes.starts.push(ops[index].start);
            }
        }

        for writes in &mut by_value {
            suffix_min(&mut writes.starts);
        }
        Sources {
            overwrites: Overwrites::new(ops),
            writes: by_value,
        }
    }

    /// Returns the possible sources of `value` for this observer.
    pub fn possible<'a>(
        &'a self,
        ops: &'a [Op],
        observer: Op,
        value: Value,
    ) -> impl Iterator<Item = Source> + 'a {
        let initial = value == ABSENT && observer.start <= self.overwrites.initial_visible_until();
        let writes = &self.writes[value.index()];

        // Writes are sorted by end. Skip those that were overwritten before the observer started.
        let first = writes
            .ends
            .partition_point(|end| self.overwrites.visible_until(*end) < observer.start);
        let rest = (first..writes.ops.len())
            .take_while(move |index| writes.starts[*index] <= observer.end);
        let in_time = rest
            .map(|index| writes.ops[index])
            .filter(move |index| ops[*index].start <= observer.end);
        initial
            .then_some(Source::Initial)
            .into_iter()
            .chain(in_time.map(Source::Op))
    }
}

/// Narrows down the operations with what the times alone show: which optional operations took effect, which ones no
/// operation can have seen, and between which moments an operation and its only source lie.
///
/// # Errors
///
/// Returns the `id` of an operation that has no possible source. Then there is no valid order.
pub fn resolve(ops: &mut Vec<Op>) -> Result<(), usize> {
    for _ in 0..ROUNDS_MAX {
        let mut is_changed = drop_unseen(ops);
        let sources = Sources::new(ops);

        for index in 0..ops.len() {
            let observer = ops[index];
            let Some(value) = observer.observes else {
                continue;
            };
            if !observer.is_required {
                continue;
            }

            // Without a possible source, there is no valid order. With exactly one, the times can be narrowed.
            let first_two = {
                let mut possible = sources.possible(ops, observer, value);
                (possible.next(), possible.next())
            };
            match first_two {
                (None, _) => return Err(observer.id),
                (Some(Source::Op(only)), None) => is_changed |= narrow(ops, only, index),
                _ => {}
            }
        }

        if !is_changed {
            break;
        }
    }

    split_values(ops);
    ops.sort_by_key(|op| (op.start, op.end, op.id));
    Ok(())
}

/// Renumbers values, so that unrelated writes of the same value count as writes of different values.
///
/// Two writes of the same value are related only if one observer can have seen either of them, directly or through
/// others. For example, every delete writes "no value", but mostly a reader can have seen only one of these deletes.
/// After the split, most values are written only once.
fn split_values(ops: &mut Vec<Op>) {
    let sources = Sources::new(ops);

    // The sources of an observer are the writes that it can have seen. Join them into one group, for which the first
    // source stands. The position after all operations stands for the initial state.
    let initial = ops.len();
    let mut groups = UnionFind::new(initial + 1);
    let mut first_source: Vec<Option<usize>> = vec![None; ops.len()];
    for (index, op) in ops.iter().enumerate() {
        let Some(value) = op.observes else { continue };
        for source in sources.possible(ops, *op, value) {
            let source = match source {
                Source::Op(source) => source,
                Source::Initial => initial,
            };
            let first = *first_source[index].get_or_insert(source);
            groups.union(first, source);
        }
    }

    // Each group gets a new value when `number_of` first sees one of its members. The group of the initial state keeps
    // `ABSENT`.
    let mut numbers = vec![None; initial + 1];
    numbers[groups.find(initial)] = Some(ABSENT);
    let mut next = ABSENT.0;
    let mut number_of = |index: usize| {
        *numbers[groups.find(index)].get_or_insert_with(|| {
            next += 1;
            Value(next)
        })
    };

    // An operation now writes the value of its own group, and observes the value of its sources' group.
    let mut renumbered = Vec::with_capacity(ops.len());
    for (index, op) in ops.iter().enumerate() {
        let writes = op.writes.map(|_| number_of(index));
        let observes = first_source[index].map(&mut number_of);

        // Drop a cas with an unknown outcome that cannot have seen its expected value: it did not take effect.
        if op.observes.is_some() && observes.is_none() {
            debug_assert!(
                !op.is_required,
                "a required operation has a possible source"
            );
            continue;
        }
        renumbered.push(Op {
            observes,
            writes,
            ..*op
        });
    }
    *ops = renumbered;
}

/// Groups of numbers that can be joined: union-find.
struct UnionFind(Vec<usize>);

impl UnionFind {
    fn new(count: usize) -> UnionFind {
        UnionFind((0..count).collect())
    }

    fn find(&mut self, mut index: usize) -> usize {
        while self.0[index] != index {
            self.0[index] = self.0[self.0[index]];
            index = self.0[index];
        }
        index
    }

    fn union(&mut self, a: usize, b: usize) {
        let a = self.find(a);
        let b = self.find(b);
        self.0[a.max(b)] = a.min(b);
    }
}

/// Narrows the time intervals of two operations, given that `observer` can only have read from the write `source`. That
/// write must then have taken effect, and before `observer`. Returns whether either operation changed.
fn narrow(ops: &mut [Op], source: usize, observer: usize) -> bool {
    let old_source = ops[source];
    let old_observer = ops[observer];

    ops[source].is_required = true;
    ops[source].end = old_source.end.min(old_observer.end);
    ops[observer].start = old_observer.start.max(old_source.start);
    ops[source] != old_source || ops[observer] != old_observer
}

/// Removes operations with an unknown outcome that no other operation can have seen. If there is a valid order with
/// them, there is one without them. Returns whether any were removed.
fn drop_unseen(ops: &mut Vec<Op>) -> bool {
    let mut last_seen = vec![None; values(ops)];
    for op in ops.iter() {
        if let Some(value) = op.observes {
            let last = &mut last_seen[value.index()];
            *last = (*last).max(Some(op.end));
        }
    }

    let before = ops.len();
    ops.retain(|op| {
        let seen = op.writes.and_then(|value| last_seen[value.index()]);
        op.is_required || seen.is_some_and(|last| last >= op.start)
    });
    ops.len() != before
}

/// Replaces each number by the minimum of itself and all that follow it.
fn suffix_min(numbers: &mut [u64]) {
    let mut lowest = NEVER;
    for number in numbers.iter_mut().rev() {
        lowest = lowest.min(*number);
        *number = lowest;
    }
}
