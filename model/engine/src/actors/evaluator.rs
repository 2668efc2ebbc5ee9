//! Evaluates properties on new states, and caches the results by what a property reads.

use crate::compile::machine::Machine;
use crate::panics;
use crate::search::candidate::StepId;
use crate::search::facts::PropertySet;
use raftlab_common::random::mix;

/// Number of slots in each of a thread's caches.
const SLOTS: usize = 1 << 17;

/// Evaluator of properties for one thread, with its cached results.
pub(crate) struct Evaluator<'m> {
    machine: Machine<'m>,
    /// Ids of two actor states, and their findings. All ids in the caches are inverted, so that an empty slot is zero,
    /// and costs no memory until it is used.
    pairs: Vec<[u32; 3]>,
    /// Keys of the cache `tuples`. Each key consists of the ids of all actors' states.
    keys: Vec<u32>,
    /// Findings of the properties that read all actors together.
    tuples: Vec<u32>,
    /// Keys and findings of the properties that read transitions. A key consists of the ids of the actors' states after
    /// the step, and the id of the reaction.
    transitions: Vec<u32>,
    /// Ids of the actors' states in the state that is being evaluated.
    locals: Vec<u32>,
    /// Message of the first panic in a property or in the model's boundary, until the worker takes it.
    pub panic: Option<String>,
}

impl<'m> Evaluator<'m> {
    pub fn new(machine: Machine<'m>) -> Evaluator<'m> {
        let actors = machine.actors;
        Evaluator {
            machine,
            pairs: vec![[0; 3]; SLOTS],
            keys: vec![0; SLOTS * actors],
            tuples: vec![0; SLOTS],
            transitions: vec![0; SLOTS * (actors + 2)],
            locals: vec![0; actors],
            panic: None,
        }
    }

    /// Evaluates the properties that read pairs of actors or all actors. Returns the violated or reached ones as bits.
    ///
    /// If the state differs in only one actor from a state that was already evaluated, pass that actor as `changed`:
    /// only the pairs that contain it are then evaluated. With `None`, all pairs are evaluated.
    pub fn of_actors(&mut self, cells: &[u32], changed: Option<usize>) -> u32 {
        let machine = self.machine;
        let properties = &machine.tables.properties;
        if !properties.reads_pairs && !properties.reads_all {
            return 0;
        }

        for (local, &cell) in self.locals.iter_mut().zip(cells) {
            *local = machine.cells.get(cell).local;
        }

        let mut findings = 0;
        if properties.reads_pairs {
            for a in 0..cells.len() {
                for b in a + 1..cells.len() {
                    if changed.is_none_or(|changed| changed == a || changed == b) {
                        findings |= self.pair(a, b);
                    }
                }
            }
        }
        if properties.reads_all {
            findings |= self.tuple();
        }
        findings
    }

    /// Evaluates the properties that read transitions, on the step `via` between two states. Returns the violated or
    /// reached ones as bits.
    #[inline(never)]
    pub fn of_transition(&mut self, from: &[u32], via: StepId, to: &[u32]) -> u32 {
        let machine = self.machine;
        let actors = machine.actors;
        if via.actor() >= actors {
            return 0;
        }
        let cell = from[via.actor()];
        let reaction_id = machine.row(cell).steps[via.step()].reaction();
        let reaction = machine.reaction(reaction_id);
        if !reaction.changes_actor && reaction.cause.is_none() {
            return 0;
        }

        for (local, &cell) in self.locals.iter_mut().zip(to) {
            *local = machine.cells.get(cell).local;
        }
        let key = || self.locals.iter().chain([&reaction_id]).map(|id| !id);
        let slot = slot(key().fold(0, |hash, id| mix(hash ^ u64::from(id))));

        let width = actors + 2;
        let (known_key, findings) =
            self.transitions[slot * width..(slot + 1) * width].split_at_mut(width - 1);
        if !known_key.iter().copied().eq(key()) {
            let before = machine.cells.get(cell).local;
            let evaluate = || {
                let code = machine.code;
                code.findings_of_transition(&self.locals, before, reaction.event)
            };
            findings[0] = catch(&mut self.panic, "a property", evaluate);
            for (word, id) in known_key.iter_mut().zip(key()) {
                *word = id;
            }
        }
        findings[0]
    }

    /// Returns the findings of a state in all properties that read actors.
    pub fn of_parts(&mut self, state: &[u32]) -> u32 {
        let machine = self.machine;
        let cells = &state[..machine.actors];

        let mut findings = self.of_actors(cells, None);
        for &cell in cells {
            findings |= machine.locals.get(machine.cells.get(cell).local).findings;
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

    /// Returns the findings of the actors with the indexes `a` and `b`, from the cache if possible.
    fn pair(&mut self, a: usize, b: usize) -> u32 {
        let first = self.locals[a];
        let second = self.locals[b];
        let slot = slot(u64::from(first) << 32 | u64::from(second));

        if self.pairs[slot][..2] != [!first, !second] {
            let evaluate = || self.machine.code.findings_of_pair(first, second);
            let findings = catch(&mut self.panic, "a property", evaluate);
            self.pairs[slot] = [!first, !second, findings];
        }
        self.pairs[slot][2]
    }

    /// Returns the findings of all actors together, from the cache if possible.
    fn tuple(&mut self) -> u32 {
        let actors = self.locals.len();
        let hash = self
            .locals
            .iter()
            .fold(0, |hash, &local| mix(hash ^ u64::from(local)));
        let slot = slot(hash);

        let key = &mut self.keys[slot * actors..(slot + 1) * actors];
        let inverted = || self.locals.iter().map(|local| !local);
        if !key.iter().copied().eq(inverted()) {
            let evaluate = || self.machine.code.findings_of_all(&self.locals);
            self.tuples[slot] = catch(&mut self.panic, "a property", evaluate);
            for (word, local) in key.iter_mut().zip(inverted()) {
                *word = local;
            }
        }
        self.tuples[slot]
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

fn slot(key: u64) -> usize {
    (mix(key) >> 40) as usize % SLOTS
}
