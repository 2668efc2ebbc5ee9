//! The program `check`.

use std::process::ExitCode;

use raftlab_allocator as _;

fn main() -> ExitCode {
    raftlab_common::os::run_main(|| raftlab_check::main(std::env::args_os().collect()))
}
