//! Causes: membership, and followers that cannot catch up.

use std::collections::BTreeSet;

use raftlab_common::format::duration;
use raftlab_monitoring::Sample;

use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK};
use crate::facts::leaders::Reason;
use crate::facts::members::{committed, concurrent_leaders, conflicts};
use crate::facts::server::{ServerFacts, Silence};
use crate::facts::{Facts, listed};

/// Examines whether a membership change bypassed the log: servers have different voters at the same index.
pub fn bypassed(facts: &Facts, evidence: &mut Evidence) {
    let conflicts = conflicts(facts);
    if let Some(first) = conflicts.first() {
        let describe = |side: &Sample| format!("{} has {{{}}}", side.server, listed(voters(side)));
        let sides = listed(first.map(describe));
        let time = facts.time(first[0].at_us);
        let index = first[0].config_index.unwrap_or(0);
        let text = format!("at {time}, the voters of log index {index} differ: {sides}");
        let servers = conflicts.iter().flatten().map(|side| &side.server);
        evidence.at(servers).pro(DECISIVE, text);
    } else if facts.sees_peers {
        evidence.contra(
            DECISIVE,
            "all servers have the same voters at the same index",
        );
    } else {
        leads_alone(facts, evidence);
    }

    // The danger is a split brain. First see whether one was possible, and then whether it happened.
    if conflicts.iter().copied().any(have_disjoint_majorities) {
        evidence.pro(
            STRONG,
            "both sides can form a majority without a common server",
        );
    }
    for (leaderships, span) in concurrent_leaders(facts) {
        let [first, second] = leaderships.map(|leadership| {
            let entries = committed(facts, leadership, span);
            format!("{} committed {entries}", facts.leader(leadership))
        });
        let period = facts.period(span);
        let text = format!("two servers led {period}: {first} entries, and {second}");
        evidence.pro(DECISIVE, text);
    }
}

/// Returns whether there are enough voters for each of two configurations to have a majority of its own.
fn have_disjoint_majorities(sides: [&Sample; 2]) -> bool {
    let [first, second] = sides.map(voters);
    let majority = |voters: &BTreeSet<&String>| voters.len() / 2 + 1;
    majority(&first) + majority(&second) <= first.union(&second).count()
}

fn voters(sample: &Sample) -> BTreeSet<&String> {
    sample.voters.iter().flatten().collect()
}

/// Adds evidence that a server left the cluster with its data and now leads alone. This is the fallback for systems
/// that do not report their voters.
fn leads_alone(facts: &Facts, evidence: &mut Evidence) {
    // Servers that were removed in the regular way also stop answering, so after a removal their silence proves
    // nothing.
    if !facts.input.removed.is_empty() {
        return evidence.contra(STRONG, "members were removed in the regular way");
    }

    for leadership in &facts.leaderships {
        let Some(leader) = facts.server(&leadership.server) else {
            continue;
        };
        if !facts.is_ongoing(leadership.span) {
            continue;
        }

        // A leader cannot stay in office without a majority. So if it still leads after a majority has been silent for
        // three election timeouts, it no longer counts those servers as members.
        let end_us = leadership.span.until_us;
        let is_lasting = |silence: &Silence| {
            facts.is_ongoing(silence.span) && silence.span.from_us + 3 * facts.election_us <= end_us
        };
        let gone: Vec<&ServerFacts> = facts
            .others(leader)
            .filter(|other| {
                other.answers().next().is_some() && other.silences.iter().any(is_lasting)
            })
            .collect();
        if gone.len() < facts.majority() {
            continue;
        }

        let names = listed(gone);
        let text = format!(
            "{leader} leads without {names}, a majority: it does not count them as members"
        );
        evidence.at([leader]).pro(DECISIVE, text);

        let commit_at = |at_us| leader.at(at_us)?.commit;
        if commit_at(end_us) > commit_at(end_us.saturating_sub(facts.election_us * 2)) {
            evidence.pro(DECISIVE, format!("{leader} still commits entries"));
        }
    }
    evidence.otherwise(STRONG, "no server leads without a majority");
}

/// Examines whether a follower cannot catch up.
pub fn follower_behind(facts: &Facts, evidence: &mut Evidence) {
    for (server, lag) in facts.each(|server| &server.lags) {
        let behind = duration(lag.behind_us);
        let period = facts.period(lag.span);
        let text = format!(
            "{server} had a leader, but was up to {behind} and {} entries behind {period}",
            lag.entries
        );
        evidence.at([server]).pro(DECISIVE, text);

        // The lag is only a symptom if the follower's disk, links or process explain it.
        if let Some(how) = server.disk.blocked_in(lag.span) {
            evidence.contra(DECISIVE, format!("{server} waited for its disk ({how})"));
        }
        if !server.isolations.is_empty() {
            let text = format!("{server} lost its leader, too: its links are bad");
            evidence.contra(DECISIVE, text);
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
    let removals: Vec<_> = facts
        .changes
        .iter()
        .filter(|change| change.reason == Reason::Removed)
        .collect();
    for change in &removals {
        let idle = facts.idle_in(change.gap);
        if idle == 0 {
            continue;
        }

        let leader = facts.leader(&change.from);
        let period = facts.period(change.gap);
        let text = format!(
            "{leader} was removed; no leader {period}, and no successful operation for {idle} s"
        );
        evidence.at([&change.from.server]).pro(DECISIVE, text);
        if change.gap.us() >= facts.election_us {
            let successor = &change.to.server;
            let text = format!("{successor} started its election only after the election timeout");
            evidence.pro(STRONG, text);
        }
    }

    if let Some(change) = removals.first() {
        let leader = &change.from.server;
        evidence.otherwise(
            WEAK,
            format!("{leader} was removed, but clients hardly waited"),
        );
    }
    evidence.otherwise(DECISIVE, "no leader was removed");
}
