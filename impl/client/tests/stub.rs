//! Stubs of servers that implement the HTTP API, and fail on purpose.
//!
//! All stubs share one store, as a cluster does, in which a command of a session takes effect once. Each stub is a
//! thread that parses HTTP by hand, so that it can close a connection at any byte.

use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use raftlab_api::event::{Event, EventKind};
use raftlab_api::role::Role;
use raftlab_api::{
    Code, ErrorDocument, KvRequest, Member, MemberRequest, Members, PeerStatus, SessionRequest,
    Standing, StatusDocument,
};

/// Failure of one request to `/v1/kv` or `/v1/members`.
#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    /// The request takes effect, and the connection closes without a response.
    BreakDone,
    /// The request has no effect, and the connection closes without a response.
    BreakUndone,
    /// The request takes effect, and the response is cut off.
    HalfAnswer,
    /// The request takes effect, and the connection closes after the response.
    CloseAfter,
    /// The request has no effect, and the response is this error.
    Error(Code),
    /// The request has no effect, and there is no response.
    Hang,
    /// The request has no effect, and the response is not JSON and has this status.
    NotJson(u16),
    /// The leader changes, and the old one redirects the client.
    LeaderMovesTo(usize),
}

/// Lasting trouble of all servers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Trouble {
    /// Their core threads are stuck.
    Stuck,
    /// The last membership change is not committed.
    PendingChange,
}

/// State of the cluster, and planned failures.
#[derive(Debug, Default)]
pub struct State {
    pub addresses: Vec<SocketAddr>,
    /// Index of the leader.
    pub leader: Option<usize>,
    /// Tells whether other servers know the leader's client address.
    pub is_leader_named: bool,
    pub failures: VecDeque<Fault>,
    /// Requests to `/v1/kv` and `/v1/members`, with the server that received them.
    pub received: Vec<(usize, String)>,
    /// Number of connections so far.
    pub connections: usize,
    /// Number of connections that have ended.
    pub closed: usize,
    pub store: BTreeMap<String, (String, u64)>,
    /// Number of writes that took effect.
    pub revision: u64,
    /// Open sessions, with the last sequence number and response of each.
    sessions: BTreeMap<u64, Option<(u64, KvResponse)>>,
    opened: u64,
    pub members: Vec<(String, &'static str)>,
    /// Hides the client addresses in the list of members.
    pub are_addresses_unknown: bool,
    /// Trouble that the servers report.
    pub trouble: Option<Trouble>,
    /// Ignores requests to transfer leadership.
    pub is_transfer_lost: bool,
    /// Number of promotions to refuse, because the learner has not caught up.
    pub behind: usize,
    /// Read mode in the status.
    pub read_mode: &'static str,
}

/// Some stubs with their common state.
#[derive(Clone, Debug)]
pub struct Cluster(Arc<Mutex<State>>);

type Answer = (u16, Vec<u8>);

impl Cluster {
    /// Starts this number of stubs. The first one is the leader.
    pub fn start(servers: usize) -> Cluster {
        let listeners: Vec<_> = (0..servers)
            .map(|_| TcpListener::bind("127.0.0.1:0").unwrap())
            .collect();
        let addresses = listeners
            .iter()
            .map(|listener| listener.local_addr().unwrap())
            .collect();

        let members = (1..=servers)
            .map(|id| (format!("n{id}"), "voter"))
            .collect();
        let state = State {
            addresses,
            leader: Some(0),
            is_leader_named: true,
            members,
            read_mode: "index",
            ..State::default()
        };
        let cluster = Cluster(Arc::new(Mutex::new(state)));

        for (server_index, listener) in listeners.into_iter().enumerate() {
            let cluster = cluster.clone();
            thread::spawn(move || {
                for stream in listener.incoming() {
                    let cluster = cluster.clone();
                    let stream = stream.unwrap();
                    cluster.state().connections += 1;
                    thread::spawn(move || {
                        cluster.serve(server_index, stream);
                        cluster.state().closed += 1;
                    });
                }
            });
        }
        cluster
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.state().addresses.clone()
    }

    pub fn endpoints(&self) -> String {
        self.addresses()
            .iter()
            .map(SocketAddr::to_string)
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Returns all received commands in order, except those that open sessions.
    pub fn commands(&self) -> Vec<(usize, KvRequest)> {
        let state = self.state();
        let read = |(server_index, body): &(usize, String)| {
            Some((*server_index, serde_json::from_str(body).ok()?))
        };
        let is_command =
            |(_, request): &(usize, KvRequest)| !matches!(request, KvRequest::Open { .. });
        state
            .received
            .iter()
            .filter_map(read)
            .filter(is_command)
            .collect()
    }

    /// Serves one connection until it ends.
    fn serve(&self, server_index: usize, stream: TcpStream) -> Option<()> {
        let mut reader = BufReader::new(stream.try_clone().ok()?);
        let mut stream = stream;
        loop {
            let (line, body) = read_request(&mut reader)?;
            let (fault, answer) = self.answer(server_index, &line, &body);
            match fault {
                Some(Fault::BreakDone | Fault::BreakUndone) => return None,
                // This is longer than the timeout of any test.
                Some(Fault::Hang) => thread::sleep(std::time::Duration::from_secs(30)),
                Some(
                    Fault::Error(_)
                    | Fault::NotJson(_)
                    | Fault::LeaderMovesTo(_)
                    | Fault::HalfAnswer
                    | Fault::CloseAfter,
                )
                | None => {}
            }

            let (status, body) = answer;
            let mut text = format!(
                "HTTP/1.1 {status} Stub\r\ncontent-length: {}\r\n\r\n",
                body.len()
            )
            .into_bytes();
            text.extend(body);

            if fault == Some(Fault::HalfAnswer) {
                stream.write_all(&text[..text.len() - 3]).ok()?;
                return None;
            }

            stream.write_all(&text).ok()?;

            if fault == Some(Fault::CloseAfter) {
                return None;
            }
        }
    }

    fn answer(&self, server_index: usize, line: &str, body: &str) -> (Option<Fault>, Answer) {
        let mut state = self.state();
        let is_command = line.starts_with("POST /v1/kv") || line.starts_with("POST /v1/members");
        if !is_command {
            return (None, state.respond_to_get(server_index, line));
        }

        state.received.push((server_index, body.to_string()));
        let is_open = body.contains(r#""op":"open""#);
        let leads = state.leader == Some(server_index);
        let fault = if leads && !is_open {
            state.failures.pop_front()
        } else {
            None
        };

        match &fault {
            Some(Fault::Error(code)) => return (fault.clone(), error(*code, "planned failure")),
            Some(Fault::NotJson(status)) => return (fault.clone(), (*status, "<html>".into())),
            Some(Fault::BreakUndone | Fault::Hang) => return (fault, error(Code::Busy, "")),
            Some(Fault::LeaderMovesTo(to)) => state.leader = Some(*to),
            Some(Fault::BreakDone | Fault::HalfAnswer | Fault::CloseAfter) | None => {}
        }

        let is_stale = body.contains(r#""consistency":"stale""#);
        if state.leader != Some(server_index) && !is_stale {
            return (fault, state.not_leader());
        }
        let answer = if line.starts_with("POST /v1/kv") {
            state.kv(body)
        } else {
            state.change(body)
        };
        (fault, answer)
    }
}

fn read_request(reader: &mut impl BufRead) -> Option<(String, String)> {
    let mut line = String::new();
    let mut header = String::new();
    let mut len = 0;
    reader.read_line(&mut line).ok().filter(|read| *read > 0)?;
    while reader.read_line(&mut header).ok()? > 2 {
        if let Some(value) = header.to_ascii_lowercase().strip_prefix("content-length:") {
            len = value.trim().parse().ok()?;
        }
        header.clear();
    }
    let mut body = vec![0; len];
    reader.read_exact(&mut body).ok()?;
    Some((line, String::from_utf8(body).ok()?))
}

pub fn error(code: Code, message: &str) -> Answer {
    let document = ErrorDocument {
        code,
        error: message.into(),
        leader: None,
        leader_http: None,
    };
    (code.status(), serde_json::to_vec(&document).unwrap())
}

fn ok(document: &impl serde::Serialize) -> Answer {
    (200, serde_json::to_vec(document).unwrap())
}

impl State {
    fn not_leader(&self) -> Answer {
        let known = self.leader.filter(|_| self.is_leader_named);
        let document = ErrorDocument {
            code: Code::NotLeader,
            error: "this server is not the leader".into(),
            leader: known.map(|leader| format!("n{}", leader + 1)),
            leader_http: known.map(|leader| self.addresses[leader].into()),
        };
        (421, serde_json::to_vec(&document).unwrap())
    }

    fn kv(&mut self, body: &str) -> Answer {
        let request: KvRequest = match serde_json::from_str(body) {
            Ok(request) => request,
            Err(malformed) => return error(Code::Malformed, &malformed.to_string()),
        };

        match request {
            KvRequest::Open { .. } => {
                self.opened += 1;
                self.sessions.insert(self.opened, None);
                ok(&KvResponse::Opened {
                    session: self.opened,
                })
            }
            KvRequest::Get { key, .. } => {
                let (value, revision) = self
                    .store
                    .get(&key)
                    .map_or((None, 0), |(value, at)| (Some(value.clone()), *at));
                ok(&KvResponse::Value { value, revision })
            }
            KvRequest::Put {
                key,
                value,
                session,
                ..
            } => self.once(session, |state| state.write(key, Some(value))),
            KvRequest::Delete { key, session, .. } => {
                self.once(session, |state| state.write(key, None))
            }
            KvRequest::Cas {
                key,
                expected,
                value,
                session,
                ..
            } => self.once(session, |state| {
                let present = state.store.get(&key).map(|(value, _)| value.clone());
                if present != expected {
                    return KvResponse::Swapped {
                        swapped: false,
                        revision: 0,
                        value: present,
                        repeated: false,
                    };
                }
                state.write(key, value);
                let revision = state.revision;
                KvResponse::Swapped {
                    swapped: true,
                    revision,
                    value: None,
                    repeated: false,
                }
            }),
        }
    }

    /// Executes a command once per sequence number (dissertation 6.3), for clients that send one command at a time.
    fn once(
        &mut self,
        session: Option<SessionRequest>,
        execute: impl FnOnce(&mut State) -> KvResponse,
    ) -> Answer {
        let Some(SessionRequest { id, sequence, .. }) = session else {
            return ok(&execute(self));
        };

        match self.sessions.get(&id) {
            None => error(Code::Expired, "the session has expired"),
            Some(Some((last, _))) if sequence < *last => {
                error(Code::Discarded, "the response was acknowledged")
            }
            Some(Some((last, response))) if sequence == *last => {
                let mut response = response.clone();
                if let KvResponse::Written { repeated, .. } | KvResponse::Swapped { repeated, .. } =
                    &mut response
                {
                    *repeated = true;
                }
                ok(&response)
            }
            Some(_) => {
                let response = execute(self);
                self.sessions.insert(id, Some((sequence, response.clone())));
                ok(&response)
            }
        }
    }

    fn write(&mut self, key: String, value: Option<String>) -> KvResponse {
        self.revision += 1;
        let revision = self.revision;
        let existed = match value {
            Some(value) => self.store.insert(key, (value, revision)).is_some(),
            None => self.store.remove(&key).is_some(),
        };
        KvResponse::Written {
            revision,
            existed,
            repeated: false,
        }
    }

    /// Expires all sessions.
    pub fn forget_sessions(&mut self) {
        self.sessions.clear();
    }

    fn change(&mut self, body: &str) -> Answer {
        match serde_json::from_str(body).unwrap() {
            MemberRequest::AddLearner { server, .. } => {
                if self.members.iter().any(|(name, _)| *name == server) {
                    return error(Code::Refused, &format!("{server} is already a member"));
                }
                self.members.push((server, "learner"));
            }
            MemberRequest::Promote { server } => {
                if self.behind > 0 {
                    self.behind -= 1;
                    return error(
                        Code::Refused,
                        &format!(
                            "{server} has only 3 of 9 committed entries: promote it when it has caught up"
                        ),
                    );
                }
                self.set_standing(&server, "voter");
            }
            MemberRequest::Demote { server } => self.set_standing(&server, "learner"),
            MemberRequest::Remove { server } | MemberRequest::ForceRemove { server } => {
                self.members.retain(|(name, _)| *name != server);
            }
            MemberRequest::MoveLeader { .. } if self.is_transfer_lost => {}
            MemberRequest::MoveLeader { to } => {
                self.leader = self.members.iter().position(|(name, _)| *name == to);
            }
        }

        ok(&self.members())
    }

    fn set_standing(&mut self, server: &str, new: &'static str) {
        for (name, standing) in &mut self.members {
            if name == server {
                *standing = new;
            }
        }
    }

    fn members(&self) -> Members {
        let member = |(at, (server, standing)): (usize, &(String, &str))| Member {
            server: server.clone(),
            standing: if *standing == "voter" {
                Standing::Voter
            } else {
                Standing::Learner
            },
            peer: Some(
                SocketAddr::from(([127, 0, 0, 1], 7001 + u16::try_from(at).unwrap())).into(),
            ),
            http: self
                .addresses
                .get(at)
                .copied()
                .filter(|_| !self.are_addresses_unknown)
                .map(Into::into),
        };

        let voters = self
            .members
            .iter()
            .filter(|(_, standing)| *standing == "voter")
            .count();
        Members {
            quorum: voters / 2 + 1,
            tolerates: voters.saturating_sub(1) / 2,
            members: self.members.iter().enumerate().map(member).collect(),
            is_pending: self.trouble == Some(Trouble::PendingChange),
        }
    }

    /// Responds to a `GET` request.
    fn respond_to_get(&mut self, server_index: usize, line: &str) -> Answer {
        let path = line.split(' ').nth(1).unwrap_or_default();
        match path {
            "/status" => ok(&self.status(server_index)),
            "/v1/members" => ok(&self.members()),
            "/livez" if self.trouble == Some(Trouble::Stuck) => (503, "stuck".into()),
            "/livez" => (200, "ok".into()),
            "/readyz" if self.leader.is_some() => (200, "ok".into()),
            "/readyz" => (503, "no leader is known\n".into()),
            "/metrics" => (200, "raftlab_has_leader 1\n".into()),
            "/events" => {
                let event = Event {
                    unix_us: 482_587_120_406,
                    server: format!("n{}", server_index + 1),
                    term: 4,
                    kind: EventKind::Leader {
                        leader: "n1".into(),
                    },
                };
                let json = serde_json::to_string(&event).unwrap();
                (200, format!(": hello\n\ndata: {json}\n\n").into())
            }
            _ => error(Code::NotFound, "unknown path"),
        }
    }

    /// Returns the status of a stub. Its indexes and latencies are made up. Only a leader lists its peers.
    fn status(&self, server_index: usize) -> StatusDocument {
        let leads = self.leader == Some(server_index);
        let peer = |(at, (server, _)): (usize, &(String, &str))| PeerStatus {
            server: server.clone(),
            matched: 40 - at as u64,
            lag: at as u64,
            heard_ms_ago: Some(7),
            round_trip_us: Some(180 + at as u64),
        };
        let others = self
            .members
            .iter()
            .enumerate()
            .filter(|(at, _)| leads && *at != server_index);

        StatusDocument {
            is_full: false,
            founding_id: None,
            server: format!("n{}", server_index + 1),
            cluster: "00c1".into(),
            version: "0.1.0".into(),
            pid: 4711,
            uptime_ms: 61_000,
            role: if leads { Role::Leader } else { Role::Follower },
            term: 4,
            leader: self.leader.map(|leader| format!("n{}", leader + 1)),
            commit: 40,
            applied: 39,
            last: 41,
            base: 12,
            members: self.members(),
            waiting: 0,
            sent: 0,
            keys: self.store.len() as u64,
            read_mode: self.read_mode.into(),
            fsync_p50_us: 850,
            fsync_p99_us: 4_200,
            fsync_slowest_us: 5_000,
            peers: others.map(peer).collect(),
        }
    }
}

/// Any response of the key-value store.
#[derive(Clone, Debug, serde::Serialize)]
#[serde(untagged)]
enum KvResponse {
    Opened {
        session: u64,
    },
    Swapped {
        swapped: bool,
        revision: u64,
        value: Option<String>,
        repeated: bool,
    },
    Written {
        revision: u64,
        existed: bool,
        repeated: bool,
    },
    Value {
        value: Option<String>,
        revision: u64,
    },
}
