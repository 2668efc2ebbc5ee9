//! Decides when each of the model's properties is checked in a recorded run.
//!
//! The model checks every property on the whole cluster after each step. A run has millions of steps and logs with
//! thousands of entries. So a property is checked only when something happened that could violate it, and it sees only
//! the part of the logs that changed. A property that held before a step still holds for everything that the step did
//! not touch.

use std::collections::BTreeMap;

use raftlab_core::{Index, Membership, NodeId};
use raftlab_model::{Check, Ghosts, NO_GROWTH, NO_PANIC, Observed, Property, Verdict};

use super::applied_log::AppliedLog;
use super::server::Server;

/// The kind of event in a replay that triggers the check of a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// Every step. Covers the entries that it changed.
    Step,
    /// The election of a leader. Covers its whole log. The leader is checked again when a server in an earlier term is
    /// the first to apply an entry.
    Leader,
    /// An entry or a snapshot reaches a state machine. Covers these entries.
    Applied,
    /// A leader commits entries, a follower's commitIndex exceeds all earlier ones, or a disk loses entries. Covers
    /// these entries.
    Committed,
    /// A matchIndex changes. Covers the entries between the old value and the new one.
    MatchIndex,
    /// A server restarts, or its role, term or configuration changes. Also checked at regular intervals and at the end.
    Change,
    /// A snapshot replaces entries. The state machine of the real process is replayed for this.
    Snapshot,
    /// Every input that is replayed through the core. Used to check that the core does not panic.
    Replay,
    /// The property is never checked in a recorded run. The text says why.
    Never(&'static str),
}

const CLIENT_HISTORY: &str = "the clients' history is checked separately";
const LIVENESS: &str = "a liveness property: it needs a period without faults";
const CORE_STEPS: &str =
    "the model checks every step of the core, and the replay shows that the process ran this core";
const MODEL_STATE_MACHINE: &str =
    "it needs the model's state machine; `snapshots match the state machine` replays the real one";

/// Moment at which each safety property of the model is checked, by the name of the property.
pub const MOMENTS: &[(&str, When)] = &[
    ("Election Safety", When::Leader),
    ("Leader Append-Only", When::Step),
    ("Log Matching", When::Change),
    ("Leader Completeness", When::Leader),
    ("State Machine Safety", When::Applied),
    ("committed on a quorum", When::Committed),
    ("commit rule", When::Step),
    ("matchIndex is correct", When::MatchIndex),
    ("nextIndex above matchIndex", When::Step),
    ("matchIndex monotone", When::Step),
    ("commitIndex monotone", When::Step),
    ("term monotone", When::Step),
    ("one vote per term", When::Step),
    ("Linearizability of reads", When::Never(CLIENT_HISTORY)),
    (NO_PANIC, When::Replay),
    ("persistent state is on disk", When::Never(CORE_STEPS)),
    ("acknowledgements are current", When::Never(CORE_STEPS)),
    ("replies are true", When::Never(CORE_STEPS)),
    ("timers are started", When::Never(CORE_STEPS)),
    ("requests are answered", When::Never(CORE_STEPS)),
    (NO_GROWTH, When::Never("it is about the bounds of a search")),
    ("electing quorums overlap", When::Change),
    ("configurations overlap", When::Change),
    ("leaders are voters", When::Change),
    ("one change in flight", When::Change),
    ("the latest configuration is in use", When::Change),
    ("snapshots match the state machine", When::Snapshot),
    ("exactly once", When::Never(MODEL_STATE_MACHINE)),
    ("state machines match their logs", When::Never(MODEL_STATE_MACHINE)),
];

/// Returns the moment at which a property is checked, or the reason why it never is.
pub fn when(property: &Property) -> When {
    let found = MOMENTS.iter().find(|(name, _)| *name == property.name);
    match found {
        Some((_, when)) => *when,
        // A test checks that no property is missing from the list.
        None if property.is_liveness() => When::Never(LIVENESS),
        None => When::Never("it is missing from the judge's table `MOMENTS`"),
    }
}

/// A property and the result of its checks.
#[derive(Debug)]
pub struct CheckedProperty {
    /// The property.
    pub property: &'static Property,
    /// Moment at which the property is checked.
    pub when: When,
    /// Number of checks.
    pub times: u64,
    /// True if the property was violated. It is not checked again after that.
    pub is_violated: bool,
}

/// The results for all properties.
#[derive(Debug)]
pub struct PropertyChecks {
    all: Vec<CheckedProperty>,
    /// Violations that were not reported yet.
    new_violations: Vec<(&'static str, String)>,
}

/// Number of entries before the end of a log that are compared when something changes. Whole logs are compared at
/// regular intervals and at the end.
const COMPARED_MAX: u64 = 1000;

impl Default for PropertyChecks {
    fn default() -> PropertyChecks {
        let checked =
            |property| CheckedProperty { property, when: when(property), times: 0, is_violated: false };
        PropertyChecks { all: Property::all().map(checked).collect(), new_violations: Vec::new() }
    }
}

impl PropertyChecks {
    /// Returns the result for each property.
    pub fn all(&self) -> &[CheckedProperty] {
        &self.all
    }

    /// Returns the violations since the last call: the name of each property, and what was found. Each property is
    /// reported once.
    pub fn new_violations(&mut self) -> Vec<(&'static str, String)> {
        std::mem::take(&mut self.new_violations)
    }

    /// Calls `check` for every property that `when` triggers and that is not violated yet.
    fn check(&mut self, when: When, mut check: impl FnMut(&'static Property) -> Verdict) {
        for checked in self.all.iter_mut().filter(|checked| checked.when == when && !checked.is_violated) {
            checked.times += 1;
            if let Err(why) = check(checked.property) {
                checked.is_violated = true;
                self.new_violations.push((checked.property.name, why));
            }
        }
    }

    /// Records `verdict` as the result of a check for every property that `when` triggers.
    pub fn record(&mut self, when: When, verdict: &Verdict) {
        self.check(when, |_| verdict.clone());
    }

    /// Checks a step or a restart of one server. `unchanged_to` is the last index that stayed in its log, if the log
    /// changed.
    pub fn check_step(
        &mut self,
        server: &Server,
        unchanged_to: Option<Index>,
        restarted: bool,
        applied_log: &AppliedLog,
    ) {
        let ghosts = Ghosts::default();
        let (was, is) = (server.before.log(), server.raft.log());
        let unchanged_to = unchanged_to.unwrap_or(Index(u64::MAX)).min(was.last().index);
        let from = unchanged_to.max(was.base().index).max(is.base().index);
        let after = server.observed(&ghosts, from, applied_log);
        let before = Observed { raft: &server.before, ..after };
        self.check(When::Step, |property| match property.check {
            Check::One(judge) => judge(after),
            _ => property.holds_of_step(before, after, restarted),
        });
    }

    /// Checks a leader, from index `after` on: it has just been elected, or an entry committed in an earlier term was
    /// applied during its leadership.
    pub fn check_leader(
        &mut self,
        servers: &BTreeMap<NodeId, Server>,
        id: NodeId,
        after: Index,
        applied_log: &AppliedLog,
    ) {
        let leader = &servers[&id];
        let after = after.max(leader.raft.log().base().index).max(applied_log.summarized_to());
        let own = leader.ghosts();
        // The server that applied most represents all of them, and may be the leader before a restart. Another property
        // checks that all of them applied the same entries.
        let most = servers.iter().max_by_key(|(_, server)| server.highest_applied);
        self.check(When::Leader, |property| {
            let Check::Pair(judge) = property.check else { return Ok(()) };
            servers.iter().try_for_each(|(other, server)| {
                let mut ghosts = server.ghosts();
                if most.is_some_and(|(most, _)| most == other) {
                    (ghosts.applied, ghosts.committed_in) = applied_log.window(after, server.highest_applied);
                }
                judge(leader.observed(&own, after, applied_log), server.observed(&ghosts, after, applied_log))
            })
        });
    }

    /// Compares the entries that a state machine applied with those that another one applied at the same indexes, from
    /// `after` on.
    pub fn check_applied(
        &mut self,
        servers: &BTreeMap<NodeId, Server>,
        (id, applied): (NodeId, &Ghosts),
        (other, expected): (NodeId, &Ghosts),
        (after, applied_log): (Index, &AppliedLog),
    ) {
        let observed = |id, ghosts| servers[&id].observed(ghosts, after, applied_log);
        let both = [observed(id, applied), observed(other, expected)];
        self.check(When::Applied, |property| match property.check {
            Check::All(judge) => judge(&both),
            _ => Ok(()),
        });
    }

    /// Checks the entries after `after`: a server has committed them, or a disk has lost them.
    pub fn check_committed(
        &mut self,
        servers: &BTreeMap<NodeId, Server>,
        after: Index,
        applied_log: &AppliedLog,
    ) {
        let ghosts: Vec<Ghosts> = servers.values().map(Server::ghosts).collect();
        let both = servers.values().zip(&ghosts);
        let all: Vec<_> = both.map(|(server, ghosts)| server.observed(ghosts, after, applied_log)).collect();
        self.check(When::Committed, |property| match property.check {
            Check::All(judge) => judge(&all),
            _ => Ok(()),
        });
    }

    /// Checks the matchIndex values of a leader: all of them, or only what its last step changed.
    pub fn check_match_index(
        &mut self,
        servers: &BTreeMap<NodeId, Server>,
        id: NodeId,
        only_changed: bool,
        applied_log: &AppliedLog,
    ) {
        let (leader, none) = (&servers[&id], Ghosts::default());
        for peer in leader.raft.peers() {
            let matched =
                |raft: &raftlab_core::Raft| raft.progress(peer).map(|progress| progress.match_index);
            let (was, is) = (matched(&leader.before).filter(|_| only_changed), matched(&leader.raft));
            let Some(follower) = servers.get(&peer).filter(|_| is.is_some() && is != was) else { continue };
            let after = was.unwrap_or_default().max(leader.raft.log().base().index);
            self.check(When::MatchIndex, |property| match property.check {
                Check::Pair(judge) => judge(
                    leader.observed(&none, after, applied_log),
                    follower.observed(&none, after, applied_log),
                ),
                _ => Ok(()),
            });
        }
    }

    /// Checks configurations, elections and logs after a change at server `id`. Without an `id`, compares the whole
    /// logs of all servers.
    pub fn check_cluster(
        &mut self,
        servers: &BTreeMap<NodeId, Server>,
        id: Option<NodeId>,
        applied_log: &AppliedLog,
    ) {
        let ghosts: BTreeMap<NodeId, Ghosts> =
            servers.iter().map(|(of, server)| (*of, server.ghosts())).collect();
        let observed = |of: NodeId, after| servers[&of].observed(&ghosts[&of], after, applied_log);
        let base = |of: NodeId| servers[&of].raft.log().base().index;
        let last = |of: NodeId| servers[&of].raft.log().last().index;
        let all: Vec<_> = servers.keys().map(|of| observed(*of, base(*of))).collect();
        let changed = || servers.keys().copied().filter(|of| id.is_none_or(|id| id == *of));
        self.check(When::Change, |property| match property.check {
            Check::One(judge) => changed().try_for_each(|of| judge(observed(of, base(of)))),
            Check::All(judge) => judge(&all),
            Check::Pair(judge) => changed().try_for_each(|a| {
                let others = servers.keys().copied().filter(|b| *b != a);
                others.into_iter().try_for_each(|b| {
                    let recent = last(a).min(last(b)).0.saturating_sub(COMPARED_MAX);
                    let from = Index(if id.is_some() { recent } else { 0 });
                    let after = base(a).max(base(b)).max(from);
                    judge(observed(a, after), observed(b, after))
                })
            }),
            _ => Ok(()),
        });
    }
}

/// Returns the initial configuration of the cluster. Servers that joined later do not know it.
pub fn initial_membership(servers: &BTreeMap<NodeId, Server>) -> Membership {
    let initial = servers.values().map(|server| server.raft.config().initial_membership());
    initial.max_by_key(|members| members.voters().len()).cloned().unwrap_or_default()
}
