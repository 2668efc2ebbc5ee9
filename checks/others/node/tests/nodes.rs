//! Nodes that are real code: the audit of their views, traces, regression tests, and the tutorial.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use raftlab_node::{Assumption, Error, Network, Node, Nodes, PANIC, Verdict, explore, own_methods};

#[path = "../examples/lock.rs"]
mod lock;
/// A regression test as the engine has written it, except that it should fail.
#[rustfmt::skip]
#[path = "regression/saved.rs"]
mod saved;

/// A node that counts messages. It sends one for each input, and tells the other node when it has received two.
struct Counter {
    id: u64,
    received: u32,
    outbox: Vec<(u64, u32)>,
    /// True if the view leaves out how many messages the node has received.
    hides_count: bool,
}

fn counter(hides_count: bool) -> impl Fn(u64) -> Counter {
    move |id| Counter {
        id,
        received: 0,
        outbox: Vec::new(),
        hides_count,
    }
}

impl Counter {
    fn start(id: u64) -> Counter {
        counter(false)(id)
    }

    fn deliver(&mut self, from: u64, _: u32) {
        self.received += 1;
        if self.received == 2 {
            self.outbox.push((from, 100));
        }
    }

    #[expect(
        clippy::trivially_copy_pass_by_ref,
        reason = "the type of `Node::input`"
    )]
    fn input(&mut self, _: &bool) {
        self.outbox.push((3 - self.id, 1));
    }

    fn take_messages(&mut self) -> Vec<(u64, u32)> {
        std::mem::take(&mut self.outbox)
    }

    fn view(&self) -> u32 {
        if self.hides_count { 0 } else { self.received }
    }
}

impl Node for Counter {
    type Message = u32;
    type Input = bool;
    type View = u32;

    own_methods!(deliver, input, take_messages, view);

    fn inputs(&self) -> Vec<bool> {
        vec![true]
    }
}

fn directory(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name)
}

#[test]
fn an_incomplete_view_ends_the_exploration_with_an_error() {
    let complete = Nodes::new(2, counter(false)).limit(3, |_| true);
    assert!(complete.audit(100).expect("a complete view").compared > 10);
    assert!(explore(&complete).run().is_ok());

    let incomplete = Nodes::new(2, counter(true)).limit(3, |_| true);
    let Err(Error::View(text)) = explore(&incomplete).run() else {
        panic!("the audit found nothing")
    };
    assert!(text.contains("100)]` or `[]`."), "{text}");
}

/// A node whose view omits its counter of ticks.
struct Clock {
    ticks: u32,
    is_expired: bool,
    /// Input at which the node looks at the counter.
    looks_at: &'static str,
    requests: u32,
}

impl Node for Clock {
    type Message = ();
    type Input = &'static str;
    type View = (bool, u32);

    fn deliver(&mut self, _: u64, (): ()) {}

    fn input(&mut self, input: &&'static str) {
        self.ticks += u32::from(*input == "tick");
        self.requests += u32::from(*input == "request");
        self.is_expired |= *input == self.looks_at && self.ticks >= 150;
    }

    fn inputs(&self) -> Vec<&'static str> {
        vec!["tick", "request"]
    }

    fn take_messages(&mut self) -> Vec<(u64, ())> {
        Vec::new()
    }

    fn view(&self) -> (bool, u32) {
        (self.is_expired, self.requests)
    }
}

#[test]
fn the_audit_finds_a_counter_of_ticks_that_the_view_omits() {
    for looks_at in ["tick", "request"] {
        let nodes = Nodes::new(1, move |_| Clock {
            ticks: 0,
            is_expired: false,
            looks_at,
            requests: 0,
        })
        .limit(2, |input| *input == "request");
        let Err(Error::View(text)) = explore(&nodes).run() else {
            panic!("{looks_at}: the audit found nothing")
        };
        assert!(
            text.contains("\"tick\" (1") && text.contains("`(true, "),
            "{text}"
        );
    }
}

#[test]
fn a_violation_is_saved_as_a_page_a_test_and_a_junit_file() {
    let nodes = Nodes::new(2, counter(false))
        .limit(3, |_| true)
        .always("no more than one message", |views| {
            views.iter().all(|received| **received <= 1)
        })
        .sometimes("five messages", |views| views.contains(&&5))
        .regression_tests("use super::Counter;", "Counter::start");
    let directory = directory("violation");
    assert_eq!(explore(&nodes).check(&directory), Verdict::Violated);

    let read = |name| fs::read_to_string(directory.join(name)).expect(name);
    assert!(read("no-more-than-one-message.html").contains("raftlab-events/2"));
    assert!(read("junit.xml").contains("<failure message=\"violated after 4 steps\">"));
    assert!(read("junit.xml").contains("<skipped message=\"the exploration is incomplete\"/>"));
    assert!(read("no-more-than-one-message.rs").contains("fn no_more_than_one_message()"));
}

#[test]
fn a_regression_test_needs_only_the_code_under_test() {
    // This has a single shortest path.
    let nodes = Nodes::new(2, counter(false))
        .limit(1, |_| true)
        .always("n1 gets no message", |views| *views[0] == 0)
        .regression_tests("use super::Counter;", "Counter::start");
    let directory = directory("regression");
    assert_eq!(explore(&nodes).check(&directory), Verdict::Violated);
    // `saved` is the same test, and runs with the others.
    let test = fs::read_to_string(directory.join("n1-gets-no-message.rs")).expect("a test");
    let should_panic = "#[test]\n#[should_panic(expected = \"n1 gets no message\")]\n";
    assert_eq!(
        test.replace("#[test]\n", should_panic),
        include_str!("regression/saved.rs").replace('\r', "")
    );
}

#[test]
fn verdicts_tell_complete_explorations_from_others() {
    let nodes = |max| {
        Nodes::new(2, counter(false))
            .limit(max, |_| true)
            .always("true", |_| true)
    };
    let check = |nodes: &Nodes<Counter>| explore(nodes).check(directory("verdicts"));
    assert_eq!(check(&nodes(1)), Verdict::Verified);
    assert_eq!(
        check(&nodes(1).sometimes("two messages", |views| views.contains(&&2))),
        Verdict::Vacuous
    );
    let endless = Nodes::new(2, counter(false));
    assert_eq!(
        explore(&endless).max_depth(4).check(directory("verdicts")),
        Verdict::Incomplete
    );
}

#[test]
fn networks_can_duplicate_messages_or_keep_their_order() {
    let received = |network| {
        let nodes = Nodes::new(2, counter(false))
            .limit(1, |_| true)
            .network(network);
        let nodes = nodes.sometimes("two messages", |views| views.contains(&&2));
        let report = explore(&nodes).max_depth(6).run().expect("a report");
        report.discovery("two messages").is_some()
    };
    assert!(received(Network::Duplicating));
    assert!(
        ![Network::Unordered, Network::Ordered, Network::OrderedLossy]
            .into_iter()
            .any(received)
    );
}

/// A candidate that asks the two others for their votes.
struct Candidate {
    id: u64,
    view: Votes,
    outbox: Vec<(u64, Request)>,
    faults: Faults,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Votes {
    vote: Option<u64>,
    granted: BTreeSet<u64>,
}

#[derive(Clone, Debug, PartialEq)]
enum Request {
    Vote,
    Granted,
}

#[derive(Clone, Copy, Default)]
struct Faults {
    /// Node 3 votes for no other candidate.
    refuses: bool,
    /// The second vote causes a panic in `view`.
    panics: bool,
    /// A request that comes after the vote causes a panic.
    panics_late: bool,
}

fn candidates(faults: Faults) -> Nodes<Candidate> {
    Nodes::new(3, move |id| Candidate {
        id,
        view: Votes::default(),
        outbox: Vec::new(),
        faults,
    })
    .always("one leader", |views| {
        views.iter().filter(|view| view.granted.len() == 2).count() < 2
    })
}

impl Node for Candidate {
    type Message = Request;
    type Input = ();
    type View = Votes;

    fn deliver(&mut self, from: u64, message: Request) {
        if message == Request::Granted {
            self.view.granted.insert(from);
        } else if self.view.vote.is_some() {
            assert!(!self.faults.panics_late, "a late request");
        } else if !(self.faults.refuses && self.id == 3) {
            self.view.vote = Some(from);
            self.outbox.push((from, Request::Granted));
        }
    }

    fn input(&mut self, (): &()) {
        self.view.vote = Some(self.id);
        self.outbox.extend(
            (1..=3)
                .filter(|id| *id != self.id)
                .map(|id| (id, Request::Vote)),
        );
    }

    fn inputs(&self) -> Vec<()> {
        if self.view.vote.is_none() {
            vec![()]
        } else {
            vec![]
        }
    }

    fn take_messages(&mut self) -> Vec<(u64, Request)> {
        std::mem::take(&mut self.outbox)
    }

    fn view(&self) -> Votes {
        assert!(
            !self.faults.panics || self.view.granted.len() < 2,
            "two votes"
        );
        self.view.clone()
    }

    fn is_dead(view: &Votes, _: u64, message: &Request) -> bool {
        *message == Request::Vote && view.vote.is_some()
    }

    fn rename_view(view: &Votes, new_id: &dyn Fn(u64) -> u64) -> Votes {
        let granted = view.granted.iter().map(|id| new_id(*id)).collect();
        Votes {
            vote: view.vote.map(new_id),
            granted,
        }
    }
}

#[test]
fn interchangeable_nodes_make_the_exploration_shorter() {
    let nodes = candidates(Faults::default()).interchangeable(1..=3);
    let all = explore(&nodes).symmetry(false).run().expect("a report");
    let fewer = explore(&nodes).run().expect("a report");
    assert_eq!(fewer.full_states, all.progress.states);
    assert!(fewer.progress.states < all.progress.states / 2);
}

#[test]
fn nodes_that_behave_differently_are_not_interchangeable() {
    let nodes = candidates(Faults {
        refuses: true,
        ..Faults::default()
    })
    .interchangeable(1..=3);
    assert!(matches!(explore(&nodes).run(), Err(Error::NotSymmetric(_))));
}

#[test]
fn a_discarded_message_must_not_cause_a_panic() {
    let nodes = candidates(Faults {
        panics_late: true,
        ..Faults::default()
    });
    assert!(matches!(nodes.audit(100), Err(Error::NotDead(_))));
}

#[test]
fn a_discarded_message_is_tested_even_if_the_audit_misses_it() {
    let nodes = candidates(Faults {
        panics_late: true,
        ..Faults::default()
    })
    .audit_executions(0);
    assert!(matches!(explore(&nodes).run(), Err(Error::NotDead(_))));
}

#[test]
fn a_verdict_says_that_views_and_symmetry_were_only_sampled() {
    let nodes = candidates(Faults::default())
        .interchangeable(1..=3)
        .audit_executions(20);
    let assumptions = explore(&nodes).run().expect("a report").assumptions;
    assert!(assumptions.ends_with(&[Assumption::Symmetry, Assumption::Views { executions: 20 }]));
}

#[test]
fn a_panic_of_the_view_is_a_violation() {
    let report = explore(&candidates(Faults {
        panics: true,
        ..Faults::default()
    }))
    .run()
    .expect("a report");
    assert_eq!(report.discovery(PANIC).expect("a panic").path.len(), 5);
}

#[test]
fn the_tutorial_and_the_example_work() {
    let tutorial = include_str!("../README.md").replace('\r', "");
    let example = include_str!("automatic/adapter.rs");
    let blocks = tutorial
        .split("```rust,ignore\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next());
    for line in blocks.flat_map(str::lines) {
        assert!(example.contains(line), "not in the example: {line}");
    }

    assert_eq!(lock::main(), Verdict::Violated);
    let junit = std::fs::read_to_string("target/explorations/junit.xml").expect("the results");
    assert!(junit.contains("violated after 11 steps"));
}
