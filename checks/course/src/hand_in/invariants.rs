//! The three invariants for which a hand-in gives evidence.

use std::collections::BTreeMap;

use raftlab_common::format::grouped;
use raftlab_viewer::stream::{LogEntry, ServerState};

use crate::observed::Observed;

/// A statement that must be true of every run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invariant {
    TermsGrow,
    CommitsHaveMajority,
    SameCommandsApplied,
}

/// What one run says about an invariant. Each text is a clause for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// It holds. The text says what was compared.
    Holds(String),
    Violated(String),
    /// The run gives no evidence. The text says why.
    Missing(String),
}

/// The entries that servers were seen to have applied: by index, and then by server.
pub type Applied<'a> = BTreeMap<u64, BTreeMap<&'a String, &'a LogEntry>>;

impl Invariant {
    pub const ALL: [Invariant; 3] = [
        Invariant::TermsGrow,
        Invariant::CommitsHaveMajority,
        Invariant::SameCommandsApplied,
    ];

    pub fn statement(self) -> &'static str {
        match self {
            Invariant::TermsGrow => "Terms only grow",
            Invariant::CommitsHaveMajority => {
                "commitIndex advances only when a majority's matchIndex covers the entry"
            }
            Invariant::SameCommandsApplied => {
                "No two servers apply different commands at one index"
            }
        }
    }

    /// Tests the invariant on what was observed of one run, and returns the evidence or the violation.
    pub fn examine(self, observed: &Observed) -> Finding {
        match self {
            Invariant::TermsGrow => terms_grow(observed),
            Invariant::CommitsHaveMajority => commits_have_majority(observed),
            Invariant::SameCommandsApplied => same_commands_applied(observed),
        }
    }
}

fn terms_grow(observed: &Observed) -> Finding {
    let mut highest = 0;
    for (server, terms) in saved_terms(observed) {
        if let Some([earlier, later]) = terms.windows(2).find(|pair| pair[0] > pair[1]) {
            let how = format!("{server} goes back from term {earlier} to {later}");
            return Finding::Violated(how);
        }
        highest = highest.max(terms.last().copied().unwrap_or(0));
    }

    if highest == 0 {
        return Finding::Missing("no term changed".into());
    }
    Finding::Holds(format!("they rose to {highest}, and never fell"))
}

/// Returns the terms that each server has had on its disk, in order. A term that is only in memory does not count: no
/// other server has heard of it, so a crash may take it back.
fn saved_terms(observed: &Observed) -> BTreeMap<&String, Vec<u64>> {
    // The figures of another system are read from its disks, and have every term. Its states are only samples.
    if observed.system.is_some() {
        let servers = observed.figures.servers.iter();
        return servers
            .map(|(server, figures)| (server, figures.terms.clone()))
            .collect();
    }

    let mut terms = BTreeMap::<_, Vec<_>>::new();
    for (server, state) in all_states(observed) {
        let terms = terms.entry(server).or_default();
        if terms.last() != Some(&state.disk.term) {
            terms.push(state.disk.term);
        }
    }
    terms
}

fn commits_have_majority(observed: &Observed) -> Finding {
    let figures = &observed.figures;
    if let Some(commit) = figures
        .commits
        .iter()
        .find(|commit| !commit.follows_commit_rule())
    {
        return Finding::Violated(format!(
            "{} commits index {} without a majority for an entry of its term",
            commit.server, commit.to
        ));
    }
    if figures.unfounded > 0 {
        return Finding::Violated("a leader commits without a majority".into());
    }

    match &observed.system {
        _ if !figures.commits.is_empty() => {
            Finding::Holds(format!("advances checked: {}", grouped(figures.advances)))
        }
        Some(system) => Finding::Missing(format!("{system} does not report matchIndex")),
        None => Finding::Missing("nothing was committed".into()),
    }
}

fn same_commands_applied(observed: &Observed) -> Finding {
    let mut highest_compared = 0;
    let mut first_seen = BTreeMap::new();
    for (server, entry) in applications(observed) {
        let (other, expected) = *first_seen.entry(entry.index).or_insert((server, entry));
        if (expected.term, &expected.value) != (entry.term, &entry.value) {
            return Finding::Violated(format!(
                "at index {}, {other} applies {}, but {server} applies {}",
                entry.index, expected.value, entry.value
            ));
        }
        if other != server {
            highest_compared = highest_compared.max(entry.index);
        }
    }

    // Under load, the states show only some of the entries. A digest covers all that its server has applied.
    let mut digests = BTreeMap::new();
    for (server, figures) in &observed.figures.servers {
        let (other, expected) = *digests
            .entry(figures.applied)
            .or_insert((server, &figures.digest));
        if figures.applied > 0 && *expected != figures.digest {
            return Finding::Violated(format!(
                "{other} and {server} have applied different commands up to index {}",
                figures.applied
            ));
        }
        if other != server {
            highest_compared = highest_compared.max(figures.applied);
        }
    }

    if highest_compared == 0 {
        return Finding::Missing("no entry was applied by two servers".into());
    }
    Finding::Holds(format!("equal up to index {}", grouped(highest_compared)))
}

/// Returns the entries that each server was seen to have applied.
pub fn applied(observed: &Observed) -> Applied<'_> {
    let mut applied = Applied::new();
    for (server, entry) in applications(observed) {
        applied
            .entry(entry.index)
            .or_default()
            .insert(server, entry);
    }
    applied
}

/// Returns each applied entry of each observed state, with its server.
fn applications(observed: &Observed) -> Vec<(&String, &LogEntry)> {
    // Until the end of a run, the logs of another system are estimated from samples, which is not exact enough.
    let states: Vec<_> = if observed.system.is_some() {
        observed
            .states_after(observed.stream.events.len())
            .into_iter()
            .collect()
    } else {
        all_states(observed).collect()
    };

    let mut applications = Vec::new();
    for (server, state) in states {
        let entries = state
            .log
            .iter()
            .filter(|entry| entry.index <= state.applied);
        applications.extend(entries.map(|entry| (server, entry)));
    }
    applications
}

/// Returns every observed state with its server, in order.
fn all_states(observed: &Observed) -> impl Iterator<Item = (&String, &ServerState)> {
    let stream = &observed.stream;
    let later = stream.events.iter().flat_map(|event| &event.after);
    stream.initial.iter().chain(later)
}
