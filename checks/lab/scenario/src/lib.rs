//! Scenarios: scripts that say what is done to a cluster, and what is expected of it. One command per line.
//!
//! ```text
//! # The leader is killed, and another server takes over.
//! up 3
//! load 8 clients
//! kill leader
//! expect leader within 4s
//! start all
//! expect all caught up within 10s
//! down
//! ```
//!
//! A [`Command`] is plain data, which a runner carries out. The modules `command`, `fault` and `expect` each
//! hold a type, the table of its forms, and its formatting. The parser, the help text ([`syntax`]) and the error messages all
//! come from these tables.

mod check;
mod command;
mod error;
mod expect;
mod fault;
pub mod lesson;
pub mod library;
pub mod plan;
mod spelling;
mod step;
pub mod template;
mod words;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::command::{
    ATTEMPT_TIMEOUT, Command, HELD_TIMEOUT, KEY_PREFIX, Load, Measure, Member, Operate,
    REQUEST_TIMEOUT, Violation,
};
pub use self::error::{Mistake, ScenarioError};
pub use self::expect::{Expect, Expected, ExpectedOutcome};
pub use self::fault::{DataFault, Fault, Injection, Proposal, Target};
pub use self::spelling::Spelling;
pub use self::step::{HELD, holds};
pub use self::words::Time;

/// Maximum number of voters.
pub const SERVERS_MAX: u64 = 9;

/// A scenario that was parsed and checked: it starts with `up`, and names only servers that exist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Scenario {
    /// Name: that of the file, without its extension.
    pub name: String,
    /// Description: the comment at the top of the file.
    pub about: String,
    /// Commands, in order.
    #[serde(rename = "steps")]
    pub statements: Vec<Statement>,
}

/// A line with a command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Statement {
    /// Line number, from 1.
    pub line: usize,
    /// Command.
    pub command: Command,
}

/// The usage of a form of the language, such as `kill SERVER`, and its help text.
pub type Syntax = (&'static str, &'static str);

/// Returns all forms of the language, under their headings: commands, faults, and conditions.
pub fn syntax() -> [(&'static str, Vec<Syntax>); 3] {
    fn help<T>(forms: &[words::Form<T>]) -> Vec<Syntax> {
        forms.iter().map(|form| (form.usage, form.help)).collect()
    }
    [
        ("Commands", help(command::COMMANDS)),
        ("Faults", help(fault::FAULTS)),
        ("Conditions of `expect`", help(expect::CONDITIONS)),
    ]
}

impl Scenario {
    /// Parses a scenario. `file` is its name in error messages.
    ///
    /// # Errors
    ///
    /// All lines that cannot be parsed. If there are none, all commands in a wrong place, with servers or requests that
    /// do not exist, or that name a program or a path.
    pub fn parse(file: &str, text: &str) -> Result<Scenario, ScenarioError> {
        // The lines are checked against each other only if all of them could be parsed.
        let (statements, mut mistakes) = parse_lines(text);
        if mistakes.is_empty() {
            mistakes.extend(check::order(&statements));
            mistakes.extend(check::steps(&statements));
            mistakes.extend(check::servers(&statements));
            mistakes.extend(check::requests(&statements));
        }
        if mistakes.is_empty() {
            mistakes = check::harmless(&statements);
        }
        if !mistakes.is_empty() {
            return Err(ScenarioError {
                file: file.to_string(),
                mistakes,
            });
        }

        let file_name = file.rsplit(std::path::is_separator).next().unwrap_or(file);
        let lines = text
            .lines()
            .map(str::trim)
            .skip_while(|line| line.is_empty());
        let comment = lines.map_while(|line| line.strip_prefix('#'));
        let about: Vec<_> = comment.map(str::trim).collect();
        Ok(Scenario {
            name: file_name.trim_end_matches(".scenario").to_string(),
            about: about.join("\n"),
            statements,
        })
    }

    /// Gives each command the number of the line that it has when the scenario is formatted.
    pub fn renumber(&mut self) {
        let first = self.about.lines().count() + 2;
        for (line, statement) in (first..).zip(&mut self.statements) {
            statement.line = line;
        }
    }

    /// Returns the first line of the description.
    pub fn title(&self) -> &str {
        self.about.lines().next().unwrap_or_default()
    }

    /// Returns the initial number of servers, and their additional flags. There are none without `up`.
    pub fn founding(&self) -> (u64, Vec<String>) {
        match self.statements.first().map(|statement| &statement.command) {
            Some(Command::Up { servers, flags }) => (*servers, flags.clone()),
            _ => (0, Vec::new()),
        }
    }

    /// Returns the seed that the scenario sets.
    pub fn seed(&self) -> Option<u64> {
        self.statements
            .iter()
            .find_map(|statement| match statement.command {
                Command::Seed(seed) => Some(seed),
                _ => None,
            })
    }

    /// Returns the properties that the run violates on purpose.
    pub fn violations(&self) -> Vec<Violation> {
        let violation = |statement: &Statement| match statement.command {
            Command::Violates(violation) => Some(violation),
            _ => None,
        };
        self.statements.iter().filter_map(violation).collect()
    }
}

/// Parses each line by itself. Returns the commands, and the mistakes with their line numbers.
fn parse_lines(text: &str) -> (Vec<Statement>, Vec<(usize, Mistake)>) {
    let mut statements = Vec::new();
    let mut mistakes = Vec::new();
    let mut statements_at_mark = None;
    let mut is_in_task = false;

    for (line, text) in (1..).zip(text.lines()) {
        match lesson::Line::parse(text) {
            None => match Command::parse_line(text) {
                Ok(Some(command)) if !is_in_task => statements.push(Statement { line, command }),
                Ok(_) => {}
                Err(mistake) => mistakes.push((line, mistake)),
            },
            // A run of a lesson plays only its last ending.
            Some((lesson::Line::Mark, _)) => statements_at_mark = Some(statements.len()),
            Some((lesson::Line::Rewind, _)) => match statements_at_mark {
                Some(count) => statements.truncate(count),
                None => mistakes.push((line, Mistake::new(1, "`rewind` needs a `mark` above it"))),
            },
            // The commands below a task prepare another cluster.
            Some((lesson::Line::Task, _)) => is_in_task = !statements.is_empty(),
            Some(_) => {}
        }
    }
    (statements, mistakes)
}

impl fmt::Display for Scenario {
    /// Formats the whole file: the description, and a line for each command.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in self.about.lines() {
            writeln!(f, "{}", format!("# {line}").trim_end())?;
        }
        writeln!(f)?;
        for statement in &self.statements {
            writeln!(f, "{}", statement.command)?;
        }
        Ok(())
    }
}
