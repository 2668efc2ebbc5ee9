//! Stale reads: a replaced leader that does not know it yet answers with old data. The first entries are about
//! heartbeat rounds, the others about leases, in worlds with clocks.
//!
//! A read is stale if it misses a command that was acknowledged before the read started.

use raftlab_core::Rule;
use raftlab_model::HostBug;

use super::Counterexample;

/// Property that is violated by a stale read.
const STALE: &str = "Linearizability of reads";

pub(super) const EXHIBITS: &[Counterexample] = &[
    Counterexample {
        bug: "local-read-by-stale-leader",
        title: "A replaced leader answers a read without confirming that it still leads.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · proposals <= 1 · reads <= 1 · entries per message <= 2",
        seen_in: &[
            ("etcd#741", "https://github.com/etcd-io/etcd/issues/741"),
            ("d-engine#381", "https://github.com/deventlab/d-engine/issues/381"),
        ],
        published: "SandTable Xraft-KV#1: 9 events, 124,409 states, 15 s; Jepsen, etcd: about 20 s",
        ..Counterexample::rule(Rule::ReadConfirmsLeadership)
    },
    Counterexample {
        bug: "read-index-before-own-term-commit",
        title: "A new leader does not know yet which of its entries are committed, and answers a read without them.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · proposals <= 1 · reads <= 1 · entries per message <= 2",
        seen_in: &[
            ("etcd#7331", "https://github.com/etcd-io/etcd/issues/7331"),
            ("etcd#12680", "https://github.com/etcd-io/etcd/issues/12680"),
            ("tikv#6340", "https://github.com/tikv/tikv/issues/6340"),
            ("tikv#9239", "https://github.com/tikv/tikv/issues/9239"),
            ("redisraft#22", "https://github.com/RedisLabs/redisraft/issues/22"),
            ("toydb 42230e5", "https://github.com/erikgrinaker/toydb/commit/42230e5"),
            ("adjoint-io/raft#41", "https://github.com/adjoint-io/raft/issues/41"),
        ],
        ..Counterexample::rule(Rule::ReadAfterOwnCommit)
    },
    Counterexample {
        bug: "read-without-heartbeat-round",
        title: "A read is confirmed by replies to earlier heartbeats, from before a new leader was elected.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · proposals <= 1 · reads <= 2 · entries per message <= 2",
        seen_in: &[("d-engine#381", "https://github.com/deventlab/d-engine/issues/381")],
        ..Counterexample::rule(Rule::RoundAfterRead)
    },
    Counterexample {
        bug: "read-context-reused",
        title: "A delayed reply to an earlier round of heartbeats confirms a later read.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · proposals <= 1 · reads <= 2 · entries per message <= 2",
        seen_in: &[
            ("etcd#20418", "https://github.com/etcd-io/etcd/issues/20418"),
            ("etcd-io/raft#397", "https://github.com/etcd-io/raft/issues/397"),
            ("antfly#599", "https://github.com/antflydb/antfly/issues/599"),
        ],
        published: "Antithesis, etcd#20418: 48 h for 99% confidence",
        ..Counterexample::rule(Rule::NewRoundForEachRead)
    },
    Counterexample {
        bug: "lost-read-round-not-repeated",
        title: "All messages of a heartbeat round are lost, and the read that waits for it is never answered.",
        property: "reads are answered",
        bounds: "3 servers · terms <= 1 · timeouts <= 1",
        seen_in: &[("openraft PR 1851", "https://github.com/databendlabs/openraft/pull/1851")],
        ..Counterexample::rule(Rule::LostRoundRepeated)
    },
    Counterexample {
        bug: "read-dropped-on-leader-change",
        title: "A leader steps down and forgets an open read, whose client waits until it times out.",
        property: "requests are answered",
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · reads <= 1",
        seen_in: &[("etcd#9566", "https://github.com/etcd-io/etcd/issues/9566")],
        ..Counterexample::rule(Rule::DeposedLeaderRefusesReads)
    },
    Counterexample {
        bug: "lease-renewed-only-by-requests",
        title: "Heartbeats do not renew the lease, so a read needs messages although nothing has gone wrong.",
        property: "a lease answers reads",
        bounds: "3 servers · terms <= 1 · timeouts <= 1 · lease reads (promise 3, drift 2)",
        seen_in: &[("tikv PR 5815", "https://github.com/tikv/tikv/pull/5815")],
        ..Counterexample::rule(Rule::HeartbeatsRenewLease)
    },
    Counterexample {
        name: "answer-after-apply",
        bug: "read-before-apply",
        section: "D 6.4, §8",
        statement: "A read is answered only after all entries up to its readIndex are applied.",
        title: "A new leader answers a read before it has applied the entries that were committed with it.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · reads <= 1 · entries per message <= 2 · log reads",
        seen_in: &[
            ("redisraft#18", "https://github.com/RedisLabs/redisraft/issues/18"),
            ("redisraft#19", "https://github.com/RedisLabs/redisraft/issues/19"),
            ("etcd#3879", "https://github.com/etcd-io/etcd/issues/3879"),
            ("openraft#1788", "https://github.com/databendlabs/openraft/issues/1788"),
        ],
        ..Counterexample::host_bug(HostBug::AnswersBeforeApply)
    },
    Counterexample {
        bug: "lease-ignores-clock-skew",
        title: "A voter's clock runs fast, and its promise ends before the lease does.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · reads <= 1 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
        seen_in: &[
            ("tikv#964", "https://github.com/tikv/tikv/issues/964"),
            ("yugabyte#16", "https://github.com/yugabyte/yugabyte-db/issues/16"),
        ],
        published: "CockroachDB, the correct leases: 134 M states, depth 69, 29 min",
        ..Counterexample::rule(Rule::LeaseWithinDrift)
    },
    Counterexample {
        bug: "lease-longer-than-promised",
        title: "A server restarts with another read mode and promises nothing, but the leader counts its reply as a promise.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · crashes <= 1 · reads <= 1 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2) · restarts with index reads",
        seen_in: &[
            ("sofa-jraft#372", "https://github.com/sofastack/sofa-jraft/issues/372"),
            ("yugabyte PR 13800", "https://github.com/yugabyte/yugabyte-db/pull/13800"),
        ],
        ..Counterexample::rule(Rule::LeaseAsPromised)
    },
    Counterexample {
        bug: "lease-counted-from-receive",
        title: "A heartbeat reply arrives when its promise has almost expired, and the lease starts only then.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · reads <= 1 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
        seen_in: &[("jraft PR 34", "https://github.com/sofastack/sofa-jraft/pull/34")],
        ..Counterexample::rule(Rule::LeaseFromSending)
    },
    Counterexample {
        bug: "lease-from-unconfirmed-contact",
        title: "A partitioned leader renews its lease just by sending heartbeats.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · heartbeats <= 1 · reads <= 1 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
        seen_in: &[
            ("hashicorp/raft#666", "https://github.com/hashicorp/raft/issues/666"),
            ("jraft PR 34", "https://github.com/sofastack/sofa-jraft/pull/34"),
            ("jraft PR 26", "https://github.com/sofastack/sofa-jraft/pull/26"),
        ],
        ..Counterexample::rule(Rule::LeaseOfConfirmedRound)
    },
    Counterexample {
        bug: "vote-granted-inside-lease",
        title: "Servers that hear from the leader elect another one during its lease.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · heartbeats <= 1 · reads <= 1 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
        seen_in: &[
            ("braft#365", "https://github.com/baidu/braft/issues/365"),
            ("braft#492", "https://github.com/baidu/braft/issues/492"),
            ("jraft#25", "https://github.com/sofastack/sofa-jraft/issues/25"),
        ],
        ..Counterexample::rule(Rule::PromiseBindsVotes)
    },
    Counterexample {
        bug: "lease-regress-on-term-bump",
        title: "A server sees a higher term, forgets its promise, and votes during the lease.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 3 · heartbeats <= 1 · reads <= 1 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
        seen_in: &[("cockroach#133764", "https://github.com/cockroachdb/cockroach/issues/133764")],
        ..Counterexample::rule(Rule::PromiseOutlivesTerm)
    },
    Counterexample {
        bug: "lease-forgotten-on-restart",
        title: "A restarted server has forgotten its promise, and votes during the lease.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · crashes <= 1 · reads <= 1 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
        seen_in: &[("tikv#15035", "https://github.com/tikv/tikv/issues/15035")],
        ..Counterexample::rule(Rule::PromiseOutlivesRestart)
    },
    Counterexample {
        bug: "promise-follows-new-settings",
        title: "A server makes a promise, restarts with another read mode, and votes during the lease.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · crashes <= 1 · reads <= 1 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2) · restarts with index reads",
        seen_in: &[
            ("sofa-jraft#372", "https://github.com/sofastack/sofa-jraft/issues/372"),
            ("yugabyte#27681", "https://github.com/yugabyte/yugabyte-db/issues/27681"),
        ],
        ..Counterexample::rule(Rule::PromiseOutlivesSettings)
    },
    Counterexample {
        bug: "lease-kept-over-transfer",
        title: "A leader transfers leadership, and still answers reads from its lease after the new leader is elected.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 1 · transfers <= 1 · reads <= 1 · clock ticks <= 1 · skew <= 1 · lease reads (promise 3, drift 2)",
        seen_in: &[
            ("raft-rs#234", "https://github.com/tikv/raft-rs/issues/234"),
            ("tikv PR 1595", "https://github.com/tikv/tikv/pull/1595"),
            ("etcd#12704", "https://github.com/etcd-io/etcd/issues/12704"),
        ],
        ..Counterexample::rule(Rule::TransferEndsLease)
    },
    Counterexample {
        bug: "lease-renewed-after-transfer",
        title: "A leader abandons a transfer, changes the members, and takes a new lease. Then its successor is elected after all.",
        property: STALE,
        bounds: "2 servers · terms <= 2 · timeouts <= 1 · heartbeats <= 1 · transfers <= 1 · changes <= 1 · reads <= 1 · lease reads (promise 3, drift 2)",
        seen_in: &[("raft-rs#234", "https://github.com/tikv/raft-rs/issues/234")],
        ..Counterexample::rule(Rule::NoLeaseAfterTransfer)
    },
    Counterexample {
        name: "now-after-receive",
        bug: "now-sampled-before-receive",
        section: "D 6.4.1",
        statement: "A leader checks its clock after a read has arrived, not before it waits for one.",
        title: "A leader checks its clock, is paused, and answers a later read as if its lease were still valid.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · reads <= 1 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
        seen_in: &[("yugabyte#915", "https://github.com/yugabyte/yugabyte-db/issues/915")],
        ..Counterexample::host_bug(HostBug::NowSampledBeforeReceive)
    },
    Counterexample {
        name: "clock-runs-through-pauses",
        bug: "pause-stops-the-clock",
        section: "D 6.4.1",
        statement: "A server's clock keeps running while the server is paused.",
        title: "A leader's clock stops while the leader is paused, so that it still uses an expired lease afterwards.",
        property: STALE,
        bounds: "3 servers · terms <= 2 · timeouts <= 2 · faults <= 1 · reads <= 1 · clock ticks <= 3 · skew <= 1 · lease reads (promise 3, drift 2)",
        seen_in: &[("rust-lang/rust#87906", "https://github.com/rust-lang/rust/issues/87906")],
        ..Counterexample::host_bug(HostBug::ClockStopsInPause)
    },
];
