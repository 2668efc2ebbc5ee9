//! Refuses the options that the parser accepts, but that would have no effect on the command.

use raftlab_common::Failure;
use raftlab_terminal::{Uses, WriteOut};

use super::commands::{Cli, Command, FormatArgs, ReplayArgs};

impl Cli {
    /// Fails at the first option that the command would not obey. Those of a search are left to its plan.
    pub(crate) fn refuse_unused_options(&self) -> Result<(), Failure> {
        let Some(command) = &self.command else {
            return Ok(());
        };
        let has_allowances = !self.allow.allowances.is_empty();
        if self.no_damage_search || has_allowances || self.threads.count.is_some() {
            return Err(Failure::usage(
                "before a command, --allow, --no-damage-search and --threads have no effect: write them after it",
            ));
        }

        let uses = match command {
            Command::Run(_) | Command::Weaken(_) | Command::Ask(_) | Command::Prove(_) => Uses::ALL,
            Command::Logs(_) => Uses {
                seed: false,
                ..Uses::ALL
            },
            Command::List { .. } => Uses::FORMATS,
            Command::Replay(args) if has_format(args, self.common.write_out) => Uses::FORMATS,
            Command::Replay(_)
            | Command::Explore(_)
            | Command::Completions { .. }
            | Command::Man => Uses::NONE,
        };
        self.common.refuse_unused(uses)
    }
}

/// Returns whether a replay can have this `format` together with its other options. Its JSON is a report without a drawing.
fn has_format(args: &ReplayArgs, format: WriteOut) -> bool {
    let is_selection = args.to.is_some() || !args.hide.is_empty() || !args.only.is_empty();
    let wants_drawing = is_selection || args.output.is_some() || !args.show.is_empty();
    args.format == FormatArgs::default() && !(format == WriteOut::Json && wants_drawing)
}
