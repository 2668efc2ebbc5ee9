//! Goals of a task, and the moments at which a session reaches them.
//!
//! A goal is a list of facts that are true at one moment. No fact names a server, so a task can be solved in many ways,
//! and with any number of servers.

use std::collections::BTreeMap;

use raftlab_runner::simulated::spec;
use raftlab_scenario::Command;
use raftlab_units::format::float;
use raftlab_units::suggest::unknown;
use raftlab_viewer::stream::{
    EntryKind, Event, Fault, Kind, LogEntry, Mark, Request, Role, ServerState, Status,
};
use serde::Serialize;

use crate::session::Session;

/// A goal of a task.
#[derive(Debug, Serialize)]
pub struct Goal {
    /// Facts as the lesson writes them.
    pub text: String,
    /// Place in the order of goals, from 1. Goals with the same rank can be reached in any order.
    pub rank: usize,
    #[serde(skip)]
    facts: Vec<Fact>,
    /// Flags that the servers must have, each with its value.
    #[serde(skip)]
    flags: Vec<[String; 2]>,
}

/// The moment at which a goal was reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Reached {
    /// Time in microseconds.
    pub at: u64,
    /// The servers, entries and terms that made the goal true.
    pub evidence: String,
}

/// A function that returns the evidence if a fact is true. The evidence for an absence is empty.
type Fact = fn(&Moment<'_>) -> Option<String>;

type States<'a> = BTreeMap<&'a String, &'a ServerState>;

/// An event, and the servers before and after it.
struct Moment<'a> {
    session: &'a Session,
    event: &'a Event,
    before: &'a States<'a>,
    after: &'a States<'a>,
    /// Highest commitIndex of any server before the event.
    commit: u64,
}

const FACTS: &[(&str, Fact)] = &[
    ("a write is confirmed", |now| {
        now.answer(|request| request.is_write && request.is_done)
    }),
    ("a write is not confirmed", |now| {
        now.answer(|request| request.is_write && !request.is_done)
    }),
    ("a read is answered", |now| {
        now.answer(|request| !request.is_write && request.is_done)
    }),
    ("a read is stale", |now| {
        now.event
            .request
            .as_ref()
            .and(now.event.violation.clone())
            .map(|stale| stale.text)
    }),
    ("a write is committed", |now| now.commits(|_, _| true)),
    ("a later leader commits an old write", |now| {
        now.commits(|entry, leader| entry.term < leader.term)
    }),
    ("a write is truncated", |now| {
        let (name, before, after) = now.actor().filter(|_| now.event.kind == Kind::Truncate)?;
        let lost =
            writes(before).rfind(|entry| entry.index > before.commit && !holds(after, entry))?;
        Some(format!(
            "{name} truncates {} at index {}",
            lost.value, lost.index
        ))
    }),
    ("a minority accepts a write", |now| {
        let (name, before, leader) = now
            .actor()
            .filter(|(.., after)| after.role == Role::Leader)?;
        let entry = writes(leader).find(|entry| entry.index > last_index(before))?;
        let (reach, voters) = (now.reach(name), leader.voters.len());
        (reach <= voters / 2).then(|| {
            format!(
                "{name} appends {}, reaching {reach} of {voters}",
                entry.value
            )
        })
    }),
    ("a write is stuck one copy short of a majority", |now| {
        now.leaders().find_map(|(name, leader)| {
            let entry =
                writes(leader).rfind(|entry| entry.index > leader.commit && entry.durable)?;
            let matched = leader
                .voters
                .iter()
                .filter_map(|voter| leader.progress.get(voter));
            let copies = 1 + matched
                .filter(|progress| progress.matched >= entry.index)
                .count();
            let is_stuck = copies == leader.voters.len() / 2 && now.reach(name) <= copies;
            is_stuck.then(|| format!("{} is on {copies} of {}", entry.value, leader.voters.len()))
        })
    }),
    ("a leader is elected", |now| {
        let (name, _, after) = now
            .actor()
            .filter(|_| now.event.mark == Some(Mark::Election))?;
        Some(format!("{name} wins term {}", after.term))
    }),
    ("a leader steps down", |now| {
        let (name, before, after) = now.actor().filter(|_| now.event.kind != Kind::Restart)?;
        (before.role == Role::Leader && after.role != Role::Leader)
            .then(|| format!("{name} steps down"))
    }),
    ("two servers call themselves leader", |now| {
        let all: Vec<_> = now
            .leaders()
            .map(|(name, state)| format!("{name} leads term {}", state.term))
            .collect();
        (all.len() > 1).then(|| all.join(", "))
    }),
    ("a candidate lacks a committed entry", |now| {
        let (name, ..) = now.actor().filter(|(.., after)| {
            after.role == Role::Candidate && last_index(after) < now.commit
        })?;
        Some(format!("{name} campaigns without index {}", now.commit))
    }),
    ("a cut-off server is terms ahead of the leader", |now| {
        let (_, leader) = now.leaders().max_by_key(|(_, leader)| leader.term)?;
        let (name, state) = now
            .running()
            .find(|(name, state)| state.term > leader.term && now.reach(name) == 1)?;
        Some(format!(
            "{name} is in term {}, the leader in {}",
            state.term, leader.term
        ))
    }),
    ("all logs are equal", |now| {
        let (_, leader) = now.leaders().next()?;
        let is_equal = |voter| {
            now.after
                .get(voter)
                .is_some_and(|state| [state.commit, last_index(state)] == [now.commit; 2])
        };
        leader
            .voters
            .iter()
            .all(is_equal)
            .then(|| format!("all have committed index {}", now.commit))
    }),
    ("a voter is added", |now| {
        now.reconfigures(|before, after| after > before)
    }),
    ("a voter is removed", |now| {
        now.reconfigures(|before, after| after < before)
    }),
    ("a snapshot brings a new configuration", |now| {
        let (name, before, after) = now
            .actor()
            .filter(|(_, before, _)| !before.voters.is_empty())?;
        let index = after.snapshot.filter(|index| *index > last_index(before))?;
        let members = after
            .snapshot_members
            .as_ref()
            .filter(|_| after.snapshot_members != before.members)?;
        Some(format!("{name} installs snapshot {index} with {members}"))
    }),
    ("a server is down", |now| {
        now.down().map(|name| format!("{name} is down"))
    }),
    ("no server is down", |now| {
        now.down().is_none().then(String::new)
    }),
    ("only disks are faulty", |now| {
        now.faults()
            .all(|fault| fault.kind == "disk")
            .then(String::new)
    }),
    ("no link is cut", |now| {
        now.faults()
            .all(|fault| fault.cut.is_empty())
            .then(String::new)
    }),
    (
        "a follower times out while the leader waits for its disk",
        |now| {
            let (name, _) = now.before.iter().find(|(name, state)| {
                state.role == Role::Leader
                    && now.is_slow(name)
                    && state.log.iter().any(|entry| !entry.durable)
            })?;
            let (follower, ..) = now.actor().filter(|_| now.event.timeout.is_some())?;
            Some(format!(
                "{follower} times out while {name} waits for its disk"
            ))
        },
    ),
    ("all disks are slow", |now| {
        now.running()
            .all(|(name, _)| now.is_slow(name))
            .then(|| "slow disks".into())
    }),
    ("no disk is slow", |now| {
        now.running()
            .all(|(name, _)| !now.is_slow(name))
            .then(|| "fast disks".into())
    }),
];

/// Returns the facts that a goal can name.
pub fn facts() -> impl Iterator<Item = &'static str> + Clone {
    FACTS
        .iter()
        .map(|(name, _)| *name)
        .chain(["with FLAG VALUE"])
}

impl Goal {
    /// Parses facts between commas. `with read-mode lease` is true while the servers have that flag.
    pub(crate) fn parse(text: &str, rank: usize) -> Result<Goal, String> {
        let mut goal = Goal {
            text: text.into(),
            rank,
            facts: Vec::new(),
            flags: Vec::new(),
        };
        for part in text.split(',').map(str::trim) {
            if let ["with", flag, value] = part.split(' ').collect::<Vec<_>>()[..] {
                let flag = [format!("--{flag}"), value.into()];
                spec::settings(&flag).map_err(|failure| failure.message)?;
                goal.flags.push(flag);
                continue;
            }
            let known = FACTS.iter().find(|(name, _)| *name == part);
            goal.facts
                .push(known.ok_or_else(|| unknown("fact", part, facts()))?.1);
        }
        Ok(goal)
    }

    fn evidence(&self, now: &Moment<'_>) -> Option<String> {
        let flags = self.flags.iter().map(|[flag, value]| {
            (now.flag(flag)? == value).then(|| format!("{} {value}", &flag[2..]))
        });
        let mut all: Vec<_> = self
            .facts
            .iter()
            .map(|fact| fact(now))
            .chain(flags)
            .collect::<Option<_>>()?;
        all.retain(|evidence| !evidence.is_empty());
        Some(all.join("; "))
    }
}

/// Returns for each goal when a session reaches it from the time `from_us` on, after all goals of lower ranks.
pub(crate) fn reached(goals: &[Goal], session: &Session, from_us: u64) -> Vec<Option<Reached>> {
    let (mut before, mut commit, mut reached) = (
        States::from_iter(&session.stream.initial),
        0,
        vec![None; goals.len()],
    );
    for event in &session.stream.events {
        let Some(first) = reached.iter().position(Option::is_none) else {
            break;
        };
        let after = before.clone().into_iter().chain(&event.after).collect();
        for (goal, reached) in goals.iter().zip(&mut reached) {
            if event.at >= from_us && reached.is_none() && goal.rank == goals[first].rank {
                let evidence = goal.evidence(&Moment {
                    session,
                    event,
                    before: &before,
                    after: &after,
                    commit,
                });
                *reached = evidence.map(|evidence| Reached {
                    at: event.at,
                    evidence,
                });
            }
        }
        commit = event
            .after
            .values()
            .map(|state| state.commit)
            .fold(commit, u64::max);
        before = after;
    }
    reached
}

impl Moment<'_> {
    /// Returns the server of the event, and its states before and after it.
    fn actor(&self) -> Option<(&String, &ServerState, &ServerState)> {
        let name = self.event.server.as_ref()?;
        Some((name, self.before.get(name)?, self.after.get(name)?))
    }

    fn running(&self) -> impl Iterator<Item = (&String, &ServerState)> {
        self.after
            .iter()
            .map(|(name, state)| (*name, *state))
            .filter(|(_, state)| state.status != Status::Down)
    }

    fn leaders(&self) -> impl Iterator<Item = (&String, &ServerState)> {
        self.running()
            .filter(|(_, state)| state.role == Role::Leader)
    }

    /// Returns a server that is down. One that has not joined yet has no voters.
    fn down(&self) -> Option<&String> {
        let down = self
            .after
            .iter()
            .find(|(_, state)| state.status == Status::Down && !state.voters.is_empty());
        down.map(|(name, _)| *name)
    }

    fn faults(&self) -> impl Iterator<Item = &Fault> {
        let at = self.event.at;
        self.session
            .stream
            .faults
            .iter()
            .filter(move |fault| fault.from <= at && fault.to.is_none_or(|to| to > at))
    }

    fn is_slow(&self, name: &String) -> bool {
        self.faults()
            .any(|fault| fault.kind == "disk" && fault.servers.contains(name))
    }

    /// Returns the number of running voters with which a server can exchange messages, including itself.
    fn reach(&self, name: &String) -> usize {
        let is_cut = |other| {
            self.faults()
                .flat_map(|fault| &fault.cut)
                .any(|(from, to)| [(from, to), (to, from)].contains(&(name, other)))
        };
        self.running()
            .filter(|(other, _)| self.after[name].voters.contains(other) && !is_cut(*other))
            .count()
    }

    /// Returns the value that the session has last given to a flag of the servers.
    fn flag(&self, name: &str) -> Option<&str> {
        let played = self
            .session
            .lines
            .iter()
            .filter(|line| line.span.from_us <= self.event.at);
        played.rev().find_map(|line| {
            let (Command::Up { flags, .. } | Command::Restart { flags }) = &line.step.command
            else {
                return None;
            };
            let words: Vec<_> = flags.iter().flat_map(|flag| flag.split('=')).collect();
            words
                .windows(2)
                .rfind(|pair| pair[0] == name)
                .map(|pair| pair[1])
        })
    }

    fn answer(&self, is_meant: fn(&Request) -> bool) -> Option<String> {
        let Request {
            text,
            answer,
            took_us,
            ..
        } = self
            .event
            .request
            .as_ref()
            .filter(|request| is_meant(request))?;
        Some(format!(
            "{text}: {} ({:.0} ms)",
            answer.as_ref()?,
            float(*took_us) / 1000.0
        ))
    }

    /// Describes a write that this event commits for the first time.
    fn commits(&self, is_meant: fn(&LogEntry, &ServerState) -> bool) -> Option<String> {
        let (name, _, leader) = self.actor()?;
        let is_new = |entry: &LogEntry| (self.commit + 1..=leader.commit).contains(&entry.index);
        let entry = writes(leader).rfind(|entry| is_new(entry) && is_meant(entry, leader))?;
        Some(format!(
            "{name} in term {} commits {} of term {}",
            leader.term, entry.value, entry.term
        ))
    }

    /// Describes a leader's change of the number of voters.
    fn reconfigures(&self, is_meant: fn(usize, usize) -> bool) -> Option<String> {
        let (_, before, after) = self
            .actor()
            .filter(|(.., after)| after.role == Role::Leader)?;
        let (before, after) = (before.voters.len(), after.voters.len());
        is_meant(before, after)
            .then(|| format!("{before} → {after} voters, quorum {}", after / 2 + 1))
    }
}

fn writes(state: &ServerState) -> impl DoubleEndedIterator<Item = &LogEntry> {
    state
        .log
        .iter()
        .filter(|entry| entry.kind == EntryKind::Command)
}

fn holds(state: &ServerState, entry: &LogEntry) -> bool {
    state
        .log
        .iter()
        .any(|other| (other.index, other.term) == (entry.index, entry.term))
}

fn last_index(state: &ServerState) -> u64 {
    state
        .log
        .last()
        .map(|entry| entry.index)
        .or(state.snapshot)
        .unwrap_or(0)
}
