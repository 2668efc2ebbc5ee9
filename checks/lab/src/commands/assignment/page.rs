//! The page of the complete example, as a function of the reports of its runs.

use std::collections::BTreeMap;
use std::iter::once;

use raftlab_node::event::EventKind;
use raftlab_node::role::Role;
use raftlab_runner::record::{ChangeKind, Checked, Fact};
use raftlab_runner::report::text::Section;
use raftlab_runner::transcript::Narrator;
use raftlab_runner::{Record, Report};
use raftlab_scenario::{Command, Expect, Expected};
use raftlab_viewer::overview::{self, Evidence, Part, Row};

use crate::commands::start::BackendKind;

/// Maximum number of lines of evidence in one part.
const LINES_MAX: usize = 20;

/// The runs of one system, by scenario: the report, or why the system cannot run the scenario.
pub type Runs = BTreeMap<&'static str, Result<Report, String>>;

/// A behaviour that the assignment demonstrates.
pub struct Behaviour {
    pub title: &'static str,
    /// Name of the property or rule behind it.
    property: &'static str,
    /// Guarantee of Raft, with the section of the paper.
    guarantee: &'static str,
    /// Explanation of the evidence, for the reader of the page.
    explanation: &'static str,
    pub scenario: &'static str,
    shown: Shown,
}

/// The part of a report that is the evidence for a behaviour.
enum Shown {
    Section(Section),
    /// The lines of the transcript about faults, elections, and these topics.
    Story(&'static [Topic]),
    /// The measurements of one client that only reads.
    SingleReader,
}

/// The subject of a fact in a run.
#[derive(Clone, Copy, PartialEq)]
enum Topic {
    FaultsAndElections,
    StepDowns,
    PreVotes,
    /// Truncated entries and installed snapshots.
    Logs,
    Members,
    /// Single requests and their responses.
    Requests,
    Load,
}

/// All behaviours, in the order of the page.
pub const BEHAVIOURS: &[Behaviour] = &[
    Behaviour {
        title: "All servers apply the same commands in the same order",
        property: "Log Matching, State Machine Safety",
        guarantee: "Log Matching and State Machine Safety (§5.3): two servers never apply different commands at one index.",
        explanation: "The digest covers every applied entry in order. It is the same on all servers.",
        scenario: "replication",
        shown: Shown::Section(Section::Servers),
    },
    Behaviour {
        title: "A term has one leader",
        property: "Election Safety, quorum overlap",
        guarantee: "Election Safety (§5.2): a server votes once per term, and two majorities always share a server.",
        explanation: "The leader crashes, and another server is elected in a new term.",
        scenario: "election",
        shown: Shown::Story(&[]),
    },
    Behaviour {
        title: "Terms only grow",
        property: "terms never decrease",
        guarantee: "A server never returns to an older term (§5.1). So a message from an old leader is always recognised.",
        explanation: "Each line lists all terms of a server, in order.",
        scenario: "failover",
        shown: Shown::Section(Section::Servers),
    },
    Behaviour {
        title: "An uncommitted entry is truncated",
        property: "Log Matching",
        guarantee: "Log Matching (§5.3): a follower deletes entries that conflict with the leader's log.",
        explanation: "Only n1 had the entry when it crashed. Its client was told that the outcome is unknown, not that it succeeded.",
        scenario: "truncated",
        shown: Shown::Story(&[Topic::Logs]),
    },
    Behaviour {
        title: "A committed entry survives its leader",
        property: "Leader Completeness",
        guarantee: "Leader Completeness (§5.4): only a server that has all committed entries can win an election.",
        explanation: "The leader crashes after a majority has the entry. The client reads it from the next leader.",
        scenario: "survives",
        shown: Shown::Story(&[Topic::Requests]),
    },
    Behaviour {
        title: "A leader commits what a majority has stored",
        property: "the current-term commit rule",
        guarantee: "The commit rule (§5.3, §5.4.2): commitIndex follows the matchIndex of a majority, and only for an entry of the current term.",
        explanation: "Each line has the matchIndex of every server at the moment when commitIndex advanced.",
        scenario: "truncated",
        shown: Shown::Section(Section::Commits),
    },
    Behaviour {
        title: "The minority stops, and the majority continues",
        property: "the CP trade-off",
        guarantee: "Raft chooses consistency over availability (CP): without a majority, nothing is committed.",
        explanation: "The isolated leader cannot commit the write that it received. The other servers elect a leader and continue. Afterwards, the old leader deletes this write and those of other clients.",
        scenario: "minority",
        shown: Shown::Story(&[Topic::StepDowns, Topic::Requests, Topic::Logs]),
    },
    Behaviour {
        title: "The cluster grows from 3 to 5 voters",
        property: "quorum overlap",
        guarantee: "Single-server changes (dissertation 4.1): majorities of consecutive configurations always overlap.",
        explanation: "Each line has a configuration with its quorum. No two neighbours have disjoint majorities.",
        scenario: "membership",
        shown: Shown::Section(Section::Configurations),
    },
    Behaviour {
        title: "A slow disk deposes the leader",
        property: "the timing requirement",
        guarantee: "Availability needs timely heartbeats (§5.6): a leader that waits for its disk sends them too late.",
        explanation: "The leader waits for each fsync, and clients wait with it: compare their median latencies (p50). With an fsync of 2.5 s, the others elect a new leader.",
        scenario: "slow-disk",
        shown: Shown::Story(&[Topic::StepDowns, Topic::Load]),
    },
    Behaviour {
        title: "The remedy: write to disk in parallel",
        property: "only synced copies count",
        guarantee: "A leader may send entries before its own disk has them (dissertation 10.2.1). It counts itself only afterwards.",
        explanation: "With an fsync of 400 ms, clients notice nothing: their median latency stays the same. The leader steps down only when an fsync takes 2.5 s, longer than an election timeout.",
        scenario: "slow-disk-parallel",
        shown: Shown::Story(&[Topic::StepDowns, Topic::Load]),
    },
    Behaviour {
        title: "A lagging follower gets a snapshot",
        property: "State Machine Safety",
        guarantee: "A snapshot replaces the entries up to its last one (§7), and contains the configuration as of that entry.",
        explanation: "n3 was down while the others compacted their logs and n4 joined. The leader sends it a snapshot.",
        scenario: "snapshot",
        shown: Shown::Story(&[Topic::Logs, Topic::Members]),
    },
    Behaviour {
        title: "Without pre-vote, a returning server deposes the leader",
        property: "the newer term wins",
        guarantee: "A server with a newer term forces the leader to step down (§5.1).",
        explanation: "The isolated server started elections that it could not win, and returns with a higher term.",
        scenario: "rejoin-disruptive",
        shown: Shown::Section(Section::LeaderChanges),
    },
    Behaviour {
        title: "With pre-vote, it does not",
        property: "pre-vote keeps the term",
        guarantee: "Pre-vote (dissertation 9.6): a server asks first whether it could win, and keeps its term.",
        explanation: "The same server only asks, as a pre-candidate. It returns in its old term, and the leader stays.",
        scenario: "rejoin-quiet",
        shown: Shown::Story(&[Topic::PreVotes]),
    },
    Behaviour {
        title: "Reads have a price",
        property: "linearizability",
        guarantee: "Linearizable reads need a log entry, a round of heartbeats (ReadIndex), or a lease (dissertation 6.4).",
        explanation: "The latency of the same reads by a single client, measured for each of the three methods.",
        scenario: "reads",
        shown: Shown::SingleReader,
    },
    Behaviour {
        title: "A lease needs good clocks",
        property: "bounded clock drift",
        guarantee: "A leader with a lease answers reads by itself. That is safe only if clocks run at nearly the same speed (dissertation 6.4.1).",
        explanation: "The leader's clock is too slow. Its lease seems valid after another leader was elected, and a client reads an old value.",
        scenario: "lease",
        shown: Shown::Section(Section::Clients),
    },
];

/// Returns the page about the runs of one or more systems.
pub fn page(systems: &BTreeMap<BackendKind, Runs>) -> String {
    let row = |cells: [&str; 3]| Row {
        cells: cells.map(String::from),
        differs: false,
    };
    let mut table = vec![row(["behaviour", "rests on", "scenario"])];
    for behaviour in BEHAVIOURS {
        table.push(row([
            behaviour.title,
            behaviour.property,
            behaviour.scenario,
        ]));
    }

    let mut parts = vec![Part {
        title: "At a glance".into(),
        table,
        ..Part::default()
    }];
    parts.extend(BEHAVIOURS.iter().map(|behaviour| behaviour.part(systems)));

    let intro = [
        "Each part demonstrates a behaviour of Raft, names the guarantee behind it, and shows the evidence of a run. Open \
         a story to see every step with its reason.",
        "This is the complete example. For a hand-in of your own, solve the tasks in the web lab: `raftlab serve`.",
    ];
    overview::page(
        "How Raft keeps its promises",
        &intro.map(String::from),
        &parts,
    )
}

impl Behaviour {
    /// Returns the part of the page about this behaviour.
    fn part(&self, systems: &BTreeMap<BackendKind, Runs>) -> Part {
        let mut part = Part {
            title: self.title.into(),
            text: vec![self.guarantee.into(), self.explanation.into()],
            ..Part::default()
        };

        // If only the simulator ran, its evidence needs no heading.
        if systems.len() == 1
            && let Some(runs) = systems.get(&BackendKind::Sim)
            && let Ok(report) = &runs[self.scenario]
        {
            part.evidence = self.evidence(report);
            // The latencies of reads are a table, and the operations around a stale read are a drawing.
            part.has_columns = matches!(
                self.shown,
                Shown::SingleReader | Shown::Section(Section::Clients)
            );
            part.links = vec![("the whole story".into(), self.link(BackendKind::Sim))];
            return part;
        }

        for (on, runs) in systems {
            part.systems.push(self.evidence_of_system(*on, runs));
        }
        part
    }

    /// Returns the path of the run's own page, relative to this page.
    fn link(&self, on: BackendKind) -> String {
        format!("{}/index.html", super::path(on, self.scenario))
    }

    /// Returns the column of one system: its verdict and its evidence, or why it cannot run the scenario.
    fn evidence_of_system(&self, on: BackendKind, runs: &Runs) -> Evidence {
        match &runs[self.scenario] {
            Ok(report) => {
                let verdict = format!("{}  {}\n", report.verdict.verdict, report.verdict.summary());
                let system = report.record.setup.system.clone();
                Evidence {
                    system: system.unwrap_or_else(|| format!("raftlab ({on})")),
                    lines: once(verdict).chain(self.evidence(report)).collect(),
                    story: self.link(on),
                }
            }
            Err(why) => Evidence {
                system: on.to_string(),
                lines: vec![why.clone()],
                story: String::new(),
            },
        }
    }

    fn evidence(&self, report: &Report) -> Vec<String> {
        let mut lines = match self.shown {
            Shown::Section(section) => report.section(section),
            Shown::Story(topics) => story(&report.record, topics),
            Shown::SingleReader => {
                let mut measured = report.record.measured.clone();
                measured.rows.retain(|row| {
                    let (_reads, writes) = row.load.reads;
                    row.load.clients == 1 && writes == 0
                });
                measured.table(usize::MAX)
            }
        };

        if lines.len() > LINES_MAX {
            lines.splice(LINES_MAX.., ["… and more: see the story".to_string()]);
        }
        lines
    }
}

/// Returns the lines of a run's transcript about faults, elections, and these topics.
fn story(record: &Record, topics: &[Topic]) -> Vec<String> {
    let is_shown = |topic| topic == Topic::FaultsAndElections || topics.contains(&topic);
    let start = record.entries().next();

    let mut narrator = Narrator::default();
    let mut shown = Vec::new();
    for entry in start.iter().chain(&record.log) {
        // The narrator must see every entry: it leaves out what it has told before.
        let lines = narrator.tell(entry);
        if topic(&entry.fact, record).is_some_and(is_shown) {
            shown.extend(lines.into_iter().map(|line| line.to_string()));
        }
    }
    shown
}

/// Returns the topic of a fact, or `None` if no part of the page shows it.
fn topic(fact: &Fact, record: &Record) -> Option<Topic> {
    let of_expectation = |expect: &Expect| match expect.what {
        Expected::Outcome { .. } => Some(Topic::Requests),
        Expected::SameLeader => Some(Topic::FaultsAndElections),
        _ => None,
    };

    match fact {
        Fact::Change(change) if change.kind != ChangeKind::Transferred => {
            Some(Topic::FaultsAndElections)
        }
        Fact::Event(line) => match line.event.kind {
            EventKind::Role {
                to: Role::Leader, ..
            } => Some(Topic::FaultsAndElections),
            EventKind::Role {
                from: Role::Leader, ..
            } => Some(Topic::StepDowns),
            EventKind::Role {
                to: Role::PreCandidate,
                ..
            } => Some(Topic::PreVotes),
            EventKind::Truncated { .. } | EventKind::Restored { .. } => Some(Topic::Logs),
            EventKind::Members { .. } => Some(Topic::Members),
            _ => None,
        },
        Fact::Step(step) => match record.setup.commands().nth(*step)? {
            Command::Operate(_) => Some(Topic::Requests),
            Command::Expect(expect) => of_expectation(expect),
            _ => None,
        },
        Fact::Checked(Checked { expect, .. }) => of_expectation(expect),
        Fact::Second(_) => Some(Topic::Load),
        _ => None,
    }
}
