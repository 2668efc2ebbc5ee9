//! Retry loop of the client: sends a request until it gets a final response or the deadline passes.

use std::net::SocketAddr;
use std::time::Duration;

use hyper::body::Bytes;
use raftlab_core::Time;
use raftlab_node::api::Code;
use raftlab_node::retry::{FailedAttempt, NextServer, Step};
use raftlab_units::micros;
use tokio::time::{Instant, sleep_until};

use super::connection::{Connection, HttpRequest};
use super::outcome::{Reason, RequestError};
use super::{Client, SERVERS_MAX, resolve};

/// Extra time that the client waits beyond the server's timeout, so that the server's timeout error can still arrive.
const GRACE: Duration = Duration::from_millis(100);

/// Request with its rules for retries.
pub struct Request {
    /// HTTP request to send.
    pub http: HttpRequest,
    /// Time for one server to respond. If `None`, the client's `attempt_timeout` applies.
    pub attempt: Option<Duration>,
    /// Tells whether the request can change anything.
    pub is_change: bool,
    /// Tells whether the request can be retried even if an attempt may have taken effect.
    pub can_retry: bool,
}

impl Client {
    /// Sends a request, and retries it until a response settles it or the deadline passes.
    ///
    /// # Errors
    ///
    /// Returns an error if the request had no effect, or the outcome is unknown.
    pub(super) async fn send(
        &mut self,
        request: &Request,
        deadline: Instant,
    ) -> Result<Bytes, RequestError> {
        let began = Instant::now();
        let since = |at: Instant| Time(micros(at.saturating_duration_since(began)));
        self.retry.begin(since(deadline));
        let mut reported = None::<Reason>;
        loop {
            let attempt = request.attempt.unwrap_or(self.options.attempt_timeout);
            let until = deadline.min(Instant::now() + attempt + GRACE);
            let server = &mut self.servers[self.retry.server()];
            let reason = match server.send_ok(&request.http, until).await {
                Ok(answer) => return Ok(answer),
                Err(reason) => reason,
            };
            self.observe(&reason);

            // This attempt had no effect if its session had expired, but earlier attempts may have had one.
            let may_be_done =
                request.is_change && reason.may_be_done() && reason.code() != Some(Code::Expired);
            let is_final = reason.is_final() || may_be_done && !request.can_retry;
            let next = self.next_server(&reason, deadline).await;
            let failed = FailedAttempt {
                may_be_done,
                is_final,
                next,
            };
            let mut step = self.retry.fail(
                failed,
                self.servers.len(),
                since(Instant::now()),
                &mut self.rng,
            );
            let reason = match reported.take() {
                Some(reported) if !is_final && reason.rank() < reported.rank() => reported,
                _ => reason,
            };
            if let Step::Backoff(until) = step {
                sleep_until(began + Duration::from_micros(until.0)).await;
                step = self.retry.resume(since(Instant::now()));
            }
            match step {
                Step::Send | Step::Backoff(_) => reported = Some(reason),
                Step::NotDone => return Err(RequestError::NotDone(reason)),
                Step::Unknown => return Err(RequestError::Unknown(reason)),
            }
        }
    }

    /// Returns the server for the attempt after one that failed for this reason.
    async fn next_server(&mut self, reason: &Reason, deadline: Instant) -> NextServer {
        match reason {
            Reason::ErrorResponse {
                code: Code::Busy, ..
            } => NextServer::Overloaded,
            Reason::ErrorResponse {
                code: Code::Replaced,
                ..
            } => NextServer::Same,
            reason if reason.is_final() => NextServer::Same,
            Reason::ErrorResponse {
                code: Code::NotLeader,
                leader: Some(leader),
                ..
            } if self.options.follows_redirects => {
                // A slow lookup must leave time to try the known servers.
                let timeout = deadline.saturating_duration_since(Instant::now()) / 2;
                resolve(leader, timeout)
                    .await
                    .map_or(NextServer::Following, |leader| self.leader(leader))
            }
            _ => NextServer::Following,
        }
    }

    /// Returns the leader as the next server, and adds it to the known servers if it is new. If there is no room for
    /// it, returns the next known server instead.
    fn leader(&mut self, leader: SocketAddr) -> NextServer {
        if let Some(at) = self
            .servers
            .iter()
            .position(|known| known.server() == leader)
        {
            return NextServer::Leader(at);
        }
        if self.servers.len() >= SERVERS_MAX {
            return NextServer::Following;
        }
        self.servers
            .push(Connection::new(leader, self.options.read_error));
        NextServer::Leader(self.servers.len() - 1)
    }
}

impl Request {
    /// Returns a request that changes nothing.
    pub fn read(http: HttpRequest) -> Request {
        Request {
            http,
            attempt: None,
            is_change: false,
            can_retry: true,
        }
    }

    /// Returns a request that changes something.
    pub fn change(http: HttpRequest, can_retry: bool) -> Request {
        Request {
            is_change: true,
            can_retry,
            ..Request::read(http)
        }
    }
}
