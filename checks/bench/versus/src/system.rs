//! The two systems under test, and their clients.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use raftlab_client::client::{Client, Options, Reason, RequestError};
use raftlab_client::load::{self, Limits, Running, Target};
use raftlab_node::api::Code;
use raftlab_node::load::Plan;
use raftlab_node::operation::{Action, Operation, Outcome};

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
pub enum AnyClient {
    Raftlab(Box<Client>),
    Etcd(Connection),
}

/// A connection to the etcd server at this address.
pub struct Connection(Etcd, SocketAddr);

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
    pub async fn connect(
        self,
        endpoints: &[SocketAddr],
        plan: &Plan,
        connections: usize,
    ) -> Result<Vec<AnyClient>> {
        let ids = plan.clients.clone();
        if self == System::Raftlab {
            let options = Options {
                in_session: false,
                timeout: TIMEOUT,
                attempt_timeout: TIMEOUT,
                ..Options::default()
            };
            let client = |id| {
                Client::new(
                    endpoints,
                    Options {
                        seed: plan.seed + id,
                        ..options.clone()
                    },
                )
            };
            return ids
                .map(|id| Ok(AnyClient::Raftlab(Box::new(client(id)?))))
                .collect();
        }
        let leader = *endpoints.first().context("--endpoints is missing")?;
        let mut channels = Vec::new();
        for _ in ids.clone().take(connections.max(1)) {
            channels.push(Etcd::connect(&leader.to_string()).await?);
        }
        Ok(ids
            .zip(channels.into_iter().cycle())
            .map(|(_, etcd)| AnyClient::Etcd(Connection(etcd, leader)))
            .collect())
    }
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
        let reason = |status: tonic::Status| {
            let code = match status.code() {
                tonic::Code::DeadlineExceeded => Code::TimedOut,
                tonic::Code::ResourceExhausted => Code::Busy,
                tonic::Code::Unavailable => {
                    return Reason::ConnectionLost {
                        server: *server,
                        error: status.to_string(),
                    };
                }
                _ => Code::Unknown,
            };
            Reason::ErrorResponse {
                server: *server,
                code,
                error: status.to_string(),
                leader: None,
            }
        };
        match action {
            Action::Put(value) => {
                etcd.put(key, value)
                    .await
                    .map_err(reason)
                    .map_err(RequestError::Unknown)?;
                Ok(Outcome::Done)
            }
            Action::Get => {
                let exists = etcd
                    .get(key)
                    .await
                    .map_err(reason)
                    .map_err(RequestError::NotDone)?;
                // The benchmark does not need the value itself.
                Ok(Outcome::Read(exists.then(String::new)))
            }
            Action::Cas { .. } | Action::Delete => unreachable!("the benchmark only puts and gets"),
        }
    }
}
