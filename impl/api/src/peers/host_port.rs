//! A host name or an IP address, with a port. Names are only checked here; programs resolve them.

use std::fmt;
use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6};
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// Maximum length of a host name (RFC 1035).
const NAME_BYTES_MAX: usize = 253;

/// Host and port, such as `raft-1.example:7001`, `10.0.0.1:7001` or `[::1]:7001`. A string in JSON.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort(Form);

/// Binary form. An IP address has the same bytes as a [`SocketAddr`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Form {
    V4(SocketAddrV4),
    V6(SocketAddrV6),
    Name(Arc<str>, u16),
}

/// Error: the text is not a host with a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid address: write it as raft-1.example:7001, 10.0.0.1:7001 or [::1]:7001")]
pub struct HostPortError;

impl HostPort {
    /// Returns the socket address, if the host is an IP address.
    pub fn socket_addr(&self) -> Option<SocketAddr> {
        match self.0 {
            Form::V4(address) => Some(address.into()),
            Form::V6(address) => Some(address.into()),
            Form::Name(..) => None,
        }
    }

    /// Returns the host, if it is a name.
    pub fn name(&self) -> Option<&str> {
        if let Form::Name(name, _) = &self.0 {
            Some(name)
        } else {
            None
        }
    }

    /// Returns the port.
    pub fn port(&self) -> u16 {
        match self.0 {
            Form::V4(address) => address.port(),
            Form::V6(address) => address.port(),
            Form::Name(_, port) => port,
        }
    }

    /// Returns the same host with another port.
    #[must_use]
    pub fn with_port(mut self, port: u16) -> HostPort {
        match &mut self.0 {
            Form::V4(address) => address.set_port(port),
            Form::V6(address) => address.set_port(port),
            Form::Name(_, old) => *old = port,
        }
        self
    }

    /// Returns whether others can send to this address: the port is not 0, and the host is not `0.0.0.0` or `::`.
    pub fn is_specific(&self) -> bool {
        match self.socket_addr() {
            Some(address) => address.port() != 0 && !address.ip().to_canonical().is_unspecified(),
            None => self.port() != 0,
        }
    }

    /// Returns whether the host is `localhost` or a loopback address.
    pub fn is_loopback(&self) -> bool {
        self.name() == Some("localhost")
            || self
                .socket_addr()
                .is_some_and(|address| address.ip().is_loopback())
    }

    /// Returns the address of a host name, if that is valid.
    fn named(name: &str, port: u16) -> Result<HostPort, HostPortError> {
        // Names of containers may have underscores.
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        let is_label =
            |label: &str| (1..=63).contains(&label.len()) && label.bytes().all(is_allowed);
        let labels: Vec<&str> = name.strip_suffix('.').unwrap_or(name).split('.').collect();
        if name.len() > NAME_BYTES_MAX || !labels.iter().copied().all(is_label) {
            return Err(HostPortError);
        }

        // A name that ends in a number is a mistyped IP address.
        let is_number = |label: &str| label.bytes().all(|byte| byte.is_ascii_digit());
        if labels.last().copied().is_some_and(is_number) {
            return Err(HostPortError);
        }

        Ok(HostPort(Form::Name(name.to_ascii_lowercase().into(), port)))
    }
}

impl From<SocketAddr> for HostPort {
    fn from(address: SocketAddr) -> HostPort {
        HostPort(match address {
            SocketAddr::V4(address) => Form::V4(address),
            SocketAddr::V6(address) => Form::V6(address),
        })
    }
}

impl FromStr for HostPort {
    type Err = HostPortError;

    fn from_str(text: &str) -> Result<HostPort, HostPortError> {
        if let Ok(address) = text.parse::<SocketAddr>() {
            return Ok(address.into());
        }

        let (name, port) = text.split_once(':').ok_or(HostPortError)?;
        let port = port.parse().map_err(|_| HostPortError)?;
        HostPort::named(name, port)
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Form::V4(address) => address.fmt(f),
            Form::V6(address) => address.fmt(f),
            Form::Name(name, port) => write!(f, "{name}:{port}"),
        }
    }
}

impl Serialize for HostPort {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for HostPort {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<HostPort, D::Error> {
        if deserializer.is_human_readable() {
            return String::deserialize(deserializer)?
                .parse()
                .map_err(de::Error::custom);
        }

        // Each address has exactly one encoding, so a name must be valid and in lower case.
        let address = HostPort(Form::deserialize(deserializer)?);
        if address.name().is_some() && address.to_string().parse().as_ref() != Ok(&address) {
            return Err(de::Error::custom(HostPortError));
        }
        Ok(address)
    }
}
