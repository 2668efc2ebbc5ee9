//! Finds the messages of the table in a line, in one pass over it however many messages there are.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use aho_corasick::{AhoCorasick, AhoCorasickKind};
use raftlab_observe::System;
use regex::Regex;

use crate::names::{LogEvent, Topic};
use crate::systems::{SYSTEMS, regex};
use crate::table::{Message, TABLE, fill_in};

pub static PHRASES: LazyLock<Phrases> = LazyLock::new(Phrases::new);

/// All phrases of the table, each known by its number.
pub struct Phrases {
    finder: AhoCorasick,
    matchers: Vec<Matcher>,
    /// For each phrase, the positions of the matchers whose first part it can be.
    starts: Vec<Vec<usize>>,
    /// The phrases that mark each system.
    marks: Vec<(System, Vec<usize>)>,
}

/// A message of the table, ready to be searched for.
#[derive(Debug)]
pub struct Matcher {
    pub topic: Topic,
    pub message: &'static Message,
    /// The events that end its cause.
    pub over: &'static [LogEvent],
    /// The numbers of its phrases. A line must have one from each of these lists.
    has: Vec<Vec<usize>>,
    /// The numbers of the phrases that a line must not have.
    not: Vec<usize>,
    regex: Option<Regex>,
}

/// Gives each distinct phrase a number, in the order in which the phrases first appear.
#[derive(Default)]
struct Numbering {
    phrases: Vec<String>,
    numbers: BTreeMap<String, usize>,
}

impl Numbering {
    /// Returns the numbers of alternatives such as `a|b|{list}`.
    fn number(&mut self, alternatives: &str) -> Vec<usize> {
        let mut numbers = Vec::new();
        for phrase in fill_in(alternatives, &TABLE.lists).split('|') {
            let entry = self.numbers.entry(phrase.to_lowercase());
            let number = entry.or_insert_with_key(|phrase| {
                self.phrases.push(phrase.clone());
                self.phrases.len() - 1
            });
            numbers.push(*number);
        }
        numbers
    }
}

impl Matcher {
    fn new(
        topic: Topic,
        message: &'static Message,
        over: &'static [LogEvent],
        numbering: &mut Numbering,
    ) -> Matcher {
        let has = message
            .has
            .iter()
            .map(|part| numbering.number(part))
            .collect();
        let not = message.not.as_deref().map(|part| numbering.number(part));
        Matcher {
            topic,
            message,
            over,
            has,
            not: not.unwrap_or_default(),
            regex: message.regex.as_deref().map(regex),
        }
    }
}

impl Phrases {
    fn new() -> Phrases {
        let mut numbering = Numbering::default();
        let mut matchers = Vec::new();
        for cause in &TABLE.causes {
            let topic = Topic::Cause(cause.name);
            for message in &cause.messages {
                matchers.push(Matcher::new(topic, message, &cause.over, &mut numbering));
            }
        }
        for (event, messages) in &TABLE.events {
            let topic = Topic::Event(*event);
            for message in messages {
                matchers.push(Matcher::new(topic, message, &[], &mut numbering));
            }
        }
        let marks = SYSTEMS
            .apis
            .iter()
            .map(|(system, api)| (*system, numbering.number(&api.marks)))
            .collect();

        // With this index, a search tries only the matchers whose first part the line has.
        let starting_with = |phrase: usize| {
            (0..matchers.len())
                .filter(|index| matchers[*index].has[0].contains(&phrase))
                .collect()
        };
        let starts = (0..numbering.phrases.len()).map(starting_with).collect();

        let finder = AhoCorasick::builder()
            .ascii_case_insensitive(true)
            .kind(Some(AhoCorasickKind::DFA))
            .build(&numbering.phrases)
            .expect("few enough phrases");
        Phrases {
            finder,
            matchers,
            starts,
            marks,
        }
    }

    /// Returns the matcher for the first message of an event.
    pub fn first_of(&self, event: LogEvent) -> Option<&Matcher> {
        self.matchers
            .iter()
            .find(|matcher| matcher.topic == Topic::Event(event))
    }

    /// Searches a line, given as its text, module and program. Returns the systems that the line mentions, and the
    /// messages that it matches. If several messages of one cause or event match, only the first in the table is
    /// returned.
    pub fn search(&self, parts: [&str; 3]) -> (Vec<System>, Vec<&Matcher>) {
        let found = self.find_phrases(parts);
        let has_any = |phrases: &Vec<usize>| {
            phrases
                .iter()
                .any(|phrase| found.binary_search(phrase).is_ok())
        };

        let mut candidates: Vec<_> = found
            .iter()
            .flat_map(|phrase| &self.starts[*phrase])
            .collect();
        candidates.sort_unstable();
        let mut matchers: Vec<_> = candidates
            .into_iter()
            .map(|index| &self.matchers[*index])
            .collect();
        matchers.retain(|matcher| matcher.has.iter().all(has_any) && !has_any(&matcher.not));
        matchers.retain(|matcher| {
            matcher
                .regex
                .as_ref()
                .is_none_or(|regex| regex.is_match(parts[0]))
        });
        matchers.dedup_by_key(|matcher| matcher.topic);

        let systems = self
            .marks
            .iter()
            .filter(|(_, marks)| has_any(marks))
            .map(|(system, _)| *system)
            .collect();
        (systems, matchers)
    }

    /// Returns the numbers of the phrases in the parts of a line, sorted and without repetitions.
    fn find_phrases(&self, parts: [&str; 3]) -> Vec<usize> {
        let mut found = Vec::new();
        for part in parts {
            let is_letter = |index: usize| {
                part.as_bytes()
                    .get(index)
                    .is_some_and(u8::is_ascii_alphabetic)
            };
            for phrase in self.finder.find_overlapping_iter(part) {
                // A phrase does not start in the middle of a word: "renewal" has no "wal".
                let start = phrase.start();
                let is_inside_word = start > 0 && is_letter(start - 1) && is_letter(start);
                if !is_inside_word {
                    found.push(phrase.pattern().as_usize());
                }
            }
        }

        found.sort_unstable();
        found.dedup();
        found
    }
}
