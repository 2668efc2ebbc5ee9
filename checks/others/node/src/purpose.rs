//! The inputs of a Raft whose meaning is known.

use super::actor::WithText;

/// Meaning of an input. It is told by the first word of the input's text, in upper or lower case: `Timeout`,
/// `"timeout"` and `Transfer(2)` all have one.
///
/// Inputs with other names are explored just as well. But while a server offers one, it need not have saved its state, nor
/// make progress, because that input may be what it waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Purpose {
    /// The election timer fires.
    Timeout,
    /// A client sends a command.
    Propose,
    /// A leader sends to its followers.
    Heartbeat,
    /// A client begins a linearizable read: see [`RaftState::reads`](super::raft::RaftState::reads).
    Read,
    /// An operator changes the configuration.
    Change,
    /// An operator asks the leader to transfer its leadership.
    Transfer,
    /// The server takes a snapshot.
    Compact,
    /// An election timeout passes without an election: leases and transfers end, and a leader checks its quorum.
    Expire,
    /// The transport tells the server what became of a message, such as a snapshot.
    Report,
    /// The oldest write reaches the disk.
    Sync,
    /// The state machine applies committed entries.
    Apply,
}

const NAMES: [(&str, Purpose); 11] = [
    ("timeout", Purpose::Timeout),
    ("propose", Purpose::Propose),
    ("heartbeat", Purpose::Heartbeat),
    ("read", Purpose::Read),
    ("change", Purpose::Change),
    ("transfer", Purpose::Transfer),
    ("compact", Purpose::Compact),
    ("expire", Purpose::Expire),
    ("report", Purpose::Report),
    ("sync", Purpose::Sync),
    ("apply", Purpose::Apply),
];

impl Purpose {
    /// Returns the meaning of the inputs with this name, if it is known.
    pub fn named(name: &str) -> Option<Purpose> {
        let mut names = NAMES.into_iter();
        let (_, purpose) = names.find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        Some(purpose)
    }

    pub(super) fn of<I>(input: &WithText<I>) -> Option<Purpose> {
        Purpose::named(input.first_word())
    }

    /// Returns whether this uses a feature without which a Raft works, too.
    pub(super) fn is_feature(self) -> bool {
        let is_basic = matches!(
            self,
            Purpose::Timeout | Purpose::Propose | Purpose::Heartbeat
        );
        !is_basic && !self.is_background()
    }

    /// Returns whether this is work that a server has begun by itself, and that goes on unless something is slow.
    pub fn is_background(self) -> bool {
        matches!(self, Purpose::Sync | Purpose::Apply)
    }
}
