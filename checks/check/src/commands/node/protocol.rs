//! The requests and answers that `NODE.md` specifies.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Formatter};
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
#[derive(PartialEq, Deserialize)]
pub struct Sent {
    /// Messages, each with its receiver.
    pub send: Vec<(u64, Arc<Message>)>,
}

/// Answer to `view`.
#[derive(PartialEq, Eq, Deserialize)]
pub struct View {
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
    pub inputs: Vec<Input>,
    /// Name and text of each field of the answer, also of the program's own ones.
    #[serde(skip)]
    fields: Vec<(String, String)>,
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
        let fields: BTreeMap<String, Value> = serde_json::from_str(line)?;
        let fields = fields
            .into_iter()
            .map(|(name, value)| (name, value.to_string()))
            .collect();
        Ok(View {
            fields,
            ..serde_json::from_str(line)?
        })
    }

    /// Returns the fields that the properties read.
    pub fn raft(&self) -> RaftState {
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

#[expect(
    clippy::missing_fields_in_debug,
    reason = "`fields` has all others as text"
)]
impl Debug for View {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut view = f.debug_struct("View");
        for (name, text) in &self.fields {
            view.field(name, &format_args!("{text}"));
        }
        view.finish()
    }
}
