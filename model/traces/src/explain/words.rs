//! A [`Decision`] as a sentence.

use raftlab_viewer::decision::{Cell, Decision, Ends, Grounds, Subject, Tally};

use super::{Reason, Weight};

/// Puts a decision into words. Returns `None` for a decision that the viewer only draws, and that has no sentence.
pub(super) fn reason(decision: Decision) -> Option<Reason> {
    let predicate = if decision.is_against_rule {
        against_rule(&decision)?
    } else {
        by_rule(&decision)?
    };
    Some(Reason {
        sentence: format!("{} {predicate}", decision.server),
        section: Some(section(&decision)),
        weight: weight(&decision),
        decision: Some(decision),
    })
}

/// Says what a server does as Raft prescribes. The text follows the name of the server.
fn by_rule(decision: &Decision) -> Option<String> {
    Some(match (decision.subject, &decision.grounds) {
        (Subject::Follow, Grounds::Terms { theirs, .. }) => {
            format!("sees the newer term {theirs}, and adopts it")
        }
        (Subject::Resign, Grounds::Terms { theirs, .. }) => {
            format!("sees the newer term {theirs}, and steps down")
        }
        (Subject::Vote, Grounds::LastEntries { ends }) if decision.is_yes => format!(
            "votes for {}, whose log is at least as up-to-date",
            ends.theirs.server
        ),
        (Subject::Win, Grounds::Votes { tally, .. }) if decision.is_yes => {
            format!("wins the election with {} votes", share(tally))
        }
        (Subject::Win, Grounds::Votes { tally, .. }) => {
            format!("has {} votes so far", share(tally))
        }
        (Subject::Commit, Grounds::Copies { tally, index, .. }) if decision.is_yes => {
            format!(
                "commits index {index}, which is on {} servers",
                share(tally)
            )
        }
        (Subject::Learn, Grounds::Change { to, .. }) => {
            format!("learns that the leader has committed index {to}")
        }
        (Subject::BackUp, Grounds::Retry { follower, previous }) => format!(
            "tries again, and sends {follower} its log from index {}",
            previous.index + 1
        ),
        (Subject::Compact, Grounds::Change { to, .. }) => {
            format!("replaces its log up to index {to} by a snapshot")
        }
        // This crate creates a decision about a read only if the read is answered under a lease.
        (Subject::Read, _) => "relies on its lease, and asks no other server".into(),
        // All other decisions are put together from two parts, as in "rejects the request: it has no entry 3".
        _ => format!("{}: {}", effect(decision)?, cause(decision)?),
    })
}

/// Says what a server does although Raft forbids it. The text follows the name of the server.
fn against_rule(decision: &Decision) -> Option<String> {
    match &decision.grounds {
        Grounds::Copies {
            tally,
            entry_term,
            term,
            ..
        } if tally.is_majority() && entry_term != term => Some(format!(
            "commits an entry of term {entry_term} by counting replicas, but it leads term {term}"
        )),
        _ => Some(format!(
            "{}, although {}",
            effect(decision)?,
            cause(decision)?
        )),
    }
}

fn effect(decision: &Decision) -> Option<String> {
    let either = |yes, no| String::from(if decision.is_yes { yes } else { no });

    Some(match (decision.subject, &decision.grounds) {
        (Subject::Follow, Grounds::Terms { theirs, .. }) => format!("adopts term {theirs}"),
        (Subject::Resign, _) => "steps down".into(),
        (Subject::Campaign, _) => "starts an election".into(),
        (Subject::Ask, _) => "asks for pre-votes".into(),
        (Subject::Vote, grounds) => format!(
            "{} {}",
            either("votes for", "refuses to vote for"),
            candidate(grounds)?
        ),
        (Subject::PreVote, _) => either("grants the pre-vote", "refuses the pre-vote"),
        (Subject::Win, _) => either("wins the election", "has not won yet"),
        (Subject::Append, _) => either("accepts the request", "rejects the request"),
        (Subject::Replace, Grounds::Entries { own, .. }) => {
            format!("deletes its log from index {} on", own.index)
        }
        (Subject::Commit, Grounds::Copies { index, .. }) => {
            format!("{} index {index}", either("commits", "does not commit"))
        }
        (Subject::Install, _) => "installs the snapshot".into(),
        _ => return None,
    })
}

fn candidate(grounds: &Grounds) -> Option<&String> {
    match grounds {
        Grounds::Terms { sender, .. } => Some(sender),
        Grounds::EarlierVote { candidate, .. } | Grounds::Leader { candidate, .. } => {
            Some(candidate)
        }
        Grounds::LastEntries { ends } => Some(&ends.theirs.server),
        _ => None,
    }
}

/// Says why a server has made a decision, from the values that it has compared (the grounds). The text follows a colon,
/// as in "rejects the request: it has no entry 3". Returns `None` for grounds that have no such wording.
fn cause(decision: &Decision) -> Option<String> {
    let server = &decision.server;
    Some(match &decision.grounds {
        Grounds::Terms {
            sender,
            theirs,
            own,
        } if theirs > own => format!("{sender} is in the newer term {theirs}"),
        Grounds::Terms { theirs, own, .. } => {
            format!("the message is from term {theirs}, and {server} was already in term {own}")
        }

        Grounds::EarlierVote { chosen, term, .. } if chosen == server => {
            format!("it has voted for itself in term {term}")
        }
        Grounds::EarlierVote { chosen, term, .. } => {
            format!("it has voted for {chosen} in term {term}")
        }
        Grounds::Leader { leader, .. } if leader == server => "it is the leader".into(),
        Grounds::Leader { leader, .. } => format!("it still hears from the leader {leader}"),
        Grounds::LastEntries { ends } => compared_ends(ends),
        Grounds::Entries { theirs, own } => compared_entries(theirs, own),

        Grounds::Votes { tally, .. } => format!("it has {} votes of this term", share(tally)),
        Grounds::Copies {
            tally,
            entry_term,
            term,
            ..
        } if tally.is_majority() && entry_term != term => format!(
            "a majority has that entry, but it is from term {entry_term}, and {server} leads term {term}"
        ),
        Grounds::Copies { tally, .. } => {
            format!("it has counted that entry on {} servers", share(tally))
        }

        // `Change` is a number that the step has raised. For a snapshot, that is the last index that it covers.
        Grounds::Change { to, .. } if decision.subject == Subject::Install => {
            format!("it lacks the leader's entry {to}")
        }
        // Otherwise the number is a term, for which the server starts an election or asks for pre-votes.
        Grounds::Change { .. } => "it has not heard from a leader in time".into(),
        Grounds::Retry { .. }
        | Grounds::Lease
        | Grounds::Heartbeats { .. }
        | Grounds::Voters { .. } => return None,
    })
}

/// Compares a voter's last entry with that in a request. The candidate's log may have grown since.
fn compared_ends(Ends { theirs, own, order }: &Ends) -> String {
    if *order >= 0 {
        return "the candidate's log is at least as up-to-date".into();
    }
    match (own.term, theirs.term) {
        _ if theirs.index == 0 => "it has entries, and the request names none".into(),
        (Some(own), Some(theirs)) if own != theirs => {
            format!("its log ends in term {own}, and the candidate's in term {theirs}")
        }
        _ => format!(
            "its log ends at index {}, and the candidate's at index {} of the same term",
            own.index, theirs.index
        ),
    }
}

fn compared_entries(theirs: &Cell, own: &Cell) -> String {
    let Cell {
        server: leader,
        index,
        ..
    } = theirs;
    match (theirs.term, own.term) {
        (None, _) => format!("{leader} has sent no entry for that index"),
        (_, None) => format!("it has no entry {index}"),
        (Some(theirs), Some(own)) if theirs != own => {
            format!("its entry {index} has term {own}, not {theirs}")
        }
        _ => format!("its entry {index} matches the leader's"),
    }
}

fn share(tally: &Tally) -> String {
    let only = if tally.is_majority() { "" } else { "only " };
    format!("{only}{} of {}", tally.counted.len(), tally.voters)
}

/// Returns the section that states the rule behind a decision.
fn section(decision: &Decision) -> &'static str {
    match (decision.subject, &decision.grounds) {
        (_, Grounds::Terms { .. }) => "§5.1",
        (Subject::Ask | Subject::PreVote, _) => "D 9.6",
        (_, Grounds::Leader { .. }) => "D 4.2.3",
        (_, Grounds::LastEntries { .. }) => "§5.4.1",
        (
            _,
            Grounds::Copies {
                tally,
                entry_term,
                term,
                ..
            },
        ) if tally.is_majority() && entry_term != term => "§5.4.2",
        (Subject::Campaign | Subject::Vote | Subject::Win, _) => "§5.2",
        (Subject::Compact | Subject::Install, _) => "§7",
        (Subject::Read, _) => "D 6.4.1",
        _ => "§5.3",
    }
}

fn weight(decision: &Decision) -> Weight {
    match decision.subject {
        _ if decision.is_against_rule => Weight::AgainstRule,
        Subject::Resign => Weight::Resignation,
        Subject::Vote
        | Subject::PreVote
        | Subject::Replace
        | Subject::Commit
        | Subject::Install => Weight::Decisive,
        Subject::Append if !decision.is_yes => Weight::Decisive,
        Subject::Win if decision.is_yes => Weight::Decisive,
        Subject::Read => Weight::Notable,
        Subject::Follow | Subject::Campaign | Subject::Ask | Subject::Compact => Weight::Obvious,
        _ => Weight::Routine,
    }
}
