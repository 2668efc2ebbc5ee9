//! `raftlab assignment`: writes a complete example of a hand-in, or imports a run into one.

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use fs_err as fs;
use raftlab_common::Failure;
use raftlab_course::hand_in::checklist::Checklist;
use raftlab_course::hand_in::review::{Evidence, Review};
use raftlab_course::hand_in::{self, HandIn, Recording, Source, page};
use raftlab_course::{Cancel, Refused, example};
use raftlab_terminal::Common;
use raftlab_terminal::console::{Console, fit};

use super::grade;
use super::run::Variant;
use super::start::{self, BackendKind};
use crate::live::directory;

/// Examples for the help text.
pub const EXAMPLES: &str = "\
Examples:
  raftlab assignment example.html
  raftlab assignment hand-in.html --import runs/latest --task minority";

/// Arguments of `raftlab assignment`.
#[derive(Clone, Debug, Args)]
pub struct AssignmentArgs {
    /// A new file for the example, or with --import, your hand-in
    path: PathBuf,
    /// Add the run in this directory to the hand-in. Its seed must be the one that the hand-in in the web lab names
    #[arg(long, value_name = "RUN", group = "mode", requires = "task")]
    import: Option<PathBuf>,
    /// Task that the imported run solves, such as `truncated`
    #[arg(long, requires = "import")]
    task: Option<String>,
    /// Name of the learner, if --import starts a new hand-in
    #[arg(long, requires = "import")]
    name: Option<String>,
    /// Make the example from runs on these servers, as far as there are built-in scenarios for its tasks
    #[arg(long, value_enum, value_name = "WHERE", group = "mode")]
    on: Option<BackendKind>,
}

/// Carries out the command, and returns its exit code.
pub fn assignment(
    args: &AssignmentArgs,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    if let (Some(run), Some(task)) = (&args.import, &args.task) {
        return import(args, run, task, console);
    }
    write_example(args, common, console)
}

/// Writes a complete hand-in.
fn write_example(args: &AssignmentArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let path = &args.path;
    if path.exists() {
        return Err(Failure::data(format!(
            "{} exists already: to grade it, use `raftlab grade`; to write the example, choose another name",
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

/// Runs the built-in scenario of each task that has one, and makes these runs the solutions.
fn record_built_in_scenarios(
    hand_in: &mut HandIn,
    on: BackendKind,
    common: &Common,
    console: &Console,
) -> Result<(), Failure> {
    let seed = hand_in::seed(&hand_in.name);
    let mut starts = Vec::new();
    for task in hand_in::REQUIRED {
        if let Some(scenario) = hand_in::built_in_scenario(task) {
            let start = Variant::plain(on).named(scenario, Some(seed))?;
            start.check()?;
            starts.push((task, start));
        }
    }

    let runs = start::directory(common, "assignment")?;
    for (task, start) in starts {
        console.note(&start.setup.rerun());
        let dir = runs.join(task);
        start.run_in(&dir)?;
        let run = recorded_solution(&dir, task, &hand_in.name)?;
        hand_in.solve(task, run);
    }
    Ok(())
}

/// Makes a run the solution of a task, in a hand-in that may not exist yet.
fn import(args: &AssignmentArgs, run: &Path, task: &str, console: &Console) -> Result<u8, Failure> {
    let path = &args.path;
    let mut hand_in = match &args.name {
        _ if path.exists() => page::read(&read(path)?).map_err(|refused| at(path, &refused))?,
        Some(name) => HandIn {
            name: name.clone(),
            ..HandIn::default()
        },
        None => {
            return Err(Failure::usage(format!(
                "{} does not exist: save your hand-in in the web lab first, or start a new one with --name \"Your Name\"",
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

    let solution = recorded_solution(run, task, &hand_in.name)?;
    let has_replaced = hand_in.solve(task, solution);
    let verb = if has_replaced {
        "replaces your earlier one for"
    } else {
        "counts for"
    };
    console.print(&fit(&format!("✔ The run {verb} the task {task}.\n")));

    let exit = save(&hand_in, path, console)?;
    console.print(&fit(
        "To explain the run, go to “Hand-in” in the web lab, and choose “Open a saved hand-in”.\n",
    ));
    Ok(exit)
}

/// Returns the run in `dir` as a solution, if it solves the task for the learner `name`.
fn recorded_solution(dir: &Path, task: &str, name: &str) -> Result<Source, Failure> {
    let lesson = hand_in::task(task).map_err(|refused| Failure::usage(refused.error))?;
    let record = directory::load(dir)?;
    let journals = directory::journals(dir, &record)?;

    let seed = hand_in::seed(name);
    if record.setup.seed != seed {
        let mut setup = record.setup;
        setup.seed = seed;
        return Err(Failure::data(format!(
            "the run was not made with the seed of {name}. Make it again with: {}",
            setup.rerun()
        )));
    }

    let recording = Recording::new(record, &journals).map_err(|refused| at(dir, &refused))?;
    let run = Source::Recorded(Box::new(recording));
    Evidence::of(&run, &lesson, seed, &Cancel::default()).map_err(|why| {
        Failure::data(format!(
            "{} does not count for the task {task}: {why}",
            dir.display()
        ))
    })?;
    Ok(run)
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
    fs::rename(&partial, path)?;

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
