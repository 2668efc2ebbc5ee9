//! Settings of the protocol, which real and simulated servers take from the same flags.

use std::num::NonZero;
use std::str::FromStr;

use raftlab_common::{duration, micros, size, switch};
use raftlab_core::{
    Compaction, DiskIo, Features, Lease, Limits, ReadMode, Span, Timing, TimingError,
};

/// Flags that [`Protocol::set`] accepts: name, placeholder of the value, and help. A flag that means the same as in
/// etcd has etcd's name.
pub const FLAGS: [(&str, &str, &str); 10] = [
    (
        "heartbeat-interval",
        "TIME",
        "Time between two heartbeats of the leader [default: 100ms]",
    ),
    (
        "election-timeout",
        "TIME",
        "Time without a leader after which a server starts an election. Each timeout is chosen at random, between \
         one and two times this value [default: 1s]",
    ),
    (
        "pre-vote",
        "BOOL",
        "Before an election, ask whether a majority would vote (dissertation 9.6) [default: true]",
    ),
    (
        "check-quorum",
        "BOOL",
        "Step down as leader if a majority does not respond (dissertation 6.2) [default: true]",
    ),
    (
        "read-mode",
        "MODE",
        "Method of linearizable reads (dissertation 6.4): `index` confirms leadership with a round of heartbeats, \
         `lease` relies on --max-clock-drift, `log` appends an entry [default: index]",
    ),
    (
        "max-clock-drift",
        "PERCENT",
        "Maximum clock drift between servers, for --read-mode lease [default: 10%]",
    ),
    (
        "snapshot-bytes",
        "SIZE",
        "Take a snapshot when the log has grown by a third of the last snapshot's size, and at least by this much \
         [default: 64MiB]",
    ),
    (
        "snapshot-count",
        "N",
        "Take a snapshot after this many log entries instead, whatever their size. With 0, a snapshot is taken only \
         when --quota-backend-bytes requires one",
    ),
    (
        "disk-io",
        "HOW",
        "When a leader sends new entries: with `parallel`, while its disk writes them (dissertation 10.2.1); with \
         `inline`, after that [default: parallel]",
    ),
    (
        "message-entries",
        "N",
        "Maximum number of log entries in one AppendEntries message [default: 1024]",
    ),
];

/// Values of the [`FLAGS`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Protocol {
    heartbeat: Span,
    election: Span,
    pre_vote: bool,
    check_quorum: bool,
    reads: Reads,
    /// Maximum clock drift between servers, as a share of the elapsed time.
    drift: f64,
    compaction: Option<Compaction>,
    disk_io: DiskIo,
    /// Maximum number of entries in one message.
    pub message_entries: usize,
}

/// Settings of a server, in addition to the core's [`Config`](raftlab_core::Config).
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Durations of the timers.
    pub timing: Timing,
    /// Seed for random election timeouts. It must differ between servers and between restarts.
    pub seed: u64,
    /// Behavior of a leader while its disk writes.
    pub disk_io: DiskIo,
    /// Policy for taking snapshots. With `None`, one is taken only when the quota demands it.
    pub compaction: Option<Compaction>,
}

/// Method by which a leader makes reads linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
enum Reads {
    Index,
    Lease,
    Log,
}

impl Default for Protocol {
    fn default() -> Protocol {
        Protocol {
            heartbeat: Span(100_000),
            election: Span(1_000_000),
            pre_vote: true,
            check_quorum: true,
            reads: Reads::Index,
            drift: 0.1,
            compaction: Some(Compaction::Bytes(64 << 20)),
            disk_io: DiskIo::Parallel,
            message_entries: Limits::default().message_entries,
        }
    }
}

impl Protocol {
    /// Sets one of the [`FLAGS`], named without its dashes.
    ///
    /// # Errors
    ///
    /// Returns what is wrong with the value, or that there is no such flag.
    pub fn set(&mut self, flag: &str, value: &str) -> Result<(), String> {
        match flag {
            "heartbeat-interval" => self.heartbeat = Span(micros(duration(value)?)),
            "election-timeout" => self.election = Span(micros(duration(value)?)),
            "pre-vote" => self.pre_vote = switch(value)?,
            "check-quorum" => self.check_quorum = switch(value)?,
            "read-mode" => self.reads = parse(value, "index, lease or log")?,
            "max-clock-drift" => self.drift = share(value)?,
            "snapshot-bytes" => self.compaction = Some(Compaction::Bytes(size(value)?)),
            "snapshot-count" => {
                let count = parse(value, "a whole number")?;
                self.compaction = (count > 0).then_some(Compaction::Entries(count));
            }
            "disk-io" => self.disk_io = disk_io(value)?,
            "message-entries" => {
                self.message_entries = NonZero::get(parse(value, "a whole number above 0")?);
            }
            _ => return Err(format!("--{flag} is not a flag of the protocol")),
        }
        Ok(())
    }

    /// Returns the settings of a replica, with `seed` for its election timeouts.
    ///
    /// # Errors
    ///
    /// Returns an error if the timeouts contradict each other.
    pub fn settings(&self, seed: u64) -> Result<Settings, TimingError> {
        let timing = Timing::new(self.heartbeat, self.election)?;
        Ok(Settings {
            timing,
            seed,
            disk_io: self.disk_io,
            compaction: self.compaction,
        })
    }

    /// Returns the optional features of the core.
    pub fn features(&self) -> Features {
        let promise = self.election;
        // `drift` is how far two servers' clocks can move apart during one `promise`.
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a share of a timeout"
        )]
        let drift = Span((raftlab_common::format::float(promise.0) * self.drift).ceil() as u64);

        let reads = match self.reads {
            Reads::Index => ReadMode::Index,
            Reads::Log => ReadMode::Log,
            Reads::Lease => ReadMode::Lease(Lease { promise, drift }),
        };

        Features {
            pre_vote: self.pre_vote,
            check_quorum: self.check_quorum,
            reads,
            ..Features::default()
        }
    }
}

/// Parses the value of a flag.
///
/// # Errors
///
/// Returns a message that says that the value must be as `expected`.
pub fn parse<T: FromStr>(value: &str, expected: &str) -> Result<T, String> {
    value.parse().map_err(|_| format!("it must be {expected}"))
}

fn disk_io(text: &str) -> Result<DiskIo, String> {
    match text {
        "parallel" => Ok(DiskIo::Parallel),
        "inline" => Ok(DiskIo::Inline),
        _ => Err("it must be parallel or inline".into()),
    }
}

/// Parses `10%` as 0.1.
fn share(text: &str) -> Result<f64, String> {
    let digits = text.strip_suffix('%').unwrap_or_default().trim();
    let number: f64 = parse(digits, "a percentage, such as 10%")?;
    if !(0.0..=100.0).contains(&number) {
        return Err(format!(
            "{number}% is out of range: the drift must be 0% to 100%"
        ));
    }
    Ok(number / 100.0)
}
