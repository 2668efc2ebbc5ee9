//! `lab random`: simulated clusters with random settings and faults, one for each seed.
//!
//! Each cluster has faults for a while, under load. Then everything is repaired, and the cluster must recover. The journals
//! and the history are judged as those of real servers: the cores are replayed under the properties of the model, and the
//! history must be linearizable.

pub mod judge;
mod memory;
pub mod plan;
pub mod run;
pub mod shrink;
mod table;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::Args;
use raftlab_cli::Common;
use raftlab_cli::console::{Console, fit, wrap_list, wrap_words};
use raftlab_units::format::grouped;
use raftlab_units::{Failure, exit};
use raftlab_viewer::Verdict;
use rayon::prelude::*;

use self::judge::Finding;
use self::plan::Plan;
use self::plan::RecoveryCheck;
use self::run::{Outcome, Recovery};
use crate::commands::random_seed;
use crate::commands::start::{On, RunOptions};
use crate::scenario::{Fault, Target, Time};

/// One in this many runs is repeated, to make sure that the result is the same.
const REPEATED: u64 = 20;

/// Number of runs between two progress reports.
const CHUNK: usize = 64;

/// Arguments of `lab random`.
#[derive(Clone, Debug, Args)]
pub struct RandomArgs {
    /// Number of seeds, starting with --seed
    #[arg(long, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub seeds: u64,
    /// Duration of the faults in each run
    #[arg(long = "for", value_name = "TIME", default_value = "20s", value_parser = raftlab_units::duration)]
    pub lasts: Duration,
    /// Run only the i-th of n parts of the seeds
    #[arg(long, value_name = "I/N", value_parser = shard)]
    pub shard: Option<(u64, u64)>,
    /// Do not shrink a failing run: print all of its faults, even those that the failure does not depend on
    #[arg(long)]
    pub no_shrink: bool,
    /// Disable this rule of Raft (or inject this bug) in all servers, and count the seeds until a violation is found;
    /// `all` tries each in turn
    #[arg(long, value_name = "RULE", num_args = 1..)]
    pub without: Option<Vec<String>>,
    /// Run one cluster of real processes instead, in real time (a soak test)
    #[arg(long, value_enum, default_value_t, value_name = "WHERE", conflicts_with_all = ["seeds", "shard", "no_shrink", "without"])]
    pub on: On,
    /// With --on: initial number of servers
    #[arg(long, value_name = "N", default_value_t = 3, requires = "on", value_parser = clap::value_parser!(u64).range(3..=7))]
    pub nodes: u64,
    /// With --on: options of the run.
    #[command(flatten)]
    pub run: RunOptions,
}

/// Totals of all runs.
#[derive(Debug, Default)]
struct Tally {
    runs: u64,
    repeated: u64,
    /// Runs that could not recover because a majority lost its logs.
    lost: u64,
    events: u64,
    operations: u64,
    passed_us: u64,
    faults: BTreeMap<String, u64>,
    checks: BTreeMap<RecoveryCheck, u64>,
    /// Runs without a liveness check after the recovery, for example because the settings guarantee none of the
    /// properties.
    unchecked: u64,
}

/// Runs seeds until one fails, or all are done.
///
/// # Errors
///
/// If a rule is not known.
pub fn random(args: &RandomArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    if common.out.is_some() || args.run.no_record || args.run.keep_data || !args.run.flags.is_empty() {
        return Err(Failure::usage(
            "simulated clusters choose their own settings, and leave no files: add --on udp",
        ));
    }
    if let Some(rules) = &args.without {
        return table::without(rules, args, console);
    }
    let first = common.seed.unwrap_or_else(random_seed);
    console.print(&format!("seed    {first}\n"));
    let (began, mut tally) = (Instant::now(), Tally::default());
    let (shard, shards) = args.shard.unwrap_or((1, 1));
    let ours = (0..args.seeds).filter(|at| at % shards == shard - 1);
    let seeds: Vec<u64> = ours.map(|at| first.wrapping_add(at)).collect();
    let mut failed = None;
    for chunk in seeds.chunks(CHUNK) {
        let runs: Vec<_> = chunk.par_iter().map(|seed| (*seed, run(*seed, args.lasts))).collect();
        for (seed, (outcome, finding)) in runs {
            tally.add(seed, outcome);
            failed = failed.or_else(|| finding.map(|finding| (seed, finding)));
        }
        if failed.is_some() {
            break;
        }
        // Print no progress after the last chunk of seeds: the final result comes next.
        if !common.quiet && tally.runs < seeds.len() as u64 {
            console.note(tally.line(began).trim_end());
        }
    }
    let exit = failed.as_ref().map_or(exit::OK, |(_, finding)| finding.exit);
    let (seeds, seed) = failed.as_ref().map_or((args.seeds, first), |(seed, _)| (1, *seed));
    let says = failed.as_ref().map_or_else(
        || "no violation; every cluster with a majority recovered".to_string(),
        |(seed, finding)| format!("{} (seed {seed})", finding.property),
    );
    if let Some((seed, finding)) = failed {
        console.print(&report(seed, finding, args));
    }
    let verdict = match exit {
        exit::OK => Verdict::Verified,
        exit::UNDECIDED => Verdict::Incomplete,
        exit::VIOLATED | exit::NOT_LIVE | exit::NOT_LINEARIZABLE | exit::DIVERGED => Verdict::Violated,
        _ => Verdict::Error,
    };
    let lasts = Time(args.lasts);
    console.print(&fit(&format!(
        "{}{}{}VERDICT {verdict}  {says}   exit {exit}\nrerun   lab random --seeds {seeds} --for {lasts} --seed {seed}\n",
        tally.line(began),
        tally.faults(),
        tally.checks(),
    )));
    Ok(exit)
}

/// Runs the plan of a seed, and judges the run. Some seeds run twice, to make sure that the result is the same.
fn run(seed: u64, lasts: Duration) -> (Outcome, Option<Finding>) {
    let plan = Plan::new(seed, lasts);
    let (outcome, mut finding) = judge::run(&plan, None);
    if is_repeated(seed) && finding.is_none() {
        let again = run::run(&plan, None, false);
        if (again.fingerprint, again.events) != (outcome.fingerprint, outcome.events) {
            let why = format!("two runs of seed {seed} differ");
            finding = Some(Finding { property: "same seed, same run".into(), why, exit: exit::NOT_THE_SAME });
        }
    }
    (outcome, finding)
}

fn is_repeated(seed: u64) -> bool {
    seed.is_multiple_of(REPEATED)
}

/// Describes a failed run as a scenario, with as few faults as possible.
fn report(seed: u64, finding: Finding, args: &RandomArgs) -> String {
    let plan = Plan::new(seed, args.lasts);
    let (plan, finding) = if args.no_shrink { (plan, finding) } else { shrink::shrink(plan, finding, None) };
    let check = RecoveryCheck::ALL.into_iter().find(|check| check.property() == finding.property);
    let check = check.map_or(String::new(), |check| format!("\nAfter the recovery, {check}."));
    let loss = plan.loss.map(|loss| Fault::Data(Target::Follower, loss));
    let loss =
        loss.map_or(String::new(), |loss| format!("\nAt the end: `{loss}`, and that server is replaced."));
    let about = format!(
        "Seed {seed}: {}.{check}{loss}\nThese are the faults of the run. `lab run FILE` has other latencies, and may\nend differently.",
        finding.property
    );
    // A picture of the clients' operations may follow.
    let (why, picture) = finding.why.split_at(finding.why.find('\n').unwrap_or(finding.why.len()));
    let why = wrap_words(&format!("{}: {why}", finding.property), 2);
    format!("{}\n✗ {why}{picture}\n", plan.scenario(about))
}

impl Tally {
    fn add(&mut self, seed: u64, outcome: Outcome) {
        self.runs += 1;
        self.repeated += u64::from(is_repeated(seed));
        self.lost += u64::from(outcome.recovery == Recovery::Impossible);
        self.events += outcome.events;
        self.operations += outcome.operations_count;
        self.passed_us += outcome.passed_us;
        match outcome.check {
            Some(check) => *self.checks.entry(check).or_default() += 1,
            None => self.unchecked += 1,
        }
        for (fault, count) in outcome.faults {
            *self.faults.entry(fault).or_default() += count;
        }
    }

    fn line(&self, began: Instant) -> String {
        let (passed, took) =
            (Duration::from_micros(self.passed_us).as_secs_f64(), began.elapsed().as_secs_f64());
        let some = |count: u64, says: &str| {
            if count == 0 { String::new() } else { says.replace('#', &grouped(count)) }
        };
        let line = format!(
            "{} runs{}{} · {passed:.0} s of virtual time in {took:.1} s · {} events · {} operations",
            grouped(self.runs),
            some(self.repeated, ", # of them twice to compare the results"),
            some(self.lost, " · in # of them, a majority lost its logs"),
            grouped(self.events),
            grouped(self.operations),
        );
        wrap_list(&line, 0) + "\n"
    }

    fn checks(&self) -> String {
        let counts = self.checks.iter().map(|(check, count)| (check.to_string(), count));
        let counts = counts.chain([("no further fault".to_string(), &self.unchecked)]);
        let checks: Vec<_> = counts.map(|(check, count)| format!("{check} {}", grouped(*count))).collect();
        format!("after recovery  {}\n", wrap_list(&checks.join(" · "), 16))
    }

    fn faults(&self) -> String {
        let faults: Vec<_> =
            self.faults.iter().map(|(fault, count)| format!("{fault} {}", grouped(*count))).collect();
        format!("faults  {}\n", wrap_list(&faults.join(" · "), 8))
    }
}

fn shard(text: &str) -> Result<(u64, u64), String> {
    let read = || {
        let (at, of) = text.split_once('/')?;
        Some((at.parse().ok()?, of.parse().ok()?))
    };
    let found = read().filter(|(at, of)| (1..=*of).contains(at));
    found.ok_or_else(|| format!("`{text}` is not a part of the seeds: write 2/4 for the second of four"))
}
