//! Steps of a server in plain words: what happens ([`describe`]), and why ([`explain`]).
//!
//! The server can be one of the model, or a real one that runs the same core. A real server links no checker, so its own
//! log has only a short reason for each change of its role, the `RoleReason` of `raftlab-node`.

use raftlab_core::{
    Answer, AppendResult, Body, Change, Chunk, Entry, Index, LogId, Message, NodeId, Raft, Role,
};
use raftlab_model::{Event, Fault, Server, StepOutput, Tick};
use raftlab_viewer::stream::Kind;

/// A reason for what a server did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// A sentence that can follow "because", with the section of the paper.
    pub text: String,
    /// Section that the reason is about, if any: `§5.2` of the paper, or `D 9.6` of the dissertation.
    pub section: Option<&'static str>,
    /// True if the server had a choice, such as whether to grant a vote. Traces and pictures show only these reasons.
    pub is_decision: bool,
}

/// Creates a reason that follows a section. The other arguments are those of `format!`.
macro_rules! cite {
    ($section:expr, $($text:tt)*) => {
        Reason { section: Some($section), ..Reason::plain(format!("{} ({})", format_args!($($text)*), $section)) }
    };
}

/// Creates a reason that contradicts a section, because a rule is disabled.
macro_rules! against {
    ($section:expr, $($text:tt)*) => {
        Reason { section: Some($section), ..Reason::plain(format!("{}, against {}", format_args!($($text)*), $section)) }
    };
}

/// Returns the reasons for what a server did in one step. There is at least one.
///
/// If a rule is disabled, the reason names what the server ignored.
pub fn explain(before: &Server, input: &Event, after: &Server, output: &StepOutput) -> Vec<Reason> {
    let was = before.raft();
    let is = after.raft();
    match input {
        Event::Deliver { from, message } => of_delivery(was, *from, message, after, output),
        Event::Tick(Tick::Quorum) => vec![of_quorum(was, is).decided()],
        Event::Tick(Tick::Sync) if is.commit() > was.commit() => vec![of_commit(after)],
        Event::Tick(tick) => vec![of_tick(was, *tick, output)],
        Event::Fault(fault) => vec![of_fault(*fault)],
    }
}

/// Returns the kind and the description of an event at server `id`.
pub fn describe(id: NodeId, input: &Event) -> (Kind, String) {
    match input {
        Event::Deliver { from, message } => (
            Kind::Deliver,
            format!("{id} receives {} from {from}", message.body.name()),
        ),
        Event::Tick(tick) => describe_tick(id, *tick),
        Event::Fault(fault) => {
            let kind = if fault.is_restart() {
                Kind::Crash
            } else {
                Kind::Fault
            };
            (kind, describe_fault(id, *fault))
        }
    }
}

/// Returns kind, description and reason of an operator's request to change the configuration at a real server.
pub fn change(id: NodeId, change: &Change, answer: Option<Answer>) -> (Kind, String, Reason) {
    request(id, &change.to_string(), "D 4.1", answer)
}

/// Returns kind, description and reason of an operator's request to transfer leadership at a real server.
pub fn transfer(id: NodeId, to: NodeId, answer: Option<Answer>) -> (Kind, String, Reason) {
    request(
        id,
        &format!("transfer leadership to {to}"),
        "D 3.10",
        answer,
    )
}

/// Returns kind, description and reason of an operator's request. `request` continues the words "n1 is asked to".
fn request(
    id: NodeId,
    request: &str,
    section: &'static str,
    answer: Option<Answer>,
) -> (Kind, String, Reason) {
    let (kind, verb, reason) = match answer {
        Some(Answer::Refused(refusal)) => {
            (Kind::Refusal, "refuses to", cite!(section, "{refusal}"))
        }
        Some(Answer::NotLeader { .. }) => (
            Kind::Client,
            "refuses to",
            cite!(section, "{id} is not the leader"),
        ),
        _ => (
            Kind::Client,
            "is asked to",
            cite!(section, "an operator asked for it"),
        ),
    };
    (kind, format!("{id} {verb} {request}"), reason)
}

impl Reason {
    /// Returns the reason for the state in which a server starts.
    pub fn of_start() -> Reason {
        cite!(
            "§5.1",
            "a server continues with the term, vote and log on its disk"
        )
    }

    /// Returns the reason for a commit whose step is not known.
    pub fn of_unseen_commit() -> Reason {
        cite!("§5.3", "a majority has it")
    }

    /// Creates a reason that cites nothing, and is no decision.
    pub(crate) fn plain(text: impl Into<String>) -> Reason {
        Reason {
            text: text.into(),
            section: None,
            is_decision: false,
        }
    }

    fn decided(self) -> Reason {
        Reason {
            is_decision: true,
            ..self
        }
    }
}

/// Explains what a server does with a message. Here and below, `was` is its core before the step, and `is` is its core
/// after the step.
fn of_delivery(
    was: &Raft,
    from: NodeId,
    message: &Message,
    after: &Server,
    output: &StepOutput,
) -> Vec<Reason> {
    let id = was.id();
    let is = after.raft();
    let term = is.term();
    let is_append = matches!(message.body, Body::AppendEntries { .. });
    let newer_term = (term > was.term()).then(|| {
        cite!(
            "§5.1",
            "{id} saw term {term}, newer than its own {}",
            was.term()
        )
    });
    let refusal = output
        .sent
        .iter()
        .filter(|(to, _)| *to == from)
        .find_map(|(_, reply)| of_refusal(was, from, message, is, &reply.body));

    // A server adopts a candidate's term even if it refuses the vote, so such a step has two reasons.
    let mut reasons = Vec::new();
    if refusal.is_some() && matches!(message.body, Body::RequestVote { .. }) {
        reasons.extend(newer_term.clone());
    }

    // The main reason is the first that applies: a refusal, a turn in an election, or a newer term. The newer term does
    // not count for an AppendEntries, which `of_message` explains by what happens to the log.
    let decision = refusal
        .or_else(|| of_election(was, from, message, is))
        .or(newer_term.filter(|_| !is_append));
    reasons.extend(decision.map(Reason::decided));
    reasons.extend(of_no_commit(was, message, is).map(Reason::decided));
    reasons.extend(of_vote(was, from, message, is));
    if reasons.is_empty() {
        reasons.push(of_message(was, from, message, after));
    }

    // A candidate gives up when it hears from the winner of its term.
    let campaigned = matches!(
        was.role(),
        Role::Candidate { .. } | Role::PreCandidate { .. }
    );
    if is_append && campaigned && is.leader() == Some(from) && term == was.term() {
        reasons.insert(0, cite!("§5.2", "{from} leads term {term}"));
        reasons.dedup();
    }
    reasons
}

/// Explains why a server refuses a request. Returns `None` if `reply` is no refusal.
fn of_refusal(
    was: &Raft,
    from: NodeId,
    request: &Message,
    is: &Raft,
    reply: &Body,
) -> Option<Reason> {
    let id = was.id();
    let term = is.term();
    let end = was.log().last();

    Some(match (&request.body, reply) {
        (_, Body::NewerTerm) => {
            cite!(
                "§5.1",
                "{id} is in term {term}, but the request of {from} is from term {}",
                request.term
            )
        }
        (Body::RequestVote { last, .. }, Body::VoteReply { granted: false }) => {
            match is.voted_for() {
                Some(vote) if vote != from && was.term() == term => {
                    cite!(
                        "§5.2",
                        "{id} did not grant: it voted for {vote} in term {term}"
                    )
                }
                _ => cite!(
                    "§5.4.1",
                    "{id} did not grant: its log ends in {end}, newer than the candidate's {last}"
                ),
            }
        }
        (
            Body::AppendEntries { prev, .. },
            Body::AppendReply {
                answer: AppendResult::Rejected { .. },
                ..
            },
        ) => {
            let held = was
                .log()
                .term_at(prev.index)
                .map(|term| LogId::new(term, prev.index).to_string());
            let held = held.as_deref().unwrap_or("nothing");
            cite!(
                "§5.3",
                "{id} did not append: at index {} it holds {held}, not {prev}",
                prev.index
            )
        }
        (Body::PreVote { last }, Body::PreVoteReply { granted: false, .. }) => match was.leader() {
            Some(leader) if leader == id => {
                cite!("D 9.6", "{id} refuses the pre-vote: it is the leader")
            }
            Some(leader) if *last >= end => {
                cite!("D 9.6", "{id} refuses the pre-vote: it hears from {leader}")
            }
            _ => cite!(
                "D 9.6",
                "{id} would not vote for {from}: its log ends in {end}"
            ),
        },
        _ => return None,
    })
}

/// Explains why a message makes a server start, win or ignore an election.
fn of_election(was: &Raft, from: NodeId, message: &Message, is: &Raft) -> Option<Reason> {
    let id = was.id();
    let term = is.term();

    Some(match message.body {
        Body::RequestVote { .. } if message.term > was.term() && term == was.term() => {
            let whom = was
                .leader()
                .map_or("a leader".to_string(), |leader| leader.to_string());
            // The text cites two sections, but `Reason::section` has room for only one.
            let reason = cite!(
                "D 4.2.3, 6.4.1",
                "{id} ignores the vote request: it may still follow {whom}"
            );
            Reason {
                section: Some("D 4.2.3"),
                ..reason
            }
        }
        Body::PreVoteReply { granted: true, .. } if term > was.term() => {
            cite!(
                "D 9.6",
                "{id} would get the votes of a majority, and starts an election in term {term}"
            )
        }
        Body::VoteReply { granted: true } if is.is_leader() && !was.is_leader() => {
            cite!("§5.2", "{id} has the votes of a majority in term {term}")
        }
        Body::TimeoutNow if term > was.term() => {
            cite!(
                "D 3.10",
                "{id} has the whole log of {from}, and is asked to take over"
            )
        }
        _ => return None,
    })
}

/// Explains why a leader does not commit an entry that a majority has stored (Figure 8).
fn of_no_commit(was: &Raft, message: &Message, is: &Raft) -> Option<Reason> {
    let Body::AppendReply {
        answer: AppendResult::Accepted { matched },
        ..
    } = message.body
    else {
        return None;
    };
    let id = is.id();
    let term = is.log().term_at(matched)?;
    let current = is.term();

    let stays_uncommitted = is.commit() < matched && was.commit() == is.commit();
    let waits = is.is_leader() && stays_uncommitted && term < current;
    waits.then(|| {
        cite!(
            "§5.4.2",
            "{id} does not commit index {matched}: the entry is from term {term}, and only entries from its own \
             term {current} are committed by counting replicas"
        )
    })
}

/// Explains why a server votes for a candidate. Returns `None` if it does not.
fn of_vote(was: &Raft, from: NodeId, message: &Message, is: &Raft) -> Option<Reason> {
    let Body::RequestVote { last, .. } = &message.body else {
        return None;
    };
    let id = was.id();
    let term = is.term();
    let end = was.log().last();

    let earlier_vote = was.voted_for().filter(|_| was.term() == term);
    if is.voted_for() != Some(from) || earlier_vote == Some(from) {
        return None;
    }

    Some(match earlier_vote {
        Some(vote) => against!(
            "§5.2",
            "{id} ignores that it has voted for {vote} in term {term}"
        ),
        None if *last < end => against!(
            "§5.4.1",
            "{id} ignores that its own log ends in {end}, newer than the candidate's {last}"
        ),
        None => cite!(
            "§5.4.1",
            "{id} knows of no other vote in term {term}, and the candidate's log is not older"
        ),
    })
}

/// Explains a message about which the server has nothing to decide.
fn of_message(was: &Raft, from: NodeId, message: &Message, after: &Server) -> Reason {
    let id = was.id();
    let term = was.term();
    let is = after.raft();
    if message.term < term && was == is {
        return cite!(
            "§5.1",
            "the message is from term {}, and {id} is in term {term}",
            message.term
        );
    }

    match &message.body {
        Body::AppendEntries { prev, entries, .. } => {
            of_append(was, from, message, *prev, entries, is)
        }
        Body::AppendReply { answer, .. } => match answer {
            AppendResult::Accepted { .. } if is.commit() > was.commit() => of_commit(after),
            AppendResult::Accepted { matched } => cite!(
                "§5.3",
                "{from} has the log up to index {matched} on its disk"
            ),
            AppendResult::Rejected { .. } => cite!(
                "§5.3",
                "{from} lacks the entry before the new ones, and needs earlier ones"
            ),
        },

        Body::VoteReply { granted: true } | Body::PreVoteReply { granted: true, .. } => {
            cite!(
                "§5.2",
                "{id} needs {} votes",
                is.membership().voters().majority()
            )
        }
        Body::VoteReply { .. } | Body::PreVoteReply { .. } => {
            cite!("§5.2", "{from} does not grant its vote")
        }
        Body::PreVote { .. } => {
            cite!(
                "D 9.6",
                "{id} hears from no leader, and the log of {from} is not older"
            )
        }

        // The log matched the snapshot, so the server should have kept the entries after it.
        Body::InstallSnapshot(Chunk { last, .. })
            if was.log().contains(*last)
                && was.log().last() > *last
                && is.log().last() <= *last =>
        {
            against!("§7", "{id} deletes its entries after {last}")
        }
        Body::InstallSnapshot(chunk) if chunk.data.is_empty() => {
            cite!("§7", "{from} asks how much of the snapshot {id} has")
        }
        Body::InstallSnapshot(_) => cite!("§7", "{from} has compacted the entries that {id} needs"),
        Body::SnapshotReply {
            held,
            refused: Some(_),
            ..
        } => {
            cite!(
                "§7",
                "{from} has missed a chunk, and needs the snapshot from byte {held} on"
            )
        }

        Body::SnapshotReply { .. } => cite!("§7", "{from} waits for the rest of the snapshot"),
        Body::Removed { at } if is.is_removed() => {
            cite!(
                "D 4.2.3",
                "{id} is not a member as of the committed entry {at}: it starts no more elections"
            )
        }
        Body::Removed { at } => {
            cite!(
                "D 4.1",
                "{id} leads, or has a configuration from after entry {at}"
            )
        }
        Body::RequestVote { .. } | Body::TimeoutNow | Body::NewerTerm => {
            cite!("§5.1", "{id} is in term {term}")
        }
    }
}

/// Explains an AppendEntries that the server does not refuse. `prev` and `entries` are those of `message`.
fn of_append(
    was: &Raft,
    from: NodeId,
    message: &Message,
    prev: LogId,
    entries: &[Entry],
    is: &Raft,
) -> Reason {
    // An entry that has left the log was either truncated or compacted. Only a truncation means a conflict.
    let first_gone = was
        .log()
        .entries()
        .iter()
        .find(|entry| is.log().get(entry.id.index) != Some(entry));
    if let Some(entry) = first_gone
        && entry.id.index > is.log().base().index
    {
        let LogId { index, term } = entry.id;
        return cite!(
            "§5.3",
            "entry {index} of term {term} conflicts with the log of the leader {from}"
        );
    }

    if entries.is_empty() && is.commit() > was.commit() {
        cite!(
            "§5.3",
            "the leader {from} has committed index {}",
            is.commit()
        )
    } else if entries.is_empty() {
        cite!("§5.2", "{from} leads term {}", message.term)
    } else if prev.index == Index(0) {
        cite!("§5.3", "{from} sends its log from the start")
    } else {
        cite!(
            "§5.3",
            "the logs of {from} and {} match up to index {}",
            was.id(),
            prev.index
        )
    }
}

/// Explains why a leader advances commitIndex.
fn of_commit(leader: &Server) -> Reason {
    let raft = leader.raft();
    let id = raft.id();
    let commit = raft.commit();
    let voters = raft.membership().voters();

    let is_counted = |voter: &NodeId| match raft.role() {
        Role::Leader { own_match, .. } if *voter == id => *own_match >= commit,
        _ => raft
            .progress(*voter)
            .is_some_and(|progress| progress.match_index >= commit),
    };
    let counted = voters.iter().filter(is_counted).count();
    let disks = format!(
        "{id} counts {counted} of {} disks with index {commit}",
        voters.len()
    );

    // The first three cases happen only if a rule is disabled.
    match raft.log().get(commit) {
        Some(entry) if entry.id.term < raft.term() => against!(
            "§5.4.2",
            "{disks}, and ignores that the entry is from term {} and not from its own term {}",
            entry.id.term,
            raft.term()
        ),
        Some(entry) if is_counted(&id) && !leader.observed().has_durable(entry) => {
            against!(
                "D 10.2.1",
                "{disks}, and ignores that its own disk does not have it yet"
            )
        }
        _ if counted < voters.majority() => {
            against!("§5.3", "{disks}, and ignores that this is no majority")
        }
        _ => cite!("§5.3", "{disks}"),
    }
}

/// Explains a step that is neither the delivery of a message nor a fault.
fn of_tick(was: &Raft, tick: Tick, output: &StepOutput) -> Reason {
    let id = was.id();
    match tick {
        Tick::Election => cite!(
            "§5.2",
            "{id} has not heard from a leader for an election timeout"
        ),
        Tick::Heartbeat => cite!(
            "§5.2",
            "followers that hear from no leader start an election"
        ),
        Tick::Retry | Tick::RetryOne(_) => cite!("§5.3", "messages can be lost"),
        Tick::Announce => cite!("§5.3", "no new entries carry the commit to the followers"),
        Tick::Store => cite!("§7", "{id} has received a chunk of a snapshot"),
        Tick::FailSnapshot => Reason::plain("disks can be full"),
        Tick::Group => Reason::plain("inputs can arrive together"),
        Tick::Contact => cite!(
            "D 4.2.3",
            "no message arrived for the minimum election timeout"
        ),
        Tick::Quorum => cite!("D 6.2", "a leader without a majority must step down"),
        Tick::Transfer(_) | Tick::Change(_) => Reason::plain("an operator asked for it"),
        Tick::Abandon => cite!("D 3.10", "the new leader was not elected in time"),
        Tick::Compact => cite!("§7", "the state machine of {id} has applied these entries"),
        Tick::Propose | Tick::Read(_) if !was.is_leader() => match was.leader() {
            Some(leader) => cite!("§8", "{id} is not the leader, and names {leader}"),
            None => cite!("§8", "{id} is not the leader, and knows of none"),
        },
        Tick::Propose => cite!("§5.3", "{id} leads, and accepts commands"),
        Tick::Resend(_) => cite!("§8", "the client got no response"),
        Tick::Read(_) => cite!("§8", "{id} leads, and accepts reads"),
        Tick::Clock => Reason::plain("time passes"),
        Tick::Sync => match output.sent.first().map(|(_, message)| &message.body) {
            Some(Body::RequestVote { .. }) => {
                cite!("§5.2", "{id} requests votes once its own vote is on disk")
            }
            Some(Body::VoteReply { .. }) => {
                cite!("§5.1", "{id} answers once its term and vote are on disk")
            }
            Some(Body::AppendReply { .. }) => {
                cite!("§5.3", "{id} acknowledges entries once they are on disk")
            }
            _ => cite!("§5.1", "what is on disk survives a crash"),
        },
        Tick::Grant => Reason::plain(format!("{id} had checked the candidate's log before")),
    }
}

/// Explains why a leader stays leader or steps down after it has counted the voters that it hears from.
fn of_quorum(was: &Raft, is: &Raft) -> Reason {
    let Role::Leader {
        own_match, quorum, ..
    } = was.role()
    else {
        return Reason::plain("");
    };
    let id = was.id();
    let voters = was.membership().voters();

    // A leader also steps down if its own disk is stalled, whichever voters it hears from.
    if let Some(awaited) = quorum.awaited
        && awaited > *own_match
        && !is.is_leader()
    {
        // The text cites two sections, but `Reason::section` has room for only one.
        let reason = cite!(
            "D 6.2, 10.2.1",
            "{id} is still waiting for its own disk, which has reached {own_match} and not {awaited}: it steps down"
        );
        return Reason {
            section: Some("D 6.2"),
            ..reason
        };
    }

    let names: Vec<_> = voters
        .iter()
        .filter(|voter| quorum.heard.contains(voter))
        .map(|voter| voter.to_string())
        .collect();
    let heard = if names.is_empty() {
        "no other server".to_string()
    } else {
        names.join(" and ")
    };
    let all = voters.len();
    let needs = voters.majority();
    let consequence = if is.is_leader() {
        "stays leader"
    } else {
        "steps down"
    };
    cite!(
        "D 6.2",
        "{id} has heard from {heard}, and needs {needs} of {all} voters, itself included: it {consequence}"
    )
}

/// Returns the kind and the description of a tick at server `id`.
fn describe_tick(id: NodeId, tick: Tick) -> (Kind, String) {
    match tick {
        Tick::Election => (Kind::Timeout, format!("the election timer of {id} fires")),
        Tick::Heartbeat => (Kind::Timeout, format!("{id} sends heartbeats")),
        Tick::Retry => (Kind::Timeout, format!("{id} sends again")),
        Tick::RetryOne(follower) => (Kind::Timeout, format!("{id} sends again to {follower}")),
        Tick::Announce => (
            Kind::Timeout,
            format!("{id} tells its followers of a commit"),
        ),
        Tick::Store => (
            Kind::Disk,
            format!("the disk of {id} stores a chunk of a snapshot"),
        ),
        Tick::FailSnapshot => (Kind::Disk, format!("{id} fails to write a snapshot")),
        Tick::Group => (
            Kind::Other,
            format!("{id} will handle its next two inputs together"),
        ),
        Tick::Contact => (Kind::Timeout, format!("{id} loses contact with the leader")),
        Tick::Quorum => (
            Kind::Timeout,
            format!("{id} checks whether it hears from a majority"),
        ),
        Tick::Abandon => (
            Kind::Timeout,
            format!("{id} abandons the leadership transfer"),
        ),
        Tick::Transfer(to) if to == id => (
            Kind::Client,
            format!("an operator asks {id} to stay leader"),
        ),
        Tick::Transfer(to) => (
            Kind::Client,
            format!("an operator transfers leadership from {id} to {to}"),
        ),
        Tick::Change(change) => (
            Kind::Client,
            format!("an operator asks {id} to {}", change.change()),
        ),
        Tick::Propose => (Kind::Client, format!("a client sends a command to {id}")),
        Tick::Resend(index) => (
            Kind::Client,
            format!("a client sends the command at index {index} to {id} again"),
        ),
        Tick::Read(_) => (Kind::Client, format!("a client reads from {id}")),
        Tick::Compact => (Kind::Disk, format!("{id} compacts its log")),
        Tick::Sync => (Kind::Disk, format!("the disk of {id} finishes its writes")),
        Tick::Clock => (Kind::Other, format!("the clock of {id} advances")),
        Tick::Grant => (
            Kind::Other,
            format!("{id} grants a vote that it checked earlier"),
        ),
    }
}

fn describe_fault(id: NodeId, fault: Fault) -> String {
    match fault {
        Fault::Crash { keep, of } if keep < of => format!(
            "{id} crashes, loses {} of {of} unsynced writes, and restarts",
            of - keep
        ),
        Fault::Crash { .. } => format!("{id} crashes and restarts"),
        Fault::Wipe => format!("{id} crashes and restarts with an empty disk"),
        Fault::Tear => format!("{id} crashes in the middle of a disk operation, and restarts"),
        Fault::Corrupt => {
            format!("{id} crashes, its last entry on disk is damaged, and it restarts")
        }
        Fault::FailWrite => format!("a write of {id} fails"),
        Fault::FailApply => format!("the state machine of {id} fails"),
        Fault::Pause => format!("{id} is paused, and its clock stops"),
    }
}

fn of_fault(fault: Fault) -> Reason {
    Reason::plain(match fault {
        Fault::Crash { .. } | Fault::Wipe => "servers can crash at any time",
        Fault::Tear => "a crash can interrupt a disk operation",
        Fault::Corrupt | Fault::FailWrite => "disks can fail",
        Fault::FailApply => "a state machine can fail",
        Fault::Pause => "processes can be paused at any time",
    })
}
