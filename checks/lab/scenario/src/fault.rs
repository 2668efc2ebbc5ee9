//! Faults, and their repair.
//!
//! A [`Fault`] is what a person writes: `isolate leader`. As soon as its [`Target`]s are servers,
//! [`injections`](Fault::injections) gives what has to be done at which server or link: one [`Injection`] after
//! another.
//!
//! A new fault needs a variant of [`Fault`], a form in [`FAULTS`], an arm of `Display` and its injections, all in this
//! file. If it needs a new [`Injection`], each backend carries that out, or refuses it.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use raftlab_api::chaos::Damage;
use raftlab_api::chaos::{DiskFault, LinkFault, millis};
use raftlab_api::hold::Step;
use raftlab_common::duration;
use raftlab_core::ServerId;
use serde::{Deserialize, Serialize};

use crate::words::{Form, Parsed, Time, Word, Words, list, option};
use crate::{Mistake, Spelling, step};

/// A server, by name or by role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// The leader at the time of the command.
    Leader,
    /// The first running server that is not the leader.
    Follower,
    /// A server by name.
    Server(ServerId),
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
    Start(Option<ServerId>),
    /// Cuts the power of a server's machine, or of all machines. Unsynced writes may be lost.
    CutPower(Option<Target>),
    /// Pauses a server, which does not notice the pause itself.
    Pause {
        /// Server.
        server: Target,
        /// Duration of the pause.
        duration: Duration,
        /// Quantities as they were typed.
        #[serde(default)]
        spelling: Spelling,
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
        /// Quantities as they were typed.
        #[serde(default)]
        spelling: Spelling,
    },
    /// Makes a disk slow, or blocks every fsync.
    Disk {
        /// Server.
        server: Target,
        /// Faults of the disk from now on. They replace earlier ones.
        fault: DiskFault,
        /// Quantities as they were typed.
        #[serde(default)]
        spelling: Spelling,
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
        /// Quantities as they were typed.
        #[serde(default)]
        spelling: Spelling,
    },
    /// Moves a server's log to another directory, as if to another disk. A faulty disk stays behind.
    MoveLog {
        /// Server.
        server: Target,
        /// Parent of the log's new directory; by default the server's data directory.
        to: Option<PathBuf>,
    },
    /// Damages, copies or replaces the data of a server. [Most](DataFault::needs_stopped_server) need it stopped.
    Data(Target, DataFault),
    /// Gives a server a wrong list of initial voters at its next start. No operator should do that.
    EditCluster {
        /// Server; an unknown one is added.
        server: ServerId,
        /// Voters that the server gets in place of the real initial voters.
        initial_voters: Vec<ServerId>,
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
    /// Lets a held server take a step.
    Step(ServerId, Step),
    /// Removes all faults from links, disks and clocks, and lets held servers run freely.
    Heal,
}

/// A fault of the data on a server's disk.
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
    Add(ServerId),
    /// Makes a learner a voter.
    Promote(ServerId),
    /// Makes a voter a learner.
    Demote(ServerId),
    /// Removes a server.
    Remove(ServerId),
    /// Removes a server, even if no majority of the remaining voters works.
    ForceRemove(ServerId),
    /// Transfers leadership to a server.
    MoveLeader(ServerId),
}

/// A fault at one server or on one link.
#[derive(Clone, Debug, PartialEq)]
pub enum Injection {
    /// Kills a process.
    Kill(ServerId),
    /// Cuts the power of a machine, whether its server is running or not.
    CutPower(ServerId),
    /// Pauses a server.
    Pause(ServerId, Duration),
    /// Replaces the faults of the link from one server to another, in this direction.
    Link(ServerId, ServerId, LinkFault),
    /// Replaces the faults of a disk.
    Disk(ServerId, DiskFault),
    /// Makes the next write to a disk fail.
    FailWrite(ServerId),
    /// Sets the speed of a clock, in percent of the correct one.
    ClockRate(ServerId, f64),
    /// Makes a clock jump by milliseconds.
    ClockJump(ServerId, i64),
    /// Moves the log of a stopped server to this directory, or to a new one beside the old one.
    MoveLog(ServerId, Option<PathBuf>),
    /// Damages, copies or replaces the data of a server.
    Data(ServerId, DataFault),
    /// Lets a message on its way arrive now: sender, receiver, and its place, from 1 for the oldest.
    Deliver(ServerId, ServerId, usize),
    /// Drops a message in flight: sender, receiver, and its position on the link, from 1 for the oldest.
    Drop(ServerId, ServerId, usize),
    /// Lets an election timer fire now.
    Timeout(ServerId),
    /// Sends a proposal to the leader. A server that is added is started first.
    Propose(Proposal),
    /// Removes all faults from links, disks and clocks.
    Heal,
}

/// Forms of faults.
pub const FAULTS: &[Form<Fault>] = &[
    Form::new("kill SERVER", "kills a process, as kill -9 does", |words| {
        words.target().map(Fault::Kill)
    }),
    Form::new(
        "stop SERVER",
        "stops a process in an orderly way",
        |words| words.target().map(Fault::Stop),
    ),
    Form::new(
        "start n1|all",
        "starts a stopped server, or all of them; in a held cluster also a new one, which is no member yet",
        |words| {
            if words.take("all") {
                return Ok(Fault::Start(None));
            }
            Ok(Fault::Start(Some(words.name()?)))
        },
    ),
    Form::new(
        "cut-power SERVER|all",
        "cuts the power, which may lose writes that are not synced yet",
        |words| {
            if words.take("all") {
                return Ok(Fault::CutPower(None));
            }
            Ok(Fault::CutPower(Some(words.target()?)))
        },
    ),
    Form::new("pause SERVER 500ms", "pauses a server", |words| {
        let mut spelling = Spelling::default();
        Ok(Fault::Pause {
            server: words.target()?,
            duration: spelling.read("time", words, Words::time)?,
            spelling,
        })
    }),
    Form::new(
        "partition n1 | n2,n3 [one-way]",
        "cuts all links between two sides, or only those from the first to the second; in a shell, write `/` for `|`",
        partition,
    ),
    Form::new("isolate SERVER", "cuts all links of a server", |words| {
        words.target().map(Fault::Isolate)
    }),
    Form::new(
        "link n1 n2 [drop 10%] [delay 5ms] [jitter 2ms] [duplicate 1%] [mtu 1280] [one-way]",
        "makes a link lose, delay or duplicate datagrams, or drop those that exceed the MTU; in both directions by default",
        link,
    ),
    Form::new(
        "slow-disk SERVER 200ms [jitter 1s]",
        "delays every fsync by this time, plus a random time of up to the jitter",
        slow_disk,
    ),
    Form::new("stall-disk SERVER", "blocks every fsync", |words| {
        Ok(Fault::Disk {
            server: words.target()?,
            fault: DiskFault {
                stall: true,
                ..DiskFault::default()
            },
            spelling: Spelling::default(),
        })
    }),
    Form::new(
        "fail-write SERVER",
        "makes the next disk write fail",
        |words| words.target().map(Fault::FailWrite),
    ),
    Form::new(
        "skew SERVER 110%",
        "sets the speed of a clock; 100% is normal",
        |words| {
            let speed = |text: &str| {
                text.strip_suffix('%')?
                    .parse()
                    .ok()
                    .filter(|n| (0.0..=10_000.0).contains(n))
            };
            Ok(Fault::Skew {
                server: words.target()?,
                percent: words.value("a speed from 0% to 10000%", speed)?,
            })
        },
    ),
    Form::new(
        "jump SERVER +5s",
        "makes a clock jump ahead; a negative time stops it for that long",
        |words| {
            const TIME: &str = "a time (such as +5s or -500ms, up to 24h)";
            let mut spelling = Spelling::default();
            Ok(Fault::Jump {
                server: words.target()?,
                ms: spelling.read("time", words, |words| words.value(TIME, signed_ms))?,
                spelling,
            })
        },
    ),
    Form::new(
        "move-log SERVER [DIR]",
        "moves a log off a faulty disk, to a new directory in DIR, which is allowed only on the command line",
        |words| {
            let server = words.target()?;
            let to = words.optional(|words| words.word("a directory"))?;
            Ok(Fault::MoveLog {
                server,
                to: to.map(PathBuf::from),
            })
        },
    ),
    Form::new(
        "rot-disk SERVER [zeros|last-segment|snapshot]",
        "flips one bit in a stopped server's log, overwrites its end with zeros, or deletes its last file; \
         `snapshot` flips one bit in the newest snapshot, even while the server runs",
        |words| {
            let server = words.target()?;
            let damage = words.optional(|words| words.choice("kind of damage", &DAMAGES))?;
            Ok(Fault::Data(
                server,
                DataFault::Rot(damage.unwrap_or(Damage::Bit)),
            ))
        },
    ),
    Form::new(
        "wipe-disk SERVER",
        "empties a stopped server's data directory, as a missing mount does",
        |words| Ok(Fault::Data(words.target()?, DataFault::Wipe)),
    ),
    Form::new(
        "copy-disk SERVER",
        "makes a copy of a server's log",
        |words| Ok(Fault::Data(words.target()?, DataFault::Copy)),
    ),
    Form::new(
        "restore-disk SERVER",
        "replaces a stopped server's log with the copy that `copy-disk` made",
        |words| Ok(Fault::Data(words.target()?, DataFault::Restore)),
    ),
    Form::new(
        "edit-cluster n3 n1,n2,n3,n4",
        "gives a server the wrong initial voters at its next start; on etcd and hashicorp, it also gets an empty disk",
        |words| {
            Ok(Fault::EditCluster {
                server: words.name()?,
                initial_voters: words.list(&[], Word::name)?,
            })
        },
    ),
    Form::new(
        "propose add|promote|demote|remove|force-remove|move-leader n4 [to n1]",
        "requests a change once, without waiting for the result; `force-remove` may leave no working majority. \
         `to` gives it to the driver of a held server, which also takes `voters n1,n2` and `promote n4 through INDEX`",
        |words| {
            if words.rest.iter().any(|word| word.text == "to") {
                let (server, step) = step::request(words)?;
                return Ok(Fault::Step(server, step));
            }
            let kind = words.choice("change to propose", &PROPOSALS)?;
            Ok(Fault::Propose(kind(words.name()?)))
        },
    ),
    Form::new(
        "deliver n1 n2 [PLACE|MESSAGE]",
        "delivers the oldest message from n1 to n2 now, or the PLACE-th oldest; on real processes, the link needs a delay. \
         A held server gets a MESSAGE such as `@2 VoteReply granted`, as often as it is named",
        |words| {
            if words
                .rest
                .get(2)
                .is_some_and(|word| word.text.starts_with('@'))
            {
                let (from, to) = (words.name()?, words.name()?);
                let message = words.take_all().join(" ");
                return Ok(Fault::Step(to, Step::Deliver { from, message }));
            }
            Ok(Fault::Deliver {
                from: words.target()?,
                to: words.target()?,
                place: place(words)?,
            })
        },
    ),
    Form::new(
        "drop n1 n2 [PLACE]",
        "drops the message that `deliver` would deliver",
        |words| {
            Ok(Fault::Drop {
                from: words.target()?,
                to: words.target()?,
                place: place(words)?,
            })
        },
    ),
    Form::new(
        "timeout SERVER [TIMER]",
        "fires a server's election timer now, or this timer of a held server: election, heartbeat, retry n2, commit, \
         contact, quorum or transfer",
        |words| {
            if words.rest.len() < 2 {
                return words.target().map(Fault::Timeout);
            }
            Ok(Fault::Step(
                words.name()?,
                Step::Timeout(step::timer(words)?),
            ))
        },
    ),
    Form::new(
        "heal",
        "removes all faults from links, disks and clocks, and lets held servers run freely",
        |_| Ok(Fault::Heal),
    ),
];

/// Names of the kinds of damage besides the default, a flipped bit.
const DAMAGES: [(&str, Damage); 3] = [
    ("zeros", Damage::Zeros),
    ("last-segment", Damage::LastSegment),
    ("snapshot", Damage::Snapshot),
];

/// Constructor of a kind of proposal.
type Propose = fn(ServerId) -> Proposal;

/// Names of the kinds of proposals.
const PROPOSALS: [(&str, Propose); 6] = [
    ("add", Proposal::Add),
    ("promote", Proposal::Promote),
    ("demote", Proposal::Demote),
    ("remove", Proposal::Remove),
    ("force-remove", Proposal::ForceRemove),
    ("move-leader", Proposal::MoveLeader),
];

const CUT: LinkFault = LinkFault {
    cut: true,
    drop: 0.0,
    duplicate: 0.0,
    delay_ms: 0.0,
    jitter_ms: 0.0,
    mtu: None,
};

impl Target {
    /// Returns the server's name. `None` if the target is a role, such as `leader`.
    pub fn server(self) -> Option<ServerId> {
        match self {
            Target::Server(server) => Some(server),
            Target::Leader | Target::Follower => None,
        }
    }
}

impl DataFault {
    /// Returns whether the fault is impossible while the server runs.
    pub fn needs_stopped_server(self) -> bool {
        !matches!(self, DataFault::Copy | DataFault::Rot(Damage::Snapshot))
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
            Fault::Link { from, to, .. }
            | Fault::Deliver { from, to, .. }
            | Fault::Drop { from, to, .. } => {
                vec![from, to]
            }
            Fault::Start(_)
            | Fault::CutPower(None)
            | Fault::EditCluster { .. }
            | Fault::Propose(_)
            | Fault::Step(..)
            | Fault::Heal => Vec::new(),
        }
    }

    /// Returns the server that the fault is about. `None` for a fault between servers, or of all of them.
    pub fn subject(&self) -> Option<ServerId> {
        match self {
            Fault::Partition { .. } | Fault::Link { .. } => None,
            Fault::EditCluster { server, .. } => Some(*server),
            _ => self.servers().first().copied(),
        }
    }

    /// Returns the duration of a fault that ends by itself. `None` for any other.
    pub fn fixed_duration(&self) -> Option<Duration> {
        match self {
            Fault::Pause { duration, .. } => Some(*duration),
            // A clock jumps once, and then runs on at its rate.
            Fault::Jump { .. } => Some(Duration::ZERO),
            _ => None,
        }
    }

    /// Returns the servers that the fault names.
    pub fn servers(&self) -> Vec<ServerId> {
        // `start`, `propose` and steps name a server directly, not as a target. `propose add` is left out, because its server
        // does not exist yet.
        if let Fault::Start(Some(server))
        | Fault::Step(server, _)
        | Fault::Propose(
            Proposal::Promote(server)
            | Proposal::Demote(server)
            | Proposal::Remove(server)
            | Proposal::ForceRemove(server)
            | Proposal::MoveLeader(server),
        ) = self
        {
            return vec![*server];
        }

        let mut fault = self.clone();
        let targets = fault.targets_mut().into_iter();
        targets.filter_map(|target| target.server()).collect()
    }

    /// Returns what to inject, in order. `all` are the servers of the cluster. Targets that are still roles are
    /// skipped.
    ///
    /// Starting, stopping and stepping is up to the caller: `Stop`, `Start`, `EditCluster` and `Step` have no injections.
    pub fn injections(&self, all: &[ServerId]) -> Vec<Injection> {
        let at_server =
            |target: &Target, injection: &dyn Fn(ServerId) -> Injection| match target.server() {
                Some(server) => vec![injection(server)],
                None => Vec::new(),
            };
        let at_message =
            |from: &Target, to: &Target, place, injection: fn(_, _, _) -> Injection| {
                let (Some(from), Some(to)) = (from.server(), to.server()) else {
                    return Vec::new();
                };
                vec![injection(from, to, place)]
            };

        match self {
            Fault::Stop(_) | Fault::Start(_) | Fault::EditCluster { .. } | Fault::Step(..) => {
                Vec::new()
            }
            Fault::Kill(server) => at_server(server, &Injection::Kill),
            Fault::CutPower(Some(server)) => at_server(server, &Injection::CutPower),
            Fault::CutPower(None) => all.iter().copied().map(Injection::CutPower).collect(),
            Fault::Pause {
                server, duration, ..
            } => at_server(server, &|server| Injection::Pause(server, *duration)),
            Fault::Partition {
                from,
                to,
                is_one_way,
            } => links(from, to, CUT, *is_one_way),
            Fault::Isolate(server) => {
                let mut others: Vec<_> = all.iter().copied().map(Target::Server).collect();
                others.retain(|other| other != server);
                let is_one_way = false;
                links(&[*server], &others, CUT, is_one_way)
            }
            Fault::Link {
                from,
                to,
                fault,
                is_one_way,
                ..
            } => links(&[*from], &[*to], *fault, *is_one_way),
            Fault::Disk { server, fault, .. } => {
                at_server(server, &|server| Injection::Disk(server, *fault))
            }
            Fault::FailWrite(server) => at_server(server, &Injection::FailWrite),
            Fault::Skew { server, percent } => {
                at_server(server, &|server| Injection::ClockRate(server, *percent))
            }
            Fault::Jump { server, ms, .. } => {
                at_server(server, &|server| Injection::ClockJump(server, *ms))
            }
            Fault::MoveLog { server, to } => {
                at_server(server, &|server| Injection::MoveLog(server, to.clone()))
            }
            Fault::Data(server, fault) => {
                at_server(server, &|server| Injection::Data(server, *fault))
            }
            Fault::Deliver { from, to, place } => at_message(from, to, *place, Injection::Deliver),
            Fault::Drop { from, to, place } => at_message(from, to, *place, Injection::Drop),
            Fault::Timeout(server) => at_server(server, &Injection::Timeout),
            Fault::Propose(proposal) => vec![Injection::Propose(*proposal)],
            Fault::Heal => vec![Injection::Heal],
        }
    }
}

/// Returns the injections of a fault into all links between two sides.
fn links(from: &[Target], to: &[Target], fault: LinkFault, is_one_way: bool) -> Vec<Injection> {
    let mut injections = Vec::new();
    for sender in from.iter().filter_map(|target| target.server()) {
        for receiver in to.iter().filter_map(|target| target.server()) {
            injections.push(Injection::Link(sender, receiver, fault));
        }
    }
    if !is_one_way {
        injections.extend(links(to, from, fault, true));
    }
    injections
}

fn partition(words: &mut Words<'_>) -> Parsed<Fault> {
    // `/` can replace `|`, which has to be quoted in a shell.
    const ENDS: [&str; 3] = ["|", "/", "one-way"];
    let from = words.list(&ENDS, Word::target)?;
    let column = words.peek().map_or(1, |bar| bar.column);
    words.keyword(&ENDS[..2])?;
    let to = words.list(&ENDS, Word::target)?;
    if let Some(Target::Server(both)) = to.iter().find(|target| from.contains(target)) {
        return Err(Mistake::new(column, format!("{both} is on both sides")));
    }
    Ok(Fault::Partition {
        from,
        to,
        is_one_way: words.take("one-way"),
    })
}

fn slow_disk(words: &mut Words<'_>) -> Parsed<Fault> {
    let server = words.target()?;
    let mut spelling = Spelling::default();
    let mut fault = DiskFault {
        sync_delay_ms: spelling.read("time", words, Words::ms)?,
        ..DiskFault::default()
    };
    if words.take("jitter") {
        fault.sync_jitter_ms = spelling.read("jitter", words, Words::ms)?;
    }
    Ok(Fault::Disk {
        server,
        fault,
        spelling,
    })
}

fn link(words: &mut Words<'_>) -> Parsed<Fault> {
    let from = words.target()?;
    let to = words.target()?;
    let first = words
        .peek()
        .ok_or_else(|| words.missing("a fault of the link"))?;

    let mut fault = LinkFault::default();
    let mut is_one_way = false;
    let mut spelling = Spelling::default();
    let names = ["drop", "delay", "jitter", "duplicate", "mtu", "one-way"];
    words.options(&names, |name, words| {
        match name {
            "drop" => fault.drop = spelling.read(name, words, share)?,
            "duplicate" => fault.duplicate = spelling.read(name, words, share)?,
            "delay" => fault.delay_ms = spelling.read(name, words, Words::ms)?,
            "jitter" => fault.jitter_ms = spelling.read(name, words, Words::ms)?,
            "mtu" => fault.mtu = Some(words.value("a size up to 65535", |text| text.parse().ok())?),
            _ => is_one_way = true,
        }
        Ok(())
    })?;

    if fault == LinkFault::default() {
        let advice = "this link would have no fault: set drop, delay, jitter or duplicate above 0, or `heal`";
        return Err(Mistake::new(first.column, advice));
    }
    Ok(Fault::Link {
        from,
        to,
        fault,
        is_one_way,
        spelling,
    })
}

/// Parses a probability: `10%` or `0.1`.
fn share(words: &mut Words<'_>) -> Parsed<f64> {
    words.value("a share of all datagrams (such as 10% or 0.1)", |text| {
        let share = match text.strip_suffix('%') {
            Some(percent) => percent.parse::<f64>().ok()? / 100.0,
            None => text.parse().ok()?,
        };
        (0.0..=1.0).contains(&share).then_some(share)
    })
}

/// Parses a duration with an optional sign, in milliseconds.
fn signed_ms(text: &str) -> Option<i64> {
    let time = duration(text.strip_prefix(['+', '-']).unwrap_or(text)).ok()?;
    let ms = i64::try_from(time.as_millis()).ok()?;
    Some(if text.starts_with('-') { -ms } else { ms })
}

/// Parses the place of a message among those on its link. The default is 1, the oldest.
fn place(words: &mut Words<'_>) -> Parsed<usize> {
    let place = words.optional(|words| words.number("the place of a message", 1..=1000))?;
    Ok(place.unwrap_or(1))
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Leader => f.write_str("leader"),
            Target::Follower => f.write_str("follower"),
            Target::Server(server) => server.fmt(f),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let one_way = |is_one_way| if is_one_way { " one-way" } else { "" };

        match self {
            Fault::Kill(server) => write!(f, "kill {server}"),
            Fault::Stop(server) => write!(f, "stop {server}"),
            Fault::Start(Some(server)) => write!(f, "start {server}"),
            Fault::Start(None) => f.write_str("start all"),
            Fault::CutPower(Some(server)) => write!(f, "cut-power {server}"),
            Fault::CutPower(None) => f.write_str("cut-power all"),
            Fault::Pause {
                server,
                duration,
                spelling,
            } => write!(f, "pause {server} {}", spelling.of("time", Time(*duration))),
            Fault::Partition {
                from,
                to,
                is_one_way,
            } => {
                let direction = one_way(*is_one_way);
                write!(f, "partition {} | {}{direction}", list(from), list(to))
            }
            Fault::Isolate(server) => write!(f, "isolate {server}"),
            Fault::Link {
                from,
                to,
                fault,
                is_one_way,
                spelling,
            } => {
                let options = link_options(fault, spelling);
                let direction = one_way(*is_one_way);
                write!(f, "link {from} {to}{options}{direction}")
            }
            Fault::Disk {
                server,
                fault: DiskFault { stall: true, .. },
                ..
            } => write!(f, "stall-disk {server}"),
            Fault::Disk {
                server,
                fault,
                spelling,
            } => {
                let delay = spelling.of("time", Time(millis(fault.sync_delay_ms)));
                let jitter = time_option("jitter", fault.sync_jitter_ms, spelling);
                write!(f, "slow-disk {server} {delay}{jitter}")
            }
            Fault::FailWrite(server) => write!(f, "fail-write {server}"),
            Fault::Skew { server, percent } => write!(f, "skew {server} {percent}%"),
            Fault::Jump {
                server,
                ms,
                spelling,
            } => {
                let sign = if *ms < 0 { '-' } else { '+' };
                let distance = Time(Duration::from_millis(ms.unsigned_abs()));
                write!(
                    f,
                    "jump {server} {}",
                    spelling.of("time", format!("{sign}{distance}"))
                )
            }
            Fault::MoveLog { server, to: None } => write!(f, "move-log {server}"),
            Fault::MoveLog {
                server,
                to: Some(to),
            } => write!(f, "move-log {server} {}", to.display()),
            Fault::Data(server, DataFault::Rot(Damage::Bit)) => write!(f, "rot-disk {server}"),
            Fault::Data(server, DataFault::Rot(Damage::Zeros)) => {
                write!(f, "rot-disk {server} zeros")
            }
            Fault::Data(server, DataFault::Rot(Damage::LastSegment)) => {
                write!(f, "rot-disk {server} last-segment")
            }
            Fault::Data(server, DataFault::Rot(Damage::Snapshot)) => {
                write!(f, "rot-disk {server} snapshot")
            }
            Fault::Data(server, DataFault::Wipe) => write!(f, "wipe-disk {server}"),
            Fault::Data(server, DataFault::Copy) => write!(f, "copy-disk {server}"),
            Fault::Data(server, DataFault::Restore) => write!(f, "restore-disk {server}"),
            Fault::EditCluster {
                server,
                initial_voters,
            } => {
                write!(f, "edit-cluster {server} {}", list(initial_voters))
            }
            Fault::Deliver { from, to, place: 1 } => write!(f, "deliver {from} {to}"),
            Fault::Deliver { from, to, place } => write!(f, "deliver {from} {to} {place}"),
            Fault::Drop { from, to, place: 1 } => write!(f, "drop {from} {to}"),
            Fault::Drop { from, to, place } => write!(f, "drop {from} {to} {place}"),
            Fault::Timeout(server) => write!(f, "timeout {server}"),
            Fault::Propose(proposal) => write!(f, "propose {proposal}"),
            Fault::Step(server, taken) => step::write(f, *server, taken),
            Fault::Heal => f.write_str("heal"),
        }
    }
}

/// Formats the options of `link` whose value is not zero, each after a space.
fn link_options(fault: &LinkFault, spelling: &Spelling) -> String {
    let share = |name, share| option(name, (share > 0.0).then(|| spelling.of(name, share)));
    let options = [
        share("drop", fault.drop),
        share("duplicate", fault.duplicate),
        time_option("delay", fault.delay_ms, spelling),
        time_option("jitter", fault.jitter_ms, spelling),
        option("mtu", fault.mtu),
    ];
    options.concat()
}

/// Formats an option such as ` delay 5ms`, or nothing if its time is zero.
fn time_option(name: &str, ms: f64, spelling: &Spelling) -> String {
    let time = millis(ms);
    option(
        name,
        (!time.is_zero()).then(|| spelling.of(name, Time(time))),
    )
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Proposal::Add(server) => write!(f, "add {server}"),
            Proposal::Promote(server) => write!(f, "promote {server}"),
            Proposal::Demote(server) => write!(f, "demote {server}"),
            Proposal::Remove(server) => write!(f, "remove {server}"),
            Proposal::ForceRemove(server) => write!(f, "force-remove {server}"),
            Proposal::MoveLeader(server) => write!(f, "move-leader {server}"),
        }
    }
}
