//! The third stage: carries out the jobs of a plan. It yields [`Results`], tells an observer of each [`Event`], and prints
//! nothing.

mod events;
mod outcomes;
mod results;
mod runner;

pub use self::events::{Activity, Done, Event};
pub use self::outcomes::{AlwaysResult, GuidedResult, MainResult, TrialResult, WorldResult};
pub use self::results::{Deviation, Results, overall};
pub use self::runner::run;
