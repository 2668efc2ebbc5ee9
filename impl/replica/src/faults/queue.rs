//! A queue of future events, in the order of their time: those of the simulator, and the datagrams that a fault holds
//! back in a real server. Events at the same time keep the order in which they were added.

use std::collections::BTreeMap;

use raftlab_core::Time;

/// Future events.
#[derive(Debug)]
pub struct Queue<T> {
    /// Events by their time, and their number in the order in which they were added.
    events: BTreeMap<(Time, u64), T>,
    count: u64,
}

impl<T> Default for Queue<T> {
    fn default() -> Queue<T> {
        Queue {
            events: BTreeMap::new(),
            count: 0,
        }
    }
}

impl<T> Queue<T> {
    /// Adds an event that happens at time `at`.
    pub fn push(&mut self, at: Time, event: T) {
        self.count += 1;
        self.events.insert((at, self.count), event);
    }

    /// Returns the time of the next event.
    pub fn next_at(&self) -> Option<Time> {
        self.events.first_key_value().map(|((at, _), _)| *at)
    }

    /// Removes and returns the next event, if it happens no later than `until`.
    pub fn pop(&mut self, until: Time) -> Option<(Time, T)> {
        let next = self.events.first_entry()?;
        let (time, _) = *next.key();
        if time > until {
            return None;
        }
        Some((time, next.remove()))
    }

    /// Removes and returns one of the events after `now` for which `is_wanted` holds. `place` is its position among
    /// them, from 0, in the order in which they were added.
    pub fn take(&mut self, now: Time, place: usize, is_wanted: impl Fn(&T) -> bool) -> Option<T> {
        let wanted = self
            .events
            .iter()
            .filter(|((at, _), event)| *at > now && is_wanted(event));
        let mut keys: Vec<_> = wanted.map(|(key, _)| *key).collect();
        keys.sort_unstable_by_key(|(_, number)| *number);
        self.events.remove(keys.get(place)?)
    }
}
