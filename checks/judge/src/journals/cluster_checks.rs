//! Follows the effects of one server's step through the cluster: the state machines that it changes, and the properties
//! that must be checked.

use std::iter::once;
use std::mem::discriminant;

use raftlab_core::{Apply, Entry, Index, Input, NodeId, Payload, Raft, Snapshot};
use raftlab_model::{Check, CheckResult, Ghosts, Observed};

use super::properties::When;
use super::run::Run;
use super::server::StepResult;

/// Number of entries before the end of a log that are compared when something changes. Whole logs are compared at
/// regular intervals and at the end.
const COMPARED_MAX: u64 = 1000;

impl Run {
    /// Adds the output of a server's driver to `result`, records its messages, and passes the rest to the state machine.
    pub(super) fn take_output(&mut self, id: NodeId, result: &mut StepResult) {
        self.servers
            .entry(id)
            .and_modify(|server| server.take_output(result, &mut self.checks));
        for (to, message) in &result.sent {
            self.sent.record(id, *to, message);
        }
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
    pub fn apply(&mut self, id: NodeId, entries: &[Entry]) {
        let Some(server) = self.servers.get_mut(&id).filter(|_| !entries.is_empty()) else {
            return;
        };
        let (mut ghosts, end_before) = (Ghosts::default(), self.applied_log.end());
        let term = server.raft().term();
        for entry in entries {
            let index = entry.id.index;
            if index != server.applied.next() || index > self.applied_log.end().next() {
                ghosts.misapplied.get_or_insert_with(|| entry.clone());
            }
            if index == self.applied_log.end().next() {
                self.applied_log.push(entry, term, id);
                self.writes.apply(entry, self.now_us);
            }
            server.applied = index;
            server.state_machine.enqueue(entry);
        }
        server.highest_applied = server.highest_applied.max(server.applied);
        let (first, last) = (entries[0].id.index, server.applied);
        ghosts.applied = entries
            .iter()
            .map(|entry| self.applied_log.comparable(entry))
            .collect();
        let expected = (first.0..=last.0)
            .filter_map(|index| self.applied_log.entry(Index(index)))
            .collect();
        let expected = Ghosts {
            applied: expected,
            ..Ghosts::default()
        };
        let differs = ghosts
            .applied
            .iter()
            .zip(&expected.applied)
            .find(|(own, first)| own != first);
        let other = differs
            .and_then(|(own, _)| self.applied_log.first_applied_by(own.id.index))
            .unwrap_or(id);
        self.check_applied([(id, &ghosts), (other, &expected)], first.prev());
        if self.applied_log.end() > end_before {
            for leader in self.leaders(|leader| leader.term() > term) {
                self.check_leader(leader, end_before);
            }
        }
    }

    /// Restores a server's state machine from a snapshot. Some server must have applied the entries that it covers.
    pub fn restore(&mut self, id: NodeId, snapshot: &Snapshot) {
        let (Some(server), last) = (self.servers.get_mut(&id), snapshot.last) else {
            return;
        };
        server.applied = last.index;
        server.highest_applied = server.highest_applied.max(server.applied);
        server.state_machine.restore(
            snapshot,
            &self.snapshots_taken,
            self.applied_log.digest_at(last.index),
        );
        if self.applied_log.id_at(last.index) != Some(last) {
            let misapplied = Some(Entry {
                id: last,
                payload: Payload::Noop,
            });
            self.check_applied(
                [(
                    id,
                    &Ghosts {
                        misapplied,
                        ..Ghosts::default()
                    },
                ); 2],
                last.index,
            );
        } else if !self.snapshots_taken.contains(snapshot) {
            self.checks.record(
                When::Snapshot,
                &Err(format!(
                    "{id} restored a snapshot {snapshot} that no server took"
                )),
            );
        }
    }

    /// Checks the properties that a step could violate.
    pub(super) fn check_step(&mut self, id: NodeId, input: &Input, result: &StepResult) {
        let Some(server) = self.servers.get_mut(&id) else {
            return;
        };
        server.note_commit(self.initial.voters());
        let (was, is, before) = (&server.before, server.raft(), server.before.commit());
        let is_new_leader = is.is_leader() && (!was.is_leader() || was.term() != is.term());
        let latest = |raft: &Raft| raft.log().changes().next_back().map(|(at, _)| at);
        let has_changed = discriminant(was.role()) != discriminant(is.role())
            || was.term() != is.term()
            || latest(was) != latest(is);
        // A leader that commits its own removal steps down in the same step, without a new term. It still
        // committed as leader.
        let commits_as_leader = is.is_leader() || was.is_leader() && was.term() == is.term();
        let commits =
            is.commit() > before && (commits_as_leader || is.commit() > self.highest_commit);
        let matches = is.is_leader() && matches!(input, Input::Receive { .. });
        self.highest_commit = self.highest_commit.max(is.commit());
        self.checks.record(When::Replay, &Ok(()));
        self.checks
            .check_step(server, result.unchanged_to, false, &self.applied_log);
        if let Some(after) = commits
            .then_some(before)
            .into_iter()
            .chain(result.truncated_after)
            .min()
        {
            self.check_committed(after);
        }
        if matches {
            self.check_match_index(id, true);
        }
        if is_new_leader {
            self.check_leader(id, Index(0));
        }
        if has_changed {
            self.check_cluster(Some(id));
        }
        for snapshot in &result.snapshots {
            self.totals.snapshots += 1;
            let checked = self.check_snapshot(id, snapshot, matches!(input, Input::Compact { .. }));
            self.checks.record(When::Snapshot, &checked);
        }
    }

    /// Checks a snapshot: one that the server took itself must match its state machine; one from a leader must have
    /// been taken by some server.
    ///
    /// # Errors
    ///
    /// Explains the difference.
    pub fn check_snapshot(&mut self, id: NodeId, snapshot: &Snapshot, is_own: bool) -> CheckResult {
        if !is_own {
            let why = || format!("{id} received a snapshot {snapshot} that no server took");
            return if self.snapshots_taken.contains(snapshot) {
                Ok(())
            } else {
                Err(why())
            };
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
            self.check_match_index(id, false);
        }
    }

    /// Returns the leaders for which `is_wanted` holds.
    fn leaders(&self, is_wanted: impl Fn(&Raft) -> bool) -> Vec<NodeId> {
        let rafts = self.servers.values().map(super::server::Server::raft);
        rafts
            .filter(|raft| raft.is_leader() && is_wanted(raft))
            .map(Raft::id)
            .collect()
    }

    /// Checks a leader, from index `after` on: it has just been elected, or an entry committed in an earlier term was
    /// applied during its leadership.
    fn check_leader(&mut self, id: NodeId, after: Index) {
        let (leader, log) = (&self.servers[&id], &self.applied_log);
        let after = after
            .max(leader.raft().log().base().index)
            .max(log.summarized_to());
        // The server that applied most represents all of them, and may be the leader before a restart. Another property
        // checks that all of them applied the same entries.
        let most = self
            .servers
            .values()
            .max_by_key(|server| server.highest_applied)
            .unwrap_or(leader);
        let (applied, committed_in) = log.window(after, most.highest_applied);
        let ghosts = Ghosts {
            applied,
            committed_in,
            ..most.ghosts.clone()
        };
        let all = self.servers.values().map(|server| {
            let ghosts = if server.raft().id() == most.raft().id() {
                &ghosts
            } else {
                &server.ghosts
            };
            Observed {
                ghosts,
                ..server.observed(after, log)
            }
        });
        let servers: Vec<_> = once(leader.observed(after, log)).chain(all).collect();
        self.checks.check_servers(When::Leader, &servers);
    }

    /// Compares the entries that two state machines applied, from `after` on.
    fn check_applied(&mut self, both: [(NodeId, &Ghosts); 2], after: Index) {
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
    fn check_match_index(&mut self, id: NodeId, only_changed: bool) {
        let leader = &self.servers[&id];
        for peer in leader.raft().peers() {
            let matched = |raft: &Raft| raft.progress(peer).map(|progress| progress.match_index);
            let (was, is) = (
                matched(&leader.before).filter(|_| only_changed),
                matched(leader.raft()),
            );
            let Some(follower) = self
                .servers
                .get(&peer)
                .filter(|_| is.is_some() && is != was)
            else {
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
    pub(super) fn check_cluster(&mut self, id: Option<NodeId>) {
        let all = self.servers.values();
        let all: Vec<_> = all
            .map(|server| server.observed(server.raft().log().base().index, &self.applied_log))
            .collect();
        let changed = || {
            all.iter()
                .copied()
                .filter(|server| id.is_none_or(|id| id == server.id()))
        };
        let pairs = changed().flat_map(|a| {
            all.iter().filter(move |b| b.id() != a.id()).map(move |b| {
                let end = a.raft.log().last().index.min(b.raft.log().last().index);
                let from = Index(if id.is_some() {
                    end.0.saturating_sub(COMPARED_MAX)
                } else {
                    0
                });
                let after = a.after.max(b.after).max(from);
                (Observed { after, ..a }, Observed { after, ..*b })
            })
        });
        self.checks
            .check_with_pairs(When::Change, &pairs, |property| match property.check {
                Check::One(judge) => changed().try_for_each(judge),
                Check::All(judge) => judge(&all),
                _ => Ok(()),
            });
    }
}
