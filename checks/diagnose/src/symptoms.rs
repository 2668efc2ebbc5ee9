//! Measurements that show symptoms, one line for each kind. They are listed even if they are normal.

use raftlab_observe::Sample;
use raftlab_units::format::duration;
use serde::Serialize;

use crate::causes::FLAPS;
use crate::facts::replication::{LAG_ELECTIONS, PENDING_MANY, PENDING_MIN, WAIT_HEARTBEATS};
use crate::facts::server::Server;
use crate::facts::{Data, Facts, grouped, listed};
use crate::input::Terms;

/// Number of the latest leaderships that are listed.
const LEADERS_MAX: usize = 10;

/// Measurements of one kind, normal or not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Symptom {
    /// Kind of measurement, such as `fsync`.
    pub what: &'static str,
    /// Measured values, as text.
    pub text: String,
}

/// Returns the measurements of all kinds for which there is data, and the thresholds that they were compared with.
pub fn symptoms(facts: &Facts) -> Vec<Symptom> {
    let each = |measure: fn(&Facts, &Server) -> Option<String>| -> Vec<String> {
        facts
            .servers
            .iter()
            .filter_map(|server| Some(format!("{server} {}", measure(facts, server)?)))
            .collect()
    };
    let (earlier, latest) = facts
        .leaderships
        .split_at(facts.leaderships.len().saturating_sub(LEADERS_MAX));
    let leaders = latest.iter().map(|led| {
        // The end of a leadership is in the leader's own log, which may be missing.
        let when = if facts.has_scrapes() {
            facts.period(led.span)
        } else {
            format!("since {}", facts.time(led.span.from_us))
        };
        format!("{} {when}", facts.leader(led))
    });
    let leaders = (!earlier.is_empty())
        .then(|| "…".to_string())
        .into_iter()
        .chain(leaders);
    let voters = grouped(
        facts
            .servers
            .iter()
            .filter_map(|server| Some((configuration(server)?, &server.name))),
    );
    let done: u64 = facts.input.load.iter().map(|second| second.done).sum();
    let clients = facts
        .sees_clients()
        .then(|| format!("{done} operations in {} seconds", facts.input.load.len()));
    let all = [
        ("leaders", leaders.collect()),
        (
            "no leader",
            facts
                .leaderless
                .iter()
                .map(|gap| facts.period(*gap))
                .collect(),
        ),
        ("terms", each(terms)),
        ("fsync", each(fsync)),
        ("waiting", each(waiting)),
        ("no majority", each(quorum_age)),
        ("clients", Vec::from_iter(clients)),
        (
            "configuration",
            voters
                .iter()
                .map(|(voters, at)| format!("{voters} at {}", listed(at)))
                .collect(),
        ),
        (
            "thresholds",
            if facts.lacks(Data::Metrics).is_none() {
                thresholds(facts)
            } else {
                Vec::new()
            },
        ),
    ];
    let known = all.into_iter().filter(|(_, values)| !values.is_empty());
    known
        .map(|(what, values)| Symptom {
            what,
            text: values.join("; "),
        })
        .collect()
}

/// Describes the thresholds. Those for flapping, lag and backlog were found with the drills on etcd.
fn thresholds(facts: &Facts) -> Vec<String> {
    let (heartbeat, election) = (duration(facts.heartbeat_us), duration(facts.election_us));
    let source = if facts.lacks(Data::Timeouts).is_some() {
        "default "
    } else {
        ""
    };
    let wait = duration(facts.heartbeat_us * WAIT_HEARTBEATS);
    vec![
        format!("slow fsync: {heartbeat} (the {source}heartbeat interval)"),
        format!("isolation, lost majority: {election} (the {source}election timeout)"),
        format!("flapping: {FLAPS} lost leaderships"),
        format!("lag: {}", duration(facts.election_us * LAG_ELECTIONS)),
        format!(
            "backlog: {PENDING_MIN} writes that wait {wait}, or {PENDING_MANY} that wait a quarter of that"
        ),
    ]
}

fn terms(facts: &Facts, server: &Server) -> Option<String> {
    let mut terms = server
        .answers()
        .filter_map(|sample| sample.term)
        .filter(|_| facts.input.terms != Terms::Counted);
    Some(format!(
        "{} to {}",
        terms.clone().next()?,
        terms.next_back()?
    ))
}

fn fsync(_: &Facts, Server { disk, .. }: &Server) -> Option<String> {
    let worst_us = disk.worst_us();
    // Some systems report only the total duration of their fsyncs, no percentiles.
    let values = [
        ("p50", disk.p50_us),
        ("p99", disk.p99_us),
        ("max", worst_us),
    ]
    .into_iter();
    let known = listed(
        values
            .filter(|(_, us)| *us > 0)
            .map(|(name, us)| format!("{name} {}", duration(us))),
    );
    if worst_us > 0 {
        Some(known)
    } else {
        disk.is_measured.then(|| "not slow".into())
    }
}

fn waiting(facts: &Facts, server: &Server) -> Option<String> {
    let (most, rejected) = (
        server.answers().max_by_key(|sample| sample.pending)?,
        server.growth(|sample| sample.rejected),
    );
    Some(format!(
        "up to {} at {}, {rejected} rejected",
        most.pending?,
        facts.time(most.at_us)
    ))
}

/// Describes the longest time since a leader's last contact with a majority.
fn quorum_age(facts: &Facts, server: &Server) -> Option<String> {
    let oldest = server
        .answers()
        .max_by_key(|sample| sample.quorum_age_us())?;
    Some(format!(
        "for up to {} at {}",
        duration(oldest.quorum_age_us()?),
        facts.time(oldest.at_us)
    ))
}

fn configuration(server: &Server) -> Option<String> {
    let Sample {
        voters,
        config_index,
        ..
    } = server.answers().next_back()?;
    let since = config_index.map_or(String::new(), |index| format!(" since {index}"));
    Some(format!("{{{}}}{since}", voters.as_ref()?.join(" ")))
}
