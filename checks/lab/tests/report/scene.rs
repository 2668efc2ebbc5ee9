//! Directories of synthetic runs, generated from a list of faults and role changes.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};

use raftlab_lab::scenario::Command;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};
use serde_json::{Value, json};

/// Monotonic time at the start of a run.
pub const START_US: u64 = 7_000_000_000;
/// Wall-clock time at the start of a run.
pub const START_UNIX_US: u64 = 1_790_000_000_000_000;
/// Interval between two samples of a server.
const SAMPLE_INTERVAL_MS: u64 = 200;

/// A synthetic run.
pub struct Scene {
    pub seconds: u64,
    pub servers: Vec<&'static str>,
    pub faults: Vec<Value>,
    pub events: Vec<Value>,
    /// True if the supervisor shut the cluster down, false if it was killed.
    pub is_ended: bool,
    /// Times at which new servers joined, in milliseconds.
    pub joined: BTreeMap<&'static str, u64>,
    roles: BTreeMap<&'static str, &'static str>,
}

impl Scene {
    pub fn new(servers: &[&'static str], seconds: u64) -> Scene {
        Scene {
            seconds,
            servers: servers.to_vec(),
            faults: Vec::new(),
            events: Vec::new(),
            is_ended: true,
            joined: BTreeMap::new(),
            roles: BTreeMap::new(),
        }
    }

    /// Injects a fault. Its text is a line of a scenario. Any other text describes a change that has no typed fault.
    pub fn fault(&mut self, at_ms: u64, verb: &str, server: Option<&str>, text: &str) {
        let mut fault =
            json!({"at_us": us(at_ms), "unix_us": unix(at_ms), "verb": verb, "server": server, "text": text});
        if let Ok(Some(Command::Fault(typed))) = Command::parse_line(text) {
            fault["fault"] = serde_json::to_value(typed).expect("JSON");
        }
        if verb == "kill" {
            fault["incarnation"] = json!(3);
        }
        self.faults.push(fault);
    }

    /// Pauses a server.
    pub fn pause(&mut self, at_ms: u64, server: &str, ms: u64) {
        self.fault(at_ms, "pause", Some(server), &format!("pause {server} {ms}ms"));
        if let Some(fault) = self.faults.last_mut() {
            fault["until_us"] = json!(us(at_ms + ms));
        }
    }

    /// Changes the role of a server.
    pub fn role(&mut self, at_ms: u64, server: &'static str, role: &'static str, term: u64) {
        let from = self.roles.get(server).unwrap_or(&"follower");
        self.event(
            at_ms,
            server,
            term,
            json!({"kind": "role", "from": from, "to": role, "reason": "no-leader"}),
        );
        self.roles.insert(server, role);
    }

    /// Elects a leader: the candidate wins, and the other servers follow it.
    pub fn elect(&mut self, at_ms: u64, leader: &'static str, term: u64, others: &[&'static str]) {
        self.role(at_ms, leader, "candidate", term);
        self.role(at_ms + 45, leader, "leader", term);
        self.event(at_ms + 45, leader, term, json!({"kind": "leader", "leader": leader}));
        for (at, server) in others.iter().enumerate() {
            let at_ms = at_ms + 50 + 3 * at as u64;
            self.role(at_ms, server, "follower", term);
            self.event(at_ms, server, term, json!({"kind": "leader", "leader": leader}));
        }
    }

    /// Adds an event. `kind` has the JSON fields of its kind.
    pub fn event(&mut self, at_ms: u64, server: &str, term: u64, mut kind: Value) {
        (kind["at_us"], kind["unix_us"]) = (json!(us(at_ms)), json!(unix(at_ms)));
        (kind["server"], kind["term"]) = (json!(server), json!(term));
        self.events.push(kind);
    }

    /// Writes the directory of the run, and returns its path.
    pub fn write(&self, name: &str) -> PathBuf {
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("evidence").join(name);
        let _ = fs::remove_dir_all(&dir);
        fs::create_dir_all(dir.join("journals")).expect("a directory can be made");
        let put = |name: &str, text: String| fs::write(dir.join(name), text).expect("a file can be written");
        put("run.json", self.run_document().to_string() + "\n");
        put("faults.jsonl", lines(&self.faults));
        put("events.jsonl", lines(&self.events));
        let (samples, load) = self.samples_and_load();
        put("samples.jsonl", lines(&samples));
        put("load.jsonl", lines(&load));
        put("history.jsonl", lines(&[json!({"operation": "put"}), json!({"operation": "get"})]));
        put("metrics.prom", "raftlab_has_leader{instance=\"n1\"} 1\n# EOF\n".into());
        for server in &self.servers {
            put(&format!("journals/{server}-1.journal"), "inputs and effects".into());
            put(&format!("{server}.log"), format!("INFO {server} starts\nINFO {server} ends\n"));
        }
        dir
    }

    fn run_document(&self) -> Value {
        let server = |(at, server): (usize, &&str)| {
            json!({"server": server, "peer": format!("127.0.0.1:{}", 7001 + at),
                   "http": format!("127.0.0.1:{}", 9001 + at), "data_dir": format!("run/{server}")})
        };
        let ended = self.is_ended.then(|| us(self.seconds * 1000));
        json!({
            "schema": "raftlab-run/1", "on": "udp", "command": "lab up --nodes 3", "seed": 7, "started_at_us": us(0),
            "started_unix_us": START_UNIX_US, "ended_at_us": ended,
            "node_flags": ["--read-mode", "index", "--election-timeout", "1s"],
            "servers": self.servers.iter().enumerate().map(server).collect::<Vec<_>>(),
        })
    }

    /// Returns the samples of servers and the results of clients. Both come from one `World`, so that they are
    /// consistent.
    fn samples_and_load(&self) -> (Vec<Value>, Vec<Value>) {
        let mut world = World::new(self);
        let (mut samples, mut load) = (Vec::new(), Vec::new());
        for tick in 1..=self.seconds * 1000 / SAMPLE_INTERVAL_MS {
            let at_ms = tick * SAMPLE_INTERVAL_MS;
            world.advance(at_ms);
            for server in &self.servers {
                if self.joined.get(server).is_none_or(|joined| *joined <= at_ms) {
                    samples.push(world.sample(at_ms, server));
                }
            }
            if at_ms.is_multiple_of(1000) {
                load.push(world.load(at_ms));
            }
        }
        (samples, load)
    }
}

#[derive(Clone, Default)]
struct ServerState {
    is_down: bool,
    role: &'static str,
    term: u64,
    commit: u64,
    since_ms: u64,
    cpu: f64,
    memory: f64,
    rejected: u64,
    slow_ms: u64,
}

/// The state of the cluster and its clients at one moment.
struct World<'a> {
    scene: &'a Scene,
    rng: ChaCha8Rng,
    servers: BTreeMap<String, ServerState>,
    leader: Option<String>,
    commit: u64,
    /// Numbers of done, failed and unknown operations since the last line of load.jsonl.
    operations: (u64, u64, u64),
    now_ms: u64,
}

impl<'a> World<'a> {
    fn new(scene: &'a Scene) -> World<'a> {
        let start = ServerState { role: "follower", memory: 14.0, ..ServerState::default() };
        let servers = scene.servers.iter().map(|server| (server.to_string(), start.clone())).collect();
        let rng = ChaCha8Rng::seed_from_u64(7);
        World { scene, rng, servers, leader: None, commit: 0, operations: (0, 0, 0), now_ms: 0 }
    }

    /// Returns a random number between 0 and 1.
    fn random(&mut self) -> f64 {
        f64::from(self.rng.next_u32()) / f64::from(u32::MAX)
    }

    fn advance(&mut self, to_ms: u64) {
        let due = |value: &&Value| {
            let at = value["at_us"].as_u64().expect("a time");
            at > us(self.now_ms) && at <= us(to_ms)
        };
        let faults: Vec<Value> = self.scene.faults.iter().filter(due).cloned().collect();
        let events: Vec<Value> = self.scene.events.iter().filter(due).cloned().collect();
        self.now_ms = to_ms;
        for fault in faults {
            self.apply_fault(&fault, to_ms);
        }
        for event in events.iter().filter(|event| event["kind"] == "role") {
            self.apply_role(event);
        }
        self.run_load();
    }

    fn apply_fault(&mut self, fault: &Value, at_ms: u64) {
        let target = fault["server"].as_str().map(str::to_string);
        for (name, state) in &mut self.servers {
            if target.as_ref().is_some_and(|target| target != name) {
                continue;
            }
            match fault["verb"].as_str().expect("a verb") {
                "kill" | "stop" => {
                    state.is_down = true;
                    if self.leader.as_ref() == Some(name) {
                        self.leader = None;
                    }
                }
                "start" => {
                    let (term, slow_ms) = (state.term, state.slow_ms);
                    *state = ServerState {
                        role: "follower",
                        memory: 14.0,
                        since_ms: at_ms,
                        term,
                        slow_ms,
                        ..ServerState::default()
                    };
                }
                "disk" => state.slow_ms = 40,
                "heal" => state.slow_ms = 0,
                "pause" | "link" if self.leader.as_ref() == Some(name) && isolates(fault, name) => {
                    self.leader = None;
                }
                _ => {}
            }
        }
    }

    fn apply_role(&mut self, event: &Value) {
        let name = event["server"].as_str().expect("a server").to_string();
        let roles = ["follower", "pre-candidate", "candidate", "leader"];
        let role = roles.into_iter().find(|role| event["to"] == *role).expect("a role");
        if role == "leader" {
            self.leader = Some(name.clone());
        }
        if let Some(state) = self.servers.get_mut(&name) {
            (state.role, state.term) = (role, event["term"].as_u64().expect("a term"));
        }
    }

    /// Simulates the load of one sample interval.
    fn run_load(&mut self) {
        let slow = self.leader.as_ref().map_or(0, |leader| self.servers[leader].slow_ms);
        let rate = if slow > 0 { 60.0 } else { 820.0 };
        let noise = 0.9 + 0.2 * self.random();
        if self.leader.is_some() {
            let done = round_down(rate * noise);
            self.operations.0 += done;
            self.commit += done;
        } else {
            let (failed, unknown) = (self.random() * 18.0, self.random() * 6.0);
            self.operations.1 += round_down(failed);
            self.operations.2 += round_down(unknown);
        }
        let (commit, leader) = (self.commit, self.leader.clone());
        let rng: Vec<f64> = (0..self.servers.len()).map(|_| self.random()).collect();
        for ((name, state), rng) in self.servers.iter_mut().zip(rng) {
            let is_leader = leader.as_ref() == Some(name);
            if state.is_down {
                continue;
            }
            state.cpu += if is_leader { 0.085 } else { 0.04 } * (0.7 + 0.6 * rng);
            state.memory += if state.memory > 31.0 { -9.0 } else { 0.05 + 0.08 * rng };
            if self.now_ms > state.since_ms + 500 {
                state.commit = commit;
            }
            if is_leader && slow > 0 {
                state.rejected += round_down(rng * 9.0);
            }
        }
    }

    fn sample(&mut self, at_ms: u64, server: &str) -> Value {
        let (first, second, third) = (self.random(), self.random(), self.random());
        let state = self.servers[server].clone();
        if state.is_down || at_ms < state.since_ms + SAMPLE_INTERVAL_MS {
            return json!({"at_us": us(at_ms), "server": server, "reachable": false});
        }
        let sync = 800.0 + 500.0 * first + 1000.0 * f64::from(u32::try_from(state.slow_ms).expect("small"));
        let is_leader = self.leader.as_deref() == Some(server);
        let pending = if is_leader { 4.0 + 12.0 * second + sync / 800.0 } else { 0.0 };
        json!({
            "at_us": us(at_ms), "server": server, "reachable": true, "role": state.role, "term": state.term,
            "leader": self.leader, "commit": state.commit, "applied": state.commit, "last": state.commit + 3, "base": 0,
            "pending": round_down(pending), "rejected": state.rejected, "fsync_p50_us": round_down(sync),
            "fsync_p99_us": round_down(sync * (2.0 + 3.0 * third)), "quorum_age_s": 0.05, "max_lag": 2,
            "cpu_seconds": state.cpu, "rss_bytes": round_down(state.memory * 1024.0 * 1024.0), "config_index": 0,
            "voters": ["n1", "n2", "n3"],
        })
    }

    fn load(&mut self, at_ms: u64) -> Value {
        let (done, failed, unknown) = std::mem::take(&mut self.operations);
        let noise = 0.8 + 0.4 * self.random();
        let tail = if unknown > 0 { 900.0 } else { 4.0 };
        let p50 = if done == 0 {
            0.0
        } else if done < 600 {
            46_000.0 * noise
        } else {
            1700.0 * noise
        };
        json!({
            "at_us": us(at_ms), "done": done, "failed": failed, "unknown": unknown, "p50_us": round_down(p50),
            "p99_us": round_down(p50 * tail * noise),
        })
    }
}

/// Returns whether a fault separates the leader from its followers.
fn isolates(fault: &Value, leader: &str) -> bool {
    let text = fault["text"].as_str().expect("a text");
    ["pause", "isolate", "partition"].iter().any(|verb| text.starts_with(&format!("{verb} {leader}")))
}

/// Converts a time since the start of the run to monotonic time.
pub fn us(at_ms: u64) -> u64 {
    START_US + at_ms * 1000
}

/// Converts a time since the start of the run to wall-clock time.
fn unix(at_ms: u64) -> u64 {
    START_UNIX_US + at_ms * 1000
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "small and not negative")]
fn round_down(value: f64) -> u64 {
    value as u64
}

/// Joins lines to the text of a file.
pub fn lines(lines: impl IntoIterator<Item = impl Display>) -> String {
    let mut text = String::new();
    for line in lines {
        text.push_str(&line.to_string());
        text.push('\n');
    }
    text
}
