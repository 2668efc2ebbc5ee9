//! Causes: processes.

use raftlab_monitoring::Span;

use crate::evidence::{DECISIVE, Evidence, STRONG, decisive_if};
use crate::facts::Facts;
use crate::facts::leaders::Change;
use crate::facts::network::{LostPeer, lost_peers};
use crate::facts::server::{ServerFacts, Silence};

const ALL_ANSWERED: &str = "no leader was replaced while it did not answer its scrapes";

/// Examines whether a leader crashed: it stopped answering, and then either was restarted or never answered again.
pub fn leader_died(facts: &Facts, evidence: &mut Evidence) {
    for (leader, change) in facts.losses() {
        let Some(silence) = leader.silence_in(change.window) else {
            continue;
        };
        let description = silent(facts, leader, silence);
        if silence.end.is_pause() {
            evidence.contra(DECISIVE, description);
            continue;
        }

        evidence
            .at([leader])
            .pro(DECISIVE, format!("leader {description}"));
        evidence.pro(STRONG, elected(facts, change));
    }
    evidence.otherwise(DECISIVE, ALL_ANSWERED);
}

/// Examines whether a leader was paused: it stopped answering, and later the same process continued.
pub fn leader_paused(facts: &Facts, evidence: &mut Evidence) {
    for (leader, change) in facts.losses() {
        let Some(silence) = leader.silence_in(change.window) else {
            if let Some(text) = paused_between_scrapes(facts, leader, change) {
                evidence.at([leader]).pro(DECISIVE, text);
            }
            continue;
        };

        if !silence.end.is_pause() {
            evidence.contra(DECISIVE, silent(facts, leader, silence));
        } else if let Some(why) = blocked(facts, leader, silence.span) {
            evidence.contra(DECISIVE, why);
        } else {
            evidence.at([leader]).pro(
                DECISIVE,
                format!("leader {}", silent(facts, leader, silence)),
            );
            evidence.pro(STRONG, elected(facts, change));
        }
    }
    evidence.otherwise(DECISIVE, ALL_ANSWERED);
}

/// Describes a pause between two scrapes: the old leader counts late heartbeats, but no slow fsync.
fn paused_between_scrapes(facts: &Facts, leader: &ServerFacts, change: &Change) -> Option<String> {
    let window = change.window;
    if leader.disk.worst_in(window) >= facts.election_us / 4 {
        return None;
    }

    // Only scrapes that are far apart count. Those that are close together would have shown the pause as a silence.
    let heartbeats = leader
        .pairs()
        .filter(|pair| pair.span().us() > 3 * facts.election_us && pair.span().meets(window, 0))
        .filter(|pair| pair.growth(|sample| sample.slow_fsyncs) == Some(0))
        .filter_map(|pair| pair.growth(|sample| sample.late_heartbeats))
        .find(|heartbeats| *heartbeats > 0)?;
    Some(format!(
        "{leader} sent {heartbeats} heartbeats too late, but none of its fsyncs was that slow"
    ))
}

/// Examines whether a follower was paused: it did not answer, and later the same process continued.
pub fn server_paused(facts: &Facts, evidence: &mut Evidence) {
    for (server, silence) in facts.each(|server| &server.silences) {
        let span = silence.span;
        let is_pause = silence.end.is_pause() && span.us() >= facts.election_us * 3 / 2;
        // If all servers were silent at once, it was the scraper or its machine that was paused, and not this server.
        let is_alone = facts.servers.len() == 1
            || facts
                .others(server)
                .any(|other| !other.is_silent(span.middle()));
        let was_leader = facts
            .losses_of(server)
            .any(|change| span.meets(change.window, 0));
        if !is_pause || !is_alone || was_leader {
            continue;
        }

        evidence
            .at([server])
            .pro(DECISIVE, silent(facts, server, silence));
        if let Some(why) = blocked(facts, server, span) {
            evidence.contra(DECISIVE, why);
        }
    }
    evidence.otherwise(STRONG, "no follower stopped answering and continued later");
}

/// Returns the reason why a server did not answer although its process ran, if there is one.
fn blocked(facts: &Facts, server: &ServerFacts, span: Span) -> Option<String> {
    if server.disk.slow_in(span).is_some() {
        let how = server.disk.blocked_in(span)?;
        return Some(format!("{server} waited for its disk ({how})"));
    }

    let backlog = facts.backlog.as_ref()?;
    let pending = backlog.pending;
    backlog
        .span
        .meets(span, 0)
        .then(|| format!("{server} was busy: {pending} writes were pending"))
}

/// Examines whether a follower is down until the end.
pub fn server_down(facts: &Facts, evidence: &mut Evidence) {
    if facts.majority() > 1 && facts.leaderless.iter().any(|gap| facts.is_ongoing(*gap)) {
        return evidence.contra(STRONG, "there is no leader at the end");
    }

    for (server, silence) in facts.each(|server| &server.silences) {
        let was_leader = facts.losses_of(server).next().is_some();
        if facts.is_down(server, silence.span) && !silence.end.is_pause() && !was_leader {
            evidence
                .at([server])
                .pro(DECISIVE, silent(facts, server, silence));
        }
    }

    // For a server that was not scraped, the leader's connection to it is all that is known.
    for LostPeer {
        leader,
        peer,
        is_member,
    } in lost_peers(facts)
    {
        let doubt = if is_member {
            ""
        } else {
            ", unless that was removed"
        };
        let text = format!("leader {leader} has no connection to its peer {peer}{doubt}");
        evidence.at([peer]).pro(decisive_if(is_member), text);
    }
    evidence.otherwise(STRONG, "every other voter answers at the end");
}

/// Describes a silence.
pub fn silent(facts: &Facts, server: &ServerFacts, silence: &Silence) -> String {
    format!(
        "{server} did not answer {}; {}",
        facts.period(silence.span),
        silence.end
    )
}

/// Describes the election of the new leader.
pub fn elected(facts: &Facts, change: &Change) -> String {
    format!(
        "{} was elected at {}",
        facts.leader(&change.to),
        facts.time(change.gap.until_us)
    )
}
