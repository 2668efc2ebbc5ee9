//! Waits for expectations. If one fails, describes the state of the cluster instead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raftlab_core::NodeId;
use raftlab_node::api::{Standing, StatusDocument};
use raftlab_node::operation::Outcome;
use raftlab_node::role::Role;
use raftlab_scenario::{Expect, Expected, ExpectedOutcome};

use super::members::{standing, voters_of};
use crate::backend::LogRepair;
use crate::cluster::view::View;
use crate::cluster::{Cluster, LOOKS_EVERY};
use crate::record::Checked;

/// Time that servers have to answer, even if the deadline is near.
const ANSWERS_WITHIN: Duration = Duration::from_millis(100);

/// The state of the cluster when the waiting began, and what was seen since. Times are microseconds.
struct Before {
    began: u64,
    /// Time at which the servers were last asked for their status.
    looked: u64,
    /// Highest commitIndex of all servers.
    commit: u64,
    /// Number of successful operations.
    done: u64,
    /// Number of successful operations at the last look, and the time of the look at which it last grew.
    progress: (u64, u64),
    /// Number of messages that each server had sent.
    sent: BTreeMap<String, u64>,
    /// Last index of each snapshot that a server was seen with, or 0 for none.
    snapshots: BTreeMap<String, BTreeSet<u64>>,
    /// Leader and its term.
    leads: Option<(String, u64)>,
    /// Name and term of the latest leader that was seen.
    latest: Option<(String, u64)>,
    /// Number of times that another server became the latest leader.
    changes: u64,
    /// Term and number of voters of the leader, and its last index when it was first seen with them.
    appended: Option<((u64, u64), u64)>,
    /// Time since which two servers have called themselves leaders.
    rivals_since: Option<u64>,
}

impl Before {
    fn see(&mut self, view: &View, now: u64) {
        let is_newer = |leader: &&StatusDocument| {
            self.latest
                .as_ref()
                .is_none_or(|(_, term)| leader.term > *term)
        };
        if let Some(leader) = view.highest().filter(is_newer) {
            let previous = self.latest.replace((leader.server.clone(), leader.term));
            self.changes += u64::from(previous.is_some_and(|(server, _)| server != leader.server));
        }
        if let Some(leader) = view.of_leader() {
            let state = (leader.term, voters_of(leader));
            self.appended = self
                .appended
                .filter(|(seen, _)| *seen == state)
                .or(Some((state, leader.last)));
        }
        for status in view.statuses() {
            self.snapshots
                .entry(status.server.clone())
                .or_default()
                .insert(status.base);
        }
        let are_rivals = view
            .statuses()
            .filter(|status| status.role == Role::Leader)
            .count()
            > 1;
        self.rivals_since = are_rivals.then(|| self.rivals_since.unwrap_or(now));
    }

    /// Returns the time from a moment until the servers were last asked.
    fn until_looked(&self, at_us: u64) -> Duration {
        Duration::from_micros(self.looked.saturating_sub(at_us))
    }

    /// Returns an index that covers the leader's configuration, and everything that was committed when the waiting began.
    /// commitIndex alone does not: a server forgets it when it restarts.
    fn index(&self) -> u64 {
        self.appended.map_or(0, |(_, last)| last).max(self.commit)
    }
}

/// Waits until an expectation is true, or until its timeout.
pub async fn check(cluster: &Cluster, expect: &Expect) -> Checked {
    let began = cluster.run.now();
    let mut view = cluster.look().await;
    let commit = view
        .statuses()
        .map(|status| status.commit)
        .max()
        .unwrap_or(0);
    let leads = view
        .of_leader()
        .map(|leader| (leader.server.clone(), leader.term));
    let mut before = Before {
        began,
        looked: began,
        commit,
        done: cluster.run.done(),
        progress: (cluster.run.done(), began),
        sent: view
            .statuses()
            .map(|status| (status.server.clone(), status.sent))
            .collect(),
        snapshots: BTreeMap::new(),
        leads,
        latest: None,
        changes: 0,
        appended: None,
        rivals_since: None,
    };
    // A change of leader leaves a higher term behind, so `same leader` can poll less often.
    let leaves_trace = expect.what.is_lasting()
        && !matches!(
            expect.what,
            Expected::RequestsSucceedEvery(_) | Expected::FewSnapshots(..)
        );
    let interval = if leaves_trace {
        10 * LOOKS_EVERY
    } else {
        LOOKS_EVERY
    };
    loop {
        before.see(&view, cluster.run.now());
        if cluster.run.done() > before.progress.0 {
            before.progress = (cluster.run.done(), cluster.run.now());
        }
        let holds = is_true(cluster, &view, &expect.what, &before).await;
        let waited = cluster.run.since(began);
        let is_over = waited >= expect.within;
        // `same leader` must be true all the time; everything else only once.
        let is_decided = if expect.what.is_lasting() {
            !holds
        } else {
            holds
        };
        if is_decided || is_over {
            let details = match &expect.what {
                Expected::MembersIdle if !holds => unfinished_work(cluster, &view),
                _ if !holds => cluster
                    .run
                    .servers()
                    .into_iter()
                    .map(|server| describe(server, &view))
                    .collect(),
                Expected::Outcome { name, .. } => cluster
                    .run
                    .answer(name)
                    .and_then(|(_, why)| why)
                    .into_iter()
                    .collect(),
                _ => Vec::new(),
            };
            let after_ms = u64::try_from(waited.as_millis()).unwrap_or(u64::MAX);
            let differs = if holds {
                None
            } else {
                explain(cluster, expect, &mut before).await
            };
            return Checked {
                expect: expect.clone(),
                holds,
                after_ms,
                differs,
                details,
            };
        }
        cluster
            .backend
            .sleep(interval.min(expect.within.saturating_sub(waited)))
            .await;
        before.looked = cluster.run.now();
        // If polling the servers times out early, no leader is seen, and `same leader` would wrongly fail.
        let waited = if expect.what.is_lasting() {
            Duration::ZERO
        } else {
            cluster.run.since(began)
        };
        view = cluster
            .look_within(expect.within.saturating_sub(waited).max(ANSWERS_WITHIN))
            .await;
    }
}

/// Returns why the system did not meet an expectation in time, if that is no failure.
async fn explain(cluster: &Cluster, expect: &Expect, before: &mut Before) -> Option<String> {
    let Some(why) = cluster.backend.explain_delay(&expect.what) else {
        return cluster.backend.explain(&expect.what);
    };
    let began = before.began;
    while !is_true(cluster, &cluster.look().await, &expect.what, before).await {
        if cluster.run.since(began) >= 2 * expect.within {
            return None;
        }
        cluster.backend.sleep(LOOKS_EVERY).await;
        before.looked = cluster.run.now();
    }
    let ms = cluster.run.since(began).as_millis();
    Some(format!("`{}` took {ms} ms: {why}", expect.what))
}

async fn is_true(cluster: &Cluster, view: &View, what: &Expected, before: &Before) -> bool {
    // A leader that was cut off does not count: it must have heard its voters since the waiting began.
    let leader = view.leader_heard_within(before.until_looked(before.began));
    let status_of = |server| view.0.get(server).and_then(Option::as_ref);
    match what {
        Expected::Leader(None) => leader.is_some(),
        Expected::Leader(Some(server)) => {
            leader.is_some_and(|leader| leader.server == server.to_string())
        }
        Expected::NoLeader => !view.may_have_leader(),
        Expected::AllCaughtUp | Expected::MembersCaughtUp => leader.is_some_and(|leader| {
            let counts = |server: &NodeId| {
                *what == Expected::AllCaughtUp || standing(leader, &server.to_string()).is_some()
            };
            let mut statuses = view.0.iter().filter(|(server, _)| counts(server));
            statuses.all(|(_, status)| {
                status
                    .as_ref()
                    .is_some_and(|status| is_caught_up(status, leader, before.index()))
            })
        }),
        Expected::MembersIdle => unfinished_work(cluster, view).is_empty(),
        Expected::Voters(voters) => leader
            .is_some_and(|leader| voters_of(leader) == *voters && leader.commit >= before.index()),
        Expected::RequestSucceeds => {
            // A response that was already on its way says nothing about the cluster after the fault.
            cluster.run.done() > before.done
                && Some(cluster.run.last_done_start_us()) >= cluster.run.last_change_us()
        }
        Expected::RequestsSucceedEvery(pause) => cluster.run.since(before.progress.1) <= *pause,
        Expected::KeepsUp(server, entries) => {
            let commit = view
                .statuses()
                .map(|status| status.commit)
                .max()
                .unwrap_or(0);
            status_of(server).is_some_and(|status| status.applied + entries >= commit)
        }
        Expected::Silent(server) => status_of(server)
            .is_some_and(|status| before.sent.get(&status.server) == Some(&status.sent)),
        Expected::FewSnapshots(server, count) => status_of(server)
            .and_then(|status| before.snapshots.get(&status.server))
            // The server had the first one when the waiting began.
            .is_some_and(|seen| seen.len() as u64 <= count + 1),
        Expected::Down(server) => {
            cluster.backend.incarnation(*server) > Some(0) && !cluster.backend.is_up(*server)
        }
        Expected::Outcome { name, outcome } => cluster
            .run
            .answer(name)
            .is_some_and(|(answer, _)| is_expected(&answer, outcome)),
        Expected::Value { key, value, at } => {
            let servers = at.map_or_else(|| cluster.running(), |at| BTreeSet::from([at]));
            for server in &servers {
                if cluster.backend.read(*server, key).await.as_ref() != Some(value) {
                    return false;
                }
            }
            !servers.is_empty()
        }
        Expected::Truncated(server) => {
            cluster
                .backend
                .has_repaired(*server, LogRepair::Truncated)
                .await
        }
        Expected::Installed(server) => {
            cluster
                .backend
                .has_repaired(*server, LogRepair::Installed)
                .await
        }
        Expected::SameLeader => {
            let is_higher =
                |(_, term): &(String, u64)| view.statuses().all(|status| status.term <= *term);
            let now = view
                .of_leader()
                .map(|leader| (leader.server.clone(), leader.term));
            before.leads.as_ref().is_some_and(is_higher) && now == before.leads
        }
        Expected::StaysLeader(server) => {
            let now = view
                .of_leader()
                .map(|leader| (leader.server.clone(), leader.term));
            view.leader() == Some(*server) && now == before.leads
        }
        Expected::LeaderChanges(changes) => before.changes >= *changes,
        Expected::TwoLeaders => {
            // A deposed leader, too, heard its majority a moment ago.
            before
                .rivals_since
                .is_some_and(|since| view.leaders_heard_within(before.until_looked(since)) >= 2)
        }
    }
}

/// Returns a sentence for each reason why the members are not idle.
fn unfinished_work(cluster: &Cluster, view: &View) -> Vec<String> {
    let Some(leader) = view.of_leader() else {
        return vec!["there is no leader".into()];
    };
    let members = view
        .0
        .iter()
        .filter(|(server, _)| standing(leader, &server.to_string()).is_some());

    let mut reasons = Vec::new();
    for (server, status) in members {
        let Some(status) = status else {
            reasons.push(format!("{server} does not answer"));
            continue;
        };
        for (work, amount) in cluster.backend.pending_work(*server, status) {
            reasons.push(format!("{server} still has {work}: {amount}"));
        }
    }
    reasons
}

/// Returns whether the outcome of a request is the expected one.
fn is_expected(outcome: &Outcome, expected: &ExpectedOutcome) -> bool {
    match (outcome, expected) {
        (Outcome::Done | Outcome::Swapped, ExpectedOutcome::Done)
        | (Outcome::Failed, ExpectedOutcome::Failed)
        | (Outcome::Unknown, ExpectedOutcome::Unknown) => true,
        (Outcome::Read(value), ExpectedOutcome::Read(expected)) => value == expected,
        _ => false,
    }
}

/// Returns whether a server follows the leader, has applied everything up to `commit`, and knows the same members.
fn is_caught_up(status: &StatusDocument, leader: &StatusDocument, commit: u64) -> bool {
    (status.term, &status.leader) == (leader.term, &leader.leader)
        && status.applied >= commit
        && standings(status) == standings(leader)
}

/// Returns the members that a server knows, each with `voter` or `learner`. Addresses are left out, because not every
/// server knows them.
fn standings(status: &StatusDocument) -> Vec<(&str, Standing)> {
    let members = status.members.members.iter();
    members
        .map(|member| (member.server.as_str(), member.standing))
        .collect()
}

/// Describes the state of a server.
fn describe(server: NodeId, view: &View) -> String {
    let Some(status) = view.0.get(&server) else {
        return format!("{server}  down");
    };
    let Some(status) = status else {
        return format!("{server}  does not answer");
    };
    let StatusDocument {
        role,
        term,
        commit,
        applied,
        last,
        ..
    } = status;
    let (leader, voters) = (
        status.leader.as_deref().unwrap_or("unknown"),
        voters_of(status),
    );
    format!(
        "{server}  {role} in term {term}, leader {leader}, commit {commit}, applied {applied}, last {last}, {voters} voters"
    )
}
