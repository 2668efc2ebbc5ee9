//! Link faults between server processes.

use raftlab::live::processes::udp::links::Links;
use raftlab_api::chaos::{ChaosRequest, Direction, LinkFault};
use raftlab_core::ServerId;

const CUT: LinkFault = LinkFault {
    cut: true,
    drop: 0.0,
    duplicate: 0.0,
    delay_ms: 0.0,
    jitter_ms: 0.0,
    mtu: None,
};
const SLOW: LinkFault = LinkFault {
    cut: false,
    delay_ms: 5.0,
    ..CUT
};

fn link(peer: &str, direction: Direction, link: LinkFault) -> ChaosRequest {
    ChaosRequest::Link {
        peer: Some(peer.into()),
        direction,
        link,
    }
}

#[test]
fn both_ends_cut_a_link_and_only_the_sender_delays() {
    let mut links = Links::default();
    let way = (ServerId(1), ServerId(2));
    links.set(way, CUT);
    assert_eq!(
        links.requests(ServerId(1), [way]),
        [link("n2", Direction::Out, CUT)]
    );
    assert_eq!(
        links.requests(ServerId(2), [way]),
        [link("n1", Direction::In, CUT)]
    );
    assert_eq!(links.requests(ServerId(3), [way]), []);

    links.set(way, SLOW);
    assert_eq!(
        links.requests(ServerId(1), [way]),
        [link("n2", Direction::Out, SLOW)]
    );
    // The receiver no longer cuts the link.
    assert_eq!(
        links.requests(ServerId(2), [way]),
        [link("n1", Direction::In, LinkFault::default())]
    );
}

#[test]
fn a_restarted_server_gets_the_current_link_faults() {
    let mut links = Links::default();
    links.set((ServerId(1), ServerId(2)), CUT);
    links.set((ServerId(3), ServerId(1)), CUT);
    links.set((ServerId(3), ServerId(1)), LinkFault::default());
    assert_eq!(
        links.all_requests(ServerId(1)),
        [link("n2", Direction::Out, CUT)]
    );
    links.heal();
    assert_eq!(links.all_requests(ServerId(1)), []);
}
