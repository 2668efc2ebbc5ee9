//! Size of the largest packet on the way to the other servers.

use std::net::SocketAddr;

use raftlab_replica::peers::Peers;
use raftlab_replica::wire::ETHERNET_MTU;

/// Returns the MTU for a server that listens on `listen`, in bytes: unlimited on loopback, otherwise that of Ethernet,
/// or that of the route to a peer if it is lower, as through a tunnel.
///
/// A route with a higher MTU is not trusted: it says nothing about later hops, or about servers that join later.
pub fn guess(listen: SocketAddr, peers: &Peers) -> u16 {
    if listen.ip().is_loopback() {
        return u16::MAX;
    }
    let addresses = peers
        .iter()
        .filter_map(|(_, address)| address.peer.socket_addr());
    addresses
        .filter_map(|peer| of_route(listen, peer))
        .fold(ETHERNET_MTU, u16::min)
}

/// Asks the system for the MTU of the route to `peer`. Nothing is sent.
#[cfg(target_os = "linux")]
fn of_route(listen: SocketAddr, peer: SocketAddr) -> Option<u16> {
    use rustix::net::sockopt::{ip_mtu, ipv6_mtu};
    let socket = std::net::UdpSocket::bind((listen.ip(), 0)).ok()?;
    socket.connect(peer).ok()?;
    let mtu = if peer.is_ipv4() {
        ip_mtu(&socket)
    } else {
        ipv6_mtu(&socket)
    };
    mtu.ok()?.try_into().ok()
}

/// Returns `None`: only Linux tells the MTU of a route.
#[cfg(not(target_os = "linux"))]
fn of_route(_: SocketAddr, _: SocketAddr) -> Option<u16> {
    None
}
