//! Causes: terms.

use raftlab_common::format::duration;
use raftlab_monitoring::Span;

use super::network::flapping;
use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK};
use crate::facts::Facts;
use crate::facts::leaders::Deposed;

/// Examines whether a server rejoined with a higher term, and deposed a healthy leader.
pub fn rejoin(facts: &Facts, evidence: &mut Evidence) {
    if let Some(why) = flapping(facts) {
        return evidence.contra(DECISIVE, why);
    }

    if facts.deposed.is_empty() && !facts.sees_peers {
        add_rejoins_without_terms(facts, evidence);
    }
    for deposed in &facts.deposed {
        examine_deposed(facts, deposed, evidence);
    }
    evidence.otherwise(
        DECISIVE,
        "no leader was deposed by a server with a higher term",
    );
}

/// Adds evidence that needs no terms: a healthy leader lost leadership just when an isolated server was back.
fn add_rejoins_without_terms(facts: &Facts, evidence: &mut Evidence) {
    for (leader, change) in facts.losses() {
        let is_healthy =
            leader.disk.slow_in(change.window).is_none() && leader.silence_in(change.gap).is_none();
        if !is_healthy {
            continue;
        }

        // The isolation need not end exactly at the leader change: a returned server has no leader while it campaigns.
        let rejoined = facts
            .each(|server| &server.isolations)
            .find(|(server, isolation)| {
                let was_away = isolation.span.from_us + 2 * facts.election_us <= change.gap.from_us;
                let is_back = isolation.span.meets(change.gap, 3 * facts.election_us);
                server.name != leader.name && was_away && is_back
            });
        let Some((server, isolation)) = rejoined else {
            continue;
        };

        let since = facts.time(isolation.span.from_us);
        let time = facts.time(change.gap.from_us);
        let text = format!(
            "{server} was isolated since {since}; {leader} lost leadership at {time}, when it returned"
        );
        evidence.at([server]).pro(DECISIVE, text);
        evidence.pro(STRONG, format!("{leader} had a fast disk and answered"));
    }
}

/// Adds the evidence about one leader that a higher term has deposed.
fn examine_deposed(facts: &Facts, deposed: &Deposed, evidence: &mut Evidence) {
    let Deposed { span, term, .. } = *deposed;
    let Some(leader) = facts.server(&deposed.leader.server) else {
        return;
    };
    let Some(rival) = facts.server(&deposed.by) else {
        return;
    };

    let time = facts.time(span.until_us);
    let ahead = duration(span.us());
    let text = format!(
        "{} led until {time}; {rival} had reached term {term}, and was ahead for {ahead}",
        facts.leader(&deposed.leader)
    );
    evidence.at([rival]).pro(STRONG, text);

    // To rejoin, the rival must have been away.
    let isolations = rival
        .isolations
        .iter()
        .map(|isolation| ("was isolated", isolation.span));
    let silences = rival
        .silences
        .iter()
        .map(|silence| ("did not answer", silence.span));
    let mut absences = isolations.chain(silences);
    if let Some((how, absence)) =
        absences.find(|(_, absence)| absence.meets(span, facts.election_us))
    {
        evidence.pro(STRONG, format!("{rival} {how} {}", facts.period(absence)));
    } else {
        evidence.contra(STRONG, format!("{rival} was neither isolated nor down"));
    }

    // Without pre-vote, the rival raises its term with each election that it starts while it is away.
    let last_answer = rival.answers().next_back();
    match last_answer.and_then(|sample| sample.pre_vote) {
        Some(false) => evidence.pro(STRONG, format!("pre-vote is disabled on {rival}")),
        Some(true) => evidence.contra(STRONG, format!("pre-vote is enabled on {rival}")),
        None => {}
    }
    if term > deposed.leader.term + 1 {
        let terms = term - deposed.leader.term;
        let text = format!("{rival} had lost several elections: it was {terms} terms ahead");
        evidence.pro(WEAK, text);
    }

    // If the leader's disk was slow just before, the leader provoked the election itself, and the rival is not to
    // blame.
    let since_us = span.from_us.saturating_sub(2 * facts.election_us);
    if let Some(slow) = leader.disk.slow_in(Span::new(since_us, span.until_us)) {
        let took = duration(slow.fsync_us);
        let text = format!("leader {leader} was not healthy: its own disk was slow (fsync {took})");
        evidence.contra(DECISIVE, text);
    }
}
