//! Measurements that show symptoms, one line for each kind. They are listed even if they are normal.

use raftlab_observe::{Sample, Second};
use raftlab_units::format::duration;
use serde::Serialize;

use super::causes::FLAPS;
use super::facts::Facts;
use super::replication::{LAG_ELECTIONS, PENDING_MANY, PENDING_MIN, WAIT_HEARTBEATS};

/// Measurements of one kind, normal or not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Symptom {
    /// Kind of measurement, such as `fsync`.
    pub what: &'static str,
    /// Measured values, as text.
    pub says: String,
}

/// Returns the measurements of all kinds, normal or not.
pub fn symptoms(facts: &Facts) -> Vec<Symptom> {
    let all = [
        ("leaders", leaders(facts)),
        ("no leader", leaderless(facts)),
        ("terms", terms(facts)),
        ("fsync", fsync(facts)),
        ("waiting", waiting(facts)),
        ("quorum", quorum(facts)),
        ("clients", clients(facts)),
        ("unreachable", unreachable(facts)),
        ("isolated", out_of_touch(facts)),
        ("configuration", configuration(facts)),
    ];
    let is_known = |says: &String| !facts.system.is_foreign() || !says.contains("unknown") && says != "none";
    let known = all.into_iter().filter(|(_, says)| is_known(says));
    let thresholds = thresholds(facts).into_iter().filter(|_| facts.system.is_foreign());
    known
        .chain(thresholds.map(|says| ("threshold", says)))
        .map(|(what, says)| Symptom { what, says })
        .collect()
}

/// Describes the thresholds for other systems, each with its source.
fn thresholds(facts: &Facts) -> [String; 4] {
    let (heartbeat, election) = (duration(facts.heartbeat_us), duration(facts.election_us));
    let (lag, wait) =
        (duration(facts.election_us * LAG_ELECTIONS), duration(facts.heartbeat_us * WAIT_HEARTBEATS));
    [
        format!("slow fsync: {heartbeat} (the default heartbeat interval; etcd's FAQ asks for 10 ms)"),
        format!("isolation, lost majority: {election} without a leader (the default election timeout)"),
        format!(
            "flapping: {FLAPS} lost leaderships (from `lab drill --on etcd`; etcd's alert: 4 in 15 minutes)"
        ),
        format!(
            "lag: {lag}; backlog: {PENDING_MIN} writes that wait {wait}, or {PENDING_MANY} that wait a quarter of that (from `lab drill --on etcd`)"
        ),
    ]
}

#[expect(clippy::needless_pass_by_value, reason = "callers pass a list that they just collected")]
fn listed(all: Vec<String>, none: &str) -> String {
    if all.is_empty() { none.to_string() } else { all.join("; ") }
}

fn leaders(facts: &Facts) -> String {
    let led = facts.leaderships.iter();
    let led = led
        .map(|own| format!("{}{} {}", own.server, facts.term("in", own.term), facts.span_of(own.span)))
        .collect();
    let (unasked, all) = (facts.losses().count(), facts.changes.len());
    format!("{} · {all} changes, {unasked} unplanned", listed(led, "none"))
}

fn leaderless(facts: &Facts) -> String {
    let total: u64 = facts.leaderless.iter().map(|gap| gap.us()).sum();
    match facts.leaderless.iter().max_by_key(|gap| gap.us()) {
        None => "none after the first election".to_string(),
        Some(longest) => format!("{} in total, longest {}", duration(total), facts.span_of(*longest)),
    }
}

fn terms(facts: &Facts) -> String {
    if !facts.has_terms {
        return "unknown".to_string();
    }
    let of = |own: &super::series::Series| {
        let terms: Vec<u64> = own.answers().filter_map(|sample| sample.term).collect();
        Some(format!("{} {} to {}", own.server, terms.first()?, terms.last()?))
    };
    listed(facts.series.iter().filter_map(of).collect(), "unknown")
}

fn fsync(facts: &Facts) -> String {
    let of = |disk: &super::disks::Disk| {
        let worst = disk.worst_us().max(disk.p99_us);
        if disk.p99_us == 0 && facts.system.is_foreign() {
            // The system reports only the total duration of its fsyncs, no percentiles.
            let took = if worst > 0 { format!("max {}", duration(worst)) } else { "not slow".into() };
            return format!("{} {took}", disk.server);
        }
        format!(
            "{} p50 {}, p99 {}, max {}",
            disk.server,
            duration(disk.p50_us),
            duration(disk.p99_us),
            duration(worst)
        )
    };
    let said = if facts.is_timing_said { "" } else { " (defaults)" };
    format!(
        "{} · heartbeat interval {}, election timeout {}{said}",
        listed(
            facts.disks.iter().filter(|disk| disk.p99_us > 0 || disk.is_measured).map(of).collect(),
            "unknown"
        ),
        duration(facts.heartbeat_us),
        duration(facts.election_us)
    )
}

fn waiting(facts: &Facts) -> String {
    let of = |own: &super::series::Series| {
        let most = own.answers().max_by_key(|sample| sample.pending)?;
        let refused: u64 =
            own.pairs().filter_map(|(one, next)| super::disks::delta(one.rejected, next.rejected)).sum();
        Some(format!(
            "{} up to {} at {}, {refused} rejected",
            own.server,
            most.pending?,
            facts.at(most.at_us)
        ))
    };
    listed(facts.series.iter().filter_map(of).collect(), "unknown")
}

fn quorum(facts: &Facts) -> String {
    let age = |sample: &Sample| sample.quorum_age_us();
    let of = |own: &super::series::Series| {
        let oldest = own.answers().max_by_key(|sample| age(sample))?;
        Some(format!("{} up to {} at {}", own.server, duration(age(oldest)?), facts.at(oldest.at_us)))
    };
    format!(
        "time since the last contact with a majority: {}",
        listed(facts.series.iter().filter_map(of).collect(), "unknown")
    )
}

fn clients(facts: &Facts) -> String {
    if facts.load.is_empty() {
        return "unknown: no load.jsonl".to_string();
    }
    let sum = |read: fn(&Second) -> u64| facts.load.iter().map(read).sum::<u64>();
    let idle = facts.load.iter().filter(|load| load.done == 0).count();
    format!(
        "{} done, {} failed, {} unknown; {idle} of {} seconds without a successful operation",
        sum(|load| load.done),
        sum(|load| load.failed),
        sum(|load| load.unknown),
        facts.load.len()
    )
}

fn unreachable(facts: &Facts) -> String {
    let all = facts.silences().map(|own| {
        let then = match own.then {
            super::series::Then::Restarted => "then restarted",
            super::series::Then::WentOn => "then continued by the same process",
            super::series::Then::Unknown => "never again",
        };
        format!("{} {}, {then}", own.server, facts.span_of(own.span))
    });
    listed(all.collect(), "none")
}

fn out_of_touch(facts: &Facts) -> String {
    let of = |own: &super::series::Series| {
        let cuts = facts.isolations.iter().filter(|cut| cut.server == own.server);
        let longest = cuts.clone().max_by_key(|cut| cut.span.us())?;
        Some(format!("{} {} times, longest {}", own.server, cuts.count(), facts.span_of(longest.span)))
    };
    listed(facts.series.iter().filter_map(of).collect(), "none")
}

fn configuration(facts: &Facts) -> String {
    let mut all: Vec<(String, Vec<&str>)> = Vec::new();
    for own in &facts.series {
        let Some(last) = own.answers().last().filter(|last| last.voters.is_some()) else { continue };
        let voters = last.voters.as_deref().unwrap_or_default().join(" ");
        let says =
            format!("{{{voters}}} since {}", last.config_index.map_or("?".into(), |at| at.to_string()));
        match all.iter_mut().find(|(known, _)| *known == says) {
            Some((_, servers)) => servers.push(&own.server),
            None => all.push((says, vec![&own.server])),
        }
    }
    listed(
        all.into_iter().map(|(says, servers)| format!("{says} at {}", servers.join(" "))).collect(),
        "unknown",
    )
}
