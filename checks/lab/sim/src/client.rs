//! Simulated clients. They behave as the real client library does (`raftlab-client`).
//!
//! A client sends one request at a time. It follows redirects to the leader, retries within its session under the same
//! sequence number, and reports an unknown outcome if it cannot find out whether a request took effect. Real and
//! simulated clients follow the same [`Retry`]; here, servers have names instead of addresses, and time is virtual.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use raftlab_core::{Change, Request, Sequence, ServerId, SessionId, Span, Time};
use raftlab_replica::replica::{self, Reply};
use raftlab_replica::store::{Applied, Bytes, Command, Operation, Response};
use raftlab_workload::retry::{FailedAttempt, NextServer, Retry, RetryDecision};
use rand_chacha::ChaCha8Rng;

/// Default timeout of a request, including all retries.
pub const REQUEST_TIMEOUT: Span = Span(3_000_000);

/// Default timeout of one attempt at one server.
pub const ATTEMPT_TIMEOUT: Span = Span(700_000);

/// Number of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u64);

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientRequest {
    /// Executes an operation once, in a session.
    Execute(Operation),
    /// Executes an operation without a session. If it may have taken effect, it is not retried.
    ExecuteOnce(Operation),
    /// Reads a key (linearizable).
    Get(Bytes),
    /// Reads a key from the server's state machine, which may lag behind.
    GetStale(Bytes),
    /// Changes the configuration.
    Change(Change),
    /// Removes a server, even if that stops the cluster.
    ForceRemoval(ServerId),
    /// Transfers leadership.
    Transfer(ServerId),
}

/// The final response to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientResponse {
    /// The operation was executed, with this response.
    Done(Response),
    /// The value of the key, if it has one.
    Value(Option<Bytes>),
    /// The configuration change is committed, or the leadership transfer has begun.
    Changed,
    /// The request had no effect and never will, for this reason.
    NotDone(String),
    /// The request may have taken effect, or may still do so. Contains the last failure.
    Unknown(String),
}

/// A request that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinishedRequest {
    /// Client.
    pub client: ClientId,
    /// Time at which the client made the request.
    pub asked_at: Time,
    /// Time at which the request ended.
    pub at: Time,
    /// Response.
    pub response: ClientResponse,
}

/// The result of one attempt.
#[derive(Debug)]
pub enum AttemptResult {
    /// The server replied.
    Reply(Reply),
    /// The server is down. The request was not sent.
    Unreachable,
    /// The server's inbox is full. The request had no effect.
    Busy,
    /// The server stopped before it replied.
    Broken,
    /// The server did not reply in time.
    Silent,
}

/// What a client does next.
#[derive(Debug)]
pub enum ClientAction {
    /// Send a request to a server.
    Request {
        /// Server.
        server: ServerId,
        /// Id of the attempt, unique among all clients. Pass it to [`Clients::end_attempt`] with the result.
        attempt: u64,
        /// Request.
        ask: replica::Request,
        /// Time at which the attempt times out.
        timeout_at: Time,
    },
    /// Wait before the next attempt.
    Backoff {
        /// Id of the attempt that follows the backoff. Pass it to [`Clients::resume`].
        attempt: u64,
        /// End of the backoff.
        until: Time,
    },
    /// Report the response.
    Done(FinishedRequest),
    /// Do nothing, because the result came too late.
    Nothing,
}

/// All clients of a simulation.
#[derive(Debug)]
pub struct Clients {
    all: BTreeMap<ClientId, Client>,
    /// Servers that the clients know, in the order in which they are tried.
    pub servers: Vec<ServerId>,
    attempts: u64,
    /// Number of sessions that the servers keep.
    sessions_max: NonZeroUsize,
}

#[derive(Debug, Default)]
struct Client {
    retry: Retry,
    session: Option<Session>,
    /// Number of requests for a session that this client has sent.
    opens_sent: usize,
    in_progress: Option<InProgress>,
    options: ClientOptions,
}

/// The session of a client.
#[derive(Debug)]
struct Session {
    id: SessionId,
    /// Sequence number of its latest command, or 0.
    last_sequence: u64,
}

/// Ways in which a client differs from the real client library, as other programs may.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClientOptions {
    /// The only server that this client uses, if restricted to one.
    pub only: Option<ServerId>,
    /// True if the first failed attempt ends a request.
    pub never_retries: bool,
    /// Timeout of one attempt, in place of [`ATTEMPT_TIMEOUT`].
    pub attempt_timeout: Option<Span>,
    /// True if its commands arrive in the order 2, 1, 4, 3, as those of a client with two connections may.
    pub swaps_commands: bool,
}

/// A request without a final response.
#[derive(Debug)]
struct InProgress {
    request: ClientRequest,
    asked_at: Time,
    /// Sequence number of the command in its session. `None` until the command is first sent in a session.
    sequence: Option<u64>,
    /// Number of times that the command was sent under this sequence number.
    times_sent: u32,
    /// True if the command has moved to a new session, because the first one had expired.
    has_changed_session: bool,
    attempt: u64,
    /// Reason why the last attempt failed.
    last_failure: &'static str,
}

impl ClientRequest {
    fn reconfigures(&self) -> bool {
        matches!(
            self,
            ClientRequest::Change(_) | ClientRequest::ForceRemoval(_) | ClientRequest::Transfer(_)
        )
    }

    fn is_read(&self) -> bool {
        matches!(self, ClientRequest::Get(_) | ClientRequest::GetStale(_))
    }

    /// Returns the final response to this request, if `reply` settles it.
    fn final_response(&self, reply: &Reply) -> Option<ClientResponse> {
        Some(match reply {
            Reply::Done(_, Applied::Done { response, .. }) => {
                ClientResponse::Done(response.clone())
            }
            Reply::Done(..) if self.reconfigures() => ClientResponse::Changed,
            Reply::Transferring(to) if *self == ClientRequest::Transfer(*to) => {
                ClientResponse::Changed
            }
            Reply::Value(pair) => {
                ClientResponse::Value(pair.as_ref().map(|pair| pair.value.clone()))
            }
            Reply::Refused(refusal) => ClientResponse::NotDone(refusal.to_string()),
            Reply::Silent(learner) => {
                ClientResponse::NotDone(format!("{learner} does not answer the leader in time"))
            }
            Reply::NoMajority(_) => ClientResponse::NotDone(
                "no majority of the remaining voters answers in time".into(),
            ),
            Reply::NoPeer(server) => ClientResponse::NotDone(format!("there is no voter {server}")),
            Reply::WasRemoved(server) => ClientResponse::NotDone(format!(
                "{server} was removed, and a name is never used twice"
            )),
            _ => return None,
        })
    }
}

impl AttemptResult {
    /// Returns why an attempt has failed, and whether its request may have taken effect nevertheless.
    fn failure(&self) -> (&'static str, Effect) {
        match self {
            AttemptResult::Reply(Reply::NotLeader(_)) => (
                raftlab_workload::operation::Operation::NOT_LEADER,
                Effect::None,
            ),
            AttemptResult::Reply(Reply::Transferring(_)) => {
                ("the server is transferring leadership", Effect::None)
            }
            AttemptResult::Reply(Reply::Replaced) => {
                ("another leader replaced the entry", Effect::None)
            }
            AttemptResult::Reply(Reply::Busy) => {
                ("the server has too many uncommitted entries", Effect::None)
            }
            AttemptResult::Reply(Reply::OverQuota(_)) => ("the log is at its limit", Effect::None),
            AttemptResult::Reply(Reply::Unknown) => ("the outcome is lost", Effect::Possible),
            // The simulation has reported this as a violation, and goes on to show the consequences.
            AttemptResult::Reply(_) => ("the reply is impossible", Effect::Possible),
            AttemptResult::Unreachable => (
                raftlab_workload::operation::Operation::SERVER_DOWN,
                Effect::None,
            ),
            AttemptResult::Busy => ("the server's inbox is full", Effect::None),
            AttemptResult::Broken => ("the server stopped before it replied", Effect::Possible),
            AttemptResult::Silent => ("the server did not reply in time", Effect::Possible),
        }
    }

    /// Returns which of `servers` to try after a failed attempt.
    fn next_server(&self, servers: &[ServerId]) -> NextServer {
        match self {
            AttemptResult::Reply(Reply::NotLeader(Some(leader)) | Reply::Transferring(leader)) => {
                let position = servers.iter().position(|known| known == leader);
                position.map_or(NextServer::Following, NextServer::Leader)
            }
            AttemptResult::Busy => NextServer::Overloaded,
            _ => NextServer::Following,
        }
    }
}

/// The effect of a failed attempt.
#[derive(PartialEq, Eq)]
enum Effect {
    None,
    Possible,
}

impl Clients {
    /// Creates an empty set of clients, for servers that keep `sessions_max` sessions.
    pub fn new(sessions_max: NonZeroUsize) -> Clients {
        Clients {
            all: BTreeMap::new(),
            servers: Vec::new(),
            attempts: 0,
            sessions_max,
        }
    }

    /// Adds a client.
    pub fn add(&mut self, options: ClientOptions) -> ClientId {
        let id = ClientId(self.all.len() as u64 + 1);
        self.all.insert(
            id,
            Client {
                options,
                ..Client::default()
            },
        );
        id
    }

    /// Starts a request that times out after `timeout`, including all retries. A request that the client was still
    /// working on is dropped.
    pub(crate) fn start_request(
        &mut self,
        client: ClientId,
        request: ClientRequest,
        now: Time,
        timeout: Span,
    ) -> ClientAction {
        let attempt = self.next_attempt();
        let Some(state) = self.all.get_mut(&client) else {
            return ClientAction::Nothing;
        };
        state.retry.begin(now.after(timeout));
        state.in_progress = Some(InProgress {
            request,
            asked_at: now,
            sequence: None,
            times_sent: 0,
            has_changed_session: false,
            attempt,
            last_failure: "no server was tried",
        });
        state.attempt(&self.servers, now)
    }

    /// Checks the result of an attempt against what only clients know: what they have sent before.
    ///
    /// # Errors
    ///
    /// Returns a sentence that says why the protocol cannot give this reply.
    pub fn check(
        &self,
        client: ClientId,
        attempt: u64,
        result: &AttemptResult,
    ) -> Result<(), String> {
        // Only the outcome of an applied command can be checked, and only while the client still waits for this
        // attempt.
        let AttemptResult::Reply(Reply::Done(entry, applied)) = result else {
            return Ok(());
        };
        let Some(client) = self.all.get(&client) else {
            return Ok(());
        };
        let in_progress = client.in_progress.as_ref();
        let Some(request) = in_progress.filter(|request| request.attempt == attempt) else {
            return Ok(());
        };

        // Sessions expire only when the table is full, which requires more requests for a session than the table holds.
        let opens_sent = || {
            self.all
                .values()
                .map(|client| client.opens_sent)
                .sum::<usize>()
        };

        let contradiction = match applied {
            Applied::Discarded => "counts as answered, but its client still waits",
            Applied::Done {
                is_repeated: true, ..
            } if request.times_sent <= 1 => "counts as repeated, but its client sent it only once",
            Applied::Expired if opens_sent() <= self.sessions_max.get() => {
                "found its session expired, but the table of sessions was never full"
            }
            _ => return Ok(()),
        };
        Err(format!("the command at {entry} {contradiction}"))
    }

    /// Handles the result of an attempt.
    pub fn end_attempt(
        &mut self,
        client: ClientId,
        attempt: u64,
        result: &AttemptResult,
        now: Time,
        rng: &mut ChaCha8Rng,
    ) -> ClientAction {
        let next_attempt = self.next_attempt();
        let Some(state) = self.all.get_mut(&client) else {
            return ClientAction::Nothing;
        };
        match &mut state.in_progress {
            Some(request) if request.attempt == attempt => request.attempt = next_attempt,
            // This attempt has ended before, for example by its timeout.
            _ => return ClientAction::Nothing,
        }
        state.end_attempt(client, result, &self.servers, now, rng)
    }

    /// Continues after a backoff.
    pub fn resume(&mut self, client: ClientId, attempt: u64, now: Time) -> ClientAction {
        let Some(state) = self.all.get_mut(&client) else {
            return ClientAction::Nothing;
        };
        match &state.in_progress {
            Some(request) if request.attempt == attempt => {
                state.follow_decision(client, state.retry.resume(now), &self.servers, now)
            }
            _ => ClientAction::Nothing,
        }
    }

    fn next_attempt(&mut self) -> u64 {
        self.attempts += 1;
        self.attempts
    }
}

impl Client {
    /// Begins the next attempt at the request in progress.
    fn attempt(&mut self, servers: &[ServerId], now: Time) -> ClientAction {
        // If there are no servers, `max(1)` avoids a division by zero, and `get` returns `None`.
        let turn = self.retry.server() % servers.len().max(1);
        let next_in_turn = servers.get(turn);
        let Some(server) = self.options.only.or(next_in_turn.copied()) else {
            return ClientAction::Nothing;
        };
        let Some(in_progress) = &mut self.in_progress else {
            return ClientAction::Nothing;
        };

        let ask = match &in_progress.request {
            ClientRequest::Get(key) => replica::Request::Get(key.clone()),
            ClientRequest::GetStale(key) => replica::Request::GetStale(key.clone()),
            ClientRequest::Change(Change::AddLearner(id)) => {
                replica::Request::Add(*id, crate::server::address_of(*id))
            }
            ClientRequest::Change(change) => replica::Request::Change(change.clone()),
            ClientRequest::ForceRemoval(server) => replica::Request::ForceRemoval(*server),
            ClientRequest::Transfer(to) => replica::Request::Transfer(*to),
            ClientRequest::ExecuteOnce(operation) => execute(None, operation),
            ClientRequest::Execute(operation) => {
                if let Some(session) = &mut self.session {
                    // A retry keeps its sequence number, so that the servers recognize it.
                    let sequence = *in_progress
                        .sequence
                        .get_or_insert_with(|| session.next_sequence());
                    in_progress.times_sent += 1;
                    execute(Some(session.request(sequence, self.options)), operation)
                } else {
                    // The client first needs a session. It sends the command when the session is open.
                    self.opens_sent += 1;
                    replica::Request::Execute(Command::Open)
                }
            }
        };

        // An attempt normally times out early, so that the client can try another server, or a scenario can see that
        // the one it has named is silent. Two kinds of attempt may use the whole timeout of the request: a change of
        // members or leader, which is slow, and one that is addressed to the only server of a cluster.
        let is_slow = in_progress.request.reconfigures();
        let is_fixed_to_sole_server = self.options.only.is_some() && servers.len() == 1;
        let deadline = self.retry.deadline();
        let timeout_at = if is_slow || is_fixed_to_sole_server {
            deadline
        } else {
            let timeout = self.options.attempt_timeout.unwrap_or(ATTEMPT_TIMEOUT);
            deadline.min(now.after(timeout))
        };
        ClientAction::Request {
            server,
            attempt: in_progress.attempt,
            ask,
            timeout_at,
        }
    }

    /// Handles the result of the current attempt, and returns what the client does next: it reports a response, tries
    /// again, or waits.
    fn end_attempt(
        &mut self,
        id: ClientId,
        result: &AttemptResult,
        servers: &[ServerId],
        now: Time,
        rng: &mut ChaCha8Rng,
    ) -> ClientAction {
        let Some(in_progress) = &mut self.in_progress else {
            return ClientAction::Nothing;
        };

        // A reply may be about the session, or settle the request.
        if let AttemptResult::Reply(reply) = result {
            // This attempt has only opened the session. The command itself has yet to be sent.
            if let Reply::Done(_, Applied::Opened(session)) = reply {
                self.session = Some(Session {
                    id: *session,
                    last_sequence: 0,
                });
                return self.attempt(servers, now);
            }
            if let Reply::Done(_, Applied::Expired) = reply {
                return self.leave_expired_session(id, servers, now, rng);
            }
            if let Some(response) = in_progress.request.final_response(reply) {
                return self.done(id, response, now);
            }
        }

        // The attempt has failed. Find out whether the request may have taken effect all the same. That is impossible
        // for a read, and for an attempt that only tried to open a session.
        let (reason, effect) = result.failure();
        in_progress.last_failure = reason;
        let uses_session = matches!(in_progress.request, ClientRequest::Execute(_));
        let is_opening = uses_session && in_progress.sequence.is_none();
        let may_be_done =
            effect == Effect::Possible && !in_progress.request.is_read() && !is_opening;

        let failure = FailedAttempt {
            may_be_done,
            // Without a session, a request that may have taken effect is not retried.
            is_final: self.options.never_retries || (may_be_done && !uses_session),
            next: result.next_server(servers),
        };
        let server_count = if self.options.only.is_some() {
            1
        } else {
            servers.len()
        };
        let decision = self.retry.fail(failure, server_count, now, rng);
        self.follow_decision(id, decision, servers, now)
    }

    /// Handles the reply that the session has expired. If no earlier attempt can have taken effect, the command is sent
    /// in a new session, once.
    fn leave_expired_session(
        &mut self,
        id: ClientId,
        servers: &[ServerId],
        now: Time,
        rng: &mut ChaCha8Rng,
    ) -> ClientAction {
        let Some(request) = &mut self.in_progress else {
            return ClientAction::Nothing;
        };
        self.session = None;
        request.last_failure = "the session has expired";

        // Let the retry policy end the request. It decides `NotDone` only if no earlier attempt can have taken effect.
        let failure = FailedAttempt {
            may_be_done: false,
            is_final: true,
            next: NextServer::Same,
        };
        let decision = self.retry.fail(failure, servers.len(), now, rng);
        if decision != RetryDecision::NotDone || request.has_changed_session {
            return self.follow_decision(id, decision, servers, now);
        }

        // Start again with the same deadline. The next attempt opens a new session.
        request.has_changed_session = true;
        request.sequence = None;
        request.times_sent = 0;
        self.retry.begin(self.retry.deadline());
        self.attempt(servers, now)
    }

    /// Does what the retry policy has decided.
    fn follow_decision(
        &mut self,
        id: ClientId,
        decision: RetryDecision,
        servers: &[ServerId],
        now: Time,
    ) -> ClientAction {
        let Some(InProgress {
            attempt,
            last_failure,
            ..
        }) = &self.in_progress
        else {
            return ClientAction::Nothing;
        };

        match decision {
            RetryDecision::Send => self.attempt(servers, now),
            RetryDecision::Backoff(until) => ClientAction::Backoff {
                attempt: *attempt,
                until,
            },
            RetryDecision::NotDone => {
                let response = ClientResponse::NotDone((*last_failure).into());
                self.done(id, response, now)
            }
            RetryDecision::Unknown => {
                let response = ClientResponse::Unknown((*last_failure).into());
                self.done(id, response, now)
            }
        }
    }

    fn done(&mut self, client: ClientId, response: ClientResponse, now: Time) -> ClientAction {
        let Some(request) = self.in_progress.take() else {
            return ClientAction::Nothing;
        };
        ClientAction::Done(FinishedRequest {
            client,
            asked_at: request.asked_at,
            at: now,
            response,
        })
    }
}

impl Session {
    fn next_sequence(&mut self) -> u64 {
        self.last_sequence += 1;
        self.last_sequence
    }

    /// Returns the identity of the command with this number. A client that swaps commands sends its first as number 2,
    /// while number 1 is still unanswered, and then its second as number 1.
    fn request(&self, number: u64, options: ClientOptions) -> Request {
        let (sequence, unanswered) = if !options.swaps_commands {
            (number, number)
        } else if number % 2 == 1 {
            (number + 1, number)
        } else {
            (number - 1, number - 1)
        };
        Request {
            session: self.id,
            sequence: Sequence(sequence),
            unanswered: Sequence(unanswered),
        }
    }
}

fn execute(request: Option<Request>, operation: &Operation) -> replica::Request {
    replica::Request::Execute(Command::Execute {
        request,
        operation: operation.clone(),
    })
}
