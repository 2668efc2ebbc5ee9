//! Comparisons of derived state with its definition. Only the simulator makes them.
//!
//! The [`Replica`](crate::replica::Replica), the [`Wal`](crate::storage::wal::Wal) and the [`Store`](crate::store::Store) each have a
//! method `audit` for their private fields. As in the core, it takes its struct apart, so that a new field does not compile
//! until its author has decided what it must equal.

use std::fmt::{self, Debug};
use std::ops::RangeBounds;

use raftlab_core::{Durable, Entry};

/// Maximum number of characters of a value in a [`Mismatch`].
const SHOWN_CHARS_MAX: usize = 300;

/// Result of an audit: the first mismatch, if there is one.
pub type AuditResult = Result<(), Mismatch>;

/// A value that differs from its definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// Name of the value.
    pub name: &'static str,
    /// The value according to its definition.
    pub expected: String,
    /// The value that the server has.
    pub actual: String,
}

impl Mismatch {
    /// Creates a mismatch of the value `name`. Long values are cut off.
    #[cold]
    pub fn new(name: &'static str, expected: &dyn Debug, actual: &dyn Debug) -> Mismatch {
        let shown = |value: &dyn Debug| {
            let text = format!("{value:?}");
            match text.char_indices().nth(SHOWN_CHARS_MAX) {
                Some((end, _)) => format!("{}…", &text[..end]),
                None => text,
            }
        };
        Mismatch {
            name,
            expected: shown(expected),
            actual: shown(actual),
        }
    }
}

/// Compares the value `name` with its definition.
///
/// # Errors
///
/// Returns both if they differ.
#[inline]
#[expect(clippy::needless_pass_by_value, reason = "most values are numbers")]
pub fn equal<T: Debug + PartialEq>(name: &'static str, expected: T, actual: T) -> AuditResult {
    if expected == actual {
        return Ok(());
    }
    Err(Mismatch::new(name, &expected, &actual))
}

/// Compares the number `name` with the range that its definition allows.
///
/// # Errors
///
/// Returns both if the number is outside of the range.
#[inline]
pub fn within<T: Copy + Debug + PartialOrd>(
    name: &'static str,
    expected: impl RangeBounds<T> + Debug,
    actual: T,
) -> AuditResult {
    if expected.contains(&actual) {
        return Ok(());
    }
    Err(Mismatch::new(name, &expected, &actual))
}

/// Compares what a server has stored with what it should have stored.
///
/// # Errors
///
/// Returns the first field or entry that differs.
pub fn equal_durable(expected: &Durable, actual: &Durable) -> AuditResult {
    let Durable {
        term,
        voted_for,
        snapshot,
        log,
        promise,
    } = actual;
    equal("the stored term", expected.term, *term)?;
    equal("the stored vote", expected.voted_for, *voted_for)?;
    equal("the stored promise", expected.promise, *promise)?;
    equal("the stored snapshot", &expected.snapshot, snapshot)?;
    equal(
        "the start of the stored log",
        expected.log.base(),
        log.base(),
    )?;
    equal("the end of the stored log", expected.log.last(), log.last())?;

    for (expected, actual) in expected.log.entries().iter().zip(log.entries()) {
        equal("a stored entry", expected, actual)?;
    }
    Ok(())
}

/// Returns the bytes that these entries count towards the limit of the log: the definition of the replica's running totals.
pub fn log_bytes(entries: &[Entry]) -> u64 {
    // In a record, 15 bytes become 16, and up to 96 more surround them.
    entries
        .iter()
        .map(|entry| entry.size() * 16 / 15 + 96)
        .sum()
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}: expected {}, actual {}",
            self.name, self.expected, self.actual
        )
    }
}
