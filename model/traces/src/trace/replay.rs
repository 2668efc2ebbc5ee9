//! Takes the steps of a trace on the core, which may have changed since the trace was written.

use raftlab_actors::RaftModel;
use raftlab_common::suggest;

use super::{MISTAKE, REMARK, Recorded, Trace, TraceError, columns};
use crate::execution::Execution;
use crate::explain::Reason;

/// The result of taking the steps of a trace.
#[derive(Debug)]
pub struct Replay {
    /// The steps that were taken. They end at the violation, even if it comes earlier than in the trace.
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
    /// The next step of the trace is no longer possible.
    Impossible(TraceError),
}

impl Trace {
    /// Takes as many steps of the trace as are possible, up to its violation.
    ///
    /// # Errors
    ///
    /// Fails if a fact that counts is missing or invalid.
    pub fn attempt(&self) -> Result<Replay, TraceError> {
        let model = RaftModel::new(self.setup()?);
        let violated = self.violated()?;
        let is_violated = |execution: &Execution| {
            violated.is_some_and(|property| execution.violation(property).is_some())
        };

        let mut execution = Execution::at(&model, model.initial());
        let mut steps = self.steps.iter();
        let outcome = loop {
            match steps.next() {
                _ if is_violated(&execution) => break Outcome::Reproduced,
                None if violated.is_none() => break Outcome::Reproduced,
                None => break Outcome::NoLongerOccurs,
                Some(step) if execution.take(&model, &step.label).is_none() => {
                    break Outcome::Impossible(impossible(&model, &execution, step));
                }
                Some(_) => {}
            }
        };

        if let Some(property) = violated.filter(|_| outcome == Outcome::Reproduced) {
            execution.mark_broken_invariants(model.setup(), property);
        }
        self.mark_as_written(&mut execution);
        self.add_remarks(&mut execution);
        Ok(Replay { execution, outcome })
    }

    /// Takes the steps of the trace, whether its violation occurs or not.
    ///
    /// # Errors
    ///
    /// Fails if the trace is invalid, or a step is not possible.
    pub fn execute(&self) -> Result<Execution, TraceError> {
        let Replay { execution, outcome } = self.attempt()?;
        match outcome {
            Outcome::Impossible(error) => Err(error),
            Outcome::Reproduced | Outcome::NoLongerOccurs => Ok(execution),
        }
    }

    /// Takes the steps of a trace that must reproduce.
    ///
    /// # Errors
    ///
    /// Fails if the trace is invalid, a step is not possible, or the violation does not occur.
    pub fn replay(&self) -> Result<Execution, TraceError> {
        let Replay { execution, outcome } = self.attempt()?;
        match outcome {
            Outcome::Reproduced => Ok(execution),
            Outcome::NoLongerOccurs => {
                Err(self.error("violates", "the violation no longer occurs"))
            }
            Outcome::Impossible(error) => Err(error),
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
fn impossible(model: &RaftModel, execution: &Execution, step: &Recorded) -> TraceError {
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

    let number = execution.steps.len() + 1;
    let reason = format!(
        "step {number}, `{}`, is no longer possible{hint}",
        step.label
    );
    TraceError::new(step.line, reason)
}
