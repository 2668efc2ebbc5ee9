//! The processes of a cluster of either system, and what they report about themselves.

use std::fs::{self, File};
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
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

/// The addresses on which a server listens.
struct Endpoints {
    peer: SocketAddr,
    client: SocketAddr,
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
        write_key(&cluster.dir.join("data/key"))?;
        for _ in 0..VOTERS {
            cluster.start_server()?;
        }
        Ok(cluster)
    }

    /// Starts the next server. After the voters, it joins the existing cluster.
    pub fn start_server(&mut self) -> Result<()> {
        let server = self.servers.len();

        // The kernel kills the server if this process dies without dropping the cluster.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]);
        if self.network.is_some() {
            command.args(["ip", "netns", "exec", &network::namespace(server)]);
        }
        command
            .arg(&self.program)
            .args(self.flags(server).split(' '));

        let log_name = format!("{}-n{}.log", self.system.name(), server + 1);
        let log = File::create(self.dir.join(log_name))?;
        command
            .current_dir(&self.dir)
            .stdout(log.try_clone()?)
            .stderr(log);
        let process = command.spawn().context("cannot run `setpriv`")?;
        self.servers.push(process);
        Ok(())
    }

    /// Returns the flags of a server, separated by spaces.
    fn flags(&self, server: usize) -> String {
        let number = server + 1;
        let peer = self.peer(server);
        let client = self.client(server);
        let system_flags = match self.system {
            System::Raftlab => format!(
                "--listen-peer {peer} --listen-http {client} --insecure --cluster-key-file data/key"
            ),
            System::Etcd => format!(
                "--listen-peer-urls {peer} --initial-advertise-peer-urls {peer} {ETCD_FLAGS} \
                 --listen-client-urls http://{client} --advertise-client-urls http://{client}"
            ),
        };

        // A server that joins etcd must list itself too.
        let listed = match self.system {
            System::Raftlab => VOTERS,
            System::Etcd => VOTERS.max(number),
        };
        let members: Vec<_> = (0..listed)
            .map(|index| format!("n{}={}", index + 1, self.peer(index)))
            .collect();
        let members = members.join(",");
        let state = if server < VOTERS { "new" } else { "existing" };

        format!(
            "{system_flags} --name n{number} --data-dir data/n{number} \
             --initial-cluster {members} --initial-cluster-state {state}"
        )
    }

    /// Kills a server with SIGKILL.
    pub fn kill(&mut self, server: usize) {
        let _ = self.servers[server].kill();
        let _ = self.servers[server].wait();
    }

    /// Asks the leader to add the next server as a learner.
    pub async fn add_learner(&self) -> Result<Value> {
        let leader = self.client(self.leader().await?);
        let next = self.servers.len();
        let name = format!("n{}", next + 1);
        let peer = self.peer(next);
        let client = self.client(next);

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
            let status = retry(async || self.status(server).await).await?;
            term = term.max(status.term);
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
        self.endpoints(server).client
    }

    /// Returns a server's address for peers, as its system writes it.
    fn peer(&self, server: usize) -> String {
        let scheme = if self.system == System::Etcd {
            "http://"
        } else {
            ""
        };
        format!("{scheme}{}", self.endpoints(server).peer)
    }

    fn endpoints(&self, server: usize) -> Endpoints {
        let [peer, client] = if self.network.is_some() {
            network::addresses(server)
        } else {
            [Ipv4Addr::LOCALHOST; 2]
        };
        let offset = u16::try_from(server).expect("a cluster is small");
        Endpoints {
            peer: (peer, 27411 + offset).into(),
            client: (client, 27511 + offset).into(),
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for server in 0..self.servers.len() {
            self.kill(server);
        }
        let _ = fs::remove_dir_all(self.dir.join("data"));
    }
}

/// Writes a random cluster key to a new file that only its owner can read.
fn write_key(path: &Path) -> std::io::Result<()> {
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    write!(
        file,
        "{:032x}{:032x}",
        fastrand::u128(..),
        fastrand::u128(..)
    )
}

/// Repeats `attempt` until it succeeds. Returns the last error after [`RETRY_TIMEOUT`].
pub async fn retry<T>(attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        let result = timeout_at(deadline, attempt())
            .await
            .context("a server does not respond")?;
        let has_time = Instant::now() + 10 * POLL_INTERVAL < deadline;
        if result.is_ok() || !has_time {
            return result;
        }
        sleep(POLL_INTERVAL).await;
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
