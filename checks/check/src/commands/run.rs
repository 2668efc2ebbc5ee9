//! `check` and `check run`: explores the worlds of the catalogue.

use std::sync::atomic::Ordering;
use std::time::Instant;

use raftlab_checker::catalogue::{self, CHECKS, Check, Tier};
use raftlab_checker::search::{Engine, INTERRUPTED, Plan, search};
use raftlab_checker::trace::{NO_RULE, Trace};
use raftlab_cli::WriteOut;
use raftlab_cli::console::fit;
use raftlab_cli::rundir::RunDir;
use raftlab_explorer::Mode;
use raftlab_model::Setup;
use raftlab_units::format::{float, grouped};
use raftlab_units::{Failure, exit};
use raftlab_viewer::{BYTES_MAX, Verdict, page_within};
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
    let (checks, worlds) = (
        CHECKS.len(),
        CHECKS.iter().flat_map(|check| check.quick).count(),
    );
    let welcome = format!(
        "Exploring every state that small Raft clusters can reach: {checks} checks, {worlds} worlds.\n\
         A world is a cluster with limits, such as 3 servers, 2 terms and 1 crash.\n\
         This takes two to three minutes. Ctrl-C stops and shows the results so far.\n\n"
    );
    context.print(WriteOut::Table, &welcome);
    let exit = run(
        &RunArgs {
            check: "all".into(),
            ..RunArgs::default()
        },
        context,
    )?;
    context
        .console
        .note("next    `check weaken persist-vote` disables a rule, and shows what breaks");
    Ok(exit)
}

/// Runs one check or all of them, optionally with other bounds.
pub(super) fn run(args: &RunArgs, context: &Context) -> Result<u8, Failure> {
    let (
        Context {
            common, console, ..
        },
        tasks,
    ) = (context, tasks(args)?);
    for task in &tasks {
        context.warn_if_trivial(&task.setup.bounds);
    }
    if args.bounds.unreduced && args.search.common.symmetry == Some(true) {
        return Err(Failure::usage(
            "--unreduced turns off symmetry reduction: remove it, or --symmetry on",
        ));
    }
    let mut plan = args.search.plan(context.seed, tasks.len())?;
    // With whole states, the largest deep world needs 4.5 GiB.
    if args.tier != Tier::Quick && !args.search.common.exact && plan.mode == Mode::Exact {
        plan.mode = Mode::Fingerprints { seed: 0 };
    }
    // stateright's engines search several worlds at once, which would mix up the lines of a brief output.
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

    // The rows of one server have bounds of their own.
    let is_whole =
        args.check == "all" && args.world.is_none() && args.bounds == BoundsArgs::default();
    let has_rows = is_whole && args.tier != Tier::Long && run.plan.engine == Engine::Explorer;
    let (worlds, rows) = if has_rows {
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
    context.finish(
        &run.dir,
        suite.json(&run.plan),
        suite.verdict(),
        args.search.allow_incomplete,
    )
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
        let (scopes, mut known) = (check.scopes(args.tier), Vec::new());
        let is_small = args.tier == Tier::Quick || args.tier == Tier::Deep && check.is_generated();
        let is_small = is_small && args.bounds == BoundsArgs::default();
        let needed = args.world.or((checks.len() == 1).then_some(1));
        needed
            .map(|world| check.world(args.tier, world))
            .transpose()?;
        for (world, scope) in (1..)
            .zip(scopes)
            .filter(|(world, _)| args.world.is_none_or(|wanted| wanted == *world))
        {
            let bounds = args.bounds.over(&scope.bounds())?;
            if !known.contains(&(bounds.clone(), scope.liveness)) {
                known.push((bounds.clone(), scope.liveness));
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
    }
    Ok(tasks)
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

        let mark = mark(RowReport::worst(&rows), &self.context.console);
        self.context.print(
            WriteOut::Table,
            &fit(&format!("{mark} {:13}  {ONE_SERVER}\n", "steps")),
        );
        Ok((worlds, rows))
    }

    /// Explores the worlds while one more thread searches the default rows. Each world leaves a core idle for a while.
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
        // The explorer uses all cores for each world. stateright's engines gain little from a second thread.
        if self.plan.engine == Engine::Explorer {
            return self.explore_in_order(tasks);
        }
        let explore = |task: &Task| {
            self.explore(task, task.check.name)
                .inspect(|report| self.print(report))
        };
        tasks.par_iter().map(explore).collect()
    }

    /// Explores one check after another, and prints the results in order.
    fn explore_in_order(&self, tasks: &[Task]) -> Result<Vec<WorldReport>, Failure> {
        let (start, mut reports) = (Instant::now(), Vec::new());
        for worlds in tasks.chunk_by(|one, next| one.check.name == next.check.name) {
            let Check { name, explores, .. } = worlds[0].check;
            // Each search may use all memory, so only small ones overlap.
            for part in worlds.chunks(if self.overlaps && worlds[0].is_small {
                OVERLAP_MAX
            } else {
                1
            }) {
                let (done, all) = (reports.len() as u64, tasks.len() as u64);
                // An estimate from the time that the other worlds took.
                let left = start.elapsed().as_secs_f64() / float(done) * float(all - done);
                let left = if done < 5 {
                    String::new()
                } else {
                    format!(" · about {left:.0} s left")
                };
                let label = format!("{} of {all} · {name}{left} ·", done + 1);
                let explored = part
                    .par_iter()
                    .with_max_len(1)
                    .map(|task| self.explore(task, &label));
                for report in explored.collect::<Result<Vec<_>, _>>()? {
                    self.print(&report);
                    reports.push(report);
                }
            }
            if self.is_brief {
                let mark = mark(
                    WorldReport::worst(&reports[reports.len() - worlds.len()..]),
                    &self.context.console,
                );
                self.context.print(
                    WriteOut::Table,
                    &fit(&format!("{mark} {name:13}  {explores}\n")),
                );
            }
        }
        Ok(reports)
    }

    /// Explores one world. `label` starts its progress line.
    fn explore(
        &self,
        Task {
            check,
            world,
            setup,
            ..
        }: &Task,
        label: &str,
    ) -> Result<WorldReport, Failure> {
        let Context { console, flags, .. } = self.context;
        let result = search(check.name, setup.clone(), &self.plan, &|progress| {
            let states = || format!("{} states", grouped(progress.states));
            console.progress(|| {
                format!(
                    "{label} {}",
                    if self.is_brief {
                        states()
                    } else {
                        describe(progress)
                    }
                )
            });
        });
        // A bug is a verdict about this world. Any other failure would also end the next search.
        if let Some(failure) = result
            .as_ref()
            .err()
            .filter(|failure| failure.exit != exit::INTERNAL)
        {
            return Err(failure.clone());
        }
        let rerun = format!("check run {} --world {world}{flags}", check.name);
        let mut report = WorldReport {
            check,
            bounds: setup.bounds.to_string(),
            result,
            trace: None,
            rerun,
        };
        if let Some(violation) = report
            .result
            .iter()
            .find_map(|result| result.violation.as_ref())
        {
            let (name, trace) = (
                check.name,
                Trace::new(NO_RULE, violation, &setup.bounds, &report.rerun)?,
            );
            self.dir.write(
                &format!("{name}-{world}.html"),
                &page_within(trace.stream(&violation.execution), BYTES_MAX),
            )?;
            report.trace = Some(
                self.dir
                    .write(&format!("{name}-{world}.trace"), &trace.to_string())?,
            );
        }
        Ok(report)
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
            self.context.print(
                WriteOut::Table,
                &(report.text(&self.plan, self.is_brief, console) + &tables + "\n"),
            );
        }
        self.context.print(WriteOut::Simple, &report.line());
    }
}
