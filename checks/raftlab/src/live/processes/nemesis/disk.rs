//! Slow, stalled and failing disks: `strace` delays the system calls that write a server's log.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use fs_err as fs;
use raftlab_api::chaos::DiskFault;
use raftlab_common::micros;
use raftlab_common::{Failure, os};
use raftlab_core::ServerId;
use raftlab_replica::faults::chaos::Fault as Counter;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::Injector;
use crate::live::processes::incarnation::Incarnation;
use crate::live::processes::system::System;
use crate::live::processes::{LOOKS_EVERY, Processes, parent_death};

/// Delay of a sync that stalls: longer than any run. It ends when `strace` does.
const STALLS_FOR: Duration = Duration::from_hours(24);

/// Time in which `strace` must attach to a process.
const ATTACHES_WITHIN: Duration = Duration::from_secs(5);

/// Line that the lab adds to the output of an `strace` that it has stopped, whose last calls never return there.
const STOPPED: &str = "\nthe tracer was stopped\n";

/// Counter of syncs that failed.
const DISK_FAIL: &str = "disk_fail";

/// Interval at which the delayed calls are counted. A later fault of the same disk must not get their count.
const COUNTS_EVERY: Duration = Duration::from_millis(200);

/// Handle of a running `strace`. The disk stays faulty until the tracer is stopped.
#[derive(Debug)]
pub struct Tracer {
    stops: watch::Sender<bool>,
    work: JoinHandle<()>,
}

/// The process and the file that `strace` watches.
#[derive(Clone, Debug)]
struct Traced {
    program: PathBuf,
    pid: u32,
    files: Vec<PathBuf>,
    /// File with the output of `strace`, which proves that the fault took effect.
    output: PathBuf,
}

/// A disk that is being slowed down.
struct SlowDisk {
    traced: Traced,
    fault: DiskFault,
    rng: ChaCha8Rng,
    injector: Arc<Injector>,
    /// Number of delayed calls that were counted as faults, or that belong to earlier tracers.
    counted_calls: usize,
}

/// Returns what is missing to trace processes, and how to get it.
pub fn check() -> Result<(), String> {
    let version = Command::new("strace")
        .arg("-V")
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    if version.is_err() {
        return Err("needs strace, which is not installed: `apt-get install strace`".into());
    }

    let scope = fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    if os::is_root() || ["", "0"].contains(&scope.trim()) {
        return Ok(());
    }
    Err(
        "needs permission to trace processes: run as root, or `sysctl kernel.yama.ptrace_scope=0`"
            .into(),
    )
}

/// Makes the disk of a server's log slow, or blocks every sync.
pub async fn slow_down<S: System>(
    processes: &Processes<S>,
    server: ServerId,
    fault: DiskFault,
) -> Result<Tracer, Failure> {
    let traced = Traced::new(processes, server)?;
    let mut disk = SlowDisk {
        counted_calls: traced.calls(),
        traced,
        fault,
        rng: ChaCha8Rng::seed_from_u64(processes.run.setup.seed ^ server.0),
        injector: processes.nemesis.of(server),
    };
    let strace = disk.traced.delay(fault, &mut disk.rng).await?;

    let (stops, stopped) = watch::channel(false);
    let work = tokio::spawn(disk.keep_slow(strace, stopped));
    Ok(Tracer { stops, work })
}

/// Makes the next sync of a server's log fail.
///
/// `strace` cannot simply be told to fail one call, because it counts calls for each thread, and Go moves its work
/// between threads. Instead, the first failed call is kept from returning until `strace` has been stopped, so that no
/// later call can fail.
pub async fn fail<S: System>(
    processes: &Processes<S>,
    server: ServerId,
) -> Result<Tracer, Failure> {
    let mut traced = Traced::new(processes, server)?;
    // Trace only the log, which is the first of the server's files.
    traced.files.truncate(1);
    let earlier_failures = traced.lines(&["(INJECTED)"]);
    let fails = format!(
        "inject=fdatasync:error=EIO:delay_exit={}",
        micros(STALLS_FOR)
    );
    let strace = traced
        .attach(&["-e", "trace=fdatasync", "-e", &fails])
        .await?;

    let run = Arc::clone(&processes.run);
    run.fault_counts()
        .expect(&format!("fail-write {server}"), vec![server], DISK_FAIL);

    let (stops, stopped) = watch::channel(false);
    let work = tokio::spawn(async move {
        let has_failed = || traced.lines(&["(INJECTED)"]) > earlier_failures;
        while !has_failed() && !*stopped.borrow() {
            tokio::time::sleep(LOOKS_EVERY).await;
        }
        if has_failed() {
            run.fault_counts().count(server, DISK_FAIL);
        }
        // Stopping `strace` lets the failed call return. Its exit status does not matter.
        strace.stop(|_| true).await;
    });
    Ok(Tracer { stops, work })
}

/// Returns the age of the oldest system call that `strace` is delaying, if there is one.
pub fn delayed_for<S: System>(processes: &Processes<S>, server: ServerId) -> Option<Duration> {
    let output = fs::read_to_string(output_of(processes, server)).ok()?;
    let (_, of_latest_tracer) = output.rsplit_once(" attached with")?;
    if of_latest_tracer.contains(STOPPED) {
        return None;
    }

    // Remove the messages about new threads, which may interrupt a line.
    let parts = of_latest_tracer.split("strace: ");
    let calls: String = parts
        .filter_map(|part| Some(part.split_once('\n')?.1))
        .collect();

    // A line begins with `[pid 12] 1700000000.123456` when a call begins. It ends with `(DELAYED)` when the call returns,
    // unless the line of another thread has come between. Then a second line of this thread says so.
    let mut began_by_thread = BTreeMap::new();
    for line in calls.lines() {
        let Some((thread, rest)) = line.split_once("] ") else {
            continue;
        };
        if line.contains("(DELAYED)") {
            began_by_thread.remove(thread);
        } else if let Some((time, call)) = rest.split_once(' ')
            && call.contains('(')
        {
            let since_1970 = Duration::try_from_secs_f64(time.parse().ok()?).ok()?;
            began_by_thread.insert(thread, UNIX_EPOCH + since_1970);
        }
    }
    began_by_thread.into_values().min()?.elapsed().ok()
}

/// Returns the file to which every `strace` of a server appends its output.
fn output_of<S: System>(processes: &Processes<S>, server: ServerId) -> PathBuf {
    processes.dir.join(format!("{server}.strace"))
}

impl Tracer {
    /// Lets all writes finish.
    pub async fn stop(self) {
        self.stops.send_replace(true);
        let _ = self.work.await;
    }
}

impl SlowDisk {
    /// Delays writes until this is stopped, or until the server ends. If the delay is random, `strace` is started again
    /// after each sync, with a new delay.
    async fn keep_slow(mut self, mut strace: Incarnation, mut stopped: watch::Receiver<bool>) {
        loop {
            let earlier_halves = self.traced.halves();
            let is_over = loop {
                tokio::select! {
                    _ = stopped.wait_for(|stops| *stops) => break true,
                    _ = strace.ended() => break true,
                    () = self.until_new_delay_is_due(earlier_halves) => break false,
                    () = tokio::time::sleep(COUNTS_EVERY) => {}
                }
                self.count_delayed_calls();
            };

            // Use SIGKILL, because after SIGTERM `strace` would wait for a server that was killed. Once `strace` is
            // gone, the kernel lets the delayed calls continue.
            strace.kill();
            strace.ended().await;
            self.traced.mark_stopped();
            self.count_delayed_calls();
            if is_over {
                return;
            }

            match self.traced.delay(self.fault, &mut self.rng).await {
                Ok(next) => strace = next,
                // The server has ended.
                Err(_) => return,
            }
        }
    }

    /// Waits until a random delay has covered two calls: a write and its sync, or both syncs of a database commit. With
    /// a constant delay, this never returns.
    async fn until_new_delay_is_due(&self, earlier_halves: usize) {
        let is_random = self.fault.sync_jitter_ms > 0.0 && !self.fault.stall;
        while !is_random || self.traced.halves() < earlier_halves + 2 {
            tokio::time::sleep(LOOKS_EVERY).await;
        }
    }

    fn count_delayed_calls(&mut self) {
        let counter = if self.fault.stall {
            Counter::DiskStall
        } else {
            Counter::DiskSlow
        };
        let calls = self.traced.calls();
        for _ in self.counted_calls..calls {
            self.injector.fired.increment(counter);
        }
        self.counted_calls = calls;
    }
}

impl Traced {
    fn new<S: System>(processes: &Processes<S>, server: ServerId) -> Result<Traced, Failure> {
        let process = processes.process_of(server);
        let process = process.ok_or_else(|| Failure::data(format!("{server} is not running")))?;
        let files = S::files(&processes.server(server)?);
        let output = output_of(processes, server);
        Ok(Traced {
            program: processes.program.clone(),
            pid: process.pid(),
            files,
            output,
        })
    }

    /// Draws one delay for `fault`, and attaches an `strace` that applies this delay to all writes.
    ///
    /// For the log, half of the delay comes before the `write`, and half before the sync. So a process that is killed
    /// in the first half loses the entry, as after a power cut. A database makes many small writes for each commit, so
    /// each of those gets only a tenth of the delay.
    async fn delay(&self, fault: DiskFault, rng: &mut ChaCha8Rng) -> Result<Incarnation, Failure> {
        if fault.stall {
            let stalls = format!("inject=fdatasync:delay_enter={}", micros(STALLS_FOR));
            return self.attach(&["-e", "trace=fdatasync", "-e", &stalls]).await;
        }

        let share = f64::from(rng.next_u32()) / f64::from(u32::MAX);
        let delay = micros(fault.delay(share));
        let log = format!("inject=write,fdatasync:delay_enter={}", delay / 2);
        let database = format!("inject=pwrite64:delay_enter={}", delay / 10);
        self.attach(&[
            "-e",
            "trace=write,fdatasync,pwrite64",
            "-e",
            &log,
            "-e",
            &database,
        ])
        .await
    }

    /// Starts `strace`, and waits until it has attached.
    async fn attach(&self, expressions: &[&str]) -> Result<Incarnation, Failure> {
        let pid = self.pid.to_string();
        let mut arguments = parent_death::arguments("strace");
        arguments.extend(["-f", "-ttt", "-e", "signal=none", "-p", &pid].map(String::from));
        for file in &self.files {
            arguments.extend(["-P".into(), file.display().to_string()]);
        }
        arguments.extend(expressions.iter().map(ToString::to_string));

        // The output file also has the lines of earlier tracers, so count their "attached" lines, and wait for one
        // more.
        let earlier_attachments = self.lines(&[" attached"]);
        let incarnation = 1;
        let strace = Incarnation::start(&self.program, &arguments, &self.output, incarnation);
        let strace = strace.map_err(|error| Failure::io(format!("starting strace: {error}")))?;

        let began = Instant::now();
        while self.lines(&[" attached"]) == earlier_attachments {
            if strace.exit_status().is_some() || began.elapsed() > ATTACHES_WITHIN {
                let output = fs::read_to_string(&self.output).unwrap_or_default();
                let last = output.lines().last().unwrap_or_default();
                return Err(Failure::io(format!(
                    "strace could not attach to process {pid}: {last}"
                )));
            }
            tokio::time::sleep(LOOKS_EVERY).await;
        }
        Ok(strace)
    }

    /// Notes in the output that no call is being delayed any more.
    fn mark_stopped(&self) {
        // If this fails, a chart shows a stall for too long, which is no reason to end the run.
        let output = fs::OpenOptions::new().append(true).open(&self.output);
        let _ = output.and_then(|mut output| output.write_all(STOPPED.as_bytes()));
    }

    /// Returns the number of delayed system calls so far.
    fn calls(&self) -> usize {
        self.lines(&["fdatasync(", "write(", "pwrite64("])
    }

    /// Returns the number of delayed `write` and `fdatasync` calls that finished. Each waits half of the disk's delay.
    fn halves(&self) -> usize {
        let output = fs::read_to_string(&self.output).unwrap_or_default();
        output
            .lines()
            .filter(|line| line.contains("(DELAYED)") && !line.contains("pwrite64"))
            .count()
    }

    /// Returns the number of lines of the output that contain one of these texts.
    fn lines(&self, texts: &[&str]) -> usize {
        let output = fs::read_to_string(&self.output).unwrap_or_default();
        output
            .lines()
            .filter(|line| texts.iter().any(|text| line.contains(text)))
            .count()
    }
}
