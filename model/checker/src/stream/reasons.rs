//! Reasons for every event. `why` explains the decisions that traces record; this file explains the rest.

use raftlab_core::{AppendResult, Body, Index, Message, NodeId, Role};
use raftlab_model::{Event, Fault, Server, StepOutput, Tick};

use crate::story::why;

/// Returns the reasons for what a server did in one step. There is at least one.
///
/// If a rule is disabled, the reason names what the server ignored.
pub fn because(before: &Server, event: &Event, after: &Server, done: &StepOutput) -> Vec<String> {
    let mut reasons = why(before, event, after, done);
    let (was, is) = (before.raft.term(), after.raft.term());
    if is > was
        && matches!(event, Event::Deliver { .. })
        && reasons.iter().any(|reason| reason.contains("did not grant"))
    {
        // The reasons so far explain only the refused vote. Also explain why the term changed.
        reasons.insert(0, format!("{} saw term {is}, newer than its own {was} (§5.1)", after.raft.id()));
    }
    if let Event::Deliver { from, message } = event {
        reasons.extend(of_vote(before, *from, message, after));
    }
    if reasons.is_empty() {
        reasons.push(match event {
            Event::Deliver { from, message } => of_message(before, *from, message, after),
            Event::Tick(Tick::Sync) => of_sync(before, after, done),
            Event::Tick(tick) => of_tick(before, *tick),
            Event::Fault(fault) => of_fault(*fault).to_string(),
        });
    }
    if let Event::Deliver { from, message } = event
        && matches!(message.body, Body::AppendEntries { .. })
        && matches!(before.raft.role(), Role::Candidate { .. } | Role::PreCandidate { .. })
        && after.raft.leader() == Some(*from)
        && is == was
    {
        reasons.insert(0, format!("{from} leads term {is} (§5.2)"));
        reasons.dedup();
    }
    reasons
}

/// Explains why a server votes for a candidate. Returns `None` if it does not.
fn of_vote(before: &Server, from: NodeId, message: &Message, after: &Server) -> Option<String> {
    let Body::RequestVote { last, .. } = &message.body else { return None };
    let (was, is) = (&before.raft, &after.raft);
    let (id, term, own) = (was.id(), is.term(), was.log().last());
    let earlier = was.voted_for().filter(|_| was.term() == term);
    if is.voted_for() != Some(from) || earlier == Some(from) {
        return None;
    }
    Some(match earlier {
        Some(vote) => format!("{id} ignores that it has voted for {vote} in term {term}, against §5.2"),
        None if *last < own => format!(
            "{id} ignores that its own log ends in {own}, newer than the candidate's {last}, against §5.4.1"
        ),
        None => format!(
            "{id} knows of no other vote in term {term}, and the candidate's log is not older (§5.4.1)"
        ),
    })
}

fn of_message(before: &Server, from: NodeId, message: &Message, after: &Server) -> String {
    let (was, is) = (&before.raft, &after.raft);
    let id = was.id();
    if message.term < was.term() && before == after {
        return format!(
            "the message is from term {}, and {id} is in term {} (§5.1)",
            message.term,
            was.term()
        );
    }
    match &message.body {
        Body::AppendEntries { prev, entries, .. } => {
            let conflicting =
                was.log().entries().iter().find(|entry| is.log().get(entry.id.index) != Some(entry));
            match conflicting {
                Some(entry) if entry.id.index > is.log().base().index => {
                    let id = entry.id;
                    format!(
                        "entry {} of term {} conflicts with the log of the leader {from} (§5.3)",
                        id.index, id.term
                    )
                }
                _ if is.commit() > was.commit() && entries.is_empty() => {
                    format!("the leader {from} has committed index {} (§5.3)", is.commit())
                }
                _ if entries.is_empty() => format!("{from} leads term {} (§5.2)", message.term),
                _ if prev.index == Index(0) => format!("{from} sends its log from the start (§5.3)"),
                _ => format!("the logs of {from} and {id} match up to index {} (§5.3)", prev.index),
            }
        }
        Body::AppendReply { answer: AppendResult::Accepted { .. }, .. } if is.commit() > was.commit() => {
            of_commit(after)
        }
        Body::AppendReply { answer: AppendResult::Accepted { matched }, .. } => {
            format!("{from} has the log up to index {matched} on its disk (§5.3)")
        }
        Body::AppendReply { answer: AppendResult::Rejected { .. }, .. } => {
            format!("{from} lacks the entry before the new ones, and needs earlier ones (§5.3)")
        }
        Body::VoteReply { granted: true } | Body::PreVoteReply { granted: true, .. } => {
            format!("{id} needs {} votes (§5.2)", is.membership().voters().majority())
        }
        Body::VoteReply { .. } | Body::PreVoteReply { .. } => {
            format!("{from} does not grant its vote (§5.2)")
        }
        Body::PreVote { .. } => {
            format!("{id} hears from no leader, and the log of {from} is not older (D 9.6)")
        }
        Body::InstallSnapshot { last, .. }
            if was.log().contains(*last) && was.log().last() > *last && is.log().last() <= *last =>
        {
            format!("{id} deletes its entries after {last}, against §7")
        }
        Body::InstallSnapshot { .. } => format!("{from} has compacted the entries that {id} needs (§7)"),
        Body::SnapshotReply { .. } => format!("{from} waits for the rest of the snapshot (§7)"),
        Body::RequestVote { .. } | Body::TimeoutNow | Body::NewerTerm => {
            format!("{id} is in term {} (§5.1)", was.term())
        }
    }
}

/// Explains what a server does when its disk has finished its writes.
fn of_sync(before: &Server, after: &Server, done: &StepOutput) -> String {
    let id = after.raft.id();
    if after.raft.commit() > before.raft.commit() {
        return of_commit(after);
    }
    match done.sent.first().map(|(_, message)| &message.body) {
        Some(Body::RequestVote { .. }) => format!("{id} requests votes once its own vote is on disk (§5.2)"),
        Some(Body::VoteReply { .. }) => format!("{id} answers once its term and vote are on disk (§5.1)"),
        Some(Body::AppendReply { .. }) => format!("{id} acknowledges entries once they are on disk (§5.3)"),
        _ => "what is on disk survives a crash (§5.1)".to_string(),
    }
}

/// Explains why a leader advances commitIndex.
fn of_commit(leader: &Server) -> String {
    let raft = &leader.raft;
    let (id, commit, voters) = (raft.id(), raft.commit(), raft.membership().voters());
    let has = |voter: &NodeId| match raft.role() {
        Role::Leader { own_match, .. } if *voter == id => *own_match >= commit,
        _ => raft.progress(*voter).is_some_and(|progress| progress.match_index >= commit),
    };
    let counted = voters.iter().filter(|voter| has(voter)).count();
    let disks = format!("{id} counts {counted} of {} disks with index {commit}", voters.len());
    let entry = raft.log().get(commit);
    match entry {
        Some(entry) if entry.id.term < raft.term() => format!(
            "{disks}, and ignores that the entry is from term {} and not from its own term {}, against §5.4.2",
            entry.id.term,
            raft.term()
        ),
        Some(entry) if has(&id) && !leader.observed().has_durable(entry) => {
            format!("{disks}, and ignores that its own disk does not have it yet, against D 10.2.1")
        }
        _ if counted < voters.majority() => {
            format!("{disks}, and ignores that this is no majority, against §5.3")
        }
        _ => format!("{disks} (§5.3)"),
    }
}

fn of_tick(before: &Server, tick: Tick) -> String {
    let id = before.raft.id();
    match tick {
        Tick::Election => format!("{id} has not heard from a leader for an election timeout (§5.2)"),
        Tick::Heartbeat => "followers that hear from no leader start an election (§5.2)".to_string(),
        Tick::Retry | Tick::RetryUnsent => "messages can be lost (§5.3)".to_string(),
        Tick::Contact => "no message arrived for the minimum election timeout (D 4.2.3)".to_string(),
        Tick::Quorum => "a leader without a majority must step down (D 6.2)".to_string(),
        Tick::Transfer(_) | Tick::Change(_) => "an operator asked for it".to_string(),
        Tick::Abandon => "the new leader was not elected in time (D 3.10)".to_string(),
        Tick::Compact => format!("the state machine of {id} has applied these entries (§7)"),
        Tick::Propose | Tick::Read(_) if !before.raft.is_leader() => match before.raft.leader() {
            Some(leader) => format!("{id} is not the leader, and names {leader} (§8)"),
            None => format!("{id} is not the leader, and knows of none (§8)"),
        },
        Tick::Propose => format!("{id} leads, and accepts commands (§5.3)"),
        Tick::Resend(_) => "the client got no response (§8)".to_string(),
        Tick::Read(_) => format!("{id} leads, and accepts reads (§8)"),
        Tick::Clock => "time passes".to_string(),
        Tick::Sync => "what is on disk survives a crash (§5.1)".to_string(),
        Tick::Grant => format!("{id} had checked the candidate's log before"),
    }
}

fn of_fault(fault: Fault) -> &'static str {
    match fault {
        Fault::Crash { .. } | Fault::Wipe => "servers can crash at any time",
        Fault::Tear => "a crash can interrupt a disk operation",
        Fault::Corrupt | Fault::FailWrite => "disks can fail",
        Fault::FailApply => "a state machine can fail",
        Fault::Pause => "processes can be paused at any time",
    }
}
