//! Reasons for what a server does with a message.
//!
//! They are derived from the server's state, and not from its reply, which may still be waiting for the disk.

use std::collections::BTreeSet;

use raftlab_core::{AppendResult, Body, Chunk, Entry, Index, LogId, Message, Raft, Role, ServerId};
use raftlab_model::StepOutput;

use super::{Reason, has_committed_as_leader, has_won, hears_from_leader, replicas};

/// The step in which server `id` receives a message.
#[derive(Clone, Copy)]
struct Delivery<'a> {
    id: ServerId,
    from: ServerId,
    message: &'a Message,
    was: &'a Raft,
    is: &'a Raft,
    output: &'a StepOutput,
}

/// Explains what a server does with a message, except for winning an election and committing as the leader.
pub(super) fn explain(
    was: &Raft,
    from: ServerId,
    message: &Message,
    is: &Raft,
    output: &StepOutput,
) -> Vec<Reason> {
    let delivery = Delivery {
        id: was.id(),
        from,
        message,
        was,
        is,
        output,
    };
    if let Some(reason) = delivery.of_other_term() {
        return vec![reason];
    }

    // A server looks at the term first. If a reply has ended the term that it belongs to, its content no longer matters.
    let mut reasons = Vec::from_iter(delivery.of_new_standing());
    let is_obsolete = message.body.is_reply() && message.term > was.term();
    if !is_obsolete || matches!(message.body, Body::Removed { .. }) {
        reasons.extend(delivery.of_content());
    }
    reasons
}

impl Delivery<'_> {
    /// Explains a message whose term differs from the one that the server is in afterwards, if that settles its fate.
    fn of_other_term(self) -> Option<Reason> {
        let Delivery { id, from, .. } = self;
        let theirs = self.message.term;
        let own = self.was.term();

        match self.message.body {
            // The notice of a removal counts in any term.
            Body::Removed { .. } => None,
            // A server that still has a leader ignores the term of a candidate, and a pre-vote never changes a term.
            Body::RequestVote { .. } | Body::PreVote { .. } if theirs >= own => None,
            _ if theirs > own && theirs > self.is.term() => Some(against!(
                "§5.1",
                "{id} stays in term {own}",
                because = "it ignores that {from} is in the newer term {theirs}"
            )),
            _ if theirs >= own => None,

            // A voter that lags behind answers a pre-vote in its own, older term.
            Body::PreVoteReply { .. } => None,
            _ if self.has_effect() => Some(against!(
                "§5.1",
                "{id} accepts the message",
                because = "it ignores that the message is from the old term {theirs}"
            )),
            _ if self.message.body.is_reply() => Some(cite!(
                "§5.1",
                "{id} ignores the reply",
                because = "it is from term {theirs}, and {id} is in term {own}"
            )),
            _ => {
                let reason = cite!(
                    "§5.1",
                    "{id} rejects the request",
                    because = "it is from term {theirs}, and {id} is in term {own}"
                );
                Some(reason.decided())
            }
        }
    }

    /// Returns whether the message has changed the term, the log, the role, or what a leader knows about the sender.
    fn has_effect(self) -> bool {
        let summary = |raft: &Raft| {
            let matched = raft
                .progress(self.from)
                .map(|progress| progress.match_index);
            (
                raft.term(),
                raft.voted_for(),
                raft.log().last(),
                raft.commit(),
                matched,
            )
        };
        let stays_leader = self.was.is_leader() && self.is.is_leader();
        let has_same_role = stays_leader || self.was.role() == self.is.role();
        summary(self.was) != summary(self.is) || !has_same_role
    }

    /// Explains why the server adopts the sender's term, or gives up an election in its own term.
    fn of_new_standing(self) -> Option<Reason> {
        let Delivery {
            id, from, was, is, ..
        } = self;
        let term = self.message.term;

        if was.term() < term && term <= is.term() {
            let reason = if was.is_leader() && !is.is_leader() {
                cite!(
                    "§5.1",
                    "{id} steps down",
                    because = "{from} is in the newer term {term}"
                )
            } else {
                cite!(
                    "§5.1",
                    "{id} moves to term {term}",
                    because = "{from} is in that newer term"
                )
            };
            return Some(reason.decided());
        }

        let has_campaigned = matches!(
            was.role(),
            Role::Candidate { .. } | Role::PreCandidate { .. }
        );
        let gives_up = has_campaigned && is.leader() == Some(from);
        gives_up.then(|| {
            cite!(
                "§5.2",
                "{id} becomes a follower",
                because = "{from} leads term {term}"
            )
        })
    }

    /// Explains what the server does with the message itself.
    fn of_content(self) -> Vec<Reason> {
        let Delivery { id, .. } = self;
        let term = self.was.term();

        let reason = match &self.message.body {
            Body::AppendEntries {
                prev,
                entries,
                commit,
                ..
            } => {
                return self.of_append(*prev, entries, *commit);
            }
            Body::RequestVote { last, .. } => self.of_vote_request(*last),
            Body::PreVote { last } => self.of_pre_vote_request(*last),
            Body::VoteReply { .. } if has_won(self.was, self.is) => return Vec::new(),
            Body::VoteReply { .. } => self.of_vote_reply(),
            Body::PreVoteReply { .. } => self.of_pre_vote_reply(),

            Body::AppendReply { .. } if has_committed_as_leader(self.was, self.is) => {
                return Vec::new();
            }
            Body::AppendReply { .. } | Body::SnapshotReply { .. } if !self.was.is_leader() => {
                cite!(
                    "§5.1",
                    "{id} ignores the reply",
                    because = "it is no longer the leader"
                )
            }
            Body::AppendReply { answer, .. } => match *answer {
                AppendResult::Accepted { matched } => self.of_acknowledgement(matched),
                AppendResult::Rejected { prev, .. } => self.of_rejection(prev),
            },

            Body::InstallSnapshot(chunk) => self.of_chunk(chunk),
            Body::SnapshotReply { held, refused, .. } => {
                self.of_snapshot_reply(*held, refused.is_some())
            }
            Body::Removed { at } => self.of_removal(*at),
            Body::TimeoutNow => self.of_take_over(),
            Body::NewerTerm => {
                cite!(
                    "§5.1",
                    "{id} ignores the reply",
                    because = "it is already in term {term}"
                )
            }
        };
        vec![reason]
    }

    /// Returns whether the server has sent the sender such a reply in this step. Only that shows some disabled rules.
    fn has_replied(self, is_wanted: impl Fn(&Body) -> bool) -> bool {
        let mut sent = self.output.sent.iter();
        sent.any(|(to, reply)| *to == self.from && is_wanted(&reply.body))
    }
}

/// Elections.
impl Delivery<'_> {
    /// Explains the answer to a candidate whose log ends in `last`.
    fn of_vote_request(self, last: LogId) -> Reason {
        let Delivery {
            id, from, was, is, ..
        } = self;
        let term = self.message.term;
        let earlier_vote = was.voted_for().filter(|_| was.term() == term);
        let other_vote = earlier_vote
            .filter(|vote| *vote != from)
            .map(|vote| self.name(vote));
        let newer_log = self.newer_log(last);

        if is.term() == term && is.voted_for() == Some(from) {
            return match (other_vote, newer_log) {
                _ if earlier_vote == Some(from) => {
                    cite!(
                        "§5.2",
                        "{id} votes for {from} again",
                        because = "a vote holds for the whole term"
                    )
                }
                (Some(other), _) => against!(
                    "§5.2",
                    "{id} votes for {from}",
                    because = "it ignores that it has voted for {other} in term {term}"
                ),
                (None, Some(newer)) => {
                    against!(
                        "§5.4.1",
                        "{id} votes for {from}",
                        because = "it ignores that {newer}"
                    )
                }
                (None, None) => cite!(
                    "§5.4.1",
                    "{id} votes for {from}",
                    because = "it knows of no other vote in term {term}, and the log of {from} is at least as \
                               up-to-date as its own"
                ),
            };
        }

        let is_disregarded = is.term() < term;
        let reason = match (other_vote, newer_log) {
            (Some(other), _) => cite!(
                "§5.2",
                "{id} does not vote for {from}",
                because = "it has voted for {other} in term {term}"
            ),
            (None, Some(newer)) if !is_disregarded => {
                cite!(
                    "§5.4.1",
                    "{id} does not vote for {from}",
                    because = "{newer}"
                )
            }
            _ if hears_from_leader(was) => {
                let contact = self.contact();
                cite!("D 4.2.3", "{id} ignores the request", because = "{contact}")
            }
            _ => against!(
                "§5.2",
                "{id} does not vote for {from}",
                because = "a rule is disabled"
            ),
        };
        reason.decided()
    }

    /// Explains the answer to a pre-candidate whose log ends in `last`.
    fn of_pre_vote_request(self, last: LogId) -> Reason {
        let Delivery { id, from, .. } = self;
        let contact = hears_from_leader(self.was).then(|| self.contact());
        let Some(objection) = contact.or_else(|| self.newer_log(last)) else {
            return cite!(
                "D 9.6",
                "{id} grants the pre-vote",
                because = "it hears from no leader, and the log of {from} is at least as up-to-date as its own"
            );
        };

        if self.has_replied(|reply| matches!(reply, Body::PreVoteReply { granted: true, .. })) {
            return against!(
                "D 9.6",
                "{id} grants the pre-vote",
                because = "it ignores that {objection}"
            );
        }
        cite!(
            "D 9.6",
            "{id} refuses the pre-vote",
            because = "{objection}"
        )
        .decided()
    }

    /// Explains an answer to a vote request that does not decide the election.
    fn of_vote_reply(self) -> Reason {
        let id = self.id;
        match self.is.role() {
            Role::Candidate { votes } => {
                let (count, needed) = self.tally(votes);
                cite!(
                    "§5.2",
                    "{id} has not won yet",
                    because = "it needs {needed} votes, and has {count}"
                )
            }
            Role::Leader { .. } => cite!(
                "§5.2",
                "{id} ignores the reply",
                because = "it has already won"
            ),
            _ => cite!(
                "§5.2",
                "{id} ignores the reply",
                because = "it is no longer a candidate"
            ),
        }
    }

    fn of_pre_vote_reply(self) -> Reason {
        let id = self.id;
        match self.is.role() {
            Role::PreCandidate { votes } => {
                let (count, needed) = self.tally(votes);
                cite!(
                    "D 9.6",
                    "{id} starts no election yet",
                    because = "it needs {needed} pre-votes, and has {count}"
                )
            }
            _ if self.is.term() > self.was.term() => cite!(
                "D 9.6",
                "{id} starts an election",
                because = "a majority would vote for it"
            )
            .decided(),
            _ => cite!(
                "D 9.6",
                "{id} ignores the reply",
                because = "it no longer asks for pre-votes"
            ),
        }
    }

    fn of_take_over(self) -> Reason {
        let Delivery { id, from, .. } = self;
        if self.is.term() > self.message.term {
            cite!(
                "D 3.10",
                "{id} starts an election",
                because = "the leader {from} asks it to take over"
            )
            .decided()
        } else {
            cite!(
                "D 3.10",
                "{id} does not take over",
                because = "it is not a voter that follows {from}"
            )
        }
    }

    fn of_removal(self, at: LogId) -> Reason {
        let id = self.id;
        if self.is.is_removed() {
            cite!(
                "{id} starts no more elections",
                because = "it is not a member as of the committed entry {at}"
            )
        } else if self.is.is_leader() {
            cite!(
                "{id} ignores the notice of its removal",
                because = "it is the leader"
            )
        } else {
            cite!(
                "{id} ignores the notice of its removal",
                because = "its configuration is newer than entry {at}"
            )
        }
    }

    /// Returns how many of these votes are those of voters, and how many a candidate needs.
    fn tally(self, granted: &BTreeSet<ServerId>) -> (usize, usize) {
        let voters = self.is.membership().voters();
        let count = voters
            .iter()
            .filter(|voter| granted.contains(voter))
            .count();
        (count, voters.majority())
    }

    /// Says that the server's log is more up-to-date than the sender's, which ends in `last`. `None` if it is not.
    fn newer_log(self, last: LogId) -> Option<String> {
        let from = self.from;
        let end = self.was.log().last();
        let theirs = if last == LogId::ZERO {
            "is empty".to_string()
        } else {
            format!("in {last}")
        };
        (last < end).then(|| {
            format!("its own log is more up-to-date: it ends in {end}, and that of {from} {theirs}")
        })
    }

    /// Says why the server, which [hears from a leader](hears_from_leader), wants no other one.
    fn contact(self) -> String {
        match self.was.leader() {
            Some(leader) if leader == self.id => "it is the leader".to_string(),
            Some(leader) => format!("it still hears from the leader {leader}"),
            None => "it has promised a leader to wait".to_string(),
        }
    }

    fn name(self, server: ServerId) -> String {
        if server == self.id {
            "itself".to_string()
        } else {
            server.to_string()
        }
    }
}

/// Replication.
impl Delivery<'_> {
    /// Explains what a follower does with its log, and with the leader's commitIndex.
    fn of_append(self, prev: LogId, entries: &[Entry], leader_commit: Index) -> Vec<Reason> {
        let Delivery {
            id, from, was, is, ..
        } = self;
        if is.is_leader() {
            return vec![cite!(
                "§5.2",
                "{id} ignores the message",
                because = "it is a leader itself"
            )];
        }

        let change = self
            .of_mismatch(prev)
            .or_else(|| self.of_log_change(entries));
        let mut reasons = Vec::from_iter(change);
        if is.commit() > was.commit() {
            reasons.push(cite!(
                "§5.3",
                "{id} commits",
                because = "the leader {from} has committed index {leader_commit}"
            ));
        }
        if !reasons.is_empty() {
            return reasons;
        }

        vec![match entries.last() {
            None => cite!(
                "§5.2",
                "{id} restarts its election timer",
                because = "it hears from the leader {from}"
            ),
            Some(last) if has_entry(was, last.id) => {
                cite!(
                    "§5.3",
                    "{id} appends nothing",
                    because = "it has these entries already"
                )
            }
            Some(_) => {
                cite!(
                    "§5.4.3",
                    "{id} appends nothing",
                    because = "these entries would replace committed ones"
                )
            }
        }]
    }

    /// Explains the consistency check of AppendEntries. Returns `None` if the log has the entry `prev`.
    fn of_mismatch(self, prev: LogId) -> Option<Reason> {
        let Delivery {
            id, from, was, is, ..
        } = self;
        if has_entry(was, prev) {
            return None;
        }

        let LogId { index, term } = prev;
        let mismatch = match was.log().term_at(index) {
            Some(own) => {
                format!("its entry {index} is from term {own}, and that of {from} from term {term}")
            }
            None => format!("it lacks entry {index}, and a log can have no gap"),
        };

        let is_acknowledgement = |reply: &Body| match reply {
            Body::AppendReply {
                answer: AppendResult::Accepted { matched },
                ..
            } => *matched >= index,
            _ => false,
        };
        let has_accepted = was.log().last() != is.log().last()
            || was.commit() != is.commit()
            || self.has_replied(is_acknowledgement);
        Some(if has_accepted {
            against!(
                "§5.3",
                "{id} accepts the request",
                because = "it ignores that {mismatch}"
            )
        } else {
            cite!("§5.3", "{id} rejects the request", because = "{mismatch}").decided()
        })
    }

    /// Explains why a follower deletes or appends entries. Returns `None` if it does neither.
    fn of_log_change(self, entries: &[Entry]) -> Option<Reason> {
        let Delivery {
            id, from, was, is, ..
        } = self;

        // An entry that has left the log was either deleted or compacted.
        let mut old_entries = was.log().entries().iter();
        if let Some(deleted) = old_entries.find(|entry| !has_entry(is, entry.id)) {
            let LogId { index, term } = deleted.id;
            let replacement = entries.iter().find(|entry| entry.id.index == index);
            return Some(match replacement.map(|entry| entry.id.term) {
                Some(theirs) => cite!(
                    "§5.3",
                    "{id} deletes its log from index {index} on",
                    because = "its entry there is from term {term}, and that of the leader {from} from term {theirs}"
                ),
                None => against!(
                    "§5.3",
                    "{id} deletes its log from index {index} on",
                    because = "it ignores that there is no conflict"
                ),
            });
        }

        if is.log().last() == was.log().last() {
            return None;
        }
        let matched = was.log().last().index;
        Some(if matched == Index(0) {
            cite!(
                "§5.3",
                "{id} appends",
                because = "the leader {from} sends its log from the start"
            )
        } else {
            cite!(
                "§5.3",
                "{id} appends",
                because = "its log matches that of the leader {from} up to index {matched}"
            )
        })
    }

    /// Explains why a leader commits nothing when it learns that the sender has its log up to `matched`.
    fn of_acknowledgement(self, matched: Index) -> Reason {
        let Delivery { id, is, .. } = self;
        if matched <= is.commit() {
            return cite!(
                "§5.3",
                "{id} has nothing new to commit",
                because = "index {matched} is committed already"
            );
        }

        let replicas = replicas(is, matched);
        let voters = is.membership().voters();
        let all = voters.len();
        let needed = voters.majority();
        let current = is.term();
        match is.log().term_at(matched) {
            _ if replicas < needed => cite!(
                "§5.3",
                "{id} does not commit index {matched} yet",
                because = "it counts only {replicas} of {all} disks with it, and needs {needed}"
            ),
            // This is the trap of Figure 8.
            Some(term) if term < current => cite!(
                "§5.4.2",
                "{id} does not commit index {matched} although a majority has it",
                because = "the entry is from term {term}, and a leader counts copies only for entries of its own \
                           term {current}"
            )
            .decided(),
            _ => cite!(
                "§5.3",
                "{id} commits nothing",
                because = "the reply tells it nothing new"
            ),
        }
    }

    /// Explains what a leader does when the sender lacks its entry at index `prev`.
    fn of_rejection(self, prev: Index) -> Reason {
        let Delivery { id, from, .. } = self;
        match self.was.progress(from) {
            None => cite!(
                "D 4.1",
                "{id} ignores the reply",
                because = "{from} is no longer a member"
            ),
            Some(progress) if prev <= progress.match_index => {
                cite!(
                    "§5.3",
                    "{id} ignores the reply",
                    because = "{from} has acknowledged index {prev} since"
                )
            }
            Some(_) => cite!(
                "§5.3",
                "{id} must send earlier entries to {from}",
                because = "their logs do not match at index {prev}"
            ),
        }
    }

    fn of_chunk(self, chunk: &Chunk) -> Reason {
        let Delivery {
            id, from, was, is, ..
        } = self;
        let last = chunk.last;

        // If the log matches the snapshot, the server must keep the entries after it.
        let has_deleted = was.log().last() > last && is.log().last() <= last;
        if was.log().contains(last) && has_deleted {
            against!(
                "§7",
                "{id} deletes its entries after {last}",
                because = "it ignores that they continue the snapshot"
            )
        } else if has_entry(was, last) && was.log().base() == is.log().base() {
            cite!(
                "§7",
                "{id} does not need the snapshot",
                because = "it already has entry {last}"
            )
        } else if chunk.data.is_empty() {
            cite!(
                "§7",
                "{id} reports how much of the snapshot it has",
                because = "{from} asks for that"
            )
        } else {
            cite!(
                "§7",
                "{id} gets a snapshot",
                because = "{from} has compacted the entries that {id} needs"
            )
        }
    }

    fn of_snapshot_reply(self, held: u64, has_missed_chunk: bool) -> Reason {
        let Delivery { id, from, .. } = self;
        if has_missed_chunk {
            cite!(
                "§7",
                "{id} must send the snapshot again from byte {held} on",
                because = "{from} has missed a chunk"
            )
        } else {
            cite!(
                "§7",
                "{id} must send the rest of the snapshot",
                because = "{from} has only {held} bytes of it"
            )
        }
    }
}

/// Returns whether a server's log contains an entry, or did before it was compacted.
fn has_entry(raft: &Raft, entry: LogId) -> bool {
    entry.index < raft.log().base().index || raft.log().contains(entry)
}
