//! Dead messages and term order for Raft nodes save states, and hide no bug.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use raftlab_node::raft::{Raft, RaftState, Role, STALE_IS_IGNORED};
use raftlab_node::{Error, Network, Node, Nodes, Reductions, Report, explore};

static STOP: AtomicBool = AtomicBool::new(false);

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    CountsStaleVotes,
    /// A stale vote counts, and sets [`STOP`].
    StopsAtStaleVote,
    /// A restart forgets the term, and the vote with it.
    LosesTerm,
}

#[derive(Clone, Debug, PartialEq)]
enum Message {
    Request(u64),
    Granted(u64),
    Refused(u64),
}

/// One of three servers that only elect leaders.
struct Voter {
    id: u64,
    bug: Bug,
    state: RaftState,
    outbox: Vec<(u64, Message)>,
}

impl Node for Voter {
    type Message = Message;
    type Input = ();
    type View = RaftState;

    fn deliver(&mut self, from: u64, message: Message) {
        let term = Voter::term(&message).expect("a term");
        let state = &mut self.state;
        if term > state.term {
            *state = RaftState {
                term,
                ..RaftState::default()
            };
        }

        let counts = term == state.term || self.bug == Bug::CountsStaleVotes;
        match message {
            Message::Request(_) if term == state.term && state.vote.is_none() => {
                state.vote = Some(from);
                self.outbox.push((from, Message::Granted(term)));
            }
            Message::Request(_) => self.outbox.push((from, Message::Refused(state.term))),
            Message::Granted(_) if state.role == Role::Candidate && counts => {
                state.role = Role::Leader;
            }
            Message::Granted(_)
                if state.role == Role::Candidate && self.bug == Bug::StopsAtStaleVote =>
            {
                STOP.store(true, Relaxed);
                state.role = Role::Leader;
            }
            _ => {}
        }
    }

    fn input(&mut self, (): &()) {
        let term = self.state.term + 1;
        self.state = RaftState {
            role: Role::Candidate,
            term,
            vote: Some(self.id),
            ..RaftState::default()
        };
        self.outbox.extend(
            (1..=3)
                .filter(|to| *to != self.id)
                .map(|to| (to, Message::Request(term))),
        );
    }

    fn inputs(&self) -> Vec<()> {
        vec![()]
    }

    fn take_messages(&mut self) -> Vec<(u64, Message)> {
        std::mem::take(&mut self.outbox)
    }

    fn view(&self) -> RaftState {
        self.state.clone()
    }

    fn restart(self) -> Voter {
        Voter {
            state: RaftState::default(),
            ..self
        }
    }

    fn rename_view(view: &RaftState, new_id: &dyn Fn(u64) -> u64) -> RaftState {
        RaftState {
            vote: view.vote.map(new_id),
            ..view.clone()
        }
    }
}

impl Raft for Voter {
    fn raft(view: &RaftState) -> RaftState {
        view.clone()
    }

    fn term(message: &Message) -> Option<u64> {
        let (Message::Request(term) | Message::Granted(term) | Message::Refused(term)) = message;
        Some(*term)
    }

    fn newer_term(term: u64) -> Option<Message> {
        Some(Message::Refused(term))
    }
}

/// Returns a cluster. Without an audit, no lifetime is known, and so no message is dead.
fn voters(bug: Bug, audit: u64) -> Nodes<Voter> {
    Nodes::new(3, move |id| Voter {
        id,
        bug,
        state: RaftState::default(),
        outbox: Vec::new(),
    })
    .limit(3, |()| true)
    .restarts((bug == Bug::LosesTerm).into())
    .network(Network::Duplicating)
    .interchangeable(1..=3)
    .audit_executions(audit)
    .raft()
}

fn run(nodes: &Nodes<Voter>, reductions: Reductions) -> Report<Nodes<Voter>> {
    explore(nodes)
        .reductions(Reductions {
            all_premises: true,
            ..reductions
        })
        .run()
        .expect("a report")
}

#[test]
fn dead_messages_and_term_order_each_save_states() {
    let reports = [
        (0, Reductions::REPLIES),
        (20, Reductions::REPLIES),
        (20, Reductions::ALL),
    ]
    .map(|(audit, reductions)| run(&voters(Bug::None, audit), reductions));
    assert!(reports.iter().all(Report::is_complete));
    let states = reports.map(|report| report.progress.states);
    assert!(
        states.is_sorted_by(|more, fewer| more > fewer),
        "{states:?}"
    );
}

#[test]
#[ignore = "slow"]
fn a_stale_vote_is_found_even_if_the_audit_has_missed_it() {
    for audit in 0..4 {
        for reductions in [Reductions::NONE, Reductions::ALL] {
            let nodes = voters(Bug::CountsStaleVotes, audit).skip(STALE_IS_IGNORED);
            let report = run(&nodes, reductions);
            let found = report.discovery("Election Safety").expect("a violation");
            assert!(found.path.len() == 7 || !found.is_shortest, "{audit}");
        }
    }
}

#[test]
fn a_violation_stands_if_a_limit_ends_the_repeated_search() {
    // So short an audit misses the stale votes. The first one arrives in the test of the guess, between the two searches.
    let nodes = voters(Bug::StopsAtStaleVote, 1).always("no leader of term 3", |views| {
        let leads_term_3 = |view: &&RaftState| view.role == Role::Leader && view.term == 3;
        !views.iter().any(leads_term_3)
    });
    let report = explore(&nodes).interrupt(&STOP).run().expect("a report");

    assert!(STOP.load(Relaxed));
    assert!(report.discovery("no leader of term 3").is_some());
}

#[test]
fn a_node_that_loses_its_term_has_no_dead_messages_and_no_term_order() {
    let states = |audit| {
        run(&voters(Bug::LosesTerm, audit), Reductions::NONE)
            .progress
            .states
    };
    assert_eq!(states(20), states(0));
    let result = explore(&voters(Bug::LosesTerm, 20))
        .reductions(Reductions::ALL)
        .run();
    assert!(matches!(result, Err(Error::NotOrdered(_))));
}

#[test]
fn a_condition_across_terms_turns_term_order_off() {
    let nodes = voters(Bug::None, 20).always("one leader", |views| {
        views
            .iter()
            .filter(|view| view.role == Role::Leader)
            .count()
            < 2
    });
    assert!(
        run(&nodes, Reductions::ALL)
            .discovery("one leader")
            .is_some()
    );
}
