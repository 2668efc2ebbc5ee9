//! Clusters of servers in threads of the test, with real sockets and directories.

use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use raftlab_api::chaos::{ChaosRequest, DiskFault};
use raftlab_api::event::EventKind;
use raftlab_api::peers::{Address, Peers};
use raftlab_api::protocol::Settings;
use raftlab_api::role::Role;
use raftlab_core::{
    Compaction, Config, DiskIo, Features, Request, Sequence, ServerId, SessionId, Span, Timing,
    Voters,
};
use raftlab_replica::network::wire::{Key, KeyError};
use raftlab_replica::replica::{self, Reply};
use raftlab_replica::store::quota::Quota;
use raftlab_replica::store::{Applied, Bytes, Command, Operation};
use raftlab_server::process::{Handle, Options, Process, StartError};
use raftlab_testing::wording;

/// Cluster in its own directory, which is removed with it.
struct Cluster {
    dir: PathBuf,
    peers: Peers,
    running: Vec<Option<Process>>,
    disk_io: DiskIo,
    /// Number of log entries before compaction.
    snapshot_entries: u64,
}

/// Returns the options of the server `id`. Its election timeouts are drawn from `id` and `seed`.
fn options(id: u64, peers: &Peers, dir: &Path, disk_io: DiskIo, seed: u64) -> Options {
    let features = Features {
        pre_vote: true,
        check_quorum: true,
        ..Features::default()
    };
    let config = Config::new(ServerId(id), Voters::new(peers.names()))
        .unwrap()
        .with(features);

    Options {
        token: "test".into(),
        config,
        peers: peers.clone(),
        address: peers.get(ServerId(id)).unwrap(),
        listen_peer: peers.get(ServerId(id)).unwrap().peer.socket_addr().unwrap(),
        listen_http: None,
        data_dir: dir.join(id.to_string()),
        wal_dir: None,
        key_file: dir.join("key"),
        settings: Settings {
            timing: Timing::new(Span(30_000), Span(300_000)).unwrap(),
            seed: id * 1000 + seed,
            disk_io,
            compaction: None,
        },
        quota: Quota::MIN,
        is_synced: true,
        chaos: false,
        record: None,
        allow_other_members: false,
        is_held: false,
    }
}

/// Returns addresses for this number of servers, from n1 on.
fn peers_on_free_ports(count: u64) -> Peers {
    let mut peers = Peers::default();
    for id in 1..=count {
        let peer = crate::support::free_udp().into();
        peers.insert(ServerId(id), Address { peer, http: None });
    }
    peers
}

impl Cluster {
    fn start(parent: &Path, name: &str, disk_io: DiskIo, snapshot_entries: u64) -> Cluster {
        let dir = parent.join(format!("raftlab-process-{name}-{}", std::process::id()));
        let mut cluster = Cluster {
            dir,
            peers: peers_on_free_ports(3),
            running: vec![None, None, None],
            disk_io,
            snapshot_entries,
        };
        (1..=3).for_each(|id| cluster.start_one(id, 1));
        cluster
    }

    fn start_one(&mut self, id: u64, seed: u64) {
        let mut options = options(id, &self.peers, &self.dir, self.disk_io, seed);
        options.settings.compaction = Some(Compaction::Entries(self.snapshot_entries));
        self.running[usize::try_from(id).unwrap() - 1] = Some(Process::start(options).unwrap());
    }

    fn stop_one(&mut self, id: u64) {
        self.running[usize::try_from(id).unwrap() - 1]
            .take()
            .unwrap()
            .stop()
            .unwrap();
    }

    fn leader(&self) -> Option<u64> {
        let statuses = self
            .running
            .iter()
            .flatten()
            .map(|process| process.handle().status());
        let leaders = statuses.filter(|status| status.role == Role::Leader);
        leaders
            .max_by_key(|status| status.term)
            .map(|status| status.server.0)
    }

    /// Sends a request to the current leader until it succeeds.
    fn request(&self, request: &replica::Request) -> Reply {
        let end = Instant::now() + Duration::from_secs(20);
        while Instant::now() < end {
            if let Some(leader) = self.leader() {
                let (sender, receiver) = channel();
                let process = self.running[usize::try_from(leader).unwrap() - 1]
                    .as_ref()
                    .unwrap();
                let respond = move |reply| drop(sender.send(reply));
                process.handle().ask(request.clone(), respond).unwrap();
                if let Ok(reply @ (Reply::Done(..) | Reply::Value(_))) =
                    receiver.recv_timeout(Duration::from_secs(1))
                {
                    return reply;
                }
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        panic!("timeout: {request:?}")
    }

    /// Waits until all running servers have applied the same entries.
    fn wait_until_in_sync(&self) {
        let end = Instant::now() + Duration::from_secs(20);
        loop {
            let applied: Vec<_> = self
                .running
                .iter()
                .flatten()
                .map(|process| process.handle().status().applied)
                .collect();
            if applied.iter().all(|index| *index == applied[0]) {
                return;
            }
            assert!(
                Instant::now() < end,
                "the servers do not agree: {applied:?}"
            );
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in self.running.drain(..).flatten() {
            let _ = process.stop();
        }
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

fn put(session: SessionId, sequence: u64) -> replica::Request {
    let request = Request {
        session,
        sequence: Sequence(sequence),
        unanswered: Sequence(sequence),
    };
    let value = Bytes::from(sequence.to_string().as_str());
    replica::Request::Execute(Command::Execute {
        request: Some(request),
        operation: Operation::Put {
            key: "count".into(),
            value,
        },
    })
}

/// Writes the numbers 1 to 200 to one key, and restarts the leader twice on the way. Checks that every write succeeds,
/// that the last value stays, and that logs were compacted. The cluster has its directory in `parent`.
fn count_through_restarts(parent: &Path, disk_io: DiskIo, name: &str) {
    let mut cluster = Cluster::start(parent, name, disk_io, 50);
    let Reply::Done(_, Applied::Opened(session)) =
        cluster.request(&replica::Request::Execute(Command::Open))
    else {
        panic!("no session")
    };

    for count in 1..=200 {
        let done = cluster.request(&put(session, count));
        assert!(
            matches!(done, Reply::Done(_, Applied::Done { .. })),
            "{done:?}"
        );

        // The read succeeds only when the other two servers have elected a new leader. `count` serves as a new seed.
        if count % 70 == 0 {
            let leader = cluster.leader().unwrap_or(1);
            cluster.stop_one(leader);
            cluster.request(&replica::Request::Get("count".into()));
            cluster.start_one(leader, count);
        }
    }

    let Reply::Value(Some(pair)) = cluster.request(&replica::Request::Get("count".into())) else {
        panic!("no value")
    };
    assert_eq!(pair.value, "200".into());

    cluster.wait_until_in_sync();
    let statuses = cluster
        .running
        .iter()
        .flatten()
        .map(|process| process.handle().status());
    assert!(
        statuses.map(|status| status.base.0).max() > Some(0),
        "logs were compacted"
    );
}

#[test]
fn a_counter_survives_restarts() {
    count_through_restarts(&std::env::temp_dir(), DiskIo::Parallel, "parallel");
}

#[test]
fn a_counter_survives_restarts_with_inline_disk_io() {
    count_through_restarts(&std::env::temp_dir(), DiskIo::Inline, "inline");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs a directory in memory")]
fn a_counter_survives_restarts_with_a_log_in_memory() {
    count_through_restarts(Path::new("/dev/shm"), DiskIo::Parallel, "memory");
}

#[test]
fn a_failed_start_reports_the_reason() {
    let dir = std::env::temp_dir().join(format!("raftlab-process-bad-{}", std::process::id()));
    let peers = peers_on_free_ports(1);

    // Starts a server, which must fail, and returns the error.
    let start_error = |options| Process::start(options).map(drop).unwrap_err();

    // While n1 runs, a second n1 can use neither its directory nor its port.
    let process = Process::start(options(1, &peers, &dir, DiskIo::Parallel, 1)).unwrap();
    let directory_in_use = start_error(options(1, &peers, &dir, DiskIo::Parallel, 2)).to_string();
    wording(&directory_in_use);
    let port_in_use =
        start_error(options(1, &peers, &dir.join("other"), DiskIo::Parallel, 2)).to_string();
    wording(&port_in_use);

    // A missing key is created only at the first start of a server that listens on loopback. This one listens on all
    // interfaces.
    let everywhere = "0.0.0.0:7001".parse().unwrap();
    let exposed = Options {
        listen_peer: everywhere,
        ..options(1, &peers, &dir.join("new"), DiskIo::Parallel, 2)
    };
    assert!(
        matches!(start_error(exposed), StartError::Key(KeyError::Missing(_))),
        "other servers would not get a new key"
    );

    // This server has started before, and has lost its key since.
    process.stop().unwrap();
    std::fs::remove_file(dir.join("key")).unwrap();
    let keyless = start_error(options(1, &peers, &dir, DiskIo::Parallel, 2));
    assert!(
        matches!(keyless, StartError::Key(KeyError::Missing(_))),
        "other servers use the old key: {keyless}"
    );
    std::fs::remove_dir_all(dir).unwrap();
}

/// Each start of a server gets a higher incarnation number. The number comes from the clock, unless the one that the
/// last start has saved in a file is ahead of it.
#[test]
fn incarnations_grow_even_if_the_clock_goes_back() {
    let dir = std::env::temp_dir().join(format!(
        "raftlab-process-incarnation-{}",
        std::process::id()
    ));
    let peers = peers_on_free_ports(1);
    let file = dir.join("1/incarnation");
    let start = || Process::start(options(1, &peers, &dir, DiskIo::Parallel, 1));

    // Starts and stops the server, and returns the number that it has saved.
    let next_incarnation = || {
        start().unwrap().stop().unwrap();
        std::fs::read_to_string(&file)
            .unwrap()
            .trim()
            .parse::<u64>()
            .unwrap()
    };

    let first = next_incarnation();
    assert!(next_incarnation() > first);

    // The clock was ahead at the last start.
    std::fs::write(&file, format!("{}\n", u64::MAX / 2)).unwrap();
    assert_eq!(next_incarnation(), u64::MAX / 2 + 1);
    assert_eq!(next_incarnation(), u64::MAX / 2 + 2);

    // A damaged file prevents the start, but a missing one does not.
    std::fs::write(&file, "x").unwrap();
    wording(start().map(drop).unwrap_err());

    std::fs::remove_file(&file).unwrap();
    assert!(
        next_incarnation() > first,
        "without the file, the clock gives the number"
    );
    std::fs::remove_dir_all(dir).unwrap();
}

/// With a log in memory, the core thread sleeps on its socket for up to 50 ms, and each request must wake it up. So a
/// reply that takes almost that long points to a lost wake-up.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs a directory in memory")]
fn no_wake_up_is_lost() {
    const REQUESTS: u32 = 10_000;
    let dir = Path::new("/dev/shm").join(format!("raftlab-process-wakes-{}", std::process::id()));
    let peers = peers_on_free_ports(1);
    let mut options = options(1, &peers, &dir, DiskIo::Parallel, 1);
    // No timer wakes up the thread.
    options.settings.timing = Timing::new(Span(3_600_000_000), Span(36_000_000_000)).unwrap();
    let address = options.listen_peer;
    let process = Process::start(options).unwrap();

    let is_read_late = |handle: &Handle| {
        let (sender, receiver) = channel();
        let start = Instant::now();
        let request = replica::Request::GetStale("k".into());
        handle
            .ask(request, move |reply| drop(sender.send(reply)))
            .unwrap();
        assert_eq!(
            receiver.recv_timeout(Duration::from_secs(20)),
            Ok(Reply::Value(None))
        );
        start.elapsed() > Duration::from_millis(40)
    };

    // Two threads send reads, while a third sends datagrams.
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                let mut late = 0;
                for _ in 0..REQUESTS {
                    late += u32::from(is_read_late(process.handle()));
                    // On a busy machine, a few replies are late for other reasons.
                    assert!(late < REQUESTS / 100, "wake-ups are lost");
                }
            });
        }
        // Invalid datagrams wake up the thread, but add no input.
        scope.spawn(|| {
            let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
            for _ in 0..REQUESTS / 10 {
                _ = socket.send_to(b"noise", address);
            }
        });
    });

    process.stop().unwrap();
    std::fs::remove_dir_all(dir).unwrap();
}

/// If a server was down while another one joined and became leader, its log does not contain the new server's address.
#[test]
fn the_address_of_an_unknown_server_is_learned_from_its_datagrams() {
    let dir = std::env::temp_dir().join(format!("raftlab-process-unknown-{}", std::process::id()));
    let mut peers = Peers::default();
    for server in [1, 2] {
        peers.insert(
            ServerId(server),
            Address {
                peer: crate::support::free_udp().into(),
                http: None,
            },
        );
    }

    let mut options = [1, 2].map(|id| options(id, &peers, &dir, DiskIo::Parallel, 1));
    options[0].peers = Peers::default();
    let running = options.map(|options| Process::start(options).unwrap());

    let end = Instant::now() + Duration::from_secs(20);
    while !running
        .iter()
        .any(|process| process.handle().status().role == Role::Leader)
    {
        assert!(Instant::now() < end, "no leader was elected");
        std::thread::sleep(Duration::from_millis(10));
    }

    for process in running {
        process.stop().unwrap();
    }
    std::fs::remove_dir_all(dir).unwrap();
}

/// A client that still waits when the server ends gets no reply, and no longer counts as waiting.
#[test]
fn waiting_clients_are_released_when_the_server_stops() {
    let dir = std::env::temp_dir().join(format!("raftlab-process-ends-{}", std::process::id()));
    let peers = peers_on_free_ports(1);
    let options = Options {
        chaos: true,
        ..options(1, &peers, &dir, DiskIo::Parallel, 1)
    };
    let process = Process::start(options).unwrap();
    let handle = process.handle().clone();

    let wait_until = |condition: &dyn Fn() -> bool| {
        let end = Instant::now() + Duration::from_secs(20);
        while !condition() {
            assert!(Instant::now() < end, "{:?}", handle.status());
            std::thread::sleep(Duration::from_millis(5));
        }
    };
    wait_until(&|| handle.status().role == Role::Leader);

    // Stall the disk, so that no command can be committed.
    let stall = DiskFault {
        stall: true,
        ..DiskFault::default()
    };
    let token = Key::read(&dir.join("key")).unwrap().fault_token();
    handle
        .inject_fault(&ChaosRequest::Disk { disk: stall }, Some(&token))
        .unwrap();

    // Send a command, whose client then waits.
    let (sender, receiver) = channel();
    handle
        .ask(replica::Request::Execute(Command::Open), move |reply| {
            drop(sender.send(reply));
        })
        .unwrap();
    wait_until(&|| handle.status().proposals == 1);
    let waiting = || handle.shared().waiting.load(Ordering::Relaxed);
    assert_eq!(waiting(), 1);

    process.stop().unwrap();
    assert_eq!(waiting(), 0);
    assert!(receiver.recv().is_err(), "there is no reply");
    std::fs::remove_dir_all(dir).unwrap();
}

/// The lab takes an event with an older term for a server that has forgotten its term.
#[test]
fn the_events_of_all_threads_are_in_the_order_of_their_terms() {
    // The test plays the core thread of a server that has stopped.
    let mut cluster = Cluster::start(&std::env::temp_dir(), "events", DiskIo::Inline, 1000);
    let handle = cluster.running[0].as_ref().unwrap().handle().clone();
    cluster.stop_one(1);
    let shared = handle.shared();
    let raise_term = || {
        let mut status = (*shared.status()).clone();
        status.term.0 += 1;
        shared.publish(status);
    };

    let mut events = shared.events();
    for _ in 0..100 {
        std::thread::scope(|scope| {
            scope.spawn(|| (0..300).for_each(|_| raise_term()));
            scope.spawn(|| (0..300).for_each(|_| shared.emit(EventKind::SnapshotFailed)));
        });
        let received = std::iter::from_fn(|| events.try_recv().ok());
        let terms: Vec<_> = received.map(|event| event.term).collect();
        assert!(terms.len() >= 600 && terms.is_sorted(), "{terms:?}");
    }
}
