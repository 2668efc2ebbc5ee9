//! `raftlab random`: a scenario with random settings and faults for each seed, played in the simulator.
//!
//! Each cluster has faults for a while, under load. Then everything is repaired, and the cluster must recover. The run is
//! judged as any other. A failure is shrunk, and written as a scenario file that repeats it exactly.
//! Each seed also tests the state machine alone: see [`store`]. Some seeds have a second run, in which an operator works on
//! the cluster.

pub mod store;
pub mod trial;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::Args;
use raftlab_checker::gallery::{self, Counterexample};
use raftlab_cli::Common;
use raftlab_cli::console::{Console, fit, rerun, wrap_list, wrap_words};
use raftlab_cli::rundir::RunDir;
use raftlab_model::{HostBug, Weakening};
use raftlab_runner::simulated::host_bugs::simulated;
use raftlab_runner::simulated::procedure_bugs::ProcedureBug;
use raftlab_runner::simulated::spec;
use raftlab_scenario::Scenario;
use raftlab_scenario::Time;
use raftlab_scenario::plan::Plan;
use raftlab_units::format::grouped;
use raftlab_units::{Failure, exit};
use raftlab_viewer::Verdict;
use rayon::prelude::*;

use self::trial::{Problem, Trial, shrink};
use crate::commands::random_seed;
use crate::commands::start::{BackendKind, RunOptions};

/// Meaning of `VERIFIED` for random runs.
const ONLY_A_SAMPLE: &str = "no violation in this random sample";

/// One in this many runs is repeated, to make sure that the result is the same.
const REPEATED: u64 = 20;

/// Every seed that is a multiple of this has a second run, with procedures of an operator.
const PROCEDURES_EVERY: u64 = 4;

/// Number of seeds between two progress reports.
const CHUNK: usize = 64;

/// Arguments of `raftlab random`.
#[derive(Clone, Debug, Args)]
pub struct RandomArgs {
    /// Number of seeds, starting with --seed
    #[arg(long, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub seeds: u64,
    /// Duration of the faults in each run
    #[arg(long = "for", value_name = "TIME", default_value = "20s", value_parser = raftlab_units::duration)]
    pub duration: Duration,
    /// Run only the i-th of n parts of the seeds
    #[arg(long, value_name = "I/N", value_parser = shard)]
    pub shard: Option<(u64, u64)>,
    /// Do not shrink a failing run: keep all of its faults, even those that the failure does not depend on
    #[arg(long)]
    pub no_shrink: bool,
    /// Disable this rule of Raft (or inject this bug) in all servers, and count the seeds until a violation is found;
    /// `all` tries each in turn, and `procedures` each bug in an operator's procedures; for a single rule, the scenario
    /// is saved
    #[arg(long, value_name = "RULE", num_args = 1..)]
    pub without: Option<Vec<String>>,
    /// Let an operator work on the cluster in every run: backups, restores, moves, new servers and old machines. By
    /// default, every fourth seed has such a run besides its ordinary one
    #[arg(long)]
    pub procedures: bool,
    /// Run one cluster of real processes instead, in real time (a soak test)
    #[arg(long, value_enum, default_value_t, value_name = "WHERE", conflicts_with_all = ["seeds", "shard", "no_shrink", "without", "procedures"])]
    pub on: BackendKind,
    /// With --on: initial number of servers
    #[arg(long, value_name = "N", default_value_t = 3, requires = "on", value_parser = clap::value_parser!(u64).range(3..=7))]
    pub nodes: u64,
    /// With --on: options of the run.
    #[command(flatten)]
    pub run: RunOptions,
}

/// A disabled rule or an injected bug that a search should notice.
#[derive(Clone, Copy)]
enum Planted {
    OfModel(&'static Counterexample),
    OfProcedure(ProcedureBug),
}

/// Totals of all runs.
#[derive(Debug, Default)]
struct Tally {
    seeds: u64,
    runs: u64,
    repeated: u64,
    operations: u64,
    passed_us: u64,
    faults: BTreeMap<String, u64>,
    /// Number of requests that servers handled, by their names in the API.
    requests: BTreeMap<String, u64>,
    /// Number of an operator's procedures, by their verbs.
    procedures: BTreeMap<String, u64>,
    /// Number of runs in which each property was checked.
    properties: BTreeMap<String, u64>,
}

/// Runs seeds until one fails, or all are done.
///
/// # Errors
///
/// If a rule is not known, or the scenario of a failure cannot be written.
pub fn random(args: &RandomArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    if args.run.no_record || args.run.keep_data {
        return Err(Failure::usage(
            "simulated clusters have no files: add --on udp",
        ));
    }
    let flags: String = args.run.flags.iter().flat_map(|flag| [" ", flag]).collect();
    spec::settings(&spec::without(&args.run.flags)?.1)?;
    Scenario::parse("flags", &format!("up 3{flags}"))
        .map_err(|error| Failure::usage(error.to_string()))?;
    if let Some(rules) = &args.without {
        return table(rules, args, common, console);
    }
    let (first, began) = (common.seed.unwrap_or_else(random_seed), Instant::now());
    console.print(&format!("seed    {first}\n"));
    let (tally, failed) = search(args, first, None, |tally| {
        if !common.quiet {
            console.note(&tally.line(began));
        }
    });
    let totals = tally.line(began);
    let (verdict, reason, seeds, seed) = match &failed {
        None => (
            Verdict::Verified,
            ONLY_A_SAMPLE.to_string(),
            args.seeds,
            first,
        ),
        Some((Plan { seed, .. }, problem)) => (
            problem.verdict,
            format!("{} (seed {seed})", problem.property),
            1,
            *seed,
        ),
    };
    // After a failure, the counts would only push it off the screen.
    if let Some(failed) = failed {
        if failed.1.property == store::PROPERTY {
            print_mismatch(seed, &failed.1, console);
        } else {
            save(failed, args, common, console)?;
        }
        console.print(&format!("{totals}\n"));
    } else {
        let [faults, requests, checked] =
            [&tally.faults, &tally.requests, &tally.properties].map(counts);
        console.print(&format!("{totals}\nfaults  {faults}\nAPI     {requests}\n"));
        if !tally.procedures.is_empty() {
            console.print(&format!("ops     {}\n", counts(&tally.procedures)));
        }
        console.print(&format!("checked {checked}\n"));
    }
    let (exit, duration) = (verdict.exit(), Time(args.duration));
    console.print(&fit(&format!(
        "VERDICT {verdict}  {reason}   exit {exit}\n"
    )));
    let flags = if flags.is_empty() {
        flags
    } else {
        format!(" --{flags}")
    };
    let flags = if args.procedures {
        format!(" --procedures{flags}")
    } else {
        flags
    };
    console.print(&rerun(&format!(
        "raftlab random --seeds {seeds} --for {duration} --seed {seed}{flags}"
    )));
    Ok(exit)
}

/// Plays the seeds from `first` on, with a disabled rule or without, until one fails. Returns the totals up to that seed,
/// and its plan and problem. `progress` is called between chunks of seeds.
fn search(
    args: &RandomArgs,
    first: u64,
    without: Option<Planted>,
    progress: impl Fn(&Tally),
) -> (Tally, Option<(Plan, Problem)>) {
    let (shard, shards) = args.shard.unwrap_or((1, 1));
    let ours = (0..args.seeds).filter(|at| at % shards == shard - 1);
    let seeds: Vec<u64> = ours.map(|at| first.wrapping_add(at)).collect();
    let play = |seed: &u64| {
        let mut plans = plans(args, *seed, without);
        if without.is_none()
            && let Err(mismatch) = store::check(*seed)
        {
            return vec![(Trial::of_store(mismatch), plans.remove(0), false)];
        }
        let is_repeated = without.is_none() && seed.is_multiple_of(REPEATED);
        plans
            .into_iter()
            .map(|plan| (Trial::of(&plan, is_repeated), plan, is_repeated))
            .collect()
    };
    let mut tally = Tally::default();
    // A disabled rule often shows in the first seeds.
    for chunk in seeds.chunks(if without.is_some() { CHUNK / 8 } else { CHUNK }) {
        if tally.runs > 0 {
            progress(&tally);
        }
        for runs in chunk.par_iter().map(play).collect::<Vec<_>>() {
            tally.seeds += 1;
            for (trial, plan, is_repeated) in runs {
                // Only a violation detects a disabled rule.
                let counts =
                    |problem: &Problem| without.is_none() || problem.verdict == Verdict::Violated;
                if let Some(problem) = tally.add(trial, is_repeated).filter(counts) {
                    return (tally, Some((plan, problem)));
                }
            }
        }
    }
    (tally, None)
}

/// Returns the plans of a seed. A planted defect is tried only in the kind of run that is made for it.
fn plans(args: &RandomArgs, seed: u64, without: Option<Planted>) -> Vec<Plan> {
    let is_operated_seed = seed.is_multiple_of(PROCEDURES_EVERY);
    let (has_ordinary_run, has_operated_run) = match without {
        _ if args.procedures => (false, true),
        None => (true, is_operated_seed),
        Some(Planted::OfModel(_)) => (true, false),
        Some(Planted::OfProcedure(_)) => (false, is_operated_seed),
    };
    let mut plans = Vec::new();
    plans.extend(has_ordinary_run.then(|| Plan::simulated(seed, args.duration)));
    plans.extend(has_operated_run.then(|| Plan::with_procedures(seed, args.duration)));

    for plan in &mut plans {
        plan.flags
            .extend(args.run.flags.iter().flat_map(|flag| [" ", flag]));
        if let Some(planted) = without {
            plan.flags.extend([" --without ", planted.name()]);
        }
        // A host with a bug of the model has no guard against lost data, so a loss would violate a property whatever the
        // bug is. Only one bug is about such a loss.
        if let Some(Planted::OfModel(Counterexample {
            weakening: Weakening::HostBug(bug),
            ..
        })) = without
            && *bug != HostBug::WipedServerReturns
        {
            plan.loss = None;
        }
    }
    plans
}

/// Prints how the store differs from its model. No scenario is involved, so only the seed repeats it.
fn print_mismatch(seed: u64, problem: &Problem, console: &Console) {
    console.print(&format!(
        "✗ {}: {} (seed {seed})\n",
        problem.property, problem.message
    ));
    console.print(&format!("repeat  raftlab random --seeds 1 --seed {seed}\n"));
    for line in problem.details.iter().flat_map(|details| details.lines()) {
        console.print(&format!("  {}\n", wrap_words(line, 4)));
    }
}

/// Shrinks a plan that has failed, writes its scenario into a file, and prints the problem.
fn save(
    failed: (Plan, Problem),
    args: &RandomArgs,
    common: &Common,
    console: &Console,
) -> Result<(), Failure> {
    let (
        plan,
        Problem {
            property,
            message,
            details,
            ..
        },
    ) = if args.no_shrink {
        failed
    } else {
        shrink(failed.0, failed.1)
    };
    let dir = RunDir::create(common.out.as_deref(), "random")?;
    let file = dir.write(&format!("seed-{}.scenario", plan.seed), &plan.text())?;

    console.print(&format!(
        "✗ {}\n",
        wrap_words(&format!("{property}: {message}"), 2)
    ));
    if let Some(details) = details {
        console.print(&format!("  {}\n", wrap_words(&details, 2)));
    }
    console.print(&format!("\nrepeat  raftlab run {}\n", file.display()));
    Ok(())
}

/// Prints how many seeds it takes to detect each disabled rule or injected bug in `names`, or `all` of them. For a single
/// one, also saves the scenario.
fn table(
    names: &[String],
    args: &RandomArgs,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    let rows: Vec<_> = if names == ["all"] {
        gallery::all()
            .filter(|counterexample| counterexample.name != "figure-8")
            .map(Planted::OfModel)
            .collect()
    } else if names == ["procedures"] {
        ProcedureBug::ALL
            .iter()
            .copied()
            .map(Planted::OfProcedure)
            .collect()
    } else {
        names
            .iter()
            .map(|name| Planted::named(name))
            .collect::<Result<_, _>>()?
    };
    let has_no_guard = |planted: &Planted| {
        matches!(
            planted,
            Planted::OfModel(Counterexample {
                weakening: Weakening::HostBug(_),
                ..
            })
        )
    };
    if let Some(planted) = rows
        .iter()
        .find(|planted| args.procedures && has_no_guard(planted))
    {
        let name = planted.name();
        return Err(Failure::usage(format!(
            "hosts without {name} also have no guard against lost data, which procedures need: leave out --procedures"
        )));
    }
    let print = |name: &str, seeds: &str, property: &str| {
        console.print(&fit(&format!("{name:30} {seeds:>6}  {property}\n")));
    };
    print("weakening", "seeds", "violated in the simulator");
    let (mut found, mut tried) = (0, 0);
    for planted in &rows {
        let name = planted.name();
        if matches!(planted, Planted::OfModel(counterexample) if simulated(counterexample).is_err())
        {
            print(name, "–", "not simulated");
            continue;
        }
        tried += 1;
        let (tally, Some(failed)) = search(args, common.seed.unwrap_or(1), Some(*planted), |_| {})
        else {
            print(name, &format!(">{}", args.seeds), "not found");
            continue;
        };
        found += 1;
        print(name, &tally.seeds.to_string(), &failed.1.property);
        if rows.len() == 1 {
            save(failed, args, common, console)?;
        }
    }
    let seeds = args.seeds;
    console.print(&format!(
        "{found} of {tried} weakenings were detected in the simulator, within {seeds} seeds\n"
    ));
    Ok(if found == tried {
        exit::OK
    } else {
        exit::INCOMPLETE
    })
}

impl Planted {
    fn named(name: &str) -> Result<Planted, Failure> {
        if let Some(bug) = ProcedureBug::named(name) {
            return Ok(Planted::OfProcedure(bug));
        }
        let counterexample = gallery::find(name)?;
        simulated(counterexample)?;
        Ok(Planted::OfModel(counterexample))
    }

    fn name(self) -> &'static str {
        match self {
            Planted::OfModel(counterexample) => counterexample.name,
            Planted::OfProcedure(bug) => bug.name(),
        }
    }
}

impl Tally {
    /// Adds a trial, and returns its problem.
    fn add(&mut self, trial: Trial, is_repeated: bool) -> Option<Problem> {
        self.runs += 1;
        self.repeated += u64::from(is_repeated);
        self.operations += trial.operations;
        self.passed_us += trial.passed_us;
        for (fault, count) in trial.faults {
            *self.faults.entry(fault).or_default() += count;
        }
        for (request, count) in trial.requests {
            *self.requests.entry(request.into()).or_default() += count;
        }
        for (verb, count) in trial.procedures {
            *self.procedures.entry(verb).or_default() += count;
        }
        for property in trial.properties {
            *self.properties.entry(property.into()).or_default() += 1;
        }
        trial.problem
    }

    fn line(&self, began: Instant) -> String {
        let [runs, repeated, passed, operations] = [
            self.runs,
            self.repeated,
            self.passed_us / 1_000_000,
            self.operations,
        ]
        .map(grouped);
        let took = began.elapsed().as_secs_f64();
        let twice = if self.repeated > 0 {
            format!(", {repeated} of them twice to compare the results")
        } else {
            String::new()
        };
        let noun = if self.runs == 1 { "run" } else { "runs" };
        let line = format!(
            "{runs} {noun}{twice} · {passed} s of virtual time in {took:.1} s · {operations} operations"
        );
        wrap_list(&line, 0)
    }
}

/// Lists names with their counts, after a label of 8 columns.
fn counts(counts: &BTreeMap<String, u64>) -> String {
    let counts: Vec<_> = counts
        .iter()
        .map(|(name, count)| format!("{name} {}", grouped(*count)))
        .collect();
    wrap_list(&counts.join(" · "), 8)
}

fn shard(text: &str) -> Result<(u64, u64), String> {
    let read = || {
        let (at, of) = text.split_once('/')?;
        Some((at.parse().ok()?, of.parse().ok()?))
    };
    let found = read().filter(|(at, of)| (1..=*of).contains(at));
    found.ok_or_else(|| {
        format!("`{text}` is not a part of the seeds: write 2/4 for the second of four")
    })
}
