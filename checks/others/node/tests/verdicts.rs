//! Broken nodes that a careless search verifies.

use raftlab_node::{Assumption, Difference, Network, Node, Nodes, Report, Verdict, explore};

const NETWORKS_WITHOUT_LOSS: [Network; 3] =
    [Network::Unordered, Network::Duplicating, Network::Ordered];

/// n1 tells n2 to start. n2 gets ready at some time of its own.
struct Starter {
    id: u64,
    protocol: Protocol,
    view: StarterView,
    outbox: Vec<(u64, ())>,
}

#[derive(Clone, Copy, PartialEq)]
enum Protocol {
    /// n2 discards the order unless it is ready.
    DiscardsEarly,
    /// n2 starts whenever the order arrives.
    AcceptsEarly,
    /// n2 discards an early order, but n1 keeps repeating it.
    Repeats,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct StarterView {
    is_ready: bool,
    has_started: bool,
}

impl Node for Starter {
    type Message = ();
    type Input = ();
    type View = StarterView;

    fn deliver(&mut self, _: u64, (): ()) {
        self.view.has_started |= self.view.is_ready || self.protocol == Protocol::AcceptsEarly;
    }

    fn input(&mut self, (): &()) {
        match self.id {
            1 => self.outbox.push((2, ())),
            _ => self.view.is_ready = true,
        }
    }

    fn inputs(&self) -> Vec<()> {
        let has_input = match self.id {
            1 => self.protocol == Protocol::Repeats,
            _ => !self.view.is_ready,
        };
        if has_input { vec![()] } else { Vec::new() }
    }

    fn take_messages(&mut self) -> Vec<(u64, ())> {
        std::mem::take(&mut self.outbox)
    }

    fn view(&self) -> StarterView {
        self.view.clone()
    }
}

/// Checks that n2 starts, with each of the three kinds of liveness property.
fn explore_starters(protocol: Protocol, network: Network) -> Report<Nodes<Starter>> {
    let start = move |id| {
        let outbox = if id == 1 { vec![(2, ())] } else { Vec::new() };
        Starter {
            id,
            protocol,
            view: StarterView::default(),
            outbox,
        }
    };
    let nodes = Nodes::new(2, start)
        .network(network)
        .eventually("n2 starts", |views| views[1].has_started);
    explore(&nodes)
        .always_reachable("n2 can start", |_, state| {
            state.actor_states[1].view.has_started
        })
        .no_deadlock(|_, state| state.actor_states[1].view.has_started)
        .run()
        .unwrap()
}

#[test]
fn a_message_that_arrives_too_early_is_gone() {
    for network in NETWORKS_WITHOUT_LOSS {
        let report = explore_starters(Protocol::DiscardsEarly, network);
        assert_eq!(report.violations().count(), 3, "{network:?}: {report}");

        let differs = report
            .to_string()
            .contains("unlike stateright: a message that is ignored counts");
        assert_eq!(differs, network != Network::Ordered);
    }
}

#[test]
fn a_message_that_is_sent_again_must_arrive_again() {
    let report = explore_starters(Protocol::Repeats, Network::Duplicating);
    assert_eq!(report.verdict(), Verdict::Verified, "{report}");
    assert!(report.differences.contains(&Difference::OptionalDuplicates));
}

#[test]
fn a_protocol_without_retries_is_verified_only_if_no_message_is_lost() {
    for network in NETWORKS_WITHOUT_LOSS {
        let report = explore_starters(Protocol::AcceptsEarly, network);
        assert_eq!(report.verdict(), Verdict::Verified);
        assert!(report.to_string().contains("assumes: no message is lost"));
        assert_eq!(
            report.assumptions.contains(&Assumption::InOrder),
            network == Network::Ordered
        );
        assert_eq!(
            report.assumptions.contains(&Assumption::NoDuplicates),
            network != Network::Duplicating
        );
    }

    for network in [Network::UnorderedLossy, Network::OrderedLossy] {
        assert_eq!(
            explore_starters(Protocol::AcceptsEarly, network)
                .violations()
                .count(),
            3
        );
    }
}

#[test]
fn a_verdict_says_that_an_ignored_input_can_come_again() {
    // The input is always possible, but has an effect only once.
    let nodes = Nodes::new(1, |_| Latch(false))
        .limit(1, |()| true)
        .eventually("set", |views| *views[0]);
    assert!(
        explore(&nodes)
            .run()
            .unwrap()
            .assumptions
            .contains(&Assumption::IgnoredInputsRepeat)
    );
}

/// A node whose only input sets a flag.
struct Latch(bool);

impl Node for Latch {
    type Message = ();
    type Input = ();
    type View = bool;

    fn deliver(&mut self, _: u64, (): ()) {}

    fn input(&mut self, (): &()) {
        self.0 = true;
    }

    fn inputs(&self) -> Vec<()> {
        vec![()]
    }

    fn take_messages(&mut self) -> Vec<(u64, ())> {
        Vec::new()
    }

    fn view(&self) -> bool {
        self.0
    }
}

/// An input whose text is the same for all values.
#[derive(Clone, PartialEq)]
struct Secret(u8);

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret")
    }
}

/// A node that stores one of two inputs.
struct Safe(u8);

impl Node for Safe {
    type Message = ();
    type Input = Secret;
    type View = u8;

    fn deliver(&mut self, _: u64, (): ()) {}

    fn input(&mut self, secret: &Secret) {
        self.0 = secret.0;
    }

    fn inputs(&self) -> Vec<Secret> {
        if self.0 == 0 {
            vec![Secret(1), Secret(2)]
        } else {
            Vec::new()
        }
    }

    fn take_messages(&mut self) -> Vec<(u64, ())> {
        Vec::new()
    }

    fn view(&self) -> u8 {
        self.0
    }
}

#[test]
fn inputs_with_the_same_text_are_all_explored() {
    let nodes = Nodes::new(1, |_| Safe(0)).always("not 2", |views| *views[0] != 2);
    assert_eq!(explore(&nodes).run().unwrap().verdict(), Verdict::Violated);
}
