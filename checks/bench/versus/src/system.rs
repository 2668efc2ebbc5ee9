//! The two systems under test, and their clients.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use raftlab_api::Code;
use raftlab_client::client::{Client, Options, Reason, RequestError};
use raftlab_client::load::{self, Limits, Running, Target};
use raftlab_workload::load::Plan;
use raftlab_workload::operation::{Action, Operation, Outcome};

use crate::etcd::Etcd;

/// Time that a raftlab client waits for a response. etcd's clients wait until the server gives up, after 7 seconds.
const TIMEOUT: Duration = Duration::from_secs(7);

/// A system under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum System {
    Raftlab,
    Etcd,
}

/// A client of either system.
enum AnyClient {
    Raftlab(Box<Client>),
    Etcd(Connection),
}

/// A connection to the etcd server at this address.
struct Connection(Etcd, SocketAddr);

impl System {
    /// Returns the name, as on the command line.
    pub fn name(self) -> &'static str {
        match self {
            System::Raftlab => "raftlab",
            System::Etcd => "etcd",
        }
    }

    /// Starts a load. `record` receives every operation when it has ended.
    pub async fn start(
        self,
        endpoints: &[SocketAddr],
        plan: &Plan,
        limits: Limits,
        connections: usize,
        record: impl Fn(&Operation) + Send + Sync + 'static,
    ) -> Result<Running> {
        let mut clients = self
            .connect(endpoints, plan, connections)
            .await?
            .into_iter();
        load::start(
            plan,
            limits,
            |_| clients.next().context("no connection"),
            record,
        )
    }

    /// Returns the clients of `plan`. `endpoints` starts with the leader. etcd's clients share `connections`.
    ///
    /// raftlab's clients have no session: etcd's clients have none either, and no request is retried.
    async fn connect(
        self,
        endpoints: &[SocketAddr],
        plan: &Plan,
        connections: usize,
    ) -> Result<Vec<AnyClient>> {
        match self {
            System::Raftlab => raftlab_clients(endpoints, plan),
            System::Etcd => etcd_clients(endpoints, plan, connections).await,
        }
    }
}

fn raftlab_clients(endpoints: &[SocketAddr], plan: &Plan) -> Result<Vec<AnyClient>> {
    let mut clients = Vec::new();
    for id in plan.clients.clone() {
        let options = Options {
            in_session: false,
            timeout: TIMEOUT,
            attempt_timeout: TIMEOUT,
            seed: plan.seed + id,
            ..Options::default()
        };
        let client = Client::new(endpoints, options)?;
        clients.push(AnyClient::Raftlab(Box::new(client)));
    }
    Ok(clients)
}

async fn etcd_clients(
    endpoints: &[SocketAddr],
    plan: &Plan,
    connections: usize,
) -> Result<Vec<AnyClient>> {
    let leader = *endpoints.first().context("--endpoints is missing")?;
    let count = plan.clients.clone().count();
    let mut channels = Vec::new();
    for _ in 0..connections.max(1).min(count) {
        channels.push(Etcd::connect(&leader.to_string()).await?);
    }

    let shared = channels.into_iter().cycle().take(count);
    Ok(shared
        .map(|etcd| AnyClient::Etcd(Connection(etcd, leader)))
        .collect())
}

impl Target for AnyClient {
    async fn operate(&mut self, key: &str, action: &Action) -> Result<Outcome, RequestError> {
        match self {
            AnyClient::Raftlab(client) => client.operate(key, action).await,
            AnyClient::Etcd(connection) => connection.operate(key, action).await,
        }
    }
}

impl Target for Connection {
    async fn operate(&mut self, key: &str, action: &Action) -> Result<Outcome, RequestError> {
        let Connection(etcd, server) = self;
        match action {
            Action::Put(value) => match etcd.put(key, value).await {
                Ok(()) => Ok(Outcome::Done),
                Err(status) => Err(RequestError::Unknown(reason(*server, &status))),
            },
            Action::Get => match etcd.get(key).await {
                // The benchmark does not need the value itself.
                Ok(exists) => Ok(Outcome::Read(exists.then(String::new))),
                Err(status) => Err(RequestError::NotDone(reason(*server, &status))),
            },
            Action::Cas { .. } | Action::Delete => unreachable!("the benchmark only puts and gets"),
        }
    }
}

/// Translates an error of gRPC into the terms of raftlab's client.
fn reason(server: SocketAddr, status: &tonic::Status) -> Reason {
    let error = status.to_string();
    let code = match status.code() {
        tonic::Code::Unavailable => return Reason::ConnectionLost { server, error },
        tonic::Code::DeadlineExceeded => Code::TimedOut,
        tonic::Code::ResourceExhausted => Code::Busy,
        _ => Code::Unknown,
    };
    Reason::ErrorResponse {
        server,
        code,
        error,
        leader: None,
    }
}
