//! Every output format contains the execution that it was drawn from.

mod events;
mod pictures;
mod stories;

use raftlab_checker::gallery;
use raftlab_checker::render::{Format, Options, mermaid, render, text};
use raftlab_checker::story::Story;
use raftlab_core::NodeId;
use raftlab_model::Event;
use serde_json::Value;

use stories::{execute, long, short};

/// Text with characters that every format must escape.
const NASTY: &str = "a <b> & \"c\" </script> 'd'; #e";

fn deliveries(story: &Story) -> Vec<(usize, NodeId, NodeId, raftlab_core::Message)> {
    let delivered = |(at, step): (usize, &raftlab_checker::story::Step)| match &step.at {
        Some((to, Event::Deliver { from, message })) => Some((at, *from, *to, message.clone())),
        _ => None,
    };
    story.steps.iter().enumerate().filter_map(delivered).collect()
}

/// Returns the last step before `at` in which `from` sent the message.
fn sending(story: &Story, at: usize, from: NodeId, to: NodeId, message: &raftlab_core::Message) -> usize {
    let sent = |step: &raftlab_checker::story::Step| {
        step.at.as_ref().is_some_and(|(id, _)| *id == from)
            && step.done.sent.iter().any(|(peer, body)| *peer == to && body == message)
    };
    story.steps[..at].iter().rposition(sent).expect("a delivered message was sent before")
}

fn nasty() -> Options {
    Options { title: NASTY.into(), why: NASTY.into(), ..Options::default() }
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).expect("it is JSON")
}

#[test]
fn formats_have_names() {
    for format in Format::ALL {
        assert_eq!(format.name().parse(), Ok(format));
    }
    let error = "mermade".parse::<Format>().unwrap_err();
    assert_eq!(error.to_string(), "`mermade` is not a format; did you mean `mermaid`?");
}

#[test]
fn two_runs_give_the_same_bytes() {
    for format in Format::ALL {
        assert_eq!(render(&long(), &nasty(), format), render(&long(), &nasty(), format), "{format}");
    }
}

#[test]
fn executions_without_steps_or_lanes_can_be_drawn() {
    let mut empty = short();
    empty.steps.clear();
    let all_hidden = Options { hide: [1, 2, 3].map(NodeId).into(), ..nasty() };
    for format in Format::ALL {
        assert!(!render(&empty, &Options::default(), format).is_empty(), "{format}");
        assert!(!render(&short(), &all_hidden, format).is_empty(), "{format}");
    }
}

#[test]
fn wide_text_has_one_column_per_server() {
    let drawn = text::draw(&short(), &Options { width: 150, why: "it broke".into(), ..Options::default() });
    let lines: Vec<_> = drawn.lines().collect();
    assert!(lines[0].starts_with(" step  event") && lines[0].ends_with("n3"), "{drawn}");
    assert!(lines[1].starts_with("   0   start") && lines[1].matches("F 0").count() == 3, "{drawn}");
    assert!(lines[2].contains("timeout n1") && lines[2].contains("C 1 vote=n1"), "{drawn}");
    assert_eq!(lines[2].matches('·').count(), 2, "unchanged servers are repeated\n{drawn}");
    let timer = "because n1 has not heard from a leader for an election timeout (§5.2)";
    assert_eq!(lines[3].trim(), timer, "every step has a reason");
    assert_eq!(lines[5].trim(), "because n2 saw term 1, newer than its own 0 (§5.1)");
    assert!(drawn.contains("L 1 [1@1 2@1=a1] commit=1"), "{drawn}");
    assert!(drawn.contains("✗ disk: term 1 vote=n1 [1@1]"), "{drawn}");
    assert!(drawn.ends_with("\n     ✗  it broke\n"), "{drawn}");
}

#[test]
fn narrow_text_lists_the_changed_servers() {
    let drawn = text::draw(&short(), &Options { width: 80, ..Options::default() });
    assert!(
        drawn.contains("   1   timeout n1\n         n1  C 1 vote=n1\n         because n1 has not"),
        "{drawn}"
    );
    for width in [60, 80, 100, 120, 200] {
        let drawn = text::draw(&long(), &Options { width, ..nasty() });
        let longest = drawn.lines().map(|line| line.chars().count()).max();
        assert!(longest <= Some(width), "{width} < {longest:?}\n{drawn}");
    }
}

#[test]
fn mermaid_has_an_arrow_for_each_delivery() {
    let story = long();
    let drawn = mermaid::draw(&story, &nasty());
    let mut lines = drawn.lines();
    assert_eq!(lines.next(), Some("---"));
    let title = lines.next().and_then(|line| line.strip_prefix("title: ")).expect("the title comes first");
    assert_eq!(json(title), NASTY.replace('<', "‹").replace('>', "›"));
    assert_eq!((lines.next(), lines.next()), (Some("---"), Some("sequenceDiagram")));
    let body: Vec<_> = lines.collect();
    assert_eq!(body[..3], ["  participant n1", "  participant n2", "  participant n3"]);
    let arrows: Vec<_> = body.iter().filter(|line| line.contains("->>")).collect();
    let expected: Vec<_> =
        deliveries(&story).iter().map(|(at, from, to, _)| format!("  {from}->>{to}: {} ·", at + 1)).collect();
    assert_eq!(arrows.len(), expected.len());
    assert!(arrows.iter().zip(&expected).all(|(arrow, start)| arrow.starts_with(start)), "{drawn}");
    let last = body.last().expect("there are lines");
    assert!(last.starts_with("  Note over n1,n3: ✗ a #lt;b#gt;") && last.ends_with("#59; #35;e"), "{last}");
    assert!(body.iter().any(|line| line.contains("Note over n1: 9 · ✗ crash n1")), "{drawn}");
}

#[test]
fn mermaid_shows_lost_messages() {
    let story = execute(
        "3 servers · terms <= 1 · ordered network",
        &["timeout n1", "lose n1@1 → n2 RequestVote last=0@0", "deliver n1@1 → n3 RequestVote…"],
    );
    let drawn = mermaid::draw(&story, &Options::default());
    assert!(drawn.contains("  n1-xn2: 2 · lost @1 RequestVote last=0@0\n"), "{drawn}");
}

#[test]
fn json_is_the_stream_of_the_viewer() {
    let story = long();
    let stream = raftlab_checker::render::events::stream(&story, &nasty());
    assert_eq!(stream.events.len(), story.steps.len());
    let expected = serde_json::to_value(stream).expect("a stream is JSON");
    assert_eq!(json(&render(&story, &nasty(), Format::Json)), expected);
}

#[test]
fn a_violation_is_described_in_every_format() {
    let (story, why) = stories::broken("persist-vote", 1);
    let options = Options { why: why.clone(), ..Options::default() };
    for format in Format::ALL {
        assert!(render(&story, &options, format).contains(&why), "{format}");
    }
}

#[test]
fn a_single_server_has_a_lane() {
    let (story, why) = stories::broken("single-voter-syncs-first", 1);
    let options = Options { why, ..Options::default() };
    for format in Format::ALL {
        assert!(render(&story, &options, format).contains("n1"), "{format}");
    }
}

#[test]
fn a_step_that_violates_a_property_is_marked() {
    let counterexample =
        gallery::all().find(|counterexample| counterexample.property == "matchIndex monotone");
    let (story, why) = stories::broken(counterexample.expect("the gallery has one").name, 1);
    let violates = "violates `matchIndex monotone`";
    // An event has it twice: as a reason, and in the step's lines from the trace.
    for (format, times) in [(Format::Text, 1), (Format::Svg, 1), (Format::Json, 2)] {
        let drawn = render(&story, &Options { why: why.clone(), width: 500, ..Options::default() }, format);
        assert_eq!(drawn.matches(violates).count(), times, "{format}\n{drawn}");
    }
}

#[test]
fn options_hide_the_same_in_every_format() {
    let options = Options { hide: vec![NodeId(3)], to: Some(9), ..nasty() };
    for format in Format::ALL {
        let drawn = render(&long(), &options, format);
        // Steps of other servers can still mention n3, but its own steps and its lane are hidden.
        assert!(!drawn.contains("timeout n3"), "{format} shows a hidden lane");
        assert!(!drawn.contains("leader @2"), "{format} shows steps after the last one");
    }
    let only = Options { only: vec!["RequestVote".into()], ..Options::default() };
    let drawn = render(&long(), &only, Format::Mermaid);
    assert_eq!(drawn.matches("->>").count(), drawn.matches("RequestVote last").count());
    let steps = json(&render(&long(), &only, Format::Json))["events"].as_array().map(Vec::len);
    assert_eq!(steps, Some(21), "other deliveries stay if they changed a server");
}
