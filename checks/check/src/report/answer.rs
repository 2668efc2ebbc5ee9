//! Sentences about the answer to a question, for `check ask` and for the Explorer.

use raftlab_actors::BoundsPart;
use raftlab_ask::{Example, Limit, Missing, NotFound, Quantifier, Question};
use raftlab_common::format::{counted, enumerated};
use raftlab_guided::{Covered, Extent};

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

/// The highest value that a limit has had in the worlds of a search.
pub(crate) struct Highest {
    pub value: u64,
    /// Option that sets the limit.
    pub option: &'static str,
    /// The value in words, such as "6 commands".
    words: String,
}

impl Highest {
    /// Describes the limit with this `name` in the text form of bounds.
    fn new(name: &'static str, value: u64, option: &'static str) -> Highest {
        Highest {
            value,
            option,
            words: in_words(BoundsPart::Limit(name, value)),
        }
    }

    fn of(limit: Limit, extent: &Extent) -> Highest {
        let count = |name, option| Highest::new(name, extent.limit(name).unwrap_or(0), option);
        let size = |name, option| Highest::new(name, extent.limit(name).unwrap_or(1), option);
        match limit {
            Limit::Commands => count("commands", "--max-commands"),
            Limit::Resends => count("resends", "--max-resends"),
            Limit::Reads => count("reads", "--max-reads"),
            Limit::Changes => count("changes", "--max-changes"),
            Limit::Heartbeats => count("heartbeats", "--max-heartbeats"),
            Limit::Retries => count("retries", "--max-retries"),
            Limit::Announcements => count("announcements", "--max-announcements"),
            Limit::Crashes => count("crashes", "--max-crashes"),
            Limit::Transfers => count("transfers", "--max-transfers"),
            Limit::Compactions => count("compactions", "--max-compactions"),
            Limit::EntriesPerMessage => size("entries per message", "--max-entries"),
            Limit::EntriesPerChunk => size("entries per chunk", "--max-chunk"),
            Limit::Window => size("window", "--max-window"),
            Limit::LeasePromise => Highest::new("promise", extent.lease_promise, "--lease-promise"),
        }
    }
}

/// Returns the limits of the searched worlds on what a question reads. That on servers comes first.
pub(crate) fn limits(not_found: &NotFound<Covered>) -> Vec<Highest> {
    let extent = &not_found.searched.extent;
    let mut limits = vec![
        Highest::new("servers", extent.servers as u64, "--servers"),
        Highest::new("terms", extent.limit("terms").unwrap_or(0), "--max-term"),
    ];
    if let Some(timeouts) = extent.timeouts() {
        limits.push(Highest::new("timeouts", timeouts, "--max-timeouts"));
    }
    limits.extend(
        not_found
            .limits
            .iter()
            .map(|limit| Highest::of(*limit, extent)),
    );
    limits
}

/// Names these `limits`: "up to 5 servers, 7 terms and 6 commands".
pub(crate) fn extent(limits: &[Highest]) -> String {
    let words = limits.iter().map(|limit| &limit.words);
    format!("up to {}", enumerated(words))
}

/// Names the options that raise these `limits`.
pub(crate) fn options(limits: &[Highest]) -> String {
    enumerated(limits.iter().map(|limit| limit.option))
}

/// Puts one part of the bounds into words. For example, `crashes <= 1` becomes "1 crash".
pub(crate) fn in_words(part: BoundsPart) -> String {
    match part {
        BoundsPart::Limit("crashes", 1) => "1 crash".into(),
        BoundsPart::Limit("retries", 1) => "1 retry".into(),
        BoundsPart::Limit("changes", count) => counted(count, "membership change"),
        BoundsPart::Limit("compactions", count) => counted(count, "snapshot"),
        BoundsPart::Limit(limit @ ("skew" | "window" | "first window" | "promise"), size) => {
            format!("a {limit} of {size}")
        }
        BoundsPart::Limit(things, 1) => {
            let thing = things.replace("entries", "entry");
            format!("1 {}", thing.trim_end_matches('s'))
        }
        BoundsPart::Limit(things, count) => format!("{count} {things}"),
        BoundsPart::Device(device) => format!("the {device}"),
        BoundsPart::Setting(setting) => setting,
    }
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
