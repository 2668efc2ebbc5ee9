//! Tests of one server without threads or sockets. More are in `slow.rs`.

mod amnesia;
mod chaos;
mod fuzz;
mod inspect;
mod journal;
mod peers;
mod queue;
mod replica;
mod snapshots;
mod syncs;
mod traffic;
mod writes;
