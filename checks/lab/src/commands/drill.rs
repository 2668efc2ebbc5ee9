//! `raftlab drill`: incidents as they reach an engineer on call, with metrics and logs alone. The injected faults are not shown.

use std::path::Path;

use clap::Args;
use fs_err as fs;
use raftlab_cli::Common;
use raftlab_cli::console::{Console, fit, wrap_paragraphs};
use raftlab_diagnose::MONITORING;
use raftlab_live::directory::{self, PAGE, SCRAPES};
use raftlab_runner::record::Samples;
use raftlab_runner::{Record, Report, simulate};
use raftlab_scenario::Scenario;
use raftlab_units::{Failure, exit};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

use super::run::Variant;
use super::start::{self, BackendKind, Start, is_good};

/// Arguments of `raftlab drill`.
#[derive(Clone, Debug, Args)]
pub struct DrillArgs {
    /// Number of the incident; without it, all are listed. etcd and hashicorp have a list of their own
    number: Option<usize>,
    /// Reveal the cause
    #[arg(long, requires = "number")]
    answer: bool,
    #[command(flatten)]
    variant: Variant,
}

/// A practice incident. Its number in the list of `raftlab drill` does not reveal the cause.
#[derive(Clone, Copy)]
struct Drill {
    /// Message that reports the incident to the engineer on call.
    page: &'static str,
    /// Scenario that causes it: its name for the simulator, or a template of its text.
    scenario: &'static str,
    /// Cause, as `raftlab diagnose` names it.
    cause: &'static str,
}

/// The drills in the simulator.
const SIMULATED: &[Drill] = &[
    Drill {
        page: "Some clients of the key-value store get no answer for seconds, others do not notice anything.",
        scenario: "minority",
        cause: "leader-cut-off",
    },
    Drill {
        page: "The leader changes every few seconds, and writes take long or fail. Nothing was deployed.",
        scenario: "flapping",
        cause: "slow-shared-storage",
    },
    Drill {
        page: "For over a second nobody could write, just when the network team had finished its work.",
        scenario: "rejoin-disruptive",
        cause: "rejoin-disruptive",
    },
    Drill {
        page: "Two services read different values under one key, and each swears that its write was acknowledged.",
        scenario: "bypassed",
        cause: "membership-bypassed",
    },
    Drill {
        page: "Leadership moved once, writes were slow before, and are fine since.",
        scenario: "slow-disk",
        cause: "slow-disk",
    },
    Drill {
        page: "Writes stopped for a moment. The process that led is still up, and answers its health checks.",
        scenario: "stalled-disk",
        cause: "stalled-disk",
    },
    Drill {
        page: "Each new leader is deposed after a few seconds, and is healthy again as a follower.",
        scenario: "flapping-follows",
        cause: "slow-disk-of-leader",
    },
];

/// Maximum number of seeds that are tried until the incident occurs.
const TRIES: usize = 5;

/// The drills on etcd and hashicorp/raft, with an empty line before each. The first paragraph explains the format.
const REAL: &str = include_str!("drills.txt");

/// Subdirectory for the run of a real system. `raftlab diagnose` does not read it.
const ANSWER: &str = "answer";

/// Lists the incidents, or creates the files of one.
pub fn drill(args: &DrillArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let (drills, on) = (drills(args.variant.on)?, args.variant.on.option());
    let Some(number) = args.number else {
        (1..).zip(drills).for_each(|(number, drill)| {
            console.print(&fit(&format!("{number:<2}  {}\n", drill.page)))
        });
        console.print(&format!("begin   raftlab drill 1{on}\n"));
        return Ok(exit::OK);
    };
    let unknown = || {
        Failure::usage(format!(
            "there is no drill {number}: they are numbered from 1 to {}",
            drills.len()
        ))
    };
    let drill = drills.get(number.wrapping_sub(1)).ok_or_else(unknown)?;
    let dir = start::directory(common, "drill")?;
    console.print(&fit(&format!("alert   {}\n", drill.page)));
    let (files, answer, way_to_answer) = if args.variant.on == BackendKind::Sim {
        let Record { setup, .. } = simulate_incident(drill, &args.variant, common.seed, &dir)?;
        let about = wrap_paragraphs(
            setup
                .scenario
                .as_ref()
                .map_or("", |scenario| &scenario.about),
            8,
        );
        let answer = format!(
            "{}\nwas     {}\n        {about}",
            drill.cause,
            setup.rerun()
        );
        let files = format!("{MONITORING}: metrics and client results");
        (
            files,
            answer,
            format!("raftlab drill {number} --seed {} --answer", setup.seed),
        )
    } else {
        let seed = common.seed.unwrap_or_else(super::random_seed);
        let filled = fill(&format!("{}\n{}", drill.cause, drill.scenario), seed);
        let (cause, script) = filled.split_once('\n').unwrap_or_default();
        let scenario = Scenario::parse("drill", script)
            .map_err(|error| Failure::internal(error.to_string()))?;
        capture(
            args.variant
                .start(scenario, format!("raftlab drill {number}{on}"), Some(seed))?,
            &dir,
        )?;
        let page = dir.join(ANSWER).join(PAGE).display().to_string();
        (
            "n*.prom: metrics, once a second".into(),
            format!("{cause}\nwas     {page}"),
            page,
        )
    };
    let dir = dir.display();
    console.print(&format!(
        "have    {dir}\n        {files} · n*.log: server logs\n"
    ));
    console.print(&if args.answer {
        format!("cause   {answer}\n")
    } else {
        format!("ask     raftlab diagnose {dir}\nanswer  {way_to_answer}\n")
    });
    Ok(exit::OK)
}

fn drills(on: BackendKind) -> Result<Vec<Drill>, Failure> {
    let parse = |text: &'static str| {
        let mut parts = text.splitn(3, '\n');
        Some(Drill {
            page: parts.next()?,
            cause: parts.next()?,
            scenario: parts.next()?,
        })
    };
    match on {
        BackendKind::Sim => Ok(SIMULATED.to_vec()),
        BackendKind::Udp => Err(Failure::usage(
            "drills do not run on udp: choose sim, etcd or hashicorp",
        )),
        BackendKind::Etcd | BackendKind::Hashicorp => {
            Ok(REAL.split("\n\n").skip(1).filter_map(parse).collect())
        }
    }
}

/// Simulates a drill with new seeds until its incident occurs, and writes what an operator would have to `dir`.
fn simulate_incident(
    drill: &Drill,
    variant: &Variant,
    seed: Option<u64>,
    dir: &Path,
) -> Result<Record, Failure> {
    for _ in 0..if seed.is_some() { 1 } else { TRIES } {
        let run = simulate(
            variant
                .named(drill.scenario, seed.or_else(|| Some(super::random_seed())))?
                .setup,
        )?;
        let report = Report::new(run.record, &run.journals);
        if is_good(&report) {
            let mut record = report.record;
            // The servers' events about injected faults would give away the answer.
            record.monitoring = record.monitoring.without_faults();
            fs::write(
                dir.join(MONITORING),
                serde_json::json!(record.monitoring).to_string(),
            )?;
            for server in record.server_names() {
                fs::write(
                    dir.join(format!("{server}.log")),
                    directory::simulated_log(&record, &server),
                )?;
            }
            return Ok(record);
        }
    }
    Err(Failure::data(
        "the incident did not happen: try again, with another --seed or none",
    ))
}

/// Runs a drill on a real system, and moves the servers' metrics pages and logs to `dir`.
fn capture(mut start: Start, dir: &Path) -> Result<(), Failure> {
    (start.setup.samples, start.setup.is_recorded) = (Samples::Scrapes, false);
    let answer = dir.join(ANSWER);
    let Record {
        stopped,
        fired,
        expectations,
        ..
    } = start.run_in(&answer)?.record;
    directory::tidy(&answer, false);
    // The verdict needs journals, which a drill does not record. Check only that the incident happened as scripted.
    let has_fired = fired.iter().flatten().all(|count| count.fired > 0);
    if stopped.is_some() || !has_fired || expectations.iter().any(|expectation| !expectation.holds)
    {
        let message = format!(
            "the incident did not happen: see {}, and try again",
            answer.join(PAGE).display()
        );
        return Err(Failure {
            exit: exit::INCOMPLETE,
            message,
        });
    }
    for file in fs::read_dir(answer.join(SCRAPES))?.flatten() {
        fs::rename(file.path(), dir.join(file.file_name()))?;
    }
    Ok(())
}

/// Replaces each `{1..9}` by a random number, and each `{a|b}` by one alternative. One random choice holds for all
/// lists: `{a|b} {c|d}` becomes `a c` or `b d`.
fn fill(template: &str, seed: u64) -> String {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let position = rng.next_u32() as usize;
    let range = |part: &str| -> Option<(u32, u32)> {
        let (from, to) = part.split_once("..")?;
        from.parse().ok().zip(to.parse().ok())
    };
    let choose = |(at, part): (usize, &str)| match range(part) {
        _ if at % 2 == 0 => part.to_string(),
        Some((from, to)) => (from + rng.next_u32() % (to - from + 1)).to_string(),
        None => part
            .split('|')
            .nth(position % part.split('|').count())
            .unwrap_or_default()
            .to_string(),
    };
    template.split(['{', '}']).enumerate().map(choose).collect()
}
