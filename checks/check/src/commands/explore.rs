//! `check explore`: stateright's web Explorer, with our step labels and our pictures.

use std::net::ToSocketAddrs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raftlab_common::Failure;
use raftlab_model::{RaftModel, Setup};
use raftlab_worlds::browse::{model, path};
use raftlab_worlds::explorer::{Explorer, Limits};
use raftlab_worlds::search::INTERRUPTED;
use raftlab_worlds::trace::Trace;
use raftlab_worlds::{catalogue, gallery, memory};

use super::{Context, invalid};
use crate::cli::ExploreArgs;

/// Starts the web server, which runs until the process ends.
pub(super) fn explore(args: &ExploreArgs, context: &Context) -> Result<(), Failure> {
    let (model, path) = world(args)?;
    context.warn_if_trivial(&model.setup().bounds);
    if args.addr.to_socket_addrs().is_err() {
        return Err(Failure::usage(format!(
            "--addr {}: this is not an address such as 127.0.0.1:3000",
            args.addr
        )));
    }

    // If the working directory has a directory `ui`, stateright serves the files in it in place of its own page. So
    // leave such a working directory.
    if Path::new("ui").exists() {
        let elsewhere =
            std::env::temp_dir().join(format!("raftlab-explore-{}", std::process::id()));
        enter_deleted_directory(&elsewhere).map_err(|error| Failure::at(&elsewhere, &error))?;
    }

    let explorer = Explorer::bind(&args.addr)?;
    context.console.print(&format!(
        "{}\nopen    http://{}/#/steps{path}\n",
        model.setup().bounds,
        explorer.address()
    ));
    context.console.note("Press Ctrl-C to stop");

    // The first Ctrl-C normally only sets this flag, but the Explorer never looks at it. If the flag is already set,
    // Ctrl-C ends the program.
    INTERRUPTED.store(true, Ordering::Relaxed);
    let limits = Limits {
        time: Duration::MAX,
        bytes: memory::sensible_limit().unwrap_or(u64::MAX),
        // This must be well above a minute: a browser lets a page in the background ask for the status only that often.
        absence: Duration::from_secs(150),
    };
    let never_stop = AtomicBool::new(false);
    explorer.serve(&model, limits, &never_stop);
    Ok(())
}

/// Changes the working directory to one that can have no files.
fn enter_deleted_directory(path: &Path) -> std::io::Result<()> {
    std::fs::create_dir(path)?;
    std::env::set_current_dir(path)?;
    std::fs::remove_dir(path)
}

/// Returns the world to browse, and the URL path at which to start. It is the world of the trace, that of the disabled
/// rule, or the chosen world of the check. With a disabled rule, only the property that it protects is tested,
/// because the Explorer stops at the first violation.
fn world(args: &ExploreArgs) -> Result<(RaftModel, String), Failure> {
    let check = catalogue::named(&args.check)?;
    let model_with_bounds = |setup: Setup| {
        Ok::<_, Failure>(model(Setup {
            bounds: args.bounds.over(&setup.bounds)?,
            ..setup
        }))
    };

    // Without a trace, browsing starts in the initial state, whose path is `/0`.
    let Some(file) = &args.at else {
        let without = args.without.as_deref().map(gallery::find).transpose()?;
        let scope = check.world(args.tier, args.world)?;
        let setup = match without {
            Some(entry) => entry.setup(),
            None => Setup {
                witnesses: Vec::new(),
                ..scope.setup()
            },
        };
        return Ok((model_with_bounds(setup)?, "/0".to_string()));
    };

    let trace = Trace::parse(&super::read(file)?).map_err(|error| invalid(file, error))?;
    let model = model_with_bounds(trace.setup().map_err(|error| invalid(file, error))?)?;
    let labels = trace.steps.iter().map(|step| step.label.clone());
    let path = path(&model, labels).map_err(|index| {
        let step = &trace.steps[index];
        let why = format!("line {}: `{}` is not possible here", step.line, step.label);
        invalid(file, why)
    })?;
    Ok((model, path))
}
