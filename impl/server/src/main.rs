//! The program `raftlab-server`: one server of a raftlab cluster.

mod allocator;

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: allocator::BySize = allocator::BySize;

fn main() -> ExitCode {
    allocator::share_heap();
    raftlab_server::program::main(std::env::args_os())
}
