//! The gallery: every header is a valid entry, every trace still replays, and the index matches the traces.

use std::fs;
use std::path::PathBuf;

use raftlab_actors::{HostBug, Property, Weakening};
use raftlab_core::Rule;
use raftlab_testing::assert_saved;
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery::{self, Counterexample, End, Searched, first_violated};
use raftlab_traces::trace::Trace;
use raftlab_viewer::draw;

fn directory() -> PathBuf {
    crate::repository().join("counterexamples/rules")
}

fn traces() -> Vec<(String, Trace)> {
    let parse = |&Counterexample { name, trace, .. }| {
        (
            name.to_string(),
            Trace::parse(trace).unwrap_or_else(|error| panic!("{name}: {error}")),
        )
    };
    gallery::all().map(parse).collect()
}

/// Takes the steps of a trace, and asserts that its file says what happens in them.
fn replay(path: PathBuf) -> (Trace, Execution) {
    let trace = Trace::parse(&fs::read_to_string(&path).unwrap()).unwrap();
    let execution = trace
        .execute()
        .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let property = trace.property().unwrap();
    let trace = trace.with_steps(&execution, property);
    assert_saved(path, &trace.to_string());

    let is_marked = execution.steps.iter().any(|step| step.mistake.is_some());
    assert!(!trace.why.is_empty(), "no violation: {}", trace.title);
    assert!(
        is_marked || !trace.sequel.is_empty(),
        "no mark: {}",
        trace.title
    );
    (trace, execution)
}

#[test]
fn every_trace_replays_and_shows_its_mistake() {
    for Counterexample { name, .. } in gallery::all() {
        replay(directory().join(format!("{name}.trace")));
    }
}

#[test]
fn every_story_ends_in_damage() {
    let folder = crate::repository().join("counterexamples");
    let readme = fs::read_to_string(folder.join("README.md")).unwrap();
    for (name, _) in gallery::STORIES {
        let (trace, execution) = replay(folder.join(format!("{name}.trace")));
        assert!(execution.damage().is_some(), "{name}");
        let marks = trace.steps.iter().flat_map(|step| &step.output);
        let written_marks = marks
            .filter(|line| line.starts_with("⚠ The mistake: "))
            .count();
        assert!(
            written_marks > 0 && written_marks == trace.all_facts("mistake").count(),
            "{name}"
        );
        assert!(readme.contains(&format!("({name}.trace)")), "{name}");

        let picture = format!("{name}.svg");
        if readme.contains(&picture) {
            let stream = trace.stream(&execution);
            let drawn = match &trace.panels()[..] {
                [] => draw::svg(&stream),
                captions => draw::panels(&stream, captions),
            };
            assert_legible(name, &drawn);
            assert_saved(folder.join(picture), &drawn);
        }
    }
}

/// Checks that GitHub does not shrink a picture, and that it has no text below 11 pixels.
fn assert_legible(name: &str, drawn: &str) {
    let document = roxmltree::Document::parse(drawn).expect("a picture is well-formed XML");
    let number = |text: &str| text.parse::<u32>().expect("a number");
    let width = document.root_element().attribute("width").map(number);
    assert!(width <= Some(840), "{name} is {width:?} pixels wide");

    let nodes = document.descendants();
    let font_sizes = nodes.filter_map(|node| node.attribute("font-size"));
    assert!(font_sizes.map(number).min() >= Some(11), "{name}");
}

#[test]
fn every_header_is_what_weaken_writes() {
    for (name, trace) in traces() {
        let Counterexample {
            section,
            statement,
            bounds,
            ..
        } = gallery::named(&name).expect("an entry");
        let fact = |key| trace.fact(key).unwrap_or_default();
        let hint = format!("check weaken {name} --write");
        assert_eq!(
            fact("rule"),
            format!("{name}  {section}: {statement}"),
            "{hint}"
        );
        assert_eq!(fact("bounds"), bounds.to_string(), "{name}");
        let [found, with_rule] =
            ["found", "rule on"].map(|key| Searched::parse(&trace, key).expect(&hint));
        assert_eq!(
            found.end,
            End::Violated {
                steps: trace.steps.len() as u64,
                is_shortest: bounds.disk == raftlab_actors::Disk::Atomic
            },
            "{hint}"
        );
        assert_eq!(with_rule.end, End::Exhausted, "{hint}");
        assert_eq!(
            [found, with_rule].map(|searched| searched.to_string()),
            [fact("found"), fact("rule on")]
        );
        assert!(!trace.title.is_empty() && !statement.is_empty(), "{name}");
    }
}

/// A new entry, before `check weaken --write` has added its steps.
const HEADER: &str = "\
# A server votes twice.
format    1
rule      new-entry  §5.2: A vote is stored.
bug       new-bug
order     durability 3
way       host  VoteNotPersisted
violates  Election Safety
seen in   example#1  https://example.org/1
bounds    3 servers · crashes <= 1
instead   It keeps its vote in memory.
effect    breaks safety
";

#[test]
fn a_header_without_steps_is_an_entry() {
    let entry = Counterexample::parse("new-entry", HEADER).expect("a valid header");
    assert_eq!(
        entry.weakening,
        Weakening::HostBug(HostBug::VoteNotPersisted)
    );
    assert_eq!(
        (entry.section, entry.statement),
        ("§5.2", "A vote is stored.")
    );
    assert_eq!(
        (entry.property, entry.bounds.max_crashes),
        ("Election Safety", 1)
    );
}

#[test]
fn a_malformed_header_is_rejected_at_its_line() {
    let mistakes = [
        ("bug       new-bug\n", "", 1),
        ("new-entry", "other-entry", 3),
        ("§5.2: ", "", 3),
        ("bug       ", "bugs      ", 4),
        ("order     ", "bug       ", 5),
        ("durability", "disks", 5),
        ("durability 3", "durability", 5),
        ("VoteNotPersisted", "VoteLost", 6),
        ("host  VoteNotPersisted", "rule", 6),
        ("Election Safety", "Safety", 7),
        ("  https", " https", 8),
        ("crashes", "crash", 9),
    ];
    for (right, wrong, line) in mistakes {
        let error =
            Counterexample::parse("new-entry", HEADER.replace(right, wrong).leak()).unwrap_err();
        assert_eq!(error.line, line, "{error}");
    }
}

/// Another property may be violated before the one that the entry names.
#[test]
fn every_trace_names_the_first_violation() {
    let mut wrong = Vec::new();
    for (name, trace) in traces() {
        let counterexample = gallery::named(&name).expect("an entry");
        let first = first_violated(
            counterexample,
            &trace.replay().expect("a trace that replays"),
        );
        let first = first.map_or(String::new(), |(name, step)| {
            format!("  (violated first: {name}, step {step})")
        });
        let expected = format!("{}{first}", counterexample.property);
        if trace.fact("violates") != Some(&*expected) {
            wrong.push(format!("{name}: {expected}"));
        }
    }
    assert!(
        wrong.is_empty(),
        "check weaken RULE --write\n{}",
        wrong.join("\n")
    );
}

#[test]
fn the_index_matches_the_traces() {
    assert_saved(directory().join("README.md"), &gallery::index());
}

#[test]
fn names_are_unique() {
    let mut names: Vec<_> = gallery::all()
        .flat_map(|counterexample| [counterexample.name, counterexample.bug])
        .collect();
    let count = names.len();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), count);
}

#[test]
fn every_host_bug_has_an_entry() {
    for bug in HostBug::ALL {
        assert!(
            gallery::all().any(|entry| entry.weakening == Weakening::HostBug(bug)),
            "{bug:?}"
        );
    }
}

/// A rule that nothing depends on would be useless.
#[test]
fn every_rule_of_the_core_has_an_entry() {
    for rule in Rule::ALL {
        let has_entry =
            gallery::all().any(|counterexample| counterexample.weakening == Weakening::Rule(*rule));
        assert!(has_entry, "{rule}");
    }
}

#[test]
fn every_rule_of_the_core_is_upheld_by_a_line_of_it() {
    for rule in Rule::ALL {
        let code = gallery::code(*rule).unwrap_or_else(|| panic!("no code for {rule}"));
        let source =
            fs::read_to_string(crate::repository().join(code.file)).expect("the file exists");
        let line = source
            .lines()
            .nth(code.line - 1)
            .expect("the line exists")
            .trim();
        assert!(code.text.starts_with(line), "{rule}: {code:?}");
    }
    let code = gallery::code(Rule::CommitOwnTerm).expect("a line");
    assert_eq!(code.file, "impl/core/src/replication.rs");
    assert_eq!(
        code.text,
        "if quorum_index > self.commit && guard!(self, CommitOwnTerm, is_current_term) {"
    );
}

/// A property that nothing can violate would be useless. Those listed here are violated on the way to another
/// violation, and the tests of the model violate each of them separately.
#[test]
fn every_property_is_violated_by_some_trace() {
    let all: String = traces()
        .iter()
        .filter_map(|(_, trace)| trace.fact("violates").map(str::to_string))
        .collect();
    let elsewhere = [
        "no panic",
        "Leader Append-Only",
        "matchIndex is correct",
        "current-term commit rule",
        "single-step membership",
        "one change in flight",
        "persistent state is on disk",
        "replies are true",
        "timers restart for a cause",
        "terms rise for a cause",
        "leaders step down for a cause",
        "lost entries are sent again",
        "leadership is stable",
        "timers fire in time",
        "a backoff ends",
        "a silent follower does not block compaction",
        "a server that was cut off catches up",
        "the cluster serves",
        "the cluster serves despite faults",
        "the leader stays",
        "derived state is correct",
        "servers do their part",
    ];
    for property in Property::all() {
        assert!(
            all.contains(property.name) || elsewhere.contains(&property.name),
            "{}",
            property.name
        );
    }
}
