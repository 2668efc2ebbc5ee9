//! One moment of a session, and the questions that facts ask about it.

use std::collections::BTreeMap;

use raftlab_scenario::Command;
use raftlab_viewer::stream::{Event, Fault, Role, ServerState, Status};

use crate::session::Session;

/// States of all servers, by name.
pub type States<'a> = BTreeMap<&'a String, &'a ServerState>;

/// An event, and the servers before and after it.
pub struct Moment<'a> {
    pub session: &'a Session,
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
        let faults = self.session.stream.faults.iter();
        faults.filter(move |fault| fault.from <= now && fault.to.is_none_or(|to| to > now))
    }

    pub fn has_slow_disk(&self, name: &String) -> bool {
        self.faults()
            .any(|fault| fault.kind == "disk" && fault.servers.contains(name))
    }

    /// Returns the number of running voters with which a server can exchange messages, including itself.
    pub fn reachable_voters(&self, name: &String) -> usize {
        let voters = &self.after[name].voters;
        self.running()
            .filter(|(other, _)| voters.contains(other) && !self.is_cut(name, other))
            .count()
    }

    /// Returns whether the link between two servers is cut in at least one direction.
    fn is_cut(&self, a: &String, b: &String) -> bool {
        self.faults()
            .flat_map(|fault| &fault.cut)
            .any(|(from, to)| (from == a && to == b) || (from == b && to == a))
    }

    /// Returns the value that the session has last given to a flag of the servers.
    pub fn flag(&self, name: &str) -> Option<&str> {
        for line in self.session.lines.iter().rev() {
            if line.span.from_us > self.event.at {
                continue;
            }
            let (Command::Up { flags, .. } | Command::Restart { flags }) = &line.statement.command
            else {
                continue;
            };

            // A value follows its flag after a space or after `=`.
            let words: Vec<_> = flags.iter().flat_map(|flag| flag.split('=')).collect();
            if let Some(pair) = words.windows(2).rfind(|pair| pair[0] == name) {
                return Some(pair[1]);
            }
        }
        None
    }
}
