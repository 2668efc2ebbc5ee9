//! Free ports, which stay reserved while a server is down.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;

use raftlab_common::Failure;

/// Range of the ports. It is below the ephemeral ports (RFC 6335, section 6, and `ip_local_port_range` on Linux), so a
/// server that was killed finds its own port free again.
const RANGE: Range<u16> = 10_000..32_000;

/// Maximum number of random ports that are tried for one address.
const TRIES: usize = 1000;

/// Assigns even ports on loopback. It reserves each by binding the odd one after it, so that no run takes it again until
/// this value is dropped.
#[derive(Debug, Default)]
pub struct Ports {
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
            let port = RANGE.start + u16::try_from(drawn).unwrap_or(0) / 2 * 2;
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));

            if let Ok(reservation) = UdpSocket::bind((Ipv4Addr::LOCALHOST, port + 1))
                && is_free(address)
            {
                self.reservations.push(reservation);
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
