//! What a command does on a changed core: the order of its jobs, and what follows their results.

use clap::Parser;
use raftlab_check::cli::Cli;
use raftlab_check::plan::FollowUp::{Damage, End, Offer, Remaining};
use raftlab_check::plan::{FollowUp, Gravity, Job, Plan, Stage, Standing};
use raftlab_check::request::{Environment, Request};
use raftlab_check::run::{Results, run};
use raftlab_search::Cancellation;
use raftlab_suites::allowances::Allowance;
use raftlab_suites::samples::Subject;

fn plan(command: &str, changed_files: &[&str]) -> Plan {
    let environment = Environment {
        cores: 1,
        changed_files: changed_files.iter().map(ToString::to_string).collect(),
        ..Environment::default()
    };
    let request = Request::of(&Cli::parse_from(crate::words(command))).unwrap();
    Plan::new(&request, &environment).unwrap()
}

fn results(plan: &Plan) -> Results<'_> {
    run(plan, &Cancellation::default(), &|_| ()).unwrap()
}

/// Returns all that follows a first violation, if each further search ends as the next of the `endings` says.
fn course(plan: &Plan, first: Gravity, endings: &[(Gravity, Stage)]) -> Vec<FollowUp> {
    let mut standing = Standing {
        worst: first,
        damage_search: Stage::Open,
        jobs: Stage::Open,
    };
    let mut steps = vec![plan.follow_up(standing)];
    for (found, stage) in endings {
        standing.worst = standing.worst.max(*found);
        match steps.last() {
            Some(Damage) => standing.damage_search = *stage,
            Some(Remaining) => standing.jobs = *stage,
            _ => break,
        }
        steps.push(plan.follow_up(standing));
    }
    steps
}

const IN_VAIN: (Gravity, Stage) = (Gravity::Nothing, Stage::Finished);
const INTERRUPTED: (Gravity, Stage) = (Gravity::Nothing, Stage::Stopped);

#[test]
fn allowances_are_offered_only_after_all_searches_have_found_no_damage() {
    let changed = plan("check", &["read.rs"]);
    let after_invariant = |endings: &[_]| course(&changed, Gravity::Invariant, endings);
    assert_eq!(
        after_invariant(&[IN_VAIN, IN_VAIN]),
        [Damage, Remaining, Offer]
    );
    assert_eq!(after_invariant(&[INTERRUPTED]), [Damage, End]);
    assert_eq!(
        after_invariant(&[IN_VAIN, INTERRUPTED]),
        [Damage, Remaining, End]
    );

    for damage in [Gravity::Stuck, Gravity::Guarantee] {
        let found = (damage, Stage::Finished);
        assert_eq!(after_invariant(&[found]), [Damage, End]);
        assert_eq!(after_invariant(&[IN_VAIN, found]), [Damage, Remaining, End]);
    }
    assert_eq!(course(&changed, Gravity::Stuck, &[IN_VAIN]), [Damage, End]);
    assert_eq!(course(&changed, Gravity::Guarantee, &[]), [End]);
}

#[test]
fn the_request_and_the_core_decide_how_far_a_harmless_violation_is_followed() {
    let harmless = |command, changed_files| {
        course(
            &plan(command, changed_files),
            Gravity::Delay,
            &[IN_VAIN, IN_VAIN],
        )
    };
    let changed = &["read.rs"];
    assert_eq!(
        harmless("check run all --budget 99", changed),
        [Damage, Remaining, End]
    );
    assert_eq!(harmless("check --no-damage-search", changed), [End]);
    assert_eq!(harmless("check run --random", changed), [Damage, End]);
    assert_eq!(
        harmless("check run --without persist-vote", &[]),
        [Damage, End]
    );
    assert_eq!(harmless("check", &[]), [End]);
}

#[test]
fn a_changed_core_gets_a_glance_and_then_the_cheap_and_wide_searches_in_turns() {
    let changed = plan("check", &["read.rs"]);
    assert!(matches!(&changed.jobs[0], Job::Guided(job) if job.has_subject(Subject::Anything)));

    let name = |job: &Job| match job {
        Job::World(job) => job.world.suite().name,
        Job::OneServer(..) => "one-server",
        _ => "other",
    };
    let names: Vec<_> = changed.jobs[1..].iter().map(name).collect();
    let after_series = names.iter().position(|name| *name != "series").unwrap();
    assert!(!names[after_series..].contains(&"series"));
    assert_eq!(names[after_series..][..2], ["one-server", "mixes"]);
    let last_of_one_server = names.iter().rposition(|name| *name == "one-server");
    assert!(last_of_one_server < names.iter().position(|name| *name == "election"));

    // Six kinds of event keep leader and members: 9 choose 4 mixes of four.
    let shipped = plan("check", &[]);
    assert_eq!(changed.worlds().count(), shipped.worlds().count() + 126);
}

#[test]
fn the_first_violation_does_not_depend_on_the_number_of_threads() {
    // The first world has the violation, but most others show it sooner.
    let mut plan = plan("check run mixes --without majority-commits", &[]);
    let slow = self::plan(
        "check run --max-term 4 --max-commands 0 --without commit-own-term --property current-term-commit-rule",
        &[],
    );
    plan.jobs.insert(0, slow.jobs[0].clone());
    plan.side_by_side = plan.jobs.len();

    let [alone, together] = [1, 4].map(|workers| {
        plan.workers = workers;
        results(&plan).precedent().unwrap().bounds
    });
    assert_eq!((alone.max_term, &alone), (4, &together));
}

#[test]
fn a_result_names_the_job_that_has_needed_an_allowance_and_that_job_shows_why() {
    let allowing = "check run --max-commands 0 --without one-vote-per-term --property one-vote-per-term \
                    --allow one-vote-per-term --no-damage-search";
    let plan = plan(allowing, &[]);
    let allowance = Allowance::find("one-vote-per-term").unwrap();
    let first = results(&plan);
    assert!(first.violation().is_none() && first.has_needed(allowance));
    assert!(plan.allowed.broken().is_empty());

    let showing = plan.showing(allowance, &first.deviations[0].job);
    let shown = results(&showing);
    assert_eq!(
        shown.violation().unwrap().property.name,
        "one vote per term"
    );
}
