//! `check run --walks`: random walks, on all cores.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use raftlab_actors::{RaftModel, Setup};
use raftlab_common::format::grouped;
use raftlab_common::{Failure, Verdict};
use raftlab_suites::catalogue;
use raftlab_suites::search::INTERRUPTED;
use raftlab_suites::walk::{self, Walk};
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{self, fit, text_width};
use raftlab_terminal::rundir::RunDir;
use raftlab_traces::execution::Violation;
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_traces::trace::{NO_RULE, Trace};
use raftlab_viewer::draw;
use rayon::prelude::*;
use serde_json::{Value, json};

use super::{Task, refuse_options, tasks};
use crate::cli::{RunArgs, WalkArgs, is_for_searches};
use crate::commands::Context;
use crate::report::{listed, ruled_out, situations};

/// The result of all walks.
struct Walks {
    count: u64,
    steps: u64,
    seconds: f64,
    /// The walk with the lowest number among those that violate a property. So it does not depend on thread timing.
    failed: Option<Walk>,
    /// Name of each witness, and the fewest steps in which a walk has reached it.
    witnesses: Vec<(&'static str, Option<usize>)>,
}

/// Takes `count` random walks through one world.
pub(super) fn run(count: u64, args: &RunArgs, context: &Context) -> Result<u8, Failure> {
    let Context {
        common,
        console,
        flags,
        seed,
    } = context;
    refuse_options(args, context, "--walks", |option| !is_for_searches(option))?;

    let without = args.without.as_deref().map(gallery::find).transpose()?;
    let task = world(args)?;
    let model = RaftModel::new(setup(task.setup.clone(), without)?);
    let bounds = &model.setup().bounds;
    let dir = RunDir::create(common.dir.as_deref(), "random")?;
    console.note(&format!("seed    {seed}"));

    let walks = walk_all(&model, count, args, context);

    let rerun = format!("{} --seed {seed}", task.rerun(flags));
    let mut report = json!({
        "schema": "raftlab-random/2",
        "bounds": bounds,
        "rerun": rerun,
        "without": without.map(|entry| entry.name),
        "seed": seed,
        "walks": walks.count,
        "steps": walks.steps,
        "seconds": walks.seconds,
        "witnesses": walks.witnesses_json(),
    });
    let mut lines = vec![listed("world", &[bounds.to_string()]), ruled_out(bounds)];
    lines.extend(walks.lines(context));

    // Random walks can miss states, so the verdict stays incomplete unless one of them has found a violation.
    let mut verdict = Verdict::Incomplete;
    let why = if let Some(failed) = &walks.failed
        && let Some(property) = failed.violated
    {
        let name = property.name;
        let number = failed.number;
        let violation = walk::shrink(&model, &failed.actions, property).ok_or_else(|| {
            Failure::internal(format!(
                "walk {number} violated `{name}`, but its replay does not"
            ))
        })?;
        let rule = without.map_or(NO_RULE, |entry| entry.name);
        let trace = Trace::new(rule, &violation, bounds, &rerun)?;
        let path = save_and_draw(&trace, &violation, &dir, context)?;

        let steps = trace.steps.len();
        let unshrunk = failed.actions.len();
        lines.push(format!("trace   {}", path.display()));
        report["trace"] = json!(path.to_string_lossy());
        report["violation"] =
            json!({"property": name, "walk": number, "steps": steps, "shrunk_from": unshrunk});
        verdict = Verdict::Violated;
        format!("“{name}” is violated in step {steps} (shortened from {unshrunk})")
    } else if INTERRUPTED.load(Ordering::Relaxed) {
        "no violation found before Ctrl-C".to_string()
    } else if walks.steps == 0 {
        verdict = Verdict::Vacuous;
        "no walk took a step: raise --walks, --max-steps or the bounds".to_string()
    } else {
        "no violation found, but random walks do not cover all states".to_string()
    };

    lines.push(format!("VERDICT {}  {why}\n", console.verdict(verdict)));
    if common.write_out != WriteOut::Json {
        console.print(&(fit(&lines.join("\n")) + &console::rerun(&rerun)));
    }
    context.finish_allowing(&dir, report, verdict, args.allow_incomplete)
}

/// Saves the trace of a violation, draws it, and returns the path of the file.
fn save_and_draw(
    trace: &Trace,
    violation: &Violation,
    dir: &RunDir,
    context: &Context,
) -> Result<PathBuf, Failure> {
    let path = dir.write("walk.trace", &trace.to_string())?;

    let stream = violation
        .execution
        .stream(&trace.title, Some(violation.property));
    context.print(WriteOut::Table, &(draw::text(&stream, text_width()) + "\n"));
    Ok(path)
}

impl Walks {
    /// Returns a line with the figures, and those about the situations that were reached.
    fn lines(&self, context: &Context) -> Vec<String> {
        let seed = context.seed;
        let mut lines = vec![format!(
            "random  {} walks · {} steps · {:.1} s · seed {seed}",
            grouped(self.count),
            grouped(self.steps),
            self.seconds
        )];

        lines.extend(situations(&self.witnesses));
        lines
    }

    fn witnesses_json(&self) -> Value {
        let witnesses = self.witnesses.iter();
        witnesses
            .map(|(name, steps)| json!({"name": name, "reached": steps.is_some()}))
            .collect()
    }
}

/// Returns the world to walk through.
fn world(args: &RunArgs) -> Result<Task, Failure> {
    let Ok([mut task]) = <[Task; 1]>::try_from(tasks(args)?) else {
        return Err(Failure::usage(
            "random walks go through one world: leave out the suite's name for a large one, or add --world N",
        ));
    };
    if args.check.is_none() && !args.bounds.are_given() {
        task.setup = catalogue::WALKED.setup().with_situations();
        task.setup.bounds.unreduced = args.bounds.unreduced;
    }
    Ok(task)
}

/// Prepares a world for walks. Messages that can no longer have an effect stay in the network: removing them only pays
/// off in a search that stores states.
fn setup(mut setup: Setup, without: Option<&Counterexample>) -> Result<Setup, Failure> {
    if let Some(entry @ Counterexample { name, property, .. }) = without {
        if entry.property().is_liveness() {
            return Err(Failure::usage(format!(
                "--without {name}: random walks cannot violate the liveness property `{property}`; use `check weaken {name}`"
            )));
        }
        setup.weakening = Some(entry.weakening);
        setup.bounds = entry.within(setup.bounds).bounds;
    }
    Ok(Setup {
        liveness: Vec::new(),
        remove_dead: false,
        first_only: false,
        ..setup
    })
}

/// Takes the walks of this shard until one violates a property.
fn walk_all(model: &RaftModel, walks: u64, args: &RunArgs, context: &Context) -> Walks {
    let WalkArgs {
        max_steps, shard, ..
    } = args.walks;
    let time = args.search.common.timeout.unwrap_or(Duration::MAX);
    let start = Instant::now();
    let count = AtomicU64::new(0);
    let steps = AtomicU64::new(0);

    let take_walk = |number| {
        let walk = walk::walk(model, context.seed, number, max_steps);
        let steps_so_far = steps.fetch_add(walk.actions.len() as u64, Ordering::Relaxed);
        let walks_so_far = count.fetch_add(1, Ordering::Relaxed);
        context.console.progress(|| {
            format!(
                "random {} walks · {} steps",
                grouped(walks_so_far),
                grouped(steps_so_far)
            )
        });
        walk
    };

    // Walks start in the order of their numbers, so all before a failed one are taken.
    let has_failed = AtomicBool::new(false);
    let is_stopped = || INTERRUPTED.load(Ordering::Relaxed) || has_failed.load(Ordering::Relaxed);
    let failed = (0..walks)
        .filter(|number| shard.is_none_or(|shard| shard.contains(*number)))
        .take_while(|_| !is_stopped() && start.elapsed() < time)
        .par_bridge()
        .map(take_walk)
        .filter(|walk| walk.violated.is_some())
        .inspect(|_| has_failed.store(true, Ordering::Relaxed))
        .min_by_key(|walk| walk.number);

    Walks {
        count: count.into_inner(),
        steps: steps.into_inner(),
        seconds: start.elapsed().as_secs_f64(),
        failed,
        witnesses: model.seen(),
    }
}
