//! Logs of other systems: the plain and JSON formats of etcd and hashicorp/raft, and each of them as `journalctl`
//! prints it by default, with `-o json`, or with `-o export`.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use raftlab_node::event::{Event, EventKind};
use raftlab_node::role::RoleReason;
use raftlab_observe::{EventLine, Role};
use serde_json::Value;

use super::systems::System;

/// A line of a server's log that is evidence for or against a cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    /// Name of the server.
    pub server: String,
    /// Time of the line, in microseconds since 1970. 0 if unknown.
    pub at_us: u64,
    /// Place in the log: file and line number.
    pub place: String,
    /// Text of the line.
    pub says: String,
    /// Meaning of the line.
    pub kind: Kind,
}

/// Meaning of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The process panicked.
    Panic,
    /// The process was asked to shut down.
    Shutdown,
    /// A message came from another cluster, or from a server with other members.
    OtherCluster,
    /// The server learned that it was removed from the cluster.
    Removed,
    /// The server received a message about an election from another server.
    Heard,
    /// A follower answered the leader with a higher term.
    HigherTerm,
    /// The leader lost contact with a majority, and stepped down.
    NoQuorum,
    /// An fsync took longer than a second.
    SlowFsync,
    /// The server guesses that its disk is slow, because heartbeats were late.
    BlamesDisk,
    /// Heartbeats were late, and the server gives no reason.
    LateHeartbeat,
    /// An entry took longer than 100 ms to apply.
    SlowApply,
    /// Requests or messages were dropped because too many were waiting.
    QueueFull,
}

/// Parts of log lines, and their meaning. The first match counts.
const KINDS: &[(&str, Kind)] = &[
    ("cluster ID mismatch", Kind::OtherCluster),
    ("member count is unequal", Kind::OtherCluster),
    ("permanently removed from the cluster", Kind::Removed),
    ("MsgAppResp message with higher term from", Kind::HigherTerm),
    ("quorum is not active", Kind::NoQuorum),
    ("failed to contact quorum of nodes", Kind::NoQuorum),
    ("slow fdatasync", Kind::SlowFsync),
    ("wal: sync duration of", Kind::SlowFsync),
    ("likely from slow disk", Kind::BlamesDisk),
    ("failed to send out heartbeat on time", Kind::LateHeartbeat),
    ("apply request took too long", Kind::SlowApply),
    ("took too long (", Kind::SlowApply),
    ("too many requests", Kind::QueueFull),
    ("sending buffer is full", Kind::QueueFull),
    ("panicked at", Kind::Panic),
    ("panic: ", Kind::Panic),
    ("shutdown requested", Kind::Shutdown),
    ("received signal; shutting down", Kind::Shutdown),
    ("received terminated signal", Kind::Shutdown),
];

/// Fields of JSON logs that belong to the message, and how etcd's plain format writes them.
const FIELDS: [(&str, &str); 4] = [
    ("exceeded-duration", "late for "),
    ("error", ""),
    ("took", "took "),
    ("local-member-cluster-id", "local="),
];

/// The contents of a server's log.
#[derive(Clone, Debug, Default)]
pub struct Log {
    /// Name of the server: the host in an export of journald, else the name of the file.
    pub server: String,
    /// The system that wrote the log.
    pub system: System,
    /// IDs that the server had.
    pub ids: Vec<String>,
    /// Changes of the server's role and term.
    pub events: Vec<EventLine>,
    /// Leaders that the server has seen: time, ID and term.
    pub leaders: Vec<(u64, String, u64)>,
    /// Lines that are evidence.
    pub remarks: Vec<Remark>,
}

/// A parsed log line, the same for all formats.
struct Line {
    at_us: u64,
    host: Option<String>,
    text: String,
}

impl Remark {
    /// Returns by how much a heartbeat was late, if the line says so and it was a second or more.
    pub fn late_by(&self) -> Option<&str> {
        let late = self.says.split_once(" for ")?.1.split([',', ')']).next()?;
        let has_seconds = late.strip_suffix('s')?.ends_with(|last: char| last.is_ascii_digit());
        (matches!(self.kind, Kind::BlamesDisk | Kind::LateHeartbeat) && has_seconds).then_some(late)
    }
}

impl Kind {
    /// Finds the meaning of a log line.
    pub fn of(text: &str) -> Option<Kind> {
        KINDS.iter().find(|(part, _)| text.contains(part)).map(|(_, kind)| *kind)
    }
}

/// Returns whether a file is a log: one of its first lines has a known format.
pub fn is_log(text: &str) -> bool {
    text.starts_with("__CURSOR=") || text.lines().take(20).any(|line| parse(line).is_some())
}

/// Reads a log. `server` is the server's name, unless the log contains the name of its host.
pub fn read(file: &str, server: &str, text: &str) -> Log {
    let programs = [
        ("agent.server", System::Consul),
        ("storage.raft", System::Vault),
        ("nomad", System::Nomad),
        ("\"@message\"", System::Consul),
    ];
    let program = programs.iter().find(|(part, _)| text.contains(part));
    let system = program.map_or(System::Etcd, |(_, system)| *system);
    let mut log = Log { server: server.to_string(), system, ..Log::default() };
    let (mut term, mut last_us) = (0, 0);
    for (at, raw) in text.lines().enumerate() {
        if let Some(host) = raw.strip_prefix("_HOSTNAME=") {
            host.clone_into(&mut log.server);
        }
        let Some(Line { at_us, host, text }) = parse(raw) else { continue };
        if let Some(host) = host.filter(|_| log.remarks.is_empty() && log.events.is_empty()) {
            log.server = host;
        }
        // Some lines of etcd's plain format have only whole seconds. Within a second, keep the order of the lines.
        let at_us = if at_us / 1_000_000 == last_us / 1_000_000 { at_us.max(last_us) } else { at_us };
        last_us = at_us;
        log.raft(at_us, &text, &mut term);
        if let Some(kind) = Kind::of(&text) {
            let (server, place) = (log.server.clone(), format!("{file}:{}", at + 1));
            log.remarks.push(Remark { server, at_us, place, says: text, kind });
        }
    }
    for event in &mut log.events {
        event.event.server.clone_from(&log.server);
    }
    log
}

impl Log {
    /// Finds changes of role and term, and leaders.
    fn raft(&mut self, at_us: u64, text: &str, term: &mut u64) {
        let words: Vec<&str> = text.split_whitespace().collect();
        let after = |word: &str| {
            let at = words.iter().position(|own| *own == word)?;
            words.get(at + 1).copied()
        };
        let assigned = |name: &str| words.iter().find_map(|word| word.strip_prefix(name));
        let said = after("term").or_else(|| assigned("term=")).and_then(|term| term.parse().ok());
        let role = match words.as_slice() {
            [id, "became", role, "at", "term", ..] => {
                if !self.ids.iter().any(|known| known == id) {
                    self.ids.push((*id).to_string());
                }
                role.parse().ok()
            }
            // hashicorp/raft: `entering leader state`.
            _ => after("entering").and_then(|role| role.parse().ok()),
        };
        let elected = after("leader").filter(|_| text.contains("elected leader"));
        let leader = elected.or_else(|| after("to").filter(|_| text.contains("changed leader from")));
        if let (Some(leader), Some(term)) = (leader, said) {
            self.leaders.push((at_us, leader.to_string(), term));
        }
        if words.len() > 1 && text.contains("Vote") && after("from").is_some_and(|from| from != words[0]) {
            let (server, says) = (self.server.clone(), text.to_string());
            self.remarks.push(Remark { server, at_us, place: String::new(), says, kind: Kind::Heard });
        }
        let Some(role) = role else { return };
        *term = said.unwrap_or(*term);
        let from = self.events.last().and_then(EventLine::role).unwrap_or(Role::Follower);
        let event = Event {
            unix_us: at_us,
            server: String::new(),
            term: *term,
            kind: EventKind::Role { from, to: role, reason: RoleReason::Unknown },
        };
        self.events.push(EventLine { at_us, event });
    }
}

/// Parses a line of any known format.
fn parse(raw: &str) -> Option<Line> {
    let raw = raw.strip_prefix("MESSAGE=").unwrap_or(raw).trim();
    if !raw.starts_with('{') {
        return of_journalctl(raw).or_else(|| plain(raw));
    }
    let json: Value = serde_json::from_str(raw).ok()?;
    let field = |name: &str| json.get(name).and_then(Value::as_str);
    if let Some(message) = field("MESSAGE") {
        let at_us = field("__REALTIME_TIMESTAMP")?.parse().ok()?;
        let text = parse(message).map_or_else(|| message.to_string(), |line| line.text);
        return Some(Line { at_us, host: field("_HOSTNAME").map(str::to_string), text });
    }
    if let Some(message) = field("@message") {
        // hashicorp/raft.
        let term = json.get("term").map_or(String::new(), |term| format!(" term={term}"));
        return Some(Line {
            at_us: timestamp(field("@timestamp")?)?,
            host: None,
            text: format!("{message}{term}"),
        });
    }
    let at_us = match json.get("ts")? {
        Value::String(time) => timestamp(time)?,
        time => micros(Timestamp::from_microsecond(in_micros(time.as_f64()?)).ok()?)?,
    };
    let mut text = field("msg")?.to_string();
    for (name, prefix) in FIELDS {
        if let Some(value) = field(name) {
            text.extend([" (", prefix, value, ")"]);
        }
    }
    Some(Line { at_us, host: None, text })
}

/// Parses a line as `journalctl` prints it: `Jan 31 12:00:00 host etcd[12]: line`, where `line` has its own time.
fn of_journalctl(raw: &str) -> Option<Line> {
    let (start, line) = raw.split_once("]: ")?;
    let host = start.rsplit(' ').nth(1)?;
    Some(Line { host: Some(host.to_string()), ..parse(line)? })
}

/// Parses a plain line: `2026-01-31 12:00:00.123456 I | text`, `raft2026/01/31 12:00:00 INFO: text`, or
/// `2026-01-31T12:00:00.123Z [INFO]  text`. Times without a zone count as UTC.
fn plain(raw: &str) -> Option<Line> {
    let (date, rest) = raw.strip_prefix("raft").unwrap_or(raw).split_once(' ')?;
    let line = |at_us, rest: &str| {
        let text = rest.trim_start().split_once([' ', ':']).map_or(rest, |(_, text)| text);
        let text = text.trim_start_matches([' ', ':', '|', ']']).to_string();
        Some(Line { at_us, host: None, text })
    };
    if date.contains('T') {
        return line(timestamp(date)?, rest);
    }
    let (time, rest) = rest.split_once(' ')?;
    let time: DateTime = format!("{}T{time}", date.replace('/', "-")).parse().ok()?;
    line(micros(time.to_zoned(TimeZone::UTC).ok()?.timestamp())?, rest)
}

fn timestamp(text: &str) -> Option<u64> {
    micros(text.parse().ok()?)
}

fn micros(time: Timestamp) -> Option<u64> {
    u64::try_from(time.as_microsecond()).ok()
}

#[expect(clippy::cast_possible_truncation, reason = "seconds since 1970 stay far below 2^63 microseconds")]
fn in_micros(seconds: f64) -> i64 {
    (seconds * 1e6) as i64
}
