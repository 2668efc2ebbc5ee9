//! Causes: the network.

use raftlab_observe::{Sample, Span};
use raftlab_units::format::duration;

use super::disks::slow_majority;
use super::processes::elected;
use super::settings::backlog_weight;
use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK};
use crate::facts::network::{FLICKERS, Isolation, Link, campaigns, links};
use crate::facts::server::{Server, SilenceEnd};
use crate::facts::{Facts, listed};
use crate::input::Terms;
use crate::input::logs::log::LogLine;

/// Share of lost datagrams, from 0 to 1, from which on a link counts as bad.
const LOST: f64 = 0.05;
/// Share of lost datagrams, from 0 to 1, that is enough to cause elections.
const LOST_MUCH: f64 = 0.25;

/// Number of changes of leadership without another reason from which on the links are the likely reason.
pub const FLAPS: u64 = 3;

/// Number of election timeouts without a leader after which an election should have succeeded.
const STUCK_ELECTIONS: u64 = 4;

/// Examines whether a leader was isolated: it answered its scrapes, but had no contact with the other servers.
pub fn leader_cut_off(facts: &Facts, evidence: &mut Evidence) {
    if let Some(why) = flapping(facts) {
        return evidence.contra(DECISIVE, why);
    }
    for (leader, change) in facts
        .losses()
        .filter(|(leader, change)| change.to.server != leader.name)
    {
        let is_near =
            |isolation: &&Isolation| isolation.span.meets(change.window, facts.election_us);
        let Some(isolation) = leader.isolations.iter().find(is_near) else {
            continue;
        };
        let age_us = leader
            .answers_in(isolation.span)
            .filter_map(Sample::quorum_age_us)
            .max();
        let doubt = doubt(facts, leader, change.window, age_us);
        evidence.at([leader]).pro(
            if doubt.is_some() { WEAK } else { DECISIVE },
            isolated(facts, leader, isolation),
        );
        evidence.pro(STRONG, elected(facts, change));
        if let Some(age) = age_us.map(duration) {
            evidence.pro(
                WEAK,
                format!("{leader} had no contact with a majority for up to {age}"),
            );
        }
        if let Some(why) = doubt {
            evidence.contra(DECISIVE, why);
        }
    }
    if let Some((server, _)) = facts.each(|server| &server.isolations).next() {
        evidence.otherwise(
            DECISIVE,
            format!("{server} was isolated, but did not lose leadership by it"),
        );
    }
    evidence.otherwise(
        DECISIVE,
        "every reachable server had contact with the leader",
    );
}

/// Returns evidence that a leader was not cut off, if there is any: it never lost its majority for long, its disk blocked
/// it, it was paused, or its link only loses datagrams.
fn doubt(
    facts: &Facts,
    leader: &Server,
    window: Span,
    quorum_age_us: Option<u64>,
) -> Option<String> {
    let age = quorum_age_us
        .filter(|age_us| *age_us < facts.election_us)
        .map(duration);
    let had_majority =
        age.map(|age| format!("{leader} never lost contact with a majority for longer than {age}"));
    let blocked = leader
        .disk
        .blocked_in(window)
        .map(|how| format!("{leader} was blocked by its own disk ({how})"));
    let silent = leader
        .silence_in(window)
        .map(|_| format!("{leader} did not answer its scrapes either"));
    had_majority.or(blocked).or(silent).or(flickering(leader))
}

/// Describes how often a server lost contact, if that was often enough to indicate a lossy link.
fn flickering(server: &Server) -> Option<String> {
    let times = Some(server.isolations.len()).filter(|times| *times >= FLICKERS)?;
    Some(format!(
        "{server} lost contact {times} times and recovered each time: the link is lossy, but works"
    ))
}

/// Examines whether a follower is isolated, while leadership is stable.
pub fn server_cut_off(facts: &Facts, evidence: &mut Evidence) {
    if let Some(why) = flapping(facts) {
        return evidence.contra(DECISIVE, why);
    }
    for (server, isolation @ Isolation { span, .. }) in facts.each(|server| &server.isolations) {
        // Without results of clients, a long isolation counts even if it is over.
        let counts =
            facts.is_ongoing(*span) || !facts.sees_clients() && span.us() >= 2 * facts.election_us;
        // A server without a leader is not isolated if no server had one: then the cause is a lost majority.
        let is_certain =
            facts.sees_peers || !facts.leaderless.iter().any(|gap| gap.covers(span.middle()));
        let has_led = facts
            .losses_of(server)
            .any(|change| change.gap.until_us >= facts.span.from_us);
        if !counts || !is_certain || has_led || waits_for_disk(server, isolation) {
            continue;
        }
        if let Some(line) = facts
            .lines("other-cluster")
            .find(|line| line.server == server.name)
        {
            evidence.contra(DECISIVE, line.quote.to_string());
        }
        if let Some(why) = flickering(server) {
            evidence.contra(DECISIVE, why);
            continue;
        }
        if !facts.sees_peers && !server.lags.is_empty() {
            evidence.contra(
                DECISIVE,
                format!("{server} lagged behind when it had a leader, too: its links are bad"),
            );
        }
        evidence
            .at([server])
            .pro(DECISIVE, isolated(facts, server, isolation));
    }
    evidence.otherwise(STRONG, "no server is isolated at the end");
}

/// Returns whether a server's disk explains why it had no contact.
fn waits_for_disk(server: &Server, isolation: &Isolation) -> bool {
    let slow = server.disk.slow_in(isolation.span);
    slow.is_some_and(|slow| slow.fsync_us >= isolation.age_us / 2)
        || server.disk.stalled_in(isolation.span)
}

fn isolated(facts: &Facts, server: &Server, isolation: &Isolation) -> String {
    let how = match (isolation.is_heard, isolation.hears) {
        _ if !facts.sees_peers => "it had no leader, although its process ran",
        (false, false) => "no messages in either direction",
        (true, false) => "the others received its messages, but it received none",
        (false, true) => "it received messages, but the others received none of its own",
        (true, true) => "no messages for a while",
    };
    format!(
        "{server} was isolated {}: {how}",
        facts.period(isolation.span)
    )
}

/// Examines whether the majority was lost: for longer than an election takes, too few voters were running and connected.
pub fn majority_lost(facts: &Facts, evidence: &mut Evidence) {
    // Without scrapes it is not known which servers were running. Logs may start before the first scrape.
    let gaps = facts
        .leaderless
        .iter()
        .filter(|gap| facts.has_scrapes() && gap.until_us > facts.span.from_us);
    for gap in gaps.filter(|gap| gap.us() > facts.election_us) {
        let voters = facts.voters_at(gap.middle());
        let away: Vec<_> = voters
            .iter()
            .filter(|voter| is_away(facts, voter, gap.middle()))
            .collect();
        // If there is only one, it is simply down.
        if away.len() * 2 >= voters.len() && voters.len() > 1 {
            let (period, names, all) = (facts.period(*gap), listed(&away), voters.len());
            evidence.at(away).pro(
                DECISIVE,
                format!("no leader {period}; down or isolated, of {all} voters: {names}"),
            );
            if facts.is_ongoing(*gap) {
                evidence.pro(STRONG, "the majority is still lost");
            }
        }
    }
    if let Some(why) = slow_majority(facts).filter(|_| !evidence.pro.is_empty()) {
        evidence.contra(DECISIVE, why);
    }
    if let Some((gap, false)) = stuck(facts).filter(|_| evidence.pro.is_empty()) {
        let answered = answered(facts, gap);
        let period = facts.period(gap);
        if is_majority(facts, answered.len()) {
            let text = format!(
                "no leader {period}, although {} answered and no disk was slow",
                listed(&answered)
            );
            evidence.at(answered).pro(DECISIVE, text);
        } else {
            evidence.pro(
                DECISIVE,
                format!("no leader {period}, and only {} answered", listed(answered)),
            );
        }
    }
    if facts.sees_peers || facts.leaderless.is_empty() {
        let text =
            "a majority of the voters was running and connected whenever there was no leader";
        evidence.otherwise(DECISIVE, text);
    }
    evidence.otherwise(
        DECISIVE,
        "no majority of the scraped servers was down or isolated while there was no leader",
    );
}

/// Returns the servers that answered their scrapes in the middle of a period.
fn answered(facts: &Facts, period: Span) -> Vec<&Server> {
    facts
        .servers
        .iter()
        .filter(|server| server.at(period.middle()).is_some())
        .collect()
}

/// Returns whether this many servers can be a majority. Not all members need to have been scraped, and a server that
/// has no peers would have elected itself.
fn is_majority(facts: &Facts, servers: usize) -> bool {
    let members = facts
        .input
        .checks
        .as_ref()
        .map_or(0, |checks| checks.members);
    servers > 1 && servers * 2 > members
}

/// Returns whether a voter was down or isolated. If it was not scraped, the others' connections to it tell.
fn is_away(facts: &Facts, voter: &str, at_us: u64) -> bool {
    let is_connected = |other: &Server| other.at(at_us)?.peer(voter)?.is_connected;
    let Some(server) = facts.server(voter) else {
        return facts
            .servers
            .iter()
            .all(|other| is_connected(other) != Some(true));
    };
    let is_alone =
        |isolation: &Isolation| isolation.span.covers(at_us) && !waits_for_disk(server, isolation);
    server.at(at_us).is_none()
        || flickering(server).is_none() && server.isolations.iter().any(is_alone)
}

/// Examines whether links lose or delay datagrams, although no server is isolated.
pub fn bad_links(facts: &Facts, evidence: &mut Evidence) {
    if facts.sees_peers {
        measured(facts, evidence);
    } else {
        inferred(facts, evidence);
    }
    if !evidence.pro.is_empty() && facts.losses().next().is_some() {
        evidence.pro(STRONG, "there were unplanned changes of leadership");
    }
}

/// Adds the evidence from lost datagrams and round-trip times.
fn measured(facts: &Facts, evidence: &mut Evidence) {
    let links = links(facts);
    let Some(Link {
        from,
        to,
        lost: (share, at_us),
        ..
    }) = links.iter().max_by(|a, b| a.lost.0.total_cmp(&b.lost.0))
    else {
        return;
    };
    let percent = (share * 100.0).round();
    if *share >= LOST {
        let text = format!(
            "{percent} % of the datagrams from {from} to {to} were lost around {}",
            facts.time(*at_us)
        );
        evidence.at([from]).pro(
            if *share >= LOST_MUCH {
                DECISIVE
            } else {
                STRONG
            },
            text,
        );
    }
    let Some(&Link {
        from,
        to,
        median_us,
        slowest: (trip_us, at_us),
        ..
    }) = links.iter().max_by_key(|link| link.slowest.0)
    else {
        return;
    };
    // A paused server, or one with a slow disk, answers late however good its links are.
    let moment = Span::before(at_us, facts.election_us);
    let was_late = [from, to]
        .into_iter()
        .filter_map(|end| facts.server(end))
        .any(|end| {
            let mut pauses = end
                .silences
                .iter()
                .filter(|silence| silence.end != SilenceEnd::Restarted);
            end.disk.blocked_in(moment).is_some() || pauses.any(|pause| pause.span.meets(moment, 0))
        });
    let (trip, median, time) = (duration(trip_us), duration(median_us), facts.time(at_us));
    if trip_us >= facts.election_us / 4 && !was_late {
        let text =
            format!("the round trip from {to} to {from} took {trip} at {time} (median {median})");
        evidence.at([from]).pro(
            if trip_us >= facts.election_us {
                DECISIVE
            } else {
                STRONG
            },
            text,
        );
    }
    evidence.otherwise(
        STRONG,
        format!("working links lost at most {percent} %, and the longest round trip took {trip}"),
    );
}

/// Adds the evidence from elections and waiting writes, if links are not measured.
fn inferred(facts: &Facts, evidence: &mut Evidence) {
    if let Some((gap, true)) = stuck(facts) {
        let period = facts.period(gap);
        let answered = listed(answered(facts, gap));
        evidence.pro(
            DECISIVE,
            format!("no leader {period}, although {answered} answered and some votes arrived"),
        );
        evidence.pro(STRONG, "disks were fast, so messages were lost or late");
    }
    if let Some(backlog) = facts
        .backlog
        .as_ref()
        .filter(|backlog| backlog.is_overload != Some(true))
    {
        let (wait, period) = (duration(backlog.wait_us), facts.period(backlog.span));
        let text =
            format!("a write waited about {wait} {period}, although disks and applies were fast");
        evidence.pro(backlog_weight(backlog), text);
    }
    for (server, lag) in facts.each(|server| &server.lags) {
        let Some(isolation) = server.isolations.first() else {
            continue;
        };
        let (period, behind) = (facts.period(isolation.span), duration(lag.behind_us));
        let text = format!(
            "{server} had no leader {period}, and was up to {behind} behind when it had one"
        );
        evidence.at([server]).pro(DECISIVE, text);
    }
    if let Some(why) = flapping(facts) {
        evidence.at(unexplained(facts)).pro(DECISIVE, why);
    }
    evidence.otherwise(STRONG, "leadership was not lost again and again");
}

/// Describes how often leadership was lost, or one server lost sight of its leader, without a slow disk or a pause as
/// reason. `None` if that was rare, or if the state of the links is known and need not be inferred.
pub fn flapping(facts: &Facts) -> Option<String> {
    let has_fast_disks = facts
        .servers
        .iter()
        .all(|server| server.disk.slow.is_empty());
    let running = facts
        .servers
        .iter()
        .filter(|server| has_fast_disks && server.silences.is_empty());
    let seen = running.map(|server| server.growth(|sample| sample.leader_changes));
    let times = seen.fold(unexplained(facts).count() as u64, u64::max);
    (!facts.sees_peers && times >= FLAPS).then(|| {
        format!("leadership was lost {times} times, while disks were fast and processes answered")
    })
}

/// Returns the leaders whose loss neither their disk nor their process explains.
fn unexplained(facts: &Facts) -> impl Iterator<Item = &Server> {
    facts.losses().filter_map(|(leader, change)| {
        (leader.disk.slow_in(change.window).is_none() && leader.silence_in(change.window).is_none())
            .then_some(leader)
    })
}

/// Returns the longest period without a leader, although a majority answered with fast disks, and whether the logs show
/// that votes arrived in it. `None` if the state of the links is known and need not be inferred.
fn stuck(facts: &Facts) -> Option<(Span, bool)> {
    let is_stuck = |gap: &Span| {
        let up = answered(facts, *gap).len();
        let is_slow = facts
            .servers
            .iter()
            .any(|server| server.disk.slow_in(*gap).is_some());
        // The return of an isolated server explains several elections.
        let near = facts
            .deposed
            .iter()
            .filter(|deposed| deposed.span.meets(*gap, facts.election_us));
        let mut isolations = near
            .filter_map(|deposed| facts.server(&deposed.by))
            .flat_map(|by| &by.isolations);
        let is_return = isolations.any(|isolation| isolation.span.us() >= 3 * facts.election_us);
        // Without terms, require a sample of an election: the scrapes may just have missed the leader.
        let is_election =
            |sample: &Sample| gap.covers(sample.at_us) && sample.role.is_some_and(campaigns);
        let is_seen = facts.input.terms != Terms::Counted || facts.answers().any(is_election);
        // A paused leader makes the others wait for its answers, too.
        let is_paused = facts.servers.iter().any(|server| server.hangs_in(*gap));
        is_seen && !is_paused && up >= facts.majority() && !is_slow && !is_return
    };
    let long = facts
        .leaderless
        .iter()
        .filter(|gap| gap.us() >= STUCK_ELECTIONS * facts.election_us);
    let gap = long
        .copied()
        .filter(is_stuck)
        .max_by_key(|gap| gap.us())
        .filter(|_| !facts.sees_peers)?;
    // Skip the first election timeout: messages sent before the period may still arrive then.
    let late = gap.from_us + facts.election_us..gap.until_us;
    let is_foreign =
        |line: &LogLine| late.contains(&line.at_us()) && line.at() != Some(&line.server);
    let could_elect = is_majority(facts, answered(facts, gap).len());
    Some((
        gap,
        could_elect && facts.input.terms != Terms::Counted && facts.lines("vote").any(is_foreign),
    ))
}
