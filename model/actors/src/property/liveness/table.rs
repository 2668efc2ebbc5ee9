//! The table of all liveness properties.

use raftlab_common::faults::{Fault, Faults, Links};
use raftlab_core::ServerId;

use super::claims::{LEADER_STAYS, SERVES, SERVES_DESPITE_FAULTS, SERVING};
#[allow(clippy::wildcard_imports, reason = "the table uses every goal")]
use super::goals::*;
use super::{
    COMMIT, ELECTION, HEARTBEAT, LIVENESS_TOLERATES, Length, LongLogs, NO_FAULTS, PROPOSAL, Phase,
    Request, Schedule, Stopwatch, Timeouts, UNDER_ONE_LEADER, WATCH, situations,
};
use crate::property::{Check, Class, Property};
use crate::witness::LEADER_ELECTED;

/// Duration of a phase under load: enough for a dozen proposals, and for several elections.
const LOAD: u64 = 12 * PROPOSAL;

const STALLED_N1: Faults = Faults::NONE.and(Fault::Stalled(1));

/// The faults in Figure 2 of Howard and Abraham, "Raft does not guarantee liveness in the face of network faults" (2020).
/// The leader reaches only one server, and that server reaches all others.
const ONE_LINK_LEFT: Faults =
    Faults::cutting(Links::between(4, 1).and(Links::between(4, 2))).and(Fault::Stopped(5));

/// The links from each of three servers to those with a higher number.
const UPWARDS: Links = Links::one_way(1, 2)
    .and(Links::one_way(1, 3))
    .and(Links::one_way(2, 3));

/// Returns a phase of fixed length in which these links are cut, and no client writes.
const fn cutting(links: Links) -> Phase {
    Phase {
        faults: Faults::cutting(links),
        length: Length::Exactly(WATCH),
        ..NO_FAULTS
    }
}

/// Returns the phase in which the cluster must serve while one server is stopped.
const fn without(server: u64) -> Phase {
    Phase {
        faults: Faults::NONE.and(Fault::Stopped(server)),
        ..SERVING
    }
}

/// A phase without duration in which every message is lost.
const ALL_LOST: Phase = Phase {
    length: Length::Exactly(0),
    ..cutting(Links::ALL)
};
/// A phase in which every leader gets a command, and all its messages are lost.
const LOST_COMMAND: Phase = Phase {
    request: Some(Request::Propose),
    ..ALL_LOST
};
/// A phase that is long enough for one retry, and for announcing the commit that follows. A leader that has measured
/// slow round trips may wait a whole election timeout before it retries.
const ONE_RETRY: Phase = Phase {
    timeouts: Timeouts::OneRetry,
    length: Length::Exactly(ELECTION + COMMIT),
    ..NO_FAULTS
};
/// A phase in which n3 is cut off while clients propose.
const LOAD_WITHOUT_N3: Phase = Phase {
    proposes: true,
    ..cutting(Links::of(3))
};

/// All liveness properties.
pub static LIVENESS: &[Property] = &[
    SERVES,
    SERVES_DESPITE_FAULTS,
    LEADER_STAYS,
    // Their special cases, with fixed faults.
    Property {
        name: "the cluster converges",
        class: Class::Progress,
        section: "§5.2, §5.6",
        statement: "once faults stop, the cluster serves",
        witness: Some(LEADER_ELECTED),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[SERVING],
            goal: None,
        }),
    },
    Property {
        name: "a majority suffices",
        class: Class::Progress,
        section: "§2, §5.4.2",
        statement: "if n3 is stopped and the others can elect a leader, the cluster serves",
        witness: Some(situations::N3_IS_DISPENSABLE),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[without(3)],
            goal: None,
        }),
    },
    Property {
        name: "a majority suffices without n1",
        class: Class::Progress,
        section: "§2, D 4.1",
        statement: "if n1 is stopped and the others can elect a leader, the cluster serves",
        witness: Some(situations::N1_IS_DISPENSABLE),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[without(1)],
            goal: None,
        }),
    },
    Property {
        name: "a server that was cut off catches up",
        class: Class::Progress,
        section: "§5.1, D 9.6",
        statement: "if n1 is cut off in any role and later reconnects, the cluster serves",
        witness: Some(situations::FOLLOWER),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[cutting(Links::of(1)), SERVING],
            goal: None,
        }),
    },
    Property {
        name: "a hasty server does not block elections",
        class: Class::Progress,
        section: "§5.2, §5.6",
        statement: "if n1 always times out first, even when it cannot win, the cluster serves",
        witness: Some(situations::OTHER_VOTER),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[Phase {
                hasty: Some(ServerId(1)),
                ..SERVING
            }],
            goal: None,
        }),
    },
    Property {
        name: "leadership is stable",
        class: Class::Progress,
        section: "D 4.2.3",
        statement: "once faults stop, the leader stays, even without pre-vote",
        witness: Some(LEADER_ELECTED),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[NO_FAULTS],
            goal: None,
        }),
    },
    Property {
        name: "a leader with one working link is replaced",
        class: Class::Progress,
        section: "D 6.2, 9.6",
        statement: "if n5 is stopped in a cluster of five, and n4 (which may be the leader) can reach only n3, the cluster serves",
        witness: Some(situations::N4_LEADS_FIVE),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                SERVING,
                Phase {
                    faults: ONE_LINK_LEFT,
                    ..SERVING
                },
            ],
            goal: None,
        }),
    },
    // The schedules about delays and wasted work.
    Property {
        name: LongLogs::PROPERTY,
        class: Class::Progress,
        section: "§5.3, §7",
        statement: "once faults stop, each follower gets its leader's whole log and commitIndex, without a new election",
        witness: Some(situations::FOLLOWER),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[UNDER_ONE_LEADER],
            goal: Some(followers_have_caught_up),
        }),
    },
    Property {
        name: "a rejoining server does not disrupt the leader",
        class: Class::Progress,
        section: "D 9.6",
        statement: "if n3 is cut off and rejoins while another server leads, that server stays leader in the same term",
        witness: Some(situations::N3_IS_DISPENSABLE),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[NO_FAULTS, cutting(Links::of(3)), NO_FAULTS],
            goal: Some(|ends| leader_is_stable(ends, Some(ServerId(3)))),
        }),
    },
    Property {
        name: "a server that receives nothing cannot depose the leader",
        class: Class::Progress,
        section: "D 4.2.3, 9.6",
        statement: "if n3 can send but not receive while another server leads, that server stays leader in the same term",
        witness: Some(situations::N3_IS_DISPENSABLE),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[NO_FAULTS, cutting(Links::to(3))],
            goal: Some(|ends| leader_is_stable(ends, Some(ServerId(3)))),
        }),
    },
    Property {
        name: "one cut link cannot depose the leader",
        class: Class::Progress,
        section: "D 9.6",
        statement: "if only the link between n1 and n3 is cut, the same server stays leader in the same term",
        witness: Some(situations::N1_LEADS_N3),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[NO_FAULTS, cutting(Links::between(1, 3))],
            goal: Some(|ends| leader_is_stable(ends, None)),
        }),
    },
    Property {
        name: "a leader with a stalled disk is replaced",
        class: Class::Progress,
        section: "D 6.2, 10.2.1",
        statement: "if n1's disk stalls while a client writes, n1 does not stay leader",
        witness: Some(situations::N1_LEADS_N3),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                SERVING,
                Phase {
                    faults: STALLED_N1,
                    proposes: true,
                    ..NO_FAULTS
                },
            ],
            goal: Some(n1_does_not_lead),
        }),
    },
    Property {
        name: "lost entries are sent again",
        class: Class::Progress,
        section: "§5.3, Figure 2",
        statement: "if the messages that carry an entry are lost, and a client sends another command, the leader commits both \
                    within an election timeout, even while n1's disk is stalled",
        witness: Some(situations::N1_IS_DISPENSABLE),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                NO_FAULTS,
                LOST_COMMAND,
                Phase {
                    request: Some(Request::Propose),
                    faults: STALLED_N1,
                    length: Length::Exactly(ELECTION),
                    ..NO_FAULTS
                },
            ],
            goal: Some(leader_commits_without_n1),
        }),
    },
    Property {
        name: "no window stays closed",
        class: Class::Progress,
        section: "D 10.2.2",
        statement: "if all messages for three commands are lost, all servers commit those commands after one retry, without \
                    waiting for a heartbeat",
        witness: Some(situations::FOLLOWER),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                NO_FAULTS,
                LOST_COMMAND,
                LOST_COMMAND,
                LOST_COMMAND,
                ONE_RETRY,
            ],
            goal: Some(all_is_committed),
        }),
    },
    Property {
        name: "followers learn of a commit",
        class: Class::Progress,
        section: "§5.3, D 3.5",
        statement: "if a client sends one command, all servers commit it before the next heartbeat",
        witness: Some(situations::FOLLOWER),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                NO_FAULTS,
                Phase {
                    request: Some(Request::Propose),
                    length: Length::Exactly(COMMIT),
                    ..ONE_RETRY
                },
            ],
            goal: Some(all_is_committed),
        }),
    },
    Property {
        name: "a snapshot transfer ends under load",
        class: Class::Progress,
        section: "§7, D 5.1",
        statement: "if n3 is cut off and reconnects over a slow link while clients send commands and leaders compact their \
                    logs, n3 still commits what it has missed",
        witness: Some(situations::COMPACTS_WITH_N3),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                NO_FAULTS,
                Phase {
                    length: Length::Exactly(LOAD / 2),
                    ..LOAD_WITHOUT_N3
                },
                Phase {
                    slow: Links::to(3),
                    proposes: true,
                    length: Length::Exactly(LOAD),
                    ..NO_FAULTS
                },
            ],
            goal: Some(|ends| has_caught_up(&ends[1..], ServerId(3))),
        }),
    },
    Property {
        name: "a removed server falls silent",
        class: Class::Progress,
        section: "D 4.2.3",
        statement: "once faults stop, a server that is not in the leader's configuration starts no more elections",
        witness: Some(situations::SERVER_REMOVED),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[NO_FAULTS],
            goal: Some(removed_servers_are_silent),
        }),
    },
    Property {
        name: "a removed server cannot depose the leader",
        class: Class::Progress,
        section: "D 4.2.3",
        statement: "if n3 is cut off, and reconnects after it was removed from the cluster, the current leader stays leader \
                    in the same term",
        witness: Some(situations::N3_REMOVED),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[cutting(Links::of(3)), NO_FAULTS],
            goal: Some(leader_is_stable_once_n3_is_removed),
        }),
    },
    Property {
        name: "a lost TimeoutNow is sent again",
        class: Class::Progress,
        section: "D 3.10",
        statement: "if the first message of a leadership transfer is lost, the chosen server still becomes the next leader",
        witness: Some(situations::OTHER_VOTER),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                NO_FAULTS,
                Phase {
                    request: Some(Request::Transfer),
                    ..ALL_LOST
                },
                NO_FAULTS,
            ],
            goal: Some(successor_leads),
        }),
    },
    Property {
        name: "a leadership transfer succeeds",
        class: Class::Progress,
        section: "D 3.10",
        statement: "a leadership transfer makes the chosen server leader, even if the leader must first resend an entry that \
                    this server has missed",
        witness: Some(situations::OTHER_VOTER),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                NO_FAULTS,
                Phase {
                    request: Some(Request::Transfer),
                    ..NO_FAULTS
                },
                LOST_COMMAND,
                Phase {
                    request: Some(Request::Transfer),
                    ..ONE_RETRY
                },
            ],
            goal: Some(|ends| {
                successor_leads(&ends[..2]).and_then(|()| successor_leads(&ends[1..]))
            }),
        }),
    },
    Property {
        name: "reads are answered",
        class: Class::Progress,
        section: "D 6.4",
        statement: "if all messages for a read are lost, the same leader sends new ones, and answers the read",
        witness: Some(situations::OTHER_VOTER),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                NO_FAULTS,
                Phase {
                    request: Some(Request::Read),
                    ..ALL_LOST
                },
                NO_FAULTS,
            ],
            goal: Some(|ends| leader_is_stable(ends, None).and_then(|()| no_read_is_open(ends))),
        }),
    },
    Property {
        name: "a lease answers reads",
        class: Class::Progress,
        section: "D 6.4.1",
        statement: "with leases on, a leader that has just been elected or finished a heartbeat round answers a read without \
                    sending a message",
        witness: Some(situations::LEASES),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                NO_FAULTS,
                Phase {
                    request: Some(Request::Heartbeat),
                    length: Length::Exactly(0),
                    ..NO_FAULTS
                },
                Phase {
                    request: Some(Request::Read),
                    ..ALL_LOST
                },
                Phase {
                    request: Some(Request::Transfer),
                    length: Length::Exactly(0),
                    ..NO_FAULTS
                },
                Phase {
                    request: Some(Request::Read),
                    ..ALL_LOST
                },
            ],
            goal: Some(|ends| {
                // The first read is at the old leader, which may have given up its lease during the search.
                let before_transfer = &ends[..3];
                if !has_given_up_lease(before_transfer) {
                    no_read_is_open(before_transfer)?;
                }
                no_read_is_open(ends)
            }),
        }),
    },
    Property {
        name: Stopwatch::PROPERTY,
        class: Class::Progress,
        section: "§5.2, §5.6, D 6.4.1",
        statement: "even under load and with slow or cut links, each timer fires within its configured interval, and \
                    election timeouts vary",
        witness: Some(LEADER_ELECTED),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                Phase {
                    checks_timers: true,
                    ..NO_FAULTS
                },
                Phase {
                    slow: Links::ALL,
                    length: Length::Exactly(WATCH),
                    proposes: true,
                    ..NO_FAULTS
                },
                LOAD_WITHOUT_N3,
                NO_FAULTS,
                // The transfer cannot succeed, so its timer fires.
                Phase {
                    request: Some(Request::Transfer),
                    length: Length::Exactly(WATCH),
                    ..ALL_LOST
                },
                // Requests arrive, but no reply does. So elections fail, among inputs that must not delay the next one.
                Phase {
                    faults: Faults::cutting(UPWARDS),
                    proposes: true,
                    length: Length::Exactly(3 * LOAD),
                    ..NO_FAULTS
                },
            ],
            goal: Some(|_| Ok(())),
        }),
    },
    Property {
        name: "a backoff ends",
        class: Class::Progress,
        section: "§5.3, D 10.2.2",
        statement: "once n3 has reconnected after being cut off and has replied promptly for a long time, the leader's retry \
                    delay is back to normal, so a lost entry is resent within a heartbeat interval",
        witness: Some(situations::N3_IS_DISPENSABLE),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                NO_FAULTS,
                LOAD_WITHOUT_N3,
                // A moving average needs some dozen fast round trips to forget a slow one.
                Phase {
                    proposes: true,
                    length: Length::Exactly(3 * LOAD),
                    ..NO_FAULTS
                },
                LOST_COMMAND,
                Phase {
                    length: Length::Exactly(HEARTBEAT + COMMIT),
                    ..ONE_RETRY
                },
            ],
            goal: Some(all_is_committed),
        }),
    },
    Property {
        name: "a silent follower does not block compaction",
        class: Class::Progress,
        section: "§7, D 5.1",
        statement: "if n3 is cut off while clients send commands, the leader does not keep entries for n3 for ever, but compacts its log",
        witness: Some(situations::COMPACTS_WITH_N3),
        tolerates: LIVENESS_TOLERATES,
        check: Check::Liveness(&Schedule {
            phases: &[
                NO_FAULTS,
                LOAD_WITHOUT_N3,
                Phase {
                    length: Length::Exactly(2 * PROPOSAL),
                    ..LOAD_WITHOUT_N3
                },
            ],
            goal: Some(|ends| leader_has_compacted(&ends[1], &ends[2])),
        }),
    },
];
