//! The worlds in which `check ask --from` continues a saved trace.

use raftlab_actors::{Bounds, Kind, RaftModel, Setup};
use raftlab_common::Failure;
use raftlab_traces::execution::Execution;

use crate::cli::BoundsArgs;
use crate::request::Start;

impl Start {
    /// Fails if the trace is not possible with the `given` bounds and the disabled rule, or has fewer than `servers_min`.
    pub(super) fn check(&self, given: &BoundsArgs, servers_min: usize) -> Result<(), Failure> {
        let bounds = given.over(&self.setup.bounds)?;
        if bounds.servers < servers_min {
            return Err(Failure::usage(format!(
                "the question names {servers_min} different servers, but the trace has only {}",
                bounds.servers
            )));
        }

        let model = RaftModel::new(Setup {
            bounds,
            ..self.setup.clone()
        });
        let mut execution = Execution::at(&model, model.initial());
        for (number, step) in (1..).zip(&self.execution.steps) {
            if execution.take(&model, &step.label).is_none() {
                return Err(Failure::usage(format!(
                    "step {number} of the trace, `{}`, is not possible with your options. Bounds count from the start of the \
                     trace, whose own are `{}`",
                    step.label, self.setup.bounds
                )));
            }
        }
        Ok(())
    }

    /// Returns the world of the trace, with room for as much more as a `drawn` world has. Its settings stay, because the
    /// steps of the trace would not be possible with others.
    pub(super) fn continued_in(&self, drawn: &Bounds) -> Bounds {
        let mut drawn = drawn.clone();
        let mut bounds = self.setup.bounds.clone();
        for kind in Kind::ALL {
            if let Some((limit, more)) = bounds.limit_mut(kind).zip(drawn.limit_mut(kind)) {
                *limit += *more;
            }
        }
        if let Some(lease) = bounds.lease() {
            let two_promises = u32::try_from(2 * lease.promise.0).unwrap_or(0);
            bounds.max_ticks += two_promises.min(drawn.max_ticks);
        }
        Bounds {
            max_term: bounds.max_term + drawn.max_term - 1,
            max_timeouts: None,
            ..bounds
        }
    }
}
