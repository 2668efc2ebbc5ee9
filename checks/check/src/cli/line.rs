//! A command line as a value that can be changed, printed and parsed again.

use std::fmt;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, CommandFactory, Parser};
use raftlab_common::Failure;
use raftlab_common::os::quoted;

use super::Cli;

/// A command of `check` with its own options. Those of all commands, such as `--quiet`, are left out.
#[derive(Clone, Debug, Default)]
pub struct CommandLine {
    /// Command, such as `run`. Empty for plain `check`.
    pub command: String,
    /// Argument that belongs to no option, such as the name of a suite.
    pub name: Option<String>,
    /// Options in the order of the help.
    flags: Vec<Flag>,
}

/// An option, as the words of a command line.
#[derive(Clone, Debug)]
struct Flag {
    /// Long name, without dashes.
    name: String,
    words: Vec<String>,
}

impl Flag {
    /// Returns the words that give the option `argument`, whose long name is `name`, this `value`.
    fn new(argument: &Arg, name: &str, value: &str) -> Flag {
        // A switch is on if it stands alone, as in `--pre-vote`, and takes a value only as in `--pre-vote=off`.
        let is_switch = argument.is_require_equals_set();
        let stands_alone = !argument.get_action().takes_values() || (is_switch && value == "on");
        // Without the `=`, a value that starts with a dash would be parsed as an option.
        let needs_equals = is_switch || value.starts_with('-');

        let words = if stands_alone {
            vec![format!("--{name}")]
        } else if needs_equals {
            vec![format!("--{name}={value}")]
        } else {
            vec![format!("--{name}"), value.into()]
        };
        Flag {
            name: name.into(),
            words,
        }
    }
}

impl CommandLine {
    /// Returns the command line that was parsed into `matches`.
    pub fn of(matches: &ArgMatches) -> CommandLine {
        let program = Cli::command();
        let Some((command, matches)) = matches.subcommand() else {
            return CommandLine::default();
        };
        let mut line = CommandLine {
            command: command.into(),
            ..CommandLine::default()
        };

        // Rebuild the words of each argument that the user has typed. An argument that only has its default is left
        // out.
        let arguments = program
            .find_subcommand(command)
            .into_iter()
            .flat_map(clap::Command::get_arguments);
        for argument in arguments {
            let id = argument.get_id().as_str();
            if matches.value_source(id) != Some(ValueSource::CommandLine) {
                continue;
            }

            for value in matches.get_raw(id).into_iter().flatten() {
                let value = value.to_string_lossy();
                match argument.get_long() {
                    Some(name) => line.flags.push(Flag::new(argument, name, &value)),
                    // An argument without a long name is the positional one, such as the name of a suite.
                    None => line.name = Some(value.into()),
                }
            }
        }
        line
    }

    /// Returns the line without any option.
    pub fn new(command: &str, name: Option<&str>) -> CommandLine {
        CommandLine {
            command: command.into(),
            name: name.map(String::from),
            flags: Vec::new(),
        }
    }

    /// Returns the long names of the options, without dashes.
    pub fn options(&self) -> impl Iterator<Item = &str> {
        self.flags.iter().map(|flag| flag.name.as_str())
    }

    /// Returns whether the line has the option with this long name.
    pub fn has(&self, option: &str) -> bool {
        self.options().any(|name| name == option)
    }

    /// Returns the line with `name` as its argument.
    pub fn named(mut self, name: Option<&str>) -> CommandLine {
        self.name = name.map(String::from);
        self
    }

    /// Returns the line with one more value for an option that can be repeated.
    pub fn with_another(mut self, option: &str, value: impl fmt::Display) -> CommandLine {
        self.flags.push(Flag {
            name: option.into(),
            words: vec![format!("--{option}"), value.to_string()],
        });
        self
    }

    /// Returns the line with this value of an option, in place of any that it had.
    pub fn with(self, option: &str, value: impl fmt::Display) -> CommandLine {
        self.keeping(|name| name != option)
            .with_another(option, value)
    }

    /// Returns the line with an option that takes no value.
    pub fn with_switch(mut self, option: &str) -> CommandLine {
        self.flags.retain(|flag| flag.name != option);
        let flag = Flag {
            name: option.into(),
            words: vec![format!("--{option}")],
        };
        self.flags.insert(0, flag);
        self
    }

    /// Returns the line with only those options whose long name `is_kept`.
    pub fn keeping(mut self, is_kept: impl Fn(&str) -> bool) -> CommandLine {
        self.flags.retain(|flag| is_kept(&flag.name));
        self
    }

    /// Parses the line as if it had been typed.
    pub fn parse(&self) -> Result<Cli, Failure> {
        Cli::try_parse_from(self.words()).map_err(|error| Failure::usage(error.to_string()))
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        let options = self.flags.iter().flat_map(|flag| &flag.words);
        let arguments = self.name.iter().chain(options).map(String::as_str);
        ["check", &self.command].into_iter().chain(arguments)
    }
}

impl fmt::Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<_> = self.words().map(quoted).collect();
        f.write_str(&words.join(" "))
    }
}
