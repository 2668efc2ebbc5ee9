//! Looks for nodes that have equal views, and still behave differently.
//!
//! The audit runs the cluster at random. If a node reaches a view that a node with the same id has reached before, by
//! other events, it tests whether the rest of the execution would have been the same for that one.
//!
//! An input without a visible effect may still change something that the view omits, such as a counter of ticks. So the
//! audit also repeats such inputs many times in a row.

use std::collections::hash_map::Entry::{Occupied, Vacant};
use std::collections::{BTreeSet, HashMap};
use std::fmt::Debug;
use std::sync::Arc;

use raftlab_engine::Error;
use raftlab_engine::internal::{NetworkKind, Print, Random, catch, sort_short};

use super::actor::{EventOf, InputOf, Replay, Sent, actor_id, happen};
use super::execution::{Execution, Path, Step};
use super::{Event, Node, Nodes};

/// Number of random executions before each exploration.
pub(super) const EXECUTIONS: u64 = 500;
/// Number of panics that end the audit before an exploration. The exploration will find them, and each can be slow.
pub(super) const PANICS_MAX: u64 = 5;
/// Sampling rate: the audit compares about one in this many pairs of nodes with equal views.
const SAMPLE_EVERY: usize = 4;
/// Numbers of times that an input without a visible effect is repeated.
const REPETITIONS: [usize; 8] = [1, 1, 2, 3, 5, 10, 30, 200];
/// Maximum number of events in an execution.
const EVENTS_MAX: usize = 100;
/// While a message can arrive, inputs and restarts are considered in only one of this many steps.
const INPUTS_ONE_IN: usize = 8;
/// A message that has arrived is considered again in only one of this many steps. Otherwise, most would be duplicates.
const DUPLICATES_ONE_IN: usize = 8;
/// Number of characters that an error quotes of a view or a message.
const EXCERPT_CHARS: usize = 56;

/// Inputs without a visible effect, by the node's id and the hash of its view.
type Idle<N> = HashMap<(u64, u128), BTreeSet<InputOf<N>>>;

/// Events of one node in one execution, also those without an effect.
struct History<N: Node> {
    id: u64,
    events: Vec<EventOf<N>>,
    /// Hashes of the views after the start and after each event.
    views: Vec<u128>,
    /// Deliveries for which [`Node::is_dead`] has returned true at any time.
    dead: BTreeSet<EventOf<N>>,
}

/// Outcome of an event at a node.
struct Observation<N: Node> {
    view: N::View,
    /// Inputs that are possible after the event.
    inputs: Vec<InputOf<N>>,
    sent: Sent<N>,
}

/// The first events that led to each view, by the node's id and the hash of the view.
type KnownViews<N> = HashMap<(u64, u128), Vec<EventOf<N>>>;

/// Statistics of an [audit](Nodes::audit). If `compared` is low, an audit without errors proves little.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Audit {
    /// Number of events in all executions.
    pub events: u64,
    /// Number of pairs of nodes that had equal views after different events, and were compared from there on.
    pub compared: u64,
    /// Number of executions that ended with a panic.
    pub panics: u64,
}

impl<N: Node> Nodes<N> {
    /// Looks for nodes with equal [views](Node::view) that behave differently, in this many random executions. Every
    /// exploration starts with such an audit.
    ///
    /// Inputs that do not change the view are repeated up to 200 times, to reveal a counter that the view omits. The
    /// audit also tests [`Node::is_dead`].
    ///
    /// # Errors
    ///
    /// Returns [`Error::View`] if it finds two such nodes, [`Error::NotRepeated`], or [`Error::NotDead`].
    pub fn audit(&self, executions: u64) -> Result<Audit, Error> {
        self.audit_until(executions, u64::MAX)
    }

    pub(super) fn audit_until(&self, executions: u64, panics_max: u64) -> Result<Audit, Error> {
        let mut audit = Audit::default();
        let mut known = KnownViews::<N>::new();
        let mut idle = Idle::<N>::new();
        let mut random = Random(0);

        for _ in 0..executions {
            let mut run = Run::start(self, &mut idle);
            let has_panicked = !run.finish(&mut random)?;
            audit.panics += u64::from(has_panicked);
            if audit.panics == panics_max {
                break;
            }

            let histories = run.histories;
            if !histories.is_empty() {
                let history = &histories[random.below(histories.len())];
                self.repeat(history)?;
                self.repeat_idle_input(history, &idle, &mut random)?;
            }
            for history in &histories {
                audit.events += history.events.len() as u64;
                audit.compared += self.compare_with_known(history, &mut known, &mut random)?;
            }
        }
        Ok(audit)
    }

    /// Tests that two new nodes do the same with the same events.
    fn repeat(&self, history: &History<N>) -> Result<(), Error> {
        let [first, second] = [(); 2].map(|()| self.outcomes(history.id, &[], &history.events));
        difference(&first, &second).map_or(Ok(()), |how| Err(Error::NotRepeated(how)))
    }

    /// Adds the views of a history to `known`. If other events have led to one of these views before, tests that the
    /// rest of the history would have been the same after them. Only a sample of such views is tested. Returns the
    /// number of tests.
    fn compare_with_known(
        &self,
        history: &History<N>,
        known: &mut KnownViews<N>,
        random: &mut Random,
    ) -> Result<u64, Error> {
        let mut compared = 0;
        for (moment, view) in history.views.iter().enumerate() {
            let (past, future) = history.events.split_at(moment);
            match known.entry((history.id, *view)) {
                Vacant(entry) => {
                    entry.insert(past.to_vec());
                }
                Occupied(entry) => {
                    let other_past = entry.get();
                    if *other_past != past && random.below(SAMPLE_EVERY) == 0 {
                        compared += 1;
                        self.compare(history.id, [past, other_past], future)?;
                    }
                }
            }
        }
        Ok(compared)
    }

    /// Repeats an input without a visible effect at a random moment. Neither the repetitions nor the rest of the
    /// execution may depend on how often the node has had that input.
    fn repeat_idle_input(
        &self,
        history: &History<N>,
        idle: &Idle<N>,
        random: &mut Random,
    ) -> Result<(), Error> {
        let moment = random.below(history.views.len());
        let Some(inputs) = idle.get(&(history.id, history.views[moment])) else {
            return Ok(());
        };
        let Some(input) = inputs.iter().nth(random.below(inputs.len())) else {
            return Ok(());
        };
        let count = REPETITIONS[random.below(REPETITIONS.len())];
        let repeated = vec![Event::Input(input.clone()); count];

        let (past, future) = history.events.split_at(moment);
        let past_with_one = [past, &repeated[..1]].concat();
        self.compare(history.id, [past, &past_with_one], &repeated)?;

        let past_with_all = [past, &repeated].concat();
        self.compare(history.id, [past, &past_with_all], future)
    }

    /// Returns an error if the two event lists in `pasts` give node `id` equal views, but different reactions to the
    /// events in `future`.
    fn compare(
        &self,
        id: u64,
        pasts: [&[EventOf<N>]; 2],
        future: &[EventOf<N>],
    ) -> Result<(), Error> {
        if self.differ(id, pasts, future) {
            Err(self.explain(id, pasts.map(<[_]>::to_vec), future))
        } else {
            Ok(())
        }
    }

    /// Replays `past` on a new node. Returns an observation of the node at that point, followed by the outcome of each
    /// event in `future`. A panic ends the list early.
    fn outcomes(&self, id: u64, past: &[EventOf<N>], future: &[EventOf<N>]) -> Vec<Observation<N>> {
        let mut outcomes = Vec::new();
        let run = || {
            let _printing = Print::Once.set();
            let actor = self.actor();
            let mut node = actor.recreate(id, past);
            outcomes.push(Observation::of(actor, &node, Vec::new()));

            for event in future {
                let (next, mut sent) = happen(node, event);
                node = next;

                // The order of messages matters only in a queue, and only among those to the same receiver.
                match NetworkKind::of(&self.model.init_network) {
                    NetworkKind::Queues => sort_short(&mut sent, |(a, _), (b, _)| a.cmp(b)),
                    NetworkKind::Set | NetworkKind::Bag => sort_short(&mut sent, Ord::cmp),
                }
                outcomes.push(Observation::of(actor, &node, sent));
            }
        };
        // A panic ends the list of outcomes. Its message is not compared.
        let _ = catch(run);
        outcomes
    }

    /// Returns whether the two event lists in `pasts` give node `id` equal views, but different reactions to `future`.
    fn differ(&self, id: u64, pasts: [&[EventOf<N>]; 2], future: &[EventOf<N>]) -> bool {
        let [first, second] = pasts.map(|past| self.outcomes(id, past, future));
        let (Some(first_start), Some(second_start)) = (first.first(), second.first()) else {
            return false;
        };
        first_start.view == second_start.view && first != second
    }

    /// Returns an error with as few events as possible that show the difference.
    fn explain(&self, id: u64, pasts: [Vec<EventOf<N>>; 2], future: &[EventOf<N>]) -> Error {
        let [mut first, mut second] = pasts;
        let mut future = future.to_vec();
        shorten(&mut future, |future| {
            self.differ(id, [&first, &second], future)
        });
        shorten(&mut first, |first| {
            self.differ(id, [first, &second], &future)
        });
        shorten(&mut second, |second| {
            self.differ(id, [&first, second], &future)
        });

        let first_outcomes = self.outcomes(id, &first, &future);
        let second_outcomes = self.outcomes(id, &second, &future);
        let Some(how) = difference(&first_outcomes, &second_outcomes) else {
            return Error::NotRepeated("a difference comes and goes".into());
        };

        Error::View(format!(
            "{how}. Add the variable that decides this.\n  n{id} has the same view after:{}\n  as after:{}\n  \
             The difference shows after:{}",
            list_events::<N>(&first),
            list_events::<N>(&second),
            list_events::<N>(&future),
        ))
    }
}

/// A random execution in progress.
struct Run<'a, N: Node> {
    execution: Execution<'a, N>,
    /// One history for each node.
    histories: Vec<History<N>>,
    /// Inputs that are not tried again.
    idle: &'a mut Idle<N>,
}

impl<'a, N: Node> Run<'a, N> {
    fn start(cluster: &'a Nodes<N>, idle: &'a mut Idle<N>) -> Run<'a, N> {
        let execution = Execution::start(cluster).without_properties();
        let histories = execution.ids().map(|id| History {
            id,
            events: Vec::new(),
            views: vec![execution.server(id).state.key],
            dead: BTreeSet::new(),
        });
        Run {
            histories: histories.collect(),
            execution,
            idle,
        }
    }

    /// Takes random steps until nothing more can happen. Returns false if a node panics.
    fn finish(&mut self, random: &mut Random) -> Result<bool, Error> {
        for _ in 0..EVENTS_MAX {
            let choices = self.choices(random);
            if choices.is_empty() {
                break;
            }
            if !self.take(&choices[random.below(choices.len())])? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the steps of which the next one is drawn.
    fn choices(&self, random: &mut Random) -> Path<N> {
        let execution = &self.execution;
        let allows_duplicates = random.below(DUPLICATES_ONE_IN) == 0;
        let is_useful = |step: &Arc<Step<N>>| match &step.event {
            Event::Input(input) => {
                let key = execution.server(step.server).state.key;
                let idle = self.idle.get(&(step.server, key));
                idle.is_none_or(|inputs| !inputs.contains(input))
            }
            Event::Deliver { .. } => {
                let has_arrived = execution
                    .flight_of(step)
                    .is_some_and(|flight| flight.has_arrived);
                (allows_duplicates || !has_arrived) && execution.overtaken_by(step).is_empty()
            }
            _ => true,
        };
        let mut choices = execution.choices();
        choices.retain(is_useful);

        // Messages usually arrive before anything else happens. Otherwise, elections would rarely succeed.
        let is_delivery = |step: &Arc<Step<N>>| matches!(step.event, Event::Deliver { .. });
        if random.below(INPUTS_ONE_IN) > 0 && choices.iter().any(is_delivery) {
            choices.retain(is_delivery);
        }
        choices
    }

    /// Takes a step. Returns false if the node panics.
    fn take(&mut self, step: &Arc<Step<N>>) -> Result<bool, Error> {
        self.note_dead_messages();
        let id = step.server;
        let before = Arc::clone(&self.execution.server(id).state);
        let has_panicked = self.execution.take(step).is_err();

        // A message that was declared dead must have no effect. Any other message that has one shows that its type is
        // still alive at this age, which is recorded.
        let after = self.execution.server(id);
        let is_ignored = !has_panicked && *after.state == *before && after.sent.is_empty();
        let history = &mut self.histories[usize::from(actor_id(id))];
        match &step.event {
            event if !is_ignored && history.dead.contains(event) => {
                return Err(Error::NotDead(format!("n{id} {}", describe(event))));
            }
            Event::Deliver { message, .. } if !is_ignored => {
                self.execution.cluster.record_effect(&before.view, message);
            }
            Event::Input(input) if is_ignored => {
                let inputs = self.idle.entry((id, before.key)).or_default();
                inputs.insert(input.clone());
            }
            _ => {}
        }

        if !has_panicked {
            history.events.push(step.event.clone());
            history.views.push(after.state.key);
        }
        Ok(!has_panicked)
    }

    fn note_dead_messages(&mut self) {
        for flight in &self.execution.flights {
            let Step { server, event } = &*flight.delivery;
            let view = &self.execution.server(*server).state.view;
            if let Event::Deliver { from, message } = event
                && self.execution.cluster.drops_dead
                && N::is_dead(view, *from, &message.value)
            {
                let history = &mut self.histories[usize::from(actor_id(*server))];
                history.dead.insert(event.clone());
            }
        }
    }
}

impl<N: Node> Observation<N> {
    /// Observes a node that has just sent these messages.
    fn of(actor: &Replay<N>, node: &N, sent: Sent<N>) -> Observation<N> {
        Observation {
            view: node.view(),
            inputs: actor.inputs(node),
            sent,
        }
    }
}

impl<N: Node> PartialEq for Observation<N> {
    fn eq(&self, other: &Self) -> bool {
        self.view == other.view && self.inputs == other.inputs && self.sent == other.sent
    }
}

/// Describes an event in one line.
fn describe<M: Debug, I: Debug>(event: &Event<M, I>) -> String {
    match event {
        Event::Deliver { from, message } => format!(
            "receives from n{from}: {:.EXCERPT_CHARS$}",
            format!("{message:?}")
        ),
        Event::Input(input) | Event::Read { input, .. } => format!("{input:?}"),
        Event::Restart => "crashes and restarts".to_string(),
    }
}

/// Lists events, each on a new line. Equal events in a row share one line.
fn list_events<N: Node>(events: &[EventOf<N>]) -> String {
    if events.is_empty() {
        return "\n    nothing".to_string();
    }

    let line = |run: &[EventOf<N>]| match run.len() {
        1 => format!("\n    {}", describe(&run[0])),
        count => format!("\n    {} ({count} times)", describe(&run[0])),
    };
    events.chunk_by(PartialEq::eq).map(line).collect()
}

/// Removes events from a list, as long as `holds` returns true for the rest.
fn shorten<E: Clone>(events: &mut Vec<E>, holds: impl Fn(&[E]) -> bool) {
    let mut previous_length = usize::MAX;
    while events.len() < previous_length {
        previous_length = events.len();
        for index in (0..previous_length).rev() {
            let mut fewer = events.clone();
            fewer.remove(index);
            if holds(&fewer) {
                *events = fewer;
            }
        }
    }
}

/// Names the first difference between two lists of outcomes of the same events, if there is one.
fn difference<N: Node>(first: &[Observation<N>], second: &[Observation<N>]) -> Option<String> {
    let Some((first, second)) = first
        .iter()
        .zip(second)
        .find(|(first, second)| first != second)
    else {
        return (first.len() != second.len()).then(|| "a node may or may not panic".to_string());
    };

    Some(if first.view != second.view {
        format!("a node gets {}", contrast(&first.view, &second.view))
    } else if first.sent != second.sent {
        format!("a node sends {}", contrast(&first.sent, &second.sent))
    } else {
        format!("a node offers {}", contrast(&first.inputs, &second.inputs))
    })
}

/// Quotes two `Debug` texts where they first differ, from the name of that field on.
fn contrast(first: &dyn Debug, second: &dyn Debug) -> String {
    let texts = [first, second].map(|value| format!("{value:?}"));
    let pairs = texts[0].chars().zip(texts[1].chars());
    let common: String = pairs.map_while(|(a, b)| (a == b).then_some(a)).collect();
    let up_to_name = &common[..common.rfind(": ").unwrap_or(0)];
    let start = up_to_name
        .trim_end_matches(|c: char| c.is_alphanumeric() || c == '_')
        .len();

    let field = &common[start..];
    let gap = if field.len() > EXCERPT_CHARS {
        "…"
    } else {
        ""
    };
    let [first, second] = texts.map(|text| {
        let rest = &text[common.len()..];
        let next_field = rest.find(": ").and_then(|colon| rest[..colon].rfind(", "));
        // Without a name before it, the difference is a whole element, such as a message.
        let end = next_field.filter(|_| !up_to_name.is_empty());
        let value = &rest[..end.unwrap_or(rest.len())];
        format!("`{field:.EXCERPT_CHARS$}{gap}{value:.EXCERPT_CHARS$}`")
    });
    format!("either {first} or {second}")
}
