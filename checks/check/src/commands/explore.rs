//! `check explore`: stateright's web Explorer, with our step labels and our pictures.

use std::net::ToSocketAddrs;
use std::process::{Command, Stdio};
use std::sync::atomic::Ordering;

use raftlab_actors::Setup;
use raftlab_common::Failure;
use raftlab_common::os::{self, memory};
use raftlab_suites::catalogue;
use raftlab_suites::search::INTERRUPTED;
use raftlab_terminal::console::open_for_person;
use raftlab_traces::browse::path;
use raftlab_traces::gallery;
use raftlab_traces::trace::Trace;

use super::{Context, invalid};
use crate::cli::{BoundsArgs, ExploreArgs};
use crate::explorer::{Explorer, Files, World};

/// Environment variable that marks the child process of [`files_from_child`].
const IS_CHILD: &str = "RAFTLAB_EXPLORER_CHILD";

/// Starts the web server, which runs until the process ends.
pub(super) fn explore(args: &ExploreArgs, context: &Context) -> Result<(), Failure> {
    if std::env::var_os(IS_CHILD).is_some() {
        println!("{}", serde_json::json!(Files::download()?));
        return Ok(());
    }

    let worlds = worlds(args)?;
    let address = match args.addr.parse::<u16>() {
        Ok(port) => format!("127.0.0.1:{port}"),
        Err(_) => args.addr.clone(),
    };
    if address.to_socket_addrs().is_err() {
        return Err(Failure::usage(format!(
            "--addr {}: this is neither a port nor an address such as 127.0.0.1:3000",
            args.addr
        )));
    }

    let explorer = Explorer::bind(&address, files_from_child()?)?;
    if let [only] = &worlds[..] {
        let bounds = &only.model.setup().bounds;
        context.console.print(&format!("{bounds}\n"));
    }
    let url = format!("http://{}/", explorer.address());
    context.console.print(&format!("open    {url}\n"));
    open_for_person(&url);
    context.console.note("Press Ctrl-C to stop");

    // The first Ctrl-C normally only sets this flag, but the Explorer never looks at it. If the flag is already set,
    // Ctrl-C ends the program.
    INTERRUPTED.store(true, Ordering::Relaxed);
    explorer.serve(&worlds, memory::sensible_limit().unwrap_or(u64::MAX));
    Ok(())
}

/// Returns the files of the page. A child process [downloads](Files::download) them, so that stateright's own server is
/// gone before ours starts.
fn files_from_child() -> Result<Files, Failure> {
    // If the working directory has a directory `ui`, stateright serves the files in it in place of its own page.
    let output = Command::new(os::this_program()?)
        .arg("explore")
        .env(IS_CHILD, "1")
        .current_dir("/")
        .stderr(Stdio::inherit())
        .output()?;

    serde_json::from_slice(&output.stdout)
        .map_err(|_| Failure::io("cannot get the Explorer's page from stateright: try again"))
}

/// Returns the worlds to browse: that of the trace, of the disabled rule, of the suite or of the bounds, or else those of the four
/// main properties.
fn worlds(args: &ExploreArgs) -> Result<Vec<World>, Failure> {
    let with_bounds = |setup: Setup| {
        Ok::<_, Failure>(Setup {
            bounds: args.bounds.over(&setup.bounds)?,
            ..setup
        })
    };

    let world = if let Some(file) = &args.at {
        let trace =
            Trace::parse(&super::read_trace(file)?).map_err(|error| invalid(file, error))?;
        let setup = trace.setup().map_err(|error| invalid(file, error))?;
        at_end_of(&trace, with_bounds(setup)?).map_err(|why| invalid(file, why))?
    } else if let Some(rule) = &args.without {
        let entry = gallery::find(rule)?;
        let entry = entry.within(args.bounds.world_or(&entry.bounds)?);
        World::without(&entry, entry.setup())
    } else if let Some(check) = &args.check {
        let scope = catalogue::named(check)?.world(args.tier, args.world.unwrap_or(1))?;
        if args.world.is_none() {
            args.bounds.refuse_with(check)?;
        }
        let setup = Setup {
            witnesses: Vec::new(),
            ..scope.setup()
        };
        World::new(with_bounds(setup)?)
    } else if args.bounds == BoundsArgs::default() {
        return World::of_main_properties();
    } else {
        World::new(Setup::new(args.bounds.world()?))
    };
    Ok(vec![world])
}

/// Returns a world that opens after the steps of a trace.
fn at_end_of(trace: &Trace, setup: Setup) -> Result<World, String> {
    let world = World::new(setup);
    let labels = trace.steps.iter().map(|step| step.label.clone());
    let start = path(&world.model, labels).map_err(|index| {
        let step = &trace.steps[index];
        format!("line {}: `{}` is not possible here", step.line, step.label)
    })?;
    Ok(World { start, ..world })
}
