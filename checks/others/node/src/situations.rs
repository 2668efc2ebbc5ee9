//! Situations without which a whole class of bugs cannot show, and which an adapter can rule out without a sign.
//!
//! They are read from the states of the servers, so they need no knowledge of a library's messages.

use std::collections::HashMap;

use raftlab_engine::{Property, RESTART, Reads};
use stateright::Expectation;

use super::actor::{EventOf, MessageOf};
use super::raft::{RaftState, Role};
use super::{Event, Node, NodeState, Nodes};

/// Something that should happen in at least one execution.
pub struct Situation {
    /// Name in a verdict.
    pub name: &'static str,
    /// The change to an adapter that usually lets it happen.
    pub advice: &'static str,
    occurs: fn(&Moment) -> bool,
}

/// One step of one server. A search knows only the two states.
struct Moment<'a> {
    before: &'a RaftState,
    after: &'a RaftState,
    is_restart: bool,
    /// Last index of the sender's log when it sent the message of this step, or 0.
    sender_had: u64,
    /// Index of the last entry in that message, if it is known, and if the message is of the server's term.
    carried: Option<u64>,
}

/// Situations that every whole Raft with three servers can reach.
pub static ESSENTIAL: [Situation; 3] = [
    Situation {
        name: "a follower commits an entry",
        advice: "offer `timeout`, `propose` and `heartbeat`",
        occurs: |step| step.after.role == Role::Follower && step.after.commit > step.before.commit,
    },
    Situation {
        name: "a leader inherits an entry",
        advice: "let `timeout` end a follower's wait for its leader",
        occurs: |Moment { after, .. }| {
            let mut terms = after.log.iter().map(|entry| entry.term);
            after.role == Role::Leader && terms.any(|term| (1..after.term).contains(&term))
        },
    },
    Situation {
        name: "a conflicting entry is truncated",
        advice: "show uncommitted entries in `log`, too",
        occurs: |step| step.before.conflicts_with(step.after),
    },
];

/// Situations that need a feature or a setting.
pub static OPTIONAL: [Situation; 8] = [
    Situation {
        name: "a message brings several entries",
        advice: "also check with batches of two entries",
        occurs: |step| step.new_entries() > 1,
    },
    Situation {
        name: "a log is compacted",
        advice: "offer `compact`, and show `snapshot`",
        occurs: |Moment { before, after, .. }| {
            (before.snapshot + 1..=before.last_index()).contains(&after.snapshot)
        },
    },
    Situation {
        name: "a snapshot is installed",
        advice: "let `compact` keep no applied entries",
        occurs: |step| step.after.snapshot > step.before.last_index(),
    },
    Situation {
        name: "a membership change is committed",
        advice: "offer `change`, and begin its entry with that word",
        // The first entry may only name the first members.
        occurs: |Moment { before, after, .. }| {
            let mut committed = before.commit.max(1) + 1..=after.commit;
            after.role == Role::Leader && committed.any(|index| after.has_change_at(index))
        },
    },
    Situation {
        name: "a read is answered",
        advice: "offer `read`, and show `reads`",
        occurs: |step| step.after.reads.iter().any(Option::is_some),
    },
    Situation {
        name: "a pre-vote begins",
        advice: "enable it, and show the role of a pre-candidate",
        occurs: |step| step.after.role == Role::PreCandidate,
    },
    Situation {
        name: "a transfer begins",
        advice: "offer `transfer`, and show its target",
        occurs: |step| step.after.transfer.is_some(),
    },
    Situation {
        name: "applying lags behind committing",
        advice: "offer `apply`, and show `applied`",
        occurs: |Moment { after, .. }| {
            let applied = after.applied.as_ref();
            applied.is_some_and(|applied| applied.index < after.commit)
        },
    },
];

/// Optional situations that two states do not show. Only walks notice them, except that searches notice [`RESTART`].
pub static OF_WALKS: [Situation; 4] = [
    Situation {
        name: RESTART,
        advice: "let `restart` keep only what is on disk",
        occurs: |step| step.is_restart && step.before != step.after,
    },
    Situation {
        name: "a restart loses an unfinished write",
        advice: "if writes can be slow, offer `sync`",
        occurs: |step| {
            let Moment { before, after, .. } = step;
            step.is_restart
                && (after.term < before.term || after.last_index() < before.last_index())
        },
    },
    Situation {
        name: "a batch is split",
        advice: "also check with one entry in each message",
        occurs: |step| step.new_entries() > 0 && step.after.last_index() < step.sender_had,
    },
    Situation {
        name: "a follower gets entries again, and has later ones",
        advice: "split batches, or let the network duplicate",
        occurs: |step| {
            let next = step.carried.and_then(|last| step.before.entry(last + 1));
            next.is_some_and(|entry| entry.term == step.before.term)
        },
    },
];

/// Returns all situations.
pub fn all() -> impl Iterator<Item = &'static Situation> {
    ESSENTIAL.iter().chain(&OF_WALKS).chain(&OPTIONAL)
}

/// Returns a `sometimes` property for each situation that two states show.
pub fn witnesses<N: Node>() -> impl Iterator<Item = Property<Nodes<N>>> {
    ESSENTIAL.iter().chain(&OPTIONAL).map(|situation| {
        let occurs = |_, before: &NodeState<N>, after: &NodeState<N>| {
            (situation.occurs)(&Moment::between(before.raft(), after.raft()))
        };
        Property {
            expectation: Expectation::Sometimes,
            name: situation.name,
            reads: Reads::Step(Box::new(occurs)),
        }
    })
}

impl<'a> Moment<'a> {
    fn between(before: &'a RaftState, after: &'a RaftState) -> Moment<'a> {
        Moment {
            before,
            after,
            is_restart: false,
            sender_had: 0,
            carried: None,
        }
    }

    /// Returns the number of entries by which a follower's log grows, other than through a snapshot.
    fn new_entries(&self) -> usize {
        let Moment { before, after, .. } = self;
        if after.role != Role::Follower || after.snapshot != before.snapshot {
            return 0;
        }
        after.log.len().saturating_sub(before.log.len())
    }
}

/// Notices situations in the steps of walks.
pub(super) struct Observer<N: Node> {
    /// Term and last index of each message that has made a log grow. Only that tells which entries a message has.
    batches: HashMap<MessageOf<N>, (u64, u64)>,
    unseen: Vec<&'static Situation>,
}

impl<N: Node> Observer<N> {
    pub fn new() -> Observer<N> {
        Observer {
            batches: HashMap::new(),
            unseen: all().collect(),
        }
    }

    /// Returns the names of the situations that occur for the first time in this step.
    pub fn observe(
        &mut self,
        event: &EventOf<N>,
        sender_had: u64,
        before: &RaftState,
        after: &RaftState,
    ) -> Vec<&'static str> {
        let mut step = Moment {
            is_restart: *event == Event::Restart,
            sender_had,
            ..Moment::between(before, after)
        };
        if let Event::Deliver { message, .. } = event {
            let batch = self
                .batches
                .get(message)
                .filter(|(term, _)| *term == before.term);
            step.carried = batch.map(|(_, last)| *last);
            if step.carried.is_none() && step.new_entries() > 0 {
                self.batches
                    .insert(message.clone(), (after.term, after.last_index()));
            }
        }

        let seen = self
            .unseen
            .extract_if(.., |situation| (situation.occurs)(&step));
        seen.map(|situation| situation.name).collect()
    }
}
