//! A proxy between the servers. Each server advertises an address of the proxy, which forwards to the real one.
//!
//! The proxy knows the sender and the receiver of every byte, without privileges or firewall rules. A server that can
//! choose its own address connects from [`source`], and most of etcd's requests name their sender. For the rest, the proxy
//! searches `/proc` for the process that owns the connection, which is slow.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use fs_err as fs;
use raftlab_core::NodeId;
use raftlab_units::Failure;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use super::Nemesis;
use crate::processes::Processes;
use crate::processes::system::System;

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

/// Returns an address on loopback that belongs to one server. Connections from there are recognised at once.
pub fn source(server: NodeId) -> Ipv4Addr {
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
    server: NodeId,
    to: SocketAddr,
) -> Result<(), Failure> {
    let at = processes.server(server)?.peer;
    let listener = std::net::TcpListener::bind(at)
        .and_then(|listener| listener.set_nonblocking(true).map(|()| listener))
        .and_then(TcpListener::from_std);
    let listener =
        listener.map_err(|error| Failure::io(format!("a proxy cannot listen on {at}: {error}")))?;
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

/// Forwards a connection to the server `name` until it ends.
async fn forward<S: System>(
    processes: Processes<S>,
    stream: TcpStream,
    from: SocketAddr,
    name: NodeId,
    to: SocketAddr,
) {
    // Peers dial a stopped server many times a second. Reset these connections at once, which is cheapest.
    if processes
        .process_of(name)
        .is_none_or(|process| process.exit_status().is_some())
    {
        let _ = stream.set_zero_linger();
        return;
    }
    let nemesis = &processes.nemesis;
    let search = || {
        let inode = inode(from, stream.local_addr().ok()?)?;
        let servers = processes.servers().clone();
        let mut servers = servers
            .into_iter()
            .filter_map(|(name, server)| Some((name, server.incarnation?.pid())));
        servers
            .find(|(_, pid)| owns(*pid, inode))
            .map(|(name, _)| name)
    };
    // The search in `/proc` blocks, and must not hold up other connections.
    let dialer = || tokio::task::block_in_place(search);
    let known = match from.ip() {
        IpAddr::V4(ip) if ip.octets().starts_with(&SOURCES) => Some(NodeId(ip.octets()[3].into())),
        _ => named(&processes, &stream).await,
    };
    let Some(from) = known.or_else(dialer) else {
        return;
    };
    let began = Instant::now();
    nemesis.of(from).pass(name).await;
    // A dialer that has given up meanwhile would not have reached the server.
    if began.elapsed() > GIVES_UP_AFTER && has_closed(&stream).await {
        return;
    }
    let Ok(target) = TcpStream::connect(to).await else {
        return;
    };
    // Without this, messages could wait for the acknowledgement of earlier ones.
    let _ = (stream.set_nodelay(true), target.set_nodelay(true));
    let ((requests, responses), (back, forth)) = (stream.into_split(), target.into_split());
    tokio::join!(
        pump(nemesis, (from, name), requests, forth),
        pump(nemesis, (name, from), back, responses)
    );
}

/// Returns the sender that etcd's first request on a connection names, if it does.
async fn named<S: System>(processes: &Processes<S>, stream: &TcpStream) -> Option<NodeId> {
    let mut head = [0; 1024];
    let length = stream.peek(&mut head).await.ok()?;
    let head = String::from_utf8_lossy(&head[..length]);
    let address: SocketAddr = head
        .split_once("X-Peerurls: http://")?
        .1
        .split_once('\r')?
        .0
        .parse()
        .ok()?;
    processes
        .servers()
        .iter()
        .find(|(_, server)| server.peer == address)
        .map(|(name, _)| *name)
}

/// Returns whether the other end has closed a connection.
async fn has_closed(stream: &TcpStream) -> bool {
    !stream
        .ready(Interest::READABLE | Interest::WRITABLE)
        .await
        .is_ok_and(|ready| !ready.is_read_closed())
}

/// Forwards one direction of a connection.
async fn pump(
    nemesis: &Nemesis,
    (from, to): (NodeId, NodeId),
    mut source: OwnedReadHalf,
    mut sink: OwnedWriteHalf,
) {
    let (sender, receiver) = (nemesis.of(from), nemesis.of(to));
    let (sends, mut arrives) = mpsc::channel(SEGMENTS_MAX);
    let send = async move {
        let mut latest = Instant::now();
        loop {
            let mut segment = vec![0; SEGMENT_BYTES];
            let length = source.read(&mut segment).await.unwrap_or(0);
            segment.truncate(length);
            // An empty segment closes the connection. Link faults delay it like any other.
            let sent = Instant::now();
            latest = latest.max(sent + sender.pass(to).await);
            if sends.send((sent, latest, segment)).await.is_err() || length == 0 {
                return;
            }
        }
    };
    let arrive = async move {
        while let Some((sent, at, segment)) = arrives.recv().await {
            tokio::time::sleep_until(at.into()).await;
            if segment.is_empty() || sink.write_all(&segment).await.is_err() {
                return;
            }
            // Bytes that were on their way when a link was cut must not count as a later contact.
            receiver
                .heard
                .lock()
                .entry(from)
                .and_modify(|last| *last = sent.max(*last))
                .or_insert(sent);
        }
    };
    tokio::join!(send, arrive);
}

/// Returns the inode of the local TCP socket with the address `socket`, which is connected to `peer`. `None` if it was
/// closed.
fn inode(socket: SocketAddr, peer: SocketAddr) -> Option<u64> {
    let table = fs::read_to_string("/proc/net/tcp").ok()?;
    let host = u32::from_ne_bytes(Ipv4Addr::LOCALHOST.octets());
    // There can be thousands of rows. A search in each of them would starve the other connections.
    let (_, rest) = table.split_once(&format!(
        ":{:04X} {host:08X}:{:04X} ",
        socket.port(),
        peer.port()
    ))?;
    rest.split_whitespace()
        .nth(6)?
        .parse()
        .ok()
        .filter(|inode| *inode > 0)
}

/// Returns whether a process has this socket open.
fn owns(pid: i32, inode: u64) -> bool {
    let socket = format!("socket:[{inode}]");
    let files = fs::read_dir(format!("/proc/{pid}/fd"))
        .into_iter()
        .flatten()
        .flatten();
    files.into_iter().any(|file| {
        fs::read_link(file.path()).is_ok_and(|link| link.as_os_str() == socket.as_str())
    })
}
