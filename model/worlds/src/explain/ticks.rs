//! Reasons for the steps that are neither the delivery of a message nor a fault: timers, requests and the disk.

use raftlab_core::{Body, Raft, Role};
use raftlab_model::{StepOutput, Tick};

use super::{Reason, has_committed_as_leader, has_won};

/// Explains a tick. Returns `None` if it only wins an election or commits, which the caller explains.
pub(super) fn explain(was: &Raft, tick: Tick, is: &Raft, output: &StepOutput) -> Option<Reason> {
    let id = was.id();
    Some(match tick {
        Tick::Election => of_election_timeout(was, is),
        Tick::Heartbeat => {
            cite!(
                "§5.2",
                "{id} sends heartbeats",
                because = "followers that hear from no leader start an election"
            )
        }
        Tick::Retry | Tick::RetryOne(_) => {
            cite!(
                "§5.3",
                "{id} sends again",
                because = "no reply has come, and messages can be lost"
            )
        }
        Tick::Announce => {
            cite!(
                "§5.3",
                "{id} sends its commitIndex",
                because = "no new entries carry it to the followers"
            )
        }
        Tick::Contact => cite!(
            "D 4.2.3",
            "{id} stops relying on a leader",
            because = "it has heard from none for the minimum election timeout"
        ),
        Tick::Quorum => of_quorum(was, is).decided(),
        Tick::Abandon => {
            cite!(
                "D 3.10",
                "{id} accepts commands again",
                because = "the new leader was not elected in time"
            )
        }

        Tick::Propose | Tick::Read(_) => of_request(was, tick, is),
        Tick::Resend(_) => cite!(
            "§8",
            "the client tries again",
            because = "it got no response"
        ),
        Tick::Transfer(to) if to == id => {
            cite!(
                "D 3.10",
                "{id} stays the leader",
                because = "an operator asked for it"
            )
        }
        Tick::Transfer(to) => cite!(
            "D 3.10",
            "{id} hands over to {to}",
            because = "an operator asked for it"
        ),
        Tick::Change(requested) => match was.check_change(&requested.change()) {
            Ok(_) => cite!(
                "D 4.1",
                "{id} changes the configuration",
                because = "an operator asked for it"
            ),
            Err(refusal) => {
                let (.., reason) = super::change(id, &requested.change(), Some(refusal));
                reason
            }
        },

        Tick::Sync if has_won(was, is) || has_committed_as_leader(was, is) => return None,
        Tick::Sync => of_sync(was, output),
        Tick::Store if was.log().base() != is.log().base() => {
            cite!(
                "§7",
                "{id} installs the snapshot",
                because = "it has stored all of it"
            )
        }
        Tick::Store => cite!(
            "§7",
            "{id} stores a chunk",
            because = "a snapshot arrives in pieces"
        ),
        Tick::Compact => cite!(
            "§7",
            "{id} can replace entries by a snapshot",
            because = "its state machine has applied them"
        ),

        Tick::FailSnapshot => Reason::remark("disks can be full"),
        Tick::Group => Reason::remark("inputs can arrive together"),
        Tick::Clock => Reason::remark("time passes"),
        Tick::Grant => Reason::plain(
            format_args!("{id} does not look at the candidate's log"),
            "it has checked that log before",
        ),
    })
}

/// Explains why a server starts an election when its timer fires, or why it does not.
fn of_election_timeout(was: &Raft, is: &Raft) -> Reason {
    let id = was.id();
    let silence = match was.role() {
        Role::Candidate { .. } => {
            "it has neither won nor heard from a leader for an election timeout"
        }
        _ => "it has not heard from a leader for an election timeout",
    };

    if is.term() > was.term() {
        cite!("§5.2", "{id} starts an election", because = "{silence}")
    } else if was.is_leader() {
        cite!(
            "§5.2",
            "{id} starts no election",
            because = "it is the leader"
        )
    } else if !was.may_campaign() {
        cite!(
            "D 4.2",
            "{id} starts no election",
            because = "it is not a voter"
        )
    } else if matches!(is.role(), Role::PreCandidate { .. }) {
        cite!("D 9.6", "{id} asks for pre-votes", because = "{silence}")
    } else {
        cite!(
            "D 6.4.1",
            "{id} starts no election",
            because = "it has promised a leader to wait"
        )
    }
}

/// Explains why a server accepts or refuses a client's command or read.
fn of_request(was: &Raft, tick: Tick, is: &Raft) -> Reason {
    let id = was.id();
    let term = was.term();
    let has_appended = is.log().last() > was.log().last();

    match was.leader() {
        Some(leader) if leader == id => match tick {
            Tick::Read(_) => cite!(
                "§8",
                "{id} accepts the read",
                because = "it is the leader of term {term}"
            ),
            _ if has_appended => cite!(
                "§5.3",
                "{id} accepts the command",
                because = "it is the leader of term {term}"
            ),
            _ => cite!(
                "D 3.10",
                "{id} refuses the command",
                because = "it is handing over to another server"
            ),
        },
        _ if has_appended => {
            against!(
                "§5.3",
                "{id} accepts the command",
                because = "it ignores that it is not the leader"
            )
        }
        Some(leader) => cite!(
            "§8",
            "{id} sends the client to {leader}",
            because = "it is not the leader itself"
        ),
        None => cite!(
            "§8",
            "{id} turns the client away",
            because = "it is not the leader, and knows of none"
        ),
    }
}

/// Explains what a server does when its disk has finished its writes.
fn of_sync(was: &Raft, output: &StepOutput) -> Reason {
    let id = was.id();
    match output.sent.first().map(|(_, message)| &message.body) {
        Some(Body::RequestVote { .. }) => {
            cite!(
                "D 3.8",
                "{id} asks for votes only now",
                because = "its own vote had to be on disk first"
            )
        }
        Some(Body::VoteReply { .. } | Body::AppendReply { .. }) => {
            cite!(
                "D 3.8",
                "{id} answers only now",
                because = "what it confirms had to be on disk first"
            )
        }
        _ if was.is_leader() => {
            cite!(
                "D 10.2.1",
                "{id} counts its own copy only now",
                because = "only what is on disk survives a crash"
            )
        }
        _ => Reason::remark("what is on disk survives a crash"),
    }
}

/// Explains why a leader stays leader or steps down after it has counted the voters that it hears from.
fn of_quorum(was: &Raft, is: &Raft) -> Reason {
    let id = was.id();
    let Role::Leader {
        own_match, quorum, ..
    } = was.role()
    else {
        return cite!(
            "D 6.2",
            "{id} checks nothing",
            because = "it is not the leader"
        );
    };

    // A leader also steps down if its own disk is stalled, whichever voters it hears from.
    if let Some(awaited) = quorum.awaited
        && awaited > *own_match
        && !is.is_leader()
    {
        return cite!(
            "{id} steps down",
            because = "its own disk has not written index {awaited} for an election timeout"
        );
    }

    let voters = was.membership().voters();
    let heard = voters
        .iter()
        .filter(|voter| *voter == id || quorum.heard.contains(voter))
        .count();
    let all = voters.len();
    let needed = voters.majority();
    let count = format!(
        "it is in contact with {heard} of {all} voters, itself included, and needs {needed}"
    );

    if !is.is_leader() {
        cite!("D 6.2", "{id} steps down", because = "{count}")
    } else if heard < needed {
        against!(
            "D 6.2",
            "{id} stays the leader",
            because = "it ignores that {count}"
        )
    } else {
        cite!("D 6.2", "{id} stays the leader", because = "{count}")
    }
}
