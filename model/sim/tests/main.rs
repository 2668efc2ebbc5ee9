//! The integration tests of the simulator.

mod amnesia;
mod clients;
mod faults;
mod host;
mod host_bugs;
mod physics;
mod simulation;
mod support;
mod tickets;
