//! `raftlab drill`: incidents as they reach an engineer on call, with metrics and logs alone. The injected faults are not shown.

mod real;

use std::fs;
use std::path::{Path, PathBuf};

use raftlab_cli::Common;
use raftlab_cli::console::{Console, fit, wrap_list, wrap_paragraphs};
use raftlab_units::{Failure, exit};

use super::cli::{DrillArgs, On, RunArgs, RunOptions};
use super::{run, start};
use crate::verbs::start::draw_seed;
use crate::scenario::library;

/// A practice incident. Its number in the list of `raftlab drill` does not reveal the cause.
struct Drill {
    /// Message that reports the incident to the engineer on call.
    page: &'static str,
    /// Scenario that causes it.
    scenario: &'static str,
    /// Cause, as `raftlab diagnose` names it.
    cause: &'static str,
}

const DRILLS: &[Drill] = &[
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

/// Substrings that give away the injected faults. Lines with one of them are removed from a drill's files.
const TELLING: [&str; 2] = ["raftlab_faults_fired", "\"kind\":\"fault\""];

/// Files that a drill hands out, because a real operator would have them too: metrics, events, client statistics.
const KEPT: [&str; 4] = ["samples.jsonl", "events.jsonl", "load.jsonl", "metrics.prom"];

/// Lists the incidents, or creates the files of one.
///
/// # Errors
///
/// If there is no incident with this number, or a file cannot be written.
pub fn drill(args: &DrillArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    match args.on {
        On::Sim => {}
        On::Udp => return Err(Failure::usage("drills do not run on udp: choose sim, etcd or hashicorp")),
        On::Etcd | On::Hashicorp => return real::drill(args, common, console),
    }
    let Some(number) = args.number else {
        for (number, drill) in (1..).zip(DRILLS) {
            console.print(&fit(&format!("{number}  {}\n", drill.page)));
        }
        console.print("begin   raftlab drill 1\n");
        return Ok(exit::OK);
    };
    let drill = number.checked_sub(1).and_then(|at| DRILLS.get(at)).ok_or_else(|| {
        Failure::usage(format!("there is no drill {number}: they are numbered from 1 to {}", DRILLS.len()))
    })?;
    let dir = start::directory(common.out.as_deref(), "drill")?;
    let seed = begin(drill, &dir, common)?;
    console.print(&fit(&format!("page    {}\n", drill.page)));
    let files = "samples.jsonl: status and metrics, every 200 ms · events.jsonl, n*.log: server logs · \
                 load.jsonl: client results, per second · metrics.prom: the last scrape";
    console.print(&format!("have    {}\n        {}\n", dir.display(), wrap_list(files, 8)));
    if args.answer {
        let about = wrap_paragraphs(&library::find(drill.scenario)?.about, 8);
        console.print(&format!(
            "cause   {}\nwas     raftlab run {} --seed {seed}\n        {about}\n",
            drill.cause, drill.scenario
        ));
    } else {
        console.print(&format!(
            "ask     raftlab diagnose {}\nanswer  raftlab drill {number} --seed {seed} --answer\n",
            dir.display()
        ));
    }
    Ok(exit::OK)
}

/// Simulates a drill with new seeds until its incident occurs, and writes its files to `dir`. Returns the seed.
fn begin(drill: &Drill, dir: &Path, common: &Common) -> Result<u64, Failure> {
    for _ in 0..TRIES {
        let seed = common.seed.unwrap_or_else(draw_seed);
        if make(drill, seed, dir, common)? {
            return Ok(seed);
        }
        if common.seed.is_some() {
            let says = format!("seed {seed} causes no incident in this drill: change or omit --seed");
            return Err(Failure::data(says));
        }
    }
    Err(Failure::internal(format!("no incident occurred in {TRIES} simulated runs")))
}

/// Runs the scenario in a hidden directory, and copies its metrics and logs to `dir`. Returns whether the incident
/// happened.
fn make(drill: &Drill, seed: u64, dir: &Path, common: &Common) -> Result<bool, Failure> {
    let away = Away(dir.join(".away"));
    let run =
        RunOptions { dir: Some(away.0.clone()), is_part: true, keep_data: true, ..RunOptions::default() };
    let args = RunArgs { scenario: Some(drill.scenario.to_string()), run, ..RunArgs::default() };
    let common = Common { seed: Some(seed), out: None, quiet: true, ..common.clone() };
    if run::run_silently(drill.scenario, &args, &common)?.exit != exit::OK {
        return Ok(false);
    }
    let failed = |error| Failure::at(dir, &error);
    for entry in fs::read_dir(&away.0).map_err(failed)? {
        let name = entry.map_err(failed)?.file_name();
        let name = name.to_string_lossy();
        if is_kept(&name) {
            let text = fs::read_to_string(away.0.join(&*name)).map_err(failed)?;
            // Remove the lines about injected faults: they would give away the answer.
            let lines = text.lines().filter(|line| !TELLING.iter().any(|word| line.contains(word)));
            let lines: String = lines.flat_map(|line| [line, "\n"]).collect();
            fs::write(dir.join(&*name), lines).map_err(failed)?;
        }
    }
    // The verdict would give away the answer.
    let _ = fs::remove_file(dir.join("verdict.txt"));
    Ok(true)
}

/// A directory that is removed when this value is dropped.
pub struct Away(pub PathBuf);

impl Drop for Away {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Returns whether a drill hands out `file`: only metrics and logs, which a real operator would have too.
fn is_kept(file: &str) -> bool {
    KEPT.contains(&file) || Path::new(file).extension().is_some_and(|extension| extension == "log")
}
