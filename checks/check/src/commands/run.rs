//! `check` and `check run`: explores the worlds of the catalogue. A run of all checks also tests one server, finds
//! a counterexample of each main property, and lets stateright count one world again.

pub(super) mod one_server;
mod walks;

use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use raftlab_actors::Setup;
use raftlab_common::suggest::unknown;
use raftlab_common::{Failure, Verdict, exit};
use raftlab_engine::{Mode, Progress};
use raftlab_suites::catalogue::{self, CHECKS, Check, Tier};
use raftlab_suites::main_checks::{MAIN_CHECKS, MainCheck};
use raftlab_suites::one_server::{Ending, ServerCheck, ServerResult};
use raftlab_suites::recount::Recount;
use raftlab_suites::search::{Engine, INTERRUPTED, Plan, SearchResult, search};
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::fit;
use raftlab_terminal::rundir::RunDir;
use raftlab_traces::execution::Violation;
use raftlab_traces::trace::{NO_RULE, Trace};
use raftlab_viewer::{BYTES_MAX, page_within};
use rayon::prelude::*;

use super::Context;
use crate::cli::{BoundsArgs, RunArgs};
use crate::report::{self, Detail, FAULTS, HEADING, MainResult, Suite, WorldReport, describe};

/// The suite that is used when the user gives bounds without a name.
const OWN_WORLD: &Check = &Check {
    name: "custom",
    explores: "the world of the given bounds",
    why: "a safety property is violated",
    quick: &[],
    deep: &[],
};

/// Number of states at which `check` without arguments leaves a world unfinished, and goes on with the others. No world
/// of the quick tier has a quarter as many, but an edit of the core can make them many times larger, or endless.
const QUICK_STATES_MAX: u64 = 2_000_000;

/// One world to explore.
struct Task {
    check: &'static Check,
    /// Position in the suite's list of worlds, counted from 1. `None` if it is from no suite.
    world: Option<usize>,
    /// Position among all worlds of the run, counted from 0.
    position: usize,
    setup: Setup,
    /// Main property that this world shows to hold.
    main: Option<&'static MainCheck>,
}

/// One piece of work of a run.
enum Job {
    Server(ServerCheck),
    Recount,
    World(Box<Task>),
}

/// The result of a [`Job`].
enum Done {
    Server(ServerResult),
    Recount(Recount),
    /// A world, and the result for its main property, if it has one that holds there.
    World(Box<WorldReport>, Option<Box<MainResult>>),
}

/// The result of a check that can end a run.
trait Outcome {
    fn verdict(&self) -> Verdict;

    /// Returns whether a field has grown without end.
    fn is_endless(&self) -> bool;
}

/// Everything that the searches of one command share.
struct Run<'a> {
    context: &'a Context,
    tier: Tier,
    plan: Plan,
    dir: RunDir,
    /// True to print details only for problems.
    is_brief: bool,
    /// Number of jobs that have started, and of all.
    started: AtomicUsize,
    jobs: usize,
    /// Number of rows of main properties that have been printed.
    rows: Mutex<usize>,
}

/// Runs all checks of the quick tier.
pub(super) fn suite(context: &Context) -> Result<u8, Failure> {
    context
        .console
        .note("Checking the Raft core takes about a minute. Ctrl-C shows the results so far.\n");

    let mut args = RunArgs {
        check: Some("all".into()),
        ..RunArgs::default()
    };
    args.search.max_states = Some(QUICK_STATES_MAX);
    run(&args, context)
}

/// Explores the world of the given bounds, one suite, or all suites.
pub(super) fn run(args: &RunArgs, context: &Context) -> Result<u8, Failure> {
    if args.check.as_deref() == Some(one_server::NAME) {
        return one_server::run(args, context);
    }
    if let Some(count) = args.walks.walks {
        return walks::run(count, args, context);
    }
    if let Some(rule) = &args.without {
        return Err(Failure::usage(format!(
            "--without needs --walks, or the suite `one-server`. To search without a rule, run `check weaken {rule}`"
        )));
    }
    search_worlds(args, context)
}

/// Fails if the command line has an option that this `kind` of check would ignore, because that would make its verdict
/// misleading. `is_used` gets each option, such as `--tier`.
fn refuse_options(
    args: &RunArgs,
    context: &Context,
    kind: &str,
    is_used: impl Fn(&str) -> bool,
) -> Result<(), Failure> {
    let typed = context
        .flags
        .split([' ', '='])
        .filter(|word| word.starts_with("--"));
    let mut options = typed.chain(args.world.map(|_| "--world"));
    match options.find(|option| !is_used(option)) {
        Some(option) => Err(Failure::usage(format!(
            "{option} has no effect with {kind}: remove it"
        ))),
        None => Ok(()),
    }
}

/// Searches all states of the worlds of one check, or of all checks.
fn search_worlds(args: &RunArgs, context: &Context) -> Result<u8, Failure> {
    let mut tasks = tasks(args)?;
    let mut plan = plan(args, context.seed, tasks.len())?;
    let is_brief = tasks.len() > 1 && context.common.verbose == 0;

    // One server and the counterexamples have bounds of their own, so they join only a run of everything.
    let has_own_bounds = args.bounds == BoundsArgs::default();
    let is_whole = args.check.as_deref() == Some("all")
        && args.world.is_none()
        && has_own_bounds
        && plan.engine == Engine::Raftlab;
    let mut small_jobs = Vec::new();
    if is_whole {
        small_jobs.extend(ServerCheck::all(args.tier).into_iter().map(Job::Server));
        small_jobs.push(Job::Recount);
        assign_main_checks(&mut tasks, args.tier)?;
    }

    // Small worlds keep only one thread busy, so several are searched at once. So are all worlds of stateright's engines.
    // A large world gets all threads, and all memory.
    let is_small = args.tier == Tier::Quick && has_own_bounds;
    let has_resources = args.search.threads.is_some() || args.search.common.max_memory.is_some();
    let job_count = small_jobs.len() + tasks.len();
    let overlaps =
        job_count > 1 && (plan.engine != Engine::Raftlab || (is_small && !has_resources));
    if overlaps && plan.engine == Engine::Raftlab {
        plan.threads = 1;
    }

    // The main properties come first if they take only seconds. One server comes next, because it finds the most bugs.
    let main_count = tasks.iter().filter(|task| task.main.is_some()).count();
    let mut worlds: Vec<_> = tasks
        .into_iter()
        .map(|task| Job::World(task.into()))
        .collect();
    let (together, alone) = if overlaps {
        worlds.splice(main_count..main_count, small_jobs);
        (worlds, Vec::new())
    } else {
        (small_jobs, worlds)
    };

    let run = Run {
        context,
        tier: args.tier,
        plan,
        dir: RunDir::create(context.common.dir.as_deref(), "run")?,
        is_brief,
        started: AtomicUsize::new(0),
        jobs: job_count,
        rows: Mutex::new(0),
    };
    let start = Instant::now();
    let mut done = run_until_decided(&together, true, |job| run.carry_out(job))?;
    done.extend(run_until_decided(&alone, false, |job| run.carry_out(job))?);

    let suite = run.collect(done, start);
    run.print(&suite, is_whole)?;
    context.finish_allowing(
        &run.dir,
        suite.json(&run.plan),
        suite.verdict(),
        args.allow_incomplete,
    )
}

/// Gives each main property its world, and moves these worlds to the front.
fn assign_main_checks(tasks: &mut [Task], tier: Tier) -> Result<(), Failure> {
    for (place, main) in MAIN_CHECKS.iter().enumerate() {
        let bounds = main.world(tier);
        let found = tasks
            .iter()
            .position(|task| task.setup.bounds.to_string() == bounds)
            .ok_or_else(|| Failure::internal(format!("the catalogue has no world `{bounds}`")))?;
        tasks[found].main = Some(main);
        tasks[place..=found].rotate_right(1);
    }
    Ok(())
}

/// Runs the jobs, in parallel if they may overlap, and returns their results in the order of the jobs.
///
/// The first violation, or field without a bound, stops all other jobs. Only its own result and those of the jobs that had
/// ended are returned. After Ctrl-C, the jobs that have not started are left out.
fn run_until_decided<J: Sync, R: Outcome + Send>(
    jobs: &[J],
    may_overlap: bool,
    run: impl Fn(&J) -> Result<R, Failure> + Sync,
) -> Result<Vec<R>, Failure> {
    let decides = |result: &R| result.verdict() == Verdict::Violated || result.is_endless();
    let attempt = |(position, job)| {
        if INTERRUPTED.load(Ordering::Relaxed) {
            return None;
        }

        let result = run(job);
        if result.as_ref().map_or(true, decides) {
            INTERRUPTED.store(true, Ordering::Relaxed);
        }
        Some(result.map(|result| (position, result)))
    };

    // `par_bridge` starts the jobs in their order, so those that find most come first.
    let numbered = jobs.iter().enumerate();
    let mut results: Vec<(usize, R)> = if may_overlap {
        numbered
            .par_bridge()
            .filter_map(attempt)
            .collect::<Result<_, _>>()?
    } else {
        numbered.filter_map(attempt).collect::<Result<_, _>>()?
    };
    results.sort_by_key(|(position, _)| *position);

    // If several jobs have ended the run at once, a violation says more than growth does.
    let violation = results
        .iter()
        .find(|(_, result)| result.verdict() == Verdict::Violated);
    let decisive = violation.or(results.iter().find(|(_, result)| result.is_endless()));
    if let Some(&(decisive, _)) = decisive {
        results.retain(|(position, result)| {
            *position == decisive || result.verdict() == Verdict::Verified
        });
    }
    Ok(results.into_iter().map(|(_, result)| result).collect())
}

impl Outcome for ServerResult {
    fn verdict(&self) -> Verdict {
        ServerResult::verdict(self)
    }

    fn is_endless(&self) -> bool {
        matches!(self.ending, Ending::Endless(_))
    }
}

impl Outcome for Done {
    fn verdict(&self) -> Verdict {
        match self {
            Done::Server(result) => result.verdict(),
            Done::Recount(recount) => recount.verdict(),
            Done::World(report, _) => report.verdict(),
        }
    }

    fn is_endless(&self) -> bool {
        match self {
            Done::Server(result) => result.is_endless(),
            Done::Recount(_) => false,
            Done::World(report, _) => report.result.as_ref().is_ok_and(|result| result.is_endless),
        }
    }
}

/// Returns the plan for searching this number of worlds.
fn plan(args: &RunArgs, seed: u64, worlds: usize) -> Result<Plan, Failure> {
    if args.bounds.unreduced && args.search.common.symmetry == Some(true) {
        return Err(Failure::usage(
            "--unreduced turns off symmetry reduction: remove it, or --symmetry on",
        ));
    }

    let mut plan = args.search.plan(seed, worlds)?;
    // In the deep tier, fingerprints are the default, because they take far less memory.
    if args.tier != Tier::Quick && !args.search.common.exact && plan.mode == Mode::Exact {
        plan.mode = Mode::Fingerprints { seed: 0 };
    }
    Ok(plan)
}

/// Returns the check of clusters with this name. For a mistyped name, the error also suggests the other names that
/// `check run` takes.
fn named(name: &str) -> Result<&'static Check, Failure> {
    catalogue::named(name).map_err(|_| {
        let checks = CHECKS.iter().map(|check| check.name);
        let properties = MAIN_CHECKS.each_ref().map(MainCheck::name);
        let others = properties
            .iter()
            .map(String::as_str)
            .chain([one_server::NAME, "all"]);
        Failure::usage(unknown("suite or property", name, others.chain(checks)))
    })
}

/// Returns the worlds to explore.
fn tasks(args: &RunArgs) -> Result<Vec<Task>, Failure> {
    let Some(name) = args.check.as_deref() else {
        return own_world(args);
    };

    if let Some(main) = MAIN_CHECKS.iter().find(|main| main.name() == name) {
        if args.world.is_some() {
            return Err(Failure::usage(format!(
                "`{name}` has only one world: remove --world"
            )));
        }
        // Every world is checked for all properties.
        if args.bounds != BoundsArgs::default() {
            return own_world(args);
        }
        let mut tasks = worlds_of(&CHECKS, args)?;
        assign_main_checks(&mut tasks, args.tier)?;
        tasks.retain(|task| task.main.is_some_and(|other| other.rule == main.rule));
        return Ok(tasks);
    }

    let suites = if name == "all" {
        &CHECKS[..]
    } else {
        std::slice::from_ref(named(name)?)
    };
    if args.world.is_none() || suites.len() > 1 {
        args.bounds.refuse_with(name)?;
    }
    worlds_of(suites, args)
}

/// Returns the one world that the bounds define.
fn own_world(args: &RunArgs) -> Result<Vec<Task>, Failure> {
    Ok(vec![Task {
        check: OWN_WORLD,
        world: None,
        position: 0,
        setup: Setup::new(args.bounds.world()?).with_situations(),
        main: None,
    }])
}

/// Returns the worlds of these suites that `--tier` and `--world` select.
fn worlds_of(suites: &'static [Check], args: &RunArgs) -> Result<Vec<Task>, Failure> {
    let mut tasks = Vec::new();
    for check in suites {
        let all = 1..=check.scopes(args.tier).len();
        for number in args.world.map_or(all, |wanted| wanted..=wanted) {
            let mut setup = check.world(args.tier, number)?.setup();
            setup.bounds = args.bounds.over(&setup.bounds)?;

            // The witnesses were chosen for the original bounds.
            if args.bounds.are_given() {
                setup.witnesses.clear();
            }
            tasks.push(Task {
                check,
                world: Some(number),
                position: tasks.len(),
                setup: setup.with_situations(),
                main: None,
            });
        }
    }
    Ok(tasks)
}

impl Task {
    /// Returns the command that explores this world again. `flags` are the typed ones.
    fn rerun(&self, flags: &str) -> String {
        match self.world {
            Some(number) => format!("check run {} --world {number}{flags}", self.check.name),
            None => format!("check run{flags}"),
        }
    }
}

impl Run<'_> {
    fn carry_out(&self, job: &Job) -> Result<Done, Failure> {
        let number = self.started.fetch_add(1, Ordering::Relaxed) + 1;
        let position = format!("{number} of {}", self.jobs);
        let console = &self.context.console;

        match job {
            Job::Server(check) => {
                console.progress(|| format!("{position} · one server · {check}"));
                check.run(None, &self.on_one_thread()).map(Done::Server)
            }
            Job::Recount => {
                console.progress(|| format!("{position} · stateright's own checker"));
                Recount::run(&self.on_one_thread()).map(Done::Recount)
            }
            Job::World(task) => {
                let report = self.explore(task, &position)?;
                let main = match (task.main, &report.result) {
                    (Some(main), Ok(world)) if report.verdict() == Verdict::Verified => {
                        console.progress(|| format!("{position} · without {}", main.rule));
                        Some(self.refute(main, world)?.into())
                    }
                    _ => None,
                };
                Ok(Done::World(report.into(), main))
            }
        }
    }

    fn on_one_thread(&self) -> Plan {
        Plan {
            threads: 1,
            ..self.plan.clone()
        }
    }

    /// Searches for a counterexample without the rule of a main property that holds in `world`, and prints its row.
    fn refute(
        &self,
        main: &'static MainCheck,
        world: &SearchResult,
    ) -> Result<MainResult, Failure> {
        // The deep tier has time for a second opinion.
        let engine = match self.tier {
            Tier::Quick => Engine::Raftlab,
            Tier::Deep => Engine::StaterightBfs,
        };
        let refutation = main.refute(
            &world.setup.bounds,
            &Plan {
                engine,
                ..self.on_one_thread()
            },
        )?;
        let result = MainResult::new(main, world, engine, &refutation);

        // Another job may have ended this one, and then its violation is what matters.
        if result.verdict != Verdict::Incomplete {
            self.print_row(&result);
        }
        Ok(result)
    }

    /// Prints the row of a main property. The first row brings the heading, and the last one the faults of all.
    fn print_row(&self, result: &MainResult) {
        let show = |text: &str| self.context.print(WriteOut::Table, text);
        let mut rows = self.rows.lock();
        *rows += 1;

        if *rows == 1 {
            show(HEADING);
        }
        show(&result.row(&report::mark(result.verdict, &self.context.console)));
        if *rows == MAIN_CHECKS.len() {
            show(FAULTS);
        }
    }

    /// Explores one world. `position` says which of the jobs it is.
    fn explore(&self, task: &Task, position: &str) -> Result<WorldReport, Failure> {
        let Task { check, setup, .. } = task;
        let show = |progress: &Progress| {
            let line = || format!("{position} · {} · {}", check.name, describe(progress));
            self.context.console.progress(line);
        };
        let result = search(check.name, setup.clone(), &self.plan, &show);

        // An internal error becomes the verdict of this world, and the run goes on. Any other failure would also end
        // the next search, so it ends the run.
        if let Err(failure) = &result
            && failure.exit != exit::INTERNAL
        {
            return Err(failure.clone());
        }

        let rerun = task.rerun(&self.context.flags);
        let mut trace = None;
        if let Ok(result) = &result
            && let Some(violation) = &result.violation
        {
            trace = Some(self.save(task, violation, &rerun)?);
        }

        Ok(WorldReport {
            check,
            position: task.position,
            bounds: setup.bounds.clone(),
            result,
            trace,
            rerun,
        })
    }

    /// Saves a counterexample as a page and as a trace, and returns the path of the trace.
    fn save(&self, task: &Task, violation: &Violation, rerun: &str) -> Result<PathBuf, Failure> {
        let trace = Trace::new(NO_RULE, violation, &task.setup.bounds, rerun)?;
        let page = page_within(trace.stream(&violation.execution), BYTES_MAX);

        let stem = format!("{}-{}", task.check.name, task.world.unwrap_or(1));
        self.dir.write(&format!("{stem}.html"), &page)?;
        self.dir.write(&format!("{stem}.trace"), &trace.to_string())
    }

    /// Sorts the results of the jobs, which began at `start`, by their kind.
    fn collect(&self, done: Vec<Done>, start: Instant) -> Suite {
        let mut suite = Suite {
            tier: self.tier,
            worlds: Vec::new(),
            servers: Vec::new(),
            main: Vec::new(),
            recount: None,
            is_cut_short: done.len() < self.jobs,
            seconds: start.elapsed().as_secs_f64(),
        };

        for result in done {
            match result {
                Done::Server(result) => suite.servers.push(result),
                Done::Recount(recount) => suite.recount = Some(recount),
                Done::World(report, main) => {
                    suite.worlds.push(*report);
                    suite.main.extend(main.map(|main| *main));
                }
            }
        }
        suite.worlds.sort_by_key(|report| report.position);
        suite
    }

    /// Prints the results, and saves the page. Of a whole run, only problems and the summary are printed, unless the
    /// output is verbose.
    fn print(&self, suite: &Suite, is_whole: bool) -> Result<(), Failure> {
        let context = self.context;
        let console = &context.console;
        let show = |text: &str| context.print(WriteOut::Table, text);
        let is_problem = |verdict| !matches!(verdict, Verdict::Verified | Verdict::Incomplete);

        if *self.rows.lock() > 0 {
            show("\n");
        }
        for result in &suite.servers {
            if !self.is_brief || is_problem(result.verdict()) || result.is_endless() {
                show(&report::one_server::text(result, console));
            }
            context.print(WriteOut::Simple, &report::one_server::line(result));
        }

        let detail = match context.common.verbose {
            0 if self.is_brief => Detail::Problems,
            0 => Detail::Usual,
            _ => Detail::Verbose,
        };
        for report in &suite.worlds {
            if !self.is_brief || is_problem(report.verdict()) {
                show(&report.text(&self.plan, detail, console));
                if context.common.verbose > 0 {
                    show(&report.tables());
                }
                show("\n");
            } else if !is_whole {
                show(&report.brief(console));
            }
            context.print(WriteOut::Simple, &report.line());
        }

        if self.jobs > 1 {
            if context.common.verbose > 0 {
                show(&suite.table());
            }
            if context.common.verbose > 0 && is_whole {
                show(&fit(&(suite.limits().join("\n") + "\n\n")));
            }
            show(&suite.summary(console));
        }

        let page = self.dir.write("index.html", &suite.page())?;
        console.note(&format!("report  {}", page.display()));
        if is_whole && suite.verdict() == Verdict::Verified {
            console.note("next    check weaken one-vote-per-term   see how a property fails");
            console.note("        check run --help                 search with your own bounds");
        }
        if is_whole && suite.has_only_outgrown_the_state_limit() {
            console.note("next    check run all   search again without a limit on states");
        }
        Ok(())
    }
}
