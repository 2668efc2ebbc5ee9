//! Finds out what a safe change of the design breaks, and writes the request that allows it.

use raftlab_suites::allowances::{ALLOWANCES, Allowance};

use super::jobs::{Job, Plan};
use crate::request::{Request, Task};

impl Plan {
    /// Returns whether some search of this plan has needed an `allowance`, whether it was given or not.
    pub fn has_seen_broken(&self, allowance: &Allowance) -> bool {
        let mut names = allowance.names.iter();
        names.any(|name| self.allowed.was_broken(name))
    }

    /// Returns the plan that finishes the searches which a violation has cut short. It allows all that can be offered, and
    /// leaves out the search for the damage, which has been made.
    #[must_use]
    pub fn survey(&self) -> Plan {
        let allowances = offerable().chain(self.request.allowances.iter().copied());
        let names = allowances.flat_map(|allowance| allowance.names.clone());
        let mut survey = Plan {
            allowed: self.allowed.only(names),
            ..self.clone()
        };
        survey
            .jobs
            .retain(|job| !matches!(job, Job::Guided(job) if job.is_whole_search()));
        survey
    }

    /// Returns the request that also allows all that was seen broken, or `None` if there is nothing more to allow. If it
    /// may be `plain`, it has no command.
    pub fn allowing_all(&self, is_plain: bool) -> Option<Request> {
        let mut request = self.request.clone();
        let is_given = |slug: &str| {
            self.request
                .allowances
                .iter()
                .any(|given| given.slug == slug)
        };
        let missing = offerable()
            .filter(|allowance| self.has_seen_broken(allowance) && !is_given(&allowance.slug));
        request.allowances.extend(missing);
        if is_plain {
            request.task = Task::Plain;
        }
        (request.allowances.len() > self.request.allowances.len()).then_some(request)
    }
}

fn offerable() -> impl Iterator<Item = &'static Allowance> {
    ALLOWANCES
        .iter()
        .filter(|allowance| !allowance.allows_stuck_cluster())
}
