//! Drills on etcd and hashicorp/raft. They save metrics and logs of incidents with known causes, against which `lab
//! diagnose` is tested.

use std::fs;
use std::path::Path;

use raftlab_cli::Common;
use raftlab_cli::console::{Console, fit};
use raftlab_units::{Failure, exit};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

use raftlab_runner::recording::SCRAPES;
use crate::run::files::ScenarioDocument;
use crate::verbs::start::draw_seed;
use crate::verbs::cli::{DrillArgs, RunArgs, RunOptions};
use crate::verbs::{run, start};

/// The drills, with an empty line before each. The file's first paragraph explains the format.
const DRILLS: &str = include_str!("real.txt");

/// Lists the incidents, or creates the files of one.
pub fn drill(args: &DrillArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let mut drills = (1..).zip(DRILLS.split("\n\n").skip(1).filter_map(|drill| drill.split_once('\n')));
    let on = args.on.typed();
    let Some(number) = args.number else {
        drills.for_each(|(number, (page, _))| console.print(&fit(&format!("{number:<2}  {page}\n"))));
        console.print(&format!("begin   raftlab drill 1{on}\n"));
        return Ok(exit::OK);
    };
    let unknown = || Failure::usage(format!("there is no drill {number}: `raftlab drill{on}` lists them"));
    let (_, (page, template)) = drills.find(|(own, _)| *own == number).ok_or_else(unknown)?;
    let seed = common.seed.unwrap_or_else(draw_seed);
    let filled = fill(template, seed);
    let (cause, script) = filled.split_once('\n').unwrap_or_default();
    let dir = start::directory(common.out.as_deref(), "drill")?;
    console.print(&fit(&format!("page    {page}\n")));
    capture(script, args, &dir, &Common { seed: Some(seed), out: None, quiet: true, ..common.clone() })?;
    let dir = dir.display();
    console.print(&format!("have    {dir}\n        n*.prom: metrics, once a second · n*.log: server logs\n"));
    console.print(&if args.answer {
        format!("cause   {cause}\nwas     {dir}/{ANSWER}/transcript.txt\n")
    } else {
        format!("ask     raftlab diagnose {dir}\nanswer  {dir}/{ANSWER}/transcript.txt\n")
    });
    Ok(exit::OK)
}

/// Subdirectory for the run itself. `raftlab diagnose` does not read it.
const ANSWER: &str = "answer";

/// Runs a script, and moves the servers' metrics pages and logs to `dir`.
fn capture(script: &str, args: &DrillArgs, dir: &Path, common: &Common) -> Result<(), Failure> {
    let (answer, failed) = (dir.join(ANSWER), |error| Failure::at(dir, &error));
    let file = dir.join("drill.scenario");
    fs::write(&file, format!("{script}\ndown\n")).map_err(failed)?;
    let run = RunOptions {
        dir: Some(answer.clone()),
        is_part: true,
        is_scraped: true,
        no_record: true,
        ..RunOptions::default()
    };
    let args = RunArgs { on: args.on, etcd: args.etcd.clone(), run, ..RunArgs::default() };
    let ended = run::run_silently(&file.to_string_lossy(), &args, common);
    fs::remove_file(file).map_err(failed)?;
    ended?;
    // The verdict needs journals, which a drill does not record. Check only that the incident happened as scripted.
    let document = fs::read(answer.join("scenario.json")).map_err(failed)?;
    let ScenarioDocument { faults, expectations, stopped, .. } =
        serde_json::from_slice(&document).map_err(|error| Failure::internal(error.to_string()))?;
    if stopped.is_some()
        || faults.iter().any(|own| own.fired == 0)
        || expectations.iter().any(|own| !own.holds)
    {
        let message =
            format!("the incident did not happen: see {}/transcript.txt, and try again", answer.display());
        return Err(Failure { exit: exit::INCOMPLETE, message });
    }
    for entry in fs::read_dir(answer.join(SCRAPES)).map_err(failed)?.flatten() {
        fs::rename(entry.path(), dir.join(entry.file_name())).map_err(failed)?;
    }
    let _ = fs::remove_file(dir.join("verdict.txt"));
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
        None => part.split('|').nth(position % part.split('|').count()).unwrap_or_default().to_string(),
    };
    template.split(['{', '}']).enumerate().map(choose).collect()
}
