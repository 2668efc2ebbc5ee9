//! The properties of Raft compare a node with its own past, and a search that checks nothing says so.

use std::collections::BTreeSet;

use raftlab_node::raft::{self, Applied, Configuration, Entry, Progress, Raft, RaftState, Role};
use raftlab_node::{Node, Nodes, Vacuity, Verdict, explore};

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

/// Checks which properties a node violates, both alone and beside idle nodes. Its term and its commitIndex may fall, as in a
/// restart.
#[track_caller]
fn assert_violates(states: &[RaftState], expected: &[&str]) {
    for count in 1..=3 {
        let nodes = scripted(count, states).raft();
        let nodes = nodes.skip(raft::TERM_GROWS).skip(raft::COMMIT_GROWS);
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
#[ignore = "slow"]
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
        let nodes = scripted(2, &[state]).raft().skip(raft::LINEARIZABLE_READS);
        explore(&nodes).run().expect("a report").unchecked
    };

    let full = RaftState {
        progress: [(2, Progress::new(0, 1))].into(),
        ..leader(1, &[(1, "a")], 1)
    };
    assert_eq!(unchecked(full.clone()), [""; 0]);
    assert_eq!(
        unchecked(leader(1, &[(1, "a")], 1)),
        [raft::MATCH_IS_TRUE, raft::NEXT_ABOVE_MATCH]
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

/// Returns a state with this configuration, in which the leader knows of no entry at any other server.
fn with_members(state: RaftState, [voters, outgoing, learners]: [&[u64]; 3]) -> RaftState {
    let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<_>>();
    let configuration = Configuration {
        voters: set(voters),
        outgoing: set(outgoing),
        learners: set(learners),
    };
    RaftState {
        configuration: Some(configuration),
        progress: (2..=5).map(|id| (id, Progress::new(0, 1))).collect(),
        ..state
    }
}

#[test]
fn a_commit_needs_a_majority_of_the_voters_of_both_configurations() {
    let commits =
        |members| [0, 1].map(|commit| with_members(leader(1, &[(1, "a")], commit), members));
    assert_violates(&commits([&[1], &[], &[2, 3]]), &[]);
    assert_violates(&commits([&[1, 2], &[], &[]]), &[raft::COMMIT_QUORUM]);
    assert_violates(&commits([&[1], &[1, 2], &[]]), &[raft::COMMIT_QUORUM]);
}

#[test]
fn a_leader_changes_its_configuration_in_steps_that_overlap() {
    let old = with_members(leader(1, &[(1, "")], 1), [&[1, 2, 3], &[], &[]]);
    let changed = |members| with_members(leader(1, &[(1, ""), (1, "change")], 1), members);
    assert_violates(&[old.clone(), changed([&[1, 2, 3, 4], &[], &[]])], &[]);
    assert_violates(&[old.clone(), changed([&[1, 4, 5], &[1, 2, 3], &[]])], &[]);
    assert_violates(&[old, changed([&[1, 2, 4], &[], &[]])], &[raft::OVERLAP]);

    let log = [(1, "change"), (1, "change")];
    let second_change = |commit| [leader(1, &log[..1], commit), leader(1, &log, commit)];
    assert_violates(&second_change(1), &[]);
    assert_violates(&second_change(0), &[raft::ONE_CHANGE]);
}

#[test]
fn a_new_leader_commits_before_it_changes_the_voters_in_one_step() {
    let log = [(1, ""), (2, "change")];
    let old = with_members(leader(2, &log[..1], 1), [&[1, 2, 3], &[], &[]]);
    let change_to = |members| [old.clone(), with_members(leader(2, &log, 1), members)];
    assert_violates(
        &change_to([&[1, 2], &[], &[]]),
        &[raft::CHANGE_AFTER_COMMIT],
    );
    assert_violates(&change_to([&[1, 2], &[1, 2, 3], &[]]), &[]);
    assert_violates(&change_to([&[1, 2, 3], &[], &[4]]), &[]);
}

#[test]
fn a_learner_does_not_campaign() {
    let campaigns = |members| {
        let candidate = RaftState {
            role: Role::Candidate,
            ..follower(1, &[], 0)
        };
        [follower(0, &[], 0), candidate].map(|state| with_members(state, members))
    };
    assert_violates(&campaigns([&[2], &[], &[1]]), &[raft::LEARNER]);
    assert_violates(&campaigns([&[2], &[1, 2], &[1]]), &[]);
}

#[test]
fn a_leader_takes_no_command_during_a_transfer() {
    let appends = |value| {
        [leader(1, &[], 0), leader(1, &[(1, value)], 0)].map(|state| RaftState {
            transfer: Some(2),
            ..state
        })
    };
    assert_violates(&appends("a"), &[raft::TRANSFER]);
    assert_violates(&appends(""), &[]);
}

#[test]
fn state_machines_at_the_same_index_are_equal() {
    let start = |id: u64| {
        let state = id.to_string();
        let applied = RaftState {
            applied: Some(Applied { index: 0, state }),
            ..RaftState::default()
        };
        Scripted {
            states: vec![applied],
            position: 0,
        }
    };
    let report = explore(&Nodes::new(2, start).raft())
        .run()
        .expect("a report");
    assert!(report.discovery(raft::STATE_MACHINE_SAFETY).is_some());
}

/// Node 1 commits an entry, and tells node 2, which answers reads.
struct Reader {
    state: RaftState,
    /// Value of the entry.
    value: &'static str,
    /// True if a read waits until node 1 has said what is committed. Otherwise, it is answered at once.
    asks: bool,
    /// Name of the input that begins a read.
    read: &'static str,
    outbox: Vec<(u64, u64)>,
}

impl Node for Reader {
    type Message = u64;
    type Input = &'static str;
    type View = RaftState;

    fn deliver(&mut self, from: u64, commit: u64) {
        match from {
            1 => self.state.reads = vec![Some(commit)],
            _ => self.outbox.push((2, self.state.commit)),
        }
    }

    fn input(&mut self, input: &&'static str) {
        match *input {
            "propose" => self.state = leader(1, &[(1, self.value)], 1),
            _ if self.asks => {
                self.state.reads.push(None);
                self.outbox.push((1, 0));
            }
            _ => self.state.reads.push(Some(0)),
        }
    }

    fn inputs(&self) -> Vec<&'static str> {
        let is_first = self.state.role == Role::Leader;
        if !self.state.reads.is_empty() {
            return Vec::new();
        }
        vec![if is_first { "propose" } else { self.read }]
    }

    fn take_messages(&mut self) -> Vec<(u64, u64)> {
        std::mem::take(&mut self.outbox)
    }

    fn view(&self) -> RaftState {
        self.state.clone()
    }
}

impl Raft for Reader {
    fn raft(view: &RaftState) -> RaftState {
        view.clone()
    }
}

/// Returns a cluster of two [`Reader`]s with these fields.
fn readers(value: &'static str, asks: bool, read: &'static str) -> Nodes<Reader> {
    let start = move |id| Reader {
        state: if id == 1 {
            leader(1, &[], 0)
        } else {
            follower(1, &[], 0)
        },
        value,
        asks,
        read,
        outbox: Vec::new(),
    };
    Nodes::new(2, start).raft().skip(raft::PROGRESS)
}

/// Returns the number of steps to a stale read, if there is one. A search and random walks must agree.
fn steps_to_stale_read(nodes: &Nodes<Reader>) -> Option<usize> {
    let [searched, walked] =
        [explore(nodes), explore(nodes).random_walks(500, 1)].map(|exploration| {
            let report = exploration.run().expect("a report");
            let violation = report.discovery(raft::LINEARIZABLE_READS);
            violation.map(|violation| violation.stream(nodes).events.len())
        });
    assert_eq!(searched, walked);
    searched
}

#[test]
fn a_read_sees_every_command_that_was_committed_before_it_began() {
    let steps_to_stale_read =
        |value, asks| steps_to_stale_read(&readers(value, asks, "read").reads(1));
    assert_eq!(steps_to_stale_read("x", false), Some(2));
    // This read can be answered with index 0 after the commit, but only if it has begun before.
    assert_eq!(steps_to_stale_read("x", true), None);
    // No client can tell whether a read has seen these.
    assert_eq!(steps_to_stale_read("", false), None);
    assert_eq!(steps_to_stale_read("change", false), None);
}

#[test]
fn the_reads_of_a_view_are_checked_however_they_are_named_and_limited() {
    for name in ["read", "get"] {
        let stale = || readers("x", false, name);
        let is_read = move |input: &&str| *input == name;
        for nodes in [
            stale(),
            stale().limit(1, is_read),
            stale().limit(1, is_read).reads(0),
            stale().audit_executions(0),
        ] {
            assert_eq!(steps_to_stale_read(&nodes), Some(2), "{name}");
        }

        // The command and the read share this limit, so only one of them can happen.
        assert_eq!(steps_to_stale_read(&stale().limit(1, |_| true)), None);

        let correct = readers("x", true, name);
        let report = explore(&correct).run().expect("a report");
        assert_eq!(report.verdict(), Verdict::Verified);
    }
}

#[test]
fn reads_that_could_not_be_stale_are_vacuous() {
    let without_command = readers("", false, "read");
    let report = explore(&without_command).run().expect("a report");
    assert_eq!(
        report.vacuities(),
        [Vacuity::Unreached(raft::READ_IS_TESTED)]
    );
}

#[test]
fn a_read_sees_the_commands_with_which_the_nodes_start() {
    let first = follower(1, &[(1, "x")], 1);
    let stale = RaftState {
        reads: vec![Some(0)],
        ..first.clone()
    };
    let start = move |_| Scripted {
        states: vec![first.clone(), stale.clone()],
        position: 0,
    };

    let report = explore(&Nodes::new(1, start).raft())
        .run()
        .expect("a report");
    assert!(report.discovery(raft::LINEARIZABLE_READS).is_some());
}

#[test]
fn a_view_keeps_its_reads() {
    let with_reads = |reads| RaftState {
        reads,
        ..RaftState::default()
    };
    for later in [vec![], vec![None]] {
        assert_violates(
            &[vec![Some(0)], later].map(with_reads),
            &[raft::READS_ARE_LISTED],
        );
    }
}

#[test]
fn only_committed_entries_are_applied() {
    let applies = |commit| RaftState {
        applied: Some(Applied {
            index: 1,
            state: "a".into(),
        }),
        ..follower(1, &[(1, "a")], commit)
    };
    assert_violates(&[applies(1)], &[]);
    assert_violates(&[applies(0)], &[raft::APPLIES_COMMITTED]);
}

#[test]
fn a_commit_of_entries_that_no_view_shows_is_vacuous() {
    let hidden = RaftState {
        snapshot: 1,
        ..leader(1, &[], 1)
    };
    let report = explore(&scripted(2, &[hidden]).raft())
        .run()
        .expect("a report");
    assert_eq!(report.verdict(), Verdict::Vacuous);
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

#[test]
fn each_situation_is_noticed_only_if_it_occurs() {
    type Edit = fn(&mut RaftState);
    let cases: [(&str, Edit); 7] = [
        ("a conflicting entry is truncated", |state| {
            state.log[1].term = 2;
        }),
        ("a log is compacted", |state| {
            state.log.remove(0);
            state.snapshot = 1;
        }),
        ("a snapshot is installed", |state| state.snapshot = 3),
        ("a membership change is committed", |state| {
            state.role = Role::Leader;
            state.commit = 2;
        }),
        ("a pre-vote begins", |state| state.role = Role::PreCandidate),
        ("a transfer begins", |state| state.transfer = Some(2)),
        ("applying lags behind committing", |state| {
            state.applied = Some(Applied::default());
        }),
    ];
    for (occurring, edit) in cases {
        let before = follower(2, &[(1, "x"), (1, "change")], 1);
        let mut after = before.clone();
        edit(&mut after);

        let nodes = scripted(1, &[before, after]).raft();
        let mut walks = raft::Walks::new(&nodes, 1);
        for _ in 0..20 {
            walks.walk();
        }
        for (name, _) in cases {
            assert_eq!(
                walks.walked().reached.contains(name),
                name == occurring,
                "{occurring}: {name}"
            );
        }
    }
}
