//! Repeats an execution in another world, or without some of its steps.
//!
//! Without an earlier step, terms and indexes may be lower, and with another feature, messages have other fields. The
//! steps then differ, but can still tell the same story.

use raftlab_actors::{Action, Event, Kind, Tick, actor_id, at};
use raftlab_common::sort::sort_short_by_key;

use crate::cluster::{Addressed, Cluster, EventId, Few, Position};

/// The events of an execution, each with the position of its server. Unlike a path, it belongs to no cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Story(Vec<(usize, Event)>);

impl Story {
    /// Returns the story of the model's `actions`. The loss of a message is no part of it.
    pub fn of_actions(actions: &[Action]) -> Story {
        let events = actions.iter().filter_map(at);
        Story(
            events
                .map(|(server, event)| (actor_id(server).into(), event))
                .collect(),
        )
    }

    /// Returns the story of a `path` in a `cluster`.
    pub fn of_path(path: &[EventId], cluster: &Cluster) -> Story {
        let events = path.iter().map(|id| cluster.event(*id));
        Story(events.map(|step| (step.at, step.event.clone())).collect())
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the story without its first steps, which are those of a `prefix`.
    pub fn after(mut self, prefix: &Story) -> Story {
        self.0.drain(..prefix.len());
        self
    }

    /// Returns the story of a world with atomic disks for one with buffered disks: each step but the last is followed by
    /// its writes, and by those that their confirmation causes.
    pub fn with_writes(&self) -> Story {
        let mut events = Vec::new();
        for (at, event) in &self.0 {
            let sync = (*at, Event::Tick(Tick::Sync));
            events.extend([(*at, event.clone()), sync.clone(), sync]);
        }
        events.truncate(events.len().saturating_sub(2));
        Story(events)
    }

    /// Returns the events as the `cluster` numbers them, without those at servers that it lacks.
    pub fn path_in(&self, cluster: &mut Cluster) -> Vec<EventId> {
        let servers = cluster.bounds().servers;
        let events = self.0.iter().filter(|(at, _)| *at < servers);
        events
            .map(|(at, event)| cluster.event_id(*at, event.clone()))
            .collect()
    }
}

/// A function that returns whether an execution has reached its goal.
type IsGoal<'a> = &'a dyn Fn(&Position) -> bool;

/// Removes steps from `path` as long as the rest reaches the goal. Returns the last position, or `None` if not even the
/// whole path reaches it.
pub(crate) fn shortened(
    cluster: &mut Cluster,
    path: &[EventId],
    is_goal: IsGoal,
) -> Option<Position> {
    let start = cluster.start()?;
    let mut best = replay(cluster, &start, path, is_goal)?;

    // Removing one stretch can make another one unnecessary, so the passes repeat until one removes nothing.
    loop {
        let steps_before = best.path.len();
        for length in [32_usize, 16, 8, 4, 3, 2, 1] {
            let mut first = 0;
            while first + length <= best.path.len() {
                let rest = [&best.path[..first], &best.path[first + length..]].concat();
                match replay(cluster, &start, &rest, is_goal) {
                    Some(shorter) => best = shorter,
                    None => first += length.div_ceil(4),
                }
            }
        }
        if best.path.len() == steps_before {
            return Some(best);
        }
    }
}

/// Takes the steps of `path`, or similar ones. Returns the first position that is a goal, if there is one.
pub(crate) fn replay(
    cluster: &mut Cluster,
    start: &Position,
    path: &[EventId],
    is_goal: IsGoal,
) -> Option<Position> {
    let mut position = start.clone();
    let mut steps = path.iter();
    while !is_goal(&position) {
        if position.violated.is_some() {
            return None;
        }
        take_similar(cluster, &mut position, *steps.next()?);
    }
    Some(position)
}

/// Takes the `wanted` step. If that is not possible, takes the latest similar one, or none.
pub(crate) fn take_similar(cluster: &mut Cluster, position: &mut Position, wanted: EventId) {
    let Addressed { at, kind, .. } = *cluster.event(wanted);
    let causes = (kind != Kind::Deliver).then(|| cluster.causes(position, at));
    let is_candidate = |id: &EventId| is_similar(cluster.event(*id), cluster.event(wanted));
    let mut candidates: Few<_> = if let Some(causes) = causes {
        causes.iter().copied().filter(is_candidate).collect()
    } else {
        let messages = position.network.iter().map(|message| message.delivery);
        messages.filter(is_candidate).collect()
    };
    sort_short_by_key(&mut candidates, |id| *id == wanted);

    let steps = position.path.len();
    for id in candidates.into_iter().rev() {
        cluster.take(position, id);
        if position.path.len() > steps {
            return;
        }
    }
}

/// Returns whether two events differ at most in their terms, indexes and entries, or in the writes that a crash keeps.
fn is_similar(first: &Addressed, second: &Addressed) -> bool {
    if (first.at, first.from, first.kind) != (second.at, second.from, second.kind) {
        return false;
    }
    match (&first.event, &second.event) {
        (Event::Deliver { message, .. }, Event::Deliver { message: other, .. }) => {
            message.body.name() == other.body.name()
        }
        _ if matches!(first.kind, Kind::Change | Kind::Transfer) => first.event == second.event,
        _ => true,
    }
}
