//! Durability: what a server must have on disk before it acts.

use raftlab_core::Rule;
use raftlab_model::HostBug;

use super::Counterexample;

pub(super) const EXHIBITS: &[Counterexample] = &[
    Counterexample {
        name: "ack-after-sync",
        bug: "ack-before-fsync",
        section: "§5.1, Figure 2",
        statement: "A follower acknowledges entries only after they are on its disk.",
        title: "A follower acknowledges an entry, loses it in a crash, and elects a leader without it.",
        property: "Leader Completeness",
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · crashes <= 1 · buffered disk",
        seen_in: &[
            ("Jepsen, NATS 2.12.1", "https://jepsen.io/analyses/nats-2.12.1"),
            ("tikv#994", "https://github.com/tikv/tikv/issues/994"),
            ("openraft ee460f37", "https://github.com/databendlabs/openraft/commit/ee460f37"),
            ("yugabyte-db#23453", "https://github.com/yugabyte/yugabyte-db/issues/23453"),
        ],
        published: "Jepsen, NATS 2.12.1: 131,418 of 930,005 acknowledged messages lost",
        ..Counterexample::host_bug(HostBug::AckBeforeSync)
    },
    Counterexample {
        name: "count-own-disk-after-sync",
        bug: "leader-counts-unsynced-self",
        section: "D 10.2.1",
        statement: "A leader can send entries before they are on its own disk, but counts itself as a replica only afterwards.",
        title: "A leader commits an entry before it is on its own disk, loses it in a crash, and elects a leader without it.",
        property: "Leader Completeness",
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · crashes <= 1 · buffered disk",
        seen_in: &[
            ("d-engine#329", "https://github.com/deventlab/d-engine/issues/329"),
            ("goraft#150", "https://github.com/goraft/raft/issues/150"),
        ],
        ..Counterexample::host_bug(HostBug::LeaderCountsUnsynced)
    },
    Counterexample {
        bug: "finished-write-counts-for-whole-log",
        title: "A leader's disk finishes one write, and the leader commits a later entry that still waits for the disk.",
        property: "committed on a quorum",
        bounds: "3 servers · terms <= 1 · timeouts <= 1 · proposals <= 1 · buffered disk",
        seen_in: &[("d-engine#329", "https://github.com/deventlab/d-engine/issues/329")],
        ..Counterexample::rule(Rule::CountFinishedWrites)
    },
    Counterexample {
        name: "single-voter-syncs-first",
        bug: "single-voter-commits-before-sync",
        section: "§5.1, D 10.2.1",
        statement: "The only server of a cluster commits an entry when it is on disk, not when it is appended.",
        title: "The only server commits an entry that is not on its disk.",
        property: "committed on a quorum",
        bounds: "1 servers · terms <= 1 · crashes <= 1 · buffered disk",
        seen_in: &[
            ("etcd#14370", "https://github.com/etcd-io/etcd/issues/14370"),
            ("lab run lost-write --on etcd", "../checks/scenarios/lost-write.scenario"),
        ],
        ..Counterexample::host_bug(HostBug::LeaderCountsUnsynced)
    },
    Counterexample {
        name: "sync-no-op",
        bug: "noop-not-flushed",
        section: "§8, D 6.4",
        statement: "The no-op of a new leader counts only when it is on disk, like any other entry.",
        title: "A leader commits its no-op before it is on its own disk, loses it in a crash, and elects a leader without it.",
        property: "Leader Completeness",
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · crashes <= 1 · buffered disk",
        seen_in: &[("openraft a9f696a9", "https://github.com/databendlabs/openraft/commit/a9f696a9")],
        ..Counterexample::host_bug(HostBug::NoopNotSynced)
    },
    Counterexample {
        name: "stop-on-write-error",
        bug: "write-error-swallowed",
        section: "§5.1, Figure 2",
        statement: "A server stops after a failed write, because the content of its disk is no longer known.",
        title: "A server ignores a failed write, and acknowledges an entry that is not on its disk.",
        property: "committed on a quorum",
        bounds: "3 servers · terms <= 1 · timeouts <= 1 · faults <= 1 · buffered disk",
        seen_in: &[
            ("dragonboat PR 409", "https://github.com/lni/dragonboat/pull/409"),
            ("Rebello et al., ATC 2020", "https://www.usenix.org/conference/atc20/presentation/rebello"),
        ],
        published: "Specula, dragonboat: 13,060 states, depth 11",
        ..Counterexample::host_bug(HostBug::WriteErrorSwallowed)
    },
    Counterexample {
        name: "replace-in-one-record",
        bug: "truncate-append-not-atomic",
        section: "§5.3, §5.5",
        statement: "A truncation and the entries that replace the deleted ones are written as one record.",
        title: "A server deletes entries, crashes before it has written them again, and loses a committed entry.",
        property: "committed on a quorum",
        bounds: "3 servers · terms <= 1 · faults <= 1",
        seen_in: &[
            ("openraft 9540c904", "https://github.com/databendlabs/openraft/commit/9540c904"),
            ("braft 10cd9e3", "https://github.com/baidu/braft/commit/10cd9e3"),
        ],
        ..Counterexample::host_bug(HostBug::TruncateAppendTorn)
    },
    Counterexample {
        name: "corruption-is-no-torn-tail",
        bug: "corrupt-tail-truncated",
        section: "§5.5, Figure 2",
        statement: "A server does not mistake a damaged entry for an unfinished write. It stops, or is repaired.",
        title: "A restarted server deletes a damaged entry as if it were an unfinished write, and elects a leader without it.",
        property: "Leader Completeness",
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · faults <= 1",
        seen_in: &[
            (
                "Alagappan et al., FAST 2018",
                "https://www.usenix.org/conference/fast18/presentation/alagappan",
            ),
            ("nats-server#7587", "https://github.com/nats-io/nats-server/issues/7587"),
            ("NuRaft#185", "https://github.com/eBay/NuRaft/issues/185"),
        ],
        published: "Jepsen, NATS 2.12.1: one damaged bit lost 679,153 of 1,367,069 messages",
        ..Counterexample::host_bug(HostBug::CorruptTailTruncated)
    },
    Counterexample {
        name: "new-disk-new-name",
        bug: "wiped-node-same-id",
        section: "§5.5, D 3.8",
        statement: "A server that has lost its disk does not return under the same name.",
        title: "A server returns with an empty disk, and elects a leader without an entry that it had acknowledged.",
        property: "Leader Completeness",
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · faults <= 1",
        seen_in: &[
            ("Jepsen, RethinkDB 2.2.3", "https://jepsen.io/analyses/rethinkdb-2-2-3-reconfiguration"),
            ("openraft cecb5de8", "https://github.com/databendlabs/openraft/commit/cecb5de8"),
        ],
        ..Counterexample::host_bug(HostBug::WipedServerReturns)
    },
];
