//! Sets of causes. A [cause](crate::System::cause) names the budget that an action uses.

/// A set of causes, with one bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Causes([u64; 4]);

impl Causes {
    pub fn insert(&mut self, cause: u8) {
        self.0[usize::from(cause / 64)] |= 1 << (cause % 64);
    }

    /// Returns whether an action with this `cause` is possible if the budgets afford these causes. An action without a
    /// cause always is.
    pub fn allow(&self, cause: Option<u8>) -> bool {
        cause.is_none_or(|cause| self.0[usize::from(cause / 64)] >> (cause % 64) & 1 == 1)
    }

    /// Returns the causes that are in both sets.
    pub fn common(&self, other: &Causes) -> Causes {
        Causes(std::array::from_fn(|word| self.0[word] & other.0[word]))
    }
}
