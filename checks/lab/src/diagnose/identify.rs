//! Completes the samples of other systems: names instead of IDs, and terms, which their metrics do not contain.

use std::collections::BTreeMap;

use raftlab_node::event::{Event, EventKind};
use raftlab_node::role::RoleReason;
use raftlab_observe::{EventLine, Role, Sample};

use super::input::Input;
use super::logs::Log;
use super::systems::{self, System};

/// Maximum time from a scrape's request to its answer, in microseconds. The server may become leader in between.
const LATE_US: u64 = 1_000_000;

/// Gives each member one name, adds the logs, and completes roles and terms.
pub fn complete(input: &mut Input, logs: Vec<Log>) {
    if let Some(log) = logs.first().filter(|_| input.samples.is_empty()) {
        input.system = log.system;
    }
    if !input.system.is_foreign() {
        input.has_terms = true;
        return input.order();
    }
    missing(input, &logs);
    let mut names = BTreeMap::<String, String>::new();
    for sample in &mut input.samples {
        if let Some(id) = &sample.member_id {
            sample.server.clone_from(names.entry(id.clone()).or_insert_with(|| sample.server.clone()));
        }
    }
    let mut leaders = Vec::new();
    for mut log in logs {
        let known = log.ids.iter().find_map(|id| names.get(id)).cloned();
        let server = known.unwrap_or_else(|| log.server.clone());
        for id in log.ids {
            names.entry(id).or_insert_with(|| server.clone());
        }
        log.events.iter_mut().for_each(|event| event.event.server.clone_from(&server));
        log.remarks.iter_mut().for_each(|remark| remark.server.clone_from(&server));
        input.events.append(&mut log.events);
        input.remarks.append(&mut log.remarks);
        leaders.append(&mut log.leaders);
    }
    for (at_us, id, term) in leaders {
        // The leader's own log may be missing.
        let Some(server) = names.get(&id) else { continue };
        let is_known = input
            .events
            .iter()
            .any(|event| leads(event) && event.event.term == term && event.event.server == *server);
        if !is_known {
            let event = Event {
                unix_us: at_us,
                server: server.clone(),
                term,
                kind: EventKind::Role { from: Role::Candidate, to: Role::Leader, reason: RoleReason::Votes },
            };
            input.events.push(EventLine { at_us, event });
        }
    }
    for (id, name) in &names {
        for remark in input.remarks.iter_mut().filter(|remark| remark.says.contains(id.as_str())) {
            remark.says = remark.says.replace(id.as_str(), name);
        }
        for peer in input.samples.iter_mut().flat_map(|sample| sample.peers.iter_mut().flatten()) {
            if peer.server == *id {
                peer.server.clone_from(name);
            }
        }
    }
    input.order();
    systems::roles(&mut input.samples);
    input.has_terms = !input.events.is_empty();
    if input.has_terms { terms_of_logs(input) } else { count_leaderships(&mut input.samples) }
}

/// Notes what could not be seen, and how to get it.
fn missing(input: &mut Input, logs: &[Log]) {
    if logs.is_empty() {
        let get =
            if input.system == System::Etcd { "journalctl -u etcd -o json" } else { "journalctl -o json" };
        input.missing.push(format!(
            "logs: they show terms, pre-vote, and messages of other clusters. Pass them, too: {get} --since -1h > n1.json"
        ));
    }
    if input.samples.is_empty() {
        input.missing.push(
            "metrics: they show fsyncs, pending writes and pauses. Pass host:port of every server".into(),
        );
    } else if input.system != System::Etcd {
        input.missing.push(
            "pending writes, and whether a server has a leader: hashicorp/raft does not report them".into(),
        );
    }
    input.missing.push("clients: their latency and errors, measured where they run".into());
}

fn leads(event: &EventLine) -> bool {
    event.role() == Some(Role::Leader)
}

/// Takes the terms from the logs' changes of role.
fn terms_of_logs(input: &mut Input) {
    let events = &input.events;
    let last = |until_us: u64, is_right: &dyn Fn(&EventLine) -> bool| {
        let until = events.iter().rev().filter(|event| event.at_us <= until_us);
        until.into_iter().find(|event| is_right(event)).map(|event| event.event.term)
    };
    for sample in input.samples.iter_mut().filter(|sample| sample.reachable && sample.term.is_none()) {
        let (at_us, server) = (sample.at_us, &sample.server);
        let is_own = |event: &EventLine| event.event.server == *server;
        let own = match sample.role {
            Some(Role::Leader) => last(at_us + LATE_US, &|event| is_own(event) && leads(event)),
            _ => last(at_us, &is_own),
        };
        // If the log starts after the sample, use the next event's term, minus one unless that event is a pre-vote.
        let before = || {
            let next = events.iter().find(|event| event.at_us > at_us)?;
            let has_risen = next.role() != Some(Role::PreCandidate);
            Some(next.event.term.saturating_sub(u64::from(has_risen)))
        };
        sample.term = own.or_else(|| last(at_us, &leads)).or_else(before).or(Some(0));
    }
}

/// Sets the terms of samples without one, by counting leaderships. A leadership is new if the server did not lead before,
/// or has seen another change of leader since.
fn count_leaderships(samples: &mut [Sample]) {
    let mut before = BTreeMap::<&str, (bool, Option<u64>)>::new();
    let mut starts: Vec<(u64, String)> = Vec::new();
    for sample in samples.iter().filter(|sample| sample.reachable) {
        let leads = sample.role == Some(Role::Leader);
        let last = before.insert(&sample.server, (leads, sample.leader_changes));
        if leads && last.is_none_or(|(led, changes)| !led || changes < sample.leader_changes) {
            starts.push((sample.at_us, sample.server.clone()));
        }
    }
    for sample in samples.iter_mut().filter(|sample| sample.reachable) {
        let is_own = |server: &String| sample.role != Some(Role::Leader) || *server == sample.server;
        let until = starts.iter().rposition(|(at_us, server)| *at_us <= sample.at_us && is_own(server));
        sample.term = Some(until.map_or(0, |at| at as u64 + 1));
    }
}
