//! The help text of `raftlab`, and suggestions for words that are not commands.

use std::fmt::Write as _;

use clap::CommandFactory;
use raftlab_common::Failure;
use raftlab_common::suggest::similar;
use raftlab_terminal::console::{fit, wrap_words};

use crate::scenario::{Syntax, library, syntax};

/// Headings of the help text with their commands, the most used first.
const GROUPS: [(&str, &[&str]); 5] = [
    ("Start here", &["demo", "run"]),
    ("Learn", &["serve", "drill"]),
    ("Experiment", &["compare", "random"]),
    ("Live cluster", &["up", "do", "status", "down", "client"]),
    ("Old runs", &["report", "clean"]),
];

const EXAMPLES: &str = "\
Examples:
  raftlab demo            Watch real servers survive a crash
  raftlab run truncated   See a leader lose an uncommitted entry
  raftlab serve           Break a cluster in your browser

The model checker is the program `check`. `raftlab man` prints the manual.";

const EXIT_CODES: &str = "\
Exit codes:
   0  PASSED, or success              20  UNEXPECTED: an `expect` line failed
   2  Wrong arguments                 65  Invalid input
   3  INCOMPLETE: undecided           69  No cluster is running, or no leader
  12  VIOLATED: a property is broken  70  ERROR: the run could not continue
  15  VACUOUS: too little happened    74  File or network error

Exit code 13 also means VIOLATED: the cluster did not recover from the faults.

`raftlab completions bash` prints a completion script for your shell.";

/// Examples for the short help of `raftlab do`.
pub const DO_EXAMPLES: &str = "\
Examples, for a cluster that `raftlab up` has started:
  raftlab put greeting hello         Write a value
  raftlab load 8 clients for 10s     Keep the cluster busy
  raftlab kill leader                Crash a server
  raftlab start all                  Start the stopped servers again
  raftlab isolate n2                 Cut a server off
  raftlab heal                       Repair all links, disks and clocks
  raftlab add n4                     Add a server

`raftlab help do` lists all commands and faults.";

/// Words that people try, and the command that does what they mean.
const HINTS: [(&[&str], &str); 9] = [
    (&["del", "endpoint", "member", "wal"], "raftlab client WORD"),
    (&["explore", "replay", "weaken"], "check WORD"),
    (&["members"], "raftlab client member list"),
    (&["list", "ls", "scenarios"], "raftlab run"),
    (&["chaos", "fault", "inject"], "raftlab do --help"),
    (&["shrink"], "raftlab remove SERVER"),
    (&["crash"], "raftlab kill SERVER"),
    (&["soak"], "raftlab random --on udp"),
    (&["web", "ui"], "raftlab serve"),
];

/// Gives the program a help text that lists its commands under the headings of [`GROUPS`]. By itself, clap would put
/// all of them under one heading.
pub fn grouped(program: clap::Command) -> clap::Command {
    let mut groups = String::new();
    for (heading, names) in GROUPS {
        let _ = writeln!(groups, "\n{heading}:");
        let commands = names
            .iter()
            .filter_map(|name| program.find_subcommand(name));
        for command in commands {
            let about = command.get_about().unwrap_or_default();
            let _ = writeln!(groups, "  {:12}{about}", command.get_name());
        }
    }

    let template = format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n{groups}\nOptions:\n{{options}}{{after-help}}"
    );
    with_closing_text(program).help_template(template)
}

/// Returns the program for its manual page, with the commands that parse their own command lines.
pub fn whole(program: clap::Command) -> clap::Command {
    let client = crate::client::Cli::command().name("client");
    let server = raftlab_server::program::Flags::command().name("server");
    with_closing_text(program)
        .mut_subcommand("client", |_| client)
        .subcommand(server)
}

fn with_closing_text(program: clap::Command) -> clap::Command {
    program
        .after_help(EXAMPLES)
        .after_long_help(format!("{EXAMPLES}\n\n{EXIT_CODES}"))
}

/// Returns the help text of the language, with a line for each form.
pub fn lines() -> String {
    const WIDTH: usize = 36;

    let mut text = String::from(
        "SERVER is a name such as n1, or `leader`, or `follower` for the first running server that is not the leader.\n",
    );
    for (heading, forms) in syntax() {
        let _ = writeln!(text, "\n{heading}:");
        for (usage, about) in forms {
            let _ = write!(text, "  {usage:WIDTH$}");
            // A long form has its description on the next line.
            if usage.len() > WIDTH {
                let _ = write!(text, "\n  {:WIDTH$}", "");
            }
            let _ = writeln!(text, "  {}", wrap_words(about, WIDTH + 4));
        }
    }
    text
}

/// Returns the forms of commands and faults, each with its first word.
fn forms() -> Vec<(&'static str, Syntax)> {
    let [(_, commands), (_, faults), ..] = syntax();
    let with_verb = |(usage, about): Syntax| {
        let verb = usage.split(' ').next().unwrap_or_default();
        (verb, (usage, about))
    };
    commands.into_iter().chain(faults).map(with_verb).collect()
}

/// Returns the help text that a scenario line asks for with `--help`, or `None` if the line is to be carried out.
///
/// # Errors
///
/// If the line starts with an unknown word. The message suggests a command.
pub fn of_line(line: &[String]) -> Result<Option<String>, Failure> {
    let first = line
        .iter()
        .flat_map(|words| words.split_whitespace())
        .next()
        .unwrap_or_default();
    let Some((_, (usage, about))) = forms().into_iter().find(|(verb, _)| *verb == first) else {
        return Err(Failure::usage(format!(
            "`{first}` is not a command{}",
            suggestion(first)
        )));
    };

    let is_asked = line.iter().any(|word| word == "--help" || word == "-h");
    Ok(is_asked.then(|| fit(&format!("Usage: raftlab {usage}\n\n  {about}\n"))))
}

/// Returns the end of the error message for an unknown command.
fn suggestion(word: &str) -> String {
    if word == "check" {
        return ": the model checker is the program `check`".into();
    }
    if let Some((_, hint)) = HINTS.iter().find(|(words, _)| words.contains(&word)) {
        return format!("; try `{}`", hint.replace("WORD", word));
    }
    if library::SCENARIOS.iter().any(|(name, _)| *name == word) {
        return format!("; try `raftlab run {word}`");
    }

    let commands = GROUPS.iter().flat_map(|(_, names)| names.iter().copied());
    let similar = similar(word, commands.chain(forms().iter().map(|(verb, _)| *verb)));
    match similar.first() {
        Some(name) => format!("; did you mean `raftlab {name}`?"),
        None => String::new(),
    }
}
