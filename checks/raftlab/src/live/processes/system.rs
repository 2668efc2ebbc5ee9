//! Everything that differs between the systems whose servers run as processes of this machine.
//!
//! By default, a system has the HTTP API of raftlab's own servers, and gets its faults from the [`nemesis`].

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitStatus;

use raftlab_api::Consistency;
use raftlab_api::StatusDocument;
use raftlab_api::hold::{HeldDocument, Step};
use raftlab_client::client::RequestError;
use raftlab_client::client::{Options, ServerHandle};
use raftlab_client::load::Target;
use raftlab_common::Failure;
use raftlab_core::ServerId;
use raftlab_runner::Journals;
use raftlab_runner::backend::Answer;
use raftlab_scenario::{Expected, Injection, Proposal, Scenario};
use raftlab_workload::operation::{Action, Outcome};

use super::{ManagedServer, Processes, nemesis};

/// A replicated system under test.
pub trait System: fmt::Debug + Send + Sync + Sized + 'static {
    /// Client of this system.
    type Client: Target;

    /// Name in the files of a run.
    const NAME: &'static str;

    /// Directory of the log in a server's data directory, unless it was moved.
    const LOG_DIR: &'static str;

    /// True if a client can repeat a write without the risk that it is executed twice.
    const HAS_SESSIONS: bool = true;

    /// True if a server must be a member of the cluster before its first start.
    const ADDS_BEFORE_START: bool = false;

    /// True if a server stops in an orderly way when its stdin closes.
    const STOPS_WITH_STDIN: bool = false;

    /// Number of clusters that can run on one machine at the same time.
    const JOBS: usize = 1;

    /// Finds the program that the flags choose.
    ///
    /// # Errors
    ///
    /// If it is missing, or does not start. The message says how to install it.
    fn new(flags: &[String]) -> Result<Self, Failure>;

    /// Returns the first fault or flag of a scenario that this system cannot have, and why.
    fn why_unsupported(_: &Scenario, _flags: &[String]) -> Option<String> {
        None
    }

    /// Checks that this machine can inject the faults of a scenario.
    ///
    /// # Errors
    ///
    /// If a program or a permission is missing. The message says how to get it.
    fn check_machine(scenario: &Scenario) -> Result<(), Failure> {
        nemesis::check_machine(scenario)
    }

    /// Returns the name and the version of a system that writes no journals. `None` for raftlab's own servers.
    fn version(&self) -> Option<String> {
        None
    }

    /// Returns why this system does not meet an expectation now, if it is known to behave differently from raftlab.
    fn explain(_: &Processes<Self>, _: &Expected) -> Option<String> {
        None
    }

    /// Returns the arguments with which this program starts a server.
    ///
    /// # Errors
    ///
    /// If a file for the server cannot be written.
    fn arguments(
        processes: &Processes<Self>,
        name: ServerId,
        server: &ManagedServer,
    ) -> Result<Vec<String>, Failure>;

    /// Returns the files that a running server writes before it answers clients. The first is the newest one of its log.
    fn files(server: &ManagedServer) -> Vec<PathBuf>;

    /// Checks the additional flags of all servers.
    ///
    /// # Errors
    ///
    /// If the servers would reject them.
    fn check_flags(processes: &Processes<Self>, flags: &[String]) -> Result<(), Failure>;

    /// Returns whether a server that was asked to stop did so in an orderly way.
    fn is_orderly(status: ExitStatus) -> bool {
        status.success()
    }

    /// Returns the status of a server, if it answers.
    fn status(
        _: &Processes<Self>,
        _: ServerId,
        connection: &mut ServerHandle,
    ) -> impl Future<Output = Option<StatusDocument>> + Send {
        async { connection.status().await.ok() }
    }

    /// Returns whether a server that does not answer clients has finished its start, and is waiting for a majority.
    fn waits_for_majority(_: &ManagedServer) -> impl Future<Output = bool> + Send {
        async { false }
    }

    /// Records the events of a server until the run ends.
    fn follow(processes: Processes<Self>, name: ServerId) -> impl Future<Output = ()> + Send;

    /// Creates a client that knows these servers.
    ///
    /// # Errors
    ///
    /// If there are no servers.
    fn client(endpoints: &[SocketAddr], options: Options) -> Result<Self::Client, Failure>;

    /// Returns the value of a key in the state machine of one server.
    fn read(
        processes: &Processes<Self>,
        name: ServerId,
        key: &str,
    ) -> impl Future<Output = Option<Option<String>>> + Send;

    /// Reads a key with this consistency. Other systems have only linearizable reads here, which satisfy any.
    ///
    /// # Errors
    ///
    /// If no server returned a value.
    fn get(
        client: &mut Self::Client,
        key: &str,
        _: Consistency,
    ) -> impl Future<Output = Result<Outcome, RequestError>> + Send {
        client.operate(key, &Action::Get)
    }

    /// Requests a membership change or a transfer of leadership.
    fn change(
        processes: &Processes<Self>,
        proposal: Proposal,
    ) -> impl Future<Output = Answer> + Send;

    /// Injects a fault in the way that this system (raftlab, etcd or hashicorp/raft) needs, or removes all faults.
    ///
    /// # Errors
    ///
    /// If the fault cannot be injected, such as a pause of a stopped server, or this system does not support it.
    fn inject(
        processes: &Processes<Self>,
        injection: Injection,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        nemesis::inject(processes, injection)
    }

    /// Lets a held server take a step, or only looks at it.
    ///
    /// # Errors
    ///
    /// If the server is not running, or not held.
    fn step(
        _: &Processes<Self>,
        _: ServerId,
        _: Option<&Step>,
    ) -> impl Future<Output = Result<HeldDocument, Failure>> + Send {
        async { Err(Failure::data("only raftlab's own servers can be held")) }
    }

    /// Injects the faults of a server again after its restart.
    ///
    /// # Errors
    ///
    /// If a fault cannot be injected.
    fn repeat(
        processes: &Processes<Self>,
        name: ServerId,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        nemesis::apply_disk_fault(processes, name)
    }

    /// Removes anything that would keep a server from stopping, such as a stalled disk. Also called after a kill.
    fn release(processes: &Processes<Self>, name: ServerId) -> impl Future<Output = ()> + Send {
        nemesis::release_all(processes, name)
    }

    /// Records how often each fault took effect at a server. The page has its metrics, if it answers.
    fn count_faults(processes: &Processes<Self>, name: ServerId, _page: Option<&str>) {
        nemesis::count_faults(processes, name);
    }

    /// Returns the journals of all servers, when none is running any more. They are in the run's directory afterwards.
    ///
    /// # Errors
    ///
    /// If a file cannot be read or written.
    fn journals(processes: &Processes<Self>) -> Result<Journals, Failure>;

    /// Describes the faults that are in force at a server.
    fn faults(
        processes: &Processes<Self>,
        name: ServerId,
    ) -> impl Future<Output = Vec<String>> + Send {
        std::future::ready(nemesis::faults(processes, name))
    }
}
