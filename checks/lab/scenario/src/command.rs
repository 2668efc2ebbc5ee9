//! Commands: the lines of a scenario. Faults and expectations have their own modules.

use std::fmt;
use std::time::Duration;

use raftlab_api::Consistency;
use raftlab_core::ServerId;
use raftlab_workload::load::{Mix, Plan};
use raftlab_workload::operation::Action;
use serde::{Deserialize, Serialize};

use crate::fault::FAULTS;
use crate::words::{Form, Parsed, Time, Words, option};
use crate::{Expect, Fault, Mistake, SERVERS_MAX, Target};

/// Start of the keys that a load uses.
pub const KEY_PREFIX: &str = "load/";

/// Default time that a client waits for one server's response, before it tries the next server.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(700);

/// Default time that a client keeps trying one request.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Time that a client waits for the response of a held server, which may take many steps.
pub const HELD_TIMEOUT: Duration = Duration::from_secs(50);

/// Word that stands for the value of a key that does not exist.
const NOTHING: &str = "nothing";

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
    /// Sets the seed of the whole run, unless the command line has one.
    Seed(u64),
    /// Starts clients that send requests while the scenario continues.
    Load(Load),
    /// Stops the clients.
    StopLoad,
    /// Waits.
    Wait(Duration),
    /// Begins a phase with this name. The report has figures for each phase.
    Phase(String),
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
    pub duration: Option<Duration>,
    /// Ratio of reads to writes.
    pub reads: (u32, u32),
    /// Number of keys.
    pub keys: u32,
    /// Maximum number of requests per second of all clients together; without it, as many as possible.
    pub rate: Option<u32>,
    /// Size of each value in bytes. Without it, values are short.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_bytes: Option<usize>,
    /// Time that a client waits for one server's response. Without it, that is [`ATTEMPT_TIMEOUT`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Duration>,
}

/// A load whose throughput and latency are measured. Those with the same name, ratio, number of clients and duration are
/// samples of one row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measure {
    /// Name, such as `lease`.
    pub name: String,
    /// Load, with a duration and with reads.
    pub load: Load,
}

/// One request of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operate {
    /// Name by which `expect` refers to the response.
    pub name: String,
    /// Key.
    pub key: String,
    /// Operation on the key.
    pub action: Action,
    /// Consistency of a read. A stale read is not part of the history, because it need not be linearizable.
    pub consistency: Consistency,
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
    Add(ServerId),
    /// Makes a learner a voter when it has caught up. Does nothing to a voter.
    Promote(ServerId),
    /// Makes a voter a learner. Does nothing to a learner.
    Demote(Target),
    /// Removes a server, and stops its process.
    Remove(Target),
    /// Adds servers until the cluster has this many voters.
    Grow(u64),
    /// Transfers leadership to a server.
    MoveLeader(Target),
    /// Proposes to add a server that is not running, without waiting. A second change can be proposed meanwhile.
    ProposeAdd {
        /// Server.
        server: ServerId,
        /// Name by which `expect` refers to the response.
        name: String,
    },
}

/// Forms of all commands except faults.
pub const COMMANDS: &[Form<Command>] = &[
    Form::new(
        "up 3 [SERVER FLAGS…]",
        "starts a cluster of this many servers; a flag that names a program, a path or an address must go on the command line. \
         With `--held true`, no timer fires and no message arrives until `heal`, unless a line says so",
        |words| {
            let servers = words.number("a number of servers", 1..=SERVERS_MAX)?;
            Ok(Command::Up {
                servers,
                flags: words.take_all(),
            })
        },
    ),
    Form::new(
        "seed 17",
        "sets the seed of the whole run, unless the command line gives one",
        |words| words.number("a seed", 0..=u64::MAX).map(Command::Seed),
    ),
    Form::new(
        "load 8 clients [for 10s] [reads 1:1] [keys 16] [rate 500] [values 4KB] [timeout 700ms]",
        "starts clients that send requests while the scenario continues; `rate` limits their total per second. \
         A client waits for `timeout` before it tries another server, and gives up after twice that time, but at least 3s",
        |words| load(words).map(Command::Load),
    ),
    Form::new("stop-load", "stops the clients", |_| Ok(Command::StopLoad)),
    Form::new("wait 3s", "waits for this long", |words| {
        words.time().map(Command::Wait)
    }),
    Form::new(
        "phase NAME…",
        "begins a phase, which lasts until the next one or until `stop-load`; a table gives the leader changes, the \
         requests and their latency in each phase",
        phase,
    ),
    Form::new(
        "put KEY VALUE [to SERVER] [as NAME]",
        "writes a value, without waiting for the response; the request goes to the leader, or only to SERVER",
        |words| {
            operate(
                words.word("a key")?,
                Action::Put(words.word("a value")?),
                words,
            )
        },
    ),
    Form::new(
        "get KEY [stale|lease] [to SERVER] [as NAME]",
        "reads a value, without waiting for the response; `stale` accepts an old value from any server, and `lease` \
         fails unless the servers have lease reads enabled",
        |words| operate(words.word("a key")?, Action::Get, words),
    ),
    Form::new(
        "delete KEY [to SERVER] [as NAME]",
        "deletes a key, without waiting for the response",
        |words| operate(words.word("a key")?, Action::Delete, words),
    ),
    Form::new(
        "cas KEY OLD NEW [to SERVER] [as NAME]",
        "compare-and-swap: writes NEW if the value is OLD, without waiting for the response; either can be `nothing`",
        compare_and_swap,
    ),
    Form::new(
        "measure NAME: 8 clients for 1s [reads 1:1] [keys 16]",
        "runs a load to its end, and measures its throughput and latency. NAME is only a label: \
         measurements with the same name, ratio, number of clients and duration are averaged in one row",
        measure,
    ),
    Form::new(
        "restart all [SERVER FLAGS…]",
        "restarts all servers and waits for a leader; each of these flags replaces the old one with the same name",
        restart,
    ),
    Form::new(
        "add n4",
        "starts a server, adds it as a learner, and promotes it to a voter",
        |words| Ok(Command::Member(Member::Add(words.name()?))),
    ),
    Form::new(
        "promote n4",
        "promotes a learner to a voter once it has caught up",
        |words| Ok(Command::Member(Member::Promote(words.name()?))),
    ),
    Form::new("demote SERVER", "demotes a voter to a learner", |words| {
        Ok(Command::Member(Member::Demote(words.target()?)))
    }),
    Form::new(
        "remove SERVER",
        "removes a server, and stops its process",
        |words| Ok(Command::Member(Member::Remove(words.target()?))),
    ),
    Form::new(
        "grow 5",
        "adds servers until the cluster has this many voters",
        |words| {
            Ok(Command::Member(Member::Grow(
                words.number("a number of voters", 1..=SERVERS_MAX)?,
            )))
        },
    ),
    Form::new(
        "propose-add n4 [as NAME]",
        "proposes to add a server that is not running, without waiting",
        |words| {
            let server = words.name()?;
            Ok(Command::Member(Member::ProposeAdd {
                server,
                name: name(words, &server.to_string())?,
            }))
        },
    ),
    Form::new(
        "move-leader SERVER",
        "transfers leadership to a server",
        |words| Ok(Command::Member(Member::MoveLeader(words.target()?))),
    ),
    Form::new(
        "try FAULT",
        "injects a fault if that is possible now, and otherwise skips it",
        |words| words.form("fault", FAULTS).map(Command::Try),
    ),
    Form::new(
        "expect CONDITION within 4s",
        "waits until the condition is true; the run fails if that takes longer",
        |words| Expect::parse(words).map(Command::Expect),
    ),
    Form::new(
        "violates linearizability|safety",
        "declares that this run violates a property on purpose; the run fails if it does not",
        |words| {
            let all =
                [Violation::Linearizability, Violation::Safety].map(|kind| (kind.name(), kind));
            words
                .choice("property to violate", &all)
                .map(Command::Violates)
        },
    ),
    Form::new("down", "stops the cluster", |_| Ok(Command::Down)),
];

/// The table of forms that has a verb.
#[derive(Clone, Copy)]
enum Table {
    Commands,
    Faults,
}

impl Command {
    /// Parses a line. Returns `None` if it is empty or a comment.
    ///
    /// # Errors
    ///
    /// The mistake, with its column.
    pub fn parse_line(line: &str) -> Result<Option<Command>, Mistake> {
        let mut words = Words::of(line);
        if words.peek().is_none() {
            return Ok(None);
        }

        // All verbs are looked up together, so that a typo gets suggestions from both tables.
        let commands = COMMANDS.iter().map(|form| (form.verb(), Table::Commands));
        let faults = FAULTS.iter().map(|form| (form.verb(), Table::Faults));
        let verbs: Vec<_> = commands.chain(faults).collect();
        let command = match Words::of(line).choice("command", &verbs)? {
            Table::Commands => words.form("command", COMMANDS)?,
            Table::Faults => Command::Fault(words.form("fault", FAULTS)?),
        };

        match words.peek() {
            Some(extra) => Err(words.wrong(extra, "expected here")),
            None => Ok(Some(command)),
        }
    }

    /// Returns the fault that the command injects, or tries to inject.
    pub fn fault(&self) -> Option<&Fault> {
        match self {
            Command::Fault(fault) | Command::Try(fault) => Some(fault),
            _ => None,
        }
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

impl Load {
    /// Returns the plan for the load generator. The clients are numbered from `first`.
    pub fn plan(&self, first: u64, seed: u64) -> Plan {
        Plan {
            clients: first..first + u64::from(self.clients),
            keys: self.keys.into(),
            key_prefix: KEY_PREFIX,
            reads: self.reads,
            mix: Mix::All,
            value_bytes: self.value_bytes.unwrap_or(0),
            rate: self.rate,
            seed,
        }
    }

    /// Returns how long a client waits for one server's response, before it tries the next server.
    pub fn attempt_timeout(&self) -> Duration {
        self.timeout.unwrap_or(ATTEMPT_TIMEOUT)
    }

    /// Returns how long a client keeps trying one request. That is enough for at least two attempts.
    pub fn request_timeout(&self) -> Duration {
        REQUEST_TIMEOUT.max(2 * self.attempt_timeout())
    }
}

impl Default for Load {
    fn default() -> Load {
        Load {
            clients: 8,
            duration: None,
            reads: (1, 1),
            keys: 16,
            rate: None,
            value_bytes: None,
            timeout: None,
        }
    }
}

/// Parses the size of a value. Two must fit into a compare-and-swap.
fn value_size(text: &str) -> Option<usize> {
    let bytes = raftlab_common::size(text).ok()?;
    if bytes > 30_000 {
        return None;
    }
    bytes.try_into().ok()
}

/// Parses the timeout of a load's clients. No server lets a request wait for longer than a minute.
fn client_timeout(text: &str) -> Option<Duration> {
    let timeout = raftlab_common::duration(text).ok()?;
    let allowed = Duration::from_millis(1)..=Duration::from_secs(60);
    allowed.contains(&timeout).then_some(timeout)
}

fn load(words: &mut Words<'_>) -> Parsed<Load> {
    let mut load = Load {
        clients: words.number("a number of clients", 1..=1000)?,
        ..Load::default()
    };
    words.keyword(&["clients", "client"])?;

    let names = ["for", "reads", "keys", "rate", "values", "timeout"];
    words.options(&names, |name, words| {
        match name {
            "for" => load.duration = Some(words.time()?),
            "reads" => {
                load.reads = words.value("a read:write ratio (such as 1:1 or 9:1)", ratio)?;
            }
            "keys" => load.keys = words.number("a number of keys", 1..=10_000)?,
            "values" => load.value_bytes = Some(words.value("a size of up to 30KB", value_size)?),
            "timeout" => {
                load.timeout = Some(words.value("a timeout from 1ms to 1m", client_timeout)?);
            }
            _ => load.rate = Some(words.number("a number of operations a second", 1..=1_000_000)?),
        }
        Ok(())
    })?;
    Ok(load)
}

fn phase(words: &mut Words<'_>) -> Parsed<Command> {
    let mut name = vec![words.word("a name for the phase")?];
    name.extend(words.take_all());
    Ok(Command::Phase(name.join(" ")))
}

fn measure(words: &mut Words<'_>) -> Parsed<Command> {
    let name = words
        .word("a name for the measurement")?
        .trim_end_matches(':')
        .to_string();
    match load(words)? {
        Load {
            duration: None | Some(Duration::ZERO),
            ..
        } => Err(words.missing("`for` and a time above 0")),
        Load { reads: (0, _), .. } => Err(words.missing("a ratio with reads")),
        load => Ok(Command::Measure(Measure { name, load })),
    }
}

/// Parses `9:1`, a ratio of reads to writes that are not both 0.
fn ratio(text: &str) -> Option<(u32, u32)> {
    let (reads, writes) = text.split_once(':')?;
    let reads: u32 = reads.parse().ok()?;
    let writes: u32 = writes.parse().ok()?;
    let is_valid = (1..=1000).contains(&reads.max(writes));
    is_valid.then_some((reads, writes))
}

fn restart(words: &mut Words<'_>) -> Parsed<Command> {
    words.keyword(&["all"])?;
    match words.peek().filter(|word| !word.text.starts_with("--")) {
        Some(word) => Err(words.wrong(word, "a server's flag (such as --read-mode)")),
        None => Ok(Command::Restart {
            flags: words.take_all(),
        }),
    }
}

fn compare_and_swap(words: &mut Words<'_>) -> Parsed<Command> {
    let key = words.word("a key")?;
    let expected = optional_value(words)?;
    let value = optional_value(words)?;
    operate(key, Action::Cas { expected, value }, words)
}

/// Parses a value, or `nothing`.
pub(crate) fn optional_value(words: &mut Words<'_>) -> Parsed<Option<String>> {
    Ok(Some(words.word("a value (or `nothing`)")?).filter(|value| value != NOTHING))
}

fn operate(key: String, action: Action, words: &mut Words<'_>) -> Parsed<Command> {
    let consistency = match action {
        Action::Get if words.take("stale") => Consistency::Stale,
        Action::Get if words.take("lease") => Consistency::Lease,
        _ => Consistency::Linearizable,
    };
    let to = words.after("to", Words::target)?;
    Ok(Command::Operate(Operate {
        name: name(words, &key)?,
        key,
        action,
        consistency,
        to,
    }))
}

/// Parses `as NAME`, if it is there.
fn name(words: &mut Words<'_>, default: &str) -> Parsed<String> {
    if words.take("as") {
        words.word("a name")
    } else {
        Ok(default.to_string())
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Load {
            clients,
            duration,
            reads: (reads, writes),
            keys,
            rate,
            value_bytes,
            timeout,
        } = self;
        let values = option("values", value_bytes.map(|bytes| format!("{bytes}B")));
        let duration = option("for", duration.map(Time));
        let rate = option("rate", *rate);
        let timeout = option("timeout", timeout.map(Time));
        write!(
            f,
            "{clients} clients{duration} reads {reads}:{writes} keys {keys}{rate}{values}{timeout}"
        )
    }
}

impl fmt::Display for Operate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Operate {
            name,
            key,
            action,
            consistency,
            to,
        } = self;

        match (action, consistency) {
            (Action::Get, Consistency::Linearizable) => write!(f, "get {key}")?,
            (Action::Get, Consistency::Lease) => write!(f, "get {key} lease")?,
            (Action::Get, Consistency::Stale) => write!(f, "get {key} stale")?,
            (Action::Put(value), _) => write!(f, "put {key} {value}")?,
            (Action::Delete, _) => write!(f, "delete {key}")?,
            (Action::Cas { expected, value }, _) => {
                let [old, new] = [expected, value].map(|value| value.as_deref().unwrap_or(NOTHING));
                write!(f, "cas {key} {old} {new}")?;
            }
        }

        let receiver = option("to", *to);
        let own_name = option("as", (name != key).then_some(name));
        write!(f, "{receiver}{own_name}")
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let spaced = |flags: &[String]| {
            flags
                .iter()
                .flat_map(|flag| [" ", flag])
                .collect::<String>()
        };

        match self {
            Command::Up { servers, flags } => write!(f, "up {servers}{}", spaced(flags)),
            Command::Seed(seed) => write!(f, "seed {seed}"),
            Command::Load(load) => write!(f, "load {load}"),
            Command::StopLoad => f.write_str("stop-load"),
            Command::Wait(time) => write!(f, "wait {}", Time(*time)),
            Command::Phase(name) => write!(f, "phase {name}"),
            Command::Measure(Measure { name, load }) => write!(f, "measure {name}: {load}"),
            Command::Restart { flags } => write!(f, "restart all{}", spaced(flags)),
            Command::Fault(fault) => fault.fmt(f),
            Command::Try(fault) => write!(f, "try {fault}"),
            Command::Member(Member::Add(server)) => write!(f, "add {server}"),
            Command::Member(Member::Promote(server)) => write!(f, "promote {server}"),
            Command::Member(Member::Demote(server)) => write!(f, "demote {server}"),
            Command::Member(Member::Remove(server)) => write!(f, "remove {server}"),
            Command::Member(Member::Grow(voters)) => write!(f, "grow {voters}"),
            Command::Member(Member::MoveLeader(server)) => write!(f, "move-leader {server}"),
            Command::Member(Member::ProposeAdd { server, name }) => {
                // The name of the request is left out if it is the default: the name of the server.
                let alias = option("as", (*name != server.to_string()).then_some(name));
                write!(f, "propose-add {server}{alias}")
            }
            Command::Operate(operate) => operate.fmt(f),
            Command::Expect(expect) => expect.fmt(f),
            Command::Violates(violation) => write!(f, "violates {}", violation.name()),
            Command::Down => f.write_str("down"),
        }
    }
}
