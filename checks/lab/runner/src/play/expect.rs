//! Waits for expectations. If one fails, describes the state of the cluster instead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raftlab_api::role::Role;
use raftlab_api::{Standing, StatusDocument};
use raftlab_common::micros;
use raftlab_core::ServerId;
use raftlab_scenario::{Expect, Expected, ExpectedOutcome};
use raftlab_workload::operation::Outcome;

use super::members::{standing, voters_of};
use crate::backend::{LogRepair, Monitor};
use crate::cluster::view::View;
use crate::cluster::{Cluster, LOOKS_EVERY};
use crate::monitoring::EventLine;
use crate::record::{Checked, describe_gap};
use crate::recording::Recording;

/// Time that servers have to answer, even if the deadline is near.
const ANSWERS_WITHIN: Duration = Duration::from_millis(100);

/// The state of the cluster when the waiting began, and what was seen since.
struct Watch {
    /// Time at which the waiting began.
    began_us: u64,
    /// Highest commitIndex of all servers at that time.
    first_commit: u64,
    /// Number of successful operations at that time.
    first_done: u64,
    /// Number of messages that each server had sent at that time.
    first_sent: BTreeMap<String, u64>,
    /// Leader at that time.
    first_leader: Option<Leader>,
    /// Time without contact after which all followers would have given up on that leader.
    silence_max: Duration,

    /// Time at which the servers were last asked for their status.
    looked_us: u64,
    /// Number of successful operations at the last look.
    done: u64,
    /// Time of the look at which that number last grew.
    progress_us: u64,
    /// Last index of each snapshot that a server was seen with, or 0 for none.
    snapshots: BTreeMap<String, BTreeSet<u64>>,
    /// Number of events that the servers had reported at the last look.
    events: usize,
    /// Winner of the latest election, even if it was gone before the waiting began.
    latest_leader: Option<Leader>,
    /// Leaders that must not count again: those of the first look, and those that were counted since.
    known_leaders: BTreeSet<Leader>,
    /// Number of elections that were won during the waiting.
    elections: u64,
    /// Number of times that another server became the latest leader.
    leader_changes: u64,
    /// Configuration that the leader was last seen with.
    configuration: Option<SeenConfiguration>,
    /// Time since which two servers have called themselves leaders.
    rivals_since_us: Option<u64>,
}

/// A leader and its term.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Leader {
    server: String,
    term: u64,
}

/// The configuration of a leader.
struct SeenConfiguration {
    term: u64,
    voters: u64,
    /// Last index of the leader when it was first seen with this term and this number of voters.
    last_index: u64,
}

impl Leader {
    fn of(status: &StatusDocument) -> Leader {
        Leader {
            server: status.server.clone(),
            term: status.term,
        }
    }

    /// Returns the winner, if an event is a won election.
    fn elected_in(EventLine { event, .. }: &EventLine) -> Option<Leader> {
        (event.role() == Some(Role::Leader)).then(|| Leader {
            server: event.server.clone(),
            term: event.term,
        })
    }
}

impl Watch {
    fn new(cluster: &Cluster, view: &View, began_us: u64) -> Watch {
        let run = &cluster.run;
        let sent = view
            .statuses()
            .map(|status| (status.server.clone(), status.sent));
        let (events, latest_leader) = {
            let events = &run.record().monitoring.events;
            let last_elected = events.iter().rev().find_map(Leader::elected_in);
            let candidates = last_elected
                .into_iter()
                .chain(view.highest().map(Leader::of));
            (events.len(), candidates.max_by_key(|leader| leader.term))
        };
        let leaders = view.statuses().filter(|status| status.role == Role::Leader);
        Watch {
            began_us,
            first_commit: highest_commit(view),
            first_done: run.done(),
            first_sent: sent.collect(),
            first_leader: view.of_leader().map(Leader::of),
            silence_max: 2 * cluster.election_timeout(),

            looked_us: began_us,
            done: run.done(),
            progress_us: began_us,
            snapshots: BTreeMap::new(),
            events,
            latest_leader,
            known_leaders: leaders.map(Leader::of).collect(),
            elections: 0,
            leader_changes: 0,
            configuration: None,
            rivals_since_us: None,
        }
    }

    /// Takes note of a look at the cluster.
    fn see(&mut self, run: &Recording, view: &View) {
        let now_us = run.now();
        self.see_leaders(&run.record().monitoring.events, view);
        if let Some(leader) = view.of_leader() {
            self.see_configuration(leader);
        }
        for status in view.statuses() {
            let snapshots = self.snapshots.entry(status.server.clone()).or_default();
            snapshots.insert(status.base);
        }

        let leaders = view.statuses().filter(|status| status.role == Role::Leader);
        if leaders.count() > 1 {
            self.rivals_since_us.get_or_insert(now_us);
        } else {
            self.rivals_since_us = None;
        }

        if run.done() > self.done {
            self.done = run.done();
            self.progress_us = run.now();
        }
    }

    /// Counts the new leaders. `events` has all events of the run so far. A leader that loses its office between two
    /// looks appears only in an event, and one whose event was lost appears only in its status.
    fn see_leaders(&mut self, events: &[EventLine], view: &View) {
        for line in events.get(self.events..).unwrap_or_default() {
            // The term cannot tell whether an election is new, because servers that lose their data reuse terms.
            if let Some(leader) = Leader::elected_in(line)
                && (line.at_us >= self.began_us || self.has_higher_term(&leader))
            {
                self.count(leader);
            }
        }
        self.events = events.len();

        if let Some(leader) = view.highest().map(Leader::of)
            && self.has_higher_term(&leader)
        {
            self.count(leader);
        }
    }

    /// Returns whether the term of a leader is above that of the latest one.
    fn has_higher_term(&self, leader: &Leader) -> bool {
        let latest = self.latest_leader.as_ref();
        latest.is_none_or(|latest| leader.term > latest.term)
    }

    /// Counts the election of a leader, unless it is known already.
    fn count(&mut self, leader: Leader) {
        if !self.known_leaders.insert(leader.clone()) {
            return;
        }
        self.elections += 1;
        let latest = self.latest_leader.as_ref();
        if latest.is_some_and(|latest| leader.server != latest.server) {
            self.leader_changes += 1;
        }
        self.latest_leader = Some(leader);
    }

    fn see_configuration(&mut self, leader: &StatusDocument) {
        let voters = voters_of(leader);
        let is_same = |seen: &SeenConfiguration| seen.term == leader.term && seen.voters == voters;
        if !self.configuration.as_ref().is_some_and(is_same) {
            self.configuration = Some(SeenConfiguration {
                term: leader.term,
                voters,
                last_index: leader.last,
            });
        }
    }

    /// Returns the time from a moment until the servers were last asked.
    fn age_at_last_look(&self, at_us: u64) -> Duration {
        Duration::from_micros(self.looked_us.saturating_sub(at_us))
    }

    /// Returns an index that covers the leader's configuration, and everything that was committed when the waiting
    /// began. commitIndex alone may be too low for that, because a server forgets it when it restarts.
    fn required_index(&self) -> u64 {
        let configuration = self.configuration.as_ref();
        configuration
            .map_or(0, |seen| seen.last_index)
            .max(self.first_commit)
    }

    /// Returns whether the server that led when the waiting began still leads, in the same term. A frozen
    /// leader keeps its role, so it must also be in touch with its followers.
    fn has_first_leader(&self, view: &View) -> bool {
        view.leader_heard_within(self.silence_max).map(Leader::of) == self.first_leader
    }
}

/// Waits until an expectation is true, or until its timeout.
pub async fn check(cluster: &Cluster, expect: &Expect) -> Checked {
    check_since(cluster, expect, cluster.run.now()).await
}

/// Polls the servers' status until an expectation is decided or its timeout, counted from `began_us`, has passed.
/// Returns whether the expectation was met, and if not, whether there is a reason why that proves nothing.
pub(super) async fn check_since(cluster: &Cluster, expect: &Expect, began_us: u64) -> Checked {
    if let Expected::State(server, state) = &expect.what {
        return super::states::check(cluster, expect, *server, state).await;
    }
    let run = &cluster.run;
    let mut view = cluster.look().await;
    let mut watch = Watch::new(cluster, &view, began_us);

    // A lasting condition, such as `same leader`, must be true all the time, so it is decided as soon as it is false.
    // Any other condition is decided as soon as it is true.
    let is_lasting = expect.what.is_lasting();
    let (was_true, waited) = loop {
        watch.see(run, &view);
        let is_met = is_true(cluster, &view, &expect.what, &watch).await;
        let waited = run.since(began_us);
        let is_decided = if is_lasting { !is_met } else { is_met };
        // `a request succeeds every …` must not pass without a single success. So if the timeout is shorter than the
        // allowed pause, keep waiting for the first success. Without one, the condition turns false after that pause.
        let lacks_success = matches!(expect.what, Expected::RequestsSucceedEvery(_))
            && watch.done == watch.first_done;
        if is_decided || (waited >= expect.within && !lacks_success) {
            break (is_met, waited);
        }
        view = poll_again(cluster, expect, waited, &mut watch).await;
    };

    // A gap is a time in which this process was suspended or got no processor. If the deadline has passed in a gap, the
    // condition may have become true too late, so the expectation does not count as met.
    let gap = run.gap_since(began_us);
    let deadline_us = began_us.saturating_add(micros(expect.within));
    let missed_deadline = gap.is_some_and(|gap| gap.covers(deadline_us));
    let holds = was_true && !missed_deadline;

    let details = details(cluster, &view, &expect.what, holds);

    // An unmet expectation proves nothing after a gap, if a server could not be observed, or if the system under test,
    // such as etcd, is known to behave differently. `differs` is that reason, if there is one.
    let differs = if holds {
        None
    } else if let Some(gap) = gap {
        Some(describe_gap(gap))
    } else if let Some(server) = silent_witness(&view, &expect.what) {
        Some(format!("{server} does not answer"))
    } else {
        explain(cluster, expect, &mut watch).await
    };
    Checked {
        expect: expect.clone(),
        holds,
        after_ms: u64::try_from(waited.as_millis()).unwrap_or(u64::MAX),
        differs,
        details,
    }
}

/// Sleeps until the next poll is due, and returns the servers' status then. `waited` is the part of the expectation's
/// timeout that has passed.
async fn poll_again(
    cluster: &Cluster,
    expect: &Expect,
    waited: Duration,
    watch: &mut Watch,
) -> View {
    // Wake up at the deadline if that comes before the next poll.
    let mut interval = poll_interval(&expect.what);
    if waited < expect.within {
        interval = interval.min(expect.within.saturating_sub(waited));
    }
    cluster.backend.sleep(interval).await;
    watch.looked_us = cluster.run.now();

    // For a lasting condition, let the servers answer even after the deadline. If the poll timed out there, no leader
    // would be seen, and `same leader` would wrongly fail.
    let timeout = if expect.what.is_lasting() {
        expect.within
    } else {
        let elapsed = cluster.run.since(watch.began_us);
        expect.within.saturating_sub(elapsed)
    };
    cluster.look_within(timeout.max(ANSWERS_WITHIN)).await
}

/// Returns the time between two looks at the cluster. Looks can be rarer if a violation of the condition is still
/// visible later: after a change of leader, for example, the term stays higher.
fn poll_interval(what: &Expected) -> Duration {
    let needs_every_look = matches!(
        what,
        Expected::RequestsSucceedEvery(_) | Expected::FewSnapshots(..)
    );
    let leaves_trace = what.is_lasting() && !needs_every_look;
    if leaves_trace {
        10 * LOOKS_EVERY
    } else {
        LOOKS_EVERY
    }
}

/// Returns the [details](Checked::details) of a condition that was decided.
fn details(cluster: &Cluster, view: &View, what: &Expected, holds: bool) -> Vec<String> {
    match (what, holds) {
        (Expected::MembersIdle, false) => unfinished_work(&*cluster.backend, view),
        (_, false) => {
            let servers = cluster.run.servers().into_iter();
            servers.map(|server| describe(server, view)).collect()
        }
        (Expected::Outcome { name, .. }, true) => {
            let reason = cluster.run.answer(name).and_then(|(_, reason)| reason);
            reason.into_iter().collect()
        }
        (_, true) => Vec::new(),
    }
}

/// Returns a running server without whose answer a condition can be neither confirmed nor refuted.
fn silent_witness(view: &View, what: &Expected) -> Option<ServerId> {
    let mut silent = view
        .0
        .iter()
        .filter(|(_, status)| status.is_none())
        .map(|(server, _)| *server);
    match what {
        Expected::NoLeader if view.leader().is_none() => silent.next(),
        Expected::Silent(server)
        | Expected::FewSnapshots(server, _)
        | Expected::KeepsUp(server, _)
        | Expected::Truncated(server)
        | Expected::Installed(server)
        | Expected::Value {
            at: Some(server), ..
        } => silent.find(|other| other == server),
        _ => None,
    }
}

/// Returns why the system did not meet an expectation in time, if that is not a failure.
async fn explain(cluster: &Cluster, expect: &Expect, watch: &mut Watch) -> Option<String> {
    let Some(why) = cluster.backend.explain_delay(&expect.what) else {
        return cluster.backend.explain(&expect.what);
    };

    // The system is known to be slower, so it gets twice the time.
    while !is_true(cluster, &cluster.look().await, &expect.what, watch).await {
        if cluster.run.since(watch.began_us) >= 2 * expect.within {
            return None;
        }
        cluster.backend.sleep(LOOKS_EVERY).await;
        watch.looked_us = cluster.run.now();
    }
    let ms = cluster.run.since(watch.began_us).as_millis();
    Some(format!("`{}` took {ms} ms: {why}", expect.what))
}

/// Returns whether a condition is true now. `view` has the servers' latest status. `watch` has what was seen since the
/// waiting began, and its fields named `first_…` have the values at that beginning.
async fn is_true(cluster: &Cluster, view: &View, what: &Expected, watch: &Watch) -> bool {
    let Cluster { run, backend, .. } = cluster;
    // A leader that was cut off does not count: it must have heard from a majority since the waiting began.
    let leader = view.leader_heard_within(watch.age_at_last_look(watch.began_us));
    let status_of = |server| view.0.get(server).and_then(Option::as_ref);

    match what {
        // Leaders.
        Expected::Leader(None) => leader.is_some(),
        Expected::Leader(Some(server)) => {
            leader.is_some_and(|leader| leader.server == server.to_string())
        }
        Expected::NoLeader => !view.may_have_leader(),
        // `SameLeader` also forbids a higher term at any other server, which `StaysLeader` allows.
        Expected::SameLeader => {
            let Some(first) = &watch.first_leader else {
                return false;
            };
            watch.has_first_leader(view) && view.statuses().all(|status| status.term <= first.term)
        }
        Expected::StaysLeader(server) => {
            view.leader() == Some(*server) && watch.has_first_leader(view)
        }
        Expected::LeaderChanges(changes) => watch.leader_changes >= *changes,
        Expected::Elections(elections) => watch.elections >= *elections,
        // This is decided without waiting.
        Expected::State(..) => false,
        Expected::TwoLeaders => {
            let Some(since_us) = watch.rivals_since_us else {
                return false;
            };
            // Count only contact since both servers have called themselves leaders. Shortly before that, a leader that
            // is now deposed also heard from its majority.
            view.leaders_heard_within(watch.age_at_last_look(since_us)) >= 2
        }

        // The whole cluster. The log up to `required_index` contains the entry with the leader's configuration, and
        // every entry that was committed when the waiting began.
        Expected::AllCaughtUp | Expected::MembersCaughtUp => {
            leader.is_some_and(|leader| are_caught_up(view, leader, what, watch.required_index()))
        }
        Expected::MembersIdle => unfinished_work(&**backend, view).is_empty(),
        Expected::Voters(voters) => leader.is_some_and(|leader| {
            voters_of(leader) == *voters && leader.commit >= watch.required_index()
        }),

        // Clients and their data.
        Expected::RequestSucceeds => {
            let has_new_success = run.done() > watch.first_done;
            // The request must have started after the last fault or other change, if there was one. A response that was
            // already on its way says nothing about the cluster after the fault.
            has_new_success && Some(run.last_done_start_us()) >= run.last_change_us()
        }
        Expected::RequestsSucceedEvery(pause) => run.since(watch.progress_us) <= *pause,
        Expected::Outcome { name, outcome } => run
            .answer(name)
            .is_some_and(|(answer, _)| is_expected(&answer, outcome)),
        Expected::Value { key, value, at } => has_value(cluster, key, value.as_deref(), *at).await,

        // Single servers.
        Expected::KeepsUp(server, entries) => {
            status_of(server).is_some_and(|status| status.applied + entries >= highest_commit(view))
        }
        // A server is silent if its count of sent messages has not grown.
        Expected::Silent(server) => status_of(server)
            .is_some_and(|status| watch.first_sent.get(&status.server) == Some(&status.sent)),
        Expected::FewSnapshots(server, count) => {
            let seen = status_of(server).and_then(|status| watch.snapshots.get(&status.server));
            // One of the snapshots that were seen is not new: the server had it when the waiting began.
            seen.is_some_and(|seen| seen.len() as u64 <= count + 1)
        }
        Expected::Down(server) => {
            let was_started = backend.incarnation(*server) > Some(0);
            was_started && !backend.is_up(*server)
        }
        Expected::Truncated(server) => backend.has_repaired(*server, LogRepair::Truncated).await,
        Expected::Installed(server) => backend.has_repaired(*server, LogRepair::Installed).await,
    }
}

fn highest_commit(view: &View) -> u64 {
    let commits = view.statuses().map(|status| status.commit);
    commits.max().unwrap_or(0)
}

/// Returns whether the running servers have caught up to `index`: all of them for `all caught up`, or else the members.
fn are_caught_up(view: &View, leader: &StatusDocument, what: &Expected, index: u64) -> bool {
    for (server, status) in &view.0 {
        let is_member = standing(leader, &server.to_string()).is_some();
        if *what == Expected::MembersCaughtUp && !is_member {
            continue;
        }
        match status {
            Some(status) if is_caught_up(status, leader, index) => {}
            _ => return false,
        }
    }
    true
}

/// Returns whether a key has this value on the server `only`, or else on all running servers.
async fn has_value(
    cluster: &Cluster,
    key: &str,
    value: Option<&str>,
    only: Option<ServerId>,
) -> bool {
    let servers = match only {
        Some(server) => BTreeSet::from([server]),
        None => cluster.running(),
    };
    for server in &servers {
        match cluster.backend.read(*server, key).await {
            Some(found) if found.as_deref() == value => {}
            _ => return false,
        }
    }
    !servers.is_empty()
}

/// Returns a sentence for each reason why the members are not idle.
fn unfinished_work(monitor: &dyn Monitor, view: &View) -> Vec<String> {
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
        for (work, amount) in monitor.pending_work(*server, status) {
            reasons.push(format!("{server} still has {work}: {amount}"));
        }
    }
    reasons
}

/// Returns whether the outcome of a request is the expected one.
fn is_expected(outcome: &Outcome, expected: &ExpectedOutcome) -> bool {
    match (outcome, expected) {
        (Outcome::Done | Outcome::Swapped | Outcome::Read(_), ExpectedOutcome::Done)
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
fn describe(server: ServerId, view: &View) -> String {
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
    let leader = status.leader.as_deref().unwrap_or("unknown");
    let voters = voters_of(status);
    format!(
        "{server}  {role} in term {term}, leader {leader}, commit {commit}, applied {applied}, last {last}, {voters} voters"
    )
}
