//! The vocabulary of the public interface: how a model is described, how an exploration is configured, and what it
//! returns.
//!
//! Nothing here searches. [`Exploration::run`](crate::Exploration::run) calls the trait `Explorable`, which the layers `actors`
//! and `plain` implement.
//!
//! | modules | purpose |
//! |---|---|
//! | `exploration`, `settings`, `report`, `error` | configuration, result, errors |
//! | `system`, `symmetric`, `symmetry`, `reductions`, `fairness`, `guide` | what a user can declare about a model |
//! | `notes` | what a verdict assumes, and where it differs from stateright's |
//! | `trace`, `check`, `growth` | what was found, for the browser and for continuous integration |

pub(crate) mod check;
pub(crate) mod error;
pub(crate) mod exploration;
pub(crate) mod fairness;
pub(crate) mod growth;
pub(crate) mod guide;
pub(crate) mod notes;
pub(crate) mod reductions;
pub(crate) mod report;
pub(crate) mod settings;
pub(crate) mod symmetric;
pub(crate) mod symmetry;
pub(crate) mod system;
mod trace;
