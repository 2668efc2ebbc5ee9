//! Runs the course's tests, the scenarios and random faults with many seeds, on all cores.

mod explain;

use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use fs_err as fs;
use parking_lot::Mutex;
use raftlab_common::suggest::unknown;
use raftlab_common::{Failure, Verdict};
use raftlab_scenario::Scenario;

pub use self::explain::{Case, Finding, Relevance};
use crate::checkout::Edition;
use crate::judge::{self, Outcome, Problem};
use crate::plan::{Detail, with_seed};
use crate::random;
use crate::random::Extra;
use crate::record::{Entry, Place, Record};
use crate::solution::Solution;
use crate::stage::{Reach, Stage};

const SCENARIOS: [(&str, &str); 6] = [
    ("election", include_str!("../scenarios/election.scenario")),
    (
        "replication",
        include_str!("../scenarios/replication.scenario"),
    ),
    ("truncated", include_str!("../scenarios/truncated.scenario")),
    ("survives", include_str!("../scenarios/survives.scenario")),
    ("minority", include_str!("../scenarios/minority.scenario")),
    ("figure-8", include_str!("../scenarios/figure-8.scenario")),
];

/// Limits of the second search, which has only the course's faults.
const RECHECK_SEEDS: u64 = 300;
const RECHECK_TIME: Duration = Duration::from_secs(30);

/// Time after Ctrl-C in which failures are still repeated, to explain them.
const GRACE: Duration = Duration::from_secs(3);

/// What to run, and for how long.
pub struct Options {
    /// Name of the only part, test or scenario to run, or the path of a scenario.
    pub selection: Option<String>,
    /// First seed. By default, it is that of the scenario, or 1.
    pub first_seed: Option<u64>,
    /// End of the search.
    pub limit: Limit,
    /// True to leave out the faults that the course's tester never injects.
    pub has_only_course_faults: bool,
    /// Once this is set, the search ends, and nothing more is shrunk.
    pub interrupted: &'static AtomicBool,
}

/// Receives the progress of a search.
pub trait Listener: Sync {
    /// Receives a line about the state of the work, after each run.
    fn progress(&self, text: &str);

    /// Receives the results as soon as the search ends, before its failures are shrunk and explained.
    fn ended(&self, results: &Results);

    /// Receives a line that announces a further piece of work.
    fn note(&self, text: &str);
}

/// End of a search.
#[derive(Clone, Copy)]
pub enum Limit {
    /// After this time. Runs that have not ended by then do not count.
    Time(Duration),
    /// After everything has run with this many seeds.
    Seeds(u64),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Course,
    Scenarios,
    Random,
}

/// A test, a scenario or the random faults, and the results of its runs.
pub struct TestResults {
    pub part: Part,
    pub name: String,
    scenario: Option<Scenario>,
    /// True for the random faults of the second search, which are only the course's.
    is_recheck: bool,
    pub runs: u64,
    /// Number of runs that came to their end without a problem.
    passed: u64,
    pub unfinished: u64,
    /// The runs that failed, in the order of their seeds.
    pub failures: Vec<FailedRun>,
    pub time: Duration,
    /// Sum of the digests of all runs. It is the same for two searches only if each seed has repeated exactly.
    pub digest: u64,
}

pub struct FailedRun {
    pub seed: u64,
    pub problem: Problem,
    /// Number of servers, or 0 in one of the course's tests.
    servers: u64,
    /// True if the run had faults that the course's tester never injects.
    has_extras: bool,
    /// Virtual microsecond at which the problem showed.
    time: u64,
}

/// Everything that a search has found out.
pub struct Results {
    pub(crate) reach: Reach,
    /// Number of tests and scenarios that were left out, because they need a later stage.
    pub(crate) skipped: usize,
    pub(crate) rows: Vec<TestResults>,
    pub(crate) has_extras: bool,
    /// The calls in a loop that polls without blocking. It is no failure, but it is slow on a real machine.
    pub(crate) polling: Option<Vec<Place>>,
    /// False if loops could not be made interruptible, and the course's tests could not be watched.
    pub(crate) is_instrumented: bool,
    /// The failures that are explained, first those that need no extra faults.
    pub findings: Vec<Finding>,
    /// The other failures, one of each kind. They are only named.
    pub(crate) unexplained: Vec<Case>,
    /// Names and seeds of the failed runs that passed when they were repeated.
    pub(crate) unrepeated: Vec<(String, u64)>,
    /// The record of a search that had only one run, if that did not fail.
    pub(crate) only_run: Option<Record>,
}

struct Search<'a> {
    solution: &'a Solution,
    stage: Stage,
    has_extras: bool,
    first_seed: u64,
    limit: Limit,
    start: Instant,
    rows: Mutex<Vec<TestResults>>,
    polling: Mutex<Option<Vec<Place>>>,
    only_run: Mutex<Option<Record>>,
    interrupted: &'static AtomicBool,
    listener: &'a dyn Listener,
}

/// Tests a solution.
///
/// # Errors
///
/// If the selection names nothing that can run, or a run cannot be started.
pub fn search(
    solution: &Solution,
    options: &Options,
    listener: &dyn Listener,
) -> Result<Results, Failure> {
    let interrupted = options.interrupted;
    solution.stop_while(move || interrupted.load(Ordering::Relaxed));
    let start = Instant::now();

    let reach = Stage::of_solution(solution)?;
    let (rows, skipped) = select(solution, reach.stage, options.selection.as_deref())?;

    // A saved failure has its own seed, and is meant to be run once.
    let own_seed = rows[0].scenario.as_ref().and_then(Scenario::seed);
    let search = Search {
        solution,
        stage: reach.stage,
        has_extras: !options.has_only_course_faults,
        first_seed: options.first_seed.or(own_seed).unwrap_or(1),
        limit: match options.limit {
            Limit::Time(_) if own_seed.is_some() => Limit::Seeds(1),
            limit => limit,
        },
        start,
        rows: Mutex::new(rows),
        polling: Mutex::new(None),
        only_run: Mutex::new(None),
        interrupted: options.interrupted,
        listener,
    };

    let time = match search.limit {
        Limit::Time(time) => time,
        Limit::Seeds(_) => Duration::MAX,
    };
    let rows = search.run(time, &|_| false)?;
    let mut results = Results {
        reach,
        skipped,
        rows,
        has_extras: search.has_extras,
        polling: search.polling.lock().take(),
        is_instrumented: solution.is_instrumented,
        findings: Vec::new(),
        unexplained: Vec::new(),
        unrepeated: Vec::new(),
        only_run: search.only_run.lock().take(),
    };
    listener.ended(&results);
    search.recheck(&mut results.rows)?;

    let interrupted = options.interrupted;
    let noticed = OnceLock::new();
    solution.stop_while(move || {
        interrupted.load(Ordering::Relaxed) && noticed.get_or_init(Instant::now).elapsed() > GRACE
    });
    search.explain_all(&mut results)?;
    Ok(results)
}

/// Returns the rows to run, of which there is at least one, and the number of those that need a later stage.
///
/// What is asked for by its name, or by a part of a test's name, runs at any stage.
fn select(
    solution: &Solution,
    stage: Stage,
    selection: Option<&str>,
) -> Result<(Vec<TestResults>, usize), Failure> {
    let parse = |name, text: &str| {
        Scenario::parse(name, text).map_err(|error| Failure::data(error.to_string()))
    };
    if let Some(file) = selection.filter(|name| Path::new(name).is_file()) {
        let scenario = parse(file, &fs::read_to_string(file)?)?;
        let name = scenario.name.clone();
        return Ok((
            vec![TestResults::new(Part::Scenarios, &name, Some(scenario))],
            0,
        ));
    }

    let mut rows = Vec::new();
    if solution.checkout().edition != Edition::Of2026 {
        let tests = solution.tests()?;
        rows.extend(
            tests
                .iter()
                .map(|name| TestResults::new(Part::Course, name, None)),
        );
    } else if selection.is_some_and(|name| name == Part::Course.name() || name.starts_with("Test"))
    {
        return Err(Failure::usage(
            "the tester of 2026 starts processes, which cannot share virtual time; try `--run scenarios` or `--run random`",
        ));
    }
    for (name, text) in SCENARIOS {
        rows.push(TestResults::new(
            Part::Scenarios,
            name,
            Some(parse(name, text)?),
        ));
    }
    rows.push(TestResults::new(Part::Random, "random", None));

    let is_part = |name: &&str| Part::ALL.iter().any(|part| part.name() == *name);
    if let Some(name) = selection.filter(|name| !is_part(name)) {
        return Ok((select_by_name(rows, name)?, 0));
    }

    rows.retain(|row| selection.is_none_or(|name| name == row.part.name()));
    let (rows, skipped): (Vec<_>, Vec<_>) = rows.into_iter().partition(|row| row.needs() <= stage);
    if rows.is_empty() {
        return Err(Failure::data("the checkout has no test that can run"));
    }
    Ok((rows, skipped.len()))
}

/// Returns the row with this name, or else the tests whose names contain it, as `go test -run` would.
fn select_by_name(rows: Vec<TestResults>, name: &str) -> Result<Vec<TestResults>, Failure> {
    let is_exact = rows.iter().any(|row| row.name == name);
    let is_meant = |row: &TestResults| {
        if is_exact {
            row.name == name
        } else {
            row.part == Part::Course && row.name.contains(name)
        }
    };

    let (meant, others): (Vec<_>, Vec<_>) = rows.into_iter().partition(is_meant);
    if meant.is_empty() {
        let names = others.iter().map(|row| row.name.as_str());
        let names = names.chain([Part::Course, Part::Scenarios].map(Part::name));
        return Err(Failure::usage(unknown("test or scenario", name, names)));
    }
    Ok(meant)
}

/// A condition on the results so far under which a search ends early.
type IsEnough<'a> = &'a (dyn Fn(&[TestResults]) -> bool + Sync);

impl Search<'_> {
    /// Runs the rows on all cores, until at most `time` after the start, and returns their results.
    fn run(&self, time: Duration, is_enough: IsEnough) -> Result<Vec<TestResults>, Failure> {
        let interrupted = self.interrupted;
        let start = self.start;
        self.solution
            .stop_while(move || start.elapsed() >= time || interrupted.load(Ordering::Relaxed));
        rayon::broadcast(|_| self.work(is_enough))
            .into_iter()
            .collect::<Result<(), _>>()?;

        let mut rows = std::mem::take(&mut *self.rows.lock());
        for row in &mut rows {
            row.failures.sort_by_key(|run| run.seed);
        }
        Ok(rows)
    }

    /// Searches afresh with only the course's faults, if a problem has shown only with others, and adds the row of that search.
    ///
    /// It is not enough to take the extra faults out of a failed run: quite another run may not need them.
    fn recheck(&self, rows: &mut Vec<TestResults>) -> Result<(), Failure> {
        let mut doubtful = Vec::new();
        for (row, run) in explain::one_of_each_kind(rows) {
            if self.can_shrink(row, &run.problem) && !shows_with_course_faults(rows, &run.problem) {
                doubtful.push(&run.problem);
            }
        }
        if doubtful.is_empty() {
            return Ok(());
        }

        self.listener
            .note("searching again with only the course's faults, to see what can cost you points");
        let row = TestResults {
            is_recheck: true,
            ..TestResults::new(Part::Random, "random --course-faults", None)
        };
        let search = Search {
            first_seed: 1,
            limit: Limit::Seeds(RECHECK_SEEDS),
            start: Instant::now(),
            rows: Mutex::new(vec![row]),
            polling: Mutex::new(None),
            only_run: Mutex::new(None),
            ..*self
        };
        let shows_all = |rows: &[TestResults]| {
            doubtful
                .iter()
                .all(|problem| shows_with_course_faults(rows, problem))
        };
        let rechecked = search.run(RECHECK_TIME, &shows_all)?;
        rows.extend(rechecked.into_iter().filter(|row| row.runs > 0));
        Ok(())
    }

    fn work(&self, is_enough: IsEnough) -> Result<(), Failure> {
        while let Some((position, job, seed)) = self.next_job(is_enough) {
            let start = Instant::now();
            let scenario = self.scenario(&job, seed);
            let result = match &scenario {
                Some(scenario) => self.play(scenario, Detail::Verdict),
                None => self.test(&job.name, seed, None),
            };
            if result.is_err() && self.solution.is_stopped() {
                self.rows.lock()[position].runs -= 1;
                break;
            }
            let (record, outcome) = result?;
            for (_, entry) in &record.entries {
                if let Entry::Polling { stack } = entry {
                    self.polling.lock().get_or_insert(stack.clone());
                }
            }

            let mut rows = self.rows.lock();
            let is_only_run = rows.len() == 1 && matches!(self.limit, Limit::Seeds(1));
            let row = &mut rows[position];
            row.time += start.elapsed();
            row.digest = row.digest.wrapping_add(record.digest);
            match outcome {
                Outcome::Passed => {
                    row.passed += 1;
                    if is_only_run {
                        *self.only_run.lock() = Some(record);
                    }
                }
                Outcome::Unfinished => row.unfinished += 1,
                // Go would have interrupted this loop, so it may be correct.
                Outcome::Failed(Problem::BusyLoop, _) if !self.solution.is_instrumented => {
                    row.unfinished += 1;
                }
                Outcome::Failed(problem, length) => row.failures.push(FailedRun {
                    seed,
                    problem,
                    has_extras: scenario
                        .as_ref()
                        .is_some_and(|own| !Extra::all_in(own).is_empty()),
                    servers: scenario.map_or(0, |scenario| scenario.founding().0),
                    time: record.time_at(length.saturating_sub(1)),
                }),
            }

            let runs: u64 = rows.iter().map(|row| row.runs).sum();
            let failures: usize = rows.iter().map(|row| row.failures.len()).sum();
            let seconds = self.start.elapsed().as_secs();
            self.listener.progress(&format!(
                "{runs} runs in {seconds} s · {failures} failed · {}",
                job.name
            ));
        }
        Ok(())
    }

    /// Returns the position of the row that runs next, a copy of it without results, and the seed. The row is from the
    /// part that has had the least of its share of the time.
    fn next_job(&self, is_enough: IsEnough) -> Option<(usize, TestResults, u64)> {
        let mut rows = self.rows.lock();
        let runs_max = match self.limit {
            _ if self.solution.is_stopped() || is_enough(&rows) => 0,
            Limit::Seeds(seeds) => seeds,
            Limit::Time(_) => u64::MAX,
        };
        let used_share = |part: Part| {
            let time: Duration = rows
                .iter()
                .filter(|row| row.part == part)
                .map(|row| row.time)
                .sum();
            time / part.share()
        };
        let open = rows
            .iter()
            .enumerate()
            .filter(|(_, row)| row.runs < runs_max);
        let (position, _) =
            open.min_by_key(|(_, row)| (row.runs > 0, used_share(row.part), row.runs))?;

        let row = &mut rows[position];
        let seed = self.first_seed.wrapping_add(row.runs);
        row.runs += 1;
        let job = TestResults {
            is_recheck: row.is_recheck,
            ..TestResults::new(row.part, &row.name, row.scenario.clone())
        };
        Some((position, job, seed))
    }

    /// Returns the scenario that a row plays with a seed. The course's tests have none.
    fn scenario(&self, row: &TestResults, seed: u64) -> Option<Scenario> {
        if row.part == Part::Random {
            return Some(random::scenario(
                seed,
                self.stage,
                self.has_extras && !row.is_recheck,
            ));
        }
        row.scenario
            .as_ref()
            .map(|scenario| with_seed(scenario, seed))
    }

    fn test(
        &self,
        name: &str,
        seed: u64,
        detailed_from: Option<u64>,
    ) -> Result<(Record, Outcome), Failure> {
        let record = self.solution.test(name, seed, detailed_from)?;
        let outcome = judge::test(&record);
        Ok((record, outcome))
    }

    fn play(&self, scenario: &Scenario, detail: Detail) -> Result<(Record, Outcome), Failure> {
        let record = self.solution.play(scenario, detail)?;
        let outcome = judge::scenario(&record, scenario, self.solution.checkout().edition)?;
        Ok((record, outcome))
    }

    fn can_shrink(&self, row: &TestResults, problem: &Problem) -> bool {
        // A scenario with a seed of its own is a saved failure, which must be repeated as it is.
        let is_saved = row.scenario.as_ref().and_then(Scenario::seed).is_some();

        // What a story expects depends on its other lines. Without them, even a correct solution would fail.
        let needs_all_lines = row.part == Part::Scenarios && problem.is_expectation();
        !is_saved && !needs_all_lines && !self.interrupted.load(Ordering::Relaxed)
    }
}

/// Returns whether a run that had only the course's faults has shown such a problem. The course's own tests count, too.
fn shows_with_course_faults(rows: &[TestResults], problem: &Problem) -> bool {
    let mut failures = rows.iter().flat_map(|row| &row.failures);
    failures.any(|run| !run.has_extras && run.problem.is_like(problem))
}

impl Part {
    pub const ALL: [Part; 3] = [Part::Course, Part::Scenarios, Part::Random];

    pub fn name(self) -> &'static str {
        match self {
            Part::Course => "course",
            Part::Scenarios => "scenarios",
            Part::Random => "random",
        }
    }

    /// Returns the part's share of the time, in percent.
    fn share(self) -> u32 {
        match self {
            Part::Course => 45,
            Part::Scenarios => 5,
            Part::Random => 50,
        }
    }
}

impl TestResults {
    fn new(part: Part, name: &str, scenario: Option<Scenario>) -> TestResults {
        TestResults {
            part,
            name: name.to_string(),
            scenario,
            is_recheck: false,
            runs: 0,
            passed: 0,
            unfinished: 0,
            failures: Vec::new(),
            time: Duration::ZERO,
            digest: 0,
        }
    }

    /// Returns the failed runs, beginning with the one that is easiest to read.
    fn shortest_failures(&self) -> Vec<&FailedRun> {
        let mut runs: Vec<_> = self.failures.iter().collect();
        // The second search ends early, so only its first failures are the same on every machine.
        if !self.is_recheck {
            runs.sort_by_key(|run| (run.servers, run.time));
        }
        runs
    }

    fn needs(&self) -> Stage {
        match &self.scenario {
            Some(scenario) => Stage::of_scenario(scenario),
            None => Stage::of_test(&self.name),
        }
    }
}

impl Results {
    /// Returns the verdict. It is never VERIFIED, because no number of random runs shows that there is no bug. Even
    /// INCOMPLETE needs a run that has passed.
    pub fn verdict(&self) -> Verdict {
        let failures = self.rows.iter().flat_map(|row| &row.failures);
        let verdicts = failures.map(|run| run.problem.verdict());
        match verdicts.reduce(Verdict::worse) {
            Some(worst) => worst,
            None if self.passed() > 0 => Verdict::Incomplete,
            None => Verdict::Vacuous,
        }
    }

    /// Returns the number of runs that came to their end without a problem.
    pub(crate) fn passed(&self) -> u64 {
        self.rows.iter().map(|row| row.passed).sum()
    }
}
