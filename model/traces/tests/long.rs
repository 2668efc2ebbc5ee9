//! A long replay takes its steps in parts. It must show the same as if it took them all at once.

use raftlab_actors::{RaftModel, Setup};
use raftlab_common::random::Rng;
use raftlab_traces::execution::Execution;
use raftlab_traces::trace::{Outcome, Trace};
use raftlab_viewer::draw;
use stateright::Model;

fn trace(header: &str, steps: &str) -> Trace {
    Trace::parse(&format!("format 1\n{header}\n{steps}")).unwrap()
}

/// Takes random steps, which often deliver old messages.
fn walk(setup: Setup, length: usize) -> Execution {
    let model = RaftModel::new(setup);
    let mut rng = Rng::for_walk(1, 0);
    let mut execution = Execution::at(&model, model.initial());
    while execution.steps.len() < length {
        let mut actions = Vec::new();
        model.actions(execution.last(), &mut actions);
        execution.push(&model, actions.swap_remove(rng.below(actions.len())));
    }
    execution
}

#[test]
fn a_long_replay_shows_the_same_but_keeps_few_states() {
    for network in ["duplicating", "nonduplicating", "ordered"] {
        let bounds =
            format!("terms <= 999 · commands <= 99 · heartbeats <= 999 · {network} network");
        let header = format!("rule none\nviolates nothing\nbounds {bounds}");
        let whole = walk(trace(&header, "").setup().unwrap(), 550);
        let steps: Vec<_> = whole
            .steps
            .iter()
            .map(|step| format!("> {}", step.label))
            .collect();

        let replay = trace(&header, &steps.join("\n")).attempt().unwrap();
        assert_eq!(replay.outcome, Outcome::Reproduced, "{network}");
        assert_eq!(
            replay.execution.stream("", None),
            whole.stream("", None),
            "{network}"
        );
        assert!(replay.execution.steps.len() <= 200, "{network}");
    }
}

#[test]
fn old_messages_do_not_pile_up_but_keep_their_order_and_number() {
    let first = "> deliver n1@1 → n2 RequestVote last=0@0\n";
    let second = "> deliver n1@2 → n2 RequestVote last=0@0\n";
    for (network, end, is_possible) in [
        ("duplicating", [first, first], true),
        ("nonduplicating", [first, first], false),
        ("nonduplicating", [second, first], true),
        ("ordered", [second, first], false),
        ("ordered", [first, second], true),
    ] {
        let header =
            format!("rule none\nviolates nothing\nbounds terms <= 999 · {network} network");
        let steps = "> timeout n1\n".repeat(399) + &end.concat();
        let replay = trace(&header, &steps).attempt().unwrap();
        assert_eq!(
            replay.outcome == Outcome::Reproduced,
            is_possible,
            "{network}: {end:?}"
        );
        assert!(replay.execution.last().messages().len() < 400, "{network}");
    }
}

#[test]
fn a_step_shows_only_the_end_of_a_long_log() {
    let header =
        "rule none\nviolates nothing\nbounds 2 servers · from a stable leader · commands <= 99";
    let replay = trace(header, &"> propose n1\n".repeat(99))
        .attempt()
        .unwrap();
    let text = draw::text(&replay.execution.stream("", None), 10_000);
    let last_log = text.lines().find(|line| line.starts_with(" logs")).unwrap();
    assert!(last_log.contains("[… 2@1:x=1 … 61@1:x=60 "), "{last_log}");
}
