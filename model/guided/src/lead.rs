//! Leads: what a world needs for a clue to appear.

use raftlab_actors::{Bounds, Setup};
use raftlab_common::Failure;
use raftlab_search::failed;

use crate::cluster::{Cluster, Position};
use crate::judge::{Clue, Judge, Mistakes};
use crate::story::{Story, replay, shortened};
use crate::{Found, Guided, Precedent, Work};

/// A clue, with a short execution that reaches it, and the bounds that this execution needs.
pub(crate) struct Lead {
    pub clue: Clue,
    pub bounds: Bounds,
    pub story: Story,
}

/// Identity of a lead: the hash of the clue, and the number of servers.
pub(crate) type LeadKey = (u64, usize);

impl Lead {
    /// Returns the lead for the clue of a `position`, and the work that this has taken outside the `cluster`. The
    /// cluster's judge checks the `suspected` invariants.
    ///
    /// The world loses every feature that the clue does not need. Otherwise later worlds would inherit them all.
    pub fn new(
        position: &Position,
        cluster: &mut Cluster,
        guided: &Guided,
        suspected: Mistakes,
    ) -> (Lead, Work) {
        let clue = position.clue;
        let has_clue = |position: &Position| position.clue == clue;
        let lead_to = |end: &Position, cluster: &Cluster| Lead {
            clue,
            bounds: cluster.used_bounds(end),
            story: Story::of_path(&end.path, cluster),
        };

        let shorter = shortened(cluster, &position.path, &has_clue);
        let mut lead = lead_to(shorter.as_ref().unwrap_or(position), cluster);
        let mut work = 0;

        let mut worlds = lead.bounds.lowered();
        while let Some(bounds) = worlds.pop() {
            if bounds.servers < lead.bounds.servers || bounds.trivial().is_some() {
                continue;
            }

            let mut lower = guided.cluster(bounds, suspected);
            let path = lead.story.path_in(&mut lower);
            if let Some(start) = lower.start()
                && let Some(end) = replay(&mut lower, &start, &path, &has_clue)
            {
                lead = lead_to(&end, &lower);
                worlds = lead.bounds.lowered();
            }
            // Setting up a world takes about as long as these few steps.
            work += 2 * lower.work_of_steps();
        }
        (lead, work)
    }

    /// Returns the lead of a `precedent`. If its steps show a clue, the world has only what that needs.
    pub fn of_precedent(precedent: &Precedent, guided: &Guided) -> Lead {
        let story = Story::of_actions(&precedent.actions);
        let mut cluster = guided.cluster(precedent.bounds.clone(), Mistakes::ALL);
        let path = story.path_in(&mut cluster);
        let has_clue = |position: &Position| position.clue.strength() > 0;

        let start = cluster.start();
        match start.and_then(|start| replay(&mut cluster, &start, &path, &has_clue)) {
            Some(end) => Lead::new(&end, &mut cluster, guided, Mistakes::ALL).0,
            None => Lead {
                clue: Clue::default(),
                bounds: Bounds {
                    max_timeouts: None,
                    ..precedent.bounds.clone()
                },
                story,
            },
        }
    }

    /// Returns the lead's mistake as the violation of an internal invariant. Fails if a replay does not show one.
    pub fn violation(&self, guided: &Guided) -> Result<Found, Failure> {
        let setup = Setup {
            focus: Vec::new(),
            ..guided.setup(self.bounds.clone())
        };
        let judge = Judge::new(&setup);
        let mut cluster = Cluster::new(setup, judge, &guided.prefix());
        let path = self.story.path_in(&mut cluster);

        let end = shortened(&mut cluster, &path, &|position| position.violated.is_some());
        let (property, path) = end
            .and_then(|end| Some((end.violated?, end.path)))
            .ok_or_else(|| failed("a replay does not break the invariant"))?;
        Ok(Found {
            bounds: self.bounds.clone(),
            violation: cluster.confirm(&path, property)?,
        })
    }

    /// Returns the lead's execution as an opening for a visit to the world with these `bounds`.
    pub fn opening_in(&self, bounds: &Bounds) -> Story {
        if bounds.disk == self.bounds.disk {
            self.story.clone()
        } else {
            self.story.with_writes()
        }
    }

    pub fn key(&self) -> LeadKey {
        (self.clue.key(), self.bounds.servers)
    }

    /// Returns a measure of how much the world has: the number of ways in which it could have less.
    pub fn complexity(&self) -> usize {
        self.bounds.lowered().len()
    }
}
