//! The figures of a search in the header of a trace: the values of the keys `found` and `rule on`.
//!
//! Their format is `END · STATES · SECONDS`, as in `7 steps, shortest · 145 states (802 without symmetry) · 0.04 s`.

use std::fmt;

use raftlab_common::format::grouped;

use crate::trace::Trace;

/// Keywords for the ends of a search.
const SHORTEST: &str = "shortest";
const EXHAUSTED: &str = "exhausted, no violation";

/// Result and size of a search.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Searched {
    /// End of the search.
    pub end: End,
    /// Number of distinct states.
    pub states: u64,
    /// Number of states without symmetry.
    pub full_states: u64,
    /// Duration in seconds.
    pub seconds: f64,
}

/// End of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// A violation was found.
    Violated {
        /// Number of steps to it.
        steps: u64,
        /// True if no execution is shorter.
        is_shortest: bool,
    },
    /// All states were explored, and none violates a property.
    Exhausted,
    /// A limit stopped the search.
    Stopped,
}

impl Searched {
    /// Parses the value of `key` in a header. Returns `None` if it is missing, or has another format.
    pub fn parse(header: &Trace, key: &str) -> Option<Searched> {
        let [end, states, seconds] = header.fact(key)?.split(" · ").collect::<Vec<_>>()[..] else {
            return None;
        };
        // The first column has a number only after a violation: the number of its steps.
        let end = match numbers(end).next() {
            Some(steps) => End::Violated {
                steps,
                is_shortest: end.ends_with(SHORTEST),
            },
            None if end == EXHAUSTED => End::Exhausted,
            None => End::Stopped,
        };

        Some(Searched {
            end,
            states: numbers(states).next()?,
            full_states: numbers(states).last()?,
            seconds: numbers(seconds).next()?,
        })
    }
}

/// Returns the numbers in a column, whatever stands between them.
fn numbers<T: std::str::FromStr>(column: &str) -> impl Iterator<Item = T> {
    column
        .split([' ', '('])
        .filter_map(|word| word.replace(',', "").parse().ok())
}

impl fmt::Display for Searched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.end {
            End::Violated {
                steps,
                is_shortest: true,
            } => write!(f, "{steps} steps, {SHORTEST}"),
            End::Violated {
                steps,
                is_shortest: false,
            } => write!(f, "{steps} steps"),
            End::Exhausted => f.write_str(EXHAUSTED),
            End::Stopped => f.write_str("stopped at a limit"),
        }?;
        write!(
            f,
            " · {} · {:.2} s",
            counted_states(self.states, self.full_states),
            self.seconds
        )
    }
}

/// Formats a number of states as `391 states (2,311 without symmetry)`.
pub fn counted_states(states: u64, full: u64) -> String {
    let full = if full == states {
        String::new()
    } else {
        format!(" ({} without symmetry)", grouped(full))
    };
    format!("{} states{full}", grouped(states))
}
