//! Tests of journal validation. Servers record journals in virtual time, and validation accepts them. Then a journal or
//! a server is changed, and validation must notice it.

mod applied_log;
mod cluster_checks;
mod faults;
mod figures;
mod forge;
mod helpers;
mod memory;
mod passes;
mod properties;
mod recorded_cluster;
mod sent_messages;
mod tampering;
mod traces;
