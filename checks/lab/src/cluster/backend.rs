//! The system under test, as a run sees it: servers that start, stop and fail, and clients that talk to them.
//!
//! [`processes`](super::processes) runs real servers on this machine, raftlab's own or those of another system, and
//! [`simulated`](super::simulated) runs them in virtual time. A run never asks which one it has.

use std::fmt;
use std::future::poll_fn;
use std::ops::Range;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use raftlab_core::NodeId;
use raftlab_node::api::StatusDocument;
use raftlab_sim::JoinMode;
use raftlab_units::Failure;

use crate::run::files::ServerDocument;
use crate::run::measured::Sample;
use crate::scenario::{Expected, Injection, Load, Measure, Proposal};
use raftlab_judge::history::Action;

/// A result that may take time. The simulator computes it in virtual time, so it is ready at once.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A request that a client sends while the scenario continues.
#[derive(Clone, Debug)]
pub enum Request {
    /// An operation on the key-value store. It belongs to the history.
    Operation {
        /// Key.
        key: String,
        /// Operation.
        action: Action,
        /// The only server that receives the request; by default the client looks for the leader.
        to: Option<NodeId>,
    },
    /// A membership change, or a transfer of leadership.
    Change(Proposal),
}

/// Details of a server's process, for `lab chaos status`.
#[derive(Clone, Debug, Default)]
pub struct Process {
    /// Process id. `None` if the server is not running, or is simulated.
    pub pid: Option<i32>,
    /// Descriptions of the faults in force at this server.
    pub faults: Vec<String>,
}

/// A replicated system under test.
///
/// What it observes it writes to the [`Recording`](super::recording::Recording) of the run.
pub trait Backend: fmt::Debug + Send + Sync {
    /// Returns the name of the backend in the files of a run: `sim`, `udp`, `etcd` or `hashicorp`.
    fn name(&self) -> &'static str;

    /// Returns the name and the version of another system, which writes no journals. `None` for raftlab's own servers.
    fn version(&self) -> Option<String> {
        None
    }

    /// Returns why this system does not meet an expectation now, if it is known to behave differently from raftlab.
    fn explain(&self, _: &Expected) -> Option<String> {
        None
    }

    /// Returns why this system may need up to twice the time that a scenario allows for an expectation. `None` if it
    /// must be in time.
    fn explain_delay(&self, _: &Expected) -> Option<String> {
        None
    }

    /// Returns whether a server must be a member of the cluster before its first start.
    fn adds_before_start(&self) -> bool {
        false
    }

    /// Adds a server that is not running yet.
    ///
    /// # Errors
    ///
    /// If there is no address for it.
    fn add(&self, server: NodeId, join: JoinMode) -> Result<(), Failure>;

    /// Changes how a server becomes a member, from its next start on. Only the fault `edit-cluster` needs this: it
    /// simulates an operator's mistake.
    fn set_join_mode(&self, server: NodeId, join: JoinMode);

    /// Sets the additional flags of all servers that start from now on.
    ///
    /// # Errors
    ///
    /// If the flags are invalid. Nothing has changed then.
    fn set_flags(&self, flags: &[String]) -> Result<(), Failure>;

    /// Returns whether a server's process is running.
    fn is_up(&self, server: NodeId) -> bool;

    /// Returns how often a server was started, which is the number of its latest incarnation. `None` or 0 if it never
    /// was.
    fn incarnation(&self, server: NodeId) -> Option<u64>;

    /// Starts a stopped server, without waiting until it answers.
    ///
    /// # Errors
    ///
    /// If the process does not start.
    fn start(&self, server: NodeId) -> Result<(), Failure>;

    /// Waits until a started server answers. When this returns, the faults that its links and its clock had before a
    /// restart are in force again.
    ///
    /// # Errors
    ///
    /// If the process ends, or does not answer in time.
    fn await_start(&self, server: NodeId) -> Pending<'_, Result<(), Failure>>;

    /// Stops a server. Returns whether it stopped in an orderly way; if not, it was killed.
    fn stop(&self, server: NodeId) -> Pending<'_, bool>;

    /// Injects a fault, or removes all faults. Returns details for people, if there are any, such as which byte was
    /// damaged.
    ///
    /// # Errors
    ///
    /// If the fault had no effect, or this system cannot have it.
    fn inject(&self, injection: Injection) -> Pending<'_, Result<Option<String>, Failure>>;

    /// Returns the status of a server, if it answers.
    fn status(&self, server: NodeId) -> Pending<'_, Option<StatusDocument>>;

    /// Returns whether a server has reported an event of this kind since its start: `truncated` or `restored`.
    fn has_reported(&self, server: NodeId, kind: &'static str) -> Pending<'_, bool>;

    /// Records the current metrics of a server, if it answers.
    fn read_metrics(&self, server: NodeId) -> Pending<'_, ()>;

    /// Returns details of a server's process.
    fn process(&self, server: NodeId) -> Pending<'_, Process>;

    /// Returns the value of a key in one server's state machine. The outer `None` means that the server does not
    /// answer, the inner one that the key does not exist.
    fn read<'a>(&'a self, server: NodeId, key: &'a str) -> Pending<'a, Option<Option<String>>>;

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
    /// [`Workload::end_load`](super::load::Workload::end_load).
    ///
    /// # Errors
    ///
    /// If the clients cannot be created.
    fn start_load(&self, load: &Load) -> Result<(), Failure>;

    /// Stops the clients, and waits until they have stopped.
    fn stop_load(&self) -> Pending<'_, ()>;

    /// Returns the reason if a measurement of throughput and latency would be meaningless now.
    fn cannot_measure(&self) -> Option<String> {
        None
    }

    /// Measures throughput and latency. `window` is the number of this measurement, unique in the run. The keys in
    /// `missing` have no value yet, and are written first.
    ///
    /// # Errors
    ///
    /// If there is no leader, or no read succeeded.
    fn measure<'a>(
        &'a self,
        measure: &'a Measure,
        window: u64,
        missing: Range<u32>,
    ) -> Pending<'a, Result<Sample, Failure>>;

    /// Waits for this duration, in real or virtual time.
    fn sleep(&self, time: Duration) -> Pending<'_, ()>;

    /// Describes a server for `run.json`.
    fn describe(&self, server: NodeId) -> ServerDocument;

    /// Writes files that are only complete at the end, when no server is running any more.
    ///
    /// # Errors
    ///
    /// If a file cannot be written.
    fn finish(&self) -> Result<(), Failure> {
        Ok(())
    }
}

/// Wraps a value as a result that is ready at once.
pub fn ready<'a, T: Send + 'a>(value: T) -> Pending<'a, T> {
    Box::pin(std::future::ready(value))
}

/// Waits for all results at the same time. Results that are ready at once are computed in order, so a simulated run
/// stays deterministic.
pub async fn join_all<T>(pending: impl IntoIterator<Item = Pending<'_, T>>) -> Vec<T> {
    let mut pending: Vec<_> = pending.into_iter().map(|pending| (pending, None)).collect();
    poll_fn(|context| {
        for (pending, result) in pending.iter_mut().filter(|(_, result)| result.is_none()) {
            if let Poll::Ready(value) = pending.as_mut().poll(context) {
                *result = Some(value);
            }
        }
        if pending.iter().all(|(_, result)| result.is_some()) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    pending.into_iter().filter_map(|(_, result)| result).collect()
}
