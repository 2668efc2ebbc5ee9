//! Facts that name servers, such as `n1 leads term 2`. A slide uses them to say what its caption claims.

use raftlab_viewer::stream::{LogEntry, Message, Role, ServerState, Status};

use super::moment::Moment;

/// A function that returns whether a fact is true of a server. It also gets the words that replace the pattern's other
/// placeholders.
type Check = fn(&Subject<'_>, &[String]) -> bool;

/// Each fact, with its pattern. Words in capitals are placeholders, and the first one is always the server.
#[rustfmt::skip]
const PATTERNS: &[(&str, Check)] = &[
    ("SERVER is down", |server, _| server.state.status == Status::Down),
    ("SERVER is running", |server, _| server.state.status != Status::Down),
    ("SERVER is cut off from SERVER", |server, words| server.now.is_cut(server.name, &words[0])),
    ("SERVER has a slow disk", |server, _| server.now.has_slow_disk(server.name)),
    ("SERVER leads term NUMBER", |server, words| server.has_role(Role::Leader, &words[0])),
    ("SERVER follows in term NUMBER", |server, words| server.has_role(Role::Follower, &words[0])),
    ("SERVER campaigns in term NUMBER", |server, words| server.has_role(Role::Candidate, &words[0])),
    ("SERVER asks for pre-votes in term NUMBER", |server, words| server.has_role(Role::PreCandidate, &words[0])),
    ("SERVER has voted for SERVER", |server, words| server.state.vote.as_ref() == Some(&words[0])),
    ("SERVER refuses to vote for SERVER", |server, words| server.refuses_vote(&words[0])),
    ("SERVER receives a heartbeat", |server, _| server.receives_heartbeat()),
    ("SERVER is sent the entries after index NUMBER", |server, words| server.is_sent_entries_after(&words[0])),
    ("SERVER has ENTRY", |server, words| server.entry(&words[0]).is_some()),
    ("SERVER lacks ENTRY", |server, words| server.entry(&words[0]).is_none()),
    ("SERVER has ENTRY on disk", |server, words| server.entry(&words[0]).is_some_and(|entry| entry.durable)),
    ("SERVER has committed index NUMBER", |server, words| is_number(server.state.commit, &words[0])),
    ("SERVER knows that SERVER has index NUMBER", |server, words| server.knows_match(&words[0], &words[1])),
    ("SERVER counts NUMBER voters", |server, words| is_number(server.state.voters.len() as u64, &words[0])),
    ("SERVER is a learner", |server, _| server.state.learners.contains(server.name)),
    ("SERVER has a snapshot up to index NUMBER", |server, words| is_number(server.state.snapshot.unwrap_or(0), &words[0])),
];

/// A pattern whose placeholders are filled in.
#[derive(Debug)]
pub struct NamedFact {
    text: String,
    check: Check,
    /// The words in place of the placeholders.
    words: Vec<String>,
}

/// The server that a fact is about.
struct Subject<'a> {
    now: &'a Moment<'a>,
    name: &'a String,
    /// State after the event.
    state: &'a ServerState,
}

pub fn patterns() -> impl Iterator<Item = &'static str> + Clone {
    PATTERNS.iter().map(|(pattern, _)| *pattern)
}

impl NamedFact {
    /// Returns the fact whose pattern matches `text`, if there is one.
    pub fn parse(text: &str) -> Option<NamedFact> {
        PATTERNS.iter().find_map(|(pattern, check)| {
            Some(NamedFact {
                words: placeholder_values(pattern, text)?,
                text: text.into(),
                check: *check,
            })
        })
    }

    /// Returns the fact's own text if it is true at this moment.
    pub fn evidence(&self, now: &Moment<'_>) -> Option<String> {
        let (name, other_words) = self.words.split_first()?;
        let state = now.after.get(name)?;
        let subject = Subject { now, name, state };
        (self.check)(&subject, other_words).then(|| self.text.clone())
    }
}

/// Returns the words of `text` that are in place of the pattern's placeholders, or `None` if the other words differ.
fn placeholder_values(pattern: &str, text: &str) -> Option<Vec<String>> {
    let mut words = text.split_whitespace();
    let mut values = Vec::new();
    for expected in pattern.split(' ') {
        let word = words.next()?;
        if matches!(expected, "SERVER" | "NUMBER" | "ENTRY") {
            values.push(word.to_string());
        } else if word != expected {
            return None;
        }
    }
    words.next().is_none().then_some(values)
}

impl Subject<'_> {
    fn has_role(&self, role: Role, term: &str) -> bool {
        let state = self.state;
        state.status != Status::Down && state.role == role && is_number(state.term, term)
    }

    /// Returns the last entry of the log with this content, such as `x=1` or `no-op`.
    fn entry(&self, value: &str) -> Option<&LogEntry> {
        self.state.log.iter().rfind(|entry| entry.value == value)
    }

    fn knows_match(&self, follower: &str, index: &str) -> bool {
        let progress = self.state.progress.get(follower);
        progress.is_some_and(|progress| is_number(progress.matched, index))
    }

    fn is_sent_entries_after(&self, index: &str) -> bool {
        let mut sent = self.now.event.sent.iter();
        sent.any(|message| message.to == *self.name && message.field("prevLogIndex") == Some(index))
    }

    /// An empty message that announces a commit does not count.
    fn receives_heartbeat(&self) -> bool {
        let changes_nothing = self.now.event.after.is_empty();
        changes_nothing && self.received().is_some_and(|message| message.is_heartbeat)
    }

    fn refuses_vote(&self, candidate: &String) -> bool {
        let request = self.received().filter(|message| message.from == *candidate);
        match request.map(|message| message.kind.as_str()) {
            Some("RequestVote") => self.state.vote.as_ref() != Some(candidate),
            // A pre-vote leaves no trace in the state.
            Some("PreVote") => self.now.event.sent.iter().any(|reply| reply.label == "no"),
            _ => false,
        }
    }

    /// Returns the message that the server receives in this event.
    fn received(&self) -> Option<&Message> {
        let id = self.now.event.delivered?;
        let earlier = &self.now.observed.stream.events[..self.now.position];
        let mut messages = earlier.iter().rev().flat_map(|event| &event.sent);
        let message = messages.find(|message| message.id == id)?;
        (message.to == *self.name).then_some(message)
    }
}

fn is_number(number: u64, word: &str) -> bool {
    word.parse() == Ok(number)
}
