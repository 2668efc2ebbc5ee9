//! `raftlab run`: runs one scenario or all of them, in the simulator or on processes.

use std::collections::BTreeMap;
use std::fs;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::time::Instant;

use clap::CommandFactory;
use parking_lot::{Mutex, RwLock};
use raftlab_cli::Common;
use raftlab_cli::console::{Console, fit, wrap_words};
use raftlab_server::program::Flags;
use raftlab_units::suggest::unknown;
use raftlab_units::{Failure, exit};
use raftlab_viewer::Verdict;
use raftlab_viewer::overview::{self, Part};

use super::cli::RunArgs;
use super::start::{self, Start};
use crate::scenario::library;
use crate::scenario::{Command, Scenario};
use crate::verbs::start::Output;
use raftlab_live::control::Ended;
use raftlab_live::processes::etcd::PROGRAM;
use raftlab_live::processes::hashicorp;
use raftlab_live::supervise;

/// Highest number of servers that `--set servers=N` accepts.
const SERVERS_MAX: u64 = 9;

/// Runs a scenario, or all built-in ones.
///
/// # Errors
///
/// If a scenario cannot be read, an option is invalid, or a run fails before its verdict.
pub fn run(args: &RunArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    if args.jobs.is_some() && args.scenario.as_deref() != Some("all") {
        return Err(Failure::usage(
            "`--jobs` is the number of scenarios that run at the same time: raftlab run all --jobs 2",
        ));
    }
    if args.check_determinism && args.on != super::cli::On::Sim {
        return Err(Failure::usage(
            "`--check-determinism` needs the simulator: real processes always differ",
        ));
    }
    match args.scenario.as_deref() {
        Some("all") => all(args, common, console),
        Some(scenario) => start(scenario, args)?.run(&args.run, common, console),
        None => list(console),
    }
}

/// Prints the built-in scenarios.
fn list(console: &Console) -> Result<u8, Failure> {
    let width = library::SCENARIOS.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    for (name, _) in library::SCENARIOS {
        console.print(&fit(&format!("{name:width$}  {}\n", library::find(name)?.title())));
    }
    console.note("\nRun one: raftlab run truncated");
    Ok(exit::OK)
}

/// Prepares the run of a scenario with these options, but does not start it.
///
/// # Errors
///
/// If there is no such scenario, or an option is invalid.
pub fn start(name: &str, args: &RunArgs) -> Result<Start, Failure> {
    let program = args.etcd.iter().map(|path| format!("{}={path}", PROGRAM.trim_start_matches('-')));
    let sets: Vec<_> = args.set.iter().cloned().chain(program).collect();
    let set: String = sets.iter().flat_map(|set| [" --set ", set]).collect();
    let check = if args.check_determinism { " --check-determinism" } else { "" };
    let command = format!("raftlab run {name}{}{set}{check}", args.on.typed());
    let start = Start::scenario(args.on, command, scenario(name, &sets)?)?;
    Ok(Start { is_repeated: args.check_determinism, ..start })
}

/// Runs a scenario without output.
///
/// # Errors
///
/// If there is no such scenario, an option is invalid, or the run fails before its verdict.
pub fn run_silently(name: &str, args: &RunArgs, common: &Common) -> Result<Ended, Failure> {
    Ok(start(name, args)?.run_to(&args.run, common, Output::Nowhere)?.0)
}

/// Scenarios that measure latencies. On real processes, no other scenario runs at the same time.
const MEASURES: [&str; 2] = ["failover", "reads"];

/// Runs all scenarios, and prints a line for each. The exit code is the first that is not 0.
fn all(args: &RunArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let parent = start::directory(args.run.dir.as_deref().or(common.out.as_deref()), "run-all")?;
    let (began, width) =
        (Instant::now(), library::SCENARIOS.iter().map(|(name, _)| name.len()).max().unwrap_or(0));
    let (together, interrupted) = (RwLock::new(()), supervise::interrupted()?);
    let (parts, launcher) = (Mutex::new(BTreeMap::new()), args.on.launcher());
    let run = |name: &str| {
        let is_alone = launcher.is_some() && MEASURES.contains(&name);
        let _alone = is_alone.then(|| together.write());
        let _beside = (!is_alone).then(|| together.read());
        if interrupted.load(Ordering::Relaxed) {
            return (Some(exit::INCOMPLETE), "not run: interrupted".to_string());
        }
        if let Ok(Some(why)) = start(name, args).map(|start| start.why_unsupported()) {
            return (None, why);
        }
        let mut args = args.clone();
        args.run.dir = Some(parent.join(name));
        args.run.is_part = true;
        let common = Common { out: None, quiet: true, ..common.clone() };
        let title = library::find(name).map_or(String::new(), |scenario| scenario.title().to_string());
        let ended =
            run_silently(name, &args, &common).unwrap_or_else(|failure| Ended::new(Err(&failure), &parent));
        let place = library::SCENARIOS.iter().position(|(known, _)| *known == name);
        parts
            .lock()
            .insert(place, Part::of_run(name, &format!("`{name}` {title}"), ended.verdict, &ended.says));
        let says = match ended.verdict {
            Verdict::Verified => ended.says,
            Verdict::ViolatedAsExpected => format!("{}: {}", ended.verdict, ended.says),
            _ => ended.line(),
        };
        (Some(ended.exit), says)
    };
    let jobs = args
        .jobs
        .map(usize::from)
        .or(launcher.map(|launcher| launcher.jobs()))
        .unwrap_or_else(rayon::current_num_threads);
    let (mut worst, mut verdict) =
        (exit::OK, "VERIFIED  every scenario that ran meets its expectations   exit 0".to_string());
    in_order(
        library::SCENARIOS.len(),
        jobs,
        |at| run(library::SCENARIOS[at].0),
        |at, (exit, says)| {
            let name = library::SCENARIOS[at].0;
            let mark = match exit {
                // This scenario is not applicable here.
                None => '·',
                Some(exit::OK) => '✔',
                Some(exit) => {
                    if worst == exit::OK {
                        (worst, verdict) = (exit, format!("{says} ({name})"));
                    }
                    '✗'
                }
            };
            let says = wrap_words(&says, width + 4);
            console.print(&format!("{mark} {name:width$}  {says}\n"));
        },
    );
    let path = parent.join("verdict.txt");
    fs::write(&path, verdict + "\n").map_err(|error| Failure::at(&path, &error))?;
    let parts: Vec<_> = parts.into_inner().into_values().collect();
    let page = parent.join("index.html");
    let intro =
        ["Each scenario breaks a cluster in one way. Open its story to see every step with its reason."
            .into()];
    fs::write(&page, overview::page("All scenarios", &intro, &parts))
        .map_err(|error| Failure::at(&page, &error))?;
    console.print(&format!("page    {}\n", page.display()));
    console.print(&format!("time    {:.0} s\n", began.elapsed().as_secs_f64()));
    Ok(worst)
}

/// Does `count` pieces of work, `jobs` of them at the same time, and reports the results in order.
fn in_order<T: Send>(
    count: usize,
    jobs: usize,
    work: impl Fn(usize) -> T + Sync,
    mut report: impl FnMut(usize, T),
) {
    let next = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        let (done, told) = channel();
        for _ in 0..jobs.min(count) {
            let (done, next, work) = (done.clone(), &next, &work);
            scope.spawn(move || {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    if at >= count || done.send((at, work(at))).is_err() {
                        return;
                    }
                }
            });
        }
        drop(done);
        let (mut waiting, mut due) = (BTreeMap::new(), 0);
        for (at, came) in told {
            waiting.insert(at, came);
            while let Some(came) = waiting.remove(&due) {
                report(due, came);
                due += 1;
            }
        }
    });
}

/// Returns a scenario with the changes of `--set`.
///
/// # Errors
///
/// If there is no such scenario, or a change is invalid.
pub fn scenario(name: &str, sets: &[String]) -> Result<Scenario, Failure> {
    let mut scenario = library::find(name)?;
    for set in sets {
        let Some((key, value)) = set.split_once('=') else {
            return Err(Failure::usage(format!("`--set {set}` has no value: write KEY=VALUE")));
        };
        let Some(Command::Up { servers, flags }) = scenario.steps.first_mut().map(|step| &mut step.command)
        else {
            continue;
        };
        if key == "servers" {
            let number = value.parse().ok().filter(|number| (1..=SERVERS_MAX).contains(number));
            *servers = number.ok_or_else(|| {
                Failure::usage(format!("`{value}` is not a number of servers from 1 to {SERVERS_MAX}"))
            })?;
            continue;
        }
        let (flag, command) = (key.replace('_', "-"), Flags::command());
        let known: Vec<_> = command.get_arguments().filter_map(|argument| argument.get_long()).collect();
        let others = ["servers", PROGRAM.trim_start_matches('-'), hashicorp::PROGRAM.trim_start_matches('-')];
        if !known.iter().chain(&others).any(|known| *known == flag) {
            return Err(Failure::usage(unknown("key of --set", &flag, known.into_iter().chain(others))));
        }
        let value = match value {
            "on" => "true",
            "off" => "false",
            other => other,
        };
        flags.extend([format!("--{flag}"), value.to_string()]);
    }
    Ok(scenario)
}
