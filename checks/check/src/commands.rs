//! The commands of `check`. Those that search take a request through its plan to its results, and print and save these.
//! Each returns the exit code of its verdict.

mod ask;
mod checkpoint;
mod conclusion;
mod context;
mod evidence;
mod explore;
mod fixed;
mod interrupts;
mod list;
mod logs;
mod offer;
mod prove;
mod replay;
mod run;
mod weaken;

use clap::CommandFactory;
use raftlab_common::{Failure, Verdict, exit};
use raftlab_search::catching_panics;
use raftlab_terminal::console::Console;
use raftlab_terminal::{WriteOut, help, random_seed};

use self::context::Context;
use self::interrupts::Interrupts;
use crate::cli::{ASK_GUIDE, Cli, Command};
use crate::render::text::verdict_line;
use crate::request::{Request, Task};

/// Runs the command from the command line, and returns the exit code.
pub(crate) fn dispatch(cli: &Cli) -> Result<u8, Failure> {
    cli.refuse_unused_options()?;
    let context = &Context {
        console: Console::new(&cli.common),
        common: cli.common.clone(),
        seed: cli.common.seed.unwrap_or_else(random_seed),
        interrupts: Interrupts::catch(),
    };

    // A bug in a property or in this program must end with a verdict, too.
    let has_verdict = matches!(
        cli.command,
        None | Some(Command::Run(_) | Command::Weaken(_))
    );
    let result = catching_panics(|| match Request::of(cli) {
        Some(request) => search(&request, context),
        None => execute(cli.command.as_ref(), context),
    });
    if has_verdict
        && result
            .as_ref()
            .is_err_and(|failure| failure.exit == exit::INTERNAL)
    {
        let line = verdict_line(
            Verdict::Error,
            Verdict::Error.explanation(),
            &context.console,
        );
        context.print(WriteOut::Table, &line);
    }
    result
}

/// Runs a command that searches.
fn search(request: &Request, context: &Context) -> Result<u8, Failure> {
    if matches!(&request.task, Task::Ask(asked) if asked.question.is_none()) {
        context.console.print(&format!("{ASK_GUIDE}\n"));
        return Ok(exit::OK);
    }

    let plan = &context.plan(request)?;
    let _claim = checkpoint::claim(plan)?;
    match &request.task {
        Task::Plain | Task::Run => run::run(plan, matches!(request.task, Task::Plain), context),
        Task::Weaken { write, gallery, .. } => {
            weaken::weaken(plan, write.then_some(gallery), context)
        }
        Task::Ask(asked) => ask::ask(plan, asked, context),
        Task::Explore { address, at } => {
            explore::explore(plan, address, at.as_deref(), context).map(|()| exit::OK)
        }
    }
}

/// Runs any other command.
fn execute(command: Option<&Command>, context: &Context) -> Result<u8, Failure> {
    // A command with a verdict returns its own exit code. The others succeed unless they return an error.
    match command {
        Some(Command::Prove(args)) => return prove::prove(args, context),
        Some(Command::Logs(args)) => return logs::logs(args, context),
        Some(Command::Replay(args)) if args.fixed => return Ok(fixed::fixed(args, context)),
        Some(Command::Replay(args)) => return replay::replay(args, context),
        Some(Command::List { what }) => list::list(*what, context),
        Some(Command::Completions { shell }) => {
            clap_complete::generate(*shell, &mut Cli::command(), "check", &mut std::io::stdout());
        }
        Some(Command::Man) => help::manual(&Cli::command(), &mut std::io::stdout())?,
        _ => return Err(Failure::internal("this command has a request")),
    }
    Ok(exit::OK)
}
