//! Tests of the commands of `raftlab client` against stubs.

use std::net::TcpListener;
use std::path::{Path, PathBuf};

use clap::Parser;
use raftlab::client::{Cli, execute};
use raftlab_api::Code;
use raftlab_common::exit;
use raftlab_core::{Entry, Index, LogId, Payload, ServerId, Term, Write};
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

/// Runs a command that waits until its [timeout](crate::growing_timeouts) is over, and asserts its exit code and a part of its
/// `message`.
fn run_out_of_time(endpoints: &str, command: &str, (exit, message): (u8, &str)) -> Finished {
    let mut attempts = Vec::new();
    for timeout in crate::growing_timeouts() {
        let line = format!("{command} --timeout {}ms", timeout.as_millis());
        let finished = run(endpoints, &line.split(' ').collect::<Vec<_>>());
        if finished.exit == Some(exit.into()) && finished.stderr.contains(message) {
            return finished;
        }
        attempts.push(finished);
    }
    panic!("{command}: {attempts:#?}");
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
    let check_timeout = |endpoints: &str, command: &str, expected: u8, message: &str| {
        let finished = run_out_of_time(endpoints, command, (expected, message));
        assert_eq!(finished.stdout, "", "{command}");
    };

    // Checks that a command ends with this exit code, prints nothing to stdout, and has `message` in stderr.
    let check_exit = |endpoints: &str, arguments: &[&str], expected: u8, message: &str| {
        let finished = run(endpoints, arguments);
        assert_eq!(
            (finished.exit, finished.stdout.as_str()),
            (Some(i32::from(expected)), ""),
            "{arguments:?}: {}",
            finished.stderr
        );
        assert!(
            finished.stderr.contains(message),
            "{arguments:?}: {}",
            finished.stderr
        );
    };

    // No server listens, or the command line is wrong.
    check_timeout(
        &unused_address(),
        "get a",
        exit::UNREACHABLE,
        "cannot reach ",
    );
    check_exit(
        "nonsense",
        &["get", "a"],
        exit::USAGE,
        "invalid endpoint `nonsense`",
    );
    check_exit(
        "127.0.0.1:1",
        &["gett", "a"],
        exit::USAGE,
        "a similar subcommand exists: 'get'",
    );
    check_exit("127.0.0.1:1", &["cas", "a", "1"], exit::USAGE, "--expected");
    check_exit(
        "127.0.0.1:1",
        &["member", "add", "four", "--peer", "127.0.0.1:7004"],
        exit::USAGE,
        "not a server name",
    );

    // The servers respond, but have no leader.
    let cluster = Cluster::start(2);
    cluster.state().leader = None;
    check_timeout(
        &cluster.endpoints(),
        "put a 1",
        exit::UNREACHABLE,
        "is not the leader",
    );

    // The leader answers every attempt with a temporary error, until the client's timeout. The message is not checked,
    // because that timeout may cut the last attempt short.
    cluster.state().leader = Some(0);
    let leader = cluster.addresses()[0].to_string();
    for code in [Code::Busy, Code::TimedOut] {
        cluster
            .state()
            .failures
            .extend(vec![Fault::Error(code); 1000]);
        check_timeout(&leader, "put a 1", exit::TRY_AGAIN, "");
        cluster.state().failures.clear();
    }

    // The client does not retry these errors, so one failure is enough.
    for (code, expected) in [
        (Code::Malformed, exit::DATA),
        (Code::TooLarge, exit::DATA),
        (Code::NoLease, exit::DATA),
        (Code::Refused, exit::TRY_AGAIN),
    ] {
        cluster.state().failures.push_back(Fault::Error(code));
        check_exit(
            &cluster.endpoints(),
            &["put", "a", "1"],
            expected,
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
    // The leader refuses the first two promotions, because the learner is behind. `member add` still ends with a voter.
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

    // The command has added the learner once, and has asked three times for its promotion.
    let requests = cluster.state().received.clone();
    let count = |op: &str| {
        let bodies = requests.iter().map(|(_, body)| body);
        bodies.filter(|body| body.contains(op)).count()
    };
    assert_eq!(count("add-learner"), 1, "{requests:?}");
    assert_eq!(count("promote"), 3, "{requests:?}");

    // With `--learner`, the server stays a learner.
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

    // Promoting n5 makes five voters, whose quorum is 3. Removing it leaves four members.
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
    let expected = (exit::TRY_AGAIN, "leadership did not move to n1 within");
    let finished = run_out_of_time(&cluster.endpoints(), "move-leader n1", expected);
    assert_eq!(finished.stdout, "");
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

    // If the list of members has no client addresses, only the members among the endpoints are asked: n2 and n3. The
    // health of n1 is unknown, and exit code 3 says that the result is incomplete.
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

    // A server without a leader is unhealthy. Exit code 69 means that the cluster is unavailable.
    cluster.state().leader = None;
    let finished = run(&one, &["endpoint", "health"]);
    assert_eq!(finished.exit, Some(69));
    assert!(
        finished.stdout.contains("no leader is known"),
        "{}",
        finished.stdout
    );

    // If one endpoint is down, the command fails too, but still prints the status of the other.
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
    run_out_of_time(
        &first.to_string(),
        "endpoint health --cluster",
        (exit::INCOMPLETE, ""),
    );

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
    let wal = write_three_records(&log);
    let data_dir = dir.to_str().unwrap();

    // A log that is still open is locked, and cannot be verified.
    let in_use = run("", &["wal", "verify", data_dir]);
    assert_eq!(in_use.exit, Some(i32::from(exit::TRY_AGAIN)), "{in_use:?}");
    wording(&in_use.stderr);
    drop(wal);

    // Once it is closed, the log is reported as good.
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

    // `dump` prints a line for the initial checkpoint and for each of the three records, and shortens long values.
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

    // Flip one bit in record 3, after its header of 16 bytes. Its line in the dump begins with its file and its offset.
    let [file, offset] = [0, 1].map(|column| lines[2].split('\t').nth(column).unwrap().to_string());
    let path = log.join(&file);
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[offset.parse::<usize>().unwrap() + 20] ^= 0x40;
    std::fs::write(&path, bytes).unwrap();

    // `verify` now fails and names that record, and `dump` stops there.
    let bad = run("", &["wal", "verify", data_dir]);
    assert_eq!(
        (bad.exit, bad.stdout.as_str()),
        (Some(i32::from(exit::DATA)), "")
    );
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
        (Some(i32::from(exit::DATA)), 2),
        "the records before the damage: {dump:?}"
    );

    // A missing directory and an empty one are errors, too. `verify` creates nothing in the empty one.
    let none = run("", &["wal", "verify", "/nowhere/at/all"]);
    assert_eq!(none.exit, Some(i32::from(exit::IO)), "{none:?}");
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::create_dir_all(&dir).unwrap();
    let empty = run("", &["wal", "verify", data_dir]);
    assert_eq!(empty.exit, Some(i32::from(exit::DATA)), "{empty:?}");
    wording(&empty.stderr);
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0);
    std::fs::remove_dir_all(dir).unwrap();
}

/// Creates the log of n3, and returns it still open. Record 1 is the checkpoint with which every log begins. Records 2
/// to 4 have a vote, two entries, and an entry with a long value.
fn write_three_records(log: &Path) -> Wal<Directory> {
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

    let mut wal = Wal::open(Directory::open(log).unwrap(), identity, 1 << 16)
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
    wal
}
