//! Implements [`System`] to describe a model in more detail: what its properties read, how often something may
//! happen, and which actors are interchangeable. Each of these makes the exploration smaller or faster.
//!
//! `cargo run --release -p raftlab-engine --features examples --example system`

mod election;

use election::{Server, State};
use raftlab_engine::{Action, Error, Mode, Property, Reads, System, explore};
use stateright::Expectation;
use stateright::actor::{ActorModel, ActorModelAction, Id};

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
    let model = election::cluster();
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
