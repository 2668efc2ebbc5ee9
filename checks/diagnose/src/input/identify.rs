//! Completes the input: the system, what is missing, and the roles and terms that the metrics of some systems lack.

use std::collections::BTreeMap;
use std::mem;

use raftlab_observe::{Role, Sample, System};

use super::logs::origin::Origin;
use super::{Finding, Input, RoleChange, Terms, Warning};

/// Maximum time from a scrape's request to its answer, in microseconds. The server may become leader in between.
const LATE_US: u64 = 1_000_000;

impl Input {
    /// Gives each member one name, merges the logs, orders everything by time, and completes roles and terms.
    pub(crate) fn complete(&mut self) {
        let mut answers = self
            .samples
            .iter()
            .filter(|sample| sample.reachable)
            .peekable();
        let has_terms = answers.peek().is_some() && answers.all(|sample| sample.term.is_some());
        let scraped = self.samples.iter().find_map(|sample| sample.system);
        self.find_origin();
        self.system = scraped
            .or(self.system)
            .or(self.logged_system().filter(|_| !self.is_recorded));
        self.note_missing();
        self.merge_logs();
        self.take_gauges();
        if self.origin < Origin::Unnamed {
            // In the log of another system, the same words can mean something else.
            self.lines.clear();
            self.role_changes.clear();
            self.missing.clear();
        }
        self.samples.sort_by_key(|sample| sample.at_us);
        self.role_changes.sort_by_key(|change| change.at_us);
        self.lines.sort_by_key(|line| line.quote.moment.at_us);
        derive_roles(&mut self.samples);
        self.terms = match (has_terms, self.role_changes.is_empty()) {
            (true, _) => Terms::Reported,
            (false, false) => take_terms(&mut self.samples, &self.role_changes),
            (false, true) => count_terms(&mut self.samples),
        };
    }

    /// Decides whether the system is supported. If it may be, the logs of other programs are left out.
    fn find_origin(&mut self) {
        let has_metrics = self.system.is_some() || !self.samples.is_empty();
        let logged = self.files.iter().map(|file| file.signs.origin()).max();
        self.origin = logged.filter(|_| !has_metrics).unwrap_or(Origin::Supported);
        if self.origin < Origin::Unnamed || self.is_recorded {
            return;
        }

        for file in self
            .files
            .extract_if(.., |file| file.signs.origin() == Origin::Other)
        {
            self.missing.push(format!(
                "{}: left out, because it is the log of an unsupported system",
                file.name
            ));
        }
    }

    /// Returns the system that the logs mention most, or else the one whose format they have.
    fn logged_system(&self) -> Option<System> {
        let count = |system: &System| {
            self.files
                .iter()
                .filter_map(|file| file.mentions.get(system))
                .sum::<u64>()
        };
        let most = System::ALL
            .into_iter()
            .filter(|system| count(system) > 0)
            .max_by_key(count);
        most.or(self
            .files
            .iter()
            .map(|file| {
                if file.is_hashicorp {
                    System::Consul
                } else {
                    System::Etcd
                }
            })
            .max())
    }

    /// Notes what could not be seen, and how to get it. What would help most comes first.
    fn note_missing(&mut self) {
        let is_saved = self.checks.is_none() && !self.is_recorded;
        let servers = self.files.iter().map(|file| file.logs.len()).sum::<usize>();
        let is_single = self.samples.len() <= self.servers().len();
        let gaps = [
            (
                self.files.is_empty(),
                "every server's log of the last hour, in files that are named after the servers",
            ),
            (
                is_saved,
                "the running cluster, for its health check and members: raftlab diagnose HOST:PORT",
            ),
            (
                servers == 1,
                "the logs of the other servers, from the same time",
            ),
            (
                !is_saved || is_single,
                "metrics from before the incident: pass the address of Prometheus",
            ),
            (
                self.load.is_empty(),
                "the latency and the errors of clients, measured where they run",
            ),
        ];
        let gaps = gaps
            .iter()
            .filter(|(is_missing, _)| *is_missing)
            .map(|(_, gap)| gap.to_string());
        self.missing.splice(..0, gaps);
    }

    /// Turns the metrics beyond their limits into findings and warnings.
    fn take_gauges(&mut self) {
        for (server, (_, found)) in mem::take(&mut self.gauges) {
            let pages = self
                .samples
                .iter()
                .filter(|sample| sample.reachable && sample.server == server)
                .count();
            let (near, found): (Vec<_>, Vec<_>) =
                found.into_iter().partition(|finding| finding.weight == 0);
            let has_come = |near: &Finding| {
                found
                    .iter()
                    .chain(&self.findings)
                    .any(|fault| fault.cause == near.cause)
            };
            for warning in near.into_iter().filter(|near| !has_come(near)) {
                self.warnings.push(Warning {
                    server: server.clone(),
                    text: warning.text,
                });
            }

            let found = found
                .into_iter()
                .filter(|finding| !finding.is_cumulative || pages < 2);
            self.findings.extend(found.map(|finding| Finding {
                server: server.clone(),
                ..finding
            }));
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
        let until = |at_us: u64| {
            changes
                .iter()
                .rev()
                .filter(move |change| change.at_us <= at_us)
        };
        let (at_us, leads) = (sample.at_us, |change: &&RoleChange| {
            change.role == Role::Leader
        });
        let last = match sample.role {
            Some(Role::Leader) => until(at_us + LATE_US)
                .filter(leads)
                .find(|change| change.server == sample.server),
            _ => until(at_us).find(|change| change.server == sample.server),
        };
        // If the log starts after the sample, use the next change's term, minus one unless that is a pre-vote.
        let next = changes.iter().find(|change| change.at_us > at_us);
        let before = next.map_or(0, |next| {
            next.term
                .saturating_sub((next.role != Role::PreCandidate).into())
        });
        sample.term = Some(
            last.or_else(|| until(at_us).find(leads))
                .map_or(before, |change| change.term),
        );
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
        let is_its_leader =
            |server: &String| sample.role != Some(Role::Leader) || *server == sample.server;
        let until = starts
            .iter()
            .rposition(|(at_us, server)| *at_us <= sample.at_us && is_its_leader(server));
        sample.term = Some(until.map_or(0, |at| at as u64 + 1));
    }
    Terms::Counted
}
