//! Decisions of servers: who compared what, with which outcome. Sentences and the page's cards are made from these.

mod observed;

use serde::{Deserialize, Serialize};

pub use self::observed::{of_event, of_lost_entry, of_stale_read};

/// A decision of one server in one step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Decision {
    /// Server that decides.
    pub server: String,
    /// The question, which also names the rule of Raft that answers it.
    pub subject: Subject,
    /// The outcome, as seen in what the server sent and wrote.
    pub is_yes: bool,
    /// True if the outcome is yes, although the grounds say no.
    pub is_against_rule: bool,
    /// Values that the rule compares.
    pub grounds: Grounds,
}

/// A question that a server decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Subject {
    /// Adopt a newer term.
    Follow,
    /// Step down as leader for a newer term.
    Resign,
    /// Start an election.
    Campaign,
    /// Ask for pre-votes.
    Ask,
    /// Grant a vote.
    Vote,
    /// Grant a pre-vote.
    PreVote,
    /// Become the leader.
    Win,
    /// Accept an AppendEntries.
    Append,
    /// Delete a conflicting entry.
    Replace,
    /// Send earlier entries after a rejection.
    BackUp,
    /// Commit an entry as the leader.
    Commit,
    /// Follow the leader's commitIndex.
    Learn,
    /// Replace entries by a snapshot of its own.
    Compact,
    /// Install the leader's snapshot.
    Install,
    /// Answer a read.
    Read,
    /// Lead with a committed entry.
    Inherit,
    /// Include a committed write in a read.
    Reflect,
    /// Start with the same voters as the cluster.
    Configure,
}

/// The values behind a decision. `theirs` belongs to the other server, and `own` to the one that decides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[expect(missing_docs, reason = "each variant explains its fields")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Grounds {
    /// The term of a message, and that of its receiver.
    Terms {
        sender: String,
        theirs: u64,
        own: u64,
    },
    /// The vote of this term has gone to another server.
    EarlierVote {
        candidate: String,
        chosen: String,
        term: u64,
    },
    /// The server still hears from a leader.
    Leader { candidate: String, leader: String },
    /// The last entries of a candidate and of a voter.
    LastEntries { ends: Ends },
    /// An entry of another server, and what this one has in its place.
    Entries { theirs: Cell, own: Cell },
    /// The votes that a candidate counts, and the logs that one voter has compared if they differ.
    Votes { tally: Tally, ends: Option<Ends> },
    /// The copies of an entry that the leader of `term` counts. `write` is the entry's text if a client has written it.
    Copies {
        tally: Tally,
        index: u64,
        entry_term: u64,
        term: u64,
        write: Option<String>,
    },
    /// The voters that have answered a round of heartbeats.
    Heartbeats { tally: Tally },
    /// The leader's lease has not expired.
    Lease,
    /// A term or an index, before and after the step.
    Change { from: u64, to: u64 },
    /// The entry after which the leader sends its log again.
    Retry { follower: String, previous: Cell },
    /// The voters in the leader's log, and those in the server's settings.
    Voters {
        theirs: Vec<String>,
        own: Vec<String>,
    },
}

/// A position in a server's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Cell {
    /// Owner of the log.
    pub server: String,
    /// Index, from 1.
    pub index: u64,
    /// Term of the entry. `None` if the log has none there.
    pub term: Option<u64>,
}

/// The last entries of two logs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Ends {
    /// The candidate's last entry.
    pub theirs: Cell,
    /// The voter's last entry.
    pub own: Cell,
    /// 1 if the candidate's log is more up-to-date (§5.4.1), -1 if the voter's is, and otherwise 0.
    pub order: i8,
}

/// A count among the voters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Tally {
    /// Voters that are counted.
    pub counted: Vec<String>,
    /// Number of all voters.
    pub voters: usize,
    /// Size of a majority.
    pub needed: usize,
}

impl Decision {
    /// Combines an outcome with its grounds. Returns `None` for a no that the grounds do not explain.
    pub fn new(
        server: &impl ToString,
        subject: Subject,
        is_yes: bool,
        grounds: Grounds,
    ) -> Option<Decision> {
        let is_allowed = grounds.allow(subject);
        (is_yes || !is_allowed).then(|| Decision {
            server: server.to_string(),
            subject,
            is_yes,
            is_against_rule: is_yes && !is_allowed,
            grounds,
        })
    }
}

impl Grounds {
    /// Returns whether Raft's rules answer the question with yes.
    fn allow(&self, subject: Subject) -> bool {
        match self {
            Grounds::Terms { theirs, own, .. } => theirs >= own,
            Grounds::EarlierVote { .. } | Grounds::Leader { .. } => false,
            Grounds::LastEntries { ends } => ends.order >= 0,
            Grounds::Entries { theirs, own } if subject == Subject::Replace => {
                theirs.term.is_some() && theirs.term != own.term
            }
            Grounds::Entries { theirs, own } => {
                theirs.index == own.index && theirs.term == own.term
            }
            Grounds::Votes { tally, .. } | Grounds::Heartbeats { tally } => tally.is_majority(),
            Grounds::Copies {
                tally,
                entry_term,
                term,
                ..
            } => tally.is_majority() && entry_term == term,
            Grounds::Voters { theirs, own } => theirs == own,
            Grounds::Lease | Grounds::Change { .. } | Grounds::Retry { .. } => true,
        }
    }
}

impl Cell {
    /// Creates the cell at `index` in the log of `server`.
    pub fn new(server: &impl ToString, index: u64, term: Option<u64>) -> Cell {
        Cell {
            server: server.to_string(),
            index,
            term,
        }
    }
}

impl Tally {
    /// Counts those of the `voters` for which `is_counted` holds.
    pub fn of<V: ToString + Copy>(
        voters: impl IntoIterator<Item = V>,
        is_counted: impl Fn(V) -> bool,
    ) -> Tally {
        let voters = Vec::from_iter(voters);
        let counted = voters.iter().filter(|voter| is_counted(**voter));
        Tally {
            counted: counted.map(V::to_string).collect(),
            voters: voters.len(),
            needed: voters.len() / 2 + 1,
        }
    }

    /// Returns whether more than half of the voters are counted.
    pub fn is_majority(&self) -> bool {
        self.counted.len() >= self.needed
    }
}
