//! A client of the cluster. It finds the leader, retries, and reports when an outcome is unknown.
//!
//! Every request has one of three outcomes:
//!
//! | outcome | result |
//! |---|---|
//! | it took effect | `Ok` with the response |
//! | it had no effect, and never will | [`RequestError::NotDone`] |
//! | unknown | [`RequestError::Unknown`] |
//!
//! **Unknown outcomes.** If a request reached a leader but no response came back, its entry may already be committed,
//! may be committed later, or never.
//!
//! **Retries.** In a session, the client retries such a command under the same sequence number. The cluster executes
//! it only once, however often it arrives, so the first response settles the outcome (dissertation 6.3). Without a
//! session, a retry could execute the command twice, so the client reports the unknown outcome instead. Reads change
//! nothing, and are always retried.
//!
//! **After an unknown outcome.** The next command in the session tells the servers that the client no longer waits
//! for the previous one. If that one has not taken effect by then, it never will.

mod connection;
mod endpoints;
mod events;
mod outcome;
mod retry;
mod server;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use raftlab_api::{Code, Consistency, KvRequest, MemberRequest, Members, Opened, SessionRequest};
use raftlab_api::{Swapped, Value, Written};
use raftlab_workload::retry::Retry;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use self::connection::Connection;
pub use self::connection::{HttpRequest, ReadError, Stream};
pub use self::endpoints::resolve;
pub use self::endpoints::{EndpointError, endpoints};
pub use self::events::Events;
pub use self::outcome::{Reason, RequestError};
use self::retry::Request;
pub use self::server::ServerHandle;

/// Maximum number of servers that a client remembers.
const SERVERS_MAX: usize = 64;

/// Options of a client.
#[derive(Clone, Debug)]
pub struct Options {
    /// Time after which a request fails, including all retries.
    pub timeout: Duration,
    /// Time for one server to respond before the client tries another one.
    pub attempt_timeout: Duration,
    /// True if commands are sent in a session, which is opened before the first one.
    pub in_session: bool,
    /// True if the client turns to the leader that a server names, even if that is not among its own servers.
    pub follows_redirects: bool,
    /// True if a failed attempt is followed by another, as far as that is safe.
    pub retries: bool,
    /// Seed of the random delays between retries.
    pub seed: u64,
    /// Parser for the body of an error response. The default reads the error format of raftlab servers.
    pub read_error: ReadError,
    /// Observer of each attempt that fails, even if a retry succeeds.
    pub on_failure: Option<FailureObserver>,
}

/// Callback that receives the reason for each failed attempt.
#[derive(Clone)]
pub struct FailureObserver(pub Arc<dyn Fn(&Reason) + Send + Sync>);

impl fmt::Debug for FailureObserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FailureObserver")
    }
}

/// Client of a cluster. It sends one request at a time, and keeps one connection to each server that it uses.
#[derive(Debug)]
pub struct Client {
    options: Options,
    servers: Vec<Connection>,
    retry: Retry,
    session: Option<Session>,
    rng: ChaCha8Rng,
}

/// Open session of a client.
#[derive(Clone, Copy, Debug)]
struct Session {
    id: u64,
    /// Sequence number of its last command; 0 before the first one.
    last_sequence: u64,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            timeout: Duration::from_secs(5),
            attempt_timeout: Duration::from_secs(1),
            in_session: true,
            retries: true,
            follows_redirects: true,
            seed: 0,
            read_error: connection::read_error,
            on_failure: None,
        }
    }
}

impl Client {
    /// Returns a client of the cluster to which these servers belong. It connects when it sends the first request.
    ///
    /// # Errors
    ///
    /// Returns an error if `servers` is empty.
    pub fn new(servers: &[SocketAddr], options: Options) -> Result<Client, EndpointError> {
        if servers.is_empty() {
            return Err(EndpointError::Empty);
        }

        let servers = servers.iter().take(SERVERS_MAX);
        let servers = servers
            .map(|server| Connection::new(*server, options.read_error))
            .collect();
        let rng = ChaCha8Rng::seed_from_u64(options.seed);
        Ok(Client {
            options,
            servers,
            retry: Retry::default(),
            session: None,
            rng,
        })
    }

    /// Returns the server that gets the next request: the last one that responded, or that was named as the leader.
    pub fn server(&self) -> SocketAddr {
        self.servers[self.retry.server()].server()
    }

    /// Writes a value.
    ///
    /// # Errors
    ///
    /// Returns an error if the value was not written, or the outcome is unknown.
    pub async fn put(&mut self, key: &str, value: &str) -> Result<Written, RequestError> {
        let make = |session, timeout_ms| KvRequest::Put {
            key: key.into(),
            value: value.into(),
            session,
            timeout_ms,
        };
        self.command(make).await
    }

    /// Deletes a key.
    ///
    /// # Errors
    ///
    /// Returns an error if the key was not deleted, or the outcome is unknown.
    pub async fn delete(&mut self, key: &str) -> Result<Written, RequestError> {
        let make = |session, timeout_ms| KvRequest::Delete {
            key: key.to_string(),
            session,
            timeout_ms,
        };
        self.command(make).await
    }

    /// Writes `value`, or deletes the key if it is `None`, but only if the current value is `expected`.
    ///
    /// # Errors
    ///
    /// Returns an error if the comparison was not made, or the outcome is unknown. A different current value is not
    /// an error. After a retry, a long one may be [omitted](Swapped::value_omitted).
    pub async fn cas(
        &mut self,
        key: &str,
        expected: Option<&str>,
        value: Option<&str>,
    ) -> Result<Swapped, RequestError> {
        let make = |session, timeout_ms| KvRequest::Cas {
            key: key.to_string(),
            expected: expected.map(str::to_string),
            value: value.map(str::to_string),
            session,
            timeout_ms,
        };
        self.command(make).await
    }

    /// Reads a value.
    ///
    /// # Errors
    ///
    /// Returns an error if no server answered the read.
    pub async fn get(&mut self, key: &str, consistency: Consistency) -> Result<Value, Reason> {
        let request = KvRequest::Get {
            key: key.to_string(),
            consistency,
            timeout_ms: self.attempt_ms(),
        };
        let request = Request::read(HttpRequest::post("/v1/kv", &request));
        self.read(&request, self.deadline()).await
    }

    /// Changes the membership, or transfers leadership. Such requests are not part of a session, so they are not
    /// retried if they may have taken effect. The list of members shows whether they have.
    ///
    /// # Errors
    ///
    /// Returns an error if the change was not made, or the outcome is unknown.
    pub async fn change(&mut self, request: &MemberRequest) -> Result<Members, RequestError> {
        // One attempt gets the whole timeout: a change can need two log entries, and only the leader can make it.
        let request = Request {
            http: HttpRequest::post("/v1/members", request),
            attempt_timeout: Some(self.options.timeout),
            is_change: true,
            can_retry: false,
        };
        let answer = self.send(&request, self.deadline()).await?;
        self.parse(&answer).map_err(RequestError::Unknown)
    }

    /// Sends a request to another system's HTTP API, and returns the body of the response. A change is not retried if it
    /// may have taken effect, so one server gets the whole time to respond.
    ///
    /// # Errors
    ///
    /// Returns an error if the request had no effect, or the outcome is unknown.
    pub async fn request(
        &mut self,
        http: HttpRequest,
        is_change: bool,
    ) -> Result<hyper::body::Bytes, RequestError> {
        let request = Request {
            http,
            attempt_timeout: is_change.then_some(self.options.timeout),
            is_change,
            can_retry: !is_change,
        };
        self.send(&request, self.deadline()).await
    }

    /// Sends a write or another command, and parses its response. `make` builds the request from its session and
    /// sequence number, if the client uses a session, and from the timeout of one attempt in milliseconds.
    ///
    /// Servers execute a command of a session only once, so `send` can retry it safely. The loop in this function is
    /// for another case: it sends the command again in a new session if the old one has expired.
    async fn command<T: DeserializeOwned>(
        &mut self,
        make: impl Fn(Option<SessionRequest>, Option<u64>) -> KvRequest,
    ) -> Result<T, RequestError> {
        let deadline = self.deadline();

        // Only a session from before this call is renewed, so the loop runs at most twice.
        let mut can_renew_session = self.session.is_some();
        loop {
            let session = self
                .next_in_session(deadline)
                .await
                .map_err(RequestError::NotDone)?;

            // Every attempt sends the same bytes, and so the same sequence number.
            let http = HttpRequest::post("/v1/kv", &make(session, self.attempt_ms()));
            let request = Request {
                http,
                attempt_timeout: None,
                is_change: true,
                can_retry: session.is_some(),
            };
            let failure = match self.send(&request, deadline).await {
                Ok(answer) => return self.parse(&answer).map_err(RequestError::Unknown),
                Err(failure) => failure,
            };
            if failure.reason().code() != Some(Code::Expired) {
                return Err(failure);
            }

            // The session has expired. If an attempt may have taken effect, a new session could execute the command a
            // second time, so the caller gets the error.
            self.session = None;
            let may_be_done = matches!(failure, RequestError::Unknown(_));
            if may_be_done || !can_renew_session {
                return Err(failure);
            }
            can_renew_session = false;
        }
    }

    /// Returns the session and the sequence number for the next command, or `None` if the client uses no session. Opens
    /// a session if there is none.
    async fn next_in_session(
        &mut self,
        deadline: Instant,
    ) -> Result<Option<SessionRequest>, Reason> {
        if !self.options.in_session {
            return Ok(None);
        }

        let mut session = match self.session {
            Some(session) => session,
            None => self.open_session(deadline).await?,
        };
        session.last_sequence += 1;
        self.session = Some(session);

        // The client sends one command at a time, so it waits for no earlier response.
        Ok(Some(SessionRequest {
            id: session.id,
            sequence: session.last_sequence,
            unanswered: session.last_sequence,
        }))
    }

    /// Opens a session. This can be retried like a read, because a session whose response was lost is never used.
    async fn open_session(&mut self, deadline: Instant) -> Result<Session, Reason> {
        let open = KvRequest::Open {
            timeout_ms: self.attempt_ms(),
        };
        let request = Request::read(HttpRequest::post("/v1/kv", &open));
        let opened: Opened = self.read(&request, deadline).await?;
        Ok(Session {
            id: opened.session,
            last_sequence: 0,
        })
    }

    async fn read<T: DeserializeOwned>(
        &mut self,
        request: &Request,
        deadline: Instant,
    ) -> Result<T, Reason> {
        let answer = self
            .send(request, deadline)
            .await
            .map_err(RequestError::into_reason)?;
        self.parse(&answer)
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.options.timeout
    }

    fn attempt_ms(&self) -> Option<u64> {
        u64::try_from(self.options.attempt_timeout.as_millis()).ok()
    }

    /// Parses the body of the current server's response, and reports to the observer if that fails.
    fn parse<T: DeserializeOwned>(&self, answer: &[u8]) -> Result<T, Reason> {
        parse_json(answer, self.server()).inspect_err(|reason| self.observe(reason))
    }

    fn observe(&self, reason: &Reason) {
        if let Some(FailureObserver(observer)) = &self.options.on_failure {
            observer(reason);
        }
    }
}

/// Parses the body of a response with status 200.
fn parse_json<T: DeserializeOwned>(answer: &[u8], server: SocketAddr) -> Result<T, Reason> {
    serde_json::from_slice(answer).map_err(|_| Reason::InvalidResponse {
        server,
        status: 200,
    })
}
