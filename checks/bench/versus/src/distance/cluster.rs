//! The processes of a cluster of either system, and what they report about themselves.

use std::fs::{self, File};
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout_at};

use super::Flags;
use super::network::{self, Network};
use super::router::Links;
use crate::system::System;

/// Number of voters. Their indexes start at 0.
pub const VOTERS: usize = 3;

/// Time between two attempts of [`retry`].
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Time after which [`retry`] gives up.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// Flags of etcd besides names and addresses. The quota admits long loads. Without compaction, etcd would keep
/// every overwritten value, which raftlab does not.
const ETCD_FLAGS: &str = "--quota-backend-bytes 8589934592 --auto-compaction-mode periodic --auto-compaction-retention 10s";

/// Running servers. When this is dropped, they are killed, and their data and network are removed.
pub struct Cluster {
    /// System that the servers run.
    pub system: System,
    /// Network between the servers.
    pub network: Network,
    program: PathBuf,
    dir: PathBuf,
    servers: Vec<Child>,
}

/// The addresses on which a server listens.
pub struct Endpoints {
    peer: SocketAddr,
    pub client: SocketAddr,
}

/// Raft state of one server.
struct Status {
    is_leader: bool,
    term: u64,
}

impl Cluster {
    /// Starts the voters in namespaces with these links.
    pub fn start(flags: &Flags, system: System, links: Links) -> Result<Cluster> {
        let network = Network::create(VOTERS, links)?;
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

    /// Starts the next server.
    fn start_server(&mut self) -> Result<()> {
        let server = self.servers.len();

        // The kernel kills the server if this process dies without dropping the cluster.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]);
        command.args(["ip", "netns", "exec", &network::namespace(server)]);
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
        let client = endpoints(server).client;
        let system_flags = match self.system {
            System::Raftlab => format!(
                "--listen-peer {peer} --listen-http {client} --insecure --cluster-key-file data/key"
            ),
            System::Etcd => format!(
                "--listen-peer-urls {peer} --initial-advertise-peer-urls {peer} {ETCD_FLAGS} \
                 --listen-client-urls http://{client} --advertise-client-urls http://{client}"
            ),
        };

        let members: Vec<_> = (0..VOTERS)
            .map(|index| format!("n{}={}", index + 1, self.peer(index)))
            .collect();
        let members = members.join(",");

        format!(
            "{system_flags} --name n{number} --data-dir data/n{number} \
             --initial-cluster {members} --initial-cluster-state new"
        )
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
    async fn status(&self, server: usize) -> Result<Status> {
        let (request, body, term_field) = match self.system {
            System::Raftlab => ("GET /status", "", "term"),
            System::Etcd => ("POST /v3/maintenance/status", "{}", "raftTerm"),
        };

        let status = http(endpoints(server).client, request, body).await?;
        // etcd writes numbers as strings, and omits zeros.
        let term = status[term_field]
            .to_string()
            .trim_matches('"')
            .parse()
            .unwrap_or(0);

        let is_leader = match self.system {
            System::Raftlab => status["role"] == "leader",
            System::Etcd => status["leader"] == status["header"]["member_id"],
        };
        Ok(Status { is_leader, term })
    }

    /// Returns a server's address for peers, as its system writes it.
    fn peer(&self, server: usize) -> String {
        let scheme = if self.system == System::Etcd {
            "http://"
        } else {
            ""
        };
        format!("{scheme}{}", endpoints(server).peer)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for server in &mut self.servers {
            let _ = server.kill();
            let _ = server.wait();
        }
        let _ = fs::remove_dir_all(self.dir.join("data"));
    }
}

/// Returns the addresses of the server with this index.
pub fn endpoints(server: usize) -> Endpoints {
    let [peer, client] = network::addresses(server);
    let offset = u16::try_from(server).expect("a cluster is small");
    Endpoints {
        peer: (peer, 27411 + offset).into(),
        client: (client, 27511 + offset).into(),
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
async fn retry<T>(attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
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
