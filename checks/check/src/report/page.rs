//! The results of `check` and `check run` as a page.

use std::path::Path;

use raftlab_common::Verdict;
use raftlab_common::format::grouped;
use raftlab_one_server::ServerResult;
use raftlab_suites::catalogue::Tier;
use raftlab_traces::gallery::counted_states;
use raftlab_viewer::overview::{self, Part};

use super::main_properties::{FAULTS, HEADING, row};
use super::summary::{
    checks, explanation, limits_in_sentences, lines_of_other_results, lost_reductions,
    undecided_properties,
};
use super::text::{STEP_BY_STEP, link, symbol, trace_of};
use super::world::{total, totals, worst};
use super::{coverage, guided, one_server, premises};
use crate::run::{Results, WorldResult};

/// Returns the HTML report: the overall verdict, followed by a part about each kind of check. `damage` is present
/// if an internal invariant is broken, and says whether clients would notice. `trace` is the path of the counterexample.
pub(crate) fn of_run(run: &Results, trace: Option<&Path>, damage: Option<Part>) -> String {
    let verdict = run.verdict();
    let about = "A world is a small cluster with limits, such as 3 servers, 2 terms and 1 crash. An exhaustive search \
                 tries to visit every state that its world can reach.";
    let mut text = Vec::new();
    if let Some(rule) = run.plan.without {
        text.push(format!(
            "This run disables the rule {}: {}",
            rule.name, rule.statement
        ));
    }
    if !run.plan.request.is_random {
        text.push(about.to_string());
        text.push(format!("This run has explored {}.", effort(run)));
    }
    text.extend(lost_reductions(run).map(|text| format!("In this run, {text}.")));
    text.extend(undecided_properties(run));
    let mut evidence = Vec::new();
    if verdict == Verdict::Verified {
        text.extend(limits_in_sentences(run));
        evidence = premises::lines(&run.searches());
    }
    let mut parts = vec![Part {
        title: explanation(run),
        verdict: Some(verdict),
        text,
        evidence,
        ..Part::default()
    }];
    parts.extend(damage);

    // Only a run of all suites has results for the main properties, and a violation may have cut them short.
    if !run.main.is_empty() && verdict != Verdict::Violated {
        let rows = run
            .main
            .iter()
            .map(|result| row(result, symbol(result.verdict)));
        let mut table = HEADING.to_string() + &rows.collect::<String>() + FAULTS;
        if verdict == Verdict::Verified {
            table += &lines_of_other_results(run, symbol(verdict)).join("\n");
        }
        parts.push(Part {
            title: "The four main properties, and the other results".to_string(),
            evidence: table.lines().map(String::from).collect(),
            has_columns: true,
            ..Part::default()
        });
    }
    if !run.servers.is_empty() {
        parts.push(steps_part(&run.servers));
    }
    parts.extend(run.samples.iter().map(|sample| guided::part(sample, trace)));
    parts.extend(checks(run).map(|worlds| check_part(worlds, trace)));
    if run.plan.request.tier() == Tier::Deep {
        parts.extend(coverage::matrix(&run.worlds));
    }
    overview::page("Does Raft keep its promises?", &[], &parts)
}

fn effort(run: &Results) -> String {
    let totals = total(&run.worlds);
    let states = counted_states(totals.states, totals.full_states);
    format!("{states} in {:.1} s", run.seconds)
}

/// Returns the part of the page about one check, which has these worlds.
fn check_part(worlds: &[WorldResult], trace: Option<&Path>) -> Part {
    let suite = worlds[0].suite();
    let summary = |world: &WorldResult| {
        let totals = totals(world);
        format!(
            "{:10} {:>11} states  {:>6.1} s  {}",
            world.verdict(),
            grouped(totals.states),
            totals.seconds,
            world.bounds()
        )
    };

    Part {
        title: format!("{}: {}", suite.name, suite.explores),
        verdict: Some(worst(worlds)),
        text: vec![format!("What could go wrong: {}.", suite.why)],
        evidence: worlds.iter().map(summary).collect(),
        has_columns: true,
        links: Vec::from_iter(link(STEP_BY_STEP, trace_of(worst(worlds), trace))),
        ..Part::default()
    }
}

/// Returns the part of the page about `check run one-server`.
fn steps_part(results: &[ServerResult]) -> Part {
    let summary = |result: &ServerResult| {
        let effort = one_server::effort(result);
        format!("{:10} {effort:>16}  {}", result.verdict(), result.check)
    };
    let verdicts = results.iter().map(ServerResult::verdict);

    Part {
        title: "steps: one server under random inputs".to_string(),
        verdict: Some(verdicts.fold(Verdict::Verified, Verdict::worse)),
        text: results.iter().flat_map(one_server::problems).collect(),
        evidence: results.iter().map(summary).collect(),
        has_columns: true,
        ..Part::default()
    }
}
