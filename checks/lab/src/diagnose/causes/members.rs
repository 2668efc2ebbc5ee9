//! Causes: membership.

use raftlab_units::format::duration;

use super::super::argument::Argument;
use super::super::facts::Facts;
use super::super::leaders::{Change, Why};
use super::super::logs::{Kind, Remark};
use super::super::weight::{DECISIVE, STRONG, WEAK};

/// Collects evidence for and against this cause: a membership change bypassed the log. Servers have different voters at
/// the same index.
pub fn bypassed(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    if let Some(conflict) = facts.conflicts.first() {
        let ((one, voters), (other, others)) = (&conflict.one, &conflict.other);
        let by = if conflict.index == 0 {
            "both as initial configuration".to_string()
        } else {
            format!("both at index {}", conflict.index)
        };
        argument.pro(
            DECISIVE,
            format!(
                "at {}, {one} has voters {{{}}} and {other} has {{{}}}, {by}",
                facts.at(conflict.at_us),
                voters.join(" "),
                others.join(" ")
            ),
        );
        for conflict in &facts.conflicts {
            argument.at(&conflict.one.0);
            argument.at(&conflict.other.0);
        }
        if facts.conflicts.iter().any(|conflict| conflict.is_disjoint) {
            argument.pro(STRONG, "both sides can form a majority without a common server");
        }
    } else if facts.system.is_foreign() {
        split(facts, &mut argument);
    } else {
        argument.contra(DECISIVE, "all servers have the same voters at the same index");
    }
    for both in &facts.concurrent_leaders {
        argument.pro(
            DECISIVE,
            format!(
                "{} (term {}) and {} (term {}) both led {}, and committed {} and {} entries",
                both.one.server,
                both.one.term,
                both.other.server,
                both.other.term,
                facts.span_of(both.span),
                both.committed.0,
                both.committed.1
            ),
        );
    }
    argument
}

/// Adds evidence that a server left the cluster with its data, and went on alone. For systems that do not report their
/// voters.
fn split(facts: &Facts, argument: &mut Argument) {
    let removed: Vec<&Remark> = facts.remarks_of(Kind::Removed).collect();
    if let Some(first) = removed.first() {
        let mut servers: Vec<&str> = removed.iter().map(|remark| remark.server.as_str()).collect();
        servers.sort_unstable();
        servers.dedup();
        let says = format!(
            "{} stopped at {}: {} ({})",
            servers.join(" "),
            facts.at(first.at_us),
            first.says,
            first.place
        );
        // A single server may have been removed on purpose, so it is weaker evidence.
        argument.pro(if servers.len() > 1 { DECISIVE } else { STRONG }, says);
    }
    // A leader needs a majority, unless it does not count the others anymore.
    for leader in &facts.leaderships {
        let others = facts.series.iter().filter(|own| own.server != leader.server);
        let gone = others.filter(|own| {
            own.silences.iter().any(|silence| {
                facts.lasts(silence.span)
                    && silence.span.from_us + 3 * facts.election_us <= leader.span.until_us
            })
        });
        let names: Vec<&str> = gone.map(|own| own.server.as_str()).collect();
        if names.len() >= facts.majority() && facts.lasts(leader.span) {
            argument.at(&leader.server);
            let commits =
                |at_us| facts.series.iter().find(|own| own.server == leader.server)?.at(at_us)?.commit;
            let late_us = leader.span.until_us.saturating_sub(facts.election_us * 2);
            if commits(leader.span.until_us) > commits(late_us) {
                argument.pro(DECISIVE, format!("{} still commits entries", leader.server));
            }
            argument.pro(DECISIVE, format!(
                "{} leads until the end, although {} of {} members do not answer ({}): it does not count them as members",
                leader.server, names.len(), facts.series.len(), names.join(" ")
            ));
        }
    }
    if argument.pro.is_empty() {
        argument.contra(STRONG, "no server leads without a majority");
    }
}

/// Collects evidence for and against this cause: a server belongs to another cluster, so the others ignore it.
pub fn other_cluster(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let remarks: Vec<&Remark> = facts.remarks_of(Kind::OtherCluster).collect();
    let Some(first) = remarks.first() else {
        let says = if facts.remarks.is_empty() {
            "not seen: only logs show it"
        } else {
            "no log mentions another cluster"
        };
        argument.contra(STRONG, says);
        return argument;
    };
    let count = remarks.len();
    argument.pro(DECISIVE, format!("{}: {} ({count} such lines)", first.place, first.says));
    // Group the servers by cluster ID. The most common ID counts as the right one.
    let mut clusters: Vec<(&str, Vec<&str>)> = Vec::new();
    for remark in &remarks {
        let Some(cluster) = own_cluster(&remark.says) else { continue };
        match clusters.iter_mut().find(|(known, _)| *known == cluster) {
            Some((_, servers)) if servers.contains(&remark.server.as_str()) => {}
            Some((_, servers)) => servers.push(&remark.server),
            None => clusters.push((cluster, vec![&remark.server])),
        }
    }
    clusters.sort_by_key(|(_, servers)| servers.len());
    if let [(cluster, servers), .., (usual, _)] = clusters.as_slice() {
        for server in servers {
            argument.at(server);
        }
        let says = format!("{} has the cluster ID {cluster}, the others have {usual}", servers.join(" "));
        argument.pro(DECISIVE, says);
    }
    argument
}

/// Collects evidence for and against this cause: a follower cannot catch up.
pub fn behind(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    for lag in &facts.lags {
        let (server, behind) = (&lag.server, duration(lag.behind_us));
        argument.at(server);
        argument.pro(
            DECISIVE,
            format!(
                "{server} was up to {behind} and {} entries behind {}, although it had a leader",
                lag.entries,
                facts.span_of(lag.span)
            ),
        );
        if let Some(took) = facts.disk(server).and_then(|disk| disk.slow_in(lag.span, 0)) {
            argument.contra(DECISIVE, format!("{server} waited for its disk (fsync {})", duration(took)));
        }
        if facts.isolations.iter().any(|cut| cut.server == *server) {
            argument.contra(DECISIVE, format!("{server} lost its leader, too: its links are bad"));
        }
        if facts.silences().any(|silence| silence.server == *server && silence.span.meets(lag.span, 0)) {
            argument.contra(DECISIVE, format!("{server} did not answer for a while"));
        }
    }
    if argument.pro.is_empty() {
        argument.contra(STRONG, "every follower with a leader had its latest entries");
    }
    argument
}

/// Returns the ID of the cluster that a server belongs to, from its message about another cluster.
fn own_cluster(says: &str) -> Option<&str> {
    let (_, rest) = says.split_once("local=").or_else(|| says.split_once("want "))?;
    rest.split(|letter: char| !letter.is_ascii_alphanumeric()).next()
}

/// Collects evidence for and against this cause: the leader was removed. It steps down when the change is committed
/// (dissertation 4.2.2), without telling another server to take over. So the others wait for their election timeouts,
/// and clients wait too.
pub fn leader_left(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let left = || facts.changes.iter().filter(|change| change.why == Why::Removed);
    for change in left() {
        let (from, to, took) = (&change.from.server, &change.to.server, duration(change.gap.us()));
        let idle = facts.idle_in(change.gap);
        if idle == 0 {
            continue;
        }
        argument.at(from);
        argument.pro(
            DECISIVE,
            format!(
                "{from} led term {} until it was removed at {}; no leader for {took}, and no successful operation in {idle} seconds",
                change.from.term,
                facts.at(change.gap.from_us)
            ),
        );
        if change.gap.us() >= facts.election_us {
            let election = duration(facts.election_us);
            argument.pro(
                STRONG,
                format!("{to} started its election only after the election timeout ({election})"),
            );
        }
    }
    if !argument.pro.is_empty() {
        return argument;
    }
    for Change { from, to, gap, .. } in left() {
        let took = duration(gap.us());
        let said = format!(
            "{} was elected {took} after the removal of {}, and clients hardly waited",
            to.server, from.server
        );
        argument.contra(WEAK, said);
    }
    if argument.contra.is_empty() {
        argument.contra(DECISIVE, "no leader was removed");
    }
    argument
}
