//! Traces of the model are played on held servers, in the simulator and on real processes.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use raftlab::live::directory;
use raftlab::scenario::{Scenario, of_trace};
use raftlab_actors::{Event, RaftModel, Setup};
use raftlab_runner::judge::Check;
use raftlab_runner::{Report, Verdict, simulate};
use raftlab_traces::execution::Execution;
use raftlab_traces::trace::Trace;
use raftlab_traces::{gallery, playable};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::support::{all_output, fresh_dir, in_parallel, run_lab};

/// The stories that real servers cannot play, each with a part of the reason.
const REFUSED: [(&str, &str); 5] = [
    ("assumed-copies", "a bug in the program around the core"),
    ("forgotten-vote", "a bug in the program around the core"),
    ("longer-log", "a bug in the program around the core"),
    ("missing-fsync", "a bug in the program around the core"),
    ("slow-clock", "leases"),
];

/// Parts of a world, of which a random execution gets each with a chance of a third.
const FEATURES: [&str; 16] = [
    "from a stable leader",
    "5 servers",
    "2 initial voters",
    "pre-vote",
    "check-quorum",
    "disregard-votes",
    "log reads",
    "inline writes",
    "single retries",
    "entries per message <= 3",
    "window <= 3",
    "crashes <= 2",
    "changes <= 3",
    "removed servers return",
    "transfers <= 2",
    "nonduplicating network",
];

/// Runs `raftlab run` with these arguments in a new directory, and returns its output and its report.
fn play(home: &Path, name: &str, arguments: &[&str]) -> (String, Report) {
    let output = run_lab(home, &[&["run", "--dir", name], arguments].concat());
    let text = all_output(&output);
    let report = directory::judge(&home.join(name));
    let report = report.unwrap_or_else(|failure| panic!("{failure}\n{text}"));
    (text, report)
}

fn check_stories(on: &str) {
    let home = fresh_dir(&format!("stories-{on}"));
    in_parallel(0..gallery::STORIES.len() as u64, |number| {
        let (name, text) = gallery::STORIES[usize::try_from(number).unwrap()];
        let file = format!("{name}.trace");
        if let Some((_, reason)) = REFUSED.iter().find(|(refused, _)| *refused == name) {
            let output = run_lab(&home, &["run", &file, "--on", on]);
            let text = all_output(&output);
            assert_eq!(output.status.code(), Some(65), "{text}");
            assert!(
                text.contains("cannot take step") && text.contains(reason),
                "{text}"
            );
            return;
        }

        let property = Trace::parse(text).unwrap().property().unwrap().name;
        let check = match property {
            "Linearizability of reads" => Check::Linearizability,
            property => Check::Property(property),
        };
        let (text, report) = play(&home, name, &[&file, "--on", on]);
        let verdict = report.verdict.of_check(&check).map(|result| result.verdict);
        assert_eq!(verdict, Some(Verdict::Violated), "{text}");

        let arguments = [&file, "--on", on, "--without", "none"];
        let (text, report) = play(&home, &format!("{name}-correct"), &arguments);
        assert_eq!(report.verdict.verdict, Verdict::Passed, "{text}");
        assert!(
            text.contains("acts differently") || text.contains("is not possible"),
            "{text}"
        );
    });
}

#[test]
fn simulated_servers_break_the_property_of_each_story_only_without_its_rule() {
    check_stories("sim");
}

#[test]
#[ignore = "slow"]
fn real_servers_break_the_property_of_each_story_only_without_its_rule() {
    check_stories("udp");
}

#[test]
fn a_real_client_loses_its_confirmed_write_in_figure_8_and_the_saved_scenario_repeats_that() {
    let home = fresh_dir("figure-8-trace");
    let (_, first) = play(&home, "first", &["figure-8.trace", "--on", "udp"]);
    let (_, second) = play(&home, "second", &["first/figure-8.scenario"]);

    for report in [first, second] {
        assert_eq!(
            report.verdict.headline,
            "Leader Completeness and State Machine Safety: broken. \
             Clients had x=1 confirmed and read that x does not exist"
        );
    }
}

#[test]
fn the_first_difference_from_an_expected_state_ends_the_run() {
    let home = fresh_dir("differing-state");
    fs::create_dir_all(&home).unwrap();
    let scenario = "up 3 --held true --pre-vote false\n\
                    expect n2 has term 0 vote none commit 0 log []\n\
                    timeout n2\n\
                    expect n1 has term 0 vote none commit 0 log []\n\
                    heal\n";
    fs::write(home.join("wrong.scenario"), scenario).unwrap();

    for on in ["sim", "udp"] {
        let (text, report) = play(&home, on, &["wrong.scenario", "--on", on]);
        assert_eq!(report.verdict.verdict, Verdict::Unexpected, "{text}");
        assert!(
            text.contains("n2 has term 1 vote n2 commit 0 log [], and not term 0"),
            "{text}"
        );
        assert!(!text.contains("» heal"), "{text}");
    }
}

/// Returns the scenario of a random execution of the correct core, and the kinds of its steps.
fn random_scenario(seed: u64) -> (Scenario, BTreeSet<&'static str>) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut world = vec![
        "3 servers, terms <= 6, commands <= 5, heartbeats <= 5, retries <= 4, announcements <= 3, reads <= 3",
    ];
    world.extend(FEATURES.iter().filter(|_| rng.next_u32() % 3 == 0));
    let setup = Setup {
        unreduced: true,
        ..Setup::new(world.join(", ").parse().unwrap())
    };
    let model = RaftModel::new(setup.clone());

    // Most steps are deliveries, so that elections end and entries are committed.
    let mut execution = Execution::at(&model, model.initial());
    for _ in 0..120 {
        let wants_delivery = rng.next_u32() % 4 != 0;
        let mut actions: Vec<_> = model.successors(execution.last());
        let is_wanted = |action: &_| {
            let event = raftlab_actors::at(action).map(|(_, event)| event);
            event.is_some_and(|event| matches!(event, Event::Deliver { .. }) == wants_delivery)
        };
        actions.retain(|(action, after)| is_wanted(action) && after != execution.last());
        if actions.is_empty() {
            continue;
        }
        let (action, _) = actions.swap_remove(rng.next_u32() as usize % actions.len());
        execution.push(&model, action).unwrap();
        if playable::steps(&setup, &execution).is_err() {
            execution.steps.pop();
        }
    }

    let steps = playable::steps(&setup, &execution).unwrap();
    let kinds = steps.iter().map(|step| match step.event {
        Event::Deliver { .. } => "deliver",
        Event::Tick(tick) => tick.name(),
        Event::Fault(fault) => fault.name(),
    });
    let scenario = of_trace::scenario("random", &[world.join(", ")], &setup, &steps);
    (scenario.unwrap(), kinds.collect())
}

/// Plays random executions, and returns the kinds of their steps. `judge` plays one of them.
fn check_random(
    seeds: std::ops::Range<u64>,
    judge: impl Fn(u64, &Scenario) -> Report + Send + Sync,
) -> BTreeSet<&'static str> {
    let results = in_parallel(seeds, |seed| {
        let (scenario, kinds) = random_scenario(seed);
        let verdict = judge(seed, &scenario).verdict;
        let failure = format!("seed {seed}: {}: {}", scenario.title(), verdict.summary());
        (
            kinds,
            (verdict.verdict != Verdict::Passed).then_some(failure),
        )
    });
    let (kinds, failures): (Vec<_>, Vec<_>) = results.into_iter().unzip();
    let failures: Vec<_> = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    kinds.into_iter().flatten().collect()
}

fn in_simulator(_: u64, scenario: &Scenario) -> Report {
    let run = simulate(raftlab_runner::Setup::new(scenario.clone())).unwrap();
    Report::new(run.record, &run.journals)
}

fn on_processes(seed: u64, scenario: &Scenario) -> Report {
    let home = fresh_dir(&format!("random-trace-{seed}"));
    fs::create_dir_all(&home).unwrap();
    fs::write(home.join("random.scenario"), scenario.to_string()).unwrap();
    play(&home, "run", &["random.scenario", "--on", "udp"]).1
}

#[test]
fn random_executions_agree_with_the_simulator_in_every_kind_of_step() {
    let kinds = Vec::from_iter(check_random(0..40, in_simulator));
    assert_eq!(
        kinds.join(" "),
        "abandon-transfer announce change check-quorum crash deliver heartbeat lose-contact propose read retry timeout \
         transfer"
    );
}

#[test]
fn random_executions_agree_with_real_processes() {
    assert!(check_random(40..43, on_processes).contains("deliver"));
}

#[test]
#[ignore = "takes minutes"]
fn hundreds_of_random_executions_agree_with_the_simulator_and_fifty_with_real_processes() {
    let simulated = check_random(1000..1500, in_simulator);
    assert_eq!(check_random(2000..2050, on_processes), simulated);
}
