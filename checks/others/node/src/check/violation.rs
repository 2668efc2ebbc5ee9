//! A violation that new servers have repeated.

use std::collections::BTreeMap;

use raftlab_engine::{PANIC, catch_panic};
use raftlab_viewer::stream::{ServerState, Stream};

use super::findings::Found;
use super::properties::HARMS;
use super::{Identity, Run};
use crate::raft::{PROGRESS, Progress, Raft, STEPS_DOWN};

/// Note for a violation of [`STEPS_DOWN`], which knows its exceptions by the type of a message.
const NAMES_OF_VOTES: &str = "a leader may ignore a later term only in a message with `vote` in its type, and a candidate \
                              only in one with `prevote`. If yours have other names, rename them";

/// A violation that new servers have repeated.
pub struct Violation {
    /// Name of the violated property.
    pub property: &'static str,
    /// Number of the step that violates the property, or after which the faults end.
    pub step: usize,
    /// Message of the server that has panicked in that step, if one has.
    pub panic: Option<String>,
    /// The events that lead to the violation.
    pub stream: Stream,
    stalled: Vec<u64>,
}

/// Repeats a finding with new servers, without relying on views.
pub(super) fn confirm<N: Raft>(found: &Found<N>, run: &Run<N>) -> Result<Violation, String> {
    let Found { finding, servers } = found;
    let property = finding.property;
    let cluster = run.unlimited_cluster(*servers, Identity::Past);
    let repeat = || {
        // The first repetition learns which inputs begin a read, so that the second can say what each must see.
        finding.confirm(&cluster)?;
        cluster.actor().reads.adopt();
        let repeated = finding.confirm(&cluster)?;
        Some(Violation {
            property,
            step: repeated.step,
            stream: repeated.discovery.stream(&cluster),
            panic: repeated.discovery.message,
            stalled: finding.stalled.clone(),
        })
    };

    catch_panic(repeat).ok().flatten().ok_or_else(|| {
        format!(
            "a violation of “{property}” did not happen again when its steps were repeated. Either the view lacks a variable \
             that matters, or the servers are not deterministic. A longer audit may find out where"
        )
    })
}

/// Returns lines about what these violations do not prove. `skip` is the name of that setting.
pub(super) fn caveats(violations: &[Violation], skip: &str) -> Vec<String> {
    let is_violated = |name: &&str| {
        violations
            .iter()
            .any(|violation| violation.property == *name)
    };
    let mut notes = Vec::new();
    if !HARMS.iter().chain(&[PROGRESS, PANIC]).any(is_violated) {
        notes.push(format!(
            "note    only rules are broken so far, and they led to no safety violation. If your Raft changes a rule on \
             purpose, give {skip} a part of its name"
        ));
    }
    if HARMS.iter().any(is_violated) {
        notes.push("note    one bug can hide others, so check again after your fix".into());
    }
    if is_violated(&STEPS_DOWN) {
        notes.push(format!("note    {NAMES_OF_VOTES}"));
    }
    notes
}

impl Violation {
    /// Returns the steps, each with what it has changed in its server, in several lines.
    pub fn trace(&self) -> String {
        let mut lines = Vec::new();
        let mut shown = BTreeMap::new();
        for event in &self.stream.events {
            lines.push(format!("{:4}  {}", event.at, event.label));
            for (name, state) in &event.after {
                let mut now = vec![format!("        {name}: {}", describe(state))];
                for (other, known) in state.progress.iter().filter(|(other, _)| *other != name) {
                    let Progress { matched, next, .. } = known;
                    now.push(format!(
                        "            for {other}: matchIndex {matched}, nextIndex {next}"
                    ));
                }
                let before = shown.insert(name, now.clone()).unwrap_or_default();
                lines.extend(now.into_iter().filter(|line| !before.contains(line)));
            }
        }
        lines.join("\n")
    }

    /// Returns a sentence about the violation. For a panic, it has the message, which may have several lines.
    pub fn describe(&self) -> String {
        let Violation { step, property, .. } = *self;
        if let Some(crash) = &self.panic {
            return format!("a server crashes: in step {step}, {crash}");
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

/// Returns the main variables of a server as one line.
fn describe(state: &ServerState) -> String {
    let entries = state.log.iter();
    let log: Vec<_> = entries
        .map(|entry| format!("{}@{}", entry.index, entry.term))
        .collect();

    let mut facts = vec![state.role.name().to_string()];
    facts.push(format!("term {}", state.term));
    facts.extend(state.vote.as_ref().map(|vote| format!("voted for {vote}")));
    facts.extend(state.snapshot.map(|index| format!("snapshot {index}")));
    facts.push(format!("log [{}]", log.join(" ")));
    facts.push(format!("commit {}", state.commit));
    facts.extend((state.applied > 0).then(|| format!("applied {}", state.applied)));
    facts.extend(state.members.clone());
    facts.extend(state.executed.iter().cloned());
    facts.join(", ")
}
