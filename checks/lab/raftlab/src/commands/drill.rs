//! `raftlab drill`: incidents as they reach an engineer on call, with metrics and logs alone. The injected faults are not shown.

use std::path::Path;

use clap::Args;
use fs_err as fs;
use raftlab_common::{Failure, exit};
use raftlab_diagnose::MONITORING;
use raftlab_runner::record::Samples;
use raftlab_runner::{Record, Report, simulate};
use raftlab_scenario::Scenario;
use raftlab_terminal::Common;
use raftlab_terminal::console::{Console, fit, wrap_paragraphs};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

use super::run::Variant;
use super::start::{self, BackendKind, Start, is_good};
use crate::live::directory::{self, PAGE, SCRAPES};

/// Arguments of `raftlab drill`.
#[derive(Clone, Debug, Args)]
pub struct DrillArgs {
    /// Number of the incident. Leave it out to list the incidents; etcd has a list of its own
    number: Option<usize>,
    /// Reveal the cause of the incident
    #[arg(long, requires = "number")]
    answer: bool,
    #[command(flatten)]
    variant: Variant,
}

/// A practice incident. Its number in the list of `raftlab drill` does not reveal the cause.
#[derive(Clone, Copy)]
struct Drill {
    /// Message that reports the incident to the engineer on call.
    alert: &'static str,
    /// Scenario that causes it: its name for the simulator, or a template of its text.
    scenario: &'static str,
    /// Cause, as `raftlab diagnose` names it.
    cause: &'static str,
}

/// An incident whose files have been written.
struct Incident {
    /// Description of the files with its metrics.
    files: String,
    /// The cause, and where to see what happened.
    answer: String,
    /// Command or page that reveals the answer.
    way_to_answer: String,
}

/// The drills in the simulator.
const SIMULATED: &[Drill] = &[
    Drill {
        alert: "Some clients of the key-value store get no answer for seconds, others do not notice anything.",
        scenario: "minority",
        cause: "leader-cut-off",
    },
    Drill {
        alert: "The leader changes every few seconds, and writes take long or fail. Nothing was deployed.",
        scenario: "flapping",
        cause: "slow-shared-storage",
    },
    Drill {
        alert: "For over a second nobody could write, just when the network team had finished its work.",
        scenario: "rejoin-disruptive",
        cause: "rejoin-disruptive",
    },
    Drill {
        alert: "Two services read different values under one key, and each swears that its write was acknowledged.",
        scenario: "bypassed",
        cause: "membership-bypassed",
    },
    Drill {
        alert: "Leadership moved once, writes were slow before, and are fine since.",
        scenario: "slow-disk",
        cause: "slow-disk",
    },
    Drill {
        alert: "Writes stopped for a moment. The process that led is still up, and answers its health checks.",
        scenario: "stalled-disk",
        cause: "stalled-disk",
    },
    Drill {
        alert: "Each new leader is deposed after a few seconds, and is healthy again as a follower.",
        scenario: "flapping-follows",
        cause: "slow-disk-of-leader",
    },
];

/// Maximum number of seeds that are tried until the incident occurs.
const TRIES: usize = 5;

/// The drills on etcd, with an empty line before each. The first paragraph explains the format.
const REAL: &str = include_str!("drills.txt");

/// Subdirectory for the run of a real system. `raftlab diagnose` does not read it.
const ANSWER: &str = "answer";

/// Lists the incidents, or creates the files of one.
pub fn drill(args: &DrillArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let on = args.variant.on;
    let drills = drills(on)?;
    let Some(number) = args.number else {
        for (number, drill) in (1..).zip(drills) {
            console.print(&fit(&format!("{number:<2}  {}\n", drill.alert)));
        }
        console.print(&format!("begin   raftlab drill 1{}\n", on.option()));
        return Ok(exit::OK);
    };
    let Some(drill) = number.checked_sub(1).and_then(|index| drills.get(index)) else {
        return Err(Failure::usage(format!(
            "there is no drill {number}: they are numbered from 1 to {}",
            drills.len()
        )));
    };

    let dir = start::directory(common, "drill")?;
    console.print(&fit(&format!("alert   {}\n", drill.alert)));
    let Incident {
        files,
        answer,
        way_to_answer,
    } = if on == BackendKind::Sim {
        simulated_incident(drill, number, &args.variant, common.seed, &dir)?
    } else {
        real_incident(drill, number, &args.variant, common.seed, &dir)?
    };

    let dir = dir.display();
    console.print(&format!(
        "have    {dir}\n        {files} · n*.log: server logs\n"
    ));
    if args.answer {
        console.print(&format!("cause   {answer}\n"));
    } else {
        console.print(&format!(
            "ask     raftlab diagnose {dir}\nanswer  {way_to_answer}\n"
        ));
    }
    Ok(exit::OK)
}

/// Causes the incident of a drill in the simulator, and writes its files to `dir`.
fn simulated_incident(
    drill: &Drill,
    number: usize,
    variant: &Variant,
    seed: Option<u64>,
    dir: &Path,
) -> Result<Incident, Failure> {
    let record = simulate_until_incident(drill, variant, seed)?;
    let record = save_evidence(record, dir)?;

    let setup = &record.setup;
    let about = setup
        .scenario
        .as_ref()
        .map_or("", |scenario| &scenario.about);

    // The answer has three parts, one below the other: the cause, the labelled command that repeats the run, and the
    // description of the scenario, which is aligned with that command.
    let cause = &drill.cause;
    let label = "was     ";
    let command = setup.rerun();
    let indent = " ".repeat(label.len());
    let about = wrap_paragraphs(about, label.len());
    Ok(Incident {
        files: format!("{MONITORING}: metrics and client results"),
        answer: format!("{cause}\n{label}{command}\n{indent}{about}"),
        way_to_answer: format!("raftlab drill {number} --seed {} --answer", setup.seed),
    })
}

/// Causes the incident of a drill on etcd, and writes its files to `dir`.
fn real_incident(
    drill: &Drill,
    number: usize,
    variant: &Variant,
    seed: Option<u64>,
    dir: &Path,
) -> Result<Incident, Failure> {
    // The cause and the script are filled in together, so that they make the same random choices.
    let seed = seed.unwrap_or_else(super::random_seed);
    let filled = fill(&format!("{}\n{}", drill.cause, drill.scenario), seed);
    let (cause, script) = filled.split_once('\n').unwrap_or_default();
    let scenario =
        Scenario::parse("drill", script).map_err(|error| Failure::internal(error.to_string()))?;

    let command = format!("raftlab drill {number}{}", variant.on.option());
    capture(variant.start(scenario, command, Some(seed)), dir)?;

    let page = dir.join(ANSWER).join(PAGE).display().to_string();
    Ok(Incident {
        files: "n*.prom: metrics, once a second".into(),
        answer: format!("{cause}\nwas     {page}"),
        way_to_answer: page,
    })
}

fn drills(on: BackendKind) -> Result<Vec<Drill>, Failure> {
    let parse = |text: &'static str| {
        let mut parts = text.splitn(3, '\n');
        Some(Drill {
            alert: parts.next()?,
            cause: parts.next()?,
            scenario: parts.next()?,
        })
    };
    match on {
        BackendKind::Sim => Ok(SIMULATED.to_vec()),
        BackendKind::Etcd => Ok(REAL.split("\n\n").skip(1).filter_map(parse).collect()),
        BackendKind::Udp | BackendKind::Hashicorp => {
            Err(Failure::usage("drills run only on sim or etcd"))
        }
    }
}

/// Simulates a drill with new seeds until its incident occurs. If a seed is given, only that one is tried.
fn simulate_until_incident(
    drill: &Drill,
    variant: &Variant,
    seed: Option<u64>,
) -> Result<Record, Failure> {
    let tries = if seed.is_some() { 1 } else { TRIES };
    for _ in 0..tries {
        let seed = seed.unwrap_or_else(super::random_seed);
        let start = variant.named(drill.scenario, Some(seed))?;
        let run = simulate(start.setup)?;
        let report = Report::new(run.record, &run.journals);
        if is_good(&report) {
            return Ok(report.record);
        }
    }
    Err(Failure::data(
        "the incident did not happen: try again, with another --seed or none",
    ))
}

/// Writes what an operator would have of a simulated run to `dir`. Returns the record without its faults.
fn save_evidence(mut record: Record, dir: &Path) -> Result<Record, Failure> {
    // The servers' events about injected faults would give away the answer.
    record.monitoring = record.monitoring.without_faults();

    let monitoring = serde_json::json!(record.monitoring).to_string();
    fs::write(dir.join(MONITORING), monitoring)?;
    for server in record.server_names() {
        let log = directory::simulated_log(&record, &server);
        fs::write(dir.join(format!("{server}.log")), log)?;
    }
    Ok(record)
}

/// Runs a drill on a real system, and moves the servers' metrics pages and logs to `dir`.
fn capture(mut start: Start, dir: &Path) -> Result<(), Failure> {
    start.setup.samples = Samples::Scrapes;
    start.setup.is_recorded = false;
    let answer = dir.join(ANSWER);
    let record = start.run_in(&answer)?.record;
    let keeps_data = false;
    directory::tidy(&answer, keeps_data);

    // The verdict needs journals, which a drill does not record. Check only that the incident happened as scripted.
    let all_fired = record.fired.iter().flatten().all(|count| count.fired > 0);
    let all_hold = record
        .expectations
        .iter()
        .all(|expectation| expectation.holds);
    if record.stopped.is_some() || !all_fired || !all_hold {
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

/// Fills in a template: a range such as `{1..9}` becomes a random number, and a list such as `{a|b}` becomes one of its
/// alternatives. All lists use the same random position, so `{a|b} {c|d}` becomes either `a c` or `b d`.
fn fill(template: &str, seed: u64) -> String {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let position = rng.next_u32() as usize;

    // The pieces alternate between plain text and the contents of braces.
    let mut filled = String::new();
    for (index, piece) in template.split(['{', '}']).enumerate() {
        if index % 2 == 0 {
            filled += piece;
        } else if let Some((low, high)) = parse_range(piece) {
            let number = low + rng.next_u32() % (high - low + 1);
            filled += &number.to_string();
        } else {
            let alternatives: Vec<_> = piece.split('|').collect();
            filled += alternatives[position % alternatives.len()];
        }
    }
    filled
}

/// Parses the bounds of a range such as `1..9`.
fn parse_range(text: &str) -> Option<(u32, u32)> {
    let (low, high) = text.split_once("..")?;
    Some((low.parse().ok()?, high.parse().ok()?))
}
