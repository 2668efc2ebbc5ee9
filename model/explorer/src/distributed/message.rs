//! Messages between the processes.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A message from one process to another.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Packet {
    pub from: u32,
    pub to: u32,
    pub payload: Payload,
}

/// Content of a [`Packet`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Payload {
    /// Asks the owner of these fingerprints which of them are new. The number identifies the query.
    Query(u64, Bytes),
    /// Answers the query with this number: one bit for each fingerprint, set if it is new.
    Answer(u64, Bytes),
    /// Tells the receiver to end the round with this number early.
    EndRound(u64),
    /// Status of the sender, for the exchange after each round.
    Status(Box<Status>),
}

/// Status of a process, exchanged after each round. Counts cover only its own work, from the start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Status {
    /// Number of the status exchange to which this status belongs.
    pub number: u64,
    /// Index of the sender.
    pub from: u32,
    /// Hash of the model and options, which must be equal in all processes.
    pub identity: (u64, u64),
    pub states: u64,
    pub generated: u64,
    pub full: u64,
    pub no_ops: Vec<u64>,
    pub taken: Vec<u64>,
    /// Number of states of the current level that are not yet expanded.
    pub left: u64,
    /// Number of new states that were found in the current level.
    pub frontier: u64,
    /// Bit set of the properties that were already violated or reached in an earlier level.
    pub reported: u32,
    /// Lowest fingerprint of a state in this level that violates or reaches the property, for each property.
    pub found: Vec<Option<u64>>,
    /// Lowest fingerprint of a state in which the model's code panicked, if there is one.
    pub panic: Option<u64>,
    /// Index in [`LIMITS`](super::levels::LIMITS) of the limit that this process reached, if any.
    pub limit: Option<u8>,
    /// Error that prevents this process from continuing.
    pub error: Option<String>,
    /// True if all processes must write a checkpoint now. Only the first process decides this.
    pub saves: bool,
    /// Numbers of the rounds for which this process has a complete checkpoint. Only sent before a search is resumed.
    pub saved: Vec<u64>,
    pub queries: u64,
    pub bytes: u64,
    pub witnesses: Vec<Witness>,
}

/// Path to a discovery, as fingerprints of states. State numbers differ between processes, fingerprints do not.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Witness {
    /// Index of the property, or `None` for a panic.
    pub property: Option<u32>,
    /// Fingerprints of all states on the path, except the initial one.
    pub fingerprints: Vec<u64>,
    /// Index of the actor whose code panics at the end of the path. `None` if the path ends with a normal step.
    pub panics: Option<u32>,
    /// Message of the panic. `None` for the discovery of a property.
    pub message: Option<String>,
}

/// A byte string that is serialized as a whole, not byte by byte.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Bytes(pub Vec<u8>);

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Bytes, D::Error> {
        from.deserialize_byte_buf(Visitor)
    }
}

struct Visitor;

impl serde::de::Visitor<'_> for Visitor {
    type Value = Bytes;

    fn expecting(&self, to: &mut std::fmt::Formatter) -> std::fmt::Result {
        to.write_str("bytes")
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Bytes, E> {
        Ok(Bytes(bytes.to_vec()))
    }

    fn visit_byte_buf<E>(self, bytes: Vec<u8>) -> Result<Bytes, E> {
        Ok(Bytes(bytes))
    }
}

/// Encodes fingerprints as little-endian bytes.
pub(crate) fn pack(fingerprints: impl ExactSizeIterator<Item = u64>) -> Bytes {
    let mut bytes = Vec::with_capacity(fingerprints.len() * 8);
    fingerprints.for_each(|fingerprint| bytes.extend_from_slice(&fingerprint.to_le_bytes()));
    Bytes(bytes)
}

/// Decodes fingerprints that [`pack`] encoded.
pub(crate) fn unpack(bytes: &Bytes) -> impl Iterator<Item = u64> {
    let (fingerprints, _) = bytes.0.as_chunks::<8>();
    fingerprints.iter().map(|fingerprint| u64::from_le_bytes(*fingerprint))
}

/// Returns the bit at index `at`.
pub(crate) fn bit(bytes: &Bytes, at: usize) -> bool {
    bytes.0.get(at / 8).is_some_and(|byte| byte >> (at % 8) & 1 == 1)
}
