//! Mutants that change nothing that `check` could see. `equivalent.txt` lists them, each with a justification.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};

use crate::list::Mutant;

/// Returns the names of equivalent mutants, which `check` cannot tell from the original, each with its justification.
///
/// In `text`, a name stands at the start of a line, and its justification is on the indented lines below. Lines that
/// start with `#` are comments.
pub fn parse(text: &str, mutants: &[Mutant]) -> Result<BTreeMap<String, String>> {
    let mut arguments: BTreeMap<String, String> = BTreeMap::new();
    let mut name = String::new();
    for (at, line) in text.lines().enumerate().filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
    {
        if line.starts_with(' ') {
            let argument = arguments.entry(name.clone()).or_default();
            *argument = format!("{argument} {}", line.trim()).trim().to_string();
        } else if mutants.iter().any(|mutant| mutant.name == line) {
            name = line.to_string();
            arguments.insert(name.clone(), String::new());
        } else {
            bail!(
                "equivalent.txt, line {}: no mutant has this name; remove it if the code has changed",
                at + 1
            );
        }
    }
    for (name, argument) in &arguments {
        ensure!(!argument.is_empty(), "equivalent.txt: `{name}` has no reason; add it on an indented line");
    }
    Ok(arguments)
}
