//! Causes: membership, and followers that cannot catch up.

use std::collections::BTreeSet;

use raftlab_observe::Sample;
use raftlab_units::format::duration;

use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK};
use crate::facts::leaders::Reason;
use crate::facts::members::{committed, concurrent_leaders, conflicts};
use crate::facts::server::{Server, Silence};
use crate::facts::{Facts, grouped, listed};

/// Examines whether a membership change bypassed the log: servers have different voters at the same index.
pub fn bypassed(facts: &Facts, evidence: &mut Evidence) {
    let conflicts = conflicts(facts);
    if let Some(first) = conflicts.first() {
        let sides =
            listed(first.map(|side| format!("{} has {{{}}}", side.server, listed(voters(side)))));
        let (time, index) = (
            facts.time(first[0].at_us),
            first[0].config_index.unwrap_or(0),
        );
        evidence.at(conflicts.iter().flatten().map(|side| &side.server));
        evidence.pro(
            DECISIVE,
            format!("at {time}, the voters of log index {index} differ: {sides}"),
        );
    } else if facts.sees_peers {
        evidence.contra(
            DECISIVE,
            "all servers have the same voters at the same index",
        );
    } else {
        leads_alone(facts, evidence);
    }
    let mut sides = conflicts.iter().map(|sides| sides.map(voters));
    if sides.any(|[one, other]| one.len() / 2 + other.len() / 2 + 2 <= one.union(&other).count()) {
        evidence.pro(
            STRONG,
            "both sides can form a majority without a common server",
        );
    }
    for (both, span) in concurrent_leaders(facts) {
        let [one, other] = both.map(|led| {
            format!(
                "{} committed {}",
                facts.leader(led),
                committed(facts, led, span)
            )
        });
        evidence.pro(
            DECISIVE,
            format!(
                "two servers led {}: {one} entries, and {other}",
                facts.period(span)
            ),
        );
    }
}

fn voters(sample: &Sample) -> BTreeSet<&String> {
    sample.voters.iter().flatten().collect()
}

/// Adds evidence that a server left the cluster with its data, and went on alone, if the voters are not known.
fn leads_alone(facts: &Facts, evidence: &mut Evidence) {
    // Servers that were removed in the regular way are silent, too.
    if facts.lines("member-left").next().is_some() {
        return evidence.contra(STRONG, "members were removed in the regular way");
    }
    // A leader needs a majority, unless it does not count the others anymore.
    for led in facts
        .leaderships
        .iter()
        .filter(|led| facts.is_ongoing(led.span))
    {
        let (Some(leader), end_us) = (facts.server(&led.server), led.span.until_us) else {
            continue;
        };
        let is_long = |gone: &Silence| {
            facts.is_ongoing(gone.span) && gone.span.from_us + 3 * facts.election_us <= end_us
        };
        let gone: Vec<&Server> = facts
            .others(leader)
            .filter(|other| other.answers().next().is_some() && other.silences.iter().any(is_long))
            .collect();
        if gone.len() >= facts.majority() {
            let text = format!(
                "{leader} leads without {}, a majority: it does not count them as members",
                listed(gone)
            );
            evidence.at([leader]).pro(DECISIVE, text);
            let commit = |at_us| leader.at(at_us)?.commit;
            if commit(end_us) > commit(end_us.saturating_sub(facts.election_us * 2)) {
                evidence.pro(DECISIVE, format!("{leader} still commits entries"));
            }
        }
    }
    evidence.otherwise(STRONG, "no server leads without a majority");
}

/// Finds out which server belongs to another cluster: all of them complain about each other.
pub fn other_cluster(facts: &Facts, evidence: &mut Evidence) {
    evidence.servers.clear();
    let labels = ["local-member-cluster-id=", "local=", "want "];
    let own = facts
        .current("other-cluster")
        .filter_map(|line| Some((line.value(&labels)?, &line.server)));
    // The most common ID counts as the right one.
    let mut clusters = grouped(own);
    clusters.sort_by_key(|(_, servers)| servers.len());
    if let [(cluster, servers), .., (usual, _)] = clusters.as_slice() {
        let text = format!(
            "{} has the cluster ID {cluster}, the others have {usual}",
            listed(servers)
        );
        evidence.at(servers).pro(DECISIVE, text);
    }
}

/// Examines whether a follower cannot catch up.
pub fn follower_behind(facts: &Facts, evidence: &mut Evidence) {
    for (server, lag) in facts.each(|server| &server.lags) {
        let (behind, period) = (duration(lag.behind_us), facts.period(lag.span));
        let text = format!(
            "{server} had a leader, but was up to {behind} and {} entries behind {period}",
            lag.entries
        );
        evidence.at([server]).pro(DECISIVE, text);
        if let Some(how) = server.disk.blocked_in(lag.span) {
            evidence.contra(DECISIVE, format!("{server} waited for its disk ({how})"));
        }
        if !server.isolations.is_empty() {
            evidence.contra(
                DECISIVE,
                format!("{server} lost its leader, too: its links are bad"),
            );
        }
        if server.silence_in(lag.span).is_some() {
            evidence.contra(DECISIVE, format!("{server} did not answer for a while"));
        }
    }
    evidence.otherwise(
        STRONG,
        "every follower with a leader had its latest entries",
    );
}

/// Examines whether the leader was removed. It steps down when the change is committed (dissertation 4.2.2), without
/// telling another server to take over. So the others wait for their election timeouts, and clients wait too.
pub fn leader_removed(facts: &Facts, evidence: &mut Evidence) {
    let removals = || {
        facts
            .changes
            .iter()
            .filter(|change| change.reason == Reason::Removed)
    };
    for change in removals().filter(|change| facts.idle_in(change.gap) > 0) {
        let (leader, period, idle) = (
            facts.leader(&change.from),
            facts.period(change.gap),
            facts.idle_in(change.gap),
        );
        let text = format!(
            "{leader} was removed; no leader {period}, and no successful operation for {idle} s"
        );
        evidence.at([&change.from.server]).pro(DECISIVE, text);
        if change.gap.us() >= facts.election_us {
            evidence.pro(
                STRONG,
                format!(
                    "{} started its election only after the election timeout",
                    change.to.server
                ),
            );
        }
    }
    if let Some(change) = removals().next() {
        evidence.otherwise(
            WEAK,
            format!(
                "{} was removed, but clients hardly waited",
                change.from.server
            ),
        );
    }
    evidence.otherwise(DECISIVE, "no leader was removed");
}
