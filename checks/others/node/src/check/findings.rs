//! The violations that searches and walks have found, and the time that they have left.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use raftlab_engine::PANIC;

use super::properties::{GRAVEST_FIRST, HARMS};
use super::{Check, Listener};
use crate::raft::{Finding, Raft};

/// Default time for which a check that has found harm goes on after each new violation.
const KEEP_GOING: Duration = Duration::from_secs(15);

/// An execution that violates a property, and the size of its cluster.
pub struct Found<N: Raft> {
    pub finding: Finding<N>,
    pub servers: u64,
}

/// The shortest known violation of each property. Searches and walks share this.
pub struct Findings<N: Raft> {
    began: Instant,
    /// Time from the beginning to the latest end.
    timeout: Duration,
    keep_going: Option<Duration>,
    interrupted: &'static AtomicBool,
    /// Time from the beginning to the end that violations have set.
    allowed: Mutex<Duration>,
    list: Mutex<Vec<Found<N>>>,
    /// Text of the error that has ended the check, if any.
    pub failure: OnceLock<String>,
}

impl<N: Raft> Findings<N> {
    /// Starts the clock.
    pub fn new(options: &Check) -> Findings<N> {
        Findings {
            began: Instant::now(),
            timeout: options.timeout,
            keep_going: options.keep_going,
            interrupted: options.interrupted,
            allowed: Mutex::new(Duration::MAX),
            list: Mutex::default(),
            failure: OnceLock::new(),
        }
    }

    /// Adds a finding, unless a shorter one of its property is known. The first one of a property is announced at once.
    pub fn add(&self, finding: Finding<N>, servers: u64, listener: &dyn Listener) {
        let property = finding.property;
        let found = Found { finding, servers };
        let mut list = self.list.lock();
        if let Some(known) = list
            .iter_mut()
            .find(|known| known.finding.property == property)
        {
            if found.finding.steps() <= known.finding.steps() {
                *known = found;
            }
            return;
        }
        list.push(found);

        let elapsed = self.elapsed();
        let has_harm = list
            .iter()
            .any(|known| HARMS.contains(&known.finding.property));
        if let Some(more) = self.keep_going.or(has_harm.then_some(KEEP_GOING)) {
            *self.allowed.lock() = elapsed.saturating_add(more);
        }

        let what = match property {
            PANIC => "a crash".to_string(),
            _ => format!("a violation of “{property}”"),
        };
        let seconds = elapsed.as_secs_f64();
        listener.note(&format!("found   {what} after {seconds:.1} s"));
    }

    /// Ends the check with an error. Only the first one counts.
    pub fn fail(&self, why: String) {
        let _ = self.failure.set(why);
    }

    /// Removes all findings, and returns them, the gravest first.
    pub fn take_gravest_first(&self) -> Vec<Found<N>> {
        let mut list = std::mem::take(&mut *self.list.lock());
        list.sort_by_key(|found| {
            let mut names = GRAVEST_FIRST.into_iter();
            names.position(|name| name == found.finding.property)
        });
        list
    }

    pub fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Returns the time that is left. There is none after an error, or after Ctrl-C.
    pub fn remaining(&self) -> Duration {
        if self.failure.get().is_some() || self.interrupted.load(Relaxed) {
            return Duration::ZERO;
        }
        self.timeout
            .min(*self.allowed.lock())
            .saturating_sub(self.elapsed())
    }

    pub fn is_over(&self) -> bool {
        self.remaining().is_zero()
    }
}
