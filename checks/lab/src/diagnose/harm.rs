//! Impact of an incident, and observations without impact. Without any impact the cluster is healthy, and no cause is named.

use raftlab_observe::roles::Leadership;
use raftlab_observe::{Second, Span};
use raftlab_units::format::duration;

use super::disks;
use super::facts::Facts;
use super::leaders::{Change, Why};
use super::logs::{Kind, Remark};
use super::network::Isolation;

/// Minimum number of seconds with slow operations that counts as impact. A single one may be noise.
const SLOW_SECONDS_MIN: usize = 2;

/// Clock drift that leases tolerate, as a fraction of the correct speed.
const DRIFT: f64 = 0.1;

/// Returns the impact on users and operators.
pub fn harm(facts: &Facts) -> Vec<String> {
    let mut harm = Vec::new();
    harm.extend(facts.losses().map(|change| {
        // The old leader may not know yet that it has a successor.
        let gap = (change.gap.us() > 0).then(|| format!(" after {}", duration(change.gap.us())));
        format!(
            "{} lost leadership{} at {}; {} was elected{}{}",
            change.from.server,
            facts.term("of", change.from.term),
            facts.at(change.gap.from_us),
            change.to.server,
            facts.term("in", change.to.term),
            gap.unwrap_or_default()
        )
    }));
    let was_never_led = facts.was_never_led();
    if was_never_led {
        harm.push("there was never a leader".to_string());
    }
    let gaps = facts.leaderless.iter().filter(|gap| !was_never_led && gap.us() > facts.election_us);
    harm.extend(gaps.filter_map(|gap| {
        if facts.lasts(*gap) {
            return Some(format!("no leader since {}", facts.at(gap.from_us)));
        }
        // A past gap between two known leaders is part of the change of leadership.
        facts.leaderships.is_empty().then(|| format!("no leader {}", facts.span_of(*gap)))
    }));
    harm.extend(if facts.system.is_foreign() { risks(facts) } else { clients(facts) });
    // A server that is joining, or was removed, need not answer.
    let voters = facts.voters();
    let silent = facts.silences().filter(|own| facts.lasts(own.span) && own.span.us() > facts.election_us);
    let silent = silent.filter(|own| voters.contains(&own.server));
    harm.extend(
        silent.map(|own| format!("{} has not answered since {}", own.server, facts.at(own.span.from_us))),
    );
    let cut = facts.isolations.iter().filter(|cut| facts.lasts(cut.span));
    harm.extend(
        cut.map(|cut| format!("{} has been isolated since {}", cut.server, facts.at(cut.span.from_us))),
    );
    let stalled = facts.disks.iter().flat_map(|disk| disk.stalls.iter().map(move |stall| (disk, stall)));
    harm.extend(stalled.filter(|(_, stall)| facts.lasts(**stall)).map(|(disk, stall)| {
        format!("{}: no fsync has returned since {}", disk.server, facts.at(stall.from_us))
    }));
    if !facts.conflicts.is_empty() {
        harm.push("servers have different voters at the same log index".to_string());
    }
    if !facts.concurrent_leaders.is_empty() {
        harm.push("two leaders committed entries at the same time".to_string());
    }
    let wrong = facts.clock_errors.iter().filter(|wrong| wrong.is_jump || (wrong.rate - 1.0).abs() > DRIFT);
    harm.extend(wrong.map(|wrong| {
        let does = if wrong.is_jump { "jumped" } else { "drifts" };
        format!("{}: the clock {does} by more than leases tolerate", wrong.server)
    }));
    harm
}

/// Returns problems that count as impact in another system, such as etcd. There are no results of clients, so a slow
/// disk or a missing server counts even if it recovered.
fn risks(facts: &Facts) -> Vec<String> {
    let mut risks = Vec::new();
    let is_past =
        |span: Span, elections: u64| !facts.lasts(span) && span.us() * 2 >= elections * facts.election_us;
    for silence in facts.silences().filter(|own| is_past(own.span, 3)) {
        risks.push(format!("{} did not answer {}", silence.server, facts.span_of(silence.span)));
    }
    for cut in facts.isolations.iter().filter(|cut| is_past(cut.span, 4)) {
        risks.push(format!("{} had no leader {}", cut.server, facts.span_of(cut.span)));
    }
    for disk in facts.disks.iter().filter(|disk| !disk.slow.is_empty()) {
        risks.push(format!("{}: fsync took up to {}", disk.server, duration(disk.worst_us())));
    }
    for lag in &facts.lags {
        let (server, behind) = (&lag.server, duration(lag.behind_us));
        risks.push(format!("{server} was up to {behind} and {} entries behind the leader", lag.entries));
    }
    if let Some(backlog) = &facts.backlog {
        risks.push(format!("a write took about {}", duration(backlog.wait_us)));
    }
    let has_metrics = facts.series.iter().any(|own| !own.samples.is_empty());
    let is_grave = |remark: &&Remark| match remark.kind {
        Kind::OtherCluster | Kind::Removed | Kind::QueueFull => true,
        Kind::SlowFsync | Kind::BlamesDisk | Kind::LateHeartbeat | Kind::NoQuorum | Kind::Panic => {
            !has_metrics
        }
        _ => false,
    };
    risks.extend(
        facts.remarks.iter().find(is_grave).map(|remark| format!("{}: {}", remark.place, remark.says)),
    );
    risks
}

/// Describes lines in which a server blames its disk, although its fsyncs were fast.
fn wrong_blame(facts: &Facts) -> Option<String> {
    let is_fast = |remark: &&Remark| {
        facts.disk(&remark.server).is_some_and(|disk| disk.moments.is_empty() && disk.p99_us > 0)
    };
    let mut wrong = facts.remarks_of(Kind::BlamesDisk).filter(is_fast);
    let first = wrong.next()?;
    let p99 = duration(facts.disk(&first.server)?.p99_us);
    Some(format!(
        "{}: the log blames a slow disk ({} such lines). That is wrong: 99 % of its fsyncs took less than {p99}. The process \
         itself was late",
        first.place,
        wrong.count() + 1
    ))
}

fn clients(facts: &Facts) -> Vec<String> {
    let mut harm = Vec::new();
    let sum = |read: fn(&Second) -> u64| facts.load.iter().map(read).sum::<u64>();
    let (failed, unknown) = (sum(|load| load.failed), sum(|load| load.unknown));
    if failed + unknown > 0 {
        harm.push(format!("clients: {failed} operations failed, {unknown} have an unknown outcome"));
    }
    let idle = facts.load.iter().filter(|load| load.done == 0).count();
    if idle > 0 {
        harm.push(format!("clients: no successful operation in {idle} of {} seconds", facts.load.len()));
    }
    let slow = facts.load.iter().filter(|load| load.done > 0 && load.p50_us >= facts.heartbeat_us).count();
    if slow >= SLOW_SECONDS_MIN {
        harm.push(format!(
            "clients: median latency above {1} in {slow} of {0} seconds",
            facts.load.len(),
            duration(facts.heartbeat_us)
        ));
    }
    harm
}

/// Returns observations that had no impact on users and operators, such as a follower that recovered.
pub fn notes(facts: &Facts) -> Vec<String> {
    if facts.system.is_foreign() {
        return wrong_blame(facts).into_iter().collect();
    }
    let mut notes = Vec::new();
    let led = |server: &str, at_us: u64| {
        let own = |own: &&Leadership| own.span.from_us <= at_us && at_us <= own.span.until_us;
        facts.leaderships.iter().filter(own).any(|own| own.server == server)
    };
    for own in &facts.series {
        let is_over = |cut: &&Isolation| !led(&cut.server, cut.span.from_us) && !facts.lasts(cut.span);
        let cuts = facts.isolations.iter().filter(|cut| cut.server == own.server).filter(is_over);
        if let Some(longest) = cuts.clone().max_by_key(|cut| cut.span.us()) {
            let (times, span) = (cuts.count(), facts.span_of(longest.span));
            let times = match times {
                0 | 1 => String::new(),
                2 => ", and once more".into(),
                _ => format!(", and {} more times", times - 1),
            };
            notes.push(format!("{} was isolated {span}{times}, and recovered", own.server));
        }
    }
    for silence in
        facts.silences().filter(|own| !led(&own.server, own.span.from_us) && !facts.lasts(own.span))
    {
        notes.push(format!(
            "{} did not answer {}, and recovered",
            silence.server,
            facts.span_of(silence.span)
        ));
    }
    notes.extend(slow_disks(facts));
    notes.extend(facts.changes.iter().filter_map(|change| planned(facts, change)));
    notes
}

/// Describes disks of a majority that were slow at the same time, but too briefly to cost a leader its leadership.
fn slow_disks(facts: &Facts) -> Option<String> {
    let slow = disks::together(&facts.disks, |disk| &disk.moments);
    let was_harmless = |span: &Span| !facts.losses().any(|change| span.meets(facts.before(change), 0));
    let is_short =
        slow.iter().all(|(disk, span, _)| disk.slow.is_empty() && !facts.lasts(*span) && was_harmless(span));
    let (servers, worst): (Vec<&str>, Vec<u64>) =
        slow.iter().map(|(disk, _, took)| (disk.server.as_str(), *took)).unzip();
    let span = Span {
        from_us: slow.iter().map(|(_, span, _)| span.from_us).min()?,
        until_us: slow.iter().map(|(_, span, _)| span.until_us).max()?,
    };
    (is_short && servers.len() >= facts.majority().max(2)).then(|| {
        format!(
            "the disks of {} were slow {} (fsync up to {}), and recovered",
            servers.join(", "),
            facts.span_of(span),
            duration(worst.into_iter().max().unwrap_or(0))
        )
    })
}

/// Describes a planned change of leadership that did not keep clients waiting.
fn planned(facts: &Facts, change: &Change) -> Option<String> {
    let (from, to, at) = (&change.from.server, &change.to.server, facts.at(change.to.span.from_us));
    match change.why {
        Why::Transferred => Some(format!("leadership was transferred from {from} to {to} at {at}")),
        Why::Removed if facts.idle_in(change.gap) == 0 => Some(format!(
            "leader {from} was removed; {to} was elected {} later, at {at}",
            duration(change.gap.us())
        )),
        Why::Removed | Why::Lost => None,
    }
}
