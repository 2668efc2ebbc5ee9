//! Records of a journal and their encoding. The tables in [`journal`](super) describe the format.

use raftlab_core::{
    Config, ConfigError, DiskIo, Durable, Effects, Features, Index, Input, Limits, LogId, Part,
    Raft, Term, Time, Voters,
};
use serde::{Deserialize, Serialize};

use crate::storage::wal::Identity;

/// Length of the file header.
pub const FILE_HEAD_BYTES: usize = 72;

/// Length of a record header.
pub const HEAD_BYTES: usize = 12;

/// Format that this program writes and reads.
///
/// A journal contains inputs of the core. So the format changes with the core's messages and with [`Durable`].
pub const FORMAT: u32 = 4;

pub const MAGIC: &[u8; 8] = b"raftjnl\n";

/// Header of a journal file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// Cluster and server that the journal belongs to.
    pub identity: Identity,
    /// Number of the recorded incarnation of the server, from 1.
    pub incarnation: u64,
}

/// Kind of record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::FromRepr)]
#[repr(u8)]
pub enum Kind {
    /// Start of the server process.
    Begin = 1,
    /// Step of the core.
    Step = 2,
    /// Output of the driver, taken by the host.
    Output = 3,
    /// Clean stop of the process.
    End = 4,
    /// Input in which the core panicked.
    Unfinished = 5,
}

/// Record of a journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// Start of the server process, with the settings and disk contents that the core started from.
    CoreStart(Box<CoreStart>),
    /// Input of the core, and a summary of its result. The summary is never `None` in a record read from a file.
    Step(RecordedInput, Option<StepDigest>),
    /// The host took the output of the driver: its messages, its batch for the disk, and its committed entries.
    Output,
    /// Input in which the core panicked.
    Unfinished(RecordedInput),
    /// Clean stop of the process.
    End {
        /// Number of steps in this incarnation.
        steps: u64,
    },
}

/// First record of a journal: the settings and disk contents that the core started from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoreStart {
    /// Real time of the start, in microseconds on the machine's monotonic clock.
    pub real_time: u64,
    /// Settings of the core.
    pub config: CoreConfig,
    /// Contents of the disk at the start.
    pub durable: Durable,
    /// Digest of recovery, if recorded.
    pub outcome: Option<StepDigest>,
}

/// Input of the core, with its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedInput {
    /// Real time before this step, in microseconds on the machine's monotonic clock.
    pub real_time: u64,
    /// Time on the server's own clock, as passed to the core.
    pub now: Time,
    /// Input.
    pub input: Input,
}

/// Configuration of a core, without the server's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoreConfig {
    /// Initial voters of the cluster; empty for a server that joins later.
    pub initial_voters: Voters,
    /// Enabled features.
    pub features: Features,
    /// Limits on messages and windows.
    pub limits: Limits,
    /// Behavior of a leader while its disk writes.
    pub disk_io: DiskIo,
}

/// Summary of a core's state and effects after a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepDigest {
    /// crc32c of each [`Part`] of the effects, encoded in postcard. The order is that of [`Part::ALL`].
    pub parts: [u32; Part::ALL.len()],
    /// currentTerm.
    pub term: Term,
    /// commitIndex.
    pub commit: Index,
    /// Index and term of the last entry in the log.
    pub last: LogId,
}

impl CoreConfig {
    /// Returns the recorded part of a core's configuration.
    pub fn of(config: &Config, disk_io: DiskIo) -> CoreConfig {
        CoreConfig {
            initial_voters: config.initial_membership().voters().clone(),
            features: config.features(),
            limits: *config.limits(),
            disk_io,
        }
    }

    /// Restores the full configuration for the server `id`.
    ///
    /// # Errors
    ///
    /// Returns an error if the configuration is invalid. No core can have run with it.
    pub fn config(&self, id: raftlab_core::ServerId) -> Result<Config, ConfigError> {
        let voters = self.initial_voters.clone();
        let config = if voters.is_empty() {
            Config::joining(id)
        } else {
            Config::new(id, voters)?
        };
        config.with(self.features).with_limits(self.limits)
    }
}

impl StepDigest {
    /// Summarizes a step. `scratch` is a buffer for encoded effects.
    pub fn of(raft: &Raft, effects: &Effects, scratch: &mut Vec<u8>) -> StepDigest {
        let parts = Part::ALL.map(|part| {
            scratch.clear();
            put(scratch, &effects.part(part));
            crc32c::crc32c(scratch)
        });
        StepDigest {
            parts,
            term: raft.term(),
            commit: raft.commit(),
            last: raft.log().last(),
        }
    }
}

impl Head {
    /// Encodes the header.
    pub fn encode(&self) -> [u8; FILE_HEAD_BYTES] {
        let mut bytes = [0; FILE_HEAD_BYTES];
        bytes[..8].copy_from_slice(MAGIC);
        bytes[8..12].copy_from_slice(&FORMAT.to_le_bytes());
        bytes[16..32].copy_from_slice(&self.identity.cluster.to_le_bytes());
        bytes[32..40].copy_from_slice(&self.identity.server.0.to_le_bytes());
        bytes[40..48].copy_from_slice(&self.incarnation.to_le_bytes());
        let check = crc32c::crc32c(&bytes[16..]);
        bytes[12..16].copy_from_slice(&check.to_le_bytes());
        bytes
    }

    /// Returns the checksum of this header. Each record's checksum includes it, so a record is valid only in this file.
    pub fn seed(&self) -> u32 {
        crc32c::crc32c(&self.encode())
    }
}

/// Appends the encoding of a value to a record.
pub fn put(bytes: &mut Vec<u8>, value: &impl Serialize) {
    postcard::to_extend(value, bytes).expect("inputs and effects of the core can be encoded");
}

/// Fills in the header of a complete record. `record` includes the space for the header.
pub fn seal(record: &mut [u8], seed: u32, number: u64) {
    let (head, payload) = record.split_at_mut(HEAD_BYTES);
    let len = u32::try_from(payload.len()).expect("a record is smaller than 4 GiB");
    head.copy_from_slice(&self::head(seed, number, len, crc32c::crc32c(payload)));
}

/// Encodes the header of a record. `len` and `payload_checksum` describe its payload.
pub fn head(seed: u32, number: u64, len: u32, payload_checksum: u32) -> [u8; HEAD_BYTES] {
    let mut head = [0; HEAD_BYTES];
    head[..4].copy_from_slice(&len.to_le_bytes());
    head[4..8].copy_from_slice(&payload_checksum.to_le_bytes());

    let position_checksum = crc32c::crc32c_append(seed, &number.to_le_bytes());
    let checksum = crc32c::crc32c_append(position_checksum, &head[..8]);
    head[8..].copy_from_slice(&checksum.to_le_bytes());
    head
}

/// Decodes the payload of a record. Returns `None` if it is invalid.
pub fn decode(payload: &[u8]) -> Option<Record> {
    let (kind, body) = payload.split_first()?;
    match Kind::from_repr(*kind)? {
        Kind::Begin => {
            let ((real_time, config, durable), rest) = postcard::take_from_bytes(body).ok()?;
            let outcome = Some(postcard::from_bytes_exact(rest).ok()?);
            Some(Record::CoreStart(Box::new(CoreStart {
                real_time,
                config,
                durable,
                outcome,
            })))
        }
        Kind::Step => {
            let (step, rest) = postcard::take_from_bytes(body).ok()?;
            Some(Record::Step(
                step,
                Some(postcard::from_bytes_exact(rest).ok()?),
            ))
        }
        Kind::Output => body.is_empty().then_some(Record::Output),
        Kind::End => Some(Record::End {
            steps: postcard::from_bytes_exact(body).ok()?,
        }),
        Kind::Unfinished => Some(Record::Unfinished(postcard::from_bytes_exact(body).ok()?)),
    }
}
