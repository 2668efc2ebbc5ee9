//! State that the threads of a process share: status, counters, and whether the process is stopping.
//!
//! The core thread writes the status, and others read it. The Raft core never depends on any of this.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::{Mutex, MutexGuard};
use raftlab_api::event::{Event, EventKind};
use raftlab_common::micros;
use raftlab_core::{ServerId, Term, Time};
use raftlab_replica::faults::chaos::{FaultCounters, Links};
use raftlab_replica::network::endpoint::Endpoint;
use raftlab_replica::storage::disk::SharedDiskFault;
use raftlab_replica::telemetry::status::Status;
use raftlab_replica::telemetry::syncs::SyncDurations;
use raftlab_replica::telemetry::traffic::Traffic;
use tokio::sync::broadcast;

/// Number of events that a reader may lag behind before it misses some.
const EVENTS_MAX: usize = 1024;

/// State that all threads can read.
#[derive(Debug)]
pub struct Shared {
    /// Name of this server.
    pub server: ServerId,
    status: Mutex<Arc<Status>>,
    endpoint: Mutex<Endpoint>,
    /// Number of clients that wait for a reply.
    pub waiting: AtomicUsize,
    /// Statistics of datagrams.
    pub traffic: Arc<Traffic>,
    /// Durations of recent disk writes.
    pub syncs: Arc<SyncDurations>,
    /// Counters of injected faults.
    pub fired: Arc<FaultCounters>,
    /// Faults injected into the links to other servers.
    pub links: Links,
    /// Faults injected into the disk.
    pub profile: Arc<SharedDiskFault>,
    /// Number of requests that were rejected because the server was overloaded or had stopped.
    pub refused: AtomicU64,
    /// Number of leader changes that this server has seen.
    pub leader_changes: AtomicU64,
    /// Time by which the clock of the timers was ahead of [`micros`](Shared::micros) when it was last published, in
    /// microseconds. Negative if it was behind.
    timers_ahead_us: AtomicI64,
    /// Time at which the last status was published, in microseconds since the start of the process.
    published_at_us: AtomicU64,
    events: broadcast::Sender<Event>,
    started: Instant,
    is_stopping: Arc<AtomicBool>,
}

impl Shared {
    /// Creates the state at the start of a process.
    pub fn new(
        status: Status,
        endpoint: Endpoint,
        seed: u64,
        fired: Arc<FaultCounters>,
        profile: Arc<SharedDiskFault>,
        is_stopping: Arc<AtomicBool>,
    ) -> Shared {
        Shared {
            server: status.server,
            status: Mutex::new(Arc::new(status)),
            traffic: Arc::clone(endpoint.traffic()),
            endpoint: Mutex::new(endpoint),
            waiting: AtomicUsize::new(0),
            syncs: Arc::default(),
            fired,
            links: Links::new(seed),
            profile,
            refused: AtomicU64::new(0),
            leader_changes: AtomicU64::new(0),
            timers_ahead_us: AtomicI64::new(0),
            published_at_us: AtomicU64::new(0),
            events: broadcast::channel(EVENTS_MAX).0,
            started: Instant::now(),
            is_stopping,
        }
    }

    /// Returns the last published status.
    pub fn status(&self) -> Arc<Status> {
        Arc::clone(&self.status.lock())
    }

    /// Locks the endpoint. Its clock is [`now`](Shared::now).
    pub(super) fn endpoint(&self) -> MutexGuard<'_, Endpoint> {
        self.endpoint.lock()
    }

    /// Returns the time since the start of the process, unaffected by clock faults.
    pub(super) fn now(&self) -> Time {
        Time(self.micros())
    }

    /// Publishes a new status, and emits an event for each difference from the previous one.
    pub fn publish(&self, status: Status) {
        let mut published = self.status.lock();
        for kind in published.changes(&status) {
            if matches!(kind, EventKind::Leader { .. }) {
                self.leader_changes.fetch_add(1, Ordering::Relaxed);
            }
            self.emit_in(status.term, kind);
        }
        self.published_at_us.store(self.micros(), Ordering::Relaxed);
        *published = Arc::new(status);
    }

    /// Publishes the time of the clock that drives the timers.
    pub(crate) fn set_timers(&self, shown_us: u64) {
        let ahead = i128::from(shown_us) - i128::from(self.micros());
        self.timers_ahead_us
            .store(i64::try_from(ahead).unwrap_or(i64::MAX), Ordering::Relaxed);
    }

    /// Returns the time of the clock that drives the timers, assuming that it ran at the normal rate since it was
    /// published.
    pub fn timers_us(&self) -> u64 {
        self.micros()
            .saturating_add_signed(self.timers_ahead_us.load(Ordering::Relaxed))
    }

    /// Returns the time since the core thread last published a status.
    pub(crate) fn since_published(&self) -> Duration {
        let now_us = self.micros();
        let published_at_us = self.published_at_us.load(Ordering::Relaxed);
        Duration::from_micros(now_us.saturating_sub(published_at_us))
    }

    /// Logs an event of the current term, and sends it to all readers.
    pub fn emit(&self, kind: EventKind) {
        // The status stays locked, so that no event of a newer term can overtake this one.
        let published = self.status.lock();
        self.emit_in(published.term, kind);
    }

    fn emit_in(&self, term: Term, kind: EventKind) {
        let event = log_event(self.server, term, kind);
        // This fails if there are no readers.
        let _ = self.events.send(event);
    }

    /// Subscribes to events from now on.
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.events.subscribe()
    }

    /// Returns the time since the start of the process, in microseconds.
    pub fn micros(&self) -> u64 {
        micros(self.started.elapsed())
    }

    /// Returns whether the process has ended or is stopping.
    pub fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    /// Tells all threads to end.
    pub(crate) fn stop_all(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }
}

/// Writes an event that happens now to the log, as a sentence and as JSON, and returns it.
pub fn log_event(server: ServerId, term: Term, kind: EventKind) -> Event {
    let event = Event {
        unix_us: unix_micros(),
        server: server.to_string(),
        term: term.0,
        kind,
    };
    match event.kind {
        EventKind::Panicked { .. } => tracing::error!(event = %event.json(), "a thread panicked"),
        EventKind::Ended { .. } => tracing::error!(event = %event.json(), "the server exits"),
        EventKind::Fault { .. } | EventKind::SnapshotFailed | EventKind::SnapshotDamaged => {
            tracing::warn!(event = %event.json(), "{event}");
        }
        _ => tracing::info!(event = %event.json(), "{event}"),
    }
    event
}

/// Returns the wall-clock time, in microseconds since 1970.
pub fn unix_micros() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
    micros(since_epoch.unwrap_or_default())
}
