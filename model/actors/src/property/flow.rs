//! Properties of flow control. Safety does not need them, but a leader that violates them floods its followers, or stalls.

use raftlab_core::{Body, Entry, Flow, Index, Input, Progress, Raft, ServerId};

use super::{CheckResult, CoreStep};

/// Checks that a leader adapts each follower's window, and sends only what fits into it.
pub fn windows_are_respected(step: &CoreStep) -> CheckResult {
    sends_within_window(step)?;
    sends_within_snapshot(step)?;

    let Some(before) = step.before else {
        return Ok(());
    };
    for (peer, progress) in step.raft.all_progress() {
        if let Some(old) = before.progress(peer)
            && let Some(fault) = fault_of_window(before, &old, progress)
        {
            return Err(format!(
                "the window of {} for {peer}, which limits the unacknowledged bytes, {fault}",
                step.raft.id()
            ));
        }
    }
    Ok(())
}

/// Says what is wrong with the way in which a window has changed, if anything is. It may grow and shrink at any rate.
fn fault_of_window(before: &Raft, old: &Progress, new: &Progress) -> Option<&'static str> {
    let limits = before.config().limits();
    let is_within_limits = new.window.is_open(limits.window_bytes_min - 1)
        && !new.window.is_open(limits.window_bytes_max);
    if !is_within_limits {
        return Some("has left its limits. It should stay between the configured sizes");
    }

    let Flow::Replicate { in_flight } = old.flow else {
        return None;
    };
    let was_full = !old.window.is_open(in_flight);
    let was_smallest = !old.window.is_open(limits.window_bytes_min);
    let was_largest = old.window.is_open(limits.window_bytes_max - 1);
    let is_acknowledged = size_between(before, old.match_index, new.match_index) > 0;

    match new.flow {
        Flow::Replicate { .. } if was_full && is_acknowledged && !was_largest => {
            (new.window <= old.window).then_some("does not grow. It should, because it was full, and is now acknowledged")
        }
        Flow::Probe if !was_smallest => {
            (new.window >= old.window).then_some("does not shrink, although the leader falls back to probing that follower's log. It should probe only after a lost message, and then shrink the window")
        }
        _ => None,
    }
}

/// Checks that each chunk lies within the snapshot and the limit, and that a new snapshot is sent from its first byte.
fn sends_within_snapshot(step: &CoreStep) -> CheckResult {
    let raft = step.raft;
    for chunk in &step.effects.chunks_to_send {
        let fits = chunk.length <= raft.config().limits().chunk_bytes
            && chunk.offset + chunk.length <= chunk.snapshot.length;
        if !fits {
            return Err(format!(
                "{} sends {} bytes from offset {} of a snapshot of {} bytes. It should stay within the snapshot, and within the size of a chunk",
                raft.id(),
                chunk.length,
                chunk.offset,
                chunk.snapshot.length
            ));
        }
    }

    let is_new = step
        .before
        .is_some_and(|before| before.log().base() != raft.log().base());
    for (peer, progress) in raft.all_progress() {
        if is_new && matches!(progress.flow, Flow::Snapshot { held, .. } if held > 0) {
            return Err(format!(
                "{} assumes that {peer} has a part of its new snapshot. It should send that snapshot from its first byte",
                raft.id()
            ));
        }
    }
    Ok(())
}

/// Checks that a leader sends entries and chunks only while the follower's window is open.
fn sends_within_window(step: &CoreStep) -> CheckResult {
    let raft = step.raft;
    let limit = raft.config().limits().window_bytes_max;

    for (peer, progress) in raft.all_progress() {
        let unacknowledged = |last| size_between(raft, progress.match_index, last);

        // If this step sends data to the follower, the window must still have been open before the last such message.
        let bytes_before_last = match progress.flow {
            Flow::Probe => None,
            Flow::Replicate { .. } => last_prev_index(step, peer).map(unacknowledged),
            Flow::Snapshot { held, .. } => {
                let mut chunks = step.effects.chunks_to_send.iter();
                let last = chunks.rfind(|chunk| chunk.to == peer && chunk.length > 0);
                last.map(|chunk| chunk.offset.saturating_sub(held))
            }
        };

        if let Some(bytes) = bytes_before_last
            && (bytes >= limit || !progress.window.is_open(bytes))
        {
            return Err(format!(
                "{} sends more to {peer}, although {bytes} unacknowledged bytes fill its window. It should wait for a reply",
                raft.id()
            ));
        }
    }
    Ok(())
}

/// Returns the prevLogIndex of the last message with entries that the step sends to `peer`.
fn last_prev_index(step: &CoreStep, peer: ServerId) -> Option<Index> {
    for (to, message) in step.sent.iter().rev() {
        if *to == peer
            && let Body::AppendEntries { prev, entries, .. } = &message.body
            && !entries.is_empty()
        {
            return Some(prev.index);
        }
    }
    None
}

/// Checks the entries that a leader keeps behind its snapshot for lagging followers.
///
/// If the entries that a follower lacks fit within the limit, a compaction must keep them, so that the follower needs
/// no snapshot. The leader must not exceed that limit, and must free the entries once every follower has them.
pub fn needed_entries_are_kept(step: &CoreStep) -> CheckResult {
    let Some(before) = step.before else {
        return Ok(());
    };
    let raft = step.raft;

    // The reply with which the last follower catches up must free the kept entries.
    if let Some(kept) = raft.kept()
        && matches!(step.input, Some(Input::Receive { .. }))
    {
        let needs_kept = |raft: &Raft| {
            raft.all_progress()
                .any(|(_, peer)| peer.match_index < kept.last().index)
        };
        if needs_kept(before) && !needs_kept(raft) {
            return Err(format!(
                "{} still keeps entries that its snapshot covers. It should drop them, because every follower has them",
                raft.id()
            ));
        }
    }

    // A compaction must keep no more than the limit. The kept entries are those that the leader still has up to the
    // base of its log.
    let Some(Input::Compact { through, .. }) = step.input else {
        return Ok(());
    };
    let limit = raft.config().limits().kept_bytes;
    if size_between(raft, Index(0), raft.log().base().index) > limit {
        return Err(format!(
            "{} keeps too many entries that its snapshot covers. It should keep at most {limit} bytes of them",
            raft.id()
        ));
    }

    // If the entries that a follower lacks fit within that limit, the leader must not fall back to a snapshot.
    for (peer, progress) in raft.all_progress() {
        let matched = progress.match_index;
        let is_near = matched >= before.log().base().index
            && size_between(before, matched, *through) <= limit;
        if is_near && matches!(progress.flow, Flow::Snapshot { .. }) {
            return Err(format!(
                "{} now needs a whole snapshot for {peer}, which lacks only the entries after index {matched}. It should have kept these entries",
                raft.id()
            ));
        }
    }
    Ok(())
}

/// Returns the size of the entries after `low` up to `high` that a leader has, in its log or behind its snapshot.
fn size_between(raft: &Raft, low: Index, high: Index) -> u64 {
    let entries = raft
        .kept()
        .into_iter()
        .chain([raft.log()])
        .flat_map(raftlab_core::Log::entries);
    entries
        .filter(|entry| low < entry.id.index && entry.id.index <= high)
        .map(Entry::size)
        .sum()
}
