//! Creates a [`Backend`], and checks its requirements before a run starts.

use std::path::Path;
use std::sync::Arc;

use raftlab_units::Failure;

use super::backend::Backend;
use super::recording::{Recording, Settings};
use crate::run::narrator::Where;
use crate::scenario::Scenario;

/// A backend without servers, and the recording to which it writes.
pub type Launched = (Arc<Recording>, Box<dyn Backend>);

/// Creates backends of one kind.
pub trait Launcher: Sync {
    /// Returns whether the seed alone determines a run. Other programs on this machine then have no effect on it.
    fn is_deterministic(&self) -> bool;

    /// Returns how many runs this machine can carry out at the same time.
    fn jobs(&self) -> usize;

    /// Returns why these servers cannot run a scenario with these flags. `None` if they can.
    fn why_unsupported(&self, _: &Scenario, _flags: &[String]) -> Option<String> {
        None
    }

    /// Checks that this machine has everything that a run needs.
    ///
    /// # Errors
    ///
    /// If a program or a permission is missing. The message says how to get it.
    fn check_machine(&self, _: Option<&Scenario>, _flags: &[String]) -> Result<(), Failure> {
        Ok(())
    }

    /// Creates the backend of a run whose files go to `dir`, and whose story is printed to `to`.
    ///
    /// # Errors
    ///
    /// If the flags of the servers are invalid, or a file cannot be created.
    fn launch(&self, dir: &Path, settings: Settings, to: Where) -> Result<Launched, Failure>;
}
