//! The formats of a line: what journald, syslog, Docker, Kubernetes and Talos wrap around it, and how servers write it.
//!
//! Wrappings nest in any order, so they are taken off one at a time until the server's own text is left.

use std::sync::LazyLock;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use raftlab_node::event::{Event, EventKind};
use raftlab_observe::System;
use raftlab_observe::metrics::count;
use regex::{Regex, RegexSet};
use serde_json::{Map, Value};

use super::phrases::{Matcher, PHRASES};
use super::wording;
use crate::names::{LogEvent, Topic};
use crate::secrets::is_secret_name;
use crate::systems::{SYSTEMS, Writer, regex};

/// Maximum number of wrappings around a line.
const DEPTH_MAX: usize = 8;

/// Fields of a line in JSON that are no part of its message.
const FRAME: [&str; 4] = ["logger", "stacktrace", "ts", "time"];

/// Colors, and the keys and values in etcd's requests: those of clients must not pass for messages, or be printed.
static NOISE: LazyLock<Regex> =
    LazyLock::new(|| regex(r#"\x1b\[[0-9;]*[A-Za-z]|(?:key|range_end|value):\\*"[^"]*""#));
/// The prefixes of lines one by one, to take a prefix apart.
static PREFIXES: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    SYSTEMS
        .prefixes
        .iter()
        .map(|prefix| regex(&format!("^(?:{})", prefix.regex)))
        .collect()
});
/// All [`PREFIXES`] as one set, which finds the matching prefix in a single pass.
static PREFIX_SET: LazyLock<RegexSet> =
    LazyLock::new(|| RegexSet::new(PREFIXES.iter().map(Regex::as_str)).expect("each is valid"));
/// The ways in which a line gives the ID of a peer, and its address.
static PEER_IDS: LazyLock<Vec<Regex>> =
    LazyLock::new(|| SYSTEMS.peer_ids.iter().map(|text| regex(text)).collect());
static PEER_ADDRESSES: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    SYSTEMS
        .peer_addresses
        .iter()
        .map(|text| regex(text))
        .collect()
});

/// Starts of the lines in which the runtime of Go, or a server that cannot start, ends without stating a level.
const FATAL_STARTS: [&str; 4] = ["panic: ", "fatal error: ", "Error ", "CRITICAL: "];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    #[default]
    Info,
    Warning,
    Error,
    Fatal,
}

/// Everything that a line says by itself.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent observations")]
pub struct Entry {
    /// The message. The fields of a line in JSON follow it as `key=value`.
    pub text: String,
    /// The part of the program that wrote the line, if it is not in the text.
    module: String,
    pub host: Option<String>,
    pub program: Option<String>,
    /// The name that a supervisor or the program itself has put in brackets.
    pub tag: Option<String>,
    /// The outermost time that has a year, in microseconds since 1970: wrappings give one to every line, in one zone.
    pub time_us: Option<u64>,
    /// The time of syslog, which has no year.
    pub clock: Option<String>,
    pub level: Level,
    /// True if the line states its level. Otherwise its words decide.
    pub has_level: bool,
    /// The duration of the slow request that it reports, in microseconds.
    pub slow_request_us: Option<u64>,
    pub writer: Option<Writer>,
    /// True if only its writer has this format, and true if no supported system has it.
    pub has_unique_format: bool,
    pub has_other_format: bool,
    /// True if any part of the line has a known format.
    pub is_known: bool,
    /// The systems that it mentions, and the messages of the table that it has.
    pub mentions: Vec<System>,
    pub matchers: Vec<&'static Matcher>,
    /// The ID and the address of the other server that it speaks of.
    pub peer_id: Option<String>,
    pub peer_address: Option<String>,
}

impl Entry {
    pub fn parse(line: &[u8]) -> Entry {
        // `from_utf8` is much faster, and nearly all lines are valid.
        let line = str::from_utf8(line).map_or_else(|_| String::from_utf8_lossy(line), Into::into);
        let mut entry = Entry {
            text: NOISE.replace_all(&line, "").trim_end().to_string(),
            ..Entry::default()
        };
        entry.unwrap_all();

        // raftlab's own servers log structured events.
        let event = if entry.text.contains("event={") {
            Event::from_log_line(line.trim())
        } else {
            None
        };
        if entry.writer.is_none()
            && let Some(level) = wording::stated_level(&entry.text)
        {
            entry.level = level;
            entry.has_level = true;
            entry.has_other_format = event.is_none() && !entry.text.contains("raftlab");
        }
        if let Some(event) = &event {
            entry.text = event.to_string();
            entry.module = "raftlab".into();
            entry.has_level = true;
            entry.is_known = true;
        }

        let event_kind = event.map(|event| event.kind);
        let is_crash = entry.level == Level::Info
            && FATAL_STARTS
                .iter()
                .any(|start| entry.text.starts_with(start));
        if is_crash || matches!(event_kind, Some(EventKind::Panicked { .. })) {
            entry.level = Level::Fatal;
            entry.is_known = true;
        }
        entry.read_wording();

        let program = entry.program.as_deref().unwrap_or_default();
        (entry.mentions, entry.matchers) = PHRASES.search([&entry.text, &entry.module, program]);
        if let Some(EventKind::Stopping { .. }) = event_kind {
            entry.matchers.extend(PHRASES.first_of(LogEvent::Shutdown));
        }
        if entry
            .matchers
            .iter()
            .any(|matcher| matcher.message.is_about_peer())
        {
            entry.peer_id = first_capture(&PEER_IDS, &entry.text);
            entry.peer_address = first_capture(&PEER_ADDRESSES, &entry.text);
        }
        entry
    }

    /// Returns whether the line has a message of this event.
    pub fn has(&self, event: LogEvent) -> bool {
        self.matchers
            .iter()
            .any(|matcher| matcher.topic == Topic::Event(event))
    }

    /// Takes off one wrapping after the other, until the text of the program that wrote the line is left.
    fn unwrap_all(&mut self) {
        for _ in 0..DEPTH_MAX {
            if self.unwrap_json().is_none() && self.unwrap_prefix().is_none() {
                return;
            }
            self.is_known = true;
            if self.writer.is_some() {
                return;
            }
        }
    }

    /// Returns whether the line is empty, or continues the line before.
    pub fn is_continued(&self) -> bool {
        self.text.is_empty() || self.text.trim_start_matches(' ').starts_with(['\t', '|'])
    }

    /// Raises the level if the words report a failure or a slow request.
    fn read_wording(&mut self) {
        if self.is_continued() {
            return;
        }

        let has_failed = !self.has_level && wording::reports_failure(&self.text);
        if has_failed || wording::reports_server_error(&self.text) {
            self.level = self.level.max(Level::Error);
        }

        self.slow_request_us = wording::slow_request_us(&self.text);
        if self.slow_request_us.is_some() {
            self.level = self.level.max(Level::Warning);
        }
    }

    /// Takes off a prefix of the table, and notes what it says. `None` if the text has none.
    fn unwrap_prefix(&mut self) -> Option<()> {
        let text = self.text.trim_start_matches([' ', '\0']);
        let index = PREFIX_SET.matches(text).iter().next()?;
        let captures = PREFIXES[index].captures(text)?;

        let mut prefix_end = captures.get_match().end();
        for (name, part) in PREFIXES[index].capture_names().zip(captures.iter()) {
            let (Some(name), Some(part)) = (name, part) else {
                continue;
            };
            let value = part.as_str();
            match name {
                "host" => self.host = Some(value.into()),
                "program" => self.program = Some(value.into()),
                "time" => {
                    self.time_us = self.time_us.or_else(|| time_us(value));
                    // Python and Java write milliseconds after a comma, and no supported system does.
                    self.has_other_format |= value
                        .rsplit_once(',')
                        .is_some_and(|(_, fraction)| fraction.len() == 3);
                }
                "clock" => self.clock = Some(value.into()),
                "tag" => self.tag = Some(value.into()),
                "level" => {
                    self.level = Level::of(Some(value));
                    self.has_level = true;
                }
                // Any other group is the start of the message.
                _ => prefix_end = part.start(),
            }
        }

        let message = text[prefix_end..].trim_start_matches(' ');
        let prefix_len = self.text.len() - message.len();
        self.text.drain(..prefix_len);
        self.writer = SYSTEMS.prefixes[index].writer;
        self.has_unique_format = SYSTEMS.prefixes[index].unique;
        Some(())
    }

    /// Reads a line in JSON: either a wrapping of journald or Docker, or a server's own line. `None` if it is neither.
    fn unwrap_json(&mut self) -> Option<()> {
        let text = self.text.trim_start();
        if !text.starts_with("{\"") {
            return None;
        }
        let Ok(mut fields) = serde_json::from_str::<Map<String, Value>>(text) else {
            return self.unwrap_cut_json();
        };

        self.writer = fields.contains_key("@message").then_some(Writer::Hashicorp);
        // This combination of fields is that of logrus, which none of the supported systems uses for JSON.
        self.has_other_format =
            fields.contains_key("msg") && fields.contains_key("time") && !fields.contains_key("ts");
        let mut take = |names: &[&str]| {
            names
                .iter()
                .find_map(|name| fields.remove(*name))
                .map(words)
        };
        let time = take(&["__REALTIME_TIMESTAMP", "ts", "@timestamp", "time"]);
        self.time_us = self.time_us.or_else(|| time_us(&time?));

        // A wrapping has the inner line in one field. Without `--all`, journalctl writes `null` in place of a long
        // line.
        if let Some(mut line) = take(&["MESSAGE", "log"]).filter(|line| line != "null") {
            self.host = take(&["_HOSTNAME"]);
            self.program = take(&["SYSLOG_IDENTIFIER"]);
            // journalctl writes a line with colors as a list of bytes.
            if let Ok(bytes) = serde_json::from_str::<Vec<u8>>(&line) {
                line = String::from_utf8_lossy(&bytes).into();
            }
            self.text = NOISE.replace_all(line.trim_end(), "").into();
            return Some(());
        }

        self.text = take(&["msg", "@message", "message"])?;
        let level = take(&["level", "@level"]);
        self.level = Level::of(level.as_deref());
        self.has_level = level.is_some();
        self.module = take(&["caller", "@module"]).unwrap_or_default();
        self.writer.get_or_insert(Writer::Etcd);

        // The error comes first, because a long line is shortened.
        if let Some(error) = take(&["error"]) {
            self.text.extend([" error=", &error]);
        }
        self.append_fields(fields);
        Some(())
    }

    /// Makes the rest of a line in JSON searchable after a terminal or a pager has cut it off. `None` unless it is etcd's.
    fn unwrap_cut_json(&mut self) -> Option<()> {
        let text = self.text.trim_start();
        let is_etcd = text.starts_with("{\"level\":");
        self.level = Level::of(text.strip_prefix("{\"level\":\""));
        self.has_level = is_etcd;
        self.writer = is_etcd.then_some(Writer::Etcd);
        self.text = text
            .replace("\":", "=")
            .replace(",\"", " ")
            .replace(['"', '\\'], "");
        is_etcd.then_some(())
    }

    /// Appends the fields of a line in JSON to its message, as `key=value`.
    fn append_fields(&mut self, fields: Map<String, Value>) {
        for (name, value) in fields {
            if FRAME.contains(&name.as_str()) {
                continue;
            }
            // Mask a secret with spaces now. The value loses its quotes here, so later only its first word would be
            // hidden.
            let value = words(value);
            let is_secret = value.contains(' ') && is_secret_name(&name);
            let shown = if is_secret { "***" } else { &value };
            self.text.extend([" ", &name, "=", shown]);
        }
    }
}

/// Returns up to 100 characters of what the first matching expression captures.
fn first_capture(regexes: &[Regex], text: &str) -> Option<String> {
    let regex = regexes.iter().find(|regex| regex.is_match(text))?;
    Some(regex.captures(text)?[1].chars().take(100).collect())
}

/// Returns a string without its quotes, and any other value as JSON.
fn words(value: Value) -> String {
    if let Value::String(text) = value {
        text
    } else {
        value.to_string()
    }
}

impl Level {
    pub(super) fn of(name: Option<&str>) -> Level {
        // zap's level `dpanic` marks what must never happen, but it ends the process only in a development build. So it
        // counts as an error, although it would be fatal by its name.
        if name
            .and_then(|name| name.get(..6))
            .is_some_and(|start| start.eq_ignore_ascii_case("dpanic"))
        {
            return Level::Error;
        }

        // The first letter is enough: warning; alert and error; critical, fatal and panic.
        match name
            .and_then(|name| name.bytes().next())
            .map(|letter| letter.to_ascii_lowercase())
        {
            Some(b'w') => Level::Warning,
            Some(b'a' | b'e') => Level::Error,
            Some(b'c' | b'f' | b'p') => Level::Fatal,
            _ => Level::Info,
        }
    }
}

/// Converts a time to microseconds since 1970. One without a zone counts as UTC.
fn time_us(text: &str) -> Option<u64> {
    if let Ok(number) = text.parse::<f64>() {
        // journald counts microseconds, and others count seconds. 1e11 seconds and 1e17 microseconds are both around
        // the year 5000. So a number above 1e11 is in microseconds, and one above 1e17 is not a time.
        return (number < 1e17).then(|| count(if number > 1e11 { number } else { number * 1e6 }));
    }
    let has_zone = text.ends_with('Z') || text.get(10..)?.contains(['+', '-']);
    let time: Timestamp = (text.replace('/', "-") + if has_zone { "" } else { "Z" })
        .parse()
        .ok()?;
    u64::try_from(time.as_microsecond()).ok()
}

/// Converts a time without a year, to the latest year in which it is not in the future.
pub fn clock_us(text: &str) -> Option<u64> {
    let tomorrow = TimeZone::UTC.to_datetime(Timestamp::now() + 24.hours());
    let in_year =
        |year: i16| DateTime::strptime("%Y %b %e %H:%M:%S%.f", format!("{year} {text}")).ok();
    let time = [0, 1]
        .into_iter()
        .filter_map(|ago| in_year(tomorrow.year() - ago))
        .find(|time| *time <= tomorrow)?;
    u64::try_from(TimeZone::UTC.to_timestamp(time).ok()?.as_microsecond()).ok()
}
