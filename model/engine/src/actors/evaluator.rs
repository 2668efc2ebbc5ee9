//! Evaluates properties on new states, and caches the results by what a property reads.

use raftlab_common::panics;
use smallvec::SmallVec;

use crate::compile::machine::Machine;
use crate::search::candidate::StepId;
use crate::search::facts::PropertySet;

/// Initial and maximum number of slots in each of a thread's caches.
const SLOTS_MIN: usize = 1 << 10;
const SLOTS_MAX: usize = 1 << 19;

/// Evaluator of properties for one thread, with its cached results.
pub(crate) struct Evaluator<'m> {
    machine: Machine<'m>,
    /// Findings by the ids of two actor states.
    pairs: Results,
    /// Findings by the ids of all actors' states.
    tuples: Results,
    /// Findings by the ids of all actors' states after a step, of the moved actor's state before it, and of the reaction.
    transitions: Results,
    /// Message of the first panic in a property or in the model's boundary, until the worker takes it.
    pub panic: Option<String>,
}

/// A cache from lists of ids to findings. Each slot holds one entry, and a new entry replaces the old one.
struct Results {
    /// Number of ids in a key.
    width: usize,
    /// The slots, each with its key and then its findings. All words of an empty slot are `u32::MAX`.
    words: Vec<u32>,
    /// Number of slots, which is a power of two.
    slots: usize,
    /// Number of entries that were ever added.
    added: usize,
}

impl<'m> Evaluator<'m> {
    pub fn new(machine: Machine<'m>) -> Evaluator<'m> {
        Evaluator {
            machine,
            pairs: Results::new(2, SLOTS_MIN),
            tuples: Results::new(machine.actors, SLOTS_MIN),
            transitions: Results::new(machine.actors + 2, SLOTS_MIN),
            panic: None,
        }
    }

    /// Evaluates the properties that read pairs of actors or all actors. Returns the violated or reached ones as bits.
    /// The result may lack those that were `reported` already.
    ///
    /// If the state differs in only one actor from a state that was already evaluated, pass that actor as `changed`:
    /// only the pairs that contain it are then evaluated. With `None`, all pairs are evaluated.
    pub fn of_actors(
        &mut self,
        cells: &[u32],
        changed: Option<usize>,
        reported: PropertySet,
    ) -> u32 {
        let Machine { tables, code } = self.machine;
        let locals = self.locals(cells);

        let mut findings = 0;
        if tables.properties.reads_pairs {
            for a in 0..cells.len() {
                for b in a + 1..cells.len() {
                    if changed.is_none_or(|changed| changed == a || changed == b) {
                        let evaluate = || code.findings_of_pair(locals[a], locals[b]);
                        findings |= self.pairs.get_or_add(&[locals[a], locals[b]], || {
                            catch(&mut self.panic, "a property", evaluate)
                        });
                    }
                }
            }
        }
        if tables.properties.reads_all {
            let evaluate = || code.findings_of_all(&locals, reported);
            findings |= self
                .tuples
                .get_or_add(&locals, || catch(&mut self.panic, "a property", evaluate));
        }
        findings
    }

    /// Reads the cached results that [`of_actors`](Evaluator::of_actors) needs, to bring them into the processor's cache.
    #[inline]
    pub fn touch(&mut self, cells: &[u32], changed: usize) -> u32 {
        let locals = self.locals(cells);
        let mut touched = self.tuples.slot(&locals)[0];
        for other in (0..locals.len()).filter(|other| *other != changed && changed < locals.len()) {
            let pair = [other.min(changed), other.max(changed)].map(|actor| locals[actor]);
            touched ^= self.pairs.slot(&pair)[0];
        }
        touched
    }

    /// Evaluates the properties that read transitions, on the step `via` between two states. Returns the violated or
    /// reached ones as bits.
    pub fn of_transition(&mut self, from: &[u32], via: StepId, to: &[u32]) -> u32 {
        let machine = self.machine;
        let actors = machine.actors;
        if via.actor() >= actors {
            return 0;
        }
        let reaction_id = machine.row_in(from, via.actor()).steps[via.step()].reaction();
        let reaction = machine.reaction(reaction_id);
        if !reaction.changes_actor && reaction.cause.is_none() {
            return 0;
        }

        let before = machine.cells.get(from[via.actor()]).local;
        let mut key = self.locals(&to[..actors]);
        key.extend([before, reaction_id]);
        let evaluate = || {
            let code = machine.code;
            code.findings_of_transition(&key[..actors], before, reaction.event)
        };
        self.transitions
            .get_or_add(&key, || catch(&mut self.panic, "a property", evaluate))
    }

    /// Returns the findings of a state in all properties that read actors.
    pub fn of_parts(&mut self, state: &[u32]) -> u32 {
        let machine = self.machine;
        let cells = &state[..machine.actors];

        let mut findings = self.of_actors(cells, None, PropertySet::EMPTY);
        for local in self.locals(cells) {
            findings |= machine.locals.get(local).findings;
        }
        findings
    }

    /// Evaluates the properties that read whole states, except the `skipped`. Returns the violated or reached ones.
    pub fn of_state(&mut self, state: &[u32], skipped: PropertySet) -> u32 {
        if self
            .machine
            .properties
            .of_states
            .without(skipped)
            .is_empty()
        {
            return 0;
        }
        catch(&mut self.panic, "a property", || {
            self.machine.code.findings_of_state(state, skipped)
        })
    }

    /// Returns whether the state is within the model's boundary.
    pub fn is_within(&mut self, state: &[u32]) -> bool {
        let within = || u32::from(self.machine.code.is_within_boundary(state));
        catch(&mut self.panic, "the boundary", within) == 1
    }

    /// Returns the ids of the actor states in these cells.
    #[inline]
    fn locals(&self, cells: &[u32]) -> SmallVec<u32, 8> {
        let mut locals = SmallVec::from(cells);
        for place in &mut locals[..] {
            *place = self.machine.local_of(*place);
        }
        locals
    }
}

impl Results {
    fn new(width: usize, slots: usize) -> Results {
        Results {
            width,
            words: vec![u32::MAX; slots * (width + 1)],
            slots,
            added: 0,
        }
    }

    /// Returns the findings for a `key`. Calls `evaluate` unless they are cached.
    #[inline]
    fn get_or_add(&mut self, key: &[u32], evaluate: impl FnOnce() -> u32) -> u32 {
        let slot = self.slot(key);
        // The key of a model without actors is empty, and would match an empty slot.
        if !key.is_empty() && slot.iter().zip(key).all(|(stored, id)| stored == id) {
            return slot[key.len()];
        }

        let findings = evaluate();
        self.add(key, findings);
        findings
    }

    /// Stores an entry. The cache grows with the number of entries, so that a small search needs little memory.
    fn add(&mut self, key: &[u32], findings: u32) {
        if 2 * self.added > self.slots && self.slots < SLOTS_MAX {
            let smaller = std::mem::replace(self, Results::new(self.width, 8 * self.slots));
            let entries = smaller.words.chunks(self.width + 1);
            for entry in entries.filter(|entry| entry[0] != u32::MAX) {
                self.add(&entry[..self.width], entry[self.width]);
            }
        }

        self.added += 1;
        let slot = self.slot(key);
        slot[..key.len()].copy_from_slice(key);
        slot[key.len()] = findings;
    }

    #[inline]
    fn slot(&mut self, key: &[u32]) -> &mut [u32] {
        let hash = key.iter().fold(0, |hash: u64, &id| {
            (hash.rotate_left(32) ^ u64::from(id)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
        });
        let position = (hash >> 40) as usize & (self.slots - 1);
        &mut self.words[position * (self.width + 1)..][..=self.width]
    }
}

/// Returns the result of `evaluate`, or 0 if it panics. A panic's message is stored in `first_panic`, unless that
/// already holds one. `what` names the evaluated code in the message.
fn catch(first_panic: &mut Option<String>, what: &str, evaluate: impl FnOnce() -> u32) -> u32 {
    panics::catch(evaluate).unwrap_or_else(|panic| {
        first_panic.get_or_insert_with(|| format!("{what} panicked: {panic}"));
        0
    })
}
