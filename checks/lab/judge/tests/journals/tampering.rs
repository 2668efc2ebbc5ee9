//! Changed journals are refused, and the error says what is wrong, and where.

use std::fs;
use std::path::{Path, PathBuf};

use raftlab_core::{Body, Durable, Input, Lease, Message, Part, ReadMode, ServerId, Span, Term};
use raftlab_judge::journals::{Options, Report};
use raftlab_replica::replica::ReplicaInput;
use raftlab_replica::storage::snapshots::SnapshotInput;
use raftlab_replica::telemetry::journal::{CoreConfig, Kind, StepDigest};
use raftlab_testing::cluster::{ManualCluster, receive};

use super::forge::Forged;
use super::helpers::{
    DIVERGED, PASSED, REFUSED, VACUOUS, VIOLATED, assert_finding, findings, grade, put, scratch,
    validate,
};
use super::recorded_cluster::{Validate, recorded, single_server, three_servers};

/// Records the journal of a single server. Returns it with its path and bytes.
fn small(name: &str) -> (ManualCluster, PathBuf, Vec<u8>) {
    let dir = scratch(name);
    let mut cluster = single_server(&dir);
    let report = cluster.end();
    assert_eq!(grade(&report), PASSED, "{}", findings(&report));
    let path = dir.join("n1-1.journal");
    let bytes = fs::read(&path).unwrap();
    (cluster, path, bytes)
}

fn killed(dir: &Path) -> Report {
    validate(
        dir,
        &Options {
            killed: [(ServerId(1), 1)].into(),
            ..Options::default()
        },
    )
}

#[test]
fn a_truncated_journal_is_refused() {
    let (cluster, path, bytes) = small("cut");
    for len in 0..bytes.len() {
        fs::write(&path, &bytes[..len]).unwrap();
        let report = cluster.validate(None);
        assert_eq!(
            grade(&report),
            REFUSED,
            "cut to {len} bytes: {}",
            findings(&report)
        );
        let words = if len == 0 {
            "is empty"
        } else if len < 72 {
            "is truncated"
        } else {
            ""
        };
        assert_finding(&report, REFUSED, words);
    }
}

/// A killed process may leave an incomplete record. The effects of that step never left the process.
#[test]
fn the_journal_of_a_killed_process_may_be_truncated() {
    let (cluster, path, bytes) = small("cut-killed");
    let original = cluster.validate(None).totals.steps;
    let mut last = 0;
    for len in 72..bytes.len() {
        fs::write(&path, &bytes[..len]).unwrap();
        let report = killed(cluster.dir());
        assert!(
            [PASSED, VACUOUS].contains(&grade(&report)),
            "cut to {len} bytes: {}",
            findings(&report)
        );
        assert!(report.totals.steps >= last && report.totals.steps <= original);
        last = report.totals.steps;
    }
    assert_eq!(last, original);

    fs::write(&path, b"").unwrap();
    assert_finding(&killed(cluster.dir()), REFUSED, "is empty");
}

#[test]
fn every_flipped_bit_is_found() {
    let (cluster, path, bytes) = small("flip");
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        fs::write(&path, &flipped).unwrap();
        for report in [cluster.validate(None), killed(cluster.dir())] {
            let is_named = ["damaged", "use the version that recorded it"]
                .iter()
                .any(|text| findings(&report).contains(text));
            assert!(
                grade(&report) == REFUSED && is_named,
                "bit {bit}: {}",
                findings(&report)
            );
        }
    }
}

#[test]
fn a_removed_or_duplicated_record_is_found() {
    let (cluster, path, bytes) = small("removed");
    let lens: Vec<usize> = Forged::read(&path)
        .payloads
        .iter()
        .map(|payload| 12 + payload.len())
        .collect();
    let mut offset = 72;
    for (number, len) in lens.iter().enumerate() {
        let (head, rest) = bytes.split_at(offset);
        let (record, tail) = rest.split_at(*len);

        let is_last = number + 1 == lens.len();
        let words = if is_last {
            "has no end record"
        } else {
            "is damaged"
        };
        fs::write(&path, [head, tail].concat()).unwrap();
        assert_finding(&cluster.validate(None), REFUSED, words);

        fs::write(&path, [head, record, record, tail].concat()).unwrap();
        assert_finding(
            &cluster.validate(None),
            REFUSED,
            "does not match its checksum, its position",
        );
        offset += len;
    }
}

/// Checksums protect against accidents only. A forged journal with valid checksums must still match the core.
#[test]
fn a_removed_step_is_found_despite_valid_checksums() {
    let (cluster, path, _) = small("resealed");
    let original = Forged::read(&path);
    // The last step may go unnoticed: the process could have stopped before it.
    let steps = original.steps();
    let [steps @ .., _] = steps.as_slice() else {
        panic!("no steps")
    };
    assert!(steps.len() >= 3, "{steps:?}");

    for (record, step) in steps {
        // Remove the step, but leave the old number of steps in the end record.
        let mut forged = Forged::read(&path);
        forged.payloads.remove(*record);
        forged.write(&path);
        assert!(
            [DIVERGED, REFUSED].contains(&grade(&cluster.validate(None))),
            "without {:?}",
            step.input
        );

        // Correct the end record too, so that the number of steps no longer reveals the gap.
        let step_count = forged.steps().len() as u64;
        let end_record = postcard::to_vec(&(Kind::End as u8, step_count)).unwrap();
        *forged.payloads.last_mut().unwrap() = end_record;
        forged.write(&path);
        let report = cluster.validate(None);
        assert!(
            [DIVERGED, REFUSED].contains(&grade(&report)),
            "without {:?}: {}",
            step.input,
            findings(&report)
        );
        original.write(&path);
    }
    assert_eq!(
        grade(&cluster.validate(None)),
        PASSED,
        "the original journal is valid again"
    );
}

#[test]
fn a_changed_outcome_is_reported_with_its_step_and_part() {
    let dir = scratch("digest");
    let mut cluster = three_servers(&dir);
    assert_eq!(grade(&cluster.end()), PASSED);
    let path = dir.join("n2-1.journal");
    let original = Forged::read(&path);
    let (record, step) = original.steps().swap_remove(1);
    let event = format!("(on {:?})", step.input);

    for part in Part::ALL {
        let mut forged = Forged::read(&path);
        forged.edit_step(record, |_, outcome| outcome.parts[part as usize] ^= 1);
        forged.write(&path);
        let report = cluster.validate(None);
        assert_finding(
            &report,
            DIVERGED,
            &format!("the {} differ: the core produced", part.name()),
        );
        assert_finding(&report, DIVERGED, "n2, incarnation 1, step 2: ");
        assert_finding(&report, DIVERGED, &event);
        original.write(&path);
    }

    let mut forged = Forged::read(&path);
    forged.edit_step(record, |_, outcome| outcome.term = Term(9));
    forged.write(&path);
    assert_finding(
        &cluster.validate(None),
        DIVERGED,
        "the process had term 9, commitIndex 0",
    );
}

/// A follower's core does nothing when its disk is done, so the outcomes do not show this.
#[test]
fn a_write_that_never_started_cannot_finish() {
    let dir = scratch("persisted");
    let mut cluster = three_servers(&dir);
    assert_eq!(grade(&cluster.end()), PASSED);

    let path = dir.join("n3-1.journal");
    let mut forged = Forged::read(&path);
    let is_disk = |input: &Input| matches!(input, Input::Persisted(_));
    let disk: Vec<_> = forged
        .steps()
        .into_iter()
        .filter(|(_, step)| is_disk(&step.input))
        .collect();
    let [(first, _), .., (_, other)] = disk.as_slice() else {
        panic!("{disk:?}")
    };
    forged.edit_step(*first, |step, _| step.input = other.input.clone());
    forged.write(&path);
    assert_finding(
        &cluster.validate(None),
        DIVERGED,
        "the disk finished another write than the one in progress",
    );

    let mut forged = Forged::read(&path);
    forged.payloads.retain(|payload| payload[0] != 3);
    forged.write(&path);
    assert_finding(
        &cluster.validate(None),
        DIVERGED,
        "the disk finished a write that never started",
    );
}

#[test]
fn a_changed_message_was_never_sent() {
    let dir = scratch("input");
    let mut cluster = three_servers(&dir);
    assert_eq!(grade(&cluster.end()), PASSED);
    let path = dir.join("n3-1.journal");
    let mut forged = Forged::read(&path);
    let (record, _) = forged.steps().swap_remove(0);
    forged.edit_step(record, |step, _| {
        let Input::Receive { message, .. } = &mut step.input else {
            panic!("{step:?}")
        };
        message.term = Term(7);
    });
    forged.write(&path);
    assert_finding(
        &cluster.validate(None),
        REFUSED,
        "n3, incarnation 1, step 1: received @7 RequestVote last=0@0 from n1, but the journals of n1 do not contain it",
    );
}

/// The receiver's own journal is consistent. Only the voter's journal shows that the vote was never sent.
#[test]
fn a_forged_vote_is_found() {
    let dir = scratch("forged-vote");
    let mut cluster = recorded(&dir, 3, None);
    cluster.election_timeout(1);
    let message = Message {
        term: Term(1),
        body: Body::VoteReply { granted: true },
    };
    cluster.event(1, receive(3, message));
    assert!(cluster.is_leader(1));
    let report = cluster.end();
    assert_finding(
        &report,
        REFUSED,
        "n1, incarnation 1, step 3: received @1 VoteReply granted from n3, but the journals of n3 do not contain it",
    );
}

#[test]
fn swapped_files_are_found() {
    let dir = scratch("exchanged");
    let mut cluster = three_servers(&dir);
    cluster.kill(3);
    cluster.start(3);
    assert_eq!(grade(&cluster.end()), PASSED);

    let exchange = |a: &str, b: &str| {
        let [a, b, aside] = [a, b, "aside"].map(|name| dir.join(name));
        fs::rename(&a, &aside).unwrap();
        fs::rename(&b, &a).unwrap();
        fs::rename(&aside, &b).unwrap();
    };
    for (a, b) in [
        ("n1-1.journal", "n2-1.journal"),
        ("n3-1.journal", "n3-2.journal"),
    ] {
        exchange(a, b);
        assert_finding(
            &cluster.validate(None),
            REFUSED,
            "give the file its original name",
        );
        exchange(a, b);
    }

    let mut forged = Forged::read(&dir.join("n3-2.journal"));
    forged.head[40] = 1;
    forged.write(&dir.join("n3-1.journal"));
    assert_finding(
        &cluster.validate(None),
        REFUSED,
        "the journals of n3 do not contain it",
    );
}

#[test]
fn a_missing_first_incarnation_is_found() {
    let dir = scratch("late");
    let mut cluster = single_server(&dir);
    cluster.kill(1);
    cluster.start(1);
    cluster.killed.clear();
    cluster.stop();
    let mut forged = Forged::read(&dir.join("n1-2.journal"));
    forged.head[40] = 1;
    forged.write(&dir.join("n1-1.journal"));
    fs::remove_file(dir.join("n1-2.journal")).unwrap();
    assert_finding(
        &cluster.validate(None),
        REFUSED,
        "the disk was not empty: record from the first start on",
    );
}

/// The first record of a journal, without the outcome.
type Start = (u64, CoreConfig, Durable);

/// Changes the disk with which n3's second incarnation starts, and validates the journals.
fn with_disk(name: &str, edit: impl FnOnce(&mut Durable)) -> Report {
    with_start(name, |_, disk| edit(disk))
}

/// Changes the settings and the disk with which n3's second incarnation starts, and validates the journals.
fn with_start(name: &str, edit: impl FnOnce(&mut CoreConfig, &mut Durable)) -> Report {
    let dir = scratch(name);
    let mut cluster = three_servers(&dir);
    cluster.kill(3);
    cluster.start(3);
    assert_eq!(grade(&cluster.end()), PASSED);

    let path = dir.join("n3-2.journal");
    let mut forged = Forged::read(&path);
    let ((real_time, mut config, mut disk), rest) =
        postcard::take_from_bytes::<Start>(&forged.payloads[0][1..]).unwrap();
    let mut outcome: StepDigest = postcard::from_bytes(rest).unwrap();
    edit(&mut config, &mut disk);
    outcome.term = disk.term;
    outcome.last = disk.log.last();
    forged.payloads[0] = postcard::to_vec(&(1_u8, real_time, config, disk, outcome)).unwrap();
    forged.write(&path);
    cluster.validate(None)
}

#[test]
fn a_forgotten_vote_is_found() {
    let report = with_disk("forgotten-vote", |disk| disk.voted_for = None);
    assert_finding(
        &report,
        VIOLATED,
        "n3, incarnation 2, step 0: on start: the disk holds term 1, no vote",
    );
    assert_finding(
        &report,
        VIOLATED,
        "in the previous incarnation it had confirmed term 1, vote n1",
    );
    assert_finding(
        &report,
        VIOLATED,
        "VIOLATED one vote per term: n3, incarnation 2",
    );
}

#[test]
fn a_promise_that_was_never_written_is_found() {
    let lease = Lease {
        promise: Span(500_000),
        drift: Span(50_000),
    };
    let report = with_start("first-lease", |config, disk| {
        config.features.reads = ReadMode::Lease(lease);
        disk.promise = lease.promise;
    });
    assert_finding(
        &report,
        DIVERGED,
        "in the previous incarnation it had confirmed",
    );
}

#[test]
fn a_forgotten_term_is_found() {
    let report = with_disk("forgotten-term", |disk| {
        disk.term = Term(0);
        disk.voted_for = None;
    });
    assert_finding(
        &report,
        VIOLATED,
        "VIOLATED term monotone: n3, incarnation 2, step 0: n3 changes its term from 1 to 0",
    );
}

#[test]
fn forgotten_entries_are_found() {
    let report = with_disk("forgotten-entries", |disk| {
        disk.log = raftlab_core::Log::default();
    });
    assert_finding(
        &report,
        VIOLATED,
        "DIVERGED: n3, incarnation 2, step 0: on start: the disk holds",
    );
    assert_finding(&report, VIOLATED, "n1 has matchIndex 2 for n3");
    assert_finding(&report, VIOLATED, "“crash-keeps-log”");
}

#[test]
fn losing_committed_entries_on_a_majority_is_found() {
    let dir = scratch("lost-quorum");
    let mut cluster = three_servers(&dir);
    for (id, holds) in [(2, true), (3, false)] {
        cluster.kill(id);
        cluster.disks.get_mut(&id).unwrap().log = raftlab_core::Log::default();
        cluster.start(id);
        let report = cluster.validate_as_killed();
        assert_eq!(
            findings(&report).contains("committed on a quorum"),
            !holds,
            "{}",
            findings(&report)
        );
    }
    assert_finding(
        &cluster.end(),
        VIOLATED,
        "VIOLATED committed on a quorum: n3, incarnation 2, step 0: n1 considers 1@1 committed",
    );
}

#[test]
fn a_decreasing_time_is_found() {
    let dir = scratch("time");
    let mut cluster = three_servers(&dir);
    assert_eq!(grade(&cluster.end()), PASSED);
    let path = dir.join("n2-1.journal");
    let mut forged = Forged::read(&path);
    let (record, _) = forged.steps().swap_remove(4);
    forged.edit_step(record, |step, _| step.real_time = 0);
    forged.write(&path);
    assert_finding(
        &cluster.validate(None),
        REFUSED,
        "n2-1.journal, step 5: the time decreases",
    );
}

#[test]
fn the_error_names_what_is_missing() {
    let dir = scratch("missing");
    assert_finding(
        &validate(&dir, &Options::default()),
        REFUSED,
        "contains no journals",
    );
    assert_finding(
        &validate(&dir.join("nowhere"), &Options::default()),
        REFUSED,
        "nowhere: ",
    );

    let mut cluster = three_servers(&dir);
    cluster.kill(3);
    cluster.start(3);
    assert_eq!(grade(&cluster.end()), PASSED);
    assert_finding(
        &validate(&dir, &Options::default()),
        REFUSED,
        "n3-1.journal has no end record, and its process is not listed as killed",
    );

    let without = |name: &str| {
        fs::rename(dir.join(name), dir.join("aside")).unwrap();
        let report = cluster.validate(None);
        fs::rename(dir.join("aside"), dir.join(name)).unwrap();
        report
    };
    assert_finding(
        &without("n3-1.journal"),
        REFUSED,
        "n3-1.journal is missing: this incarnation is listed as killed",
    );
    assert_finding(
        &without("n1-1.journal"),
        REFUSED,
        "n1-1.journal is missing: another server received messages from it",
    );

    cluster.killed.insert((ServerId(2), 5));
    assert_finding(&cluster.validate(None), REFUSED, "n2-5.journal is missing");
    cluster.killed.remove(&(ServerId(2), 5));

    fs::write(dir.join("n03-1.journal"), "").unwrap();
    assert_finding(
        &cluster.validate(None),
        REFUSED,
        "n03-1.journal is not a valid name for a journal",
    );
    fs::remove_file(dir.join("n03-1.journal")).unwrap();
    assert_eq!(grade(&cluster.validate(None)), PASSED);
}

#[test]
fn every_initial_voter_needs_a_journal() {
    let dir = scratch("silent-voter");
    let mut cluster = recorded(&dir, 3, None);
    cluster.election_timeout(1);
    cluster.deliver_all(1, 2);
    assert!(cluster.is_leader(1));
    assert_eq!(grade(&cluster.end()), PASSED);
    fs::remove_file(dir.join("n3-1.journal")).unwrap();
    assert_finding(
        &cluster.validate(None),
        REFUSED,
        "n3-1.journal is missing: this server is an initial voter",
    );
}

#[test]
fn journals_of_different_clusters_are_refused() {
    let dir = scratch("clusters");
    let mut cluster = three_servers(&dir);
    assert_eq!(grade(&cluster.end()), PASSED);
    let path = dir.join("n2-1.journal");
    let original = Forged::read(&path);
    let mut forged = Forged::read(&path);
    forged.head[16] = 8;
    forged.write(&path);
    assert_finding(
        &cluster.validate(None),
        REFUSED,
        "n2-1.journal belongs to cluster 00000000000000000000000000000008",
    );
    original.write(&path);

    let other = scratch("other-voters");
    let mut two = recorded(&other, 2, None);
    two.stop();
    fs::copy(other.join("n2-1.journal"), &path).unwrap();
    assert_finding(
        &cluster.validate(None),
        REFUSED,
        "n2-1.journal has other initial voters",
    );
}

#[test]
fn a_run_without_a_leader_is_vacuous() {
    let dir = scratch("vacuous");
    let mut cluster = recorded(&dir, 3, None);
    cluster.election_timeout(1);
    assert_eq!(grade(&cluster.end()), VACUOUS);
}

#[test]
fn a_snapshot_that_differs_from_the_state_machine_is_found() {
    let dir = scratch("snapshot");
    let mut cluster = three_servers(&dir);
    let mut snapshot = cluster.snapshot(1);
    let ReplicaInput::Snapshot(SnapshotInput::Finished(
        raftlab_core::Input::Compact { reference, .. },
        _,
    )) = &mut snapshot
    else {
        panic!("no snapshot")
    };
    *reference = reference.iter().map(|byte| byte ^ 1).collect();
    cluster.event(1, snapshot);
    let report = cluster.end();
    assert_finding(
        &report,
        VIOLATED,
        "VIOLATED snapshots match the state machine: n1, incarnation 1",
    );

    let dir = scratch("snapshot-true");
    let mut cluster = three_servers(&dir);
    let snapshot = cluster.snapshot(1);
    cluster.event(1, snapshot);
    cluster.request(1, put("b", 2));
    let report = cluster.end();
    assert_eq!(
        (grade(&report), report.totals.snapshots),
        (PASSED, 1),
        "{}",
        findings(&report)
    );
}
