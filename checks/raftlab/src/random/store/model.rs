//! Reference model of the store, written as simply as possible. The model encodes nothing, and forgets no response.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_api::peers::Address;
use raftlab_core::{Index, LogId, Request, Sequence, ServerId, SessionId};
use raftlab_replica::store::{
    Applied, Bytes, Command, FoundingId, MemberChange, Operation, Pair, Response,
};

use super::load::EntryContents;

/// Length of the longest value in a repeated response. Clients can see this limit, so the model states it itself.
const REPEATED_BYTES_MAX: usize = 128;

#[derive(Clone, Default)]
pub struct Model {
    pub applied: LogId,
    pub pairs: BTreeMap<Bytes, Pair>,
    pub addresses: BTreeMap<ServerId, Address>,
    pub removed: BTreeSet<ServerId>,
    /// Every session that was ever opened, with its lowest unacknowledged number.
    pub sessions: BTreeMap<SessionId, Sequence>,
    pub founding_id: Option<FoundingId>,
    sessions_max: usize,
    /// Open sessions without a command, oldest first.
    unused: Vec<SessionId>,
    /// The other open sessions, least recently used first.
    used: Vec<SessionId>,
    responses: BTreeMap<(SessionId, Sequence), Response>,
    prepared: Option<MemberChange>,
}

impl Model {
    pub fn new(sessions_max: usize) -> Model {
        Model {
            sessions_max,
            ..Model::default()
        }
    }

    pub fn is_open(&self, session: SessionId) -> bool {
        self.used.contains(&session) || self.unused.contains(&session)
    }

    /// Returns the id that a session has if the last applied entry opens it.
    pub(crate) fn latest_session(&self) -> SessionId {
        let offset = self.founding_id.map_or(0, |id| id.0 % (1 << 52));
        SessionId(Index(self.applied.index.0 + offset))
    }

    /// Returns the number of responses that a client may still ask for.
    pub fn kept_responses(&self) -> u64 {
        let open = self.used.iter();
        let unacknowledged =
            open.map(|&session| (session, self.sessions[&session])..=(session, Sequence(u64::MAX)));
        unacknowledged
            .map(|range| self.responses.range(range).count() as u64)
            .sum()
    }

    /// Returns whether a request is the retry of a command whose response is kept.
    pub fn has_executed(&self, request: Request) -> bool {
        self.is_open(request.session)
            && request.sequence >= self.sessions[&request.session]
            && self
                .responses
                .contains_key(&(request.session, request.sequence))
    }

    /// Applies the entry `id`, and returns the outcome that the real store must have, too.
    pub fn apply(&mut self, id: LogId, contents: &EntryContents) -> Applied {
        self.applied = id;
        let prepared = self.prepared.take();

        match contents {
            EntryContents::Noop => Applied::Nothing,
            EntryContents::Truncated(_) => Applied::Invalid,
            EntryContents::Command(command) => self.apply_command(command.clone()),
            EntryContents::Configuration => {
                match prepared {
                    Some(MemberChange::Add(server, address)) => self.set_address(server, address),
                    Some(MemberChange::Remove(server)) => _ = self.removed.insert(server),
                    None => {}
                }
                Applied::Nothing
            }
        }
    }

    fn apply_command(&mut self, command: Command) -> Applied {
        match command {
            Command::Prepare(change) => {
                self.prepared = Some(change);
                Applied::Nothing
            }
            Command::Note { server, address } => {
                self.set_address(server, address);
                Applied::AddressSet
            }
            Command::Open => self.open(),
            Command::Probe(_) => Applied::Nothing,
            Command::Found(id) => {
                self.founding_id = self.founding_id.or(Some(id));
                Applied::Nothing
            }
            Command::Execute { request, operation } => match request {
                Some(request) => self.execute_once(request, operation),
                None => Applied::Done {
                    response: self.execute(operation),
                    is_repeated: false,
                },
            },
        }
    }

    /// Stores a server's address. If it has no part for clients, the server keeps its old address for clients.
    fn set_address(&mut self, server: ServerId, mut address: Address) {
        if address.http.is_none()
            && let Some(old) = self.addresses.get(&server)
        {
            address.http.clone_from(&old.http);
        }
        self.addresses.insert(server, address);
    }

    /// Opens a session. If the table is full, this evicts the oldest unused session if at least half of all sessions
    /// are unused, and otherwise the one that was least recently used.
    fn open(&mut self) -> Applied {
        if self.used.len() + self.unused.len() == self.sessions_max {
            let is_half_unused = 2 * self.unused.len() >= self.sessions_max;
            let candidates = if is_half_unused {
                &mut self.unused
            } else {
                &mut self.used
            };
            candidates.remove(0);
        }

        let session = self.latest_session();
        self.unused.push(session);
        self.sessions.insert(session, Sequence(0));
        Applied::Opened(session)
    }

    /// Executes an operation in a session. If the request is a retry, returns the earlier response instead.
    fn execute_once(&mut self, request: Request, operation: Operation) -> Applied {
        let Request {
            session,
            sequence,
            unanswered,
        } = request;
        if !self.is_open(session) {
            return Applied::Expired;
        }

        // An open session is in `unused` until its first command, and then in `used`. The order of these lists decides
        // which session is evicted, so move this one to the end of `used`.
        self.unused.retain(|other| *other != session);
        self.used.retain(|other| *other != session);
        self.used.push(session);

        // `unanswered` is the lowest sequence number for which the client still awaits a response, so the request
        // acknowledges all responses below it. But a request can never acknowledge its own response.
        let acknowledged_earlier = self.sessions[&session];
        let acknowledged_by_request = unanswered.min(sequence);
        let acknowledged_below = acknowledged_earlier.max(acknowledged_by_request);
        self.sessions.insert(session, acknowledged_below);
        // The client has already acknowledged the response, so this is a late duplicate.
        if sequence < acknowledged_below {
            return Applied::Discarded;
        }

        let Some(earlier) = self.responses.get(&(session, sequence)) else {
            let response = self.execute(operation);
            self.responses.insert((session, sequence), response.clone());
            return Applied::Done {
                response,
                is_repeated: false,
            };
        };

        // A retry gets the earlier response. A failed compare-and-swap returns the key's value, but the real store does
        // not keep a long one in the session, so the model must omit it too.
        let response = match earlier {
            Response::Mismatch { value: Some(value) } if value.0.len() > REPEATED_BYTES_MAX => {
                Response::MismatchValueOmitted
            }
            other => other.clone(),
        };
        Applied::Done {
            response,
            is_repeated: true,
        }
    }

    fn execute(&mut self, operation: Operation) -> Response {
        // Every operation sets one key to a new value, or deletes it (`None`), unless its comparison fails.
        let (key, value) = match operation {
            Operation::Put { key, value } => (key, Some(value)),
            Operation::Delete { key } => (key, None),
            Operation::CompareAndSwap {
                key,
                expected,
                value,
            } => {
                let current = self.pairs.get(&key).map(|pair| pair.value.clone());
                if current != expected {
                    return Response::Mismatch { value: current };
                }
                (key, value)
            }
        };

        let revision = self.applied.index;
        let existed = self.pairs.remove(&key).is_some();
        if let Some(value) = value {
            self.pairs.insert(key, Pair { value, revision });
        }
        Response::Done { revision, existed }
    }
}
