//! Scripted scenarios: the figures of the Raft paper, and sections of the dissertation.
//!
//! Each file in `stories/` drives a small cluster by hand and contains its recorded output. After a change,
//! regenerate the output with `UPDATE_GOLDENFILES=1` and compare it with the paper.
//!
//! A line without indentation is an event, and the indented lines are its effects: `⇨` is a change, `→` a sent
//! message, `⇥` a lost one. The servers are those of the model, and every property is checked after every command.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::{Display, Write as _};
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use raftlab_actors::{
    Bounds, COMPACTION, Disk, Event, FEATURES, Fault, Label, MEMBERSHIP, PROPERTIES,
    Reconfiguration, SESSIONS, Sent, Server, ServerActor, Setup, Tick,
};
use raftlab_core::{
    Answer, AppendResult, Body, Change, Driver, Durable, Entry, Index, Input, Lease, Log, LogId,
    Membership, Message, Payload, Raft, ReadMode, Role, ServerId, Span, Term, Time, Voters,
};

/// The commands of a script. Where a command names a link without a kind, it applies to all messages on that link.
#[derive(goldenscript::Command)]
enum Command {
    /// Starts a cluster of new servers. `entries` is the maximum number of entries per message.
    Cluster {
        servers: usize,
        #[arg(key)]
        entries: Option<usize>,
        /// Number of initial voters.
        #[arg(key)]
        voters: Option<usize>,
        /// Size of a follower's window, in entries.
        #[arg(key)]
        window: Option<usize>,
        /// Number of entries that a leader may keep behind its snapshot.
        #[arg(key)]
        kept: Option<u32>,
        /// Features by their names in bounds, or `log-reads`, `lease` or `sessions`.
        #[arg(optional)]
        features: Vec<String>,
    },
    /// Gives a server a log with entries of these terms, and optionally a higher term and a vote.
    Log {
        id: Name,
        #[arg(optional)]
        terms: Vec<u64>,
        #[arg(key)]
        term: Option<u64>,
        #[arg(key)]
        vote: Option<Name>,
    },
    Timeout(Name),
    Heartbeat(Name),
    Retry(Name),
    /// Fires a leader's commit timer.
    Announce(Name),
    /// Makes a server handle its next two inputs together.
    Group(Name),
    /// Makes a snapshot durable that a server with a slow disk has received.
    Store(Name),
    /// Fires a follower's leader-contact timer.
    Contact(Name),
    /// Makes a leader check whether it still hears from a majority.
    Quorum(Name),
    /// Asks a leader to transfer leadership.
    Transfer {
        from: Name,
        to: Name,
    },
    /// Makes a leader abandon a transfer.
    Abandon(Name),
    /// Asks a leader to add a learner.
    Join {
        at: Name,
        id: Name,
    },
    Promote {
        at: Name,
        id: Name,
    },
    Demote {
        at: Name,
        id: Name,
    },
    Remove {
        at: Name,
        id: Name,
    },
    /// Asks a leader to change the set of voters directly. The story expects a refusal.
    Change {
        at: Name,
        voters: Vec<Name>,
    },
    /// Takes a snapshot and compacts the log.
    Compact(Name),
    Propose(Name),
    /// Retries the command at this index of a leader's log.
    Resend {
        at: Name,
        index: u64,
    },
    /// Sends a read.
    Read(Name),
    /// Advances a server's clock by one tick, if leases are used.
    Tick(Name),
    /// Delivers the messages on a link, or without a link all messages until none is left.
    Deliver {
        from: Option<Name>,
        to: Option<Name>,
        kind: Option<String>,
    },
    /// Loses the messages on a link, or all messages.
    Drop {
        from: Option<Name>,
        to: Option<Name>,
        kind: Option<String>,
    },
    /// Holds back the messages on a link until `late`.
    Delay {
        from: Name,
        to: Name,
        kind: Option<String>,
    },
    /// Holds back copies of the messages on a link until `late`.
    Copy {
        from: Name,
        to: Name,
        kind: Option<String>,
    },
    /// Delivers the messages that were held back.
    Late,
    /// Separates these servers from the others.
    Partition(Vec<Name>),
    Heal,
    /// Crashes a server. Messages to it are lost, and so are its pending writes.
    Crash(Name),
    Restart(Name),
    /// Makes a disk finish its writes only at `sync`.
    Slow(Name),
    Sync(Name),
    /// Prints how often each follower has rejected an AppendEntries.
    Rejections,
    State,
}

/// A server name, such as `n1`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Name(ServerId);

impl FromStr for Name {
    type Err = String;

    fn from_str(name: &str) -> Result<Name, String> {
        let id = name.strip_prefix('n').and_then(|id| id.parse().ok());
        id.map(|id| Name(ServerId(id)))
            .ok_or_else(|| format!("`{name}` is not a server name"))
    }
}

/// A message in flight.
#[derive(Clone)]
struct InFlight {
    from: ServerId,
    to: ServerId,
    message: Message,
}

impl Display for InFlight {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        Sent {
            from: self.from,
            to: self.to,
            message: &self.message,
        }
        .fmt(f)
    }
}

impl InFlight {
    fn matches(&self, from: Option<Name>, to: Option<Name>, kind: Option<&str>) -> bool {
        from.is_none_or(|Name(id)| id == self.from)
            && to.is_none_or(|Name(id)| id == self.to)
            && kind.is_none_or(|kind| self.message.body.name() == kind)
    }

    /// Returns the line for a lost message.
    fn lost(&self) -> String {
        self.to_string().replacen('→', "⇥", 1)
    }
}

/// A server with its constants.
struct Machine {
    actor: ServerActor,
    server: Server,
    is_down: bool,
}

#[derive(Default)]
struct Cluster {
    bounds: Bounds,
    machines: BTreeMap<ServerId, Machine>,
    waiting: Vec<InFlight>,
    late: Vec<InFlight>,
    /// Servers that are separated from the others.
    separated: BTreeSet<ServerId>,
    rejections: BTreeMap<ServerId, usize>,
    output: String,
}

/// Lease settings of the stories: servers promise 3 ticks, and a leader relies on one of them.
const LEASE: Lease = Lease {
    promise: Span(3),
    drift: Span(2),
};

/// Maximum number of deliveries until a network must be quiet.
const DELIVERIES_MAX: usize = 1_000;

impl goldenscript::Runner for Cluster {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        _: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        self.execute(command)?;
        self.check_properties()?;
        Ok(std::mem::take(&mut self.output))
    }
}

impl Command {
    /// Returns the event that a command causes, if it is a single event at one server.
    fn tick(&self) -> Option<(Name, Tick)> {
        Some(match self {
            Command::Timeout(id) => (*id, Tick::Election),
            Command::Heartbeat(id) => (*id, Tick::Heartbeat),
            Command::Retry(id) => (*id, Tick::Retry),
            Command::Announce(id) => (*id, Tick::Announce),
            Command::Group(id) => (*id, Tick::Group),
            Command::Store(id) => (*id, Tick::Store),
            Command::Contact(id) => (*id, Tick::Contact),
            Command::Quorum(id) => (*id, Tick::Quorum),
            Command::Transfer { from, to: Name(to) } => (*from, Tick::Transfer(*to)),
            Command::Abandon(id) => (*id, Tick::Abandon),
            Command::Compact(id) => (*id, Tick::Compact),
            Command::Propose(id) => (*id, Tick::Propose),
            Command::Resend { at, index } => (*at, Tick::Resend(Index(*index))),
            Command::Read(id) => (*id, Tick::Read(Index(0))),
            Command::Tick(id) => (*id, Tick::Clock),
            Command::Sync(id) => (*id, Tick::Sync),
            _ => return None,
        })
    }
}

/// Commands.
impl Cluster {
    /// Executes one command of a script, and appends what happens to the output.
    fn execute(&mut self, command: &Command) -> Result<(), Box<dyn Error>> {
        // Many commands, such as a timeout or a proposal, are a single event at one server.
        if let Some((id, tick)) = command.tick() {
            return self.event(id, &Event::Tick(tick), true);
        }

        match command {
            Command::Cluster {
                servers,
                entries,
                voters,
                window,
                kept,
                features,
            } => {
                let bounds = Bounds {
                    servers: *servers,
                    initial_voters: *voters,
                    max_entries: entries.unwrap_or(16),
                    max_window: window.unwrap_or(16),
                    max_kept: kept.unwrap_or(0),
                    // Any number above 0 allows configuration changes. The story decides how many there are.
                    max_config_changes: 1,
                    ..Bounds::default()
                };
                self.start(bounds, features)?;
            }
            Command::Log {
                id,
                terms,
                term,
                vote,
            } => self.set_disk(*id, terms, *term, *vote)?,
            Command::Join { at, id } => self.change(*at, Reconfiguration::AddLearner(id.0))?,
            Command::Promote { at, id } => self.change(*at, Reconfiguration::Promote(id.0))?,
            Command::Demote { at, id } => self.change(*at, Reconfiguration::Demote(id.0))?,
            Command::Remove { at, id } => self.change(*at, Reconfiguration::Remove(id.0))?,
            // A story sets the voters directly only to show that the core refuses such a change.
            Command::Change {
                at: Name(at),
                voters,
            } => {
                let to = Membership::of(Voters::new(voters.iter().map(|Name(id)| *id)));
                self.refuse(*at, &Change::To(to))?;
            }
            Command::Crash(id) => self.crash(*id)?,
            Command::Restart(id) => self.restart(*id)?,
            // The actor holds the settings of a server, so a new actor gives this one server a buffered disk.
            Command::Slow(Name(id)) => {
                let bounds = Bounds {
                    disk: Disk::Buffered,
                    ..self.bounds.clone()
                };
                self.machine(*id)?.actor = ServerActor::new(*id, &Setup::new(bounds.clone()));
            }
            Command::Rejections => self.print_rejections()?,
            Command::State => self.print_state()?,
            network => self.move_messages(network)?,
        }
        Ok(())
    }

    /// Executes a command that moves or separates messages.
    fn move_messages(&mut self, command: &Command) -> Result<(), Box<dyn Error>> {
        match command {
            Command::Deliver { from: None, .. } => self.deliver_until_quiet()?,
            Command::Deliver { from, to, kind } => {
                let messages = self.take(*from, *to, kind.as_deref())?;
                self.deliver(messages, true)?;
            }
            Command::Drop { from, to, kind } => {
                for message in self.take(*from, *to, kind.as_deref())? {
                    writeln!(self.output, "{}", message.lost())?;
                }
            }
            Command::Delay { from, to, kind } => {
                let mut taken = self.take(Some(*from), Some(*to), kind.as_deref())?;
                self.late.append(&mut taken);
            }
            Command::Copy { from, to, kind } => {
                let taken = self.take(Some(*from), Some(*to), kind.as_deref())?;
                self.late.extend(taken.clone());
                self.waiting.splice(0..0, taken);
            }
            Command::Late => {
                let messages = std::mem::take(&mut self.late);
                self.deliver(messages, true)?;
            }
            Command::Partition(names) => {
                self.separated = names.iter().map(|Name(id)| *id).collect();
            }
            Command::Heal => self.separated.clear(),
            _ => return Err("unknown command".into()),
        }
        Ok(())
    }

    fn change(&mut self, Name(at): Name, requested: Reconfiguration) -> Result<(), Box<dyn Error>> {
        let change = requested.passed_to(self.machine(at)?.server.raft());
        if self
            .machine(at)?
            .server
            .raft()
            .check_change(&change)
            .is_err()
        {
            return self.refuse(at, &change);
        }
        self.event(Name(at), &Event::Tick(Tick::Change(requested)), true)
    }

    /// Checks that the core refuses a change and stays as it was.
    fn refuse(&mut self, at: ServerId, change: &Change) -> Result<(), Box<dyn Error>> {
        let mut raft = self.machine(at)?.server.raft().clone();
        let answer = raft
            .step(Time::default(), Input::Reconfigure(change.clone()))
            .answer;
        let reason = match answer {
            Some(Answer::Refused(refusal)) => refusal.to_string(),
            other => format!("{other:?}"),
        };
        if raft != *self.machine(at)?.server.raft() {
            return Err(format!("{change} was not refused").into());
        }
        writeln!(self.output, "change {at}: {change}\n  refused: {reason}")?;
        Ok(())
    }

    fn start(&mut self, mut bounds: Bounds, features: &[String]) -> Result<(), String> {
        for name in features {
            match name.as_str() {
                "log-reads" => bounds.features.reads = ReadMode::Log,
                "lease" => bounds.features.reads = ReadMode::Lease(LEASE),
                "sessions" => bounds.max_resends = 1,
                _ => {
                    let known = FEATURES.iter().find(|(known, _)| known == name);
                    let (_, flag) =
                        known.ok_or_else(|| format!("`{name}` is not a known feature"))?;
                    *flag(&mut bounds.features) = true;
                }
            }
        }

        let mut machines = BTreeMap::new();
        for id in bounds.ids() {
            let actor = ServerActor::new(id, &Setup::new(bounds.clone()));
            let server = actor.start();
            machines.insert(
                id,
                Machine {
                    actor,
                    server,
                    is_down: false,
                },
            );
        }
        *self = Cluster {
            bounds,
            machines,
            ..Cluster::default()
        };
        Ok(())
    }

    /// Replaces a server's disk. All entries are no-ops, which differ by their terms.
    fn set_disk(
        &mut self,
        Name(id): Name,
        terms: &[u64],
        term: Option<u64>,
        vote: Option<Name>,
    ) -> Result<(), Box<dyn Error>> {
        let entries: Vec<_> = (1..)
            .zip(terms)
            .map(|(index, term)| Entry {
                id: LogId::new(Term(*term), Index(index)),
                payload: Payload::Noop,
            })
            .collect();
        let mut log = Log::default();
        log.replace_after(Index(0), &entries);
        let term = Term(term.unwrap_or(log.last().term.0));
        let disk = Durable {
            term,
            voted_for: vote.map(|Name(id)| id),
            log,
            ..Durable::default()
        };

        let config = self.bounds.config(id, None);
        let server = &mut self.machine(id)?.server;
        server.driver = Driver::resume(Raft::recover(config, disk.clone()).0);
        server.disk = disk.into();
        writeln!(self.output, "{}", self.machines[&id].server.raft())?;
        Ok(())
    }

    fn crash(&mut self, Name(id): Name) -> Result<(), Box<dyn Error>> {
        self.machine(id)?.is_down = true;
        let disk = &self.machines[&id].server.disk;
        let vote = disk
            .voted_for
            .map_or_else(String::new, |vote| format!(" vote={vote}"));
        writeln!(
            self.output,
            "crash {id}\n  ✗ disk: term {}{vote} {}",
            disk.term, disk.log
        )?;
        Ok(())
    }

    fn restart(&mut self, Name(id): Name) -> Result<(), Box<dyn Error>> {
        let machine = self.machine(id)?;
        let crash = Event::Fault(Fault::Crash {
            keep: 0,
            of: machine.server.unsynced().count(),
        });
        (machine.server, _) = machine.actor.react(&machine.server, &crash);
        machine.is_down = false;
        writeln!(
            self.output,
            "restart {id}\n  {}",
            self.machines[&id].server.raft()
        )?;
        Ok(())
    }

    fn deliver_until_quiet(&mut self) -> Result<(), Box<dyn Error>> {
        for _ in 0..DELIVERIES_MAX {
            if self.waiting.is_empty() {
                return Ok(());
            }
            let next = self.waiting.remove(0);
            self.deliver(vec![next], false)?;
        }
        Err(format!("not quiet after {DELIVERIES_MAX} messages").into())
    }
}

/// Events.
impl Cluster {
    fn machine(&mut self, id: ServerId) -> Result<&mut Machine, String> {
        self.machines
            .get_mut(&id)
            .ok_or_else(|| format!("there is no {id}"))
    }

    /// Removes messages from the network. Fails if a script names a link without such messages.
    fn take(
        &mut self,
        from: Option<Name>,
        to: Option<Name>,
        kind: Option<&str>,
    ) -> Result<Vec<InFlight>, String> {
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        let (taken, remaining): (Vec<_>, _) =
            waiting.partition(|message| message.matches(from, to, kind));
        self.waiting = remaining;
        if taken.is_empty() && from.is_some() {
            Err("there is no such message".into())
        } else {
            Ok(taken)
        }
    }

    fn reaches(&self, message: &InFlight) -> bool {
        let same_side =
            self.separated.contains(&message.from) == self.separated.contains(&message.to);
        same_side && !self.machines[&message.to].is_down
    }

    fn deliver(&mut self, messages: Vec<InFlight>, show_sent: bool) -> Result<(), Box<dyn Error>> {
        for message in messages {
            if !self.reaches(&message) {
                writeln!(self.output, "{}", message.lost())?;
                continue;
            }

            let InFlight { from, to, message } = message;
            if let Body::AppendReply { answer, .. } = message.body
                && matches!(answer, AppendResult::Rejected { .. })
            {
                *self.rejections.entry(from).or_default() += 1;
            }
            self.event(Name(to), &Event::Deliver { from, message }, show_sent)?;
        }
        Ok(())
    }

    /// Lets a server handle one event, puts its messages into the network, and prints the event with its effects.
    ///
    /// `show_sent` is false while all messages are being delivered. Each message then appears as an event of its own,
    /// so it is not listed as sent too, and an event without effect gets no remark.
    fn event(
        &mut self,
        Name(id): Name,
        event: &Event,
        show_sent: bool,
    ) -> Result<(), Box<dyn Error>> {
        let machine = self.machine(id)?;
        if machine.is_down {
            return Err(format!("{id} is down").into());
        }
        let before = machine.server.clone();
        let (after, output) = machine.actor.react(&before, event);
        machine.server = after.clone();

        // List the writes only of a slow disk. Any other disk has each change at once.
        let mut lines = changes(&before, &after);
        let has_pending_writes = !before.is_synced() || !after.is_synced();
        if has_pending_writes {
            for write in &output.written {
                lines.push(format!("{id} disk: {write}"));
            }
        }

        // A message across a partition, or to a server that is down, is lost at once.
        for (to, message) in output.sent {
            let sent = InFlight {
                from: id,
                to,
                message,
            };
            if !self.reaches(&sent) {
                lines.push(sent.lost());
                continue;
            }
            if show_sent {
                lines.push(sent.to_string());
            }
            self.waiting.push(sent);
        }
        let is_unchanged = before.raft() == after.raft() && before.group == after.group;
        if lines.is_empty() && is_unchanged && show_sent {
            lines.push("nothing changes".into());
        }

        let label = Label(id, event).to_string();
        let label = label.strip_prefix("deliver ").unwrap_or(&label);
        writeln!(self.output, "{label}")?;
        for line in lines {
            writeln!(self.output, "  {line}")?;
        }
        Ok(())
    }

    fn check_properties(&self) -> Result<(), String> {
        let servers: Vec<_> = self
            .machines
            .values()
            .map(|machine| &machine.server)
            .collect();
        let properties = [PROPERTIES, MEMBERSHIP, COMPACTION, SESSIONS];
        for property in properties.into_iter().flatten() {
            if let Err(why) = property.holds(&servers) {
                return Err(format!("{} is violated: {why}", property.name));
            }
        }
        Ok(())
    }

    fn print_rejections(&mut self) -> Result<(), Box<dyn Error>> {
        for id in self.machines.keys() {
            let count = self.rejections.get(id).copied().unwrap_or(0);
            writeln!(self.output, "{id} rejected {count}")?;
        }
        Ok(())
    }

    fn print_state(&mut self) -> Result<(), Box<dyn Error>> {
        for machine in self.machines.values() {
            let down = if machine.is_down { "✗ " } else { "" };
            writeln!(self.output, "{down}{}", machine.server.raft())?;
        }
        Ok(())
    }
}

/// Describes how a server changed, one line per change.
fn changes(before: &Server, after: &Server) -> Vec<String> {
    let mut lines = changes_of_core(before.raft(), after.raft());
    lines.extend(changes_of_host(before, after));
    lines
}

fn changes_of_core(old: &Raft, new: &Raft) -> Vec<String> {
    let id = new.id();
    let mut lines = Vec::new();
    if role(old) != role(new) {
        lines.push(format!("{} ⇨ {}", role(old), role(new)));
    }
    if old.log() != new.log() {
        lines.push(format!("{id} log {} ⇨ {}", old.log(), new.log()));
    }
    if old.membership() != new.membership() {
        let old = old.membership();
        let new = new.membership();
        let all = new.voters().len();
        let quorum = new.voters().majority();
        lines.push(format!(
            "{id} {old} ⇨ {new}: quorum {quorum} of {all}, tolerates {}",
            new.tolerates()
        ));
    }

    for peer in new.peers() {
        if let (Some(old), Some(new)) = (old.progress(peer), new.progress(peer))
            && old.to_string() != new.to_string()
        {
            lines.push(format!("{id} match/next of {peer} {old} ⇨ {new}"));
        }
    }
    if old.commit() != new.commit() {
        lines.push(format!("{id} commit {} ⇨ {}", old.commit(), new.commit()));
    }

    if old.snapshot() != new.snapshot()
        && let Some(snapshot) = new.snapshot()
    {
        lines.push(format!("{id} snapshot {snapshot}"));
    }
    if old.kept() != new.kept() {
        lines.push(match new.kept() {
            Some(kept) => format!("{id} keeps {kept}"),
            None => format!("{id} keeps no more entries"),
        });
    }
    if new.is_removed() && !old.is_removed() {
        lines.push(format!("{id} knows that it is removed"));
    }
    lines
}

/// Describes what the state machine did, and how the clock moved.
fn changes_of_host(before: &Server, after: &Server) -> Vec<String> {
    let id = after.raft().id();
    let mut lines = Vec::new();

    let applied = &after.ghosts.applied[before.ghosts.applied.len()..];
    if !applied.is_empty() {
        let entries: Vec<_> = applied.iter().map(ToString::to_string).collect();
        lines.push(format!("{id} applies [{}]", entries.join(", ")));
    }
    lines.extend(after.executions_since(before));

    match after.ghosts.reads_answered - before.ghosts.reads_answered {
        0 => {}
        1 => lines.push(format!("{id} answers a read as of index {}", after.applied)),
        reads => lines.push(format!(
            "{id} answers {reads} reads from the log up to {}",
            after.applied
        )),
    }

    if before.clock.now != after.clock.now {
        lines.push(format!(
            "{id} clock {} ⇨ {}",
            before.clock.now, after.clock.now
        ));
    }
    lines
}

/// Formats the term and role of a server: `n1@2 F vote=n2 leader=n2`.
fn role(raft: &Raft) -> String {
    let vote = raft
        .voted_for()
        .map_or_else(String::new, |vote| format!(" vote={vote}"));
    let role = match raft.role() {
        Role::Follower { leader, in_contact } => {
            let contact = if *in_contact { "!" } else { "" };
            match leader {
                Some(leader) => format!("F{vote} leader={leader}{contact}"),
                None => format!("F{vote}"),
            }
        }
        Role::PreCandidate { votes } => format!("P{vote} votes={votes:?}"),
        Role::Candidate { votes } => format!("C{vote} votes={votes:?}"),
        Role::Leader { .. } => "L".into(),
    };
    format!("{}@{} {role}", raft.id(), raft.term())
}

/// Returns the paths of all scripts, sorted.
fn scripts() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../model/actors/tests/stories");
    let files = std::fs::read_dir(folder).expect("the stories are beside this file");
    let mut paths: Vec<_> = files
        .map(|file| file.expect("a readable folder").path())
        .collect();
    paths.sort();
    paths
}

fn name(path: &Path) -> String {
    path.file_stem()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

/// Runs a story, whatever its line endings. If its output has changed, the library shows how, or writes it again.
fn run_story(path: &std::path::Path) -> std::io::Result<()> {
    let story = std::fs::read_to_string(path)?.replace('\r', "");
    if goldenscript::generate(&mut Cluster::default(), &story)? == story {
        return Ok(());
    }
    goldenscript::run(&mut Cluster::default(), path)
}

/// Runs all stories of one figure. Fails with the names of those whose output has changed.
fn run_stories(figure: &str, expected: usize) {
    let stories: Vec<_> = scripts()
        .into_iter()
        .filter(|path| name(path).starts_with(figure))
        .collect();

    let mut changed = Vec::new();
    for path in &stories {
        let outcome = catch_unwind(|| run_story(path));
        if !matches!(outcome, Ok(Ok(()))) {
            eprintln!("{outcome:?}");
            changed.push(name(path));
        }
    }
    assert!(
        changed.is_empty(),
        "the output of these stories has changed: {changed:#?}"
    );
    assert_eq!(stories.len(), expected, "the number of stories of {figure}");
}

#[test]
fn figure_2_the_rules_for_servers() {
    run_stories("figure-2-", 16);
}

#[test]
fn figure_3_the_guarantees() {
    run_stories("figure-3-", 5);
}

#[test]
fn figure_7_logs_that_a_new_leader_may_find() {
    run_stories("figure-7-", 2);
}

#[test]
fn figure_8_an_old_entry_on_a_majority_is_not_committed() {
    run_stories("figure-8-", 2);
}

#[test]
fn figure_13_snapshots() {
    run_stories("figure-13-", 2);
}

#[test]
fn dissertation_elections_and_membership() {
    run_stories("dissertation-3-10-", 3);
    run_stories("dissertation-4-1-", 2);
    run_stories("dissertation-4-2-1-", 1);
    run_stories("dissertation-4-2-2-", 1);
    run_stories("dissertation-4-2-3-", 3);
    run_stories("dissertation-6-2-", 2);
    run_stories("dissertation-9-6-", 2);
}

#[test]
fn dissertation_linearizable_reads() {
    run_stories("dissertation-6-4-", 7);
}

#[test]
fn dissertation_pipelining_and_kept_entries() {
    run_stories("dissertation-5-1-", 1);
    run_stories("dissertation-10-2-2-", 2);
}

#[test]
fn dissertation_client_sessions() {
    run_stories("dissertation-6-3-", 1);
}

#[test]
fn every_story_belongs_to_a_figure_or_a_section() {
    let figures = [
        "figure-2-",
        "figure-3-",
        "figure-7-",
        "figure-8-",
        "figure-13-",
        "dissertation-",
    ];
    for path in scripts() {
        assert!(
            figures.iter().any(|figure| name(&path).starts_with(figure)),
            "{}",
            path.display()
        );
    }
}
