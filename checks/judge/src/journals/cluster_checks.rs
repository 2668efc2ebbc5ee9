//! Follows the effects of one server's step through the cluster: the state machines that it changes, and the properties
//! that must be checked.

use std::mem::discriminant;

use raftlab_core::{Entry, Index, Input, NodeId, Payload, Raft, Snapshot};
use raftlab_model::{Ghosts, Verdict};

use super::applied_log::fingerprint;
use super::properties::{When, initial_membership};
use super::read::Position;
use super::run::Run;
use super::server::StepResult;

impl Run {
    /// Records the messages that a server sent, and passes its output to the state machine.
    pub(super) fn process_output(&mut self, at: Position, result: &StepResult) {
        for (to, message) in &result.sent {
            self.sent.record(at.id, *to, message);
        }
        for outbox in &result.released {
            if let Some(snapshot) = &outbox.restored {
                self.restore(at.id, snapshot);
            }
            if !outbox.committed.is_empty() {
                self.apply(at.id, &outbox.committed);
            }
        }
    }

    /// Applies entries to a server's state machine. The first server to apply an index sets what all others must apply
    /// there.
    pub fn apply(&mut self, id: NodeId, entries: &[Entry]) {
        let (Some(server), Some(state_machine)) =
            (self.servers.get_mut(&id), self.state_machines.get_mut(&id))
        else {
            return;
        };
        let (mut ghosts, end_before) = (Ghosts::default(), self.applied_log.end());
        let term = server.raft.term();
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
            state_machine.enqueue(entry);
        }
        server.highest_applied = server.highest_applied.max(server.applied);
        let (first, last) = (entries[0].id.index, server.applied);
        ghosts.applied = entries.iter().map(|entry| self.applied_log.comparable(entry)).collect();
        let expected = (first.0..=last.0).filter_map(|index| self.applied_log.entry(Index(index))).collect();
        let expected = Ghosts { applied: expected, ..Ghosts::default() };
        let other = self.applied_log.first_applied_by(first).unwrap_or(id);
        self.checks.check_applied(
            &self.servers,
            (id, &ghosts),
            (other, &expected),
            (first.prev(), &self.applied_log),
        );
        if self.applied_log.end() > end_before {
            let led =
                self.servers.iter().filter(|(_, other)| other.raft.is_leader() && other.raft.term() > term);
            for leader in led.map(|(leader, _)| *leader).collect::<Vec<_>>() {
                self.checks.check_leader(&self.servers, leader, end_before, &self.applied_log);
            }
        }
    }

    /// Restores a server's state machine from a snapshot. Some server must have applied the entries that it covers.
    pub fn restore(&mut self, id: NodeId, snapshot: &Snapshot) {
        let (Some(server), Some(state_machine)) =
            (self.servers.get_mut(&id), self.state_machines.get_mut(&id))
        else {
            return;
        };
        server.applied = snapshot.last.index;
        server.highest_applied = server.highest_applied.max(server.applied);
        if self.applied_log.id_at(snapshot.last.index) != Some(snapshot.last) {
            let misapplied = Some(Entry { id: snapshot.last, payload: Payload::Noop });
            let ghosts = Ghosts { misapplied, ..Ghosts::default() };
            let after = snapshot.last.index;
            self.checks.check_applied(
                &self.servers,
                (id, &ghosts),
                (id, &ghosts),
                (after, &self.applied_log),
            );
        }
        let restored = state_machine.restore(id, snapshot, self.applied_log.digest_at(snapshot.last.index));
        if restored.is_err() {
            self.checks.record(When::Snapshot, &restored);
        }
    }

    /// Checks the properties that a step could violate.
    pub(super) fn check_step(&mut self, id: NodeId, input: &Input, result: &StepResult) {
        let server = &self.servers[&id];
        let (was, is, before) = (&server.before, &server.raft, server.before.commit());
        let is_new_leader = is.is_leader() && (!was.is_leader() || was.term() != is.term());
        let latest = |raft: &Raft| raft.log().changes().next_back().map(|(at, _)| at);
        let has_changed = discriminant(was.role()) != discriminant(is.role())
            || was.term() != is.term()
            || latest(was) != latest(is);
        // A leader that commits its own removal steps down in the same step, without a new term. It still
        // committed as leader.
        let commits_as_leader = is.is_leader() || was.is_leader() && was.term() == is.term();
        let commits = is.commit() > before && (commits_as_leader || is.commit() > self.highest_commit);
        let matches = is.is_leader() && matches!(input, Input::Receive { .. });
        self.highest_commit = self.highest_commit.max(is.commit());
        self.checks.record(When::Replay, &Ok(()));
        self.checks.check_step(server, result.unchanged_to, false, &self.applied_log);
        if commits_as_leader && commits {
            let initial = initial_membership(&self.servers);
            self.servers.entry(id).and_modify(|server| server.record_commit_quorum(before, initial.voters()));
        }
        if let Some(after) = commits.then_some(before).into_iter().chain(result.truncated_after).min() {
            self.checks.check_committed(&self.servers, after, &self.applied_log);
        }
        if matches {
            self.checks.check_match_index(&self.servers, id, true, &self.applied_log);
        }
        if is_new_leader {
            self.checks.check_leader(&self.servers, id, Index(0), &self.applied_log);
        }
        if has_changed {
            self.checks.check_cluster(&self.servers, Some(id), &self.applied_log);
        }
        for snapshot in &result.snapshots {
            self.totals.snapshots += 1;
            let verdict = self.check_snapshot(id, snapshot, matches!(input, Input::Compact { .. }));
            self.checks.record(When::Snapshot, &verdict);
        }
    }

    /// Checks a snapshot: one that the server took itself must match its state machine; one from a leader must have
    /// been taken by some server.
    ///
    /// # Errors
    ///
    /// Explains the difference.
    pub fn check_snapshot(&mut self, id: NodeId, snapshot: &Snapshot, is_own: bool) -> Verdict {
        let fingerprint = fingerprint(snapshot);
        if !is_own {
            let is_known = self.snapshots_taken.get(&snapshot.last) == Some(&fingerprint);
            let why = || format!("{id} received a snapshot {snapshot} that no server took");
            return if is_known { Ok(()) } else { Err(why()) };
        }
        self.snapshots_taken.insert(snapshot.last, fingerprint);
        let initial = initial_membership(&self.servers);
        let state_machine = self.state_machines.entry(id).or_default();
        state_machine.check_snapshot(id, snapshot, &self.applied_log, &initial)
    }

    /// Checks the whole cluster.
    pub(super) fn check_all(&mut self) {
        self.checks.check_cluster(&self.servers, None, &self.applied_log);
        let leaders = self.servers.iter().filter(|(_, server)| server.raft.is_leader());
        for id in leaders.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.checks.check_leader(&self.servers, id, Index(0), &self.applied_log);
            self.checks.check_match_index(&self.servers, id, false, &self.applied_log);
        }
    }
}
