//! HTTP bodies, and the flag that lists the servers of a cluster. A valid value must be the same after it is written
//! and parsed again.

use std::fmt::Debug;

use raftlab_api::chaos::ChaosRequest;
use raftlab_api::peers::Peers;
use raftlab_api::{
    ErrorDocument, KvRequest, MemberRequest, Members, StatusDocument, Swapped, Value, Written,
};
use raftlab_testing::fuzz::{Reached, Source};
use serde::Serialize;
use serde::de::DeserializeOwned;

const VALID: &[&str] = &[
    r#"{"op":"open","timeout_ms":5}"#,
    r#"{"op":"put","key":"k","value":"v","session":{"id":3,"sequence":2,"unanswered":1},"timeout_ms":100}"#,
    r#"{"op":"get","key":"k","consistency":"lease"}"#,
    r#"{"op":"cas","key":"k","expected":null,"value":"v"}"#,
    r#"{"op":"delete","key":"k"}"#,
    r#"{"swapped":false,"revision":0,"value":"v","repeated":true}"#,
    r#"{"revision":7,"existed":true,"repeated":false}"#,
    r#"{"op":"add-learner","server":"n4","peer":"127.0.0.1:7004","http":"[::1]:9004"}"#,
    r#"{"op":"move-leader","to":"n2"}"#,
    r#"{"fault":"link","peer":"n2","direction":"out","drop":0.25,"delay_ms":1e3}"#,
    r#"{"fault":"disk","sync_delay_ms":5.5,"stall":false}"#,
    r#"{"fault":"clock","rate_percent":110.0,"jump_ms":-20}"#,
    r#"{"fault":"pause","ms":3}"#,
    r#"{"code":"not_leader","error":"it does not lead","leader":"n2","leader_http":"127.0.0.1:9002"}"#,
    r#"{"quorum":2,"tolerates":1,"members":[{"server":"n1","standing":"voter","peer":null,"http":null}]}"#,
    r#"{"unix_us":1,"server":"n1","term":2,"kind":"role","from":"candidate","to":"leader","reason":"votes"}"#,
    "n1=127.0.0.1:7001@127.0.0.1:9001,n2=127.0.0.1:7002,n3=[::1]:7003,n4=raft-4.example:7004",
];

/// Parses randomly mutated text as each type of HTTP body, and as a list of servers.
///
/// # Panics
///
/// Panics if a parser panics, or if a written value is parsed differently.
pub fn run(input: &[u8], reached: &mut Reached) {
    let mut source = Source::new(input);
    let text = if source.byte().is_multiple_of(16) {
        String::from_utf8_lossy(source.rest()).into_owned()
    } else {
        let valid = source.one_of(VALID);
        source.mutate_text(valid)
    };
    if serde_json::from_str::<serde_json::Value>(&text).is_ok() {
        reached.note("JSON");
    }

    let read = [
        is_valid::<KvRequest>(&text).then_some("requests to the store"),
        (is_valid::<Swapped>(&text) | is_valid::<Written>(&text) | is_valid::<Value>(&text))
            .then_some("responses of the store"),
        is_valid::<MemberRequest>(&text).then_some("membership requests"),
        is_valid::<ChaosRequest>(&text).then_some("fault requests"),
        is_valid::<ErrorDocument>(&text).then_some("errors"),
        is_valid::<Members>(&text).then_some("members"),
        is_valid::<StatusDocument>(&text).then_some("status documents"),
        is_valid::<raftlab_api::event::Event>(&text).then_some("events"),
    ];
    for what in read.into_iter().flatten() {
        reached.note("bodies");
        reached.note(what);
    }

    if let Ok(peers) = text.parse::<Peers>() {
        reached.note("lists of servers");
        assert_eq!(peers.to_string().parse(), Ok(peers));
    }
}

/// Returns whether `text` is a valid body. If so, asserts that it is the same after it is written and parsed again.
fn is_valid<T: DeserializeOwned + Serialize + Debug + PartialEq>(text: &str) -> bool {
    let Ok(read) = serde_json::from_str::<T>(text) else {
        return false;
    };
    let written = serde_json::to_string(&read).expect("a body is JSON");
    let again = serde_json::from_str::<T>(&written);
    assert!(
        again.as_ref().is_ok_and(|again| *again == read),
        "{read:?}, {written}: {again:?}"
    );
    true
}
