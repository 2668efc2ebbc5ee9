//! Looks for nodes that have equal views, and still behave differently.
//!
//! The audit runs the cluster at random. If a node reaches a view that a node with the same id has reached before, by
//! other events, it tests whether the rest of the execution would have been the same for that one.
//!
//! An input without a visible effect may still change something that the view omits, such as a counter of ticks. So the
//! audit also repeats such inputs many times in a row.

use std::collections::HashMap;
use std::collections::hash_map::Entry::{Occupied, Vacant};

use super::actor::{EventOf, happen};
use super::execution::{History, Idle, Observation, describe, execute};
use super::{Event, Node, Nodes};
use crate::api::error::Error;
use crate::api::system::show;
use crate::compile::inbox::NetworkKind;
use crate::compile::sort::sort_short;
use crate::panics::{Print, catch};
use crate::store::hash::Random;

/// Number of random executions before each exploration.
pub(super) const EXECUTIONS: u64 = 500;
/// Number of panics that end the audit before an exploration. The exploration will find them, and each can be slow.
pub(super) const PANICS_MAX: u64 = 5;
/// Sampling rate: the audit compares about one in this many pairs of nodes with equal views.
const SAMPLE_EVERY: usize = 4;
/// Numbers of times that an input without a visible effect is repeated.
const REPETITIONS: [usize; 8] = [1, 1, 2, 3, 5, 10, 30, 200];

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
    /// Returns [`Error::View`] if it finds two such nodes, or [`Error::NotDead`].
    pub fn audit(&self, executions: u64) -> Result<Audit, Error> {
        self.audit_until(executions, u64::MAX)
    }

    pub(super) fn audit_until(&self, executions: u64, panics_max: u64) -> Result<Audit, Error> {
        let mut audit = Audit::default();
        let mut known: HashMap<(u64, u128), Vec<EventOf<N>>> = HashMap::new();
        let (mut random, mut idle) = (Random(0), Idle::<N>::new());
        for _ in 0..executions {
            let (histories, has_panicked) = execute(self, &mut random, &mut idle)?;
            audit.panics += u64::from(has_panicked);
            if audit.panics == panics_max {
                break;
            }
            if !histories.is_empty() {
                self.repeat_idle_input(
                    &histories[random.below(histories.len())],
                    &idle,
                    &mut random,
                )?;
            }
            for history in histories {
                audit.events += history.events.len() as u64;
                for (at, view) in history.views.iter().enumerate() {
                    let (past, future) = history.events.split_at(at);
                    match known.entry((history.id, *view)) {
                        Vacant(place) => drop(place.insert(past.to_vec())),
                        Occupied(other)
                            if *other.get() != past && random.below(SAMPLE_EVERY) == 0 =>
                        {
                            audit.compared += 1;
                            self.compare(history.id, [past, other.get()], future)?;
                        }
                        Occupied(_) => {}
                    }
                }
            }
        }
        Ok(audit)
    }

    /// Repeats an input without a visible effect at a random moment. Neither the repetitions nor the rest of the
    /// execution may depend on how often the node has had that input.
    fn repeat_idle_input(
        &self,
        history: &History<N>,
        idle: &Idle<N>,
        random: &mut Random,
    ) -> Result<(), Error> {
        let at = random.below(history.views.len());
        let inputs = idle.get(&(history.id, history.views[at]));
        let Some(input) = inputs.and_then(|inputs| inputs.iter().nth(random.below(inputs.len())))
        else {
            return Ok(());
        };
        let repeated =
            vec![Event::Input(input.clone()); REPETITIONS[random.below(REPETITIONS.len())]];
        let (past, future) = history.events.split_at(at);
        self.compare(
            history.id,
            [past, &[past, &repeated[..1]].concat()],
            &repeated,
        )?;
        self.compare(history.id, [past, &[past, &repeated].concat()], future)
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

    /// Replays `past` on a new node, and returns the outcome of each event in `future`. A panic ends the list early.
    fn outcomes(&self, id: u64, past: &[EventOf<N>], future: &[EventOf<N>]) -> Vec<Observation<N>> {
        let mut outcomes = Vec::new();
        let run = || {
            let (_printing, actor) = (Print::Once.set(), &self.model.actors[0]);
            let mut node = actor.recreate(id, past);
            outcomes.push((node.view(), actor.inputs(&node), Vec::new()));
            for event in future {
                let (next, mut sent) = happen(node, event);
                node = next;
                match NetworkKind::of(&self.model.init_network) {
                    NetworkKind::Queues => sort_short(&mut sent, |a, b| a.0.cmp(&b.0)),
                    NetworkKind::Set | NetworkKind::Bag => sort_short(&mut sent, Ord::cmp),
                }
                outcomes.push((node.view(), actor.inputs(&node), sent));
            }
        };
        // A panic ends the list of outcomes. Its message is not compared.
        let _ = catch(run);
        outcomes
    }

    /// Returns whether the two event lists in `pasts` give node `id` equal views, but different reactions to `future`.
    fn differ(&self, id: u64, pasts: [&[EventOf<N>]; 2], future: &[EventOf<N>]) -> bool {
        let [one, other] = pasts.map(|past| self.outcomes(id, past, future));
        let view = |outcomes: &[Observation<N>]| outcomes.first().map(|(view, ..)| view.clone());
        view(&one).is_some() && view(&one) == view(&other) && one != other
    }

    /// Returns an error with as few events as possible that show the difference.
    fn explain(&self, id: u64, pasts: [Vec<EventOf<N>>; 2], future: &[EventOf<N>]) -> Error {
        let [mut one, mut other] = pasts;
        let mut future = future.to_vec();
        shorten(&mut future, |future| {
            self.differ(id, [&one, &other], future)
        });
        shorten(&mut one, |one| self.differ(id, [one, &other], &future));
        shorten(&mut other, |other| self.differ(id, [&one, other], &future));
        let [was, is] = [&one, &other].map(|past| self.outcomes(id, past, &future));
        let pairs = was
            .iter()
            .map(Some)
            .chain([None])
            .zip(is.iter().map(Some).chain([None]));
        let (a, b) = pairs
            .into_iter()
            .find(|(a, b)| a != b)
            .expect("a difference");
        let list = |events: &[EventOf<N>]| {
            let line = |same: &[EventOf<N>]| match same.len() {
                1 => format!("\n    {}", describe(&same[0])),
                count => format!("\n    {} ({count} times)", describe(&same[0])),
            };
            let lines: Vec<_> = events.chunk_by(PartialEq::eq).map(line).collect();
            if lines.is_empty() {
                "\n    nothing".to_string()
            } else {
                lines.concat()
            }
        };
        Error::View(format!(
            "n{id} had the view\n    {:?}\n  after these events:{}\n  and also after these:{}\n  \
             With the next events, it does different things:{}\n  {}",
            was[0].0,
            list(&one),
            list(&other),
            list(&future),
            difference::<N>(a, b)
        ))
    }
}

/// Removes events from a list, as long as `holds` returns true for the rest.
fn shorten<E: Clone>(events: &mut Vec<E>, holds: impl Fn(&[E]) -> bool) {
    let mut before = usize::MAX;
    while events.len() < before {
        before = events.len();
        for at in (0..before).rev() {
            let mut fewer = events.clone();
            fewer.remove(at);
            if holds(&fewer) {
                *events = fewer;
            }
        }
    }
}

/// Names the first difference between two outcomes of the same event.
fn difference<N: Node>(a: Option<&Observation<N>>, b: Option<&Observation<N>>) -> String {
    let (Some(a), Some(b)) = (a, b) else {
        return "One of the two panics.".to_string();
    };
    let [of_a, of_b] = [a, b].map(|(view, ..)| show::fields(view).fields);
    let fields = of_a.iter().zip(&of_b).find(|(a, b)| a != b);
    match fields {
        Some((a, b)) => format!("Its view then has `{a}` or `{b}`."),
        None if a.2 != b.2 => format!("It then sends {:?} or {:?}.", a.2, b.2),
        None => format!("Its possible inputs are then {:?} or {:?}.", a.1, b.1),
    }
}
