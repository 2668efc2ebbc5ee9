//! The stream of events that the viewer in the browser shows: `raftlab-events/2`.
//!
//! Counterexamples, simulated runs and live runs are described in the same way: the states of the servers at the start,
//! and then events. Each event says what happened, why, which messages were sent, and how the servers changed.
//! [`page`](crate::page) makes a page of a stream.
//!
//! Most fields that are empty, false or `None` are left out of the JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use raftlab_common::Verdict;
use serde::{Deserialize, Serialize};

use crate::decision::Decision;

/// Name and version of the format.
pub const SCHEMA: &str = "raftlab-events/2";

/// A stream of events, with everything that a page needs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Stream {
    /// Name and version of the format: [`SCHEMA`].
    pub schema: String,
    /// Short title for the browser's tab, such as the name of a rule or scenario.
    pub title: String,
    /// At most three sentences: what happened, why, and whether the guarantee held. The first is the headline.
    #[serde(default)]
    pub summary: Vec<String>,
    /// Explanation in a few sentences, which is folded at first. Names of scenarios are between backquotes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub about: String,
    /// Verdict, if there is one yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Badge>,
    /// Unit of all times.
    #[serde(default)]
    pub unit: Unit,
    /// Time that the viewer shows first. `None` means that of the last violation, or the start if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub focus: Option<u64>,
    /// Names of the servers, in the order in which they are drawn.
    pub servers: Vec<String>,
    /// States of the servers before the first event, by name.
    pub initial: BTreeMap<String, ServerState>,
    /// Messages that were already on their way at the start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub in_flight: Vec<Message>,
    /// Events, ordered by time.
    pub events: Vec<Event>,
    /// Faults that last for some time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
    /// The strength of the cluster over time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quorums: Vec<crate::quorum::Quorum>,
    /// Measurements over time, which the viewer shows as charts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub curves: Vec<Curve>,
    /// Notes about events that are left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Folded sections at the end of the page, such as the properties that hold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<Detail>,
    /// Whole description of the violation in the last state, with which [`draw`](crate::draw) ends.
    #[serde(skip)]
    pub ending: Option<String>,
    /// Events after the last step that lead to a violation of liveness, one per line.
    #[serde(skip)]
    pub sequel: Vec<String>,
}

/// The verdict as it is shown above everything else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Badge {
    /// Verdict.
    #[cfg_attr(test, ts(type = "string"))]
    pub name: Verdict,
    /// Explanation in a few words.
    pub text: String,
}

/// Unit of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Unit {
    /// Steps of the model, counted from 1. The start is at 0.
    #[default]
    Step,
    /// Microseconds since the start of the run.
    Us,
}

/// One event.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(rename = "StreamEvent"))]
pub struct Event {
    /// Time of the event, in [`Stream::unit`].
    pub at: u64,
    /// Kind of event.
    pub kind: Kind,
    /// Server where it happened. `None` if there is no single one, as for a lost message or a client's request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The event in one line.
    pub label: String,
    /// Reasons for the event. Each is a whole sentence without a full stop, which names both what happens and its cause:
    /// `n1 steps down, because n3 is in the newer term 2 (§5.1)`. For a fault in a real run: its consequence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub because: Vec<String>,
    /// The most important reason, without its section.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub main_reason: Option<String>,
    /// The most important decision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decision: Option<Decision>,
    /// A sentence that marks this as a faulty step, and says what is wrong with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mistake: Option<String>,
    /// Sections that the reasons are about: `§5.2` of the paper, or `D 9.6` of the dissertation.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub sections: BTreeSet<String>,
    /// Lines for the section "Every step in full", which is collapsed at first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
    /// Messages that the server sent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sent: Vec<Message>,
    /// Id of the message that arrived. A duplicated message can arrive several times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivered: Option<u64>,
    /// Id of the message that was lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped: Option<u64>,
    /// Time for which the election timer ran, if it fires in this event. In [`Stream::unit`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<u64>,
    /// True if the event restarts the election timer of its server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restarts_timer: bool,
    /// Periods at any server that have ended or have been renewed since the event before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub periods: Vec<Period>,
    /// Request that a client sends in this event, or that ends in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<Request>,
    /// New states of the servers that changed, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub after: BTreeMap<String, ServerState>,
    /// Mark on the slider, if the event has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        test,
        ts(type = "'commit' | 'election' | 'fault' | 'violation' | 'deletion'")
    )]
    pub mark: Option<Mark>,
    /// Property that is violated from here on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation: Option<Violation>,
    /// Lines with the values that the user has asked to see after this event.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub readings: Vec<String>,
    /// The event in the notation of traces, which [`draw`](crate::draw) prefers to the label.
    #[serde(skip)]
    pub notation: Option<String>,
    /// The most important reasons, for pictures with little room.
    #[serde(skip)]
    pub highlights: Vec<String>,
    /// True if the decision, or the lack of one, is known from the server's own code.
    #[serde(skip)]
    pub is_explained: bool,
}

impl Event {
    /// Returns the message that this event delivers, if one of the `senders` has sent it.
    pub(crate) fn message<'a>(&self, senders: &'a [Event]) -> Option<&'a Message> {
        let id = self.delivered?;
        senders
            .iter()
            .flat_map(|sender| &sender.sent)
            .rfind(|message| message.id == id)
    }
}

/// Something that takes time at a server. Durations are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Period {
    /// Name of the server.
    pub server: String,
    /// Kind of the period.
    pub kind: PeriodKind,
    /// Time from its end, or its last renewal, to the event that reports it.
    pub ago: u64,
    /// Time that it had lasted by then.
    pub lasted: u64,
    /// Time that was left of it then, by the server's own clock.
    pub left: u64,
}

/// Kind of a [`Period`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum PeriodKind {
    /// A slow write to the disk.
    Fsync,
    /// A leader may answer reads by itself.
    Lease,
    /// A follower elects no other leader.
    Promise,
}

/// Kind of an [`Event`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Kind {
    /// A message arrives.
    Deliver,
    /// A message is lost.
    Drop,
    /// A timer fires.
    Timeout,
    /// A client or an operator sends a request, or gets an answer.
    Client,
    /// A leader refuses the request of an operator.
    Refusal,
    /// A disk finishes its writes, or a server compacts its log.
    Disk,
    /// A server crashes. In the model, it restarts in the same step.
    Crash,
    /// A server starts, for the first time or again.
    Restart,
    /// A fault other than a crash, such as a partition, begins or ends.
    Fault,
    /// A server changes its role or term.
    Role,
    /// A server advances commitIndex.
    Commit,
    /// A server deletes entries that conflict with the leader's log.
    Truncate,
    /// A property is violated.
    Violation,
    /// Anything else.
    #[default]
    Other,
}

/// Mark of an event on the slider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Mark {
    /// An entry is committed for the first time.
    Commit,
    /// A server becomes leader.
    Election,
    /// A fault is injected.
    Fault,
    /// A property is violated.
    Violation,
}

/// A single request of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Request {
    /// Number of the client, which sends no other request.
    pub client: u64,
    /// The request in a few words: `write x = 1`.
    pub text: String,
    /// The answer in a few words. `None` in the event in which the request is sent.
    pub answer: Option<String>,
    /// The only server that gets the request. `None` if the client looks for the leader.
    pub server: Option<String>,
    /// True unless the request only reads.
    pub is_write: bool,
    /// Time since the request was sent, in microseconds.
    pub took_us: u64,
    /// True if the request has succeeded.
    pub is_done: bool,
    /// The write as a log shows it, such as `x=1`. `None` for a read, and for a write that depends on a condition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// Reason why the request has ended without success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
}

/// A violated property.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Violation {
    /// Name of the property.
    pub property: String,
    /// Description of the violation.
    pub text: String,
    /// Names of the servers that are involved.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<String>,
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Message {
    /// Number that is unique in the stream.
    pub id: u64,
    /// Sender.
    pub from: String,
    /// Receiver.
    pub to: String,
    /// Kind, such as `RequestVote`.
    pub kind: String,
    /// Term of the sender when it sent the message.
    pub term: u64,
    /// Content in at most 16 characters, such as `vote?`. The viewer writes it next to the message.
    pub label: String,
    /// Whole content, in the notation of traces.
    pub text: String,
    /// Names and values of its fields, with the names of the Raft paper. Empty if they are not known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<(String, String)>,
    /// True for an `AppendEntries` without entries.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_heartbeat: bool,
    /// True if it answers a request with no.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_refusal: bool,
    /// The label without its indexes, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plain_label: Option<String>,
}

impl Message {
    /// Returns the value of one of the [`fields`](Message::fields).
    pub fn field(&self, name: &str) -> Option<&str> {
        let (_, value) = self.fields.iter().find(|(field, _)| field == name)?;
        Some(value)
    }
}

impl fmt::Display for Message {
    /// Writes the message as traces do: `n2@1 → n1 VoteReply granted`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{} → {} {}", self.from, self.term, self.to, self.text)
    }
}

/// State of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct ServerState {
    /// Role.
    pub role: Role,
    /// Current term.
    pub term: u64,
    /// votedFor in the current term.
    pub vote: Option<String>,
    /// Leader, if the server knows one.
    pub leader: Option<String>,
    /// Servers that granted this candidate their vote, or this pre-candidate their pre-vote.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub votes: Vec<String>,
    /// matchIndex and nextIndex of each follower, if this server is the leader.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub progress: BTreeMap<String, Progress>,
    /// Log entries after the snapshot. A long run keeps only the newest ones, so that the stream stays small.
    pub log: Vec<LogEntry>,
    /// commitIndex.
    pub commit: u64,
    /// Index of the last entry that was applied since the process started.
    pub applied: u64,
    /// Commands that the state machine executed, with their indexes: `x=1 at 2`. Only in models with client retries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub executed: Vec<String>,
    /// State that would survive a crash.
    pub disk: Disk,
    /// Writes that are not synced yet, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unsynced: Vec<String>,
    /// First property that a step of this server violated, and how.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broken: Option<String>,
    /// Index of the last entry that the snapshot contains.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<u64>,
    /// The last entry that the snapshot claims to have, and those that it has, if they are known.
    #[serde(skip)]
    pub snapshot_contents: Option<String>,
    /// Configuration inside the snapshot, in the notation of `members`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_members: Option<String>,
    /// The servers of that configuration, for annotations.
    #[serde(skip)]
    pub snapshot_servers: Option<Members>,
    /// Last write to each key inside the snapshot. Empty if that is unknown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub snapshot_data: Vec<String>,
    /// Configuration that the server uses: `{n1 n2 | n3}` has two voters and a learner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<String>,
    /// Voters of that configuration.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub voters: Vec<String>,
    /// Learners of that configuration.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub learners: Vec<String>,
    /// Status of the process.
    #[serde(skip_serializing_if = "Status::is_running")]
    pub status: Status,
    /// True if the disk finishes no write.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub disk_stalled: bool,
}

/// Progress of a follower, as far as its leader knows.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Progress {
    /// matchIndex.
    pub matched: u64,
    /// nextIndex.
    pub next: u64,
}

impl Progress {
    /// Creates the progress of a follower from its matchIndex and nextIndex.
    pub fn new(matched: u64, next: u64) -> Progress {
        Progress { matched, next }
    }
}

/// Role of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Role {
    /// Follower.
    #[default]
    Follower,
    /// Follower that asks whether it could win an election.
    PreCandidate,
    /// Candidate.
    Candidate,
    /// Leader.
    Leader,
}

impl Role {
    /// Returns the name in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Role::Follower => "follower",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
        }
    }
}

/// Status of a server's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Status {
    /// Running.
    #[default]
    Running,
    /// Paused.
    Paused,
    /// Crashed or stopped.
    Down,
}

/// A Raft log entry, as the viewer shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct LogEntry {
    /// Index.
    pub index: u64,
    /// Term.
    pub term: u64,
    /// Kind of the content.
    pub kind: EntryKind,
    /// Content for people: a command, a configuration such as `{n1 n2 | n3}`, or `no-op`.
    pub value: String,
    /// True if the entry is on this server's disk.
    pub durable: bool,
    /// For a configuration: its difference from the one before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Box<MemberChange>>,
    /// What `value` stands for. Only annotations read it, so the page does not get it.
    #[serde(skip)]
    pub meaning: Meaning,
}

/// What a log entry does, as far as a picture depends on that.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Meaning {
    /// Nothing that a picture shows.
    #[default]
    Other,
    /// It writes to this key.
    Put(String),
    /// It deletes this key.
    Delete(String),
    /// It is this configuration.
    Members(Box<Members>),
}

/// The servers of a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// Voters.
    pub voters: Vec<String>,
    /// Learners.
    pub learners: Vec<String>,
}

impl Members {
    /// Writes the configuration for a sentence: `{n1 n2 and the learners n3}`.
    pub fn in_words(&self) -> String {
        let voters = self.voters.join(" ");
        match &self.learners[..] {
            [] => format!("{{{voters}}}"),
            learners => format!("{{{voters} and the learners {}}}", learners.join(" ")),
        }
    }
}

/// The difference between two configurations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct MemberChange {
    /// The change in a few words, such as "promote n4".
    pub text: String,
    /// Its effect, such as "3 → 4 voters".
    pub detail: String,
    /// New members.
    pub added: Vec<String>,
    /// Former members.
    pub removed: Vec<String>,
    /// The voters before and after the change, if they differ and are known.
    pub voters: Option<(Vec<String>, Vec<String>)>,
}

/// Kind of a [`LogEntry`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum EntryKind {
    /// The entry with which a leader begins its term.
    #[default]
    NoOp,
    /// A configuration, or a change of it.
    Configuration,
    /// The registration of a client.
    Session,
    /// A command that the viewer names.
    Command,
    /// One of the many writes of a load, which is not worth naming.
    Routine,
    /// The servers' own business, such as the address of a new member.
    Bookkeeping,
}

impl LogEntry {
    /// Returns the text of the entry if it is a client's write.
    pub fn write(&self) -> Option<String> {
        (self.kind == EntryKind::Command).then(|| self.value.clone())
    }
}

impl fmt::Display for LogEntry {
    /// Writes the entry as traces do: `1@1`, `2@1:x=1`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)?;
        if self.kind == EntryKind::NoOp {
            Ok(())
        } else {
            write!(f, ":{}", self.value)
        }
    }
}

/// State that would survive a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Disk {
    /// Current term on disk.
    pub term: u64,
    /// votedFor on disk, for the term on disk.
    pub vote: Option<String>,
    /// Log on disk, in the notation of traces: `[1@1 2@1:x=1]`.
    pub log: String,
}

/// A fault that lasts for some time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Fault {
    /// Kind: `down`, `pause`, `link`, `disk` or `clock`.
    pub kind: String,
    /// Time at which the fault starts.
    pub from: u64,
    /// Time at which the fault ends, or `None` if it has not ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<u64>,
    /// Description in one line.
    pub text: String,
    /// One or two words for the card of its server, or for the link between its two servers.
    pub tag: Option<String>,
    /// Line of a scenario that ends the fault, if there is one.
    pub repair: Option<String>,
    /// Names of the affected servers.
    #[serde(default)]
    pub servers: Vec<String>,
    /// Speed of a faulty clock, in percent of the correct one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<f64>,
    /// Links that carry no messages: sender and receiver.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cut: Vec<(String, String)>,
}

/// Measurements over time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Curve {
    /// True if the values only say yes or no.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_flag: bool,
    /// Title of the chart. Curves with the same chart are drawn together.
    pub chart: String,
    /// Name, such as that of a server or percentile.
    pub name: String,
    /// Unit of the values.
    pub unit: String,
    /// Times and values. A value of `None` interrupts the line.
    pub points: Vec<(u64, Option<f64>)>,
}

/// A folded section of text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Detail {
    /// Title.
    pub title: String,
    /// Lines.
    pub lines: Vec<String>,
    /// True if the section is not folded at first.
    #[serde(default)]
    pub is_open: bool,
}

impl Detail {
    /// Creates a section that is folded.
    pub fn new(title: &str, lines: Vec<String>) -> Detail {
        Detail {
            title: title.to_string(),
            lines,
            is_open: false,
        }
    }
}

impl Status {
    /// Returns whether the process is running.
    #[expect(
        clippy::trivially_copy_pass_by_ref,
        reason = "serde passes a reference"
    )]
    fn is_running(&self) -> bool {
        *self == Status::Running
    }
}

/// Reason why a request has not succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Failure {
    /// The client has given up, and does not know the outcome.
    NoAnswer,
    /// The server is not the leader.
    NotLeader,
    /// The server is down.
    Down,
    /// The write was never sent, because the client could not open a session.
    NoSession,
}

#[test]
fn the_page_has_these_types() {
    raftlab_testing::assert_saved(
        "src/viewer/stream.d.ts",
        &raftlab_testing::typescript::<Stream>(),
    );
}
