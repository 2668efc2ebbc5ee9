//! `raftlab assignment`: writes a complete example of a hand-in, or imports a run into one.

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use fs_err as fs;
use raftlab_common::{Failure, os};
use raftlab_course::hand_in::checklist::Checklist;
use raftlab_course::hand_in::review::{Evidence, Review};
use raftlab_course::hand_in::{self, HandIn, Recording, Source, page};
use raftlab_course::lesson::Lesson;
use raftlab_course::{Cancel, Refused, example};
use raftlab_terminal::Common;
use raftlab_terminal::console::{Console, fit, rerun};

use super::grade;
use super::run::Variant;
use super::start::{self, BackendKind};
use crate::live::directory;

/// Examples for the help text.
pub const EXAMPLES: &str = "\
Examples:
  raftlab assignment example.html
  raftlab assignment hand-in.html --import runs/latest
  raftlab assignment hand-in.html --import runs/latest --task minority";

/// Arguments of `raftlab assignment`.
#[derive(Clone, Debug, Args)]
pub struct AssignmentArgs {
    /// File to create for the sample or, with --import, your own hand-in file
    path: PathBuf,
    /// Add the run in this directory to the hand-in. The run can come from `demo`, from `up`, or from `run` with the seed that is
    /// derived from your name
    #[arg(long, value_name = "RUN", group = "mode")]
    import: Option<PathBuf>,
    /// Task that the imported run solves, such as `truncated` [default: all unsolved tasks that it solves]
    #[arg(long, requires = "import")]
    task: Option<String>,
    /// Name of the student, if --import starts a new hand-in
    #[arg(long, requires = "import")]
    name: Option<String>,
    /// Build the sample from runs on this backend. `udp` runs all tasks; the other backends run only the required tasks that they support
    #[arg(long, value_enum, value_name = "WHERE", group = "mode")]
    on: Option<BackendKind>,
}

/// Carries out the command, and returns its exit code.
pub fn assignment(
    args: &AssignmentArgs,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    if let Some(run) = &args.import {
        return import(args, run, console);
    }
    write_example(args, common, console)
}

/// Writes a complete hand-in.
fn write_example(args: &AssignmentArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let path = &args.path;
    if path.exists() {
        return Err(Failure::data(format!(
            "{} already exists: to grade it, use `raftlab grade`; to write the example, choose another name",
            path.display()
        )));
    }
    if path.extension().is_none_or(|extension| extension != "html") {
        return Err(Failure::usage(format!(
            "{}: end the name of the example with .html",
            path.display()
        )));
    }

    let mut hand_in = example::hand_in(example::NAME).map_err(data_error)?;
    if let Some(on) = args.on {
        record_built_in_scenarios(&mut hand_in, on, common, console)?;
    }
    console.print(&format!(
        "This is the example: the hand-in of {}.\n",
        hand_in.name
    ));
    save(&hand_in, path, console)
}

/// Runs the built-in scenarios of the tasks, and makes these runs the solutions.
fn record_built_in_scenarios(
    hand_in: &mut HandIn,
    on: BackendKind,
    common: &Common,
    console: &Console,
) -> Result<(), Failure> {
    let seed = hand_in::seed(&hand_in.name);
    let mut starts = Vec::new();
    for (task, lesson) in hand_in::tasks() {
        let scenario = hand_in::built_in_scenario(task);
        let start = Variant::plain(on).named(scenario, Some(seed))?;

        let is_wanted = on == BackendKind::Udp || hand_in::REQUIRED.contains(&task);
        if is_wanted && start.why_unsupported().is_none() {
            start.check()?;
            starts.push((task, lesson, start));
        }
    }

    let runs = start::directory(common, "assignment")?;
    for (task, lesson, start) in starts {
        // Some tasks share a scenario.
        let dir = runs.join(hand_in::built_in_scenario(task));
        if !dir.exists() {
            console.note(&start.setup.rerun());
            start.run_in(&dir)?;
        }
        let recording = recording(&dir, &hand_in.name)?;
        hand_in.solve(task, solution(&recording, task, &lesson)?);
    }
    Ok(())
}

/// Returns the hand-in into which a run is imported. Its file may not exist yet.
fn open_or_start(args: &AssignmentArgs) -> Result<HandIn, Failure> {
    let path = &args.path;
    let hand_in = match &args.name {
        _ if path.exists() => page::read(&read(path)?).map_err(|refused| at(path, &refused))?,
        Some(name) => HandIn {
            name: name.clone(),
            ..HandIn::default()
        },
        None => {
            return Err(Failure::usage(format!(
                "{} does not exist: save your hand-in in the course first, or start a new one with --name \"Your Name\"",
                path.display()
            )));
        }
    };
    if args
        .name
        .as_ref()
        .is_some_and(|name| hand_in::seed(name) != hand_in::seed(&hand_in.name))
    {
        return Err(Failure::usage(format!(
            "{} is the hand-in of {}: leave out --name",
            path.display(),
            hand_in.name
        )));
    }
    Ok(hand_in)
}

/// Makes the run in `dir` the solution of the given task, or else of all open tasks that it solves.
fn import(args: &AssignmentArgs, dir: &Path, console: &Console) -> Result<u8, Failure> {
    let mut hand_in = open_or_start(args)?;
    let recording = recording(dir, &hand_in.name)?;

    let mut solutions = Vec::new();
    if let Some(task) = args.task.as_deref() {
        let lesson = hand_in::task(task).map_err(|refused| Failure::usage(refused.error))?;
        solutions.push((task, solution(&recording, task, &lesson)?));
    } else {
        for (task, lesson) in hand_in::tasks() {
            let is_open = hand_in.solutions.iter().all(|known| known.lesson != task);
            if is_open && let Ok(run) = solution(&recording, task, &lesson) {
                solutions.push((task, run));
            }
        }
    }
    if solutions.is_empty() {
        let names: Vec<_> = hand_in::tasks().map(|(name, _)| name).collect();
        return Err(Failure::data(format!(
            "the run solves none of your open tasks. To see what it lacks, add --task with one of: {}",
            names.join(", ")
        )));
    }

    for (task, run) in solutions {
        let has_replaced = hand_in.solve(task, run);
        let verb = if has_replaced {
            "replaces your earlier one for"
        } else {
            "counts for"
        };
        console.print(&fit(&format!("✔ The run {verb} the task {task}.\n")));
    }

    let exit = save(&hand_in, &args.path, console)?;
    console.print(&fit(
        "To explain the run, go to “Hand-in” in the course, and choose “Open a saved hand-in”.\n",
    ));
    Ok(exit)
}

/// Judges the run in `dir`, and returns it as one of the learner `name`.
fn recording(dir: &Path, name: &str) -> Result<Recording, Failure> {
    let record = directory::load(dir)?;
    let journals = directory::journals(dir, &record)?;

    // No command repeats what a person did by hand, so such a run counts with any seed.
    let seed = hand_in::seed(name);
    if record.setup.scenario.is_some() && record.setup.seed != seed {
        let mut setup = record.setup;
        setup.seed = seed;
        return Err(Failure::data(format!(
            "the run was not made with the seed of {name}. Make it again with: {}",
            setup.rerun()
        )));
    }

    let recording = Recording::new(record, &journals).map_err(|refused| at(dir, &refused))?;
    Ok(Recording { seed, ..recording })
}

/// Returns a run as the solution of a task. If it is none, the error says why, and which commands give one.
fn solution(recording: &Recording, task: &str, lesson: &Lesson) -> Result<Source, Failure> {
    // Judge the whole run, because shortening it could hide a violation.
    let whole = Source::Recorded(Box::new(recording.clone()));
    if let Err(why) = Evidence::of(&whole, lesson, recording.seed, &Cancel::default()) {
        let [scripted, by_hand] =
            hand_in::commands(task, lesson, recording.seed).map(|command| rerun(&command));
        return Err(Failure::data(format!(
            "the run does not count for the task {task}: {why}.\n\
             This scenario solves the task:\n{scripted}\
             To solve it by hand, start with:\n{}",
            by_hand.trim_end()
        )));
    }

    let mut short = recording.clone();
    short.shorten(lesson).map_err(data_error)?;
    Ok(Source::Recorded(Box::new(short)))
}

/// Writes a hand-in, and prints what it still lacks.
fn save(hand_in: &HandIn, path: &Path, console: &Console) -> Result<u8, Failure> {
    let hand_in = HandIn {
        version: env!("CARGO_PKG_VERSION").into(),
        ..hand_in.clone()
    };
    let review = Review::of(&hand_in, &Cancel::default()).map_err(data_error)?;

    // Replace the file in one step, so that a full disk cannot destroy a learner's work.
    let partial = path.with_extension("partial");
    fs::write(&partial, page::write(&review))?;
    os::rename(&partial, path).map_err(|error| Failure::at(path, &error))?;

    let checklist = Checklist::of(&review, &hand_in.required);
    console.print(&grade::one::gaps(&checklist));
    console.print(&format!("page    {}\n", path.display()));
    Ok(raftlab_common::exit::OK)
}

/// Reads a file that another person has made. It stops one byte beyond the size that a hand-in may have.
pub(super) fn read(path: &Path) -> Result<String, Failure> {
    // Opening a named pipe would block.
    let metadata = std::fs::metadata(path).map_err(|error| Failure::at(path, &error))?;
    if !metadata.is_file() {
        return Err(Failure::data(format!(
            "{} is not a regular file",
            path.display()
        )));
    }

    let mut bytes = Vec::new();
    let mut file = fs::File::open(path)?.take(hand_in::BYTES_MAX as u64 + 1);
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

pub(super) fn data_error(refused: Refused) -> Failure {
    Failure::data(refused.error)
}

pub(super) fn at(path: &Path, refused: &Refused) -> Failure {
    Failure::data(format!("{}: {}", path.display(), refused.error))
}
