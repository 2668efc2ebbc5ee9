//! The index of the gallery: generates `counterexamples/README.md` from the headers of the traces.

use std::fmt::Write as _;

use raftlab_common::format::grouped;

use super::{Counterexample, End, Searched, UNREACHABLE};
use crate::trace::Trace;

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

/// Returns the index as Markdown. The traces in `updated` replace the embedded ones of the same rules.
pub fn index(updated: &[Trace]) -> String {
    let mut text = HEAD.to_string();
    text += "| rule | violates | steps | states | time | rule on | way | bug | seen in | a published checker needed |\n";
    text += "|---|---|---:|---:|---:|---:|---|---|---|---|\n";
    for entry in super::all() {
        let newer = updated
            .iter()
            .find(|trace| trace.name("rule") == entry.name);
        text += &row(entry, newer.unwrap_or(entry.header));
    }

    let _ = writeln!(text, "\n## What happens\n");
    for entry in super::all() {
        let Counterexample {
            name,
            title,
            section,
            statement,
            ..
        } = entry;
        let _ = writeln!(
            text,
            "- **[{name}]({name}.trace)** {title} *{section}: {statement}*"
        );
    }

    let _ = writeln!(text, "\n## Known bugs without a trace\n");
    for (bug, reason) in UNREACHABLE {
        let _ = writeln!(text, "- `{bug}`: {reason}");
    }
    text
}

/// Formats the number of states as `391 (2,311)`.
fn size(searched: Searched) -> String {
    let Searched {
        states,
        full_states,
        ..
    } = searched;
    if states == full_states {
        grouped(states)
    } else {
        format!("{} ({})", grouped(states), grouped(full_states))
    }
}

/// Returns the line of the table for one entry.
fn row(entry: &Counterexample, header: &Trace) -> String {
    let Counterexample {
        name,
        property: violates,
        bug,
        ..
    } = entry;
    let way = header.name("way");
    let published = header.fact("published").unwrap_or_default();

    let links: Vec<_> = header
        .reports()
        .map(|(report, address)| format!("[{report}]({address})"))
        .collect();
    let seen = links.join(", ");

    let found = Searched::parse(header, "found");
    let (steps, time) = match found {
        Some(Searched {
            end: End::Violated { steps, .. },
            seconds,
            ..
        }) => (steps.to_string(), format!("{seconds:.2} s")),
        _ => (String::new(), String::new()),
    };
    let states = found.map(size).unwrap_or_default();
    let states_with_rule = Searched::parse(header, "rule on")
        .map(size)
        .unwrap_or_default();

    format!(
        "| [{name}]({name}.trace) | {violates} | {steps} | {states} | {time} | {states_with_rule} | {way} | {bug} | {seen} | {published} |\n"
    )
}
