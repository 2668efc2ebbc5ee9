//! `check random`: random walks, on all cores.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use raftlab_checker::catalogue::Check;
use raftlab_checker::gallery::Counterexample;
use raftlab_checker::render::{Options, text};
use raftlab_checker::search::{INTERRUPTED, Progress, Violation};
use raftlab_checker::trace::Trace;
use raftlab_checker::walk::{self, Walk};
use raftlab_cli::console::{Console, fit, text_width, wrap_list};
use raftlab_cli::rundir::RunDir;
use raftlab_cli::{Common, WriteOut};
use raftlab_model::{RaftModel, Setup};
use raftlab_units::Failure;
use raftlab_units::exit;
use raftlab_units::format::grouped;
use raftlab_viewer::Verdict;
use rayon::prelude::*;
use serde::Serialize;

use crate::cli::RandomArgs;
use crate::report::{describe, paint};

/// Report of `check random` as JSON.
#[derive(Debug, Serialize)]
struct RandomReport {
    schema: &'static str,
    check: &'static str,
    bounds: String,
    without: Option<String>,
    seed: u64,
    shard: String,
    walks: u64,
    steps: u64,
    seconds: f64,
    verdict: Verdict,
    exit: u8,
    property: Option<&'static str>,
    violated_in_walk: Option<u64>,
    violation_steps: Option<usize>,
    shrunk_from: Option<usize>,
    trace: Option<String>,
    witnesses: Vec<WitnessReport>,
}

/// A situation that the random walks should reach, and whether they did. If not, it remains untested.
#[derive(Debug, Serialize)]
struct WitnessReport {
    name: &'static str,
    reached: bool,
}

/// Takes random walks through the largest world of a check, or through one with the given bounds.
pub fn random(args: &RandomArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let check = super::check(&args.check)?;
    let without = args.without.as_deref().map(super::rule).transpose()?;
    if let Some(entry) = without.filter(|counterexample| counterexample.property().is_liveness()) {
        return Err(Failure::usage(format!(
            "--without {}: random walks cannot violate the liveness property `{}`; use `check weaken {0}`",
            entry.name, entry.property,
        )));
    }
    let setup = setup(check, without, args)?;
    if let Some(why) = setup.bounds.trivial() {
        console.note(&format!("warning: this world is trivial: {why}"));
    }
    let dir = RunDir::create(common.out.as_deref(), "random")?;
    let seed = super::seed(common);
    console.note(&format!("seed    {seed}"));
    let start = Instant::now();
    let model = RaftModel::new(setup);
    let counts = Counts::default();
    let found = walk_all(&model, args, seed, &counts, console, start);
    let violation = found.as_ref().map(|walk| shrunk(&model, walk)).transpose()?;
    let interrupted = INTERRUPTED.load(Ordering::Relaxed);
    let verdict = if violation.is_some() { Verdict::Violated } else { Verdict::Incomplete };
    let code =
        if verdict == Verdict::Incomplete && args.allow_incomplete { exit::OK } else { verdict.exit() };
    let rule = without.map_or("none", |counterexample| counterexample.name);
    let rerun = rerun(args, seed);
    let mut path = None;
    if let Some(violation) = &violation {
        let trace = Trace::of_walk(rule, violation, &model.setup().bounds, &rerun).map_err(super::bug)?;
        path = Some(dir.write(&format!("{}.trace", check.name), &trace.to_string())?.display().to_string());
        if common.write_out == WriteOut::Table {
            let options = Options {
                title: trace.title.clone(),
                why: violation.why.clone(),
                width: text_width(),
                ..Options::default()
            };
            console.print(&(text::draw(&violation.story, &options) + "\n"));
        }
    }
    let report = RandomReport {
        schema: "raftlab-random/1",
        check: check.name,
        bounds: model.setup().bounds.to_string(),
        without: without.map(|counterexample| counterexample.name.to_string()),
        seed,
        shard: format!("{}/{}", args.shard.0, args.shard.1),
        walks: counts.walks.load(Ordering::Relaxed),
        steps: counts.steps.load(Ordering::Relaxed),
        seconds: start.elapsed().as_secs_f64(),
        verdict,
        exit: code,
        property: violation.as_ref().map(|violation| violation.property.name),
        violated_in_walk: found.as_ref().map(|walk| walk.number),
        violation_steps: violation.as_ref().map(|violation| violation.story.steps.len()),
        shrunk_from: found.as_ref().map(|walk| walk.actions.len()),
        trace: path,
        witnesses: witnesses(&model),
    };
    let json = super::json(&report)?;
    dir.write("report.json", &json)?;
    dir.write("verdict.txt", &format!("{verdict}\n"))?;
    match common.write_out {
        WriteOut::Json => console.print(&json),
        WriteOut::Table | WriteOut::Simple => console.print(&report.text(console, interrupted, &rerun)),
    }
    Ok(code)
}

/// Returns the world to walk through. With a disabled rule, this is the world that shows its effect. Messages that can
/// no longer have an effect stay in the network: removing them only pays off in a search that stores states.
fn setup(
    check: &'static Check,
    without: Option<&Counterexample>,
    args: &RandomArgs,
) -> Result<Setup, Failure> {
    let scope = check.walked();
    let base = without.map_or_else(|| scope.bounds(), |counterexample| counterexample.bounds.clone());
    let way = without.map(|counterexample| counterexample.weakening);
    let witnesses = if without.is_none() { scope.witnesses() } else { Vec::new() };
    let walked = Setup::new(args.bounds.over(&base)?);
    Ok(Setup { weakening: way, witnesses, remove_dead: false, first_only: false, ..walked })
}

/// Returns, for each witness (a situation that should occur), whether a walk reached it.
fn witnesses(model: &RaftModel) -> Vec<WitnessReport> {
    let wanted = model.setup().witnesses.iter().enumerate();
    wanted
        .map(|(at, witness)| WitnessReport {
            name: witness.name,
            reached: model.counters().seen_at(at).is_some(),
        })
        .collect()
}

/// Number of walks and steps so far.
#[derive(Debug, Default)]
struct Counts {
    walks: AtomicU64,
    steps: AtomicU64,
}

/// Takes the walks of this shard until one violates a property. If several do, returns the one with the lowest number,
/// so that the result does not depend on thread timing.
fn walk_all(
    model: &RaftModel,
    args: &RandomArgs,
    seed: u64,
    counts: &Counts,
    console: &Console,
    start: Instant,
) -> Option<Walk> {
    let line = console.line("random");
    let (shard, shards) = args.shard;
    let numbers = (0..args.runs).filter(|number| number % shards == shard - 1).collect::<Vec<_>>();
    numbers
        .into_par_iter()
        .filter_map(|number| {
            if INTERRUPTED.load(Ordering::Relaxed) {
                return None;
            }
            let walk = walk::walk(model, seed, number, args.max_steps);
            let steps = counts.steps.fetch_add(walk.actions.len() as u64, Ordering::Relaxed);
            counts.walks.fetch_add(1, Ordering::Relaxed);
            let depth = model.counters().depth();
            let elapsed = start.elapsed();
            line.update(|| {
                describe(&Progress { states: steps, generated: steps, depth, elapsed, ..Progress::default() })
            });
            Some(walk)
        })
        .find_first(|walk| walk.violated.is_some())
}

fn shrunk(model: &RaftModel, walk: &Walk) -> Result<Violation, Failure> {
    let property =
        walk.violated.ok_or_else(|| Failure::internal("a walk without a violation was reported as one"))?;
    walk::shrink(model, &walk.actions, property).ok_or_else(|| {
        Failure::internal(format!(
            "walk {} violated `{}`, but its replay does not",
            walk.number, property.name
        ))
    })
}

fn rerun(args: &RandomArgs, seed: u64) -> String {
    let without = args.without.as_ref().map_or(String::new(), |rule| format!(" --without {rule}"));
    let shard = if args.shard == (1, 1) {
        String::new()
    } else {
        format!(" --shard {}/{}", args.shard.0, args.shard.1)
    };
    let (runs, steps, flags) = (args.runs, args.max_steps, args.bounds.flags());
    format!(
        "check random {}{without} --seed {seed} --runs {runs} --max-steps {steps}{shard}{flags}",
        args.check
    )
}

impl RandomReport {
    fn text(&self, console: &Console, interrupted: bool, rerun: &str) -> String {
        let says = match (self.property, self.violation_steps, self.shrunk_from) {
            (Some(property), Some(steps), Some(from)) => {
                format!("“{property}” is violated in step {steps} (shortened from {from})")
            }
            _ if interrupted => "no violation found before Ctrl-C".to_string(),
            _ => "no violation found, but random walks do not cover all states".to_string(),
        };
        let trace = self.trace.as_ref().map_or(String::new(), |path| format!("trace   {path}\n"));
        let seen: String = self.witnesses.iter().map(|witness| witness.line(console)).collect();
        fit(&format!(
            "random  {:13} {}\n        walks: {} · steps: {} · {:.1} s · seed {}\n{seen}{trace}VERDICT {}  {says}\nrerun   {rerun}\n",
            self.check,
            wrap_list(&self.bounds, 22),
            grouped(self.walks),
            grouped(self.steps),
            self.seconds,
            self.seed,
            paint(self.verdict, console),
        ))
    }
}

impl WitnessReport {
    fn line(&self, console: &Console) -> String {
        let (mark, says) = if self.reached {
            (console.green("✔"), "reached")
        } else {
            (console.yellow("✗"), "not reached")
        };
        format!("  {mark} {:<44}  {says}\n", self.name)
    }
}
