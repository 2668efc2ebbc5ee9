//! The sentence beside the verdict of `check` and `check run`.

use raftlab_common::Verdict;
use raftlab_common::format::grouped;

use super::note::{quoted_name, quoted_names};
use super::{allowances, always, guided, one_server, world};
use crate::run::Results;

/// Explains the verdict in one sentence. It names the first cause, whose details may have scrolled out of sight.
pub(crate) fn explanation(run: &Results) -> String {
    let verdict = run.verdict();
    if verdict == Verdict::Verified {
        return explanation_of_success(run);
    }

    let is_endless = run.searches().iter().any(|result| result.is_endless);
    if verdict == Verdict::Incomplete && run.is_cut_short && !is_endless {
        let states = grouped(run.states());
        return format!("no violation so far, but the run was stopped after {states} states");
    }

    let mut servers = run
        .servers
        .iter()
        .filter(|result| result.verdict() == verdict);
    if let Some(problem) = servers.find_map(one_server::headline) {
        return problem;
    }
    if let Some(result) = run.always.iter().find(|result| result.verdict() == verdict) {
        return always::explanation(result);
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
        .or_else(|| Some(format!("no violation. {}", always::doubts(run).first()?)))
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
    let states = grouped(run.states());
    let mut sentences = vec![match run.worlds.len() {
        0 => format!(
            "no violation{subject} in these samples of one server. `check prove` shows that its proof obligations \
             suffice for a cluster of any size"
        ),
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
    sentences.extend(always::doubts(run));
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

    let rule = run.unnoticed_rule()?.name;
    Some(if run.worlds.is_empty() {
        format!(
            "one server alone does not show that the rule {rule} is missing. `check weaken` shows what it protects"
        )
    } else {
        format!("no violation, but these bounds do not show what the rule {rule} is for")
    })
}
