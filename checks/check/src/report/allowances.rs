//! The report about `--allow`: what a verdict leaves out, and the command that allows what a run has seen broken.

use std::path::PathBuf;

use raftlab_common::format::{counted, enumerated};
use raftlab_suites::allowances::Allowance;
use raftlab_suites::samples::Subject;
use serde::Serialize;

use crate::run::Results;

/// Returns the sentences about what was allowed. There are none if nothing was.
pub(super) fn sentences(run: &Results) -> Vec<String> {
    if run.plan.request.allowances.is_empty() {
        return Vec::new();
    }

    let (needed, needless) = needed_and_needless(run);
    let mut sentences = Vec::new();
    if !needed.is_empty() {
        sentences.push(format!("Allowed: {}", slugs(&needed)));
        sentences.push(
            "Only bounded searches support this result: a rare bug may hide behind an allowance"
                .into(),
        );
    }
    if needed.iter().any(|allowance| allowance.is_obligation()) {
        sentences.push("Our proof does not cover this core".into());
    }
    if !needless.is_empty() {
        sentences.push(format!(
            "Allowed, but not needed in this run: {}",
            slugs(&needless)
        ));
    }
    if run.sample_of(Subject::Damage).is_none() {
        sentences.push("The search for the damage was skipped".into());
    }
    sentences
}

/// Returns the words that keep a verdict from being a bare VERIFIED. They follow "no violation".
pub(super) fn exception(run: &Results) -> String {
    let (needed, _) = needed_and_needless(run);
    match needed.len() {
        0 => String::new(),
        count => format!(", except for {},", counted(count, "allowed deviation")),
    }
}

/// Returns the given allowances that some search has needed, and the others.
fn needed_and_needless(run: &Results) -> (Vec<&'static Allowance>, Vec<&'static Allowance>) {
    let given = run.plan.request.allowances.iter().copied();
    given.partition(|allowance| run.has_needed(allowance))
}

/// An allowance that the user has given.
#[derive(Serialize)]
pub(super) struct AllowedRow {
    name: &'static str,
    is_obligation: bool,
    was_needed: bool,
}

pub(super) fn rows(run: &Results) -> Vec<AllowedRow> {
    let row = |allowance: &&'static Allowance| AllowedRow {
        name: &allowance.slug,
        is_obligation: allowance.is_obligation(),
        was_needed: run.has_needed(allowance),
    };
    run.plan.request.allowances.iter().map(row).collect()
}

/// The offer to allow all that was seen broken or missed.
#[derive(Serialize)]
pub(crate) struct Offer {
    /// The command. There is none if nothing is offered.
    pub allow: Option<String>,
    pub allow_reasons: Vec<Reason>,
}

/// The statement and the evidence for one name in an [`Offer`].
#[derive(Serialize)]
pub(crate) struct Reason {
    pub name: &'static str,
    pub statement: String,
    /// File with steps that break it.
    pub trace: Option<PathBuf>,
    /// The search in which it was seen.
    pub seen_in: String,
}

fn slugs(allowances: &[&Allowance]) -> String {
    enumerated(allowances.iter().map(|allowance| &allowance.slug))
}
