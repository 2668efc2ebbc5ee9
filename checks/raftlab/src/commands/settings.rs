//! The options that change a cluster. They are the same in all commands that start one.

use std::fmt::{self, Display};
use std::str::FromStr;

use clap::Args;

/// Highest number of servers that a cluster can start with.
pub const SERVERS_MAX: u64 = 9;

/// Changes to a cluster. They are displayed as a part of a command line, with a space before each option.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct Settings {
    /// Number of servers to start with
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=SERVERS_MAX))]
    pub servers: Option<u64>,
    /// Set a flag on every server, such as pre-vote=off
    ///
    /// The manual page lists the flags, under `raftlab server`. With --on, `etcd=PATH` or `hashicorp=PATH` chooses the program.
    ///
    /// The simulator also has `link-latency=1ms..5ms`, `sync-latency=1ms..5ms`, `link-bandwidth=125MB`,
    /// `disk-bandwidth=250MB` and `reorder=on`. With `buggify=20s`, normally rare delays and failures inside the servers become
    /// frequent for 20 seconds, so a scenario's `expect` line may miss its time limit.
    ///
    /// On simulated servers, you can also set limits that are fixed on real ones: `window-bytes`, `chunk-bytes`,
    /// `kept-bytes`, `segment-bytes`, `max-sessions`, `max-uncommitted`, `max-wait` and `applied-at-once`.
    #[arg(long, value_name = "KEY=VALUE", value_parser = flag)]
    pub set: Vec<Setting>,
}

/// A flag of the servers with its value, such as `pre-vote=off`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// Name of the flag, without its leading dashes.
    pub key: String,
    /// The value as it was typed.
    pub value: String,
}

impl Settings {
    /// Returns the arguments for each server, such as `--pre-vote off`.
    pub fn flags(&self) -> Vec<String> {
        let mut flags = Vec::new();
        for Setting { key, value } in &self.set {
            flags.extend([format!("--{key}"), value.clone()]);
        }
        flags
    }
}

/// Parses the value of `--set`.
fn flag(text: &str) -> Result<Setting, &'static str> {
    let setting: Setting = text.parse()?;
    match setting.key.as_str() {
        "servers" => Err("the number of servers is given with --servers N"),
        "without" => Err("a rule is disabled with --without RULE"),
        _ => Ok(setting),
    }
}

impl Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(servers) = self.servers {
            write!(f, " --servers {servers}")?;
        }
        for setting in &self.set {
            write!(f, " --set {setting}")?;
        }
        Ok(())
    }
}

impl FromStr for Setting {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Setting, Self::Err> {
        let (key, value) = text
            .split_once('=')
            .ok_or("write KEY=VALUE, such as pre-vote=off")?;
        Ok(Setting {
            key: key.replace('_', "-"),
            value: value.into(),
        })
    }
}

impl Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.key, self.value)
    }
}
