//! `check explore`: stateright's web Explorer, with our step labels and our pictures.

use std::net::ToSocketAddrs;
use std::path::Path;
use std::process::{Command, Stdio};

use raftlab_common::Failure;
use raftlab_common::os;
use raftlab_terminal::console::{labeled_command, open_for_person};
use raftlab_traces::trace::Trace;

use super::context::Context;
use crate::cli::ADDRESS;
use crate::explorer::{Explorer, Files, World, address};
use crate::plan::Plan;
use crate::request::{Request, Task, read_trace};

/// Environment variable that marks the child process of [`files_from_child`].
const IS_CHILD: &str = "RAFTLAB_EXPLORER_CHILD";

/// Starts the web server on an `address`, to run until the process ends. The page opens `at` the end of a trace, if there
/// is one.
pub(super) fn explore(
    plan: &Plan,
    address: &str,
    at: Option<&Path>,
    context: &Context,
) -> Result<(), Failure> {
    if std::env::var_os(IS_CHILD).is_some() {
        println!("{}", serde_json::json!(Files::download()?));
        return Ok(());
    }

    let worlds = worlds(plan, at, context)?;
    let full_address = match address.parse::<u16>() {
        Ok(port) => format!("127.0.0.1:{port}"),
        Err(_) => address.into(),
    };
    if full_address.to_socket_addrs().is_err() {
        return Err(Failure::usage(format!(
            "--addr {address}: this is neither a port nor an address such as {ADDRESS}"
        )));
    }

    let explorer = Explorer::bind(&full_address, files_from_child()?, plan.clone())?;
    if let [only] = &worlds[..] {
        let bounds = &only.model.setup().bounds;
        context.console.print(&format!("{bounds}\n"));
    }
    let url = format!("http://{}/", explorer.address());
    context.console.print(&format!("open    {url}\n"));
    open_for_person(&url);
    context.console.note("Press Ctrl-C to stop");

    explorer.serve(worlds);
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

/// Returns the worlds to browse: that of the trace, that of the plan, or else those of the four main properties.
fn worlds(plan: &Plan, at: Option<&Path>, context: &Context) -> Result<Vec<World>, Failure> {
    let request = &plan.request;
    if let Some(file) = at {
        let trace =
            Trace::parse(&read_trace(file)?).map_err(|error| Failure::in_file(file, error))?;
        let setup = trace
            .setup()
            .map_err(|error| Failure::in_file(file, error))?;
        let world = address::with_trace(trace, request.subject.bounds.over(&setup.bounds)?);
        return Ok(vec![world.map_err(|error| Failure::in_file(file, error))?]);
    }

    let choices = Request {
        start: request.start.clone(),
        subject: request.subject.clone(),
        ..Request::default()
    };
    let has_chosen = choices.start.name.is_some() || choices.flags().first.is_some();
    let Some(job) = plan.worlds().next().filter(|_| has_chosen) else {
        return World::of_main_properties();
    };

    // The world is made from its name, so that its address opens the same one after any restart.
    let world = address::world_named(&address::name_of_setup(&job.world.setup, plan.without))?;
    if let Some(rule) = plan.without
        && !world.is_violated
    {
        let own_world = Request {
            task: Task::Explore {
                address: ADDRESS.into(),
                at: Some(rule.name.into()),
            },
            ..Request::default()
        };
        context
            .console
            .note("The known counterexample of this rule does not fit into this world.");
        context
            .console
            .note(labeled_command("try", &own_world.to_string()).trim_end());
    }
    Ok(vec![world])
}
