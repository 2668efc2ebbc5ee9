//! Permutations of interchangeable actors.

use std::collections::BTreeSet;

use stateright::actor::Id;

/// A renaming of actors: position `i` holds the new index of actor `i`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permutation(Vec<usize>);

impl Permutation {
    /// Returns the permutation that renames no actor.
    pub fn identity(actors: usize) -> Permutation {
        Permutation((0..actors).collect())
    }

    /// Returns all permutations of the actors in `free`, the identity first. All other actors keep their names.
    /// `actors` is the total number of actors.
    pub fn all_of(free: std::ops::Range<usize>, actors: usize) -> Vec<Permutation> {
        let mut found = Vec::new();
        extend(&mut (0..actors).collect(), free.start, free.end, &mut found);
        found.sort();
        found.into_iter().map(Permutation).collect()
    }

    /// Creates the permutation that maps actor `i` to `places[i]`. Returns `None` if two actors would get the same
    /// index, or an index does not exist.
    ///
    /// ```
    /// use raftlab_engine::Permutation;
    /// assert!(Permutation::new(vec![1, 2, 0]).is_some());
    /// assert!(Permutation::new(vec![1, 1, 0]).is_none());
    /// ```
    pub fn new(places: Vec<usize>) -> Option<Permutation> {
        let mut is_taken = vec![false; places.len()];
        for &place in &places {
            if place >= places.len() || is_taken[place] {
                return None;
            }
            is_taken[place] = true;
        }
        Some(Permutation(places))
    }

    /// Checks that `group` is a group of permutations of this many actors, and starts with the identity. Returns what
    /// is wrong otherwise.
    pub(crate) fn check_group(group: &[Permutation], actors: usize) -> Result<(), String> {
        if group.first() != Some(&Permutation::identity(actors)) {
            return Err(format!(
                "the first permutation is not the identity of {actors} actors"
            ));
        }
        if let Some(other) = group.iter().find(|other| other.0.len() != actors) {
            return Err(format!("{:?} does not permute {actors} actors", other.0));
        }

        let all: BTreeSet<_> = group.iter().collect();
        if all.len() < group.len() {
            return Err("a permutation appears twice".into());
        }

        // It remains to check that the set is closed under composition. A finite set then contains every inverse too.
        for first in group {
            for second in group {
                let both = first.then(second);
                if !all.contains(&both) {
                    return Err(format!(
                        "{:?} followed by {:?} is {:?}, which is missing from the group",
                        first.0, second.0, both.0
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns the permutation that applies this one, then `next`.
    #[must_use]
    pub fn then(&self, next: &Permutation) -> Permutation {
        Permutation(self.0.iter().map(|&place| next.0[place]).collect())
    }

    /// Returns the inverse permutation.
    pub(crate) fn inverse(&self) -> Permutation {
        let mut places = vec![0; self.0.len()];
        for (old, &new) in self.0.iter().enumerate() {
            places[new] = old;
        }
        Permutation(places)
    }

    /// Returns the new id of `actor`. An id that belongs to no actor is unchanged.
    pub fn of(&self, actor: Id) -> Id {
        self.0
            .get(usize::from(actor))
            .map_or(actor, |&new| Id::from(new))
    }

    /// Returns the new index of every actor.
    pub fn places(&self) -> &[usize] {
        &self.0
    }

    /// Returns the new index of the actor at index `place`.
    #[inline]
    pub fn place(&self, place: usize) -> usize {
        self.0[place]
    }
}

/// Adds to `found` every way to rearrange `order[start..end]`.
fn extend(order: &mut Vec<usize>, start: usize, end: usize, found: &mut Vec<Vec<usize>>) {
    if start == end {
        found.push(order.clone());
        return;
    }
    for other in start..end {
        order.swap(start, other);
        extend(order, start + 1, end, found);
        order.swap(start, other);
    }
}
