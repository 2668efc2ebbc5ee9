//! Every event within the bounds of a row.
//!
//! A message is well-formed if its entries are contiguous, and their terms neither fall nor exceed its own. Nothing else
//! is assumed: it may contradict the server's log, other messages, or what is committed.

use std::sync::Arc;

use raftlab_core::{
    AppendResult, Body, Change, Chunk, Command, Entry, Index, Input, LogId, Membership, Message, NodeId,
    Payload, Round, Span, Term, Timer, Voters,
};

use super::{Changes, Event, ME, PreVote, Queue, Row, Snapshots};

/// Length of each snapshot, in chunks of one byte.
const CHUNKS: u64 = 2;
/// Maximum number of records in a batch that a crash tears.
const RECORDS_MAX: usize = 4;

/// Returns all events. A reply can come from any peer, and so can a request.
pub(super) fn all(row: &Row, initial: &Membership) -> Vec<Event> {
    let has = |extra| row.with.contains(&extra);
    let servers = || (1..=row.voters + u64::from(has(Changes))).map(NodeId);
    let timers = [
        Timer::Election,
        Timer::Heartbeat,
        Timer::Commit,
        Timer::LeaderContact,
        Timer::Quorum,
        Timer::Transfer,
    ];
    let mut inputs: Vec<_> =
        timers.into_iter().chain(servers().map(Timer::Retry)).map(Input::Timeout).collect();
    inputs.push(Input::Propose(Command::new(b"x")));
    inputs.extend(servers().filter(|_| has(PreVote)).map(Input::Transfer));
    let mut configs = vec![initial.clone()];
    if has(Changes) {
        let single = servers().flat_map(|id| {
            [Change::AddLearner, Change::Promote, Change::Demote, Change::Remove].map(|change| change(id))
        });
        let leap = Change::To(Membership::of(Voters::new([ME, NodeId(row.voters + 1)])));
        inputs.extend(single.chain([leap]).map(Input::Reconfigure));
        // A leader's configuration has one more learner, one more voter, or any one voter is removed or demoted.
        let fewer = initial.servers().flat_map(|id| [Change::Remove(id), Change::Demote(id)]);
        let fewer = fewer.filter_map(|change| initial.after(&change).ok());
        configs.extend(
            fewer.chain([initial.clone().with_learners(servers()), Membership::of(Voters::new(servers()))]),
        );
    }
    let configs: Vec<_> = configs.into_iter().map(Arc::new).collect();
    let compact = |index| Input::Compact { through: Index(index), length: CHUNKS, reference: [].into() };
    inputs.extend((1..=row.entries).filter(|_| has(Snapshots)).map(compact));
    for term in (0..=row.terms).map(Term) {
        for body in bodies(row, term, &configs) {
            inputs.extend(
                servers()
                    .skip(1)
                    .map(|from| Input::Receive { from, message: Message { term, body: body.clone() } }),
            );
        }
    }
    let crashes =
        |keeps_applied| (0..=RECORDS_MAX).map(move |written| Event::Crash { written, keeps_applied });
    let of_disk = [Event::Sync, Event::Store, Event::FailToStore].into_iter().chain(crashes(false));
    of_disk.chain(crashes(true).filter(|_| has(Queue))).chain(inputs.into_iter().map(Event::Input)).collect()
}

/// Returns the messages of a term.
fn bodies(row: &Row, term: Term, configs: &[Arc<Membership>]) -> Vec<Body> {
    let has = |extra| row.with.contains(&extra);
    let indexes = || (0..=row.entries).map(Index);
    let ids = indexes().skip(1).flat_map(|index| (1..=term.0).map(move |term| LogId::new(Term(term), index)));
    let ids: Vec<_> = [LogId::ZERO].into_iter().chain(ids).collect();
    let mut all = Vec::new();
    if has(PreVote) {
        all.extend(ids.iter().map(|&last| Body::PreVote { last }));
        all.extend((0..=row.terms).flat_map(|asked| {
            [true, false].map(|granted| Body::PreVoteReply { asked: Term(asked), granted })
        }));
    }
    // Term 0 has no candidate and no leader.
    if term == Term(0) {
        return all;
    }
    let (round, payloads) = (Round(0), configs[1..].iter().cloned().map(Payload::Membership));
    let payloads: Vec<_> = payloads.chain([Payload::Noop]).collect();
    let reply = |answer| Body::AppendReply { answer, round, promise: Span(0) };
    all.extend([
        Body::VoteReply { granted: true },
        Body::VoteReply { granted: false },
        Body::NewerTerm,
        Body::TimeoutNow,
    ]);
    all.extend(indexes().map(|matched| reply(AppendResult::Accepted { matched })));
    for &id in &ids {
        all.push(Body::RequestVote { last: id, transfer: false });
        all.extend(has(PreVote).then_some(Body::RequestVote { last: id, transfer: true }));
        all.extend(
            (has(Changes) && id.index.0 == row.entries && id.term.0 == row.terms)
                .then_some(Body::Removed { at: id }),
        );
        all.extend(
            indexes()
                .filter(|prev| *prev >= id.index)
                .map(|prev| reply(AppendResult::Rejected { prev, hint: id })),
        );
        for entries in continuations(id, &ids, &payloads) {
            all.extend(indexes().map(|commit| Body::AppendEntries {
                prev: id,
                entries: entries.clone(),
                commit,
                round,
            }));
        }
    }
    for (last, offset) in
        ids[1..].iter().filter(|_| has(Snapshots)).flat_map(|&id| (0..CHUNKS).map(move |at| (id, at)))
    {
        all.extend([None, Some(1), Some(2)].map(|refused| Body::SnapshotReply {
            last,
            held: offset,
            refused,
        }));
        for (membership, data) in
            configs.iter().flat_map(|config| [&[][..], &[0]].map(|data| (config.clone(), data.into())))
        {
            all.push(Body::InstallSnapshot(Chunk { last, membership, offset, length: CHUNKS, data }));
        }
    }
    all
}

/// Returns all lists of entries that can follow `prev`, with at most one configuration. The last payload is not one.
fn continuations(prev: LogId, ids: &[LogId], payloads: &[Payload]) -> Vec<Vec<Entry>> {
    let mut all = vec![Vec::new()];
    for &id in ids.iter().filter(|id| id.index == prev.index.next() && id.term >= prev.term) {
        for payload in payloads {
            let later = if *payload == Payload::Noop { payloads } else { &[Payload::Noop] };
            let first = [Entry { id, payload: payload.clone() }];
            all.extend(continuations(id, ids, later).iter().map(|rest| [&first, &rest[..]].concat()));
        }
    }
    all
}
