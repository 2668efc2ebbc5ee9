//! An option is obeyed or refused, and never dropped. `plan.rs` tests those that change a search.

use crate::command::{exit, stderr};
use crate::files::{check_in, with_stored_files};

#[test]
fn an_option_without_an_effect_is_refused() {
    let dir = with_stored_files("without-effect");
    for (arguments, option) in [
        ("run --budget 1 --no-damage-search", "--budget"),
        ("run --servers 7 --symmetry on --max-states 5", "--symmetry"),
        ("weaken persist-vote --gallery .", "--write"),
        ("list --dir out", "--dir"),
        ("logs 1 1 --seed 1", "--seed"),
        ("replay figure-8 -w json --output out", "--write-out"),
        ("replay figure-8 -w json --to 1", "--write-out"),
        ("replay figure-8 -w json --svg", "--write-out"),
    ] {
        let output = check_in(&dir, arguments);
        assert_eq!(exit(&output), 2, "{arguments}");
        assert!(stderr(&output).contains(option), "{}", stderr(&output));
    }
}

#[test]
#[cfg(unix)]
fn the_proof_refuses_another_solver_than_z3() {
    let dir = with_stored_files("other-solver");
    raftlab_testing::write_script(&dir.join("other"), "echo This is cvc5 version 1.0.3");

    let output = check_in(&dir, "prove --solver ./other");
    assert_eq!(exit(&output), 69);
    assert!(stderr(&output).contains("not z3"), "{}", stderr(&output));
}

#[test]
#[cfg(unix)]
fn the_first_interrupt_ends_a_command_that_is_not_searching() {
    use raftlab_common::os::{self, Signal};

    let pipe = with_stored_files("first-interrupt").join("pipe.trace");
    let made = std::process::Command::new("mkfifo").arg(&pipe).status();
    assert!(made.unwrap().success());

    for signal in [Signal::Interrupt, Signal::Terminate] {
        let mut replay = crate::check().arg("replay").arg(&pipe).spawn().unwrap();
        // This returns once the replay has opened the pipe. It then waits for a trace that never comes.
        let writer = std::fs::File::create(&pipe).unwrap();
        assert!(os::send(signal, replay.id()));

        // A replay that ignores the signal must fail this test, and not block it.
        let (has_ended, watchdog) = std::sync::mpsc::channel::<()>();
        let closing = std::thread::spawn(move || {
            let _ = watchdog.recv_timeout(std::time::Duration::from_mins(1));
            drop(writer);
        });
        assert_eq!(replay.wait().unwrap().code(), Some(130));
        drop(has_ended);
        closing.join().unwrap();
    }
}
