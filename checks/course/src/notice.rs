//! Notices for a learner whose click cannot be carried out. Each says what cannot be done, why, and what helps.
//!
//! The errors of the runner are for people who write scenarios, so they name lines, commands and flags. A learner has
//! seen none of these. A notice is therefore made from the command and the state of the cluster, and quotes no error.

use std::collections::BTreeSet;

use raftlab_common::{Failure, exit};
use raftlab_core::{Answer, Change, Refusal, ServerId};
use raftlab_judge::journals::AnsweredChange;
use raftlab_runner::record::ServerFailure;
use raftlab_runner::{Record, Report};
use raftlab_scenario::{Command, Fault, Proposal};

use crate::session::PlayedLine;

/// Notice for an error that no action of a learner explains.
pub const BUG: &str = "The lab cannot do that, because of a bug of its own. Try something else, or start a new cluster.";

/// Notice for a line that is well-formed, but names a server that the scenario does not have at that time.
pub const NO_SUCH_SERVER: &str = "That cannot be done, because it involves a server that is not in the cluster at this \
                                  moment. Choose another server, or go to a moment at which it is a member.";

/// Advice for a cluster that needs a majority to get any further.
const RESTORE_MAJORITY: &str = "restart crashed servers, and heal links and disks";

/// Time after a request for a change in which another request would replace it, in microseconds.
const REQUEST_US: u64 = 1_000_000;

/// Returns the notice for a command that has just failed. `running` are the servers that run now.
pub fn of_failure(
    command: &Command,
    failure: &Failure,
    running: &BTreeSet<ServerId>,
    record: &Record,
) -> String {
    let last_change = record.changes.last();
    let failed_start =
        last_change.filter(|change| change.failure() == Some(ServerFailure::NoStart));
    if let Some(server) = failed_start.and_then(|change| change.server) {
        return of_failed_start(server, command, record);
    }

    let needs_leader = failure.exit == exit::UNREACHABLE;
    match command {
        Command::Restart { .. } if needs_leader => format!(
            "The settings cannot be changed now, because the servers could not elect a leader after their restart. \
             First {RESTORE_MAJORITY}."
        ),
        Command::Restart { .. } if running.is_empty() => {
            "The settings cannot be changed, because all servers are down. Restart them first."
                .into()
        }
        Command::Restart { .. } => {
            "These settings do not fit the other settings of this cluster. Choose other values."
                .into()
        }
        _ if needs_leader => format!(
            "That cannot be done now, because there is no leader. To let the servers elect one, {RESTORE_MAJORITY}."
        ),
        Command::Fault(fault) => of_fault(fault, running),
        _ => BUG.into(),
    }
}

fn of_failed_start(server: ServerId, command: &Command, record: &Record) -> String {
    let what = match command {
        Command::Restart { .. } => {
            format!("The settings cannot be changed, because {server} cannot restart")
        }
        _ => format!("{server} cannot start"),
    };
    if is_stalled(server, record) {
        format!("{what} while its disk is stalled. Heal the disk first.")
    } else {
        format!(
            "{what} with the data on its disk, which is lost or damaged. Remove it, and add a new server."
        )
    }
}

/// Returns whether the last thing that was done to a server's disk has stalled it.
fn is_stalled(server: ServerId, record: &Record) -> bool {
    for change in record.changes.iter().rev() {
        let is_at_server = change.server == Some(server);
        match change.fault() {
            Some(Fault::Heal) => return false,
            Some(Fault::MoveLog { .. }) if is_at_server => return false,
            Some(Fault::Disk { fault, .. }) if is_at_server => return fault.stall,
            _ => {}
        }
    }
    false
}

fn of_fault(fault: &Fault, running: &BTreeSet<ServerId>) -> String {
    let Some(&server) = fault.servers().first() else {
        return BUG.into();
    };
    match fault {
        Fault::Deliver { .. } | Fault::Drop { .. } => {
            "That message is no longer on its way: it has arrived, or it was lost. Choose another one. To have more \
             time for that, delay its link."
                .into()
        }
        _ if !running.contains(&server) => {
            format!("That cannot be done to {server}, because it is down. Restart it first.")
        }
        Fault::Start(_) => format!("{server} cannot start, because it is already running. Crash it first."),
        Fault::Timeout(_) => format!(
            "{server} cannot start an election, because it is the leader, and a leader has no election timer. Choose a \
             follower."
        ),
        _ => BUG.into(),
    }
}

/// Returns the notice for the last action of a session, if it proposes a membership change that no leader accepts before
/// the session ends. A server refuses a little later than it is asked, and only the journals show that.
pub fn of_refused_change(actions: &[&PlayedLine], report: &Report) -> Option<String> {
    let (last, earlier) = actions.split_last()?;
    let request = proposal(last)?;
    let (server, verb) = match request {
        Proposal::Add(server) => (server, "added"),
        Proposal::Promote(server) => (server, "promoted"),
        Proposal::Demote(server) => (server, "demoted"),
        Proposal::Remove(server) | Proposal::ForceRemove(server) => (server, "removed"),
        Proposal::MoveLeader(_) => return None,
    };

    // The answers come from the replay of the journals. If that is incomplete, a missing answer proves nothing.
    let replay = report
        .replay
        .as_ref()
        .filter(|replay| !replay.is_cut_short())?;
    let answers = &replay.events.answers;

    // The simulated operator has one request at a time, and abandons an open one for the next. That could leave a
    // server half added or half removed. So if an earlier request is recent and still undecided, the new one gets a
    // notice even if a leader has accepted it. The notice makes the page take back the click.
    let asked_at = last.span.from_us;
    let is_previous_open = earlier.iter().any(|line| {
        let is_recent = line.span.from_us + REQUEST_US > asked_at;
        let is_open = || decision(line, answers).is_none_or(|decided| decided.at_us > asked_at);
        is_recent && proposal(line).is_some() && is_open()
    });

    let mut leaderships = report.analysis.timeline.leaderships.iter();
    let has_leader = leaderships.any(|led| led.span.covers(asked_at));
    let why_and_advice = match decision(last, answers).map(|decided| decided.answer) {
        _ if is_previous_open => {
            "the previous membership change is still under way. Let the cluster run for a moment, and try again.".into()
        }
        Some(Answer::Refused(refusal)) => of_refusal(refusal),
        // The leader has accepted the change.
        Some(_) => return None,
        None => of_unanswered(request, has_leader),
    };
    Some(format!(
        "{server} cannot be {verb}, because {why_and_advice}"
    ))
}

/// Says why no Raft core has answered a request for a change, and what helps. The reason is inferred from the kind of
/// the request, and from whether there was a leader. The text continues the words "n4 cannot be added, because".
fn of_unanswered(request: Proposal, has_leader: bool) -> String {
    if !has_leader {
        return format!(
            "no leader answers, and only a leader can change the members. Wait for an election, and try again. If no \
             server wins, {RESTORE_MAJORITY}."
        );
    }

    // A leader refuses a promotion or a removal without asking its core, if the servers that it needs are silent.
    let why_and_advice = match request {
        Proposal::Promote(_) => {
            "it does not answer the leader in time. Make sure that it runs, heal its links and its disk, and try again."
        }
        Proposal::Remove(_) => {
            "no majority of the remaining voters answers the leader in time, so the cluster would stop. To see that \
             happen, choose “Remove by force”."
        }
        _ => {
            "the request has not reached the leader in time. Wait until no server is paused, heal the disks, and try \
             again."
        }
    };
    why_and_advice.into()
}

fn proposal(line: &PlayedLine) -> Option<Proposal> {
    match line.statement.command.fault()? {
        Fault::Propose(proposal) => Some(*proposal),
        _ => None,
    }
}

/// Returns the first answer by which a leader accepts or refuses the change that a line proposes.
fn decision<'a>(line: &PlayedLine, answers: &'a [AnsweredChange]) -> Option<&'a AnsweredChange> {
    let proposal = proposal(line)?;
    let is_proposed = |change: &Change| match *change {
        Change::AddLearner(server) => proposal == Proposal::Add(server),
        Change::Promote(learner) | Change::PromoteAfterRound { learner, .. } => {
            proposal == Proposal::Promote(learner)
        }
        Change::Demote(server) => proposal == Proposal::Demote(server),
        Change::Remove(server) => {
            [Proposal::Remove(server), Proposal::ForceRemove(server)].contains(&proposal)
        }
        Change::To(_) => false,
    };

    answers.iter().find(|answered| {
        let is_decision = matches!(answered.answer, Answer::Proposed(_) | Answer::Refused(_));
        is_decision && answered.at_us >= line.span.from_us && is_proposed(&answered.change)
    })
}

/// Says why a leader refuses a change, and what helps. The text continues the words "n4 cannot be added, because".
fn of_refusal(refusal: Refusal) -> String {
    let wait = format!(
        "Let the cluster run, and try again. If nothing gets committed, {RESTORE_MAJORITY}."
    );
    match refusal {
        Refusal::InFlight { .. } => {
            format!(
                "the previous membership change is not committed yet, and Raft allows only one at a time. {wait}"
            )
        }
        Refusal::NoCommitInTerm { .. } => {
            format!("the new leader must first commit an entry of its own term. {wait}")
        }
        Refusal::Behind {
            matched, commit, ..
        } => format!(
            "it has only {matched} of the {commit} committed entries. Make sure that it runs and is connected, let it \
             catch up, and try again."
        ),
        Refusal::LastVoter(_) | Refusal::NoVoters => {
            "it is the only voter, and a cluster needs one. Add and promote another server first."
                .into()
        }
        Refusal::Unknown(_) => {
            "it is not a member of the cluster. Choose a voter or a learner.".into()
        }
        Refusal::NotALearner(_) => {
            "it is not a learner. Choose a learner, or add a server first.".into()
        }
        Refusal::NotAVoter(_) => "it is not a voter. Choose a voter.".into(),
        Refusal::Present(_) | Refusal::NoChange => {
            "it is a member already. Choose another server.".into()
        }
        Refusal::TooFar { .. } => {
            "members must change one at a time. Change a single server.".into()
        }
    }
}
