//! Follows the effects of one server's step through the cluster: the state machines that it changes, and the properties
//! that must be checked.

use std::iter::once;
use std::mem::discriminant;

use raftlab_actors::{Check, CheckResult, Ghosts, Misapplied, Observed};
use raftlab_core::{Apply, Entry, Index, Input, Raft, ServerId, Snapshot};

use super::properties::When;
use super::run::Run;
use super::server::{ReplayedServer, StepResult};

/// Number of entries before the end of a log that are compared when something changes. Whole logs are compared at
/// regular intervals and at the end.
const COMPARED_MAX: u64 = 1000;

/// The followers whose matchIndex is checked.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Followers {
    All,
    /// Those whose matchIndex the leader's last step has changed.
    Changed,
}

impl Run {
    /// Adds the output of a server's driver to `result`, records its messages, and passes the rest to the state machine.
    pub(super) fn take_output(&mut self, id: ServerId, result: &mut StepResult) {
        if let Some(server) = self.servers.get_mut(&id) {
            server.take_output(result, &mut self.checks);
        }
        for (to, message) in &result.sent {
            self.sent.record(id, *to, message);
        }

        // Consecutive entries are applied as one batch. A snapshot ends the batch before it is restored.
        let mut entries = Vec::new();
        for apply in &result.apply {
            match apply {
                Apply::Entry(entry) => entries.push(entry.clone()),
                Apply::Restore(snapshot) => {
                    self.apply(id, &std::mem::take(&mut entries));
                    self.restore(id, snapshot);
                }
                Apply::Read(_) | Apply::TakeSnapshot(_) => {}
            }
        }
        self.apply(id, &entries);
    }

    /// Applies entries to a server's state machine. The first server to apply an index sets what all others must apply
    /// there.
    pub fn apply(&mut self, id: ServerId, entries: &[Entry]) {
        if entries.is_empty() {
            return;
        }
        let Some(server) = self.servers.get_mut(&id) else {
            return;
        };
        let end_before = self.applied_log.end();
        let term = server.raft().term();

        // An entry is out of order if it does not follow the last one that this server applied, or if it leaves a gap
        // after all entries that any server has applied.
        let mut misapplied = None;
        for entry in entries {
            let index = entry.id.index;
            let next_of_cluster = self.applied_log.end().next();
            if index != server.applied.next() || index > next_of_cluster {
                let next = server.applied.next().min(next_of_cluster);
                misapplied.get_or_insert(Misapplied::OutOfOrder { index, next });
            }
            // This server is the first to apply the index, so its entry becomes the reference for all others. A write
            // in the entry counts as taking effect now.
            if index == next_of_cluster {
                self.applied_log.push(entry, term, id);
                self.writes.apply(entry, self.now_us);
            }
            // The surviving log sees the entries of every server, because there an entry of a later term replaces the
            // first one at its index. That shows which writes a faulty cluster has lost.
            if let Some(surviving) = &mut self.surviving {
                surviving.apply(entry);
            }
            server.applied = index;
            server.state_machine.enqueue(entry);
        }
        server.highest_applied = server.highest_applied.max(server.applied);
        self.compare_applied(id, entries, misapplied);

        // Leaders of later terms were elected before these entries were known to be committed, and must have them.
        if self.applied_log.end() > end_before {
            for leader in self.leaders(|leader| leader.term() > term) {
                self.check_leader(leader, end_before);
            }
        }
    }

    /// Compares the `entries` that a server has just applied with those that were first applied at their indexes.
    /// `misapplied` is the first one that was out of order.
    fn compare_applied(&mut self, id: ServerId, entries: &[Entry], misapplied: Option<Misapplied>) {
        let log = &self.applied_log;
        let first = entries[0].id.index;
        let last = self.servers[&id].applied;

        let actual = Ghosts {
            applied: entries.iter().map(|entry| log.comparable(entry)).collect(),
            misapplied,
            ..Ghosts::default()
        };
        let expected = Ghosts {
            applied: (first.0..=last.0)
                .filter_map(|index| log.entry(Index(index)))
                .collect(),
            ..Ghosts::default()
        };

        // A violation names the server that first applied another entry.
        let mut pairs = actual.applied.iter().zip(&expected.applied);
        let other = pairs
            .find(|(actual, expected)| actual != expected)
            .and_then(|(actual, _)| log.first_applied_by(actual.id.index))
            .unwrap_or(id);
        self.check_applied([(id, &actual), (other, &expected)], first.prev());
    }

    /// Restores a server's state machine from a snapshot. Some server must have applied the entries that it covers.
    pub fn restore(&mut self, id: ServerId, snapshot: &Snapshot) {
        let Some(server) = self.servers.get_mut(&id) else {
            return;
        };
        let last = snapshot.last;
        let digest = self.applied_log.digest_at(last.index);
        server.applied = last.index;
        server.highest_applied = server.highest_applied.max(server.applied);
        server
            .state_machine
            .restore(snapshot, &self.snapshots_taken, digest);

        if self.applied_log.id_at(last.index) != Some(last) {
            // The properties compare two servers, so this server takes both places.
            let ghosts = Ghosts {
                misapplied: Some(Misapplied::UnknownSnapshot(last)),
                ..Ghosts::default()
            };
            self.check_applied([(id, &ghosts); 2], last.index);
        } else if !self.snapshots_taken.contains(snapshot) {
            let why = format!("{id} restored a snapshot {snapshot} that no server created");
            self.checks.record(When::Snapshot, &Err(why));
        }
    }

    /// Checks the properties that a step could violate. Checking the whole cluster after each step would be too slow,
    /// so each check runs only if the step has changed what it depends on.
    pub(super) fn check_step(&mut self, id: ServerId, input: &Input, result: &StepResult) {
        let Some(server) = self.servers.get_mut(&id) else {
            return;
        };
        server.note_commit(self.initial.voters());

        // Find out what the step has changed.
        let was = &server.before;
        let is = server.raft();
        let is_new_leader = is.is_leader() && (!was.is_leader() || was.term() != is.term());
        let may_change_match_index = is.is_leader() && matches!(input, Input::Receive { .. });
        let affects_cluster = discriminant(was.role()) != discriminant(is.role())
            || was.term() != is.term()
            || latest_configuration(was) != latest_configuration(is);

        // A leader that commits its own removal steps down in the same step, without a new term. It still
        // committed as leader.
        let acts_as_leader = is.is_leader() || (was.is_leader() && was.term() == is.term());
        // A follower's commit needs a check only if it goes beyond the commitIndex of every server so far.
        let is_commit_to_check =
            is.commit() > was.commit() && (acts_as_leader || is.commit() > self.highest_commit);
        self.highest_commit = self.highest_commit.max(is.commit());

        // Committed entries must be on enough disks. That check starts at the first entry that this step has committed
        // or has removed from the disk.
        let committed_after = is_commit_to_check.then_some(was.commit());
        let changed_after = [committed_after, result.truncated_after];

        // Record that the core has not panicked in this step: a panic would have ended the replay.
        self.checks.record(When::Replay, &Ok(()));

        // Check the properties that depend on what the step has changed.
        let restarted = false;
        server.check_step(
            &mut self.checks,
            result.unchanged_to,
            restarted,
            &self.applied_log,
        );
        if let Some(after) = changed_after.into_iter().flatten().min() {
            self.check_committed(after);
        }
        if may_change_match_index {
            self.check_match_index(id, Followers::Changed);
        }
        if is_new_leader {
            self.check_leader(id, Index(0));
        }
        if affects_cluster {
            self.check_cluster(Some(id));
        }

        // A snapshot is the server's own if the step was a compaction. Any other snapshot came from a leader.
        for snapshot in &result.snapshots {
            self.totals.snapshots += 1;
            let is_own = matches!(input, Input::Compact { .. });
            let checked = self.check_snapshot(id, snapshot, is_own);
            self.checks.record(When::Snapshot, &checked);
        }
    }

    /// Checks a snapshot: one that the server took itself must match its state machine; one from a leader must have
    /// been taken by some server.
    ///
    /// # Errors
    ///
    /// Explains the difference.
    pub fn check_snapshot(
        &mut self,
        id: ServerId,
        snapshot: &Snapshot,
        is_own: bool,
    ) -> CheckResult {
        if !is_own {
            if self.snapshots_taken.contains(snapshot) {
                return Ok(());
            }
            return Err(format!(
                "{id} received a snapshot {snapshot} that no server created"
            ));
        }

        let on_disks: Vec<_> = self
            .servers
            .values()
            .map(|server| server.disk.log.base())
            .collect();
        let in_force = self
            .applied_log
            .membership_at(snapshot.last.index)
            .unwrap_or(&self.initial);

        let Some(server) = self.servers.get_mut(&id) else {
            return Ok(());
        };
        let checked = server.state_machine.check_snapshot(id, snapshot, in_force);
        self.snapshots_taken
            .add(snapshot, &server.state_machine, &on_disks);
        checked
    }

    /// Checks the whole cluster.
    pub(super) fn check_all(&mut self) {
        self.check_cluster(None);
        for id in self.leaders(|_| true) {
            self.check_leader(id, Index(0));
            self.check_match_index(id, Followers::All);
        }
    }

    /// Returns the leaders for which `is_wanted` holds.
    fn leaders(&self, is_wanted: impl Fn(&Raft) -> bool) -> Vec<ServerId> {
        let rafts = self.servers.values().map(ReplayedServer::raft);
        rafts
            .filter(|raft| raft.is_leader() && is_wanted(raft))
            .map(Raft::id)
            .collect()
    }

    /// Checks the properties of a leader on the entries after `after`, such as that it has every committed entry
    /// (Leader Completeness). This is needed when it has just been elected, and when an entry that was committed in an
    /// earlier term is first applied during its leadership.
    fn check_leader(&mut self, id: ServerId, after: Index) {
        let leader = &self.servers[&id];
        let log = &self.applied_log;

        // Skip the entries that cannot be compared any more: the leader has compacted them, or the replay keeps only
        // their summaries.
        let after = after
            .max(leader.raft().log().base().index)
            .max(log.summarized_to());

        // It suffices to compare the leader with the server that has applied the most entries, because another property
        // checks that all servers apply the same ones. That server may be the leader itself, before a restart.
        let furthest = self
            .servers
            .values()
            .max_by_key(|server| server.highest_applied)
            .unwrap_or(leader);

        // The properties read a server's applied entries from its ghost variables: history that exists only for checks.
        // A replay keeps these entries in one shared list instead, so give the furthest server a copy.
        let (applied, committed_in) = log.window(after, furthest.highest_applied);
        let ghosts_of_furthest = Ghosts {
            applied,
            committed_in,
            ..furthest.ghosts.clone()
        };
        let all = self.servers.values().map(|server| {
            let ghosts = if server.raft().id() == furthest.raft().id() {
                &ghosts_of_furthest
            } else {
                &server.ghosts
            };
            Observed {
                ghosts,
                ..server.observed(after, log)
            }
        });

        // The leader comes first, because `check_servers` pairs the first server with each of the others.
        let servers: Vec<_> = once(leader.observed(after, log)).chain(all).collect();
        self.checks.check_servers(When::Leader, &servers);
    }

    /// Compares the entries that two state machines applied, from `after` on.
    fn check_applied(&mut self, both: [(ServerId, &Ghosts); 2], after: Index) {
        let observed = |(id, ghosts)| Observed {
            ghosts,
            ..self.servers[&id].observed(after, &self.applied_log)
        };
        self.checks
            .check_servers(When::Applied, &both.map(observed));
    }

    /// Checks the entries after `after`: a server has committed them, or a disk has lost them.
    pub(super) fn check_committed(&mut self, after: Index) {
        let all: Vec<_> = self
            .servers
            .values()
            .map(|server| server.observed(after, &self.applied_log))
            .collect();
        self.checks.check_servers(When::Committed, &all);
    }

    /// Checks the matchIndex values of a leader: all of them, or only what its last step changed.
    fn check_match_index(&mut self, id: ServerId, followers: Followers) {
        let leader = &self.servers[&id];
        for peer in leader.raft().peers() {
            let matched = |raft: &Raft| raft.progress(peer).map(|progress| progress.match_index);
            let was = matched(&leader.before).filter(|_| followers == Followers::Changed);
            let is = matched(leader.raft());
            if is.is_none() || is == was {
                continue;
            }
            let Some(follower) = self.servers.get(&peer) else {
                continue;
            };

            let after = was
                .unwrap_or_default()
                .max(leader.raft().log().base().index);
            let both = [leader, follower].map(|server| server.observed(after, &self.applied_log));
            self.checks.check_servers(When::MatchIndex, &both);
        }
    }

    /// Checks configurations, elections and logs after a change at server `id`. Without an `id`, compares the whole
    /// logs of all servers.
    pub(super) fn check_cluster(&mut self, id: Option<ServerId>) {
        let all: Vec<_> = self
            .servers
            .values()
            .map(|server| server.observed(server.raft().log().base().index, &self.applied_log))
            .collect();
        let changed = all
            .iter()
            .copied()
            .filter(|server| id.is_none_or(|id| id == server.id()));

        // Pair each changed server with every other one.
        let compared_max = if id.is_some() { COMPARED_MAX } else { u64::MAX };
        let pairs = changed.clone().flat_map(|server| {
            let others = all.iter().filter(move |other| other.id() != server.id());
            others.map(move |other| common_part(server, *other, compared_max))
        });

        self.checks
            .check_with_pairs(When::Change, &pairs, |property| match property.check {
                Check::One(judge) => changed.clone().try_for_each(judge),
                Check::All(judge) => judge(&all),
                _ => Ok(()),
            });
    }
}

/// Restricts two servers to the last `entries_max` indexes that both of their logs have.
fn common_part<'a>(
    a: Observed<'a>,
    b: Observed<'a>,
    entries_max: u64,
) -> (Observed<'a>, Observed<'a>) {
    let end = a.raft.log().last().index.min(b.raft.log().last().index);
    let earliest = Index(end.0.saturating_sub(entries_max));
    let after = a.after.max(b.after).max(earliest);
    (Observed { after, ..a }, Observed { after, ..b })
}

/// Returns the index of the last membership change in a server's log.
fn latest_configuration(raft: &Raft) -> Option<Index> {
    let (index, _) = raft.log().changes().next_back()?;
    Some(index)
}
