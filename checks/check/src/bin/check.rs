//! The program `check`.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    raftlab_common::os::run_main(|| raftlab_check::main(std::env::args_os().collect()))
}
