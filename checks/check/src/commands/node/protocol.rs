//! The requests and answers that `NODE.md` specifies.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Formatter, Write as _};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use raftlab_explorer::raft::{Entry, Progress, RaftState, Role};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A request to the program.
#[derive(Clone, PartialEq, Eq, Hash, Serialize)]
#[serde(tag = "op", rename_all = "lowercase")]
pub enum Request {
    Start { id: u64, nodes: Vec<u64> },
    Deliver { from: u64, message: Arc<Message> },
    Input { input: Input },
    Restart,
    View,
}

/// A message between nodes.
#[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    #[serde(flatten)]
    pub fields: BTreeMap<String, Value>,
}

/// An input, such as `timeout` or `remove 2`.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Input(String);

/// Answer to every request but `view`.
#[derive(Deserialize)]
pub struct Sent {
    /// Messages, each with its receiver.
    pub send: Vec<(u64, Arc<Message>)>,
    /// The answer as the program has printed it.
    #[serde(skip)]
    pub line: String,
}

/// Answer to `view`.
pub struct View {
    /// The fields that the properties read.
    pub raft: RaftState,
    pub inputs: Vec<Input>,
    /// All fields of the answer, also the program's own ones. Each line has a name, a tab and a value.
    fields: String,
}

/// The fields of a view that have a meaning for the checker.
#[derive(Deserialize)]
struct KnownFields {
    role: Role,
    term: u32,
    vote: Option<u64>,
    leader: Option<u64>,
    // No search gets near the limit of these two types. The properties allocate memory for each index.
    #[serde(default)]
    snapshot: u16,
    commit: u16,
    log: Vec<(u64, Value)>,
    #[serde(default)]
    progress: BTreeMap<u64, Progress>,
    inputs: Vec<Input>,
}

impl Input {
    /// Returns the first word, by which inputs are limited.
    pub fn name(&self) -> &str {
        self.0.split(' ').next().unwrap_or_default()
    }
}

impl Sent {
    /// Parses an answer in a cluster of `count` nodes.
    pub fn parse(line: &str, count: u64) -> Result<Sent, String> {
        let mut sent: Sent = serde_json::from_str(line).map_err(|error| error.to_string())?;
        sent.line = line.to_string();

        // A program that loops over a hash map of peers sends in a random order. No receiver can notice that, so sort
        // the messages by receiver to make such answers equal.
        sent.send.sort_by_key(|(to, _)| *to);
        match sent.send.iter().find(|(to, _)| !(1..=count).contains(to)) {
            Some((to, _)) => Err(format!("there is no node {to}")),
            None => Ok(sent),
        }
    }
}

impl View {
    /// Parses an answer. The order of its fields does not matter.
    pub fn parse(line: &str) -> serde_json::Result<View> {
        let mut fields = String::new();
        for (name, value) in serde_json::from_str::<BTreeMap<String, Value>>(line)? {
            let _ = writeln!(fields, "{name}\t{value}");
        }

        let known: KnownFields = serde_json::from_str(line)?;
        Ok(View {
            raft: known.raft(),
            inputs: known.inputs,
            fields,
        })
    }

    /// Returns the name and the text of each field.
    pub fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        self.fields.lines().filter_map(|line| line.split_once('\t'))
    }
}

impl PartialEq for View {
    fn eq(&self, other: &View) -> bool {
        self.fields == other.fields
    }
}

impl Eq for View {}

impl Hash for View {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.fields.hash(state);
    }
}

impl KnownFields {
    fn raft(&self) -> RaftState {
        let text = |value: &Value| {
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_string)
        };
        RaftState {
            role: self.role,
            term: self.term.into(),
            vote: self.vote.filter(|id| *id > 0),
            leader: self.leader.filter(|id| *id > 0),
            snapshot: self.snapshot.into(),
            log: self
                .log
                .iter()
                .map(|(term, value)| Entry::new(*term, text(value)))
                .collect(),
            commit: self.commit.into(),
            progress: self.progress.clone(),
        }
    }
}

impl Debug for Message {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.kind)?;
        if let Some(term) = self.term {
            write!(f, " term={term}")?;
        }
        for (name, value) in &self.fields {
            write!(f, " {name}={value}")?;
        }
        Ok(())
    }
}

impl Debug for Input {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Debug for View {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut view = f.debug_struct("View");
        for (name, text) in self.fields() {
            view.field(name, &format_args!("{text}"));
        }
        view.finish()
    }
}
