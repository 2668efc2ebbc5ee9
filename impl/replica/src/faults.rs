//! Fault injection, which real and simulated servers share.
//!
//! | module | contents |
//! |---|---|
//! | [`chaos`] | the faults that can be injected into a running server |
//! | [`clock`] | a clock that faults can distort |
//! | [`queue`] | events that are due later, such as delayed datagrams |

pub mod chaos;
pub mod clock;
pub mod queue;
