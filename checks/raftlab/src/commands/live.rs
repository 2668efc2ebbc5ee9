//! The commands that start a cluster of processes, and those that control one that is running.

use std::cell::OnceCell;
use std::fmt::Write as _;
use std::future::pending;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use raftlab_api::chaos::FaultCount;
use raftlab_common::format::counted;
use raftlab_common::{Failure, exit};
use raftlab_core::ServerId;
use raftlab_runner::cluster::Cluster;
use raftlab_runner::record::Fact;
use raftlab_runner::recording::Listener;
use raftlab_runner::{Report, Setup};
use raftlab_scenario::plan::Plan;
use raftlab_scenario::{Command, Fault, Member, Time};
use raftlab_terminal::console::{Console, fit};
use raftlab_terminal::{Common, WriteOut};

use super::run::Variant;
use super::settings::Settings;
use super::start::{self, BackendKind, RunOptions, Start};
use crate::live::control::{
    Connection, ControlContext, Ended, Reply, RunStatus, STATUS, ServerStatus,
};
use crate::live::limits::GIB_MAX;
use crate::live::show::{Show, page, screen};
use crate::random::RandomArgs;
use crate::scenario::library::{self, SCENARIOS};

/// Number of servers without `--servers`.
const SERVERS: u64 = 3;

/// Numbers of servers for which random faults can be planned.
const SOAK_SERVERS: RangeInclusive<u64> = 3..=7;

/// The story of the demo.
const DEMO: &str = "demo";

/// Time that the story waits for a browser to open its page.
const BROWSER_STARTS_WITHIN: Duration = Duration::from_secs(10);

/// Caption of a cluster that a person controls.
const YOUR_TURN: &str = "The cluster is yours: click a server on the page to break it. \
                         “Finish” or Ctrl-C ends the run, and checks it.";

/// Arguments of `raftlab demo`.
#[derive(Clone, Debug, Args)]
pub(super) struct DemoArgs {
    /// Do not open a browser
    #[arg(long)]
    no_open: bool,
}

/// Arguments of `raftlab up`.
#[derive(Clone, Debug, Args)]
pub(super) struct UpArgs {
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    options: RunOptions,
    /// Do not open a browser
    #[arg(long)]
    no_open: bool,
}

/// `raftlab demo`: tells a story on real processes, until a person takes over.
pub(super) fn demo(args: &DemoArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    // The parsed scenario gives the cluster's size and flags. The story is played from its text, with the captions.
    let (servers, flags) = library::find(DEMO)?.founding();
    let (_, story) = SCENARIOS
        .iter()
        .find(|(name, _)| *name == DEMO)
        .expect("the scenario was found");
    let setup = Setup {
        command: "raftlab demo".into(),
        flags,
        ..Setup::by_hand(servers)
    };
    let start = Start::new(BackendKind::Udp, setup, common.seed);
    let dir = start::directory(common, DEMO)?;
    let print = start::printer(common);
    let may_redraw = !common.quiet && common.write_out != WriteOut::Json;

    // `tell` runs once the cluster is up. It draws the terminal's screen in a separate thread, whose handle is kept in
    // `drawing` to be joined below.
    let drawing = OnceCell::new();
    let tell = async |show: Arc<Show>, page: String| {
        let has_browser = !args.no_open && page::open(&page, &dir);
        let heading = format!("watch   {page}\nend     Ctrl-C");
        let shown = Arc::clone(&show);
        let draw = move || screen::run(&shown, &heading, print, may_redraw);
        let _ = drawing.set(std::thread::spawn(draw));

        // Give the browser time to start, so that the user does not miss the beginning of the story.
        if has_browser {
            show.await_page(BROWSER_STARTS_WITHIN).await;
        }
        show.play(story).await?;

        // If a person has watched or acted, keep the cluster running until the person ends the run. Otherwise the demo
        // ends with the story.
        if show.was_watched() || show.is_taken_over() {
            show.say(YOUR_TURN);
            pending::<()>().await;
        }
        Ok(())
    };
    let report = run_with_page(&start, &dir, Box::new(|_| {}), tell);

    // The screen must be gone before the result is printed.
    if let Some(thread) = drawing.into_inner() {
        let _ = thread.join();
    }
    let exit = print_result(&report?, &dir, common, console);
    console.note("next    raftlab serve   take the course, which explains each step");
    console.note("        check           search every state of a small cluster for bugs");
    Ok(exit)
}

/// `raftlab up`: starts a cluster that runs until `raftlab down`.
pub(super) fn up(args: &UpArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let settings = &args.settings;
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
    let start = Start::new(BackendKind::Udp, setup, common.seed).with(&args.options);
    start.check()?;
    let dir = start::directory(common, "up")?;
    let print = start::printer(common);

    let hand_over = async |show: Arc<Show>, page: String| {
        show.say(YOUR_TURN);
        if !args.no_open {
            page::open(&page, &dir);
        }
        print(&first_steps(show.cluster(), &dir, &page));
        pending().await
    };
    let report = run_with_page(&start, &dir, start::transcript_printer(print), hand_over)?;
    Ok(print_result(&report, &dir, common, console))
}

/// Runs a cluster with a live page. `drive` gets its show and the address of the page, and ends the run if it returns.
fn run_with_page(
    start: &Start,
    dir: &Path,
    listener: Listener,
    drive: impl AsyncFnOnce(Arc<Show>, String) -> Result<(), Failure>,
) -> Result<Report, Failure> {
    let shown = OnceCell::new();
    let with_page = async |context: ControlContext| {
        let show = shown.get_or_init(|| Show::new(context));
        let driven = async { drive(Arc::clone(show), page::start(show)?).await };
        if let Err(failure) = driven.await {
            show.cluster().run.add(Fact::Stopped(failure));
        }
    };
    let report = start.carry_out(
        dir,
        listener,
        Box::new(|context| Box::pin(with_page(context))),
    );

    if let Some(show) = shown.get() {
        show.let_page_finish();
    }
    report
}

/// Prints the result of a run that a person has watched, and returns its exit code.
fn print_result(report: &Report, dir: &Path, common: &Common, console: &Console) -> u8 {
    let ended = Ended::new(Ok(report), dir);
    let exit = ended.exit;
    if common.write_out == WriteOut::Json {
        console.print(&report.json());
        return exit;
    }

    for check in &report.verdict.checks {
        if !check.is_good() {
            console.print(&fit(&format!("  {check}\n")));
        }
    }
    console.print(&format!("\n{}", text(&Reply::Ended(ended))));
    exit
}

/// Returns a text that says what a person can do with a cluster that has just started.
fn first_steps(cluster: &Cluster, dir: &Path, page: &str) -> String {
    let addresses = cluster.run.record().servers.clone();
    let endpoints: Vec<_> = addresses
        .values()
        .flatten()
        .map(ToString::to_string)
        .collect();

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
        &format!("limit   {GIB_MAX} GiB of memory, and of disk space: the run ends before that"),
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
        without: None,
    };
    let start = variant.start(scenario, command, Some(seed))?;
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
    let mut replies = Connection::open(common.dir.as_deref())?.send(line)?;
    loop {
        let reply = replies.receive()?;
        let is_silent = common.quiet && matches!(reply, Reply::Done { .. });
        if common.write_out == WriteOut::Json {
            console.print(&format!("{}\n", serde_json::json!(reply)));
        } else if !is_silent {
            console.print(&text(&reply));
        }

        match reply {
            Reply::Second(_) => {}
            Reply::Refused { exit, message } => return Err(Failure { exit, message }),
            Reply::Ended(ended) => return Ok(ended.exit),
            Reply::Total(total) if total.done == 0 => {
                return Err(Failure {
                    exit: exit::UNREACHABLE,
                    message: "no operation of the load succeeded: see `raftlab status`".into(),
                });
            }
            Reply::Done { .. } | Reply::Response(_) | Reply::Total(_) | Reply::Status(_) => {
                return Ok(exit::OK);
            }
        }
    }
}

/// Formats a reply for people. A refusal is printed elsewhere, as an error.
pub fn text(reply: &Reply) -> String {
    match reply {
        Reply::Done { command, leader } => describe(command, *leader) + "\n",
        Reply::Response(response) => format!("{response}\n"),
        Reply::Second(second) => format!("last second: {second}\n"),
        Reply::Total(total) => format!("whole load:  {total}\n"),
        Reply::Status(status) => fit(&status_text(status)),
        Reply::Refused { .. } => String::new(),
        Reply::Ended(ended) => {
            let mut lines = ended.results.clone();
            lines.push(format!("report  {}", ended.report.display()));
            lines.push(format!("VERDICT {}\n", ended.line()));
            fit(&lines.join("\n"))
        }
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
        let times = counted(*fired, "time");
        let _ = writeln!(text, "  injected: {fault}: took effect {times}");
    }
    let operations = counted(status.done, "successful operation");
    text + &format!("clients: {operations}\n")
}

/// Returns the running cluster's addresses for clients, separated by commas.
pub fn endpoints() -> Option<String> {
    let mut replies = Connection::open(None).ok()?.send(STATUS).ok()?;
    let Ok(Reply::Status(status)) = replies.receive() else {
        return None;
    };
    let addresses: Vec<_> = status
        .servers
        .iter()
        .map(|server| server.http.to_string())
        .collect();
    Some(addresses.join(","))
}
