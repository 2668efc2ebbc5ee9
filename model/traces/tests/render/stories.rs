//! Executions to draw: a short one, one that uses every kind of mark, and random walks of any length.

use raftlab_actors::{Action, Bounds, RaftModel, Setup, label};
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

fn model(bounds: &str) -> RaftModel {
    RaftModel::new(Setup::new(
        bounds.parse::<Bounds>().expect("bounds can be read"),
    ))
}

/// Takes the steps with these labels. `…` at the end of a label matches any text.
pub fn execute(bounds: &str, labels: &[&str]) -> Execution {
    let model = model(bounds);
    let mut execution = Execution::at(&model, model.initial());
    for wanted in labels {
        let possible = model.successors(execution.last());
        let matches = |text: &str| match wanted.strip_suffix('…') {
            Some(start) => text.starts_with(start),
            None => text == *wanted,
        };
        let labels: Vec<_> = possible.iter().map(|(action, _)| label(action)).collect();
        let at = labels.iter().position(|text| matches(text));
        let at =
            at.unwrap_or_else(|| panic!("`{wanted}` cannot happen, but\n{}", labels.join("\n")));
        execution.push(&model, possible[at].0.clone());
    }
    execution
}

/// Returns an execution with eight steps: an election, and a committed entry.
pub fn short() -> Execution {
    execute(
        "3 servers · terms <= 2 · commands <= 1 · crashes <= 1",
        &[
            "timeout n1",
            "deliver n1@1 → n2 RequestVote last=0@0",
            "deliver n2@1 → n1 VoteReply granted",
            "propose n1",
            "deliver n1@1 → n2 AppendEntries prev=0@0 [1@1] commit=0",
            "deliver n2@1 → n1 AppendReply accepted to 1",
            "crash n2",
            "deliver n1@1 → n2 AppendEntries prev=1@1 [2@1:x=1]…",
        ],
    )
}

/// Returns an execution with three terms: a leader falls behind, crashes, truncates its entries and catches up.
pub fn long() -> Execution {
    execute(
        "3 servers · terms <= 3 · commands <= 3 · heartbeats <= 2 · crashes <= 2 · entries per message <= 2",
        &[
            "timeout n1",
            "deliver n1@1 → n2 RequestVote…",
            "deliver n2@1 → n1 VoteReply granted",
            "propose n1",
            "propose n1",
            "timeout n3",
            "timeout n3",
            "deliver n3@2 → n2 RequestVote…",
            "crash n1",
            "deliver n2@2 → n3 VoteReply granted",
            "deliver n3@2 → n2 AppendEntries…",
            "propose n3",
            "deliver n2@2 → n3 AppendReply accepted to 1",
            "deliver n1@1 → n2 AppendEntries prev=0@0…",
            "deliver n3@2 → n1 AppendEntries prev=0@0…",
            "deliver n3@2 → n2 AppendEntries prev=1@2…",
            "deliver n2@2 → n3 AppendReply accepted to 2",
            "deliver n1@2 → n3 AppendReply accepted to 1",
            "crash n3",
            "timeout n2",
            "deliver n2@3 → n1 RequestVote…",
            "deliver n1@3 → n2 VoteReply granted",
            "heartbeat n2",
        ],
    )
}

/// Returns an execution with a slow disk: writes that are not synced yet, and a crash that loses them.
pub fn buffered() -> Execution {
    execute(
        "3 servers · terms <= 1 · commands <= 2 · retries <= 2 · crashes <= 1 · entries per message <= 3 · buffered disk",
        &[
            "timeout n1",
            "sync n1",
            "deliver n1@1 → n2 RequestVote…",
            "sync n2",
            "deliver n2@1 → n1 VoteReply granted",
            "propose n1",
            "retry n1",
            "sync n1",
            "propose n1",
            "retry n1",
            "deliver n1@1 → n2 AppendEntries prev=0@0 [1@1 2@1:x=1]…",
            "crash n2 keeping 0 of 1 writes",
            "deliver n1@1 → n2 AppendEntries prev=0@0 [1@1 2@1:x=1 3@1:x=2]…",
            "sync n2",
            "deliver n2@1 → n1 AppendReply accepted to 3",
            "sync n1",
        ],
    )
}

/// Takes random walks without this rule until its property is violated. Returns the walk and the violation.
pub fn broken(name: &str, seed: u64) -> (Execution, String) {
    let counterexample = gallery::named(name).expect("the gallery has it");
    // Without a rule, the core may react to a message that is dead for a correct one.
    let model = RaftModel::new(Setup {
        remove_dead: false,
        ..counterexample.setup()
    });
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    for _ in 0..100_000 {
        let mut execution = Execution::at(&model, model.initial());
        while let Some(action) = draw(&model, &execution, &mut rng) {
            execution.push(&model, action);
            if let Err(why) = counterexample.property().holds(&execution.last().servers()) {
                return (execution, why.clone());
            }
        }
    }
    panic!("no random walk without `{name}` violates its property");
}

fn draw(model: &RaftModel, execution: &Execution, rng: &mut ChaCha8Rng) -> Option<Action> {
    let possible = model.successors(execution.last());
    let at = usize::try_from(rng.next_u64() % possible.len().max(1) as u64)
        .expect("it is less than a length");
    possible.get(at).map(|(action, _)| action.clone())
}

/// Returns a random walk with up to `length` steps.
pub fn walk(bounds: &str, length: usize, seed: u64) -> Execution {
    let model = model(bounds);
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut execution = Execution::at(&model, model.initial());
    while execution.steps.len() < length {
        let Some(action) = draw(&model, &execution, &mut rng) else {
            break;
        };
        execution.push(&model, action);
    }
    execution
}

/// Bounds for a walk with thousands of steps.
pub const WIDE: &str = "3 servers · terms <= 400 · commands <= 2000 · heartbeats <= 2000 · crashes <= 200 \
                        · entries per message <= 2 · buffered disk";
