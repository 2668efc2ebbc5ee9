//! The index of the gallery: generates `counterexamples/rules/README.md` from the headers of the traces.

use std::fmt::Write as _;

const HEAD: &str = "\
# Why each rule is needed

Each trace shows a short execution of a small, bounded cluster that violates a property when one rule is disabled. With
the rule enabled, there is no violation within the same bounds. Many of these traces stop at a broken invariant, so start with
[the stories](../README.md).

`check replay RULE` draws the saved trace of a rule. `check weaken RULE` disables the rule, and searches for a counterexample from
scratch. This page is generated from the saved traces.

If a trace stops before any guarantee falls, the guarantee comes from `check run --random --property guarantees --without RULE`.
Another seed may break another one first.
";

const WITH_DAMAGE: &str = "
## A guarantee falls

| rule | what the faulty server does | guarantee | seen in |
|---|---|---|---|
";

const WITHOUT_DAMAGE: &str = "
## No broken guarantee was found

These searches had a tenth of the budget, and can miss a violation. They do not prove that a rule is needless for safety.

| rule | what the faulty server does | effect | seen in |
|---|---|---|---|
";

/// Returns the index as Markdown.
pub fn index() -> String {
    let mut with_damage = WITH_DAMAGE.to_string();
    let mut without_damage = WITHOUT_DAMAGE.to_string();
    for entry in super::all() {
        let header = entry.header;
        let [name, instead, effect] = ["rule", "instead", "effect"].map(|key| header.name(key));
        let (table, result) = match entry.damage {
            Some(guarantee) => (&mut with_damage, guarantee.name),
            None => (&mut without_damage, effect),
        };
        let links: Vec<_> = header
            .reports()
            .map(|(report, address)| format!("[{report}]({address})"))
            .collect();
        let _ = writeln!(
            table,
            "| [{name}]({name}.trace) | {instead} | {result} | {} |",
            links.join(", ")
        );
    }
    format!("{HEAD}{with_damage}{without_damage}")
}
