//! The events that can happen to a server in its current state, except messages.

use std::sync::Arc;

use raftlab_core::{Durable, Index, Membership, Payload, Rule, ServerId, Standing, Timer, Write};
use smallvec::SmallVec;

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

        let bounds = &self.bounds;
        let raft = server.raft();
        let mut armed = self.plain_ticks(server);

        // With only two servers there is one follower, so `Tick::Retry` already fires its timer on its own.
        if bounds.single_retries && bounds.max_retries > 0 && bounds.servers > 2 {
            let followers = bounds.ids().filter(|id| raft.runs(Timer::Retry(*id)));
            armed.extend(followers.map(Tick::RetryOne));
        }

        // The election that a transfer starts needs a term within the bounds.
        if bounds.max_transfers > 0 && bounds.allows_election_after(raft.term()) {
            armed.extend(bounds.ids().map(Tick::Transfer));
        }
        armed.extend(self.changes(server).into_iter().map(Tick::Change));
        armed.extend(self.resends(server).into_iter().map(Tick::Resend));

        // Offer one read for each index that could be the last acknowledged one. `budgets.rs` allows only the read with
        // the true index.
        if bounds.max_reads > 0 {
            let indexes = std::iter::once(0).chain(self.known.clone());
            armed.extend(indexes.map(|known| Tick::Read(Index(known))));
        }
        armed
    }

    /// Returns the ticks without an argument that can happen now. A tick is any event other than a message or a fault.
    ///
    /// Proposals are offered to every server, not only to the leader, and every running election timer may fire. It is
    /// up to the core to ignore them if it is not the leader, or may not start an election.
    fn plain_ticks(&self, server: &Server) -> Vec<Tick> {
        let bounds = &self.bounds;
        let raft = server.raft();

        // With leases, the leader-contact timer needs no tick of its own, because `Tick::Clock` fires it when it is due.
        let has_leases = bounds.lease().is_some();
        let has_next_term = bounds.allows_election_after(raft.term());
        let may_announce = bounds.max_announcements > 0;

        // With automatic compaction, `Tick::Compact` finishes the snapshot that the driver has asked for. Otherwise the
        // server may take a snapshot whenever its core allows one.
        let is_taking_snapshot = server.saving.is_some();
        let can_compact = if bounds.automatic_compaction {
            is_taking_snapshot
        } else {
            raft.can_compact(server.applied)
        };
        let has_chunks = !server.received.waiting().is_empty();
        let writes_snapshot = is_taking_snapshot || has_chunks;

        // `max_ticks` is the highest reading of this clock, not a limit on events of the type `Tick`.
        let Clock { now, stopped, .. } = server.clock;
        // Only a host with this bug checks a vote request in one step, and grants the vote in a later one.
        let grants_late = self.bug() == Some(HostBug::VoteCheckTornFromGrant);

        // Each tick, with the condition under which it can happen.
        #[rustfmt::skip]
        let ticks = [
            // The timers of the core.
            (Tick::Election,     raft.runs(Timer::Election) && has_next_term),
            (Tick::Heartbeat,    raft.is_leader() && bounds.max_heartbeats > 0),
            (Tick::Retry,        raft.is_leader() && bounds.max_retries > 0),
            (Tick::Announce,     raft.runs(Timer::Commit) && may_announce),
            (Tick::Contact,      raft.runs(Timer::LeaderContact) && !has_leases),
            (Tick::Quorum,       raft.runs(Timer::Quorum)),
            (Tick::Abandon,      raft.runs(Timer::Transfer)),
            // Snapshots.
            (Tick::Compact,      bounds.max_compactions > 0 && can_compact),
            (Tick::Store,        has_chunks),
            (Tick::FailSnapshot, bounds.max_failed_snapshots > 0 && writes_snapshot),
            // The host and its clients.
            (Tick::Group,        bounds.max_groups > 0 && server.group == Group::None),
            (Tick::Propose,      bounds.max_proposals > 0),
            (Tick::Clock,        has_leases && !stopped && now < bounds.max_ticks),
            (Tick::Sync,         server.writing.is_some()),
            (Tick::Grant,        grants_late && server.postponed.is_some()),
        ];
        let mut possible = Vec::with_capacity(ticks.len());
        for (tick, can_happen) in ticks {
            if can_happen {
                possible.push(tick);
            }
        }
        possible
    }

    /// Returns the indexes of the commands in a leader's log that a client may retry. A command that is in the log
    /// twice is listed once, by its first index.
    fn resends(&self, server: &Server) -> Vec<Index> {
        if self.bounds.max_resends == 0 || !server.raft().is_leader() {
            return Vec::new();
        }

        let observed = server.observed();
        let entries = observed.entries();
        let mut indexes = Vec::new();
        for (position, entry) in entries.iter().enumerate() {
            let is_command = matches!(entry.payload, Payload::Command(_));
            let mut earlier = entries[..position].iter();
            if is_command && earlier.all(|earlier| earlier.payload != entry.payload) {
                indexes.push(entry.id.index);
            }
        }
        indexes
    }

    /// Returns the configuration changes that an operator may request at this server now.
    ///
    /// Normally these are only the changes that the core would accept, because a refused request changes nothing. The
    /// refused ones are included too if a property must see every input, or if the core does not really ignore them.
    fn changes(&self, server: &Server) -> Vec<Reconfiguration> {
        let bounds = &self.bounds;
        if bounds.max_config_changes == 0 {
            return Vec::new();
        }

        // In a cluster of two, keeping one server equals removing the other. Offer only the removal, unless the
        // rule that tells the two requests apart is disabled.
        let raft = server.raft();
        let members = bounds.ids().filter(|id| is_member(raft.membership(), *id));
        let offers_keep_only =
            members.count() > 2 || self.weakening == Some(Weakening::Rule(Rule::OneServerAtATime));

        // An operator who only adds servers promotes each learner before adding the next one.
        let has_learner = raft.membership().learners().next().is_some();
        let is_wanted = |change: &Reconfiguration| match change {
            Reconfiguration::Promote(_) | Reconfiguration::AddAll(_) => true,
            Reconfiguration::AddLearner(_) => !bounds.only_adds || !has_learner,
            Reconfiguration::Demote(_) | Reconfiguration::Remove(_) => !bounds.only_adds,
            Reconfiguration::KeepOnly(_) => !bounds.only_adds && offers_keep_only,
        };

        let mut offered = Vec::new();
        let mut refused = SmallVec::<_, 32>::new();
        for id in bounds.ids() {
            if !bounds.returning_servers && self.was_removed(server, id) {
                continue;
            }
            for requested in Reconfiguration::all_of(id).into_iter().filter(is_wanted) {
                if raft.check_change(&requested.passed_to(raft)).is_ok() {
                    offered.push(requested);
                } else {
                    refused.push(requested);
                }
            }
        }

        // Offer to make all servers voters at once, if that adds at least two to the initial voters. Only a leader
        // without the rule `OneServerAtATime` accepts this.
        let add_all = Reconfiguration::AddAll(bounds.servers as u64);
        let has_initial_voters = raft.membership().voters() == &self.initial_voters;
        let adds_several = self.initial_voters.len() + 1 < bounds.servers;
        if has_initial_voters && adds_several && raft.check_change(&add_all.change()).is_ok() {
            offered.push(add_all);
        }

        // `check_change` only predicts that the core refuses a request, and the core may be wrong. So leave out the
        // refused changes only if a copy of the core really does nothing with them.
        if !self.skips_inputs || !shortcuts::refuses_all(server, &refused) {
            offered.extend(refused);
        }
        offered
    }

    /// Returns whether `id` is not a member in the view of `server`, but has been one.
    fn was_removed(&self, server: &Server, id: ServerId) -> bool {
        if is_member(server.raft().membership(), id) {
            return false;
        }
        self.initial_voters.contains(id)
            || configurations(server).any(|config| is_member(&config, id))
    }

    /// Returns the faults that can happen to the server now.
    pub fn faults(&self, server: &Server) -> Vec<Fault> {
        if server.violation.is_some() {
            return Vec::new();
        }

        // A crash can keep any prefix of the batch that the disk is writing.
        let mut faults = Vec::new();
        if self.bounds.max_crashes > 0 {
            let pending = server
                .writing
                .as_ref()
                .map_or(0, |batch| batch.writes().len());
            faults.extend((0..=pending).map(|keep| Fault::Crash { keep, of: pending }));
        }

        if self.bounds.max_faults > 0
            && let Some(bug) = self.bug()
        {
            faults.extend(fault_of(bug, server));
        }
        faults
    }
}

fn is_member(config: &Membership, id: ServerId) -> bool {
    config.standing(id) != Standing::NonMember
}

/// Returns the fault that exposes a host bug, if that fault can happen in the server's current state.
///
/// Some bugs do no harm until something goes wrong. For example, a host that ignores write errors needs a write that
/// fails, and a write can fail only while one is pending.
fn fault_of(bug: HostBug, server: &Server) -> Option<Fault> {
    let writing = server.driver.writing().unwrap_or_default();
    let unsynced_entries = writing
        .iter()
        .any(|write| matches!(write, Write::Log { .. }));
    let unsynced_snapshot = writing
        .iter()
        .any(|write| matches!(write, Write::Snapshot(_)));
    let has_entries = !server.disk.log.entries().is_empty();
    let leads = server.raft().is_leader();
    let is_applying = server
        .machine
        .as_ref()
        .is_some_and(|machine| !machine.is_failing());

    match bug {
        HostBug::CorruptTailTruncated => has_entries.then_some(Fault::Corrupt),
        HostBug::WipedServerReturns => (*server.disk != Durable::default()).then_some(Fault::Wipe),
        // `postponed` holds the AppendEntries whose replacement of entries the disk has not finished.
        HostBug::TruncateAppendTorn => server.postponed.is_some().then_some(Fault::Tear),
        HostBug::WriteErrorSwallowed => (!server.is_synced()).then_some(Fault::FailWrite),
        HostBug::RewriteAfterError => (leads && unsynced_entries).then_some(Fault::FailWrite),
        HostBug::CompactedBeforeSnapshot => unsynced_snapshot.then_some(Fault::Tear),
        HostBug::ClockStopsInPause => (!server.clock.stopped).then_some(Fault::Pause),
        HostBug::ApplyErrorSwallowed => is_applying.then_some(Fault::FailApply),
        // These bugs need no fault of their own.
        HostBug::VoteNotPersisted
        | HostBug::TermNotPersisted
        | HostBug::RequestVoteBeforeSync
        | HostBug::AckBeforeSync
        | HostBug::LeaderCountsUnsynced
        | HostBug::NoopNotSynced
        | HostBug::VoteComparesIndexOnly
        | HostBug::VoteCheckTornFromGrant
        | HostBug::AckReportsLastIndex
        | HostBug::RejectionTakenForMatch
        | HostBug::MatchSeeded
        | HostBug::ProbeAdvancesMatch
        | HostBug::RestartAppliesLog
        | HostBug::AnswersBeforeApply
        | HostBug::NowSampledBeforeReceive
        | HostBug::PrevZeroAlwaysAccepted
        | HostBug::NoSessions
        | HostBug::EffectsOutliveApplied
        | HostBug::CommittedTakenForApplied
        | HostBug::SnapshotWithoutSessions => None,
    }
}

/// Returns the configurations in the server's log and in its snapshot.
fn configurations(server: &Server) -> impl Iterator<Item = Arc<Membership>> {
    let raft = server.raft();
    let in_snapshot = match raft.snapshot() {
        Some(snapshot) => snapshot::memberships(&snapshot.reference),
        None => Vec::new(),
    };
    let in_log = raft.log().changes().map(|(_, members)| Arc::clone(members));
    in_snapshot.into_iter().chain(in_log)
}
