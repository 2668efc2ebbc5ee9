//! Status, metrics and journal of a server.
//!
//! | module | contents |
//! |---|---|
//! | [`status`], `role` | state of a server, and why it took its role |
//! | [`traffic`], [`syncs`] | counters for network and disk |
//! | [`metrics`] | all of these as one JSON document, and as a Prometheus page |
//! | [`journal`] | recording of every input of the core, for replay |

pub mod journal;
pub mod metrics;
pub(crate) mod role;
pub mod status;
pub mod syncs;
pub mod traffic;
