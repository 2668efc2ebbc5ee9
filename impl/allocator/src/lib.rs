//! Gives a program mimalloc, if it says `use raftlab_allocator as _`.
//!
//! The crate that declares an allocator compiles the start of every allocation. The crates of the programs are not
//! optimized under `cargo run`, so this one declares it for them.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
