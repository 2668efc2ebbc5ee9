//! `raftlab grade`: grades one hand-in, or a folder of them.

mod class;
mod limits;
pub(super) mod one;

use std::path::PathBuf;

use clap::Args;
use raftlab_common::Failure;
use raftlab_course::hand_in;
use raftlab_terminal::Common;
use raftlab_terminal::console::Console;

/// Examples for the help text.
pub const EXAMPLES: &str = "\
Every solution is checked again. Written explanations are shown, but not graded.

Examples:
  raftlab grade hand-in.html   Grade one hand-in, in detail
  raftlab grade class/         Grade a folder of them, and write a CSV file";

/// Arguments of `raftlab grade`.
#[derive(Clone, Debug, Args)]
pub struct GradeArgs {
    /// A file that a student saved with the course's “Save the hand-in” button, or a folder of such files
    path: PathBuf,
    /// Tasks and puzzles that must be solved, such as write,lease,exercise-vote, or groups: `all` (the tasks of all lessons),
    /// `levels`, `exercises`, `incidents` [default: the seven tasks of the assignment]
    #[arg(long, value_name = "TASKS", value_delimiter = ',')]
    require: Vec<String>,
    /// CSV file to create when grading a folder [default: grades.csv in that folder, or grades-2.csv if that exists]
    #[arg(long, value_name = "FILE")]
    csv: Option<PathBuf>,
}

/// Grades the hand-ins, and returns the exit code.
pub fn grade(args: &GradeArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let required = match args.require.as_slice() {
        [] => hand_in::REQUIRED.map(String::from).to_vec(),
        names => hand_in::required(names).map_err(|refused| Failure::usage(refused.error))?,
    };

    if args.path.is_dir() {
        class::grade(&args.path, &required, args.csv.as_deref(), common, console)
    } else if args.csv.is_some() {
        Err(Failure::usage(
            "--csv needs a folder of hand-ins, not a single file",
        ))
    } else {
        one::grade(&args.path, &required, common, console)
    }
}
