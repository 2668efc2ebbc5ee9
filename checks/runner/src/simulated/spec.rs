//! Settings of simulated servers from the flags of `raftlab-server`.

use std::num::{NonZero, NonZeroUsize};

use raftlab_checker::gallery;
use raftlab_core::{Features, Limits, Rule, Span, Time};
use raftlab_model::Weakening;
use raftlab_node::kv::SESSIONS_MAX;
use raftlab_node::node::NodeLimits;
use raftlab_node::protocol::{FLAGS, Protocol, parse};
use raftlab_node::wire::{self, ETHERNET_MTU};
use raftlab_sim::{Bandwidth, Durations, Latency, Spec};
use raftlab_units::{Failure, duration, micros, size};

use crate::simulated::host_bugs::{Defect, simulated};
use crate::simulated::procedure_bugs::ProcedureBug;

/// Length of a log segment in bytes: short, so that logs have many.
const SEGMENT_BYTES: u64 = 64 << 10;

/// Default of `--election-timeout`, in microseconds.
const ELECTION_TIMEOUT_US: u64 = 1_000_000;

/// Flag that disables a rule of Raft. Only simulated servers have it.
pub const WITHOUT: &str = "--without";

/// Returns the rule that `--without` disables, if any, and the other flags.
///
/// # Errors
///
/// If there is no such rule, or simulated servers cannot run without it.
pub fn without(flags: &[String]) -> Result<(Option<Defect>, Vec<String>), Failure> {
    let Some(at) = flags.iter().position(|flag| flag == WITHOUT) else {
        return Ok((None, flags.to_vec()));
    };
    let name = flags.get(at + 1).map_or("", String::as_str);
    let defect = match (Rule::named(name), ProcedureBug::named(name)) {
        (Some(rule), _) => Defect::OfModel(Weakening::Rule(rule)),
        (_, Some(bug)) => Defect::OfProcedure(bug),
        _ => Defect::OfModel(simulated(gallery::find(name)?)?),
    };
    Ok((Some(defect), [&flags[..at], &flags[at + 2..]].concat()))
}

/// Returns the rule that valid flags disable, if any.
pub fn weakening(flags: &[String]) -> Option<Weakening> {
    match without(flags).ok()?.0? {
        Defect::OfModel(weakening) => Some(weakening),
        Defect::OfProcedure(_) => None,
    }
}

/// Returns the bug in an operator's procedures that valid flags inject, if any.
pub fn procedure_bug(flags: &[String]) -> Option<ProcedureBug> {
    match without(flags).ok()?.0? {
        Defect::OfProcedure(bug) => Some(bug),
        Defect::OfModel(_) => None,
    }
}

/// Returns the maximum number of sessions in the flags of simulated servers. Returns `None` for the flags of others.
pub fn sessions_max(flags: &[String]) -> Option<NonZeroUsize> {
    Some(settings(&without(flags).ok()?.1).ok()?.spec.sessions_max)
}

/// Returns the election timeout in the flags of any system's servers, or the default, in microseconds.
pub fn election_timeout_us(flags: &[String]) -> u64 {
    let words: Vec<&str> = flags.iter().flat_map(|flag| flag.split('=')).collect();
    let given = words
        .windows(2)
        .rfind(|pair| pair[0] == "--election-timeout");
    given
        .and_then(|pair| duration(pair[1]).ok())
        .map_or(ELECTION_TIMEOUT_US, micros)
}

/// Settings of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Settings of the servers.
    pub spec: Spec,
    /// Links and disks: `--link-latency 100us..400us`, `--sync-latency 200us..700us`, `--link-bandwidth 125MB` and
    /// `--disk-bandwidth 250MB` (per second), and `--reorder true` if datagrams overtake each other. With `--buggify 20s`, rare events
    /// are frequent for that long, and clients differ ([`raftlab_sim::buggify`]).
    pub durations: Durations,
    /// True if the clients of a load are pinned, so that every server receives requests all the time: `--pin-clients true`.
    /// A pinned client only writes or only reads, at one server and without retries. The last client is never pinned.
    pub pins_clients: bool,
    /// Number of the cores' inputs, plus the log entries in them, after which the run is stopped: `--max-inputs N`.
    pub inputs_max: u64,
}

/// Returns the settings of a simulation. Its servers have the flags of the protocol, and some that real servers lack:
/// `--disregard-votes BOOL` (dissertation 4.2.3), `--message-entries N`, `--chunk-bytes N`,
/// `--window-bytes N` or `MIN..MAX`, `--kept-bytes N` (entries behind a snapshot), `--segment-bytes N`, `--max-sessions N`,
/// and the [limits of a node](NodeLimits): `--max-uncommitted N`, `--max-wait TIME` and `--applied-at-once N`.
///
/// # Errors
///
/// If a flag is invalid, or only real servers have it.
pub fn settings(flags: &[String]) -> Result<Settings, Failure> {
    const NUMBER: &str = "a whole number above 0";
    const BOOL: &str = "true or false";
    let (mut protocol, mut durations) = (Protocol::default(), Durations::default());
    let (mut limits, mut chunk_bytes, mut segment_bytes) = (Limits::default(), None, SEGMENT_BYTES);
    let (mut disregard_votes, mut pins_clients, mut inputs_max) = (false, false, u64::MAX);
    let mut node_limits = NodeLimits::default();
    let mut sessions_max = SESSIONS_MAX;
    let mut words = flags.iter().map(String::as_str);
    while let Some(word) = words.next() {
        let (flag, value) = word
            .split_once('=')
            .unwrap_or_else(|| (word, words.next().unwrap_or_default()));
        let set = match flag.strip_prefix("--").unwrap_or_default() {
            "disregard-votes" => parse(value, BOOL).map(|value| disregard_votes = value),
            "message-entries" => {
                parse(value, NUMBER).map(|value| limits.message_entries = NonZero::get(value))
            }
            "chunk-bytes" => {
                parse(value, NUMBER).map(|value| chunk_bytes = Some(NonZero::get(value)))
            }
            "window-bytes" => window(value)
                .map(|range| (limits.window_bytes_min, limits.window_bytes_max) = range),
            "max-uncommitted" => {
                parse(value, NUMBER).map(|value| node_limits.uncommitted = NonZero::get(value))
            }
            "max-wait" => duration(value).map(|time| node_limits.wait = Span(micros(time))),
            "applied-at-once" => {
                parse(value, NUMBER).map(|value| node_limits.applied_at_once = NonZero::get(value))
            }
            "max-sessions" => parse(value, NUMBER).map(|value| sessions_max = value),
            "kept-bytes" => size(value).map(|bytes| limits.kept_bytes = bytes),
            "segment-bytes" => {
                parse(value, NUMBER).map(|value| segment_bytes = NonZero::get(value))
            }
            "link-latency" => latency(value, durations.link).map(|value| durations.link = value),
            "sync-latency" => latency(value, durations.sync).map(|value| durations.sync = value),
            "link-bandwidth" => bandwidth(value).map(|value| durations.link_bandwidth = value),
            "disk-bandwidth" => bandwidth(value).map(|value| durations.disk_bandwidth = value),
            "reorder" => parse(value, BOOL).map(|value| durations.reorders = value),
            "buggify" => duration(value).map(|time| durations.buggify.until = Time(micros(time))),
            "pin-clients" => parse(value, BOOL).map(|value| pins_clients = value),
            "max-inputs" => parse(value, NUMBER).map(|value| inputs_max = NonZero::get(value)),
            name if FLAGS.iter().any(|(known, ..)| *known == name) => protocol.set(name, value),
            _ => return Err(unknown_flag(flag)),
        };
        set.map_err(|error| {
            Failure::usage(format!("invalid value '{value}' for '{flag}': {error}"))
        })?;
    }
    let node = protocol
        .settings(0)
        .map_err(|error| Failure::usage(error.to_string()))?;
    let (timing, disk_io, compaction) = (node.timing, node.disk_io, node.compaction);
    let chunk_bytes_max = wire::limits(u16::MAX).chunk_bytes;
    if let Some(bytes) = chunk_bytes.filter(|bytes| *bytes > chunk_bytes_max) {
        return Err(Failure::usage(format!(
            "invalid value '{bytes}' for '--chunk-bytes': a datagram holds at most {chunk_bytes_max}"
        )));
    }
    let usual = wire::limits(protocol.mtu.unwrap_or(ETHERNET_MTU));
    (limits.message_bytes, limits.chunk_bytes) = (
        usual.message_bytes,
        chunk_bytes.unwrap_or(usual.chunk_bytes),
    );
    let features = Features {
        disregard_votes,
        ..protocol.features()
    };
    let spec = Spec {
        features,
        timing,
        disk_io,
        compaction,
        limits,
        segment_bytes,
        node_limits,
        sessions_max,
    };
    Ok(Settings {
        spec,
        durations,
        pins_clients,
        inputs_max,
    })
}

fn unknown_flag(flag: &str) -> Failure {
    Failure::usage(format!(
        "unexpected argument '{flag}': simulated servers do not have it. `raftlab run --help` lists the simulator's own \
         flags, and `raftlab server --help` those for `--on udp`"
    ))
}

/// Parses the smallest and the largest size of a window, in bytes. A single size is both.
fn window(text: &str) -> Result<(u64, u64), String> {
    let (min, max) = text.split_once("..").unwrap_or((text, text));
    Ok((size(min)?, size(max)?))
}

/// Parses a size per second.
fn bandwidth(text: &str) -> Result<Bandwidth, String> {
    let bytes = size(text)?;
    (bytes >= 1000)
        .then_some(Bandwidth(bytes))
        .ok_or("it must be at least 1KB, per second".into())
}

/// Parses the range of a latency. Outliers remain as rare as they `were`.
fn latency(text: &str, were: Latency) -> Result<Latency, String> {
    let (min, max) = text.split_once("..").unwrap_or((text, text));
    let [min, max] = [duration(min)?, duration(max)?].map(|time| Span(micros(time)));
    let is_valid = Span(0) < min && min <= max && max <= Span(10_000_000);
    is_valid
        .then_some(Latency { min, max, ..were })
        .ok_or("it must be a range within 1us..10s".into())
}
