//! Decides what follows a result: the search for the damage, the remaining searches, or the end.

use super::jobs::Plan;
use crate::cli::Name;

/// The facts about the searches so far that decide the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The gravest thing that was found.
    pub worst: Gravity,
    /// Progress of the search for the damage.
    pub damage_search: Stage,
    /// Progress of the other jobs of the plan.
    pub jobs: Stage,
}

/// The harm of a violation to clients, the mildest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gravity {
    /// There is no violation.
    Nothing,
    /// An internal invariant is broken, which another design may do without.
    Invariant,
    /// The cluster is slow, or wastes work.
    Delay,
    /// The cluster, a follower or a read is stuck.
    Stuck,
    /// A guarantee is broken.
    Guarantee,
}

/// The progress of a group of searches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The searches have not begun, or a violation has cut them short.
    Open,
    /// The searches have ended early, and are not tried again.
    Stopped,
    /// The searches have done all their work.
    Finished,
}

/// The next thing that a command does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FollowUp {
    /// Run [`Plan::damage`].
    Damage,
    /// Run [`Plan::remaining`].
    Remaining,
    /// End, and offer to allow what was broken or missed.
    Offer,
    /// End without an offer.
    End,
}

impl Plan {
    /// Returns what follows when the command of this plan has come to this `standing`.
    pub fn follow_up(&self, standing: Standing) -> FollowUp {
        let request = &self.request;
        let has_whole_budget = request.budget_percent.is_none_or(|percent| percent >= 100);
        let may_be_meant = !self.changed_files().is_empty()
            && self.without.is_none()
            && !request.is_random
            && !matches!(request.start.name, Some(Name::OneServer));

        match (standing.worst, standing.damage_search, standing.jobs) {
            (Gravity::Guarantee, ..) | (Gravity::Nothing, Stage::Open, _) => FollowUp::End,
            // Our own core makes progress, unless the world lacks a feature that the property needs.
            (Gravity::Delay | Gravity::Stuck, ..) if self.is_of_our_core() => FollowUp::End,
            (_, Stage::Open, _) if !request.skips_damage => FollowUp::Damage,
            (Gravity::Stuck, ..) => FollowUp::End,
            // A harmless violation has cut the other searches short. They may find damage, or more that is harmless.
            (Gravity::Invariant | Gravity::Delay, Stage::Finished, Stage::Open) if may_be_meant => {
                FollowUp::Remaining
            }
            (_, Stage::Finished, Stage::Finished) if may_be_meant && has_whole_budget => {
                FollowUp::Offer
            }
            _ => FollowUp::End,
        }
    }

    /// Returns whether the core is unchanged, and has all its rules.
    pub fn is_of_our_core(&self) -> bool {
        self.changed_files().is_empty() && self.without.is_none()
    }
}
