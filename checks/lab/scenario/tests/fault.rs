//! Faults, and the injections that they consist of.

use raftlab_api::chaos::LinkFault;
use raftlab_core::ServerId;
use raftlab_scenario::{Fault, Injection, Target};

#[test]
fn isolating_a_server_cuts_all_its_links_in_both_directions() {
    let all = [1, 2, 3].map(ServerId);
    let isolate = Fault::Isolate(Target::Server(ServerId(2)));
    let cut = LinkFault {
        cut: true,
        ..LinkFault::default()
    };
    let link = |from, to| Injection::Link(ServerId(from), ServerId(to), cut);
    assert_eq!(
        isolate.injections(&all),
        [link(2, 1), link(2, 3), link(1, 2), link(3, 2)]
    );
}

#[test]
fn a_role_has_no_injections_until_a_server_replaces_it() {
    let mut fault = Fault::Kill(Target::Leader);
    assert_eq!((fault.servers(), fault.injections(&[])), (vec![], vec![]));
    for target in fault.targets_mut() {
        *target = Target::Server(ServerId(3));
    }
    assert_eq!(fault.servers(), [ServerId(3)]);
    assert_eq!(fault.injections(&[]), [Injection::Kill(ServerId(3))]);
}
