//! Causes: slow and stalled disks.

use raftlab_common::format::duration;
use raftlab_monitoring::{Second, Span};

use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK, decisive_if};
use crate::facts::disk::{SlowPeriod, slow_together};
use crate::facts::leaders::Change;
use crate::facts::server::ServerFacts;
use crate::facts::{Facts, listed};

/// Factor between slow and fast: a disk counts as fast if the slow disk's fsyncs took at least this many times as long.
const FASTER: u64 = 4;

/// A loss of leadership just before which the leader's disk was slow.
struct SlowLoss<'a> {
    leader: &'a ServerFacts,
    change: &'a Change,
    /// The slowest period of the disk at that time.
    slow: SlowPeriod,
}

/// Examines whether one disk was slow: a leader lost leadership while its fsyncs took longer than the heartbeat interval.
pub fn slow(facts: &Facts, evidence: &mut Evidence) {
    if let Some(why) = follows_leaders(facts).or_else(|| slow_majority(facts)) {
        return evidence.contra(DECISIVE, format!("more than one disk: {why}"));
    }

    for loss in slow_losses(facts) {
        let leader = loss.leader;
        let weight = decisive_if(loss.slow.fsync_us >= facts.election_us);
        evidence.at([leader]).pro(weight, lost_during(facts, &loss));
        if leader.disk.stalled_in(loss.change.window) {
            let text = format!("{leader}: the disk was not slow but stalled, no fsync returned");
            evidence.contra(DECISIVE, text);
        }
    }

    // A slow disk can hurt clients even if no leader lost leadership by it.
    if !facts.sees_clients() && evidence.score() < DECISIVE && evidence.contra.is_empty() {
        any_slow_disk(facts, evidence);
    }
    if evidence.pro.is_empty() {
        clients_waited(facts, evidence);
    }

    // This cause is about a single disk, so it matters how many were slow.
    match slow_servers(facts).as_slice() {
        [] => evidence.otherwise(DECISIVE, no_slow_fsync(facts)),
        [server] if evidence.pro.is_empty() => {
            let text =
                format!("the disk of {server} was slow, but no leader lost leadership by it");
            evidence.contra(STRONG, text);
        }
        [server] => evidence.pro(WEAK, only_slow(facts, server)),
        several => {
            let text = format!("more than one disk was slow: {}", listed(several));
            evidence.contra(WEAK, text);
        }
    }
}

/// Adds each slow disk as evidence. The clients may have waited for any of them.
fn any_slow_disk(facts: &Facts, evidence: &mut Evidence) {
    for server in &facts.servers {
        let Some(SlowPeriod { span, fsync_us }) = server.disk.slowest() else {
            continue;
        };
        let took = duration(fsync_us);
        let period = facts.period(span);
        evidence
            .at([server])
            .pro(DECISIVE, format!("{server}: fsync took {took} {period}"));
    }
}

/// Adds the first slow disk that did not cost its server the leadership, but made clients wait.
fn clients_waited(facts: &Facts, evidence: &mut Evidence) {
    for leadership in &facts.leaderships {
        let Some(leader) = facts.server(&leadership.server) else {
            continue;
        };
        let mut periods = leader.disk.slow.clone();
        periods.retain(|slow| slow.span.meets(leadership.span, 0));

        // A disk can be slow even if an fsync takes less than a heartbeat interval, because every write waits for it.
        // So the whole leadership counts as a slow period if the leader's median fsync is much slower than those of the
        // others, and takes at least half a heartbeat interval.
        let median_us = leader.disk.p50_us;
        let is_slowest = facts
            .others(leader)
            .all(|other| other.disk.p50_us * FASTER <= median_us);
        if is_slowest && median_us * 2 >= facts.heartbeat_us {
            periods.push(SlowPeriod {
                span: leadership.span,
                fsync_us: median_us,
            });
        }

        for slow in periods {
            let seconds = seconds_waited(facts, &[slow.span]);
            if seconds > 1 {
                let took = duration(slow.fsync_us);
                let period = facts.period(slow.span);
                let text = format!(
                    "leader {leader}: fsync took {took} {period}, and clients waited for {seconds} s"
                );
                return evidence.at([leader]).pro(DECISIVE, text);
            }
        }
    }
}

/// Counts the seconds in these periods without a successful operation, or with a median latency above the heartbeat interval.
fn seconds_waited(facts: &Facts, spans: &[Span]) -> usize {
    let is_within = |second: &&Second| {
        spans
            .iter()
            .any(|span| Span::before(second.at_us, 1_000_000).meets(*span, 0))
    };
    facts
        .input
        .load
        .iter()
        .filter(is_within)
        .filter(|second| second.done == 0 || second.p50_us >= facts.heartbeat_us)
        .count()
}

/// Examines whether the disks of a majority were slow, and leaders lost leadership again and again.
pub fn shared(facts: &Facts, evidence: &mut Evidence) {
    let servers = slow_servers(facts);
    let Some(majority) = slow_majority(facts) else {
        let text = if servers.is_empty() {
            no_slow_fsync(facts)
        } else {
            format!(
                "only the disks of a minority were slow: {}",
                listed(&servers)
            )
        };
        return evidence.contra(DECISIVE, text);
    };
    if let Some(why) = follows_leaders(facts) {
        let text = format!("the disks of a majority were never slow together: {why}");
        return evidence.contra(DECISIVE, text);
    }

    let slowest = servers.iter().filter_map(|server| server.disk.slowest());
    let worst = listed(slowest.map(|slow| duration(slow.fsync_us)));
    evidence
        .at(&servers)
        .pro(STRONG, format!("{majority}: fsync took up to {worst}"));

    // The rest is the harm that the disks did: to leaders, to clients, and to elections.
    match slow_losses(facts).count() {
        0 => {}
        1 => evidence.pro(STRONG, "a leader lost leadership while its disk was slow"),
        losses => {
            let text = format!("{losses} leaders lost leadership while their disks were slow");
            evidence.pro(DECISIVE, text);
        }
    }

    let spans: Vec<Span> = facts
        .each(|server| &server.disk.slow)
        .map(|(_, slow)| slow.span)
        .collect();
    let seconds = seconds_waited(facts, &spans);
    if seconds > 0 {
        evidence.pro(
            STRONG,
            format!("clients waited in {seconds} of these seconds"),
        );
    } else if !facts.sees_clients() {
        evidence.pro(DECISIVE, "every write waits for the disks of a majority");
    }

    failed_elections(facts, evidence);
}

/// Adds the signs that elections timed out. Slow disks can cause that, because each vote needs an fsync.
fn failed_elections(facts: &Facts, evidence: &mut Evidence) {
    if let Some(gap) = facts.leaderless.iter().max_by_key(|gap| gap.us())
        && gap.us() > 3 * facts.election_us
    {
        let text = format!("no leader {}: every election timed out", facts.period(*gap));
        evidence.pro(STRONG, text);
    }

    let terms = || facts.answers().filter_map(|sample| sample.term);
    let increase = terms().max().unwrap_or(0) - terms().min().unwrap_or(0);
    let leaders = facts.leaderships.len();
    if increase > leaders as u64 {
        let text =
            format!("the term increased by {increase}, but only {leaders} terms had a leader");
        evidence.pro(STRONG, text);
    }
}

/// Examines whether the slow disk follows the leader: each leader lost leadership by its own disk, while the other disks
/// were fast.
pub fn of_leader(facts: &Facts, evidence: &mut Evidence) {
    let losses = long_fsync_losses(facts);
    let Some(why) = follows_leaders(facts) else {
        let why_not = match slow_servers(facts).as_slice() {
            [] => no_slow_fsync(facts),
            _ if losses.is_empty() => {
                "no leader lost leadership by an fsync longer than the election timeout".into()
            }
            [server] => only_slow(facts, server),
            several => format!(
                "disks of {} were slow, not only those of leaders",
                listed(several)
            ),
        };
        return evidence.contra(DECISIVE, why_not);
    };

    // Two slow disks in a row may be a coincidence, so the evidence is decisive only from the third loss on.
    evidence.pro(decisive_if(losses.len() > 2), why);
    for loss in &losses {
        evidence
            .at([loss.leader])
            .pro(WEAK, lost_during(facts, loss));
    }

    // Count the successors that were elected while the old leader's disk was still slow.
    let elections = losses
        .iter()
        .filter(|loss| loss.change.gap.until_us <= loss.slow.span.until_us)
        .count();
    if elections > 0 {
        let why = "Votes need an fsync, so the disks of a majority were fast";
        let text = format!("{elections} times another server won an election at that time. {why}");
        evidence.pro(STRONG, text);
    }
}

/// Describes how the slow disk followed the leader, if it did: several leaders in a row lost leadership by their own disk.
///
/// Shared storage looks different: it is slow for followers too, because they write the same entries, and their votes.
fn follows_leaders(facts: &Facts) -> Option<String> {
    let losses = long_fsync_losses(facts);
    let first_leader = losses.first()?.leader;
    if losses
        .iter()
        .all(|loss| loss.leader.name == first_leader.name)
    {
        return None;
    }

    let others_were_fast = losses.iter().all(|SlowLoss { leader, slow, .. }| {
        facts
            .others(leader)
            .all(|other| other.disk.worst_in(slow.span) <= slow.fsync_us / FASTER)
    });
    // If a follower's disk is slow too, the slow disk does not follow the leader.
    let has_slow_follower = facts
        .each(|server| &server.disk.slow)
        .any(|(server, slow)| {
            let was_leader = facts.leaderships.iter().any(|leadership| {
                leadership.server == server.name && leadership.span.meets(slow.span, 0)
            });
            !was_leader && slow.fsync_us >= facts.election_us
        });
    let were_slow_together = !slow_together(facts, |server| &server.disk.slow).is_empty();
    if !others_were_fast || has_slow_follower || were_slow_together {
        return None;
    }

    let leaders = listed(losses.iter().map(|loss| loss.leader));
    Some(format!(
        "{leaders} led in a row, and each lost leadership while only its own disk was slow"
    ))
}

/// Examines whether a disk stalled: no fsync returned for a long time, although there was something to write.
pub fn stalled(facts: &Facts, evidence: &mut Evidence) {
    // If most disks are slow, a long fsync does not mean that one of them stalled.
    if let Some(why) = slow_majority(facts) {
        return evidence.contra(DECISIVE, why);
    }

    for (server, stall) in facts.each(|server| &server.disk.stalls) {
        let period = facts.period(*stall);
        let text = format!("{server}: no fsync returned {period}, although it had to write");
        evidence.at([server]).pro(STRONG, text);

        let loss = facts
            .losses_of(server)
            .find(|change| stall.meets(change.window, facts.election_us));
        if let Some(change) = loss {
            let time = facts.time(change.gap.from_us);
            let text = format!("{server} lost leadership at {time} during the stall");
            evidence.pro(DECISIVE, text);
        } else if facts.is_ongoing(*stall) {
            evidence.pro(STRONG, format!("{server}: the disk is still stalled"));
        }

        // A disk that is usually fast is more likely stalled than slow.
        if server.disk.p50_us < facts.heartbeat_us / 2 {
            let median = duration(server.disk.p50_us);
            evidence.pro(WEAK, format!("its median fsync takes {median}"));
        }
    }
    evidence.otherwise(
        DECISIVE,
        "no disk stalled while there was something to write",
    );
}

/// Returns the losses of leadership just before which the leader's disk was slow.
fn slow_losses(facts: &Facts) -> impl Iterator<Item = SlowLoss<'_>> {
    facts.losses().filter_map(|(leader, change)| {
        let slow = leader.disk.slow_in(change.window)?;
        Some(SlowLoss {
            leader,
            change,
            slow,
        })
    })
}

/// Returns the losses of leadership during an fsync that took longer than the election timeout, but did not stall.
fn long_fsync_losses(facts: &Facts) -> Vec<SlowLoss<'_>> {
    slow_losses(facts)
        .filter(|loss| loss.slow.fsync_us >= facts.election_us)
        .filter(|loss| !loss.leader.disk.stalled_in(loss.change.window))
        .collect()
}

fn slow_servers(facts: &Facts) -> Vec<&ServerFacts> {
    facts
        .servers
        .iter()
        .filter(|server| !server.disk.slow.is_empty())
        .collect()
}

/// Returns a phrase that names the servers with slow disks, if they are a majority and at least two.
pub fn slow_majority(facts: &Facts) -> Option<String> {
    let slow = slow_servers(facts);
    (slow.len() >= facts.majority().max(2))
        .then(|| format!("the disks of {} were slow", listed(slow)))
}

/// Describes how slow a leader's fsync was when it lost leadership.
fn lost_during(facts: &Facts, loss: &SlowLoss<'_>) -> String {
    let leader = loss.leader;
    let time = facts.time(loss.change.gap.from_us);
    let took = duration(loss.slow.fsync_us);
    let election = duration(facts.election_us);
    format!(
        "{leader}: fsync took {took} (election timeout {election}) when it lost leadership at {time}"
    )
}

/// Returns a phrase saying that no disk was slow. If single fsyncs were slow, it mentions the longest.
fn no_slow_fsync(facts: &Facts) -> String {
    let worst_us = facts
        .servers
        .iter()
        .map(|server| server.disk.worst_us())
        .max()
        .unwrap_or(0);
    let limit = duration(facts.heartbeat_us);
    let worst = duration(worst_us);
    if worst_us < facts.heartbeat_us {
        format!("no disk kept taking longer than the heartbeat interval ({limit}) for an fsync")
    } else {
        format!(
            "fsyncs took up to {worst}, but were over {limit} too rarely or too briefly to matter"
        )
    }
}

/// Compares the only slow disk with the others.
fn only_slow(facts: &Facts, slow: &ServerFacts) -> String {
    let others = facts.others(slow).map(|other| match other.disk.p50_us {
        0 if !other.disk.is_measured => format!("{other} reports no fsyncs"),
        0 => format!("{other} shows no slow fsync"),
        median => format!("{other} has a median of {}", duration(median)),
    });
    format!("only the disk of {slow} was slow: {}", listed(others))
}
