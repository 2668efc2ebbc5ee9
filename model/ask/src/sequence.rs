//! Expressions that must become true one after another, as a condition of the model. A plain question has only one.
//!
//! Each must be true after a later step than the one before it. When one is true, the execution has made *progress*: it
//! remembers the chosen servers, and the values that later expressions read of this state. An execution can make many
//! different progresses, and each stays open.

use std::sync::Arc;

use raftlab_actors::{Advance, Closeness, Condition, LastStep, Moment, Progress, Server};

use crate::expression::{Choice, Explanation, Expression, Memory, Quantifier, fingerprint};
use crate::source::Mistake;
use crate::typecheck::{Field, NAMES, Origin};
use crate::variables::Datum;

/// The expressions of a question. It is met where the last one answers the question, or where any ends in an error.
#[derive(Debug)]
pub(crate) struct Sequence {
    pub stages: Vec<Expression>,
    /// Number of steps of servers at the start of an execution that the question does not see.
    pub skipped_steps: usize,
    /// For each stage, what it reads of the current state: for itself, and for later stages.
    reads: Vec<Vec<Origin>>,
}

/// A progress, and the numbers of the steps in which it was made.
type Way = (Progress, Vec<usize>);

impl Sequence {
    pub fn parse(
        texts: &[&str],
        quantifier: Quantifier,
        skipped_steps: usize,
    ) -> Result<Sequence, Mistake> {
        let numbered = texts.iter().enumerate();
        let stages = numbered.map(|(earlier, text)| Expression::parse(text, quantifier, earlier));
        let mut sequence = Sequence {
            stages: stages.collect::<Result<_, _>>()?,
            skipped_steps,
            reads: Vec::new(),
        };

        for (stage, expression) in sequence.stages.iter().enumerate() {
            let own = expression.fields().filter(|field| field.at.is_none());
            let origins = own
                .chain(sequence.remembered(stage))
                .map(|field| field.origin)
                .collect();
            sequence.reads.push(origins);
        }
        Ok(sequence)
    }

    /// Returns how many different servers the expressions name.
    pub fn servers(&self) -> usize {
        let is_used = |name: &&str| {
            self.stages
                .iter()
                .any(|stage| stage.checked.names.contains(name))
        };
        NAMES.into_iter().filter(is_used).count()
    }

    /// Explains why the end of an execution meets the condition. Returns `None` if it does not.
    pub fn explain(&self, history: &[Moment]) -> Option<Explanation> {
        // The loss of a message is no step of a server. The step into the first state is not seen.
        let numbered = history.iter().enumerate();
        let of_servers = numbered.filter(|(number, moment)| *number == 0 || moment.step.is_some());
        let mut moments: Vec<_> = of_servers
            .skip(self.skipped_steps)
            .map(|(number, moment)| (number, moment.clone()))
            .collect();
        moments.first_mut()?.1.step = None;
        let (_, last) = moments.pop()?;

        let mut ways: Vec<Way> = vec![Way::default()];
        for (number, moment) in moments.iter().filter(|_| self.stages.len() > 1) {
            for (progress, steps) in ways.clone() {
                let advances =
                    [moment.step, None].map(|step| self.advance(&progress, &moment.servers, step));
                for next in advances.into_iter().flat_map(|advance| advance.next) {
                    if ways.iter().all(|(known, _)| known.key != next.key) {
                        ways.push((next, [&steps[..], &[*number]].concat()));
                    }
                }
            }
        }
        ways.iter().find_map(|way| self.explain_end(way, &last))
    }

    /// Explains why the `last` moment of an execution meets the condition, after this way there.
    fn explain_end(&self, (progress, steps): &Way, last: &Moment) -> Option<Explanation> {
        let Moment { servers, step } = last;
        let step = [*step, None]
            .into_iter()
            .find(|step| self.advance(progress, servers, *step).closeness.is_met)?;

        let expression = &self.stages[progress.stage];
        let scene = expression.scene(servers, step, &memory(progress));
        Some(Explanation {
            earlier_steps: steps.clone(),
            is_at_rest: step.is_none() && self.reads[progress.stage].iter().any(needs_step),
            ..expression.explain(&scene, servers)?
        })
    }

    /// Returns the fields that later stages read of the state in which a `stage` is met.
    fn remembered(&self, stage: usize) -> impl Iterator<Item = &Field> {
        let fields = self.stages.iter().flat_map(Expression::fields);
        fields.filter(move |field| field.at == Some(stage))
    }

    /// Returns the progress after the stage that follows `progress` is met, with the `chosen` ones of these `servers`.
    fn after(
        &self,
        progress: &Progress,
        chosen: Choice,
        servers: &[&Server],
        step: Option<LastStep>,
    ) -> Progress {
        let mut memory = Memory {
            chosen,
            ..Memory::clone(&memory(progress))
        };

        // Only what can be read is remembered, so that many executions have made the same progress.
        for field in self.remembered(progress.stage) {
            let values = memory.values.entry(field.name.clone());
            let values = values.or_insert_with(|| vec![Datum::Absent; servers.len()]);
            for position in (0..servers.len()).filter(|at| may_read(field, chosen, *at)) {
                values[position] = field.origin.value(servers[position], step);
            }
        }

        let stage = progress.stage + 1;
        let is_ignored = |position: &usize| {
            let mut fields = self.stages[stage].fields().chain(self.remembered(stage));
            !fields.any(|field| !field.is_of_step() && may_read(field, chosen, *position))
        };
        let ignored = (0..servers.len()).filter(is_ignored);
        Progress {
            stage,
            ignored: ignored.map(|position| 1 << position).sum(),
            key: short_fingerprint(&(stage, &memory)),
            memory: Some(Arc::new(memory)),
        }
    }
}

/// Returns whether a `field` may be read of the server at this `position`, now that some servers are `chosen`. The
/// fields of a step count as those of the first server.
fn may_read(field: &Field, chosen: Choice, position: usize) -> bool {
    if field.is_of_step() {
        return position == 0;
    }
    field.owners.iter().any(|owner| {
        let slot = NAMES.iter().position(|name| Some(*name) == *owner);
        slot.and_then(|slot| chosen[slot])
            .is_none_or(|only| only == position)
    })
}

impl Condition for Sequence {
    fn reads_steps(&self) -> bool {
        self.reads.iter().flatten().any(needs_step)
    }

    fn needs_history(&self) -> bool {
        let mut fields = self.stages.iter().flat_map(Expression::fields);
        let reads_events = fields.any(Field::is_of_step);
        reads_events || self.stages.len() > 1 || self.skipped_steps > 0
    }

    fn servers_read(&self) -> Option<usize> {
        let [only] = &self.stages[..] else {
            return None;
        };
        (!only.checked.reads_all && !self.reads_steps()).then_some(only.checked.names.len())
    }

    fn stages(&self) -> usize {
        self.stages.len()
    }

    fn is_met(&self, servers: &[&Server], step: Option<LastStep>) -> bool {
        match &self.stages[..] {
            [only] => only.is_decided_by(&only.scene(servers, step, &Memory::default())),
            _ => false,
        }
    }

    fn is_met_after(&self, history: &[Moment]) -> bool {
        self.explain(history).is_some()
    }

    fn advance(&self, progress: &Progress, servers: &[&Server], step: Option<LastStep>) -> Advance {
        let stage = progress.stage;
        let is_last = stage + 1 == self.stages.len();
        let expression = &self.stages[stage];

        let mut advance = Advance::default();
        for (choice, rating) in expression.rate(&expression.scene(servers, step, &memory(progress)))
        {
            advance.closeness = advance.closeness.max(Closeness {
                is_met: rating.is_error || (rating.is_answer && is_last),
                stage,
                percent: rating.percent,
                parts: rating.parts,
            });
            if rating.is_answer && !is_last {
                advance
                    .next
                    .push(self.after(progress, choice, servers, step));
            }
        }
        advance
    }

    fn fingerprint(&self, stage: usize, server: &Server, step: Option<LastStep>) -> Option<u64> {
        let values = self.reads[stage]
            .iter()
            .map(|origin| origin.value(server, step));
        Some(short_fingerprint(&values.collect::<Vec<_>>()))
    }

    fn cost(&self, progress: &Progress, servers: &[&Server]) -> u64 {
        self.stages[progress.stage].cost(memory(progress).chosen, servers)
    }
}

fn needs_step(origin: &Origin) -> bool {
    !matches!(origin, Origin::Now(_))
}

fn memory(progress: &Progress) -> Arc<Memory> {
    let memory = progress
        .memory
        .clone()
        .and_then(|memory| memory.downcast().ok());
    memory.unwrap_or_default()
}

fn short_fingerprint(value: &impl std::hash::Hash) -> u64 {
    (fingerprint(value) >> 64) as u64
}
