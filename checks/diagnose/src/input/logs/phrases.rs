//! Finds the messages of the table in a line, in one pass over it however many messages there are.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use aho_corasick::{AhoCorasick, AhoCorasickKind, Match};
use raftlab_observe::System;
use regex::Regex;

use crate::systems::{SYSTEMS, regex};
use crate::table::{Message, TABLE, fill_in};

pub static PHRASES: LazyLock<Phrases> = LazyLock::new(Phrases::new);

/// All phrases of the table, each known by its number.
pub struct Phrases {
    finder: AhoCorasick,
    pub rules: Vec<Rule>,
    /// For each phrase, the positions of the rules whose first part it can be.
    starts: Vec<Vec<usize>>,
    /// The phrases that mark each system.
    marks: Vec<(System, Vec<usize>)>,
}

/// A message of the table, ready to be searched for.
#[derive(Debug)]
pub struct Rule {
    /// Name of its cause or event.
    pub topic: &'static str,
    pub message: &'static Message,
    /// True if its topic is a cause, and false if it is an event.
    pub is_cause: bool,
    /// The events that end its cause.
    pub over: &'static [String],
    has: Vec<Vec<usize>>,
    not: Vec<usize>,
    regex: Option<Regex>,
}

impl Phrases {
    fn new() -> Phrases {
        let mut numbers = BTreeMap::new();
        let mut number = |alternatives: &str| -> Vec<usize> {
            let number = |phrase: &str| {
                let next = numbers.len();
                *numbers.entry(phrase.to_lowercase()).or_insert(next)
            };
            fill_in(alternatives, &TABLE.lists)
                .split('|')
                .map(number)
                .collect()
        };
        let causes = TABLE
            .causes
            .iter()
            .map(|cause| (&cause.name, &cause.messages, &cause.over[..]));
        let mut rules = Vec::new();
        for (topic, messages, over) in
            causes.chain(TABLE.events.iter().map(|(name, all)| (name, all, &[][..])))
        {
            for message in messages {
                let has = message.has.iter().map(|part| number(part)).collect();
                let not = message.not.as_deref().map(&mut number).unwrap_or_default();
                rules.push(Rule {
                    topic,
                    is_cause: !TABLE.events.contains_key(topic),
                    message,
                    over,
                    has,
                    not,
                    regex: message.regex.as_deref().map(regex),
                });
            }
        }
        let marks = SYSTEMS
            .apis
            .iter()
            .map(|(system, api)| (*system, number(&api.marks)))
            .collect();
        let phrases: BTreeMap<_, _> = numbers
            .iter()
            .map(|(phrase, number)| (number, phrase))
            .collect();
        let starts_with = |number| {
            (0..rules.len())
                .filter(|at| rules[*at].has[0].contains(number))
                .collect()
        };
        let starts = phrases.keys().copied().map(starts_with).collect();
        let mut builder = AhoCorasick::builder();
        let finder = builder
            .ascii_case_insensitive(true)
            .kind(Some(AhoCorasickKind::DFA))
            .build(phrases.values());
        Phrases {
            finder: finder.expect("few enough phrases"),
            rules,
            starts,
            marks,
        }
    }

    /// Searches the parts of a line, of which the first is its text. Returns the systems that it mentions, and the rules
    /// that it matches: of each cause or event, the first in the table.
    pub fn search(&self, parts: [&str; 3]) -> (Vec<System>, Vec<&Rule>) {
        let mut found = Vec::new();
        for part in parts {
            // A phrase does not start in the middle of a word: "renewal" has no "wal".
            let is_letter =
                |at: usize| part.as_bytes().get(at).is_some_and(u8::is_ascii_alphabetic);
            let is_word =
                |it: &Match| !is_letter(it.start()) || !is_letter(it.start().wrapping_sub(1));
            found.extend(
                self.finder
                    .find_overlapping_iter(part)
                    .filter(is_word)
                    .map(|it| it.pattern().as_usize()),
            );
        }
        found.sort_unstable();
        found.dedup();
        let has = |phrases: &Vec<usize>| {
            phrases
                .iter()
                .any(|phrase| found.binary_search(phrase).is_ok())
        };
        let mut candidates: Vec<_> = found
            .iter()
            .flat_map(|phrase| &self.starts[*phrase])
            .collect();
        candidates.sort_unstable();
        let mut rules: Vec<_> = candidates.into_iter().map(|at| &self.rules[*at]).collect();
        rules.retain(|rule| rule.has.iter().all(has) && !has(&rule.not));
        rules.retain(|rule| {
            rule.regex
                .as_ref()
                .is_none_or(|regex| regex.is_match(parts[0]))
        });
        rules.dedup_by_key(|rule| rule.topic);
        (
            self.marks
                .iter()
                .filter(|(_, marks)| has(marks))
                .map(|(system, _)| *system)
                .collect(),
            rules,
        )
    }
}
