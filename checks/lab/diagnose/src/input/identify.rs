//! Completes the input: the servers' names, what is missing, and the terms that etcd's metrics lack.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use raftlab_monitoring::{Role, Sample};

use super::gauges::WARNING;
use super::{Input, RoleChange, Terms, Warning};
use crate::facts::listed;

/// Maximum time from a scrape's request to its answer, in microseconds. The server may become leader in between.
const LATE_US: u64 = 1_000_000;

impl Input {
    /// Gives each member one name, orders everything by time, and completes the terms.
    pub(crate) fn complete(&mut self) {
        let scraped_system = self.samples.iter().find_map(|sample| sample.system);
        self.system = scraped_system.or(self.system);

        self.note_missing();
        self.name_servers();
        self.take_gauges();
        self.samples.sort_by_key(|sample| sample.at_us);
        self.role_changes.sort_by_key(|change| change.at_us);

        let answers = || self.samples.iter().filter(|sample| sample.reachable);
        let has_terms = answers().next().is_some() && answers().all(|sample| sample.term.is_some());
        if self.logs > 0 {
            self.merge_logs();
        }
        if !has_terms && self.terms != Terms::Logged {
            count_terms(&mut self.samples);
            self.terms = Terms::Counted;
        }
    }

    /// Takes the terms from etcd's logs, and keeps only what they say about the scraped servers while they were scraped.
    fn merge_logs(&mut self) {
        let mut unknown = BTreeSet::new();
        for mut change in mem::take(&mut self.role_changes) {
            if let Some(name) = self.names.get(&change.server) {
                change.server.clone_from(name);
                self.role_changes.push(change);
            } else {
                unknown.insert(change.server);
            }
        }
        if !unknown.is_empty() {
            let members = listed(unknown);
            let text =
                format!("the log of {members} was left out: no metrics have that member's ID");
            self.missing.insert(0, text);
        }

        if !self.role_changes.is_empty() {
            for sample in self.samples.iter_mut().filter(|sample| sample.reachable) {
                sample.term = Some(logged_term(sample, &self.role_changes));
            }
            self.terms = Terms::Logged;
        }

        let from_us = self.samples.first().map_or(0, |sample| sample.at_us);
        let until_us = self.samples.last().map_or(0, |sample| sample.at_us);
        self.role_changes
            .retain(|change| (from_us..=until_us).contains(&change.at_us));
        self.take_mismatches(from_us);
    }

    /// Replaces each member's ID by the name of its first sample.
    fn name_servers(&mut self) {
        for sample in &mut self.samples {
            if let Some(id) = &sample.member_id {
                let name = self
                    .names
                    .entry(id.clone())
                    .or_insert(sample.server.clone());
                sample.server.clone_from(name);
            }
        }

        let peers = self
            .samples
            .iter_mut()
            .flat_map(|sample| sample.peers.iter_mut().flatten());
        for peer in peers {
            if let Some(name) = self.names.get(&peer.server) {
                peer.server.clone_from(name);
            }
        }
    }

    /// Notes what could not be seen, and how to get it. What would help most comes first.
    fn note_missing(&mut self) {
        let has_only_files = self.checks.is_none() && !self.is_recorded;
        let has_one_moment = self.samples.len() <= self.servers().len();

        let mut gaps = Vec::new();
        if has_only_files {
            gaps.push(
                "the running cluster, for its health check and members: raftlab diagnose HOST:PORT",
            );
        }
        if !has_only_files || has_one_moment {
            gaps.push("metrics from before the incident: pass the address of Prometheus");
        }
        if self.load.is_empty() {
            gaps.push("the latency and the errors of clients, measured where they run");
        }
        self.missing.splice(..0, gaps.into_iter().map(String::from));
    }

    /// Turns the metrics beyond their limits into findings and warnings.
    fn take_gauges(&mut self) {
        for (server, (_, findings)) in mem::take(&mut self.gauges) {
            let (warnings, faults): (Vec<_>, Vec<_>) = findings
                .into_iter()
                .partition(|finding| finding.weight == WARNING);

            // A warning is dropped if the fault that it warns of has already happened.
            for warning in warnings {
                let mut known = faults.iter().chain(&self.findings);
                if !known.any(|fault| fault.cause == warning.cause) {
                    self.warnings.push(Warning {
                        server: server.clone(),
                        text: warning.text,
                    });
                }
            }

            // A total since the server's start is used only if there is a single page. With two pages, their difference
            // says more.
            let pages = self
                .samples
                .iter()
                .filter(|sample| sample.reachable && sample.server == server)
                .count();
            for mut fault in faults {
                if !fault.is_cumulative || pages < 2 {
                    fault.server.clone_from(&server);
                    self.findings.push(fault);
                }
            }
        }
    }
}

/// Returns the term that a server was in when it was scraped. The changes must be ordered by time.
fn logged_term(sample: &Sample, changes: &[RoleChange]) -> u64 {
    let latest_first = |until_us: u64| {
        changes
            .iter()
            .rev()
            .filter(move |change| change.at_us <= until_us)
    };
    let is_own = |change: &&RoleChange| change.server == sample.server;
    let is_election = |change: &&RoleChange| change.role == Role::Leader;

    // The server's own log knows best. Without it, assume the term of the latest leader.
    let own_change = if sample.is_leader() {
        latest_first(sample.at_us + LATE_US)
            .filter(is_election)
            .find(is_own)
    } else {
        latest_first(sample.at_us).find(is_own)
    };
    if let Some(change) = own_change.or_else(|| latest_first(sample.at_us).find(is_election)) {
        return change.term;
    }

    // The logs start after the sample, so work back from the next change of role. Assume that it raised the term by
    // one, unless it is a pre-vote, which keeps the term.
    match changes.iter().find(|change| change.at_us > sample.at_us) {
        Some(next) if next.role == Role::PreCandidate => next.term,
        Some(next) => next.term.saturating_sub(1),
        None => 0,
    }
}

/// Sets the terms by counting leaderships. A leadership is new if the server did not lead before, or has seen another
/// change of leader since.
fn count_terms(samples: &mut [Sample]) {
    let mut previous = BTreeMap::<&str, &Sample>::new();
    let mut elections: Vec<(u64, String)> = Vec::new();
    for sample in samples.iter().filter(|sample| sample.reachable) {
        let before = previous.insert(&sample.server, sample);
        let is_same_leadership = before.is_some_and(|before| {
            before.is_leader() && before.leader_changes >= sample.leader_changes
        });
        if sample.is_leader() && !is_same_leadership {
            elections.push((sample.at_us, sample.server.clone()));
        }
    }

    // A leader stays in the term of its own election. Any other server is in that of the latest one.
    for sample in samples.iter_mut().filter(|sample| sample.reachable) {
        let latest = elections.iter().rposition(|(at_us, leader)| {
            *at_us <= sample.at_us && (!sample.is_leader() || *leader == sample.server)
        });
        sample.term = Some(latest.map_or(0, |index| index as u64 + 1));
    }
}
