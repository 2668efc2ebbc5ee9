//! Sentences about the answer to a question, for `check ask` and for the Explorer.

use raftlab_ask::{Example, Missing, NotFound, Quantifier, Question};
use raftlab_common::format::{counted, enumerated};
use raftlab_guided::Covered;

/// Says in a sentence or two what happens at the end of an example.
pub(crate) fn ending(question: Question, example: &Example) -> String {
    let explanation = &example.explanation;
    let when = match example.execution.steps.len() {
        0 => "At the start".to_string(),
        steps if explanation.is_at_rest => format!("After step {steps}, while no server moves"),
        steps => format!("After step {steps}"),
    };
    let names = explanation
        .servers
        .iter()
        .map(|(name, id)| format!("{name} = {id}"));
    let with = match enumerated(names) {
        names if names.is_empty() => names,
        names => format!(" for {names}"),
    };

    match (&explanation.error, question.quantifier) {
        (None, _) if !explanation.earlier_steps.is_empty() => {
            let steps = explanation
                .earlier_steps
                .iter()
                .copied()
                .chain([example.execution.steps.len()]);
            let steps = enumerated(steps);
            format!("The expressions are true after steps {steps}{with}. The last one reads:")
        }
        (Some(error), _) if question.texts().len() > 1 => {
            let number = explanation.earlier_steps.len() + 1;
            format!("{when}, expression {number} has no value{with}: {error}.")
        }
        (Some(error), _) => format!("{when}, the expression has no value{with}: {error}."),
        (None, _) if question.is_situation() => format!("{when}, {}.", question.text()),
        (None, Quantifier::Sometimes) => format!("{when}, the expression is true{with}."),
        (None, Quantifier::Always) => format!("{when}, the expression is false{with}."),
    }
}

/// Returns the reasons why a question may have been searched in vain, whatever the worlds were.
pub(crate) fn warnings<Searched>(searched: &NotFound<Searched>) -> Vec<String> {
    let mut warnings = Vec::new();
    for part in &searched.never_true {
        warnings.push(format!(
            "`{part}` was never true. The question may be vacuous, or need other bounds."
        ));
    }
    let fields = missing_fields(searched);
    if !fields.is_empty() {
        warnings.push(format!(
            "States were skipped in which the result depends on a field that the last step lacks: {}.",
            in_backticks(&fields)
        ));
    }
    if searched.missing.contains(&Missing::NonMember) {
        warnings.push("A leader has no matchIndex or nextIndex for a server outside its configuration, so such cases were skipped.".into());
    }
    if searched.has_panicked {
        warnings.push("In some executions a server panicked, and took no further step.".into());
    }
    warnings
}

/// Returns the fields of `step` and `message` for lack of which states were skipped.
pub(crate) fn missing_fields<Searched>(searched: &NotFound<Searched>) -> Vec<&str> {
    let missing = searched.missing.iter();
    missing
        .filter_map(|value| match value {
            Missing::Field(name) => Some(name.as_str()),
            Missing::NonMember => None,
        })
        .collect()
}

/// Explains why the search says nothing about a question, if it has skipped every state.
pub(crate) fn all_skipped<Searched>(searched: &NotFound<Searched>) -> Option<String> {
    let fields = missing_fields(searched);
    let first = fields.first().filter(|_| searched.has_skipped_all)?;
    Some(format!(
        "Every state was skipped, because the result depends on a field that its last step lacks: {}. \
         Allow steps that have it, or test for it with `has({first})`.",
        in_backticks(&fields)
    ))
}

fn in_backticks(names: &[&str]) -> String {
    enumerated(names.iter().map(|name| format!("`{name}`")))
}

/// Names the largest numbers of servers and terms that a search has tried.
pub(crate) fn extent(covered: &Covered) -> String {
    let servers = counted(covered.servers_max, "server");
    format!("up to {servers} and {}", counted(covered.term_max, "term"))
}

/// Says how far the search for a sequence has got. Returns `None` if the question is none.
pub(crate) fn progress<Searched>(
    question: Question,
    searched: &NotFound<Searched>,
) -> Option<String> {
    let texts = question.texts();
    let next = texts[searched.stages_met];
    match searched.stages_met {
        _ if texts.len() == 1 => None,
        0 => Some(format!(
            "Not even the first expression became true: `{next}`."
        )),
        met => Some(format!(
            "In some execution, {met} of the {} expressions became true. This one never followed: `{next}`.",
            texts.len()
        )),
    }
}
