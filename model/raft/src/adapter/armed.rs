//! The events that can happen to a server in its current state, except messages.

use std::sync::Arc;

use raftlab_core::{
    Durable, Entry, Index, Membership, NodeId, Payload, Rule, Standing, Timer, Write,
};

use super::{ServerActor, shortcuts};
use crate::event::{Fault, Reconfiguration, Tick};
use crate::host_bug::HostBug;
use crate::server::{Clock, Group, Server};
use crate::snapshot;
use crate::weakening::Weakening;

impl ServerActor {
    /// Returns the events that can happen to the server now, except messages and faults: timeouts, client requests,
    /// finished disk writes and so on.
    pub fn armed(&self, server: &Server) -> Vec<Tick> {
        if server.violation.is_some() {
            return Vec::new();
        }
        let leads = server.raft().is_leader();
        let runs = |timer| server.raft().runs(timer);
        let Clock { now, stopped, .. } = server.clock;
        let has_clock = self.bounds.lease().is_some() && !stopped;
        let has_term = self.bounds.allows_election_after(server.raft().term());
        let has_snapshot = if self.bounds.automatic_compaction {
            server.saving.is_some()
        } else {
            server.raft().can_compact(server.applied)
        };
        let has_chunks = !server.received.waiting().is_empty();
        let writes_snapshot = server.saving.is_some() || has_chunks;
        // Clients and operators may ask any server, and every election timer runs out. A correct core does nothing if it
        // is not the leader, or may not start an election.
        let armed = [
            (Tick::Election, runs(Timer::Election) && has_term),
            (Tick::Heartbeat, leads && self.bounds.max_heartbeats > 0),
            (Tick::Retry, leads && self.bounds.max_retries > 0),
            (
                Tick::Announce,
                runs(Timer::Commit) && self.bounds.max_announcements > 0,
            ),
            (
                Tick::Contact,
                runs(Timer::LeaderContact) && self.bounds.lease().is_none(),
            ),
            (Tick::Quorum, runs(Timer::Quorum)),
            (Tick::Abandon, runs(Timer::Transfer)),
            (
                Tick::Compact,
                self.bounds.max_compactions > 0 && has_snapshot,
            ),
            (Tick::Store, has_chunks),
            (
                Tick::FailSnapshot,
                self.bounds.max_failed_snapshots > 0 && writes_snapshot,
            ),
            (
                Tick::Group,
                self.bounds.max_groups > 0 && server.group == Group::None,
            ),
            (Tick::Propose, self.bounds.max_proposals > 0),
            (Tick::Clock, has_clock && now < self.bounds.max_ticks),
            (Tick::Sync, server.writing.is_some()),
            (
                Tick::Grant,
                self.bug() == Some(HostBug::VoteCheckTornFromGrant) && server.postponed.is_some(),
            ),
        ];
        let armed = armed
            .into_iter()
            .filter_map(|(tick, on)| on.then_some(tick));
        // The election that a transfer starts needs a term within the bounds.
        let may_transfer = has_term && self.bounds.max_transfers > 0;
        let transfers = self
            .bounds
            .ids()
            .filter(|_| may_transfer)
            .map(Tick::Transfer);
        // With one follower, `Tick::Retry` is the same.
        let splits_retries =
            self.bounds.unreduced && self.bounds.max_retries > 0 && self.bounds.servers > 2;
        let retries = self
            .bounds
            .ids()
            .filter(|follower| splits_retries && runs(Timer::Retry(*follower)));
        // Offer one read for each index that could be the last acknowledged one. `budgets.rs` allows only the read with
        // the true index.
        let may_read = self.bounds.max_reads > 0;
        let known = std::iter::once(0)
            .chain(self.known.clone())
            .filter(|_| may_read);
        let reads = known.map(|known| Tick::Read(Index(known)));
        let resends = self.resends(server).into_iter().map(Tick::Resend);
        armed
            .chain(retries.map(Tick::RetryOne))
            .chain(transfers)
            .chain(self.changes(server).map(Tick::Change))
            .chain(resends)
            .chain(reads)
            .collect()
    }

    /// Returns the indexes of the commands in a leader's log that a client may retry. A command that is in the log
    /// twice is listed once, by its first index.
    fn resends(&self, server: &Server) -> Vec<Index> {
        if self.bounds.max_resends == 0 || !server.raft().is_leader() {
            return Vec::new();
        }
        let observed = server.observed();
        let entries = observed.entries();
        let is_first = |(at, entry): &(usize, &Entry)| {
            matches!(entry.payload, Payload::Command(_))
                && entries[..*at]
                    .iter()
                    .all(|before| before.payload != entry.payload)
        };
        entries
            .iter()
            .enumerate()
            .filter(is_first)
            .map(|(_, entry)| entry.id.index)
            .collect()
    }

    /// Returns the configuration changes that the core accepts now. With `bounds.unreduced`, also returns those that it
    /// refuses.
    ///
    /// A removed server rejoins only in an unreduced world. The leader starts with fresh progress for it, so old
    /// replies can take effect again, and none of them could be dropped (see `dead.rs`).
    fn changes(&self, server: &Server) -> impl Iterator<Item = Reconfiguration> {
        let raft = server.raft();
        let asks_all = self.bounds.unreduced;
        let may = self.bounds.max_config_changes > 0;
        let was_removed = |id: NodeId| {
            !self.bounds.unreduced
                && raft.membership().standing(id) == Standing::NonMember
                && (self.initial_voters.contains(id)
                    || configurations(server).any(|then| then.standing(id) != Standing::NonMember))
        };
        let all = self.bounds.ids().filter(move |id| may && !was_removed(*id));
        let all = all.flat_map(Reconfiguration::all_of);
        // In a cluster of two, keeping one server equals removing the other. Offer only one of the two changes.
        let members = self
            .bounds
            .ids()
            .filter(|id| raft.membership().standing(*id) != Standing::NonMember);
        let has_three_members = may && members.count() > 2;
        let named_once = |requested: &Reconfiguration| {
            !matches!(requested, Reconfiguration::KeepOnly(_))
                || has_three_members
                || self.way == Some(Weakening::Rule(Rule::OneServerAtATime))
        };
        let is_possible =
            |requested: &Reconfiguration| raft.check_change(&requested.change()).is_ok();
        let (mut offered, refused): (Vec<_>, Vec<_>) =
            all.filter(named_once).partition(is_possible);
        // `check_change` only predicts what the core does with a request.
        if asks_all || !shortcuts::refuses_all(server, &refused) {
            offered.extend(refused);
        }
        offered.into_iter()
    }

    /// Returns the faults that can happen to the server now.
    pub fn faults(&self, server: &Server) -> Vec<Fault> {
        if server.violation.is_some() {
            return Vec::new();
        }
        let of = server
            .writing
            .as_ref()
            .map_or(0, |batch| batch.writes().len());
        let crashes = (0..=of)
            .map(|keep| Fault::Crash { keep, of })
            .filter(|_| self.bounds.max_crashes > 0);
        let added = self
            .bug()
            .and_then(|bug| fault_of(bug, server))
            .filter(|_| self.bounds.max_faults > 0);
        crashes.chain(added).collect()
    }
}

/// Returns the fault that a host bug can cause in the server's current state.
fn fault_of(bug: HostBug, server: &Server) -> Option<Fault> {
    let writing = server.driver.writing().unwrap_or_default();
    let unsynced_entries = writing
        .iter()
        .any(|write| matches!(write, Write::Log { .. }));
    let unsynced_snapshot = writing
        .iter()
        .any(|write| matches!(write, Write::Snapshot(_)));
    let (fault, possible) = match bug {
        HostBug::CorruptTailTruncated => (Fault::Corrupt, !server.disk.log.entries().is_empty()),
        HostBug::WipedServerReturns => (Fault::Wipe, server.disk != Durable::default()),
        HostBug::TruncateAppendTorn => (Fault::Tear, server.postponed.is_some()),
        HostBug::WriteErrorSwallowed => (Fault::FailWrite, !server.is_synced()),
        HostBug::RewriteAfterError => (
            Fault::FailWrite,
            server.raft().is_leader() && unsynced_entries,
        ),
        HostBug::CompactedBeforeSnapshot => (Fault::Tear, unsynced_snapshot),
        HostBug::ClockStopsInPause => (Fault::Pause, !server.clock.stopped),
        HostBug::ApplyErrorSwallowed => (
            Fault::FailApply,
            server
                .machine
                .as_ref()
                .is_some_and(|machine| !machine.is_failing()),
        ),
        _ => return None,
    };
    possible.then_some(fault)
}

/// Returns the configurations in the server's log and in its snapshot.
fn configurations(server: &Server) -> impl Iterator<Item = Arc<Membership>> {
    let in_log = server
        .raft()
        .log()
        .changes()
        .map(|(_, members)| Arc::clone(members));
    let below = server
        .raft()
        .snapshot()
        .map(|snapshot| snapshot::memberships(&snapshot.reference));
    below.unwrap_or_default().into_iter().chain(in_log)
}
