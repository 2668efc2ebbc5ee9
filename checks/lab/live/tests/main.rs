//! Integration tests that need no server. Those with real processes are in `checks/lab/raftlab/tests/live`.

mod directory;
mod disks;
mod links;
mod ports;
