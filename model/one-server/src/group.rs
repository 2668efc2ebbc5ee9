//! Several inputs at once: the driver must hand over everything that the core has produced.
//!
//! **Problem.** A busy host passes in many inputs before it asks for the output. The driver then collects effects, joins
//! messages and drops replies that later ones replace. A check of single steps runs none of that code.
//!
//! **Idea.** Keep books. Each effect of the core is owed to the host. Once the disk has finished all writes, the host must
//! have got each of them, none too early, and nothing else.

use raftlab_actors::CheckResult;
use raftlab_core::{
    AppendResult, Apply, Body, Chunk, ChunkToSend, Effects, Entry, Input, Limits, Message, Output,
    Raft, ReadAt, ReadId, ServerId, Write, is_continuation,
};

use super::host::Host;
use super::violation::contents;
use super::{Broken, Event, ME, survives_saving};

pub(super) const NAME: &str = "driver-loses-nothing";

/// The effects that the core has produced, or those that the host has got.
#[derive(Default)]
struct Account {
    writes: Vec<Write>,
    messages: Vec<Sent>,
    reads: Vec<ReadAt>,
    refused: Vec<ReadId>,
    chunks_to_send: Vec<ChunkToSend>,
    chunks_to_store: Vec<Chunk>,
}

struct Sent {
    to: ServerId,
    message: Message,
    /// Number of writes that must be on disk before the message leaves, or that were on disk when it left.
    after_writes: usize,
}

/// Gives the server all `events` before it takes any output, and then lets the disk finish. Returns what that breaks.
pub(super) fn check(host: &mut Host, events: &[Event]) -> Vec<Broken> {
    let result = compare_accounts(host, events);
    let lost = result.err().map(|why| Broken { name: NAME, why });
    host.broken.drain(..).chain(lost).collect()
}

fn compare_accounts(host: &mut Host, events: &[Event]) -> CheckResult {
    let mut owed = Account::default();
    for effects in host.driver().unsynced() {
        // The checks of single steps have tested that these wait for the right batch.
        let may_leave = true;
        owed.add_effects(effects, may_leave);
    }
    let mut got = Account::default();
    got.writes
        .extend_from_slice(host.driver().writing().unwrap_or_default());

    for event in events {
        let is_accepted = host.driver().accepts_input() || matches!(event, Event::Sync);
        if is_accepted && let Some(input) = host.input_of(event) {
            owed.add_step(host, &input)?;
        }
    }
    loop {
        let written = got.writes.len() - host.driver().writing().map_or(0, <[Write]>::len);
        got.add_output(host.take_output(), written);
        let Some(confirmation) = host.input_of(&Event::Sync) else {
            break;
        };
        owed.add_step(host, &confirmation)?;
    }

    if host.applied() < host.raft().commit() {
        return Err(
            "the state machine never gets a committed entry. It should get each of them".into(),
        );
    }
    compare_lists(&mut owed, &mut got)?;
    compare_messages(&owed.messages, &got.messages, host.raft().config().limits())
}

impl Account {
    /// Passes an input to the server, and adds the effects of its core.
    fn add_step(&mut self, host: &mut Host, input: &Input) -> CheckResult {
        let led_term = host.raft().is_leader().then(|| host.raft().term());
        let mut answer_of_core = None;

        let answer = host.feed(input, |raft: &Raft, effects| {
            let leads = raft.is_leader() || led_term == Some(raft.term());
            self.add_effects(effects, leads);
            answer_of_core = effects.answer;
        });
        if answer == answer_of_core {
            Ok(())
        } else {
            Err("the driver loses the core's answer to a request. It should pass it on".into())
        }
    }

    /// Adds effects of the core. Their messages must wait for all writes so far, unless they `may_leave` at once.
    fn add_effects(&mut self, effects: &Effects, may_leave: bool) {
        self.writes.extend_from_slice(effects.writes());
        let after_writes = if may_leave { 0 } else { self.writes.len() };
        self.add_messages(effects.messages().cloned(), after_writes);

        self.reads.extend(effects.reads());
        self.refused.extend(&effects.refused);
        self.chunks_to_send
            .extend_from_slice(&effects.chunks_to_send);
        self.chunks_to_store
            .extend_from_slice(&effects.chunks_to_store);
    }

    /// Adds an output that the host has taken when this many writes were on its disk.
    fn add_output(&mut self, output: Output, written: usize) {
        let Output {
            messages,
            batch,
            apply,
            refused,
            chunks_to_send,
            chunks_to_store,
        } = output;

        self.add_messages(messages, written);
        if let Some(batch) = batch {
            self.writes.extend_from_slice(batch.writes());
        }
        for work in apply {
            if let Apply::Read(read) = work {
                self.reads.push(read);
            }
        }
        self.refused.extend(refused);
        self.chunks_to_send.extend(chunks_to_send);
        self.chunks_to_store.extend(chunks_to_store);
    }

    fn add_messages(
        &mut self,
        messages: impl IntoIterator<Item = (ServerId, Message)>,
        after_writes: usize,
    ) {
        for (to, message) in messages {
            self.messages.push(Sent {
                to,
                message,
                after_writes,
            });
        }
    }
}

/// Compares the effects that the driver must pass on as they are. Only reads may change their order.
fn compare_lists(owed: &mut Account, got: &mut Account) -> CheckResult {
    owed.reads.sort_unstable();
    got.reads.sort_unstable();

    let lists = [
        (
            "writes",
            owed.writes == got.writes && survives_saving(&got.writes),
        ),
        ("answers to reads", owed.reads == got.reads),
        ("refusals of reads", owed.refused == got.refused),
        ("chunks to send", owed.chunks_to_send == got.chunks_to_send),
        (
            "chunks to store",
            owed.chunks_to_store == got.chunks_to_store,
        ),
    ];
    match lists.into_iter().find(|(_, is_equal)| !is_equal) {
        Some((name, _)) => Err(format!(
            "the host gets other {name} than the core has produced. The driver should pass them on as they are"
        )),
        None => Ok(()),
    }
}

fn compare_messages(owed: &[Sent], got: &[Sent], limits: &Limits) -> CheckResult {
    for sent in got {
        let Sent { to, message, .. } = sent;
        let kind = message.body.name();
        let sources = || owed.iter().filter(|source| source.is_on_same_way(sent));

        let is_original = sources()
            .any(|source| source.message == *message && source.after_writes <= sent.after_writes);
        if !is_original && !is_joined(&message.body, sources()) {
            return Err(why_not_owed(sent, owed));
        }
        if !fits(&message.body, limits) {
            return Err(format!(
                "the {kind} to {to} is too large. It should be within the limits of a message"
            ));
        }
        if !survives_saving(message) {
            return Err(format!(
                "the {kind} to {to} differs after it is serialized and read back. It should be the same"
            ));
        }
    }

    for source in owed {
        let mut delivered = got.iter().filter(|sent| source.is_on_same_way(sent));
        if !delivered.any(|sent| says_as_much(&sent.message.body, &source.message.body)) {
            return Err(format!(
                "the driver never sends the core's {} to {}. It should send it, or a later message that says as much",
                source.message.body.name(),
                source.to
            ));
        }
    }
    Ok(())
}

impl Sent {
    /// Returns whether two messages have the same receiver and the same term.
    fn is_on_same_way(&self, other: &Sent) -> bool {
        self.to == other.to && self.message.term == other.message.term
    }
}

/// Explains how a message that the driver has `sent` differs from those that it `owed`.
fn why_not_owed(sent: &Sent, owed: &[Sent]) -> String {
    let in_words = |Sent { to, message, .. }: &Sent| {
        format!("{} to {to} ({})", message.body.name(), contents(message))
    };
    let actual = in_words(sent);
    let is_early = |other: &Sent| other.to == sent.to && other.message == sent.message;
    if owed.iter().any(is_early) {
        return format!(
            "{ME} sends {actual} too early. It should wait until its earlier writes are on disk"
        );
    }

    let of_same_kind = |other: &&Sent| other.message.body.name() == sent.message.body.name();
    let produced: Vec<_> = owed.iter().filter(of_same_kind).map(in_words).collect();
    if produced.is_empty() {
        return format!(
            "{ME} sends {actual}. It should not, because its core has produced no such message"
        );
    }
    format!(
        "{ME} sends {actual}. It should send what its core has produced, unchanged: {}",
        produced.join("; ")
    )
}

/// Returns whether `body` is an AppendEntries that consists of parts of the `sources`.
fn is_joined<'a>(body: &Body, sources: impl Iterator<Item = &'a Sent>) -> bool {
    let Body::AppendEntries {
        prev,
        entries,
        commit,
        round,
    } = body
    else {
        return false;
    };

    let mut has_start = false;
    let mut has_numbers = false;
    let mut offered = Vec::new();
    for source in sources {
        if let Body::AppendEntries {
            prev: source_prev,
            entries: source_entries,
            commit: source_commit,
            round: source_round,
        } = &source.message.body
        {
            has_start |= source_prev == prev;
            has_numbers |= (source_commit, source_round) == (commit, round);
            offered.extend(source_entries);
        }
    }

    let has_entries = entries.iter().all(|entry| offered.contains(&entry));
    has_start && has_numbers && has_entries && is_continuation(*prev, entries)
}

fn fits(body: &Body, limits: &Limits) -> bool {
    let Body::AppendEntries { entries, .. } = body else {
        return true;
    };
    let bytes: u64 = entries.iter().map(Entry::size).sum();
    let is_within_bytes = bytes <= limits.message_bytes || entries.len() == 1;
    is_within_bytes && entries.len() <= limits.message_entries
}

/// Returns whether a server that gets the message `sent` has no need of the message `owed`.
fn says_as_much(sent: &Body, owed: &Body) -> bool {
    match (sent, owed) {
        // The driver may join several AppendEntries into one.
        (
            Body::AppendEntries {
                entries,
                commit,
                round,
                ..
            },
            Body::AppendEntries {
                entries: owed_entries,
                commit: owed_commit,
                round: owed_round,
                ..
            },
        ) => {
            let has_entries = owed_entries.iter().all(|entry| entries.contains(entry));
            has_entries && commit >= owed_commit && round >= owed_round
        }
        // The same answer also confirms all earlier rounds of heartbeats.
        (
            Body::AppendReply { answer, round, .. },
            Body::AppendReply {
                answer: owed_answer,
                round: owed_round,
                ..
            },
        ) if answer == owed_answer => round >= owed_round,
        // An acknowledgement replaces any reply whose matched index or hint is no higher.
        (
            Body::AppendReply {
                answer: AppendResult::Accepted { matched },
                round,
                ..
            },
            Body::AppendReply {
                answer,
                round: owed_round,
                ..
            },
        ) => {
            let owed_index = match answer {
                AppendResult::Accepted { matched } => matched,
                AppendResult::Rejected { hint, .. } => &hint.index,
            };
            matched >= owed_index && round >= owed_round
        }
        // An acknowledgement of more bytes replaces any reply about the same snapshot.
        (
            Body::SnapshotReply {
                last,
                held,
                refused: None,
                ..
            },
            Body::SnapshotReply {
                last: owed_last,
                held: owed_held,
                ..
            },
        ) if held > owed_held => last == owed_last,
        _ => sent == owed,
    }
}
