//! Causes: the network.

use raftlab_observe::{Role, Sample, Span};
use raftlab_units::format::duration;

use super::super::argument::Argument;
use super::super::disks::delta;
use super::super::facts::Facts;
use super::super::leaders::Change;
use super::super::logs::Kind;
use super::super::network::{Isolation, Link, flickers};
use super::super::replication::Backlog;
use super::super::series::{Series, Then};
use super::super::weight::{DECISIVE, STRONG, WEAK};
use super::disks::slow_majority;

/// Share of lost datagrams, from 0 to 1, from which on a link counts as bad.
const LOST: f64 = 0.05;
/// Share of lost datagrams, from 0 to 1, that is enough to cause elections.
const LOST_MUCH: f64 = 0.25;

/// Number of changes of leadership without another reason from which on the links are the likely reason.
pub const FLAPS: usize = 3;

/// Collects evidence for and against this cause: a leader was isolated. It answered its scrapes, but had no contact
/// with the other servers.
pub fn leader_cut_off(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let unstable = flaps(facts);
    if unstable >= FLAPS {
        argument.contra(
            DECISIVE,
            format!("leadership was lost {unstable} times, not once: the links are unstable"),
        );
        return argument;
    }
    for change in facts.losses() {
        let (leader, window) = (&change.from.server, facts.before(change));
        if change.to.server == *leader {
            continue;
        }
        let is_own = |cut: &&Isolation| cut.server == *leader && cut.span.meets(window, facts.election_us);
        let Some(cut) = facts.isolations.iter().find(is_own) else { continue };
        argument.at(leader);
        let age = quorum_age(facts, leader, cut.span);
        let excuse = age.and_then(|age| led_on(facts, leader, age)).or_else(|| excuse(facts, leader, window));
        argument.pro(
            if excuse.is_some() { WEAK } else { DECISIVE },
            format!(
                "{} was isolated {}: {}",
                facts.leader(&change.from),
                facts.span_of(cut.span),
                way(facts, cut)
            ),
        );
        argument.pro(
            STRONG,
            format!(
                "{} was elected{} at {}",
                change.to.server,
                facts.term("in", change.to.term),
                facts.at(change.to.span.from_us)
            ),
        );
        if let Some(age) = age {
            argument
                .pro(WEAK, format!("{leader} had no contact with a majority for up to {}", duration(age)));
        }
        if let Some(why) = excuse {
            argument.contra(DECISIVE, why);
        }
    }
    if argument.pro.is_empty() {
        followers(facts, &mut argument);
    }
    argument
}

/// Returns evidence that the leader was not cut off, if there is any: its disk blocked it, it was paused, or its link
/// only loses datagrams.
fn excuse(facts: &Facts, leader: &str, window: Span) -> Option<String> {
    let disk = facts.disk(leader);
    if let Some(took) = disk.and_then(|disk| disk.slow_in(window, 0)) {
        return Some(format!("{leader} was blocked by its own disk (fsync {})", duration(took)));
    }
    if disk.is_some_and(|disk| disk.stalled_in(window, 0)) {
        return Some(format!("{leader} was blocked by its own disk (stalled)"));
    }
    if facts.silences().any(|silence| silence.server == leader && silence.span.meets(window, 0)) {
        return Some(format!("{leader} did not answer its scrapes either"));
    }
    let times = flickers(&facts.isolations, leader)?;
    Some(came_through(leader, times))
}

fn came_through(server: &str, times: usize) -> String {
    format!(
        "{server} lost contact {times} times and recovered each time: the link loses datagrams, but works"
    )
}

/// Returns why a leader was not isolated, if it never lost its majority for long.
fn led_on(facts: &Facts, leader: &str, age_us: u64) -> Option<String> {
    let says = || format!("{leader} never lost contact with a majority for longer than {}", duration(age_us));
    (age_us < facts.election_us).then(says)
}

/// Adds evidence against an isolated leader: only a follower was isolated, or no server.
fn followers(facts: &Facts, argument: &mut Argument) {
    argument.contra(
        DECISIVE,
        match facts.isolations.first() {
            None => "every reachable server had contact with the leader".to_string(),
            Some(cut) => format!("{} was isolated, but did not lose leadership by it", cut.server),
        },
    );
}

/// Collects evidence for and against this cause: a follower is isolated until the end, while leadership is stable.
pub fn server_cut_off(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let has_lost = |cut: &Isolation| {
        facts
            .losses()
            .any(|change| change.from.server == cut.server && change.gap.until_us >= facts.span.from_us)
    };
    // Other systems provide no results of clients, so a long isolation counts even if it is over.
    let matters = |cut: &&Isolation| {
        let is_long = facts.system.is_foreign() && cut.span.us() >= 2 * facts.election_us;
        // If the cluster had no leader at all, the cause is a lost majority, not one isolated follower.
        let middle = cut.span.from_us + cut.span.us() / 2;
        let is_led = !facts.system.is_foreign() || !facts.leaderless.iter().any(|gap| gap.covers(middle));
        (is_long || facts.lasts(cut.span)) && is_led && !is_slow(facts, cut) && !has_lost(cut)
    };
    if flaps(facts) >= FLAPS {
        argument.contra(DECISIVE, "leadership was lost again and again: the links are unstable");
        return argument;
    }
    for cut in facts.isolations.iter().filter(matters) {
        if let Some(remark) = facts.remarks_of(Kind::OtherCluster).find(|remark| remark.server == cut.server)
        {
            argument.contra(DECISIVE, format!("{}: {}", remark.place, remark.says));
        }
        if let Some(times) = flickers(&facts.isolations, &cut.server) {
            argument.contra(DECISIVE, came_through(&cut.server, times));
            continue;
        }
        if facts.lags.iter().any(|lag| lag.server == cut.server) {
            argument.contra(
                DECISIVE,
                format!("{} lagged behind when it had a leader, too: its links are bad", cut.server),
            );
        }
        argument.at(&cut.server);
        argument.pro(
            DECISIVE,
            if facts.lasts(cut.span) {
                format!(
                    "{} has been isolated since {}: {}",
                    cut.server,
                    facts.at(cut.span.from_us),
                    way(facts, cut)
                )
            } else {
                format!("{} was isolated {}: {}", cut.server, facts.span_of(cut.span), way(facts, cut))
            },
        );
    }
    if argument.pro.is_empty() && argument.contra.is_empty() {
        argument.contra(STRONG, "no server is isolated at the end");
    }
    argument
}

fn is_slow(facts: &Facts, cut: &Isolation) -> bool {
    let explains = |took: u64| took / 1000 >= cut.age_ms / 2;
    let disk = facts.disk(&cut.server);
    disk.is_some_and(|disk| disk.slow_in(cut.span, 0).is_some_and(explains) || disk.stalled_in(cut.span, 0))
}

fn way(facts: &Facts, cut: &Isolation) -> String {
    match (cut.is_heard, cut.hears) {
        _ if facts.system.is_foreign() && cut.scrapes == 0 => {
            "by its log, it started one election after the other".into()
        }
        _ if facts.system.is_foreign() => "it had no leader, although its process ran".into(),
        (false, false) => "no messages in either direction".into(),
        (true, false) => "the others received its messages, but it received none".into(),
        (false, true) => "it received messages, but the others received none of its own".into(),
        (true, true) => format!("no messages for {}", duration(cut.age_ms * 1000)),
    }
}

fn quorum_age(facts: &Facts, server: &str, span: Span) -> Option<u64> {
    let own = facts.series.iter().find(|own| own.server == server)?;
    let within = own.answers().filter(|sample| (span.from_us..=span.until_us).contains(&sample.at_us));
    within.filter_map(Sample::quorum_age_us).max()
}

/// Collects evidence for and against this cause: the majority was lost. For longer than an election takes, too few
/// voters were running and connected.
pub fn majority_lost(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    // Without scrapes it is not known which servers were running.
    let has_scrapes = facts.series.iter().any(|own| !own.samples.is_empty());
    let gaps = facts.leaderless.iter().filter(|gap| has_scrapes && gap.us() > facts.election_us);
    // Logs may start before the first scrape.
    for gap in gaps.filter(|gap| gap.until_us > facts.span.from_us) {
        let middle = gap.from_us + gap.us() / 2;
        let voters = facts.voters_at(middle);
        let majority = voters.len() / 2 + 1;
        let silent: Vec<&String> = voters.iter().filter(|voter| is_away(facts, voter, middle)).collect();
        if voters.len() - silent.len() >= majority {
            continue;
        }
        let names: Vec<&str> = silent.iter().map(|server| server.as_str()).collect();
        for server in &names {
            argument.at(server);
        }
        argument.pro(
            DECISIVE,
            format!(
                "no leader {}; at {}, {} of {} voters were down or isolated ({}), and {majority} are needed",
                facts.span_of(*gap),
                facts.at(middle),
                names.len(),
                voters.len(),
                names.join(", ")
            ),
        );
        if facts.lasts(*gap) {
            argument.pro(STRONG, "the majority is still lost");
        }
    }
    if let Some(why) = slow_majority(facts).filter(|_| !argument.pro.is_empty()) {
        argument.contra(DECISIVE, why);
    }
    if argument.pro.is_empty()
        && let Some(gap) = stuck(facts).filter(|gap| hears(facts, *gap) != Some(true))
    {
        let heard = if facts.has_terms { ", and no server received a vote from another" } else { "" };
        let says = format!(
            "no leader {}, although a majority answered and no disk was slow{heard}",
            facts.span_of(gap)
        );
        argument.pro(DECISIVE, says);
        for own in &facts.series {
            argument.at(&own.server);
        }
    }
    if argument.pro.is_empty() {
        argument.contra(
            DECISIVE,
            "a majority of the voters was running and connected whenever there was no leader",
        );
    }
    argument
}

fn is_away(facts: &Facts, server: &str, at_us: u64) -> bool {
    let is_connected = |own: &Series| own.at(at_us)?.peer(server)?.is_connected;
    let is_silent = match facts.series.iter().find(|own| own.server == server) {
        Some(own) => own.at(at_us).is_none(),
        None => !facts.series.iter().filter_map(is_connected).any(|is_connected| is_connected),
    };
    let covers = |cut: &Isolation| cut.span.from_us <= at_us && at_us <= cut.span.until_us;
    let is_alone = |cut: &Isolation| cut.server == server && covers(cut) && !is_slow(facts, cut);
    is_silent || flickers(&facts.isolations, server).is_none() && facts.isolations.iter().any(is_alone)
}

/// Adds evidence of bad links in another system, which does not count lost messages.
fn unstable(facts: &Facts, argument: &mut Argument) {
    let unstable = unexplained(facts);
    if let Some(gap) = stuck(facts).filter(|gap| hears(facts, *gap) == Some(true)) {
        let span = facts.span_of(gap);
        argument
            .pro(DECISIVE, format!("no leader {span}, although a majority answered and some votes arrived"));
        argument.pro(STRONG, "disks were fast, so messages were lost or late");
    }
    let slow = facts.backlog.as_ref().filter(|backlog| backlog.is_overload != Some(true));
    if let Some(backlog @ Backlog { wait_us, span, .. }) = slow {
        let (wait, span) = (duration(*wait_us), facts.span_of(*span));
        argument.pro(backlog.weight(), format!("a write waited about {wait} {span}, although disks were fast and entries were applied quickly"));
    }
    for lag in &facts.lags {
        let Some(cut) = facts.isolations.iter().find(|cut| cut.server == lag.server) else { continue };
        let (server, cut, behind) = (&lag.server, facts.span_of(cut.span), duration(lag.behind_us));
        argument.at(server);
        argument.pro(
            DECISIVE,
            format!("{server} had no leader {cut}, and was up to {behind} behind when it had one"),
        );
    }
    let count = flaps(facts);
    if count >= FLAPS {
        for change in &unstable {
            argument.at(&change.from.server);
        }
        let span = facts.span_of(facts.span);
        argument.pro(
            DECISIVE,
            format!("leadership was lost {count} times {span}, while disks were fast and processes answered"),
        );
    }
}

/// Returns how often leadership was lost in another system, or how often one server lost sight of its leader, without a
/// slow disk or a pause as reason.
pub fn flaps(facts: &Facts) -> usize {
    let has_fast_disks = facts.disks.iter().all(|disk| disk.slow.is_empty());
    let seen = |own: &Series| -> u64 {
        own.pairs().filter_map(|(one, next)| delta(one.leader_changes, next.leader_changes)).sum()
    };
    let running = facts.series.iter().filter(|own| has_fast_disks && own.silences.is_empty());
    let seen = running.map(seen).max().filter(|_| facts.system.is_foreign()).unwrap_or(0);
    unexplained(facts).len().max(usize::try_from(seen).unwrap_or(usize::MAX))
}

/// Number of election timeouts without a leader after which an election should have succeeded.
const STUCK_ELECTIONS: u64 = 4;

/// Returns the longest period in which another system had no leader, although a majority answered with fast disks.
fn stuck(facts: &Facts) -> Option<Span> {
    let is_stuck = |gap: &&Span| {
        let middle = gap.from_us + gap.us() / 2;
        let up = facts.series.iter().filter(|own| own.at(middle).is_some()).count();
        let is_slow = facts.disks.iter().any(|disk| disk.slow_in(**gap, 0).is_some());
        // The return of an isolated server explains several elections.
        let is_return = facts.deposed.iter().any(|own| {
            own.span.meets(**gap, facts.election_us)
                && facts
                    .isolations
                    .iter()
                    .any(|cut| cut.server == own.by && cut.span.us() >= 3 * facts.election_us)
        });
        // Without terms, require a sample of an election: the scrapes may just have missed the leader.
        let is_seen = |own: &Series| own.was(Role::PreCandidate, **gap) || own.was(Role::Candidate, **gap);
        (facts.has_terms || facts.series.iter().any(is_seen))
            && gap.us() >= STUCK_ELECTIONS * facts.election_us
            && up >= facts.majority()
            && !is_slow
            && !is_return
    };
    let gaps = facts.leaderless.iter().filter(|_| facts.system.is_foreign()).filter(is_stuck);
    gaps.copied().max_by_key(|gap| gap.us())
}

/// Returns whether servers received votes of others in a period. `None` without logs.
fn hears(facts: &Facts, span: Span) -> Option<bool> {
    // Skip the first election timeout: messages sent before the period may still arrive then.
    let since_us = span.from_us + facts.election_us;
    let heard = facts.remarks_of(Kind::Heard).filter(|own| (since_us..span.until_us).contains(&own.at_us));
    facts.has_terms.then(|| heard.count() > 0)
}

/// Returns the changes of leadership in another system for which neither a disk nor a process is the reason.
fn unexplained(facts: &Facts) -> Vec<&Change> {
    let is_explained = |change: &&Change| {
        let (leader, window) = (&change.from.server, facts.before(change));
        let disk = facts.disk(leader);
        disk.is_some_and(|disk| disk.slow_in(window, 0).is_some())
            || facts.silences().any(|silence| silence.server == *leader && silence.span.meets(window, 0))
    };
    facts.losses().filter(|_| facts.system.is_foreign()).filter(|change| !is_explained(change)).collect()
}

/// Collects evidence for and against this cause: links lose or delay datagrams, although no server is isolated.
pub fn bad_links(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let worst = facts.links.iter().max_by(|a, b| a.lost.total_cmp(&b.lost));
    let slowest = facts.links.iter().max_by_key(|way| way.worst_us);
    if let Some(Link { from, to, lost, lost_at_us, .. }) = worst.filter(|way| way.lost >= LOST) {
        let weight = if *lost >= LOST_MUCH { DECISIVE } else { STRONG };
        let (percent, at) = ((lost * 100.0).round(), facts.at(*lost_at_us));
        argument.at(from);
        argument
            .pro(weight, format!("{percent} % of the datagrams from {from} to {to} were lost around {at}"));
    }
    // A paused server, or one with a slow disk, answers late however good its links are.
    let is_own = |way: &&Link| {
        let moment =
            Span { from_us: way.worst_at_us.saturating_sub(facts.election_us), until_us: way.worst_at_us };
        ![&way.from, &way.to].into_iter().any(|server| {
            facts
                .disk(server)
                .is_some_and(|disk| disk.slow_in(moment, 0).is_some() || disk.stalled_in(moment, 0))
                || facts.silences().any(|silence| {
                    silence.server == *server
                        && silence.then != Then::Restarted
                        && silence.span.meets(moment, 0)
                })
        })
    };
    if let Some(way) = slowest.filter(|way| way.worst_us >= facts.election_us / 4).filter(is_own) {
        argument.at(&way.from);
        argument.pro(
            if way.worst_us >= facts.election_us { DECISIVE } else { STRONG },
            format!(
                "the round trip from {} to {} took {} at {} (median {})",
                way.to,
                way.from,
                duration(way.worst_us),
                facts.at(way.worst_at_us),
                duration(way.median_us)
            ),
        );
    }
    if facts.system.is_foreign() {
        unstable(facts, &mut argument);
    }
    if argument.pro.is_empty() && facts.system.is_foreign() {
        argument.contra(STRONG, "leadership was not lost again and again");
    } else if argument.pro.is_empty() {
        let (lost, trip) = (worst.map_or(0.0, |way| way.lost * 100.0), slowest.map_or(0, |way| way.worst_us));
        argument.contra(
            STRONG,
            format!("at most {:.0} % of the datagrams were lost on working links, and the longest round trip took {}", lost, duration(trip)),
        );
    } else if facts.losses().next().is_some() {
        argument.pro(STRONG, "there were unplanned changes of leadership");
    }
    argument
}
