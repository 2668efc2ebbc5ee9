//! Fairness classes as numbers. [`Exploration::fairness`](crate::Exploration::fairness) explains what a class is.

use std::hash::{BuildHasher, Hash};

use dashmap::{DashMap, Entry};
use foldhash::quality::FixedState;

/// Class of the steps that need never happen.
pub(crate) const UNFAIR: u32 = 0;

/// Flag in the class of a step that delivers a message again, although it was not sent again.
pub(crate) const DUPLICATE: u32 = 1 << 31;

/// Function that returns the number of an action's fairness class.
pub(crate) type Fairness<'a, A> = dyn Fn(&A) -> u32 + Sync + 'a;

/// Fairness classes by their numbers.
///
/// Different classes must not share a number. An execution in which two classes take turns to be enabled, and neither is
/// taken, is fair. If they counted as one, it would be ruled out.
pub(crate) struct Classes<C>(DashMap<u32, C, FixedState>);

impl<C: Hash + PartialEq> Classes<C> {
    pub fn new() -> Classes<C> {
        Classes(DashMap::default())
    }

    /// Returns the number of a class. It is derived from the class's hash, so that it stays the same after a
    /// checkpoint. If another class already has that number, the next free one is used.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "any 32 bits of a hash are a hash"
    )]
    pub fn number(&self, class: C) -> u32 {
        let mut number = self.0.hasher().hash_one(&class) as u32;
        loop {
            // Go to the next number in `1..DUPLICATE`: 0 means `UNFAIR`, and the highest bit is a flag.
            number = number % (DUPLICATE - 1) + 1;
            // Most classes are known, so try a read first: unlike `entry`, it does not block other threads.
            if self.0.get(&number).is_some_and(|known| *known == class) {
                return number;
            }
            match self.0.entry(number) {
                Entry::Occupied(known) if *known.get() != class => continue,
                entry => entry.or_insert(class),
            };
            return number;
        }
    }
}
