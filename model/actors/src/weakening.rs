//! The ways to weaken a world on purpose, so that a property is violated.

use std::fmt;

use raftlab_core::Rule;

use crate::host_bug::HostBug;

/// A deliberate defect of all servers: a disabled safety rule, or a bug in the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weakening {
    /// The core skips the guard of this rule.
    Rule(Rule),
    /// The core is correct, but its host has this bug.
    HostBug(HostBug),
}

impl fmt::Display for Weakening {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Weakening::Rule(_) => "rule",
            Weakening::HostBug(_) => "host",
        })
    }
}
