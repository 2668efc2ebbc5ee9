//! What the programs `check` and `raftlab` share: their [`Common`] options, the [`console`], their [`help`], and the
//! directory of a run ([`rundir`]).
//!
//! Only programs use this crate. Libraries return values.

pub mod console;
pub mod help;
pub mod rundir;
pub mod written;

use std::fmt::{self, Display};
use std::hash::{BuildHasher, RandomState};
use std::iter::StepBy;
use std::ops::Range;
use std::path::PathBuf;
use std::str::FromStr;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use raftlab_common::Failure;

/// Options of all commands.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Options of all commands")]
pub struct Common {
    /// Output directory [default: a new one in runs/]
    #[arg(long, global = true, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Output format: `table`, `simple` or `json`
    #[arg(
        short,
        long,
        global = true,
        value_enum,
        default_value_t,
        value_name = "FORMAT"
    )]
    #[arg(hide_default_value = true, hide_possible_values = true)]
    pub write_out: WriteOut,
    /// Random seed, to make a run reproducible
    ///
    /// A simulated scenario has the seed 1 by default, and the random search of `check` has 0. Anything else gets a
    /// random seed, which is printed.
    #[arg(long, global = true, value_name = "N")]
    pub seed: Option<u64>,
    /// Print no progress
    #[arg(short, long, global = true)]
    pub quiet: bool,
    /// Print more details
    ///
    /// Repeat it for a longer log on stderr. `RUST_LOG` selects what is logged.
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// When to use colors. The default respects `NO_COLOR`
    #[arg(
        long,
        global = true,
        value_enum,
        default_value_t,
        hide_short_help = true
    )]
    pub color: Color,
}

/// The [`Common`] options that have an effect on a command.
#[derive(Clone, Copy, Debug)]
pub struct Uses {
    /// True for `--dir`.
    pub dir: bool,
    /// True for `--seed`.
    pub seed: bool,
    /// Values of `--write-out`, besides the default.
    pub formats: &'static [WriteOut],
}

impl Uses {
    /// None of these options.
    pub const NONE: Uses = Uses {
        dir: false,
        seed: false,
        formats: &[],
    };

    /// Only `--write-out`, with all its values.
    pub const FORMATS: Uses = Uses {
        formats: &[WriteOut::Simple, WriteOut::Json],
        ..Uses::NONE
    };

    /// All of these options.
    pub const ALL: Uses = Uses {
        dir: true,
        seed: true,
        ..Uses::FORMATS
    };
}

impl Common {
    /// Fails if an option is given that is not among those that the command `uses`.
    ///
    /// # Errors
    ///
    /// The message names that option.
    pub fn refuse_unused(&self, uses: Uses) -> Result<(), Failure> {
        let option = match self.write_out {
            _ if self.dir.is_some() && !uses.dir => "--dir",
            _ if self.seed.is_some() && !uses.seed => "--seed",
            WriteOut::Simple if !uses.formats.contains(&WriteOut::Simple) => "--write-out simple",
            WriteOut::Json if !uses.formats.contains(&WriteOut::Json) => "--write-out json",
            _ => return Ok(()),
        };
        Err(Failure::usage(format!(
            "{option} has no effect here: remove it"
        )))
    }
}

/// One of several equal parts of a search at random, as in `--shard 2/4`.
#[derive(Clone, Copy, Debug)]
pub struct Shard {
    /// Number of this part, counted from 1.
    part: u64,
    parts: u64,
}

impl Shard {
    /// The only part of an undivided search.
    pub const WHOLE: Shard = Shard { part: 1, parts: 1 };

    /// Returns the numbers of the seeds below `end` that belong to the part. The very first one has the number 0.
    pub fn below(self, end: u64) -> StepBy<Range<u64>> {
        (self.part - 1..end).step_by(usize::try_from(self.parts).unwrap_or(usize::MAX))
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        if let Some((part, parts)) = text.split_once('/')
            && let (Ok(part), Ok(parts)) = (part.parse(), parts.parse())
            && (1..=parts).contains(&part)
        {
            return Ok(Shard { part, parts });
        }
        Err(format!(
            "`{text}` is not a shard: write 2/4 for the second of four shards"
        ))
    }
}

impl Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.part, self.parts)
    }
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

/// Returns a random seed that is short enough to type.
pub fn random_seed() -> u64 {
    RandomState::new().hash_one(()) >> 32
}

/// The values of a flag: the name, the meaning and the help text of each.
pub type Choices<T> = &'static [(&'static str, T, &'static str)];

/// The values `on` and `off`.
pub const SWITCH: Choices<bool> = &[("on", true, "On"), ("off", false, "Off")];

/// Returns a parser for a flag with few values.
pub fn one_of<T: Copy + Send + Sync>(choices: Choices<T>) -> impl TypedValueParser<Value = T> {
    let possible = |(name, _, help): &(&'static str, T, &'static str)| {
        // The servers' switches have these two spellings, so all others have them, too.
        let alias = match *name {
            "on" => Some("true"),
            "off" => Some("false"),
            _ => None,
        };
        PossibleValue::new(name).help(help).aliases(alias)
    };
    let names = choices.iter().map(possible);
    let value = move |typed: String| {
        choices
            .iter()
            .find(|choice| possible(choice).matches(&typed, false))
            .map(|(_, value, _)| *value)
    };
    PossibleValuesParser::new(names).try_map(move |typed| value(typed).ok_or("unknown value"))
}
