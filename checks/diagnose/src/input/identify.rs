//! Completes the input: the system, what is missing, and the roles and terms that the metrics of some systems lack.

use std::collections::BTreeMap;
use std::mem;

use raftlab_observe::{Role, Sample, System};

use super::logs::origin::Origin;
use super::{Input, RoleChange, Terms, Warning};

/// Maximum time from a scrape's request to its answer, in microseconds. The server may become leader in between.
const LATE_US: u64 = 1_000_000;

impl Input {
    /// Gives each member one name, merges the logs, orders everything by time, and completes roles and terms.
    pub(crate) fn complete(&mut self) {
        let answers = || self.samples.iter().filter(|sample| sample.reachable);
        let has_terms = answers().next().is_some() && answers().all(|sample| sample.term.is_some());

        // Identify the system. Metrics take precedence, because they show it more reliably than logs do.
        self.find_origin();
        let scraped_system = self.samples.iter().find_map(|sample| sample.system);
        self.system = scraped_system.or(self.system);
        if self.system.is_none() && !self.is_recorded {
            self.system = self.logged_system();
        }

        self.note_missing();
        self.merge_logs();
        self.take_gauges();
        if self.origin < Origin::Unnamed {
            // Discard what was read from the log of an unsupported system, because the same words can mean something
            // else there.
            self.lines.clear();
            self.role_changes.clear();
            self.missing.clear();
        }

        self.samples.sort_by_key(|sample| sample.at_us);
        self.role_changes.sort_by_key(|change| change.at_us);
        self.lines.sort_by_key(|line| line.quote.moment.at_us);

        derive_roles(&mut self.samples);
        self.terms = if has_terms {
            Terms::Reported
        } else if self.role_changes.is_empty() {
            count_terms(&mut self.samples);
            Terms::Counted
        } else {
            take_terms(&mut self.samples, &self.role_changes);
            Terms::Logged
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
        let mentions = |system: &System| {
            self.files
                .iter()
                .filter_map(|file| file.mentions.get(system))
                .sum::<u64>()
        };
        let most_mentioned = System::ALL
            .into_iter()
            .filter(|system| mentions(system) > 0)
            .max_by_key(mentions);

        if most_mentioned.is_some() || self.files.is_empty() {
            most_mentioned
        } else if self.files.iter().any(|file| file.is_hashicorp) {
            Some(System::Consul)
        } else {
            Some(System::Etcd)
        }
    }

    /// Notes what could not be seen, and how to get it. What would help most comes first.
    fn note_missing(&mut self) {
        let has_only_files = self.checks.is_none() && !self.is_recorded;
        let logged_servers: usize = self.files.iter().map(|file| file.logs.len()).sum();
        let has_one_moment = self.samples.len() <= self.servers().len();

        let mut gaps = Vec::new();
        if self.files.is_empty() {
            gaps.push(
                "every server's log of the last hour, in files that are named after the servers",
            );
        }
        if has_only_files {
            gaps.push(
                "the running cluster, for its health check and members: raftlab diagnose HOST:PORT",
            );
        }
        if logged_servers == 1 {
            gaps.push("the logs of the other servers, from the same time");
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
                .partition(|finding| finding.weight == 0);

            // A finding without weight is a warning. It is dropped if the fault that it warns of has already happened.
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

/// Derives missing roles from counters that grew since the last sample of the same server: only a leader measures its
/// contact with followers, and only a candidate starts elections. A role lasts until a leader sends `AppendEntries`.
fn derive_roles(samples: &mut [Sample]) {
    let mut previous = BTreeMap::new();
    for sample in samples.iter_mut().filter(|sample| sample.reachable) {
        let counters = (sample.received, sample.votes_asked, sample.appends);
        let (counters_before, role_before) = previous
            .remove(&sample.server)
            .unwrap_or((counters, Role::Follower));
        let (contacts_before, elections_before, appends_before) = counters_before;

        let role = if sample.received > contacts_before {
            Role::Leader
        } else if sample.votes_asked > elections_before {
            Role::Candidate
        } else if sample.appends == appends_before {
            role_before
        } else {
            Role::Follower
        };
        previous.insert(sample.server.clone(), (counters, role));
        sample.role.get_or_insert(role);
    }
}

/// Takes the terms from the logs' changes of role.
fn take_terms(samples: &mut [Sample], changes: &[RoleChange]) {
    for sample in samples.iter_mut().filter(|sample| sample.reachable) {
        sample.term = Some(logged_term(sample, changes));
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
