//! The known causes of incidents. To add one, add an entry to [`CAUSES`], and the function that examines it.

mod disks;
mod members;
mod network;
mod processes;
mod settings;
mod terms;

use raftlab_observe::System;
use serde::Serialize;

pub use self::network::FLAPS;
pub use self::processes::silent;
use crate::evidence::Evidence;
use crate::facts::{Data, Facts};

/// A possible cause of an incident.
#[derive(Debug, Serialize)]
pub struct Cause {
    /// Short name, such as `slow-disk`.
    pub name: &'static str,
    /// Description in one sentence, for people.
    pub title: &'static str,
    /// Name of a built-in scenario that demonstrates this cause. `None` if there is none.
    pub scenario: Option<&'static str>,
    /// Function that collects the evidence for and against this cause.
    #[serde(skip)]
    pub(crate) examine: fn(&Facts, &mut Evidence),
    /// Data without which the cause cannot be ruled out.
    #[serde(skip)]
    pub(crate) needs: Data,
    /// Steps for an operator, one per line. A word in braces stands for a command or setting of the system.
    #[serde(skip)]
    advice: &'static str,
}

impl Cause {
    /// Returns the steps for an operator of this system, the most important first and a command last. Steps about a
    /// setting that the system lacks are left out.
    pub fn steps(&self, system: System) -> Vec<String> {
        let words = system.profile().vocabulary.iter();
        let advice = words.fold(self.advice.to_string(), |advice, (name, word)| advice.replace(name, word));
        advice.lines().filter(|step| !step.contains('{')).map(|step| step.trim().to_string()).collect()
    }
}

/// All known causes, the most severe first. This order decides between causes with equal evidence.
pub const CAUSES: &[Cause] = &[
    Cause {
        name: "membership-bypassed",
        title: "Servers have different voters: a membership change bypassed the log",
        scenario: Some("bypassed"),
        examine: members::bypassed,
        needs: Data::Metrics,
        advice: "Stop the servers that disagree, and keep their data: they may have acknowledged other writes.
            Compare the data of both sides before you discard any.
            Restart the wrong servers with empty data and {join}, and add them one at a time.
            Never use {new-cluster} while other members run.
            {status}",
    },
    Cause {
        name: "rejoin-disruptive",
        title: "A server rejoined with a higher term and deposed a healthy leader",
        scenario: Some("rejoin-disruptive"),
        examine: terms::rejoin,
        needs: Data::Leader,
        advice: "Turn on pre-vote on every server, one at a time: {pre-vote}.
            Find out why that server was disconnected. Until then, every return causes another election.
            {status}",
    },
    Cause {
        name: "slow-shared-storage",
        title: "The disks of a majority are slow: writes are slow, and leaders change often",
        scenario: Some("flapping"),
        examine: disks::shared,
        needs: Data::Fsyncs,
        advice: "Find out what storage the servers share, and what else uses it. Give Raft's logs disks of their own.
            Until then, raise {election-timeout} to several fsyncs. Failover becomes slower.
            iostat -x 1 5",
    },
    Cause {
        name: "slow-disk-of-leader",
        title: "The disk of the current leader is slow, whichever server leads",
        scenario: Some("flapping-follows"),
        examine: disks::of_leader,
        needs: Data::Fsyncs,
        advice: "Look for jobs that run on the leader: backups, exports, compactions. Run them on a follower.
            Or move the write-ahead logs to separate storage: {wal-dir}.
            Let the leader replicate while its own disk writes: {parallel-writes}.
            iostat -x 1 5",
    },
    Cause {
        name: "stalled-disk",
        title: "The disk of a leader stalled: no fsync returned",
        scenario: Some("stalled-disk"),
        examine: disks::stalled,
        needs: Data::Fsyncs,
        advice: "Look for I/O errors and hung requests on that machine. Replace the disk.
            The other servers continue without it. Stop the server if it keeps starting elections.
            dmesg -T | grep -iE 'i/o error|blocked for more'",
    },
    Cause {
        name: "slow-disk",
        title: "The disk of one server is slow",
        scenario: Some("slow-disk"),
        examine: disks::slow,
        needs: Data::Fsyncs,
        advice: "See what uses that server's disk. Until it is faster, lead from another server: {transfer}
            Move its write-ahead log to a faster disk: {wal-dir}.
            The 99th percentile of its fsyncs should stay below {fsync-limit}.
            Let the leader replicate while its own disk writes: {parallel-writes}.
            iostat -x 1 5",
    },
    Cause {
        name: "leader-cut-off",
        title: "A leader was isolated from the majority, which elected another one",
        scenario: Some("minority"),
        examine: network::leader_cut_off,
        needs: Data::Leader,
        advice: "Check the network between that server and the others: routes, firewalls, switches.
            Clients must retry writes that the old leader did not acknowledge: those entries are lost.
            {status}",
    },
    Cause {
        name: "majority-lost",
        title: "Fewer than a majority of the voters can reach each other",
        scenario: Some("demo"),
        examine: network::majority_lost,
        needs: Data::Metrics,
        advice: "Restart a missing server with its data. A server without its data does not help.
            Create a new cluster from the remaining data only as a last resort: acknowledged writes may be lost.
            {status}",
    },
    Cause {
        name: "leader-died",
        title: "The process of a leader ended, and another leader was elected",
        scenario: Some("election"),
        examine: processes::leader_died,
        needs: Data::Leader,
        advice: "Find out why the process ended: the end of its log, or the system's out-of-memory killer.
            Before maintenance, transfer leadership first: {transfer}
            dmesg -T | grep -i 'killed process'",
    },
    Cause {
        name: "leader-removed",
        title: "The leader was removed from the cluster, and clients waited for an election",
        scenario: Some("membership"),
        examine: members::leader_removed,
        needs: Data::Voters,
        advice: "Nothing to repair. Next time, transfer leadership before you remove the leader.
            {transfer}",
    },
    Cause {
        name: "leader-paused",
        title: "The process of a leader was paused",
        scenario: Some("lease-pause"),
        examine: processes::leader_paused,
        needs: Data::Leader,
        advice: "The disk is not the reason, whatever a log says. Look for a suspended VM, a CPU limit, or swapping.
            Do not use lease reads on machines that can be paused: {read-index}.
            vmstat 1 5",
    },
    Cause {
        name: "server-down",
        title: "A follower is down. The cluster works, but tolerates one failure less",
        scenario: Some("snapshot"),
        examine: processes::server_down,
        needs: Data::Metrics,
        advice: "Restart it with its data. Its log shows why it ended, or whether it belongs to another cluster.
            If it is lost, remove it, and then add a new server: {remove}
            {status}",
    },
    Cause {
        name: "server-cut-off",
        title: "A follower is isolated. The cluster works, but tolerates one failure less",
        scenario: Some("rejoin-quiet"),
        examine: network::server_cut_off,
        needs: Data::Metrics,
        advice: "Check the network between that server and the others: routes, firewalls, switches.
            Without pre-vote its return causes an election. Make sure that it runs with {pre-vote}.
            {status}",
    },
    Cause {
        name: "bad-links",
        title: "Links between servers lose or delay datagrams",
        scenario: Some("demo"),
        examine: network::bad_links,
        needs: Data::Links,
        advice: "Measure latency and packet loss between the servers. Look for full queues and bad cables.
            The election timeout should be ten round trips or more.
            mtr --report --report-cycles 50 OTHER_SERVER",
    },
    Cause {
        name: "wrong-clock",
        title: "The clock of a server is wrong",
        scenario: Some("lease"),
        examine: settings::wrong_clock,
        needs: Data::Clocks,
        advice: "Check the clock source of that machine, and its hypervisor.
            Do not use lease reads until it is fixed ({read-index}). Earlier reads may have been stale.
            timedatectl",
    },
    Cause {
        name: "overload",
        title: "The leader is overloaded",
        scenario: None,
        examine: settings::overload,
        needs: Data::Queues,
        advice: "Find the clients that write most or ask for large ranges. Reduce their load, or spread it over clusters.
            Check the leader's CPU and disk.
            {status}",
    },
    Cause {
        name: "short-timeout",
        title: "The election timeout is too short for this network or heartbeat interval",
        scenario: Some("flapping-long-timeout"),
        examine: settings::short_timeout,
        needs: Data::Timeouts,
        advice: "Set {election-timeout} to at least ten heartbeat intervals and ten round trips, on all servers.
            {status}",
    },
    Cause {
        name: "other-cluster",
        title: "A server belongs to another cluster: the others ignore it",
        scenario: None,
        examine: members::other_cluster,
        needs: Data::Logs,
        advice: "It was started with empty data and another cluster token, or copied from another cluster.
            Remove the member, delete its data, add it again, and start it with {join}.
            {remove}",
    },
    Cause {
        name: "server-paused",
        title: "The process of a follower was paused or starved of CPU",
        scenario: None,
        examine: processes::server_paused,
        needs: Data::Metrics,
        advice: "Look for a suspended VM, a CPU limit, or swapping on that machine.
            vmstat 1 5",
    },
    Cause {
        name: "follower-behind",
        title: "A follower cannot catch up, although it is connected",
        scenario: None,
        examine: members::follower_behind,
        needs: Data::Metrics,
        advice: "Compare the bandwidth to that server with the rate of writes, and its disk and CPU with the others'.
            {status}",
    },
];
