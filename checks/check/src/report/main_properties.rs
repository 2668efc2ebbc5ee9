//! The table of a run of all suites: each main property holds in its world, and fails without its rule.

use raftlab_actors::Bounds;
use raftlab_common::Verdict;
use raftlab_common::format::counted;
use raftlab_search::Engine;
use serde::Serialize;

use crate::cli::engine_name;
use crate::run::MainResult;

/// The sentences below the table. A test compares their faults with the bounds.
pub(crate) const LEGEND: [&str; 2] = [
    "Numbers are maxima. A leader's no-op counts as a log entry, beside the writes.",
    "Any message can be lost, delayed, reordered or duplicated.",
];

/// The result for one main property.
#[derive(Clone, Serialize)]
pub(crate) struct MainRow {
    pub name: &'static str,
    /// VERIFIED only if the property holds, and fails without its rule.
    pub verdict: Verdict,
    holds_in: Bounds,
    pub rule: &'static str,
    fails_in: Bounds,
    fails: Option<&'static str>,
    fails_after: Option<usize>,
    engine: &'static str,
    given_steps: usize,
    /// The most servers, terms, writes and crashes of its world.
    #[serde(skip)]
    pub maxima: [u64; 4],
    /// All that its world has besides.
    #[serde(skip)]
    pub others: String,
    /// What happens without the rule.
    pub outcome: String,
}

impl MainRow {
    pub fn of(main: &MainResult) -> MainRow {
        let bounds = &main.bounds;
        let given_steps = main.check.given_steps(main.engine);
        let mut outcome = match main.failure {
            _ if main.is_allowed => "it is not known what fails: it is allowed not to hold".into(),
            Some((property, steps)) => format!("{property} fails in {steps} steps"),
            None if main.verdict == Verdict::Incomplete => "the search has not finished".into(),
            None => "it holds, too: this shows nothing".into(),
        };
        if main.engine != Engine::Raftlab {
            let engine = engine_name(main.engine);
            outcome = format!("{outcome} ({engine}, in {})", main.refuted_in);
        }
        if given_steps > 0 {
            outcome = format!("{outcome}, of which the first {given_steps} were given");
        }

        let is_shown = main.failure.is_some() && !main.is_allowed;
        MainRow {
            name: main.check.property.name,
            verdict: match main.verdict {
                Verdict::Verified if !is_shown => Verdict::Vacuous,
                verdict => verdict,
            },
            holds_in: bounds.clone(),
            rule: main.check.rule,
            fails_in: main.refuted_in.clone(),
            fails: main.failure.map(|(property, _)| property),
            fails_after: main.failure.map(|(_, steps)| steps),
            engine: engine_name(main.engine),
            given_steps,
            maxima: maxima(bounds),
            others: others(bounds),
            outcome,
        }
    }
}

/// Returns the most servers, terms, writes and crashes that `bounds` allow.
pub(super) fn maxima(bounds: &Bounds) -> [u64; 4] {
    [
        bounds.servers as u64,
        bounds.max_term,
        bounds.max_proposals.into(),
        bounds.max_crashes.into(),
    ]
}

/// Lists all that `bounds` have, and that their [`maxima`] do not imply.
fn others(bounds: &Bounds) -> String {
    let plain = Bounds {
        servers: bounds.servers,
        max_term: bounds.max_term,
        max_proposals: bounds.max_proposals,
        max_crashes: bounds.max_crashes,
        ..Bounds::default()
    };
    let features = bounds.allowed_features().without(plain.allowed_features());
    let mut others: Vec<_> = features.names().map(String::from).collect();
    if bounds.max_config_changes > 0 {
        others.push(counted(bounds.max_config_changes, "change"));
    }
    if let Some(timeouts) = bounds.max_timeouts {
        others.push(counted(timeouts, "election timeout"));
    }
    if bounds.has_stable_leader {
        others.push("n1 leads at first".into());
    }
    if others.is_empty() {
        others.push("none".into());
    }
    others.join(" · ")
}
