//! Mutants that are as correct as the original. `equivalent.txt` lists them, each with a justification.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};

use crate::list::Mutant;

/// Returns the names of equivalent mutants, to which `check` must not object, each with its justification.
///
/// In `text`, each name stands at the start of a line. The indented line below one or more names justifies them. Lines that
/// start with `#` are comments.
pub fn parse(text: &str, mutants: &[Mutant]) -> Result<BTreeMap<String, String>> {
    let mut arguments: BTreeMap<String, String> = BTreeMap::new();
    for (at, line) in text
        .lines()
        .enumerate()
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
    {
        if line.starts_with(' ') {
            let open = arguments
                .values_mut()
                .filter(|argument| argument.is_empty());
            open.for_each(|argument| *argument = line.trim().to_string());
        } else if mutants.iter().any(|mutant| mutant.name == line) {
            arguments.insert(line.to_string(), String::new());
        } else {
            bail!(
                "equivalent.txt, line {}: no mutant has this name; remove it if the code has changed",
                at + 1
            );
        }
    }
    for (name, argument) in &arguments {
        ensure!(
            !argument.is_empty(),
            "equivalent.txt: `{name}` has no reason; add it on an indented line"
        );
    }
    Ok(arguments)
}
