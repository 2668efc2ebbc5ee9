//! A question, and the search for its answer.

use std::sync::atomic::Ordering;

use raftlab_actors::{
    Bounds, Check, Condition, Property, Seen, Setup, Tolerates, WITNESSES, Witness,
};
use raftlab_common::Failure;
use raftlab_common::suggest::similar;
use raftlab_suites::guided::{Covered, Found, Guided};
use raftlab_suites::search::{Plan, SearchResult, search};
use raftlab_traces::execution::{Execution, Violation};
use raftlab_traces::trace::{QUESTION, Trace, TraceError};

use crate::expression::{Explanation, Expression, Quantifier};
use crate::source::Mistake;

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

/// The answer to a question. `Searched` is the result of a search that has found nothing.
pub enum Answer<Searched> {
    /// An execution after which the expression is true, or false if it should always be true, or ends in an error.
    Found(Box<Example>),
    /// No such execution was found. There may be one in another world.
    NotFound(NotFound<Searched>),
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
pub struct NotFound<Searched> {
    /// Extent of the search.
    pub searched: Searched,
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

    /// Searches worlds that are drawn as `guided` says for an example, and shrinks the first one that it finds. `watch`
    /// receives the progress.
    ///
    /// # Errors
    ///
    /// Fails if no world has the given bounds, or if the model or the search has a bug.
    pub fn answer(
        &self,
        guided: Guided,
        watch: &dyn Fn(&Covered),
    ) -> Result<Answer<Covered>, Failure> {
        let guided = Guided {
            focus: vec![self.property],
            situations: vec![PANIC],
            ..guided
        };
        let (found, covered) = guided.search(watch)?;
        let Some(found) = found else {
            let has_panicked = covered.unreached.is_empty();
            return Ok(self.not_found(covered, has_panicked));
        };

        // An execution also counts as found if the evaluation of the expression fails in it. A simpler execution must
        // not turn such an error into an answer, or an answer into an error.
        let is_error = |violation: &Violation| {
            let explanation = self.explain(&violation.execution);
            explanation.map(|explanation| explanation.error.is_some())
        };
        let was_error = is_error(&found.violation);
        let Found { bounds, violation } =
            guided.shrink(found, &|other| is_error(other) == was_error)?;
        self.found(bounds, violation)
    }

    /// Searches all states of one world for a shortest example.
    ///
    /// # Errors
    ///
    /// Fails if the model or the engine has a bug.
    pub fn answer_in(
        &self,
        world: Setup,
        plan: &Plan,
    ) -> Result<Answer<Box<SearchResult>>, Failure> {
        let setup = Setup {
            focus: vec![self.property],
            witnesses: Vec::new(),
            situations: vec![PANIC],
            ..world
        };
        let mut result = search("question", setup, plan, &|_| ())?;
        if let Some(violation) = result.violation.take() {
            return self.found(result.setup.bounds, violation);
        }
        let has_panicked = result.has_reached(PANIC);
        Ok(self.not_found(result.into(), has_panicked))
    }

    /// Returns the answer that a `violation` of the question's property gives.
    fn found<Searched>(
        &self,
        bounds: Bounds,
        violation: Violation,
    ) -> Result<Answer<Searched>, Failure> {
        let unexplained = || Failure::internal("the example does not answer the question");
        Ok(Answer::Found(Box::new(Example {
            bounds,
            explanation: self.explain(&violation.execution).ok_or_else(unexplained)?,
            is_shortest: violation.shortest,
            execution: violation.execution,
        })))
    }

    fn not_found<Searched>(&self, searched: Searched, has_panicked: bool) -> Answer<Searched> {
        let (never_true, has_skipped) = match self.subject {
            Subject::Expression(expression) => (
                expression.never_true(),
                expression.has_skipped.load(Ordering::Relaxed),
            ),
            Subject::Situation(_) => (Vec::new(), false),
        };
        Answer::NotFound(NotFound {
            searched,
            never_true,
            has_skipped,
            has_panicked,
        })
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
