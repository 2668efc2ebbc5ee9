//! Questions that are asked in the Explorer. They get the search of `check ask`.

use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_actors::Setup;
use raftlab_ask::{Answer, Example, NotFound, Quantifier, Question};
use raftlab_common::Failure;
use raftlab_common::format::{counted, grouped};
use raftlab_guided::Covered;
use raftlab_search::Cancellation;
use raftlab_traces::browse;
use raftlab_traces::execution::Execution;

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
    /// A world that opens at an example, and has the answer.
    Example(Box<World>),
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
        Ok(Answer::Found(example)) => return found(world, question, &example, prefix.is_some()),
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
        }
    })?;
    let (_, answer) = results
        .answer
        .ok_or_else(|| Failure::internal("the plan has no question"))?;
    Ok(answer)
}

/// Returns the world of an example for a question that was asked in the world `origin`.
fn found(origin: &World, question: Question, example: &Example, is_from_here: bool) -> Outcome {
    let setup = Setup {
        weakening: origin.setup.weakening,
        ..Setup::new(example.bounds.clone())
    };
    let mut world = World::without_stops(origin.disabled, setup);
    world.label = "The world of an example".into();
    if !is_from_here {
        world.about = format!(
            "{} This world is just large enough for an example of “{}”.",
            world.about,
            question.text()
        );
    }

    let is_error = example.explanation.error.is_some();
    let mut reply = Reply {
        headline: if is_error { "Error:" } else { "Yes." },
        text: answer::ending(question, example),
        mistake: None,
    };

    // The page has no steps that change nothing.
    let steps = &example.execution.steps;
    let has_effect = |index: &usize| steps[*index].after != *example.execution.before(*index);
    let shown: Vec<_> = (0..steps.len()).filter(has_effect).collect();
    let labels = shown.iter().map(|index| steps[*index].label.clone());
    let Ok(start) = browse::path(&world.model, labels) else {
        reply.text += " This page cannot show those steps, but `check ask` can.";
        return Outcome::Reply(reply.in_world(origin));
    };
    if shown.len() < steps.len() {
        reply.text += " This page leaves out the steps that change nothing.";
    }

    world.start = start;
    world.answer = Some((question.text().into(), reply.in_world(origin)));
    Outcome::Example(Box::new(world))
}

/// Describes a random search that has spent its budget in vain.
fn effort(covered: &Covered, is_from_here: bool) -> String {
    let place = if is_from_here {
        "from this state".into()
    } else {
        let worlds = counted(grouped(covered.worlds), "random world");
        format!("in {worlds}, with {}", answer::extent(covered))
    };
    let steps = grouped(covered.steps);
    format!(
        "The search took {steps} steps {place}. There may be an example that it has not covered."
    )
}

impl Reply {
    /// Ends the reply with the rule that is disabled in the `world` of the question, if there is one.
    fn in_world(mut self, world: &World) -> Reply {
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
            None => ("Not found.", effort(covered, is_from_here)),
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
