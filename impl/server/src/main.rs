//! The program `raftlab-server`: one server of a raftlab cluster.

mod allocator;

use std::process::ExitCode;

use raftlab_common::os;

#[global_allocator]
static ALLOCATOR: allocator::BySize = allocator::BySize;

fn main() -> ExitCode {
    // One thread allocates the values of a leader, another those of a follower, and a third those of a snapshot. With a heap
    // for each, a server that changes its role could not reuse the memory of overwritten values.
    os::share_heap();
    os::run_main(|| raftlab_server::program::main(std::env::args_os()))
}
