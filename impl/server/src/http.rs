//! HTTP API of a server: keys and values, members, status, metrics, events and fault injection.
//!
//! [`api`](raftlab_node::api) lists the paths and defines the bodies of requests and responses.
//!
//! HTTP has its own threads. They send requests to the core thread through a bounded queue, and read the state that it
//! publishes. So HTTP may be slow or overloaded while elections and replication continue.

pub mod connections;
mod events;
pub mod guard;
mod kv;
mod members;
mod views;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use raftlab_core::{NodeId, ReadMode};
use raftlab_node::api::{Code, ErrorDocument};
use raftlab_node::metrics::Metrics;
use raftlab_node::node::{Reply, Request, WAIT_MAX};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

pub use self::connections::CONNECTIONS_MAX;
use crate::process::{Handle, Rejected};

/// Time that a request waits for the core, unless its `timeout_ms` sets another one. After that, the response to a
/// write says that the outcome is unknown.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum time that a request may set as its `timeout_ms`.
const TIMEOUT_MAX: Duration = Duration::from_micros(WAIT_MAX.0);

/// State that the request handlers share.
#[derive(Clone, Debug)]
pub struct App {
    /// Access to the server.
    pub handle: Handle,
    /// ID of the cluster.
    pub cluster: u128,
    /// Method by which the server makes reads linearizable.
    pub reads: ReadMode,
    /// Rules that decide which connections and requests the client port accepts.
    pub access: Arc<guard::Access>,
}

/// Serves at most `connections_max` clients at once, until `until` completes.
///
/// The caller binds the port beforehand, so that a server whose port is taken does not start.
///
/// # Errors
///
/// Returns an error if the runtime cannot use the port.
pub async fn serve(
    listener: std::net::TcpListener,
    app: App,
    connections_max: usize,
    until: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    let (listener, access) = (TcpListener::from_std(listener)?, Arc::clone(&app.access));
    connections::serve(listener, &access, router(app), connections_max, until).await;
    Ok(())
}

/// Binds the port for clients.
///
/// # Errors
///
/// Returns an error if the address is taken or not available.
pub fn listen(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    std::net::TcpListener::bind(address)
}

fn router(app: App) -> Router {
    Router::new()
        .route(
            "/v1/kv",
            post(async |app, body| {
                kv::kv(app, body).await.unwrap_or_else(|error| error.or_redirect("/v1/kv"))
            }),
        )
        .route(
            "/v1/members",
            get(members::list).post(async |app, body| {
                members::change(app, body).await.unwrap_or_else(|error| error.or_redirect("/v1/members"))
            }),
        )
        .route("/v1/snapshot", get(views::snapshot))
        .route("/v1/chaos", get(views::faults).post(views::inject_fault))
        .route("/status", get(views::status))
        .route("/events", get(events::events))
        .route("/livez", get(views::livez))
        .route("/readyz", get(views::readyz))
        .route("/metrics", get(views::metrics))
        .fallback(|| async {
            error_response(Code::NotFound, "unknown path: try /status, /metrics or /v1/kv")
        })
        .layer(axum::middleware::from_fn_with_state(Arc::clone(&app.access), guard::check))
        .with_state(app)
}

/// Returns a response with a JSON body.
fn json(status: StatusCode, document: &impl Serialize) -> Response {
    match serde_json::to_vec(document) {
        Ok(bytes) => {
            let kind = [(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))];
            (status, kind, Body::from(bytes)).into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

fn ok(document: &impl Serialize) -> Response {
    json(StatusCode::OK, document)
}

/// Error response to a request.
#[derive(Debug)]
struct ErrorResponse(Box<ErrorDocument>);

impl ErrorResponse {
    /// Returns the response to a request for `path`. If it names the leader's address, it is a redirect, which general
    /// clients such as `curl -L` follow with the same method and body.
    fn or_redirect(self, path: &str) -> Response {
        // Without a scheme, a client behind a reverse proxy keeps using HTTPS.
        match self.0.leader_http.map(|leader| format!("//{leader}{path}")) {
            Some(leader) => {
                (StatusCode::TEMPORARY_REDIRECT, [(header::LOCATION, leader)], self).into_response()
            }
            None => self.into_response(),
        }
    }
}

impl IntoResponse for ErrorResponse {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.0.code.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        json(status, &self.0)
    }
}

fn error_response(code: Code, message: impl Into<String>) -> ErrorResponse {
    ErrorResponse(Box::new(ErrorDocument { code, error: message.into(), leader: None, leader_http: None }))
}

/// Parses a JSON body.
fn read<T: DeserializeOwned>(body: &Bytes) -> Result<T, ErrorResponse> {
    serde_json::from_slice(body)
        .map_err(|error| error_response(Code::Malformed, format!("cannot parse the request: {error}")))
}

impl App {
    /// Returns the current status and all metrics.
    fn metrics(&self) -> Metrics {
        let shared = self.handle.shared();
        Metrics {
            status: self.handle.status(),
            cluster: self.cluster,
            reads: self.reads,
            pid: Some(std::process::id()),
            now_us: shared.micros(),
            started_us: 0,
            timers_us: shared.timers_us(),
            waiting: shared.waiting.load(Ordering::Relaxed) as u64,
            refused: shared.refused.load(Ordering::Relaxed),
            leader_changes: shared.leader_changes.load(Ordering::Relaxed),
            addresses: self.handle.addresses(),
            traffic: Arc::clone(&shared.traffic),
            syncs: Arc::clone(&shared.syncs),
            fired: Arc::clone(&shared.fired),
        }
    }

    /// Submits a request to the core, and waits for the reply. `changes` says whether the request can change
    /// anything: if so, the outcome is unknown after a timeout.
    async fn ask(
        &self,
        ask: Request,
        changes: bool,
        timeout_ms: Option<u64>,
    ) -> Result<Reply, ErrorResponse> {
        let timeout = timeout_ms.map_or(TIMEOUT, Duration::from_millis);
        if timeout > TIMEOUT_MAX {
            let message = format!(
                "timeout_ms is too large: it may be at most {}, but the request has {}",
                TIMEOUT_MAX.as_millis(),
                timeout.as_millis()
            );
            return Err(error_response(Code::Malformed, message));
        }
        let (sender, receiver) = oneshot::channel();
        let respond = move |reply| drop(sender.send(reply));
        self.handle.ask(ask, respond).map_err(rejected)?;
        match tokio::time::timeout(timeout, receiver).await {
            Ok(Ok(Reply::NotLeader(leader))) => Err(self.not_leader(leader)),
            Ok(Ok(Reply::Transferring(to))) if !changes => Err(self.not_leader(Some(to))),
            Ok(Ok(Reply::Replaced)) => Err(error_response(
                Code::Replaced,
                "another leader overwrote the entry, so it never takes effect: send the request again",
            )),
            Ok(Ok(Reply::Refused(reason))) => Err(error_response(Code::Refused, reason.to_string())),
            Ok(Ok(Reply::NoPeer(to))) => {
                Err(error_response(Code::Refused, format!("{to} cannot become leader: name another voter")))
            }
            Ok(Ok(Reply::Busy)) => {
                let message = "the leader has too many uncommitted entries: check that it reaches a majority, or try \
                               again later";
                Err(error_response(Code::Busy, message))
            }
            Ok(Ok(Reply::Unknown) | Err(_)) | Err(_) if changes => Err(error_response(
                Code::Unknown,
                "the outcome is unknown: the change may have taken effect, or may still do so",
            )),
            Ok(Err(_)) => Err(error_response(Code::Stopping, "the server is stopping")),
            Ok(Ok(Reply::Unknown)) | Err(_) => Err(error_response(
                Code::TimedOut,
                "timeout: check that there is a leader, and that it reaches a majority",
            )),
            Ok(Ok(reply)) => Ok(reply),
        }
    }

    fn not_leader(&self, leader: Option<NodeId>) -> ErrorResponse {
        let own = self.handle.shared().server;
        let message = leader.map_or_else(
            || format!("{own} is not the leader, and no leader is known: try again later"),
            |leader| format!("{own} is not the leader: send the request to {leader}"),
        );
        let leader_http = leader.and_then(|leader| self.handle.address_of(leader)?.http);
        let leader = leader.map(|leader| leader.to_string());
        ErrorResponse(Box::new(ErrorDocument { code: Code::NotLeader, error: message, leader, leader_http }))
    }
}

fn rejected(reason: Rejected) -> ErrorResponse {
    let code = match reason {
        Rejected::Busy => Code::Busy,
        Rejected::Stopped => Code::Stopping,
        Rejected::TooLarge { .. } => Code::TooLarge,
    };
    error_response(code, reason.to_string())
}
