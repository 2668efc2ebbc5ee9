//! The positive evidence without which no cluster is called healthy: every server that answers passes its own health
//! check, and every member is accounted for.
//!
//! A server that does not answer here may only be out of this machine's reach. The cluster's own view decides.

use raftlab_observe::{PeerSample, Role, Sample, System};

use super::api::ListedMember;
use super::client::{Problem, accepts};
use super::endpoint::Endpoint;
use crate::evidence::{DECISIVE, decisive_if};
use crate::facts::listed;
use crate::input::{Finding, Input};
use crate::names::CauseName;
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
        members: Result<Vec<ListedMember>, Problem>,
    ) {
        let mut checks = Checks {
            has_members: members.is_ok(),
            ..Checks::default()
        };
        if let Err(why) = &members {
            let advice = advice(&servers[0], self.system, why);
            checks
                .open
                .push(format!("no list of members: {why}{advice}"));
        }

        // Account for every member, by the cluster's own view of it.
        let as_listed = members.unwrap_or_default();
        let mut members = as_listed.clone();
        for member in &mut members {
            member.is_reached = contact(member, &servers, &as_listed);
            let server = servers.iter().find(|server| server.is(member));
            self.add_member(member, server, &mut checks);
        }
        checks.members = members.len();
        let is_complete = checks.open.is_empty() && checks.failed.is_empty();
        if is_complete {
            checks
                .passed
                .push(format!("every member is accounted for ({})", members.len()));
        }

        let healthy = servers.iter().filter(|server| server.is_healthy());
        let healthy = listed(healthy.map(Endpoint::name));
        if !healthy.is_empty() {
            checks
                .passed
                .push(format!("{healthy}: own health check passed"));
        }
        self.check_data(&mut checks);
        self.add_leader(&servers, members.len(), &mut checks);
        if servers.iter().any(|server| server.seen.has_only_json) {
            self.missing.push(ONLY_JSON.into());
        }

        for mut server in servers {
            let member = members.iter().find(|member| server.is(member));
            self.add_health(&server, member.is_some(), &mut checks);
            drop_harmless_silence(&mut server, member, is_complete, &mut checks);
            self.add_samples(server, &members);
        }
        self.checks = Some(checks);
    }

    /// Notes whether the members have the same data, if that was compared.
    fn check_data(&self, checks: &mut Checks) {
        if let Some(revision) = self.cluster.revision
            && self.cluster.agrees()
            && checks.members > 1
        {
            checks.passed.push(format!(
                "all members have the same data at revision {revision}"
            ));
        }
        if self.cluster.differs() {
            checks
                .failed
                .push("reads depend on the member that answers".into());
        }
    }

    pub(super) fn add_finding(&mut self, cause: CauseName, weight: i32, server: &str, text: &str) {
        self.findings.push(Finding {
            cause,
            server: server.to_string(),
            weight,
            text: text.to_string(),
            is_cumulative: false,
        });
    }

    /// Adds the result of a server's own health check, or the reason why there is none.
    fn add_health(&mut self, server: &Endpoint, is_member: bool, checks: &mut Checks) {
        let name = server.name();
        let has_timed_out = server.seen.refusals.iter().any(Problem::is_silence);

        if let Some(problem) = server.seen.refusals.first() {
            let text = format!("{name}: {problem}{}", advice(server, self.system, problem));
            // A member that the user did not name may have got no credentials, so its refusal is only missing data. A
            // timeout, or a refusal by a named server, leaves the check open.
            if server.is_named || has_timed_out {
                checks.open.push(text);
            } else {
                self.missing.push(text);
            }
            if *problem == Problem::Expired {
                let text = problem.to_string();
                self.add_finding(CauseName::CertificateExpired, DECISIVE, &name, &text);
            }
        }

        let Some(check) = server.seen.fault else {
            // Its check reports no fault, but the server may have failed in other ways.
            if let Some(error) = server.client.server_errors().values().next() {
                checks.failed.push(format!("{name} answers with {error}"));
            }
            if has_timed_out {
                checks
                    .failed
                    .push(format!("{name} does not answer its own health check"));
            }
            return;
        };

        checks
            .failed
            .push(format!("{name} fails its own health check"));
        if let (Some(mut cause), Some(text)) = (check.cause, &check.say) {
            // If a listed member says that it is not initialized, it has lost its data. It must not get the advice to
            // initialize it, because that would found a second cluster.
            if is_member && cause == CauseName::NotBootstrapped {
                cause = CauseName::DataLost;
            }
            self.add_finding(cause, DECISIVE, &name, text);
        }
    }

    /// Notes the aliases of a member, and what is wrong with it unless its cluster has contact with it.
    fn add_member(
        &mut self,
        member: &ListedMember,
        server: Option<&Endpoint>,
        checks: &mut Checks,
    ) {
        let name = server.map_or(member.name.clone(), Endpoint::name);
        for alias in [&member.id, &member.peer, &member.name] {
            self.names.insert(alias.clone(), name.clone());
        }

        let hangs = server.is_some_and(|server| server.seen.silence == Some(Problem::Hangs));
        let answers = server.is_some_and(Endpoint::answers);
        let (cause, evidence) = match (member.fault, member.is_reached) {
            (Some(fault), _) => (fault.cause, fault.evidence),
            (None, Some(true)) => return,
            (None, Some(false)) if hangs => (
                CauseName::ServerPaused,
                "it accepts connections, but answers nothing",
            ),
            (None, Some(false)) if !answers => (
                CauseName::ServerDown,
                "the other members have no contact with it",
            ),
            // The member answers, so no cause is recorded here. It may be catching up, or its own health check says
            // what is wrong.
            (None, Some(false)) => {
                let text = format!("the member {name} answers, but its cluster misses it");
                return checks.failed.push(text);
            }
            (None, None) => {
                let text = format!("no leader counts the member {name} as healthy");
                return checks.open.push(text);
            }
        };

        checks.failed.push(format!("the member {name} is missing"));
        self.add_finding(cause, DECISIVE, &name, evidence);
    }

    /// Adds a failed check and evidence of a lost majority if no server has a leader. The evidence is decisive unless a
    /// majority of the members has answered.
    fn add_leader(&mut self, servers: &[Endpoint], members: usize, checks: &mut Checks) {
        let roles: Vec<Role> = servers
            .iter()
            .filter_map(|server| server.last()?.role)
            .collect();
        if roles.contains(&Role::Leader) || roles.contains(&Role::Follower) {
            return;
        }

        // An agent that is not a server has no role, but its health check asks for the leader.
        let misses_leader =
            |server: &Endpoint| server.seen.fault.is_some_and(|check| check.cause.is_none());
        if roles.is_empty() && !servers.iter().any(misses_leader) {
            return;
        }

        checks
            .failed
            .push("no server that answers has a leader".into());
        let answered = roles.len();
        let is_majority = members > 0 && answered * 2 > members;
        let text = format!("no server has a leader; servers that answered with a role: {answered}");
        self.add_finding(
            CauseName::MajorityLost,
            decisive_if(!is_majority),
            "",
            &text,
        );
    }

    fn add_samples(&mut self, server: Endpoint, members: &[ListedMember]) {
        let name = server.name();
        let scrapes = server.seen.samples.len();
        if scrapes > 0 {
            self.read.push(format!("{name}: {scrapes} scrapes"));
        }

        // etcd keeps the metrics about members that were removed, so drop the peers that are no longer listed.
        let is_member = |peer: &PeerSample| {
            members.is_empty() || members.iter().any(|member| member.id == peer.server)
        };
        for mut sample in server.seen.samples {
            if let Some(peers) = &mut sample.peers {
                peers.retain(is_member);
            }
            sample.server.clone_from(&name);
            self.samples.push(sample);
        }
        self.add_gauges(u64::MAX, name, server.seen.gauges);
    }
}

/// Returns advice on what to change after a failed request, or an empty string. The advice starts with `. `, so that it
/// can be appended to the error.
pub fn advice(server: &Endpoint, system: Option<System>, problem: &Problem) -> String {
    let Some(system) = system else {
        if matches!(problem, Problem::Unreachable(_) | Problem::Status(..)) {
            return ". Pass the address for clients. If the servers are down, pass their logs"
                .into();
        }
        return String::new();
    };
    let Problem::Status(status @ 400..=404, ..) = problem else {
        return String::new();
    };

    // The server has refused access. That may be because we withheld the credentials.
    let lacks_credentials = server.client.header.is_none() && *status != 404;
    if lacks_credentials && !server.is_named {
        return ". It got no credentials, because you did not name it".into();
    }
    let withheld = if lacks_credentials && server.is_guessed {
        ". If your settings expect TLS, a token is sent only with http:// in the address"
    } else {
        ""
    };
    format!(". {}{withheld}", api(system).refused)
}

/// Returns whether the cluster has contact with a member. `None` if no server can tell.
pub fn contact(
    member: &ListedMember,
    servers: &[Endpoint],
    members: &[ListedMember],
) -> Option<bool> {
    if let Some(is_reached) = member.is_reached {
        // Autopilot needs up to a minute to notice that a server has died, so also probe the member's port for peers. A
        // closed port counts only if that of another member is open: all of them may be closed to this machine.
        let answers = servers
            .iter()
            .any(|server| server.is(member) && server.answers());
        let is_closed =
            || !accepts(&member.peer) && members.iter().any(|other| accepts(&other.peer));
        return Some(is_reached && (answers || !is_closed()));
    }

    // The list does not say whether the member is reached, so use the servers' metrics about their peers.
    let has_contact = |peer: &PeerSample| {
        let is_heard = peer.heard_ms.is_some_and(|ms| ms < CONTACT_MS);
        peer.server == member.id && peer.is_connected.unwrap_or(is_heard)
    };
    let view_of = |server: &Endpoint| {
        let peers = server.last()?.peers.as_ref()?;
        if peers.is_empty() && members.len() != 1 {
            return None;
        }
        Some(server.is(member) || peers.iter().any(has_contact))
    };

    // The leader's view decides. Without a leader, contact with any server is enough.
    let is_leader = |server: &&Endpoint| server.last().is_some_and(Sample::is_leader);
    match servers.iter().find(is_leader) {
        Some(leader) => view_of(leader),
        None => servers.iter().filter_map(view_of).max(),
    }
}

/// Drops the unanswered samples at the end of a server's samples, unless they mean that a member is missing.
/// `is_complete` is true if every member is accounted for.
fn drop_harmless_silence(
    server: &mut Endpoint,
    member: Option<&ListedMember>,
    is_complete: bool,
    checks: &mut Checks,
) {
    let Some(problem) = &server.seen.silence else {
        return;
    };
    let name = server.name();
    let last_answer = server
        .seen
        .samples
        .iter()
        .rposition(|sample| sample.reachable);

    match member {
        // A member that answered earlier may have just died. Keep its silence, because the cluster notices a death
        // later than a scrape does.
        Some(_) if last_answer.is_some() => return,
        Some(member) if member.is_reached == Some(true) => {
            if server.is_named {
                let text = format!("{name}: {problem}; but its cluster has contact with it");
                checks.open.push(text);
            }
        }
        // The address was only our guess, so the silence there says nothing about the member.
        Some(member) if member.is_reached.is_none() && member.url.is_none() && !server.is_named => {
        }
        // No member is missing, so this address belongs to none.
        None if is_complete => {
            if server.is_named {
                checks.strangers.push(name);
            }
        }
        _ => return,
    }

    let kept = last_answer.map_or(0, |index| index + 1);
    server.seen.samples.truncate(kept);
}
