//! The second search of `check run`: after a broken internal invariant, it looks for a guarantee that breaks, too.
//!
//! An internal invariant describes how our Raft works, so any change of the design breaks one. This search checks only
//! what clients rely on. It takes nothing from the first search, whose jobs race each other.

use raftlab_actors::{Class, Property};
use raftlab_common::{Failure, Verdict};
use raftlab_suites::guided::{Covered, Found};
use raftlab_suites::one_server::ServerResult;
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{labeled_command, wrap_words};
use raftlab_terminal::rundir::RunDir;
use raftlab_traces::execution::Violation;
use raftlab_traces::gallery;
use raftlab_traces::trace::{NO_RULE, Trace};
use raftlab_viewer::overview::Part;
use raftlab_viewer::{BYTES_MAX, page_within};
use serde_json::{Value, json};

use crate::commands::Context;
use crate::report::{
    first_broken, guided, labeled, listed, picture, places, quoted_name, replay_command,
};
use crate::search::{GUARANTEES, Search};

/// Name of the files with the execution that breaks a guarantee, without their extension.
const FILE_STEM: &str = "damage";

/// An internal invariant that the first search has found to be broken.
pub(super) struct BrokenInvariant {
    name: &'static str,
}

/// Settings of the command that the search for the damage needs.
pub(super) struct Settings<'a> {
    pub context: &'a Context,
    pub dir: &'a RunDir,
    pub search: &'a Search,
    pub is_skipped: bool,
}

/// The result of the second search.
pub(super) struct DamageReport {
    /// Explanation of the verdict, in one sentence.
    pub explanation: String,
    /// Field `damage` of the JSON report.
    pub json: Value,
    /// Name of the guarantee that breaks, if one does.
    pub guarantee: Option<&'static str>,
    /// Page with the execution that breaks a guarantee, if there is one.
    page: Option<String>,
}

impl BrokenInvariant {
    /// Returns what the checks of one server or the search of a `cluster` have found, if that is an internal invariant.
    pub(super) fn among(
        servers: &[ServerResult],
        cluster: Option<&Violation>,
    ) -> Option<BrokenInvariant> {
        let (class, name) = first_broken(servers, cluster)?;
        (class == Class::Invariant).then_some(BrokenInvariant { name })
    }

    /// Searches for a broken guarantee, and prints the result.
    pub(super) fn search_for_damage(self, settings: &Settings) -> Result<DamageReport, Failure> {
        let context = settings.context;
        let mut report = if settings.is_skipped {
            DamageReport::new("skipped", "The search for the damage was skipped".into())
        } else {
            let intention = "An internal invariant only describes how our Raft works. Now searching for the damage: a broken \
                             guarantee, which clients would notice. That takes about a minute, or as long as --for says. \
                             Ctrl-C keeps the result above.";
            context.print(
                WriteOut::Table,
                &format!("\n{}\n\n", wrap_words(intention, 0)),
            );
            search(settings)?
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
            guarantee: None,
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

/// Searches for damage, which is a broken guarantee that clients would notice, and prints the result.
fn search(settings: &Settings) -> Result<DamageReport, Failure> {
    let console = &settings.context.console;
    let search = settings
        .search
        .random
        .guided(Property::guarantees().collect());
    let watch = |covered: &Covered| console.progress(|| guided::progress(covered, &search));

    let (found, covered) = search.search(&watch)?;
    let mut report = match found {
        Some(found) => {
            console.progress(|| "shrinking the counterexample".into());
            print_found(&search.shrink(found, &|_| true)?, settings)?
        }
        None => print_not_found(&covered, settings),
    };
    report.json["search"] = guided::json(&covered, search.plan.seed);
    Ok(report)
}

/// Saves and prints an execution that breaks a guarantee.
fn print_found(found: &Found, settings: &Settings) -> Result<DamageReport, Failure> {
    let Found { bounds, violation } = found;
    let guarantee = violation.property;
    let rule = settings.search.without.map_or(NO_RULE, |rule| rule.name);
    let trace = Trace::new(rule, violation, bounds, "the search for the damage")?;

    // The replay marks the steps that break an invariant.
    let execution = trace
        .replay()
        .map_err(|error| Failure::internal(error.to_string()))?;
    let page = page_within(trace.stream(&execution), BYTES_MAX);
    let path = settings
        .dir
        .write_together(FILE_STEM, &[("trace", &trace.to_string()), ("html", &page)])?;

    let conclusion = format!("This breaks {}", quoted_name(guarantee.name));
    let title = format!("{conclusion}: {}.", guarantee.statement);
    let text = [
        picture(
            &execution.stream(&title, Some(guarantee)),
            &settings.context.console,
        ),
        format!("\n{}\n", listed("world", &[bounds.to_string()])),
        places(&gallery::suspects(&execution, guarantee)),
        replay_command(&path),
    ];
    settings.context.print(WriteOut::Table, &text.concat());

    let mut report = DamageReport::new("guarantee broken", conclusion);
    report.json["guarantee"] = guarantee.name.into();
    report.json["bounds"] = json!(bounds);
    report.json["trace"] = json!(path);
    report.guarantee = Some(guarantee.name);
    report.page = path
        .with_extension("html")
        .file_name()
        .map(|name| name.display().to_string());
    Ok(report)
}

/// Prints what was searched in vain, what that leaves open, and how to search further.
fn print_not_found(covered: &Covered, settings: &Settings) -> DamageReport {
    let mut report = match guided::undecided(covered) {
        Some(why) => DamageReport::new(
            "undecided",
            format!("Whether a guarantee fails is undecided: {why}"),
        ),
        None => DamageReport::new("none found", "No guarantee fails in this sample".into()),
    };

    let random = &settings.search.random;
    let guarantees: Vec<_> = Property::guarantees().collect();
    let line = settings
        .search
        .random_line(|_| false)
        .with("property", GUARANTEES);
    let longer = random.longer(line, covered.elapsed.as_secs());
    let text = [
        format!("{}.\n\n", wrap_words(&report.explanation, 0)),
        guided::coverage(covered, random.plan.seed),
        guided::unexercised_warning(covered, &guarantees),
        labeled(
            "limits",
            "A guarantee may still fail in another execution. Our proof may no longer cover this core, and progress was not checked.",
        ),
        labeled_command("longer", &longer.to_string()),
    ];
    settings.context.print(WriteOut::Table, &text.concat());

    report.json["unexercised"] = json!(guided::unexercised(covered, &guarantees));
    report.json["longer"] = longer.to_string().into();
    report
}
