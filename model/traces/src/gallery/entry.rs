//! Reads an entry of the gallery from the header of its trace.

use raftlab_actors::{Class, HostBug, Property, Weakening};
use raftlab_common::suggest::unknown;
use raftlab_core::Rule;

use super::Counterexample;
use crate::trace::{Trace, TraceError, columns};

/// Keys that the header of an entry can have.
const KEYS: [&str; 14] = [
    "format",
    "rule",
    "bug",
    "order",
    "way",
    "violates",
    "instead",
    "effect",
    "damage",
    "seen in",
    "published",
    "bounds",
    "found",
    "rule on",
];

/// Value of `damage` if the guided search has found no broken guarantee.
const NO_DAMAGE: &str = "none found";

/// Topics, in the order of the gallery.
const TOPICS: [&str; 8] = [
    // Elections, votes and terms.
    "elections",
    // Log replication and commit.
    "replication",
    // What a server must have on disk before it acts.
    "durability",
    // No leader is elected, nothing is committed, or a healthy leader is deposed, although no more faults happen. The
    // first entries are about elections and replication, the others about pre-vote and check-quorum.
    "liveness",
    // Membership changes, one server at a time.
    "membership",
    // A replaced leader that does not know it yet answers with old data. A read is stale if it misses a command that was
    // acknowledged before the read started. The first entries are about heartbeat rounds, the others about leases, in
    // worlds with clocks.
    "reads",
    // Snapshots and compacted logs.
    "snapshots",
    // Client retries and the state machine: a command is executed twice, or not at all. One server is enough to show it.
    "sessions",
];

impl Counterexample {
    /// Parses the header of `trace`, the text of the file `NAME.trace`. The steps are not read, and can be missing.
    ///
    /// The header has one *fact* on each line: a key, and then columns that are separated by two spaces. `rule` names
    /// the rule that is broken, `way` says how (by disabling it in the core, or by a bug in the host), `instead` says
    /// what the faulty server does, and `order` gives the entry's place in the gallery:
    ///
    /// ```text
    /// rule      ack-after-sync  §5.1, Figure 2: A follower acknowledges entries only after they are on its disk.
    /// order     durability 1
    /// way       host  AckBeforeSync
    /// instead   It acknowledges entries that are only in memory.
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if a fact is unknown, repeated, missing or invalid.
    pub fn parse(name: &'static str, trace: &'static str) -> Result<Counterexample, TraceError> {
        // Entries live as long as the program and borrow their texts from the header, so the header is leaked.
        let header: &'static Trace = Box::leak(Box::new(Trace::parse_header(trace)?));
        check_facts(header)?;

        let (rule, meaning) = columns(header.required("rule")?);
        if rule != name {
            return Err(header.error(
                "rule",
                format!("`{rule}` differs from the name of the file"),
            ));
        }

        let weakening =
            weakening(name, header.required("way")?).map_err(|why| header.error("way", why))?;
        // The core knows the section and the statement of each of its rules. For a host bug, the header must give both.
        let (section, statement) = match weakening {
            Weakening::Rule(rule) => (rule.section(), rule.statement()),
            Weakening::HostBug(_) => meaning
                .split_once(": ")
                .ok_or_else(|| header.error("rule", "expected `NAME  SECTION: STATEMENT`"))?,
        };

        let violated = header.property()?;
        Ok(Counterexample {
            name,
            bug: header.required("bug")?,
            weakening,
            section,
            statement,
            title: &header.title,
            instead: header.required("instead")?,
            property: violated.name,
            damage: damage(header, violated)?,
            bounds: header.bounds()?,
            trace,
            violated,
            order: order(header.required("order")?).map_err(|why| header.error("order", why))?,
            header,
        })
    }
}

/// Checks that all keys are known, and that only `seen in` is repeated.
fn check_facts(header: &Trace) -> Result<(), TraceError> {
    for (index, (key, value)) in header.facts.iter().enumerate() {
        let error = |reason: String| Err(TraceError::new(header.fact_lines[index], reason));

        if key == "seen in" {
            let (_, link) = columns(value);
            if link.is_empty() {
                return error("expected a name, two spaces and a link".to_string());
            }
        } else if !KEYS.contains(&key.as_str()) {
            return error(unknown("key", key, KEYS));
        } else if header.facts[..index]
            .iter()
            .any(|(earlier, _)| earlier == key)
        {
            return error(format!("the fact `{key}` is repeated"));
        }
    }
    header.required("effect").map(drop)
}

/// Returns the guarantee that falls: the `violated` property if that is one, and otherwise what the header says.
fn damage(
    header: &Trace,
    violated: &'static Property,
) -> Result<Option<&'static Property>, TraceError> {
    if violated.class == Class::Guarantee {
        return Ok(Some(violated));
    }

    let name = header.required("damage")?;
    let guarantee = Property::guarantees().find(|guarantee| guarantee.name == name);
    if guarantee.is_none() && name != NO_DAMAGE {
        let names = Property::guarantees().map(|guarantee| guarantee.name);
        return Err(header.error(
            "damage",
            unknown("guarantee", name, names.chain([NO_DAMAGE])),
        ));
    }
    Ok(guarantee)
}

/// Parses the value of `way` for the entry called `name`.
fn weakening(name: &str, way: &str) -> Result<Weakening, String> {
    match columns(way) {
        ("rule", rule) => {
            let rule = if rule.is_empty() { name } else { rule };
            let names = Rule::ALL.iter().map(|rule| rule.name());
            Rule::named(rule)
                .map(Weakening::Rule)
                .ok_or_else(|| unknown("rule of the core", rule, names))
        }
        ("host", bug) => {
            let names = HostBug::ALL.map(|bug| format!("{bug:?}"));
            match names.iter().position(|name| name == bug) {
                Some(index) => Ok(Weakening::HostBug(HostBug::ALL[index])),
                None => Err(unknown("host bug", bug, names.iter().map(String::as_str))),
            }
        }
        _ => Err(format!(
            "`{way}` is not a way: expected `rule`, `rule  NAME` or `host  NAME`"
        )),
    }
}

/// Parses the value of `order` into the position of the topic, and the position within the topic.
fn order(text: &str) -> Result<(usize, u32), String> {
    let (topic, number) = text.split_once(' ').unwrap_or((text, ""));
    let position = TOPICS
        .iter()
        .position(|known| *known == topic)
        .ok_or_else(|| unknown("topic", topic, TOPICS))?;
    let number = number
        .parse()
        .map_err(|_| format!("expected a number after `{topic}`"))?;
    Ok((position, number))
}
