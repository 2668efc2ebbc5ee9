//! The index of the gallery: generates `counterexamples/README.md` from the traces next to it.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use crate::failure::Failure;
use crate::gallery::{self, UNREACHABLE};
use crate::trace::{Trace, columns};

const HEAD: &str = "\
# Counterexamples

Each trace disables one rule of Raft and shows the shortest execution that violates a property without it.
`check replay FILE` replays a trace and draws it, and `check weaken RULE` finds it again. The searches start from the
initial state and go breadth first, so no execution is shorter.

`check weaken all --write` generates the traces and this page. The columns:

- *way*: how the rule is disabled. `rule` skips a guard in the core. `host` leaves the core intact, but adds a bug to the
  program around it, such as a disk that loses writes.
- *states* and *time*: distinct states and seconds until the violation, with one thread.
- *rule on*: distinct states of the same world with the rule enabled. It was explored completely, without a violation.
- *bug*: what the linked reports have in common.

States that differ only in the names of the servers count once; the number in parentheses counts them all. *States* can
exceed *rule on*: if a disabled rule can give old messages an effect again, the search has to keep them.

";

/// Returns the paths of all `.trace` files in `gallery`, sorted by name.
///
/// # Errors
///
/// Fails if the directory cannot be read.
pub fn traces(gallery: &Path) -> Result<Vec<PathBuf>, Failure> {
    let entries = fs::read_dir(gallery).map_err(|error| Failure::at(gallery, &error))?;
    let mut paths: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "trace"));
    paths.sort();
    Ok(paths)
}

/// Writes the index of the directory `gallery` to its `README.md`.
///
/// # Errors
///
/// Fails if a trace cannot be read or the index cannot be written.
pub fn write(gallery: &Path) -> Result<(), Failure> {
    let path = gallery.join("README.md");
    fs::write(&path, render(gallery)?).map_err(|error| Failure::at(&path, &error))
}

/// Returns the index of `gallery` as Markdown.
///
/// # Errors
///
/// Fails if a trace cannot be read.
pub fn render(gallery: &Path) -> Result<String, Failure> {
    let mut traces = traces(gallery)?.into_iter().map(|path| read(&path)).collect::<Result<Vec<_>, _>>()?;
    let order =
        |trace: &Trace| gallery::all().position(|counterexample| Some(counterexample.name) == rule(trace));
    traces.sort_by_key(order);
    let mut text = HEAD.to_string();
    text += "| rule | violates | steps | states | time | rule on | way | bug | seen in | a published checker needed |\n";
    text += "|---|---|---:|---:|---:|---:|---|---|---|---|\n";
    for trace in &traces {
        text += &row(trace);
    }
    let _ = writeln!(text, "\n## What happens\n");
    for trace in &traces {
        let name = rule(trace).unwrap_or_default();
        let rule = trace.fact("rule").and_then(|fact| fact.split_once("  ")).map_or("", |(_, rule)| rule);
        let _ = writeln!(text, "- **[{name}]({name}.trace)** {} *{rule}*", trace.title);
    }
    let _ = writeln!(text, "\n## Known bugs without a trace\n");
    for row in UNREACHABLE {
        let _ = writeln!(text, "- `{}`: {}", row.bug, row.reason);
    }
    Ok(text)
}

fn read(path: &Path) -> Result<Trace, Failure> {
    let text = fs::read_to_string(path).map_err(|error| Failure::at(path, &error))?;
    text.parse().map_err(|error| Failure::data(format!("{}: {error}", path.display())))
}

fn rule(trace: &Trace) -> Option<&str> {
    trace.fact("rule")?.split_whitespace().next()
}

fn row(trace: &Trace) -> String {
    let fact = |key| trace.fact(key).unwrap_or_default();
    let part = |key, at| fact(key).split(" · ").nth(at).unwrap_or_default();
    let name = rule(trace).unwrap_or_default();
    let violates = columns(fact("violates")).0;
    let seen: Vec<_> =
        trace.facts.iter().filter(|(key, _)| key == "seen in").map(|(_, value)| link(value)).collect();
    let steps = part("found", 0);
    let steps = steps.replace(" steps", "").replace(", shortest", "");
    let count = |key| part(key, 1).replace(" states", "").replace(" without symmetry", "");
    let (states, whole) = (count("found"), count("rule on"));
    format!(
        "| [{name}]({name}.trace) | {violates} | {steps} | {states} | {} | {whole} | {} | {} | {} | {} |\n",
        part("found", 2),
        columns(fact("way")).0,
        fact("bug"),
        seen.join(", "),
        fact("published"),
    )
}

/// Turns `name  address` into a Markdown link.
fn link(seen: &str) -> String {
    seen.split_once("  ").map_or(seen.to_string(), |(name, address)| format!("[{name}]({address})"))
}
