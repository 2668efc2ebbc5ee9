//! Tests of the linearizability checker: with hand-written histories, against a brute-force checker, and with long
//! histories.

mod brute;
mod generate;
mod invalid;
mod logged;
mod long;
mod random;
mod stories;
