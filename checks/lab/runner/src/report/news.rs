//! The main events of a running cluster in a few words, for the terminal and the live page.

use raftlab_viewer::stream::{Event, Failure, Kind, Mark, Request, Role, ServerState, Status};

/// Returns the words for an event, unless it is routine. `before` is the previous state of its server.
pub(super) fn describe(event: &Event, before: Option<&ServerState>) -> Option<String> {
    if let Some(request) = &event.request {
        return answer(request);
    }
    if matches!(event.kind, Kind::Crash | Kind::Restart | Kind::Fault) {
        return Some(event.label.clone());
    }
    let truncation = || (event.kind == Kind::Truncate).then(|| event.label.clone());
    change_of_role(event, before).or_else(truncation)
}

/// Describes the outcome of a request, if it has one.
fn answer(request: &Request) -> Option<String> {
    let value = request.answer.as_deref()?;
    let server = request.server.as_deref().unwrap_or("the server");
    let outcome = match request.failure {
        None if !request.is_done => "failed, without any effect".into(),
        None if request.is_write => "confirmed".into(),
        None => value.into(),
        Some(Failure::NoAnswer) if request.is_write => {
            "no answer, so it may still take effect".into()
        }
        Some(Failure::NoAnswer) => "no answer".into(),
        Some(Failure::Down) => format!("failed, because {server} is down"),
        Some(Failure::NotLeader) if request.server.is_some() => {
            format!("refused, because {server} does not lead")
        }
        Some(Failure::NotLeader | Failure::NoSession) => "failed, because no leader works".into(),
    };
    Some(format!("{}: {outcome}", request.text))
}

/// Describes a won election, a failed one, or a leader that steps down.
fn change_of_role(event: &Event, before: Option<&ServerState>) -> Option<String> {
    let server = event.server.as_ref()?;
    let after = event.after.get(server)?;
    if event.mark == Some(Mark::Election) {
        return Some(format!("{server} is elected leader of term {}", after.term));
    }

    let before = before.filter(|before| before.status != Status::Down)?;
    if (before.role, before.term) == (after.role, after.term) {
        return None;
    }
    let failed = |why: &str| format!("{server} loses the election of term {}: {why}", before.term);
    match (before.role, after.role) {
        (Role::Leader, _) if after.term > before.term => Some(format!(
            "{server} steps down, because it learns of the newer term {}",
            after.term
        )),
        (Role::Leader, _) => Some(
            event
                .main_reason
                .clone()
                .unwrap_or_else(|| format!("{server} steps down")),
        ),
        (Role::Candidate, Role::Follower) if after.term > before.term => {
            Some(failed("a newer term has begun"))
        }
        (Role::Candidate, Role::Follower) => Some(failed("another server has won it")),
        (Role::Candidate, _) => Some(failed("no majority has voted for it in time")),
        (Role::Follower, Role::PreCandidate) => Some(format!(
            "{server} hears from no leader, and asks for pre-votes"
        )),
        _ => None,
    }
}
