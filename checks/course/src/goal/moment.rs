//! One moment of a session, and the questions that facts ask about it.

use raftlab_viewer::stream::{EntryKind, Event, Fault, LogEntry, Role, ServerState, Status};

use super::milestones::{LostWrite, Milestones};
use crate::observed::{Observed, States};

/// An event, and the servers before and after it.
pub struct Moment<'a> {
    pub observed: &'a Observed,
    pub milestones: &'a Milestones,
    /// Position of the event in the stream.
    pub position: usize,
    pub event: &'a Event,
    pub before: &'a States<'a>,
    pub after: &'a States<'a>,
    /// Highest commitIndex of any server before the event.
    pub commit: u64,
}

/// The server at which an event happens, with its states before and after it.
pub struct Actor<'a> {
    pub name: &'a String,
    pub before: &'a ServerState,
    pub after: &'a ServerState,
}

impl Moment<'_> {
    /// Returns the server of the event, if it has one.
    pub fn actor(&self) -> Option<Actor<'_>> {
        let name = self.event.server.as_ref()?;
        Some(Actor {
            name,
            before: self.before.get(name)?,
            after: self.after.get(name)?,
        })
    }

    /// Returns the servers that are not down after the event.
    pub fn running(&self) -> impl Iterator<Item = (&String, &ServerState)> {
        self.after
            .iter()
            .map(|(name, state)| (*name, *state))
            .filter(|(_, state)| state.status != Status::Down)
    }

    /// Returns the running servers that call themselves leader.
    pub fn leaders(&self) -> impl Iterator<Item = (&String, &ServerState)> {
        self.running()
            .filter(|(_, state)| state.role == Role::Leader)
    }

    /// Returns a server that is down. One that has not joined yet, and so knows no voters, does not count.
    pub fn down(&self) -> Option<&String> {
        let (name, _) = self
            .after
            .iter()
            .find(|(_, state)| state.status == Status::Down && !state.voters.is_empty())?;
        Some(name)
    }

    /// Returns the faults that are in effect.
    pub fn faults(&self) -> impl Iterator<Item = &Fault> {
        let now = self.event.at;
        let faults = self.observed.stream.faults.iter();
        faults.filter(move |fault| fault.from <= now && fault.to.is_none_or(|to| to > now))
    }

    /// Returns the faults that are over.
    pub(crate) fn ended_faults(&self) -> impl Iterator<Item = &Fault> {
        let now = self.event.at;
        let faults = self.observed.stream.faults.iter();
        faults.filter(move |fault| fault.to.is_some_and(|to| to <= now))
    }

    /// Returns the time at which a server was first seen with an entry.
    pub(crate) fn append_time(&self, name: &str, entry: &LogEntry) -> Option<u64> {
        let has_entry = |event: &&Event| {
            event
                .after
                .get(name)
                .is_some_and(|state| contains(state, entry))
        };
        let event = self.observed.stream.events.iter().find(has_entry)?;
        Some(event.at)
    }

    pub(crate) fn has_slow_disk(&self, name: &String) -> bool {
        self.faults()
            .any(|fault| fault.kind == "disk" && fault.servers.contains(name))
    }

    /// Returns the number of running voters with which a server can exchange messages, including itself.
    pub(crate) fn reachable_voters(&self, name: &String) -> usize {
        let voters = &self.after[name].voters;
        self.running()
            .filter(|(other, _)| voters.contains(other) && !self.is_cut(name, other))
            .count()
    }

    /// Returns whether the link between two servers is cut in at least one direction.
    pub fn is_cut(&self, a: &String, b: &String) -> bool {
        self.faults()
            .flat_map(|fault| &fault.cut)
            .any(|(from, to)| (from == a && to == b) || (from == b && to == a))
    }

    /// Returns the time since which the same links are cut, or `None` if none is.
    pub(crate) fn partition_start(&self) -> Option<u64> {
        let cuts = self.faults().filter(|fault| !fault.cut.is_empty());
        let last_start = cuts.map(|fault| fault.from).max()?;

        let all_cuts = self.observed.stream.faults.iter();
        let ends = all_cuts
            .filter(|fault| !fault.cut.is_empty())
            .filter_map(|fault| fault.to);
        let last_end = ends.filter(|end| *end <= self.event.at).max();
        Some(last_start.max(last_end.unwrap_or(0)))
    }

    /// Returns whether a server called itself leader at a time.
    pub fn has_led(&self, name: &String, at: u64) -> bool {
        let mut elections = self.milestones.elections.iter();
        elections.any(|election| election.leader == *name && election.leads_at(at))
    }

    /// Returns the uncommitted writes that this event truncates.
    pub fn lost_writes(&self) -> impl DoubleEndedIterator<Item = &LostWrite> {
        let lost_writes = self.milestones.lost_writes.iter();
        lost_writes.filter(|lost| lost.position == self.position)
    }

    /// Returns the entry, in the log of `state`, of the last write that has been confirmed by now.
    pub(crate) fn last_confirmed_entry<'s>(&self, state: &'s ServerState) -> Option<&'s LogEntry> {
        let mut confirmed = self.observed.confirmed.iter();
        let write = confirmed.rfind(|write| write.at <= self.event.at)?;
        writes(state).rfind(|entry| entry.value == write.command)
    }
}

/// Returns the entries of a server's log that clients wrote.
pub fn writes(state: &ServerState) -> impl DoubleEndedIterator<Item = &LogEntry> {
    state
        .log
        .iter()
        .filter(|entry| entry.kind == EntryKind::Command)
}

pub fn contains(state: &ServerState, entry: &LogEntry) -> bool {
    state
        .log
        .iter()
        .any(|other| other.index == entry.index && other.term == entry.term)
}

/// Returns whether a server's configuration has a voter or a learner with this name.
pub fn has_member(state: &ServerState, name: &String) -> bool {
    state.voters.contains(name) || state.learners.contains(name)
}

pub fn last_index(state: &ServerState) -> u64 {
    match state.log.last() {
        Some(entry) => entry.index,
        None => state.snapshot.unwrap_or(0),
    }
}
