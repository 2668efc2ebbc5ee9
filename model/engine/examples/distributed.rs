//! One process of a distributed exploration of an election. Prints the combined result.
//!
//! ```text
//! distributed DEPTH [PROCESS HOST:PORT,HOST:PORT,…]
//! ```
//!
//! Processes count from 0. Without hosts, the process explores alone, for comparison.

mod election;

use std::collections::BTreeSet;
use std::env;
use std::error::Error;

use raftlab_engine::{Cluster, Mode, explore};
use stateright::Expectation;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<_> = env::args().skip(1).collect();
    let depth = arguments.first().ok_or("the depth is missing")?.parse()?;

    let model =
        election::cluster().property(Expectation::Always, "one leader per term", |_, state| {
            let mut terms = BTreeSet::new();
            let mut leaders = state
                .actor_states
                .iter()
                .filter(|server| server.is_leader());
            leaders.all(|leader| terms.insert(leader.term))
        });
    let mut exploration = explore(&model)
        .max_depth(depth)
        .mode(Mode::Fingerprints { seed: 0 });
    if let [_, process, hosts] = &arguments[..] {
        let hosts = hosts.split(',').map(Into::into).collect();
        exploration = exploration.distributed(Cluster::new(process.parse()?, hosts));
    }

    let report = exploration.run()?;
    let violations = report.violations().count();
    let progress = &report.progress;
    println!(
        "{} states and {violations} violations in {:?}",
        progress.states, progress.elapsed
    );
    if let Some(distribution) = &report.distribution {
        println!(
            "{} processes have exchanged {} bytes",
            distribution.processes, distribution.bytes
        );
    }
    Ok(())
}
