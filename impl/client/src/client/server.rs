//! Requests to one particular server, whether it is the leader or not.

use std::net::SocketAddr;
use std::time::Duration;

use raftlab_api::chaos::ChaosRequest;
use raftlab_api::event::Event;
use raftlab_api::hold::{HeldDocument, Step};
use raftlab_api::{ChaosDocument, Code, Consistency, KvRequest, Members, StatusDocument, Value};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::connection::{Connection, HttpRequest, read_error};
use super::events::Events;
use super::outcome::Reason;

/// Connection to one server.
#[derive(Debug)]
pub struct ServerHandle {
    connection: Connection,
    timeout: Duration,
}

impl ServerHandle {
    /// Returns a connection to the server with this client address. Each request may take `timeout`.
    pub fn new(server: SocketAddr, timeout: Duration) -> ServerHandle {
        ServerHandle {
            connection: Connection::new(server, read_error),
            timeout,
        }
    }

    /// Returns the server's address for clients.
    pub fn address(&self) -> SocketAddr {
        self.connection.server()
    }

    /// Returns the status of the server.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response.
    pub async fn status(&mut self) -> Result<StatusDocument, Reason> {
        self.read(&HttpRequest::get("/status")).await
    }

    /// Returns the members of the cluster, according to this server's log.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response.
    pub async fn members(&mut self) -> Result<Members, Reason> {
        self.read(&HttpRequest::get("/v1/members")).await
    }

    /// Returns the active faults, and how often each one was injected.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response.
    pub async fn chaos(&mut self) -> Result<ChaosDocument, Reason> {
        self.read(&HttpRequest::get("/v1/chaos")).await
    }

    /// Injects a fault, or heals all faults. `token` is the cluster's token for fault
    /// injection.
    ///
    /// # Errors
    ///
    /// Returns an error if the fault was not injected, or [may have been](Reason::may_be_done). The request can be
    /// repeated, except for a jump of the clock.
    pub async fn set_chaos(
        &mut self,
        request: &ChaosRequest,
        token: &str,
    ) -> Result<ChaosDocument, Reason> {
        let http = HttpRequest::post("/v1/chaos", request).with_token(token);
        self.read(&http).await
    }

    /// Lets a held server take a step, or only looks at it. `token` is the cluster's token for fault injection.
    ///
    /// # Errors
    ///
    /// Returns an error if the server is not held, or does not answer.
    pub async fn step(&mut self, step: Option<&Step>, token: &str) -> Result<HeldDocument, Reason> {
        let http = HttpRequest::post("/v1/chaos/step", &step).with_token(token);
        self.read(&http).await
    }

    /// Returns `Ok(Ok(()))` if the server says that it can serve clients or redirect them to the leader. Otherwise the inner
    /// error says why not.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response, or none that a server would give.
    pub async fn ready(&mut self) -> Result<Result<(), String>, Reason> {
        self.health("/readyz").await
    }

    /// Returns `Ok(Ok(()))` if the server says that its core thread runs. Otherwise the inner error says why not.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response, or none that a server would give.
    pub async fn live(&mut self) -> Result<Result<(), String>, Reason> {
        self.health("/livez").await
    }

    async fn health(&mut self, path: &'static str) -> Result<Result<(), String>, Reason> {
        let deadline = Instant::now() + self.timeout;
        let (status, body) = self
            .connection
            .send(&HttpRequest::get(path), deadline)
            .await?;

        match (status, String::from_utf8_lossy(&body).trim()) {
            (200, "ok") => Ok(Ok(())),
            (503, reason) => Ok(Err(reason.into())),
            _ => Err(Reason::InvalidResponse {
                server: self.address(),
                status,
            }),
        }
    }

    /// Sends a linearizable read, which a leader must answer, and any other server must refuse as not the leader.
    ///
    /// # Errors
    ///
    /// Returns an error if the server does neither.
    pub async fn try_read(&mut self) -> Result<(), Reason> {
        let read = KvRequest::Get {
            key: String::new(),
            consistency: Consistency::Linearizable,
            timeout_ms: None,
        };
        match self
            .read::<Value>(&HttpRequest::post("/v1/kv", &read))
            .await
        {
            Err(reason) if reason.code() == Some(Code::NotLeader) => Ok(()),
            result => result.map(drop),
        }
    }

    /// Returns the metrics in the text format of Prometheus.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response.
    pub async fn metrics(&mut self) -> Result<String, Reason> {
        let text = self.request(&HttpRequest::get("/metrics")).await?;
        let server = self.address();
        String::from_utf8(text.into()).map_err(|_| Reason::InvalidResponse {
            server,
            status: 200,
        })
    }

    /// Subscribes to the events of the server from now on.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response.
    pub async fn events(self) -> Result<Events<Event>, Reason> {
        self.subscribe(&HttpRequest::get("/events")).await
    }

    /// Sends a request whose response is a stream of server-sent events. The timeout applies only to its beginning.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response, or its status is not 200.
    pub async fn subscribe<T: DeserializeOwned>(
        self,
        request: &HttpRequest,
    ) -> Result<Events<T>, Reason> {
        let deadline = Instant::now() + self.timeout;
        let stream = self.connection.stream(request, deadline).await?;
        Ok(Events::new(stream))
    }

    async fn read<T: DeserializeOwned>(&mut self, request: &HttpRequest) -> Result<T, Reason> {
        let answer = self.request(request).await?;
        super::parse_json(&answer, self.address())
    }

    /// Sends a request, and returns the body of the response. The server can belong to another system.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response, or its status is not 200.
    pub async fn request(&mut self, request: &HttpRequest) -> Result<hyper::body::Bytes, Reason> {
        self.connection
            .send_ok(request, Instant::now() + self.timeout)
            .await
    }
}
