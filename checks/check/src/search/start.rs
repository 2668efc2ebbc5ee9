//! The saved trace at whose end `check ask --from` starts.

use std::path::Path;

use raftlab_actors::{Bounds, Kind, RaftModel, Setup};
use raftlab_common::Failure;
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_traces::trace::Trace;

use crate::cli::BoundsArgs;
use crate::commands::{invalid, read_trace};

/// The steps with which every answer begins.
#[derive(Clone)]
pub struct Start {
    pub execution: Execution,
    /// Disabled rule: that of the trace, or else the user's.
    pub rule: Option<&'static Counterexample>,
    /// World of the trace, with that rule.
    setup: Setup,
}

impl Start {
    /// Reads and replays a trace. `without` is the rule that the user has disabled.
    pub fn read(file: &Path, without: Option<&str>) -> Result<Start, Failure> {
        let trace = Trace::parse(&read_trace(file)?).map_err(|error| invalid(file, error))?;
        let execution = trace.execute().map_err(|error| invalid(file, error))?;
        let setup = trace.setup().map_err(|error| invalid(file, error))?;

        let own = setup.weakening.and_then(gallery::of_weakening);
        let given = without.map(gallery::find).transpose()?;
        if let Some((own, given)) = own.zip(given)
            && own.name != given.name
        {
            return Err(Failure::usage(format!(
                "this trace has the rule {} disabled, and only one rule can be: remove --without",
                own.name
            )));
        }

        // No property may stop a server at the end of a counterexample.
        let rule = own.or(given);
        let setup = Setup {
            weakening: rule.map(|rule| rule.weakening),
            focus: vec![&raftlab_actors::main_properties::ELECTION_SAFETY],
            ..setup
        };
        Ok(Start {
            execution,
            rule,
            setup,
        })
    }

    /// Returns the number of steps that are not the loss of a message.
    pub fn steps_of_servers(&self) -> usize {
        self.execution
            .steps
            .iter()
            .filter(|step| step.at.is_some())
            .count()
    }

    /// Fails if the trace is not possible with the `given` bounds and the disabled rule, or has fewer than `servers_min`.
    pub fn check(&self, given: &BoundsArgs, servers_min: usize) -> Result<(), Failure> {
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
    pub fn continued_in(&self, drawn: &Bounds) -> Bounds {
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

    /// Returns the bounds of the trace.
    pub fn bounds(&self) -> &Bounds {
        &self.setup.bounds
    }
}
