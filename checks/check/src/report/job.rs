//! The report of one search of a run.

use std::collections::BTreeMap;

use raftlab_actors::Bounds;
use raftlab_common::Verdict;
use raftlab_common::format::{counted, grouped};
use raftlab_one_server::{ServerCheck, ServerResult};
use raftlab_search::{Method, SearchResult};

use super::evidence::{Evidence, places};
use super::guided::{self, SampleReport};
use super::note::{Note, by_label};
use super::one_server::{self, Story};
use super::{always, world};
use crate::run::{AlwaysResult, GuidedResult, Results, WorldResult};

/// The result of one search of a world, of a random search, or of a test of one server.
pub(crate) struct JobReport<'r> {
    pub verdict: Verdict,
    pub explanation: String,
    /// Name of the suite, or of the kind of job.
    pub name: &'static str,
    /// The bounds of the world, or what else was searched.
    pub subject: String,
    /// Size of the search, and its unit.
    pub count: (u64, &'static str),
    pub seconds: f64,
    /// What was searched, and how.
    pub notes: Vec<Note>,
    /// The commands that repeat and explore a world.
    pub commands: Vec<Note>,
    pub evidence: Option<&'r Evidence>,
    /// The notes that follow a violation.
    pub advice: Vec<Note>,
    pub prominence: Prominence,
    pub source: Source<'r>,
}

/// The room that a job gets in the terminal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prominence {
    /// All of it, because it is what the user has asked for.
    Only,
    /// All of it, with a verdict of its own.
    Problem,
    Line,
    /// A line with `--verbose`.
    Detail,
}

/// The part of a [`JobReport`] that depends on the kind of its job.
#[expect(clippy::large_enum_variant, reason = "a report has few jobs")]
pub(crate) enum Source<'r> {
    World {
        bounds: &'r Bounds,
        method: &'r Method,
        /// `None` if a bug has ended the search.
        result: Option<&'r SearchResult>,
        hints: BTreeMap<&'static str, String>,
    },
    Always(&'r Bounds),
    Sample(SampleReport<'r>),
    Server(&'r ServerResult, Option<Story>),
}

impl<'r> JobReport<'r> {
    /// Returns the reports of all jobs of a `run`. The job that has found a violation in a cluster gets the `evidence`.
    pub fn all(run: &'r Results, evidence: Option<&'r Evidence>) -> Vec<JobReport<'r>> {
        let plan = run.plan;
        let servers = run.servers.iter().map(JobReport::of_server);
        let samples = run.samples.iter().map(JobReport::of_sample);
        let worlds = run.worlds.iter().map(|world| Self::of_world(run, world));
        let always = run.always.iter().map(|result| Self::of_always(run, result));
        let mut jobs: Vec<_> = servers.chain(samples).chain(worlds).chain(always).collect();

        // A change of the design can give dozens of worlds the same problem, so the first of a suite stands for all.
        let is_only = plan.jobs.len() == 1 || plan.worlds().count() == 1;
        let mut with_problem = Vec::new();
        for job in &mut jobs {
            let is_problem = !matches!(job.verdict, Verdict::Verified | Verdict::Incomplete);
            job.prominence = if is_only {
                Prominence::Only
            } else if is_problem && !with_problem.contains(&job.name) {
                with_problem.push(job.name);
                Prominence::Problem
            } else if plan.is_whole() && !is_problem {
                Prominence::Detail
            } else {
                Prominence::Line
            };

            if let Some(rule) = plan.without.filter(|_| !job.is_addition()) {
                job.notes.insert(0, Note::new("without", rule.name));
            }
            if job.verdict == Verdict::Violated {
                job.evidence = evidence;
                job.advice = evidence.map_or_default(|evidence| evidence.last_step.clone());
                job.advice.extend(places(plan.without));
                job.advice
                    .extend(evidence.map(|evidence| Note::replay(&evidence.path)));
                let playable = evidence.filter(|evidence| evidence.is_playable);
                job.advice
                    .extend(playable.map(|evidence| Note::play(&evidence.path)));
            }
        }
        jobs
    }

    fn new(verdict: Verdict, name: &'static str, source: Source<'r>) -> JobReport<'r> {
        JobReport {
            verdict,
            explanation: verdict.explanation().into(),
            name,
            subject: String::new(),
            count: (0, "states"),
            seconds: 0.0,
            notes: Vec::new(),
            commands: Vec::new(),
            evidence: None,
            advice: Vec::new(),
            prominence: Prominence::Line,
            source,
        }
    }

    fn of_world(run: &Results, world: &'r WorldResult) -> JobReport<'r> {
        let result = world.result.as_ref().ok();
        let progress = result.map_or_default(|result| result.report.progress.clone());
        let request = run.plan.request_for(&world.job.world);
        let source = Source::World {
            bounds: world.bounds(),
            method: &world.job.method,
            result,
            hints: by_label(&run.hints_for(world)),
        };
        JobReport {
            explanation: world::explanation(world),
            subject: world.bounds().to_string(),
            count: (progress.states, "states"),
            seconds: progress.elapsed.as_secs_f64(),
            notes: world::notes(world),
            commands: vec![
                Note::command("rerun", &request.rerun()),
                Note::command("explore", &request.exploring()),
            ],
            ..JobReport::new(world.verdict(), world.suite().name, source)
        }
    }

    fn of_always(run: &Results, result: &'r AlwaysResult) -> JobReport<'r> {
        let bounds = &result.job.world.setup.bounds;
        let states = result.searched.states;
        let seconds = result.elapsed.as_secs_f64();
        let effort = [counted(grouped(states), "state"), format!("{seconds:.1} s")];
        let mut notes = vec![Note::list("always", effort)];
        if result.found.is_some() {
            notes.insert(0, Note::list("world", [bounds]));
        }
        JobReport {
            explanation: always::explanation(result),
            subject: format!("--always in {bounds}"),
            count: (states, "states"),
            seconds,
            notes,
            commands: Vec::from_iter(
                result
                    .found
                    .as_ref()
                    .map(|_| Note::command("rerun", &run.plan.request_for(&result.job.world))),
            ),
            ..JobReport::new(
                result.verdict(),
                result.job.world.suite().name,
                Source::Always(bounds),
            )
        }
    }

    /// Returns whether its notes only continue those of its world.
    fn is_addition(&self) -> bool {
        matches!(self.source, Source::Always(_)) && self.verdict != Verdict::Violated
    }

    fn of_sample(result: &'r GuidedResult) -> JobReport<'r> {
        let covered = &result.covered;
        let worlds = counted(grouped(covered.worlds), "random world");
        let source = Source::Sample(SampleReport::of(result));
        JobReport {
            explanation: guided::explanation(result),
            subject: match result.job.sample {
                Some(sample) => format!("{worlds}: {}", sample.purpose),
                None => worlds,
            },
            count: (covered.steps, "steps"),
            seconds: covered.elapsed.as_secs_f64(),
            notes: guided::notes(result),
            ..JobReport::new(result.verdict(), "random", source)
        }
    }

    fn of_server(result: &'r ServerResult) -> JobReport<'r> {
        let verdict = result.verdict();
        let unit = match result.check {
            ServerCheck::Sample(_) | ServerCheck::Sessions => "steps",
            ServerCheck::LongLogs => "cases",
        };
        JobReport {
            explanation: one_server::headline(result).unwrap_or(verdict.explanation().into()),
            subject: result.check.to_string(),
            count: (result.count, unit),
            seconds: result.elapsed.as_secs_f64(),
            ..JobReport::new(verdict, "steps", Source::Server(result, Story::of(result)))
        }
    }
}
