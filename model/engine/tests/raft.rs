//! The properties of Raft compare a node with its own past, and a search that checks nothing says so.

use std::collections::BTreeSet;

use raftlab_engine::raft::{Entry, Progress, Raft, RaftState, Role};
use raftlab_engine::{Node, Nodes, Vacuity, Verdict, explore};

/// A node that goes through a list of states. Only node 1 does anything.
struct Scripted {
    states: Vec<RaftState>,
    position: usize,
}

impl Node for Scripted {
    type Message = ();
    type Input = ();
    type View = (usize, RaftState);

    fn deliver(&mut self, _: u64, (): ()) {}

    fn input(&mut self, (): &()) {
        self.position += 1;
    }

    fn inputs(&self) -> Vec<()> {
        if self.position + 1 < self.states.len() {
            vec![()]
        } else {
            vec![]
        }
    }

    fn take_messages(&mut self) -> Vec<(u64, ())> {
        Vec::new()
    }

    fn view(&self) -> (usize, RaftState) {
        (self.position, self.states[self.position].clone())
    }
}

impl Raft for Scripted {
    fn raft((_, state): &(usize, RaftState)) -> RaftState {
        state.clone()
    }
}

fn scripted(count: u64, states: &[RaftState]) -> Nodes<Scripted> {
    let states = [&[follower(0, &[], 0)], states].concat();
    Nodes::new(count, move |id| Scripted {
        states: states[..if id == 1 { states.len() } else { 1 }].to_vec(),
        position: 0,
    })
}

fn follower(term: u64, log: &[(u64, &str)], commit: u64) -> RaftState {
    let log = log
        .iter()
        .map(|(term, value)| Entry::new(*term, *value))
        .collect();
    RaftState {
        role: Role::Follower,
        term,
        log,
        commit,
        ..RaftState::default()
    }
}

fn leader(term: u64, log: &[(u64, &str)], commit: u64) -> RaftState {
    RaftState {
        role: Role::Leader,
        ..follower(term, log, commit)
    }
}

/// Checks which properties a node violates, both alone and beside idle nodes.
#[track_caller]
fn assert_violates(states: &[RaftState], expected: &[&str]) {
    for count in 1..=3 {
        let nodes = scripted(count, states).raft();
        let report = explore(&nodes).keep_going().run().expect("a report");
        let violated: BTreeSet<_> = report
            .violations()
            .map(|violation| violation.property)
            .collect();
        assert_eq!(
            violated,
            expected.iter().copied().collect(),
            "{count} nodes"
        );
    }
}

#[test]
fn a_node_that_forgets_a_commit_is_caught() {
    let forgets = [
        leader(1, &[(1, "x=1")], 1),
        follower(1, &[], 0),
        leader(2, &[], 0),
        leader(2, &[(2, "x=2")], 1),
    ];
    assert_violates(&forgets[..3], &["Leader Completeness"]);
    assert_violates(&forgets, &["Leader Completeness", "State Machine Safety"]);
    assert_violates(
        &[follower(1, &[(1, "x=1")], 1), follower(2, &[(2, "x=2")], 1)],
        &["State Machine Safety"],
    );
}

#[test]
fn a_later_commit_does_not_hide_a_lost_one() {
    let states = [
        leader(1, &[(1, "a")], 1),
        leader(2, &[(2, "b"), (2, "c")], 2),
    ];
    assert_violates(&states, &["Leader Completeness", "State Machine Safety"]);
}

#[test]
fn a_node_that_wins_a_term_twice_is_caught() {
    assert_violates(
        &[leader(1, &[], 0), follower(0, &[], 0), leader(1, &[], 0)],
        &["Election Safety"],
    );
}

#[test]
fn a_node_that_has_two_entries_of_one_index_and_term_is_caught() {
    let first = follower(2, &[(1, "a"), (2, "b")], 0);
    let empty = follower(2, &[], 0);
    for second in [[(1, "a"), (2, "c")], [(2, "z"), (2, "b")]] {
        assert_violates(
            &[first.clone(), empty.clone(), follower(2, &second, 0)],
            &["Log Matching"],
        );
    }
}

#[test]
fn a_node_may_lose_truncate_and_compact_what_raft_allows() {
    let states = [
        leader(1, &[(1, "a"), (1, "b")], 1),
        follower(1, &[(1, "a")], 0),
        follower(1, &[(1, "a"), (1, "b")], 1),
        follower(2, &[(1, "a"), (2, "c")], 2),
        RaftState {
            snapshot: 1,
            ..leader(3, &[(2, "c"), (3, "d")], 3)
        },
    ];
    assert_violates(&states, &[]);
}

#[test]
fn a_search_that_checks_nothing_is_vacuous() {
    let verdict = |nodes: Nodes<Scripted>| {
        let report = explore(&nodes).run().expect("a report");
        (report.verdict(), report.vacuities())
    };
    let nodes = || scripted(2, &[leader(1, &[(1, "a")], 1)]);
    assert_eq!(verdict(nodes().raft()), (Verdict::Verified, vec![]));
    assert_eq!(
        verdict(nodes()),
        (Verdict::Vacuous, vec![Vacuity::NoProperty])
    );
    assert_eq!(
        verdict(nodes().raft().restarts(2)),
        (Verdict::Vacuous, vec![Vacuity::IdleRestarts])
    );
    assert_eq!(
        verdict(nodes().restarts(2)).1,
        [Vacuity::NoProperty, Vacuity::IdleRestarts]
    );
}

#[test]
fn a_property_without_data_is_not_checked() {
    let unchecked = |state| {
        explore(&scripted(2, &[state]).raft())
            .run()
            .expect("a report")
            .unchecked
    };

    let full = RaftState {
        progress: [(2, Progress::new(0, 1))].into(),
        ..leader(1, &[(1, "a")], 1)
    };
    assert_eq!(unchecked(full.clone()), [""; 0]);
    assert_eq!(
        unchecked(leader(1, &[(1, "a")], 1)),
        ["nextIndex above matchIndex"]
    );

    let without_log = RaftState {
        log: Vec::new(),
        ..full
    };
    assert_eq!(
        unchecked(without_log),
        [
            "Log Matching",
            "Leader Completeness",
            "State Machine Safety"
        ]
    );
}

/// A node that writes its own name into its log, and loses that entry in a restart.
struct Signer {
    id: u64,
    signed: Option<u64>,
}

impl Node for Signer {
    type Message = ();
    type Input = ();
    type View = Option<u64>;

    fn deliver(&mut self, _: u64, (): ()) {}

    fn input(&mut self, (): &()) {
        self.signed = Some(self.id);
    }

    fn inputs(&self) -> Vec<()> {
        vec![()]
    }

    fn take_messages(&mut self) -> Vec<(u64, ())> {
        Vec::new()
    }

    fn view(&self) -> Option<u64> {
        self.signed
    }

    fn restart(self) -> Signer {
        Signer {
            signed: None,
            ..self
        }
    }

    fn rename_view(view: &Option<u64>, new_id: &dyn Fn(u64) -> u64) -> Option<u64> {
        view.map(new_id)
    }
}

impl Raft for Signer {
    fn raft(view: &Option<u64>) -> RaftState {
        view.map_or_else(
            || follower(1, &[], 0),
            |id| leader(1, &[(1, &format!("n{id}"))], 1),
        )
    }
}

#[test]
fn lost_entries_that_name_nodes_keep_the_symmetry() {
    let nodes = Nodes::new(3, |id| Signer { id, signed: None })
        .limit(1, |()| true)
        .restarts(1);
    let nodes = nodes.interchangeable(1..=3).raft();
    let all = explore(&nodes).symmetry(false).run().expect("a report");
    let fewer = explore(&nodes).run().expect("a report");
    assert_eq!(
        (fewer.verdict(), fewer.full_states),
        (Verdict::Verified, all.progress.states)
    );
}
