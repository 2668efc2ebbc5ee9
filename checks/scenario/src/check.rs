//! Mistakes that no single line shows: a wrong order of commands, and servers that do not exist. Also what only the
//! command line may do.

use std::collections::BTreeSet;

use raftlab_core::NodeId;
use raftlab_node::protocol::FLAGS;
use raftlab_units::suggest::{similar, unknown};

use crate::{Command, Fault, Member, Mistake, Procedure, Proposal, Step, Target};

/// Flags that a scenario may set besides those of the protocol: those of the simulator, raftlab's server, etcd and
/// hashicorp/raft that name no program, path or address. A list of forbidden flags would miss the next one that etcd adds.
const HARMLESS: &[&str] = &[
    "without",
    "disregard-votes",
    "message-entries",
    "chunk-bytes",
    "segment-bytes",
    "window-bytes",
    "kept-bytes",
    "max-uncommitted",
    "max-wait",
    "max-sessions",
    "applied-at-once",
    "link-bandwidth",
    "disk-bandwidth",
    "reorder",
    "link-latency",
    "sync-latency",
    "pin-clients",
    "buggify",
    "max-inputs",
    "fsync",
    "log-level",
    "http-threads",
    "max-connections",
    "max-request-bytes",
    "quota-backend-bytes",
    "fast-heartbeats",
    "snapshot-interval",
    "snapshot-threshold",
    "trailing-logs",
];

/// Returns a mistake for each command that could name a program or a path. A scenario may come from anywhere.
pub fn harmless(steps: &[Step]) -> impl Iterator<Item = (usize, Mistake)> + '_ {
    steps.iter().filter_map(|step| {
        let message = match &step.command {
            Command::Up { flags, .. } | Command::Restart { flags } => {
                harmless_flags(flags).err()?
            }
            other if matches!(other.fault(), Some(Fault::MoveLog { to: Some(_), .. })) => {
                "a scenario cannot name a directory: leave it out, or use `raftlab move-log`"
                    .to_string()
            }
            _ => return None,
        };
        Some((step.line, Mistake::new(1, message)))
    })
}

/// Checks that the words are harmless flags, each with one value. Other systems would take a stray word for a flag.
fn harmless_flags(words: &[String]) -> Result<(), String> {
    let known: Vec<_> = FLAGS
        .iter()
        .map(|(name, ..)| *name)
        .chain(HARMLESS.iter().copied())
        .collect();
    let mut words = words.iter().map(String::as_str);
    while let Some(word) = words.next() {
        let (flag, value) = word
            .split_once('=')
            .unwrap_or_else(|| (word, words.next().unwrap_or_default()));
        if !flag
            .strip_prefix("--")
            .is_some_and(|name| known.contains(&name))
        {
            let advice = similar(flag.trim_start_matches('-'), known)
                .first()
                .map_or_else(
                    || "give it on the command line, after `--`".to_string(),
                    |name| format!("did you mean `--{name}`?"),
                );
            return Err(format!(
                "`{flag}` is not a flag that a scenario may set; {advice}"
            ));
        }
        if value.is_empty() || value.starts_with('-') {
            return Err(format!(
                "`{flag}` needs a value: see `raftlab server --help`"
            ));
        }
    }
    Ok(())
}

/// Returns a mistake for each command in a wrong place: `up` comes first and only once, and nothing follows `down`.
pub fn order(steps: &[Step]) -> impl Iterator<Item = (usize, Mistake)> + '_ {
    let empty = steps.is_empty().then(|| {
        (
            1,
            Mistake::new(1, "there are no commands: begin with `up 3`"),
        )
    });
    empty
        .into_iter()
        .chain(steps.iter().enumerate().filter_map(|(at, step)| {
            let message = match (at, matches!(step.command, Command::Up { .. })) {
                (0, false) => {
                    "there is no cluster yet: a scenario begins with `up`, such as `up 3`"
                }
                (1.., true) => "the cluster is already up: use `up` once, at the start",
                (1.., _) if steps[at - 1].command == Command::Down => {
                    "nothing can follow `down`, which ends the cluster"
                }
                _ => return None,
            };
            Some((step.line, Mistake::new(1, message)))
        }))
}

/// Returns a mistake for each command that names a server which does not exist at that time, or adds one whose name was
/// used before.
pub fn servers(steps: &[Step]) -> impl Iterator<Item = (usize, Mistake)> + '_ {
    let mut ever: BTreeSet<NodeId> = BTreeSet::new();
    let mut now: BTreeSet<NodeId> = BTreeSet::new();
    steps.iter().filter_map(move |step| {
        let mistake = match &step.command {
            Command::Up { servers, .. } => {
                now.extend((1..=*servers).map(NodeId));
                ever.extend(&now);
                None
            }
            // A proposal may name a removed server, to show that the leader refuses it.
            Command::Member(Member::ProposeAdd { server, .. })
                if ever.contains(server) && !now.contains(server) =>
            {
                None
            }
            Command::Member(Member::Add(server) | Member::ProposeAdd { server, .. })
            | Command::Fault(Fault::Propose(Proposal::Add(server)))
            | Command::Try(Fault::Propose(Proposal::Add(server))) => {
                let is_new = ever.insert(*server);
                now.insert(*server);
                (!is_new).then(|| {
                    let next = next(&ever);
                    format!("{server} is or was in this cluster, and a name is never used again: take {next}")
                })
            }
            Command::Member(Member::Grow(voters)) => {
                while (now.len() as u64) < *voters {
                    let server = next(&ever);
                    now.insert(server);
                    ever.insert(server);
                }
                None
            }
            Command::Fault(Fault::EditCluster { server, initial_voters }) => {
                // `edit-cluster` may name unknown servers: adding them without a membership change is the fault.
                now.extend(initial_voters.iter().chain([server]).copied());
                ever.extend(initial_voters.iter().chain([server]).copied());
                None
            }
            Command::Procedure(procedure) => follow(procedure, &mut now, &mut ever).err(),
            other => {
                let stranger = named(other).into_iter().find(|server| !now.contains(server));
                if let Command::Member(Member::Remove(Target::Server(server))) = other {
                    now.remove(server);
                }
                stranger.map(|stranger| {
                    let names: Vec<_> = now.iter().map(ToString::to_string).collect();
                    unknown("server of this cluster", &stranger.to_string(), names.iter().map(String::as_str))
                })
            }
        };
        mistake.map(|message| (step.line, Mistake::new(1, message)))
    })
}

/// Changes the servers of the cluster (`now`) and all servers so far (`ever`) as a procedure does. Fails if it names a
/// wrong server.
fn follow(
    procedure: &Procedure,
    now: &mut BTreeSet<NodeId>,
    ever: &mut BTreeSet<NodeId>,
) -> Result<(), String> {
    let require = |server: &NodeId, what: &str, servers: &BTreeSet<NodeId>| {
        if servers.contains(server) {
            return Ok(());
        }
        let names: Vec<_> = servers.iter().map(ToString::to_string).collect();
        Err(unknown(
            what,
            &server.to_string(),
            names.iter().map(String::as_str),
        ))
    };
    match procedure {
        Procedure::Boot(server) | Procedure::Halt(server) if now.contains(server) => {
            return Err(format!(
                "{server} is in the cluster, and no old machine: use `start` or `stop`"
            ));
        }
        Procedure::SaveBackup(server) | Procedure::Boot(server) | Procedure::Halt(server) => {
            require(server, "server", ever)?;
        }
        Procedure::Relocate(servers) => {
            servers
                .iter()
                .try_for_each(|server| require(server, "server of this cluster", now))?;
        }
        Procedure::NewCluster { absent, .. } => {
            absent
                .iter()
                .try_for_each(|server| require(server, "server", ever))?;
        }
        Procedure::Restore(_) => {}
    }

    if let Some(founders) = procedure.founders() {
        *now = founders.iter().copied().collect();
        ever.extend(founders);
    }
    Ok(())
}

/// Returns the next unused name: one above the highest.
pub fn next(ever: &BTreeSet<NodeId>) -> NodeId {
    NodeId(ever.last().map_or(1, |last| last.0 + 1))
}

/// Returns the servers that a command names.
fn named(command: &Command) -> Vec<NodeId> {
    match command {
        Command::Fault(fault) | Command::Try(fault) => fault.servers(),
        Command::Member(Member::Promote(server)) => vec![*server],
        Command::Member(
            Member::Demote(server) | Member::Remove(server) | Member::MoveLeader(server),
        ) => server.server().into_iter().collect(),
        Command::Operate(operate) => operate.to.and_then(Target::server).into_iter().collect(),
        Command::Expect(expect) => expect.what.server().into_iter().collect(),
        _ => Vec::new(),
    }
}
