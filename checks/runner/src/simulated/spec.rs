//! Settings of simulated servers from the flags of the program `node`.

use raftlab_checker::gallery;
use raftlab_core::Rule;
use raftlab_model::Weakening;
use raftlab_node::protocol::{FLAGS, MAX_ENTRIES, Protocol};
use raftlab_sim::Spec;
use raftlab_units::Failure;
use raftlab_units::suggest::unknown;

use crate::simulated::host_bugs::simulated;

/// Length of a log segment in bytes: short, so that logs have many.
const SEGMENT_BYTES: u64 = 64 << 10;

/// Maximum length of a snapshot chunk in bytes: short, so that a snapshot has several.
const CHUNK_BYTES: usize = 16 << 10;

/// Default of `--election-timeout`, in microseconds.
const ELECTION_TIMEOUT_US: u64 = 1_000_000;

/// Flag that disables a rule of Raft. Only simulated servers have it.
pub const WITHOUT: &str = "--without";

/// Returns the rule that `--without` disables, if any, and the other flags.
///
/// # Errors
///
/// If there is no such rule, or simulated servers cannot run without it.
pub fn without(flags: &[String]) -> Result<(Option<Weakening>, Vec<String>), Failure> {
    let Some(at) = flags.iter().position(|flag| flag == WITHOUT) else { return Ok((None, flags.to_vec())) };
    let name = flags.get(at + 1).map_or("", String::as_str);
    let rule = match (Rule::named(name), gallery::named(name)) {
        (Some(rule), _) => Weakening::Rule(rule),
        (None, Some(counterexample)) => simulated(counterexample)?,
        (None, None) => {
            let known: Vec<_> = gallery::all().map(|own| own.name).collect();
            return Err(Failure::usage(unknown("rule", name, known)));
        }
    };
    Ok((Some(rule), [&flags[..at], &flags[at + 2..]].concat()))
}

/// Returns the rule that valid flags disable, if any.
pub fn weakening(flags: &[String]) -> Option<Weakening> {
    without(flags).ok()?.0
}

/// Returns the election timeout in the flags of any system's servers, or the default, in microseconds.
pub fn election_timeout_us(flags: &[String]) -> u64 {
    let words: Vec<&str> = flags.iter().flat_map(|flag| flag.split('=')).collect();
    let given = words.windows(2).rfind(|pair| pair[0] == "--election-timeout");
    given
        .and_then(|pair| raftlab_units::duration(pair[1]).ok())
        .map_or(ELECTION_TIMEOUT_US, raftlab_units::micros)
}

/// Returns the settings of simulated servers. They have only those flags of `node` that set how the protocol works.
///
/// # Errors
///
/// If a flag is invalid, or only real servers have it.
pub fn spec(flags: &[String]) -> Result<Spec, Failure> {
    let (mut protocol, mut words) = (Protocol::default(), flags.iter().map(String::as_str));
    while let Some(word) = words.next() {
        let (flag, value) = word.split_once('=').unwrap_or_else(|| (word, words.next().unwrap_or_default()));
        let Some((name, ..)) = FLAGS.iter().find(|(name, ..)| flag.strip_prefix("--") == Some(name)) else {
            return Err(Failure::usage(format!(
                "unexpected argument '{flag}': simulated servers do not have it. `raftlab server --help` lists the \
                 flags for `--on udp`"
            )));
        };
        let invalid = |error| Failure::usage(format!("invalid value '{value}' for '{flag}': {error}"));
        protocol.set(name, value).map_err(invalid)?;
    }
    let settings = protocol.settings(0).map_err(|error| Failure::usage(error.to_string()))?;
    Ok(Spec {
        features: protocol.features(),
        timing: settings.timing,
        disk_io: settings.disk_io,
        snapshot_entries: settings.snapshot_entries,
        max_entries: MAX_ENTRIES,
        max_chunk: CHUNK_BYTES,
        segment_bytes: SEGMENT_BYTES,
    })
}
