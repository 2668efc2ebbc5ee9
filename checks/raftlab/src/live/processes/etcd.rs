//! etcd: its arguments, its status, and its membership changes.

pub mod client;
pub mod flags;
pub mod log;
mod wal;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::sync::OnceLock;
use std::time::Duration;

use fs_err as fs;
use parking_lot::Mutex;
use raftlab_api::event::{Event, EventKind};
use raftlab_api::peers::server_name;
use raftlab_api::role::Role;
use raftlab_api::{Member, Members, PeerStatus, Standing, StatusDocument};
use raftlab_client::client::{HttpRequest, Options, RequestError, ServerHandle};
use raftlab_common::micros;
use raftlab_common::{Failure, os};
use raftlab_core::{Membership, ServerId, Voters};
use raftlab_judge::history::Outcome;
use raftlab_runner::monitoring::EventLine;
use raftlab_runner::monitoring::metrics::{self, Labels};
use serde::Deserialize;
use serde_json::{Value, json};

pub use self::client::EtcdClient;
use self::client::read_error;
pub use self::flags::{PROGRAM, last_value, not_applicable, pairs, program};
use self::log::LogReader;
use super::clients::{CHANGE_TIMEOUT, DEFAULT_SEED, options, written};
use super::system::System;
use super::{ANSWERS_WITHIN, LOOKS_EVERY, ManagedServer, Processes, follow, nemesis, parent_death};
use crate::live::clock::Moment;
use crate::live::directory::JOURNALS;
use raftlab_runner::Journals;
use raftlab_runner::backend::Answer;
use raftlab_runner::record::Fact;
use raftlab_runner::record::disk_log::Logs;
use raftlab_scenario::{Expected, Proposal, Scenario};

/// Reason why `demote` fails.
const NO_DEMOTION: &str = "etcd cannot make a voter a learner";

/// Time in which a server notices that the others have stopped.
const NOTICES_WITHIN: Duration = Duration::from_millis(300);

/// The etcd executable, and what its servers have reported.
#[derive(Debug)]
pub struct Etcd {
    program: String,
    version: String,
    /// Output of `--help`.
    help: String,
    /// Names of the members, by their ids in hexadecimal.
    names: Mutex<BTreeMap<String, ServerId>>,
    /// Members according to the last server that listed them.
    members: Mutex<Members>,
    /// Members that each server has listed.
    listed: Mutex<BTreeMap<ServerId, Membership>>,
    syncs: Mutex<BTreeMap<ServerId, Syncs>>,
    /// Servers that were not added, because another change was in progress.
    refused: Mutex<BTreeSet<ServerId>>,
    /// Server that stops after all others at the end of the run.
    stops_last: OnceLock<ServerId>,
}

/// The fsyncs that a server has finished.
#[derive(Clone, Debug, Default)]
struct Syncs {
    /// Duration of the slowest one between the last two updates, in microseconds.
    slowest_us: u64,
    /// Total duration of all, in seconds.
    total_seconds: f64,
    /// Cumulative histogram of all fsyncs so far.
    buckets: Vec<Bucket>,
}

/// The number of fsyncs that took at most a given time.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    bound_us: u64,
    count: f64,
}

/// The fields of etcd's `/debug/vars` that the lab reads.
#[derive(Deserialize)]
struct Variables {
    #[serde(rename = "raft.status")]
    raft: RaftStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RaftStatus {
    term: u64,
    commit: u64,
    applied: u64,
    lead: String,
    raft_state: String,
    progress: BTreeMap<String, Progress>,
}

#[derive(Deserialize)]
struct Progress {
    #[serde(rename = "match")]
    matched: u64,
}

#[derive(Deserialize)]
struct MemberList {
    #[serde(default)]
    members: Vec<EtcdMember>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EtcdMember {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "peerURLs", default)]
    peer_urls: Vec<String>,
    #[serde(default)]
    is_learner: bool,
}

impl System for Etcd {
    type Client = EtcdClient;

    const NAME: &'static str = "etcd";

    const LOG_DIR: &'static str = "member/wal";

    const HAS_SESSIONS: bool = false;

    const ADDS_BEFORE_START: bool = true;

    fn new(flags: &[String]) -> Result<Etcd, Failure> {
        let program = program(flags);
        let about = output_of(&program, "--version")?;
        let help = output_of(&program, "--help")?;
        let version = about
            .lines()
            .find_map(|line| line.strip_prefix("etcd Version: "));
        let version = version.ok_or_else(|| Failure::data(format!("{program} is not etcd")))?;

        Ok(Etcd {
            version: format!("etcd {version}"),
            help,
            program,
            names: Mutex::default(),
            members: Mutex::new(Members {
                quorum: 0,
                tolerates: 0,
                members: Vec::new(),
                is_pending: false,
            }),
            listed: Mutex::default(),
            syncs: Mutex::default(),
            refused: Mutex::default(),
            stops_last: OnceLock::new(),
        })
    }

    fn why_unsupported(scenario: &Scenario, flags: &[String]) -> Option<String> {
        use raftlab_scenario::{Command, Member};
        if let Some(why) = nemesis::why_unsupported(scenario, "etcd")
            .or_else(|| flags::translate(flags, "").refusal)
        {
            return Some(why);
        }

        let mut commands = scenario
            .statements
            .iter()
            .map(|statement| &statement.command);
        let demotion =
            commands.find(|command| matches!(command, Command::Member(Member::Demote(_))))?;
        Some(format!(
            "`{demotion}` is not applicable, because {NO_DEMOTION}"
        ))
    }

    fn version(&self) -> Option<String> {
        Some(self.version.clone())
    }

    fn explain(processes: &Processes<Etcd>, expected: &Expected) -> Option<String> {
        if let Expected::Installed(server) = expected {
            let keeps_default = processes
                .log(*server)
                .contains(r#""snapshot-catchup-entries":5000"#);
            let why = "this etcd keeps 5,000 entries after a snapshot, so it may have had no need to send one";
            let was_told_otherwise =
                last_value(&processes.flags.lock(), "--snapshot-count").is_some();
            return (keeps_default && was_told_otherwise).then(|| why.into());
        }

        let needs_election = matches!(
            expected,
            Expected::LeaderChanges(_) | Expected::Elections(_)
        );
        let are_all_slow = processes
            .run
            .servers()
            .into_iter()
            .all(|name| processes.nemesis.is_disk_slow(name));
        let why = "the leader can stay: the election timer of an etcd follower stands still while it waits for its own disk";
        (needs_election && are_all_slow).then(|| why.into())
    }

    /// Writes the configuration file of the server `name`, and returns the arguments that start etcd with it.
    fn arguments(
        processes: &Processes<Etcd>,
        name: ServerId,
        server: &ManagedServer,
    ) -> Result<Vec<String>, Failure> {
        // etcd needs a server in its own `initial-cluster`, even if it joins later.
        let servers = processes.servers().clone();
        let members = servers
            .iter()
            .filter(|(other, _)| server.initial_cluster.contains(other) || **other == name);
        let members: Vec<_> = members
            .map(|(name, server)| format!("{name}={}", url(server.peer)))
            .collect();

        let config = json!({
            "name": name.to_string(),
            "data-dir": server.data_dir,
            "wal-dir": server.wal_dir,
            // The advertised address is that of a proxy, which injects link faults and forwards to `listens`.
            "listen-peer-urls": url(server.listens),
            "initial-advertise-peer-urls": url(server.peer),
            "listen-client-urls": url(server.http),
            "advertise-client-urls": url(server.http),
            "initial-cluster": members.join(","),
            "initial-cluster-state": if server.is_initial_voter { "new" } else { "existing" },
            "initial-cluster-token": processes.token,
            // The JSON gateway is on by default only if etcd starts without a configuration file.
            "enable-grpc-gateway": true,
            "logger": "zap",
            "log-outputs": ["stderr"],
            // Scenarios change the membership while a server is down, which etcd refuses by default.
            "strict-reconfig-check": false,
        });
        let Value::Object(mut config) = config else {
            return Err(Failure::internal("not an object"));
        };
        // The run's flags come last, so that they override the settings above.
        config.extend(flags::translate(&processes.flags.lock(), &processes.system.help).settings);

        // JSON is valid YAML, so etcd can read the settings as they are printed here.
        let text = format!("{:#}\n", Value::Object(config));
        let path =
            raftlab_terminal::written::write(&processes.dir, &format!("{name}.yaml"), &text)?;
        // Start etcd through a wrapper that makes it end when this process does.
        let mut arguments = parent_death::arguments(&processes.system.program);
        arguments.extend(["--config-file".into(), path.display().to_string()]);
        Ok(arguments)
    }

    fn files(server: &ManagedServer) -> Vec<PathBuf> {
        let segments = wal::segments(&server.log_dir(Etcd::LOG_DIR)).unwrap_or_default();
        let newest = segments.last().cloned();
        let database = server.data_dir.join("member/snap/db");
        newest.into_iter().chain([database]).collect()
    }

    fn check_flags(processes: &Processes<Etcd>, flags: &[String]) -> Result<(), Failure> {
        let Etcd { help, version, .. } = &processes.system;
        let flags::Translation {
            settings,
            notes,
            refusal,
        } = flags::translate(flags, help);
        if let Some(why) = refusal {
            return Err(Failure::usage(why));
        }
        let is_known = |name: &String| {
            flags::catch_up(help).contains(&name.as_str()) || help.contains(&format!("--{name} "))
        };
        if let Some(name) = settings.keys().find(|name| !is_known(name)) {
            return Err(Failure::usage(format!(
                "`--{name}` is neither a flag of `raftlab-server` nor of {version}"
            )));
        }

        for note in notes {
            processes.run.add(Fact::Note(format!("· {note}")));
        }
        Ok(())
    }

    fn is_orderly(status: ExitStatus) -> bool {
        // After a clean shutdown, etcd sends SIGTERM to itself again, so that exit status is orderly too.
        let sigterm = 15;
        status.success() || os::fatal_signal(status) == Some(sigterm)
    }

    /// Asks an etcd server for its Raft state and its members, and returns them in the format of raftlab's own servers.
    /// Also records an event if the members have changed. Returns `None` if the server gives no usable answer.
    async fn status(
        processes: &Processes<Etcd>,
        name: ServerId,
        connection: &mut ServerHandle,
    ) -> Option<StatusDocument> {
        let variables = connection
            .request(&HttpRequest::get("/debug/vars"))
            .await
            .ok()?;
        let now = Moment::now();
        let Variables { raft } = serde_json::from_slice(&variables).ok()?;
        if raft.term == 0 {
            // A server that is stopping shows only zeros.
            return None;
        }

        // The members take a second request. A learner never answers it, so a learner gets the last list that any other
        // server has given.
        let request = HttpRequest::post("/v3/cluster/member/list", &json!({}));
        let answer = connection.request(&request).await.ok();
        let names_by_id = processes.system.names.lock().clone();
        let members = match answer {
            Some(answer) => {
                let list: MemberList = serde_json::from_slice(&answer).ok()?;
                let members = members_of(processes, &list.members);
                report_members(processes, name, raft.term, now, &members);
                // Keep the list for the learners.
                processes.system.members.lock().clone_from(&members);
                members
            }
            None => processes.system.members_known_to_learner(name)?,
        };

        // etcd reports only finished fsyncs, but the lab knows of the one that it is delaying.
        let syncs = processes.system.syncs.lock().get(&name).cloned();
        let finished_fsync_us = syncs.map_or(0, |syncs| syncs.slowest_us);
        let delayed_fsync_us = micros(nemesis::disk_delayed_for(processes, name));

        let started_us = processes
            .process_of(name)
            .map_or(now.at_us, |process| process.started_us);
        // The fields that are 0, `false` or `None` here are not read from etcd.
        Some(StatusDocument {
            is_full: false,
            founding_id: None,
            server: name.to_string(),
            cluster: processes.token.clone(),
            version: processes.system.version.clone(),
            pid: 0,
            uptime_ms: now.at_us.saturating_sub(started_us) / 1000,
            role: raft.role(),
            term: raft.term,
            leader: names_by_id.get(&raft.lead).map(ToString::to_string),
            commit: raft.commit,
            applied: raft.applied,
            last: raft.last_index(),
            base: 0,
            members,
            waiting: 0,
            sent: 0,
            keys: 0,
            read_mode: "index".into(),
            fsync_p50_us: 0,
            fsync_p99_us: 0,
            fsync_slowest_us: finished_fsync_us.max(delayed_fsync_us),
            peers: peers_of(processes, name, &raft, &names_by_id),
        })
    }

    async fn waits_for_majority(server: &ManagedServer) -> bool {
        // etcd serves clients only after it has committed an entry about itself. It answers on the port for its peers
        // as soon as it has read its log.
        let mut as_peer = ServerHandle::new(server.listens, ANSWERS_WITHIN);
        as_peer.request(&HttpRequest::get("/version")).await.is_ok()
    }

    async fn follow(processes: Processes<Etcd>, name: ServerId) {
        let mut reader = LogReader::new(name);
        follow::read_log(&processes, name, |line| reader.read(line, &processes)).await;
    }

    fn journals(processes: &Processes<Etcd>) -> Result<Journals, Failure> {
        let dir = processes.dir.join(JOURNALS);
        fs::create_dir_all(&dir)?;
        let names = processes.system.names.lock().clone();
        let name_of = |id: u64| names.get(&format!("{id:x}")).map(ToString::to_string);

        let mut logs = Logs::new();
        for (name, server) in processes.servers().iter() {
            // A server that was never started has no log.
            if server.incarnation.is_none() {
                continue;
            }
            let writes = wal::read(&server.log_dir(Etcd::LOG_DIR), &name_of)?;
            let lines: String = writes
                .iter()
                .map(|write| json!(write).to_string() + "\n")
                .collect();
            fs::write(dir.join(format!("{name}.jsonl")), lines)?;
            logs.insert(name.to_string(), writes);
        }
        Ok(Journals::Disks(logs))
    }

    fn client(endpoints: &[SocketAddr], options: Options) -> Result<EtcdClient, Failure> {
        EtcdClient::new(
            endpoints,
            Options {
                in_session: false,
                read_error,
                ..options
            },
        )
    }

    async fn read(
        processes: &Processes<Etcd>,
        name: ServerId,
        key: &str,
    ) -> Option<Option<String>> {
        let server = processes.server(name).ok()?;
        let in_session = false;
        let mut client = Etcd::client(&[server.http], options(in_session, DEFAULT_SEED)).ok()?;
        let is_local = true;
        client.get(key, is_local).await.ok()
    }

    async fn change(processes: &Processes<Etcd>, proposal: Proposal) -> Answer {
        if matches!(proposal, Proposal::Demote(_)) {
            return (Outcome::Failed, Some(NO_DEMOTION.into()));
        }

        let in_session = false;
        let options = Options {
            timeout: CHANGE_TIMEOUT,
            ..options(in_session, DEFAULT_SEED)
        };
        let mut client = match Etcd::client(&processes.endpoints(), options) {
            Ok(client) => client,
            Err(failure) => return (Outcome::Failed, Some(failure.message)),
        };

        // While another change is in progress, an etcd leader ignores a request to add a server, and never answers it.
        // It only writes a log line, which `LogReader` notes in `system.refused`. So wait for that note as well.
        let refused = async {
            let Proposal::Add(server) = proposal else {
                return std::future::pending().await;
            };
            while !processes.system.refused.lock().remove(&server) {
                tokio::time::sleep(LOOKS_EVERY).await;
            }
        };
        tokio::select! {
            changed = change(processes, &mut client, proposal) => written(changed),
            () = refused => (Outcome::Failed, Some("another change is in progress".into())),
        }
    }

    async fn release(processes: &Processes<Etcd>, server: ServerId) {
        nemesis::release_all(processes, server).await;

        let is_ending = *processes.stops_monitoring.borrow();
        let servers = processes.servers().clone();
        let others = servers.into_iter().filter(|(name, _)| *name != server);
        let others: Vec<_> = others.filter_map(|(_, other)| other.incarnation).collect();

        // At the end of the run, stop the leader last. Otherwise it would try to transfer its leadership, and wait for
        // servers that are stopping themselves. A leader that is elected meanwhile must not wait, too: then neither
        // would ever stop.
        let is_leader = processes.last_leader() == Some(server);
        if is_ending && is_leader && processes.system.stops_last.set(server).is_ok() {
            for other in &others {
                other.ended().await;
            }
        }
        // If this is the last running server, give it time to notice that the others have stopped.
        if !others.is_empty() && others.iter().all(|other| other.exit_status().is_some()) {
            tokio::time::sleep(NOTICES_WITHIN).await;
        }
    }

    fn count_faults(processes: &Processes<Etcd>, server: ServerId, page: Option<&str>) {
        nemesis::count_faults(processes, server);
        if let Some(page) = page {
            let mut syncs = processes.system.syncs.lock();
            syncs.entry(server).or_default().update(page);
        }
    }
}

impl Etcd {
    /// Returns the last member list that any server has given, if that list has `name` as a learner. A learner never
    /// answers a request for the members, so this list stands in for its answer.
    fn members_known_to_learner(&self, name: ServerId) -> Option<Members> {
        let known = self.members.lock().clone();
        let name = name.to_string();
        let member = known.members.iter().find(|member| member.server == name)?;
        (member.standing == Standing::Learner).then_some(known)
    }
}

impl RaftStatus {
    fn role(&self) -> Role {
        match self.raft_state.as_str() {
            "StateLeader" => Role::Leader,
            "StateCandidate" => Role::Candidate,
            "StatePreCandidate" => Role::PreCandidate,
            _ => Role::Follower,
        }
    }

    /// Returns the index of the last entry. A follower does not report it, so its commit index is used instead.
    fn last_index(&self) -> u64 {
        let matched = self.progress.values().map(|progress| progress.matched);
        matched.fold(self.commit, u64::max)
    }
}

impl Syncs {
    /// Finds the slowest fsync since the last update from a server's metrics.
    fn update(&mut self, page: &str) {
        let buckets: Vec<_> = metrics::values(page, "etcd_disk_wal_fsync_duration_seconds_bucket")
            .filter_map(|(labels, count)| Bucket::parse(&labels, count))
            .collect();

        // The counts only grow, so their increase is the histogram of the latest fsyncs.
        let mut latest = buckets.clone();
        for (bucket, before) in latest.iter_mut().zip(&self.buckets) {
            bucket.count -= before.count;
        }
        self.buckets = buckets;

        let sum = metrics::values(page, "etcd_disk_wal_fsync_duration_seconds_sum").next();
        let total_seconds = sum.map_or(0.0, |(_, seconds)| seconds);
        let latest_seconds = (total_seconds - self.total_seconds).max(0.0);
        self.total_seconds = total_seconds;

        // The slowest fsync took no longer than the bound of its bucket, and no longer than all latest ones together.
        // After a stall, the second limit is almost exact.
        let count = latest.last().map_or(0.0, |bucket| bucket.count);
        let highest = latest.iter().find(|bucket| bucket.count >= count);
        let bound_us = highest.map_or(0, |bucket| bucket.bound_us);
        self.slowest_us = bound_us.min(micros(Duration::from_secs_f64(latest_seconds)));
    }
}

impl Bucket {
    /// Returns the bucket in a line of metrics.
    fn parse(labels: &Labels<'_>, count: f64) -> Option<Bucket> {
        let seconds: f64 = labels.get("le")?.parse().ok()?;
        // The last bucket has the bound `+Inf`.
        let bound_us = Duration::try_from_secs_f64(seconds).map_or(u64::MAX, micros);
        Some(Bucket { bound_us, count })
    }
}

impl EtcdMember {
    /// Returns the server that this member is. It is found by its address, because etcd knows no name for a new member.
    fn name(&self, processes: &Processes<Etcd>) -> Option<ServerId> {
        processes.find_by_peer(|peer| self.peer_urls.contains(&url(peer)))
    }
}

/// Runs etcd with one argument, and returns everything that it prints.
fn output_of(program: &str, argument: &str) -> Result<String, Failure> {
    let output = Command::new(program)
        .arg(argument)
        .output()
        .map_err(|error| {
            let advice = "install it with `apt-get install etcd-server`, \
                          or choose a file with --set etcd=PATH";
            Failure::data(format!("cannot run {program} ({error}): {advice}"))
        })?;
    let text = [output.stdout, output.stderr].concat();
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// Returns what a leader knows about its followers. `names` has the servers by their member ids.
fn peers_of(
    processes: &Processes<Etcd>,
    leader: ServerId,
    raft: &RaftStatus,
    names: &BTreeMap<String, ServerId>,
) -> Vec<PeerStatus> {
    let last = raft.last_index();
    let mut peers = Vec::new();
    for (id, progress) in &raft.progress {
        if let Some(&peer) = names.get(id)
            && peer != leader
        {
            peers.push(PeerStatus {
                server: peer.to_string(),
                matched: progress.matched,
                lag: last - progress.matched,
                heard_ms_ago: processes.nemesis.heard_ms_ago(leader, peer),
                round_trip_us: None,
            });
        }
    }
    peers
}

fn url(address: SocketAddr) -> String {
    format!("http://{address}")
}

fn members_of(processes: &Processes<Etcd>, members: &[EtcdMember]) -> Members {
    let convert = |member: &EtcdMember| {
        let standing = if member.is_learner {
            Standing::Learner
        } else {
            Standing::Voter
        };
        let server = member.name(processes)?.to_string();
        Some(Member {
            server,
            standing,
            peer: None,
            http: None,
        })
    };
    let mut members: Vec<_> = members.iter().filter_map(convert).collect();
    members.sort_by(|a, b| a.server.cmp(&b.server));

    let voters = members
        .iter()
        .filter(|member| member.standing == Standing::Voter)
        .count();
    let quorum = voters / 2 + 1;
    Members {
        quorum,
        tolerates: voters.saturating_sub(quorum),
        members,
        is_pending: false,
    }
}

/// Records the members that a server knows, if they have changed.
fn report_members(
    processes: &Processes<Etcd>,
    name: ServerId,
    term: u64,
    now: Moment,
    members: &Members,
) {
    let with_standing = |standing: Standing| {
        members
            .members
            .iter()
            .filter(move |member| member.standing == standing)
            .filter_map(|member| server_name(&member.server).ok())
    };
    let voters = Voters::new(with_standing(Standing::Voter));
    let membership = Membership::of(voters).with_learners(with_standing(Standing::Learner));

    // This function is called for every list that a server returns, but only a change is an event.
    let previous = processes
        .system
        .listed
        .lock()
        .insert(name, membership.clone());
    if previous.as_ref() == Some(&membership) {
        return;
    }

    let event = Event {
        unix_us: now.unix_us,
        server: name.to_string(),
        term,
        kind: EventKind::Members {
            members: membership,
            since: None,
        },
    };
    processes.run.add(Fact::Event(EventLine {
        at_us: now.at_us,
        process: processes.latest_number(name),
        event,
    }));
}

/// Changes the membership, or transfers leadership.
async fn change(
    processes: &Processes<Etcd>,
    client: &mut EtcdClient,
    proposal: Proposal,
) -> Result<(), RequestError> {
    let (Proposal::Add(name)
    | Proposal::Promote(name)
    | Proposal::Demote(name)
    | Proposal::Remove(name)
    | Proposal::ForceRemove(name)
    | Proposal::MoveLeader(name)) = proposal;
    let peer = processes.server(name).ok().map(|server| url(server.peer));

    // etcd names an existing member by its id, which takes a request to look up. Skip that when adding a server: it
    // needs no id, and the extra request would let a later change overtake this one.
    let id = match proposal {
        Proposal::Add(_) => None,
        _ => member_id(client, peer.as_deref()).await?,
    };

    let (path, body) = match proposal {
        Proposal::Add(_) => (
            "/v3/cluster/member/add",
            json!({"peerURLs": [peer], "isLearner": true}),
        ),
        Proposal::Promote(_) => ("/v3/cluster/member/promote", json!({"ID": id})),
        Proposal::Demote(_) => unreachable!("`Etcd::change` refuses a demotion"),
        Proposal::Remove(_) | Proposal::ForceRemove(_) => {
            ("/v3/cluster/member/remove", json!({"ID": id}))
        }
        Proposal::MoveLeader(_) => (
            "/v3/maintenance/transfer-leadership",
            json!({"targetID": id}),
        ),
    };
    client.write::<Value>(path, &body).await?;
    Ok(())
}

/// Asks the cluster for the id of the member that has this peer URL.
async fn member_id(
    client: &mut EtcdClient,
    peer_url: Option<&str>,
) -> Result<Option<String>, RequestError> {
    let list: MemberList = client.query("/v3/cluster/member/list", &json!({})).await?;
    let has_url = |member: &EtcdMember| {
        member
            .peer_urls
            .iter()
            .any(|url| Some(url.as_str()) == peer_url)
    };
    Ok(list
        .members
        .into_iter()
        .find(has_url)
        .map(|member| member.id))
}
