//! The contract between the core and its host: what the host relies on in every step of the core.

use std::collections::BTreeSet;
use std::convert::Infallible;

use raftlab_core::{
    Answer, AppendResult, Body, Change, Effects, Flow, Index, Input, LeaseState, LogId, Membership,
    Message, NodeId, Payload, Progress, Raft, ReadAt, ReadId, Refusal, Role, Span, Standing,
    Stored, Timer,
};
use raftlab_spec::ConfigScan;

use super::impossible::ignores_impossible_cached;
use super::membership::members_below;
use super::{Check, CheckResult, PROPERTIES, Property};
use crate::server::{Observed, StepViolation};

/// One step of the core, as its host sees it.
#[derive(Debug)]
pub struct CoreStep<'a> {
    /// Core before the step, or `None` at the start of a process.
    pub before: Option<&'a Raft>,
    /// Input, or `None` at the start of a process.
    pub input: Option<&'a Input>,
    /// Core after the step.
    pub raft: &'a Raft,
    /// Effects of the step.
    pub effects: &'a Effects,
    /// All messages of the step, including those that wait for the disk.
    pub sent: Vec<(NodeId, Message)>,
    /// How far earlier steps have searched the log for configurations. It saves time with long logs.
    pub scan: Option<&'a ConfigScan>,
}

impl<'a> CoreStep<'a> {
    /// Describes a step. `from` is the core before it and the input, or `None` at the start of a process.
    ///
    /// # Panics
    ///
    /// Panics if the effects release their messages without passing their writes to the disk.
    pub fn new(
        from: Option<(&'a Raft, &'a Input)>,
        raft: &'a Raft,
        effects: &'a Effects,
    ) -> CoreStep<'a> {
        let (before, input) = from.unzip();
        let mut written = 0;
        let Ok(outbox) = effects.clone().persist(|writes| {
            written = writes.len();
            Ok::<(), Infallible>(())
        });
        assert_eq!(
            written,
            effects.writes().len(),
            "messages leave, but the disk has not got the writes"
        );
        CoreStep {
            before,
            input,
            raft,
            effects,
            sent: outbox.messages,
            scan: None,
        }
    }
}

/// Returns the first property of the contract between core and host that this step violates, considering only `focus`
/// if given.
pub(crate) fn broken_interface(
    focus: Option<&'static Property>,
    step: &CoreStep,
) -> Option<StepViolation> {
    PROPERTIES.iter().find_map(|property| {
        let Check::Core(judge) = property.check else {
            return None;
        };
        if focus.is_some_and(|focus| focus.name != property.name) {
            return None;
        }
        judge(step).err().map(|why| StepViolation {
            property: property.name,
            why,
        })
    })
}

/// Returns the reads that a core has accepted and not answered yet.
pub(crate) fn unanswered(raft: &Raft) -> Vec<ReadId> {
    let Some(reads) = raft.reads() else {
        return Vec::new();
    };
    let open = reads.open.iter().flat_map(|open| &open.reads);
    open.chain(&reads.waiting)
        .copied()
        .chain(reads.logged.iter().map(|read| read.id))
        .collect()
}

/// Returns the server to which a leader is transferring leadership.
pub(crate) fn transfer_target(raft: &Raft) -> Option<NodeId> {
    if let Role::Leader { transfer, .. } = raft.role() {
        *transfer
    } else {
        None
    }
}

/// Checks that every running timer was started: a host starts no timer by itself, and one that has fired stops. Also
/// checks that a follower tracks contact with its leader only if pre-vote, disregard-votes or a lease needs that.
pub fn timers_are_started(step: &CoreStep) -> CheckResult {
    let features = step.raft.config().features();
    let waits = features.pre_vote || features.disregard_votes || features.lease().is_some();
    if let Role::Follower {
        leader,
        in_contact: true,
    } = step.raft.role()
        && !(waits && leader.is_some() || step.raft.promise() > Span(0))
    {
        return Err(format!(
            "{} runs its leader-contact timer, but no feature or lease needs it",
            step.raft
        ));
    }
    let still_runs = |timer: &Timer| {
        step.before.is_some_and(|before| before.runs(*timer))
            && !matches!(step.input, Some(Input::Timeout(fired)) if fired == timer)
    };
    let is_started = |timer: &Timer| still_runs(timer) || step.effects.restart.contains(timer);
    let forgotten = step.raft.timers().find(|timer| !is_started(timer));
    forgotten.map_or(Ok(()), |timer| {
        Err(format!(
            "{} needs its timer {timer:?}, but has not started it",
            step.raft.id()
        ))
    })
}

/// Checks that a reply changes the leader's knowledge of a follower only if it is from the leader's own term and says
/// something new, and that any other reply makes the leader send nothing again. An older reply may be about entries
/// that the follower has replaced since. If duplicates caused new messages, a network that duplicates could be flooded.
pub fn acknowledgements_are_current(step: &CoreStep) -> CheckResult {
    records_acknowledgements(step)?;
    let (raft, Some(Input::Receive { from, message })) = (step.raft, step.input) else {
        return Ok(());
    };
    let before = step.before.and_then(|before| before.progress(*from));
    let (Some(before), Some(now)) = (before, raft.progress(*from)) else {
        return Ok(());
    };
    let is_current = message.term == raft.term();
    let acknowledged = match message.body {
        Body::AppendReply {
            answer: AppendResult::Accepted { matched },
            ..
        } if is_current => matched,
        _ => Index(0),
    };
    if now.match_index > before.match_index.max(acknowledged) {
        let (was, is) = (before.match_index, now.match_index);
        return Err(format!(
            "{} raises matchIndex of {from} from {was} to {is} because of {message}",
            raft.id()
        ));
    }
    let is_new = match message.body {
        Body::AppendReply {
            answer: AppendResult::Accepted { matched },
            ..
        } => matched > before.match_index,
        Body::AppendReply {
            answer: AppendResult::Rejected { prev, .. },
            ..
        } => before.match_index < prev && prev < before.next_index,
        Body::SnapshotReply {
            last,
            held,
            refused,
        } => {
            last == raft.log().base()
                && matches!(before.flow, Flow::Snapshot { held: known, sent }
                    if refused.map_or(held > known, |offset| (known..=sent).contains(&offset)))
        }
        _ => false,
    };
    let repeats = |(to, sent): &(NodeId, Message)| match &sent.body {
        Body::AppendEntries { entries, .. } => to == from && !entries.is_empty(),
        _ => false,
    };
    let sends = step.sent.iter().any(repeats) || !step.effects.chunks_to_send.is_empty();
    // A reply may confirm a round of heartbeats. The next round then carries commitIndex.
    let is_changed = Progress {
        lacks_commit: before.lacks_commit,
        ..now
    } != before;
    if is_current && !is_new && (is_changed || sends) {
        return Err(format!(
            "{raft} does not ignore the outdated {message} of {from}"
        ));
    }
    Ok(())
}

/// Checks that a leader loses no acknowledgement of its term, from a follower or from its own disk. Later ones would hide
/// that, except in an idle cluster.
fn records_acknowledgements(step: &CoreStep) -> CheckResult {
    let (raft, Some(before), Some(input)) = (step.raft, step.before, step.input) else {
        return Ok(());
    };
    let Role::Leader { own_match, .. } = raft.role() else {
        return Ok(());
    };
    let is_lost = match input {
        Input::Persisted(persisted) => persisted
            .last_entry()
            .is_some_and(|last| last.term == raft.term() && last.index > *own_match),
        Input::Receive {
            from,
            message:
                Message {
                    term,
                    body:
                        Body::AppendReply {
                            answer: AppendResult::Accepted { matched },
                            ..
                        },
                },
        } => {
            let is_possible = *term == raft.term()
                && *matched <= before.log().last().index
                && before.progress(*from).is_some();
            is_possible
                && raft
                    .progress(*from)
                    .is_some_and(|progress| progress.match_index < *matched)
        }
        _ => false,
    };
    if is_lost {
        Err(format!("{raft} does not record {input:?}"))
    } else {
        Ok(())
    }
}

/// Checks that a server replies truly to leaders and candidates, and ignores what no correct leader can send.
pub fn replies_are_true(step: &CoreStep) -> CheckResult {
    replies_truly(step)?;
    replies_to_requests(step)?;
    keeps_promises(step)?;
    // Most steps deliver a message that changes nothing. The step that led to this state has already checked it.
    let is_ignored =
        matches!(step.input, Some(Input::Receive { .. })) && step.before == Some(step.raft);
    if is_ignored {
        Ok(())
    } else {
        ignores_impossible_cached(step.raft)
    }
}

/// Checks that a request from an earlier term gets a reply with the current term (§5.1), and that neither such a request
/// nor a pre-vote changes the server. A request for a vote or a pre-vote is ignored only to protect a leader (dissertation
/// 4.2.3).
fn replies_to_requests(step: &CoreStep) -> CheckResult {
    let (Some(before), Some(Input::Receive { from, message })) = (step.before, step.input) else {
        return Ok(());
    };
    let has_replied = step
        .sent
        .iter()
        .any(|(to, reply)| to == from && !matches!(reply.body, Body::Removed { .. }));
    let is_unchanged = step.raft == before;
    let features = before.config().features();
    let protects_leader = match before.role() {
        Role::Leader { .. } => features.disregard_votes || features.lease().is_some(),
        Role::Follower {
            in_contact: true, ..
        } => features.disregard_votes || features.lease().is_some() || before.promise() > Span(0),
        _ => false,
    };
    let (must_reply, may_change) = match &message.body {
        body if is_request(body) && message.term < before.term() => (true, false),
        Body::PreVote { .. } => (
            !before.is_leader() && !before.runs(Timer::LeaderContact),
            false,
        ),
        Body::RequestVote {
            transfer: false, ..
        } if protects_leader => (false, false),
        Body::RequestVote { .. } => (true, true),
        _ => (false, true),
    };
    if must_reply && !has_replied {
        return Err(format!("{before} does not answer {message}"));
    }
    if may_change || is_unchanged {
        Ok(())
    } else {
        Err(format!("{message} changes {before} to {}", step.raft))
    }
}

/// Checks the promises behind leases. A follower refuses to vote for as long as its reply promises, and stores that
/// time. A leader does not rely on promises that were made under another configuration, or before a leadership
/// transfer.
fn keeps_promises(step: &CoreStep) -> CheckResult {
    let (raft, Some(before)) = (step.raft, step.before) else {
        return Ok(());
    };
    let waits = step.effects.restart.contains(&Timer::LeaderContact);
    for (_, reply) in &step.sent {
        let Body::AppendReply { promise, .. } = reply.body else {
            continue;
        };
        if promise > Span(0) && (!waits || raft.promise() < promise) {
            return Err(format!(
                "{raft} sends {reply}, but will not withhold its vote for the promised time"
            ));
        }
    }
    let configured = raft.config().lease().map_or(Span(0), |lease| lease.promise);
    let was_waiting = before.runs(Timer::LeaderContact);
    if was_waiting && waits && raft.promise() > configured {
        return Err(format!(
            "{raft} renews a lease promise from before its restart instead of ending it"
        ));
    }
    let (Some(was), Some(is)) = (before.reads(), raft.reads()) else {
        return Ok(());
    };
    if was.lease == LeaseState::GivenUp && is.lease != LeaseState::GivenUp {
        return Err(format!(
            "{raft} had given up its lease for a transfer, but may renew it in this term"
        ));
    }
    // A change of voters ends the lease, unless a pending heartbeat round earns a new one from the new voters.
    let has_new_voters = before.membership().voters() != raft.membership().voters();
    if has_new_voters && was.open.is_none() && matches!(is.lease, LeaseState::Until(_)) {
        return Err(format!(
            "{raft} keeps a lease from its outdated configuration {}",
            before.membership()
        ));
    }
    Ok(())
}

/// Returns whether a message is a request. Does not ask the core, whose answer may be wrong.
fn is_request(body: &Body) -> bool {
    matches!(
        body,
        Body::RequestVote { .. }
            | Body::PreVote { .. }
            | Body::AppendEntries { .. }
            | Body::InstallSnapshot { .. }
            | Body::TimeoutNow
    )
}

/// Checks that a server accepts what a leader sends only if its log then agrees with it, and rejects it only if its log
/// does not. Also checks that nothing but a request is answered: otherwise two servers could answer each other without
/// end.
fn replies_truly(step: &CoreStep) -> CheckResult {
    let Some(input) = step.input.filter(|_| !step.sent.is_empty()) else {
        return Ok(());
    };
    let body = if let Input::Receive { message, .. } = input {
        Some(&message.body)
    } else {
        None
    };
    let sent: Vec<LogId> = match (input, body) {
        (_, Some(Body::AppendEntries { prev, entries, .. })) => entries
            .iter()
            .map(|entry| entry.id)
            .chain([*prev])
            .collect(),
        (_, Some(Body::InstallSnapshot(chunk))) => vec![chunk.last],
        (Input::Stored(Stored::Whole(snapshot)), _) => vec![snapshot.last],
        _ => Vec::new(),
    };
    let log = step.raft.log();
    let known: Vec<LogId> = [LogId::ZERO, log.base()]
        .into_iter()
        .chain(log.entries().iter().map(|entry| entry.id))
        .collect();
    // Compacted entries count as matching: they are committed, so every leader has the same ones.
    let has = |id: &LogId| id.index < log.base().index || known.contains(id);
    let prev = sent.last().copied().unwrap_or_default();
    let may_match = |id: &&LogId| id.index <= prev.index && id.term <= prev.term;
    for (to, reply) in &step.sent {
        let is_true = match reply.body {
            Body::AppendReply {
                answer: AppendResult::Accepted { matched },
                ..
            } => {
                // A follower may also acknowledge all that it knew to be committed, as etcd's does.
                let is_committed = step.before.is_some_and(|before| matched <= before.commit());
                sent.iter()
                    .any(|id| id.index == matched || is_committed && id.index < matched)
                    && sent.iter().filter(|id| id.index <= matched).all(has)
            }
            Body::AppendReply {
                answer: AppendResult::Rejected { hint, .. },
                ..
            } => !has(&prev) && known.iter().rfind(may_match) == Some(&hint),
            Body::SnapshotReply { last, held, .. } => {
                let incoming = step
                    .raft
                    .incoming()
                    .filter(|incoming| incoming.last == last);
                held <= incoming.map_or(0, |incoming| incoming.received)
            }
            Body::Removed { at } => {
                has(&at)
                    && at.index <= step.raft.commit()
                    && step.raft.membership().standing(*to) == Standing::NonMember
            }
            Body::NewerTerm => body.is_some_and(is_request),
            _ => true,
        };
        if !is_true {
            let cause = body.map_or_else(|| format!("{input:?}"), ToString::to_string);
            return Err(format!(
                "{} answers {cause} with the incorrect {reply}",
                step.raft
            ));
        }
    }
    Ok(())
}

/// Checks that every request gets a true answer at once, and that every accepted read is later answered or refused.
pub fn requests_are_answered(step: &CoreStep) -> CheckResult {
    answers_truly(step)?;
    keeps_reads(step)?;
    records_stored_chunks(step)?;
    compacts_only_committed(step.raft)
}

/// Checks that a follower loses no answer of its host to the chunks that it is receiving. The host answers only once, and
/// the leader waits for that answer.
fn records_stored_chunks(step: &CoreStep) -> CheckResult {
    let (raft, Some(Input::Stored(stored))) = (step.raft, step.input) else {
        return Ok(());
    };
    let Some(incoming) = raft.incoming() else {
        return Ok(());
    };
    let is_lost = match stored {
        Stored::Part(last, held) => {
            *last == incoming.last && *held == incoming.received && incoming.stored < *held
        }
        Stored::Whole(snapshot) => {
            snapshot.last == incoming.last && snapshot.length == incoming.received
        }
        Stored::Failed(last) => *last == incoming.last,
    };
    if is_lost {
        Err(format!("{raft} ignores {stored:?}"))
    } else {
        Ok(())
    }
}

/// Checks that the host can compact neither an uncommitted entry, nor one that is compacted already.
fn compacts_only_committed(raft: &Raft) -> CheckResult {
    let wrong = [raft.log().base().index, raft.commit().next()]
        .into_iter()
        .find(|index| raft.can_compact(*index));
    wrong.map_or(Ok(()), |index| {
        Err(format!(
            "{raft} wrongly allows compaction up to index {index}"
        ))
    })
}

fn answers_truly(step: &CoreStep) -> CheckResult {
    let (raft, answer) = (step.raft, step.effects.answer);
    let payload = |index| raft.log().get(index).map(|entry| &entry.payload);
    let Some(input) = step.input else {
        return Ok(());
    };
    let is_true = match (input, answer) {
        // The successor would never have the whole log (dissertation 3.10).
        (_, Some(Answer::Proposed(_))) if step.before.and_then(transfer_target).is_some() => false,
        (
            Input::Receive { .. } | Input::Timeout(_) | Input::Stored(_) | Input::Persisted(_),
            answer,
        ) => answer.is_none(),
        (Input::Compact { through, .. }, Some(Answer::Compacted(last))) => {
            last.index == *through && last == raft.log().base()
        }
        (_, Some(Answer::NotLeader { leader })) => match raft.role() {
            Role::Leader { .. } => false,
            Role::Follower { leader: known, .. } => leader == *known,
            Role::PreCandidate { .. } | Role::Candidate { .. } => leader.is_none(),
        },
        (_, Some(Answer::Transferring { to })) => {
            // A leader may step down as soon as it has sent TimeoutNow to its successor.
            let has_told = step
                .sent
                .iter()
                .any(|(_, sent)| sent.body == Body::TimeoutNow);
            let is_as_asked = !matches!(input, Input::Transfer(asked) if *asked != to);
            (has_told || transfer_target(raft) == Some(to))
                && is_other_voter(raft, to)
                && is_as_asked
        }
        (Input::Propose(command), Some(Answer::Proposed(id))) => {
            raft.log().contains(id)
                && matches!(payload(id.index), Some(Payload::Command(logged)) if logged == command)
        }
        (Input::Reconfigure(change), Some(Answer::Proposed(id))) => {
            raft.log().contains(id)
                && matches!(payload(id.index), Some(Payload::Membership(to)) if is_next(raft, to) && is_ready(raft, change, to))
        }
        (Input::Transfer(asked), Some(Answer::NotAVoter(to))) => {
            *asked == to && to != raft.id() && !is_other_voter(raft, to)
        }
        (Input::Transfer(to), Some(Answer::StaysLeader)) => {
            *to == raft.id() && raft.is_leader() && !raft.runs(Timer::Transfer)
        }
        (Input::Reconfigure(_), Some(Answer::Refused(refusal))) => is_true_refusal(raft, refusal),
        (Input::Read(_), Some(Answer::Reading))
        | (Input::Compact { .. }, Some(Answer::NotCompacted { .. })) => true,
        _ => false,
    };
    if is_true {
        Ok(())
    } else {
        Err(format!("{raft} wrongly answers {input:?} with {answer:?}"))
    }
}

fn is_other_voter(raft: &Raft, id: NodeId) -> bool {
    id != raft.id() && raft.membership().voters().contains(id)
}

/// Returns whether a request for the whole configuration `to` gets the right answer from every configuration in the
/// log: accepted if it is one change away, and refused if it is the same or further away.
fn is_next(raft: &Raft, to: &Membership) -> bool {
    let earlier = raft.log().changes().map(|(_, members)| &**members);
    std::iter::once(members_below(raft))
        .chain(earlier)
        .all(|from| {
            let servers: BTreeSet<NodeId> = from.servers().chain(to.servers()).collect();
            let distance = |id: &NodeId| match (from.standing(*id), to.standing(*id)) {
                (was, is) if was == is => 0,
                (Standing::NonMember, Standing::Voter) => 2,
                _ => 1,
            };
            match (
                servers.iter().map(distance).sum::<usize>(),
                from.after(&Change::To(to.clone())),
            ) {
                (0, result) => result == Err(Refusal::NoChange),
                (1, result) => result.as_ref() == Ok(to),
                (steps, result) => result == Err(Refusal::TooFar { steps }),
            }
        })
}

/// Returns whether all new voters of `to`, the latest configuration, have every committed entry. After a round of
/// replication, they need only those of that round.
fn is_ready(leader: &Raft, change: &Change, to: &Membership) -> bool {
    let required = match change {
        Change::PromoteAfterRound { through, .. } => leader.commit().min(*through),
        _ => leader.commit(),
    };
    let before = leader
        .log()
        .changes()
        .rev()
        .nth(1)
        .map_or(members_below(leader), |(_, members)| members);
    let has_all = |id| {
        leader
            .progress(id)
            .is_some_and(|progress| progress.match_index >= required)
    };
    to.voters()
        .iter()
        .all(|id| before.voters().contains(id) || has_all(id))
}

fn is_true_refusal(raft: &Raft, refusal: Refusal) -> bool {
    let (voters, commit) = (raft.membership().voters(), raft.commit());
    let standing = |id| raft.membership().standing(id);
    match refusal {
        Refusal::InFlight { at, .. } => at.index > commit,
        Refusal::NoCommitInTerm { .. } => raft.log().term_at(commit) != Some(raft.term()),
        Refusal::Present(id) => standing(id) != Standing::NonMember,
        Refusal::Unknown(id) => standing(id) == Standing::NonMember,
        Refusal::NotALearner(id) => standing(id) != Standing::Learner,
        Refusal::NotAVoter(id) => standing(id) != Standing::Voter,
        Refusal::Behind { learner, .. } => {
            let lags = raft
                .progress(learner)
                .is_some_and(|progress| progress.match_index < commit);
            lags && standing(learner) == Standing::Learner
        }
        Refusal::LastVoter(id) => voters.len() == 1 && voters.contains(id),
        // Not checked here: these refuse a request for a whole configuration, which `is_next` tests.
        Refusal::NoVoters | Refusal::NoChange | Refusal::TooFar { .. } => true,
    }
}

/// Checks that every accepted read is still open, or is now either answered or refused.
fn keeps_reads(step: &CoreStep) -> CheckResult {
    let mut before = step.before.map(unanswered).unwrap_or_default();
    if let (Some(Input::Read(id)), Some(Answer::Reading)) = (step.input, step.effects.answer) {
        before.push(*id);
    }
    let answered = step.effects.reads().iter().map(|ReadAt { id, .. }| *id);
    let mut after: Vec<_> = unanswered(step.raft).into_iter().chain(answered).collect();
    after.extend(&step.effects.refused);
    before.sort_unstable();
    after.sort_unstable();
    if before == after {
        return Ok(());
    }
    Err(format!(
        "{} had the reads {before:?}, and keeps, answers or refuses {after:?}",
        step.raft.id()
    ))
}

/// Checks that the disk has the persistent state of Figure 2, unless it is still writing. The term of a leader must be
/// on its disk even then.
pub fn disk_is_up_to_date(server: Observed) -> CheckResult {
    let Observed {
        raft, disk, after, ..
    } = server;
    if raft.is_leader() && disk.term < raft.term() {
        return Err(format!(
            "{raft} leads before its term is durable: its disk has term {}",
            disk.term
        ));
    }
    let memory = (
        raft.term(),
        raft.voted_for(),
        raft.log().base(),
        raft.log().after(after, usize::MAX),
    );
    let durable = (
        disk.term,
        disk.voted_for,
        disk.log.base(),
        disk.log.after(after, usize::MAX),
    );
    if !server.is_synced || memory == durable && raft.snapshot() == disk.snapshot.as_ref() {
        return Ok(());
    }
    Err(format!(
        "{raft} has no writes left, but its term, vote, log or snapshot differs on disk: {disk:?}"
    ))
}
