//! Flags of the program `raftlab-server`.

use clap::Parser;
use raftlab_core::{Lease, ReadMode, Span};
use raftlab_replica::network::wire::cluster_id;
use raftlab_server::program::Flags;
use raftlab_testing::wording;

fn parse(more: &str) -> Result<Flags, clap::Error> {
    let always = "raftlab-server --name n1 --data-dir d --listen-peer 127.0.0.1:7001 --listen-http 127.0.0.1:9001";
    Flags::try_parse_from(always.split(' ').chain(more.split(' ')))
}

fn flags(more: &str) -> Flags {
    parse(more).unwrap()
}

fn refused(more: &str) -> String {
    flags(more).options().unwrap_err().to_string()
}

#[test]
fn contradictory_flags_are_refused_with_a_reason() {
    let alone = "--initial-cluster n1=127.0.0.1:7001";
    assert!(flags(alone).options().is_ok());
    wording(refused("--initial-cluster n2=127.0.0.1:7001"));
    wording(refused("--initial-cluster n1=127.0.0.1:7002"));
    let short = refused(&format!("{alone} --election-timeout 50ms"));
    wording(&short);
    let drift = |drift: &str| parse(&format!("{alone} --max-clock-drift {drift}")).map(drop);
    assert!(drift("10%").is_ok());
    wording(drift("110%").unwrap_err());
    assert!(drift("10").is_err());
}

#[test]
fn the_lease_allows_for_clock_drift() {
    let lease =
        flags("--initial-cluster n1=127.0.0.1:7001 --read-mode lease --max-clock-drift 25%");
    let reads = lease.options().unwrap().config.features().reads;
    assert_eq!(
        reads,
        ReadMode::Lease(Lease {
            promise: Span(1_000_000),
            drift: Span(250_000)
        })
    );
}

#[test]
fn loopback_is_not_advertised_to_other_machines() {
    let advertised = |more: &str| {
        flags(more)
            .options()
            .unwrap()
            .address
            .http
            .map(|address| address.to_string())
    };
    assert_eq!(
        advertised("--initial-cluster n1=127.0.0.1:7001").as_deref(),
        Some("127.0.0.1:9001")
    );
    let elsewhere = "--initial-cluster n1=10.0.0.1:7001 --listen-peer 10.0.0.1:7001";
    assert_eq!(advertised(elsewhere), None);
    let proxied = format!("{elsewhere} --advertise-http 10.0.0.1:9443");
    assert_eq!(advertised(&proxied).as_deref(), Some("10.0.0.1:9443"));
}

#[test]
fn the_advertised_addresses_may_differ_from_those_to_listen_on() {
    let advertised = |more: &str| {
        let address = flags(more).options().unwrap().address;
        format!("{} {}", address.peer, address.http.unwrap())
    };
    let relayed = "--initial-cluster n1=127.0.0.1:8001 --advertise-peer 127.0.0.1:8001";
    assert_eq!(advertised(relayed), "127.0.0.1:8001 127.0.0.1:9001");
    let named = "--listen-peer 0.0.0.0:7001 --listen-http [::]:9001 --insecure --initial-cluster n1=raft-1:7001";
    assert_eq!(advertised(named), "raft-1:7001 raft-1:9001");
    assert_eq!(
        advertised(&format!("{named} --advertise-peer [::1]:1")),
        "[::1]:1 [::1]:9001"
    );
    assert_eq!(flags(named).access().unwrap().hosts, ["raft-1"]);
    assert_eq!(
        flags(&format!("{named} --advertise-http proxy:443"))
            .access()
            .unwrap()
            .hosts,
        ["proxy"]
    );
}

#[test]
fn an_unspecified_address_is_never_advertised() {
    let joins = "--initial-cluster n2=raft-2:7001 --initial-cluster-state existing";
    wording(refused(&format!("{joins} --listen-peer 0.0.0.0:7001")));
    for flag in [
        "--advertise-peer 0.0.0.0:7001",
        "--advertise-http [::]:9001",
        "--advertise-peer raft-1",
    ] {
        wording(parse(&format!("{joins} {flag}")).unwrap_err());
    }
}

#[test]
fn each_token_has_its_own_cluster_id() {
    assert_ne!(cluster_id("a"), cluster_id("b"));
}
