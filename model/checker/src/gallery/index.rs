//! The index of the gallery: generates `counterexamples/README.md` from the headers of the traces.

use std::fmt::Write as _;

use raftlab_units::format::grouped;

use super::{Counterexample, End, Searched, UNREACHABLE};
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

/// Returns the index as Markdown. The traces in `updated` replace the embedded ones of the same rules.
pub fn index(updated: &[Trace]) -> String {
    let newest = |entry: &'static Counterexample| {
        (
            entry,
            updated
                .iter()
                .find(|trace| trace.name("rule") == entry.name)
                .unwrap_or(entry.header),
        )
    };
    let mut text = HEAD.to_string();
    text += "| rule | violates | steps | states | time | rule on | way | bug | seen in | a published checker needed |\n";
    text += "|---|---|---:|---:|---:|---:|---|---|---|---|\n";
    text.extend(
        super::all()
            .map(newest)
            .map(|(entry, header)| row(entry, header)),
    );
    let _ = writeln!(text, "\n## What happens\n");
    for Counterexample {
        name,
        title,
        section,
        statement,
        ..
    } in super::all()
    {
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
fn size(
    Searched {
        states,
        full_states,
        ..
    }: Searched,
) -> String {
    if states == full_states {
        grouped(states)
    } else {
        format!("{} ({})", grouped(states), grouped(full_states))
    }
}

fn row(entry: &Counterexample, header: &Trace) -> String {
    let fact = |key| header.fact(key).unwrap_or_default();
    let Counterexample {
        name,
        property: violates,
        bug,
        ..
    } = entry;
    let seen = header
        .facts
        .iter()
        .filter(|(key, _)| *key == "seen in")
        .map(|(_, value)| columns(value));
    let seen: Vec<_> = seen
        .map(|(name, address)| format!("[{name}]({address})"))
        .collect();
    let [found, with_rule] = ["found", "rule on"].map(|key| Searched::parse(header, key));
    let (steps, time) = match found {
        Some(Searched {
            end: End::Violated { steps, .. },
            seconds,
            ..
        }) => (steps.to_string(), format!("{seconds:.2} s")),
        _ => Default::default(),
    };
    let [states, whole] = [found, with_rule].map(|searched| searched.map(size).unwrap_or_default());
    let (way, seen, published) = (header.name("way"), seen.join(", "), fact("published"));
    format!(
        "| [{name}]({name}.trace) | {violates} | {steps} | {states} | {time} | {whole} | {way} | {bug} | {seen} | {published} |\n"
    )
}
