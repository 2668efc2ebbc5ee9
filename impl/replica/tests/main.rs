//! Tests of one server without threads or sockets. They form one program, because each takes minutes to link.

mod amnesia;
mod chaos;
mod clock;
mod endpoint;
mod fuzz;
mod inspect;
mod journal;
mod kv;
mod peers;
mod queue;
mod replica;
mod snapshots;
mod syncs;
mod traffic;
mod wal;
mod wire;
