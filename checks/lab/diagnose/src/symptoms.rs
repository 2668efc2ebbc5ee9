//! Measurements that show symptoms, one line for each kind. They are listed even if they are normal.

use raftlab_common::format::duration;
use raftlab_monitoring::Sample;
use serde::Serialize;

use crate::causes::FLAPS;
use crate::facts::replication::{LAG_ELECTIONS, PENDING_MANY, PENDING_MIN, WAIT_HEARTBEATS};
use crate::facts::server::ServerFacts;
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
    let per_server = |measure: fn(&Facts, &ServerFacts) -> Option<String>| -> Vec<String> {
        facts
            .servers
            .iter()
            .filter_map(|server| Some(format!("{server} {}", measure(facts, server)?)))
            .collect()
    };
    let mut symptoms = Vec::new();
    let mut add = |what, values: Vec<String>| {
        if !values.is_empty() {
            let text = values.join("; ");
            symptoms.push(Symptom { what, text });
        }
    };

    add("leaders", leaders(facts));
    let gaps = facts.leaderless.iter().map(|gap| facts.period(*gap));
    add("no leader", gaps.collect());
    add("terms", per_server(terms));
    add("fsync", per_server(fsync));
    add("waiting", per_server(waiting));
    add("no majority", per_server(quorum_age));
    if facts.sees_clients() {
        let load = &facts.input.load;
        let done: u64 = load.iter().map(|second| second.done).sum();
        let text = format!("{done} operations in {} seconds", load.len());
        add("clients", vec![text]);
    }
    add("configuration", configurations(facts));
    if facts.lacks(Data::Metrics).is_none() {
        add("thresholds", thresholds(facts));
    }
    symptoms
}

/// Describes the latest leaderships.
fn leaders(facts: &Facts) -> Vec<String> {
    let left_out = facts.leaderships.len().saturating_sub(LEADERS_MAX);
    let mut leaders = Vec::new();
    if left_out > 0 {
        leaders.push("…".to_string());
    }

    for leadership in &facts.leaderships[left_out..] {
        let when = facts.period(leadership.span);
        leaders.push(format!("{} {when}", facts.leader(leadership)));
    }
    leaders
}

/// Describes each configuration at the end, with the servers that have it.
fn configurations(facts: &Facts) -> Vec<String> {
    let by_server = facts
        .servers
        .iter()
        .filter_map(|server| Some((configuration(server)?, &server.name)));
    grouped(by_server)
        .iter()
        .map(|(voters, servers)| format!("{voters} at {}", listed(servers)))
        .collect()
}

/// Describes the thresholds. Those for flapping, lag and backlog were found with the drills on etcd.
fn thresholds(facts: &Facts) -> Vec<String> {
    let heartbeat = duration(facts.heartbeat_us);
    let election = duration(facts.election_us);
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

fn terms(facts: &Facts, server: &ServerFacts) -> Option<String> {
    if facts.input.terms == Terms::Counted {
        return None;
    }
    let first = server.answers().find_map(|sample| sample.term)?;
    let last = server.answers().rev().find_map(|sample| sample.term)?;
    Some(format!("{first} to {last}"))
}

fn fsync(_: &Facts, ServerFacts { disk, .. }: &ServerFacts) -> Option<String> {
    let worst_us = disk.worst_us();
    if worst_us == 0 {
        return disk.is_measured.then(|| "not slow".into());
    }

    // Some systems report only the total duration of their fsyncs, no percentiles.
    let known = [
        ("p50", disk.p50_us),
        ("p99", disk.p99_us),
        ("max", worst_us),
    ]
    .into_iter()
    .filter(|(_, us)| *us > 0)
    .map(|(name, us)| format!("{name} {}", duration(us)));
    Some(listed(known))
}

fn waiting(facts: &Facts, server: &ServerFacts) -> Option<String> {
    let busiest = server.answers().max_by_key(|sample| sample.pending)?;
    let pending = busiest.pending?;
    let time = facts.time(busiest.at_us);
    let rejected = server.growth(|sample| sample.rejected);
    Some(format!("up to {pending} at {time}, {rejected} rejected"))
}

/// Describes the longest time since a leader's last contact with a majority.
fn quorum_age(facts: &Facts, server: &ServerFacts) -> Option<String> {
    let oldest = server
        .answers()
        .max_by_key(|sample| sample.quorum_age_us())?;
    Some(format!(
        "for up to {} at {}",
        duration(oldest.quorum_age_us()?),
        facts.time(oldest.at_us)
    ))
}

fn configuration(server: &ServerFacts) -> Option<String> {
    let Sample {
        voters,
        config_index,
        ..
    } = server.answers().next_back()?;
    let since = config_index.map_or(String::new(), |index| format!(" since {index}"));
    Some(format!("{{{}}}{since}", voters.as_ref()?.join(" ")))
}
