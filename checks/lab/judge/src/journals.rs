//! Checks recorded runs: replays the journals of all servers through the core.
//!
//! **Problem.** The checker proves things about the core. A real process adds disks, timers and threads around it, and
//! may run an old binary. Did it still do what the core does?
//!
//! **Idea.** The core is a pure function. Each server records every input of its core in a journal, with a fingerprint
//! of the output. Replaying the inputs must produce the same outputs; otherwise the process has *diverged* from the
//! core. All processes of one machine share a clock, so the journals can be merged in the order of real time. That
//! gives a whole cluster after each step: cores, disks and applied entries, as the model has them
//! ([`Observed`](raftlab_actors::Observed)). The model's own properties are checked on it; `properties.rs` says which
//! ones, and when.
//!
//! **Example.** n3 restarts, and its disk has lost the vote for n1. The report says:
//!
//! ```text
//! DIVERGED: n3, incarnation 2, step 0: on start: the disk holds term 1, no vote, …
//! VIOLATED one vote per term: n3, incarnation 2, step 0: on start: n3 changes its vote from n1 to nobody
//! ```
//!
//! # Checks between journals
//!
//! - An *incarnation* is one process of a server, from start to end. It must start with a disk that the previous one
//!   can have left: all confirmed writes, and possibly the first part of an unconfirmed batch.
//! - Every message that a server received must be in its sender's journal.
//! - Every server needs all its journals, complete and from its first start on. If anything is missing, the result is
//!   an error: nothing is proved.
//!
//! # Limits
//!
//! Whether clients got correct responses is for [`linearizable`](crate::linearizable) to decide. A journal that
//! was truncated exactly between two records looks like that of a process killed there, if the process is listed as
//! killed. It is noticed only if a later message or the next incarnation depends on what is missing.

pub mod applied_log;
mod cluster_checks;
mod events;
mod figures;
mod follow;
mod input;
mod notation;
mod periods;
pub mod properties;
mod read;
mod recorder;
mod report;
pub mod run;
pub mod sent_messages;
pub mod server;
mod state_machine;
mod writes;

use raftlab_actors::Server;
use raftlab_core::ServerId;

pub use self::events::{AnsweredChange, Events};
pub use self::figures::{Commit, Figures, ServerFigures};
pub use self::follow::Follower;
pub use self::input::{IncarnationId, Journals, Options, Outages};
pub use self::notation::{brief, decode_commands, describe_command, is_generated, readable};
pub use self::properties::{CheckedProperty, When, when};
pub use self::recorder::Recorder;
pub use self::report::{FindingKind, Position, ReplayFinding, Report, Totals};
use self::run::Run;
pub use self::writes::write_fingerprint;

/// Replays and checks journals. Never panics, whatever they contain.
pub fn judge(journals: &Journals, options: &Options) -> Report {
    let mut run = Run::new(options);
    let stopped = run.replay(journals).err();
    run.report(stopped)
}

/// Replays journals, and returns the final state of each server in the form of the model. Unsynced writes count as
/// written. A server that is not in `running` is returned as it is after a restart.
///
/// # Errors
///
/// Returns the reason if the journals cannot be replayed to their end.
pub fn last_servers(
    journals: &Journals,
    options: &Options,
    running: &[ServerId],
) -> Result<Vec<Server>, ReplayFinding> {
    let mut run = Run::new(&Options {
        is_verdict_only: true,
        ..options.clone()
    });
    run.replay(journals)?;
    Ok(run.model_servers(running))
}
