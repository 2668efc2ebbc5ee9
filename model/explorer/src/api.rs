//! The public interface: how a model is described, how an exploration is configured, and what it returns.
//!
//! | modules | purpose |
//! |---|---|
//! | `explorer`, `settings`, `report`, `error` | configuration, result, errors |
//! | `system`, `symmetric`, `symmetry`, `reductions` | what a user can declare about a model |
//! | `actors` | starts the exploration of a `System` |
//! | `notes`, `network` | what a verdict assumes, and where it differs from stateright's |
//! | `trace`, `check`, `growth` | what was found, for the browser and for continuous integration |

pub(crate) mod actors;
pub(crate) mod check;
pub(crate) mod error;
pub(crate) mod explorer;
pub(crate) mod growth;
mod network;
pub(crate) mod notes;
pub(crate) mod reductions;
pub(crate) mod report;
pub(crate) mod settings;
pub(crate) mod symmetric;
pub(crate) mod symmetry;
pub(crate) mod system;
mod trace;
