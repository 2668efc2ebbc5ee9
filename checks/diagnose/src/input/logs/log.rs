//! The summary of one server's log: of each kind of line the first and the latest few, its changes of role, and its
//! warnings and errors, known or not.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fmt::{self, Display, Formatter};

use raftlab_observe::Role;

use super::formats::{Entry, Level, clock_us};
use super::phrases::Matcher;
use super::wording::is_about_contact;
use crate::input::RoleChange;
use crate::names::{CauseName, LogEvent, Topic};
use crate::secrets::{hide, shorten};
use crate::setup::Setup;

/// Number of bytes of a line that are kept, and that are printed.
const KEPT_BYTES: usize = 800;
const PRINTED_BYTES: usize = 240;
/// Number of words of a line that decide on its pattern.
const PATTERN_WORDS: usize = 15;

/// Maximum size of each collection of a log: kinds of lines, addresses, patterns of errors, changes of role.
const KINDS_MAX: usize = 200;
/// Number of lines that are kept of each kind.
const LINES_OF_A_KIND: usize = 20;
/// Number of moments that are kept of each pattern of errors, and number of transitions.
const MOMENTS_MAX: usize = 200;
const TRANSITIONS_MAX: usize = 2000;

/// The events by which a server shows that it has found the others, or that its leader or its peers have changed.
const CONTACT_EVENTS: [LogEvent; 9] = [
    LogEvent::HasLeader,
    LogEvent::Ready,
    LogEvent::Unsealed,
    LogEvent::PeerBack,
    LogEvent::PeerSeen,
    LogEvent::PeerRestarted,
    LogEvent::Replicating,
    LogEvent::Transfer,
    LogEvent::MemberLeft,
];

/// A line of a log, and where it is.
#[derive(Clone, Debug)]
pub struct Quote {
    /// File and line number.
    pub place: String,
    pub moment: Moment,
    pub text: String,
}

/// The time of a line in microseconds since 1970, or 0 if the log has none; and its number in its file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    pub at_us: u64,
    pub number: u64,
}

/// A line with a message of the table.
#[derive(Clone, Debug)]
pub struct LogLine {
    pub server: String,
    pub quote: Quote,
    pub matcher: &'static Matcher,
    /// The other server that the line speaks of, if the message has one.
    pub peer: Option<String>,
    /// Number of lines that this one stands for: itself, and those after it that were not kept.
    pub count: u64,
    /// True if later lines show that its cause has ended.
    pub is_over: bool,
}

/// Warnings or errors that differ only in their numbers, IDs and addresses. Unknown warnings may differ in names, too.
#[derive(Debug)]
pub struct Errors {
    pub first: Quote,
    pub count: u64,
    /// The moments of the latest of them.
    pub moments: VecDeque<Moment>,
    pub level: Level,
    /// The cause whose message they have, if the table knows them.
    pub cause: Option<CauseName>,
    pub is_about_contact: bool,
    /// The longest duration in microseconds, if they report slow requests.
    pub slowest_us: Option<u64>,
}

/// A regular change in the life of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transition {
    Start,
    Stop,
    /// It has found a leader or a peer, or a member has left in the regular way.
    Contact,
}

/// The lines of one server in one file.
#[derive(Debug, Default)]
pub struct Log {
    /// Name of the server: the host or pod in the lines, else the name of the file.
    pub server: String,
    /// Addresses of other servers, by their IDs.
    pub addresses: BTreeMap<String, String>,
    /// The latest changes of its role, and the latest leaders that it has seen, with IDs or addresses for names.
    pub role_changes: VecDeque<RoleChange>,
    pub leaders: VecDeque<RoleChange>,
    /// The last line, and the last that shows that the server worked.
    pub last: Moment,
    pub recovered: Option<Moment>,
    /// The last fatal line.
    pub fatal: Option<Quote>,
    /// The latest transitions, in the order of the file.
    pub transitions: VecDeque<(Moment, Transition)>,
    /// The warnings and errors, by their pattern.
    pub errors: HashMap<String, Errors>,
    /// The settings that the log shows.
    pub setup: Setup,
    kinds: HashMap<(usize, Option<String>), VecDeque<LogLine>>,
    /// True once a line had a time with a year.
    is_dated: bool,
    /// True if the latest transition has no time yet.
    is_transition_undated: bool,
    /// The latest time without a year, which is slow to convert.
    clock: Option<String>,
}

impl Log {
    pub fn new(server: &str) -> Log {
        Log {
            server: server.to_string(),
            ..Log::default()
        }
    }

    /// Adds the line with this number in a file. Of another program, only fatal errors count.
    pub(super) fn add(&mut self, entry: &Entry, file: &str, number: u64, is_foreign: bool) {
        let moment = self.advance(entry, number);
        let quote = || Quote {
            place: format!("{file}:{number}"),
            moment,
            text: shorten(&entry.text, KEPT_BYTES),
        };

        if entry.level == Level::Fatal {
            self.fatal = Some(quote());
            self.add_error(entry, moment, quote);
        } else if entry.level > Level::Info && !is_foreign && !entry.has(LogEvent::Harmless) {
            self.add_error(entry, moment, quote);
        }

        // Note what the line says about the server and its peers.
        self.add_transition(entry, moment);
        self.setup.read_line(&entry.text, entry.program.as_deref());
        if entry.has(LogEvent::Role) || entry.has(LogEvent::HasLeader) {
            self.add_role(moment.at_us, &entry.text);
        }
        if let (Some(id), Some(address)) = (&entry.peer_id, &entry.peer_address)
            && self.addresses.len() < KINDS_MAX
        {
            self.addresses.insert(id.clone(), address.clone());
        }

        // Keep the line once for each of its messages. Changes of role are already stored.
        for matcher in &entry.matchers {
            if matcher.topic == Topic::Event(LogEvent::Role) {
                continue;
            }
            let peer = if matcher.message.is_about_peer() {
                entry.peer_id.clone().or_else(|| entry.peer_address.clone())
            } else {
                None
            };
            self.keep(LogLine {
                server: String::new(),
                quote: quote(),
                matcher,
                peer,
                count: 1,
                is_over: false,
            });
        }
    }

    /// Counts a warning or an error with the earlier lines of the same pattern. `quote` is called only for the first.
    fn add_error(&mut self, entry: &Entry, moment: Moment, quote: impl Fn() -> Quote) {
        // The key starts with a class, so that slow requests and lines of a higher level are not counted together with
        // harmless lines that have the same words.
        let is_slow = entry.slow_request_us.is_some();
        let cause = entry
            .matchers
            .iter()
            .find_map(|matcher| matcher.topic.cause());
        let cause_name = cause.map(CauseName::as_str);
        let is_about_contact = entry.level < Level::Fatal && is_about_contact(&entry.text);
        let class = format!(
            "{:?},{is_slow},{cause_name:?},{is_about_contact}",
            entry.level
        );

        // An unknown warning counts only if it is repeated. So lines that differ only in names and values get the same
        // key.
        let key = if entry.level == Level::Warning && cause.is_none() {
            self.similar_key(format!("{class} {}", pattern(without_fields(&entry.text))))
        } else {
            format!("{class} {}", pattern(&entry.text))
        };
        let errors = self.errors.entry(key).or_insert_with(|| Errors {
            first: quote(),
            count: 0,
            moments: VecDeque::new(),
            level: entry.level,
            cause,
            is_about_contact,
            slowest_us: None,
        });

        errors.count += 1;
        errors.slowest_us = errors.slowest_us.max(entry.slow_request_us);
        if errors.moments.len() == MOMENTS_MAX {
            errors.moments.pop_front();
        }
        errors.moments.push_back(moment);
        self.forget_rare_errors();
    }

    /// Returns an existing key that differs from `key` in only a few words, or `key` itself if there is none.
    fn similar_key(&self, key: String) -> String {
        if self.errors.contains_key(&key) {
            return key;
        }
        self.errors
            .keys()
            .filter(|other| is_similar(&key, other))
            .min()
            .cloned()
            .unwrap_or(key)
    }

    /// Records the start, stop or contact that a line reports, if any.
    fn add_transition(&mut self, entry: &Entry, moment: Moment) {
        // HashiCorp's servers announce a start or a stop without a time. Such a transition gets the time of the next
        // line that has one.
        let has_time = entry.time_us.is_some() || entry.clock.is_some();
        if self.is_transition_undated
            && has_time
            && let Some((last, _)) = self.transitions.back_mut()
        {
            last.at_us = moment.at_us;
            self.is_transition_undated = false;
        }

        let kind = if entry.has(LogEvent::Started) {
            Transition::Start
        } else if entry.has(LogEvent::Shutdown) {
            Transition::Stop
        } else if CONTACT_EVENTS.into_iter().any(|event| entry.has(event)) {
            Transition::Contact
        } else {
            return;
        };

        // One stop or contact often has several lines, so those within a second are recorded only once.
        let is_same = |(last, last_kind): &(Moment, Transition)| {
            *last_kind == kind && kind != Transition::Start && moment.at_us < last.at_us + 1_000_000
        };
        if self.transitions.back().is_some_and(is_same) {
            return;
        }
        if self.transitions.len() == TRANSITIONS_MAX {
            self.transitions.pop_front();
        }
        self.transitions.push_back((moment, kind));
        self.is_transition_undated = kind != Transition::Contact && !has_time;
    }

    /// Returns the moments of the transitions of one kind.
    pub fn moments_of(&self, kind: Transition) -> impl Iterator<Item = Moment> {
        self.transitions
            .iter()
            .filter(move |(_, other)| *other == kind)
            .map(|(moment, _)| *moment)
    }

    /// Takes the lines with messages of the table, in the order of the file.
    pub fn take_lines(&mut self) -> Vec<LogLine> {
        let mut lines: Vec<LogLine> = self.kinds.drain().flat_map(|(_, lines)| lines).collect();
        lines.sort_by_key(|line| (line.quote.moment.number, line.matcher.topic.as_str()));
        lines
    }

    /// Advances the log to a new line, and returns that line's moment. A line without a time, such as a panic, gets the
    /// time of the line before.
    fn advance(&mut self, entry: &Entry, number: u64) -> Moment {
        if !self.is_dated
            && let Some(first_us) = entry.time_us
        {
            // This is the first line with a year. The year of the earlier lines was a guess, so correct those that
            // would now lie after this line.
            let kept = self
                .kinds
                .values_mut()
                .flatten()
                .map(|line| &mut line.quote);
            for quote in kept.chain(&mut self.fatal) {
                quote.moment.at_us = quote.moment.at_us.min(first_us);
            }
            self.is_dated = true;
        }

        let last_us = self.last.at_us;
        let mut at_us = entry.time_us.unwrap_or(last_us);
        if !self.is_dated
            && let Some(clock) = &entry.clock
            && entry.clock != self.clock
        {
            at_us = clock_us(clock).unwrap_or(last_us);
            self.clock = Some(clock.clone());
        }

        // Some lines of etcd's plain format have only whole seconds. Within a second, keep the order of the lines.
        if at_us / 1_000_000 == last_us / 1_000_000 {
            at_us = at_us.max(last_us);
        }
        self.last = Moment { at_us, number };
        self.last
    }

    /// Forgets the rarer half of the patterns if there are too many. One that comes back is counted a little too low.
    fn forget_rare_errors(&mut self) {
        if self.errors.len() > KINDS_MAX {
            // A flood of different warnings must not push out an error, or leave nothing at all.
            let rank = |errors: &Errors| (errors.level, errors.count, errors.first.moment.number);
            let mut ranks: Vec<_> = self.errors.values().map(rank).collect();
            ranks.sort_unstable();
            self.errors
                .retain(|_, errors| rank(errors) >= ranks[ranks.len() / 2]);
        }
    }

    /// Stores a line with the others of the same message and peer. If there are too many, the second oldest is dropped
    /// and added to the count of the oldest, so that the first line and the latest lines remain.
    fn keep(&mut self, line: LogLine) {
        let matcher = std::ptr::from_ref(line.matcher).addr();
        let mut kind = (matcher, line.peer.clone());
        if self.kinds.len() >= KINDS_MAX && !self.kinds.contains_key(&kind) {
            kind = (matcher, None);
        }

        let lines = self.kinds.entry(kind).or_default();
        if lines.len() >= LINES_OF_A_KIND
            && let Some(dropped) = lines.remove(1)
        {
            lines[0].count += dropped.count;
        }
        lines.push_back(line);
    }

    /// Notes a change of the server's role, or the election of a leader that it has seen.
    fn add_role(&mut self, at_us: u64, text: &str) {
        let words: Vec<&str> = text
            .split([' ', '=', '"'])
            .filter(|word| !word.is_empty())
            .collect();
        let after = |word: &str| Some(words.windows(2).find(|pair| pair[0] == word)?[1]);
        let before = |word: &str| Some(words.windows(2).find(|pair| pair[1] == word)?[0]);

        let stated_term = after("term")
            .and_then(|term| term.parse().ok())
            .filter(|term| *term < u64::MAX / 2);
        let last_term = self.role_changes.back().map_or(0, |last| last.term);
        let push = |changes: &mut VecDeque<RoleChange>, server: &str, role| {
            changes.drain(..changes.len().saturating_sub(KINDS_MAX));
            changes.push_back(RoleChange {
                at_us,
                server: shorten(server, PRINTED_BYTES),
                role,
                term: stated_term.unwrap_or(last_term),
                is_transfer: false,
            });
        };

        if let Some(role) = after("became").or(after("entering")) {
            // etcd: `ID became leader at term 2`. hashicorp/raft: `entering leader state: Node at ADDRESS`.
            let server = before("became").or(after("at")).unwrap_or(&self.server);
            if let Ok(role) = role.to_lowercase().parse() {
                push(&mut self.role_changes, server, role);
            }
        } else if stated_term.is_some()
            && let Some(leader) = after("to").or(after("leader"))
        {
            // etcd: `changed leader from ID to ID at term 2`, or `elected leader ID at term 2`.
            push(&mut self.leaders, leader, Role::Leader);
        }
    }
}

/// Returns the start of a line without its words that have a digit.
fn pattern(text: &str) -> String {
    let words = text.split([' ', '=', '"', '(', ')']);
    let words =
        words.filter(|word| !word.is_empty() && !word.bytes().any(|byte| byte.is_ascii_digit()));
    words.take(PATTERN_WORDS).collect::<Vec<_>>().join(" ")
}

/// Returns a line up to its first `name=value`, unless it starts with one.
fn without_fields(text: &str) -> &str {
    let before_value = text
        .split_once('=')
        .and_then(|(start, _)| start.rsplit_once(' '));
    before_value.map_or(text, |(message, _)| message)
}

/// Returns whether two keys have the same class, which is their first word, and two thirds of their other words.
fn is_similar(key: &str, other: &str) -> bool {
    let length = key.matches(' ').count();
    if key.split(' ').next() != other.split(' ').next() || other.matches(' ').count() != length {
        return false;
    }
    key.split(' ')
        .zip(other.split(' '))
        .filter(|(word, other)| word != other)
        .count()
        <= length / 3
}

impl LogLine {
    /// Returns whether the line has a message of this cause or event.
    pub fn is(&self, topic: impl Into<Topic>) -> bool {
        self.matcher.topic == topic.into()
    }

    pub fn at_us(&self) -> u64 {
        self.quote.moment.at_us
    }

    /// Returns the server at which the line locates its cause.
    pub fn at(&self) -> Option<&String> {
        if self.matcher.message.is_about_cluster() {
            return None;
        }
        if self.matcher.message.is_about_peer() {
            self.peer.as_ref()
        } else {
            Some(&self.server)
        }
    }

    /// Returns the word after the first of these labels that the line has.
    pub fn value(&self, labels: &[&str]) -> Option<&str> {
        let (_, rest) = labels
            .iter()
            .find_map(|label| self.quote.text.split_once(label))?;
        rest.split([' ', ',', ')']).next()
    }
}

/// Formats the line for people: without secrets, and not too long.
impl Display for Quote {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let words: Vec<&str> = self.text.split_whitespace().collect();
        write!(
            f,
            "{}: {}",
            self.place,
            shorten(&hide(&words.join(" "), &[]), PRINTED_BYTES)
        )
    }
}
