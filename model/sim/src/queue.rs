//! A queue of future events, in the order of their time. Events at the same time keep the order in which they were
//! added.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use raftlab_core::Time;

/// Future events.
#[derive(Debug)]
pub struct Queue<T> {
    heap: BinaryHeap<Scheduled<T>>,
    count: u64,
}

#[derive(Debug)]
struct Scheduled<T> {
    at: Time,
    order: u64,
    event: T,
}

impl<T> Default for Queue<T> {
    fn default() -> Queue<T> {
        Queue { heap: BinaryHeap::new(), count: 0 }
    }
}

impl<T> Queue<T> {
    /// Adds an event that happens at time `at`.
    pub fn push(&mut self, at: Time, event: T) {
        self.count += 1;
        self.heap.push(Scheduled { at, order: self.count, event });
    }

    /// Removes and returns the next event, if it happens no later than `until`.
    pub fn pop(&mut self, until: Time) -> Option<(Time, T)> {
        if self.heap.peek()?.at > until {
            return None;
        }
        self.heap.pop().map(|Scheduled { at, event, .. }| (at, event))
    }
}

impl<T> Queue<T> {
    /// Removes and returns one of the events after `now` for which `is_wanted` holds. `place` is its position among
    /// them, from 0, in the order in which they were added.
    pub fn take(&mut self, now: Time, place: usize, is_wanted: impl Fn(&T) -> bool) -> Option<T> {
        let wanted = self.heap.iter().filter(|own| own.at > now && is_wanted(&own.event));
        let mut orders: Vec<_> = wanted.map(|own| own.order).collect();
        orders.sort_unstable();
        let order = *orders.get(place)?;
        let mut all = std::mem::take(&mut self.heap).into_vec();
        let taken = all.iter().position(|own| own.order == order).map(|at| all.swap_remove(at));
        self.heap = all.into();
        taken.map(|own| own.event)
    }
}

impl<T> Ord for Scheduled<T> {
    /// Orders by time in reverse, because the heap returns the greatest item first.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.order).cmp(&(self.at, self.order))
    }
}

impl<T> PartialOrd for Scheduled<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> PartialEq for Scheduled<T> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl<T> Eq for Scheduled<T> {}
