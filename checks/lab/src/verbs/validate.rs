//! `lab validate`: replays the journals of a run.

use std::fmt::Write as _;
use std::path::PathBuf;

use clap::Args;
use raftlab_check::cli::{Common, WriteOut};
use raftlab_check::console::Console;
use raftlab_check::failure::Failure;
use raftlab_check::nearest;
use raftlab_check::rundir::RunDir;
use raftlab_check::verdict::exit;
use raftlab_core::Rule;
use raftlab_node::journal;

use crate::cluster::recording::JOURNALS;
use crate::report::judgements;
use raftlab_judge::journals::{self, IncarnationId, Options};

/// Arguments of `lab validate`.
#[derive(Debug, Args)]
pub struct ValidateArgs {
    /// Directory of a run, or directory with the journals of all servers (`node --record DIR`)
    pub dir: PathBuf,
    /// Server process that was killed, so its journal may end abruptly: `n1-2` is the second start of n1
    #[arg(long, value_name = "INCARNATION", value_parser = incarnation)]
    pub killed: Vec<IncarnationId>,
    /// Disable this rule in the replay; use it if the recorded servers ran with the rule disabled
    #[arg(long, value_name = "RULE", value_parser = rule)]
    pub without: Option<Rule>,
}

/// Replays the journals, and prints the result.
pub fn validate(args: &ValidateArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let dir = common.out.as_deref().map(|out| RunDir::create(Some(out), "validate")).transpose()?;
    let mut options = Options::default();
    let (mut journals, is_run) = (args.dir.clone(), args.dir.join(JOURNALS).is_dir());
    if is_run {
        // The run recorded which servers were killed, the disabled rule, and the history of its clients.
        options = Options { keys: judgements::shared_keys(&args.dir), ..judgements::options(&args.dir)? };
        journals = args.dir.join(JOURNALS);
    }
    options.killed.extend(&args.killed);
    options.without = args.without.or(options.without);
    let mut report = journals::validate(&journals, &options);
    let clients = is_run
        .then(|| judgements::linearizability(&args.dir, &options.keys, report.writes.as_deref()))
        .flatten();
    // A violation by the servers comes first, because it can cause wrong responses.
    if let Some(clients) = clients.as_ref().filter(|own| report.verdict.worse(own.verdict) != report.verdict)
    {
        (report.verdict, report.exit) = (clients.verdict, clients.exit);
    }
    let json = serde_json::to_string_pretty(&report).map_err(|error| Failure::internal(error.to_string()))?;
    if let Some(dir) = dir {
        dir.write("report.json", &json)?;
        dir.write("verdict.txt", &format!("{}\n", report.verdict))?;
    }
    if let Some(clients) = clients.as_ref().filter(|_| common.write_out != WriteOut::Json) {
        let mark = if clients.exit == exit::OK { '✔' } else { '✗' };
        console.print(&format!("clients {mark} {}\n{}", clients.says, clients.picture));
    }
    match common.write_out {
        WriteOut::Json => console.print(&format!("{json}\n")),
        WriteOut::Simple => console.print(&report.simple()),
        WriteOut::Table => {
            console.print(&format!("{}rerun   {}\n", report.table(console, common.verbose > 0), rerun(args)));
        }
    }
    Ok(report.exit)
}

/// Returns the command that repeats this validation.
fn rerun(args: &ValidateArgs) -> String {
    let mut command = format!("lab validate {}", args.dir.display());
    for (server, incarnation) in &args.killed {
        let _ = write!(command, " --killed {server}-{incarnation}");
    }
    if let Some(rule) = args.without {
        let _ = write!(command, " --without {rule}");
    }
    command
}

fn incarnation(text: &str) -> Result<IncarnationId, String> {
    let named = journal::named(&format!("{text}{}", journal::SUFFIX));
    named.ok_or_else(|| format!("`{text}` is not an incarnation such as n1-2"))
}

fn rule(text: &str) -> Result<Rule, String> {
    let names = || Rule::ALL.iter().map(|rule| rule.name());
    Rule::named(text).ok_or_else(|| nearest::unknown("rule", text, names()))
}
