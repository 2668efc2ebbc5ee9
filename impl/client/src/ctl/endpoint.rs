//! `ctl endpoint`: status and health of individual servers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use raftlab_node::api::{Member, Members, StatusDocument};
use raftlab_units::format::{float, latency};
use serde::Serialize;
use tokio::task::JoinSet;

use super::args::{ClusterArgs, Common};
use super::failure::Failure;
use super::output::Output;
use crate::client::{Reason, Server, endpoints};

#[derive(Serialize)]
struct Servers<T> {
    servers: Vec<T>,
}

#[derive(Serialize)]
struct EndpointStatus {
    endpoint: String,
    status: Option<StatusDocument>,
    error: Option<String>,
}

#[derive(Serialize)]
struct Health {
    endpoint: String,
    healthy: bool,
    took_ms: f64,
    error: Option<String>,
}

/// Prints role, term, log position and disk latency of each server.
pub async fn status(args: &ClusterArgs, common: &Common, output: &Output) -> Result<(), Failure> {
    let servers = selected_servers(args, common).await?;
    let timeout = common.timeout;
    let ask = move |address| async move { Server::new(address, timeout).status().await };
    let mut found = Vec::new();
    for (endpoint, answer) in query_all(servers, ask).await {
        let (status, error) = answer.map_or_else(|error| (None, Some(error)), |status| (Some(status), None));
        found.push(EndpointStatus { endpoint, status, error });
    }
    let columns = [
        "endpoint",
        "server",
        "role",
        "term",
        "leader",
        "commit",
        "applied",
        "last",
        "base",
        "keys",
        "waiting",
        "fsync p50",
        "fsync p99",
        "reads",
        "version",
    ];
    let rows: Vec<_> = found.iter().map(row).collect();
    let are_all_well = found.iter().all(|of| of.error.is_none());
    output.rows("raftlab-status/1", Servers { servers: found }, &columns, &rows)?;
    if are_all_well { Ok(()) } else { Err(Failure::Unhealthy) }
}

fn row(found: &EndpointStatus) -> Vec<String> {
    let endpoint = found.endpoint.clone();
    let Some(status) = &found.status else {
        return vec![endpoint, found.error.clone().unwrap_or_default()];
    };
    vec![
        endpoint,
        status.server.clone(),
        status.role.to_string(),
        status.term.to_string(),
        status.leader.clone().unwrap_or("none".into()),
        status.commit.to_string(),
        status.applied.to_string(),
        status.last.to_string(),
        status.base.to_string(),
        status.keys.to_string(),
        status.waiting.to_string(),
        latency(float(status.fsync_p50_us)),
        latency(float(status.fsync_p99_us)),
        status.read_mode.clone(),
        status.version.clone(),
    ]
}

/// Prints whether each server can serve clients.
pub async fn health(args: &ClusterArgs, common: &Common, output: &Output) -> Result<(), Failure> {
    let servers = selected_servers(args, common).await?;
    let timeout = common.timeout;
    let ask = move |address| async move {
        let began = Instant::now();
        let ready = Server::new(address, timeout).ready().await?;
        Ok((ready, began.elapsed()))
    };
    let mut all = Vec::new();
    for (endpoint, answer) in query_all(servers, ask).await {
        let (error, took) = match answer {
            Ok((ready, took)) => (ready.err(), took),
            Err(reason) => (Some(reason), Duration::ZERO),
        };
        let (healthy, took_ms) = (error.is_none(), took.as_secs_f64() * 1000.0);
        all.push(Health { endpoint, healthy, took_ms, error });
    }
    let row = |health: &Health| {
        let message = if health.healthy { "healthy" } else { "unhealthy" };
        let error = health.error.clone().unwrap_or_default();
        vec![health.endpoint.clone(), message.into(), latency(health.took_ms * 1e3), error]
    };
    let rows: Vec<_> = all.iter().map(row).collect();
    let are_all_well = all.iter().all(|health| health.healthy);
    output.rows(
        "raftlab-health/1",
        Servers { servers: all },
        &["endpoint", "health", "took", "error"],
        &rows,
    )?;
    if are_all_well { Ok(()) } else { Err(Failure::Unhealthy) }
}

/// Client address of a server, or only its name if the address is unknown.
pub type ServerAddress = Result<SocketAddr, String>;

/// Returns the servers that the flags select: the endpoints, or all members of their cluster.
async fn selected_servers(args: &ClusterArgs, common: &Common) -> Result<Vec<ServerAddress>, Failure> {
    let given = endpoints(&common.endpoints)?;
    if args.cluster {
        cluster_of(given, common.timeout).await
    } else {
        Ok(given.into_iter().map(Ok).collect())
    }
}

/// Returns the client addresses of all members of the cluster to which the `given` servers belong. If the member list
/// lacks a member's address, uses the `given` address at which that member responds.
pub async fn cluster_of(given: Vec<SocketAddr>, timeout: Duration) -> Result<Vec<ServerAddress>, Failure> {
    let members = members_of(&given, timeout).await?;
    let ask =
        move |address| async move { Ok((Server::new(address, timeout).status().await?.server, address)) };
    let known = query_all(given.into_iter().map(Ok).collect(), ask).await;
    let known: BTreeMap<String, SocketAddr> =
        known.into_iter().filter_map(|(_, response)| response.ok()).collect();
    let address =
        |member: Member| member.http.or_else(|| known.get(&member.server).copied()).ok_or(member.server);
    Ok(members.members.into_iter().map(address).collect())
}

/// Returns the members of the cluster, from the first server that responds.
pub async fn members_of(servers: &[SocketAddr], timeout: Duration) -> Result<Members, Reason> {
    let mut last = None;
    for server in servers {
        match Server::new(*server, timeout).members().await {
            Ok(members) => return Ok(members),
            Err(reason) => last = Some(reason),
        }
    }
    let server = SocketAddr::from(([0, 0, 0, 0], 0));
    Err(last.unwrap_or(Reason::Unreachable { server, error: "no endpoint given".into() }))
}

/// Sends a request to all servers at once, and returns the responses in the order of the servers.
async fn query_all<T: Send + 'static, F: Future<Output = Result<T, Reason>> + Send + 'static>(
    servers: Vec<ServerAddress>,
    ask: impl Fn(SocketAddr) -> F,
) -> Vec<(String, Result<T, String>)> {
    let mut answers: Vec<(String, Result<T, String>)> = Vec::new();
    let mut queries = JoinSet::new();
    for (at, server) in servers.into_iter().enumerate() {
        let unknown = "its client address is unknown".to_string();
        match server {
            Ok(address) => {
                answers.push((address.to_string(), Err("it was not queried".into())));
                let answer = ask(address);
                queries.spawn(async move { (at, answer.await) });
            }
            Err(name) => answers.push((name, Err(unknown))),
        }
    }
    while let Some(joined) = queries.join_next().await {
        if let Ok((at, answer)) = joined {
            answers[at].1 = answer.map_err(|reason| reason.to_string());
        }
    }
    answers
}
