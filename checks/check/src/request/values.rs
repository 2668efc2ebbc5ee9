//! The request of a command that searches.

use std::path::PathBuf;
use std::time::Duration;

use raftlab_actors::Property;
use raftlab_suites::allowances::Allowance;
use raftlab_suites::catalogue::{LIVENESS, Tier};
use raftlab_traces::gallery::Counterexample;

use crate::cli::{
    BoundsArgs, Cli, Command, ExhaustiveArgs, Name, PropertyName, QuestionArgs, Rules, StartArgs,
    SubjectArgs,
};

/// A command with its options. An option that was not given, or that the command does not have, has its default.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "one for each flag")]
pub struct Request {
    /// The command, with the options that only it has.
    pub task: Task,
    /// The name that chooses the worlds, and the disabled rule.
    pub start: StartArgs,
    /// Properties and bounds.
    pub subject: SubjectArgs,
    /// `--always` of `check run`.
    pub always: Vec<String>,
    /// `--allow`.
    pub allowances: Vec<&'static Allowance>,
    /// `--allow-incomplete`.
    pub allows_incomplete: bool,
    /// `--no-damage-search`.
    pub skips_damage: bool,
    /// `--random`.
    pub is_random: bool,
    /// `--lasting-faults`.
    pub always_draws_faults: bool,
    /// `--budget`.
    pub budget_percent: Option<u32>,
    /// `--for`.
    pub time: Option<Duration>,
    /// `--threads`.
    pub threads: Option<u16>,
    /// The options of an exhaustive search.
    pub exhaustive: ExhaustiveArgs,
    /// `--seed`.
    pub seed: Option<u64>,
}

/// A command that searches.
#[derive(Clone, Debug, Default)]
pub enum Task {
    /// `check` without a command.
    Plain,
    /// `check run`.
    #[default]
    Run,
    /// `check weaken`.
    Weaken {
        /// The rules to disable.
        rules: Rules,
        /// True to save the counterexamples in the `gallery`.
        write: bool,
        /// Directory of the saved counterexamples.
        gallery: PathBuf,
    },
    /// `check ask`.
    Ask(QuestionArgs),
    /// `check explore`.
    Explore {
        /// Address or port to listen on.
        address: String,
        /// Trace at whose end the page opens.
        at: Option<PathBuf>,
    },
}

impl Request {
    /// Returns the request of a command line, or `None` if its command does not search.
    pub fn of(cli: &Cli) -> Option<Request> {
        let request = match cli.command.clone() {
            None => Request {
                task: Task::Plain,
                allowances: cli.allow.allowances.clone(),
                skips_damage: cli.no_damage_search,
                threads: cli.threads.count,
                ..Request::default()
            },
            Some(Command::Run(args)) => Request {
                start: args.start,
                subject: args.subject,
                always: args.always,
                allowances: args.allow.allowances,
                allows_incomplete: args.allow_incomplete,
                skips_damage: args.no_damage_search,
                is_random: args.random.random,
                always_draws_faults: args.random.lasting_faults,
                budget_percent: args.random.budget,
                time: args.method.timeout,
                threads: args.method.threads,
                exhaustive: args.method.exhaustive,
                ..Request::default()
            },
            Some(Command::Weaken(args)) => Request {
                task: Task::Weaken {
                    rules: args.rule,
                    write: args.write,
                    gallery: args.gallery,
                },
                subject: args.subject,
                time: args.method.timeout,
                threads: args.method.threads,
                exhaustive: args.method.exhaustive,
                ..Request::default()
            },
            Some(Command::Ask(args)) => Request {
                task: Task::Ask(args.question),
                start: StartArgs {
                    without: args.without,
                    ..StartArgs::default()
                },
                subject: SubjectArgs {
                    properties: Vec::new(),
                    bounds: args.bounds,
                },
                budget_percent: args.budget,
                time: args.time,
                threads: args.threads.count,
                ..Request::default()
            },
            Some(Command::Explore(args)) => Request {
                task: Task::Explore {
                    address: args.addr,
                    at: args.at,
                },
                start: args.start,
                subject: args.subject,
                threads: args.threads.count,
                ..Request::default()
            },
            Some(_) => return None,
        };
        Some(Request {
            seed: cli.common.seed,
            ..request
        })
    }

    /// Returns `check run NAME`.
    pub fn run(name: Name) -> Request {
        let mut request = Request::default();
        request.start.name = Some(name);
        request
    }

    /// Returns `check weaken RULE`.
    pub fn weaken(rule: &'static Counterexample) -> Request {
        Request {
            task: Task::Weaken {
                rules: Rules::One(rule),
                write: false,
                gallery: crate::cli::GALLERY.into(),
            },
            ..Request::default()
        }
    }

    /// Returns the request that opens the same world in the Explorer.
    #[must_use]
    pub fn exploring(&self) -> Request {
        let address = crate::cli::ADDRESS.into();
        Request {
            task: Task::Explore { address, at: None },
            start: self.start.clone(),
            subject: self.subject.clone(),
            ..Request::default()
        }
    }

    /// Returns the names of the only properties to check: those of `--property`, and that which has chosen the worlds.
    pub fn property_names(&self) -> Vec<PropertyName> {
        let mut names = self.subject.properties.clone();
        if let Some(Name::Properties(name)) = &self.start.name {
            names.push(name.clone());
        }
        names
    }

    /// Returns the properties with those names, each only once.
    pub fn properties(&self) -> Vec<&'static Property> {
        let mut properties: Vec<&Property> = Vec::new();
        for property in self
            .property_names()
            .iter()
            .flat_map(|name| &name.properties)
        {
            if properties.iter().all(|other| other.name != property.name) {
                properties.push(property);
            }
        }
        properties
    }

    /// Returns whether the request names the whole suite about progress.
    pub fn names_liveness(&self) -> bool {
        let is_liveness =
            matches!(self.start.name, Some(Name::Suite(suite)) if suite.name == LIVENESS);
        is_liveness && self.start.world.is_none()
    }

    /// Returns the size of the worlds that a name chooses.
    pub fn tier(&self) -> Tier {
        self.start.tier.unwrap_or_default()
    }

    /// Returns whether the user has given any bound.
    pub fn has_own_bounds(&self) -> bool {
        self.subject.bounds != BoundsArgs::default()
    }
}
