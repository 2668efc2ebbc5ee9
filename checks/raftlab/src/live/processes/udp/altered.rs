//! Servers that only the lab starts: held ones, and those whose core lacks a rule or has settings of the model.
//!
//! `raftlab altered-server FLAGS…` takes the flags of `raftlab-server`, and these.

use std::ffi::OsString;
use std::process::ExitCode;

use raftlab_actors::Weakening;
use raftlab_common::Failure;
use raftlab_core::{Config, Features, Limits};
use raftlab_runner::spec::{self, WITHOUT};
use raftlab_scenario::HELD;
use raftlab_server::process::Options;
use raftlab_server::program::{self, Flags};
use raftlab_terminal::console;

/// Subcommand that runs such a server.
pub const VERB: &str = "altered-server";

/// Flags that `raftlab-server` does not have. They mean what they mean in the simulator.
const OWN_FLAGS: [&str; 4] = [WITHOUT, HELD, "--window-bytes", "--disregard-votes"];

/// Separates the [`OWN_FLAGS`], with their values, from the other flags.
fn split(flags: &[String]) -> (Vec<String>, Vec<String>) {
    let (mut own, mut others) = (Vec::new(), Vec::new());
    let mut words = flags.iter().cloned();
    while let Some(word) = words.next() {
        match word.split_once('=') {
            Some((flag, value)) if OWN_FLAGS.contains(&flag) => {
                own.extend([flag.into(), value.into()]);
            }
            None if OWN_FLAGS.contains(&word.as_str()) => {
                own.extend([word, words.next().unwrap_or_default()]);
            }
            _ => others.push(word),
        }
    }
    (own, others)
}

/// Returns the subcommand of `raftlab` that runs a server with these flags.
pub fn verb(flags: &[String]) -> &'static str {
    if split(flags).0.is_empty() {
        "server"
    } else {
        VERB
    }
}

/// Checks the additional flags of the lab's servers.
///
/// # Errors
///
/// If a server would refuse them.
pub fn check(flags: &[String]) -> Result<(), Failure> {
    let (own, others) = split(flags);
    drop(alteration(&own)?);
    Flags::check(&others).map_err(Failure::usage)
}

/// Returns the function that applies the `own` flags to the options of a server.
fn alteration(own: &[String]) -> Result<impl FnOnce(Options) -> Options + use<>, Failure> {
    let (weakening, flags) = spec::without(own)?;
    let rule = match weakening {
        Some(Weakening::Rule(rule)) => Some(rule),
        None => None,
        Some(Weakening::HostBug(_)) => {
            return Err(Failure::usage(
                "this is a bug in the program around the core, which only simulated servers can have: \
                 leave out --on, or --without",
            ));
        }
    };
    let settings = spec::settings(&flags)?;
    let spec = settings.spec;

    let shape = move |config: Config| {
        let features = Features {
            disregard_votes: spec.features.disregard_votes,
            ..config.features()
        };
        let limits = Limits {
            message_entries: config.limits().message_entries,
            ..spec.limits
        };
        let config = config.with(features).with_limits(limits);
        let config = config.expect("the limits were checked with the flags");
        rule.into_iter().fold(config, Config::without)
    };
    Config::joining(raftlab_core::ServerId(1))
        .with_limits(spec.limits)
        .map_err(|error| Failure::usage(error.to_string()))?;

    Ok(move |options: Options| Options {
        config: shape(options.config),
        is_held: settings.is_held,
        ..options
    })
}

/// Runs a server with the arguments `altered-server FLAGS…`, and returns its exit code.
pub fn main(arguments: &[OsString]) -> ExitCode {
    let words = arguments.iter().map(|word| word.to_string_lossy().into());
    let (own, others) = split(&words.collect::<Vec<_>>());
    match alteration(&own) {
        Ok(alter) => program::main_with(others.into_iter().map(OsString::from), alter),
        Err(failure) => {
            console::print_error(&failure.message);
            ExitCode::from(failure.exit)
        }
    }
}
