//! The random log of a seed: unusual keys and values, and clients that retry, reorder and acknowledge late.

use std::fmt;
use std::num::NonZeroUsize;
use std::sync::Arc;

use raftlab_api::peers::Address;
use raftlab_core::{Payload, Request, Sequence, ServerId, SessionId};
use raftlab_replica::network::wire::COMMAND_BYTES_MAX;
use raftlab_replica::store::{Bytes, Command, FoundingId, MemberChange, Operation};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::model::Model;

/// Servers that the log names.
pub const SERVERS: [ServerId; 4] = [ServerId(1), ServerId(2), ServerId(65), ServerId(u64::MAX)];

/// Contents of a log entry, before it is encoded.
#[derive(Clone)]
pub enum EntryContents {
    Noop,
    Configuration,
    Command(Command),
    /// A command without its last byte, which makes it invalid.
    Truncated(Command),
}

/// Generator of the random log.
pub struct Load {
    pub sessions_max: NonZeroUsize,
    /// Every key that the log may use.
    pub keys: Vec<Bytes>,
    values: Vec<Bytes>,
    clients: Vec<Client>,
    entries_left: usize,
    /// Average number of entries between two new sessions.
    entries_per_session: usize,
    random: ChaCha8Rng,
}

struct Client {
    session: SessionId,
    /// Sequence number of the first operation.
    first_sequence: u64,
    /// Operations in the order of their numbers. Some have not reached the log yet.
    operations: Vec<Operation>,
    /// Number of operations whose responses the client has acknowledged.
    acknowledged: usize,
    /// Maximum number of unacknowledged operations.
    window: usize,
}

impl Load {
    pub fn new(seed: u64) -> Load {
        let mut load = Load {
            sessions_max: NonZeroUsize::MIN,
            keys: Vec::new(),
            values: Vec::new(),
            clients: Vec::new(),
            entries_left: 0,
            entries_per_session: 0,
            random: ChaCha8Rng::seed_from_u64(seed),
        };
        load.sessions_max = NonZeroUsize::MIN.saturating_add(load.below(8));
        load.entries_left = load.pick(&[300, 600, 600, 1_500]);
        load.entries_per_session = load.pick(&[10, 100, 2_000]);

        // Choose the number of keys, and the length of the longest values as a power of two. A large store is worth
        // testing because its snapshot takes several pieces, but it is slow, so only some seeds get one.
        let (keys, value_bits) = load.pick(&[(2, 9), (4, 16), (8, 9), (8, 12), (24, 16), (300, 8)]);
        let key_bits = if keys <= 8 { value_bits.min(12) } else { 8 };
        load.keys = load.strings(keys, key_bits);
        load.values = load.strings(16, value_bits);
        // Seeds with long values also get one that is close to the size limit of a command.
        if value_bits == 16 {
            let longest = COMMAND_BYTES_MAX - load.below(64);
            load.values.push(Bytes(vec![0xff; longest].into()));
        }
        load
    }

    /// Returns the next entry of the log, or `None` at its end.
    pub fn next(&mut self, model: &Model) -> Option<EntryContents> {
        self.entries_left = self.entries_left.checked_sub(1)?;

        // If the last entry has opened a session, that needs a client.
        let latest = model.latest_session();
        if model.is_open(latest) {
            self.add_client(latest);
        }
        if self.clients.is_empty() || self.one_in(self.entries_per_session) {
            return Some(EntryContents::Command(Command::Open));
        }

        Some(match self.below(20) {
            0 | 1 => self.without_client(model),
            2 => EntryContents::Command(Command::Execute {
                request: None,
                operation: self.operation(model),
            }),
            _ => EntryContents::Command(self.in_session(model)),
        })
    }

    /// Now and then, returns a number of entries during which no client sends anything. Sessions grow old in that time.
    pub fn pause(&mut self) -> Option<u64> {
        if !self.one_in(2_000) {
            return None;
        }
        Some(self.pick(&[1_100, 140_000, 140_000, 1_100_000]))
    }

    /// Returns true with a probability of 1 in `count`.
    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn below(&mut self, limit: usize) -> usize {
        self.random.next_u32() as usize % limit
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    /// Returns the empty string and `count` others, of lengths around the powers of two up to `2^bits`. Many are
    /// prefixes of each other, or differ in one bit.
    fn strings(&mut self, count: usize, bits: usize) -> Vec<Bytes> {
        // Each string is cut from the start of this one.
        let mut stem = vec![self.pick(&[0, b'a', 0xff]); (1 << bits) + 1];
        if self.one_in(2) {
            self.random.fill_bytes(&mut stem);
        }

        let mut strings = vec![Bytes::from("")];
        for _ in 0..count {
            let power = 1 << self.below(bits + 1);
            let length = if self.one_in(4) {
                self.below(power)
            } else {
                power - 1 + self.below(3)
            };
            let mut string = stem[..length].to_vec();
            // Half of the strings get one bit flipped, either in a random byte or in the last one.
            if length > 0 && self.one_in(2) {
                let anywhere = self.below(length);
                string[self.pick(&[anywhere, length - 1])] ^= 1 << self.below(8);
            }
            strings.push(Bytes(string.into()));
        }
        strings
    }

    fn add_client(&mut self, session: SessionId) {
        let first_sequence =
            self.pick(&[0, 1, 1, (1 << 16) - 20, (1 << 32) - 20, u64::MAX - 10_000]);
        let window = self.pick(&[1, 2, 8, 40, 150, 1_000, 1_000]);
        self.clients.push(Client {
            session,
            first_sequence,
            operations: Vec::new(),
            acknowledged: 0,
            window,
        });
    }

    /// Returns a command of a random client: a new one, or a retry. The client's session may have expired.
    ///
    /// Operations are counted by their position in the client's list. Only the request has sequence numbers.
    fn in_session(&mut self, model: &Model) -> Command {
        // Choose among the latest 1 or 3 clients, and only sometimes among all. So a client gets enough commands to
        // fill its window, which is the number of responses that it may leave unacknowledged.
        let count = self.clients.len();
        let recent = self.pick(&[1, 1, 3, count]).min(count);
        let chosen = count - 1 - self.below(recent);

        let is_new = self.clients[chosen].operations.is_empty() || !self.one_in(3);
        if is_new {
            // Sometimes the client creates two commands at once. Only the second one is returned now, so the first can
            // reach the log only later, as a retry.
            for _ in 0..self.pick(&[1, 1, 1, 2]) {
                let operation = self.operation(model);
                self.clients[chosen].operations.push(operation);
            }
        }

        let sent = self.clients[chosen].operations.len();
        // The last operation is never acknowledged, so `acknowledged < sent`.
        let acknowledged = self.acknowledge(chosen);

        // A new command is the last operation. A retry repeats the oldest unacknowledged operation, or any operation
        // at all, or most often any unacknowledged one.
        let position = match self.below(8) {
            _ if is_new => sent - 1,
            0 => acknowledged,
            1 => self.below(sent),
            _ => acknowledged + self.below(sent - acknowledged),
        };
        // A request acknowledges responses by naming the first operation that still awaits one. Sometimes that is
        // outdated, as it would be after a delay in the network.
        let unanswered = if self.one_in(8) {
            self.below(acknowledged + 1)
        } else {
            acknowledged
        };

        let client = &self.clients[chosen];
        let request = Request {
            session: client.session,
            sequence: Sequence(client.first_sequence + position as u64),
            unanswered: Sequence(client.first_sequence + unanswered as u64),
        };
        Command::Execute {
            request: Some(request),
            operation: client.operations[position].clone(),
        }
    }

    /// Lets the client with index `chosen` acknowledge enough responses to stay within its window, and now and then
    /// some more, but never the last. Returns how many it has acknowledged in all.
    fn acknowledge(&mut self, chosen: usize) -> usize {
        let client = &self.clients[chosen];
        let sent = client.operations.len();
        let window = client.window;
        let mut acknowledged = client.acknowledged.max(sent.saturating_sub(window));
        if self.one_in(4 * window) {
            acknowledged += self.below(sent - acknowledged);
        }
        self.clients[chosen].acknowledged = acknowledged;
        acknowledged
    }

    fn operation(&mut self, model: &Model) -> Operation {
        let position = self.below(self.keys.len());
        let key = self.keys[position].clone();
        match self.below(8) {
            0 => Operation::Delete { key },
            1..=3 => Operation::Put {
                key,
                value: self.value(),
            },
            _ => {
                let current = model.pairs.get(&key).map(|pair| pair.value.clone());
                let expected = if self.one_in(2) {
                    current
                } else {
                    self.value_or_none()
                };
                Operation::CompareAndSwap {
                    key,
                    expected,
                    value: self.value_or_none(),
                }
            }
        }
    }

    fn value(&mut self) -> Bytes {
        let position = self.below(self.values.len());
        self.values[position].clone()
    }

    fn value_or_none(&mut self) -> Option<Bytes> {
        if self.one_in(5) {
            None
        } else {
            Some(self.value())
        }
    }

    /// Returns an entry that no client waits for. Each is drawn independently, so it is left to chance whether a
    /// configuration follows a prepared membership change.
    fn without_client(&mut self, model: &Model) -> EntryContents {
        let server = self.pick(&SERVERS);
        match self.below(10) {
            0 => EntryContents::Noop,
            1 => EntryContents::Truncated(Command::Execute {
                request: None,
                operation: self.operation(model),
            }),
            2 => EntryContents::Command(Command::Note {
                server,
                address: self.address(),
            }),
            3 => {
                EntryContents::Command(Command::Prepare(MemberChange::Add(server, self.address())))
            }
            4 => EntryContents::Command(Command::Prepare(MemberChange::Remove(server))),
            5 => EntryContents::Command(Command::Found(FoundingId(self.random.next_u64()))),
            6 => EntryContents::Command(Command::Probe(server)),
            _ => EntryContents::Configuration,
        }
    }

    fn address(&mut self) -> Address {
        let mut endpoint = || {
            let text = self.pick(&["127.0.0.1:7001", "[::1]:65535", "raft.example:1"]);
            text.parse().expect("the address is valid")
        };
        let peer = endpoint();
        let http = endpoint();
        Address {
            peer,
            http: self.one_in(2).then_some(http),
        }
    }
}

impl EntryContents {
    pub fn payload(&self) -> Payload {
        match self {
            Self::Noop => Payload::Noop,
            Self::Configuration => Payload::Membership(Arc::default()),
            Self::Command(command) => Payload::Command(command.encode()),
            Self::Truncated(command) => {
                let whole = command.encode().0;
                Payload::Command(raftlab_core::Command(whole[..whole.len() - 1].into()))
            }
        }
    }
}

impl fmt::Display for EntryContents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Noop => f.write_str("a no-op"),
            Self::Configuration => f.write_str("a configuration"),
            Self::Command(command) => write!(f, "{command}"),
            Self::Truncated(command) => write!(f, "{command}, without its last byte"),
        }
    }
}
