//! Counters of a search. The threads of a search share the model, so all counters are atomic.

use std::array;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use raftlab_core::{Body, Set};

use crate::occasion::Occasion;

/// Counters of one search.
#[derive(Debug)]
pub struct Counters {
    enabled: [AtomicU64; Occasion::COUNT],
    taken: [AtomicU64; Occasion::COUNT],
    idle: [AtomicU64; Occasion::COUNT],
    violated: Vec<AtomicU32>,
    seen: Vec<AtomicU32>,
    /// Highest value of each budget in any state so far.
    spent: Vec<AtomicU32>,
    depth: AtomicU32,
    expanded: AtomicU64,
    stopped: AtomicBool,
}

/// The kinds of message that have arrived, with one bit for each of [`Body::NAMES`].
#[derive(Debug, Default)]
pub(crate) struct Deliveries(AtomicU64);

/// Names of some kinds of message, from [`Body::NAMES`].
pub type MessageKinds = Set<&'static str>;

/// Placeholder for the search depth of a violation or witness that has not been found.
const NEVER: u32 = u32::MAX;

impl Deliveries {
    pub fn note(&self, body: &Body) {
        let position = Body::NAMES.iter().position(|name| *name == body.name());
        let bit = position.map_or(0, |position| 1 << position);
        // Threads that only read do not slow each other down.
        if self.0.load(Ordering::Relaxed) & bit == 0 {
            self.0.fetch_or(bit, Ordering::Relaxed);
        }
    }

    pub fn kinds(&self) -> impl Iterator<Item = &'static str> {
        let bits = self.0.load(Ordering::Relaxed);
        let names = Body::NAMES.iter().enumerate();
        names.filter_map(move |(position, name)| (bits >> position & 1 == 1).then_some(*name))
    }
}

impl Counters {
    pub(crate) fn new(properties: usize, witnesses: usize, budgets: usize) -> Counters {
        Counters {
            enabled: array::from_fn(|_| AtomicU64::new(0)),
            taken: array::from_fn(|_| AtomicU64::new(0)),
            idle: array::from_fn(|_| AtomicU64::new(0)),
            violated: (0..properties).map(|_| AtomicU32::new(NEVER)).collect(),
            seen: (0..witnesses).map(|_| AtomicU32::new(NEVER)).collect(),
            spent: (0..budgets).map(|_| AtomicU32::new(0)).collect(),
            depth: AtomicU32::new(0),
            expanded: AtomicU64::new(0),
            stopped: AtomicBool::new(false),
        }
    }

    pub(crate) fn note_expanded(&self) {
        self.expanded.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn note_enabled(&self, occasion: usize) {
        self.enabled[occasion].fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn note_taken(&self, occasion: usize, depth: u32) {
        self.taken[occasion].fetch_add(1, Ordering::Relaxed);
        self.depth.fetch_max(depth, Ordering::Relaxed);
    }

    pub(crate) fn note_idle(&self, occasion: usize) {
        self.idle[occasion].fetch_add(1, Ordering::Relaxed);
    }

    /// Records the counters of the bounds in a state that the search has reached.
    pub fn note_spent(&self, spent: &[u32]) {
        for (highest, used) in self.spent.iter().zip(spent) {
            if *used > highest.load(Ordering::Relaxed) {
                highest.fetch_max(*used, Ordering::Relaxed);
            }
        }
    }

    pub(crate) fn most_spent(&self) -> Vec<u32> {
        self.spent
            .iter()
            .map(|highest| highest.load(Ordering::Relaxed))
            .collect()
    }

    pub(crate) fn note_seen(&self, witness: usize, depth: u32) {
        self.seen[witness].fetch_min(depth, Ordering::Relaxed);
    }

    pub(crate) fn is_seen(&self, witness: usize) -> bool {
        self.seen[witness].load(Ordering::Relaxed) != NEVER
    }

    /// Records a violation. Returns whether it is the first one of this property.
    pub(crate) fn note_violation(&self, property: usize, depth: u32) -> bool {
        self.violated[property].fetch_min(depth, Ordering::Relaxed) == NEVER
    }

    /// Makes the search end as soon as it asks for more actions.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Lets the model list actions again, so that the path to a violation can be replayed.
    pub fn resume(&self) {
        self.stopped.store(false, Ordering::Relaxed);
    }

    /// Returns whether the search is stopped.
    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }

    /// Returns how often the actions of the [occasion](Occasion::position) with this position were possible, how often one
    /// was taken, and how many of those steps have left their server unchanged and silent.
    pub fn coverage(&self, occasion: usize) -> [u64; 3] {
        let counters = [&self.enabled, &self.taken, &self.idle];
        counters.map(|counts| counts[occasion].load(Ordering::Relaxed))
    }

    /// Returns the lowest depth at which a witness was seen, in steps from the initial state. `None` if it was never
    /// seen. `witness` is its position in [`Setup::watched`](crate::Setup::watched).
    pub(crate) fn seen_at(&self, witness: usize) -> Option<u32> {
        Some(self.seen[witness].load(Ordering::Relaxed)).filter(|depth| *depth != NEVER)
    }

    /// Returns the lowest depth at which a property was violated, in steps from the initial state. `None` if it never
    /// was. `property` is its position in [`Setup::judged`](crate::Setup::judged).
    pub fn violated_at(&self, property: usize) -> Option<u32> {
        Some(self.violated[property].load(Ordering::Relaxed)).filter(|depth| *depth != NEVER)
    }

    /// Returns the number of expanded states: those whose possible actions were listed.
    pub fn expanded(&self) -> u64 {
        self.expanded.load(Ordering::Relaxed)
    }

    /// Returns the depth of the deepest state so far, in steps from the initial state.
    pub fn depth(&self) -> u32 {
        self.depth.load(Ordering::Relaxed)
    }
}
