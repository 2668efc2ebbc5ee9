//! A proxy between the servers. Each server advertises an address of the proxy, which forwards to the real one.
//!
//! The proxy knows the sender and the receiver of every byte, without privileges or firewall rules. A server that can
//! choose its own address connects from [`source`], and most of etcd's requests name their sender. For the rest, the proxy
//! searches `/proc` for the process that owns the connection, which is slow.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant};

use fs_err as fs;
use raftlab_common::Failure;
use raftlab_core::ServerId;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use super::Nemesis;
use crate::live::directory::entries;
use crate::live::processes::Processes;
use crate::live::processes::system::System;

/// Maximum number of bytes that are forwarded as one segment.
const SEGMENT_BYTES: usize = 16 << 10;

/// Maximum number of segments on their way in one direction of a connection.
const SEGMENTS_MAX: usize = 256;

/// Delay after a failed attempt to accept a connection.
const ACCEPTS_AGAIN_AFTER: Duration = Duration::from_millis(50);

/// Delay from which a dialer may have given up before its connection gets through.
const GIVES_UP_AFTER: Duration = Duration::from_millis(50);

/// Network of the addresses in [`source`].
const SOURCES: [u8; 3] = [127, 0, 77];

/// Bytes on their way through the proxy.
struct Segment {
    sent: Instant,
    arrives: Instant,
    /// No bytes mean that the connection is closed. Link faults delay that like any other segment.
    bytes: Vec<u8>,
}

/// Returns an address on loopback that belongs to one server. Connections from there are recognised at once.
pub fn source(server: ServerId) -> Ipv4Addr {
    let [a, b, c] = SOURCES;
    Ipv4Addr::new(a, b, c, u8::try_from(server.0).unwrap_or(0))
}

/// Listens on the advertised address of a server, and forwards to the address `to`, until the run ends.
///
/// # Errors
///
/// If the advertised address is in use.
pub fn listen<S: System>(
    processes: &Processes<S>,
    server: ServerId,
    to: SocketAddr,
) -> Result<(), Failure> {
    let advertised = processes.server(server)?.peer;
    let listener = bind(advertised)
        .map_err(|error| Failure::io(format!("a proxy cannot listen on {advertised}: {error}")))?;

    let processes = processes.clone();
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, from)) => {
                    tokio::spawn(forward(processes.clone(), stream, from, server, to));
                }
                Err(_) => tokio::time::sleep(ACCEPTS_AGAIN_AFTER).await,
            }
        }
    });
    Ok(())
}

fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    let listener = std::net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}

/// Forwards a connection to `server` until it ends, with the faults of the link in each direction. The dialer is the
/// server that has opened `stream`. It has reached the proxy, because that is the address that `server` advertises.
async fn forward<S: System>(
    processes: Processes<S>,
    stream: TcpStream,
    dialer_address: SocketAddr,
    server: ServerId,
    server_address: SocketAddr,
) {
    // Peers dial a stopped server many times a second. Reset these connections at once, which is cheapest.
    if processes.running_process_of(server).is_none() {
        let _ = stream.set_zero_linger();
        return;
    }
    let Some(dialer) = identify(&processes, &stream, dialer_address).await else {
        return;
    };

    // While an injected fault cuts the dialer's link, `pass` waits, as TCP's handshake would. If the dialer has given
    // up by then, drop the connection: on a real network, it would never have reached the server.
    let nemesis = &processes.nemesis;
    let began = Instant::now();
    nemesis.of(dialer).pass(server).await;
    if began.elapsed() > GIVES_UP_AFTER && has_closed(&stream).await {
        return;
    }

    let Ok(onward) = TcpStream::connect(server_address).await else {
        return;
    };
    // Disable Nagle's algorithm, which could hold messages back until earlier ones are acknowledged.
    let _ = stream.set_nodelay(true);
    let _ = onward.set_nodelay(true);

    let (from_dialer, to_dialer) = stream.into_split();
    let (from_server, to_server) = onward.into_split();
    tokio::join!(
        pump(nemesis, dialer, server, from_dialer, to_server),
        pump(nemesis, server, dialer, from_server, to_dialer)
    );
}

/// Returns the server that has opened a connection from the address `from`. The cheapest method is tried first.
async fn identify<S: System>(
    processes: &Processes<S>,
    stream: &TcpStream,
    from: SocketAddr,
) -> Option<ServerId> {
    if let IpAddr::V4(ip) = from.ip()
        && ip.octets().starts_with(&SOURCES)
    {
        return Some(ServerId(ip.octets()[3].into()));
    }
    if let Some(name) = named(processes, stream).await {
        return Some(name);
    }
    // The search in `/proc` blocks, and must not hold up other connections.
    tokio::task::block_in_place(|| owner(processes, stream, from))
}

/// Returns the server whose process has the other end of a connection open.
fn owner<S: System>(
    processes: &Processes<S>,
    stream: &TcpStream,
    from: SocketAddr,
) -> Option<ServerId> {
    let inode = inode(from, stream.local_addr().ok()?)?;
    let servers = processes.servers().clone();
    for (name, server) in servers {
        if let Some(process) = server.incarnation
            && owns(process.pid(), inode)
        {
            return Some(name);
        }
    }
    None
}

/// Returns the sender that etcd's first request on a connection names, if it does.
async fn named<S: System>(processes: &Processes<S>, stream: &TcpStream) -> Option<ServerId> {
    let mut head = [0; 1024];
    let length = stream.peek(&mut head).await.ok()?;
    let head = String::from_utf8_lossy(&head[..length]);
    let (_, header) = head.split_once("X-Peerurls: http://")?;
    let (address, _) = header.split_once('\r')?;
    let address: SocketAddr = address.parse().ok()?;
    processes.find_by_peer(|peer| peer == address)
}

/// Returns whether the other end has closed a connection.
async fn has_closed(stream: &TcpStream) -> bool {
    match stream.ready(Interest::READABLE | Interest::WRITABLE).await {
        Ok(ready) => ready.is_read_closed(),
        Err(_) => true,
    }
}

/// Forwards one direction of a connection, with the faults of the link from `from` to `to`. One half of this function
/// reads segments and decides when each arrives; the other half waits for that time and writes them.
async fn pump(
    nemesis: &Nemesis,
    from: ServerId,
    to: ServerId,
    mut source: OwnedReadHalf,
    mut sink: OwnedWriteHalf,
) {
    let sender = nemesis.of(from);
    let receiver = nemesis.of(to);
    let (departures, mut arrivals) = mpsc::channel(SEGMENTS_MAX);

    let send = async move {
        let mut arrives = Instant::now();
        loop {
            // The end of the stream, or an error, gives an empty segment. That segment is delayed like any other, and
            // then ends both halves.
            let mut bytes = vec![0; SEGMENT_BYTES];
            let length = source.read(&mut bytes).await.unwrap_or(0);
            bytes.truncate(length);

            // TCP keeps the order, so a segment never arrives before an earlier one.
            let sent = Instant::now();
            let delay = sender.pass(to).await;
            arrives = arrives.max(sent + delay);
            let segment = Segment {
                sent,
                arrives,
                bytes,
            };
            if departures.send(segment).await.is_err() || length == 0 {
                return;
            }
        }
    };

    let deliver = async move {
        while let Some(segment) = arrivals.recv().await {
            tokio::time::sleep_until(segment.arrives.into()).await;
            if segment.bytes.is_empty() || sink.write_all(&segment.bytes).await.is_err() {
                return;
            }

            // Record the receiver's last contact with the sender. Use the time of sending: otherwise, bytes that were
            // on their way when a link was cut would count as a contact after the cut.
            let mut heard = receiver.heard.lock();
            let last = heard.entry(from).or_insert(segment.sent);
            *last = segment.sent.max(*last);
        }
    };
    tokio::join!(send, deliver);
}

/// Returns the inode of the local TCP socket with the address `socket`, which is connected to `peer`. `None` if it was
/// closed.
fn inode(socket: SocketAddr, peer: SocketAddr) -> Option<u64> {
    let table = fs::read_to_string("/proc/net/tcp").ok()?;
    let host = u32::from_ne_bytes(Ipv4Addr::LOCALHOST.octets());
    // The table can have thousands of rows, and parsing each of them would starve the other connections. So search the
    // whole text for the two addresses. The inode is the seventh column after them.
    let (_, rest) = table.split_once(&format!(
        ":{:04X} {host:08X}:{:04X} ",
        socket.port(),
        peer.port()
    ))?;
    let inode = rest.split_whitespace().nth(6)?.parse().ok()?;
    (inode > 0).then_some(inode)
}

/// Returns whether a process has this socket open.
fn owns(pid: u32, inode: u64) -> bool {
    let socket = format!("socket:[{inode}]");
    let descriptors = format!("/proc/{pid}/fd");
    entries(Path::new(&descriptors)).any(|file| {
        fs::read_link(file.path()).is_ok_and(|link| link.as_os_str() == socket.as_str())
    })
}
