//! Writes a request as the command that gives it.

use std::fmt::{self, Display};
use std::path::{Path, PathBuf};
use std::time::Duration;

use raftlab_common::os::quoted;
use raftlab_core::ReadMode;
use raftlab_search::Engine;
use raftlab_terminal::SWITCH;

use super::values::{Request, Task};
use crate::cli::{
    ADDRESS, BoundsArgs, DISKS, ExhaustiveArgs, GALLERY, READS, REDUCTIONS, TIERS, engine_name,
    name_among,
};

/// The options that a user has given, as the words of a command line.
#[derive(Debug, Default)]
pub struct Flags {
    /// Long name of the first one, for a message that refuses them.
    pub first: Option<&'static str>,
    words: Vec<String>,
}

impl Flags {
    fn push(&mut self, name: &'static str, words: impl IntoIterator<Item = String>) {
        self.first = self.first.or(Some(name));
        self.words.extend(words);
    }

    /// Adds an option that takes no value, if it `is_given`.
    fn plain(&mut self, name: &'static str, is_given: bool) {
        if is_given {
            self.push(name, [format!("--{name}")]);
        }
    }

    /// Adds a switch. It is on if it stands alone, and takes a value only as in `--pre-vote=off`.
    fn switch(&mut self, name: &'static str, given: Option<bool>) {
        match given {
            Some(false) => self.push(name, [format!("--{name}=off")]),
            _ => self.plain(name, given.is_some()),
        }
    }

    /// Adds an option once for each value that is `given`.
    fn value(&mut self, name: &'static str, given: impl IntoIterator<Item = impl Display>) {
        for value in given.into_iter().map(|value| value.to_string()) {
            // Without the `=`, a value that starts with a dash would be parsed as an option.
            if value.starts_with('-') {
                self.push(name, [format!("--{name}={value}")]);
            } else {
                self.push(name, [format!("--{name}"), value]);
            }
        }
    }

    fn path(&mut self, name: &'static str, given: Option<&PathBuf>) {
        self.value(name, given.map(|path| path.display()));
    }

    fn of_task(&mut self, task: &Task) {
        match task {
            Task::Plain | Task::Run => {}
            Task::Weaken { write, gallery, .. } => {
                self.plain("write", *write);
                self.path(
                    "gallery",
                    Some(gallery).filter(|dir| *dir != Path::new(GALLERY)),
                );
            }
            Task::Ask(question) => {
                self.value("then", &question.then);
                self.path("from", question.from.as_ref());
                self.plain("always", question.always);
            }
            Task::Explore { address, at } => {
                self.value("addr", Some(address).filter(|address| *address != ADDRESS));
                self.path("at", at.as_ref());
            }
        }
    }

    fn of_bounds(&mut self, given: &BoundsArgs) {
        self.value("servers", given.servers);
        self.value("initial-voters", given.initial_voters);
        self.switch("stable-leader", given.stable_leader);
        self.value("max-term", given.max_term);
        self.value("max-timeouts", given.max_timeouts);
        self.value("max-commands", given.max_commands);
        self.value("max-resends", given.max_resends);
        self.value("max-heartbeats", given.max_heartbeats);
        self.value("max-retries", given.max_retries);
        self.switch("single-retries", given.single_retries);
        self.value("max-announcements", given.max_announcements);
        self.value("max-groups", given.max_groups);
        self.value("max-crashes", given.max_crashes);
        self.value("max-transfers", given.max_transfers);
        self.value("max-changes", given.max_changes);
        self.switch("only-add", given.only_add);
        self.switch("returning-servers", given.returning_servers);
        self.value("max-compactions", given.max_compactions);
        self.value("max-chunk", given.max_chunk);
        self.value("max-entries", given.max_entries);
        self.value("max-window", given.max_window);
        self.value("max-kept", given.max_kept);
        self.value("disk", given.disk.map(|disk| name_among(DISKS, &disk)));
        self.value("network", given.network);

        self.switch("pre-vote", given.features.pre_vote);
        self.switch("check-quorum", given.features.check_quorum);
        self.switch("disregard-votes", given.features.disregard_votes);

        let reads = given.reads;
        self.value(
            "read-mode",
            reads.reads.map(|mode: ReadMode| name_among(READS, &mode)),
        );
        self.value("max-reads", reads.max_reads);
        self.value("max-ticks", reads.max_ticks);
        self.value("max-skew", reads.max_skew);
        self.value("lease-promise", reads.lease_promise);
        self.value("lease-drift", reads.lease_drift);
    }

    fn of_exhaustive(&mut self, given: &ExhaustiveArgs) {
        let engine = Some(given.engine).filter(|engine| *engine != Engine::default());
        self.plain("unreduced", given.unreduced);
        self.value("engine", engine.map(engine_name));
        self.value(
            "reduce",
            given.reduce.map(|which| name_among(REDUCTIONS, &which)),
        );
        self.value("max-depth", given.max_depth);
        self.value("max-states", given.max_states);
        self.path("checkpoint", given.checkpoint.as_ref());
        self.value("checkpoint-every", given.checkpoint_every.map(exact_time));
        self.path("resume", given.resume.as_ref());
        self.path("spill", given.spill.as_ref());
        self.path("hosts", given.hosts.as_ref());
        self.value("process", given.process);
        self.value(
            "symmetry",
            given.symmetry.map(|is_on| name_among(SWITCH, &is_on)),
        );
        self.plain("exact", given.exact);
        self.plain("fingerprints", given.fingerprints);
        self.value("fingerprint-seed", given.fingerprint_seed);
        self.value("max-memory", given.max_memory.map(exact_size));
    }
}

impl ExhaustiveArgs {
    /// Returns the options that were given.
    pub fn flags(&self) -> Flags {
        let mut flags = Flags::default();
        flags.of_exhaustive(self);
        flags
    }
}

impl Request {
    /// Returns the options that were given, apart from the seed, which every command accepts.
    pub fn flags(&self) -> Flags {
        let mut flags = Flags::default();
        flags.plain("random", self.is_random);
        flags.plain("lasting-faults", self.always_draws_faults);
        flags.of_task(&self.task);
        flags.value("tier", self.start.tier.map(|tier| name_among(TIERS, &tier)));
        flags.value("world", self.start.world);
        flags.value("without", self.start.without.map(|rule| rule.name));
        flags.value(
            "allow",
            self.allowances.iter().map(|allowance| &allowance.slug),
        );
        flags.plain("allow-incomplete", self.allows_incomplete);
        flags.plain("no-damage-search", self.skips_damage);
        flags.value("property", &self.subject.properties);
        flags.value("always", &self.always);
        flags.of_bounds(&self.subject.bounds);
        flags.value("budget", self.budget_percent);
        flags.value("for", self.time.map(exact_time));
        flags.value("threads", self.threads);
        flags.of_exhaustive(&self.exhaustive);
        flags
    }

    /// Returns the command that repeats the search. It saves no checkpoint, since that of this search may be in the way.
    pub fn rerun(&self) -> String {
        let mut request = self.clone();
        request.exhaustive.checkpoint = None;
        request.exhaustive.checkpoint_every = None;
        request.to_string()
    }

    /// Returns the words of the command, beginning with `check`.
    pub fn words(&self) -> Vec<String> {
        let name = self.start.name.as_ref().map(|name| name.as_str().into());
        let (command, argument) = match &self.task {
            Task::Plain => (None, None),
            Task::Run => (Some("run"), name),
            Task::Weaken { rules, .. } => (Some("weaken"), Some(rules.to_string())),
            Task::Ask(asked) => (Some("ask"), asked.question.clone()),
            Task::Explore { .. } => (Some("explore"), name),
        };
        let mut flags = self.flags();
        flags.value("seed", self.seed);

        let mut words: Vec<_> = ["check"]
            .into_iter()
            .chain(command)
            .map(String::from)
            .collect();
        match argument {
            // Only after `--` is such a question not taken for an option.
            Some(argument) if argument.starts_with('-') => {
                flags.words.extend(["--".into(), argument]);
            }
            _ => words.extend(argument),
        }
        [words, flags.words].concat()
    }
}

impl Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = self.words();
        let quoted: Vec<_> = words.iter().map(|word| quoted(word)).collect();
        f.write_str(&quoted.join(" "))
    }
}

/// Writes a duration without rounding it.
fn exact_time(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 60.. if seconds % 60 == 0 && time.subsec_nanos() == 0 => {
            format!("{}m", seconds / 60)
        }
        0 if time.subsec_nanos().is_multiple_of(1_000_000) => format!("{}ms", time.as_millis()),
        _ => format!("{}s", time.as_secs_f64()),
    }
}

/// Writes a size without rounding it.
fn exact_size(bytes: u64) -> String {
    let units = [
        ("GiB", 1 << 30),
        ("GB", 1_000_000_000),
        ("MiB", 1 << 20),
        ("MB", 1_000_000),
        ("KiB", 1 << 10),
    ];
    match units
        .into_iter()
        .find(|(_, size)| bytes.is_multiple_of(*size))
    {
        Some((unit, size)) => format!("{}{unit}", bytes / size),
        None => bytes.to_string(),
    }
}
