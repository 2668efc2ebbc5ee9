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
use super::start::{self, BackendKind, is_good, print_verdict};

/// The scenario that measures latencies. It runs alone, and its journals need five times the space of all others.
const READS: &str = "reads";

/// Arguments of `raftlab assignment`.
#[derive(Clone, Debug, Args)]
pub struct AssignmentArgs {
    /// A new directory for the worked example. With --check, the file that a learner saved under “Hand-in” in the web lab
    #[arg(value_name = "PATH")]
    home: PathBuf,
    /// Replay the sessions in a hand-in, and report which behaviours they show. The learner's prose is not checked. If
    /// PATH is the directory of a worked example, repeat its simulated runs instead
    #[arg(long, conflicts_with = "on")]
    check: bool,
    /// Systems to run the example on. Their evidence is shown side by side, as with sim,etcd,hashicorp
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
    if !args.check {
        write_example(args, common, console)
    } else if args.home.is_dir() {
        check_example(&args.home, common.seed, console)
    } else {
        check_hand_in(&args.home, console)
    }
}

/// Runs every scenario of the example on each system, and writes the page about them.
fn write_example(args: &AssignmentArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    // Fail early if a program is not installed. It is enough to check `slow-disk`, because that scenario needs every
    // program that any other one needs.
    let systems: BTreeSet<_> = args.on.iter().copied().collect();
    for &on in &systems {
        Variant::plain(on).named("slow-disk", None)?.check()?;
    }

    let in_home = Common {
        out: Some(args.home.clone()),
        ..common.clone()
    };
    let dir = &start::directory(&in_home, "assignment")?;

    // Runs on real systems mostly wait, so the systems run in parallel.
    let mut runs = BTreeMap::new();
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for &on in &systems {
            let mut scenarios = scenarios();
            scenarios.remove(READS);
            threads.push((
                on,
                scope.spawn(move || play(on, scenarios, dir, common.seed)),
            ));
        }
        for (on, thread) in threads {
            runs.insert(on, thread.join().expect("errors are returned")?);
        }
        Ok::<_, Failure>(())
    })?;

    // Latencies are measured while nothing else runs.
    for (on, runs_of_system) in &mut runs {
        runs_of_system.extend(play(*on, [READS], dir, common.seed)?);
    }

    fs::write(dir.join(PAGE), page(&runs))?;
    console.print(&format!("page    {}\n", dir.join(PAGE).display()));

    let reports = runs.values().flat_map(Runs::values).flatten();
    let verdicts = reports.map(|report| report.verdict.verdict);
    Ok(verdicts.fold(Verdict::Verified, Verdict::worse).exit())
}

fn scenarios() -> BTreeSet<&'static str> {
    BEHAVIOURS
        .iter()
        .map(|behaviour| behaviour.scenario)
        .collect()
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
        let start = Variant::plain(on).named(scenario, seed)?;
        if let Some(why) = start.why_unsupported() {
            runs.insert(scenario, Err(why));
            continue;
        }

        let dir = dir.join(path(on, scenario));
        let report = start.run_in(&dir)?;
        let verdict = report.verdict.verdict;
        // If a run fails on a real system, the page shows that as its result. Only a failed simulation or an
        // interrupted run ends the command.
        if !is_good(&report) && (on == BackendKind::Sim || verdict == Verdict::Incomplete) {
            return Err(Failure {
                exit: verdict.exit(),
                message: format!("{scenario}: {}", report.verdict.summary()),
            });
        }

        // The journals of this scenario would take up most of the example's disk space.
        if on == BackendKind::Sim && scenario == READS {
            fs::remove_dir_all(dir.join(JOURNALS))?;
        }
        runs.insert(scenario, Ok(report));
    }
    Ok(runs)
}

/// Repeats the sessions of a hand-in, and prints what each one shows.
fn check_hand_in(file: &Path, console: &Console) -> Result<u8, Failure> {
    let page = fs::read(file)?;
    let solutions = hand_in::solutions(&String::from_utf8_lossy(&page)).unwrap_or_default();
    if solutions.is_empty() {
        let advice = "pass the HTML file that “Hand-in” in the web lab saves";
        return Err(Failure::data(format!(
            "{} has no sessions, or they are damaged: {advice}",
            file.display()
        )));
    }

    let mut unsolved_tasks: Vec<_> = COURSE.iter().map(|(name, _)| *name).collect();
    let mut solved_sessions = 0;
    for (number, solution) in (1..).zip(&solutions) {
        let repeated = solution.repeat(&Cancel::default());
        let is_solved = repeated.as_ref().is_ok_and(hand_in::Repeated::is_solved);
        if is_solved {
            solved_sessions += 1;
            unsolved_tasks.retain(|name| *name != solution.lesson);
        }

        let is_of_course = COURSE.iter().any(|(name, _)| *name == solution.lesson);
        let text = match repeated {
            Ok(repeated) => describe_session(&repeated, is_of_course),
            Err(refused) => format!("Session {number} cannot be repeated: {}", refused.error),
        };
        let mark = if is_solved { '✔' } else { '✗' };
        console.print(&fit(&format!("{mark} {text}\n")));
    }
    if !unsolved_tasks.is_empty() {
        console.print(&fit(&format!(
            "· Not shown: {}\n",
            unsolved_tasks.join(", ")
        )));
    }

    let summary = format!(
        "{solved_sessions} of {} sessions hold; {} of the course's {} tasks",
        solutions.len(),
        COURSE.len() - unsolved_tasks.len(),
        COURSE.len()
    );
    let verdict = if solved_sessions == solutions.len() {
        Verdict::Verified
    } else {
        Verdict::Unexpected
    };
    Ok(print_verdict(verdict, &summary, console))
}

/// Describes a session that was repeated: its lesson, the guarantees that it is about, and its evidence.
fn describe_session(repeated: &hand_in::Repeated, is_of_course: bool) -> String {
    let hand_in::Repeated {
        lesson, servers, ..
    } = repeated;
    let origin = if is_of_course {
        ""
    } else {
        "Not of the course, with its own goals: "
    };
    let title = &lesson.title;
    let guarantees = "";
    let evidence = repeated.evidence().collect::<Vec<_>>().join("\n    ");
    format!("{origin}{title} ({servers} servers): {guarantees}\n    {evidence}")
}

/// Repeats the simulated runs of the complete example in `dir`, and checks that they produce the same files. The
/// example's overview page is not compared, so it may have been edited.
fn check_example(dir: &Path, seed: Option<u64>, console: &Console) -> Result<u8, Failure> {
    let has_run = |scenario: &str| dir.join(scenario).exists();
    if !scenarios().into_iter().any(has_run) {
        let advice = "pass a learner's hand-in.html, or an example that was written with --on sim";
        return Err(Failure::data(format!(
            "{} has no simulated runs: {advice}",
            dir.display()
        )));
    }

    let repeated = tempfile::tempdir()?;
    play(BackendKind::Sim, scenarios(), repeated.path(), seed)?;

    let mut is_same = true;
    for behaviour in BEHAVIOURS {
        let title = behaviour.title;
        let line = match difference(repeated.path(), dir, Path::new(behaviour.scenario)) {
            Some(file) => {
                is_same = false;
                format!("✗ {title}: {} is missing or changed\n", file.display())
            }
            None => format!("✔ {title}\n"),
        };
        console.print(&fit(&line));
    }

    let (verdict, explanation) = if is_same {
        (
            Verdict::Verified,
            "every simulated run gives the same evidence again",
        )
    } else {
        (
            Verdict::Unexpected,
            "the files are not those of the repeated runs",
        )
    };
    Ok(print_verdict(verdict, explanation, console))
}

/// Returns the first file at or below `name` in `original` that is missing or different in `copy`.
fn difference(original: &Path, copy: &Path, name: &Path) -> Option<PathBuf> {
    let Ok(entries) = fs::read_dir(original.join(name)) else {
        // It is a file, not a directory.
        let expected = fs::read(original.join(name)).ok();
        let actual = fs::read(copy.join(name)).ok();
        return (actual != expected).then(|| name.into());
    };
    entries
        .flatten()
        .filter_map(|entry| difference(original, copy, &name.join(entry.file_name())))
        .min()
}
