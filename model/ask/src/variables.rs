//! The variables of a server, and their values.

use std::fmt;

use raftlab_actors::Server;
use raftlab_common::sort::sort_short;
use raftlab_core::{Entry, Index, Payload, Progress, Role, ServerId, Term};
use serde::{Serialize, Serializer};

use crate::core_fields::Route;
use crate::types::{BOOL, ID, IDS, Item, KINDS, NUMBER, Order, ROLES, Type, Vocabulary};

/// A variable of a server.
#[derive(Debug)]
pub struct Variable {
    /// Name, as it follows `a.` in an expression.
    pub name: &'static str,
    pub(crate) of_type: Type,
    pub(crate) reader: Reader,
}

/// The source of a variable's value.
#[derive(Debug)]
pub(crate) enum Reader {
    Function(fn(&Server) -> Datum),
    /// A field of the core, with the type of its value or its items.
    Core(&'static Route, Item),
}

impl Variable {
    pub(crate) fn read(&self, server: &Server) -> Datum {
        match self.reader {
            Reader::Function(read) => read(server),
            Reader::Core(route, item) => route.read(server, item),
        }
    }
}

/// The value of a variable. It is serialized for reports.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(untagged)]
pub enum Datum {
    /// No value, because the variable belongs to another kind of step, message or role, or is an empty option.
    Absent,
    /// True or false.
    Bool(bool),
    /// A term or an index.
    Number(i64),
    /// A role, or the kind of a step or a message.
    Word(&'static str),
    /// A value of the core, as that prints it.
    Text(String),
    /// The id of a server, or null.
    Id(#[serde(serialize_with = "as_name")] Option<ServerId>),
    /// A log entry.
    Entry(#[serde(serialize_with = "as_fields")] Entry),
    /// A list. Ids are sorted, so equal sets are equal lists.
    List(Vec<Datum>),
    /// A value for each server.
    ByServer(#[serde(serialize_with = "as_map")] Vec<(ServerId, Datum)>),
}

const LOG: Type = Type::List(Item::Entry, Order::ByIndex);

/// The variables that the guide names, except `before` and `restarted`, which belong to a step.
// A table: name, type, and the function that reads the value.
#[rustfmt::skip]
pub const VARIABLES: &[Variable] = &[
    variable("currentTerm", NUMBER, |server| term(server.raft().term())),
    variable("term", NUMBER, |server| term(server.raft().term())),
    variable("votedFor", ID, |server| Datum::Id(server.raft().voted_for())),
    variable("log", LOG, |server| log(&*server.observed().entries())),
    variable("commitIndex", NUMBER, |server| index(server.raft().commit())),
    variable("lastApplied", NUMBER, |server| index(server.applied)),
    variable("nextIndex", Type::ByServer(Item::Number), next_indexes),
    variable("matchIndex", Type::ByServer(Item::Number), match_indexes),

    variable("id", ID, |server| Datum::Id(Some(server.raft().id()))),
    variable("role", Vocabulary::Role.word(), |server| Datum::Word(role(server))),
    variable("leader", BOOL, |server| Datum::Bool(role(server) == "leader")),
    variable("candidate", BOOL, |server| Datum::Bool(role(server) == "candidate")),
    variable("follower", BOOL, |server| Datum::Bool(role(server) == "follower")),
    variable("leaderId", ID, |server| Datum::Id(server.raft().leader())),
    variable("lastIndex", NUMBER, |server| index(server.raft().log().last().index)),
    variable("lastTerm", NUMBER, |server| term(server.raft().log().last().term)),
    variable("snapshotIndex", NUMBER, |server| index(server.raft().log().base().index)),
    variable("voters", IDS, |server| ids(server.raft().membership().voters().iter())),
    variable("learners", IDS, |server| ids(server.raft().membership().learners())),
    variable("ledTerms", Type::List(Item::Number, Order::Fixed), led_terms),
    variable("committed", LOG, committed),

    variable("disk.currentTerm", NUMBER, |server| term(server.disk.term)),
    variable("disk.term", NUMBER, |server| term(server.disk.term)),
    variable("disk.votedFor", ID, |server| Datum::Id(server.disk.voted_for)),
    variable("disk.log", LOG, |server| log(&*server.observed().durable_entries())),
    variable("disk.lastIndex", NUMBER, |server| index(server.disk.log.last().index)),
    variable("disk.lastTerm", NUMBER, |server| term(server.disk.log.last().term)),
    variable("disk.snapshotIndex", NUMBER, |server| index(server.disk.log.base().index)),
];

const fn variable(name: &'static str, of_type: Type, read: fn(&Server) -> Datum) -> Variable {
    Variable {
        name,
        of_type,
        reader: Reader::Function(read),
    }
}

/// Converts a term or an index. CEL has unsigned numbers, too, but cannot add a plain `1` to them.
pub(crate) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(crate) fn number(number: u64) -> Datum {
    Datum::Number(signed(number))
}

pub(crate) fn term(term: Term) -> Datum {
    number(term.0)
}

pub(crate) fn index(index: Index) -> Datum {
    number(index.0)
}

pub(crate) fn log<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Datum {
    Datum::List(entries.into_iter().cloned().map(Datum::Entry).collect())
}

pub(crate) fn ids(ids: impl Iterator<Item = ServerId>) -> Datum {
    let mut ids: Vec<_> = ids.map(Some).collect();
    sort_short(&mut ids, Ord::cmp);
    Datum::List(ids.into_iter().map(Datum::Id).collect())
}

/// Returns the entries that a server has ever applied, and those that it knows to be committed. A snapshot may cover the
/// latter before they are applied.
fn committed(server: &Server) -> Datum {
    let applied = &server.ghosts.applied;
    let observed = server.observed();
    let entries = observed.entries();
    let not_applied = entries.iter().skip(applied.len());
    let known = not_applied.take_while(|entry| entry.id.index <= server.raft().commit());
    log(applied.iter().chain(known))
}

/// Returns the `kind` of an entry.
pub(crate) fn kind_of(entry: &Entry) -> &'static str {
    let [no_op, command, config] = KINDS;
    match entry.payload {
        Payload::Noop => no_op,
        Payload::Command(_) => command,
        Payload::Membership(_) => config,
    }
}

fn led_terms(server: &Server) -> Datum {
    Datum::List(server.ghosts.led_terms.iter().copied().map(term).collect())
}

fn role(server: &Server) -> &'static str {
    let [follower, pre_candidate, candidate, leader] = ROLES;
    match server.raft().role() {
        Role::Follower { .. } => follower,
        Role::PreCandidate { .. } => pre_candidate,
        Role::Candidate { .. } => candidate,
        Role::Leader { .. } => leader,
    }
}

fn next_indexes(server: &Server) -> Datum {
    let own = server.raft().log().last().index.next();
    by_server(server, own, |progress| progress.next_index)
}

fn match_indexes(server: &Server) -> Datum {
    let own = server.disk.log.last().index;
    by_server(server, own, |progress| progress.match_index)
}

/// Returns an index for each follower of a leader, and for the leader itself. Any other server has none.
fn by_server(server: &Server, own: Index, of_follower: fn(&Progress) -> Index) -> Datum {
    let raft = server.raft();
    let mut indexes = Vec::new();
    if raft.is_leader() {
        indexes.push((raft.id(), own));
        indexes.extend(
            raft.all_progress()
                .map(|(id, progress)| (id, of_follower(progress))),
        );
        sort_short(&mut indexes, Ord::cmp);
    }
    let numbered = indexes.into_iter().map(|(id, last)| (id, index(last)));
    Datum::ByServer(numbered.collect())
}

#[expect(clippy::ref_option, reason = "serde passes a reference")]
fn as_name<S: Serializer>(id: &Option<ServerId>, serializer: S) -> Result<S::Ok, S::Error> {
    id.map(|id| id.to_string()).serialize(serializer)
}

fn as_map<S: Serializer>(values: &[(ServerId, Datum)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(values.iter().map(|(id, value)| (id.to_string(), value)))
}

fn as_fields<S: Serializer>(entry: &Entry, serializer: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Fields {
        index: i64,
        term: i64,
        kind: &'static str,
        content: String,
    }

    let fields = Fields {
        index: signed(entry.id.index.0),
        term: signed(entry.id.term.0),
        kind: kind_of(entry),
        content: entry.payload.to_string(),
    };
    fields.serialize(serializer)
}

impl Datum {
    /// Returns the number of log entries in this value.
    pub(crate) fn entries(&self) -> usize {
        match self {
            Datum::Entry(_) => 1,
            Datum::List(items) => items.iter().map(Datum::entries).sum(),
            _ => 0,
        }
    }
}

impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Datum::Absent => f.write_str("(absent)"),
            Datum::Bool(value) => write!(f, "{value}"),
            Datum::Number(number) => write!(f, "{number}"),
            Datum::Word(word) => write!(f, "\"{word}\""),
            Datum::Text(text) => f.write_str(text),
            Datum::Id(Some(id)) => write!(f, "{id}"),
            Datum::Id(None) => f.write_str("null"),
            Datum::Entry(entry) => write!(f, "{entry}"),
            Datum::List(items) => {
                let items: Vec<_> = items.iter().map(Datum::to_string).collect();
                write!(f, "[{}]", items.join(" "))
            }
            Datum::ByServer(indexes) => {
                let pairs: Vec<_> = indexes
                    .iter()
                    .map(|(id, index)| format!("{id}: {index}"))
                    .collect();
                write!(f, "{{{}}}", pairs.join(", "))
            }
        }
    }
}
