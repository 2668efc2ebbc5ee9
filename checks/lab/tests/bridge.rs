//! Replays every counterexample on real nodes. With the rule disabled, the same property is violated; with the rule
//! enabled, none is.

use std::fs;
use std::path::PathBuf;
use std::process::Output;

use raftlab_check::index;
use raftlab_check::trace::Trace;
use raftlab_check::verdict::exit;
use raftlab_lab::bridge::{BridgedTrace, Irreproducible, Outcome, Replays, StepReason, Violation, bridge};

/// Traces that real nodes cannot replay, and the reasons.
const IRREPRODUCIBLE: [(&str, Irreproducible); 12] = [
    ("acks-of-this-term", Irreproducible::Unrecorded),
    ("answer-after-apply", Irreproducible::InsideNode),
    ("applied-is-not-committed", Irreproducible::InsideStateMachine),
    ("applied-when-executed", Irreproducible::InsideStateMachine),
    ("deposed-leader-refuses-reads", Irreproducible::Unrecorded),
    ("deposed-leader-starts-timer", Irreproducible::Unrecorded),
    ("effects-saved-with-applied", Irreproducible::InsideStateMachine),
    ("never-reuse-an-index", Irreproducible::InsideCore),
    ("restart-forgets-commit", Irreproducible::InsideCore),
    ("retry-executes-once", Irreproducible::InsideStateMachine),
    ("sessions-in-snapshot", Irreproducible::InsideStateMachine),
    ("snapshot-with-compaction", Irreproducible::NoSuchDisk),
];

fn directory() -> PathBuf {
    crate::repository().join("counterexamples")
}

fn read(rule: &str) -> String {
    fs::read_to_string(directory().join(format!("{rule}.trace"))).expect("a trace can be read")
}

fn replayed(text: &str) -> BridgedTrace {
    bridge(&text.parse::<Trace>().expect("a trace")).expect("the model confirms the trace")
}

fn replays(bridged: &BridgedTrace) -> &Replays {
    match &bridged.outcome {
        Outcome::Replayed(replays) => replays,
        Outcome::Irreproducible(why) => panic!("{}: {why}", bridged.rule),
    }
}

fn all() -> Vec<BridgedTrace> {
    let paths = index::traces(&directory()).expect("the gallery can be read");
    paths.iter().map(|path| replayed(&fs::read_to_string(path).expect("a trace can be read"))).collect()
}

#[test]
fn real_nodes_violate_a_property_only_if_its_rule_is_disabled() {
    let mut irreproducible = Vec::new();
    for bridged in all() {
        let BridgedTrace { rule, property, outcome, .. } = &bridged;
        let Replays { off, on, held } = match outcome {
            Outcome::Replayed(replays) => replays,
            Outcome::Irreproducible(why) => {
                irreproducible.push((rule.clone(), *why));
                continue;
            }
        };
        let trace: Trace = read(rule).parse().expect("a trace");
        let steps = trace.steps.len();
        assert!(off.end.is_none(), "{rule}: {:?}", off.end);
        assert_eq!(off.steps.len(), steps, "{rule}");
        let violation = off.violation_of(property).unwrap_or_else(|| panic!("{rule}: {property} holds"));
        assert!(violation.step <= steps && !violation.why.is_empty(), "{rule}: {violation:?}");
        assert!(on.broken.is_empty(), "{rule}: {:?}", on.broken);
        assert!(bridged.failure().is_none(), "{rule}");
        // A liveness property is violated after the last step. For all others, some step must differ.
        let is_liveness = raftlab_model::Property::named(property).expect("a property").is_liveness();
        assert_eq!(held.is_none(), is_liveness, "{rule}: {held:?}");
    }
    let expected: Vec<_> = IRREPRODUCIBLE.iter().map(|(rule, why)| ((*rule).to_string(), *why)).collect();
    assert_eq!(irreproducible, expected);
}

/// The first violation is the same as in the model, at the same step.
#[test]
fn the_first_violation_is_the_one_named_in_the_trace() {
    for bridged in all() {
        let Outcome::Replayed(Replays { off, .. }) = &bridged.outcome else { continue };
        let trace: Trace = read(&bridged.rule).parse().expect("a trace");
        let violates = trace.fact("violates").expect("a fact");
        let first = off.broken.first().expect("a violation");
        // Only the model checks this property.
        match violates
            .split_once("(violated first: ")
            .filter(|(_, name)| !name.starts_with("replies are true"))
        {
            Some((_, expected)) => {
                assert_eq!(expected, format!("{}, step {})", first.property, first.step), "{}", bridged.rule);
            }
            None => assert_eq!(
                (first.property, first.step),
                (&*bridged.property, trace.steps.len()),
                "{}",
                bridged.rule
            ),
        }
    }
}

#[test]
fn the_report_explains_how_the_rule_prevents_the_violation() {
    let held = |rule: &str| {
        let bridged = replayed(&read(rule));
        let held = replays(&bridged).held.as_ref().map(|end| (end.step, end.why.clone()));
        held.expect("something differs")
    };
    let (step, why) = held("one-vote-per-term");
    assert_eq!((step, &*why), (4, "n1 did not grant: it voted for n1 in term 1 (§5.2)"));
    let (step, why) = held("figure-8");
    assert_eq!(step, 16);
    assert!(why.starts_with("n1 does not commit index 1: the entry is from term 1"), "{why}");
    let (step, why) = held("only-leader-appends");
    assert_eq!((step, &*why), (4, "n2 replies that it is not the leader"));
    let (_, why) = held("corruption-is-no-torn-tail");
    assert!(why.contains("n1 does not start: log-0000000000000001 is damaged"), "{why}");
    let (_, why) = held("stop-on-write-error");
    assert!(why.starts_with("n1 stops: writing to log-0000000000000001"), "{why}");
}

#[test]
fn a_restarted_server_starts_no_election_during_its_lease_promise() {
    let bridged = replayed(&read("promise-outlives-restart"));
    let end = replays(&bridged).on.end.as_ref().expect("it ends early");
    assert!(end.why.starts_with("n2 starts no election before its clock shows 3"), "{}", end.why);
}

#[test]
fn a_message_arrives_only_if_a_real_node_sent_it() {
    let bridged = replayed(&read("one-vote-per-term"));
    let end = replays(&bridged).on.end.as_ref().expect("it ends early");
    assert!(end.why.starts_with("the real n1 never sent n1@1 → "), "{}", end.why);
    assert!(end.why.ends_with("VoteReply granted"), "{}", end.why);
}

#[test]
fn a_changed_trace_is_refused() {
    let tampered = |from: &str, to: &str| {
        let text = read("one-vote-per-term");
        assert!(text.contains(from), "{from}");
        let trace: Trace = text.replacen(from, to, 1).parse().expect("the trace can be parsed");
        bridge(&trace).expect_err("the model does not confirm the trace").to_string()
    };
    let why = tampered("> timeout n1", "> timeout n9");
    assert!(why.contains("`timeout n9` is not possible here"), "{why}");
    let why = tampered("n1 disk: term 1 vote n1", "n1 disk: term 1 vote n2");
    assert!(why.contains("the output is now"), "{why}");
    let why = tampered("violates  Election Safety", "violates  Log Matching   ");
    assert!(why.contains("`Log Matching`"), "{why}");
}

#[test]
fn both_replays_are_printed_side_by_side() {
    let text = replayed(&read("one-vote-per-term")).to_string();
    assert!(text.starts_with("A server votes twice in one term, and the term has two leaders.\n"), "{text}");
    assert!(text.contains(" step  event") && text.contains("the same") && text.contains('✗'), "{text}");
    assert!(text.contains("rule disabled  step 4 first violates `one vote per term`"), "{text}");
    assert!(text.contains("violates `Election Safety`: n1 and n3 both led term 1"), "{text}");
    assert!(text.contains("rule enabled   differs from step 4 on: n1 did not grant"), "{text}");
    assert!(text.ends_with("rule enabled   nothing is violated\n"), "{text}");
    let liveness = replayed(&read("replies-update-term")).to_string();
    assert!(
        liveness.contains("rule enabled   takes the same steps, but what follows them differs\n"),
        "{liveness}"
    );
    let impossible = replayed(&read("retry-executes-once")).to_string();
    assert!(
        impossible.ends_with(
            "not replayed: the bug is in the model's state machine, and real nodes have their own\n"
        ),
        "{impossible}"
    );
}

#[test]
fn each_failure_has_its_exit_code() {
    let failed = |change: fn(&mut Replays)| {
        let mut bridged = replayed(&read("one-vote-per-term"));
        let Outcome::Replayed(replays) = &mut bridged.outcome else {
            panic!("real nodes can replay the trace")
        };
        change(replays);
        let failure = bridged.failure().expect("something went wrong");
        assert_eq!(bridged.mark(), '✗');
        (failure.exit, failure.message)
    };
    let (code, why) =
        failed(|replays| replays.off.end = Some(StepReason { step: 4, why: "another way".into() }));
    assert_eq!(code, exit::DIVERGED);
    assert!(
        why.starts_with("step 4, rule disabled: the real nodes differ from the model: another way"),
        "{why}"
    );
    let (code, why) =
        failed(|replays| replays.off.broken.retain(|broken| broken.property != "Election Safety"));
    assert_eq!(code, exit::DIVERGED);
    assert!(why.contains("do not violate `Election Safety`"), "{why}");
    let (code, why) = failed(|replays| replays.on.broken.append(&mut replays.off.broken.split_off(1)));
    assert_eq!(code, exit::DIVERGED, "the missing violation is reported first: {why}");
    let (code, why) = failed(|replays| {
        let why = "seen".into();
        replays.on.broken.push(Violation { property: "Log Matching", step: 2, why });
    });
    assert_eq!(code, exit::VIOLATED);
    assert_eq!(why, "step 2, rule enabled: `Log Matching` is violated: seen");
}

/// Runs `lab run` and returns its exit code and output.
fn lab(args: &[&str]) -> (u8, String, String) {
    let mut lab = crate::lab();
    // No cell of a table is wrapped.
    lab.arg("run").args(args).current_dir(crate::repository()).env("COLUMNS", "300");
    let output = lab.output();
    let Output { status, stdout, stderr } = output.expect("lab runs");
    let text = |bytes| String::from_utf8(bytes).expect("a text");
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    (code.expect("lab exits normally"), text(stdout), text(stderr))
}

#[test]
fn all_traces_are_printed_in_one_table() {
    let (code, table, _) = lab(&["--from", "all"]);
    assert_eq!(code, exit::OK);
    assert!(table.contains("Election Safety violated at step"), "{table}");
    assert!(table.contains("not replayed: the bug is in the model's state machine"), "{table}");
    let verdict = "VIOLATED, as expected: real servers replayed 87 of 99 traces: 87 violate the same property, and none with the rule \
                   enabled";
    assert!(table.contains(verdict), "{table}");
}

#[test]
fn json_output_is_one_document() {
    let (code, text, _) = lab(&["--from", "counterexamples/persist-vote.trace", "-w", "json"]);
    let report: serde_json::Value = serde_json::from_str(&text).expect("one document");
    assert_eq!((code, &report["schema"], &report["exit"]), (exit::OK, &"raftlab-bridge/1".into(), &0.into()));
    let trace = &report["traces"][0];
    assert_eq!((&trace["rule"], &trace["way"]), (&"persist-vote".into(), &"host".into()));
    let broken = trace["replayed"]["off"]["broken"].as_array().expect("violations");
    assert!(broken.iter().any(|broken| broken["property"] == "Election Safety"), "{broken:?}");
    assert_eq!(trace["replayed"]["on"]["broken"], serde_json::json!([]));
}

#[test]
fn an_impossible_replay_is_vacuous_and_an_invalid_trace_is_refused() {
    let (code, text, _) = lab(&["--from", "counterexamples/retry-executes-once.trace"]);
    assert_eq!(code, exit::VACUOUS, "{text}");
    let (code, _, error) = lab(&["--from", "README.md"]);
    assert_eq!(code, exit::DATA);
    assert!(error.contains("README.md: line"), "{error}");
    let (code, _, error) = lab(&["--from", "checks/lab/src"]);
    assert_eq!(code, exit::DATA);
    assert!(error.contains("holds no traces"), "{error}");
    let (code, _, error) = lab(&["--from", "nowhere.trace"]);
    assert_eq!(code, exit::IO);
    assert!(error.contains("nowhere.trace"), "{error}");
}

#[test]
fn a_scenario_and_a_trace_exclude_each_other() {
    for args in [&[][..], &["demo", "--from", "all"], &["--from", "all", "--on", "udp"]] {
        assert_eq!(lab(args).0, exit::USAGE, "{args:?}");
    }
}
