//! `endpoint`: status and health of individual servers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures_util::future::{join, join_all};
use raftlab_api::{Member, Members, StatusDocument};
use raftlab_client::client::{Reason, ServerHandle, resolve};
use raftlab_common::Failure;
use raftlab_common::format::{float, latency};
use serde_json::{Value, json};

use super::{Context, unavailable};

/// Client address of a server, or only its name if the address is unknown.
type ServerAddress = Result<SocketAddr, String>;

/// Response of one server.
struct Response<T> {
    endpoint: String,
    took: Duration,
    result: Result<T, String>,
    /// False for a member that was left out, because it has no known client address.
    was_asked: bool,
}

/// Members of a cluster according to one server.
pub struct MemberList {
    pub members: Members,
    /// Readiness of that server. If it is not ready, its list may be of any age.
    pub readiness: Result<(), String>,
}

impl MemberList {
    /// Returns whether the list comes from a server that keeps up with a working leader.
    pub fn is_current(&self) -> bool {
        self.readiness.is_ok()
    }
}

impl Context<'_> {
    /// Prints role, term, log position and disk latency of each server.
    pub async fn status(&mut self) -> Result<(), Failure> {
        let responses = self.query_all(current_status).await?;
        let columns = "endpoint, server, role, term, leader, commit, applied, last, base, keys, waiting, \
                       fsync p50, fsync p99, reads, version";
        self.print_responses(&responses, columns, |Response { result, .. }| {
            let cells = match result {
                Ok(status) => status_cells(status),
                Err(error) => vec![error.clone()],
            };
            (json!({ "status": result.as_ref().ok() }), cells)
        })
    }

    /// Prints whether each server can serve clients.
    pub async fn health(&mut self) -> Result<(), Failure> {
        let responses = self.query_all(check_health).await?;
        let columns = "endpoint, health, took, error";
        self.print_responses(&responses, columns, |response| {
            let took_ms = response.took.as_secs_f64() * 1e3;
            let (health, error) = match &response.result {
                Ok(()) => ("healthy", String::new()),
                Err(error) if response.was_asked => ("unhealthy", error.clone()),
                Err(error) => ("unknown", error.clone()),
            };

            let is_healthy = response.was_asked.then_some(response.result.is_ok());
            let fields = json!({ "healthy": is_healthy, "took_ms": took_ms });
            let cells = vec![health.into(), latency(took_ms * 1e3), error];
            (fields, cells)
        })
    }

    /// Sends a request to all selected servers at once, and returns the responses in the order of the servers.
    ///
    /// The outer error of `request` means that the request has failed. The inner one is a problem that the server
    /// reports, such as a full store. Neither ends the command: both become the error in that server's response.
    async fn query_all<T>(
        &self,
        request: impl AsyncFn(ServerHandle) -> Result<Result<T, String>, Reason>,
    ) -> Result<Vec<Response<T>>, Failure> {
        // A `ServerAddress` is `Err(name)` for a member whose address is unknown. Such a member is listed, but not
        // asked.
        let query = async |server: ServerAddress| {
            let began = Instant::now();
            let was_asked = server.is_ok();
            let (endpoint, result) = match server {
                Ok(address) => (address.to_string(), request(self.server(address)).await),
                Err(name) => (name, Ok(Err("its client address is unknown".into()))),
            };
            let result = result.unwrap_or_else(|reason| Err(reason.to_string()));
            Response {
                endpoint,
                took: began.elapsed(),
                result,
                was_asked,
            }
        };

        let servers = self.selected_servers().await?;
        let queries = join_all(servers.into_iter().map(query));

        // Check again that all endpoints belong to one cluster: an endpoint that was too slow for the check before the
        // command may respond to the queries.
        let (mut responses, one_cluster) =
            join(queries, self.check_one_cluster(self.flags.timeout)).await;
        one_cluster?;

        // An endpoint whose host name does not resolve counts as asked and failed, like one that is down. With
        // `--cluster` it is left out, because the servers then come from the list of members.
        if !self.flags.cluster {
            responses.extend(self.unresolved.iter().map(|endpoint| Response {
                endpoint: endpoint.to_string(),
                took: Duration::ZERO,
                result: Err("its host name does not resolve".into()),
                was_asked: true,
            }));
        }
        Ok(responses)
    }

    /// Prints a row for each response, and fails if one is an error. `describe` returns the JSON fields and the cells
    /// of a response, except for its endpoint.
    fn print_responses<T>(
        &mut self,
        responses: &[Response<T>],
        columns: &str,
        describe: impl Fn(&Response<T>) -> (Value, Vec<String>),
    ) -> Result<(), Failure> {
        let mut servers = Vec::new();
        let mut rows = Vec::new();
        for response in responses {
            let (mut fields, mut cells) = describe(response);
            fields["endpoint"] = json!(response.endpoint);
            fields["error"] = json!(response.result.as_ref().err());
            cells.insert(0, response.endpoint.clone());
            servers.push(fields);
            rows.push(cells);
        }
        self.print_rows(json!({ "servers": servers }), columns, &rows)?;

        if responses
            .iter()
            .any(|response| response.was_asked && response.result.is_err())
        {
            return Err(unavailable(
                "at least one server cannot be reached, or is not healthy",
            ));
        }
        if responses.iter().any(|response| !response.was_asked) {
            let message = "some members were not asked: add their addresses to --endpoints, or ask on their machines";
            return Err(Failure {
                exit: raftlab_common::exit::INCOMPLETE,
                message: message.into(),
            });
        }
        Ok(())
    }

    /// Returns the endpoints, or with `--cluster` all members of their cluster. If the member list lacks a member's
    /// address, or another server responds there, uses the endpoint at which that member responds.
    pub(crate) async fn selected_servers(&self) -> Result<Vec<ServerAddress>, Failure> {
        if !self.flags.cluster {
            return Ok(self.endpoints.iter().copied().map(Ok).collect());
        }
        let list = self.members().await?;
        let members = list.members.members;
        if members.is_empty() {
            return Err(unavailable(
                "the endpoint has not joined a cluster yet: name a member in --endpoints",
            ));
        }

        let identify = async |endpoint: &SocketAddr| {
            let status = self.server(*endpoint).status().await.ok()?;
            Some((status.server, *endpoint))
        };
        let identified = join_all(self.endpoints.iter().map(identify)).await;
        let endpoints_by_name: BTreeMap<_, _> = identified.into_iter().flatten().collect();

        let locate = async |member: Member| {
            // Servers on different machines may all advertise the same loopback address.
            let mut advertised = self.client_address(&member).await;
            if let Some(address) = advertised
                && identify(&address)
                    .await
                    .is_some_and(|(name, _)| name != member.server)
            {
                advertised = None;
            }
            let endpoint = endpoints_by_name.get(&member.server).copied();
            advertised.or(endpoint).ok_or(member.server)
        };
        Ok(join_all(members.into_iter().map(locate)).await)
    }

    /// Returns the client address of a member, if it is known and resolves.
    pub(crate) async fn client_address(&self, member: &Member) -> Option<SocketAddr> {
        resolve(member.http.as_ref()?, self.flags.timeout).await
    }

    /// Returns the members of the cluster, from the first endpoint that is ready, or else from the first that responds.
    pub async fn members(&self) -> Result<MemberList, Reason> {
        let mut best = self.members_at(self.endpoints[0]).await;
        for endpoint in &self.endpoints[1..] {
            if best.as_ref().is_ok_and(MemberList::is_current) {
                break;
            }
            let next = self.members_at(*endpoint).await;
            if best.is_err() || next.as_ref().is_ok_and(MemberList::is_current) {
                best = next;
            }
        }
        best
    }

    async fn members_at(&self, endpoint: SocketAddr) -> Result<MemberList, Reason> {
        let mut server = self.server(endpoint);
        let members = server.members().await?;
        let readiness = server
            .ready()
            .await
            .unwrap_or_else(|reason| Err(reason.to_string()));
        Ok(MemberList { members, readiness })
    }
}

/// Returns the status of a server, unless its thread is stuck: it then only repeats an old one.
async fn current_status(
    mut server: ServerHandle,
) -> Result<Result<StatusDocument, String>, Reason> {
    let status = server.status().await?;
    match server.live().await {
        Ok(liveness) => Ok(liveness.map(|()| status)),
        // The lab's servers for other libraries have no such route.
        Err(Reason::InvalidResponse { status: 404, .. }) => Ok(Ok(status)),
        Err(reason) => Err(reason),
    }
}

/// Asks whether a server is ready. That answer may be an election timeout old, so a read must confirm it.
async fn check_health(mut server: ServerHandle) -> Result<Result<(), String>, Reason> {
    let readiness = server.ready().await?;
    if readiness.is_ok() {
        server.try_read().await?;
        if server.status().await?.is_full {
            return Ok(Err("its store is full, so writes may be refused".into()));
        }
    }
    Ok(readiness)
}

fn status_cells(status: &StatusDocument) -> Vec<String> {
    let leader = status.leader.clone().unwrap_or("none".into());
    let mut cells = vec![
        status.server.clone(),
        status.role.to_string(),
        status.term.to_string(),
        leader,
    ];
    let counts = [
        status.commit,
        status.applied,
        status.last,
        status.base,
        status.keys,
        status.waiting,
    ];
    cells.extend(counts.map(|count| count.to_string()));
    cells.extend([status.fsync_p50_us, status.fsync_p99_us].map(|us| latency(float(us))));
    cells.extend([status.read_mode.clone(), status.version.clone()]);
    cells
}
