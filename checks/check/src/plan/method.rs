//! The method of an exhaustive search: its engine, threads, reductions and limits.

use raftlab_common::Failure;
use raftlab_engine::{Mode, Reductions};
use raftlab_search::{Engine, Method};
use raftlab_suites::catalogue::Tier;

use super::jobs::Plan;
use crate::cli::{ExhaustiveArgs, engine_name};
use crate::request::{Environment, Request};

/// Returns the method that the request of a `plan` asks for, with a default for each flag that is missing.
pub fn of(plan: &Plan) -> Method {
    let request = &plan.request;
    let args = &request.exhaustive;

    // Divide the default memory limit among the processes that share a search, because they may all run on one machine.
    let cluster = args.hosts.as_ref().and(plan.environment.processes.clone());
    let processes = cluster.as_ref().map_or(1, |all| all.hosts.len() as u64);
    let default_memory = plan.environment.memory.map(|bytes| bytes / processes);

    // Processes exchange only fingerprints of states, and only fingerprints can spill to disk. In the deep tier they are
    // the default, because they take far less memory.
    let implies_fingerprints = cluster.is_some()
        || args.spill.is_some()
        || args.fingerprint_seed.is_some()
        || (request.tier() == Tier::Deep && !args.exact);
    let mode = if args.fingerprints || implies_fingerprints {
        Mode::Fingerprints {
            seed: args.fingerprint_seed.unwrap_or(0),
        }
    } else {
        Mode::Exact
    };

    // stateright's engines get one thread by default, because on several they may miss the shortest counterexample.
    let threads = match request.threads {
        None if args.engine != Engine::Raftlab => 1,
        _ => plan.workers,
    };

    let mut reductions = match args.reduce {
        Some(reductions) => reductions,
        // A step of a reduced search stands for several real ones, so its depth would mislead.
        None if args.max_depth.is_some() => Reductions::NONE,
        None => Reductions::ALL,
    };
    // A disabled rule may break what a reduction assumes, so test that on every skipped step, not on a sample.
    reductions.all_premises |= plan.without.is_some();

    Method {
        engine: args.engine,
        threads,
        without_symmetry: args.symmetry == Some(false),
        reductions,
        mode,
        max_depth: args.max_depth,
        max_states: args.max_states,
        timeout: request.time,
        max_memory: args.max_memory.or(default_memory),
        checkpoint: args.checkpoint.clone(),
        checkpoint_every: args.checkpoint_every,
        resume: args.resume.clone(),
        spill: args.spill.clone(),
        cluster,
        seed: request.seed.unwrap_or(0),
        ..Method::default()
    }
}

/// Returns a `request` with a seed, if its engine takes random walks. Without that, it could not be repeated.
pub fn with_seed_of_walks(request: &Request, environment: &Environment) -> Request {
    let walks = request.exhaustive.engine == Engine::StaterightSimulation;
    Request {
        seed: request.seed.or(walks.then_some(environment.random_seed)),
        ..request.clone()
    }
}

/// Fails at the first option that cannot take effect in a command that makes this many exhaustive `searches`. Ignoring
/// the option would make the result misleading.
pub fn check(request: &Request, searches: usize) -> Result<(), Failure> {
    let args = &request.exhaustive;
    let refuse = |reason: String| Err(Failure::usage(reason));

    let of_own_engine = ExhaustiveArgs {
        unreduced: false,
        engine: Engine::default(),
        max_states: None,
        max_memory: None,
        ..args.clone()
    };
    if args.engine != Engine::Raftlab
        && let Some(option) = of_own_engine.flags().first
    {
        let engine = engine_name(args.engine);
        return refuse(format!(
            "--engine {engine} does not support --{option}: remove one of them"
        ));
    }

    let has_limit = request.time.is_some() || args.max_states.is_some();
    if args.engine == Engine::StaterightSimulation && !has_limit {
        return refuse("--engine stateright-simulation never ends by itself: add --for 10s".into());
    }
    if args.unreduced && args.symmetry == Some(true) {
        return refuse(
            "--unreduced turns off symmetry reduction: remove it, or --symmetry on".into(),
        );
    }

    let of_one_search = ExhaustiveArgs {
        checkpoint: args.checkpoint.clone(),
        resume: args.resume.clone(),
        hosts: args.hosts.clone(),
        ..ExhaustiveArgs::default()
    };
    match of_one_search.flags().first {
        Some(option) if searches > 1 => refuse(format!(
            "--{option} works with one search, but this command makes {searches}: use `check run`, and choose one world of a suite with --world"
        )),
        _ => Ok(()),
    }
}
