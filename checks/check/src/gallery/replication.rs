//! Log replication and commit.

use raftlab_core::Rule;
use raftlab_model::HostBug;

use super::Counterexample;

pub(super) const EXHIBITS: &[Counterexample] = &[
    Counterexample {
        bug: "append-without-prev-check",
        title: "A follower does not check the entry before the new ones, and two logs contain the same entry but differ before it.",
        property: "Log Matching",
        bounds: "3 servers · terms <= 3 · timeouts <= 3",
        seen_in: &[("c5#43", "https://github.com/cloud-software-foundation/c5/issues/43")],
        ..Counterexample::rule(Rule::PrevEntryMatches)
    },
    Counterexample {
        bug: "truncate-without-conflict",
        title: "A delayed AppendEntries deletes an entry that was acknowledged and committed.",
        property: "committed on a quorum",
        bounds: "3 servers · terms <= 1 · proposals <= 1 · heartbeats <= 1",
        seen_in: &[
            ("raftos#26", "https://github.com/zhebrak/raftos/issues/26"),
            ("akka-raft#66", "https://github.com/ktoso/akka-raft/issues/66"),
            ("openraft 9540c904", "https://github.com/databendlabs/openraft/commit/9540c904"),
            ("CCF#5991", "https://github.com/microsoft/CCF/issues/5991"),
        ],
        published: "SandTable RaftOS#2: 8 events, 19,455 states, 4 s",
        ..Counterexample::rule(Rule::TruncateOnlyOnConflict)
    },
    Counterexample {
        name: "ack-what-was-checked",
        bug: "ack-reports-last-index",
        section: "§5.3, Figure 2",
        statement: "A follower acknowledges only the entries that the message has checked, not its whole log.",
        title: "A follower acknowledges an old entry that differs from the leader's, and the leader counts it as a replica.",
        property: "committed on a quorum",
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · proposals <= 1 · heartbeats <= 1",
        seen_in: &[("CCF#6001", "https://github.com/microsoft/CCF/issues/6001")],
        ..Counterexample::host_bug(HostBug::AckReportsLastIndex)
    },
    Counterexample {
        name: "rejection-is-no-match",
        bug: "nack-as-match",
        section: "§5.3, Figure 2",
        statement: "The hint in a rejection changes nextIndex, never matchIndex.",
        title: "A leader treats the hint in a rejection as an acknowledgement.",
        property: "matchIndex is correct",
        bounds: "3 servers · terms <= 3 · timeouts <= 3",
        seen_in: &[("CCF#5325", "https://github.com/microsoft/CCF/issues/5325")],
        ..Counterexample::host_bug(HostBug::RejectionTakenForMatch)
    },
    Counterexample {
        name: "match-starts-at-zero",
        bug: "match-seeded-optimistically",
        section: "§5.3, Figure 2",
        statement: "matchIndex starts at 0, because a new leader does not know which entries its followers have.",
        title: "A new leader assumes that all followers have its log, and commits an entry that only it has.",
        property: "committed on a quorum",
        bounds: "3 servers · terms <= 1",
        seen_in: &[("Truxify#10682", "https://github.com/KanishJebaMathewM/Truxify/issues/10682")],
        ..Counterexample::host_bug(HostBug::MatchSeeded)
    },
    Counterexample {
        bug: "match-regress",
        title: "Two acknowledgements arrive in the wrong order, and matchIndex decreases.",
        property: "matchIndex monotone",
        bounds: "3 servers · terms <= 1 · proposals <= 1",
        seen_in: &[
            ("PySyncObj#167", "https://github.com/bakwc/PySyncObj/issues/167"),
            ("raftos#25", "https://github.com/zhebrak/raftos/issues/25"),
            ("raft.tla#18", "https://github.com/ongardie/raft.tla/issues/18"),
        ],
        published: "SandTable PySyncObj#4: 24 events, 1,512,679 states, 35 s; RaftOS#1: 9 events, 60,101 states, 5 s",
        ..Counterexample::rule(Rule::MatchNeverFalls)
    },
    Counterexample {
        bug: "stale-ack-counted",
        title: "A server leads for the second time, and counts an acknowledgement from its first term.",
        next: "With five servers, the follower can have replaced that entry since, and a committed entry can be lost.",
        property: "acknowledgements are current",
        bounds: "2 servers · terms <= 3 · unreduced",
        seen_in: &[("copycat#29", "https://github.com/atomix/copycat/issues/29")],
        ..Counterexample::rule(Rule::AcksOfThisTerm)
    },
    Counterexample {
        bug: "next-below-match",
        title: "A delayed rejection sets nextIndex back to an entry that the follower has acknowledged.",
        property: "nextIndex above matchIndex",
        bounds: "3 servers · terms <= 2 · timeouts <= 2",
        seen_in: &[
            ("PySyncObj#167", "https://github.com/bakwc/PySyncObj/issues/167"),
            ("etcd-io/raft#148", "https://github.com/etcd-io/raft/issues/148"),
            ("raft-rs#555", "https://github.com/tikv/raft-rs/issues/555"),
            ("CCF#5341", "https://github.com/microsoft/CCF/issues/5341"),
        ],
        published: "SandTable PySyncObj#3: 17 events, 189,725 states, 7 s; WRaft#7: 22 events, 7,401,586 states, 8 min",
        ..Counterexample::rule(Rule::NextAboveMatch)
    },
    Counterexample {
        name: "probe-is-no-match",
        bug: "read-probe-advances-match",
        section: "§5.3, Figure 2",
        statement: "A reply to an empty AppendEntries acknowledges only the entries that the message has checked.",
        title: "Followers reply to an empty AppendEntries, and the leader wrongly concludes that they have its last entry.",
        property: "committed on a quorum",
        bounds: "3 servers · terms <= 1 · heartbeats <= 1",
        seen_in: &[
            ("adjoint-io/raft#66", "https://github.com/adjoint-io/raft/issues/66"),
            ("adjoint-io/raft#120", "https://github.com/adjoint-io/raft/issues/120"),
        ],
        ..Counterexample::host_bug(HostBug::ProbeAdvancesMatch)
    },
    Counterexample {
        bug: "commit-old-term",
        title: "Figure 8: a leader commits an old entry too early, and the next leader does not have it.",
        next: "Next, the new leader replaces that entry on the other servers. A write that a client was told is safe is \
               then lost, as the trace `figure-8` shows.",
        property: "Leader Completeness",
        bounds: "3 servers · terms <= 4 · timeouts <= 4",
        seen_in: &[
            ("PySyncObj#169", "https://github.com/bakwc/PySyncObj/issues/169"),
            ("CCF#3950", "https://github.com/microsoft/CCF/issues/3950"),
            ("logcabin#44", "https://github.com/logcabin/logcabin/issues/44"),
            ("nats-server#7955", "https://github.com/nats-io/nats-server/issues/7955"),
        ],
        published: "SandTable PySyncObj#5: 13 events to the commit itself, 2,364,779 states, 2 min",
        ..Counterexample::rule(Rule::CommitOwnTerm)
    },
    Counterexample {
        name: "figure-8",
        bug: "commit-old-term-to-the-client",
        title: "Figure 8, continued: the committed entry is overwritten, and two servers apply different entries.",
        property: "State Machine Safety",
        bounds: "3 servers · terms <= 4 · timeouts <= 4",
        seen_in: &[
            ("async-raft#106", "https://github.com/async-raft/async-raft/issues/106"),
            ("CCF#3971", "https://github.com/microsoft/CCF/issues/3971"),
            ("MongoDB SERVER-22136", "https://jira.mongodb.org/browse/SERVER-22136"),
        ],
        published: "none to the client-visible loss",
        ..Counterexample::rule(Rule::CommitOwnTerm)
    },
    Counterexample {
        bug: "quorum-index-miscalculated",
        title: "A leader commits an entry that only its own disk has.",
        property: "committed on a quorum",
        bounds: "3 servers · terms <= 1",
        seen_in: &[
            ("akka-raft#42", "https://github.com/ktoso/akka-raft/issues/42"),
            ("openraft f076cf6f", "https://github.com/databendlabs/openraft/commit/f076cf6f"),
        ],
        ..Counterexample::rule(Rule::MajorityCommits)
    },
    Counterexample {
        bug: "follower-commit-past-match",
        title: "A follower applies an old entry that differs from the leader's, because the leader's commitIndex has reached it.",
        property: "State Machine Safety",
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · proposals <= 1 · heartbeats <= 1",
        seen_in: &[
            ("copycat#265", "https://github.com/atomix/copycat/issues/265"),
            ("rabbitmq/ra#508", "https://github.com/rabbitmq/ra/issues/508"),
            ("scylladb#9965", "https://github.com/scylladb/scylladb/issues/9965"),
        ],
        published: "Specula, etcd: not found in 180 to 300 s",
        ..Counterexample::rule(Rule::CommitWithinMatch)
    },
    Counterexample {
        bug: "commit-regress",
        title: "A delayed message decreases a follower's commitIndex.",
        property: "commitIndex monotone",
        bounds: "3 servers · terms <= 1 · proposals <= 1",
        seen_in: &[
            ("PySyncObj#166", "https://github.com/bakwc/PySyncObj/issues/166"),
            ("raft.tla#19", "https://github.com/ongardie/raft.tla/issues/19"),
            ("etcd#1717", "https://github.com/etcd-io/etcd/issues/1717"),
        ],
        published: "SandTable PySyncObj#2: 12 events, 93,713 states, 6 s, 2 servers",
        ..Counterexample::rule(Rule::CommitNeverFalls)
    },
    Counterexample {
        name: "restart-forgets-commit",
        bug: "restart-applies-uncommitted",
        section: "§5.5, Figure 2",
        statement: "After a restart, commitIndex is the snapshot's last index, or 0. A server applies an entry only when it learns again that it is committed.",
        title: "A restarted server applies an uncommitted entry from its log, and another server applies a different one.",
        property: "State Machine Safety",
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · crashes <= 1",
        seen_in: &[("goraft#69", "https://github.com/goraft/raft/issues/69")],
        ..Counterexample::host_bug(HostBug::RestartAppliesLog)
    },
];
