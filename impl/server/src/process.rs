//! A server as a process: threads, sockets and directories around a [`Replica`].
//!
//! | thread | job |
//! |---|---|
//! | core | takes all inputs that wait, steps the Raft core with each, then sends and writes once for all of them |
//! | disk | writes and syncs these batches, in order |
//! | snapshots | one thread takes snapshots; another reads and stores the chunks of transfers, and removes old files |
//! | listener | receives datagrams |
//! | resolver | looks up the host name of a peer, again and again; one thread for each name |
//!
//! **Backpressure.** The core thread never waits for another thread's work. Inputs reach it through one bounded
//! queue. If the queue is full, a client gets an error, and a datagram is dropped, as on any network.
//!
//! **Fewer threads.** With inline disk I/O, there is no disk thread: the core thread writes, and waits. If the log is
//! in memory, the core thread also receives datagrams, because waking up another thread would take longer than the
//! work itself.
//!
//! **Errors.** If the disk fails, its files are gone, or a leader sends an invalid snapshot, the whole process stops, and
//! [`Process::join`] returns why. Everything that was acknowledged is on disk, and the next start continues from
//! there. It also stops if a peer proves that the log has lost data ([`amnesia`](raftlab_replica::storage::amnesia)).

mod core_thread;
mod disk_thread;
mod error;
mod inbox;
mod incarnation;
mod initial_members;
mod inputs;
mod notices;
mod probe;
mod quota;
mod resolver;
mod shared;
mod snapshot_threads;
mod transport;

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use raftlab_api::chaos::{ChaosRequest, DiskFault};
use raftlab_api::event::EventKind;
use raftlab_api::hold::{HeldDocument, Step};
use raftlab_api::peers::{Address, AddressBook, Peers, server_name};
use raftlab_api::protocol::Settings;
use raftlab_core::{Config, DiskIo, Durable, Limits, Message, ServerId, Span, Time};
use raftlab_replica::faults::chaos::FaultCounters;
use raftlab_replica::faults::clock::TRUE_RATE_PPM;
use raftlab_replica::faults::hold::Hold;
use raftlab_replica::network::endpoint::Endpoint;
use raftlab_replica::network::wire::{self, COMMAND_BYTES_MAX, Codec, Key, cluster_id};
use raftlab_replica::replica::{Observer, Replica, Reply, Request};
use raftlab_replica::storage::amnesia::{Amnesia, AmnesiaGuard};
use raftlab_replica::storage::disk::{Directory, SharedDiskFault, create_durably};
use raftlab_replica::storage::snapshots::{self, JobError, SnapshotInput};
use raftlab_replica::storage::wal::{Identity, Opened, Recovery, Wal};
use raftlab_replica::store::quota::Quota;
use raftlab_replica::telemetry::journal::Journal;
use raftlab_replica::telemetry::status::Status;
use raftlab_replica::telemetry::traffic::Kind;

use self::core_thread::{Core, Disk};
use self::disk_thread::Log;
pub use self::error::{ChaosError, EndError, Rejected, StartError};
use self::inbox::Inbox;
pub(crate) use self::initial_members::{ADDRESSES_FILE, REMOVED_FILE};
use self::inputs::Inputs;
pub(crate) use self::quota::needed_space;
pub use self::shared::Shared;
pub(crate) use self::shared::log_event;
use self::snapshot_threads::SnapshotThreads;
use self::transport::{Listener, Port};

/// Maximum number of clients that wait for the cluster.
const WAITING_CLIENTS_MAX: usize = 16_384;

/// Time after which a waiting thread checks whether the process is stopping.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Options of a process.
#[derive(Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "these are independent settings"
)]
pub struct Options {
    /// Token of the cluster.
    pub token: String,
    /// Configuration of the core: the server's ID and the initial members.
    pub config: Config,
    /// Addresses of other servers, as far as flags name them.
    pub peers: Peers,
    /// Addresses that this server advertises, for other servers and for clients.
    pub address: Address,
    /// Address to listen on for other servers.
    pub listen_peer: SocketAddr,
    /// Address on which the caller listens for clients, if it does. Fault injection needs a loopback address.
    pub listen_http: Option<SocketAddr>,
    /// Data directory.
    pub data_dir: PathBuf,
    /// Directory of the log; `log` in the data directory if absent.
    pub wal_dir: Option<PathBuf>,
    /// File with the cluster's key. A server that listens on loopback creates it at its first start, if it is
    /// missing.
    pub key_file: PathBuf,
    /// Timers, disk I/O and snapshots.
    pub settings: Settings,
    /// Limit on the size of the store.
    pub quota: Quota,
    /// True if writes are synced to disk. Without this, a crash of the machine loses acknowledged writes.
    pub is_synced: bool,
    /// True if fault injection is enabled.
    pub chaos: bool,
    /// Directory for the journal: the recorded inputs of the core. Nothing is recorded if absent.
    pub record: Option<PathBuf>,
    /// True if the initial members may differ from those of the first start. Unsafe: two majorities may share no server.
    pub allow_other_members: bool,
    /// True if the server is [held](raftlab_replica::faults::hold) until its faults are healed. This needs `chaos`.
    pub is_held: bool,
}

impl Options {
    /// Returns the directory of the log.
    pub fn log_dir(&self) -> PathBuf {
        self.wal_dir
            .clone()
            .unwrap_or_else(|| self.data_dir.join("log"))
    }
}

/// A running server.
#[derive(Debug)]
pub struct Process {
    handle: Handle,
    recovery: Recovery,
    core: JoinHandle<Result<(), EndError>>,
    threads: Vec<JoinHandle<()>>,
}

/// Access to a running server, for clients and other threads. It can be cloned.
#[derive(Clone, Debug)]
pub struct Handle {
    inputs: Inputs,
    shared: Arc<Shared>,
    /// The socket must close when the server ends, even if a handle remains.
    port: Weak<Port>,
    /// Key from which the token for fault injection is derived; `None` if faults cannot be injected.
    fault_key: Option<Key>,
}

/// Callback for the reply to a request.
type Respond = Box<dyn FnOnce(Reply) + Send>;

/// Callback for the description of a held server. It is dropped if the server is not held.
type Describe = Box<dyn FnOnce(HeldDocument) + Send>;

/// A client that waits for a reply. It counts towards [`WAITING_CLIENTS_MAX`] until this value is dropped, with or
/// without a reply.
struct WaitingClient(Arc<Shared>);

impl WaitingClient {
    fn admit(shared: &Arc<Shared>) -> Option<WaitingClient> {
        // A client that is refused is dropped at once, which takes back its count.
        let client = WaitingClient(Arc::clone(shared));
        let waiting_before = shared.waiting.fetch_add(1, Ordering::Relaxed);
        (waiting_before < WAITING_CLIENTS_MAX).then_some(client)
    }
}

impl Drop for WaitingClient {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Input of the core thread.
enum Input {
    Message(ServerId, Message),
    Request(Request, Respond),
    Written(Result<raftlab_core::Input, EndError>),
    Snapshot(Result<SnapshotInput, JobError>),
    Amnesia(Amnesia),
    Pause(Duration),
    ElectionTimeout,
    /// A held server takes a step, or is only looked at.
    Step(Option<Step>, Describe),
    /// A held server runs freely from now on.
    Release,
    Clock {
        rate_ppm: Option<u64>,
        jump_us: i64,
    },
    /// The endpoint has a new deadline.
    Wake,
    /// Stop as soon as this server has handed over its leadership.
    HandOverAndStop,
    Stop,
}

impl Input {
    fn kind(&self) -> &'static str {
        match self {
            Input::Message(_, message) => Kind::of(&message.body).name(),
            Input::Request(..) => "ask",
            Input::Written(_) => "written",
            Input::Snapshot(_) => "snapshot",
            Input::Wake => "wake",
            Input::Pause(_)
            | Input::ElectionTimeout
            | Input::Clock { .. }
            | Input::Step(..)
            | Input::Release => "fault",
            Input::HandOverAndStop | Input::Stop | Input::Amnesia(_) => "stop",
        }
    }
}

/// Directory of the log, with its injected faults.
struct OpenedDisk {
    directory: Directory,
    profile: Arc<SharedDiskFault>,
}

/// Parts of a server that has recovered, but has no threads yet.
struct Parts {
    replica: Replica,
    wal: Wal<Directory>,
    journal: Option<Journal>,
    port: Arc<Port>,
    key: Key,
    recovery: Recovery,
}

impl Process {
    /// Reads the log, binds the peer address, and starts the threads.
    ///
    /// # Errors
    ///
    /// Returns an error if the log, the key or a directory cannot be used, or the address is taken.
    pub fn start(options: Options) -> Result<Process, StartError> {
        let server = options.config.id();
        let listen = options.listen_peer;
        let cannot_listen = |error| StartError::Listen {
            address: listen,
            error,
        };
        check_chaos_is_local(&options)?;
        let key = read_key(&options)?;

        // Recover the log, and check that the flags fit what earlier starts have left.
        let fault_counters = Arc::new(FaultCounters::default());
        let is_stopping = Arc::new(AtomicBool::new(false));
        let OpenedDisk {
            directory,
            profile: disk_fault,
        } = open_disk(&options, &fault_counters, &is_stopping)?;
        let identity = Identity {
            cluster: cluster_id(&options.token),
            server,
        };
        let segment_bytes = options.quota.segment_bytes();
        let Opened {
            mut wal,
            durable,
            recovery,
        } = Wal::open(directory, identity, segment_bytes)?;
        // For a leader's lease, a server promises not to vote for some time. That promise survives a restart, so warn
        // if it is longer than the current flags ask for.
        warn_of_promise(durable.promise, &options.config);
        initial_members::check(
            &options.data_dir,
            &options.config,
            options.allow_other_members,
        )?;

        // Each start of a server is a new incarnation, whose number must be on disk before the first datagram leaves.
        // The amnesia guard detects if this server or a peer has lost writes that it had synced.
        let socket = open_socket(listen).map_err(cannot_listen)?;
        let incarnation = incarnation::next(&options.data_dir)?;
        let peers = options.peers.names().collect();
        let amnesia_guard =
            AmnesiaGuard::start(&mut wal, incarnation, peers, options.settings.timing)?
                .with_initial_members(options.config.initial_membership());

        // With `--record`, an observer writes all inputs of the core to a journal, from which they can be replayed.
        let (journal, observer) = match &options.record {
            Some(dir) => Some(open_journal(dir, identity)?),
            None => None,
        }
        .unzip();

        // Start the core, from the log and its snapshot. If this server becomes the first leader, it proposes the
        // random founding id, which tells this cluster from any other with the same flags.
        let founding_id = amnesia_guard.new_founding_id(RandomState::new().hash_one(incarnation));
        let mut replica =
            recover_replica(&options, wal.disk(), durable, observer)?.with_quota(options.quota);
        // A held server appends only what it is told to.
        if !options.is_held {
            replica = replica.with_founding_id(founding_id);
        }

        // Assemble the state that the threads share, and start the threads.
        let shared = Shared::new(
            Status::of(&replica),
            Endpoint::new(&replica, amnesia_guard, options.address.clone()),
            options.settings.seed,
            fault_counters,
            disk_fault,
            is_stopping,
        );
        let codec = Codec::new(identity.cluster, server, incarnation, key.clone());
        let port = Port::new(socket, codec, Arc::new(shared));
        let parts = Parts {
            replica,
            wal,
            journal,
            port: Arc::new(port),
            key,
            recovery,
        };
        Process::start_threads(options, parts).map_err(cannot_listen)
    }

    /// Announces this start to the peers, and starts the core thread and its helpers. The other threads send to the
    /// core thread through clones of `inputs`, and the core thread receives from `inbox`.
    fn start_threads(options: Options, parts: Parts) -> io::Result<Process> {
        let Parts {
            replica,
            wal,
            journal,
            port,
            key,
            recovery,
        } = parts;
        let (mut inputs, mut inbox) = Inbox::new();
        let mut threads = Vec::new();
        let log = Log::new(wal, &options);
        port.send_with(|endpoint, now, effects| endpoint.start(options.peers, now, effects));

        // A separate thread releases the datagrams that an injected link fault has delayed.
        if options.chaos {
            let port = Arc::clone(&port);
            let core = inputs.clone();
            threads.push(thread::spawn(move || port.deliver_delayed(&core)));
        }

        // Injected disk faults apply only to the log, so snapshots use the disk without them.
        let snapshot_disk = log.wal.disk().without_faults();

        // If writes never wait for a disk, the core thread writes and receives by itself, because waking up another
        // thread would take longer than the work. Fault injection needs the I/O threads, because it delays messages and
        // writes.
        let skips_io_threads = !options.chaos && !log.wal.disk().sync_takes_time();

        // Either the core thread writes the log itself, or a disk thread does.
        let disk = if skips_io_threads || options.settings.disk_io == DiskIo::Inline {
            Disk::Inline(Box::new(log))
        } else {
            let (sender, batches) = sync_channel(1);
            let core = inputs.clone();
            let shared = Arc::clone(&port.shared);
            threads.push(thread::spawn(move || {
                disk_thread::write_batches(log, &batches, &core, &shared);
            }));
            Disk::Thread(sender)
        };

        // Either the core thread polls the socket itself, or a separate thread passes it the messages.
        let mut listener = Listener::new(Arc::clone(&port));
        if skips_io_threads {
            // Only the returned `inputs` can wake up the core thread from its poll. Replacing the old one is safe: on
            // this path, no thread has been started with a clone of it.
            (inputs, inbox) = inbox.listen(inputs, listener)?;
        } else {
            let core = inputs.clone();
            threads.push(thread::spawn(move || listener.listen(&core)));
        }

        let (snapshots, snapshot_threads) = SnapshotThreads::start(&snapshot_disk, &port, &inputs);
        threads.extend(snapshot_threads);

        let handle = Handle {
            inputs,
            shared: Arc::clone(&port.shared),
            port: Arc::downgrade(&port),
            fault_key: options.chaos.then_some(key),
        };
        let hold = options.is_held.then(Hold::default);
        let core = Core::new(replica, disk, snapshots, port, journal, hold);
        Ok(Process {
            handle,
            recovery,
            core: thread::spawn(move || core.run(inbox)),
            threads,
        })
    }

    /// Returns a handle to the server.
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Returns what recovery found in the log.
    pub fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    /// Stops the server, and waits until it has ended.
    ///
    /// # Errors
    ///
    /// Returns an error if the server had already failed by itself.
    pub fn stop(self) -> Result<(), EndError> {
        self.handle.stop();
        self.join()
    }

    /// Waits until the server ends.
    ///
    /// # Errors
    ///
    /// Returns why the server failed, if it did.
    pub fn join(self) -> Result<(), EndError> {
        let Process {
            handle,
            core,
            threads,
            ..
        } = self;
        let result = core.join().unwrap_or(Err(EndError::Panic));
        handle.shared.stop_all();
        drop(handle);

        // Wait for every thread, even after one has panicked: the others may still hold the disk or a socket.
        let mut has_panicked = false;
        for thread in threads {
            has_panicked |= thread.join().is_err();
        }
        match result {
            Ok(()) if has_panicked => Err(EndError::Panic),
            result => result,
        }
    }
}

/// Refuses fault injection if other machines can reach the server.
fn check_chaos_is_local(options: &Options) -> Result<(), StartError> {
    let addresses = [Some(options.listen_peer), options.listen_http];
    for address in addresses.into_iter().flatten() {
        if options.chaos && !address.ip().is_loopback() {
            return Err(StartError::ChaosExposed(address));
        }
    }
    Ok(())
}

fn read_key(options: &Options) -> Result<Key, StartError> {
    // Create a missing key only at the first start, on loopback. Otherwise the peers would not have the new key.
    let may_create =
        options.listen_peer.ip().is_loopback() && !incarnation::exists(&options.data_dir);
    if may_create {
        Ok(Key::read_or_create(&options.key_file)?)
    } else {
        Ok(Key::read(&options.key_file)?)
    }
}

/// Loads the snapshot, and starts a replica.
fn recover_replica(
    options: &Options,
    disk: &Directory,
    durable: Durable,
    observer: Option<Box<dyn Observer>>,
) -> Result<Replica, StartError> {
    // The wire format decides the sizes of messages, whatever the options say.
    let limits = Limits {
        message_bytes: wire::limits().message_bytes,
        chunk_bytes: wire::limits().chunk_bytes,
        ..*options.config.limits()
    };
    let config = options.config.clone().with_limits(limits);
    let config = config.expect("the limits are valid");
    let store = snapshots::load(disk, durable.snapshot.as_deref())?;
    Ok(Replica::recover(
        config,
        durable,
        store,
        options.settings,
        Time(0),
        observer,
    ))
}

/// Warns if a promise not to vote, made before this start, binds the server for longer than its settings suggest.
fn warn_of_promise(promise: Span, config: &Config) {
    if promise > config.lease().map_or(Span(0), |lease| lease.promise) {
        let promise = Duration::from_micros(promise.0);
        tracing::warn!(
            ?promise,
            "before this start, the server promised its leader not to vote for a time that is longer than its current \
             settings ask for: until that time has passed, it neither votes nor starts an election"
        );
    }
}

/// Binds the address for other servers.
fn open_socket(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind(address)?;

    // Large buffers absorb bursts of datagrams. Some systems refuse a size that is too large, instead of granting less.
    let options = socket2::SockRef::from(&socket);
    for bytes in [256 << 10, 1 << 20, 4 << 20] {
        let _ = options.set_recv_buffer_size(bytes);
        let _ = options.set_send_buffer_size(bytes);
    }
    socket.set_read_timeout(Some(STOP_CHECK_INTERVAL))?;
    Ok(socket)
}

/// Locks the directory of the log, checks that the server may start from it, and measures its disk.
fn open_disk(
    options: &Options,
    fired: &Arc<FaultCounters>,
    is_stopping: &Arc<AtomicBool>,
) -> Result<OpenedDisk, StartError> {
    initial_members::check_directories(options)?;
    let path = options.log_dir();
    let in_directory = StartError::at(&path);
    create_durably(&options.data_dir).map_err(in_directory)?;
    let directory = Directory::open(path.clone()).map_err(in_directory)?;

    let mut profile = SharedDiskFault::read(
        &path,
        options.chaos,
        Arc::clone(fired),
        Arc::clone(is_stopping),
    )
    .map_err(in_directory)?;
    if !options.is_synced {
        profile = profile.without_syncs();
    }
    let profile = Arc::new(profile);
    let directory = directory.with_faults(Arc::clone(&profile));

    initial_members::check_log(&directory, options)?;
    probe::warn_of_slow_disk(&directory, options.settings.timing, profile.fault().stall);
    quota::check_room(options, &directory)?;
    Ok(OpenedDisk { directory, profile })
}

fn open_journal(
    dir: &Path,
    identity: Identity,
) -> Result<(Journal, Box<dyn Observer>), StartError> {
    let (journal, recorder) = Journal::create(dir, identity).map_err(StartError::at(dir))?;
    tracing::info!(
        "recording incarnation {} of the core in {}",
        journal.incarnation(),
        dir.display()
    );
    Ok((journal, Box::new(recorder)))
}

impl Handle {
    /// Submits a request. The core thread calls `respond` with the reply, so `respond` must not block. A client that
    /// stops waiting can simply drop the receiver of the reply.
    ///
    /// # Errors
    ///
    /// Returns an error if the request was rejected. Then it has no effect.
    pub fn ask(
        &self,
        request: Request,
        respond: impl FnOnce(Reply) + Send + 'static,
    ) -> Result<(), Rejected> {
        if let Request::Execute(command) = &request
            && command.bytes_max() > COMMAND_BYTES_MAX
        {
            return Err(Rejected::TooLarge {
                bytes_max: COMMAND_BYTES_MAX,
            });
        }

        let queued = match WaitingClient::admit(&self.shared) {
            Some(waiting_client) => {
                let respond = move |reply| {
                    // The client counts as waiting until its reply arrives.
                    drop(waiting_client);
                    respond(reply);
                };
                self.inputs
                    .try_send(Input::Request(request, Box::new(respond)))
            }
            None => Err(Rejected::Busy),
        };
        if queued.is_err() {
            self.shared.refused.fetch_add(1, Ordering::Relaxed);
        }
        queued
    }

    /// Tells the server to stop, without waiting for it.
    pub fn stop(&self) {
        // This fails only if the server has already ended.
        let _ = self.inputs.send(Input::Stop);
    }

    /// Tells the server to stop, without waiting for it. A leader first hands over, for at most one election timeout.
    pub(crate) fn hand_over_and_stop(&self) {
        // This fails only if the server has already ended.
        let _ = self.inputs.send(Input::HandOverAndStop);
    }

    /// Returns the state that the threads share.
    pub fn shared(&self) -> &Shared {
        &self.shared
    }

    /// Returns the last published status.
    pub fn status(&self) -> Arc<Status> {
        self.shared.status()
    }

    /// Returns the address of a server, if it is known here.
    pub fn address_of(&self, server: ServerId) -> Option<Address> {
        self.shared.endpoint().addresses().get(server)
    }

    /// Returns all known addresses.
    pub fn addresses(&self) -> Peers {
        self.shared.endpoint().addresses().clone()
    }

    /// Returns the known addresses by their source.
    pub fn address_book(&self) -> AddressBook {
        self.shared.endpoint().address_book().clone()
    }

    /// Returns whether datagrams have recently got through to `peer` and back.
    pub fn reaches(&self, peer: ServerId) -> bool {
        self.shared.endpoint().reaches(peer, self.shared.now())
    }

    /// Checks that a request with this `token` may inject faults.
    ///
    /// # Errors
    ///
    /// Returns an error if fault injection is disabled, or the token is not the [cluster's](Key::fault_token).
    pub(crate) fn authorize_fault(&self, token: Option<&str>) -> Result<(), ChaosError> {
        let key = self.fault_key.as_ref().ok_or(ChaosError::NotOffered)?;
        if token.is_some_and(|token| key.is_fault_token(token)) {
            Ok(())
        } else {
            Err(ChaosError::NoToken)
        }
    }

    /// Injects a fault, or heals all faults. `token` is the cluster's [token for fault injection](Key::fault_token).
    ///
    /// # Errors
    ///
    /// Returns an error if fault injection is disabled, the token is wrong, a duration is too long, the peer is
    /// this server, or the disk's fault cannot be saved.
    pub fn inject_fault(
        &self,
        request: &ChaosRequest,
        token: Option<&str>,
    ) -> Result<(), ChaosError> {
        self.authorize_fault(token)?;
        if !request.has_valid_durations() {
            return Err(ChaosError::TooLong);
        }

        let event = EventKind::Fault {
            request: request.clone(),
        };
        self.shared.emit(event);
        self.apply_fault(request)
    }

    /// Lets a held server take a step, or only looks at it. The core thread calls `describe` afterwards, or drops it if the
    /// server is not held.
    ///
    /// # Errors
    ///
    /// Returns an error if fault injection is disabled, the token is wrong, or the server has ended.
    pub(crate) fn step(
        &self,
        step: Option<Step>,
        token: Option<&str>,
        describe: impl FnOnce(HeldDocument) + Send + 'static,
    ) -> Result<(), ChaosError> {
        self.authorize_fault(token)?;
        self.send_input(Input::Step(step, Box::new(describe)))
    }

    /// Injects a fault. The caller must have checked that the request is authorized.
    ///
    /// Faults of the links and the disk are settings in the shared state: `links` and `profile`. Pauses, and faults of
    /// the clock and the timers, are inputs for the core thread.
    fn apply_fault(&self, request: &ChaosRequest) -> Result<(), ChaosError> {
        match request {
            ChaosRequest::Link { link, .. } if !link.is_valid() => return Err(ChaosError::Link),
            ChaosRequest::Link {
                peer,
                direction,
                link,
            } => {
                for peer in self.select_peers(peer.as_deref())? {
                    self.shared.links.set(peer, *direction, *link);
                }
            }
            ChaosRequest::Disk { disk } => self.shared.profile.set(*disk)?,
            ChaosRequest::Pause { ms } => {
                self.send_input(Input::Pause(Duration::from_millis(*ms)))?;
            }
            ChaosRequest::Clock {
                rate_percent,
                jump_ms,
            } => {
                let rate_ppm = rate_percent.map(rate_ppm).transpose()?;
                self.send_input(Input::Clock {
                    rate_ppm,
                    jump_us: jump_ms.saturating_mul(1000),
                })?;
            }
            // A leader has no election timer that could fire.
            ChaosRequest::Timeout if self.status().leader == Some(self.shared.server) => {
                return Err(ChaosError::NoTimer);
            }
            ChaosRequest::Timeout => self.send_input(Input::ElectionTimeout)?,
            // Deliver or drop one of the messages to `peer` that a link fault holds back. `place` says which one.
            ChaosRequest::Message { peer, place, drop } => {
                self.release_message(server_name(peer)?, *place, *drop)?;
            }
            ChaosRequest::Power => self.shared.profile.cut_power()?,
            ChaosRequest::Heal => {
                self.shared.links.heal();
                self.send_input(Input::Release)?;
                self.shared.profile.set(DiskFault::default())?;
                self.send_input(Input::Clock {
                    rate_ppm: Some(TRUE_RATE_PPM),
                    jump_us: 0,
                })?;
            }
        }
        Ok(())
    }

    /// Sends or drops a message that a link fault holds back. `place` is 1 for the oldest one to this receiver.
    fn release_message(
        &self,
        to: ServerId,
        place: usize,
        is_dropped: bool,
    ) -> Result<(), ChaosError> {
        let port = self.port.upgrade().ok_or(ChaosError::Stopped)?;
        if place > 0 && port.release(to, place - 1, is_dropped) {
            Ok(())
        } else {
            Err(ChaosError::NoMessage(self.shared.server, to))
        }
    }

    fn send_input(&self, input: Input) -> Result<(), ChaosError> {
        self.inputs.send(input).map_err(|_| ChaosError::Stopped)
    }

    /// Returns the peer with this name, or all peers if there is no name. The peer need not be known yet, because
    /// this server may lack the entry that has added it.
    fn select_peers(&self, name: Option<&str>) -> Result<Vec<ServerId>, ChaosError> {
        let known = self.addresses();
        let this_server = self.shared.server;
        let Some(name) = name else {
            return Ok(known
                .names()
                .filter(|server| *server != this_server)
                .collect());
        };

        let server = server_name(name)?;
        if server == this_server {
            return Err(ChaosError::NoPeer(server));
        }
        Ok(vec![server])
    }

    /// Returns a description of each active link or disk fault.
    pub fn faults(&self) -> Vec<String> {
        let DiskFault {
            sync_delay_ms,
            sync_jitter_ms,
            stall,
        } = self.shared.profile.fault();
        let mut faults = self.shared.links.describe();
        if stall {
            faults.push("disk: stalled".into());
        } else if sync_delay_ms + sync_jitter_ms > 0.0 {
            faults.push(format!(
                "disk: each sync is delayed by {sync_delay_ms} ms + {sync_jitter_ms} ms"
            ));
        }
        faults
    }
}

/// Converts a clock rate from percent to parts per million.
fn rate_ppm(percent: f64) -> Result<u64, ChaosError> {
    if !(0.0..=10_000.0).contains(&percent) {
        return Err(ChaosError::Rate(percent));
    }

    // Parts per million are the microseconds that the clock advances in one second.
    let per_second = Duration::from_secs_f64(percent / 100.0);
    Ok(raftlab_common::micros(per_second))
}
