//! Translates the flags of `raftlab-server` to etcd's settings.

use std::collections::BTreeMap;

use raftlab_common::{duration, micros, switch};
use serde_json::Value;

/// Flag with the path of the etcd executable. It is not passed on to etcd.
pub const PROGRAM: &str = "--etcd";

/// Returns the program that these flags choose: by default, `etcd` on PATH.
pub fn program(flags: &[String]) -> String {
    last_value(flags, PROGRAM).unwrap_or("etcd").to_string()
}

/// Returns the value of a flag. If the flag is given more than once, the last value counts.
pub fn last_value<'a>(flags: &'a [String], name: &str) -> Option<&'a str> {
    let (_, value) = pairs(flags).into_iter().rfind(|(flag, _)| *flag == name)?;
    Some(value)
}

/// Returns the names of the setting for the number of entries that stay in the log after a snapshot, 5,000 by default.
///
/// From 3.6 on, etcd lists the name in its `help`, and refuses an older one beside it. Before, the name has changed
/// within a release, and the help need not list it. But those versions ignore a name that they do not know.
pub fn catch_up(help: &str) -> &'static [&'static str] {
    if help.contains("--snapshot-catchup-entries") {
        &["snapshot-catchup-entries"]
    } else {
        &[
            "SnapshotCatchUpEntries",
            "experimental-snapshot-catch-up-entries",
        ]
    }
}

/// Returns the names and the values of flags, with `true` or `false` for a switch. A flag without a value is on.
pub fn pairs(flags: &[String]) -> Vec<(&str, &str)> {
    let words = flags.iter().flat_map(|flag| match flag.split_once('=') {
        Some((name, value)) if flag.starts_with("--") => vec![name, value],
        _ => vec![flag.as_str()],
    });
    let mut words = words.peekable();

    let mut pairs = Vec::new();
    while let Some(flag) = words.next() {
        let value = words
            .next_if(|word| !word.starts_with("--"))
            .unwrap_or("on");
        let value = match switch(value) {
            Ok(true) => "true",
            Ok(false) => "false",
            Err(_) => value,
        };
        pairs.push((flag, value));
    }
    pairs
}

/// The flags of `raftlab-server` in etcd's terms.
pub struct Translation {
    /// Settings for etcd's configuration file.
    pub settings: BTreeMap<String, Value>,
    /// A note about each flag whose effect on etcd differs in a detail.
    pub notes: Vec<String>,
    /// Why etcd cannot apply some flag, if it cannot.
    pub refusal: Option<String>,
}

/// Translates flags for the etcd with this `help`. Flags that `raftlab-server` does not have are passed on: they are etcd's own.
pub fn translate(flags: &[String], help: &str) -> Translation {
    let mut settings = BTreeMap::new();
    let mut notes = Vec::new();
    let mut refusal = None;
    for (flag, value) in pairs(flags) {
        let mut note =
            |why: &str| notes.push(format!("{flag} {value} is different on etcd: {why}"));
        let mut refuse = |why: &str| refusal = Some(not_applicable(flag, value, "etcd", why));
        let mut set = |name: &str, text: &str| {
            // Numbers and booleans must not be quoted.
            let value = serde_json::from_str(text).unwrap_or_else(|_| Value::from(text));
            settings.insert(name.to_string(), value);
        };

        let name = flag.trim_start_matches('-');
        match (name, value) {
            // `--etcd` only chooses the executable, and the other three ask for what etcd does anyway.
            ("etcd", _)
            | ("check-quorum", "true")
            | ("read-mode", "index")
            | ("fsync", "always") => {}
            // etcd expects these two durations as plain numbers of milliseconds.
            ("heartbeat-interval" | "election-timeout", _) => match duration(value) {
                Ok(time) => set(name, &(micros(time) / 1000).to_string()),
                Err(_) => set(name, value),
            },
            // etcd has two settings here: the number of entries between snapshots, and the number that stay in the log
            // after a snapshot. The second gets the flag's value. The first gets three times as much, which delays
            // compaction so that a new server can still find its entries in the log.
            ("snapshot-count", _) => {
                let tripled = match value.parse::<u64>() {
                    Ok(count) => count.saturating_mul(3).to_string(),
                    Err(_) => value.to_string(),
                };
                note(&format!(
                    "with {tripled}, a new server can still find its entries in the log"
                ));
                set(name, &tripled);
                for catch_up_name in catch_up(help) {
                    set(catch_up_name, value);
                }
            }
            ("fsync", _) => set("unsafe-no-fsync", "true"),
            ("disk-io", "inline") => {
                note("a leader sends while its disk writes, but then waits for it");
            }
            ("disk-io", _) => refuse("its servers always wait for their disks"),
            ("check-quorum", _) => {
                refuse("a leader always steps down if it hears from no majority");
            }
            ("read-mode" | "max-clock-drift", _) => refuse("its reads always ask a majority"),
            ("message-entries", _) => refuse("only its size limits a message"),
            _ => set(name, value),
        }
    }
    Translation {
        settings,
        notes,
        refusal,
    }
}

/// Says that a `system` cannot apply a flag, and why.
pub fn not_applicable(flag: &str, value: &str, system: &str, why: &str) -> String {
    format!("`{flag}={value}` is not applicable to {system}, because {why}")
}
