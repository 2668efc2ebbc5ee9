//! The requests and answers that `README.md` specifies.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Formatter, Write as _};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use raftlab_node::raft::{Applied, Configuration, Entry, Progress, RaftState, Role};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The request for the view. It changes nothing, and ends each batch of requests.
pub const VIEW_REQUEST: &str = "{\"op\":\"view\"}\n";

/// A request that can change a server.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Request {
    Start { id: u64, nodes: Vec<u64> },
    Deliver { from: u64, message: Arc<Message> },
    Input { input: Input },
    Restart,
}

/// A message between nodes. It is kept as text, because walks compare and hash messages in every step.
#[derive(PartialEq, Eq, Hash, Deserialize)]
#[serde(from = "MessageFields")]
pub struct Message {
    pub term: Option<u64>,
    /// The message as traces show it.
    pub text: String,
    /// The whole message, with its fields in a fixed order.
    json: String,
}

#[derive(Deserialize, Serialize)]
struct MessageFields {
    #[serde(rename = "type")]
    kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    term: Option<u64>,
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

/// An input, such as `timeout` or `remove 2`.
#[derive(Clone, PartialEq, Eq, Hash, Deserialize)]
pub struct Input(Arc<str>);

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
    configuration: Option<Configuration>,
    transfer: Option<u64>,
    applied: Option<Applied>,
    #[serde(default)]
    reads: Vec<Option<u64>>,
    inputs: Vec<Input>,
}

impl Request {
    /// Returns the line that the program reads.
    pub fn line(&self) -> String {
        let fields = match self {
            Request::Start { id, nodes } => {
                format!(r#""op":"start","id":{id},"nodes":{}"#, json!(nodes))
            }
            Request::Deliver { from, message } => {
                format!(r#""op":"deliver","from":{from},"message":{}"#, message.json)
            }
            Request::Input { input } => format!(r#""op":"input","input":{}"#, json!(*input.0)),
            Request::Restart => r#""op":"restart""#.to_string(),
        };
        format!("{{{fields}}}\n")
    }
}

impl Message {
    /// Returns the message that only tells its receiver of a later term.
    pub fn newer_term(term: u64) -> Message {
        Message::from(MessageFields {
            kind: "NewerTerm".into(),
            term: Some(term),
            others: BTreeMap::new(),
        })
    }
}

impl From<MessageFields> for Message {
    fn from(fields: MessageFields) -> Message {
        let mut text = fields.kind.clone();
        if let Some(term) = fields.term {
            let _ = write!(text, " term={term}");
        }
        for (name, value) in &fields.others {
            let _ = write!(text, " {name}={value}");
        }

        Message {
            json: serde_json::to_string(&fields).expect("keys are strings"),
            term: fields.term,
            text,
        }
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
        // Commands are compared by this text, so a string keeps its quotes if it could be mistaken for another value.
        let text = |value: &Value| match value.as_str() {
            Some(text) if serde_json::from_str::<Value>(text).is_err() => text.to_string(),
            _ => value.to_string(),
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
            configuration: self.configuration.clone(),
            transfer: self.transfer.filter(|id| *id > 0),
            applied: self.applied.clone(),
            reads: self.reads.clone(),
        }
    }
}

impl Debug for Message {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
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
