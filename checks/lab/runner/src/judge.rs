//! Judges a record: what the cluster has done, which checks it has passed, and the verdict.
//!
//! | file | subject |
//! |---|---|
//! | `timeline.rs` | what the cluster could do at each moment, from observation alone |
//! | `explain.rs` | the faults that account for something in that timeline |
//! | `analysis.rs` | both together: outages and changes of leader, each with its cause |
//! | `figures.rs`, `phases.rs`, `configurations.rs` | figures of the clients, the phases of a scenario, the members |
//! | `replay.rs`, `replayed.rs` | replays the journals, and checks the clients' history; the result |
//! | `disk_logs.rs`, `disk_logs/` | the same for another system, whose servers write no journals |
//! | `check.rs`, `checks.rs`, `counters.rs` | the result of a check, and the checks of the record |
//! | `expected_failures.rs` | which failures of servers are errors |
//! | `by_hand.rs` | the checks of a run that a person has controlled or watched |
//! | `stepped.rs` | the headline of a run whose servers were held |
//! | `verdict.rs` | the verdict, and its headline |

mod analysis;
mod by_hand;
mod check;
pub(crate) mod checks;
pub mod configurations;
mod counters;
mod disk_logs;
mod expected_failures;
mod explain;
mod figures;
pub mod phases;
pub mod replay;
mod replayed;
mod stepped;
mod timeline;
pub(crate) mod verdict;

pub use self::analysis::{Analysis, Failover, Outage};
pub use self::check::{Check, CheckResult};
pub use self::explain::{Cause, Effect};
pub use self::figures::Clients;
pub use self::replayed::Replay;
pub use self::timeline::ClusterTimeline;
pub use self::verdict::RunVerdict;
