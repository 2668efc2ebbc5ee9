//! Term order for one model: which steps wait, which messages are dropped, and whether the premises hold.
//!
//! [`Terms`] explains the reduction, and numbers its premises.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, Ordering};

use stateright::actor::{Envelope, Id};

use super::TypedModel;
use crate::api::error::Error;
use crate::api::reductions::Terms;
use crate::api::system::{Msg, System};
use crate::compile::local::{Event, Local, Origin, Transition};
use crate::panics::catch;
use crate::store::hash::{Domain, content_hash};

/// Number of pairs of an actor state and a message of another term that even the smallest search may check.
const PAIRS_MIN: u64 = 10_000;
/// Number of states of the search for which one more pair is checked. A pair costs about as much as two states.
const STATES_PER_PAIR: u64 = 32;
/// Minimum number of messages of other terms that each actor state is checked with.
const SAMPLE_MIN: usize = 4;

/// Messages by their term and their content hash. The order does not depend on threads.
type Messages<S> = BTreeMap<(u64, u128), Envelope<Msg<S>>>;

/// Origin of the messages that the premises are checked with.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sent {
    /// Messages that the search has sent. It has delivered them in their own term.
    InSearch,
    /// Replies to messages of earlier terms. The search has neither sent nor delivered them.
    AsReply,
}

/// The actor states to check, and how.
struct Sample {
    locals: Vec<u32>,
    /// Number of messages of earlier terms for each actor state, and of later ones.
    size: usize,
    threads: usize,
    /// Number of pairs that were checked, and of all pairs.
    counts: [AtomicU64; 2],
}

/// The steps of the search.
impl<S: System + ?Sized> TypedModel<'_, S> {
    /// Returns the terms of the system, if the search is in term order.
    pub fn terms(&self) -> Option<&dyn Terms<S::Actor>> {
        self.system
            .terms()
            .filter(|_| self.tables.reductions.term_order)
    }

    /// Returns the term that an actor has reached, if it is later than the current one.
    pub fn waits_for(&self, local: &Local<S>) -> Option<u64> {
        Some(self.terms()?.of_state(&local.state)).filter(|term| Some(*term) > local.current_term)
    }

    /// Returns whether an event belongs to a later term than the current one.
    pub fn is_too_early(&self, local: &Local<S>, event: Event) -> bool {
        let of_message = self
            .terms()
            .zip(self.envelope_of(event))
            .map(|(terms, sent)| terms.of_message(&sent.msg));
        self.waits_for(local).is_some() || of_message > local.current_term
    }

    /// Returns whether a message is dropped, because its receiver is in a later term.
    pub fn is_outdated(&self, local: &Local<S>, message: &Msg<S>) -> bool {
        self.terms().is_some_and(|terms| {
            terms.of_message(message) < terms.of_state(&local.state)
                && !terms.outlives_term(message)
        })
    }

    /// Makes the actor state `number` enter a term. Returns the number of the new state, and the properties that the
    /// step violates or reaches.
    pub fn enter(&self, number: u32, term: u64) -> (u32, u32) {
        let before = self.local(number);
        let after = self.entered(before, term);
        let is_changed = before.state != after.state;
        let of_step = is_changed.then(|| {
            self.properties
                .of_step(Id::from(after.actor), &before.state, &after.state)
        });
        let local = self.local_number(after, Origin::Reaction(number, Event::Enter(term)));
        self.tables.record_step(number, local);
        (
            local,
            of_step.unwrap_or(0) | self.tables.locals.get(local).findings,
        )
    }

    fn entered(&self, before: &Local<S>, term: u64) -> Local<S> {
        let (after, sent) = before
            .react(self.system, Event::Enter(term), None)
            .expect("entering is a step");
        let expected = self
            .terms()
            .map(|terms| term.max(terms.of_state(&before.state)));
        if self.terms().map(|terms| terms.of_state(&after.state)) != expected || !sent.is_empty() {
            self.record_disorder(
                &format!("an actor does not enter term {term} silently"),
                &(before, &after),
            );
        }
        after
    }
}

/// The premises.
impl<S: System + ?Sized> TypedModel<'_, S> {
    /// Checks premises 1 and 2 for a step in the current term, or for the start of an actor. `has_news` is true if the
    /// step has an [observation](System::observation).
    pub fn audit_order(&self, (after, sent): &Transition<S>, has_news: bool) {
        let (Some(terms), Some(current)) = (self.terms(), after.current_term) else {
            return;
        };
        let reached = terms.of_state(&after.state);
        if reached < current {
            self.record_disorder(&format!("an actor falls back from term {current}"), after);
        }
        if let Some(other) = sent
            .iter()
            .find(|sent| ![current, reached].contains(&terms.of_message(&sent.msg)))
        {
            self.record_disorder("an actor sends a message of another term", &(after, other));
        }
        if has_news {
            self.record_disorder("budgets depend on what an actor has observed", after);
        }
    }

    /// Checks premises 3 to 5, after a search of this many `states`. Returns the number of pairs of an actor state and a
    /// message that it has checked, and the number of all pairs. `known_replies` are replies to messages of earlier
    /// terms that the test of dropped messages has found.
    pub fn audit_other_terms(
        &self,
        states: u64,
        threads: usize,
        known_replies: Vec<Envelope<Msg<S>>>,
    ) -> (u64, u64) {
        let Some(terms) = self.terms() else {
            return (0, 0);
        };
        // With symmetry, one of the states that are equal up to renaming is enough, if it meets all renamed messages.
        let lowest_key = |number| {
            (
                self.tables.locals.get(number).keys.iter().min().copied(),
                number,
            )
        };
        let locals: BTreeMap<_, _> = (0..self.tables.locals.len()).map(lowest_key).collect();
        let locals: Vec<u32> = locals.into_values().collect();
        let mut messages = Messages::<S>::new();
        for number in 0..self.tables.envelopes.len() {
            let (envelope, keys) = (
                self.envelope(number),
                &self.tables.envelopes.get(number).keys,
            );
            for (by, key) in self.tables.group.iter().zip(keys) {
                let renamed = || self.permuted_envelope(envelope, by);
                messages
                    .entry((terms.of_message(&envelope.msg), *key))
                    .or_insert_with(renamed);
            }
        }
        let pairs = usize::try_from(PAIRS_MIN + states / STATES_PER_PAIR).unwrap_or(usize::MAX);
        let size_min = if self.tables.reductions.all_premises {
            usize::MAX
        } else {
            SAMPLE_MIN
        };
        let (size, counts) = (
            size_min.max(pairs / locals.len().max(1)),
            Default::default(),
        );
        let sample = Sample {
            locals,
            size,
            threads,
            counts,
        };
        let mut replies = self.audit_pairs(&sample, &messages, Sent::InSearch);
        for reply in known_replies {
            replies.insert(
                (
                    terms.of_message(&reply.msg),
                    content_hash(Domain::Envelope, &reply),
                ),
                reply,
            );
        }
        self.audit_pairs(&sample, &replies, Sent::AsReply);
        sample.counts.map(AtomicU64::into_inner).into()
    }

    /// Checks each of the actor states with all of the messages, or with a sample. Returns the replies to those of
    /// earlier terms.
    fn audit_pairs(&self, sample: &Sample, messages: &Messages<S>, sent: Sent) -> Messages<S> {
        let Sample {
            locals, threads, ..
        } = sample;
        let Some(terms) = self.terms() else {
            return Messages::<S>::new();
        };
        let to = |actor| {
            messages
                .iter()
                .filter(move |(_, envelope)| envelope.dst == Id::from(actor))
        };
        let inboxes: Vec<Vec<_>> = (0..self.tables.actors)
            .map(|actor| to(actor).collect())
            .collect();
        let begun: BTreeSet<u64> = locals
            .iter()
            .filter_map(|number| self.local(*number).current_term)
            .collect();
        let audit = |number: u32, replies: &mut Messages<S>| {
            let local = self.local(number);
            let (own, inbox) = (terms.of_state(&local.state), &inboxes[local.actor]);
            let later = inbox.partition_point(|((term, _), _)| *term <= own);
            let earlier = inbox.partition_point(|((term, _), _)| *term < own);
            let earlier = if sent == Sent::AsReply {
                later
            } else {
                earlier
            };
            let key = self.tables.locals.key(number);
            for (_, envelope) in sample.of(&inbox[..earlier], key) {
                for reply in self.audit_earlier(local, envelope, sent) {
                    replies.insert(
                        (
                            terms.of_message(&reply.msg),
                            content_hash(Domain::Envelope, &reply),
                        ),
                        reply,
                    );
                }
            }
            for ((term, _), envelope) in sample.of(&inbox[later..], key) {
                self.audit_later(local, envelope, begun.range(own + 1..*term).chain([term]));
            }
        };
        let audit_all = |part: &[u32]| {
            let mut replies = Messages::<S>::new();
            if let Err(panic) =
                catch(|| part.iter().for_each(|number| audit(*number, &mut replies)))
            {
                self.record_disorder("an actor panics at a message of another term", &panic);
            }
            replies
        };
        let mut parts = locals.chunks(locals.len().div_ceil(*threads).max(1));
        let own_part = parts.next().unwrap_or_default();
        std::thread::scope(|scope| {
            let others: Vec<_> = parts.map(|part| scope.spawn(|| audit_all(part))).collect();
            let others = others
                .into_iter()
                .flat_map(|thread| thread.join().expect("panics are caught"));
            audit_all(own_part).into_iter().chain(others).collect()
        })
    }

    /// Checks premise 5 for a message that the search has dropped, and returns the replies.
    pub(super) fn audit_outdated(
        &self,
        local: &Local<S>,
        envelope: &Envelope<Msg<S>>,
    ) -> Vec<Envelope<Msg<S>>> {
        catch(|| self.audit_earlier(local, envelope, Sent::InSearch)).unwrap_or_else(|panic| {
            self.record_disorder("an actor panics at a message of another term", &panic);
            Vec::new()
        })
    }

    /// Checks premise 5 for one pair, and returns the replies.
    fn audit_earlier(
        &self,
        local: &Local<S>,
        envelope: &Envelope<Msg<S>>,
        sent: Sent,
    ) -> Vec<Envelope<Msg<S>>> {
        if sent == Sent::InSearch && !self.is_outdated(local, &envelope.msg) {
            return Vec::new();
        }
        let (after, replies) = self.delivered(local, envelope);
        if after != *local || (sent == Sent::AsReply && !replies.is_empty()) {
            let what = match sent {
                Sent::InSearch => "a message of an earlier term changes an actor",
                Sent::AsReply => {
                    "the reply to a message of an earlier term does more than tell a term"
                }
            };
            self.record_disorder(
                &format!("{what} (message, before, after)"),
                &(envelope, local, after),
            );
        }
        if replies.iter().any(|reply| {
            u64::from(self.properties.of_message(reply)) & self.tables.properties.always != 0
        }) {
            self.record_disorder(
                "the reply to a message of an earlier term violates a property",
                &(envelope, local),
            );
        }
        replies
    }

    /// Checks premises 3 and 4 for one pair. `terms` are those that begin until the message is delivered, its own last.
    fn audit_later<'t>(
        &self,
        local: &Local<S>,
        envelope: &Envelope<Msg<S>>,
        terms: impl Iterator<Item = &'t u64>,
    ) {
        let (after, sent) = self.delivered(local, envelope);
        if after == *local && sent.is_empty() {
            return;
        }
        let of_step = self
            .properties
            .of_step(Id::from(local.actor), &local.state, &after.state);
        if after.state != local.state && u64::from(of_step) & self.tables.properties.always != 0 {
            return self.record_disorder(
                "a step into a later term violates a property",
                &(envelope, local),
            );
        }
        let entered = terms.fold(local.clone(), |local, term| self.entered(&local, *term));
        let (Some(terms), Some(term)) = (self.terms(), entered.current_term) else {
            return;
        };
        if terms.of_state(&after.state) < term {
            let what = "an actor handles a message of a later term, but does not reach it (message, actor)";
            return self.record_disorder(what, &(envelope, local));
        }
        let (real, searched) = (
            (self.entered(&after, term), sent),
            self.delivered(&entered, envelope),
        );
        if real.0 != searched.0 || self.in_order(&real.1) != self.in_order(&searched.1) {
            let what = "a message has another result if its term was entered before (message, actor, without, with)";
            self.record_disorder(what, &(envelope, local, real, searched));
        }
    }

    /// Returns the result of a delivery, whatever the terms are.
    pub(super) fn delivered(&self, local: &Local<S>, envelope: &Envelope<Msg<S>>) -> Transition<S> {
        // The number of the message is not read.
        local
            .react(self.system, Event::Deliver(0), Some(envelope))
            .unwrap_or_else(|| (local.clone(), Vec::new()))
    }

    fn record_disorder(&self, what: &str, details: &dyn Debug) {
        if self.tables.error().is_none() {
            self.tables
                .record_error(Error::NotOrdered(format!("{what}\n  {details:?}")));
        }
    }
}

impl Sample {
    /// Returns at most `size` of the messages, at equal distances. `key` decides which.
    fn of<'m, T>(&self, messages: &'m [T], key: u128) -> impl Iterator<Item = &'m T> + use<'m, T> {
        let distance = messages.len().div_ceil(self.size).max(1);
        let first = usize::try_from(key % distance as u128).unwrap_or(0);
        let chosen = messages.iter().skip(first).step_by(distance);
        self.counts[0].fetch_add(chosen.len() as u64, Ordering::Relaxed);
        self.counts[1].fetch_add(messages.len() as u64, Ordering::Relaxed);
        chosen
    }
}
