//! `raftlab assignment`: checks the hand-in that a learner has saved in the web lab, or writes the complete example, which
//! shows each guarantee of Raft at work with the evidence of a run.

mod page;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::Args;
use fs_err as fs;
use raftlab_cli::Common;
use raftlab_cli::console::{Console, fit};
use raftlab_live::directory::{JOURNALS, PAGE};
use raftlab_runner::Verdict;
use raftlab_units::Failure;
use raftlab_web::lesson::COURSE;
use raftlab_web::{Cancel, hand_in};

use self::page::{BEHAVIOURS, Runs, page};
use super::run::Variant;
use super::start::{self, BackendKind, Start, is_good, print_verdict};

/// The scenario that measures latencies. It runs alone, and its journals need five times the space of all others.
const READS: &str = "reads";

/// Arguments of `raftlab assignment`.
#[derive(Clone, Debug, Args)]
pub struct AssignmentArgs {
    /// New directory for the complete example. With --check, the file that a learner saved under “Hand-in” in the web lab
    #[arg(value_name = "PATH")]
    home: PathBuf,
    /// Repeat the sessions in a hand-in, and say which behaviours they show. Prose is ignored. In a directory, repeat the example's simulated runs
    #[arg(long, conflicts_with = "on")]
    check: bool,
    /// Systems whose evidence is shown side by side: sim,etcd,hashicorp
    #[arg(
        long,
        value_enum,
        value_name = "WHERE",
        value_delimiter = ',',
        default_value = "sim"
    )]
    on: Vec<BackendKind>,
}

/// Writes the example, or checks a hand-in.
pub fn assignment(
    args: &AssignmentArgs,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    if args.check {
        return if args.home.is_dir() {
            check_example(&args.home, common.seed, console)
        } else {
            check(&args.home, console)
        };
    }
    let systems: BTreeSet<_> = args.on.iter().copied().collect();
    for on in &systems {
        // Fail early if a program is not installed: `slow-disk` needs all that any scenario needs.
        start(*on, "slow-disk", None)?.check()?;
    }
    let dir = &start::directory(
        &Common {
            out: Some(args.home.clone()),
            ..common.clone()
        },
        "assignment",
    )?;
    let others = || {
        scenarios()
            .into_iter()
            .filter(|scenario| *scenario != READS)
    };
    let mut runs = BTreeMap::new();
    // Runs on real systems mostly wait, so the systems run in parallel.
    std::thread::scope(|scope| {
        let spawn = |&on| {
            (
                on,
                scope.spawn(move || play(on, others(), dir, common.seed)),
            )
        };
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
    Ok(reports
        .map(|report| report.verdict.verdict)
        .fold(Verdict::Verified, Verdict::worse)
        .exit())
}

fn scenarios() -> BTreeSet<&'static str> {
    BEHAVIOURS
        .iter()
        .map(|behaviour| behaviour.scenario)
        .collect()
}

fn start(on: BackendKind, scenario: &str, seed: Option<u64>) -> Result<Start, Failure> {
    Variant {
        on,
        set: Vec::new(),
    }
    .named(scenario, seed)
}

/// Returns the directory of a run, relative to the page.
fn path(on: BackendKind, scenario: &str) -> String {
    if on == BackendKind::Sim {
        scenario.into()
    } else {
        format!("{on}/{scenario}")
    }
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

/// Repeats the sessions of a hand-in, and prints what each one shows.
fn check(file: &Path, console: &Console) -> Result<u8, Failure> {
    let page = fs::read(file)?;
    let solutions =
        hand_in::solutions(&String::from_utf8_lossy(&page)).filter(|all| !all.is_empty());
    let solutions = solutions.ok_or_else(|| {
        let advice = "pass the HTML file that “Hand-in” in the web lab saves";
        Failure::data(format!(
            "{} has no sessions, or they are damaged: {advice}",
            file.display()
        ))
    })?;
    let (mut missing, mut failed) = (COURSE.iter().map(|(name, _)| *name).collect::<Vec<_>>(), 0);
    for (number, solution) in (1..).zip(&solutions) {
        let repeated = solution.repeat(&Cancel::default());
        let is_solved = repeated.as_ref().is_ok_and(hand_in::Repeated::is_solved);
        failed += usize::from(!is_solved);
        missing.retain(|name| !is_solved || *name != solution.lesson);
        let is_of_course = COURSE.iter().any(|(name, _)| *name == solution.lesson);
        let text = match repeated {
            Ok(repeated) => {
                let hand_in::Repeated {
                    lesson, servers, ..
                } = &repeated;
                let origin = if is_of_course {
                    ""
                } else {
                    "Not of the course, with its own goals: "
                };
                let evidence = repeated.evidence().collect::<Vec<_>>().join("\n    ");
                format!(
                    "{origin}{} ({servers} servers): {}\n    {evidence}",
                    lesson.title,
                    lesson.guarantees.join(", ")
                )
            }
            Err(refused) => format!("Session {number} cannot be repeated: {}", refused.error),
        };
        console.print(&fit(&format!(
            "{} {text}\n",
            if is_solved { '✔' } else { '✗' }
        )));
    }
    if !missing.is_empty() {
        console.print(&fit(&format!("· Not shown: {}\n", missing.join(", "))));
    }
    let shown = format!(
        "{} of {} sessions hold; {} of the course's {} tasks",
        solutions.len() - failed,
        solutions.len(),
        COURSE.len() - missing.len(),
        COURSE.len()
    );
    Ok(print_verdict(
        if failed == 0 {
            Verdict::Verified
        } else {
            Verdict::Unexpected
        },
        &shown,
        console,
    ))
}

/// Repeats the simulated runs of the complete example, and compares their files. Its page may be changed.
fn check_example(dir: &Path, seed: Option<u64>, console: &Console) -> Result<u8, Failure> {
    if !scenarios()
        .iter()
        .any(|scenario| dir.join(scenario).exists())
    {
        let advice = "pass a learner's hand-in.html, or an example that was written with --on sim";
        return Err(Failure::data(format!(
            "{} has no simulated runs: {advice}",
            dir.display()
        )));
    }
    let (repeated, mut is_same) = (tempfile::tempdir()?, true);
    play(BackendKind::Sim, scenarios(), repeated.path(), seed)?;
    for page::Behaviour {
        title, scenario, ..
    } in BEHAVIOURS
    {
        let file = difference(repeated.path(), dir, Path::new(scenario));
        is_same &= file.is_none();
        console.print(&fit(&match file {
            Some(file) => format!("✗ {title}: {} is missing or changed\n", file.display()),
            None => format!("✔ {title}\n"),
        }));
    }
    Ok(if is_same {
        print_verdict(
            Verdict::Verified,
            "every simulated run gives the same evidence again",
            console,
        )
    } else {
        print_verdict(
            Verdict::Unexpected,
            "the files are not those of the repeated runs",
            console,
        )
    })
}

/// Returns the first file at or below `name` in `original` that is missing or different in `copy`.
fn difference(original: &Path, copy: &Path, name: &Path) -> Option<PathBuf> {
    let Ok(entries) = fs::read_dir(original.join(name)) else {
        return (fs::read(original.join(name)).ok() != fs::read(copy.join(name)).ok())
            .then(|| name.into());
    };
    entries
        .flatten()
        .filter_map(|entry| difference(original, copy, &name.join(entry.file_name())))
        .min()
}
