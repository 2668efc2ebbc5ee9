//! Servers that are known by host names, and listen on all interfaces.

use crate::support::{Cluster, run_to_end, wait_for, write_secret};

const PUT: &str = r#"{"op":"put","key":"k","value":"v"}"#;

/// Starts three servers that listen on 0.0.0.0, and know each other by these hosts.
fn start(name: &str, hosts: [&str; 3]) -> Cluster {
    let mut cluster = Cluster::stopped(name, &[]);
    write_secret(&cluster.key_file(), &"5e".repeat(32));
    let members =
        [0, 1, 2].map(|at| format!("n{}={}:{}", at + 1, hosts[at], cluster.peers[at].port()));
    cluster.flags = vec![
        "--insecure".into(),
        "--initial-cluster".into(),
        members.join(","),
    ];
    for at in 0..3 {
        let [peer, http] =
            [cluster.peers[at], cluster.http[at]].map(|own| format!("0.0.0.0:{}", own.port()));
        cluster.start_with(
            at,
            cluster
                .command(at)
                .args(["--listen-peer", &peer, "--listen-http", &http]),
        );
    }
    cluster
}

#[test]
fn servers_find_each_other_by_name_and_redirect_to_a_name() {
    let mut cluster = start("names", ["localhost"; 3]);
    cluster.request("/v1/kv", PUT);
    wait_for("a redirect to the leader's name", || {
        let leader = cluster.leader()?;
        let answer = cluster.post((leader + 1) % 3, "/v1/kv", PUT)?;
        (answer.json()["leader_http"] == format!("localhost:{}", cluster.http[leader].port()))
            .then_some(())
    });
    let leader = cluster.wait_for_leader();
    assert_eq!(cluster.terminate(leader), Some(0));
    cluster.request("/v1/kv", PUT);
    // The advertised name is loopback, but that does not protect the port.
    let exposed = ["--chaos", "--listen-peer", "0.0.0.0:7001"];
    assert_eq!(run_to_end(cluster.command(leader).args(exposed)).0, Some(2));
}

#[test]
fn a_name_that_does_not_resolve_is_reported_once_and_stops_nothing() {
    let mut cluster = start("unresolved", ["localhost", "localhost", "raft-3.invalid"]);
    cluster.request("/v1/kv", PUT);
    let warnings = || {
        cluster
            .log(0)
            .matches("cannot resolve raft-3.invalid")
            .count()
    };
    wait_for("a warning", || (warnings() > 0).then_some(()));
    // Datagrams for n3 go to the address that its own come from.
    wait_for("the value at n3", || {
        (cluster.status(2)?["keys"] == 1).then_some(())
    });
    std::thread::sleep(std::time::Duration::from_millis(500));
    assert_eq!(warnings(), 1);
    assert_eq!(cluster.terminate(0), Some(0));
}
