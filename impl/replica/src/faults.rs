//! Fault injection, which real and simulated servers share.
//!
//! | module | contents |
//! |---|---|
//! | [`chaos`] | faulty links of a running server, and the counters of all faults |
//! | [`clock`] | a clock that faults can distort |
//! | [`hold`] | a server that takes only the steps that it is told to take |
//! | [`queue`] | events that are due later, such as delayed datagrams |

pub mod chaos;
pub mod clock;
pub mod hold;
pub mod queue;
