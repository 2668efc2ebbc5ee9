//! The positive evidence without which no cluster is called healthy: every server that answers passes its own health
//! check, and every member is accounted for.
//!
//! A server that does not answer here may only be out of this machine's reach. The cluster's own view decides.

use raftlab_observe::{PeerSample, Role, Sample, System};

use super::api::Member;
use super::client::{Problem, accepts};
use super::endpoint::Endpoint;
use crate::evidence::{DECISIVE, STRONG};
use crate::facts::listed;
use crate::input::{Finding, Input};
use crate::systems::api;

/// Time since the last message, in milliseconds, up to which a server has contact with another.
const CONTACT_MS: u64 = 3000;

const ONLY_JSON: &str =
    "more than ten seconds of metrics: turn on Prometheus' format under `telemetry`";

/// The results of the checks of running servers.
#[derive(Clone, Debug, Default)]
pub struct Checks {
    /// True if a server listed the members.
    pub has_members: bool,
    /// Number of members, or 0 if they are not known.
    pub members: usize,
    pub passed: Vec<String>,
    pub failed: Vec<String>,
    /// Checks that could not be made, and what to change.
    pub open: Vec<String>,
    /// Addresses that the user named, which do not answer and belong to no member.
    pub strangers: Vec<String>,
}

impl Input {
    /// Adds the samples of the watched servers, and what their checks and the list of members show.
    pub(super) fn add_checks(
        &mut self,
        servers: Vec<Endpoint>,
        members: Result<Vec<Member>, Problem>,
    ) {
        let mut checks = Checks {
            has_members: members.is_ok(),
            ..Checks::default()
        };
        let unlisted = |why| {
            format!(
                "no list of members: {why}{}",
                advice(&servers[0], self.system, why)
            )
        };
        checks.open.extend(members.as_ref().err().map(unlisted));
        let all = members.unwrap_or_default();
        checks.members = all.len();
        let judge = |member: &Member| Member {
            is_reached: contact(member, &servers, &all),
            ..member.clone()
        };
        let members: Vec<Member> = all.iter().map(judge).collect();
        for member in &members {
            self.add_member(
                member,
                servers.iter().find(|server| server.is(member)),
                &mut checks,
            );
        }
        let is_complete = checks.open.is_empty() && checks.failed.is_empty();
        checks.passed.extend(
            is_complete.then(|| format!("every member is accounted for ({})", members.len())),
        );
        let passed = servers
            .iter()
            .filter(|one| one.answers() && one.seen.refusals.is_empty());
        let passed =
            passed.filter(|one| one.seen.fault.is_none() && one.client.server_errors().is_empty());
        let passed = listed(passed.map(Endpoint::name));
        checks
            .passed
            .extend((!passed.is_empty()).then(|| format!("{passed}: own health check passed")));
        if let Some(revision) = self
            .cluster
            .revision
            .filter(|_| self.cluster.agrees() && members.len() > 1)
        {
            checks.passed.push(format!(
                "all members have the same data at revision {revision}"
            ));
        }
        checks.failed.extend(
            self.cluster
                .differs()
                .then(|| "reads depend on the member that answers".into()),
        );
        self.add_leader(&servers, members.len(), &mut checks);
        self.missing.extend(
            servers
                .iter()
                .any(|one| one.seen.has_only_json)
                .then(|| ONLY_JSON.into()),
        );
        for mut server in servers {
            let member = members.iter().find(|member| server.is(member));
            self.add_health(&server, member.is_some(), &mut checks);
            settle(&mut server, member, is_complete, &mut checks);
            self.add_samples(server, &members);
        }
        self.checks = Some(checks);
    }

    pub(super) fn add_finding(
        &mut self,
        cause: &'static str,
        weight: i32,
        server: &str,
        text: &str,
    ) {
        let (server, text) = (server.to_string(), text.to_string());
        self.findings.push(Finding {
            cause,
            server,
            weight,
            text,
            is_cumulative: false,
        });
    }

    fn add_health(&mut self, server: &Endpoint, is_member: bool, checks: &mut Checks) {
        let name = server.name();
        if let Some(problem) = server.seen.refusals.first() {
            let text = format!("{name}: {problem}{}", advice(server, self.system, problem));
            // A member that was found may refuse a client without credentials. Its health check must not time out.
            let is_needed = server.is_named || server.seen.refusals.iter().any(Problem::is_silence);
            if is_needed {
                &mut checks.open
            } else {
                &mut self.missing
            }
            .push(text);
            if *problem == Problem::Expired {
                self.add_finding("certificate-expired", DECISIVE, &name, &problem.to_string());
            }
        }
        let Some(check) = server.seen.fault else {
            let error = server.client.server_errors().values().next().cloned();
            let silence = server
                .seen
                .refusals
                .iter()
                .find(|problem| problem.is_silence());
            checks
                .failed
                .extend(error.map(|error| format!("{name} answers with {error}")));
            checks
                .failed
                .extend(silence.map(|_| format!("{name} does not answer its own health check")));
            return;
        };
        checks
            .failed
            .push(format!("{name} fails its own health check"));
        if let Some((cause, text)) = check.cause.as_deref().zip(check.say.as_ref()) {
            // A member that looks new has lost its data. To initialize it would found a second cluster.
            let cause = if is_member && cause == "not-bootstrapped" {
                "data-lost"
            } else {
                cause
            };
            self.add_finding(cause, DECISIVE, &name, text);
        }
    }

    fn add_member(&mut self, member: &Member, server: Option<&Endpoint>, checks: &mut Checks) {
        let name = server.map_or(member.name.clone(), Endpoint::name);
        self.names.extend(
            [&member.id, &member.peer, &member.name].map(|alias| (alias.clone(), name.clone())),
        );
        let hangs = server.is_some_and(|server| server.seen.silence == Some(Problem::Hangs));
        let (cause, text) = match (member.fault, member.is_reached) {
            (Some(fault), _) => fault,
            (_, Some(true)) => return,
            (_, Some(false)) if hangs => (
                "server-paused",
                "it accepts connections, but answers nothing",
            ),
            (_, Some(false)) if !server.is_some_and(Endpoint::answers) => {
                ("server-down", "the other members have no contact with it")
            }
            // It may be catching up, or its own check says what is wrong.
            (_, Some(false)) => {
                return checks.failed.push(format!(
                    "the member {name} answers, but its cluster misses it"
                ));
            }
            (_, None) => {
                return checks
                    .open
                    .push(format!("no leader counts the member {name} as healthy"));
            }
        };
        checks.failed.push(format!("the member {name} is missing"));
        self.add_finding(cause, DECISIVE, &name, text);
    }

    /// Notes if no server has a leader. If they are too few to elect one, the majority is lost.
    fn add_leader(&mut self, servers: &[Endpoint], members: usize, checks: &mut Checks) {
        let roles: Vec<Role> = servers
            .iter()
            .filter_map(|server| server.last()?.role)
            .collect();
        // An agent that is no server has no role, but its health check asks for the leader.
        let misses =
            |server: &Endpoint| server.seen.fault.is_some_and(|check| check.cause.is_none());
        let has_leader = roles
            .iter()
            .any(|role| matches!(role, Role::Leader | Role::Follower));
        if !has_leader && (!roles.is_empty() || servers.iter().any(misses)) {
            checks
                .failed
                .push("no server that answers has a leader".into());
            let is_majority = members > 0 && roles.len() * 2 > members;
            let weight = if is_majority { STRONG } else { DECISIVE };
            let text = format!(
                "no server has a leader; servers that answered with a role: {}",
                roles.len()
            );
            self.add_finding("majority-lost", weight, "", &text);
        }
    }

    fn add_samples(&mut self, server: Endpoint, members: &[Member]) {
        let (name, count) = (server.name(), server.seen.samples.len());
        self.read
            .extend((count > 0).then(|| format!("{name}: {count} scrapes")));
        // etcd keeps the metrics of members that were removed.
        let is_member = |peer: &PeerSample| {
            members.is_empty() || members.iter().any(|one| one.id == peer.server)
        };
        for mut sample in server.seen.samples {
            sample
                .peers
                .iter_mut()
                .for_each(|peers| peers.retain(is_member));
            self.samples.push(Sample {
                server: name.clone(),
                ..sample
            });
        }
        self.add_gauges(u64::MAX, name, server.seen.gauges);
    }
}

/// Says what to change if a request to a server fails.
pub fn advice(server: &Endpoint, system: Option<System>, problem: &Problem) -> String {
    let wrong_address = ". Pass the address for clients. If the servers are down, pass their logs";
    let (Some(system), Problem::Status(status @ 400..=404, ..)) = (system, problem) else {
        let is_lost =
            system.is_none() && matches!(problem, Problem::Unreachable(_) | Problem::Status(..));
        return if is_lost { wrong_address } else { "" }.into();
    };
    let withheld = match (
        server.client.header.is_some() || *status == 404,
        server.is_named,
        server.is_guessed,
    ) {
        (false, false, _) => return ". It got no credentials, because you did not name it".into(),
        (false, _, true) => {
            ". If your settings expect TLS, a token is sent only with http:// in the address"
        }
        _ => "",
    };
    format!(". {}{withheld}", api(system).refused)
}

/// Returns whether the cluster has contact with a member. `None` if no server can tell.
pub fn contact(member: &Member, servers: &[Endpoint], members: &[Member]) -> Option<bool> {
    if let Some(is_reached) = member.is_reached {
        // Autopilot needs up to a minute to notice a death. A closed port is no proof if all are closed to this machine.
        let answers = servers
            .iter()
            .any(|server| server.is(member) && server.answers());
        let is_closed =
            || !accepts(&member.peer) && members.iter().any(|other| accepts(&other.peer));
        return Some(is_reached && (answers || !is_closed()));
    }
    // Otherwise the metrics about peers tell: those of the leader, if there is one.
    let leader = servers
        .iter()
        .find(|server| server.last().is_some_and(Sample::is_leader));
    let is_near = |peer: &PeerSample| {
        peer.is_connected
            .or(peer.heard_ms.map(|ms| ms < CONTACT_MS))
            == Some(true)
    };
    let view = |server: &Endpoint| {
        let peers = server
            .last()?
            .peers
            .as_ref()
            .filter(|peers| !peers.is_empty() || members.len() == 1)?;
        Some(
            server.is(member)
                || peers
                    .iter()
                    .any(|peer| peer.server == member.id && is_near(peer)),
        )
    };
    leader.map_or_else(|| servers.iter().filter_map(view).max(), view)
}

/// Drops the silence at the end of a server's samples, unless it means that a member is missing.
fn settle(server: &mut Endpoint, member: Option<&Member>, is_complete: bool, checks: &mut Checks) {
    let Some(problem) = &server.seen.silence else {
        return;
    };
    let (name, answered) = (
        server.name(),
        server
            .seen
            .samples
            .iter()
            .rposition(|sample| sample.reachable),
    );
    match member.map(|member| (member.is_reached, &member.url)) {
        // If it has answered, it may have just died: the cluster notices that later than a scrape does.
        Some((Some(true), _)) if answered.is_none() => {
            let text = format!("{name}: {problem}; but its cluster has contact with it");
            checks.open.extend(server.is_named.then_some(text));
        }
        // The address was a guess.
        Some((None, None)) if !server.is_named && answered.is_none() => {}
        None if is_complete => checks.strangers.extend(server.is_named.then_some(name)),
        _ => return,
    }
    server
        .seen
        .samples
        .truncate(answered.map_or(0, |last| last + 1));
}
