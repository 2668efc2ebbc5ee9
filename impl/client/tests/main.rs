//! Tests of clients, against stubs that fail on purpose, and against real servers.

mod client;
mod commands;
mod endpoints;
mod live;
mod load;
mod stub;
#[allow(dead_code, reason = "the tests of the server use the rest")]
#[path = "../../server/tests/support.rs"]
mod support;

use std::env;
use std::process::{Command, ExitCode};
use std::time::Duration;

/// Returns the timeouts for a test that waits until one is over.
///
/// On a busy machine, a short timeout can end before a server has answered, and a client then rightly reports only that.
/// So such a test goes on to the next timeout, and fails only if even the last one gives a wrong result.
fn growing_timeouts() -> impl Iterator<Item = Duration> {
    (0..8).map(|doublings| Duration::from_millis(100 << doublings))
}

/// Returns a command that behaves like `raftlab-server`.
///
/// Cargo tells tests where to find the programs of their own package only. So this test program is started again, and
/// runs only [`server_runs`].
fn server_program() -> Command {
    let mut command = Command::new(raftlab_common::os::this_program().unwrap());
    command.args(["--exact", "server_runs", "--ignored", "--nocapture", "--"]);
    command
}

#[test]
#[ignore = "this is the server program for other tests"]
fn server_runs() {
    // The test harness takes the flags for names of tests, and the server takes `--` for its own name.
    let arguments: Vec<_> = env::args_os().skip_while(|word| word != "--").collect();
    if !arguments.is_empty() {
        assert_eq!(raftlab_server::program::main(arguments), ExitCode::SUCCESS);
    }
}
