//! `check random`: random walks, on all cores.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use raftlab_checker::catalogue;
use raftlab_checker::gallery::{self, Counterexample};
use raftlab_checker::search::INTERRUPTED;
use raftlab_checker::trace::{NO_RULE, Trace};
use raftlab_checker::walk::{self, Walk};
use raftlab_cli::WriteOut;
use raftlab_cli::console::{self, fit, text_width, wrap_list};
use raftlab_cli::rundir::RunDir;
use raftlab_model::{RaftModel, Setup};
use raftlab_units::Failure;
use raftlab_units::format::grouped;
use raftlab_viewer::{Verdict, draw};
use rayon::prelude::*;
use serde_json::{Value, json};

use super::Context;
use crate::cli::RandomArgs;
use crate::report::paint;

/// Takes random walks through the largest world of a check, or through one with the given bounds.
pub(super) fn random(args: &RandomArgs, context: &Context) -> Result<u8, Failure> {
    let Context {
        common,
        console,
        flags,
        seed,
    } = context;
    let without = args.without.as_deref().map(gallery::find).transpose()?;
    let model = RaftModel::new(setup(args, without)?);
    let Setup {
        bounds, witnesses, ..
    } = model.setup();
    context.warn_if_trivial(bounds);
    let dir = RunDir::create(common.out.as_deref(), "random")?;
    console.note(&format!("seed    {seed}"));
    let start = Instant::now();
    let (failed, walks, steps) = walk_all(&model, args, context);
    let (check, seconds) = (&args.check, start.elapsed().as_secs_f64());
    let rerun = format!("check random {check}{flags} --seed {seed}");

    let is_reached = |at| model.counters().seen_at(at).is_some();
    let witnesses = witnesses
        .iter()
        .enumerate()
        .map(|(at, witness)| (witness.name, is_reached(at)));
    let mut report = json!({
        "schema": "raftlab-random/1", "check": check, "bounds": bounds.to_string(), "rerun": rerun,
        "without": without.map(|entry| entry.name), "seed": seed, "walks": walks, "steps": steps, "seconds": seconds,
        "witnesses": witnesses.clone().map(|(name, reached)| json!({"name": name, "reached": reached})).collect::<Value>(),
    });
    let mut lines = vec![
        format!("random  {check:13} {}", wrap_list(&bounds.to_string(), 22)),
        format!(
            "        walks: {} · steps: {} · {seconds:.1} s · seed {seed}",
            grouped(walks),
            grouped(steps)
        ),
    ];
    lines.extend(witnesses.map(|(name, is_reached)| {
        let (mark, not) = if is_reached {
            (console.green("✔"), "")
        } else {
            (console.yellow("✗"), "not ")
        };
        format!("  {mark} {name:<44}  {not}reached")
    }));
    let (verdict, why) = if let Some(Walk {
        number,
        actions,
        violated: Some(property),
    }) = failed
    {
        let (name, unshrunk) = (property.name, actions.len());
        let violation = walk::shrink(&model, &actions, property).ok_or_else(|| {
            Failure::internal(format!(
                "walk {number} violated `{name}`, but its replay does not"
            ))
        })?;
        let trace = Trace::new(
            without.map_or(NO_RULE, |entry| entry.name),
            &violation,
            bounds,
            &rerun,
        )?;
        let (path, steps) = (
            dir.write(&format!("{check}.trace"), &trace.to_string())?,
            trace.steps.len(),
        );
        let stream = violation.execution.stream(&trace.title, Some(property));
        let headline = format!(
            "{} {name} is violated: {}\n\n",
            console.red("✗"),
            violation.why
        );
        context.print(WriteOut::Table, &fit(&headline));
        context.print(WriteOut::Table, &(draw::text(&stream, text_width()) + "\n"));
        lines.push(format!("trace   {}", path.display()));
        report["trace"] = json!(path.to_string_lossy());
        report["violation"] =
            json!({"property": name, "walk": number, "steps": steps, "shrunk_from": unshrunk});
        (
            Verdict::Violated,
            format!("“{name}” is violated in step {steps} (shortened from {unshrunk})"),
        )
    } else if INTERRUPTED.load(Ordering::Relaxed) {
        (
            Verdict::Incomplete,
            "no violation found before Ctrl-C".to_string(),
        )
    } else {
        (
            Verdict::Incomplete,
            "no violation found, but random walks do not cover all states".to_string(),
        )
    };
    lines.push(format!("VERDICT {}  {why}\n", paint(verdict, console)));
    if common.write_out != WriteOut::Json {
        console.print(&(fit(&lines.join("\n")) + &console::rerun(&rerun)));
    }
    context.finish(&dir, report, verdict, args.allow_incomplete)
}

/// Returns the world to walk through. With a disabled rule, this is the world that shows its effect. Messages that can
/// no longer have an effect stay in the network: removing them only pays off in a search that stores states.
fn setup(args: &RandomArgs, without: Option<&Counterexample>) -> Result<Setup, Failure> {
    let scope = catalogue::named(&args.check)?.walked();
    let setup = match without {
        Some(entry @ Counterexample { name, property, .. }) if entry.property().is_liveness() => {
            return Err(Failure::usage(format!(
                "--without {name}: random walks cannot violate the liveness property `{property}`; use `check weaken {name}`"
            )));
        }
        Some(entry) => Setup {
            weakening: Some(entry.weakening),
            ..Setup::new(entry.bounds.clone())
        },
        None => Setup {
            liveness: Vec::new(),
            ..scope.setup()
        },
    };
    Ok(Setup {
        bounds: args.bounds.over(&setup.bounds)?,
        remove_dead: false,
        first_only: false,
        ..setup
    })
}

/// Takes the walks of this shard until one violates a property. Returns that walk, and the numbers of walks and steps.
/// If several violate one, it is the one with the lowest number, so that the result does not depend on thread timing.
fn walk_all(model: &RaftModel, args: &RandomArgs, context: &Context) -> (Option<Walk>, u64, u64) {
    let (walks, steps, (shard, shards)) = (AtomicU64::new(0), AtomicU64::new(0), args.shard);
    let numbers = (0..args.runs)
        .into_par_iter()
        .filter(|number| number % shards == shard - 1);
    let failed = numbers
        .filter(|_| !INTERRUPTED.load(Ordering::Relaxed))
        .find_map_first(|number| {
            let walk = walk::walk(model, context.seed, number, args.max_steps);
            let steps = steps.fetch_add(walk.actions.len() as u64, Ordering::Relaxed);
            let walks = walks.fetch_add(1, Ordering::Relaxed);
            context
                .console
                .progress(|| format!("random {} walks · {} steps", grouped(walks), grouped(steps)));
            walk.violated.map(|_| walk)
        });
    (failed, walks.into_inner(), steps.into_inner())
}
