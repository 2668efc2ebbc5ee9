//! The outcome of a run for each property.

use raftlab_actors::witness::READ_AFTER_WRITE;
use raftlab_actors::{Class, Property, Tolerates};
use raftlab_common::Verdict;
use raftlab_suites::main_checks::{MAIN_CHECKS, MainCheck};
use serde::Serialize;

use super::guided;
use crate::run::Results;

/// The outcome for one property, in all searches of a run.
#[derive(Serialize)]
pub(crate) struct PropertyRow {
    pub name: &'static str,
    /// VACUOUS if the run says nothing about the property.
    pub verdict: Verdict,
    pub outcome: &'static str,
    /// True if the terminal shows it only with `--verbose`.
    #[serde(skip)]
    pub is_detail: bool,
}

/// Returns a row for each property that a `run` has checked, or that a reader expects. `violated` are the names of those
/// that this or a later search has found to be broken.
pub(super) fn rows(run: &Results, violated: &[&'static str]) -> Vec<PropertyRow> {
    let named = run.plan.request.properties();
    let has_cluster = run.plan.worlds().count() > 0 || run.plan.request.is_random;
    let main = MAIN_CHECKS.iter().map(|main| main.property);
    let expected = main.filter(|_| has_cluster && named.is_empty());
    let searches = run.searches();
    let checked = searches.iter().flat_map(|result| result.setup.judged());

    let has_reads = searches
        .iter()
        .any(|result| result.setup.bounds.max_reads > 0);
    let is_important = |property: &Property| {
        let witness = property.witness.map(|witness| witness.name);
        !named.is_empty()
            || MainCheck::of(property).is_some()
            || (property.tolerates != Tolerates::ALL && searches.len() == 1)
            || (witness == Some(READ_AFTER_WRITE.name) && has_reads)
    };

    // The violation of a proof obligation has another name than its property.
    let found = run.violation();
    let mut rows: Vec<PropertyRow> = Vec::new();
    for property in expected.chain(named.iter().copied()).chain(checked) {
        let name = property.name;
        let is_violated =
            violated.contains(&name) || found.is_some_and(|found| found.property.name == name);
        if !is_violated && rows.iter().all(|row| row.name != name) {
            let (verdict, outcome) = outcome(run, property);
            rows.push(PropertyRow {
                name,
                verdict,
                outcome,
                // A violation is what matters, and a run of all suites has its own table.
                is_detail: !is_important(property)
                    || run.verdict() == Verdict::Violated
                    || run.plan.is_whole(),
            });
        }
    }

    let of_violation = |name: &&'static str| {
        let is_guarantee =
            Property::named(name).is_some_and(|known| known.class == Class::Guarantee);
        PropertyRow {
            name,
            verdict: Verdict::Violated,
            outcome: if is_guarantee && run.plan.jobs.len() > 1 {
                "violated: any check that passed above was too small to show that"
            } else {
                "violated"
            },
            is_detail: false,
        }
    };
    violated.iter().map(of_violation).chain(rows).collect()
}

/// Returns the outcome for a `property` that was not found to be broken.
fn outcome(run: &Results, property: &Property) -> (Verdict, &'static str) {
    let mut searches = run.searches();
    searches.retain(|result| {
        result
            .setup
            .judged()
            .any(|other| other.name == property.name)
    });
    let is_decided =
        !run.is_cut_short && searches.iter().all(|result| result.has_verified(property));
    let is_unexercised = match run.samples.first().filter(|_| run.plan.request.is_random) {
        Some(random) => guided::unexercised(random).contains(&property.name),
        None => is_decided && (searches.is_empty() || run.has_exercised(property) == Some(false)),
    };

    match property.witness {
        _ if run.plan.allowed.has(property.name) => (Verdict::Vacuous, "allowed not to hold"),
        _ if is_unexercised => (Verdict::Vacuous, "not exercised"),
        _ if !is_decided || searches.is_empty() => (Verdict::Incomplete, "no violation so far"),
        _ if property.is_liveness() => (Verdict::Verified, "holds on one fair schedule"),
        Some(_) => (Verdict::Verified, "exercised, and holds"),
        // A property without a witness cannot tell whether it was exercised.
        None => (Verdict::Verified, "holds"),
    }
}
