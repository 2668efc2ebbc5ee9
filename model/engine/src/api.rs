//! The vocabulary of the public interface: how a model is described, how an exploration is configured, and what it
//! returns.
//!
//! Nothing here searches. [`Exploration::run`](crate::Exploration::run) calls the trait `Explorable`, which the layer
//! `actors` implements.
//!
//! | modules | purpose |
//! |---|---|
//! | `exploration`, `settings`, `audit` | configuration |
//! | `system`, `symmetry`, `reductions` | what a model declares about itself |
//! | `report`, `growth`, `error` | results and errors |

pub(crate) mod audit;
pub(crate) mod error;
pub(crate) mod exploration;
pub(crate) mod growth;
pub(crate) mod reductions;
pub(crate) mod report;
pub(crate) mod settings;
pub(crate) mod symmetry;
pub(crate) mod system;
