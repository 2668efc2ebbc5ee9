//! Steps of a server in plain words: what happens ([`describe`]), and why ([`explain`]).
//!
//! The server can be one of the model, or a real one that runs the same core.

use raftlab_core::{AppendResult, Body, Index, LogId, Message, NodeId, Raft, Role};
use raftlab_model::{Event, Fault, Server, StepOutput, Tick};
use raftlab_viewer::stream::Kind;

/// A reason for what a server did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// A sentence that can follow "because", with the section of the paper.
    pub text: String,
    /// True if the server had a choice, such as whether to grant a vote. Traces and pictures show only these reasons.
    pub is_decision: bool,
}

/// Returns the reasons for what a server did in one step. There is at least one.
///
/// If a rule is disabled, the reason names what the server ignored.
pub fn explain(before: &Server, input: &Event, after: &Server, output: &StepOutput) -> Vec<Reason> {
    let (was, is) = (&before.raft, &after.raft);
    match input {
        Event::Deliver { from, message } => of_delivery(was, *from, message, after, output),
        Event::Tick(Tick::Quorum) => vec![Reason::decision(of_quorum(was, is))],
        Event::Tick(Tick::Sync) if is.commit() > was.commit() => vec![Reason::context(of_commit(after))],
        Event::Tick(tick) => vec![Reason::context(of_tick(was, *tick, output))],
        Event::Fault(fault) => vec![Reason::context(fault_words(was.id(), *fault).1.to_string())],
    }
}

/// Returns kind and description of an event at server `id`.
pub fn describe(id: NodeId, input: &Event) -> (Kind, String) {
    match input {
        Event::Deliver { from, message } => {
            (Kind::Deliver, format!("{id} receives {} from {from}", message.body.name()))
        }
        Event::Tick(tick) => describe_tick(id, *tick),
        Event::Fault(fault) => {
            (if fault.is_restart() { Kind::Crash } else { Kind::Fault }, fault_words(id, *fault).0)
        }
    }
}

impl Reason {
    /// Creates a reason that is no decision.
    pub(crate) fn context(text: String) -> Reason {
        Reason { text, is_decision: false }
    }

    fn decision(text: String) -> Reason {
        Reason { text, is_decision: true }
    }
}

fn of_delivery(
    was: &Raft,
    from: NodeId,
    message: &Message,
    after: &Server,
    output: &StepOutput,
) -> Vec<Reason> {
    let (id, is, term) = (was.id(), &after.raft, after.raft.term());
    let newer_term = (term > was.term())
        .then(|| format!("{id} saw term {term}, newer than its own {} (§5.1)", was.term()));
    let mut replies = output.sent.iter().filter(|(to, _)| *to == from).map(|(_, reply)| &reply.body);
    let refusal = replies.find_map(|reply| of_refusal(was, from, message, is, reply));
    let mut reasons = Vec::new();
    if refusal.is_some() && matches!(message.body, Body::RequestVote { .. }) {
        reasons.extend(newer_term.clone().map(Reason::context));
    }
    // Entries are explained by what happens to the log, even if they bring a newer term.
    let is_append = matches!(message.body, Body::AppendEntries { .. });
    let decision =
        refusal.or_else(|| of_election(was, from, message, is)).or(newer_term.filter(|_| !is_append));
    reasons.extend(decision.into_iter().chain(of_no_commit(was, message, is)).map(Reason::decision));
    reasons.extend(of_vote(was, from, message, is).map(Reason::context));
    if reasons.is_empty() {
        reasons.push(Reason::context(of_message(was, from, message, after)));
    }
    let campaigned = matches!(was.role(), Role::Candidate { .. } | Role::PreCandidate { .. });
    if is_append && campaigned && is.leader() == Some(from) && term == was.term() {
        reasons.insert(0, Reason::context(format!("{from} leads term {term} (§5.2)")));
        reasons.dedup();
    }
    reasons
}

/// Explains why a server refuses a request. Returns `None` if `reply` is no refusal.
fn of_refusal(was: &Raft, from: NodeId, request: &Message, is: &Raft, reply: &Body) -> Option<String> {
    let (id, term, end) = (was.id(), is.term(), was.log().last());
    Some(match (&request.body, reply) {
        (_, Body::NewerTerm) => {
            format!("{id} is in term {term}, but the request of {from} is from term {} (§5.1)", request.term)
        }
        (Body::RequestVote { last, .. }, Body::VoteReply { granted: false }) => match is.voted_for() {
            Some(vote) if vote != from && was.term() == term => {
                format!("{id} did not grant: it voted for {vote} in term {term} (§5.2)")
            }
            _ => format!(
                "{id} did not grant: its log ends in {end}, newer than the candidate's {last} (§5.4.1)"
            ),
        },
        (
            Body::AppendEntries { prev, .. },
            Body::AppendReply { answer: AppendResult::Rejected { .. }, .. },
        ) => {
            let held = was.log().term_at(prev.index).map(|term| LogId::new(term, prev.index).to_string());
            let held = held.as_deref().unwrap_or("nothing");
            format!("{id} did not append: at index {} it holds {held}, not {prev} (§5.3)", prev.index)
        }
        (Body::PreVote { last }, Body::PreVoteReply { granted: false, .. }) => match was.leader() {
            Some(leader) if leader == id => format!("{id} refuses the pre-vote: it is the leader (D 9.6)"),
            Some(leader) if *last >= end => {
                format!("{id} refuses the pre-vote: it hears from {leader} (D 9.6)")
            }
            _ => format!("{id} would not vote for {from}: its log ends in {end} (D 9.6)"),
        },
        _ => return None,
    })
}

/// Explains why a message makes a server start, win or ignore an election.
fn of_election(was: &Raft, from: NodeId, message: &Message, is: &Raft) -> Option<String> {
    let (id, term) = (was.id(), is.term());
    Some(match message.body {
        Body::RequestVote { .. } if message.term > was.term() && term == was.term() => {
            let whom = was.leader().map_or("a leader".to_string(), |leader| leader.to_string());
            format!("{id} ignores the vote request: it may still follow {whom} (D 4.2.3, 6.4.1)")
        }
        Body::PreVoteReply { granted: true, .. } if term > was.term() => {
            format!("{id} would get the votes of a majority, and starts an election in term {term} (D 9.6)")
        }
        Body::VoteReply { granted: true } if is.is_leader() && !was.is_leader() => {
            format!("{id} has the votes of a majority in term {term} (§5.2)")
        }
        Body::TimeoutNow if term > was.term() => {
            format!("{id} has the whole log of {from}, and is asked to take over (D 3.10)")
        }
        _ => return None,
    })
}

/// Explains why a leader does not commit an entry that a majority has stored (Figure 8).
fn of_no_commit(was: &Raft, message: &Message, is: &Raft) -> Option<String> {
    let Body::AppendReply { answer: AppendResult::Accepted { matched }, .. } = message.body else {
        return None;
    };
    let (id, term, current) = (is.id(), is.log().term_at(matched)?, is.term());
    let waits = is.is_leader() && is.commit() < matched && was.commit() == is.commit() && term < current;
    waits.then_some(format!(
        "{id} does not commit index {matched}: the entry is from term {term}, and only entries from its own term \
         {current} are committed by counting replicas (§5.4.2)"
    ))
}

/// Explains why a server votes for a candidate. Returns `None` if it does not.
fn of_vote(was: &Raft, from: NodeId, message: &Message, is: &Raft) -> Option<String> {
    let Body::RequestVote { last, .. } = &message.body else { return None };
    let (id, term, end) = (was.id(), is.term(), was.log().last());
    let earlier = was.voted_for().filter(|_| was.term() == term);
    if is.voted_for() != Some(from) || earlier == Some(from) {
        return None;
    }
    Some(match earlier {
        Some(vote) => format!("{id} ignores that it has voted for {vote} in term {term}, against §5.2"),
        None if *last < end => format!(
            "{id} ignores that its own log ends in {end}, newer than the candidate's {last}, against §5.4.1"
        ),
        None => format!(
            "{id} knows of no other vote in term {term}, and the candidate's log is not older (§5.4.1)"
        ),
    })
}

/// Explains a message about which the server has nothing to decide.
fn of_message(was: &Raft, from: NodeId, message: &Message, after: &Server) -> String {
    let (id, is, term) = (was.id(), &after.raft, was.term());
    if message.term < term && was == is {
        return format!("the message is from term {}, and {id} is in term {term} (§5.1)", message.term);
    }
    match &message.body {
        Body::AppendEntries { prev, entries, .. } => {
            let conflicting =
                was.log().entries().iter().find(|entry| is.log().get(entry.id.index) != Some(entry));
            match conflicting {
                Some(entry) if entry.id.index > is.log().base().index => {
                    let LogId { index, term } = entry.id;
                    format!("entry {index} of term {term} conflicts with the log of the leader {from} (§5.3)")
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
            format!("{id} is in term {term} (§5.1)")
        }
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

fn of_tick(was: &Raft, tick: Tick, output: &StepOutput) -> String {
    let id = was.id();
    match tick {
        Tick::Election => format!("{id} has not heard from a leader for an election timeout (§5.2)"),
        Tick::Heartbeat => "followers that hear from no leader start an election (§5.2)".to_string(),
        Tick::Retry | Tick::RetryUnsent => "messages can be lost (§5.3)".to_string(),
        Tick::Contact => "no message arrived for the minimum election timeout (D 4.2.3)".to_string(),
        Tick::Quorum => "a leader without a majority must step down (D 6.2)".to_string(),
        Tick::Transfer(_) | Tick::Change(_) => "an operator asked for it".to_string(),
        Tick::Abandon => "the new leader was not elected in time (D 3.10)".to_string(),
        Tick::Compact => format!("the state machine of {id} has applied these entries (§7)"),
        Tick::Propose | Tick::Read(_) if !was.is_leader() => match was.leader() {
            Some(leader) => format!("{id} is not the leader, and names {leader} (§8)"),
            None => format!("{id} is not the leader, and knows of none (§8)"),
        },
        Tick::Propose => format!("{id} leads, and accepts commands (§5.3)"),
        Tick::Resend(_) => "the client got no response (§8)".to_string(),
        Tick::Read(_) => format!("{id} leads, and accepts reads (§8)"),
        Tick::Clock => "time passes".to_string(),
        Tick::Sync => match output.sent.first().map(|(_, message)| &message.body) {
            Some(Body::RequestVote { .. }) => {
                format!("{id} requests votes once its own vote is on disk (§5.2)")
            }
            Some(Body::VoteReply { .. }) => format!("{id} answers once its term and vote are on disk (§5.1)"),
            Some(Body::AppendReply { .. }) => {
                format!("{id} acknowledges entries once they are on disk (§5.3)")
            }
            _ => "what is on disk survives a crash (§5.1)".to_string(),
        },
        Tick::Grant => format!("{id} had checked the candidate's log before"),
    }
}

/// Explains why a leader stays leader or steps down after it has counted the voters that it hears from.
fn of_quorum(was: &Raft, is: &Raft) -> String {
    let Role::Leader { own_match, quorum, .. } = was.role() else { return String::new() };
    let (id, voters) = (was.id(), was.membership().voters());
    if let Some(awaited) = quorum.awaited.filter(|awaited| awaited > own_match && !is.is_leader()) {
        return format!(
            "{id} is still waiting for its own disk, which has reached {own_match} and not {awaited}: it steps down \
             (D 6.2, 10.2.1)"
        );
    }
    let heard = voters.iter().filter(|voter| quorum.heard.contains(voter)).map(|voter| voter.to_string());
    let heard = heard.reduce(|all, voter| all + " and " + &voter).unwrap_or("no other server".to_string());
    let (all, needs) = (voters.len(), voters.majority());
    let stays = if is.is_leader() { "stays leader" } else { "steps down" };
    format!(
        "{id} has heard from {heard}, and needs {needs} of {all} voters, itself included: it {stays} (D 6.2)"
    )
}

fn describe_tick(id: NodeId, tick: Tick) -> (Kind, String) {
    match tick {
        Tick::Election => (Kind::Timeout, format!("the election timer of {id} fires")),
        Tick::Heartbeat => (Kind::Timeout, format!("{id} sends heartbeats")),
        Tick::Retry | Tick::RetryUnsent => (Kind::Timeout, format!("{id} sends again")),
        Tick::Contact => (Kind::Timeout, format!("{id} loses contact with the leader")),
        Tick::Quorum => (Kind::Timeout, format!("{id} checks whether it hears from a majority")),
        Tick::Abandon => (Kind::Timeout, format!("{id} abandons the leadership transfer")),
        Tick::Transfer(to) => (Kind::Client, format!("an operator transfers leadership from {id} to {to}")),
        Tick::Change(change) => (Kind::Client, format!("an operator asks {id} to {}", change.change())),
        Tick::Propose => (Kind::Client, format!("a client sends a command to {id}")),
        Tick::Resend(index) => {
            (Kind::Client, format!("a client sends the command at index {index} to {id} again"))
        }
        Tick::Read(_) => (Kind::Client, format!("a client reads from {id}")),
        Tick::Compact => (Kind::Disk, format!("{id} compacts its log")),
        Tick::Sync => (Kind::Disk, format!("the disk of {id} finishes its writes")),
        Tick::Clock => (Kind::Other, format!("the clock of {id} advances")),
        Tick::Grant => (Kind::Other, format!("{id} grants a vote that it checked earlier")),
    }
}

/// Returns the description of a fault, and its reason.
fn fault_words(id: NodeId, fault: Fault) -> (String, &'static str) {
    const ANY_TIME: &str = "servers can crash at any time";
    match fault {
        Fault::Crash { keep, of } if keep < of => {
            (format!("{id} crashes, loses {} of {of} unsynced writes, and restarts", of - keep), ANY_TIME)
        }
        Fault::Crash { .. } => (format!("{id} crashes and restarts"), ANY_TIME),
        Fault::Wipe => (format!("{id} crashes and restarts with an empty disk"), ANY_TIME),
        Fault::Tear => (
            format!("{id} crashes in the middle of a disk operation, and restarts"),
            "a crash can interrupt a disk operation",
        ),
        Fault::Corrupt => {
            (format!("{id} crashes, its last entry on disk is damaged, and it restarts"), "disks can fail")
        }
        Fault::FailWrite => (format!("a write of {id} fails"), "disks can fail"),
        Fault::FailApply => (format!("the state machine of {id} fails"), "a state machine can fail"),
        Fault::Pause => {
            (format!("{id} is paused, and its clock stops"), "processes can be paused at any time")
        }
    }
}
