//! The system under test, as a run sees it: servers that start, stop and fail, and clients that talk to them.
//!
//! [`simulated`](crate::simulated) runs them in virtual time, and the program `raftlab` runs real servers on this machine:
//! raftlab's own, or those of another system. A run never asks which one it has.
//!
//! A [`Backend`] consists of one trait for each kind of caller:
//!
//! | trait | used to |
//! |---|---|
//! | [`Lifecycle`] | set up the cluster, and start and stop its servers |
//! | [`FaultInjector`] | inject and repair faults |
//! | [`Monitor`] | decide expectations, and show the status |
//! | [`Workload`] | send requests, change the membership, and run loads |
//! | [`KnownDifferences`] | explain an expectation that another system does not meet |

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::BoxFuture;
use raftlab_api::hold::{HeldDocument, Step};
use raftlab_api::{Consistency, StatusDocument};
use raftlab_common::Failure;
use raftlab_core::ServerId;
use raftlab_replica::replica::PendingWork;
use raftlab_replica::telemetry::metrics::Metrics;
use raftlab_scenario::{Expected, Injection, Load, Proposal};
pub use raftlab_sim::JoinMode;
use raftlab_workload::operation::{Action, Outcome};

use crate::monitoring::metrics;
use crate::record::Journals;

/// A result that may take time. The simulator computes it in virtual time, so it is ready at once.
pub type Pending<'a, T> = BoxFuture<'a, T>;

/// The work of a server since its start.
#[derive(Clone, Copy, Debug)]
pub struct Work {
    /// Number of AppendEntries messages that it has sent.
    pub appends: u64,
    /// Number of its fsyncs.
    pub syncs: u64,
}

/// Outcome of a request, and why it failed or why its outcome is unknown.
pub type Answer = (Outcome, Option<String>);

/// Something that a server can have done to its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogRepair {
    /// It deleted entries that conflict with the leader's.
    Truncated,
    /// It installed the leader's snapshot.
    Installed,
}

impl LogRepair {
    /// Returns whether a raftlab server has done this since its start, by its page of metrics.
    pub fn is_counted_in(self, page: &str) -> bool {
        let name = match self {
            LogRepair::Truncated => "raftlab_entries_truncated_total",
            LogRepair::Installed => "raftlab_snapshot_installed_total",
        };
        metrics::values(page, name).any(|(_, count)| count > 0.0)
    }

    /// Returns whether a simulated server has done this since its start.
    pub(crate) fn is_counted_by(self, metrics: &Metrics) -> bool {
        let counters = metrics.status.counters;
        match self {
            LogRepair::Truncated => counters.truncated > 0,
            LogRepair::Installed => counters.snapshots_installed > 0,
        }
    }
}

/// A request that a client sends while the scenario continues.
#[derive(Clone, Debug)]
pub enum Request {
    /// An operation on the key-value store. It belongs to the history, unless it is a stale read.
    Operation {
        /// Key.
        key: String,
        /// Operation.
        action: Action,
        /// Consistency of a read.
        consistency: Consistency,
        /// The only server that receives the request; by default the client looks for the leader.
        to: Option<ServerId>,
    },
    /// A membership change, or a transfer of leadership.
    Change(Proposal),
}

/// The place of a real server on its machine.
#[derive(Clone, Debug, serde::Serialize)]
pub struct Process {
    /// Process id. `None` if the server is not running.
    pub pid: Option<u32>,
}

/// The ways in which another system is known to differ from raftlab, which make a run with an unmet expectation incomplete.
pub trait KnownDifferences {
    /// Returns why this system does not meet an expectation now, if it is known to behave differently from raftlab.
    fn explain(&self, _: &Expected) -> Option<String> {
        None
    }

    /// Returns why this system may need up to twice the time that a scenario allows for an expectation. `None` if it
    /// must be in time.
    fn explain_delay(&self, _: &Expected) -> Option<String> {
        None
    }
}

/// Adds, configures, starts and stops servers.
pub trait Lifecycle {
    /// Returns whether a server must be a member of the cluster before its first start.
    fn adds_before_start(&self) -> bool {
        false
    }

    /// Adds a server that is not running yet. Returns its address for clients, if it has one.
    ///
    /// # Errors
    ///
    /// If there is no address for it.
    fn add(&self, server: ServerId, join: JoinMode) -> Result<Option<SocketAddr>, Failure>;

    /// Changes the initial voters of a server, from its next start on. Only the fault `edit-cluster` needs this: it
    /// simulates an operator's mistake.
    fn set_initial_voters(&self, server: ServerId, voters: Vec<ServerId>);

    /// Sets the additional flags of all servers that start from now on.
    ///
    /// # Errors
    ///
    /// If the flags are invalid. Nothing has changed then.
    fn set_flags(&self, flags: &[String]) -> Result<(), Failure>;

    /// Returns whether a server's process is running.
    fn is_up(&self, server: ServerId) -> bool;

    /// Returns how often a server was started, which is the number of its latest incarnation. `None` or 0 if it never
    /// was.
    fn incarnation(&self, server: ServerId) -> Option<u64>;

    /// Starts a stopped server, without waiting until it answers.
    ///
    /// # Errors
    ///
    /// If the process does not start.
    fn start(&self, server: ServerId) -> Result<(), Failure>;

    /// Waits until a started server answers. If it needs a majority for that, as etcd does, this may return earlier.
    /// Afterwards, the faults that its links and its clock had before a restart are in force again.
    ///
    /// # Errors
    ///
    /// If the process ends, or does not answer in time.
    fn await_start(&self, server: ServerId) -> Pending<'_, Result<(), Failure>>;

    /// Stops a server. Returns whether it stopped in an orderly way; if not, it was killed.
    fn stop(&self, server: ServerId, mode: StopMode) -> Pending<'_, bool>;
}

/// Way in which a leader stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopMode {
    /// A leader hands over first, because the other servers go on.
    HandOver,
    /// A leader needs no successor, as when all servers stop.
    AtOnce,
}

/// Injects and repairs faults.
pub trait FaultInjector {
    /// Waits until no other fault is being injected or repaired. The turn lasts until the result is dropped.
    fn take_turn(&self) -> Pending<'_, Box<dyn Send + '_>> {
        ready(Box::new(()) as Box<dyn Send>)
    }

    /// Injects a fault, or removes all faults. Returns details for people, if there are any, such as which byte was
    /// damaged.
    ///
    /// # Errors
    ///
    /// If the fault had no effect, or this system cannot have it.
    fn inject(&self, injection: Injection) -> Pending<'_, Result<Option<String>, Failure>>;

    /// Lets a held server take a step if that is possible now, or only looks at it.
    ///
    /// # Errors
    ///
    /// If the server is not running, or not held.
    fn step<'a>(
        &'a self,
        server: ServerId,
        step: Option<&'a Step>,
    ) -> Pending<'a, Result<HeldDocument, Failure>>;
}

/// Looks at servers without changing them.
pub trait Monitor {
    /// Returns the status of a server, if it answers in time.
    fn status(&self, server: ServerId, timeout: Duration) -> Pending<'_, Option<StatusDocument>>;

    /// Returns the unfinished work of a server with this status, without the kinds of which it has none. A real server
    /// shows only its waiting clients and the indexes of its log.
    fn pending_work(&self, _: ServerId, status: &StatusDocument) -> Vec<PendingWork> {
        let all = [
            ("waiting clients", status.waiting),
            (
                "unapplied entries",
                status.last.saturating_sub(status.applied),
            ),
        ];
        all.into_iter().filter(|(_, amount)| *amount > 0).collect()
    }

    /// Returns whether a server has repaired its log in this way since its start.
    fn has_repaired(&self, server: ServerId, repair: LogRepair) -> Pending<'_, bool>;

    /// Records the current metrics of a server, if it answers.
    fn read_metrics(&self, server: ServerId) -> Pending<'_, ()>;

    /// Returns details of a server's process, unless it is simulated.
    fn process(&self, _: ServerId) -> Option<Process> {
        None
    }

    /// Asks a real server which faults are in force at it.
    fn active_faults(&self, _: ServerId) -> Pending<'_, Vec<String>> {
        ready(Vec::new())
    }

    /// Returns the value of a key in one server's state machine. The outer `None` means that the server does not
    /// answer, the inner one that the key does not exist.
    fn read<'a>(&'a self, server: ServerId, key: &'a str) -> Pending<'a, Option<Option<String>>>;

    /// Returns the work of a server so far. `None` for real servers: their counters also include the messages of reads that
    /// are still in progress.
    fn work(&self, _: ServerId) -> Option<Work> {
        None
    }

    /// Returns how many requests the servers have handled, by their names in the API. Only the simulator counts them.
    fn operations(&self) -> BTreeMap<&'static str, u64> {
        BTreeMap::new()
    }

    /// Returns the rare moments that the servers have reached. Only the simulator sees them.
    fn moments(&self) -> Vec<raftlab_sim::Moment> {
        Vec::new()
    }
}

/// Sends the requests of clients: single ones, and loads.
pub trait Workload {
    /// Sends a request from a new client, without waiting for the response. The outcome is recorded under `name` when
    /// it is known.
    ///
    /// # Errors
    ///
    /// If there is no such server.
    fn submit(&self, name: &str, request: Request) -> Result<(), Failure>;

    /// Requests a membership change or a transfer of leadership, and waits for the response.
    ///
    /// # Errors
    ///
    /// The reason why it failed, or why the outcome is unknown.
    fn change(&self, proposal: Proposal) -> Pending<'_, Result<(), String>>;

    /// Starts clients, which record every operation, and the counts of every second. When they have stopped, they call
    /// [`end_load`](crate::recording::Recording::end_load).
    ///
    /// # Errors
    ///
    /// If the clients cannot be created.
    fn start_load(&self, load: &Load) -> Result<(), Failure>;

    /// Stops the clients, and waits until they have stopped.
    fn stop_load(&self) -> Pending<'_, ()>;
}

/// A replicated system under test, with the clock that it runs on.
///
/// It writes what it observes to the [`Recording`](crate::recording::Recording) of the run.
pub trait Backend:
    Lifecycle + FaultInjector + Monitor + Workload + KnownDifferences + fmt::Debug + Send + Sync
{
    /// Waits for this duration, in real or virtual time.
    fn sleep(&self, time: Duration) -> Pending<'_, ()>;

    /// Stops to take samples and to record events, because the servers are about to stop.
    fn stop_monitoring(&self) {}

    /// Records what is only known when no server is running any more, and returns the servers' journals.
    ///
    /// # Errors
    ///
    /// If a journal cannot be read.
    fn finish(&self) -> Result<Journals, Failure>;
}

/// Wraps a value as a result that is ready at once.
pub fn ready<'a, T: Send + 'a>(value: T) -> Pending<'a, T> {
    Box::pin(std::future::ready(value))
}
