//! The program `ctl`: reads, writes and administers a cluster. Its commands are named after those of `etcdctl`.
//!
//! Results go to stdout, everything else to stderr. If a command fails, `ctl` prints one error message, and the exit
//! code tells the type of the error. If the outcome of a write is unknown, the message says so: `ctl` never guesses.

mod args;
mod endpoint;
mod failure;
mod fault;
mod kv;
mod member;
mod output;
mod snapshot;
mod wal;
mod watch;

use std::ffi::OsString;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::process::ExitCode;
use std::time::Duration;

use clap::{CommandFactory, Parser};

pub use self::args::Cli;
use self::args::{Command, Common, EndpointCommand, SnapshotCommand, WalCommand};
use self::failure::Failure;
use self::output::Output;
use crate::client::{Client, Options, endpoints};

/// Maximum time for one server to respond.
const ATTEMPT_MAX: Duration = Duration::from_secs(2);

/// Runs the program and returns its exit code. The first argument is the program's name.
pub fn run(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let cli = match Cli::try_parse_from(arguments) {
        Ok(cli) => cli,
        Err(error) => {
            // This fails only if the output is closed.
            let _ = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(failure::USAGE));
        }
    };
    match dispatch(cli) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if let Some(message) = failure.message() {
                eprintln!("error: {}", raftlab_units::untrusted::printable(&message));
            }
            ExitCode::from(failure.exit_code())
        }
    }
}

fn dispatch(cli: Cli) -> Result<(), Failure> {
    let Cli { command, common } = cli;
    let output = Output::new(common.write_out, common.quiet);
    match command {
        Command::Wal(WalCommand::Dump { dir }) => wal::dump(&dir, &output),
        Command::Wal(WalCommand::Verify { dir }) => wal::verify(&dir, &output),
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "ctl", &mut script);
            output.bytes(&script)
        }
        Command::Man => {
            let mut page = Vec::new();
            clap_mangen::Man::new(Cli::command())
                .render(&mut page)
                .map_err(Failure::io("cannot create the manual page"))?;
            output.bytes(&page)
        }
        command => block_on(run_online(command, &common, &output))?,
    }
}

/// Runs a command that needs servers.
async fn run_online(command: Command, common: &Common, output: &Output) -> Result<(), Failure> {
    match command {
        Command::Put(args) => kv::put(&args, common, output).await,
        Command::Get(args) => kv::get(&args, common, output).await,
        Command::Cas(args) => kv::cas(&args, common, output).await,
        Command::Del(args) => kv::delete(&args, common, output).await,
        Command::Endpoint(EndpointCommand::Status(args)) => endpoint::status(&args, common, output).await,
        Command::Endpoint(EndpointCommand::Health(args)) => endpoint::health(&args, common, output).await,
        Command::Member(command) => member::member(command, common, output).await,
        Command::MoveLeader { to } => member::move_leader(to, common, output).await,
        Command::Snapshot(SnapshotCommand::Save { file }) => snapshot::save(&file, common, output).await,
        Command::Watch(args) => watch::watch(&args, common, output).await,
        Command::Fault(args) => fault::inject(&args, common, output).await,
        _ => Ok(()),
    }
}

/// Runs a future on a single thread, which is enough for a program that mostly waits.
fn block_on<F: Future>(future: F) -> Result<F::Output, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    Ok(runtime.map_err(Failure::io("cannot start the runtime"))?.block_on(future))
}

/// Returns a client with the options of the command line.
fn client(common: &Common, in_session: bool) -> Result<Client, Failure> {
    let servers = endpoints(&common.endpoints)?;
    Ok(Client::new(&servers, options(common, in_session))?)
}

fn options(common: &Common, in_session: bool) -> Options {
    let (timeout, attempt) = (common.timeout, common.timeout.min(ATTEMPT_MAX));
    Options { timeout, attempt_timeout: attempt, in_session, seed: random_seed(), ..Options::default() }
}

/// Returns a random seed.
fn random_seed() -> u64 {
    RandomState::new().build_hasher().finish()
}
