//! Client connections, with limits on their number and on the memory that they use.
//!
//! A connection costs a file descriptor, some buffers, and the body of a request. At a limit, the server closes the
//! connection that has waited longest for its client. A client that sends whole requests never waits for long, so it
//! is served even if others hold thousands of connections open.
//!
//! | phase | waits for | closed at a limit | closed after [`CLIENT_TIMEOUT`] |
//! |---|---|---|---|
//! | `Receive` | the client to send a whole request | yes, the longest wait first | yes |
//! | `Handle` | the server | no | no |
//! | `Send` | the client to read the next part of the response | only if it uses much memory | yes |

use std::collections::HashMap;
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http_body_util::BodyExt;
use hyper::Request;
use hyper::body::{Body as _, Bytes, Frame, Incoming, SizeHint};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use parking_lot::{Mutex, MutexGuard};
use raftlab_api::Code;
use raftlab_common::os;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, Id, JoinError, JoinSet};

use super::{ErrorResponse, error_response};

/// Maximum number of client connections, unless `--max-connections` sets another one.
pub const CONNECTIONS_MAX: usize = 4096;

/// Number of file descriptors that connections leave free, for the log, its snapshots, and the sockets between
/// servers.
const DESCRIPTORS_RESERVED: usize = 64;

/// Maximum time for a client to send a whole request, or to read the next part of a response. An idle connection is
/// closed after the same time.
pub const CLIENT_TIMEOUT: Duration = Duration::from_secs(90);

/// Maximum size of a request body, in bytes. The longest command fits, even if JSON escapes each of its bytes with six.
pub(super) const BODY_BYTES_MAX: usize = 512 << 10;

/// Maximum total size of the unfinished requests and unread responses on all connections, in bytes.
const HELD_BYTES_MAX: usize = 32 << 20;

/// Size of a connection's buffer in each direction. The headers of a request must fit into it.
const BUFFER_BYTES_MAX: usize = 16 << 10;

/// Time between two checks for clients that exceed [`CLIENT_TIMEOUT`].
const TIMEOUT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time before the next attempt to accept a connection after an error. At shutdown, time between two checks whether all
/// connections are closed.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// All connections of a server.
#[derive(Debug, Default)]
struct Connections {
    body_bytes_max: usize,
    open: Mutex<HashMap<Id, (Arc<Connection>, AbortHandle)>>,
    /// Total size of the unfinished requests and unread responses on all connections, in bytes.
    held: AtomicUsize,
}

/// One client connection.
#[derive(Debug)]
struct Connection {
    phase: Mutex<Phase>,
    held: AtomicUsize,
    all: Arc<Connections>,
}

/// Phase of a connection, and when it began.
#[derive(Clone, Copy, Debug)]
enum Phase {
    Receive { since: Instant },
    Handle,
    Send { since: Instant },
}

impl Phase {
    fn receive_from_now() -> Phase {
        Phase::Receive {
            since: Instant::now(),
        }
    }

    fn send_from_now() -> Phase {
        Phase::Send {
            since: Instant::now(),
        }
    }

    /// Returns since when the connection has waited for its client, or `None` if it waits for the server.
    fn waiting_since(self) -> Option<Instant> {
        match self {
            Phase::Receive { since } | Phase::Send { since } => Some(since),
            Phase::Handle => None,
        }
    }
}

/// Serves clients until `until` completes. Then answers the requests that the server is handling, and closes all other
/// connections.
pub async fn serve(
    listener: TcpListener,
    router: Router,
    connections_max: usize,
    body_bytes_max: usize,
    until: impl Future<Output = ()>,
) {
    let connections_max = within_descriptors(connections_max);
    let connections = Arc::new(Connections {
        body_bytes_max,
        ..Connections::default()
    });
    let mut tasks = JoinSet::new();
    let mut until = pin!(until);
    let mut checks = tokio::time::interval(TIMEOUT_CHECK_INTERVAL);

    // Accept connections until the server stops. In between, regularly close the connections of clients that have kept
    // the server waiting for too long.
    loop {
        let accepted = tokio::select! {
            () = &mut until => break,
            _ = checks.tick() => {
                connections.forget_ended(&mut tasks);
                connections.close_waiting_for(CLIENT_TIMEOUT);
                continue;
            }
            accepted = listener.accept() => accepted,
        };

        // Accepting fails if the client is already gone, or the process is out of file descriptors.
        let Ok((stream, _)) = accepted else {
            tokio::time::sleep(RETRY_DELAY).await;
            continue;
        };
        if connections.make_room(&mut tasks, connections_max).await {
            connections.open(stream, &router, &mut tasks);
        }
    }

    // The server is stopping. Close each connection as soon as it is only waiting for its client.
    while !tasks.is_empty() {
        connections.close_waiting_for(Duration::ZERO);
        // Give the requests that are still being handled some time to finish, then check again.
        let _ = tokio::time::timeout(RETRY_DELAY, tasks.join_next()).await;
    }
}

/// Returns `connections_max`, or less if the limit on open files is too low for it.
fn within_descriptors(connections_max: usize) -> usize {
    let limit = os::open_files_max();
    let Some(limit) = limit.and_then(|limit| usize::try_from(limit).ok()) else {
        return connections_max;
    };

    let available = limit.saturating_sub(DESCRIPTORS_RESERVED).max(limit / 2);
    connections_max.min(available)
}

impl Connections {
    fn lock(&self) -> MutexGuard<'_, HashMap<Id, (Arc<Connection>, AbortHandle)>> {
        self.open.lock()
    }

    /// Makes room for one more connection, by closing an idle one if necessary. Returns whether there is room.
    async fn make_room(&self, tasks: &mut JoinSet<()>, connections_max: usize) -> bool {
        self.forget_ended(tasks);
        if tasks.len() < connections_max {
            return true;
        }
        if !self.close_longest(|_, phase| matches!(phase, Phase::Receive { .. })) {
            return false;
        }

        // Wait until a connection has ended, so that the number of open file descriptors stays limited.
        if let Some(ended) = tasks.join_next_with_id().await {
            self.forget(ended);
        }
        true
    }

    fn open(self: &Arc<Self>, stream: TcpStream, router: &Router, tasks: &mut JoinSet<()>) {
        let connection = Arc::new(Connection {
            phase: Mutex::new(Phase::receive_from_now()),
            held: AtomicUsize::new(0),
            all: Arc::clone(self),
        });
        let task = tasks.spawn(Arc::clone(&connection).serve(stream, router.clone()));
        self.lock().insert(task.id(), (connection, task));
    }

    fn forget_ended(&self, tasks: &mut JoinSet<()>) {
        while let Some(ended) = tasks.try_join_next_with_id() {
            self.forget(ended);
        }
    }

    fn forget(&self, ended: Result<(Id, ()), JoinError>) {
        let id = match ended {
            Ok((id, ())) => id,
            Err(error) => error.id(),
        };
        self.lock().remove(&id);
    }

    /// Closes the connection that has waited longest for its client, among those that `is_candidate` accepts. Returns
    /// whether there was one.
    fn close_longest(&self, is_candidate: impl Fn(&Connection, Phase) -> bool) -> bool {
        let mut open = self.lock();
        let waits = open.iter().filter_map(|(id, (connection, _))| {
            let phase = *connection.phase();
            let since = phase.waiting_since()?;
            is_candidate(connection, phase).then_some((since, *id))
        });
        let Some((_, longest)) = waits.min_by_key(|(since, _)| *since) else {
            return false;
        };

        if let Some((_, task)) = open.remove(&longest) {
            task.abort();
        }
        true
    }

    /// Closes all connections that have waited for their client for at least `timeout`.
    fn close_waiting_for(&self, timeout: Duration) {
        self.lock().retain(|_, (connection, task)| {
            let since = connection.phase().waiting_since();
            let is_late = since.is_some_and(|since| since.elapsed() >= timeout);
            if is_late {
                task.abort();
            }
            !is_late
        });
    }
}

impl Connection {
    fn phase(&self) -> MutexGuard<'_, Phase> {
        self.phase.lock()
    }

    async fn serve(self: Arc<Self>, stream: TcpStream, router: Router) {
        // Disable Nagle's algorithm: a response is one small write, so there is nothing to wait for.
        let _ = stream.set_nodelay(true);
        let router = TowerToHyperService::new(router);
        let answer = service_fn(|request| Arc::clone(&self).answer(request, &router));
        let served = http1::Builder::new()
            .max_buf_size(BUFFER_BYTES_MAX)
            .serve_connection(TokioIo::new(stream), answer);
        // An error only means that the client broke the connection.
        let _ = served.await;
    }

    /// Reads the body of a request, and lets `router` handle it. Keeps track of the connection's phase, and of the
    /// memory that it holds.
    async fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
        router: &TowerToHyperService<Router>,
    ) -> Result<hyper::Response<ResponseBody>, Infallible> {
        // The client has read the previous response, so stop counting its bytes towards the memory limit.
        self.release();
        *self.phase() = Phase::receive_from_now();
        let (head, body) = request.into_parts();
        let body = self.read(body).await;

        *self.phase() = Phase::Handle;
        // Stop counting the body towards the memory limit: requests that wait for the core have their own limit.
        self.release();
        let response: Response = match body {
            Ok(body) => {
                router
                    .call(Request::from_parts(head, Body::from(body)))
                    .await?
            }
            Err(refused) => refused.into_response(),
        };

        let response_bytes = response.body().size_hint().lower();
        self.hold(usize::try_from(response_bytes).unwrap_or(usize::MAX));
        *self.phase() = Phase::send_from_now();
        Ok(response.map(|body| ResponseBody {
            body,
            connection: self,
        }))
    }

    /// Counts `bytes` of an unfinished request or an unread response. If the total of all connections exceeds
    /// [`HELD_BYTES_MAX`], closes the connection that has waited longest for its client, among those with such bytes.
    fn hold(&self, bytes: usize) {
        self.held.fetch_add(bytes, Ordering::Relaxed);
        let total = self.all.held.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if total > HELD_BYTES_MAX {
            self.all
                .close_longest(|connection, _| connection.held.load(Ordering::Relaxed) > 0);
        }
    }

    /// Subtracts everything that [`hold`](Connection::hold) has counted for this connection.
    fn release(&self) {
        let bytes = self.held.swap(0, Ordering::Relaxed);
        self.all.held.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Reads the whole body of a request.
    async fn read(&self, mut body: Incoming) -> Result<Bytes, ErrorResponse> {
        let bytes_max = self.all.body_bytes_max;
        let too_large = || {
            let message = format!("the request is too large: its body exceeds {bytes_max} bytes");
            error_response(Code::TooLarge, message)
        };
        if body.size_hint().lower() > bytes_max as u64 {
            return Err(too_large());
        }

        let mut received = Vec::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| {
                error_response(
                    Code::Malformed,
                    format!("cannot read the body of the request: {error}"),
                )
            })?;
            let Ok(data) = frame.into_data() else {
                continue;
            };

            // Most bodies arrive in one piece, which needs no copy.
            if received.is_empty() && body.is_end_stream() {
                return Ok(data);
            }
            if received.len() + data.len() > bytes_max {
                return Err(too_large());
            }
            received.extend_from_slice(&data);
            self.hold(data.len());
        }
        Ok(received.into())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.release();
    }
}

/// Body of a response. While the client reads it, the connection is in the phase `Send`; afterwards it waits for the
/// next request.
struct ResponseBody {
    body: Body,
    connection: Arc<Connection>,
}

impl hyper::body::Body for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    /// Returns the next part of the response. The HTTP library asks for it when the client has read most of the
    /// previous one.
    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        *self.connection.phase() = Phase::send_from_now();
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        *self.connection.phase() = Phase::receive_from_now();
    }
}
