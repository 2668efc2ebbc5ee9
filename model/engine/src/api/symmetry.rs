//! Permutations of interchangeable actors.

use std::collections::BTreeMap;
use std::ops::Deref;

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

/// A group of permutations, the identity first. Each is known by its index.
pub(crate) struct Group {
    permutations: Vec<Permutation>,
    /// Index of "first `a`, then `b`" at `[a][b]`.
    pub products: Vec<Vec<usize>>,
    pub inverses: Vec<usize>,
}

impl Group {
    /// Creates the group of these `permutations` of this many actors. Returns what is wrong if they are no group, or do
    /// not start with the identity.
    pub fn new(permutations: Vec<Permutation>, actors: usize) -> Result<Group, String> {
        if permutations.first() != Some(&Permutation::identity(actors)) {
            return Err(format!(
                "the first permutation is not the identity of {actors} actors"
            ));
        }
        if let Some(other) = permutations.iter().find(|other| other.0.len() != actors) {
            return Err(format!("{:?} does not permute {actors} actors", other.0));
        }

        let indexes: BTreeMap<_, _> = permutations.iter().zip(0..).collect();
        if indexes.len() < permutations.len() {
            return Err("a permutation appears twice".into());
        }

        // It remains to check that the set is closed under composition. A finite set then contains every inverse too.
        let product = |first: &Permutation, second: &Permutation| {
            let both = first.then(second);
            indexes.get(&both).copied().ok_or_else(|| {
                format!(
                    "{:?} followed by {:?} is {:?}, which is missing from the group",
                    first.0, second.0, both.0
                )
            })
        };
        let mut products = Vec::new();
        for first in &permutations {
            let row = permutations.iter().map(|second| product(first, second));
            products.push(row.collect::<Result<_, _>>()?);
        }

        let inverses = permutations.iter().map(|by| indexes[&by.inverse()]);
        Ok(Group {
            inverses: inverses.collect(),
            products,
            permutations,
        })
    }
}

impl Deref for Group {
    type Target = [Permutation];

    #[inline]
    fn deref(&self) -> &[Permutation] {
        &self.permutations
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
