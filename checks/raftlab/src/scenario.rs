//! The scenario language of `raftlab-scenario`, with its files.

pub mod of_trace;

pub use raftlab_scenario::*;

/// The built-in scenarios, and those in files.
pub mod library {
    use std::path::Path;

    use raftlab_common::suggest::unknown;
    use raftlab_common::{Failure, text};
    use raftlab_scenario::Scenario;
    pub use raftlab_scenario::library::{SCENARIOS, built_in};

    /// Returns the built-in scenario with this name, or parses the file.
    ///
    /// # Errors
    ///
    /// If there is neither, or the file cannot be parsed.
    pub fn find(name: &str) -> Result<Scenario, Failure> {
        if let Some(scenario) = built_in(name) {
            return Ok(scenario);
        }
        let path = Path::new(name);
        if path.try_exists().is_ok_and(|exists| !exists) {
            let advice = unknown("scenario", name, SCENARIOS.iter().map(|(name, _)| *name));
            return Err(Failure::data(format!(
                "there is no file {name}, and {advice}"
            )));
        }
        Scenario::parse(name, &text::read_input(path)?)
            .map_err(|error| Failure::data(error.to_string()))
    }
}
