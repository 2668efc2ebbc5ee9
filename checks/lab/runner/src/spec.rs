//! What the flags of `raftlab-server` mean: to the simulator, and to the judge of a run.

use std::num::{NonZero, NonZeroUsize};

use raftlab_actors::{HostBug, Weakening};
use raftlab_api::protocol::{FLAGS, Protocol, parse};
use raftlab_common::suggest::similar;
use raftlab_common::{Failure, duration, micros, size, switch};
use raftlab_core::{Features, Limits, Rule, Span, Time};
use raftlab_replica::network::wire;
use raftlab_replica::replica::ReplicaLimits;
use raftlab_replica::store::SESSIONS_MAX;
use raftlab_sim::{Bandwidth, Durations, Latency, Spec};
use raftlab_traces::gallery::{self, Counterexample};

/// Length of a log segment in bytes: short, so that logs have many.
const SEGMENT_BYTES: u64 = 64 << 10;

/// Flag that disables a rule of Raft. Only servers that the lab starts have it.
pub const WITHOUT: &str = "--without";

/// Returns the rule that `--without` disables, if any, and the other flags.
///
/// # Errors
///
/// If there is no such rule, or simulated servers cannot run without it.
pub fn without(flags: &[String]) -> Result<(Option<Weakening>, Vec<String>), Failure> {
    let Some(position) = flags.iter().position(|flag| flag == WITHOUT) else {
        return Ok((None, flags.to_vec()));
    };

    let name = flags.get(position + 1).map_or("", String::as_str);
    let weakening = match Rule::named(name) {
        Some(rule) => Weakening::Rule(rule),
        None => simulated(gallery::find(name)?)?,
    };
    let other_flags = [&flags[..position], &flags[position + 2..]].concat();
    Ok((Some(weakening), other_flags))
}

/// Returns why simulated servers cannot have this bug, or `None` if they can.
pub fn why_impossible(weakening: Weakening) -> Option<&'static str> {
    let Weakening::HostBug(bug) = weakening else {
        return None;
    };
    match bug {
        HostBug::RestartAppliesLog | HostBug::RewriteAfterError => {
            Some("the bug is inside the core, where no rule can be disabled to cause it")
        }
        HostBug::AnswersBeforeApply => {
            Some("the bug is between core and state machine, inside a real replica")
        }
        HostBug::EffectsOutliveApplied
        | HostBug::ApplyErrorSwallowed
        | HostBug::CommittedTakenForApplied
        | HostBug::SnapshotWithoutSessions => {
            Some("the bug is in the model's state machine, and real replicas have their own")
        }
        HostBug::CompactedBeforeSnapshot => {
            Some("the bug leaves a disk state that a real log cannot represent")
        }
        _ => None,
    }
}

/// Returns the disabled rule or injected bug of a counterexample, for use in the simulator.
///
/// # Errors
///
/// If the simulator cannot reproduce the bug.
pub fn simulated(counterexample: &Counterexample) -> Result<Weakening, Failure> {
    let Counterexample {
        name, weakening, ..
    } = *counterexample;
    match why_impossible(weakening) {
        None => Ok(weakening),
        Some(why) => Err(Failure::usage(format!(
            "{name} is not simulated: {why}; see `check weaken {name}`"
        ))),
    }
}

/// What the judge of a run must know of its servers' first flags.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Given {
    /// The rule that is disabled, or the bug that is injected.
    pub weakening: Option<Weakening>,
    /// Maximum number of sessions of simulated servers. `None` for the flags of others.
    pub sessions_max: Option<NonZeroUsize>,
    /// True if reads rely on leases.
    pub has_leases: bool,
    /// True if the servers are held at their start.
    pub is_held: bool,
}

/// The timers of any system's servers, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Minimum election timeout.
    pub election_us: u64,
    /// Time between two heartbeats.
    pub heartbeat_us: u64,
}

impl Given {
    /// Reads valid flags.
    pub fn of(flags: &[String]) -> Given {
        let (weakening, others) = without(flags).unwrap_or_default();
        Given {
            weakening,
            sessions_max: settings(&others)
                .ok()
                .map(|settings| settings.spec.sessions_max),
            has_leases: flags.iter().any(|flag| flag.ends_with("lease")),
            is_held: raftlab_scenario::holds(flags),
        }
    }
}

impl Timing {
    /// The timers without any flag.
    pub const DEFAULT: Timing = Timing {
        election_us: 1_000_000,
        heartbeat_us: 100_000,
    };

    /// Returns the timers after these flags have replaced earlier ones.
    #[must_use]
    pub fn with(self, flags: &[String]) -> Timing {
        let words: Vec<&str> = flags.iter().flat_map(|flag| flag.split('=')).collect();
        let given = |name: &str| {
            let [_, value] = words.array_windows().rfind(|[flag, _]| *flag == name)?;
            duration(value).ok().map(micros)
        };
        Timing {
            election_us: given("--election-timeout").unwrap_or(self.election_us),
            heartbeat_us: given("--heartbeat-interval").unwrap_or(self.heartbeat_us),
        }
    }

    /// Returns the longest wait that cannot start an election: a vote needs two messages and a write within one timeout.
    pub fn margin_us(self) -> u64 {
        self.election_us / 3
    }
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
    /// True if the servers are [held](raftlab_replica::faults::hold) until they are healed: `--held true`.
    pub is_held: bool,
    /// Number of the cores' inputs, plus the log entries in them, after which the run is stopped: `--max-inputs N`.
    pub inputs_max: u64,
}

/// Returns the settings of a simulation. Its servers have the flags of the protocol, and some that real servers lack:
/// `--disregard-votes BOOL` (dissertation 4.2.3), `--message-bytes N`, `--chunk-bytes N`,
/// `--window-bytes N` or `MIN..MAX`, `--kept-bytes N` (entries behind a snapshot), `--segment-bytes N`, `--max-sessions N`,
/// and the [limits of a replica](ReplicaLimits): `--max-uncommitted N`, `--max-wait TIME` and `--applied-at-once N`.
///
/// # Errors
///
/// If a flag is invalid, or only real servers have it.
pub fn settings(flags: &[String]) -> Result<Settings, Failure> {
    let mut values = FlagValues::new();
    let mut words = flags.iter().map(String::as_str);
    while let Some(word) = words.next() {
        let (flag, value) = match word.split_once('=') {
            Some(flag_and_value) => flag_and_value,
            None => (word, words.next().unwrap_or_default()),
        };

        let name = flag.strip_prefix("--").unwrap_or_default();
        match values.set(name, value) {
            Ok(()) => {}
            Err(FlagError::Unknown) => return Err(unknown_flag(flag)),
            Err(FlagError::Invalid(why)) => {
                let message = format!("invalid value '{value}' for '{flag}': {why}");
                return Err(Failure::usage(message));
            }
        }
    }

    Ok(Settings {
        spec: values.spec()?,
        durations: values.durations,
        pins_clients: values.pins_clients,
        is_held: values.is_held,
        inputs_max: values.inputs_max,
    })
}

/// The values of all flags, before they are checked against each other.
struct FlagValues {
    protocol: Protocol,
    disregard_votes: bool,
    limits: Limits,
    segment_bytes: u64,
    replica_limits: ReplicaLimits,
    sessions_max: NonZeroUsize,
    durations: Durations,
    pins_clients: bool,
    is_held: bool,
    inputs_max: u64,
}

/// Reason why a flag cannot be set.
enum FlagError {
    Unknown,
    /// The text says what is wrong with the value.
    Invalid(String),
}

impl From<String> for FlagError {
    fn from(why: String) -> FlagError {
        FlagError::Invalid(why)
    }
}

impl FlagValues {
    /// Returns the defaults.
    fn new() -> FlagValues {
        FlagValues {
            protocol: Protocol::default(),
            disregard_votes: false,
            limits: wire::limits(),
            segment_bytes: SEGMENT_BYTES,
            replica_limits: ReplicaLimits::default(),
            sessions_max: SESSIONS_MAX,
            durations: Durations::default(),
            pins_clients: false,
            is_held: false,
            inputs_max: u64::MAX,
        }
    }

    /// Sets the flag with this name, which is given without its dashes.
    fn set(&mut self, name: &str, value: &str) -> Result<(), FlagError> {
        const NUMBER: &str = "a whole number above 0";
        let FlagValues {
            limits,
            replica_limits,
            durations,
            ..
        } = self;

        match name {
            // The core.
            "disregard-votes" => self.disregard_votes = switch(value)?,
            "message-bytes" => limits.message_bytes = NonZero::get(parse(value, NUMBER)?),
            "chunk-bytes" => limits.chunk_bytes = NonZero::get(parse(value, NUMBER)?),
            "window-bytes" => (limits.window_bytes_min, limits.window_bytes_max) = window(value)?,
            "kept-bytes" => limits.kept_bytes = size(value)?,

            // The replica and its log.
            "max-uncommitted" => replica_limits.uncommitted = NonZero::get(parse(value, NUMBER)?),
            "max-wait" => replica_limits.wait = Span(micros(duration(value)?)),
            "applied-at-once" => {
                replica_limits.applied_at_once = NonZero::get(parse(value, NUMBER)?);
            }
            "max-sessions" => self.sessions_max = parse(value, NUMBER)?,
            "segment-bytes" => self.segment_bytes = NonZero::get(parse(value, NUMBER)?),

            // The simulation around them.
            "link-latency" => durations.link = latency(value, durations.link)?,
            "sync-latency" => durations.sync = latency(value, durations.sync)?,
            "link-bandwidth" => durations.link_bandwidth = bandwidth(value)?,
            "disk-bandwidth" => durations.disk_bandwidth = bandwidth(value)?,
            "reorder" => durations.reorders = switch(value)?,
            "buggify" => durations.buggify.until = Time(micros(duration(value)?)),
            "pin-clients" => self.pins_clients = switch(value)?,
            "held" => self.is_held = switch(value)?,
            "max-inputs" => self.inputs_max = NonZero::get(parse(value, NUMBER)?),

            // The remaining flags are settings of the protocol, such as `election-timeout`.
            _ if FLAGS.iter().any(|(known, ..)| *known == name) => {
                self.protocol.set(name, value)?;
            }
            _ => return Err(FlagError::Unknown),
        }
        Ok(())
    }

    /// Returns the settings of the servers, or fails if the flags do not fit together.
    fn spec(&self) -> Result<Spec, Failure> {
        // The seed is not used: the simulation draws one for each start of a server.
        let unused_seed = 0;
        let replica = self
            .protocol
            .settings(unused_seed)
            .map_err(|error| Failure::usage(error.to_string()))?;

        Ok(Spec {
            features: Features {
                disregard_votes: self.disregard_votes,
                ..self.protocol.features()
            },
            timing: replica.timing,
            disk_io: replica.disk_io,
            compaction: replica.compaction,
            limits: Limits {
                message_entries: self.protocol.message_entries,
                ..self.limits
            },
            segment_bytes: self.segment_bytes,
            replica_limits: self.replica_limits,
            sessions_max: self.sessions_max,
        })
    }
}

fn unknown_flag(flag: &str) -> Failure {
    let name = flag.trim_start_matches('-');
    let advice = match similar(name, FLAGS.map(|(name, ..)| name)).first() {
        Some(meant) => format!("Did you mean `{meant}`?"),
        None => "`raftlab help run` lists the simulator's own flags, and `raftlab man` those for `--on udp`".into(),
    };
    Failure::usage(format!("simulated servers have no flag `{name}`. {advice}"))
}

/// Parses the smallest and the largest size of a window, in bytes. A single size is both.
fn window(text: &str) -> Result<(u64, u64), String> {
    let (min, max) = text.split_once("..").unwrap_or((text, text));
    Ok((size(min)?, size(max)?))
}

/// Parses a size per second.
fn bandwidth(text: &str) -> Result<Bandwidth, String> {
    let bytes = size(text)?;
    if bytes < 1000 {
        return Err("it must be at least 1KB, per second".into());
    }
    Ok(Bandwidth(bytes))
}

/// Parses the range of a latency. Outliers remain as rare as they are in `previous`.
fn latency(text: &str, previous: Latency) -> Result<Latency, String> {
    let (min, max) = text.split_once("..").unwrap_or((text, text));
    let min = Span(micros(duration(min)?));
    let max = Span(micros(duration(max)?));
    let is_valid = Span(0) < min && min <= max && max <= Span(10_000_000);
    if !is_valid {
        return Err("it must be a range within 1us..10s".into());
    }
    Ok(Latency {
        min,
        max,
        ..previous
    })
}
