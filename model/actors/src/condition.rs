//! Conditions that are chosen at run time, such as a user's question. A search looks for an execution that meets one.
//!
//! Most conditions read one state, and the step into it. A *sequence* has several stages, which must be met one after
//! another. A search follows every way in which an execution can have met the earlier stages, because the first one is
//! often a dead end.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use crate::event::Event;
use crate::server::Server;

/// A condition on all servers.
pub trait Condition: fmt::Debug + Sync {
    /// Returns whether the last step can make a difference.
    fn reads_steps(&self) -> bool;

    /// Returns whether the states of the servers, before and after the last step, are not enough to decide the condition.
    /// A search for it must then keep every message, and must try the steps that change nothing.
    fn needs_history(&self) -> bool {
        false
    }

    /// Returns the number of servers that it reads at once, unless it reads all or the last step. It is then met by some
    /// servers exactly if it is met by that many of them.
    fn servers_read(&self) -> Option<usize> {
        None
    }

    /// Returns the number of stages.
    fn stages(&self) -> usize {
        1
    }

    /// Returns whether the `servers` meet the condition after a `step`. `None` stands for a step in which no server moves.
    /// One state never meets a sequence.
    fn is_met(&self, servers: &[&Server], step: Option<LastStep>) -> bool;

    /// Returns whether an execution meets the condition at its end. `history` begins with the initial state.
    fn is_met_after(&self, history: &[Moment]) -> bool {
        history.last().is_some_and(|Moment { servers, step }| {
            self.is_met(servers, *step) || self.is_met(servers, None)
        })
    }

    /// Evaluates the stage that follows `progress`, on the `servers` after a `step`.
    fn advance(
        &self,
        _progress: &Progress,
        servers: &[&Server],
        step: Option<LastStep>,
    ) -> Advance {
        let closeness = Closeness {
            is_met: self.is_met(servers, step),
            ..Closeness::default()
        };
        Advance {
            closeness,
            next: Vec::new(),
        }
    }

    /// Returns a hash of all that a `stage` reads of one `server`, after its own `step` or at rest. Returns `None` if it
    /// may read anything.
    fn fingerprint(&self, _stage: usize, _server: &Server, _step: Option<LastStep>) -> Option<u64> {
        None
    }

    /// Estimates the cost of [`advance`](Condition::advance), in units of about one step of the core.
    fn cost(&self, _progress: &Progress, _servers: &[&Server]) -> u64 {
        0
    }
}

/// One way in which an execution has met the first stages of a sequence. The default has met none.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// Number of stages that were met.
    pub stage: usize,
    /// Servers that the next stage does not read, unless they move. There is one bit for each, starting with `n1`.
    pub ignored: u32,
    /// Hash of the other fields.
    pub key: u64,
    /// Values that the later stages need from the earlier ones. Only the condition reads them.
    pub memory: Option<Arc<dyn Any + Send + Sync>>,
}

/// The result of evaluating one stage.
#[derive(Clone, Debug, Default)]
pub struct Advance {
    /// Closeness to meeting the whole condition.
    pub closeness: Closeness,
    /// The ways in which the stage is met, unless it is the last one.
    pub next: Vec<Progress>,
}

/// The closeness of a state to meeting a [`Condition`]. A greater value is closer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Closeness {
    /// True if the condition is met.
    pub is_met: bool,
    /// Number of earlier stages that were met.
    pub stage: usize,
    /// Share of the current stage that is true.
    pub percent: u32,
    /// Its parts that are true, with one bit for each.
    pub parts: u64,
}

/// A state of an execution.
#[derive(Clone, Debug)]
pub struct Moment<'a> {
    /// The servers, starting with `n1`.
    pub servers: Vec<&'a Server>,
    /// The step that has led there, unless it is the initial state.
    pub step: Option<LastStep<'a>>,
}

/// The step that has led to a state.
#[derive(Clone, Copy, Debug)]
pub struct LastStep<'a> {
    /// The server that has taken the step, as it was before.
    pub before: &'a Server,
    /// The event that it has handled.
    pub event: &'a Event,
}

impl LastStep<'_> {
    /// Returns whether the step was a crash and a restart.
    pub fn is_restart(&self) -> bool {
        matches!(self.event, Event::Fault(fault) if fault.is_restart())
    }
}
