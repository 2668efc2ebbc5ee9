//! The events that a run reports to its observer.

use std::time::Duration;

use raftlab_engine::Progress;
use raftlab_guided::{Covered, Guided};
use raftlab_one_server::ServerCheck;
use raftlab_search::SearchResult;
use raftlab_suites::main_checks::MainCheck;

use super::outcomes::{MainResult, TrialResult};
use crate::plan::Trial;

/// Progress, or a result that is worth showing before the run ends.
#[derive(Clone, Copy)]
pub enum Event<'a> {
    /// A job is at work.
    Working(Done, Activity<'a>),
    /// A main property has its result.
    Main(&'a MainResult),
    /// The first search of a trial has ended. The one with the rule can take much longer.
    WithoutRule(&'a Trial, &'a SearchResult),
    /// Both searches of a trial have ended.
    Tried(&'a TrialResult<'a>),
}

/// The part of a plan that is finished.
#[derive(Clone, Copy, Default)]
pub struct Done {
    /// Number of worlds.
    pub worlds: usize,
    /// Number of their states.
    pub states: u64,
    /// Sum of the [efforts](crate::plan::Job::effort) of all finished jobs.
    pub effort: u64,
    /// Time at which the last of them has finished, since the start.
    pub elapsed: Duration,
}

/// The current activity of a job.
#[derive(Clone, Copy)]
pub enum Activity<'a> {
    /// It tests a single server.
    OneServer(ServerCheck),
    /// It lets stateright's own checker search.
    SecondOpinion,
    /// It searches for the violation of a main property without its rule.
    Refuting(&'a MainCheck),
    /// It searches all states of a world, under this name.
    Exploring(&'a str, &'a Progress),
    /// It checks the user's own invariants in a world of this suite.
    Checking(&'a str),
    /// It takes random steps.
    Sampling(&'a Guided, &'a Covered),
    /// It makes a counterexample short.
    Shrinking,
}
