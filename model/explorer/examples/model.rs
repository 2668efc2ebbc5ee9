//! Explores a plain stateright model. `explore(&model).run()` replaces `model.checker().spawn_bfs().join()`.
//!
//! `cargo run --release -p raftlab-explorer --features examples --example model`

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../tests/protocols/mod.rs"]
mod protocols;

use protocols::raft::raft;
use raftlab_explorer::{Error, explore};
use stateright::actor::Network;

fn main() -> Result<(), Error> {
    let model = raft(3, Network::new_unordered_nonduplicating([]));
    let report = explore(&model).run()?;

    let progress = &report.progress;
    println!("{} states in {:.2?}, {} states/s", progress.states, progress.elapsed, progress.rate());
    for found in &report.discoveries {
        let verdict = if found.is_violation { "is violated" } else { "is reachable" };
        println!("\n{} {verdict}, in {} steps:", found.property, found.path.len());
        found.path.iter().for_each(|action| println!("  {action:?}"));
    }
    Ok(())
}
