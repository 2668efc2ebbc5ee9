//! The replicated state machine with its client sessions (dissertation 6.3).
//!
//! `x=1` is the first command that a client sent to `n1`. Executing a command does nothing but record it, and the response
//! is the index of the entry that executed it. To save an entry, a client's first command also opens its session.
//!
//! `x=1` and `x=2` come from one client, which sends the second when it has the response to the first. All other commands
//! come from clients of their own. Each no-op opens a session that is never used. The table has only
//! [`SESSIONS_MAX`] places, so sessions expire. Any command may arrive again at any time.
//!
//! A crash loses the state machine, and the log rebuilds it. Servers have a state machine only if clients may retry
//! commands. Without retries, it would contain the same as the log, and only enlarge the state of the model.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use raftlab_core::{
    Command, Entry, Index, Names, Payload, Request, Sequence, ServerId, SessionId, SessionOutcome,
    Sessions,
};

use crate::host_bug::HostBug;

/// A state machine that records the commands it executes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StateMachine {
    /// Commands that took effect, each with the index of the entry that executed it.
    pub executed: Vec<(Command, Index)>,
    /// Responses since the process started: the index of each applied command, and the response to it. The response to
    /// a retry is the index at which the command was first executed.
    pub answered: Vec<(Index, Index)>,
    sessions: Sessions<Index>,
    /// Session of each client, open or expired.
    clients: BTreeMap<Client, SessionId>,
    /// True if the next command will be skipped without an error. Set only by a host bug.
    fails: bool,
}

/// ID of a client: the server that received the client's first command, and that command's number at the server.
pub(crate) type Client = (ServerId, u64);

/// Maximum number of open sessions.
pub(crate) const SESSIONS_MAX: usize = 2;

impl StateMachine {
    /// Creates a state machine that has applied nothing.
    #[expect(
        clippy::new_without_default,
        reason = "servers without retries have none"
    )]
    pub fn new() -> StateMachine {
        StateMachine {
            executed: Vec::new(),
            answered: Vec::new(),
            sessions: Sessions::new(const { NonZeroUsize::new(SESSIONS_MAX).expect("not zero") }),
            clients: BTreeMap::new(),
            fails: false,
        }
    }

    /// Returns what a restart finds if the effects of commands are durable, but not the session table.
    pub(crate) fn effects_alone(&self) -> StateMachine {
        StateMachine {
            executed: self.executed.clone(),
            ..StateMachine::new()
        }
    }

    /// Returns the state machine of a snapshot that covers these entries. It has sent no responses: the clients got
    /// their responses from another process. Its table of sessions is saved and loaded, as that of a real server is.
    pub(crate) fn restored(mut self, applied: &[Entry], bug: Option<HostBug>) -> StateMachine {
        for entry in applied {
            self.apply(entry, bug);
        }
        if bug == Some(HostBug::SnapshotWithoutSessions) {
            return self.effects_alone();
        }

        let saved = postcard::to_vec(&self.sessions).expect("the session table can be saved");
        StateMachine {
            answered: Vec::new(),
            sessions: postcard::from_bytes(&saved).expect("a saved session table can be loaded"),
            ..self
        }
    }

    /// Returns whether the next command will fail.
    pub(crate) fn is_failing(&self) -> bool {
        self.fails
    }

    /// Makes the next command fail.
    pub(crate) fn fail(&mut self) {
        self.fails = true;
    }

    /// Applies a committed entry: a command is executed, and a no-op opens a session.
    pub fn apply(&mut self, entry: &Entry, bug: Option<HostBug>) {
        let index = entry.id.index;
        match &entry.payload {
            Payload::Command(command) if client(command).is_some() => {
                self.apply_command(command, index, bug);
            }
            Payload::Noop => {
                self.sessions.open(index);
            }
            // Skip configurations, and real clients' commands, which occur if a search starts from a recorded run.
            Payload::Command(_) | Payload::Membership(_) => {}
        }
    }

    /// Executes the command at `index`, or answers it from the session table if it is a retry.
    fn apply_command(&mut self, command: &Command, index: Index, bug: Option<HostBug>) {
        // A command that fails through a host bug is skipped without an error.
        if std::mem::take(&mut self.fails) {
            return;
        }

        // Without a session table, each copy of a command is executed.
        let request = self.request(command, index);
        let uses_sessions = bug != Some(HostBug::NoSessions);
        let Some(request) = request.filter(|_| uses_sessions) else {
            self.executed.push((command.clone(), index));
            self.answered.push((index, index));
            return;
        };

        let executed = &mut self.executed;
        let outcome = self.sessions.apply(index, request, || {
            executed.push((command.clone(), index));
            index
        });
        if let SessionOutcome::Executed(response) | SessionOutcome::Repeated(response) = outcome {
            self.answered.push((index, *response));
        }
    }

    /// Returns the request as the client sent it. Opens a session if the client has none.
    fn request(&mut self, command: &Command, index: Index) -> Option<Request> {
        let (client, number) = client(command)?;
        let session = *self
            .clients
            .entry(client)
            .or_insert_with(|| self.sessions.open(index).session);
        Some(Request {
            session,
            sequence: Sequence(number),
            unanswered: Sequence(number),
        })
    }

    /// Returns the open sessions among those that were opened up to index `end`. `None` before the first command, and
    /// after a host bug has lost the session table.
    pub(crate) fn open_sessions(&self, end: Index) -> Option<Vec<SessionId>> {
        if self.clients.is_empty() {
            return None;
        }
        let sessions = (1..=end.0).map(|index| SessionId(Index(index)));
        Some(
            sessions
                .filter(|session| self.sessions.is_open(*session))
                .collect(),
        )
    }

    /// Returns the same state machine with its servers renamed. Sessions are named by indexes, so they stay.
    pub(crate) fn renamed(&self, names: &impl Names) -> StateMachine {
        let StateMachine {
            executed,
            answered,
            sessions,
            clients,
            fails,
        } = self;
        StateMachine {
            executed: executed
                .iter()
                .map(|(command, index)| (names.command(command), *index))
                .collect(),
            answered: answered.clone(),
            sessions: sessions.clone(),
            clients: clients
                .iter()
                .map(|((server, number), session)| ((names.id(*server), *number), *session))
                .collect(),
            fails: *fails,
        }
    }
}

/// The key that the clients of each server write. It tells where a command was proposed.
const KEYS: &[u8] = b"xyzuvwpqr";

/// Returns the value of a server's n-th proposal: `x=1` is the first of `n1`.
pub fn value(proposer: ServerId, number: u32) -> Command {
    Command::new(format!("{}={number}", char::from(letter(proposer))).as_bytes())
}

/// Returns the client that sent a command, and the number of the command in its session.
pub(crate) fn client(command: &Command) -> Option<(Client, u64)> {
    let (server, number) = proposer(command)?;

    // Only the second proposal at a server continues a session: that of the first.
    if number == 2 {
        Some(((server, 1), 2))
    } else {
        Some(((server, number), 1))
    }
}

/// Returns the server that proposed a value, and the number of the proposal.
pub(crate) fn proposer(value: &Command) -> Option<(ServerId, u64)> {
    let [key, b'=', number @ ..] = &*value.0 else {
        return None;
    };
    let (proposer, _) = (1..).zip(KEYS).find(|(_, known)| *known == key)?;
    let number = std::str::from_utf8(number).ok()?.parse().ok()?;
    Some((ServerId(proposer), number))
}

/// Returns the same value with its proposer renamed.
pub(crate) fn renamed_value(value: &Command, rename: impl Fn(ServerId) -> ServerId) -> Command {
    match (proposer(value), &*value.0) {
        (Some((proposer, _)), [_, number @ ..]) => {
            Command::new(&[&[letter(rename(proposer))], number].concat())
        }
        _ => value.clone(),
    }
}

fn letter(proposer: ServerId) -> u8 {
    KEYS[usize::try_from(proposer.0 - 1).unwrap_or(0) % KEYS.len()]
}
