//! Evidence from the messages of the table, and what several of them show together.

use std::collections::BTreeSet;
use std::net::SocketAddrV4;

use raftlab_observe::Role;

use super::Assessment;
use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK};
use crate::facts::network::campaigns;
use crate::facts::{Facts, Server, grouped, listed, planned};
use crate::input::logs::log::LogLine;
use crate::input::logs::wording::go_duration_us;
use crate::table::{Cause, REPEATS, Weight};

/// Time for which a cause must have lasted, in microseconds, to be mentioned after its end. Every start has shorter ones.
const EPISODE_US: u64 = 20_000_000;

/// Duration from which on etcd logs an fsync as slow, in microseconds.
const LOGGED_FSYNC_US: u64 = 1_000_000;

/// Returns the evidence of the lines with the messages of a cause that has not ended.
pub fn weigh(cause: &Cause, facts: &Facts) -> Evidence {
    let is_planned = |line: &LogLine| line.is("member-removed") && planned::is_removal(facts, line);
    let mut lines: Vec<&LogLine> = facts
        .current(&cause.name)
        .filter(|line| !is_planned(line))
        .collect();

    let hiccups: u64 = lines
        .iter()
        .filter(|line| is_hiccup(line))
        .map(|line| line.count)
        .sum();
    if hiccups < REPEATS
        && !facts.is_excerpt()
        && lines.iter().all(|line| is_hiccup(line) || is_weak(line))
    {
        lines.retain(|line| is_weak(line));
    }
    of_lines(lines)
}

/// Returns whether healthy servers log such a line now and then: a delay of less than a second, or the request for
/// votes of a server that has just started.
fn is_hiccup(line: &LogLine) -> bool {
    line.is("server-cut-off") || delay_us(line).is_some_and(|us| us < LOGGED_FSYNC_US)
}

fn is_weak(line: &LogLine) -> bool {
    line.rule.message.weight == Weight::Weak
}

/// Returns the delay that a line about a late heartbeat or a slow request reports, in microseconds.
fn delay_us(line: &LogLine) -> Option<u64> {
    go_duration_us(line.value(&["exceeded-duration=", "timeout for ", "took=", "too long ("])?)
}

/// Returns one piece of evidence for each message, the strongest first.
fn of_lines(mut lines: Vec<&LogLine>) -> Evidence {
    lines.sort_by_key(|line| std::ptr::from_ref(line.rule));
    let mut kinds: Vec<_> = lines
        .chunk_by(|one, other| std::ptr::eq(one.rule, other.rule))
        .collect();
    let count = |kind: &[&LogLine]| kind.iter().map(|line| line.count).sum::<u64>();
    let weight = |kind: &[&LogLine]| kind[0].rule.message.weight.of(count(kind));
    kinds.sort_by_key(|kind| -weight(kind));
    let mut evidence = Evidence::default();
    for kind in &kinds {
        // Weaker messages are often about other servers, or name the same one differently.
        evidence.at(kind
            .iter()
            .filter_map(|line| line.at())
            .filter(|_| weight(kind) == weight(kinds[0])));
        let times = if count(kind) > 1 {
            format!(" ({} such lines)", count(kind))
        } else {
            String::new()
        };
        evidence.pro(weight(kind), format!("{}{times}", kind[0].quote));
    }
    evidence
}

/// Describes the causes that the logs show, but that are not named because they have ended.
pub fn earlier(causes: &[Assessment], facts: &Facts) -> Vec<String> {
    let named = causes
        .iter()
        .filter(|cause| cause.is_named() && !facts.is_confirmed());
    let affected: Vec<&String> = named.flat_map(|cause| &cause.evidence.servers).collect();
    let unstated = causes.iter().filter(|cause| !cause.is_stated);
    unstated
        .filter_map(|unstated| ended(unstated.cause, facts, &affected))
        .collect()
}

/// Describes a cause if it has ended. It has not for the servers that are `affected` by a named cause now.
fn ended(cause: &Cause, facts: &Facts, affected: &[&String]) -> Option<String> {
    // A server that is stopped or removed on purpose is missed, and is sealed when it starts.
    let all = || facts.input.lines.iter();
    let topics: &[&str] = match cause.name.as_str() {
        "slow-disk" => &["defragmentation"],
        _ if cause.over.is_empty() => &[],
        _ => &["member-left", "shutdown"],
    };
    let work: Vec<&LogLine> = all()
        .filter(|line| topics.contains(&line.rule.topic))
        .collect();
    let explains = |work: &LogLine, line: &LogLine| match work.rule.topic {
        "defragmentation" => (work.at_us()..work.at_us() + EPISODE_US).contains(&line.at_us()),
        "shutdown" => work.at_us() <= line.at_us(),
        _ => true,
    };
    let is_planned = |line: &LogLine| {
        work.iter()
            .any(|work| work.at() == line.at() && explains(work, line))
    };
    let mut lines: Vec<&LogLine> = all()
        .filter(|line| line.is(&cause.name) && !is_planned(line))
        .collect();

    // Unless the running servers pass their checks, a message that nothing has ended is about the present.
    let present: Vec<_> = facts
        .current(&cause.name)
        .filter(|_| !facts.is_confirmed())
        .map(LogLine::at)
        .collect();
    let is_affected = |line: &LogLine| {
        !cause.over.is_empty() && line.at().is_some_and(|at| affected.contains(&at))
    };
    lines.retain(|line| !present.contains(&line.at()) && !is_affected(line));

    let last = facts.time(lines.last()?.at_us());
    lines.sort_by_key(|line| &line.server);
    // The first line stands for those that were not kept. Two short episodes, such as two starts, are not a long one.
    let is_near =
        |one: &LogLine, next: &LogLine| one.count > 1 || next.at_us() < one.at_us() + EPISODE_US;
    let mut episodes = lines.chunk_by(|one, next| one.server == next.server && is_near(one, next));
    let is_long = episodes.any(|all| all[all.len() - 1].at_us() >= all[0].at_us() + EPISODE_US);
    let name = if cause.name == "majority-lost" {
        why_leaderless(facts, &lines)
    } else {
        &cause.name
    };
    let evidence = of_lines(lines);
    let is_mentioned = evidence.score() >= DECISIVE && (is_long || cause.over.is_empty());
    is_mentioned.then(|| format!("{name}{}, last at {last}", evidence.place()))
}

/// Names the reason for lines about a missing leader. An isolated follower logs the same as the survivor of a majority.
fn why_leaderless(facts: &Facts, lines: &[&LogLine]) -> &'static str {
    // Every start has a few such lines, so only a server that went on complaining counts.
    let latest = lines
        .iter()
        .max_by_key(|line| (line.count > 1, line.at_us()));
    let Some(latest) = latest else {
        return "no leader";
    };
    let of_server = lines.iter().filter(|line| line.server == latest.server);
    let times: Vec<u64> = of_server.map(|line| line.at_us()).collect();
    let during = times[times.len() / 2].saturating_sub(EPISODE_US / 4)
        ..=times[times.len() / 2] + EPISODE_US / 4;

    let is_other = |line: &LogLine| line.server != latest.server && during.contains(&line.at_us());
    let leader = facts
        .leader_at(times[times.len() / 2])
        .filter(|leader| leader.name != latest.server);
    let was_running = |leader: &Server| {
        let mut logged = facts
            .input
            .lines
            .iter()
            .filter(|line| line.server == leader.name);
        logged.any(is_other)
    };

    if leader.is_some_and(was_running) {
        "server-cut-off"
    } else if lines.iter().any(|line| is_other(line)) {
        "majority-lost"
    } else {
        "no leader"
    }
}

/// Returns the peers that Raft's own messages do not reach. A log may know one by its ID and by its address.
fn lost_peers(facts: &Facts) -> Vec<&String> {
    let peers = facts
        .current("server-down")
        .filter_map(|line| line.peer.as_ref());
    let kinds =
        grouped(peers.map(|peer| (peer.contains(':') || facts.server(peer).is_some(), peer)));
    kinds
        .into_iter()
        .max_by_key(|(is_named, peers)| (peers.len(), *is_named))
        .unwrap_or_default()
        .1
}

fn is_leaderless(facts: &Facts) -> bool {
    facts.current("majority-lost").next().is_some() && leader(facts).is_none()
}

/// Returns evidence that there is a leader, although some server has none.
fn leader(facts: &Facts) -> Option<String> {
    let complaints = || facts.current("majority-lost");
    let since_us = complaints()
        .map(LogLine::at_us)
        .max()
        .unwrap_or(0)
        .saturating_sub(2 * facts.election_us);
    let running = facts
        .input
        .logs
        .iter()
        .filter(|log| log.last.at_us >= since_us && log.fatal.is_none());
    let mut with_leader = running.filter(|log| complaints().all(|line| line.server != log.server));
    let logged = with_leader.find(|log| {
        log.role_changes
            .back()
            .is_some_and(|last| last.role == Role::Leader)
    });
    let scraped = facts
        .leader_at(facts.span.until_us)
        .map(|leader| &leader.name);
    let leader = if facts.has_scrapes() {
        scraped
    } else {
        logged.map(|log| &log.server)
    };
    let refusal = facts
        .current("server-cut-off")
        .next()
        .map(|line| line.quote.to_string());
    leader.map(|leader| format!("{leader} leads")).or(refusal)
}

/// Rules out a lost majority if a server leads. Otherwise adds the peers that are missing.
pub fn majority_lost(facts: &Facts, evidence: &mut Evidence) {
    let lost = lost_peers(facts);
    if let Some(why) = leader(facts) {
        evidence.contra(evidence.score(), format!("there is a leader: {why}"));
    } else if !lost.is_empty() && !evidence.pro.is_empty() {
        evidence.servers.clear();
        evidence.at(&lost).pro(
            STRONG,
            format!("there is no leader, and no contact with {}", listed(&lost)),
        );
    }
}

/// Rules out a single server that is down if there is no leader: then the majority is lost.
pub fn server_down(facts: &Facts, evidence: &mut Evidence) {
    if is_leaderless(facts) {
        evidence.contra(evidence.score(), "there is no leader at the end");
    }
}

/// Rules out a cluster that was never founded if a server leads. Adds a server that waits for the founders, has no
/// leader, and shows no sign that it ever had voters.
pub fn not_bootstrapped(facts: &Facts, evidence: &mut Evidence) {
    if let Some(why) = leader(facts) {
        return evidence.contra(evidence.score(), format!("there is a leader: {why}"));
    }

    let signs = ["founded", "configuration", "has-leader", "server-down"];
    let has_voters = signs
        .into_iter()
        .any(|topic| facts.lines(topic).next().is_some())
        || facts
            .input
            .role_changes
            .iter()
            .any(|change| change.role != Role::Follower);
    let waiting = facts
        .lines("expects-founders")
        .next()
        .filter(|_| is_leaderless(facts) && !has_voters);
    if let Some(line) = waiting {
        let text = format!(
            "{}; there is no leader, and no line shows that there ever were voters",
            line.quote
        );
        evidence.at([&line.server]).pro(DECISIVE, text);
    }
}

/// Doubts a slow disk if heartbeats were late by seconds: the server would have logged an fsync that took so long.
pub fn slow_disk(facts: &Facts, evidence: &mut Evidence) {
    let was_paused = facts
        .lines("late-heartbeat")
        .filter_map(delay_us)
        .any(|us| us >= LOGGED_FSYNC_US);
    if was_paused && facts.lines("slow-fsync").next().is_none() && evidence.score() > STRONG {
        evidence.contra(
            evidence.score() - STRONG,
            "no fsync is logged as slow: the process may have been paused",
        );
    }
}

/// Adds the voters on loopback that a server with a routable address cannot reach.
pub fn address_unusable(facts: &Facts, evidence: &mut Evidence) {
    for line in facts.current("server-down") {
        let Some(peer) = line.peer.as_ref().filter(|peer| peer.starts_with("127.")) else {
            continue;
        };
        let logs = facts
            .input
            .logs
            .iter()
            .filter(|log| log.server == line.server);
        let mut addresses =
            logs.filter_map(|log| log.role_changes.back()?.server.parse::<SocketAddrV4>().ok());
        let routable =
            addresses.find(|address| !address.ip().is_loopback() && !address.ip().is_unspecified());
        if let Some(address) = routable {
            let text = format!(
                "{} is at {address}, but has a voter on loopback: {}",
                line.server, line.quote
            );
            return evidence.at([peer]).pro(DECISIVE, text);
        }
    }
}

/// Adds the servers that start elections while another one leads.
pub fn server_cut_off(facts: &Facts, evidence: &mut Evidence) {
    let lines = || {
        facts
            .current("server-down")
            .chain(facts.current("server-cut-off"))
    };
    let is_missed = |server: &&Server| lines().any(|line| line.at() == Some(&server.name));
    let is_lost = |server: &&Server| {
        server
            .role_changes
            .last()
            .is_some_and(|last| campaigns(last.role))
    };
    if let Some((server, why)) = facts
        .servers
        .iter()
        .filter(is_lost)
        .find(is_missed)
        .zip(leader(facts))
    {
        evidence.at([server]).pro(
            DECISIVE,
            format!("{server} starts elections, but there is a leader: {why}"),
        );
    }
}

/// Doubts a firewall if a cluster that once worked has lost several machines: they are more often off or gone.
pub fn unreachable(facts: &Facts, evidence: &mut Evidence) {
    let is_new = facts.lines("new-cluster").next().is_some();
    if evidence.score() >= DECISIVE
        && lost_peers(facts).len() > 1
        && is_leaderless(facts)
        && !is_new
    {
        evidence.contra(
            evidence.score() - STRONG,
            "several machines are missing: they may be off or gone",
        );
    }
}

/// Adds the servers without a leader whose own address is not among the voters that they have stored, or is on loopback
/// while the voters that they miss are not.
pub fn address_changed(facts: &Facts, evidence: &mut Evidence) {
    let is_local = |address: &str| address.starts_with("127.");
    let lost = lost_peers(facts)
        .into_iter()
        .find(|peer| peer.contains('.') && !is_local(peer));
    for log in facts.input.logs.iter().filter(|_| is_leaderless(facts)) {
        // Vault calls itself by its ID, or by the address on which it listens.
        let own = log
            .role_changes
            .back()
            .map(|last| &last.server)
            .filter(|own| own.parse::<SocketAddrV4>().is_ok());
        let Some(own) = own.filter(|own| !own.starts_with("0.")) else {
            continue;
        };
        let stored = facts
            .lines("configuration")
            .filter(|line| line.server == log.server)
            .last();
        let without =
            stored.filter(|line| !line.quote.text.contains(own) && !line.quote.text.contains('…'));
        let other = lost
            .filter(|_| is_local(own))
            .map(|peer| format!("it waits for {peer}"));
        if let Some(why) = without.map(|line| line.quote.to_string()).or(other) {
            evidence
                .at([&log.server])
                .pro(DECISIVE, format!("{} is at {own}, but {why}", log.server));
        }
    }
}

/// Returns the voters that a pasted list of servers lacks, if there are any, and the number of all voters.
fn unlisted_voters(facts: &Facts) -> Option<(Vec<&str>, usize)> {
    let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.to_string());
    let rows = facts.lines("server-listed");
    let hosts: Vec<String> = rows
        .filter_map(|row| host(row.quote.text.split_whitespace().nth(1)?))
        .collect();

    let configuration = &facts.lines("configuration").last()?.quote.text;
    let members = configuration
        .split('{')
        .filter(|member| member.starts_with("Suffrage:Voter"));
    let voters: Vec<&str> = members
        .filter_map(|voter| voter.split_once("Address:")?.1.split('}').next())
        .collect();

    let is_unlisted = |voter: &&str| host(voter).is_some_and(|host| !hosts.contains(&host));
    let unlisted: Vec<&str> = voters.iter().copied().filter(is_unlisted).collect();
    (!hosts.is_empty() && !unlisted.is_empty()).then_some((unlisted, voters.len()))
}

/// Compares the voters that cannot be reached with the servers that gossip knows.
pub fn stale_voters(facts: &Facts, evidence: &mut Evidence) {
    let seen: BTreeSet<&String> = facts.lines("peer-seen").filter_map(LogLine::at).collect();
    let lost: Vec<&String> = lost_peers(facts)
        .into_iter()
        .filter(|peer| peer.contains(':'))
        .collect();
    let stale: Vec<_> = lost.iter().filter(|peer| !seen.contains(**peer)).collect();
    if facts
        .input
        .checks
        .as_ref()
        .is_some_and(|checks| checks.has_members)
    {
        // The running cluster has said which members it misses.
        *evidence = Evidence::default();
    } else if let Some((unlisted, voters)) = unlisted_voters(facts) {
        let text = format!(
            "of {voters} voters, {} are not in the list of servers",
            listed(&unlisted)
        );
        evidence.at(unlisted).pro(DECISIVE, text);
    } else if seen.len() > 1 && !stale.is_empty() {
        let text = format!(
            "Raft waits for {}, but the servers that run are {}",
            listed(&stale),
            listed(seen)
        );
        evidence.at(stale).pro(DECISIVE, text);
    } else if stale.is_empty() && !lost.is_empty() {
        evidence.contra(
            STRONG,
            format!("gossip has found {} at that address", listed(lost)),
        );
    }
}

/// Lets the members' hashes overrule the logs, and finds a member that has ended or was stopped because its data differs.
pub fn data_differs(facts: &Facts, evidence: &mut Evidence) {
    let cluster = &facts.input.cluster;
    if cluster.agrees() {
        *evidence = Evidence::default();
        return;
    }

    // Such a member cannot be asked for its hash. It is the odd one only if all the others agree.
    let suspects: Vec<_> = cluster
        .listed()
        .filter(|member| member.has_good_data != Some(true))
        .collect();
    let [suspect] = suspects.as_slice() else {
        return;
    };
    // A member that has never started has its ID for a name, and no data.
    if suspect.is_active() || suspect.id.as_ref() == Some(&suspect.name) {
        return;
    }

    let name = &suspect.name;
    if facts
        .current("data-differs")
        .any(|line| line.server == suspect.alias && is_last_word(facts, line))
    {
        let text =
            format!("{name} ended with this message, and all other members have the same hash");
        evidence.at([&suspect.alias]).pro(STRONG, text);
    } else if cluster.has_corrupt_alarm {
        let text = format!("{name} does not run, and all other members have the same hash");
        evidence.at([&suspect.alias]).pro(WEAK, text);
    }
}

/// Returns whether a line is the last fatal one of its server.
pub fn is_last_word(facts: &Facts, line: &LogLine) -> bool {
    let mut logs = facts
        .input
        .logs
        .iter()
        .filter(|log| log.server == line.server);
    logs.any(|log| {
        log.fatal
            .as_ref()
            .is_some_and(|fatal| fatal.moment == line.quote.moment)
    })
}
