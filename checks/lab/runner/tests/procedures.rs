//! Procedures of an operator in the simulator, and how runs with backups and several clusters are judged.

use raftlab_runner::record::Fact;
use raftlab_runner::record::clusters::Backup;
use raftlab_runner::report::Check;
use raftlab_runner::{Run, Verdict};

use super::{START, judge, run};

/// Lines that back up x = 1, overwrite it, and restore the backup for other servers.
const RESTORE: &str = "stop n3\nsave-backup n3\nput x 2 as two\nexpect two done within 2s\n\
                       restore n1,n4\nstart all\nexpect leader within 10s\n\
                       get x as restored\nexpect restored reads 1 within 5s\n";

fn assert_verified(script: &str) {
    let verdict = judge(&run(script)).verdict;
    assert_eq!(verdict.verdict, Verdict::Verified, "{}", verdict.summary());
}

fn verdict_of(run: &Run, check: &Check) -> Verdict {
    judge(run)
        .verdict
        .of_check(check)
        .expect("the check applies")
        .verdict
}

/// Returns a run with a restore, whose record has been given another backup than the servers got.
fn with_other_backup(change: impl Fn(&mut Backup)) -> Run {
    let mut run = run(&format!("up 3\n{START}wait 1s\n{RESTORE}"));
    for entry in &mut run.record.log {
        if let Fact::Backup(backup) = &mut entry.fact {
            change(backup);
        }
    }
    run
}

#[test]
fn a_restore_gives_up_the_writes_after_its_backup() {
    assert_verified(&format!("up 3\n{START}wait 1s\n{RESTORE}"));
}

#[test]
fn a_backup_must_have_the_acknowledged_writes_of_its_server() {
    let incomplete = with_other_backup(|backup| _ = backup.values.remove("x"));
    assert_eq!(verdict_of(&incomplete, &Check::Backups), Verdict::Violated);

    let invented = with_other_backup(|backup| _ = backup.values.insert("y".into(), "1".into()));
    assert_eq!(verdict_of(&invented, &Check::Backups), Verdict::Violated);
}

#[test]
fn a_restored_cluster_must_have_the_values_of_its_backup() {
    let run = with_other_backup(|backup| _ = backup.values.insert("x".into(), "2".into()));
    assert_eq!(verdict_of(&run, &Check::Linearizability), Verdict::Violated);
}

#[test]
fn restored_servers_do_not_start_with_empty_logs() {
    let lines = format!(
        "{START}save-backup n1\nrestore n1,n2\nwipe-disk n1\nwipe-disk n2\ntry start all\nwait 5s\nget x\nwait 3s\n"
    );
    let correct = run(&format!("up 3\n{lines}expect n1 down within 0s\n"));
    assert_eq!(
        verdict_of(&correct, &Check::Linearizability),
        Verdict::Verified
    );

    let buggy = run(&format!("up 3 --without restored-log-required\n{lines}"));
    assert_eq!(
        verdict_of(&buggy, &Check::Linearizability),
        Verdict::Violated
    );
}

#[test]
fn an_old_machine_does_not_stop_a_new_cluster() {
    let lines = format!(
        "{START}wait 2s\nnew-cluster n1,n2,n3\nstart all\nexpect leader within 10s\n\
         boot n5\nwait 5s\nput y 1\nexpect y done within 5s\nexpect all caught up within 5s\n"
    );
    assert_verified(&format!("up 5\n{lines}"));
}

/// The leader knows only the old address of n2, and n2 knows none of the leader.
#[test]
fn a_server_that_has_moved_finds_a_leader_that_joined_later() {
    let lines =
        "stop n2\nadd n4\nmove-leader n4\nrelocate n2\nstart n2\nexpect all caught up within 10s\n";
    assert_verified(&format!("up 3\n{START}{lines}"));
}

#[test]
fn an_old_machine_with_an_empty_disk_does_not_depose_a_leader() {
    let lines = "stop n4\nwipe-disk n4\nnew-cluster n1,n2,n3\nstart all\nmove-leader n1\nwait 1s\n\
                 boot n4\nexpect n1 stays leader for 5s\n";
    assert_verified(&format!("up 4 --pre-vote false\n{START}{lines}"));
}

/// With its own vote and those of the two new servers, n4 would have a majority of its five.
#[test]
fn an_old_machine_with_an_empty_disk_does_not_lead_a_new_cluster() {
    let lines = "stop n4\nwipe-disk n4\nnew-cluster n1,n2\nboot n4\nwait 900ms\nstart all\n\
                 expect leader within 10s\nput y 1\nexpect y done within 5s\nexpect all caught up within 5s\n";
    assert_verified(&format!("up 5\n{START}{lines}"));
}

#[test]
fn a_server_can_move_before_it_has_heard_of_the_founding_id() {
    let lines = "new-cluster n1,n2,n3\nstart n1\nstart n2\nput x 2\nexpect x done within 10s\n\
                 relocate n3\nstart n3\nexpect all caught up within 10s\n";
    assert_verified(&format!("up 3\n{lines}"));
}
