//! Faults of links, and requests that inject faults.

use raftlab_api::chaos::{ChaosRequest, Direction, LinkFault};
use raftlab_core::ServerId;
use raftlab_replica::faults::chaos::{Delivery, Fault, FaultCounters, Links};

const PEER: ServerId = ServerId(2);

#[test]
fn a_cut_link_blocks_one_direction_and_is_counted() {
    let links = Links::new(1);
    let fired = FaultCounters::default();
    links.set(
        PEER,
        Direction::Out,
        LinkFault {
            cut: true,
            ..LinkFault::default()
        },
    );
    assert_eq!(links.delivery(PEER, true, 100, &fired), Delivery::Lost);
    assert_eq!(
        links.delivery(PEER, false, 100, &fired),
        Delivery::Immediate
    );
    assert_eq!(
        links.delivery(ServerId(3), true, 100, &fired),
        Delivery::Immediate
    );
    assert_eq!(fired.count(Fault::LinkCut), 1);
    links.heal();
    assert_eq!(links.delivery(PEER, true, 100, &fired), Delivery::Immediate);
}

#[test]
fn datagrams_are_lost_and_duplicated_with_the_given_probability() {
    let links = Links::new(1);
    let fired = FaultCounters::default();
    links.set(
        PEER,
        Direction::Both,
        LinkFault {
            drop: 0.25,
            duplicate: 0.5,
            ..LinkFault::default()
        },
    );
    let fates: Vec<_> = (0..4000)
        .map(|_| links.delivery(PEER, true, 100, &fired))
        .collect();
    let lost = fates.iter().filter(|fate| **fate == Delivery::Lost).count() as u64;
    assert!((850..1150).contains(&lost), "{lost}");
    assert_eq!(fired.count(Fault::LinkDrop), lost);
    let twice = fates
        .iter()
        .filter(|fate| matches!(fate, Delivery::Delayed(times) if times.len() == 2))
        .count();
    assert!((1300..1700).contains(&twice), "{twice}");
}

#[test]
fn a_request_is_parsed_from_json() {
    let text = r#"{"fault":"link","peer":"n2","direction":"out","cut":true}"#;
    let request: ChaosRequest = serde_json::from_str(text).unwrap();
    let ChaosRequest::Link {
        direction: Direction::Out,
        link: LinkFault { cut: true, .. },
        ..
    } = request
    else {
        panic!("{request:?}")
    };
    assert!(serde_json::from_str::<ChaosRequest>(r#"{"fault":"quake"}"#).is_err());
}
