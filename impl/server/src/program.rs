//! The program `raftlab-server`: runs one server until a signal stops it.
//!
//! | exit code | meaning |
//! |---|---|
//! | 0 | stopped by Ctrl-C or SIGTERM |
//! | 2 | invalid flags |
//! | 65 | a log that is damaged or has lost data, or a wrong key file |
//! | 70 | a bug: a thread panicked |
//! | 74 | an I/O error (a port, a directory, a full disk), or the server did not stop in time |

mod flags;
mod watch;

use std::ffi::OsString;
use std::io::{self, Write};
use std::net::TcpListener;
use std::process::ExitCode;
use std::sync::{Arc, OnceLock, mpsc};
use std::thread;
use std::time::Duration;

use clap::Parser;
use raftlab_api::event::EventKind;
use raftlab_common::{Failure, exit, os};
use raftlab_core::{ServerId, Term};
use raftlab_replica::network::wire::cluster_id;
use tokio::sync::oneshot;
use tracing::info;
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use self::flags::LogFormat;
pub use self::flags::{Flags, RaftFlags};
use self::watch::Notes;
use crate::http::{self, App};
use crate::process::{Handle, Options, Process, log_event};

/// Time for clients to read responses in progress when the server stops.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);

/// Number of log lines that may wait for stderr. Further ones are dropped.
const LOG_LINES_MAX: usize = 4096;

/// Time for the server to stop. After that the process exits, whatever the server still does.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Time to print an error message before the process exits because of a panic or of [`STOP_TIMEOUT`].
const MESSAGE_TIMEOUT: Duration = Duration::from_millis(100);

/// Way to stop a server: with a hand-over, or without.
type Stop = fn(&Handle);

/// Runs the program and returns its exit code. The first argument is the program's name.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    main_with(arguments, |options| options)
}

/// Runs the program as [`main`] does, with options that the caller may `alter` before the start.
pub fn main_with(
    arguments: impl IntoIterator<Item = OsString>,
    alter: impl FnOnce(Options) -> Options,
) -> ExitCode {
    let flags = Flags::parse_from(arguments);

    // A thread of its own writes to stderr, so that a full pipe stops nothing else. The guard flushes at the end.
    let queue = NonBlockingBuilder::default().buffered_lines_limit(LOG_LINES_MAX);
    let (mut stderr, _guard) = queue.finish(io::stderr());
    start_logging(&flags, stderr.clone());
    exit_on_panic(flags.name);

    let Err(failure) = run(&flags, alter) else {
        return ExitCode::SUCCESS;
    };

    let message = raftlab_common::untrusted::printable(&failure.message);
    let _ = stderr.write_all(format!("error: {message}\n").as_bytes());
    if flags.until_stdin_closes {
        // The program that supervises this one reads events.
        let first_line = failure.message.lines().next().unwrap_or_default();
        let error = first_line.to_string();
        log_event(flags.name, Term(0), EventKind::Ended { error });
    }
    ExitCode::from(failure.exit)
}

/// Starts logging to stderr, as text or JSON. `RUST_LOG` overrides `--log-level`.
fn start_logging(flags: &Flags, writer: NonBlocking) {
    let variable = std::env::var("RUST_LOG")
        .ok()
        .and_then(|filter| filter.parse::<Targets>().ok());
    let filter = variable.unwrap_or_else(|| flags.log_level.clone());
    let subscriber = tracing_subscriber::registry().with(filter);
    let lines = tracing_subscriber::fmt::layer().with_writer(writer);

    // This fails only if a program that embeds this one has already set up logging. Its setup then stays in use.
    let _ = match flags.log_format {
        LogFormat::Text => subscriber.with(lines.with_target(false)).try_init(),
        LogFormat::Json => subscriber.with(lines.json().flatten_event(true)).try_init(),
    };
}

/// Starts the server, serves its clients, and returns when it has ended.
fn run(flags: &Flags, alter: impl FnOnce(Options) -> Options) -> Result<(), Failure> {
    // Bind the client port first, so that a server whose port is taken does not start.
    let http_address = flags.listen_http;
    let access = Arc::new(flags.access()?);
    let listener = TcpListener::bind(http_address).map_err(io_failure(&format!(
        "cannot listen for clients on {http_address}"
    )))?;

    let mut options = alter(flags.options()?);
    let cluster = cluster_id(&options.token);
    let server = options.config.id();

    // Notes in the data directory remember where the peers were last seen, so that a restart finds those that have
    // moved.
    let notes = Notes::new(&options);
    options.peers = notes.listed_at_latest_addresses();

    // Install the signal handlers before starting the server, because the start may hang on a stalled disk. The
    // handlers find the server in this cell once it runs.
    let server_cell = stop_when_asked(server, flags.until_stdin_closes)
        .map_err(io_failure("cannot handle signals"))?;
    let process = Process::start(options)?;
    let recovery = process.recovery();
    info!(
        "{server} listens for servers on {} and for clients on {http_address}; recovered {recovery}",
        flags.listen_peer
    );

    // Give the running server to the signal handlers, and to the thread that watches it.
    let handle = process.handle().clone();
    let _ = server_cell.set(handle.clone());
    watch::spawn(handle.clone(), notes);

    // Serve clients on separate threads, until `http_stop` is dropped.
    let app = App {
        handle,
        cluster,
        access,
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(flags.http_threads)
        .enable_all()
        .build()
        .map_err(io_failure("cannot start the HTTP threads"))?;
    let (http_stop, http_stopped) = oneshot::channel::<()>();
    let until_stopped = async { drop(http_stopped.await) };
    let clients = runtime.spawn(http::serve(
        listener,
        app,
        flags.max_connections,
        until_stopped,
    ));

    // When the server has ended, give its clients a moment to read their responses.
    let end = process.join();
    drop(http_stop);
    runtime.block_on(async { drop(tokio::time::timeout(RESPONSE_TIMEOUT, clients).await) });
    runtime.shutdown_background();
    Ok(end?)
}

/// Returns a function that turns an I/O error into a failure whose message begins with `problem`.
fn io_failure(problem: &str) -> impl FnOnce(io::Error) -> Failure {
    move |error| Failure::io(format!("{problem}: {error}"))
}

/// Makes a panic in any thread end the process. Its event has term 0: a panicking thread must take no lock.
fn exit_on_panic(server: ServerId) {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let exit = || {
            thread::sleep(MESSAGE_TIMEOUT);
            std::process::exit(exit::INTERNAL.into())
        };

        // Printing blocks if nothing reads stderr, so another thread also exits.
        let _ = thread::Builder::new().spawn(exit);
        let message = panic.to_string().replace('\n', " ");
        log_event(server, Term(0), EventKind::Panicked { message });
        print(panic);
        exit();
    }));
}

/// Stops the server on SIGTERM and Ctrl-C. With `until_stdin_closes`, also when stdin closes: a supervisor holds the
/// other end of that pipe, which closes however the supervisor ends. That stops all of its servers, so a leader does not
/// hand over then. If a supervisor wants that, it writes something before it closes the pipe.
///
/// The caller puts the server into the returned cell as soon as it runs. If the process still runs [`STOP_TIMEOUT`]
/// after the signal, it exits without waiting any longer: the core may be paused, the disk may stall, or the start
/// may hang.
fn stop_when_asked(name: ServerId, until_stdin_closes: bool) -> io::Result<Arc<OnceLock<Handle>>> {
    let (ask, asked) = mpsc::channel::<(&str, Stop)>();
    if until_stdin_closes {
        let ask = ask.clone();
        thread::spawn(move || {
            // A read error counts as the end of stdin.
            let stop = match io::copy(&mut io::stdin().lock(), &mut io::sink()) {
                Ok(1..) => Handle::hand_over_and_stop,
                _ => Handle::stop,
            };
            ask.send(("stdin closed", stop))
        });
    }
    os::on_interrupt(move |signal| _ = ask.send((signal, Handle::hand_over_and_stop)))?;

    let server = Arc::new(OnceLock::<Handle>::new());
    let started = Arc::clone(&server);
    thread::spawn(move || {
        if let Ok((reason, stop)) = asked.recv() {
            stop_or_exit(name, started, reason, stop);
        }
    });
    Ok(server)
}

/// Stops the server as soon as it is in the cell, and ends the process if that takes longer than [`STOP_TIMEOUT`].
fn stop_or_exit(name: ServerId, server: Arc<OnceLock<Handle>>, reason: &'static str, stop: Stop) {
    let term = server.get().map_or(Term(0), |server| server.status().term);
    let signal = reason.into();
    log_event(name, term, EventKind::Stopping { signal });
    thread::spawn(move || stop(server.wait()));
    thread::sleep(STOP_TIMEOUT);

    // Printing blocks if nothing reads stderr.
    thread::spawn(|| {
        eprintln!(
            "error: the server did not stop within {} s: its disk has stalled, or an injected fault has paused it. The process \
                 exits without waiting any longer. Everything that was acknowledged is on disk",
            STOP_TIMEOUT.as_secs()
        );
    });
    thread::sleep(MESSAGE_TIMEOUT);
    std::process::exit(exit::IO.into());
}
