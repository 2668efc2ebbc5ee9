//! Faults for tests.

use raftlab_api::chaos::LinkFault;
use raftlab_core::ServerId;
use raftlab_sim::Simulation;

use crate::support::servers;

/// Returns the fault of a link that loses everything.
pub fn cut() -> LinkFault {
    LinkFault {
        cut: true,
        ..LinkFault::default()
    }
}

/// Cuts all links from and to one server in a cluster of three.
pub fn isolate(simulation: &mut Simulation, id: ServerId) {
    for other in servers(3).into_iter().filter(|other| *other != id) {
        simulation.set_link(id, other, cut());
        simulation.set_link(other, id, cut());
    }
}
