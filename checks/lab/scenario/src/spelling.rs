//! The quantities of a fault as they were typed, so that a report says `drop 100%` or `1.5s` if the scenario does.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::words::{Parsed, Words};

/// The word that was typed for each quantity of a fault, by the name of the quantity. A generated fault has none.
///
/// All spellings are equal, because they do not change what a fault does.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Spelling(BTreeMap<String, String>);

impl Spelling {
    /// Parses the next word as the quantity with this `name`, and remembers the word.
    pub(crate) fn read<'a, T>(
        &mut self,
        name: &str,
        words: &mut Words<'a>,
        parse: impl FnOnce(&mut Words<'a>) -> Parsed<T>,
    ) -> Parsed<T> {
        if let Some(word) = words.peek() {
            self.0.insert(name.into(), word.text.into());
        }
        parse(words)
    }

    /// Returns the quantity with this `name` as it was typed, or else its `value`.
    pub(crate) fn of(&self, name: &str, value: impl fmt::Display) -> String {
        let typed = self.0.get(name).cloned();
        typed.unwrap_or_else(|| value.to_string())
    }

    /// Returns the same for a sentence, which has a space before the unit.
    pub fn in_prose(&self, name: &str, value: impl fmt::Display) -> String {
        let text = self.of(name, value);
        let number = text.trim_end_matches(|last: char| last.is_alphabetic() || last == '%');
        format!("{number} {}", &text[number.len()..])
            .trim_end()
            .into()
    }
}

impl PartialEq for Spelling {
    fn eq(&self, _: &Spelling) -> bool {
        true
    }
}
