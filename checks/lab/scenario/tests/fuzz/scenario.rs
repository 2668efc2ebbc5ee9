//! Changed scenario files. Every valid command must be the same after it is printed and parsed again.

use std::sync::OnceLock;

use raftlab_scenario::{Command, Scenario, syntax};
use raftlab_testing::fuzz::{Reached, Source};

const DEMO: &str = include_str!("../../scenarios/demo.scenario");

/// Replacements for words of valid lines.
const WORDS: &[&str] = &[
    "n1",
    "n2",
    "n9",
    "n0",
    "leader",
    "follower",
    "all",
    "3",
    "0",
    "1",
    "18446744073709551615",
    "10ms",
    "99h",
    "0s",
    "-5s",
    "+2s",
    "1:1",
    "0:0",
    "110%",
    "0%",
    "1e9%",
    "|",
    "n1,n2",
    "within",
    "one-way",
    "clients",
    "voters",
    "#",
    "é",
    "\"",
    "--snapshot-count",
    "drop",
    "keys",
    "rate",
    "for",
];

/// Parses a randomly mutated scenario file.
///
/// # Panics
///
/// Panics if the parser panics, or if a printed command is parsed differently.
pub fn run(input: &[u8], reached: &mut Reached) {
    let mut source = Source::new(input);
    let text = match source.byte() % 16 {
        0 => String::from_utf8_lossy(source.rest()).into_owned(),
        1..=5 => source.mutate_text(DEMO),
        _ => shuffled(&mut source),
    };

    for line in text.lines() {
        match Command::parse_line(line) {
            Ok(Some(command)) => {
                reached.note("commands");
                let written = command.to_string();
                let again = Command::parse_line(&written);
                assert!(
                    again.as_ref().is_ok_and(|again| *again == Some(command)),
                    "{line:?}, {written:?}: {again:?}"
                );
            }
            Ok(None) => reached.note("lines without a command"),
            Err(_) => reached.note("rejected lines"),
        }
    }

    match Scenario::parse("fuzz.scenario", &text) {
        Ok(_) => reached.note("scenarios"),
        Err(error) => {
            reached.note("invalid scenarios");
            assert!(!error.to_string().is_empty());
        }
    }
}

/// Returns lines of the demo scenario and of the usage texts, with some words replaced.
fn shuffled(source: &mut Source) -> String {
    let mut text = String::from("up 3\n");
    for _ in 0..source.below(5) {
        let mut words: Vec<&str> = source.one_of(lines()).split(' ').collect();
        for _ in 0..source.below(3) {
            let at = source.below(words.len());
            words[at] = *source.one_of(WORDS);
        }
        text.push_str(&words.join(" "));
        text.push('\n');
    }
    text
}

fn lines() -> &'static [&'static str] {
    static LINES: OnceLock<Vec<&'static str>> = OnceLock::new();
    let usages = || {
        syntax()
            .into_iter()
            .take(3)
            .flat_map(|(_, forms)| forms)
            .map(|(usage, _)| usage)
    };
    LINES.get_or_init(|| DEMO.lines().skip(4).chain(usages()).collect())
}
