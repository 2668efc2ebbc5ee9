//! Made-up records of real runs, from a list of faults and role changes.

use std::collections::BTreeMap;

use raftlab_api::chaos::FaultCount;
use raftlab_api::event::{Event, EventKind};
use raftlab_api::role::{Role, RoleReason};
use raftlab_core::{Membership, ServerId, Voters};
use raftlab_judge::clients::HistoryReport;
use raftlab_runner::judge::{Check, Replay};
use raftlab_runner::monitoring::{EventLine, Sample, Second, Span};
use raftlab_runner::record::{Change, ChangeKind, Entry, Fact, ServerFailure};
use raftlab_runner::{Record, Report, Setup, Verdict};
use raftlab_scenario::{Command, Fault, Scenario};

/// Converts milliseconds since the start of the run to its clock.
pub fn us(at_ms: u64) -> u64 {
    7_000_000_000 + at_ms * 1000
}

/// A made-up run. Servers are given by their numbers.
pub struct Scene {
    pub record: Record,
    seconds: u64,
    roles: BTreeMap<u64, Role>,
}

impl Scene {
    pub fn new(servers: u64, seconds: u64) -> Scene {
        let mut record = Record::new(
            Setup {
                backend: "udp".into(),
                seed: 7,
                ..Setup::by_hand(servers)
            },
            us(0),
        );
        record
            .servers
            .extend((1..=servers).map(|server| (ServerId(server), None)));
        Scene {
            record,
            seconds,
            roles: BTreeMap::new(),
        }
    }

    /// Seven seconds with three servers: leader n1 is killed, n2 is elected, n1 restarts, n3 is isolated for a second.
    pub fn short() -> Scene {
        let mut scene = Scene::new(3, 7);
        scene.elect(400, 1, 1, &[2, 3]);
        scene.fault(2000, "kill n1");
        scene.elect(3155, 2, 2, &[3]);
        scene.fault(4000, "start n1");
        scene.role(4600, 1, Role::Follower, 2);
        scene.fault(5000, "isolate n3");
        scene.fault(6000, "heal");
        scene
    }

    pub fn add(&mut self, at_ms: u64, fact: Fact) {
        self.record.add(Entry {
            at_us: us(at_ms),
            fact,
        });
    }

    /// Injects a fault, which is a line of a scenario.
    pub fn fault(&mut self, at_ms: u64, line: &str) {
        match Command::parse_line(line) {
            Ok(Some(Command::Fault(Fault::Start(Some(server))))) => {
                self.change(at_ms, server.0, ChangeKind::Started(vec![]));
            }
            Ok(Some(Command::Fault(fault))) => {
                self.add(
                    at_ms,
                    Fact::Change(Change::injected(us(at_ms), fault, None)),
                );
            }
            other => panic!("{line}: {other:?}"),
        }
    }

    pub fn change(&mut self, at_ms: u64, server: u64, kind: ChangeKind) {
        self.add(
            at_ms,
            Fact::Change(Change::new(us(at_ms), ServerId(server), kind)),
        );
    }

    pub fn fail(&mut self, at_ms: u64, server: u64, how: ServerFailure, text: &str) {
        self.change(at_ms, server, ChangeKind::Failed(how, text.into()));
    }

    pub fn role(&mut self, at_ms: u64, server: u64, to: Role, term: u64) {
        self.role_because(at_ms, server, to, term, RoleReason::NoMajority);
    }

    pub fn role_because(
        &mut self,
        at_ms: u64,
        server: u64,
        to: Role,
        term: u64,
        reason: RoleReason,
    ) {
        let from = self.roles.insert(server, to).unwrap_or(Role::Follower);
        self.event(at_ms, server, term, EventKind::Role { from, to, reason });
    }

    /// Elects a leader: the candidate wins, and the other servers follow it.
    pub fn elect(&mut self, at_ms: u64, leader: u64, term: u64, others: &[u64]) {
        self.role(at_ms, leader, Role::Candidate, term);
        self.role(at_ms + 45, leader, Role::Leader, term);
        for (server, at_ms) in others.iter().zip((at_ms + 50..).step_by(3)) {
            self.role(at_ms, *server, Role::Follower, term);
            self.event(
                at_ms,
                *server,
                term,
                EventKind::Leader {
                    leader: format!("n{leader}"),
                },
            );
        }
    }

    /// Lets a server report a configuration of the voters n1 to n3, and these learners.
    pub fn members(&mut self, at_ms: u64, server: u64, term: u64, learners: &[u64], since: u64) {
        let members = Membership::of(Voters::new((1..=3).map(ServerId)))
            .with_learners(learners.iter().copied().map(ServerId));
        self.event(
            at_ms,
            server,
            term,
            EventKind::Members {
                members,
                since: Some(since),
            },
        );
    }

    pub fn event(&mut self, at_ms: u64, server: u64, term: u64, kind: EventKind) {
        let event = Event {
            unix_us: us(at_ms),
            server: format!("n{server}"),
            term,
            kind,
        };
        self.add(
            at_ms,
            Fact::Event(EventLine {
                at_us: us(at_ms),
                process: None,
                event,
            }),
        );
    }

    /// Returns the record without its end, with samples and a load that fit the events so far.
    pub fn aborted(mut self) -> Record {
        self.record.sort();
        for server in self.record.server_names() {
            for at_ms in (200..=self.seconds * 1000).step_by(200) {
                let sample = self.fitting_sample(&server, at_ms);
                self.add(at_ms, Fact::Sample(Box::new(sample)));
            }
        }

        for at_ms in (1000..=self.seconds * 1000).step_by(1000) {
            self.add(
                at_ms,
                Fact::Second(Second {
                    at_us: us(at_ms),
                    done: at_ms / 10,
                    ..Second::default()
                }),
            );
        }
        self.record.sort();
        self.record
    }

    /// Returns the sample that fits a server's changes and events up to this moment.
    fn fitting_sample(&self, server: &str, at_ms: u64) -> Sample {
        let now_us = us(at_ms);
        let last_start_or_end = self.record.changes.iter().rfind(|change| {
            change.is_at(server) && change.at_us < now_us && (change.is_start() || change.is_down())
        });
        if last_start_or_end.is_some_and(Change::is_down) {
            return Sample::silent(now_us, server.into());
        }
        let started_us = last_start_or_end.map_or(us(0), |change| change.at_us);

        // A server keeps its term over a restart, but not its role.
        let mut events = self.record.monitoring.events.iter();
        let role_change = events.rfind(|line| {
            line.event.server == server && line.at_us <= now_us && line.event.role().is_some()
        });
        let term = role_change.map_or(0, |line| line.event.term);
        let role = match role_change {
            Some(line) if line.at_us >= started_us => line.event.role().unwrap(),
            _ => Role::Follower,
        };
        sample(at_ms, server, role, term, (now_us - started_us) / 1000)
    }

    /// Returns the record of a run that has played a scenario to its end.
    pub fn scripted(self) -> Record {
        let mut record = self.ended();
        record.setup.scenario = Scenario::parse("test", "up 3\nload 1 client").ok();
        record.steps = vec![Span::default(); 2];
        record
    }

    /// Returns the record of a run that was shut down in order.
    pub fn ended(self) -> Record {
        let at_us = us(self.seconds * 1000);
        let mut record = self.aborted();
        let fired = vec![FaultCount {
            fault: "kill n1 (kill)".into(),
            fired: 1,
        }];
        record.add(Entry {
            at_us,
            fact: Fact::End {
                fired,
                operations: 0,
            },
        });
        record
    }
}

/// Returns a sample of a server whose CPU time grows with its commitIndex.
pub fn sample(at_ms: u64, server: &str, role: Role, term: u64, commit: u64) -> Sample {
    Sample {
        reachable: true,
        role: Some(role),
        term: Some(term),
        commit: Some(commit),
        majority_heard_ms_ago: (role == Role::Leader).then_some(0),
        cpu_seconds: Some(raftlab_common::format::float(commit)),
        ..Sample::silent(us(at_ms), server.into())
    }
}

/// Returns the result of a replay that found nothing.
pub fn replay() -> Replay {
    Replay {
        checks: vec![
            Check::Replay.passed("equal"),
            Check::Property("Log Matching").passed("always"),
        ],
        ..Replay::default()
    }
}

/// Returns the result of checking a good history.
pub fn history() -> HistoryReport {
    HistoryReport {
        verdict: Verdict::Passed,
        summary: "linearizable".into(),
        operations: 18,
        writes: 9,
        evidence: None,
        added: Vec::new(),
    }
}

/// Judges a record whose journals and history are good.
pub fn report(mut record: Record) -> Report {
    record.sort();
    Report::of(record, Some(replay()), Some(history()))
}
