//! Two reductions that visit fewer states, but give the same verdicts: [`Reductions`] and [`Terms`].

use std::borrow::Cow;

use serde::Serialize;
use stateright::actor::{Actor, Id, LossyNetwork, Network, Out};

use crate::api::system::System;

/// Reductions that change the paths of a search, and therefore its counts. None is used by default.
///
/// They need a duplicating network without explicit losses, and a system without a boundary, a history, a
/// [last message](System::remembers_last_message) or a property of whole states.
/// Otherwise they are not used:
/// [`Report::reductions`](crate::Report::reductions) says which were.
///
/// A violation is reported only after it was found again without them, near the path on which they found it. That
/// path is real, but it may not be the shortest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize)]
pub struct Reductions {
    /// Delivers at once every message that changes no actor and only causes replies, such as a request that is
    /// refused or repeated.
    ///
    /// In a duplicating network, more messages in flight never disable a step. So each combination of actor states is
    /// still reached, and no other one. Only the states in which some of these replies are missing are left out.
    pub replies_at_once: bool,
    /// Searches one term after another, and forgets the earlier ones. The system must declare its [`Terms`].
    pub term_order: bool,
    /// Checks the [premises of term order](Terms#premises-that-the-engine-checks) on every step that the search leaves
    /// out, not on a sample. That can take several times as long as the search.
    pub all_premises: bool,
}

/// The terms of a protocol, which others call ballots, rounds, views or epochs.
///
/// # The reduction
///
/// Give each step the higher of two terms: that of its actor before it, and that of the message that it receives. If
/// premises 1 to 3 hold, a stable sort of an execution by this term is an execution too, and each actor takes the same
/// steps in it. This is *communication closure* (Damian, Drăgoi, Militaru and Widder, CAV 2019).
///
/// So the search has a current term, and takes only its steps. An actor that raises its own term waits. When one waits,
/// the next term can begin. Then all actors [`enter`](Terms::enter) it together, and the messages of earlier terms are
/// dropped. States that differ only in their past become one. Premises 4 and 5 say that nothing is lost that way.
///
/// This adds executions, in which an actor knows of a term that no message has told it. They cause no false alarm,
/// because a violation is confirmed without the reduction.
///
/// # Premises that the engine checks
///
/// 1. An actor's term never falls.
/// 2. A message has the term of the step that sends it, or that of its sender after the step.
/// 3. An actor ignores a message of a later term, or reaches that term.
/// 4. It makes no difference whether it has [entered](Terms::enter) that term before the message arrives.
/// 5. A message of an earlier term changes no actor. A reply to it at most makes its receiver enter a term.
///
/// The first two are checked at every step. The others are about steps that the search leaves out, and are checked
/// after it. That a dropped message changes no actor is checked in every case, like [`System::is_dead`]. The rest is
/// checked on pairs of an actor state and a message of another term: on all pairs in a small search, and on a sample
/// for each actor state in a large one.
/// [`Report::premise_pairs`](crate::Report::premise_pairs) has the counts. A broken
/// premise ends the search with [`Error::NotOrdered`](crate::Error::NotOrdered), and so does a property of steps
/// that such a pair violates.
///
/// **Caveat.** A sample can miss a mistake that only very few pairs show. [`Reductions::all_premises`] checks them all.
///
/// # Premises that the system must argue
///
/// - Budgets only count events, in any order. Clocks do not.
/// - A property that is violated when some actors are in earlier terms is also violated after they have entered the
///   current one, or it already was at the end of their own. A property that compares moments in real time at
///   different actors, as linearizability does, is not of this kind.
/// - What `enter` forgets, actors never read.
pub trait Terms<A: Actor>: Sync {
    /// Returns the term of an actor.
    fn of_state(&self, state: &A::State) -> u64;

    /// Returns the term of a message.
    fn of_message(&self, message: &A::Msg) -> u64;

    /// Moves an actor to `term`, as if a message had told it of that term, unless it has reached it. May set timers and choices,
    /// but must not send.
    ///
    /// In either case, it should also forget whatever only properties read, if that no longer matters from `term` on.
    fn enter(&self, id: Id, state: &mut Cow<A::State>, term: u64, out: &mut Out<A>);

    /// Returns whether a message can have an effect in later terms. It is then never dropped, and premise 5 does not
    /// apply to it.
    fn outlives_term(&self, _message: &A::Msg) -> bool {
        false
    }
}

impl Reductions {
    /// Both reductions.
    pub const ALL: Reductions = Reductions {
        replies_at_once: true,
        term_order: true,
        all_premises: false,
    };

    /// Only [`replies_at_once`](Reductions::replies_at_once).
    pub const REPLIES: Reductions = Reductions {
        term_order: false,
        ..Reductions::ALL
    };

    /// None of these, which is the default. Symmetry, and what a system itself leaves out, do not depend on them.
    pub const NONE: Reductions = Reductions {
        replies_at_once: false,
        ..Reductions::REPLIES
    };

    /// Returns whether at least one reduction is chosen.
    pub fn any(self) -> bool {
        self.replies_at_once || self.term_order
    }

    /// Returns those of the reductions that `system` allows. `reads_states` is true if a property reads whole states.
    pub(crate) fn possible_for<S: System>(self, system: &S, reads_states: bool) -> Reductions {
        let model = system.model();
        let Network::UnorderedDuplicating(first_messages, _) = &model.init_network else {
            return Reductions::default();
        };
        let reads_messages = reads_states
            || system.has_boundary()
            || system.records_history()
            || system.remembers_last_message();
        let is_possible = !reads_messages && model.lossy_network == LossyNetwork::No;
        // Term order reorders steps, so it rules out crashes: stateright limits how many actors are down at once, and
        // that number depends on the order of steps.
        let allows_term_order =
            system.terms().is_some() && model.max_crashes == 0 && first_messages.is_empty();
        Reductions {
            replies_at_once: self.replies_at_once && is_possible,
            term_order: self.term_order && is_possible && allows_term_order,
            ..self
        }
    }
}
