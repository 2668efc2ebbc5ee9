//! Properties of the state machine and its client sessions: the functions behind [`SESSIONS`](crate::SESSIONS).

use std::collections::BTreeMap;

use raftlab_core::{Command, Entry, Index, Payload, SessionId};

use super::CheckResult;
use crate::server::Observed;
use crate::state_machine::{Client, SESSIONS_MAX, client};

/// Checks that each state machine executes a command once, and answers every retry with the first response.
pub fn exactly_once(server: Observed) -> CheckResult {
    let Some(machine) = server.machine else {
        return Ok(());
    };
    let id = server.id();
    for (at, (command, again)) in machine.executed.iter().enumerate() {
        if let Some((_, first)) = machine.executed[..at]
            .iter()
            .find(|(known, _)| known == command)
        {
            let when = if first == again {
                "when the same entry was applied again".to_string()
            } else {
                format!("at {again}")
            };
            return Err(format!(
                "{id} executed {command} at {first}, and again {when}"
            ));
        }
    }
    let applied = &server.ghosts.applied;
    for (at, response) in &machine.answered {
        let entry = server.ghosts.applied_at(*at);
        let first = entry
            .and_then(|entry| first_index(applied, entry))
            .unwrap_or(*at);
        if *response != first {
            return Err(format!(
                "{id} answered {at} with the response of {response}, but executed the command at {first}"
            ));
        }
    }
    Ok(())
}

/// Checks that a state machine has executed exactly the commands in its log up to lastApplied, has answered them
/// accordingly, and has the right sessions open.
pub fn matches_its_log(server: Observed) -> CheckResult {
    let Some(machine) = server.machine else {
        return Ok(());
    };
    let applied = &server.ghosts.applied;
    let end = usize::try_from(server.applied.0).unwrap_or(usize::MAX);
    let expected = Expected::of(&applied[..applied.len().min(end)]);
    let (id, applied) = (server.id(), server.applied);
    if machine.executed != expected.executed {
        let (shown, expected) = (list(&machine.executed), list(&expected.executed));
        return Err(format!(
            "{id} applied its log up to {applied} and executed {shown}, but the log holds {expected}"
        ));
    }
    // A restart from a snapshot answers only later commands.
    if !expected.answered.ends_with(&machine.answered) {
        let (shown, expected) = (&machine.answered, &expected.answered);
        return Err(format!(
            "{id} answered {shown:?} (index, response), and should have answered {expected:?}"
        ));
    }
    let open: Vec<_> = expected
        .unused
        .iter()
        .chain(&expected.used)
        .copied()
        .collect();
    let is_expected = |shown: &Vec<SessionId>| {
        shown.len() == open.len() && open.iter().all(|session| shown.contains(session))
    };
    match machine
        .open_sessions(applied)
        .filter(|shown| !is_expected(shown))
    {
        Some(shown) => Err(format!(
            "{id} has the open sessions {shown:?}, and should have {open:?}"
        )),
        None => Ok(()),
    }
}

/// The right result of applying some entries, computed without a session table.
#[derive(Default)]
struct Expected {
    executed: Vec<(Command, Index)>,
    answered: Vec<(Index, Index)>,
    /// Open sessions that never executed a command, the oldest first.
    unused: Vec<SessionId>,
    /// Other open sessions, the least recently used first.
    used: Vec<SessionId>,
}

impl Expected {
    fn of(applied: &[Entry]) -> Expected {
        let mut expected = Expected::default();
        let mut sessions: BTreeMap<Client, (SessionId, u64)> = BTreeMap::new();
        for Entry { id, payload } in applied {
            match payload {
                Payload::Noop => _ = expected.open(id.index),
                Payload::Command(command) => {
                    let Some((client, number)) = client(command) else {
                        continue;
                    };
                    let (session, latest) = sessions
                        .entry(client)
                        .or_insert_with(|| (expected.open(id.index), number));
                    *latest = number.max(*latest);
                    let is_acknowledged = number < *latest;
                    expected.apply(*session, is_acknowledged, command, id.index);
                }
                Payload::Membership(_) => {}
            }
        }
        expected
    }

    fn open(&mut self, at: Index) -> SessionId {
        if self.unused.len() + self.used.len() == SESSIONS_MAX {
            let expiring = if 2 * self.unused.len() >= SESSIONS_MAX {
                &mut self.unused
            } else {
                &mut self.used
            };
            expiring.remove(0);
        }
        self.unused.push(SessionId(at));
        SessionId(at)
    }

    fn apply(&mut self, session: SessionId, is_acknowledged: bool, command: &Command, at: Index) {
        let is_open = self.unused.contains(&session) || self.used.contains(&session);
        if !is_open {
            return;
        }
        self.unused.retain(|open| *open != session);
        self.used.retain(|open| *open != session);
        self.used.push(session);
        if is_acknowledged {
            return;
        }
        let first = self
            .executed
            .iter()
            .find(|(known, _)| known == command)
            .map(|(_, first)| *first);
        if first.is_none() {
            self.executed.push((command.clone(), at));
        }
        self.answered.push((at, first.unwrap_or(at)));
    }
}

/// Returns the index of the first applied entry that holds the same command as `entry`.
fn first_index(applied: &[Entry], entry: &Entry) -> Option<Index> {
    applied
        .iter()
        .find(|first| first.payload == entry.payload)
        .map(|first| first.id.index)
}

/// Formats executed commands: `[a1 at 2, b1 at 4]`.
fn list(executed: &[(Command, Index)]) -> String {
    let each: Vec<_> = executed
        .iter()
        .map(|(command, at)| format!("{command} at {at}"))
        .collect();
    format!("[{}]", each.join(", "))
}
