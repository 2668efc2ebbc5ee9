//! The notes beside a verdict: the assumptions that it rests on, and how it differs from stateright's.

use std::fmt;

use crate::api::exploration::Explorable;
use crate::api::report::{Claim, Limit, PANIC, Report};

/// Something that the exploration took for granted. `VERIFIED` says nothing about a system in which it is false.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Assumption {
    /// No message is lost. Not listed where the properties cannot tell a loss from an endless delay.
    NoLoss,
    /// No message arrives more often than it was sent.
    NoDuplicates,
    /// Messages from one actor to another arrive in the order in which they were sent.
    InOrder,
    /// A message to a crashed actor is not lost, but waits for its restart.
    MessagesAwaitRestart,
    /// A crashed actor does not stay down.
    ActorsRestart,
    /// A timer or input that has no effect does not count towards its limit, so it can happen again when it has one.
    IgnoredInputsRepeat,
    /// The default fairness of actors: no message, timer or input waits forever.
    FairActors,
    /// The default fairness of a plain model: it does not stop while it can move.
    NoStop,
    /// The fairness of [`Exploration::fairness`](crate::Exploration::fairness).
    DeclaredFairness,
    /// No property depends on the delivery of a message that its receiver ignores: see
    /// [`Exploration::take_ignored_deliveries`](crate::Exploration::take_ignored_deliveries).
    IgnoredDeliveries {
        /// Number of steps within which this was tested, if it was.
        tested_depth: Option<u32>,
    },
    /// Actors that were declared interchangeable behave alike. That was tested on a sample of the steps.
    Symmetry,
    /// The premises of [term order](crate::Terms) hold. They were tested on a sample.
    TermOrder {
        /// Number of pairs of an actor state and a message that were tested.
        tested: u64,
        /// Number of all such pairs.
        all: u64,
    },
    /// Nodes with equal views behave alike. That was tested on random executions.
    Views {
        /// Number of these executions.
        executions: u64,
    },
    /// A read need not see a command beyond this index. Only listed if one was committed.
    EarlyCommands {
        /// The index.
        through: u32,
    },
    /// The network of an `ActorModel` is the one that stateright models. [`explore_model`](crate::explore_model) cannot
    /// see which kind that is, nor test it as [`explore`](crate::explore) does.
    ActorsAsPlain,
    /// States of a plain model with equal hashes are equal. That was tested on a sample.
    EqualHashes {
        /// Number of hashes of which the sample had one.
        one_in: u64,
    },
    /// States with the same [representative](crate::Exploration::representative) behave alike.
    Representatives,
    /// The [`model_id`](crate::Exploration::model_id) covers everything that can have changed since the checkpoint.
    SameModel,
}

/// A deliberate difference from stateright that applies to an exploration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Difference {
    /// `eventually` is decided on all fair executions, not only on paths that end.
    FairExecutions,
    /// A path that a boundary cuts off does not violate `eventually`.
    CutOffPaths,
    /// The delivery of a message that its receiver ignores is a step.
    IgnoredDeliveries,
    /// A duplicating network need not deliver a message again, so states record which ones have arrived.
    OptionalDuplicates,
    /// States in which different actors have a timer or a random choice are distinct. stateright's hash can merge them.
    OwnersOfTimers,
    /// The states at the depth limit are checked.
    LastLevel,
    /// A panic is a violation with a path.
    Panics,
}

impl fmt::Display for Assumption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Assumption::NoLoss => "no message is lost",
            Assumption::NoDuplicates => "no message is duplicated",
            Assumption::InOrder => "messages from one sender to one receiver arrive in order",
            Assumption::MessagesAwaitRestart => "a message to a crashed actor waits for its restart",
            Assumption::ActorsRestart => "every crashed actor restarts",
            Assumption::IgnoredInputsRepeat => "an input without an effect does not count towards its limit",
            Assumption::FairActors => "no message, timer or input waits forever",
            Assumption::NoStop => "the model does not stop while it can move",
            Assumption::DeclaredFairness => "the declared `fairness` holds",
            Assumption::IgnoredDeliveries { tested_depth: None } => {
                "no property depends on deliveries that are ignored (not tested)"
            }
            Assumption::IgnoredDeliveries { tested_depth: Some(depth) } => {
                return write!(
                    f,
                    "no property depends on deliveries that are ignored\n(tested for {depth} steps; \
                     `take_ignored_deliveries(true)` tests all)"
                );
            }
            Assumption::Symmetry => "interchangeable actors behave alike (tested on a sample)",
            Assumption::TermOrder { tested, all } => {
                return write!(f, "the assumptions of term order (tested in {tested} of {all} cases)");
            }
            Assumption::Views { executions } => {
                return write!(f, "nodes with equal views behave alike (tested in {executions} executions)");
            }
            Assumption::EarlyCommands { through } => {
                return write!(f, "no read misses a command after index {through} (not tested)");
            }
            Assumption::ActorsAsPlain => {
                "stateright's network, in which an ignored message can stay in flight\n\
                 (`explore` tests whether that matters)"
            }
            Assumption::EqualHashes { one_in: 1 } => "states with equal hashes are equal (tested since the checkpoint)",
            Assumption::EqualHashes { one_in } => {
                return write!(f, "states with equal hashes are equal (tested for 1 hash in {one_in})");
            }
            Assumption::Representatives => "states with the same representative behave alike",
            Assumption::SameModel => "the `model_id` covers every change since the checkpoint",
        })
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Difference::FairExecutions => "`eventually` covers endless and stalled executions",
            Difference::CutOffPaths => "a path that a boundary cuts off is no violation",
            Difference::IgnoredDeliveries => "a message that is ignored counts as delivered",
            Difference::OptionalDuplicates => "a message that has arrived need not arrive again",
            Difference::OwnersOfTimers => "states differ by which actor has a timer or choice",
            Difference::LastLevel => "the states at the depth limit are checked",
            Difference::Panics => "a panic is a violation, with a path",
        })
    }
}

impl<S: Explorable> Report<S> {
    /// Adds the notes that apply to every kind of model. `fairness` is the exploration's assumption about fairness,
    /// which is listed only if a property depends on it.
    pub(crate) fn add_common_notes(&mut self, fairness: Assumption) {
        let has_claim = |wanted| self.properties.iter().any(|(_, claim)| *claim == wanted);
        let has_eventually = has_claim(Claim::Eventually);
        if has_eventually || has_claim(Claim::NoDeadlock) {
            self.assumptions.push(fairness);
        }

        let is_eventually_cut_off = self
            .cut_off
            .iter()
            .any(|(name, _)| self.properties.contains(&(name, Claim::Eventually)));
        let differences = [
            (Difference::FairExecutions, has_eventually),
            (Difference::CutOffPaths, is_eventually_cut_off),
            (Difference::LastLevel, self.limit == Some(Limit::Depth)),
            (Difference::Panics, self.discovery(PANIC).is_some()),
        ];
        self.differences.extend(applicable(differences));
    }

    /// Returns the notes as lines of text. A violation is real whatever was assumed, so it has no assumptions.
    pub(crate) fn note_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.is_repeated {
            lines.push(
                "searched again from the start, in case the model has changed: see `model_id`"
                    .into(),
            );
        }

        if self.is_complete() && self.violations().next().is_none() {
            for assumption in &self.assumptions {
                lines.push(format!("assumes: {assumption}").replace('\n', "\n           "));
            }
        }
        lines.extend(
            self.differences
                .iter()
                .map(|difference| format!("unlike stateright: {difference}")),
        );
        lines
    }
}

/// Returns the notes whose condition is true.
pub(crate) fn applicable<T>(notes: impl IntoIterator<Item = (T, bool)>) -> impl Iterator<Item = T> {
    notes
        .into_iter()
        .filter_map(|(note, applies)| applies.then_some(note))
}
