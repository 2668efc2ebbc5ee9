//! Client addresses of servers, as people write them.

use std::net::SocketAddr;
use std::time::Duration;

use raftlab_api::peers::HostPort;
use raftlab_common::Failure;

/// Reason why a list of endpoints is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EndpointError {
    /// The list is empty.
    #[error("no endpoint given: use a list such as 127.0.0.1:9001,127.0.0.1:9002")]
    Empty,
    /// An endpoint is not an address.
    #[error(
        "invalid endpoint `{endpoint}`: {error}. Use the client address of a server, such as 127.0.0.1:9001"
    )]
    Malformed {
        /// Text of the endpoint.
        endpoint: String,
        /// Description of the mistake.
        error: &'static str,
    },
}

/// Parses a list such as `127.0.0.1:9001,localhost:9002`, in which each endpoint may start with `http://`. Host
/// names are not resolved.
///
/// # Errors
///
/// Returns an error if the list is empty, or an endpoint is not an address.
pub fn endpoints(text: &str) -> Result<Vec<HostPort>, EndpointError> {
    let mut found = Vec::new();
    for endpoint in text.split(',').map(str::trim) {
        if endpoint.is_empty() {
            continue;
        }
        let address = parse(endpoint).map_err(|error| EndpointError::Malformed {
            endpoint: endpoint.to_string(),
            error,
        })?;
        if !found.contains(&address) {
            found.push(address);
        }
    }

    if found.is_empty() {
        Err(EndpointError::Empty)
    } else {
        Ok(found)
    }
}

/// Parses one endpoint, or describes its mistake.
fn parse(endpoint: &str) -> Result<HostPort, &'static str> {
    if endpoint.starts_with("https://") {
        return Err("servers do not support TLS");
    }

    let without_scheme = endpoint.strip_prefix("http://").unwrap_or(endpoint);
    match without_scheme.trim_end_matches('/').parse::<HostPort>() {
        Ok(address) if address.port() == 0 => Err("the port must not be 0"),
        Ok(address) => Ok(address),
        Err(_) => Err("expected a host and a port"),
    }
}

/// Resolves an address. Returns `None` if that fails, or takes longer than `timeout`.
pub async fn resolve(address: &HostPort, timeout: Duration) -> Option<SocketAddr> {
    if let Some(address) = address.socket_addr() {
        return Some(address);
    }

    let lookup = tokio::net::lookup_host(address.to_string());
    let Ok(Ok(found)) = tokio::time::timeout(timeout, lookup).await else {
        return None;
    };
    choose(&found.collect::<Vec<_>>())
}

/// Prefers IPv4: `localhost` can be IPv4 or IPv6, and servers usually listen on 127.0.0.1.
fn choose(all: &[SocketAddr]) -> Option<SocketAddr> {
    all.iter()
        .find(|address| address.is_ipv4())
        .or(all.first())
        .copied()
}

impl From<EndpointError> for Failure {
    fn from(error: EndpointError) -> Failure {
        Failure::usage(error.to_string())
    }
}
