//! Takes the steps of a trace on the core, which may have changed since the trace was written.

use raftlab_actors::{Property, RaftModel};
use raftlab_common::suggest;

use super::shelf::Shelf;
use super::{
    MISTAKE, NO_RULE, QUESTION, REMARK, Recorded, Trace, TraceError, columns, redefinition,
};
use crate::execution::Execution;
use crate::explain::Reason;

/// Number of steps that a long replay takes at a time. It treats a trace of up to twice as many as a whole.
const PART: usize = 100;

/// The result of taking the steps of a trace.
#[derive(Debug)]
pub struct Replay {
    /// The steps that were taken. They end at the violation, even if it comes earlier than in the trace. The later states
    /// of a long trace lack the messages in flight that their next steps do not need.
    pub execution: Execution,
    /// How they have ended.
    pub outcome: Outcome,
}

/// The ending of a replay.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The violation still occurs. If the trace has none, all its steps are possible.
    Reproduced,
    /// All steps are possible, but the violation no longer occurs.
    NoLongerOccurs,
    /// All steps are possible, and the property holds, but not because of a fix: the rule is still disabled.
    Outdated,
    /// The next step of the trace is no longer possible. The labels are those of the steps that are.
    Impossible(TraceError, Vec<String>),
}

impl Trace {
    /// Takes as many steps of the trace as are possible, up to its violation, in order to draw them. Of a long trace, the
    /// first steps are [forgotten](Execution::forgotten).
    ///
    /// # Errors
    ///
    /// Fails if a fact that counts is missing or invalid.
    pub fn attempt(&self) -> Result<Replay, TraceError> {
        // These facts refer to earlier steps.
        let keys = [QUESTION, REMARK, MISTAKE];
        let may_forget = keys.iter().all(|key| self.fact(key).is_none());
        self.take_steps(may_forget)
    }

    /// Like [`attempt`](Trace::attempt), but keeps every step.
    ///
    /// # Errors
    ///
    /// Fails if a fact that counts is missing or invalid.
    pub fn attempt_whole(&self) -> Result<Replay, TraceError> {
        self.take_steps(false)
    }

    /// Returns whether the file has an `end` line with its number of steps.
    pub fn is_complete(&self) -> bool {
        self.stated_steps == Some(self.steps.len())
    }

    fn take_steps(&self, may_forget: bool) -> Result<Replay, TraceError> {
        let model = RaftModel::new(self.setup()?);
        let violated = self.violated()?;

        let mut execution = Execution::at(&model, model.initial());
        let mut waiting = Shelf::default();
        let outcome = loop {
            if violated.is_some_and(|property| execution.violation(property).is_some()) {
                break Outcome::Reproduced;
            }
            let taken = execution.step_count();
            let Some(step) = self.steps.get(taken) else {
                break violated.map_or(Outcome::Reproduced, |property| self.holding(property));
            };

            // Keep the cost of a step from growing with the number of steps before it.
            if taken >= 2 * PART && taken.is_multiple_of(PART) {
                let next_steps = &self.steps[taken..self.steps.len().min(taken + PART)];
                waiting.exchange(execution.last_mut().network_mut(), next_steps);
                if may_forget {
                    execution.forget(PART);
                }
            }

            if execution.take(&model, &step.label).is_none() {
                break impossible(&model, &execution, step);
            }
        };

        if let Some(property) = violated.filter(|_| outcome == Outcome::Reproduced) {
            execution.mark_broken_invariants(model.setup(), property);
        }
        self.mark_as_written(&mut execution);
        self.add_remarks(&mut execution);
        Ok(Replay { execution, outcome })
    }

    /// Returns the outcome if the `property` of the trace holds after all its steps.
    fn holding(&self, property: &Property) -> Outcome {
        // Missing steps would explain it, too.
        let is_unexplained = self.is_complete() || redefinition(property).is_some();
        if self.name("rule") != NO_RULE && is_unexplained {
            Outcome::Outdated
        } else {
            Outcome::NoLongerOccurs
        }
    }

    /// Takes the steps of the trace, whether its violation occurs or not.
    ///
    /// # Errors
    ///
    /// Fails if the trace is invalid, or a step is not possible.
    pub fn execute(&self) -> Result<Execution, TraceError> {
        let Replay { execution, outcome } = self.attempt_whole()?;
        match outcome {
            Outcome::Impossible(error, _) => Err(error),
            Outcome::Reproduced | Outcome::NoLongerOccurs | Outcome::Outdated => Ok(execution),
        }
    }

    /// Takes the steps of a trace that must reproduce.
    ///
    /// # Errors
    ///
    /// Fails if the trace is invalid, a step is not possible, or the violation does not occur.
    pub fn replay(&self) -> Result<Execution, TraceError> {
        let Replay { execution, outcome } = self.attempt_whole()?;
        match outcome {
            Outcome::Reproduced => Ok(execution),
            Outcome::NoLongerOccurs | Outcome::Outdated => {
                Err(self.error("violates", "this property holds after the last step"))
            }
            Outcome::Impossible(error, _) => Err(error),
        }
    }

    /// Returns the facts with this key as the index of a step and a sentence. Those that name no step are left out.
    fn sentences(&self, key: &'static str) -> impl Iterator<Item = (usize, &str)> {
        let facts = self.all_facts(key).map(columns);
        facts.filter_map(|(number, sentence)| {
            Some((number.parse::<usize>().ok()?.checked_sub(1)?, sentence))
        })
    }

    /// Adds the [`REMARK`]s of the header to their steps.
    fn add_remarks(&self, execution: &mut Execution) {
        for (index, sentence) in self.sentences(REMARK) {
            if let Some(step) = execution.steps.get_mut(index) {
                step.reasons.push(Reason::remark(sentence).notable());
            }
        }
    }

    /// Replaces the marks of `execution` by those in the header, if that has any, and each is at a faulty step.
    fn mark_as_written(&self, execution: &mut Execution) {
        let written: Vec<_> = self.sentences(MISTAKE).collect();
        let is_faulty = |index: usize| {
            execution
                .steps
                .get(index)
                .is_some_and(|step| step.mistake.is_some())
        };
        if written.is_empty() || !written.iter().all(|(index, _)| is_faulty(*index)) {
            return;
        }

        for step in &mut execution.steps {
            step.mistake = None;
        }
        for (index, sentence) in written {
            execution.steps[index].mistake = Some(format!("The mistake: {sentence}"));
        }
    }
}

/// Says that a `step` cannot follow an `execution`, and which similar one can.
fn impossible(model: &RaftModel, execution: &Execution, step: &Recorded) -> Outcome {
    let possible = model.successors(execution.last());
    let labels: Vec<_> = possible
        .iter()
        .map(|(action, _)| raftlab_actors::label(action))
        .collect();
    let similar = suggest::similar(&step.label, labels.iter().map(String::as_str));
    let hint = match similar.first() {
        Some(label) => format!("; a possible step is `{label}`"),
        None => String::new(),
    };

    let number = execution.step_count() + 1;
    let reason = format!(
        "step {number}, `{}`, is no longer possible{hint}",
        step.label
    );
    Outcome::Impossible(TraceError::new(step.line, reason), labels)
}
