//! The second search of `check run`: after a broken internal invariant, it looks for a guarantee that breaks, too.

use std::time::Instant;

use raftlab_actors::{Bounds, Class, Setup};
use raftlab_common::{Failure, Verdict};
use raftlab_engine::Progress;
use raftlab_suites::catalogue::DEFAULT;
use raftlab_suites::damage::{self, Damage, Origin};
use raftlab_suites::one_server::{Ending, ServerResult};
use raftlab_suites::search::{Plan, SearchResult, search};
use raftlab_suites::series::Simplified;
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{text_width, wrap_words};
use raftlab_terminal::rundir::RunDir;
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_traces::trace::{NO_RULE, Trace};
use raftlab_viewer::overview::Part;
use raftlab_viewer::{BYTES_MAX, draw, page_within};
use serde_json::{Value, json};

use crate::commands::Context;
use crate::report::{enumerated, labeled, listed, one_server, places, replay_command, series};

/// Name of the files with the execution that breaks a guarantee, without their extension.
const FILE_STEM: &str = "damage";

/// An internal invariant that the first search has found to be broken.
pub(super) struct BrokenInvariant {
    name: &'static str,
    /// The world in which that has happened, or one with the features that it needs.
    bounds: Bounds,
}

/// Settings of the command that the search for the damage needs.
pub(super) struct Settings<'a> {
    pub context: &'a Context,
    pub dir: &'a RunDir,
    pub without: Option<&'static Counterexample>,
    pub has_own_bounds: bool,
    pub is_skipped: bool,
}

/// The result of the second search.
pub(super) struct DamageReport {
    /// Explanation of the verdict, in one sentence.
    pub explanation: String,
    /// Field `damage` of the JSON report.
    pub json: Value,
    /// Page with the execution that breaks a guarantee, if there is one.
    page: Option<String>,
}

impl BrokenInvariant {
    /// Returns what the checks of one server and these `worlds` have found, if that is an internal invariant.
    pub(super) fn among(
        servers: &[ServerResult],
        worlds: &[&SearchResult],
    ) -> Option<BrokenInvariant> {
        let of_server = servers.iter().find_map(|result| {
            let broken = one_server::worst(result)?;
            let bounds = match &result.ending {
                Ending::Steps(violation) => violation.world(),
                _ => DEFAULT.bounds(),
            };
            Some((broken.class(), broken.name, bounds))
        });
        let of_world = worlds.iter().find_map(|result| {
            let property = result.violation.as_ref()?.property;
            Some((property.class, property.name, result.setup.bounds.clone()))
        });

        let (class, name, bounds) = of_server.or(of_world)?;
        (class == Class::Invariant).then_some(BrokenInvariant { name, bounds })
    }

    /// Searches for a broken guarantee, and prints the result.
    pub(super) fn search_for_damage(self, settings: &Settings) -> Result<DamageReport, Failure> {
        let context = settings.context;
        let mut report = if settings.is_skipped {
            DamageReport::new("skipped", "The search for the damage was skipped".into())
        } else {
            let intention = "An internal invariant only describes how our Raft works. Now searching for the damage: a broken \
                             guarantee, which clients would notice. That takes up to a minute. Ctrl-C keeps the result above.";
            context.print(
                WriteOut::Table,
                &format!("\n{}\n\n", wrap_words(intention, 0)),
            );
            search_from(self.bounds, settings)?
        };

        report.explanation = format!(
            "the internal invariant “{}” is broken. {}",
            self.name, report.explanation
        );
        report.json["invariant"] = self.name.into();
        context.print(
            WriteOut::Simple,
            &format!("{}\tdamage\t{}\n", Verdict::Violated, report.explanation),
        );
        Ok(report)
    }
}

impl DamageReport {
    /// Creates a report with this value of the JSON field `ending`.
    fn new(ending: &str, explanation: String) -> DamageReport {
        DamageReport {
            explanation,
            json: json!({"ending": ending}),
            page: None,
        }
    }

    /// Returns the part of the run's page about the second search.
    pub(super) fn part(&self) -> Part {
        let link = |page: &String| {
            (
                "the broken guarantee, step by step".to_string(),
                page.clone(),
            )
        };
        Part {
            title: "What clients would notice".into(),
            verdict: Some(Verdict::Violated),
            text: vec![format!("In this core, {}.", self.explanation)],
            links: self.page.iter().map(link).collect(),
            ..Part::default()
        }
    }
}

/// Searches for damage, which is a broken guarantee that clients would notice, and prints the result. `bounds` are
/// those of the world in which an internal invariant has broken. Unless the user has chosen them, other worlds are
/// searched, too.
fn search_from(bounds: Bounds, settings: &Settings) -> Result<DamageReport, Failure> {
    let origin = Origin {
        bounds,
        weakening: settings.without.map(|rule| rule.weakening),
        is_only_world: settings.has_own_bounds,
    };
    let mut plan = Plan {
        threads: std::thread::available_parallelism().map_or(1, usize::from),
        cancellation: settings.context.cancellation.clone(),
        ..Plan::default()
    };
    // A reduction skips steps on the strength of assumptions about the core, which are normally tested on a sample.
    // This core has already broken an invariant, so test the assumptions on every skipped step.
    plan.reductions.all_premises = true;

    // `damage::find` chooses the worlds, and calls `search_world` for each one.
    let start = Instant::now();
    let console = &settings.context.console;
    let search_world = |setup: Setup, plan: &Plan| {
        let bounds = setup.bounds.clone();
        let watch = |progress: &Progress| {
            console.progress(|| {
                format!(
                    "{} s · {}",
                    start.elapsed().as_secs(),
                    series::progress(&bounds, plan, progress)
                )
            });
        };
        search("damage", setup, plan, &watch)
    };

    match damage::find(&origin, &plan, &search_world)? {
        Damage::Found(found) => print_found(&found, settings),
        Damage::NotFound(results) => Ok(print_not_found(
            &results,
            plan.is_interrupted(),
            settings.context,
        )),
    }
}

/// Saves and prints an execution that breaks a guarantee.
fn print_found(found: &Simplified, settings: &Settings) -> Result<DamageReport, Failure> {
    let Simplified { setup, violation } = found;
    let guarantee = violation.property;
    let rule = settings.without.map_or(NO_RULE, |rule| rule.name);
    let trace = Trace::new(rule, violation, &setup.bounds, "the search for the damage")?;

    // The replay marks the steps that break an invariant.
    let execution = trace
        .replay()
        .map_err(|error| Failure::internal(error.to_string()))?;
    let page = format!("{FILE_STEM}.html");
    settings
        .dir
        .write(&page, &page_within(trace.stream(&execution), BYTES_MAX))?;
    let path = settings
        .dir
        .write(&format!("{FILE_STEM}.trace"), &trace.to_string())?;

    let conclusion = format!("This breaks {}", quoted_name(guarantee.name));
    let title = format!("{conclusion}: {}.", guarantee.statement);
    let text = [
        draw::text(&execution.stream(&title, Some(guarantee)), text_width()),
        format!("\n{}\n", listed("world", &[setup.bounds.to_string()])),
        places(&gallery::suspects(&execution, guarantee)),
        replay_command(&path),
    ];
    settings.context.print(WriteOut::Table, &text.concat());

    let mut report = DamageReport::new("guarantee broken", conclusion);
    report.json["guarantee"] = guarantee.name.into();
    report.json["bounds"] = json!(setup.bounds);
    report.json["trace"] = json!(path);
    report.page = Some(page);
    Ok(report)
}

/// Prints the worlds in which no guarantee fails, and what that leaves open.
fn print_not_found(
    results: &[SearchResult],
    is_interrupted: bool,
    context: &Context,
) -> DamageReport {
    let (heading, mut report) = if is_interrupted {
        let explanation = "The search for the damage was interrupted".into();
        (
            "The search was interrupted. So far, no guarantee has failed.",
            DamageReport::new("interrupted", explanation),
        )
    } else {
        let explanation = "No guarantee fails in the searched worlds".into();
        (
            "No guarantee fails in these worlds.",
            DamageReport::new("none found", explanation),
        )
    };

    // A guarantee that no world has put to the test holds only vacuously, which deserves a warning.
    let unexercised: Vec<_> = damage::unexercised(results)
        .iter()
        .map(|property| property.name)
        .collect();
    let mut text = format!("{heading}\n\n{}\n", series::text(results));
    if !unexercised.is_empty() {
        let names = enumerated(unexercised.iter().map(|name| quoted_name(name)).collect());
        text += &labeled(
            "warning",
            &format!("These worlds did not exercise {names}."),
        );
    }
    text += &labeled(
        "limits",
        "A guarantee may still fail in a larger world. Our proof no longer covers this core, and progress was not checked.",
    );
    context.print(WriteOut::Table, &text);

    report.json["worlds"] = series::json(results);
    report.json["unexercised"] = json!(unexercised);
    report
}

/// Returns the name of a property for use in a sentence. Only the paper's names, which have capitals, need no quotes.
fn quoted_name(name: &str) -> String {
    if name.starts_with(char::is_uppercase) {
        name.into()
    } else {
        format!("“{name}”")
    }
}
