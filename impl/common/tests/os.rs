//! Behaviour that must be the same on every operating system.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use raftlab_common::os::{self, Signal, memory};

/// Returns an empty directory whose path is longer than the 260 characters that Windows allows by default.
fn long_dir(name: &str) -> PathBuf {
    let part = "a long name ".repeat(12) + name;
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join(&part)
        .join(&part);
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).unwrap();
    dir
}

/// Starts [`child`], and returns it with the time that its clock has shown.
fn start() -> (Child, u64) {
    let mut command = Command::new(os::this_program().unwrap());
    command
        .args(["--exact", "child", "--ignored", "--nocapture"])
        .env("IS_CHILD", "true")
        .stdout(Stdio::piped());
    let mut child = os::in_own_group(&mut command).spawn().unwrap();

    let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
    let time = lines.find_map(|line| line.ok()?.split_once("time ")?.1.parse().ok());
    (child, time.unwrap())
}

#[test]
#[ignore = "the other tests start it"]
fn child() {
    if env::var_os("IS_CHILD").is_none() {
        return;
    }

    os::on_interrupt(|_| std::process::exit(7)).unwrap();
    println!("time {}", os::monotonic_micros());
    thread::sleep(Duration::from_secs(20));
}

#[test]
fn a_private_file_is_new_and_can_be_made_durable() {
    let dir = long_dir("private");
    let path = dir.join("secret");
    os::create_private(&path).unwrap().write_all(b"x").unwrap();
    assert!(os::is_private(&path).unwrap());
    assert!(os::create_private(&path).is_err());

    os::sync(&path).unwrap();
    os::sync(&dir).unwrap();
    assert!(os::sync(&dir.join("missing")).is_err());
}

#[test]
fn a_file_is_replaced_although_something_reads_it_for_a_moment() {
    let dir = long_dir("rename");
    for name in ["old", "new"] {
        fs::write(dir.join(name), name).unwrap();
    }

    let reader = fs::File::open(dir.join("old")).unwrap();
    thread::spawn(move || {
        thread::sleep(Duration::from_millis(50));
        drop(reader);
    });
    os::rename(dir.join("new"), dir.join("old")).unwrap();
    assert_eq!(fs::read(dir.join("old")).unwrap(), b"new");
}

#[test]
fn a_directory_of_the_system_is_not_private() {
    let shared = env::var_os("SystemRoot").unwrap_or("/usr".into());
    assert!(!os::is_private(shared.as_ref()).unwrap());
}

#[test]
fn another_process_has_the_same_clock_and_can_be_killed() {
    let before = os::monotonic_micros();
    let (mut child, time) = start();
    assert!((before..=os::monotonic_micros()).contains(&time));

    assert!(os::is_running(child.id()));
    assert!(os::send(Signal::Kill, child.id()));
    assert!(!child.wait().unwrap().success());
    assert!(!os::is_running(child.id()));
}

#[test]
fn an_interrupt_reaches_its_handler() {
    let (mut child, _) = start();
    assert!(os::send(Signal::Interrupt, child.id()));
    assert_eq!(child.wait().unwrap().code(), Some(7));
}

#[test]
fn memory_is_measured_and_limited() {
    // Linux tells nothing without its proc file system, which no other system needs.
    if env::current_exe().is_err() {
        return;
    }

    let block = std::hint::black_box(vec![1_u8; 64 << 20]);
    assert!(memory::current() > block.len() as u64);
    assert!(memory::sensible_limit().is_some());
}

#[test]
fn a_command_for_another_system_is_refused() {
    assert_eq!(os::require(&["Plan 9"], "mk").unwrap_err().exit, 69);
    os::require(&["Linux", "macOS", "Windows"], "check").unwrap();
}
