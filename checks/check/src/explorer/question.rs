//! Questions that are asked in the Explorer. They get the search of `check ask`.

use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_ask::{Answer, Example, NotFound, Quantifier, Question};
use raftlab_common::Failure;
use raftlab_common::format::{counted, grouped};
use raftlab_guided::Covered;
use raftlab_search::Cancellation;
use raftlab_traces::browse;
use raftlab_traces::execution::Execution;

use super::address::world_named;
use super::found::Found;
use super::world::{Reply, World};
use crate::plan::Plan;
use crate::report::{answer, guided};
use crate::run::{Activity, Event, run};

/// The search for an answer, as other requests see it.
#[derive(Default)]
pub struct Asked {
    /// Signal that ends the search.
    pub cancellation: Cancellation,
    /// Part of its budget that the search has spent, in percent.
    pub percent: AtomicU64,
}

/// The result of a question.
pub enum Outcome {
    /// The name of a world that opens at an example, and has the answer.
    Example(String),
    /// A reply without an example.
    Reply(Reply),
}

/// Searches for an execution after which the `expression` is true, with the disabled rule of a `world`.
///
/// If there is a `prefix`, the execution begins with it, and keeps the bounds of that world. Otherwise the search draws
/// its own worlds.
pub fn ask(
    plan: &Plan,
    world: &World,
    expression: &str,
    prefix: Option<&Execution>,
    asked: &Asked,
) -> Outcome {
    let skipped_steps = prefix.map_or(0, Execution::steps_of_servers);
    let is_situation = Question::parse(expression, Quantifier::Sometimes)
        .is_ok_and(|question| question.is_situation());
    if is_situation && skipped_steps > 0 {
        let advice = "“Ask from here” needs an expression. To look for this situation from the start, press “Ask”.";
        return Outcome::Reply(Reply::error(advice.into()));
    }
    let question =
        match Question::parse_sequence(&[expression], Quantifier::Sometimes, skipped_steps) {
            Ok(question) => question,
            Err(mistake) => {
                return Outcome::Reply(Reply {
                    mistake: Some((mistake.text, mistake.span.start, mistake.span.end)),
                    ..Reply::error(format!("{}.", mistake.reason))
                });
            }
        };

    let reply = match search(plan, world, question, prefix, asked) {
        Ok(Answer::Found(example)) => return found(world, question, &example),
        Ok(Answer::NotFound(searched)) => Reply::not_found(&searched, prefix.is_some()),
        Err(failure) => Reply::error(failure.message),
    };
    Outcome::Reply(reply.in_world(world))
}

fn search(
    plan: &Plan,
    world: &World,
    question: Question,
    prefix: Option<&Execution>,
    asked: &Asked,
) -> Result<Answer<Covered>, Failure> {
    let after = prefix.map(|execution| (&world.setup, execution));
    let plan = plan.question_in_explorer(question, world.disabled, after)?;
    let results = run(&plan, &asked.cancellation, &|event| {
        if let Event::Working(_, Activity::Sampling(search, covered)) = event {
            asked
                .percent
                .store(covered.work * 100 / search.budget, Ordering::Relaxed);

            // A search from here has only one world, so nothing is left to find once it has visited all of that.
            if prefix.is_some() && !covered.complete.is_empty() {
                asked.cancellation.cancel();
            }
        }
    })?;
    let (_, answer) = results
        .answer
        .ok_or_else(|| Failure::internal("the plan has no question"))?;
    Ok(answer)
}

/// Returns the address of an example for a question that was asked in the world `origin`.
fn found(origin: &World, question: Question, example: &Example) -> Outcome {
    let steps = &example.execution.steps;
    let is_idle = |index: usize| steps[index].after == *example.execution.before(index);
    let mut found = Found {
        question: question.text().into(),
        bounds: example.bounds.clone(),
        disabled: origin.disabled,
        has_idle_steps: (0..steps.len()).any(is_idle),
        path: String::new(),
    };

    // A mistake that shows before the first step needs no other world.
    let text = answer::ending(question, example);
    if steps.is_empty() && example.explanation.error.is_some() {
        return Outcome::Reply(Reply::error(text).in_world(origin));
    }

    let labels = steps.iter().map(|step| step.label.clone());
    if let Ok(path) = browse::path(&found.empty_world().model, labels) {
        found.path = path;
        let name = found.name();
        if world_named(&name).is_ok() {
            return Outcome::Example(name);
        }
    }
    let reply = Reply {
        headline: "Yes.",
        text: format!("{text} This page cannot show those steps, but `check ask` can."),
        mistake: None,
    };
    Outcome::Reply(reply.in_world(origin))
}

/// Describes a random search that has spent its budget in vain.
fn effort(not_found: &NotFound<Covered>, is_from_here: bool) -> String {
    let covered = &not_found.searched;
    let place = if is_from_here {
        "from this state".into()
    } else {
        let worlds = counted(grouped(covered.worlds), "random world");
        let limits = answer::limits(not_found);
        format!(
            "in {worlds}, with {}. `check ask` can raise these limits with {}",
            answer::extent(&limits),
            answer::options(&limits)
        )
    };
    let steps = grouped(covered.steps);
    format!(
        "The search took {steps} steps {place}. There may be an example that it has not covered."
    )
}

impl Reply {
    /// Ends the reply with the rule that is disabled in the `world` of the question, if there is one.
    pub(super) fn in_world(mut self, world: &World) -> Reply {
        if let Some(rule) = world.disabled {
            self.text = format!("{} This is without the rule {}.", self.text, rule.name);
        }
        self
    }

    fn error(text: String) -> Reply {
        Reply {
            headline: "Error:",
            text,
            mistake: None,
        }
    }

    fn not_found(not_found: &NotFound<Covered>, is_from_here: bool) -> Reply {
        if let Some(error) = answer::all_skipped(not_found) {
            return Reply::error(error);
        }

        let covered = &not_found.searched;
        let (headline, conclusion) = match guided::undecided(covered) {
            // A search from here has only one world.
            _ if is_from_here && !covered.complete.is_empty() => (
                "Not found.",
                "The search visited every state that can follow this one, within the bounds of this world. \
                 “Ask” also searches larger worlds."
                    .into(),
            ),
            Some(why) => (
                "Undecided.",
                format!("There is no example so far, but {why}."),
            ),
            None => ("Not found.", effort(not_found, is_from_here)),
        };

        let mut sentences = vec![conclusion];
        sentences.extend(answer::warnings(not_found));
        Reply {
            headline,
            text: sentences.join(" "),
            mistake: None,
        }
    }
}
