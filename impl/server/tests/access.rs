//! Attacks on the ports of live servers, by processes and web pages that do not have the cluster's key.

use std::collections::{BTreeMap, VecDeque};
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use raftlab_core::{Body, Message, ServerId, Term};
use raftlab_replica::network::wire::{
    Codec, Content, Header, Key, PACKET_BYTES, PACKET_HEADER_BYTES, cluster_id,
};

use crate::support::{Cluster, STATE_DIRS, fresh_dir, program, wait_for};

const PUT: &str = r#"{"op":"put","key":"k","value":"v"}"#;

/// Returns how many datagrams a server has dropped for this reason.
fn dropped(cluster: &Cluster, at: usize, reason: &str) -> Option<u64> {
    let page = cluster.get(at, "/metrics")?.body;
    let name = format!("raftlab_datagrams_dropped_total{{reason=\"{reason}\"}} ");
    page.lines()
        .find_map(|line| line.strip_prefix(&name)?.parse().ok())
}

fn wait_until_dropped(cluster: &Cluster, at: usize, reason: &str) {
    wait_for(reason, || (dropped(cluster, at, reason)? > 0).then_some(()));
}

/// Returns a datagram as version 1 sent it without a key.
fn unsealed(cluster: u128, to: ServerId, message: &Message) -> Vec<u8> {
    let mut bytes = b"raft\x01\0\0\0".to_vec();
    bytes.extend(cluster.to_le_bytes());
    let from = 1 + to.0 % 3;
    let incarnation = 7_u64;
    let sequence = 1_u64;
    bytes.extend(
        [from, to.0, incarnation, sequence]
            .iter()
            .flat_map(|word| word.to_le_bytes()),
    );
    bytes.extend([0; 12]);
    bytes.extend(postcard::to_vec(message).unwrap());
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes
}

#[test]
fn a_forged_datagram_leaves_the_leader_in_place() {
    let cluster = Cluster::start("forged", &[]);
    cluster.request("/v1/kv", PUT);
    // That needs only a majority, and a datagram to a server that is still starting would be lost.
    for at in 0..3 {
        wait_for("a status", || cluster.status(at));
    }

    let number = cluster_id("raftlab");
    let message = Message {
        term: Term(u64::MAX),
        body: Body::NewerTerm,
    };
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for (to, address) in (1..).map(ServerId).zip(&cluster.peers) {
        let from = ServerId(1 + to.0 % 3);
        let forger = Codec::new(number, from, u64::MAX, Key::new([0; 32]));
        let sealed = forger.encode(to, Header::default(), &Content::Message(message.clone()));
        socket.send_to(&sealed, address).unwrap();
        socket
            .send_to(&unsealed(number, to, &message), address)
            .unwrap();
    }

    for at in 0..3 {
        wait_until_dropped(&cluster, at, "wrong_seal");
        wait_until_dropped(&cluster, at, "other_version");
        assert!(cluster.status(at).unwrap()["term"].as_u64().unwrap() < u64::MAX);
        // Only the first problem of a peer is logged within a minute, so the other one is missing here.
        cluster.wait_for_log(at, "is not sealed with the cluster's key");
    }

    cluster.request("/v1/kv", PUT);
}

#[test]
fn a_server_of_another_version_is_refused_with_a_log_message() {
    let cluster = Cluster::start("version", &[]);
    cluster.wait_for_leader();
    let heartbeat = Message {
        term: Term(1),
        body: Body::NewerTerm,
    };
    let datagram = unsealed(cluster_id("raftlab"), ServerId(1), &heartbeat);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();

    wait_for("ten dropped datagrams", || {
        socket.send_to(&datagram, cluster.peers[0]).unwrap();
        (dropped(&cluster, 0, "other_version")? >= 10).then_some(())
    });

    let message = "n2 uses version 1 of the wire format, and this server uses version 9";
    cluster.wait_for_log(0, message);
    let log = cluster.log(0);
    assert_eq!(log.matches(message).count(), 1, "{log}");
}

/// Number of datagrams that are kept for a replay. One would not do, because it may be a greeting without a message.
const RECORDED: usize = 4;

/// The last datagrams from one server to another.
type Datagrams = BTreeMap<(ServerId, usize), VecDeque<Vec<u8>>>;

/// Network between servers. It drops datagrams that need more than the smallest packet. It records the others, and
/// swaps every two of them.
pub struct Network {
    relays: Vec<SocketAddr>,
    last: Arc<Mutex<Datagrams>>,
    is_stopping: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Network {
    /// Starts a relay for each server: a thread with a socket that forwards datagrams to that server.
    pub fn new(servers: &[SocketAddr]) -> Network {
        let (last, is_stopping) = Default::default();
        let mut network = Network {
            relays: Vec::new(),
            last,
            is_stopping,
            threads: Vec::new(),
        };

        for (at, server) in servers.iter().copied().enumerate() {
            let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
            socket
                .set_read_timeout(Some(Duration::from_millis(5)))
                .unwrap();
            network.relays.push(socket.local_addr().unwrap());
            let last = Arc::clone(&network.last);
            let is_stopping = Arc::clone(&network.is_stopping);
            network.threads.push(thread::spawn(move || {
                relay(&socket, at, server, &last, &is_stopping);
            }));
        }
        network
    }

    /// Starts a server that reaches the others only through this network.
    pub fn start(&self, cluster: &mut Cluster, own: usize) {
        let address = |at: usize| {
            if at == own {
                cluster.peers[at]
            } else {
                self.relays[at]
            }
        };
        let members = (0..3)
            .map(|at| format!("n{}={}", at + 1, address(at)))
            .collect::<Vec<_>>()
            .join(",");
        cluster.start_with(
            own,
            cluster.command(own).args(["--initial-cluster", &members]),
        );
    }

    /// Returns the last datagrams that a server sent to another one.
    fn last(&self, from: usize, to: usize) -> VecDeque<Vec<u8>> {
        self.last.lock().unwrap()[&(ServerId(from as u64 + 1), to)].clone()
    }
}

/// Forwards the datagrams that arrive at `socket` to the server with the index `at`, and records the latest in `last`.
fn relay(
    socket: &UdpSocket,
    at: usize,
    server: SocketAddr,
    last: &Mutex<Datagrams>,
    is_stopping: &AtomicBool,
) {
    let mut bytes = vec![0; 65_536];
    let mut held: Option<Vec<u8>> = None;
    while !is_stopping.load(Ordering::Relaxed) {
        // Nothing arrives if the read times out, or the datagram does not fit into the smallest packet.
        let arrived = socket
            .recv(&mut bytes)
            .ok()
            .filter(|len| *len <= PACKET_BYTES - PACKET_HEADER_BYTES)
            .map(|len| bytes[..len].to_vec());
        if let Some(datagram) = &arrived {
            let from = Codec::sender(datagram).unwrap();
            let mut last = last.lock().unwrap();
            let recorded = last.entry((from, at)).or_default();
            recorded.push_front(datagram.clone());
            recorded.truncate(RECORDED);
        }

        // Hold a datagram back until the next one has overtaken it, or nothing arrives.
        if let Some(overtaken) = held.take() {
            for datagram in arrived.iter().chain([&overtaken]) {
                let _ = socket.send_to(datagram, server);
            }
        } else {
            held = arrived;
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.is_stopping.store(true, Ordering::Relaxed);
        self.threads
            .drain(..)
            .for_each(|thread| thread.join().unwrap());
    }
}

/// An attacker repeats the last datagrams of a dead leader. If the followers accepted them, their election timers would
/// never fire.
#[test]
fn replayed_heartbeats_do_not_prevent_an_election() {
    // The network records datagrams, and reorders them. Reordering alone must not count as a replay.
    let mut cluster = Cluster::stopped("replayed", &[]);
    let network = Network::new(&cluster.peers);
    (0..3).for_each(|at| network.start(&mut cluster, at));
    (0..20).for_each(|_| _ = cluster.request("/v1/kv", PUT));
    for at in 0..3 {
        assert_eq!(
            dropped(&cluster, at, "replayed"),
            Some(0),
            "datagrams out of order are accepted"
        );
    }

    // Kill the leader, and take the last datagrams that it sent to each follower.
    let leader = cluster.wait_for_leader();
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    cluster.kill(leader);
    let heartbeats = followers.map(|follower| network.last(leader, follower));
    let attacker = UdpSocket::bind("127.0.0.1:0").unwrap();
    let replay = |cluster: &Cluster, position: usize| {
        for datagram in &heartbeats[position] {
            attacker
                .send_to(datagram, cluster.peers[followers[position]])
                .unwrap();
        }
    };

    // The followers drop the replayed datagrams, and elect one of themselves.
    let next = wait_for("an election", || {
        (0..2).for_each(|position| replay(&cluster, position));
        cluster.leader()
    });
    assert!(followers.contains(&next));
    wait_until_dropped(&cluster, followers[0], "replayed");

    // A restarted server has forgotten which datagrams arrived before. It still refuses the replay, because the
    // datagrams name its previous incarnation. So it learns of no leader.
    for follower in followers {
        cluster.kill(follower);
    }
    network.start(&mut cluster, followers[0]);
    wait_for("the replay to be refused", || {
        replay(&cluster, 0);
        (dropped(&cluster, followers[0], "other_incarnation")? > 0).then_some(())
    });
    assert_eq!(
        cluster.status(followers[0]).unwrap()["leader"],
        serde_json::Value::Null
    );
}

#[test]
fn web_pages_of_other_sites_are_refused() {
    let cluster = Cluster::start("pages", &["--host-whitelist", "raft.example"]);
    cluster.request("/v1/kv", PUT);
    let leader = cluster.wait_for_leader();
    let host = cluster.http[leader];
    let post = |headers: &str| cluster.post_with(leader, "/v1/kv", headers, PUT).unwrap();

    for headers in [
        format!("Host: {host}\r\nOrigin: http://evil.example"),
        format!("Host: {host}\r\nOrigin: null"),
        format!("Host: {host}\r\nSec-Fetch-Site: cross-site"),
        format!("Host: evil.example:{}", host.port()),
    ] {
        let answer = post(&headers);
        assert_eq!(
            (answer.status, &answer.json()["code"]),
            (403, &"forbidden".into()),
            "{headers}"
        );
    }

    for headers in [
        format!("Host: {host}\r\nOrigin: http://{host}"),
        "Host: raft.example".into(),
    ] {
        assert_eq!(post(&headers).status, 200, "{headers}");
    }
}

#[test]
fn fault_injection_requires_the_token_of_the_cluster() {
    let cluster = Cluster::start("token", &["--chaos"]);
    cluster.wait_for_leader();
    let host = format!("Host: {}", cluster.http[0]);
    let fault = r#"{"fault":"link","cut":true}"#;
    let other = Key::new([1; 32]).fault_token();
    for headers in [
        host.clone(),
        format!("{host}\r\nAuthorization: Bearer {other}"),
    ] {
        let answer = cluster.post_with(0, "/v1/chaos", &headers, fault).unwrap();
        assert_eq!(
            (answer.status, &answer.json()["code"]),
            (401, &"unauthorized".into()),
            "{headers}"
        );
    }
    assert_eq!(
        cluster.get(0, "/v1/chaos").unwrap().json()["active"],
        serde_json::json!([])
    );
    assert_eq!(cluster.post(0, "/v1/chaos", fault).unwrap().status, 200);
}

#[test]
fn servers_that_start_together_without_a_key_file_agree_on_a_key() {
    let state = fresh_dir("keyless");
    let mut cluster = Cluster::stopped("keyless-cluster", &[]);
    for at in 0..3 {
        let mut command = cluster.command(at);
        let arguments: Vec<_> = command.get_args().map(ToOwned::to_owned).collect();
        let flag = arguments
            .iter()
            .position(|argument| argument == "--cluster-key-file")
            .unwrap();
        command = program();
        command
            .args(&arguments[..flag])
            .args(&arguments[flag + 2..])
            .envs(STATE_DIRS.map(|name| (name, &state)));
        cluster.start_with(at, &mut command);
    }

    cluster.wait_for_leader();
    let files: Vec<_> = std::fs::read_dir(state.join("raftlab"))
        .unwrap()
        .map(Result::unwrap)
        .collect();
    assert_eq!(files.len(), 1, "{files:?}");
    assert!(raftlab_common::os::is_private(&files[0].path()).unwrap());
    std::fs::remove_dir_all(state).unwrap();
}
