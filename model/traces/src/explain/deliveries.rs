//! Reasons for what a server does with a message.
//!
//! The outcome is read from the reply. While that still waits for the disk, it is read from the server's state.

use raftlab_core::{AppendResult, Body, Chunk, Entry, Index, LogId, Message, Raft, Role, ServerId};
use raftlab_viewer::decision::{Cell, Decision, Ends, Grounds, Subject, Tally};

use super::{
    Reason, Sent, decided, has_committed_as_leader, hears_from_leader, of_copies, of_installation,
    of_votes,
};

/// The step in which server `id` receives a message.
#[derive(Clone, Copy)]
struct Delivery<'a> {
    id: ServerId,
    from: ServerId,
    message: &'a Message,
    was: &'a Raft,
    is: &'a Raft,
    sent: Sent<'a>,
}

/// Explains what a server does with a message, except for winning an election and committing as the leader.
pub(super) fn explain(
    was: &Raft,
    from: ServerId,
    message: &Message,
    is: &Raft,
    sent: Sent,
) -> Vec<Reason> {
    let delivery = Delivery {
        id: was.id(),
        from,
        message,
        was,
        is,
        sent,
    };
    let reasons = [
        delivery.of_standing(),
        delivery.of_content(),
        delivery.of_leader_commit(),
    ];
    reasons.into_iter().flatten().collect()
}

impl Delivery<'_> {
    /// Explains why the server adopts the sender's term, or gives up an election in its own term.
    fn of_standing(self) -> Option<Reason> {
        let Delivery {
            id, from, was, is, ..
        } = self;
        let term = self.message.term;

        if was.term() != term && is.term() == term {
            let subject = if was.is_leader() && !is.is_leader() {
                Subject::Resign
            } else {
                Subject::Follow
            };
            return decided(is, subject, true, self.terms());
        }

        let has_campaigned = matches!(
            was.role(),
            Role::Candidate { .. } | Role::PreCandidate { .. }
        );
        let gives_up = has_campaigned && is.leader() == Some(from) && is.term() == term;
        gives_up.then(|| {
            cite!(
                "§5.2",
                "{id} becomes a follower",
                because = "{from} leads term {term}"
            )
        })
    }

    /// Explains what the server does with the message itself.
    fn of_content(self) -> Option<Reason> {
        let Delivery {
            id, from, was, is, ..
        } = self;

        match &self.message.body {
            Body::RequestVote { last, .. } => self.of_vote_request(*last),
            Body::PreVote { last, .. } => self.of_pre_vote_request(*last),
            Body::AppendEntries { prev, entries, .. } => self.of_append(*prev, entries),
            Body::InstallSnapshot(chunk) => {
                of_installation(was, is).or_else(|| self.of_chunk(chunk))
            }
            Body::TimeoutNow => (is.term() > was.term().max(self.message.term)).then(|| {
                cite!(
                    "D 3.10",
                    "{id} starts an election",
                    because = "{from} asks it to take over"
                )
                .notable()
            }),
            Body::Removed { .. } => is.is_removed().then(|| {
                cite!(
                    "{id} starts no more elections",
                    because = "{from} says that it has been removed"
                )
            }),
            Body::PreVoteReply { .. } => self.of_pre_vote_reply(),
            Body::VoteReply { .. }
            | Body::AppendReply { .. }
            | Body::SnapshotReply { .. }
            | Body::NewerTerm => self.of_ignored_reply().or_else(|| self.of_reply()),
        }
    }

    /// Explains a reply that has had no effect at all, because it comes too late.
    fn of_ignored_reply(self) -> Option<Reason> {
        let Delivery { id, was, .. } = self;
        if was != self.is || !self.sent.is_empty() {
            return None;
        }

        let cause = match (&self.message.body, was.role()) {
            _ if self.is_outdated() => "the reply is from an earlier term",
            (Body::VoteReply { .. }, Role::Leader { .. }) => "it has already won",
            (Body::VoteReply { .. }, Role::Follower { .. }) => "it is no longer a candidate",
            (Body::AppendReply { .. } | Body::SnapshotReply { .. }, _) if !was.is_leader() => {
                "it is no longer the leader"
            }
            _ => return None,
        };
        Some(cite!("§5.1", "{id} ignores the reply", because = "{cause}"))
    }

    fn of_reply(self) -> Option<Reason> {
        let Delivery { from, was, is, .. } = self;

        match (&self.message.body, is.role()) {
            (Body::VoteReply { .. }, Role::Candidate { votes }) => {
                of_votes(is, |voter| votes.contains(&voter))
            }
            (Body::AppendReply { answer, .. }, Role::Leader { .. })
                if !has_committed_as_leader(was, is) =>
            {
                match answer {
                    AppendResult::Accepted { matched } => {
                        let is_new_copy =
                            *matched > is.commit().max(was.progress(from)?.match_index);
                        of_copies(is, *matched).filter(|_| is_new_copy)
                    }
                    AppendResult::Rejected { .. } => self.of_retry(),
                }
            }
            (Body::SnapshotReply { held, .. }, Role::Leader { .. }) => Some(Reason::remark(
                format!("{from} has {held} bytes of the snapshot"),
            )),
            _ => None,
        }
    }

    /// Returns whether the server has said yes to the sender in this step. `None` if it has not replied.
    fn answer(self) -> Option<bool> {
        let mut replies = self.sent.iter().filter(|(to, _)| *to == self.from);
        replies.find_map(|(_, reply)| match reply.body {
            Body::VoteReply { granted, .. } | Body::PreVoteReply { granted, .. } => Some(granted),
            Body::AppendReply { answer, .. } => {
                Some(matches!(answer, AppendResult::Accepted { .. }))
            }
            Body::NewerTerm => Some(false),
            _ => None,
        })
    }

    fn is_outdated(self) -> bool {
        self.message.term < self.was.term()
    }

    fn terms(self) -> Grounds {
        Grounds::Terms {
            sender: self.from.to_string(),
            theirs: self.message.term.0,
            own: self.was.term().0,
        }
    }
}

/// Elections.
impl Delivery<'_> {
    /// Explains the answer to a candidate whose log ends in `last`.
    fn of_vote_request(self, last: LogId) -> Option<Reason> {
        let Delivery { from, was, is, .. } = self;
        let term = self.message.term;
        let is_granted = self
            .answer()
            .unwrap_or(is.term() == term && is.voted_for() == Some(from));
        let other_vote = was
            .voted_for()
            .filter(|vote| was.term() == term && *vote != from);

        let grounds = if self.is_outdated() {
            self.terms()
        } else if let Some(chosen) = other_vote {
            Grounds::EarlierVote {
                candidate: from.to_string(),
                chosen: chosen.to_string(),
                term: term.0,
            }
        } else if is.term() < term && !is_granted {
            self.present_leader()?
        } else if was.term() == term && was.voted_for() == Some(from) && last < was.log().last() {
            // The vote was cast before the log grew.
            return None;
        } else {
            self.last_entries(last)
        };
        decided(is, Subject::Vote, is_granted, grounds)
    }

    /// Explains the answer to a pre-candidate whose log ends in `last`.
    fn of_pre_vote_request(self, last: LogId) -> Option<Reason> {
        let grounds = if self.is_outdated() {
            self.terms()
        } else {
            self.present_leader()
                .unwrap_or_else(|| self.last_entries(last))
        };
        decided(self.is, Subject::PreVote, self.answer()?, grounds)
    }

    fn of_pre_vote_reply(self) -> Option<Reason> {
        let Delivery {
            id, from, was, is, ..
        } = self;
        let Role::PreCandidate { votes } = was.role() else {
            return None;
        };
        let is_granted = matches!(self.message.body, Body::PreVoteReply { granted: true, .. });
        let voters = was.membership().voters().iter();
        let tally = Tally::of(voters, |voter| {
            votes.contains(&voter) || (is_granted && voter == from)
        });

        match (is.role(), tally.is_majority()) {
            (Role::Candidate { .. }, true) => Some(
                cite!(
                    "D 9.6",
                    "{id} starts an election",
                    because = "a majority would vote for it"
                )
                .notable(),
            ),
            (Role::PreCandidate { .. }, false) => Some(cite!(
                "D 9.6",
                "{id} starts no election yet",
                because = "it has no majority of pre-votes"
            )),
            _ => None,
        }
    }

    fn last_entries(self, theirs: LogId) -> Grounds {
        let own = self.was.log().last();
        let order = (theirs.term, theirs.index).cmp(&(own.term, own.index));
        Grounds::LastEntries {
            ends: Ends {
                theirs: cell(self.from, theirs),
                own: cell(self.id, own),
                order: order as i8,
            },
        }
    }

    /// Names the leader from which the server still hears, if there is one.
    fn present_leader(self) -> Option<Grounds> {
        let leader = self.was.leader().filter(|_| hears_from_leader(self.was))?;
        Some(Grounds::Leader {
            candidate: self.from.to_string(),
            leader: leader.to_string(),
        })
    }
}

/// Replication.
impl Delivery<'_> {
    /// Explains what a follower does with an AppendEntries, whose `entries` follow the entry `prev`. Returns `None` if
    /// there is nothing to say. `was` and `is` are the follower before and after the step, and `decided` turns an
    /// outcome, together with the values that the follower has compared (its grounds), into a sentence.
    fn of_append(self, prev: LogId, entries: &[Entry]) -> Option<Reason> {
        let Delivery {
            id, from, was, is, ..
        } = self;

        // `answer` is `None` if the reply still waits for the disk. Then a change of the log or of commitIndex shows
        // that the request was accepted.
        let has_new_log = was.log().last() != is.log().last();
        let is_accepted = self
            .answer()
            .unwrap_or(has_new_log || was.commit() != is.commit());

        // The cases below follow the steps of AppendEntries in the paper's Figure 2. The first step rejects a request
        // from an earlier term.
        if self.is_outdated() {
            return decided(is, Subject::Append, is_accepted, self.terms());
        }
        // The remaining reasons all assume that the server follows the sender.
        if is.leader() != Some(from) {
            return None;
        }

        // The consistency check: the log must contain the entry `prev`, which comes before the new entries.
        let prev_comparison = Grounds::Entries {
            theirs: cell(from, prev),
            own: Cell::new(
                &id,
                prev.index.0,
                was.log().term_at(prev.index).map(|term| term.0),
            ),
        };
        if !has_entry(was, prev) {
            return decided(is, Subject::Append, is_accepted, prev_comparison);
        }

        // If an old entry is gone, the follower has truncated its log. Compare the first deleted entry with the
        // leader's entry at that index.
        let mut old_entries = was.log().entries().iter();
        if let Some(deleted) = old_entries.find(|entry| !has_entry(is, entry.id)) {
            let index = deleted.id.index;
            let replacement = entries.iter().find(|entry| entry.id.index == index);
            let theirs = Cell::new(&from, index.0, replacement.map(|entry| entry.id.term.0));
            return decided(
                is,
                Subject::Replace,
                true,
                Grounds::Entries {
                    theirs,
                    own: cell(id, deleted.id),
                },
            );
        }

        // The check has passed, and nothing was deleted. The comparison with `prev` is shown only if that entry is
        // really in the log: there is none before index 1, and it may have been compacted.
        let is_prev_in_log = prev.index > Index(0) && was.log().contains(prev);
        match entries {
            // A heartbeat. It gets this reason only if the follower knew the leader already. If it advances
            // commitIndex, `of_leader_commit` explains that instead.
            [] if was.commit() == is.commit() => (was.leader() == Some(from)).then(|| {
                cite!(
                    "§5.2",
                    "{id} stays a follower",
                    because = "it hears from the leader {from}"
                )
                .obvious()
            }),
            // A repeated or delayed request, which brings nothing new.
            [.., last] if !has_new_log && has_entry(was, last.id) => Some(Reason {
                decision: Decision::new(&id, Subject::Append, is_accepted, prev_comparison)
                    .filter(|_| is_prev_in_log),
                ..cite!(
                    "§5.3",
                    "{id} leaves its log as it is",
                    because = "it has these entries already"
                )
            }),
            // The first entries of the log, which need no consistency check.
            [first, ..] if has_new_log && first.id.index == Index(1) => Some(
                cite!(
                    "§5.3",
                    "{id} accepts the entries",
                    because = "they begin at index 1"
                )
                .obvious(),
            ),
            // New entries were appended after `prev`.
            _ if has_new_log && is_prev_in_log => {
                decided(is, Subject::Append, is_accepted, prev_comparison)
            }
            _ => None,
        }
    }

    /// Explains why a follower advances commitIndex.
    fn of_leader_commit(self) -> Option<Reason> {
        let Delivery { was, is, .. } = self;
        let Body::AppendEntries { commit, .. } = self.message.body else {
            return None;
        };
        let follows = was.commit() < is.commit() && is.commit() <= commit;
        let grounds = Grounds::Change {
            from: was.commit().0,
            to: commit.0,
        };
        decided(is, Subject::Learn, follows, grounds)
    }

    /// Explains the request that a leader sends after a rejection.
    fn of_retry(self) -> Option<Reason> {
        let previous = self
            .sent
            .iter()
            .find_map(|(to, request)| match request.body {
                Body::AppendEntries { prev, .. } if *to == self.from => Some(cell(self.id, prev)),
                _ => None,
            })?;
        let goes_back = previous.index + 1 < self.was.progress(self.from)?.next_index.0;
        decided(
            self.is,
            Subject::BackUp,
            goes_back,
            Grounds::Retry {
                follower: self.from.to_string(),
                previous,
            },
        )
    }

    fn of_chunk(self, chunk: &Chunk) -> Option<Reason> {
        let Delivery {
            id, from, was, is, ..
        } = self;
        let last = chunk.last;
        if !has_entry(was, last) {
            return Some(cite!(
                "§7",
                "{id} gets a snapshot",
                because = "it lacks entries that {from} has compacted"
            ));
        }

        let index = last.index;
        let is_unused = was.log() == is.log() && is.incoming().is_none();
        is_unused.then(|| {
            cite!(
                "§7",
                "{id} does not need the snapshot",
                because = "it already has entry {index}"
            )
        })
    }
}

fn cell(server: ServerId, entry: LogId) -> Cell {
    Cell::new(&server, entry.index.0, Some(entry.term.0))
}

/// Returns whether a server's log contains an entry, or did before it was compacted.
fn has_entry(raft: &Raft, entry: LogId) -> bool {
    entry.index < raft.log().base().index || raft.log().term_at(entry.index) == Some(entry.term)
}
