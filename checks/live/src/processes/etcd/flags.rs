//! Translates the flags of `raftlab-server` to etcd's settings.

use std::collections::BTreeMap;

use raftlab_units::{duration, micros};
use serde_json::Value;

/// Flag with the path of the etcd executable. It is not passed on to etcd.
pub const PROGRAM: &str = "--etcd";

/// Returns the program that these flags choose: by default, `etcd` on PATH.
pub fn program(flags: &[String]) -> String {
    let chosen = pairs(flags).into_iter().rfind(|(flag, _)| *flag == PROGRAM);
    chosen.map_or_else(|| "etcd".into(), |(_, path)| path.to_string())
}

/// Setting for the number of entries that stay in the log after a snapshot: 5,000 by default. It has no flag.
pub const CATCH_UP: &str = "SnapshotCatchUpEntries";

/// Returns the names and the values of flags, with `true` for a flag without a value.
pub fn pairs(flags: &[String]) -> Vec<(&str, &str)> {
    let words = flags.iter().flat_map(|flag| match flag.split_once('=') {
        Some((name, value)) if flag.starts_with("--") => vec![name, value],
        _ => vec![flag.as_str()],
    });
    let (mut words, mut pairs) = (words.peekable(), Vec::new());
    while let Some(flag) = words.next() {
        pairs.push((
            flag,
            words
                .next_if(|word| !word.starts_with("--"))
                .unwrap_or("true"),
        ));
    }
    pairs
}

/// Returns the settings of etcd's configuration file, and a note about each flag that has another effect, or none.
///
/// Flags that `raftlab-server` does not have are passed on: they are etcd's own.
pub fn translate(flags: &[String]) -> (BTreeMap<String, Value>, Vec<String>) {
    let (mut settings, mut notes) = (BTreeMap::new(), Vec::new());
    for (flag, value) in pairs(flags) {
        let mut note =
            |why: &str| notes.push(format!("{flag} {value} is different on etcd: {why}"));
        let name = flag.trim_start_matches('-');
        let mut set = |name: &str, value: &str| {
            let text = || Value::String(value.to_string());
            settings.insert(
                name.to_string(),
                serde_json::from_str(value).unwrap_or_else(|_| text()),
            );
        };
        match (name, value) {
            ("etcd", _)
            | ("check-quorum", "true")
            | ("read-mode", "index")
            | ("fsync", "always") => {}
            ("heartbeat-interval" | "election-timeout", _) => match duration(value) {
                Ok(time) => set(name, &(micros(time) / 1000).to_string()),
                Err(_) => set(name, value),
            },
            ("snapshot-count", _) => {
                let first = value.parse().map_or(value.to_string(), |count: u64| {
                    count.saturating_mul(3).to_string()
                });
                note(&format!(
                    "with {first}, a new server can still find its entries in the log"
                ));
                set(name, &first);
                set(CATCH_UP, value);
            }
            ("fsync", _) => set("unsafe-no-fsync", "true"),
            ("check-quorum", _) => note("a leader always steps down if it hears from no majority"),
            ("read-mode", _) => note("reads always use ReadIndex"),
            ("max-clock-drift", _) => note("no read uses a lease"),
            ("disk-io", _) => note("a leader sends while its disk writes, but then waits for it"),
            _ => set(name, value),
        }
    }
    (settings, notes)
}
