//! `check ask`: searches for an execution that answers a question, and prints the answer.

use raftlab_actors::{Bounds, BoundsPart};
use raftlab_ask::{Answer, Example, Missing, NotFound, Quantifier, Question};
use raftlab_common::format::enumerated;
use raftlab_common::{Failure, Verdict, exit};
use raftlab_guided::Covered;
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{columns, labeled_command, wrap_words};
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::REPORT;
use raftlab_traces::trace::NO_RULE;
use serde_json::{Map, Value, json};

use super::context::{Context, keep_input};
use crate::cli::{BoundsArgs, QuestionArgs};
use crate::plan::Plan;
use crate::report::text::{labeled, picture, replay_command};
use crate::report::{answer, guided};
use crate::request::Task;

/// Name of the file with an example.
const ANSWER: &str = "answer.trace";

/// A number of servers that no world has.
const SERVERS_UNSET: usize = 10;

/// An answer in all formats.
struct Printed {
    /// The answer in one or two words, such as `NOT FOUND`.
    headline: &'static str,
    exit: u8,
    text: String,
    /// The fields of the JSON report that belong to this kind of answer.
    json: Value,
}

/// Answers the question of a plan, which was typed as `args`.
pub(super) fn ask(plan: &Plan, args: &QuestionArgs, context: &Context) -> Result<u8, Failure> {
    if let Some((from, dir)) = args.from.as_ref().zip(context.common.dir.as_ref()) {
        keep_input(from, &dir.join(ANSWER), "choose another --dir")?;
    }
    let dir = RunDir::create(context.common.dir.as_deref(), "ask", &[REPORT, ANSWER])?;

    let (question, answer) = context
        .run(plan)?
        .answer
        .ok_or_else(|| Failure::internal("the plan has no question"))?;
    let printed = match answer {
        Answer::Found(example) => print_example(question, &example, plan, &dir, context)?,
        Answer::NotFound(searched) => print_not_found(question, &searched, plan, context),
    };

    let mut report = printed.json;
    report["schema"] = "raftlab-ask/2".into();
    let texts = question.texts();
    report["question"] = texts[0].into();
    report["then"] = texts[1..].into();
    report["from"] = json!(args.from);
    report["always"] = args.always.into();
    report["without"] = plan.without.map(|rule| rule.name).into();
    report["answer"] = printed.headline.to_lowercase().into();
    report["exit"] = printed.exit.into();
    let json = format!("{report:#}\n");
    dir.write(REPORT, &json)?;

    // An answer without a rule is not about Raft, so the last line must not pass for one.
    context.print(WriteOut::Table, &printed.text);
    let mut conclusion = printed.headline.to_string();
    if let Some(rule) = plan.without {
        conclusion = format!("{conclusion}, without the rule {}", rule.name);
        context.print(WriteOut::Table, &format!("\nAnswer: {conclusion}.\n"));
    }
    context.print(WriteOut::Simple, &format!("{conclusion}\n"));
    context.print(WriteOut::Json, &json);
    Ok(printed.exit)
}

/// Saves the trace of an example, and describes it: its steps, what it needs, and the values at its end.
fn print_example(
    question: Question,
    example: &Example,
    plan: &Plan,
    dir: &RunDir,
    context: &Context,
) -> Result<Printed, Failure> {
    let rule = plan.without.map_or(NO_RULE, |rule| rule.name);
    let unreplayable =
        |error| Failure::internal(format!("the replay of the example failed: {error}"));
    let trace = question.trace(example, rule).map_err(unreplayable)?;
    let execution = trace.replay().map_err(unreplayable)?;
    let path = dir.write(ANSWER, &trace.to_string())?;

    // The execution is an example if the expression should sometimes be true, and a counterexample if it should always
    // be true. An error in the evaluation answers neither question.
    let explanation = &example.explanation;
    let console = &context.console;
    let (headline, exit, painted) = match (&explanation.error, question.quantifier) {
        (Some(_), _) => ("ERROR", exit::DATA, console.red("ERROR")),
        (None, Quantifier::Sometimes) => ("YES", exit::OK, console.green("YES")),
        (None, Quantifier::Always) => (
            "NOT ALWAYS",
            Verdict::Violated.exit(),
            console.red("NOT ALWAYS"),
        ),
    };

    // The text ends with a table of the values that the question reads in the last state.
    let steps = picture(&execution.stream("", None), console);
    let value_rows = explanation
        .values
        .iter()
        .map(|(name, value)| vec![format!("  {name}"), value.to_string()]);
    let text = [
        format!("{steps}\n"),
        labeled("needs", &needs(example, &plan.request.subject.bounds)),
        replay_command(&path),
        format!(
            "\n{painted}  {}\n",
            wrap_words(&answer::ending(question, example), headline.len() + 2)
        ),
        columns(value_rows).trim_start_matches('\n').to_string(),
    ];

    // The JSON report also says which servers the names `a`, `b` and `c` stand for.
    let servers = explanation
        .servers
        .iter()
        .map(|(name, id)| (name.to_string(), id.to_string().into()));
    let json_values = explanation
        .values
        .iter()
        .map(|(name, value)| (name.clone(), json!(value)));
    let json = json!({
        "steps": execution.steps.len(),
        "earlier_steps": explanation.earlier_steps,
        "shortest": example.is_shortest,
        "bounds": example.bounds,
        "servers": servers.collect::<Map<_, _>>(),
        "values": json_values.collect::<Map<_, _>>(),
        "error": explanation.error,
        "trace": path,
    });
    Ok(Printed {
        headline,
        exit,
        text: text.concat(),
        json,
    })
}

/// Says what an example needs, such as "3 servers, 2 terms and 1 crash", and whether a simpler example may exist.
fn needs(example: &Example, given: &BoundsArgs) -> String {
    // No example needs a limit on timeouts, which only keeps a search small.
    let shown = Bounds {
        max_timeouts: None,
        ..example.bounds.clone()
    };

    // The search has lowered the bounds as far as it could, but has not touched a setting that the user has chosen. The
    // example may not need such a setting, so it is listed separately.
    let chosen_settings = chosen_settings(given);
    let mut chosen = Vec::new();
    let mut needed = Vec::new();
    for part in shown.parts() {
        if chosen_settings.contains(&part) {
            chosen.push(answer::in_words(part));
        } else {
            needed.push(answer::in_words(part));
        }
    }
    let besides = if chosen.is_empty() {
        String::new()
    } else {
        format!(", besides your choice of {}", enumerated(chosen))
    };

    // If the search had a limit on timeouts, a shorter example with more timeouts may exist within the shown bounds.
    let claim = if example.is_shortest && example.bounds == shown {
        "With these, no example is shorter"
    } else {
        "There may be a simpler example"
    };
    format!("{}{besides}. {claim}.", enumerated(needed))
}

/// Returns the settings that the user has `given`, such as `5 servers` and `pre-vote`.
fn chosen_settings(given: &BoundsArgs) -> Vec<BoundsPart> {
    // Bounds always have a number of servers. Start from one that no example has, so that only a given one can match.
    let unset = Bounds {
        servers: SERVERS_UNSET,
        ..Bounds::default()
    };
    let mut parts = given.over(&unset).unwrap_or(unset).parts();
    parts.retain(|part| !matches!(part, BoundsPart::Limit(..)));
    parts
}

/// Describes what was searched in vain.
fn print_not_found(
    question: Question,
    not_found: &NotFound<Covered>,
    plan: &Plan,
    context: &Context,
) -> Printed {
    let covered = &not_found.searched;
    let seed = plan.request.seed.unwrap_or(0);
    let mut text = guided::coverage(covered, seed);
    if let Some(progress) = answer::progress(question, not_found) {
        text += &labeled("reached", &progress);
    }
    let error = answer::all_skipped(not_found);
    if error.is_none() {
        for warning in answer::warnings(not_found) {
            text += &labeled("warning", &warning);
        }
    }
    let longer = plan.longer(covered.elapsed);
    text += &labeled_command("longer", &longer.to_string());

    let wanted = match question.quantifier {
        Quantifier::Sometimes => "example",
        Quantifier::Always => "counterexample",
    };
    // A saved trace has settled the number of servers.
    let limits = answer::limits(not_found);
    let raisable = match &plan.request.task {
        Task::Ask(QuestionArgs { from: Some(_), .. }) => &limits[1..],
        _ => &limits[..],
    };
    let extent = format!(
        "with {}. To try more, raise {}",
        answer::extent(&limits),
        answer::options(raisable)
    );
    let console = &context.console;
    let (headline, exit, conclusion) = match (&error, guided::undecided(covered)) {
        (Some(error), _) => ("ERROR", exit::DATA, error.clone()),
        (None, Some(why)) => (
            "UNDECIDED",
            exit::INCOMPLETE,
            format!("There is no {wanted} so far, but {why}. It has tried worlds {extent}."),
        ),
        (None, None) => (
            "NOT FOUND",
            exit::INCOMPLETE,
            format!(
                "The search has found no {wanted} {extent}. It covers only a sample of these worlds."
            ),
        ),
    };
    let painted = match error {
        Some(_) => console.red(headline),
        None => console.yellow(headline),
    };
    let conclusion = wrap_words(&conclusion, headline.len() + 2);
    text.extend(["\n", &painted, "  ", &conclusion, "\n"]);

    let by_option = limits
        .iter()
        .map(|limit| (limit.option.to_string(), limit.value.into()));
    let json = json!({
        "search": guided::json(covered, seed),
        "expressions_met": not_found.stages_met,
        "never_true": not_found.never_true,
        "skipped_non_members": not_found.missing.contains(&Missing::NonMember),
        "skipped_fields": answer::missing_fields(not_found),
        "servers_max": covered.extent.servers,
        "term_max": covered.extent.limit("terms").unwrap_or(0),
        "limits": by_option.collect::<Map<_, _>>(),
        "error": error,
        "panicked": not_found.has_panicked,
    });
    Printed {
        headline,
        exit,
        text,
        json,
    }
}
