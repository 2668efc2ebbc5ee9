//! `check` and `check run`: explores the worlds of the catalogue.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use raftlab_checker::catalogue::{self, CHECKS, Check, Tier};
use raftlab_checker::search::{Engine, INTERRUPTED, Plan, Violation, search};
use raftlab_checker::trace::{NO_RULE, Trace};
use raftlab_cli::WriteOut;
use raftlab_cli::console::fit;
use raftlab_cli::rundir::RunDir;
use raftlab_explorer::{Mode, Progress};
use raftlab_model::Setup;
use raftlab_units::format::{float, grouped};
use raftlab_units::{Failure, Verdict, exit};
use raftlab_viewer::{BYTES_MAX, page_within};
use rayon::prelude::*;

use super::Context;
use super::steps::{self, Output, RowReport};
use crate::cli::{BoundsArgs, RunArgs};
use crate::report::{ONE_SERVER, Suite, WorldReport, describe, mark};

/// Maximum number of worlds that are searched before their results are printed.
const OVERLAP_MAX: usize = 20;

/// One world to explore.
struct Task {
    check: &'static Check,
    /// Position in the check's list of worlds, counted from 1.
    world: usize,
    setup: Setup,
    /// True if the search is known to need little memory.
    is_small: bool,
}

/// Everything that the searches of one command share.
struct Run<'a> {
    context: &'a Context,
    plan: Plan,
    dir: RunDir,
    /// True to print one line per check, and details only for problems.
    is_brief: bool,
    /// True to search several small worlds at once. Each keeps only one thread busy.
    overlaps: bool,
}

/// Runs all checks in their quick worlds.
pub(super) fn suite(context: &Context) -> Result<u8, Failure> {
    let checks = CHECKS.len();
    let worlds = CHECKS.iter().flat_map(|check| check.quick).count();
    let welcome = format!(
        "Exploring every state that small Raft clusters can reach: {checks} checks, {worlds} worlds.\n\
         A world is a cluster with limits, such as 3 servers, 2 terms and 1 crash.\n\
         This takes two to four minutes. Ctrl-C stops and shows the results so far.\n\n"
    );
    context.print(WriteOut::Table, &welcome);

    let args = RunArgs {
        check: "all".into(),
        ..RunArgs::default()
    };
    let exit = run(&args, context)?;

    context
        .console
        .note("next    `check weaken persist-vote` disables a rule, and shows what breaks");
    Ok(exit)
}

/// Runs one check or all of them, optionally with other bounds.
pub(super) fn run(args: &RunArgs, context: &Context) -> Result<u8, Failure> {
    let Context {
        common, console, ..
    } = context;
    let tasks = tasks(args)?;
    for task in &tasks {
        context.warn_if_trivial(&task.setup.bounds);
    }
    let plan = plan(args, context.seed, tasks.len())?;

    // Only the explorer has a brief output: stateright's engines search several worlds at once, which would mix up its
    // lines.
    let is_brief = tasks.len() > 1 && common.verbose == 0 && plan.engine == Engine::Explorer;
    let overlaps =
        is_brief && args.search.threads.is_none() && args.search.common.max_memory.is_none();
    let run = Run {
        context,
        plan,
        dir: RunDir::create(common.out.as_deref(), "run")?,
        is_brief,
        overlaps,
    };
    let start = Instant::now();

    // `check steps` has bounds of its own, so it joins only a run of everything with the default bounds.
    let is_whole =
        args.check == "all" && args.world.is_none() && args.bounds == BoundsArgs::default();
    let includes_steps = is_whole && run.plan.engine == Engine::Explorer;
    let (worlds, rows) = if includes_steps {
        run.explore_with_rows(&tasks, args.tier)?
    } else {
        (run.explore_all(&tasks)?, Vec::new())
    };

    let suite = Suite {
        worlds,
        rows,
        seconds: start.elapsed().as_secs_f64(),
    };
    let page = run.dir.write("index.html", &suite.page())?;
    if tasks.len() > 1 {
        let table = if common.verbose > 0 {
            suite.table()
        } else {
            String::new()
        };
        context.print(WriteOut::Table, &(table + &suite.summary(console)));
    }
    console.note(&format!("report  {}", page.display()));
    context.finish_allowing(
        &run.dir,
        suite.json(&run.plan),
        suite.verdict(),
        args.search.allow_incomplete,
    )
}

/// Returns the plan for searching this number of worlds.
fn plan(args: &RunArgs, seed: u64, worlds: usize) -> Result<Plan, Failure> {
    if args.bounds.unreduced && args.search.common.symmetry == Some(true) {
        return Err(Failure::usage(
            "--unreduced turns off symmetry reduction: remove it, or --symmetry on",
        ));
    }

    let mut plan = args.search.plan(seed, worlds)?;
    // Beyond the quick tier, fingerprints are the default: with whole states, the largest deep world needs 4.5 GiB.
    if args.tier != Tier::Quick && !args.search.common.exact && plan.mode == Mode::Exact {
        plan.mode = Mode::Fingerprints { seed: 0 };
    }
    Ok(plan)
}

/// Returns the worlds to explore, with the given bounds applied. Worlds that become equal are explored only once.
fn tasks(args: &RunArgs) -> Result<Vec<Task>, Failure> {
    let checks = if args.check == "all" {
        &CHECKS[..]
    } else {
        std::slice::from_ref(catalogue::named(&args.check)?)
    };

    let mut tasks = Vec::new();
    for check in checks {
        // `Check::world` is called only for its error, which says which worlds exist.
        if let Some(wanted) = args.world {
            check.world(args.tier, wanted)?;
        } else if checks.len() == 1 {
            // A check that was asked for by name must have at least one world in this tier.
            let first_world = 1;
            check.world(args.tier, first_world)?;
        }

        let has_small_worlds =
            args.tier == Tier::Quick || (args.tier == Tier::Deep && check.is_generated());
        let is_small = has_small_worlds && args.bounds == BoundsArgs::default();

        let mut seen = Vec::new();
        for (world, scope) in (1..).zip(check.scopes(args.tier)) {
            if args.world.is_some_and(|wanted| wanted != world) {
                continue;
            }
            let bounds = args.bounds.over(&scope.bounds())?;
            let key = (bounds.clone(), scope.liveness);
            if seen.contains(&key) {
                continue;
            }

            seen.push(key);
            tasks.push(Task {
                check,
                world,
                setup: Setup {
                    bounds,
                    ..scope.setup()
                },
                is_small,
            });
        }
    }
    Ok(tasks)
}

/// Returns the end of a progress line, with an estimate from the time that the worlds so far took.
fn time_left(elapsed: Duration, done: u64, all: u64) -> String {
    if done < 5 {
        return String::new();
    }
    let seconds = elapsed.as_secs_f64() / float(done) * float(all - done);
    format!(" · about {seconds:.0} s left")
}

impl Run<'_> {
    /// Explores the worlds, and searches the rows of `check steps`.
    fn explore_with_rows(
        &self,
        tasks: &[Task],
        tier: Tier,
    ) -> Result<(Vec<WorldReport>, Vec<RowReport>), Failure> {
        let output = if self.is_brief {
            Output::Brief(self.context)
        } else {
            Output::Full(self.context)
        };
        let (worlds, rows) = if self.overlaps && tier == Tier::Quick {
            self.explore_beside_rows(tasks, output)?
        } else {
            let worlds = self.explore_all(tasks)?;
            (worlds, steps::search(tier, None, &self.plan, output)?)
        };

        self.print_check("steps", ONE_SERVER, RowReport::worst(&rows));
        Ok((worlds, rows))
    }

    /// Explores the worlds while one more thread searches the quick rows of `check steps`. That saves time, because the
    /// search of each world leaves a core idle for a while.
    fn explore_beside_rows(
        &self,
        tasks: &[Task],
        output: Output,
    ) -> Result<(Vec<WorldReport>, Vec<RowReport>), Failure> {
        let plan = Plan {
            threads: 1,
            ..self.plan.clone()
        };
        std::thread::scope(|scope| {
            let searching = scope.spawn(|| steps::search(Tier::Quick, None, &plan, Output::Silent));
            let worlds = self.explore_all(tasks)?;

            let rows = searching
                .join()
                .expect("the search catches panics of the core")?;
            for row in &rows {
                output.row(row);
            }
            Ok((worlds, rows))
        })
    }

    fn explore_all(&self, tasks: &[Task]) -> Result<Vec<WorldReport>, Failure> {
        // The explorer uses all cores for each world, so it takes the worlds in order. stateright's engines gain little
        // from a second thread, so they search several worlds in parallel.
        if self.plan.engine == Engine::Explorer {
            return self.explore_in_order(tasks);
        }

        let explore = |task: &Task| {
            let report = self.explore(task, task.check.name)?;
            self.print(&report);
            Ok(report)
        };
        tasks.par_iter().map(explore).collect()
    }

    /// Explores one check after another, and prints the results in order.
    fn explore_in_order(&self, tasks: &[Task]) -> Result<Vec<WorldReport>, Failure> {
        let start = Instant::now();
        let all = tasks.len() as u64;
        let mut reports = Vec::new();

        // Large worlds differ so much in size that one says nothing about the time of the next.
        let can_estimate = tasks.iter().all(|task| task.is_small);

        for worlds in tasks.chunk_by(|task, next| task.check.name == next.check.name) {
            let Check { name, explores, .. } = worlds[0].check;
            let first_report = reports.len();

            // Each search may use all memory, so several run at once only if they are known to be small.
            let at_once = if self.overlaps && worlds[0].is_small {
                OVERLAP_MAX
            } else {
                1
            };
            for batch in worlds.chunks(at_once) {
                let done = reports.len() as u64;
                let estimate = if can_estimate {
                    time_left(start.elapsed(), done, all)
                } else {
                    String::new()
                };
                let label = format!("{} of {all} · {name}{estimate} ·", done + 1);
                let explored = batch
                    .par_iter()
                    .with_max_len(1)
                    .map(|task| self.explore(task, &label));
                for report in explored.collect::<Result<Vec<_>, _>>()? {
                    self.print(&report);
                    reports.push(report);
                }
            }

            if self.is_brief {
                self.print_check(name, explores, WorldReport::worst(&reports[first_report..]));
            }
        }
        Ok(reports)
    }

    /// Explores one world. `label` starts its progress line.
    fn explore(&self, task: &Task, label: &str) -> Result<WorldReport, Failure> {
        let Task { check, setup, .. } = task;
        let result = search(check.name, setup.clone(), &self.plan, &|progress| {
            self.show_progress(label, progress);
        });

        // An internal error becomes the verdict of this world, and the run goes on. Any other failure would also end
        // the next search, so it ends the run.
        if let Err(failure) = &result
            && failure.exit != exit::INTERNAL
        {
            return Err(failure.clone());
        }

        let flags = &self.context.flags;
        let rerun = format!("check run {} --world {}{flags}", check.name, task.world);
        let mut trace = None;
        if let Ok(result) = &result
            && let Some(violation) = &result.violation
        {
            trace = Some(self.save(task, violation, &rerun)?);
        }

        Ok(WorldReport {
            check,
            bounds: setup.bounds.to_string(),
            result,
            trace,
            rerun,
        })
    }

    /// Saves a counterexample as a page and as a trace, and returns the path of the trace.
    fn save(&self, task: &Task, violation: &Violation, rerun: &str) -> Result<PathBuf, Failure> {
        let trace = Trace::new(NO_RULE, violation, &task.setup.bounds, rerun)?;
        let page = page_within(trace.stream(&violation.execution), BYTES_MAX);

        let stem = format!("{}-{}", task.check.name, task.world);
        self.dir.write(&format!("{stem}.html"), &page)?;
        self.dir.write(&format!("{stem}.trace"), &trace.to_string())
    }

    fn show_progress(&self, label: &str, progress: &Progress) {
        self.context.console.progress(|| {
            if self.is_brief {
                format!("{label} {} states", grouped(progress.states))
            } else {
                format!("{label} {}", describe(progress))
            }
        });
    }

    /// Prints the line that sums up a check.
    fn print_check(&self, name: &str, explores: &str, verdict: Verdict) {
        let mark = mark(verdict, &self.context.console);
        let line = format!("{mark} {name:13}  {explores}\n");
        self.context.print(WriteOut::Table, &fit(&line));
    }

    fn print(&self, report: &WorldReport) {
        let Context {
            common, console, ..
        } = self.context;
        // After Ctrl-C, the remaining worlds end at once. They count as incomplete, but need no output.
        let is_problem = !matches!(report.verdict(), Verdict::Verified | Verdict::Incomplete);
        if !self.is_brief || (is_problem && !INTERRUPTED.load(Ordering::Relaxed)) {
            let tables = if common.verbose > 0 {
                report.tables()
            } else {
                String::new()
            };
            let text = report.text(&self.plan, self.is_brief, console);
            self.context
                .print(WriteOut::Table, &format!("{text}{tables}\n"));
        }
        self.context.print(WriteOut::Simple, &report.line());
    }
}
