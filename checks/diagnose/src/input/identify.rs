//! Completes the input: names instead of IDs, and the roles and terms that the metrics of some systems lack.

use std::collections::BTreeMap;
use std::mem;

use raftlab_observe::{Role, Sample};

use super::logs::{LogLine, Meaning};
use super::{Input, RoleChange, Terms};

/// Maximum time from a scrape's request to its answer, in microseconds. The server may become leader in between.
const LATE_US: u64 = 1_000_000;

impl Input {
    /// Gives each member one name, merges the logs, orders everything by time, and completes roles and terms.
    pub(crate) fn complete(&mut self) {
        let scraped = self.samples.iter().find_map(|sample| sample.system);
        let has_terms = self.samples.iter().any(|sample| sample.term.is_some());
        let logged = self.logs.first().map(|log| log.system).filter(|_| !has_terms);
        self.system = scraped.or(logged).unwrap_or_default();
        self.note_missing();
        if has_terms {
            // The samples may have another clock than the logs, so these only tell how a process ended.
            let lines = self.logs.drain(..).flat_map(|log| log.lines);
            self.lines
                .extend(lines.filter(|line| matches!(line.meaning, Meaning::Panic | Meaning::Shutdown)));
        } else {
            self.merge_logs();
        }
        self.samples.sort_by_key(|sample| sample.at_us);
        self.role_changes.sort_by_key(|change| change.at_us);
        self.lines.sort_by_key(|line| line.at_us);
        derive_roles(&mut self.samples);
        self.terms = match (has_terms, self.role_changes.is_empty()) {
            (true, _) => Terms::Reported,
            (false, false) => take_terms(&mut self.samples, &self.role_changes),
            (false, true) => count_terms(&mut self.samples),
        };
    }

    /// Notes what could not be seen, and how to get it.
    fn note_missing(&mut self) {
        let has_no_events =
            self.role_changes.is_empty() && self.logs.iter().all(|log| log.role_changes.is_empty());
        let gaps = [
            (
                self.samples.is_empty(),
                "metrics: they show fsyncs, pending writes and pauses. Pass host:port of every server",
            ),
            (self.samples.len() == 1, "changes: save each server's metrics at two moments or more"),
            (
                !self.system.profile().reports_role,
                "pending writes, and whether a server has a leader: this system does not report them",
            ),
            (has_no_events, "events: the exact times of elections"),
            (
                self.logs.is_empty(),
                "logs: they show terms, panics and shutdowns. Pass them, too: journalctl -u SERVICE -o json --since -1h > n1.json",
            ),
            (self.load.is_empty(), "clients: their latency and errors, measured where they run"),
        ];
        self.missing
            .extend(gaps.iter().filter(|(is_missing, _)| *is_missing).map(|(_, gap)| gap.to_string()));
    }

    /// Matches logs with samples by the members' IDs, and replaces each ID by the name of its server.
    fn merge_logs(&mut self) {
        let mut names = BTreeMap::<String, String>::new();
        for sample in &mut self.samples {
            if let Some(id) = &sample.member_id {
                sample.server.clone_from(names.entry(id.clone()).or_insert_with(|| sample.server.clone()));
            }
        }
        let mut leaders = Vec::new();
        for log in mem::take(&mut self.logs) {
            let server = log.ids.iter().find_map(|id| names.get(id)).cloned().unwrap_or(log.server);
            for id in log.ids {
                names.entry(id).or_insert_with(|| server.clone());
            }
            let changes = log.role_changes.into_iter();
            self.role_changes.extend(changes.map(|change| RoleChange { server: server.clone(), ..change }));
            self.lines.extend(log.lines.into_iter().map(|line| LogLine { server: server.clone(), ..line }));
            leaders.extend(log.leaders);
        }
        // The leader's own log may be missing.
        for seen in leaders {
            let Some(server) = names.get(&seen.server).cloned() else { continue };
            let is_same = |known: &RoleChange| {
                (&known.server, known.role, known.term) == (&server, seen.role, seen.term)
            };
            if !self.role_changes.iter().any(is_same) {
                self.role_changes.push(RoleChange { server, ..seen });
            }
        }
        for (id, name) in &names {
            self.lines.iter_mut().for_each(|line| line.text = line.text.replace(id, name));
            let peers = self.samples.iter_mut().flat_map(|sample| sample.peers.iter_mut().flatten());
            peers.filter(|peer| peer.server == *id).for_each(|peer| peer.server.clone_from(name));
        }
    }
}

/// Derives missing roles from counters that grew since the last sample of the same server: only a leader measures its
/// contact with followers, and only a candidate starts elections. A role lasts until a leader sends `AppendEntries`.
fn derive_roles(samples: &mut [Sample]) {
    let mut last = BTreeMap::new();
    for sample in samples.iter_mut().filter(|sample| sample.reachable) {
        let now = (sample.received, sample.votes_asked, sample.appends);
        let ((contacts, elections, appends), before) =
            last.remove(&sample.server).unwrap_or((now, Role::Follower));
        let role = match before {
            _ if sample.received > contacts => Role::Leader,
            _ if sample.votes_asked > elections => Role::Candidate,
            _ if sample.appends != appends => Role::Follower,
            unchanged => unchanged,
        };
        last.insert(sample.server.clone(), (now, role));
        sample.role.get_or_insert(role);
    }
}

/// Takes the terms from the logs' changes of role.
fn take_terms(samples: &mut [Sample], changes: &[RoleChange]) -> Terms {
    for sample in samples.iter_mut().filter(|sample| sample.reachable) {
        let until = |at_us: u64| changes.iter().rev().filter(move |change| change.at_us <= at_us);
        let (at_us, leads) = (sample.at_us, |change: &&RoleChange| change.role == Role::Leader);
        let last = match sample.role {
            Some(Role::Leader) => {
                until(at_us + LATE_US).filter(leads).find(|change| change.server == sample.server)
            }
            _ => until(at_us).find(|change| change.server == sample.server),
        };
        // If the log starts after the sample, use the next change's term, minus one unless that is a pre-vote.
        let next = changes.iter().find(|change| change.at_us > at_us);
        let before =
            next.map_or(0, |next| next.term.saturating_sub((next.role != Role::PreCandidate).into()));
        sample.term = Some(last.or_else(|| until(at_us).find(leads)).map_or(before, |change| change.term));
    }
    Terms::Logged
}

/// Sets the terms by counting leaderships. A leadership is new if the server did not lead before, or has seen another
/// change of leader since.
fn count_terms(samples: &mut [Sample]) -> Terms {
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
        let is_its_leader = |server: &String| sample.role != Some(Role::Leader) || *server == sample.server;
        let until =
            starts.iter().rposition(|(at_us, server)| *at_us <= sample.at_us && is_its_leader(server));
        sample.term = Some(until.map_or(0, |at| at as u64 + 1));
    }
    Terms::Counted
}
