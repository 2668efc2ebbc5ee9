//! Every event within the bounds of a row.
//!
//! A message is well-formed if its entries are contiguous, and their terms neither fall nor exceed its own. Nothing else
//! is assumed: it may contradict the server's log, other messages, or what is committed.

use std::sync::Arc;

use raftlab_core::{
    AppendResult, Body, Change, Chunk, Command, Entry, Features, Index, Input, LogId, Membership,
    Message, Payload, ReadId, ReadMode, Round, ServerId, Span, Term, Time, Timer, Voters,
};

use super::host::reference;
use super::rows::Extra::{Changes, Leases, PreVote, Queue, Reads, Snapshots};
use super::rows::{READS_MAX, ROUNDS_MAX, ServerBounds};
use super::{Event, LEASES, ME};

/// Time to which a leader's clock can move. A lease that was earned at time 0 has just ended then.
const LATER: Time = Time(3);

/// Length of each snapshot, in chunks of one byte.
const CHUNKS: u64 = 2;
/// A follower's promise that is longer than the leader's own setting.
const LONG_PROMISE: Span = Span(8);
/// Maximum number of records in a batch that a crash tears.
const RECORDS_MAX: usize = 4;

/// Returns all events. A reply can come from any peer, and so can a request.
pub(super) fn all(row: &ServerBounds) -> Vec<Event> {
    let mut events = vec![Event::Sync, Event::Store, Event::FailToStore];
    // The state machine can survive a crash only in a row with `Queue`.
    for keeps_applied in [false, true] {
        if !keeps_applied || row.has(Queue) {
            events.extend((0..=RECORDS_MAX).map(|written| Event::Crash {
                written,
                keeps_applied,
            }));
        }
    }
    if row.has(Leases) {
        events.push(Event::WaitUntil(LATER));
        let [long, short] = LEASES.map(ReadMode::Lease);
        for reads in [ReadMode::Index, long, short] {
            events.push(Event::RestartWith(Features {
                reads,
                ..row.config().features()
            }));
        }
    }
    events.extend(local_inputs(row).into_iter().map(Event::Input));

    // Every message of every term can come from every peer. The first server is the one under test.
    let configs = configurations(row);
    for term in (0..=row.terms).map(Term) {
        for body in bodies(row, term, &configs) {
            for from in servers(row).skip(1) {
                let message = Message {
                    term,
                    body: body.clone(),
                };
                events.push(Event::Input(Input::Receive { from, message }));
            }
        }
    }
    events
}

/// Returns the voters, and the server that can join.
fn servers(row: &ServerBounds) -> impl Iterator<Item = ServerId> + use<> {
    (1..=row.voters + u64::from(row.has(Changes))).map(ServerId)
}

/// Returns the timeouts, and the requests of clients, operators and the host.
fn local_inputs(row: &ServerBounds) -> Vec<Input> {
    let timers = [
        Timer::Election,
        Timer::Heartbeat,
        Timer::Commit,
        Timer::LeaderContact,
        Timer::Quorum,
        Timer::Transfer,
    ];
    let mut inputs: Vec<Input> = timers
        .into_iter()
        .chain(servers(row).map(Timer::Retry))
        .map(Input::Timeout)
        .collect();
    inputs.push(Input::Propose(Command::new(b"x")));

    if row.has(PreVote) || row.has(Leases) {
        inputs.extend(servers(row).map(Input::Transfer));
    }
    if row.has(Reads) {
        inputs.extend((1..=READS_MAX).map(|id| Input::Read(ReadId(id))));
    }

    if row.has(Changes) {
        for id in servers(row) {
            let changes = [
                Change::AddLearner(id),
                Change::Promote(id),
                Change::Demote(id),
                Change::Remove(id),
            ];
            inputs.extend(changes.map(Input::Reconfigure));
        }
        let far_away = Membership::of(Voters::new([ME, ServerId(row.voters + 1)]));
        inputs.push(Input::Reconfigure(Change::To(far_away)));
    }
    if row.has(Snapshots) {
        for through in (1..=row.entries).map(Index) {
            inputs.push(Input::Compact {
                through,
                length: CHUNKS,
                reference: reference(through),
            });
        }
    }
    inputs
}

/// Returns the configurations that a leader can send. The first one is the initial configuration.
///
/// With `Changes`, one more server can be a voter or a learner, and any one voter can be removed or demoted.
fn configurations(row: &ServerBounds) -> Vec<Arc<Membership>> {
    let voters = || row.initial_voters();
    let initial = Membership::of(Voters::new(voters()));
    let mut configs = vec![initial.clone()];

    if row.has(Changes) {
        for leaving in voters().filter(|_| row.voters > 1) {
            let others = Membership::of(Voters::new(voters().filter(|voter| *voter != leaving)));
            configs.push(others.clone());
            configs.push(others.with_learners([leaving]));
        }
        configs.push(initial.with_learners(servers(row)));
        configs.push(Membership::of(Voters::new(servers(row))));
    }
    configs.into_iter().map(Arc::new).collect()
}

/// Returns the messages of a term.
fn bodies(row: &ServerBounds, term: Term, configs: &[Arc<Membership>]) -> Vec<Body> {
    // These are all entries that a message of this term can refer to.
    let mut ids = vec![LogId::ZERO];
    for index in (1..=row.entries).map(Index) {
        ids.extend((1..=term.0).map(|entry_term| LogId::new(Term(entry_term), index)));
    }

    let mut bodies = Vec::new();
    if row.has(PreVote) {
        bodies.extend(ids.iter().map(|&last| Body::PreVote { last }));
        for asked in (0..=row.terms).map(Term) {
            bodies.extend([true, false].map(|granted| Body::PreVoteReply { asked, granted }));
        }
    }
    // Term 0 has no candidate and no leader, so it has no messages other than those of a pre-vote.
    if term == Term(0) {
        return bodies;
    }

    bodies.extend([true, false].map(|granted| Body::VoteReply { granted }));
    bodies.extend([Body::NewerTerm, Body::TimeoutNow]);
    for &last in &ids {
        bodies.push(Body::RequestVote {
            last,
            transfer: false,
        });
        if row.has(PreVote) || row.has(Leases) {
            bodies.push(Body::RequestVote {
                last,
                transfer: true,
            });
        }
    }
    if row.has(Changes) && term.0 == row.terms {
        bodies.push(Body::Removed {
            at: LogId::new(term, Index(row.entries)),
        });
    }

    bodies.extend(append_replies(row, &ids));
    bodies.extend(append_requests(row, &ids, configs));
    if row.has(Snapshots) {
        // No snapshot ends at the first id, which stands for the empty log.
        bodies.extend(snapshot_messages(&ids[1..], configs));
    }
    bodies
}

/// Returns every reply to AppendEntries. The hint of a rejection is one of `ids`.
fn append_replies(row: &ServerBounds, ids: &[LogId]) -> Vec<Body> {
    let mut answers = Vec::new();
    for index in (0..=row.entries).map(Index) {
        answers.push(AppendResult::Accepted { matched: index });
        let hints = ids.iter().filter(|hint| hint.index <= index);
        answers.extend(hints.map(|&hint| AppendResult::Rejected { prev: index, hint }));
    }

    let last_round = if row.has(Reads) { ROUNDS_MAX } else { 0 };
    let promises = if row.has(Leases) {
        &[Span(0), LEASES[1].promise, LONG_PROMISE][..]
    } else {
        &[Span(0)]
    };
    let mut replies = Vec::new();
    for round in (0..=last_round).map(Round) {
        for &promise in promises {
            replies.extend(answers.iter().map(|&answer| Body::AppendReply {
                answer,
                round,
                promise,
            }));
        }
    }
    replies
}

fn append_requests(row: &ServerBounds, ids: &[LogId], configs: &[Arc<Membership>]) -> Vec<Body> {
    // A follower only repeats the number of a round, so one number is enough.
    let round = Round(row.has(Reads).into());
    let changes = configs[1..].iter().cloned().map(Payload::Membership);
    let payloads: Vec<Payload> = changes.chain([Payload::Noop]).collect();

    let mut requests = Vec::new();
    for &prev in ids {
        for entries in continuations(prev, ids, &payloads) {
            for commit in (0..=row.entries).map(Index) {
                requests.push(Body::AppendEntries {
                    prev,
                    entries: entries.clone(),
                    commit,
                    round,
                });
            }
        }
    }
    requests
}

/// Returns the chunks of each snapshot that ends in one of `ids`, and the replies to them. Each chunk comes in two
/// forms: with its one byte of data, and empty.
fn snapshot_messages(ids: &[LogId], configs: &[Arc<Membership>]) -> Vec<Body> {
    let mut messages = Vec::new();
    for &last in ids {
        for offset in 0..CHUNKS {
            for refused in [None, Some(1), Some(2)] {
                messages.push(Body::SnapshotReply {
                    last,
                    held: offset,
                    refused,
                });
            }

            let one_byte = &offset.to_le_bytes()[..1];
            for membership in configs {
                for data in [&[], one_byte] {
                    messages.push(Body::InstallSnapshot(Chunk {
                        last,
                        membership: membership.clone(),
                        offset,
                        length: CHUNKS,
                        data: data.into(),
                    }));
                }
            }
        }
    }
    messages
}

/// Returns all lists of entries that can follow `prev`, made from these `ids` and `payloads`. Each list has at most one
/// configuration.
fn continuations(prev: LogId, ids: &[LogId], payloads: &[Payload]) -> Vec<Vec<Entry>> {
    let can_follow = |id: &&LogId| id.index.0 == prev.index.0 + 1 && id.term >= prev.term;

    let mut all = vec![Vec::new()];
    for &id in ids.iter().filter(can_follow) {
        for payload in payloads {
            // Only no-ops may follow a configuration.
            let later_payloads = if *payload == Payload::Noop {
                payloads
            } else {
                &[Payload::Noop]
            };
            for mut entries in continuations(id, ids, later_payloads) {
                let payload = payload.clone();
                entries.insert(0, Entry { id, payload });
                all.push(entries);
            }
        }
    }
    all
}
