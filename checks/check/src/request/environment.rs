//! The inputs of a plan besides its request: the machine, the core, and the files that the request names.

use std::path::Path;

use raftlab_actors::Setup;
use raftlab_common::os::memory;
use raftlab_common::{Failure, text};
use raftlab_engine::Cluster;
use raftlab_terminal::random_seed;
use raftlab_traces::core_files;
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_traces::trace::Trace;

use super::values::{Request, Task};

/// Facts about the machine and the core, and the contents of the files that a request names.
#[derive(Clone, Default)]
pub struct Environment {
    /// Number of threads that can run at once.
    pub cores: usize,
    /// Memory that the searches may use by default, in bytes. `None` if that is not known.
    pub memory: Option<u64>,
    /// Seed for random walks, unless the request has one.
    pub random_seed: u64,
    /// Files of the core that have changed since its last whole search.
    pub changed_files: Vec<String>,
    /// The processes of `--hosts`.
    pub processes: Option<Cluster>,
    /// The trace of `--from`.
    pub from: Option<Start>,
}

impl Environment {
    /// Looks at this machine, and reads the files of a `request`.
    ///
    /// # Errors
    ///
    /// Fails if a file is missing or invalid.
    pub fn read(request: &Request) -> Result<Environment, Failure> {
        let hosts = request
            .exhaustive
            .hosts
            .as_ref()
            .zip(request.exhaustive.process);
        let from = match &request.task {
            Task::Ask(question) => question.from.as_ref(),
            _ => None,
        };
        Ok(Environment {
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            memory: memory::sensible_limit(),
            random_seed: random_seed(),
            changed_files: core_files::changed(),
            processes: hosts.map(|(file, own)| processes(file, own)).transpose()?,
            from: from
                .map(|file| Start::read(file, request.start.without))
                .transpose()?,
        })
    }
}

/// The steps with which every answer begins.
#[derive(Clone)]
pub struct Start {
    /// The steps.
    pub execution: Execution,
    /// Disabled rule: that of the trace, or else the user's.
    pub rule: Option<&'static Counterexample>,
    /// World of the trace, with that rule.
    pub setup: Setup,
}

impl Start {
    /// Reads and replays a trace. `given` is the rule that the user has disabled.
    fn read(file: &Path, given: Option<&'static Counterexample>) -> Result<Start, Failure> {
        let trace =
            Trace::parse(&read_trace(file)?).map_err(|error| Failure::in_file(file, error))?;
        let execution = trace
            .execute()
            .map_err(|error| Failure::in_file(file, error))?;
        let setup = trace
            .setup()
            .map_err(|error| Failure::in_file(file, error))?;

        let own = setup.weakening.and_then(gallery::of_weakening);
        if let Some((own, given)) = own.zip(given)
            && own.name != given.name
        {
            return Err(Failure::usage(format!(
                "this trace has the rule {} disabled, and only one rule can be: remove --without",
                own.name
            )));
        }

        // No property may stop a server at the end of a counterexample.
        let rule = own.or(given);
        let setup = Setup {
            weakening: rule.map(|rule| rule.weakening),
            focus: vec![&raftlab_actors::main_properties::ELECTION_SAFETY],
            ..setup
        };
        Ok(Start {
            execution,
            rule,
            setup,
        })
    }
}

/// Reads a trace from a file. A bare name that is no file stands for the gallery's counterexample of that name.
///
/// # Errors
///
/// Fails if there is no such text.
pub fn read_trace(path: &Path) -> Result<String, Failure> {
    let name = path.to_string_lossy();
    if path.is_file() || name.contains(['.', '/', '\\']) {
        return text::read_input(path);
    }
    Ok(gallery::trace(&name)?.to_string())
}

/// Reads the addresses of the processes that share a search. Empty lines and everything after `#` are ignored.
fn processes(file: &Path, process: usize) -> Result<Cluster, Failure> {
    if cfg!(not(feature = "distributed")) {
        return Err(Failure::usage(
            "--hosts is not part of this build: build it with `--features distributed`",
        ));
    }

    let mut hosts = Vec::new();
    for (number, line) in (1..).zip(text::read_input(file)?.lines()) {
        let before_comment = line.split('#').next().unwrap_or_default();
        let host = before_comment.trim().to_string();
        if host.is_empty() {
            continue;
        }

        let wrong =
            |why: &str| Failure::data(format!("{}:{number}: `{host}` {why}", file.display()));
        if !is_address(&host) {
            return Err(wrong("is not an address such as 10.0.0.1:7101"));
        }
        if hosts.contains(&host) {
            return Err(wrong(
                "is listed twice, but each process needs its own address",
            ));
        }
        hosts.push(host);
    }

    match hosts.len().checked_sub(1) {
        None => Err(Failure::in_file(
            file,
            "no process is listed; write one address per line, such as 10.0.0.1:7101",
        )),
        Some(last) if process > last => Err(Failure::usage(format!(
            "--process {process}: {} lists the processes from 0 to {last}",
            file.display()
        ))),
        Some(_) => Ok(Cluster::new(process, hosts)),
    }
}

/// Returns whether `text` has the form `host:port`.
fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else {
        return false;
    };
    let is_port = port.parse::<u16>().is_ok_and(|port| port > 0);
    is_port && !host.is_empty() && !host.contains(char::is_whitespace)
}
