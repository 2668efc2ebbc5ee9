//! The commands of `raftlab client`, which read, write and administer a cluster. They are named after those of
//! `etcdctl`.
//!
//! Results go to stdout, everything else to stderr. A command that fails prints one error message, and its exit code
//! tells the type of the error. If the outcome of a write is unknown, the message says so: the client never guesses.

mod args;
mod connect;
mod endpoint;
mod kv;
mod member;
mod wal;

use std::ffi::OsString;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind, Write};
use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use comfy_table::{Table, presets};
use raftlab_api::peers::HostPort;
use raftlab_client::client::{Client, EndpointError, Options, ServerHandle, endpoints};
use raftlab_common::untrusted::printable;
use raftlab_common::{Failure, exit};
use serde::Serialize;

pub use self::args::Cli;
use self::args::{Command, Common, EndpointCommand, WalCommand, WriteOut};

/// Endpoint if nothing names one.
const DEFAULT_ENDPOINT: &str = "127.0.0.1:9001";

/// Maximum time for one server to respond.
const ATTEMPT_MAX: Duration = Duration::from_secs(2);

/// Flags, servers and output of one command.
struct Context<'a> {
    flags: Common,
    /// Client addresses of the servers. Empty for a command that needs none.
    endpoints: Vec<SocketAddr>,
    /// Endpoints whose host names do not resolve.
    unresolved: Vec<HostPort>,
    stdout: &'a mut dyn Write,
    stderr: &'a mut dyn Write,
    /// True once the reader of `stdout` has closed it. That changes no exit code.
    is_stdout_closed: bool,
}

/// Runs a command line, and returns its exit code. The first argument is the program's name. `default_endpoints` is
/// called if the command needs servers, and neither a flag nor the environment names them.
pub fn run(
    arguments: impl IntoIterator<Item = OsString>,
    default_endpoints: impl FnOnce() -> Option<String>,
) -> ExitCode {
    let cli = Cli::parse_from(arguments);
    match execute(cli, default_endpoints, &mut io::stdout(), &mut io::stderr()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("error: {}", printable(&failure.message));
            ExitCode::from(failure.exit)
        }
    }
}

/// Runs a parsed command line. See [`run`].
///
/// # Errors
///
/// Returns why the command failed. It is no error if the reader of `stdout` closes it, as `head` does.
pub fn execute(
    cli: Cli,
    default_endpoints: impl FnOnce() -> Option<String>,
    stdout: &mut dyn Write,
    stderr: &mut dyn Write,
) -> Result<(), Failure> {
    let mut context = Context {
        flags: cli.common,
        endpoints: Vec::new(),
        unresolved: Vec::new(),
        stdout,
        stderr,
        is_stdout_closed: false,
    };

    // Ask for the default before the runtime starts, because `default_endpoints` may block.
    let endpoint_list = cli.command.needs_servers().then(|| {
        let list = context.flags.endpoints.clone().or_else(default_endpoints);
        list.unwrap_or_else(|| DEFAULT_ENDPOINT.to_string())
    });

    // One thread is enough for a program that mostly waits.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime =
        runtime.map_err(|error| Failure::io(format!("cannot start the runtime: {error}")))?;
    let result = runtime.block_on(async {
        if let Some(list) = endpoint_list {
            context.connect(endpoints(&list)?).await?;
        }
        context.dispatch(cli.command).await
    });
    // Do not wait for a lookup of a host name that has timed out.
    runtime.shutdown_background();
    result
}

impl Context<'_> {
    async fn dispatch(&mut self, command: Command) -> Result<(), Failure> {
        match command {
            Command::Put { key, value } => self.put(&key, &value).await,
            Command::Get { key, consistency } => self.get(&key, consistency).await,
            Command::Cas {
                key,
                value,
                expected,
                ..
            } => self.cas(&key, expected, value).await,
            Command::Del { key } => self.delete(&key).await,
            Command::Endpoint(EndpointCommand::Status) => self.status().await,
            Command::Endpoint(EndpointCommand::Health) => self.health().await,
            Command::Member(command) => self.member(command).await,
            Command::MoveLeader { to } => self.move_leader(to).await,
            Command::Wal(WalCommand::Dump { dir }) => self.dump(&dir),
            Command::Wal(WalCommand::Verify { dir }) => self.verify(&dir),
        }
    }

    /// Returns a client of the cluster.
    fn client(&self) -> Result<Client, EndpointError> {
        let options = Options {
            timeout: self.flags.timeout,
            attempt_timeout: self.flags.timeout.min(ATTEMPT_MAX),
            in_session: !self.flags.no_session,
            seed: RandomState::new().hash_one(()),
            ..Options::default()
        };
        Client::new(&self.endpoints, options)
    }

    /// Returns a connection to one server.
    fn server(&self, address: SocketAddr) -> ServerHandle {
        ServerHandle::new(address, self.flags.timeout)
    }

    fn is_json(&self) -> bool {
        self.flags.write_out == WriteOut::Json
    }

    /// Prints a result on stdout, as text or as JSON on one line. It may come from other clients or from a damaged log,
    /// so control characters are escaped.
    fn print(&mut self, json: impl Serialize, text: &str) -> Result<(), Failure> {
        let text = if self.is_json() {
            serde_json::json!(json).to_string()
        } else {
            text.to_string()
        };

        match writeln!(self.stdout, "{}", printable(&text)) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::BrokenPipe => self.is_stdout_closed = true,
            Err(error) => return Err(Failure::io(format!("cannot print the result: {error}"))),
        }
        Ok(())
    }

    /// Prints several results: as a table, as lines, or as JSON. `columns` are separated by commas.
    fn print_rows(
        &mut self,
        json: impl Serialize,
        columns: &str,
        rows: &[Vec<String>],
    ) -> Result<(), Failure> {
        let text = if self.flags.write_out == WriteOut::Table {
            let mut table = Table::new();
            table
                .load_style(presets::UTF8_BORDERS_ONLY)
                .set_header(columns.split(", "))
                .add_rows(rows)
                .to_string()
        } else {
            rows.iter()
                .map(|row| row.join("\t"))
                .collect::<Vec<_>>()
                .join("\n")
        };
        self.print(json, &text)
    }

    /// Prints a note on stderr, unless `--quiet` is given.
    fn note(&mut self, text: &str) {
        if !self.flags.quiet {
            // A closed stderr must not end the command.
            let _ = writeln!(self.stderr, "{}", printable(text));
        }
    }
}

/// Returns an error that may be temporary.
fn try_again(message: String) -> Failure {
    Failure {
        exit: exit::TRY_AGAIN,
        message,
    }
}

/// Returns an error for servers that do not answer, or cannot serve.
fn unavailable(message: impl Into<String>) -> Failure {
    Failure {
        exit: exit::UNREACHABLE,
        message: message.into(),
    }
}
