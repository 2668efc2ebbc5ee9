//! The text in and below the Explorer's picture.

use raftlab_actors::Event;
use raftlab_traces::execution::Execution;
use raftlab_viewer::stream::ServerState;

/// Describes the last step of an execution, if it has one, and then each server.
pub fn outcome(execution: &Execution) -> String {
    let states = execution.states(execution.last());
    let mut lines = Vec::new();

    if let Some(index) = execution.steps.len().checked_sub(1) {
        if let Some((id, Event::Fault(fault))) = &execution.steps[index].at
            && fault.is_restart()
        {
            let name = id.to_string();
            let before = &execution.states(execution.before(index))[&name];
            lines.push(format!(
                "In the crash, {name} lost {}.",
                losses(before, &states[&name])
            ));
        }
        lines.extend(execution.record(index));
        lines.push(String::new());
    }

    lines.extend(states.iter().map(|(name, state)| server(name, state)));
    lines.join("\n")
}

/// Lists what a server had before a crash, and no longer has after its restart.
fn losses(before: &ServerState, after: &ServerState) -> String {
    let mut lost = Vec::new();
    if before.role != after.role {
        lost.push(format!("its role as {}", before.role.name()));
    }
    if before.term != after.term {
        lost.push(format!("term {}", before.term));
    }
    if let Some(vote) = &before.vote
        && before.vote != after.vote
    {
        lost.push(format!("its vote for {vote}"));
    }
    for entry in &before.log {
        let is_compacted = Some(entry.index) <= after.snapshot;
        if !is_compacted && after.log.iter().all(|kept| kept.index != entry.index) {
            lost.push(format!("entry {entry}"));
        }
    }
    if before.commit > after.commit {
        lost.push(format!("its commitIndex of {}", before.commit));
    }

    if lost.is_empty() {
        return "nothing of its term, vote or log".into();
    }
    lost.join(", ")
}

/// Describes a server with the names of the paper's Figure 2.
fn server(name: &str, state: &ServerState) -> String {
    let entries: Vec<_> = state.log.iter().map(ToString::to_string).collect();
    let mut parts = vec![
        format!("{name}: {}", state.role.name()),
        format!("currentTerm {}", state.term),
        format!("votedFor {}", state.vote.as_deref().unwrap_or("none")),
        format!("log [{}]", entries.join(" ")),
        format!("commitIndex {}", state.commit),
    ];
    for (follower, progress) in &state.progress {
        parts.push(format!("matchIndex[{follower}] {}", progress.matched));
    }
    parts.join(", ")
}
