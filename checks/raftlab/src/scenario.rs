//! The scenario language of `raftlab-scenario`, with its files.

pub use raftlab_scenario::*;

/// The built-in scenarios, and those in files.
pub mod library {
    use std::io::ErrorKind;
    use std::path::Path;

    use raftlab_common::Failure;
    use raftlab_common::suggest::unknown;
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
        match std::fs::read_to_string(name) {
            Ok(text) => {
                Scenario::parse(name, &text).map_err(|error| Failure::data(error.to_string()))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let advice = unknown("scenario", name, SCENARIOS.iter().map(|(name, _)| *name));
                Err(Failure::data(format!(
                    "there is no file {name}, and {advice}"
                )))
            }
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                Err(Failure::data(format!("{name}: not a text in UTF-8")))
            }
            Err(error) => Err(Failure::at(Path::new(name), &error)),
        }
    }
}
