//! `check` and `check run`: explores the worlds of the catalogue.

use std::fmt::Write as _;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use raftlab_checker::catalogue::{CHECKS, Check, Scope, Tier};
use raftlab_checker::render::{Options, events};
use raftlab_checker::search::{Engine, INTERRUPTED, Plan, Progress, SearchError, search};
use raftlab_checker::trace::{self, Trace};
use raftlab_cli::console::{Console, fit};
use raftlab_cli::rundir::RunDir;
use raftlab_cli::{Common, WriteOut};
use raftlab_model::{Bounds, Setup};
use raftlab_units::Failure;
use raftlab_units::format::{float, grouped};
use raftlab_viewer::Verdict;
use raftlab_viewer::overview::{self, Part};
use rayon::prelude::*;

use crate::cli::{BoundsArgs, RunArgs, SearchArgs};
use crate::report::{CheckReport, SuiteReport, describe, mark};

/// One world to explore.
struct Task {
    check: &'static Check,
    /// Position in the check's list of worlds, counted from 1.
    world: usize,
    /// True for the last of the check's worlds in this run.
    is_last: bool,
    scope: Scope,
    bounds: Bounds,
    /// Command that repeats this search.
    rerun: String,
}

/// Runs all checks in their quick worlds.
pub fn suite(common: &Common, console: &Console) -> Result<u8, Failure> {
    let args = RunArgs {
        check: "all".into(),
        tier: Tier::Quick,
        world: None,
        bounds: BoundsArgs::default(),
        search: SearchArgs::default(),
    };
    let tasks = tasks(CHECKS, &args)?;
    if common.write_out == WriteOut::Table {
        console.print(&format!(
            "Exploring every state that small Raft clusters can reach: {} checks, {} worlds.\n\
             A world is a cluster with limits, such as 3 servers, 2 terms and 1 crash.\n\
             This takes about two minutes. Ctrl-C stops and shows the results so far.\n\n",
            CHECKS.len(),
            tasks.len(),
        ));
    }
    let exit = explore_all(&tasks, &args.search, common, console, "check")?;
    console.note("next    `check weaken persist-vote` disables a rule, and shows what breaks");
    Ok(exit)
}

/// Runs one check or all of them, optionally with other bounds.
pub fn run(args: &RunArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let checks = if args.check == "all" { CHECKS } else { std::slice::from_ref(super::check(&args.check)?) };
    let tasks = tasks(checks, args)?;
    for task in &tasks {
        if let Some(why) = task.bounds.trivial() {
            console.note(&format!("warning: this world is trivial: {why}"));
        }
    }
    explore_all(&tasks, &args.search, common, console, "run")
}

/// Returns the worlds of these checks, with the given bounds applied. Worlds that become equal are explored only once.
fn tasks(checks: &'static [Check], args: &RunArgs) -> Result<Vec<Task>, Failure> {
    let mut tasks: Vec<Task> = Vec::new();
    for check in checks {
        let scopes = check.scopes(args.tier);
        if let Some(world) = args.world.filter(|world| !(1..=scopes.len()).contains(world)) {
            return Err(Failure::usage(format!(
                "--world {world}: `{}` has only worlds 1 to {} in this tier",
                check.name,
                scopes.len()
            )));
        }
        for (at, scope) in scopes.iter().enumerate() {
            let (world, bounds) = (at + 1, args.bounds.over(&scope.bounds())?);
            let is_equal = |task: &Task| task.bounds == bounds && task.scope.liveness == scope.liveness;
            let is_known = tasks.iter().any(|task| task.check.name == check.name && is_equal(task));
            if args.world.is_none_or(|wanted| wanted == world) && !is_known {
                let tier = if args.tier == Tier::Deep { " --tier deep" } else { "" };
                let flags = args.bounds.flags() + &args.search.flags();
                let rerun = format!("check run {}{tier} --world {world}{flags}", check.name);
                tasks.push(Task { check, world, is_last: false, scope: *scope, bounds, rerun });
            }
        }
    }
    for at in 0..tasks.len() {
        tasks[at].is_last = tasks.get(at + 1).is_none_or(|next| next.check.name != tasks[at].check.name);
    }
    Ok(tasks)
}

fn explore_all(
    tasks: &[Task],
    args: &SearchArgs,
    common: &Common,
    console: &Console,
    command: &str,
) -> Result<u8, Failure> {
    let plan = args.plan(super::seed(common))?;
    check_single(tasks, &plan)?;
    let dir = RunDir::create(common.out.as_deref(), command)?;
    let start = Instant::now();
    // With several worlds, print one line per check, and details only for problems. Not so with stateright's engines:
    // they search several worlds at once, which would mix up the lines.
    let is_brief = tasks.len() > 1 && common.verbose == 0 && plan.engine == Engine::Explorer;
    let one = |label: &str, task| explore_one(task, label, &plan, is_brief, common, console, &dir);
    // The explorer uses all cores for one world after another. stateright's engines gain little from a second thread,
    // so several worlds are searched at once.
    let reports: Result<Vec<_>, _> = match plan.engine {
        Engine::Explorer => {
            let mut reports: Vec<CheckReport> = Vec::new();
            for (at, task) in tasks.iter().enumerate() {
                let label = format!("{} of {} · {}", at + 1, tasks.len(), task.check.name);
                reports.push(one(&(label + &time_left(at, tasks.len(), start.elapsed())), task)?);
                if is_brief && task.is_last && common.write_out == WriteOut::Table {
                    console.print(&line(task.check, &reports, console));
                }
            }
            Ok(reports)
        }
        _ => tasks.par_iter().map(|task| one(task.check.name, task)).collect(),
    };
    let suite = SuiteReport::new(reports?, start.elapsed().as_secs_f64(), args.allow_incomplete);
    let checks = tasks.chunk_by(|one, next| one.check.name == next.check.name);
    let checks = checks.map(|tasks| part(tasks[0].check, &suite.checks));
    let parts: Vec<_> = [conclusion(&suite)].into_iter().chain(checks).collect();
    let page = dir.write("index.html", &overview::page("Does Raft keep its promises?", &[], &parts))?;
    let json = super::json(&suite)?;
    dir.write("report.json", &json)?;
    dir.write("verdict.txt", &format!("{}\n", suite.verdict))?;
    match common.write_out {
        WriteOut::Json => console.print(&json),
        WriteOut::Table if suite.checks.len() > 1 => {
            let table = if common.verbose > 0 { suite.table() } else { String::new() };
            console.print(&(table + &suite.summary(console)));
        }
        WriteOut::Table | WriteOut::Simple => {}
    }
    console.note(&format!("report  {}", page.display()));
    Ok(suite.exit)
}

/// Estimates the time until the last world is explored, from the time that the others took.
fn time_left(done: usize, all: usize, elapsed: Duration) -> String {
    if done < 5 {
        return String::new();
    }
    let left = elapsed.as_secs_f64() / float(done as u64) * float((all - done) as u64);
    format!(" · about {left:.0} s left")
}

/// Returns the worst verdict of a check.
fn worst(check: &Check, reports: &[CheckReport]) -> Verdict {
    let verdicts = reports.iter().filter(|report| report.name == check.name).map(|report| report.verdict);
    verdicts.fold(Verdict::Verified, Verdict::worse)
}

/// Returns the line that is printed when all worlds of a check are explored, without references to the dissertation.
fn line(check: &Check, reports: &[CheckReport], console: &Console) -> String {
    let mark = mark(worst(check, reports), console);
    let explores = check.explores.split(" (").next().unwrap_or_default();
    fit(&format!("{mark} {:13}  {explores}\n", check.name))
}

/// Returns the first part of the page: the result of all checks.
fn conclusion(suite: &SuiteReport) -> Part {
    let worlds = match suite.checks.len() {
        1 => "1 world".to_string(),
        count => format!("{count} worlds"),
    };
    let effort = format!("{} states of {worlds} in {:.0} s.", grouped(suite.states), suite.seconds);
    let about = "A world is a small cluster with limits, such as 3 servers, 2 terms and 1 crash. Each check explores \
                 every state that its worlds can reach.";
    Part {
        title: suite.verdict.explanation().to_string(),
        verdict: Some(suite.verdict),
        text: vec![effort, about.to_string()],
        ..Part::default()
    }
}

/// Returns the part of the page about one check.
fn part(check: &Check, reports: &[CheckReport]) -> Part {
    let own = || reports.iter().filter(|report| report.name == check.name);
    let traces = own().filter_map(|report| report.trace.as_ref());
    let links = traces.map(|trace| {
        let page = Path::new(trace).with_extension("html");
        let name = page.file_name().unwrap_or_default().to_string_lossy().into_owned();
        ("what went wrong, step by step".to_string(), name)
    });
    Part {
        title: format!("{}: {}", check.name, check.explores),
        verdict: Some(worst(check, reports)),
        text: vec![format!("What could go wrong: {}.", check.why)],
        evidence: own().map(CheckReport::summary).collect(),
        has_columns: true,
        links: links.collect(),
        ..Part::default()
    }
}

/// Fails if a flag that works for only one search is used with several, or if the directory to resume from is missing.
fn check_single(tasks: &[Task], plan: &Plan) -> Result<(), Failure> {
    let of_one = [
        ("--checkpoint", plan.checkpoint.is_some()),
        ("--resume", plan.resume.is_some()),
        ("--hosts", plan.cluster.is_some()),
    ];
    let given = of_one.iter().find(|(_, is_given)| *is_given).map(|(flag, _)| *flag);
    if let (Some(flag), [first, _, ..]) = (given, tasks) {
        return Err(Failure::usage(format!(
            "{flag} works with one world, but this run has {}: choose one, as in `check run {} {flag} … --world {}`",
            tasks.len(),
            first.check.name,
            first.world,
        )));
    }
    let missing = plan.resume.as_ref().filter(|dir| !dir.is_dir());
    missing.map_or(Ok(()), |dir| {
        Err(Failure::io(format!(
            "{}: directory not found; --resume needs a directory that --checkpoint has written",
            dir.display()
        )))
    })
}

/// Converts `error` to a failure if its cause is outside the search: a checkpoint that cannot be written or read, a
/// lost process, or a full disk. Returns `None` otherwise.
fn of_the_system(error: &SearchError, plan: &Plan) -> Option<Failure> {
    let dir = match error {
        SearchError::Explorer(raftlab_explorer::Error::Checkpoint(dir, _)) => dir,
        SearchError::Explorer(raftlab_explorer::Error::Cluster(_) | raftlab_explorer::Error::Spill(..)) => {
            return Some(Failure::io(error.to_string()));
        }
        _ => return None,
    };
    let is_read = plan.resume.as_ref().is_some_and(|resume| Path::new(dir).starts_with(resume));
    Some(if is_read { Failure::data(error.to_string()) } else { Failure::io(error.to_string()) })
}

/// Explores one world and prints the result.
fn explore_one(
    task: &Task,
    label: &str,
    plan: &Plan,
    is_brief: bool,
    common: &Common,
    console: &Console,
    dir: &RunDir,
) -> Result<CheckReport, Failure> {
    // After Ctrl-C, the remaining worlds end at once. They count as incomplete, but need no output.
    let is_silent = is_brief && INTERRUPTED.load(Ordering::Relaxed);
    let (witnesses, liveness) = (task.scope.witnesses(), task.scope.liveness());
    let setup = Setup { witnesses, liveness, ..Setup::new(task.bounds.clone()) };
    let line = console.line(label);
    let show = |progress: &Progress| {
        line.update(|| {
            if is_brief { format!("· {} states", grouped(progress.states)) } else { describe(progress) }
        });
    };
    let outcome = search(task.check.name, setup, plan, &show);
    drop(line);
    if let Some(failure) = outcome.as_ref().err().and_then(|error| of_the_system(error, plan)) {
        return Err(failure);
    }
    let mut report = CheckReport::new(task.check.name, &task.bounds, task.rerun.clone(), plan);
    let mut block = match &outcome {
        Ok(outcome) => {
            report.complete(outcome);
            report.block(outcome, is_brief, console) + &report.tables(common.verbose)
        }
        Err(error) => {
            report.error = Some(error.to_string());
            report.failed_block(console)
        }
    };
    if let Some(violation) = outcome.as_ref().ok().and_then(|outcome| outcome.violation.as_ref()) {
        let trace =
            Trace::of_walk(trace::NO_RULE, violation, &task.bounds, &task.rerun).map_err(super::bug)?;
        let name = format!("{}-{}", task.check.name, task.world);
        let path = dir.write(&format!("{name}.trace"), &trace.to_string())?;
        let options = Options {
            title: violation.property.name.into(),
            why: violation.why.clone(),
            ..Options::default()
        };
        dir.write(&format!("{name}.html"), &events::draw(&violation.story, &options))?;
        let _ = writeln!(block, "trace   {}", path.display());
        report.trace = Some(path.display().to_string());
    }
    match common.write_out {
        WriteOut::Table if is_silent => {}
        WriteOut::Table if is_brief && matches!(report.verdict, Verdict::Verified | Verdict::Incomplete) => {}
        WriteOut::Table => console.print(&(block + "\n")),
        WriteOut::Simple => console.print(&report.line()),
        WriteOut::Json => {}
    }
    Ok(report)
}
