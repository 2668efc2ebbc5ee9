//! Each step that is shown is checked against all guarantees.

use raftlab_actors::{LIVENESS, RaftModel, SERVES, Setup};
use raftlab_traces::execution::{Ending, Execution};
use raftlab_traces::gallery;
use raftlab_traces::trace::Trace;

/// Returns the steps of a counterexample in a trace that is about no property, followed by `more`.
fn about_nothing(name: &str, more: &str) -> Trace {
    let mut trace = Trace::parse(&format!("{}{more}", gallery::trace(name).unwrap())).unwrap();
    trace
        .facts
        .retain(|(key, _)| ["rule", "bounds"].contains(&key.as_str()));
    trace.facts.push(("violates".into(), "nothing".into()));
    trace
}

#[test]
fn each_guarantee_is_noticed_in_a_trace_that_is_not_about_it() {
    for entry in gallery::all().filter(|entry| {
        entry
            .damage
            .is_some_and(|damage| damage.name == entry.property)
    }) {
        let execution = about_nothing(entry.name, "").execute().unwrap();
        let ending = execution.ending(None);
        assert!(
            ending.is_some_and(|ending| ending.is_of_guarantee()),
            "{}",
            entry.name
        );
    }
}

#[test]
fn a_guarantee_is_reported_at_its_step_even_if_that_is_long_ago() {
    let more = "> deliver n1@1 → n2 RequestVote last=0@0\n".repeat(300);
    let execution = about_nothing("persist-vote", &more)
        .attempt()
        .unwrap()
        .execution;
    let stream = execution.stream("", None);

    let violating = stream
        .events
        .iter()
        .filter(|event| event.violation.is_some());
    assert_eq!(violating.map(|event| event.at).collect::<Vec<_>>(), [7]);
    assert_eq!(stream.events.len(), 307);
}

#[test]
fn the_fair_schedule_breaks_a_guarantee_that_no_step_before_it_does() {
    for (rule, guarantee) in [
        ("commit-own-term", "Leader Completeness"),
        ("commit-within-match", "State Machine Safety"),
        ("prev-entry-matches", "Log Matching"),
        ("own-vote-durable-first", "Election Safety"),
        ("read-after-own-commit", "Linearizability of reads"),
        ("effects-saved-with-applied", "exactly once"),
    ] {
        let trace = Trace::parse(gallery::trace(rule).unwrap()).unwrap();
        let mut execution = trace.execute().unwrap();
        execution.steps.pop();

        let ending = execution.ending(Some(&SERVES)).expect(rule);
        assert_eq!(
            (ending.property.name, ending.step),
            (guarantee, None),
            "{rule}"
        );
    }
}

#[test]
fn no_fair_schedule_of_correct_servers_breaks_a_guarantee() {
    let features =
        "commands <= 1 · resends <= 1 · reads <= 1 · compactions <= 1 · automatic compaction";
    for settings in [
        "index reads",
        "log reads",
        "lease reads (promise 3, drift 2)",
        "buffered disk",
    ] {
        let bounds = format!("from a stable leader · {features} · {settings}");
        let model = RaftModel::new(Setup::new(bounds.parse().unwrap()));
        let mut execution = Execution::at(&model, model.initial());
        execution.take(&model, "propose n1").unwrap();

        for property in LIVENESS {
            let ending = execution.ending(Some(property));
            let broken = ending.filter(Ending::is_of_guarantee);
            assert!(broken.is_none(), "{bounds}, {}: {broken:?}", property.name);
        }
    }
}
