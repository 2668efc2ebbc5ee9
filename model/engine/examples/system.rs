//! Implements [`System`] to describe a model in more detail: what its properties read, how often something may
//! happen, and which actors are interchangeable. Each of these makes the exploration smaller or faster.
//!
//! `cargo run --release -p raftlab-engine --features examples --example system`

use std::borrow::Cow;
use std::collections::BTreeSet;

use raftlab_engine::{Action, Error, Mode, Property, Reads, System, explore};
use stateright::actor::{
    Actor, ActorModel, ActorModelAction, Id, Network, Out, majority, model_peers, model_timeout,
};
use stateright::{Expectation, Rewrite, RewritePlan};

const SERVERS: usize = 3;

/// A server in Raft's election without logs.
#[derive(Clone)]
struct Server;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    term: u32,
    /// The servers that have voted for this one in that term.
    votes: BTreeSet<Id>,
}

/// A message, with its term.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Message {
    RequestVote(u32),
    Vote(u32),
}

/// Returns a cluster without properties. Its terms grow without end.
fn cluster() -> ActorModel<Server> {
    ActorModel::new((), ())
        .actors(vec![Server; SERVERS])
        .init_network(Network::new_unordered_nonduplicating([]))
}

impl State {
    fn is_leader(&self) -> bool {
        self.votes.len() >= majority(SERVERS)
    }
}

impl Actor for Server {
    type Msg = Message;
    type State = State;
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> State {
        out.set_timer((), model_timeout());
        State::default()
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<State>, (): &(), out: &mut Out<Self>) {
        let state = state.to_mut();
        state.term += 1;
        state.votes = BTreeSet::from([id]);
        out.broadcast(
            &model_peers(id.into(), SERVERS),
            &Message::RequestVote(state.term),
        );
        out.set_timer((), model_timeout());
    }

    fn on_msg(
        &self,
        _: Id,
        state: &mut Cow<State>,
        from: Id,
        message: Message,
        out: &mut Out<Self>,
    ) {
        match message {
            // A server votes when it enters a term, and so only once in each.
            Message::RequestVote(term) if term > state.term => {
                let votes = BTreeSet::new();
                *state = Cow::Owned(State { term, votes });
                out.send(from, Message::Vote(term));
            }
            Message::Vote(term) if term == state.term => {
                state.to_mut().votes.insert(from);
            }
            _ => {}
        }
    }
}

// Symmetry needs the same state or message with other ids.

impl Rewrite<Id> for State {
    fn rewrite<S>(&self, plan: &RewritePlan<Id, S>) -> State {
        State {
            term: self.term,
            votes: self.votes.rewrite(plan),
        }
    }
}

impl Rewrite<Id> for Message {
    fn rewrite<S>(&self, _: &RewritePlan<Id, S>) -> Message {
        self.clone()
    }
}

/// An election with a limited number of timeouts.
struct Bounded {
    model: ActorModel<Server>,
    timeouts: u32,
}

impl System for Bounded {
    type Actor = Server;
    type Config = ();
    type History = ();

    fn model(&self) -> &ActorModel<Server> {
        &self.model
    }

    fn properties(&self) -> Vec<Property<Self>> {
        // Reads two servers: evaluated once for each pair of server states, not for each state of the system.
        let one_leader = |(_, a): (Id, &State), (_, b): (Id, &State)| {
            a.term != b.term || !a.is_leader() || !b.is_leader()
        };
        // Reads one server: evaluated once for each server state.
        let elected = |_: Id, server: &State| server.is_leader();

        vec![
            Property {
                expectation: Expectation::Always,
                name: "at most one leader per term",
                reads: Reads::Pair(Box::new(one_leader)),
            },
            Property {
                expectation: Expectation::Sometimes,
                name: "a leader is elected",
                reads: Reads::One(Box::new(elected)),
            },
        ]
    }

    fn has_boundary(&self) -> bool {
        false
    }

    fn budgets(&self) -> Vec<u32> {
        vec![self.timeouts]
    }

    fn cause(&self, action: &Action<Self>) -> Option<usize> {
        matches!(action, ActorModelAction::Timeout(..)).then_some(0)
    }
}

fn main() -> Result<(), Error> {
    let model = cluster();
    let bounded = Bounded { model, timeouts: 2 };
    let report = explore(&bounded)
        .interchangeable(0..3)
        .mode(Mode::Exact)
        .max_states(5_000_000)
        .run()?;

    println!(
        "{} states represent {} without symmetry",
        report.progress.states, report.full_states
    );
    println!("limit: {:?}", report.limit);
    for level in &report.levels {
        println!("{:3} steps: {:8} states", level.depth, level.states);
    }
    for kind in report.coverage.iter().filter(|kind| kind.taken > 0) {
        println!(
            "{:>8}: taken {} times, first reaching depth {:?}",
            kind.kind, kind.taken, kind.first_depth
        );
    }
    for found in &report.discoveries {
        println!("{}: {} steps", found.property, found.path.len());
    }
    Ok(())
}
