//! Tests an unchanged solution of MIT's Raft lab in Go, deterministically and in virtual time.
//!
//! | module | job |
//! |---|---|
//! | `checkout` | finds the lab in a directory, and tells its year's rules from its tester |
//! | `overlay` | the files that the build sees differently: ours from `go/`, and edits of Go and of the lab |
//! | `loops` | the edit that lets the scheduler interrupt the solution's loops |
//! | `solution` | builds the test program, and runs it with a seed |
//! | `workdir` | the directory in which a run works |
//! | `plan` | translates a scenario for the driver in `go/driver` |
//! | `record` | what a run wrote: the driver's entries, the solution's output, and stacks |
//! | `judge` | finds the first problem in a record |
//! | `stage` | finds out how much of the lab a solution has |
//! | `random` | makes a scenario from a seed |
//! | `search` | runs tests and scenarios with many seeds, on all cores, and chooses the failures to explain |
//! | `shrink` | makes a failing scenario short |
//! | `trace` | turns a record into the steps that matter |
//! | [`report`] | the words and the page |

mod checkout;
mod judge;
mod loops;
mod overlay;
mod plan;
mod random;
mod record;
pub mod report;
mod search;
mod shrink;
mod solution;
mod stage;
mod trace;
mod workdir;

pub use self::checkout::Checkout;
pub use self::search::{Finding, Limit, Listener, Options, Results, search};
pub use self::solution::Solution;
