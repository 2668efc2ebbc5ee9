//! Synchronization primitives of the shared tables. Tests with loom replace this module, to try every interleaving.

pub(crate) use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering};
pub(crate) use std::sync::{Mutex, OnceLock};
