//! `raftlab random`: a scenario with random settings and faults for each seed, played in the simulator.
//!
//! Each cluster has faults for a while, under load. Then everything is repaired, and the cluster must recover. The run is
//! judged as any other. A failure is shrunk, and written as a scenario file that repeats it exactly.
//! Each seed also tests the state machine alone ([`store`]), and one replica alone ([`one_replica`]).

pub mod one_replica;
pub mod store;
pub mod trial;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use raftlab_actors::{HostBug, Weakening};
use raftlab_common::format::grouped;
use raftlab_common::os::quoted;
use raftlab_common::panics::{catch_panic, located_panic_message};
use raftlab_common::{Failure, Verdict, exit};
use raftlab_runner::spec;
use raftlab_runner::spec::simulated;
use raftlab_scenario::Scenario;
use raftlab_scenario::Time;
use raftlab_scenario::plan::Plan;
use raftlab_terminal::console::{Console, fit, rerun, wrap_list, wrap_words};
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::{Common, Shard};
use raftlab_traces::gallery::{self, Counterexample};
use rayon::prelude::*;

use self::one_replica::{WITNESSES, Walk};
use self::trial::{Problem, Trial, shrink};
use crate::commands::random_seed;
use crate::commands::settings::Settings;
use crate::commands::start::{BackendKind, RunOptions};

/// Meaning of `PASSED` for random runs.
const ONLY_A_SAMPLE: &str = "no violation in this random sample";

/// One in this many runs is repeated, to make sure that the result is the same.
const REPEATED: u64 = 20;

/// Number of walks of one replica for each seed.
const WALKS: u64 = 2;

/// Number of seeds from which these walks must reach every witness. Each is reached by at least 7 % of them, so
/// chance alone misses one in fewer than one of a million such samples.
const WITNESSED_FROM: u64 = 100;

/// Number of seeds whose results are in memory at once.
const CHUNK: usize = 64;

/// Arguments of `raftlab random`.
#[derive(Clone, Debug, Args)]
pub struct RandomArgs {
    /// Number of seeds to try, counting up from --seed
    #[arg(long, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub seeds: u64,
    /// How long to inject faults in each run
    #[arg(long = "for", value_name = "TIME", default_value = "20s", value_parser = raftlab_common::duration)]
    pub duration: Duration,
    /// Split the seeds into N parts, and run only part I
    #[arg(long, value_name = "I/N", hide_short_help = true)]
    pub shard: Option<Shard>,
    /// Do not shrink a failing run: keep all of its faults, even those that the failure does not depend on
    #[arg(long, hide_short_help = true)]
    pub no_shrink: bool,
    /// Disable this rule of Raft, and count how many seeds it takes to find a violation
    ///
    /// You can also name a known bug to inject. `all` tries each rule and bug in turn. If you name only one rule or
    /// bug, the failing scenario is saved.
    #[arg(long, value_name = "RULE", num_args = 1..)]
    pub without: Option<Vec<String>>,
    /// Where the servers run. On real processes, there is a single run, in real time
    #[arg(long, value_enum, default_value_t, value_name = "WHERE", conflicts_with_all = ["seeds", "shard", "no_shrink", "without"])]
    pub on: BackendKind,
    /// Changes to the clusters.
    #[command(flatten)]
    pub settings: Settings,
    /// With --on: options of the run.
    #[command(flatten)]
    pub run: RunOptions,
}

/// The first problem of a seed.
struct Failed {
    seed: u64,
    /// Plan that shows the problem. Without one, only the seed repeats it.
    plan: Option<Plan>,
    problem: Problem,
}

/// Everything that one seed has tested.
#[derive(Default)]
struct Played {
    walks: Vec<Walk>,
    /// Run of the seed's plan. `None` if an earlier test has failed.
    trial: Option<Trial>,
    /// True if the plan was played twice, to compare the results.
    is_repeated: bool,
    failed: Option<Failed>,
}

/// Totals of all runs.
#[derive(Debug, Default)]
pub struct Tally {
    /// Number of seeds that were played.
    pub seeds: u64,
    runs: u64,
    repeated: u64,
    operations: u64,
    /// Number of acknowledged writes.
    pub writes: u64,
    passed_us: u64,
    /// Number of events in the walks of one replica.
    events: u64,
    /// Number of those walks that reached each witness.
    pub witnesses: BTreeMap<String, u64>,
    /// Number of faults that took effect, by kind.
    pub faults: BTreeMap<String, u64>,
    /// Number of requests that servers handled, by their names in the API.
    requests: BTreeMap<String, u64>,
    /// Number of runs that reached each rare moment.
    moments: BTreeMap<String, u64>,
    /// Number of runs in which each property was checked.
    properties: BTreeMap<String, u64>,
}

/// Runs seeds until one fails, or all are done.
///
/// # Errors
///
/// If a rule is not known, or the scenario of a failure cannot be written.
pub fn random(args: &RandomArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    check_flags(args)?;
    if let Some(rules) = &args.without {
        return table(rules, args, common, console);
    }

    let first_seed = common.seed.unwrap_or_else(random_seed);
    let began = Instant::now();
    console.print(&format!("seed    {first_seed}\n"));
    let total = grouped(args.offsets().count() as u64);
    let seeds_done = AtomicU64::new(0);
    let without = None;
    let (tally, failed) = search(args, first_seed, without, || {
        let done = grouped(seeds_done.fetch_add(1, Ordering::Relaxed) + 1);
        let seconds = began.elapsed().as_secs();
        console.progress(|| format!("{done} of {total} seeds in {seconds} s"));
    });
    let totals = tally.line(began);

    let Some(failed) = failed else {
        console.print(&format!("{totals}\n"));
        tally.print_counts(console);
        let (verdict, reason) = tally.verdict();
        let exit = print_verdict(verdict, &reason, console);
        console.print(&rerun(
            &args.command_line(first_seed, args.seeds, args.shard),
        ));
        return Ok(exit);
    };

    // After a failure, the counts of faults and requests are not printed: they would push the failure off the screen.
    let seed = failed.seed;
    let verdict = failed.problem.verdict;
    let reason = format!("{} (seed {seed})", failed.problem.property);
    // `save` shrinks the plan, the seed's random scenario. A failure elsewhere, as in the store's test, has no plan.
    if failed.plan.is_some() && !args.no_shrink {
        console.note(&format!(
            "seed {seed} fails: {}. Shrinking its scenario",
            failed.problem.property
        ));
    }
    save(failed, args, common, console)?;
    console.print(&format!("{totals}\n"));
    let exit = print_verdict(verdict, &reason, console);
    // The rerun plays only the seed that failed, so it needs no `--shard`.
    let shard = None;
    console.print(&rerun(&args.command_line(seed, 1, shard)));
    Ok(exit)
}

/// Checks the options and the servers' flags, so that a mistake is reported before any seed is played.
fn check_flags(args: &RandomArgs) -> Result<(), Failure> {
    let options = &args.run;
    if options.no_record || options.keep_data {
        return Err(Failure::usage(
            "simulated clusters have no files: add --on udp",
        ));
    }
    if args.settings.servers.is_some() {
        return Err(Failure::usage(
            "in the simulator, the seed chooses the number of servers: remove --servers, or add --on udp",
        ));
    }

    if args.offsets().next().is_none() {
        return Err(Failure::usage(
            "this shard has no seed: raise --seeds, or use fewer shards",
        ));
    }

    let flags = args.settings.flags();
    let (_, settings) = spec::without(&flags)?;
    spec::settings(&settings)?;
    Scenario::parse("flags", &format!("up 3{}", spaced(&flags)))
        .map_err(|error| Failure::usage(error.to_string()))?;
    Ok(())
}

/// Joins flags, with a space before each.
fn spaced(flags: &[String]) -> String {
    flags.iter().flat_map(|flag| [" ", flag]).collect()
}

/// Prints the line with the verdict, and returns its exit code.
fn print_verdict(verdict: Verdict, reason: &str, console: &Console) -> u8 {
    let exit = verdict.exit();
    console.print(&fit(&format!(
        "VERDICT {verdict}  {reason}   exit {exit}\n"
    )));
    exit
}

impl RandomArgs {
    /// Returns the distance of each seed to play from the first one.
    fn offsets(&self) -> impl Iterator<Item = u64> {
        self.shard.unwrap_or(Shard::WHOLE).below(self.seeds)
    }

    /// Returns the command that plays this number of seeds again, from `first_seed` on, or one shard of them.
    fn command_line(&self, first_seed: u64, seeds: u64, shard: Option<Shard>) -> String {
        let duration = Time(self.duration);
        let mut command =
            format!("raftlab random --seeds {seeds} --for {duration} --seed {first_seed}");
        if let Some(shard) = shard {
            command.extend([format!(" --shard {shard}")]);
        }
        command + &self.settings.to_string()
    }
}

/// Plays the seeds from `first` on, until one fails. Returns the totals so far, and the failure if there was one.
///
/// `without` is a defect to plant in every run. `progress` is called after each seed.
fn search(
    args: &RandomArgs,
    first: u64,
    without: Option<&Counterexample>,
    progress: impl Fn() + Sync,
) -> (Tally, Option<Failed>) {
    let seeds: Vec<u64> = args
        .offsets()
        .map(|offset| first.wrapping_add(offset))
        .collect();

    let mut tally = Tally::default();
    for chunk in seeds.chunks(CHUNK) {
        for played in play_until_failure(args, chunk, without, &progress) {
            if let Some(failed) = tally.add(played) {
                return (tally, Some(failed));
            }
        }
    }
    (tally, None)
}

/// Plays seeds in parallel, and begins no further one after a failure. The results are in order, and complete up to the
/// first seed that fails, so they do not depend on timing.
fn play_until_failure(
    args: &RandomArgs,
    seeds: &[u64],
    without: Option<&Counterexample>,
    progress: impl Fn() + Sync,
) -> Vec<Played> {
    let has_failed = AtomicBool::new(false);
    let wanted = seeds
        .iter()
        .enumerate()
        .take_while(|_| !has_failed.load(Ordering::Relaxed));
    let played = wanted.par_bridge().map(|(position, seed)| {
        let played = catch_panic(|| play(args, *seed, without)).unwrap_or_else(|panic| {
            // The checks catch the panics of servers themselves, so this one is their own.
            let problem = Problem {
                property: "the checks have a bug".into(),
                message: located_panic_message(&*panic),
                details: None,
                verdict: Verdict::Error,
            };
            Played::failed(*seed, problem)
        });
        has_failed.fetch_or(played.failed.is_some(), Ordering::Relaxed);
        progress();
        (position, played)
    });
    played.collect::<BTreeMap<_, _>>().into_values().collect()
}

/// Tests the store and one replica with a seed, and then plays the seed's plan, up to the first problem.
fn play(args: &RandomArgs, seed: u64, without: Option<&Counterexample>) -> Played {
    let mut played = Played::default();
    if without.is_none() {
        if let Err(mismatch) = store::check(seed) {
            return Played::failed(seed, Problem::of_store(mismatch));
        }
        for number in 0..WALKS {
            match one_replica::walk(seed.wrapping_mul(WALKS).wrapping_add(number)) {
                Ok(walk) => played.walks.push(walk),
                Err(failed) => return Played::failed(seed, Problem::of_walk(failed)),
            }
        }
        played.is_repeated = seed.is_multiple_of(REPEATED);
    }

    let plan = plan(args, seed, without);
    let mut trial = Trial::of(&plan, played.is_repeated);
    let problem = trial.problem.take();
    played.trial = Some(trial);

    // A planted defect counts as found only if a property is violated.
    if let Some(problem) = problem
        && (without.is_none() || problem.verdict == Verdict::Violated)
    {
        played.failed = Some(Failed {
            seed,
            plan: Some(plan),
            problem,
        });
    }
    played
}

impl Played {
    /// Returns the result of a seed whose problem is not that of a plan.
    fn failed(seed: u64, problem: Problem) -> Played {
        Played {
            failed: Some(Failed {
                seed,
                plan: None,
                problem,
            }),
            ..Played::default()
        }
    }
}

/// Returns the plan of a seed, with the defect `without` planted in its servers.
fn plan(args: &RandomArgs, seed: u64, without: Option<&Counterexample>) -> Plan {
    let mut plan = Plan::simulated(seed, args.duration);
    plan.flags += &spaced(&args.settings.flags());
    let Some(planted) = without else {
        return plan;
    };

    plan.flags.extend([" --without ", planted.name]);
    // A server with a planted host bug also runs without its guard against lost data. Losing its data would then
    // violate a property whatever the bug is, so the plan must not do that. The exception is `WipedServerReturns`,
    // which is about exactly such a loss.
    if let Weakening::HostBug(bug) = planted.weakening
        && bug != HostBug::WipedServerReturns
    {
        plan.loss = None;
    }
    plan
}

fn print_problem(problem: &Problem, console: &Console) {
    let headline = format!("{}: {}", problem.property, problem.message);
    console.print(&format!("✗ {}\n", wrap_words(&headline, 2)));
    for line in problem.details.iter().flat_map(|details| details.lines()) {
        console.print(&format!("  {}\n", wrap_words(line, 6)));
    }
}

/// Prints the problem of a seed. If a plan shows it, shrinks that plan first, and writes its scenario into a file.
fn save(
    failed: Failed,
    args: &RandomArgs,
    common: &Common,
    console: &Console,
) -> Result<(), Failure> {
    let mut problem = failed.problem;
    let Some(mut plan) = failed.plan else {
        print_problem(&problem, console);
        return Ok(());
    };
    if !args.no_shrink {
        (plan, problem) = shrink(plan, problem);
    }
    let dir = RunDir::create(common.dir.as_deref(), "random", &[])?;
    let file = dir.write(&format!("seed-{}.scenario", plan.seed), &plan.text())?;

    print_problem(&problem, console);
    let file = quoted(&file.to_string_lossy());
    console.print(&format!("\nrepeat  raftlab run {file}\n"));
    Ok(())
}

/// Prints a table of how many seeds it takes to detect each weakening, which is a disabled rule or an injected bug.
/// `names` are the values of `--without`. If they stand for a single weakening, the scenario that detects it is saved.
fn table(
    names: &[String],
    args: &RandomArgs,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    let weakenings = weakenings_named(names)?;

    let print = |name: &str, seeds: &str, property: &str| {
        console.print(&fit(&format!("{name:30} {seeds:>6}  {property}\n")));
    };
    print("weakening", "seeds", "violated in the simulator");
    let first_seed = common.seed.unwrap_or(1);
    let mut tried = 0;
    let mut detected = 0;
    for weakening in &weakenings {
        let name = weakening.name;
        // The simulator cannot reproduce every bug that the model checker can.
        if simulated(weakening).is_err() {
            print(name, "–", "not simulated");
            continue;
        }

        tried += 1;
        // The search stops at the first seed that fails, so its tally has the number of seeds that were needed.
        let (tally, failed) = search(args, first_seed, Some(*weakening), || {});
        let Some(failed) = failed else {
            print(name, &format!(">{}", args.seeds), "not found");
            continue;
        };
        // Only a violation detects the weakening. Any other problem is a bug in the checks, and ends the table.
        if failed.problem.verdict != Verdict::Violated {
            print_problem(&failed.problem, console);
            return Ok(failed.problem.verdict.exit());
        }
        detected += 1;
        print(name, &tally.seeds.to_string(), &failed.problem.property);
        if weakenings.len() == 1 {
            save(failed, args, common, console)?;
        }
    }

    let seeds = args.seeds;
    console.print(&format!(
        "{detected} of {tried} weakenings were detected in the simulator, within {seeds} seeds\n"
    ));
    Ok(if detected == tried {
        exit::OK
    } else {
        exit::INCOMPLETE
    })
}

/// Returns the disabled rules and injected bugs that the values of `--without` stand for.
fn weakenings_named(names: &[String]) -> Result<Vec<&'static Counterexample>, Failure> {
    if names == ["all"] {
        return Ok(gallery::all().collect());
    }

    let mut weakenings = Vec::new();
    for name in names {
        let counterexample = gallery::find(name)?;
        simulated(counterexample)?;
        weakenings.push(counterexample);
    }
    Ok(weakenings)
}

impl Tally {
    /// Adds what a seed has tested, and returns its failure.
    fn add(&mut self, played: Played) -> Option<Failed> {
        self.seeds += 1;
        for walk in played.walks {
            self.events += walk.events;
            for witness in walk.witnesses {
                *self.witnesses.entry(witness.into()).or_default() += 1;
            }
        }
        if let Some(trial) = played.trial {
            self.add_trial(trial, played.is_repeated);
        }
        played.failed
    }

    fn add_trial(&mut self, trial: Trial, is_repeated: bool) {
        self.runs += 1;
        self.repeated += u64::from(is_repeated);
        self.operations += trial.operations;
        self.writes += trial.writes;
        self.passed_us += trial.passed_us;

        for (fault, count) in trial.faults {
            *self.faults.entry(fault).or_default() += count;
        }
        for (request, count) in trial.requests {
            *self.requests.entry(request.into()).or_default() += count;
        }
        for moment in trial.moments {
            *self.moments.entry(moment).or_default() += 1;
        }
        for property in trial.properties {
            *self.properties.entry(property.into()).or_default() += 1;
        }
    }

    /// Returns the verdict of seeds that have found no problem, and its reason.
    pub fn verdict(&self) -> (Verdict, String) {
        let has_faults = self.faults.values().any(|count| *count > 0);
        let mut names = WITNESSES.iter().map(|witness| witness.name);
        let missed =
            names.find(|name| self.seeds >= WITNESSED_FROM && !self.witnesses.contains_key(*name));

        let lack = match (self.writes, has_faults, missed) {
            (1.., true, None) => return (Verdict::Passed, ONLY_A_SAMPLE.into()),
            (0, _, _) => "no write was acknowledged: raise --for".into(),
            (_, false, _) => "no fault took effect: raise --for or --seeds".into(),
            (_, _, Some(witness)) => format!("never reached: {witness}"),
        };
        (Verdict::Vacuous, lack)
    }

    /// Prints how often each fault, request, rare moment and property occurred.
    fn print_counts(&self, console: &Console) {
        console.print(&format!("faults  {}\n", counts(&self.faults)));
        console.print(&format!("API     {}\n", counts(&self.requests)));
        console.print(&format!("moments {}\n", counts(&self.moments)));
        let events = grouped(self.events);
        console.print(&format!("replica {events} events without a cluster\n"));
        if !self.witnesses.is_empty() {
            console.print(&format!("        {}\n", counts(&self.witnesses)));
        }
        console.print(&format!("checked {}\n", counts(&self.properties)));
    }

    /// Returns the totals in one line.
    fn line(&self, began: Instant) -> String {
        let runs = grouped(self.runs);
        let repeated = grouped(self.repeated);
        let passed = grouped(self.passed_us / 1_000_000);
        let operations = grouped(self.operations);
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
