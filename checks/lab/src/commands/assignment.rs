//! `raftlab assignment DIR`: a learner's hand-in. One page shows each guarantee of Raft at work, with the evidence of a run.
//!
//! The runs are simulated, so a teacher can repeat them: `raftlab assignment DIR --check` compares the results.

mod page;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use fs_err as fs;
use raftlab_cli::Common;
use raftlab_cli::console::{Console, fit};
use raftlab_live::directory::{self, JOURNALS, PAGE};
use raftlab_runner::Verdict;
use raftlab_units::Failure;

use self::page::{BEHAVIOURS, Runs, page};
use super::run::Variant;
use super::start::{self, BackendKind, Start, is_good, print_verdict};

/// The scenario that measures latencies. It runs alone, and its journals need five times the space of all others.
const READS: &str = "reads";

/// Arguments of `raftlab assignment`, which writes a learner's hand-in, or checks one.
#[derive(Clone, Debug, Args)]
pub struct AssignmentArgs {
    /// Directory for the page and its runs, new or empty
    #[arg(value_name = "DIR")]
    home: PathBuf,
    /// Check a finished assignment: repeat its simulated runs, and compare the results with the files in DIR
    #[arg(long, conflicts_with = "on")]
    check: bool,
    /// Systems whose evidence is shown side by side: sim,etcd,hashicorp
    #[arg(long, value_enum, value_name = "WHERE", value_delimiter = ',', default_value = "sim")]
    on: Vec<BackendKind>,
}

/// Writes an assignment, or checks one.
pub fn assignment(args: &AssignmentArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    if args.check {
        return check(&args.home, common.seed, console);
    }
    let systems: BTreeSet<_> = args.on.iter().copied().collect();
    for on in &systems {
        // Fail early if a program is not installed: `slow-disk` needs all that any scenario needs.
        start(*on, "slow-disk", None)?.check()?;
    }
    let dir = &start::directory(&Common { out: Some(args.home.clone()), ..common.clone() }, "assignment")?;
    let others = || scenarios().into_iter().filter(|scenario| *scenario != READS);
    let mut runs = BTreeMap::new();
    // Runs on real systems mostly wait, so the systems run in parallel.
    std::thread::scope(|scope| {
        let spawn = |&on| (on, scope.spawn(move || play(on, others(), dir, common.seed)));
        for (on, thread) in systems.iter().map(spawn).collect::<Vec<_>>() {
            runs.insert(on, thread.join().expect("errors are returned")?);
        }
        Ok::<_, Failure>(())
    })?;
    for (on, runs) in &mut runs {
        runs.extend(play(*on, [READS], dir, common.seed)?);
    }
    fs::write(dir.join(PAGE), page(&runs))?;
    console.print(&format!("page    {}\n", dir.join(PAGE).display()));
    let reports = runs.values().flat_map(Runs::values).flatten();
    Ok(reports.map(|report| report.verdict.verdict).fold(Verdict::Verified, Verdict::worse).exit())
}

fn scenarios() -> BTreeSet<&'static str> {
    BEHAVIOURS.iter().map(|behaviour| behaviour.scenario).collect()
}

fn start(on: BackendKind, scenario: &str, seed: Option<u64>) -> Result<Start, Failure> {
    Variant { on, set: Vec::new() }.named(scenario, seed)
}

/// Returns the directory of a run, relative to the page.
fn path(on: BackendKind, scenario: &str) -> String {
    if on == BackendKind::Sim { scenario.into() } else { format!("{on}/{scenario}") }
}

/// Runs the scenarios that a system supports, each in its directory below `dir`.
fn play(
    on: BackendKind,
    scenarios: impl IntoIterator<Item = &'static str>,
    dir: &Path,
    seed: Option<u64>,
) -> Result<Runs, Failure> {
    let mut runs = Runs::new();
    for scenario in scenarios {
        let (start, dir) = (start(on, scenario, seed)?, dir.join(path(on, scenario)));
        if let Some(why) = start.why_unsupported() {
            runs.insert(scenario, Err(why));
            continue;
        }
        let report = start.run_in(&dir)?;
        let verdict = report.verdict.verdict;
        // A failed run on a real system is shown on the page. Stop only if it was simulated or interrupted.
        if !is_good(&report) && (on == BackendKind::Sim || verdict == Verdict::Incomplete) {
            return Err(Failure {
                exit: verdict.exit(),
                message: format!("{scenario}: {}", report.verdict.summary()),
            });
        }
        if (on, scenario) == (BackendKind::Sim, READS) {
            fs::remove_dir_all(dir.join(JOURNALS))?;
        }
        runs.insert(scenario, Ok(report));
    }
    Ok(runs)
}

/// Repeats the simulated runs of an assignment, and compares all their files. The others are judged again.
fn check(dir: &Path, seed: Option<u64>, console: &Console) -> Result<u8, Failure> {
    let given_page = fs::read_to_string(dir.join(PAGE))?;
    let has_runs =
        |on: &BackendKind| scenarios().iter().any(|scenario| dir.join(path(*on, scenario)).exists());
    if !has_runs(&BackendKind::Sim) {
        let dir = dir.display();
        return Err(Failure::data(format!(
            "{dir} has no simulated runs, and only those can be repeated: use --on sim,…"
        )));
    }
    let repeated = tempfile::tempdir()?;
    let mut runs =
        BTreeMap::from([(BackendKind::Sim, play(BackendKind::Sim, scenarios(), repeated.path(), seed)?)]);
    for on in
        BackendKind::value_variants().iter().copied().filter(|on| *on != BackendKind::Sim && has_runs(on))
    {
        console.print(&format!("· Runs on {on} cannot be repeated: the page is compared with their files\n"));
        for scenario in scenarios() {
            let run = match start(on, scenario, seed)?.why_unsupported() {
                Some(why) => Err(why),
                None => Ok(directory::judge(&dir.join(path(on, scenario)))?),
            };
            runs.entry(on).or_default().insert(scenario, run);
        }
    }
    let differences = BEHAVIOURS
        .iter()
        .map(|behaviour| (behaviour.title, difference(repeated.path(), dir, Path::new(behaviour.scenario))));
    let of_page = ("The page itself", (given_page != page(&runs)).then(|| PAGE.into()));
    let mut is_same = true;
    for (title, file) in differences.chain([of_page]) {
        is_same &= file.is_none();
        console.print(&fit(&match file {
            Some(file) => format!("✗ {title}: {} is missing or changed\n", file.display()),
            None => format!("✔ {title}\n"),
        }));
    }
    Ok(if is_same {
        print_verdict(Verdict::Verified, "every simulated run gives the same evidence again", console)
    } else {
        print_verdict(Verdict::Unexpected, "the files are not those of the repeated runs", console)
    })
}

/// Returns the first file at or below `name` in `original` that is missing or different in `copy`.
fn difference(original: &Path, copy: &Path, name: &Path) -> Option<PathBuf> {
    let Ok(entries) = fs::read_dir(original.join(name)) else {
        return (fs::read(original.join(name)).ok() != fs::read(copy.join(name)).ok()).then(|| name.into());
    };
    entries.flatten().filter_map(|entry| difference(original, copy, &name.join(entry.file_name()))).min()
}
