//! No stated outcome contradicts its step. `checks/bench/real-bugs/run.sh` repeats the walks with each planted bug.

use raftlab_actors::{RaftModel, Setup, StepOutput};
use raftlab_core::{AppendResult, Body, Index, Raft};
use raftlab_suites::walk;
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery;
use raftlab_traces::trace::Trace;
use raftlab_viewer::decision::{Decision, Grounds, Subject};

/// Returns the answer that a step really gives to the question of a decision. `None` if it does not show yet.
fn real_outcome(decision: &Decision, was: &Raft, is: &Raft, done: &StepOutput) -> Option<bool> {
    let mut sent = done.sent.iter().map(|(_, message)| &message.body);
    Some(match (decision.subject, &decision.grounds) {
        (Subject::Vote | Subject::PreVote | Subject::Append, _) => {
            sent.find_map(|body| match body {
                Body::VoteReply { granted } | Body::PreVoteReply { granted, .. } => Some(*granted),
                Body::AppendReply { answer, .. } => {
                    Some(matches!(answer, AppendResult::Accepted { .. }))
                }
                _ => None,
            })?
        }
        (Subject::Follow, Grounds::Terms { theirs, .. }) => is.term().0 == *theirs,
        (Subject::Resign, _) => was.is_leader() && !is.is_leader(),
        (Subject::Campaign, _) => is.term() > was.term(),
        (Subject::Win, _) => is.is_leader(),
        (Subject::Replace, Grounds::Entries { own, .. }) => {
            is.log().term_at(Index(own.index)) != was.log().term_at(Index(own.index))
        }
        (Subject::Commit, Grounds::Copies { index, .. }) => is.commit().0 >= *index,
        (Subject::Learn, _) => is.commit() > was.commit(),
        (Subject::Compact | Subject::Install, _) => is.log().base() != was.log().base(),
        _ => return None,
    })
}

/// Asserts that all decisions fit their steps, and returns how many were compared.
fn compare_outcomes(execution: &Execution) -> usize {
    let mut compared = 0;
    for (index, step) in execution.steps.iter().enumerate() {
        let Some((id, _)) = step.at else { continue };
        let was = execution.before(index).server(id).raft();
        let is = step.after.server(id).raft();

        for reason in &step.reasons {
            if let Some(decision) = &reason.decision
                && let Some(outcome) = real_outcome(decision, was, is, &step.done)
            {
                assert_eq!(
                    decision.is_yes, outcome,
                    "{}: {}",
                    step.label, reason.sentence
                );
                compared += 1;
            }
        }
    }
    compared
}

#[test]
fn traces_state_what_happened() {
    let stories = gallery::STORIES.iter().map(|(_, text)| *text);
    let texts = gallery::all().map(|entry| entry.trace).chain(stories);
    let compared: usize = texts
        .map(|text| compare_outcomes(&Trace::parse(text).unwrap().execute().unwrap()))
        .sum();
    assert!(compared > 500, "{compared}");
}

#[test]
fn walks_state_what_happened() {
    let limits = "3 servers · terms <= 4 · commands <= 3 · heartbeats <= 3 · crashes <= 1 · changes <= 2 · compactions <= 1";
    let mut compared = 0;
    for features in ["", " · buffered disk", " · pre-vote"] {
        let model = RaftModel::new(Setup::new(format!("{limits}{features}").parse().unwrap()));
        for number in 0..30 {
            let actions = walk::walk(&model, number, 150);
            compared += compare_outcomes(&Execution::of(&model, actions).unwrap());
        }
    }
    assert!(compared > 0);
}
