//! `check steps`: gives one real server every input within some bounds, and tests each step against the proof obligations.

use std::fmt::Write;
use std::sync::atomic::Ordering;
use std::time::Instant;

use raftlab_checker::catalogue::Tier;
use raftlab_checker::search::{INTERRUPTED, Plan};
use raftlab_cli::WriteOut;
use raftlab_cli::console::fit;
use raftlab_cli::rundir::RunDir;
use raftlab_core::Rule;
use raftlab_spec::one_server::bursts::{self, BurstViolation, INPUTS_MAX, VOTERS_MAX};
use raftlab_spec::one_server::{Broken, DEEP, Event, Host, LONG, OneServer, QUICK, Row};
use raftlab_units::format::grouped;
use raftlab_units::{Failure, Verdict};
use rayon::prelude::*;
use serde::Serialize;
use serde_json::json;

use super::Context;
use super::prove::unknown_name;
use crate::cli::StepsArgs;
use crate::report::{mark, paint};

const KEY: &str = "`n1@3 L 0 [1@2]` is n1 in term 3, a leader (or F, C, P) with commitIndex 0 and entry 1 of term 2. `n2=0/2` is \
                   matchIndex and nextIndex, with `?` during a probe. `disk` is the leader's own matchIndex, `{n1 | n2}` a voter and \
                   a learner, and `incoming` the bytes held of a snapshot. The last step may leave the bounds";

/// Number of walks with long bursts in the default tier. The other tiers have ten times as many.
const WALKS: u64 = 24;
/// Longest description of an event in a burst, in characters. A message can have thousands of entries.
const EVENT_CHARS_MAX: usize = 160;

/// Result of one row: one set of bounds for the server.
#[derive(Serialize)]
pub(crate) struct RowReport {
    pub bounds: String,
    pub verdict: Verdict,
    pub states: u64,
    seconds: f64,
    /// Names of the obligations that the last step breaks.
    broken: Vec<&'static str>,
    /// The violation in words, if there is one.
    #[serde(skip)]
    problem: Option<String>,
}

/// Amount of output during a search.
#[derive(Clone, Copy)]
pub(super) enum Output<'a> {
    Silent,
    /// Its progress, and a violation.
    Brief(&'a Context),
    /// Its progress, and each row.
    Full(&'a Context),
}

impl Output<'_> {
    fn progress(self, line: impl FnOnce() -> String) {
        if let Output::Brief(context) | Output::Full(context) = self {
            context.console.progress(line);
        }
    }

    pub fn row(self, row: &RowReport) {
        let (Output::Brief(context) | Output::Full(context)) = self else {
            return;
        };
        let RowReport {
            bounds,
            verdict,
            states,
            seconds,
            ..
        } = row;
        let mark = mark(*verdict, &context.console);

        if let Some(problem) = &row.problem {
            context.print(WriteOut::Table, &fit(&format!("{mark} {problem}")));
        } else if matches!(self, Output::Full(_)) {
            let line = format!("{mark} {bounds:63} {:>7} states\n", grouped(*states));
            context.print(WriteOut::Table, &fit(&line));
        }
        context.print(
            WriteOut::Simple,
            &format!("{verdict}\tsteps\t{bounds}\t{states}\t{seconds:.1}\n"),
        );
    }
}

impl RowReport {
    pub fn worst(rows: &[RowReport]) -> Verdict {
        rows.iter()
            .map(|row| row.verdict)
            .fold(Verdict::Verified, Verdict::worse)
    }
}

/// Searches the rows of a tier, and prints the verdict.
pub(super) fn steps(args: &StepsArgs, context: &Context) -> Result<u8, Failure> {
    let without = args.without.as_deref().map(core_rule).transpose()?;
    let dir = RunDir::create(context.common.out.as_deref(), "steps")?;
    let plan = Plan {
        threads: rayon::current_num_threads(),
        ..Plan::default()
    };
    let rows = search(args.tier, without, &plan, Output::Full(context))?;

    let verdict = RowReport::worst(&rows);
    let meaning = match verdict {
        Verdict::Verified if without.is_some() => {
            "within these bounds, the proof obligations hold without this rule. `check weaken` shows what it protects"
        }
        Verdict::Verified => {
            "one server meets the proof obligations within these bounds; the last row is only a sample, and the \
             others assume that the core treats all server names alike. `check prove` shows that they suffice \
             for a cluster of any size. The obligations for ReadIndex and leases are only checked, and not proved to suffice. \
             Liveness is not covered"
        }
        Verdict::Violated => {
            "a step breaks an obligation that checks/PROPERTIES.md lists under Beyond bounds"
        }
        _ => verdict.explanation(),
    };
    let painted = paint(verdict, &context.console);
    context.print(
        WriteOut::Table,
        &fit(&format!("VERDICT {painted}  {meaning}\n")),
    );

    let report = json!({"schema": "raftlab-steps/1", "rows": rows});
    context.finish(&dir, report, verdict)
}

/// Returns the rule of the core with this name.
fn core_rule(name: &str) -> Result<Rule, Failure> {
    let known = Rule::ALL.iter().map(|rule| rule.name());
    Rule::named(name).ok_or_else(|| unknown_name("rule of the core", name, known))
}

/// Searches the rows of a tier, up to the first violation. Prints its progress and each row, unless `output` is silent.
pub(super) fn search(
    tier: Tier,
    without: Option<Rule>,
    plan: &Plan,
    output: Output,
) -> Result<Vec<RowReport>, Failure> {
    let of_tier = match tier {
        Tier::Quick => QUICK,
        Tier::Deep => DEEP,
        Tier::Long => LONG,
    };

    let mut rows = Vec::new();
    for row in of_tier {
        let report = search_row(row, without, plan, output)?;
        output.row(&report);

        let is_violated = report.verdict == Verdict::Violated;
        rows.push(report);
        if is_violated {
            return Ok(rows);
        }
    }

    // Skip the random walks if a limit has ended a row, because it would end them too.
    if RowReport::worst(&rows) != Verdict::Incomplete {
        let report = sample_bursts(tier, without, plan, output);
        output.row(&report);
        rows.push(report);
    }
    Ok(rows)
}

/// Searches all states of one server within the bounds of `row`, with the rule `without` disabled.
fn search_row(
    row: &Row,
    without: Option<Rule>,
    plan: &Plan,
    output: Output,
) -> Result<RowReport, Failure> {
    let model = OneServer::new(*row, without);
    let mut explorer = model
        .explorer()
        .threads(plan.threads)
        .interrupt(&INTERRUPTED);
    if let Some(states) = plan.max_states {
        explorer = explorer.max_states(states);
    }
    if let Some(depth) = plan.max_depth {
        explorer = explorer.max_depth(depth);
    }
    if let Some(timeout) = plan.timeout {
        explorer = explorer.timeout(timeout);
    }

    let explorer = explorer.on_progress(|so_far| {
        output.progress(|| format!("{row} · {} states", grouped(so_far.states)));
    });
    let report = explorer
        .run()
        .map_err(|error| Failure::internal(error.to_string()))?;

    let bounds = row.to_string();
    let mut broken = Vec::new();
    let mut problem = None;
    if let Some(violation) = report.violations().next() {
        let path = model.replay(&violation.path);
        if let Some((_, host)) = path.last() {
            broken.clone_from(&host.broken);
        }
        problem = Some(describe_violation(
            &bounds,
            &path,
            &broken,
            violation.message.as_deref(),
        ));
    }

    Ok(RowReport {
        bounds,
        verdict: report.verdict(),
        states: report.progress.states,
        seconds: report.progress.elapsed.as_secs_f64(),
        broken: names(&broken),
        problem,
    })
}

/// Takes random walks with long bursts of inputs, and returns their result as one more row. The row counts all states
/// that the walks have checked.
fn sample_bursts(tier: Tier, without: Option<Rule>, plan: &Plan, output: Output) -> RowReport {
    let bounds = format!(
        "sampled: {VOTERS_MAX} voters · bursts of {} inputs",
        grouped(INPUTS_MAX)
    );
    output.progress(|| bounds.clone());
    let start = Instant::now();

    let count = if tier == Tier::Quick {
        WALKS
    } else {
        10 * WALKS
    };
    let is_late = || {
        plan.timeout
            .is_some_and(|timeout| start.elapsed() > timeout)
    };
    let must_stop = || INTERRUPTED.load(Ordering::Relaxed) || is_late();
    let seeds = (0..count).into_par_iter().filter(|_| !must_stop());
    let walks: Vec<_> = seeds.map(|seed| bursts::walk(seed, without)).collect();

    let is_complete = walks.len() as u64 == count;
    let states = walks.iter().flatten().sum();
    let violation = walks.into_iter().find_map(Result::err);
    let verdict = match violation {
        Some(_) => Verdict::Violated,
        None if is_complete => Verdict::Verified,
        None => Verdict::Incomplete,
    };

    RowReport {
        bounds,
        verdict,
        states,
        seconds: start.elapsed().as_secs_f64(),
        broken: violation
            .as_ref()
            .map_or(Vec::new(), |violation| names(&violation.broken)),
        problem: violation.as_deref().map(describe_burst_violation),
    }
}

fn names(broken: &[Broken]) -> Vec<&'static str> {
    broken.iter().map(|(name, _)| *name).collect()
}

/// Says which obligations are broken at `place`, or that the core panics there.
fn describe_problem(place: &str, broken: &[Broken], panic: Option<&str>) -> String {
    let mut lines = Vec::new();
    for (name, statement) in broken {
        lines.push(format!("`{name}` is broken in {place}: {statement}"));
    }
    lines.extend(panic.map(|message| format!("The core panics in {place}: {message}")));
    lines.join("\n  ")
}

/// Says what is wrong, and then lists the bursts that lead to it.
fn describe_burst_violation(violation: &BurstViolation) -> String {
    let place = format!(
        "step {} of burst {}",
        violation.step,
        violation.bursts.len()
    );
    let mut text = describe_problem(&place, &violation.broken, violation.panic.as_deref());

    let _ = writeln!(text, "\nserver  n1, one of {} voters", violation.voters);
    for (number, burst) in (1..).zip(&violation.bursts) {
        let _ = writeln!(text, "{number:4}  {burst}");
    }

    let mut event = violation.event.to_string();
    if let Some((end, _)) = event.char_indices().nth(EVENT_CHARS_MAX) {
        event.replace_range(end.., "…");
    }
    let _ = writeln!(text, "step    {event}");
    text
}

/// Says what is wrong, and then shows the steps that lead to it.
fn describe_violation(
    bounds: &str,
    path: &[(&Event, Host)],
    broken: &[Broken],
    panic: Option<&str>,
) -> String {
    let mut text = describe_problem(&format!("step {}", path.len()), broken, panic);

    let _ = writeln!(text, "\nbounds  {bounds}");
    for (number, (event, host)) in (1..).zip(path) {
        let _ = writeln!(text, "{number:4}  {event}\n        {}", host.raft());
    }
    let _ = writeln!(text, "key     {KEY}");
    text
}
