//! Requests and their plans. Nothing here searches.

use std::collections::BTreeSet;

use clap::{Arg, CommandFactory, Parser};
use raftlab_actors::{Bounds, Setup};
use raftlab_check::cli::Cli;
use raftlab_check::plan::{Job, Plan, WorldJob};
use raftlab_check::request::{Environment, Request};
use raftlab_common::random::Rng;
use raftlab_core::ReadMode;
use raftlab_engine::{Mode, Reductions};
use raftlab_guided::{Aim, DEFAULT_BUDGET, drawn_worlds};

/// Values for options that list none. Each option refuses most of them.
#[rustfmt::skip]
const VALUES: [&str; 28] = [
    "0", "1", "2", "7", "90", "1.5", "250ms", "0.25ms", "2h", "1000", "3GB", "8GiB", "1.5MiB", "unlimited", "ordered", "all",
    "election", "Election Safety", "guarantees", "persist-vote", "one-server", "a.leader && b.role == 'leader'", "-1 < a.term", "my dir",
    "duplicating", "nonduplicating", "up-to-date-log", "commit-own-term",
];

fn request(words: &[impl AsRef<str>]) -> Option<Request> {
    Request::of(&Cli::try_parse_from(words.iter().map(AsRef::as_ref)).ok()?)
}

fn plan(command: &str) -> Plan {
    let environment = Environment {
        cores: 4,
        ..Environment::default()
    };
    let request = request(&crate::words(command)).expect(command);
    Plan::new(&request, &environment).expect(command)
}

fn first_world(command: &str) -> WorldJob {
    plan(command).worlds().next().expect(command).clone()
}

/// Returns the word of a command line that gives `argument` a random value.
fn random_word(argument: &Arg, rng: &mut Rng) -> String {
    let listed = argument.get_possible_values();
    let listed: Vec<_> = listed
        .iter()
        .map(|value| value.get_name().to_string())
        .collect();
    let value = match listed.len() {
        0 => rng.one_of(&VALUES),
        count => &listed[rng.below(count)],
    };
    match argument.get_long() {
        Some(name) if argument.get_action().takes_values() => format!("--{name}={value}"),
        Some(name) => format!("--{name}"),
        None => value.into(),
    }
}

fn assert_parses_back(words: &[impl AsRef<str>]) {
    let typed = request(words).unwrap();
    let printed = request(&typed.words()).unwrap_or_else(|| panic!("{typed} is refused"));
    let is_same = format!("{printed:?}") == format!("{typed:?}");
    let words: Vec<_> = words.iter().map(AsRef::as_ref).collect();
    assert!(is_same, "{words:?} became {typed}");
}

/// The options come from their definitions, so a new one fails this test until a request prints it.
#[test]
fn a_printed_request_parses_back_to_the_same_request() {
    let mut program = Cli::command();
    let mut rng = Rng::for_walk(1, 0);
    let is_in_request = |argument: &Arg| !argument.is_global_set() || argument.get_id() == "seed";

    for start in [
        "check",
        "check run",
        "check weaken all",
        "check ask",
        "check explore",
    ] {
        let start: Vec<_> = start.split(' ').map(String::from).collect();
        let command = start.get(1).and_then(|name| program.find_subcommand(name));
        let arguments = command.unwrap_or(&program).get_arguments().cloned();
        let arguments: Vec<_> = arguments.filter(is_in_request).collect();
        let mut untried: BTreeSet<_> = arguments
            .iter()
            .map(|argument| argument.get_id().as_str())
            .collect();

        for _ in 0..20 {
            // Keep each random word that the command accepts.
            let mut words = start.clone();
            for _ in 0..3 * arguments.len() {
                let argument = &arguments[rng.below(arguments.len())];
                words.push(random_word(argument, &mut rng));
                if program.try_get_matches_from_mut(&words).is_ok() {
                    untried.remove(argument.get_id().as_str());
                } else {
                    words.pop();
                }
            }
            assert_parses_back(&words);
        }
        assert!(
            untried.is_subset(&["hosts", "process", "rule"].into()),
            "{untried:?}"
        );
    }

    // No single word can add these.
    for command in [
        "check run --hosts file --process 1",
        "check weaken persist-vote",
        "check weaken 'Election Safety'",
        "check ask --always -- '-1 < a.term'",
    ] {
        assert_parses_back(&crate::words(command));
    }
}

#[test]
fn only_a_name_chooses_the_starting_world() {
    for (command, expected) in [
        (
            "check run replication-5 --without persist-vote --property log-matching",
            "5 servers · terms <= 1 · timeouts <= 1 · commands <= 1",
        ),
        (
            "check run --without commit-own-term --property election-safety",
            "3 servers · terms <= 2 · commands <= 1",
        ),
        (
            "check run --property guarantees --max-term 3",
            "3 servers · terms <= 3 · commands <= 1",
        ),
        (
            "check run election-safety --without commit-own-term --property exactly-once",
            "5 servers · terms <= 2 · timeouts <= 2 · crashes <= 1",
        ),
        (
            "check run no-panic",
            "3 servers · terms <= 2 · commands <= 1",
        ),
    ] {
        assert_eq!(
            first_world(command).world.setup.bounds.to_string(),
            expected,
            "{command}"
        );
    }
}

#[test]
fn a_flag_changes_only_what_it_names() {
    let bounds = |command: &str| first_world(command).world.setup.bounds;
    for start in ["check run growth --world 2", "check run election-safety"] {
        assert_eq!(bounds(&format!("{start} --unreduced")), bounds(start));
        let expected = Bounds {
            max_heartbeats: 7,
            ..bounds(start)
        };
        assert_eq!(bounds(&format!("{start} --max-heartbeats 7")), expected);
    }
    assert!(!bounds("check run growth --world 1 --stable-leader=off").has_stable_leader);

    let [Job::Trial(trial)] = &plan("check weaken commit-own-term --servers 3").jobs[..] else {
        panic!("one trial");
    };
    assert_eq!(trial.without_rule.bounds.max_term, 4);
}

#[test]
fn the_reductions_follow_from_the_request() {
    let audited = Reductions {
        all_premises: true,
        ..Reductions::ALL
    };
    for (command, expected) in [
        ("check run", Reductions::ALL),
        ("check run --max-depth 9", Reductions::NONE),
        ("check run --without persist-vote", audited),
        ("check weaken persist-vote", Reductions::NONE),
        ("check weaken persist-vote --max-commands 1", audited),
    ] {
        let reductions = match &plan(command).jobs[0] {
            Job::World(job) => job.method.reductions,
            Job::Always(job) => job.method.reductions,
            Job::Trial(trial) => trial.method.reductions,
            _ => panic!("{command}"),
        };
        assert_eq!(reductions, expected, "{command}");
    }
    assert_ne!(
        first_world("check run crash --tier deep").method.mode,
        Mode::Exact
    );
}

#[test]
fn every_command_obeys_its_threads() {
    for (command, workers, of_first_job) in [
        ("check", 4, 1),
        ("check --threads 3", 3, 1),
        ("check run", 4, 4),
        ("check run election --threads 3", 3, 3),
        ("check run --random --threads 3", 3, 3),
        ("check run one-server --threads 3", 3, 0),
        ("check weaken all", 4, 1),
        ("check ask a.leader --threads 3", 3, 3),
    ] {
        let plan = plan(command);
        let method = match &plan.jobs[0] {
            Job::World(job) => &job.method,
            Job::Always(job) => &job.method,
            Job::Guided(job) => &job.search.method,
            Job::Question(_, search) => &search.method,
            Job::Trial(trial) => &trial.method,
            Job::OneServer(.., method) | Job::SecondOpinion(_, method) => method,
        };
        assert_eq!(
            (plan.workers, method.threads),
            (workers, of_first_job),
            "{command}"
        );
    }

    let in_explorer =
        plan("check explore --threads 3").search_in_explorer(Setup::new(Bounds::default()), None);
    assert_eq!(in_explorer.worlds().next().unwrap().method.threads, 3);
}

#[test]
fn only_unchanged_suites_get_the_jobs_that_belong_to_no_world() {
    let others = |plan: Plan| plan.jobs.len() - plan.worlds().count();
    assert!(others(plan("check")) > 0);
    assert_eq!(others(plan("check run all")), others(plan("check")));
    assert_eq!(others(plan("check run all --without persist-vote")), 0);
}

#[test]
fn the_search_for_the_damage_begins_in_the_world_of_the_given_bounds() {
    let first = plan("check run --max-crashes 1 --for 1m --seed 5");
    let [Job::Guided(job)] = &first.damage(false, None).jobs[..] else {
        panic!("one guided search");
    };
    let world = &first.worlds().next().unwrap().world;
    assert_eq!(job.search.first_world.as_ref(), Some(&world.setup.bounds));
    assert!(matches!(job.search.aim, Aim::OpenEnded));
    assert_eq!(
        (job.search.budget, job.search.method.seed),
        (DEFAULT_BUDGET, 5)
    );
}

#[test]
fn only_a_changed_core_gets_the_whole_guided_search_and_gets_it_last() {
    let whole_search = |command: &str, changed_files: &[&str]| {
        let environment = Environment {
            cores: 4,
            changed_files: changed_files.iter().map(ToString::to_string).collect(),
            ..Environment::default()
        };
        let request = request(&crate::words(command)).expect(command);
        let plan = Plan::new(&request, &environment).expect(command);
        match plan.jobs[plan.side_by_side..].last()? {
            Job::Guided(job) => Some((job.search.budget, job.search.method.threads)),
            _ => None,
        }
    };

    for command in ["check", "check run all", "check run all --tier deep"] {
        assert_eq!(whole_search(command, &[]), None, "{command}");
        let of_changed = whole_search(command, &["read.rs"]);
        assert_eq!(of_changed, Some((DEFAULT_BUDGET, 4)), "{command}");
    }
    assert_eq!(whole_search("check run election", &["read.rs"]), None);
}

#[test]
fn the_suite_liveness_includes_the_mixes_without_an_election_and_a_guided_search() {
    let whole = plan("check run liveness");
    let mixes = whole
        .worlds()
        .filter(|job| job.world.suite().name == "mixes");
    assert_eq!(mixes.count(), 84);
    assert!(matches!(&whole.jobs[0], Job::Guided(job) if job.search.probing.is_goal));
    assert_eq!(plan("check run liveness --world 1").jobs.len(), 1);
}

#[test]
fn the_remaining_searches_allow_all_except_a_stuck_cluster() {
    let plan = plan("check --allow timers-are-started");
    let allowed = plan.remaining().allowed;
    assert!(allowed.has("one vote per term") && allowed.has("a leader was elected"));
    assert!(!allowed.has("a majority suffices") && !allowed.has("Log Matching"));

    let mut offerable = plan.offerable();
    assert!(offerable.all(|allowance| allowance.slug != "timers-are-started"));
}

#[test]
fn the_search_that_an_allowance_adds_obeys_the_budget() {
    let plan = plan("check run --max-commands 0 --allow one-vote-per-term --budget 1");
    let Some(Job::Guided(job)) = plan.jobs.last() else {
        panic!("a guided search at the end");
    };
    assert_eq!(job.search.budget, DEFAULT_BUDGET / 100);
}

#[test]
fn worlds_with_given_leases_still_restart_with_other_settings() {
    let modes_after_restart = |flags: &str| -> Vec<ReadMode> {
        let [Job::Guided(job)] = &plan(&format!("check run --random {flags}")).jobs[..] else {
            panic!("one guided search");
        };
        let drawn = drawn_worlds(0).take(2000);
        let worlds = drawn.filter_map(|world| job.search.given.applied_to(&world));
        worlds.filter_map(|world| world.restart_reads).collect()
    };

    let modes = modes_after_restart("--read-mode lease");
    assert!(modes.contains(&ReadMode::Index));
    assert!(modes.iter().any(|mode| matches!(mode, ReadMode::Lease(_))));

    // The given length of a promise also holds after a restart.
    let modes = modes_after_restart("--lease-promise 3");
    assert!(modes.contains(&ReadMode::Index));
    let is_other_lease =
        |mode: &ReadMode| matches!(mode, ReadMode::Lease(lease) if lease.promise.0 != 3);
    assert!(!modes.iter().any(is_other_lease));

    assert_eq!(modes_after_restart("--read-mode index"), []);
}
