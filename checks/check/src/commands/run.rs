//! `check` and `check run`: explores the worlds of the catalogue.

use std::sync::atomic::Ordering;
use std::time::Instant;

use raftlab_checker::catalogue::{self, CHECKS, Check};
use raftlab_checker::search::{Engine, INTERRUPTED, Plan, search};
use raftlab_checker::trace::{NO_RULE, Trace};
use raftlab_cli::WriteOut;
use raftlab_cli::console::fit;
use raftlab_cli::rundir::RunDir;
use raftlab_model::Setup;
use raftlab_units::format::{float, grouped};
use raftlab_units::{Failure, exit};
use raftlab_viewer::{BYTES_MAX, Verdict, page_within};
use rayon::prelude::*;

use super::Context;
use crate::cli::RunArgs;
use crate::report::{Suite, WorldReport, describe, mark};

/// One world to explore.
struct Task {
    check: &'static Check,
    /// Position in the check's list of worlds, counted from 1.
    world: usize,
    setup: Setup,
}

/// Everything that the searches of one command share.
struct Run<'a> {
    context: &'a Context,
    plan: Plan,
    dir: RunDir,
    /// True to print one line per check, and details only for problems.
    is_brief: bool,
}

/// Runs all checks in their quick worlds.
pub(super) fn suite(context: &Context) -> Result<u8, Failure> {
    let (checks, worlds) = (CHECKS.len(), CHECKS.iter().flat_map(|check| check.quick).count());
    let welcome = format!(
        "Exploring every state that small Raft clusters can reach: {checks} checks, {worlds} worlds.\n\
         A world is a cluster with limits, such as 3 servers, 2 terms and 1 crash.\n\
         This takes about three minutes. Ctrl-C stops and shows the results so far.\n\n"
    );
    context.print(WriteOut::Table, &welcome);
    let exit = run(&RunArgs { check: "all".into(), ..RunArgs::default() }, context)?;
    context.console.note("next    `check weaken persist-vote` disables a rule, and shows what breaks");
    Ok(exit)
}

/// Runs one check or all of them, optionally with other bounds.
pub(super) fn run(args: &RunArgs, context: &Context) -> Result<u8, Failure> {
    let (Context { common, console, .. }, tasks) = (context, tasks(args)?);
    for task in &tasks {
        context.warn_if_trivial(&task.setup.bounds);
    }
    let plan = args.search.plan(context.seed, tasks.len())?;
    // stateright's engines search several worlds at once, which would mix up the lines of a brief output.
    let is_brief = tasks.len() > 1 && common.verbose == 0 && plan.engine == Engine::Explorer;
    let run = Run { context, plan, dir: RunDir::create(common.out.as_deref(), "run")?, is_brief };
    let start = Instant::now();
    // The explorer uses all cores for one world after another. stateright's engines gain little from a second thread.
    let worlds = match run.plan.engine {
        Engine::Explorer => run.explore_in_order(&tasks)?,
        _ => tasks.par_iter().map(|task| run.explore(task, task.check.name)).collect::<Result<_, _>>()?,
    };
    let suite = Suite { worlds, seconds: start.elapsed().as_secs_f64() };
    let page = run.dir.write("index.html", &suite.page())?;
    if tasks.len() > 1 {
        let table = if common.verbose > 0 { suite.table() } else { String::new() };
        context.print(WriteOut::Table, &(table + &suite.summary(console)));
    }
    console.note(&format!("report  {}", page.display()));
    context.finish(
        &run.dir,
        suite.json(&run.plan),
        WorldReport::worst(&suite.worlds),
        args.search.allow_incomplete,
    )
}

/// Returns the worlds to explore, with the given bounds applied. Worlds that become equal are explored only once.
fn tasks(args: &RunArgs) -> Result<Vec<Task>, Failure> {
    let checks =
        if args.check == "all" { CHECKS } else { std::slice::from_ref(catalogue::named(&args.check)?) };
    let mut tasks = Vec::new();
    for check in checks {
        let (scopes, mut known) = (check.scopes(args.tier), Vec::new());
        if let Some(world) = args.world.filter(|world| !(1..=scopes.len()).contains(world)) {
            let (name, count) = (check.name, scopes.len());
            return Err(Failure::usage(format!(
                "--world {world}: `{name}` has only worlds 1 to {count} in this tier"
            )));
        }
        for (world, scope) in
            (1..).zip(scopes).filter(|(world, _)| args.world.is_none_or(|wanted| wanted == *world))
        {
            let bounds = args.bounds.over(&scope.bounds())?;
            if !known.contains(&(bounds.clone(), scope.liveness)) {
                known.push((bounds.clone(), scope.liveness));
                tasks.push(Task { check, world, setup: Setup { bounds, ..scope.setup() } });
            }
        }
    }
    Ok(tasks)
}

impl Run<'_> {
    /// Explores one world after another.
    fn explore_in_order(&self, tasks: &[Task]) -> Result<Vec<WorldReport>, Failure> {
        let (start, mut reports) = (Instant::now(), Vec::new());
        for worlds in tasks.chunk_by(|one, next| one.check.name == next.check.name) {
            let Check { name, explores, .. } = worlds[0].check;
            for task in worlds {
                let (done, all) = (reports.len() as u64, tasks.len() as u64);
                // An estimate from the time that the other worlds took.
                let left = start.elapsed().as_secs_f64() / float(done) * float(all - done);
                let left = if done < 5 { String::new() } else { format!(" · about {left:.0} s left") };
                reports.push(self.explore(task, &format!("{} of {all} · {name}{left} ·", done + 1))?);
            }
            if self.is_brief {
                let mark =
                    mark(WorldReport::worst(&reports[reports.len() - worlds.len()..]), &self.context.console);
                self.context.print(WriteOut::Table, &fit(&format!("{mark} {name:13}  {explores}\n")));
            }
        }
        Ok(reports)
    }

    /// Explores one world and prints the result. `label` starts its progress line.
    fn explore(&self, Task { check, world, setup }: &Task, label: &str) -> Result<WorldReport, Failure> {
        let Context { common, console, flags, .. } = self.context;
        let result = search(check.name, setup.clone(), &self.plan, &|progress| {
            let states = || format!("{} states", grouped(progress.states));
            console.progress(|| {
                format!("{label} {}", if self.is_brief { states() } else { describe(progress) })
            });
        });
        // A bug is a verdict about this world. Any other failure would also end the next search.
        if let Some(failure) = result.as_ref().err().filter(|failure| failure.exit != exit::INTERNAL) {
            return Err(failure.clone());
        }
        let rerun = format!("check run {} --world {world}{flags}", check.name);
        let mut report = WorldReport { check, bounds: setup.bounds.to_string(), result, trace: None, rerun };
        if let Some(violation) = report.result.iter().find_map(|result| result.violation.as_ref()) {
            let (name, trace) = (check.name, Trace::new(NO_RULE, violation, &setup.bounds, &report.rerun)?);
            self.dir.write(
                &format!("{name}-{world}.html"),
                &page_within(trace.stream(&violation.execution), BYTES_MAX),
            )?;
            report.trace = Some(self.dir.write(&format!("{name}-{world}.trace"), &trace.to_string())?);
        }
        // After Ctrl-C, the remaining worlds end at once. They count as incomplete, but need no output.
        let is_problem = !matches!(report.verdict(), Verdict::Verified | Verdict::Incomplete);
        if !self.is_brief || (is_problem && !INTERRUPTED.load(Ordering::Relaxed)) {
            let tables = if common.verbose > 0 { report.tables() } else { String::new() };
            self.context
                .print(WriteOut::Table, &(report.text(&self.plan, self.is_brief, console) + &tables + "\n"));
        }
        self.context.print(WriteOut::Simple, &report.line());
        Ok(report)
    }
}
