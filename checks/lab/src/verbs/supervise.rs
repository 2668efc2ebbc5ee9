//! Supervises a run from its start to its verdict, on any backend.
//!
//! The run ends with its scenario, by `raftlab down`, or by Ctrl-C or SIGTERM. Then everything that it started is stopped, and
//! its recordings are judged. A second Ctrl-C ends the program at once. If the program is killed, its servers see their
//! stdin close, and end.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raftlab_cli::console::wrap_paragraphs;
use raftlab_units::{Failure, exit};
use serde_json::Value;
use tokio::net::UnixListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};

use super::cli::On;
use super::control::{self, ControlContext, SOCKET};
use crate::cluster::Cluster;
use crate::cluster::recording::{JOURNALS, Settings};
use crate::play::end::{self, Ended};
use crate::play::{self, Progress};
use crate::run::narrator::Where;

/// Timeout for the election of the first leader.
pub const FOUNDED_WITHIN: Duration = Duration::from_secs(20);

/// Time that other commands have to read the result after the end of a run.
const READS_WITHIN: Duration = Duration::from_secs(1);

/// Exit code of a program that Ctrl-C ended.
const INTERRUPTED: i32 = 130;

/// Everything that is needed to start a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Environment of the servers.
    pub on: On,
    /// Existing directory for the files.
    pub dir: PathBuf,
    /// Settings of the run, such as its seed, flags and scenario.
    pub settings: Settings,
    /// Function that returns the text to print when the cluster is running.
    pub greeting: fn(&Cluster) -> String,
}

/// Carries out a run from start to end, and judges it.
///
/// # Errors
///
/// If the cluster does not start, or a file cannot be written. No server keeps running then.
pub fn run(plan: Plan, to: Where) -> Result<Ended, Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime.map_err(|error| Failure::io(format!("starting threads: {error}")))?;
    runtime.block_on(async {
        // Other commands control a run through a socket, which would make a deterministic run differ.
        let is_controlled = !plan.on.launcher().is_deterministic();
        let listener = if is_controlled { Some(control::listen(&plan.dir)?) } else { None };
        supervise(plan, to, listener).await
    })
}

/// Carries out the same run twice, and judges the second one.
///
/// # Errors
///
/// If the two runs differ (exit code 22), the cluster does not start, or a file cannot be written.
pub fn run_twice(plan: Plan, to: Where) -> Result<Ended, Failure> {
    let (dir, seed) = (plan.dir.clone(), plan.settings.seed);
    let again = dir.join("again");
    let at = |error: io::Error| Failure::at(&again, &error);
    fs::create_dir_all(&again).map_err(at)?;
    run(Plan { dir: again.clone(), ..plan.clone() }, Where::Nowhere)?;
    let ended = run(plan, to)?;
    if let Some(name) = difference(&dir, &again) {
        let (dir, name) = (dir.display(), name.display());
        let message = format!("two runs of seed {seed} differ: see {name} and again/{name} in {dir}");
        return Err(Failure { exit: exit::NOT_THE_SAME, message });
    }
    fs::remove_dir_all(&again).map_err(at)?;
    Ok(ended)
}

/// Returns the first file of a simulated run that is missing or different in another run with the same seed.
pub fn difference(run: &Path, other: &Path) -> Option<PathBuf> {
    let files = |dir: &'static str| {
        let entries = fs::read_dir(run.join(dir)).into_iter().flatten().flatten();
        let files = entries.filter(|entry| entry.path().is_file());
        files.map(move |entry| Path::new(dir).join(entry.file_name()))
    };
    let mut files: Vec<_> = files("").chain(files(JOURNALS)).collect();
    files.sort();
    files.into_iter().find(|name| contents(run, name) != contents(other, name))
}

/// Returns the contents of a file without what differs in every run: its directory, and the duration of the replay.
fn contents(run: &Path, name: &Path) -> Option<Vec<u8>> {
    let bytes = fs::read(run.join(name)).ok()?;
    if !name.extension().is_some_and(|extension| extension == "html" || extension == "json") {
        return Some(bytes);
    }
    let mut text = String::from_utf8(bytes).ok()?;
    for document in ["scenario.json", "report.json"] {
        let document = fs::read(run.join(document)).unwrap_or_default();
        if let Ok(document) = serde_json::from_slice::<Value>(&document) {
            text = text.replace(document["evidence"].to_string().trim_matches('"'), "\0");
        }
    }
    let mut parts = text.split(" replayed in ");
    let first = parts.next().unwrap_or_default();
    let others = parts.map(|part| part.split_once(" s").map_or(part, |(_, rest)| rest));
    Some([first].into_iter().chain(others).collect::<Vec<_>>().join("\0").into_bytes())
}

/// Creates the cluster of a run. Its servers are not running yet.
///
/// # Errors
///
/// If the flags of the servers are invalid, or a file cannot be created.
pub fn cluster(plan: &Plan, to: Where) -> Result<Cluster, Failure> {
    let (run, backend) = plan.on.launcher().launch(&plan.dir, plan.settings.clone(), to)?;
    Cluster::new(run, backend)
}

async fn supervise(plan: Plan, to: Where, listener: Option<UnixListener>) -> Result<Ended, Failure> {
    let cluster = Arc::new(cluster(&plan, to)?);
    let narrator = &cluster.run.narrator;
    if let Some(scenario) =
        cluster.run.settings.scenario.as_ref().filter(|scenario| !scenario.about.is_empty())
    {
        narrator.print(&(wrap_paragraphs(&scenario.about, 0) + "\n"));
    }
    let (down, mut told) = mpsc::channel(1);
    let (ends, ended) = watch::channel(None);
    let ask = ControlContext { cluster: Arc::clone(&cluster), down, ended };
    let serving = listener.map(|listener| tokio::spawn(control::serve(listener, ask)));
    let mut progress = Progress::default();
    let work = async {
        cluster.found(FOUNDED_WITHIN).await?;
        narrator.print(&(plan.greeting)(&cluster));
        match &cluster.run.settings.scenario {
            Some(scenario) => play::play(&cluster, scenario, &mut progress).await,
            None => std::future::pending().await,
        }
        Ok::<_, Failure>(())
    };
    let finished = tokio::select! {
        // Poll in order: a simulated run finishes before the signal handler is installed, so Ctrl-C kills it.
        biased;
        done = work => Some(done),
        () = interrupt() => None,
        Some(()) = told.recv() => None,
    };
    if serving.is_some() {
        tokio::spawn(exit_on_second_interrupt());
    }
    narrator.say("", "stopping the cluster");
    let stopped = end::stop_all(&cluster).await;
    if finished.is_none() && cluster.run.settings.scenario.is_some() {
        let message = "the scenario was interrupted".to_string();
        progress.stopped.get_or_insert(Failure { exit: exit::INCOMPLETE, message });
    }
    let result = match finished.unwrap_or(Ok(())).and(stopped) {
        Ok(()) => end::judge(&cluster, &progress).await,
        Err(failure) => Err(failure),
    };
    if let Some(serving) = serving {
        let told = result.as_ref().map_or_else(|failure| Ended::failed(failure, &plan.dir), Clone::clone);
        ends.send_replace(Some(told));
        // Give waiting commands, such as `raftlab down`, time to read the result before exiting.
        let _ = tokio::time::timeout(READS_WITHIN, serving).await;
        let _ = fs::remove_file(plan.dir.join(SOCKET));
    }
    result
}

/// Returns a flag that becomes true on Ctrl-C or SIGTERM, for commands that run several clusters.
///
/// # Errors
///
/// If the program cannot wait for signals.
pub fn interrupted() -> Result<Arc<AtomicBool>, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
    let runtime = runtime.map_err(|error| Failure::io(format!("cannot wait for Ctrl-C: {error}")))?;
    let flag = Arc::new(AtomicBool::new(false));
    let told = Arc::clone(&flag);
    // The thread ends with the program.
    std::thread::spawn(move || {
        runtime.block_on(interrupt());
        told.store(true, Ordering::Relaxed);
    });
    Ok(flag)
}

/// Waits for Ctrl-C or SIGTERM.
async fn interrupt() {
    let Ok(mut terminate) = signal(SignalKind::terminate()) else {
        // Without a handler, the signal kills this program. Its servers exit when their stdin closes.
        return std::future::pending().await;
    };
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
}

async fn exit_on_second_interrupt() {
    interrupt().await;
    std::process::exit(INTERRUPTED);
}
