//! Known bugs that are not in the gallery, with the reason for each. They have no trace whose header could describe them.

/// Known bugs that this model cannot show: the name of each, and the reason.
pub const UNREACHABLE: &[(&str, &str)] = &[
    (
        "match-not-reset-on-election",
        "matchIndex is part of the leader role and is dropped with it, so there is no guard to disable. Losing an entry would \
         take five servers and three terms, a world that is too large to explore.",
    ),
    (
        "applied-beyond-commit-on-restart",
        "The core stores neither commitIndex nor lastApplied on disk. After a restart, both start at the end of the snapshot.",
    ),
    (
        "commit-index-taken-after-check",
        "Harmless at a leader. commitIndex never decreases, so reading it after the heartbeat round gives a newer state than \
         reading it before, and everything up to it is committed. The real bug read the commitIndex of a *follower*, and this \
         core does not support reads at followers.",
    ),
    (
        "demoted-voter-in-read-quorum",
        "A heartbeat round counts its replies by the current configuration, as a commit does. There is no second list of voters \
         that could be out of date. The old configuration would be just as safe: either it differs by one server only, or a \
         configuration change was committed in between, which confirms the leader too.",
    ),
    (
        "conflict-log-kept-under-snapshot",
        "The snapshot and the compaction of the log are written as one record, so no crash can separate them. Conflicting entries \
         after the snapshot would be harmless, like all uncommitted entries: no leader counts them, and the next AppendEntries \
         replaces them. They are deleted only so that terms never decrease within a log.",
    ),
    (
        "snapshot-conflicts-with-committed",
        "No correct leader has such a snapshot. If its last entry has another term than the entry committed at the same index, the \
         core rejects it and counts it as `Ignored::Corrupt`, which one of its tests shows. Below that index, the snapshot is \
         stale anyway.",
    ),
    (
        "snapshot-leaves-stale-effective-config",
        "The core reads the configuration from the log and the snapshot. There is no separate copy that could be out of date.",
    ),
    (
        "checkquorum-ignores-snapshot-traffic",
        "A follower that receives a snapshot also receives heartbeats and replies to them. It makes no difference whether its \
         replies to snapshot chunks also count as contact for check-quorum.",
    ),
    (
        "snapshot-reply-term-unchecked",
        "A follower that has the whole snapshot sends a normal acknowledgement. This is the guard of `stale-ack-counted`. \
         A reply to part of a snapshot only selects the next chunk.",
    ),
    (
        "chained-partition",
        "If three servers are connected in a chain, both ends hear from a majority. With pre-vote, the leader therefore stays, \
         which is the property `one cut link cannot depose the leader`. `prevote-granted-in-contact` shows what happens otherwise.",
    ),
    (
        "rejected-append-does-not-reset-timer",
        "A follower registers the contact with its leader before it looks at its log. Rejected entries count as contact too, and \
         there is no guard to disable.",
    ),
    (
        "transfer-to-lagging-target",
        "It costs one election that the target cannot win, and then another server becomes leader. Without further faults, the \
         cluster recovers. In the real bug, the host requested the same transfer again and again.",
    ),
    (
        "follower-commit-not-rechecked-after-flush",
        "A follower advances commitIndex when it receives the entries, and applies them as soon as they are on disk. It does not \
         wait for another message.",
    ),
    (
        "rename-without-dir-fsync",
        "This is about files, but the model's disk is a sequence of records.",
    ),
    (
        "timeout-not-rerandomised",
        "No rule of the timers can be disabled. The property `timers fire in time` reports this mistake if it is put into them.",
    ),
    (
        "timer-not-reset-on-grant",
        "In a search for safety violations, timers can fire at any time. In the schedule for liveness, an election takes no time, \
         so no other timer can fire during it.",
    ),
    (
        "heartbeat-false-log-reversion",
        "Affects liveness only, through a false alarm.",
    ),
    (
        "commit-not-recomputed-after-shrink",
        "A leader recomputes commitIndex whenever its own disk has finished a write, and the entry with the smaller configuration \
         is such a write. There is no guard to disable.",
    ),
    (
        "joint-union-quorum",
        "The core changes one server at a time and has no joint consensus.",
    ),
    (
        "joint-checks-first-config-only",
        "The core has no joint consensus.",
    ),
    ("joint-never-left", "The core has no joint consensus."),
    (
        "joint-majority-down-wedge",
        "The core has no joint consensus. It promotes a server to voter only after the server has caught up.",
    ),
];
