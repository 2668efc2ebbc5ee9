//! Reasons for a server's decisions: sentences with the section of the paper.

use std::fmt::Write as _;

use raftlab_core::{AppendResult, Body, LogId, Message, NodeId, Raft, Role};
use raftlab_model::{Event, Server, StepOutput, Tick};

/// Returns the reasons for the server's decisions in one step. Many steps have none.
pub fn why(before: &Server, event: &Event, after: &Server, done: &StepOutput) -> Vec<String> {
    let mut reasons = Vec::new();
    match event {
        Event::Deliver { from, message } => {
            reasons.extend(why_of_message(before, *from, message, after, done));
        }
        Event::Tick(Tick::Quorum) => reasons.push(why_of_quorum(&before.raft, &after.raft)),
        Event::Tick(_) | Event::Fault(_) => {}
    }
    reasons.extend(why_no_commit(&before.raft, event, &after.raft));
    reasons
}

fn why_of_message(
    before: &Server,
    from: NodeId,
    message: &Message,
    after: &Server,
    done: &StepOutput,
) -> Option<String> {
    let (was, is) = (&before.raft, &after.raft);
    let id = was.id();
    let answered = |body: &Body| done.sent.iter().any(|(to, sent)| *to == from && sent.body == *body);
    match &message.body {
        _ if answered(&Body::NewerTerm) => Some(format!(
            "{id} is in term {}, but the request of {from} is from term {} (§5.1)",
            is.term(),
            message.term
        )),
        Body::RequestVote { last, .. } if answered(&Body::VoteReply { granted: false }) => {
            Some(match is.voted_for() {
                Some(vote) if vote != from && was.term() == is.term() => {
                    format!("{id} did not grant: it voted for {vote} in term {} (§5.2)", is.term())
                }
                _ => format!(
                    "{id} did not grant: its log ends in {}, newer than the candidate's {last} (§5.4.1)",
                    is.log().last()
                ),
            })
        }
        Body::AppendEntries { prev, .. } => {
            let rejected = done.sent.iter().any(|(_, sent)| {
                matches!(sent.body, Body::AppendReply { answer: AppendResult::Rejected { .. }, .. })
            });
            let held = match was.log().term_at(prev.index) {
                Some(term) => LogId::new(term, prev.index).to_string(),
                None => "nothing".to_string(),
            };
            rejected.then(|| {
                format!("{id} did not append: at index {} it holds {held}, not {prev} (§5.3)", prev.index)
            })
        }
        Body::RequestVote { .. } if message.term > was.term() && is.term() == was.term() => {
            let whom = was.leader().map_or("a leader".to_string(), |leader| leader.to_string());
            Some(format!("{id} ignores the vote request: it may still follow {whom} (D 4.2.3, 6.4.1)"))
        }
        Body::PreVote { last } if answered_pre_vote(done, false) => Some(match was.leader() {
            Some(leader) if leader == id => format!("{id} refuses the pre-vote: it is the leader (D 9.6)"),
            Some(leader) if *last >= was.log().last() => {
                format!("{id} refuses the pre-vote: it hears from {leader} (D 9.6)")
            }
            _ => format!("{id} would not vote for {from}: its log ends in {} (D 9.6)", was.log().last()),
        }),
        Body::PreVoteReply { granted: true, .. } if is.term() > was.term() => Some(format!(
            "{id} would get the votes of a majority, and starts an election in term {} (D 9.6)",
            is.term()
        )),
        Body::VoteReply { granted: true } if is.is_leader() && !was.is_leader() => {
            Some(format!("{id} has the votes of a majority in term {} (§5.2)", is.term()))
        }
        Body::TimeoutNow if is.term() > was.term() => {
            Some(format!("{id} has the whole log of {from}, and is asked to take over (D 3.10)"))
        }
        _ if is.term() > was.term() => {
            Some(format!("{id} saw term {}, newer than its own {} (§5.1)", is.term(), was.term()))
        }
        _ => None,
    }
}

/// Explains why a leader stays leader or steps down after it has counted the voters that it hears from.
fn why_of_quorum(was: &Raft, is: &Raft) -> String {
    let Role::Leader { own_match, quorum, .. } = was.role() else { return String::new() };
    let (id, voters) = (was.id(), was.membership().voters());
    let heard = voters.iter().filter(|voter| quorum.heard.contains(voter)).map(|voter| voter.to_string());
    let heard = match heard.collect::<Vec<_>>().join(" and ") {
        none if none.is_empty() => "no other server".to_string(),
        heard => heard,
    };
    let stays = if is.is_leader() { "stays leader" } else { "steps down" };
    match quorum.awaited.filter(|awaited| awaited > own_match) {
        Some(awaited) if !is.is_leader() => {
            format!(
                "{id} is still waiting for its own disk, which has reached {own_match} and not {awaited}: it {stays} (D 6.2, 10.2.1)"
            )
        }
        _ => {
            let (all, needs) = (voters.len(), voters.majority());
            format!(
                "{id} has heard from {heard}, and needs {needs} of {all} voters, itself included: it {stays} (D 6.2)"
            )
        }
    }
}

/// Returns whether the server sent a pre-vote reply that grants (`in_this_way` is true) or refuses (false).
fn answered_pre_vote(done: &StepOutput, in_this_way: bool) -> bool {
    let is_it = |body: &Body| matches!(body, Body::PreVoteReply { granted, .. } if *granted == in_this_way);
    done.sent.iter().any(|(_, message)| is_it(&message.body))
}

/// Explains why a leader does not commit an entry that a majority has stored (Figure 8).
fn why_no_commit(was: &Raft, event: &Event, is: &Raft) -> Option<String> {
    let Event::Deliver {
        message: Message { body: Body::AppendReply { answer: AppendResult::Accepted { matched }, .. }, .. },
        ..
    } = event
    else {
        return None;
    };
    let term = is.log().term_at(*matched)?;
    let waits = is.is_leader() && is.commit() < *matched && was.commit() == is.commit() && term < is.term();
    waits.then(|| {
        let mut why = String::new();
        let _ = write!(
            why,
            "{} does not commit index {matched}: the entry is from term {term}, and only entries from its own ",
            is.id()
        );
        let _ = write!(why, "term {} are committed by counting replicas (§5.4.2)", is.term());
        why
    })
}
