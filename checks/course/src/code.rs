//! The line of our source that enforces a rule, or prevents a host bug: a bug in the program around the Raft core.

use raftlab_actors::{HostBug, Weakening};
use raftlab_traces::gallery;
use serde::Serialize;

/// A line of our source.
#[derive(Clone, Debug, Serialize)]
pub struct SourceLine {
    /// Path of the file in the repository, and for a rule the number of the line.
    pub place: String,
    /// What stands there.
    pub text: String,
}

/// Returns the line that a `weakening` disables. `None` if the core no longer marks the rule.
pub fn source_line(weakening: Weakening) -> Option<SourceLine> {
    match weakening {
        Weakening::Rule(rule) => gallery::code(rule).map(|code| SourceLine {
            place: format!("{}:{}", code.file, code.line),
            text: code.text,
        }),
        Weakening::HostBug(bug) => {
            let (file, text) = preventing(bug);
            Some(SourceLine {
                place: file.into(),
                text: text.into(),
            })
        }
    }
}

/// Returns the file and the line that prevent `bug`. A test notices if the file no longer has that line.
#[rustfmt::skip]
fn preventing(bug: HostBug) -> (&'static str, &'static str) {
    use HostBug as Bug;
    match bug {
        Bug::VoteNotPersisted | Bug::TermNotPersisted => ("impl/core/src/raft.rs", "effects.writes.insert(0, Write::Vote { term, voted_for });"),
        Bug::LeaderCountsUnsynced | Bug::NoopNotSynced => ("impl/core/src/raft.rs", "*own_match = last.index.max(*own_match);"),
        Bug::RestartAppliesLog => ("impl/core/src/raft.rs", "commit: log.base().index,"),
        Bug::RequestVoteBeforeSync => ("impl/core/src/election.rs", "self.send_after_writes(peer, Body::RequestVote { last, transfer }, effects);"),
        Bug::VoteComparesIndexOnly => ("impl/core/src/election.rs", "let wins_by_term = rule!(self, LaterTermWins(last), last.term > own.term);"),
        Bug::VoteCheckTornFromGrant => ("impl/core/src/election.rs", "let granted = may_vote && self.is_candidate_up_to_date(last);"),
        Bug::AckBeforeSync => ("impl/core/src/replication.rs", "self.send_after_writes(leader, reply, effects);"),
        Bug::AckReportsLastIndex | Bug::ProbeAdvancesMatch => ("impl/core/src/replication.rs", "Ok(entries.last().map_or(prev.index, |last| last.id.index))"),
        Bug::RejectionTakenForMatch => ("impl/core/src/replication.rs", "progress.next_index = may_match.next()"),
        Bug::TruncateAppendTorn => ("impl/core/src/replication.rs", "effects.writes.push(Write::Log {"),
        Bug::PrevZeroAlwaysAccepted => ("impl/core/src/replication.rs", "let prev = if self.is_compacted(next) {"),
        Bug::MatchSeeded => ("impl/core/src/flow.rs", "match_index: Index(0),"),
        Bug::CompactedBeforeSnapshot => ("impl/core/src/snapshot.rs", "effects.writes.push(Write::Snapshot(Arc::clone(&snapshot)));"),
        Bug::WriteErrorSwallowed | Bug::RewriteAfterError => ("impl/replica/src/storage/wal.rs", "self.failed = written.as_ref().err().cloned();"),
        Bug::CorruptTailTruncated => ("impl/replica/src/storage/wal/recover.rs", "Found::Damaged(what) => return Err(damaged(what)),"),
        Bug::AnswersBeforeApply => ("impl/core/src/driver.rs", "self.ready.apply.extend(reads.into_iter().map(Apply::Read));"),
        Bug::NoSessions => ("impl/replica/src/store.rs", "let (kept, is_repeated) = match sessions.apply(session_time, request, execute) {"),
        Bug::EffectsOutliveApplied | Bug::CommittedTakenForApplied => ("impl/replica/src/store/stream.rs", "let store = Store {"),
        Bug::ApplyErrorSwallowed => ("impl/replica/src/store.rs", "entries are applied in order, each once"),
        Bug::SnapshotWithoutSessions => ("impl/replica/src/store/stream.rs", "let head = Head {"),
        Bug::WipedServerReturns => ("impl/replica/src/storage/amnesia.rs", "let proof = Amnesia {"),
        Bug::NowSampledBeforeReceive => ("impl/server/src/process/core_thread.rs", "self.replica.step(self.now(), input);"),
        Bug::ClockStopsInPause => ("impl/server/src/process/shared.rs", "micros(self.started.elapsed())"),
    }
}
