//! Dead messages and term order for every Raft node that can tell the [term of a message](super::raft::Raft::term).
//!
//! In one term, a server is first candidate, then leader, then follower, and it may skip each of these. So a message
//! only gets older: see [`Age`]. Implementations differ in the age at which they stop reading it. One ignores a stale
//! request, another refuses it, and a third has the bug that it counts a stale vote.
//!
//! So the ages are learned. The audit records the highest age at which each type of message had an effect, and the
//! search discards older messages. After the search, [`Nodes::correct_lifetimes`] delivers each message to each state
//! that would have discarded it. If one has an effect, the search starts again.
//!
//! That check is complete. Take the first step of an execution in which a discarded message has an effect. The search
//! has taken all steps before it, so it knows both the message and the state of the receiver.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::RwLock;
use raftlab_engine::{Terms, catch_panic};
use stateright::actor::{Envelope, Id, Out};

use super::actor::{MessageOf, happen, number, renamed_message};
use super::raft::{RaftState, Role};
use super::{Event, Node, NodeState, Nodes, Replay};

/// Age of a message: how far its receiver has come, compared with the term of the message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Age {
    EarlierTerm,
    Candidate,
    Leader,
    Follower,
    LaterTerm,
}

impl Age {
    fn of(term: u64, receiver: &RaftState) -> Age {
        match receiver.role {
            _ if receiver.term < term => Age::EarlierTerm,
            _ if receiver.term > term => Age::LaterTerm,
            Role::Candidate => Age::Candidate,
            Role::Leader => Age::Leader,
            Role::Follower | Role::PreCandidate => Age::Follower,
        }
    }
}

/// The ages at which messages still have an effect, as far as they are known.
#[derive(Default)]
pub(super) struct Lifetimes {
    /// Highest such age by the type of the message. Other types are never dead.
    by_type: RwLock<BTreeMap<String, Age>>,
    /// True if a node has made messages younger, for example by losing its term in a restart.
    went_back: AtomicBool,
    /// True if no message is dead for that reason. It does not change during a search.
    are_endless: AtomicBool,
}

impl Lifetimes {
    /// Notes whether a step of a node makes messages younger.
    pub fn record_step(&self, before: &RaftState, after: &RaftState) {
        if Age::of(before.term, after) < Age::of(before.term, before) {
            self.went_back.store(true, Relaxed);
        }
    }
}

impl<N: Node> Nodes<N> {
    fn lifetimes(&self) -> &Lifetimes {
        &self.actor().lifetimes
    }

    /// Notes that a message had an effect on a node with this view.
    pub(super) fn record_effect(&self, view: &N::View, message: &MessageOf<N>) {
        let Some((raft, term)) = self.actor().raft.zip((self.actor().term)(&message.value)) else {
            return;
        };
        let age = Age::of(term, &raft(view));

        let mut by_type = self.lifetimes().by_type.write();
        let highest = by_type
            .entry(message.first_word().to_string())
            .or_insert(age);
        *highest = age.max(*highest);
    }

    /// Returns whether a message is older than any of its type that had an effect.
    pub(super) fn is_too_old(&self, state: &NodeState<N>, message: &MessageOf<N>) -> bool {
        let Some((raft, term)) = state.raft.as_ref().zip((self.actor().term)(&message.value))
        else {
            return false;
        };
        let lifetimes = self.lifetimes();
        if lifetimes.are_endless.load(Relaxed) {
            return false;
        }

        let highest = lifetimes.by_type.read().get(message.first_word()).copied();
        highest.is_some_and(|highest| Age::of(term, raft) > highest)
    }

    /// Returns whether a node ignores the messages that were dropped because of [`Node::is_dead`]. Messages that are too
    /// old are skipped here: [`Nodes::correct_lifetimes`] tests them.
    pub(super) fn ignores_declared_dead(
        &self,
        id: Id,
        state: &NodeState<N>,
        dropped: &[&Envelope<MessageOf<N>>],
    ) -> bool {
        // If a node has made messages younger, a message that was dropped as too old may have an effect again. That
        // must not be reported as an error: `correct_lifetimes` will have the search repeated without lifetimes anyway.
        let Lifetimes {
            by_type,
            went_back,
            are_endless,
        } = self.lifetimes();
        if went_back.load(Relaxed) && !are_endless.load(Relaxed) && !by_type.read().is_empty() {
            return true;
        }

        let mut unchanged = None;
        for Envelope { src, msg, .. } in dropped {
            if self.is_too_old(state, msg) {
                continue;
            }
            unchanged = self.deliver_without_effect(id, state, unchanged, number(*src), msg);
            if unchanged.is_none() {
                return false;
            }
        }
        true
    }

    /// Delivers a message to the node in `state`, and returns that node if the message had no effect. `unchanged` is the
    /// result of the previous delivery, which saves replaying the node's past.
    fn deliver_without_effect(
        &self,
        id: Id,
        state: &NodeState<N>,
        unchanged: Option<N>,
        from: u64,
        message: &MessageOf<N>,
    ) -> Option<N> {
        let deliver = || {
            let node = unchanged.unwrap_or_else(|| self.actor().restore(id, state));
            let message = message.clone();
            let (node, sent) = happen(node, &Event::Deliver { from, message });
            (sent.is_empty() && node.view() == state.view).then_some(node)
        };
        catch_panic(deliver).ok().flatten()
    }

    /// Tests that each of the `states` ignores those of the `messages` that count as too old for it. Extends the
    /// lifetimes that prove too short, and returns whether there were any, so that the search must be repeated.
    pub(super) fn correct_lifetimes(
        &self,
        states: &[(Id, &NodeState<N>)],
        messages: &[&Envelope<MessageOf<N>>],
    ) -> bool {
        if states.is_empty() || self.lifetimes().by_type.read().is_empty() {
            return false;
        }

        // If messages can get younger, none may be dropped for its age, so all lifetimes become endless. The search
        // must be repeated unless they were endless already.
        if self.lifetimes().went_back.load(Relaxed) {
            let were_endless = self.lifetimes().are_endless.swap(true, Relaxed);
            return !were_endless;
        }
        // With symmetry, the search knows each message under only some of its names, so all renamings are collected.
        let mut inboxes = BTreeMap::<Id, BTreeSet<_>>::new();
        for by in &self.symmetries {
            for Envelope { src, dst, msg } in messages {
                let renamed = (number(by.of(*src)), renamed_message::<N>(msg, by));
                inboxes.entry(by.of(*dst)).or_default().insert(renamed);
            }
        }

        let mut tested = BTreeSet::new();
        let mut was_wrong = false;
        for (id, state) in states {
            // States with the same view behave alike, so one of them is enough.
            if !tested.insert((*id, state.key)) {
                continue;
            }

            let mut unchanged = None;
            for (from, message) in inboxes.get(id).into_iter().flatten() {
                if !self.is_too_old(state, message) {
                    continue;
                }
                unchanged = self.deliver_without_effect(*id, state, unchanged, *from, message);
                if unchanged.is_none() {
                    self.record_effect(&state.view, message);
                    was_wrong = true;
                }
            }
        }
        was_wrong
    }
}

impl<N: Node> Terms<Replay<N>> for Nodes<N> {
    fn of_state(&self, state: &NodeState<N>) -> u64 {
        state.raft.as_ref().map_or(0, |raft| raft.term)
    }

    fn of_message(&self, message: &MessageOf<N>) -> u64 {
        (self.actor().term)(&message.value).unwrap_or(0)
    }

    fn enter(&self, id: Id, state: &mut Cow<NodeState<N>>, term: u64, out: &mut Out<Replay<N>>) {
        if let Some(message) = (self.newer_term)(term)
            && self.of_state(state) < term
        {
            let event = Event::Deliver {
                from: 0,
                message: super::actor::message::<N>(message),
            };
            self.actor().step(id, state, &event, out);
        }

        // The elections of earlier terms are over, so the record can forget which of them the node has won.
        state.to_mut().record.led.retain(|led| *led >= term);
    }

    /// Returns true: lifetimes decide which messages are dropped. Many nodes refuse a stale request with a reply that
    /// a later leader acts on, which would break premise 5.
    fn outlives_term(&self, _: &MessageOf<N>) -> bool {
        true
    }
}
