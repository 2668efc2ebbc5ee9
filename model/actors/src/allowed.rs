//! Deviations from today's design that a user has meant, as with `allow` for a lint.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, PoisonError, RwLock};

use raftlab_core::Set;

/// Names of the internal invariants, proof obligations, liveness properties and witnesses that may be broken or missed.
///
/// A search still checks them, but goes on. The copies that one search makes share a record of what it has found broken,
/// allowed or not.
#[derive(Clone, Default)]
pub struct Allowed {
    names: Arc<Set<&'static str>>,
    broken: Arc<RwLock<Set<&'static str>>>,
}

impl Allowed {
    /// Allows these `names`, and starts an empty record.
    pub fn new(names: impl IntoIterator<Item = &'static str>) -> Allowed {
        Allowed {
            names: Arc::new(names.into_iter().collect()),
            broken: Arc::default(),
        }
    }

    /// Returns a copy that allows the same, and starts an empty record.
    #[must_use]
    pub fn with_new_record(&self) -> Allowed {
        Allowed::new(self.names.iter().copied())
    }

    /// Returns a copy that allows nothing, and has the same record.
    #[must_use]
    pub fn nothing(&self) -> Allowed {
        Allowed {
            names: Arc::default(),
            broken: Arc::clone(&self.broken),
        }
    }

    /// Returns the names of all that was found broken or missed.
    pub fn broken(&self) -> Set<&'static str> {
        let broken = self.broken.read().unwrap_or_else(PoisonError::into_inner);
        broken.clone()
    }

    /// Returns whether this name is allowed.
    pub fn has(&self, name: &str) -> bool {
        self.names.contains(&name)
    }

    /// Records that what has this name is broken or missed. Returns whether that is allowed.
    pub fn excuses(&self, name: &'static str) -> bool {
        if !self.was_broken(name) {
            let mut broken = self.broken.write().unwrap_or_else(PoisonError::into_inner);
            broken.insert(name);
        }
        self.has(name)
    }

    /// Returns whether what has this name was found broken or missed.
    pub(crate) fn was_broken(&self, name: &str) -> bool {
        let broken = self.broken.read().unwrap_or_else(PoisonError::into_inner);
        broken.contains(&name)
    }
}

/// Only the names are compared, hashed and printed. The record is left out, because it grows while a search runs.
impl PartialEq for Allowed {
    fn eq(&self, other: &Allowed) -> bool {
        self.names == other.names
    }
}

impl Eq for Allowed {}

impl Hash for Allowed {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.names.hash(state);
    }
}

impl fmt::Debug for Allowed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.names.fmt(f)
    }
}
