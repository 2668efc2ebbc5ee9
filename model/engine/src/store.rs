//! Data structures that all threads of a search share. They know nothing about models.

pub(crate) mod chunks;
pub(crate) mod hash;
pub(crate) mod interner;
pub(crate) mod lanes;
pub(crate) mod records;
mod sync;
pub(crate) mod visited;
