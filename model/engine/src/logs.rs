//! The properties of Raft that need only log entries, so that they can judge any implementation.

use std::collections::BTreeMap;

/// An entry, and its place in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Placed<V> {
    /// Index of the entry.
    pub index: u64,
    /// Term of the previous entry. `None` if that is not in the log.
    pub previous_term: Option<u64>,
    /// Term of the entry.
    pub term: u64,
    /// Content of the entry, or anything that tells contents apart, such as a hash.
    pub value: V,
}

impl<V: PartialEq> Placed<V> {
    /// Returns whether both have the same index, term and content, and no different predecessors.
    fn is_same(&self, other: &Placed<V>) -> bool {
        let predecessors_agree = match (self.previous_term, other.previous_term) {
            (Some(term), Some(other_term)) => term == other_term,
            _ => true,
        };
        self.index == other.index
            && self.term == other.term
            && self.value == other.value
            && predecessors_agree
    }
}

/// Checks Log Matching on the entries that servers ever had, each with its server. This is the induction step of §5.3:
/// index and term determine an entry, and the term of the previous one.
///
/// # Errors
///
/// Returns two servers that disagree about an entry, and the entry of the second. Both can be the same server.
pub fn log_matching<S: Copy, V: Copy + PartialEq>(
    held: impl IntoIterator<Item = (S, Placed<V>)>,
) -> Result<(), ([S; 2], Placed<V>)> {
    let mut known = BTreeMap::new();
    for (server, entry) in held {
        let (first, other) = known
            .entry((entry.index, entry.term))
            .or_insert((server, entry));
        if !other.is_same(&entry) {
            return Err(([*first, server], entry));
        }
        // The first copy of the entry may not know the previous term. Keep it, to compare it with later copies.
        other.previous_term = other.previous_term.or(entry.previous_term);
    }
    Ok(())
}

/// Checks State Machine Safety (§5.4.3) on the entries that servers ever considered committed, each with its server and
/// its index.
///
/// # Errors
///
/// Returns two servers that committed different entries, and the index of these. Both can be the same server.
pub fn state_machine_safety<S: Copy, E: Copy + PartialEq>(
    committed: impl IntoIterator<Item = (S, u64, E)>,
) -> Result<(), ([S; 2], u64)> {
    let mut known = BTreeMap::new();
    for (server, index, entry) in committed {
        let (first_server, first_entry) = *known.entry(index).or_insert((server, entry));
        if first_entry != entry {
            return Err(([first_server, server], index));
        }
    }
    Ok(())
}
