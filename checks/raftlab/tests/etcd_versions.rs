//! Errors, log lines and settings of etcd 3.4 to 3.7, in the form that its sources give.

use raftlab::live::processes::etcd::client::read_error;
use raftlab::live::processes::etcd::flags::translate;
use raftlab::live::processes::etcd::log::{LogReader, refused_member};
use raftlab_api::event::EventKind;
use raftlab_api::role::RoleReason;
use raftlab_core::ServerId;

#[test]
fn only_an_error_that_precedes_the_proposal_is_a_refusal() {
    for (error, may_be_done) in [
        ("request is too large", false),
        ("too many requests", false),
        ("rpc not supported for learner", false),
        ("mvcc: database space exceeded", true),
        ("request timed out", true),
        ("leader changed", true),
        ("request canceled", true),
        ("an error of a later version", true),
    ] {
        let body = format!(r#"{{"code":8,"message":"etcdserver: {error}"}}"#);
        let code = read_error(body.as_bytes()).unwrap().code;
        assert_eq!(code.may_be_done(), may_be_done, "{error}");
    }
}

#[test]
fn an_election_after_a_transfer_keeps_its_reason() {
    let mut reader = LogReader::new(ServerId(2));
    let mut read = |message| reader.event(message, &|_| Some(ServerId(1)));
    read("b2 [term 2] received MsgTimeoutNow from a1 and starts an election to get leadership.");
    read("b2 is starting a new election at term 2");
    let Some(EventKind::Role { reason, .. }) = read("b2 became candidate at term 3") else {
        panic!("no change of role")
    };
    assert_eq!(reason, RoleReason::Transfer(Some(ServerId(1))));
}

#[test]
fn a_candidate_that_may_have_lost_is_not_said_to_follow_a_leader() {
    for (answer, expected) in [
        ("MsgVoteResp", RoleReason::Follows(None)),
        ("MsgVoteResp rejection", RoleReason::Unknown),
    ] {
        let mut reader = LogReader::new(ServerId(2));
        let mut read = |message: &str| reader.event(message, &|_| Some(ServerId(1)));
        read("b2 is starting a new election at term 2");
        read("b2 became candidate at term 3");
        read(&format!("b2 received {answer} from a1 at term 3"));
        let Some(EventKind::Role { reason, .. }) = read("b2 became follower at term 3") else {
            panic!("no change of role")
        };
        assert_eq!(reason, expected, "{answer}");
    }
}

#[test]
fn a_refused_member_is_read_as_bytes_and_as_a_string() {
    let member = r#"{"id":7,"peerURLs":["http://127.0.0.1:7004"]}"#;
    let bytes: Vec<_> = member.bytes().map(|byte| byte.to_string()).collect();
    for change in [
        format!("{{ConfChangeAddLearnerNode 7 [{}] 9 []}}", bytes.join(" ")),
        format!(
            "transition:ConfChangeTransitionAuto changes:{{type:ConfChangeAddLearnerNode node_id:7}} context:{member:?}"
        ),
    ] {
        let message = format!(
            "a1 ignoring conf change {change} at config voters=(1 2 3): possible unapplied conf change"
        );
        assert!(
            refused_member(&message)
                .unwrap()
                .contains("http://127.0.0.1:7004"),
            "{message}"
        );
    }
}

#[test]
fn the_old_and_the_new_name_for_the_entries_that_stay_after_a_snapshot_never_meet() {
    let names = |help| {
        let mut settings = translate(&["--snapshot-count=10".into()], help).settings;
        settings.remove("snapshot-count");
        settings.into_keys().collect::<Vec<_>>()
    };
    let of_3_6 = "--experimental-snapshot-catchup-entries\n--snapshot-catchup-entries\n";
    assert_eq!(names(of_3_6), ["snapshot-catchup-entries"]);
    assert_eq!(
        names(""),
        [
            "SnapshotCatchUpEntries",
            "experimental-snapshot-catch-up-entries"
        ]
    );
}

#[test]
fn a_setting_that_etcd_lacks_is_refused() {
    for flag in [
        "--check-quorum=false",
        "--read-mode=lease",
        "--message-entries=1",
    ] {
        let refusal = translate(&[flag.into()], "").refusal;
        assert!(
            refusal
                .unwrap()
                .starts_with(&format!("`{flag}` is not applicable"))
        );
    }
}
