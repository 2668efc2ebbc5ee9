//! The result of a guided random search.

use raftlab_actors::{Bounds, FeaturePairs, Property};
use raftlab_common::Verdict;
use raftlab_common::format::{counted, enumerated, grouped};
use raftlab_engine::Limit;
use raftlab_guided::{Covered, DEFAULT_BUDGET, Found};
use raftlab_suites::samples::Sample;
use serde::Serialize;

use super::note::{Note, quoted_name};
use crate::run::GuidedResult;

/// The extent of a guided search.
#[derive(Serialize)]
pub(crate) struct Sampled {
    seed: u64,
    worlds: u64,
    steps: u64,
    budget_percent: u64,
    undecided: bool,
    seconds: f64,
    complete_worlds: Vec<CompleteWorld>,
    /// Pairs of features that no execution has used together.
    unused_pairs: Vec<Vec<&'static str>>,
}

#[derive(Serialize)]
struct CompleteWorld {
    bounds: Bounds,
    states: u64,
}

/// The result of a guided search for a violation.
#[derive(Serialize)]
pub(crate) struct SampleReport<'r> {
    /// Name of the sample. The search of `--random` has none.
    pub name: Option<&'static str>,
    /// Rule without which the sample has found a violation.
    fails_without: Option<&'static str>,
    #[serde(flatten)]
    sampled: Sampled,
    #[serde(skip)]
    pub found: Option<&'r Found>,
}

impl SampleReport<'_> {
    pub fn of<'r>(result: &'r GuidedResult) -> SampleReport<'r> {
        let sample = result.job.sample;
        let rule = sample.and_then(|sample| sample.rule);
        SampleReport {
            name: sample.map(|sample| sample.name),
            fails_without: rule.filter(|_| result.verdict() == Verdict::Verified),
            sampled: Sampled::of(&result.covered, result.seed()),
            found: result.found.as_ref(),
        }
    }
}

impl Sampled {
    pub fn of(covered: &Covered, seed: u64) -> Sampled {
        let complete = covered.complete.iter().cloned();
        let unused = covered.pairs.missing();
        Sampled {
            seed,
            worlds: covered.worlds,
            steps: covered.steps,
            budget_percent: budget_percent(covered),
            undecided: covered.stopped_by.is_some(),
            seconds: covered.elapsed.as_secs_f64(),
            complete_worlds: complete
                .map(|(bounds, states)| CompleteWorld { bounds, states })
                .collect(),
            unused_pairs: unused.map(|pair| pair.names().collect()).collect(),
        }
    }

    /// Says how much the search has done.
    fn effort(&self) -> Note {
        let steps = counted(grouped(self.steps), "random step");
        let items = [
            format!("{steps} in {}", counted(grouped(self.worlds), "world")),
            format!("seed {}", self.seed),
            format!("{:.1} s", self.seconds),
        ];
        Note::list("search", items)
    }

    /// Says what the search has covered in vain.
    pub fn notes(&self) -> Vec<Note> {
        let pairs = FeaturePairs::default().missing().count();
        let used = pairs - self.unused_pairs.len();
        let items = [
            format!("{} % of the default budget", self.budget_percent),
            format!("{used} of {pairs} pairs of features used together"),
        ];
        let mut notes = vec![self.effort(), Note::list("", items)];

        let complete = &self.complete_worlds;
        if let Some(largest) = complete.iter().max_by_key(|world| world.states) {
            let worlds = counted(complete.len(), "small world");
            let states = grouped(largest.states);
            let text = format!("all states of {worlds}, the largest with {states} states:");
            notes.extend([Note::new("", text), Note::list("", [&largest.bounds])]);
        }
        notes
    }
}

/// Returns the notes about a search for a violation.
pub(super) fn notes(result: &GuidedResult) -> Vec<Note> {
    let sampled = Sampled::of(&result.covered, result.seed());
    if let Some(found) = &result.found {
        return vec![Note::list("world", [&found.bounds]), sampled.effort()];
    }

    let mut notes = sampled.notes();
    let names = enumerated(unexercised(result).into_iter().map(quoted_name));
    if !names.is_empty() {
        let text = format!("The search did not exercise {names}.");
        notes.push(Note::new("warning", text));
    }
    notes
}

/// Returns the properties in the focus of a search that no execution has put to the test.
pub(super) fn unexercised(result: &GuidedResult) -> Vec<&'static str> {
    let is_unexercised = |property: &&&Property| {
        let mut unreached = result.covered.unreached.iter();
        property
            .witness
            .is_some_and(|witness| unreached.any(|other| other.name == witness.name))
    };
    let unexercised = result.job.search.focus.iter().filter(is_unexercised);
    unexercised.map(|property| property.name).collect()
}

/// Says why a sample proves too little, if it does.
fn why_vacuous(result: &GuidedResult) -> Option<String> {
    let Sample { name, rule, .. } = result
        .job
        .sample
        .filter(|_| result.verdict() == Verdict::Vacuous)?;
    Some(match result.covered.unreached.first() {
        Some(witness) => format!(
            "no violation, but this never happened in the sample “{name}”: {}",
            witness.name
        ),
        None => format!(
            "no violation, but the sample “{name}” finds none without the rule {} either",
            (*rule)?
        ),
    })
}

/// Explains the verdict in one sentence.
pub(super) fn explanation(result: &GuidedResult) -> String {
    match (&result.found, undecided(&result.covered)) {
        (Some(Found { violation, .. }), _) if violation.property.is_liveness() => {
            violation.why.clone()
        }
        (Some(Found { violation, .. }), _) => format!(
            "“{}” is violated in step {}",
            violation.name(),
            violation.steps()
        ),
        (None, Some(why)) => format!("undecided: no violation so far, but {why}"),
        (None, None) => why_vacuous(result).unwrap_or_else(|| {
            "no violation in this sample. A random search cannot cover all states".into()
        }),
    }
}

/// Says why a search has not done the work that an ending such as "not found" stands for. `None` if it has.
pub(crate) fn undecided(covered: &Covered) -> Option<String> {
    let percent = budget_percent(covered);
    let cause = match covered.stopped_by? {
        Limit::Time => "the time was up",
        _ => "the search was interrupted",
    };
    Some(format!(
        "{cause} after {percent} percent of the default budget"
    ))
}

fn budget_percent(covered: &Covered) -> u64 {
    covered.work * 100 / DEFAULT_BUDGET
}
