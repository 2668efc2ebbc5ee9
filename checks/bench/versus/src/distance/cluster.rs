//! The processes of a cluster of either system, and what they report about themselves.

use std::fs::{self, File};
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout_at};

use super::Flags;
use super::network::{self, Network};
use super::router::Links;
use crate::system::System;

/// Number of voters. Their indexes start at 0, and the learner has the next one.
pub const VOTERS: usize = 3;

/// Time between two requests that watch a server.
pub const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Time after which [`retry`] gives up.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// Flags of etcd besides names and addresses. The quota admits a large store. Without compaction, etcd would keep
/// every overwritten value, which raftlab does not.
const ETCD_FLAGS: &str = "--quota-backend-bytes 8589934592 --auto-compaction-mode periodic --auto-compaction-retention 10s";

/// Running servers. When this is dropped, they are killed, and their data and network are removed.
pub struct Cluster {
    /// System that the servers run.
    pub system: System,
    /// Network between the servers; `None` on loopback.
    pub network: Option<Network>,
    program: PathBuf,
    dir: PathBuf,
    servers: Vec<Child>,
}

/// Raft state of one server.
pub struct Status {
    pub is_leader: bool,
    pub term: u64,
    pub commit: u64,
    pub applied: u64,
}

impl Cluster {
    /// Starts the voters: in namespaces with these links, or else on loopback.
    pub fn start(flags: &Flags, system: System, links: Option<Links>) -> Result<Cluster> {
        let network = links
            .map(|links| Network::create(VOTERS, links))
            .transpose()?;
        let program = if system == System::Etcd {
            "etcd".into()
        } else {
            std::path::absolute(&flags.server)?
        };
        let dir = flags.dir.join("distance");
        let _ = fs::remove_dir_all(dir.join("data"));
        fs::create_dir_all(dir.join("data"))?;
        let mut cluster = Cluster {
            system,
            network,
            program,
            dir,
            servers: Vec::new(),
        };
        let mut key = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(cluster.dir.join("data/key"))?;
        write!(
            key,
            "{:032x}{:032x}",
            fastrand::u128(..),
            fastrand::u128(..)
        )?;
        (0..VOTERS).try_for_each(|_| cluster.start_server())?;
        Ok(cluster)
    }

    /// Starts the next server. After the voters, it joins the existing cluster.
    pub fn start_server(&mut self) -> Result<()> {
        let server = self.servers.len();
        let (number, peer, client) = (server + 1, self.peer(server), self.client(server));
        let members: Vec<_> = (0..VOTERS.max(number))
            .map(|at| format!("n{}={}", at + 1, self.peer(at)))
            .collect();
        let (members, own_flags) = match self.system {
            System::Raftlab => (
                &members[..VOTERS],
                format!(
                    "--listen-peer {peer} --listen-http {client} --insecure --cluster-key-file data/key"
                ),
            ),
            System::Etcd => (
                &members[..],
                format!(
                    "--listen-peer-urls {peer} --initial-advertise-peer-urls {peer} {ETCD_FLAGS} \
                     --listen-client-urls http://{client} --advertise-client-urls http://{client}"
                ),
            ),
        };
        let state = if server < VOTERS { "new" } else { "existing" };
        // The kernel kills the server if this process dies without dropping the cluster.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]);
        if self.network.is_some() {
            command.args(["ip", "netns", "exec", &network::namespace(server)]);
        }
        command.arg(&self.program).args(own_flags.split(' '));
        command.args([
            "--name",
            &format!("n{number}"),
            "--data-dir",
            &format!("data/n{number}"),
        ]);
        command.args([
            "--initial-cluster",
            &members.join(","),
            "--initial-cluster-state",
            state,
        ]);
        let log = File::create(
            self.dir
                .join(format!("{}-n{number}.log", self.system.name())),
        )?;
        command
            .current_dir(&self.dir)
            .stdout(log.try_clone()?)
            .stderr(log);
        self.servers
            .push(command.spawn().context("cannot run `setpriv`")?);
        Ok(())
    }

    /// Kills a server with SIGKILL.
    pub fn kill(&mut self, server: usize) {
        let _ = self.servers[server].kill();
        let _ = self.servers[server].wait();
    }

    /// Asks the leader to add the next server as a learner.
    pub async fn add_learner(&self) -> Result<Value> {
        let (leader, next) = (self.client(self.leader().await?), self.servers.len());
        let (name, peer, client) = (format!("n{}", next + 1), self.peer(next), self.client(next));
        let (request, body) = match self.system {
            System::Raftlab => (
                "POST /v1/members",
                json!({"op": "add-learner", "server": name, "peer": peer, "http": client}),
            ),
            System::Etcd => (
                "POST /v3/cluster/member/add",
                json!({"peerURLs": [peer], "isLearner": true}),
            ),
        };
        http(leader, request, &body.to_string()).await
    }

    /// Waits for a leader, and returns its index.
    pub async fn leader(&self) -> Result<usize> {
        let find = async || {
            for server in 0..VOTERS {
                if self.status(server).await?.is_leader {
                    return Ok(server);
                }
            }
            anyhow::bail!("no server is the leader")
        };
        retry(find).await
    }

    /// Returns the highest term of the voters.
    pub async fn term(&self) -> Result<u64> {
        let mut term = 0;
        for server in 0..VOTERS {
            term = term.max(retry(async || self.status(server).await).await?.term);
        }
        Ok(term)
    }

    /// Asks a server for its status.
    pub async fn status(&self, server: usize) -> Result<Status> {
        let (request, body, fields) = match self.system {
            System::Raftlab => ("GET /status", "", ["term", "commit", "applied"]),
            System::Etcd => (
                "POST /v3/maintenance/status",
                "{}",
                ["raftTerm", "raftIndex", "raftAppliedIndex"],
            ),
        };
        let status = http(self.client(server), request, body).await?;
        // etcd writes numbers as strings, and omits zeros.
        let [term, commit, applied] = fields.map(|field| {
            status[field]
                .to_string()
                .trim_matches('"')
                .parse()
                .unwrap_or(0)
        });
        let is_leader = match self.system {
            System::Raftlab => status["role"] == "leader",
            System::Etcd => status["leader"] == status["header"]["member_id"],
        };
        Ok(Status {
            is_leader,
            term,
            commit,
            applied,
        })
    }

    /// Returns the number after `label` in a file of a server's directory in `/proc`.
    pub fn process_counter(&self, server: usize, file: &str, label: &str) -> Result<u64> {
        let text = fs::read_to_string(format!("/proc/{}/{file}", self.servers[server].id()))?;
        let number = text
            .split_whitespace()
            .skip_while(|word| *word != label)
            .nth(1);
        Ok(number
            .with_context(|| format!("n{} has exited", server + 1))?
            .parse()?)
    }

    /// Returns a server's address for clients.
    pub fn client(&self, server: usize) -> SocketAddr {
        self.addresses(server)[1]
    }

    /// Returns a server's address for peers, as its system writes it.
    fn peer(&self, server: usize) -> String {
        let scheme = if self.system == System::Etcd {
            "http://"
        } else {
            ""
        };
        format!("{scheme}{}", self.addresses(server)[0])
    }

    fn addresses(&self, server: usize) -> [SocketAddr; 2] {
        let [peer, client] = if self.network.is_some() {
            network::addresses(server)
        } else {
            [Ipv4Addr::LOCALHOST; 2]
        };
        let offset = u16::try_from(server).expect("a cluster is small");
        [
            (peer, 27411 + offset).into(),
            (client, 27511 + offset).into(),
        ]
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        (0..self.servers.len()).for_each(|server| self.kill(server));
        let _ = fs::remove_dir_all(self.dir.join("data"));
    }
}

/// Repeats `attempt` until it succeeds. Returns the last error after [`RETRY_TIMEOUT`].
pub async fn retry<T>(attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        match timeout_at(deadline, attempt())
            .await
            .context("a server does not respond")?
        {
            Err(_) if Instant::now() + 10 * POLL_INTERVAL < deadline => sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}

/// Sends a request such as `GET /status`, and returns the JSON of the response. With HTTP/1.0, the body is never
/// chunked, and ends with the connection.
async fn http(server: SocketAddr, request: &str, body: &str) -> Result<Value> {
    let headers = format!(
        "Host: {server}\r\nContent-Type: application/json\r\nContent-Length: {}",
        body.len()
    );
    let mut stream = TcpStream::connect(server)
        .await
        .with_context(|| format!("cannot connect to {server}"))?;
    stream
        .write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes())
        .await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
    ensure!(
        head.split(' ').nth(1) == Some("200"),
        "{request} failed on {server}: {body}"
    );
    Ok(serde_json::from_str(body)?)
}
