//! Verdicts and exit codes.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Verdict {
    /// The search visited every state within the bounds. It reached all witnesses, took every kind of action, and found
    /// no violation.
    Verified,
    /// A property is violated on purpose: a rule was disabled, or a scenario says `violates`. Everything else passed.
    #[serde(rename = "VIOLATED, as expected")]
    ViolatedAsExpected,
    /// No violation was found, but a limit stopped the search.
    Incomplete,
    /// A property is violated, and there is a counterexample.
    Violated,
    /// An `expect` line of a scenario failed. This need not be a bug in Raft.
    Unexpected,
    /// No violation, but a required situation or kind of action never occurred, so the search proves too little.
    Vacuous,
    /// The search itself failed.
    Error,
}

/// Exit codes. `check --help` lists those of `check`.
pub mod exit {
    /// Verified, or done.
    pub const OK: u8 = 0;
    /// Wrong arguments.
    pub const USAGE: u8 = 2;
    /// No violation, but the search is incomplete.
    pub const INCOMPLETE: u8 = 3;
    /// A safety property is violated.
    pub const VIOLATED: u8 = 12;
    /// A liveness property is violated.
    pub const NOT_LIVE: u8 = 13;
    /// No violation, but too little was tested: for example, a search missed a witness.
    pub const VACUOUS: u8 = 15;
    /// An expectation of a scenario failed.
    pub const UNEXPECTED: u8 = 20;
    /// A declared fault was never injected.
    pub const NEVER_FIRED: u8 = 21;
    /// Two runs with the same seed differed.
    pub const NOT_THE_SAME: u8 = 22;
    /// The history of the clients is not linearizable.
    pub const NOT_LINEARIZABLE: u8 = 23;
    /// A server behaved differently from the Raft core.
    pub const DIVERGED: u8 = 24;
    /// The linearizability check timed out.
    pub const UNDECIDED: u8 = 25;
    /// Invalid input file.
    pub const DATA: u8 = 65;
    /// No server answers, or there is no leader.
    pub const UNREACHABLE: u8 = 69;
    /// Bug in this program.
    pub const INTERNAL: u8 = 70;
    /// File or network error.
    pub const IO: u8 = 74;
}

impl Verdict {
    /// Returns the exit code.
    pub fn exit(self) -> u8 {
        match self {
            Verdict::Verified | Verdict::ViolatedAsExpected => exit::OK,
            Verdict::Incomplete => exit::INCOMPLETE,
            Verdict::Violated => exit::VIOLATED,
            Verdict::Unexpected => exit::UNEXPECTED,
            Verdict::Vacuous => exit::VACUOUS,
            Verdict::Error => exit::INTERNAL,
        }
    }

    /// Explains the verdict in a few words.
    pub fn explanation(self) -> &'static str {
        match self {
            Verdict::Verified => "all states explored, no violation",
            Verdict::ViolatedAsExpected => "a property is violated on purpose",
            Verdict::Incomplete => "no violation, but the search stopped early",
            Verdict::Violated => "a property is violated",
            Verdict::Unexpected => "the scenario expected something else",
            Verdict::Vacuous => "no violation, but the search reached too little",
            Verdict::Error => "the search failed",
        }
    }

    /// Returns the line of `verdict.txt` for a run with this verdict, an explanation and an exit code.
    pub fn line(self, says: &str, exit: u8) -> String {
        let separator = if self == Verdict::ViolatedAsExpected { ": " } else { "  " };
        format!("{self}{separator}{says}   exit {exit}")
    }

    /// Returns the worse of two verdicts. A violation is the worst, and VERIFIED is the best.
    #[must_use]
    pub fn worse(self, other: Verdict) -> Verdict {
        let rank = |verdict| match verdict {
            Verdict::Verified => 0,
            Verdict::ViolatedAsExpected => 1,
            Verdict::Incomplete => 2,
            Verdict::Vacuous => 3,
            Verdict::Error => 4,
            Verdict::Unexpected => 5,
            Verdict::Violated => 6,
        };
        if rank(other) > rank(self) { other } else { self }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Verdict::Verified => "VERIFIED",
            Verdict::ViolatedAsExpected => "VIOLATED, as expected",
            Verdict::Incomplete => "INCOMPLETE",
            Verdict::Violated => "VIOLATED",
            Verdict::Unexpected => "UNEXPECTED",
            Verdict::Vacuous => "VACUOUS",
            Verdict::Error => "ERROR",
        })
    }
}
