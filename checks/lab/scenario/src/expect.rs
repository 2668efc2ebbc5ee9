//! Expectations: what a scenario waits for.
//!
//! A new condition needs a variant of [`Expected`], a form in [`CONDITIONS`] and an arm of `Display`, all in this file.
//! The runner decides whether it is true.

use std::fmt;
use std::time::Duration;

use raftlab_common::suggest::unknown;
use raftlab_core::ServerId;
use serde::{Deserialize, Serialize};

use crate::command::optional_value;
use crate::words::{Form, Parsed, Time, Words};
use crate::{Mistake, SERVERS_MAX};

/// An expectation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expect {
    /// Condition.
    pub what: Expected,
    /// Timeout.
    pub within: Duration,
}

/// A condition of an expectation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Expected {
    /// A server is leader and a majority of its voters follow it. If a server is named, it is that one.
    Leader(Option<ServerId>),
    /// No leader has a majority behind it.
    NoLeader,
    /// All running servers follow the same leader, and have applied everything that was committed when the waiting
    /// began.
    AllCaughtUp,
    /// As [`AllCaughtUp`](Expected::AllCaughtUp), but only for servers in the leader's configuration.
    MembersCaughtUp,
    /// There is a leader, and every running member's queues and counts of pending work are at zero.
    MembersIdle,
    /// The leader's committed configuration has this many voters.
    Voters(u64),
    /// A request that was sent after the last fault or repair succeeds after the waiting began.
    RequestSucceeds,
    /// Until the timeout, this much time never passes without a successful request.
    RequestsSucceedEvery(Duration),
    /// Until the timeout, this server has applied all but at most this many of the committed entries.
    KeepsUp(ServerId, u64),
    /// This server runs, and sends no message until the timeout.
    Silent(ServerId),
    /// This server runs, and takes or installs at most this many snapshots until the timeout.
    FewSnapshots(ServerId, u64),
    /// The process of this server has ended.
    Down(ServerId),
    /// A client's request has this outcome.
    Outcome {
        /// Name of the request.
        name: String,
        /// Outcome.
        outcome: ExpectedOutcome,
    },
    /// A key has this value in the state machines of all running servers, or of one.
    Value {
        /// Key.
        key: String,
        /// Value; `None` if the key must not exist.
        value: Option<String>,
        /// The only server to look at.
        at: Option<ServerId>,
    },
    /// A server has truncated uncommitted entries that conflict with a leader's log.
    Truncated(ServerId),
    /// A server has installed a snapshot from a leader.
    Installed(ServerId),
    /// The same server stays leader in the same term until the timeout, and no server is in a higher term.
    SameLeader,
    /// This server stays leader in the same term until the timeout. Other servers may be in higher terms.
    StaysLeader(ServerId),
    /// Another server becomes leader at least this many times.
    LeaderChanges(u64),
    /// A leader is elected at least this many times. It may be the previous leader again.
    Elections(u64),
    /// Two servers are leaders at the same time, and each hears a majority of the voters that it knows.
    TwoLeaders,
    /// A held server has this state now, such as `term 2 vote n2 commit 1 log [1@1]`. Each other server still has the last
    /// one that was expected of it.
    State(ServerId, String),
}

/// The outcome of a client's request, as scenarios write it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExpectedOutcome {
    /// The request took effect.
    Done,
    /// The request had no effect, and never will.
    Failed,
    /// Unknown: the request may still take effect.
    Unknown,
    /// The value that was read; `None` if the key did not exist.
    Read(Option<String>),
}

/// Forms of conditions. A line has the first form whose keywords it has, each in its place. Words with a digit or a
/// capital letter stand for values, and the parser of the form gets only those.
pub const CONDITIONS: &[Form<Expected>] = &[
    Form::new(
        "leader [n1]",
        "a majority follows a leader, which must be n1 if that is named",
        |words| {
            let is_named = words.peek().is_some_and(|word| word.text != "within");
            let server = if is_named { Some(words.name()?) } else { None };
            Ok(Expected::Leader(server))
        },
    ),
    Form::new("no leader", "no leader has a majority behind it", |_| {
        Ok(Expected::NoLeader)
    }),
    Form::new(
        "1 leader change",
        "another server becomes leader",
        leader_changes,
    ),
    Form::new(
        "2 leader changes",
        "the leader changes twice",
        leader_changes,
    ),
    Form::new(
        "3 elections",
        "a leader is elected this often, even if it is the same server again",
        |words| {
            words
                .number("a number of elections", 1..=999)
                .map(Expected::Elections)
        },
    ),
    Form::new(
        "two leaders at once",
        "two leaders each hear from a majority of the voters that they know",
        |_| Ok(Expected::TwoLeaders),
    ),
    Form::new(
        "same leader",
        "the leader and its term stay the same; add a duration, such as `for 4s`",
        |_| Ok(Expected::SameLeader),
    ),
    Form::new(
        "all caught up",
        "all running servers follow one leader, and have applied all it has committed",
        |_| Ok(Expected::AllCaughtUp),
    ),
    Form::new(
        "members caught up",
        "like `all caught up`, but only for the members of the leader's configuration",
        |_| Ok(Expected::MembersCaughtUp),
    ),
    Form::new(
        "members idle",
        "no member has any queued or pending work",
        |_| Ok(Expected::MembersIdle),
    ),
    Form::new(
        "a request succeeds every 300ms",
        "no pause between successful requests is longer than this; add a duration, such as `for 5s`",
        |words| words.time().map(Expected::RequestsSucceedEvery),
    ),
    Form::new(
        "a request succeeds",
        "a request that was sent after the last fault succeeds",
        |_| Ok(Expected::RequestSucceeds),
    ),
    Form::new(
        "NAME done",
        "the request with this name took effect, or was a read that was answered",
        |words| outcome(words, ExpectedOutcome::Done),
    ),
    Form::new(
        "NAME failed",
        "the request had no effect, and never will",
        |words| outcome(words, ExpectedOutcome::Failed),
    ),
    Form::new(
        "NAME unknown",
        "the request may still take effect",
        |words| outcome(words, ExpectedOutcome::Unknown),
    ),
    Form::new(
        "NAME reads VALUE",
        "the read with this name returns this value, or `nothing`",
        |words| {
            Ok(Expected::Outcome {
                name: words.word("a name")?,
                outcome: ExpectedOutcome::Read(optional_value(words)?),
            })
        },
    ),
    Form::new(
        "KEY = VALUE [on n1]",
        "all running servers, or this one, have applied this value",
        |words| {
            let key = words.word("a key")?;
            let value = optional_value(words)?;
            let at = if words.take("on") && !words.take("all") {
                Some(words.name()?)
            } else {
                None
            };
            Ok(Expected::Value { key, value, at })
        },
    ),
    Form::new(
        "5 voters",
        "the committed configuration has this many voters",
        |words| {
            words
                .number("a number of voters", 1..=SERVERS_MAX)
                .map(Expected::Voters)
        },
    ),
    Form::new(
        "n1 stays leader",
        "like `same leader`, but other servers may be in higher terms",
        |words| words.name().map(Expected::StaysLeader),
    ),
    Form::new(
        "n1 lags at most 50 entries",
        "the server keeps up with the leader's commits; add a duration, such as `for 5s`",
        |words| {
            Ok(Expected::KeepsUp(
                words.name()?,
                words.number("a number of entries", 0..=1_000_000)?,
            ))
        },
    ),
    Form::new(
        "n1 silent",
        "the server runs, but sends no message; add a duration, such as `for 5s`",
        |words| words.name().map(Expected::Silent),
    ),
    Form::new(
        "n1 takes at most 3 snapshots",
        "the server takes or installs no more snapshots than this; add a duration, such as `for 5s`",
        |words| {
            Ok(Expected::FewSnapshots(
                words.name()?,
                words.number("a number of snapshots", 0..=1_000_000)?,
            ))
        },
    ),
    Form::new(
        "n1 has term STATE",
        "a held server has this state now, as in `term 2 vote n2 commit 1 log [1@1 2@1:x=1]`, and no other has changed; \
         this needs no `within`",
        |words| {
            let server = words.name()?;
            Ok(Expected::State(
                server,
                format!("term {}", words.take_all().join(" ")),
            ))
        },
    ),
    Form::new("n1 down", "the process has ended", |words| {
        words.name().map(Expected::Down)
    }),
    Form::new(
        "n1 truncated",
        "since its start, the server has removed entries that conflicted with a leader's",
        |words| words.name().map(Expected::Truncated),
    ),
    Form::new(
        "n1 installed a snapshot",
        "since its start, the server has installed a leader's snapshot",
        |words| words.name().map(Expected::Installed),
    ),
];

impl Expect {
    /// Parses what follows `expect`.
    pub(crate) fn parse(words: &mut Words<'_>) -> Parsed<Expect> {
        let first = words.peek().ok_or_else(|| words.missing("a condition"))?;
        let Some(form) = CONDITIONS.iter().find(|form| form.matches(words)) else {
            let patterns = CONDITIONS.iter().map(Form::required_part);
            let message = unknown("condition", first.text, patterns);
            return Err(Mistake::new(first.column, message));
        };

        // Remove the keywords, because the parser of the form expects only the values. Go backwards, so that the
        // positions of the remaining keywords stay valid.
        for (position, _) in form.keywords().into_iter().rev() {
            words.rest.remove(position);
        }
        let what = (form.parse)(words)?;
        if matches!(what, Expected::State(..)) {
            let within = Duration::ZERO;
            return Ok(Expect { what, within });
        }

        words.keyword(&[what.preposition()])?;
        let within = words.time()?;
        Ok(Expect { what, within })
    }
}

impl Form<Expected> {
    /// Returns the usage without its optional parts.
    fn required_part(&self) -> &'static str {
        self.usage.split(" [").next().unwrap_or_default()
    }

    /// Returns the words that do not stand for values, each with its position.
    fn keywords(&self) -> Vec<(usize, &'static str)> {
        let is_value =
            |word: &str| word.contains(|c: char| c.is_ascii_digit() || c.is_ascii_uppercase());
        let words = self.required_part().split(' ').enumerate();
        words.filter(|(_, word)| !is_value(word)).collect()
    }

    /// Returns whether the line has all keywords of this form, each in its place.
    fn matches(&self, words: &Words<'_>) -> bool {
        let word_at = |position: usize| words.rest.get(position).map(|word| word.text);
        let mut keywords = self.keywords().into_iter();
        keywords.all(|(position, keyword)| word_at(position) == Some(keyword))
    }
}

impl Expected {
    /// Returns whether the condition must be true all the time until the timeout. The others must be true once.
    pub fn is_lasting(&self) -> bool {
        use Expected::{
            FewSnapshots, KeepsUp, RequestsSucceedEvery, SameLeader, Silent, StaysLeader,
        };
        matches!(
            self,
            SameLeader
                | StaysLeader(_)
                | RequestsSucceedEvery(_)
                | KeepsUp(..)
                | Silent(_)
                | FewSnapshots(..)
        )
    }

    fn preposition(&self) -> &'static str {
        if self.is_lasting() { "for" } else { "within" }
    }

    /// Returns the server that the condition names.
    pub(crate) fn server(&self) -> Option<ServerId> {
        match *self {
            Expected::Leader(server) | Expected::Value { at: server, .. } => server,
            Expected::Down(server)
            | Expected::State(server, _)
            | Expected::StaysLeader(server)
            | Expected::KeepsUp(server, _)
            | Expected::Silent(server)
            | Expected::FewSnapshots(server, _)
            | Expected::Truncated(server)
            | Expected::Installed(server) => Some(server),
            _ => None,
        }
    }
}

fn leader_changes(words: &mut Words<'_>) -> Parsed<Expected> {
    words
        .number("a number of changes", 1..=999)
        .map(Expected::LeaderChanges)
}

fn outcome(words: &mut Words<'_>, outcome: ExpectedOutcome) -> Parsed<Expected> {
    Ok(Expected::Outcome {
        name: words.word("a name")?,
        outcome,
    })
}

impl fmt::Display for Expect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if matches!(self.what, Expected::State(..)) {
            return write!(f, "expect {}", self.what);
        }
        write!(
            f,
            "expect {} {} {}",
            self.what,
            self.what.preposition(),
            Time(self.within)
        )
    }
}

impl fmt::Display for Expected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Expected::Leader(None) => f.write_str("leader"),
            Expected::Leader(Some(server)) => write!(f, "leader {server}"),
            Expected::NoLeader => f.write_str("no leader"),
            Expected::AllCaughtUp => f.write_str("all caught up"),
            Expected::MembersCaughtUp => f.write_str("members caught up"),
            Expected::MembersIdle => f.write_str("members idle"),
            Expected::StaysLeader(server) => write!(f, "{server} stays leader"),
            Expected::Voters(voters) => write!(f, "{voters} voters"),
            Expected::RequestSucceeds => f.write_str("a request succeeds"),
            Expected::RequestsSucceedEvery(pause) => {
                write!(f, "a request succeeds every {}", Time(*pause))
            }
            Expected::KeepsUp(server, entries) => {
                write!(f, "{server} lags at most {entries} entries")
            }
            Expected::Silent(server) => write!(f, "{server} silent"),
            Expected::FewSnapshots(server, count) => {
                write!(f, "{server} takes at most {count} snapshots")
            }
            Expected::State(server, state) => write!(f, "{server} has {state}"),
            Expected::Down(server) => write!(f, "{server} down"),
            Expected::Outcome { name, outcome } => match outcome {
                ExpectedOutcome::Done => write!(f, "{name} done"),
                ExpectedOutcome::Failed => write!(f, "{name} failed"),
                ExpectedOutcome::Unknown => write!(f, "{name} unknown"),
                ExpectedOutcome::Read(value) => {
                    write!(f, "{name} reads {}", value.as_deref().unwrap_or("nothing"))
                }
            },
            Expected::Value { key, value, at } => {
                let value = value.as_deref().unwrap_or("nothing");
                match at {
                    Some(server) => write!(f, "{key} = {value} on {server}"),
                    None => write!(f, "{key} = {value} on all"),
                }
            }
            Expected::Truncated(server) => write!(f, "{server} truncated"),
            Expected::Installed(server) => write!(f, "{server} installed a snapshot"),
            Expected::SameLeader => f.write_str("same leader"),
            Expected::LeaderChanges(1) => f.write_str("1 leader change"),
            Expected::LeaderChanges(changes) => write!(f, "{changes} leader changes"),
            Expected::Elections(elections) => write!(f, "{elections} elections"),
            Expected::TwoLeaders => f.write_str("two leaders at once"),
        }
    }
}
