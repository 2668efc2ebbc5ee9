//! The mutated copy of the core, which contains all mutants at once. An environment variable selects one of them.
//!
//! `a > b` becomes `(if crate::mutant::is(7, || …) { a >= b } else { a > b })`. So one build is enough for all.
//! The closure compares the mutant with the original. In a world where they never differ, no check can notice it.

use std::ops::Range;

use crate::list::{Expression, Mutant, Source};

/// The module `mutant` of the mutated copy.
pub const MODULE: &str = include_str!("../core/mutant.rs");

/// A source file with mutants.
pub struct Mutated {
    /// New text.
    pub text: String,
    places: Vec<(Range<usize>, Part)>,
}

/// A piece of code that was inserted for a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The mutant itself, given by its number.
    Mutant(usize),
    /// The code that compares the result of the mutant with this number to that of the original.
    Comparison(usize),
}

/// New code before byte `at` of the original text.
struct Insertion {
    at: usize,
    /// Order of insertions at the same place: the end of an inner expression comes before that of an outer one, and
    /// all starts after that, in reverse.
    order: (bool, usize),
    text: String,
    part: Option<Part>,
}

impl Mutated {
    /// Writes these mutants into the file. All of them must belong to it.
    pub fn new(source: &Source, mutants: &[&Mutant]) -> Mutated {
        let mut insertions = insertions(&source.text, mutants);
        insertions.sort_by_key(|insertion| (insertion.at, insertion.order));
        let mut mutated = Mutated {
            text: String::new(),
            places: Vec::new(),
        };
        let mut copied = 0;
        for Insertion { at, text, part, .. } in insertions {
            mutated.text += &source.text[copied..at];
            copied = at;
            let start = mutated.text.len();
            mutated.text += &text;
            mutated
                .places
                .extend(part.map(|part| (start..mutated.text.len(), part)));
        }
        mutated.text += &source.text[copied..];
        mutated
    }

    /// Returns the new code at this byte of the new text, if any.
    pub fn part_at(&self, byte: usize) -> Option<Part> {
        self.places
            .iter()
            .find(|(place, _)| place.contains(&byte))
            .map(|(_, part)| *part)
    }
}

fn insertions(text: &str, mutants: &[&Mutant]) -> Vec<Insertion> {
    let mut insertions = Vec::new();
    let mut expressions: Vec<&Expression> = Vec::new();
    for mutant in mutants {
        let Mutant {
            number,
            range,
            replacement,
            ..
        } = mutant;
        if let Some(expression) = &mutant.expression {
            expressions.push(expression);
        } else {
            let text =
                format!("if crate::mutant::is({number}, || true) {{ return {replacement}; }} ");
            let part = Some(Part::Mutant(*number));
            insertions.push(Insertion {
                at: range.start,
                order: before(range),
                text,
                part,
            });
        }
    }
    expressions.sort_by_key(|expression| (expression.range.start, expression.range.end));
    expressions.dedup();
    for expression in expressions {
        let Range { start, end } = expression.range;
        let mut insert = |text: &str, part| {
            let order = before(&expression.range);
            insertions.push(Insertion {
                at: start,
                order,
                text: text.to_string(),
                part,
            });
        };
        let (open, close) = if expression.is_statement {
            ("", " }")
        } else {
            ("(", " })")
        };
        insert(open, None);
        for mutant in mutants
            .iter()
            .filter(|mutant| mutant.expression.as_ref() == Some(expression))
        {
            let (original, mutated) = (&text[start..end], mutated(text, mutant, expression));
            insert(
                &format!("if crate::mutant::is({}, || ", mutant.number),
                Some(Part::Mutant(mutant.number)),
            );
            if mutant.is_condition {
                insert(
                    &format!("({mutated}) != ({original})"),
                    Some(Part::Comparison(mutant.number)),
                );
            } else {
                insert("true", None);
            }
            insert(
                &format!(") {{ {mutated} }} else "),
                Some(Part::Mutant(mutant.number)),
            );
        }
        insert("{ ", None);
        insertions.push(Insertion {
            at: end,
            order: (false, end - start),
            text: close.to_string(),
            part: None,
        });
    }
    insertions
}

/// Returns the sort key of an insertion at the start of `range`: outer expressions come before inner ones.
fn before(range: &Range<usize>) -> (bool, usize) {
    (true, usize::MAX - range.len())
}

/// Returns the expression after the change.
fn mutated(text: &str, mutant: &Mutant, expression: &Expression) -> String {
    let (before, after) = (
        expression.range.start..mutant.range.start,
        mutant.range.end..expression.range.end,
    );
    format!("{}{}{}", &text[before], mutant.replacement, &text[after])
}
