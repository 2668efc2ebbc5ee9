//! The order of the jobs on a changed core, which probably has a mistake.
//!
//! The searches that notice most for their time come first. Within each round, the groups take turns, so
//! that none has to wait for the end of another.

use raftlab_suites::catalogue::{mixes, series};
use raftlab_suites::samples::Subject;

use super::jobs::Job;

/// Parts into which a round is divided. No group has more jobs.
const MOMENTS: usize = 1 << 16;

/// Returns the `jobs` of a run of all suites in that order.
pub fn in_turns(jobs: Vec<Job>) -> Vec<Job> {
    let groups: Vec<_> = jobs.iter().map(group).collect();
    let turn = |position: usize| {
        let own = groups[position];
        let count = |among: &[Group]| among.iter().filter(|group| **group == own).count();
        (own.0, count(&groups[..position]) * MOMENTS / count(&groups))
    };

    let mut numbered: Vec<_> = jobs.into_iter().enumerate().collect();
    numbered.sort_by_cached_key(|(position, _)| turn(*position));
    numbered.into_iter().map(|(_, job)| job).collect()
}

/// The round in which some jobs run, and their name.
type Group = (Round, &'static str);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Round {
    Glance,
    /// All of them together take as long as one sample of one server.
    Series,
    CheapAndWide,
    Others,
}

fn group(job: &Job) -> Group {
    match job {
        Job::Guided(job) if job.has_subject(Subject::Anything) => (Round::Glance, "glance"),
        Job::OneServer(..) => (Round::CheapAndWide, "one server"),
        Job::World(job) => {
            let suite = job.world.suite().name;
            let keeps_leader = job.world.setup.bounds.max_term == 1;
            match suite {
                series::NAME => (Round::Series, suite),
                mixes::NAME if keeps_leader => (Round::CheapAndWide, suite),
                _ => (Round::Others, suite),
            }
        }
        Job::Always(_) | Job::Guided(_) | Job::Question(..) => (Round::Others, "samples"),
        Job::SecondOpinion(..) | Job::Trial(_) => (Round::Others, "comparisons"),
    }
}
