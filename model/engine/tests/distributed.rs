//! Distributed exploration gives the same result as a single process: the same states, steps, levels and verdicts,
//! and paths of the same length.
//!
//! The processes are real, and connected over the loopback interface. The test program starts itself again with a
//! [`Job`] in its environment. Random systems are explored by threads instead, which communicate only through
//! sockets.

use std::borrow::Cow;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::support::bag;
use crate::support::counter::Counter;
use crate::support::lottery::{FEW_VOTES, Lottery, lottery};
use crate::support::random_system::for_each_system;
use crate::support::symmetric::Symmetric;
use crate::term_order::{BROKEN_PREMISES, Flaw, election};
use proptest::prelude::TestCaseError;
use proptest::prop_assert_eq;
use raftlab_engine::{Cluster, Error, Limit, Mode, Reductions, Report, System, explore};
use serde::{Deserialize, Serialize};
use stateright::actor::{Actor, ActorModel, Id, LossyNetwork, Out, model_timeout};

/// Environment variable with the job of a child process.
const JOB: &str = "RAFTLAB_DISTRIBUTED_JOB";
/// A process that runs longer than this is considered hung, and is killed.
const TIMEOUT: Duration = Duration::from_secs(40);

/// The task of one process.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Job {
    model: String,
    process: usize,
    hosts: Vec<String>,
    threads: usize,
    split_at: u64,
    max_depth: Option<u32>,
    max_states: Option<u64>,
    keeps_going: bool,
    /// Directory for checkpoints, which are written after each round.
    checkpoints: Option<PathBuf>,
    resume: bool,
    /// Aborts the process when it expands this level.
    abort_at: Option<u32>,
    result: PathBuf,
}

impl Job {
    fn of(model: &str) -> Job {
        Job {
            model: model.into(),
            threads: 1,
            split_at: 16,
            keeps_going: true,
            ..Job::default()
        }
    }

    /// Runs the job. Without hosts, the process explores alone.
    fn run(&self) -> Result<String, Error> {
        match self.model.as_str() {
            "finite" => self.explore(&finite()),
            "large" => self.explore(&lottery(4, false, bag())),
            "symmetric" => self.explore(&Symmetric(&lottery(3, false, bag()), 0..3)),
            other => panic!("unknown model {other}"),
        }
    }

    /// Explores `model` with the job's options, and returns the results as text, so that those of different processes
    /// can be compared. A job without hosts runs alone, and gives the reference for the distributed runs.
    fn explore<S: System>(&self, model: &S) -> Result<String, Error> {
        let abort_at = self.abort_at;
        let mut exploration = explore(model)
            .threads(self.threads)
            .mode(Mode::Fingerprints { seed: 7 })
            .on_progress(move |progress| {
                // Simulate a crash of this process in the middle of the search.
                if abort_at.is_some_and(|depth| progress.depth >= depth) {
                    std::process::abort();
                }
            });
        if self.keeps_going {
            exploration = exploration.keep_going();
        }
        if let Some(depth) = self.max_depth {
            exploration = exploration.max_depth(depth);
        }
        if let Some(states) = self.max_states {
            exploration = exploration.max_states(states);
        }
        if self.hosts.is_empty() {
            return exploration.run().map(|report| outcome(&report));
        }

        // The rest is for one process of a cluster. With an interval of zero, each round ends in a checkpoint.
        if let Some(directory) = &self.checkpoints {
            exploration = exploration.checkpoint(directory, Duration::ZERO);
            if self.resume {
                exploration = exploration.resume(directory);
            }
        }
        let cluster = Cluster::new(self.process, self.hosts.clone()).split_at(self.split_at);
        let report = exploration
            .distributed(cluster.connect_timeout(Duration::from_secs(10)))
            .run()?;

        // The statistics depend on the cluster, so they are checked here instead of being compared.
        let distribution = report
            .distribution
            .as_ref()
            .expect("distribution statistics");
        assert_eq!(distribution.processes, self.hosts.len());
        assert!(distribution.imbalance() >= 1.0);
        Ok(outcome(&report))
    }
}

/// Returns everything that must not depend on the number of processes.
fn outcome<S: System>(report: &Report<S>) -> String {
    let counts = (
        report.progress.states,
        report.progress.generated,
        report.full_states,
        report.depth,
    );
    let mut verdicts: Vec<_> = report
        .discoveries
        .iter()
        .map(|found| (found.property, found.is_violation, found.path.len()))
        .collect();
    verdicts.sort_unstable();
    format!(
        "{counts:?}\n{verdicts:?}\n{:?}\n{:?}\n{:?}",
        report.limit, report.levels, report.coverage
    )
}

/// Returns a model whose states a test can visit all.
fn finite() -> Lottery {
    lottery(3, false, bag())
        .max_crashes(0)
        .lossy_network(LossyNetwork::No)
}

/// Returns free ports below the range that the system assigns on its own. Each is returned only once.
fn hosts(count: usize) -> Vec<String> {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let start = u16::try_from(std::process::id() % 150).unwrap() * 100;
    let mut hosts = Vec::new();
    while hosts.len() < count {
        let port = 12_000 + (start + NEXT.fetch_add(1, Ordering::Relaxed)) % 18_000;
        let host = format!("127.0.0.1:{port}");
        if TcpListener::bind(&host).is_ok() {
            hosts.push(host);
        }
    }
    hosts
}

/// Calls `run` on one thread for each process of a cluster, and returns the results.
fn together<T: Send>(processes: usize, split_at: u64, run: impl Fn(Cluster) -> T + Sync) -> Vec<T> {
    let hosts = hosts(processes);
    std::thread::scope(|scope| {
        let start = |process| {
            let cluster = Cluster::new(process, hosts.clone()).split_at(split_at);
            scope.spawn(|| run(cluster))
        };
        let threads: Vec<_> = (0..processes).map(start).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .collect()
    })
}

/// A directory that is removed at the end of the test.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Scratch {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let name = format!(
            "raftlab-distributed-{}-{}",
            std::process::id(),
            NEXT.fetch_add(1, Ordering::Relaxed)
        );
        let directory = std::env::temp_dir().join(name);
        fs::create_dir_all(&directory).unwrap();
        Scratch(directory)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// A child process that is killed at the end of the test.
struct Process(Child);

impl Process {
    fn start(job: &Job) -> Process {
        let program = std::env::current_exe().unwrap();
        let mut command = Command::new(program);
        command
            .args(["--exact", "distributed::child_process", "--nocapture"])
            .env(JOB, serde_json::to_string(job).unwrap());
        Process(
            command
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .unwrap(),
        )
    }

    /// Sends a signal, such as `-STOP`.
    fn signal(&self, signal: &str) {
        let id = self.0.id().to_string();
        let sent = Command::new("kill").args([signal, &id]).status().unwrap();
        assert!(sent.success());
    }

    fn wait(&mut self) -> ExitStatus {
        let start = Instant::now();
        loop {
            if let Some(status) = self.0.try_wait().unwrap() {
                return status;
            }
            assert!(start.elapsed() < TIMEOUT, "a process does not end");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Creates the jobs for several processes that explore together.
fn jobs(job: &Job, processes: usize, scratch: &Path) -> Vec<Job> {
    let hosts = hosts(processes);
    let result = |process: usize| scratch.join(format!("result-{process}"));
    let job_of = |process| Job {
        process,
        hosts: hosts.clone(),
        result: result(process),
        ..job.clone()
    };
    (0..processes).map(job_of).collect()
}

/// Runs all jobs, and returns their results.
fn run_all(jobs: &[Job]) -> Vec<String> {
    for job in jobs {
        let _ = fs::remove_file(&job.result);
    }
    let mut processes: Vec<_> = jobs.iter().map(Process::start).collect();
    for process in &mut processes {
        process.wait();
    }
    let result = |job: &Job| fs::read_to_string(&job.result).unwrap_or_else(|_| "no result".into());
    jobs.iter().map(result).collect()
}

fn assert_same_result(job: &Job, processes: usize) {
    let scratch = Scratch::new();
    let expected = job.run().unwrap();
    for (process, found) in run_all(&jobs(job, processes, &scratch.0))
        .into_iter()
        .enumerate()
    {
        assert_eq!(found, expected, "process {process} of {processes}: {job:?}");
    }
}

/// Entry point of the child processes. Does nothing when run as a test.
#[test]
fn child_process() {
    let Ok(job) = std::env::var(JOB) else { return };
    let job: Job = serde_json::from_str(&job).unwrap();
    let found = job.run().unwrap_or_else(|error| format!("error: {error}"));
    let temporary = job.result.with_extension("tmp");
    fs::write(&temporary, found).unwrap();
    fs::rename(&temporary, &job.result).unwrap();
}

#[test]
fn all_states_with_two_and_three_processes() {
    let job = Job::of("finite");
    assert_same_result(&job, 2);
    assert_same_result(
        &Job {
            threads: 2,
            ..job.clone()
        },
        3,
    );
    assert_same_result(
        &Job {
            split_at: 1_000_000,
            ..job
        },
        2,
    );
}

#[test]
fn states_up_to_a_depth() {
    let job = Job {
        max_depth: Some(4),
        ..Job::of("large")
    };
    assert_same_result(&job, 2);
    assert_same_result(
        &Job {
            threads: 2,
            split_at: 3,
            ..job
        },
        3,
    );
}

#[test]
fn violation_ends_all_processes_at_the_same_depth() {
    let job = Job {
        keeps_going: false,
        ..Job::of("finite")
    };
    assert!(job.run().unwrap().contains(FEW_VOTES));
    assert_same_result(&job, 2);
    assert_same_result(
        &Job {
            split_at: 2,
            ..job.clone()
        },
        3,
    );
    assert_same_result(
        &Job {
            keeps_going: true,
            ..job
        },
        3,
    );
}

#[test]
fn symmetric_model() {
    let job = Job {
        max_depth: Some(6),
        ..Job::of("symmetric")
    };
    assert_same_result(&job, 2);
    assert_same_result(&Job { threads: 2, ..job }, 3);
}

#[test]
fn random_systems() {
    for_each_system(60, |system| {
        let model = system.model();
        let mode = Mode::Fingerprints { seed: 3 };
        let failed = |error: Error| TestCaseError::fail(error.to_string());
        let search = || explore(&model).keep_going().mode(mode);
        let expected = search().run().map_err(failed)?;

        let processes = 2 + usize::from(expected.progress.states % 2 == 0);
        let split_at = 1 + expected.progress.states / 20;
        let outcomes = together(processes, split_at, |cluster| {
            let report = search().threads(1).distributed(cluster).run();
            report.map(|report| outcome(&report))
        });

        for found in outcomes {
            prop_assert_eq!(found.map_err(failed)?, outcome(&expected));
        }
        Ok(())
    });
}

#[test]
fn limit_in_one_process_ends_all_and_they_can_resume() {
    let scratch = Scratch::new();
    let checkpoints = Some(scratch.0.join("saves"));
    let job = Job {
        checkpoints,
        split_at: 100,
        max_states: Some(4_000),
        ..Job::of("finite")
    };

    // An earlier search had a clock that was far ahead. Its checkpoints must not be taken for those of this one.
    for process in ["0-of-2", "1-of-2"] {
        let stale = scratch.0.join(format!("saves/{process}/{}", u64::MAX));
        let other = lottery(2, false, bag());
        explore(&other)
            .max_states(10)
            .checkpoint(stale, TIMEOUT)
            .run()
            .unwrap();
    }

    let mut jobs = jobs(&job, 2, &scratch.0);
    for found in run_all(&jobs) {
        assert!(found.contains("Some(States)"), "{found}");
    }

    let expected = Job::of("finite").run().unwrap();
    for job in &mut jobs {
        job.max_states = None;
        job.resume = true;
    }
    for found in run_all(&jobs) {
        assert_eq!(found, expected);
    }
}

#[test]
fn checkpoints_of_two_runs_are_not_resumed_together() {
    let scratch = Scratch::new();
    let model = finite();
    let search = |cluster| {
        let alone = explore(&model).mode(Mode::Fingerprints { seed: 7 });
        alone.distributed(cluster)
    };

    // Each run saves only at its limit, so counting the checkpoints cannot tell the runs apart.
    let seldom = Duration::from_secs(3_600);
    let [first, second] = ["first", "second"].map(|name| {
        let directory = scratch.0.join(name);
        together(2, 100, |cluster| {
            let limited = search(cluster).max_states(4_000);
            limited.checkpoint(&directory, seldom).run().unwrap();
        });
        directory
    });

    fs::remove_dir_all(first.join("1-of-2")).unwrap();
    fs::rename(second.join("1-of-2"), first.join("1-of-2")).unwrap();

    for error in together(2, 100, |cluster| search(cluster).resume(&first).run().err()) {
        let error = error.expect("the mix is refused").to_string();
        assert!(error.contains("none in common"), "{error}");
    }
}

#[test]
fn killed_process_ends_all_and_they_can_resume_from_the_last_checkpoint() {
    let scratch = Scratch::new();
    let checkpoints = Some(scratch.0.join("saves"));
    let job = Job {
        checkpoints,
        split_at: 100,
        max_depth: Some(5),
        ..Job::of("large")
    };
    let mut jobs = jobs(&job, 3, &scratch.0);
    jobs[1].abort_at = Some(4);

    let found = run_all(&jobs);
    assert_eq!(found[1], "no result");
    for found in [&found[0], &found[2]] {
        assert!(
            found.starts_with("error: distributed exploration: the connection"),
            "{found}"
        );
    }

    for job in &mut jobs {
        job.abort_at = None;
        job.resume = true;
    }
    let expected = Job {
        max_depth: Some(5),
        ..Job::of("large")
    }
    .run()
    .unwrap();
    for found in run_all(&jobs) {
        assert_eq!(found, expected);
    }
}

#[test]
fn a_slow_process_names_the_killed_one_and_not_those_that_ended_because_of_it() {
    let scratch = Scratch::new();
    let saves = scratch.0.join("saves");
    let job = Job {
        checkpoints: Some(saves.clone()),
        ..Job::of("large")
    };
    let jobs = jobs(&job, 5, &scratch.0);
    let mut processes: Vec<_> = jobs.iter().map(Process::start).collect();

    // Each process creates a directory for its checkpoints when it is connected to all others.
    let began = Instant::now();
    while fs::read_dir(&saves).map_or(0, Iterator::count) < jobs.len() {
        assert!(began.elapsed() < TIMEOUT, "no checkpoint is written");
        std::thread::sleep(Duration::from_millis(5));
    }

    // When process 0 goes on, all of its connections are broken.
    processes[0].signal("-STOP");
    processes[2].signal("-KILL");
    for process in &mut processes[1..] {
        process.wait();
    }
    processes[0].signal("-CONT");
    processes[0].wait();

    let found = fs::read_to_string(&jobs[0].result).unwrap();
    assert!(found.contains("the connection to process 2 at"), "{found}");
}

#[test]
fn processes_with_different_options_are_rejected() {
    let scratch = Scratch::new();
    let mut jobs = jobs(&Job::of("finite"), 2, &scratch.0);
    jobs[1].max_depth = Some(3);
    for found in run_all(&jobs) {
        assert!(
            found.contains("the processes run different models or options"),
            "{found}"
        );
    }
}

#[test]
fn missing_process_causes_a_timeout() {
    let model = finite();
    let cluster = Cluster::new(0, hosts(2)).connect_timeout(Duration::from_millis(200));
    let error = explore(&model)
        .distributed(cluster)
        .run()
        .err()
        .expect("a missing process");
    assert!(matches!(error, Error::Cluster(_)), "{error}");
}

#[test]
fn term_order_gives_the_same_counts_and_verdicts() {
    for flaw in [None, Some(Flaw::VotesTwice)] {
        let election = election(flaw);
        let search = || {
            explore(&election)
                .reductions(Reductions::ALL)
                .mode(Mode::Fingerprints { seed: 0 })
                .threads(1)
        };
        let summary = |report: Report<_>| {
            assert_eq!(report.reductions, Reductions::ALL);
            (outcome(&report), report.dropped_pairs, report.premise_pairs)
        };

        let expected = summary(search().run().unwrap());
        for found in together(3, 3, |cluster| {
            summary(search().distributed(cluster).run().unwrap())
        }) {
            assert_eq!(found, expected, "{flaw:?}");
        }
    }
}

/// Otherwise some processes would search again without term order, and wait in vain for the others.
#[test]
fn all_processes_name_the_same_broken_premise() {
    for (flaw, expected) in BROKEN_PREMISES {
        let election = election(Some(flaw));
        let errors = together(3, 3, |cluster| {
            let search = explore(&election).reductions(Reductions::ALL).threads(1);
            search.distributed(cluster).run().err()
        });

        for error in errors {
            assert!(
                matches!(&error, Some(Error::NotOrdered(why)) if why.starts_with(expected)),
                "{flaw:?}: {error:?}"
            );
        }
    }
}

/// An actor that has two ways to a junction. On the longer one, it sends itself a letter, which is wrongly declared dead.
struct Hiker;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Place {
    Start,
    Shortcut,
    Detour,
    PostOffice,
    Junction,
    Home,
    ReadingTheLetter,
}

impl Actor for Hiker {
    type Msg = ();
    type State = Place;
    type Timer = Place;
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> Place {
        out.set_timer(Place::Shortcut, model_timeout());
        out.set_timer(Place::Detour, model_timeout());
        Place::Start
    }

    fn on_timeout(&self, id: Id, place: &mut Cow<Place>, reached: &Place, out: &mut Out<Self>) {
        *place.to_mut() = *reached;
        out.cancel_timer(Place::Shortcut);
        out.cancel_timer(Place::Detour);
        if *reached == Place::PostOffice {
            out.send(id, ());
        }

        let next = match reached {
            Place::Detour => Place::PostOffice,
            Place::Shortcut | Place::PostOffice => Place::Junction,
            Place::Junction => Place::Home,
            _ => return,
        };
        out.set_timer(next, model_timeout());
    }

    fn on_msg(&self, _: Id, place: &mut Cow<Place>, _: Id, (): (), _: &mut Out<Self>) {
        if **place == Place::Home {
            *place.to_mut() = Place::ReadingTheLetter;
        }
    }
}

struct Hike(ActorModel<Hiker>);

impl System for Hike {
    type Actor = Hiker;
    type Config = ();
    type History = ();

    fn model(&self) -> &ActorModel<Hiker> {
        &self.0
    }

    // With a boundary, each process would search a second time on its own, and find the mistake that way.
    fn has_boundary(&self) -> bool {
        false
    }

    fn is_dead(&self, _: Id, place: &Place, _: Id, (): &()) -> bool {
        *place == Place::PostOffice
    }

    fn removes_dead(&self) -> bool {
        true
    }
}

/// The process that takes the detour drops the letter. It never gets home, because the other one has already passed the
/// junction. The seed decides whether the two ways go to different processes.
#[test]
fn a_message_that_one_process_drops_is_tested_in_the_states_of_another() {
    let hike = Hike(ActorModel::new((), ()).actor(Hiker));
    for seed in 0..8 {
        let errors = together(2, 2, |cluster| {
            let search = explore(&hike).mode(Mode::Fingerprints { seed }).threads(1);
            search.distributed(cluster).run().err()
        });
        for error in errors {
            assert!(
                matches!(error, Some(Error::NotDead(_))),
                "seed {seed}: {error:?}"
            );
        }
    }
}

#[test]
fn four_processes_finish_with_half_the_memory_that_one_needs() {
    let counters = ActorModel::new((), ()).actors((0..4).map(|_| Counter));
    let search = || {
        explore(&counters)
            .mode(Mode::Fingerprints { seed: 0 })
            .threads(1)
    };
    let unlimited = search().run().unwrap();

    // A table that has no room for its usual growth grows less.
    let nearly_all = search().max_memory(unlimited.peak_bytes / 10 * 9);
    assert!(nearly_all.run().unwrap().is_complete());

    let with_half = || search().max_memory(unlimited.peak_bytes / 2);
    assert_eq!(with_half().run().unwrap().limit, Some(Limit::Memory));
    for found in together(4, 1000, |cluster| {
        outcome(&with_half().distributed(cluster).run().unwrap())
    }) {
        assert_eq!(found, outcome(&unlimited));
    }
}

/// A single counter has one state in each level, so the search is never divided.
#[test]
fn a_limit_before_the_division_counts_each_state_once() {
    let counter = ActorModel::new((), ()).actor(Counter);
    for seed in 0..8 {
        let limits = together(2, 1000, |cluster| {
            let search = explore(&counter).mode(Mode::Fingerprints { seed });
            search
                .max_states(10)
                .distributed(cluster)
                .run()
                .map(|report| (report.limit, report.progress.states))
        });
        assert_eq!(limits, [const { Ok((Some(Limit::States), 10)) }; 2]);
    }
}

/// Each process has one state left. The seed decides whether it owns that state.
#[test]
fn processes_that_stop_at_different_places_do_not_take_the_search_for_complete() {
    let counter = ActorModel::new((), ()).actor(Counter);
    for seed in 0..16 {
        let reports = together(2, 1000, |cluster| {
            let mut search = explore(&counter)
                .mode(Mode::Fingerprints { seed })
                .max_states(10);
            if cluster.process == 0 {
                search = search.max_memory(1);
            }
            search.distributed(cluster).run().unwrap()
        });
        assert!(!reports.iter().any(Report::is_complete), "seed {seed}");
    }
}

#[test]
fn an_interrupt_ends_the_wait_for_a_missing_process() {
    let counter = ActorModel::new((), ()).actor(Counter);
    let interrupted = AtomicBool::new(true);
    for process in [0, 1] {
        let search = explore(&counter).interrupt(&interrupted);
        let error = search
            .distributed(Cluster::new(process, hosts(2)))
            .run()
            .err();
        assert!(
            matches!(&error, Some(Error::Cluster(why)) if why.ends_with("interrupted")),
            "{error:?}"
        );
    }
}
