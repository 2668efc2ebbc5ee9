//! The arguments of `check`, and their help. Each is parsed into a typed value here, and nowhere else.

mod ask;
mod bounds;
mod commands;
mod method;
mod names;
mod unused;

pub use self::ask::{ASK_GUIDE, AskArgs, QuestionArgs};
pub use self::bounds::{
    BoundsArgs, COUNT_MAX, DISKS, FeatureArgs, LEASE_READS, READS, ReadArgs, Timeouts,
};
pub use self::commands::{
    ADDRESS, Cli, Command, ExploreArgs, FormatArgs, GALLERY, Listed, LogsArgs, ProveArgs,
    ReplayArgs, RunArgs, StartArgs, SubjectArgs, TIERS, WeakenArgs,
};
pub use self::method::{ExhaustiveArgs, REDUCTIONS, engine_name, name_among};
pub use self::names::{Name, ONE_SERVER, PropertyName, Rules};
