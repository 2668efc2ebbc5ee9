//! A violation that new processes have repeated.

use raftlab_common::Failure;
use raftlab_engine::catch_panic;
use raftlab_engine::raft::{self, PROGRESS, STEPS_DOWN};
use raftlab_viewer::stream::Stream;

use crate::Options;
use crate::findings::Found;
use crate::program::{Identity, Program};
use crate::properties::GUARANTEES;
use crate::remote::{Remote, Setup};

/// Note for a check that has found no violation of the [`GUARANTEES`].
const ONLY_RULES: &str = "only rules are broken so far. The harm usually takes more steps. If your Raft changes a rule on \
                          purpose, pass --skip and a part of its name";
/// Note for a violation of [`STEPS_DOWN`], which knows its exceptions by the type of a message.
const NAMES_OF_VOTES: &str = "a leader may ignore a later term only in a message with `vote` in its type, and a candidate \
                              only in one with `prevote`. If yours have other names, rename them";

/// A violation that new processes have repeated.
pub struct Confirmed {
    repeated: raft::Confirmed<Remote>,
    stalled: Vec<u64>,
}

/// Repeats a finding in new processes, without relying on views. Returns the violation, and its events.
pub fn confirm(found: &Found, options: &Options) -> Result<(Confirmed, Stream), Failure> {
    let program = Program::new(options, found.servers, Identity::Past);
    let cluster = Setup::new(&program).unlimited_cluster();
    let result = catch_panic(|| found.finding.confirm(&cluster));
    if let Some(why) = program.failure.get() {
        return Err(Failure::data(why.clone()));
    }

    let Ok(Some(repeated)) = result else {
        return Err(Failure::data(format!(
            "a violation of “{}” did not happen again when its steps were repeated. Either the view lacks a variable \
             that matters, or the program is not deterministic. Raise --audit to find out where",
            found.finding.property
        )));
    };
    let stream = repeated.discovery.stream(&cluster);
    let stalled = found.finding.stalled.clone();
    Ok((Confirmed { repeated, stalled }, stream))
}

impl Confirmed {
    /// Returns lines about what these violations do not prove.
    pub fn caveats(violations: &[Confirmed]) -> Vec<String> {
        let violated: Vec<_> = violations.iter().map(Confirmed::property).collect();
        let mut notes = Vec::new();
        if !violated.iter().any(|name| GUARANTEES.contains(name)) {
            notes.push(ONLY_RULES);
        }
        if violated.contains(&STEPS_DOWN) {
            notes.push(NAMES_OF_VOTES);
        }
        notes.iter().map(|note| format!("note    {note}")).collect()
    }

    /// Returns the name of the violated property.
    pub fn property(&self) -> &'static str {
        self.repeated.discovery.property
    }

    /// Returns the number of the step that violates the property, or after which the faults end.
    pub fn step(&self) -> usize {
        self.repeated.step
    }

    /// Returns whether the program has crashed in the last step.
    pub fn is_crash(&self) -> bool {
        self.repeated.discovery.message.is_some()
    }

    /// Returns a sentence about the violation. For a crash, the last lines that the program has printed follow it.
    pub fn describe(&self) -> String {
        let step = self.step();
        let property = self.property();
        if let Some(crash) = &self.repeated.discovery.message {
            return format!("in step {step}, {crash}");
        }
        if property != PROGRESS {
            return format!("“{property}” is violated in step {step}");
        }

        let names: Vec<_> = self.stalled.iter().map(|id| format!("n{id}")).collect();
        format!(
            "“{property}” is violated: after step {step}, no new message among {} is lost, but they do not all follow one \
             leader and commit a new entry",
            names.join(", ")
        )
    }
}
