//! The second stage: the jobs that a request stands for. [`Plan::new`] is a pure function, so a test can tell what a
//! command will search without searching.
//!
//! | file | decides |
//! |---|---|
//! | `planner.rs` | which kind of plan a request gets; start here |
//! | `jobs.rs` | nothing: it has the types |
//! | `run.rs`, `weaken.rs`, `random.rs` | the jobs of `check` and `check run`, of `check weaken`, and the guided searches |
//! | `worlds.rs`, `bounds.rs`, `start.rs` | the worlds: from a name, with the given bounds, or after a saved trace |
//! | `always.rs` | the searches for the user's own invariants |
//! | `method.rs` | engine, threads, reductions and limits |
//! | `turns.rs` | the order of the jobs on a changed core |
//! | `follow_up.rs` | what follows a result |
//! | `allowances.rs` | what follows from `--allow`, and the request that allows what was broken |
//! | `hints.rs` | the requests that are suggested after a result |

mod allowances;
mod always;
mod bounds;
mod follow_up;
mod hints;
mod jobs;
mod method;
mod planner;
mod random;
mod run;
mod start;
mod turns;
mod weaken;
mod worlds;

pub use self::follow_up::{FollowUp, Gravity, Stage, Standing};
pub use self::hints::Hint;
pub use self::jobs::{AlwaysJob, GuidedJob, Job, Plan, Trial, World, WorldJob};
pub(crate) use self::worlds::{can_show, disable, is_same_search};
