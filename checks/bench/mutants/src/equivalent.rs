//! Mutants that are as correct as the original. `equivalent.txt` lists them, each with a justification.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};

use crate::list::Mutant;

/// Returns the names of equivalent mutants, to which `check` must not object, each with its justification.
///
/// In `text`, each name stands at the start of a line. The indented line below one or more names justifies them. Lines that
/// start with `#` are comments.
pub fn parse(text: &str, mutants: &[Mutant]) -> Result<BTreeMap<String, String>> {
    let mut reasons: BTreeMap<String, String> = BTreeMap::new();
    for (line_number, line) in (1..).zip(text.lines()) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }

        if line.starts_with(' ') {
            // The line justifies all names that have no reason yet.
            for reason in reasons.values_mut().filter(|reason| reason.is_empty()) {
                *reason = line.trim().to_string();
            }
        } else if mutants.iter().any(|mutant| mutant.name == line) {
            reasons.insert(line.to_string(), String::new());
        } else {
            bail!(
                "equivalent.txt, line {line_number}: no mutant has this name; remove it if the code has changed"
            );
        }
    }

    for (name, reason) in &reasons {
        ensure!(
            !reason.is_empty(),
            "equivalent.txt: `{name}` has no reason; add it on an indented line"
        );
    }
    Ok(reasons)
}
