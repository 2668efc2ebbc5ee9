//! Term order for one model: which steps wait, which messages are dropped, and whether the premises hold.
//!
//! [`Terms`] explains the reduction, and numbers its premises.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_common::panics::catch;
use stateright::actor::{Actor, Envelope, Id};

use super::TypedModel;
use crate::api::error::Error;
use crate::api::reductions::Terms;
use crate::api::system::{Msg, System};
use crate::compile::local::{Event, Local, Origin, Transition};
use crate::search::facts::PropertySet;
use crate::store::hash::{Domain, content_hash};

/// Number of pairs of an actor state and a message of another term that even the smallest search may check.
const PAIRS_MIN: u64 = 10_000;
/// Number of states of the search for which one more pair is checked. A pair costs about as much as two states.
const STATES_PER_PAIR: u64 = 32;
/// Minimum number of messages of other terms that each actor state is checked with.
const SAMPLE_MIN: usize = 4;

/// Messages by their term and their content hash. The order does not depend on threads.
type Messages<S> = BTreeMap<MessageKey, Envelope<Msg<S>>>;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MessageKey {
    term: u64,
    hash: u128,
}

/// Origin of the messages that the premises are checked with.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sent {
    /// Messages that the search has sent. It has delivered them in their own term.
    InSearch,
    /// Replies to messages of earlier terms. The search has neither sent nor delivered them.
    AsReply,
}

impl Sent {
    /// Splits an `inbox`, whose messages are sorted by their terms, into those before and after the term of its actor.
    ///
    /// Messages of the actor's own term are left out if the search has delivered them. Otherwise they count as earlier.
    fn split<M>(self, inbox: &[(u64, M)], actor_term: u64) -> [&[(u64, M)]; 2] {
        let later_start = inbox.partition_point(|(term, _)| *term <= actor_term);
        let earlier_end = match self {
            Sent::InSearch => inbox.partition_point(|(term, _)| *term < actor_term),
            Sent::AsReply => later_start,
        };
        [&inbox[..earlier_end], &inbox[later_start..]]
    }
}

/// The actor states to check, and how.
struct Sample {
    locals: Vec<u32>,
    /// Number of messages of earlier terms for each actor state, and of later ones.
    messages_per_state: usize,
    threads: usize,
    /// Number of pairs of an actor state and a message that were checked.
    checked_pairs: AtomicU64,
    all_pairs: AtomicU64,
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
        let term = self.terms()?.of_state(&local.state);
        (Some(term) > local.current_term).then_some(term)
    }

    /// Returns whether an event belongs to a later term than the current one.
    pub fn is_too_early(&self, local: &Local<S>, event: Event) -> bool {
        let Some(terms) = self.terms() else {
            return false;
        };
        let message_term = self
            .envelope_of(event)
            .map(|envelope| terms.of_message(&envelope.msg));
        self.waits_for(local).is_some() || message_term > local.current_term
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
        let of_step = if before.state == after.state {
            0
        } else {
            self.properties
                .of_step(Id::from(after.actor), &before.state, &after.state)
        };

        let local = self.local_number(after, Origin::Reaction(number, Event::Enter(term)));
        self.tables.record_step(number, local);
        (local, of_step | self.tables.locals.get(local).findings)
    }

    /// Returns an actor state after it has entered a term, and checks that it does so without sending.
    fn entered(&self, before: &Local<S>, term: u64) -> Local<S> {
        let (after, sent) = before
            .react(self.system, Event::Enter(term), None)
            .expect("entering is a step");

        let terms = self.terms().expect("a search in term order");
        let expected = term.max(terms.of_state(&before.state));
        if terms.of_state(&after.state) != expected || !sent.is_empty() {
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
    /// Checks premises 1 and 2 for a step in the current term, or for the start of an actor. `has_observation` is true
    /// if the step has an [observation](System::observation).
    pub fn audit_order(&self, (after, sent): &Transition<S>, has_observation: bool) {
        let (Some(terms), Some(current)) = (self.terms(), after.current_term) else {
            return;
        };

        let reached = terms.of_state(&after.state);
        if reached < current {
            self.record_disorder(&format!("an actor falls back from term {current}"), after);
        }

        let has_other_term = |envelope: &&Envelope<Msg<S>>| {
            let term = terms.of_message(&envelope.msg);
            term != current && term != reached
        };
        if let Some(other) = sent.iter().find(has_other_term) {
            self.record_disorder("an actor sends a message of another term", &(after, other));
        }

        if has_observation {
            self.record_disorder("budgets depend on what an actor has observed", after);
        }
    }

    /// Tests the deliveries that a search in term order leaves out: those of a message to an actor in another term.
    /// Premises 3 and 4 say that a message of a later term is ignored, or acts as if the actor had entered that term
    /// first. Premise 5 says that a message of an earlier term changes no actor, and that a reply to such a message at
    /// most makes its receiver enter a term.
    ///
    /// `states` is the size of the search, which decides how many pairs of an actor state and a message are tested.
    /// Returns the number of tested pairs, and the number of all pairs.
    ///
    /// `known_replies` are replies to messages of earlier terms that [`Self::test_dropped`] has already found. They are
    /// passed in because a sample of the pairs could miss them.
    pub fn audit_other_terms(
        &self,
        states: u64,
        threads: usize,
        known_replies: Vec<Envelope<Msg<S>>>,
    ) -> (u64, u64) {
        let Some(terms) = self.terms() else {
            return (0, 0);
        };
        let tables = &self.tables;

        // Of the actor states that are equal up to renaming, only one is checked. That is enough, because it is checked
        // against every renaming of the messages.
        let locals = self.representatives();

        // Collect every message of the search, under every renaming.
        let mut messages = Messages::<S>::new();
        for number in 0..tables.envelopes.len() {
            let envelope = self.envelope(number);
            let term = terms.of_message(&envelope.msg);
            for (by, &hash) in tables.group.iter().zip(&tables.envelopes.get(number).keys) {
                let renamed = || self.permuted_envelope(envelope, by);
                messages
                    .entry(MessageKey { term, hash })
                    .or_insert_with(renamed);
            }
        }

        // A larger search may spend more time on the test. The pairs are divided evenly among the actor states.
        let pairs_max = usize::try_from(PAIRS_MIN + states / STATES_PER_PAIR).unwrap_or(usize::MAX);
        let messages_per_state = if tables.reductions.all_premises {
            usize::MAX
        } else {
            SAMPLE_MIN.max(pairs_max / locals.len().max(1))
        };
        let sample = Sample {
            locals,
            messages_per_state,
            threads,
            checked_pairs: AtomicU64::new(0),
            all_pairs: AtomicU64::new(0),
        };

        // First test the messages of the search. Actors may reply to those of earlier terms. The search has never seen
        // such replies, so a second pass tests them too. No third pass is needed: a reply to a reply breaks premise 5.
        let mut replies = self.audit_pairs(terms, &sample, &messages, Sent::InSearch);
        for reply in known_replies {
            replies.insert(MessageKey::of(terms, &reply), reply);
        }
        self.audit_pairs(terms, &sample, &replies, Sent::AsReply);

        (
            sample.checked_pairs.into_inner(),
            sample.all_pairs.into_inner(),
        )
    }

    /// Delivers to each actor state of the `sample` all or some of the `messages` of other terms, and records an error
    /// if a delivery breaks a premise of term order. `sent` says whether these messages come from the search, or are
    /// replies from an earlier call. Returns the replies that the actors send to messages of earlier terms.
    fn audit_pairs(
        &self,
        terms: &dyn Terms<S::Actor>,
        sample: &Sample,
        messages: &Messages<S>,
        sent: Sent,
    ) -> Messages<S> {
        // The messages to each actor, sorted by term.
        let mut inboxes = vec![Vec::new(); self.tables.actors];
        for (key, envelope) in messages {
            if let Some(inbox) = inboxes.get_mut(usize::from(envelope.dst)) {
                inbox.push((key.term, envelope));
            }
        }

        // The search does not begin every term, but only those for which an actor has waited. Collect the terms that it
        // has begun.
        let begun_terms: BTreeSet<u64> = sample
            .locals
            .iter()
            .filter_map(|number| self.local(*number).current_term)
            .collect();

        // Check one actor state. A message of an earlier term must not change it (premise 5). A message of a later term
        // must be ignored, or act as if the actor had first entered each begun term up to that one (premises 3 and 4).
        let audit = |number: u32, replies: &mut Messages<S>| {
            let local = self.local(number);
            let actor_term = terms.of_state(&local.state);
            let [earlier, later] = sent.split(&inboxes[local.actor], actor_term);

            // The state's hash selects the sample, so that different states are tested with different messages.
            let key = self.tables.locals.key(number);
            for (_, envelope) in sample.choose(earlier, key) {
                for reply in self.audit_earlier(local, envelope, sent) {
                    replies.insert(MessageKey::of(terms, &reply), reply);
                }
            }
            for (term, envelope) in sample.choose(later, key) {
                let between = begun_terms.range(actor_term + 1..*term);
                self.audit_later(local, envelope, between.chain([term]));
            }
        };

        // Each thread checks a part of the actor states. A panic in the actor's code counts as a broken premise.
        let audit_part = |part: &[u32]| {
            let mut replies = Messages::<S>::new();
            let audited = catch(|| {
                for &number in part {
                    audit(number, &mut replies);
                }
            });
            if let Err(panic) = audited {
                self.record_disorder("an actor panics at a message of another term", &panic);
            }
            replies
        };
        sample
            .in_parallel(audit_part)
            .into_iter()
            .flatten()
            .collect()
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

        replies
    }

    /// Tests that a search in term order loses nothing by delaying a message of a later term (premises 3 and 4).
    ///
    /// A real actor can receive the message at once. The search first makes the actor enter the `terms_to_enter`, in
    /// order, of which the last is the message's own. Records an error if the two ways end differently.
    fn audit_later<'t>(
        &self,
        local: &Local<S>,
        envelope: &Envelope<Msg<S>>,
        terms_to_enter: impl Iterator<Item = &'t u64>,
    ) {
        // Premise 3 allows an actor to ignore the message, and then there is nothing more to check.
        let (after, sent) = self.delivered(local, envelope);
        if after == *local && sent.is_empty() {
            return;
        }

        // The search never takes this step, so the properties of steps are evaluated here.
        let of_step = self
            .properties
            .of_step(Id::from(local.actor), &local.state, &after.state);
        if after.state != local.state && self.violates(of_step) {
            return self.record_disorder(
                "a step into a later term violates a property",
                &(envelope, local),
            );
        }

        // Premise 3: a message that has an effect takes the actor to its term.
        let mut entered_first = local.clone();
        for &term in terms_to_enter {
            entered_first = self.entered(&entered_first, term);
        }
        let (Some(terms), Some(term)) = (self.terms(), entered_first.current_term) else {
            return;
        };
        if terms.of_state(&after.state) < term {
            let what = "an actor handles a message of a later term, but does not reach it (message, actor)";
            return self.record_disorder(what, &(envelope, local));
        }

        // Premise 4: the search enters the term before the delivery, while a real actor enters it through the delivery.
        // Both must end in the same state, and send the same messages. `after` has reached the term already, but only
        // `entered` sets `current_term` and forgets data of earlier terms, so the comparison needs it on both sides.
        let real = (self.entered(&after, term), sent);
        let searched = self.delivered(&entered_first, envelope);
        let (real_after, real_sent) = &real;
        let (searched_after, searched_sent) = &searched;
        if real_after != searched_after || self.in_order(real_sent) != self.in_order(searched_sent)
        {
            let what = "a message has another result if its term was entered before (message, actor, without, with)";
            self.record_disorder(what, &(envelope, local, real, searched));
        }
    }

    /// Returns the result of a delivery, whatever the terms are.
    pub(super) fn delivered(&self, local: &Local<S>, envelope: &Envelope<Msg<S>>) -> Transition<S> {
        // `react` takes the message from the envelope and ignores its number, so 0 is a placeholder.
        local
            .react(self.system, Event::Deliver(0), Some(envelope))
            .unwrap_or_else(|| (local.clone(), Vec::new()))
    }

    /// Returns whether these findings include the violation of an `always` property.
    fn violates(&self, findings: u32) -> bool {
        PropertySet::from(findings).intersects(self.tables.properties.always)
    }

    fn record_disorder(&self, what: &str, details: &dyn Debug) {
        if self.tables.error().is_none() {
            self.tables
                .record_error(Error::NotOrdered(format!("{what}\n  {details:?}")));
        }
    }
}

impl MessageKey {
    fn of<A: Actor>(terms: &dyn Terms<A>, envelope: &Envelope<A::Msg>) -> MessageKey {
        MessageKey {
            term: terms.of_message(&envelope.msg),
            hash: content_hash(Domain::Envelope, envelope),
        }
    }
}

impl Sample {
    /// Splits the actor states into one part for each thread, and returns the result of `audit` for each part.
    fn in_parallel<R: Send>(&self, audit: impl Fn(&[u32]) -> R + Sync) -> Vec<R> {
        let part_size = self.locals.len().div_ceil(self.threads).max(1);
        let mut parts = self.locals.chunks(part_size);
        let own_part = parts.next().unwrap_or_default();

        std::thread::scope(|scope| {
            let threads: Vec<_> = parts.map(|part| scope.spawn(|| audit(part))).collect();
            let mut results = vec![audit(own_part)];
            for thread in threads {
                results.push(thread.join().expect("panics are caught"));
            }
            results
        })
    }

    /// Returns at most `messages_per_state` of the messages, at equal distances. `key` decides which.
    fn choose<'m, T>(
        &self,
        messages: &'m [T],
        key: u128,
    ) -> impl Iterator<Item = &'m T> + use<'m, T> {
        let distance = messages.len().div_ceil(self.messages_per_state).max(1);
        let first = usize::try_from(key % distance as u128).unwrap_or(0);
        let chosen = messages.iter().skip(first).step_by(distance);
        self.checked_pairs
            .fetch_add(chosen.len() as u64, Ordering::Relaxed);
        self.all_pairs
            .fetch_add(messages.len() as u64, Ordering::Relaxed);
        chosen
    }
}
