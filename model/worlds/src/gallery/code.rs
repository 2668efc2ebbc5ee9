//! The lines of the core that uphold its rules.

use raftlab_core::Rule;
use serde::Serialize;

macro_rules! source {
    ($name:literal) => {
        (
            concat!("impl/core/src/", $name),
            include_str!(concat!("../../../../impl/core/src/", $name)),
        )
    };
}

/// Files of the core in which rules are upheld.
const SOURCES: [(&str, &str); 12] = [
    source!("election.rs"),
    source!("reconfigure.rs"),
    source!("replication.rs"),
    source!("contact.rs"),
    source!("read.rs"),
    source!("lease.rs"),
    source!("snapshot.rs"),
    source!("raft.rs"),
    source!("flow.rs"),
    source!("transfer.rs"),
    source!("driver.rs"),
    source!("driver/compaction.rs"),
];

/// Code that upholds a rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Code {
    /// Path in the repository.
    pub file: &'static str,
    /// Number of the line, from 1.
    pub line: usize,
    /// The line. If an expression continues on the next ones, they are joined.
    pub text: String,
}

/// Returns the code that upholds a rule: the first line of the core with `guard!(self, Name, …)` or
/// `rule!(self, Name, …)`.
pub fn code(rule: Rule) -> Option<Code> {
    // The code names a rule by its variant: `persist-vote` is `PersistVote`. The character after the name must match
    // too, because one name can be the beginning of another.
    let words = rule.name().split('-');
    let name: String = words
        .map(|word| word[..1].to_uppercase() + &word[1..])
        .collect();
    let spellings = [",", "(", ")"].map(|end| format!(", {name}{end}"));

    for (file, source) in SOURCES {
        let lines: Vec<_> = source.lines().map(str::trim).collect();
        for (index, line) in lines.iter().enumerate() {
            if !line.contains("guard!(") && !line.contains("rule!(") {
                continue;
            }
            let text = expression(&lines[index..]);
            if spellings.iter().any(|spelling| text.contains(spelling)) {
                return Some(Code {
                    file,
                    line: index + 1,
                    text,
                });
            }
        }
    }
    None
}

/// Joins lines until all parentheses are closed.
fn expression(lines: &[&str]) -> String {
    let is_open = |text: &str| text.matches('(').count() > text.matches(')').count();
    let end = (1..lines.len())
        .find(|end| !is_open(&lines[..*end].concat()))
        .unwrap_or(1);
    lines[..end].join(" ").replace("( ", "(").replace(" )", ")")
}
