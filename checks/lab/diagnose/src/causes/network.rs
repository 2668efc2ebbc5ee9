//! Causes: the network.

use raftlab_common::format::duration;
use raftlab_monitoring::{Sample, Span};

use super::disks::slow_majority;
use super::processes::elected;
use super::settings::backlog_weight;
use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK, decisive_if};
use crate::facts::network::{FLICKERS, Isolation, Link, campaigns, links};
use crate::facts::server::{ServerFacts, SilenceEnd};
use crate::facts::{Facts, listed};
use crate::input::Terms;

/// Smallest share of lost datagrams, from 0 to 1, at which a link counts as bad.
const LOST: f64 = 0.05;
/// Share of lost datagrams, from 0 to 1, that is enough to cause elections.
const LOST_MUCH: f64 = 0.25;

/// Number of unexplained changes of leadership that makes the links the likely reason.
pub const FLAPS: u64 = 3;

/// Number of election timeouts without a leader after which an election should have succeeded.
const STUCK_ELECTIONS: u64 = 4;

/// Examines whether a leader was isolated: it answered its scrapes, but had no contact with the other servers.
pub fn leader_cut_off(facts: &Facts, evidence: &mut Evidence) {
    if let Some(why) = flapping(facts) {
        return evidence.contra(DECISIVE, why);
    }

    for (leader, change) in facts.losses() {
        if change.to.server == leader.name {
            continue;
        }
        let is_near =
            |isolation: &&Isolation| isolation.span.meets(change.window, facts.election_us);
        let Some(isolation) = leader.isolations.iter().find(is_near) else {
            continue;
        };

        let quorum_age_us = leader
            .answers_in(isolation.span)
            .filter_map(Sample::quorum_age_us)
            .max();
        let doubt = why_not_cut_off(facts, leader, change.window, quorum_age_us);
        let weight = if doubt.is_some() { WEAK } else { DECISIVE };

        evidence
            .at([leader])
            .pro(weight, describe_isolation(facts, leader, isolation));
        evidence.pro(STRONG, elected(facts, change));
        if let Some(age) = quorum_age_us.map(duration) {
            let text = format!("{leader} had no contact with a majority for up to {age}");
            evidence.pro(WEAK, text);
        }
        if let Some(why) = doubt {
            evidence.contra(DECISIVE, why);
        }
    }

    if let Some((server, _)) = facts.each(|server| &server.isolations).next() {
        let text = format!("{server} was isolated, but did not lose leadership by it");
        evidence.otherwise(DECISIVE, text);
    }
    evidence.otherwise(
        DECISIVE,
        "every reachable server had contact with the leader",
    );
}

/// Returns evidence that a leader was not cut off, if there is any: it never lost its majority for long, its disk blocked
/// it, it was paused, or its link only loses datagrams.
fn why_not_cut_off(
    facts: &Facts,
    leader: &ServerFacts,
    window: Span,
    quorum_age_us: Option<u64>,
) -> Option<String> {
    if let Some(age_us) = quorum_age_us
        && age_us < facts.election_us
    {
        let age = duration(age_us);
        return Some(format!(
            "{leader} never lost contact with a majority for longer than {age}"
        ));
    }
    if let Some(how) = leader.disk.blocked_in(window) {
        return Some(format!("{leader} was blocked by its own disk ({how})"));
    }
    if leader.silence_in(window).is_some() {
        return Some(format!("{leader} did not answer its scrapes either"));
    }
    flickering(leader)
}

/// Describes how often a server lost contact, if that was often enough to indicate a lossy link.
fn flickering(server: &ServerFacts) -> Option<String> {
    let times = server.isolations.len();
    if times < FLICKERS {
        return None;
    }
    Some(format!(
        "{server} lost contact {times} times and recovered each time: the link is lossy, but works"
    ))
}

/// Examines whether a follower is isolated, while leadership is stable.
pub fn server_cut_off(facts: &Facts, evidence: &mut Evidence) {
    if let Some(why) = flapping(facts) {
        return evidence.contra(DECISIVE, why);
    }

    for (server, isolation) in facts.each(|server| &server.isolations) {
        if !is_cut_off_follower(facts, server, isolation) {
            continue;
        }

        // A server with a lossy link only looks isolated.
        if let Some(why) = flickering(server) {
            evidence.contra(DECISIVE, why);
            continue;
        }
        if !facts.sees_peers && !server.lags.is_empty() {
            let text =
                format!("{server} lagged behind when it had a leader, too: its links are bad");
            evidence.contra(DECISIVE, text);
        }

        evidence
            .at([server])
            .pro(DECISIVE, describe_isolation(facts, server, isolation));
    }
    evidence.otherwise(STRONG, "no server is isolated at the end");
}

/// Returns whether an isolation matters, is that of a follower, and has no other explanation.
fn is_cut_off_follower(facts: &Facts, server: &ServerFacts, isolation: &Isolation) -> bool {
    let span = isolation.span;
    // Without results of clients, a long isolation counts even if it is over.
    let matters =
        facts.is_ongoing(span) || !facts.sees_clients() && span.us() >= 2 * facts.election_us;
    // A server without a leader is not isolated if no server had one: then the cause is a lost majority.
    let is_certain =
        facts.sees_peers || !facts.leaderless.iter().any(|gap| gap.covers(span.middle()));
    let has_led = facts
        .losses_of(server)
        .any(|change| change.gap.until_us >= facts.span.from_us);
    matters && is_certain && !has_led && !waits_for_disk(server, isolation)
}

/// Returns whether a server's disk explains why it had no contact.
fn waits_for_disk(server: &ServerFacts, isolation: &Isolation) -> bool {
    let slow = server.disk.slow_in(isolation.span);
    slow.is_some_and(|slow| slow.fsync_us >= isolation.age_us / 2)
        || server.disk.stalled_in(isolation.span)
}

fn describe_isolation(facts: &Facts, server: &ServerFacts, isolation: &Isolation) -> String {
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
    absent_voters(facts, evidence);
    if evidence.pro.is_empty() {
        failed_elections(facts, evidence);
    } else if let Some(why) = slow_majority(facts) {
        evidence.contra(DECISIVE, why);
    }

    let why_not = if facts.sees_peers || facts.leaderless.is_empty() {
        "a majority of the voters was running and connected whenever there was no leader"
    } else {
        "no majority of the scraped servers was down or isolated while there was no leader"
    };
    evidence.otherwise(DECISIVE, why_not);
}

/// Adds the periods without a leader in which at least half of the voters were down, stalled or isolated.
fn absent_voters(facts: &Facts, evidence: &mut Evidence) {
    for gap in &facts.leaderless {
        // Events may start before the first scrape.
        if gap.until_us <= facts.span.from_us || gap.us() <= facts.election_us {
            continue;
        }

        let voters = facts.voters_at(gap.middle());
        let total = voters.len();
        let away: Vec<_> = voters
            .iter()
            .filter(|voter| is_away(facts, voter, gap.middle()))
            .collect();
        // If there is only one voter, it is simply down.
        if away.len() * 2 < total || total <= 1 {
            continue;
        }

        let period = facts.period(*gap);
        let names = listed(&away);
        let text =
            format!("no leader {period}; down, stalled or isolated, of {total} voters: {names}");
        evidence.at(away).pro(DECISIVE, text);
        if facts.is_ongoing(*gap) {
            evidence.pro(STRONG, "the majority is still lost");
        }
    }
}

/// Adds a long period of failed elections in which no vote is known to have arrived: the servers cannot reach each other.
fn failed_elections(facts: &Facts, evidence: &mut Evidence) {
    let Some(gap) = longest_failed_election(facts).filter(|gap| !votes_arrived(facts, *gap)) else {
        return;
    };

    let servers = answered(facts, gap);
    let names = listed(&servers);
    let period = facts.period(gap);
    if is_majority(facts, servers.len()) {
        let text = format!("no leader {period}, although {names} answered and no disk was slow");
        evidence.at(servers).pro(DECISIVE, text);
    } else {
        evidence.pro(
            DECISIVE,
            format!("no leader {period}, and only {names} answered"),
        );
    }
}

/// Returns the servers that answered their scrapes in the middle of a period.
fn answered(facts: &Facts, period: Span) -> Vec<&ServerFacts> {
    facts
        .servers
        .iter()
        .filter(|server| server.at(period.middle()).is_some())
        .collect()
}

/// Returns whether this many servers can be a majority. Not all members need to have been scraped, and a server that
/// has no peers would have elected itself.
fn is_majority(facts: &Facts, servers: usize) -> bool {
    let listed = facts.input.members.iter();
    let members = listed.filter(|member| member.id.is_some()).count();
    servers > 1 && servers * 2 > members
}

/// Returns whether a voter was down or isolated at a moment. A voter that was not scraped counts as away if no other
/// server reports a connection to it.
fn is_away(facts: &Facts, voter: &str, at_us: u64) -> bool {
    let is_connected = |other: &ServerFacts| other.at(at_us)?.peer(voter)?.is_connected;
    let Some(server) = facts.server(voter) else {
        return facts
            .servers
            .iter()
            .all(|other| is_connected(other) != Some(true));
    };
    let is_alone =
        |isolation: &Isolation| isolation.span.covers(at_us) && !waits_for_disk(server, isolation);
    server.at(at_us).is_none()
        || server.disk.is_stalled_at(at_us)
        || flickering(server).is_none() && server.isolations.iter().any(is_alone)
}

/// Examines whether links lose or delay datagrams, although no server is isolated.
pub fn bad_links(facts: &Facts, evidence: &mut Evidence) {
    if facts.sees_peers {
        add_measured_links(facts, evidence);
    } else {
        add_inferred_links(facts, evidence);
    }
    if !evidence.pro.is_empty() && facts.losses().next().is_some() {
        evidence.pro(STRONG, "there were unplanned changes of leadership");
    }
}

/// Adds the evidence from lost datagrams and round-trip times.
fn add_measured_links(facts: &Facts, evidence: &mut Evidence) {
    let links = links(facts);
    let lossiest = links
        .iter()
        .max_by(|link, other| link.worst_loss.share.total_cmp(&other.worst_loss.share));
    let slowest = links.iter().max_by_key(|link| link.slowest.took_us);
    let (Some(lossiest), Some(slowest)) = (lossiest, slowest) else {
        return;
    };

    let loss = lossiest.worst_loss;
    let percent = (loss.share * 100.0).round();
    if loss.share >= LOST {
        let Link { from, to, .. } = lossiest;
        let time = facts.time(loss.at_us);
        let text =
            format!("{percent} % of the datagrams from {from} to {to} were lost around {time}");
        evidence
            .at([from])
            .pro(decisive_if(loss.share >= LOST_MUCH), text);
    }

    let trip_us = slowest.slowest.took_us;
    let trip = duration(trip_us);
    if trip_us >= facts.election_us / 4 && !has_late_end(facts, slowest) {
        let Link { from, to, .. } = slowest;
        let median = duration(slowest.median_us);
        let time = facts.time(slowest.slowest.at_us);
        let text =
            format!("the round trip from {to} to {from} took {trip} at {time} (median {median})");
        evidence
            .at([from])
            .pro(decisive_if(trip_us >= facts.election_us), text);
    }

    let text =
        format!("working links lost at most {percent} %, and the longest round trip took {trip}");
    evidence.otherwise(STRONG, text);
}

/// Returns whether a server at either end of a link explains its slowest round trip. A paused server, or one with a slow
/// disk, answers late however good its links are.
fn has_late_end(facts: &Facts, link: &Link<'_>) -> bool {
    let moment = Span::before(link.slowest.at_us, facts.election_us);
    let mut ends = [link.from, link.to]
        .into_iter()
        .filter_map(|name| facts.server(name));
    ends.any(|server| {
        let was_paused = server
            .silences
            .iter()
            .any(|silence| silence.end != SilenceEnd::Restarted && silence.span.meets(moment, 0));
        was_paused || server.disk.blocked_in(moment).is_some()
    })
}

/// Adds the evidence from elections and waiting writes, if links are not measured.
fn add_inferred_links(facts: &Facts, evidence: &mut Evidence) {
    if let Some(gap) = longest_failed_election(facts)
        && votes_arrived(facts, gap)
    {
        let period = facts.period(gap);
        let names = listed(answered(facts, gap));
        let text = format!("no leader {period}, although {names} answered and some votes arrived");
        evidence.pro(DECISIVE, text);
        evidence.pro(STRONG, "disks were fast, so messages were lost or late");
    }

    if let Some(backlog) = &facts.backlog
        && backlog.is_overload != Some(true)
    {
        let wait = duration(backlog.wait_us);
        let period = facts.period(backlog.span);
        let text =
            format!("a write waited about {wait} {period}, although disks and applies were fast");
        evidence.pro(backlog_weight(backlog), text);
    }

    // A follower that alternates between lagging and having no leader gets only some of its messages.
    for (server, lag) in facts.each(|server| &server.lags) {
        let Some(isolation) = server.isolations.first() else {
            continue;
        };
        let period = facts.period(isolation.span);
        let behind = duration(lag.behind_us);
        let text = format!(
            "{server} had no leader {period}, and was up to {behind} behind when it had one"
        );
        evidence.at([server]).pro(DECISIVE, text);
    }

    if let Some(why) = flapping(facts) {
        evidence
            .at(leaders_lost_without_reason(facts))
            .pro(DECISIVE, why);
    }
    evidence.otherwise(STRONG, "leadership was not lost again and again");
}

/// Describes how often leadership was lost, or one server lost sight of its leader, although no slow disk or pause
/// explains it. `None` if that was rare, or if the state of the links is known and need not be inferred.
pub fn flapping(facts: &Facts) -> Option<String> {
    if facts.sees_peers {
        return None;
    }

    // Scrapes miss short leaderships, so also consult the servers' own counters of leader changes. A counter does not
    // show why the leader changed, so it is used only if no disk was slow and its server always answered.
    let mut times = leaders_lost_without_reason(facts).count() as u64;
    let were_disks_fast = facts
        .servers
        .iter()
        .all(|server| server.disk.slow.is_empty());
    for server in &facts.servers {
        if were_disks_fast && server.silences.is_empty() {
            times = times.max(server.growth(|sample| sample.leader_changes));
        }
    }

    (times >= FLAPS).then(|| {
        format!("leadership was lost {times} times, while disks were fast and processes answered")
    })
}

/// Returns the leaders whose loss neither their disk nor their process explains.
fn leaders_lost_without_reason(facts: &Facts) -> impl Iterator<Item = &ServerFacts> {
    facts.losses().filter_map(|(leader, change)| {
        (leader.disk.slow_in(change.window).is_none() && leader.silence_in(change.window).is_none())
            .then_some(leader)
    })
}

/// Returns the longest period in which elections kept failing for no visible reason. `None` if the state of the links is
/// known and need not be inferred.
fn longest_failed_election(facts: &Facts) -> Option<Span> {
    if facts.sees_peers {
        return None;
    }
    facts
        .leaderless
        .iter()
        .copied()
        .filter(|gap| {
            gap.us() >= STUCK_ELECTIONS * facts.election_us && is_unexplained(facts, *gap)
        })
        .max_by_key(|gap| gap.us())
}

/// Returns whether a period had no leader, although a majority answered and had fast disks.
fn is_unexplained(facts: &Facts, gap: Span) -> bool {
    let has_majority = answered(facts, gap).len() >= facts.majority();
    let has_slow_disk = facts
        .servers
        .iter()
        .any(|server| server.disk.slow_in(gap).is_some());
    // A paused server can explain the period too, because the others wait for its answers.
    let has_pause = facts.servers.iter().any(|server| server.hangs_in(gap));

    // The return of an isolated server explains several elections.
    let has_rejoin = facts
        .deposed
        .iter()
        .filter(|deposed| deposed.span.meets(gap, facts.election_us))
        .filter_map(|deposed| facts.server(&deposed.by))
        .flat_map(|server| &server.isolations)
        .any(|isolation| isolation.span.us() >= 3 * facts.election_us);

    // If the real terms are not known, the scrapes may just have missed the leader. The period then counts only if a
    // sample shows an election in it.
    let is_election =
        |sample: &Sample| gap.covers(sample.at_us) && sample.role.is_some_and(campaigns);
    let is_certain = facts.input.terms != Terms::Counted || facts.answers().any(is_election);

    is_certain && has_majority && !has_slow_disk && !has_pause && !has_rejoin
}

/// Returns whether etcd's logs show that votes got through in a period, among enough servers to elect a leader.
fn votes_arrived(facts: &Facts, gap: Span) -> bool {
    // Skip the first election timeout: messages sent before the period may still arrive then.
    let late = (gap.from_us + facts.election_us)..gap.until_us;
    let could_elect = is_majority(facts, answered(facts, gap).len());
    could_elect
        && facts
            .input
            .votes_us
            .iter()
            .any(|at_us| late.contains(at_us))
}
