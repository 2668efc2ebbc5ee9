//! Definitions of what a server reports: its status, its events, and its metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftlab_api::event::EventKind;
use raftlab_api::peers::Peers;
use raftlab_api::role::{Role, RoleReason};
use raftlab_api::{Standing, StatusDocument};
use raftlab_core::{Payload, Role as CoreRole, ServerId, Time};
use raftlab_replica::audit::{AuditResult, equal};
use raftlab_replica::replica::Replica;
use raftlab_replica::telemetry::metrics::{self, Metrics};
use raftlab_replica::telemetry::status::Status;

/// Compares a status with the replica that it describes. Readiness and the named leader also depend on other servers, and
/// have their definitions in [`contacts`](crate::contacts).
pub fn check(status: &Status, replica: &Replica) -> AuditResult {
    let raft = replica.raft();
    let role = match raft.role() {
        CoreRole::Follower { .. } => Role::Follower,
        CoreRole::PreCandidate { .. } => Role::PreCandidate,
        CoreRole::Candidate { .. } => Role::Candidate,
        CoreRole::Leader { .. } => Role::Leader,
    };
    equal("status.server", raft.id(), status.server)?;
    equal("status.term", raft.term(), status.term)?;
    equal("status.role", role, status.role)?;
    let unfit_reason = (!explains_role(status)).then_some(status.role_reason);
    equal("a reason that does not fit the role", None, unfit_reason)?;

    let log = raft.log();
    equal("status.commit", raft.commit(), status.commit)?;
    equal("status.last", log.last().index, status.last)?;
    equal("status.base", log.base().index, status.base)?;

    // The membership dates from the last membership entry, or from the start of the log if there is no such entry.
    let mut entries = log.entries().iter();
    let change = entries.rfind(|entry| matches!(entry.payload, Payload::Membership(_)));
    let changed_at = change.map_or(log.base(), |entry| entry.id).index;
    equal("status.membership", raft.membership(), &status.membership)?;
    equal("status.membership_at", changed_at, status.membership_at)?;
    equal("status.is_removed", replica.is_removed(), status.is_removed)?;
    let expected: BTreeMap<_, _> = raft
        .all_progress()
        .map(|(peer, progress)| (peer, *progress))
        .collect();
    equal(
        "status.progress",
        expected,
        status.progress.iter().copied().collect(),
    )?;

    let store = replica.store();
    equal("status.applied", store.applied().index, status.applied)?;
    equal("status.keys", store.len(), status.keys)?;
    equal("status.store_bytes", store.bytes(), status.store_bytes)?;
    equal("status.peers", store.peers(), &status.peers)?;
    equal(
        "status.founding_id",
        store.founding_id(),
        status.founding_id,
    )?;

    equal("status.proposals", replica.proposals(), status.proposals)?;
    equal("status.reads", replica.reads(), status.reads)?;
    equal("status.counters", replica.counters(), status.counters)?;
    equal("status.evidence", &replica.evidence(), &status.evidence)?;
    equal("status.quota", replica.quota(), status.quota)?;
    equal("status.timing", replica.timing(), status.timing)?;
    equal("status.features", raft.config().features(), status.features)
}

/// Returns whether the reason in a status can have led to its role and term.
fn explains_role(status: &Status) -> bool {
    match status.role_reason {
        RoleReason::Votes => status.role == Role::Leader,
        RoleReason::PreVotes | RoleReason::Transfer(_) => status.role == Role::Candidate,
        RoleReason::NoLeader => matches!(status.role, Role::PreCandidate | Role::Candidate),
        RoleReason::NewerTerm(_, term) => status.role == Role::Follower && status.term == term,
        _ => status.role == Role::Follower,
    }
}

/// Checks that each change between two statuses is an event, and that a host would notice it. `after` describes `replica`.
pub fn check_events(before: &Status, after: &Status, replica: &Replica) -> AuditResult {
    // Define for each kind of event when it must be reported, in the order in which the events must come.
    let is_new_term = after.term != before.term;
    let old = before.counters;
    let new = after.counters;
    let changes = [
        ("role", is_new_term || after.role != before.role),
        (
            "leader",
            after.leader.is_some() && (is_new_term || after.leader != before.leader),
        ),
        (
            "transferfailed",
            before.successor.is_some()
                && after.successor.is_none()
                && after.role == before.role
                && !is_new_term,
        ),
        ("members", after.membership != before.membership),
        ("removed", after.is_removed && !before.is_removed),
        ("snapshot", new.snapshots_taken > old.snapshots_taken),
        (
            "snapshotfailed",
            new.snapshots_failed > old.snapshots_failed,
        ),
        (
            "snapshotdamaged",
            new.snapshots_damaged > old.snapshots_damaged,
        ),
        (
            "restored",
            new.snapshots_installed > old.snapshots_installed,
        ),
        ("truncated", new.truncated > old.truncated),
    ];
    let happened = changes.iter().filter(|(_, has_happened)| *has_happened);
    let expected: Vec<_> = happened.map(|(name, _)| *name).collect();

    // Find the events as a host does. A host makes a new status only if the cheap test `is_outdated` says so, so a
    // change that this test misses is a missing event.
    let events = if before.is_outdated(replica) {
        before.changes(after)
    } else {
        Vec::new()
    };
    equal(
        "the events",
        expected,
        events.iter().map(EventKind::name).collect(),
    )
}

/// Compares the bodies of `/status` and `/metrics` with the status from which they are made, at the time `now`.
pub fn check_metrics(status: Status, now: Time) -> AuditResult {
    // Only values that come from the status are checked, so the figures of the process stay empty.
    let status = Arc::new(status);
    let metrics = Metrics {
        status: Arc::clone(&status),
        cluster: 0,
        pid: None,
        now_us: 0,
        started_us: 0,
        timers_us: now.0,
        waiting: 0,
        refused: 0,
        leader_changes: 0,
        addresses: Peers::default(),
        traffic: Arc::default(),
        syncs: Arc::default(),
        fired: Arc::default(),
    };
    let leader = status.evidence.leader(now);
    check_document(&metrics.document(), &status, leader)?;

    // Read the page back as text. Each sample is a line of the form `raftlab_NAME VALUE`.
    let page = metrics::page(metrics).unwrap_or_default();
    let samples = page
        .lines()
        .filter_map(|line| line.strip_prefix("raftlab_")?.split_once(' '));
    let values: BTreeMap<_, _> = samples.collect();
    let value = |name: &str| values.get(name)?.trim_end_matches(".0").parse().ok();

    for (name, expected) in expected_metrics(&status, leader) {
        equal("a metric", (name, Some(expected)), (name, value(name)))?;
    }
    for (peer, progress) in &status.progress {
        let lag = value(&format!("peer_match_lag{{to=\"{peer}\"}}"));
        equal(
            "peer_match_lag",
            Some(status.last.0 - progress.match_index.0),
            lag,
        )?;
    }
    Ok(())
}

/// Compares the body of `/status` with the status from which it is made, and with the `leader` that it must name.
fn check_document(
    document: &StatusDocument,
    status: &Status,
    leader: Option<ServerId>,
) -> AuditResult {
    let leader = leader.map(|leader| leader.to_string());
    equal("the leader in /status", &leader, &document.leader)?;
    equal("the role in /status", status.role, document.role)?;
    equal("the term in /status", status.term.0, document.term)?;
    equal("commit in /status", status.commit.0, document.commit)?;
    equal("applied in /status", status.applied.0, document.applied)?;
    equal("last in /status", status.last.0, document.last)?;
    equal("base in /status", status.base.0, document.base)?;
    equal("keys in /status", status.keys as u64, document.keys)?;

    let voters = status.membership.voters();
    let members = &document.members;
    equal(
        "the quorum in /status",
        voters.len() / 2 + 1,
        members.quorum,
    )?;
    equal(
        "tolerates in /status",
        voters.len().saturating_sub(1) / 2,
        members.tolerates,
    )?;
    let expected = status
        .membership
        .servers()
        .map(|server| (server.to_string(), voters.contains(server)));
    let listed = members
        .members
        .iter()
        .map(|member| (member.server.clone(), member.standing == Standing::Voter));
    equal(
        "the members in /status, and whether they vote",
        expected.collect::<Vec<_>>(),
        listed.collect(),
    )?;

    equal(
        "the peers in /status",
        status.progress.len(),
        document.peers.len(),
    )?;
    for ((_, progress), peer) in status.progress.iter().zip(&document.peers) {
        equal("matched in /status", progress.match_index.0, peer.matched)?;
        equal("the lag in /status", status.last.0 - peer.matched, peer.lag)?;
    }
    Ok(())
}

/// Returns the metrics without labels that follow from a status, each with its value.
fn expected_metrics(status: &Status, leader: Option<ServerId>) -> Vec<(&'static str, u64)> {
    let counters = status.counters;
    vec![
        ("has_leader", leader.is_some().into()),
        ("is_leader", (leader == Some(status.server)).into()),
        ("term", status.term.0),
        ("config_index", status.membership_at.0),
        ("quorum", status.membership.voters().len() as u64 / 2 + 1),
        ("proposals_committed_total", status.commit.0),
        ("proposals_applied_total", status.applied.0),
        ("proposals_pending", status.proposals as u64),
        ("proposals_failed_total", counters.replaced),
        ("entries_truncated_total", counters.truncated),
        ("reads_total", counters.reads),
        ("reads_refused_total", counters.reads_refused),
        ("reads_pending", status.reads as u64),
        ("log_last_index", status.last.0),
        ("log_base_index", status.base.0),
        ("keys", status.keys as u64),
        ("db_total_size_in_bytes", status.store_bytes),
        ("quota_backend_bytes", status.quota.bytes()),
        ("requests_over_quota_total", counters.over_quota),
        ("snapshot_taken_total", counters.snapshots_taken),
        ("snapshot_installed_total", counters.snapshots_installed),
        ("snapshot_failed_total", counters.snapshots_failed),
        ("snapshot_chunks_ignored_total", counters.chunks_ignored),
    ]
}
