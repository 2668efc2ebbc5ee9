//! The commands that start a cluster of processes, and those that control one that is running.

use std::fmt::Write as _;
use std::ops::RangeInclusive;
use std::path::Path;

use clap::Args;
use raftlab_common::{Failure, exit};
use raftlab_core::ServerId;
use raftlab_replica::chaos::FaultCount;
use raftlab_runner::Setup;
use raftlab_runner::cluster::Cluster;
use raftlab_scenario::plan::Plan;
use raftlab_scenario::{Command, Fault, Member, Time};
use raftlab_terminal::console::{Console, fit};
use raftlab_terminal::{Common, WriteOut};

use super::run::Variant;
use super::settings::Settings;
use super::start::{BackendKind, RunOptions, Start};
use crate::live::control::{Connection, Reply, RunStatus, STATUS, ServerStatus};
use crate::random::RandomArgs;

/// Number of servers without `--servers`.
const SERVERS: u64 = 3;

/// Numbers of servers for which random faults can be planned.
const SOAK_SERVERS: RangeInclusive<u64> = 3..=7;

/// Arguments of `raftlab up` and `raftlab demo`.
#[derive(Clone, Debug, Args)]
pub(super) struct ClusterArgs {
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    options: RunOptions,
}

/// `raftlab demo`: plays the scenario of that name on real processes.
pub(super) fn demo(
    ClusterArgs { settings, options }: ClusterArgs,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    let on = BackendKind::Udp;
    let start = Variant { on, settings }.named("demo", common.seed)?;
    start.with(&options).run(common, console)
}

/// `raftlab up`: starts a cluster that runs until `raftlab down`.
pub(super) fn up(
    ClusterArgs { settings, options }: &ClusterArgs,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    if common.dir.is_none()
        && let Ok(Connection { dir, .. }) = Connection::open(None)
    {
        return Err(Failure::data(format!(
            "a cluster is already running in {}: stop it with `raftlab down`, or start this one with --dir DIR",
            dir.display()
        )));
    }

    let setup = Setup {
        command: format!("raftlab up{settings}"),
        flags: settings.flags(),
        ..Setup::by_hand(settings.servers.unwrap_or(SERVERS))
    };
    Start::new(BackendKind::Udp, setup, common.seed)
        .with(options)
        .run(common, console)
}

/// Starts serving the run's web page in the background. Returns a text that says what a person can do with the cluster,
/// which has just started.
pub(super) fn first_steps(cluster: &Cluster, dir: &Path) -> String {
    let addresses = cluster.run.record().servers.clone();
    let endpoints: Vec<_> = addresses
        .values()
        .flatten()
        .map(ToString::to_string)
        .collect();

    // Start the web server. The text shows its address, or the reason why it did not start.
    let page =
        crate::serve::in_background(dir).unwrap_or_else(|error| format!("no web page: {error}"));

    let lines: [&str; _] = [
        &format!("run     {}", dir.display()),
        &format!("watch   {page}"),
        &format!("look    http://{}/status", endpoints[0]),
        &format!("clients {}", endpoints.join(",")),
        "try     raftlab put greeting hello",
        "        raftlab status",
        "        raftlab load 8 clients for 10s",
        "        raftlab kill leader",
        "        raftlab start all",
        &format!("        raftlab add {}", cluster.run.next_name()),
        "        raftlab do --help",
        "end     raftlab down, or Ctrl-C: then the run is checked",
    ];
    lines.join("\n")
}

/// `raftlab random --on WHERE`: random faults under load, on real processes.
pub(super) fn soak(args: &RandomArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let RandomArgs {
        on,
        duration,
        settings,
        run,
        ..
    } = args;
    let seed = common.seed.unwrap_or_else(super::random_seed);
    let servers = settings.servers.unwrap_or(SERVERS);
    if !SOAK_SERVERS.contains(&servers) {
        let (min, max) = SOAK_SERVERS.into_inner();
        return Err(Failure::usage(format!(
            "--servers {servers}: random faults need {min} to {max} servers"
        )));
    }

    let command = format!(
        "raftlab random --on {on} --for {}{settings}",
        Time(*duration)
    );
    let scenario = Plan::real(seed, *duration, servers).scenario();
    let variant = Variant {
        on: *on,
        settings: settings.clone(),
    };
    let start = variant.start(scenario, command, Some(seed));
    start.with(run).run(common, console)
}

/// `raftlab do`: carries out a line of a scenario on the running cluster.
pub(super) fn execute(words: &[String], common: &Common, console: &Console) -> Result<u8, Failure> {
    if let Some(help) = super::help::of_line(words)? {
        console.print(&help);
        return Ok(exit::OK);
    }

    let line = &words.join(" ");
    // The cluster parses the line too. Parsing it here first reports a mistake even if no cluster is running.
    if let Err(mistake) = Command::parse_line(line) {
        let has_option = words
            .iter()
            .any(|word| ["--dir", "--write-out", "-w", "--quiet", "-q"].contains(&word.as_str()));
        let hint = if has_option {
            "\nOptions come first: raftlab --dir DIR kill leader"
        } else {
            ""
        };
        return Err(Failure::usage(mistake.message + hint));
    }
    send(line, common, console)
}

/// Sends a request to the running cluster, and prints the replies.
pub(super) fn send(line: &str, common: &Common, console: &Console) -> Result<u8, Failure> {
    let mut connection = Connection::open(common.dir.as_deref())?;
    let mut reply = connection.send(line)?;
    loop {
        let is_silent = common.quiet && matches!(reply, Reply::Done { .. });
        if common.write_out == WriteOut::Json {
            console.print(&format!("{}\n", serde_json::json!(reply)));
        } else if !is_silent {
            console.print(&text(&reply));
        }

        match reply {
            Reply::Second(_) => reply = connection.receive()?,
            Reply::Refused { exit, message } => return Err(Failure { exit, message }),
            Reply::Ended(ended) => return Ok(ended.exit),
            _ => return Ok(exit::OK),
        }
    }
}

/// Formats a reply for people. A refusal is printed elsewhere, as an error.
pub fn text(reply: &Reply) -> String {
    match reply {
        Reply::Done { command, leader } => describe(command, *leader) + "\n",
        Reply::Response(response) => format!("{response}\n"),
        Reply::Second(second) => format!("{second}\n"),
        Reply::Total(total) => format!("in all: {total}\n"),
        Reply::Status(status) => fit(&status_text(status)),
        Reply::Refused { .. } => String::new(),
        Reply::Ended(ended) => fit(&format!(
            "report  {}\nVERDICT {}\n",
            ended.report.display(),
            ended.line()
        )),
    }
}

/// Describes what a command has done, such as "killed n2 (the leader)". If the user wrote `leader` in the command,
/// `leader` is the server that the word stood for.
fn describe(command: &Command, leader: Option<ServerId>) -> String {
    let role = if leader.is_some() {
        " (the leader)"
    } else {
        ""
    };
    match command {
        Command::Fault(Fault::Kill(server)) => format!("killed {server}{role}"),
        Command::Fault(Fault::Stop(server)) => format!("stopped {server}{role}"),
        Command::Fault(Fault::Isolate(server)) => format!("isolated {server}{role}"),
        Command::Fault(Fault::Start(Some(server))) => format!("started {server}"),
        Command::Fault(Fault::Start(None)) => "started all stopped servers".into(),
        Command::Fault(Fault::Heal) => "healed all links, disks and clocks".into(),
        Command::Member(Member::Add(server)) => format!("added {server} as a voter"),
        Command::Member(Member::Remove(server)) => format!("removed {server}{role}"),
        Command::Member(Member::MoveLeader(server)) => format!("{server} is the leader now"),
        // Any other command is repeated in the words of the scenario language.
        _ => match leader {
            Some(leader) => format!("done: {command} (leader: {leader})"),
            None => format!("done: {command}"),
        },
    }
}

fn status_text(status: &RunStatus) -> String {
    let mut text = format!("run  {}\n", status.dir.display());

    for ServerStatus {
        server,
        http,
        pid,
        role,
        commit,
        faults,
    } in &status.servers
    {
        let pid = pid.map_or("-".to_string(), |pid| pid.to_string());
        let commit = commit.map_or("-".to_string(), |commit| commit.to_string());
        let _ = writeln!(
            text,
            "  {server:3} {role:24} commit {commit:6} pid {pid:7}  http://{http}"
        );
        for fault in faults {
            let _ = writeln!(text, "         {fault}");
        }
    }

    for FaultCount { fault, fired } in &status.declared {
        let _ = writeln!(text, "  injected: {fault}: took effect {fired} times");
    }
    text + &format!("clients: {} successful operations\n", status.done)
}

/// Returns the running cluster's addresses for clients, separated by commas.
pub fn endpoints() -> Option<String> {
    let mut connection = Connection::open(None).ok()?;
    let Ok(Reply::Status(status)) = connection.send(STATUS) else {
        return None;
    };
    let addresses: Vec<_> = status
        .servers
        .iter()
        .map(|server| server.http.to_string())
        .collect();
    Some(addresses.join(","))
}
