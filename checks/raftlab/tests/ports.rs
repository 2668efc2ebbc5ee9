//! Ports of server processes.

use std::collections::BTreeSet;
use std::net::UdpSocket;

use raftlab::live::processes::ports::{Ports, is_free};

#[test]
fn a_port_is_free_and_is_assigned_once() {
    let mut ports = Ports::default();
    let taken: BTreeSet<_> = (0..25).map(|_| ports.take().unwrap()).collect();
    assert_eq!(taken.len(), 25);
    assert!(
        taken
            .iter()
            .all(|address| (10_000..32_000).contains(&address.port()))
    );
    let address = ports.take().unwrap();
    let _holds = UdpSocket::bind(address).unwrap();
    assert!(!is_free(address));
}

/// Without reservations, about one round in twenty would have a port in common.
#[test]
fn two_runs_never_get_the_same_port() {
    for _ in 0..200 {
        let mut first_run = Ports::default();
        let mut second_run = Ports::default();

        let first: BTreeSet<_> = (0..25).map(|_| first_run.take().unwrap()).collect();
        let second: BTreeSet<_> = (0..25).map(|_| second_run.take().unwrap()).collect();

        assert_eq!(first.intersection(&second).next(), None);
    }
}
