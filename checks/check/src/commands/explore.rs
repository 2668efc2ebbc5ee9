//! `check explore`: stateright's web Explorer, with our step labels and our pictures.

mod page;
mod server;

use std::fmt::Write as _;
use std::net::ToSocketAddrs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raftlab_checker::catalogue::Tier;
use raftlab_checker::memory;
use raftlab_checker::render::{Options, svg};
use raftlab_checker::story::Story;
use raftlab_checker::trace::Trace;
use raftlab_cli::console::Console;
use raftlab_model::{Pictures, Property, RaftModel, Setup};
use raftlab_units::Failure;
use stateright::Model;

pub use self::server::{Explorer, Limits};
use crate::cli::ExploreArgs;

/// Starts the web server, which runs until the process ends.
///
/// # Errors
///
/// If an argument is wrong, or the address cannot be used.
pub fn explore(args: &ExploreArgs, console: &Console) -> Result<u8, Failure> {
    let (setup, trace) = setup(args)?;
    if let Some(why) = setup.bounds.trivial() {
        console.note(&format!("warning: this world is trivial: {why}"));
    }
    let model = model(setup);
    let path = trace.map(|trace| path_of(&model, &trace)).transpose()?.unwrap_or_default();
    if args.addr.to_socket_addrs().is_err() {
        let message = format!("--addr {}: this is not an address such as 127.0.0.1:3000", args.addr);
        return Err(Failure::usage(message));
    }
    avoid_local_pages()?;
    let explorer = Explorer::bind(&args.addr)?;
    console.print(&format!("{}\n", model.setup().bounds));
    console.print(&format!("open    http://{}/#/steps{path}\n", explorer.address()));
    console.note("Press Ctrl-C to stop");
    // The Explorer never returns. With this flag already set, Ctrl-C ends the program.
    raftlab_checker::search::INTERRUPTED.store(true, std::sync::atomic::Ordering::Relaxed);
    // A browser lets a page in the background ask for the status only once a minute.
    let absence = Duration::from_secs(150);
    explorer.serve(
        &model,
        Limits { time: Duration::MAX, bytes: memory::sensible_limit().unwrap_or(u64::MAX), absence },
    );
    Ok(0)
}

/// Returns the world to browse: that of the trace, that of the disabled rule, or the first quick world of the check.
/// With a disabled rule, only the property that it protects is tested, because the Explorer stops at the first
/// violation.
fn setup(args: &ExploreArgs) -> Result<(Setup, Option<Trace>), Failure> {
    let check = super::check(&args.check)?;
    let mut setup = Setup::new(check.scopes(Tier::Quick)[0].bounds());
    let mut trace = None;
    if let Some(file) = &args.at {
        let text = std::fs::read_to_string(file).map_err(|error| Failure::at(file, &error))?;
        let read = Trace::parse(&text).and_then(|trace| Ok((trace.setup()?, trace)));
        let (of_trace, read) = read.map_err(|error| Failure::data(format!("{}: {error}", file.display())))?;
        setup = of_trace;
        trace = Some(read);
    }
    if let Some(rule) = &args.without {
        setup = super::rule(rule)?.setup();
    }
    let bounds = args.bounds.over(&setup.bounds)?;
    Ok((Setup { bounds, ..setup }, trace))
}

/// Returns the URL path at which stateright's Explorer shows the last state of `trace`.
fn path_of(model: &RaftModel, trace: &Trace) -> Result<String, Failure> {
    let labels: Vec<_> = trace.steps.iter().map(|step| step.label.as_str()).collect();
    path(model, &labels).map_err(|at| {
        let step = &trace.steps[at];
        Failure::data(format!("line {}: `{}` is not possible here", step.line, step.label))
    })
}

/// Returns the Explorer's URL path for the steps in `labels`: for each step, its position among all possible ones.
///
/// # Errors
///
/// Returns the number of steps before the first one that is not possible.
pub fn path(model: &RaftModel, labels: &[&str]) -> Result<String, usize> {
    let mut world = model.initial();
    let mut path = "/0".to_string();
    for (step, label) in labels.iter().enumerate() {
        let mut possible = Vec::new();
        model.actions(&world, &mut possible);
        let at = possible.iter().position(|action| model.format_action(action) == **label).ok_or(step)?;
        world = model.next_state(&world, possible.swap_remove(at)).ok_or(step)?;
        let _ = write!(path, "/{at}");
    }
    Ok(path)
}

/// Returns the model of a world as the Explorer needs it.
pub fn model(setup: Setup) -> RaftModel {
    RaftModel::new(Setup { first_only: false, only_changes: true, ..setup }).with_pictures(PICTURES)
}

/// Changes to an empty directory if there is a directory `ui` here: stateright would take its files for its own page.
fn avoid_local_pages() -> Result<(), Failure> {
    if !Path::new("ui").exists() {
        return Ok(());
    }
    let elsewhere: PathBuf = std::env::temp_dir().join(format!("raftlab-explore-{}", std::process::id()));
    std::fs::create_dir_all(&elsewhere).map_err(|error| Failure::at(&elsewhere, &error))?;
    std::env::set_current_dir(&elsewhere).map_err(|error| Failure::at(&elsewhere, &error))
}

/// Formatting for stateright's Explorer: executions as our SVG pictures, and steps as in trace files.
const PICTURES: Pictures = Pictures {
    path: |model, actions| {
        let story = Story::of(model, actions)?;
        let mut judged = Property::all().filter(|property| !property.is_liveness());
        let broken = judged.find_map(|property| {
            let why = property.holds(&story.last().servers()).err()?;
            Some(format!("{}: {why}", property.name))
        });
        Some(svg::draw(&story, &Options { why: broken.unwrap_or_default(), ..Options::default() }))
    },
    step: |model, world, action| {
        let mut story = Story::at(model, world.clone());
        story.push(model, action)?;
        Some(story.record(0).join("\n"))
    },
};
