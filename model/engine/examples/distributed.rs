//! One process of a distributed exploration of Paxos or Raft. Prints the combined result.
//!
//! ```text
//! distributed paxos|raft DEPTH THREADS [PROCESS HOST:PORT,HOST:PORT,…]
//! ```
//!
//! Without hosts, the process explores alone, for comparison. A depth of 0 means no limit. Properties are not
//! checked, because this measures only the search.

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../tests/protocols/mod.rs"]
mod protocols;

use std::env;

use protocols::paxos::paxos;
use protocols::raft::raft;
use raftlab_engine::{Cluster, Error, Mode, Property, System, explore};
use stateright::actor::{ActorModel, Network};

fn main() -> Result<(), Error> {
    match env::args().nth(1).as_deref() {
        Some("paxos") => {
            let network = Network::new_unordered_nonduplicating([]);
            run(&Bare(paxos(3, 3, network)))
        }
        _ => run(&Bare(raft(3, Network::new_unordered_nonduplicating([])))),
    }
}

/// A model without properties and without a boundary.
struct Bare<M>(M);

impl<M: System> System for Bare<M> {
    type Actor = M::Actor;
    type Config = M::Config;
    type History = M::History;

    fn model(&self) -> &ActorModel<M::Actor, M::Config, M::History> {
        self.0.model()
    }

    fn properties(&self) -> Vec<Property<Self>> {
        Vec::new()
    }

    fn has_boundary(&self) -> bool {
        false
    }
}

/// Returns the argument at this position as a number, or 0 if it is missing or no number.
fn number_argument(position: usize) -> usize {
    let argument = env::args().nth(position).unwrap_or_default();
    argument.parse().unwrap_or(0)
}

fn run<S: System>(model: &S) -> Result<(), Error> {
    let depth = number_argument(2);
    let threads = number_argument(3);
    let process = number_argument(4);

    let mut exploration = explore(model)
        .keep_going()
        .threads(threads)
        .mode(Mode::Fingerprints { seed: 0 });
    if depth > 0 {
        exploration = exploration.max_depth(u32::try_from(depth).unwrap_or(u32::MAX));
    }
    if let Some(hosts) = env::args().nth(5) {
        let hosts = hosts.split(',').map(Into::into).collect();
        exploration = exploration.distributed(Cluster::new(process, hosts));
    }
    let report = exploration.run()?;
    let progress = &report.progress;
    println!(
        "{} states, {} steps, depth {}, {:?}, {} states/s",
        progress.states,
        progress.generated,
        report.depth,
        progress.elapsed,
        progress.rate()
    );
    if let Some(distribution) = &report.distribution {
        println!(
            "{} processes, divided at depth {:?}, imbalance {:.3}, {} queries, {} bytes",
            distribution.processes,
            distribution.split_depth,
            distribution.imbalance(),
            distribution.queries,
            distribution.bytes
        );
    }
    Ok(())
}
