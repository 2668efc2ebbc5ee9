//! The results of a run, and the verdict that they give together.

use std::time::Duration;

use raftlab_actors::Violation;
use raftlab_actors::{Class, MessageKinds, Property};
use raftlab_ask::{Answer, Example, Question, Usage};
use raftlab_common::Verdict;
use raftlab_core::{Body, Set};
use raftlab_engine::Limit;
use raftlab_guided::{Covered, Precedent};
use raftlab_one_server::ServerResult;
use raftlab_search::SearchResult;
use raftlab_suites::allowances::Allowance;
use raftlab_suites::samples::Subject;
use raftlab_suites::second_opinion::SecondOpinion;
use raftlab_traces::execution::Ending;
use raftlab_traces::gallery::Counterexample;

use super::outcomes::{AlwaysResult, GuidedResult, MainResult, Outcome, TrialResult, WorldResult};
use crate::plan::{AlwaysJob, Gravity, Hint, Job, Plan, Stage, Standing};

/// The outcomes of the jobs of a plan, by their kind. Apart from those of trials, at most one is a violation.
pub struct Results<'p> {
    /// The plan.
    pub plan: &'p Plan,
    /// Worlds, in the order of the catalogue.
    pub worlds: Vec<WorldResult<'p>>,
    /// Searches for the user's own invariants.
    pub always: Vec<AlwaysResult<'p>>,
    /// Each of those invariants, with what all its evaluations have shown.
    pub usages: Vec<(Question, Usage)>,
    /// Main properties.
    pub main: Vec<MainResult>,
    /// Checks of one server.
    pub servers: Vec<ServerResult>,
    /// Comparisons with stateright's own checker.
    pub second_opinions: Vec<SecondOpinion>,
    /// Guided searches for a violation.
    pub samples: Vec<GuidedResult<'p>>,
    /// Trials of rules.
    pub trials: Vec<TrialResult<'p>>,
    /// The question with its answer, if the plan has one.
    pub answer: Option<(Question, Answer<Covered>)>,
    /// Properties, obligations and witnesses that were broken or missed, whether they are allowed or not.
    pub deviations: Vec<Deviation>,
    /// Jobs that have not begun, or that a limit has stopped.
    pub unfinished: Vec<&'p Job>,
    /// True if the run has ended before all its jobs were done.
    pub is_cut_short: bool,
    /// Duration of the run.
    pub seconds: f64,
}

/// Something that a job has found broken or missed.
#[derive(Clone)]
pub struct Deviation {
    /// Name of the property, the obligation or the witness.
    pub name: &'static str,
    /// The job.
    pub job: Job,
}

impl<'p> Results<'p> {
    /// Collects the `outcomes` of jobs, each with the names of what it has found broken or missed.
    pub(super) fn new(
        plan: &'p Plan,
        outcomes: Vec<(&Job, Outcome<'p>, Set<&'static str>)>,
        elapsed: Duration,
    ) -> Results<'p> {
        let mut results = Results {
            plan,
            worlds: Vec::new(),
            always: Vec::new(),
            usages: plan
                .always
                .iter()
                .map(|question| (*question, question.usage()))
                .collect(),
            main: Vec::new(),
            servers: Vec::new(),
            second_opinions: Vec::new(),
            samples: Vec::new(),
            trials: Vec::new(),
            answer: None,
            deviations: Vec::new(),
            unfinished: plan.jobs.iter().collect(),
            is_cut_short: outcomes.len() < plan.jobs.len(),
            seconds: elapsed.as_secs_f64(),
        };

        for (job, outcome, names) in outcomes {
            if outcome.verdict() != Verdict::Incomplete {
                results
                    .unfinished
                    .retain(|other| !std::ptr::eq(*other, job));
            }
            for name in names {
                let job = job.clone();
                results.deviations.push(Deviation { name, job });
            }
            match outcome {
                Outcome::World(world) => {
                    results.main.extend(world.main.clone());
                    results.worlds.push(*world);
                }
                Outcome::Always(result) => results.always.push(*result),
                Outcome::Guided(sample) => results.samples.push(*sample),
                Outcome::Answer(question, answer) => results.answer = Some((question, *answer)),
                Outcome::Trial(trial) => results.trials.push(*trial),
                Outcome::Server(result) => results.servers.push(result),
                Outcome::SecondOpinion(opinion) => results.second_opinions.push(opinion),
            }
        }
        results.worlds.sort_by_key(|world| world.job.position);
        results
    }

    /// Returns the worst verdict of all parts of the run. A run that was cut short is at best INCOMPLETE.
    pub fn verdict(&self) -> Verdict {
        let of_worlds = self.worlds.iter().map(WorldResult::verdict);
        let of_servers = self.servers.iter().map(ServerResult::verdict);
        let of_main = self.main.iter().map(|result| result.verdict);
        let of_opinions = self.second_opinions.iter().map(SecondOpinion::verdict);
        let verdicts = of_worlds
            .chain(of_servers)
            .chain(self.always.iter().map(AlwaysResult::verdict))
            .chain(of_main)
            .chain(of_opinions)
            .chain(self.samples.iter().map(GuidedResult::verdict))
            .chain(self.trials.iter().map(|trial| trial.experiment().verdict()));

        let mut usages = self.usages.iter().map(|(_, usage)| usage);
        match overall(verdicts, self.is_cut_short) {
            Verdict::Verified if usages.clone().any(|usage| !usage.has_had_value) => {
                Verdict::Vacuous
            }
            Verdict::Verified if usages.any(|usage| !usage.missing.is_empty()) => {
                Verdict::Incomplete
            }
            Verdict::Verified if self.unexercised().is_some() => Verdict::Vacuous,
            Verdict::Verified if self.unnoticed_rule().is_some() => {
                let mut controls = self.worlds.iter().map(|world| world.control);
                if controls.any(|control| control == Some(Verdict::Incomplete)) {
                    Verdict::Incomplete
                } else {
                    Verdict::Vacuous
                }
            }
            verdict => verdict,
        }
    }

    /// Returns the execution in which one of the user's own invariants fails, if there is one.
    pub fn counterexample(&self) -> Option<&(Question, Example)> {
        self.always.iter().find_map(|result| result.found.as_ref())
    }

    /// Returns whether every world was searched to its end for one of the user's own invariants.
    pub fn has_searched_all_for(&self, question: &Question) -> bool {
        let has_it = |job: &AlwaysJob| {
            job.questions
                .iter()
                .any(|other| other.text() == question.text())
        };
        let is_open = |job: &&Job| matches!(job, Job::Always(job) if has_it(job));
        let is_stopped = |result: &AlwaysResult| result.found.is_some() && has_it(result.job);
        !self.unfinished.iter().any(is_open) && !self.always.iter().any(is_stopped)
    }

    /// Returns whether some world has put a property to the test, or `None` if it has no witness to tell.
    pub fn has_exercised(&self, property: &Property) -> Option<bool> {
        let witness = property.witness?;
        let mut results = self.searches().into_iter();
        Some(results.any(|result| result.has_verified(property) && result.has_reached(witness)))
    }

    /// Returns a property that the user has named, and that no world has put to the test. If a name stands for several
    /// properties, it is enough that one of them was.
    pub fn unexercised(&self) -> Option<&'static Property> {
        self.plan
            .request
            .property_names()
            .into_iter()
            .find_map(|name| {
                let mut properties = name.properties;
                properties.retain(|property| property.witness.is_some());
                let is_exercised =
                    |property: &&Property| self.has_exercised(property) == Some(true);
                properties
                    .first()
                    .copied()
                    .filter(|_| !properties.iter().any(is_exercised))
            })
    }

    /// Returns the disabled rule, unless a world is known to show what it protects. A core that lacks a rule must not be
    /// called verified, only because these worlds are too small to show the damage.
    pub fn unnoticed_rule(&self) -> Option<&'static Counterexample> {
        let mut controls = self.worlds.iter().map(|world| world.control);
        let is_noticed = controls.any(|control| control == Some(Verdict::Violated));
        self.plan.without.filter(|_| !is_noticed)
    }

    /// Returns whether the limit on states has stopped a world that would come to an end.
    pub fn has_outgrown_the_state_limit(&self) -> bool {
        let results = self.searches();
        let is_too_large = |result: &&SearchResult| result.report.limit == Some(Limit::States);
        results.iter().any(is_too_large) && !results.iter().any(|result| result.is_endless)
    }

    /// Returns the number of states in all worlds.
    pub fn states(&self) -> u64 {
        self.worlds.iter().map(WorldResult::states).sum()
    }

    /// Returns the searches of the worlds that have not failed.
    pub fn searches(&self) -> Vec<&SearchResult> {
        self.worlds.iter().flat_map(|world| &world.result).collect()
    }

    /// Returns the result of the sample with this `subject`, if the run has come to it.
    pub fn sample_of(&self, subject: Subject) -> Option<&GuidedResult<'p>> {
        let mut samples = self.samples.iter();
        samples.find(|result| result.job.has_subject(subject))
    }

    /// Returns the kinds of message that no search of a cluster has delivered.
    pub fn undelivered(&self) -> Vec<&'static str> {
        let of_worlds = self.searches().into_iter().map(|result| &result.delivered);
        let of_samples = self.samples.iter().map(|sample| &sample.covered.delivered);
        missing_messages(of_worlds.chain(of_samples))
    }

    /// Returns the kinds of message that no test of one server has drawn.
    pub fn undrawn(&self) -> Vec<&'static str> {
        missing_messages(self.servers.iter().map(|result| &result.drawn))
    }

    /// Returns the violation that a search of a cluster has found, if there is one.
    pub fn violation(&self) -> Option<&Violation> {
        let of_worlds = self
            .searches()
            .into_iter()
            .flat_map(|result| &result.violation);
        let sampled = self.samples.iter().flat_map(|sample| &sample.found);
        of_worlds
            .chain(sampled.map(|found| &found.violation))
            .next()
    }

    /// Returns the class and the name of what was found to be broken, if anything was.
    pub fn broken(&self) -> Option<(Class, &'static str)> {
        let of_server = self.servers.iter().find_map(ServerResult::worst);
        let of_cluster = self
            .violation()
            .map(|found| (found.property.class, found.name()));
        of_server
            .map(|broken| (broken.class(), broken.name))
            .or(of_cluster)
    }

    /// Returns what the violation means for clients. An execution counts with any guarantee that it breaks.
    pub fn gravity(&self) -> Gravity {
        let violation = self.violation();
        match self.broken() {
            None => Gravity::Nothing,
            Some((Class::Guarantee, _)) => Gravity::Guarantee,
            _ if violation.and_then(Ending::of_guarantee).is_some() => Gravity::Guarantee,
            _ if violation.is_some_and(|found| found.property.is_about_stuck_cluster()) => {
                Gravity::Stuck
            }
            Some((Class::Progress, _)) => Gravity::Delay,
            Some((Class::Invariant, _)) => Gravity::Invariant,
        }
    }

    /// Returns the standing of a command after these first results.
    pub fn standing(&self) -> Standing {
        let worst = self.gravity();
        let whole_search = self.sample_of(Subject::Damage);
        // The whole search is the last job, and a violation in it cuts nothing short.
        let jobs = match (worst, whole_search) {
            (Gravity::Nothing, _) if self.is_cut_short => Stage::Stopped,
            (Gravity::Nothing, _) => Stage::Finished,
            (_, Some(_)) if !self.is_cut_short => Stage::Finished,
            _ => Stage::Open,
        };
        Standing {
            worst,
            damage_search: whole_search.map_or(Stage::Open, GuidedResult::stage),
            jobs,
        }
    }

    /// Returns the violation as something that the search for the damage can learn from.
    pub fn precedent(&self) -> Option<Precedent> {
        let of_cluster = self.violation().map(|violation| Precedent {
            bounds: violation.model.setup().bounds.clone(),
            actions: violation.actions.clone(),
        });
        of_cluster.or_else(|| {
            let bounds = self.servers.iter().find_map(ServerResult::world)?;
            let actions = Vec::new();
            Some(Precedent { bounds, actions })
        })
    }

    /// Returns whether some search has needed an `allowance`.
    pub fn has_needed(&self, allowance: &Allowance) -> bool {
        let mut deviations = self.deviations.iter();
        deviations.any(|deviation| allowance.names.contains(&deviation.name))
    }

    /// Returns the requests that may help with one `world`.
    pub fn hints_for(&self, world: &WorldResult) -> Vec<Hint> {
        let result = world.result.iter();
        result
            .flat_map(|result| self.plan.hints_for_world(world.job, result))
            .collect()
    }

    /// Returns the requests that may help: with an unfinished world, or with worlds that were too small for the named
    /// properties or for the disabled rule.
    pub fn hints(&self) -> Vec<Hint> {
        if !matches!(self.verdict(), Verdict::Verified | Verdict::Vacuous) {
            // Hints for the first unfinished world are enough to go on.
            let mut hints = self.worlds.iter().map(|world| self.hints_for(world));
            return hints.find(|hints| !hints.is_empty()).unwrap_or_default();
        }
        if let Some(rule) = self.unnoticed_rule() {
            return self.plan.hints_for_rule(rule);
        }

        let lacks_test = |property: &&Property| self.has_exercised(property) == Some(false);
        let mut names = self.plan.request.property_names();
        names.retain(|name| name.properties.iter().any(lacks_test));
        names
            .into_iter()
            .map(|name| self.plan.hint_for_property(name))
            .collect()
    }
}

/// Returns the kinds of message that are in none of these `sets`.
fn missing_messages<'a>(sets: impl Iterator<Item = &'a MessageKinds>) -> Vec<&'static str> {
    let present: MessageKinds = sets.flatten().copied().collect();
    let mut kinds = Body::NAMES.to_vec();
    kinds.retain(|kind| !present.contains(kind));
    kinds
}

/// Returns the verdict of a command from those of its parts. It is a success only if there are parts, all of them have
/// succeeded, and the command was not cut short before others.
pub fn overall(parts: impl IntoIterator<Item = Verdict>, is_cut_short: bool) -> Verdict {
    let of_missing = is_cut_short.then_some(Verdict::Incomplete);
    let worst = parts.into_iter().chain(of_missing).reduce(Verdict::worse);
    worst.unwrap_or(Verdict::Vacuous)
}
