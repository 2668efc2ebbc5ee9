//! Questions that are asked in the Explorer. They get the search of `check ask`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use raftlab_actors::{Bounds, Setup};
use raftlab_ask::{Answer, Example, NotFound, Quantifier, Question};
use raftlab_common::Failure;
use raftlab_common::format::{counted, grouped};
use raftlab_suites::guided::{Covered, GivenBounds, Guided};
use raftlab_traces::browse;
use raftlab_traces::execution::Execution;
use serde::Serialize;

use super::World;
use crate::report::{answer, guided};
use crate::search::RandomSearch;

/// A search in one world gets this part of the usual budget, which is meant for thousands of worlds.
const FROM_HERE_DIVISOR: u64 = 10;

/// The search for an answer, as other requests see it.
#[derive(Default)]
pub struct Asked {
    /// Flag that ends the search.
    pub is_cancelled: Arc<AtomicBool>,
    /// Part of its budget that the search has spent, in percent.
    pub percent: AtomicU64,
}

/// An answer, as the page expects it.
#[derive(Clone, Default, Serialize)]
pub struct Reply {
    /// The answer in one or two words.
    headline: &'static str,
    /// The sentences that follow the headline.
    text: String,
    /// If the question has a mistake: the question on one line, and the start and the end of the wrong part.
    mistake: Option<(String, usize, usize)>,
}

/// The result of a question.
pub enum Outcome {
    /// A world that opens at an example, and has the answer.
    Example(Box<World>),
    /// A reply without an example.
    Reply(Reply),
}

/// Bounds that a search must keep as they are.
struct Fixed<'a>(&'a Bounds);

impl GivenBounds for Fixed<'_> {
    fn applied_to(&self, _: &Bounds) -> Option<Bounds> {
        Some(self.0.clone())
    }

    fn allows(&self, lower: &Bounds) -> bool {
        lower == self.0
    }
}

/// Searches for an execution after which the `expression` is true, with the disabled rule of a `world`.
///
/// If there is a `prefix`, the execution begins with it, and keeps the bounds of that world. Otherwise the search draws
/// its own worlds.
pub fn ask(world: &World, expression: &str, prefix: Option<&Execution>, asked: &Asked) -> Outcome {
    let earlier_steps = prefix.iter().flat_map(|prefix| &prefix.steps);
    let skipped_steps = earlier_steps.filter(|step| step.at.is_some()).count();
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

    let reply = match search(world, question, prefix, asked) {
        Ok(Answer::Found(example)) => return found(world, question, &example, prefix.is_some()),
        Ok(Answer::NotFound(searched)) => Reply::not_found(&searched, prefix.is_some()),
        Err(failure) => Reply::error(failure.message),
    };
    Outcome::Reply(reply.in_world(world))
}

fn search(
    world: &World,
    question: Question,
    prefix: Option<&Execution>,
    asked: &Asked,
) -> Result<Answer<Covered>, Failure> {
    let answer = |guided: Guided| {
        let budget = guided.budget;
        question.answer(guided, &|covered| {
            let percent = covered.work * 100 / budget;
            asked.percent.store(percent, Ordering::Relaxed);
        })
    };

    let mut search = RandomSearch {
        servers_min: question.servers(),
        without: world.disabled,
        ..RandomSearch::default()
    };
    search.plan.cancellation = Arc::clone(&asked.is_cancelled).into();
    let anywhere = search.guided(Vec::new());
    if prefix.is_none() {
        return answer(anywhere);
    }

    let bounds = &world.setup.bounds;
    if bounds.servers < question.servers() {
        let servers = counted(bounds.servers, "server");
        return Err(Failure::usage(format!(
            "this world has only {servers}, but the question names more."
        )));
    }
    let from_here = Guided {
        given: &Fixed(bounds),
        first_world: Some(bounds.clone()),
        prefix,
        budget: anywhere.budget / FROM_HERE_DIVISOR,
        ..anywhere
    };
    answer(from_here)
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
