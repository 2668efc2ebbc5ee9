//! The commands of `check`. Each returns the exit code of its verdict.

pub mod explore;
mod list;
mod random;
mod replay;
mod run;
mod weaken;

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};

use clap::CommandFactory;
use raftlab_checker::catalogue::{self, CHECKS, Check};
use raftlab_checker::gallery::{self, Counterexample};
use raftlab_cli::Common;
use raftlab_cli::console::Console;
use raftlab_units::Failure;
use raftlab_units::suggest;

use crate::cli::{Cli, Command};

/// Runs the command from the command line, and returns the exit code.
///
/// # Errors
///
/// Fails if there is an error before a verdict is reached.
pub fn dispatch(cli: Cli) -> Result<u8, Failure> {
    let Cli { command, common } = cli;
    let console = Console::new(&common);
    match command {
        None => run::suite(&common, &console),
        Some(Command::Run(args)) => run::run(&args, &common, &console),
        Some(Command::List { what }) => list::list(what, &common, &console),
        Some(Command::Completions { shell }) => {
            clap_complete::generate(shell, &mut Cli::command(), "check", &mut std::io::stdout());
            Ok(0)
        }
        Some(Command::Man) => man(),
        Some(Command::Weaken(args)) => weaken::weaken(&args, &common, &console),
        Some(Command::Random(args)) => random::random(&args, &common, &console),
        Some(Command::Replay(args)) => replay::replay(&args, &common, &console),
        Some(Command::Explore(args)) => explore::explore(&args, &console),
    }
}

fn man() -> Result<u8, Failure> {
    let page = clap_mangen::Man::new(Cli::command());
    page.render(&mut std::io::stdout()).map_err(|error| Failure::io(error.to_string()))?;
    Ok(0)
}

/// Returns the check with this name.
fn check(name: &str) -> Result<&'static Check, Failure> {
    catalogue::named(name)
        .ok_or_else(|| Failure::usage(suggest::unknown("check", name, CHECKS.iter().map(|check| check.name))))
}

/// Returns the counterexample for the rule or known bug called `name`.
fn rule(name: &str) -> Result<&'static Counterexample, Failure> {
    gallery::named(name).ok_or_else(|| {
        let names: Vec<_> =
            gallery::all().flat_map(|counterexample| [counterexample.name, counterexample.bug]).collect();
        let unreachable = gallery::UNREACHABLE.iter().find(|row| row.bug == name);
        Failure::usage(match unreachable {
            Some(row) => format!("there is no counterexample for `{name}`. {}", row.reason),
            None => suggest::unknown("rule", name, names.iter().copied()),
        })
    })
}

/// Converts an error that only a bug in this program can cause.
fn bug(error: impl std::fmt::Display) -> Failure {
    Failure::internal(error.to_string())
}

/// Returns the seed from the command line, or a random one.
fn seed(common: &Common) -> u64 {
    common.seed.unwrap_or_else(|| RandomState::new().build_hasher().finish() >> 32)
}

/// Formats a value as JSON, with a newline at the end.
///
/// # Errors
///
/// Fails if the value cannot be serialized.
pub fn json(value: &impl serde::Serialize) -> Result<String, Failure> {
    let text = serde_json::to_string_pretty(value).map_err(|error| Failure::internal(error.to_string()))?;
    Ok(text + "\n")
}
