//! The causes that a diagnosis can name, each with its advice.

use serde::Serialize;
use strum::{Display, IntoStaticStr};

/// The name of a cause. The output writes `SlowDisk` as `slow-disk`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Display, IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
#[expect(missing_docs, reason = "`CAUSES` has a title for each")]
pub enum CauseName {
    QuotaExceeded,
    DataCorrupt,
    TooManyFiles,
    WrongClock,
    OtherCluster,
    MembershipBypassed,
    RejoinDisruptive,
    SlowSharedStorage,
    SlowDiskOfLeader,
    StalledDisk,
    SlowDisk,
    LeaderCutOff,
    MajorityLost,
    LeaderDied,
    LeaderRemoved,
    LeaderPaused,
    ServerDown,
    ServerCutOff,
    BadLinks,
    Overload,
    ShortTimeout,
    ServerPaused,
    FollowerBehind,
}

impl CauseName {
    /// Returns the name as it is printed, such as `slow-disk`.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// A possible cause of an incident.
#[derive(Debug, Serialize)]
pub struct Cause {
    /// Short name.
    pub name: CauseName,
    /// Description in one sentence, for people.
    pub title: &'static str,
    /// Advice for an operator, in a few sentences.
    pub advice: &'static str,
    /// The documentation that has the whole procedure, or explains the cause.
    pub source: &'static str,
    /// Name of a built-in scenario that demonstrates this cause. `None` if there is none.
    pub scenario: Option<&'static str>,
    /// The causes that can follow from this one. If both are found, this one is named first.
    pub leads_to: &'static [CauseName],
}

/// All causes, roughly from the root to the consequence. That order decides between causes with equal evidence.
pub const CAUSES: &[Cause] = &[
    Cause {
        name: CauseName::QuotaExceeded,
        title: "The database has reached its quota (the alarm NOSPACE): every write fails",
        advice: "Compact the history, defragment each member, and then disarm the alarm. If the database fills up \
                 again, turn on automatic compaction, or raise the quota.",
        source: "https://etcd.io/docs/v3.5/op-guide/maintenance/#space-quota",
        scenario: None,
        leads_to: &[CauseName::Overload, CauseName::SlowDisk],
    },
    Cause {
        name: CauseName::DataCorrupt,
        title: "etcd has found that its members' data differs (the alarm CORRUPT)",
        advice: "Copy the data of every member before you change anything. Find out which member is damaged, replace \
                 it, and only then disarm the alarm.",
        source: "https://etcd.io/docs/v3.5/op-guide/data_corruption/",
        scenario: None,
        leads_to: &[],
    },
    Cause {
        name: CauseName::TooManyFiles,
        title: "The process has as many open files and connections as it may have",
        advice: "Find the clients that keep connections open, and raise the limit of the process.",
        source: "https://etcd.io/docs/v3.5/metrics/#prometheus-supplied-metrics",
        scenario: None,
        leads_to: &[
            CauseName::ServerCutOff,
            CauseName::LeaderDied,
            CauseName::ServerDown,
            CauseName::MajorityLost,
        ],
    },
    Cause {
        name: CauseName::WrongClock,
        title: "The clock of a server is wrong",
        advice: "Synchronize the clocks, and check the clock source of that machine. Until then, do not use lease \
                 reads. Earlier ones may have been stale.",
        source: "Ongaro's dissertation, 6.4.1",
        scenario: Some("lease"),
        leads_to: &[CauseName::ServerCutOff, CauseName::MajorityLost],
    },
    Cause {
        name: CauseName::OtherCluster,
        title: "A server belongs to another cluster: the others ignore it",
        advice: "Ask each server for its members. The odd one was started with empty data or with other initial \
                 members. Keep its data, and add it again as a new member.",
        source: "https://etcd.io/docs/v3.5/faq/#what-does-the-etcd-warning-request-ignored-cluster-id-mismatch-mean",
        scenario: Some("bypassed"),
        leads_to: &[
            CauseName::LeaderDied,
            CauseName::MajorityLost,
            CauseName::ServerCutOff,
            CauseName::ServerDown,
        ],
    },
    Cause {
        name: CauseName::MembershipBypassed,
        title: "Servers have different voters: a membership change bypassed the log",
        advice: "Ask each server for its members. Stop the servers of one side, and keep their data: they may have \
                 acknowledged other writes. Never force a new cluster while other members run.",
        source: "https://etcd.io/docs/v3.5/op-guide/runtime-configuration/",
        scenario: Some("bypassed"),
        leads_to: &[],
    },
    Cause {
        name: CauseName::RejoinDisruptive,
        title: "A server rejoined with a higher term and deposed a healthy leader",
        advice: "Turn on pre-vote on every server, one at a time. Then find out why that server was disconnected.",
        source: "Ongaro's dissertation, 9.6",
        scenario: Some("rejoin-disruptive"),
        leads_to: &[],
    },
    Cause {
        name: CauseName::SlowSharedStorage,
        title: "The disks of a majority are slow: writes are slow, and leaders change often",
        advice: "Find out what storage the servers share, and give their logs disks of their own. Until then, raise \
                 the election timeout to several fsyncs.",
        source: "https://etcd.io/docs/v3.5/tuning/#disk",
        scenario: Some("flapping"),
        leads_to: &[],
    },
    Cause {
        name: CauseName::SlowDiskOfLeader,
        title: "The disk of the current leader is slow, whichever server leads",
        advice: "Look for jobs that run on the leader, such as backups, and run them on a follower. Or move the \
                 write-ahead logs to separate storage.",
        source: "https://etcd.io/docs/v3.5/tuning/#disk",
        scenario: Some("flapping-follows"),
        leads_to: &[],
    },
    Cause {
        name: CauseName::StalledDisk,
        title: "The disk of a leader stalled: no fsync returned",
        advice: "Look for I/O errors and hung requests on that machine. The other servers go on without this one, so \
                 you can stop it and replace its disk.",
        source: "https://etcd.io/docs/v3.5/op-guide/failures/",
        scenario: Some("stalled-disk"),
        leads_to: &[],
    },
    Cause {
        name: CauseName::SlowDisk,
        title: "The disk of a server is slow",
        advice: "See what else uses that disk, and let another server lead meanwhile. The write-ahead log matters \
                 most, so give it a fast disk of its own.",
        source: "https://etcd.io/docs/v3.5/tuning/#disk",
        scenario: Some("slow-disk"),
        leads_to: &[],
    },
    Cause {
        name: CauseName::LeaderCutOff,
        title: "A leader was isolated from the majority, which elected another one",
        advice: "Check the network between that server and the others. Clients must retry the writes that the old \
                 leader did not acknowledge.",
        source: "https://etcd.io/docs/v3.5/op-guide/failures/#network-partition",
        scenario: Some("minority"),
        leads_to: &[],
    },
    Cause {
        name: CauseName::MajorityLost,
        title: "Fewer than a majority of the voters can reach each other",
        advice: "Read the log of each missing server, and bring back enough of them for a majority, each with its \
                 data. Rebuilding the cluster from a minority can lose acknowledged writes, so it is the last resort.",
        source: "https://etcd.io/docs/v3.5/op-guide/failures/#majority-failure",
        scenario: None,
        leads_to: &[],
    },
    Cause {
        name: CauseName::LeaderDied,
        title: "The process of a leader ended, and another leader was elected",
        advice: "Read in its log why the process ended, and start it again with its data. Before maintenance, \
                 transfer leadership first.",
        source: "https://etcd.io/docs/v3.5/op-guide/failures/#leader-failure",
        scenario: Some("election"),
        leads_to: &[CauseName::ServerDown],
    },
    Cause {
        name: CauseName::LeaderRemoved,
        title: "The leader was removed from the cluster, and clients waited for an election",
        advice: "There is nothing to repair. Next time, transfer leadership before you remove the leader.",
        source: "Ongaro's dissertation, 4.2.2",
        scenario: Some("membership"),
        leads_to: &[],
    },
    Cause {
        name: CauseName::LeaderPaused,
        title: "The process of a leader was paused",
        advice: "Look for a suspended VM, a CPU limit, or swapping. The disk is not the reason, even if the log says \
                 so. Do not use lease reads on machines that can be paused.",
        source: "https://etcd.io/docs/v3.5/faq/#what-does-the-etcd-warning-failed-to-send-out-heartbeat-on-time-mean",
        scenario: Some("lease-pause"),
        leads_to: &[CauseName::ServerPaused],
    },
    Cause {
        name: CauseName::ServerDown,
        title: "A server is down",
        advice: "Read in its log why it ended, and start it again with its data. If its machine is gone for good, \
                 remove the member before you add a new one.",
        source: "https://etcd.io/docs/v3.5/op-guide/failures/#minor-followers-failure",
        scenario: Some("snapshot"),
        leads_to: &[],
    },
    Cause {
        name: CauseName::ServerCutOff,
        title: "A follower is isolated. The cluster works, but tolerates one failure less",
        advice: "Check the network between that server and the others, in both directions. Make sure that it runs \
                 with pre-vote, or its return will cause an election.",
        source: "https://etcd.io/docs/v3.5/op-guide/failures/#network-partition",
        scenario: Some("rejoin-quiet"),
        leads_to: &[],
    },
    Cause {
        name: CauseName::BadLinks,
        title: "Links between servers lose or delay messages",
        advice: "Measure latency and packet loss between the servers. The election timeout should be ten round trips \
                 or more.",
        source: "https://etcd.io/docs/v3.5/tuning/#network",
        scenario: None,
        leads_to: &[],
    },
    Cause {
        name: CauseName::Overload,
        title: "Clients ask for more than the servers can do",
        advice: "Find the clients that write most or ask for large ranges, and reduce their load.",
        source: "https://etcd.io/docs/v3.5/op-guide/performance/",
        scenario: None,
        leads_to: &[],
    },
    Cause {
        name: CauseName::ShortTimeout,
        title: "The election timeout is too short for this network or heartbeat interval",
        advice: "Raise the election timeout on all servers, until it is ten heartbeat intervals and ten round trips.",
        source: "https://etcd.io/docs/v3.5/tuning/#time-parameters",
        scenario: Some("flapping-long-timeout"),
        leads_to: &[],
    },
    Cause {
        name: CauseName::ServerPaused,
        title: "The process of a server was paused or starved of CPU",
        advice: "Look for a suspended VM, a CPU limit, or swapping on that machine.",
        source: "https://etcd.io/docs/v3.5/op-guide/hardware/#cpus",
        scenario: None,
        leads_to: &[],
    },
    Cause {
        name: CauseName::FollowerBehind,
        title: "A follower cannot catch up, although it is connected",
        advice: "Compare the bandwidth to that server with the rate of writes, and its disk and CPU with those of the \
                 others.",
        source: "Ongaro's dissertation, 4.2.1",
        scenario: None,
        leads_to: &[],
    },
];
