//! The table of systems. Everything else treats them alike, and asks only which data there is.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::metrics::Page;

/// A Raft implementation whose metrics can be read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum System {
    /// The servers of this project.
    #[default]
    Raftlab,
    /// etcd.
    Etcd,
    /// The lab's own server around hashicorp/raft.
    Hashicorp,
}

/// A row of the table of systems.
#[derive(Clone, Copy, Debug)]
pub struct Profile {
    /// Prefixes of the names of its metrics. Without them, systems have the same name for many values.
    pub prefixes: &'static [&'static str],
    /// Text with which a complete page ends.
    pub page_end: &'static str,
    /// Time between two scrapes of a running server. Large pages are scraped less often.
    pub scrape_interval: Duration,
    /// True if a server answers `/status`, which has more than its metrics.
    pub has_status: bool,
    /// True if the metrics show a server's role. Otherwise they count changes of role.
    pub reports_role: bool,
    /// Minimum election timeout with default settings.
    pub election_timeout: Duration,
}

const RAFTLAB: Profile = Profile {
    prefixes: &["raftlab_"],
    page_end: "# EOF\n",
    scrape_interval: Duration::from_millis(200),
    has_status: true,
    reports_role: true,
    election_timeout: Duration::from_secs(1),
};

const ETCD: Profile = Profile {
    prefixes: &["etcd_server_", "etcd_disk_", "etcd_network_"],
    page_end: "\n",
    scrape_interval: Duration::from_secs(1),
    has_status: false,
    ..RAFTLAB
};

const HASHICORP: Profile = Profile {
    // That server names its metrics as Consul does.
    prefixes: &["consul_raft_"],
    reports_role: false,
    election_timeout: Duration::from_secs(5),
    ..ETCD
};

impl System {
    /// All systems.
    pub const ALL: [System; 3] = [System::Raftlab, System::Etcd, System::Hashicorp];

    /// Returns the system's row of the table.
    pub fn profile(self) -> &'static Profile {
        match self {
            System::Raftlab => &RAFTLAB,
            System::Etcd => &ETCD,
            System::Hashicorp => &HASHICORP,
        }
    }

    /// Finds the system that a page is from, and removes its prefixes. `None` if the page has no metrics about Raft.
    pub fn recognize(page: Page<'_>) -> Option<(System, Page<'_>)> {
        let is_there = |system: &System| {
            let prefixes = system.profile().prefixes;
            page.names()
                .any(|name| prefixes.iter().any(|prefix| name.starts_with(prefix)))
        };
        let system = System::ALL.into_iter().find(is_there)?;
        Some((system, page.without(system.profile().prefixes)))
    }
}
