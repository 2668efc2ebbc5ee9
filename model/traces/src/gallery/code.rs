//! The lines of the core that uphold its rules.

use raftlab_core::{Rule, SOURCE};

use crate::core_files::Code;

/// The macros that name a rule.
const MACROS: [&str; 3] = ["guard!(", "rule!(", "bug_insertion_point!("];

/// Returns the code that upholds a rule: the first line of the core in which one of the `MACROS` names it.
pub fn code(rule: Rule) -> Option<Code> {
    // The code names a rule by its variant: `persist-vote` is `PersistVote`. The character after the name must match
    // too, because one name can be the beginning of another.
    let words = rule.name().split('-');
    let name: String = words
        .map(|word| word[..1].to_uppercase() + &word[1..])
        .collect();
    let spellings = [",", "(", ")"].map(|end| format!(", {name}{end}"));

    for (file, source) in SOURCE {
        let lines: Vec<_> = source.lines().map(str::trim).collect();
        for (index, line) in lines.iter().enumerate() {
            if line.starts_with("//") || !MACROS.iter().any(|start| line.contains(start)) {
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
