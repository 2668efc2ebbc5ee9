//! The configurations of the cluster.

use crate::run::read::Run;
use raftlab_judge::quorums::Electorate;
use raftlab_node::event::EventKind;

/// A configuration of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Configuration {
    /// Log index of the configuration; 0 for the initial one. `None` if the servers do not report it.
    pub since: Option<u64>,
    /// Time at which a server was first seen with this configuration, on the monotonic clock in microseconds.
    pub at_us: u64,
    /// Name of the server that was first seen with this configuration.
    pub server: String,
    /// Term of the server that was first seen with this configuration, at that time.
    pub term: u64,
    /// Members as text: voters, and learners after a bar.
    pub members: String,
    /// Number of servers that were ever seen with this configuration.
    pub followed: usize,
}

impl Configuration {
    /// Returns the voters of this configuration.
    pub fn electorate(&self) -> Electorate {
        Electorate::parse(&self.members)
    }
}

/// Returns all configurations, ordered by index. The initial one comes from samples, the others from events.
pub fn configurations(run: &Run) -> Vec<Configuration> {
    let mut all: Vec<Configuration> = Vec::new();
    let mut servers: Vec<Vec<&str>> = Vec::new();
    let mut add = |own: Configuration, server| {
        let same = all.iter().position(|known| known.since == own.since && known.members == own.members);
        let at = same.unwrap_or_else(|| {
            all.push(own);
            servers.push(Vec::new());
            servers.len() - 1
        });
        if !servers[at].contains(&server) {
            servers[at].push(server);
        }
    };
    // A sample lists only voters, so it cannot describe a later configuration, which may have learners.
    let first = run.samples.iter().filter(|sample| sample.config_index == Some(0));
    for sample in first {
        let Some(voters) = &sample.voters else { continue };
        let (server, term) = (&sample.server, sample.term.unwrap_or(0));
        let members = format!("{{{}}}", voters.join(" "));
        let own = Configuration {
            since: Some(0),
            at_us: sample.at_us,
            server: server.clone(),
            term,
            members,
            followed: 0,
        };
        add(own, server.as_str());
    }
    for record in &run.events {
        let event = &record.event;
        let EventKind::Members { ref members, since } = event.kind else { continue };
        let (at_us, server, members) = (record.at_us, event.server.clone(), members.to_string());
        add(Configuration { since, at_us, server, term: event.term, members, followed: 0 }, &event.server);
    }
    for (own, servers) in all.iter_mut().zip(servers) {
        own.followed = servers.len();
    }
    all.sort_by_key(|own| (own.since, own.at_us));
    all
}
