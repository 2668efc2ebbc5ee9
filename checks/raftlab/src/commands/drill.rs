//! `raftlab drill`: incidents as they reach an engineer on call, with metrics alone. The injected faults are not shown.
//!
//! A simulated incident is the last page of the course. One on etcd is a directory with etcd's own metrics and logs.

use std::path::Path;

use clap::Args;
use fs_err as fs;
use raftlab_common::{Failure, exit};
use raftlab_runner::record::Samples;
use raftlab_scenario::Scenario;
use raftlab_scenario::template::fill;
use raftlab_terminal::Common;
use raftlab_terminal::console::{Console, fit};

use super::run::Variant;
use super::start::{self, BackendKind, Start};
use crate::live::directory::{self, PAGE, SCRAPES};

/// Arguments of `raftlab drill`.
#[derive(Clone, Debug, Args)]
#[command(mut_arg("on", |on| on.help(ON_HELP).hide_possible_values(true)))]
pub struct DrillArgs {
    /// Number of the incident. Leave it out for a new one, or with `--on etcd` for a list
    number: Option<u64>,
    /// With `--on etcd`, reveal the cause of the incident
    #[arg(long, requires = "number")]
    answer: bool,
    #[command(flatten)]
    variant: Variant,
}

const ON_HELP: &str = "`sim` shows charts in the browser; `etcd` saves the metrics of real servers for `raftlab diagnose`";

/// A practice incident on etcd. Its number in the list does not reveal the cause.
#[derive(Clone, Copy)]
struct Drill {
    /// Message that reports the incident to the engineer on call.
    alert: &'static str,
    /// Template of the scenario that causes it.
    scenario: &'static str,
    /// Cause, as `raftlab diagnose` names it.
    cause: &'static str,
}

/// The drills on etcd, with an empty line before each. The first paragraph explains the format.
const REAL: &str = include_str!("drills.txt");

/// Subdirectory for the run of a real system. `raftlab diagnose` does not read it.
const ANSWER: &str = "answer";

/// Opens a simulated incident in the browser, or causes one on etcd.
pub fn drill(args: &DrillArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let has_settings = !args.variant.settings.to_string().is_empty();
    match args.variant.on {
        BackendKind::Sim if args.answer || has_settings => Err(Failure::usage(
            "--answer, --servers and --set need --on etcd: a simulated incident is answered on its page",
        )),
        BackendKind::Sim => {
            let seed = args.number.or(common.seed);
            let seed = seed.map_or(String::new(), |seed| seed.to_string());
            crate::serve::course_at(&format!("#incident={seed}"), console)
        }
        BackendKind::Etcd => on_etcd(args, common, console),
        BackendKind::Udp | BackendKind::Hashicorp => {
            Err(Failure::usage("drills run only on sim or etcd"))
        }
    }
}

/// Lists the incidents on etcd, or creates the files of one.
fn on_etcd(args: &DrillArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let mut drills = (1..).zip(REAL.split("\n\n").skip(1).filter_map(Drill::parse));
    let Some(number) = args.number else {
        for (number, drill) in drills {
            console.print(&fit(&format!("{number:<2}  {}\n", drill.alert)));
        }
        console.print("begin   raftlab drill 1 --on etcd\n");
        return Ok(exit::OK);
    };
    let Some((_, drill)) = drills.find(|(other, _)| *other == number) else {
        return Err(Failure::usage(format!(
            "there is no drill {number}: `raftlab drill --on etcd` lists them"
        )));
    };

    // The cause and the script are filled in together, so that they make the same random choices.
    let seed = common.seed.unwrap_or_else(super::random_seed);
    let filled = fill(&format!("{}\n{}", drill.cause, drill.scenario), seed);
    let (cause, script) = filled.split_once('\n').unwrap_or_default();
    let scenario =
        Scenario::parse("drill", script).map_err(|error| Failure::internal(error.to_string()))?;

    let dir = start::directory(common, "drill")?;
    console.print(&fit(&format!("alert   {}\n", drill.alert)));
    let command = format!("raftlab drill {number} --on etcd");
    capture(args.variant.start(scenario, command, Some(seed)), &dir)?;

    let page = dir.join(ANSWER).join(PAGE);
    let page = page.display();
    let dir = dir.display();
    let files = "n*.prom: metrics, once a second · n*.log: server logs";
    console.print(&format!("have    {dir}\n        {files}\n"));
    if args.answer {
        console.print(&format!("cause   {cause}\nwas     {page}\n"));
    } else {
        console.print(&format!("ask     raftlab diagnose {dir}\nanswer  {page}\n"));
    }
    Ok(exit::OK)
}

impl Drill {
    fn parse(text: &'static str) -> Option<Drill> {
        let mut parts = text.splitn(3, '\n');
        Some(Drill {
            alert: parts.next()?,
            cause: parts.next()?,
            scenario: parts.next()?,
        })
    }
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
