//! The plans that find out what a safe change of the design breaks, and the request that allows it.

use raftlab_actors::Allowed;
use raftlab_guided::Guided;
use raftlab_suites::allowances::{ALLOWANCES, Allowance};

use super::jobs::{GuidedJob, Job, Plan};
use crate::request::{Request, Task};

impl Plan {
    /// Returns the plan that finishes the searches which a violation has cut short. It allows all that can be offered, and
    /// leaves out the search for the damage, which has been made.
    #[must_use]
    pub fn remaining(&self) -> Plan {
        let mut remaining = Plan {
            allowed: self.allowing_all_but(&[]),
            ..self.clone()
        };
        remaining
            .jobs
            .retain(|job| !matches!(job, Job::Guided(job) if job.is_whole_search()));
        remaining
    }

    /// Returns the plan that shows why an `allowance` is needed, as this `job` has seen.
    #[must_use]
    pub fn showing(&self, allowance: &Allowance, job: &Job) -> Plan {
        let mut job = job.clone();
        // To a search for the guarantees, a broken invariant is only a clue.
        if let Job::Guided(guided) = &mut job {
            let search = Guided {
                focus: Vec::new(),
                ..guided.search.clone()
            };
            let sample = None;
            **guided = GuidedJob { search, sample };
        }
        Plan {
            allowed: self.allowing_all_but(&allowance.names),
            ..self.with_only(job)
        }
    }

    /// Returns the allowances that can be offered, and that the request lacks.
    pub fn offerable(&self) -> impl Iterator<Item = &'static Allowance> {
        let is_given = |allowance: &Allowance| {
            let mut given = self.request.allowances.iter();
            given.any(|given| given.slug == allowance.slug)
        };
        let all = ALLOWANCES.iter();
        all.filter(move |allowance| !allowance.allows_stuck_cluster() && !is_given(allowance))
    }

    /// Returns the request that also has these `allowances`. If it may be `plain`, it has no command.
    pub fn allowing(&self, allowances: &[&'static Allowance], is_plain: bool) -> Request {
        let mut request = self.request.clone();
        request.allowances.extend(allowances);
        if is_plain {
            request.task = Task::Plain;
        }
        request
    }

    fn allowing_all_but(&self, demanded: &[&str]) -> Allowed {
        let given = self.request.allowances.iter().copied();
        let allowances = self.offerable().chain(given);
        let names = allowances.flat_map(|allowance| allowance.names.clone());
        Allowed::new(names.filter(|name| !demanded.contains(name)))
    }
}
