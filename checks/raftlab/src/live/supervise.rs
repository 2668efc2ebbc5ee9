//! Supervises a run from its start to its report, and saves both in a directory.
//!
//! A run on processes ends with its scenario, by `raftlab down`, by Ctrl-C or SIGTERM, or near one of its [`limits`].
//! Then everything that it started is stopped, and its recordings are judged. A second Ctrl-C ends the program at once. If
//! the program is killed, its servers see their stdin close, and end.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use raftlab_common::{Failure, exit, os};
use raftlab_runner::play::play;
use raftlab_runner::record::{Entry, Fact, Story};
use raftlab_runner::recording::gaps::PULSE_EVERY;
use raftlab_runner::recording::{Listener, Recording};
use raftlab_runner::simulated::{Inputs, Limits, cluster, play_through};
use raftlab_runner::{Report, Run, Setup};
use raftlab_terminal::written;
use tokio::runtime::Builder;
use tokio::sync::{mpsc, watch};

use crate::live::control::{self, ControlContext, Ended};
use crate::live::directory::{self, RecordFile};
use crate::live::limits;
use crate::live::processes::Launcher;

/// Time that other commands have to read the result after the end of a run.
const READS_WITHIN: Duration = Duration::from_secs(1);

/// Exit code of a program that Ctrl-C ended.
const INTERRUPTED: i32 = 130;

/// True after the first Ctrl-C or SIGTERM.
static WAS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Announces the first Ctrl-C or SIGTERM. From its first use on, only the second one ends the program.
static INTERRUPTS: LazyLock<watch::Sender<()>> = LazyLock::new(|| {
    // Without a handler, they kill this program. Its servers exit when their stdin closes.
    let _ = os::on_interrupt(|_| {
        if WAS_INTERRUPTED.swap(true, Ordering::Relaxed) {
            std::process::exit(INTERRUPTED);
        }
        INTERRUPTS.send_replace(());
    });
    watch::Sender::new(())
});

/// A function that does something with a cluster that has just started.
pub type Drive<'a> = Box<dyn FnOnce(ControlContext) -> LocalBoxFuture<'a, ()> + 'a>;

/// Returns the function that plays the run's scenario.
pub(crate) fn playing() -> Drive<'static> {
    Box::new(|context| Box::pin(async move { _ = play(&context.cluster).await }))
}

/// Carries out a run in the simulator, judges it, and saves it in an existing directory.
///
/// # Errors
///
/// If the cluster does not start, or a file cannot be written.
pub fn simulate(dir: &Path, setup: Setup, listener: Listener) -> Result<Report, Failure> {
    let file = RecordFile::create(dir)?;
    let cancel = Arc::new(AtomicBool::new(false));
    let limits = Limits {
        steps_max: u64::MAX,
        cancel: Arc::clone(&cancel),
    };
    let inputs = Inputs::files(&dir.join(directory::JOURNALS));
    let cluster = cluster(setup, saving(&file, listener), limits, inputs)?;

    let recording = &cluster.run;
    let run = std::thread::scope(|scope| {
        // The watcher ends when the sender is dropped.
        let (_is_playing, has_ended) = std::sync::mpsc::channel();
        scope.spawn(move || {
            limits::watch_simulation(recording, dir, &has_ended, &WAS_INTERRUPTED, &cancel);
        });
        play_through(&cluster)
    })?;

    // The checks need the memory that the servers have.
    drop(cluster);
    conclude(dir, &file, run)
}

/// Carries out a run on processes, judges it, and saves it in an existing directory. When the cluster is working, `drive`
/// gets it. The run ends when that returns, or when the user ends it.
///
/// # Errors
///
/// If the cluster does not start, or a file cannot be written. No server keeps running then.
pub fn run(
    launcher: &dyn Launcher,
    dir: &Path,
    setup: Setup,
    mut listener: Listener,
    drive: Drive<'_>,
) -> Result<Report, Failure> {
    let runtime = Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let control_file = dir.join(control::FILE);
        let port = control::listen(dir)
            .await
            .map_err(|error| Failure::at(&control_file, &error))?;
        let file = RecordFile::create(dir)?;

        // The script of `raftlab demo` (its story) stops when a person takes over. A person who kills a server from
        // outside sends no command, so watch the record for that case.
        let is_taken_over = watch::Sender::new(false);
        let announcer = is_taken_over.clone();
        let listener = Box::new(move |entry: &Entry| {
            if entry.fact == Fact::Story(Story::TakenOver) {
                announcer.send_replace(true);
            }
            listener(entry);
        });
        let cluster = Arc::new(launcher.launch(dir, setup, saving(&file, listener))?);

        // A pulse tells the recording that this process is running. A gap between two pulses reveals a stall, during
        // which a timeout proves nothing.
        cluster.run.pulse();
        tokio::spawn(keep_pulse(Arc::clone(&cluster.run)));

        // Other commands can reach the cluster from now on.
        let (down, mut down_requests) = mpsc::channel(1);
        let (publish_end, ended) = watch::channel(None);
        let context = ControlContext {
            dir: dir.into(),
            cluster: Arc::clone(&cluster),
            down,
            ended,
            is_taken_over,
            request_turns: Arc::default(),
        };
        let serving = tokio::spawn(control::serve(port, context.clone()));

        // Shut the cluster down before looking at the result, so that no server keeps running after an error.
        let operated = operate(context, drive, &mut down_requests).await;
        let run = cluster.shut_down().await;
        let result = match operated {
            Ok(()) => run.and_then(|run| conclude(dir, &file, run)),
            Err(Failure { exit, message }) => Err(Failure {
                exit,
                message: format!("{message}; see the logs in {}", dir.display()),
            }),
        };

        // Give waiting commands, such as `raftlab down`, time to read the result before exiting.
        publish_end.send_replace(Some(Ended::new(result.as_ref(), dir)));
        let _ = tokio::time::timeout(READS_WITHIN, serving).await;
        let _ = fs_err::remove_file(control_file);
        result
    })
}

/// Tells the recording regularly that this process is running, so that it notices when it was not.
async fn keep_pulse(run: Arc<Recording>) {
    loop {
        tokio::time::sleep(PULSE_EVERY).await;
        run.pulse();
    }
}

/// Starts the cluster, and calls `drive`. Returns when that has returned, or the user or a limit ends the run.
async fn operate(
    context: ControlContext,
    drive: Drive<'_>,
    down_requests: &mut mpsc::Receiver<()>,
) -> Result<(), Failure> {
    let cluster = Arc::clone(&context.cluster);
    let dir = context.dir.clone();
    let has_scenario = cluster.run.setup.scenario.is_some();
    let work = async {
        let began_us = cluster.run.now();
        let started = cluster.bootstrap().await;
        // If this process stalled during the start, a failure proves nothing, and only makes the run incomplete.
        started.map_err(|failure| cluster.run.doubted(began_us, failure))?;
        drive(context).await;
        Ok::<_, Failure>(())
    };

    // `finished` is `None` if the run was cut short: by a signal, by `raftlab down`, or by a limit.
    let finished = tokio::select! {
        done = work => Some(done),
        () = interrupt() => None,
        Some(()) = down_requests.recv() => None,
        limit = limits::await_limit(&cluster.run, &dir) => {
            cluster.run.add(Fact::Limit(limit));
            None
        }
    };

    // While the run is ending, Ctrl-C ends the program at once.
    tokio::spawn(async {
        interrupt().await;
        std::process::exit(INTERRUPTED);
    });

    // If no limit has cut the run short, a person has. `take_over` records that, if a demo's script was playing.
    let limit = cluster.run.record().limit.clone();
    if finished.is_none() && limit.is_none() {
        cluster.run.take_over();
    }
    // Whatever has cut the run short, an unfinished scenario makes the run incomplete.
    if finished.is_none() && has_scenario {
        let message = limit.unwrap_or_else(|| "the scenario was interrupted".into());
        cluster.run.add(Fact::Stopped(Failure {
            exit: exit::INCOMPLETE,
            message,
        }));
    }
    finished.unwrap_or(Ok(()))
}

/// Returns a listener that also appends each entry to the file.
fn saving(file: &RecordFile, mut listener: Listener) -> Listener {
    let file = file.clone();
    Box::new(move |entry: &Entry| {
        file.append(entry);
        listener(entry);
    })
}

/// Saves a finished run, judges it, and saves its report.
fn conclude(dir: &Path, file: &RecordFile, run: Run) -> Result<Report, Failure> {
    file.check()?;
    directory::save(dir, &run)?;
    let report = Report::new(run.record, &run.journals);
    for (name, text) in directory::report_files(&report) {
        written::write(dir, name, &text)?;
    }
    Ok(report)
}

/// Returns a flag that becomes true on Ctrl-C or SIGTERM, for commands that run several clusters.
pub fn interrupted() -> &'static AtomicBool {
    LazyLock::force(&INTERRUPTS);
    &WAS_INTERRUPTED
}

/// Waits for the next Ctrl-C or SIGTERM.
async fn interrupt() {
    let _ = INTERRUPTS.subscribe().changed().await;
}
