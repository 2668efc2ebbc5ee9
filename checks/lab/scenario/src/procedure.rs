//! Procedures of an operator: backups, new clusters, new addresses, and old machines that run again.
//!
//! A run tests one cluster at a time. `restore` and `new-cluster` end it, and begin the next one. A server that is not
//! part of the next cluster, or was removed, is an *old machine*: it keeps its disk and its flags, and `boot` starts it.

use std::fmt;

use raftlab_core::ServerId;
use serde::{Deserialize, Serialize};

use crate::words::{Form, Parsed, Word, Words, list};
use crate::{Mistake, SERVERS_MAX};

/// A procedure of an operator. Only the simulator carries these out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Procedure {
    /// Saves a backup: of the store if the server runs, and otherwise of its directory.
    SaveBackup(ServerId),
    /// Stops the cluster, and restores the last backup as a new cluster of these servers. Starts none of them.
    Restore(Vec<ServerId>),
    /// Stops the cluster, and sets up an empty one with the default token. Starts no server.
    NewCluster {
        /// Servers that get an empty disk.
        servers: Vec<ServerId>,
        /// Further initial voters, whose machines stay as they are.
        absent: Vec<ServerId>,
    },
    /// Stops these servers, gives them new addresses, and writes those into the flags of all servers.
    Relocate(Vec<ServerId>),
    /// Starts an old machine, unless it is running.
    Boot(ServerId),
    /// Stops an old machine, if it is running.
    Halt(ServerId),
}

/// Forms of procedures.
pub const PROCEDURES: &[Form<Procedure>] = &[
    Form::new(
        "save-backup n1",
        "saves a backup of a running server's store, or of a stopped server's directory",
        |words| words.name().map(Procedure::SaveBackup),
    ),
    Form::new(
        "restore n1,n2,n3",
        "stops the cluster, and restores the last backup as a new cluster of these servers; `start all` starts it",
        |words| {
            let servers = words.list(&[], Word::name)?;
            check_voters(&servers)?;
            Ok(Procedure::Restore(servers))
        },
    ),
    Form::new(
        "new-cluster n1,n2 [absent n3]",
        "stops the cluster, and sets up an empty one; an absent server is an initial voter too, but keeps its old disk",
        new_cluster,
    ),
    Form::new(
        "relocate n1,n2,n3",
        "stops these servers, gives them new addresses, and updates the flags of all servers",
        |words| words.list(&[], Word::name).map(Procedure::Relocate),
    ),
    Form::new(
        "boot n5",
        "starts an old machine: a server that was removed, or that belongs to an earlier cluster",
        |words| words.name().map(Procedure::Boot),
    ),
    Form::new("halt n5", "stops an old machine", |words| {
        words.name().map(Procedure::Halt)
    }),
];

impl Procedure {
    /// Returns the servers of the cluster that this procedure begins, or `None` if it begins none.
    pub fn founders(&self) -> Option<&[ServerId]> {
        match self {
            Procedure::Restore(servers) | Procedure::NewCluster { servers, .. } => Some(servers),
            _ => None,
        }
    }
}

fn new_cluster(words: &mut Words<'_>) -> Parsed<Procedure> {
    let servers = words.list(&["absent"], Word::name)?;
    let absent = words
        .after("absent", |words| words.list(&[], Word::name))?
        .unwrap_or_default();
    check_voters(&[&servers[..], &absent[..]].concat())?;
    Ok(Procedure::NewCluster { servers, absent })
}

/// Checks that these servers can be the initial voters of a cluster.
fn check_voters(voters: &[ServerId]) -> Parsed<()> {
    for (position, server) in voters.iter().enumerate() {
        if voters[..position].contains(server) {
            return Err(Mistake::new(1, format!("{server} is listed twice")));
        }
    }
    if voters.len() as u64 > SERVERS_MAX {
        return Err(Mistake::new(
            1,
            format!("a cluster has at most {SERVERS_MAX} initial voters"),
        ));
    }
    Ok(())
}

impl fmt::Display for Procedure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Procedure::SaveBackup(server) => write!(f, "save-backup {server}"),
            Procedure::Restore(servers) => write!(f, "restore {}", list(servers)),
            Procedure::NewCluster { servers, absent } if absent.is_empty() => {
                write!(f, "new-cluster {}", list(servers))
            }
            Procedure::NewCluster { servers, absent } => {
                write!(f, "new-cluster {} absent {}", list(servers), list(absent))
            }
            Procedure::Relocate(servers) => write!(f, "relocate {}", list(servers)),
            Procedure::Boot(server) => write!(f, "boot {server}"),
            Procedure::Halt(server) => write!(f, "halt {server}"),
        }
    }
}
