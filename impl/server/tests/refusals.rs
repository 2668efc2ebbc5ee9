//! A request that is refused "without effect" must leave the replicated state as it was.

use std::collections::BTreeSet;

use raftlab_api::{Code, ErrorDocument};
use serde_json::{Value, json};

use crate::support::{Cluster, free_udp, wait_for};

const MEMBERS: &str = "/v1/members";
const KV: &str = "/v1/kv";

/// Returns the state of a server that has applied its whole log. Every change of the store needs a new entry.
fn state(cluster: &Cluster, at: usize) -> Value {
    let status = wait_for("an idle server", || {
        cluster
            .status(at)
            .filter(|status| status["applied"] == status["last"])
    });
    json!([
        status["term"],
        status["last"],
        status["members"],
        cluster.get(at, MEMBERS).unwrap().body,
        status["keys"]
    ])
}

#[test]
fn no_refusal_changes_the_replicated_state() {
    // The long timeout keeps the leader on a busy machine.
    let cluster = Cluster::start("refusals", &["--election-timeout", "2s"]);
    let add = |server: &str, peer| json!({"op": "add-learner", "server": server, "peer": peer});
    let change = |op: &str, server: &str| json!({"op": op, "server": server});

    // n4 is a learner that never starts. n5 was removed.
    let learner = free_udp();
    for request in [
        add("n4", learner),
        add("n5", free_udp()),
        change("remove", "n5"),
    ] {
        cluster.request(MEMBERS, &request.to_string());
    }

    let leader = cluster.wait_for_leader();
    let follower = (leader + 1) % 3;
    let leader_name = format!("n{}", leader + 1);

    // Returns a valid put in which the fields of `more` are added or replaced.
    let put = |more: Value| {
        let mut put = json!({"op": "put", "key": "k", "value": "v"});
        put.as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        put
    };

    // Each row has the server that is asked, the path, and a request that must be refused.
    let refusals = [
        // The name is in use, or was.
        (leader, MEMBERS, add("n1", free_udp())),
        (leader, MEMBERS, add("n2", free_udp())),
        (leader, MEMBERS, add("n3", free_udp())),
        (leader, MEMBERS, add("n4", free_udp())),
        (leader, MEMBERS, add("n5", free_udp())),
        // An address is in use, or cannot be reached.
        (leader, MEMBERS, add("n6", cluster.peers[follower])),
        (leader, MEMBERS, add("n6", learner)),
        (leader, MEMBERS, add("n6", "0.0.0.0:0".parse().unwrap())),
        (
            leader,
            MEMBERS,
            json!({"op": "add-learner", "server": "n6", "peer": free_udp(), "http": cluster.http[leader]}),
        ),
        // The name is invalid, or the server that is asked does not lead.
        (leader, MEMBERS, add("six", free_udp())),
        (follower, MEMBERS, add("n6", free_udp())),
        // The change does not fit the server's state or membership, or a follower is asked.
        (leader, MEMBERS, change("promote", "n1")),
        (leader, MEMBERS, change("promote", "n4")),
        (leader, MEMBERS, change("promote", "n5")),
        (leader, MEMBERS, change("demote", "n4")),
        (leader, MEMBERS, change("remove", "n5")),
        (leader, MEMBERS, change("remove", "n6")),
        (follower, MEMBERS, change("remove", "n4")),
        (leader, MEMBERS, json!({"op": "move-leader", "to": "n4"})),
        // The request exceeds a limit, has an unknown field, or needs a lease.
        (leader, KV, put(json!({"value": "v".repeat(70_000)}))),
        (leader, KV, put(json!({"timeout_ms": 60_001}))),
        (
            leader,
            KV,
            put(json!({"session": {"id": 1, "sequence": 100, "unanswered": 1}})),
        ),
        (leader, KV, put(json!({"unknown": 1}))),
        (
            leader,
            KV,
            json!({"op": "get", "key": "k", "consistency": "lease"}),
        ),
        // Fault injection is off, and the last path does not exist.
        (leader, "/v1/chaos", json!({"fault": "heal"})),
        (leader, "/v1/nothing", put(json!({}))),
    ];

    // Each error must say that the request had no effect, and that must be true.
    let before = state(&cluster, leader);
    let mut statuses = BTreeSet::new();
    for (at, path, body) in refusals {
        let answer = cluster.post(at, path, &body.to_string()).unwrap();
        let error: ErrorDocument =
            serde_json::from_str(&answer.body).unwrap_or_else(|_| panic!("{body}: {answer:?}"));
        assert!(!error.code.may_be_done(), "{body}: {error:?}");
        assert_eq!(state(&cluster, leader), before, "{body}");
        statuses.insert(error.code.status());
    }

    // Together, the requests have caused all of these kinds of refusal.
    let expected = [
        Code::Malformed,
        Code::NoChaos,
        Code::NotFound,
        Code::Refused,
        Code::TooLarge,
        Code::NotLeader,
    ];
    assert_eq!(statuses, expected.map(Code::status).into());

    // A transfer to the leader itself succeeds, and changes nothing either.
    cluster.request(
        MEMBERS,
        &json!({"op": "move-leader", "to": leader_name}).to_string(),
    );
    assert_eq!(state(&cluster, leader), before);

    // The name that was refused so often is still free.
    cluster.request(MEMBERS, &add("n6", free_udp()).to_string());
}

#[test]
fn a_swap_with_a_forgotten_field_is_malformed() {
    let cluster = Cluster::start("forgotten-field", &["--election-timeout", "2s"]);
    cluster.request(KV, r#"{"op":"put","key":"lock","value":"A"}"#);

    let leader = cluster.wait_for_leader();
    for (request, field) in [
        (r#"{"op":"cas","key":"lock","expected":"A"}"#, "`value`"),
        (r#"{"op":"cas","key":"lock","value":"B"}"#, "`expected`"),
    ] {
        let refusal = cluster.post(leader, KV, request).unwrap().json();
        assert_eq!(refusal["code"], "malformed");
        assert!(
            refusal["error"].as_str().unwrap().contains(field),
            "{refusal}"
        );
    }
    assert_eq!(
        cluster.request(KV, r#"{"op":"get","key":"lock"}"#)["value"],
        "A"
    );
}
