//! Parsing of the list of servers.

use raftlab_api::peers::{Address, HostPort, Peers};
use raftlab_core::ServerId;
use raftlab_replica::store::{Command, MemberChange};
use raftlab_testing::wording;

#[test]
fn display_and_parse_are_inverse() {
    let text = "n1=127.0.0.1:7001@127.0.0.1:9001,n2=raft-2.example:7002@raft_2:9002,n10=[::1]:7010";
    let peers: Peers = text.parse().unwrap();
    assert_eq!(peers.to_string(), text);
    assert_eq!(peers.names().collect::<Vec<_>>(), [1, 2, 10].map(ServerId));
    assert_eq!(
        peers.get(ServerId(1)).unwrap().http,
        Some("127.0.0.1:9001".parse().unwrap())
    );
}

#[test]
fn errors_describe_the_mistake() {
    let error = |text: &str| text.parse::<Peers>().unwrap_err().to_string();
    assert_eq!(
        error("a=127.0.0.1:7001"),
        "`a` is not a server name: use n1, n2, and so on"
    );
    assert_eq!(
        error("n01=127.0.0.1:7001"),
        "`n01` is not a server name: use n1, n2, and so on"
    );
    wording(error("n1"));
    wording(error("n1=localhost"));
    wording(error("n1=127.0.0.1:0"));
    assert_eq!(error("n1=127.0.0.1:1,n1=127.0.0.1:2"), "n1 is listed twice");
    assert_eq!(
        error("n1=127.0.0.1:1,n2=127.0.0.1:1"),
        "n1 and n2 have the same address, 127.0.0.1:1"
    );
    wording(error(" , "));
}

#[test]
fn a_newer_address_without_http_keeps_the_old_one() {
    let mut peers: Peers = "n1=127.0.0.1:1@127.0.0.1:2".parse().unwrap();
    peers.extend(&"n1=127.0.0.1:3,n2=127.0.0.1:4".parse().unwrap());
    assert_eq!(
        peers.to_string(),
        "n1=127.0.0.1:3@127.0.0.1:2,n2=127.0.0.1:4"
    );
}

#[test]
fn invalid_hosts_are_refused() {
    let long = format!("{}aa:1", "a.".repeat(126));
    for text in [
        "",
        ":1",
        "a",
        "a:",
        "a:65536",
        "a..b:1",
        "a b:1",
        "a/b:1",
        "::1:1",
        "[a]:1",
        "10.0.0.256:1",
        "0:1",
        &long,
    ] {
        assert!(text.parse::<HostPort>().is_err(), "{text}");
    }

    for text in [
        "n1=0.0.0.0:1",
        "n1=[::]:1",
        "n1=a:0",
        "n1=a:1@0.0.0.0:2",
        "n1=a:1,n2=A:1",
    ] {
        assert!(text.parse::<Peers>().is_err(), "{text}");
    }
}

#[test]
fn the_longest_addresses_fit_the_limit_of_their_command() {
    for text in [format!("{}a:65535", "a.".repeat(126)), "[::1]:65535".into()] {
        let server = ServerId(u64::MAX);
        let peer = text.parse::<HostPort>().unwrap();
        assert_eq!(serde_json::to_value(&peer).unwrap(), text);
        let address = Address {
            http: Some(peer.clone()),
            peer,
        };
        for command in [
            Command::Prepare(MemberChange::Add(server, address.clone())),
            Command::Note { server, address },
        ] {
            assert!(command.encode().0.len() <= command.bytes_max());
            assert_eq!(Command::decode(&command.encode()), Ok(command));
        }
    }
}
