//! Bounds of a search: how many servers and terms there are, and how often each thing may happen.
//!
//! Bounds limit causes such as timeouts, proposals and crashes, never messages in flight. A limit on messages would
//! silently exclude executions, and with them violations.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use raftlab_core::{
    Compaction, Config, DiskIo, Entry, Features, Index, Lease, Limits, Options, ReadMode, Rule,
    ServerId, Span, Term, Voters,
};
use serde::Serialize;

use crate::kind::Kind;
use crate::listed::listed;

/// Limits of a search: the size of its world, how often each event may happen in one execution, at all servers
/// together, and the features of the servers.
///
/// The text form is one line, such as `3 servers · terms <= 2 · crashes <= 1`. Except for servers and terms, it leaves
/// out what equals [`Bounds::default`]. A comma can stand for the dot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "these are independent settings"
)]
pub struct Bounds {
    /// Number of servers.
    pub servers: usize,
    /// Number of servers that form the initial cluster, the lowest names first. `None` means all. The others may join
    /// later.
    pub initial_voters: Option<usize>,
    /// True if the search starts where `n1` leads term 1, its no-op is committed, and no message is in flight. That
    /// election does not count as a timeout.
    pub has_stable_leader: bool,
    /// Highest term. No server in this term starts another election.
    pub max_term: u64,
    /// Maximum number of election timeouts. `None` means that only `max_term` limits them.
    pub max_timeouts: Option<u32>,
    /// Maximum number of client commands.
    #[serde(rename = "max_commands")]
    pub max_proposals: u32,
    /// Maximum number of retries: a client proposes a command again because it got no response.
    pub max_resends: u32,
    /// Maximum number of heartbeat rounds: empty AppendEntries to all followers.
    pub max_heartbeats: u32,
    /// Maximum number of retry rounds: AppendEntries to lagging followers. A network that duplicates messages needs
    /// none.
    pub max_retries: u32,
    /// True if the retry timer of one follower may also fire on its own. Otherwise those of all followers fire together.
    pub single_retries: bool,
    /// Maximum number of times that a commit timer fires: empty AppendEntries to followers that lack only commitIndex.
    pub max_announcements: u32,
    /// Maximum number of times that a server handles two inputs with one output.
    pub max_groups: u32,
    /// Maximum number of crashes. A restart follows each crash at once.
    pub max_crashes: u32,
    /// Maximum number of faults that only a host bug causes, such as a damaged disk or a failed write.
    pub max_faults: u32,
    /// Maximum number of requested leadership transfers.
    pub max_transfers: u32,
    /// Maximum number of configuration changes.
    #[serde(rename = "max_changes")]
    pub max_config_changes: u32,
    /// True if the operator only adds servers: a learner joins, and becomes a voter before the next one joins.
    pub only_adds: bool,
    /// True if the operator may add a server again that was removed.
    pub returning_servers: bool,
    /// Maximum number of snapshots that servers take of their own state.
    pub max_compactions: u32,
    /// True if a server takes a snapshot when its driver asks for one, which is after every entry. Otherwise it takes
    /// one at any time.
    pub automatic_compaction: bool,
    /// Maximum number of snapshots that a server fails to write.
    pub max_failed_snapshots: u32,
    /// Maximum number of entries that a leader keeps behind its snapshot for a follower.
    pub max_kept: u32,
    /// Maximum number of reads.
    pub max_reads: u32,
    /// Maximum reading of each clock, in ticks. Clocks run only if leases are used.
    pub max_ticks: u32,
    /// Maximum difference between two clocks at any moment, in ticks.
    pub max_skew: u32,
    /// Maximum number of entries in one AppendEntries.
    pub max_entries: usize,
    /// Maximum number of entries in one snapshot chunk. Snapshots of the model consist of the applied entries.
    pub max_chunk: usize,
    /// Maximum size of a follower's window, in entries. At this many unacknowledged ones, in messages or in chunks, the
    /// leader stops sending. A configuration is larger than other entries, and may count as two.
    pub max_window: usize,
    /// Size of the window at first and after losses, from which it grows. `None` for a constant window.
    pub min_window: Option<usize>,
    /// Moment at which writes become durable.
    pub disk: Disk,
    /// Behavior of a leader while its own disk writes.
    pub disk_io: DiskIo,
    /// True if the state machine survives a crash, and tells the driver at the restart what it has applied.
    pub durable_state_machine: bool,
    /// Kind of network: whether it reorders or duplicates messages.
    pub network: NetworkKind,
    /// Optional features that all servers use, such as pre-vote, and their read mode.
    pub features: Features,
    /// Read mode of a server after its first restart: a restart is how an operator changes settings. `None` keeps the
    /// read mode of `features`.
    pub restart_reads: Option<ReadMode>,
}

/// Maximum number of servers.
pub(crate) const SERVERS_MAX: usize = 9;

/// Highest index in a world with reads. The engine has one byte for the cause of an action, and that of a read includes an index.
const READ_INDEX_MAX: Index = Index(200);

/// Function that returns the flag of one feature.
type Feature = fn(&mut Features) -> &mut bool;

/// Features by the names that bounds and the command line use.
pub const FEATURES: [(&str, Feature); 3] = [
    ("pre-vote", |features| &mut features.pre_vote),
    ("check-quorum", |features| &mut features.check_quorum),
    ("disregard-votes", |features| &mut features.disregard_votes),
];

/// Function that returns the field of one limit.
type Limit = fn(&mut Bounds) -> &mut u32;

/// Limits that are 0 by default, by their names in the text form.
const LIMITS: [(&str, Limit); 16] = [
    ("commands", |bounds| &mut bounds.max_proposals),
    ("resends", |bounds| &mut bounds.max_resends),
    ("heartbeats", |bounds| &mut bounds.max_heartbeats),
    ("retries", |bounds| &mut bounds.max_retries),
    ("announcements", |bounds| &mut bounds.max_announcements),
    ("groups", |bounds| &mut bounds.max_groups),
    ("crashes", |bounds| &mut bounds.max_crashes),
    ("faults", |bounds| &mut bounds.max_faults),
    ("transfers", |bounds| &mut bounds.max_transfers),
    ("changes", |bounds| &mut bounds.max_config_changes),
    ("compactions", |bounds| &mut bounds.max_compactions),
    ("failed snapshots", |bounds| {
        &mut bounds.max_failed_snapshots
    }),
    ("kept entries", |bounds| &mut bounds.max_kept),
    ("reads", |bounds| &mut bounds.max_reads),
    ("clock ticks", |bounds| &mut bounds.max_ticks),
    ("skew", |bounds| &mut bounds.max_skew),
];

/// Moment at which a server's writes become durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Disk {
    /// Writes are durable immediately. No crash can happen between a step and its writes.
    Atomic,
    /// Writes become durable in a separate step. Until then, messages that depend on the writes wait, and a crash keeps
    /// only some of the writes.
    Buffered,
}

listed! {
    /// The network types of stateright.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum NetworkKind {
        /// A set of all messages ever sent. Each may arrive at any time, several times, or never.
        Set = "duplicating",
        /// A multiset. Each message arrives at most once, in any order.
        Bag = "nonduplicating",
        /// One queue for each sender and receiver. Messages arrive in order, but the first message of a queue may be lost.
        Ordered = "ordered",
    }
}

/// An error in the text form of [`Bounds`] or [`NetworkKind`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("bounds: {0}")]
pub struct ParseBoundsError(String);

impl Default for Bounds {
    /// Returns bounds with three servers and one term, in which nothing but elections happens.
    fn default() -> Bounds {
        Bounds {
            servers: 3,
            initial_voters: None,
            has_stable_leader: false,
            max_term: 1,
            max_timeouts: None,
            max_proposals: 0,
            max_resends: 0,
            max_heartbeats: 0,
            max_retries: 0,
            max_crashes: 0,
            max_faults: 0,
            max_transfers: 0,
            max_config_changes: 0,
            only_adds: false,
            max_compactions: 0,
            max_reads: 0,
            max_ticks: 0,
            max_skew: 0,
            max_entries: 1,
            max_chunk: 1,
            max_announcements: 0,
            max_groups: 0,
            automatic_compaction: false,
            max_failed_snapshots: 0,
            max_kept: 0,
            max_window: 1,
            min_window: None,
            disk: Disk::Atomic,
            disk_io: DiskIo::Parallel,
            durable_state_machine: false,
            single_retries: false,
            returning_servers: false,
            network: NetworkKind::Set,
            features: Features::default(),
            restart_reads: None,
        }
    }
}

impl Bounds {
    /// Returns the names of all servers: `n1`, `n2` and so on.
    pub fn ids(&self) -> impl Iterator<Item = ServerId> + use<> {
        (1..=self.servers as u64).map(ServerId)
    }

    /// Returns an upper limit on the number of causes in one execution, such as timeouts, commands and crashes.
    pub fn causes(&self) -> u64 {
        let limits = crate::budgets::limits(self).into_iter().map(u64::from);
        limits.fold(self.max_term, u64::saturating_add)
    }

    /// Returns the voters of the initial configuration.
    pub fn voters(&self) -> Voters {
        Voters::new(self.ids().take(self.initial_voters.unwrap_or(self.servers)))
    }

    /// Returns the core's configuration for server `id`, with one rule disabled if `without` names it.
    ///
    /// # Panics
    ///
    /// If `id` is not in [`ids`](Bounds::ids), or if a message, a chunk or a window can hold nothing.
    pub fn config(&self, id: ServerId, without: Option<Rule>) -> Config {
        let voters = self.voters();
        let config = if voters.contains(id) {
            Config::new(id, voters)
        } else {
            Ok(Config::joining(id))
        };
        let config = config.and_then(|config| config.with_limits(self.limits()));
        let config = config
            .expect("valid bounds give a valid configuration")
            .with(self.features);
        match without {
            Some(rule) => config.without(rule),
            None => config,
        }
    }

    /// Returns the limits of the core, which counts bytes.
    fn limits(&self) -> Limits {
        let bytes = |entries: usize| entries as u64 * Entry::OVERHEAD_BYTES;
        // A command of the model has three bytes.
        let command_bytes = |entries: u64| entries * (Entry::OVERHEAD_BYTES + 3);

        // The core can limit a message by its number of entries or by its bytes. If no entry is larger than a command,
        // both have the same effect, and the model uses the limit in bytes for messages of several entries. A single
        // entry is sent even if it exceeds that limit, so a message of one entry has too little room for a command.
        let has_small_entries = self.max_config_changes + self.max_resends == 0;
        let (message_entries, message_bytes) = match self.max_entries {
            1 if has_small_entries => (1, bytes(1)),
            entries if has_small_entries => (usize::MAX, command_bytes(entries as u64)),
            entries => (entries, u64::MAX),
        };
        Limits {
            message_entries,
            message_bytes,
            chunk_bytes: bytes(self.max_chunk),
            window_bytes_min: bytes(self.min_window.unwrap_or(self.max_window)),
            window_bytes_max: bytes(self.max_window),
            kept_bytes: command_bytes(self.max_kept.into()),
        }
    }

    /// Returns the settings of a driver whose state machine has applied the entries up to `applied`. It has no deadlines:
    /// timers fire at any time.
    pub fn options(&self, applied: Index) -> Options {
        let compaction = self.automatic_compaction.then_some(Compaction::Entries(1));
        Options {
            timing: None,
            seed: 0,
            disk_io: self.disk_io,
            compaction,
            applied,
        }
    }

    /// Returns the number of elections that can start. `None` if only the highest term limits them.
    pub(crate) fn max_elections(&self) -> Option<u32> {
        if self.has_stable_leader && self.max_term == 1 {
            return Some(0);
        }
        Some(self.max_timeouts?.saturating_add(self.max_transfers))
    }

    /// Returns whether a server in this term may start an election.
    pub(crate) fn allows_election_after(&self, term: Term) -> bool {
        term.0 < self.max_term
    }

    /// Returns the features of a server that has restarted.
    pub(crate) fn restart_features(&self) -> Features {
        Features {
            reads: self.restart_reads.unwrap_or(self.features.reads),
            ..self.features
        }
    }

    /// Returns the lease settings of servers before a restart, or else those after it. `None` if neither uses leases:
    /// then servers have no clocks.
    pub fn lease(&self) -> Option<Lease> {
        self.features.lease().or(self.restart_features().lease())
    }

    /// Returns an upper bound for the length of any log: one no-op per term, plus all proposals, retries, reads and
    /// changes.
    pub(crate) fn max_index(&self) -> Index {
        let client_requests = [
            self.max_proposals,
            self.max_resends,
            self.max_reads,
            self.max_config_changes,
        ]
        .map(u64::from);
        Index(self.max_term.saturating_add(client_requests.iter().sum()))
    }

    /// Returns the field that limits how often this `kind` of action happens, if it is a plain count.
    pub fn limit_mut(&mut self, kind: Kind) -> Option<&mut u32> {
        match kind {
            Kind::Propose => Some(&mut self.max_proposals),
            Kind::Resend => Some(&mut self.max_resends),
            Kind::Heartbeat => Some(&mut self.max_heartbeats),
            Kind::Retry => Some(&mut self.max_retries),
            Kind::Announce => Some(&mut self.max_announcements),
            Kind::Group => Some(&mut self.max_groups),
            Kind::Crash => Some(&mut self.max_crashes),
            Kind::Fault => Some(&mut self.max_faults),
            Kind::Transfer => Some(&mut self.max_transfers),
            Kind::Change => Some(&mut self.max_config_changes),
            Kind::Compact => Some(&mut self.max_compactions),
            Kind::FailSnapshot => Some(&mut self.max_failed_snapshots),
            Kind::Read => Some(&mut self.max_reads),
            Kind::Deliver
            | Kind::Lose
            | Kind::Timeout
            | Kind::Contact
            | Kind::Quorum
            | Kind::Abandon
            | Kind::Store
            | Kind::Clock
            | Kind::Sync
            | Kind::Grant => None,
        }
    }

    /// Returns the bounds that differ from these in one respect: a limit is lower, or a setting has its default. They are
    /// the candidates for a simpler world that still shows a violation. Of each limit, the lowest value comes first. Some
    /// of the candidates may be [trivial](Bounds::trivial).
    pub fn lowered(&self) -> Vec<Bounds> {
        let mut all = Vec::new();
        let mut add = |change: &dyn Fn(&mut Bounds)| {
            let mut lower = self.clone();
            change(&mut lower);
            if lower != *self && !all.contains(&lower) {
                all.push(lower);
            }
        };

        // Remove a server, or return a setting to its default.
        add(&|bounds| {
            bounds.servers -= 1;
            bounds.initial_voters = self
                .initial_voters
                .filter(|voters| *voters < bounds.servers);
        });
        add(&|bounds| bounds.initial_voters = None);
        add(&|bounds| bounds.disk = Disk::Atomic);
        add(&|bounds| bounds.disk_io = DiskIo::Parallel);
        add(&|bounds| bounds.network = NetworkKind::Set);
        add(&|bounds| bounds.max_timeouts = None);
        add(&|bounds| bounds.restart_reads = None);
        add(&|bounds| bounds.features.reads = ReadMode::Index);
        add(&|bounds| bounds.single_retries = false);
        add(&|bounds| bounds.returning_servers = false);
        add(&|bounds| bounds.automatic_compaction = false);
        add(&|bounds| bounds.durable_state_machine = false);
        add(&|bounds| bounds.only_adds = false);
        for (_, feature) in FEATURES {
            add(&|bounds| *feature(&mut bounds.features) = false);
        }

        // A limit may be far too high, so halving it saves many attempts.
        let lower_values: [fn(u32) -> u32; 3] = [|_| 0, |max| max / 2, |max| max.saturating_sub(1)];
        for (_, limit) in LIMITS {
            for lower in lower_values {
                add(&|bounds| *limit(bounds) = lower(*limit(bounds)));
            }
        }
        add(&|bounds| bounds.max_term /= 2);
        add(&|bounds| bounds.max_term -= 1);
        add(&|bounds| bounds.min_window = None);
        let lower_sizes: [fn(usize) -> usize; 2] = [|_| 1, |max| max.div_ceil(2)];
        for lower in lower_sizes {
            add(&|bounds| bounds.max_entries = lower(bounds.max_entries));
            add(&|bounds| bounds.max_chunk = lower(bounds.max_chunk));
            add(&|bounds| bounds.max_window = lower(bounds.max_window));
        }
        all
    }

    /// Returns why a search within these bounds would be meaningless, or `None` if the bounds make sense.
    pub fn trivial(&self) -> Option<&'static str> {
        let has_too_many_voters = self
            .initial_voters
            .is_some_and(|voters| voters > self.servers);
        let has_too_large_window = self.min_window.is_some_and(|min| min > self.max_window);

        let reason = if has_too_many_voters {
            "more initial voters than servers"
        } else if self.initial_voters == Some(0) {
            "0 initial voters: no server can vote"
        } else if self.servers == 0 {
            "0 servers: there is nothing to explore"
        } else if self.max_term == 0 {
            "0 terms: no election can start, and nothing else happens without a leader"
        } else if self.max_timeouts == Some(0) && !self.has_stable_leader {
            "0 timeouts: no election can start"
        } else if self.max_chunk == 0 {
            "0 entries per chunk: no snapshot can be sent"
        } else if self.max_entries == 0 {
            "0 entries per message: nothing can be replicated"
        } else if self.max_window == 0 || self.min_window == Some(0) {
            "a window of 0 entries: nothing can be replicated"
        } else if has_too_large_window {
            "a first window that is larger than the largest one"
        } else if self.max_reads > 0 && self.max_index() > READ_INDEX_MAX {
            "reads and logs of more than 200 entries: allow fewer terms, commands or reads"
        } else {
            return None;
        };
        Some(reason)
    }
}

/// One part of the text form of [`Bounds`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BoundsPart {
    /// A limit with its name, such as `crashes <= 1`.
    Limit(&'static str, u64),
    /// A setting, such as `3 servers` or `pre-vote`.
    Setting(String),
    /// A kind of disk or network, such as `buffered disk`.
    Device(String),
}

impl Bounds {
    /// Returns the parts of the text form, in order. What has its default is left out.
    pub fn parts(&self) -> Vec<BoundsPart> {
        use BoundsPart::{Device, Limit, Setting};

        let mut parts = vec![Setting(match self.servers {
            1 => "1 server".into(),
            servers => format!("{servers} servers"),
        })];
        parts.extend(
            self.initial_voters
                .map(|voters| Setting(format!("{voters} initial voters"))),
        );
        parts.extend(
            self.has_stable_leader
                .then(|| Setting("from a stable leader".into())),
        );
        parts.push(Limit("terms", self.max_term));
        parts.extend(
            self.max_timeouts
                .map(|timeouts| Limit("timeouts", timeouts.into())),
        );

        // The tables give only mutable access, so read the values from a copy.
        let mut copy = self.clone();
        for (name, field) in LIMITS {
            let limit = *field(&mut copy);
            parts.extend((limit > 0).then_some(Limit(name, limit.into())));
        }

        // The maximum window must come first, because the parser checks the first window against the maximum.
        let sizes = [
            ("entries per message", self.max_entries),
            ("entries per chunk", self.max_chunk),
            ("window", self.max_window),
        ];
        for (name, entries) in sizes {
            parts.extend((entries != 1).then_some(Limit(name, entries as u64)));
        }
        parts.extend(
            self.min_window
                .map(|entries| Limit("first window", entries as u64)),
        );

        let setting = |name: &str| Setting(name.into());
        let switches = [
            (setting("additions only"), self.only_adds),
            (setting("removed servers return"), self.returning_servers),
            (setting("single retries"), self.single_retries),
            (setting("automatic compaction"), self.automatic_compaction),
            (Device("buffered disk".into()), self.disk == Disk::Buffered),
            (setting("inline writes"), self.disk_io == DiskIo::Inline),
            (setting("durable state machine"), self.durable_state_machine),
        ];
        for (part, is_on) in switches {
            parts.extend(is_on.then_some(part));
        }
        for (name, feature) in FEATURES {
            parts.extend(feature(&mut copy.features).then(|| setting(name)));
        }

        if self.features.reads != ReadMode::Index {
            parts.push(Setting(Reads(self.features.reads).to_string()));
        }
        if let Some(reads) = self.restart_reads {
            parts.push(Setting(format!("restarts with {}", Reads(reads))));
        }
        if self.network != NetworkKind::Set {
            parts.push(Device(format!("{} network", self.network)));
        }
        parts
    }
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let texts = self.parts().into_iter().map(|part| match part {
            BoundsPart::Limit(name, limit) => format!("{name} <= {limit}"),
            BoundsPart::Setting(text) | BoundsPart::Device(text) => text,
        });
        f.write_str(&texts.collect::<Vec<_>>().join(" · "))
    }
}

/// The text form of a read mode.
struct Reads(ReadMode);

impl fmt::Display for Reads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            ReadMode::Index => f.write_str("index reads"),
            ReadMode::Log => f.write_str("log reads"),
            ReadMode::Lease(Lease { promise, drift }) => {
                write!(f, "lease reads (promise {promise}, drift {drift})")
            }
        }
    }
}

impl Reads {
    fn parse(part: &str) -> Option<ReadMode> {
        match part {
            "index reads" => Some(ReadMode::Index),
            "log reads" => Some(ReadMode::Log),
            _ => {
                let settings = part
                    .strip_prefix("lease reads (promise ")?
                    .strip_suffix(')')?;
                let (promise, drift) = settings.split_once(", drift ")?;
                Some(ReadMode::Lease(Lease {
                    promise: Span(promise.parse().ok()?),
                    drift: Span(drift.parse().ok()?),
                }))
            }
        }
    }
}

impl FromStr for Bounds {
    type Err = ParseBoundsError;

    fn from_str(text: &str) -> Result<Bounds, ParseBoundsError> {
        Bounds::default().changed_by(text)
    }
}

impl Bounds {
    /// Returns these bounds with the values that a `text` in their written form gives, such as `terms <= 2 · pre-vote`.
    ///
    /// # Errors
    ///
    /// Returns the first part of the text that is invalid.
    pub fn changed_by(mut self, text: &str) -> Result<Bounds, ParseBoundsError> {
        // The settings of a lease have a comma of their own, within parentheses.
        let mut is_enclosed = false;
        let separates = |letter| {
            is_enclosed = letter == '(' || (is_enclosed && letter != ')');
            letter == '·' || (letter == ',' && !is_enclosed)
        };
        for part in text.replace("<=", " <= ").split(separates) {
            let part = part.split_whitespace().collect::<Vec<_>>().join(" ");
            self.read(&part)
                .ok_or_else(|| ParseBoundsError(format!("unknown bound `{part}`")))?;
        }
        Ok(self)
    }

    /// Parses one part of the text form, such as `crashes <= 1`, and sets its field. Returns `None` if the part is
    /// invalid.
    fn read(&mut self, part: &str) -> Option<()> {
        if let Some((name, limit)) = part.split_once(" <= ") {
            self.read_limit(name, limit)?;
        } else if let Some(servers) = part.trim_end_matches('s').strip_suffix(" server") {
            self.servers = parse_within(servers, 1..=SERVERS_MAX)?;
        } else if let Some(initial_voters) = part.strip_suffix(" initial voters") {
            self.initial_voters = Some(parse_within(initial_voters, 1..=SERVERS_MAX)?);
        } else if let Some(network) = part.strip_suffix(" network") {
            self.network = network.parse().ok()?;
        } else if let Some(reads) = Reads::parse(part) {
            self.features.reads = reads;
        } else if let Some(reads) = part.strip_prefix("restarts with ") {
            self.restart_reads = Some(Reads::parse(reads)?);
        } else if part == "from a stable leader" {
            self.has_stable_leader = true;
        } else if part == "additions only" {
            self.only_adds = true;
        } else if part == "buffered disk" {
            self.disk = Disk::Buffered;
        } else if part == "automatic compaction" {
            self.automatic_compaction = true;
        } else if part == "inline writes" {
            self.disk_io = DiskIo::Inline;
        } else if part == "durable state machine" {
            self.durable_state_machine = true;
        } else if part == "removed servers return" {
            self.returning_servers = true;
        } else if part == "single retries" {
            self.single_retries = true;
        } else if let Some((_, feature)) = FEATURES.iter().find(|(name, _)| *name == part) {
            *feature(&mut self.features) = true;
        } else {
            return None;
        }
        Some(())
    }

    /// Sets the limit with this name. Returns `None` if the name is unknown, or the number is invalid.
    fn read_limit(&mut self, name: &str, limit: &str) -> Option<()> {
        match name {
            "terms" => self.max_term = limit.parse().ok()?,
            "timeouts" => self.max_timeouts = Some(limit.parse().ok()?),
            "entries per message" => self.max_entries = parse_within(limit, 1..=usize::MAX)?,
            "entries per chunk" => self.max_chunk = parse_within(limit, 1..=usize::MAX)?,
            "window" => self.max_window = parse_within(limit, 1..=usize::MAX)?,
            "first window" => self.min_window = Some(parse_within(limit, 1..=self.max_window)?),
            _ => {
                let (_, field) = LIMITS.iter().find(|(known, _)| *known == name)?;
                *field(self) = limit.parse().ok()?;
            }
        }
        Some(())
    }
}

/// Parses a number, which must be in `range`.
fn parse_within(text: &str, range: RangeInclusive<usize>) -> Option<usize> {
    text.parse().ok().filter(|number| range.contains(number))
}

impl fmt::Display for NetworkKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for NetworkKind {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl FromStr for NetworkKind {
    type Err = ParseBoundsError;

    fn from_str(name: &str) -> Result<NetworkKind, ParseBoundsError> {
        let known = NetworkKind::ALL
            .into_iter()
            .find(|kind| kind.name() == name);
        known.ok_or_else(|| {
            ParseBoundsError(format!(
                "unknown network `{name}`: expected duplicating, nonduplicating or ordered"
            ))
        })
    }
}
