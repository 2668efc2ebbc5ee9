//! A question, and the search for its answer.

use std::collections::BTreeSet;

use raftlab_actors::Violation;
use raftlab_actors::{
    Bounds, Check, Condition, Property, Seen, Setup, Tolerates, WITNESSES, Witness,
};
use raftlab_common::Failure;
use raftlab_common::suggest::similar;
use raftlab_guided::{Covered, Found, Guided, OneWorld};
use raftlab_search::Method;
use raftlab_traces::execution::Execution;
use raftlab_traces::trace::{QUESTION, REMARK, Trace, TraceError};

use crate::evaluation::Missing;
use crate::expression::{Explanation, Expression, Quantifier};
use crate::limits::{self, Limit};
use crate::sequence::Sequence;
use crate::source::Mistake;

/// Start of the question in a trace, if it asks whether the expression is always true.
const ALWAYS: &str = "always: ";

/// Key of a trace's fact that has a later expression of a sequence.
const THEN: &str = "then";

/// Key of a trace's fact that says how many steps of servers the question has skipped.
const SKIPPED: &str = "skipped";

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
    Expressions(&'static Sequence),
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
    /// The limits of a world on what the question reads.
    pub limits: BTreeSet<Limit>,
    /// Highest number of expressions of a sequence that became true in one execution.
    pub stages_met: usize,
    /// Conditions within the next expression that were never true.
    pub never_true: Vec<String>,
    /// The values for lack of which states were skipped.
    pub missing: BTreeSet<Missing>,
    /// True if the next expression was unknown in every state, so that the search says nothing about it.
    pub has_skipped_all: bool,
    /// True if a server has panicked in some execution, and so could not go on.
    pub has_panicked: bool,
}

/// What the evaluations of an expression that should always be true have shown.
#[derive(Default)]
pub struct Usage {
    /// True if it was true or false in some state.
    pub has_had_value: bool,
    /// The values for lack of which states were skipped.
    pub missing: BTreeSet<Missing>,
    /// The sides of its outermost `||` without which it would have been true just the same.
    pub needless_sides: Vec<String>,
}

impl Subject {
    fn texts(self) -> Vec<&'static str> {
        match self {
            Subject::Expressions(sequence) => sequence
                .stages
                .iter()
                .map(|stage| stage.text.as_str())
                .collect(),
            Subject::Situation(witness) => vec![witness.name],
        }
    }
}

impl Question {
    /// Parses an expression, or the name of a built-in situation (a witness).
    ///
    /// # Errors
    ///
    /// Fails at the first mistake of syntax, unknown name or wrong type.
    pub fn parse(text: &str, quantifier: Quantifier) -> Result<Question, Mistake> {
        Question::parse_sequence(&[text], quantifier, 0)
    }

    /// Parses expressions that must become true in this order. The question does not see the first `skipped_steps` steps of
    /// servers, so its search needs them as a [prefix](Guided::prefix).
    ///
    /// # Errors
    ///
    /// Fails at the first mistake of syntax, unknown name or wrong type.
    pub fn parse_sequence(
        texts: &[&str],
        quantifier: Quantifier,
        skipped_steps: usize,
    ) -> Result<Question, Mistake> {
        let whole_text = |text: &str, reason: String| Mistake {
            text: text.into(),
            span: 0..text.len(),
            reason,
        };
        let is_plain =
            texts.len() == 1 && quantifier == Quantifier::Sometimes && skipped_steps == 0;

        let subject = match texts.iter().find_map(|text| Some((text, situation(text)?))) {
            Some((_, witness)) if is_plain => Subject::Situation(witness),
            Some((text, _)) => {
                let reason = "a situation can only be looked for: remove --always, --then and --from, or write an expression";
                return Err(whole_text(text, reason.into()));
            }
            None => match Sequence::parse(texts, quantifier, skipped_steps) {
                Ok(sequence) => Subject::Expressions(Box::leak(Box::new(sequence))),
                // Plain words were probably meant as the name of a situation, so a syntax error would not help.
                Err(Mistake { text, .. }) if is_prose(&text) => {
                    return Err(whole_text(&text, unknown_situation(&text)));
                }
                Err(mistake) => return Err(mistake),
            },
        };

        // A search can only look for violations. So the question becomes the property "the wanted state never occurs",
        // whose counterexample is the answer. The model needs `'static` properties, so this one and its expression
        // leak.
        let (name, condition): (&str, &dyn Condition) = match subject {
            Subject::Expressions(sequence) => (subject.texts().join(", then ").leak(), sequence),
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

    /// Returns each expression on one line, or the name of the situation.
    pub fn texts(&self) -> Vec<&'static str> {
        self.subject.texts()
    }

    /// Returns the whole question on one line.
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
            Subject::Expressions(sequence) => sequence.servers(),
            Subject::Situation(_) => 0,
        }
    }

    /// Returns the limits of a world on what the question reads. Any kind of step may lead to a built-in situation.
    pub fn limits(&self) -> BTreeSet<Limit> {
        let Subject::Expressions(sequence) = self.subject else {
            return BTreeSet::from_iter(limits::of_any_step());
        };
        let fields = sequence.stages.iter().flat_map(Expression::fields);
        fields
            .flat_map(|field| limits::of_field(field.origin))
            .collect()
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
            let stages_met = covered.stages_met;
            return Ok(self.not_found(covered, stages_met, has_panicked));
        };

        // An execution also counts as found if the evaluation of the expression fails in it. A simpler execution must
        // not turn such an error into an answer, or an answer into an error.
        let is_error = |violation: &Violation| {
            let explanation = self.explain(&Execution::of_violation(violation));
            explanation.map(|explanation| explanation.error.is_some())
        };
        let was_error = is_error(&found.violation);
        let Found { bounds, violation } =
            guided.shrink(found, &|other| is_error(other) == was_error)?;
        Ok(Answer::Found(self.example(bounds, &violation)?.into()))
    }

    /// Searches all states of a `world` for a shortest example. Only its bounds, its disabled rule and whether it is
    /// unreduced count.
    ///
    /// # Errors
    ///
    /// Fails if the model or the engine has a bug.
    pub fn answer_in(&self, world: &Setup, method: &Method) -> Result<Answer<OneWorld>, Failure> {
        let (result, example) = Question::answer_any_in(&[*self], world, method)?;
        if let Some((_, example)) = example {
            return Ok(Answer::Found(example.into()));
        }
        let has_panicked = !result.reached.is_empty();
        let stages_met = result.stages_met;
        Ok(self.not_found(result, stages_met, has_panicked))
    }

    /// Like [`answer_in`](Question::answer_in), for the first example of any of these `questions`. One that
    /// [needs a search of its own](Question::needs_own_search) must be the only one.
    ///
    /// # Errors
    ///
    /// Fails if the model or the engine has a bug.
    pub fn answer_any_in(
        questions: &[Question],
        world: &Setup,
        method: &Method,
    ) -> Result<(OneWorld, Option<(Question, Example)>), Failure> {
        let focus = questions.iter().map(|question| question.property).collect();
        let guided = Guided {
            weakening: world.weakening,
            situations: vec![PANIC],
            ..Guided::new(focus, method.clone())
        };
        let mut result = guided.search_one_world(world.bounds.clone(), world.unreduced, method)?;
        let Some(violation) = result.violation.take() else {
            return Ok((result, None));
        };

        let is_answered = |question: &&Question| question.text() == violation.property.name;
        let question = questions.iter().find(is_answered);
        let question = question.ok_or_else(|| Failure::internal("the example has no question"))?;
        let example = question.example(world.bounds.clone(), &violation)?;
        Ok((result, Some((*question, example))))
    }

    /// Returns whether the question reads the last step or its message. Its search then uses no reduction at all.
    pub fn needs_own_search(&self) -> bool {
        matches!(self.subject, Subject::Expressions(sequence) if sequence.needs_history())
    }

    /// Returns what all evaluations of an expression so far say about it, apart from its value.
    pub fn usage(&self) -> Usage {
        let Subject::Expressions(sequence) = self.subject else {
            return Usage::default();
        };
        let expression = &sequence.stages[0];
        Usage {
            has_had_value: expression.has_had_value(),
            missing: expression.missing(),
            needless_sides: expression.needless_sides(),
        }
    }

    /// Returns the example that a `violation` of the question's property gives.
    fn example(&self, bounds: Bounds, violation: &Violation) -> Result<Example, Failure> {
        let unexplained = || Failure::internal("the example does not answer the question");
        let execution = Execution::of_violation(violation);
        Ok(Example {
            bounds,
            explanation: self.explain(&execution).ok_or_else(unexplained)?,
            is_shortest: violation.shortest && self.skipped_steps() == 0,
            execution,
        })
    }

    fn not_found<Searched>(
        &self,
        searched: Searched,
        stages_met: usize,
        has_panicked: bool,
    ) -> Answer<Searched> {
        let stages = match self.subject {
            Subject::Expressions(sequence) => &sequence.stages[..],
            Subject::Situation(_) => &[],
        };
        let next = stages.get(stages_met);
        Answer::NotFound(NotFound {
            searched,
            limits: self.limits(),
            stages_met,
            never_true: next.map_or_default(Expression::never_true),
            missing: stages.iter().flat_map(Expression::missing).collect(),
            has_skipped_all: next.is_some_and(Expression::was_always_unknown),
            has_panicked,
        })
    }

    /// Explains why the end of an execution answers the question. Returns `None` if it does not.
    pub fn explain(&self, execution: &Execution) -> Option<Explanation> {
        match self.subject {
            Subject::Expressions(sequence) => sequence.explain(&execution.history()),
            Subject::Situation(_) => execution
                .violation(self.property)
                .map(|_| Explanation::default()),
        }
    }

    fn skipped_steps(&self) -> usize {
        match self.subject {
            Subject::Expressions(sequence) => sequence.skipped_steps,
            Subject::Situation(_) => 0,
        }
    }

    /// Returns the trace of an example. `rule` is the name of the disabled rule, or `NO_RULE`.
    ///
    /// # Errors
    ///
    /// Fails if the example is not one of this question and this rule.
    pub fn trace(&self, example: &Example, rule: &str) -> Result<Trace, TraceError> {
        let texts = self.texts();
        let first = match self.quantifier {
            Quantifier::Sometimes => texts[0].to_string(),
            Quantifier::Always => format!("{ALWAYS}{}", texts[0]),
        };
        let mut facts: Vec<_> = texts[1..]
            .iter()
            .map(|text| (THEN.to_string(), text.to_string()))
            .collect();
        if self.skipped_steps() > 0 {
            facts.push((SKIPPED.into(), self.skipped_steps().to_string()));
        }
        let remarks = self.remarks(&example.execution, &example.explanation);
        facts.extend(remarks.into_iter().map(|remark| (REMARK.into(), remark)));

        let ending = self.ending(&example.explanation);
        Trace::of_answer(
            &first,
            facts,
            rule,
            &example.bounds,
            &example.execution,
            &ending,
        )
    }

    /// Returns the remarks of a trace: where the question begins, and where each expression of a sequence is true.
    fn remarks(&self, execution: &Execution, explanation: &Explanation) -> Vec<String> {
        let mut remarks = Vec::new();
        let mut of_servers = (1..)
            .zip(&execution.steps)
            .filter(|(_, step)| step.at.is_some());
        if let Some((number, _)) = self
            .skipped_steps()
            .checked_sub(1)
            .and_then(|last| of_servers.nth(last))
        {
            remarks.push(format!("{number}  ★ The saved trace ends here."));
        }

        let texts = self.texts();
        let last_step =
            (texts.len() > 1 && explanation.error.is_none()).then_some(execution.steps.len());
        let steps = explanation.earlier_steps.iter().copied().chain(last_step);
        for ((stage, text), step) in (1..).zip(texts).zip(steps) {
            remarks.push(format!("{step}  ★ Expression {stage} is true: {text}"));
        }
        remarks
    }

    /// Returns the question that a trace answers. That is only commentary, so one that cannot be parsed counts as none.
    pub fn of_trace(trace: &Trace) -> Option<Question> {
        let text = trace.fact(QUESTION)?;
        let (first, quantifier) = match text.strip_prefix(ALWAYS) {
            Some(expression) => (expression, Quantifier::Always),
            None => (text, Quantifier::Sometimes),
        };
        let texts: Vec<_> = std::iter::once(first)
            .chain(trace.all_facts(THEN))
            .collect();
        let skipped_steps = trace.fact(SKIPPED).map_or(Ok(0), str::parse).ok()?;
        Question::parse_sequence(&texts, quantifier, skipped_steps).ok()
    }

    /// Says how an example ends, as the last line of its trace does.
    pub fn ending(&self, explanation: &Explanation) -> String {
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

/// Returns the built-in situation with this name, which may be written in any case, and with dashes in place of spaces.
fn situation(name: &str) -> Option<&'static Witness> {
    let words = name.trim().replace('-', " ");
    let mut witnesses = WITNESSES.iter().copied();
    witnesses.find(|witness| witness.name.replace('-', " ").eq_ignore_ascii_case(&words))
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
