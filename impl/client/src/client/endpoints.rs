//! Client addresses of servers, as people write them.

use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

use raftlab_replica::peers::HostPort;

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
        error: String,
    },
}

/// Parses a list such as `127.0.0.1:9001,localhost:9002`, in which each endpoint may start with `http://`. Resolves
/// host names.
///
/// # Errors
///
/// Returns an error if the list is empty, or an endpoint is not an address.
pub fn endpoints(text: &str) -> Result<Vec<SocketAddr>, EndpointError> {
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

/// Parses and resolves one endpoint, or describes its mistake.
fn parse(endpoint: &str) -> Result<SocketAddr, String> {
    if endpoint.starts_with("https://") {
        return Err("servers do not support TLS".to_string());
    }

    let without_scheme = endpoint.strip_prefix("http://").unwrap_or(endpoint);
    let resolved = without_scheme.trim_end_matches('/').to_socket_addrs();
    let addresses: Vec<_> = resolved.map_err(|error| error.to_string())?.collect();
    match choose(&addresses) {
        Some(address) if address.port() != 0 => Ok(address),
        _ => Err("the port must not be 0".to_string()),
    }
}

/// Resolves an address that a server has named. Returns `None` if that fails, or takes longer than `timeout`.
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
