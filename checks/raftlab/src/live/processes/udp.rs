//! raftlab's own servers. They inject faults themselves, on request.

pub mod altered;
pub mod links;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use raftlab_api::chaos::{ChaosRequest, LinkFault};
use raftlab_api::hold::{HeldDocument, Step};
use raftlab_api::peers::{Address, Peers};
use raftlab_api::{Consistency, MemberRequest};
use raftlab_client::client::RequestError;
use raftlab_client::client::{Client, HttpRequest, Options, Reason};
use raftlab_common::{Failure, exit};
use raftlab_core::ServerId;
use raftlab_judge::history::Outcome;
use raftlab_replica::network::wire::Key;
use raftlab_replica::storage::wal::segment_number;
use raftlab_runner::monitoring::EventLine;
use raftlab_runner::monitoring::metrics;

use self::links::Links;
use super::clients::{CHANGE_TIMEOUT, client, reply_check, written};
use super::system::System;
use super::{LOOKS_EVERY, ManagedServer, Processes, disks, nemesis};
use crate::live::clock::Moment;
use crate::live::directory::{JOURNALS, entries};
use raftlab_runner::Journals;
use raftlab_runner::backend::{Answer, FaultInjector, Lifecycle};
use raftlab_runner::record::Fact;
use raftlab_scenario::{Command, Fault, HELD, Injection, Proposal, Scenario, holds};

/// Delay before reconnecting to a server whose event stream ended or could not be opened.
const RECONNECT_AFTER: Duration = Duration::from_millis(30);

/// Timeout for a server to accept a fault.
const ACCEPTS_WITHIN: Duration = Duration::from_secs(2);

/// Name of the file with the cluster's key, in the run's directory.
pub const KEY: &str = "cluster.key";

/// Reason why the power of servers without fsync cannot be cut. A server takes back only the writes that wait for a sync.
const NO_POWER_CUT: &str = "is not applicable with `fsync=unsafe-none`, because this machine keeps running, and so \
                            would keep the writes that a real power cut loses";

/// Link and clock faults in force. A server forgets them when it restarts, so they are sent to it again.
#[derive(Debug, Default)]
pub struct Udp {
    links: Mutex<Links>,
    /// Speeds of the clocks that were changed, in percent of the correct speed.
    clocks: Mutex<BTreeMap<ServerId, f64>>,
}

impl System for Udp {
    type Client = Client;

    const NAME: &'static str = "udp";

    const STOPS_WITH_STDIN: bool = true;
    const LOG_DIR: &'static str = "log";

    // These servers mostly wait.
    const JOBS: usize = 4;

    fn new(flags: &[String]) -> Result<Udp, Failure> {
        altered::check(flags)?;
        Ok(Udp::default())
    }

    fn why_unsupported(scenario: &Scenario, flags: &[String]) -> Option<String> {
        let mut skips = skips_syncs(flags);
        scenario
            .statements
            .iter()
            .find_map(|statement| match &statement.command {
                Command::Restart { flags } => {
                    skips |= skips_syncs(flags);
                    None
                }
                Command::Fault(cut @ Fault::CutPower(_))
                | Command::Try(cut @ Fault::CutPower(_))
                    if skips =>
                {
                    Some(format!("`{cut}` {NO_POWER_CUT}"))
                }
                _ => None,
            })
    }

    fn check_machine(_: &Scenario) -> Result<(), Failure> {
        Ok(())
    }

    fn journals(processes: &Processes<Udp>) -> Result<Journals, Failure> {
        Ok(Journals::Inputs(
            raftlab_judge::journals::Journals::Directory(processes.dir.join(JOURNALS)),
        ))
    }

    /// Returns the arguments with which this program runs as the server `name`.
    fn arguments(
        processes: &Processes<Udp>,
        name: ServerId,
        server: &ManagedServer,
    ) -> Result<Vec<String>, Failure> {
        let mut peers = Peers::default();
        for (other_name, other) in processes.servers().iter() {
            if server.initial_cluster.contains(other_name) {
                let address = Address {
                    peer: other.peer.into(),
                    http: Some(other.http.into()),
                };
                peers.insert(*other_name, address);
            }
        }
        let state = if server.is_initial_voter {
            "new"
        } else {
            "existing"
        };

        // `--chaos` lets the lab ask the server to inject faults. `--until-stdin-closes` ends the server when this
        // process ends, even if it is killed.
        let mut flags = processes.flags.lock().clone();
        if holds(&flags) && !processes.run.record().is_held() {
            flags.extend([HELD.into(), "false".into()]);
        }
        let mut arguments = vec![
            altered::verb(&flags).to_string(),
            "--chaos".into(),
            "--until-stdin-closes".into(),
        ];
        if server.has_edited_voters {
            // The fault `edit-cluster` has given this server wrong initial voters, which it refuses without this flag.
            arguments.push("--unsafe-initial-cluster".into());
        }

        let mut flag = |flag: &str, value: &dyn std::fmt::Display| {
            arguments.extend([format!("--{flag}"), value.to_string()]);
        };
        flag("name", &name);
        flag("data-dir", &server.data_dir.display());
        flag("listen-peer", &server.peer);
        flag("listen-http", &server.http);
        flag("initial-cluster", &peers);
        flag("initial-cluster-state", &state);
        flag("initial-cluster-token", &processes.token);
        flag("cluster-key-file", &processes.dir.join(KEY).display());
        if let Some(dir) = &server.wal_dir {
            flag("wal-dir", &dir.display());
        }
        if processes.run.setup.is_recorded {
            flag("record", &processes.dir.join(JOURNALS).display());
        }

        arguments.extend(flags);
        Ok(arguments)
    }

    fn files(server: &ManagedServer) -> Vec<PathBuf> {
        let mut segments = BTreeSet::new();
        for file in entries(&server.log_dir(Udp::LOG_DIR)) {
            if let Some(number) = file.file_name().to_str().and_then(segment_number) {
                segments.insert((number, file.path()));
            }
        }
        let newest = segments.pop_last().map(|(_, path)| path);
        newest.into_iter().collect()
    }

    fn check_flags(_: &Processes<Udp>, flags: &[String]) -> Result<(), Failure> {
        // Find mistakes before any server stops.
        altered::check(flags)
    }

    async fn follow(processes: Processes<Udp>, name: ServerId) {
        let run = &processes.run;
        loop {
            let Ok(connection) = processes.connect(name) else {
                return;
            };
            // A connection leads to one process. After a restart while it was made, nobody knows to which.
            let process = processes.latest_number(name);
            if let Ok(mut events) = connection.events().await
                && processes.latest_number(name) == process
            {
                while let Ok(Some(event)) = events.next().await {
                    run.add(Fact::Event(EventLine {
                        at_us: Moment::now().at(event.unix_us),
                        process,
                        event,
                    }));
                }
            }
            tokio::time::sleep(RECONNECT_AFTER).await;
        }
    }

    fn client(endpoints: &[SocketAddr], options: Options) -> Result<Client, Failure> {
        Client::new(endpoints, options).map_err(|error| Failure::internal(error.to_string()))
    }

    async fn read(processes: &Processes<Udp>, name: ServerId, key: &str) -> Option<Option<String>> {
        read(processes, name, key).await
    }

    async fn get(
        client: &mut Client,
        key: &str,
        consistency: Consistency,
    ) -> Result<Outcome, RequestError> {
        let read = client
            .get(key, consistency)
            .await
            .map_err(RequestError::NotDone)?;
        Ok(Outcome::Read(read.value))
    }

    async fn change(processes: &Processes<Udp>, proposal: Proposal) -> Answer {
        change(processes, proposal).await
    }

    async fn inject(processes: &Processes<Udp>, injection: Injection) -> Result<(), Failure> {
        match injection {
            // Unlike the other faults here, a failed write is injected from outside, with `strace`.
            Injection::FailWrite(_) => {
                nemesis::check_tracer("`fail-write`")?;
                nemesis::inject(processes, injection).await
            }
            Injection::Pause(server, duration) => {
                let ms = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
                tell(processes, server, &ChaosRequest::Pause { ms }).await
            }
            Injection::Link(from, to, fault) => set_link(processes, from, to, fault).await,
            Injection::Disk(server, disk) => {
                tell(processes, server, &ChaosRequest::Disk { disk }).await
            }
            Injection::ClockRate(server, percent) => {
                tell(processes, server, &clock_rate(percent)).await?;
                // Remember the rate, so that `repeat` can set it again after a restart.
                processes.system.clocks.lock().insert(server, percent);
                Ok(())
            }
            Injection::ClockJump(server, jump_ms) => {
                let request = ChaosRequest::Clock {
                    rate_percent: None,
                    jump_ms,
                };
                tell(processes, server, &request).await
            }
            Injection::Heal => heal(processes).await,
            Injection::Timeout(server) => tell(processes, server, &ChaosRequest::Timeout).await,
            Injection::Deliver(from, to, place) | Injection::Drop(from, to, place) => {
                let request = ChaosRequest::Message {
                    peer: to.to_string(),
                    place,
                    drop: matches!(injection, Injection::Drop(..)),
                };
                tell(processes, from, &request).await
            }
            Injection::CutPower(_) if skips_syncs(&processes.flags.lock()) => {
                Err(Failure::data(format!("`cut-power` {NO_POWER_CUT}")))
            }
            Injection::CutPower(server) if processes.is_up(server) => {
                // An error is ignored: a server that does not answer is still starting and has acknowledged nothing, so
                // it is enough to kill it.
                let _ = tell(processes, server, &ChaosRequest::Power).await;
                processes.inject(Injection::Kill(server)).await.map(drop)
            }
            Injection::CutPower(_) => Ok(()),

            Injection::Kill(_)
            | Injection::MoveLog(..)
            | Injection::Data(..)
            | Injection::Propose(_) => {
                unreachable!("these faults are the same for all systems")
            }
        }
    }

    async fn step(
        processes: &Processes<Udp>,
        server: ServerId,
        step: Option<&Step>,
    ) -> Result<HeldDocument, Failure> {
        let token = fault_token(processes)?;
        let mut connection = processes.connect(server)?;
        connection
            .step(step, &token)
            .await
            .map_err(|reason| Failure {
                exit: exit::UNREACHABLE,
                message: with_names(processes, reason.to_string()),
            })
    }

    /// Injects link and clock faults again after a restart. Disk faults survive it in a file beside the log.
    async fn repeat(processes: &Processes<Udp>, server: ServerId) -> Result<(), Failure> {
        let udp = &processes.system;
        let mut requests = udp.links.lock().all_requests(server);
        if let Some(percent) = udp.clocks.lock().get(&server) {
            requests.push(clock_rate(*percent));
        }
        tell_all(processes, server, &requests).await
    }

    fn count_faults(processes: &Processes<Udp>, name: ServerId, page: Option<&str>) {
        let incarnation = processes.latest_number(name).unwrap_or(0);
        if let Some(page) = page {
            let fired = metrics::fired(page);
            processes
                .run
                .fault_counts()
                .update(name, incarnation, &fired);
        }
    }

    async fn faults(processes: &Processes<Udp>, name: ServerId) -> Vec<String> {
        let Ok(mut connection) = processes.connect(name) else {
            return Vec::new();
        };
        connection
            .chaos()
            .await
            .map_or_default(|chaos| chaos.active)
    }
}

/// Returns the value of a key in the state machine of one server.
pub async fn read<S: System<Client = Client>>(
    processes: &Processes<S>,
    name: ServerId,
    key: &str,
) -> Option<Option<String>> {
    let in_session = false;
    let is_write = false;
    let mut client = client(processes, Some(name), in_session, is_write).ok()?;
    let read = client.get(key, Consistency::Stale).await.ok()?;
    Some(read.value)
}

/// Requests a membership change or a transfer of leadership.
pub async fn change<S: System<Client = Client>>(
    processes: &Processes<S>,
    proposal: Proposal,
) -> Answer {
    let on_failure = reply_check(processes);
    let options = Options {
        in_session: false,
        timeout: CHANGE_TIMEOUT,
        on_failure,
        ..Options::default()
    };
    let request = match change_request(processes, proposal) {
        Ok(request) => request,
        Err(failure) => return (Outcome::Failed, Some(failure.message)),
    };
    match S::client(&processes.endpoints(), options) {
        Ok(mut client) => {
            let is_change = true;
            let (outcome, reason) = written(client.request(request, is_change).await.map(drop));
            (outcome, reason.map(|reason| with_names(processes, reason)))
        }
        Err(failure) => (Outcome::Failed, Some(failure.message)),
    }
}

/// Replaces the addresses of servers in a message by their names.
fn with_names<S: System>(processes: &Processes<S>, mut message: String) -> String {
    for (name, server) in processes.servers().iter() {
        for address in [server.http, server.peer] {
            message = message.replace(&address.to_string(), &name.to_string());
        }
    }
    message
}

/// Returns the HTTP request for a proposal. A forced removal is a fault, so it carries the token.
fn change_request<S: System>(
    processes: &Processes<S>,
    proposal: Proposal,
) -> Result<HttpRequest, Failure> {
    let request = HttpRequest::post("/v1/members", &member_request(processes, proposal)?);
    if matches!(proposal, Proposal::ForceRemove(_)) {
        return Ok(request.with_token(&fault_token(processes)?));
    }
    Ok(request)
}

/// Returns the cluster's token for fault injection.
fn fault_token<S: System>(processes: &Processes<S>) -> Result<String, Failure> {
    let key = Key::read_or_create(&processes.dir.join(KEY))
        .map_err(|error| Failure::io(error.to_string()))?;
    Ok(key.fault_token())
}

fn member_request<S: System>(
    processes: &Processes<S>,
    proposal: Proposal,
) -> Result<MemberRequest, Failure> {
    Ok(match proposal {
        Proposal::Add(name) => {
            let server = processes.server(name)?;
            MemberRequest::AddLearner {
                server: name.to_string(),
                peer: server.peer.into(),
                http: Some(server.http.into()),
            }
        }
        Proposal::Promote(name) => MemberRequest::Promote {
            server: name.to_string(),
        },
        Proposal::Demote(name) => MemberRequest::Demote {
            server: name.to_string(),
        },
        Proposal::Remove(name) => MemberRequest::Remove {
            server: name.to_string(),
        },
        Proposal::ForceRemove(name) => MemberRequest::ForceRemove {
            server: name.to_string(),
        },
        Proposal::MoveLeader(name) => MemberRequest::MoveLeader {
            to: name.to_string(),
        },
    })
}

fn skips_syncs(flags: &[String]) -> bool {
    flags.iter().any(|flag| flag.ends_with("unsafe-none"))
}

fn clock_rate(percent: f64) -> ChaosRequest {
    ChaosRequest::Clock {
        rate_percent: Some(percent),
        jump_ms: 0,
    }
}

/// Replaces the faults of a link, and tells the servers at its ends. A stopped server is told when it starts.
async fn set_link(
    processes: &Processes<Udp>,
    from: ServerId,
    to: ServerId,
    fault: LinkFault,
) -> Result<(), Failure> {
    let links = &processes.system.links;
    links.lock().set((from, to), fault);
    for server in [from, to] {
        if processes.is_up(server) {
            let requests = links.lock().requests(server, [(from, to)]);
            tell_all(processes, server, &requests).await?;
        }
    }
    Ok(())
}

async fn heal(processes: &Processes<Udp>) -> Result<(), Failure> {
    processes.system.links.lock().heal();
    processes.system.clocks.lock().clear();
    // A server that does not confirm it must not keep the others from being healed.
    let mut result = Ok(());
    for server in processes.run.servers() {
        result = result.and(heal_server(processes, server).await);
    }
    result
}

async fn heal_server(processes: &Processes<Udp>, server: ServerId) -> Result<(), Failure> {
    nemesis::detach_tracer(processes, server).await;
    if processes.is_up(server) && tell(processes, server, &ChaosRequest::Heal).await.is_ok() {
        return Ok(());
    }
    // A server whose disk stalls during its start answers only when the file with that fault is gone.
    disks::heal(&processes.server(server)?.log_dir(Udp::LOG_DIR))?;
    if processes.is_up(server) {
        tell(processes, server, &ChaosRequest::Heal).await?;
    }
    Ok(())
}

async fn tell_all(
    processes: &Processes<Udp>,
    server: ServerId,
    requests: &[ChaosRequest],
) -> Result<(), Failure> {
    for request in requests {
        tell(processes, server, request).await?;
    }
    Ok(())
}

/// Sends a fault to a server, which injects it. Retries if the server has only just been started, or cannot
/// inject it yet.
async fn tell(
    processes: &Processes<Udp>,
    server: ServerId,
    request: &ChaosRequest,
) -> Result<(), Failure> {
    let deadline = Instant::now() + ACCEPTS_WITHIN;
    let token = fault_token(processes)?;
    let mut connection = processes.connect(server)?;

    loop {
        let Err(reason) = connection.set_chaos(request, &token).await else {
            return Ok(());
        };
        let has_time = Instant::now() < deadline;
        match reason {
            Reason::ErrorResponse { .. } if has_time => {}
            Reason::Unreachable { .. } if has_time && processes.is_up(server) => {}
            Reason::ErrorResponse { error, .. } => {
                return Err(Failure::data(format!(
                    "{server} refuses the fault: {error}"
                )));
            }
            reason => {
                let message =
                    format!("{server} did not confirm the fault, which may be in force: {reason}");
                return Err(Failure {
                    exit: exit::UNREACHABLE,
                    message,
                });
            }
        }
        tokio::time::sleep(LOOKS_EVERY).await;
    }
}
