//! The first step of every command: resolves the names of its endpoints, and checks that they belong to one cluster.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use raftlab_api::StatusDocument;
use raftlab_api::peers::HostPort;
use raftlab_client::client::{ServerHandle, resolve};
use raftlab_common::Failure;

use super::{Context, unavailable};

/// Maximum time for an endpoint to name its cluster before a command. It is short, because a stalled server delays every
/// command by that much.
const IDENTIFY_TIMEOUT: Duration = Duration::from_millis(500);

impl Context<'_> {
    /// Chooses the servers that the command talks to. Fails if no name resolves, or the servers belong to several clusters.
    pub async fn connect(&mut self, endpoints: Vec<HostPort>) -> Result<(), Failure> {
        self.resolve_all(endpoints).await?;

        // An endpoint that does not respond may belong to any cluster, so the command tries it last.
        let timeout = self.flags.timeout.min(IDENTIFY_TIMEOUT);
        let silent = self.check_one_cluster(timeout).await?;
        self.endpoints
            .sort_by_key(|endpoint| silent.contains(endpoint));
        Ok(())
    }

    /// Resolves the endpoints. A name that does not resolve is like a server that is down: the others can still serve.
    async fn resolve_all(&mut self, endpoints: Vec<HostPort>) -> Result<(), Failure> {
        let timeout = self.flags.timeout;
        let addresses = join_all(endpoints.iter().map(|name| resolve(name, timeout))).await;
        for (endpoint, address) in endpoints.into_iter().zip(addresses) {
            match address {
                Some(address) if self.endpoints.contains(&address) => {}
                Some(address) => self.endpoints.push(address),
                None => self.unresolved.push(endpoint),
            }
        }
        if self.unresolved.is_empty() {
            return Ok(());
        }

        let names: Vec<_> = self.unresolved.iter().map(ToString::to_string).collect();
        let problem = format!("cannot resolve {}", names.join(", "));
        if self.endpoints.is_empty() {
            return Err(unavailable(format!(
                "{problem}: check the host names in --endpoints"
            )));
        }
        self.note(&format!("{problem}, so only the other endpoints are used"));
        Ok(())
    }

    /// Fails if two endpoints belong to different clusters. Otherwise returns the endpoints that did not respond in time.
    pub(crate) async fn check_one_cluster(
        &self,
        timeout: Duration,
    ) -> Result<Vec<SocketAddr>, Failure> {
        if self.endpoints.len() < 2 {
            return Ok(Vec::new());
        }

        let ask =
            async |endpoint: &SocketAddr| ServerHandle::new(*endpoint, timeout).status().await;
        let responses = join_all(self.endpoints.iter().map(ask)).await;

        let mut identified: Vec<(SocketAddr, StatusDocument)> = Vec::new();
        let mut silent = Vec::new();
        for (endpoint, response) in self.endpoints.iter().copied().zip(responses) {
            let Ok(status) = response else {
                silent.push(endpoint);
                continue;
            };
            let foreign = identified
                .iter()
                .find(|(_, other)| are_in_different_clusters(&status, other));
            if let Some((other_endpoint, _)) = foreign {
                return Err(Failure::usage(format!(
                    "{other_endpoint} and {endpoint} belong to different clusters: list the servers of only one cluster \
                     in --endpoints"
                )));
            }
            identified.push((endpoint, status));
        }
        Ok(silent)
    }
}

/// Returns whether two servers are known to belong to different clusters. Clusters that were started with the same token
/// differ only in their founding ids, and a server that has just joined has none yet.
fn are_in_different_clusters(first: &StatusDocument, second: &StatusDocument) -> bool {
    let founding_ids = first.founding_id.as_ref().zip(second.founding_id.as_ref());
    first.cluster != second.cluster || founding_ids.is_some_and(|(first, second)| first != second)
}
