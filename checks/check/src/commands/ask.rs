//! `check ask`: searches for an execution that answers a question, and prints the answer.

use raftlab_ask::Answer;
use raftlab_common::Failure;
use raftlab_terminal::WriteOut;
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::REPORT;
use raftlab_traces::trace::NO_RULE;
use serde_json::json;

use super::context::{Context, keep_input};
use crate::cli::QuestionArgs;
use crate::plan::Plan;
use crate::render::text;
use crate::report::of_question::AnswerReport;

/// Name of the file with an example.
const ANSWER: &str = "answer.trace";

/// Answers the question of a plan, which was typed as `args`.
pub(super) fn ask(plan: &Plan, args: &QuestionArgs, context: &Context) -> Result<u8, Failure> {
    if let Some((from, dir)) = args.from.as_ref().zip(context.common.dir.as_ref()) {
        keep_input(from, &dir.join(ANSWER), "choose another --dir")?;
    }
    let dir = RunDir::create(context.common.dir.as_deref(), "ask", &[REPORT, ANSWER])?;

    let answer = context.run(plan)?.answer;
    let (question, answer) = answer.ok_or_else(|| Failure::internal("the plan has no question"))?;
    let report = AnswerReport::new(question, args, plan);
    let report = match answer {
        Answer::Found(example) => {
            let unreplayable =
                |error| Failure::internal(format!("the replay of the example failed: {error}"));
            let rule = report.without.unwrap_or(NO_RULE);
            let trace = question.trace(&example, rule).map_err(unreplayable)?;
            let execution = trace.replay().map_err(unreplayable)?;
            let path = dir.write(ANSWER, &trace.to_string())?;
            report.found(question, &example, (path, execution), plan)
        }
        Answer::NotFound(searched) => report.not_found(question, &searched, plan),
    };

    context.print(WriteOut::Table, &text::answer(&report, &context.console));
    context.print(WriteOut::Simple, &(text::short_answer(&report) + "\n"));
    context.save(&dir, &json!(report))?;
    Ok(report.exit)
}
