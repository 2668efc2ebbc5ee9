//! Logs of servers: the plain and JSON formats of etcd and hashicorp/raft, and each of them as `journalctl` prints it by
//! default, with `-o json`, or with `-o export`. No other module knows the wording of a log. That of raftlab does not matter:
//! its lines carry typed events.

use std::fmt::{self, Display, Formatter};

use jiff::Timestamp;
use raftlab_node::event::{Event, EventKind};
use raftlab_observe::metrics::count;
use raftlab_observe::{Role, System};
use serde_json::Value;

use super::RoleChange;

/// A line of a server's log that is evidence for or against a cause.
#[derive(Clone, Debug)]
pub struct LogLine {
    pub server: String,
    /// Time of the line, in microseconds since 1970.
    pub at_us: u64,
    /// File and line number.
    pub place: String,
    pub text: String,
    pub meaning: Meaning,
}

/// Meaning of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// The process panicked.
    Panic,
    /// The process was asked to shut down.
    Shutdown,
    /// A message came from another cluster, or from a server with other members.
    OtherCluster,
    /// The server learned that it was removed from the cluster.
    Removed,
    /// The server received a message about an election from another server.
    Vote,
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
    /// Requests or messages were dropped because too many were waiting.
    QueueFull,
}

/// Parts of the log lines of etcd and hashicorp/raft, and their meaning. The first match counts.
const PATTERNS: &[(&str, Meaning)] = &[
    ("cluster ID mismatch", Meaning::OtherCluster),
    ("member count is unequal", Meaning::OtherCluster),
    ("permanently removed from the cluster", Meaning::Removed),
    ("MsgAppResp message with higher term from", Meaning::HigherTerm),
    ("quorum is not active", Meaning::NoQuorum),
    ("failed to contact quorum of nodes", Meaning::NoQuorum),
    ("slow fdatasync", Meaning::SlowFsync),
    ("wal: sync duration of", Meaning::SlowFsync),
    ("likely from slow disk", Meaning::BlamesDisk),
    ("failed to send out heartbeat on time", Meaning::LateHeartbeat),
    ("too many requests", Meaning::QueueFull),
    ("sending buffer is full", Meaning::QueueFull),
    ("panic: ", Meaning::Panic),
    ("received signal; shutting down", Meaning::Shutdown),
    ("received terminated signal", Meaning::Shutdown),
];

/// Fields of JSON logs that belong to the message, and how etcd's plain format writes them.
const FIELDS: [(&str, &str); 4] = [
    ("exceeded-duration", "late for "),
    ("error", ""),
    ("took", "took "),
    ("local-member-cluster-id", "local="),
];

/// The contents of a server's log.
#[derive(Debug, Default)]
pub struct Log {
    /// Name of the server: the host in an export of journald, else the name of the file.
    pub server: String,
    /// The system that wrote the log.
    pub system: System,
    /// IDs that the server had.
    pub ids: Vec<String>,
    /// Changes of the server's role and term.
    pub role_changes: Vec<RoleChange>,
    /// Elections of leaders that the server has seen, with their IDs for names.
    pub leaders: Vec<RoleChange>,
    /// Lines that are evidence.
    pub lines: Vec<LogLine>,
}

/// A parsed log line, the same for all formats.
struct Entry {
    at_us: u64,
    host: Option<String>,
    text: String,
}

impl LogLine {
    /// Returns by how much a heartbeat was late, if the line says so and it was a second or more.
    pub fn late_by(&self) -> Option<&str> {
        let late = self.text.split_once(" for ")?.1.split([',', ')']).next()?;
        let has_seconds = late.strip_suffix('s')?.ends_with(|last: char| last.is_ascii_digit());
        (matches!(self.meaning, Meaning::BlamesDisk | Meaning::LateHeartbeat) && has_seconds).then_some(late)
    }

    /// Returns the ID of the server's own cluster, from a line about another cluster.
    pub fn cluster(&self) -> Option<&str> {
        let (_, rest) = self.text.split_once("local=").or_else(|| self.text.split_once("want "))?;
        rest.split(|letter: char| !letter.is_ascii_alphanumeric()).next()
    }

    /// Returns the server that answered with a higher term.
    pub fn sender(&self) -> Option<&str> {
        self.text.split_once("higher term from ")?.1.split(' ').next()
    }
}

impl Display for LogLine {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.text)
    }
}

/// Returns whether a file is a log: one of its first lines has a known format.
pub fn is_log(text: &str) -> bool {
    text.starts_with("__CURSOR=") || text.lines().take(20).any(|line| parse(line).is_some())
}

impl Log {
    /// Parses a log. `server` is the server's name, unless the log contains the name of its host.
    pub fn parse(file: &str, server: &str, text: &str) -> Log {
        let has_mark = |system: &System| system.profile().log_mark.is_some_and(|mark| text.contains(mark));
        let by_format = if text.contains("\"@message\"") { System::Consul } else { System::Etcd };
        let system = System::ALL.into_iter().find(has_mark).unwrap_or(by_format);
        let mut log = Log { server: server.to_string(), system, ..Log::default() };
        let mut last_us = 0;
        for (number, raw) in (1..).zip(text.lines()) {
            // A panic is written without a time.
            let host = raw.strip_prefix("_HOSTNAME=").map(str::to_string);
            let Entry { at_us, host, text } =
                parse(raw).unwrap_or(Entry { at_us: last_us, host, text: raw.trim().into() });
            log.server = host.unwrap_or(log.server);
            // Some lines of etcd's plain format have only whole seconds. Within a second, keep the order of the lines.
            last_us = if at_us / 1_000_000 == last_us / 1_000_000 { at_us.max(last_us) } else { at_us };
            let meaning = log.read(last_us, &text).map(|meaning| (meaning, text));
            if let Some((meaning, text)) = Event::from_log_line(raw).map_or(meaning, |event| of_event(&event))
            {
                let (server, place) = (server.to_string(), format!("{file}:{number}"));
                log.lines.push(LogLine { server, at_us: last_us, place, text, meaning });
            }
        }
        log
    }

    /// Notes changes of role and term, and leaders. Returns the meaning of the line, if it is evidence.
    fn read(&mut self, at_us: u64, text: &str) -> Option<Meaning> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let after = |word: &str| words.iter().copied().skip_while(|other| *other != word).nth(1);
        let term = after("term").or_else(|| words.iter().find_map(|word| word.strip_prefix("term=")));
        let term = term.and_then(|term| term.parse().ok());
        let change = |server: &str, role, term| RoleChange {
            at_us,
            server: server.into(),
            role,
            term,
            is_transfer: false,
        };
        let role = match words.as_slice() {
            [id, "became", role, "at", "term", ..] => {
                self.ids.push((*id).to_string());
                role.parse().ok()
            }
            // hashicorp/raft: `entering leader state`.
            _ => after("entering").and_then(|role| role.parse().ok()),
        };
        let last_term = self.role_changes.last().map_or(0, |last| last.term);
        self.role_changes.extend(role.map(|role| change("", role, term.unwrap_or(last_term))));
        let elected = after("leader").filter(|_| text.contains("elected leader"));
        let leader = elected.or_else(|| after("to").filter(|_| text.contains("changed leader from")));
        self.leaders.extend(leader.zip(term).map(|(id, term)| change(id, Role::Leader, term)));
        let is_vote = text.contains("Vote") && after("from").is_some_and(|from| from != words[0]);
        let known = PATTERNS.iter().find(|(part, _)| text.contains(part));
        known.map(|(_, meaning)| *meaning).or(is_vote.then_some(Meaning::Vote))
    }
}

/// Returns the meaning and the text of an event in the log of a raftlab server, if it is evidence.
fn of_event(event: &Event) -> Option<(Meaning, String)> {
    match event.kind {
        EventKind::Panicked { .. } => Some((Meaning::Panic, event.to_string())),
        EventKind::Stopping { .. } => Some((Meaning::Shutdown, event.to_string())),
        _ => None,
    }
}

/// Parses a line of any known format.
fn parse(raw: &str) -> Option<Entry> {
    let raw = raw.strip_prefix("MESSAGE=").unwrap_or(raw).trim();
    if !raw.starts_with('{') {
        return of_journalctl(raw).or_else(|| plain(raw));
    }
    let json: Value = serde_json::from_str(raw).ok()?;
    let field = |name: &str| json.get(name).and_then(Value::as_str);
    if let Some(message) = field("MESSAGE") {
        let at_us = field("__REALTIME_TIMESTAMP")?.parse().ok()?;
        let text = parse(message).map_or_else(|| message.to_string(), |entry| entry.text);
        return Some(Entry { at_us, host: field("_HOSTNAME").map(str::to_string), text });
    }
    let at_us = match json.get("ts").or(json.get("@timestamp"))? {
        Value::String(time) => timestamp(time)?,
        seconds => count(seconds.as_f64()? * 1e6),
    };
    let mut text = field("msg").or(field("@message"))?.to_string();
    text.extend(json.get("term").filter(|_| field("msg").is_none()).map(|term| format!(" term={term}")));
    text.extend(FIELDS.iter().filter_map(|(name, prefix)| Some(format!(" ({prefix}{})", field(name)?))));
    Some(Entry { at_us, host: None, text })
}

/// Parses a line as `journalctl` prints it: `Jan 31 12:00:00 host etcd[12]: line`, where `line` has its own time.
fn of_journalctl(raw: &str) -> Option<Entry> {
    let (start, line) = raw.split_once("]: ")?;
    Some(Entry { host: Some(start.rsplit(' ').nth(1)?.to_string()), ..parse(line)? })
}

/// Parses a plain line: `2026-01-31 12:00:00.123456 I | text`, `raft2026/01/31 12:00:00 INFO: text`, or
/// `2026-01-31T12:00:00.123Z [INFO]  text`. Times without a zone count as UTC.
fn plain(raw: &str) -> Option<Entry> {
    let (date, rest) = raw.strip_prefix("raft").unwrap_or(raw).split_once(' ')?;
    let (at_us, rest) = if date.contains('T') {
        (timestamp(date)?, rest)
    } else {
        let (time, rest) = rest.split_once(' ')?;
        (timestamp(&format!("{}T{time}Z", date.replace('/', "-")))?, rest)
    };
    let text = rest.trim_start().split_once([' ', ':']).map_or(rest, |(_, text)| text);
    Some(Entry { at_us, host: None, text: text.trim_start_matches([' ', ':', '|', ']']).to_string() })
}

fn timestamp(text: &str) -> Option<u64> {
    u64::try_from(text.parse::<Timestamp>().ok()?.as_microsecond()).ok()
}
