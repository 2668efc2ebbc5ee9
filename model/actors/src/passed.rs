//! A record of the checks that have passed, which all worlds and threads share.
//!
//! **Problem.** Checking a step of the core takes several times as long as the step. And the same core takes the same step
//! again and again: with other ghost variables, with another disk, and in other worlds.
//!
//! **Idea.** A check is a pure function. So a 128-bit hash of all that it reads stands for its result, as the hash of an
//! actor state does in the engine. Only passes are recorded: a check that fails runs again, and explains itself.

use std::cell::RefCell;
use std::hash::{BuildHasher, Hash, Hasher};
use std::ptr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use foldhash::quality::{FixedState, FoldHasher};
use raftlab_core::{Config, Raft};

use crate::property::CheckResult;

/// Number of slots in the record. Each holds one case, and a new case replaces the old one.
const SLOTS: usize = 1 << 19;

/// Number of configurations whose hash a thread remembers.
const CONFIGS_MAX: usize = 64;

/// The two halves of the hash of each case that has passed.
static PASSED: LazyLock<Box<[[AtomicU64; 2]]>> =
    LazyLock::new(|| (0..SLOTS).map(|_| Default::default()).collect());

/// The hash of a check, and of everything that it reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Case([u64; 2]);

impl Case {
    /// Returns the case of the check with this `name` that reads nothing but `input`. If that contains a core, it must
    /// also contain the `settings` of that core.
    pub fn of(name: &str, input: &impl Hash) -> Case {
        let mut hasher = Twice([1, 2].map(|seed| FixedState::with_seed(seed).build_hasher()));
        (name, input).hash(&mut hasher);
        Case(hasher.0.map(|half| half.finish()))
    }

    /// Runs `check`, unless this case is known to pass.
    ///
    /// # Errors
    ///
    /// Returns the error of the check.
    pub fn check(self, check: impl FnOnce() -> CheckResult) -> CheckResult {
        if !self.has_passed() {
            check()?;
            self.note_passed();
        }
        Ok(())
    }

    /// Returns the result of `holds`, which is not called if this case is known to pass.
    pub fn holds(self, holds: impl FnOnce() -> bool) -> bool {
        self.check(|| holds().then_some(()).ok_or_else(String::new))
            .is_ok()
    }

    /// Returns whether this case is known to pass.
    pub(crate) fn has_passed(self) -> bool {
        self.slot()
            .each_ref()
            .map(|half| half.load(Ordering::Relaxed))
            == self.0
    }

    /// Records that this case has passed. If two threads write one slot at once, its halves belong to no case.
    pub(crate) fn note_passed(self) {
        for (half, value) in self.slot().iter().zip(self.0) {
            half.store(value, Ordering::Relaxed);
        }
    }

    fn slot(self) -> &'static [AtomicU64; 2] {
        &PASSED[(self.0[0] >> 40) as usize % SLOTS]
    }
}

/// Returns a hash of all settings of a core. Its own `Hash` leaves most of them out, because they are constant in a world.
pub(crate) fn settings(raft: &Raft) -> Case {
    thread_local!(static RECENT: RefCell<Vec<(Config, Case)>> = const { RefCell::new(Vec::new()) });

    // Copies of a configuration share their members, and comparing their addresses is much faster than comparing them.
    let config = raft.config();
    let is_copy = |other: &Config| {
        ptr::eq(other.initial_membership(), config.initial_membership()) && other == config
    };

    RECENT.with_borrow_mut(|recent| {
        if let Some((_, case)) = recent.iter().find(|(other, _)| is_copy(other)) {
            return *case;
        }

        // The `Debug` text has every field, also one that a user has added.
        let case = Case::of("settings", &format!("{config:?}"));
        recent.truncate(CONFIGS_MAX - 1);
        recent.insert(0, (config.clone(), case));
        case
    })
}

/// Two independent hashers, which get the same values.
struct Twice<'a>([FoldHasher<'a>; 2]);

impl Hasher for Twice<'_> {
    fn finish(&self) -> u64 {
        self.0[0].finish()
    }

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        for half in &mut self.0 {
            half.write(bytes);
        }
    }

    #[inline]
    fn write_u64(&mut self, number: u64) {
        for half in &mut self.0 {
            half.write_u64(number);
        }
    }

    #[inline]
    fn write_u8(&mut self, number: u8) {
        self.write_u64(number.into());
    }

    #[inline]
    fn write_u32(&mut self, number: u32) {
        self.write_u64(number.into());
    }

    #[inline]
    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }
}
