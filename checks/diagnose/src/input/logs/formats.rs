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

use super::phrases::{PHRASES, Rule};
use super::wording;
use crate::secrets::is_secret_name;
use crate::systems::{SYSTEMS, Writer, regex};

/// Maximum number of wrappings around a line.
const DEPTH_MAX: usize = 8;

/// Fields of a line in JSON that are no part of its message.
const FRAME: [&str; 4] = ["logger", "stacktrace", "ts", "time"];

/// Colors, and the keys and values in etcd's requests: those of clients must not pass for messages, or be printed.
static NOISE: LazyLock<Regex> =
    LazyLock::new(|| regex(r#"\x1b\[[0-9;]*[A-Za-z]|(?:key|range_end|value):\\*"[^"]*""#));
/// The prefixes all at once, to find the one that matches; and one by one, to take it apart.
static PREFIXES: LazyLock<(RegexSet, Vec<Regex>)> = LazyLock::new(|| {
    let all: Vec<_> = SYSTEMS
        .prefixes
        .iter()
        .map(|prefix| regex(&format!("^(?:{})", prefix.regex)))
        .collect();
    (
        RegexSet::new(all.iter().map(Regex::as_str)).expect("each is valid"),
        all,
    )
});
static PEERS: LazyLock<[Vec<Regex>; 2]> = LazyLock::new(|| {
    [&SYSTEMS.peer_ids, &SYSTEMS.peer_addresses]
        .map(|list| list.iter().map(|text| regex(text)).collect())
});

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
    pub rules: Vec<&'static Rule>,
    /// The ID and the address of the other server that it speaks of.
    pub peer: [Option<String>; 2],
}

impl Entry {
    pub fn parse(line: &[u8]) -> Entry {
        // The first is much faster.
        let line = str::from_utf8(line).map_or_else(|_| String::from_utf8_lossy(line), Into::into);
        let mut entry = Entry {
            text: NOISE.replace_all(&line, "").trim_end().to_string(),
            ..Entry::default()
        };
        for _ in 0..DEPTH_MAX {
            let is_unwrapped = entry
                .unwrap_json()
                .or_else(|| entry.unwrap_prefix())
                .is_some();
            entry.is_known |= is_unwrapped;
            if !is_unwrapped || entry.writer.is_some() {
                break;
            }
        }
        let event = entry
            .text
            .contains("event={")
            .then(|| Event::from_log_line(line.trim()))
            .flatten();
        if entry.writer.is_none()
            && let Some(level) = wording::stated_level(&entry.text)
        {
            entry.level = level;
            entry.has_level = true;
            entry.has_other_format = event.is_none() && !entry.text.contains("raftlab");
        }
        if let Some(event) = &event {
            entry.has_level = true;
            (entry.text, entry.module, entry.is_known) =
                (event.to_string(), "raftlab".into(), true);
        }
        // The runtime of Go, and a server that cannot start, write no level.
        let is_last = ["panic: ", "fatal error: ", "Error ", "CRITICAL: "]
            .iter()
            .any(|start| entry.text.starts_with(start));
        let kind = event.map(|event| event.kind);
        if is_last && entry.level == Level::Info || matches!(kind, Some(EventKind::Panicked { .. }))
        {
            (entry.level, entry.is_known) = (Level::Fatal, true);
        }
        entry.read_wording();
        let program = entry.program.as_deref().unwrap_or_default();
        (entry.mentions, entry.rules) = PHRASES.search([&entry.text, &entry.module, program]);
        if let Some(EventKind::Stopping { .. }) = kind {
            entry
                .rules
                .extend(PHRASES.rules.iter().find(|rule| rule.topic == "shutdown"));
        }
        if entry.rules.iter().any(|rule| rule.message.is_about_peer()) {
            let find =
                |regex: &Regex| Some(regex.captures(&entry.text)?[1].chars().take(100).collect());
            entry.peer = PEERS.each_ref().map(|all| {
                all.iter()
                    .find(|it| it.is_match(&entry.text))
                    .and_then(find)
            });
        }
        entry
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

    fn unwrap_prefix(&mut self) -> Option<()> {
        let text = self.text.trim_start_matches([' ', '\0']);
        let at = PREFIXES.0.matches(text).iter().next()?;
        let (parts, names) = (
            PREFIXES.1[at].captures(text)?,
            PREFIXES.1[at].capture_names(),
        );
        let mut end = parts.get_match().end();
        for (name, part) in names
            .zip(parts.iter())
            .filter_map(|(name, part)| name.zip(part))
        {
            match name {
                "host" => self.host = Some(part.as_str().into()),
                "program" => self.program = Some(part.as_str().into()),
                "time" => {
                    self.time_us = self.time_us.or_else(|| time_us(part.as_str()));
                    // Python and Java write milliseconds after a comma, and no supported system does.
                    self.has_other_format |= part
                        .as_str()
                        .rsplit_once(',')
                        .is_some_and(|(_, rest)| rest.len() == 3);
                }
                "clock" => self.clock = Some(part.as_str().into()),
                "tag" => self.tag = Some(part.as_str().into()),
                "level" => {
                    self.level = Level::of(Some(part.as_str()));
                    self.has_level = true;
                }
                _ => end = part.start(),
            }
        }
        let start = self.text.len() - text[end..].trim_start_matches(' ').len();
        self.text.drain(..start);
        self.writer = SYSTEMS.prefixes[at].writer;
        self.has_unique_format = SYSTEMS.prefixes[at].unique;
        Some(())
    }

    fn unwrap_json(&mut self) -> Option<()> {
        let text = Some(self.text.trim_start()).filter(|text| text.starts_with("{\""))?;
        let Ok(mut fields) = serde_json::from_str::<Map<String, Value>>(text) else {
            // Terminals and pagers cut long lines off. What is left can still be searched.
            self.level = Level::of(text.strip_prefix("{\"level\":\""));
            self.has_level = text.starts_with("{\"level\":");
            self.writer = text.starts_with("{\"level\":").then_some(Writer::Etcd);
            self.text = text
                .replace("\":", "=")
                .replace(",\"", " ")
                .replace(['"', '\\'], "");
            return self.writer.map(drop);
        };
        self.writer = fields.contains_key("@message").then_some(Writer::Hashicorp);
        // logrus writes these fields. The supported systems use other libraries for JSON.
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
        // journalctl leaves out a long message, unless it has `--all`.
        if let Some(line) = take(&["MESSAGE", "log"]).filter(|line| line != "null") {
            (self.host, self.program) = (take(&["_HOSTNAME"]), take(&["SYSLOG_IDENTIFIER"]));
            // It writes one with colors as a list of bytes.
            let line = serde_json::from_str::<Vec<u8>>(&line)
                .map_or(line, |it| String::from_utf8_lossy(&it).into());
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
        self.text
            .extend(take(&["error"]).map(|error| format!(" error={error}")));
        for (name, value) in fields
            .into_iter()
            .filter(|(name, _)| !FRAME.contains(&name.as_str()))
        {
            // Without its quotes, only the first word of a secret could be recognized later.
            let value = words(value);
            let is_secret = value.contains(' ') && is_secret_name(&name);
            self.text
                .extend([" ", &name, "=", if is_secret { "***" } else { &value }]);
        }
        Some(())
    }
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
        // zap's `dpanic` marks what must never happen. Only a build for developers ends at it.
        if name
            .and_then(|name| name.get(..6))
            .is_some_and(|start| start.eq_ignore_ascii_case("dpanic"))
        {
            return Level::Error;
        }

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
        // journald counts microseconds, and others seconds. No date is after the year 5000.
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
