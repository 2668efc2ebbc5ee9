//! `check` and `check run`: searches the worlds of a [`Search`]. A run of all suites also tests one server, finds a
//! counterexample of each main property, lets stateright check these properties, too, and samples random worlds.

mod damage;
mod one_server;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use raftlab_actors::{Bounds, Setup};
use raftlab_common::{Failure, Verdict, exit};
use raftlab_engine::Progress;
use raftlab_suites::catalogue::{Suite, Tier};
use raftlab_suites::guided::Covered;
use raftlab_suites::main_checks::{MAIN_CHECKS, MainCheck};
use raftlab_suites::one_server::{ServerCheck, ServerResult};
use raftlab_suites::samples::{SAMPLES, Sample};
use raftlab_suites::search::{
    Cancellation, Engine, Plan, SearchResult, Watch, catching_panics, search,
};
use raftlab_suites::second_opinion::SecondOpinion;
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::labeled_command;
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::{PAGE, REPORT};
use raftlab_traces::execution::Violation;
use raftlab_traces::trace::{NO_RULE, Trace};
use raftlab_viewer::{BYTES_MAX, page_within};
use rayon::prelude::*;

use self::damage::{BrokenInvariant, DamageReport};
use super::Context;
use crate::cli::{CommandLine, RunArgs};
use crate::report::{
    self, Detail, FAULTS, HEADING, MainResult, RunReport, SampleReport, WorldReport, describe,
};
use crate::search::{ALL, ONE_SERVER, Search, World, can_show};

/// The suite of a world that is not from the catalogue.
const OWN_WORLD: &Suite = &Suite {
    name: "custom",
    explores: "the world of the given bounds",
    why: "a safety property is violated",
    quick: &[],
    deep: &[],
};

/// Number of states at which `check` without arguments leaves a world unfinished, and goes on with the others. No world
/// of the quick tier has a quarter as many, but an edit of the core can make them many times larger, or endless.
const QUICK_STATES_MAX: u64 = 2_000_000;

/// Number of states at which a run of several worlds gives up on the separate search of one. That search uses few
/// reductions, so most worlds would take minutes.
const SEPARATE_STATES_MAX: u64 = 100_000;

/// One piece of work of a run.
#[derive(Clone, Copy)]
enum Job {
    Server(ServerCheck),
    SecondOpinion(&'static MainCheck),
    /// A guided search: one of the samples, or else that of `--random`.
    Sample(Option<&'static Sample>),
    /// The world at this position in the search, and the main property that it shows to hold.
    World(usize, Option<&'static MainCheck>),
}

/// The result of a [`Job`].
enum Done {
    Server(ServerResult),
    SecondOpinion(SecondOpinion),
    Sample(Box<SampleReport>),
    World(Box<WorldReport>),
}

/// The result of a check that can end a run.
trait Outcome {
    fn verdict(&self) -> Verdict;

    /// Returns whether the search was stopped because a field of the state keeps growing, so that it would never end.
    fn is_endless(&self) -> bool {
        false
    }
}

/// Everything that the jobs of one command share.
struct Run<'a> {
    context: &'a Context,
    search: Search,
    dir: RunDir,
    /// True if all suites run as they are, with the jobs that belong to no world.
    is_whole: bool,
    /// Number of jobs that have started, and of all.
    started: AtomicUsize,
    jobs: usize,
    /// True once a world has shown what the disabled rule protects.
    is_rule_noticed: AtomicBool,
    /// Results of the main properties so far, in the order of [`MAIN_CHECKS`].
    rows: Mutex<[Option<MainResult>; MAIN_CHECKS.len()]>,
}

/// Runs all suites of the quick tier.
pub(super) fn suite(skips_damage: bool, context: &Context) -> Result<u8, Failure> {
    context
        .console
        .note("Checking the Raft core takes about a minute. Ctrl-C shows the results so far.\n");

    let mut search = context.search(&CommandLine::new("run", Some(ALL)))?;
    search.plan.max_states = Some(QUICK_STATES_MAX);
    let allows_incomplete = false;
    search_worlds(search, allows_incomplete, skips_damage, context)
}

/// Runs the search of the command line, or the tests of one server.
pub(super) fn run(args: &RunArgs, context: &Context) -> Result<u8, Failure> {
    if let Some(time) = args.method.timeout {
        context.cancellation.cancel_after(time);
    }
    if args.start.name.as_deref() == Some(ONE_SERVER) {
        return one_server::run(args, context);
    }

    let search = context.search(&context.line)?;
    search_worlds(
        search,
        args.allow_incomplete,
        args.no_damage_search,
        context,
    )
}

/// Runs all jobs of a search, prints the results, and returns the exit code.
fn search_worlds(
    mut search: Search,
    allows_incomplete: bool,
    skips_damage: bool,
    context: &Context,
) -> Result<u8, Failure> {
    // An unmodified run of all suites has extra jobs: the tests of one server, and searches that compare our engine
    // with stateright's. Their bounds and properties are fixed, so they would ignore the user's changes.
    let is_whole = search.line.name.as_deref() == Some(ALL) && is_standard(&search);
    let jobs = jobs(&search, is_whole)?;

    // The extra jobs always run in parallel. If the worlds do so too, our engine gets one thread per world.
    let are_worlds_parallel = should_search_in_parallel(&search);
    let (parallel, sequential): (Vec<_>, Vec<_>) = jobs
        .iter()
        .partition(|job| are_worlds_parallel || !matches!(job, Job::World(..)));
    if are_worlds_parallel && search.plan.engine == Engine::Raftlab {
        search.plan.threads = 1;
    }

    // Some properties need a separate search with fewer reductions. Limit its size, or most worlds would take minutes.
    if search.worlds.len() > 1 && !search.line.has("max-states") {
        search.plan.separate_states_max = Some(SEPARATE_STATES_MAX);
    }

    let run = Run {
        context,
        search,
        dir: RunDir::create(context.common.dir.as_deref(), "run", &[REPORT, PAGE])?,
        is_whole,
        started: AtomicUsize::new(0),
        jobs: jobs.len(),
        is_rule_noticed: AtomicBool::new(false),
        rows: Mutex::default(),
    };
    let start = Instant::now();

    let cancellation = &run.search.plan.cancellation;
    let carry_out = |job: &Job| run.carry_out(*job);
    let mut done = run_until_decided(&parallel, true, cancellation, carry_out)?;
    done.extend(run_until_decided(
        &sequential,
        false,
        cancellation,
        carry_out,
    )?);

    let results = run.collect(done, start);
    run.print_results(&results);

    // If only an internal invariant is broken, a second search looks for damage: a violation that clients would notice.
    let settings = damage::Settings {
        context,
        dir: &run.dir,
        search: &run.search,
        is_skipped: skips_damage,
    };
    let invariant = BrokenInvariant::among(&results.servers, results.violation());
    let damage = invariant
        .map(|invariant| invariant.search_for_damage(&settings))
        .transpose()?;
    run.print_verdict(&results, damage.as_ref())?;

    let mut json = results.json();
    json["damage"] = damage.map(|damage| damage.json).into();
    context.finish_allowing(&run.dir, json, results.verdict(), allows_incomplete)
}

/// Returns whether our own engine searches exhaustively, with the usual bounds, rules and properties of each world.
fn is_standard(search: &Search) -> bool {
    let uses_own_engine = search.plan.engine == Engine::Raftlab;
    let is_unchanged =
        !search.has_own_bounds() && search.without.is_none() && search.properties.is_empty();
    uses_own_engine && is_unchanged
}

/// Returns whether to search several worlds at once. That pays for small worlds, which keep only one thread busy, and
/// with stateright's engines, which use one thread by default. A large world needs all threads and all memory.
fn should_search_in_parallel(search: &Search) -> bool {
    // With one of these options, the user expects a search that needs more resources.
    let expects_large = ["threads", "max-memory", "unreduced"]
        .iter()
        .any(|option| search.line.has(option));
    let are_small = is_standard(search) && search.tier == Tier::Quick && !expects_large;
    search.worlds.len() > 1 && (are_small || search.plan.engine != Engine::Raftlab)
}

/// Returns the jobs of a run, in the order in which they start.
fn jobs(search: &Search, is_whole: bool) -> Result<Vec<Job>, Failure> {
    let mut others: Vec<_> = (0..search.worlds.len()).collect();
    let mut jobs = Vec::new();

    // The main properties come first, so that their rows appear soon. One server comes next, because it finds the most bugs.
    if is_whole {
        for main in &MAIN_CHECKS {
            let bounds = main.world(search.tier);
            let has_bounds = |world: &World| world.setup.bounds.to_string() == bounds;
            let position = search.worlds.iter().position(has_bounds);
            let position = position.ok_or_else(|| {
                Failure::internal(format!("the catalogue has no world `{bounds}`"))
            })?;

            others.retain(|other| *other != position);
            jobs.push(Job::World(position, Some(main)));
        }
        jobs.extend(ServerCheck::all(search.tier).into_iter().map(Job::Server));
        jobs.extend(MAIN_CHECKS.iter().map(Job::SecondOpinion));
        jobs.extend(SAMPLES.iter().map(Some).map(Job::Sample));
    }
    if search.is_random() {
        jobs.push(Job::Sample(None));
    }

    jobs.extend(
        others
            .into_iter()
            .map(|position| Job::World(position, None)),
    );
    Ok(jobs)
}

/// Runs the jobs, in parallel if they may overlap, and returns their results in the order of the jobs.
///
/// A job decides the run if it finds a violation, or if its search [would never end](Outcome::is_endless). The other
/// jobs are then stopped through their `cancellation`, and their unfinished results are dropped. After Ctrl-C, the jobs
/// that have not started are left out.
fn run_until_decided<J: Sync, R: Outcome + Send>(
    jobs: &[J],
    may_overlap: bool,
    cancellation: &Cancellation,
    run: impl Fn(&J) -> Result<R, Failure> + Sync,
) -> Result<Vec<R>, Failure> {
    let decides = |result: &R| result.verdict() == Verdict::Violated || result.is_endless();
    let attempt = |(position, job)| {
        if cancellation.is_cancelled() {
            return None;
        }

        let result = catching_panics(|| run(job));
        if result.is_err() || result.as_ref().is_ok_and(decides) {
            cancellation.cancel();
        }
        Some(result.map(|result| (position, result)))
    };

    // `par_bridge` starts the jobs in their order, unlike `par_iter`, but returns the results in any order.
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
    drop_cut_short(&mut results);
    Ok(results.into_iter().map(|(_, result)| result).collect())
}

/// Keeps only the result that has decided the run and the verified results, if some job has decided it. Each result
/// comes with the position of its job.
fn drop_cut_short<R: Outcome>(results: &mut Vec<(usize, R)>) {
    // If several jobs have ended the run at once, a violation says more than an endless search does.
    let violation = results
        .iter()
        .find(|(_, result)| result.verdict() == Verdict::Violated);
    let endless = results.iter().find(|(_, result)| result.is_endless());
    if let Some(&(decisive, _)) = violation.or(endless) {
        results.retain(|(position, result)| {
            *position == decisive || result.verdict() == Verdict::Verified
        });
    }
}

impl Outcome for ServerResult {
    fn verdict(&self) -> Verdict {
        ServerResult::verdict(self)
    }
}

impl Outcome for Done {
    fn verdict(&self) -> Verdict {
        match self {
            Done::Server(result) => result.verdict(),
            Done::SecondOpinion(opinion) => opinion.verdict(),
            Done::Sample(sample) => sample.verdict(),
            Done::World(report) => report.verdict(),
        }
    }

    fn is_endless(&self) -> bool {
        match self {
            Done::Server(_) | Done::SecondOpinion(_) | Done::Sample(_) => false,
            Done::World(report) => report.result.as_ref().is_ok_and(|result| result.is_endless),
        }
    }
}

impl Run<'_> {
    fn carry_out(&self, job: Job) -> Result<Done, Failure> {
        self.started.fetch_add(1, Ordering::Relaxed);

        match job {
            Job::Server(check) => {
                self.show_progress(|| format!("one server · {check}"));
                Ok(Done::Server(check.run(None, &self.on_one_thread())))
            }
            Job::SecondOpinion(main) => {
                self.show_progress(|| "stateright's own checker".into());
                SecondOpinion::run(main, &self.on_one_thread()).map(Done::SecondOpinion)
            }
            Job::Sample(sample) => Ok(Done::Sample(self.sample(sample)?.into())),
            Job::World(position, main) => {
                let report = self.explore(position)?;
                if let (Some(main), Ok(world)) = (main, &report.result)
                    && world.has_verified(main.property)
                    && report.verdict() != Verdict::Vacuous
                {
                    self.show_progress(|| format!("without {}", main.rule));
                    self.add_row(self.refute(main, world)?);
                }
                Ok(Done::World(report.into()))
            }
        }
    }

    /// Shows the `activity` of a job. Jobs overlap, so the number before it counts all that have started.
    fn show_progress(&self, activity: impl Fn() -> String) {
        self.context.console.progress(|| {
            let started = self.started.load(Ordering::Relaxed);
            format!("{started} of {} · {}", self.jobs, activity())
        });
    }

    fn on_one_thread(&self) -> Plan {
        Plan {
            threads: 1,
            ..self.search.plan.clone()
        }
    }

    /// Runs a `sample` beside the other jobs, or else the search of `--random`.
    fn sample(&self, sample: Option<&'static Sample>) -> Result<SampleReport, Failure> {
        let guided = match sample {
            Some(sample) => sample.guided(Plan {
                seed: self.search.random.plan.seed,
                ..self.on_one_thread()
            }),
            None => self.search.random.guided(self.search.focus()),
        };

        let watch = |covered: &Covered| match self.jobs {
            1 => {
                let line = || report::guided::progress(covered, &guided);
                self.context.console.progress(line);
            }
            _ => self.show_progress(|| "a sample of random worlds".into()),
        };
        let (first, covered) = guided.search(&watch)?;

        let mut found = None;
        if let Some(first) = first {
            self.context
                .console
                .progress(|| "shrinking the counterexample".into());
            let shrunk = guided.shrink(first, &|_| true)?;
            let rerun = self.search.random.with_seed(self.search.line.clone());
            let stem = sample.map_or("random".into(), |sample| format!("random-{}", sample.name));
            let trace = self.save(&stem, &shrunk.violation, &shrunk.bounds, &rerun)?;
            found = Some((shrunk, trace));
        }

        let without_rule = match sample {
            Some(sample) if found.is_none() => sample.refute(guided.plan.clone())?,
            _ => Verdict::Verified,
        };
        Ok(SampleReport {
            covered,
            seed: guided.plan.seed,
            found,
            sample,
            without_rule,
        })
    }

    /// Searches for a counterexample without the rule of a main property that holds in `world`.
    fn refute(
        &self,
        main: &'static MainCheck,
        world: &SearchResult,
    ) -> Result<MainResult, Failure> {
        // The deep tier has time to let stateright find the whole counterexample.
        let engine = match self.search.tier {
            Tier::Quick => Engine::Raftlab,
            Tier::Deep => Engine::StaterightBfs,
        };
        let plan = Plan {
            engine,
            ..self.on_one_thread()
        };
        let refutation = main.refute(&world.setup.bounds, &plan)?;
        Ok(MainResult::new(main, world, engine, &refutation))
    }

    /// Stores the result of a main property, and prints each row that is no longer waiting for an earlier one.
    fn add_row(&self, result: MainResult) {
        let show = |text: &str| self.context.print(WriteOut::Table, text);
        let mut rows = self.rows.lock();
        let printed = finished_rows(&*rows).count();
        let position = MAIN_CHECKS
            .iter()
            .position(|main| main.rule == result.check.rule);
        rows[position.unwrap_or_default()] = Some(result);

        for (position, row) in finished_rows(&*rows).enumerate().skip(printed) {
            if position == 0 {
                show(HEADING);
            }
            show(&row.row(&report::mark(row.verdict, &self.context.console)));
            if position + 1 == rows.len() {
                show(FAULTS);
            }
        }
    }

    /// Explores the world at this `position`.
    fn explore(&self, position: usize) -> Result<WorldReport, Failure> {
        let world = &self.search.worlds[position];
        let plan = &self.search.plan;
        let suite = world.place.map_or(OWN_WORLD, |place| place.suite);
        let show = |counts: &Progress| {
            self.show_progress(|| format!("{} · {}", suite.name, describe(counts)));
        };
        let result = search(suite.name, world.setup.clone(), plan, &show);

        let mut report = WorldReport {
            suite,
            position,
            bounds: world.setup.bounds.clone(),
            rerun: self.search.line_of(world),
            hints: Vec::new(),
            control: None,
            trace: None,
            result,
        };
        match &report.result {
            // An internal error becomes the verdict of this world, and the run goes on. Any other failure would also end
            // the next search, so it ends the run.
            Err(failure) if failure.exit == exit::INTERNAL => {}
            Err(failure) => return Err(failure.clone()),
            Ok(result) => {
                report.hints = self.search.hints(world, result);
                if result.verdict() == Verdict::Verified {
                    report.control = self.control(world, &show)?;
                }
                if let Some(violation) = &result.violation {
                    let number = world.place.map_or(1, |place| place.number);
                    let stem = format!("{}-{number}", suite.name);
                    report.trace =
                        Some(self.save(&stem, violation, &report.bounds, &report.rerun)?);
                }
            }
        }
        Ok(report)
    }

    /// Searches a `world` for the property that the disabled rule protects, if the first search has left that out. If it
    /// holds, too, then the world says nothing about the rule.
    fn control(&self, world: &World, watch: Watch) -> Result<Option<Verdict>, Failure> {
        let Some(rule) = self
            .search
            .without
            .filter(|rule| can_show(rule, &world.setup.bounds))
        else {
            return Ok(None);
        };
        let is_checked = world
            .setup
            .judged()
            .any(|property| property.name == rule.property);
        if is_checked || self.is_rule_noticed.load(Ordering::Relaxed) {
            return Ok(None);
        }

        let setup = Setup {
            focus: vec![rule.property()],
            situations: Vec::new(),
            ..world.setup.clone()
        };
        // A checkpoint and the other processes belong to the first search.
        let plan = Plan {
            takes_any_violation: true,
            checkpoint: None,
            resume: None,
            cluster: None,
            ..self.search.plan.clone()
        };
        let verdict = search(rule.name, setup, &plan, watch)?.verdict();
        self.is_rule_noticed
            .fetch_or(verdict == Verdict::Violated, Ordering::Relaxed);
        Ok(Some(verdict))
    }

    /// Saves a counterexample as a page and as a trace, whose names begin with `stem`. Returns the path of the trace.
    fn save(
        &self,
        stem: &str,
        violation: &Violation,
        bounds: &Bounds,
        rerun: &CommandLine,
    ) -> Result<PathBuf, Failure> {
        let rule = self.search.without.map_or(NO_RULE, |rule| rule.name);
        let trace = Trace::new(rule, violation, bounds, &rerun.to_string())?;
        let page = page_within(trace.stream(&violation.execution), BYTES_MAX);

        self.dir
            .write_together(stem, &[("trace", &trace.to_string()), ("html", &page)])
    }

    /// Sorts the results of the jobs, which began at `start`, by their kind.
    fn collect(&self, done: Vec<Done>, start: Instant) -> RunReport<'_> {
        let mut results = RunReport {
            search: &self.search,
            worlds: Vec::new(),
            servers: Vec::new(),
            main: self.rows.lock().iter().flatten().cloned().collect(),
            second_opinions: Vec::new(),
            samples: Vec::new(),
            is_cut_short: done.len() < self.jobs,
            seconds: start.elapsed().as_secs_f64(),
        };

        for result in done {
            match result {
                Done::Server(result) => results.servers.push(result),
                Done::SecondOpinion(opinion) => results.second_opinions.push(opinion),
                Done::Sample(sample) => results.samples.push(*sample),
                Done::World(report) => results.worlds.push(*report),
            }
        }
        results.worlds.sort_by_key(|report| report.position);
        results
    }

    /// Returns how much to print. Of several jobs, only problems are printed in detail, unless the output is verbose.
    fn detail(&self) -> Detail {
        match self.context.common.verbose {
            0 if self.jobs > 1 => Detail::Problems,
            0 => Detail::Usual,
            _ => Detail::Verbose,
        }
    }

    /// Prints the results of the single jobs.
    fn print_results(&self, results: &RunReport) {
        let context = self.context;
        let console = &context.console;
        let show = |text: &str| context.print(WriteOut::Table, text);
        let is_problem = |verdict| !matches!(verdict, Verdict::Verified | Verdict::Incomplete);
        let detail = self.detail();

        if !results.main.is_empty()
            && (detail == Detail::Verbose || results.verdict() != Verdict::Verified)
        {
            show("\n");
        }
        for result in &results.servers {
            if detail != Detail::Problems || is_problem(result.verdict()) {
                show(&report::one_server::text(result, console));
            }
            context.print(WriteOut::Simple, &report::one_server::line(result));
        }

        for sample in &results.samples {
            if detail != Detail::Problems || is_problem(sample.verdict()) {
                show(&sample.text(&self.search, console));
                show(if self.jobs > 1 { "\n" } else { "" });
            }
            context.print(WriteOut::Simple, &sample.line());
        }

        for report in &results.worlds {
            if detail != Detail::Problems || is_problem(report.verdict()) {
                show(&report.text(&self.search, detail, console));
                show(if self.jobs > 1 { "\n" } else { "" });
            } else if !self.is_whole {
                show(&report.brief(console));
            }
            context.print(WriteOut::Simple, &report.line());
        }
    }

    /// Prints the summary, which ends with the verdict, and saves the page.
    fn print_verdict(
        &self,
        results: &RunReport,
        damage: Option<&DamageReport>,
    ) -> Result<(), Failure> {
        let context = self.context;
        let console = &context.console;
        let page = self
            .dir
            .write(PAGE, &results.page(damage.map(DamageReport::part)))?;
        context.print(WriteOut::Table, &results.summary(self.detail(), console));
        console.note(&format!("report  {}", page.display()));

        let guarantee = damage
            .and_then(|damage| damage.guarantee)
            .or_else(|| report::broken_guarantee(&results.servers, results.violation()));
        if let Some(guarantee) = guarantee.filter(|_| self.jobs > 1) {
            context.print(
                WriteOut::Table,
                &report::overruling_line(guarantee, console),
            );
        }

        let explanation = damage.map_or_else(
            || results.explanation(),
            |damage| damage.explanation.clone(),
        );
        context.print(
            WriteOut::Table,
            &report::verdict_line(results.verdict(), &explanation, console),
        );

        let suggest = |label, line: &CommandLine| {
            console.note(labeled_command(label, &line.to_string()).trim_end());
        };
        if self.is_whole && results.verdict() == Verdict::Verified {
            suggest(
                "next",
                &CommandLine::new("weaken", Some(MAIN_CHECKS[0].rule)),
            );
        }
        if self.search.is_random()
            && let Some(sample) = results
                .samples
                .first()
                .filter(|sample| sample.found.is_none())
        {
            let seconds = sample.covered.elapsed.as_secs();
            suggest(
                "longer",
                &self.search.random.longer(self.search.line.clone(), seconds),
            );
        }
        // Only plain `check` has a limit on states that its command line does not show.
        if context.line.command.is_empty() && results.has_only_outgrown_the_state_limit() {
            suggest("longer", &self.search.line);
        }
        Ok(())
    }
}

/// Returns the results of the main properties up to the first one that is missing. A search that another job has ended
/// counts as missing, because the violation of that job is what matters.
fn finished_rows(rows: &[Option<MainResult>]) -> impl Iterator<Item = &MainResult> {
    let results = rows.iter().map_while(Option::as_ref);
    results.take_while(|result| result.verdict != Verdict::Incomplete)
}
