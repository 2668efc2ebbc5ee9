//! Free ports, which stay reserved while a server is down.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;

use raftlab_common::Failure;

/// Range of the ports. It is below the ephemeral ports (RFC 6335, section 6, and `ip_local_port_range` on Linux), so a
/// server that was killed finds its own port free again.
const RANGE: Range<u16> = 10_000..32_000;

/// Maximum number of random ports that are tried for one address.
const TRIES: usize = 1000;

/// A loopback address that no server uses. A run reserves a port by binding the same port at this address.
const RESERVATIONS: Ipv4Addr = Ipv4Addr::new(127, 255, 255, 254);

/// Assigns ports on loopback, each only once. On Linux, other runs avoid these ports until this value is dropped.
#[derive(Debug, Default)]
pub struct Ports {
    assigned: BTreeSet<u16>,
    reservations: Vec<UdpSocket>,
}

impl Ports {
    /// Returns an address that is free for UDP and for TCP.
    ///
    /// # Errors
    ///
    /// If no free port is found.
    pub fn take(&mut self) -> Result<SocketAddr, Failure> {
        for _ in 0..TRIES {
            let drawn =
                RandomState::new().build_hasher().finish() % u64::from(RANGE.end - RANGE.start);
            let port = RANGE.start + u16::try_from(drawn).unwrap_or(0);
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));

            let reservation = match UdpSocket::bind((RESERVATIONS, port)) {
                Ok(socket) => Some(socket),
                Err(error) if error.kind() == ErrorKind::AddrInUse => continue,
                // Some systems, such as macOS, have no other loopback address than 127.0.0.1.
                Err(_) => None,
            };
            if !self.assigned.contains(&port) && is_free(address) {
                self.assigned.insert(port);
                self.reservations.extend(reservation);
                return Ok(address);
            }
        }
        Err(Failure::io(format!(
            "no free port was found between {} and {}",
            RANGE.start, RANGE.end
        )))
    }
}

/// Returns whether no socket uses this address.
pub fn is_free(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok()
}
