//! Causes: processes.

use raftlab_observe::Span;

use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK};
use crate::facts::Facts;
use crate::facts::leaders::Change;
use crate::facts::network::lost_peers;
use crate::facts::server::{Server, Silence};

const ALL_ANSWERED: &str = "no leader was replaced while it did not answer its scrapes";

/// Examines whether a leader crashed: it stopped answering, and then a new process answered, or none.
pub fn leader_died(facts: &Facts, evidence: &mut Evidence) {
    for (leader, change) in facts.losses() {
        let Some(silence) = leader.silence_in(change.window) else {
            continue;
        };
        if silence.end.is_pause() {
            evidence.contra(DECISIVE, silent(facts, leader, silence));
            continue;
        }
        evidence.at([leader]).pro(
            DECISIVE,
            format!("leader {}", silent(facts, leader, silence)),
        );
        evidence.pro(STRONG, elected(facts, change));
        let mut logs = facts
            .input
            .logs
            .iter()
            .filter(|log| log.server == leader.name);
        if let Some(fatal) = logs.find_map(|log| log.fatal.as_ref()) {
            evidence.pro(STRONG, fatal.to_string());
        } else if let Some(end) = facts
            .lines("shutdown")
            .find(|line| line.server == leader.name)
        {
            evidence.pro(WEAK, end.quote.to_string());
        }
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

/// Describes a pause between two scrapes: the old leader logs or counts late heartbeats, but no slow fsync.
fn paused_between_scrapes(facts: &Facts, leader: &Server, change: &Change) -> Option<String> {
    let window = change.window;
    let near = Span::new(
        window.from_us,
        change.from.span.until_us.max(window.until_us) + facts.election_us,
    );
    let lines = || {
        facts
            .input
            .lines
            .iter()
            .filter(|line| line.server == leader.name && near.covers(line.at_us()))
    };
    if lines().any(|line| line.is("slow-fsync"))
        || leader.disk.worst_in(window) >= facts.election_us / 4
    {
        return None;
    }
    let logged = lines()
        .filter(|line| line.is("late-heartbeat"))
        .find_map(|line| {
            // Only a delay of seconds counts, not one of milliseconds.
            let late = line
                .value(&["exceeded-duration=", " for "])
                .filter(|late| !late.ends_with("ms"))?;
            Some(format!(
                "{}: a heartbeat of {leader} was {late} late",
                line.quote.place
            ))
        });
    // Only scrapes that are far apart count: others would show a pause themselves.
    let apart = leader
        .pairs()
        .filter(|pair| pair.span().us() > 3 * facts.election_us && pair.span().meets(window, 0));
    let fast = apart.filter(|pair| pair.growth(|sample| sample.slow_fsyncs) == Some(0));
    let counted = fast
        .filter_map(|pair| pair.growth(|sample| sample.late_heartbeats))
        .find(|late| *late > 0);
    let late = logged.or(counted.map(|late| format!("{leader} sent {late} heartbeats too late")))?;
    Some(format!("{late}, but none of its fsyncs was that slow"))
}

/// Examines whether a follower was paused: it did not answer, and later the same process continued.
pub fn server_paused(facts: &Facts, evidence: &mut Evidence) {
    for (server, silence) in facts.each(|server| &server.silences) {
        let is_pause = silence.end.is_pause() && silence.span.us() >= facts.election_us * 3 / 2;
        // If no server answered, the scraper or its machine was paused.
        let is_alone = facts.servers.len() == 1
            || facts
                .others(server)
                .any(|it| !it.is_silent(silence.span.middle()));
        if is_pause
            && is_alone
            && !facts
                .losses_of(server)
                .any(|change| silence.span.meets(change.window, 0))
        {
            evidence
                .at([server])
                .pro(DECISIVE, silent(facts, server, silence));
            if let Some(why) = blocked(facts, server, silence.span) {
                evidence.contra(DECISIVE, why);
            }
        }
    }
    evidence.otherwise(STRONG, "no follower stopped answering and continued later");
}

/// Returns the reason why a server did not answer although its process ran, if there is one.
fn blocked(facts: &Facts, server: &Server, span: Span) -> Option<String> {
    let how = server.disk.slow_in(span).and(server.disk.blocked_in(span));
    let backlog = facts
        .backlog
        .as_ref()
        .filter(|backlog| backlog.span.meets(span, 0));
    let busy = backlog
        .map(|backlog| format!("{server} was busy: {} writes were pending", backlog.pending));
    how.map(|how| format!("{server} waited for its disk ({how})"))
        .or(busy)
}

/// Examines whether a follower is down until the end.
pub fn server_down(facts: &Facts, evidence: &mut Evidence) {
    if facts.majority() > 1 && facts.leaderless.iter().any(|gap| facts.is_ongoing(*gap)) {
        return evidence.contra(STRONG, "there is no leader at the end");
    }
    for (server, silence) in facts.each(|server| &server.silences) {
        if facts.is_down(server, silence.span)
            && !silence.end.is_pause()
            && facts.losses_of(server).next().is_none()
        {
            evidence
                .at([server])
                .pro(DECISIVE, silent(facts, server, silence));
        }
    }
    for (leader, peer, is_member) in lost_peers(facts) {
        let doubt = if is_member {
            ""
        } else {
            ", unless that was removed"
        };
        let text = format!("leader {leader} has no connection to its peer {peer}{doubt}");
        evidence
            .at([peer])
            .pro(if is_member { DECISIVE } else { STRONG }, text);
    }
    evidence.otherwise(STRONG, "every other voter answers at the end");
}

/// Describes a silence.
pub fn silent(facts: &Facts, server: &Server, silence: &Silence) -> String {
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
