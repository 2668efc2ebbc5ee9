//! Runs the course's tests, the scenarios and random faults with many seeds, on all cores.

use std::path::Path;
use std::time::{Duration, Instant};

use fs_err as fs;
use parking_lot::Mutex;
use raftlab_scenario::Scenario;
use raftlab_units::suggest::unknown;
use raftlab_units::{Failure, Verdict};

use crate::checkout::Edition;
use crate::judge::{self, Outcome, Problem};
use crate::plan::{Detail, with_seed};
use crate::record::{Entry, Place, Record};
use crate::solution::Solution;
use crate::stage::Stage;
use crate::trace::Trace;
use crate::{random, shrink};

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

/// Number of failures that are explained for each part. One bug often fails many tests.
const FINDINGS_MAX: usize = 3;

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
}

/// End of a search.
#[derive(Clone, Copy)]
pub enum Limit {
    /// After this time, once everything has run at least once.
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
pub struct Row {
    pub part: Part,
    pub name: String,
    scenario: Option<Scenario>,
    pub runs: u64,
    pub unfinished: u64,
    /// Problems with their seeds, in the order of the seeds.
    pub failures: Vec<(u64, Problem)>,
    pub time: Duration,
}

/// Everything that a search has found out.
pub struct Results {
    pub(crate) stage: Stage,
    pub(crate) rows: Vec<Row>,
    pub(crate) has_extras: bool,
    /// A loop that polls without blocking. It is no failure, but it is slow on a real machine.
    pub(crate) polling: Option<Place>,
    /// The failures that are explained.
    pub findings: Vec<Finding>,
}

/// A failure that was repeated, to explain it.
pub struct Finding {
    /// Name of the test or scenario.
    pub name: String,
    /// Seed with which it failed first.
    pub seed: u64,
    pub(crate) problem: Problem,
    pub(crate) record: Record,
    /// The way to the failure, unless it is one of the course's tests.
    pub replay: Option<Replay>,
}

/// A scenario that fails, and its trace.
pub struct Replay {
    /// The scenario, with its seed.
    pub scenario: Scenario,
    pub(crate) trace: Trace,
}

struct Search<'a> {
    solution: &'a Solution,
    stage: Stage,
    has_extras: bool,
    first_seed: u64,
    limit: Limit,
    start: Instant,
    rows: Mutex<Vec<Row>>,
    polling: Mutex<Option<Place>>,
}

/// Tests a solution. `progress` gets a line about the state of the search now and then.
///
/// # Errors
///
/// If the selection names nothing that can run, or a run cannot be started.
pub fn search(
    solution: &Solution,
    options: &Options,
    progress: &(dyn Fn(&str) + Sync),
) -> Result<Results, Failure> {
    let stage = Stage::of_solution(solution)?;
    let rows = select(solution, stage, options.selection.as_deref())?;

    // A saved failure has its own seed, and is meant to be run once.
    let own_seed = rows[0].scenario.as_ref().and_then(Scenario::seed);
    let search = Search {
        solution,
        stage,
        has_extras: !options.has_only_course_faults,
        first_seed: options.first_seed.or(own_seed).unwrap_or(1),
        limit: match options.limit {
            Limit::Time(_) if own_seed.is_some() => Limit::Seeds(1),
            limit => limit,
        },
        start: Instant::now(),
        rows: Mutex::new(rows),
        polling: Mutex::new(None),
    };
    rayon::broadcast(|_| search.work(progress))
        .into_iter()
        .collect::<Result<(), _>>()?;

    progress("repeating and shrinking the failures");
    let mut rows = std::mem::take(&mut *search.rows.lock());
    for row in &mut rows {
        row.failures.sort_by_key(|(seed, _)| *seed);
    }
    let findings = search.findings(&rows)?;
    Ok(Results {
        stage,
        rows,
        has_extras: search.has_extras,
        polling: search.polling.into_inner(),
        findings,
    })
}

/// Returns the rows to run, of which there is at least one. A test that is asked for by name runs at any stage.
fn select(solution: &Solution, stage: Stage, selection: Option<&str>) -> Result<Vec<Row>, Failure> {
    let parse = |name, text: &str| {
        Scenario::parse(name, text).map_err(|error| Failure::data(error.to_string()))
    };
    if let Some(file) = selection.filter(|name| Path::new(name).is_file()) {
        let scenario = parse(file, &fs::read_to_string(file)?)?;
        return Ok(vec![Row::new(
            Part::Scenarios,
            &scenario.name.clone(),
            Some(scenario),
        )]);
    }

    let mut rows = Vec::new();
    if solution.checkout().edition != Edition::Of2026 {
        rows.extend(
            solution
                .tests()?
                .iter()
                .map(|name| Row::new(Part::Course, name, None)),
        );
    }
    for (name, text) in SCENARIOS {
        rows.push(Row::new(Part::Scenarios, name, Some(parse(name, text)?)));
    }
    rows.push(Row::new(Part::Random, "random", None));

    let names: Vec<_> = rows.iter().map(|row| row.name.clone()).collect();
    rows.retain(|row| {
        let is_in_part = selection.is_none_or(|name| name == row.part.name());
        selection == Some(&row.name) || (is_in_part && row.needs() <= stage)
    });
    if rows.is_empty() {
        let names = names.iter().map(String::as_str);
        return Err(Failure::usage(unknown(
            "test that can run here",
            selection.unwrap_or_default(),
            names,
        )));
    }
    Ok(rows)
}

impl Search<'_> {
    fn work(&self, progress: &dyn Fn(&str)) -> Result<(), Failure> {
        while let Some((position, job, seed)) = self.next_job() {
            let start = Instant::now();
            let (record, outcome) = self.run(
                &job,
                self.scenario(&job, seed).as_ref(),
                seed,
                Detail::Verdict,
            )?;
            for (_, entry) in record.entries {
                if let Entry::Polling { place } = entry {
                    self.polling.lock().get_or_insert(place);
                }
            }

            let mut rows = self.rows.lock();
            let row = &mut rows[position];
            row.time += start.elapsed();
            match outcome {
                Outcome::Passed => {}
                Outcome::Unfinished => row.unfinished += 1,
                Outcome::Failed(problem, _) => row.failures.push((seed, problem)),
            }

            let runs: u64 = rows.iter().map(|row| row.runs).sum();
            let failures: usize = rows.iter().map(|row| row.failures.len()).sum();
            let seconds = self.start.elapsed().as_secs();
            progress(&format!(
                "{runs} runs in {seconds} s · {failures} failed · {}",
                job.name
            ));
        }
        Ok(())
    }

    /// Returns the position of the row that runs next, a copy of it without results, and the seed. The row is from the
    /// part that has had the least of its share of the time.
    fn next_job(&self) -> Option<(usize, Row, u64)> {
        let mut rows = self.rows.lock();
        let runs_max = match self.limit {
            Limit::Seeds(seeds) => seeds,
            Limit::Time(time) if self.start.elapsed() < time => u64::MAX,
            Limit::Time(_) => 1,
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
        Some((
            position,
            Row::new(row.part, &row.name, row.scenario.clone()),
            seed,
        ))
    }

    /// Returns the scenario that a row plays with a seed. The course's tests have none.
    fn scenario(&self, row: &Row, seed: u64) -> Option<Scenario> {
        if row.part == Part::Random {
            return Some(random::scenario(seed, self.stage, self.has_extras));
        }
        row.scenario
            .as_ref()
            .map(|scenario| with_seed(scenario, seed))
    }

    fn run(
        &self,
        row: &Row,
        scenario: Option<&Scenario>,
        seed: u64,
        detail: Detail,
    ) -> Result<(Record, Outcome), Failure> {
        let Some(scenario) = scenario else {
            let record = self.solution.test(&row.name, seed)?;
            let outcome = judge::test(&record);
            return Ok((record, outcome));
        };
        let record = self.solution.play(scenario, detail)?;
        let outcome = judge::scenario(&record, scenario, self.solution.checkout().edition)?;
        Ok((record, outcome))
    }

    /// Explains the first failure of each of the course's tests, and of each kind of problem in our own runs.
    fn findings(&self, rows: &[Row]) -> Result<Vec<Finding>, Failure> {
        let mut findings = Vec::new();
        let failed_tests = rows
            .iter()
            .filter(|row| row.part == Part::Course && !row.failures.is_empty());
        for row in failed_tests.take(FINDINGS_MAX) {
            findings.push(self.explain(row, &row.failures[0])?);
        }

        // Random runs come first, because only they are shrunk.
        let mut explained: Vec<&Problem> = Vec::new();
        for row in rows.iter().rev().filter(|row| row.part != Part::Course) {
            for failure @ (_, problem) in &row.failures {
                if explained.len() < FINDINGS_MAX
                    && !explained.iter().any(|other| other.is_like(problem))
                {
                    explained.push(problem);
                    findings.push(self.explain(row, failure)?);
                }
            }
        }
        Ok(findings)
    }

    fn explain(&self, row: &Row, (seed, problem): &(u64, Problem)) -> Result<Finding, Failure> {
        let mut scenario = self.scenario(row, *seed);
        if row.part == Part::Random {
            scenario = scenario.map(|scenario| shrink::shrink(self.solution, scenario, problem));
        }

        let (record, Outcome::Failed(problem, length)) =
            self.run(row, scenario.as_ref(), *seed, Detail::Trace)?
        else {
            return Err(Failure::internal(format!(
                "{} failed with seed {seed}, but not when it was repeated; does the solution read files or the network?",
                row.name
            )));
        };
        let replay = scenario.map(|scenario| Replay {
            trace: Trace::new(&record, length, &problem),
            scenario,
        });
        Ok(Finding {
            name: row.name.clone(),
            seed: *seed,
            problem,
            record,
            replay,
        })
    }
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

impl Row {
    fn new(part: Part, name: &str, scenario: Option<Scenario>) -> Row {
        Row {
            part,
            name: name.to_string(),
            scenario,
            runs: 0,
            unfinished: 0,
            failures: Vec::new(),
            time: Duration::ZERO,
        }
    }

    fn needs(&self) -> Stage {
        match &self.scenario {
            Some(scenario) => Stage::of_scenario(scenario),
            None => Stage::of_test(&self.name),
        }
    }
}

impl Results {
    /// Returns the verdict. It is never VERIFIED, because no number of random runs shows that there is no bug.
    pub fn verdict(&self) -> Verdict {
        let failures = self.rows.iter().flat_map(|row| &row.failures);
        let verdicts = failures.map(|(_, problem)| problem.verdict());
        verdicts.fold(Verdict::Incomplete, Verdict::worse)
    }
}
