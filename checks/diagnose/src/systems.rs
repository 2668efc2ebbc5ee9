//! The table of systems: the formats of their logs, and their HTTP APIs. It is data: `systems.toml` explains its format.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use raftlab_observe::System;
use regex::Regex;
use serde::Deserialize;

use crate::names::CauseName;
use crate::table::{fill_in, parse};

pub static SYSTEMS: LazyLock<Systems> =
    LazyLock::new(|| parse("systems.toml", include_str!("systems.toml")));

#[derive(Deserialize)]
pub struct Systems {
    pub prefixes: Vec<Prefix>,
    pub peer_ids: Vec<String>,
    pub peer_addresses: Vec<String>,
    pub binary: Vec<(usize, Vec<u8>, String)>,
    parts: BTreeMap<String, String>,
    #[serde(rename = "systems")]
    pub apis: BTreeMap<System, Api>,
}

#[derive(Deserialize)]
pub struct Prefix {
    pub regex: String,
    pub writer: Option<Writer>,
    #[serde(default)]
    pub unique: bool,
}

/// The kind of program that writes lines in some format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Writer {
    Etcd,
    Hashicorp,
    /// A program that is no Raft server, or contains one among other parts.
    Other,
}

/// Everything about one system.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Api {
    pub marks: String,
    pub header: Option<String>,
    pub refused: String,
    pub probe: Option<(String, Vec<String>)>,
    pub status: Option<List>,
    pub health: Vec<Check>,
    pub members: Vec<List>,
    pub gossip: Option<List>,
    pub variables: BTreeMap<String, String>,
    pub flags: BTreeMap<String, String>,
    pub command_line: Option<(String, String)>,
    pub has_hashes: bool,
    pub words: BTreeMap<String, String>,
}

/// A request whose answer is read as rows.
#[derive(Deserialize)]
pub struct List {
    pub path: String,
    pub each: Option<String>,
    pub fields: BTreeMap<String, String>,
}

/// A part of a server's own health check.
#[derive(Deserialize)]
pub struct Check {
    pub path: String,
    pub at: String,
    pub fault: String,
    pub cause: Option<CauseName>,
    pub say: Option<String>,
}

pub fn api(system: System) -> &'static Api {
    &SYSTEMS.apis[&system]
}

/// Compiles an expression of a table, or of the code.
pub fn regex(text: &str) -> Regex {
    // Digits of other scripts would make every expression large and slow.
    let whole = fill_in(text, &SYSTEMS.parts).replace(r"\d", "[0-9]");
    Regex::new(&whole).unwrap_or_else(|error| panic!("{error}"))
}
