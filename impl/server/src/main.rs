//! The program `raftlab-server`: one server of a raftlab cluster.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    raftlab_server::program::main(std::env::args_os())
}
