//! `check replay`: replays a recorded counterexample, compares each line, and draws it.

use std::fs;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use raftlab_checker::gallery;
use raftlab_checker::render::{self, Format, Headline, Options};
use raftlab_checker::story::Story;
use raftlab_checker::stream::{Badge, Detail};
use raftlab_checker::trace::{Trace, TraceError};
use raftlab_checker::walk::Rng;
use raftlab_cli::console::{Console, text_width};
use raftlab_cli::{Common, WriteOut};
use raftlab_core::{Body, NodeId};
use raftlab_model::{Action, RaftModel};
use raftlab_units::Failure;
use raftlab_units::exit;
use raftlab_viewer::Verdict;
use serde::Serialize;

use crate::cli::{FormatArgs, ReplayArgs};

/// Report of `check replay` as JSON.
#[derive(Debug, Serialize)]
struct ReplayReport {
    schema: &'static str,
    rule: String,
    property: String,
    reproduced: bool,
    steps: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// Replays a trace and draws it.
pub fn replay(args: &ReplayArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    let text = fs::read(&args.file).map_err(|error| Failure::at(&args.file, &error))?;
    let at = |error: &TraceError| format!("{}: {error}", args.file.display());
    let text = String::from_utf8(text)
        .map_err(|_| Failure::data(format!("{}: not a text file", args.file.display())))?;
    let in_json = common.write_out == WriteOut::Json && args.format.format().is_none();
    let trace = match Trace::parse(&text) {
        Err(error) if in_json => {
            console.print(&super::json(&ReplayReport::unread(&error))?);
            return Ok(exit::DATA);
        }
        parsed => parsed.map_err(|error| Failure::data(at(&error)))?,
    };
    if args.to.is_some_and(|to| to > trace.steps.len()) {
        let (to, steps) = (args.to.unwrap_or_default(), trace.steps.len());
        return Err(Failure::usage(format!("--to {to}: the trace has only {steps} steps")));
    }
    let outcome = trace.replay();
    if in_json {
        console.print(&super::json(&report(&trace, outcome.as_ref().err()))?);
        return Ok(if outcome.is_ok() { exit::OK } else { exit::DATA });
    }
    let mut story = outcome.map_err(|error| Failure::data(at(&error)))?;
    let steps = story.steps.len();
    let counterexample = gallery::named(first(&trace, "rule"));
    let mut why = counterexample.map_or(trace.why.clone(), |known| known.ending(&trace.why));
    if let Some(more) = args.continue_for {
        why = String::new();
        continue_at_random(&trace, &mut story, more, super::seed(common), console)?;
    }
    let options = options(args, &trace, why)?;
    let format = args.format.format().unwrap_or(Format::Text);
    let drawn = render::render(&story, &options, format);
    match output(args, format) {
        Some(path) => {
            fs::write(&path, drawn).map_err(|error| Failure::at(&path, &error))?;
            console.print(&format!("{}\n", path.display()));
        }
        None => console.print(&drawn),
    }
    if format == Format::Text && common.write_out == WriteOut::Table {
        let verdict = console.green("reproduced");
        console.note(&format!("{verdict}: all {steps} steps match the trace"));
    }
    Ok(exit::OK)
}

/// Returns the file to write, or `None` for stdout. Pages and pictures are never written to a terminal unless `--output -`
/// is given.
fn output(args: &ReplayArgs, format: Format) -> Option<PathBuf> {
    match &args.output {
        Some(path) => (path.as_os_str() != "-").then(|| path.clone()),
        None if matches!(format, Format::Html | Format::Svg) && std::io::stdout().is_terminal() => {
            Some(Path::new(args.file.file_name()?).with_extension(format.name()))
        }
        None => None,
    }
}

impl ReplayReport {
    /// Returns the report for a file that is not a valid trace.
    fn unread(error: &TraceError) -> ReplayReport {
        ReplayReport {
            schema: "raftlab-replay/1",
            rule: String::new(),
            property: String::new(),
            reproduced: false,
            steps: 0,
            error: Some(error.to_string()),
        }
    }
}

fn report(trace: &Trace, error: Option<&TraceError>) -> ReplayReport {
    let word = |key: &str, stop: &str| {
        trace.fact(key).and_then(|fact| fact.split(stop).next()).unwrap_or_default().to_string()
    };
    ReplayReport {
        schema: "raftlab-replay/1",
        rule: word("rule", " "),
        property: word("violates", "  "),
        reproduced: error.is_none(),
        steps: trace.steps.len(),
        error: error.map(ToString::to_string),
    }
}

fn options(args: &ReplayArgs, trace: &Trace, why: String) -> Result<Options, Failure> {
    let hide = args.hide.iter().map(|name| server_named(name)).collect::<Result<_, _>>()?;
    if let Some(kind) = args.only.iter().find(|kind| !Body::NAMES.contains(&kind.as_str())) {
        let kinds = Body::NAMES.iter().copied();
        return Err(Failure::usage(raftlab_units::suggest::unknown("kind of message", kind, kinds)));
    }
    Ok(Options {
        title: trace.title.clone(),
        why,
        to: args.to,
        hide,
        only: args.only.clone(),
        width: text_width(),
        headline: headline(trace),
    })
}

/// Returns the value of the trace's header line `key`, up to the first double space: for `rule`, the rule's name.
fn first<'a>(trace: &'a Trace, key: &str) -> &'a str {
    trace.fact(key).and_then(|fact| fact.split("  ").next()).unwrap_or_default()
}

/// Returns the headline of a trace: what happened, which rule is disabled, and whether the guarantee holds with it.
fn headline(trace: &Trace) -> Headline {
    let property = first(trace, "violates");
    let (name, summary) = match gallery::named(first(trace, "rule")) {
        Some(counterexample) => {
            let rule = format!("Disabled rule ({}): {}", counterexample.section, counterexample.statement);
            let without = format!("Without it, “{property}” is violated after {} steps", trace.steps.len());
            let states =
                trace.fact("rule on").and_then(|fact| fact.strip_prefix("exhausted, no violation · "));
            let with = states.and_then(|states| states.split(' ').next());
            let with =
                with.map_or(String::new(), |states| format!("; with it, it holds in all {states} states"));
            (Verdict::ViolatedAsExpected, vec![rule, format!("{without}{with}.")])
        }
        None => (Verdict::Violated, vec![format!("{}.", trace.why)]),
    };
    let facts = trace.facts.iter().map(|(key, value)| format!("{key:9} {value}")).collect();
    Headline {
        verdict: Some(Badge { name, text: property.to_string() }),
        summary: [trace.title.clone()].into_iter().chain(summary).collect(),
        property: property.to_string(),
        details: vec![Detail { title: "About this trace".to_string(), lines: facts }],
    }
}

fn server_named(name: &str) -> Result<NodeId, Failure> {
    let number = name.strip_prefix('n').and_then(|number| number.parse().ok());
    number
        .map(NodeId)
        .ok_or_else(|| Failure::usage(format!("`{name}` is not a server name: use n1, n2, and so on")))
}

/// Continues the execution with random steps after the end of the trace.
fn continue_at_random(
    trace: &Trace,
    story: &mut Story,
    steps: usize,
    seed: u64,
    console: &Console,
) -> Result<(), Failure> {
    let setup = trace.setup().map_err(|error| Failure::data(error.to_string()))?;
    let model = RaftModel::new(setup);
    let mut rng = Rng::new(seed, 0);
    console.note(&format!("continues at random with --seed {seed}"));
    for _ in 0..steps {
        let mut next: Vec<Action> =
            model.successors(story.last()).into_iter().map(|(action, _)| action).collect();
        if next.is_empty() {
            console.note("no further step is possible within these bounds");
            break;
        }
        let action = next.swap_remove(rng.below(next.len()));
        story.push(&model, action);
    }
    Ok(())
}

impl FormatArgs {
    /// Returns the format that a flag selects, if one is given.
    fn format(&self) -> Option<Format> {
        let flags = [
            (self.svg, Format::Svg),
            (self.html, Format::Html),
            (self.mermaid, Format::Mermaid),
            (self.json, Format::Json),
        ];
        flags.into_iter().find_map(|(given, format)| given.then_some(format))
    }
}
