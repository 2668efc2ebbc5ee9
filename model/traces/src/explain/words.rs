//! A [`Decision`] as a sentence.

use raftlab_viewer::decision::{Cell, Decision, Ends, Grounds, Subject, Tally};

use super::{Reason, Weight};

/// Puts a decision into words. Returns `None` for one that only has a card.
pub(super) fn reason(decision: Decision) -> Option<Reason> {
    let conjunction = if decision.is_against_rule {
        "although"
    } else {
        "because"
    };
    Some(Reason {
        sentence: format!(
            "{} {}, {conjunction} {}",
            decision.server,
            effect(&decision)?,
            cause(&decision)?
        ),
        section: Some(section(&decision)),
        weight: weight(&decision),
        decision: Some(decision),
    })
}

fn effect(decision: &Decision) -> Option<String> {
    let either = |yes, no| String::from(if decision.is_yes { yes } else { no });

    Some(match (decision.subject, &decision.grounds) {
        (Subject::Follow, Grounds::Terms { theirs, .. }) => format!("moves to term {theirs}"),
        (Subject::Resign, _) => "steps down".into(),
        (Subject::Campaign, _) => "starts an election".into(),
        (Subject::Ask, _) => "asks for pre-votes".into(),
        (Subject::Vote, grounds) => format!(
            "{} for {}",
            either("votes", "does not vote"),
            candidate(grounds)?
        ),
        (Subject::PreVote, _) => either("grants the pre-vote", "refuses the pre-vote"),
        (Subject::Win, _) => either("wins the election", "has not won yet"),
        (Subject::Append, _) => either("accepts the request", "rejects the request"),
        (Subject::Replace, Grounds::Entries { own, .. }) => {
            format!("deletes its log from index {} on", own.index)
        }
        (Subject::BackUp, Grounds::Retry { follower, previous }) => {
            format!("goes back to index {} for {follower}", previous.index + 1)
        }
        (Subject::Commit, Grounds::Copies { index, .. }) => {
            format!("{} index {index}", either("commits", "does not commit"))
        }
        (Subject::Learn, _) => "commits".into(),
        (Subject::Compact, _) => "replaces entries by a snapshot".into(),
        (Subject::Install, _) => "installs the snapshot".into(),
        (Subject::Read, _) => "asks no other server about the read".into(),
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

fn cause(
    Decision {
        server,
        subject,
        grounds,
        ..
    }: &Decision,
) -> Option<String> {
    Some(match grounds {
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
            "that entry is from term {entry_term}, and copies count only for entries of its own term {term}"
        ),
        Grounds::Copies { tally, .. } => {
            format!("it counts {} servers with that entry", share(tally))
        }

        Grounds::Retry { follower, .. } => format!("{follower} has rejected a request"),
        Grounds::Lease => "it relies on its lease".into(),
        Grounds::Change { to, .. } => match subject {
            Subject::Learn => format!("the leader has committed index {to}"),
            Subject::Compact => format!("it has applied them up to index {to}"),
            Subject::Install => format!("it lacks the leader's entry {to}"),
            _ => "it has not heard from a leader for an election timeout".into(),
        },
        Grounds::Heartbeats { .. } | Grounds::Voters { .. } => return None,
    })
}

fn compared_ends(Ends { theirs, own, order }: &Ends) -> String {
    let candidate = &theirs.server;
    if *order >= 0 {
        return format!("the log of {candidate} is at least as up-to-date as its own");
    }

    // The candidate's log may have grown since it sent the request.
    let end = |cell: &Cell| match cell.term {
        Some(term) if cell.index > 0 => format!("{}@{term}", cell.index),
        _ => "empty log".into(),
    };
    format!(
        "its own last entry {} is more up-to-date than the {} in the request",
        end(own),
        end(theirs)
    )
}

fn compared_entries(theirs: &Cell, own: &Cell) -> String {
    let Cell {
        server: leader,
        index,
        ..
    } = theirs;
    match (theirs.term, own.term) {
        (None, _) => format!("{leader} has sent no entry for that index"),
        (_, None) => format!("it lacks entry {index}"),
        (Some(theirs), Some(own)) if theirs != own => {
            format!("its entry {index} is from term {own}, and that of {leader} from term {theirs}")
        }
        _ => format!("its entry {index} has the same term as that of {leader}"),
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
        _ => Weight::Routine,
    }
}
