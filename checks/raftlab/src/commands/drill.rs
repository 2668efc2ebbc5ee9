//! `raftlab drill`: opens the last page of the course, an incident as it reaches an engineer on call.

use clap::Args;
use raftlab_common::Failure;
use raftlab_terminal::Common;
use raftlab_terminal::console::Console;

/// Arguments of `raftlab drill`.
#[derive(Clone, Debug, Args)]
pub struct DrillArgs {
    /// Number of the incident. Leave it out for your first unsolved one
    pub(super) number: Option<u64>,
}

/// Opens a simulated incident in the browser, and serves it until Ctrl-C.
pub fn drill(args: &DrillArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let seed = args.number.or(common.seed);
    let seed = seed.map_or(String::new(), |seed| seed.to_string());
    crate::serve::course_at(&format!("#incident={seed}"), console)
}
