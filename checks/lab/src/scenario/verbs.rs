//! The verbs of the grammar, for the parser, the help texts and the error messages.

use raftlab_check::console::wrap_words;

/// Where a verb can be used, besides in a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// Only in scenarios.
    Scenario,
    /// Faults: `lab chaos` can inject them, too, and `try` accepts them.
    Fault,
    /// Membership changes: they are also subcommands of `lab`.
    Member,
}

/// A verb.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verb {
    /// Name.
    pub name: &'static str,
    /// Syntax of a line with this verb.
    pub usage: &'static str,
    /// Help text.
    pub about: &'static str,
    /// Where else it can be used: every verb works in a scenario.
    pub group: Group,
}

const fn verb(group: Group, name: &'static str, usage: &'static str, about: &'static str) -> Verb {
    Verb { name, usage, about, group }
}

/// All verbs, in the order of the help text.
pub const VERBS: &[Verb] = &[
    verb(
        Group::Scenario,
        "up",
        "up 3 [NODE FLAGS…]",
        "creates a cluster with this many servers; flags that name programs, paths or addresses belong on the command line",
    ),
    verb(
        Group::Scenario,
        "load",
        "load 8 clients [for 10s] [reads 1:1] [keys 16] [rate 500]",
        "starts clients that send requests while the scenario continues; `rate` is the maximum per second, for all together",
    ),
    verb(Group::Scenario, "stop-load", "stop-load", "stops the clients"),
    verb(Group::Scenario, "wait", "wait 3s", "waits"),
    verb(
        Group::Scenario,
        "put",
        "put KEY VALUE [to SERVER] [as NAME]",
        "writes a value, without waiting for the response; the request goes to SERVER only, or to the leader",
    ),
    verb(
        Group::Scenario,
        "get",
        "get KEY [to SERVER] [as NAME]",
        "reads a value, without waiting for the response",
    ),
    verb(
        Group::Scenario,
        "measure",
        "measure NAME: reads 10:1 [clients 16] [keys 64] for 1s",
        "measures throughput and latency; each client sends its next request after a response. NAME is only a label: \
         measurements with the same name, ratio and number of clients are samples of one row",
    ),
    verb(
        Group::Scenario,
        "restart",
        "restart all [NODE FLAGS…]",
        "stops all servers, starts them with these flags in place of those of the same names, and waits for a leader",
    ),
    verb(
        Group::Scenario,
        "expect",
        "expect CONDITION within 4s",
        "waits until the condition is true, and fails after the timeout",
    ),
    verb(
        Group::Scenario,
        "violates",
        "violates linearizability|safety",
        "declares that this run violates a property on purpose; the run fails if it does not",
    ),
    verb(
        Group::Scenario,
        "try",
        "try FAULT",
        "injects a fault if that is possible now, and continues in any case: `try kill leader`",
    ),
    verb(Group::Scenario, "down", "down", "stops the cluster"),
    verb(Group::Fault, "kill", "kill SERVER", "kills a process, as kill -9 does"),
    verb(Group::Fault, "stop", "stop SERVER", "stops a process in an orderly way"),
    verb(Group::Fault, "start", "start n1|all", "starts a stopped server, or all of them"),
    verb(Group::Fault, "cut-power", "cut-power SERVER|all", "cuts the power: may lose unsynced writes"),
    verb(Group::Fault, "pause", "pause SERVER 500ms", "pauses a server"),
    verb(
        Group::Fault,
        "partition",
        "partition n1 | n2,n3 [one-way]",
        "cuts all links between two sides, or only those from the first to the second",
    ),
    verb(Group::Fault, "isolate", "isolate SERVER", "cuts all links of a server"),
    verb(
        Group::Fault,
        "link",
        "link n1 n2 [drop 10%] [delay 5ms] [jitter 2ms] [duplicate 1%] [one-way]",
        "makes a link lose, delay or duplicate messages, in both directions by default",
    ),
    verb(
        Group::Fault,
        "slow-disk",
        "slow-disk SERVER 200ms [jitter 1s]",
        "delays every fsync by this time, plus a random time up to the jitter",
    ),
    verb(Group::Fault, "stall-disk", "stall-disk SERVER", "blocks every fsync"),
    verb(Group::Fault, "fail-write", "fail-write SERVER", "makes the next write to a disk fail"),
    verb(Group::Fault, "skew", "skew SERVER 110%", "sets the speed of a clock; 100% is correct"),
    verb(Group::Fault, "jump", "jump SERVER +5s", "makes a clock jump; with a minus, it stops for that long"),
    verb(
        Group::Fault,
        "move-log",
        "move-log SERVER [DIR]",
        "moves a log to another directory, off a faulty disk; only `lab chaos` can name DIR",
    ),
    verb(
        Group::Fault,
        "rot-disk",
        "rot-disk SERVER [zeros|last-segment]",
        "flips one bit in a stopped server's log, overwrites its end with zeros, or deletes its last file",
    ),
    verb(
        Group::Fault,
        "wipe-disk",
        "wipe-disk SERVER",
        "empties a stopped server's data directory, as a missing mount does",
    ),
    verb(Group::Fault, "copy-disk", "copy-disk SERVER", "makes a copy of a stopped server's log"),
    verb(
        Group::Fault,
        "restore-disk",
        "restore-disk SERVER",
        "replaces a stopped server's log with that copy",
    ),
    verb(
        Group::Fault,
        "edit-cluster",
        "edit-cluster n3 n1,n2,n3,n4",
        "gives a server wrong initial voters at its next start; on other systems, also an empty disk",
    ),
    verb(
        Group::Fault,
        "propose",
        "propose add|promote|remove|move-leader n4",
        "requests a change once, without waiting for it",
    ),
    verb(
        Group::Fault,
        "deliver",
        "deliver n1 n2 [PLACE]",
        "lets the oldest message from n1 to n2 arrive now, or the one at PLACE; on real processes, the link needs a delay",
    ),
    verb(
        Group::Fault,
        "drop",
        "drop n1 n2 [PLACE]",
        "loses the oldest message from n1 to n2, or the one at PLACE; on real processes, the link needs a delay",
    ),
    verb(Group::Fault, "timeout", "timeout SERVER", "lets an election timer fire now"),
    verb(Group::Fault, "heal", "heal", "removes all faults from links, disks and clocks"),
    verb(Group::Member, "add", "add n4", "starts a server, adds it as a learner, and makes it a voter"),
    verb(
        Group::Member,
        "remove",
        "remove SERVER",
        "removes a server, and stops its process; `follower` is the first running server that is not the leader",
    ),
    verb(Group::Member, "grow", "grow 5", "adds servers until the cluster has this many voters"),
    verb(
        Group::Scenario,
        "propose-add",
        "propose-add n4 [as NAME]",
        "proposes to add a server that is not running, without waiting",
    ),
    verb(Group::Member, "move-leader", "move-leader SERVER", "transfers leadership to a server"),
];

/// Conditions of `expect`, and what they mean.
pub const CONDITIONS: &[(&str, &str)] = &[
    ("leader [n1]", "a majority follows a leader; if a server is named, that one"),
    ("no leader", "no leader has a majority behind it"),
    ("2 leader changes", "another server becomes leader, twice"),
    ("two leaders at once", "two leaders each hear from a majority of the voters that they know"),
    ("same leader for 4s", "the leader and its term stay the same all the time"),
    ("all caught up", "all running servers follow one leader, and have applied everything committed"),
    ("a request succeeds", "a request that was sent after the last fault succeeds"),
    ("NAME done|failed|unknown", "the request with this name has this outcome"),
    ("NAME reads VALUE", "the read with this name returns this value"),
    ("KEY = VALUE [on n1]", "all running servers, or this one, have applied this value"),
    ("5 voters", "the committed configuration has this many voters"),
    ("n1 down", "the process has ended"),
    ("n1 truncated", "since its start, the server has removed entries that conflict with a leader's"),
    ("n1 installed a snapshot", "since its start, the server has installed a snapshot from a leader"),
];

impl Verb {
    /// Returns the verb with this name.
    pub fn named(name: &str) -> Option<&'static Verb> {
        VERBS.iter().find(|verb| verb.name == name)
    }

    /// Returns the help text of a group, with a line for each verb.
    pub fn help(group: Group) -> String {
        let of_group = || VERBS.iter().filter(|verb| verb.group == group);
        let width = of_group().map(|verb| verb.usage.len()).max().unwrap_or(0).min(40);
        let line = |(usage, about): (&str, &str)| {
            let about = wrap_words(about, width + 4);
            if usage.len() > width {
                format!("  {usage}\n  {:width$}  {about}\n", "")
            } else {
                format!("  {usage:width$}  {about}\n")
            }
        };
        let mut help: String = of_group().map(|verb| line((verb.usage, verb.about))).collect();
        if group == Group::Scenario {
            help += "\nConditions of `expect`:\n";
            help.extend(CONDITIONS.iter().copied().map(line));
        }
        help
    }
}
