//! Threads and the clock. WebAssembly in a browser has neither: there, a search runs on the caller's thread, and never
//! times out.

#[cfg(not(target_family = "wasm"))]
pub(crate) use std::time::Instant;

/// True if threads can be started.
pub(crate) const HAS_THREADS: bool = cfg!(not(target_family = "wasm"));

/// A time on a clock that stands still.
#[cfg(target_family = "wasm")]
#[derive(Clone, Copy)]
pub(crate) struct Instant;

#[cfg(target_family = "wasm")]
impl Instant {
    /// Returns the only instant.
    pub fn now() -> Instant {
        Instant
    }

    /// Returns zero.
    pub fn elapsed(self) -> std::time::Duration {
        std::time::Duration::ZERO
    }
}
