//! Faults: the same type for scenario files, `lab chaos` and `lab random`.
//!
//! A [`Fault`] is what a person writes: `isolate leader`. As soon as its [`Target`]s are servers,
//! [`injections`](Fault::injections) gives what has to be done at which server or link: one [`Injection`] after
//! another.

use std::path::PathBuf;
use std::time::Duration;

use raftlab_core::NodeId;
use raftlab_node::chaos::{DiskFault, LinkFault};
use raftlab_node::wal::Damage;
use serde::{Deserialize, Serialize};

/// A server, by name or by role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// The leader at the time of the command.
    Leader,
    /// The first running server that is not the leader.
    Follower,
    /// A server by name.
    Server(NodeId),
}

/// A fault, or the repair of one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// Kills a process, as `kill -9` does. Its machine keeps running.
    Kill(Target),
    /// Stops a process in an orderly way.
    Stop(Target),
    /// Starts a stopped server, or all of them.
    Start(Option<NodeId>),
    /// Cuts the power of a server's machine, or of all machines. Unsynced writes may be lost.
    CutPower(Option<Target>),
    /// Pauses a server, which does not notice the pause itself.
    Pause {
        /// Server.
        server: Target,
        /// Duration of the pause.
        lasts: Duration,
    },
    /// Cuts all links between two sides.
    Partition {
        /// One side.
        from: Vec<Target>,
        /// The other side.
        to: Vec<Target>,
        /// Whether only the links from the first side to the second are cut.
        is_one_way: bool,
    },
    /// Cuts all links of a server.
    Isolate(Target),
    /// Makes the link between two servers lose, delay or duplicate messages.
    Link {
        /// One server. If `is_one_way`, the sender of the affected messages.
        from: Target,
        /// The other server. If `is_one_way`, their receiver.
        to: Target,
        /// Faults of the link from now on. They replace earlier ones.
        fault: LinkFault,
        /// True if only messages from `from` to `to` are affected.
        is_one_way: bool,
    },
    /// Makes a disk slow, or blocks every fsync.
    Disk {
        /// Server.
        server: Target,
        /// Faults of the disk from now on. They replace earlier ones.
        fault: DiskFault,
    },
    /// Makes the next write to a disk fail.
    FailWrite(Target),
    /// Changes the speed of a clock.
    Skew {
        /// Server.
        server: Target,
        /// Speed in percent of the correct one.
        percent: f64,
    },
    /// Makes a clock jump.
    Jump {
        /// Server.
        server: Target,
        /// Distance in milliseconds. A monotonic clock never goes back: for a negative distance it stops for that long.
        ms: i64,
    },
    /// Moves a server's log to another directory, as if to another disk. A faulty disk stays behind.
    MoveLog {
        /// Server.
        server: Target,
        /// Directory; by default a new one beside the old one.
        to: Option<PathBuf>,
    },
    /// Damages, copies or replaces the data of a stopped server.
    Data(Target, DataFault),
    /// Gives a server a wrong list of initial voters at its next start. No operator should do that.
    EditCluster {
        /// Server; an unknown one is added.
        server: NodeId,
        /// Voters that the server gets in place of the real initial voters.
        initial_voters: Vec<NodeId>,
    },
    /// Lets a message on its way arrive now.
    Deliver {
        /// Sender.
        from: Target,
        /// Receiver.
        to: Target,
        /// Which of the messages on this link, from 1 for the oldest.
        place: usize,
    },
    /// Drops a message in flight.
    Drop {
        /// Sender.
        from: Target,
        /// Receiver.
        to: Target,
        /// Which of the messages on this link, from 1 for the oldest.
        place: usize,
    },
    /// Lets an election timer fire now.
    Timeout(Target),
    /// Requests a membership change once, and does not wait for it.
    Propose(Proposal),
    /// Removes all faults from links, disks and clocks.
    Heal,
}

/// A fault of the data on a stopped server's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DataFault {
    /// Damages the log.
    Rot(Damage),
    /// Empties the data directory, as a missing mount does.
    Wipe,
    /// Makes a copy of the log. This does no harm until the copy is restored.
    Copy,
    /// Replaces the log with its last copy.
    Restore,
}

/// A membership change, or a transfer of leadership, that is requested from the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Proposal {
    /// Adds a server as a learner.
    Add(NodeId),
    /// Makes a learner a voter.
    Promote(NodeId),
    /// Removes a server.
    Remove(NodeId),
    /// Transfers leadership to a server.
    MoveLeader(NodeId),
}

/// A fault at one server or on one link.
#[derive(Clone, Debug, PartialEq)]
pub enum Injection {
    /// Kills a process.
    Kill(NodeId),
    /// Cuts the power of a machine, whether its server is running or not.
    CutPower(NodeId),
    /// Pauses a server.
    Pause(NodeId, Duration),
    /// Replaces the faults of the link from one server to another, in this direction.
    Link(NodeId, NodeId, LinkFault),
    /// Replaces the faults of a disk.
    Disk(NodeId, DiskFault),
    /// Makes the next write to a disk fail.
    FailWrite(NodeId),
    /// Sets the speed of a clock, in percent of the correct one.
    ClockRate(NodeId, f64),
    /// Makes a clock jump by milliseconds.
    ClockJump(NodeId, i64),
    /// Moves the log of a stopped server to this directory, or to a new one beside the old one.
    MoveLog(NodeId, Option<PathBuf>),
    /// Damages, copies or replaces the data of a stopped server.
    Data(NodeId, DataFault),
    /// Lets a message on its way arrive now: sender, receiver, and its place, from 1 for the oldest.
    Deliver(NodeId, NodeId, usize),
    /// Drops a message in flight: sender, receiver, and its position on the link, from 1 for the oldest.
    Drop(NodeId, NodeId, usize),
    /// Lets an election timer fire now.
    Timeout(NodeId),
    /// Sends a proposal to the leader. A server that is added is started first.
    Propose(Proposal),
    /// Removes all faults from links, disks and clocks.
    Heal,
}

const CUT: LinkFault = LinkFault { cut: true, drop: 0.0, duplicate: 0.0, delay_ms: 0.0, jitter_ms: 0.0 };

impl Target {
    /// Returns the server's name. `None` if the target is a role, such as `leader`.
    pub fn server(self) -> Option<NodeId> {
        match self {
            Target::Server(server) => Some(server),
            Target::Leader | Target::Follower => None,
        }
    }
}

impl Fault {
    /// Returns the targets of the fault, so that the caller can replace roles by servers.
    pub fn targets_mut(&mut self) -> Vec<&mut Target> {
        match self {
            Fault::Kill(server)
            | Fault::Stop(server)
            | Fault::CutPower(Some(server))
            | Fault::Isolate(server)
            | Fault::FailWrite(server)
            | Fault::Data(server, _)
            | Fault::Timeout(server)
            | Fault::Pause { server, .. }
            | Fault::Disk { server, .. }
            | Fault::Skew { server, .. }
            | Fault::Jump { server, .. }
            | Fault::MoveLog { server, .. } => vec![server],
            Fault::Partition { from, to, .. } => from.iter_mut().chain(to).collect(),
            Fault::Link { from, to, .. } | Fault::Deliver { from, to, .. } | Fault::Drop { from, to, .. } => {
                vec![from, to]
            }
            Fault::Start(_)
            | Fault::CutPower(None)
            | Fault::EditCluster { .. }
            | Fault::Propose(_)
            | Fault::Heal => Vec::new(),
        }
    }

    /// Returns the servers that the fault names.
    pub fn servers(&self) -> Vec<NodeId> {
        match self {
            Fault::Start(server) => server.iter().copied().collect(),
            Fault::Propose(
                Proposal::Promote(server) | Proposal::Remove(server) | Proposal::MoveLeader(server),
            ) => vec![*server],
            _ => self.clone().targets_mut().into_iter().filter_map(|target| target.server()).collect(),
        }
    }

    /// Returns what to inject, in order. `all` are the servers of the cluster. Targets that are still roles are
    /// skipped.
    ///
    /// Starting and stopping is up to the caller: `Stop`, `Start` and `EditCluster` have no injections.
    pub fn injections(&self, all: &[NodeId]) -> Vec<Injection> {
        let one = |target: &Target, injection: &dyn Fn(NodeId) -> Injection| {
            target.server().map(injection).into_iter().collect()
        };
        let servers =
            |targets: &[Target]| targets.iter().filter_map(|target| target.server()).collect::<Vec<_>>();
        match self {
            Fault::Stop(_) | Fault::Start(_) | Fault::EditCluster { .. } => Vec::new(),
            Fault::Kill(server) => one(server, &Injection::Kill),
            Fault::CutPower(Some(server)) => one(server, &Injection::CutPower),
            Fault::CutPower(None) => all.iter().copied().map(Injection::CutPower).collect(),
            Fault::Pause { server, lasts } => one(server, &|server| Injection::Pause(server, *lasts)),
            Fault::Partition { from, to, is_one_way } => cut(&servers(from), &servers(to), *is_one_way),
            Fault::Isolate(server) => {
                let server = servers(&[*server]);
                let others: Vec<_> = all.iter().copied().filter(|other| !server.contains(other)).collect();
                cut(&server, &others, false)
            }
            Fault::Link { from, to, fault, is_one_way } => {
                links(&servers(&[*from]), &servers(&[*to]), *fault, *is_one_way)
            }
            Fault::Disk { server, fault } => one(server, &|server| Injection::Disk(server, *fault)),
            Fault::FailWrite(server) => one(server, &Injection::FailWrite),
            Fault::Skew { server, percent } => one(server, &|server| Injection::ClockRate(server, *percent)),
            Fault::Jump { server, ms } => one(server, &|server| Injection::ClockJump(server, *ms)),
            Fault::MoveLog { server, to } => one(server, &|server| Injection::MoveLog(server, to.clone())),
            Fault::Data(server, fault) => one(server, &|server| Injection::Data(server, *fault)),
            Fault::Deliver { from, to, place } => pair(from, to, *place, Injection::Deliver),
            Fault::Drop { from, to, place } => pair(from, to, *place, Injection::Drop),
            Fault::Timeout(server) => one(server, &Injection::Timeout),
            Fault::Propose(proposal) => vec![Injection::Propose(*proposal)],
            Fault::Heal => vec![Injection::Heal],
        }
    }
}

fn pair(
    from: &Target,
    to: &Target,
    place: usize,
    injection: fn(NodeId, NodeId, usize) -> Injection,
) -> Vec<Injection> {
    from.server().zip(to.server()).map(|(from, to)| injection(from, to, place)).into_iter().collect()
}

fn cut(from: &[NodeId], to: &[NodeId], is_one_way: bool) -> Vec<Injection> {
    links(from, to, CUT, is_one_way)
}

fn links(from: &[NodeId], to: &[NodeId], fault: LinkFault, is_one_way: bool) -> Vec<Injection> {
    let way = |from: &[NodeId], to: &[NodeId]| -> Vec<Injection> {
        let pairs = from.iter().flat_map(|from| to.iter().map(|to| (*from, *to)));
        pairs.map(|(from, to)| Injection::Link(from, to, fault)).collect()
    };
    let back = if is_one_way { Vec::new() } else { way(to, from) };
    [way(from, to), back].concat()
}
