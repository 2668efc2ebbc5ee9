//! Evidence from the messages of the table, and what several of them show together.

use std::collections::BTreeSet;
use std::net::SocketAddrV4;

use raftlab_observe::Role;

use super::Assessment;
use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK};
use crate::facts::network::campaigns;
use crate::facts::{Facts, ServerFacts, grouped, listed, planned};
use crate::input::logs::log::LogLine;
use crate::input::logs::wording::go_duration_us;
use crate::names::{CauseName, LogEvent};
use crate::table::{Cause, REPEATS, Weight};

/// Time for which a cause must have lasted, in microseconds, to be mentioned after its end. Shorter episodes occur at
/// every start of a server.
const EPISODE_US: u64 = 20_000_000;

/// Shortest fsync that etcd logs as slow, in microseconds.
const LOGGED_FSYNC_US: u64 = 1_000_000;

/// Returns the evidence that the logs have for a cause. Lines about an episode that has ended do not count.
pub fn weigh(cause: &Cause, facts: &Facts) -> Evidence {
    let is_planned =
        |line: &LogLine| line.is(CauseName::MemberRemoved) && planned::is_removal(facts, line);
    let mut lines: Vec<&LogLine> = facts
        .current(cause.name)
        .filter(|line| !is_planned(line))
        .collect();

    // A few hiccups prove nothing, unless a person has picked them out or a stronger message backs them.
    let hiccups: u64 = lines
        .iter()
        .filter(|line| is_hiccup(line))
        .map(|line| line.count)
        .sum();
    let has_nothing_stronger = lines.iter().all(|line| is_hiccup(line) || is_weak(line));
    if hiccups < REPEATS && has_nothing_stronger && !facts.is_excerpt() {
        lines.retain(|line| is_weak(line));
    }
    of_lines(lines)
}

/// Returns whether healthy servers log such a line now and then: a delay of less than a second, or the request for
/// votes of a server that has just started.
fn is_hiccup(line: &LogLine) -> bool {
    line.is(CauseName::ServerCutOff) || delay_us(line).is_some_and(|us| us < LOGGED_FSYNC_US)
}

fn is_weak(line: &LogLine) -> bool {
    line.matcher.message.weight == Weight::Weak
}

/// Returns the delay that a line about a late heartbeat or a slow request reports, in microseconds.
fn delay_us(line: &LogLine) -> Option<u64> {
    go_duration_us(line.value(&["exceeded-duration=", "timeout for ", "took=", "too long ("])?)
}

/// Returns one piece of evidence for each message, the strongest first.
fn of_lines(mut lines: Vec<&LogLine>) -> Evidence {
    // Group the lines by their message. The addresses of the matchers have the order of the table.
    lines.sort_by_key(|line| std::ptr::from_ref(line.matcher));
    let mut groups: Vec<_> = lines
        .chunk_by(|line, next| std::ptr::eq(line.matcher, next.matcher))
        .collect();

    let count = |group: &[&LogLine]| group.iter().map(|line| line.count).sum::<u64>();
    let weight = |group: &[&LogLine]| group[0].matcher.message.weight.of(count(group));
    groups.sort_by_key(|group| -weight(group));

    let mut evidence = Evidence::default();
    for group in &groups {
        // Only the strongest messages decide which servers are affected. Weaker ones are often about other servers, or
        // have another name for the same server.
        if weight(group) == weight(groups[0]) {
            evidence.at(group.iter().filter_map(|line| line.at()));
        }

        let quote = &group[0].quote;
        let text = match count(group) {
            0 | 1 => quote.to_string(),
            times => format!("{quote} ({times} such lines)"),
        };
        evidence.pro(weight(group), text);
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
        .filter_map(|unstated| describe_ended(unstated.cause, facts, &affected))
        .collect()
}

/// Describes a past episode of a cause, if the logs show one with decisive evidence. `affected` lists the servers that
/// a named cause affects now, at which the episode may still be going on.
fn describe_ended(cause: &Cause, facts: &Facts, affected: &[&String]) -> Option<String> {
    let mut lines = unplanned_lines(cause, facts);

    // Unless the cluster is confirmed to be healthy, leave out the servers at which the cause is still current.
    if !facts.is_confirmed() {
        let present: Vec<_> = facts.current(cause.name).map(LogLine::at).collect();
        lines.retain(|line| !present.contains(&line.at()));
    }
    // `cause.over` lists the events that end a cause. Only a cause that has such events gets this filter, and the
    // minimum duration below.
    if !cause.over.is_empty() {
        lines.retain(|line| line.at().is_none_or(|server| !affected.contains(&server)));
    }

    let last_time = facts.time(lines.last()?.at_us());
    lines.sort_by_key(|line| &line.server);
    if !cause.over.is_empty() && !has_long_episode(&lines) {
        return None;
    }

    let name = if cause.name == CauseName::MajorityLost {
        why_leaderless(facts, &lines).map_or("no leader", CauseName::as_str)
    } else {
        cause.name.as_str()
    };
    let evidence = of_lines(lines);
    (evidence.score() >= DECISIVE)
        .then(|| format!("{name}{}, last at {last_time}", evidence.place()))
}

/// Returns all lines with the messages of a cause, except those that planned work on the same server explains.
fn unplanned_lines<'a>(cause: &Cause, facts: &'a Facts) -> Vec<&'a LogLine> {
    // Choose the kinds of planned work that can explain the messages. A defragmentation looks like a slow disk. A
    // server that is stopped or removed on purpose is reported as missing by its peers, and Vault is sealed when it
    // starts again.
    let excuses: &[LogEvent] = if cause.name == CauseName::SlowDisk {
        &[LogEvent::Defragmentation]
    } else if cause.over.is_empty() {
        &[]
    } else {
        &[LogEvent::MemberLeft, LogEvent::Shutdown]
    };
    let lines = &facts.input.lines;
    let planned_work: Vec<&LogLine> = lines
        .iter()
        .filter(|line| excuses.iter().any(|event| line.is(*event)))
        .collect();

    let fits_in_time = |work: &LogLine, line: &LogLine| {
        if work.is(LogEvent::Defragmentation) {
            (work.at_us()..work.at_us() + EPISODE_US).contains(&line.at_us())
        } else {
            work.is(LogEvent::MemberLeft) || work.at_us() <= line.at_us()
        }
    };
    let is_planned = |line: &LogLine| {
        planned_work
            .iter()
            .any(|work| work.at() == line.at() && fits_in_time(work, line))
    };
    lines
        .iter()
        .filter(|line| line.is(cause.name) && !is_planned(line))
        .collect()
}

/// Returns whether a server kept logging for a long time. The lines must be ordered by server, and then by time.
///
/// Two short episodes, such as two starts, are not a long one.
fn has_long_episode(lines: &[&LogLine]) -> bool {
    let mut episodes = lines.chunk_by(|line, next| {
        // A count above 1 means that the lines after this one were not kept, so the gap to the next line is not real.
        let is_near = line.count > 1 || next.at_us() < line.at_us() + EPISODE_US;
        line.server == next.server && is_near
    });
    episodes.any(|episode| episode[episode.len() - 1].at_us() >= episode[0].at_us() + EPISODE_US)
}

/// Returns whether complaints about a missing leader were caused by an isolated server or by a lost majority. The
/// complaints are the same in both cases, so the logs of the other servers decide. `None` if they do not show it.
fn why_leaderless(facts: &Facts, lines: &[&LogLine]) -> Option<CauseName> {
    // Every start has a few such lines, so only a server that went on complaining counts.
    let latest = lines
        .iter()
        .max_by_key(|line| (line.count > 1, line.at_us()))?;
    let complainer = &latest.server;
    let times: Vec<u64> = lines
        .iter()
        .filter(|line| line.server == *complainer)
        .map(|line| line.at_us())
        .collect();

    // See what the other servers logged in the middle of these complaints.
    let middle_us = times[times.len() / 2];
    let during = middle_us.saturating_sub(EPISODE_US / 4)..=middle_us + EPISODE_US / 4;
    let is_witness = |line: &LogLine| line.server != *complainer && during.contains(&line.at_us());
    let was_running = |leader: &ServerFacts| {
        facts
            .input
            .lines
            .iter()
            .any(|line| line.server == leader.name && is_witness(line))
    };

    if facts.leader_at(middle_us).is_some_and(was_running) {
        Some(CauseName::ServerCutOff)
    } else if lines.iter().any(|line| is_witness(line)) {
        Some(CauseName::MajorityLost)
    } else {
        None
    }
}

/// Returns the peers that Raft's own messages do not reach. A log may know one by its ID and by its address.
fn lost_peers(facts: &Facts) -> Vec<&String> {
    let peers = facts
        .current(CauseName::ServerDown)
        .filter_map(|line| line.peer.as_ref());

    // A peer would count twice if both its ID and its address were returned. So split the peers into those with a name
    // or address and those with only an ID, and return the larger group.
    let is_named = |peer: &str| peer.contains(':') || facts.server(peer).is_some();
    let groups = grouped(peers.map(|peer| (is_named(peer), peer)));
    let largest = groups
        .into_iter()
        .max_by_key(|(are_named, peers)| (peers.len(), *are_named));
    largest.map(|(_, peers)| peers).unwrap_or_default()
}

fn is_leaderless(facts: &Facts) -> bool {
    facts.current(CauseName::MajorityLost).next().is_some() && sign_of_leader(facts).is_none()
}

/// Returns a phrase with the evidence that the cluster has a leader, or `None` if there is no such evidence.
fn sign_of_leader(facts: &Facts) -> Option<String> {
    let leader = if facts.has_scrapes() {
        facts
            .leader_at(facts.span.until_us)
            .map(|leader| &leader.name)
    } else {
        logged_leader(facts)
    };
    if let Some(leader) = leader {
        return Some(format!("{leader} leads"));
    }

    // A server that refuses its vote because it has a leader also shows that there is one.
    let refusal = facts.current(CauseName::ServerCutOff).next()?;
    Some(refusal.quote.to_string())
}

/// Returns a server that leads according to its own log, and still ran when the others last missed a leader.
fn logged_leader(facts: &Facts) -> Option<&String> {
    let complaints = || facts.current(CauseName::MajorityLost);
    let last_complaint_us = complaints().map(LogLine::at_us).max().unwrap_or(0);
    let since_us = last_complaint_us.saturating_sub(2 * facts.election_us);

    let log = facts.input.logs.iter().find(|log| {
        let is_running = log.last.at_us >= since_us && log.fatal.is_none();
        let last_role = log.role_changes.back().map(|change| change.role);
        is_running
            && last_role == Some(Role::Leader)
            && complaints().all(|line| line.server != log.server)
    })?;
    Some(&log.server)
}

/// Rules out a lost majority if a server leads. Otherwise adds the peers that are missing.
pub fn majority_lost(facts: &Facts, evidence: &mut Evidence) {
    let lost = lost_peers(facts);
    if let Some(why) = sign_of_leader(facts) {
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
    if let Some(why) = sign_of_leader(facts) {
        return evidence.contra(evidence.score(), format!("there is a leader: {why}"));
    }

    let role_changes = &facts.input.role_changes;
    let had_voters = facts.has_line(LogEvent::Founded)
        || facts.has_line(LogEvent::Configuration)
        || facts.has_line(LogEvent::HasLeader)
        || facts.has_line(CauseName::ServerDown)
        || role_changes
            .iter()
            .any(|change| change.role != Role::Follower);
    if had_voters || !is_leaderless(facts) {
        return;
    }

    if let Some(line) = facts.lines(LogEvent::ExpectsFounders).next() {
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
        .lines(LogEvent::LateHeartbeat)
        .filter_map(delay_us)
        .any(|us| us >= LOGGED_FSYNC_US);
    if was_paused && !facts.has_line(LogEvent::SlowFsync) && evidence.score() > STRONG {
        evidence.contra(
            evidence.score() - STRONG,
            "no fsync is logged as slow: the process may have been paused",
        );
    }
}

/// Adds the voters on loopback that a server with a routable address cannot reach.
pub fn address_unusable(facts: &Facts, evidence: &mut Evidence) {
    for line in facts.current(CauseName::ServerDown) {
        let Some(peer) = line.peer.as_ref().filter(|peer| peer.starts_with("127.")) else {
            continue;
        };

        // Find the server's own address. hashicorp/raft logs it with every change of role.
        let mut addresses = facts
            .logs_of(&line.server)
            .filter_map(|log| log.role_changes.back()?.server.parse::<SocketAddrV4>().ok());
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
    let Some(why) = sign_of_leader(facts) else {
        return;
    };

    let is_campaigning = |server: &ServerFacts| {
        server
            .role_changes
            .last()
            .is_some_and(|change| campaigns(change.role))
    };
    let is_missed = |server: &ServerFacts| {
        let mut lines = facts
            .current(CauseName::ServerDown)
            .chain(facts.current(CauseName::ServerCutOff));
        lines.any(|line| line.at() == Some(&server.name))
    };

    let mut servers = facts.servers.iter();
    if let Some(server) = servers.find(|server| is_campaigning(server) && is_missed(server)) {
        let text = format!("{server} starts elections, but there is a leader: {why}");
        evidence.at([server]).pro(DECISIVE, text);
    }
}

/// Doubts a firewall if a cluster that once worked has lost several machines: they are more often off or gone.
pub fn unreachable(facts: &Facts, evidence: &mut Evidence) {
    let is_new = facts.has_line(LogEvent::NewCluster);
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
    if !is_leaderless(facts) {
        return;
    }
    let is_loopback = |address: &str| address.starts_with("127.");
    let remote_peer = lost_peers(facts)
        .into_iter()
        .find(|peer| peer.contains('.') && !is_loopback(peer));

    for log in &facts.input.logs {
        // The log may name its own server by an ID, as Vault does, or by the wildcard address on which it listens.
        // Neither can be compared with the addresses of the voters, so such a log is skipped.
        let Some(address) = log.role_changes.back().map(|change| &change.server) else {
            continue;
        };
        if address.parse::<SocketAddrV4>().is_err() || address.starts_with("0.") {
            continue;
        }

        let last_configuration = facts
            .lines(LogEvent::Configuration)
            .filter(|line| line.server == log.server)
            .last();
        // A line that was shortened with `…` proves nothing, because the address may have been cut out.
        let lacks_address = |text: &str| !text.contains(address) && !text.contains('…');
        let why = match (last_configuration, remote_peer) {
            (Some(line), _) if lacks_address(&line.quote.text) => line.quote.to_string(),
            (_, Some(peer)) if is_loopback(address) => format!("it waits for {peer}"),
            _ => continue,
        };

        let text = format!("{} is at {address}, but {why}", log.server);
        evidence.at([&log.server]).pro(DECISIVE, text);
    }
}

/// Returns the voters that a pasted list of servers lacks, if there are any, and the number of all voters.
fn unlisted_voters(facts: &Facts) -> Option<(Vec<&str>, usize)> {
    let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.to_string());
    // In the pasted list, a server's address is in the second column.
    let rows = facts.lines(LogEvent::ServerListed);
    let hosts: Vec<String> = rows
        .filter_map(|row| host(row.quote.text.split_whitespace().nth(1)?))
        .collect();

    // In the logged configuration, a voter looks like `{Suffrage:Voter ID:… Address:…}`.
    let configuration = &facts.lines(LogEvent::Configuration).last()?.quote.text;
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
    // If the running cluster has listed its members, that list is better evidence than the logs, so discard theirs.
    if facts.input.has_member_list() {
        *evidence = Evidence::default();
        return;
    }

    if let Some((unlisted, voters)) = unlisted_voters(facts) {
        let names = listed(&unlisted);
        let text = format!("of {voters} voters, {names} are not in the list of servers");
        return evidence.at(unlisted).pro(DECISIVE, text);
    }

    let seen: BTreeSet<&String> = facts
        .lines(LogEvent::PeerSeen)
        .filter_map(LogLine::at)
        .collect();
    let mut lost_addresses = lost_peers(facts);
    lost_addresses.retain(|peer| peer.contains(':'));
    let stale: Vec<_> = lost_addresses
        .iter()
        .filter(|peer| !seen.contains(**peer))
        .collect();

    if seen.len() > 1 && !stale.is_empty() {
        let text = format!(
            "Raft waits for {}, but the servers that run are {}",
            listed(&stale),
            listed(seen)
        );
        evidence.at(stale).pro(DECISIVE, text);
    } else if stale.is_empty() && !lost_addresses.is_empty() {
        let text = format!(
            "gossip has found {} at that address",
            listed(lost_addresses)
        );
        evidence.contra(STRONG, text);
    }
}

/// Adjusts the evidence from logs that the members' data differs. Discards it if all hashes agree. Otherwise looks for
/// a member that has ended, or was stopped, because its data differs.
pub fn data_differs(facts: &Facts, evidence: &mut Evidence) {
    let cluster = &facts.input.cluster;
    if cluster.agrees() {
        *evidence = Evidence::default();
        return;
    }

    // A member that does not run cannot be asked for its hash. It can be blamed only if all the others have good data.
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
        .current(CauseName::DataDiffers)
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
    facts
        .logs_of(&line.server)
        .filter_map(|log| log.fatal.as_ref())
        .any(|fatal| fatal.moment == line.quote.moment)
}
