//! Causes: slow and stalled disks.

use raftlab_observe::{Second, Span};
use raftlab_units::format::duration;

use super::super::argument::Argument;
use super::super::disks::{Disk, together};
use super::super::facts::Facts;
use super::super::leaders::Change;
use super::super::logs::Kind;
use super::super::systems::System;
use super::super::weight::{DECISIVE, STRONG, WEAK};

/// Returns why a slow fsync matters: for etcd, the limit in its FAQ.
fn limit(facts: &Facts) -> &'static str {
    if facts.system == System::Etcd {
        "etcd's FAQ asks for a 99th percentile below 10 ms"
    } else {
        "it delays every write"
    }
}

/// Collects evidence for and against this cause: the disk of one leader was slow. The leader lost leadership while its
/// fsyncs took longer than the heartbeat interval.
pub fn slow(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let slow = slow_servers(facts);
    if let Some(why) = follows_leaders(facts) {
        argument.contra(DECISIVE, format!("more than one disk: {why}"));
        return argument;
    }
    if let Some(why) = slow_majority(facts) {
        argument.contra(DECISIVE, why);
        return argument;
    }
    for change in facts.losses() {
        let server = &change.from.server;
        let Some((disk, took)) = slow_before(facts, change) else { continue };
        argument.at(server);
        let (says, lost) = (duration(took), facts.at(change.gap.from_us));
        if took >= facts.election_us {
            argument.pro(
                DECISIVE,
                format!(
                    "{server}: fsync took {says} (election timeout {}) when it lost leadership at {lost}",
                    duration(facts.election_us)
                ),
            );
        } else {
            argument.pro(
                STRONG,
                format!(
                    "{server}: fsync took {says} (heartbeat interval {}) when it lost leadership at {lost}",
                    duration(facts.heartbeat_us)
                ),
            );
        }
        if disk.stalled_in(facts.before(change), 0) {
            argument
                .contra(DECISIVE, format!("{server}: the disk was not slow but stalled, no fsync returned"));
        }
    }
    if argument.score() < DECISIVE && argument.contra.is_empty() && facts.system.is_foreign() {
        slow_elsewhere(facts, &mut argument);
    } else if argument.pro.is_empty() {
        slow_while_leading(facts, &mut argument);
    }
    match slow.as_slice() {
        [] if !argument.pro.is_empty() => {}
        [] => argument.contra(DECISIVE, no_slow_sync(facts)),
        [one] if !argument.pro.is_empty() => {
            argument.pro(WEAK, format!("only the disk of {one} was slow: {}", others(facts, one)));
        }
        [one] => {
            argument.contra(
                STRONG,
                format!("the disk of {one} was slow, but no leader lost leadership at that time"),
            );
        }
        several => argument.contra(WEAK, format!("more than one disk was slow: {}", several.join(", "))),
    }
    argument
}

/// Adds evidence of a slow disk in another system, such as etcd. There are no results of clients, so the evidence is
/// the fsync metrics, or else the logs.
fn slow_elsewhere(facts: &Facts, argument: &mut Argument) {
    for disk in &facts.disks {
        if let Some((span, took)) = disk.slow.iter().max_by_key(|(_, took)| *took) {
            argument.at(&disk.server);
            let (server, took, span) = (&disk.server, duration(*took), facts.span_of(*span));
            argument.pro(DECISIVE, format!("{server}: fsync took {took} {span}; {}", limit(facts)));
        }
    }
    let has_metrics = facts.series.iter().any(|own| own.answers().any(|sample| sample.fsyncs.is_some()));
    for remark in facts.remarks_of(Kind::SlowFsync).filter(|_| !has_metrics) {
        argument.at(&remark.server);
        if argument.pro.is_empty() {
            argument.pro(DECISIVE, format!("{}: {}", remark.place, remark.says));
        }
    }
}

/// Adds evidence of a slow disk that did not cost its server the leadership, but made clients wait.
fn slow_while_leading(facts: &Facts, argument: &mut Argument) {
    for leader in &facts.leaderships {
        let Some(disk) = facts.disk(&leader.server) else { continue };
        for (span, took) in disk.slow.iter().filter(|(span, _)| span.meets(leader.span, 0)) {
            let seconds = waited_seconds(facts, &[(*span, *took)]);
            if seconds > 1 {
                argument.at(&leader.server);
                argument.pro(
                    DECISIVE,
                    format!(
                        "leader {}: fsync took {} {}, and clients waited in {seconds} of these seconds",
                        leader.server,
                        duration(*took),
                        facts.span_of(*span)
                    ),
                );
                return;
            }
        }
        // A disk can be slow even if an fsync takes less than a heartbeat interval: every write waits for it.
        let is_fast = |other: &Disk| other.server == disk.server || other.p50_us * WELL <= disk.p50_us;
        let seconds = waited_seconds(facts, &[(leader.span, disk.p50_us)]);
        if disk.p50_us * 2 >= facts.heartbeat_us && facts.disks.iter().all(is_fast) && seconds > 1 {
            argument.at(&leader.server);
            argument.pro(
                DECISIVE,
                format!(
                    "leader {}: the median fsync took {}, and clients waited in {seconds} seconds; {}",
                    leader.server,
                    duration(disk.p50_us),
                    others(facts, &leader.server)
                ),
            );
            return;
        }
    }
}

/// Counts the seconds in these periods without a successful operation, or with a median latency above the heartbeat interval.
fn waited_seconds(facts: &Facts, spans: &[(Span, u64)]) -> usize {
    let has_waited = |load: &&Second| {
        let second = Span { from_us: load.at_us.saturating_sub(1_000_000), until_us: load.at_us };
        spans.iter().any(|(span, _)| second.meets(*span, 0))
            && (load.done == 0 || load.p50_us >= facts.heartbeat_us)
    };
    facts.load.iter().filter(has_waited).count()
}

/// Collects evidence for and against this cause: the disks of a majority were slow, and leaders lost leadership again
/// and again.
pub fn flapping(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let slow = slow_servers(facts);
    if slow.is_empty() {
        argument.contra(DECISIVE, no_slow_sync(facts));
        return argument;
    }
    if slow.len() < facts.majority().max(2) {
        argument.contra(
            DECISIVE,
            format!("only {}'s disk was slow: {}", slow.join(", "), others(facts, &slow[0])),
        );
        return argument;
    }
    if let Some(why) = follows_leaders(facts) {
        argument.contra(DECISIVE, format!("the disks of a majority were never slow at the same time: {why}"));
        return argument;
    }
    for server in &slow {
        argument.at(server);
    }
    let worst: Vec<String> = slow
        .iter()
        .filter_map(|server| Some(format!("{server} {}", duration(facts.disk(server)?.worst_us()))))
        .collect();
    argument.pro(
        STRONG,
        format!("slowest fsync: {}; heartbeat interval {}", worst.join(", "), duration(facts.heartbeat_us)),
    );
    let lost = facts.losses().filter(|change| slow_before(facts, change).is_some()).count();
    if lost > 1 {
        argument
            .pro(DECISIVE, format!("{lost} leaders in a row lost leadership while their disks were slow"));
    } else if lost == 1 {
        argument.pro(STRONG, "a leader lost leadership while its disk was slow");
    }
    if facts.system.is_foreign() {
        argument.pro(DECISIVE, format!("every write waits for the disks of a majority; {}", limit(facts)));
    }
    let waited =
        waited_seconds(facts, &facts.disks.iter().flat_map(|disk| disk.slow.clone()).collect::<Vec<_>>());
    if waited > 0 {
        argument.pro(STRONG, format!("clients waited in {waited} of these seconds"));
    }
    let gap =
        facts.leaderless.iter().filter(|gap| gap.us() > 3 * facts.election_us).max_by_key(|gap| gap.us());
    if let Some(gap) = gap {
        argument.pro(
            STRONG,
            format!("no leader {}: every election timed out before it succeeded", facts.span_of(*gap)),
        );
    }
    let terms: Vec<u64> =
        facts.series.iter().flat_map(|own| own.answers().filter_map(|sample| sample.term)).collect();
    let risen = terms.iter().max().zip(terms.iter().min()).map_or(0, |(max, min)| max - min);
    let led = facts.leaderships.len() as u64;
    if risen > led {
        argument.pro(STRONG, format!("the term increased by {risen}, but only {led} terms had a leader"));
    }
    argument
}

/// Collects evidence for and against this cause: the slow disk follows the leader. Each leader lost leadership by its
/// own disk, while the other disks were fast.
pub fn follows(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let Some(why) = follows_leaders(facts) else {
        argument.contra(DECISIVE, why_not_following(facts));
        return argument;
    };
    // Two slow disks in a row may be a coincidence.
    argument.pro(if hung(facts).len() > 2 { DECISIVE } else { STRONG }, why);
    for LostDuringFsync { change, disk, took_us, .. } in hung(facts) {
        argument.at(&disk.server);
        argument.pro(
            WEAK,
            format!(
                "{}: fsync took at least {} when it lost leadership at {} (median {})",
                disk.server,
                duration(took_us),
                facts.at(change.gap.from_us),
                duration(disk.p50_us)
            ),
        );
    }
    let elected = hung(facts).iter().filter(|own| own.change.to.span.from_us <= own.span.until_us).count();
    if elected > 0 {
        argument.pro(
            STRONG,
            format!("{elected} times another server won an election at that time. Votes need an fsync, so the disks of a majority were fast"),
        );
    }
    argument
}

fn why_not_following(facts: &Facts) -> String {
    let mut hung: Vec<&str> = hung(facts).iter().map(|own| own.disk.server.as_str()).collect();
    hung.dedup();
    match (slow_servers(facts).as_slice(), hung.as_slice()) {
        ([], _) => no_slow_sync(facts),
        (_, []) => format!(
            "no leader lost leadership by an fsync longer than the election timeout ({})",
            duration(facts.election_us)
        ),
        (_, [one]) => format!("only the disk of {one} was slow, and the next leader's was not"),
        (slow, _) => format!("disks of {} were slow, not only those of leaders", slow.join(", ")),
    }
}

/// A loss of leadership during an fsync that took longer than the election timeout.
struct LostDuringFsync<'a> {
    change: &'a Change,
    disk: &'a Disk,
    span: Span,
    took_us: u64,
}

fn hung(facts: &Facts) -> Vec<LostDuringFsync<'_>> {
    let hung = |change| {
        let (disk, span, took_us) = slow_span_before(facts, change)?;
        let is_long = took_us >= facts.election_us && !disk.stalled_in(facts.before(change), 0);
        is_long.then_some(LostDuringFsync { change, disk, span, took_us })
    };
    facts.losses().filter_map(hung).collect()
}

/// Factor between slow and fast: a disk counts as fast if the slow disk's fsyncs took at least this many times as long.
const WELL: u64 = 4;

/// Describes how the slow disk followed the leader, if it did: several leaders in a row lost leadership by their own disk.
///
/// Shared storage looks different: it is slow for followers too, because they write the same entries, and their votes.
fn follows_leaders(facts: &Facts) -> Option<String> {
    let hung = hung(facts);
    let is_well = |own: &LostDuringFsync<'_>, other: &Disk| other.worst_in(own.span) <= own.took_us / WELL;
    let is_alone = |own: &LostDuringFsync<'_>| {
        facts.disks.iter().all(|other| other.server == own.disk.server || is_well(own, other))
    };
    // If a follower's disk is slow too, the slow disk does not follow the leader.
    let is_of_leader = |disk: &Disk, (span, took): &(Span, u64)| {
        let mut own = facts.leaderships.iter().filter(|leadership| leadership.server == disk.server);
        *took < facts.election_us || own.any(|leadership| leadership.span.meets(*span, 0))
    };
    let are_of_leaders = facts.disks.iter().all(|disk| disk.slow.iter().all(|slow| is_of_leader(disk, slow)));
    let servers: Vec<&str> = hung.iter().map(|own| own.disk.server.as_str()).collect();
    let are_several = servers.iter().any(|server| *server != servers[0]);
    (are_several && are_of_leaders && hung.iter().all(is_alone) && !are_slow_together(facts)).then(|| {
        format!(
            "{} led in a row, and each lost leadership while only its own disk was slow",
            servers.join(", ")
        )
    })
}

/// Returns whether the disks of a majority were slow at the same time.
fn are_slow_together(facts: &Facts) -> bool {
    together(&facts.disks, |disk| &disk.slow).len() >= facts.majority().max(2)
}

/// Collects evidence for and against this cause: a disk stalled. No fsync returned for a long time, although there was
/// something to write.
pub fn stalled(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    // If most disks are slow, a long fsync does not mean that one of them stalled.
    let slow = slow_majority(facts);
    let are_all_slow = slow.is_some();
    if let Some(why) = slow {
        argument.contra(DECISIVE, why);
    }
    for disk in facts.disks.iter().filter(|_| !are_all_slow) {
        for stall in &disk.stalls {
            let took = duration(stall.us());
            let loss = facts.losses().find(|change| {
                change.from.server == disk.server && stall.meets(facts.before(change), facts.election_us)
            });
            argument.at(&disk.server);
            argument.pro(
                STRONG,
                format!(
                    "{}: no fsync returned for {took} {}, although there was something to write",
                    disk.server,
                    facts.span_of(*stall)
                ),
            );
            if let Some(change) = loss {
                let gone = facts.at(change.gap.from_us);
                argument.pro(DECISIVE, format!("{} lost leadership at {gone} during the stall", disk.server));
            } else if facts.lasts(*stall) {
                argument.pro(STRONG, format!("{}: the disk is still stalled", disk.server));
            }
            let before = disk.p50_us;
            if before < facts.heartbeat_us / 2 {
                argument.pro(WEAK, format!("its median fsync takes {}", duration(before)));
            }
        }
    }
    if argument.pro.is_empty() && !are_all_slow {
        argument.contra(DECISIVE, "no disk stalled while there was something to write");
    }
    argument
}

/// Returns the disk of the old leader with its highest fsync latency, if the disk was slow before this leader change.
fn slow_before<'a>(facts: &'a Facts, change: &Change) -> Option<(&'a Disk, u64)> {
    slow_span_before(facts, change).map(|(disk, _, took)| (disk, took))
}

/// Returns the disk of the old leader, its slowest period just before this leader change, and the highest fsync latency
/// in that period. `None` if the disk was not slow.
fn slow_span_before<'a>(facts: &'a Facts, change: &Change) -> Option<(&'a Disk, Span, u64)> {
    let disk = facts.disk(&change.from.server)?;
    let window = facts.before(change);
    let met = disk.slow.iter().filter(|(span, _)| span.meets(window, 0));
    met.max_by_key(|(_, took)| *took).map(|(span, took)| (disk, *span, *took))
}

fn slow_servers(facts: &Facts) -> Vec<String> {
    facts.disks.iter().filter(|disk| !disk.slow.is_empty()).map(|disk| disk.server.clone()).collect()
}

/// Names the servers with slow disks, if they are a majority and at least two.
pub fn slow_majority(facts: &Facts) -> Option<String> {
    let slow = slow_servers(facts);
    (slow.len() >= facts.majority().max(2)).then(|| format!("the disks of {} were slow", slow.join(", ")))
}

fn no_slow_sync(facts: &Facts) -> String {
    let p99 = facts.disks.iter().map(|disk| disk.p99_us).max().unwrap_or(0);
    format!(
        "no fsync took longer than the heartbeat interval ({}); highest p99 {}",
        duration(facts.heartbeat_us),
        duration(p99)
    )
}

/// Describes the median fsync latency of every disk except that of server `but`.
fn others(facts: &Facts, but: &str) -> String {
    let others = facts.disks.iter().filter(|disk| disk.server != but);
    let said: Vec<String> = others
        .map(|disk| match disk.p50_us {
            0 if !disk.is_measured => format!("{} reports no fsyncs", disk.server),
            0 => format!("{} shows no slow fsync", disk.server),
            median => format!("{} has a median of {}", disk.server, duration(median)),
        })
        .collect();
    said.join(", ")
}
