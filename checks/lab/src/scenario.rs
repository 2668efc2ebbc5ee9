//! Scenarios: scripts that say what is done to a cluster, and what is expected of it. One command per line.
//!
//! ```text
//! # The leader is killed, and another server takes over.
//! up 3
//! load 8 clients
//! kill leader
//! expect leader within 4s
//! start all
//! expect all caught up within 10s
//! down
//! ```
//!
//! A [`Command`] is plain data; `play` carries it out. `lab chaos kill leader` uses the same grammar ([`VERBS`]) and
//! has the same error messages.

mod check;
mod error;
mod fault;
mod generate;
pub mod library;
mod measure;
mod options;
mod parse;
mod script;
mod soak;
mod verbs;
mod words;
mod write;

use std::time::Duration;

use raftlab_check::failure::Failure;
use raftlab_core::NodeId;
use serde::{Deserialize, Serialize};

pub use self::error::{Mistake, ScenarioError};
pub use self::fault::{Fault, Injection, Proposal, Target};
pub use self::generate::{Faults, Random};
pub use self::measure::Measure;
pub use self::options::ratio;
pub use self::script::Script;
pub use self::soak::soak;
pub use self::verbs::{CONDITIONS, Group, VERBS, Verb};
pub use self::write::Time;

/// A scenario that was parsed and checked: it starts with `up`, and names only servers that exist.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    /// Name: that of the file, without its extension.
    pub name: String,
    /// Description: the comment at the top of the file.
    pub about: String,
    /// Commands, in order.
    pub steps: Vec<Step>,
}

/// A line with a command.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// Line number, from 1.
    pub line: usize,
    /// Command.
    pub command: Command,
}

/// A command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Command {
    /// Creates a cluster and starts its servers.
    Up {
        /// Number of servers: n1, n2, and so on.
        servers: u64,
        /// Additional flags for each server.
        flags: Vec<String>,
    },
    /// Starts clients that send requests while the scenario continues.
    Load(Load),
    /// Stops the clients.
    StopLoad,
    /// Waits.
    Wait(Duration),
    /// Measures throughput and latency.
    Measure(Measure),
    /// Stops all running servers, then starts them again.
    Restart {
        /// Flags that replace those of the same names from now on.
        flags: Vec<String>,
    },
    /// Injects a fault, or repairs one.
    Fault(Fault),
    /// Injects a fault if that is possible now, and continues in any case.
    Try(Fault),
    /// Changes the membership, and waits until the change is complete.
    Member(Member),
    /// Sends one request from a client of its own, and continues without waiting for the response.
    Operate(Operate),
    /// Waits until something is true, or fails.
    Expect(Expect),
    /// Declares that this run violates a property on purpose. The run fails if it does not.
    Violates(Violation),
    /// Stops the cluster.
    Down,
}

/// Clients that send requests one after another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// Number of clients, each with one request at a time.
    pub clients: u32,
    /// Duration; without it, the clients work until they are stopped.
    pub lasts: Option<Duration>,
    /// Ratio of reads to writes.
    pub reads: (u32, u32),
    /// Number of keys.
    pub keys: u32,
    /// Maximum number of requests per second of all clients together; without it, as many as possible.
    pub rate: Option<u32>,
}

/// One request of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operate {
    /// Name by which `expect` refers to the response.
    pub name: String,
    /// Key.
    pub key: String,
    /// Value to write; `None` for a read.
    pub value: Option<String>,
    /// The only server that receives the request; by default the client looks for the leader.
    pub to: Option<Target>,
}

/// A property that a run violates on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Violation {
    /// Linearizability of the clients' history.
    Linearizability,
    /// A safety property of the servers.
    Safety,
}

/// A membership change, or a transfer of leadership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Member {
    /// Starts a server, adds it as a learner, and makes it a voter when it has caught up.
    Add(NodeId),
    /// Removes a server, and stops its process.
    Remove(Target),
    /// Adds servers until the cluster has this many voters.
    Grow(u64),
    /// Transfers leadership to a server.
    MoveLeader(Target),
    /// Proposes to add a server that is not running, without waiting. A second change can be proposed meanwhile.
    ProposeAdd {
        /// Server.
        server: NodeId,
        /// Name by which `expect` refers to the response.
        name: String,
    },
}

/// An expectation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expect {
    /// Condition.
    pub what: Expected,
    /// Timeout.
    pub within: Duration,
}

/// A condition of an expectation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Expected {
    /// A server is leader and a majority of its voters follow it. If a server is named, it is that one.
    Leader(Option<NodeId>),
    /// No leader has a majority behind it.
    NoLeader,
    /// All running servers follow the same leader, and have applied everything that was committed when the waiting
    /// began.
    AllCaughtUp,
    /// The leader's committed configuration has this many voters.
    Voters(u64),
    /// A request that was sent after the last fault or repair succeeds after the waiting began.
    RequestSucceeds,
    /// The process of this server has ended.
    Down(NodeId),
    /// A client's request has this outcome.
    Outcome {
        /// Name of the request.
        name: String,
        /// Outcome.
        outcome: ExpectedOutcome,
    },
    /// A key has this value in the state machines of all running servers, or of one.
    Value {
        /// Key.
        key: String,
        /// Value; `None` if the key must not exist.
        value: Option<String>,
        /// The only server to look at.
        at: Option<NodeId>,
    },
    /// A server has truncated uncommitted entries that conflict with a leader's log.
    Truncated(NodeId),
    /// A server has installed a snapshot from a leader.
    Installed(NodeId),
    /// The same server stays leader in the same term until the timeout, and no server is in a higher term.
    SameLeader,
    /// Another server becomes leader at least this many times.
    LeaderChanges(u64),
    /// Two servers are leaders at the same time, and each hears a majority of the voters that it knows.
    TwoLeaders,
}

impl Scenario {
    /// Returns the first line of the description.
    pub fn title(&self) -> &str {
        self.about.lines().next().unwrap_or_default()
    }

    /// Returns the initial number of servers, and their additional flags.
    ///
    /// # Errors
    ///
    /// If the scenario does not start with `up`. The parser makes sure that it does.
    pub fn founding(&self) -> Result<(u64, Vec<String>), Failure> {
        match self.steps.first().map(|step| &step.command) {
            Some(Command::Up { servers, flags }) => Ok((*servers, flags.clone())),
            _ => Err(Failure::internal("a parsed scenario does not start with `up`")),
        }
    }

    /// Returns the properties that the run violates on purpose.
    pub fn violations(&self) -> Vec<Violation> {
        let of = |step: &Step| match step.command {
            Command::Violates(violation) => Some(violation),
            _ => None,
        };
        self.steps.iter().filter_map(of).collect()
    }
}

impl Violation {
    /// Returns the name in scenario files.
    pub fn name(self) -> &'static str {
        match self {
            Violation::Linearizability => "linearizability",
            Violation::Safety => "safety",
        }
    }
}

/// The outcome of a client's request, as scenarios write it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExpectedOutcome {
    /// The request took effect.
    Done,
    /// The request had no effect, and never will.
    Failed,
    /// Unknown: the request may still take effect.
    Unknown,
    /// The value that was read; `None` if the key did not exist.
    Read(Option<String>),
}

impl Default for Load {
    fn default() -> Load {
        Load { clients: 8, lasts: None, reads: (1, 1), keys: 16, rate: None }
    }
}
