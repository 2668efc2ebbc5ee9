//! The text of an expression: parsing it, and pointing at its parts.

use std::fmt;
use std::ops::Range;
use std::thread;

use cel::common::ast::Expr;
use cel::{IdedExpr, Program};

use crate::typecheck::NO_LIVENESS;

/// Maximum length of an expression, in characters. It limits the depth of the recursion in `cel` and here.
const LENGTH_MAX: usize = 2000;

/// Size of the parser's stack, in bytes. It recurses deeply, and is not optimized.
const PARSER_STACK: usize = 256 << 20;

/// Number of characters before and after a mistake that its message shows.
const CONTEXT: usize = 34;

/// Operators of other languages, each with what to write in CEL.
const FOREIGN_OPERATORS: [(&str, &str); 11] = [
    ("=>", "write `p => q` as `!p || q`"),
    ("->", "write `p -> q` as `!p || q`"),
    (" and ", "write `&&` for `and`"),
    (" or ", "write `||` for `or`"),
    (" not in ", "write `x not in list` as `!(x in list)`"),
    ("not ", "write `!` for `not`"),
    (r"/\", "write `&&` for a conjunction"),
    (r"\/", "write `||` for a disjunction"),
    (" & ", "write `&&` for a conjunction"),
    (" | ", "write `||` for a disjunction"),
    (" = ", "write `==` to compare"),
];

/// A mistake in an expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mistake {
    /// The expression, on one line.
    pub text: String,
    /// Positions of the characters that are wrong, counted from 0.
    pub span: Range<usize>,
    /// What is wrong, and what to write instead.
    pub reason: String,
}

/// A parsed expression.
pub(crate) struct Source {
    /// The text, which is one line of ASCII.
    pub text: String,
    pub program: Program,
}

impl Source {
    /// Parses an expression. Its comments and line breaks are removed first.
    pub fn parse(text: &str) -> Result<Source, Mistake> {
        let without_comments = text.lines().filter_map(|line| line.split("//").next());
        let words: Vec<_> = without_comments.flat_map(str::split_whitespace).collect();
        let text = words.join(" ");
        let mistake = |at: usize, reason: &str| Mistake {
            text: text.clone(),
            span: at..at + 1,
            reason: reason.into(),
        };

        if let Some(at) = text.chars().position(|character| !character.is_ascii()) {
            return Err(mistake(
                at,
                "write operators and quotes in ASCII, such as <=, != and \"",
            ));
        }
        if text.len() > LENGTH_MAX {
            return Err(mistake(LENGTH_MAX, "the expression is too long"));
        }

        match compile(&text) {
            Ok(program) => Ok(Source { text, program }),
            Err(at) => {
                let advice = syntax_advice(&text, at);
                Err(mistake(at, &format!("this is not valid CEL: {advice}")))
            }
        }
    }

    /// Returns the text of a part of the expression.
    pub fn text_of(&self, part: &IdedExpr) -> &str {
        &self.text[self.span(part)]
    }

    /// Returns a mistake in a part of the expression.
    pub fn mistake(&self, part: &IdedExpr, reason: impl Into<String>) -> Mistake {
        Mistake {
            text: self.text.clone(),
            span: self.span(part),
            reason: reason.into(),
        }
    }

    /// Returns the positions of a part's characters. `cel` knows only one token of each node, such as its operator.
    fn span(&self, part: &IdedExpr) -> Range<usize> {
        let mut start = self.text.len();
        let mut end = 0;
        let mut nodes = vec![part];
        while let Some(node) = nodes.pop() {
            nodes.extend(children(node));
            let Some((first, last)) = self.program.source_info().offset_for(node.id) else {
                continue;
            };

            // The token of a field is the dot before it, and that of a function is the parenthesis after it.
            let (before, after) = match &node.expr {
                Expr::Select(select) => (0, select.field.rsplit('.').next().map_or(0, str::len)),
                Expr::Call(call) if self.text[..first as usize].ends_with(&call.func_name) => {
                    (call.func_name.len(), 0)
                }
                _ => (0, 0),
            };
            start = start.min(first as usize - before);
            end = end.max(last as usize + 1 + after);
        }

        let end = end.min(self.text.len());
        self.with_brackets(start.min(end)..end)
    }

    /// Extends a span until it has the partner of each of its brackets.
    fn with_brackets(&self, Range { mut start, mut end }: Range<usize>) -> Range<usize> {
        let bytes = self.text.as_bytes();
        let depth_change = |at: usize| {
            i32::from(b"([".contains(&bytes[at])) - i32::from(b")]".contains(&bytes[at]))
        };

        let mut depth = 0;
        let mut lowest = 0;
        for at in start..end {
            depth += depth_change(at);
            lowest = lowest.min(depth);
        }

        let mut unclosed = depth - lowest;
        while unclosed > 0 && end < bytes.len() {
            unclosed += depth_change(end);
            end += 1;
        }
        while lowest < 0 && start > 0 {
            start -= 1;
            lowest += depth_change(start);
        }
        start..end
    }
}

/// Parses `text` on a thread with a large stack. An error is the position at which the parser has failed.
fn compile(text: &str) -> Result<Program, usize> {
    let parse = || {
        Program::compile(text).map_err(|errors| {
            let column = errors.errors.first().map_or(1, |error| error.pos.1);
            usize::try_from(column - 1).unwrap_or(0).min(text.len())
        })
    };
    thread::scope(|scope| {
        let parser = thread::Builder::new()
            .stack_size(PARSER_STACK)
            .spawn_scoped(scope, parse);
        // A panic of the parser counts as a mistake at the start.
        parser.map_or_else(|_| parse(), |parser| parser.join().unwrap_or(Err(0)))
    })
}

/// Returns what may be wrong with an expression that cannot be parsed from the position `at` on.
fn syntax_advice(text: &str, at: usize) -> &'static str {
    let count = |characters: [char; 2]| text.matches(characters).count();
    let foreign = FOREIGN_OPERATORS
        .iter()
        .find(|(operator, _)| text.contains(operator));
    if ["eventually ", "always ", "<>", "~>"]
        .iter()
        .any(|word| text.contains(word))
    {
        NO_LIVENESS
    } else if let Some((_, advice)) = foreign {
        advice
    } else if count(['(', '[']) != count([')', ']']) {
        "a bracket has no partner"
    } else if at == text.len() {
        "the expression ends too early"
    } else {
        "`check ask` shows the operators, and some examples"
    }
}

pub(crate) fn children(node: &IdedExpr) -> Vec<&IdedExpr> {
    match &node.expr {
        Expr::Call(call) => call
            .target
            .as_deref()
            .into_iter()
            .chain(&call.args)
            .collect(),
        Expr::Comprehension(macro_call) => vec![&macro_call.iter_range, &macro_call.loop_step],
        Expr::List(list) => list.elements.iter().collect(),
        Expr::Select(select) => vec![&select.operand],
        _ => Vec::new(),
    }
}

impl fmt::Display for Mistake {
    /// Formats the reason, and below it the mistake with its surroundings, underlined.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Range { start, end } = self.span;
        let skipped = start.saturating_sub(CONTEXT);
        let excerpt: String = self.text.chars().skip(skipped).take(2 * CONTEXT).collect();
        let head = if skipped > 0 { "  … " } else { "    " };
        let tail = if self.text.len() > skipped + 2 * CONTEXT {
            " …"
        } else {
            ""
        };

        let indent = " ".repeat(start - skipped);
        let marks = "^".repeat((end - start).clamp(1, CONTEXT));
        writeln!(f, "column {}: {}", start + 1, self.reason)?;
        write!(f, "{head}{excerpt}{tail}\n    {indent}{marks}")
    }
}
