//! The end of the output of `check` and `check run`: what the verdict covers, what to run next, and the verdict itself.

use std::collections::BTreeSet;

use raftlab_actors::FeatureSet;
use raftlab_common::Verdict;
use raftlab_common::format::{counted, enumerated, grouped};
use raftlab_search::SearchResult;
use raftlab_suites::samples::Subject;
use raftlab_terminal::console::{Console, fit, rerun, wrap_words};

use super::main_properties::{Extent, finder_of_failures, other_results};
use super::text::{
    Detail, hints_text, labeled, mark, missing_features, quoted_name, quoted_names, table,
};
use super::world::{self, total, worst};
use super::{allowances, changed_core, guided, one_server, premises};
use crate::run::{Results, WorldResult};

/// Column in which the text of a result starts, after its mark and its extent.
const RESULT_COLUMN: usize = 14;

/// Returns the text between the results of the single jobs and the verdict.
pub(crate) fn summary(run: &Results, detail: Detail, console: &Console) -> String {
    let verdict = run.verdict();
    let mut text = String::new();
    if detail == Detail::Verbose && run.worlds.len() > 1 {
        text += &table_of_checks(run);
    }

    // Only a run of all suites has results for the main properties. Those are already printed, so if the run has
    // passed, add what else it has checked.
    let mut lines = Vec::new();
    if verdict == Verdict::Verified && !run.main.is_empty() {
        lines.extend(lines_of_other_results(run, &mark(verdict, console)));
    }
    lines.extend(lost_reductions(run).map(|text| labeled("slower", &text).trim_end().into()));
    lines.extend(undecided_properties(run).map(|text| wrap_words(&text, 0)));
    if verdict == Verdict::Verified {
        lines.extend(lines_of_limits(run, detail));
    }
    for line in lines {
        text += &fit(&(line + "\n"));
    }

    if run.plan.worlds().count() == 1 {
        text += &rerun(&run.plan.request.rerun());
    }
    let hints = run.hints();
    if verdict == Verdict::Violated && !hints.is_empty() {
        text += "The property may need a feature that this world lacks. Its own world has them:\n";
    }
    text + &hints_text(&hints)
}

/// Explains the verdict in one sentence. It names the first cause, whose details may have scrolled out of sight.
pub(crate) fn explanation(run: &Results) -> String {
    let verdict = run.verdict();
    if verdict == Verdict::Verified {
        return explanation_of_success(run);
    }

    let mut servers = run
        .servers
        .iter()
        .filter(|result| result.verdict() == verdict);
    if let Some(problem) = servers.find_map(one_server::headline) {
        return problem;
    }
    if let Some(world) = run.worlds.iter().find(|world| world.verdict() == verdict) {
        return match run.plan.worlds().count() {
            1 => world::explanation(world),
            _ => format!("{}: {}", world.suite().name, world::explanation(world)),
        };
    }
    if let Some(sample) = run
        .samples
        .iter()
        .find(|sample| sample.verdict() == verdict)
    {
        return guided::explanation(sample);
    }
    cause_in_second_opinion(run)
        .or_else(|| cause_in_coverage(run))
        .unwrap_or_else(|| verdict.explanation().into())
}

/// Explains VERIFIED, and says what it leaves out because of the command line.
fn explanation_of_success(run: &Results) -> String {
    let named = &run.plan.request.properties();
    let subject = if named.is_empty() {
        ""
    } else {
        " of the named properties"
    };
    let subject = subject.to_string() + &allowances::exception(run);
    let states = grouped(total(&run.worlds).states);
    let mut sentences = vec![match run.worlds.len() {
        1 => format!("no violation{subject} in any state of this world"),
        worlds => format!(
            "no violation{subject} in {worlds} worlds with {states} states, in {:.0} s",
            run.seconds
        ),
    }];

    let mut unexercised = named.clone();
    unexercised.retain(|property| run.has_exercised(property) == Some(false));
    if !unexercised.is_empty() {
        sentences.push(format!(
            "Nothing has put {} to the test",
            quoted_names(&unexercised)
        ));
    }
    if let Some(rule) = run.plan.without {
        let protected = quoted_name(rule.property);
        sentences.push(format!(
            "But without the rule {}, {protected} fails",
            rule.name
        ));
    }
    sentences.extend(allowances::sentences(run));
    sentences.join(". ")
}

/// Explains the verdict if it comes from a second opinion. In that check, stateright's own checker and our engine
/// must both find that a main property holds in a small world, and fails there without its rule.
fn cause_in_second_opinion(run: &Results) -> Option<String> {
    let verdict = run.verdict();
    let mut opinions = run.second_opinions.iter();
    let opinion = opinions.find(|opinion| opinion.verdict() == verdict)?;

    let property = opinion.check.property.name;
    let world = opinion.check.small;
    Some(match verdict {
        Verdict::Error => format!(
            "our engine and stateright's own checker disagree about {property} in `{world}`. This is a bug in raftlab: please report it"
        ),
        _ => format!(
            "stateright's own checker has not shown that {property} holds only with its rule in `{world}`"
        ),
    })
}

/// Explains the verdict if each check has passed, but [`Results::verdict`] has found a gap in what they cover
/// together.
fn cause_in_coverage(run: &Results) -> Option<String> {
    let verdict = run.verdict();
    if verdict != Verdict::Vacuous {
        return None;
    }

    // A property is put to the test in a certain situation, its witness. No world has reached that situation.
    if let Some(property) = run.unexercised() {
        let situation = property.witness?.name;
        return Some(format!(
            "no violation, but nothing has put “{}” to the test. This never happened: {situation}",
            property.name
        ));
    }

    let rule = run.unnoticed_rule()?;
    Some(format!(
        "no violation, but these bounds do not show what the rule {} is for",
        rule.name
    ))
}

/// Says in how many worlds a reduction has proved wrong for this core, and why.
pub(super) fn lost_reductions(run: &Results) -> Option<String> {
    let mut results = run.searches();
    results.retain(|result| !result.lost_reductions.is_empty());
    let reasons: BTreeSet<_> = results
        .iter()
        .flat_map(|result| &result.lost_reductions)
        .collect();
    let worlds = counted(results.len(), "world");
    (!results.is_empty()).then(|| format!("{worlds} lost a reduction: {}", enumerated(reasons)))
}

/// Says in how many worlds a separate search has given up, why there is one, and how to do without it.
pub(super) fn undecided_properties(run: &Results) -> Option<String> {
    let mut results = run.searches();
    results.retain(|result| !result.undecided().is_empty());
    let first = results
        .first()
        .filter(|_| run.verdict() == Verdict::Incomplete)?;

    Some(format!(
        "{} is undecided in {}. A new property gets a separate search that visits equivalent states, too, because \
         skipping them could hide its violation. If you can argue that it cannot, write \
         `Property {{ tolerates: Tolerates::ALL, ..Property::new(…) }}`. The documentation of `Tolerates` in \
         model/actors/src/property.rs says what you must show.",
        quoted_names(first.undecided()),
        counted(results.len(), "world")
    ))
}

/// Returns a line for each result besides the main properties. It starts with `mark`, and says how much it covers.
pub(super) fn lines_of_other_results(run: &Results, mark: &str) -> Vec<String> {
    let line = |(extent, text): (Extent, String)| {
        format!(
            "{mark} {:10}  {}",
            extent.name(),
            wrap_words(&text, RESULT_COLUMN)
        )
    };
    other_results(run).into_iter().map(line).collect()
}

/// Returns the lines that say what a verdict of VERIFIED rests on, and what it leaves out.
fn lines_of_limits(run: &Results, detail: Detail) -> Vec<String> {
    let results = run.searches();
    let mut lines = Vec::new();

    // A single world has already listed the features that it lacks. A run of all suites samples every feature.
    let is_whole = !run.main.is_empty();
    if run.worlds.len() > 1 && (!is_whole || detail == Detail::Verbose) {
        let mut text = missing_features(features(run), detail);
        if is_whole {
            text += ", except in the samples";
        }
        lines.push(text);
    }

    let warnings = changed_core::untested_messages(run).into_iter();
    lines.extend(warnings.map(|text| labeled("warning", &text).trim_end().into()));

    if let Some(sample) = run.sample_of(Subject::Progress).filter(|_| !is_whole) {
        let text = format!(
            "also {} random worlds, some with lasting faults. Progress is tested on fair schedules, which is no proof",
            sample.covered.worlds
        );
        lines.push(labeled("sample", &text).trim_end().into());
    }

    let subject = match run.plan.changed_files() {
        _ if !is_whole => "only the core",
        [] => "our unchanged core",
        _ => "the changed core",
    };
    let mut parts = vec![format!("{subject}, without I/O")];
    if detail == Detail::Verbose {
        lines.extend(premises::lines(&results));
    } else if results
        .iter()
        .any(|result| !result.assumptions().is_empty())
    {
        parts.push("equivalent states were skipped (see -v)".into());
    }
    parts.extend(risk_of_fingerprints(run));
    parts.extend(finder_of_failures(run));
    lines.push(labeled("scope", &parts.join("; ")).trim_end().into());
    lines
}

/// Returns the limits of a verdict of VERIFIED as whole sentences, for the page.
pub(super) fn limits_in_sentences(run: &Results) -> Vec<String> {
    let mut sentences = vec![
        "Limits: an exhaustive search says nothing beyond its bounds, and a sample can miss a violation. Progress is tested \
         on fair schedules, which is no proof. Only the Raft core was checked, without threads, files or sockets."
            .to_string(),
    ];
    let unused: Vec<_> = FeatureSet::ALL.without(features(run)).names().collect();
    if !unused.is_empty() {
        sentences.push(format!(
            "No exhaustive search has used these features: {}.",
            unused.join(", ")
        ));
    }
    if run
        .searches()
        .iter()
        .any(|result| !result.assumptions().is_empty())
    {
        sentences.push(
            "The searches have skipped states that are equivalent to others. That rests on assumptions about the core, \
             some of which were tested only on a sample of the steps."
                .into(),
        );
    }
    sentences.extend(changed_core::untested_messages(run));
    sentences.extend(risk_of_fingerprints(run).map(|risk| format!("Also, {risk}.")));
    sentences
}

/// Returns the features of a real cluster, such as crashes or leases, that some exhaustive search has used.
fn features(run: &Results) -> FeatureSet {
    let of_worlds = run.searches().into_iter().map(SearchResult::features);
    let unused = of_worlds.fold(FeatureSet::ALL, FeatureSet::without);
    FeatureSet::ALL.without(unused)
}

/// Says how likely it is that the searches have missed a state, if they have compared only short fingerprints.
fn risk_of_fingerprints(run: &Results) -> Option<String> {
    let results = run.searches();
    let missed: f64 = results
        .iter()
        .map(|result| result.report.missed_states_expected)
        .sum();
    let is_exact = run.plan.worlds().all(|job| world::is_exact(&job.method));
    (!is_exact).then(|| format!("fingerprints miss a state with a probability of {missed:.1e}"))
}

/// Returns the worlds of each check.
pub(crate) fn checks<'r, 'p>(run: &'r Results<'p>) -> impl Iterator<Item = &'r [WorldResult<'p>]> {
    run.worlds
        .chunk_by(|world, next| world.suite().name == next.suite().name)
}

/// Returns a table with one row per check, for `--verbose`.
fn table_of_checks(run: &Results) -> String {
    let rows = checks(run).map(|worlds| {
        let totals = total(worlds);
        [
            worlds[0].suite().name.to_string(),
            worlds.len().to_string(),
            grouped(totals.states),
            format!("{:.1}", totals.seconds),
            worst(worlds).to_string(),
        ]
    });
    table(["suite", "worlds", "states", "seconds", "verdict"], rows)
}
