//! Logs of stopped servers.

use std::fs;
use std::path::Path;

use raftlab::live::processes::disks::{heal, inject, move_log};
use raftlab_replica::storage::disk::{LOCK, PROFILE};
use raftlab_scenario::DataFault;

#[test]
fn a_moved_log_leaves_its_lock_and_disk_faults_behind() {
    let dir = std::env::temp_dir().join(format!("raftlab-move-log-{}", std::process::id()));
    let from = dir.join("log");
    fs::create_dir_all(&from).unwrap();
    for name in ["1.segment", LOCK, PROFILE] {
        fs::write(from.join(name), name).unwrap();
    }

    let to = move_log(&from, &dir).unwrap();
    assert_eq!(to, dir.join("log-2"));
    let names = |dir: &Path| {
        let names = fs::read_dir(dir)
            .unwrap()
            .map(|file| file.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<_> = names.collect();
        names.sort();
        names
    };

    assert_eq!(names(&to), ["1.segment"]);
    assert_eq!(names(&from), [PROFILE, LOCK]);
    assert_eq!(move_log(&from, &dir).unwrap(), dir.join("log-3"));
    heal(&from).unwrap();
    heal(&from).unwrap();
    assert_eq!(names(&from), [LOCK]);
    fs::remove_dir_all(&dir).unwrap();
}

#[test]
fn wiping_a_moved_log_spares_the_files_of_the_user() {
    let home = tempfile::tempdir().unwrap();
    let data_dir = home.path().join("n1");
    let documents = home.path().join("documents");
    fs::create_dir_all(data_dir.join("log")).unwrap();
    fs::create_dir_all(documents.join("log-2/thesis")).unwrap();

    let log = move_log(&data_dir.join("log"), &documents.join("new/..")).unwrap();
    inject(DataFault::Wipe, &data_dir, &log).unwrap();
    assert!(documents.join("log-2/thesis").exists());
}
