//! The lines of the core that uphold its rules.

use raftlab_actors::{Event, NO_PANIC, Property, Tick};
use raftlab_core::{AppendResult, Body, Input, Raft, Role, Rule};
use serde::Serialize;

use crate::execution::{Execution, server};
use crate::explain::Weight;

macro_rules! source {
    ($name:literal) => {
        (
            concat!("impl/core/src/", $name),
            include_str!(concat!("../../../../impl/core/src/", $name)),
        )
    };
}

/// Files of the core in which rules are upheld.
const SOURCES: &[(&str, &str)] = &[
    source!("election.rs"),
    source!("reconfigure.rs"),
    source!("replication.rs"),
    source!("contact.rs"),
    source!("read.rs"),
    source!("lease.rs"),
    source!("snapshot.rs"),
    source!("raft.rs"),
    source!("flow.rs"),
    source!("transfer.rs"),
    source!("quorum.rs"),
    source!("driver.rs"),
    source!("driver/compaction.rs"),
];

/// Code that upholds a rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Code {
    /// Path in the repository.
    pub file: &'static str,
    /// Number of the line, from 1.
    pub line: usize,
    /// The line. If an expression continues on the next ones, they are joined.
    pub text: String,
}

/// Returns the code that upholds a rule: the first line of the core with `guard!(self, Name, …)` or
/// `rule!(self, Name, …)`.
pub fn code(rule: Rule) -> Option<Code> {
    // The code names a rule by its variant: `persist-vote` is `PersistVote`. The character after the name must match
    // too, because one name can be the beginning of another.
    let words = rule.name().split('-');
    let name: String = words
        .map(|word| word[..1].to_uppercase() + &word[1..])
        .collect();
    let spellings = [",", "(", ")"].map(|end| format!(", {name}{end}"));

    for (file, source) in SOURCES {
        let lines: Vec<_> = source.lines().map(str::trim).collect();
        for (index, line) in lines.iter().enumerate() {
            if !line.contains("guard!(") && !line.contains("rule!(") {
                continue;
            }
            let text = expression(&lines[index..]);
            if spellings.iter().any(|spelling| text.contains(spelling)) {
                return Some(Code {
                    file,
                    line: index + 1,
                    text,
                });
            }
        }
    }
    None
}

/// Returns the places to look at for a violation with all rules on. They belong to the first step with a decision against
/// Raft's rules, or else to the last step. A panic has none, because it names its own place.
///
/// Liveness fails long after the last step, so its places are the rules that the same property is known to depend on.
pub fn suspects(execution: &Execution, property: &Property) -> Option<Vec<Code>> {
    if property.is_liveness() {
        let related = super::all().filter(|entry| entry.property == property.name);
        let rules = related.filter_map(|entry| Rule::named(entry.name));
        return Some(rules.filter_map(code).collect());
    }

    let steps = &execution.steps;
    let faulty = steps.iter().position(|step| {
        step.reasons
            .iter()
            .any(|reason| reason.weight == Weight::AgainstRule)
    });
    let index = faulty.or(steps.len().checked_sub(1))?;
    let (id, event) = steps[index].at.as_ref()?;
    let is = server(&steps[index].after, *id);
    let violation = is.violation.as_ref();
    if violation.is_some_and(|violation| violation.property == NO_PANIC) {
        return None;
    }

    let was = server(execution.before(index), *id).raft();
    let obligation = violation.and_then(|violation| violation.obligation);
    Some(places(
        obligation.unwrap_or(property.name),
        was,
        event,
        is.raft(),
    ))
}

/// Does the same as [`suspects`] for a step of one server, which has broken the property or proof obligation `broken`.
pub fn suspects_of_input(broken: &str, was: &Raft, input: &Input, is: &Raft) -> Vec<Code> {
    match input {
        Input::Reconfigure(_) => Vec::from_iter(function("reconfigure")),
        _ => places(broken, was, &Event::from(input), is),
    }
}

/// Returns the functions that are responsible for a property whose violation does not depend on the last step.
pub fn suspects_of_property(broken: &str) -> Vec<Code> {
    let names: &[&str] = match broken {
        "persistent state is on disk" => &["step", "write_log", "recover"],
        "a leader finishes its work" => &[
            "persisted",
            "accepted",
            "advance_commit",
            "quorum_value",
            "fill_window",
        ],
        "each follower catches up" => {
            &["rejected", "append_if_matching", "accepted", "send_entries"]
        }
        _ => &[],
    };
    names.iter().copied().filter_map(function).collect()
}

/// Returns the line of the rule with the name `broken`, if there is one, and the functions that handle a step.
fn places(broken: &str, was: &Raft, event: &Event, is: &Raft) -> Vec<Code> {
    let responsible = suspects_of_property(broken);
    if !responsible.is_empty() {
        return responsible;
    }

    let message = match event {
        Event::Deliver { message, .. } => Some(message),
        _ => None,
    };
    let has_newer_term = message.is_some_and(|message| message.term > was.term());
    let is_stale = message.is_some_and(|message| message.term < was.term());
    let has_won = is.is_leader() && !was.is_leader();
    let has_majority = matches!(is.role(), Role::Candidate { votes } if 2 * votes.len() > is.membership().voters().len());
    let has_new_log = is.log() != was.log();
    let has_committed = is.commit() != was.commit();

    let consequences: [(bool, &[&str]); 9] = [
        (is_stale, &["receive", "reject_stale_request"]),
        (has_newer_term, &["observe_term", "enter_term"]),
        (
            has_won || has_majority,
            &["has_won", "is_majority", "majority", "become_leader"],
        ),
        (
            has_newer_term && !matches!(was.role(), Role::Follower { .. }),
            &["become_follower"],
        ),
        (has_new_log && is.is_leader(), &["append", "send_entries"]),
        (has_new_log && !is.is_leader(), &["matches", "write_log"]),
        (
            has_committed && is.is_leader(),
            &[
                "advance_commit",
                "quorum_index",
                "quorum_value",
                "match_index",
            ],
        ),
        (has_committed && !is.is_leader(), &["follow_commit"]),
        (has_committed, &["commit_to"]),
    ];
    let involved = consequences
        .into_iter()
        .filter(|(is_involved, _)| *is_involved)
        .flat_map(|(_, names)| names);

    let functions = handlers(event)
        .iter()
        .chain(involved)
        .copied()
        .filter_map(function);
    Rule::named(broken)
        .and_then(code)
        .into_iter()
        .chain(functions)
        .collect()
}

/// Returns the names of the core's functions that handle an event.
fn handlers(event: &Event) -> &'static [&'static str] {
    match event {
        Event::Deliver { message, .. } => match message.body {
            Body::RequestVote { .. } => &["handle_request_vote", "is_candidate_up_to_date"],
            Body::VoteReply { .. } => &["handle_vote_reply", "count_vote"],
            Body::PreVote { .. } => &["handle_pre_vote"],
            Body::PreVoteReply { .. } => &["handle_pre_vote_reply"],
            Body::AppendEntries { .. } => &[
                "handle_append_entries",
                "heard_from_leader",
                "append_if_matching",
                "new_entries",
            ],
            Body::AppendReply {
                answer: AppendResult::Accepted { .. },
                ..
            } => &["handle_append_reply", "accepted", "send_entries"],
            Body::AppendReply { .. } => &["handle_append_reply", "rejected", "send_entries"],
            Body::InstallSnapshot(_) => &["handle_install_snapshot"],
            Body::SnapshotReply { .. } => &["handle_snapshot_reply"],
            Body::Removed { .. } => &["handle_removed"],
            Body::TimeoutNow => &["handle_timeout_now"],
            Body::NewerTerm => &["observe_term"],
        },

        Event::Tick(Tick::Election) => &["election_timeout", "start_election"],
        Event::Tick(Tick::Heartbeat) => &["heartbeat_timeout", "send_heartbeats"],
        Event::Tick(Tick::Retry | Tick::RetryOne(_)) => &["retry_timeout"],
        Event::Tick(Tick::Quorum) => &["check_quorum"],
        Event::Tick(Tick::Propose | Tick::Resend(_)) => &["propose"],
        Event::Tick(Tick::Read(_)) => &["read"],
        Event::Tick(Tick::Change(_)) => &["reconfigure"],
        Event::Tick(Tick::Transfer(_)) => &["start_transfer"],
        Event::Tick(Tick::Sync) => &["persisted"],
        Event::Tick(_) => &[],
        Event::Fault(_) => &["recover"],
    }
}

/// Returns the line in which a function of the core begins.
fn function(name: &str) -> Option<Code> {
    let text = format!("fn {name}");
    SOURCES.iter().find_map(|(file, source)| {
        let index = source
            .lines()
            .position(|line| line.split(['(', '<']).any(|part| part.ends_with(&text)))?;
        Some(Code {
            file,
            line: index + 1,
            text: text.clone(),
        })
    })
}

/// Joins lines until all parentheses are closed.
fn expression(lines: &[&str]) -> String {
    let is_open = |text: &str| text.matches('(').count() > text.matches(')').count();
    let end = (1..lines.len())
        .find(|end| !is_open(&lines[..*end].concat()))
        .unwrap_or(1);
    lines[..end].join(" ").replace("( ", "(").replace(" )", ")")
}
