//! The commands that start a cluster of processes, and those that control one that is running.

use std::fmt::Write as _;

use raftlab_cli::console::{Console, fit};
use raftlab_cli::{Common, WriteOut};
use raftlab_core::NodeId;
use raftlab_judge::journals::{self, Options};
use raftlab_node::chaos::FaultCount;
use raftlab_node::journal;
use raftlab_units::{Failure, exit};

use super::cli::{On, ReportArgs, UpArgs};
use super::start::Start;
use crate::random::RandomArgs;
use crate::scenario::{self, Command, Fault, Load, Member, Target};
use crate::verbs::start::draw_seed;
use raftlab_live::control::Ended;
use raftlab_live::control::{Connection, Reply, RunStatus, STATUS, ServerStatus};
use raftlab_live::directory;

/// `raftlab up`: starts a cluster that runs until `raftlab down`.
///
/// # Errors
///
/// If the cluster does not start, or a file cannot be written.
pub fn up(args: &UpArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    if let (None, Ok(Connection { dir, .. })) = (&common.out, Connection::open(None)) {
        let message = format!(
            "a cluster is already running in {}: stop it with `raftlab down`, or start this one with --dir DIR",
            dir.display()
        );
        return Err(Failure::data(message));
    }
    let start = Start {
        on: On::Udp,
        command: format!("raftlab up --nodes {}", args.nodes),
        name: "up".into(),
        initial_voters: args.nodes,
        flags: Vec::new(),
        scenario: None,
        is_repeated: false,
    };
    start.run(&args.run, common, console)
}

/// `raftlab random --on WHERE`: random faults under load, on real processes.
///
/// # Errors
///
/// If the cluster does not start, or a file cannot be written.
pub fn soak(args: &RandomArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let RandomArgs { on, lasts, nodes, run, .. } = args;
    let seed = common.seed.unwrap_or_else(draw_seed);
    let load = Load { clients: 8, keys: 64, rate: Some(200), ..Load::default() };
    let scenario = scenario::soak(seed, *lasts, *nodes, load);
    let command = format!("raftlab random --on {on} --for {} --nodes {nodes}", scenario::Time(*lasts));
    let common = Common { seed: Some(seed), ..common.clone() };
    Start::scenario(*on, command, scenario)?.run(run, &common, console)
}

/// `raftlab report`: checks a run again, and rewrites its report.
///
/// # Errors
///
/// If the directory contains no run, or cannot be written.
pub fn report(ReportArgs { dir, killed }: &ReportArgs, console: &Console) -> Result<u8, Failure> {
    let mut files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    if files.any(|file| file.file_name().to_str().and_then(journal::named).is_some()) {
        let options = Options { killed: killed.iter().copied().collect(), ..Options::default() };
        let replayed = journals::judge(&journals::Journals::Directory(dir.clone()), &options);
        for finding in &replayed.findings {
            console.print(&fit(&format!("✗ {finding}\n")));
        }
        let exit = replayed.verdict.exit();
        console.print(&fit(&format!("VERDICT {}\n", replayed.verdict.line(replayed.summary(), exit))));
        return Ok(exit);
    }
    if !killed.is_empty() {
        return Err(Failure::usage("a run knows which processes it killed: leave out --killed"));
    }
    let report = directory::judge(dir)?;
    directory::save_report(dir, &report)?;
    let ended = Ended::new(Ok(&report), dir);
    console.print(&fit(&format!("{}\n{}", report.text(), text(&Reply::Ended(ended.clone())))));
    Ok(ended.exit)
}

/// `raftlab do`: carries out a line of a scenario on the running cluster.
///
/// # Errors
///
/// If the line cannot be parsed (exit code 2), no cluster is running (69), or the command is not possible.
pub fn execute(line: &str, common: &Common, console: &Console) -> Result<u8, Failure> {
    // A mistake is reported even if no cluster is running.
    if let Err(mistake) = Command::parse_line(line) {
        let hint =
            if line.contains(" -") { "\nOptions come first: raftlab --dir DIR kill leader" } else { "" };
        return Err(Failure::usage(mistake.message + hint));
    }
    send(line, common, console)
}

/// Sends a request to the running cluster, and prints the replies.
///
/// # Errors
///
/// If no cluster is running (exit code 69), or it refuses the request.
pub fn send(line: &str, common: &Common, console: &Console) -> Result<u8, Failure> {
    let mut connection = Connection::open(common.out.as_deref())?;
    let mut reply = connection.send(line)?;
    loop {
        console.print(&match &reply {
            reply if common.write_out == WriteOut::Json => format!("{}\n", serde_json::json!(reply)),
            Reply::Done { .. } if common.quiet => String::new(),
            reply => text(reply),
        });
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
        Reply::Ended(ended) => {
            fit(&format!("report  {}\nVERDICT {}\n", ended.report.display(), ended.line()))
        }
    }
}

/// Describes what a command has done, such as "killed n2 (the leader)".
fn describe(command: &Command, leader: Option<NodeId>) -> String {
    let done = |verb: &str, server: &Target| {
        format!("{verb} {server}{}", if leader.is_some() { " (the leader)" } else { "" })
    };
    match command {
        Command::Fault(Fault::Kill(server)) => done("killed", server),
        Command::Fault(Fault::Stop(server)) => done("stopped", server),
        Command::Fault(Fault::Isolate(server)) => done("isolated", server),
        Command::Fault(Fault::Start(Some(server))) => format!("started {server}"),
        Command::Fault(Fault::Start(None)) => "started all stopped servers".into(),
        Command::Fault(Fault::Heal) => "healed all links, disks and clocks".into(),
        Command::Member(Member::Add(server)) => format!("added {server} as a voter"),
        Command::Member(Member::Remove(server)) => done("removed", server),
        Command::Member(Member::MoveLeader(server)) => format!("{server} is the leader now"),
        _ => {
            format!("done: {command}")
                + &leader.map_or(String::new(), |leader| format!(" (leader: {leader})"))
        }
    }
}

fn status_text(RunStatus { dir, servers, done, declared }: &RunStatus) -> String {
    let mut text = format!("run  {}\n", dir.display());
    for ServerStatus { server, http, pid, role, commit, faults } in servers {
        let pid = pid.map_or("-".to_string(), |pid| pid.to_string());
        let commit = commit.map_or("-".to_string(), |commit| commit.to_string());
        let _ = writeln!(text, "  {server:3} {role:24} commit {commit:6} pid {pid:7}  http://{http}");
        text.extend(faults.iter().map(|fault| format!("         {fault}\n")));
    }
    for FaultCount { fault, fired } in declared {
        let _ = writeln!(text, "  injected: {fault}: took effect {fired} times");
    }
    text + &format!("clients: {done} successful operations\n")
}

/// Returns the running cluster's addresses for clients, separated by commas.
pub fn endpoints() -> Option<String> {
    let Reply::Status(status) = Connection::open(None).ok()?.send(STATUS).ok()? else { return None };
    Some(status.servers.iter().map(|server| server.http.to_string()).collect::<Vec<_>>().join(","))
}
