//! Settings of simulated servers from the flags of the program `node`.

use clap::Parser;
use raftlab_check::failure::Failure;
use raftlab_check::gallery;
use raftlab_check::nearest::unknown;
use raftlab_core::Rule;
use raftlab_model::Weakening;
use raftlab_server::program::Flags;
use raftlab_sim::Spec;

use crate::random::host_bugs::simulated;

/// Length of a log segment in bytes: short, so that logs have many.
const SEGMENT_BYTES: u64 = 64 << 10;

/// Maximum length of a snapshot chunk in bytes: short, so that a snapshot has several.
const CHUNK_BYTES: usize = 16 << 10;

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

/// Parses additional flags of the program `node`.
///
/// # Errors
///
/// If the program would reject the flags.
pub fn spec(flags: &[String]) -> Result<Spec, Failure> {
    // Required flags that make no difference in the simulator.
    let always = "node --name n1 --data-dir simulated --listen-peer 127.0.0.1:1 --listen-http 127.0.0.1:2 \
                  --initial-cluster n1=127.0.0.1:1 --cluster-key-file none";
    let all = always.split_whitespace().map(String::from).chain(flags.iter().cloned());
    let flags = Flags::try_parse_from(all).map_err(|error| {
        let text = error.render().to_string();
        let first = text.lines().next().unwrap_or_default().trim_start_matches("error: ").to_string();
        Failure::usage(first)
    })?;
    let options =
        flags.options().map_err(|error| Failure { exit: error.exit_code(), message: error.to_string() })?;
    Ok(Spec {
        features: options.config.features(),
        timing: options.settings.timing,
        disk_io: options.settings.disk_io,
        snapshot_entries: options.settings.snapshot_entries,
        max_entries: options.config.max_entries(),
        max_chunk: CHUNK_BYTES,
        segment_bytes: SEGMENT_BYTES,
    })
}
