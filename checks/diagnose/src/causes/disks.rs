//! Causes: slow and stalled disks.

use raftlab_observe::{Second, Span};
use raftlab_units::format::duration;

use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK};
use crate::facts::disk::{SlowPeriod, slow_together};
use crate::facts::leaders::Change;
use crate::facts::server::Server;
use crate::facts::{Facts, listed};

/// Factor between slow and fast: a disk counts as fast if the slow disk's fsyncs took at least this many times as long.
const FASTER: u64 = 4;

/// Examines whether one disk was slow: a leader lost leadership while its fsyncs took longer than the heartbeat interval.
pub fn slow(facts: &Facts, evidence: &mut Evidence) {
    if let Some(why) = follows_leaders(facts).or_else(|| slow_majority(facts)) {
        return evidence.contra(DECISIVE, format!("more than one disk: {why}"));
    }
    for (leader, change, slow) in slow_losses(facts) {
        let is_long = slow.fsync_us >= facts.election_us;
        let weight = if is_long { DECISIVE } else { STRONG };
        evidence
            .at([leader])
            .pro(weight, lost_during(facts, change, slow));
        if leader.disk.stalled_in(change.window) {
            evidence.contra(
                DECISIVE,
                format!("{leader}: the disk was not slow but stalled, no fsync returned"),
            );
        }
    }
    if !facts.sees_clients() && evidence.score() < DECISIVE && evidence.contra.is_empty() {
        any_slow_disk(facts, evidence);
    }
    if evidence.pro.is_empty()
        && let Some((leader, text)) = clients_waited(facts)
    {
        evidence.at([leader]).pro(DECISIVE, text);
    }
    match slow_servers(facts).as_slice() {
        [] => evidence.otherwise(DECISIVE, no_slow_fsync(facts)),
        [one] if evidence.pro.is_empty() => {
            evidence.contra(
                STRONG,
                format!("the disk of {one} was slow, but no leader lost leadership by it"),
            );
        }
        [one] => evidence.pro(WEAK, only_slow(facts, one)),
        several => evidence.contra(
            WEAK,
            format!("more than one disk was slow: {}", listed(several)),
        ),
    }
}

/// Adds each slow disk as evidence. The clients may have waited for any of them.
fn any_slow_disk(facts: &Facts, evidence: &mut Evidence) {
    for server in &facts.servers {
        let Some(SlowPeriod { span, fsync_us }) = server.disk.slowest() else {
            continue;
        };
        let (took, period) = (duration(fsync_us), facts.period(span));
        evidence
            .at([server])
            .pro(DECISIVE, format!("{server}: fsync took {took} {period}"));
    }
}

/// Describes a slow disk that did not cost its server the leadership, but made clients wait.
fn clients_waited(facts: &Facts) -> Option<(&Server, String)> {
    facts.leaderships.iter().find_map(|led| {
        let leader = facts.server(&led.server)?;
        // A disk can be slow even if an fsync takes less than a heartbeat interval: every write waits for it.
        let usual = SlowPeriod {
            span: led.span,
            fsync_us: leader.disk.p50_us,
        };
        let is_slowest = facts
            .others(leader)
            .all(|other| other.disk.p50_us * FASTER <= usual.fsync_us);
        let usual = (is_slowest && usual.fsync_us * 2 >= facts.heartbeat_us).then_some(&usual);
        let slow = leader
            .disk
            .slow
            .iter()
            .filter(|slow| slow.span.meets(led.span, 0))
            .chain(usual);
        let (slow, seconds) = slow
            .map(|slow| (slow, waited(facts, &[slow.span])))
            .find(|(_, seconds)| *seconds > 1)?;
        let (took, period) = (duration(slow.fsync_us), facts.period(slow.span));
        Some((
            leader,
            format!(
                "leader {leader}: fsync took {took} {period}, and clients waited for {seconds} s"
            ),
        ))
    })
}

/// Counts the seconds in these periods without a successful operation, or with a median latency above the heartbeat interval.
fn waited(facts: &Facts, spans: &[Span]) -> usize {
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
    let slow = slow_servers(facts);
    let Some(why) = slow_majority(facts) else {
        let few = || format!("only the disks of a minority were slow: {}", listed(&slow));
        return evidence.contra(
            DECISIVE,
            if slow.is_empty() {
                no_slow_fsync(facts)
            } else {
                few()
            },
        );
    };
    if let Some(why) = follows_leaders(facts) {
        return evidence.contra(
            DECISIVE,
            format!("the disks of a majority were never slow together: {why}"),
        );
    }
    let worst = listed(
        slow.iter()
            .filter_map(|server| Some(duration(server.disk.slowest()?.fsync_us))),
    );
    evidence
        .at(&slow)
        .pro(STRONG, format!("{why}: fsync took up to {worst}"));
    match slow_losses(facts).count() {
        0 => {}
        1 => evidence.pro(STRONG, "a leader lost leadership while its disk was slow"),
        lost => evidence.pro(
            DECISIVE,
            format!("{lost} leaders lost leadership while their disks were slow"),
        ),
    }
    let spans: Vec<Span> = facts
        .each(|server| &server.disk.slow)
        .map(|(_, slow)| slow.span)
        .collect();
    match waited(facts, &spans) {
        0 if facts.sees_clients() => {}
        0 => evidence.pro(DECISIVE, "every write waits for the disks of a majority"),
        seconds => evidence.pro(
            STRONG,
            format!("clients waited in {seconds} of these seconds"),
        ),
    }
    let longest = facts.leaderless.iter().max_by_key(|gap| gap.us());
    if let Some(gap) = longest.filter(|gap| gap.us() > 3 * facts.election_us) {
        evidence.pro(
            STRONG,
            format!("no leader {}: every election timed out", facts.period(*gap)),
        );
    }
    let terms = || facts.answers().filter_map(|sample| sample.term);
    let (risen, led) = (
        terms().max().unwrap_or(0) - terms().min().unwrap_or(0),
        facts.leaderships.len(),
    );
    if risen > led as u64 {
        evidence.pro(
            STRONG,
            format!("the term increased by {risen}, but only {led} terms had a leader"),
        );
    }
}

/// Examines whether the slow disk follows the leader: each leader lost leadership by its own disk, while the other disks
/// were fast.
pub fn of_leader(facts: &Facts, evidence: &mut Evidence) {
    let hung = hung(facts);
    let Some(why) = follows_leaders(facts) else {
        let why = match slow_servers(facts).as_slice() {
            [] => no_slow_fsync(facts),
            _ if hung.is_empty() => {
                "no leader lost leadership by an fsync longer than the election timeout".into()
            }
            [one] => only_slow(facts, one),
            slow => format!(
                "disks of {} were slow, not only those of leaders",
                listed(slow)
            ),
        };
        return evidence.contra(DECISIVE, why);
    };
    // Two slow disks in a row may be a coincidence.
    evidence.pro(if hung.len() > 2 { DECISIVE } else { STRONG }, why);
    for (leader, change, slow) in &hung {
        evidence
            .at([leader])
            .pro(WEAK, lost_during(facts, change, *slow));
    }
    let elected = hung
        .iter()
        .filter(|(_, change, slow)| change.gap.until_us <= slow.span.until_us)
        .count();
    if elected > 0 {
        let why = "Votes need an fsync, so the disks of a majority were fast";
        evidence.pro(
            STRONG,
            format!("{elected} times another server won an election at that time. {why}"),
        );
    }
}

/// Describes how the slow disk followed the leader, if it did: several leaders in a row lost leadership by their own disk.
///
/// Shared storage looks different: it is slow for followers too, because they write the same entries, and their votes.
fn follows_leaders(facts: &Facts) -> Option<String> {
    let hung = hung(facts);
    let were_alone = hung.iter().all(|(leader, _, slow)| {
        facts
            .others(leader)
            .all(|other| other.disk.worst_in(slow.span) <= slow.fsync_us / FASTER)
    });
    // If a follower's disk is slow too, the slow disk does not follow the leader.
    let were_leaders = facts
        .each(|server| &server.disk.slow)
        .all(|(server, slow)| {
            let led = facts
                .leaderships
                .iter()
                .any(|led| led.server == server.name && led.span.meets(slow.span, 0));
            led || slow.fsync_us < facts.election_us
        });
    let are_several = hung
        .iter()
        .any(|(leader, ..)| leader.name != hung[0].0.name);
    let leaders = listed(hung.iter().map(|(leader, ..)| leader));
    (are_several
        && were_leaders
        && were_alone
        && slow_together(facts, |server| &server.disk.slow).is_empty())
    .then(|| {
        format!("{leaders} led in a row, and each lost leadership while only its own disk was slow")
    })
}

/// Examines whether a disk stalled: no fsync returned for a long time, although there was something to write.
pub fn stalled(facts: &Facts, evidence: &mut Evidence) {
    // If most disks are slow, a long fsync does not mean that one of them stalled.
    if let Some(why) = slow_majority(facts) {
        return evidence.contra(DECISIVE, why);
    }
    for (server, stall) in facts.each(|server| &server.disk.stalls) {
        let text = format!(
            "{server}: no fsync returned {}, although it had to write",
            facts.period(*stall)
        );
        evidence.at([server]).pro(STRONG, text);
        if let Some(change) = facts
            .losses_of(server)
            .find(|change| stall.meets(change.window, facts.election_us))
        {
            let time = facts.time(change.gap.from_us);
            evidence.pro(
                DECISIVE,
                format!("{server} lost leadership at {time} during the stall"),
            );
        } else if facts.is_ongoing(*stall) {
            evidence.pro(STRONG, format!("{server}: the disk is still stalled"));
        }
        if server.disk.p50_us < facts.heartbeat_us / 2 {
            evidence.pro(
                WEAK,
                format!("its median fsync takes {}", duration(server.disk.p50_us)),
            );
        }
    }
    evidence.otherwise(
        DECISIVE,
        "no disk stalled while there was something to write",
    );
}

/// Returns the losses of leadership just before which the leader's disk was slow, each with the slowest period.
fn slow_losses(facts: &Facts) -> impl Iterator<Item = (&Server, &Change, SlowPeriod)> {
    facts
        .losses()
        .filter_map(|(leader, change)| Some((leader, change, leader.disk.slow_in(change.window)?)))
}

/// Returns the losses of leadership during an fsync that took longer than the election timeout, but did not stall.
fn hung(facts: &Facts) -> Vec<(&Server, &Change, SlowPeriod)> {
    let long = slow_losses(facts).filter(|(.., slow)| slow.fsync_us >= facts.election_us);
    long.filter(|(leader, change, _)| !leader.disk.stalled_in(change.window))
        .collect()
}

fn slow_servers(facts: &Facts) -> Vec<&Server> {
    facts
        .servers
        .iter()
        .filter(|server| !server.disk.slow.is_empty())
        .collect()
}

/// Names the servers with slow disks, if they are a majority and at least two.
pub fn slow_majority(facts: &Facts) -> Option<String> {
    let slow = slow_servers(facts);
    (slow.len() >= facts.majority().max(2))
        .then(|| format!("the disks of {} were slow", listed(slow)))
}

fn lost_during(facts: &Facts, change: &Change, slow: SlowPeriod) -> String {
    let (leader, time) = (&change.from.server, facts.time(change.gap.from_us));
    let (took, election) = (duration(slow.fsync_us), duration(facts.election_us));
    format!(
        "{leader}: fsync took {took} (election timeout {election}) when it lost leadership at {time}"
    )
}

/// Says that no disk was slow, and admits the single fsyncs that were.
fn no_slow_fsync(facts: &Facts) -> String {
    let worst_us = facts
        .servers
        .iter()
        .map(|server| server.disk.worst_us())
        .max()
        .unwrap_or(0);
    let (limit, worst) = (duration(facts.heartbeat_us), duration(worst_us));
    if worst_us < facts.heartbeat_us {
        format!("no disk kept taking longer than the heartbeat interval ({limit}) for an fsync")
    } else {
        format!(
            "fsyncs took up to {worst}, but were over {limit} too rarely or too briefly to matter"
        )
    }
}

/// Compares the only slow disk with the others.
fn only_slow(facts: &Facts, slow: &Server) -> String {
    let others = facts.others(slow).map(|other| match other.disk.p50_us {
        0 if !other.disk.is_measured => format!("{other} reports no fsyncs"),
        0 => format!("{other} shows no slow fsync"),
        median => format!("{other} has a median of {}", duration(median)),
    });
    format!("only the disk of {slow} was slow: {}", listed(others))
}
