//! A hint for a search that does not end: a field that keeps growing.

use std::fmt;

/// A field that grows with the depth of the search, and may lack a bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Growth {
    /// Names of the field and of those around it, such as `actor.log.term`.
    pub field: String,
    /// True if the sizes are numbers of elements, and not absolute values.
    pub is_length: bool,
    /// Largest size after a third of the deepest paths, after two thirds, and at their end.
    pub sizes: [u64; 3],
}

impl fmt::Display for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Growth {
            field,
            is_length,
            sizes: [first, second, third],
        } = self;
        let what = if *is_length { "the length of " } else { "" };
        write!(
            f,
            "{what}`{field}` keeps growing: {first}, {second}, {third}"
        )
    }
}
