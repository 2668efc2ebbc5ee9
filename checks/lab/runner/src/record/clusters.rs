//! The clusters of a run. Most runs have one. `restore` and `new-cluster` end it, and begin the next.

use std::collections::BTreeMap;
use std::ops::Range;

use raftlab_core::ServerId;
use raftlab_scenario::Procedure;
use serde::{Deserialize, Serialize};

use super::{Change, ChangeKind, Fact, Record};

/// A backup that an operator has saved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// Server that it was taken from.
    pub server: ServerId,
    /// Position of that server's cluster among those of the run, from 0.
    pub cluster: usize,
    /// Last time at which that server had everything that its cluster had committed, in microseconds.
    pub complete_until_us: u64,
    /// Keys and values in the backup.
    pub values: BTreeMap<String, String>,
}

/// One cluster of a run.
#[derive(Clone, Debug)]
pub struct ClusterLife<'a> {
    /// Period in which it was the cluster under test, in microseconds.
    pub period_us: Range<u64>,
    /// Backup that it was restored from; `None` if it began empty.
    pub backup: Option<&'a Backup>,
}

impl Change {
    /// Returns the procedure of an operator, if the change is one.
    pub fn procedure(&self) -> Option<&Procedure> {
        match &self.kind {
            ChangeKind::Procedure(procedure) => Some(procedure),
            _ => None,
        }
    }

    /// Returns whether the change ends a cluster, and begins the next one.
    pub fn begins_cluster(&self) -> bool {
        self.procedure()
            .is_some_and(|procedure| procedure.founders().is_some())
    }
}

impl Record {
    /// Returns the clusters of the run, in order. There is at least one.
    pub fn clusters(&self) -> Vec<ClusterLife<'_>> {
        let mut clusters = Vec::new();
        let mut current = ClusterLife {
            period_us: 0..u64::MAX,
            backup: None,
        };
        let mut last_backup = None;

        for entry in &self.log {
            match &entry.fact {
                Fact::Backup(backup) => last_backup = Some(backup),
                Fact::Change(change) if change.begins_cluster() => {
                    current.period_us.end = change.at_us;
                    clusters.push(current);
                    let is_restore = matches!(change.procedure(), Some(Procedure::Restore(_)));
                    let backup = last_backup.filter(|_| is_restore);
                    current = ClusterLife {
                        period_us: change.at_us..u64::MAX,
                        backup,
                    };
                }
                _ => {}
            }
        }
        clusters.push(current);
        clusters
    }
}
