//! A question, and the search for its answer.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use raftlab_actors::{
    Bounds, Check, Condition, Property, Seen, Setup, Tolerates, WITNESSES, Witness,
};
use raftlab_common::Failure;
use raftlab_common::suggest::similar;
use raftlab_engine::{Limit, Progress};
use raftlab_suites::catalogue::{Place, Tier, WALKED};
use raftlab_suites::search::{Plan, SearchResult, search};
use raftlab_suites::series::{self, Simplified, Stage, search_series, simplify};
use raftlab_traces::execution::Execution;
use raftlab_traces::trace::{QUESTION, Trace, TraceError};

use crate::expression::{Explanation, Expression, Quantifier};
use crate::source::Mistake;

/// Maximum time for lowering the bounds of an example, and shortening it.
const SIMPLIFY_FOR: Duration = Duration::from_secs(5);

/// Time for which evaluations go on after the timeout of a search. A last-moment discovery needs it to be confirmed.
const GRACE: Duration = Duration::from_millis(300);

/// Start of the question in a trace, if it asks whether the expression is always true.
const ALWAYS: &str = "always: ";

/// A server that panics takes no further step, which may hide an example.
const PANIC: &Witness = &Witness {
    name: "a server panicked",
    seen: Seen::One(|server| server.violation.is_some()),
};

/// A question about Raft. The model's properties live as long as the program, so a question is never freed.
#[derive(Clone, Copy, Debug)]
pub struct Question {
    subject: Subject,
    /// What is asked about the expression.
    pub quantifier: Quantifier,
    /// The property whose counterexample answers the question.
    pub property: &'static Property,
}

#[derive(Clone, Copy, Debug)]
enum Subject {
    Expression(&'static Expression),
    Situation(&'static Witness),
}

/// The limits of the search for an answer.
pub struct Limits<'a> {
    /// Threads, memory, seed, and the flag that stops the search.
    pub plan: Plan,
    /// Time for the whole search.
    pub time: Duration,
    /// Returns whether an example may have these bounds.
    pub allows: &'a dyn Fn(&Bounds) -> bool,
}

/// The answer to a question.
pub enum Answer {
    /// An execution after which the expression is true, or false if it should always be true, or ends in an error.
    Found(Box<Example>),
    /// No such execution was found. There may be one in another world.
    NotFound(NotFound),
}

/// An execution that answers a question.
#[derive(Debug)]
pub struct Example {
    /// Bounds that the execution needs. Another one may need less.
    pub bounds: Bounds,
    /// The execution.
    pub execution: Execution,
    /// True if no execution within these bounds answers the question in fewer steps.
    pub is_shortest: bool,
    /// The reason why its last state answers the question.
    pub explanation: Explanation,
}

/// What was searched in vain.
pub struct NotFound {
    /// Result for each world whose search has begun.
    pub results: Vec<SearchResult>,
    /// Conditions within the expression that were never true.
    pub never_true: Vec<String>,
    /// True if choices of servers were left out, because a leader has no matchIndex or nextIndex for a non-member.
    pub has_skipped: bool,
    /// True if a server has panicked in some execution, and so could not go on.
    pub has_panicked: bool,
}

impl Question {
    /// Parses an expression, or the name of a built-in situation (a witness).
    ///
    /// # Errors
    ///
    /// Fails at the first mistake of syntax, unknown name or wrong type.
    pub fn parse(text: &str, quantifier: Quantifier) -> Result<Question, Mistake> {
        // The name of a situation may be written in any case, and with dashes in place of spaces.
        let words = text.trim().replace('-', " ");
        let is_named =
            |witness: &&&Witness| witness.name.replace('-', " ").eq_ignore_ascii_case(&words);
        let whole_text = |reason: String| Mistake {
            text: text.into(),
            span: 0..text.len(),
            reason,
        };

        let subject = match (WITNESSES.iter().find(is_named), quantifier) {
            (Some(witness), Quantifier::Sometimes) => Subject::Situation(witness),
            (Some(_), Quantifier::Always) => {
                return Err(whole_text(
                    "a situation can only be looked for: remove --always".into(),
                ));
            }
            (None, _) => match Expression::parse(text, quantifier) {
                Ok(expression) => Subject::Expression(Box::leak(Box::new(expression))),
                // Plain words were probably meant as the name of a situation, so a syntax error would not help.
                Err(_) if is_prose(text) => return Err(whole_text(unknown_situation(text))),
                Err(mistake) => return Err(mistake),
            },
        };

        // A search can only look for violations. So the question becomes the property "the wanted state never occurs",
        // whose counterexample is the answer. The model needs `'static` properties, so this one and its expression
        // leak.
        let (name, condition): (&str, &dyn Condition) = match subject {
            Subject::Expression(expression) => (&expression.text, expression),
            Subject::Situation(witness) => (witness.name, witness),
        };
        let property = Property {
            // A question cannot depend on the names of servers, so symmetry reduction is sound. But a question can read
            // everything that the other reductions hide.
            tolerates: Tolerates {
                symmetry: true,
                ..Tolerates::NONE
            },
            ..Property::new(name, "check ask", name, Check::Never(condition))
        };
        Ok(Question {
            subject,
            quantifier,
            property: Box::leak(Box::new(property)),
        })
    }

    /// Returns the expression on one line, or the name of the situation.
    pub fn text(&self) -> &'static str {
        self.property.name
    }

    /// Returns whether the question names a built-in situation.
    pub fn is_situation(&self) -> bool {
        matches!(self.subject, Subject::Situation(_))
    }

    /// Returns how many different servers the question names.
    pub fn servers(&self) -> usize {
        match self.subject {
            Subject::Expression(expression) => expression.checked.names.len(),
            Subject::Situation(_) => 0,
        }
    }

    /// Returns the worlds in which to look for an answer. For a situation, one that is known to have it comes first.
    pub fn stages(&self) -> Vec<Stage> {
        let mut stages: Vec<_> = series::stages().collect();
        if let Subject::Situation(witness) = self.subject {
            let places = [Tier::Quick, Tier::Deep].into_iter().flat_map(Place::all);
            let mut scopes = places
                .map(|place| (place.scope(), false))
                .chain([(&WALKED, true)]);
            let known = scopes.find(|(scope, _)| {
                scope
                    .witnesses
                    .iter()
                    .any(|other| other.name == witness.name)
            });
            let stage = known.map(|(scope, is_sampled)| Stage {
                setup: Setup::new(scope.bounds()),
                is_sampled,
            });
            stages.splice(0..0, stage);
        }
        stages
    }

    /// Searches the worlds of the `stages` one after another for an example, and simplifies the first one that it
    /// finds. `watch` receives the bounds of the current world, and the progress.
    ///
    /// # Errors
    ///
    /// Fails if the model or the engine has a bug.
    pub fn answer(
        &self,
        stages: &[Stage],
        limits: &Limits,
        watch: &(dyn Fn(&Bounds, &Plan, &Progress) + Sync),
    ) -> Result<Answer, Failure> {
        let start = Instant::now();
        let end = start
            .checked_add(limits.time)
            .ok_or_else(|| Failure::usage("the time limit is too long"))?;
        let search_world = |setup: Setup, plan: &Plan| {
            let bounds = setup.bounds.clone();
            self.search(setup, plan, &|progress| watch(&bounds, plan, progress))
        };

        // In each world, check only the question, and require no witnesses. `situations` makes the search note whether
        // a server panics, because that server then takes no further step, which may hide an example.
        let mut stages = stages.to_vec();
        for Stage { setup, .. } in &mut stages {
            setup.focus = vec![self.property];
            setup.witnesses.clear();
            setup.situations = vec![PANIC];
        }

        // Some time is kept back, so that an example that is found late can be simplified, too.
        let series_end = start + limits.time.mul_f64(0.95);
        let mut results = search_series(&stages, &limits.plan, series_end, &search_world)?;

        // An example is a violation of the question's property. The series stops there, so only its last result can
        // have one.
        let found = results
            .last_mut()
            .and_then(|last| Some((last.violation.take()?, last.setup.clone())));
        let Some((violation, setup)) = found else {
            return Ok(Answer::NotFound(self.not_found(results)));
        };

        let first = Simplified { setup, violation };
        let example = self.simplest_example(first, limits, end, &search_world)?;
        Ok(Answer::Found(Box::new(example)))
    }

    /// Lowers the bounds of the `first` example and shortens it, until the time `end` at the latest.
    fn simplest_example(
        &self,
        first: Simplified,
        limits: &Limits,
        end: Instant,
        search_world: series::SearchWorld,
    ) -> Result<Example, Failure> {
        // The time limit of the last search still applies to evaluations of the expression, so replace it.
        self.limit(&limits.plan, end.saturating_duration_since(Instant::now()));

        // An execution also counts as found if the evaluation of the expression fails in it. A simpler execution must
        // not turn such an error into an answer, or an answer into an error.
        let unexplained = || Failure::internal("the example does not answer the question");
        let is_error =
            |execution: &Execution| self.explain(execution).map(|reason| reason.error.is_some());
        let was_error = is_error(&first.violation.execution).ok_or_else(unexplained)?;
        let is_acceptable =
            |other: &Simplified| is_error(&other.violation.execution) == Some(was_error);

        let deadline = end.min(Instant::now() + SIMPLIFY_FOR);
        let Simplified { setup, violation } = simplify(
            first,
            &limits.plan,
            deadline,
            search_world,
            limits.allows,
            &is_acceptable,
        )?;
        Ok(Example {
            bounds: setup.bounds,
            explanation: self.explain(&violation.execution).ok_or_else(unexplained)?,
            is_shortest: violation.shortest,
            execution: violation.execution,
        })
    }

    /// Searches one world.
    fn search(
        &self,
        setup: Setup,
        plan: &Plan,
        watch: &(dyn Fn(&Progress) + Sync),
    ) -> Result<SearchResult, Failure> {
        self.limit(plan, plan.timeout.unwrap_or(Duration::MAX));
        let mut result = search("question", setup, plan, watch)?;

        // The engine takes an evaluation that was given up for one that has found nothing.
        if let Subject::Expression(expression) = self.subject
            && expression.has_given_up.load(Ordering::Relaxed)
        {
            result.report.limit = Some(Limit::Time);
            result.complete_depth = None;
        }
        Ok(result)
    }

    /// Makes evaluations give up after this `time`, or when the search of `plan` is interrupted.
    fn limit(&self, plan: &Plan, time: Duration) {
        if let Subject::Expression(expression) = self.subject {
            let plan = plan.clone();
            let start = Instant::now();
            expression.limit(Box::new(move || {
                plan.is_interrupted() || start.elapsed() >= time.saturating_add(GRACE)
            }));
        }
    }

    fn not_found(&self, results: Vec<SearchResult>) -> NotFound {
        let (never_true, has_skipped) = match self.subject {
            Subject::Expression(expression) => (
                expression.never_true(),
                expression.has_skipped.load(Ordering::Relaxed),
            ),
            Subject::Situation(_) => (Vec::new(), false),
        };
        NotFound {
            has_panicked: results.iter().any(|result| result.has_reached(PANIC)),
            results,
            never_true,
            has_skipped,
        }
    }

    /// Explains why the end of an execution answers the question. Returns `None` if it does not.
    pub fn explain(&self, execution: &Execution) -> Option<Explanation> {
        let Subject::Expression(expression) = self.subject else {
            return execution
                .violation(self.property)
                .map(|_| Explanation::default());
        };
        let servers = execution.last().servers();
        let after_step = expression.explain(&servers, execution.last_step());
        after_step.or_else(|| expression.explain(&servers, None))
    }

    /// Returns the trace of an example. `rule` is the name of the disabled rule, or `NO_RULE`.
    ///
    /// # Errors
    ///
    /// Fails if the example is not one of this question and this rule.
    pub fn trace(&self, example: &Example, rule: &str) -> Result<Trace, TraceError> {
        let question = match self.quantifier {
            Quantifier::Sometimes => self.text().to_string(),
            Quantifier::Always => format!("{ALWAYS}{}", self.text()),
        };
        let ending = self.ending(&example.explanation);
        Trace::of_answer(
            &question,
            rule,
            &example.bounds,
            &example.execution,
            &ending,
        )
    }

    /// Checks that the replay of a trace answers its question in the way that the trace says. Any trace without a
    /// question passes.
    ///
    /// # Errors
    ///
    /// Fails if the question has a mistake, or the execution ends in another way.
    pub fn confirm(trace: &Trace, execution: &Execution) -> Result<(), TraceError> {
        let Some(text) = trace.fact(QUESTION) else {
            return Ok(());
        };
        let question = match text.strip_prefix(ALWAYS) {
            Some(expression) => Question::parse(expression, Quantifier::Always),
            None => Question::parse(text, Quantifier::Sometimes),
        };
        let question = question.map_err(|mistake| trace.error(QUESTION, mistake.reason))?;

        question.limit(&Plan::default(), SIMPLIFY_FOR);
        match question
            .explain(execution)
            .map(|explanation| question.ending(&explanation))
        {
            Some(ending) if ending == trace.why => Ok(()),
            Some(ending) => Err(trace.error(QUESTION, format!("the ending is now: {ending}"))),
            None => Err(trace.error(QUESTION, "the steps do not answer this question")),
        }
    }

    /// Returns the last line of a trace.
    fn ending(&self, explanation: &Explanation) -> String {
        let outcome = match (self.subject, self.quantifier) {
            (Subject::Situation(witness), _) => return witness.name.into(),
            _ if explanation.error.is_some() => "ends in an error",
            (_, Quantifier::Sometimes) => "is true",
            (_, Quantifier::Always) => "is false",
        };
        format!("the expression {outcome}: {explanation}")
            .trim_end_matches([':', ' '])
            .into()
    }
}

/// Returns whether a text consists of several words, and has no operator.
fn is_prose(text: &str) -> bool {
    let is_of_words = |character: char| character.is_alphabetic() || " -,?'".contains(character);
    text.trim().contains([' ', '-']) && text.chars().all(is_of_words)
}

fn unknown_situation(text: &str) -> String {
    let nearest = similar(text, WITNESSES.iter().map(|witness| witness.name));
    let situations = match nearest.first() {
        Some(name) => format!("the built-in situations, such as '{name}'"),
        None => "the built-in situations".into(),
    };
    format!(
        "this is no expression. `check ask` shows how to write one, and `check list witnesses` lists {situations}"
    )
}
