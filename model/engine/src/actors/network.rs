//! The assumptions that a verdict about actors makes about their network, and the test of one of them.
//!
//! **Problem.** In an unordered network, stateright does not deliver a message that its receiver would ignore: the
//! message stays in flight. The actors reach the same states as if it had arrived, and the search is much smaller. But a
//! property that reads the network or the history, or a boundary that counts messages, can tell the difference.
//!
//! **Idea.** Search as stateright does. Then search again with these deliveries, and report the violations that only
//! this search finds. It can be far larger than the first one, so it is limited, and the verdict says if it was cut short.
//!
//! Liveness always depends on these deliveries, so its search takes them from the start: see [`Ignored`].

use std::sync::atomic::Ordering;

use stateright::actor::ActorModelAction;

use crate::api::error::Error;
use crate::api::exploration::{Explorable, Exploration};
use crate::api::notes::{Assumption, Difference, applicable};
use crate::api::report::Report;
use crate::api::settings::Settings;
use crate::api::system::{Action, Erased, System};
use crate::compile::inbox::{Ignored, NetworkKind};
use crate::compile::typed::TypedModel;

/// Number of states that the second search visits at least, if there are so many.
const SECOND_SEARCH_STATES: u64 = 5_000;
/// Number of states of the first search for which the second one may visit one more.
const SECOND_SEARCH_SHARE: u64 = 32;

impl<S: System> Exploration<'_, S> {
    /// Sets whether the delivery of a message that its receiver ignores is a step, also in an unordered network. The
    /// step uses up the message, and the history records it. stateright leaves the message in flight instead. Among
    /// safety properties, only those that read the network or the history, or depend on a boundary, can tell.
    ///
    /// By default, the engine searches as stateright does, and counts the same states. If a property could tell, it
    /// then searches again with these steps: completely if that takes at most 5,000 states, and otherwise for as many
    /// levels as have about 3 % of the states of the first search. The verdict then lists an [`Assumption`].
    ///
    /// In a duplicating network, a violation of the second search may only show that the history has recorded a duplicate.
    /// The search then ends with [`Error::IgnoredDuplicates`], which asks you to choose.
    ///
    /// `true` takes these steps in the whole search. `false` leaves out the second search. For liveness properties, an
    /// ignored message is always used up.
    #[must_use]
    pub fn take_ignored_deliveries(mut self, takes: bool) -> Self {
        self.settings.takes_ignored = Some(takes);
        self
    }

    /// Adds to a report what its search has assumed about the network, and how it has differed from stateright's.
    pub(super) fn add_network_notes(&self, model: &TypedModel<Erased<S>>, report: &mut Report<S>) {
        let tables = &model.tables;
        let is_liveness = tables.properties.needs_graph();
        let is_ordered = tables.network == NetworkKind::Queues;
        let reads_states = tables.properties.reads_states();
        let has_messages = tables.envelopes.len() > 0;
        let may_crash = tables.max_crashes > 0;

        // An action that has a budget does not use it when the actor ignores the action.
        let mut all_no_ops =
            (0..tables.summaries.len()).flat_map(|number| &tables.summaries.get(number).no_ops);
        let has_free_inputs = all_no_ops.any(|no_ops| no_ops.cause.is_some());

        // The search covers endless delays, which usually look the same as losses. The two differ only if the message
        // must arrive eventually, if others queue behind it, or if a property or the boundary can see it.
        let loss_matters = is_liveness || is_ordered || reads_states || tables.has_boundary;
        let assumes_no_loss = has_messages && !tables.lossy && loss_matters;
        report.assumptions.extend(applicable([
            (Assumption::NoLoss, assumes_no_loss),
            (
                Assumption::NoDuplicates,
                has_messages && tables.network != NetworkKind::Set,
            ),
            (Assumption::InOrder, has_messages && is_ordered),
            (
                Assumption::MessagesAwaitRestart,
                assumes_no_loss && may_crash,
            ),
            (
                Assumption::ActorsRestart,
                is_liveness && may_crash && self.fairness.is_none(),
            ),
            (
                Assumption::IgnoredInputsRepeat,
                is_liveness && has_free_inputs,
            ),
        ]));

        let has_ignored = tables.has_ignored.load(Ordering::Relaxed);
        report.differences.extend(applicable([
            (
                Difference::IgnoredDeliveries,
                has_ignored && tables.ignored != Ignored::Skipped,
            ),
            (
                Difference::OptionalDuplicates,
                has_messages && tables.records_arrivals,
            ),
            (
                Difference::OwnersOfTimers,
                reads_states && model.has_several_timer_owners(),
            ),
        ]));
    }

    /// Returns whether the verdict could change if the delivery of an ignored message were a step like any other.
    pub(super) fn may_depend_on_ignored(&self, model: &TypedModel<Erased<S>>) -> bool {
        let tables = &model.tables;
        let is_visible = match tables.ignored {
            Ignored::Skipped => {
                tables.records_history || tables.has_boundary || tables.properties.reads_states()
            }
            Ignored::Consumed => tables.records_history,
            Ignored::Recorded => false,
        };
        // `has_ignored` only covers this run of this process. A message may also have been ignored in another process,
        // or before a checkpoint.
        let has_seen_all = self.settings.cluster.is_none() && self.settings.resume.is_none();
        let may_have_ignored = tables.has_ignored.load(Ordering::Relaxed) || !has_seen_all;
        is_visible && may_have_ignored && tables.network != NetworkKind::Queues
    }

    /// Searches again with ignored deliveries as steps. `report` is that of the first search, which was complete. It
    /// gets the violations that only the second search finds, and an assumption if that search is skipped or cut short.
    pub(super) fn test_ignored_deliveries(&self, report: &mut Report<S>) -> Result<(), Error> {
        if self.settings.takes_ignored == Some(false) {
            report
                .assumptions
                .push(Assumption::IgnoredDeliveries { tested_depth: None });
            return Ok(());
        }

        let mut exploration = Exploration::<S>::new(self.system);
        exploration.goals.clone_from(&self.goals);
        if let Some(class) = &self.fairness {
            exploration.fairness = Some(Box::new(class));
        }
        exploration.settings = Settings {
            threads: self.settings.threads,
            max_memory: self.settings.max_memory,
            interrupt: self.settings.interrupt,
            keeps_going: true,
            is_safety_only: self.settings.is_safety_only,
            takes_ignored: Some(true),
            enough_states: Some(
                SECOND_SEARCH_STATES.max(report.progress.states / SECOND_SEARCH_SHARE),
            ),
            ..Settings::default()
        };

        let second = S::search(&exploration)?;
        if !second.is_complete() || !second.cut_off.is_empty() {
            let finished_depth = second.levels.last().map(|level| level.depth);
            report.assumptions.push(Assumption::IgnoredDeliveries {
                tested_depth: finished_depth,
            });
        }

        // Many models rely on stateright to keep ignored duplicates out of the history, such as a second copy of the
        // reply to a client. Only the author knows whether a violation that has a repeated delivery is a bug.
        let is_duplicating = NetworkKind::of(&self.system.model().init_network) == NetworkKind::Set;
        let may_record_duplicates = is_duplicating && self.system.records_history();
        let mut undecided = None;
        for found in second.discoveries {
            let is_known = report
                .violations()
                .any(|known| known.property == found.property);
            if !found.is_violation || is_known {
                continue;
            }
            if may_record_duplicates && repeats_a_delivery::<S>(&found.path) {
                undecided = Some(found.property);
                continue;
            }
            report.discoveries.insert(0, found);
            if !report.differences.contains(&Difference::IgnoredDeliveries) {
                report.differences.push(Difference::IgnoredDeliveries);
            }
        }

        // An undecided property is an error, unless the search has ended at another violation anyway. With
        // `keep_going`, it is an error even then, because the report would suggest that the property holds.
        let ends_at_violation = report.violations().next().is_some() && !self.settings.keeps_going;
        match undecided {
            Some(property) if !ends_at_violation => Err(Error::IgnoredDuplicates(property)),
            _ => Ok(()),
        }
    }
}

fn repeats_a_delivery<S: System>(path: &[Action<S>]) -> bool {
    let mut steps = path.iter().enumerate();
    steps.any(|(index, action)| {
        matches!(action, ActorModelAction::Deliver { .. }) && path[..index].contains(action)
    })
}
