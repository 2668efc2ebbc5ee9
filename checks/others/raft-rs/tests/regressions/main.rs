//! The findings as tests, as the engine has written them. They need only `raft`: `cargo test --no-default-features`.

mod next_index;
mod removed_leader;
mod sole_voter;
