//! Mistakes that no single line shows: a wrong order of commands, and servers or requests that do not exist. Also
//! what only the command line may do.

use std::collections::BTreeSet;

use raftlab_api::protocol::{FLAGS, Protocol};
use raftlab_common::suggest::{similar, unknown};
use raftlab_core::ServerId;

use crate::{
    Command, Expect, Expected, Fault, HELD, Member, Mistake, Operate, Proposal, Statement, Target,
    holds,
};

/// Flags that a scenario may set besides those of the protocol: those of the simulator, raftlab's server, etcd and
/// hashicorp/raft that name no program, path or address. A list of forbidden flags would miss the next one that etcd adds.
const HARMLESS: &[&str] = &[
    "without",
    "held",
    "disregard-votes",
    "message-bytes",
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

/// Mistakes, each with the number of its line.
type Mistakes = Vec<(usize, Mistake)>;

/// Runs `check` on each command in order, and returns its errors as mistakes of their lines.
fn check_each(
    statements: &[Statement],
    mut check: impl FnMut(&Command) -> Result<(), String>,
) -> Mistakes {
    let mut mistakes = Vec::new();
    for statement in statements {
        if let Err(message) = check(&statement.command) {
            mistakes.push((statement.line, Mistake::new(1, message)));
        }
    }
    mistakes
}

/// Returns a mistake for each command that could name a program or a path. A scenario may come from anywhere.
pub fn harmless(statements: &[Statement]) -> Mistakes {
    check_each(statements, |command| {
        if let Command::Up { flags, .. } | Command::Restart { flags } = command {
            return harmless_flags(flags);
        }
        if let Some(Fault::MoveLog { to: Some(_), .. }) = command.fault() {
            return Err(
                "a scenario cannot name a directory: leave it out, or use `raftlab move-log`"
                    .into(),
            );
        }
        Ok(())
    })
}

/// Checks that the words are harmless flags, each with one value. Other systems would take a stray word for a flag.
fn harmless_flags(words: &[String]) -> Result<(), String> {
    let mut known: Vec<_> = FLAGS.iter().map(|(name, ..)| *name).collect();
    known.extend(HARMLESS);

    let mut words = words.iter().map(String::as_str);
    while let Some(word) = words.next() {
        let (flag, value) = match word.split_once('=') {
            Some(flag_and_value) => flag_and_value,
            None => (word, words.next().unwrap_or_default()),
        };

        let name = flag.strip_prefix("--");
        if !name.is_some_and(|name| known.contains(&name)) {
            let advice = match similar(flag.trim_start_matches('-'), known).first() {
                Some(name) => format!("did you mean `--{name}`?"),
                None => "give it on the command line, after `--`".to_string(),
            };
            return Err(format!(
                "`{flag}` is not a flag that a scenario may set; {advice}"
            ));
        }
        if value.is_empty() || value.starts_with('-') {
            return Err(format!("`{flag}` needs a value: see `raftlab man`"));
        }
        if let Some((name, ..)) = FLAGS.iter().find(|(known, ..)| Some(*known) == name) {
            let set = Protocol::default().set(name, value);
            set.map_err(|why| format!("invalid value `{value}` for `{flag}`: {why}"))?;
        }
    }
    Ok(())
}

/// Returns a mistake for each command in a wrong place: `up` comes first and only once, and nothing follows `down`.
pub fn order(statements: &[Statement]) -> Mistakes {
    if statements.is_empty() {
        let mistake = Mistake::new(1, "there are no commands: begin with `up 3`");
        return vec![(1, mistake)];
    }

    let mut mistakes = Vec::new();
    for (index, statement) in statements.iter().enumerate() {
        let is_up = matches!(statement.command, Command::Up { .. });
        let message = if index == 0 && !is_up {
            "there is no cluster yet: a scenario begins with `up`, such as `up 3`"
        } else if index > 0 && is_up {
            "the cluster is already up: use `up` once, at the start"
        } else if index > 0 && statements[index - 1].command == Command::Down {
            "nothing can follow `down`, which ends the cluster"
        } else {
            continue;
        };
        mistakes.push((statement.line, Mistake::new(1, message)));
    }
    mistakes
}

/// Returns a mistake for each line that is about a held server, at a time when none is held.
pub fn steps(statements: &[Statement]) -> Mistakes {
    let mut is_held = false;
    check_each(statements, |command| {
        is_held = is_held_after(command, is_held);
        let is_state = matches!(command, Command::Expect(expect) if matches!(expect.what, Expected::State(..)));
        if !is_held && (is_state || matches!(command.fault(), Some(Fault::Step(..)))) {
            return Err(format!(
                "this line needs held servers: put it between `up 3 {HELD} true` and `heal`"
            ));
        }
        Ok(())
    })
}

/// Returns whether the servers are held after a command.
fn is_held_after(command: &Command, was_held: bool) -> bool {
    match command {
        Command::Up { flags, .. } => holds(flags),
        _ => was_held && command.fault() != Some(&Fault::Heal),
    }
}

/// Returns a mistake for each command that names a server which does not exist at that time, or adds one whose name was
/// used before.
pub fn servers(statements: &[Statement]) -> Mistakes {
    let mut roster = Roster::default();
    check_each(statements, |command| roster.follow(command))
}

/// Returns a mistake for each expectation about a request that no earlier line has sent.
pub fn requests(statements: &[Statement]) -> Mistakes {
    let mut names = BTreeSet::new();
    check_each(statements, |command| {
        match command {
            Command::Operate(Operate { name, .. })
            | Command::Member(Member::ProposeAdd { name, .. }) => {
                names.insert(name.clone());
            }
            Command::Expect(Expect {
                what: Expected::Outcome { name, .. },
                ..
            }) if !names.contains(name) => {
                let advice = match similar(name, names.iter().map(String::as_str)).first() {
                    Some(meant) => format!("did you mean `{meant}`?"),
                    None => format!("name one, as in `put KEY VALUE as {name}`"),
                };
                return Err(format!("no earlier request is called `{name}`; {advice}"));
            }
            _ => {}
        }
        Ok(())
    })
}

/// The servers at some line of a scenario.
#[derive(Default)]
struct Roster {
    /// Servers of the cluster.
    present: BTreeSet<ServerId>,
    /// All servers so far.
    ever: BTreeSet<ServerId>,
    is_held: bool,
}

impl Roster {
    /// Updates the roster for the servers that a command adds or removes. Fails if the command names a server that does
    /// not exist, or adds one whose name was used before.
    fn follow(&mut self, command: &Command) -> Result<(), String> {
        self.is_held = is_held_after(command, self.is_held);

        // `propose add` is a fault, which may also stand after `try`. `add` and `propose-add` are matched below.
        if let Some(Fault::Propose(Proposal::Add(server))) = command.fault() {
            return self.add_new(*server);
        }

        match command {
            Command::Up { servers, .. } => {
                for number in 1..=*servers {
                    self.add(ServerId(number));
                }
            }
            Command::Fault(Fault::Start(Some(server))) if self.is_held => self.add(*server),
            // `propose-add` may name a removed server, to show that the leader refuses it.
            Command::Member(Member::ProposeAdd { server, .. }) if self.has_left(*server) => {}
            Command::Member(Member::Add(server) | Member::ProposeAdd { server, .. }) => {
                self.add_new(*server)?;
            }
            // `grow` names no servers, so the new ones get the next unused names.
            Command::Member(Member::Grow(voters)) => {
                while (self.present.len() as u64) < *voters {
                    self.add(next(&self.ever));
                }
            }
            Command::Member(Member::Remove(Target::Server(server))) => {
                self.require_present(*server)?;
                self.present.remove(server);
            }
            // `edit-cluster` may name unknown servers. Adding them without a membership change is the very fault that
            // it injects.
            Command::Fault(Fault::EditCluster {
                server,
                initial_voters,
            }) => {
                self.add(*server);
                for voter in initial_voters {
                    self.add(*voter);
                }
            }
            // Any other command leaves the roster as it is, and may name only servers that are present.
            _ => {
                for server in named(command) {
                    self.require_present(server)?;
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, server: ServerId) {
        self.present.insert(server);
        self.ever.insert(server);
    }

    /// Adds a server, and fails if its name was used before.
    fn add_new(&mut self, server: ServerId) -> Result<(), String> {
        let was_used = self.ever.contains(&server);
        self.add(server);
        if was_used {
            let next = next(&self.ever);
            return Err(format!(
                "{server} is or was in this cluster, and a name is never used again: take {next}"
            ));
        }
        Ok(())
    }

    fn has_left(&self, server: ServerId) -> bool {
        self.ever.contains(&server) && !self.present.contains(&server)
    }

    fn require_present(&self, server: ServerId) -> Result<(), String> {
        require(server, "server of this cluster", &self.present)
    }
}

/// Fails unless `server` is one of `servers`. The message calls those `what`, and suggests similar names.
fn require(server: ServerId, what: &str, servers: &BTreeSet<ServerId>) -> Result<(), String> {
    if servers.contains(&server) {
        return Ok(());
    }
    let names: Vec<_> = servers.iter().map(ToString::to_string).collect();
    let names = names.iter().map(String::as_str);
    Err(unknown(what, &server.to_string(), names))
}

/// Returns the next unused name: one above the highest.
pub fn next(ever: &BTreeSet<ServerId>) -> ServerId {
    ServerId(ever.last().map_or(1, |last| last.0 + 1))
}

/// Returns the servers that a command names.
fn named(command: &Command) -> Vec<ServerId> {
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
