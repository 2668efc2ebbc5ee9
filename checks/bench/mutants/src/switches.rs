//! The mutated copy of the core, which contains all mutants at once. An environment variable selects one of them.
//!
//! `a > b` becomes `(if crate::mutant::is(7, || …) { a >= b } else { a > b })`. So one build is enough for all.
//! The closure compares the mutant with the original. In a world where they never differ, no check can notice it.

use std::cmp::Reverse;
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

/// New code before the byte `offset` of the original text.
struct Insertion {
    offset: usize,
    order: Order,
    text: String,
    part: Option<Part>,
}

/// The order of insertions at the same place, which keeps expressions nested. Each has the length of its expression.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Order {
    /// Ends come first, that of an inner expression before that of an outer one.
    End(usize),
    /// The start of an outer expression comes before that of an inner one.
    Start(Reverse<usize>),
}

impl Mutated {
    /// Writes these mutants into the file. All of them must belong to it.
    pub fn new(source: &Source, mutants: &[&Mutant]) -> Mutated {
        let mut insertions = insertions(&source.text, mutants);
        insertions.sort_by_key(|insertion| (insertion.offset, insertion.order));

        let mut mutated = Mutated {
            text: String::new(),
            places: Vec::new(),
        };
        let mut copied = 0;
        for insertion in insertions {
            mutated.text += &source.text[copied..insertion.offset];
            copied = insertion.offset;

            let start = mutated.text.len();
            mutated.text += &insertion.text;
            if let Some(part) = insertion.part {
                mutated.places.push((start..mutated.text.len(), part));
            }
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
        match &mutant.expression {
            Some(expression) => expressions.push(expression),
            None => insertions.push(early_return(mutant)),
        }
    }

    // All mutants of an expression share one chain of `if` and `else`.
    expressions.sort_by_key(|expression| (expression.range.start, expression.range.end));
    expressions.dedup();
    for expression in expressions {
        insertions.extend(switch(text, expression, mutants));
    }
    insertions
}

/// Returns the code for a mutant that replaces the body of a function.
fn early_return(mutant: &Mutant) -> Insertion {
    let number = mutant.number;
    let value = &mutant.replacement;
    Insertion {
        offset: mutant.range.start,
        order: Order::Start(Reverse(mutant.range.len())),
        text: format!("if crate::mutant::is({number}, || true) {{ return {value}; }} "),
        part: Some(Part::Mutant(number)),
    }
}

/// Returns the code around an expression that chooses between its mutants and the original.
fn switch(text: &str, expression: &Expression, mutants: &[&Mutant]) -> Vec<Insertion> {
    let range = &expression.range;
    let original = &text[range.clone()];
    // Inside a larger expression, the chain of `if` and `else` needs parentheses.
    let (open, close) = if expression.is_statement {
        ("", " }")
    } else {
        ("(", " })")
    };

    let mut insertions = Vec::new();
    let mut prepend = |text: &str, part| {
        insertions.push(Insertion {
            offset: range.start,
            order: Order::Start(Reverse(range.len())),
            text: text.to_string(),
            part,
        });
    };
    // Each mutant adds `if crate::mutant::is(NUMBER, || DIFFERS) { MUTATED } else`. It is inserted in pieces, so that a
    // compiler error can be traced either to the mutant or to its comparison with the original.
    prepend(open, None);
    for mutant in mutants {
        if mutant.expression.as_ref() != Some(expression) {
            continue;
        }

        let number = mutant.number;
        let mutated = mutated(text, mutant, expression);
        let part = Some(Part::Mutant(number));
        prepend(&format!("if crate::mutant::is({number}, || "), part);
        if mutant.is_condition {
            let comparison = format!("({mutated}) != ({original})");
            prepend(&comparison, Some(Part::Comparison(number)));
        } else {
            prepend("true", None);
        }
        prepend(&format!(") {{ {mutated} }} else "), part);
    }

    // The original stays where it is, as the last branch.
    prepend("{ ", None);
    insertions.push(Insertion {
        offset: range.end,
        order: Order::End(range.len()),
        text: close.to_string(),
        part: None,
    });
    insertions
}

/// Returns the expression after the change.
fn mutated(text: &str, mutant: &Mutant, expression: &Expression) -> String {
    let before = &text[expression.range.start..mutant.range.start];
    let after = &text[mutant.range.end..expression.range.end];
    format!("{before}{}{after}", mutant.replacement)
}
