//! The known causes of incidents. To add one, add an entry to [`CAUSES`].
//!
//! | file | causes |
//! |---|---|
//! | `members.rs` | bypassed membership change; removed leader |
//! | `disks.rs` | one slow disk, a majority of slow disks, slow disks that follow the leader, a stalled disk |
//! | `network.rs` | isolated leader, isolated follower, lost majority, bad links |
//! | `terms.rs` | leader deposed by a higher term |
//! | `processes.rs` | crashed leader, paused leader, stopped follower |
//! | `settings.rs` | short election timeout, wrong clock, overload |

mod disks;
mod members;
mod network;
mod processes;
mod settings;
mod terms;

pub use self::network::FLAPS;
use super::argument::Cause;
use super::facts::Data;

/// All known causes, the most severe first. This order decides between causes with equal evidence.
pub const CAUSES: &[Cause] = &[
    Cause {
        name: "membership-bypassed",
        title: "Servers have different voters: a membership change bypassed the log",
        argue: members::bypassed,
        needs: Data::Metrics,
        next: &[
            "Stop the servers whose voters differ from the others'. Writes that they acknowledged may contradict those of the \
             other servers.",
            "Compare the data of both sides before you discard any: ctl get --consistency stale.",
            "Restart the wrong servers with empty data and --initial-cluster-state existing, and add them one at a time: \
             ctl member add.",
        ],
        elsewhere: &[
            "Stop the server that leads alone, and keep its data. Writes that it acknowledged are missing elsewhere.",
            "Compare revisions and data of both sides before you discard any. Never use --force-new-cluster while other members run.",
            "{status}",
        ],
        scenario: Some("bypassed"),
    },
    Cause {
        name: "rejoin-disruptive",
        title: "A server rejoined with a higher term and deposed a healthy leader",
        argue: terms::rejoin,
        needs: Data::Leader,
        next: &[
            "Restart all servers with --pre-vote=true, one at a time.",
            "Find out why that server was disconnected. Until then, every return causes another election.",
        ],
        elsewhere: &[
            "Turn on pre-vote on every server, one at a time (etcd: --pre-vote=true, the default since 3.5).",
            "Find out why the server was disconnected. Until then, every return causes another election.",
            "{status}",
        ],
        scenario: Some("rejoin-disruptive"),
    },
    Cause {
        name: "slow-shared-storage",
        title: "The disks of a majority are slow: writes are slow, and leaders change often",
        argue: disks::flapping,
        needs: Data::Fsyncs,
        next: &[
            "Find out what storage the servers share, and what else uses it.",
            "Move the write-ahead logs to separate storage: node --wal-dir.",
            "Until then, raise --election-timeout to several fsyncs. Failover becomes slower.",
        ],
        elsewhere: &[
            "Find out what storage the servers share, and what else uses it. Move Raft's logs to disks of their own.",
            "iostat -x 1 5",
        ],
        scenario: Some("flapping"),
    },
    Cause {
        name: "slow-disk-of-leader",
        title: "The disk of the current leader is slow, whichever server leads",
        argue: disks::follows,
        needs: Data::Fsyncs,
        next: &[
            "Look for jobs that run on the leader: backups, exports, reports.",
            "Run them on a follower, or move the write-ahead logs to separate storage: node --wal-dir.",
            "Let the leader replicate while its own disk writes: --disk-io parallel.",
        ],
        elsewhere: &[
            "Look for jobs that run on the leader: backups, exports, compactions. Run them on a follower.",
            "iostat -x 1 5",
        ],
        scenario: Some("flapping-follows"),
    },
    Cause {
        name: "stalled-disk",
        title: "The disk of a leader stalled: no fsync returned",
        argue: disks::stalled,
        needs: Data::Fsyncs,
        next: &[
            "Look for I/O errors and hung requests on that machine (dmesg, iostat). Replace the disk.",
            "The other servers continue without it. Stop the server if it keeps starting elections.",
        ],
        elsewhere: &[
            "Look for I/O errors and hung requests on that machine. Replace the disk.",
            "dmesg -T | grep -iE 'i/o error|blocked for more'",
        ],
        scenario: Some("stalled-disk"),
    },
    Cause {
        name: "slow-disk",
        title: "The disk of one server is slow",
        argue: disks::slow,
        needs: Data::Fsyncs,
        next: &[
            "Move the write-ahead log of that server to a faster disk: node --wal-dir.",
            "Let the leader replicate while its own disk writes: --disk-io parallel.",
            "Until then, transfer leadership to another server: ctl move-leader.",
        ],
        elsewhere: &[
            "See what uses that server's disk. Until it is faster, lead from another server: {transfer}",
            "iostat -x 1 5",
        ],
        scenario: Some("slow-disk"),
    },
    Cause {
        name: "leader-cut-off",
        title: "A leader was isolated from the majority, which elected another one",
        argue: network::leader_cut_off,
        needs: Data::Leader,
        next: &[
            "Check the network between that server and the others: routes, firewalls, switches.",
            "Clients must retry writes that the old leader did not acknowledge: those entries are lost.",
        ],
        elsewhere: &[
            "Check the network between that server and the others: routes, firewalls, switches.",
            "Clients must retry writes that the old leader did not acknowledge: those entries are lost.",
            "{status}",
        ],
        scenario: Some("minority"),
    },
    Cause {
        name: "majority-lost",
        title: "Fewer than a majority of the voters can reach each other",
        argue: network::majority_lost,
        needs: Data::Metrics,
        next: &[
            "Restore a missing server with its data. A server without its data does not help.",
            "Create a new cluster from the remaining data only as a last resort: acknowledged writes may be lost.",
        ],
        elsewhere: &[
            "Restart a missing server with its data. A server without its data does not help.",
            "{status}",
        ],
        scenario: Some("demo"),
    },
    Cause {
        name: "leader-died",
        title: "The process of a leader ended, and another leader was elected",
        argue: processes::died,
        needs: Data::Leader,
        next: &[
            "Check the end of that server's log, and whether the system killed the process (dmesg, out of memory).",
            "Before maintenance, transfer leadership first: ctl move-leader.",
        ],
        elsewhere: &[
            "Find out why the process ended: the end of its log, or the system's out-of-memory killer.",
            "dmesg -T | grep -i 'killed process'",
        ],
        scenario: Some("election"),
    },
    Cause {
        name: "leader-removed",
        title: "The leader was removed from the cluster, and clients waited for an election",
        argue: members::leader_left,
        needs: Data::Leader,
        next: &[
            "Nothing to repair. Next time, transfer leadership first: ctl move-leader, then ctl member remove.",
        ],
        elsewhere: &[],
        scenario: Some("membership"),
    },
    Cause {
        name: "leader-paused",
        title: "The process of a leader was paused",
        argue: processes::paused,
        needs: Data::Leader,
        next: &[
            "Check that machine: suspended or migrated VM, swapping, debugger, CPU shortage.",
            "Do not use lease reads on machines that can be paused: --read-mode index.",
        ],
        elsewhere: &[
            "The disk is not the reason, whatever the log says. Look for a suspended VM, a CPU limit, or swapping on that machine.",
            "vmstat 1 5",
        ],
        scenario: Some("lease-pause"),
    },
    Cause {
        name: "server-down",
        title: "A follower is down. The cluster works, but tolerates one failure less",
        argue: processes::server_down,
        needs: Data::Metrics,
        next: &[
            "Restart it with its data, or check its log and its machine.",
            "If it is lost, replace it: ctl member remove, then ctl member add.",
        ],
        elsewhere: &[
            "Restart it with its data. Its log shows why it ended, or whether it belongs to another cluster.",
            "{status}",
        ],
        scenario: Some("snapshot"),
    },
    Cause {
        name: "server-cut-off",
        title: "A follower is isolated. The cluster works, but tolerates one failure less",
        argue: network::server_cut_off,
        needs: Data::Metrics,
        next: &[
            "Check the network between that server and the others: routes, firewalls, switches.",
            "Make sure that it runs with --pre-vote=true. Without it, its return causes an election.",
        ],
        elsewhere: &[
            "Check the network between that server and the others: routes, firewalls, switches.",
            "{status}",
        ],
        scenario: Some("rejoin-quiet"),
    },
    Cause {
        name: "bad-links",
        title: "Links between servers lose or delay datagrams",
        argue: network::bad_links,
        needs: Data::Links,
        next: &[
            "Measure the path between these servers (ping, mtr). Look for full queues and bad cables.",
            "Set --election-timeout to at least ten round-trip times.",
        ],
        elsewhere: &[
            "Measure latency and packet loss between the servers. The election timeout should be ten round trips or more.",
            "mtr --report --report-cycles 50 OTHER_SERVER",
        ],
        scenario: Some("demo"),
    },
    Cause {
        name: "wrong-clock",
        title: "The clock of a server is wrong",
        argue: settings::wrong_clock,
        needs: Data::Clocks,
        next: &[
            "Check the clock source of that machine, and its hypervisor.",
            "Do not use lease reads until it is fixed (--read-mode index). Earlier reads may have been stale.",
        ],
        elsewhere: &[],
        scenario: Some("lease"),
    },
    Cause {
        name: "overload",
        title: "The leader is overloaded",
        argue: settings::overload,
        needs: Data::Queues,
        next: &[
            "Reduce the clients' load, or spread it over several clusters.",
            "Check the leader's CPU and disk. `lab load` measures what the machine can do.",
        ],
        elsewhere: &[
            "Find the clients that write most or ask for large ranges. Reduce their load, or give the servers more CPU.",
            "{status}",
        ],
        scenario: None,
    },
    Cause {
        name: "short-timeout",
        title: "The election timeout is too short for this network or heartbeat interval",
        argue: settings::short_timeout,
        needs: Data::Metrics,
        next: &[
            "Set --election-timeout to at least ten heartbeat intervals and ten round-trip times, on all servers.",
        ],
        elsewhere: &[],
        scenario: Some("flapping-long-timeout"),
    },
];

/// Causes that only the metrics and logs of other systems show in this way. For this project's servers, [`CAUSES`] has
/// more precise ones.
pub const ELSEWHERE: &[Cause] = &[
    Cause {
        name: "other-cluster",
        title: "A server belongs to another cluster: the others ignore it",
        argue: members::other_cluster,
        needs: Data::Logs,
        next: &[],
        elsewhere: &[
            "It was started with empty data and another --initial-cluster-token, or copied from another cluster.",
            "Remove the member, delete its data, add it again, and start it with --initial-cluster-state existing.",
            "{remove}",
        ],
        scenario: None,
    },
    Cause {
        name: "server-paused",
        title: "The process of a follower was paused or starved of CPU",
        argue: processes::server_paused,
        needs: Data::Metrics,
        next: &[],
        elsewhere: &["Look for a suspended VM, a CPU limit, or swapping on that machine.", "vmstat 1 5"],
        scenario: None,
    },
    Cause {
        name: "follower-behind",
        title: "A follower cannot catch up, although it is connected",
        argue: members::behind,
        needs: Data::Metrics,
        next: &[],
        elsewhere: &[
            "Compare the bandwidth to that server with the rate of writes, and its disk and CPU with those of the others.",
            "{status}",
        ],
        scenario: None,
    },
];
