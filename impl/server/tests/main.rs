//! Tests of servers as processes, on loopback.

mod access;
mod catching_up;
mod connections;
mod flags;
mod guard;
mod health;
mod limits;
mod lost_data;
mod metrics;
mod names;
mod process;
mod program;
#[cfg(target_os = "linux")]
mod promises;
mod quota;
mod refusals;
mod stored;
mod support;

use std::process::Command;

fn server_program() -> Command {
    Command::new(env!("CARGO_BIN_EXE_raftlab-server"))
}
