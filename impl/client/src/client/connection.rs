//! An HTTP/1.1 connection to one server, reused for many requests, one at a time.
//!
//! No background task drives the connection: the task that waits for a response also moves the bytes. So a request
//! needs no hand-over between tasks, and an idle connection costs nothing.
//!
//! Errors tell whether the request can have reached the server. A request that never left the client can be retried
//! safely.

use std::future::{Future, poll_fn};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderMap, HeaderValue};
use hyper::{Method, Uri};
use hyper_util::rt::TokioIo;
use raftlab_node::api::ErrorDocument;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use super::outcome::Reason;

/// Maximum size of a response body that is not a snapshot, in bytes.
pub const BODY_BYTES_MAX: usize = 64 << 20;

/// HTTP request to a server, without its address.
#[derive(Clone, Debug)]
pub struct HttpRequest {
    /// `GET` or `POST`.
    pub method: Method,
    /// Path of the request.
    pub path: &'static str,
    /// JSON document, or nothing. Clones share the bytes.
    pub body: Bytes,
    /// Value of the `Authorization` header, if the request needs one.
    pub token: Option<HeaderValue>,
}

/// Parser for the body of a response whose status is not 200. Other systems have errors of their own.
pub type ReadError = fn(status: u16, body: &[u8]) -> Option<ErrorDocument>;

/// Address of a server, and the open connection to it, if there is one.
#[derive(Debug)]
pub struct Connection {
    server: SocketAddr,
    read_error: ReadError,
    headers: HeaderMap,
    /// Open connection, if there is one. Boxed, because it is large and moves with each request.
    open: Option<Box<OpenConnection>>,
}

/// Response body that keeps arriving, such as that of `/events`. No other request can use its connection.
#[derive(Debug)]
pub struct Stream {
    server: SocketAddr,
    driver: Driver,
    body: Incoming,
    /// Sender of requests. It is kept only because dropping it would close the connection.
    _sender: http1::SendRequest<Full<Bytes>>,
}

#[derive(Debug)]
struct OpenConnection {
    sender: http1::SendRequest<Full<Bytes>>,
    driver: Driver,
}

/// HTTP connection without a background task: it sends and receives only while a caller waits for a response.
#[derive(Debug)]
struct Driver {
    /// HTTP connection. `None` after it has ended: dropping it completes every future that waits for it.
    connection: Option<http1::Connection<TokioIo<TcpStream>, Full<Bytes>>>,
}

/// Reason why there is no response.
#[derive(Debug)]
enum SendError {
    /// The request was not sent.
    Unsent(hyper::Error),
    /// The request may have arrived.
    Sent(String),
}

impl HttpRequest {
    /// Returns a request without a body.
    pub fn get(path: &'static str) -> HttpRequest {
        HttpRequest { method: Method::GET, path, body: Bytes::new(), token: None }
    }

    /// Returns a request with a JSON body.
    ///
    /// # Panics
    ///
    /// Panics if `document` cannot be converted to JSON. All documents of the API can.
    pub fn post(path: &'static str, document: &impl serde::Serialize) -> HttpRequest {
        let body = serde_json::to_vec(document).expect("every document of the API can be converted to JSON");
        HttpRequest { method: Method::POST, path, body: body.into(), token: None }
    }
}

impl Connection {
    /// Returns a connection that opens at the first request.
    ///
    /// # Panics
    ///
    /// Never panics: an address is always a valid header value.
    pub fn new(server: SocketAddr, read_error: ReadError) -> Connection {
        let host = HeaderValue::try_from(server.to_string()).expect("an address is a valid header value");
        let headers = HeaderMap::from_iter([
            (HOST, host),
            (CONTENT_TYPE, HeaderValue::from_static("application/json")),
        ]);
        Connection { server, read_error, headers, open: None }
    }

    /// Returns the server's address for clients.
    pub fn server(&self) -> SocketAddr {
        self.server
    }

    /// Sends a request, and returns the body of the response.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response, or its status is not 200.
    pub async fn send_ok(
        &mut self,
        request: &HttpRequest,
        body_bytes_max: usize,
        deadline: Instant,
    ) -> Result<Bytes, Reason> {
        let (status, body) = self.send(request, body_bytes_max, deadline).await?;
        if status == 200 { Ok(body) } else { Err(self.error_reason(status, &body)) }
    }

    /// Sends a request, and returns the status and body of the response.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response.
    pub async fn send(
        &mut self,
        request: &HttpRequest,
        body_bytes_max: usize,
        deadline: Instant,
    ) -> Result<(u16, Bytes), Reason> {
        let (began, mut is_sent) = (Instant::now(), false);
        let response = self.send_and_read(request, body_bytes_max, &mut is_sent);
        let result = timeout_at(deadline, response).await;
        result.unwrap_or_else(|_| Err(self.timeout_reason(is_sent, began.elapsed())))
    }

    /// Sends a request whose response body has no end. The deadline applies to the headers of the response only.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response, or its status is not 200.
    pub async fn stream(self, request: &HttpRequest, deadline: Instant) -> Result<Stream, Reason> {
        let (began, server) = (Instant::now(), self.server);
        let response = async {
            let mut open = self.connect().await?;
            let sent = open.send(self.hyper_request(request)).await;
            let response = sent.map_err(|error| error.reason(server))?;
            let status = response.status().as_u16();
            if status == 200 {
                let OpenConnection { sender, driver } = *open;
                return Ok(Stream { server, driver, body: response.into_body(), _sender: sender });
            }
            let read = open.driver.read(response.into_body(), BODY_BYTES_MAX).await;
            Err(self.error_reason(status, &read.map_err(|error| error.reason(server))?))
        };
        let result = timeout_at(deadline, response).await;
        result.unwrap_or_else(|_| Err(Reason::NoResponse { server, waited: began.elapsed() }))
    }

    /// Sends a request and reads the response. The connection is kept only after a complete response, so if this future
    /// is dropped earlier, the connection closes. `is_sent` becomes true just before the request is sent.
    async fn send_and_read(
        &mut self,
        request: &HttpRequest,
        body_bytes_max: usize,
        is_sent: &mut bool,
    ) -> Result<(u16, Bytes), Reason> {
        let server = self.server;
        let mut open = self.idle_or_new().await?;
        *is_sent = true;
        let response = open.send(self.hyper_request(request)).await.map_err(|error| error.reason(server))?;
        let status = response.status().as_u16();
        let read = open.driver.read(response.into_body(), body_bytes_max).await;
        let body = read.map_err(|error| error.reason(server))?;
        self.open = Some(open);
        Ok((status, body))
    }

    /// Returns the open connection, or a new one if there is none or the server has closed it.
    async fn idle_or_new(&mut self) -> Result<Box<OpenConnection>, Reason> {
        if let Some(mut open) = self.open.take()
            && open.driver.drive(open.sender.ready()).await.is_ok()
        {
            return Ok(open);
        }
        self.connect().await
    }

    async fn connect(&self) -> Result<Box<OpenConnection>, Reason> {
        let server = self.server;
        let unreachable = |error: String| Reason::Unreachable { server, error };
        let stream = TcpStream::connect(server).await.map_err(|error| unreachable(error.to_string()))?;
        // Disable Nagle's algorithm: a request is a single write, so there is nothing to wait for.
        stream.set_nodelay(true).map_err(|error| unreachable(error.to_string()))?;
        let shaken = http1::handshake(TokioIo::new(stream)).await;
        let (sender, connection) = shaken.map_err(|error| unreachable(error.to_string()))?;
        Ok(Box::new(OpenConnection { sender, driver: Driver { connection: Some(connection) } }))
    }

    fn hyper_request(&self, request: &HttpRequest) -> hyper::Request<Full<Bytes>> {
        let HttpRequest { method, path, body, token } = request.clone();
        let mut request = hyper::Request::new(Full::new(body));
        *request.method_mut() = method;
        *request.uri_mut() = Uri::from_static(path);
        *request.headers_mut() = self.headers.clone();
        request.headers_mut().extend(token.map(|token| (AUTHORIZATION, token)));
        request
    }

    fn timeout_reason(&self, is_sent: bool, waited: Duration) -> Reason {
        let server = self.server;
        if is_sent {
            return Reason::NoResponse { server, waited };
        }
        Reason::Unreachable { server, error: format!("no connection within {} ms", waited.as_millis()) }
    }

    fn error_reason(&self, status: u16, body: &[u8]) -> Reason {
        let server = self.server;
        match (self.read_error)(status, body) {
            Some(ErrorDocument { code, error, leader: _, leader_http: leader }) => {
                Reason::ErrorResponse { server, code, error, leader }
            }
            None => Reason::InvalidResponse { server, status },
        }
    }
}

/// Parses the error of a raftlab server.
pub fn read_error(_: u16, body: &[u8]) -> Option<ErrorDocument> {
    serde_json::from_slice(body).ok()
}

impl OpenConnection {
    async fn send(
        &mut self,
        request: hyper::Request<Full<Bytes>>,
    ) -> Result<hyper::Response<Incoming>, SendError> {
        let sent = self.sender.try_send_request(request);
        self.driver.drive(sent).await.map_err(|mut error| match error.take_message() {
            Some(_) => SendError::Unsent(error.into_error()),
            None => SendError::Sent(error.into_error().to_string()),
        })
    }
}

impl Driver {
    /// Sends and receives on the connection until `future` completes. If the connection ends, `future` completes too.
    async fn drive<F: Future>(&mut self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|context| {
            // Poll the connection first, so that `future` sees the bytes that have just arrived.
            self.connection.take_if(|connection| Pin::new(connection).poll(context).is_ready());
            future.as_mut().poll(context)
        })
        .await
    }

    /// Reads a body. If it arrives in one piece, it is not copied.
    async fn read(&mut self, mut body: Incoming, bytes_max: usize) -> Result<Bytes, SendError> {
        let (mut first, mut all) = (Bytes::new(), Vec::new());
        while !body.is_end_stream() {
            let Some(frame) = self.drive(body.frame()).await else { break };
            let frame = frame.map_err(|error| SendError::Sent(error.to_string()))?;
            let Ok(data) = frame.into_data() else { continue };
            if first.len().max(all.len()) + data.len() > bytes_max {
                return Err(SendError::Sent(format!("the response is longer than {bytes_max} bytes")));
            }
            if first.is_empty() {
                first = data;
                continue;
            }
            if all.is_empty() {
                all.extend_from_slice(&first);
            }
            all.extend_from_slice(&data);
        }
        Ok(if all.is_empty() { first } else { all.into() })
    }
}

impl Stream {
    /// Returns the next bytes, or `None` if the server has ended the response.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection breaks.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Reason> {
        let server = self.server;
        while let Some(frame) = self.driver.drive(self.body.frame()).await {
            let frame = frame.map_err(|error| Reason::ConnectionLost { server, error: error.to_string() })?;
            if let Ok(data) = frame.into_data() {
                return Ok(Some(data));
            }
        }
        Ok(None)
    }
}

impl SendError {
    fn reason(self, server: SocketAddr) -> Reason {
        match self {
            SendError::Unsent(error) => Reason::Unreachable { server, error: error.to_string() },
            SendError::Sent(error) => Reason::ConnectionLost { server, error },
        }
    }
}
