//! Faults for tests.

use raftlab_replica::faults::chaos::LinkFault;

/// Returns the fault of a link that loses everything.
pub fn cut() -> LinkFault {
    LinkFault {
        cut: true,
        ..LinkFault::default()
    }
}
