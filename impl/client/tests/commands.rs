//! Tests of the commands of `raftlab client` against stubs.

use std::net::TcpListener;
use std::path::PathBuf;

use clap::Parser;
use raftlab_client::commands::{Cli, execute};
use raftlab_core::{Entry, Index, LogId, Payload, ServerId, Term, Write};
use raftlab_replica::api::Code;
use raftlab_replica::storage::disk::Directory;
use raftlab_replica::storage::wal::{Identity, Wal};
use raftlab_replica::store::{self, Operation};
use raftlab_testing::wording;
use serde_json::{Value, json};

use crate::stub::{Cluster, Fault, Trouble};

/// Exit code and output of a command.
#[derive(Debug)]
pub struct Finished {
    pub exit: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

pub fn run(endpoints: &str, arguments: &[&str]) -> Finished {
    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    let (exit, error) = match Cli::try_parse_from(["client"].iter().chain(arguments)) {
        Ok(cli) => execute(cli, || Some(endpoints.into()), &mut stdout, &mut stderr).map_or_else(
            |failure| (failure.exit.into(), format!("error: {failure}\n")),
            |()| (0, String::new()),
        ),
        Err(error) => (error.exit_code(), error.to_string()),
    };
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Finished {
        exit: Some(exit),
        stdout: text(stdout),
        stderr: text(stderr) + &error,
    }
}

/// Runs a command that must succeed, and returns its output.
fn done(cluster: &Cluster, arguments: &[&str]) -> String {
    let finished = run(&cluster.endpoints(), arguments);
    assert_eq!(finished.exit, Some(0), "{arguments:?}: {finished:?}");
    finished.stdout
}

fn document(cluster: &Cluster, arguments: &[&str]) -> Value {
    serde_json::from_str(&done(cluster, &[arguments, &["-w", "json"]].concat())).unwrap()
}

fn unused_address() -> String {
    TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .to_string()
}

fn fresh_dir(name: &str) -> PathBuf {
    let dir = std::env::temp_dir().join(format!("raftlab-ctl-{name}-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir).unwrap();
    dir
}

#[test]
fn put_get_cas_and_del_work() {
    let cluster = Cluster::start(3);
    cluster.state().leader = Some(1);
    assert_eq!(done(&cluster, &["put", "a", "1"]), "OK\n");
    assert_eq!(done(&cluster, &["get", "a"]), "1\n");

    assert_eq!(
        done(&cluster, &["cas", "a", "-2", "--expected", "1"]),
        "swapped\n"
    );
    assert_eq!(
        done(&cluster, &["cas", "a", "3", "--absent"]),
        "not swapped: the value is -2\n"
    );
    assert_eq!(
        done(&cluster, &["get", "a", "--consistency", "stale"]),
        "-2\n"
    );
    assert_eq!(
        done(&cluster, &["cas", "a", "--expected=-2", "--delete"]),
        "swapped\n"
    );

    assert_eq!(done(&cluster, &["del", "a"]), "0\n");
    assert_eq!(done(&cluster, &["get", "a"]), "");

    let put = document(&cluster, &["put", "a", "4"]);
    assert_eq!(
        put,
        json!({"revision": 5, "existed": false, "repeated": false})
    );
    let get = document(&cluster, &["get", "a"]);
    assert_eq!(get, json!({"value": "4", "revision": 5}));
}

#[test]
fn an_unknown_outcome_is_reported_in_one_line() {
    let cluster = Cluster::start(1);
    cluster.state().failures.push_back(Fault::BreakDone);
    let finished = run(&cluster.endpoints(), &["put", "a", "1", "--no-session"]);
    assert_eq!((finished.exit, finished.stdout.as_str()), (Some(75), ""));
    let message = "error: the outcome is unknown, the request may have taken effect or may still do so: lost the \
                   connection to ";
    assert!(
        finished.stderr.starts_with(message) && finished.stderr.lines().count() == 1,
        "{}",
        finished.stderr
    );
    // In a session, a retry settles the outcome.
    cluster.state().failures.push_back(Fault::BreakDone);
    assert!(
        document(&cluster, &["put", "a", "2"])["repeated"]
            .as_bool()
            .unwrap()
    );
}

#[test]
fn each_error_has_its_exit_code() {
    let short = ["--timeout", "100ms"];
    let check_exit = |endpoints: &str, arguments: &[&str], exit: i32, message: &str| {
        let finished = run(endpoints, arguments);
        assert_eq!(
            (finished.exit, finished.stdout.as_str()),
            (Some(exit), ""),
            "{arguments:?}: {}",
            finished.stderr
        );
        assert!(
            finished.stderr.contains(message),
            "{arguments:?}: {}",
            finished.stderr
        );
    };

    check_exit(
        &unused_address(),
        &[&["get", "a"], &short[..]].concat(),
        69,
        "cannot reach ",
    );
    check_exit("nonsense", &["get", "a"], 2, "invalid endpoint `nonsense`");
    check_exit(
        "127.0.0.1:1",
        &["gett", "a"],
        2,
        "a similar subcommand exists: 'get'",
    );
    check_exit("127.0.0.1:1", &["cas", "a", "1"], 2, "--expected");
    check_exit(
        "127.0.0.1:1",
        &["member", "add", "four", "--peer", "127.0.0.1:7004"],
        2,
        "not a server name",
    );

    let cluster = Cluster::start(2);
    cluster.state().leader = None;
    check_exit(
        &cluster.endpoints(),
        &[&["put", "a", "1"], &short[..]].concat(),
        69,
        "is not the leader",
    );

    cluster.state().leader = Some(0);
    let leader = cluster.addresses()[0].to_string();
    for code in [Code::Busy, Code::TimedOut] {
        // The client tries again until its timeout, which may end the last attempt.
        cluster
            .state()
            .failures
            .extend(vec![Fault::Error(code); 1000]);
        check_exit(&leader, &[&["put", "a", "1"], &short[..]].concat(), 75, "");
        cluster.state().failures.clear();
    }

    for (code, exit) in [
        (Code::Malformed, 65),
        (Code::TooLarge, 65),
        (Code::NoLease, 65),
        (Code::Refused, 75),
    ] {
        cluster.state().failures.push_back(Fault::Error(code));
        check_exit(
            &cluster.endpoints(),
            &["put", "a", "1"],
            exit,
            "responded: planned failure",
        );
    }
}

#[test]
fn a_name_that_does_not_resolve_is_like_a_server_that_is_down() {
    let cluster = Cluster::start(3);
    let unknown = "nowhere.invalid:9001";
    let endpoints = format!("{unknown},{}", cluster.endpoints());

    let put = run(&endpoints, &["put", "a", "1"]);
    assert_eq!((put.exit, put.stdout.as_str()), (Some(0), "OK\n"));
    wording(put.stderr);

    let health = run(&endpoints, &["endpoint", "health", "-w", "simple"]);
    assert_eq!(health.exit, Some(69));
    assert_eq!(health.stdout.matches("\thealthy\t").count(), 3);
    assert!(health.stdout.contains(&format!("{unknown}\tunhealthy\t")));

    let alone = run(unknown, &["get", "a"]);
    assert_eq!(alone.exit, Some(69));
    wording(alone.stderr);
}

#[test]
fn a_closed_stdout_is_not_an_error() {
    let (reader, mut writer) = std::io::pipe().unwrap();
    drop(reader);
    let cluster = Cluster::start(1);
    let mut stderr = Vec::new();
    let result = execute(
        Cli::parse_from(["client", "put", "a", "1"]),
        || Some(cluster.endpoints()),
        &mut writer,
        &mut stderr,
    );
    assert_eq!((result, stderr), (Ok(()), Vec::new()));
}

#[test]
fn a_new_server_is_promoted_when_it_has_caught_up() {
    let cluster = Cluster::start(3);
    cluster.state().behind = 2;
    let add = [
        "member",
        "add",
        "n4",
        "--peer",
        "127.0.0.1:7004",
        "-w",
        "simple",
    ];
    let stdout = done(&cluster, &add);
    assert!(
        stdout
            .lines()
            .any(|line| line.starts_with("n4\tvoter\t127.0.0.1:7004\t")),
        "{stdout}"
    );
    let requests: Vec<_> = cluster
        .state()
        .received
        .iter()
        .map(|(_, body)| body.clone())
        .collect();
    assert_eq!(
        requests
            .iter()
            .filter(|body| body.contains("add-learner"))
            .count(),
        1,
        "{requests:?}"
    );
    assert_eq!(
        requests
            .iter()
            .filter(|body| body.contains("promote"))
            .count(),
        3,
        "{requests:?}"
    );

    let stdout = done(
        &cluster,
        &[
            "member",
            "add",
            "n5",
            "--peer",
            "127.0.0.1:7005",
            "--learner",
            "-w",
            "simple",
        ],
    );
    assert!(
        stdout.lines().any(|line| line.starts_with("n5\tlearner\t")),
        "{stdout}"
    );
    assert_eq!(
        document(&cluster, &["member", "promote", "n5"])["quorum"],
        3
    );
    assert_eq!(
        document(&cluster, &["member", "remove", "n5"])["members"]
            .as_array()
            .unwrap()
            .len(),
        4
    );
    assert!(done(&cluster, &["member", "list"]).contains("n4"));
}

#[test]
fn a_server_that_does_not_catch_up_stays_a_learner() {
    let cluster = Cluster::start(3);
    cluster.state().behind = usize::MAX;
    let add = [
        "member",
        "add",
        "n4",
        "--peer",
        "127.0.0.1:7004",
        "--wait",
        "50ms",
    ];
    let finished = run(&cluster.endpoints(), &add);
    assert_eq!(finished.exit, Some(75));
    wording(&finished.stderr);

    // The same command continues where the first one stopped.
    cluster.state().behind = 0;
    assert!(done(&cluster, &add).contains("voter"));
    assert_eq!(
        cluster.state().members.last().unwrap(),
        &("n4".to_string(), "voter")
    );
    let finished = run(&cluster.endpoints(), &add);
    assert_eq!(finished.exit, Some(75));
    wording(&finished.stderr);
}

#[test]
fn move_leader_waits_for_the_new_leader() {
    let cluster = Cluster::start(3);
    assert_eq!(
        done(&cluster, &["move-leader", "n3"]),
        "n3 leads in term 4\n"
    );
    assert_eq!(cluster.state().leader, Some(2));
    wording(run(&cluster.endpoints(), &["move-leader", "n3"]).stderr);
    cluster.state().is_transfer_lost = true;
    let finished = run(
        &cluster.endpoints(),
        &["move-leader", "n1", "--timeout", "300ms"],
    );
    assert_eq!((finished.exit, finished.stdout.as_str()), (Some(75), ""));
    wording(&finished.stderr);
}

#[test]
fn endpoint_status_and_health_work() {
    let cluster = Cluster::start(3);
    let all = document(&cluster, &["endpoint", "status"]);
    let roles: Vec<_> = all["servers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|server| server["status"]["role"].clone())
        .collect();
    assert_eq!(roles, ["leader", "follower", "follower"]);

    // One endpoint is enough to find all members.
    let one = cluster.addresses()[1].to_string();
    let finished = run(&one, &["endpoint", "health", "--cluster", "-w", "simple"]);
    assert_eq!(
        (finished.exit, finished.stdout.lines().count()),
        (Some(0), 3),
        "{finished:?}"
    );
    assert!(
        finished
            .stdout
            .lines()
            .all(|line| line.contains("\thealthy\t"))
    );

    // If the other servers do not know the client address of a member, it must be among the endpoints.
    cluster.state().are_addresses_unknown = true;
    let two = format!("{one},{}", cluster.addresses()[2]);
    let finished = run(&two, &["endpoint", "health", "--cluster", "-w", "simple"]);
    assert_eq!(
        (
            finished.exit,
            finished.stdout.matches("\thealthy\t").count()
        ),
        (Some(3), 2),
        "{finished:?}"
    );
    assert!(finished.stdout.starts_with("n1\tunknown\t"), "{finished:?}");

    cluster.state().leader = None;
    let finished = run(&one, &["endpoint", "health"]);
    assert_eq!(finished.exit, Some(69));
    assert!(
        finished.stdout.contains("no leader is known"),
        "{}",
        finished.stdout
    );

    let finished = run(
        &format!("{one},{}", unused_address()),
        &["endpoint", "status"],
    );
    assert_eq!(finished.exit, Some(69));
    assert!(
        finished.stdout.contains("n2") && finished.stdout.contains("cannot reach"),
        "{}",
        finished.stdout
    );
}

/// Runs a command with a short timeout against the first server, and returns its exit code.
fn exit_code(cluster: &Cluster, command: &str) -> Option<i32> {
    let arguments: Vec<_> = command.split(' ').chain(["--timeout", "500ms"]).collect();
    run(&cluster.addresses()[0].to_string(), &arguments).exit
}

#[test]
fn a_stuck_server_is_not_healthy_and_has_no_status() {
    let cluster = Cluster::start(1);
    cluster.state().failures.push_back(Fault::Hang);
    assert_eq!(exit_code(&cluster, "endpoint health"), Some(69));

    cluster.state().trouble = Some(Trouble::Stuck);
    assert_eq!(exit_code(&cluster, "endpoint status"), Some(69));
}

#[test]
fn a_cluster_is_healthy_only_if_each_member_itself_responds() {
    let cluster = Cluster::start(2);
    let first = cluster.addresses()[0];
    cluster.state().addresses[1] = first;
    assert_eq!(exit_code(&cluster, "endpoint health --cluster"), Some(3));

    cluster.state().members.clear();
    for command in ["endpoint health", "endpoint status"] {
        assert_eq!(
            exit_code(&cluster, &format!("{command} --cluster")),
            Some(69)
        );
    }
}

#[test]
fn a_closed_stdout_hides_no_failure() {
    let (reader, mut writer) = std::io::pipe().unwrap();
    drop(reader);
    let cli = Cli::parse_from(["client", "endpoint", "health"]);
    let result = execute(cli, || Some(unused_address()), &mut writer, &mut Vec::new());
    assert_eq!(result.unwrap_err().exit, 69);
}

#[test]
fn a_list_of_members_without_a_leader_is_a_failure() {
    let cluster = Cluster::start(1);
    cluster.state().leader = None;
    assert_eq!(exit_code(&cluster, "member list"), Some(69));
}

#[test]
fn an_uncommitted_change_is_no_success() {
    let cluster = Cluster::start(3);
    cluster.state().trouble = Some(Trouble::PendingChange);

    cluster.state().failures.push_back(Fault::BreakDone);
    let add_learner = "member add n4 --peer 127.0.0.1:7004 --learner";
    assert_ne!(exit_code(&cluster, add_learner), Some(0));

    cluster.state().failures.push_back(Fault::CloseAfter);
    cluster.state().failures.extend(vec![Fault::BreakDone; 100]);
    let add_voter = "member add n5 --peer 127.0.0.1:7005 --wait 300ms";
    assert_ne!(exit_code(&cluster, add_voter), Some(0));
}

#[test]
fn wal_verify_and_dump_find_damage() {
    let dir = fresh_dir("wal");
    let log = dir.join("log");
    let identity = Identity {
        cluster: 0xc1,
        server: ServerId(3),
    };
    let put = |value: &str| {
        let operation = Operation::Put {
            key: "a".into(),
            value: value.into(),
        };
        Payload::Command(
            store::Command::Execute {
                request: None,
                operation,
            }
            .encode(),
        )
    };
    let entry = |index, payload| Entry {
        id: LogId::new(Term(2), Index(index)),
        payload,
    };
    let mut wal = Wal::open(Directory::open(&log).unwrap(), identity, 1 << 16)
        .unwrap()
        .wal;
    wal.write(&[Write::Vote {
        term: Term(2),
        voted_for: Some(ServerId(3)),
    }])
    .unwrap();
    wal.write(&[Write::Log {
        after: Index(0),
        entries: vec![entry(1, Payload::Noop), entry(2, put("b"))],
    }])
    .unwrap();
    wal.write(&[Write::Log {
        after: Index(2),
        entries: vec![entry(3, put(&"long".repeat(100)))],
    }])
    .unwrap();
    let data_dir = dir.to_str().unwrap();
    let in_use = run("", &["wal", "verify", data_dir]);
    assert_eq!(in_use.exit, Some(75), "{in_use:?}");
    wording(&in_use.stderr);
    drop(wal);

    let good = run("", &["wal", "verify", data_dir]);
    assert_eq!(good.exit, Some(0), "{good:?}");
    assert!(
        good.stdout
            .starts_with("good: n3 of cluster 000000000000000000000000000000c1; "),
        "{good:?}"
    );
    assert!(
        good.stdout.ends_with("; term 2, last entry 3@2\n"),
        "{good:?}"
    );
    let dump = run("", &["wal", "dump", log.to_str().unwrap()]);
    let lines: Vec<_> = dump.stdout.lines().collect();
    assert_eq!(lines.len(), 4, "{dump:?}");
    assert!(lines[1].ends_with("\t#2\tterm 2 vote n3"), "{}", lines[1]);
    assert!(
        lines[2].ends_with("\t#3\tafter 0: 1@2 no-op, 2@2 put \"a\" = \"b\""),
        "{}",
        lines[2]
    );
    assert!(lines[3].contains("longlong…\" (400 bytes)"), "{}", lines[3]);

    let [file, offset] = [0, 1].map(|column| lines[2].split('\t').nth(column).unwrap().to_string());
    let path = log.join(&file);
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[offset.parse::<usize>().unwrap() + 20] ^= 0x40;
    std::fs::write(&path, bytes).unwrap();
    let bad = run("", &["wal", "verify", data_dir]);
    assert_eq!((bad.exit, bad.stdout.as_str()), (Some(65), ""));
    wording(&bad.stderr);
    let bad = run("", &["wal", "verify", data_dir, "-w", "json"]);
    let document: Value = serde_json::from_str(&bad.stdout).unwrap();
    assert_eq!(
        (&document["good"], &document["record"]),
        (&json!(false), &json!(3))
    );
    assert_eq!(document["offset"].to_string(), offset);
    let dump = run("", &["wal", "dump", data_dir]);
    assert_eq!(
        (dump.exit, dump.stdout.lines().count()),
        (Some(65), 2),
        "the records before the damage: {dump:?}"
    );
    let none = run("", &["wal", "verify", "/nowhere/at/all"]);
    assert_eq!(none.exit, Some(74), "{none:?}");
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::create_dir_all(&dir).unwrap();
    let empty = run("", &["wal", "verify", data_dir]);
    assert_eq!(empty.exit, Some(65), "{empty:?}");
    wording(&empty.stderr);
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0);
    std::fs::remove_dir_all(dir).unwrap();
}
