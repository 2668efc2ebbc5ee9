//! What a run without a violation has searched completely, what it has only sampled, and what it has left out.

use std::collections::BTreeSet;

use raftlab_actors::features::mix_events;
use raftlab_actors::{Bounds, BoundsPart, FeatureSet};
use raftlab_common::Verdict;
use raftlab_common::format::{counted, enumerated, grouped};
use raftlab_proof::OBLIGATIONS;
use raftlab_search::{Assumption, Engine, SearchResult};
use raftlab_suites::catalogue::mixes;
use raftlab_suites::samples::Subject;
use raftlab_suites::second_opinion::SecondOpinion;

use super::answer::in_words;
use super::changed_core;
use super::main_properties::maxima;
use super::note::{Note, missing_features, quoted_names};
use crate::plan::Job;
use crate::run::{Results, WorldResult};

const INPUT_AND_OUTPUT: &str = "the real server's I/O: its write-ahead log, sockets and threads";

/// Returns the notes about a `run` that has found no violation.
pub(super) fn notes(run: &Results) -> Vec<Note> {
    let searches = run.searches();
    let is_whole = run.plan.is_whole();
    let mut notes = Vec::new();
    if is_whole {
        notes.extend(complete(run));
    }
    notes.extend(sampled(run));
    notes.extend(unfinished(run));
    notes.push(if is_whole {
        Note::new("left out", INPUT_AND_OUTPUT)
    } else {
        Note::new(
            "scope",
            format!("only the core, and not {INPUT_AND_OUTPUT}"),
        )
    });

    // A run of all suites samples every feature.
    if !searches.is_empty() {
        let of_worlds = searches.iter().map(|result| result.features());
        let unused = of_worlds.fold(FeatureSet::ALL, FeatureSet::without);
        for mut note in missing_features(FeatureSet::ALL.without(unused)) {
            if is_whole {
                note.text += ", except in the samples";
                note.is_detail = true;
            }
            notes.push(note);
        }
    }
    notes.extend(odds(run));
    notes.extend(lost_reductions(&searches));
    notes.extend(undecided(run));

    // No other verdict depends on a premise.
    if run.verdict() == Verdict::Verified {
        notes.extend(changed_core::warnings(run));
        notes.extend(premises(&searches).into_iter().map(Note::detail));
        if is_whole {
            notes.extend(other_checks(run).map(Note::detail));
        }
    }
    notes
}

/// Counts the verified worlds besides those of the main properties, and describes the one with the most servers and writes.
fn complete(run: &Results) -> Option<Note> {
    let verified = run
        .worlds
        .iter()
        .filter(|world| world.verdict() == Verdict::Verified && world.main.is_none());
    let worlds: Vec<&Bounds> = verified.map(WorldResult::bounds).collect();
    let largest = worlds.iter().max_by_key(|bounds| {
        let [servers, terms, writes, crashes] = maxima(bounds);
        (servers, writes.min(1), terms.min(2), crashes, writes)
    })?;

    let [servers, terms, writes, crashes] = maxima(largest);
    let limits = [("writes", writes), ("crashes", crashes), ("terms", terms)];
    let limits = enumerated(limits.map(|(name, most)| in_words(BoundsPart::Limit(name, most))));
    let start = if largest.has_stable_leader {
        ", where n1 leads at first"
    } else {
        ""
    };
    let text = format!(
        "safety in {} (clusters with limits, as above), for example {} with {limits}{start}",
        counted(worlds.len(), "more world"),
        counted(servers, "server")
    );
    Some(Note::new("in full", text))
}

/// Says what the finished samples have tested.
fn sampled(run: &Results) -> Option<Note> {
    let subjects = [
        (Subject::PairsOfFeatures, "safety in larger worlds"),
        (
            Subject::Progress,
            "progress, which is tested but not proved",
        ),
    ];
    let has_passed = |subject| {
        let result = run.sample_of(subject);
        result.is_some_and(|result| result.verdict() == Verdict::Verified)
    };
    let passed = subjects.iter().filter(|(subject, _)| has_passed(*subject));
    let texts: Vec<_> = passed.map(|(_, text)| *text).collect();
    (!texts.is_empty()).then(|| Note::new("sampled", texts.join(", and ")))
}

/// Names the jobs that have not begun or not finished, if the plan has several.
fn unfinished(run: &Results) -> Option<Note> {
    let mut suites = Vec::new();
    let mut others = BTreeSet::new();
    for job in &run.unfinished {
        match job {
            Job::World(job) => suites.push(job.world.suite().name),
            Job::Always(_) => drop(others.insert("the search for --always")),
            Job::OneServer(..) => drop(others.insert("the test of one server")),
            Job::SecondOpinion(..) => drop(others.insert("the comparison with stateright")),
            Job::Guided(job) if job.has_subject(Subject::Progress) => {
                others.insert("the random search for a stuck cluster");
            }
            _ => drop(others.insert("the random search for a violation")),
        }
    }

    let worlds = (!suites.is_empty()).then(|| {
        let all = counted(run.plan.worlds().count(), "world");
        let names = enumerated(BTreeSet::from_iter(&suites));
        format!("{} of {all} (in {names})", suites.len())
    });
    let parts = enumerated(worlds.as_deref().into_iter().chain(others));
    let text = format!("not searched, or not to the end: {parts}");
    (!parts.is_empty() && run.plan.jobs.len() > 1).then(|| Note::new("stopped", text))
}

/// Describes the other checks of a verified run of all suites.
fn other_checks(run: &Results) -> [Note; 3] {
    let sizes = mixes::sizes(run.plan.request.tier()).iter().map(|size| {
        let limit = if size.new_terms_max < size.events {
            format!(" (up to {} with a new term)", size.new_terms_max)
        } else {
            String::new()
        };
        format!("{} events{limit} on {} servers", size.events, size.servers)
    });
    let mixes = format!(
        "the worlds include every mix of {} with a stable leader, out of {} kinds such as writes, reads and crashes",
        enumerated(sizes),
        mix_events().count()
    );

    let states = grouped(run.second_opinions.iter().map(SecondOpinion::states).sum());
    let stateright =
        format!("stateright's own checker agrees on the main properties, in {states} states");

    let demanded = OBLIGATIONS
        .iter()
        .filter(|obligation| !run.plan.allowed.has(obligation.name));
    let one_server = format!(
        "under random inputs, one server meets {} of the {} conditions from which `check prove` derives safety",
        demanded.count(),
        OBLIGATIONS.len()
    );
    [mixes, stateright, one_server].map(|text| Note::new("also", text))
}

/// Says how likely it is that the searches have confused two states. Random walks compare none.
fn odds(run: &Results) -> Option<Note> {
    let method = &run.plan.worlds().next()?.method;
    let searches = run.searches();
    let missed = searches
        .iter()
        .map(|result| result.report.missed_states_expected);
    let text = match missed.sum::<f64>() {
        0.0 => "no two states were confused: whole states were compared".into(),
        missed => format!("fingerprints miss a state with a probability of {missed:.1e}"),
    };
    let note = Note::new("odds", text).detail_if(method.is_exact());
    (method.engine != Engine::StaterightSimulation).then_some(note)
}

/// Says in how many worlds a reduction has proved wrong for this core, and why.
fn lost_reductions(searches: &[&SearchResult]) -> Option<Note> {
    let lost = searches.iter().map(|result| &result.lost_reductions);
    let worlds = lost.clone().filter(|reasons| !reasons.is_empty()).count();
    let reasons = enumerated(lost.flatten().collect::<BTreeSet<_>>());
    let text = format!("{} lost a reduction: {reasons}", counted(worlds, "world"));
    (worlds > 0).then(|| Note::new("slower", text))
}

/// Says in how many worlds a separate search has given up, why there is one, and how to do without it.
fn undecided(run: &Results) -> Option<Note> {
    let mut results = run.searches();
    results.retain(|result| !result.undecided().is_empty());
    let text = format!(
        "{} is undecided in {}. A new property gets a separate search that visits equivalent states, too, because \
         skipping them could hide its violation. If you can argue that it cannot, write \
         `Property {{ tolerates: Tolerates::ALL, ..Property::new(…) }}`. The documentation of `Tolerates` in \
         model/actors/src/property.rs says what you must show.",
        quoted_names(results.first()?.undecided()),
        counted(results.len(), "world")
    );
    Some(Note::new("open", text))
}

/// Says what the reductions assume about the core, and how much of that was tested.
fn premises(searches: &[&SearchResult]) -> Vec<Note> {
    let sum = |count: fn(&SearchResult) -> u64| searches.iter().map(|result| count(result)).sum();
    let mut notes = Vec::new();
    let dropped = sum(|result| result.report.dropped_pairs);
    if dropped > 0 {
        let cases = grouped(dropped);
        let text = format!("each message skipped as redundant has no effect ({cases} cases)");
        notes.push(Note::new("tested", text));
    }

    let assumptions = searches.iter().flat_map(|result| result.assumptions());
    for assumption in assumptions.collect::<BTreeSet<_>>() {
        let text = match assumption {
            Assumption::TermOrder => &format!(
                "the assumptions of partial-order reduction: {} of {} cases",
                grouped(sum(|result| result.report.premise_pairs.0)),
                grouped(sum(|result| result.report.premise_pairs.1))
            ),
            Assumption::Symmetry => {
                "symmetry: the core and the properties treat all server names alike"
            }
            Assumption::EventsWait => {
                "a follower's events can wait for its disk: tested one at a time, not several in one write"
            }
        };
        notes.push(Note::new("sampled", text));
    }
    notes
}
