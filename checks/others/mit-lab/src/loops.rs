//! Makes the loops of a solution interruptible.
//!
//! Go interrupts a goroutine that has run for 10 ms, so `for !done {}` is a slow way to wait, but no bug. Our scheduler
//! cannot use a timer for that, because the run would not repeat. So the loops count their iterations instead.

use std::sync::LazyLock;

use regex::{Captures, Regex};

/// Matches the header of a loop or the keyword `goto`. It matches comments and literals, too, so that the same words
/// inside of them are passed over.
const TOKENS: &str = r#"(?xs)
      //[^\n]* | /\*.*?\*/ | `[^`]*` | "(?:\\.|[^"\\])*" | '(?:\\.|[^'\\])*'
    | (?<header> \bfor\b (?: [^{}"`'] | "[^"\\]*" )* \{ )
    | (?<jump> \bgoto\b )
"#;

/// Returns Go code in which each iteration calls `raftlabLap`. Every line keeps its number.
///
/// A loop over a range is left as it is, because it ends or blocks. So is one with a comment or a brace in its header.
pub fn count_laps(code: &str) -> String {
    static PATTERN: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(TOKENS).expect("the pattern is valid"));

    let edited = PATTERN.replace_all(code, |found: &Captures<'_>| {
        let token = &found[0];
        if found.name("jump").is_some() {
            format!("raftlabLap(); {token}")
        } else if found.name("header").is_some() && is_plain_header(token) {
            format!("{token} raftlabLap();")
        } else {
            token.to_string()
        }
    });
    edited.into_owned()
}

/// Returns whether the text from `for` to the first brace is a whole header without a range.
fn is_plain_header(text: &str) -> bool {
    let is_balanced = text.matches('(').count() == text.matches(')').count();
    let has_whole_clauses = matches!(text.matches(';').count(), 0 | 2);
    let has_range = text
        .split(|c: char| !c.is_alphanumeric())
        .any(|word| word == "range");
    let has_comment = text.contains("//") || text.contains("/*");
    is_balanced && has_whole_clauses && !has_range && !has_comment
}
