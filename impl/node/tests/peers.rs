//! Parsing of the list of servers.

use raftlab_core::NodeId;
use raftlab_node::peers::Peers;

use crate::wording::wording;

#[test]
fn display_and_parse_are_inverse() {
    let text = "n1=127.0.0.1:7001@127.0.0.1:9001,n2=127.0.0.1:7002,n10=[::1]:7010";
    let peers: Peers = text.parse().unwrap();
    assert_eq!(peers.to_string(), text);
    assert_eq!(peers.names().collect::<Vec<_>>(), [1, 2, 10].map(NodeId));
    assert_eq!(peers.get(NodeId(1)).unwrap().http, Some("127.0.0.1:9001".parse().unwrap()));
}

#[test]
fn errors_describe_the_mistake() {
    let error = |text: &str| text.parse::<Peers>().unwrap_err().to_string();
    assert_eq!(error("a=127.0.0.1:7001"), "`a` is not a server name: use n1, n2, and so on");
    assert_eq!(error("n01=127.0.0.1:7001"), "`n01` is not a server name: use n1, n2, and so on");
    wording(error("n1"));
    wording(error("n1=localhost"));
    wording(error("n1=127.0.0.1:0"));
    assert_eq!(error("n1=127.0.0.1:1,n1=127.0.0.1:2"), "n1 is listed twice");
    assert_eq!(error("n1=127.0.0.1:1,n2=127.0.0.1:1"), "n1 and n2 have the same address, 127.0.0.1:1");
    wording(error(" , "));
}

#[test]
fn a_newer_address_without_http_keeps_the_old_one() {
    let mut peers: Peers = "n1=127.0.0.1:1@127.0.0.1:2".parse().unwrap();
    peers.extend(&"n1=127.0.0.1:3,n2=127.0.0.1:4".parse().unwrap());
    assert_eq!(peers.to_string(), "n1=127.0.0.1:3@127.0.0.1:2,n2=127.0.0.1:4");
}
