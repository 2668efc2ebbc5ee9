//! What the programs `check` and `raftlab` share: their [`Common`] options, the [`console`], and the
//! directory of a run ([`rundir`]).
//!
//! Only programs use this crate. Libraries return values.

pub mod console;
pub mod rundir;

use std::path::PathBuf;

use clap::{Args, ValueEnum};

/// Options of all commands.
#[derive(Clone, Debug, Args)]
pub struct Common {
    /// Directory for reports and traces [default: a new directory in runs/]
    #[arg(short, long, global = true, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Output format
    #[arg(short, long, global = true, value_enum, default_value_t)]
    pub write_out: WriteOut,
    /// When to use colors. The default respects `NO_COLOR`
    #[arg(long, global = true, value_enum, default_value_t)]
    pub color: Color,
    /// Print no progress on stderr
    #[arg(short, long, global = true)]
    pub quiet: bool,
    /// Print more details, such as the whole diagnosis or tables about a search, and write a log to stderr. `RUST_LOG`
    /// selects what is logged
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// Seed for random choices. The same seed repeats them [default: 1 for simulated scenarios; otherwise a random seed,
    /// which is printed]
    #[arg(long, global = true, value_name = "N")]
    pub seed: Option<u64>,
}

/// Output format on stdout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum WriteOut {
    /// One line per result.
    Simple,
    /// Text and tables for people.
    #[default]
    Table,
    /// One JSON document.
    Json,
}

/// Use of colors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Color {
    /// Use colors only on a terminal.
    #[default]
    Auto,
    /// Always use colors.
    Always,
    /// Never use colors.
    Never,
}
