//! Causes: terms.

use raftlab_observe::Span;
use raftlab_units::format::duration;

use super::network::flapping;
use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK};
use crate::facts::Facts;
use crate::facts::leaders::Deposed;

/// Examines whether a server rejoined with a higher term, and deposed a healthy leader.
pub fn rejoin(facts: &Facts, evidence: &mut Evidence) {
    if let Some(why) = flapping(facts) {
        return evidence.contra(DECISIVE, why);
    }
    match facts.lines("higher-term").next() {
        // A leader that was paused gets such answers, too.
        Some(line) if facts.has_scrapes() || facts.lines("late-heartbeat").next().is_some() => {
            evidence.pro(STRONG, line.quote.to_string());
        }
        Some(line) => evidence.at(line.at()).pro(DECISIVE, line.quote.to_string()),
        None => {}
    }
    if facts.deposed.is_empty() && !facts.sees_peers {
        returned(facts, evidence);
    }
    for deposed in &facts.deposed {
        examine(facts, deposed, evidence);
    }
    evidence.otherwise(
        DECISIVE,
        "no leader was deposed by a server with a higher term",
    );
}

/// Adds evidence that needs no terms: a healthy leader lost leadership just when an isolated server was back.
fn returned(facts: &Facts, evidence: &mut Evidence) {
    for (leader, change) in facts.losses() {
        let is_healthy =
            leader.disk.slow_in(change.window).is_none() && leader.silence_in(change.gap).is_none();
        // The isolation need not end exactly at the leader change: a returned server has no leader while it campaigns.
        let back = facts
            .each(|server| &server.isolations)
            .find(|(server, isolation)| {
                let was_away = isolation.span.from_us + 2 * facts.election_us <= change.gap.from_us;
                server.name != leader.name
                    && was_away
                    && isolation.span.meets(change.gap, 3 * facts.election_us)
            });
        let Some((server, isolation)) = back.filter(|_| is_healthy) else {
            continue;
        };
        let (since, time) = (
            facts.time(isolation.span.from_us),
            facts.time(change.gap.from_us),
        );
        let text = format!(
            "{server} was isolated since {since}; {leader} lost leadership at {time}, when it returned"
        );
        evidence.at([server]).pro(DECISIVE, text);
        evidence.pro(STRONG, format!("{leader} had a fast disk and answered"));
    }
}

fn examine(
    facts: &Facts,
    Deposed {
        leader: led,
        by,
        span,
        term,
    }: &Deposed,
    evidence: &mut Evidence,
) {
    let (Some(leader), Some(by)) = (facts.server(&led.server), facts.server(by)) else {
        return;
    };
    let (time, ahead) = (facts.time(span.until_us), duration(span.us()));
    let text = format!(
        "{} led until {time}; {by} had reached term {term}, and was ahead for {ahead}",
        facts.leader(led)
    );
    evidence.at([by]).pro(STRONG, text);
    let isolations = by
        .isolations
        .iter()
        .map(|isolation| ("was isolated", isolation.span));
    let mut absences = isolations.chain(
        by.silences
            .iter()
            .map(|silence| ("did not answer", silence.span)),
    );
    match absences.find(|(_, absence)| absence.meets(*span, facts.election_us)) {
        Some((how, absence)) => {
            evidence.pro(STRONG, format!("{by} {how} {}", facts.period(absence)))
        }
        None => evidence.contra(STRONG, format!("{by} was neither isolated nor down")),
    }
    match by.answers().next_back().and_then(|sample| sample.pre_vote) {
        Some(false) => evidence.pro(STRONG, format!("pre-vote is disabled on {by}")),
        Some(true) => evidence.contra(STRONG, format!("pre-vote is enabled on {by}")),
        None => {}
    }
    if *term > led.term + 1 {
        evidence.pro(
            WEAK,
            format!(
                "{by} had lost several elections: it was {} terms ahead",
                term - led.term
            ),
        );
    }
    if let Some(slow) = leader.disk.slow_in(Span::new(
        span.from_us.saturating_sub(2 * facts.election_us),
        span.until_us,
    )) {
        let took = duration(slow.fsync_us);
        evidence.contra(
            DECISIVE,
            format!("leader {leader} was not healthy: its own disk was slow (fsync {took})"),
        );
    }
}
