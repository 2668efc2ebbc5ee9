//! Access control for the client port: which requests are accepted.
//!
//! Requests are not authenticated, so by default a server listens for clients on loopback only. That does not keep out
//! web pages: a browser on the same machine reaches loopback, and sends what a page tells it to send. But the headers
//! `Host`, `Origin` and `Sec-Fetch-Site` show that a request comes from a page of another site, and such requests are
//! refused here. Programs such as `curl` and Prometheus send only `Host`.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use raftlab_api::Code;
use raftlab_common::untrusted::{Foreign, foreign};

use super::error_response;

/// Policy that decides which requests the client port accepts.
#[derive(Clone, Debug, Default)]
pub struct Access {
    /// Names of this server that clients may use in the header `Host`, besides `localhost` and IP addresses.
    pub hosts: Vec<String>,
}

impl Access {
    /// Returns the reason to refuse a request with these headers, or `None` to accept the request.
    pub fn refuses(&self, headers: &HeaderMap) -> Option<String> {
        // A value that is not text never equals an allowed one.
        let value = |name: &str| {
            headers
                .get(name)
                .map(|value| value.to_str().unwrap_or_default())
        };
        foreign(value, &self.hosts).map(|foreign| match foreign {
            Foreign::Host(name) => format!(
                "unknown host name `{name}`: use the server's IP address, or add the name to --host-whitelist"
            ),
            Foreign::Site => "cross-site requests from browsers are refused".into(),
        })
    }
}

/// Refuses requests that come from web pages of other sites, or that name another host.
pub async fn check(State(access): State<Arc<Access>>, request: Request, next: Next) -> Response {
    match access.refuses(request.headers()) {
        Some(message) => error_response(Code::Forbidden, message).into_response(),
        None => next.run(request).await,
    }
}
