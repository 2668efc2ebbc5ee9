//! The comparison of etcd's data, whether a repair is safe, and its commands, with small web servers as members.
//!
//! `real/run.sh` executes the commands on the real programs.

use std::cell::RefCell;
use std::fs;
use std::time::Duration;

use raftlab_diagnose::{Diagnosis, Health, Input, Options, Page, Safety, Site, StepKind};
use serde_json::json;

use super::live::{FakeServer, Pages};
use super::{assert_first, diagnose, fixture, fresh};

/// The state of a member's database.
#[derive(Clone, Copy)]
pub struct Data {
    hash: u32,
    revision: u64,
    compact_revision: i64,
    applied_index: u64,
    has_alarm: bool,
}

pub const SAME_DATA: Data = Data {
    hash: 1,
    revision: 9,
    compact_revision: -1,
    applied_index: 20,
    has_alarm: false,
};
const OTHER_DATA: Data = Data {
    hash: 2,
    ..SAME_DATA
};

/// Returns the pages of a member of etcd, without its peers.
pub fn etcd_member(id: u64, leads: bool, data: Data) -> Pages {
    let metrics = format!(
        "etcd_server_is_leader {}\netcd_server_has_leader 1\netcd_server_id{{server_id=\"{id:x}\"}} 1\n",
        u8::from(leads)
    );
    let header = json!({"member_id": id.to_string(), "revision": data.revision.to_string()});
    let errors = data.has_alarm.then_some(["alarm:CORRUPT "]);
    let status = json!({"header": header, "raftAppliedIndex": data.applied_index.to_string(), "errors": errors});
    let hash = json!({"header": header, "hash": data.hash, "compact_revision": data.compact_revision.to_string()});
    vec![
        ("/metrics", 200, metrics),
        ("/health", 200, json!({"health": "true"}).to_string()),
        ("/v3/maintenance/status", 200, status.to_string()),
        ("/v3/maintenance/hashkv", 200, hash.to_string()),
    ]
}

/// Starts the leader n1 with the ID 1, and followers n2 and so on. One without data is down. Returns the leader.
fn cluster(leader: Data, followers: &[Option<Data>]) -> FakeServer {
    cluster_of(etcd_member(1, true, leader), followers, "/var/lib/my etcd")
}

/// Starts a cluster whose leader has these pages, and in which all that run have this data directory.
fn cluster_of(mut pages: Pages, followers: &[Option<Data>], data_dir: &str) -> FakeServer {
    let command_line = (
        "/debug/vars",
        200,
        json!({"cmdline": ["etcd", "--data-dir", data_dir]}).to_string(),
    );
    let entry = |id: u64| json!({"ID": id.to_string(), "name": format!("n{id}"), "peerURLs": [format!("http://n{id}.invalid:2380")]});

    // The leader lists every follower, and has a connection to those that run.
    let mut members = vec![entry(1)];
    for (id, data) in (2..).zip(followers) {
        let mut member = entry(id);
        if let Some(data) = data {
            let server = FakeServer::start(
                None,
                [etcd_member(id, false, *data), vec![command_line.clone()]].concat(),
            );
            member["clientURLs"] = json!([format!("http://{}", server.address)]);
        }
        members.push(member);
        let is_active = u8::from(data.is_some());
        pages[0].2.extend([format!(
            "etcd_network_active_peers{{Remote=\"{id}\"}} {is_active}\n"
        )]);
    }

    pages.push((
        "/v3/cluster/member/list",
        200,
        json!({"members": members}).to_string(),
    ));
    pages.push(command_line);
    FakeServer::start(None, pages)
}

fn options() -> Options {
    let site = Site {
        unit: Some("etcd".into()),
        data_dir: None,
    };
    Options {
        watch: Duration::from_millis(10),
        site,
        ..Options::default()
    }
}

fn run(sources: &[&str], options: &Options) -> Diagnosis {
    let sources: Vec<String> = sources.iter().map(ToString::to_string).collect();
    Diagnosis::of(Input::gather(&sources, options, |_| ()).unwrap())
}

fn of_cluster(leader: Data, followers: &[Option<Data>]) -> Diagnosis {
    run(&[&cluster(leader, followers).address], &options())
}

/// Writes a log with this name.
fn log(dir: &str, name: &str, text: &str) -> String {
    let path = fresh(dir).join(name);
    fs::write(&path, text).unwrap();
    path.display().to_string()
}

/// The commands of a plan that change something.
struct Commands<'a> {
    names: Vec<&'a str>,
    /// The commands as they are printed, one in each line.
    text: String,
}

fn commands(diagnosis: &Diagnosis) -> Commands<'_> {
    let plan = &diagnosis.causes[0].plan;
    let steps = || plan.next.iter().filter(|step| step.kind != StepKind::Check);
    let lines: Vec<&str> = steps().filter_map(|step| step.command.as_deref()).collect();
    Commands {
        names: steps()
            .filter_map(|step| step.command_name.as_deref())
            .collect(),
        text: lines.join("\n"),
    }
}

#[track_caller]
fn assert_no_repair(diagnosis: &Diagnosis, reason: &str) {
    let plan = &diagnosis.causes[0].plan;
    assert!(
        matches!(&plan.safety, Some(Safety::Unsafe(why)) if why.contains(reason)),
        "{diagnosis}"
    );
    assert!(
        plan.next.iter().all(|step| step.kind != StepKind::Repair),
        "{diagnosis}"
    );
    assert!(commands(diagnosis).names.is_empty(), "{diagnosis}");
}

#[test]
fn a_damaged_leader_hands_over_before_it_is_replaced() {
    let alarmed = Data {
        has_alarm: true,
        ..SAME_DATA
    };
    let leader = cluster(Data { hash: 2, ..alarmed }, &[Some(alarmed); 2]);
    let diagnosis = run(&[&leader.address], &options());
    assert_first(&diagnosis, "data-differs", &[&leader.address]);

    let Commands { names, text } = commands(&diagnosis);
    let expected = "etcd.backup etcd.transfer systemd.stop etcd.remove etcd.move-data etcd.add \
                    systemd.set-initial-cluster systemd.resume etcd.disarm";
    assert_eq!(names.join(" "), expected);
    assert!(
        text.contains("member remove 1\nmv '/var/lib/my etcd'/member "),
        "{text}"
    );

    // The damaged member gets no other request, and above all not that for the backup.
    let sent_to_it: Vec<&str> = text
        .lines()
        .filter(|line| line.contains(&format!("{} ", leader.address)))
        .collect();
    assert_eq!(
        sent_to_it,
        [format!(
            "etcdctl --endpoints=http://{} move-leader 2",
            leader.address
        )]
    );
}

#[test]
fn data_is_compared_without_an_alarm() {
    assert_eq!(
        of_cluster(SAME_DATA, &[Some(SAME_DATA); 2]).health,
        Health::Healthy
    );

    // A member that has lost the last write has the right hash up to its own revision.
    let behind = Data {
        revision: 8,
        ..SAME_DATA
    };
    for odd in [OTHER_DATA, behind] {
        let diagnosis = of_cluster(SAME_DATA, &[Some(SAME_DATA), Some(odd)]);
        let good: Vec<_> = diagnosis
            .members
            .iter()
            .map(|member| member.has_good_data)
            .collect();
        assert_eq!(good, [Some(true), Some(true), Some(false)], "{diagnosis}");

        let Commands { names, .. } = commands(&diagnosis);
        assert!(names.contains(&"etcd.remove"), "{diagnosis}");
        assert!(
            !names.contains(&"etcd.transfer") && !names.contains(&"etcd.disarm"),
            "{diagnosis}"
        );
    }
}

#[test]
fn without_a_majority_of_equal_hashes_nobody_is_blamed() {
    let third = Data {
        hash: 3,
        ..SAME_DATA
    };
    for followers in [
        &[Some(OTHER_DATA), Some(third)][..],
        &[Some(OTHER_DATA), None],
        &[Some(SAME_DATA), Some(OTHER_DATA), None, None],
    ] {
        let diagnosis = of_cluster(SAME_DATA, followers);
        assert_first(&diagnosis, "data-differs", &[]);
        assert_no_repair(&diagnosis, "no majority has the same data");
    }
}

#[test]
fn hashes_from_different_compact_revisions_are_not_compared() {
    let compacted = Data {
        compact_revision: 5,
        ..OTHER_DATA
    };
    let diagnosis = of_cluster(SAME_DATA, &[Some(SAME_DATA), Some(compacted)]);
    assert_eq!(diagnosis.health, Health::Undecided, "{diagnosis}");
    assert!(diagnosis.named().next().is_none(), "{diagnosis}");
    assert!(
        diagnosis.unconfirmed[0]
            .starts_with("the data of n3 was not compared: its compact revision")
    );
}

#[test]
fn a_member_that_is_ahead_of_the_majority_is_not_replaced() {
    for odd in [SAME_DATA, OTHER_DATA] {
        let diagnosis = of_cluster(
            Data {
                revision: 11,
                ..odd
            },
            &[Some(SAME_DATA); 2],
        );
        assert_first(&diagnosis, "data-differs", &[]);
        assert_no_repair(&diagnosis, "the majority is behind n1");
        assert!(
            diagnosis
                .to_string()
                .contains("n1 is at revision 11, and n2, n3 at 9"),
            "{diagnosis}"
        );
    }
}

#[test]
fn a_member_that_may_be_ahead_is_not_replaced() {
    let diagnosis = of_cluster(
        SAME_DATA,
        &[
            Some(SAME_DATA),
            Some(Data {
                applied_index: 21,
                ..OTHER_DATA
            }),
        ],
    );
    assert_no_repair(&diagnosis, "Pause the clients");
}

#[test]
fn nothing_is_safe_without_a_comparison() {
    let leader = cluster(OTHER_DATA, &[Some(SAME_DATA), None]);
    let options = Options {
        skips_hashes: true,
        ..options()
    };
    assert_no_repair(
        &run(
            &[&leader.address, &log("uncompared", "n3.log", WIPED)],
            &options,
        ),
        "--no-hashes",
    );

    let only_down = run(&[&leader.address], &options);
    assert!(
        matches!(only_down.causes[0].plan.safety, Some(Safety::Unknown(_))),
        "{only_down}"
    );
}

#[test]
fn a_server_error_at_the_hash_is_a_fault() {
    let mut pages = etcd_member(1, true, SAME_DATA);
    pages[3] = ("/v3/maintenance/hashkv", 500, "internal error".into());
    let diagnosis = run(
        &[&cluster_of(pages, &[Some(SAME_DATA); 2], "/data").address],
        &options(),
    );
    assert!(
        diagnosis
            .impact
            .iter()
            .any(|line| line.contains("HTTP 500")),
        "{diagnosis}"
    );
}

#[test]
fn a_repair_goes_on_after_the_damaged_member_was_stopped() {
    let alarmed = Data {
        has_alarm: true,
        ..SAME_DATA
    };
    let site = Site {
        data_dir: Some("/data".into()),
        ..options().site
    };
    let diagnosis = run(
        &[&cluster(alarmed, &[Some(alarmed), None]).address],
        &Options { site, ..options() },
    );

    assert_eq!(
        diagnosis.causes[0].cause.name.as_str(),
        "data-differs",
        "{diagnosis}"
    );
    assert!(
        commands(&diagnosis).text.contains("member remove 3"),
        "{diagnosis}"
    );
    assert!(
        diagnosis.named().all(|cause| cause.follows_from.is_empty()),
        "{diagnosis}"
    );
}

#[test]
fn a_member_is_not_removed_unless_its_data_can_be_moved() {
    let leader = cluster_of(
        etcd_member(1, true, OTHER_DATA),
        &[Some(SAME_DATA); 2],
        "relative",
    );
    let diagnosis = run(&[&leader.address], &options());
    assert_eq!(commands(&diagnosis).names, ["etcd.backup"]);
    assert!(
        diagnosis.causes[0].plan.hints[0].contains("--data-dir"),
        "{diagnosis}"
    );
}

#[test]
fn a_start_after_an_unknown_fatal_error_is_not_called_safe() {
    let path = log(
        "unknown-end",
        "n3.log",
        "2026-01-10 10:00:00.0 C | etcdmain: widget 17 has exploded\n",
    );
    let diagnosis = run(
        &[&cluster(SAME_DATA, &[Some(SAME_DATA), None]).address, &path],
        &options(),
    );
    let safety = &diagnosis.causes[0].plan.safety;
    assert!(
        matches!(safety, Some(Safety::Unknown(why)) if why.contains("n3.log:1")),
        "{diagnosis}"
    );
}

#[test]
fn the_last_resort_is_printed_once() {
    let missed = |peer: u8| {
        format!(
            "2026-01-10T10:00:00.000Z [WARN]  agent.server.raft: Election timeout reached, restarting election\n\
             2026-01-10T10:00:01.000Z [ERROR] agent.server.raft: failed to make requestVote RPC: \
             error=\"dial tcp 192.0.2.{peer}:8300: connect: connection refused\"\n"
        )
    };
    let diagnosis = run(
        &[&log(
            "resort",
            "n1.log",
            &(missed(2) + &missed(3)).repeat(5),
        )],
        &options(),
    );
    assert_first(
        &diagnosis,
        "majority-lost",
        &["192.0.2.2:8300", "192.0.2.3:8300"],
    );
    assert_eq!(
        diagnosis
            .to_string()
            .matches("Copy the data directory")
            .count(),
        1,
        "{diagnosis}"
    );
}

#[test]
fn the_alarm_is_disarmed_only_if_all_members_agree() {
    let alarmed = Data {
        has_alarm: true,
        ..SAME_DATA
    };
    let stale = of_cluster(alarmed, &[Some(alarmed); 2]);
    assert_first(&stale, "stale-alarm", &[]);
    assert_eq!(commands(&stale).names, ["etcd.backup", "etcd.disarm"]);

    let two_down = of_cluster(alarmed, &[Some(alarmed), Some(alarmed), None, None]);
    assert_no_repair(&two_down, "not every member's data was compared");

    let damaged = Some(Data { hash: 2, ..alarmed });
    let two_odd = of_cluster(alarmed, &[damaged, damaged, Some(alarmed), Some(alarmed)]);
    let Commands { names, .. } = commands(&two_odd);
    assert!(
        names.contains(&"etcd.remove") && !names.contains(&"etcd.disarm"),
        "{two_odd}"
    );
    assert!(
        two_odd
            .to_string()
            .contains("Diagnose again for the next repair"),
        "{two_odd}"
    );
}

#[test]
fn the_line_of_the_alarm_does_not_blame_its_writer() {
    let diagnosis = diagnose(&[&fixture("incidents/corrupt-alarm-innocent")]);
    assert_first(&diagnosis, "data-differs", &[]);
    assert_no_repair(&diagnosis, "a log does not show which member");
}

#[test]
fn the_cost_of_the_hashes_is_announced_first_and_can_be_avoided() {
    let leader = cluster(SAME_DATA, &[Some(SAME_DATA), Some(OTHER_DATA)]);
    let skipped = run(
        &[&leader.address],
        &Options {
            skips_hashes: true,
            ..options()
        },
    );
    assert!(
        skipped.health == Health::NoFault && skipped.unconfirmed[0].contains("--no-hashes"),
        "{skipped}"
    );

    let warnings = RefCell::new(Vec::new());
    let note = |text: &str| {
        warnings
            .borrow_mut()
            .push((text.contains("whole database"), leader.has_seen("hashkv")));
    };
    Input::gather(std::slice::from_ref(&leader.address), &options(), note).unwrap();
    assert!(warnings.borrow().contains(&(true, false)) && leader.has_seen("hashkv"));
}

const WIPED: &str =
    "2026-01-10 10:00:00.0 C | etcdserver: tocommit(500) is out of range [lastIndex(0)]\n";

#[test]
fn data_is_discarded_only_if_the_running_cluster_can_spare_it() {
    let path = log("spare", "n3.log", WIPED);
    let with_dir = Options {
        site: Site {
            data_dir: Some("/data".into()),
            ..options().site
        },
        ..options()
    };
    let with = |followers: &[Option<Data>]| {
        run(&[&cluster(SAME_DATA, followers).address, &path], &with_dir)
    };
    let up = Some(SAME_DATA);
    assert!(
        commands(&with(&[up, None]))
            .text
            .contains("member remove 3")
    );
    assert_no_repair(&with(&[None, None]), "last copy");
    assert_no_repair(
        &with(&[up, None, up, None]),
        "Bring back or remove n5 first",
    );

    let log_alone = run(&[&path], &options());
    assert!(
        matches!(log_alone.causes[0].plan.safety, Some(Safety::Unknown(_))),
        "{log_alone}"
    );
    assert!(commands(&log_alone).names.is_empty(), "{log_alone}");
}

#[test]
fn a_server_that_the_majority_needs_is_not_restarted() {
    let path = log(
        "needed",
        "n1.log",
        "panic: open /var/lib/etcd/member/wal: too many open files\n",
    );
    let diagnosis = run(
        &[&cluster(SAME_DATA, &[Some(SAME_DATA), None]).address, &path],
        &options(),
    );
    assert_no_repair(&diagnosis, "without n1, no majority is left");
}

#[test]
fn the_supervisor_is_recognized_in_a_log() {
    let crash = "panic: wal: no space left on device";
    let kubeadm = r#"{"level":"info","msg":"Running: ","args":["etcd","--cert-file=/etc/kubernetes/pki/etcd/server.crt"]}"#;
    let journal = |program: &str, text: &str| format!("Jan 10 10:00:00 n1 {program}[1]: {text}\n");
    for (text, expected) in [
        (journal("k3s", crash), "systemctl restart k3s"),
        (journal("etcd", crash), "systemctl restart etcd"),
        (
            journal("systemd", "Started etcd-main.service.") + &journal("etcd", crash),
            "systemctl restart etcd-main",
        ),
        (journal("etcd", kubeadm) + &journal("etcd", crash), ""),
        (format!("etcd {crash}\n"), ""),
    ] {
        let diagnosis = run(&[&log("supervisor", "n1.log", &text)], &Options::default());
        assert_eq!(
            diagnosis.causes[0].cause.name.as_str(),
            "disk-full",
            "{diagnosis}"
        );
        assert_eq!(commands(&diagnosis).text, expected, "{diagnosis}");
    }
}

#[test]
fn a_log_cannot_smuggle_a_command_into_a_repair() {
    for (dir, expected) in [
        (
            "/a; reboot",
            Some("df -h '/a; reboot' && df -i '/a; reboot'"),
        ),
        ("/a'; reboot; '", None),
        ("a", None),
    ] {
        let text = format!(
            "2026-01-10 10:00:00.0 I | embed: data dir = {dir}\npanic: wal: no space left on device\n"
        );
        let diagnosis = run(&[&log("smuggle", "n1.log", &text)], &options());
        assert_eq!(
            diagnosis.causes[0].plan.next[0].command.as_deref(),
            expected,
            "{diagnosis}"
        );
    }
}

#[test]
fn the_short_report_of_a_large_cluster_has_the_odd_member_and_a_command() {
    let mut followers = [Some(SAME_DATA); 8];
    followers[7] = Some(OTHER_DATA);
    let summary = of_cluster(SAME_DATA, &followers).summary(Page {
        width: 80,
        fit: str::to_string,
    });
    let rows: usize = summary
        .lines()
        .map(|line| line.chars().count().div_ceil(80))
        .sum();
    assert!(
        rows <= 20 && summary.contains("DIFFERS") && summary.contains("$ etcdctl"),
        "{summary}"
    );
}
