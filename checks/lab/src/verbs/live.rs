//! The verbs of `lab` that start a cluster of processes, and those that control one that is running.

use raftlab_check::cli::{Common, WriteOut};
use raftlab_check::console::{Console, fit};
use raftlab_check::failure::Failure;
use raftlab_check::nearest::unknown;
use raftlab_check::verdict::exit;
use raftlab_judge::journals::{self, Options};
use raftlab_node::journal;

use super::cli::{ChaosArgs, LoadArgs, On, ReportArgs, UpArgs, Which};
use super::control::{Conversation, Reply, Request, find};
use super::start::Start;
use super::status;
use crate::random::RandomArgs;
use crate::report;
use crate::report::judgements;
use crate::run::seed::draw_seed;
use crate::scenario::{self, Command, Group, Load, VERBS, Verb, library};

/// `lab up`: starts a cluster that runs until `lab down`.
///
/// # Errors
///
/// If the cluster does not start, or a file cannot be written.
pub fn up(args: &UpArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    if let Some(Ok((dir, _))) = runtime.ok().map(|runtime| runtime.block_on(find(None)))
        && args.run.dir.is_none()
    {
        let message = format!(
            "a cluster is already running in {}: stop it with `lab down`, or start this one with --dir DIR",
            dir.display()
        );
        return Err(Failure::data(message));
    }
    let start = Start {
        on: On::Udp,
        command: format!("lab up --nodes {}", args.nodes),
        name: "up".into(),
        initial_voters: args.nodes,
        flags: Vec::new(),
        scenario: None,
        is_repeated: false,
    };
    start.run(&args.run, common, console)
}

/// `lab random --on WHERE`: random faults under load, on real processes.
///
/// # Errors
///
/// If the cluster does not start, or a file cannot be written.
pub fn soak(args: &RandomArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let RandomArgs { on, lasts, nodes, run, .. } = args;
    let seed = common.seed.unwrap_or_else(draw_seed);
    let load = Load { clients: 8, keys: 64, rate: Some(200), ..Load::default() };
    let scenario = scenario::soak(seed, *lasts, *nodes, load);
    let command = format!("lab random --on {on} --for {} --nodes {nodes}", scenario::Time(*lasts));
    let common = Common { seed: Some(seed), ..common.clone() };
    Start::scenario(*on, command, scenario)?.run(run, &common, console)
}

/// `lab list`: prints the built-in scenarios.
///
/// # Errors
///
/// If one cannot be parsed, which a test rules out.
pub fn list(console: &Console) -> Result<u8, Failure> {
    let width = library::SCENARIOS.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    for (name, _) in library::SCENARIOS {
        let scenario = library::find(name)?;
        console.print(&fit(&format!("{name:width$}  {}\n", scenario.title())));
    }
    Ok(exit::OK)
}

/// `lab chaos`: injects or repairs a fault.
///
/// # Errors
///
/// If the command cannot be parsed (exit code 2), no cluster is running (69), or the fault is not possible.
pub fn chaos(args: &ChaosArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    if args.words == ["status"] {
        return talk(&args.which, &Request::Status, common, console);
    }
    if args.words[0] == "status" || args.words.iter().any(|word| word == "--dir") {
        return Err(Failure::usage("options must come first, as in `lab chaos --dir DIR status`"));
    }
    let command = command(&args.words.join(" "), Group::Fault, "lab chaos")?;
    talk(&args.which, &Request::Execute(command), common, console)
}

/// `lab add`, `lab remove`, `lab grow` and `lab move-leader`: change the membership or the leader.
///
/// # Errors
///
/// If the command cannot be parsed (exit code 2), no cluster is running (69), or the change is not possible.
pub fn member(
    verb: &str,
    what: &str,
    which: &Which,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    let command = command(&format!("{verb} {what}"), Group::Member, "lab")?;
    talk(which, &Request::Execute(command), common, console)
}

/// `lab load`: starts clients, and prints their results every second.
///
/// # Errors
///
/// If no cluster is running, or clients are already working.
pub fn load(args: &LoadArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    talk(&args.which, &Request::Load(args.load()), common, console)
}

/// `lab down`: ends the running cluster, and prints the verdict of its run.
///
/// # Errors
///
/// If no cluster is running.
pub fn down(which: &Which, common: &Common, console: &Console) -> Result<u8, Failure> {
    talk(which, &Request::Down, common, console)
}

/// `lab report`: checks a run again, and rewrites its report.
///
/// # Errors
///
/// If the directory contains no run, or cannot be written.
pub fn report(ReportArgs { dir, killed }: &ReportArgs, console: &Console) -> Result<u8, Failure> {
    let mut files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    if files.any(|file| file.file_name().to_str().and_then(journal::named).is_some()) {
        let options = Options { killed: killed.iter().copied().collect(), ..Options::default() };
        let checked = judgements::validation(journals::validate(dir, &options));
        let (summary, findings) = checked.lines.split_first().expect("the first line is the summary");
        for finding in findings {
            console.print(&fit(&format!("✗ {finding}\n")));
        }
        console.print(&fit(&format!("VERDICT {}\n", checked.verdict.line(summary, checked.exit))));
        return Ok(checked.exit);
    }
    if !killed.is_empty() {
        return Err(Failure::usage("a run knows which processes it killed: leave out --killed"));
    }
    let (text, exit) = report::report(dir, &judgements::judge(dir)?)?;
    console.print(&fit(&text));
    Ok(exit)
}

/// Parses `line` as a scenario command. Fails if its first word is not one of the commands in `group`.
fn command(line: &str, group: Group, program: &str) -> Result<Command, Failure> {
    let verb = line.split_whitespace().next().unwrap_or_default();
    let names = VERBS.iter().filter(|verb| verb.group == group).map(|verb| verb.name);
    if Verb::named(verb).is_none_or(|verb| verb.group != group) {
        let names = names.chain(["status"]);
        return Err(Failure::usage(unknown(&format!("verb of `{program}`"), verb, names)));
    }
    match Command::parse_line(line) {
        Ok(Some(command)) => Ok(command),
        Ok(None) => Err(Failure::usage("the command is empty")),
        Err(mistake) => Err(Failure::usage(format!("`{line}`, at {}: {}", mistake.column, mistake.message))),
    }
}

/// Sends a request to the running cluster, and prints the replies.
fn talk(which: &Which, request: &Request, common: &Common, console: &Console) -> Result<u8, Failure> {
    let is_json = common.write_out == WriteOut::Json;
    runtime()?.block_on(async {
        let dir = which.dir.as_deref().or(common.out.as_deref());
        let (_, connection) = find(dir).await?;
        let mut conversation = Conversation::begin(connection, request).await?;
        loop {
            let reply = conversation.next().await?;
            if is_json {
                let json =
                    serde_json::to_string(&reply).map_err(|error| Failure::internal(error.to_string()))?;
                console.print(&format!("{json}\n"));
            } else {
                console.print(&text(&reply, common.quiet));
            }
            match reply {
                Reply::Refused { exit, message } => return Err(Failure { exit, message }),
                Reply::Ended(ended) => return Ok(ended.exit),
                Reply::Done(_) | Reply::Status(_) => return Ok(exit::OK),
                Reply::Second(_) => {}
            }
        }
    })
}

/// Formats a reply for people. Errors are printed elsewhere.
fn text(reply: &Reply, is_quiet: bool) -> String {
    match reply {
        Reply::Second(second) => format!("{second}\n"),
        Reply::Status(status) => status::text(status),
        Reply::Done(_) if is_quiet => String::new(),
        Reply::Done(text) => format!("done: {text}\n"),
        Reply::Refused { .. } => String::new(),
        Reply::Ended(ended) => {
            fit(&format!("report  {}\nVERDICT {}\n", ended.report.display(), ended.line()))
        }
    }
}

fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::io(format!("cannot set up network connections: {error}")))
}
