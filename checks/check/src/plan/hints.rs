//! Requests that repeat a search, continue it, or change it so that it can finish.

use raftlab_actors::{Bounds, Property};
use raftlab_common::Verdict;
use raftlab_engine::{Limit, Reductions};
use raftlab_search::{Method, SearchResult};
use raftlab_suites::catalogue::Tier;
use raftlab_suites::experiment::Experiment;
use raftlab_traces::gallery::{self, Counterexample};
use std::time::Duration;

use super::jobs::{Plan, Trial, World, WorldJob};
use crate::cli::{BoundsArgs, ExhaustiveArgs, Name, PropertyName, StartArgs};
use crate::request::Request;

/// A command that the user may want to run next.
#[derive(Clone, Debug)]
pub struct Hint {
    /// Purpose of the command, in at most seven letters.
    pub label: &'static str,
    /// The command.
    pub request: Request,
}

/// A search that has ended.
struct Searched<'a> {
    /// The request for only this search.
    request: Request,
    without: Option<&'static Counterexample>,
    method: &'a Method,
    result: &'a SearchResult,
}

impl Hint {
    /// Creates a hint.
    pub fn new(label: &'static str, request: Request) -> Hint {
        Hint { label, request }
    }
}

impl Plan {
    /// Returns the request that searches one of the worlds in the same way.
    pub fn request_for(&self, world: &World) -> Request {
        let mut request = self.request.clone();
        if let Some(place) = world.place.filter(|_| self.worlds().count() > 1) {
            // A property whose name has chosen the worlds is still checked alone.
            request.subject.properties = self.request.property_names();
            request.start.name = Some(Name::Suite(place.suite));
            request.start.world = Some(place.number);
            request.start.tier = Some(place.tier).filter(|tier| *tier != Tier::Quick);
        }
        request
    }

    /// Returns the request that checks the properties with this `name` in worlds that exercise them.
    pub fn hint_for_property(&self, name: PropertyName) -> Hint {
        let mut request = Request::run(Name::Properties(name));
        request.start.without = self.without;
        Hint::new("try", request)
    }

    /// Returns requests whose worlds can show what the disabled `rule` is for.
    pub fn hints_for_rule(&self, rule: &'static Counterexample) -> Vec<Hint> {
        let mut hints = vec![Hint::new("try", Request::weaken(rule))];

        // The random search runs no fixed schedule.
        let mut properties = self
            .request
            .properties()
            .into_iter()
            .chain([rule.property()]);
        if !properties.any(Property::is_liveness) {
            let names = self.request.property_names();
            hints.push(Hint::new(
                "random",
                random(&Request::default(), Some(rule), names),
            ));
        }
        hints
    }

    /// Returns requests that may help with the `result` of a world. After a violation, there is one only if the world
    /// may be to blame.
    pub fn hints_for_world(&self, job: &WorldJob, result: &SearchResult) -> Vec<Hint> {
        let Some(violated) = result.violation.as_ref().map(|found| found.property) else {
            return self.hints_for_unfinished(&Searched {
                request: self.request_for(&job.world),
                without: self.without,
                method: &job.method,
                result,
            });
        };

        // Another world than that of a liveness property may lack a feature which it needs, such as pre-vote.
        let place = job.world.place;
        let is_own = place.is_some_and(|place| place.scope().liveness.contains(&violated.name));
        let is_to_blame = violated.is_liveness() && !is_own && self.without.is_none();
        let usual = Request::run(Name::Properties(PropertyName::of(violated)));
        Vec::from_iter(is_to_blame.then(|| Hint::new("usual", usual)))
    }

    /// Returns requests that may help if the `experiment` of a `trial` has shown nothing.
    pub fn hints_for_trial(&self, trial: &Trial, experiment: &Experiment) -> Vec<Hint> {
        let rule = gallery::named(trial.entry.name);
        if experiment.verdict() == Verdict::Vacuous && trial.request.flags().first.is_some() {
            return Vec::from_iter(rule.map(|rule| Hint::new("usual", Request::weaken(rule))));
        }
        self.hints_for_unfinished(&Searched {
            request: trial.request.clone(),
            without: rule,
            method: &trial.method,
            result: match experiment.without_rule.violation {
                Some(_) => experiment.with_rule,
                None => experiment.without_rule,
            },
        })
    }

    /// Returns the request that repeats a guided search for ten times its `elapsed` time, rounded up to whole minutes.
    pub fn longer(&self, elapsed: Duration) -> Request {
        let minutes = 10 * elapsed.as_secs().div_ceil(60).max(1);
        Request {
            budget_percent: None,
            time: Some(Duration::from_secs(60 * minutes)),
            ..self.request.clone()
        }
    }

    /// Like [`longer`](Plan::longer), but for the search for the damage.
    pub fn longer_for_damage(&self, elapsed: Duration) -> Request {
        let longer = self.longer(elapsed);
        Request {
            time: longer.time,
            ..random(
                &longer,
                self.without,
                vec![PropertyName::guarantees(), PropertyName::progress()],
            )
        }
    }

    /// Returns requests that may help if a limit has stopped a search: resume it, search a smaller world, or search at
    /// random.
    fn hints_for_unfinished(&self, searched: &Searched) -> Vec<Hint> {
        let Searched {
            request,
            without,
            result,
            ..
        } = searched;

        // More time would not finish a world with infinitely many states.
        if result.violation.is_some() || result.is_complete() || result.is_endless {
            return Vec::new();
        }
        if !result.undecided().is_empty() {
            return self.hints_for_undecided(searched);
        }

        // A smaller world cannot reuse the checkpoint or the processes of this one.
        let smaller = lower_bounds(&request.subject.bounds, &result.setup.bounds).map(|bounds| {
            let mut smaller = request.clone();
            smaller.subject.bounds = bounds;
            smaller.exhaustive = ExhaustiveArgs {
                checkpoint: None,
                checkpoint_every: None,
                resume: None,
                hosts: None,
                process: None,
                ..smaller.exhaustive
            };
            smaller
        });
        let at_random = Request {
            time: request.time,
            ..random(request, *without, request.property_names())
        };

        // Never suggest a request that would be refused.
        let candidates = [
            ("resume", Vec::from_iter(resumed(request.clone(), result))),
            ("smaller", smaller.collect()),
            ("random", vec![at_random]),
        ];
        let first_accepted = |(label, requests): (_, Vec<Request>)| {
            let mut requests = requests.into_iter();
            let accepted = requests.find(|request| Plan::new(request, &self.environment).is_ok());
            Some(Hint::new(label, accepted?))
        };
        candidates.into_iter().filter_map(first_accepted).collect()
    }

    /// Returns requests that search further for the undecided properties: in ten times as many states, or at random.
    fn hints_for_undecided(&self, searched: &Searched) -> Vec<Hint> {
        let undecided = searched.result.undecided().iter().copied();
        let names: Vec<_> = undecided.map(PropertyName::of).collect();
        let states = searched
            .method
            .separate_states_max
            .or(searched.method.max_states);

        let mut longer = self.request.clone();
        longer.exhaustive.max_states = Some(10 * states.unwrap_or_default());
        longer.subject.properties.clone_from(&names);
        let at_random = random(&self.request, searched.without, names);
        vec![Hint::new("longer", longer), Hint::new("random", at_random)]
    }
}

/// Returns `check run --random` with the bounds and the seed of a `request`, `without` a rule, for these `properties`.
fn random(
    request: &Request,
    without: Option<&'static Counterexample>,
    properties: Vec<PropertyName>,
) -> Request {
    let mut subject = request.subject.clone();
    subject.properties = properties;
    Request {
        is_random: true,
        start: StartArgs {
            without,
            ..StartArgs::default()
        },
        subject,
        seed: request.seed,
        ..Request::default()
    }
}

/// Returns the request that continues a search from its checkpoint, if there is one.
fn resumed(mut request: Request, result: &SearchResult) -> Option<Request> {
    let args = &mut request.exhaustive;
    let distribution = result.report.distribution.as_ref();
    if distribution.is_some_and(|shared| shared.split_depth.is_none()) {
        return None;
    }
    args.resume = Some(args.checkpoint.clone()?);

    // With the same limit, the search would stop again at once.
    match result.report.limit {
        Some(Limit::States) => args.max_states = None,
        Some(Limit::Memory) => args.max_memory = None,
        Some(Limit::Depth) => {
            args.max_depth = None;
            // That limit has also chosen the reductions, which must stay the same.
            if !args.unreduced {
                args.reduce.get_or_insert(Reductions::NONE);
            }
        }
        _ => {}
    }
    Some(request)
}

/// Returns changes of the `given` bounds that each make a `world` smaller, those that change it least first.
fn lower_bounds(given: &BoundsArgs, world: &Bounds) -> impl Iterator<Item = BoundsArgs> {
    // One less is a large step for a small bound, but hardly any for a large one. Below `lowest`, no search is worth it.
    let lower = |value: u64, lowest: u8| match u8::try_from(value) {
        Ok(small @ ..=5) => (small > lowest).then(|| small - 1),
        _ => Some(3),
    };
    let changed = |change: &dyn Fn(&mut BoundsArgs)| {
        let mut given = given.clone();
        change(&mut given);
        given
    };
    #[rustfmt::skip]
    let smaller = [
        lower(world.max_proposals.into(), 0).map(|to| changed(&|given| given.max_commands = Some(to.into()))),
        lower(world.max_crashes.into(), 0).map(|to| changed(&|given| given.max_crashes = Some(to.into()))),
        lower(world.max_term, 1).map(|to| changed(&|given| given.max_term = Some(to.into()))),
        lower(world.servers as u64, 2).map(|to| changed(&|given| given.servers = Some(to.into()))),
    ];
    smaller.into_iter().flatten()
}
