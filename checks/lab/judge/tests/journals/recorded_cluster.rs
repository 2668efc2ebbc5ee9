//! Clusters of real replicas that record journals.

use std::path::Path;

use raftlab_core::{Config, Limits, Rule};
use raftlab_judge::journals::{Options, Report};
use raftlab_testing::cluster::{ClusterSetup, ManualCluster};

use super::helpers::{put, validate};

/// Starts servers n1, n2 and so on, possibly with a disabled rule. Each message carries at most one entry.
pub fn recorded(dir: &Path, initial_voters: u64, without: Option<Rule>) -> ManualCluster {
    let configure = move |config: Config| {
        let limits = Limits {
            message_entries: 1,
            ..Limits::default()
        };
        let config = config.with_limits(limits).unwrap();
        match without {
            Some(rule) => config.without(rule),
            None => config,
        }
    };
    ManualCluster::new(ClusterSetup {
        initial_voters,
        configure: Box::new(configure),
        compaction: None,
        journals: Some(dir.into()),
    })
}

/// Validation of a cluster's journals.
pub trait Validate {
    /// Returns the directory of the journals.
    fn dir(&self) -> &Path;
    /// Validates the journals with a core that may lack a rule.
    fn validate(&self, without: Option<Rule>) -> Report;
    /// Validates the journals as if all running servers had just been killed.
    fn validate_as_killed(&self) -> Report;
    /// Stops all servers, and validates their journals.
    fn end(&mut self) -> Report;
}

impl Validate for ManualCluster {
    fn dir(&self) -> &Path {
        self.setup.journals.as_ref().expect("the servers record")
    }

    fn validate(&self, without: Option<Rule>) -> Report {
        let options = Options {
            killed: self.killed.clone(),
            without,
            ..Options::default()
        };
        validate(self.dir(), &options)
    }

    fn validate_as_killed(&self) -> Report {
        let killed = self.killed.iter().copied().chain(self.open_journals());
        let options = Options {
            killed: killed.collect(),
            ..Options::default()
        };
        validate(self.dir(), &options)
    }

    fn end(&mut self) -> Report {
        self.stop();
        self.validate(None)
    }
}

/// Returns a cluster of one server, which is leader and has committed an entry.
pub fn single_server(dir: &Path) -> ManualCluster {
    let mut cluster = recorded(dir, 1, None);
    cluster.election_timeout(1);
    cluster.request(1, put("a", 1));
    cluster
}

/// Returns a cluster with leader n1, whose servers have committed a few entries.
pub fn three_servers(dir: &Path) -> ManualCluster {
    let mut cluster = recorded(dir, 3, None);
    cluster.election_timeout(1);
    for _ in 0..2 {
        cluster.deliver_all(1, 2);
        cluster.deliver_all(1, 3);
        cluster.request(1, put("a", 1));
    }
    cluster
}
