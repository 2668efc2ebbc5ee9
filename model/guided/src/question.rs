//! Evaluates a question after each step, with a cache.

use std::rc::Rc;

use raftlab_actors::{Advance, Closeness, Condition, LastStep, Progress, Property};
use raftlab_common::random::Rng;

use crate::Work;
use crate::cluster::{EventId, Local, LocalId, Map};
use crate::judge::{hash, servers};

/// Work of reading one server, and of each unit of the question's own cost.
const VIEW_WORK: Work = 8;
const INTERPRETER_WORK: Work = 14;

/// The step that has led to a position.
#[derive(Clone, Copy)]
pub(crate) struct Moved<'a> {
    /// Position of the server that has taken the step.
    pub at: usize,
    pub before: LocalId,
    pub event: EventId,
    pub step: LastStep<'a>,
}

/// The parts of a step that a question can read: the earlier state, whether it is a restart, and perhaps the event.
type StepKey = (LocalId, bool, Option<EventId>);

/// A question, and its results in one world so far.
pub(crate) struct Questioner {
    pub property: &'static Property,
    condition: &'static dyn Condition,
    /// Results of the condition's methods with these names. Every step needs them.
    pub needs_history: bool,
    pub reads_steps: bool,
    /// Fingerprints of what a stage reads of a server: at rest, or after its step.
    views: Map<(usize, LocalId, Option<StepKey>), u64>,
    /// Results by the hash of these fingerprints, and of the progress.
    results: Map<u64, Rc<Advance>>,
    /// Highest number of stages of a sequence that an execution has met.
    pub stages_met: usize,
    /// Work so far, without the evaluations.
    pub work: Work,
    /// Each evaluation, by the key of its result, with its work unless an earlier visit has made it.
    pub evaluations: Vec<(u64, Work)>,
    /// Sum of that work.
    pub evaluation_work: Work,
}

impl Questioner {
    pub fn new(property: &'static Property, condition: &'static dyn Condition) -> Questioner {
        Questioner {
            property,
            condition,
            needs_history: condition.needs_history(),
            reads_steps: condition.reads_steps(),
            views: Map::default(),
            results: Map::default(),
            stages_met: 0,
            work: 0,
            evaluations: Vec::new(),
            evaluation_work: 0,
        }
    }

    /// Evaluates the question on the servers with these `ids`: at rest, and for the step that has led there. It goes on
    /// from the start, and from each progress that the execution has made. The result has only new progress.
    pub fn ask(
        &mut self,
        made: &[Progress],
        ids: &[LocalId],
        locals: &[Local],
        moved: Option<Moved>,
    ) -> Advance {
        let moved = moved.filter(|_| self.reads_steps);
        let steps = std::iter::once(None).chain(moved.map(Some));
        self.work += made.len() as Work;

        let mut all = Advance::default();
        for progress in [Progress::default()].iter().chain(made) {
            for step in steps.clone() {
                let advance = self.advance(progress, ids, locals, step);
                all.closeness = all.closeness.max(advance.closeness);
                for next in &advance.next {
                    if made
                        .iter()
                        .chain(&all.next)
                        .all(|known| known.key != next.key)
                    {
                        all.next.push(next.clone());
                    }
                }
            }
        }

        for Progress { stage, .. } in &all.next {
            let next_stage = Closeness {
                stage: *stage,
                ..Closeness::default()
            };
            all.closeness = all.closeness.max(next_stage);
        }
        self.stages_met = self.stages_met.max(all.closeness.stage);
        all
    }

    fn advance(
        &mut self,
        progress: &Progress,
        ids: &[LocalId],
        locals: &[Local],
        moved: Option<Moved>,
    ) -> Rc<Advance> {
        // One expression cannot depend on the order of the servers. A sequence must tell them apart.
        let is_sequence = self.condition.stages() > 1;
        let mut key = progress.key;
        for (position, id) in ids.iter().enumerate() {
            let own_step = moved.filter(|moved| moved.at == position);
            if own_step.is_none() && progress.ignored & (1 << position) != 0 {
                continue;
            }
            let view = self.view(progress.stage, *id, locals, own_step);
            key = if is_sequence {
                hash((key, position, view))
            } else {
                key.wrapping_add(view)
            };
        }

        Rc::clone(self.results.entry(key).or_insert_with(|| {
            let servers = servers(ids, locals);
            let work = INTERPRETER_WORK * self.condition.cost(progress, &servers);
            self.work += 1;
            self.evaluation_work += work;
            self.evaluations.push((key, work));

            let step = moved.map(|moved| moved.step);
            self.condition.advance(progress, &servers, step).into()
        }))
    }

    /// Returns the fingerprint of what a `stage` reads of one server.
    fn view(
        &mut self,
        stage: usize,
        id: LocalId,
        locals: &[Local],
        own_step: Option<Moved>,
    ) -> u64 {
        let step_key = own_step.map(|moved| {
            let event = self.needs_history.then_some(moved.event);
            (moved.before, moved.step.is_restart(), event)
        });
        *self.views.entry((stage, id, step_key)).or_insert_with(|| {
            self.work += VIEW_WORK;
            let server = &locals[id.index()].server;
            let view = self
                .condition
                .fingerprint(stage, server, own_step.map(|moved| moved.step));
            view.unwrap_or_else(|| hash((id, step_key)))
        })
    }
}

/// Draws one of the `stages` of a sequence, which are in order. Half of the time it is the last one. But that may be a
/// dead end, so the earlier ones get the other half.
pub(crate) fn late_stage<T: Copy>(stages: &[T], rng: &mut Rng) -> T {
    let last = stages.len() - 1;
    if last == 0 || rng.one_in(2) {
        return stages[last];
    }
    let later_of_two = rng.below(stages.len()).max(rng.below(stages.len()));
    stages[later_of_two]
}
