//! The causes and the remedies from which the learner chooses. They are the same in every incident.

use serde::Serialize;

use super::dashboard::{ANSWERS, COMMIT, DISK, LEADER, REQUESTS, TERM, VOTERS};

/// A cause of incidents.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Cause {
    /// Name on its button.
    pub name: &'static str,
    /// Explanation of the name.
    meaning: &'static str,
    /// Clause that says what the charts show with this cause.
    sign: &'static str,
    /// Question for the server.
    question: &'static str,
    /// Titles of the charts that tell it from its look-alike.
    pub evidence: &'static [&'static str],
    /// Hint for a learner who points to another chart.
    hint: &'static str,
    /// Templates of its scenarios. An empty line separates two of them.
    #[serde(skip)]
    pub(super) templates: &'static str,
}

/// An action of the engineer on call. In all its texts, `$a` is the server that the learner has named.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Remedy {
    /// Name on its button.
    pub name: &'static str,
    /// Explanation of the name.
    meaning: &'static str,
    /// Description of the charts afterwards, if this is the right remedy.
    result: &'static str,
    /// Lines of a scenario that carry it out. They must be possible in every incident.
    #[serde(skip)]
    pub(super) commands: &'static str,
}

/// All causes, in pairs that look alike.
pub const CAUSES: &[Cause] = &[
    Cause {
        name: "A slow disk",
        meaning: "The leader waited for its disk, and was replaced.",
        sign: "the leader's writes are slow when it is replaced, and it answers monitoring all the time",
        question: "Which server has the slow disk?",
        evidence: &[DISK, ANSWERS],
        hint: "What held the leader up just before it was replaced?",
        templates: include_str!("../../incidents/slow-disk.txt"),
    },
    Cause {
        name: "A paused leader",
        meaning: "Its whole process froze for a while, and then went on.",
        sign: "the leader does not even answer monitoring for some seconds, and then comes back",
        question: "Which server was paused?",
        evidence: &[ANSWERS],
        hint: "A pause can make a write look slow, too. What can a server with a slow disk still do, but not a frozen one?",
        templates: include_str!("../../incidents/paused.txt"),
    },
    Cause {
        name: "A disruptive return",
        meaning: "A server was cut off, came back, and deposed the leader.",
        sign: "the leader goes on working while another server's term climbs, and steps down only when that term reaches it",
        question: "Which server returned, and deposed the leader?",
        evidence: &[LEADER, TERM, COMMIT, REQUESTS, ANSWERS],
        hint: "Terms also climb when the leader is gone. Was the leader still working while this term climbed?",
        templates: include_str!("../../incidents/disruptive-return.txt"),
    },
    Cause {
        name: "A crashed leader",
        meaning: "Its process ended, and has not come back.",
        sign: "the leader falls silent before any term rises, and never answers again",
        question: "Which server was the leader that crashed?",
        evidence: &[LEADER, TERM, COMMIT, REQUESTS, ANSWERS],
        hint: "The term of a server that is cut off climbs, too. Was the leader still working when the terms began to climb?",
        templates: include_str!("../../incidents/crashed.txt"),
    },
    Cause {
        name: "A bypassed membership",
        meaning: "Servers were added by editing files, not through the log.",
        sign: "two servers lead at once, and the commitIndex of both rises, so each has a majority of its own",
        question: "Which server became leader with the votes of the added servers?",
        evidence: &[COMMIT, VOTERS],
        hint: "A leader that is cut off also keeps its title, its term and its old voters. What can it not do without a majority?",
        templates: include_str!("../../incidents/bypassed.txt"),
    },
    Cause {
        name: "A partition",
        meaning: "The leader was cut off, and the majority elected another one.",
        sign: "two servers claim to lead, but the commitIndex of the older one stands still, although its disk is fast",
        question: "Which leader was cut off from the majority?",
        evidence: &[COMMIT],
        hint: "With either cause, two servers can lead, and can count different voters. What can a leader not do without a majority?",
        templates: include_str!("../../incidents/partition.txt"),
    },
];

/// Position of the remedy that does nothing.
pub(crate) const DO_NOTHING: usize = 0;

/// All remedies.
pub const REMEDIES: &[Remedy] = &[
    Remedy {
        name: "Do nothing",
        meaning: "Raft has already dealt with it.",
        result: "The new leader stays, and all its voters keep up.",
        commands: "",
    },
    Remedy {
        name: "Reconnect the network",
        meaning: "Repair all links that are cut right now.",
        result: "$a hears of the newer term, steps down, and catches up.",
        commands: "$reconnect",
    },
    Remedy {
        name: "Restart $a",
        meaning: "Start its process again, with the data that it has.",
        result: "$a follows the new leader, and catches up. The cluster tolerates as many failures as before.",
        commands: "try stop $a\nstart $a",
    },
    Remedy {
        name: "Discard the new leader",
        meaning: "Erase it, with any added servers and their data.",
        result: "One side had to go. The empty server n6 has replaced $a, through the log.",
        commands: "kill $newest\n$kill-added\nwait 2s\npropose remove $newest\nwait 500ms\n\
                   propose add n6\nwait 1s\npropose promote n6",
    },
    Remedy {
        name: "Give $a a new disk",
        meaning: "Move its log there, with all entries.",
        result: "The writes of $a are fast again.",
        commands: "try move-log $a",
    },
    Remedy {
        name: "Switch on pre-vote",
        meaning: "Restart all, so that they ask before raising a term.",
        result: "The restart costs one election. Later, another server is cut off for a while, but its term no longer climbs, so the leader stays.",
        commands: "restart all --pre-vote true",
    },
];
