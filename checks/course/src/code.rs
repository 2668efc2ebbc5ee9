//! Finds the source line that prevents a host bug: a bug in the program around the Raft core. Rules of the core need no
//! such lookup, because macros mark their lines.

use raftlab_actors::HostBug;
use raftlab_traces::gallery::Code;

macro_rules! source {
    ($name:literal) => {
        (
            concat!("impl/", $name),
            include_str!(concat!("../../../impl/", $name)),
        )
    };
}

/// Returns the line that prevents `bug`. `None` if the code has changed, which a test notices.
#[rustfmt::skip]
pub fn preventing(bug: HostBug) -> Option<Code> {
    use HostBug as Bug;
    let raft = source!("core/src/raft.rs");
    let election = source!("core/src/election.rs");
    let replication = source!("core/src/replication.rs");
    let store = source!("replica/src/store.rs");
    let stream = source!("replica/src/store/stream.rs");

    // The file, and a text by which the line can be found in it.
    let ((file, source), part) = match bug {
        Bug::VoteNotPersisted | Bug::TermNotPersisted => (raft, "effects.writes.insert(0, Write::Vote"),
        Bug::LeaderCountsUnsynced | Bug::NoopNotSynced => (raft, "*own_match = "),
        Bug::RestartAppliesLog => (raft, "commit: log.base().index"),
        Bug::RequestVoteBeforeSync => (election, "send_after_writes(peer, Body::RequestVote"),
        Bug::VoteComparesIndexOnly => (election, "last.term > own.term"),
        Bug::VoteCheckTornFromGrant => (election, "let granted = "),
        Bug::AckBeforeSync => (replication, "send_after_writes(leader, reply"),
        Bug::AckReportsLastIndex | Bug::ProbeAdvancesMatch => (replication, "Ok(entries.last().map_or(prev.index"),
        Bug::RejectionTakenForMatch => (replication, "progress.next_index = may_match"),
        Bug::TruncateAppendTorn => (replication, "effects.writes.push(Write::Log"),
        Bug::PrevZeroAlwaysAccepted => (replication, "if self.is_compacted(next)"),
        Bug::MatchSeeded => (source!("core/src/flow.rs"), "match_index: Index(0)"),
        Bug::CompactedBeforeSnapshot => (source!("core/src/snapshot.rs"), "effects.writes.push(Write::Snapshot"),
        Bug::WriteErrorSwallowed | Bug::RewriteAfterError => (source!("replica/src/storage/wal.rs"), "self.failed = written"),
        Bug::CorruptTailTruncated => (source!("replica/src/storage/wal/recover.rs"), "Found::Damaged(what) => return"),
        Bug::AnswersBeforeApply => (source!("core/src/driver.rs"), "map(Apply::Read)"),
        Bug::NoSessions => (store, "sessions.apply("),
        Bug::EffectsOutliveApplied | Bug::CommittedTakenForApplied => (stream, "let store = Store {"),
        Bug::ApplyErrorSwallowed => (store, "entries are applied in order"),
        Bug::SnapshotWithoutSessions => (stream, "let head = Head {"),
        Bug::WipedServerReturns => (source!("replica/src/storage/amnesia.rs"), "let proof = Amnesia {"),
        Bug::NowSampledBeforeReceive => (source!("server/src/process/core_thread.rs"), "step(self.now(), input)"),
        Bug::ClockStopsInPause => (source!("server/src/process/shared.rs"), "self.started.elapsed()"),
    };

    let (line, text) = (1..).zip(source.lines()).find(|(_, text)| text.contains(part))?;
    Some(Code { file, line, text: text.trim().to_string() })
}
