//! The guided searches: of `--random`, for the damage, and for the answer to a question. They draw their own worlds, and
//! use no reductions in their random steps.

use std::sync::Arc;

use raftlab_actors::{Bounds, CLAIMS, Property};
use raftlab_ask::{Quantifier, Question};
use raftlab_common::Failure;
use raftlab_common::format::counted;
use raftlab_guided::{Aim, DEFAULT_BUDGET, GivenBounds, Guided, Only, Probing, Work, drawn_worlds};
use raftlab_search::Method;
use raftlab_suites::catalogue::DEFAULT;
use raftlab_traces::execution::Execution;

use super::bounds::Refusal;
use super::jobs::{GuidedJob, Job, Plan};
use super::worlds;
use crate::cli::{BoundsArgs, Name, QuestionArgs};
use crate::request::Start;

/// Number of worlds that are drawn to see whether the given bounds can take effect in one.
const DRAWS_MAX: usize = 10_000;

/// A search in one world gets this part of the usual budget, which is meant for thousands of worlds.
const ONE_WORLD_DIVISOR: Work = 10;

/// The limits that a request puts on the worlds that are drawn.
struct Given {
    bounds: BoundsArgs,
    /// Number of servers that a world must have at least, because a question names that many.
    servers_min: usize,
    /// Saved trace with which every execution begins.
    from: Option<Start>,
}

/// Adds the search of `--random`.
pub fn add_random(plan: &mut Plan) -> Result<(), Refusal> {
    let request = &plan.request;
    let refuse = |reason: String| Err(Failure::usage(reason).into());
    let start = &request.start;
    let names_suite = !matches!(start.name, None | Some(Name::Properties(_)));
    if (names_suite && !request.names_liveness()) || start.tier.is_some() || start.world.is_some() {
        return refuse(
            "--random draws its own worlds, so it takes no suite, --tier or --world: give bounds instead".into(),
        );
    }
    let (claims, safety): (Vec<_>, Vec<_>) = request
        .properties()
        .into_iter()
        .partition(|property| property.is_liveness());
    let is_fixed = |property: &&&Property| CLAIMS.iter().all(|claim| claim.name != property.name);
    if let Some(property) = claims.iter().find(is_fixed) {
        return refuse(format!(
            "“{}” has a fixed schedule, which --random does not run: remove one of them, or name `progress`",
            property.name
        ));
    }

    let names_progress =
        !claims.is_empty() || request.names_liveness() || request.always_draws_faults;
    let is_goal = names_progress && safety.is_empty();
    let mut focus = worlds::focus(request);
    focus.retain(|property| !property.is_liveness());
    if is_goal {
        focus = Property::guarantees().collect();
    }
    let mut search = guided(plan, focus);
    if names_progress || safety.is_empty() {
        search.probing = Probing {
            claims: if claims.is_empty() {
                CLAIMS.to_vec()
            } else {
                claims
            },
            is_goal,
            always_draws_faults: request.always_draws_faults,
        };
    }
    check_drawn(&search, &request.subject.bounds)?;
    if let Some(option) = request.exhaustive.flags().first {
        return refuse(format!(
            "--{option} has no effect with --random: remove one of them"
        ));
    }
    let sample = None;
    plan.jobs
        .push(Job::Guided(GuidedJob { search, sample }.into()));
    Ok(())
}

/// Adds the search for the answer to a question.
pub fn add_question(plan: &mut Plan, typed: &QuestionArgs) -> Result<(), Refusal> {
    let quantifier = if typed.always {
        Quantifier::Always
    } else {
        Quantifier::Sometimes
    };
    let texts: Vec<_> = typed
        .question
        .iter()
        .chain(&typed.then)
        .map(String::as_str)
        .collect();
    let from = plan.environment.from.as_ref();
    let skipped_steps = from.map_or(0, |from| from.execution.steps_of_servers());
    let question = Question::parse_sequence(&texts, quantifier, skipped_steps)
        .map_err(|mistake| Failure::usage(mistake.to_string()))?;

    let given = &plan.request.subject.bounds;
    let named = question.servers();
    if let Some(servers) = given.servers.filter(|servers| *servers < named) {
        let reason = format!(
            "the question names {named} different servers, so --servers {servers} is too few"
        );
        return Err(Failure::usage(reason).into());
    }
    if let Some(from) = from {
        from.check(given, named)?;
    }

    let search = for_question(plan, question);
    check_drawn(&search, given)?;
    plan.jobs.push(Job::Question(question, search.into()));
    Ok(())
}

/// Returns the search for a violation of the properties in `focus`, or of any safety property if there are none.
pub fn guided(plan: &Plan, focus: Vec<&'static Property>) -> Guided {
    let request = &plan.request;
    Guided {
        weakening: plan.without.map(|rule| rule.weakening),
        // A property that the user has in mind deserves a warning if nothing puts it to the test.
        situations: focus
            .iter()
            .filter_map(|property| property.witness)
            .collect(),
        given: given(plan, 1),
        budget: DEFAULT_BUDGET / 100 * Work::from(request.budget_percent.unwrap_or(100)),
        aim: match (request.time, request.budget_percent) {
            (Some(_), None) => Aim::OpenEnded,
            _ => Aim::Violation,
        },
        ..Guided::new(focus, method(plan))
    }
}

/// Returns the search for a broken guarantee or a stuck cluster. It begins with the world that the user's bounds
/// describe, if there is only one.
pub fn for_damage(plan: &Plan) -> Guided {
    let worlds: Vec<_> = plan.worlds().collect();
    let first_world = match worlds[..] {
        [only] if plan.request.has_own_bounds() => Some(only.world.setup.bounds.clone()),
        _ => None,
    };
    Guided {
        probing: Probing::of_all_claims(),
        first_world,
        ..guided(plan, Property::guarantees().collect())
    }
}

/// Returns the method of a search on all threads. It gives the same answer each time, unless the user chooses another seed.
pub fn method(plan: &Plan) -> Method {
    Method {
        threads: plan.workers,
        seed: plan.request.seed.unwrap_or(0),
        ..Method::default()
    }
}

/// Returns the search for an answer. It begins with the world that the user's bounds describe, if any are given.
pub fn for_question(plan: &Plan, question: Question) -> Guided {
    let given = given(plan, question.servers());
    let described = given.applied_to(&DEFAULT.bounds());
    Guided {
        first_world: described.filter(|_| plan.request.has_own_bounds()),
        given,
        prefix: plan
            .environment
            .from
            .as_ref()
            .map(|from| from.execution.actions()),
        ..guided(plan, Vec::new())
    }
}

/// Confines the `search` for a `question` to what can follow an `execution` within its own `bounds`.
pub fn continuing(
    search: Guided,
    question: Question,
    bounds: &Bounds,
    execution: &Execution,
) -> Result<Guided, Failure> {
    if bounds.servers < question.servers() {
        let servers = counted(bounds.servers, "server");
        return Err(Failure::usage(format!(
            "this world has only {servers}, but the question names more."
        )));
    }
    Ok(Guided {
        given: Arc::new(Only(bounds.clone())),
        first_world: Some(bounds.clone()),
        prefix: Some(execution.actions()),
        budget: search.budget / ONE_WORLD_DIVISOR,
        ..search
    })
}

fn given(plan: &Plan, servers_min: usize) -> Arc<dyn GivenBounds> {
    Arc::new(Given {
        bounds: plan.request.subject.bounds.clone(),
        servers_min,
        from: plan.environment.from.clone(),
    })
}

/// Fails if the `given` bounds can take effect in no world that a `search` draws.
fn check_drawn(search: &Guided, given: &BoundsArgs) -> Result<(), Refusal> {
    let mut worlds = drawn_worlds(0).take(DRAWS_MAX);
    if worlds.any(|world| search.given.applied_to(&world).is_some()) {
        return Ok(());
    }

    // The default world shows which bound is to blame.
    match given.ineffective(&given.over(&DEFAULT.bounds())?) {
        Some(ineffective) => Err(Refusal::Ineffective(ineffective)),
        None => Ok(()),
    }
}

impl GivenBounds for Given {
    fn applied_to(&self, drawn: &Bounds) -> Option<Bounds> {
        let bounds = match &self.from {
            Some(from) => self.bounds.over(&from.continued_in(drawn)).ok()?,
            None => self.bounds.over_drawn(drawn)?,
        };
        (bounds.servers >= self.servers_min).then_some(bounds)
    }

    /// A setting must stay as it was given, but a limit may be lower.
    fn allows(&self, lower: &Bounds) -> bool {
        let settings = |bounds: &Bounds| {
            let cluster = (bounds.servers, bounds.initial_voters);
            // Without these two, a world would allow more than the user has.
            let restrictions = (bounds.max_timeouts, bounds.only_adds);
            (
                cluster,
                restrictions,
                bounds.disk,
                bounds.network,
                bounds.features,
            )
        };
        let wanted = match &self.from {
            Some(from) => self.bounds.over(&Bounds {
                max_timeouts: None,
                ..from.setup.bounds.clone()
            }),
            None => self.bounds.over(lower),
        };
        wanted.is_ok_and(|wanted| settings(&wanted) == settings(lower))
    }
}
